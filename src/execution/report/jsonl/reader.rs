//! Reads a trace file (`--trace`) entry by entry, so that it need not fit into memory. It accepts
//! what an editor may add, such as a byte order mark or empty lines. Each error names its line.

use std::io::{BufRead, Read};

use thiserror::Error;

use super::Header;
use crate::trace::Entry;

/// The longest first line. A large file that is not a trace is refused after this many bytes.
const MAX_HEADER_BYTES: u64 = 10_000_000;
/// The latest time of an entry. Much later ones cannot be shown as dates.
const MAX_SECONDS: u64 = 1_000 * 366 * 24 * 3_600;

/// Why a file cannot be read.
#[derive(Debug, Error)]
pub enum ReadError {
    #[error("line {line}: {why}")]
    Line {
        /// Counted from 1.
        line: usize,
        why: String,
    },
    #[error(
        "line {line} is incomplete: the program that wrote the file was stopped. The lines before \
         it are complete"
    )]
    Truncated {
        /// Counted from 1.
        line: usize,
    },
    #[error("line {line} cannot be read: {why}")]
    Unreadable {
        /// Counted from 1.
        line: usize,
        why: std::io::Error,
    },
}

/// An iterator over the entries. It ends after the first error.
#[derive(Debug)]
pub struct Reader<R> {
    from: R,
    header: Header,
    line: usize,
    text: Vec<u8>,
    has_failed: bool,
}

impl<R: BufRead> Reader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// When the first line is not a header of a known version.
    pub fn new(from: R) -> Result<Self, ReadError> {
        let header = Header::new("", 0);
        let mut reader = Self { from, header, line: 0, text: Vec::new(), has_failed: false };
        let header = match reader.next_line(MAX_HEADER_BYTES) {
            Ok(false) => Err("the file is empty; write a trace with --trace".to_owned()),
            Ok(true) if matches!(reader.text[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) => {
                Err("the file is in UTF-16: save it as UTF-8".to_owned())
            }
            Ok(true) => std::str::from_utf8(&reader.text)
                .map_err(|_| "not a trace file: it is not text".to_owned())
                .and_then(|line| Header::parse(line.trim_start_matches('\u{feff}'))),
            Err(unreadable) => return Err(unreadable),
        };
        reader.header = header.map_err(|why| ReadError::Line { line: 1, why })?;
        Ok(reader)
    }

    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Reads the next line. False at the end of the file.
    fn next_line(&mut self, max_bytes: u64) -> Result<bool, ReadError> {
        self.text.clear();
        self.line += 1;
        let read = (&mut self.from).take(max_bytes).read_until(b'\n', &mut self.text);
        let read = read.map_err(|why| ReadError::Unreadable { line: self.line, why })?;
        Ok(read > 0)
    }

    fn entry(&mut self) -> Result<Option<Entry>, ReadError> {
        while self.next_line(u64::MAX)? {
            if self.text.iter().all(u8::is_ascii_whitespace) {
                continue;
            }
            let read = serde_json::from_slice(self.text.trim_ascii_end()).map_err(|error| {
                if !self.text.ends_with(b"\n") {
                    return ReadError::Truncated { line: self.line };
                }
                let why = format!(
                    "not a valid trace entry: {error}; correct or delete the line, or read the \
                     file with the twinboard that wrote it"
                );
                ReadError::Line { line: self.line, why }
            });
            let entry: Entry = read?;
            if entry.at.as_secs() > MAX_SECONDS {
                let why =
                    "its time is more than a thousand years after 1970; correct or delete the line";
                return Err(ReadError::Line { line: self.line, why: why.to_owned() });
            }
            return Ok(Some(entry));
        }
        Ok(None)
    }
}

impl<R: BufRead> Iterator for Reader<R> {
    type Item = Result<Entry, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_failed {
            return None;
        }
        let next = self.entry().transpose();
        self.has_failed = matches!(next, Some(Err(_)));
        next
    }
}
