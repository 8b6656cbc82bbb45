//! Carries a [`Fact`] in an [`Event`] of the trace, because `Event` is [released](super).
//!
//! The fact is written as a note that begins with `$fact `, and goes on in JSON. So the format of traces stays the same, and
//! older versions still read them.

use twinboard_configuration::system::HostName;

use crate::trace::fact::Fact;
use crate::trace::{Entry, Event};

const PREFIX: &str = "$fact ";

impl From<Fact> for Event {
    fn from(fact: Fact) -> Self {
        let json =
            serde_json::to_string(&fact).expect("a fact has no map with other keys than texts");
        Self::Note(format!("{PREFIX}{json}"))
    }
}

impl Event {
    #[doc(hidden)]
    pub fn is_fact(&self) -> bool {
        matches!(self, Self::Note(text) if text.starts_with(PREFIX))
    }

    /// The board and the reason, if a broker has ended by itself or could not be started.
    #[doc(hidden)]
    pub fn broker_failure(&self) -> Option<(HostName, String)> {
        match self.fact()? {
            Fact::BrokerCrashed { board, why } | Fact::BrokerNotStarted { board, why } => {
                Some((board, why))
            }
            _ => None,
        }
    }

    /// None for any other event, and for a fact that only a later version knows.
    pub(crate) fn fact(&self) -> Option<Fact> {
        let Self::Note(text) = self else { return None };
        serde_json::from_str(text.strip_prefix(PREFIX)?).ok()
    }
}

/// The entries of a whole trace as they are numbered without facts. Links store the checksum of these.
pub(crate) fn without_facts<'a>(
    entries: impl Iterator<Item = &'a Entry>,
) -> impl Iterator<Item = Entry> {
    let entries = entries.filter(|entry| !entry.event.is_fact());
    (1..).zip(entries).map(|(number, entry)| Entry { number, ..entry.clone() })
}
