//! Tests a broker's HTTP interface (`protocol http_api`) with raw requests over TCP: publishing,
//! logins, errors, status pages and limits.
//!
//! `ask`, `get` and `post` return the status and the body of the response. A [`Client`] at the MQTT
//! port sees what was published.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::client::{Client, soon};
use crate::broker::access::Access;
use crate::broker::acl::{Acl, Permission, Rule};
use crate::broker::password::PasswordHash;
use crate::broker::transport::Protocol;
use crate::broker::{AccessRules, Address, BridgeSettings, Settings, Transport};
use crate::mqtt::{ClientId, Filter, Packet, QoS};
use crate::net::bind;
use crate::net::{
    BrokerHandle, CableListener, Observer, SharedCable, StartOptions, Target, Translator,
};

const HTTP: Transport = Transport { protocol: Protocol::Http, tls: None };

/// Starts a broker on two free ports: the first for MQTT, the second for HTTP.
fn start_broker(settings: Settings, name: &str) -> BrokerHandle {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let listeners = vec![bind(any).expect("a port"), bind(any).expect("a port")];
    let ports = listeners.iter().map(|listener| listener.local_addr().expect("a port").port());
    let transports = [Transport::default(), HTTP];
    let all: Vec<_> = ports.zip(&transports).collect();
    let translators =
        Translator::for_listeners(&all, &[].into(), None, &settings, false).expect("no files");
    let start = StartOptions { translators, ..StartOptions::in_memory(name, settings, listeners) };
    BrokerHandle::start(start).expect("a broker")
}

/// Sends a request, and returns the status and the body.
async fn ask(to: SocketAddr, head: &str, body: &str) -> (u16, String) {
    let mut stream = soon(TcpStream::connect(to)).await.expect("a listener");
    let length = body.len();
    let request = format!(
        "{head}\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    soon(stream.write_all(request.as_bytes())).await.expect("it reads");
    let mut answer = String::new();
    soon(stream.read_to_string(&mut answer)).await.expect("an answer");
    let status = answer.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
    (status, answer.split_once("\r\n\r\n").expect("a body").1.to_owned())
}

pub(super) async fn get(to: SocketAddr, path: &str) -> (u16, String) {
    ask(to, &format!("GET {path} HTTP/1.1"), "").await
}

/// Sends this JSON to `/publish`.
async fn post(to: SocketAddr, publication: &Value) -> (u16, String) {
    let head = "POST /publish HTTP/1.1\r\nContent-Type: application/json";
    ask(to, head, &publication.to_string()).await
}

/// The topic, the payload, the QoS and the retain flag of the next PUBLISH.
async fn next_message(client: &mut Client) -> (String, String, QoS, bool) {
    let Packet::Publish(publish) = client.next().await else { panic!("no PUBLISH") };
    let payload = String::from_utf8(publish.payload.to_vec()).expect("text");
    (publish.topic.as_str().to_owned(), payload, publish.qos, publish.retain)
}

#[tokio::test]
async fn a_request_publishes_a_message() {
    let broker = start_broker(Settings::default(), "one");
    let [mqtt, http] = broker.addresses() else { panic!("two listeners") };
    let (mut subscriber, _) = Client::connect(*mqtt, "subscriber").await;
    subscriber.subscribe("#", QoS::ExactlyOnce).await;
    let check = async |subscriber: &mut Client, publication, payload: &str, qos| {
        let (status, body) = post(*http, &publication).await;
        let expected =
            r#"{"published":true,"status":"success","message":"the message is published"}"#;
        assert_eq!((status, body.as_str()), (200, expected));
        let expected = ("a/b".to_owned(), payload.to_owned(), qos, false);
        assert_eq!(next_message(subscriber).await, expected);
    };
    let text = json!({ "topic": "a/b", "payload": "x" });
    check(&mut subscriber, text, "x", QoS::AtLeastOnce).await;
    let object = json!({ "topic": "a/b", "payload": { "sensor_2": false }, "qos": 2 });
    check(&mut subscriber, object, "{\"sensor_2\":false}", QoS::ExactlyOnce).await;
    check(&mut subscriber, json!({ "topic": "a/b", "qos": 0 }), "", QoS::AtMostOnce).await;
    let unset =
        json!({ "topic": "a/b", "payload": 1.5, "qos": null, "retained": null, "broker": null });
    check(&mut subscriber, unset, "1.5", QoS::AtLeastOnce).await;
    let more =
        json!({ "topic": "a/b", "payload": "x", "timestamp": "noon", "pos": [1, { "y": 2 }] });
    check(&mut subscriber, more, "x", QoS::AtLeastOnce).await;
    // The retain flag has two spellings, and both values of `broker` mean this broker. The key also
    // serves as the topic and the client id.
    for (key, broker) in [("retain", "internal"), ("retained", "")] {
        let publication = json!({ "topic": key, "payload": "x", key: true, "broker": broker });
        assert_eq!(post(*http, &publication).await.0, 200);
        let (mut late, _) = Client::connect(*mqtt, key).await;
        late.subscribe(key, QoS::AtMostOnce).await;
        assert_eq!(
            next_message(&mut late).await,
            (key.to_owned(), "x".to_owned(), QoS::AtMostOnce, true)
        );
    }
    soon(broker.stop()).await.expect("a clean stop");
}

#[tokio::test]
async fn a_wrong_request_is_told_what_to_do() {
    let broker = start_broker(Settings::default(), "one");
    let http = broker.addresses()[1];
    let check = async |answer: (u16, String), status, text: &str| {
        assert!(answer.0 == status && answer.1.contains(text), "{answer:?}");
        let body: Value = serde_json::from_str(&answer.1).expect("JSON");
        assert!(body["status"] == "error" && body["message"] == body["error"], "{body}");
    };
    let plain = ask(http, "POST /publish HTTP/1.1", "{}").await;
    check(plain, 415, "curl --json").await;
    check(post(http, &json!({ "topic": "a/#" })).await, 400, "must not contain + or #").await;
    check(post(http, &json!({ "topic": "a", "qos": 3 })).await, 400, "`qos` must be 0, 1 or 2")
        .await;
    check(post(http, &json!({ "topic": "a", "Payload": 1 })).await, 422, "Payload").await;
    check(post(http, &json!({ "topic": "a", "message": "x" })).await, 422, "`message`").await;
    for key in ["QoS", "retian", "Retained", "brokers"] {
        check(post(http, &json!({ "topic": "a", "payload": "x", key: 1 })).await, 422, key).await;
    }
    let bridge = json!({ "topic": "a", "broker": "cloud" });
    check(post(http, &bridge).await, 404, "no bridge named cloud: this broker has none").await;
    let large = json!({ "topic": "a", "payload": "x".repeat(2_000_000) });
    check(post(http, &large).await, 413, "").await;
    check(post(http, &json!({ "topic": "$SYS/a", "qos": 0 })).await, 403, "$SYS/a").await;
    check(get(http, "/other").await, 404, "/openapi.json").await;
    check(ask(http, "POST /api/other HTTP/1.1", "").await, 405, "POST").await;
    soon(broker.stop()).await.expect("a clean stop");
}

#[tokio::test]
async fn a_request_has_the_rights_of_its_user() {
    // What mosquitto_passwd writes for `secret`.
    let hash = "$7$101$sBVOStOoHxalErm3$+c5Qnpfe+vdJSp4FrypjhQT0aPcTvYr/ZVKXQ6SBc1hpJBvUE00aNZpn\
                SnSlp3gV+A+bzE7ot2029t9TuNXXQg==";
    let users = [("web".to_owned(), PasswordHash::parse(hash).expect("a hash"))].into();
    let rule =
        Rule { permission: Permission::Write, filter: Filter::parse("a").expect("a filter") };
    let acl = Acl { users: [("web".to_owned(), vec![rule])].into(), ..Acl::default() };
    let access = Access { allow_anonymous: false, users: Some(users), acl: Some(acl) };
    let access = Arc::new(AccessRules { common: access, ..AccessRules::default() });
    let broker = start_broker(Settings { access, ..Settings::default() }, "one");
    let http = broker.addresses()[1];
    let publish = async |login: &str, topic: &str, qos| {
        let head = format!("POST /publish HTTP/1.1\r\nContent-Type: application/json{login}");
        ask(http, &head, &json!({ "topic": topic, "qos": qos }).to_string()).await.0
    };
    let key = "\r\nAuthorization: Bearer web:secret";
    assert_eq!(publish("", "a", 1).await, 401);
    assert_eq!(publish("\r\nAuthorization: Bearer web:wrong", "a", 1).await, 401);
    let long = format!("\r\nAuthorization: Bearer {}:x", "a".repeat(70_000));
    assert_eq!(publish(&long, "a", 1).await, 401);
    for qos in 0..3 {
        assert_eq!(publish(key, "a", qos).await, 200);
        assert_eq!(publish(key, "b", qos).await, 403);
    }
    assert_eq!(get(http, "/api/v1/listeners").await.0, 401);
    assert_eq!(get(http, "/healthz").await.0, 200);
    soon(broker.stop()).await.expect("a clean stop");
}

#[tokio::test]
async fn what_a_broker_says_about_itself() {
    let mut bridge = BridgeSettings::new("cloud", "host");
    bridge.addresses = vec![Address { host: "127.0.0.1".to_owned(), port: 1 }];
    let sys_interval = Duration::from_secs(10);
    let settings = Settings { bridges: vec![bridge], sys_interval, ..Settings::default() };
    let broker = start_broker(settings, "one");
    let [mqtt, http] = broker.addresses() else { panic!("two listeners") };
    let (_client, _) = Client::connect(*mqtt, "client").await;
    let page = async |path| {
        let (status, body) = get(*http, path).await;
        assert_eq!(status, 200, "{body}");
        serde_json::from_str::<Value>(&body).unwrap_or(Value::String(body))
    };
    let status = page("/status").await;
    assert_eq!(status["broker"]["running"], true, "{status}");
    assert_eq!(status["broker"]["uptime_s"], 0, "{status}");
    assert_eq!(status["bridges"][0]["name"], "cloud", "{status}");
    assert_eq!(page("/broker/status").await["running"], true);
    let facts = |port: u16, protocol| {
        json!({
            "port": port,
            "protocol": protocol,
            "tls": false,
            "mtls": false,
            "allow_anonymous": true,
        })
    };
    let listeners = json!([facts(mqtt.port(), "mqtt"), facts(http.port(), "httpapi")]);
    assert_eq!(page("/api/v1/listeners").await["listeners"], listeners);
    let numbers = page("/api/v1/systree").await;
    assert_eq!(numbers["$SYS/broker/clients/disconnected"], 0, "{numbers}");
    assert!(numbers["$SYS/broker/version"].is_null(), "{numbers}");
    let Value::String(metrics) = page("/metrics").await else { panic!("no text") };
    assert!(metrics.contains("\ntwinboard_broker_clients_maximum 1\n"), "{metrics}");
    let description = page("/openapi.json").await;
    let paths = description["paths"].as_object().expect("paths");
    for (path, methods) in paths {
        assert!(methods["get"].is_null() || get(*http, path).await.0 == 200, "{path}");
    }
    assert_eq!(paths.len(), 9);
    soon(broker.stop()).await.expect("a clean stop");
}

/// A request for the metrics uses an MQTT connection, which must not show in them.
#[tokio::test]
async fn metrics_do_not_count_themselves() {
    let sys_interval = Duration::from_secs(10);
    let broker = start_broker(Settings { sys_interval, ..Settings::default() }, "one");
    let [mqtt, http] = broker.addresses() else { panic!("two listeners") };
    let (_client, _) = Client::connect(*mqtt, "client").await;
    let steady_metrics = async || {
        let (status, body) = get(*http, "/metrics").await;
        assert_eq!(status, 200, "{body}");
        let is_steady = |line: &&str| !line.contains("_uptime") && !line.contains("_load_");
        body.lines().filter(is_steady).map(str::to_owned).collect::<Vec<_>>()
    };
    let first = steady_metrics().await;
    for number in ["clients_connected 1", "connections_socket_count 1", "publish_messages_sent 0"] {
        assert!(first.contains(&format!("twinboard_broker_{number}")), "{first:?}");
    }
    assert!(
        first.contains(&"# TYPE twinboard_broker_messages_sent counter".to_owned()),
        "{first:?}"
    );
    assert_eq!(get(*http, "/health").await, (200, "ok\n".to_owned()));
    assert_eq!(steady_metrics().await, first);
    soon(broker.stop()).await.expect("a clean stop");
}

/// Whoever watches the broker must not think that it has ended.
#[tokio::test]
async fn health_is_answered_while_there_are_too_many_connections() {
    rlimit::increase_nofile_limit(u64::MAX).expect("more open files");
    let broker = start_broker(Settings::default(), "one");
    let http = broker.addresses()[1];
    let mut idle = Vec::new();
    // As many as `MAX_CONNECTIONS` of the server.
    for _ in 0..250 {
        idle.push(soon(TcpStream::connect(http)).await.expect("a listener"));
    }
    while get(http, "/api/v1/version").await.0 != 503 {}
    assert_eq!(get(http, "/health").await.0, 200);
    drop(idle);
    while get(http, "/api/v1/version").await.0 != 200 {}
    soon(broker.stop()).await.expect("a clean stop");
}

/// A request for a bridge is answered when the broker at its other end has the message.
#[tokio::test]
async fn a_request_can_publish_at_the_other_end_of_a_bridge() {
    let remote = start_broker(Settings::default(), "remote");
    let target = Target::Addr(remote.addresses()[0]);
    // The bridge connects through a cable, so that the test can cut it silently.
    let cable = SharedCable::default();
    let listener = CableListener::start(cable.clone(), target, Observer::disabled());
    let listener = listener.expect("a port");
    let mut bridge = BridgeSettings::new("cloud", "host");
    let at = listener.address();
    bridge.addresses = vec![Address { host: at.ip().to_string(), port: at.port() }];
    bridge.local_clientid = ClientId::new("local");
    let broker = start_broker(Settings { bridges: vec![bridge], ..Settings::default() }, "one");
    let http = broker.addresses()[1];
    let (mut subscriber, _) = Client::connect(remote.addresses()[0], "subscriber").await;
    subscriber.subscribe("a", QoS::ExactlyOnce).await;
    let publication = json!({ "topic": "a", "payload": "1", "qos": 2, "broker": "cloud" });
    assert_eq!(post(http, &publication).await.0, 200);
    assert_eq!(next_message(&mut subscriber).await.1, "1");
    cable.apply(crate::cable::CableCommand::cut_silently());
    let publication = json!({ "topic": "a", "payload": "2", "qos": 1, "broker": "cloud" });
    let mut request = Box::pin(post(http, &publication));
    let sent = tokio::time::timeout(Duration::from_millis(500), &mut request).await;
    assert!(sent.is_err(), "the answer waits");
    // The client gives up, but not before the broker has the message.
    let is_queued =
        async { while broker.status().await.expect("it runs").bridges[0].queued == 0 {} };
    tokio::select! {
        answer = request => panic!("the answer does not wait: {answer:?}"),
        () = soon(is_queued) => {}
    }
    cable.apply(crate::cable::CableCommand::Mend);
    assert_eq!(next_message(&mut subscriber).await.1, "2", "it arrives nevertheless");
    soon(broker.stop()).await.expect("a clean stop");
    soon(listener.stop()).await;
    soon(remote.stop()).await.expect("a clean stop");
}
