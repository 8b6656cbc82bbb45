//! Says who talks to whom in a trace. Each recorded packet refers to a [`Connection`] between two
//! [`Endpoint`]s: the *dialer*, which has opened it, and the *target*.

use derive_more::Display;
use serde::{Deserialize, Serialize};
use twinboard_configuration::system::name::{CableName, HostName, NodeName};
use twinboard_configuration::system::{Node, Role, System, Target};
use twinboard_messaging::mqtt::ClientId;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connection {
    /// Numbers the connections of a world, from 1.
    pub number: u64,
    pub cable: CableName,
    pub dialer: Endpoint,
    pub target: Endpoint,
    /// The client id from CONNECT, or the one that the broker assigned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ClientId>,
    /// The balancer that forwards the connection, and its cable to the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balancer: Option<(NodeName, CableName)>,
    /// The port of the target's listener in its config file, if that has another ACL than the first
    /// listener.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acl_port: Option<u16>,
}

impl Connection {
    /// Whether the broker of this board has dialled it, or is its target.
    pub(crate) fn has_end_at(&self, board: &HostName) -> bool {
        [&self.dialer, &self.target].iter().any(|end| end.as_board() == Some(board))
    }

    /// Its cable, and the second one if a balancer forwards it.
    pub(crate) fn cables(&self) -> impl Iterator<Item = &CableName> {
        std::iter::once(&self.cable).chain(self.balancer.iter().map(|(_, cable)| cable))
    }
}

/// A sender or receiver of packets. It is a column of a sequence diagram.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[display("{}", self.name())]
#[serde(rename_all = "snake_case")]
pub enum Endpoint {
    /// A board's broker.
    Board(HostName),
    /// A program of the scenario.
    Program(NodeName),
    /// A balancer of the scenario.
    Balancer(NodeName),
    /// A client that is not part of the scenario.
    Client(ClientId),
    /// A broker that is not part of the scenario, or a client whose client id is not known.
    Outside(String),
}

impl Endpoint {
    pub fn of(node: &Node) -> Self {
        match &node.role {
            Role::Broker(_) => Self::Board(HostName::new(node.name.as_str())),
            Role::Program(_) => Self::Program(node.name.clone()),
            Role::Balancer(_) => Self::Balancer(node.name.clone()),
        }
    }

    /// Where a connection of a system leads.
    pub fn of_target(system: &System, target: &Target) -> Self {
        match target {
            Target::Node(name) => {
                system.find(name).map_or_else(|| Self::Outside(name.to_string()), Self::of)
            }
            Target::Outside(address) => Self::Outside(address.to_string()),
        }
    }

    /// The name without the kind of endpoint.
    pub fn name(&self) -> &str {
        match self {
            Self::Board(name) => name.as_str(),
            Self::Program(name) | Self::Balancer(name) => name.as_str(),
            Self::Client(name) => name.as_str(),
            Self::Outside(name) => name,
        }
    }

    /// The board's name, if this is a board's broker.
    pub fn as_board(&self) -> Option<&HostName> {
        match self {
            Self::Board(name) => Some(name),
            _ => None,
        }
    }
}
