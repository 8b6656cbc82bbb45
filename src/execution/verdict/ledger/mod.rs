//! The *ledger* records which broker owes which [`Message`] to which session, as a [`Delivery`]. It
//! judges by the packets on cables, so it works for every engine. The events of native brokers and
//! the facts of the trace add what no packet shows.
//!
//! ```text
//! trace ---> Ledger::record(entry)
//!              |  PUBLISH to a broker: adds a message, with a delivery to each subscribed session.
//!              |                       The acknowledgement makes the broker responsible for it.
//!              |  PUBLISH by a broker: sends a delivery. It is found by its order and content, or
//!              |                       from the events of a native broker.
//!              v
//!            messages, deliveries, anomalies ---> verdict, journeys, account
//! ```
//!
//! The PUBLISH of a bridge is both, so the path of a message through many brokers is known. The
//! ledger does not decide what is a breach.
//!
//! Its state is in parts that keep their fields private. A method of `Ledger` is for what needs
//! several of them. A `u64` that names a connection or an entry is its number in the trace.

mod account;
mod anomalies;
mod bridges;
mod broker_events;
mod broker_state;
mod brokers;
mod connections;
mod delivery_status;
mod doubts;
mod facts;
mod filter_index;
mod handshakes;
mod incoming;
mod journey_log;
pub(super) mod journeys;
mod loops;
mod loss_causes;
mod message;
mod outgoing;
mod pairs;
mod queue;
mod resends;
mod restarts;
mod routing;
mod rumqttd;
mod session;
mod subscriptions;
mod transit;
mod unread;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub use super::tracker::{SameBrokers, SessionKey};
pub use anomalies::{Anomalies, Anomaly, Loop};
pub use broker_state::BrokerState;
pub use delivery_status::DeliveryStatus;
pub use message::{Delivery, DeliveryProgress, Message, MessageKey, Publisher};
pub use outgoing::wrong_delivery::WrongDeliveryKind;
pub use session::Session;

pub(crate) use self::facts::Totals;
pub(crate) use self::journeys::Publication;
pub(crate) use self::transit::Transit;

use twinboard_configuration::system::{self, CableName, NodeName};
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::broker::http::is_for_bridge;
use twinboard_messaging::mqtt::{ClientId, Topic};
use twinboard_messaging::program;
use twinboard_messaging::program::fence::is_fence;

use self::account::Book;
use self::anomalies::CappedList;
use self::bridges::Bridges;
use self::broker_events::assigned_ids::AssignedIds;
use self::brokers::Brokers;
use self::doubts::Doubts;
use self::journey_log::{RecordedJourneys, Recorder};
use self::journeys::Journeys;
use self::message::Messages;
use self::pairs::log::Pair;
use self::restarts::log::RestartLog;
use self::rumqttd::RumqttdLog;
use self::session::OutgoingRules;
use self::unread::UnreadPackets;
use crate::trace::fact::{Fact, SystemFacts};
use crate::trace::wall_clock::WallClock;
use crate::trace::{BridgeFacts, Endpoint, Entry, EntryLog, Event};
use crate::verdict::account::Account;
use crate::verdict::causes::{Causes, Diagnosis};
use crate::verdict::clients::Clients;
use crate::verdict::protocol::ProtocolChecker;
use crate::verdict::quirks::Quirk;
use crate::verdict::refusals::Refusals;
use crate::verdict::tracker::{TrackedConnection, Tracker, Transition};
use crate::verdict::{Counts, Verdict};

/// The state of all brokers, sessions and messages. See the module.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    entries: EntryLog,
    now: Duration,
    /// Only for showing times. The verdict does not depend on it.
    pub wall_clock: WallClock,
    pub(super) system: Arc<SystemFacts>,
    protocol: ProtocolChecker,
    brokers: Brokers,
    bridges: Arc<Bridges>,
    messages: Messages,
    journeys: RecordedJourneys,
    book: Book,
    assigned_ids: AssignedIds,
    /// The starts and ends of brokers, and what they have lost.
    restarts: RestartLog,
    pairs: BTreeMap<Endpoint, Pair>,
    retained_set_aside: CappedList<Message>,
    /// The packets that have passed their cable, but that the receiver has not read.
    unread: UnreadPackets,
    /// The messages that a broker may or may not still have.
    doubts: Doubts,
    resends: resends::Resends,
    rumqttd: RumqttdLog,
    refusals: Refusals,
    /// The user's own clients.
    pub(crate) clients: Clients,
    /// Duplicates, loops, forgotten sessions and the like.
    anomalies: Anomalies,
    /// The explanations for the user, such as "two clients have the same id".
    causes: Causes,
    counts: Counts,
    /// How many of the deliveries without a PUBLISH of a client are known to be will messages.
    pub(super) sent_wills: u64,
    pub(crate) totals: Arc<Totals>,
    /// The final verdict and account with the number of their entry, until a command follows.
    conclusion: Option<(u64, Arc<Verdict>, Arc<Account>)>,
    /// The newest message that came back to its broker, and how often it was there.
    last_return: Option<(MessageKey, u32)>,
}

impl Ledger {
    /// Records the next entry of the trace.
    pub fn record(&mut self, entry: &Arc<Entry>) {
        let entry = &self.as_received(entry);
        self.entries.push(entry);
        self.journeys.forget_before(self.entries.first_number());
        self.advance_time(entry.at);
        self.follow(entry);
    }

    fn follow(&mut self, entry: &Arc<Entry>) {
        // The programs of a board end with its power, and the trace has no entries for that.
        if let Event::Power { board, on: false } = &entry.event {
            for node in self.system.programs.get(board).cloned().unwrap_or_default() {
                let event = Event::Node { node, action: system::Action::Kill };
                self.follow(&Arc::new(Entry { event, ..Entry::clone(entry) }));
            }
        }
        self.prepare_account(entry);
        if let Some(fact) = entry.event.fact() {
            return self.record_fact(fact.clone(), entry);
        }
        let transition = self.protocol.follow(entry);
        self.clients.record(
            entry,
            &self.protocol.tracker,
            transition.as_ref(),
            &self.system,
            &mut self.causes,
        );
        self.refusals.record(entry, &self.protocol, &self.system, &mut self.causes);
        match &entry.event {
            Event::Packet(event) => self.record_packet(entry, event, transition),
            Event::ConnectionEnded { .. } => {
                if let Some(Transition::Ended(connection)) = transition {
                    let has_will = self.has_will(&connection);
                    self.connection_ended(&connection, entry.at);
                    if has_will {
                        self.infer_will(&connection, entry);
                    }
                }
            }
            Event::Broker { board, event } => {
                let broker = self.broker_of(&Endpoint::Board(board.clone()));
                self.follow_presence(board, event);
                self.assigned_ids.follow(&broker, event, &self.protocol.tracker);
                Recorder::of(self).follow_broker_event(&broker, event, entry);
                self.record_broker_event(&broker, event, entry);
                self.doubt_last_messages(board, &broker, event);
            }
            Event::Program { program, event: program::Event::Ignored { topic, reason } } => {
                self.record_ignored_message(program, topic, reason);
            }
            Event::EngineDrops { board, client } => {
                let broker = Endpoint::Board(board.clone());
                let client = client.clone();
                self.session(&SessionKey { broker, client }).drops_messages = true;
            }
            Event::Missed { packets } => {
                self.counts.missed += packets;
                self.forget_pending();
            }
            Event::Cable { .. }
            | Event::Node { .. }
            | Event::Bridge { .. }
            | Event::Disk { .. }
            | Event::Power { .. } => {
                match &entry.event {
                    Event::Cable { cable, .. } => self.update_queues_through(cable),
                    _ => self.update_all_queues(),
                }
                self.conclusion = None;
                self.restarts.follow_command(&entry.event);
                if let Event::Node { node, action } = &entry.event {
                    self.follow_freezing(node, *action);
                    self.unread.follow_freezing(node, *action, entry.number);
                }
            }
            // The whole system starts again without its data.
            Event::Fresh => {
                let Self { bridges, brokers, protocol, clients, system, wall_clock, .. } =
                    std::mem::take(self);
                *self = Self {
                    brokers: brokers.into_fresh(),
                    clients,
                    protocol,
                    system,
                    wall_clock,
                    ..Self::default()
                };
                self.set_bridges(&bridges.configured);
            }
            Event::Bridges(bridges) => {
                let before = Arc::clone(&self.bridges);
                self.excuse_stopped_brokers();
                self.set_bridges(bridges);
                if before.configured != self.bridges.configured {
                    self.suspend_interests_for_edit();
                }
            }
            Event::AccessLists(lists) => self.brokers.set_access_lists(lists),
            _ => {}
        }
    }

    /// Takes the place of [`Self::record`] where no verdict is needed. It follows only what tells
    /// whether a client at an external broker has a twin, so the ledger does not grow.
    pub(crate) fn follow_connections(&mut self, entry: &Arc<Entry>) {
        self.advance_time(entry.at);
        match entry.event.fact() {
            Some(
                fact @ (Fact::System(_) | Fact::Attempts { .. } | Fact::ClosedByClient { .. }),
            ) => {
                self.record_fact(fact.clone(), entry);
            }
            Some(_) => {}
            None => self.clients.twins.record(entry, &self.system, &mut self.causes),
        }
    }

    /// The system has been changed, so a broker that is not running may start again without its
    /// sessions. A broker that goes on running has no reason to forget anything.
    fn excuse_stopped_brokers(&mut self) {
        for (name, broker) in self.brokers.iter_mut() {
            let is_running = name.as_board().is_some_and(|board| self.restarts.is_running(board));
            if !is_running {
                for session in broker.sessions.values_mut() {
                    session.may_be_forgotten = true;
                }
            }
        }
    }

    /// Records that a built-in program has ignored a message, as a mistake of its publisher.
    fn record_ignored_message(&mut self, program: &NodeName, topic: &str, reason: &str) {
        // A tally shows any text, although it counts only numbers.
        if self.system.subscribers.get(program).is_some_and(|it| it.is_tally) {
            return;
        }
        let (session, from) = match self.find_ignored_message(topic) {
            // An empty message is meant to delete the retained one.
            Some(message) if message.payload.is_empty() => return,
            Some(message) => {
                (message.publisher_key(), format!(" from `{}`", message.publisher.client))
            }
            None => {
                let broker = Endpoint::Program(program.clone());
                (SessionKey { broker, client: ClientId::new(program.as_str()) }, String::new())
            }
        };
        self.causes.add_ignored(program, &session, || {
            format!("`{program}` ignored a message{from} on {topic}: {reason}")
        });
    }

    /// Guesses which message on this topic a program has ignored. Returns it as its client has
    /// published it, before any bridge.
    fn find_ignored_message(&self, topic: &str) -> Option<&Message> {
        /// How many of the newest messages are searched.
        const RECENT: usize = 100;
        let recent = self.messages.iter().rev().take(RECENT);
        let originals: Vec<_> = recent
            .filter(|message| message.topic.as_str() == topic)
            .map(|message| {
                message.original.and_then(|key| self.messages.get(key)).unwrap_or(message)
            })
            .collect();
        // A built-in program may have published its own state again since.
        let from_user = originals.iter().find(|message| {
            self.clients.iter().any(|client| client.session == message.publisher_key())
        });
        from_user.or(originals.first()).copied()
    }

    fn find_session(&self, key: &SessionKey) -> Option<&Session> {
        self.brokers.find_session(key)
    }

    fn is_online(&self, key: &SessionKey) -> bool {
        self.find_session(key).is_some_and(Session::is_online)
    }

    /// The connection of a session, while its cable shows that as open.
    fn connection_of(&self, key: &SessionKey) -> Option<&TrackedConnection> {
        self.tracker().connection(self.find_session(key)?.connection?)
    }

    /// Returns a session, and adds it if it is not known.
    fn session(&mut self, key: &SessionKey) -> &mut Session {
        self.brokers.session(key)
    }

    fn is_in_memory(&self, broker: &Endpoint) -> bool {
        broker.as_board().is_some_and(|board| self.system.without_persistence.contains(board))
    }

    fn saves_nothing(&self, broker: &Endpoint) -> bool {
        self.is_in_memory(broker) || self.has_quirk(broker, Quirk::NoDisk)
    }

    /// Whether a broker is taken to forward a QoS 2 message only at its PUBREL, as mosquitto does.
    fn forwards_at_pubrel(&self, broker: &Endpoint) -> bool {
        !self.brokers.reports(broker) && !self.has_quirk(broker, Quirk::SavesWithoutEvents)
    }

    pub(super) fn has_quirk(&self, broker: &Endpoint, quirk: Quirk) -> bool {
        self.system.has_quirk(broker, quirk)
    }

    /// The reasons why something does not work as its owner expects, each in words.
    pub fn diagnoses(&self) -> Vec<Diagnosis> {
        let mut causes = self.causes.clone();
        self.clients.add_open(self.now, &self.system, &mut causes);
        self.add_loss_causes(&mut causes);
        self.add_rumqttd_violations(&mut causes);
        self.totals.add_causes(&mut causes);
        causes.into_diagnoses()
    }

    /// Replaces the known bridges. Each has a session at its own broker, which no CONNECT opens, so
    /// those sessions begin and end here.
    fn set_bridges(&mut self, bridges: &[BridgeFacts]) {
        let staying: BTreeSet<_> = bridges.iter().map(BridgeFacts::local_key).collect();
        for old in &std::mem::take(&mut self.bridges).all {
            let session = old.local_key();
            if !staying.contains(&session) {
                self.session(&session).rules = None;
                self.end_session(&session, false);
            }
        }
        let with_remote = |bridge: &BridgeFacts, remote: &Endpoint| BridgeFacts {
            local: self.broker_of(&bridge.local),
            remote: self.broker_of(remote),
            ..bridge.clone()
        };
        let present = bridges.iter().map(|bridge| {
            let connections = self.tracker().connections();
            let dialled = connections.filter(|it| it.is_accepted && it.ends.cable == bridge.cable);
            with_remote(bridge, dialled.last().map_or(&bridge.remote, |it| &it.session.broker))
        });
        let configured = bridges.iter().map(|bridge| with_remote(bridge, &bridge.remote));
        self.bridges = Arc::new(Bridges::new(present.collect(), configured.collect()));
        for (index, bridge) in Arc::clone(&self.bridges).all.iter().enumerate() {
            let is_native = self.brokers.reports(&bridge.local);
            let session = self.brokers.session(&bridge.local_key());
            let before = session.rules.replace(OutgoingRules::of(bridge));
            session.persistent = bridge.persistent;
            // A retained message that has gone to one address is sent to the others, too.
            session.may_resend_retained |= bridge.remote != self.bridges.configured[index].remote;
            if before.is_some() && before != session.rules {
                // The bridge sends all retained messages again.
                session.may_resend_retained = true;
                // A native broker sends what waits as it has queued it. Another may choose a new
                // topic, or none.
                if !is_native {
                    session.forget_pending(&mut self.messages, self.now);
                }
            }
        }
        self.brokers.index_subscribers();
        self.follow_new_ways();
    }

    /// The broker that an endpoint counts as: see [`SameBrokers`].
    pub fn broker_of(&self, endpoint: &Endpoint) -> Endpoint {
        self.tracker().same_brokers.broker(endpoint)
    }

    pub(crate) fn tracker(&self) -> &Tracker {
        &self.protocol.tracker
    }

    /// Whether the access list of its broker lets a client do this, if the list is known. Bridges
    /// have no limits at their own broker.
    fn may(&self, client: &SessionKey, action: Action, topic: &Topic) -> bool {
        let session = self.find_session(client);
        let acl = match session.and_then(|session| session.acl_port) {
            // Such a broker reports what it refuses.
            Some(_) if self.brokers.reports(&client.broker) => None,
            Some(port) => self.system.listener_acl(&client.broker, port),
            None => self.brokers.access_list(&client.broker),
        };
        let Some(acl) = acl else { return true };
        let user = session.and_then(|session| session.user.as_deref());
        acl.allows(action, topic, &client.client, user) || self.bridges.local(client).is_some()
    }

    /// Sets the time, if no entry did.
    pub fn advance_time(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    /// The time of the newest entry, or the later one of [`Self::advance_time`].
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Whether the trace has no missing packets. If it has, new breaches are not certain.
    pub fn saw_all_packets(&self) -> bool {
        self.counts.missed == 0
    }

    /// Counts a message with QoS 0 that has not arrived, unless brokers or programs have sent it
    /// for their own purposes.
    fn count_lost_on_the_way(&mut self, topic: &Topic) {
        let is_internal = is_brokers_own(topic) || is_fence(topic.as_str());
        if !is_internal || is_for_bridge(topic) {
            self.counts.lost_on_the_way += 1;
        }
    }

    /// The messages that are remembered, oldest first.
    pub fn messages(&self) -> impl Iterator<Item = &Message> {
        self.messages.iter()
    }

    /// The messages that may still be owed to somebody, oldest first. Some finished messages may be
    /// among them.
    pub fn unfulfilled(&self) -> impl Iterator<Item = &Message> {
        self.messages.unfulfilled()
    }

    /// The unfulfilled messages that do not rest in the queues of offline sessions.
    pub(super) fn awake(&self) -> impl Iterator<Item = &Message> {
        self.messages.awake()
    }

    /// How many deliveries of the others are [waiting](DeliveryStatus::Waiting).
    pub(super) fn resting_deliveries(&self) -> u64 {
        self.messages.resting_deliveries() as u64
    }

    /// Whether all messages since the trace began are remembered.
    pub fn is_complete(&self) -> bool {
        self.messages.is_complete() && self.saw_all_packets()
    }

    /// Returns none if the message is forgotten.
    pub fn message(&self, key: MessageKey) -> Option<&Message> {
        self.messages.get(key)
    }

    pub fn broker(&self, broker: &Endpoint) -> Option<&BrokerState> {
        self.brokers.get(broker)
    }

    pub fn bridges(&self) -> &[BridgeFacts] {
        &self.bridges.all
    }

    /// What was found besides the deliveries.
    pub fn anomalies(&self) -> &Anomalies {
        &self.anomalies
    }

    pub fn protocol(&self) -> &ProtocolChecker {
        &self.protocol
    }

    /// What was counted while the trace was read, also of forgotten messages. Breaches and
    /// unfinished deliveries are not in it.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The retained messages that a split brain has cost, besides those with a lost delivery.
    pub fn retained_set_aside(&self) -> &CappedList<Message> {
        &self.retained_set_aside
    }

    /// Whether what a broker got with the entry of this number has been erased or replaced since.
    pub(super) fn is_erased_since(&self, broker: &Endpoint, entry: u64) -> bool {
        self.restarts.is_erased_since(broker, entry)
    }

    /// Whether a broker has ended after the entry with this number.
    pub(super) fn has_ended_since(&self, broker: &Endpoint, entry: u64) -> bool {
        self.restarts.has_ended_since(broker, entry)
    }

    pub fn journeys(&self) -> Journeys {
        Journeys::of(self)
    }

    /// The last trace entries.
    pub fn entries(&self) -> &EntryLog {
        &self.entries
    }

    /// If a message came back to its broker since the last call: the cable of the bridge that
    /// brought it, its topic there, and how often it was there.
    pub fn take_return(&mut self) -> Option<(&CableName, &Topic, u32)> {
        let (message, passes) = self.last_return.take()?;
        let message = self.messages.get(message)?;
        let (_, cable) = self.behind_bridge(&message.publisher_key())?;
        Some((cable, &message.topic, passes))
    }

    /// If a session belongs to a bridge: the broker at the other end, and the bridge's cable.
    pub fn behind_bridge(&self, session: &SessionKey) -> Option<(&Endpoint, &CableName)> {
        self.bridges
            .of(session)
            .find_map(|bridge| Some((bridge.other_end(session)?, &bridge.cable)))
    }

    /// The open connections on which a packet was dropped, with their cables. A handshake may be
    /// stalled there.
    pub fn stalled(&self) -> impl Iterator<Item = (u64, &CableName)> {
        let stalled = self.tracker().connections().filter(|connection| connection.dropped);
        stalled.map(|connection| (connection.ends.number, &connection.ends.cable))
    }
}

/// Whether a topic belongs to the brokers themselves. Others that begin with `$`, such as `$aws/…`,
/// are judged as any topic.
fn is_brokers_own(topic: &Topic) -> bool {
    const OWN: [&str; 8] =
        ["$SYS", "$CONTROL", "$share", "$bridge", "$cluster", "$health", "$retained", "$standby"];
    topic.is_dollar() && topic.levels().next().is_some_and(|first| OWN.contains(&first))
}
