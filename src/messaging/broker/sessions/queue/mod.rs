//! The sending half of a session: the messages in flight to the other side, and those queued behind
//! them. Sessions of clients and of bridges use it. [MQTT 5.0, sections 4.3, 4.4, 4.6 and 4.9]
//!
//! ```text
//! offer ---> queued ---> Published ---PUBACK---> done           (QoS 1)
//!              |            |
//!              |            +---PUBREC---> Released ---PUBCOMP---> done   (QoS 2)
//!              +---> dropped: expired, or too large for the other side
//! ```

mod limits;
mod resend;

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use hashbrown::HashSet;

use super::pending_delivery::{DeliveryOptions, PendingDelivery, TraceInfo};
use crate::broker::event::{Cause, DropReason};
use crate::broker::monitoring::status::{MAX_WAITING, WaitingMessage};
use crate::broker::settings::Limits;
use crate::broker::settings::differences::Difference;
use crate::broker::shrink::Shrink;
use crate::broker::storage::commit_buffer::SessionCommits;
use crate::broker::storage::durable::{
    MessageId, Record, SessionKind, Stage, StoredDelivery, StoredSession,
};
use crate::broker::storage::numbered::NumberedMessage;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::{Ack, Publish};
use crate::mqtt::{Packet, PacketId, Properties, QoS, Topic};

/// Result of [`Outgoing::offer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OfferResult {
    Send(Packet),
    Queued,
    /// The queue is full: the session does not take the message.
    Full,
}

/// Result of [`Outgoing::next_packet`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NextPacket {
    /// Send this PUBLISH or PUBREL.
    Send(Packet, TraceInfo),
    /// This message was removed and will not be sent.
    Dropped(NumberedMessage, QoS, DropReason),
}

/// Result of an acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AckResult {
    /// Expected; another acknowledgement must follow.
    MoreExpected,
    /// Expected; the delivery of this message is complete.
    Done(MessageId),
    /// Expected; the other side refused this message.
    Refused(NumberedMessage, QoS),
    /// No message waits for it, or the message is at another stage.
    Unknown,
    /// The message in flight with this packet id has another QoS.
    WrongQos,
}

/// What the other side of a connection accepts, by its CONNECT or CONNACK. [MQTT 5.0, sections 3.1.2.11 and 3.2.2.3]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Accepts {
    /// Receive Maximum; `None` if it set none.
    pub receive_maximum: Option<u16>,
    /// Maximum QoS. Messages with a higher one are sent with this.
    pub max_qos: QoS,
    /// Retain Available. Without it, messages are sent without the retain flag.
    pub retain: bool,
}

impl Default for Accepts {
    fn default() -> Self {
        Self { receive_maximum: None, max_qos: QoS::ExactlyOnce, retain: true }
    }
}

impl Accepts {
    pub(crate) fn of(properties: &Properties) -> Self {
        let max_qos = properties.maximum_qos().and_then(QoS::from_level);
        Self {
            receive_maximum: properties.receive_maximum(),
            max_qos: max_qos.unwrap_or(QoS::ExactlyOnce),
            retain: properties.retain_available() != Some(0),
        }
    }

    /// The QoS and the retain flag with which a message is sent.
    pub(crate) fn lower(self, qos: QoS, retain: bool) -> (QoS, bool) {
        (qos.min(self.max_qos), retain && self.retain)
    }
}

/// What the messages in a queue need.
#[derive(Debug, Clone, Copy, Default)]
struct QueueSize {
    bytes: usize,
    /// No message expires before this time; `None` if none expires.
    first_expiry: Option<Duration>,
    /// Messages of QoS 0.
    of_qos_0: usize,
}

impl QueueSize {
    fn add(&mut self, item: &PendingDelivery) {
        self.bytes += item.numbered.message.size_bytes();
        self.first_expiry =
            self.first_expiry.into_iter().chain(item.numbered.message.expires_at).min();
        self.of_qos_0 += usize::from(item.qos == QoS::AtMostOnce);
    }

    fn remove(&mut self, item: &PendingDelivery) {
        self.bytes -= item.numbered.message.size_bytes();
        self.of_qos_0 -= usize::from(item.qos == QoS::AtMostOnce);
    }
}

/// The first messages of a queue, which mosquitto's bridge counts as in flight from the moment it dials.
#[derive(Debug, Clone, Copy, Default)]
struct Staged {
    all: usize,
    /// Those of QoS 1 and 2.
    with_ack: usize,
    /// Those of earlier dials. If they have QoS 0, they take no place any more.
    earlier: usize,
}

/// Messages on their way to one session, oldest first.
#[derive(Debug, Clone, Default)]
pub struct Outgoing {
    /// Whether the other side is a peer: it has higher limits, and gets the versions of messages.
    pub for_peer: bool,
    /// Whether the other side is the remote broker of a bridge.
    pub for_bridge: bool,
    /// Sorted by number.
    in_flight: VecDeque<PendingDelivery>,
    in_flight_bytes: usize,
    /// Numbers of the messages in flight that were not sent on this connection yet.
    to_resend: VecDeque<u64>,
    /// Whether `to_resend` may contain PUBRELs behind a PUBLISH.
    pubrels_behind_publish: bool,
    /// Whether they are sent with the DUP flag: not if the other side forgot the session.
    resend_as_dup: bool,
    /// What the other side accepts on this connection.
    accepts: Accepts,
    queued: VecDeque<PendingDelivery>,
    queue_size: QueueSize,
    is_connected: bool,
    /// Whether its client had a connection when the broker ended, and is expected back: it gets what peers have kept.
    pub awaits_backlog: bool,
    /// Whether its client waits at another node of the cluster for this session.
    pub is_moving: bool,
    /// Packet ids in flight. A set, because searching a list is too slow with a large window.
    used_ids: HashSet<PacketId>,
    /// By how many places mosquitto counts the window fuller than it is: see [`Difference::MiscountedWindow`].
    miscounted: isize,
    staged: Staged,
    next_number: u64,
    last_id: u16,
}

impl Outgoing {
    /// Continues from the stored state. `message_of` finds the message of a delivery.
    pub(crate) fn restore(
        session: &StoredSession,
        message_of: impl Fn(&StoredDelivery) -> NumberedMessage,
    ) -> Self {
        let mut outgoing = Self { for_peer: session.kind == SessionKind::Peer, ..Self::default() };
        for (number, stored) in &session.deliveries {
            let numbered = message_of(stored);
            let StoredDelivery { qos, retain, subscription_ids, stage, .. } = stored.clone();
            let item = PendingDelivery {
                number: *number,
                numbered,
                qos,
                retain,
                subscription_ids,
                cause: Cause::Live,
                stage,
                is_fleeting: false,
            };
            outgoing.next_number = number + 1;
            match stage {
                Stage::Queued => outgoing.push_queued(item),
                Stage::Published(id) | Stage::Released(id) => {
                    outgoing.last_id = id.get();
                    outgoing.push_in_flight(item);
                }
            }
        }
        outgoing
    }

    /// Notes the end of the connection.
    pub(crate) fn disconnected(&mut self, commits: &mut SessionCommits) {
        if self.has_qos_0() {
            for item in self.queued.iter().filter(|item| item.is_fleeting) {
                self.queue_size.remove(item);
                Self::record_removal(item, commits);
            }
            self.queued.retain(|item| !item.is_fleeting);
        }
        self.is_connected = false;
        self.staged = Staged::default();
    }

    /// Whether a message of QoS 0 is queued.
    pub(crate) fn has_qos_0(&self) -> bool {
        self.queue_size.of_qos_0 > 0
    }

    pub(crate) fn accepts(&self) -> Accepts {
        self.accepts
    }

    /// Number of messages in flight or queued.
    pub(crate) fn len(&self) -> usize {
        self.in_flight.len() + self.queued.len()
    }

    /// Whether any message waits for room in the window.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.queued.is_empty() || !self.to_resend.is_empty()
    }

    /// The queued message that is sent next; none while others must be sent again.
    pub(crate) fn next_queued(&self) -> Option<&NumberedMessage> {
        self.queued.front().filter(|_| self.to_resend.is_empty()).map(|item| &item.numbered)
    }

    /// Removes expired messages from the queue to make room, and returns them. If the oldest have
    /// expired, it removes only those, because a search of a long queue takes time.
    pub(crate) fn drop_expired(
        &mut self,
        now: Duration,
        commits: &mut SessionCommits,
    ) -> Vec<(NumberedMessage, QoS)> {
        let has_expired =
            |item: &PendingDelivery| item.numbered.message.expires_at.is_some_and(|at| at <= now);
        let oldest = self.queued.iter().take_while(|item| has_expired(item)).count();
        let mut expired: Vec<_> = (0..oldest).filter_map(|_| self.pop_queued()).collect();
        if expired.is_empty() && self.queue_size.first_expiry.is_some_and(|at| at <= now) {
            self.queue_size = QueueSize::default();
            for item in std::mem::take(&mut self.queued) {
                if has_expired(&item) {
                    expired.push(item);
                } else {
                    self.queue_size.add(&item);
                    self.queued.push_back(item);
                }
            }
        }
        for item in &expired {
            Self::record_removal(item, commits);
        }
        expired.into_iter().map(|item| (item.numbered, item.qos)).collect()
    }

    /// Takes a new message. `ready` says whether the connection could send it now.
    pub(crate) fn offer(
        &mut self,
        numbered: &NumberedMessage,
        options: DeliveryOptions,
        ready: bool,
        limits: &Limits,
        now: Duration,
        commits: &mut SessionCommits,
    ) -> OfferResult {
        let size = numbered.message.size_bytes();
        let at_once = ready && !self.has_waiting() && self.has_window(limits, size);
        if !at_once
            && (options.refusable || limits.has(Difference::ShortQueues))
            && self.is_full(limits, &commits.buffer.message_refs, size)
        {
            if !defect::is_planted(Defect::DropsOldest) {
                return OfferResult::Full;
            }
            let Some(oldest) = self.pop_queued() else { return OfferResult::Full };
            Self::record_removal(&oldest, commits);
        }
        let number = self.next_number;
        self.next_number += 1;
        let stage = if at_once { Stage::Published(self.new_packet_id()) } else { Stage::Queued };
        let DeliveryOptions { qos, retain, subscription_ids, cause, .. } = options;
        let (qos, retain) = if at_once { self.accepts.lower(qos, retain) } else { (qos, retain) };
        // A fleeting message only waits out a pause: it is not stored, and ends with the
        // connection.
        let is_fleeting = !at_once && qos == QoS::AtMostOnce && !limits.queue_qos0_messages;
        commits.buffer.add_ref(numbered, commits.persistent && !is_fleeting);
        if commits.persistent && !is_fleeting {
            let subscription_ids = subscription_ids.clone();
            let delivery = StoredDelivery { id: numbered.id, qos, retain, subscription_ids, stage };
            commits.record(|client| Record::Queue { client, number, delivery });
        }
        let numbered = numbered.clone();
        let item = PendingDelivery {
            number,
            numbered,
            qos,
            retain,
            subscription_ids,
            cause,
            stage,
            is_fleeting,
        };
        if at_once {
            let packet = item.packet(false, self.for_peer, now);
            self.push_in_flight(item);
            OfferResult::Send(packet)
        } else {
            self.push_queued(item);
            commits.buffer.count_change();
            OfferResult::Queued
        }
    }

    /// The next message that the window has room for. Messages that expired in the queue, or that
    /// `refusal` gives a reason for, are dropped. [MQTT-3.1.2-25, MQTT-3.3.2-5]
    pub(crate) fn next_packet(
        &mut self,
        limits: &Limits,
        now: Duration,
        refusal: impl Fn(&Publish) -> Option<DropReason>,
        commits: &mut SessionCommits,
    ) -> Option<NextPacket> {
        if !self.to_resend.is_empty() {
            return self.next_resend(limits, now, refusal, commits);
        }
        let front = self.queued.front()?;
        let (qos, retain) = self.accepts.lower(front.qos, front.retain);
        let expired = front.numbered.message.expires_at.is_some_and(|at| at <= now);
        let size = front.numbered.message.size_bytes();
        if !expired && qos > QoS::AtMostOnce && !self.has_window(limits, size) {
            return None;
        }
        let takes_place = limits.has(Difference::MiscountedWindow) && self.staged.earlier == 0;
        self.staged.earlier = self.staged.earlier.saturating_sub(1);
        let mut item = self.pop_queued()?;
        item.qos = qos;
        item.retain = retain;
        if expired {
            return Some(Self::dropped(item, DropReason::Expired, commits));
        }
        if item.qos > QoS::AtMostOnce {
            item.stage = Stage::Published(self.new_packet_id());
        }
        let packet = item.packet(false, self.for_peer, now);
        if let Packet::Publish(publish) = &packet
            && let Some(reason) = refusal(publish)
        {
            return Some(Self::dropped(item, reason, commits));
        }
        let info = item.trace_info();
        if item.qos == QoS::AtMostOnce {
            // Mosquitto counts it as in flight, and nothing acknowledges it. [mosquitto 2.1.2, `src/database.c`]
            self.miscounted += isize::from(takes_place && self.has_window(limits, 0));
            Self::record_removal(&item, commits);
        } else {
            commits.record(|client| Record::Advance {
                client,
                number: item.number,
                stage: item.stage,
            });
            self.push_in_flight(item);
        }
        Some(NextPacket::Send(packet, info))
    }

    pub(crate) fn puback_received(&mut self, ack: &Ack, commits: &mut SessionCommits) -> AckResult {
        match self.find(ack.id) {
            None => AckResult::Unknown,
            Some((index, QoS::AtLeastOnce, _)) => self.finish_with_reason(index, ack, commits),
            Some(_) => AckResult::WrongQos,
        }
    }

    /// Handles PUBREC. Unless it has an error or the wrong QoS, the caller must answer with PUBREL:
    /// without it the other side keeps the packet id for ever. [MQTT-4.3.3-4]
    pub(crate) fn pubrec_received(&mut self, ack: &Ack, commits: &mut SessionCommits) -> AckResult {
        match self.find(ack.id) {
            Some((index, QoS::ExactlyOnce, Stage::Published(_))) if ack.reason.is_error() => {
                self.finish_with_reason(index, ack, commits)
            }
            Some((index, QoS::ExactlyOnce, Stage::Published(_))) => {
                let stage = Stage::Released(ack.id);
                self.in_flight[index].stage = stage;
                let number = self.in_flight[index].number;
                commits.record(|client| Record::Advance { client, number, stage });
                AckResult::MoreExpected
            }
            None | Some((_, QoS::ExactlyOnce, _)) => AckResult::Unknown,
            Some(_) => AckResult::WrongQos,
        }
    }

    pub(crate) fn pubcomp_received(
        &mut self,
        id: PacketId,
        commits: &mut SessionCommits,
    ) -> AckResult {
        match self.find(id) {
            Some((index, _, Stage::Released(_))) => AckResult::Done(self.finish(index, commits)),
            None | Some((_, QoS::ExactlyOnce, _)) => AckResult::Unknown,
            Some(_) => AckResult::WrongQos,
        }
    }

    /// The oldest messages, for a status.
    pub(crate) fn first_waiting(&self) -> Vec<WaitingMessage> {
        let first = self.items().take(MAX_WAITING).map(|item| WaitingMessage {
            topic: item.numbered.message.topic.clone(),
            qos: item.qos,
            stage: item.stage,
        });
        first.collect()
    }

    /// Messages in flight, then queued messages.
    pub(crate) fn items(&self) -> impl Iterator<Item = &PendingDelivery> {
        self.in_flight.iter().chain(&self.queued)
    }

    /// Payload and retain flag of the newest message for each topic. A message without that flag does
    /// not replace one with it.
    pub(crate) fn newest_by_topic(&self) -> HashMap<Topic, (Bytes, bool)> {
        let mut newest = HashMap::new();
        for item in self.in_flight.iter().chain(&self.queued) {
            let message = &item.numbered.message;
            if item.retain || !matches!(newest.get(&message.topic), Some((_, true))) {
                newest.insert(message.topic.clone(), (message.payload.clone(), item.retain));
            }
        }
        newest
    }

    /// Messages that another subscriber may still get: not those of QoS 2 that were sent
    /// [MQTT-4.8.2-5], and not expired ones.
    pub(crate) fn undelivered(&self, now: Duration) -> Vec<PendingDelivery> {
        let sent = self.in_flight.iter().filter(|item| item.qos == QoS::AtLeastOnce);
        let is_valid =
            |item: &&PendingDelivery| item.numbered.message.expires_at.is_none_or(|at| at > now);
        sent.chain(&self.queued).filter(is_valid).cloned().collect()
    }

    /// The number that the next delivery gets.
    pub(crate) fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Removes the deliveries with lower numbers, which are the oldest ones.
    pub(crate) fn remove_below(&mut self, number: u64, commits: &mut SessionCommits) {
        while self.in_flight.front().is_some_and(|item| item.number < number) {
            self.finish(0, commits);
        }
        while self.queued.front().is_some_and(|item| item.number < number)
            && let Some(item) = self.pop_queued()
        {
            Self::record_removal(&item, commits);
        }
    }

    pub(crate) fn clear(&mut self, commits: &mut SessionCommits) {
        for item in self.in_flight.drain(..).chain(self.queued.drain(..)) {
            Self::record_removal(&item, commits);
        }
        self.in_flight_bytes = 0;
        self.queue_size = QueueSize::default();
        self.to_resend.clear();
        self.used_ids.clear();
    }

    /// A packet id that is not in flight. The window is smaller than the number of ids.
    pub(crate) fn new_packet_id(&mut self) -> PacketId {
        if defect::is_planted(Defect::ReusesIds) {
            return PacketId::MIN;
        }
        loop {
            self.last_id = self.last_id.checked_add(1).unwrap_or(1);
            let id = PacketId::new(self.last_id).expect("packet ids start at 1");
            if !self.used_ids.contains(&id) {
                return id;
            }
        }
    }

    /// Index, QoS and stage of the message in flight with this packet id.
    fn find(&self, id: PacketId) -> Option<(usize, QoS, Stage)> {
        let has_id = |item: &PendingDelivery| item.packet_id() == Some(id);
        // Acknowledgements usually come in the order of the messages, and that is the order of their ids.
        let first = self.in_flight.front()?.packet_id()?;
        let guess = usize::from(id.get().wrapping_sub(first.get()));
        let index = match self.in_flight.get(guess) {
            Some(item) if has_id(item) => guess,
            _ => self.in_flight.iter().position(has_id)?,
        };
        Some((index, self.in_flight[index].qos, self.in_flight[index].stage))
    }

    /// Ends a delivery. A refused message is not sent again either. [MQTT-4.4.0-2]
    fn finish_with_reason(
        &mut self,
        index: usize,
        ack: &Ack,
        commits: &mut SessionCommits,
    ) -> AckResult {
        if !ack.reason.is_error() {
            return AckResult::Done(self.finish(index, commits));
        }
        let item = self.take_in_flight(index);
        Self::record_removal(&item, commits);
        AckResult::Refused(item.numbered, item.qos)
    }

    fn finish(&mut self, index: usize, commits: &mut SessionCommits) -> MessageId {
        let item = self.take_in_flight(index);
        Self::record_removal(&item, commits);
        item.numbered.id
    }

    fn take_in_flight(&mut self, index: usize) -> PendingDelivery {
        let item = self.in_flight.remove(index).expect("the index was just found");
        self.in_flight.shrink();
        self.in_flight_bytes -= item.numbered.message.size_bytes();
        if let Some(id) = item.packet_id() {
            self.used_ids.remove(&id);
            self.used_ids.shrink();
        }
        if !self.to_resend.is_empty() {
            self.to_resend.retain(|number| *number != item.number);
        }
        item
    }

    fn dropped(
        item: PendingDelivery,
        reason: DropReason,
        commits: &mut SessionCommits,
    ) -> NextPacket {
        Self::record_removal(&item, commits);
        NextPacket::Dropped(item.numbered, item.qos, reason)
    }

    fn record_removal(item: &PendingDelivery, commits: &mut SessionCommits) {
        let number = item.number;
        if !item.is_fleeting {
            commits.record(|client| Record::Dequeue { client, number });
        }
        commits.buffer.remove_ref(&item.numbered, commits.persistent && !item.is_fleeting);
    }

    fn push_in_flight(&mut self, item: PendingDelivery) {
        self.in_flight_bytes += item.numbered.message.size_bytes();
        self.used_ids.extend(item.packet_id());
        self.in_flight.push_back(item);
    }

    fn push_queued(&mut self, item: PendingDelivery) {
        self.queue_size.add(&item);
        self.queued.push_back(item);
    }

    fn pop_queued(&mut self) -> Option<PendingDelivery> {
        let item = self.queued.pop_front()?;
        self.queued.shrink();
        self.queue_size.remove(&item);
        Some(item)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::broker::storage::commit_buffer::CommitBuffer;
    use crate::mqtt::{ClientId, Message};

    /// No packet id is used twice while some messages wait for their acknowledgement and the ids
    /// wrap around.
    #[test]
    fn packet_ids_in_flight_are_not_reused() {
        let mut commits = CommitBuffer::new(false, false);
        let client = ClientId::new("c");
        let mut commits =
            SessionCommits { buffer: &mut commits, client: &client, persistent: false };
        let mut outgoing = Outgoing::default();
        let limits = Limits::default();
        let topic = Topic::parse("t").expect("a topic");
        let message = Message::new(topic, "x", QoS::AtLeastOnce, false).into();
        let numbered = NumberedMessage { id: MessageId(0), message };
        let options = DeliveryOptions {
            qos: QoS::AtLeastOnce,
            retain: false,
            subscription_ids: Vec::new(),
            refusable: true,
            cause: Cause::Live,
        };
        let mut used: BTreeSet<PacketId> = BTreeSet::new();
        for round in 0..200_000_u32 {
            let now = Duration::ZERO;
            let offer =
                outgoing.offer(&numbered, options.clone(), true, &limits, now, &mut commits);
            let OfferResult::Send(Packet::Publish(publish)) = offer else { panic!("{offer:?}") };
            let id = publish.packet_id.expect("a PUBLISH with QoS 1 has a packet id");
            assert!(used.insert(id), "packet id {id} is still in flight");
            // Every 10,000th message stays unacknowledged, up to seven in all.
            let stays_unacknowledged = round.is_multiple_of(10_000) && used.len() < 8;
            if !stays_unacknowledged {
                used.remove(&id);
                let result = outgoing.puback_received(&id.into(), &mut commits);
                assert_eq!(result, AckResult::Done(MessageId(0)));
            }
        }
    }
}
