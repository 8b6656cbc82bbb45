//! Remembers the packets that the trace shows as arrived, but that their receivers have not read.
//! The trace is recorded between the two ends of a connection, so the ledger would otherwise draw
//! wrong conclusions in these cases:
//!
//! - A broker handles a message before it reads a SUBSCRIBE that was recorded earlier. That
//!   subscriber does not get the message.
//! - A PUBLISH goes to a receiver that has closed the connection already, or to a `mosquitto_sub`
//!   that is about to end. It is not delivered.
//! - A PUBLISH goes to a frozen program, which is killed before it reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_configuration::system::{Action, NodeName};
use twinboard_messaging::broker::cluster::all_retained;
use twinboard_messaging::cable::PacketOutcome;
use twinboard_messaging::mqtt::{Filter, Topic};

use super::{Session, SessionKey};
use crate::trace::{Entry, Event};

#[derive(Debug, Clone, Default)]
pub(super) struct UnreadPackets {
    /// The filters of the new subscriptions that a native broker has not reported yet.
    subscriptions: BTreeMap<SessionKey, BTreeSet<Filter>>,
    /// The entry of the last PUBLISH whose receiver had closed its connection.
    publish: Option<u64>,
    /// For each node that was frozen and not thawed, the entry with which it was frozen.
    frozen_since: BTreeMap<NodeName, u64>,
    /// The sessions that a native broker has reported as connected, until their CONNACK is seen.
    pub(super) awaiting_connack: BTreeSet<SessionKey>,
}

impl UnreadPackets {
    pub(super) fn add_subscription(&mut self, session: &SessionKey, filter: &Filter) {
        self.subscriptions.entry(session.clone()).or_default().insert(filter.clone());
    }

    /// The broker has accepted this filter. It may have refused others of the same packet.
    pub(super) fn remove_subscription(&mut self, session: &SessionKey, filter: &Filter) {
        if let Some(unread) = self.subscriptions.get_mut(session) {
            unread.remove(filter);
        }
    }

    /// The broker has answered the subscriptions of a session, or the session has ended.
    pub(super) fn clear_subscriptions(&mut self, session: &SessionKey) {
        self.subscriptions.remove(session);
    }

    /// Whether a session subscribes to a topic only by SUBSCRIBE packets that its broker has not
    /// read.
    pub(super) fn has_only_unread_subscriptions(
        &self,
        key: &SessionKey,
        session: &Session,
        topic: &Topic,
        is_retained: bool,
    ) -> bool {
        let Some(unread) = self.subscriptions.get(key) else { return false };
        // With its filter for all retained messages, a node of a cluster gets those of any topic.
        let brings_topic = |filter: &Filter| {
            filter.matches(topic) || is_retained && all_retained(filter).is_some()
        };
        let mut matching =
            session.subscriptions.iter().filter(|(filter, _)| brings_topic(filter)).peekable();
        matching.peek().is_some()
            && matching.all(|(filter, subscription)| {
                subscription.since.is_none() && unread.contains(filter)
            })
    }

    pub(super) fn follow_freezing(&mut self, node: &NodeName, action: Action, entry: u64) {
        match action {
            Action::Freeze => drop(self.frozen_since.insert(node.clone(), entry)),
            Action::Thaw => drop(self.frozen_since.remove(node)),
            Action::Start | Action::Stop | Action::Restart | Action::Kill => {}
        }
    }

    /// A program has connected again. If its last process has ended while it was frozen, this
    /// returns the entry from which on that has read nothing.
    pub(super) fn take_unread_since(&mut self, program: &NodeName) -> Option<u64> {
        self.frozen_since.remove(program)
    }

    /// Notes that the entry after this one is a PUBLISH whose receiver has closed the connection.
    pub(super) fn receiver_closed(&mut self, fact: &Entry) {
        self.publish = fact.number.checked_add(1);
    }

    /// Whether this entry is a PUBLISH whose receiver had closed the connection.
    pub(super) fn is_unread_publish(&self, entry: &Entry) -> bool {
        self.publish == Some(entry.number)
    }

    /// An entry as it counts: a PUBLISH has not arrived if its receiver had closed the connection.
    pub(super) fn as_received(&self, entry: &Arc<Entry>) -> Arc<Entry> {
        let mut entry = Arc::clone(entry);
        if self.is_unread_publish(&entry)
            && let Event::Packet(packet) = &mut Arc::make_mut(&mut entry).event
        {
            packet.outcome = PacketOutcome::Cut;
        }
        entry
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::mqtt::packet::SubscribeOptions;

    use super::super::brokers::tests::session;
    use super::super::session::Subscription;
    use super::*;

    #[test]
    fn one_subscription_that_the_broker_has_read_is_enough() {
        let key = session("a", "lamp");
        let mut session = Session::default();
        let mut unread = UnreadPackets::default();
        let [old, new] = ["x/1", "x/#"].map(|text| Filter::parse(text).expect("a filter"));
        let options = SubscribeOptions::default();
        session.subscriptions.insert(old, Subscription { options, since: Some(1) });
        session.subscriptions.insert(new.clone(), Subscription { options, since: None });
        unread.add_subscription(&key, &new);

        let topics = ["x/1", "x/2", "y"].map(|text| Topic::parse(text).expect("a topic"));
        let answers = |unread: &UnreadPackets| {
            topics
                .each_ref()
                .map(|topic| unread.has_only_unread_subscriptions(&key, &session, topic, false))
        };
        assert_eq!(answers(&unread), [false, true, false]);
        unread.clear_subscriptions(&key);
        assert_eq!(answers(&unread), [false; 3]);
    }
}
