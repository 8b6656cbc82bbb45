//! Finds the foreign code that a scenario would execute: the commands of its programs, and the
//! plugins that its mosquittos load. A scenario may come from anybody, so the lab shows this
//! [`Code`] to the user, and runs it only with consent. Simulated runs execute none.

use std::fmt;

use twinboard_messaging::program::command;
use twinboard_messaging::text::visible;

#[cfg(feature = "live")]
use super::{Node, NodeName, Role, System};
#[cfg(feature = "live")]
use crate::conf::{Engine, mosquitto::Document, mosquitto::options::ConfOption};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Code {
    /// The program of the kind `command`, and its arguments.
    Command(Vec<String>),
    /// The lines of a config file with which mosquitto loads libraries.
    Libraries(Vec<String>),
}

#[cfg(feature = "live")]
impl Node {
    /// None if it runs only Twinboard's own code, or a broker that is installed.
    pub fn code(&self) -> Option<Code> {
        match &self.role {
            Role::Program(program) => Some(Code::Command(program.setup.command()?.words.clone())),
            Role::Broker(broker) if broker.engine == Engine::Mosquitto => {
                // The text is read in the same way as for the file that mosquitto gets.
                let document = Document::without_marks(&broker.conf.text);
                let lines = document
                    .entries()
                    .filter(|entry| entry.option.is_some_and(ConfOption::loads_code));
                let lines: Vec<_> = lines.map(|entry| entry.line.text.to_owned()).collect();
                if lines.is_empty() { None } else { Some(Code::Libraries(lines)) }
            }
            Role::Broker(_) | Role::Balancer(_) => None,
        }
    }
}

#[cfg(feature = "live")]
impl System {
    /// The nodes that need consent in real time.
    pub fn code(&self) -> impl Iterator<Item = (&NodeName, Code)> {
        self.hosts
            .iter()
            .flat_map(|host| &host.nodes)
            .filter_map(|node| Some((&node.name, node.code()?)))
    }
}

/// One line, in which no word can hide another one.
impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(words) => f.write_str(&command::text(words)),
            Self::Libraries(lines) => write!(f, "mosquitto with `{}`", visible(lines.join("`, `"))),
        }
    }
}
