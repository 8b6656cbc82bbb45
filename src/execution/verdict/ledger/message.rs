//! The messages that the ledger remembers, and their deliveries. Old ones are forgotten, to bound
//! the memory.
//!
//! A message that crosses a bridge becomes a second [`Message`] at the next broker; `parent` and
//! `child` link the two.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::MessageId;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::inventory::{Inventory, PayloadDigest};
use twinboard_messaging::mqtt::{ClientId, Packet, PacketId, QoS, Reason, Topic};

use super::session::{Content, DeliveryKey, OrderKey, Session};
use crate::trace::{Endpoint, Entry, PacketEvent};
use crate::verdict::shared_map::SharedMap;
use crate::verdict::tracker::SessionKey;

/// The number of messages that are remembered. Up to twice as many are kept if their deliveries are
/// still open.
const MAX_MESSAGES: usize = 20_000;
/// Like [`MAX_MESSAGES`], but for the total size of the payloads.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// At least this many messages are added to `Messages::unfulfilled` before it is pruned again.
const MIN_UNFULFILLED: usize = 64;
/// If a broker does not say which message it means, this many of the newest ones are searched.
pub(super) const RECENT: usize = 1_000;

/// Identifies a message at one broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageKey(pub u64);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publisher {
    /// The client id, or the session of the bridge.
    pub client: ClientId,
    /// If a bridge of this broker brought it: the rule, and the topic at the remote broker.
    pub rule: Option<(String, Topic)>,
}

/// A message at one broker.
#[derive(Debug, Clone)]
pub struct Message {
    pub key: MessageKey,
    pub broker: Endpoint,
    pub topic: Topic,
    pub payload: Bytes,
    /// The QoS with which it came.
    pub qos: QoS,
    /// The retain flag with which it came.
    pub retain: bool,
    /// When it expires. [MQTT 5.0, section 3.3.2.3.3]
    pub expires_at: Option<Duration>,
    pub publisher: Publisher,
    pub packet_id: Option<PacketId>,
    /// The PUBLISH packets and the handshake by which it came.
    pub incoming_packets: Vec<Arc<Entry>>,
    /// Whether an acknowledgement arrived that makes the broker responsible.
    pub promised: bool,
    /// How often the broker may have forwarded it: once for each PUBLISH of QoS 1, and never if it
    /// has refused it.
    pub passed_on: usize,
    /// The number that the native broker gave to it.
    pub number: Option<MessageId>,
    /// More numbers at the same broker, from bridge rules that change its topic.
    pub other_numbers: Vec<MessageId>,
    /// Its numbers at the nodes of a cluster to which it has moved in the queue of a session.
    pub moved_numbers: Vec<(MessageId, Endpoint)>,
    /// If it came over a bridge: the same message at the broker before.
    pub parent: Option<MessageKey>,
    /// The message that a client published, if this is a copy of it that a bridge brought.
    pub original: Option<MessageKey>,
    /// The brokers at which it was on its way here, and how often, including this one.
    pub visits: BTreeMap<Endpoint, u32>,
    /// How often copies of it came back to each broker, over all ways.
    pub returns: BTreeMap<Endpoint, u32>,
    /// The reason code of the PUBACK or PUBREC that refused it.
    pub refused: Option<Reason>,
    /// One for each session that should or may get it.
    pub deliveries: Vec<Delivery>,
}

/// One message to one session that should or may get it.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub to: SessionKey,
    /// The topic with which it is sent.
    pub topic: Topic,
    /// The QoS with which it is sent.
    pub qos: QoS,
    /// The rule, if the session belongs to a bridge.
    pub rule: Option<String>,
    /// Whether the broker must deliver it. This is not so with QoS 0, or if the client may have
    /// subscribed too late.
    pub owed: bool,
    /// When the publisher's handshake was finished; none before that.
    pub due: Option<Duration>,
    /// Its place in the ledger's estimate of the session's queue, from 1; 0 if it has none.
    pub queue_position: u64,
    /// How often it arrived with a new packet id, including the first time.
    pub arrivals: usize,
    pub progress: DeliveryProgress,
    /// Whether the broker's own events identify it. If not, it was found by topic and payload.
    pub exact: bool,
    /// Whether it was sent as a retained message, for which no order is promised.
    pub as_retained: bool,
    /// Its PUBLISH packets and their handshake.
    pub packets: Vec<Arc<Entry>>,
    /// If it went over a bridge: the message at the next broker.
    pub child: Option<MessageKey>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryProgress {
    /// Not sent yet.
    NotSent,
    /// Sent, but lost at the cable so far.
    Sent,
    /// Arrived; the handshake is not finished.
    Arrived,
    /// Arrived, and the handshake is finished.
    Done,
    /// The broker reported that it will not send it.
    Refused(DropReason),
    /// The session ended before it arrived.
    SessionEnded,
    /// It will not arrive, although the broker owed it.
    Lost,
    /// Not known: it was open when packets were missing in the trace.
    Unknown,
}

impl DeliveryProgress {
    /// Whether the receiver got it.
    pub fn arrived(self) -> bool {
        matches!(self, Self::Arrived | Self::Done)
    }

    /// Whether it may still arrive.
    pub fn is_open(self) -> bool {
        matches!(self, Self::NotSent | Self::Sent)
    }

    /// Whether the broker has done what it owed, as far as it is known.
    pub fn is_fulfilled(self) -> bool {
        self.arrived() || matches!(self, Self::SessionEnded | Self::Unknown)
    }
}

fn last_publish(entries: &[Arc<Entry>]) -> Option<&PacketEvent> {
    entries.iter().rev().find_map(|entry| Some(entry.publish()?.0))
}

pub(super) fn arrived_publishes(
    entries: &[Arc<Entry>],
) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
    entries.iter().filter(|entry| entry.event.is_arrived_publish())
}

impl Delivery {
    pub(super) fn last_publish(&self) -> Option<&PacketEvent> {
        last_publish(&self.packets)
    }
}

impl Message {
    /// A message that has come with this entry, and of which nothing else is known yet.
    /// [`Messages::add`] assigns its key.
    pub(super) fn new(
        broker: &Endpoint,
        topic: &Topic,
        entry: &Arc<Entry>,
        deliveries: Vec<Delivery>,
    ) -> Self {
        Self {
            key: MessageKey(0),
            broker: broker.clone(),
            topic: topic.clone(),
            payload: Bytes::new(),
            qos: QoS::AtMostOnce,
            retain: false,
            expires_at: None,
            publisher: Publisher { client: ClientId::default(), rule: None },
            packet_id: None,
            incoming_packets: vec![Arc::clone(entry)],
            promised: false,
            passed_on: 0,
            number: None,
            other_numbers: Vec::new(),
            moved_numbers: Vec::new(),
            parent: None,
            original: None,
            visits: BTreeMap::new(),
            returns: BTreeMap::new(),
            refused: None,
            deliveries,
        }
    }

    /// All numbers that a broker has given to it.
    pub(super) fn numbers_at(&self, broker: &Endpoint) -> impl Iterator<Item = &MessageId> {
        let own = self.number.iter().chain(&self.other_numbers);
        let moved = self.moved_numbers.iter().filter(move |(_, node)| node == broker);
        own.filter(move |_| self.broker == *broker).chain(moved.map(|(number, _)| number))
    }

    /// The session of its publisher at the same broker.
    pub(super) fn publisher_key(&self) -> SessionKey {
        SessionKey { broker: self.broker.clone(), client: self.publisher.client.clone() }
    }

    /// Whether its broker had it in a queue before the trace began. Its publisher is not known, and
    /// its payload only once it is sent.
    pub(crate) fn is_restored(&self) -> bool {
        self.incoming_packets.first().is_some_and(|entry| entry.event.is_fact())
    }

    pub(super) fn may_have_payload(&self, digest: PayloadDigest) -> bool {
        self.is_restored() || PayloadDigest::of(&self.payload) == digest
    }

    /// The last PUBLISH with which it came.
    pub(super) fn last_publish(&self) -> Option<&PacketEvent> {
        last_publish(&self.incoming_packets)
    }

    /// When it first came to its broker.
    pub(super) fn came_at(&self) -> Duration {
        self.incoming_packets.first().map_or(Duration::ZERO, |entry| entry.at)
    }

    /// The QoS of its PUBLISH, which a bridge's rule may lower afterwards.
    pub(super) fn qos_on_arrival(&self) -> QoS {
        self.last_publish().and_then(PacketEvent::publish).map_or(self.qos, |publish| publish.qos)
    }

    pub(super) fn has_pubrel(&self) -> bool {
        let mut events = self.incoming_packets.iter().filter_map(|entry| entry.packet_event());
        events.any(|event| matches!(event.packet(), Some(Packet::PubRel(_))))
    }

    /// The entry number of the PUBLISH at which the broker chose the subscribers. That is the last
    /// PUBLISH that arrived if a native broker has numbered the message, because it may have
    /// accepted only a repeat. Otherwise it is the first.
    pub(super) fn routed_at(&self) -> u64 {
        let mut publishes = arrived_publishes(&self.incoming_packets);
        let publish = if self.number.is_some() { publishes.next_back() } else { publishes.next() };
        publish.map_or(0, |entry| entry.number)
    }

    /// The board that received its last PUBLISH. A broker with a standby runs on two boards.
    pub(super) fn machine(&self) -> Option<&HostName> {
        self.last_publish()?.receiver().as_board()
    }

    pub(in crate::verdict) fn machine_name(&self) -> &str {
        self.machine().map_or(self.broker.name(), HostName::as_str)
    }

    pub(super) fn content(&self) -> Content {
        (self.topic.clone(), self.payload.clone())
    }

    /// The content of the delivery with this index. A bridge may send another topic.
    pub(super) fn sent_content(&self, delivery: usize) -> Content {
        (self.deliveries[delivery].topic.clone(), self.payload.clone())
    }

    /// The key that this message shares with all messages among which MQTT promises an order, if it
    /// is sent with QoS `sent`.
    pub(super) fn order_key(&self, sent: QoS) -> OrderKey {
        (self.topic.clone(), self.publisher.client.clone(), self.qos, sent)
    }

    /// Whether its broker has certainly accepted it before `other`. The first PUBLISH alone does
    /// not show that: a broker that closes a connection, as with a full disk, reads only the
    /// repeats.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        let last_arrival =
            |message: &Self| Some(arrived_publishes(&message.incoming_packets).next_back()?.number);
        self.key < other.key
            && match (self.number, other.other_numbers.iter().chain(&other.number).min()) {
                (Some(last), Some(first_of_other)) => last < *first_of_other,
                _ => last_arrival(self) <= last_arrival(other),
            }
    }

    /// Whether both have the same publisher and topic.
    pub(super) fn is_ordered_with(&self, other: &Self) -> bool {
        self.publisher.client == other.publisher.client && self.topic == other.topic
    }

    /// The size of its PUBLISH, in bytes.
    pub fn size(&self) -> usize {
        self.incoming_packets.first().map_or(self.payload.len(), |entry| entry.event.size())
    }

    /// The number of the trace entry with which it first came to its broker.
    pub(in crate::verdict) fn first_entry(&self) -> u64 {
        self.incoming_packets.first().map_or(0, |entry| entry.number)
    }

    /// The numbers of the entries between which the broker accepted the message: its first PUBLISH,
    /// and its last acknowledgement. The second is none if no acknowledgement arrived.
    pub fn accepted_between(&self) -> (u64, Option<u64>) {
        let first = self.first_entry();
        let last = self.incoming_packets.iter().map(|entry| entry.number).max();
        (first, if self.promised { last } else { None })
    }

    /// The first delivery to a client. Those that were routed at once are sorted by client.
    pub(super) fn delivery_to(&self, client: &ClientId) -> Option<&Delivery> {
        let place = self.deliveries.partition_point(|delivery| delivery.to.client < *client);
        let mut candidates = self.deliveries.get(place).into_iter().chain(&self.deliveries);
        candidates.find(|delivery| delivery.to.client == *client)
    }

    /// Whether no delivery that is owed is open.
    fn is_finished(&self) -> bool {
        self.deliveries.iter().all(|delivery| !delivery.owed || !delivery.progress.is_open())
    }

    /// Whether nothing more is owed, whatever happens to the sessions.
    fn is_fulfilled(&self) -> bool {
        self.unfulfilled_deliveries().next().is_none()
    }

    pub(super) fn unfulfilled_deliveries(&self) -> impl Iterator<Item = &Delivery> {
        self.deliveries.iter().filter(|delivery| delivery.owed && !delivery.progress.is_fulfilled())
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Messages {
    /// Snapshots and copies of a world share the messages that do not change any more.
    by_key: SharedMap<Arc<Message>>,
    /// The number comes first, because it is compared faster than a name.
    numbers: BTreeMap<(MessageId, Endpoint), MessageKey>,
    /// The messages that may still be owed, and fulfilled ones that are not pruned yet. It spares a
    /// verdict the visit of all messages.
    awake: BTreeSet<MessageKey>,
    /// More such messages, whose unfulfilled deliveries all wait for offline sessions, each with
    /// the number of these deliveries.
    resting: BTreeMap<MessageKey, usize>,
    resting_deliveries: usize,
    /// When both sets together grow beyond this size, the fulfilled messages are removed.
    max_unfulfilled: usize,
    next: u64,
    bytes: usize,
    /// Whether messages were forgotten.
    incomplete: bool,
}

impl Messages {
    /// Adds a message, and gives it a new key.
    pub(crate) fn add(&mut self, mut message: Message) -> MessageKey {
        self.next += 1;
        let key = MessageKey(self.next);
        message.key = key;
        self.bytes += message.payload.len();
        self.by_key.insert(key.0, Arc::new(message));
        self.awake.insert(key);
        let Self { by_key, awake, resting, .. } = self;
        if awake.len() + resting.len() > self.max_unfulfilled {
            let is_owed = |key: &MessageKey| by_key.get(key.0).is_some_and(|it| !it.is_fulfilled());
            awake.retain(is_owed);
            resting.retain(|key, _| is_owed(key));
            self.max_unfulfilled = 2 * (awake.len() + resting.len()) + MIN_UNFULFILLED;
        }
        key
    }

    /// The messages that may still be owed, and some fulfilled ones; oldest first.
    pub(crate) fn unfulfilled(&self) -> impl Iterator<Item = &Message> {
        let mut keys: Vec<_> = self.awake.iter().chain(self.resting.keys()).collect();
        keys.sort();
        keys.into_iter().filter_map(|key| self.get(*key))
    }

    /// The same without those that rest.
    pub(super) fn awake(&self) -> impl Iterator<Item = &Message> {
        self.awake.iter().filter_map(|key| self.get(*key))
    }

    pub(super) fn resting_deliveries(&self) -> usize {
        self.resting_deliveries
    }

    /// Lets a message rest, which has this many unfulfilled deliveries.
    pub(super) fn rest(&mut self, key: MessageKey, deliveries: usize) {
        if self.awake.remove(&key) {
            self.resting.insert(key, deliveries);
            self.resting_deliveries += deliveries;
        }
    }

    /// Must be called before a message is changed.
    pub(super) fn wake(&mut self, key: MessageKey) {
        if let Some(deliveries) = self.resting.remove(&key) {
            self.awake.insert(key);
            self.resting_deliveries -= deliveries;
        }
    }

    pub(super) fn wake_all(&mut self) {
        self.awake.extend(std::mem::take(&mut self.resting).into_keys());
        self.resting_deliveries = 0;
    }

    pub(crate) fn get(&self, key: MessageKey) -> Option<&Message> {
        self.by_key.get(key.0).map(Arc::as_ref)
    }

    pub(super) fn delivery_mut(&mut self, (key, index): DeliveryKey) -> Option<&mut Delivery> {
        self.get_mut(key)?.deliveries.get_mut(index)
    }

    pub(crate) fn get_mut(&mut self, key: MessageKey) -> Option<&mut Message> {
        self.wake(key);
        let message = self.by_key.get_mut(key.0).map(Arc::make_mut)?;
        // The caller may change what is owed.
        self.awake.insert(key);
        Some(message)
    }

    /// Sets the number that the native broker gave to the message.
    pub(crate) fn set_number(&mut self, key: MessageKey, number: MessageId) {
        if let Some(message) = self.by_key.get_mut(key.0).map(Arc::make_mut) {
            // A repeated PUBLISH gets another number, and the broker may still have the first.
            if let Some(earlier) = message.number.replace(number) {
                message.other_numbers.push(earlier);
            }
            self.numbers.insert((number, message.broker.clone()), key);
        }
    }

    /// Adds the number that a message got when a bridge rule changed its topic.
    pub(crate) fn add_number(&mut self, broker: &Endpoint, number: MessageId, other: MessageId) {
        if let Some(key) = self.key_by_number(broker, number)
            && let Some(message) = self.by_key.get_mut(key.0).map(Arc::make_mut)
        {
            message.other_numbers.push(other);
            self.numbers.insert((other, broker.clone()), key);
        }
    }

    /// Adds the number that a queued message got when its session moved to another node. Returns
    /// the message.
    pub(super) fn add_number_at(
        &mut self,
        (old_number, old_node): (MessageId, &Endpoint),
        (number, new_node): (MessageId, &Endpoint),
    ) -> Option<MessageKey> {
        let key = self.key_by_number(old_node, old_number)?;
        self.get_mut(key)?.moved_numbers.push((number, new_node.clone()));
        self.numbers.insert((number, new_node.clone()), key);
        Some(key)
    }

    /// Forgets the numbers that belong to the same start of the broker as `next`. A broker that has
    /// lost its disk uses the numbers of an earlier start again.
    pub(super) fn forget_numbers_from(&mut self, broker: &Endpoint, next: MessageId) {
        let start = |number: MessageId| number.0 >> MessageId::START_SHIFT;
        self.numbers.retain(|(number, owner), _| start(*number) != start(next) || owner != broker);
    }

    /// Makes each number in a machine's inventory refer to its stored message again. The other
    /// machine of the pair may have given these numbers to new messages, after a start with an
    /// empty disk.
    pub(super) fn restore_numbers(&mut self, broker: &Endpoint, inventory: &Inventory) {
        let queued = inventory.sessions.items.iter().flat_map(|session| &session.queue.items);
        let stored = queued
            .map(|(message, _)| message)
            .chain(&inventory.backlog)
            .chain(&inventory.retained.items);
        let listed: BTreeMap<_, _> = stored.map(|it| (it.number, it.payload)).collect();
        for message in self.by_key.values().filter(|message| message.broker == *broker) {
            if let Some(number) = message.number
                && listed.get(&number).is_some_and(|payload| message.may_have_payload(*payload))
            {
                self.numbers.insert((number, broker.clone()), message.key);
            }
        }
    }

    /// Sets the payload of a restored message.
    pub(super) fn set_payload(&mut self, key: MessageKey, payload: Bytes) {
        if let Some(message) = self.by_key.get_mut(key.0).map(Arc::make_mut) {
            self.bytes += payload.len();
            message.payload = payload;
        }
    }

    /// Finds a message by the number that the native broker gave to it.
    pub(crate) fn key_by_number(&self, broker: &Endpoint, number: MessageId) -> Option<MessageKey> {
        self.numbers.get(&(number, broker.clone())).copied()
    }

    /// The message that a broker means when it reports a refusal without a number. It handles the
    /// messages of a connection in order, so this is the oldest one that it has said nothing about.
    pub(super) fn next_unreported(
        &self,
        broker: &Endpoint,
        client: &ClientId,
        topic: &Topic,
    ) -> Option<MessageKey> {
        let unreported = self.iter().rev().take(RECENT).filter(|message| {
            message.number.is_none()
                && message.passed_on > 0
                && message.topic == *topic
                && message.publisher.client == *client
                && message.broker == *broker
        });
        // Unacknowledged messages and newer connections come first. In a tie, `max_by_key` returns
        // the last item, which is the oldest message here.
        let oldest = unreported.max_by_key(|message| {
            (!message.promised, message.last_publish().map(|packet| packet.connection.number))
        });
        Some(oldest?.key)
    }

    /// Oldest first.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Message> {
        self.by_key.values().map(Arc::as_ref)
    }

    /// A cheap copy of all messages, for a snapshot.
    pub(super) fn shared(&self) -> SharedMap<Arc<Message>> {
        self.by_key.clone()
    }

    /// Whether no message was forgotten.
    pub(crate) fn is_complete(&self) -> bool {
        !self.incomplete
    }

    /// Records that something was forgotten that may explain a PUBLISH.
    pub(crate) fn mark_incomplete(&mut self) {
        self.incomplete = true;
    }

    /// Ends an open delivery. It is lost if the broker should have sent it before `now`.
    pub(crate) fn close(
        &mut self,
        (key, index): DeliveryKey,
        end: DeliveryProgress,
        session: &Session,
        now: Duration,
    ) {
        self.wake(key);
        let Some(message) = self.by_key.get_mut(key.0).map(Arc::make_mut) else { return };
        let delivery = &message.deliveries[index];
        if delivery.progress.is_open() {
            let lost =
                session.is_late(message, delivery, now) && !session.may_have_refused(delivery);
            message.deliveries[index].progress = if lost { DeliveryProgress::Lost } else { end };
        }
    }

    /// The message to remove if there are too many: a finished one if possible.
    pub(crate) fn next_to_evict(&self) -> Option<MessageKey> {
        let exceeds_limit_times = |times| {
            self.by_key.len() > times * MAX_MESSAGES || self.bytes > times * MAX_MESSAGE_BYTES
        };
        if !exceeds_limit_times(1) {
            return None;
        }
        // This runs for each new message, so only the oldest few are searched.
        let finished = self.by_key.values().take(16).find(|message| message.is_finished());
        match finished {
            Some(message) => Some(message.key),
            None if exceeds_limit_times(2) => Some(self.by_key.values().next()?.key),
            None => None,
        }
    }

    pub(crate) fn evict(&mut self, key: MessageKey) -> Option<Arc<Message>> {
        self.wake(key);
        let gone = self.by_key.remove(key.0)?;
        self.bytes -= gone.payload.len();
        self.incomplete = true;
        for number in gone.number.iter().chain(&gone.other_numbers) {
            self.numbers.remove(&(*number, gone.broker.clone()));
        }
        for moved in &gone.moved_numbers {
            self.numbers.remove(moved);
        }
        Some(gone)
    }
}
