//! The state of [flow control](super::flow_control).
//!
//! A subscriber is congested while its queue is long or its connection takes no more. A PUBLISH for
//! it is blocked: the broker keeps the packet, and handles it later.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::broker::ids::{ConnId, SessionKey};
use crate::mqtt::Packet;

/// Congested subscribers and blocked packets.
#[derive(Debug, Clone, Default)]
pub(crate) struct Flow {
    /// Subscribers that publishers wait for.
    pub(super) congested: BTreeMap<SessionKey, Congested>,
    /// Connections with blocked packets, in the order of their turns.
    pub(super) blocked: VecDeque<ConnId>,
    /// Whether some blocked packets may be ready to be handled.
    pub ready: bool,
    /// Size of all blocked packets.
    pub bytes: usize,
    /// Whether the broker shuts down. Then publishers do not wait.
    pub shutting_down: bool,
}

/// A subscriber that publishers wait for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Congested {
    /// When it last read or acknowledged something.
    pub(super) last_progress: Duration,
    /// When its progress is checked next.
    pub(super) check_at: Duration,
}

/// The blocked packets of one connection.
#[derive(Debug, Clone)]
pub(crate) struct Blocked {
    pub(super) packets: VecDeque<Packet>,
    pub(super) bytes: usize,
    /// The subscriber that the first packet waits for. For a CONNECT: the client's own session,
    /// whose last connection still has blocked packets.
    pub(super) subscriber: SessionKey,
    /// Since when the first packet waits.
    pub(super) since: Duration,
}

impl Flow {
    /// Must be called when blocked packets may have become ready.
    pub(crate) fn mark_ready(&mut self) {
        self.ready = !self.blocked.is_empty();
    }

    /// Notes that a subscriber read or acknowledged something at `now`.
    pub(crate) fn note_progress(&mut self, key: SessionKey, now: Duration) {
        if let Some(congested) = self.congested.get_mut(&key) {
            congested.last_progress = now;
        }
    }
}
