//! Queues the [text clients](super) of a standby until it takes over.
//!
//! A client may come to the standby before that has noticed the primary's failure, so the client
//! gets a [`Place`] in the [`TextHold`].
//!
//! After the takeover, the clients take turns: first the subscribers, so that they miss nothing,
//! then the publishers in the order in which they connected. This file keeps the order and the
//! memory limit; `waiting.rs` keeps the lines.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::broker::Settings;

/// The most connections that are held.
const MAX_CLIENTS: usize = 2_000;
/// The most memory for the lines of all these connections, in bytes.
const MAX_BYTES: usize = 16 * 1024 * 1024;
/// A line is held for `takeover_after` and this time. If the primary had died before the line came,
/// the standby has taken over by then.
const EXTRA_TIME: Duration = Duration::from_secs(5);
/// A client that needs longer for its turn does not delay the others any more.
const TURN_TIME: Duration = Duration::from_secs(1);

/// All text listeners of a broker share one hold.
#[derive(Debug)]
pub struct TextHold {
    /// How long a line is held.
    pub(super) time: Duration,
    pub(super) max_line_bytes: usize,
    state: Mutex<State>,
    messages: watch::Sender<MessageCounts>,
}

/// The PUBLISH lines of all connections.
#[derive(Debug, Default)]
pub struct MessageCounts {
    held: u64,
    /// Since [`TextHold::take_dropped`].
    dropped: u64,
}

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    /// The turns that are still to come, by rank and by the number of the connection.
    queue: BTreeMap<(Rank, u64), Arc<Notify>>,
    /// How many connections have entered so far. This gives each its number.
    arrivals: u64,
    clients: usize,
    bytes: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Holding,
    Serving,
    /// The broker has ended.
    Ended,
}

/// What a client does in a turn. The subscriptions of all clients come before any message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Subscribe,
    Publish,
}

impl TextHold {
    /// The hold of a broker with these settings; `None` unless it is one of a redundant pair.
    pub fn new(settings: &Settings) -> Option<Arc<Self>> {
        let takeover = Duration::from_secs(settings.standby.as_ref()?.takeover_after_s.into());
        Some(Self::with_limits(takeover + EXTRA_TIME, settings.limits.max_packet_size))
    }

    pub(super) fn with_limits(time: Duration, max_line_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            time,
            max_line_bytes,
            state: Mutex::default(),
            messages: watch::Sender::default(),
        })
    }

    pub fn held_messages(&self) -> u64 {
        self.messages.borrow().held
    }

    /// How many messages were dropped since the last call.
    pub fn take_dropped(&self) -> u64 {
        let mut dropped = 0;
        self.messages.send_if_modified(|counts| {
            dropped = std::mem::take(&mut counts.dropped);
            false
        });
        dropped
    }

    /// Changes when a message is held, passed on or dropped.
    pub fn changes(&self) -> watch::Receiver<MessageCounts> {
        self.messages.subscribe()
    }

    /// Gives a new connection a place at the end of the queue; none if the hold is full.
    pub(super) fn enter(self: &Arc<Self>) -> Option<Place> {
        let mut state = self.state.lock();
        if state.clients >= MAX_CLIENTS && state.phase != Phase::Serving {
            return None;
        }
        state.arrivals += 1;
        state.clients += 1;
        let number = state.arrivals;
        let wake = Arc::new(Notify::new());
        state.queue.insert((Rank::Publish, number), Arc::clone(&wake));
        Some(Place { hold: Arc::clone(self), number, wake, bytes: 0 })
    }

    fn set_phase(&self, phase: Phase) {
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.phase, phase) != phase {
            state.queue.values().for_each(|wake| wake.notify_one());
        }
    }
}

/// The broker's end of a hold. Dropping it disconnects the clients that are held.
#[derive(Debug)]
pub(in crate::net) struct HoldSwitch(pub(in crate::net) Arc<TextHold>);

impl HoldSwitch {
    pub(in crate::net) fn set_serving(&self, is_serving: bool) {
        self.0.set_phase(if is_serving { Phase::Serving } else { Phase::Holding });
    }
}

impl Drop for HoldSwitch {
    fn drop(&mut self) {
        self.0.set_phase(Phase::Ended);
    }
}

/// The turns and the memory of one connection. Dropping it gives them up.
#[derive(Debug)]
pub(super) struct Place {
    hold: Arc<TextHold>,
    number: u64,
    wake: Arc<Notify>,
    bytes: usize,
}

/// Counts one message as held. Unless it is passed on, it counts as dropped at its end.
#[derive(Debug)]
pub(super) struct HeldMessage {
    hold: Arc<TextHold>,
    is_passed_on: bool,
}

impl HeldMessage {
    pub(super) fn pass_on(mut self) {
        self.is_passed_on = true;
    }
}

impl Drop for HeldMessage {
    fn drop(&mut self) {
        self.hold.messages.send_modify(|counts| {
            counts.held -= 1;
            counts.dropped += u64::from(!self.is_passed_on);
        });
    }
}

impl Place {
    pub(super) fn count_message(&self) -> HeldMessage {
        self.hold.messages.send_modify(|counts| counts.held += 1);
        HeldMessage { hold: Arc::clone(&self.hold), is_passed_on: false }
    }

    /// Whether the broker serves clients.
    pub(super) fn is_serving(&self) -> bool {
        self.hold.state.lock().phase == Phase::Serving
    }

    /// Gets a turn among the subscribers, too.
    pub(super) fn join_subscribers(&self) {
        let key = (Rank::Subscribe, self.number);
        self.hold.state.lock().queue.insert(key, Arc::clone(&self.wake));
    }

    /// Takes memory for a line. Returns false if the hold has not enough.
    pub(super) fn reserve(&mut self, bytes: usize) -> bool {
        let mut state = self.hold.state.lock();
        let has_room = state.bytes + bytes <= MAX_BYTES;
        if has_room {
            state.bytes += bytes;
            self.bytes += bytes;
        }
        has_room
    }

    pub(super) fn release(&mut self, bytes: usize) {
        self.hold.state.lock().bytes -= bytes;
        self.bytes -= bytes;
    }

    /// Waits until the broker serves clients, and this connection is the next one. Returns false if
    /// the broker has ended.
    pub(super) async fn admission(&self) -> bool {
        let is_next = |state: &State| {
            state.queue.keys().next().is_some_and(|(_, number)| *number == self.number)
        };
        self.wait_until(|state| match state.phase {
            Phase::Serving if is_next(state) => Some(true),
            Phase::Serving | Phase::Holding => None,
            Phase::Ended => Some(false),
        })
        .await
    }

    /// Does the work in the turn of that rank; at once if the connection has no such turn.
    pub(super) async fn in_turn<T>(&self, rank: Rank, work: impl Future<Output = T>) -> T {
        let key = (rank, self.number);
        self.wait_until(|state| {
            let must_wait = state.phase == Phase::Serving
                && state.queue.contains_key(&key)
                && state.queue.keys().next() != Some(&key);
            if must_wait { None } else { Some(()) }
        })
        .await;
        let mut work = pin!(work);
        let done = timeout(TURN_TIME, &mut work).await;
        self.leave(rank);
        if let Ok(result) = done {
            return result;
        }
        // A slow client also loses its later turn, and goes on beside the others.
        self.leave(Rank::Publish);
        work.await
    }

    /// Calls `find` each time this connection is woken, until it returns a value.
    async fn wait_until<T>(&self, find: impl Fn(&State) -> Option<T>) -> T {
        loop {
            let found = find(&self.hold.state.lock());
            match found {
                Some(found) => return found,
                None => self.wake.notified().await,
            }
        }
    }

    /// Gives up the turn of this rank, and wakes the connection that is next.
    fn leave(&self, rank: Rank) {
        let mut state = self.hold.state.lock();
        state.queue.remove(&(rank, self.number));
        if let Some(next) = state.queue.values().next() {
            next.notify_one();
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.leave(Rank::Subscribe);
        self.leave(Rank::Publish);
        let mut state = self.hold.state.lock();
        state.clients -= 1;
        state.bytes -= self.bytes;
    }
}
