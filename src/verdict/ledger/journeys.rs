//! The journeys of all messages at one moment. A journey is built only when somebody asks for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::doubts::Doubts;
use super::journey_log::{Copy, JourneyLog, Record};
use super::{
    Delivery, DeliveryProgress, DeliveryStatus, Ledger, Message, MessageKey, Session, SessionKey,
};
use crate::broker::event::DropReason;
use crate::mqtt::{ClientId, Direction, QoS, Topic};
use crate::program::fence::is_internal;
use crate::system::name::{CableName, HostName};
use crate::trace::{Endpoint, Entry, EntryLog, Event, PacketEvent};
use crate::verdict::LOST_AFTER;
use crate::verdict::journey::{
    Hop, HopState, Journey, JourneyKey, Loss, Origin, Receiver, Refusal, Visit,
};
use crate::verdict::shared_map::SharedMap;

/// It shares nearly all its memory with the ledger, so each snapshot can have one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Journeys {
    messages: SharedMap<Arc<Message>>,
    log: JourneyLog,
    entries: EntryLog,
    /// The sessions with open deliveries, as far as the status of these depends on them.
    sessions: Arc<BTreeMap<SessionKey, Session>>,
    /// How many messages each of these sessions has not been sent yet.
    queue_lengths: Arc<BTreeMap<SessionKey, usize>>,
    /// The open connections on which a packet was dropped.
    stalled: BTreeMap<u64, CableName>,
    doubts: Doubts,
    /// The brokers that report each message that they accept.
    reporting: BTreeSet<Endpoint>,
    /// The brokers whose packets may wait for a standby that does not answer.
    awaiting_standby: BTreeSet<Endpoint>,
    open_connections: BTreeSet<u64>,
    connecting: BTreeSet<Arc<SessionKey>>,
    now: Duration,
}

/// The start of a journey.
pub(crate) struct Publication<'a> {
    pub journey: JourneyKey,
    pub broker: &'a Endpoint,
    /// None if the client has no id, and for a will message.
    pub client: Option<&'a ClientId>,
    pub topic: &'a Topic,
    pub payload: &'a [u8],
    pub retain: bool,
    pub is_will: bool,
    /// Whether it is a will that was seen only on its way to a subscriber, perhaps long after newer messages.
    pub may_be_old: bool,
}

impl JourneyLog {
    /// The message or the will that a client has published with this entry. Repetitions and copies are none.
    pub(super) fn publication<'a>(&'a self, entry: &'a Entry) -> Option<Publication<'a>> {
        let record = self.records.get(entry.number)?;
        let carried = || {
            let packet = packet(entry)?;
            Some((packet, &packet.publish()?.payload))
        };
        let (broker, client, payload, retain) = match (&record.origin, &record.will) {
            (Origin::Broker | Origin::Restored, _) => return None,
            (Origin::Will(_), Some(will)) => (&will.broker, None, &will.payload, will.retain),
            (Origin::Will(_), None) => {
                let (packet, payload) = carried()?;
                (packet.sender(), None, payload, false)
            }
            (Origin::Client(_), _) => {
                let (packet, payload) = carried()?;
                (
                    packet.receiver(),
                    packet.connection.client.as_ref(),
                    payload,
                    packet.publish()?.retain,
                )
            }
        };
        Some(Publication {
            journey: JourneyKey(entry.number),
            broker,
            client,
            topic: &record.topic,
            payload,
            retain,
            is_will: matches!(record.origin, Origin::Will(_)),
            may_be_old: record.origin == Origin::Will(None),
        })
    }
}

impl Journeys {
    pub(super) fn of(ledger: &Ledger) -> Self {
        let mut sessions = BTreeMap::new();
        let mut queue_lengths = BTreeMap::new();
        for (broker, state) in ledger.brokers.iter() {
            for (client, session) in &state.sessions {
                if !session.pending.is_empty() || !session.outgoing.is_empty() {
                    let key = SessionKey { broker: broker.clone(), client: client.clone() };
                    queue_lengths.insert(key.clone(), session.pending.len());
                    sessions.insert(key, session.outline());
                }
            }
        }
        Self {
            messages: ledger.messages.shared(),
            log: ledger.journeys.log().clone(),
            entries: ledger.entries.clone(),
            sessions: Arc::new(sessions),
            queue_lengths: Arc::new(queue_lengths),
            stalled: ledger.stalled().map(|(number, cable)| (number, cable.clone())).collect(),
            doubts: ledger.doubts.clone(),
            reporting: ledger
                .brokers
                .iter()
                .map(|(broker, _)| broker)
                .filter(|broker| ledger.brokers.reports(broker))
                .cloned()
                .collect(),
            open_connections: ledger.tracker().connections().map(|open| open.ends.number).collect(),
            connecting: ledger.tracker().connecting().cloned().collect(),
            awaiting_standby: ledger
                .pairs
                .iter()
                .map(|(broker, _)| broker)
                .filter(|broker| ledger.awaits_standby(broker))
                .cloned()
                .collect(),
            now: ledger.now,
        }
    }

    /// How many messages a board's broker still has to send to a client, as far as the packets show it.
    pub(crate) fn queued_for(&self, board: &str, client: &ClientId) -> usize {
        let broker = Endpoint::Board(HostName::new(board));
        let key = SessionKey { broker, client: client.clone() };
        self.queue_lengths.get(&key).copied().unwrap_or_default()
    }

    /// The journey of a PUBLISH, or of a native broker's report that it has published or dropped a message.
    pub(crate) fn key_of(&self, entry: &Entry) -> Option<JourneyKey> {
        self.log.key_of(entry)
    }

    /// For such an entry of a broker: the number of the entry with which that broker got the message; 0 if it is not known.
    pub(crate) fn came_with(&self, entry: &Entry) -> Option<u64> {
        Some(self.log.tags.get(entry.number)?.came)
    }

    pub(crate) fn key_of_message(&self, message: MessageKey) -> Option<JourneyKey> {
        self.log.of_message.get(message.0).copied()
    }

    pub(crate) fn origin(&self, key: JourneyKey) -> Option<&Origin> {
        Some(&self.log.records.get(key.0)?.origin)
    }

    /// Whether an entry is about a will message.
    pub(crate) fn is_will(&self, entry: &Entry) -> bool {
        self.log.is_will(entry)
    }

    /// The journeys that began with this entry or later, oldest first.
    pub(crate) fn since(&self, number: u64) -> impl DoubleEndedIterator<Item = Beginning<'_>> {
        self.log.records.since(number).map(|(key, record)| Beginning {
            key: JourneyKey(key),
            origin: &record.origin,
            at: record.at,
            topic: &record.topic,
        })
    }

    /// The last message that has come to a broker on this topic.
    pub(crate) fn last_on(&self, broker: &Endpoint, topic: &Topic) -> Option<JourneyKey> {
        let mut newest = self.messages.values().rev();
        let message = newest
            .find(|own| own.topic == *topic && own.broker == *broker && own.refused.is_none());
        let since = message.map_or(0, |message| message.accepted_between().0);
        let is_will = |(_, record): &(u64, &Arc<Record>)| {
            record.topic == *topic
                && record.will.as_ref().is_some_and(|will| will.broker == *broker)
        };
        let will = self
            .log
            .will_topics
            .contains(topic)
            .then(|| self.log.records.since(since).rfind(is_will));
        will.flatten().map(|(key, _)| JourneyKey(key)).or_else(|| self.key_of_message(message?.key))
    }

    /// Whether that last message is a will message.
    pub(crate) fn ends_with_will(&self, broker: &Endpoint, topic: &Topic) -> bool {
        self.log.will_topics.contains(topic)
            && matches!(
                self.last_on(broker, topic).and_then(|key| self.origin(key)),
                Some(Origin::Will(_))
            )
    }

    /// None if the ledger has forgotten the message.
    pub(crate) fn get(&self, key: JourneyKey) -> Option<Journey> {
        let record = self.log.records.get(key.0)?;
        let messages: Vec<_> =
            record.messages.iter().filter_map(|own| self.messages.get(own.0)).collect();
        let numbers = record.attempts.0.iter().chain(record.copies.iter().map(|copy| &copy.entry));
        let mut packets =
            numbers.filter_map(|number| packet(self.entries.get(*number)?)?.publish());
        let payload = (messages.first().map(|message| &message.payload))
            .or_else(|| packets.next().map(|publish| &publish.payload))
            .or(record.will.as_ref().map(|will| &will.payload))?;
        let journey = Journey {
            key,
            origin: record.origin.clone(),
            began: record.at,
            topic: record.topic.clone(),
            payload: payload.clone(),
            visits: Vec::new(),
            hops: Vec::new(),
            is_complete: record.is_complete,
        };
        let mut builder = Builder { all: self, record, journey };
        builder.begin(messages.first().map(|first| &***first));
        for message in messages {
            builder.add_message(message);
        }
        builder.stop_at_balancers();
        builder.add_dead_ends();
        Some(builder.journey)
    }
}

/// How a journey began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Beginning<'a> {
    pub key: JourneyKey,
    pub origin: &'a Origin,
    pub at: Duration,
    pub topic: &'a Topic,
}

impl Beginning<'_> {
    /// False for the topics that brokers and programs use only for themselves.
    pub(crate) fn is_message(&self) -> bool {
        !is_internal(self.topic)
    }
}

fn packet(entry: &Entry) -> Option<&PacketEvent> {
    match &entry.event {
        Event::Packet(packet) => Some(packet),
        _ => None,
    }
}

struct Builder<'a> {
    all: &'a Journeys,
    record: &'a Record,
    journey: Journey,
}

impl Builder<'_> {
    /// Adds the hop of the publisher, or the visit at a broker that has no message for it.
    fn begin(&mut self, first: Option<&Message>) {
        match self.record.origin {
            Origin::Client(_) => self.add_first_hop(first.filter(|own| own.parent.is_none())),
            Origin::Restored if first.is_some_and(Message::is_restored) => {}
            Origin::Will(_) | Origin::Broker | Origin::Restored => self.add_first_visit(),
        }
    }

    fn add_first_hop(&mut self, message: Option<&Message>) {
        let (lost, is_resent) = &self.record.attempts;
        let lost = lost.iter().filter_map(|number| self.all.entries.get(*number));
        let mut entries: Vec<_> =
            lost.chain(message.iter().flat_map(|own| &own.incoming_packets)).cloned().collect();
        entries.sort_by_key(|entry| entry.number);
        let Some(first) = entries.first().and_then(|entry| packet(entry)) else { return };
        let (cable, qos) = (
            first.connection.cable.clone(),
            first.publish().map_or(QoS::AtMostOnce, |own| own.qos),
        );
        let state = match (message, is_resent) {
            (Some(_), _) => HopState::Delivered,
            (None, true) => HopState::Stalled(cable.clone()),
            (None, false) => HopState::Lost(Loss::OnCable),
        };
        let to = Receiver::Broker { broker: first.receiver().clone(), cable };
        let hop = Hop::new(None, to, self.record.topic.clone(), qos, state);
        self.journey.hops.push(Hop { entries, ..hop });
    }

    fn add_first_visit(&mut self) {
        let (record, entry, at) = (self.record, self.journey.key.0, self.record.at);
        let first = self.all.entries.get(entry).and_then(|entry| packet(entry));
        let of_copy = first.and_then(|first| Some((first.sender(), first.publish()?)));
        let of_copy = of_copy.map(|(broker, publish)| (broker, publish.qos, publish.retain));
        let of_will = record.will.as_ref().map(|will| (&will.broker, will.qos, will.retain));
        let Some((broker, qos, retain)) = of_will.or(of_copy.filter(|_| !record.copies.is_empty()))
        else {
            return;
        };
        let (broker, topic) = (broker.clone(), record.topic.clone());
        self.journey.visits.push(Visit {
            broker,
            topic,
            qos,
            retain,
            entry,
            at,
            hop: None,
            message: None,
            knows_subscribers: record.will.is_some(),
            is_accepted: true,
        });
        self.add_copies(None);
        for (delivery, connection) in record.will.iter().flat_map(|will| &will.deliveries) {
            let delay = self.delay(None, &delivery.to);
            let mut sent = self
                .journey
                .hops
                .iter_mut()
                .filter(|hop| hop.to.session() == Some(&delivery.to.client));
            if let Some(hop) =
                sent.next().filter(|_| !delay.as_ref().is_some_and(HopState::is_loss))
            {
                (hop.delay, hop.is_retained) = (delay, false);
            } else {
                let is_open =
                    connection.is_some_and(|number| self.all.open_connections.contains(&number));
                let state = match delay.clone() {
                    Some(state) => state,
                    None if is_open => self.without_news(at),
                    None if delivery.qos == QoS::AtMostOnce => HopState::Lost(Loss::OnCable),
                    None => HopState::Interrupted,
                };
                let hop = self.hop(delivery, state);
                self.journey.hops.push(Hop { delay, ..hop });
            }
        }
    }

    fn add_message(&mut self, message: &Arc<Message>) {
        let Some(first) = message.incoming_packets.first() else { return };
        let brought = |hop: &Hop| hop.entries.iter().any(|entry| entry.number == first.number);
        self.journey.visits.push(Visit {
            broker: packet(first).map_or(&message.broker, PacketEvent::receiver).clone(),
            topic: message.topic.clone(),
            qos: message.qos,
            retain: message.retain,
            entry: first.number,
            at: first.at,
            hop: self.journey.hops.iter().rposition(brought),
            message: Some(Arc::clone(message)),
            is_accepted: self.is_accepted(message),
            knows_subscribers: !message.is_restored()
                && !self.record.uncertain.contains(&message.broker),
        });
        // A broker may accept a message when it is repeated.
        let reported = self
            .record
            .refusals
            .iter()
            .find(|(key, _)| *key == message.key && message.number.is_none());
        let refusal = reported.map(|(_, refusal)| *refusal).or(message.refused.map(Refusal::Code));
        self.journey.hops.extend(
            refusal.map(|refusal| self.dead_end(Receiver::Nobody, HopState::Refused(refusal))),
        );
        // A refused message has only the deliveries that were begun before.
        let is_begun = |delivery: &&Delivery| {
            refusal.is_none() || delivery.progress != DeliveryProgress::NotSent
        };
        for delivery in message.deliveries.iter().filter(is_begun) {
            let delay = self.delay(Some(message.key), &delivery.to);
            let hop = self.hop(delivery, self.state(message, delivery, delay.as_ref()));
            // A bridge gets the retain flag with live messages, too. But what was not queued can only come as retained.
            let was_missed = message.retain && delay.as_ref().is_some_and(HopState::is_loss);
            let is_retained = hop.is_retained || was_missed && hop.publishes().next().is_some();
            self.journey.hops.push(Hop { delay, is_retained, ..hop });
        }
        self.add_copies(Some(message.key));
    }

    /// The index of the visit that is being added.
    fn visit(&self) -> usize {
        self.journey.visits.len() - 1
    }

    fn delay(&self, message: Option<MessageKey>, to: &SessionKey) -> Option<HopState> {
        let mut notes = self.record.delays.iter();
        Some(notes.rfind(|(own, client, _)| (*own, client) == (message, &to.client))?.2.clone())
    }

    fn hop(&self, delivery: &Delivery, state: HopState) -> Hop {
        let to = self.receiver(&delivery.to, &delivery.packets);
        Hop {
            rule: delivery.rule.clone(),
            is_retained: delivery.as_retained,
            is_inferred: !delivery.exact
                && delivery.packets.iter().any(|entry| packet(entry).is_some()),
            entries: delivery.packets.clone(),
            ..Hop::new(Some(self.visit()), to, delivery.topic.clone(), delivery.qos, state)
        }
    }

    fn receiver(&self, session: &SessionKey, entries: &[Arc<Entry>]) -> Receiver {
        let first = entries.iter().find_map(|entry| packet(entry));
        let mut bridges = self.record.bridges.of(session);
        match bridges.find_map(|bridge| Some((bridge, bridge.other_end(session)?))) {
            Some((bridge, to)) => Receiver::Bridge {
                cable: bridge.cable.clone(),
                to: to.clone(),
                session: session.client.clone(),
            },
            None => Receiver::Client {
                // The group of a shared subscription has no client id.
                id: first
                    .and_then(|own| own.connection.client.clone())
                    .unwrap_or_else(|| session.client.clone()),
                program: match first.map(PacketEvent::receiver) {
                    Some(Endpoint::Program(name)) => Some(name.clone()),
                    _ => None,
                },
            },
        }
    }

    /// Adds a hop for each copy of the present visit. A repeated PUBLISH belongs to the hop of the first one.
    fn add_copies(&mut self, message: Option<MessageKey>) {
        let (visit, first) = (self.visit(), self.journey.hops.len());
        for Copy { entry, to, is_exact, .. } in
            self.record.copies.iter().filter(|copy| copy.message == message)
        {
            let entry = self.all.entries.get(*entry);
            let Some((entry, event)) = entry.and_then(|entry| Some((entry, packet(entry)?))) else {
                continue;
            };
            let Some((publish, topic)) = event.publish().zip(event.topic()) else { continue };
            let state =
                match (event.outcome.arrived(), self.all.stalled.get(&event.connection.number)) {
                    (true, _) => HopState::Delivered,
                    (false, _) if publish.qos == QoS::AtMostOnce => HopState::Lost(Loss::OnCable),
                    (false, Some(cable)) => HopState::Stalled(cable.clone()),
                    (false, None) => HopState::Interrupted,
                };
            let entries = vec![Arc::clone(entry)];
            let to = self.receiver(to, &entries);
            match self.journey.hops[first..].iter_mut().rfind(|hop| publish.dup && hop.to == to) {
                Some(hop) if hop.state == HopState::Delivered => hop.entries.extend(entries),
                Some(hop) => {
                    (hop.state, hop.entries) = (state, [hop.entries.clone(), entries].concat());
                }
                None => self.journey.hops.push(Hop {
                    is_retained: publish.retain,
                    is_inferred: !is_exact,
                    entries,
                    ..Hop::new(Some(visit), to, topic.clone(), publish.qos, state)
                }),
            }
        }
    }

    fn state(&self, message: &Message, delivery: &Delivery, delay: Option<&HopState>) -> HopState {
        let session = self.all.sessions.get(&delivery.to);
        let is_stalled = |connection| self.all.stalled.contains_key(&connection);
        match (
            self.all.doubts.status(message, delivery, session, is_stalled, self.all.now),
            delivery.progress,
        ) {
            (_, DeliveryProgress::Arrived | DeliveryProgress::Done) => HopState::Delivered,
            // Its sender may repeat it, and then a new session gets it.
            (_, DeliveryProgress::Lost | DeliveryProgress::SessionEnded)
                if !message.promised
                    && (message.packet_id.is_some() || self.is_unread(message)) =>
            {
                HopState::Unacknowledged
            }
            (_, DeliveryProgress::Lost | DeliveryProgress::SessionEnded)
                if matches!(
                    delay,
                    Some(HopState::Lost(Loss::QueueGone | Loss::SetAside | Loss::SessionLost))
                ) =>
            {
                delay.cloned().unwrap_or(HopState::Unknown)
            }
            (DeliveryStatus::Lost, _) | (_, DeliveryProgress::Lost) => HopState::Lost(Loss::Owed),
            (DeliveryStatus::Dropped(reason), _) | (_, DeliveryProgress::Refused(reason)) => {
                HopState::Dropped(reason)
            }
            (_, DeliveryProgress::Unknown) => HopState::Unknown,

            (_, progress) => {
                match delay.filter(|delay| delay.is_loss() && delivery.packets.is_empty()) {
                    Some(loss) => loss.clone(),
                    None if progress.is_open() => self.open_state(
                        message,
                        delivery,
                        session,
                        delay == Some(&HopState::Queued),
                    ),
                    None if delivery.packets.is_empty() => HopState::Lost(Loss::SessionEnded),
                    None => HopState::Lost(Loss::OnCable),
                }
            }
        }
    }

    /// A broker may have lost an unacknowledged message with its connection, and accept it again when it is repeated.
    fn is_accepted(&self, message: &Message) -> bool {
        let is_connected = || {
            message
                .last_publish()
                .is_some_and(|packet| self.all.open_connections.contains(&packet.connection.number))
        };
        message.promised
            || message.packet_id.is_none()
            || !self.is_unread(message) && is_connected()
    }

    /// Whether its broker would have reported it if it had accepted it.
    fn is_unread(&self, message: &Message) -> bool {
        message.number.is_none() && self.all.reporting.contains(&message.broker)
    }

    /// The state of a delivery that has not arrived, and that no broker has given up.
    fn open_state(
        &self,
        message: &Message,
        delivery: &Delivery,
        session: Option<&Session>,
        was_queued: bool,
    ) -> HopState {
        let is_sent = delivery.progress == DeliveryProgress::Sent;
        let Some(session) = session else {
            return if is_sent { HopState::Lost(Loss::OnCable) } else { HopState::Unknown };
        };
        let is_kept = delivery.qos > QoS::AtMostOnce && session.persistent;
        // Mosquitto forwards a message with QoS 2 only after its PUBREL.
        let incoming = message.incoming_packets.last().and_then(|entry| packet(entry));
        let incoming =
            incoming.filter(|_| message.qos == QoS::ExactlyOnce && delivery.due.is_none());
        let own = session.connection.filter(|_| delivery.qos > QoS::AtMostOnce);
        let mut connections =
            own.into_iter().chain(incoming.map(|packet| packet.connection.number));
        let came = self.journey.visits[self.visit()].at;
        let index = message.deliveries.iter().position(|one| one.to == delivery.to);
        let is_unsaved =
            index.is_some_and(|index| self.all.doubts.is_in_doubt((message.key, index)));
        let is_unread = self.is_unread(message);
        match connections.find_map(|number| self.all.stalled.get(&number)) {
            _ if is_sent && !is_kept => HopState::Lost(Loss::OnCable),
            _ if message.expires_at.is_some_and(|at| at <= self.all.now) => {
                HopState::Dropped(DropReason::Expired)
            }
            _ if !message.promised
                && (is_unsaved
                    || is_unread
                        && (is_kept && !session.is_online()
                            || self.all.now >= came + LOST_AFTER)) =>
            {
                HopState::Unacknowledged
            }
            _ if self.all.doubts.is_diverged(&message.broker) => HopState::Diverged,
            // Only a cable has it any more.
            _ if is_unsaved && session.connection.is_some() => HopState::InFlight,
            _ if !session.is_online() && (is_kept || was_queued) => HopState::Queued,
            _ if self.all.connecting.contains(&delivery.to) => HopState::InFlight,
            // The broker has sent it into a connection that has ended since.
            _ if session.connection.is_none() => HopState::Lost(Loss::OnCable),
            _ if !is_kept && !was_queued && session.queue.connected_at() > came => {
                HopState::Lost(Loss::OnCable)
            }
            Some(cable) => HopState::Stalled(cable.clone()),
            None if delivery.owed
                || was_queued
                || self.all.awaiting_standby.contains(&message.broker) =>
            {
                HopState::InFlight
            }
            None => self.without_news(came),
        }
    }

    /// The state of a message that came at this time, that nobody owes, and of which no packet was seen.
    fn without_news(&self, came: Duration) -> HopState {
        if self.all.now < came + LOST_AFTER { HopState::InFlight } else { HopState::Unknown }
    }

    /// The trace has the packets between a broker and a balancer, which may not have reached the client.
    fn stop_at_balancers(&mut self) {
        for hop in self.journey.hops.iter_mut().filter(|hop| hop.state == HopState::Delivered) {
            let mut arrived = hop.publishes().filter(|(_, packet)| packet.outcome.arrived());
            let is_stopped =
                arrived.all(|(entry, _)| self.all.log.at_balancer.get(entry.number).is_some());
            drop(arrived);
            let Some((_, last)) = hop.publishes().next_back() else { continue };
            if !is_stopped {
                continue;
            }
            let connection = &last.connection;
            let session = connection
                .client
                .clone()
                .map(|client| SessionKey { broker: connection.target.clone(), client });
            let is_kept = hop.qos > QoS::AtMostOnce
                && session
                    .and_then(|key| self.all.sessions.get(&key))
                    .is_some_and(|session| session.persistent);
            hop.state = match self.all.stalled.get(&connection.number) {
                Some(cable) => HopState::Stalled(cable.clone()),
                None if self.all.open_connections.contains(&connection.number) => {
                    HopState::InFlight
                }
                None if is_kept => HopState::Queued,
                // A silent cable behind the balancer may still have it.
                None => HopState::Interrupted,
            };
        }
    }

    fn dead_end(&self, to: Receiver, state: HopState) -> Hop {
        self.dead_end_at(self.visit(), to, state)
    }

    fn dead_end_at(&self, visit: usize, to: Receiver, state: HopState) -> Hop {
        let Visit { topic, qos, .. } = &self.journey.visits[visit];
        Hop::new(Some(visit), to, topic.clone(), *qos, state)
    }

    /// Adds the bridges without a rule that lead to brokers which do not get the message, and the lack of subscribers.
    fn add_dead_ends(&mut self) {
        let Journey { visits, hops, .. } = &self.journey;
        let goals = hops.iter().filter_map(|hop| match &hop.to {
            Receiver::Bridge { to, .. } => Some(to),
            _ => None,
        });
        let goals: Vec<_> = goals.chain(visits.iter().map(counted_broker)).collect();
        let mut ends = Vec::new();
        for (index, visit) in visits.iter().enumerate() {
            let is_refused = self.journey.hops_from(index).any(|hop| hop.to == Receiver::Nobody);
            // Of other visits, only the packets are known.
            if is_refused || !visit.is_new() && self.record.will.is_none() {
                continue;
            }
            let has_deliveries =
                visit.message.as_ref().is_some_and(|message| !message.deliveries.is_empty());
            if !has_deliveries
                && self.journey.hops_from(index).all(|hop| hop.is_retained && hop.delay.is_none())
            {
                let state = if !visit.is_accepted {
                    HopState::Unacknowledged
                } else if visit.knows_subscribers {
                    HopState::NoSubscriber
                } else {
                    HopState::UnknownSubscriptions
                };
                ends.push(self.dead_end_at(index, Receiver::Nobody, state));
            }
            for bridge in &self.record.bridges.all {
                let (direction, to, session) = match counted_broker(visit) {
                    here if *here == bridge.local => {
                        (Direction::Out, &bridge.remote, &bridge.local_session)
                    }
                    here if *here == bridge.remote => {
                        (Direction::In, &bridge.local, &bridge.remote_session)
                    }
                    _ => continue,
                };
                if !goals.contains(&to) && bridge.rules.matching(direction, &visit.topic).is_empty()
                {
                    let to = Receiver::Bridge {
                        cable: bridge.cable.clone(),
                        to: to.clone(),
                        session: session.clone(),
                    };
                    ends.push(self.dead_end_at(
                        index,
                        to,
                        HopState::NoRule { direction, local: bridge.local.clone() },
                    ));
                }
            }
        }
        self.journey.hops.extend(ends);
    }
}

/// The broker that a visit's broker counts as: see [`SameBrokers`](super::SameBrokers).
fn counted_broker(visit: &Visit) -> &Endpoint {
    visit.message.as_ref().map_or(&visit.broker, |message| &message.broker)
}
