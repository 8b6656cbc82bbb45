//! Recognizes the client ids that a native broker has made up. Before MQTT 5, no packet has such an
//! id, so the broker's events and the packets would otherwise seem to be about two clients.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use crate::trace::Endpoint;
use crate::verdict::tracker::{SessionKey, Tracker};

/// The ledger's name of each connected client without an id, by the broker's name for it. Two that
/// connect at the same moment may be swapped, so a violation may follow only from a certain name.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct AssignedIds {
    names: BTreeMap<SessionKey, ClientId>,
    /// Those that have connected alone.
    certain: BTreeSet<SessionKey>,
    /// The last one that has disconnected. Its will is reported after that.
    last_ended: Option<(SessionKey, ClientId)>,
}

impl AssignedIds {
    pub(in crate::verdict::ledger) fn follow(
        &mut self,
        broker: &Endpoint,
        event: &BrokerEvent,
        tracker: &Tracker,
    ) {
        let key_of =
            |client: &ClientId| SessionKey { broker: broker.clone(), client: client.clone() };
        match event {
            BrokerEvent::Connected { client, clean_session: true, .. } => {
                let key = key_of(client);
                if tracker.connecting().any(|connecting| **connecting == key) {
                    return;
                }
                let without_id = tracker.unanswered().filter(|connection| {
                    connection.session.broker == *broker
                        && connection.ends.client.is_none()
                        && connection.connect.level != ProtocolLevel::V5
                });
                let names: Vec<_> = without_id.map(|it| &it.session.client).collect();
                let is_free = |name: &&&ClientId| self.names.values().all(|known| known != **name);
                if let Some(&name) = names.iter().find(is_free) {
                    if names.len() == 1 {
                        self.certain.insert(key.clone());
                    }
                    self.names.insert(key, name.clone());
                }
            }
            BrokerEvent::Disconnected { client, .. } => {
                self.certain.remove(&key_of(client));
                self.last_ended =
                    self.names.remove_entry(&key_of(client)).or(self.last_ended.take());
            }
            _ => {}
        }
    }

    /// The ledger's name of the client that has just disconnected with this id.
    pub(super) fn of_last_ended(&self, broker: &Endpoint, client: &ClientId) -> Option<&ClientId> {
        let (key, name) = self.last_ended.as_ref()?;
        (key.broker == *broker && key.client == *client).then_some(name)
    }

    /// The ledger's key of a client that a broker names, unless it may be swapped with another.
    pub(super) fn certain_key(&self, named: SessionKey) -> SessionKey {
        match self.names.get(&named) {
            Some(name) if self.certain.contains(&named) => {
                SessionKey { client: name.clone(), ..named }
            }
            _ => named,
        }
    }

    /// The ledger's name of the client to which a broker has given this id.
    pub(in crate::verdict::ledger) fn get(&self, assigned: &SessionKey) -> Option<&ClientId> {
        self.names.get(assigned)
    }
}
