//! Records what is needed to tell the *journey* of a message: its way from the publisher over all
//! brokers and bridges to each receiver. `journeys.rs` builds a journey from this log when a window
//! or a command asks for it.
//!
//! The ledger has the messages and their deliveries already. This log adds which journey each
//! PUBLISH belongs to, why a delivery had to wait, and what no broker owes, such as will messages
//! and the copies of retained messages. Nothing here decides whether a promise was kept.
//!
//! [`JourneyLog`] is the data, [`RecordedJourneys`] owns it, and [`Recorder`] makes the changes
//! that need other parts of the ledger. A *native* broker is Twinboard's own, which numbers its
//! messages and reports what it does with them.
//!
//! A message has three kinds of ids: a [`MessageKey`] is the ledger's at one broker, a
//! [`MessageId`] ("number") is a native broker's, and a [`JourneyKey`] is the number of its first
//! entry in the trace. A *delivery* is one message to one session.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::DeliveryProgress;
use super::bridges::Bridges;
use super::brokers::Brokers;
use super::message::{Delivery, Message, MessageKey, Messages, RECENT};
use super::outgoing::PublishPacket;
use super::restarts::log::RestartLog;
use super::{Ledger, SessionKey};
use crate::broker::event::{DropReason, WaitReason};
use crate::broker::inventory::PayloadDigest;
use crate::broker::{Event as BrokerEvent, MessageId};
use crate::cable::Direction;
use crate::mqtt::{ClientId, PacketId, QoS, Topic};
use crate::trace::Connection;
use crate::trace::{Endpoint, Entry, EntryLog, Event};
use crate::verdict::journey::{HopState, JourneyKey, Loss, Origin, Refusal};
use crate::verdict::shared_map::SharedMap;
use crate::verdict::tracker::Tracker;

/// The limit for each list in a record. A message in a loop would have no end.
const MAX_PER_JOURNEY: usize = 500;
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
}

/// What later entries may have to be matched with. Snapshots do not need it.
#[derive(Debug, Clone, Default)]
struct Pending {
    /// The numbers of will messages at native brokers.
    wills: BTreeMap<(MessageId, Endpoint), JourneyKey>,
    /// When each native broker has finished its last commit. It is noted only while there are wills.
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
struct AwaitedForward {
    entry: u64,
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
    pub will: Option<Box<ReportedWill>>,
    /// The entries of the publisher's PUBLISH packets that were lost.
    pub lost_attempts: Vec<u64>,
    /// Whether the publisher will repeat its lost PUBLISH.
    pub is_resent: bool,
    pub copies: Vec<SentCopy>,
    /// The sessions that could not get it at once. Of two notes for one session, the later one
    /// counts.
    pub delays: Vec<Delay>,
    pub refusals: Vec<(MessageKey, Refusal)>,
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

    /// Why a will message has not been sent to a session; `None` if it has been.
    fn unsent_will(&self, session: &SessionKey) -> Option<&HopState> {
        let is_sent = self.copies.iter().any(|copy| copy.to == *session);
        if is_sent { None } else { self.last_delay(None, &session.client) }
    }
}

/// A will message that a native broker has reported.
#[derive(Debug, Clone)]
pub(super) struct ReportedWill {
    pub broker: Endpoint,
    pub payload: Bytes,
    pub qos: QoS,
    pub retain: bool,
    /// The sessions that should get it, each with its connection at that time. Their packets are
    /// among the copies.
    pub deliveries: Vec<(Delivery, Option<u64>)>,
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
    pub(super) fn key_of(&self, entry: &Entry) -> Option<JourneyKey> {
        Some(self.tags.get(entry.number)?.journey)
    }

    /// Whether an entry is about a will message.
    pub(super) fn is_will(&self, entry: &Entry) -> bool {
        let record = self.key_of(entry).and_then(|key| self.records.get(key.0));
        record.is_some_and(|record| matches!(record.origin, Origin::Will(_)))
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
    sent_wills: u64,
}

impl RecordedJourneys {
    pub(super) fn log(&self) -> &JourneyLog {
        &self.log
    }

    /// Notes that the trace has facts, which say what balancers forward.
    pub(super) fn expect_forwards(&mut self) {
        self.are_forwards_reported = true;
    }

    /// Counts a delivery that matches no PUBLISH of a client, if it is known to be a will message.
    pub(super) fn count_if_will(&mut self, entry: &Entry) {
        self.sent_wills += u64::from(self.log.is_will(entry));
    }

    pub(super) fn sent_wills(&self) -> u64 {
        self.sent_wills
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
            let state = match (record.unsent_will(session), kept.contains(journey)) {
                (Some(HopState::Queued | HopState::Interrupted), false) => HopState::Lost(loss),
                (Some(HopState::Interrupted), true) => HopState::Queued,
                _ => continue,
            };
            self.log.note_will(*journey, session, state);
        }
    }

    /// A broker has ended. It may not have saved the will messages that it has queued since its last
    /// commit began. A slow disk adds `disk_delay` to each commit.
    pub(super) fn doubt_unsaved_wills(&mut self, broker: &Endpoint, disk_delay: Duration) {
        let last_commit = self.pending.last_commits.get(broker).copied().unwrap_or_default();
        for (_, journey) in self.pending.wills.iter().filter(|((_, at), _)| at == broker) {
            let Some(record) = self.log.records.get(journey.0).cloned() else { continue };
            if record.at.saturating_add(disk_delay) < last_commit {
                continue;
            }
            for (delivery, _) in record.will.iter().flat_map(|will| &will.deliveries) {
                if record.unsent_will(&delivery.to) == Some(&HopState::Queued) {
                    self.log.note_will(*journey, &delivery.to, HopState::Interrupted);
                }
            }
        }
    }

    /// Notes why a message does not reach a session.
    pub(super) fn note_hop(&mut self, key: MessageKey, client: &ClientId, state: HopState) {
        let journey = self.log.of_message.get(key.0).copied();
        if let Some(record) = journey.and_then(|journey| self.log.record_mut(journey)) {
            record.delays.push(Delay { message: Some(key), client: client.clone(), state });
        }
    }

    /// A broker's PUBLISH has passed its cable. If that leads to a balancer, the client does not
    /// have it yet.
    pub(super) fn await_forward(&mut self, sent: &PublishPacket<'_>) {
        if let Event::Packet(event) = &sent.entry.event
            && event.connection.balancer.is_some()
            && event.direction == Direction::In
            && self.are_forwards_reported
        {
            let waiting = &mut self.pending.to_forward;
            // With so many on their way, the oldest is taken to have arrived.
            if waiting.len() == MAX_WAITING
                && let Some(oldest) = waiting.pop_front()
            {
                self.log.at_balancer.remove(oldest.entry);
            }
            waiting.push_back(AwaitedForward {
                entry: sent.entry.number,
                connection: Arc::clone(&event.connection),
                payload: PayloadDigest::of(&sent.publish.payload),
            });
            self.log.at_balancer.insert(sent.entry.number, ());
        }
    }

    /// A balancer's client has got a PUBLISH: the oldest one with this payload on its newest
    /// connection.
    pub(super) fn follow_forward(&mut self, client: Option<&ClientId>, payload: PayloadDigest) {
        let waiting = self.pending.to_forward.iter().enumerate().rev();
        let fitting = waiting.filter(|(_, awaited)| {
            awaited.payload == payload && awaited.connection.client.as_ref() == client
        });
        if let Some((index, awaited)) = fitting.max_by_key(|(_, awaited)| awaited.connection.number)
        {
            self.log.at_balancer.remove(awaited.entry);
            self.pending.to_forward.remove(index);
        }
    }
}

/// Adds to the journeys what depends on other parts of the ledger. It can only read those, so it
/// changes no verdict.
pub(super) struct Recorder<'a> {
    log: &'a mut JourneyLog,
    pending: &'a mut Pending,
    brokers: &'a Brokers,
    bridges: &'a Arc<Bridges>,
    entries: &'a EntryLog,
    messages: &'a Messages,
    restarts: &'a RestartLog,
    tracker: &'a Tracker,
}

impl<'a> Recorder<'a> {
    pub(super) fn of(ledger: &'a mut Ledger) -> Self {
        Self {
            log: &mut ledger.journeys.log,
            pending: &mut ledger.journeys.pending,
            brokers: &ledger.brokers,
            bridges: &ledger.bridges,
            entries: &ledger.entries,
            messages: &ledger.messages,
            restarts: &ledger.restarts,
            tracker: &ledger.protocol.tracker,
        }
    }

    fn begin_journey(&mut self, entry: &Entry, origin: Origin, topic: &Topic) -> JourneyKey {
        if matches!(origin, Origin::Will(_)) && self.log.will_topics.len() < MAX_WAITING {
            Arc::make_mut(&mut self.log.will_topics).insert(topic.clone());
        }
        let record = JourneyRecord {
            origin,
            at: entry.at,
            topic: topic.clone(),
            bridges: Arc::clone(self.bridges),
            messages: Vec::new(),
            will: None,
            lost_attempts: Vec::new(),
            is_resent: false,
            copies: Vec::new(),
            delays: Vec::new(),
            refusals: Vec::new(),
            uncertain: Vec::new(),
            is_complete: true,
        };
        self.log.records.insert(entry.number, Arc::new(record));
        JourneyKey(entry.number)
    }

    /// Begins a journey that may never get a message in the ledger, and is then forgotten with its
    /// first entry.
    fn begin_loose_journey(&mut self, entry: &Entry, origin: Origin, topic: &Topic) -> JourneyKey {
        self.pending.loose.push_back(JourneyKey(entry.number));
        self.begin_journey(entry, origin, topic)
    }

    /// Notes that an entry is about this message, which its broker sends or reports. Returns the
    /// journey of the message.
    pub(super) fn tag_with_message(
        &mut self,
        entry: &Entry,
        key: MessageKey,
    ) -> Option<JourneyKey> {
        let journey = *self.log.of_message.get(key.0)?;
        self.log.tag(entry, journey, self.messages.get(key)?.first_entry());
        Some(journey)
    }

    /// A PUBLISH of the session `from` has brought this message, for the first time or again.
    pub(super) fn follow_arrival(
        &mut self,
        from: &SessionKey,
        packet: &PublishPacket<'_>,
        key: MessageKey,
    ) {
        let entry = packet.entry;
        let of_entry = self.log.tags.get(entry.number).map(|tag| tag.journey);
        let of_message = self.log.of_message.get(key.0).copied();
        let journey = match of_message.or(of_entry).or_else(|| self.take_unsent(from, packet)) {
            Some(journey) if self.log.has_record(journey) => journey,
            _ => self.begin_journey(entry, origin_of(entry), packet.topic),
        };
        if of_entry != Some(journey) {
            self.log.tag(entry, journey, 0);
        }
        if of_message.is_some() {
            return;
        }
        let Some(message) = self.messages.get(key) else { return };
        let delays: Vec<_> = self.delays(Some(key), &message.deliveries).collect();
        self.log.of_message.insert(key.0, journey);
        let Some(record) = self.log.record_mut(journey) else { return };
        if record.messages.len() < MAX_PER_JOURNEY {
            record.messages.push(key);
            record.delays.extend(delays);
            if !self.restarts.knows_all_subscriptions(&from.broker) {
                record.uncertain.push(from.broker.clone());
            }
        } else {
            record.is_complete = false;
        }
    }

    /// The journey of an earlier PUBLISH that this one repeats, if that has not arrived.
    fn take_unsent(&mut self, from: &SessionKey, packet: &PublishPacket<'_>) -> Option<JourneyKey> {
        if self.pending.unsent.is_empty() {
            return None;
        }
        let id = packet.publish.packet_id?;
        let journey = self.pending.unsent.remove(&(from.clone(), id))?;
        let Event::Packet(first) = &self.entries.get(journey.0)?.event else { return None };
        let is_same = first.publish()?.payload == packet.publish.payload
            && first.topic() == Some(packet.topic);
        if is_same { Some(journey) } else { None }
    }

    /// What becomes of those deliveries whose sessions have no connection.
    fn delays(
        &self,
        message: Option<MessageKey>,
        deliveries: &[Delivery],
    ) -> impl Iterator<Item = Delay> {
        deliveries.iter().filter_map(move |delivery| {
            let state = self.state_while_offline(delivery)?;
            Some(Delay { message, client: delivery.to.client.clone(), state })
        })
    }

    /// What becomes of a delivery to an offline session. Returns `None` if the session is online,
    /// or if the outcome is still open.
    fn state_while_offline(&self, delivery: &Delivery) -> Option<HopState> {
        let session = self.brokers.find_session(&delivery.to)?;
        if session.is_online() {
            return None;
        }
        if delivery.progress == DeliveryProgress::Lost {
            return Some(HopState::Lost(Loss::SessionLost));
        }
        // The group of a shared subscription has no connection of its own.
        if delivery.group().is_some() {
            return None;
        }
        if !session.persistent {
            return Some(HopState::Lost(Loss::NoSession { is_clean: true }));
        }
        if delivery.qos > QoS::AtMostOnce {
            return Some(HopState::Queued);
        }
        let is_connecting = self.tracker.connecting().any(|key| **key == delivery.to);
        if is_connecting { None } else { Some(HopState::Dropped(DropReason::Away)) }
    }

    /// A client's PUBLISH has not reached its broker.
    pub(super) fn follow_attempt(&mut self, from: &SessionKey, packet: &PublishPacket<'_>) {
        let entry = packet.entry;
        let id = packet.publish.packet_id;
        if super::is_brokers_own(packet.topic) {
            return;
        }
        let session = self.brokers.find_session(from);
        let is_resent = id.is_some() && session.is_some_and(|session| session.persistent);
        // It may repeat a PUBLISH that has arrived.
        let journey = if packet.publish.dup
            && let Some(id) = id
            && let Some(session) = session
            && let Some(earlier) = session.incoming.get(&id)
            && let Some(journey) = self.log.of_message.get(earlier.message.0)
        {
            *journey
        } else {
            self.remember_unsent(from, packet)
        };
        self.log.tag(entry, journey, 0);
        if let Some(record) = self.log.record_mut(journey) {
            push_bounded(&mut record.lost_attempts, entry.number);
            record.is_resent = is_resent;
        }
    }

    /// Remembers a message that has never reached its broker, so that its repeats get the same
    /// journey. Returns that journey.
    fn remember_unsent(&mut self, from: &SessionKey, packet: &PublishPacket<'_>) -> JourneyKey {
        let journey = match self.take_unsent(from, packet) {
            Some(journey) => journey,
            None => self.begin_loose_journey(packet.entry, origin_of(packet.entry), packet.topic),
        };
        if self.pending.unsent.len() >= MAX_WAITING {
            self.pending.unsent.clear();
        }
        if let Some(id) = packet.publish.packet_id {
            self.pending.unsent.insert((from.clone(), id), journey);
        }
        journey
    }

    /// A broker sends what it does not owe: a retained message, a will message, or one from before
    /// the trace. `number` is what a native broker has reported for this PUBLISH.
    pub(super) fn follow_copy(
        &mut self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
        number: Option<MessageId>,
    ) {
        let entry = packet.entry;
        let message = match number {
            Some(number) => self.messages.key_by_number(&to.broker, number),
            None => self.retained_like(to, packet),
        };
        let journey = message
            .and_then(|key| self.tag_with_message(entry, key))
            .unwrap_or_else(|| self.tag_without_message(to, packet, number));
        let copy =
            SentCopy { entry: entry.number, message, to: to.clone(), is_exact: number.is_some() };
        if let Some(record) = self.log.record_mut(journey) {
            push_bounded(&mut record.copies, copy);
        }
    }

    /// Finds or begins the journey of a broker's PUBLISH for which the ledger has no message, and
    /// tags the entry with it.
    fn tag_without_message(
        &mut self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
        number: Option<MessageId>,
    ) -> JourneyKey {
        let journey = if let Some(number) = number
            && let Some(&will) = self.pending.wills.get(&(number, to.broker.clone()))
            && self.log.has_record(will)
        {
            will
        } else {
            self.journey_by_content(to, packet, number)
        };
        let record = self.log.records.get(journey.0);
        let is_will = record.is_some_and(|record| matches!(record.origin, Origin::Will(_)));
        self.log.tag(packet.entry, journey, if is_will { journey.0 } else { 0 });
        journey
    }

    /// The newest retained message of a broker that this PUBLISH may be a copy of.
    fn retained_like(&self, to: &SessionKey, packet: &PublishPacket<'_>) -> Option<MessageKey> {
        if !packet.publish.retain {
            return None;
        }
        let session = self.brokers.find_session(to)?;
        let fits = |message: &&Message| {
            message.retain
                && message.payload == packet.publish.payload
                && message.broker == to.broker
                && session.is_sent_as(&message.topic, packet.topic)
        };
        Some(self.messages.iter().rev().take(RECENT).find(fits)?.key)
    }

    /// The journey of a PUBLISH that no event explains. All subscribers get the same will message.
    fn journey_by_content(
        &mut self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
        number: Option<MessageId>,
    ) -> JourneyKey {
        if let Some(number) = number
            && let Some(opening) = self.restarts.opening(&to.broker)
            && opening.has_retained(number)
        {
            return self.begin_loose_journey(packet.entry, Origin::Restored, packet.topic);
        }
        let content = (packet.topic.clone(), packet.publish.payload.clone());
        let is_will = number.is_none()
            && self
                .brokers
                .get(&to.broker)
                .is_some_and(|broker| broker.wills.contains_key(&content));
        if !is_will {
            return self.begin_loose_journey(packet.entry, Origin::Broker, packet.topic);
        }
        // The broker may just have sent the same will message to other subscribers.
        if let Some(&last) = self.pending.loose.back()
            && let Some(record) = self.log.records.get(last.0)
            && record.origin == Origin::Will(None)
            && record.topic == *packet.topic
            && record.copies.iter().all(|copy| copy.to.broker == to.broker && copy.to != *to)
        {
            return last;
        }
        self.begin_loose_journey(packet.entry, Origin::Will(None), packet.topic)
    }

    /// Follows what a native broker does with a message. The ledger has not recorded this event
    /// yet.
    pub(super) fn follow_broker_event(
        &mut self,
        broker: &Endpoint,
        event: &BrokerEvent,
        entry: &Entry,
    ) {
        match event {
            // A bridge's rule has renamed the message, which gives it a further number.
            BrokerEvent::TakenOut { message, becomes, .. } if !self.pending.wills.is_empty() => {
                if let Some(&journey) = self.pending.wills.get(&(*message, broker.clone())) {
                    self.pending.wills.insert((*becomes, broker.clone()), journey);
                }
            }
            BrokerEvent::Committed { .. } if !self.pending.wills.is_empty() => {
                self.pending.last_commits.insert(broker.clone(), entry.at);
            }
            BrokerEvent::Queued { message, client, behind, .. } => {
                let state = if *behind == WaitReason::Offline {
                    HopState::Queued
                } else {
                    HopState::InFlight
                };
                self.note_delay(broker, *message, client, state);
            }
            BrokerEvent::Dropped { message: Some(number), client, reason, .. } => {
                let message = self.messages.key_by_number(broker, *number);
                let journey = message.and_then(|key| self.tag_with_message(entry, key));
                // A message expires in its queue. For all other reasons, it has never been there.
                if journey.is_none() || *reason != DropReason::Expired {
                    self.note_delay(broker, *number, client, HopState::Dropped(*reason));
                }
            }
            BrokerEvent::Dropped { message: None, client, topic, reason, .. } => {
                if let Some(key) = self.messages.next_unreported(broker, client, topic) {
                    self.note_refusal(key, Refusal::Reported(*reason), entry);
                }
            }
            BrokerEvent::Outdated { client, topic, newest: None } => {
                if let Some(key) = self.messages.next_unreported(broker, client, topic) {
                    self.note_refusal(key, Refusal::Outdated, entry);
                }
            }
            _ => {}
        }
    }

    /// A native broker reports that it publishes the will of `owner`, for which these deliveries
    /// are expected.
    pub(super) fn follow_will(
        &mut self,
        owner: &SessionKey,
        event: &BrokerEvent,
        mut deliveries: Vec<Delivery>,
        entry: &Entry,
    ) {
        let BrokerEvent::Published { message, topic, qos, retain, size_bytes, .. } = event else {
            return;
        };
        if super::is_brokers_own(topic) {
            return;
        }
        // The event has no payload.
        let mut wills = self.brokers.wills_of(owner).iter();
        let fitting =
            wills.find(|(will_topic, payload)| will_topic == topic && payload.len() == *size_bytes);
        let Some((_, payload)) = fitting else { return };

        // The broker may report the will before the cable reports the end of that connection.
        if self.brokers.find_session(owner).is_some_and(|session| !session.persistent) {
            deliveries.retain(|delivery| delivery.to != *owner);
        }
        let delays = self.delays(None, &deliveries).collect();
        let deliveries = deliveries
            .into_iter()
            .map(|delivery| {
                let connection =
                    self.brokers.find_session(&delivery.to).and_then(|session| session.connection);
                (delivery, connection)
            })
            .collect();
        let will = ReportedWill {
            broker: owner.broker.clone(),
            payload: payload.clone(),
            qos: *qos,
            retain: *retain,
            deliveries,
        };
        let journey =
            self.begin_loose_journey(entry, Origin::Will(Some(owner.client.clone())), topic);
        self.log.tag(entry, journey, entry.number);
        if let Some(record) = self.log.record_mut(journey) {
            record.will = Some(Box::new(will));
            record.delays = delays;
        }
        if self.pending.wills.len() >= MAX_WAITING {
            self.pending.wills.pop_first();
        }
        self.pending.wills.insert((*message, owner.broker.clone()), journey);
    }

    /// Notes why a client does not get the message or the will with this number at once.
    fn note_delay(
        &mut self,
        broker: &Endpoint,
        number: MessageId,
        client: &ClientId,
        state: HopState,
    ) {
        let message = self.messages.key_by_number(broker, number);
        let journey = match message {
            Some(key) => self.log.of_message.get(key.0),
            None => self.pending.wills.get(&(number, broker.clone())),
        };
        let Some(&journey) = journey else { return };
        let delay = Delay { message, client: client.clone(), state };
        let is_new =
            self.log.records.get(journey.0).is_some_and(|record| !record.delays.contains(&delay));
        if is_new && let Some(record) = self.log.record_mut(journey) {
            record.delays.push(delay);
        }
    }

    /// A message from before the trace gets its journey when it is first sent.
    pub(super) fn follow_restored(&mut self, key: MessageKey, sent: &PublishPacket<'_>) {
        let journey = self.begin_journey(sent.entry, Origin::Restored, sent.topic);
        self.log.of_message.insert(key.0, journey);
        if let Some(record) = self.log.record_mut(journey) {
            record.messages.push(key);
        }
    }

    pub(super) fn note_refusal(&mut self, key: MessageKey, refusal: Refusal, entry: &Entry) {
        let journey = self.tag_with_message(entry, key);
        if let Some(record) = journey.and_then(|journey| self.log.record_mut(journey)) {
            push_bounded(&mut record.refusals, (key, refusal));
        }
    }
}

fn origin_of(entry: &Entry) -> Origin {
    match &entry.event {
        Event::Packet(packet) if packet.sender().as_board().is_none() => {
            Origin::Client(packet.sender().clone())
        }
        _ => Origin::Broker,
    }
}

/// Adds an item, and forgets the oldest one if there are too many.
fn push_bounded<T>(list: &mut Vec<T>, item: T) {
    if list.len() == MAX_PER_JOURNEY {
        list.remove(0);
    }
    list.push(item);
}
