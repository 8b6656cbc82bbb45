//! Remembers the failed attempts of each bridge and program since its last connection.
//! `reading/disconnected.rs` tells from them whether a part cannot connect, or only has not tried
//! yet.
//!
//! The trace lacks the starts of nodes, and the attempts of a live cable that reach no broker. The
//! worlds report these directly.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use twinboard_messaging::broker;
use twinboard_messaging::mqtt::{Packet, Reason};
use twinboard_messaging::program;

use crate::trace::{Entry, Event};

/// How many failures are kept for a cable.
const MAX_FAILURES: usize = 16;
/// A cable and its dialer report the same failure within this time.
const SAME_ATTEMPT: Duration = Duration::from_millis(200);

#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub at: Duration,
    pub reason: FailureReason,
}

#[derive(Debug, Clone)]
pub(crate) enum FailureReason {
    /// The broker has answered with this error in its CONNACK.
    Refused(Reason),
    /// The connection could not be opened, or has ended, as its cable or its dialer describes it.
    Other(Arc<str>),
}

#[derive(Debug, Clone, Default)]
pub struct AttemptLog {
    failures: Arc<BTreeMap<Arc<str>, VecDeque<Failure>>>,
    starts: Arc<BTreeMap<Arc<str>, Duration>>,
}

impl AttemptLog {
    /// The last failures on a cable, newest first.
    pub(crate) fn failures(&self, cable: &str) -> impl Iterator<Item = &Failure> {
        self.failures.get(cable).into_iter().flatten()
    }

    /// When the last start of a node was complete. That can be seconds after its command.
    pub(crate) fn started_at(&self, node: &str) -> Option<Duration> {
        self.starts.get(node).copied()
    }

    pub(in crate::world) fn add_start(&mut self, node: &str, at: Duration) {
        Arc::make_mut(&mut self.starts).insert(node.into(), at);
    }

    pub(in crate::world) fn add_failure(&mut self, cable: &str, at: Duration, reason: &str) {
        if self.failures(cable).next().is_none_or(|last| at >= last.at + SAME_ATTEMPT) {
            self.push(cable, Failure { at, reason: FailureReason::Other(reason.into()) });
        }
    }

    pub(super) fn record(&mut self, entry: &Entry) {
        match &entry.event {
            Event::Broker { event: broker::Event::BridgeDown { bridge, reason }, .. } => {
                self.add_failure(bridge, entry.at, reason);
            }
            Event::Program { program, event: program::Event::Disconnected { reason } } => {
                self.add_failure(program.as_str(), entry.at, reason);
            }
            Event::Packet(packet) if packet.outcome.arrived() => {
                let Some(Packet::ConnAck(answer)) = packet.packet() else { return };
                let cable = packet.connection.cable.as_str();
                if answer.reason.is_error() {
                    let reason = FailureReason::Refused(answer.reason);
                    self.push(cable, Failure { at: entry.at, reason });
                } else if self.failures.contains_key(cable) {
                    Arc::make_mut(&mut self.failures).remove(cable);
                }
            }
            _ => {}
        }
    }

    fn push(&mut self, cable: &str, failure: Failure) {
        let failures = Arc::make_mut(&mut self.failures).entry(cable.into()).or_default();
        failures.push_front(failure);
        failures.truncate(MAX_FAILURES);
    }
}
