//! The steps with which `twinboard test` causes and repairs failures, and their translation into
//! requests to the world.

use std::fmt;

use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_messaging::cable::fault::CutBefore;
use twinboard_messaging::cable::{CableCommand, Direction, Fault, PacketSelector};
use twinboard_messaging::mqtt::{ClientId, Filter, Message, PacketKind, Topic};
use twinboard_messaging::text::listed;

use super::Subject;
use crate::world::request::{Request, TrialRequest};

#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    StartProgram,
    KillProgram,
    /// Sends SIGTERM, and does not wait.
    AskToStop,
    StartBroker,
    StopBroker,
    EraseDisk,
    /// Counts the program's attempts to connect while the broker is down.
    WatchClosedPorts,
    EndSession(ClientId),
    /// Ends the client's connections, and lets new ones pass.
    Reset,
    /// Ends the client's connections, and lets no new one pass.
    Cut,
    /// Lets no packet pass, but closes no connection.
    Silence,
    /// Ends the client's connections, and answers CONNECT with "server unavailable".
    Refuse,
    /// Ends the connection of this client once, in place of its next PUBREL for this topic.
    CutBeforePubrel {
        client: ClientId,
        topic: Topic,
    },
    /// Ends `Cut`, `Silence`, `Refuse` and `CutBeforePubrel`.
    Mend,
    Publish(Vec<Message>),
}

impl Step {
    pub fn request(self, subject: &Subject) -> Request {
        let board = subject.board.clone();
        let cable = subject.cable();
        // A program has the name of its cable, and a broker that of its board.
        let program = NodeName::new(cable.as_str());
        let broker = NodeName::new(board.as_str());
        let on_cable = |command| Command::Cable { cable: subject.cable(), command }.into();
        match self {
            Self::StartProgram => Command::Node { node: program, action: Action::Start }.into(),
            Self::KillProgram => Command::Node { node: program, action: Action::Kill }.into(),
            Self::AskToStop => TrialRequest::AskToStop(program).into(),
            Self::StartBroker => Command::Node { node: broker, action: Action::Start }.into(),
            Self::StopBroker => Command::Node { node: broker, action: Action::Stop }.into(),
            Self::EraseDisk => Command::EraseDisk { board }.into(),
            Self::WatchClosedPorts => TrialRequest::WatchClosedPorts { broker, program }.into(),
            Self::EndSession(client) => Command::EndSession { board, client }.into(),
            Self::Reset => on_cable(CableCommand::Reset),
            Self::Cut => on_cable(CableCommand::cut()),
            Self::Silence => on_cable(CableCommand::cut_silently()),
            Self::Refuse => TrialRequest::Refuse(cable).into(),
            Self::CutBeforePubrel { client, topic } => {
                let selector = PacketSelector {
                    topic: Filter::parse(topic.as_str()).ok(),
                    client: Some(client.as_str().to_owned()),
                    ..PacketSelector::next_of(PacketKind::PUBREL)
                };
                on_cable(CableCommand::Set(Fault::one_way(Direction::In, CutBefore(selector))))
            }
            Self::Mend => on_cable(CableCommand::Mend),
            Self::Publish(messages) => TrialRequest::Publish { broker, messages }.into(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StartProgram => "start the program",
            Self::KillProgram => "kill the program",
            Self::AskToStop => "stop the program",
            Self::StartBroker => "start the broker",
            Self::StopBroker => "stop the broker",
            Self::EraseDisk => "erase the broker's disk",
            Self::WatchClosedPorts => "watch the broker's port",
            Self::EndSession(client) => return write!(f, "end the session of {client}"),
            Self::Reset => "reset the connections",
            Self::Cut => "cut the cable",
            Self::Silence => "cut the cable silently",
            Self::Refuse => "refuse CONNECT",
            Self::CutBeforePubrel { .. } => "cut the cable before the next PUBREL",
            Self::Mend => "mend the cable",
            Self::Publish(messages) => {
                let topics = messages.iter().map(|message| &message.topic);
                return write!(f, "publish on {}", listed(topics, 3));
            }
        })
    }
}
