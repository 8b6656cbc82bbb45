//! The payload of a counted message: `{"n": 17, "run": "3f9a07c1"}`. It is text, so that
//! `mosquitto_sub` can show it.
//!
//! This file does not know who sends or counts the messages.

use std::sync::Arc;

use bytes::Bytes;
use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::program::sensors::MAX_BYTES;

/// The largest number that every JSON parser reads exactly.
pub const LARGEST: u64 = (1 << 53) - 1;
/// The longest name of a run, in characters.
const MAX_RUN_CHARS: usize = 32;

/// The name of a counter's run: from the start of its process, with number 1, to its end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[serde(transparent)]
pub struct CounterRun(Arc<str>);

impl CounterRun {
    /// The run of a process. `seed` must differ from process to process.
    pub fn new(seed: u64) -> Self {
        // Eight digits are easy to read, and among a thousand runs the chance that two have the
        // same name is one in ten thousand.
        Self(format!("{:08x}", seed & 0xffff_ffff).into())
    }
}

/// The content of a counted message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CountMessage {
    /// The number, from 1 to [`LARGEST`].
    pub n: u64,
    /// The run that the number belongs to.
    pub run: CounterRun,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonMessage {
    n: u64,
    run: String,
}

impl CountMessage {
    /// Writes the payload.
    pub fn encode(&self) -> Bytes {
        format!("{{\"n\": {}, \"run\": \"{}\"}}", self.n, self.run).into()
    }

    /// Reads a payload.
    ///
    /// # Errors
    /// Says why the payload is not a counted message.
    pub fn parse(payload: &[u8]) -> Result<Self, String> {
        if payload.is_empty() {
            return Err("it is empty: the retained message was deleted".to_owned());
        }
        if payload.len() > MAX_BYTES {
            let bytes = payload.len();
            return Err(format!("{bytes} bytes are too many, at most {MAX_BYTES} are read"));
        }
        let invalid = |why: &str| Err(format!("not a counted message: {why}"));
        let Ok(JsonMessage { n, run }) = serde_json::from_slice(payload) else {
            return invalid("one is {\"n\": 17, \"run\": \"3f9a\"}");
        };
        if !(1..=LARGEST).contains(&n) {
            return invalid(&format!("n is 1 to {LARGEST}"));
        }
        let is_alphanumeric = run.chars().all(|c| c.is_ascii_alphanumeric());
        if run.is_empty() || run.len() > MAX_RUN_CHARS || !is_alphanumeric {
            return invalid(&format!("a run's name is 1 to {MAX_RUN_CHARS} letters and digits"));
        }
        Ok(Self { n, run: CounterRun(run.into()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_messages_are_read_back() {
        let message = CountMessage { n: 17, run: CounterRun::new(0xffff_0000_3f9a_07c1) };
        let text = message.encode();
        assert_eq!(text, r#"{"n": 17, "run": "3f9a07c1"}"#);
        assert_eq!(CountMessage::parse(&text), Ok(message));
    }

    #[test]
    fn invalid_payloads_are_explained() {
        let check = |payload: &str, reason: &str| {
            let error = CountMessage::parse(payload.as_bytes()).expect_err(payload);
            assert!(error.contains(reason), "{payload}: {error}");
            assert!(error.len() < 120, "{error:?} is too long for a window");
        };
        check("", "the retained message was deleted");
        check("17", "one is {");
        check(r#"{"n": 1}"#, "one is {");
        check(r#"{"n": -1, "run": "a"}"#, "one is {");
        check(r#"{"n": 1, "run": "a", "x": 1}"#, "one is {");
        check(r#"{"n": 0, "run": "a"}"#, "n is 1 to");
        check(r#"{"n": 9007199254740992, "run": "a"}"#, "n is 1 to");
        check(r#"{"n": 1, "run": ""}"#, "letters and digits");
        check(r#"{"n": 1, "run": "a b"}"#, "letters and digits");
        check(&format!(r#"{{"n": 1, "run": "{}"}}"#, "a".repeat(33)), "letters and digits");
        check(&" ".repeat(MAX_BYTES + 1), "too many");
    }
}
