//! Tests which member of a shared subscription gets a message. [MQTT 5.0, section 4.8.2]

use crate::broker::event::DropReason;
use crate::broker::settings::Limits;
use crate::broker::tests::test_bench::*;

/// A bench with a group on topic `t`. Members use MQTT 5 and 3.1.1 in turn, and their sessions are
/// kept.
struct Group {
    bench: TestBench,
    members: Vec<ConnId>,
}

impl Group {
    /// A group with one member for each entry of `qoses`, which subscribes with that QoS.
    fn of(qoses: &[QoS], change: impl FnOnce(&mut Limits)) -> Self {
        let bench = TestBench::with(|settings| {
            settings.limits.wait_for_subscribers = false;
            change(&mut settings.limits);
        });
        let mut group = Self { bench, members: Vec::new() };
        for (at, qos) in qoses.iter().enumerate() {
            let conn = group.connect_member(at);
            group.members.push(conn);
            group.bench.subscribe(conn, "$share/g/t", *qos);
        }
        group
    }

    /// Connects a member, which resumes its session if it has one.
    fn connect_member(&mut self, at: usize) -> ConnId {
        let name = format!("member {at}");
        if at.is_multiple_of(2) {
            self.bench.connect5(&name, KEEP_SESSION, &[session_expiry(NEVER)])
        } else {
            self.bench.connect(&name, KEEP_SESSION)
        }
    }

    fn cut_member(&mut self, at: usize) {
        let conn = self.members[at];
        self.bench.cut(conn);
    }

    fn reconnect_member(&mut self, at: usize) {
        self.members[at] = self.connect_member(at);
    }

    fn publish(&mut self, qos: QoS, payloads: impl IntoIterator<Item = u32>) {
        let a = self.bench.connect("a", CLEAN);
        for number in payloads {
            let packet = publish("t", &number.to_string(), qos, u16::from(qos > Q0));
            self.bench.publish(a, packet);
        }
    }

    /// Takes the numbers that each member received since the last call.
    fn take_received(&mut self) -> Vec<Vec<u32>> {
        let members = self.members.clone();
        let number = |payload: String| payload.parse().expect("a number");
        members
            .iter()
            .map(|conn| self.bench.take_payloads(*conn).into_iter().map(number).collect())
            .collect()
    }
}

#[test]
fn members_get_messages_in_turn() {
    for qos in [Q0, Q1, Q2] {
        let mut group = Group::of(&[Q2, Q2, Q2], |_| {});
        group.publish(qos, 0..9);
        assert_eq!(group.take_received(), [[0, 3, 6], [1, 4, 7], [2, 5, 8]], "{qos}");
    }
}

#[test]
fn other_groups_and_subscriptions_get_their_own_copies() {
    let mut group = Group::of(&[Q1, Q1], |_| {});
    let member = group.members[0];
    group.bench.subscribe(member, "$share/h/t", Q1);
    group.bench.subscribe(member, "$share/g/+", Q1);
    group.bench.subscribe(member, "t", Q1);
    let alone = group.bench.connect5("alone", CLEAN, &[]);
    group.bench.subscribe(alone, "t", Q1);
    group.publish(Q1, 0..2);
    let got = group.take_received();
    // Both messages come once for each of `$share/g/t`, `$share/h/t`, `$share/g/+` and `t`.
    assert_eq!(got[0].len() + got[1].len(), 2 + 2 + 2 + 2);
    assert_eq!(group.bench.take_payloads(alone), ["0", "1"]);
}

/// Their sessions keep the messages.
#[test]
fn offline_members_get_messages_only_if_all_members_are_offline() {
    for qos in [Q1, Q2] {
        let mut group = Group::of(&[Q2, Q2, Q2], |_| {});
        group.cut_member(1);
        group.publish(qos, 0..4);
        let got = group.take_received();
        assert!(got[1].is_empty());
        assert_eq!((got[0].len(), got[2].len()), (2, 2));
        group.cut_member(0);
        group.cut_member(2);
        group.publish(qos, 10..14);
        (0..3).for_each(|at| group.reconnect_member(at));
        let mut all: Vec<_> = group.take_received().concat();
        all.retain(|number| *number >= 10);
        all.sort_unstable();
        assert_eq!(all, [10, 11, 12, 13], "{qos}");
    }
}

#[test]
fn members_that_are_full_or_stalled_are_skipped() {
    let mut group = Group::of(&[Q1, Q1], |limits| limits.max_inflight_messages = 2);
    group.publish(Q1, 0..4);
    assert_eq!(group.take_received(), [[0, 2], [1, 3]]);
    // Both windows are full. Waiting messages are divided, and sent when a window has room.
    group.publish(Q1, 4..6);
    let first = group.members[0];
    let second = group.members[1];
    for number in 1..=2 {
        group.bench.send(first, puback(number));
    }
    assert_eq!(group.take_received(), [vec![4], vec![]]);
    // Only the first member has room now.
    group.bench.send(first, puback(3));
    group.publish(Q1, 6..8);
    assert_eq!(group.take_received(), [vec![6, 7], vec![]]);
    group.bench.send(first, puback(4));
    group.bench.send(second, puback(1));
    assert_eq!(group.take_received(), [vec![], vec![5]]);
    // The second member's window is full, and its queue is empty.
    group.bench.send(first, puback(5));
    group.publish(Q1, 8..10);
    assert_eq!(group.take_received(), [vec![8, 9], vec![]]);
    let mut group = Group::of(&[Q1, Q1], |_| {});
    let first = group.members[0];
    group.bench.input(Input::Stalled { conn: first });
    for qos in [Q0, Q1] {
        group.publish(qos, 0..4);
        assert_eq!(group.take_received(), [vec![], vec![0, 1, 2, 3]]);
    }
    assert_eq!(group.bench.broker.status().refused, 0);
    group.bench.input(Input::Drained { conn: first });
    group.publish(Q0, 0..2);
    assert_eq!(group.take_received().iter().map(Vec::len).collect::<Vec<_>>(), [1, 1]);
}

/// Each dropped message is reported.
#[test]
fn message_is_dropped_only_if_all_members_are_full() {
    for online in [false, true] {
        let mut group = Group::of(&[Q1, Q1, Q1], |limits| {
            limits.max_queued_messages = 4;
            limits.max_inflight_messages = 1;
        });
        // Three queues hold four messages each. A connected member has one more in flight.
        let mut room = 12;
        if online {
            room += 1;
            group.cut_member(1);
            group.cut_member(2);
        } else {
            (0..3).for_each(|at| group.cut_member(at));
        }
        group.publish(Q1, 0..room + 3);
        assert_eq!(group.bench.dropped(DropReason::QueueFull), 3, "online {online}");
        let mut all = group.take_received().concat();
        (0..3).for_each(|at| group.reconnect_member(at));
        // Each member acknowledges until no more messages come.
        loop {
            let mut more = false;
            for member in group.members.clone() {
                for publish in group.bench.take_publishes(member) {
                    all.push(String::from_utf8_lossy(&publish.payload).parse().expect("a number"));
                    let id = publish.packet_id.expect("QoS 1");
                    group.bench.send(member, Packet::PubAck(id.into()));
                    more = true;
                }
            }
            if !more {
                break;
            }
        }
        all.sort_unstable();
        all.dedup();
        assert_eq!(all, (0..room).collect::<Vec<_>>(), "online {online}");
    }
}

/// A subscription with QoS 0 keeps no messages.
#[test]
fn message_is_queued_for_a_member_that_keeps_it() {
    type Trouble = fn(&mut Group);
    let away: Trouble = |group| {
        group.cut_member(0);
        group.cut_member(1);
    };
    let stalled: Trouble = |group| {
        let conn = group.members[0];
        group.bench.input(Input::Stalled { conn });
        group.cut_member(1);
    };
    for trouble in [away, stalled] {
        let mut group = Group::of(&[Q0, Q1], |_| {});
        trouble(&mut group);
        group.publish(Q1, 0..4);
        group.reconnect_member(1);
        assert_eq!(group.take_received()[1], [0, 1, 2, 3]);
        assert_eq!(group.bench.broker.status().refused, 0);
    }
}

#[test]
fn group_and_its_waiting_messages_survive_a_restart() {
    let mut group = Group::of(&[Q1, Q1], |_| {});
    group.cut_member(0);
    group.cut_member(1);
    group.publish(Q1, 0..4);
    group.bench.power_off_for(secs(1));
    group.publish(Q1, 4..6);
    (0..2).for_each(|at| group.reconnect_member(at));
    let mut all = group.take_received().concat();
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3, 4, 5]);
    group.publish(Q1, 6..10);
    assert_eq!(group.take_received().iter().map(Vec::len).collect::<Vec<_>>(), [2, 2]);
}

/// A member leaves by UNSUBSCRIBE or when its session ends. The group ends with its last member.
#[test]
fn member_gets_nothing_after_it_has_left_the_group() {
    let mut group = Group::of(&[Q1, Q1], |_| {});
    let first = group.members[0];
    let second = group.members[1];
    group.bench.send(first, unsubscribe(1, &["$share/g/t"]));
    group.bench.expect(first, [unsuback(1, &[Reason::Success])]);
    group.publish(Q1, 0..2);
    assert_eq!(group.take_received(), [vec![], vec![0, 1]]);
    group.bench.send(second, unsubscribe(1, &["$share/g/t"]));
    let a = group.bench.connect5("a", CLEAN, &[]);
    group.bench.send(a, publish("t", "x", Q1, 1));
    group.bench.expect(a, [with_reason(puback(1), Reason::NoMatchingSubscribers)]);
    let mut group = Group::of(&[Q1, Q1], |_| {});
    let conn = group.members[0];
    group.bench.send(conn, with(disconnect(), &[session_expiry(0)]));
    group.publish(Q1, 0..2);
    assert_eq!(group.take_received(), [vec![], vec![0, 1]]);
}

/// [MQTT 5.0, section 4.8.2]
#[test]
fn group_gets_no_retained_messages() {
    let mut bench = TestBench::new();
    let a = bench.connect5("a", CLEAN, &[]);
    bench.send(a, retain(publish("t", "x", Q1, 1)));
    bench.take_sent(a);
    bench.subscribe5(a, "$share/g/t", Q1, &[]);
    bench.expect(a, []);
}

/// [MQTT-4.8.2-6]
#[test]
fn message_refused_by_one_member_goes_to_no_other() {
    let mut group = Group::of(&[Q1, Q1], |_| {});
    group.publish(Q1, 0..1);
    let first = group.members[0];
    group.bench.send(first, with_reason(puback(1), Reason::UnspecifiedError));
    assert_eq!(group.take_received(), [vec![0], vec![]]);
    assert_eq!(group.bench.dropped(DropReason::Refused), 1);
    assert!(group.bench.stored.messages.is_empty());
}

/// QoS 2 messages that were already sent do not move. [MQTT-4.8.2-5]
#[test]
fn unacknowledged_messages_of_an_ended_session_go_to_another_member() {
    let check = |qos: QoS, expected: &[&str]| {
        let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = 2);
        let worker = bench.connect("worker", CLEAN);
        bench.subscribe(worker, "$share/g/t", qos);
        let a = bench.connect("a", CLEAN);
        for number in 1..=4_u16 {
            bench.publish(a, publish("t", &number.to_string(), qos, number));
        }
        assert_eq!(bench.take_payloads(worker), ["1", "2"]);
        let other = bench.connect("other", KEEP_SESSION);
        bench.subscribe(other, "$share/g/t", qos);
        bench.cut(worker);
        assert_eq!(bench.take_payloads(other), expected, "{qos}");
    };
    check(Q1, &["1", "2"]);
    check(Q2, &["3", "4"]);
}
