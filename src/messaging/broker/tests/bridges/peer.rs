//! Tests [peers](crate::broker::bridges::peer). Each test drives one broker, and plays its peers.
//! The version of a retained message is written as `TIME QOS BROKER`.

use crate::broker::bridges::peer::{PEER_PROPERTY, Version};
use crate::broker::tests::test_bench::*;

const VERSION: &str = "twinboard-version";
/// The CONNECT properties with which a peer's bridge connects.
const TO_PEER: &[Property] = &[PEER_PROPERTY, Property::SessionExpiryInterval(NEVER)];

/// A broker with a bridge to a peer.
fn with_peer() -> TestBench {
    TestBench::with(|settings| {
        let mut bridge = bridge(&[("#", Direction::In, Q2, "", "")]);
        bridge.level = ProtocolLevel::V5;
        bridge.peer = true;
        bridge.notifications = false;
        settings.bridges = vec![bridge];
    })
}

/// A broker, the connection of its bridge to a peer, and the connection of another peer to it.
fn between_peers() -> (TestBench, ConnId, ConnId) {
    let mut bench = with_peer();
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    let other = bench.connect5("other", KEEP_SESSION, TO_PEER);
    bench.subscribe5(other, "#", Q2, &[]);
    (bench, link, other)
}

/// Adds a version, which makes this a retained message between peers.
fn versioned(packet: Packet, version: &str) -> Packet {
    with(packet, &[Property::UserProperty(VERSION, version)])
}

/// What a new client gets for `#`.
fn retained(bench: &mut TestBench) -> Vec<String> {
    let client = bench.connect5("new", CLEAN, &[]);
    bench.subscribe(client, "#", Q0);
    let messages = bench.take_publishes(client);
    assert!(messages.iter().all(|message| message.properties.is_empty()), "{messages:?}");
    let text = |message: &Publish| {
        format!("{}={}", message.topic, String::from_utf8_lossy(&message.payload))
    };
    messages.iter().map(text).collect()
}

#[test]
fn a_bridge_to_a_peer_says_so_and_allows_more_messages_in_flight() {
    let (_, connect) = with_peer().dial();
    let properties: Vec<_> = connect.properties.iter().collect();
    assert!(properties.contains(&PEER_PROPERTY), "{properties:?}");
    assert!(properties.contains(&Property::ReceiveMaximum(1000)), "{properties:?}");
}

/// The broker remembers which sessions are those of peers.
#[test]
fn a_peer_gets_only_what_did_not_come_from_a_peer() {
    for restart in [false, true] {
        let (mut bench, mut link, mut other) = between_peers();
        if restart {
            bench.power_cycle(|_| {});
            link = bench.connect_bridge(SESSION_PRESENT);
        }
        let client = bench.connect("client", CLEAN);
        bench.subscribe(client, "#", Q2);
        bench.publish(link, publish("t", "from the peer", Q2, 1));
        bench.publish(client, publish("t", "from a client", Q2, 1));
        if restart {
            other = bench.connect5("other", KEEP_SESSION, TO_PEER);
        }
        assert_eq!(bench.take_payloads(client), ["from the peer", "from a client"]);
        assert_eq!(bench.take_payloads(other), ["from a client"], "restart {restart}");
    }
}

#[test]
fn a_peer_has_higher_limits_than_clients() {
    let mut bench = TestBench::with(|settings| settings.limits.max_queued_messages = 2000);
    let other = bench.connect5("other", KEEP_SESSION, TO_PEER);
    bench.subscribe5(other, "#", Q2, &[]);
    bench.cut(other);
    let away = bench.connect("away", KEEP_SESSION);
    bench.subscribe(away, "#", Q1);
    bench.cut(away);
    let client = bench.connect("client", CLEAN);
    for number in 0..3000 {
        bench.publish(client, publish("t", &number.to_string(), Q1, 1));
    }
    let other = bench.connect5("other", KEEP_SESSION, TO_PEER);
    assert_eq!(bench.take_publishes(other).len(), 1000);
    let queued = bench.broker.status().sessions.into_iter();
    let queued: Vec<_> =
        queued.map(|session| (session.client.to_string(), session.queued)).collect();
    assert!(queued.contains(&("other".to_owned(), 3000)), "{queued:?}");
    assert!(queued.contains(&("away".to_owned(), 2000)), "{queued:?}");
}

/// Retained messages have a version, which only peers see. It has the QoS of the publisher, because
/// messages of QoS 0 are sent with QoS 1.
#[test]
fn only_peers_see_the_version_of_a_retained_message() {
    let (mut bench, _, other) = between_peers();
    bench.now = secs(9);
    let client = bench.connect("client", CLEAN);
    let v5 = bench.connect5("v5", CLEAN, &[]);
    bench.subscribe(v5, "#", Q2);
    bench.publish(client, retain(publish("t", "x", Q0, 0)));
    bench.expect(v5, [publish("t", "x", Q0, 0)]);
    bench.expect(other, [versioned(publish("t", "x", Q1, 1), "9000000 0 host.link")]);
    // Not even a client that sends the property can choose the version.
    bench.send(v5, versioned(retain(publish("t", "y", Q1, 1)), "99000000 2 me"));
    bench.expect(other, [versioned(publish("t", "y", Q1, 2), "9000001 1 host.link")]);
    assert_eq!(retained(&mut bench), ["t=y"]);
}

/// The name of this broker in versions is `host.link`.
#[test]
fn a_broker_that_gets_its_own_retained_message_back_sends_it_to_all_peers() {
    let (mut bench, link, other) = between_peers();
    bench.publish(link, versioned(retain(publish("a", "of another", Q1, 1)), "50 1 another"));
    bench.publish(link, versioned(retain(publish("b", "its own", Q1, 2)), "50 1 host.link"));
    bench.expect(other, [versioned(retain(publish("b", "its own", Q1, 1)), "50 1 host.link")]);
    bench.publish(link, versioned(retain(publish("b", "its own", Q1, 3)), "50 1 host.link"));
    bench.expect(other, []);
}

/// [`Version`] is the order of time, then of the brokers' names, then of the payloads.
#[test]
fn the_newest_retained_message_wins() {
    let check = |version: &str, payload: &str, expected: &[&str], stays: &str| {
        let (mut bench, link, _) = between_peers();
        let client = bench.connect("client", CLEAN);
        bench.subscribe(client, "#", Q2);
        bench.publish(link, versioned(publish("t", "m", Q2, 1), "50 2 b"));
        assert_eq!(bench.take_payloads(client), ["m"]);
        bench.publish(link, versioned(publish("t", payload, Q2, 2), version));
        assert_eq!(bench.take_payloads(client), expected, "{version} {payload}");
        bench.power_cycle(|_| {});
        let found = retained(&mut bench);
        assert_eq!(found.join(" "), stays, "{version} {payload}");
    };
    // The broker retains `m` with the version `50 2 b`, and gets a second message. Columns: its
    // version, its payload, what a subscriber then gets, and what stays retained.
    check("51 2 a", "n", &["n"], "t=n");
    check("50 2 c", "n", &["n"], "t=n");
    check("50 2 b", "n", &["n"], "t=n");
    check("50 2 b", "m", &[], "t=m");
    check("49 2 c", "n", &["n", "m"], "t=m");
    check("50 2 b", "a", &["a", "m"], "t=m");
    check("51 2 a", "", &[""], "");
    check("49 2 a", "", &["", "m"], "t=m");
}

/// A message that is sent because the bridge subscribed is not news if this broker has a newer one.
#[test]
fn older_retained_messages_are_ignored_when_a_bridge_subscribes() {
    let (mut bench, link, _) = between_peers();
    let client = bench.connect("client", CLEAN);
    bench.subscribe(client, "#", Q2);
    bench.publish(link, versioned(publish("t", "new", Q2, 1), "50 2 b"));
    bench.publish(link, retain(versioned(publish("t", "old", Q2, 2), "49 2 b")));
    bench.publish(link, retain(versioned(publish("u", "first", Q2, 3), "49 2 b")));
    assert_eq!(bench.take_payloads(client), ["new", "first"]);
    // What this broker publishes next is newer than all.
    let version = |bench: &mut TestBench| {
        let other = bench.connect5("third", CLEAN, TO_PEER);
        bench.subscribe5(other, "t", Q2, &[]);
        bench.take_publishes(other).first().and_then(|sent| Version::of(&sent.properties))
    };
    let before = version(&mut bench);
    bench.publish(client, retain(publish("t", "newer", Q2, 1)));
    assert!(version(&mut bench) > before);
}

#[test]
fn a_deletion_is_remembered_until_all_peers_have_it() {
    let (mut bench, mut link, other) = between_peers();
    let client = bench.connect("client", CLEAN);
    bench.publish(client, retain(publish("t", "x", Q2, 1)));
    bench.publish(client, retain(publish("t", "", Q2, 2)));
    bench.publish(client, retain(publish("u", "y", Q2, 3)));
    assert_eq!(bench.take_payloads(other), ["x", "", "y"]);
    bench.cut(other);
    let late = |number| versioned(publish("t", "late", Q2, number), "1 2 b");
    for number in [1, 2] {
        bench.publish(link, late(number));
        assert_eq!(retained(&mut bench), ["u=y"], "the deletion is newer");
        bench.wait(secs(2 * 3600));
        bench.power_cycle(|_| {});
        link = bench.connect_bridge(SESSION_PRESENT);
    }
    // A peer that subscribes for the first time gets deletions, too.
    let third = bench.connect5("third", CLEAN, &[PEER_PROPERTY]);
    bench.subscribe5(third, "#", Q2, &[]);
    assert_eq!(bench.take_payloads(third), ["y", ""]);
    bench.cut(third);
    let other = bench.connect5("other", KEEP_SESSION, TO_PEER);
    for number in 1..=3 {
        bench.send(other, pubrec(number));
        bench.send(other, pubcomp(number));
    }
    for _ in 0..3 * 60 {
        bench.wait(secs(60));
        bench.send(link, Packet::PingResp);
        bench.send(other, Packet::PingReq);
    }
    assert_eq!(bench.stored.retained.len(), 1, "all peers were connected for hours");
    assert_eq!(bench.stored.messages.len(), 1);
}

#[test]
fn a_session_belongs_either_to_a_client_or_to_a_peer() {
    let (mut bench, ..) = between_peers();
    let client = bench.send_connect(connect5("other", KEEP_SESSION, &[session_expiry(NEVER)]));
    assert!(!bench.expect_accepted(client), "the peer's session is no client's");
}

/// The peer sends the message again on the next connection.
#[test]
fn a_message_of_a_peer_is_not_refused_for_ever() {
    let (mut bench, link, _) = between_peers();
    bench.input(Input::StoreFull { reason: Some("the disk is full".to_owned()) });
    bench.send(link, publish("t", "x", Q2, 1));
    bench.expect_closed(link, "the store does not take anything");
    bench.input(Input::StoreFull { reason: None });
    let link = bench.connect_bridge(SESSION_PRESENT);
    let client = bench.connect("client", CLEAN);
    bench.subscribe(client, "#", Q2);
    bench.publish(link, dup(publish("t", "x", Q2, 1)));
    assert_eq!(bench.take_payloads(client), ["x"]);
}
