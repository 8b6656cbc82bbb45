//! The ledger's opening balance: what a broker had on its disk before the trace began. Without it,
//! a message from an earlier run would look as if the broker had invented it.
//!
//! The source is the [`Inventory`] of the broker's first start. That has only a digest of each
//! payload, so a queued message gets its payload when the broker sends it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use twinboard_messaging::broker::MessageId;
use twinboard_messaging::broker::inventory::{Inventory, MessageDigest, PayloadDigest};
use twinboard_messaging::mqtt::{QoS, Topic};

use crate::trace::{Endpoint, Entry};
use crate::verdict::ledger::{Delivery, Message, MessageKey, SessionKey, is_brokers_own};

/// What a broker has restored, besides the sessions and messages that the ledger has taken over.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct Opening {
    is_complete: bool,
    /// The queued messages that have not been sent yet, so that their payloads are not known.
    digests: BTreeMap<MessageKey, PayloadDigest>,
    retained: BTreeSet<MessageId>,
    /// What it may publish by itself: its wills, its backlog, and as a peer its retained messages.
    contents: BTreeSet<(Topic, PayloadDigest)>,
}

impl Opening {
    pub(in crate::verdict::ledger) fn of(inventory: &Inventory) -> Self {
        let sessions = &inventory.sessions.items;
        let retained = &inventory.retained.items;
        let mut contents = BTreeSet::new();
        contents.extend(retained.iter().map(|message| (message.topic.clone(), message.payload)));
        for session in sessions {
            if let Some(will) = &session.will {
                contents.insert((will.topic.clone(), will.payload));
            }
        }
        Self {
            is_complete: inventory.sessions.is_complete()
                && sessions.iter().all(|session| session.subscriptions.is_complete()),
            digests: BTreeMap::new(),
            retained: retained.iter().map(|message| message.number).collect(),
            contents,
        }
    }

    /// Adds the backlog with which the broker starts again.
    pub(in crate::verdict::ledger) fn add_backlog(&mut self, inventory: &Inventory) {
        self.contents.extend(inventory.backlog.iter().map(|it| (it.topic.clone(), it.payload)));
    }

    /// Whether the ledger knows all sessions and subscriptions of the broker.
    pub(in crate::verdict::ledger) fn is_complete(&self) -> bool {
        self.is_complete
    }

    pub(in crate::verdict::ledger) fn set_complete(&mut self) {
        self.is_complete = true;
    }

    /// Whether the broker retained the message with this number.
    pub(in crate::verdict::ledger) fn has_retained(&self, number: MessageId) -> bool {
        self.retained.contains(&number)
    }

    /// Whether the broker may have this message from before the trace, and publish it by itself.
    pub(in crate::verdict::ledger) fn may_explain(&self, topic: &Topic, payload: &Bytes) -> bool {
        !self.is_complete || self.contents.contains(&(topic.clone(), PayloadDigest::of(payload)))
    }

    /// Notes a queued message of which only the digest of the payload is known.
    pub(in crate::verdict::ledger) fn await_payload(
        &mut self,
        message: MessageKey,
        digest: PayloadDigest,
    ) {
        self.digests.insert(message, digest);
    }

    pub(in crate::verdict::ledger) fn awaited_payload(
        &self,
        message: MessageKey,
    ) -> Option<PayloadDigest> {
        self.digests.get(&message).copied()
    }

    /// Whether this is the awaited payload of a queued message. That is asked only once for each
    /// message.
    pub(in crate::verdict::ledger) fn confirm_payload(
        &mut self,
        message: MessageKey,
        payload: &Bytes,
    ) -> bool {
        self.digests.remove(&message).is_some_and(|digest| digest == PayloadDigest::of(payload))
    }
}

/// The messages in the queues of an inventory, oldest first: each as it is listed, and as a message
/// without a payload.
pub(in crate::verdict::ledger) fn queued_messages<'a>(
    broker: &Endpoint,
    inventory: &'a Inventory,
    entry: &Arc<Entry>,
) -> Vec<(&'a MessageDigest, Message)> {
    let mut queued: BTreeMap<MessageId, (&MessageDigest, Vec<Delivery>)> = BTreeMap::new();
    for session in &inventory.sessions.items {
        let key = SessionKey { broker: broker.clone(), client: session.client.clone() };
        for (message, qos) in &session.queue.items {
            if is_brokers_own(&message.topic) {
                continue;
            }
            let (_, deliveries) = queued.entry(message.number).or_insert((message, Vec::new()));
            // A second item for the same session is the retained copy for a later subscription.
            if deliveries.last().is_none_or(|last| last.to != key) {
                deliveries.push(Delivery {
                    owed: *qos > QoS::AtMostOnce,
                    due: Some(entry.at),
                    ..Delivery::new(key.clone(), message.topic.clone(), *qos)
                });
            }
        }
    }
    queued
        .into_values()
        .map(|(listed, deliveries)| {
            let qos = deliveries.iter().map(|delivery| delivery.qos).max().unwrap_or_default();
            let message = Message::new(broker, &listed.topic, entry, deliveries);
            let visits = BTreeMap::from([(broker.clone(), 1)]);
            (listed, Message { qos, promised: true, visits, ..message })
        })
        .collect()
}
