//! Tests which messages cross a bridge, what it remembers, and its notifications.
//! [mosquitto.conf manual, section "Configuring bridges"]

use std::collections::BTreeSet;

use crate::broker::tests::test_bench::*;
use crate::mqtt::codec::MAX_PACKET_SIZE;

/// `(pattern, direction, QoS, local prefix, remote prefix)`
type RuleFields<'a> = (&'a str, Direction, QoS, &'a str, &'a str);

fn bench_with_bridge(rules: &[RuleFields]) -> TestBench {
    TestBench::with(|settings| settings.bridges = vec![bridge(rules)])
}

/// The filters of all SUBSCRIBE packets among `packets`.
fn requested_filters(packets: &[Packet]) -> Vec<(Filter, QoS)> {
    let filters = packets.iter().filter_map(|packet| match packet {
        Packet::Subscribe(subscribe) => Some(
            subscribe
                .filters
                .iter()
                .map(|(filter, options)| (filter.clone(), options.qos))
                .collect::<Vec<_>>(),
        ),
        _ => None,
    });
    filters.flatten().collect()
}

/// Messages without an outgoing rule stay here.
#[test]
fn outgoing_messages_have_the_topic_and_qos_of_the_rule() {
    let check = |rule: RuleFields, topic: &str, qos: QoS, expected: Option<(&str, QoS)>| {
        let mut bench = bench_with_bridge(&[rule]);
        let link = bench.connect_bridge(NO_SESSION);
        bench.take_bridge_sent(link);
        let a = bench.connect("a", CLEAN);
        bench.publish(a, retain(publish(topic, "x", qos, u16::from(qos > Q0))));
        // A rule for both directions has used the first packet id for its SUBSCRIBE.
        let first = if rule.1 == Direction::Out { 1 } else { 2 };
        let id = |qos| if qos > Q0 { first } else { 0 };
        let expected = expected.map(|(topic, qos)| retain(publish(topic, "x", qos, id(qos))));
        assert_eq!(bench.take_bridge_sent(link), expected.into_iter().collect::<Vec<_>>());
    };
    // Columns: the rule, the published topic and QoS, and what the remote broker gets.
    let out = Direction::Out;
    check(("t/#", out, Q2, "", ""), "t/x", Q2, Some(("t/x", Q2)));
    check(("t/#", out, Q1, "", ""), "t/x", Q2, Some(("t/x", Q1)));
    check(("t/#", out, Q2, "", ""), "t/x", Q0, Some(("t/x", Q0)));
    check(("t/#", out, Q2, "here/", "there/"), "here/t/x", Q1, Some(("there/t/x", Q1)));
    check(("t/#", out, Q2, "here/", "there/"), "t/x", Q1, None);
    check(("t/#", Direction::In, Q2, "", ""), "t/x", Q2, None);
    check(("t/#", Direction::Both, Q2, "", ""), "t/x", Q2, Some(("t/x", Q2)));
}

/// Messages without an incoming rule are acknowledged and dropped.
#[test]
fn incoming_messages_have_the_topic_and_qos_of_the_rule() {
    let check = |rule: RuleFields, topic: &str, qos: QoS, expected: Option<(&str, QoS)>| {
        let mut bench = bench_with_bridge(&[rule]);
        let link = bench.connect_bridge(NO_SESSION);
        bench.take_bridge_sent(link);
        let a = bench.connect("a", CLEAN);
        bench.subscribe(a, "#", Q2);
        bench.publish(link, retain(publish(topic, "x", qos, u16::from(qos > Q0))));
        bench.expect(link, []);
        let retained = usize::from(expected.is_some());
        let expected = expected.map(|(topic, qos)| publish(topic, "x", qos, u16::from(qos > Q0)));
        assert_eq!(bench.take_sent(a), expected.into_iter().collect::<Vec<_>>());
        assert_eq!(bench.broker.status().retained, retained);
    };
    // Columns: the rule, the remote broker's topic and QoS, and what a local subscriber gets.
    let into = Direction::In;
    check(("t/#", into, Q2, "", ""), "t/x", Q2, Some(("t/x", Q2)));
    check(("t/#", into, Q1, "", ""), "t/x", Q2, Some(("t/x", Q1)));
    check(("t/#", into, Q2, "here/", "there/"), "there/t/x", Q2, Some(("here/t/x", Q2)));
    check(("t/#", into, Q2, "", ""), "other", Q1, None);
    check(("t/#", Direction::Out, Q2, "", ""), "t/x", Q2, None);
}

#[test]
fn rule_for_both_directions_sends_no_echo() {
    let mut bench = bench_with_bridge(&[("t", Direction::Both, Q2, "", "")]);
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    bench.publish(link, retain(publish("t", "far", Q2, 1)));
    assert_eq!(bench.take_bridge_sent(link), []);
    bench.cut(link);
    let link = bench.connect_bridge(NO_SESSION);
    assert_eq!(bench.take_bridge_sent(link), [], "no retained echo after a lost remote session");
}

#[test]
fn messages_before_the_first_connect_cross_once() {
    for (local, remote) in [("", ""), ("here/", "there/")] {
        let mut bench = bench_with_bridge(&[("t/#", Direction::Out, Q2, local, remote)]);
        let a = bench.connect("a", CLEAN);
        bench.publish(a, retain(publish(&format!("{local}t/x"), "1", Q2, 1)));
        bench.publish(a, retain(publish(&format!("{local}t/x"), "2", Q2, 1)));
        bench.publish(a, retain(publish(&format!("{local}t/y"), "3", Q2, 1)));
        let link = bench.connect_bridge(NO_SESSION);
        let expected = [("x", "1"), ("x", "2"), ("y", "3")].into_iter().zip(1..);
        let expected: Vec<_> = expected
            .map(|((topic, payload), id)| (format!("{remote}t/{topic}"), payload, id))
            .map(|(topic, payload, id)| retain(publish(&topic, payload, Q2, id)))
            .collect();
        assert_eq!(bench.take_bridge_sent(link), expected);
    }
}

/// With Session Present 1 and the same rules, the bridge repeats neither SUBSCRIBE nor retained
/// messages.
#[test]
fn resumed_bridge_session_sends_only_changes() {
    let rules = [("o", Direction::Out, Q2, "", ""), ("i", Direction::In, Q2, "", "")];
    let mut bench = bench_with_bridge(&rules);
    let a = bench.connect("a", CLEAN);
    let link = bench.connect_bridge(NO_SESSION);
    bench.publish(a, retain(publish("o", "1", Q2, 1)));
    assert_eq!(bench.take_bridge_sent(link), [retain(publish("o", "1", Q2, 2))]);
    for restart in [false, true] {
        if restart {
            bench.power_cycle(|_| {});
        } else {
            bench.cut(link);
        }
        let link = bench.connect_bridge(SESSION_PRESENT);
        let sent = bench.take_sent(link);
        assert_eq!(requested_filters(&sent), []);
        // The first packet is the bridge's notification that it is connected.
        assert_eq!(sent[1..], [dup(retain(publish("o", "1", Q2, 2)))]);
    }
    // After a change of the rules, the bridge subscribes to new filters, unsubscribes from old ones
    // and sends retained messages.
    bench.power_cycle(|settings| {
        let rules = [("o", Direction::Out, Q1, "", ""), ("j", Direction::In, Q1, "", "")];
        settings.bridges = vec![bridge(&rules)];
    });
    let link = bench.connect_bridge(SESSION_PRESENT);
    let sent = bench.take_sent(link);
    assert_eq!(requested_filters(&sent), [(filter("j"), Q1)]);
    let unsubscribes = |packet: &Packet| match packet {
        Packet::Unsubscribe(unsubscribe) => unsubscribe.filters == [filter("i")],
        _ => false,
    };
    assert!(sent.iter().any(unsubscribes));
    // An old filter counts as removed only after UNSUBACK.
    bench.cut(link);
    let link = bench.connect_bridge(SESSION_PRESENT);
    let sent = bench.take_sent(link);
    let number = sent.iter().find_map(|packet| match packet {
        Packet::Unsubscribe(unsubscribe) => Some(unsubscribe.id),
        _ => None,
    });
    let number = number.expect("asked again");
    bench.send(link, unsuback(number.get(), &[Reason::Success]));
    bench.take_bridge_sent(link);
    bench.cut(link);
    let link = bench.connect_bridge(SESSION_PRESENT);
    assert!(!bench.take_sent(link).iter().any(unsubscribes));
}

/// The remote broker sends its retained messages for each SUBSCRIBE. [MQTT-3.8.4-3]
#[test]
fn a_changed_prefix_subscribes_again_until_that_is_granted() {
    for (old, new) in [("a/", ""), ("", "a/"), ("a/", "b/")] {
        let mut bench = bench_with_bridge(&[("i", Direction::In, Q2, old, "")]);
        let link = bench.connect_bridge(NO_SESSION);
        bench.take_bridge_sent(link);
        bench.power_cycle(|settings| {
            settings.bridges = vec![bridge(&[("i", Direction::In, Q2, new, "")])];
        });
        let link = bench.connect_bridge(SESSION_PRESENT);
        assert_eq!(requested_filters(&bench.take_sent(link)), [(filter("i"), Q2)]);

        bench.power_cycle(|_| {});
        let link = bench.connect_bridge(SESSION_PRESENT);
        assert_eq!(requested_filters(&bench.take_sent(link)), [(filter("i"), Q2)]);
        bench.cut(link);
        let link = bench.connect_bridge(SESSION_PRESENT);
        bench.take_bridge_sent(link);
        bench.cut(link);
        let link = bench.connect_bridge(SESSION_PRESENT);
        assert_eq!(requested_filters(&bench.take_sent(link)), []);
    }
}

#[test]
fn a_rule_that_changes_back_before_the_next_connection_sends_what_it_has_missed() {
    let set_direction = |direction| {
        move |settings: &mut Settings| {
            settings.bridges = vec![bridge(&[("o", direction, Q0, "", "")])];
        }
    };
    let mut bench = TestBench::with(set_direction(Direction::Out));
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    bench.power_cycle(set_direction(Direction::In));
    let a = bench.connect("a", CLEAN);
    bench.publish(a, retain(publish("o", "1", Q1, 1)));
    bench.power_cycle(set_direction(Direction::Out));
    let link = bench.connect_bridge(SESSION_PRESENT);
    assert!(bench.take_bridge_sent(link).contains(&retain(publish("o", "1", Q0, 0))));
}

/// Mosquitto does so at each connection. [mosquitto.conf manual, `bridge_attempt_unsubscribe`]
#[test]
fn a_bridge_without_memory_unsubscribes_from_what_only_goes_out() {
    let rules = [("o", Direction::Out, Q2, "", ""), ("i", Direction::In, Q2, "", "")];
    for session_present in [false, true] {
        let mut bench = bench_with_bridge(&rules);
        let link = bench.connect_bridge(session_present);
        let unsubscribes = |packet: &Packet| match packet {
            Packet::Unsubscribe(unsubscribe) => unsubscribe.filters == [filter("o")],
            _ => false,
        };
        assert_eq!(bench.take_sent(link).iter().any(unsubscribes), session_present);
    }
}

/// The subscription has the higher QoS.
#[test]
fn same_filter_in_two_rules_is_one_subscription() {
    let rules = [("i", Direction::In, Q1, "", ""), ("", Direction::Both, Q2, "x", "i")];
    let mut bench = bench_with_bridge(&rules);
    let link = bench.connect_bridge(NO_SESSION);
    let sent = bench.take_sent(link);
    assert_eq!(requested_filters(&sent), [(filter("i"), Q2)]);
    let number = sent.iter().find_map(|packet| match packet {
        Packet::Subscribe(subscribe) => Some(subscribe.id),
        _ => None,
    });
    bench.send(link, suback(number.expect("a SUBSCRIBE").get(), &[Some(Q2)]));
    bench.cut(link);
    let link = bench.connect_bridge(SESSION_PRESENT);
    assert_eq!(requested_filters(&bench.take_sent(link)), []);
}

/// Session Present is 0. Messages with a PUBREC are finished, the others are sent as new.
#[test]
fn lost_remote_session_is_rebuilt() {
    let rules = [("o/#", Direction::Out, Q2, "", ""), ("i", Direction::In, Q2, "", "")];
    let mut bench = bench_with_bridge(&rules);
    let a = bench.connect("a", CLEAN);
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    for number in 1..=2 {
        bench.publish(a, publish("o/x", &number.to_string(), Q2, number));
    }
    let first = bench.take_bridge_sent(link);
    let [Packet::Publish(one), Packet::Publish(two)] = first.as_slice() else {
        panic!("{first:?}")
    };
    bench.send(link, Packet::PubRec(one.packet_id.expect("QoS 2").into()));
    bench.send(link, publish("i", "in", Q2, 7));
    bench.cut(link);
    let link = bench.connect_bridge(NO_SESSION);
    let sent = bench.take_sent(link);
    assert!(sent.contains(&Packet::Publish(two.clone())), "{sent:?}");
    assert_eq!(requested_filters(&sent), [(filter("i"), Q2)]);
    assert!(!sent.iter().any(|packet| matches!(packet, Packet::PubRel(_))));
    // Two outgoing messages and one incoming message were unfinished.
    let forgot = Event::RemoteForgot { bridge: "link".to_owned(), in_flight: 3 };
    assert!(bench.events.contains(&forgot), "{:?}", bench.events);
    // The old packet ids are forgotten: the same id with the same content is a new message.
    bench.subscribe(a, "i", Q0);
    bench.send(link, publish("i", "in", Q2, 7));
    bench.expect(a, [publish("i", "in", Q0, 0)]);
}

#[test]
fn retained_messages_dropped_by_a_full_queue_are_sent_at_the_next_connect() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.max_queued_for_bridge = 1;
        settings.limits.queue_qos0_messages = true;
        settings.bridges = vec![bridge(&[("t/#", Direction::Out, Q2, "", "")])];
    });
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    bench.cut(link);
    let a = bench.connect("a", CLEAN);
    for number in 0..5 {
        bench.publish(a, retain(publish(&format!("t/{number}"), "x", Q0, 0)));
    }
    // A bridge's queue drops messages at twice its limit, so two of the five fit.
    assert_eq!(bench.broker.status().refused, 3);
    let link = bench.connect_bridge(SESSION_PRESENT);
    let sent = bench.take_publishes(link);
    let topics: Vec<_> = sent.iter().map(|publish| publish.topic.as_str()).collect();
    // The first one is the notification of the bridge.
    assert!(topics.ends_with(&["t/0", "t/1", "t/2", "t/3", "t/4"]), "{topics:?}");
}

/// A remote bridge does not subscribe again, so the broker that dropped the messages sends them.
#[test]
fn remote_bridge_gets_retained_messages_that_a_full_queue_dropped() {
    for restart in [false, true] {
        let mut bench = TestBench::with(|settings| {
            settings.limits.max_queued_for_bridge = 1;
            settings.limits.queue_qos0_messages = true;
        });
        let far = || Connect { bridge: true, ..connect("far", KEEP_SESSION) };
        let conn = bench.send_connect(far());
        bench.subscribe(conn, "t/#", Q1);
        bench.cut(conn);
        let a = bench.connect("a", CLEAN);
        for number in 0..5 {
            bench.publish(a, retain(publish(&format!("t/{number}"), "x", Q0, 0)));
        }
        if restart {
            bench.power_cycle(|_| {});
        }
        let conn = bench.send_connect(far());
        let sent = bench.take_publishes(conn);
        let topics: BTreeSet<_> = sent.iter().map(|publish| publish.topic.as_str()).collect();
        assert!(topics.into_iter().eq(["t/0", "t/1", "t/2", "t/3", "t/4"]));
        bench.cut(conn);
        let conn = bench.send_connect(far());
        assert!(bench.take_sent(conn).len() <= 6, "they are sent only once");
    }
}

#[test]
fn bridge_options_are_applied() {
    let mut bench = TestBench::with(|settings| {
        let mut bridge = bridge(&[("t", Direction::Out, Q2, "", "")]);
        bridge.outgoing_retain = false;
        bridge.cleansession = true;
        bridge.local_cleansession = true;
        bridge.try_private = false;
        bridge.notifications_local_only = true;
        bridge.keepalive_interval = secs(30);
        bridge.remote_username = Some("u".to_owned());
        settings.bridges = vec![bridge];
    });
    let a = bench.connect("a", CLEAN);
    bench.publish(a, publish("t", "lost", Q2, 1));
    bench.publish(a, retain(publish("t", "kept", Q2, 1)));
    let (link, connect) = bench.dial();
    assert!(connect.clean_start && !connect.bridge && connect.will.is_none());
    assert_eq!((connect.keep_alive_s, connect.username.as_deref()), (30, Some("u")));
    assert_eq!(connect.client_id.as_str(), "host.link");
    bench.send(link, connack(NO_SESSION, Reason::Success));
    bench.expect(link, [publish("t", "kept", Q2, 1)]);
    assert!(bench.stored.sessions.is_empty());
}

#[test]
fn bridge_publishes_its_state_at_both_brokers() {
    let state = "$SYS/broker/connection/host.link/state";
    let mut bench = bench_with_bridge(&[("t", Direction::Out, Q2, "", "")]);
    let a = bench.connect("a", CLEAN);
    bench.subscribe(a, "$SYS/#", Q0);
    bench.expect(a, [retain(publish(state, "0", Q0, 0))]);
    let (link, connect) = bench.dial();
    assert_eq!(connect.will, Some(message(state, "0", Q1, true).into()));
    bench.send(link, connack(NO_SESSION, Reason::Success));
    bench.expect(link, [retain(publish(state, "1", Q0, 0))]);
    bench.expect(a, [publish(state, "1", Q0, 0)]);
    bench.cut(link);
    bench.expect(a, [publish(state, "0", Q0, 0)]);
}

/// A granted subscription tells the bridge that it had a session.
#[test]
fn lost_remote_session_is_reported_after_a_full_queue() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.max_queued_for_bridge = 1;
        settings.limits.queue_qos0_messages = true;
        let rules = [("o", Direction::Out, Q2, "", ""), ("i", Direction::In, Q2, "", "")];
        settings.bridges = vec![bridge(&rules)];
    });
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    bench.cut(link);
    let a = bench.connect("a", CLEAN);
    for _ in 0..3 {
        bench.publish(a, retain(publish("o", "x", Q0, 0)));
    }
    assert_eq!(bench.broker.status().refused, 1);
    bench.connect_bridge(NO_SESSION);
    assert!(bench.events.iter().any(|event| matches!(event, Event::RemoteForgot { .. })));
}

/// Later messages still cross the bridge.
#[test]
fn message_that_is_too_long_with_its_prefix_is_refused() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.max_packet_size = usize::MAX;
        settings.bridges = vec![bridge(&[("#", Direction::Out, Q1, "", "a/long/prefix/")])];
    });
    let conn = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(conn);
    let a = bench.connect("a", CLEAN);
    let Packet::Publish(largest) = publish("t", "", Q1, 1) else { unreachable!("a PUBLISH") };
    let payload = vec![0; MAX_PACKET_SIZE - 10].into();
    bench.send(a, Packet::Publish(Publish { payload, ..largest }));
    bench.expect(a, [puback(1)]);
    bench.expect(conn, []);
    assert_eq!(bench.broker.status().refused, 1);
    bench.publish(a, publish("t", "x", Q1, 2));
    bench.expect(conn, [publish("a/long/prefix/t", "x", Q1, 1)]);
}
