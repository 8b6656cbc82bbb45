//! Identifies a session by its broker and client id, for all parts of the verdict. With
//! [`SameBrokers`], a client keeps its key when it fails over from a primary to its standby.

use std::collections::BTreeMap;

use twinboard_configuration::system::name::HostName;
use twinboard_messaging::mqtt::ClientId;

use crate::trace::{Connection, Endpoint};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionKey {
    pub broker: Endpoint,
    /// The client id. For a shared subscription it is `$share/group/filter`: the group gets each
    /// message once.
    pub client: ClientId,
}

impl SessionKey {
    /// The key of a cause that is about a broker as a whole. It has no client id.
    pub(crate) fn of_whole_broker(broker: &Endpoint) -> Self {
        Self { broker: broker.clone(), client: ClientId::default() }
    }

    /// The session of a connection at its target broker. A connection without a client id has its
    /// own session.
    pub fn of(connection: &Connection, same_brokers: &SameBrokers) -> Self {
        let unnamed = || ClientId::new(&format!("(connection {})", connection.number));
        let client = connection.client.clone().unwrap_or_else(unnamed);
        Self { broker: same_brokers.broker(&connection.target), client }
    }
}

/// Brokers that are one for their clients, each with the one that it counts as. What one of them
/// has promised, the others must keep.
#[derive(Debug, Clone, Default)]
pub struct SameBrokers(BTreeMap<Endpoint, Endpoint>);

impl SameBrokers {
    pub fn new(same: &[(HostName, HostName)]) -> Self {
        let board = |name: &HostName| Endpoint::Board(name.clone());
        Self(same.iter().map(|(machine, counts_as)| (board(machine), board(counts_as))).collect())
    }

    /// The boards that count as this broker, including its own.
    pub(crate) fn machines<'a>(
        &'a self,
        broker: &'a Endpoint,
    ) -> impl Iterator<Item = &'a HostName> {
        let others = self
            .0
            .iter()
            .filter(move |(machine, counts_as)| *counts_as == broker && *machine != broker)
            .map(|(machine, _)| machine);
        std::iter::once(broker).chain(others).filter_map(Endpoint::as_board)
    }

    /// The broker that an endpoint counts as.
    pub fn broker(&self, endpoint: &Endpoint) -> Endpoint {
        self.0.get(endpoint).unwrap_or(endpoint).clone()
    }
}
