//! Recognizes the client ids that a native broker has made up. Before MQTT 5, no packet has such an
//! id, so the broker's events and the packets would otherwise seem to be about two clients.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use crate::trace::Endpoint;
use crate::verdict::tracker::{SessionKey, Tracker};

/// The ledger's name of each connected client without an id, by the broker's name for it. Two that
/// connect at the same moment may be swapped, so no violation may follow from their names.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct AssignedIds {
    names: BTreeMap<SessionKey, ClientId>,
    /// The clients that had no other one connecting beside them, so that their names cannot be swapped.
    unambiguous: BTreeSet<SessionKey>,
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
                let mut candidates: Vec<_> = without_id.map(|it| &it.session.client).collect();
                let is_alone = candidates.len() == 1;
                candidates.retain(|name| self.names.values().all(|known| known != *name));
                if let Some(&name) = candidates.first() {
                    if is_alone {
                        self.unambiguous.insert(key.clone());
                    }
                    self.names.insert(key, name.clone());
                }
            }
            BrokerEvent::Disconnected { client, .. } => {
                self.unambiguous.remove(&key_of(client));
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

    /// Replaces an id that a broker has made up with the ledger's name, if that is unambiguous.
    pub(super) fn resolve(&self, named: SessionKey) -> SessionKey {
        match self.names.get(&named) {
            Some(name) if self.unambiguous.contains(&named) => {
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
