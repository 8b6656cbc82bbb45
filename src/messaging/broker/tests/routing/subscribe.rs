//! SUBSCRIBE with its options, and UNSUBSCRIBE. [MQTT 5.0, sections 3.8 to 3.11]

use crate::broker::tests::test_bench::*;

fn options(no_local: bool, retain_as_published: bool) -> SubscribeOptions {
    SubscribeOptions { no_local, retain_as_published, ..Q1.into() }
}

/// [MQTT-3.8.3-3]
#[test]
fn no_local_subscriber_does_not_get_its_own_messages() {
    for no_local in [false, true] {
        for restart in [false, true] {
            let mut bench = TestBench::new();
            let mut b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
            bench.subscribe5(b, "t", options(no_local, false), &[]);
            if restart {
                bench.power_off_for(secs(1));
                b = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
            }
            let a = bench.connect5("a", CLEAN, &[]);
            bench.publish(b, publish("t", "own", Q1, 1));
            bench.publish(a, publish("t", "other", Q1, 1));
            let expected: &[_] = if no_local { &["other"] } else { &["own", "other"] };
            assert_eq!(bench.take_payloads(b), expected, "restart {restart}");
        }
    }
}

#[test]
fn no_local_subscriber_does_not_get_its_own_retained_messages() {
    let mut bench = TestBench::new();
    let b = bench.connect5("b", CLEAN, &[]);
    let a = bench.connect5("a", CLEAN, &[]);
    bench.publish(b, retain(publish("t/own", "own", Q1, 1)));
    bench.publish(a, retain(publish("t/other", "other", Q1, 1)));
    bench.take_sent(b);
    bench.subscribe5(b, "t/+", options(true, false), &[]);
    assert_eq!(bench.take_payloads(b), ["other"]);
}

/// Another subscription of the same client still gets the message.
#[test]
fn no_local_applies_to_one_subscription_only() {
    for duplicates in [false, true] {
        for no_local_qos in [Q0, Q1, Q2] {
            let mut bench =
                TestBench::with(|settings| settings.limits.allow_duplicate_messages = duplicates);
            let b = bench.connect5("b", CLEAN, &[]);
            let no_local = SubscribeOptions { no_local: true, ..no_local_qos.into() };
            bench.subscribe5(b, "#", no_local, &[Property::SubscriptionIdentifier(1)]);
            bench.subscribe5(b, "t", Q1, &[Property::SubscriptionIdentifier(2)]);
            bench.publish(b, publish("t", "own", Q2, 1));
            let own = with(publish("t", "own", Q1, 1), &[Property::SubscriptionIdentifier(2)]);
            let mut sent = bench.take_sent(b);
            sent.retain(|packet| matches!(packet, Packet::Publish(_)));
            assert_eq!(sent, [own], "duplicates {duplicates}, {no_local_qos}");
        }
    }
}

/// [MQTT-3.3.1-12, -13]. Messages that answer a SUBSCRIBE always have the flag. [MQTT-3.3.1-8]
#[test]
fn retain_as_published_keeps_the_retain_flag() {
    for as_published in [false, true] {
        for restart in [false, true] {
            let mut bench = TestBench::new();
            let mut b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
            bench.subscribe5(b, "t", options(false, as_published), &[]);
            if restart {
                bench.power_off_for(secs(1));
                b = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
            }
            let a = bench.connect5("a", CLEAN, &[]);
            bench.publish(a, retain(publish("t", "kept", Q1, 1)));
            bench.publish(a, publish("t", "not", Q1, 1));
            let kept = publish("t", "kept", Q1, 1);
            let kept = if as_published { retain(kept) } else { kept };
            bench.expect(b, [kept, publish("t", "not", Q1, 2)]);
            bench.subscribe5(b, "t", options(false, as_published), &[]);
            bench.expect(b, [retain(publish("t", "kept", Q1, 3))]);
        }
    }
}

/// [MQTT-3.3.1-9 to -11]
#[test]
fn retain_handling_decides_when_retained_messages_are_sent() {
    // How many retained messages come at the first SUBSCRIBE, and at the second.
    let cases = [
        (RetainHandling::Send, [1, 1]),
        (RetainHandling::SendIfNew, [1, 0]),
        (RetainHandling::DoNotSend, [0, 0]),
    ];
    for (retain_handling, expected) in cases {
        for restart in [false, true] {
            let mut bench = TestBench::new();
            let a = bench.connect5("a", CLEAN, &[]);
            bench.publish(a, retain(publish("t", "x", Q0, 0)));
            let mut b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
            let options = SubscribeOptions { retain_handling, ..Q0.into() };
            for (round, expected) in expected.into_iter().enumerate() {
                if round == 1 && restart {
                    bench.power_off_for(secs(1));
                    b = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
                }
                bench.subscribe5(b, "t", options, &[]);
                let got = bench.take_payloads(b).len();
                assert_eq!(got, expected, "{retain_handling:?}, round {round}, restart {restart}");
            }
            // After UNSUBSCRIBE the subscription is new again.
            bench.send(b, unsubscribe(1, &["t"]));
            bench.take_sent(b);
            bench.subscribe5(b, "t", options, &[]);
            assert_eq!(
                bench.take_payloads(b).len(),
                expected[0],
                "{retain_handling:?}, restart {restart}"
            );
        }
    }
}

#[test]
fn each_filter_of_a_subscribe_has_its_own_options() {
    let mut bench = TestBench::new();
    let a = bench.connect5("a", CLEAN, &[]);
    let b = bench.connect5("b", CLEAN, &[]);
    bench.publish(a, retain(publish("t", "x", Q1, 1)));
    bench.publish(a, retain(publish("u", "x", Q1, 1)));
    let never = SubscribeOptions {
        retain_handling: RetainHandling::DoNotSend,
        retain_as_published: true,
        ..Q0.into()
    };
    bench.send(b, subscribe5(1, &[("t", never), ("u", Q1.into())], &[]));
    bench.expect(b, [suback(1, &[Some(Q0), Some(Q1)]), retain(publish("u", "x", Q1, 1))]);
    bench.publish(a, retain(publish("t", "y", Q1, 1)));
    bench.publish(a, retain(publish("u", "y", Q1, 1)));
    bench.expect(b, [retain(publish("t", "y", Q0, 0)), publish("u", "y", Q1, 2)]);
}

/// [MQTT-3.10.4-1 to -6]
#[test]
fn unsubscribe_removes_only_the_named_filters() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", KEEP_SESSION);
    bench.subscribe(a, "t/#", Q1);
    bench.subscribe(a, "t/x", Q1);
    bench.publish(a, publish("t/y", "before", Q1, 1));
    bench.send(a, unsubscribe(8, &["t/#", "none"]));
    bench.publish(a, publish("t/y", "after", Q1, 2));
    bench.publish(a, publish("t/x", "still", Q1, 3));
    bench.expect(
        a,
        [
            publish("t/y", "before", Q1, 1),
            unsuback(8, &[Reason::Success, Reason::NoSubscriptionExisted]),
            publish("t/x", "still", Q1, 2),
        ],
    );
    assert_eq!(bench.stored.sessions[&ClientId::new("a")].subscriptions.len(), 1);
}
