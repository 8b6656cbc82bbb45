//! The times at which the broker must act although no input came.
//!
//! The broker has no clock. It gives the earliest of these times to its caller as
//! `Broker::deadline`, and handles the due timers when the caller reports `Input::DeadlineReached`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::ids::{BridgeNumber, ConnId, SessionKey};

/// What to check when the time has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Whether a connection was silent for too long. Set to the earliest possible time, not again
    /// for each packet.
    Inactivity(ConnId),
    /// Whether a bridge must connect, or check its connection.
    Link(BridgeNumber),
    /// A bridge repeats the subscriptions that its remote broker has refused.
    Resubscribe(BridgeNumber),
    /// Whether a session ends, or its will is due.
    Session(SessionKey),
    /// Whether a subscriber that publishers wait for still makes progress.
    Congested(SessionKey),
    /// Whether a retained message has expired.
    Retained,
    /// Whether a connection takes more of its pending retained messages.
    PendingRetained(ConnId),
    /// Whether a SUBACK waits for other nodes for too long.
    Granted(ConnId),
    /// Whether a CONNECT waits for its session from another node for too long.
    Handover(ConnId),
    /// Whether this node has joined its cluster.
    Joined,
    /// The next statistics under `$SYS`.
    Statistics,
    /// The next save of a broker like mosquitto.
    Autosave,
    /// Whether a bridge like that of mosquitto returns to its first address.
    Probe(BridgeNumber),
    /// The first message of the backlog is computed.
    Computed,
    /// Whether computed messages can be cleared.
    Clear,
}

/// The timers that are set, earliest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Timers(BTreeSet<(Duration, Timer)>);

impl Timers {
    pub(crate) fn set(&mut self, at: Duration, timer: Timer) {
        self.0.insert((at, timer));
    }

    pub(crate) fn cancel(&mut self, at: Duration, timer: Timer) {
        self.0.remove(&(at, timer));
    }

    /// Sets a timer to another time, or cancels it (`None`). `current` is the time it is set to.
    pub(crate) fn reset(
        &mut self,
        current: &mut Option<Duration>,
        at: Option<Duration>,
        timer: Timer,
    ) {
        if let Some(previous) = std::mem::replace(current, at) {
            self.cancel(previous, timer);
        }
        if let Some(at) = at {
            self.set(at, timer);
        }
    }

    pub(crate) fn next_at(&self) -> Option<Duration> {
        self.0.first().map(|(at, _)| *at)
    }

    #[cfg(test)]
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn all_due(&self, now: Duration) -> impl Iterator<Item = Timer> {
        self.0.iter().take_while(move |(at, _)| *at <= now).map(|(_, timer)| *timer)
    }

    /// Removes a timer that is due.
    pub(crate) fn pop_due(&mut self, now: Duration) -> Option<Timer> {
        if self.next_at()? > now {
            return None;
        }
        self.0.pop_first().map(|(_, timer)| timer)
    }
}
