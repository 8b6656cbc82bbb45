//! The client that is tested. A program may have several connections.

use crate::mqtt::ClientId;
use crate::system::{CableName, HostName, NodeName};
use crate::trace::{Connection, Endpoint};
use crate::world::request::TrialRequest;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subject {
    /// The board whose broker it connects to.
    pub board: HostName,
    pub who: Who,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Who {
    /// A program of the kind `command`.
    Program(NodeName),
    /// The client from outside with this id, or all of them.
    Outside(Option<ClientId>),
}

impl Subject {
    pub(crate) fn program(&self) -> Option<&NodeName> {
        match &self.who {
            Who::Program(name) => Some(name),
            Who::Outside(_) => None,
        }
    }

    /// The cable that its connections pass.
    pub(super) fn cable(&self) -> CableName {
        CableName::new(self.program().map_or(self.board.as_str(), NodeName::as_str))
    }

    /// Whether a connection that begins with this CONNECT is one of its own.
    pub(super) fn has(&self, connection: &Connection) -> bool {
        let id = connection.client.as_ref().map_or("", ClientId::as_str);
        match (&self.who, &connection.dialer) {
            (Who::Program(own), Endpoint::Program(name)) => own == name,
            (Who::Outside(own), Endpoint::Client(_) | Endpoint::Outside(_)) => {
                id != TrialRequest::PUBLISHER && own.as_ref().is_none_or(|own| own.as_str() == id)
            }
            _ => false,
        }
    }
}
