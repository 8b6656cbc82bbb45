//! Records what [`journeys`](super::journeys) needs besides the ledger's messages: which journey
//! each PUBLISH belongs to, why a delivery had to wait, and what no broker owes, such as will
//! messages and the copies of retained messages. Nothing here decides whether a promise was kept.

mod recorder;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

pub(super) use self::recorder::Recorder;

use twinboard_configuration::system::NodeName;
use twinboard_messaging::broker::MessageId;
use twinboard_messaging::broker::inventory::PayloadDigest;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{ClientId, PacketId, QoS, Topic};

use super::SessionKey;
use super::bridges::Bridges;
use super::message::{Delivery, Message, MessageKey};
use super::outgoing::PublishPacket;
use super::session::DeliveryKey;
use crate::trace::{Connection, Endpoint, Entry, PacketEvent};
use crate::verdict::journey::{HopState, JourneyKey, Loss, Origin, Refusal};
use crate::verdict::shared_map::SharedMap;

/// The limit for each table of things that may never be looked up.
const MAX_WAITING: usize = 1_000;

/// The recorded data of all journeys. Each snapshot has a cheap copy of it.
#[derive(Debug, Clone, Default)]
pub(super) struct JourneyLog {
    /// The record of each journey, by its key.
    pub records: SharedMap<Arc<JourneyRecord>>,
    /// The journey of each PUBLISH, and of each event in which a native broker publishes or drops a
    /// message; by the number of the entry.
    pub tags: SharedMap<Tag>,
    /// The journey of each message of the ledger, by the key of the message.
    pub of_message: SharedMap<JourneyKey>,
    /// The topics on which a will message has been published.
    pub will_topics: Arc<BTreeSet<Topic>>,
    /// By the number of the entry: each PUBLISH that has reached a balancer, but not its client.
    pub at_balancer: SharedMap<()>,
    /// By the number of the connection: the built-in program whose place its client has taken.
    successors: Arc<BTreeMap<u64, NodeName>>,
}

/// What later entries may have to be matched with. Snapshots do not need it.
#[derive(Debug, Clone, Default)]
struct Pending {
    /// The numbers of will messages at native brokers.
    wills: BTreeMap<(MessageId, Endpoint), JourneyKey>,
    /// The newest journeys of will messages, oldest first; for packets that no event identifies.
    recent_wills: VecDeque<JourneyKey>,
    /// When each native broker has finished its last commit. It is noted only while there are
    /// wills.
    last_commits: BTreeMap<Endpoint, Duration>,
    /// The messages with QoS 1 or 2 that have not reached their first broker.
    unsent: BTreeMap<(SessionKey, PacketId), JourneyKey>,
    /// The journeys that began without a message, oldest first. They are forgotten with their
    /// entries.
    loose: VecDeque<JourneyKey>,
    /// The newest packets of [`JourneyLog::at_balancer`].
    to_forward: VecDeque<AwaitedForward>,
}

/// A PUBLISH that a balancer has still to forward to its client.
#[derive(Debug, Clone)]
pub(super) struct AwaitedForward {
    pub entry: Arc<Entry>,
    pub delivery: Option<DeliveryKey>,
    connection: Arc<Connection>,
    payload: PayloadDigest,
}

/// Links a trace entry to its journey.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tag {
    pub journey: JourneyKey,
    /// The entry with which the message came to the broker that sends or reports it; 0 if that is
    /// not known.
    pub came: u64,
}

/// What is recorded of one journey. It holds no payload of a packet, so the limits of the messages
/// and of the entries bound its memory, too.
#[derive(Debug, Clone)]
pub(super) struct JourneyRecord {
    pub origin: Origin,
    pub at: Duration,
    pub topic: Topic,
    /// The bridges as they were when the journey began.
    pub bridges: Arc<Bridges>,
    /// The ledger's message at each broker that the journey has reached.
    pub messages: Vec<MessageKey>,
    pub will: Option<Box<PublishedWill>>,
    /// The entries of the publisher's PUBLISH packets that were lost.
    pub lost_attempts: Vec<u64>,
    /// Whether the publisher will repeat its lost PUBLISH.
    pub is_resent: bool,
    pub copies: Vec<SentCopy>,
    /// The sessions that could not get it at once. Of two notes for one session, the later one
    /// counts.
    pub delays: Vec<Delay>,
    pub refusals: Vec<(MessageKey, Refusal)>,
    /// The messages that a native broker has refused by closing their connection.
    refusals_by_closing: BTreeMap<MessageKey, Refusal>,
    /// The brokers at which it may have had subscribers that the ledger does not know.
    pub uncertain: Vec<Endpoint>,
    pub is_complete: bool,
}

/// A note that a session could not get a message at once, and what happened instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Delay {
    /// `None` for a will message, for which the ledger has no message.
    pub message: Option<MessageKey>,
    pub client: ClientId,
    pub state: HopState,
}

impl JourneyRecord {
    /// The state in the last [`Delay`] of this message and client.
    pub(super) fn last_delay(
        &self,
        message: Option<MessageKey>,
        client: &ClientId,
    ) -> Option<&HopState> {
        let last =
            self.delays.iter().rfind(|delay| delay.message == message && delay.client == *client);
        last.map(|delay| &delay.state)
    }

    /// Why its broker has not accepted a message. It may accept one later, when that is repeated.
    pub(super) fn refusal_of(&self, message: &Message) -> Option<Refusal> {
        let reported =
            self.refusals.iter().find(|(key, _)| *key == message.key && message.number.is_none());
        // With QoS 1 or 2, a closed connection leaves the message with its publisher.
        let by_closing = self.refusal_by_closing(message).filter(|_| message.packet_id.is_none());
        reported.map(|(_, refusal)| *refusal).or(by_closing).or(message.refused.map(Refusal::Code))
    }

    /// Why its broker has closed the connection of a message that it has not accepted since.
    pub(super) fn refusal_by_closing(&self, message: &Message) -> Option<Refusal> {
        let refusal = self.refusals_by_closing.get(&message.key).copied();
        refusal.filter(|_| message.number.is_none() && !message.promised)
    }

    /// Whether its will message waits in the stored queue of a session. It may do so even while
    /// the client is connected, for example at a broker that computes.
    fn is_will_queued_for(&self, session: &SessionKey) -> bool {
        match self.unsent_will(session) {
            Some(HopState::Queued) => true,
            Some(HopState::InFlight) => self.will.iter().any(|it| it.stored_for.contains(session)),
            _ => false,
        }
    }

    /// Why a will message has not been sent to a session; `None` if it has been.
    fn unsent_will(&self, session: &SessionKey) -> Option<&HopState> {
        let is_sent = self.copies.iter().any(|copy| copy.to == *session);
        if is_sent { None } else { self.last_delay(None, &session.client) }
    }
}

/// A will message that a native broker has reported, or that was inferred at another one.
#[derive(Debug, Clone)]
pub(super) struct PublishedWill {
    pub broker: Endpoint,
    pub payload: Bytes,
    pub qos: QoS,
    pub retain: bool,
    /// The sessions that should get it, each with its connection at that time. Their packets are
    /// among the copies.
    pub deliveries: Vec<(Delivery, Option<u64>)>,
    /// The persistent sessions among them that get it with QoS 1 or 2.
    stored_for: BTreeSet<SessionKey>,
}

/// A PUBLISH of a broker that belongs to no delivery.
#[derive(Debug, Clone)]
pub(super) struct SentCopy {
    pub entry: u64,
    /// The message at that broker, if it has one.
    pub message: Option<MessageKey>,
    pub to: SessionKey,
    /// Whether the broker has reported which message this is. Otherwise its content has decided.
    pub is_exact: bool,
}

impl JourneyLog {
    /// The sender or the receiver of a packet. A successor stands for the program whose place it has taken.
    pub(super) fn stand_in(&self, packet: &PacketEvent, end: &Endpoint) -> Endpoint {
        match self.successors.get(&packet.connection.number) {
            Some(program) if *end == packet.connection.dialer => Endpoint::Program(program.clone()),
            _ => end.clone(),
        }
    }

    pub(super) fn key_of(&self, entry: &Entry) -> Option<JourneyKey> {
        Some(self.tags.get(entry.number)?.journey)
    }

    /// Whether an entry is about a will message.
    pub(super) fn is_will(&self, entry: &Entry) -> bool {
        let record = self.key_of(entry).and_then(|key| self.records.get(key.0));
        record.is_some_and(|record| matches!(record.origin, Origin::Will(_)))
    }

    /// The last note on why a client could not get a message at once.
    pub(super) fn delay_of(&self, message: MessageKey, client: &ClientId) -> Option<&HopState> {
        self.record_of(message)?.last_delay(Some(message), client)
    }

    pub(super) fn is_refused_by_closing(&self, message: MessageKey) -> bool {
        self.record_of(message).is_some_and(|it| it.refusals_by_closing.contains_key(&message))
    }

    pub(super) fn record_of(&self, message: MessageKey) -> Option<&JourneyRecord> {
        self.records.get(self.of_message.get(message.0)?.0).map(Arc::as_ref)
    }

    fn record_of_mut(&mut self, message: MessageKey) -> Option<&mut JourneyRecord> {
        self.record_mut(*self.of_message.get(message.0)?)
    }

    fn has_record(&self, key: JourneyKey) -> bool {
        self.records.get(key.0).is_some()
    }

    fn record_mut(&mut self, key: JourneyKey) -> Option<&mut JourneyRecord> {
        self.records.get_mut(key.0).map(Arc::make_mut)
    }

    fn note_will(&mut self, key: JourneyKey, session: &SessionKey, state: HopState) {
        if let Some(record) = self.record_mut(key) {
            record.delays.push(Delay { message: None, client: session.client.clone(), state });
        }
    }

    fn tag(&mut self, entry: &Entry, journey: JourneyKey, came: u64) {
        self.tags.insert(entry.number, Tag { journey, came });
    }
}

/// The part of the ledger that follows journeys.
#[derive(Debug, Clone, Default)]
pub(super) struct RecordedJourneys {
    log: JourneyLog,
    pending: Pending,
    /// Whether the trace says what balancers forward. That of an older version has no facts.
    are_forwards_reported: bool,
}

impl RecordedJourneys {
    pub(super) fn log(&self) -> &JourneyLog {
        &self.log
    }

    /// From now on, the messages of this connection count as those of `program`.
    pub(super) fn note_successor(&mut self, connection: u64, program: NodeName) {
        let successors = Arc::make_mut(&mut self.log.successors);
        if successors.len() == MAX_WAITING {
            successors.pop_first();
        }
        successors.insert(connection, program);
    }

    /// Notes that the trace has facts, which say what balancers forward.
    pub(super) fn expect_forwards(&mut self) {
        self.are_forwards_reported = true;
    }

    /// Removes a message that the ledger has forgotten, and its journey if that has no other
    /// message.
    pub(super) fn forget_message(&mut self, message: MessageKey) {
        let Some(key) = self.log.of_message.remove(message.0) else { return };
        let Some(record) = self.log.record_mut(key) else { return };
        record.messages.retain(|other| *other != message);
        record.is_complete = false;
        if record.messages.is_empty() {
            self.log.records.remove(key.0);
        }
    }

    /// Forgets what belongs to the entries before this one.
    pub(super) fn forget_before(&mut self, first: u64) {
        self.log.tags.forget_before(first);
        self.log.at_balancer.forget_before(first);
        while let Some(key) = self.pending.loose.pop_front_if(|key| key.0 < first) {
            if self.log.records.get(key.0).is_some_and(|record| record.messages.is_empty()) {
                self.log.records.remove(key.0);
            }
        }
    }

    /// Notes the number that a queued will message got when its session moved to another node.
    pub(super) fn move_will(
        &mut self,
        (old_number, old_node): (MessageId, &Endpoint),
        (number, new_node): (MessageId, &Endpoint),
    ) {
        if let Some(&journey) = self.pending.wills.get(&(old_number, old_node.clone())) {
            self.pending.wills.insert((number, new_node.clone()), journey);
        }
    }

    /// The will messages that were queued for a session are lost, except those for which `is_kept`
    /// is true.
    pub(super) fn lose_wills(
        &mut self,
        session: &SessionKey,
        loss: Loss,
        is_kept: impl Fn(MessageId) -> bool,
    ) {
        let wills =
            || self.pending.wills.iter().filter(|((_, broker), _)| *broker == session.broker);
        let kept: BTreeSet<_> = wills()
            .filter(|((number, _), _)| is_kept(*number))
            .map(|(_, journey)| *journey)
            .collect();
        for (_, journey) in wills() {
            let Some(record) = self.log.records.get(journey.0) else { continue };
            let is_in_doubt = record.unsent_will(session) == Some(&HopState::Interrupted);
            if kept.contains(journey) {
                if is_in_doubt {
                    self.log.note_will(*journey, session, HopState::Queued);
                }
            } else if is_in_doubt || record.is_will_queued_for(session) {
                self.log.note_will(*journey, session, HopState::Lost(loss));
            }
        }
    }

    /// A broker has ended. It may not have saved the will messages that it has queued since its
    /// last commit began. A slow disk adds `disk_delay` to each commit.
    pub(super) fn doubt_unsaved_wills(&mut self, broker: &Endpoint, disk_delay: Duration) {
        let last_commit = self.pending.last_commits.get(broker).copied().unwrap_or_default();
        for (_, journey) in self.pending.wills.iter().filter(|((_, at), _)| at == broker) {
            let Some(record) = self.log.records.get(journey.0).cloned() else { continue };
            if record.at.saturating_add(disk_delay) < last_commit {
                continue;
            }
            for (delivery, _) in record.will.iter().flat_map(|will| &will.deliveries) {
                if record.is_will_queued_for(&delivery.to) {
                    self.log.note_will(*journey, &delivery.to, HopState::Interrupted);
                }
            }
        }
    }

    /// Notes why a message does not reach a session.
    pub(super) fn note_hop(&mut self, key: MessageKey, client: &ClientId, state: HopState) {
        if let Some(record) = self.log.record_of_mut(key) {
            record.delays.push(Delay { message: Some(key), client: client.clone(), state });
        }
    }

    pub(super) fn note_refusal_by_closing(&mut self, key: MessageKey, refusal: Refusal) {
        if let Some(record) = self.log.record_of_mut(key) {
            record.refusals_by_closing.insert(key, refusal);
        }
    }

    /// Whether a PUBLISH has only reached a balancer, of which the trace says what it forwards.
    pub(super) fn is_at_balancer(&self, event: &PacketEvent) -> bool {
        event.connection.balancer.is_some()
            && event.direction == Direction::In
            && self.are_forwards_reported
    }

    /// Notes a PUBLISH that has reached a balancer. If there are too many, the oldest is taken to
    /// have reached its client, and is returned.
    pub(super) fn await_forward(
        &mut self,
        sent: &PublishPacket<'_>,
        connection: &Arc<Connection>,
        delivery: Option<DeliveryKey>,
    ) -> Option<AwaitedForward> {
        self.pending.to_forward.push_back(AwaitedForward {
            entry: Arc::clone(sent.entry),
            delivery,
            connection: Arc::clone(connection),
            payload: PayloadDigest::of(&sent.publish.payload),
        });
        self.log.at_balancer.insert(sent.entry.number, ());
        if self.pending.to_forward.len() > MAX_WAITING { self.take_forward(0) } else { None }
    }

    fn take_forward(&mut self, index: usize) -> Option<AwaitedForward> {
        let forwarded = self.pending.to_forward.remove(index)?;
        self.log.at_balancer.remove(forwarded.entry.number);
        Some(forwarded)
    }

    /// A balancer's client has got a PUBLISH: the oldest one with this payload on its newest
    /// connection.
    pub(super) fn follow_forward(
        &mut self,
        client: Option<&ClientId>,
        payload: PayloadDigest,
    ) -> Option<AwaitedForward> {
        let waiting = self.pending.to_forward.iter().enumerate().rev();
        let fitting = waiting.filter(|(_, awaited)| {
            awaited.payload == payload && awaited.connection.client.as_ref() == client
        });
        let (index, _) = fitting.max_by_key(|(_, awaited)| awaited.connection.number)?;
        self.take_forward(index)
    }
}
