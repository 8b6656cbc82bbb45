//! Advice that changes the text of a config file, with the edits that follow it.
//!
//! A line that is misspelled or misread has no place in the parsed settings, so its correction
//! cannot be simulated there. `check` applies the edits to the text, and reads the files again.

use std::collections::BTreeMap;

use crate::conf::Mistake;
use crate::conf::mosquitto::Config;

/// What happens to a line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Action {
    Write(String),
    /// The option gets this name, and keeps its value, which may be a secret.
    Rename(&'static str),
    SetValue(&'static str),
    AddBelow(String),
    Remove,
    RemoveBridge,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Correction {
    /// Each with a line number of its [`Config`]. Empty if the user must choose what to write.
    pub actions: Vec<(usize, Action)>,
    /// The advice. If it offers alternatives, `actions` carry out the first one.
    pub words: String,
}

impl Correction {
    pub(crate) fn new(line: usize, action: Action, words: impl Into<String>) -> Self {
        Self { actions: vec![(line, action)], words: words.into() }
    }

    /// Advice that needs a path, a name or a decision of the user.
    pub(crate) fn by_hand(words: impl Into<String>) -> Self {
        Self { actions: Vec::new(), words: words.into() }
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

/// The corrections of a broker's mistakes, by file, line and help. [`Mistake`] is a released type,
/// and cannot get a field for them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Corrections(BTreeMap<(String, usize, String), Correction>);

impl Corrections {
    pub(crate) fn of(&self, mistake: &Mistake) -> Option<&Correction> {
        self.0.get(&(mistake.file.clone(), mistake.line?, mistake.help.clone()?))
    }
}

impl Config {
    /// Keeps the correction of a mistake in this line, and returns the help for that mistake.
    pub(crate) fn advise(&mut self, line: usize, correction: Correction) -> String {
        let (file, line) = self.at(line);
        let help = correction.words.clone();
        let key = (file.to_owned(), line, help.clone());
        self.origins.advice.corrections.0.insert(key, correction);
        help
    }
}
