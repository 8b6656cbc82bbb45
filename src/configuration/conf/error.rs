//! The type in which all parsers report a problem of a config file or a scenario: the file, the
//! line, what is wrong, and what to do. It also serves for the [notes](super::mosquitto) about a
//! config file. A [`Mistake`] is printed like this:
//!
//! ```text
//! board2.conf:7: `adress` is an option that neither mosquitto nor Twinboard knows
//!     adress localhost:1883
//!     help: did you mean `address`?
//! ```

use std::fmt;

use thiserror::Error;
use twinboard_messaging::broker::MosquittoVersion;
use twinboard_messaging::text::{SCREEN_LINE, brief, shortened, visible};

use super::advice::correction::Correction;
use super::characters::Odd;

/// What a mistake means for mosquitto and for Twinboard's broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MistakeKind {
    /// Something is missing, unknown or not possible.
    #[default]
    Invalid,
    /// Mosquitto supports it, but Twinboard does not yet.
    Unsupported,
    /// A note: with this listener, no client can connect.
    RefusesAll,
    /// Mosquitto accepts the line, but it does not do what it seems to do.
    Misleading,
    /// An empty pattern in a `topic` line, without both prefixes.
    EmptyPattern,
    /// A note: mosquitto does not start with the line, though Twinboard's broker can read it.
    Refused,
}

/// A mistake in a file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mistake {
    /// The linter reports each kind with a different check.
    pub kind: MistakeKind,
    /// The file's name, as it was given to the parser.
    pub file: String,
    /// Counted from 1; none if the mistake is about the whole file.
    pub line: Option<usize>,
    /// The text of the line, without spaces around it.
    pub text: String,
    /// What is wrong. [`Self::sentence`] also says who refuses the line.
    pub message: String,
    /// What to do, if that is not obvious.
    pub help: Option<String>,
    /// The edits that follow the help, if it has any.
    pub correction: Option<Box<Correction>>,
    /// The mosquitto that does not start because of this, although Twinboard's broker does.
    pub refused_by: Option<MosquittoVersion>,
    /// Whether it says that a file or a folder cannot be read.
    pub is_about_unreadable: bool,
}

impl Mistake {
    /// A mistake that has no file and no line yet.
    pub fn new(what: impl Into<String>) -> Self {
        Self { message: what.into(), ..Self::default() }
    }

    /// A mistake that is not in a single line.
    pub fn of_file(file: &str, what: impl Into<String>, help: impl Into<String>) -> Self {
        Self::new(what).with_help(help).in_file(file)
    }

    /// A file or a folder that cannot be read. `what` names it, with any path in backticks.
    pub(crate) fn unreadable(what: impl fmt::Display, why: impl fmt::Display) -> Self {
        let message = format!("{what} cannot be read: {why}");
        Self { is_about_unreadable: true, ..Self::new(message.trim_start()) }
    }

    /// A line that mosquitto accepts, but that does not do what it seems to do.
    pub fn misleading(what: impl Into<String>, help: impl Into<String>) -> Self {
        Self::new(what).with_help(help).with_kind(MistakeKind::Misleading)
    }

    /// A line with which mosquitto does not start, although Twinboard's broker does.
    pub fn refused(what: impl Into<String>, help: impl Into<String>) -> Self {
        Self::new(what).with_help(help).only_in_mosquitto()
    }

    /// Turns an `Invalid` mistake into a note that says that mosquitto does not start. Other kinds
    /// stay as they are.
    pub(crate) fn only_in_mosquitto(self) -> Self {
        if self.kind != MistakeKind::Invalid {
            return self;
        }
        Self { kind: MistakeKind::Refused, refused_by: Some(MosquittoVersion::V2_1), ..self }
    }

    /// What is wrong, after the words that mosquitto does not start if that is so.
    pub fn sentence(&self) -> String {
        match self.refused_by {
            Some(MosquittoVersion::V2_0) => {
                format!("mosquitto 2.0 does not start: {}", self.message)
            }
            Some(MosquittoVersion::V2_1) => {
                format!("mosquitto 2.1 does not start: {}", self.message)
            }
            None => self.message.clone(),
        }
    }

    /// Whether mosquitto does not start because of this mistake. Do not ask this of the plain hints
    /// in `Config::notes`: they have the default kind `Invalid`, but stop nothing.
    pub(crate) fn stops_mosquitto(&self) -> bool {
        matches!(self.kind, MistakeKind::Invalid | MistakeKind::EmptyPattern | MistakeKind::Refused)
    }

    /// If an odd character causes the mistake, names it in the message, and replaces the help with
    /// the advice for that character.
    pub(crate) fn with_cause(self, cause: Option<Odd>) -> Self {
        let Some(Odd { what, advice }) = cause else { return self };
        Self { message: format!("{}; {what}", self.message), ..self.with_help(advice) }
    }

    pub(crate) fn with_help(self, help: impl Into<String>) -> Self {
        Self { help: Some(help.into()), correction: None, ..self }
    }

    /// Adds what follows from it to the message, and makes it `Misleading`.
    pub(crate) fn so(self, consequence: &str, help: &str) -> Self {
        let message = format!("{}, so {consequence}", self.message);
        Self { message, ..self }.with_help(help).with_kind(MistakeKind::Misleading)
    }

    pub(crate) fn in_file(self, file: &str) -> Self {
        Self { file: file.to_owned(), ..self }
    }

    pub(crate) fn with_kind(self, kind: MistakeKind) -> Self {
        Self { kind, ..self }
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", visible(&self.file))?;
        if let Some(line) = self.line {
            write!(f, "{line}:")?;
        }
        write!(f, " {}", brief(self.sentence()))?;
        if !self.text.is_empty() {
            let between_tabs: Vec<_> = self.text.split('\t').map(visible).collect();
            write!(f, "\n    {}", shortened(&between_tabs.join("\t"), SCREEN_LINE))?;
        }
        if let Some(help) = &self.help {
            write!(f, "\n    help: {}", brief(help))?;
        }
        Ok(())
    }
}

/// All mistakes of a file or a scenario's folder, in the order of the lines.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}", .mistakes.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct ConfError {
    /// At least one.
    pub mistakes: Vec<Mistake>,
}

impl From<Mistake> for ConfError {
    fn from(mistake: Mistake) -> Self {
        Self { mistakes: vec![mistake] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_file_line_and_help() {
        let first = Mistake {
            file: "a.conf".to_owned(),
            line: Some(7),
            text: "adress x".to_owned(),
            ..Mistake::new("no such option").with_help("did you mean `address`?")
        };
        let second = Mistake::of_file("b.conf", "it is not there", "write it");
        let error = ConfError { mistakes: vec![first, second] };
        let expected = "a.conf:7: no such option\n    adress x\n    help: did you mean `address`?\n\
                        b.conf: it is not there\n    help: write it";
        assert_eq!(error.to_string(), expected);
    }
}
