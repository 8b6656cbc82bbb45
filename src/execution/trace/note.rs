//! The notes of a verdict: what looks like a breach but is none, and why something does not work.
//!
//! Traces and JSON reports have each note as one text, whose first words tell its kind.

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const CAUSE: &str = "cause: ";
const ON_HOPS: &str = "on single hops, ";

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Note {
    /// Why something does not work. Reports show these first.
    #[display("{CAUSE}{_0}")]
    Cause(String),
    /// Counts on each hop what the account counts for each subscriber.
    #[display("{ON_HOPS}{_0}")]
    OnHops(String),
    Other(String),
}

impl Note {
    pub fn cause(why: impl fmt::Display) -> Self {
        Self::Cause(why.to_string())
    }
}

impl Serialize for Note {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Note {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Ok(if let Some(why) = text.strip_prefix(CAUSE) {
            Self::cause(why)
        } else if let Some(what) = text.strip_prefix(ON_HOPS) {
            Self::OnHops(what.to_owned())
        } else {
            Self::Other(text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_written_as_one_text() {
        let notes = [Note::cause("a"), Note::OnHops("b".to_owned()), Note::Other("c".to_owned())];
        let json = r#"["cause: a","on single hops, b","c"]"#;
        assert_eq!(serde_json::to_string(&notes).expect("JSON"), json);
        assert_eq!(serde_json::from_str::<Vec<Note>>(json).expect("notes"), notes);
    }
}
