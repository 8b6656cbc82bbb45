//! A problem that the linter (`twinboard check`) has found in a user's files. The type is not in
//! `lint`, because a `System` carries its findings, and `system` must not import `lint`.

use std::fmt;

use derive_more::Display;
use serde::Serialize;
use twinboard_messaging::text::{brief, visible};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Display)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Useful to know, but not a problem.
    Note,
    /// Messages can be lost or doubled, or unknown clients can connect.
    Warning,
    /// The system cannot work.
    Error,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The id of the check, for `twinboard check --explain`.
    pub id: &'static str,
    pub severity: Severity,
    /// The file's name, as it was given to the parser.
    pub file: String,
    /// Counted from 1; none if the finding is about the whole file.
    pub line: Option<usize>,
    /// What is wrong.
    #[serde(rename = "what")]
    pub message: String,
    /// Why it matters. All findings of a check have the same reason.
    pub why: &'static str,
    /// What to do.
    #[serde(rename = "cure")]
    pub fix: String,
    /// Whether it says that a file or a folder cannot be read.
    #[serde(skip)]
    pub is_about_unreadable: bool,
    /// Whether it says that a mosquitto before 2.1 does not start with the line.
    #[serde(skip)]
    pub stops_old_mosquitto: bool,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", visible(&self.file))?;
        if let Some(line) = self.line {
            write!(f, "{line}:")?;
        }
        write!(f, " {}[{}]: {}", self.severity, self.id, brief(&self.message))
    }
}
