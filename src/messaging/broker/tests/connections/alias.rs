//! Topic aliases in both directions. [MQTT 5.0, section 3.3.2.3.4]

use crate::broker::tests::test_bench::*;

fn alias(number: u16) -> Property<'static> {
    Property::TopicAlias(number)
}

/// PUBLISH with a topic alias. An empty `topic` is left out of the packet.
fn aliased(topic: &str, number: u16, payload: &str) -> Packet {
    let packet = publish(if topic.is_empty() { "left/out" } else { topic }, payload, Q0, 0);
    let packet = with(packet, &[alias(number)]);
    if topic.is_empty() { without_topic(packet) } else { packet }
}

/// A broker, a watcher that subscribes to `#`, and an MQTT 5 client with the id `a`.
fn watcher_and_client(change: impl FnOnce(&mut Settings)) -> (TestBench, ConnId, ConnId) {
    let mut bench = TestBench::with(change);
    let watcher = bench.connect("watcher", CLEAN);
    bench.subscribe(watcher, "#", Q2);
    let publisher = bench.connect5("a", CLEAN, &[session_expiry(NEVER)]);
    (bench, watcher, publisher)
}

/// [MQTT-3.3.2-12]
#[test]
fn client_alias_stands_for_its_latest_topic() {
    let (mut bench, watcher, publisher) = watcher_and_client(|_| {});
    let check = |bench: &mut TestBench, topic: &str, number: u16, arrives_as: &str| {
        bench.send(publisher, aliased(topic, number, "x"));
        bench.expect(watcher, [publish(arrives_as, "x", Q0, 0)]);
    };
    check(&mut bench, "t/one", 1, "t/one");
    check(&mut bench, "", 1, "t/one");
    check(&mut bench, "t/ten", 10, "t/ten");
    check(&mut bench, "", 1, "t/one");
    check(&mut bench, "t/two", 1, "t/two");
    check(&mut bench, "", 1, "t/two");
    check(&mut bench, "", 10, "t/ten");
    // Two aliases may stand for one topic.
    check(&mut bench, "t/two", 2, "t/two");
    check(&mut bench, "", 2, "t/two");
    check(&mut bench, "", 1, "t/two");
}

#[test]
fn qos_2_repeat_with_an_alias_is_recognized() {
    let (mut bench, watcher, publisher) = watcher_and_client(|_| {});
    let full = with(publish("t/one", "x", Q2, 1), &[alias(1)]);
    bench.send(publisher, full.clone());
    bench.send(publisher, dup(without_topic(full)));
    bench.expect(publisher, [pubrec(1), pubrec(1)]);
    assert_eq!(bench.take_payloads(watcher), ["x"]);
}

/// [MQTT-3.3.2-8, -9]
#[test]
fn unknown_or_too_large_alias_disconnects_the_client() {
    let check = |max_topic_alias: u16, packets: &[Packet], reason: Reason| {
        let (mut bench, watcher, publisher) =
            watcher_and_client(|settings| settings.limits.max_topic_alias = max_topic_alias);
        for packet in packets {
            bench.send(publisher, packet.clone());
        }
        bench.expect_disconnect(publisher, reason);
        assert_eq!(bench.take_payloads(watcher).len(), packets.len() - 1);
    };
    check(10, &[aliased("", 1, "x")], Reason::ProtocolError);
    check(10, &[aliased("t", 1, "x"), aliased("", 2, "x")], Reason::ProtocolError);
    check(10, &[aliased("t", 10, "x"), aliased("t", 11, "x")], Reason::TopicAliasInvalid);
    check(10, &[aliased("t", u16::MAX, "x")], Reason::TopicAliasInvalid);
    check(10, &[aliased("t", 0, "x")], Reason::TopicAliasInvalid);
    check(0, &[aliased("t", 1, "x")], Reason::TopicAliasInvalid);
}

/// This also holds if the session is resumed. [MQTT-3.3.2-7]
#[test]
fn client_aliases_end_with_the_connection() {
    for takeover in [false, true] {
        let (mut bench, _, publisher) = watcher_and_client(|_| {});
        bench.send(publisher, aliased("t", 1, "x"));
        if !takeover {
            bench.cut(publisher);
        }
        let publisher = bench.connect5("a", KEEP_SESSION, &[session_expiry(NEVER)]);
        bench.send(publisher, aliased("", 1, "x"));
        bench.expect_disconnect(publisher, Reason::ProtocolError);
    }
}

/// [MQTT-3.1.2-26, -27]
#[test]
fn broker_uses_at_most_the_aliases_that_client_and_settings_allow() {
    let check = |client_max: Option<u16>, broker_max: u16, expected: usize| {
        let mut bench =
            TestBench::with(|settings| settings.limits.max_topic_alias_broker = broker_max);
        let properties: Vec<_> = client_max.map(Property::TopicAliasMaximum).into_iter().collect();
        let subscriber = bench.connect5("b", CLEAN, &properties);
        bench.subscribe(subscriber, "#", Q0);
        let publisher = bench.connect("a", CLEAN);
        let topics: Vec<_> = (0..20).map(|number| format!("topic/{number}")).collect();
        // The aliases as a client has to remember them.
        let mut topic_of_alias = std::collections::BTreeMap::new();
        for round in 0..2 {
            for topic in &topics {
                bench.publish(publisher, publish(topic, "x", Q0, 0));
                let sent = bench.take_sent(subscriber);
                let [Packet::Publish(publish)] = sent.as_slice() else { panic!("{sent:?}") };
                let number = publish.properties.topic_alias();
                if let Some(number) = number
                    && !publish.topic.is_omitted()
                {
                    topic_of_alias.insert(number, publish.topic.clone());
                }
                let resolved = if publish.topic.is_omitted() {
                    topic_of_alias.get(&number.expect("an alias")).expect("a known alias")
                } else {
                    &publish.topic
                };
                assert_eq!(resolved.as_str(), topic);
                assert!(number.is_none_or(|alias| (1..=client_max.unwrap_or(0)).contains(&alias)));
                assert!(round == 1 || !publish.topic.is_omitted());
            }
        }
        assert_eq!(topic_of_alias.len(), expected, "{client_max:?}, {broker_max}");
    };
    // Columns: the client's maximum, the broker's, and how many of 20 topics get an alias.
    check(None, 10, 0);
    check(Some(0), 10, 0);
    check(Some(3), 10, 3);
    check(Some(3), 2, 2);
    check(Some(u16::MAX), 10, 10);
    check(Some(100), 100, 20);
    check(Some(3), 0, 0);
}

/// This also holds for messages that are sent again.
#[test]
fn broker_aliases_start_again_on_a_new_connection() {
    let mut bench = TestBench::new();
    let properties = [session_expiry(NEVER), Property::TopicAliasMaximum(1)];
    let subscriber = bench.connect5("b", CLEAN, &properties);
    bench.subscribe(subscriber, "#", Q1);
    let publisher = bench.connect("a", CLEAN);
    bench.publish(publisher, publish("topic", "1", Q1, 1));
    bench.publish(publisher, publish("topic", "2", Q1, 2));
    let first = |packet| with(packet, &[alias(1)]);
    let second = |packet| without_topic(with(packet, &[alias(1)]));
    let one = publish("topic", "1", Q1, 1);
    let two = publish("topic", "2", Q1, 2);
    bench.expect(subscriber, [first(one.clone()), second(two.clone())]);
    bench.cut(subscriber);
    let subscriber = bench.connect5("b", KEEP_SESSION, &properties);
    bench.expect(subscriber, [first(dup(one.clone())), second(dup(two.clone()))]);
    bench.cut(subscriber);
    let subscriber = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
    bench.expect(subscriber, [dup(one), dup(two)]);
}

#[test]
fn packets_that_wait_for_a_commit_have_correct_aliases() {
    let mut bench = TestBench::new();
    let subscriber =
        bench.connect5("b", CLEAN, &[session_expiry(NEVER), Property::TopicAliasMaximum(1)]);
    bench.subscribe(subscriber, "#", Q1);
    let publisher = bench.connect("a", CLEAN);
    bench.hold_commits();
    bench.send(publisher, publish("topic", "1", Q1, 1));
    bench.send(publisher, publish("topic", "2", Q0, 0));
    bench.expect(subscriber, []);
    bench.commit();
    let full = with(publish("topic", "1", Q1, 1), &[alias(1)]);
    bench
        .expect(subscriber, [full, without_topic(with(publish("topic", "2", Q0, 0), &[alias(1)]))]);
}
