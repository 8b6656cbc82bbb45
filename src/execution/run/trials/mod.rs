//! Tests whether one of the user's clients survives failures: `twinboard test`, and the button
//! *Test* in the Lab window.
//!
//! A test first learns what the client does while nothing fails. Then it plays *trials*: each
//! causes one failure, such as a restart of the broker, and checks that the client recovers.
//!
//! ```text
//! trace ---> Tester ---> Player ---> a Step, such as "cut the cable" ---> the world
//!                          |
//!                         Log ---> Profile: what it does undisturbed ---> Judge ---> Results
//! ```
//!
//! Each grade follows from the trace of packets and events; an error in the program's output can
//! only shorten a wait. The tester reads no clock and does not own the world. Its caller
//! passes the trace and the time in, and carries out the steps.

mod advice;
#[cfg_attr(not(feature = "live"), expect(dead_code, reason = "only the command has a report"))]
mod closing;
mod judge;
mod library;
mod log;
mod payload;
mod player;
mod problem;
mod profile;
mod quotation;
mod results;
mod series;
mod status;
mod step;
mod subject;
mod targets;
mod tester;
#[cfg(test)]
mod tests;
mod tracebacks;

use std::time::Duration;

use derive_more::Display;
use twinboard_messaging::mqtt::Message;

pub use self::library::Library;
pub use self::results::Grade;
#[cfg(feature = "live")]
pub(crate) use self::results::Outcome;
pub(crate) use self::results::Results;
pub use self::results::TestRuling;
pub(crate) use self::step::Step;
pub use self::subject::{Subject, Who};
pub use self::tester::{Next, Tester};

/// The name that `twinboard test` gives to the user's program, and its default `MQTT_CLIENT_ID`.
pub const PROGRAM: &str = "program";

/// What is tested, and how.
#[derive(Debug, Clone)]
pub struct Plan {
    pub subject: Subject,
    pub trials: Vec<Trial>,
    /// Whether the client is watched long enough to find what it publishes once a minute.
    pub is_thorough: bool,
    /// Whether the program is started again when it ends.
    pub is_supervised: bool,
    /// Whether the broker and the client are part of a running system, whose data must stay.
    pub is_in_lab: bool,
    /// Whether the world notices an attempt to connect while the broker is down.
    pub sees_closed_ports: bool,
    /// `--patience`: the client gets at least this time before it fails for being late.
    pub patience: Duration,
    /// A message that the client should answer.
    pub command: Option<Message>,
    /// The library that the program's source names. Its stack traces may tell more.
    pub library: Option<Library>,
    /// The port of a broker that was started for the test.
    pub port: Option<u16>,
}

impl Plan {
    /// A plan with default options. If the subject is not a program that Twinboard runs, the trials
    /// that would have to start or end it are left out.
    pub fn new(subject: Subject, trials: impl IntoIterator<Item = Trial>) -> Self {
        let is_program = subject.program().is_some();
        Self {
            subject,
            trials: trials
                .into_iter()
                .filter(|trial| is_program || !trial.needs_program())
                .collect(),
            is_thorough: false,
            is_supervised: false,
            is_in_lab: false,
            sees_closed_ports: is_program && cfg!(target_os = "linux"),
            patience: Duration::ZERO,
            command: None,
            library: None,
            port: None,
        }
    }

    /// These words about a command-line option, or nothing in the Lab, which has no such options.
    fn option_hint(&self, words: &'static str) -> &'static str {
        if self.is_in_lab { "" } else { words }
    }
}

/// A failure that the client must survive. Its `Display` text says what happens. The trials are
/// played in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr, Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Trial {
    #[display("the broker starts after the program")]
    LateBroker,
    #[display("the connection is reset")]
    Reset,
    #[display("the broker restarts")]
    Restart,
    #[display("the broker restarts with an empty disk")]
    EmptyDisk,
    #[display("the broker refuses CONNECT for a moment")]
    Refusal,
    #[display("the network goes silent")]
    Silence,
    #[display("an empty and a malformed payload arrive")]
    Payloads,
    #[display("the program restarts after a command")]
    Restore,
    #[display("the connection is cut before the PUBREL of a QoS 2 message")]
    Pubrel,
    #[display("the program is killed")]
    Kill,
    #[display("the program is stopped")]
    Stop,
}

impl Trial {
    /// Its name in `--only` and `--skip`.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether it starts or ends the client, which is possible only for a program.
    fn needs_program(self) -> bool {
        matches!(self, Self::LateBroker | Self::Restore | Self::Kill | Self::Stop)
    }

    /// Whether it takes the connection from a client that runs, and keeps it away for a while.
    fn is_outage(self) -> bool {
        !self.needs_program() && !matches!(self, Self::Payloads | Self::Pubrel)
    }

    fn stops_broker(self) -> bool {
        matches!(self, Self::LateBroker | Self::Restart | Self::EmptyDisk)
    }
}
