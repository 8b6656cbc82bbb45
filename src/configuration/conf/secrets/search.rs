//! Finds the known secrets where they recur in other text: a token that is also a client id, or
//! that a broker writes into its log.
//!
//! Only a *distinctive* secret is searched for. To replace the password `door` in each sentence
//! would spoil a report, and would tell its reader what the password is.

use std::collections::BTreeMap;
use std::ops::Bound;

use twinboard_messaging::program::fence::INTERNAL_TOPICS;

use super::Secrets;

/// A shorter value is never distinctive.
const MIN_BYTES: usize = 6;
/// A value of this length is hardly a word, nor a part of one.
const LONG_BYTES: usize = 12;
/// A bridge publishes its state below this topic, with its client id as the next level.
const BRIDGE_STATES: &str = "$SYS/broker/connection/";

/// Whether a value is unlikely to occur in a text by chance.
pub(crate) fn is_distinctive(value: &str) -> bool {
    let is_odd = |letter: char| letter.is_ascii_digit() || letter.is_uppercase();
    let is_no_word = value.len() >= LONG_BYTES || value.chars().skip(1).any(is_odd);
    value.len() >= MIN_BYTES && is_no_word && value.contains(char::is_alphabetic)
}

/// A topic goes out, unless a bridge or a built-in program has made it from its client id.
fn is_public_topic(topic: &str) -> bool {
    !topic.starts_with(BRIDGE_STATES) && !topic.starts_with(INTERNAL_TOPICS)
}

/// The values that may be secret, by each form that they take in plain text, JSON and XML.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Spellings(BTreeMap<String, String>);

impl Spellings {
    pub(super) fn add(&mut self, value: &str) {
        if !is_distinctive(value) || super::is_placeholder(value) {
            return;
        }
        let json = value.replace('\\', "\\\\").replace('"', "\\\"");
        let xml = value.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let attribute = xml.replace('"', "&quot;");
        let quoted = ["&apos;", "&#39;"].map(|entity| attribute.replace('\'', entity));
        for spelling in [value.to_owned(), json, xml, attribute].into_iter().chain(quoted) {
            self.0.insert(spelling, value.to_owned());
        }
    }

    /// The values with which a text begins, each with its length there, the longest first. A value
    /// also counts if it is cut off with `…`.
    fn at_start_of(&self, text: &str) -> Vec<(usize, String)> {
        if text.len() < MIN_BYTES {
            return Vec::new();
        }
        let start = &text[..text.floor_char_boundary(MIN_BYTES)];
        let spellings = self.0.range::<str, _>((Bound::Included(start), Bound::Unbounded));
        let mut found = Vec::new();
        for (spelling, value) in spellings.take_while(|(spelling, _)| spelling.starts_with(start)) {
            let equal = spelling.chars().zip(text.chars()).take_while(|(one, other)| one == other);
            let length: usize = equal.map(|(letter, _)| letter.len_utf8()).sum();
            if length == spelling.len() || text[length..].starts_with('…') {
                found.push((length, value.clone()));
            }
        }
        found.sort_by_key(|(length, _)| std::cmp::Reverse(*length));
        found
    }
}

impl Secrets {
    /// Whether [`Self::hide_in`] can change any text.
    pub fn may_recur(&self) -> bool {
        !self.spellings.0.is_empty() || !self.secret_names.is_empty()
    }

    /// A text without topics, with placeholders for the secrets in it.
    pub fn hide_in(&mut self, text: &str) -> String {
        self.hide_unless(text, |_, _| false)
    }

    pub fn hide_in_topic(&mut self, topic: &str) -> String {
        if is_public_topic(topic) { topic.to_owned() } else { self.hide_in(topic) }
    }

    /// Adds a topic or a filter of a run, which an argument of a command may be.
    pub fn add_topic(&mut self, topic: &str) {
        if is_public_topic(topic) {
            self.add_public_text(topic);
        }
    }

    /// Overwrites the secrets in a payload that a broker has made, which may have client ids. Their
    /// lengths stay, because a binary payload states them.
    pub fn overwrite_in(&mut self, payload: &mut [u8]) {
        for (spelling, value) in self.spellings.0.clone() {
            let length = spelling.len();
            for start in 0..(payload.len() + 1).saturating_sub(length) {
                let part = &mut payload[start..start + length];
                if part == spelling.as_bytes() && !self.is_public_name(&value) {
                    part.fill(b'*');
                }
            }
        }
    }

    /// A report in any format, with placeholders for all passwords, and for the other secrets
    /// outside its topics.
    pub fn hide_in_report(&mut self, report: &str) -> String {
        self.hide_unless(report, |before, after| {
            let is_in_url = before.ends_with("//");
            let is_level = before.ends_with('/') || after.starts_with('/');
            is_level && !is_in_url && !before.ends_with(BRIDGE_STATES)
        })
    }

    /// `is_topic_level` gets the text before and after a secret.
    fn hide_unless(&mut self, text: &str, is_topic_level: impl Fn(&str, &str) -> bool) -> String {
        let text = self.hide_logged_users(text);
        if self.spellings.0.is_empty() {
            return text;
        }
        let mut hidden = String::with_capacity(text.len());
        let mut at = 0;
        while let Some(letter) = text[at..].chars().next() {
            let (before, rest) = text.split_at(at);
            let found = self.spellings.at_start_of(rest).into_iter().find(|(length, value)| {
                let after = &rest[*length..];
                let is_in_word = before.ends_with(char::is_alphanumeric)
                    || after.starts_with(char::is_alphanumeric);
                let is_chance = is_in_word && value.len() < LONG_BYTES;
                let may_stay = self.may_stay(value, is_topic_level(before, after));
                !is_chance && !may_stay && !self.is_public_name(value)
            });
            if let Some((length, value)) = found {
                hidden += &self.placeholder(&value);
                at += length;
            } else {
                hidden.push(letter);
                at += letter.len_utf8();
            }
        }
        hidden
    }

    /// A password never stays. A user name stays where it may be a level of a topic. A value of which
    /// nothing is known stays if a public text has it anyway.
    fn may_stay(&self, secret: &str, may_be_in_topic: bool) -> bool {
        if self.passwords.contains(secret) {
            return false;
        }
        if !self.unlisted_words.contains(secret) {
            return may_be_in_topic;
        }
        let is_user_name = self.secret_names.contains(secret);
        self.public_texts.contains(secret) && (may_be_in_topic || !is_user_name)
    }

    /// Mosquitto logs the user of each client as `u'NAME'`, so even a short name is found there.
    /// [mosquitto 2.1.2, `src/handle_connect.c`]
    fn hide_logged_users(&mut self, text: &str) -> String {
        const START: &str = ", u'";
        let mut parts = text.split(START);
        let mut hidden = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            hidden += START;
            match part.split_once("')") {
                Some((name, rest)) if self.secret_names.contains(name) => {
                    hidden += &format!("{}'){rest}", self.placeholder(name));
                }
                _ => hidden += part,
            }
        }
        hidden
    }
}
