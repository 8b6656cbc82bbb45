//! Assigns each PUBLISH and each event of a native broker to its journey, and notes there why a
//! message has to wait or is refused.

mod wills;

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_messaging::broker::event::{DropReason, WaitReason};
use twinboard_messaging::broker::{Event as BrokerEvent, MessageId};
use twinboard_messaging::mqtt::{ClientId, QoS, Topic};

use super::{Delay, JourneyLog, JourneyRecord, MAX_WAITING, Pending, SentCopy};
use crate::trace::fact::SystemFacts;
use crate::trace::{Endpoint, Entry, EntryLog};
use crate::verdict::journey::{HopState, JourneyKey, Loss, Origin, Refusal};
use crate::verdict::ledger::bridges::Bridges;
use crate::verdict::ledger::brokers::Brokers;
use crate::verdict::ledger::message::{Delivery, Message, MessageKey, Messages, RECENT};
use crate::verdict::ledger::outgoing::PublishPacket;
use crate::verdict::ledger::restarts::log::RestartLog;
use crate::verdict::ledger::{DeliveryProgress, Ledger, is_brokers_own};
use crate::verdict::tracker::{SessionKey, Tracker};

/// The limit for each list in a record. A message in a loop would have no end.
const MAX_PER_JOURNEY: usize = 500;

/// Adds to the journeys what depends on other parts of the ledger. It can only read those, so it
/// changes no verdict.
pub(in crate::verdict::ledger) struct Recorder<'a> {
    log: &'a mut JourneyLog,
    pending: &'a mut Pending,
    brokers: &'a Brokers,
    bridges: &'a Arc<Bridges>,
    entries: &'a EntryLog,
    messages: &'a Messages,
    restarts: &'a RestartLog,
    system: &'a SystemFacts,
    tracker: &'a Tracker,
}

impl<'a> Recorder<'a> {
    pub(crate) fn of(ledger: &'a mut Ledger) -> Self {
        Self {
            log: &mut ledger.journeys.log,
            pending: &mut ledger.journeys.pending,
            brokers: &ledger.brokers,
            bridges: &ledger.bridges,
            entries: &ledger.entries,
            messages: &ledger.messages,
            restarts: &ledger.restarts,
            system: &ledger.system,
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
            refusals_by_closing: BTreeMap::new(),
            uncertain: Vec::new(),
            is_complete: true,
        };
        self.log.records.insert(entry.number, Arc::new(record));
        JourneyKey(entry.number)
    }

    fn origin_of(&self, entry: &Entry) -> Origin {
        let packet = entry.packet_event().filter(|packet| packet.sender().as_board().is_none());
        packet.map_or(Origin::Broker, |it| Origin::Client(self.log.stand_in(it, it.sender())))
    }

    /// Begins a journey that may never get a message in the ledger, and is then forgotten with its
    /// first entry.
    fn begin_loose_journey(&mut self, entry: &Entry, origin: Origin, topic: &Topic) -> JourneyKey {
        self.pending.loose.push_back(JourneyKey(entry.number));
        self.begin_journey(entry, origin, topic)
    }

    /// Notes that an entry is about this message, which its broker sends or reports. Returns the
    /// journey of the message.
    pub(crate) fn tag_with_message(
        &mut self,
        entry: &Entry,
        key: MessageKey,
    ) -> Option<JourneyKey> {
        let journey = *self.log.of_message.get(key.0)?;
        self.log.tag(entry, journey, self.messages.get(key)?.first_entry());
        Some(journey)
    }

    /// A PUBLISH of the session `from` has brought this message, for the first time or again.
    pub(crate) fn follow_arrival(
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
            _ => self.begin_journey(entry, self.origin_of(entry), packet.topic),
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
        let (first, publish) = self.entries.get(journey.0)?.publish()?;
        let is_same =
            publish.payload == packet.publish.payload && first.topic() == Some(packet.topic);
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
        let broker = &delivery.to.broker;
        let limit = broker.as_board().and_then(|board| self.system.queue_limits.get(board));
        if limit.is_some_and(|limit| session.queue.place_of(delivery.queue_position) > *limit) {
            return Some(HopState::BeyondQueueLimit);
        }
        if delivery.qos > QoS::AtMostOnce || self.system.queues_qos0(broker) {
            return Some(HopState::Queued);
        }
        let is_connecting = self.tracker.connecting().any(|key| **key == delivery.to);
        if is_connecting { None } else { Some(HopState::Dropped(DropReason::Away)) }
    }

    /// A client's PUBLISH has not reached its broker.
    pub(crate) fn follow_attempt(&mut self, from: &SessionKey, packet: &PublishPacket<'_>) {
        let entry = packet.entry;
        let id = packet.publish.packet_id;
        if is_brokers_own(packet.topic) {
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
        let journey = self.take_unsent(from, packet).unwrap_or_else(|| {
            self.begin_loose_journey(packet.entry, self.origin_of(packet.entry), packet.topic)
        });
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
    pub(crate) fn follow_copy(
        &mut self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
        number: Option<MessageId>,
    ) {
        let entry = packet.entry;
        let message = match number {
            // The ledger lacks the number of a message that was passed on at its PUBREL, and of one
            // with QoS 0 from a publisher without an id.
            Some(number) => self.messages.key_by_number(&to.broker, number).or_else(|| {
                let like = self.messages.get(self.message_like(to, packet)?)?;
                like.number.is_none().then_some(like.key)
            }),
            None => self.message_like(to, packet),
        };
        let will = if number.is_none() { self.will_in(to, packet, message) } else { None };
        let message = message.filter(|_| will.is_none());
        let journey = if let Some(will) = will {
            self.log.tag(entry, will, will.0);
            will
        } else {
            let of_message = message.and_then(|key| self.tag_with_message(entry, key));
            of_message.unwrap_or_else(|| self.tag_without_message(to, packet, number))
        };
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
        let will = match number {
            Some(number) => self.pending.wills.get(&(number, to.broker.clone())).copied(),
            None => self.ownerless_will_in(to, packet),
        };
        let journey = will.filter(|will| self.log.has_record(*will)).unwrap_or_else(|| {
            let opening = self.restarts.opening(&to.broker);
            let is_restored =
                opening.zip(number).is_some_and(|(it, number)| it.has_retained(number));
            let origin = if is_restored { Origin::Restored } else { Origin::Broker };
            self.begin_loose_journey(packet.entry, origin, packet.topic)
        });
        let record = self.log.records.get(journey.0);
        let is_will = record.is_some_and(|record| matches!(record.origin, Origin::Will(_)));
        self.log.tag(packet.entry, journey, if is_will { journey.0 } else { 0 });
        journey
    }

    /// The newest message of a broker that this PUBLISH may carry: as a retained copy, or for a
    /// subscription that the ledger did not know when the message came.
    fn message_like(&self, to: &SessionKey, packet: &PublishPacket<'_>) -> Option<MessageKey> {
        let session = self.brokers.find_session(to)?;
        let broker = self.brokers.get(&to.broker)?;
        let content = (packet.topic.clone(), packet.publish.payload.clone());
        let may_be_live = to.broker.as_board().is_some()
            && !self.system.is_remote(&to.broker)
            && broker.is_unique(&content);
        if !packet.publish.retain && !may_be_live {
            return None;
        }
        let fits = |message: &&Message| {
            (message.retain || !packet.publish.retain)
                && message.payload == packet.publish.payload
                && message.broker == to.broker
                && session.is_sent_as(&message.topic, packet.topic)
        };
        Some(self.messages.iter().rev().take(RECENT).find(fits)?.key)
    }

    /// Follows what a native broker does with a message. The ledger has not recorded this event
    /// yet.
    pub(crate) fn follow_broker_event(
        &mut self,
        broker: &Endpoint,
        event: &BrokerEvent,
        entry: &Entry,
    ) {
        match event {
            BrokerEvent::TakenOut { message, becomes, client, .. } => {
                if let Some(&journey) = self.pending.wills.get(&(*message, broker.clone())) {
                    // A rule that renames the will gives it a further number.
                    self.pending.wills.insert((*becomes, broker.clone()), journey);
                } else if let Some(key) = self.messages.key_by_number(broker, *message)
                    && let Some(Message { retain: true, deliveries, .. }) = self.messages.get(key)
                    && deliveries.iter().all(|delivery| delivery.to.client != *client)
                {
                    // This is a retained copy for a rule that is newer than the message.
                    self.note_delay(broker, *message, client, HopState::InFlight);
                }
            }
            BrokerEvent::Committed { .. } if !self.pending.wills.is_empty() => {
                self.pending.last_commits.insert(broker.clone(), entry.at);
            }
            BrokerEvent::Queued { message, client, behind, .. } => {
                let is_offline = *behind == WaitReason::Offline;
                let state = if is_offline { HopState::Queued } else { HopState::InFlight };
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
    pub(crate) fn follow_restored(&mut self, key: MessageKey, sent: &PublishPacket<'_>) {
        let journey = self.begin_journey(sent.entry, Origin::Restored, sent.topic);
        self.log.of_message.insert(key.0, journey);
        if let Some(record) = self.log.record_mut(journey) {
            record.messages.push(key);
        }
    }

    pub(crate) fn note_refusal(&mut self, key: MessageKey, refusal: Refusal, entry: &Entry) {
        let journey = self.tag_with_message(entry, key);
        if let Some(record) = journey.and_then(|journey| self.log.record_mut(journey)) {
            push_bounded(&mut record.refusals, (key, refusal));
        }
    }
}

/// Adds an item, and forgets the oldest one if there are too many.
fn push_bounded<T>(list: &mut Vec<T>, item: T) {
    if list.len() == MAX_PER_JOURNEY {
        list.remove(0);
    }
    list.push(item);
}
