//! Saves a trace as JSON lines: a header, then one entry in each line. Reading gives back the same
//! entries; packets are decoded again from their bytes.
//!
//! ```text
//! {"format":"twinboard trace","version":3,"scenario":"counting",…}
//! {"number":1,"at":{"secs":1760000000,"nanos":0},"bridges":[…]}
//! {"number":2,"at":{…},"packet":{"connection":{…},"direction":"out",…,"bytes":"10…","text":"CONNECT …"}}
//! ```
//!
//! Times count from 1970. The `text` of a packet is for people and for tools such as `jq`, and is
//! not read back. The ledger needs nothing else, so the verdict from a file equals the verdict of
//! the run.

mod reader;

#[cfg(test)]
mod tests;

use std::io::{self, Write};

use serde::{Deserialize, Serialize};

use super::format::Format;
use crate::trace::Entry;
pub use reader::{ReadError, Reader};

const FORMAT: &str = "twinboard trace";
/// A trace of another version is refused.
const VERSION: u32 = 3;

/// Writes the header and the entries as JSON lines.
impl Format for Header {
    fn begin(&mut self, to: &mut dyn Write) -> io::Result<()> {
        line(self, to)
    }

    fn entry(&mut self, entry: &Entry, to: &mut dyn Write) -> io::Result<()> {
        line(entry, to)
    }
}

fn line<T: Serialize>(what: &T, mut to: &mut dyn Write) -> io::Result<()> {
    serde_json::to_writer(&mut to, what)?;
    to.write_all(b"\n")
}

/// The first line: what applies to the whole trace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    format: String,
    version: u32,
    /// The scenario's short name, or the address that was watched.
    pub scenario: String,
    /// The moment 0 of all times.
    epoch: String,
    /// Local time minus UTC, in seconds.
    pub utc_offset_s: i32,
}

impl Header {
    /// The header for a trace of this scenario.
    pub fn new(scenario: &str, utc_offset_s: i32) -> Self {
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            scenario: scenario.to_owned(),
            epoch: "1970-01-01T00:00:00Z".to_owned(),
            utc_offset_s,
        }
    }

    /// Reads the first line.
    ///
    /// # Errors
    /// When the text is not a header of this version, in words.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let header: serde_json::Value = serde_json::from_str(text).map_err(
            |_| "not a trace file: it does not begin with valid JSON; write one with --trace",
        )?;
        if header["format"] != FORMAT {
            return Err(format!(
                "not a trace file: its header has no \"format\":\"{FORMAT}\"; write one with \
                 --trace"
            ));
        }
        if header["version"] != VERSION {
            return Err(format!(
                "this trace has version {}, and this program reads version {VERSION}: read it with \
                 the twinboard that wrote it",
                header["version"]
            ));
        }
        serde_json::from_value(header).map_err(|error| format!("the header is broken: {error}"))
    }
}
