//! Shares the state of a cable between tasks.
//!
//! Callers set faults on the [`Cable`], and the tasks of its connections watch a [`CableStatus`] to
//! learn of them. The tasks leave here what the user wants to see: the packets that a fault holds
//! back, and the failed attempts to connect. This file does not depend on sockets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::broker::transport::BridgeTls;
use crate::cable::{Cable, CableCommand, CableState, Direction};
use crate::net::transport::tls::Side;

/// When a packet came to the cable, and its bytes.
type HeldPacket = (Duration, Bytes);

/// A shared cable. Clones are the same cable.
#[derive(Debug, Clone)]
pub struct SharedCable(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    cable: Mutex<Cable>,
    /// A copy of the values that change rarely, so that readers do not lock the cable.
    status: watch::Sender<CableStatus>,
    /// The packets that a fault holds back, by connection number and direction.
    held: Mutex<BTreeMap<(u64, Direction), Vec<HeldPacket>>>,
    attempts: Mutex<AttemptCounter>,
    /// Whether each CONNECT is answered with "server unavailable".
    refuses: AtomicBool,
    /// The number of the newest connection, and how far it has come.
    contact: Mutex<(u64, Contact)>,
    failed_dials: AtomicU64,
    bridge_tls: Mutex<Option<Arc<BridgeTls>>>,
}

/// How far a connection has come with the target of its cable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Contact {
    #[default]
    Waiting,
    /// It could not be dialled, for this reason.
    Failed(String),
    /// The target has closed it without sending a byte.
    Closed,
    /// The first byte from the target.
    Answered(u8),
}

/// The totals of an [`AttemptCounter`].
#[derive(Debug, Clone, Copy)]
pub struct FailedAttempts {
    pub count: u64,
    pub most_per_second: u32,
}

/// Counts the attempts to connect while the cable is cut or silent.
#[derive(Debug, Default)]
struct AttemptCounter {
    count: u64,
    /// When the present second began. It begins with an attempt.
    second_began: Option<Instant>,
    count_in_second: u32,
    most_per_second: u32,
}

impl AttemptCounter {
    fn add_attempt(&mut self) {
        if self.second_began.is_none_or(|began| began.elapsed() >= Duration::from_secs(1)) {
            self.second_began = Some(Instant::now());
            self.count_in_second = 0;
        }
        self.count += 1;
        self.count_in_second += 1;
        self.most_per_second = self.most_per_second.max(self.count_in_second);
    }
}

/// The values of a cable that its connections read often.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CableStatus {
    /// Grows with each change of the cable or of the held packets.
    pub changes: u64,
    /// See [`Cable::reset_count`].
    pub cuts: u64,
    /// See [`Cable::state`].
    pub state: CableState,
    /// See [`Cable::is_clear`].
    pub clear: bool,
    /// See [`Cable::passes_tcp_control`]; the index is a [`Direction`].
    pub reachable: [bool; 2],
}

impl CableStatus {
    fn new(cable: &Cable, changes: u64) -> Self {
        Self {
            changes,
            cuts: cable.reset_count(),
            state: cable.state(),
            clear: cable.is_clear(),
            reachable: Direction::BOTH.map(|direction| cable.passes_tcp_control(direction)),
        }
    }
}

impl Default for SharedCable {
    fn default() -> Self {
        let cable = Cable::default();
        let status = watch::Sender::new(CableStatus::new(&cable, 0));
        Self(Arc::new(Inner {
            cable: Mutex::new(cable),
            status,
            held: Mutex::default(),
            attempts: Mutex::default(),
            refuses: AtomicBool::default(),
            contact: Mutex::default(),
            failed_dials: AtomicU64::default(),
            bridge_tls: Mutex::default(),
        }))
    }
}

impl SharedCable {
    pub fn apply(&self, command: CableCommand) {
        if command == CableCommand::Mend {
            self.0.refuses.store(false, Ordering::Release);
        }
        let mut cable = self.0.cable.lock();
        cable.apply(command);
        self.update_status(&cable);
    }

    /// How far the newest connection has come. Its dialer sees only that the cable closes it.
    pub fn contact(&self) -> Contact {
        self.0.contact.lock().1.clone()
    }

    /// How many connections have not reached their target.
    pub fn failed_dials(&self) -> u64 {
        self.0.failed_dials.load(Ordering::Relaxed)
    }

    pub(super) fn set_contact(&self, connection: u64, contact: Contact) {
        if matches!(contact, Contact::Failed(_)) {
            self.0.failed_dials.fetch_add(1, Ordering::Relaxed);
        }
        let mut newest = self.0.contact.lock();
        if connection >= newest.0 {
            *newest = (connection, contact);
        }
    }

    /// Notes the TLS settings of the bridge that dials through this cable.
    pub fn set_bridge_tls(&self, tls: Option<Arc<BridgeTls>>) {
        *self.0.bridge_tls.lock() = tls;
    }

    /// Whose options can mend a failed handshake with `tls`. A bridge's cable may also lead to a
    /// board with a `cafile` of its own, on which the bridge's options have no effect.
    pub(super) fn tls_side(&self, tls: &Arc<BridgeTls>) -> Side {
        match &*self.0.bridge_tls.lock() {
            Some(of_bridge) if Arc::ptr_eq(of_bridge, tls) => Side::Bridge,
            _ => Side::Client,
        }
    }

    /// Resets all connections, and refuses each CONNECT until the cable is mended.
    pub fn refuse(&self) {
        self.0.refuses.store(true, Ordering::Release);
        self.apply(CableCommand::Reset);
    }

    pub(super) fn refuses(&self) -> bool {
        self.0.refuses.load(Ordering::Acquire)
    }

    /// A copy of the cable with the faults that it has now.
    pub fn now(&self) -> Cable {
        self.0.cable.lock().clone()
    }

    /// The first packets that wait at the cable, by connection number and direction.
    pub fn held(&self) -> BTreeMap<(u64, Direction), Vec<Bytes>> {
        let without_times = |packets: Vec<_>| packets.into_iter().map(|(_, bytes)| bytes).collect();
        self.held_since().into_iter().map(|(key, packets)| (key, without_times(packets))).collect()
    }

    /// As [`Self::held`], with the time at which each packet came to the cable.
    pub fn held_since(&self) -> BTreeMap<(u64, Direction), Vec<HeldPacket>> {
        self.0.held.lock().clone()
    }

    pub fn watch(&self) -> watch::Receiver<CableStatus> {
        self.0.status.subscribe()
    }

    /// How often somebody has tried to connect while the cable was cut or silent: in all, and at
    /// most in one second.
    pub fn attempts(&self) -> FailedAttempts {
        let attempts = self.0.attempts.lock();
        FailedAttempts { count: attempts.count, most_per_second: attempts.most_per_second }
    }

    /// Counts an attempt to connect, if the cable is cut or silent.
    pub(super) fn count_attempt(&self) {
        let state = self.0.status.borrow().state;
        if state != CableState::Whole {
            self.count_failed_attempt();
        }
    }

    pub(super) fn count_failed_attempt(&self) {
        self.0.attempts.lock().add_attempt();
        self.0.status.send_modify(|status| status.changes += 1);
    }

    /// Calls `work` with the locked cable. Updates the status if that ended a fault.
    pub(super) fn with_cable<T>(&self, work: impl FnOnce(&mut Cable) -> T) -> T {
        let mut cable = self.0.cable.lock();
        let fault_count = cable.faults().len();
        let output = work(&mut cable);
        if cable.faults().len() != fault_count {
            self.update_status(&cable);
        }
        output
    }

    /// Replaces the held packets of one direction of a connection.
    pub(super) fn set_held(&self, connection: u64, direction: Direction, packets: &[HeldPacket]) {
        let mut held = self.0.held.lock();
        let before = if packets.is_empty() {
            held.remove(&(connection, direction)).unwrap_or_default()
        } else {
            held.insert((connection, direction), packets.to_vec()).unwrap_or_default()
        };
        drop(held);
        if before != packets {
            self.0.status.send_modify(|status| status.changes += 1);
        }
    }

    fn update_status(&self, cable: &Cable) {
        self.0.status.send_modify(|status| *status = CableStatus::new(cable, status.changes + 1));
    }
}
