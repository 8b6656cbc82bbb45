//! Bridges with MQTT 5: their CONNECT and SUBSCRIBE, and the limits of the remote broker.
//! [mosquitto.conf manual, `bridge_protocol_version`]

use std::assert_matches;

use crate::broker::event::DropReason;
use crate::broker::monitoring::status::BridgeState;
use crate::broker::tests::test_bench::*;

const OUT: (&str, Direction, QoS, &str, &str) = ("o/#", Direction::Out, Q2, "", "");
const IN: (&str, Direction, QoS, &str, &str) = ("i/#", Direction::In, Q2, "", "");

/// A broker whose MQTT 5 bridge sends `o/#` out and brings `i/#` in.
fn with_bridge(change: impl FnOnce(&mut Settings)) -> TestBench {
    TestBench::with(|settings| {
        let mut bridge = bridge(&[OUT, IN]);
        bridge.level = ProtocolLevel::V5;
        bridge.notifications = false;
        settings.bridges = vec![bridge];
        change(settings);
    })
}

/// Connects the bridge. The CONNACK of the remote broker has these properties.
#[track_caller]
fn connect_bridge(bench: &mut TestBench, session_present: bool, properties: &[Property]) -> ConnId {
    let (conn, connect) = bench.dial();
    assert_eq!(connect.level, ProtocolLevel::V5);
    bench.send(conn, with(connack(session_present, Reason::Success), properties));
    conn
}

/// Connects the bridge with a new session, and grants its SUBSCRIBE.
fn connect_and_subscribe(bench: &mut TestBench, properties: &[Property]) -> ConnId {
    let conn = connect_bridge(bench, NO_SESSION, properties);
    bench.take_bridge_sent(conn);
    conn
}

/// A local client publishes these numbers.
fn publish_out(bench: &mut TestBench, qos: QoS, numbers: impl IntoIterator<Item = u16>) {
    let a = bench.connect("a", CLEAN);
    for number in numbers {
        bench.publish(a, publish("o/t", &number.to_string(), qos, number));
    }
}

fn down_reasons(bench: &TestBench) -> Vec<String> {
    let reasons = bench.events.iter().filter_map(|event| match event {
        Event::BridgeDown { reason, .. } => Some(reason.clone()),
        _ => None,
    });
    reasons.collect()
}

/// MQTT 5 has no bridge bit.
#[test]
fn connect_has_the_limits_and_keeps_the_session_only_with_an_interval() {
    let limits = [
        Property::TopicAliasMaximum(10),
        Property::SessionExpiryInterval(60),
        Property::ReceiveMaximum(20),
        // A remote broker may exceed the default `max_packet_size` by 1,024 bytes.
        Property::MaximumPacketSize(2_001_024),
    ];
    let without_session = [limits[0], limits[2], limits[3]];
    let check = |change: fn(&mut Settings), clean: bool, expected: &[Property]| {
        let mut bench = with_bridge(change);
        let (_, connect) = bench.dial();
        assert_eq!(
            (connect.level, connect.bridge, connect.clean_start),
            (ProtocolLevel::V5, false, clean)
        );
        assert_eq!(connect.properties.iter().collect::<Vec<_>>(), expected);
    };
    check(|_| {}, false, &without_session);
    check(|settings| settings.bridges[0].session_expiry_s = 60, false, &limits);
    let clean = |settings: &mut Settings| {
        settings.bridges[0].session_expiry_s = 60;
        settings.bridges[0].cleansession = true;
    };
    check(clean, true, &without_session);
    let unlimited = |settings: &mut Settings| {
        settings.limits.max_inflight_messages = 0;
        settings.limits.max_packet_size = usize::MAX;
    };
    check(unlimited, false, &limits[..1]);
}

#[test]
fn subscription_options_replace_the_bridge_bit() {
    // As in mosquitto, `try_private` changes nothing.
    for private in [false, true] {
        let mut bench = with_bridge(|settings| settings.bridges[0].try_private = private);
        let conn = connect_bridge(&mut bench, NO_SESSION, &[]);
        let options = SubscribeOptions {
            no_local: true,
            retain_as_published: true,
            retain_handling: RetainHandling::Send,
            ..Q2.into()
        };
        bench.expect(conn, [subscribe5(1, &[("i/#", options)], &[])]);
    }
}

/// The bridge bit is how `try_private` marks a CONNECT of MQTT 3.1.1. With either, the broker sends
/// no echo and keeps retain flags.
#[test]
fn broker_treats_these_options_like_the_bridge_bit() {
    let mut bench = TestBench::new();
    let far = bench.connect5("far", KEEP_SESSION, &[session_expiry(NEVER)]);
    let options = SubscribeOptions { no_local: true, retain_as_published: true, ..Q2.into() };
    bench.subscribe5(far, "#", options, &[]);
    bench.send(far, retain(publish("t", "own", Q2, 1)));
    bench.send(far, pubrel(1));
    bench.take_sent(far);
    let a = bench.connect("a", CLEAN);
    bench.publish(a, retain(publish("t", "other", Q2, 1)));
    bench.expect(far, [retain(publish("t", "other", Q2, 1))]);
    // Retained messages that a full queue dropped are sent later, as with the bridge bit.
    bench.cut(far);
    bench.power_cycle(|settings| settings.limits.max_queued_messages = 1);
    let a = bench.connect("a", CLEAN);
    bench.publish(a, retain(publish("u", "1", Q2, 1)));
    bench.publish(a, retain(publish("v", "2", Q2, 1)));
    let far = bench.connect5("far", KEEP_SESSION, &[session_expiry(NEVER)]);
    assert_eq!(bench.take_payloads(far), ["other", "1", "2"]);
}

/// A smaller `max_inflight_messages` has priority.
#[test]
fn bridge_respects_the_receive_maximum_of_each_connection() {
    let check = |remote_max: Option<u16>, own_max: u16, expected: usize| {
        for qos in [Q1, Q2] {
            let mut bench = with_bridge(|settings| settings.limits.max_inflight_messages = own_max);
            let properties: Vec<_> = remote_max.map(Property::ReceiveMaximum).into_iter().collect();
            let conn = connect_and_subscribe(&mut bench, &properties);
            publish_out(&mut bench, qos, 1..=30);
            assert_eq!(
                bench.take_payloads(conn).len(),
                expected,
                "{remote_max:?}, {own_max}, {qos}"
            );
            for session_present in [true, false] {
                bench.cut(conn);
                let conn =
                    connect_bridge(&mut bench, session_present, &[Property::ReceiveMaximum(2)]);
                assert_eq!(bench.take_payloads(conn).len(), 2);
                bench.cut(conn);
            }
        }
    };
    // Columns: the remote Receive Maximum, the own limit (0 for none), and how many of 30 are sent.
    check(None, 20, 20);
    check(Some(1), 20, 1);
    check(Some(5), 20, 5);
    check(Some(5), 0, 5);
    check(Some(100), 20, 20);
    check(None, 0, 30);
}

#[test]
fn message_above_the_remote_maximum_packet_size_is_dropped() {
    for waits in [false, true] {
        let mut bench = with_bridge(|_| {});
        let limit = [Property::MaximumPacketSize(100)];
        let first = if waits { None } else { Some(connect_and_subscribe(&mut bench, &limit)) };
        let a = bench.connect("a", CLEAN);
        bench.publish(a, publish("o/t", "1", Q2, 1));
        bench.publish(a, publish("o/t", &"large ".repeat(20), Q2, 1));
        bench.publish(a, publish("o/t", "3", Q2, 1));
        let conn = first.unwrap_or_else(|| connect_bridge(&mut bench, NO_SESSION, &limit));
        assert_eq!(bench.take_payloads(conn), ["1", "3"], "waits {waits}");
        assert_eq!(bench.dropped(DropReason::TooLarge), 1);
        assert_eq!(bench.broker.status().refused, 1);
    }
}

#[test]
fn bridge_respects_topic_alias_maximum_in_both_directions() {
    for (remote_max, expected) in [(None, 0), (Some(0), 0), (Some(1), 1), (Some(100), 2)] {
        let mut bench = with_bridge(|settings| settings.limits.max_topic_alias_broker = 2);
        let properties: Vec<_> = remote_max.map(Property::TopicAliasMaximum).into_iter().collect();
        let conn = connect_and_subscribe(&mut bench, &properties);
        let a = bench.connect("a", CLEAN);
        for number in 0..4 {
            bench.publish(a, publish(&format!("o/{number}"), "x", Q0, 0));
            bench.publish(a, publish(&format!("o/long/{number}"), "x", Q0, 0));
        }
        let sent = bench.take_publishes(conn);
        let has_alias = |publish: &&Publish| publish.properties.topic_alias().is_some();
        assert_eq!(sent.iter().filter(has_alias).count(), expected, "{remote_max:?}");
    }
    let mut bench = with_bridge(|_| {});
    let conn = connect_and_subscribe(&mut bench, &[]);
    let a = bench.connect("a", CLEAN);
    bench.subscribe(a, "i/#", Q0);
    let full = with(publish("i/t", "x", Q0, 0), &[Property::TopicAlias(10)]);
    bench.send(conn, full.clone());
    bench.send(conn, without_topic(full));
    bench.expect(a, [publish("i/t", "x", Q0, 0), publish("i/t", "x", Q0, 0)]);
    bench.send(conn, with(publish("i/t", "x", Q0, 0), &[Property::TopicAlias(11)]));
    bench.expect_disconnect(conn, Reason::TopicAliasInvalid);
    bench.dial();
}

/// The value is valid only for that connection.
#[test]
fn server_keep_alive_replaces_the_configured_one() {
    let expect_ping_after = |bench: &mut TestBench, conn: ConnId, after: u64| {
        bench.wait(secs(after - 1));
        assert_eq!(bench.take_sent(conn), [], "not before {after} s");
        bench.wait(secs(1));
        bench.expect(conn, [Packet::PingReq]);
        bench.send(conn, Packet::PingResp);
    };
    let mut bench = with_bridge(|settings| settings.bridges[0].keepalive_interval = secs(60));
    let conn = connect_and_subscribe(&mut bench, &[Property::ServerKeepAlive(10)]);
    expect_ping_after(&mut bench, conn, 10);
    expect_ping_after(&mut bench, conn, 10);
    bench.wait(secs(20));
    bench.expect_closed(conn, "PINGREQ was not answered");
    let conn = connect_bridge(&mut bench, SESSION_PRESENT, &[]);
    bench.take_bridge_sent(conn);
    expect_ping_after(&mut bench, conn, 60);
}

/// This holds in both directions, with and without prefixes, and after a restart.
#[test]
fn properties_and_remaining_expiry_time_cross_the_bridge() {
    let properties = [
        Property::UserProperty("k", "1"),
        Property::ResponseTopic("answers"),
        Property::CorrelationData(&[7]),
        Property::ContentType("text"),
        Property::UserProperty("k", "2"),
    ];
    for (local, remote) in [("", ""), ("here/", "there/")] {
        for waits in [false, true] {
            let mut bench = with_bridge(|settings| {
                let rules = [
                    ("o/#", Direction::Out, Q2, local, remote),
                    ("i/#", Direction::In, Q2, local, remote),
                ];
                settings.bridges[0].rules = bridge(&rules).rules;
            });
            let mut conn = connect_and_subscribe(&mut bench, &[]);
            if waits {
                bench.cut(conn);
            }
            let a = bench.connect5("a", CLEAN, &[]);
            let out = retain(publish(&format!("{local}o/t"), "x", Q2, 1));
            bench.publish(a, with(with(out, &properties), &[message_expiry(10)]));
            if waits {
                bench.power_off_for(secs(4));
                conn = connect_bridge(&mut bench, SESSION_PRESENT, &[]);
            }
            let sent = bench.take_bridge_sent(conn);
            let [Packet::Publish(crossed)] = sent.as_slice() else { panic!("{sent:?}") };
            assert_eq!((crossed.topic.as_str(), crossed.retain), (&*format!("{remote}o/t"), true));
            let left = [message_expiry(if waits { 6 } else { 10 })];
            assert_eq!(crossed.properties, Properties::of(&properties).with(&left));
            let b = bench.connect5("b", CLEAN, &[]);
            bench.subscribe(b, "#", Q2);
            bench.take_sent(b);
            let into = publish(&format!("{remote}i/t"), "y", Q2, 9);
            bench.publish(conn, with(with(into, &[message_expiry(5)]), &properties));
            let expected = publish(&format!("{local}i/t"), "y", Q2, 2);
            bench.expect(b, [with(with(expected, &properties), &[message_expiry(5)])]);
        }
    }
}

/// The message returns to the head of the queue, and the bridge closes the connection. On the next
/// connection the message is sent as a new packet. [MQTT-4.4.0-2] It does not count as lost.
#[test]
fn message_refused_with_quota_exceeded_is_sent_again() {
    for (qos, answer) in [(Q1, puback(1)), (Q2, pubrec(1))] {
        for restart in [false, true] {
            let mut bench = with_bridge(|settings| settings.limits.max_inflight_messages = 2);
            let conn = connect_and_subscribe(&mut bench, &[]);
            // The SUBSCRIBE has used the first packet id.
            publish_out(&mut bench, qos, 1..=4);
            let sent = bench.take_sent(conn);
            assert_eq!(sent, [publish("o/t", "1", qos, 2), publish("o/t", "2", qos, 3)]);
            let mut refusal = with_reason(answer.clone(), Reason::QuotaExceeded);
            if let Packet::PubAck(ack) | Packet::PubRec(ack) = &mut refusal {
                ack.id = id(2);
            }
            bench.send(conn, with(refusal, &[Property::ReasonString("the disk is full")]));
            bench.expect_closed(conn, "the disk is full");
            bench.expect(conn, []);
            assert_eq!(bench.broker.status().refused, 0);
            if restart {
                bench.power_off_for(secs(1));
            }
            let conn = connect_bridge(&mut bench, SESSION_PRESENT, &[]);
            // First the message that was in flight, then the head of the queue.
            let first = dup(publish("o/t", "2", qos, 3));
            bench.expect(conn, [first, publish("o/t", "1", qos, 4)]);
            let complete = |bench: &mut TestBench, number: u16| {
                if qos == Q1 {
                    bench.send(conn, puback(number));
                } else {
                    bench.send(conn, pubrec(number));
                    bench.send(conn, pubcomp(number));
                }
            };
            complete(&mut bench, 4);
            complete(&mut bench, 3);
            assert_eq!(bench.take_payloads(conn), ["3", "4"]);
            assert_eq!(bench.broker.status().refused, 0);
            assert_eq!(bench.broker.status().bridges[0].sent, 2);
        }
    }
}

#[test]
fn messages_refused_with_quota_exceeded_keep_their_order() {
    let mut bench = with_bridge(|settings| settings.limits.max_inflight_messages = 1);
    let mut conn = connect_and_subscribe(&mut bench, &[]);
    publish_out(&mut bench, Q2, 1..=3);
    for number in 2..6 {
        bench.expect(conn, [publish("o/t", "1", Q2, number)]);
        bench.send(conn, with_reason(pubrec(number), Reason::QuotaExceeded));
        conn = connect_bridge(&mut bench, SESSION_PRESENT, &[]);
    }
    let mut got = Vec::new();
    for number in 6..=8 {
        got.extend(bench.take_payloads(conn));
        bench.send(conn, pubrec(number));
        bench.send(conn, pubcomp(number));
    }
    assert_eq!(got, ["1", "2", "3"]);
}

#[test]
fn message_refused_with_another_error_is_dropped() {
    for (qos, answer) in [(Q1, puback(2)), (Q2, pubrec(2))] {
        let mut bench = with_bridge(|settings| settings.limits.max_inflight_messages = 1);
        let conn = connect_and_subscribe(&mut bench, &[]);
        publish_out(&mut bench, qos, 1..=2);
        bench.take_sent(conn);
        bench.send(conn, with_reason(answer, Reason::NotAuthorized));
        bench.expect(conn, [publish("o/t", "2", qos, 3)]);
        assert_eq!(bench.dropped(DropReason::Refused), 1);
        assert!(bench.is_open(conn));
    }
}

#[test]
fn bridge_reports_the_disconnect_reason_and_dials_again() {
    let mut bench = with_bridge(|_| {});
    let conn = connect_and_subscribe(&mut bench, &[]);
    let reason_text = [Property::ReasonString("maintenance at noon")];
    bench.send(conn, with(with_reason(disconnect(), Reason::ServerShuttingDown), &reason_text));
    assert!(!bench.is_open(conn));
    let reasons = down_reasons(&bench);
    let last = reasons.last().expect("a reason");
    assert!(
        last.contains("server shutting down") && last.contains("maintenance at noon"),
        "{last}"
    );
    assert_matches!(bench.broker.status().bridges[0].state, BridgeState::Waiting { .. });
    connect_bridge(&mut bench, SESSION_PRESENT, &[]);
}

#[test]
fn a_bridge_adapts_to_what_the_remote_broker_refuses() {
    let mut bench = with_bridge(|settings| settings.bridges[0].notifications = true);
    let (conn, connect) = bench.dial();
    assert!(connect.will.is_some_and(|will| will.message.retain));
    bench.send(conn, connack(NO_SESSION, Reason::RetainNotSupported));
    let (conn, connect) = bench.dial();
    assert!(connect.will.is_some_and(|will| !will.message.retain));
    bench.send(conn, connack(NO_SESSION, Reason::UnsupportedProtocolVersion));
    assert_eq!(bench.dial().1.level, ProtocolLevel::V311);
}

#[test]
fn messages_have_the_qos_and_retain_flag_that_the_remote_broker_accepts() {
    let mut bench = with_bridge(|_| {});
    let a = bench.connect("a", CLEAN);
    bench.publish(a, retain(publish("o/x", "1", Q2, 1)));
    let most = [Property::MaximumQos(1), Property::RetainAvailable(0)];
    let conn = connect_bridge(&mut bench, NO_SESSION, &most);
    bench.take_sent(conn);
    bench.publish(a, retain(publish("o/x", "2", Q2, 2)));
    let sent = bench.take_sent(conn);
    let is_lowered = |packet: &Packet| match packet {
        Packet::Publish(publish) => publish.qos == Q1 && !publish.retain,
        _ => false,
    };
    assert!(sent.iter().any(is_lowered), "{sent:?}");
    bench.publish(a, retain(publish("o/x", "3", Q0, 0)));
    let sent = bench.take_sent(conn);
    let is_lowered = |packet: &Packet| match packet {
        Packet::Publish(publish) => publish.qos == Q0 && !publish.retain,
        _ => false,
    };
    assert!(sent.iter().any(is_lowered), "{sent:?}");
}

#[test]
fn bridge_reports_the_connack_reason_and_dials_again() {
    for reason in [Reason::NotAuthorized, Reason::ServerBusy] {
        let mut bench = with_bridge(|_| {});
        let (conn, _) = bench.dial();
        let reason_text = [Property::ReasonString("not you")];
        bench.send(conn, with(connack(NO_SESSION, reason), &reason_text));
        bench.expect_closed(conn, "not you");
        let reasons = down_reasons(&bench);
        assert!(
            reasons.last().is_some_and(|text| text.contains(&reason.to_string())),
            "{reasons:?}"
        );
        let (_, connect) = bench.dial();
        assert_eq!(connect.level, ProtocolLevel::V5);
    }
}

/// mosquitto 2.0 sends more when it resumes a session. If the bridge closed the connection, this
/// would happen again at each connect.
#[test]
fn bridge_accepts_more_messages_than_its_receive_maximum() {
    let mut bench = with_bridge(|settings| settings.limits.max_inflight_messages = 2);
    let conn = connect_and_subscribe(&mut bench, &[]);
    for number in 1..=50 {
        bench.send(conn, publish("i/t", "x", Q2, number));
        bench.expect(conn, [pubrec(number)]);
    }
    for number in 1..=50 {
        bench.send(conn, pubrel(number));
        bench.expect(conn, [pubcomp(number)]);
    }
}

/// The connection stays open.
#[test]
fn remote_broker_gets_quota_exceeded_while_the_store_fails() {
    let mut bench = with_bridge(|_| {});
    let conn = connect_and_subscribe(&mut bench, &[]);
    bench.store_fails();
    for (qos, number) in [(Q1, 1), (Q2, 2)] {
        bench.send(conn, publish("i/t", "x", qos, number));
        let sent = bench.take_sent(conn);
        let [Packet::PubAck(ack) | Packet::PubRec(ack)] = sent.as_slice() else {
            panic!("{sent:?}")
        };
        assert_eq!((ack.id, ack.reason), (id(number), Reason::QuotaExceeded));
    }
    assert!(bench.is_open(conn));
}

#[test]
fn bridge_session_survives_a_change_of_the_mqtt_version() {
    let mut bench = with_bridge(|settings| settings.bridges[0].level = ProtocolLevel::V311);
    let conn = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(conn);
    publish_out(&mut bench, Q2, 1..=2);
    assert_eq!(bench.take_payloads(conn), ["1", "2"]);
    for level in [ProtocolLevel::V5, ProtocolLevel::V311] {
        bench.power_cycle(|settings| settings.bridges[0].level = level);
        let (conn, connect) = bench.dial();
        assert_eq!((connect.level, connect.bridge), (level, level == ProtocolLevel::V311));
        bench.send(conn, connack(SESSION_PRESENT, Reason::Success));
        let repeat = |number: u16| dup(publish("o/t", &(number - 1).to_string(), Q2, number));
        bench.expect(conn, [repeat(2), repeat(3)]);
    }
}
