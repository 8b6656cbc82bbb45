//! Names the client that `twinboard test` or the Lab window tests, and recognizes its connections
//! in the trace. It is a program that Twinboard starts, or a client from outside, such as a device.
//! Either may have several connections.

use twinboard_configuration::system::{CableName, HostName, NodeName};
use twinboard_messaging::mqtt::ClientId;

use crate::trace::{Connection, Endpoint};
use crate::world::request::TrialRequest;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// The host whose broker the client connects to.
    pub board: HostName,
    pub who: Who,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Who {
    /// A program of the kind `command`.
    Program(NodeName),
    /// The client from outside with this id, or all of them.
    Outside(Option<ClientId>),
}

impl Subject {
    pub fn program(&self) -> Option<&NodeName> {
        match &self.who {
            Who::Program(name) => Some(name),
            Who::Outside(_) => None,
        }
    }

    /// The cable that the client's connections pass.
    pub(super) fn cable(&self) -> CableName {
        CableName::new(self.program().map_or(self.board.as_str(), NodeName::as_str))
    }

    /// Whether a connection belongs to the client under test.
    pub(super) fn has(&self, connection: &Connection) -> bool {
        let id = connection.client.as_ref().map_or("", ClientId::as_str);
        match (&self.who, &connection.dialer) {
            (Who::Program(tested), Endpoint::Program(name)) => tested == name,
            (Who::Outside(tested), Endpoint::Client(_) | Endpoint::Outside(_)) => {
                id != TrialRequest::PUBLISHER
                    && tested.as_ref().is_none_or(|tested| tested.as_str() == id)
            }
            _ => false,
        }
    }
}
