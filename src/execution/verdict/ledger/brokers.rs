//! The ledger's table of all brokers: the state and the sessions of each, an index of its
//! subscribers, and its ACL. Subscriptions must be added here, so that the index stays complete.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::acl::Acl;
use twinboard_messaging::broker::http;
use twinboard_messaging::mqtt::{ClientId, Filter, PacketId, Topic};

use super::broker_events::backlog::Backlog;
use super::filter_index::FilterIndex;
use super::session::{Content, Subscription};
use super::{BrokerState, Session, SessionKey};
use crate::trace::Endpoint;

/// The wills of at most this many clients are remembered.
const MAX_WILL_OWNERS: usize = 10_000;

#[derive(Debug, Clone, Default)]
pub(super) struct Brokers {
    states: BTreeMap<Endpoint, BrokerState>,
    /// Copies of the ledger share the index of a broker until a client subscribes there.
    subscribers: BTreeMap<Endpoint, Arc<FilterIndex<ClientId>>>,
    access_lists: BTreeMap<Endpoint, Acl>,
    /// The backlogs of the machines that have `work_ms`.
    pub(super) backlogs: BTreeMap<HostName, Backlog>,
    /// The packet ids of QoS 2 messages that a broker has forwarded before the trace began, or
    /// before their senders lost their state. The broker takes the next PUBLISH with such an id for
    /// a repeat, and ignores it.
    used_ids: BTreeSet<(SessionKey, PacketId)>,
    /// The new sessions of bridges in which the broker has answered nothing but CONNECT. It may
    /// discard those.
    unused_sessions: BTreeSet<SessionKey>,
    /// The last two wills of each client, the newer one first. A takeover publishes the older one.
    wills: BTreeMap<SessionKey, Vec<Content>>,
    /// The sessions that had a will before the trace began. Its payload is unknown.
    with_restored_will: BTreeSet<SessionKey>,
}

fn index_of(broker: &BrokerState) -> FilterIndex<ClientId> {
    FilterIndex::of(broker.sessions.iter().map(|(client, it)| (client.clone(), it.filters())))
}

impl Brokers {
    /// The brokers after a fresh start, which keeps only their ACLs.
    pub(super) fn into_fresh(self) -> Self {
        Self { access_lists: self.access_lists, ..Self::default() }
    }

    pub(super) fn get(&self, broker: &Endpoint) -> Option<&BrokerState> {
        self.states.get(broker)
    }

    pub(super) fn get_mut(&mut self, broker: &Endpoint) -> Option<&mut BrokerState> {
        self.states.get_mut(broker)
    }

    pub(super) fn get_or_add(&mut self, broker: &Endpoint) -> &mut BrokerState {
        self.states.entry(broker.clone()).or_default()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Endpoint, &BrokerState)> {
        self.states.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&Endpoint, &mut BrokerState)> {
        self.states.iter_mut()
    }

    /// Whether a broker's events say what it does with each message.
    pub(super) fn reports(&self, broker: &Endpoint) -> bool {
        self.get(broker).is_some_and(|state| state.reports_refusals)
    }

    pub(super) fn find_session(&self, key: &SessionKey) -> Option<&Session> {
        self.get(&key.broker)?.sessions.get(&key.client)
    }

    pub(super) fn find_session_mut(&mut self, key: &SessionKey) -> Option<&mut Session> {
        self.get_mut(&key.broker)?.sessions.get_mut(&key.client)
    }

    /// Returns a session, and adds it if it is not known.
    pub(super) fn session(&mut self, key: &SessionKey) -> &mut Session {
        self.get_or_add(&key.broker).sessions.entry(key.client.clone()).or_default()
    }

    pub(super) fn sessions_at(&self, broker: &Endpoint) -> Vec<SessionKey> {
        let clients = self.get(broker).into_iter().flat_map(|state| state.sessions.keys());
        clients
            .map(|client| SessionKey { broker: broker.clone(), client: client.clone() })
            .collect()
    }

    pub(super) fn set_subscription(
        &mut self,
        key: &SessionKey,
        filter: &Filter,
        subscription: Subscription,
    ) {
        if self.session(key).subscriptions.insert(filter.clone(), subscription).is_none() {
            let subscribers =
                Arc::make_mut(self.subscribers.entry(key.broker.clone()).or_default());
            subscribers.add(key.client.clone(), filter, || index_of(&self.states[&key.broker]));
        }
    }

    /// Builds the indexes of subscribers anew, after the rules of bridges have changed.
    pub(super) fn index_subscribers(&mut self) {
        for (broker, state) in &self.states {
            self.subscribers.insert(broker.clone(), Arc::new(index_of(state)));
        }
    }

    /// All clients of a broker that subscribe to a topic, and possibly some others.
    pub(super) fn possible_subscribers(
        &self,
        broker: &Endpoint,
        topic: &Topic,
    ) -> BTreeSet<&ClientId> {
        // A topic that names a bridge needs no rule, so the index does not know who gets it.
        match self.subscribers.get(broker) {
            Some(subscribers) if !http::is_for_bridge(topic) => subscribers.candidates(topic),
            _ => self.get(broker).into_iter().flat_map(|state| state.sessions.keys()).collect(),
        }
    }

    pub(super) fn set_access_lists(&mut self, lists: &[(HostName, Acl)]) {
        let lists = lists.iter().cloned();
        self.access_lists = lists.map(|(board, acl)| (Endpoint::Board(board), acl)).collect();
    }

    pub(super) fn access_list(&self, broker: &Endpoint) -> Option<&Acl> {
        self.access_lists.get(broker)
    }

    /// Notes the will in a CONNECT. The empty id stands for all clients without one.
    pub(super) fn add_will_of(&mut self, owner: SessionKey, will: Content) {
        if self.wills.len() >= MAX_WILL_OWNERS {
            self.wills.pop_last();
        }
        let wills = self.wills.entry(owner).or_default();
        wills.truncate(1);
        wills.insert(0, will);
    }

    pub(super) fn add_restored_will_of(&mut self, owner: &SessionKey) {
        self.with_restored_will.insert(owner.clone());
    }

    /// The wills that a broker may publish for a client, which may have got its id from the broker.
    pub(super) fn wills_of(&self, owner: &SessionKey) -> &[Content] {
        if let Some(wills) = self.wills.get(owner) {
            return wills;
        }
        if self.with_restored_will.contains(owner) {
            return &[];
        }
        let without_id = SessionKey { broker: owner.broker.clone(), client: ClientId::default() };
        self.wills.get(&without_id).map_or(&[], Vec::as_slice)
    }

    /// A broker has ended a connection without reading a DISCONNECT, which its cable may show all
    /// the same.
    pub(super) fn make_wills_due(&mut self, owner: &SessionKey) {
        for content in self.wills_of(owner).to_vec() {
            if let Some(will) = self.get_or_add(&owner.broker).wills.get_mut(&content) {
                will.is_due = true;
            }
        }
    }

    pub(super) fn add_unused_session(&mut self, session: &SessionKey) {
        self.unused_sessions.insert(session.clone());
    }

    /// Whether [`Self::add_unused_session`] has noted this session. From now on it counts as used.
    pub(super) fn take_unused_session(&mut self, session: &SessionKey) -> bool {
        self.unused_sessions.remove(session)
    }

    /// Notes that the broker may take the next QoS 2 message of this session with this packet id
    /// for a repeat.
    pub(super) fn add_used_id(&mut self, session: &SessionKey, id: PacketId) {
        self.used_ids.insert((session.clone(), id));
    }

    /// Whether [`Self::add_used_id`] has noted this packet id. From now on the id is free.
    pub(super) fn take_used_id(&mut self, session: SessionKey, id: PacketId) -> bool {
        self.used_ids.remove(&(session, id))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use twinboard_messaging::mqtt::packet::SubscribeOptions;

    use super::*;

    pub(in crate::verdict::ledger) fn board(name: &str) -> Endpoint {
        Endpoint::Board(HostName::new(name))
    }

    pub(in crate::verdict::ledger) fn session(broker: &str, client: &str) -> SessionKey {
        SessionKey { broker: board(broker), client: ClientId::new(client) }
    }

    #[test]
    fn a_subscriber_is_found_only_at_its_broker_and_for_its_topic() {
        let mut brokers = Brokers::default();
        let subscription = Subscription { options: SubscribeOptions::default(), since: None };
        for (broker, client, filter) in
            [("a", "lamp", "x/#"), ("a", "fan", "y"), ("b", "bell", "x/1")]
        {
            let filter = Filter::parse(filter).expect("a filter");
            brokers.set_subscription(&session(broker, client), &filter, subscription);
        }
        let found =
            brokers.possible_subscribers(&board("a"), &Topic::parse("x/1").expect("a topic"));
        assert_eq!(found, BTreeSet::from([&ClientId::new("lamp")]));
    }

    #[test]
    fn a_used_packet_id_counts_once_and_only_for_its_session() {
        let mut brokers = Brokers::default();
        let id = PacketId::new(7).expect("not 0");
        brokers.add_used_id(&session("a", "lamp"), id);
        assert!(!brokers.take_used_id(session("b", "lamp"), id));
        assert!(brokers.take_used_id(session("a", "lamp"), id));
        assert!(!brokers.take_used_id(session("a", "lamp"), id));
    }
}
