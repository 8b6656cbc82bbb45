//! Defines what a cable reports about its connections and packets. The world gives each cable an
//! [`Observer`], and records the events in its trace. This file does not depend on the trace.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;

use crate::cable::Direction;
use crate::cable::state::Decision;
use crate::net::clock::Clock;

/// An event on one connection through a cable. It is reported before the bytes are forwarded, so it
/// comes before every reaction to them.
#[derive(Debug, Clone)]
pub struct CableEvent {
    /// The connection's number, which is unique for one [`ConnectionCounter`].
    pub connection: u64,
    /// The time since 1970.
    pub at: Duration,
    pub kind: CableEventKind,
}

#[derive(Debug, Clone)]
pub enum CableEventKind {
    /// The cable's listener accepted the connection.
    Opened { peer: Option<SocketAddr> },
    /// One or more whole packets are forwarded without a change or delay. No bytes mean that the
    /// dialer is the first to close the connection.
    Forwarded { direction: Direction, bytes: Bytes },
    /// The cable decided on a packet that a fault affected or that waited.
    Affected {
        direction: Direction,
        bytes: Bytes,
        /// When the cable received the packet, since 1970.
        arrived_at: Duration,
        /// The decision. Each of its repeats follows as [`CableEventKind::Repeated`].
        fate: Decision,
    },
    /// The cable sends a copy of a packet.
    Repeated { direction: Direction, bytes: Bytes },
    /// The connection has ended.
    Closed { reason: String },
}

/// Numbers the connections of all cables of a world.
pub type ConnectionCounter = Arc<AtomicU64>;

/// Receives the events. It is called in the cables' tasks, so it must not block.
pub type CableEventHandler = Arc<dyn Fn(CableEvent) + Send + Sync>;

/// What a cable needs to report events.
#[derive(Clone)]
pub struct Observer {
    pub clock: Clock,
    /// The counter that all cables of the world share.
    pub connection_counter: ConnectionCounter,
    pub on_event: CableEventHandler,
}

impl Observer {
    /// An observer that ignores all events.
    pub fn disabled() -> Self {
        Self {
            clock: Clock::start(),
            connection_counter: ConnectionCounter::default(),
            on_event: Arc::new(|_| {}),
        }
    }

    pub(in crate::net) fn next_connection(&self) -> u64 {
        self.connection_counter.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(in crate::net) fn report(&self, connection: u64, kind: CableEventKind) {
        (self.on_event)(CableEvent { connection, at: self.clock.now(), kind });
    }
}
