//! Further actions that a step of a scenario's script can have, such as `erase_disk = "board1"`.
//!
//! To users they are ordinary steps. They are "private" because [`StepAction`](super::StepAction)
//! is a released public enum, which cannot get more variants. `compat` encodes each of them in an
//! existing variant, and `StepAction::private_step` decodes it.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use twinboard_messaging::program::console::{self, Line};

use super::read::ScenarioReader;

/// In a file, the key of a variant is its name in snake case. A console line can contain a
/// password, which `Display` and `Debug` leave out.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PrivateStep {
    /// Run a command in Twinboard's console, such as `mosquitto_pub -t a -m b`.
    Console(String),
    /// Give a board an empty disk. Its broker must not run.
    EraseDisk(String),
    /// Let a counter go on beyond its limit.
    KeepCounting(String),
    /// Run these files from now on. Only a simulated run has this step, and no script.
    Edit(BTreeMap<String, String>),
}

impl PrivateStep {
    pub(super) const KEYS: &[&str] = &["console", "erase_disk", "keep_counting"];
}

impl fmt::Display for PrivateStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Console(line) => write!(f, "run {}", console::without_passwords(line)),
            Self::KeepCounting(program) => write!(f, "let {program} keep counting"),
            Self::EraseDisk(board) => write!(f, "erase the disk of {board}"),
            Self::Edit(_) => write!(f, "edit the system"),
        }
    }
}

impl fmt::Debug for PrivateStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl ScenarioReader<'_> {
    pub(super) fn check_private_step(&mut self, at: usize, step: &PrivateStep) {
        match step {
            PrivateStep::Console(line) => {
                if let Err(why) = Line::parse(line) {
                    self.add_mistake(at, why, None);
                }
            }
            PrivateStep::KeepCounting(program) => self.check_program_can(at, program, "publish"),
            PrivateStep::EraseDisk(board) => self.check_board(at, board),
            PrivateStep::Edit(_) => {
                self.add_mistake(at, "a script cannot edit its files", None);
            }
        }
    }
}
