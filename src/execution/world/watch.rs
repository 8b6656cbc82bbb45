//! Records the trace of external brokers for `twinboard watch`, with a cable in front of each.
//!
//! ```text
//! clients ---> port on loopback [ cable ] ---> broker
//!                          \--- CableEvent ---> WatchedBrokers ---> entries
//! ```
//!
//! Cable events wait in a channel, up to a limit in bytes. Events beyond it are dropped, and the
//! trace says how many packets it missed.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, unbounded};
use tokio::runtime::Runtime;
use twinboard_configuration::system::name::CableName;
use twinboard_messaging::broker::Address;
use twinboard_messaging::cable::{Cable, CableCommand, Direction, frame};
use twinboard_messaging::net::{
    CableEvent, CableEventKind, CableListener, Clock, ConnectionCounter, JumpDetector, Observer,
    SharedCable, Target,
};

use crate::trace::fact::Fact;
use crate::trace::{CableEnds, Endpoint, Entry, Event, TraceBuilder};

use crate::world::cable_events;

/// The limit for cable events that wait, in bytes.
const MAX_WAITING_BYTES: usize = 64 << 20;
/// The approximate size of a cable event without its packets, in bytes.
const EVENT_BYTES: usize = 200;

/// The brokers and the cables in front of them.
pub struct WatchedBrokers {
    runtime: Runtime,
    brokers: Vec<WatchedBroker>,
    events: Receiver<IndexedCableEvent>,
    waiting: Arc<Backlog>,
    trace_builder: TraceBuilder,
    clock: Clock,
    clock_jumps: JumpDetector,
    /// The number of the last entry.
    number: u64,
    /// A sentence for each broker that was dialled and has never answered, by its index.
    pub unreachable: std::collections::BTreeMap<usize, String>,
}

/// The index of the broker, and what its cable reported.
pub type IndexedCableEvent = (usize, CableEvent);

struct WatchedBroker {
    name: CableName,
    cable: SharedCable,
    listener: CableListener,
    cable_ends: Arc<CableEnds>,
    has_answered: bool,
}

/// The size of the cable events that wait in the channel, and how many packets did not fit.
#[derive(Default)]
struct Backlog {
    bytes: AtomicUsize,
    lost: AtomicU64,
}

impl WatchedBrokers {
    /// Puts a cable in front of each address. It listens at the given address of this machine.
    ///
    /// # Errors
    /// If the operating system gives no thread, or if a port is taken.
    pub fn start(addresses: &[(Address, SocketAddr)]) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("watch")
            .enable_all()
            .build()?;
        let (sender, events) = unbounded();
        let waiting = Arc::<Backlog>::default();
        let clock = Clock::start();
        let connection_counter = ConnectionCounter::default();
        let mut brokers = Vec::new();
        let runtime_guard = runtime.enter();
        for (index, (address, local_address)) in addresses.iter().enumerate() {
            let name = CableName::new(&address.to_string());
            let target = Endpoint::Outside(address.to_string());
            let cable_ends = Arc::new(CableEnds::new(name.clone(), None, target));
            let observer = Observer {
                clock,
                connection_counter: Arc::clone(&connection_counter),
                on_event: Arc::new(event_sender(index, sender.clone(), Arc::clone(&waiting))),
            };
            let listener =
                twinboard_messaging::net::bind(*local_address).map_err(io::Error::other)?;
            let cable = SharedCable::default();
            let target = Target::Host(address.clone());
            let listener =
                CableListener::listen(listener, None, None, cable.clone(), target, observer)?;
            brokers.push(WatchedBroker { name, cable, listener, cable_ends, has_answered: false });
        }
        drop(runtime_guard);
        Ok(Self {
            runtime,
            brokers,
            events,
            waiting,
            trace_builder: TraceBuilder::default(),
            clock,
            clock_jumps: JumpDetector::new(clock),
            number: 0,
            unreachable: std::collections::BTreeMap::new(),
        })
    }

    /// The name of each cable, and the address where clients connect to it.
    pub fn addresses(&self) -> impl Iterator<Item = (&CableName, SocketAddr)> {
        self.brokers.iter().map(|broker| (&broker.name, broker.listener.address()))
    }

    /// The cable events, for [`WatchedBrokers::entries`].
    pub fn events(&self) -> &Receiver<IndexedCableEvent> {
        &self.events
    }

    /// The present time, as in the entries.
    pub fn now(&self) -> Duration {
        self.clock.now()
    }

    /// The trace entries that follow from one cable event.
    pub fn entries(&mut self, (index, event): IndexedCableEvent) -> Vec<Arc<Entry>> {
        self.waiting.bytes.fetch_sub(size(&event), Ordering::Relaxed);
        let time = event.at;
        // A broker counts as unreachable if a connection fails before it has ever answered, and no
        // fault of the cable explains that.
        match &event.kind {
            CableEventKind::Closed { reason }
                if !self.brokers[index].has_answered
                    && reason != twinboard_messaging::cable::CLOSED_BY_BOTH
                    && self.brokers[index].cable.now().is_clear() =>
            {
                self.unreachable.insert(
                    index,
                    format!("no broker answers at {}: {reason}", self.brokers[index].name),
                );
            }
            CableEventKind::Forwarded { direction: Direction::In, .. }
            | CableEventKind::Affected { .. } => {
                self.brokers[index].has_answered = true;
                self.unreachable.remove(&index);
            }
            _ => {}
        }
        let mut events =
            cable_events::events(&mut self.trace_builder, &self.brokers[index].cable_ends, event);
        let lost = self.waiting.lost.swap(0, Ordering::Relaxed);
        if lost > 0 {
            events.push(Event::Missed { packets: lost });
        }
        let jump = self.clock_jump();
        jump.into_iter().chain(events.into_iter().map(|event| self.entry(time, event))).collect()
    }

    /// The entry for a jump of the computer's clock since the last call.
    fn clock_jump(&mut self) -> Option<Arc<Entry>> {
        let (after, ahead_ms) = self.clock_jumps.check()?;
        Some(self.entry(after, Fact::ClockJumped { ahead_ms }.into()))
    }

    /// Applies a command to all cables, or only to that with the index `only`.
    pub fn apply(&mut self, only: Option<usize>, command: &CableCommand) -> Vec<Arc<Entry>> {
        let mut entries = Vec::from_iter(self.clock_jump());
        for index in 0..self.brokers.len() {
            if only.is_some_and(|only| only != index) {
                continue;
            }
            self.brokers[index].cable.apply(command.clone());
            let event =
                Event::Cable { cable: self.brokers[index].name.clone(), command: command.clone() };
            entries.push(self.entry(self.clock.now(), event));
        }
        entries
    }

    /// The cables with their names.
    pub fn cables(&self) -> impl Iterator<Item = (&CableName, Cable)> {
        self.brokers.iter().map(|broker| (&broker.name, broker.cable.now()))
    }

    /// The held packets as text.
    pub fn held(&self) -> Vec<String> {
        let held = self.brokers.iter().flat_map(|broker| broker.cable.held());
        let descriptions = held.flat_map(|((connection, direction), waiting)| {
            let packets = self.trace_builder.waiting_packets(connection, direction, &waiting);
            packets.into_iter().map(move |packet| {
                format!("{direction}, connection {connection}: {}", packet.describe())
            })
        });
        descriptions.collect()
    }

    /// Ends all connections and frees all ports.
    pub fn stop(self) {
        self.runtime.block_on(async {
            for broker in self.brokers {
                broker.listener.stop().await;
            }
        });
    }

    pub fn entry(&mut self, at: Duration, event: Event) -> Arc<Entry> {
        self.number += 1;
        Arc::new(Entry { number: self.number, at, event })
    }
}

/// Sends the events of a cable. Never waits: events beyond the limit are only counted.
fn event_sender(
    index: usize,
    sender: Sender<IndexedCableEvent>,
    waiting: Arc<Backlog>,
) -> impl Fn(CableEvent) + Send + Sync {
    move |event| {
        let size = size(&event);
        let packets = match &event.kind {
            CableEventKind::Forwarded { bytes, .. } => frame::count(bytes),
            _ => 1,
        };
        let before = waiting.bytes.fetch_add(size, Ordering::Relaxed);
        if before > MAX_WAITING_BYTES || sender.send((index, event)).is_err() {
            waiting.bytes.fetch_sub(size, Ordering::Relaxed);
            waiting.lost.fetch_add(packets, Ordering::Relaxed);
        }
    }
}

fn size(event: &CableEvent) -> usize {
    match &event.kind {
        CableEventKind::Forwarded { bytes, .. } => EVENT_BYTES + bytes.len(),
        _ => EVENT_BYTES,
    }
}
