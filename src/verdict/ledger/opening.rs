//! The opening balance: what a broker had before the trace began. The ledger takes it from the inventory of the broker's
//! first start, and from then on expects it of the broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::outgoing::PublishPacket;
use super::session::Subscription;
use super::{Delivery, Ledger, Message, MessageKey, Publisher, SessionKey, is_brokers_own};
use crate::broker::MessageId;
use crate::broker::inventory::{Inventory, MessageDigest, PayloadDigest, SessionInventory};
use crate::mqtt::packet::SubscribeOptions;
use crate::mqtt::{ClientId, PacketId, QoS, Topic};
use crate::trace::{Endpoint, Entry};

/// What a broker has restored, besides the sessions and messages that the ledger has taken over.
#[derive(Debug, Clone, Default)]
pub(super) struct Opening {
    /// Whether the ledger knows all its sessions and subscriptions.
    pub is_complete: bool,
    /// Of the queued messages that have not been sent yet, so that their payloads are not known.
    pub digests: BTreeMap<MessageKey, PayloadDigest>,
    pub retained: BTreeSet<MessageId>,
    /// What it may publish by itself: its wills, and as a peer its retained messages.
    pub contents: BTreeSet<(Topic, PayloadDigest)>,
    /// The QoS 2 messages that it has forwarded before the trace, or before their senders lost their state. It ignores a
    /// repeat of these.
    pub received: BTreeSet<(ClientId, PacketId)>,
}

impl Ledger {
    pub(super) fn open(&mut self, broker: &Endpoint, inventory: &Inventory, entry: &Arc<Entry>) {
        let mut opening =
            Opening { is_complete: inventory.sessions.is_complete(), ..Opening::default() };
        opening.retained.extend(inventory.retained.items.iter().map(|message| message.number));
        opening.contents.extend(
            inventory.retained.items.iter().map(|message| (message.topic.clone(), message.payload)),
        );
        let mut queued: BTreeMap<MessageId, (&MessageDigest, Vec<Delivery>)> = BTreeMap::new();
        for listed in &inventory.sessions.items {
            let key = SessionKey { broker: broker.clone(), client: listed.client.clone() };
            self.adopt_session(&key, listed, entry.number);
            // An older subscription may have queued a message.
            self.session(&key).seen_from_start = listed.subscriptions.is_complete()
                && listed.queue.is_complete()
                && listed.queue.items.is_empty();
            opening.is_complete &= listed.subscriptions.is_complete();
            opening
                .contents
                .extend(listed.will.iter().map(|will| (will.topic.clone(), will.payload)));
            opening.received.extend(listed.received.iter().map(|id| (key.client.clone(), *id)));
            self.counts.unjudged =
                self.counts.unjudged.saturating_add(listed.queue.left_out as u64);
            for (message, qos) in
                listed.queue.items.iter().filter(|(one, _)| !is_brokers_own(&one.topic))
            {
                let (_, deliveries) = queued.entry(message.number).or_insert((message, Vec::new()));
                // A second one is the retained copy for a later subscription.
                if deliveries.last().is_none_or(|last| last.to != key) {
                    let delivery = Delivery::new(key.clone(), message.topic.clone(), *qos);
                    deliveries.push(Delivery {
                        owed: *qos > QoS::AtMostOnce,
                        due: Some(entry.at),
                        ..delivery
                    });
                }
            }
        }
        for (number, (listed, deliveries)) in queued {
            let key = self.messages.add(restored_message(broker, &listed.topic, deliveries, entry));
            self.messages.set_number(key, number);
            self.queue_deliveries(key, 0);
            opening.digests.insert(key, listed.payload);
        }
        self.openings.insert(broker.clone(), opening);
    }

    /// Takes over a session and those of its subscriptions that no SUBACK has shown, from the entry `since` on.
    pub(super) fn adopt_session(
        &mut self,
        key: &SessionKey,
        listed: &SessionInventory,
        since: u64,
    ) {
        let now = self.now;
        let session = self.session(key);
        if !session.persistent {
            (session.persistent, session.expires_s) = (true, listed.expires_in_s);
            session.away_since = session.connection.is_none().then_some(now);
        }
        session.peer |= listed.is_peer;
        for subscription in &listed.subscriptions.items {
            let (session, filter) = (self.session(key), &subscription.filter);
            if session.subscriptions.get(filter).is_none_or(|known| known.since.is_none()) {
                let options = SubscribeOptions {
                    no_local: subscription.no_local,
                    retain_as_published: subscription.retain_as_published,
                    ..subscription.qos.into()
                };
                session.add_subscription(filter, options, since);
                self.set_subscription(key, filter, Subscription { options, since: Some(since) });
            }
        }
    }

    /// Whether a client that the ledger does not know as a subscriber at this broker is none.
    pub(super) fn knows_all_subscriptions(&self, broker: &Endpoint) -> bool {
        self.openings.get(broker).is_some_and(|opening| opening.is_complete)
    }

    /// A broker sends the message with this number. If that is a restored one, its payload is known from now on.
    pub(super) fn learn_payload(
        &mut self,
        broker: &Endpoint,
        number: MessageId,
        sent: &PublishPacket<'_>,
    ) {
        let Some(opening) = self.openings.get_mut(broker).filter(|one| !one.digests.is_empty())
        else {
            return;
        };
        let Some(key) = self.messages.key_by_number(broker, number) else { return };
        let payload = &sent.publish.payload;
        if opening.digests.remove(&key).is_none_or(|digest| digest != PayloadDigest::of(payload)) {
            return;
        }
        let deliveries = self.messages.get(key).map(|message| message.deliveries.clone());
        for (index, delivery) in deliveries.into_iter().flatten().enumerate() {
            let session = self.session(&delivery.to);
            if session.pending.contains(&(key, index)) {
                session.remove_pending((key, index), &(delivery.topic.clone(), Bytes::new()));
                session.add_pending((key, index), (delivery.topic, payload.clone()));
            }
        }
        self.messages.set_payload(key, payload.clone());
        self.count_forward(key);
        self.follow_restored(key, sent);
    }
}

fn restored_message(
    broker: &Endpoint,
    topic: &Topic,
    deliveries: Vec<Delivery>,
    entry: &Arc<Entry>,
) -> Message {
    Message {
        key: MessageKey(0),
        broker: broker.clone(),
        topic: topic.clone(),
        payload: Bytes::new(),
        qos: deliveries.iter().map(|delivery| delivery.qos).max().unwrap_or_default(),
        retain: false,
        expires_at: None,
        publisher: Publisher { client: ClientId::default(), rule: None },
        packet_id: None,
        incoming_packets: vec![Arc::clone(entry)],
        promised: true,
        passed_on: 0,
        number: None,
        other_numbers: Vec::new(),
        parent: None,
        original: None,
        visits: BTreeMap::from([(broker.clone(), 1)]),
        returns: BTreeMap::new(),
        refused: None,
        deliveries,
    }
}
