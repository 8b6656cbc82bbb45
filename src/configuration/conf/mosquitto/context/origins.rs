//! Maps each line of a config file that was joined with its included files back to where it was
//! written, for messages.

use crate::conf::error::Mistake;

/// Where a configuration comes from: the file and the line behind each line of the joined text.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Origins {
    parts: Vec<Part>,
    /// If the text is not a file of its own, the line at which all its mistakes are reported.
    only_line: Option<usize>,
}

/// Consecutive lines of the joined text that come from one file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Part {
    /// The number of the part's first line in the joined text.
    first: usize,
    /// The number of the same line in `file`.
    first_in_file: usize,
    file: String,
}

impl Origins {
    /// The file and the line from which a line of the joined text comes. `main` is the main file.
    pub fn locate<'a>(&'a self, main: &'a str, line: usize) -> (&'a str, usize) {
        let after = self.parts.partition_point(|part| part.first <= line);
        match after.checked_sub(1).map(|at| &self.parts[at]) {
            Some(part) => (&part.file, part.first_in_file + line - part.first),
            None => (main, self.only_line.unwrap_or(line)),
        }
    }

    /// The files from which the text has lines, unless it is only the main file.
    pub(crate) fn files(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().map(|part| part.file.as_str())
    }

    /// Records that the joined text continues, at its line `first`, with a line of `file`.
    pub(in crate::conf::mosquitto) fn begin_part(
        &mut self,
        first: usize,
        file: &str,
        first_in_file: usize,
    ) {
        self.parts.push(Part { first, first_in_file, file: file.to_owned() });
    }

    /// Sets the file and the line number of each line of the text, from the first line on.
    pub(crate) fn point_to(&mut self, lines: impl IntoIterator<Item = (String, usize)>) {
        let parts = lines.into_iter().zip(1..).map(|((file, first_in_file), first)| Part {
            first,
            first_in_file,
            file,
        });
        self.parts = parts.collect();
    }

    /// Makes messages about any line of the main file point to `line`.
    pub(in crate::conf::mosquitto) fn place_all(&mut self, line: usize) {
        self.only_line = Some(line);
    }

    /// Gives a mistake the file and the line from which its line comes.
    pub(crate) fn place(&self, mistake: &mut Mistake) {
        if let Some(line) = mistake.line {
            let (file, line) = self.locate(&mistake.file, line);
            mistake.file = file.to_owned();
            mistake.line = Some(line);
        }
    }
}
