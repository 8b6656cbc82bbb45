//! Marks some messages with fixed words, and recognizes them later. For example, a note that begins
//! with `cause: ` is shown first in a report. A field would be cleaner, but the types that hold
//! these messages are [released](super). Only this file writes and reads the markers, so their
//! words can change.

use std::fmt::Display;

const UNREADABLE: &str = "cannot be read: ";
const STOPS_MOSQUITTO: [&str; 2] =
    ["mosquitto 2.1 does not start: ", "mosquitto 2.0 does not start: "];
const STOPS_OLD_MOSQUITTO: &str = ", and does not start";
const CAUSE: &str = "cause: ";
const ON_HOPS: &str = "on single hops, ";

/// The message of a `Mistake` about a file or a folder that cannot be read. `what` names it, with any path in backticks.
pub(crate) fn unreadable(what: impl Display, why: impl Display) -> String {
    format!("{what} {UNREADABLE}{why}").trim_start().to_owned()
}

/// Whether the message of a `Mistake` or a `Finding` was made with `unreadable`. What it quotes does not count.
pub fn is_about_unreadable(message: &str) -> bool {
    message.split('`').step_by(2).any(|unquoted| unquoted.contains(UNREADABLE))
}

/// The message of a `Mistake` whose line mosquitto 2.1 refuses, although Twinboard's broker accepts it.
pub(crate) fn refused_by_2_1(why: &str) -> String {
    format!("{}{why}", STOPS_MOSQUITTO[0])
}

/// As [`refused_by_2_1`], for a broker that is known to be mosquitto 2.0.
pub(crate) fn refused_by_2_0(why: &str) -> String {
    format!("{}{why}", STOPS_MOSQUITTO[1])
}

/// The message of a `Mistake`, without what [`refused_by_2_1`] or [`refused_by_2_0`] has added.
pub(crate) fn without_refusal(message: &str) -> &str {
    STOPS_MOSQUITTO.iter().find_map(|marker| message.strip_prefix(marker)).unwrap_or(message)
}

/// The message of a `Finding` about a line with which only an older mosquitto does not start.
pub(crate) fn stopping_old_mosquitto(what: &str) -> String {
    format!("{what}{STOPS_OLD_MOSQUITTO}")
}

/// Whether the message of a `Finding` was made with [`stopping_old_mosquitto`].
pub(crate) fn stops_old_mosquitto(message: &str) -> bool {
    message.ends_with(STOPS_OLD_MOSQUITTO)
}

/// A note of a `Verdict` or a `Report` that says why something does not work. Reports show such notes first.
pub fn cause_note(why: impl Display) -> String {
    format!("{CAUSE}{why}")
}

/// The cause in a note that was made with [`cause_note`].
pub fn cause_in(note: &str) -> Option<&str> {
    note.strip_prefix(CAUSE)
}

/// A note of a `Verdict` that counts on each hop what the account counts for each subscriber.
pub fn hop_note(what: impl Display) -> String {
    format!("{ON_HOPS}{what}")
}

/// Whether a note was made with [`hop_note`].
pub fn is_hop_note(note: &str) -> bool {
    note.starts_with(ON_HOPS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_value_does_not_make_a_file_unreadable() {
        let message = unreadable("`a`", "it is not there");
        assert!(is_about_unreadable(&message));
        assert!(is_about_unreadable(&refused_by_2_1(&message)));
        assert!(!is_about_unreadable(&format!("`{}` is not a number", unreadable("a", "b"))));
    }
}
