//! Carries a [`PrivateStep`] in [`StepAction`] and [`Command`], because these enums are
//! [released](super).
//!
//! The step is written as the start of a program whose name is `$ ` and the step in JSON. No name in a scenario has a space,
//! so no real program can be mistaken for a step.

use crate::conf::scenario::{PrivateStep, StepAction, StepTarget};
use crate::system::{Action, Command};

const PREFIX: &str = "$ ";

fn decode(name: &str) -> Option<PrivateStep> {
    let text = name.strip_prefix(PREFIX)?;
    // Released programs write a line of the console without JSON.
    Some(serde_json::from_str(text).unwrap_or_else(|_| PrivateStep::Console(text.to_owned())))
}

impl From<PrivateStep> for StepAction {
    fn from(step: PrivateStep) -> Self {
        let json =
            serde_json::to_string(&step).expect("a step has no map with other keys than texts");
        Self::Start(StepTarget::Program(format!("{PREFIX}{json}")))
    }
}

impl StepAction {
    /// The private step that this action stands for.
    #[doc(hidden)]
    pub fn private_step(&self) -> Option<PrivateStep> {
        let Self::Start(StepTarget::Program(name)) = self else { return None };
        decode(name)
    }
}

impl Command {
    /// The private step that this command stands for.
    #[doc(hidden)]
    pub fn private_step(&self) -> Option<PrivateStep> {
        let Self::Node { node, action: Action::Start } = self else { return None };
        decode(node.as_str())
    }
}
