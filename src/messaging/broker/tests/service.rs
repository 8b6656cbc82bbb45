//! Tests a broker that imitates a public MQTT service: it must refuse, disconnect or drop as the
//! service's file in `access/services` says.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::test_bench::*;
use crate::broker::access::service::{self, AsService};

/// A broker that imitates the service `id` for the client `limited`, and closes the connection of
/// the client `cut` at once. Other clients have no limits.
fn bench(id: &str) -> TestBench {
    let service = service::all().find(|service| service.id == id).expect("a service");
    let clients = [("limited", None), ("cut", Some("a reason"))];
    let clients = clients.map(|(id, why)| (ClientId::new(id), why.map(str::to_owned)));
    let clients = BTreeMap::from(clients);
    TestBench::with(|settings| settings.service = Some(Arc::new(AsService { service, clients })))
}

/// The CONNECT of the client `limited`, with a user name, as `change` adjusts it.
fn login(change: impl FnOnce(&mut Connect)) -> Connect {
    let mut connect = connect("limited", CLEAN);
    connect.username = Some("ann".to_owned());
    change(&mut connect);
    connect
}

#[test]
fn connections_that_a_service_does_not_accept() {
    let check = |id: &str, connect: Connect, answer: Option<Reason>| {
        let mut bench = bench(id);
        let conn = bench.send_connect(connect);
        let answer = answer.map(|reason| connack(NO_SESSION, reason));
        assert_eq!(bench.take_sent(conn), answer.into_iter().collect::<Vec<_>>(), "{id}");
    };
    let refused = Some(Reason::UnsupportedProtocolVersion);
    let accepted = Some(Reason::Success);
    let lacks_login = Some(Reason::BadUserNameOrPassword);
    // The last column is the reason in CONNACK; `None` means that no CONNACK comes.
    check("azure-iot-hub", login(|_| {}), accepted);
    check("azure-iot-hub", login(|connect| connect.username = None), lacks_login);
    check("azure-iot-hub", login(|connect| connect.bridge = true), refused);
    check("rabbitmq", login(|connect| connect.bridge = true), None);
    let will = |topic| Some(message(topic, "0", Q1, true).into());
    check("aws-iot-core", login(|connect| connect.will = will("$SYS/x")), None);
    check("aws-iot-core", login(|connect| connect.will = will("x")), accepted);
    check("aws-iot-core", login(|connect| connect.client_id = ClientId::new("cut")), None);
    check("hivemq-cloud", connect("other", CLEAN), accepted);
}

#[test]
fn messages_that_a_service_does_not_accept() {
    let check = |id: &str, packet: Packet, answer: &[Packet], is_open: bool, arrives: bool| {
        let mut bench = bench(id);
        let reader = bench.connect("reader", CLEAN);
        bench.subscribe(reader, "#", Q0);
        let conn = bench.send_connect(login(|_| {}));
        bench.take_sent(conn);
        bench.send(conn, packet.clone());
        assert_eq!(bench.take_sent(conn), answer, "{id}: {packet:?}");
        let found = (bench.is_open(conn), !bench.take_sent(reader).is_empty());
        assert_eq!(found, (is_open, arrives), "{id}: {packet:?}");
    };
    let events = "devices/limited/messages/events/a";
    // Columns: service, message, answer, whether the connection stays open, whether it arrives.
    check("azure-iot-hub", publish(events, "x", Q1, 1), &[puback(1)], true, true);
    check("azure-iot-hub", publish("a", "x", Q1, 1), &[], false, false);
    check("azure-iot-hub", publish("devices/b/messages/events/a", "x", Q1, 1), &[], false, false);
    check("thingsboard", publish("a", "x", Q1, 1), &[puback(1)], true, false);
    check("aws-iot-core", publish("a", "x", Q2, 1), &[], true, false);
    check("aws-iot-core", publish("a", &"x".repeat(200_000), Q1, 1), &[], false, false);
    check("rabbitmq", publish("a", "x", Q2, 1), &[pubrec(1)], true, true);
}

#[test]
fn a_service_never_acknowledges_what_is_above_its_rate() {
    let mut bench = bench("aws-iot-core");
    let conn = bench.send_connect(login(|_| {}));
    bench.take_sent(conn);
    let mut acknowledged = |from: u16| {
        (from..from + 150).for_each(|number| bench.send(conn, publish("a", "x", Q1, number)));
        bench.wait(secs(1));
        bench.take_sent(conn).len()
    };
    // In each of two seconds, 100 of 150 messages are acknowledged.
    assert_eq!((acknowledged(1), acknowledged(201)), (100, 100));
}

#[test]
fn subscriptions_that_a_service_does_not_accept() {
    let check = |service: &str, filter: &str, qos: QoS, expected: Reason| {
        let mut bench = bench(service);
        let conn = bench.send_connect(login(|_| {}));
        bench.take_sent(conn);
        bench.send(conn, subscribe(1, &[(filter, qos)]));
        bench.expect(conn, [Packet::SubAck(FilterAck::new(id(1), vec![expected]))]);
    };
    check("azure-iot-hub", "devices/limited/messages/devicebound/#", Q2, Reason::GrantedQos1);
    check("azure-iot-hub", "#", Q1, Reason::NotAuthorized);
    check("aws-iot-core", "a/#", Q1, Reason::GrantedQos1);
    check("aws-iot-core", "a/#", Q2, Reason::NotAuthorized);
}

#[test]
fn retained_messages_at_services() {
    let check = |id: &str, topic: &str, filter: &str, expected: usize| {
        let mut bench = bench(id);
        let conn = bench.send_connect(login(|_| {}));
        bench.send(conn, retain(publish(topic, "x", Q0, 0)));
        bench.take_sent(conn);
        bench.send(conn, subscribe(1, &[(filter, Q0)]));
        assert_eq!(bench.take_sent(conn).len() - 1, expected, "{id} {filter}");
    };
    // Columns: service, retained topic, filter, and how many messages follow the SUBACK.
    check("thingsboard", "v1/gateway/rpc", "v1/gateway/rpc", 1);
    check("aws-iot-core", "a", "#", 0);
    check("aws-iot-core", "a", "a", 1);
}

#[test]
fn the_topics_and_payloads_of_services() {
    for (id, topic, payload, arrives) in [
        ("aws-iot-core", "1/2/3/4/5/6/7/8", "x", Some("1/2/3/4/5/6/7/8")),
        ("aws-iot-core", "1/2/3/4/5/6/7/8/9", "x", None),
        ("thingsboard", "v2/t", "{}", Some("v2/t")),
        ("thingsboard", "v2/t", "warm", None),
        ("rabbitmq", "a.b", "x", Some("a/b")),
    ] {
        let mut bench = bench(id);
        let reader = bench.connect("reader", CLEAN);
        bench.subscribe(reader, "#", Q0);
        let conn = bench.send_connect(login(|connect| connect.password = Some("secret".into())));
        bench.send(conn, publish(topic, payload, Q0, 0));
        assert_eq!(bench.take_publishes(reader).first().map(|first| first.topic.as_str()), arrives);
        assert_eq!(bench.is_open(conn), arrives.is_some(), "{topic}");
    }
}
