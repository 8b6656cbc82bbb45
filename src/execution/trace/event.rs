//! The kinds of events in a trace, and a sentence for each. Trace files store this enum, so its
//! serialized names must stay.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use twinboard_configuration::system::command::{Action, DiskFault};
use twinboard_configuration::system::name::{BridgeName, CableName, HostName, NodeName};
use twinboard_messaging::broker;
use twinboard_messaging::broker::acl::Acl;
use twinboard_messaging::broker::http;
use twinboard_messaging::cable::{self, CableCommand};
use twinboard_messaging::mqtt::{ClientId, Packet};
use twinboard_messaging::program;
use twinboard_messaging::program::fence::INTERNAL_TOPICS;
use twinboard_messaging::text::visible;

use crate::trace::bridge::BridgeFacts;
use crate::trace::connection::Connection;
use crate::trace::fact::Fact;
use crate::trace::packet::PacketEvent;

/// What can happen in a world.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// A broker's own event.
    Broker { board: HostName, event: broker::Event },
    /// A program's own event.
    Program { program: NodeName, event: program::Event },
    /// A cable has forwarded or lost a packet: it arrived, was dropped, or was cut.
    Packet(PacketEvent),
    /// A connection through a cable ended.
    ConnectionEnded { connection: Arc<Connection>, reason: String },
    /// A command to a cable.
    Cable { cable: CableName, command: CableCommand },
    /// A board's power was switched on or off.
    Power { board: HostName, on: bool },
    /// A fault of a board's disk was set, or cleared (none).
    Disk {
        board: HostName,
        #[serde(rename = "trouble")]
        fault: Option<DiskFault>,
    },
    /// A log line of a broker that is not the native one.
    EngineSays { board: HostName, line: String },
    /// The broker's log says that it now drops messages for this client, because the queue is full.
    EngineDrops { board: HostName, client: ClientId },
    /// A command to a node.
    Node { node: NodeName, action: Action },
    /// A command to a bridge.
    Bridge { bridge: BridgeName, action: Action },
    /// The bridges of the system from now on. The first entry of a world is one of these.
    Bridges(Vec<BridgeFacts>),
    /// Brokers that are one for their clients, each with the one that it counts as: a standby and
    /// its primary, and nats-servers in a cluster. This comes before the bridges.
    SameBrokers(Vec<(HostName, HostName)>),
    /// The access lists of brokers that do not report what they refuse.
    AccessLists(Vec<(HostName, Acl)>),
    /// The system starts again, and keeps no data.
    Fresh,
    /// The trace does not contain this number of packets, because they came too fast.
    Missed { packets: u64 },
    /// Text for people: an error, or a step of a script.
    Note(String),
    /// A trace file has it as a note that begins with `$fact `.
    #[serde(rename = "note", serialize_with = "Fact::write", skip_deserializing)]
    Fact(Box<Fact>),
}

impl From<Fact> for Event {
    fn from(fact: Fact) -> Self {
        Self::Fact(Box::new(fact))
    }
}

impl Event {
    pub fn is_fact(&self) -> bool {
        matches!(self, Self::Fact(_))
    }

    pub(crate) fn fact(&self) -> Option<&Fact> {
        let Self::Fact(fact) = self else { return None };
        Some(fact)
    }

    /// The board and the reason, if a broker has ended by itself or could not be started.
    pub fn broker_failure(&self) -> Option<(HostName, String)> {
        match self.fact()? {
            Fact::BrokerCrashed { board, why } | Fact::BrokerNotStarted { board, why } => {
                Some((board.clone(), why.clone()))
            }
            _ => None,
        }
    }

    /// Whether there are many such events for each message, packet or subscription. Diagrams and
    /// message paths need them, but lists for people leave them out. A `Published` event is a
    /// detail only for an internal message.
    pub fn is_detail(&self) -> bool {
        use broker::Event as E;
        match self {
            Self::Packet(_) | Self::Bridges(_) | Self::SameBrokers(_) | Self::AccessLists(_) => {
                true
            }
            // What brokers and programs publish for their own purposes.
            Self::Broker { event: E::Published { topic, .. }, .. } => {
                ["$SYS/", INTERNAL_TOPICS].iter().any(|start| topic.as_str().starts_with(start))
            }
            // Each HTTP request is a client.
            Self::Broker { event: E::Connected { client, .. }, .. }
            | Self::Broker { event: E::Disconnected { client, .. }, .. } => http::is_client(client),
            Self::ConnectionEnded { reason, .. } => reason == cable::CLOSED_BY_BOTH,
            Self::Broker { event, .. } => matches!(
                event,
                E::TakenOut { .. }
                    | E::Queued { .. }
                    | E::Sent { .. }
                    | E::Delivered { .. }
                    | E::Subscribed { .. }
                    | E::Unsubscribed { .. }
                    | E::Committed { .. }
            ),
            _ => self.is_fact(),
        }
    }

    /// The number of bytes, if this is a packet; otherwise 0.
    pub fn size(&self) -> usize {
        match self {
            Self::Packet(event) => event.bytes.len(),
            _ => 0,
        }
    }

    /// Whether this is a PUBLISH that arrived.
    pub fn is_arrived_publish(&self) -> bool {
        let Self::Packet(event) = self else { return false };
        matches!(event.packet(), Some(Packet::Publish(_))) && event.outcome.arrived()
    }

    /// Whether a user or a script did this on purpose, to break or repair something.
    pub fn is_command(&self) -> bool {
        matches!(
            self,
            Self::Cable { .. }
                | Self::Power { .. }
                | Self::Disk { .. }
                | Self::Node { .. }
                | Self::Bridge { .. }
        )
    }

    /// A sentence with names, such as "board1: power off". For a packet, it does not say what the
    /// cable did.
    pub fn describe(&self) -> String {
        visible(self.words())
    }

    fn words(&self) -> String {
        match self {
            Self::Packet(event) => {
                format!("{} -> {}: {}", event.sender(), event.receiver(), event.describe())
            }
            Self::ConnectionEnded { connection, reason } => {
                let Connection { dialer, target, .. } = &**connection;
                format!("{dialer} and {target}: the connection ended ({reason})")
            }
            Self::Broker { board, event } => format!("{board}: {event}"),
            Self::Program { program, event } => format!("{program}: {event}"),
            Self::EngineSays { board, line } => format!("{board} says: {line}"),
            Self::EngineDrops { board, client } => {
                format!("{board} drops messages for {client}: its queue is full")
            }
            Self::Bridges(bridges) => {
                format!(
                    "the system has {}",
                    twinboard_messaging::text::counted(bridges.len(), "bridge")
                )
            }
            Self::SameBrokers(same) => {
                format!("{} boards share the broker of another one", same.len())
            }
            Self::AccessLists(lists) => format!("{} brokers have access lists", lists.len()),
            Self::Fresh => "everything begins again".to_owned(),
            Self::Missed { packets } => format!("{packets} packets are missing here"),
            Self::Note(text) => text.clone(),
            Self::Fact(fact) => format!("{fact:?}"),
            _ => {
                let action = self.action_text().expect("all other events are commands");
                format!("{}: {}", action.subject, action.short)
            }
        }
    }
}
