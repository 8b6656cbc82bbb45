//! The results of `twinboard test`. The [`TestRuling`] on the whole test is made here, so that all
//! reports and the exit status agree.

use std::sync::Arc;

use derive_more::Display;
use twinboard_messaging::text::{counted, joined};

use super::Trial;
use super::problem::{Problem, Severity};
use crate::verdict::Diagnosis;
use crate::world::printed_error::{ErrorKind, PrintedError};

/// How a client has done in one trial, from the best grade to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum Grade {
    /// The trial does not apply to this client.
    #[display("skip")]
    Skipped,
    #[display("ok")]
    Ok,
    /// The trial has found something that the client's author may have intended.
    #[display("warn")]
    Warning,
    #[display("?")]
    Undecided,
    #[display("FAIL")]
    Failed,
}

/// The result of one trial.
#[derive(Debug, Clone, PartialEq)]
pub struct Outcome {
    pub trial: Trial,
    pub grade: Grade,
    /// What was observed, in a few words.
    pub text: String,
    /// An error that the program has printed. It is given only if the trial has failed, if a
    /// payload may have done harm, or if the program has crashed.
    pub(super) printed: Option<PrintedError>,
    /// Whether the program or one of its threads has crashed. If not, it has handled its error.
    pub(super) has_crashed: bool,
    /// The fixes that no earlier outcome has.
    pub fixes: Vec<String>,
    /// What was found, the worst first.
    pub(super) problems: Vec<RatedProblem>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct RatedProblem {
    pub problem: Problem,
    pub severity: Severity,
    pub fix: Option<String>,
    /// Whether the fix also serves the earlier problems in which the client
    /// [gives up in the same way](Problem::gives_up_like).
    pub covers_earlier: bool,
}

impl Outcome {
    pub(super) fn new(trial: Trial, grade: Grade, text: &str) -> Self {
        Self {
            trial,
            grade,
            text: text.to_owned(),
            printed: None,
            has_crashed: false,
            fixes: Vec::new(),
            problems: Vec::new(),
        }
    }

    /// The error that the program has printed, unless the text quotes it already.
    pub fn error(&self) -> Option<&PrintedError> {
        self.printed.as_ref().filter(|error| !self.text.contains(&error.message))
    }

    pub(super) fn has_lost_network_thread(&self) -> bool {
        self.printed.as_ref().is_some_and(|error| error.kind == ErrorKind::EndedNetworkThread)
    }
}

#[derive(Debug, Clone, Default)]
pub struct Results {
    /// What the client does, in sentences.
    pub introduction: Vec<String>,
    pub outcomes: Vec<Outcome>,
    /// What the test says nothing about.
    pub(super) unchecked: Vec<String>,
    /// Why the client could not be tested.
    pub failure: Option<String>,
    /// Why the test could not go on, although the client is not at fault.
    pub error: Option<String>,
    /// What `crate::verdict` has found in the client's packets, ordered by cause.
    pub diagnoses: Arc<[Diagnosis]>,
    /// Whether packets are missing in the trace.
    pub(super) has_gaps: bool,
    pub(super) is_done: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TestRuling {
    Passed,
    Failed,
    /// No trial was decided.
    NotDecided,
    /// Packets are missing in the trace.
    Incomplete,
    Interrupted,
    Error,
}

impl TestRuling {
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::NotDecided => "not decided",
            Self::Incomplete => "incomplete",
            Self::Interrupted => "interrupted",
            Self::Error => "error",
        }
    }
}

impl Results {
    fn count(&self, grade: Grade) -> usize {
        self.outcomes.iter().filter(|outcome| outcome.grade == grade).count()
    }

    pub fn ruling(&self) -> TestRuling {
        if self.error.is_some() {
            TestRuling::Error
        } else if !self.is_done {
            TestRuling::Interrupted
        } else if self.failure.is_some() || self.count(Grade::Failed) > 0 {
            TestRuling::Failed
        } else if self.has_gaps {
            TestRuling::Incomplete
        } else if self.count(Grade::Ok) + self.count(Grade::Warning) == 0 {
            TestRuling::NotDecided
        } else {
            TestRuling::Passed
        }
    }

    /// The last line of a report: "FAILED: 3 of 8 trials failed, 1 warning".
    pub fn summary(&self) -> String {
        let [skipped, ok, warnings, failed] =
            [Grade::Skipped, Grade::Ok, Grade::Warning, Grade::Failed]
                .map(|grade| self.count(grade));
        let ruling = match self.ruling() {
            TestRuling::Error => {
                return format!("ERROR: {}", self.error.as_deref().unwrap_or_default());
            }
            TestRuling::Interrupted => {
                let decided = counted(ok + warnings + failed, "trial");
                return format!("INTERRUPTED: the test was interrupted after {decided}");
            }
            _ if self.outcomes.is_empty() => return "FAILED: no trial could be played".to_owned(),
            ruling => ruling.words().to_uppercase(),
        };
        let undecided = self.outcomes.iter().filter(|outcome| outcome.grade == Grade::Undecided);
        let undecided = joined(undecided.map(|outcome| outcome.trial.name()), "and");
        let played = counted(self.outcomes.len() - skipped, "trial");
        let (count, verb) = if failed > 0 { (failed, "failed") } else { (ok + warnings, "passed") };
        let mut parts = vec![format!("{ruling}: {count} of {played} {verb}")];
        if warnings > 0 {
            parts.push(counted(warnings, "warning"));
        }
        if skipped > 0 {
            parts.push(format!("{skipped} skipped"));
        }
        if !undecided.is_empty() {
            parts.push(format!("not decided: {undecided}"));
        }
        parts.join(", ")
    }

    /// A sentence that lists what the test has not checked.
    pub fn not_checked(&self) -> Option<String> {
        if self.unchecked.is_empty() {
            return None;
        }
        Some(format!("Not checked: {}.", self.unchecked.join("; ")))
    }
}
