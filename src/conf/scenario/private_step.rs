//! The steps that have no variant in [`StepAction`](super::StepAction), which is released and cannot grow.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::read::ScenarioReader;
use crate::program::console::{self, Line};

/// Its key in a file is its name in snake case. It can contain a password, so it has no `Debug` outside of tests.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Debug))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum PrivateStep {
    /// Run a line of the console.
    Console(String),
    /// Give a board an empty disk. Its broker must not run.
    EraseDisk(String),
    /// Let a counter go on beyond its limit.
    KeepCounting(String),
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
        }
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
            PrivateStep::KeepCounting(program) => self.check_word(at, program, "publish"),
            PrivateStep::EraseDisk(board) => self.check_board(at, board),
        }
    }
}
