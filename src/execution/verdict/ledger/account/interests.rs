//! Follows who wants which messages. An *interest* begins with a SUBACK or a restored session, and
//! ends with an UNSUBSCRIBE. That of a built-in program also ends when the program is removed, and
//! that of any other client when its session ends.

use std::sync::Arc;

use twinboard_configuration::system::NodeName;
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::broker::http;
use twinboard_messaging::broker::inventory::SessionInventory;
use twinboard_messaging::mqtt::{ClientId, Filter, QoS};

use super::subscribers::{Gap, Identity, Login, Subscriber};
use crate::trace::Endpoint;
use crate::trace::fact::SystemFacts;
use crate::verdict::account::{SubscriberId, SubscriberName, Uncounted};
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::{Ledger, SessionKey};
use crate::verdict::tracker::TrackedConnection;

impl Ledger {
    /// Who a connection belongs to; `None` for a broker, for an HTTP request, and for the second
    /// connection on which a program reads the retained messages of rumqttd.
    fn identify(&self, connection: &TrackedConnection) -> Option<(Identity, SubscriberName)> {
        if connection.ends.dialer.as_board().is_some() || http::is_for_http(&connection.connect) {
            return None;
        }
        if let Endpoint::Program(name) = &connection.ends.dialer
            && let Some(program) = self.system.subscribers.get(name)
            && connection.session.client.as_str().strip_suffix(ClientId::RETAINED_SUFFIX)
                == Some(program.client.as_str())
        {
            return None;
        }
        let by_session = Identity::Session(SessionKey::clone(&connection.session));
        let id = connection.session.client.clone();
        Some(match &connection.ends.dialer {
            Endpoint::Program(name) if self.system.subscribers.contains_key(name) => {
                (Identity::Program(name.clone()), SubscriberName::Program(name.clone()))
            }
            Endpoint::Program(name) => (by_session, SubscriberName::Program(name.clone())),
            _ if connection.connect.client_id.as_str().is_empty() => {
                (by_session, SubscriberName::WithoutId)
            }
            _ if self.system.subscribers.values().any(|program| program.client == id) => {
                (by_session, SubscriberName::Twin(id))
            }
            _ => (by_session, SubscriberName::Client(id)),
        })
    }

    /// The identity of a shared subscription. A cluster serves it only once, at any of its nodes.
    pub(super) fn group_identity(&self, broker: &Endpoint, filter: &Filter) -> Identity {
        let nodes = &self.system.cluster_nodes;
        let broker = match (broker.as_board(), nodes.first()) {
            (Some(board), Some(first)) if nodes.contains(board) => Endpoint::Board(first.clone()),
            _ => broker.clone(),
        };
        Identity::Session(SessionKey { broker, client: ClientId::new(filter.as_str()) })
    }

    /// Follows a CONNACK that accepts a client, which may be a known subscriber.
    pub(in crate::verdict::ledger) fn subscriber_connected(&mut self, number: u64) {
        let dialer = self.protocol.tracker.connection(number).map(|it| it.ends.dialer.clone());
        if let Some(Endpoint::Program(program)) = dialer {
            self.end_interests_of_successor(&program);
        }
        let Some(connection) = self.protocol.tracker.connection(number) else { return };
        if connection.bridge.is_some() {
            return self.book.reaches.set_login(&connection.session, Login::of(connection));
        }
        let Some((identity, name)) = self.identify(connection) else { return };
        let subscribers = &mut self.book.subscribers;
        let mut known = subscribers.find(&identity);
        if known.is_none() && connection.ends.balancer.is_some() {
            // The balancer has chosen another broker than before.
            let moved = subscribers.iter().find(|other| {
                other.account.session.client == connection.session.client
                    && other.login.as_ref().is_some_and(|old| old.cable == connection.ends.cable)
            });
            known = moved.map(|subscriber| subscriber.account.id);
        }
        // Its broker has not listed this session at the start.
        if known.is_none()
            && connection.may_be_resumed()
            && matches!(identity, Identity::Session(_))
            && self.book.published > 0
            && self.brokers.find_session(&connection.session).is_some_and(|it| !it.seen_from_start)
            && !self.restarts.knows_all_subscriptions(&connection.session.broker)
        {
            self.book.uncounted.insert(Uncounted::EarlierSession);
        }
        if let Some(id) = known {
            subscribers.attach(id, identity, name, connection);
            self.book.reaches.invalidate();
            self.wake_items(|_, waiting| waiting == id);
        }
    }

    /// Follows a filter of a SUBSCRIBE. If the client had it in its last session, its interest has
    /// lasted through the gap.
    pub(in crate::verdict::ledger) fn interest_requested(
        &mut self,
        number: u64,
        filter: &Filter,
        no_local: bool,
    ) {
        let Some(id) = self.subscriber_for(number, filter) else { return };
        let gap = self.book.subscribers.get_mut(id).and_then(|subscriber| subscriber.gap.as_mut());
        if let Some(gap) = gap
            && gap.filters.remove(filter)
        {
            gap.last_entry = self.entries.last_number();
            let first_message = gap.first_message;
            self.add_interest(id, filter, no_local);
            self.open_gap(id, filter, no_local, first_message);
        }
    }

    /// A client that has come back, and has forgotten to subscribe, still wants its messages.
    pub(super) fn resume_forgotten_interests(&mut self) {
        for (connection, filter) in self.clients.forgotten_filters(self.now) {
            self.interest_requested(connection, &filter, false);
            let id = self.book.subscribers.on_connection(connection);
            if let Some(subscriber) = id.and_then(|id| self.book.subscribers.get_mut(id)) {
                subscriber.has_forgotten_filter = true;
            }
        }
    }

    /// The subscriber that asks for a filter on this connection. It is added if it is new.
    fn subscriber_for(&mut self, number: u64, filter: &Filter) -> Option<SubscriberId> {
        if let Some(id) = self.book.subscribers.on_connection(number) {
            return Some(id);
        }
        let connection = self.protocol.tracker.connection(number)?;
        // The ledger reads an earlier SUBSCRIBE again when CONNACK has begun the session.
        if !connection.is_accepted {
            return None;
        }
        let (identity, name) = self.identify(connection)?;
        let subscribers = &mut self.book.subscribers;
        // A program of the user may come back with another client id.
        let was_here = |other: &&Subscriber| {
            other.account.name == name
                && other.filters.is_empty()
                && other.gap.as_ref().is_some_and(|gap| gap.filters.contains(filter))
        };
        let was_cut = |other: &&Subscriber| was_here(other) && !other.inbox.has_sent_disconnect;
        if name == SubscriberName::WithoutId && subscribers.iter().rfind(was_cut).is_some() {
            self.book.uncounted.insert(Uncounted::WithoutId);
        }
        let earlier = match name {
            SubscriberName::Program(_) => subscribers.iter().rfind(was_here),
            _ => None,
        };
        let id = match earlier {
            Some(subscriber) => subscriber.account.id,
            None => subscribers.find_or_add(identity.clone(), name.clone(), &connection.session),
        };
        subscribers.attach(id, identity, name, connection);
        Some(id)
    }

    /// Opens the items of the messages that were published while a client had no session.
    fn open_gap(&mut self, id: SubscriberId, filter: &Filter, no_local: bool, first: JourneyKey) {
        let Some(Subscriber { account, login, gap, .. }) = self.book.subscribers.get(id) else {
            return;
        };
        let session = &account.session;
        let mut wanted = Vec::new();
        for (key, message) in self.book.items.since(first) {
            let is_will =
                self.journeys.log().records.get(key.0).is_some_and(|it| it.will.is_some());
            for attempt in &message.attempts {
                let stops = attempt.reach.stops.iter().filter(|stop| {
                    stop.broker == session.broker
                        && filter.matches(&stop.topic)
                        && !((no_local || is_will) && attempt.publisher == *session)
                        && self.acl_allows(session, login.as_ref(), Action::Read, &stop.topic)
                });
                wanted.extend(stops.map(|stop| (key, stop.topic.clone())));
            }
        }
        let group = filter.group().map(|_| self.group_identity(&session.broker, filter));
        let owner = group.and_then(|group| self.book.subscribers.find(&group)).unwrap_or(id);
        let is_voluntary = gap.as_ref().is_some_and(|gap| gap.is_voluntary);
        for (key, topic) in wanted {
            if let Some(item) = self.book.items.add(key, owner, &topic) {
                item.is_in_voluntary_gap = is_voluntary;
            }
        }
    }

    /// Follows a filter that a SUBACK has granted.
    pub(in crate::verdict::ledger) fn interest_granted(
        &mut self,
        number: u64,
        filter: &Filter,
        no_local: bool,
    ) {
        if let Some(id) = self.subscriber_for(number, filter) {
            self.add_interest(id, filter, no_local);
        }
    }

    /// Takes over the subscriptions of a session from before the trace.
    pub(in crate::verdict::ledger) fn interests_restored(
        &mut self,
        session: &SessionKey,
        listed: &SessionInventory,
    ) {
        // The ledger learns the later addresses of a bridge only when it connects to them.
        let is_of_bridge = self.bridges.all.iter().any(|it| it.remote_session == session.client);
        if listed.is_peer || is_of_bridge || self.behind_bridge(session).is_some() {
            return;
        }
        let system = Arc::clone(&self.system);
        let program = system.subscribers.iter().find(|(_, facts)| facts.client == session.client);
        let (identity, name) = match program {
            Some((name, _)) => {
                (Identity::Program(name.clone()), SubscriberName::Program(name.clone()))
            }
            None => {
                (Identity::Session(session.clone()), SubscriberName::Client(session.client.clone()))
            }
        };
        let id = self.book.subscribers.find_or_add(identity, name, session);
        for subscription in &listed.subscriptions.items {
            // The program's settings may have changed since it subscribed.
            if program.is_none_or(|(_, facts)| facts.filters.contains(&subscription.filter)) {
                self.add_interest(id, &subscription.filter, subscription.no_local);
            }
        }
    }

    pub(super) fn add_interest(&mut self, id: SubscriberId, filter: &Filter, no_local: bool) {
        self.book.suspended.remove(&id);
        self.book.subscribers.add_filter(id, filter, no_local);
        self.book.reaches.invalidate();
        if filter.group().is_some()
            && let Some(member) = self.book.subscribers.get(id)
        {
            let broker = member.account.session.broker.clone();
            let identity = self.group_identity(&broker, filter);
            let session = SessionKey { broker, client: ClientId::new(filter.as_str()) };
            let name = SubscriberName::Group(filter.clone());
            self.book.subscribers.find_or_add(identity, name, &session);
        }
    }

    /// Follows an UNSUBSCRIBE.
    pub(in crate::verdict::ledger) fn interests_ended(&mut self, number: u64, filters: &[Filter]) {
        if let Some(id) = self.book.subscribers.on_connection(number) {
            self.remove_interests(id, filters);
        }
    }

    /// Follows a session that has moved to another node of a cluster.
    pub(in crate::verdict::ledger) fn subscriber_moved(
        &mut self,
        from: &SessionKey,
        to: &SessionKey,
    ) {
        self.book.subscribers.move_session(from, to);
        self.book.reaches.invalidate();
    }

    /// Follows the end of a session, before the ledger forgets it.
    pub(in crate::verdict::ledger) fn subscriber_left(&mut self, session: &SessionKey) {
        let subscribers = &self.book.subscribers;
        let Some(id) = subscribers.find(&Identity::Session(session.clone())) else { return };
        let Some(subscriber) = subscribers.get(id) else { return };
        let filters: Vec<_> = subscriber.filters.keys().cloned().collect();
        let has_gap = !subscriber.inbox.has_only_fetched_a_state;
        let is_voluntary = subscriber.inbox.has_sent_disconnect
            && self.find_session(session).is_some_and(|ended| {
                let mut subscriptions = ended.subscriptions.values();
                !ended.persistent && subscriptions.all(|it| it.options.qos == QoS::AtMostOnce)
            });
        self.doubt_unacknowledged(session);
        if !filters.is_empty() {
            let oldest = self.remove_interests(id, &filters);
            let gap = Gap {
                filters: filters.into_iter().collect(),
                is_voluntary,
                first_message: oldest.unwrap_or(JourneyKey(self.entries.last_number())),
                last_entry: 0,
            };
            if let Some(subscriber) = self.book.subscribers.get_mut(id) {
                subscriber.gap = if has_gap { Some(gap) } else { None };
            }
        }
        self.book.subscribers.depart(id);
    }

    /// Ends the interests that the built-in programs no longer have in this system.
    pub(in crate::verdict::ledger) fn follow_programs(&mut self, new: &SystemFacts) {
        self.book.reaches.invalidate();
        for (name, old) in &Arc::clone(&self.system).subscribers {
            let Some(id) = self.book.subscribers.of_program(name) else { continue };
            let removed: Vec<_> = match new.subscribers.get(name) {
                Some(facts) => old.filters.difference(&facts.filters).cloned().collect(),
                None => self.book.subscribers.filters_of(id).into_keys().collect(),
            };
            if !removed.is_empty() {
                self.remove_interests(id, &removed);
            }
        }
    }

    /// An edit of a bridge restarts its broker. One that saves nothing then begins anew, as at the
    /// first start, so the interests of its running programs begin with their next SUBACK.
    pub(in crate::verdict::ledger) fn suspend_interests_for_edit(&mut self) {
        self.renew_interests(|ledger, _, session, login| {
            ledger.saves_nothing(&session.broker) && ledger.has_ended_since(&session.broker, login)
        });
    }

    /// The interests of these programs begin anew with their next SUBACK, because an edit makes them
    /// connect again. `is_affected` also gets the entry of a running program's last connection.
    pub(in crate::verdict::ledger) fn renew_interests(
        &mut self,
        is_affected: impl Fn(&Self, &NodeName, &SessionKey, u64) -> bool,
    ) {
        let affected = self.book.subscribers.iter().filter(|subscriber| {
            let (Identity::Program(name), Some(login)) = (&subscriber.identity, &subscriber.login)
            else {
                return false;
            };
            self.book.node_ends.get(name).is_none_or(|end| *end < login.at)
                && is_affected(self, name, &subscriber.account.session, login.entry)
        });
        for id in affected.map(|subscriber| subscriber.account.id).collect::<Vec<_>>() {
            if let Some(subscriber) = self.book.subscribers.get_mut(id) {
                let filters = std::mem::take(&mut subscriber.filters).into_keys();
                self.book.suspended.entry(id).or_default().extend(filters);
            }
        }
        self.book.reaches.invalidate();
    }

    /// A board or its broker is switched off. If it is a spare one, its programs leave with it.
    pub(super) fn board_left(&mut self, board: &str) {
        for (name, facts) in &Arc::clone(&self.system).subscribers {
            if facts.spare_board.as_ref().is_some_and(|spare| spare.as_str() == board)
                && let Some(id) = self.book.subscribers.of_program(name)
            {
                self.remove_interests(id, &facts.filters.iter().cloned().collect::<Vec<_>>());
            }
        }
    }

    /// Removes filters. What the subscriber has missed stays so, but it no longer waits for
    /// anything. Returns the oldest message that it had waited for.
    pub(super) fn remove_interests(
        &mut self,
        id: SubscriberId,
        filters: &[Filter],
    ) -> Option<JourneyKey> {
        self.book.reaches.invalidate();
        self.wake_items(|_, waiting| waiting == id);
        // What a group has missed can be found only while it has its members.
        if filters.iter().any(|filter| filter.group().is_some()) {
            self.settle_all();
        }
        let items = &self.book.items;
        let is_awaited = |key: &JourneyKey| items.get(*key).is_some_and(|it| it.is_awaited_by(id));
        let awaited: Vec<_> = items.open().filter(is_awaited).collect();
        self.settle(&awaited, Some(id));
        let remaining = &mut self.book.subscribers.get_mut(id)?.filters;
        for filter in filters {
            remaining.remove(filter);
        }
        for key in &awaited {
            self.book.items.withdraw(*key, |item| {
                item.subscriber == id && !remaining.keys().any(|filter| filter.matches(&item.topic))
            });
        }
        awaited.first().copied()
    }
}
