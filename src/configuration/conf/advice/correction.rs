//! Advice that changes the text of a config file, with the edits that follow it.
//!
//! A line that is misspelled or misread has no place in the parsed settings, so its correction
//! cannot be simulated there. `check` applies the edits to the text, and reads the files again.

use crate::conf::Mistake;
use crate::conf::mosquitto::Config;

/// What happens to a line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    Write(String),
    /// The option gets this name, and keeps its value, which may be a secret.
    Rename(&'static str),
    SetValue(&'static str),
    AddBelow(String),
    Remove,
    RemoveBridge,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Correction {
    /// The main file of its [`Config`]. [`Config::advise`] sets it.
    pub conf_file: String,
    /// Each with a line number of that `Config`. Empty if the user must choose what to write.
    pub actions: Vec<(usize, Action)>,
    /// The advice. If it offers alternatives, `actions` carry out the first one.
    pub words: String,
}

impl Correction {
    pub(crate) fn new(line: usize, action: Action, words: impl Into<String>) -> Self {
        Self { actions: vec![(line, action)], ..Self::by_hand(words) }
    }

    /// Advice that needs a path, a name or a decision of the user.
    pub(crate) fn by_hand(words: impl Into<String>) -> Self {
        Self { conf_file: String::new(), actions: Vec::new(), words: words.into() }
    }

    pub(crate) fn write(line: usize, text: &str) -> Self {
        Self::new(line, Action::Write(text.to_owned()), format!("write `{text}`"))
    }

    /// Line 0 stands for the beginning of the file.
    pub(crate) fn add_below(line: usize, text: &str) -> Self {
        Self::new(line, Action::AddBelow(text.to_owned()), format!("add `{text}`"))
    }

    /// Rewrites the `old` line of an option, or else adds the text below the line `start`.
    pub(crate) fn set(old: Option<&usize>, start: usize, text: &str) -> Self {
        old.map_or_else(|| Self::add_below(start, text), |line| Self::write(*line, text))
    }

    pub(crate) fn remove(line: usize) -> Self {
        Self::new(line, Action::Remove, "remove this line")
    }

    pub(crate) fn and(mut self, next: Self) -> Self {
        self.actions.extend(next.actions);
        self.followed_by(&format!(", and {}", next.words))
    }

    pub(crate) fn followed_by(mut self, words: &str) -> Self {
        self.words += words;
        self
    }
}

impl Config {
    /// Gives a mistake of this configuration its correction, whose words become the help.
    pub(crate) fn advise(&self, mistake: Mistake, correction: Correction) -> Mistake {
        let help = Some(correction.words.clone());
        let correction = Correction { conf_file: self.file.clone(), ..correction };
        Mistake { help, correction: Some(Box::new(correction)), ..mistake }
    }
}
