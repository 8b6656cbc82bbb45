//! The state of a cable: its faults, and the commands that change them. The packets wait in the
//! queues of their connections, which ask [`Cable::decide`] whether and when each one passes.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::fault::{Cut, Fault, FaultKind, Silent};
use super::frame::Frame;
use super::selector::PacketSelector;
use crate::cable::effect::{Direction, PacketAction, PacketContext};
use crate::text::counted;

/// A summary of the faults on a cable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum CableState {
    /// The cable is not cut. Other faults may be set.
    #[default]
    Whole,
    /// The cable is cut, and both ends notice.
    Cut,
    /// Nothing passes in at least one direction, and neither end notices.
    Silent,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CableCommand {
    /// Sets a fault. It replaces a fault of the same kind and direction.
    Set(Fault),
    /// Clears all faults of this kind, one of [`fault::NAMES`](super::fault::NAMES).
    Clear(String),
    /// Lets some of the held packets pass.
    Release {
        /// The direction; `None` is both.
        direction: Option<Direction>,
        /// How many packets in each direction.
        packets: u64,
    },
    /// Resets all connections, once.
    Reset,
    /// Clears all faults.
    Mend,
}

impl CableCommand {
    /// Resets all connections, and allows no new ones until the fault is cleared.
    pub fn cut() -> Self {
        Self::Set(Fault::both(Cut {}))
    }

    /// Lets nothing pass until the fault is cleared. Neither end notices.
    pub fn cut_silently() -> Self {
        Self::Set(Fault::both(Silent {}))
    }
}

/// What happens to one packet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// The packet does not leave before this time.
    pub not_before: Duration,
    pub outcome: PacketOutcome,
    /// The packets that are sent again after this one.
    pub repeats: Vec<Bytes>,
    /// The names of the faults that caused this.
    pub faults: Vec<&'static str>,
}

/// How a packet ended at its cable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PacketOutcome {
    /// It was forwarded.
    #[default]
    Arrived,
    /// It was forwarded, and then the connection was reset.
    ArrivedAndCut,
    /// It was not forwarded, and the connection stays open.
    Dropped,
    /// It was lost when the connection was reset.
    Cut,
}

impl PacketOutcome {
    /// Whether the receiver got the packet.
    pub fn arrived(self) -> bool {
        matches!(self, Self::Arrived | Self::ArrivedAndCut)
    }
}

/// The faults of one cable, which all connections through it share.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Cable {
    faults: Vec<Fault>,
    reset_count: u64,
}

impl Cable {
    /// The faults that are set, oldest first.
    pub fn faults(&self) -> &[Fault] {
        &self.faults
    }

    pub fn is_clear(&self) -> bool {
        self.faults.is_empty()
    }

    pub fn state(&self) -> CableState {
        let has = |is: fn(&FaultKind) -> bool| self.faults.iter().any(|fault| is(&fault.kind));
        if has(|kind| matches!(kind, FaultKind::Cut(_))) {
            CableState::Cut
        } else if has(|kind| matches!(kind, FaultKind::Silent(_))) {
            CableState::Silent
        } else {
            CableState::Whole
        }
    }

    /// How often all connections were reset. A connection that began at a lower count was reset,
    /// even if the cable has been mended since.
    pub fn reset_count(&self) -> u64 {
        self.reset_count
    }

    pub fn apply(&mut self, command: CableCommand) {
        match command {
            CableCommand::Set(fault) => {
                self.reset_count += u64::from(matches!(fault.kind, FaultKind::Cut(_)));
                let is_replaced = |old: &Fault| {
                    old.direction == fault.direction && old.kind.name() == fault.kind.name()
                };
                self.faults.retain(|old| !is_replaced(old));
                self.faults.push(fault);
            }
            CableCommand::Clear(name) => self.faults.retain(|fault| fault.kind.name() != name),
            CableCommand::Release { direction, packets } => self.release(direction, packets),
            CableCommand::Reset => self.reset_count += 1,
            CableCommand::Mend => self.faults.clear(),
        }
    }

    fn release(&mut self, direction: Option<Direction>, packets: u64) {
        for fault in &mut self.faults {
            if let FaultKind::Hold(hold) = &mut fault.kind {
                for released in Direction::BOTH {
                    if direction.is_none_or(|direction| direction == released) {
                        hold.release(released, packets);
                    }
                }
            }
        }
    }

    /// Whether the packet must wait until the cable changes.
    pub fn holds(&self, direction: Direction, frame: Frame<'_>) -> bool {
        self.kinds_for(direction).any(|kind| kind.effect().holds(direction, frame))
    }

    /// Whether packets are held in this direction, but only those of messages.
    pub(super) fn holds_only_messages(&self, direction: Direction) -> bool {
        let mut holds_messages = false;
        for kind in self.kinds_for(direction) {
            match kind {
                FaultKind::Hold(hold) if hold.only_messages => holds_messages = true,
                FaultKind::Hold(_) | FaultKind::Silent(_) => return false,
                _ => {}
            }
        }
        holds_messages
    }

    /// Whether the begin and the end of a TCP connection pass.
    pub fn passes_tcp_control(&self, direction: Direction) -> bool {
        !self.kinds_for(direction).any(|kind| matches!(kind, FaultKind::Silent(_)))
    }

    /// Asks the faults about a packet, oldest first, until one drops the packet or resets the
    /// connection before it.
    pub fn decide(&mut self, packet: &PacketContext<'_>) -> Decision {
        let mut decision = Decision::default();
        for fault in self.faults.iter_mut().filter(|fault| fault.applies_to(packet.direction)) {
            let action = fault.kind.effect_mut().decide(packet);
            if action != PacketAction::Pass {
                decision.faults.push(fault.kind.name());
            }
            match action {
                PacketAction::Pass => {}
                PacketAction::Delay(until) => decision.not_before = decision.not_before.max(until),
                PacketAction::CutAfter => decision.outcome = PacketOutcome::ArrivedAndCut,
                PacketAction::Repeat(packets) => decision.repeats.extend(packets),
                PacketAction::Drop if decision.outcome == PacketOutcome::ArrivedAndCut => {
                    decision.outcome = PacketOutcome::Cut;
                }
                PacketAction::Drop => decision.outcome = PacketOutcome::Dropped,
                PacketAction::CutBefore => decision.outcome = PacketOutcome::Cut,
            }
            if matches!(decision.outcome, PacketOutcome::Dropped | PacketOutcome::Cut) {
                break;
            }
        }
        self.faults.retain(|fault| !fault.kind.effect().is_exhausted());
        decision
    }

    /// For a copy of a cable that decides nothing: counts a packet that the fault with this name has selected at the
    /// real cable. `is_match` tells apart two faults of one kind, and the older one counts if both match.
    pub fn count_selected(
        &mut self,
        name: &str,
        direction: Direction,
        is_match: impl Fn(&PacketSelector) -> bool,
    ) {
        let selector = self
            .faults
            .iter_mut()
            .filter(|fault| fault.kind.name() == name && fault.applies_to(direction))
            .filter_map(|fault| fault.kind.selector_mut())
            .find(|selector| is_match(selector));
        if let Some(selector) = selector {
            selector.matched = (selector.matched + 1).max(selector.nth);
        }
        self.faults.retain(|fault| !fault.kind.effect().is_exhausted());
    }

    /// Tells the faults that a packet has left its queue.
    pub fn packet_removed(&mut self, direction: Direction, frame: Frame<'_>) {
        for fault in self.faults.iter_mut().filter(|fault| fault.applies_to(direction)) {
            fault.kind.effect_mut().packet_removed(direction, frame);
        }
    }

    /// How many bytes may be sent at once; `None` is no limit.
    pub fn piece_bytes(&self, direction: Direction) -> Option<usize> {
        self.kinds_for(direction).filter_map(|kind| kind.effect().piece_bytes()).min()
    }

    /// How much later the end of a connection arrives.
    pub fn close_delay(&self, direction: Direction) -> Duration {
        self.kinds_for(direction).map(|kind| kind.effect().close_delay()).sum()
    }

    fn kinds_for(&self, direction: Direction) -> impl Iterator<Item = &FaultKind> {
        self.faults.iter().filter(move |fault| fault.applies_to(direction)).map(|fault| &fault.kind)
    }
}

/// "drop the next PUBREC (in)", "mend".
impl fmt::Display for CableCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set(fault) => fault.fmt(f),
            Self::Clear(name) => write!(f, "remove the fault `{name}`"),
            Self::Release { direction, packets } => {
                write!(f, "let {} go", counted(packets, "packet"))?;
                match direction {
                    Some(direction) => write!(f, " ({direction})"),
                    None => Ok(()),
                }
            }
            Self::Reset => f.write_str("reset all connections"),
            Self::Mend => f.write_str("mend"),
        }
    }
}
