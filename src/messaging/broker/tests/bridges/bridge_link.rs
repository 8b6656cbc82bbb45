//! Tests the connection of a bridge: when it dials and to which address, how it obeys commands, and
//! its keep-alive. Each test plays the remote broker.

use std::assert_matches;

use crate::broker::monitoring::status::BridgeState;
use crate::broker::settings::StartType;
use crate::broker::tests::counts;
use crate::broker::tests::test_bench::*;

/// A broker whose bridge sends `t` out to the host `first`.
fn bench_with_bridge(change: impl FnOnce(&mut BridgeSettings)) -> TestBench {
    TestBench::with(|settings| {
        let mut bridge = bridge(&[("t", Direction::Out, Q2, "", "")]);
        bridge.notifications = false;
        change(&mut bridge);
        settings.bridges = vec![bridge];
    })
}

fn address(host: &str) -> Address {
    Address { host: host.to_owned(), port: 1883 }
}

/// Waits for the bridge's next dial, lets it fail, and returns the host that was dialled.
fn fail_next_dial(bench: &mut TestBench) -> String {
    while bench.dials.is_empty() {
        let at = bench.broker.deadline().expect("the bridge dials again");
        bench.wait(at.saturating_sub(bench.now));
    }
    let host = bench.dials.pop_front().expect("just seen").host;
    bench.input(Input::DialFailed { bridge: BRIDGE, reason: "refused".to_owned() });
    host
}

fn link_state(bench: &TestBench) -> BridgeState {
    bench.broker.status().bridges[0].state.clone()
}

#[test]
fn time_between_dials_stays_in_its_range() {
    let mut bench = bench_with_bridge(|_| {});
    let mut last = bench.now;
    for round in 0..20 {
        fail_next_dial(&mut bench);
        let waited = bench.now.saturating_sub(last);
        last = bench.now;
        // The first dial comes at once. The default `restart_timeout` is 5 to 30 seconds.
        assert!(round == 0 || (secs(5)..=secs(30)).contains(&waited), "{waited:?}");
    }
}

#[test]
fn bridge_tries_every_address_before_it_waits() {
    let mut bench = bench_with_bridge(|settings| settings.addresses.push(address("second")));
    let start = bench.now;
    assert_eq!([fail_next_dial(&mut bench), fail_next_dial(&mut bench)], ["first", "second"]);
    assert_eq!(bench.now, start);
    assert_eq!(fail_next_dial(&mut bench), "first");
    assert!(bench.now >= start + secs(5));
}

/// Without `round_robin`, the bridge tries the first address from time to time.
#[test]
fn bridge_returns_to_its_first_address() {
    let mut bench = bench_with_bridge(|settings| settings.addresses.push(address("second")));
    fail_next_dial(&mut bench);
    let second = bench.connect_bridge(NO_SESSION);
    bench.take_sent(second);
    bench.wait(secs(61));
    assert_eq!(bench.dials.pop_front(), Some(address("first")));
    bench.input(Input::DialFailed { bridge: BRIDGE, reason: "refused".to_owned() });
    assert!(bench.is_open(second));
    let first = bench.connect_bridge(NO_SESSION);
    bench.expect_closed(second, "the first address is back");
    assert_matches!(link_state(&bench), BridgeState::Connected { .. });
    bench.take_sent(first);
    bench.wait(secs(50));
    assert_eq!(bench.dials.len(), 0);
}

/// An unchanged retained message could overwrite a newer one at the first address.
#[test]
fn first_address_gets_only_the_retained_messages_that_it_has_missed() {
    let mut bench = bench_with_bridge(|settings| {
        settings.rules = bridge(&[("#", Direction::Out, Q0, "", "")]).rules;
        settings.addresses.push(address("second"));
    });
    let first = bench.connect_bridge(NO_SESSION);
    let publisher = bench.connect("publisher", CLEAN);
    bench.publish(publisher, retain(publish("unchanged", "old", Q0, 0)));
    bench.take_sent(first);
    bench.cut(first);
    fail_next_dial(&mut bench);
    let second = bench.connect_bridge(NO_SESSION);
    let publisher = bench.connect("later publisher", CLEAN);
    let missed = retain(publish("changed", "new", Q0, 0));
    bench.publish(publisher, missed.clone());
    bench.take_sent(second);
    bench.cut(second);
    let first = bench.connect_bridge(SESSION_PRESENT);
    let mut sent = bench.take_sent(first);
    sent.retain(|packet| matches!(packet, Packet::Publish(_)));
    assert_eq!(sent, [missed]);
}

#[test]
fn round_robin_continues_with_the_next_address() {
    let mut bench = bench_with_bridge(|settings| {
        settings.addresses.push(address("second"));
        settings.round_robin = true;
    });
    let first = bench.connect_bridge(NO_SESSION);
    bench.cut(first);
    assert_eq!(fail_next_dial(&mut bench), "second");
}

#[test]
fn commands_start_stop_and_retry_a_bridge() {
    let mut bench = bench_with_bridge(|_| {});
    let command =
        |bench: &mut TestBench, command| bench.input(Input::Bridge { bridge: BRIDGE, command });
    let link = bench.connect_bridge(NO_SESSION);
    command(&mut bench, BridgeCommand::Stop);
    bench.expect(link, [disconnect()]);
    bench.expect_closed(link, "stopped");
    bench.wait(secs(1000));
    assert_eq!((link_state(&bench), bench.dials.len()), (BridgeState::Stopped, 0));
    command(&mut bench, BridgeCommand::Retry);
    assert_eq!(bench.dials.len(), 0);
    command(&mut bench, BridgeCommand::Start);
    fail_next_dial(&mut bench);
    assert_matches!(link_state(&bench), BridgeState::Waiting { .. });
    command(&mut bench, BridgeCommand::Retry);
    assert_eq!(bench.dials.len(), 1);
    command(&mut bench, BridgeCommand::Stop);
    bench.dials.clear();
    // A connection that is opened after the stop is closed.
    let conn = bench.new_conn();
    bench.input(Input::Dialled { bridge: BRIDGE, conn });
    bench.expect_closed(conn, "does not need");
    bench.expect(conn, []);
}

#[test]
fn repeated_commands_leave_nothing_behind() {
    let mut bench = bench_with_bridge(|_| {});
    for round in 0..20 {
        if round % 2 == 0 {
            bench.connect_bridge(NO_SESSION);
        } else {
            fail_next_dial(&mut bench);
        }
        for command in
            [BridgeCommand::Stop, BridgeCommand::Start, BridgeCommand::Kill, BridgeCommand::Start]
        {
            bench.input(Input::Bridge { bridge: BRIDGE, command });
            counts::assert_consistent(&bench.broker);
        }
        bench.dials.truncate(1);
    }
}

#[test]
fn start_type_once_never_dials_again() {
    let mut bench = bench_with_bridge(|settings| settings.start = StartType::Once);
    let link = bench.connect_bridge(NO_SESSION);
    bench.cut(link);
    bench.wait(secs(1000));
    assert_eq!((link_state(&bench), bench.dials.len()), (BridgeState::Stopped, 0));
}

#[test]
fn start_type_lazy_dials_when_enough_messages_wait() {
    let mut bench = bench_with_bridge(|settings| {
        settings.start = StartType::Lazy;
        settings.threshold = 2;
    });
    let a = bench.connect("a", CLEAN);
    let mut dials_after = |number| {
        bench.publish(a, publish("t", "x", Q1, number));
        bench.wait(secs(10));
        bench.dials.len()
    };
    assert_eq!((dials_after(1), dials_after(2)), (0, 1));
}

/// Not every broker accepts the bridge bit in CONNECT.
#[test]
fn bridge_connects_without_the_bridge_bit_after_a_refusal() {
    let mut bench = bench_with_bridge(|_| {});
    let (link, connect) = bench.dial();
    assert!(connect.bridge);
    bench.send(link, connack(NO_SESSION, Reason::UnsupportedProtocolVersion));
    assert!(!bench.is_open(link));
    let (_, connect) = bench.dial();
    assert!(!connect.bridge);
}

#[test]
fn wrong_packet_from_the_remote_broker_closes_the_connection() {
    let check = |packet: Option<Packet>, reason: &str| {
        let mut bench = bench_with_bridge(|_| {});
        let (link, _) = bench.dial();
        match packet {
            Some(packet) => bench.send(link, packet),
            None => bench.wait(secs(10)),
        }
        bench.expect_closed(link, reason);
        bench.dial();
    };
    check(Some(Packet::PingResp), "first packet is not CONNACK");
    check(
        Some(connack(NO_SESSION, Reason::NotAuthorized)),
        "refused the connection: not authorized",
    );
    check(None, "no CONNACK came");
    let mut bench = bench_with_bridge(|_| {});
    let link = bench.connect_bridge(NO_SESSION);
    bench.send(link, Packet::PingReq);
    bench.expect_closed(link, "only a client sends");
}

/// [MQTT-3.1.2-23]
#[test]
fn bridge_sends_pingreq_and_closes_without_an_answer() {
    let mut bench = bench_with_bridge(|settings| settings.keepalive_interval = secs(20));
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_sent(link);
    for _ in 0..3 {
        bench.wait(secs(20));
        bench.expect(link, [Packet::PingReq]);
        bench.send(link, Packet::PingResp);
    }
    bench.wait(secs(20));
    bench.expect(link, [Packet::PingReq]);
    bench.wait(secs(20));
    bench.expect_closed(link, "PINGREQ was not answered");
}

#[test]
fn keepalive_interval_0_disables_pingreq() {
    let mut bench = bench_with_bridge(|settings| settings.keepalive_interval = secs(0));
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_sent(link);
    bench.wait(secs(1000));
    bench.expect(link, []);
    assert!(bench.is_open(link));
}

/// The packet ids of the SUBSCRIBE packets that the bridge has sent.
fn take_subscribes(bench: &mut TestBench, link: ConnId) -> Vec<u16> {
    let packets = bench.take_sent(link).into_iter();
    let ids = packets.filter_map(|packet| match packet {
        Packet::Subscribe(subscribe) => Some(subscribe.id.get()),
        _ => None,
    });
    ids.collect()
}

#[test]
fn a_refused_subscription_is_repeated_until_it_is_granted_and_reported_once() {
    let mut bench = bench_with_bridge(|settings| {
        settings.rules = bridge(&[("t", Direction::In, Q2, "", "")]).rules;
    });
    let link = bench.connect_bridge(NO_SESSION);
    // The remote broker refuses twice (`None`), and then grants the subscription.
    for answer in [None, None, Some(Q2)] {
        let [id] = take_subscribes(&mut bench, link)[..] else { panic!("one SUBSCRIBE is due") };
        bench.send(link, suback(id, &[answer]));
        // The default of `restart_timeout` begins at five seconds.
        bench.wait(secs(4));
        assert_eq!(take_subscribes(&mut bench, link), [0; 0]);
        bench.wait(secs(1));
    }
    assert_eq!(take_subscribes(&mut bench, link), [0; 0]);
    let events = bench.events.iter();
    assert_eq!(
        events.filter(|event| matches!(event, Event::SubscriptionRefused { .. })).count(),
        1
    );
}
