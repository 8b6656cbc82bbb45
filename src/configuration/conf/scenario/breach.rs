//! The kinds of breach. They are here, and not in `verdict`, because a scenario that causes one on
//! purpose expects it with `breach = "lost"`.

use derive_more::Display;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

/// A kind of breach, ordered from the most serious to the least.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    strum::EnumIter,
    Display,
)]
#[display("{}", self.texts().1)]
#[serde(rename_all = "snake_case")]
pub enum BreachKind {
    /// A message did not arrive.
    Lost,
    /// A message arrived more than once.
    Doubled,
    /// A message arrived after one that was published later.
    Reordered,
    /// A broker lost a session that it had to keep.
    Forgot,
    /// A message comes back to the same broker again and again.
    Loop,
    /// The two brokers of a bridge retain different messages.
    Disagree,
    /// A program shows a wrong state.
    Shows,
    /// A program counts a message as acknowledged that no broker acknowledged.
    Claims,
    /// A client or a broker violates the MQTT standard.
    Conduct,
}

impl BreachKind {
    /// The name in files and reports, and a sentence about it.
    fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::Lost => ("lost", "a message is lost"),
            Self::Doubled => ("doubled", "a message is doubled"),
            Self::Reordered => ("reordered", "a message is reordered"),
            Self::Forgot => ("forgot", "a broker forgets a session"),
            Self::Loop => ("loop", "a message loops"),
            Self::Disagree => ("disagree", "the ends of a bridge disagree"),
            Self::Shows => ("shows", "a program shows a wrong state"),
            Self::Claims => ("claims", "a program claims an acknowledgement that no broker sent"),
            Self::Conduct => ("conduct", "the MQTT standard is violated"),
        }
    }

    /// The name in files and reports.
    pub fn name(self) -> &'static str {
        self.texts().0
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        Self::iter().find(|kind| kind.name() == name)
    }
}
