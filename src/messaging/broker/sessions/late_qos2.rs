//! Imitates how mosquitto receives QoS 2: it holds a message until the publisher's PUBREL, while
//! Twinboard's own broker passes it on at PUBLISH. Only a broker with `like_mosquitto` does this:
//! see [`Difference::LateQos2`].
//!
//! The store has such a message without a reference to it. Its session finds it again by the digest in
//! [`Record::Receive`](crate::broker::Record::Receive).

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::pending_delivery::make_publish;
use crate::broker::Broker;
use crate::broker::event::DropReason;
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::settings::differences::Difference;
use crate::broker::storage::durable::{Digest, StoredState};
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::packet::Publish;
use crate::mqtt::{Packet, PacketId, QoS, Reason};

impl Broker {
    /// Keeps a message of QoS 2 and answers it. Drops a message that comes while `max_inflight_messages` others are
    /// kept. Returns `false` if the message is to be handled now.
    pub(in crate::broker) fn hold_until_pubrel(
        &mut self,
        conn: ConnId,
        key: SessionKey,
        publish: &Publish,
    ) -> bool {
        let waits = self.settings.limits.has(Difference::LateQos2) && !self.is_bridge_to_peer(key);
        if !waits {
            return false;
        }
        let Some(id) = publish.packet_id else { return false };
        let session = &self.sessions[key];
        let of_bridge =
            session.bridge.and_then(|bridge| self.bridge_settings(bridge).receive_maximum);
        let max_held = match of_bridge {
            Some(max_held) if self.is_v5(conn) => max_held.get(),
            _ => self.settings.limits.max_inflight_messages,
        };
        if max_held > 0 && session.held.len() >= max_held.into() && !session.held.contains_key(&id)
        {
            // It is acknowledged and lost. [mosquitto 2.1.2, `src/handle_publish.c`]
            self.emit_not_accepted(key, publish, DropReason::InFlight);
            let ack = self.ack_with_reason(conn, id, Reason::QuotaExceeded);
            let answer = if publish.qos == QoS::ExactlyOnce {
                Packet::PubRec(ack)
            } else {
                Packet::PubAck(ack)
            };
            self.send(conn, answer, true);
            return true;
        }
        if publish.qos < QoS::ExactlyOnce
            || self.refusal_reason(key, publish, &publish.topic).is_some()
        {
            return false;
        }
        if self.sessions[key].receive(id, publish, &mut self.commits) {
            let numbered =
                self.assign_id(self.new_message(publish, publish.topic.clone(), publish.qos));
            let session = &mut self.sessions[key];
            self.commits.add_ref(&numbered, session.persistent);
            if let Some(replaced) = session.held.insert(id, numbered) {
                self.commits.remove_ref(&replaced, session.persistent);
            }
        }
        self.send(conn, Packet::PubRec(id.into()), true);
        true
    }

    /// Passes on the message for which PUBREL has come.
    pub(in crate::broker) fn publish_held(&mut self, conn: ConnId, key: SessionKey, id: PacketId) {
        let Some(held) = self.sessions[key].held.remove(&id) else { return };
        self.commits.remove_ref(&held, self.sessions[key].persistent);
        let publish =
            make_publish(&held, QoS::ExactlyOnce, held.message.retain, &[], false, self.now);
        let publish = Publish { packet_id: Some(id), ..publish };
        if let Some(bridge) = self.sessions[key].bridge {
            let local = self.local_form(bridge, conn, &publish);
            self.publish_from_link(bridge, &publish, local);
        } else {
            self.publish_from_client(conn, key, &publish);
        }
    }
}

/// The stored messages that wait for PUBREL: those that nothing refers to. They are keyed by their
/// digest. Of equal ones the oldest is last, for `pop`.
pub(in crate::broker) fn by_digest(stored: &StoredState) -> HashMap<Digest, Vec<NumberedMessage>> {
    let mut all = HashMap::<_, Vec<_>>::new();
    if stored.sessions.values().all(|session| session.received.is_empty()) {
        return all;
    }
    let mut referenced: BTreeSet<_> =
        stored.retained.values().map(|retained| retained.id).collect();
    for session in stored.sessions.values() {
        referenced.extend(session.deliveries.values().map(|delivery| delivery.id));
        if let Some(will) = session.will {
            referenced.insert(will.id);
        }
    }
    for (id, message) in stored.messages.iter().rev().filter(|(id, _)| !referenced.contains(id)) {
        let numbered = NumberedMessage { id: *id, message: Arc::clone(message) };
        all.entry(Digest::of(&Publish::of(message, None))).or_default().push(numbered);
    }
    all
}
