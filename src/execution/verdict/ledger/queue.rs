//! Estimates the state of the queue that a broker has for a session, from packets alone. The ledger
//! uses it to tell a lost message from one that still waits, or that a full queue has refused. The
//! *window* is the number of QoS 1 and 2 messages that a broker may have in flight.
//!
//! A message is late if the broker could have sent it, but did not: the session was connected for
//! two seconds after the acknowledgement, and then either there was room for more messages, or a
//! newer message was sent.

use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::time::Duration;

use twinboard_messaging::mqtt::{Packet, PacketId, QoS};

use crate::verdict::LOST_AFTER;

/// If the broker could send for this time, but does not, its queue is empty.
const EMPTY_AFTER: Duration = Duration::from_secs(1);
/// The size of the buffers between a broker and a client that does not read, in bytes.
const BUFFER_BYTES: usize = 64 << 10;
/// With this many waiting messages, a broker may refuse some. mosquitto does so with 1,000, and
/// others allow no fewer. The margin is for messages that the trace and the broker count at
/// different times.
const MIN_FULL_QUEUE: u64 = 500;
/// With this many messages in flight, the window may be full. mosquitto allows 20, and others no
/// fewer than 10. When it is full, mosquitto 2.0 sends some new messages before waiting ones.
const MIN_FULL_WINDOW: usize = 10;
/// The number of periods with a full queue that are remembered.
const MAX_FULL_PERIODS: usize = 100;

/// The queue of one session. Positions count the messages for the session, from 1.
#[derive(Debug, Clone, Default)]
pub struct Queue {
    /// When the session last connected.
    connected_at: Duration,
    /// Since when the client could receive more than the broker sends.
    free_since: Option<Duration>,
    /// All messages that came before this time were sent, or will never be.
    sent_until: Duration,
    /// The position of the newest message.
    last: u64,
    /// The highest position that was sent.
    sent: u64,
    /// How many messages were sent that the trace does not know, since the queue was last empty.
    unknown: u64,
    /// The positions that waited while the queue may have been full.
    full: VecDeque<RangeInclusive<u64>>,
    /// QoS 1 and 2 messages of this connection whose handshake is not finished.
    in_flight: BTreeSet<PacketId>,
    /// The highest number in flight on this connection. The window has at least this size.
    window: usize,
    /// The number in flight with which the window may be full.
    busy_threshold: usize,
    /// When the window was last full, or the session could not receive.
    busy_at: Option<Duration>,
    /// The bytes that were sent since the client's last packet. The client may not have read them.
    unread: usize,
    /// Whether a fault may delay or drop its packets. A newer message then says nothing about an
    /// older one.
    is_disturbed: bool,
    /// Until when a broker that computes may hold messages, although there is room for them.
    pub(super) held_until: Duration,
}

impl Queue {
    /// Adds a message that may be sent `copies` times. Returns its position.
    pub fn add(&mut self, copies: u64, now: Duration) -> u64 {
        if self.is_idle(now) {
            self.mark_empty();
        }
        self.last += copies;
        self.last
    }

    /// Marks the queue as empty: what was not sent will never be.
    fn mark_empty(&mut self) {
        self.sent = self.last;
        self.unknown = 0;
    }

    /// How many messages wait up to this position, including it.
    pub(super) fn place_of(&self, position: u64) -> u64 {
        position.saturating_sub(self.sent)
    }

    /// Whether the broker may have refused or dropped the message at this position.
    pub fn may_have_refused(&self, position: u64) -> bool {
        self.full.iter().any(|full| full.contains(&position))
    }

    /// Records that a QoS 1 or 2 message is sent, which came to the broker at `received_at`. The
    /// messages behind it have waited until now.
    pub fn mark_sent(&mut self, position: u64, received_at: Duration) {
        if self.last.saturating_sub(position) + self.unknown >= MIN_FULL_QUEUE {
            self.mark_full(position.min(self.sent + 1));
        }
        self.sent = self.sent.max(position);
        // After a connection or a full window, the broker needs `EMPTY_AFTER` to catch up. Only a
        // message that came later proves that all older ones have had their turn.
        let empty_since = self.connected_at.max(self.busy_at.unwrap_or_default()) + EMPTY_AFTER;
        if empty_since <= received_at && !self.is_disturbed {
            self.sent_until = self.sent_until.max(received_at);
        }
    }

    /// Records a QoS 1 or 2 message that the trace does not know. It also waited in the queue.
    pub fn send_unknown(&mut self) {
        self.unknown += 1;
        if self.last.saturating_sub(self.sent) + self.unknown >= MIN_FULL_QUEUE {
            self.mark_full(self.sent + 1);
        }
    }

    /// Marks the positions from `first` on: the queue may have been full while they waited.
    fn mark_full(&mut self, first: u64) {
        match self.full.back_mut() {
            Some(full) if *full.end() + 1 >= first => {
                *full = first.min(*full.start())..=self.last.max(*full.end());
            }
            _ => self.full.push_back(first..=self.last),
        }
        if self.full.len() > MAX_FULL_PERIODS {
            self.full.pop_front();
        }
    }

    /// Forgets how far the broker has sent, so that nothing is late yet. This is for a session that
    /// another machine has served than the one that has its queue now.
    pub(super) fn forget_progress(&mut self) {
        self.sent_until = Duration::ZERO;
    }

    pub(super) fn connected_at(&self) -> Duration {
        self.connected_at
    }

    /// Whether a message of this connection has an unfinished handshake, so that the broker may
    /// have no room for more.
    pub(super) fn awaits_acknowledgement(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Whether the window may have been full at or after `since`.
    pub fn was_busy(&self, since: Duration) -> bool {
        self.busy_at.is_some_and(|at| at >= since)
    }

    /// Begins a new connection. `receive_maximum` is what the client said, if it did.
    pub fn connect(&mut self, receive_maximum: Option<u16>, now: Duration) {
        self.busy_threshold = receive_maximum
            .map_or(MIN_FULL_WINDOW, |receive_maximum| MIN_FULL_WINDOW.min(receive_maximum.into()));
        self.connected_at = now;
        self.free_since = None;
        self.in_flight.clear();
        self.window = 1;
        self.unread = 0;
    }

    /// Records a packet from the broker, with its size in bytes.
    pub fn packet_sent(&mut self, packet: &Packet, size: usize) {
        self.unread += size;
        match packet {
            Packet::Publish(publish) if publish.qos > QoS::AtMostOnce => {
                self.in_flight.extend(publish.packet_id);
                self.window = self.window.max(self.in_flight.len());
            }
            Packet::PubRel(ack) => drop(self.in_flight.insert(ack.id)),
            _ => {}
        }
    }

    /// Records a packet from the client. It has read what was sent before.
    pub fn packet_received(&mut self, packet: &Packet) {
        self.unread = 0;
        match packet {
            Packet::PubAck(ack) | Packet::PubComp(ack) => drop(self.in_flight.remove(&ack.id)),
            Packet::PubRec(ack) if ack.reason.is_error() => drop(self.in_flight.remove(&ack.id)),
            _ => {}
        }
    }

    /// Updates whether the broker could send more. `open` says that the session is connected and
    /// that no fault delays its packets.
    pub fn update(&mut self, open: bool, now: Duration) {
        self.is_disturbed = !open;
        let is_busy = !open || self.in_flight.len() >= self.busy_threshold;
        if is_busy {
            self.busy_at = Some(now);
        }
        // The broker surely has room if it has had more in flight before, and the client is
        // reading.
        if !is_busy && self.in_flight.len() < self.window && self.unread < BUFFER_BYTES {
            self.free_since.get_or_insert(now);
        } else {
            if self.is_idle(now) {
                self.mark_empty();
                self.sent_until = now;
            }
            self.free_since = None;
        }
    }

    /// Whether a message that was acknowledged at `due` should have been sent by `now`.
    pub fn is_late(&self, due: Duration, now: Duration) -> bool {
        let sent_until = if self.is_idle(now) { now } else { self.sent_until };
        sent_until >= due.max(self.connected_at) + LOST_AFTER
    }

    /// Whether the client has had time to repeat what it sent at `sent_at`. It does not wait for a
    /// broker that computes.
    pub(super) fn could_repeat(&self, sent_at: Duration, now: Duration) -> bool {
        self.is_late(sent_at, now)
            || self.free_since.is_some_and(|since| since.max(sent_at) + LOST_AFTER <= now)
    }

    /// Whether the broker has had room to send for [`EMPTY_AFTER`], so that its queue must be
    /// empty.
    fn is_idle(&self, now: Duration) -> bool {
        self.free_since.is_some_and(|since| since.max(self.held_until) + EMPTY_AFTER <= now)
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::mqtt::packet::Publish;
    use twinboard_messaging::mqtt::{Message, Topic};

    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn id(number: u16) -> PacketId {
        PacketId::new(number).expect("not 0")
    }

    fn publish(number: u16) -> Packet {
        let topic = Topic::parse("t").expect("a topic");
        let message = Message::new(topic, "a".to_owned(), QoS::AtLeastOnce, false);
        Packet::Publish(Publish::of(&message, Some(id(number))))
    }

    fn connected() -> Queue {
        let mut queue = Queue::default();
        queue.connect(None, at(10));
        queue.update(true, at(10));
        queue
    }

    #[test]
    fn a_message_is_late_when_there_was_room_for_it() {
        let mut queue = connected();
        assert_eq!([11, 12, 13].map(|now| queue.is_late(at(11), at(now))), [false, false, true]);
        assert_eq!([11, 12].map(|now| queue.is_late(at(5), at(now))), [false, true], "it was away");
        queue.update(false, at(12));
        assert!(!queue.is_late(at(11), at(99)), "it left too early");
    }

    #[test]
    fn behind_a_full_window_nothing_is_late_until_a_newer_message_is_sent() {
        let mut queue = connected();
        queue.packet_sent(&publish(1), 10);
        queue.update(true, at(11));
        let first = queue.add(1, at(11));
        let second = queue.add(1, at(20));
        assert!(!queue.is_late(at(11), at(30)));
        queue.mark_sent(first, at(11));
        assert!(!queue.is_late(at(12), at(30)));
        queue.mark_sent(second, at(20));
        assert!(queue.is_late(at(12), at(30)));
        assert!(!queue.is_late(at(19), at(30)));
        queue.packet_received(&Packet::PubAck(id(1).into()));
        queue.update(true, at(30));
        assert!(queue.is_late(at(19), at(31)));
    }

    #[test]
    fn a_client_that_does_not_read_has_no_room() {
        let mut queue = connected();
        queue.packet_sent(&Packet::PingResp, BUFFER_BYTES);
        queue.update(true, at(10));
        assert!(!queue.is_late(at(11), at(99)));
        queue.packet_received(&Packet::PingReq);
        queue.update(true, at(99));
        assert!(queue.is_late(at(11), at(100)));
    }

    #[test]
    fn messages_in_a_full_queue_may_be_refused() {
        let mut queue = connected();
        let before = queue.add(1, at(12));
        queue.update(false, at(13));
        let positions: Vec<u64> = (0..=MIN_FULL_QUEUE).map(|_| queue.add(1, at(14))).collect();
        assert!(!queue.may_have_refused(positions[0]), "whether they waited is not known yet");
        queue.connect(None, at(20));
        queue.mark_sent(positions[0], at(14));
        assert!(!queue.may_have_refused(before), "it was to be sent before");
        assert!(positions.iter().all(|position| queue.may_have_refused(*position)));
        queue.update(true, at(20));
        let later = queue.add(1, at(21));
        assert!(!queue.may_have_refused(later));
    }

    #[test]
    fn messages_from_before_the_trace_fill_a_queue() {
        let mut queue = connected();
        queue.update(false, at(13));
        let position = queue.add(1, at(14));
        queue.connect(None, at(20));
        (1..MIN_FULL_QUEUE).for_each(|_| queue.send_unknown());
        assert!(queue.may_have_refused(position));
        queue.update(true, at(20));
        let later = queue.add(1, at(22));
        assert!(!queue.may_have_refused(later));
    }
}
