//! Follows connections and their sessions through the packets of a trace: CONNECT and CONNACK,
//! requests and their answers, subscriptions, and the packet ids of handshakes. The ledger, the
//! protocol checker, `clients` and the trials of `twinboard test` all read it.
//!
//! ```text
//!                        .--> Transition: what became of the connection ---> Ledger, Clients, trials
//! entry ---> Tracker ---+
//!                        '--> the rules that the packet breaks -------> ProtocolChecker
//! ```
//!
//! It owns no message, and reports nothing. It uses no other folder of `verdict`, and none of a
//! broker's decisions.

mod connection;
mod handshakes;
mod rule;
mod session_key;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use self::connection::{FirstConnAck, granted};
pub(crate) use self::connection::{Subscriptions, TrackedConnection};
pub use self::handshakes::UnfinishedMessage;
pub(super) use self::handshakes::Violation;
pub use self::rule::ProtocolRule;
pub use self::session_key::{SameBrokers, SessionKey};

use twinboard_configuration::system::name::CableName;
use twinboard_messaging::broker;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{ConnAck, Connect};
use twinboard_messaging::mqtt::{self, Packet};

use self::handshakes::Handshakes;
use crate::trace::{Endpoint, Entry, Event, PacketEvent, PacketOutcome};

/// The state of all connections and sessions. See the module.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tracker {
    pub same_brokers: SameBrokers,
    /// The session of each bridge at its own broker.
    bridges: BTreeMap<CableName, Arc<SessionKey>>,
    connections: BTreeMap<u64, TrackedConnection>,
    /// The connections that have no CONNACK yet.
    unanswered: BTreeSet<u64>,
    sessions: BTreeMap<Arc<SessionKey>, TrackedSession>,
    /// The programs and bridges that connected, and whether each has ever subscribed.
    known_clients: BTreeMap<Arc<SessionKey>, bool>,
    /// Whether packets are missing in the trace. No rule is certain from then on.
    has_gap: bool,
    /// The brokers whose two machines have different states. No rule is certain for their
    /// connections.
    unchecked: BTreeSet<Endpoint>,
}

#[derive(Debug, Clone)]
struct TrackedSession {
    /// The number of its current or last connection.
    connection: u64,
    /// Its handshakes after that connection has ended. Until then, the connection has them.
    kept_handshakes: Option<Handshakes>,
    /// Its subscriptions after that connection has ended.
    subscriptions: Arc<Subscriptions>,
}

/// What an entry has changed.
#[derive(Debug)]
pub(crate) enum Transition {
    Connect,
    /// The first CONNACK of a connection.
    ConnAck,
    /// The packet answers this SUBSCRIBE or UNSUBSCRIBE.
    Answer(Box<Packet>),
    Ended(Box<TrackedConnection>),
}

impl Tracker {
    /// Follows the next entry, for a reader that checks no rules.
    pub(crate) fn record(&mut self, entry: &Arc<Entry>) -> Option<Transition> {
        self.follow(entry, &mut Vec::new())
    }

    /// Follows the next entry. Adds the rules that its packet breaks to `violations`.
    pub(super) fn follow(
        &mut self,
        entry: &Arc<Entry>,
        violations: &mut Vec<Violation>,
    ) -> Option<Transition> {
        match &entry.event {
            // Only packets lost before a balancer have it as target; the others are recorded at its
            // own cable.
            Event::Packet(event) if !matches!(event.connection.target, Endpoint::Balancer(_)) => {
                return self.packet(entry, event, violations);
            }
            Event::Packet(event) if event.outcome == PacketOutcome::Dropped => {
                self.dropped_before_balancer(event);
            }
            Event::ConnectionEnded { connection, .. } => return self.end(connection.number),
            // The broker may end a handshake without a packet.
            Event::Broker { board, event: broker::Event::Dropped { client, reason, .. } }
                if *reason != DropReason::Away =>
            {
                let broker = self.same_brokers.broker(&Endpoint::Board(board.clone()));
                let key = SessionKey { broker, client: client.clone() };
                if let Some(Some(handshakes)) = self.handshakes_mut(&key) {
                    handshakes.sending[Direction::In as usize].forget();
                }
            }
            Event::Missed { .. } => {
                self.has_gap = true;
                self.connections.values_mut().for_each(TrackedConnection::stop_checking);
                self.sessions.values_mut().for_each(|session| session.kept_handshakes = None);
            }
            Event::SameBrokers(same) => self.same_brokers = SameBrokers::new(same),
            Event::Bridges(bridges) => {
                let sessions = bridges.iter().map(|bridge| {
                    let broker = self.same_brokers.broker(&bridge.local);
                    let key = SessionKey { broker, client: bridge.local_session.clone() };
                    (bridge.cable.clone(), Arc::new(key))
                });
                self.bridges = sessions.collect();
                // An edit may have removed the last rule for which a bridge subscribes.
                for bridge in bridges
                    .iter()
                    .filter(|it| it.rules.subscribing(mqtt::Direction::In).next().is_none())
                {
                    let broker = self.same_brokers.broker(&bridge.remote);
                    let key = SessionKey { broker, client: bridge.remote_session.clone() };
                    if let Some(has_subscribed) = self.known_clients.get_mut(&key) {
                        *has_subscribed = false;
                    }
                }
            }
            Event::Fresh => {
                let Self { same_brokers, bridges, .. } = std::mem::take(self);
                *self = Self { same_brokers, bridges, ..Self::default() };
            }
            _ => {}
        }
        None
    }

    /// Forgets the handshakes at a broker, and sets whether its new connections are checked.
    pub(crate) fn set_checked(&mut self, broker: &Endpoint, is_checked: bool) {
        if is_checked {
            self.unchecked.remove(broker)
        } else {
            self.unchecked.insert(broker.clone())
        };
        let connections = self
            .connections
            .values_mut()
            .filter(|connection| connection.brokers().any(|end| end == broker));
        connections.for_each(TrackedConnection::stop_checking);
        for (_, session) in self.sessions.iter_mut().filter(|(key, _)| key.broker == *broker) {
            session.kept_handshakes = None;
        }
    }

    /// A node of a cluster has handed a session over to another one, at which its client awaits the
    /// CONNACK. The handshakes count as unknown from here on.
    pub(crate) fn move_session(&mut self, from: &SessionKey, to: &SessionKey) {
        let subscriptions = self.subscriptions_of(from);
        if let Some(handshakes) = self.handshakes_mut(from) {
            *handshakes = None;
        }
        self.sessions.remove(from);
        if let Some(has_subscribed) = self.known_clients.get(from).copied() {
            *self.known_clients.entry(Arc::new(to.clone())).or_default() |= has_subscribed;
        }
        for connection in self.connections.values_mut() {
            if *connection.session == *to && connection.connack.is_none() {
                connection.earlier_subscriptions = Arc::clone(&subscriptions);
                connection.earlier_handshakes = None;
            }
        }
    }

    pub(crate) fn connection(&self, number: u64) -> Option<&TrackedConnection> {
        self.connections.get(&number)
    }

    /// The open connections, by their numbers.
    pub(crate) fn connections(&self) -> impl Iterator<Item = &TrackedConnection> {
        self.connections.values()
    }

    /// The sessions whose CONNECT has no CONNACK yet. The broker may count them as connected.
    pub(crate) fn connecting(&self) -> impl Iterator<Item = &Arc<SessionKey>> {
        self.unanswered().map(|connection| &connection.session)
    }

    /// The connections whose CONNECT has no answer yet.
    pub(crate) fn unanswered(&self) -> impl Iterator<Item = &TrackedConnection> {
        self.unanswered.iter().filter_map(|number| self.connections.get(number))
    }

    /// Whether this is the session of a program or a bridge that has subscribed before.
    pub(crate) fn has_subscribed(&self, key: &SessionKey) -> bool {
        self.known_clients.get(key) == Some(&true)
    }

    /// Whether a message awaits an acknowledgement on an open connection.
    pub(crate) fn has_open_handshake(&self) -> bool {
        let mut all = self.connections().filter_map(|connection| connection.handshakes.as_ref());
        all.any(|handshakes| handshakes.unfinished(1).next().is_some())
    }

    /// The open handshakes of all sessions.
    pub(super) fn handshakes(&self) -> impl Iterator<Item = &Handshakes> {
        self.sessions.values().filter_map(|session| {
            let open = self.connections.get(&session.connection);
            open.map_or(&session.kept_handshakes, |connection| &connection.handshakes).as_ref()
        })
    }

    /// Notes that a packet was dropped between a client and a balancer, which forwards its
    /// connection.
    fn dropped_before_balancer(&mut self, event: &PacketEvent) {
        let cable = &event.connection.cable;
        let client = &event.connection.client;
        let mut connections = self.connections.values_mut();
        if let Some(forwarded) = connections
            .find(|tracked| tracked.ends.cable == *cable && tracked.ends.client == *client)
        {
            forwarded.dropped = true;
        }
    }

    /// Where the handshakes of a session are: in its open connection, or else in the session
    /// itself. The inner option is `None` if they are not known.
    fn handshakes_mut(&mut self, key: &SessionKey) -> Option<&mut Option<Handshakes>> {
        let session = self.sessions.get_mut(key)?;
        let open = self.connections.get_mut(&session.connection);
        Some(open.map_or(&mut session.kept_handshakes, |connection| &mut connection.handshakes))
    }

    fn subscriptions_of(&self, key: &SessionKey) -> Arc<Subscriptions> {
        let Some(session) = self.sessions.get(key) else { return Arc::default() };
        let open = self.connections.get(&session.connection);
        Arc::clone(open.map_or(&session.subscriptions, |connection| &connection.subscriptions))
    }

    fn packet(
        &mut self,
        entry: &Arc<Entry>,
        event: &PacketEvent,
        violations: &mut Vec<Violation>,
    ) -> Option<Transition> {
        let Some(connection) = self.connections.get_mut(&event.connection.number) else {
            let Packet::Connect(connect) = event.packet()? else { return None };
            return Some(self.connect(entry, event, connect));
        };
        let Some(packet) = event.packet() else {
            // After an invalid packet, the meaning of the next bytes is not certain.
            connection.stop_checking();
            let key = Arc::clone(&connection.session);
            *self.handshakes_mut(&key)? = None;
            return None;
        };
        let transition = connection.follow(entry, event, packet, violations);
        match (packet, &transition) {
            (Packet::ConnAck(answer), Some(Transition::ConnAck)) => self.connack(event, answer),
            (Packet::Subscribe(_), _) => {
                if let Some(subscribed) = self.known_clients.get_mut(&connection.session) {
                    *subscribed = true;
                }
            }
            _ => {}
        }
        transition
    }

    fn connect(&mut self, entry: &Entry, event: &PacketEvent, connect: &Connect) -> Transition {
        let key = SessionKey::of(&event.connection, &self.same_brokers);
        // Packets that the old connection sends late do not count for the handshakes of the new
        // one.
        let earlier = self.handshakes_mut(&key).and_then(Option::take);
        let bridge = self.bridges.get(&event.connection.cable).cloned();
        let mut new = TrackedConnection::new(entry, event, connect, key, bridge, earlier);
        new.earlier_subscriptions = self.subscriptions_of(&new.session);
        if self.has_gap || new.brokers().any(|broker| self.unchecked.contains(broker)) {
            new.stop_checking();
        }
        self.connections.insert(event.connection.number, new);
        self.unanswered.insert(event.connection.number);
        Transition::Connect
    }

    /// The first CONNACK. If it accepts the client, its connection takes the session over.
    fn connack(&mut self, event: &PacketEvent, answer: &ConnAck) {
        let number = event.connection.number;
        self.unanswered.remove(&number);
        let Some(connection) = self.connections.get_mut(&number) else { return };
        // The broker may have assigned the client id. [MQTT 5.0, section 3.2.2.3.7]
        let key = Arc::new(SessionKey::of(&event.connection, &self.same_brokers));
        connection.ends = Arc::clone(&event.connection);
        connection.session = Arc::clone(&key);
        if answer.reason.is_error() {
            return;
        }
        connection.accept(answer, !self.known_clients.contains_key(&key));
        if matches!(event.connection.dialer, Endpoint::Board(_) | Endpoint::Program(_)) {
            self.known_clients.entry(Arc::clone(&key)).or_default();
        }
        // Of two CONNECTs, the later one wins, even if its CONNACK has arrived first.
        let began = connection.connect_entry;
        let current =
            self.sessions.get(&key).and_then(|session| self.connections.get(&session.connection));
        let has_newer_rival = current.is_some_and(|other| {
            other.connect_entry > began && other.ends.target == event.connection.target
        });
        let loser = if has_newer_rival {
            Some(number)
        } else {
            let session = TrackedSession {
                connection: number,
                kept_handshakes: None,
                subscriptions: Arc::default(),
            };
            self.sessions.insert(key, session).map(|loser| loser.connection)
        };
        if let Some(loser) = loser.and_then(|loser| self.connections.get_mut(&loser)) {
            loser.replaced = true;
            loser.handshakes = None;
        }
    }

    /// Forgets a connection, and its session if that ends with it.
    fn end(&mut self, number: u64) -> Option<Transition> {
        let mut ended = self.connections.remove(&number)?;
        self.unanswered.remove(&number);
        if let Some(session) = self.sessions.get_mut(&ended.session)
            && session.connection == number
        {
            session.kept_handshakes = ended.handshakes.take();
            session.subscriptions = Arc::clone(&ended.subscriptions);
            if !ended.connect.keeps_session() {
                self.sessions.remove(&ended.session);
            }
        }
        Some(Transition::Ended(Box::new(ended)))
    }
}
