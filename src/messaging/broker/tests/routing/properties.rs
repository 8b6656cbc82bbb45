//! Properties that are forwarded with a message, and requests with their responses. [MQTT 5.0,
//! sections 3.3.2.3 and 4.10]

use crate::broker::tests::test_bench::*;
use crate::mqtt::codec;

/// Properties that subscribers must get in this order.
const FORWARDED: &[Property] = &[
    Property::UserProperty("k", "1"),
    Property::ContentType("text/plain"),
    Property::UserProperty("k", "2"),
    Property::CorrelationData(&[0, 1, 255]),
    Property::UserProperty("a", ""),
    Property::ResponseTopic("answers/here"),
    Property::PayloadFormatIndicator(1),
    Property::UserProperty("k", "1"),
];

/// What a client of this MQTT version reads.
fn encode_and_decode(packets: &[Packet], level: ProtocolLevel) -> Vec<Packet> {
    let mut bytes = bytes::BytesMut::new();
    for packet in packets {
        codec::write(packet, level, &mut bytes);
    }
    let mut read = Vec::new();
    while let Some(packet) =
        codec::Reader::new(level, usize::MAX).read(&mut bytes).expect("good packets")
    {
        read.push(packet);
    }
    read
}

/// They are complete and in order on every path of a message.
/// [MQTT-3.3.2-4, -15, -16, -17, -18, -20]
#[test]
fn properties_reach_only_mqtt_5_subscribers() {
    for qos in [Q0, Q1, Q2] {
        for level in [ProtocolLevel::V5, ProtocolLevel::V311] {
            // The message is delivered at once, from a queue, from a queue after a restart, as a
            // retained message (also after a restart), or a second time for lack of an answer.
            for path in ["live", "waits", "restart", "retained", "retained, restart", "again"] {
                let mut bench =
                    TestBench::with(|settings| settings.limits.queue_qos0_messages = true);
                let expiry: &[_] =
                    if level == ProtocolLevel::V5 { &[session_expiry(NEVER)] } else { &[] };
                let connect_subscriber = |bench: &mut TestBench| {
                    let conn = bench
                        .send_connect(Connect { level, ..connect5("b", KEEP_SESSION, expiry) });
                    bench.expect_accepted(conn);
                    conn
                };
                let mut subscriber = connect_subscriber(&mut bench);
                let retained = path.starts_with("retained");
                if !retained {
                    bench.subscribe(subscriber, "t", Q2);
                }
                let away = ["waits", "restart"].contains(&path);
                if away {
                    bench.cut(subscriber);
                }
                let publisher = bench.connect5("a", CLEAN, &[]);
                let not_forwarded = [Property::TopicAlias(3)];
                let plain = publish("t", "x", qos, u16::from(qos > Q0));
                let sent = with(with(plain.clone(), &not_forwarded), FORWARDED);
                bench.publish(publisher, if retained { retain(sent) } else { sent });
                if path.ends_with("restart") {
                    bench.power_off_for(secs(1));
                }
                if path == "again" {
                    bench.take_sent(subscriber);
                }
                if away || path.ends_with("restart") || path == "again" {
                    subscriber = connect_subscriber(&mut bench);
                }
                if retained {
                    bench.subscribe(subscriber, "t", Q2);
                }
                let got = encode_and_decode(&bench.take_sent(subscriber), level);
                let whole = if level == ProtocolLevel::V5 { with(plain, FORWARDED) } else { plain };
                let expected = match path {
                    "again" if qos == Q0 => vec![],
                    "again" => vec![dup(whole)],
                    _ if retained => vec![retain(whole)],
                    _ => vec![whole],
                };
                assert_eq!(got, expected, "{path}, {qos}, {level:?}");
            }
        }
    }
}

#[test]
fn properties_count_for_max_queued_bytes() {
    let long = "v".repeat(1000);
    let change = |bytes| {
        move |settings: &mut Settings| {
            settings.limits.max_queued_bytes = bytes;
        }
    };
    for (bytes, kept) in [(1000, 0), (1100, 1)] {
        let mut bench = TestBench::with(change(bytes));
        let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
        bench.subscribe(subscriber, "t", Q1);
        bench.cut(subscriber);
        let publisher = bench.connect5("a", CLEAN, &[]);
        let packet = publish("t", "x", Q1, 1);
        bench.publish(publisher, with(packet, &[Property::UserProperty("k", &long)]));
        assert_eq!(bench.stored.messages.len(), kept);
    }
}

#[test]
fn response_reaches_the_requester_with_its_correlation_data() {
    let mut bench = TestBench::new();
    let requester = bench.connect5("requester", CLEAN, &[Property::RequestResponseInformation(1)]);
    bench.subscribe(requester, "answers/requester", Q1);
    let responder = bench.connect5("responder", CLEAN, &[]);
    bench.subscribe(responder, "questions", Q1);
    let mut numbers = Vec::new();
    for number in [b"1", b"2"] {
        let about =
            [Property::ResponseTopic("answers/requester"), Property::CorrelationData(number)];
        bench.publish(requester, with(publish("questions", "what?", Q1, 1), &about));
        let sent = bench.take_sent(responder);
        let [Packet::Publish(question)] = sent.as_slice() else { panic!("{sent:?}") };
        let mut response_topic = None;
        let mut correlation_data = Vec::new();
        for property in question.properties.iter() {
            match property {
                Property::ResponseTopic(topic) => response_topic = Some(topic.to_owned()),
                Property::CorrelationData(data) => correlation_data = data.to_vec(),
                other => panic!("{other:?}"),
            }
        }
        let answer = publish(&response_topic.expect("a topic"), "that", Q1, 1);
        bench.publish(responder, with(answer, &[Property::CorrelationData(&correlation_data)]));
        let sent = bench.take_sent(requester);
        let [Packet::Publish(answer)] = sent.as_slice() else { panic!("{sent:?}") };
        assert_eq!(answer.topic.as_str(), "answers/requester");
        numbers.push(answer.properties.clone());
    }
    let expected = [b"1", b"2"].map(|data| Properties::of(&[Property::CorrelationData(data)]));
    assert_eq!(numbers, expected);
}
