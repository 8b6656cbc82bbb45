//! Carries a [`PrivateStep`] in [`StepAction`] and [`Command`], because these enums are
//! [released](super).
//!
//! The step is written as the start of a program whose name is `$ ` and the step in JSON. No name in a scenario has a space,
//! so no real program can be mistaken for a step.

use crate::conf::scenario::{PrivateStep, StepAction, StepTarget};
use crate::system::{Action, Command};
use crate::world::request::Request;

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
    pub(crate) fn private_step(&self) -> Option<PrivateStep> {
        let Self::Start(StepTarget::Program(name)) = self else { return None };
        decode(name)
    }
}

impl Command {
    /// The private step that this command stands for.
    pub(crate) fn private_step(&self) -> Option<PrivateStep> {
        let Self::Node { node, action: Action::Start } = self else { return None };
        decode(node.as_str())
    }
}

impl From<Command> for Request {
    fn from(command: Command) -> Self {
        command.private_step().map_or(Self::Command(command), Self::Step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::NodeName;
    use crate::system::command::to_command;

    fn start(name: &str) -> Command {
        Command::Node { node: NodeName::new(name), action: Action::Start }
    }

    #[test]
    fn a_private_step_passes_through_the_released_types() {
        for line in ["mosquitto_pub -t a -m '{\"b\": \"\\\\ ü\"}'", r#"{"console":"x"}"#, "$ a", ""]
        {
            let step = PrivateStep::Console(line.to_owned());
            let action = StepAction::from(step.clone());
            assert_eq!(action.private_step(), Some(step.clone()));
            assert_eq!(Request::from(to_command(&action)), Request::Step(step));
        }
    }

    #[test]
    fn the_released_form_of_a_console_line_is_read() {
        let step = PrivateStep::Console("mosquitto_sub -t a".to_owned());
        assert_eq!(Request::from(start("$ mosquitto_sub -t a")), Request::Step(step));
        assert_eq!(Request::from(start("monitor")), Request::Command(start("monitor")));
    }
}
