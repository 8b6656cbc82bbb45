//! Checks from the packets alone whether both sides of each connection obey the MQTT standard. The
//! `Tracker` finds the broken rules. This file decides which are reported, and follows the faults
//! that excuse a late packet.
//!
//! It reports only what is certain. A packet that came to a cable was sent. If it also arrived, the
//! receiver may have read it or not. A packet that was lost before its cable is not known at all. A
//! client may lose its session state without a sign, so its earlier connections do not count; a
//! broker that sends "session present" still has the state. Only the brokers and the clients of the
//! system are checked, not other clients.

mod remaining_delays;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::command::{Action, DiskFault};
use twinboard_configuration::system::name::{CableName, HostName};
use twinboard_messaging::broker;
use twinboard_messaging::cable::Direction;

use self::remaining_delays::RemainingDelays;
use super::breach::Breach;
use super::tracker::{FirstConnAck, TrackedConnection, Tracker, Transition, Violation};
use crate::trace::{CableFaults, Connection, Endpoint, Entry, Event, PacketEvent};

pub use super::tracker::{ProtocolRule, UnfinishedMessage};

/// The number of violations that are kept. More of them would not help the reader.
const MAX_VIOLATIONS: usize = 50;
/// How many unfinished messages of a session are listed for each direction.
const MAX_UNFINISHED: usize = 20;
/// What must follow CONNACK comes within this time, if no fault delays it.
const RESPONSE_TIME: Duration = Duration::from_secs(5);

/// Why a node cannot answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PauseCause {
    Frozen,
    /// A full or slow disk.
    Disk,
    /// Its store cannot write.
    Store,
    NoPower,
}

/// Checks the packets of all connections. See the module.
#[derive(Debug, Clone, Default)]
pub struct ProtocolChecker {
    /// Follows the connections, and finds the broken rules. The ledger reads it, too.
    pub(super) tracker: Tracker,
    cables: CableFaults,
    remaining_delays: RemainingDelays,
    /// The names of boards, programs and balancers that cannot answer at once, each with a cause
    /// and with the time that an answer takes.
    paused: BTreeMap<(String, PauseCause), Duration>,
    violations: Vec<ProtocolViolation>,
}

/// Something that the standard forbids.
pub type ProtocolViolation = (ProtocolRule, Breach);

impl ProtocolChecker {
    pub fn record(&mut self, entry: &Arc<Entry>) {
        self.follow(entry);
    }

    /// Like [`Self::record`]. Returns what the entry has changed in the tracker.
    pub(super) fn follow(&mut self, entry: &Arc<Entry>) -> Option<Transition> {
        let mut violations = Vec::new();
        let transition = self.tracker.follow(entry, &mut violations);
        self.remaining_delays.record(entry, &self.cables);
        self.cables.record(&entry.event);
        match &entry.event {
            Event::Packet(event) => {
                for Violation { rule, before } in violations {
                    if self.violations.len() < MAX_VIOLATIONS && self.is_reported(rule, event) {
                        self.violations.push(new_violation(rule, event, before, entry));
                    }
                }
            }
            Event::Node { node, action } => {
                self.set_paused(node.as_str(), PauseCause::Frozen, *action == Action::Freeze);
            }
            Event::Disk { board, fault } => {
                if let Some(DiskFault::Slow { ms }) = fault {
                    self.paused
                        .insert((board.to_string(), PauseCause::Disk), Duration::from_millis(*ms));
                } else {
                    self.set_paused(board.as_str(), PauseCause::Disk, fault.is_some());
                }
            }
            Event::Broker { board, event: broker::Event::StoreFails { .. } } => {
                self.set_paused(board.as_str(), PauseCause::Store, true);
            }
            Event::Broker { board, event: broker::Event::StoreWorks } => {
                self.set_paused(board.as_str(), PauseCause::Store, false);
            }
            Event::Power { board, on } => {
                // Its processes start again, so they are not frozen.
                self.set_paused(board.as_str(), PauseCause::Frozen, false);
                self.set_paused(board.as_str(), PauseCause::NoPower, !on);
            }
            Event::Fresh => {
                *self = Self { tracker: std::mem::take(&mut self.tracker), ..Self::default() };
            }
            _ => {}
        }
        transition
    }

    /// Whether the sender of a packet is checked, and has no excuse for breaking this rule.
    fn is_reported(&self, rule: ProtocolRule, event: &PacketEvent) -> bool {
        if event.direction == Direction::Out {
            return matches!(event.sender(), Endpoint::Board(_) | Endpoint::Program(_));
        }
        let is_outside = matches!(event.connection.target, Endpoint::Outside(_));
        match rule {
            // mosquitto 2.0 exceeds it under load, and in resumed sessions.
            ProtocolRule::ReceiveMaximum => {
                let connection = self.tracker.connection(event.connection.number);
                !is_outside && connection.is_some_and(TrackedConnection::is_new_session)
            }
            // When the window is full, mosquitto 2.0 sends new messages before older ones. It then
            // repeats them in the correct order, which differs from the order of the first time.
            ProtocolRule::ResendOrder => !is_outside,
            _ => true,
        }
    }

    /// Whether a fault, a frozen process or a disk may delay the packets of a connection.
    pub fn may_be_delayed(&self, connection: &Connection) -> bool {
        let is_paused = |name: &str| self.paused.keys().any(|(paused, _)| paused == name);
        // A fault that has used itself up still matters to a connection on which it has dropped a
        // packet.
        let is_stalled =
            self.tracker.connection(connection.number).is_some_and(|tracked| tracked.dropped);
        let is_faulty = |cable: &CableName| {
            let cable = cable.as_str();
            !self.cables.of(cable).is_empty() || (is_stalled && self.cables.is_disturbed(cable))
        };
        let behind_balancer = connection
            .balancer
            .as_ref()
            .is_some_and(|(balancer, cable)| is_faulty(cable) || is_paused(balancer.as_str()));
        behind_balancer
            || is_faulty(&connection.cable)
            || is_paused(connection.dialer.name())
            || is_paused(connection.target.name())
            || self.remaining_delays.end_for(connection).is_some()
    }

    /// How much longer faults that have been mended may delay a packet of this connection.
    pub(super) fn remaining_delay(&self, connection: &Connection, now: Duration) -> Duration {
        self.remaining_delays.end_for(connection).unwrap_or_default().saturating_sub(now)
    }

    pub(super) fn cables(&self) -> &CableFaults {
        &self.cables
    }

    /// Whether any cable, process or disk has a fault, or its remaining delay.
    pub(super) fn has_faults(&self) -> bool {
        !self.paused.is_empty()
            || self.cables.is_any_disturbed()
            || !self.remaining_delays.is_empty()
    }

    /// How much longer than usual the ends of a connection take to answer; [`Duration::MAX`] if one
    /// does not answer.
    pub(super) fn pause_of_ends(&self, connection: &Connection) -> Duration {
        let balancer = connection.balancer.as_ref().map(|(balancer, _)| balancer.as_str());
        let ends = [Some(connection.dialer.name()), Some(connection.target.name()), balancer];
        let pauses =
            self.paused.iter().filter(|((name, _), _)| ends.contains(&Some(name.as_str())));
        pauses.map(|(_, pause)| *pause).fold(Duration::ZERO, Duration::saturating_add)
    }

    /// How much longer a commit takes on a board's disk.
    pub(super) fn disk_delay(&self, board: &HostName) -> Duration {
        self.remaining_delays.slow_disks.get(board).copied().unwrap_or_default()
    }

    /// A broker that starts again reports anew whether its store fails.
    pub(super) fn broker_ended(&mut self, board: &HostName) {
        self.set_paused(board.as_str(), PauseCause::Store, false);
    }

    pub(super) fn is_frozen(&self, name: &str) -> bool {
        self.paused.contains_key(&(name.to_owned(), PauseCause::Frozen))
    }

    fn set_paused(&mut self, name: &str, cause: PauseCause, paused: bool) {
        if paused {
            self.paused.insert((name.to_owned(), cause), Duration::MAX);
        } else {
            self.paused.remove(&(name.to_owned(), cause));
        }
    }

    pub fn violations(&self) -> &[ProtocolViolation] {
        &self.violations
    }

    /// Whether [`Self::violations`] has reached its limit.
    pub(super) fn may_have_more_violations(&self) -> bool {
        self.violations.len() >= MAX_VIOLATIONS
    }

    /// The messages whose handshake is not finished, by their cables.
    pub fn unfinished(&self) -> BTreeMap<CableName, Vec<UnfinishedMessage>> {
        let mut by_cable: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for handshakes in self.tracker.handshakes() {
            for message in handshakes.unfinished(MAX_UNFINISHED) {
                by_cable.entry(message.cable.clone()).or_default().push(message);
            }
        }
        by_cable
    }

    /// The packets that should have been sent by `now`. Call this only when no more packets are
    /// expected.
    pub fn omitted(&self, now: Duration) -> Vec<ProtocolViolation> {
        let mut omitted = Vec::new();
        for tracked in self.tracker.connections() {
            let Some(FirstConnAck { entry: connack, session_present }) = &tracked.connack else {
                continue;
            };
            let Some(handshakes) = &tracked.handshakes else { continue };
            let Event::Packet(event) = &connack.event else { continue };
            let connection = &event.connection;
            if connack.at + RESPONSE_TIME >= now || self.may_be_delayed(connection) {
                continue;
            }
            if *session_present {
                let missing = handshakes.not_released(connection.number);
                omitted.extend(missing.map(|pubrel| {
                    let before = Some(Arc::clone(pubrel));
                    new_violation(ProtocolRule::PubrelNotResent, event, before, connack)
                }));
            }
            if !session_present
                && !tracked.subscribed
                && self.tracker.has_subscribed(&tracked.session)
            {
                let rule = ProtocolRule::NotResubscribed;
                let description = format!("{} {}", connection.dialer, rule.description());
                let entries = vec![Arc::clone(connack)];
                omitted.push((rule, Breach { kind: BreachKind::Conduct, description, entries }));
            }
        }
        omitted
    }
}

/// Describes a broken rule. `entry` has the offending packet, and `before` an earlier packet that
/// shows why it is wrong.
fn new_violation(
    rule: ProtocolRule,
    event: &PacketEvent,
    before: Option<Arc<Entry>>,
    entry: &Arc<Entry>,
) -> ProtocolViolation {
    let by_broker = event.direction == Direction::In;
    let clause = rule.clause(event.level, by_broker);
    let clause = clause.map_or_default(|clause| format!(" [{clause}]"));
    let from = event.sender();
    let to = event.receiver();
    let description =
        format!("{from} {}{clause}: {} to {to}", rule.description(), event.describe());
    let entries = before.into_iter().chain([Arc::clone(entry)]).collect();
    (rule, Breach { kind: BreachKind::Conduct, description, entries })
}
