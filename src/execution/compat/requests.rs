//! Turns a [released](super) [`Command`] into a [`Request`], and unpacks the private step that it may carry.

use twinboard_configuration::system::Command;

use crate::world::request::Request;

impl From<Command> for Request {
    fn from(command: Command) -> Self {
        command.private_step().map_or(Self::Command(command), Self::Step)
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::scenario::{PrivateStep, StepAction};
    use twinboard_configuration::system::command::to_command;
    use twinboard_configuration::system::{Action, NodeName};

    use super::*;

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
