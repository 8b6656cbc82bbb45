//! The effects of the faults that can be set on a cable.
//!
//! Each fault is a struct. Its serialized fields are the settings that a user writes, as in
//! `delay = { ms = 20 }`, and the skipped fields are what it remembers between packets. Its
//! [`FaultEffect`] tells the cable what to do with each packet.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::cable::effect::{Direction, FaultEffect, PacketAction, PacketContext};
use crate::cable::frame::Frame;
use crate::cable::selector::PacketSelector;
use crate::mqtt::{PacketKind, Topic};
use crate::random::Random;

/// For how many connections and directions packets are remembered. The newest connections count.
const MAX_REMEMBERED: usize = 256;

/// Resets every connection, and lets no new one begin. Both ends notice at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Cut {}

impl FaultEffect for Cut {
    fn decide(&mut self, _packet: &PacketContext<'_>) -> PacketAction {
        PacketAction::CutBefore
    }
}

/// Resets the connection before the selected packet, which is lost. The next connection passes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(transparent)]
pub struct CutBefore(pub PacketSelector);

/// Resets the connection after the selected packet, which arrives. The next connection passes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(transparent)]
pub struct CutAfter(pub PacketSelector);

impl FaultEffect for CutBefore {
    fn decide(&mut self, packet: &PacketContext<'_>) -> PacketAction {
        if self.0.selects(packet) { PacketAction::CutBefore } else { PacketAction::Pass }
    }

    fn is_exhausted(&self) -> bool {
        self.0.is_exhausted()
    }
}

impl FaultEffect for CutAfter {
    fn decide(&mut self, packet: &PacketContext<'_>) -> PacketAction {
        if self.0.selects(packet) { PacketAction::CutAfter } else { PacketAction::Pass }
    }

    fn is_exhausted(&self) -> bool {
        self.0.is_exhausted()
    }
}

/// Drops the selected packets. MQTT resends nothing on an open connection [MQTT-4.4.0-1], so a
/// handshake may stall until the connection ends.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(transparent)]
pub struct Drop(pub PacketSelector);

impl FaultEffect for Drop {
    fn decide(&mut self, packet: &PacketContext<'_>) -> PacketAction {
        if self.0.selects(packet) { PacketAction::Drop } else { PacketAction::Pass }
    }

    fn is_exhausted(&self) -> bool {
        self.0.is_exhausted()
    }
}

/// Resets the connection before a packet, with the same probability for each packet.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Lose {
    /// The probability: 0 is never, 1 is always.
    pub chance: f64,
    #[serde(default)]
    pub seed: Random,
}

impl FaultEffect for Lose {
    fn decide(&mut self, _packet: &PacketContext<'_>) -> PacketAction {
        if self.seed.next_f64() < self.chance {
            PacketAction::CutBefore
        } else {
            PacketAction::Pass
        }
    }
}

/// After a selected packet, the last packets of its connection and direction are sent again, as if
/// their sender had received no answer: PUBLISH of QoS 1 and 2 with DUP, and PUBREL.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Repeat {
    /// How many packets are sent again, with the selected one.
    pub last: usize,
    /// Selects the packet after which they are sent.
    pub after: PacketSelector,
    /// The last `last` packets of each connection and direction, ready to be sent again.
    #[serde(skip)]
    recent: BTreeMap<(u64, Direction), VecDeque<Bytes>>,
}

impl Default for Repeat {
    fn default() -> Self {
        Self { last: 1, after: PacketSelector::default(), recent: BTreeMap::new() }
    }
}

impl Repeat {
    /// Sends the last `last` packets again after a packet that `after` selects.
    pub fn of(last: usize, after: PacketSelector) -> Self {
        Self { last, after, ..Self::default() }
    }
}

impl FaultEffect for Repeat {
    fn decide(&mut self, packet: &PacketContext<'_>) -> PacketAction {
        let Some(retransmission) = packet.frame.to_retransmission() else {
            return PacketAction::Pass;
        };
        let key = (packet.connection, packet.direction);
        if self.recent.len() == MAX_REMEMBERED && !self.recent.contains_key(&key) {
            self.recent.pop_first();
        }
        let recent = self.recent.entry(key).or_default();
        recent.push_back(retransmission);
        while recent.len() > self.last.max(1) {
            recent.pop_front();
        }
        if !self.after.selects(packet) {
            return PacketAction::Pass;
        }
        PacketAction::Repeat(recent.iter().cloned().collect())
    }

    fn is_exhausted(&self) -> bool {
        self.after.is_exhausted()
    }
}

/// Holds every packet until it is released, or with `only_messages` each PUBLISH and its
/// acknowledgements. Pings pass, so that the connection does not time out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Hold {
    /// Whether other packets than [those of messages](is_of_message) pass when it is their turn.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_messages: bool,
    /// How many packets may still leave: out, in.
    #[serde(skip)]
    released: [u64; 2],
}

/// Whether a packet is a PUBLISH or one of its acknowledgements, and not on a broker's own `$` topic.
pub fn is_of_message(kind: PacketKind, topic: Option<&Topic>) -> bool {
    (PacketKind::PUBLISH..=PacketKind::PUBCOMP).contains(&kind)
        && !topic.is_some_and(Topic::is_dollar)
}

impl Hold {
    /// The hold of the Lab's *slow motion*, in which a client connects and subscribes by itself.
    pub const SLOW_MOTION: Self = Self { only_messages: true, released: [0; 2] };

    /// Whether this packet passes only when it is released.
    pub fn needs_release(self, kind: PacketKind, topic: Option<&Topic>) -> bool {
        if self.only_messages { is_of_message(kind, topic) } else { !kind.is_ping() }
    }

    /// Lets `packets` more packets pass.
    pub fn release(&mut self, direction: Direction, packets: u64) {
        let released = &mut self.released[direction as usize];
        *released = released.saturating_add(packets);
    }
}

impl FaultEffect for Hold {
    fn holds(&self, direction: Direction, frame: Frame<'_>) -> bool {
        self.released[direction as usize] == 0 && !frame.kind().is_ping()
    }

    fn packet_removed(&mut self, direction: Direction, frame: Frame<'_>) {
        let released = &mut self.released[direction as usize];
        *released = released.saturating_sub(u64::from(!frame.kind().is_ping()));
    }
}

/// Nothing passes, not even the end of a connection, and neither end notices before its keep-alive
/// runs out. Packets wait, because TCP would resend them. A new connection hangs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Silent {}

impl FaultEffect for Silent {
    fn holds(&self, _direction: Direction, _frame: Frame<'_>) -> bool {
        true
    }
}

/// Delays every packet by `ms`, plus or minus a random part of up to `jitter_ms`. The order stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Delay {
    /// The mean delay, in milliseconds.
    pub ms: u64,
    /// The largest difference from `ms`, in milliseconds; all values are equally likely.
    #[serde(default)]
    pub jitter_ms: u64,
    #[serde(default)]
    pub seed: Random,
}

impl FaultEffect for Delay {
    fn decide(&mut self, packet: &PacketContext<'_>) -> PacketAction {
        let jitter = Duration::from_millis(self.jitter_ms).mul_f64(2.0 * self.seed.next_f64());
        let delay = Duration::from_millis(self.ms) + jitter;
        let delay = delay.saturating_sub(Duration::from_millis(self.jitter_ms));
        PacketAction::Delay(packet.arrived + delay)
    }
}

/// Limits the bytes per second of all connections together, for each direction separately. A packet
/// arrives when its last byte has had the time to pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Bandwidth {
    /// Bytes per second; 0 counts as 1.
    pub bytes_per_s: u64,
    /// When the last byte of the last packet has passed: out, in.
    #[serde(skip)]
    busy_until: [Duration; 2],
}

impl Bandwidth {
    pub fn new(bytes_per_s: u64) -> Self {
        Self { bytes_per_s, busy_until: [Duration::ZERO; 2] }
    }
}

impl FaultEffect for Bandwidth {
    fn decide(&mut self, packet: &PacketContext<'_>) -> PacketAction {
        let bytes = u64::try_from(packet.frame.bytes().len()).unwrap_or(u64::MAX);
        let nanos = bytes.saturating_mul(1_000_000_000) / self.bytes_per_s.max(1);
        let busy_until = &mut self.busy_until[packet.direction as usize];
        *busy_until = (*busy_until).max(packet.arrived) + Duration::from_nanos(nanos);
        PacketAction::Delay(*busy_until)
    }
}

/// Limits how many bytes are sent at once, because TCP may split a stream anywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Slice {
    /// The size of a piece in bytes; 0 counts as 1.
    pub bytes: usize,
}

impl FaultEffect for Slice {
    fn piece_bytes(&self) -> Option<usize> {
        Some(self.bytes.max(1))
    }
}

/// Delays the end of a connection, but not packets. One side has closed it, and the other does not
/// know yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SlowClose {
    /// The delay, in milliseconds.
    pub ms: u64,
}

impl FaultEffect for SlowClose {
    fn close_delay(&self) -> Duration {
        Duration::from_millis(self.ms)
    }
}
