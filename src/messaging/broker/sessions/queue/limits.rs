//! How many messages a session may have in flight (its *window*), and how many in its queue.
//!
//! The queue is longer for a link to another broker, and [by default](Limits::has_long_queues)
//! for a client. `stage` and `miscount` exist only to imitate mosquitto.

use super::Outgoing;
use crate::broker::bridges::peer;
use crate::broker::settings::differences::Difference;
use crate::broker::settings::{DEFAULT_QUEUED_MESSAGES, Limits};
use crate::broker::storage::message_refs::MessageRefs;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::QoS;

/// The window where no limit is set. The other packet ids are left for a bridge's SUBSCRIBE and
/// UNSUBSCRIBE.
const MAX_IN_FLIGHT: usize = u16::MAX as usize - 15;

/// How many times as much may wait for a bridge or a peer if other brokers have sent it.
const LINK_RESERVE: usize = 2;
/// While a broker's messages need more memory than this, an offline client has only the default
/// queue of mosquitto. Otherwise, many clients that never return could fill the machine.
const CROWDED_BYTES: usize = 4 * Limits::LONG_QUEUE_BYTES;
/// Largest queue limit for flow control, in bytes; also used where `max_queued_bytes` is 0.
const DEFAULT_QUEUED_BYTES: usize = 2 << 20;

impl Outgoing {
    /// How many messages may be in flight.
    fn window(&self, limits: &Limits) -> usize {
        let receive_maximum = if defect::is_planted(Defect::IgnoresReceiveMaximum) {
            None
        } else {
            self.accepts.receive_maximum
        };

        let limit = if self.for_peer { peer::MAX_IN_FLIGHT } else { limits.max_inflight_messages };
        let messages = match (limit, receive_maximum) {
            (0, other) => other.unwrap_or(u16::MAX),
            (own, None) => own,
            (_, Some(other)) if limits.has(Difference::ReceiveMaximum) => other,
            (own, Some(other)) => own.min(other),
        };
        usize::from(messages).min(MAX_IN_FLIGHT)
    }

    /// Whether one more message, of `more_bytes`, may be in flight.
    pub(super) fn has_window(&self, limits: &Limits, more_bytes: usize) -> bool {
        let has_place = self.sent().saturating_add_signed(self.miscounted) < self.window(limits)
            && self.sent() < MAX_IN_FLIGHT;
        let bytes = limits.max_inflight_bytes;
        // One message may always be sent, or a large one would wait for ever.
        let fits =
            bytes == 0 || self.in_flight_bytes + more_bytes <= bytes || !self.to_resend.is_empty();
        has_place && (fits || self.in_flight.is_empty())
    }

    /// The messages in flight on this connection.
    fn sent(&self) -> usize {
        self.in_flight.len() - self.to_resend.len()
    }

    /// Whether a new message could be sent at once.
    pub(crate) fn can_send_now(&self, limits: &Limits) -> bool {
        !self.has_waiting() && self.has_window(limits, 0)
    }

    /// Counts as many queued messages as `Staged` as fit into the window. Mosquitto's bridge does
    /// so at each dial. [mosquitto 2.1.2, `src/database.c`]
    pub(crate) fn stage(&mut self, limits: &Limits) {
        let mut room =
            self.window(limits).saturating_sub(self.in_flight.len() + self.staged.with_ack);
        self.staged.earlier = self.staged.all;
        for item in self.queued.iter().skip(self.staged.all) {
            let has_ack = item.qos > QoS::AtMostOnce;
            if has_ack && room == 0 {
                break;
            }
            room = room.saturating_sub(1);
            self.staged.all += 1;
            self.staged.with_ack += usize::from(has_ack);
        }
    }

    /// Updates mosquitto's count of the window after an acknowledgement. An acknowledgement that no message waited for
    /// frees a place, too, but no more places are free than the window has.
    /// [mosquitto 2.1.2, `lib/handle_pubackcomp.c`]
    pub(crate) fn miscount(&mut self, is_unexpected: bool) {
        self.miscounted =
            (self.miscounted - isize::from(is_unexpected)).max(-self.sent().cast_signed());
    }

    /// Whether the queue has no room for a message of `more_bytes`. The limits are
    /// `max_queued_messages` and `max_queued_bytes`, where 0 means none. They are higher for a
    /// client that is expected back after a restart, for one that moves to another node, for a link,
    /// and for a long queue. `held` has all messages of the broker.
    pub(crate) fn is_full(&self, limits: &Limits, held: &MessageRefs, more_bytes: usize) -> bool {
        let (max_messages, max_bytes) = if self.awaits_backlog || self.is_moving {
            (peer::MAX_QUEUED, 0)
        } else if let Some(limit) = self.limit_of_link(limits) {
            (limit * LINK_RESERVE, limits.max_queued_bytes)
        } else if limits.has_long_queues() {
            let is_too_long = self.memory_bytes() + more_bytes > Limits::LONG_QUEUE_BYTES;
            let is_crowded_out = !self.is_connected && held.is_full(CROWDED_BYTES, more_bytes);
            return self.queued.len() >= DEFAULT_QUEUED_MESSAGES && (is_too_long || is_crowded_out);
        } else {
            (limits.max_queued_messages, limits.max_queued_bytes)
        };
        let (queued, extra_places) = if limits.has(Difference::ShortQueues) {
            // Messages of QoS 0 do not count, and a connected client has room for a window more.
            let extra_places =
                if self.is_connected { self.window(limits) } else { self.staged.with_ack };
            (self.queued.len() - self.queue_size.of_qos_0, extra_places)
        } else {
            (self.queued.len(), 0)
        };
        (max_messages > 0 && queued >= max_messages + extra_places)
            || (max_bytes > 0 && self.queue_size.bytes + more_bytes > max_bytes)
    }

    /// Whether a client that pauses has no room for a message of QoS 0. Half of its queue is kept for the others.
    pub(crate) fn is_full_for_qos_0(&self, more_bytes: usize) -> bool {
        self.memory_bytes() + more_bytes > Limits::LONG_QUEUE_BYTES / 2
    }

    /// The estimated memory of the queue, which [`Limits::LONG_QUEUE_BYTES`] limits.
    fn memory_bytes(&self) -> usize {
        self.queue_size.bytes + self.queued.len() * Limits::MESSAGE_BYTES
    }

    /// Whether another broker is at the other side.
    pub(crate) fn is_link(&self) -> bool {
        self.for_peer || self.for_bridge
    }

    /// How many messages may wait for a bridge or a peer until those of clients are refused; 0 means no limit.
    fn limit_of_link(&self, limits: &Limits) -> Option<usize> {
        if self.for_peer {
            Some(peer::MAX_QUEUED)
        } else if self.for_bridge && !limits.has(Difference::ShortQueues) {
            Some(limits.max_queued_for_bridge)
        } else {
            None
        }
    }

    /// Whether this is the full queue of a bridge or a peer. Messages from other brokers have more room than those of
    /// clients: if each broker in a ring refused what the last one sends, no queue would ever become shorter.
    pub(crate) fn is_full_link(&self, limits: &Limits, from_broker: bool) -> bool {
        let times = if from_broker { LINK_RESERVE } else { 1 };
        let limit = self.limit_of_link(limits).filter(|limit| *limit > 0);
        limit.is_some_and(|limit| self.queued.len() >= limit * times)
    }

    /// Whether the queue has reached 1/`divisor` of its limit in messages or in bytes. The limit in
    /// bytes is at most 2 MiB here.
    pub(crate) fn is_filled_to(&self, limits: &Limits, divisor: usize) -> bool {
        let messages = match limits.max_queued_messages {
            0 => DEFAULT_QUEUED_MESSAGES,
            limit => limit,
        };
        let bytes = match limits.max_queued_bytes {
            0 => DEFAULT_QUEUED_BYTES,
            limit => limit.min(DEFAULT_QUEUED_BYTES),
        };
        self.queued.len() * divisor >= messages || self.queue_size.bytes * divisor >= bytes
    }
}
