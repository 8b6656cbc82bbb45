//! Records what a journey needs besides the messages of the ledger: which journey each PUBLISH belongs to, and what nobody
//! owes, such as will messages and the copies of retained ones. The verdict does not read it.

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

/// The part of which each snapshot has a copy.
#[derive(Debug, Clone, Default)]
pub(super) struct JourneyLog {
    /// By the key of the journey.
    pub records: SharedMap<Arc<Record>>,
    /// By the number of the entry: each PUBLISH, and what native brokers publish and drop.
    pub tags: SharedMap<Tag>,
    /// By the key of the message.
    pub of_message: SharedMap<JourneyKey>,
    pub will_topics: Arc<BTreeSet<Topic>>,
    /// By the number of the entry: each PUBLISH that has reached a balancer, but not its client.
    pub at_balancer: SharedMap<()>,
}

/// The part that only the recording needs.
#[derive(Debug, Clone, Default)]
struct Pending {
    /// The numbers of will messages at native brokers.
    wills: BTreeMap<(MessageId, Endpoint), JourneyKey>,
    /// The messages with QoS 1 or 2 that have not reached their first broker.
    unsent: BTreeMap<(SessionKey, PacketId), JourneyKey>,
    /// The journeys that began without a message, oldest first. They are forgotten with their entries.
    loose: VecDeque<JourneyKey>,
    /// The newest entries of [`JourneyLog::at_balancer`], each with its connection and its payload.
    to_forward: VecDeque<(u64, Arc<Connection>, PayloadDigest)>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Tag {
    pub journey: JourneyKey,
    /// The entry with which the message came to the broker that sends or reports it; 0 if that is not known.
    pub came: u64,
}

/// It has no payload of a packet, so the limits of the messages and of the entries bound its memory, too.
#[derive(Debug, Clone)]
pub(super) struct Record {
    pub origin: Origin,
    pub at: Duration,
    pub topic: Topic,
    /// As they were when it began.
    pub bridges: Arc<Bridges>,
    /// One for each broker that it came to.
    pub messages: Vec<MessageKey>,
    pub will: Option<Box<Will>>,
    /// The entries of the publisher's PUBLISH packets that were lost, and whether it sends them again.
    pub attempts: (Vec<u64>, bool),
    pub copies: Vec<Copy>,
    /// The sessions that could not get it at once. Of two notes for one session, the later one counts.
    pub delays: Vec<(Option<MessageKey>, ClientId, HopState)>,
    pub refusals: Vec<(MessageKey, Refusal)>,
    /// The brokers at which it may have had subscribers that the ledger does not know.
    pub uncertain: Vec<Endpoint>,
    pub is_complete: bool,
}

/// A will message that a native broker has reported.
#[derive(Debug, Clone)]
pub(super) struct Will {
    pub broker: Endpoint,
    pub payload: Bytes,
    pub qos: QoS,
    pub retain: bool,
    /// The sessions that should get it, each with its connection at that time. Their packets are among the copies.
    pub deliveries: Vec<(Delivery, Option<u64>)>,
}

/// A PUBLISH of a broker that belongs to no delivery.
#[derive(Debug, Clone)]
pub(super) struct Copy {
    pub entry: u64,
    /// The message at that broker, if it has one.
    pub message: Option<MessageKey>,
    pub to: SessionKey,
    pub is_exact: bool,
}

impl JourneyLog {
    pub(super) fn key_of(&self, entry: &Entry) -> Option<JourneyKey> {
        Some(self.tags.get(entry.number)?.journey)
    }

    /// Whether an entry is about a will message.
    pub(super) fn is_will(&self, entry: &Entry) -> bool {
        let record = self.key_of(entry).and_then(|key| self.records.get(key.0));
        record.is_some_and(|own| matches!(own.origin, Origin::Will(_)))
    }

    fn record(&mut self, key: JourneyKey) -> Option<&mut Record> {
        self.records.get_mut(key.0).map(Arc::make_mut)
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

    /// The ledger no longer has this message.
    pub(super) fn forget_message(&mut self, message: MessageKey) {
        let Some(key) = self.log.of_message.remove(message.0) else { return };
        let Some(record) = self.log.record(key) else { return };
        record.messages.retain(|own| *own != message);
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

    /// The will messages that were queued for a session are lost, except those for which `is_kept` is true.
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
        let is_queued = |record: &Arc<Record>| {
            let last = record
                .delays
                .iter()
                .rfind(|(message, client, _)| message.is_none() && *client == session.client);
            last.is_some_and(|(.., state)| *state == HopState::Queued)
                && record.copies.iter().all(|copy| copy.to != *session)
        };
        for (_, journey) in wills() {
            if !kept.contains(journey)
                && self.log.records.get(journey.0).is_some_and(is_queued)
                && let Some(record) = self.log.record(*journey)
            {
                record.delays.push((None, session.client.clone(), HopState::Lost(loss)));
            }
        }
    }

    /// Notes why a message does not reach a session.
    pub(super) fn note_hop(&mut self, key: MessageKey, client: &ClientId, state: HopState) {
        let journey = self.log.of_message.get(key.0).copied();
        if let Some(record) = journey.and_then(|journey| self.log.record(journey)) {
            record.delays.push((Some(key), client.clone(), state));
        }
    }

    /// A broker's PUBLISH has passed its cable. If that leads to a balancer, the client does not have it yet.
    pub(super) fn await_forward(&mut self, sent: &PublishPacket<'_>) {
        if let Event::Packet(event) = &sent.entry.event
            && event.connection.balancer.is_some()
            && event.direction == Direction::In
            && self.are_forwards_reported
        {
            let waiting = &mut self.pending.to_forward;
            // With so many on their way, the oldest is taken to have arrived.
            if waiting.len() == MAX_WAITING
                && let Some((oldest, ..)) = waiting.pop_front()
            {
                self.log.at_balancer.remove(oldest);
            }
            waiting.push_back((
                sent.entry.number,
                Arc::clone(&event.connection),
                PayloadDigest::of(&sent.publish.payload),
            ));
            self.log.at_balancer.insert(sent.entry.number, ());
        }
    }

    /// A balancer's client has got a PUBLISH: the oldest one with this payload on its newest connection.
    pub(super) fn follow_forward(&mut self, client: Option<&ClientId>, payload: PayloadDigest) {
        let waiting = self.pending.to_forward.iter().enumerate().rev();
        let fitting = waiting.filter(|(_, (_, connection, digest))| {
            *digest == payload && connection.client.as_ref() == client
        });
        if let Some((index, &(entry, ..))) =
            fitting.max_by_key(|(_, (_, connection, _))| connection.number)
        {
            self.pending.to_forward.remove(index);
            self.log.at_balancer.remove(entry);
        }
    }
}

/// Adds to the journeys what depends on other parts of the ledger. It can only read those, so it changes no verdict.
pub(super) struct Recorder<'a> {
    journeys: &'a mut JourneyLog,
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
            journeys: &mut ledger.journeys.log,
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
        if matches!(origin, Origin::Will(_)) && self.journeys.will_topics.len() < MAX_WAITING {
            Arc::make_mut(&mut self.journeys.will_topics).insert(topic.clone());
        }
        let record = Record {
            origin,
            at: entry.at,
            topic: topic.clone(),
            bridges: Arc::clone(self.bridges),
            messages: Vec::new(),
            will: None,
            attempts: (Vec::new(), false),
            copies: Vec::new(),
            delays: Vec::new(),
            refusals: Vec::new(),
            uncertain: Vec::new(),
            is_complete: true,
        };
        self.journeys.records.insert(entry.number, Arc::new(record));
        JourneyKey(entry.number)
    }

    /// The same for a journey that may never have a message.
    fn begin_loose_journey(&mut self, entry: &Entry, origin: Origin, topic: &Topic) -> JourneyKey {
        self.pending.loose.push_back(JourneyKey(entry.number));
        self.begin_journey(entry, origin, topic)
    }

    /// An entry is about a message at the broker that sends or reports it.
    pub(super) fn tag_with_message(
        &mut self,
        entry: &Entry,
        key: MessageKey,
    ) -> Option<JourneyKey> {
        let journey = *self.journeys.of_message.get(key.0)?;
        self.journeys.tag(entry, journey, self.messages.get(key)?.accepted_between().0);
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
        let tagged = self.journeys.tags.get(entry.number).map(|tag| tag.journey);
        let known = self.journeys.of_message.get(key.0).copied();
        let journey = (known.or(tagged).or_else(|| self.take_unsent(from, packet)))
            .filter(|journey| self.journeys.records.get(journey.0).is_some())
            .unwrap_or_else(|| self.begin_journey(entry, origin_of(entry), packet.topic));
        if tagged != Some(journey) {
            self.journeys.tag(entry, journey, 0);
        }
        let Some(message) = self.messages.get(key).filter(|_| known.is_none()) else { return };
        let delays: Vec<_> = self.delays(Some(key), &message.deliveries).collect();
        self.journeys.of_message.insert(key.0, journey);
        let uncertain =
            (!self.restarts.knows_all_subscriptions(&from.broker)).then(|| from.broker.clone());
        let Some(record) = self.journeys.record(journey) else { return };
        if record.messages.len() < MAX_PER_JOURNEY {
            record.messages.push(key);
            record.delays.extend(delays);
            record.uncertain.extend(uncertain);
        } else {
            record.is_complete = false;
        }
    }

    /// The journey of an earlier PUBLISH that this one repeats, if that has not arrived.
    fn take_unsent(&mut self, from: &SessionKey, packet: &PublishPacket<'_>) -> Option<JourneyKey> {
        let id = packet.publish.packet_id.filter(|_| !self.pending.unsent.is_empty())?;
        let journey = self.pending.unsent.remove(&(from.clone(), id))?;
        let Event::Packet(first) = &self.entries.get(journey.0)?.event else { return None };
        let is_same = first.publish()?.payload == packet.publish.payload
            && first.topic() == Some(packet.topic);
        is_same.then_some(journey)
    }

    /// What becomes of those deliveries whose sessions have no connection.
    fn delays(
        &self,
        message: Option<MessageKey>,
        deliveries: &[Delivery],
    ) -> impl Iterator<Item = (Option<MessageKey>, ClientId, HopState)> {
        deliveries.iter().filter_map(move |delivery| {
            let session = self.brokers.find_session(&delivery.to).filter(|own| !own.is_online())?;
            let state = match delivery.qos {
                _ if delivery.progress == DeliveryProgress::Lost => {
                    HopState::Lost(Loss::SessionLost)
                }
                _ if delivery.group().is_some() => {
                    return None;
                }
                _ if !session.persistent => HopState::Lost(Loss::NoSession { is_clean: true }),
                QoS::AtMostOnce if self.tracker.connecting().any(|key| **key == delivery.to) => {
                    return None;
                }
                QoS::AtMostOnce => HopState::Dropped(DropReason::Away),
                _ => HopState::Queued,
            };
            Some((message, delivery.to.client.clone(), state))
        })
    }

    /// A client's PUBLISH has not reached its broker.
    pub(super) fn follow_attempt(&mut self, from: &SessionKey, packet: &PublishPacket<'_>) {
        let (entry, id) = (packet.entry, packet.publish.packet_id);
        if super::is_brokers_own(packet.topic) {
            return;
        }
        let session = self.brokers.find_session(from);
        let is_resent = id.is_some() && session.is_some_and(|session| session.persistent);
        let earlier = id.filter(|_| packet.publish.dup).and_then(|id| session?.incoming.get(&id));
        let journey =
            earlier.and_then(|earlier| self.journeys.of_message.get(earlier.message.0)).copied();
        let journey = journey.unwrap_or_else(|| {
            let journey = (self.take_unsent(from, packet))
                .unwrap_or_else(|| self.begin_loose_journey(entry, origin_of(entry), packet.topic));
            if self.pending.unsent.len() >= MAX_WAITING {
                self.pending.unsent.clear();
            }
            self.pending.unsent.extend(id.map(|id| ((from.clone(), id), journey)));
            journey
        });
        self.journeys.tag(entry, journey, 0);
        if let Some(record) = self.journeys.record(journey) {
            push_bounded(&mut record.attempts.0, entry.number);
            record.attempts.1 = is_resent;
        }
    }

    /// A broker sends what it does not owe: a retained message, a will message, or one from before the trace. `number` is
    /// what a native broker has reported for this PUBLISH.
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
        let journey =
            message.and_then(|key| self.tag_with_message(entry, key)).unwrap_or_else(|| {
                let reported =
                    number.and_then(|number| self.pending.wills.get(&(number, to.broker.clone())));
                let reported =
                    reported.copied().filter(|key| self.journeys.records.get(key.0).is_some());
                let journey =
                    reported.unwrap_or_else(|| self.journey_by_content(to, packet, number));
                let is_will = self
                    .journeys
                    .records
                    .get(journey.0)
                    .is_some_and(|own| matches!(own.origin, Origin::Will(_)));
                self.journeys.tag(entry, journey, if is_will { journey.0 } else { 0 });
                journey
            });
        let copy =
            Copy { entry: entry.number, message, to: to.clone(), is_exact: number.is_some() };
        if let Some(record) = self.journeys.record(journey) {
            push_bounded(&mut record.copies, copy);
        }
    }

    /// The newest retained message of a broker that this PUBLISH may be a copy of.
    fn retained_like(&self, to: &SessionKey, packet: &PublishPacket<'_>) -> Option<MessageKey> {
        let session = self.brokers.find_session(to).filter(|_| packet.publish.retain)?;
        let is_sent_as = |topic: &Topic| {
            let routes = || session.routes(topic, QoS::ExactlyOnce, false);
            topic == packet.topic || routes().iter().any(|route| route.0 == *packet.topic)
        };
        let fits = |message: &&Message| {
            message.retain
                && message.payload == packet.publish.payload
                && message.broker == to.broker
                && is_sent_as(&message.topic)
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
        if number
            .zip(self.restarts.opening(&to.broker))
            .is_some_and(|(number, opening)| opening.has_retained(number))
        {
            return self.begin_loose_journey(packet.entry, Origin::Restored, packet.topic);
        }
        let content = (packet.topic.clone(), packet.publish.payload.clone());
        let broker = self.brokers.get(&to.broker).filter(|_| number.is_none());
        if !broker.is_some_and(|broker| broker.wills.contains_key(&content)) {
            return self.begin_loose_journey(packet.entry, Origin::Broker, packet.topic);
        }
        let is_same = |key: &&JourneyKey| {
            self.journeys.records.get(key.0).is_some_and(|record| {
                (&record.origin, &record.topic) == (&Origin::Will(None), packet.topic)
                    && record
                        .copies
                        .iter()
                        .all(|copy| copy.to.broker == to.broker && copy.to != *to)
            })
        };
        let last = self.pending.loose.back().filter(is_same).copied();
        last.unwrap_or_else(|| {
            self.begin_loose_journey(packet.entry, Origin::Will(None), packet.topic)
        })
    }

    /// Follows what a native broker does with a message. The ledger has not recorded this event yet.
    pub(super) fn follow_broker_event(
        &mut self,
        broker: &Endpoint,
        event: &BrokerEvent,
        entry: &Entry,
    ) {
        match event {
            BrokerEvent::TakenOut { message, becomes, .. } if !self.pending.wills.is_empty() => {
                let journey = self.pending.wills.get(&(*message, broker.clone())).copied();
                self.pending.wills.extend(journey.map(|key| ((*becomes, broker.clone()), key)));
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
                // A message expires in its queue. For all other reasons, it has never been there.
                if message.and_then(|key| self.tag_with_message(entry, key)).is_none()
                    || *reason != DropReason::Expired
                {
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

    /// A native broker reports that it publishes the will of `owner`, for which these deliveries are expected.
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
        // The event has no payload. The first copy corrects this if two wills have the same topic and size.
        let wills = self.brokers.get(&owner.broker).into_iter().flat_map(|broker| &broker.wills);
        let fitting =
            wills.filter(|((own, payload), _)| own == topic && payload.len() == *size_bytes);
        let Some(((_, payload), _)) = fitting.max_by_key(|(_, will)| will.is_due) else { return };

        // The broker may report the will before the cable reports the end of that connection.
        let is_gone = |session: &super::Session| !session.persistent;
        deliveries.retain(|own| {
            own.to != *owner || !self.brokers.find_session(owner).is_some_and(is_gone)
        });
        let delays = self.delays(None, &deliveries).collect();
        let deliveries = deliveries
            .into_iter()
            .map(|delivery| {
                let connection =
                    self.brokers.find_session(&delivery.to).and_then(|session| session.connection);
                (delivery, connection)
            })
            .collect();
        let will = Will {
            broker: owner.broker.clone(),
            payload: payload.clone(),
            qos: *qos,
            retain: *retain,
            deliveries,
        };
        let journey =
            self.begin_loose_journey(entry, Origin::Will(Some(owner.client.clone())), topic);
        self.journeys.tag(entry, journey, entry.number);
        if let Some(record) = self.journeys.record(journey) {
            (record.will, record.delays) = (Some(Box::new(will)), delays);
        }
        if self.pending.wills.len() >= MAX_WAITING {
            self.pending.wills.pop_first();
        }
        self.pending.wills.insert((*message, owner.broker.clone()), journey);
    }

    fn note_delay(
        &mut self,
        broker: &Endpoint,
        number: MessageId,
        client: &ClientId,
        state: HopState,
    ) {
        let message = self.messages.key_by_number(broker, number);
        let journey = match message {
            Some(key) => self.journeys.of_message.get(key.0),
            None => self.pending.wills.get(&(number, broker.clone())),
        };
        let note = (message, client.clone(), state);
        let is_new = |key: &&JourneyKey| {
            self.journeys.records.get(key.0).is_some_and(|record| !record.delays.contains(&note))
        };
        if let Some(record) =
            journey.filter(is_new).copied().and_then(|key| self.journeys.record(key))
        {
            record.delays.push(note);
        }
    }

    /// A message from before the trace gets its journey when it is first sent.
    pub(super) fn follow_restored(&mut self, key: MessageKey, sent: &PublishPacket<'_>) {
        let journey = self.begin_journey(sent.entry, Origin::Restored, sent.topic);
        self.journeys.of_message.insert(key.0, journey);
        if let Some(record) = self.journeys.record(journey) {
            record.messages.push(key);
        }
    }

    pub(super) fn note_refusal(&mut self, key: MessageKey, refusal: Refusal, entry: &Entry) {
        let journey = self.tag_with_message(entry, key);
        if let Some(record) = journey.and_then(|journey| self.journeys.record(journey)) {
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
