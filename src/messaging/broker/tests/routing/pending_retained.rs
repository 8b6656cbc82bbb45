//! Retained messages for a new subscription are sent as fast as the client reads.

use crate::broker::tests::test_bench::*;

const MESSAGES: usize = 150;
const PAYLOAD_BYTES: usize = 10_000;

fn payload_bytes(sent: &[Publish]) -> usize {
    sent.iter().map(|publish| publish.payload.len()).sum()
}

/// The filters overlap, so that they match 24 MB.
#[test]
fn retained_messages_are_sent_only_as_fast_as_the_client_reads() {
    // Otherwise publishers would wait too.
    let mut bench = TestBench::with(|settings| settings.limits.wait_for_subscribers = false);
    let a = bench.connect("a", CLEAN);
    let old = "x".repeat(PAYLOAD_BYTES);
    for number in 0..MESSAGES {
        bench.publish(a, retain(publish(&format!("a/b/c/{number}"), &old, Q0, 0)));
    }
    let mut filters = Vec::new();
    for first in ["a", "+"] {
        for second in ["b", "+"] {
            for third in ["c", "+"] {
                for last in ["+", "#"] {
                    filters.push(format!("{first}/{second}/{third}/{last}"));
                }
            }
        }
    }
    let wanted: Vec<_> = filters.iter().map(|filter| (filter.as_str(), Q1)).collect();
    let b = bench.connect("b", CLEAN);
    bench.send(b, subscribe(1, &wanted));
    let max_bytes = (1 << 20) + PAYLOAD_BYTES;
    let sent = bench.take_publishes(b);
    let bytes = payload_bytes(&sent);
    assert!(bytes <= max_bytes, "{bytes}");
    let mut count = sent.len();

    // A client that does not read is sent nothing. New messages wait, and each retained message is
    // sent in its newest version.
    bench.input(Input::Stalled { conn: b });
    bench.wait(secs(1));
    bench.publish(a, retain(publish("a/b/c/0", "new", Q0, 0)));
    bench.publish(a, publish("a/b/c/fence", "fence", Q1, 1));
    assert_eq!(bench.take_publishes(b), []);
    bench.input(Input::Drained { conn: b });
    let sent = bench.take_publishes(b);
    let bytes = payload_bytes(&sent);
    assert!(!sent.is_empty() && bytes <= max_bytes, "{bytes}");
    count += sent.len();
    bench.wait(secs(1));
    let sent = bench.take_publishes(b);
    let (retained, live): (Vec<_>, Vec<_>) = sent.iter().partition(|publish| publish.retain);
    assert_eq!(count + retained.len(), filters.len() * MESSAGES);
    let renewed = retained.iter().filter(|publish| publish.topic.as_str() == "a/b/c/0");
    assert!(renewed.clone().count() > 0 && renewed.clone().all(|publish| publish.payload == "new"));
    assert_eq!(live.len(), filters.len(), "one for each subscription");
    assert!(
        sent[retained.len()..].iter().all(|publish| publish.payload == "fence"),
        "new messages come after retained ones"
    );
    assert_eq!(bench.broker.deadline(), None);
}

#[test]
fn unsent_retained_messages_are_dropped_with_the_connection() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", CLEAN);
    for number in 0..2 * MESSAGES {
        let payload = "x".repeat(PAYLOAD_BYTES);
        bench.publish(a, retain(publish(&format!("t/{number}"), &payload, Q0, 0)));
    }
    let b = bench.connect("b", CLEAN);
    bench.subscribe(b, "#", Q0);
    bench.cut(b);
    assert!(bench.take_publishes(b).len() < 2 * MESSAGES);
    bench.wait(secs(1));
    bench.expect(b, []);
}
