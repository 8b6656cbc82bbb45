//! The packets that wait in one direction of one connection through a cable. The caller pushes what
//! the sender has sent, and polls for what the receiver gets.
//!
//! Faults decide about a packet when it is at the head of the queue. So a new fault also applies
//! to packets that already wait. Only pings may overtake what a [`Hold`](super::fault::Hold) holds.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

use super::fault::is_of_message;
use super::frame::{self, Frame};
use super::state::{Cable, Decision, PacketOutcome};
use crate::cable::connection::ConnectionTracker;
use crate::cable::effect::{Direction, PacketContext};
use crate::mqtt::Topic;

/// One direction of one connection.
#[derive(Debug, Clone)]
pub struct PacketQueue {
    /// The number of the connection, unique in its world.
    connection: u64,
    direction: Direction,
    waiting: VecDeque<QueuedPacket>,
    waiting_bytes: usize,
    /// The decision about the packet at the head, while that packet waits for its time.
    head_decision: Option<Decision>,
    /// When the last packet left. The next one does not leave earlier.
    last_removed_at: Duration,
    /// When the sender closed the connection.
    closed_at: Option<Duration>,
}

#[derive(Debug, Clone)]
struct QueuedPacket {
    arrived: Duration,
    bytes: Bytes,
    topic: Option<Topic>,
}

/// The result of [`PacketQueue::poll`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueueOutput {
    /// A packet has left the queue. Poll again at once.
    Packet {
        bytes: Bytes,
        /// When the packet came to the cable.
        arrived: Duration,
        /// What happens to the packet, and which `repeats` are to be sent after it.
        decision: Decision,
    },
    /// Poll again at this time, or when the cable changes.
    WaitUntil(Duration),
    /// Poll again when the cable changes.
    Held,
    /// The sender's end of the connection arrives now. Nothing follows.
    Closed,
    /// Poll again after the next packet or the end of the connection.
    Empty,
}

impl PacketQueue {
    /// An empty queue. `connection` is a number that is unique in its world.
    pub fn new(connection: u64, direction: Direction) -> Self {
        Self {
            connection,
            direction,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            head_decision: None,
            last_removed_at: Duration::ZERO,
            closed_at: None,
        }
    }

    /// Adds a complete packet. `topic` is the one that [`ConnectionTracker::decode`] gave.
    pub fn push(&mut self, now: Duration, bytes: Bytes, topic: Option<Topic>) {
        self.waiting_bytes += bytes.len();
        self.waiting.push_back(QueuedPacket { arrived: now, bytes, topic });
    }

    /// The sender closed the connection. No more packets may be pushed.
    pub fn close(&mut self, now: Duration) {
        self.closed_at.get_or_insert(now);
    }

    /// The size of all packets that wait, in bytes.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    /// The packets that wait, in order, each with the time at which it came to the cable.
    pub fn waiting_since(&self) -> impl Iterator<Item = (Duration, Bytes)> {
        self.waiting.iter().map(|packet| (packet.arrived, packet.bytes.clone()))
    }

    /// Removes the next packet, or says when to poll again.
    pub fn poll(
        &mut self,
        now: Duration,
        tracker: &ConnectionTracker,
        cable: &mut Cable,
    ) -> QueueOutput {
        let Some(index) = self.next_index(tracker, cable) else {
            return if self.waiting.is_empty() {
                self.poll_close(now, cable)
            } else {
                QueueOutput::Held
            };
        };
        if index > 0 {
            // Only a ping can overtake held packets.
            return self.remove(index, Decision::default(), tracker, cable);
        }
        let decision = match self.head_decision.take() {
            Some(decision) => decision,
            None => self.decide(now, tracker, cable),
        };
        if decision.not_before > now {
            let until = decision.not_before;
            self.head_decision = Some(decision);
            return QueueOutput::WaitUntil(until);
        }
        self.last_removed_at = now;
        self.remove(0, decision, tracker, cable)
    }

    /// The index of the first packet that no fault holds.
    fn next_index(&self, tracker: &ConnectionTracker, cable: &Cable) -> Option<usize> {
        if self.is_exempt_from_hold(self.waiting.front()?, tracker, cable) {
            return Some(0);
        }
        self.waiting.iter().position(|packet| {
            let frame = as_frame(&packet.bytes);
            frame.is_none_or(|frame| !cable.holds(self.direction, frame))
        })
    }

    /// Such a packet needs no release, and uses none up. It still overtakes no other packet. The
    /// second connection on which retained messages are read counts as part of subscribing.
    fn is_exempt_from_hold(
        &self,
        packet: &QueuedPacket,
        tracker: &ConnectionTracker,
        cable: &Cable,
    ) -> bool {
        cable.holds_only_messages(self.direction)
            && as_frame(&packet.bytes).is_some_and(|frame| {
                tracker.is_retained_query() || !is_of_message(frame.kind(), packet.topic.as_ref())
            })
    }

    fn decide(
        &mut self,
        now: Duration,
        tracker: &ConnectionTracker,
        cable: &mut Cable,
    ) -> Decision {
        let head = &self.waiting[0];
        let Some(frame) = as_frame(&head.bytes) else { return Decision::default() };
        let mut decision = cable.decide(&PacketContext {
            now,
            arrived: head.arrived,
            connection: self.connection,
            direction: self.direction,
            frame,
            client: tracker.client().map(crate::mqtt::ClientId::as_str),
            topic: head.topic.as_ref(),
        });
        if matches!(decision.outcome, PacketOutcome::Dropped | PacketOutcome::Cut) {
            decision.not_before = Duration::ZERO;
        } else {
            decision.not_before = decision.not_before.max(self.last_removed_at);
        }
        decision
    }

    fn remove(
        &mut self,
        index: usize,
        decision: Decision,
        tracker: &ConnectionTracker,
        cable: &mut Cable,
    ) -> QueueOutput {
        let packet = self.waiting.remove(index).expect("the index is valid");
        self.waiting_bytes -= packet.bytes.len();
        if !self.is_exempt_from_hold(&packet, tracker, cable)
            && let Some(frame) = as_frame(&packet.bytes)
        {
            cable.packet_removed(self.direction, frame);
        }
        QueueOutput::Packet { bytes: packet.bytes, arrived: packet.arrived, decision }
    }

    fn poll_close(&mut self, now: Duration, cable: &Cable) -> QueueOutput {
        let Some(closed_at) = self.closed_at else { return QueueOutput::Empty };
        if !cable.passes_tcp_control(self.direction) {
            return QueueOutput::Held;
        }
        let due = closed_at + cable.close_delay(self.direction);
        if due > now { QueueOutput::WaitUntil(due) } else { QueueOutput::Closed }
    }
}

/// The bytes as a packet; `None` for the rest of a stream that is not MQTT.
fn as_frame(bytes: &Bytes) -> Option<Frame<'_>> {
    frame::first(bytes).ok().flatten()
}

#[cfg(test)]
mod tests;
