//! Remembers on which engine the user has last opened the dual board with *Open*, so that a plain
//! `twinboard` starts it there again. The option `--engine` is not remembered.

use serde::{Deserialize, Serialize};
use twinboard_configuration::conf::{EngineOverride, builtin};
use twinboard_execution::world::live::data::json;

use super::DataRoot;
use crate::gui::{Choice, Mode};

const FILE: &str = "chosen-engine.json";

#[derive(Serialize, Deserialize)]
struct Stored {
    /// `None` for the engine of the scenario.
    engine: Option<String>,
}

impl DataRoot {
    pub(in crate::cli) fn note_choice(&self, choice: &Choice) {
        if choice.mode == Mode::Real && choice.scenario == builtin::DUAL_BOARD && !choice.is_return
        {
            let engine = choice.engine.as_ref().map(ToString::to_string);
            json::write(&self.path.join(FILE), &Stored { engine });
        }
    }

    pub(in crate::cli) fn chosen_engine(&self) -> Option<EngineOverride> {
        let Stored { engine } = json::read(&self.path.join(FILE))?;
        engine?.parse().ok()
    }
}
