//! Tests whether one of the user's clients survives failures: `twinboard test`, and the button *Test* in the Lab.
//!
//! ```text
//! Snapshot ---> Tester ---> a step, such as "cut the cable" ---> the world
//!                 \---> Profile: what the client does ---> an Outcome for each Trial
//! ```
//!
//! It reads no clock and owns no world: its caller passes the snapshots in, and sends the steps.

mod judge;
mod outcome;
mod plan;
mod profile;
mod subject;
mod tester;

use std::fmt;

pub(crate) use self::outcome::Grade;
pub(crate) use self::subject::{Subject, Who};
pub(crate) use self::tester::{Next, Tester};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trial {
    LateBroker,
    Reset,
    Restart,
    EmptyDisk,
    Silence,
    Payloads,
    Kill,
    Stop,
}

impl Trial {
    /// In the order in which they are played.
    pub(crate) const ALL: [Self; 8] = [
        Self::LateBroker,
        Self::Reset,
        Self::Restart,
        Self::EmptyDisk,
        Self::Silence,
        Self::Payloads,
        Self::Kill,
        Self::Stop,
    ];

    /// Whether it starts or ends the client, which is possible only for a program.
    pub(crate) fn needs_program(self) -> bool {
        matches!(self, Self::LateBroker | Self::Kill | Self::Stop)
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LateBroker => "the broker starts after the program",
            Self::Reset => "the connection is reset",
            Self::Restart => "the broker restarts",
            Self::EmptyDisk => "the broker restarts with an empty disk",
            Self::Silence => "the network goes silent",
            Self::Payloads => "an empty and a malformed payload arrive",
            Self::Kill => "the program is killed",
            Self::Stop => "the program is stopped",
        })
    }
}
