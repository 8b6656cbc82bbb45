//! The channel on which brokers, programs and cables report to the live world from their own
//! threads. It carries events for the trace, and a signal that a new snapshot is needed.
//!
//! A sender never waits, so that tracing cannot slow the system down. When the world falls behind,
//! reports are dropped and counted.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::sleep;
use twinboard_configuration::system::{HostName, NodeName};
use twinboard_messaging::broker;
use twinboard_messaging::cable::frame;
use twinboard_messaging::net::{CableEvent, CableEventKind};
use twinboard_messaging::program;

use crate::trace::CableEnds;
use crate::trace::fact::Fact;

/// This many reports may wait. Further ones are only counted, and the trace says how many were lost.
const MAX_WAITING: usize = 50_000;
/// This many bytes of packets may wait.
const MAX_WAITING_BYTES: usize = 12 << 20;
/// The time between two signals from one source. Snapshots are made less often.
const FOLLOW_EVERY: Duration = Duration::from_millis(15);

/// Something that the world should record, with the time at which it happened.
#[derive(Debug)]
pub(crate) enum WorldReport {
    /// Something that no packet shows, such as the state that a broker has restored.
    Fact {
        at: Duration,
        fact: Box<Fact>,
    },
    Broker {
        at: Duration,
        board: HostName,
        event: broker::Event,
    },
    Program {
        at: Duration,
        program: NodeName,
        event: program::Event,
    },
    /// A log line, such as one of a broker that is another program.
    EngineLog {
        at: Duration,
        board: HostName,
        line: String,
    },
    Cable {
        ends: Arc<CableEnds>,
        event: CableEvent,
    },
    /// An HTTP listener has answered the request `line` of a client.
    Answer {
        at: Duration,
        board: HostName,
        client: Option<SocketAddr>,
        line: String,
        status: u16,
    },
}

/// The sending end of the channel.
#[derive(Debug, Clone)]
pub(crate) struct ReportSender {
    sender: mpsc::Sender<WorldReport>,
    lost: Arc<AtomicU64>,
    /// Bytes of packets that are not recorded yet.
    waiting_bytes: Arc<AtomicUsize>,
    changed: Arc<Notify>,
}

impl ReportSender {
    /// The sender and the receiver.
    pub(crate) fn new() -> (Self, mpsc::Receiver<WorldReport>) {
        let (sender, receiver) = mpsc::channel(MAX_WAITING);
        let reports = Self {
            sender,
            lost: Arc::default(),
            waiting_bytes: Arc::default(),
            changed: Arc::default(),
        };
        (reports, receiver)
    }

    /// Sends a report. Never waits.
    pub(crate) fn send(&self, report: WorldReport) {
        if self.sender.try_send(report).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sends an event of a cable. Never waits.
    pub(crate) fn send_cable_event(&self, ends: &Arc<CableEnds>, event: CableEvent) {
        if let CableEventKind::Forwarded { bytes, .. } = &event.kind {
            let before = self.waiting_bytes.fetch_add(bytes.len(), Ordering::Relaxed);
            if before > MAX_WAITING_BYTES {
                return self.count_lost(bytes);
            }
        }
        let report = WorldReport::Cable { ends: Arc::clone(ends), event };
        if let Err(TrySendError::Full(WorldReport::Cable { event, .. })) =
            self.sender.try_send(report)
        {
            match &event.kind {
                CableEventKind::Forwarded { bytes, .. } => self.count_lost(bytes),
                _ => drop(self.lost.fetch_add(1, Ordering::Relaxed)),
            }
        }
    }

    /// Counts packets that are not recorded.
    fn count_lost(&self, bytes: &Bytes) {
        self.waiting_bytes.fetch_sub(bytes.len(), Ordering::Relaxed);
        self.lost.fetch_add(frame::count(bytes), Ordering::Relaxed);
    }

    /// Frees the share of [`MAX_WAITING_BYTES`] that these packets had. The world calls it when it
    /// records them.
    pub(crate) fn release(&self, bytes: &Bytes) {
        self.waiting_bytes.fetch_sub(bytes.len(), Ordering::Relaxed);
    }

    /// Tells the world that something has changed, so that it makes a new snapshot.
    pub(crate) fn signal_change(&self) {
        self.changed.notify_one();
    }

    /// Waits for a change since the last call.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// How many reports were lost since the last call.
    pub(crate) fn take_lost(&self) -> u64 {
        self.lost.swap(0, Ordering::Relaxed)
    }

    /// Signals a change when `source` changes, at most every [`FOLLOW_EVERY`], until its sender is
    /// dropped.
    pub(crate) fn follow<T: Send + Sync + 'static>(&self, mut source: watch::Receiver<T>) {
        let sender = self.clone();
        tokio::spawn(async move {
            while source.changed().await.is_ok() {
                sender.signal_change();
                sleep(FOLLOW_EVERY).await;
            }
        });
    }
}
