//! The controls and the status of a run in simulated time. The windows use only these types and do
//! not know the run itself.
//!
//! Such a run works like a video player: it can be paused, sped up and moved back. The windows send
//! a [`RunControl`], and draw the time slider from the [`RunStatus`]. A *turn* is one step of the
//! simulation.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::Command;

/// A command that controls a run in simulated time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunControl {
    /// Starts the simulated time.
    Play,
    /// Stops the simulated time.
    Pause,
    /// Changes the speed of the simulated time.
    Speed(Speed),
    /// Goes back to the previous trace entry, and pauses.
    Back,
    /// Goes forward to the next trace entry, and pauses.
    Forward,
    /// Goes back to the previous trace entry that is not a detail, and pauses.
    PreviousEntry,
    /// Goes forward to the next trace entry that is not a detail, and pauses.
    NextEntry,
    /// Goes to this time, counted from the start of the run.
    Jump(Duration),
    /// Finds out what each failure would lose now; see [`RunStatus::what_if`].
    WhatIf,
    /// Writes the run as a string; see [`RunStatus::shared`].
    Share,
    /// Writes the run to a new file. Fails if the file exists.
    Save(PathBuf),
}

/// The speed of the simulated time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Speed {
    /// One tenth of the speed of real time.
    Tenth,
    /// The speed of real time.
    #[default]
    Real,
    /// Ten times the speed of real time.
    Ten,
    /// A hundred times the speed of real time.
    Hundred,
}

/// The status of a run in simulated time.
#[derive(Debug, Clone, PartialEq)]
pub struct RunStatus {
    /// The seed for latencies, disk commits and programs.
    pub seed: u64,
    /// The current time, counted from the start of the run.
    pub at: Duration,
    /// The number of turns so far. Several turns can have the same time.
    pub position: u64,
    /// The latest time that was simulated. It is after `at` when the user has gone back.
    pub known_until: Duration,
    /// The number of turns until `known_until`.
    pub known_position: u64,
    /// Whether the simulated time passes; false while the run is paused.
    pub playing: bool,
    /// The speed while the run is not paused.
    pub speed: Speed,
    /// The number of script steps that are done, and of all steps. `None` if no script is played.
    pub script: Option<(usize, usize)>,
    /// The written run. `None` if it was not written since the last manual step.
    pub shared: Option<Arc<Shared>>,
    /// Clicks, faults and broken promises, sorted by time. Some may be after `at`.
    pub marks: Arc<[Mark]>,
    /// What each failure would lose now. `None` until it is asked for.
    pub what_if: Option<Arc<[FailureOutcome]>>,
    /// What must be known of the run, in words: for example, that it is not the same as where it was saved.
    pub note: Option<Arc<str>>,
}

/// A moment that the time slider marks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    pub at: Duration,
    pub kind: MarkKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MarkKind {
    /// A sensor was clicked, or a message was published by hand.
    Click,
    /// A fault was caused or repaired.
    Fault,
    /// A promise was broken.
    Breach,
}

/// What a failure would cause.
#[derive(Debug, Clone, PartialEq)]
pub struct FailureOutcome {
    /// The failure, in words.
    pub failure: String,
    pub command: Command,
    /// How many messages would be lost, also if their `QoS` allows it.
    pub lost: u64,
    /// How many would come twice.
    pub doubled: u64,
}

impl fmt::Display for FailureOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { failure, lost, doubled, .. } = self;
        match (lost, doubled) {
            (0, 0) => {
                write!(f, "{failure}: no message in flight would be lost or duplicated")
            }
            _ => write!(f, "{failure}: {lost} would be lost now, and {doubled} duplicated"),
        }
    }
}

/// A run that was written as a link or to a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shared {
    /// Opens the run at this moment, or says why it cannot be written.
    pub link: Result<String, String>,
    /// A file name that does not exist yet.
    pub proposed: String,
    /// The path of the new file, or why it was not written. `None` after [`RunControl::Share`].
    pub saved: Option<Result<PathBuf, String>>,
}

impl Speed {
    /// All speeds, the slowest first.
    pub const ALL: [Self; 4] = [Self::Tenth, Self::Real, Self::Ten, Self::Hundred];

    /// The speed as text, for example `10x`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Tenth => "0.1x",
            Self::Real => "1x",
            Self::Ten => "10x",
            Self::Hundred => "100x",
        }
    }

    /// The simulated time that passes during the time `real`.
    #[must_use]
    pub fn scale(self, real: Duration) -> Duration {
        match self {
            Self::Tenth => real / 10,
            Self::Real => real,
            Self::Ten => real * 10,
            Self::Hundred => real * 100,
        }
    }
}

impl RunStatus {
    /// Whether the user has gone back: later turns were already simulated.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        (self.position, self.at) < (self.known_position, self.known_until)
    }
}
