//! Turns byte offsets in a scenario or a lesson into line numbers and quoted lines, for error
//! messages. The TOML parser gives only offsets.

use twinboard_messaging::text::{SCREEN_LINE, shortened};

use crate::conf::error::Mistake;

/// A file in which the line of any position is found without reading the text again.
pub(crate) struct SourceFile<'a> {
    /// Its name in messages.
    name: &'a str,
    text: &'a str,
    /// The byte offset at which each line begins.
    starts: Vec<usize>,
}

impl<'a> SourceFile<'a> {
    pub(crate) fn new(name: &'a str, text: &'a str) -> Self {
        let starts = text.match_indices('\n').map(|(end, _)| end + 1);
        Self { name, text, starts: std::iter::once(0).chain(starts).collect() }
    }

    /// The line of a byte offset, counted from 1.
    pub(super) fn line_number(&self, at: usize) -> usize {
        self.starts.partition_point(|start| *start <= at)
    }

    /// The first line, from line `from` on, that assigns to `key` or has it in a table heading.
    pub(super) fn line_of_key(&self, key: &str, from: usize) -> Option<usize> {
        let start = *self.starts.get(from.checked_sub(1)?)?;
        let text = &self.text[start..];
        let (at, _) = text.match_indices(key).find(|(at, _)| {
            let before = text[..*at].trim_end_matches([' ', '\t']);
            let after = text[at + key.len()..].trim_start();
            (before.is_empty() || before.ends_with(['\n', '{', ',', '.', '[']))
                && after.starts_with(['=', '.', ']'])
        })?;
        Some(self.line_number(start + at))
    }

    /// A mistake that shows the beginning of its line, unless a password is there.
    pub(crate) fn mistake(&self, line: usize, what: String, help: Option<String>) -> Mistake {
        let start = |index: usize| self.starts.get(index).copied().unwrap_or(self.text.len());
        let text =
            shortened(self.text[start(line.saturating_sub(1))..start(line)].trim(), SCREEN_LINE);
        let text = if text.contains("password") { String::new() } else { text };
        Mistake { file: self.name.to_owned(), line: Some(line), text, help, ..Mistake::new(what) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_offset_has_its_line() {
        let file = SourceFile::new("f", "a\r\n\n  b ü\npassword = 1\n");
        let lines = [0, 2, 3, 4, 10, 11, 24, 99].map(|at| file.line_number(at));
        assert_eq!(lines, [1, 1, 2, 3, 3, 4, 5, 5]);
        let texts = [1, 2, 3, 4, 5, 6].map(|line| file.mistake(line, String::new(), None).text);
        assert_eq!(texts, ["a", "", "b ü", "", "", ""]);
    }
}
