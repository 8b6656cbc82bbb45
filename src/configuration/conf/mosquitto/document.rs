//! A config file as a document that can be edited, for fixes, the editor, and the copies that the
//! lab runs. What is not edited stays byte for byte: comments, order, blanks and line ends.
//!
//! A [`Row`] is any line of the text, and an [`Entry`] knows its option and its
//! [section](super::order). This module reads no other file, and reports no mistakes.

use std::fmt;

use super::Origins;
use super::line::Line;
use super::options::{self, ConfOption, Section};
use super::order::Sections;
use crate::conf::advice::allow::ALLOW;
use crate::conf::characters::MARK;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Document {
    has_byte_order_mark: bool,
    rows: Vec<Row>,
    lacks_final_newline: bool,
    /// Whether new lines end with CRLF, as the first one does.
    has_crlf: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Row {
    text: String,
    has_crlf: bool,
    /// Its number in the text that was read; none for a new line.
    origin: Option<usize>,
}

/// A line with an option.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    pub line: Line<'a>,
    /// None if the option is not known.
    pub option: Option<&'static ConfOption>,
    /// The number of the line that begins its listener, bridge or plugin; none if it belongs to the
    /// whole broker.
    pub section: Option<usize>,
    /// The line with the spaces around it.
    pub raw: &'a str,
}

/// The lines that take the place of a line; none if it stays.
pub(crate) type Edit = Option<Vec<String>>;

impl Document {
    pub fn new(text: &str) -> Self {
        let (has_byte_order_mark, text) =
            text.strip_prefix(MARK).map_or((false, text), |rest| (true, rest));
        let first_has_crlf =
            text.split_inclusive('\n').next().is_some_and(|first| first.ends_with("\r\n"));
        let rows =
            text.lines().zip(text.split_inclusive('\n')).zip(1..).map(|((text, whole), number)| {
                let has_crlf =
                    if whole.ends_with('\n') { whole.ends_with("\r\n") } else { first_has_crlf };
                Row { text: text.to_owned(), has_crlf, origin: Some(number) }
            });
        Self {
            has_byte_order_mark,
            rows: rows.collect(),
            lacks_final_newline: !text.is_empty() && !text.ends_with('\n'),
            has_crlf: first_has_crlf,
        }
    }

    /// Like [`Self::new`], but removes all byte order marks, which mosquitto refuses.
    pub fn without_marks(text: &str) -> Self {
        Self::new(&text.replace(MARK, ""))
    }

    /// The texts of all lines, each with its number in the text that was read.
    pub(crate) fn lines(&self) -> impl ExactSizeIterator<Item = (&str, Option<usize>)> {
        self.rows.iter().map(|row| (row.text.as_str(), row.origin))
    }

    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let mut sections = Sections::default();
        self.rows.iter().zip(1..).filter_map(move |(row, number)| {
            let line = Line::parse(number, &row.text)?;
            let option = options::find(line.option);
            let section = option.and_then(|option| sections.enter(&line, option));
            Some(Entry { line, option, section, raw: &row.text })
        })
    }

    /// The lines with this option, also under its old name.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = Entry<'a>> {
        self.entries().filter(move |entry| entry.name() == name)
    }

    pub fn has(&self, name: &str) -> bool {
        self.all(name).next().is_some()
    }

    /// The numbers of the comment lines directly above a line, without those that are meant for
    /// `twinboard check`.
    pub(crate) fn comment_above(&self, number: usize) -> Vec<usize> {
        let mut comment = Vec::new();
        for above in (1..number).rev() {
            let Some(text) = self.rows[above - 1].text.trim_start().strip_prefix('#') else {
                break;
            };
            if !text.trim_start().starts_with(ALLOW) {
                comment.push(above);
            }
        }
        comment
    }

    /// Calls `change` for each line with an option, and applies the edits that it returns.
    pub fn edit(&mut self, mut change: impl FnMut(&Entry<'_>) -> Edit) {
        let edits: Vec<_> =
            self.entries().filter_map(|entry| Some((entry.line.number, change(&entry)?))).collect();
        self.replace(edits);
    }

    /// Replaces lines by their numbers, which must be in ascending order. The first line of each
    /// replacement inherits the origin of the old line.
    pub(crate) fn replace(&mut self, edits: impl IntoIterator<Item = (usize, Vec<String>)>) {
        let mut edits = edits.into_iter().peekable();
        for (mut row, number) in std::mem::take(&mut self.rows).into_iter().zip(1..) {
            let Some((_, texts)) = edits.next_if(|(at, _)| *at == number) else {
                self.rows.push(row);
                continue;
            };
            self.rows
                .extend(texts.iter().map(|text| Row::new(text, row.has_crlf, row.origin.take())));
        }
    }

    /// Replaces the text of the line with this number.
    pub(crate) fn rewrite(&mut self, number: usize, text: &str) {
        if let Some(row) = number.checked_sub(1).and_then(|at| self.rows.get_mut(at)) {
            *row = Row::new(text, row.has_crlf, row.origin);
        }
    }

    /// Reorders a text that was joined from several files, so that it means the same as one file.
    ///
    /// A section of the main file continues after an `include_dir`. In one file, its later lines
    /// would belong to the last included section instead. So they move up, above the included
    /// lines.
    pub(crate) fn join_sections(&mut self, origins: &Origins) {
        // The end of a joined text always belongs to the main file.
        let (main, _) = origins.locate("", usize::MAX / 2);
        let mut sections = Sections::default();
        let mut included_lines = Vec::new();
        let sort_keys = self.rows.iter().zip(1..).map(|(row, number)| {
            let (file, _) = origins.locate("", number);
            if !file.is_empty() && file != main {
                included_lines.push(number);
                return number;
            }
            let section = Line::parse(number, &row.text)
                .and_then(|line| sections.enter(&line, options::find(line.option)?));
            let Some(section_start) = section else { return number };
            let next = included_lines.partition_point(|included| *included < section_start);
            included_lines.get(next).map_or(number, |included| included - 1)
        });
        let sort_keys: Vec<_> = sort_keys.collect();
        self.rows.sort_by_key(|row| row.origin.map(|number| sort_keys[number - 1]));
    }

    /// Adds lines below the line with this number; with 0, at the top.
    pub fn insert(&mut self, below: usize, texts: impl IntoIterator<Item: AsRef<str>>) {
        let rows = texts.into_iter().map(|text| Row::new(text.as_ref(), self.has_crlf, None));
        self.rows.splice(below..below, rows);
    }

    pub(crate) fn append(&mut self, texts: impl IntoIterator<Item: AsRef<str>>) {
        self.insert(self.rows.len(), texts);
    }
}

impl Row {
    /// Line breaks in `text` become spaces, so that a name or a title cannot inject an option.
    fn new(text: &str, has_crlf: bool, origin: Option<usize>) -> Self {
        Self { text: text.replace(['\n', '\r', '\0'], " "), has_crlf, origin }
    }
}

impl fmt::Display for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.has_byte_order_mark {
            write!(f, "{MARK}")?;
        }
        for (row, number) in self.rows.iter().zip(1..) {
            f.write_str(&row.text)?;
            if !(self.lacks_final_newline && number == self.rows.len()) {
                f.write_str(if row.has_crlf { "\r\n" } else { "\n" })?;
            }
        }
        Ok(())
    }
}

impl<'a> Entry<'a> {
    /// The option's current name, even if the line uses an old one; empty for an unknown option.
    pub fn name(&self) -> &'static str {
        self.option.map_or("", |option| option.name)
    }

    pub(crate) fn is_of_bridge(&self) -> bool {
        self.option.is_some_and(|option| option.section == Section::Bridge)
    }

    /// The value of an option that takes a text.
    pub fn text(&self) -> &'a str {
        self.line.value.trim_ascii()
    }

    /// The first word of the value.
    pub fn word(&self) -> &'a str {
        self.line.all_words().next().unwrap_or_default()
    }

    /// Whether the value is true.
    pub fn is_on(&self) -> bool {
        self.line.flag()
    }

    /// The TCP port of a `listener` or `port` line.
    pub fn port(&self) -> Option<u16> {
        let port = self.line.number();
        if port > 0 && matches!(self.name(), "listener" | "port") { Some(port) } else { None }
    }

    /// The line with another value, and the same blanks around it.
    pub fn with_value(&self, value: &str) -> String {
        let end = self.raw.trim_end_matches('\r').trim_end_matches(' ').len();
        let gap = if self.line.value.is_empty() { " " } else { "" };
        format!("{}{gap}{value}{}", &self.raw[..end - self.line.value.len()], &self.raw[end..])
    }

    /// The line with some words of its value replaced. `change` gets the index and the text of each
    /// word, and returns `None` to keep it, or an empty text to remove it. Blanks and a comment
    /// stay.
    pub(crate) fn with_words(
        &self,
        mut change: impl FnMut(usize, &str) -> Option<String>,
    ) -> String {
        let mut indexes = 0..self.line.words().count();
        let parts = self.line.value.split(' ').filter_map(|part| {
            let index = if part.is_empty() { None } else { indexes.next() };
            match index.and_then(|index| change(index, part)) {
                Some(new) if new.is_empty() => None,
                Some(new) => Some(new),
                None => Some(part.to_owned()),
            }
        });
        self.with_value(&parts.collect::<Vec<_>>().join(" "))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FILE: &str = "\u{feff}?(( {0,2}(listener|topic|address|connection|#|ä)( {1,2}[a1#\"\t]{1,3}){0,3} ?)?(\n|\r\n|\r\r\n)){0,12}(port 1|\r)?";

    proptest! {
        #[test]
        fn reading_and_writing_changes_no_byte(text in prop_oneof![FILE, "(?s).{0,40}"]) {
            prop_assert_eq!(Document::new(&text).to_string(), text);
        }

        #[test]
        fn an_edit_changes_only_its_lines(text in FILE, number in 2..12_usize, count in 0..3_usize) {
            let mut document = Document::new(&text);
            let mut expected: Vec<_> = text.split_inclusive('\n').map(str::to_owned).collect();
            document.edit(|entry| {
                let old = expected.get_mut(number - 1)?;
                if entry.line.number != number || !old.ends_with('\n') {
                    return None;
                }
                *old = if old.ends_with("\r\n") { "a b\r\n" } else { "a b\n" }.repeat(count);
                Some(vec!["a\nb".to_owned(); count])
            });
            prop_assert_eq!(document.to_string(), expected.concat());
        }
    }

    #[test]
    fn a_new_word_keeps_blanks_and_comment() {
        let mut document = Document::new(" addresses  a  b c # a \r\n");
        document.edit(|entry| {
            Some(vec![entry.with_words(|at, _| ["x", ""].get(at).map(|&new| new.to_owned()))])
        });
        document.append(["topic #"]);
        assert_eq!(document.to_string(), " addresses  x  c # a \r\ntopic #\r\n");
    }

    #[test]
    fn a_line_knows_its_section() {
        let document =
            Document::new("listener 1\nconnection a\nmax_qos 1\nallow_anonymous true\ntopic #\n");
        let sections: Vec<_> = document.entries().map(|entry| entry.section).collect();
        assert_eq!(sections, [Some(1), Some(2), Some(1), None, Some(2)]);
    }
}
