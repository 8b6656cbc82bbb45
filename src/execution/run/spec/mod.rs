//! Everything that defines a run in simulated time: a scenario, a seed, and steps with their times.
//! The same specification gives the same run, byte for byte.
//!
//! ```text
//! RunSpec <--- text ---> a small readable file
//!   |  ^--- to_compact_string ---> `tb1:…`, one line for a chat or a bug report
//!   +--- to_system ---> System
//! ```
//!
//! A built-in scenario is saved as its name and a digest of its files. Any other scenario is saved
//! with its files, so the run can be repeated on another machine. Secrets are removed from them.

mod cluster_runs;
mod digests;
mod edits;
mod placeholders;
mod text;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use flate2::Crc;
use thiserror::Error;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_configuration::conf::secrets::Secrets;
use twinboard_configuration::conf::{ConfError, Engine, EngineOverride, builtin};
use twinboard_configuration::files::folder::{CheckedScenario, Folder};
use twinboard_configuration::system::System;

pub use self::placeholders::Placeholders;
use super::timeline::Moment;

/// The host name of simulated brokers. With the real one, the client id of a bridge without
/// `remote_clientid` would depend on the machine.
pub const HOST: &str = "lab";

#[derive(Debug, Clone, PartialEq)]
pub struct RunSpec {
    pub scenario: Source,
    /// The seed for latencies, disk commits and programs.
    pub seed: u64,
    /// Steps that replace the scenario's script, sorted by `at`, which counts from the start of the
    /// world. `None`: the script is played.
    pub steps: Option<Vec<Step>>,
    /// Steps that a user did by hand, in addition.
    pub manual_steps: Vec<ManualStep>,
    /// The point of the run at which a window opens it.
    pub moment: Moment,
    /// The checksum of the trace up to that moment, where the run was saved.
    pub checksum: Option<u32>,
    /// Whether the files of a built-in scenario have changed since the run was saved.
    pub is_changed: bool,
    pub placeholders: Placeholders,
}

/// Where the scenario's files are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A built-in scenario, by name.
    Builtin(String),
    /// The files themselves.
    Files(Folder),
}

/// A step that a user did by hand during the run.
#[derive(Debug, Clone, PartialEq)]
pub struct ManualStep {
    /// The time since the start of the world.
    pub at: Duration,
    /// The [position](super::timeline::SimRun::position) of the run before this step. It gives the
    /// order of events at the same time.
    pub after_turn: u64,
    /// Any action except a wait.
    pub action: StepAction,
}

/// Why a run cannot be read, written or simulated.
#[derive(Debug, Error)]
pub enum RunSpecError {
    #[error("this is not a Twinboard run: {0}")]
    Invalid(String),
    #[error(
        "this run has format version {0}, but this Twinboard reads version {known}: use a newer \
         Twinboard",
        known = text::VERSION
    )]
    Version(String),
    #[error("the link is damaged or incomplete: {0}")]
    Damaged(String),
    #[error(
        "there is no built-in scenario `{name}` in this Twinboard; it has {all}",
        name = twinboard_messaging::text::visible(.0),
        all = builtin::NAMES.join(", ")
    )]
    Unknown(String),
    #[error(transparent)]
    Scenario(#[from] ConfError),
    #[error("{which}: {what}")]
    Step {
        /// Which step: "step 3".
        which: String,
        what: String,
    },
    #[error("{0}")]
    Unwritable(String),
    #[error("{0}")]
    System(String),
}

impl RunSpec {
    /// A run of the scenario's script with this seed.
    pub fn new(folder: Folder, seed: u64) -> Self {
        let (scenario, secrets) = match Folder::builtin(&folder.name) {
            Some(builtin) if builtin.files == folder.files => (Source::Builtin(folder.name), None),
            _ => {
                let mut secrets = Secrets::default();
                let public = folder.with_placeholders(&mut secrets);
                (Source::Files(public), Some(Arc::new(secrets)))
            }
        };
        Self {
            scenario,
            seed,
            steps: None,
            manual_steps: Vec::new(),
            moment: Moment::default(),
            checksum: None,
            is_changed: false,
            placeholders: Placeholders(secrets),
        }
    }

    #[must_use]
    pub fn with_steps(self, steps: Vec<Step>) -> Self {
        Self { steps: Some(steps), ..self }
    }

    /// The system to simulate.
    ///
    /// # Errors
    /// When the scenario does not exist or has errors.
    pub fn to_system(&self) -> Result<System, RunSpecError> {
        let folder = self.scenario.folder()?;
        System::of_folder(&folder, open(&folder)?).map_err(RunSpecError::System)
    }
}

impl ManualStep {
    /// Converts this to a step of a schedule.
    pub fn step(&self) -> Step {
        Step { say: None, at: Some(self.at), engine: None, action: self.action.clone(), line: 0 }
    }
}

impl Source {
    /// The scenario's short name.
    pub fn name(&self) -> &str {
        match self {
            Self::Builtin(name) => name,
            Self::Files(folder) => &folder.name,
        }
    }

    /// The scenario's files.
    ///
    /// # Errors
    /// When there is no built-in scenario with this name.
    pub fn folder(&self) -> Result<Folder, RunSpecError> {
        match self {
            Self::Builtin(name) => {
                Folder::builtin(name).ok_or_else(|| RunSpecError::Unknown(name.clone()))
            }
            Self::Files(folder) => Ok(folder.clone()),
        }
    }
}

fn open(folder: &Folder) -> Result<CheckedScenario, ConfError> {
    folder.open_with(HOST, &simulated_engines(folder))
}

/// Overrides that put Twinboard's own broker on each board whose broker cannot be simulated.
pub fn simulated_engines(folder: &Folder) -> Vec<EngineOverride> {
    let others = folder
        .boards()
        .into_iter()
        .filter(|board| !matches!(board.engine, Engine::Native | Engine::Mosquitto));
    others.map(|board| EngineOverride { board: Some(board.name), engine: Engine::Native }).collect()
}

/// A checksum of the files: eight hexadecimal digits. CRLF and LF line endings are equal.
fn digest(folder: &Folder) -> String {
    let mut crc = Crc::new();
    for (name, text) in &folder.files {
        crc.update(name.as_bytes());
        crc.update(&[0]);
        let simulated = if name == SCENARIO_FILE { without_other_engines(text) } else { None };
        crc.update(simulated.as_ref().unwrap_or(text).replace("\r\n", "\n").as_bytes());
        crc.update(&[0]);
    }
    format!("{:08x}", crc.sum())
}

/// A scenario without the steps for other engines, which a saved run of a built-in scenario never
/// plays.
fn without_other_engines(scenario: &str) -> Option<String> {
    let mut document: toml_edit::DocumentMut = scenario.parse().ok()?;
    let steps = document.get_mut("step")?.as_array_of_tables_mut()?;
    let is_native = |engine: &toml_edit::Item| engine.as_str() == Some(Engine::Native.name());
    steps.retain(|step| step.get("engine").is_none_or(is_native));
    Some(document.to_string())
}
