//! Follows the user's own clients through the trace, and finds their usual mistakes. These are the
//! clients from outside the system, the programs of the kind `command`, and the lines of the
//! console.
//!
//! This file passes each event on to one module for each kind of mistake. A mistake is named only
//! when it has had an effect. Some are the absence of a packet: they stay open while the client can
//! still send it, and [`Clients::add_open`] adds them to a report.
//!
//! A client is not blamed for missing packets while it is *disturbed*: its cable has a fault, or
//! its broker is frozen.

mod client;
#[cfg(test)]
mod hang_up_tests;
mod hang_ups;
mod presence;
#[cfg(test)]
mod presence_tests;
mod publishing;
mod restoring;
#[cfg(test)]
mod restoring_tests;
mod retaining;
mod subscribing;
mod takeovers;
#[cfg(test)]
mod tests;
mod twins;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use self::client::Client;

use twinboard_configuration::conf::rumqttd;
use twinboard_configuration::system::{Action, NodeName};
use twinboard_messaging::broker::StateChange;
use twinboard_messaging::broker::reasons::Ending;
use twinboard_messaging::broker::{self, http};
use twinboard_messaging::cable::{self, Direction};
use twinboard_messaging::mqtt::packet::{ConnAck, Publish};
use twinboard_messaging::mqtt::{Filter, Packet, Topic};

use self::client::first_subscriptions;
use self::hang_ups::HangUps;
use self::presence::RetainedWills;
use self::publishing::Publishing;
use self::restoring::{Reads, Restoring, Sighting};
use self::retaining::{RetainedTable, Retaining};
use self::subscribing::Subscribing;
use self::takeovers::{Takeover, Takeovers};
use self::twins::Twins;
use super::LOST_AFTER;
use super::causes::{Cause, Causes};
use super::tracker::{SessionKey, TrackedConnection, Tracker, Transition, granted};
use crate::trace::fact::{Fact, SystemFacts};
use crate::trace::{CableFaults, Connection, Endpoint, Entry, Event, PacketEvent};

/// At most this many clients are followed. The one that was disconnected first makes room for a new
/// one.
const MAX_CLIENTS: usize = 200;
/// At most this many packets are followed that a client sends before its CONNACK.
const MAX_EARLY_PACKETS: usize = 100;
/// A connection that ends within this time after a command may have been ended by it.
const COMMAND_EFFECT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default)]
pub(crate) struct Clients {
    /// The followed clients, by the numbers of their first connections.
    all: BTreeMap<u64, FollowedClient>,
    /// For each accepted connection, the key of its client in `all`.
    accepted: BTreeMap<u64, u64>,
    /// The packets of each connection that has no CONNACK yet. A client need not wait for that.
    /// [MQTT 3.1.1, section 3.1.4]
    early: BTreeMap<u64, Vec<PacketEvent>>,
    addresses: BTreeMap<u64, SocketAddr>,
    retained: RetainedTable,
    reads: Reads,
    wills: RetainedWills,
    takeovers: Takeovers,
    pub(super) twins: Twins,
    /// When each broker was last stopped or started.
    restarts: BTreeMap<Endpoint, Duration>,
    cables: CableFaults,
    /// The names of the nodes that are frozen.
    frozen: BTreeSet<String>,
    last_command: Option<Duration>,
    /// When a cable was last cut, mended or changed otherwise.
    last_cable_command: Option<Duration>,
    /// When the last packet came that may have begun a wait.
    last_packet: Option<Duration>,
}

/// A client, and what is needed to find its mistakes.
#[derive(Debug, Clone)]
struct FollowedClient {
    client: Client,
    subscribing: Subscribing,
    publishing: Publishing,
    retaining: Retaining,
    restoring: Restoring,
    hang_ups: HangUps,
    /// Why its broker has ended its connection, if it has said that.
    disconnect_reason: Option<String>,
}

/// A message that a broker has accepted.
pub(super) struct Accepted<'a> {
    pub publisher: &'a SessionKey,
    pub topic: &'a Topic,
    pub publish: &'a Publish,
}

impl SystemFacts {
    /// Whether this is a connection of one of the user's clients.
    pub(super) fn is_users_client(&self, connection: &Connection) -> bool {
        match &connection.dialer {
            Endpoint::Client(id) => !http::is_client(id),
            Endpoint::Outside(_) => true,
            Endpoint::Program(name) => self.own_programs.contains(name),
            Endpoint::Board(_) | Endpoint::Balancer(_) => false,
        }
    }

    /// Whether a client's library is taken to pass on a QoS 2 message only at its PUBREL, as paho
    /// and libmosquitto do.
    pub(super) fn awaits_pubrel(&self, connection: &Connection) -> bool {
        self.is_users_client(connection)
            && !twinboard_messaging::program::console::is_client(connection.dialer.name())
    }
}

impl Clients {
    pub(super) fn record_fact(&mut self, at: Duration, fact: &Fact, causes: &mut Causes) {
        self.twins.record_fact(fact);
        match fact {
            Fact::Address { connection, address } => {
                self.addresses.insert(*connection, *address);
            }
            Fact::ClosedByClient { connection }
                if self.accepted.contains_key(connection)
                    || self.takeovers.is_replaced(*connection) =>
            {
                self.closed_by_client(at, *connection, causes);
            }
            Fact::ProgramStarted { program } => self.program_started(program, causes),
            Fact::Broker { board, change: StateChange::Stopped } => {
                for followed in self.all.values_mut() {
                    if followed.client.session.broker.as_board() == Some(board) {
                        followed.restoring.interrupted();
                    }
                }
            }
            // After a click, the program publishes the user's choice, and not its defaults.
            Fact::Click { program } => {
                for followed in self.all.values_mut() {
                    if followed.client.belongs_to(program) {
                        followed.restoring.clicked();
                    }
                }
            }
            _ => {}
        }
    }

    /// The client itself ends this connection, by DISCONNECT or by closing its socket.
    fn closed_by_client(&mut self, at: Duration, connection: u64, causes: &mut Causes) {
        self.takeovers.note_end(connection);
        let followed = self.accepted.get(&connection).and_then(|key| self.all.get_mut(key));
        let Some(FollowedClient { client, hang_ups, .. }) = followed else { return };
        // A command may have ended its process, and a lasting fault may have made it give up. The
        // fault that has interrupted the handshake is used up, and excuses nothing.
        let is_excused = self.last_command >= Some(client.since)
            || self.cables.worst(client.cable.as_str()).is_some();
        if !is_excused {
            hang_ups.close(client, at, causes);
        }
    }

    /// An edit has emptied this broker. No session would get what its clients miss until they return.
    pub(super) fn excuse_absence(&mut self, broker: &Endpoint) {
        self.forget_retained(broker);
        for followed in self.all.values_mut().filter(|it| it.client.session.broker == *broker) {
            followed.subscribing.is_absence_excused = true;
        }
    }

    /// What this broker retains is no longer certain, so no client is expected to get it.
    pub(super) fn forget_retained(&mut self, broker: &Endpoint) {
        self.retained.restart(broker, true);
        self.wills.restart(broker);
    }

    /// The session of this connection is new, although CONNACK calls it present: the broker has
    /// lost the old one, and an earlier CONNECT has begun this one.
    pub(super) fn lose_subscriptions(&mut self, connection: u64) {
        if let Some(followed) = self.accepted.get(&connection).and_then(|key| self.all.get_mut(key))
        {
            let lost = std::mem::take(&mut followed.client.subscriptions);
            followed.subscribing.lose_unnoticed(lost.keys().cloned().collect());
        }
    }

    /// The filters to which connected clients should have subscribed again, with their connections.
    pub(super) fn forgotten_filters(&self, now: Duration) -> Vec<(u64, Filter)> {
        let mut found = Vec::new();
        for followed in self.all.values() {
            let Some(connection) = followed.client.connection else { continue };
            let filters = followed.subscribing.forgotten_filters(&followed.client, now);
            found.extend(filters.iter().map(|filter| (connection, filter.clone())));
        }
        found
    }

    /// Where a connection comes from, if that was noted.
    pub(crate) fn address(&self, connection: u64) -> Option<SocketAddr> {
        self.addresses.get(&connection).copied()
    }

    /// Whether the client of a session owes acknowledgements and does nothing, so that its broker
    /// must wait.
    pub(super) fn is_stuck(&self, session: &SessionKey, now: Duration) -> bool {
        self.iter().any(|client| client.session == *session && client.is_stuck(now))
    }

    /// The clients in the order of their first connections.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Client> + Clone {
        self.all.values().map(|followed| &followed.client)
    }

    /// Whether a mistake may still appear or end without another packet.
    pub(crate) fn is_waiting(&self, now: Duration) -> bool {
        self.last_packet.is_some_and(|at| now < at + LOST_AFTER) || self.twins.has_any(now)
    }

    /// A new connection has the client id of an open one.
    pub(super) fn take_over(
        &mut self,
        session: &SessionKey,
        old: &Connection,
        new: &Connection,
        is_same_connect: bool,
        system: &SystemFacts,
        causes: &mut Causes,
    ) {
        let [first, second] = [old, new].map(|connection| self.origin(connection));
        let both = if first == second {
            format!("two connections of {first}")
        } else {
            format!("{first} and {second}")
        };
        let machine =
            |connection: &Connection| self.addresses.get(&connection.number).map(SocketAddr::ip);
        let may_be_one = is_same_connect
            && system.is_users_client(old)
            && old.cable == new.cable
            && machine(old) == machine(new);
        let is_with_built_in = [(old, new), (new, old)].into_iter().any(|(one, other)| {
            matches!(one.dialer, Endpoint::Program(_))
                && !system.is_users_client(one)
                && system.is_users_client(other)
        });
        let takeover =
            Takeover { session: session.clone(), clients: both, may_be_one, is_with_built_in };
        if !system.is_users_client(old) {
            takeover.report(true, causes);
        } else if !self.is_part_disturbed(old.cable.as_str()) {
            self.takeovers.begin(old.number, takeover);
        }
    }

    /// Whether this client has begun with a clean session. Libraries such as paho then ask to
    /// resume it by themselves.
    pub(super) fn has_started_clean(&self, session: &SessionKey) -> bool {
        self.iter().any(|client| client.session == *session && client.has_started_clean)
    }

    /// The name of the one who has opened a connection, with its address if it is from outside.
    fn origin(&self, connection: &Connection) -> String {
        match (&connection.dialer, self.addresses.get(&connection.number)) {
            (Endpoint::Client(_) | Endpoint::Outside(_), Some(address)) => address.to_string(),
            (Endpoint::Client(_) | Endpoint::Outside(_), None) => {
                format!("connection {}", connection.number)
            }
            (Endpoint::Board(_), _) => format!("the bridge `{}`", connection.cable),
            (dialer, _) => format!("`{dialer}`"),
        }
    }

    /// Follows the next entry of the trace. `tracker` has followed it already, and `transition` is
    /// what it has changed there.
    pub(super) fn record(
        &mut self,
        entry: &Entry,
        tracker: &Tracker,
        transition: Option<&Transition>,
        system: &SystemFacts,
        causes: &mut Causes,
    ) {
        let same_brokers = &tracker.same_brokers;
        self.cables.record(&entry.event);
        self.twins.record(entry, system, causes);
        if entry.event.is_command() {
            self.last_command = Some(entry.at);
        }
        match &entry.event {
            // A client of the console may leave the system before its last packets are reported.
            Event::Packet(event)
                if system.is_users_client(&event.connection)
                    || self.accepted.contains_key(&event.connection.number) =>
            {
                if let Some(tracked) = tracker.connection(event.connection.number) {
                    self.packet(entry.at, event, tracked, transition, causes);
                }
            }
            Event::ConnectionEnded { connection, reason } => {
                self.end(entry.at, connection, reason, system, causes);
            }
            Event::Broker { board, event: broker::Event::Disconnected { client, reason } }
                if !matches!(Ending::parse(reason), Some(Ending::TakenOver | Ending::Shutdown)) =>
            {
                let session = SessionKey {
                    broker: same_brokers.broker(&Endpoint::Board(board.clone())),
                    client: client.clone(),
                };
                for followed in
                    self.all.values_mut().filter(|followed| followed.client.session == session)
                {
                    followed.disconnect_reason = Some(reason.clone());
                }
            }
            Event::Cable { .. } => self.last_cable_command = Some(entry.at),
            Event::Node { node, action } => {
                self.record_node_action(entry.at, node, *action, system);
            }
            Event::Power { board, on: false } => {
                self.restart(entry.at, Endpoint::Board(board.clone()), system);
            }
            Event::Broker { board, event: broker::Event::Dropped { message: None, topic, .. } } => {
                self.retained.remove(&same_brokers.broker(&Endpoint::Board(board.clone())), topic);
            }
            // A gap in the trace may hide the very packet that a client seems to have omitted.
            Event::Missed { .. } => self.forget_expectations(),
            Event::Fresh => {
                self.all.clear();
                self.frozen.clear();
                self.forget_expectations();
            }
            _ => {}
        }
    }

    /// Begins the search for mistakes anew. The clients, their connections and the faults stay.
    fn forget_expectations(&mut self) {
        let Self { mut all, mut accepted, addresses, cables, frozen, .. } = std::mem::take(self);
        for followed in all.values_mut() {
            *followed = FollowedClient::new(followed.client.clone());
        }
        accepted.retain(|_, key| all.contains_key(key));
        *self = Self { all, accepted, addresses, cables, frozen, ..Self::default() };
    }

    fn record_node_action(
        &mut self,
        at: Duration,
        node: &NodeName,
        action: Action,
        system: &SystemFacts,
    ) {
        if action == Action::Freeze {
            self.frozen.insert(node.to_string());
            return;
        }
        self.frozen.remove(node.as_str());
        let broker = Endpoint::Board(twinboard_configuration::system::HostName::new(node.as_str()));
        match action {
            Action::Stop | Action::Kill | Action::Restart => self.restart(at, broker, system),
            Action::Start | Action::Freeze | Action::Thaw => {}
        }
    }

    /// Records that a broker has ended or restarts, which may cost its retained messages.
    fn restart(&mut self, at: Duration, broker: Endpoint, system: &SystemFacts) {
        let has_persistence =
            broker.as_board().is_none_or(|board| !system.without_persistence.contains(board));
        self.retained.restart(&broker, has_persistence);
        self.wills.restart(&broker);
        self.twins.broker_ended(&broker);
        if self.iter().any(|client| client.session.broker == broker) {
            self.restarts.insert(broker, at);
        }
    }

    /// Notes that a program is a new process, which knows nothing of its earlier state.
    fn program_started(&mut self, program: &NodeName, causes: &mut Causes) {
        self.reads.forget(program);
        for followed in self.all.values_mut().filter(|followed| followed.client.belongs_to(program))
        {
            if let Some(old) = followed.client.connection {
                self.takeovers.note_end(old);
            }
            followed.client.has_started_clean = false;
            followed.restoring.started();
            causes.outdate(|_, session| *session == followed.client.session);
        }
    }

    /// A broker has published a will, which its subscribers can miss like any other message.
    pub(super) fn will(&mut self, at: Duration, will: &Accepted<'_>) {
        for followed in self.all.values_mut() {
            let session = &followed.client.session;
            if session.broker == will.publisher.broker && session != will.publisher {
                followed.subscribing.message(&followed.client, at, will);
            }
        }
    }

    /// A broker has accepted a message, from any client or bridge.
    pub(super) fn message(&mut self, entry: &Entry, message: &Accepted<'_>, system: &SystemFacts) {
        if self.all.is_empty() {
            return;
        }
        let broker = &message.publisher.broker;
        let Accepted { topic, publish, .. } = message;
        let is_at_rumqttd = system.is_rumqttd(broker);
        if is_at_rumqttd && rumqttd::check_message(topic, &publish.payload, publish.qos).is_err() {
            return;
        }
        for followed in
            self.all.values_mut().filter(|followed| followed.client.session.broker == *broker)
        {
            followed.subscribing.message(&followed.client, entry.at, message);
            followed.retaining.message(message);
        }
        self.wills.message(message);
        if message.publish.retain {
            self.retained.insert(entry, message);
        } else if is_at_rumqttd && publish.payload.is_empty() {
            self.retained.remove(broker, topic);
        }
    }

    fn packet(
        &mut self,
        at: Duration,
        event: &PacketEvent,
        tracked: &TrackedConnection,
        transition: Option<&Transition>,
        causes: &mut Causes,
    ) {
        let Some(packet) = event.packet() else { return };
        let number = event.connection.number;
        if !matches!(packet, Packet::PingReq | Packet::PingResp) {
            self.last_packet = Some(at);
        }
        if matches!(packet, Packet::Disconnect(_)) && event.direction == Direction::Out {
            self.closed_by_client(at, number, causes);
        }
        match (packet, transition) {
            // Packets between CONNECT and CONNACK are put aside, and replayed if the client is
            // accepted.
            (Packet::Connect(_), Some(Transition::Connect)) if tracked.connack.is_none() => {
                self.early.insert(number, Vec::new());
            }
            (Packet::ConnAck(answer), Some(Transition::ConnAck)) => {
                if let Some(early) = self.early.remove(&number)
                    && tracked.is_accepted
                {
                    self.accept(at, tracked, answer, causes);
                    for event in &early {
                        self.packet(at, event, tracked, None, causes);
                    }
                }
            }
            _ => {
                if let Some(early) = self.early.get_mut(&number) {
                    if early.len() < MAX_EARLY_PACKETS {
                        early.push(event.clone());
                    }
                } else if let Some(followed) =
                    self.accepted.get(&number).and_then(|key| self.all.get_mut(key))
                {
                    if matches!(
                        packet,
                        Packet::SubAck(_) | Packet::Unsubscribe(_) | Packet::UnsubAck(_)
                    ) {
                        followed.client.subscriptions = first_subscriptions(tracked);
                    }
                    let Self { retained, reads, .. } = self;
                    followed.packet(at, event, transition, retained, reads, causes);
                }
            }
        }
    }

    /// Records that a broker has accepted a connection, of a new client or of one that returns.
    fn accept(
        &mut self,
        at: Duration,
        tracked: &TrackedConnection,
        answer: &ConnAck,
        causes: &mut Causes,
    ) {
        let connection = &tracked.ends;
        let address = self.addresses.get(&connection.number).copied();
        let new = Client::new(at, tracked, address);
        let same_session = self.all.iter().find(|(_, old)| old.client.session == new.session);
        let returning = same_session
            .or_else(|| self.all.iter().rfind(|(_, old)| old.client.continues_as(&new)));
        let key = returning.map_or(connection.number, |(key, _)| *key);
        // Clients without an id look alike, so none of several is known to have had any subscription.
        let alike =
            self.all.values_mut().filter(|old| new.is_anonymous() && old.client.continues_as(&new));
        let alike: Vec<_> = alike.collect();
        if alike.len() > 1 {
            for old in alike {
                old.client.subscriptions = Arc::default();
            }
        }
        if !self.all.contains_key(&key) && !self.make_room(causes) {
            return;
        }
        let followed = self.all.entry(key).or_insert_with(|| FollowedClient::new(new.clone()));
        if let Some(old) = followed.client.connection
            && old != connection.number
        {
            // This is a takeover. If it ends the old session, the broker publishes its will.
            self.accepted.remove(&old);
            if !answer.session_present && !followed.client.has_left {
                self.wills.publish(&followed.client);
            }
        }
        followed.disconnect_reason = None;
        self.accepted.insert(connection.number, key);
        let is_resumed = !tracked.is_new_session();
        followed.subscribing.connect(&followed.client, &new, is_resumed);
        followed.publishing.connect(&followed.client, answer, is_resumed, causes);
        followed.retaining.connect(&followed.client);
        followed.restoring.connect(&followed.client, at);
        followed.hang_ups.connect(is_resumed);
        causes.rename(&followed.client.session, &new.session);
        followed.client.reconnect(new);
    }

    /// If the table is full, forgets the client that was disconnected first. Returns whether there
    /// is room for a new client.
    fn make_room(&mut self, causes: &mut Causes) -> bool {
        if self.all.len() < MAX_CLIENTS {
            return true;
        }
        let offline = self.all.iter().filter(|(_, followed)| followed.client.connection.is_none());
        let Some((&oldest, _)) = offline.min_by_key(|(_, followed)| followed.client.since) else {
            return false;
        };
        if let Some(mut gone) = self.all.remove(&oldest) {
            gone.publishing.abandon(&gone.client, causes);
        }
        true
    }

    /// Records the end of a connection, and reports what its client has omitted on it.
    fn end(
        &mut self,
        at: Duration,
        connection: &Connection,
        reason: &str,
        system: &SystemFacts,
        causes: &mut Causes,
    ) {
        self.addresses.remove(&connection.number);
        self.early.remove(&connection.number);
        let is_by_client =
            self.takeovers.end(connection.number, reason != cable::CLOSED_BY_TARGET, causes);
        let is_by_broker =
            !is_by_client && [cable::CLOSED_BY_BOTH, cable::CLOSED_BY_TARGET].contains(&reason);
        if system.is_users_client(connection) {
            self.doubt_last_retained(at, connection.number);
        }
        let Some(key) = self.accepted.remove(&connection.number) else { return };
        let is_by_lab = self.last_command.is_some_and(|command| at < command + COMMAND_EFFECT);
        let Some(followed) = self.all.get(&key) else { return };
        let is_disturbed = self.is_disturbed(&followed.client);
        let Some(followed) = self.all.get_mut(&key) else { return };
        // The time since a command is no proof that the client has omitted something.
        let until = if is_by_lab { self.last_command.unwrap_or(at) } else { at };
        if is_disturbed {
            followed.restoring.interrupted();
        } else {
            followed.add_absences(until, &self.wills, system, causes);
        }
        // After a fault, its last packets may not have arrived.
        if is_by_broker
            && !is_disturbed
            && !is_by_lab
            && self.last_command <= Some(followed.client.last_sent)
        {
            presence::report_drop(
                &followed.client,
                at,
                followed.disconnect_reason.as_deref(),
                causes,
            );
        }
        let last_restart = self.restarts.get(&followed.client.session.broker);
        let has_broker_ended = last_restart.is_some_and(|at| *at >= followed.client.since);
        if !followed.client.has_left && !has_broker_ended {
            self.wills.publish(&followed.client);
        }
        let board = followed.client.session.broker.as_board();
        let limit = board.and_then(|board| system.packet_limits.get(board)).copied();
        let is_explained = is_by_lab || is_disturbed || followed.hang_ups.has_hung_up;
        followed.publishing.end(&followed.client, at, is_explained, limit, causes);
        followed.subscribing.end();
        followed.retaining.end();
        followed.client.connection = None;
        followed.client.since = at;
    }

    /// Expects nobody to get the last retained messages of a connection that ends right after a command
    /// for a cable. The broker may have closed it long before, while a silent cable held them back.
    fn doubt_last_retained(&mut self, at: Duration, connection: u64) {
        let since = at.saturating_sub(LOST_AFTER);
        if self.last_cable_command < Some(since) {
            return;
        }
        for topic in self.retained.doubt(connection, since) {
            self.all.values_mut().for_each(|followed| followed.retaining.excuse(&topic));
        }
    }

    /// Whether its packets may be missing because of a fault.
    fn is_disturbed(&self, client: &Client) -> bool {
        self.is_part_disturbed(client.cable.as_str())
            || self.is_part_disturbed(client.session.broker.name())
    }

    /// Whether the node with this name is frozen, or the cable with this name has a fault.
    fn is_part_disturbed(&self, name: &str) -> bool {
        self.frozen.contains(name) || self.cables.is_disturbed(name)
    }

    fn keeps_hanging_up(&self, session: &SessionKey, now: Duration) -> bool {
        self.all.values().any(|FollowedClient { client, hang_ups, .. }| {
            client.session == *session && !hang_ups.is_over(client, now)
        })
    }

    /// Adds the mistakes that a later packet may still take back.
    pub(super) fn add_open(&self, now: Duration, system: &SystemFacts, causes: &mut Causes) {
        self.takeovers.add_open(causes);
        causes.outdate(|cause, session| cause.is_twin() && !self.twins.has_twin(session, now));
        causes.outdate(|cause, session| {
            cause == Cause::HangsUpAtPubrel && !self.keeps_hanging_up(session, now)
        });
        presence::add_abandoned(&self.iter(), causes);
        for followed in self.all.values().filter(|followed| !self.is_disturbed(&followed.client)) {
            followed.publishing.add_open(&followed.client, now, causes);
            if followed.client.connection.is_some() {
                followed.add_absences(now, &self.wills, system, causes);
            }
        }
    }
}

impl FollowedClient {
    fn new(client: Client) -> Self {
        Self {
            client,
            subscribing: Subscribing::default(),
            publishing: Publishing::default(),
            retaining: Retaining::default(),
            restoring: Restoring::default(),
            hang_ups: HangUps::default(),
            disconnect_reason: None,
        }
    }

    /// Adds what has not happened on the present connection, although there was time for it.
    fn add_absences(
        &self,
        now: Duration,
        wills: &RetainedWills,
        system: &SystemFacts,
        causes: &mut Causes,
    ) {
        wills.add_stale(&self.client, now, causes);
        presence::add_unacknowledged(&self.client, now, causes);
        self.subscribing.add_absences(&self.client, now, causes);
        let is_at_rumqttd = system.is_rumqttd(&self.client.session.broker);
        self.retaining.add_absences(&self.client, now, is_at_rumqttd, causes);
    }

    /// A packet of its accepted connection.
    fn packet(
        &mut self,
        at: Duration,
        event: &PacketEvent,
        transition: Option<&Transition>,
        retained: &mut RetainedTable,
        reads: &mut Reads,
        causes: &mut Causes,
    ) {
        let Some(packet) = event.packet() else { return };
        let Self { client, subscribing, publishing, retaining, restoring, hang_ups, .. } = self;
        let is_sent = event.direction == Direction::Out;
        // What a fault has taken from the client is not its mistake.
        if !is_sent && !event.outcome.arrived() {
            publishing.lost(packet);
            if let Some(topic) = event.topic() {
                retaining.excuse(topic);
            }
            return;
        }
        client.packet(at, event, packet);
        hang_ups.packet(at, event, packet);
        publishing.packet(client, at, event, packet, causes);
        match (packet, event.topic()) {
            (Packet::Subscribe(request), _) => subscribing.subscribe(request),
            (Packet::SubAck(answers), _) => {
                if let Some(Transition::Answer(request)) = transition
                    && let Packet::Subscribe(request) = &**request
                {
                    let mut new: Vec<_> = granted(request, answers).collect();
                    new.retain(|(filter, _)| client.subscriptions.contains_key(filter));
                    retaining.subscribed(at, &new, retained.of(&client.session.broker));
                }
            }
            (Packet::Unsubscribe(_), _) => retaining.end(),
            (Packet::PubAck(ack) | Packet::PubRec(ack), Some(topic))
                if !is_sent && ack.reason.is_error() =>
            {
                retained.remove(&client.session.broker, topic);
            }
            (Packet::PubAck(_) | Packet::PubRec(_), Some(topic)) if !is_sent => {
                retained.confirm(&client.session.broker, topic);
            }
            (Packet::Publish(publish), Some(topic)) if is_sent => {
                subscribing.publish();
                let retained = retained.get(&client.session.broker, topic);
                let message = Sighting { at, topic, publish, retained };
                restoring.publish(client, &message, reads, causes);
            }
            (Packet::Publish(publish), Some(topic)) if !event.repeated => {
                subscribing.receive(client, at, topic, publish, causes);
                retaining.receive(client, at, topic, publish, causes);
                let retained = retained.get(&client.session.broker, topic);
                let message = Sighting { at, topic, publish, retained };
                restoring.receive(client, &message, reads, causes);
            }
            _ => {}
        }
    }
}

impl Client {
    /// Reports a mistake of this client. `predicate` is the rest of a sentence that begins with its
    /// name.
    fn report(&self, causes: &mut Causes, cause: Cause, predicate: impl FnOnce() -> String) {
        causes.add(cause, &self.session, || format!("{} {}", self.subject(), predicate()));
    }
}
