//! An index from topics to the clients of one broker that may subscribe to them, so that the ledger
//! need not ask every session about every message. It only narrows the search: it may name a client
//! that has unsubscribed, and the session itself decides whether it gets the message.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::mqtt::{ClientId, Filter, Topic, TopicIndex, TopicSet};

use super::session::Session;

/// The number of filters that can be added to a new index in any case.
const MIN_ROOM: usize = 64;

/// Clients by their filters. It keeps ended subscriptions until it is built again.
#[derive(Debug, Clone, Default)]
pub(super) struct Subscribers {
    index: TopicIndex<ClientId>,
    /// How many filters are added before it is built again. So its size stays in proportion to the
    /// sessions.
    room: usize,
}

impl Subscribers {
    pub(super) fn of(sessions: &BTreeMap<ClientId, Session>) -> Self {
        let mut subscribers =
            Self { index: TopicIndex::default(), room: MIN_ROOM + sessions.len() };
        for (client, session) in sessions {
            for filter in session.filters() {
                subscribers.index.insert(&TopicSet::of(filter), client.clone());
                subscribers.room += 1;
            }
        }
        subscribers
    }

    /// Adds a subscription that `sessions` has already.
    pub(super) fn add(
        &mut self,
        client: &ClientId,
        filter: &Filter,
        sessions: &BTreeMap<ClientId, Session>,
    ) {
        if self.room == 0 {
            *self = Self::of(sessions);
        } else {
            self.index.insert(&TopicSet::of(filter), client.clone());
            self.room -= 1;
        }
    }

    /// All clients with a filter that matches, and possibly some that had one.
    pub(super) fn candidates(&self, topic: &Topic) -> BTreeSet<&ClientId> {
        self.index.covering(&TopicSet::only(topic)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::mqtt::packet::SubscribeOptions;

    use super::super::session::Subscription;
    use super::*;

    #[test]
    fn ended_subscriptions_are_dropped_and_others_stay() {
        let mut subscribers = Subscribers::default();
        let mut sessions = BTreeMap::new();
        let filter = Filter::parse("$share/g/a/#").expect("a filter");
        let topic = Topic::parse("a").expect("a topic");
        for number in 0..1_000 {
            let client = ClientId::new(&number.to_string());
            let mut session = Session::default();
            let subscription = Subscription { options: SubscribeOptions::default(), since: None };
            session.subscriptions.insert(filter.clone(), subscription);
            sessions.retain(|client: &ClientId, _| client.as_str() == "0");
            sessions.insert(client.clone(), session);
            subscribers.add(&client, &filter, &sessions);
            let found = subscribers.candidates(&topic);
            assert!(sessions.keys().all(|client| found.contains(client)), "{number}");
            assert!(found.len() < 2 * MIN_ROOM, "{number}");
        }
    }
}
