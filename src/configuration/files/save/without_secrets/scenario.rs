//! Lists the keys of `scenario.toml` whose values go out, and makes the public form of that file and
//! of lessons. It changes the text in place, so that lines keep their numbers.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::comments::Comments;
use crate::conf::scenario::write::quoted;
use crate::conf::secrets::Secrets;

const SCENARIO_KEYS: &[&str] = &["explore", "fuse", "windows"];
const BOARD_KEYS: &[&str] =
    &["address", "balancer", "cafile", "conf", "engine", "machine", "name", "spare"];
pub(super) const PROGRAM_KEYS: &[&str] = &[
    "address",
    "answer_within",
    "bridge_state",
    "clean_session",
    "confirmed_by",
    "copies",
    "copies_done",
    "forgets",
    "heartbeat",
    "heartbeat_states",
    "key",
    "kind",
    "limit",
    "mqtt",
    "name",
    "publish",
    "qos",
    "range",
    "rate",
    "resend_last",
    "retain",
    "second_address",
    "sensors",
    "spare",
    "to",
    "topic",
    "topics",
    "waits_for_tallies",
    "will",
    "work_ms",
];

/// Where a value stands, and so what goes out of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Scenario,
    Board,
    Program,
    /// A step or an expectation. These name only parts, topics and payloads, and console lines.
    Script,
    Public,
    /// Text for people, in which a secret may recur.
    Prose,
    ClientId,
    UserName,
    Password,
    Command,
    ConsoleLine,
    Unlisted,
}

impl Place {
    fn of_key(self, key: &str) -> Self {
        match (self, key) {
            (Self::Scenario, "board") => Self::Board,
            (Self::Board, "program") => Self::Program,
            (Self::Scenario, "title" | "description")
            | (Self::Board, "title")
            | (Self::Program, "title" | "heading")
            | (Self::Script, "say") => Self::Prose,
            (Self::Program, "client_id") | (Self::Script, "client") => Self::ClientId,
            (Self::Program, "username") => Self::UserName,
            (Self::Program, "password") => Self::Password,
            (Self::Program, "command") => Self::Command,
            (Self::Script, "console") => Self::ConsoleLine,
            (Self::Scenario, "step" | "expect") | (Self::Script, _) => Self::Script,
            (Self::Scenario, key) if SCENARIO_KEYS.contains(&key) => Self::Public,
            (Self::Board, key) if BOARD_KEYS.contains(&key) => Self::Public,
            (Self::Program, key) if PROGRAM_KEYS.contains(&key) => Self::Public,
            (Self::Public, _) => Self::Public,
            _ => Self::Unlisted,
        }
    }
}

/// Adds the names of the boards and the programs.
pub(super) fn add_part_names(text: &str, secrets: &mut Secrets) {
    fn items<'a>(table: &'a toml::Value, key: &str) -> &'a [toml::Value] {
        table.get(key).and_then(toml::Value::as_array).map_or(&[], Vec::as_slice)
    }
    // `public_scenario` keeps the mistake.
    let Ok(scenario) = text.parse().map(toml::Value::Table) else { return };
    for board in items(&scenario, "board") {
        for part in items(board, "program").iter().chain([board]) {
            secrets.add_public_name(part.get("name").and_then(toml::Value::as_str).unwrap_or(""));
        }
    }
}

pub(super) fn public_scenario(text: &str, comments: Comments, secrets: &mut Secrets) -> String {
    let table = match DeTable::parse(text) {
        Ok(table) => table,
        // Nothing is known about the values, so only the place of the mistake goes out.
        Err(mistake) => {
            let before = text.get(..mistake.span().map_or(0, |span| span.start)).unwrap_or("");
            return "\n".repeat(before.matches('\n').count()) + "this line is not valid TOML\n";
        }
    };
    let mut editor = Editor { text, secrets, pieces: Vec::new() };
    editor.table(table.get_ref(), Place::Scenario);
    editor.finish(comments)
}

/// A lesson goes out as it is, except for the passwords in the console lines of its steps.
pub(super) fn public_lesson(text: &str, secrets: &mut Secrets) -> String {
    const START: &str = "```toml";
    let mut parts = text.split(START);
    let mut public = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (block, rest) = part.split_at(part.find("\n```").map_or(part.len(), |end| end + 1));
        public += START;
        // A block with a mistake is reported when the lesson is read.
        let (table, _mistakes) = DeTable::parse_recoverable(block);
        let mut editor = Editor { text: block, secrets, pieces: Vec::new() };
        editor.table(table.get_ref(), Place::Script);
        public += &editor.finish(Comments::OfLesson);
        public += rest;
    }
    public
}

struct Editor<'a> {
    text: &'a str,
    secrets: &'a mut Secrets,
    /// Each key and each single value, with its new text if it changes. Any `#` between them begins
    /// a comment.
    pieces: Vec<(Range<usize>, Option<String>)>,
}

impl Editor<'_> {
    fn table(&mut self, table: &DeTable<'_>, place: Place) {
        for (key, value) in table {
            self.pieces.push((key.span(), None));
            self.value(value, place.of_key(key.get_ref()));
        }
    }

    fn value(&mut self, value: &Spanned<DeValue<'_>>, place: Place) {
        let old = match value.get_ref() {
            DeValue::Table(table) => return self.table(table, place),
            DeValue::Array(items) if place == Place::Command => return self.command(items),
            DeValue::Array(items) => return items.iter().for_each(|item| self.value(item, place)),
            DeValue::String(text) => &**text,
            _ => &self.text[value.span()],
        };
        let new = match place {
            Place::Public | Place::Script => old.to_owned(),
            Place::Prose => self.secrets.hide_in_report(old),
            Place::ClientId => self.secrets.client_id(old),
            Place::UserName => self.secrets.user(old),
            Place::Password => self.secrets.password(old),
            Place::ConsoleLine => self.secrets.console_line(old),
            _ => self.secrets.unlisted(old),
        };
        self.set(value.span(), old, &new);
    }

    fn command(&mut self, items: &[Spanned<DeValue<'_>>]) {
        let word = |item: &Spanned<DeValue<'_>>| item.get_ref().as_str().map(str::to_owned);
        let Some(words) = items.iter().map(word).collect::<Option<Vec<_>>>() else {
            return items.iter().for_each(|item| self.value(item, Place::Unlisted));
        };
        let new_words = self.secrets.command(&words);
        for ((item, old), new) in items.iter().zip(&words).zip(&new_words) {
            self.set(item.span(), old, new);
        }
    }

    fn set(&mut self, span: Range<usize>, old: &str, new: &str) {
        self.pieces.push((span, if new == old { None } else { Some(quoted(new)) }));
    }

    fn finish(mut self, comments: Comments) -> String {
        self.pieces.sort_by_key(|(span, _)| span.start);
        self.pieces.push((self.text.len()..self.text.len(), None));
        let mut public = String::new();
        let mut at = 0;
        for (span, new) in self.pieces {
            for line in self.text[at..span.start].split_inclusive('\n') {
                let content = line.trim_end_matches(['\r', '\n']);
                let (syntax, comment) =
                    content.split_at(content.find('#').unwrap_or(content.len()));
                let public_comment = comments.public_part(comment, self.secrets);
                let is_dropped = public_comment.is_empty() && !comment.is_empty();
                public += if is_dropped { syntax.trim_end() } else { syntax };
                public += &public_comment;
                public += &line[content.len()..];
            }
            public += new.as_deref().unwrap_or(&self.text[span.clone()]);
            at = span.end;
        }
        public
    }
}
