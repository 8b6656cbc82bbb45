//! The clients of the console, a panel of the lab in which the user types `mosquitto_pub` and
//! `mosquitto_sub` command lines. The real tools are not executed. Each line becomes a built-in
//! program that imitates them, so it also works in simulated time and in a browser.
//!
//! ```text
//! text ---> words (flags) ---> Line ---> Setup ---> Client: what these two tools do
//! ```

mod client;
mod flags;
mod line;
mod progress;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use self::client::Client;
pub use self::flags::{has_secrets, help, replace_secrets, without_passwords};
pub(crate) use self::flags::{is_tool, value_names};
pub use self::line::{Line, Work};
pub use self::progress::SubscriberProgress;
use super::kind::{Facts, Kind, Window, start};
use super::{ConnectOptions, Link, Setup};
use crate::mqtt::ClientId;

/// The program kind of these clients. It is not among [`super::KINDS`], because `scenario.toml`
/// cannot declare such a client.
static CONSOLE: Kind = Kind {
    name: "console",
    title: "a client of the console",
    about: "does what a line in the console says",
    keys: &[],
    words: &["received"],
    http: false,
    read: |_| None,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    Pub,
    Sub,
}

impl Tool {
    pub(crate) const ALL: [Self; 2] = [Self::Pub, Self::Sub];

    pub fn name(self) -> &'static str {
        match self {
            Self::Pub => "mosquitto_pub",
            Self::Sub => "mosquitto_sub",
        }
    }
}

/// Whether a client of the console can have this name: `mosquitto_sub 3`.
pub fn is_client(name: &str) -> bool {
    name.split_once(' ').is_some_and(|(tool, number)| {
        Tool::ALL.iter().any(|known| known.name() == tool) && number.parse::<u64>().is_ok()
    })
}

impl Line {
    /// The name and the settings of the client for the line with this number.
    pub fn program(self: &Arc<Self>, number: u64) -> (String, Setup, Link) {
        let name = format!("{} {number}", self.tool().name());
        let mut facts = self.facts(number);
        facts.window = Window { heading: name.clone(), ..Window::default() };
        let line = Arc::clone(self);
        let start = start(move |_, _| Client::new(Arc::clone(&line)));
        (name, Setup::of_line(&CONSOLE, Arc::clone(self), facts, start), self.link.clone())
    }

    /// What the client for the line with this number asks of its broker.
    pub fn facts(&self, number: u64) -> Facts {
        let client_id = ClientId::new(&self.client_id(number));
        let session = ConnectOptions { client_id, ..self.session.clone() };
        let mut facts = Facts::new(session, self.tool().name());
        match &self.work {
            Work::Publish { message, .. } => {
                facts.publishes.push((message.topic.clone(), message.qos));
            }
            Work::Subscribe(subscriber) => facts.subscribes.clone_from(&subscriber.filters),
        }
        facts
    }
}
