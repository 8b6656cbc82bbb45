//! Reason codes in DISCONNECT and CONNACK, for clients that the broker disconnects or refuses.
//! [MQTT 5.0, sections 3.2.2.2, 3.14.2.1 and 4.13]

use crate::broker::tests::test_bench::*;
use crate::mqtt::codec::DecodeError;

/// What a client does, or what happens to it.
type ClientAction = fn(&mut TestBench, ConnId);

/// Why a client is disconnected. Columns: a name, the action, its reason code in MQTT 5, and
/// whether it is possible in MQTT 3.1.1. [MQTT-3.1.0-2, MQTT-4.8.0-1]
const CASES: &[(&str, ClientAction, Reason, bool)] = &[
    (
        "takeover in 3.1.1",
        |bench, _| {
            bench.connect("a", CLEAN);
        },
        Reason::SessionTakenOver,
        true,
    ),
    (
        "takeover in 5",
        |bench, _| {
            bench.connect5("a", KEEP_SESSION, &[session_expiry(NEVER)]);
        },
        Reason::SessionTakenOver,
        true,
    ),
    ("no packets", |bench, _| bench.wait(secs(15)), Reason::KeepAliveTimeout, true),
    ("shutdown", |bench, _| bench.input(Input::Shutdown), Reason::ServerShuttingDown, true),
    (
        "a second CONNECT",
        |bench, conn| {
            let connect = connect5("a", CLEAN, &[]);
            bench.send(conn, Packet::Connect(Box::new(connect)));
        },
        Reason::ProtocolError,
        true,
    ),
    (
        "a packet of a broker",
        |bench, conn| bench.send(conn, Packet::PingResp),
        Reason::ProtocolError,
        true,
    ),
    (
        "AUTH",
        |bench, conn| bench.send(conn, Packet::Auth(Reason::ReAuthenticate.into())),
        Reason::ProtocolError,
        false,
    ),
    (
        "a malformed packet",
        |bench, conn| bench.input(Input::Malformed { conn, error: DecodeError::Length }),
        Reason::MalformedPacket,
        true,
    ),
    (
        "too large a packet",
        |bench, conn| {
            let error = DecodeError::TooLarge { size: 3, limit: 2 };
            bench.input(Input::Malformed { conn, error });
        },
        Reason::PacketTooLarge,
        true,
    ),
    (
        "too high a QoS",
        |bench, conn| bench.send(conn, publish("t", "x", Q2, 1)),
        Reason::QosNotSupported,
        true,
    ),
    (
        "retain",
        |bench, conn| bench.send(conn, retain(publish("t", "x", Q0, 0))),
        Reason::RetainNotSupported,
        true,
    ),
    (
        "a subscription identifier from a client",
        |bench, conn| {
            let number = Property::SubscriptionIdentifier(1);
            bench.send(conn, with(publish("t", "x", Q0, 0), &[number]));
        },
        Reason::ProtocolError,
        false,
    ),
    (
        "an acknowledgement of the wrong QoS",
        |bench, conn| {
            bench.subscribe(conn, "t", Q1);
            bench.send(conn, publish("t", "x", Q1, 1));
            bench.send(conn, pubrec(1));
        },
        Reason::ProtocolError,
        true,
    ),
];

fn strict_bench() -> TestBench {
    TestBench::with(|settings| {
        settings.limits.max_qos = Q1;
        settings.limits.retain_available = false;
    })
}

#[test]
fn disconnected_client_gets_the_reason_code() {
    for (name, action, reason, _) in CASES {
        for (properties, has_text) in [
            (vec![], true),
            // DISCONNECT may have a text although other packets may not. [MQTT-3.1.2-29]
            (vec![Property::RequestProblemInformation(0)], true),
            // There is no room for the text. [MQTT-3.14.2-3]
            (vec![Property::MaximumPacketSize(100)], false),
        ] {
            let mut bench = strict_bench();
            let connect = connect5("a", CLEAN, &properties);
            let conn = bench.send_connect(Connect { keep_alive_s: 10, ..connect });
            bench.expect_accepted(conn);
            action(&mut bench, conn);
            let sent = bench.take_sent(conn);
            let Some(Packet::Disconnect(notice)) = sent.last() else { panic!("{name}: {sent:?}") };
            assert_eq!(notice.reason, *reason, "{name}");
            assert_eq!(notice.properties.reason_string().is_some(), has_text, "{name}");
            let others = sent.iter().filter(|packet| matches!(packet, Packet::Disconnect(_)));
            assert_eq!(others.count(), 1, "{name}");
            assert!(!bench.is_open(conn), "{name}");
        }
    }
}

#[test]
fn mqtt_3_1_1_client_gets_no_disconnect() {
    for (name, action, _, _) in CASES.iter().filter(|(.., is_in_v311)| *is_in_v311) {
        let mut bench = strict_bench();
        let conn = bench.send_connect(Connect { keep_alive_s: 10, ..connect("a", CLEAN) });
        bench.expect_accepted(conn);
        action(&mut bench, conn);
        let sent = bench.take_sent(conn);
        assert!(
            !sent.iter().any(|packet| matches!(packet, Packet::Disconnect(_))),
            "{name}: {sent:?}"
        );
        assert!(!bench.is_open(conn), "{name}");
    }
}

/// [MQTT-3.14.0-1]
#[test]
fn no_disconnect_is_sent_before_connack() {
    let mut bench = TestBench::new();
    let conn = bench.new_conn();
    bench.input(Input::Accepted { conn });
    bench.send(conn, Packet::PingReq);
    bench.expect(conn, []);
    assert!(!bench.is_open(conn));
    let conn = bench.new_conn();
    bench.input(Input::Accepted { conn });
    bench.input(Input::Malformed { conn, error: DecodeError::Length });
    bench.expect(conn, []);
    assert!(!bench.is_open(conn));
}

#[test]
fn refused_client_gets_the_reason_code_in_connack() {
    let will = |qos, is_retained| {
        let will = Some(message("w", "x", qos, is_retained).into());
        Connect { will, ..connect5("a", CLEAN, &[]) }
    };
    let empty = || connect5("", CLEAN, &[]);
    let check = |connect: Connect, change: fn(&mut Settings), reason: Reason| {
        let mut bench = TestBench::with(change);
        let conn = bench.send_connect(connect);
        let answer = bench.take_connack(conn);
        assert_eq!((answer.reason, answer.session_present), (reason, false));
        assert!(answer.properties.reason_string().is_some());
        bench.expect(conn, []);
        assert!(!bench.is_open(conn));
        assert!(bench.events.iter().any(|event| matches!(event, Event::Refused { .. })));
        assert!(bench.broker.status().sessions.is_empty());
    };
    let method = Property::AuthenticationMethod("SCRAM-SHA-1");
    check(connect5("a", CLEAN, &[method]), |_| {}, Reason::BadAuthenticationMethod);
    check(will(Q2, false), |settings| settings.limits.max_qos = Q1, Reason::QosNotSupported);
    let no_retain = |settings: &mut Settings| settings.limits.retain_available = false;
    check(will(Q0, true), no_retain, Reason::RetainNotSupported);
    let no_empty = |settings: &mut Settings| settings.limits.allow_zero_length_clientid = false;
    check(empty(), no_empty, Reason::ClientIdentifierNotValid);
    let bridged = |settings: &mut Settings| {
        settings.bridges = vec![bridge(&[("t", Direction::Out, Q1, "", "")])];
    };
    check(connect5("local.host.link", CLEAN, &[]), bridged, Reason::ClientIdentifierNotValid);
}

/// [MQTT 5.0, section 3.2.2.3]
#[test]
fn connack_contains_only_values_that_differ_from_the_standard() {
    let check = |connect: Connect, change: fn(&mut Settings), expected: &[Property]| {
        let mut bench = TestBench::with(change);
        let conn = bench.send_connect(connect);
        assert_eq!(bench.take_connack(conn).properties.iter().collect::<Vec<_>>(), expected);
    };
    let plain = || connect5("a", CLEAN, &[]);
    let usual = [
        Property::TopicAliasMaximum(10),
        Property::ReceiveMaximum(20),
        Property::MaximumPacketSize(2_000_000),
    ];
    check(plain(), |_| {}, &usual);
    let unlimited = |settings: &mut Settings| {
        settings.limits.max_topic_alias = 0;
        settings.limits.max_inflight_messages = 0;
        settings.limits.max_packet_size = usize::MAX;
    };
    check(plain(), unlimited, &[]);
    let strict = |settings: &mut Settings| {
        settings.limits.max_qos = Q1;
        settings.limits.retain_available = false;
        settings.limits.max_keepalive_s = 30;
    };
    let told = [Property::MaximumQos(1), Property::RetainAvailable(0)];
    let keep_alive = [Property::ServerKeepAlive(30)];
    check(plain(), strict, &[&usual[..], &told, &keep_alive].concat());
    let patient = Connect { keep_alive_s: 30, ..plain() };
    check(patient, strict, &[&usual[..], &told].concat());
    let mut bench = TestBench::new();
    let conn = bench.send_connect(connect("a", CLEAN));
    bench.expect(conn, [connack(NO_SESSION, Reason::Success)]);
}

/// [MQTT-3.1.3-6, -7; MQTT-3.2.2-16]
#[test]
fn client_without_an_id_gets_one_that_it_can_use_again() {
    let mut bench = TestBench::new();
    let conn = bench.send_connect(connect5("", KEEP_SESSION, &[session_expiry(NEVER)]));
    let answer = bench.take_connack(conn);
    let name = answer.properties.assigned_client_id().expect("a name").to_owned();
    assert!(name.starts_with("auto-"));
    bench.cut(conn);
    assert!(bench.has_session(&name, 0), "the assigned id resumes the session");
}

/// [MQTT-3.1.2-21]
#[test]
fn broker_enforces_the_keep_alive_it_has_set() {
    let mut bench = TestBench::with(|settings| settings.limits.max_keepalive_s = 10);
    let conn = bench.connect5("a", CLEAN, &[]);
    bench.wait(secs(14));
    assert!(bench.is_open(conn));
    bench.wait(secs(1));
    bench.expect_disconnect(conn, Reason::KeepAliveTimeout);
}

/// [MQTT-3.14.0-1]
#[test]
fn no_disconnect_overtakes_a_connack_that_waits_for_the_disk() {
    let mut bench = TestBench::new();
    bench.hold_commits();
    let conn = bench.send_connect(connect5("a", KEEP_SESSION, &[session_expiry(NEVER)]));
    bench.input(Input::Shutdown);
    assert_eq!((bench.take_sent(conn), bench.is_open(conn)), (Vec::new(), false));
}
