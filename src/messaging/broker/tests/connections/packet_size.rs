//! Tests that the broker sends no packet above a client's Maximum Packet Size, and drops such a
//! message for that client. [MQTT 5.0, sections 3.1.2.11.4 and 3.2.2.3.6]

use crate::broker::event::DropReason;
use crate::broker::tests::test_bench::*;

fn max_packet_size(bytes: usize) -> Property<'static> {
    Property::MaximumPacketSize(u32::try_from(bytes).expect("a small packet"))
}

/// The next packet is sent. [MQTT-3.1.2-24, -25]
#[test]
fn packet_that_is_one_byte_too_large_is_dropped() {
    let user = Property::UserProperty("k", "some value");
    for qos in [Q0, Q1, Q2] {
        for payload in ["", "some payload", &"long".repeat(50)] {
            for properties in [vec![], vec![user], vec![user, message_expiry(100)]] {
                let packet = with(publish("topic", payload, qos, u16::from(qos > Q0)), &properties);
                let whole = size(&packet, ProtocolLevel::V5);
                for (limit, expected) in [(whole, 1), (whole - 1, 0)] {
                    let mut bench = TestBench::new();
                    let subscriber = bench.connect5("b", CLEAN, &[max_packet_size(limit)]);
                    bench.subscribe(subscriber, "topic", Q2);
                    let publisher = bench.connect5("a", CLEAN, &[]);
                    bench.publish(publisher, packet.clone());
                    assert_eq!(
                        bench.take_sent(subscriber).len(),
                        expected,
                        "{packet:?} of {whole}"
                    );
                    assert_eq!(bench.dropped(DropReason::TooLarge), 1 - expected);
                    assert_eq!(bench.broker.status().refused, 1 - expected as u64);
                    if payload.is_empty() && properties.is_empty() {
                        continue; // There is no smaller packet.
                    }
                    bench.publish(publisher, publish("topic", "", qos, u16::from(qos > Q0)));
                    assert_eq!(bench.take_sent(subscriber).len(), 1, "the next one goes on");
                }
            }
        }
    }
}

#[test]
fn waiting_message_is_dropped_if_the_new_connection_has_a_smaller_limit() {
    for (online, restart) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut bench = TestBench::new();
        let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
        bench.subscribe(subscriber, "t", Q2);
        if !online {
            bench.cut(subscriber);
        }
        let publisher = bench.connect5("a", CLEAN, &[]);
        let large = "large ".repeat(20);
        for (number, payload) in [(1, "1"), (2, &*large), (3, "3")] {
            bench.publish(publisher, publish("t", payload, Q2, number));
        }
        if online {
            bench.cut(subscriber);
        }
        if restart {
            bench.power_off_for(secs(1));
        }
        let subscriber =
            bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER), max_packet_size(50)]);
        assert_eq!(
            bench.take_payloads(subscriber),
            ["1", "3"],
            "online {online}, restart {restart}"
        );
        assert_eq!(bench.dropped(DropReason::TooLarge), 1);
        let kept: usize =
            bench.stored.sessions.values().map(|session| session.deliveries.len()).sum();
        assert_eq!((kept, bench.stored.messages.len()), (2, 2), "the large message is deleted");
    }
}

#[test]
fn retained_messages_and_subscription_identifiers_respect_the_limit() {
    let mut bench = TestBench::new();
    let publisher = bench.connect5("a", CLEAN, &[]);
    bench.publish(publisher, retain(publish("t", "12345", Q1, 1)));
    let plain = size(&publish("t", "12345", Q1, 1), ProtocolLevel::V5);
    // The identifier 1 adds two bytes to the packet, and 200 adds three.
    for (limit, number, expected) in
        [(plain + 2, 1, 1), (plain + 1, 1, 0), (plain + 3, 200, 1), (plain + 2, 200, 0)]
    {
        let subscriber = bench.connect5("b", CLEAN, &[max_packet_size(limit)]);
        let identifier = Property::SubscriptionIdentifier(number);
        bench.subscribe5(subscriber, "t", Q1, &[identifier]);
        assert_eq!(bench.take_sent(subscriber).len(), expected, "{limit}, identifier {number}");
    }
}

#[test]
fn alias_never_makes_a_packet_too_large() {
    let plain = size(&publish("some/topic", "x", Q1, 1), ProtocolLevel::V5);
    for limit in plain - 3..plain + 6 {
        let mut bench = TestBench::new();
        let subscriber =
            bench.connect5("b", CLEAN, &[max_packet_size(limit), Property::TopicAliasMaximum(1)]);
        bench.subscribe(subscriber, "#", Q1);
        let publisher = bench.connect5("a", CLEAN, &[]);
        for number in 1..=3 {
            bench.publish(publisher, publish("some/topic", "x", Q1, number));
        }
        let sent = bench.take_sent(subscriber);
        let largest = sent.iter().map(|packet| size(packet, ProtocolLevel::V5)).max().unwrap_or(0);
        assert!(largest <= limit, "{largest} bytes sent, the limit is {limit}: {sent:?}");
        assert!(limit < plain || sent.len() == 3, "{limit}: {sent:?}");
    }
}

/// The reason code must arrive. [MQTT-3.14.2-3]
#[test]
fn reason_string_is_left_out_if_it_does_not_fit() {
    for (limit, has_text) in [(20, false), (100_000, true)] {
        let mut bench = TestBench::new();
        let publisher = bench.connect5("a", CLEAN, &[max_packet_size(limit)]);
        bench.store_fails();
        bench.send(publisher, publish("t", "x", Q1, 1));
        let sent = bench.take_sent(publisher);
        let [Packet::PubAck(ack)] = sent.as_slice() else { panic!("{sent:?}") };
        assert_eq!(ack.reason, Reason::QuotaExceeded);
        assert_eq!(ack.properties.reason_string().is_some(), has_text);
        assert!(size(&sent[0], ProtocolLevel::V5) <= limit);
    }
}

/// Its own limit is for what comes in: a client with MQTT 5 gets one byte more than a client with MQTT 3.1.1 has sent.
#[test]
fn packet_of_the_largest_size_is_passed_on() {
    let packet = publish("t", "some payload", Q1, 1);
    let mut bench = TestBench::with(|settings| {
        settings.limits.max_packet_size = size(&packet, ProtocolLevel::V311);
    });
    let subscriber = bench.connect5("b", CLEAN, &[]);
    bench.subscribe(subscriber, "t", Q1);
    let publisher = bench.connect("a", CLEAN);
    bench.publish(publisher, packet);
    assert_eq!(bench.take_payloads(subscriber), ["some payload"]);
}
