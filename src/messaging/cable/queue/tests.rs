//! Tests what the faults of a cable do to the packets in a queue, alone and together.
//!
//! A test pushes packets as (arrival in ms, bytes), and expects them as (departure in ms, first
//! byte, outcome). Each run polls from the time 0, so a packet that no fault delays leaves at 0,
//! whatever its arrival was.

use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::cable::fault::{
    Bandwidth, CutAfter, CutBefore, Delay, Drop, Hold, Lose, Repeat, Slice, SlowClose,
};
use crate::cable::state::CableCommand;
use crate::cable::{CableState, Fault, PacketSelector};
use crate::mqtt::PacketKind;
use crate::random::Random;

const PUBLISH: &[u8] = &[0x34, 5, 0, 1, b'a', 0, 1];
const PUBREC: &[u8] = &[0x50, 2, 0, 1];
const PUBREL: &[u8] = &[0x62, 2, 0, 1];
const PING: &[u8] = &[0xc0, 0];
/// The DUP flag in the first byte of a PUBLISH.
const DUP: u8 = 0x08;

/// A cable and one direction of a connection through it.
struct Rig {
    cable: Cable,
    tracker: ConnectionTracker,
    queue: PacketQueue,
}

impl Rig {
    fn new(faults: impl IntoIterator<Item = Fault>) -> Self {
        let mut cable = Cable::default();
        for fault in faults {
            cable.apply(CableCommand::Set(fault));
        }
        Self {
            cable,
            tracker: ConnectionTracker::default(),
            queue: PacketQueue::new(1, Direction::Out),
        }
    }

    /// Pushes packets at these times, in milliseconds.
    fn push(&mut self, packets: &[(u64, &'static [u8])]) {
        for (at, bytes) in packets {
            let bytes = Bytes::from_static(bytes);
            let topic = self.tracker.decode(Direction::Out, &bytes).topic;
            self.queue.push(ms(*at), bytes, topic);
        }
    }

    fn poll(&mut self, at: u64) -> QueueOutput {
        self.queue.poll(ms(at), &self.tracker, &mut self.cable)
    }

    /// Polls up to the time `last`. Gives the time, the first byte and the outcome of each packet.
    fn run_until(&mut self, last: u64) -> Vec<(u64, u8, PacketOutcome)> {
        let mut happened = Vec::new();
        let mut now = 0;
        while now <= last {
            match self.poll(now) {
                QueueOutput::Packet { bytes, decision, .. } => {
                    happened.push((now, bytes[0], decision.outcome));
                    happened.extend(
                        decision
                            .repeats
                            .iter()
                            .map(|bytes| (now, bytes[0], PacketOutcome::Arrived)),
                    );
                }
                QueueOutput::WaitUntil(until) => {
                    now = u64::try_from(until.as_micros().div_ceil(1000)).expect("soon");
                }
                QueueOutput::Held | QueueOutput::Empty | QueueOutput::Closed => break,
            }
        }
        happened
    }
}

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Sends packets through a cable with these faults, and checks what becomes of each.
fn check(
    faults: &[Fault],
    packets: &[(u64, &'static [u8])],
    expected: &[(u64, u8, PacketOutcome)],
) {
    let mut rig = Rig::new(faults.iter().cloned());
    rig.push(packets);
    assert_eq!(rig.run_until(10_000), expected, "{faults:?}");
}

#[test]
fn each_fault_alone() {
    use PacketOutcome::{Arrived, ArrivedAndCut, Cut, Dropped};
    let two: &[(u64, &'static [u8])] = &[(0, PUBLISH), (5, PUBREL)];
    let next_pubrel = || PacketSelector::next_of(PacketKind::PUBREL);
    check(&[], two, &[(0, PUBLISH[0], Arrived), (0, PUBREL[0], Arrived)]);
    check(
        &[Fault::both(Drop(next_pubrel()))],
        two,
        &[(0, PUBLISH[0], Arrived), (0, PUBREL[0], Dropped)],
    );
    check(
        &[Fault::both(CutBefore(next_pubrel()))],
        two,
        &[(0, PUBLISH[0], Arrived), (0, PUBREL[0], Cut)],
    );
    let after = &[(0, PUBLISH[0], Arrived), (0, PUBREL[0], ArrivedAndCut)];
    check(&[Fault::both(CutAfter(next_pubrel()))], two, after);
    let repeated = &[
        (0, PUBLISH[0], Arrived),
        (0, PUBREL[0], Arrived),
        (0, PUBLISH[0] | DUP, Arrived),
        (0, PUBREL[0], Arrived),
    ];
    check(&[Fault::both(Repeat::of(2, next_pubrel()))], two, repeated);
    let delay = Delay { ms: 20, ..Delay::default() };
    check(&[Fault::both(delay)], two, &[(20, PUBLISH[0], Arrived), (25, PUBREL[0], Arrived)]);
    let slow = Bandwidth::new(1_000); // 7 and 4 bytes, one a millisecond
    check(&[Fault::both(slow)], two, &[(7, PUBLISH[0], Arrived), (11, PUBREL[0], Arrived)]);
    let never = Lose { chance: 0.0, seed: Random(1) };
    check(&[Fault::both(never)], two, &[(0, PUBLISH[0], Arrived), (0, PUBREL[0], Arrived)]);
    let always = Lose { chance: 1.0, seed: Random(1) };
    check(&[Fault::both(always)], &two[..1], &[(0, PUBLISH[0], Cut)]);
    check(
        &[Fault::both(Slice { bytes: 1 })],
        two,
        &[(0, PUBLISH[0], Arrived), (0, PUBREL[0], Arrived)],
    );
    check(
        &[Fault::one_way(Direction::In, Drop(next_pubrel()))],
        two,
        &[(0, PUBLISH[0], Arrived), (0, PUBREL[0], Arrived)],
    );
}

#[test]
fn faults_together() {
    use PacketOutcome::{Arrived, Cut, Dropped};
    let delay = |ms| Fault::both(Delay { ms, ..Delay::default() });
    let drop = || Fault::both(Drop(PacketSelector::next_of(PacketKind::PUBLISH)));
    let three: &[(u64, &'static [u8])] = &[(0, PUBLISH), (0, PUBLISH), (0, PUBREC)];
    // A dropped packet is not delayed; the packets after it are.
    check(
        &[delay(10), drop()],
        three,
        &[(0, PUBLISH[0], Dropped), (10, PUBLISH[0], Arrived), (10, PUBREC[0], Arrived)],
    );
    // Of two faults that delay a packet, the later time counts.
    let slow = Fault::both(Bandwidth::new(1_000));
    check(
        &[delay(10), slow],
        three,
        &[(10, PUBLISH[0], Arrived), (14, PUBLISH[0], Arrived), (18, PUBREC[0], Arrived)],
    );
    // A later fault does not count a dropped packet, so `Repeat` sees no second PUBLISH.
    let nth = PacketSelector { nth: 2, ..PacketSelector::next_of(PacketKind::PUBLISH) };
    check(
        &[drop(), Fault::both(Repeat::of(1, nth))],
        three,
        &[(0, PUBLISH[0], Dropped), (0, PUBLISH[0], Arrived), (0, PUBREC[0], Arrived)],
    );
    // A dropped packet after which the connection is cut is lost, and the connection is cut.
    let cut = Fault::both(CutAfter(PacketSelector::next_of(PacketKind::PUBLISH)));
    check(&[cut, drop()], &three[..1], &[(0, PUBLISH[0], Cut)]);
}

#[test]
fn jitter_keeps_the_order_and_is_reproducible() {
    let run = || {
        let delay = Delay { ms: 50, jitter_ms: 50, seed: Random(7) };
        let mut rig = Rig::new([Fault::both(delay)]);
        rig.push(&[(0, PUBLISH), (1, PUBREC), (2, PUBREL), (3, PING)]);
        rig.run_until(1_000)
    };
    let first: Vec<u8> = run().iter().map(|(_, first_byte, _)| *first_byte).collect();
    assert_eq!(first, [PUBLISH[0], PUBREC[0], PUBREL[0], PING[0]]);
    assert!(run().iter().any(|(at, ..)| *at != 50), "the delay differs from packet to packet");
    assert_eq!(run(), run());
}

#[test]
fn held_packets_are_released_one_by_one_and_pings_pass() {
    let mut rig = Rig::new([Fault::both(Hold::default())]);
    rig.push(&[(0, PUBLISH), (0, PING), (0, PUBREL)]);
    assert_eq!(rig.run_until(1), [(0, PING[0], PacketOutcome::Arrived)]);
    assert_eq!(rig.poll(1), QueueOutput::Held);
    let release = |packets| CableCommand::Release { direction: None, packets };
    rig.cable.apply(release(1));
    assert_eq!(rig.run_until(1), [(0, PUBLISH[0], PacketOutcome::Arrived)]);
    assert_eq!(rig.poll(1), QueueOutput::Held);
    rig.cable.apply(CableCommand::Release { direction: Some(Direction::In), packets: 1 });
    assert_eq!(rig.poll(1), QueueOutput::Held, "only the other direction was released");
    // A new fault also applies to packets that already wait.
    rig.cable.apply(CableCommand::Set(Fault::both(Drop(PacketSelector::default()))));
    rig.cable.apply(release(1));
    assert_eq!(rig.run_until(1), [(0, PUBREL[0], PacketOutcome::Dropped)]);
    rig.cable.apply(CableCommand::Clear("drop".to_owned()));
    // A ping does not use up a release.
    rig.cable.apply(release(1));
    rig.push(&[(2, PING), (2, PUBREL), (2, PUBLISH)]);
    let passed = [(0, PING[0], PacketOutcome::Arrived), (0, PUBREL[0], PacketOutcome::Arrived)];
    assert_eq!(rig.run_until(2), passed);
    rig.cable.apply(CableCommand::Clear("hold".to_owned()));
    assert_eq!(rig.run_until(2), [(0, PUBLISH[0], PacketOutcome::Arrived)]);
}

#[test]
fn a_silent_cut_holds_everything_and_a_cut_holds_nothing() {
    let mut rig = Rig::new([]);
    rig.cable.apply(CableCommand::cut_silently());
    rig.push(&[(0, PING), (0, PUBLISH)]);
    rig.queue.close(ms(1));
    assert_eq!((rig.poll(1), rig.cable.state()), (QueueOutput::Held, CableState::Silent));
    rig.cable.apply(CableCommand::Mend);
    assert_eq!(
        rig.run_until(1),
        [(0, PING[0], PacketOutcome::Arrived), (0, PUBLISH[0], PacketOutcome::Arrived)]
    );
    assert_eq!(rig.poll(1), QueueOutput::Closed);
    let mut rig = Rig::new([]);
    rig.cable.apply(CableCommand::cut());
    rig.push(&[(0, PING)]);
    assert_eq!(rig.run_until(1), [(0, PING[0], PacketOutcome::Cut)]);
    assert_eq!((rig.cable.state(), rig.cable.reset_count()), (CableState::Cut, 1));
    rig.cable.apply(CableCommand::Reset);
    rig.cable.apply(CableCommand::Mend);
    assert_eq!((rig.cable.state(), rig.cable.reset_count()), (CableState::Whole, 2));
}

#[test]
fn the_end_of_a_connection_arrives_late_and_last() {
    let mut rig = Rig::new([Fault::both(SlowClose { ms: 100 })]);
    rig.push(&[(0, PUBLISH)]);
    rig.queue.close(ms(5));
    rig.queue.close(ms(50));
    assert_eq!(rig.run_until(5), [(0, PUBLISH[0], PacketOutcome::Arrived)]);
    assert_eq!(rig.poll(6), QueueOutput::WaitUntil(ms(105)));
    assert_eq!(rig.poll(105), QueueOutput::Closed);
}

#[test]
fn a_fault_replaces_one_of_the_same_kind_and_direction() {
    let mut cable = Cable::default();
    for bytes_per_s in [1, 2] {
        cable.apply(CableCommand::Set(Fault::both(Bandwidth::new(bytes_per_s))));
    }
    cable.apply(CableCommand::Set(Fault::one_way(Direction::In, Bandwidth::new(3))));
    let descriptions: Vec<String> = cable.faults().iter().map(ToString::to_string).collect();
    assert_eq!(descriptions, ["let 2 bytes pass a second", "let 3 bytes pass a second (in)"]);
    cable.apply(CableCommand::Clear("bandwidth".to_owned()));
    assert!(cable.is_clear());
}

#[test]
fn exhausted_faults_are_removed() {
    let mut rig = Rig::new([Fault::both(Drop(PacketSelector::default()))]);
    rig.push(&[(0, PUBLISH), (0, PUBLISH)]);
    assert_eq!(
        rig.run_until(0),
        [(0, PUBLISH[0], PacketOutcome::Dropped), (0, PUBLISH[0], PacketOutcome::Arrived)]
    );
    assert!(rig.cable.is_clear());
    let mut unlimited =
        Rig::new([Fault::both(Drop(PacketSelector { times: 0, ..PacketSelector::default() }))]);
    unlimited.push(&[(0, PUBLISH), (0, PUBLISH)]);
    assert_eq!(
        unlimited.run_until(0),
        [(0, PUBLISH[0], PacketOutcome::Dropped), (0, PUBLISH[0], PacketOutcome::Dropped)]
    );
}

#[test]
fn slow_motion_holds_only_messages_and_keeps_the_order() {
    const SUBSCRIBE: &[u8] = &[0x82, 6, 0, 2, 0, 1, b'a', 2];
    const NOTIFICATION: &[u8] = &[0x32, 6, 0, 2, b'$', b'a', 0, 3];
    let passed = |packet: &[u8]| (0, packet[0], PacketOutcome::Arrived);
    let written: Fault = toml::from_str("hold = { only_messages = true }").expect("a fault");
    let mut rig = Rig::new([written]);
    rig.push(&[(0, NOTIFICATION), (0, PUBLISH), (0, SUBSCRIBE), (0, PUBREL), (0, PUBREC)]);
    assert_eq!(rig.run_until(1), [passed(NOTIFICATION)]);
    rig.cable.apply(CableCommand::Release { direction: None, packets: 2 });
    assert_eq!(rig.run_until(1), [PUBLISH, SUBSCRIBE, PUBREL].map(passed));

    let mut rig = Rig::new([Fault::both(Hold::SLOW_MOTION)]);
    rig.cable.apply(CableCommand::cut_silently());
    rig.push(&[(0, SUBSCRIBE)]);
    assert_eq!(rig.poll(1), QueueOutput::Held);
}
