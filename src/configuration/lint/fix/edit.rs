//! An [`Edit`] is one step of a fix in the text of a config file: a line is written, added or
//! removed. This file applies edits to a text, and puts them into words, such as "write `topic t
//! out 1` in line 7".

use std::collections::BTreeSet;

use twinboard_messaging::text::joined;

use super::source;
use crate::conf::advice::correction::Action;
use crate::conf::mosquitto::{self, Config, Document, Entry, Line};
use crate::conf::site::Source;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Edit {
    pub file: String,
    /// 0 stands for the beginning of the file.
    pub line: usize,
    action: Action,
    /// Where the broker's config comes from: a file of its own, a compose file, an image, and so
    /// on.
    source: Source,
}

impl Edit {
    /// `line` counts through the whole configuration, with its included files.
    pub(in crate::lint) fn new(conf: &Config, line: usize, action: Action) -> Self {
        let source = source(conf);
        let (file, line) = match (line, source) {
            (0, Source::File) => (conf.file.as_str(), 0),
            (0, Source::Package) => (conf.beginning().0, 0),
            _ => conf.at(line),
        };
        Self { file: file.to_owned(), line, action, source }
    }

    /// These edits in the order of their files and lines, each of them once.
    pub fn in_order(edits: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut seen = BTreeSet::new();
        let mut edits: Vec<_> =
            edits.into_iter().filter(|edit| seen.insert(edit.clone())).collect();
        edits.sort_by_key(|edit| (edit.file.clone(), edit.line, !edit.rewrites()));
        edits
    }

    /// Whether the edit is in a file that mosquitto reads, and not, for example, in a compose file.
    pub fn is_in_a_conf_file(&self) -> bool {
        matches!(self.source, Source::File | Source::Package)
    }

    /// Whether it changes or removes its line.
    pub(super) fn rewrites(&self) -> bool {
        !matches!(self.action, Action::AddBelow(_))
    }

    /// Updates `numbers` for these edits, which are in the order of their lines. For each line, and
    /// for line 0, `numbers` has its number in the original text. A new line gets the number of the
    /// line above it.
    pub fn follow_lines(edits: &[Self], numbers: &mut Vec<usize>) {
        for edit in edits.iter().rev() {
            match edit.action {
                Action::Write(_) | Action::Rename(_) | Action::SetValue(_) => {}
                Action::AddBelow(_) => numbers.insert(edit.line, numbers[edit.line]),
                Action::Remove | Action::RemoveBridge => {
                    debug_assert!(false, "`--fix` removes no line");
                }
            }
        }
    }

    /// The text of a file after these edits, which are in the order of their lines.
    pub fn apply_all(edits: &[Self], text: &str) -> String {
        let mut document = Document::new(text);
        let entries: Vec<_> = document.entries().collect();
        let text_of = |edit: &Self| {
            let index = entries.binary_search_by_key(&edit.line, |entry| entry.line.number);
            match (&edit.action, index.map(|index| &entries[index])) {
                (Action::Write(new), Ok(old)) => rewritten(old, new),
                (Action::Write(new), Err(_)) => new.clone(),
                (Action::Rename(name), Ok(old)) => format!("{name} {}", old.line.value),
                (Action::SetValue(value), Ok(old)) => {
                    rewritten(old, &format!("{} {value}", old.line.option))
                }
                _ => String::new(),
            }
        };
        let texts: Vec<_> = edits.iter().map(text_of).collect();
        // The last edit comes first, so that the line numbers of the others stay valid.
        for (Self { line, action, .. }, text) in edits.iter().zip(texts).rev() {
            match action {
                Action::Write(_) | Action::Rename(_) | Action::SetValue(_) => {
                    document.rewrite(*line, &text);
                }
                Action::AddBelow(new) => document.insert(*line, [new]),
                Action::Remove => document.replace([(*line, Vec::new())]),
                Action::RemoveBridge => document.edit(|entry| {
                    let is_of_bridge = entry.line.number == *line || entry.section == Some(*line);
                    if is_of_bridge { Some(Vec::new()) } else { None }
                }),
            }
        }
        document.to_string()
    }

    /// What to do, for a reader who looks at the file `here`.
    pub(super) fn words(edits: &[Self], here: &str) -> String {
        let removes_bridge =
            |edit: &Self| edit.action == Action::RemoveBridge && edit.is_in_a_conf_file();
        if edits.len() > 1 && edits.iter().all(removes_bridge) {
            let places = joined(edits.iter().map(|edit| edit.place(here)), "and");
            return format!("remove the bridges that begin in {places}");
        }
        let are_told_together = |edit: &Self, next: &Self| {
            (&edit.file, edit.line) == (&next.file, next.line)
                && (!edit.rewrites() && !next.rewrites() || !edit.is_in_a_conf_file())
        };
        // A file is named once.
        let mut last_file = here;
        let words = edits.chunk_by(are_told_together).map(|edits| {
            Self::words_for_one_place(edits, std::mem::replace(&mut last_file, &edits[0].file))
        });
        words.collect::<Vec<_>>().join(", and ")
    }

    fn place(&self, here: &str) -> String {
        let Self { file, line, .. } = self;
        if file == here { format!("line {line}") } else { format!("{file}:{line}") }
    }

    fn words_for_one_place(edits: &[Self], here: &str) -> String {
        let Self { file, line, action, source } = &edits[0];
        let added = edits.iter().filter_map(|edit| match &edit.action {
            Action::AddBelow(new) | Action::Write(new) => Some(format!("`{new}`")),
            _ => None,
        });
        let added = joined(added, "and");
        let place = edits[0].place(here);
        match action {
            _ if *source == Source::Image => format!(
                "start the service in {place} with a copy of its image's config file, which decides who can connect, \
                 and add {added} to that copy"
            ),
            _ if *source == Source::NoConfig => {
                format!("start the service in {place} with `-c` and a config file that has {added}")
            }
            Action::Write(_) | Action::AddBelow(_) if *source == Source::Compose => {
                format!("write {added} in the config of the service in {place}")
            }
            _ if *source == Source::Compose => {
                format!("remove this rule from the config of the service in {place}")
            }
            Action::Write(new) => format!("write `{new}` in {place}"),
            Action::AddBelow(_) if *line == 0 => format!("add {added} to {file}"),
            Action::AddBelow(_) => format!("add {added} below {place}"),
            Action::Rename(name) => format!("rename the option in {place} to `{name}`"),
            Action::SetValue(value) => format!("change {place} to `{value}`"),
            Action::Remove => format!("remove {place}"),
            Action::RemoveBridge => format!("remove the bridge that begins in {place}"),
        }
    }
}

/// The new line with the comment of the old one. A rule that gets only another QoS keeps all its
/// other words.
fn rewritten(old: &Entry<'_>, new: &str) -> String {
    let value = old.line.value;
    if old.name() != "topic" {
        return format!("{new}{}", value.find(" #").map_or("", |at| &value[at..]));
    }
    let read = |text: &str| mosquitto::rule(&Line::parse(1, text)?);
    // If the old line with the new QoS parses to the new rule, the user's spelling is kept.
    if let Some(rule) = read(new)
        && let Some(new_value) = mosquitto::with_qos(value, rule.qos())
    {
        let text = old.with_value(&new_value);
        if read(&text) == Some(rule) {
            return text;
        }
    }
    format!("{new}{}", mosquitto::comment(&old.line))
}
