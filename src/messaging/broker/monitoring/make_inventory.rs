//! Makes the [`Inventory`] of a running broker. A broker may hold millions of messages, so each
//! list has a limit, and only counts the rest.

use super::inventory::{
    Inventory, Listed, ListedSubscription, MessageDigest, PayloadDigest, SessionInventory,
};
use crate::broker::Broker;
use crate::broker::sessions::session::Session;
use crate::broker::storage::durable::{MessageId, Stage};
use crate::broker::storage::numbered::NumberedMessage;

const MAX_SESSIONS: usize = 1_000;
/// In all sessions together.
const MAX_SUBSCRIPTIONS: usize = 5_000;
/// In all sessions together.
const MAX_QUEUED: usize = 5_000;
const MAX_RETAINED: usize = 1_000;
/// The limit for the ids, filters or topics of each of these four lists, in bytes.
const MAX_TEXT_BYTES: usize = 1 << 20;

impl MessageDigest {
    fn of(NumberedMessage { id, message }: &NumberedMessage) -> Self {
        Self {
            number: *id,
            topic: message.topic.clone(),
            payload: PayloadDigest::of(&message.payload),
        }
    }
}

/// How many more items, and bytes of their text, may be listed.
struct Room {
    items: usize,
    text_bytes: usize,
}

impl Room {
    fn new(items: usize) -> Self {
        Self { items, text_bytes: MAX_TEXT_BYTES }
    }

    /// Lists the items that fit. Each comes with the text that makes up its size.
    fn list<'a, T, U>(
        &mut self,
        all: impl Iterator<Item = (&'a str, T)>,
        mut convert: impl FnMut(T) -> U,
    ) -> Listed<U> {
        let mut listed = Listed::default();
        for (text, item) in all {
            if self.items > 0 && text.len() <= self.text_bytes {
                self.items -= 1;
                self.text_bytes -= text.len();
                listed.items.push(convert(item));
            } else {
                listed.left_out += 1;
            }
        }
        listed
    }
}

impl Broker {
    /// Lists the persistent sessions and the retained messages, as far as the limits allow.
    pub fn inventory(&self) -> Inventory {
        let mut sessions: Vec<_> =
            self.sessions.iter().filter(|session| session.persistent).collect();
        // Bridges matter most, and one long queue must not leave the short ones out.
        sessions.sort_by_key(|session| {
            (!session.outgoing.is_link(), session.outgoing.len(), &session.client)
        });
        let mut for_filters = Room::new(MAX_SUBSCRIPTIONS);
        let mut for_queue = Room::new(MAX_QUEUED);
        let sessions = sessions.into_iter().map(|session| (session.client.as_str(), session));
        let sessions = Room::new(MAX_SESSIONS)
            .list(sessions, |session| self.list_session(session, &mut for_filters, &mut for_queue));
        let retained = self
            .retained
            .sample_numbered(MAX_RETAINED)
            .map(|numbered| (numbered.message.topic.as_str(), numbered));
        let mut retained = Room::new(MAX_RETAINED).list(retained, MessageDigest::of);
        retained.items.sort_by_key(|message| message.number);
        retained.left_out = self.retained.count().saturating_sub(retained.items.len());
        let next_message = Some(MessageId(self.next_message));
        let discarded = self.discarded_at_start.clone();
        let backlog = self.backlog.restored().map(MessageDigest::of).collect();
        Inventory { sessions, retained, next_message, discarded, backlog }
    }

    fn list_session(
        &self,
        session: &Session,
        for_filters: &mut Room,
        for_queue: &mut Room,
    ) -> SessionInventory {
        let mut subscriptions = Listed::default();
        if session.bridge.is_none() {
            let all = session.subscriptions.iter().map(|entry| (entry.0.as_str(), entry));
            subscriptions = for_filters.list(all, |(filter, options)| ListedSubscription {
                filter: filter.clone(),
                qos: options.qos,
                no_local: options.no_local,
                retain_as_published: options.retain_as_published,
            });
        }
        // A released message has arrived: only its PUBCOMP is missing.
        let queue =
            session.outgoing.items().filter(|item| !matches!(item.stage, Stage::Released(_)));
        let queue = queue.map(|item| (item.numbered.message.topic.as_str(), item));
        let seconds_left = session.ends_at.map(|at| at.saturating_sub(self.now).as_secs());
        SessionInventory {
            client: session.client.clone(),
            is_peer: session.outgoing.for_peer,
            expires_in_s: seconds_left.and_then(|seconds| seconds.try_into().ok()),
            subscriptions,
            queue: for_queue.list(queue, |item| (MessageDigest::of(&item.numbered), item.qos)),
            received: session.forwarded_ids().collect(),
            will: session.will.as_ref().map(|will| MessageDigest::of(&will.numbered)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::broker::durable::{StoredDelivery, StoredRetained};
    use crate::broker::{Settings, StoredState};
    use crate::mqtt::{ClientId, Message, QoS, Topic};

    #[test]
    fn a_large_state_is_listed_up_to_the_limits_and_without_payloads() {
        let mut stored = StoredState::default();
        for number in 0..6_000 {
            let id = MessageId(number);
            let topic = Topic::parse(&format!("t/{number}")).expect("a topic");
            stored.messages.insert(
                id,
                Arc::new(Message::new(topic.clone(), "secret", QoS::AtLeastOnce, true)),
            );
            stored.retained.insert(topic, StoredRetained { id, origin: None });
            let delivery = StoredDelivery {
                id,
                qos: QoS::AtLeastOnce,
                retain: false,
                subscription_ids: Vec::new(),
                stage: Stage::Queued,
            };
            let client = ClientId::new(if number < 10 { "short" } else { "long" });
            stored.sessions.entry(client).or_default().deliveries.insert(number, delivery);
        }
        let inventory = Broker::new(
            Duration::ZERO,
            Settings { persistence: true, ..Settings::default() },
            &stored,
            0,
        )
        .inventory();
        assert_eq!((inventory.retained.items.len(), inventory.retained.left_out), (1_000, 5_000));
        let queues = inventory
            .sessions
            .items
            .iter()
            .map(|session| (session.queue.items.len(), session.queue.left_out));
        // (listed, left out) for the short queue, and for the long one.
        assert_eq!(queues.collect::<Vec<_>>(), [(10, 0), (4_990, 1_000)]);
        assert!(!serde_json::to_string(&inventory).expect("JSON").contains("secret"));
    }
}
