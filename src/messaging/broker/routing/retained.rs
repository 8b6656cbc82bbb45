//! Holds the retained message of each topic, finds them for new subscriptions, and lets them
//! expire. [MQTT 3.1.1, section 3.3.1.3]
//!
//! A broker with [peers](crate::broker::bridges::peer) also remembers deletions, so that a peer's
//! older message cannot bring a topic back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::topic_tree::Tree;
use crate::broker::bridges::cluster;
use crate::broker::monitoring::sys_values::is_reserved_topic;
use crate::broker::monitoring::topics::TopicTable;
use crate::broker::storage::commit_buffer::CommitBuffer;
use crate::broker::storage::durable::{Record, Subscription};
use crate::broker::storage::numbered::NumberedMessage;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::{ClientId, Filter, Message, Topic};

#[derive(Debug, Clone)]
pub(crate) struct RetainedMessage {
    pub numbered: NumberedMessage,
    /// Client id of the publisher, so that a bridge does not send the message back.
    pub origin: Option<ClientId>,
}

/// All retained messages of a broker.
#[derive(Debug, Clone, Default)]
pub(crate) struct Retained {
    tree: Tree<RetainedMessage>,
    /// Expiry times and topics.
    expiring: BTreeSet<(Duration, Topic)>,
    /// Number of messages outside `$SYS`.
    count: usize,
    /// Deletions that a peer may not have yet: messages without payload. See [`crate::broker::bridges::peer`].
    deleted: BTreeMap<Topic, RetainedMessage>,
    /// When old deletions are forgotten.
    pub forget_at: Option<Duration>,
    /// The table from which the windows show the broker's topics. It is only for display.
    pub table: TopicTable,
}

impl Retained {
    pub(crate) fn contains(&self, topic: &Topic) -> bool {
        self.tree.contains(topic.levels())
    }

    pub(crate) fn get(&mut self, topic: &Topic) -> Option<&RetainedMessage> {
        self.tree.get_mut(topic.levels()).map(|retained| &*retained)
    }

    /// The message, or its deletion.
    pub(crate) fn newest(&mut self, topic: &Topic) -> Option<&RetainedMessage> {
        match self.tree.get_mut(topic.levels()) {
            Some(retained) => Some(retained),
            None => self.deleted.get(topic),
        }
    }

    pub(crate) fn has_deletions(&self) -> bool {
        !self.deleted.is_empty()
    }

    /// Forgets the deletions that `is_old` selects.
    pub(crate) fn forget_deletions(
        &mut self,
        is_old: impl Fn(&Message) -> bool,
        commits: &mut CommitBuffer,
    ) {
        let old = self.deleted.extract_if(.., |_, deletion| is_old(&deletion.numbered.message));
        for (topic, deletion) in old {
            commits.record(Record::ClearRetained { topic });
            commits.remove_ref(&deletion.numbered, true);
        }
    }

    /// Number of messages outside `$SYS`.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Adds a stored message when the broker starts.
    pub(crate) fn restore(&mut self, retained: RetainedMessage) {
        let topic = retained.numbered.message.topic.clone();
        if retained.numbered.message.payload.is_empty() {
            self.deleted.insert(topic, retained);
            return;
        }
        self.table.retain_last(&topic);
        self.expiring.extend(retained.expiry());
        *self.tree.entry(topic.levels()) = Some(retained);
        self.count += 1;
    }

    /// Replaces the message of a topic. A message without payload is its deletion, to be
    /// remembered.
    pub(crate) fn set(&mut self, retained: RetainedMessage, commits: &mut CommitBuffer) {
        let topic = retained.numbered.message.topic.clone();
        let durable = is_durable(&topic) && !defect::is_planted(Defect::SkipsStoringRetained);
        if defect::is_planted(Defect::KeepsStaleRetained) && self.contains(&topic) {
            return;
        }
        if is_ref_counted(&topic) {
            commits.add_ref(&retained.numbered, durable);
        }
        if durable {
            let id = retained.numbered.id;
            let origin = retained.origin.clone();
            commits.record(Record::Retain { topic: topic.clone(), id, origin });
        }
        self.table.retain_last(&topic);
        let expiry = retained.expiry();
        // A topic is either in `tree` or in `deleted`, so its old entry can come from either.
        let previous = if retained.numbered.message.payload.is_empty() {
            let message = self.tree.remove(topic.levels());
            self.count -= usize::from(message.is_some() && durable);
            message.or(self.deleted.insert(topic.clone(), retained))
        } else {
            let message = self.tree.entry(topic.levels()).replace(retained);
            self.count += usize::from(message.is_none() && durable);
            message.or_else(|| self.deleted.remove(&topic))
        };
        if let Some(expiry) = previous.as_ref().and_then(RetainedMessage::expiry) {
            self.expiring.remove(&expiry);
        }
        self.expiring.extend(expiry);
        if let Some(previous) = previous
            && is_ref_counted(&topic)
        {
            commits.remove_ref(&previous.numbered, durable);
        }
    }

    /// Removes the message of a topic, without remembering the deletion.
    pub(crate) fn clear(&mut self, topic: &Topic, commits: &mut CommitBuffer) {
        let previous = self.tree.remove(topic.levels());
        if let Some(expiry) = previous.as_ref().and_then(RetainedMessage::expiry) {
            self.expiring.remove(&expiry);
        }
        let Some(previous) = previous else { return };
        self.table.clear_retained(topic);
        let durable = is_durable(topic) && !defect::is_planted(Defect::SkipsStoringRetained);
        if durable {
            self.count -= 1;
            commits.record(Record::ClearRetained { topic: topic.clone() });
        }
        if is_ref_counted(topic) {
            commits.remove_ref(&previous.numbered, durable);
        }
    }

    /// When the next message expires or old deletions are forgotten, whichever comes first.
    pub(crate) fn next_expiry(&self) -> Option<Duration> {
        self.expiring.first().map(|(at, _)| *at).into_iter().chain(self.forget_at).min()
    }

    /// Removes expired messages. [MQTT-3.3.2-5]
    pub(crate) fn expire(&mut self, now: Duration, commits: &mut CommitBuffer) {
        while let Some((at, topic)) = self.expiring.first().cloned()
            && at <= now
        {
            self.clear(&topic, commits);
        }
    }

    /// At most `most` messages outside `$SYS`, sorted by topic.
    pub(crate) fn sample(&self, most: usize) -> Vec<Arc<Message>> {
        let mut messages: Vec<_> =
            self.sample_numbered(most).map(|numbered| Arc::clone(&numbered.message)).collect();
        messages.sort_by(|one, other| one.topic.cmp(&other.topic));
        messages
    }

    /// As [`Self::sample`], in any order, with their numbers.
    pub(crate) fn sample_numbered(&self, most: usize) -> impl Iterator<Item = &NumberedMessage> {
        self.tree.sample(most).into_iter().map(|retained| &retained.numbered)
    }

    /// The messages whose topics `filter` matches.
    pub(crate) fn matched_by(&self, filter: &Filter) -> Vec<RetainedMessage> {
        let mut found = Vec::new();
        self.tree.matched_by(filter, |retained| found.push(retained.clone()));
        found
    }

    /// What a subscriber gets: the messages whose topics `filter` matches, and a peer also their
    /// deletions.
    pub(crate) fn for_subscriber(&self, filter: &Filter, is_peer: bool) -> Vec<RetainedMessage> {
        let all = if is_peer { cluster::all_retained(filter) } else { None };
        let filter = all.as_ref().unwrap_or(filter);
        let mut found = self.matched_by(filter);
        if is_peer {
            let deleted = self.deleted.iter().filter(|(topic, _)| filter.matches(topic));
            found.extend(deleted.map(|(_, deletion)| deletion.clone()));
        }
        found
    }
}

impl RetainedMessage {
    /// The message's entry in `Retained::expiring`, if it expires.
    fn expiry(&self) -> Option<(Duration, Topic)> {
        let message = &self.numbered.message;
        // Deletions do not expire.
        if message.payload.is_empty() {
            return None;
        }
        message.expires_at.map(|at| (at, message.topic.clone()))
    }
}

/// The broker's own messages under `$SYS` do not count as stored messages. The connection states of
/// bridges do: they come from other brokers, and there may be many.
fn is_ref_counted(topic: &Topic) -> bool {
    !is_reserved_topic(topic)
}

/// Messages under `$SYS` are not stored: brokers publish them again after each start.
fn is_durable(topic: &Topic) -> bool {
    topic.levels().next() != Some("$SYS")
}

/// The filters and topics whose retained messages are still to be sent.
#[derive(Debug, Clone, Default)]
pub(crate) struct PendingRetained {
    /// Remaining topics of the current filter, whose options are `options`.
    pub(super) topics: VecDeque<Topic>,
    pub(super) options: Subscription,
    /// The filters after the current one.
    pub(super) filters: BTreeMap<Filter, Subscription>,
}

impl PendingRetained {
    pub(crate) fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.filters.is_empty()
    }

    /// Adds the remaining topics of a filter. If others wait already, keeps only the filter and
    /// looks up its topics later.
    pub(crate) fn add(&mut self, filter: &Filter, options: Subscription, topics: VecDeque<Topic>) {
        if self.is_empty() {
            self.topics = topics;
            self.options = options;
        } else if !topics.is_empty() {
            self.filters.insert(filter.clone(), options);
        }
    }
}
