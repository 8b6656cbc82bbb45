//! Writes a step of a scenario's script as TOML, so that it can be saved and run again. Reading the
//! text gives the same step, except for its line number.
//!
//! ```toml
//! at = 3.5
//! cut = "bridge_to_broker1"
//! ```
//!
//! Each key begins a line, so that the text can follow `[[step]]` or be combined with other keys.

use toml::Value;

use super::raw::{CableAction, seconds};
use super::step::StepAction;
use super::{DEFAULT_WITHIN, Step};

impl Step {
    /// The step in lines of TOML.
    ///
    /// # Errors
    /// If the step publishes a message that TOML cannot contain. Steps that were read never do.
    pub fn to_toml(&self) -> Result<String, String> {
        self.toml_lines().map_err(|error| error.to_string())
    }

    fn toml_lines(&self) -> Result<String, toml::ser::Error> {
        let mut lines = Vec::new();
        let mut add = |key: &str, value: &Value| lines.push(format!("{key} = {value}\n"));
        if let Some(say) = &self.say {
            add("say", &Value::from(say.as_str()));
        }
        if let Some(at) = self.at {
            add("at", &seconds(at));
        }
        if let Some(engine) = &self.engine {
            add("engine", &Value::from(engine.name()));
        }
        let action = match &self.action {
            StepAction::Cable { cable, command } => {
                Value::try_from(CableAction::new(cable, command))?
            }
            StepAction::WaitUntil { condition, within } => {
                add("wait_until", &Value::try_from(condition)?);
                if *within != DEFAULT_WITHIN {
                    add("within", &seconds(*within));
                }
                return Ok(lines.concat());
            }
            action => Value::try_from(action)?,
        };
        for (key, value) in action.as_table().into_iter().flatten() {
            add(key, value);
        }
        Ok(lines.concat())
    }
}

/// A TOML string in one line, with quotation marks and escapes.
///
/// # Panics
/// Never: every text is valid in JSON.
pub fn quoted(text: &str) -> String {
    // JSON has the same escapes, but does not require one for DEL.
    serde_json::to_string(text).expect("a JSON string").replace('\u{7f}', "\\u007F")
}
