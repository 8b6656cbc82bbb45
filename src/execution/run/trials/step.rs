//! The steps with which `twinboard test` causes and repairs failures, and their translation into
//! requests to the world.

use derive_more::Display;
use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_messaging::cable::fault::CutBefore;
use twinboard_messaging::cable::{CableCommand, Direction, Fault, PacketSelector};
use twinboard_messaging::mqtt::{ClientId, Filter, Message, PacketKind, Topic};
use twinboard_messaging::text::listed;

use super::Subject;
use crate::world::request::{Request, TrialRequest};

#[derive(Debug, Clone, PartialEq, Display)]
pub enum Step {
    #[display("start the program")]
    StartProgram,
    #[display("kill the program")]
    KillProgram,
    /// Sends SIGTERM, and does not wait.
    #[display("stop the program")]
    AskToStop,
    #[display("start the broker")]
    StartBroker,
    #[display("stop the broker")]
    StopBroker,
    #[display("erase the broker's disk")]
    EraseDisk,
    /// Counts the program's attempts to connect while the broker is down.
    #[display("watch the broker's port")]
    WatchClosedPorts,
    #[display("end the session of {_0}")]
    EndSession(ClientId),
    /// Ends the client's connections, and lets new ones pass.
    #[display("reset the connections")]
    Reset,
    /// Ends the client's connections, and lets no new one pass.
    #[display("cut the cable")]
    Cut,
    /// Lets no packet pass, but closes no connection.
    #[display("cut the cable silently")]
    Silence,
    /// Ends the client's connections, and answers CONNECT with "server unavailable".
    #[display("refuse CONNECT")]
    Refuse,
    /// Ends the connection of this client once, in place of its next PUBREL for this topic.
    #[display("cut the cable before the next PUBREL")]
    CutBeforePubrel { client: ClientId, topic: Topic },
    /// Ends `Cut`, `Silence`, `Refuse` and `CutBeforePubrel`.
    #[display("mend the cable")]
    Mend,
    #[display("publish on {}", listed(_0.iter().map(|message| &message.topic), 3))]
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
