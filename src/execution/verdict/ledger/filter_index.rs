//! An index from topics to those who may subscribe to them, so that the ledger need not ask every
//! subscriber about every message. It only narrows the search: it may name one that has
//! unsubscribed, and the subscriber's own filters decide whether it gets the message.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::{Filter, Topic, TopicIndex, TopicSet};

/// The number of filters that can be added to a new index in any case.
const MIN_ROOM: usize = 64;

/// Subscribers by their filters. It keeps ended subscriptions until it is built again.
#[derive(Debug, Clone)]
pub(super) struct FilterIndex<T> {
    index: TopicIndex<T>,
    /// How many filters are added before it is built again. So its size stays in proportion to the
    /// subscribers.
    room: usize,
}

impl<T> Default for FilterIndex<T> {
    fn default() -> Self {
        Self { index: TopicIndex::default(), room: 0 }
    }
}

impl<T: Clone + Ord> FilterIndex<T> {
    pub(super) fn of<'a>(all: impl Iterator<Item = (T, impl Iterator<Item = &'a Filter>)>) -> Self {
        let mut new = Self { room: MIN_ROOM, ..Self::default() };
        for (subscriber, filters) in all {
            new.room += 1;
            for filter in filters {
                new.index.insert(&TopicSet::of(filter), subscriber.clone());
                new.room += 1;
            }
        }
        new
    }

    /// Adds a subscription. Without room for it, the index is replaced by one that is built `anew`.
    pub(super) fn add(&mut self, subscriber: T, filter: &Filter, anew: impl FnOnce() -> Self) {
        if self.room == 0 {
            *self = anew();
        } else {
            self.index.insert(&TopicSet::of(filter), subscriber);
            self.room -= 1;
        }
    }

    /// All subscribers with a filter that matches, and possibly some that had one.
    pub(super) fn candidates(&self, topic: &Topic) -> BTreeSet<&T> {
        self.index.covering(&TopicSet::only(topic)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_subscriptions_are_dropped_and_others_stay() {
        let mut index = FilterIndex::default();
        let filter = Filter::parse("$share/g/a/#").expect("a filter");
        let topic = Topic::parse("a").expect("a topic");
        for newest in 0..1_000 {
            let present = [0, newest];
            let subscriptions = present.iter().map(|id| (*id, std::iter::once(&filter)));
            index.add(newest, &filter, || FilterIndex::of(subscriptions));
            let found = index.candidates(&topic);
            assert!(present.iter().all(|id| found.contains(id)), "{newest}");
            assert!(found.len() < 2 * MIN_ROOM, "{newest}");
        }
    }
}
