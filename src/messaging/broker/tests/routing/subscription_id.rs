//! Tests that a delivered message has the identifiers of the subscriptions that it matches.
//! [MQTT 5.0, section 3.8.2.1.2]

use crate::broker::tests::test_bench::*;

fn subscription_id(number: u32) -> Property<'static> {
    Property::SubscriptionIdentifier(number)
}

/// A broker, a publisher, and a subscriber with these subscriptions: filter, QoS and identifier (0
/// for none). `duplicates` is `allow_duplicate_messages`.
fn subscribed(duplicates: bool, subscriptions: &[(&str, QoS, u32)]) -> (TestBench, ConnId, ConnId) {
    let mut bench =
        TestBench::with(|settings| settings.limits.allow_duplicate_messages = duplicates);
    let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    subscribe_all(&mut bench, subscriber, subscriptions);
    let publisher = bench.connect5("a", CLEAN, &[]);
    (bench, publisher, subscriber)
}

fn subscribe_all(bench: &mut TestBench, subscriber: ConnId, subscriptions: &[(&str, QoS, u32)]) {
    for (filter, qos, number) in subscriptions {
        let properties = [subscription_id(*number)];
        bench.subscribe5(subscriber, filter, *qos, if *number == 0 { &[] } else { &properties });
    }
}

/// The received copies, sorted, each with its QoS and its identifiers.
fn copies(bench: &mut TestBench, conn: ConnId) -> Vec<(QoS, Vec<u32>)> {
    let copy = |publish: Publish| {
        let ids = publish.properties.iter().filter_map(|property| match property {
            Property::SubscriptionIdentifier(number) => Some(number),
            _ => None,
        });
        let mut ids: Vec<_> = ids.collect();
        ids.sort_unstable();
        (publish.qos, ids)
    };
    let mut copies: Vec<_> = bench.take_publishes(conn).into_iter().map(copy).collect();
    copies.sort();
    copies
}

/// If each subscription gets its own copy, the copy has that identifier. [MQTT-3.3.4-3] A single
/// copy has all identifiers and the highest QoS. [MQTT-3.3.4-2, -4] Queued messages keep them over
/// a restart.
#[test]
fn copies_have_the_identifiers_of_their_subscriptions() {
    let check = |subscriptions: &[(&str, QoS, u32)],
                 separate: &[(QoS, &[u32])],
                 single: (QoS, &[u32])| {
        for (duplicates, expected) in [(true, separate), (false, &[single])] {
            for waits in [false, true] {
                let (mut bench, publisher, mut subscriber) = subscribed(duplicates, subscriptions);
                if waits {
                    bench.cut(subscriber);
                }
                bench.publish(publisher, publish("t", "x", Q2, 1));
                if waits {
                    bench.power_off_for(secs(1));
                    subscriber = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
                }
                let expected: Vec<_> =
                    expected.iter().map(|(qos, ids)| (*qos, ids.to_vec())).collect();
                let context = format!("{subscriptions:?}, {duplicates}, waits {waits}");
                assert_eq!(copies(&mut bench, subscriber), expected, "{context}");
            }
        }
    };
    // Columns: the subscriptions, the copies with `allow_duplicate_messages`, and the one copy
    // without it. A copy is its QoS and its identifiers.
    check(&[("t", Q1, 0)], &[(Q1, &[])], (Q1, &[]));
    check(&[("t", Q1, 7)], &[(Q1, &[7])], (Q1, &[7]));
    check(&[("t", Q1, 268_435_455)], &[(Q1, &[268_435_455])], (Q1, &[268_435_455]));
    check(&[("t", Q1, 7), ("#", Q2, 8)], &[(Q1, &[7]), (Q2, &[8])], (Q2, &[7, 8]));
    check(&[("t", Q1, 7), ("#", Q2, 0)], &[(Q1, &[7]), (Q2, &[])], (Q2, &[7]));
    check(&[("t", Q1, 7), ("+", Q1, 7)], &[(Q1, &[7]), (Q1, &[7])], (Q1, &[7, 7]));
    // A second SUBSCRIBE for a filter replaces the identifier. [MQTT-3.8.4-3]
    check(&[("t", Q1, 7), ("t", Q1, 9)], &[(Q1, &[9])], (Q1, &[9]));
    check(&[("t", Q1, 7), ("t", Q1, 0)], &[(Q1, &[])], (Q1, &[]));
}

#[test]
fn subscriptions_keep_their_identifiers_over_a_restart() {
    let (mut bench, _, subscriber) = subscribed(false, &[("t", Q1, 7), ("#", Q2, 8)]);
    bench.cut(subscriber);
    bench.power_off_for(secs(1));
    let subscriber = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
    let publisher = bench.connect5("a", CLEAN, &[]);
    bench.publish(publisher, publish("t", "x", Q2, 1));
    assert_eq!(copies(&mut bench, subscriber), [(Q2, vec![7, 8])]);
    bench.publish(publisher, publish("u", "x", Q2, 1));
    assert_eq!(copies(&mut bench, subscriber), [(Q2, vec![8])]);
}

#[test]
fn retained_message_has_the_identifier_of_its_subscribe() {
    for duplicates in [false, true] {
        let (mut bench, publisher, subscriber) = subscribed(duplicates, &[("#", Q1, 7)]);
        bench.publish(publisher, retain(publish("t", "x", Q1, 1)));
        bench.take_sent(subscriber);
        bench.subscribe5(subscriber, "t", Q1, &[subscription_id(8)]);
        assert_eq!(copies(&mut bench, subscriber), [(Q1, vec![8])]);
    }
}

#[test]
fn qos_0_and_shared_subscriptions_also_have_identifiers() {
    let (mut bench, publisher, subscriber) =
        subscribed(true, &[("$share/g/t", Q1, 7), ("u", Q0, 8)]);
    bench.publish(publisher, publish("t", "x", Q1, 1));
    assert_eq!(copies(&mut bench, subscriber), [(Q1, vec![7])]);
    bench.publish(publisher, publish("u", "x", Q1, 1));
    assert_eq!(copies(&mut bench, subscriber), [(Q0, vec![8])]);
}
