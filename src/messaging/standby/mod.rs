//! A broker with a standby: two machines that are one broker to their clients. The *primary* serves
//! the clients, and sends each commit to the *standby* over their connection, the *link*.
//!
//! ```text
//! clients <---> Replica (primary) ===== link =====> Replica (standby: no clients)
//!                  | commit            commit           | commit
//!                  v                                    v
//!                store                                store
//! ```
//!
//! An acknowledgement leaves the primary when both stores have the commit behind it. A standby that joins gets
//! the whole state, and then the commits since. When the primary does not answer any more, the standby starts a
//! [`Broker`] from its copy: with all sessions, queues, unfinished handshakes, retained messages and bridges.
//!
//! # When only one machine is left
//!
//! Two machines cannot know whether the other one is dead or only the link between them is cut. The option
//! `without_standby` chooses what happens then. `assets/manual/redundancy.md` has a table, and
//! `world/sim/standby_tests.rs` a test for each of its rows.
//!
//! The *start count* rises with each start and takeover, and so tells whose state is newer. If both
//! machines act as primary, the one with the lower count stops when it hears of the other one, and
//! *follows*: it becomes the standby. Messages that only it had are listed in an event, and its
//! store is copied before it gets the state of the other machine. They are not merged.
//!
//! There is one exception, so that no machine loses its clients to one that was away: a primary that has started
//! alone and has stored messages keeps its role, and the machine that comes back follows.
//!
//! The core knows nothing of this: [`Replica`] has the same inputs and outputs as [`Broker`], and handles the
//! link itself.

mod label;
mod link;
mod observer;
mod pair;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use self::label::{is_routine, label};
pub use self::observer::StateObserver;
use crate::broker::{
    BridgeNumber, Broker, Commit, ConnId, Input, Output, Record, Settings, Status, StoredState,
};
use crate::mqtt::{ClientId, Packet};
use pair::Pair;

/// Stands in place of a bridge's number when a machine asks to be connected to the other one.
pub const LINK: BridgeNumber = BridgeNumber(usize::MAX);

/// Whether this is the client id with which one machine connects to the other one.
pub fn is_link(client: &ClientId) -> bool {
    client.as_str() == link::TOPIC
}

/// To be called when a broker without a standby starts: if its store has the copy of a standby, that is its own
/// state from now on. Returns what the store must commit first.
pub fn take_over_by_hand(state: &mut StoredState) -> Option<Record> {
    let newest = pair::newest_message(state);
    if state.role.is_standby { Some(pair::adopt_copy(state, newest)) } else { None }
}

/// A broker that may have a standby, or be one.
#[derive(Debug, Clone)]
pub enum Replica {
    /// A broker without a standby.
    Single(Box<Broker>),
    /// One of the two machines, in either role.
    Pair(Box<Pair>),
}

impl Replica {
    /// See [`Broker::new`].
    pub fn new(now: Duration, settings: Settings, stored: StoredState, seed: u64) -> Self {
        match settings.standby.clone() {
            None => Self::Single(Box::new(Broker::new(now, settings, &stored, seed))),
            Some(options) => Self::Pair(Box::new(Pair::new(now, settings, options, stored, seed))),
        }
    }

    /// See [`Broker::handle`].
    #[inline]
    pub fn handle(&mut self, now: Duration, input: Input, outputs: &mut Vec<Output>) {
        match self {
            Self::Single(broker) => broker.handle(now, input, outputs),
            Self::Pair(pair) => pair.handle(now, input, outputs),
        }
    }

    /// See [`Broker::handle_packets`].
    pub fn handle_packets(
        &mut self,
        now: Duration,
        conn: ConnId,
        packets: &mut dyn Iterator<Item = Packet>,
        outputs: &mut Vec<Output>,
    ) {
        match self {
            Self::Single(broker) => broker.handle_packets(now, conn, packets, outputs),
            Self::Pair(pair) => {
                if let Some(packet) = packets.next() {
                    pair.handle(now, Input::Packet { conn, packet }, outputs);
                }
            }
        }
    }

    /// See [`Broker::certify`].
    #[cfg(feature = "live")]
    pub(crate) fn certify(&mut self, conn: ConnId, user: &str) {
        if let Some(broker) = self.broker_mut() {
            broker.certify(conn, user);
        }
    }

    fn broker_mut(&mut self) -> Option<&mut Broker> {
        match self {
            Self::Single(broker) => Some(broker),
            Self::Pair(pair) => pair.broker.as_mut(),
        }
    }

    /// See [`Broker::take_commit`].
    pub fn take_commit(&mut self) -> Option<Commit> {
        match self {
            Self::Single(broker) => broker.take_commit(),
            Self::Pair(pair) => pair.take_commit(),
        }
    }

    /// See [`Broker::deadline`].
    pub fn deadline(&self) -> Option<Duration> {
        match self {
            Self::Single(broker) => broker.deadline(),
            Self::Pair(pair) => pair.deadline(),
        }
    }

    /// See [`Broker::only_statistics_due`].
    pub fn only_statistics_due(&self, now: Duration) -> bool {
        matches!(self, Self::Single(broker) if broker.only_statistics_due(now))
    }

    /// See [`Broker::is_store_overloaded`].
    pub fn is_store_overloaded(&self) -> bool {
        self.broker().is_some_and(Broker::is_store_overloaded)
    }

    /// See [`Broker::reload`].
    pub fn reload(&mut self, new: &Settings) {
        match self {
            Self::Single(broker) => broker.reload(new),
            Self::Pair(pair) => pair.reload(new),
        }
    }

    pub fn status(&self) -> Status {
        match self {
            Self::Single(broker) => broker.status(),
            Self::Pair(pair) => pair.status(),
        }
    }

    /// The broker, while it serves clients.
    pub fn broker(&self) -> Option<&Broker> {
        match self {
            Self::Single(broker) => Some(broker),
            Self::Pair(pair) => pair.broker.as_ref(),
        }
    }

    /// Whether it accepts connections. The ports of a standby are closed, unless it must let another standby find it.
    pub fn listens(&self) -> bool {
        match self {
            Self::Single(_) => true,
            Self::Pair(pair) => pair.listens(),
        }
    }
}
