//! CONNECT, takeover, and connections that do not begin with CONNECT. [MQTT 3.1.1, sections 3.1,
//! 3.2, 4.8]

use crate::broker::tests::test_bench::*;

#[test]
fn connack_has_the_right_return_code() {
    let check = |connect: Connect, code: Reason| {
        let mut bench = TestBench::new();
        let conn = bench.send_connect(connect);
        bench.expect(conn, [connack(NO_SESSION, code)]);
        assert_eq!(bench.is_open(conn), code == Reason::Success); // [MQTT-3.2.2-5]
    };
    check(connect("a", CLEAN), Reason::Success);
    check(connect("a", KEEP_SESSION), Reason::Success);
    check(connect("", CLEAN), Reason::Success); // [MQTT-3.1.3-6]
    check(connect("", KEEP_SESSION), Reason::ClientIdentifierNotValid); // [MQTT-3.1.3-8]
    let level = |level| Connect { level, ..connect("a", CLEAN) };
    check(level(ProtocolLevel::V31), Reason::Success);
    check(level(ProtocolLevel::Unknown(6)), Reason::UnsupportedProtocolVersion); // [MQTT-3.1.2-2]
    check(
        Connect { level: ProtocolLevel::V31, ..connect("", CLEAN) },
        Reason::ClientIdentifierNotValid,
    );
    check(Connect { bridge: true, ..connect("a", KEEP_SESSION) }, Reason::Success);
}

/// The byte of the flag is reserved in MQTT 3.1, and strict clients check it.
#[test]
fn connack_of_mqtt_3_1_never_has_session_present() {
    let mut bench = TestBench::new();
    let check = |bench: &mut TestBench, level: ProtocolLevel, session_present: bool| {
        let conn = bench.send_connect(Connect { level, ..connect("a", KEEP_SESSION) });
        bench.expect(conn, [connack(session_present, Reason::Success)]);
    };
    check(&mut bench, ProtocolLevel::V31, false);
    check(&mut bench, ProtocolLevel::V31, false);
    check(&mut bench, ProtocolLevel::V311, true);
}

#[test]
fn clients_with_empty_ids_are_separate_or_refused() {
    let mut bench = TestBench::new();
    let a = bench.connect("", CLEAN);
    let b = bench.connect("", CLEAN);
    assert!(bench.is_open(a) && bench.is_open(b));
    let mut bench = TestBench::with(|settings| settings.limits.allow_zero_length_clientid = false);
    let conn = bench.send_connect(connect("", CLEAN));
    bench.expect(conn, [connack(NO_SESSION, Reason::ClientIdentifierNotValid)]);
}

/// [MQTT-3.1.0-1, MQTT-4.8.0-1]
#[test]
fn wrong_first_packet_closes_only_its_own_connection() {
    for packet in [
        Packet::PingReq,
        disconnect(),
        publish("a", "x", Q0, 0),
        subscribe(1, &[("a", Q0)]),
        connack(NO_SESSION, Reason::Success),
    ] {
        let mut bench = TestBench::new();
        let other = bench.connect("other", CLEAN);
        let conn = bench.new_conn();
        bench.input(Input::Accepted { conn });
        bench.send(conn, packet);
        bench.expect_closed(conn, "the first packet is not CONNECT");
        bench.send(other, Packet::PingReq);
        bench.expect(other, [Packet::PingResp]);
    }
}

#[test]
fn client_ids_must_begin_with_clientid_prefixes() {
    let mut bench = TestBench::with(|settings| settings.limits.client_id_prefix = "my-".to_owned());
    bench.connect("my-a", CLEAN);
    let other = bench.send_connect(connect("a", CLEAN));
    bench.expect(other, [connack(NO_SESSION, Reason::NotAuthorized)]);
}

/// [MQTT-3.1.4-2]
#[test]
fn new_connection_with_the_same_client_id_takes_over() {
    let mut bench = TestBench::new();
    let old = bench.connect("a", KEEP_SESSION);
    bench.subscribe(old, "t", Q1);
    let new = bench.send_connect(connect("a", KEEP_SESSION));
    bench.expect_closed(old, "taken over");
    bench.expect(new, [connack(SESSION_PRESENT, Reason::Success)]);
    bench.cut(old);
    let other = bench.connect("b", CLEAN);
    bench.publish(other, publish("t", "x", Q1, 1));
    bench.expect(new, [publish("t", "x", Q1, 1)]);
}

#[test]
fn connection_without_connect_is_closed() {
    let mut bench = TestBench::new();
    let conn = bench.new_conn();
    bench.input(Input::Accepted { conn });
    bench.wait(secs(11));
    bench.expect_closed(conn, "no CONNECT came");
}

/// `local.host.link` is the client id of the test bridge's local session.
#[test]
fn client_cannot_use_the_client_id_of_a_bridge() {
    let mut bench = TestBench::with(|settings| {
        settings.bridges = vec![bridge(&[("#", Direction::Out, Q2, "", "")])];
    });
    let conn = bench.send_connect(connect("local.host.link", KEEP_SESSION));
    bench.expect(conn, [connack(NO_SESSION, Reason::ClientIdentifierNotValid)]);
}
