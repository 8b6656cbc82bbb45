//! Writes a session as records, and makes it again from them at another node of a cluster.
//!
//! Messages in flight keep their packet ids, so the client continues its handshakes there. The will
//! and the expiry are left out, because the client's next CONNECT replaces them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::queue::Outgoing;
use super::session::Session;
use crate::broker::Broker;
use crate::broker::ids::SessionKey;
use crate::broker::storage::durable::{
    MessageId, Record, SessionKind, StoredDelivery, StoredSession,
};
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::ClientId;

impl Session {
    /// The session in parts that each fit into a packet, without the messages in `left_out`.
    pub(crate) fn export(&self, left_out: &BTreeSet<MessageId>) -> Vec<Vec<Record>> {
        let client = || self.client.clone();
        let mut parts = Vec::new();
        if self.missed_retained {
            parts.push(vec![Record::MissedRetained { client: client(), missed: true }]);
        }
        for (filter, options) in &self.subscriptions {
            let filter = filter.clone();
            parts.push(vec![Record::Subscribe { client: client(), filter, options: *options }]);
        }
        for (id, received) in &self.received {
            let digest = received.digest;
            parts.push(vec![Record::Receive { client: client(), packet_id: *id, digest }]);
        }
        for item in self.outgoing.items().filter(|item| !left_out.contains(&item.numbered.id)) {
            let NumberedMessage { id, message } = &item.numbered;
            let delivery = StoredDelivery {
                id: *id,
                qos: item.qos,
                retain: item.retain,
                subscription_ids: item.subscription_ids.clone(),
                stage: item.stage,
            };
            parts.push(vec![
                Record::Message { id: *id, message: Arc::clone(message) },
                Record::Queue { client: client(), number: item.number, delivery },
            ]);
        }
        parts
    }
}

impl Broker {
    /// Adds and stores an exported session. Its messages get numbers of this broker. Returns the
    /// session, and the exporter's number for each new one.
    pub(in crate::broker) fn import_session(
        &mut self,
        client: &ClientId,
        records: impl Iterator<Item = Record>,
    ) -> (SessionKey, BTreeMap<MessageId, MessageId>) {
        let mut stored = StoredSession::default();
        let mut subscriptions = Vec::new();
        let mut by_old_number = BTreeMap::new();
        for record in records {
            match record {
                Record::MissedRetained { missed, .. } => stored.missed_retained = missed,
                Record::Subscribe { filter, options, .. } => subscriptions.push((filter, options)),
                Record::Receive { packet_id, digest, .. } => {
                    stored.received.insert(packet_id, digest);
                }
                Record::Message { id, message } => {
                    let renumber = || self.assign_id(Arc::unwrap_or_clone(message));
                    by_old_number.entry(id).or_insert_with(renumber);
                }
                Record::Queue { number, delivery, .. }
                    if by_old_number.contains_key(&delivery.id) =>
                {
                    stored.deliveries.insert(number, delivery);
                }
                // `export` writes no other record.
                _ => {}
            }
        }
        let message_of = |delivery: &StoredDelivery| by_old_number[&delivery.id].clone();
        self.commits
            .record(Record::OpenSession { client: client.clone(), kind: SessionKind::Client });
        if stored.missed_retained {
            self.commits.record(Record::MissedRetained { client: client.clone(), missed: true });
        }
        for (&packet_id, &digest) in &stored.received {
            self.commits.record(Record::Receive { client: client.clone(), packet_id, digest });
        }
        for (&number, delivery) in &stored.deliveries {
            let numbered = message_of(delivery);
            self.commits.add_ref(&numbered, true);
            let delivery = StoredDelivery { id: numbered.id, ..delivery.clone() };
            self.commits.record(Record::Queue { client: client.clone(), number, delivery });
        }
        let outgoing = Outgoing::restore(&stored, message_of);
        let mut session = Session::restore(client.clone(), None, &stored, outgoing, None);
        session.is_unconfirmed = false;
        let key = self.sessions.add(session);
        for (filter, options) in subscriptions {
            self.sessions[key].outgoing.for_bridge |= options.is_of_bridge();
            self.add_subscription(&filter, key, options);
        }
        (key, by_old_number.into_iter().map(|(old, new)| (new.id, old)).collect())
    }
}
