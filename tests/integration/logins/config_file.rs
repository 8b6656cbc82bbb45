//! The logins that a config file sets up.

use twinboard_messaging::broker::http::PROPERTY;
use twinboard_messaging::mqtt::Properties;
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel};

use super::broker::Broker;
use super::wire::{
    ACCEPTED, Authority, REFUSED, answer_to, assert_key_gets, connect, http, mqtt, tcp, websocket,
};
use crate::common::process::free_port;

const TLS: &str = "certfile server.crt\nkeyfile server.key";

/// Listeners on free ports of the loopback, each with its options.
pub fn listeners<const N: usize>(options: [&str; N]) -> ([u16; N], String) {
    let ports = options.map(|_| free_port());
    let sections = ports.iter().zip(options);
    (
        ports,
        sections.map(|(port, options)| format!("listener {port} 127.0.0.1\n{options}\n")).collect(),
    )
}

#[test]
fn a_password_works_with_each_transport_of_mqtt() {
    let folder = tempfile::tempdir().expect("a folder");
    let authority = Authority::in_folder(folder.path());
    let secure_websockets = format!("protocol websockets\n{TLS}");
    let ([plain, tls, ws, wss], config) =
        listeners(["", TLS, "protocol websockets", &secure_websockets]);
    let mut broker = Broker::with_config(folder.path(), &format!("{config}password_file users"));
    broker.wait_for(&format!(
        "port {tls} (MQTT with TLS, for this machine only) accepts only clients with a password"
    ));
    for login in ["ann:s3cret", "ann:wrong", "eve:s3cret", "ann:", "ann", "", "s3cret-key:"] {
        let expected = if login == "ann:s3cret" { ACCEPTED } else { REFUSED };
        let found = [
            mqtt(tcp(plain), login),
            mqtt(authority.tls(tls, None), login),
            websocket(tcp(ws), login),
            websocket(authority.tls(wss, None), login),
        ];
        assert_eq!(found, [expected; 4], "{login}");
        let code = answer_to(tcp(plain), connect(ProtocolLevel::V5, login));
        assert_eq!(code, if expected == ACCEPTED { ACCEPTED } else { Some(0x87) }, "{login}");
    }
    // A key does not work for a client that only claims to be an HTTP request.
    let properties = Properties::of(&[PROPERTY]);
    let claim = Connect { properties, ..connect(ProtocolLevel::V5, "s3cret-key:") };
    assert_eq!(answer_to(tcp(plain), claim), Some(0x87));
}

#[test]
fn passwords_and_keys_work_with_http_and_https() {
    let folder = tempfile::tempdir().expect("a folder");
    let authority = Authority::in_folder(folder.path());
    let ([plain, tls], config) =
        listeners(["protocol http_api", &format!("protocol http_api\n{TLS}")]);
    let broker = Broker::with_config(folder.path(), &format!("{config}password_file users"));
    for (key, status) in [
        ("ann:s3cret", 200),
        ("s3cret-key", 200),
        ("ann:wrong", 401),
        ("ann", 401),
        ("s3cret-key:x", 401),
        ("s3cret", 401),
        ("", 401),
    ] {
        assert_key_gets(|| tcp(plain), key, status);
        assert_key_gets(|| authority.tls(tls, None), key, status);
    }
    let get = |path, header| http(tcp(plain), &format!("GET {path}"), header);
    for path in [
        "/status",
        "/broker/status",
        "/metrics",
        "/api/v1/version",
        "/api/v1/listeners",
        "/api/v1/systree",
    ] {
        let found =
            ["X-API-Key: s3cret-key\r\n", "X-API-Key: wrong\r\n", ""].map(|key| get(path, key));
        assert_eq!(found, [200, 401, 401].map(Some), "{path}");
    }
    assert_eq!(["/health", "/healthz", "/openapi.json"].map(|path| get(path, "")), [Some(200); 3]);
    let log = broker.end();
    assert!(!log.contains("s3cret"), "{log}");
}

#[test]
fn a_certificate_is_a_login() {
    let folder = tempfile::tempdir().expect("a folder");
    let authority = Authority::in_folder(folder.path());
    let required = format!("{TLS}\nrequire_certificate true");
    let by_name = format!("{required}\ncafile ca.crt\nuse_identity_as_username true");
    let by_subject = format!("{required}\ncapath authorities\nuse_subject_as_username true");
    let ([name, subject, http_name, http_subject, both], config) = listeners([
        &by_name,
        &by_subject,
        &format!("{by_name}\nprotocol http_api"),
        &format!("{by_subject}\nprotocol http_api"),
        &format!("{required}\ncafile ca.crt"),
    ]);
    std::fs::write(folder.path().join("acl"), "user ann\ntopic a\nuser CN=bob\ntopic a\n")
        .expect("a file");
    let mut broker =
        Broker::with_config(folder.path(), &format!("{config}password_file users\nacl_file acl"));
    let (ann, bob, forged) =
        (authority.sign("ann"), authority.sign("bob"), Authority::new().sign("ann"));
    for port in [name, subject] {
        let found = [Some(&bob), Some(&forged), None].map(|own| mqtt(authority.tls(port, own), ""));
        assert_eq!(found, [ACCEPTED, None, None]);
    }
    let publish = |port| {
        [Some(&ann), Some(&bob), Some(&forged), None]
            .map(|own| http(authority.tls(port, own), "POST /publish", ""))
    };
    assert_eq!(publish(http_name), [Some(200), Some(403), None, None]);
    assert_eq!(publish(http_subject), [Some(403), Some(200), None, None]);
    let found =
        ["ann:s3cret", "ann:wrong", ""].map(|login| mqtt(authority.tls(both, Some(&ann)), login));
    assert_eq!(found, [ACCEPTED, REFUSED, REFUSED]);
    assert_eq!(mqtt(authority.tls(both, None), "ann:s3cret"), None);
    broker.wait_for(&format!("port {both} (MQTT with TLS, for this machine only) accepts only clients with a certificate and a password"));
}

#[test]
fn the_log_says_who_can_connect_to_each_port() {
    let folder = tempfile::tempdir().expect("a folder");
    let authority = Authority::in_folder(folder.path());
    let ([locked, open, closed, closed_tls, requests], config) = listeners([
        "password_file users",
        "allow_anonymous true",
        "",
        &format!("{TLS}\ncafile ca.crt\nrequire_certificate true"),
        "protocol http_api\nallow_anonymous true",
    ]);
    let mut broker =
        Broker::with_config(folder.path(), &format!("per_listener_settings true\n{config}"));
    for (port, says, expected) in [
        (locked, "accepts only clients with a password", [ACCEPTED, REFUSED]),
        (open, "accepts every client", [ACCEPTED, ACCEPTED]),
        (closed, "refuses every client", [REFUSED, REFUSED]),
    ] {
        broker.wait_for(&format!("port {port} (MQTT without TLS, for this machine only) {says}"));
        assert_eq!(["ann:s3cret", ""].map(|login| mqtt(tcp(port), login)), expected, "{says}");
    }
    broker.wait_for(&format!(
        "port {closed_tls} (MQTT with TLS, for this machine only) refuses every client"
    ));
    assert_eq!(mqtt(authority.tls(closed_tls, Some(&authority.sign("ann"))), ""), REFUSED);
    broker.wait_for(&format!(
        "port {requests} (HTTP without TLS, for this machine only) accepts every client"
    ));
    assert!(!broker.log.contains("the broker refuses"), "{}", broker.log);
}

#[cfg(unix)]
#[test]
fn a_listener_that_is_removed_from_the_file_does_not_become_open() {
    let folder = tempfile::tempdir().expect("a folder");
    let ([open, locked], config) = listeners(["allow_anonymous true", "password_file users"]);
    let mut broker =
        Broker::with_config(folder.path(), &format!("per_listener_settings true\n{config}"));
    let rest =
        format!("per_listener_settings true\nlistener {open} 127.0.0.1\nallow_anonymous true");
    for config in [&*rest, ""] {
        std::fs::write(folder.path().join("broker.conf"), config).expect("a file");
        broker.reload("the configuration was read again");
        broker
            .wait_for(&format!("port {locked} (MQTT without TLS, for this machine only) refuses"));
        assert_eq!(mqtt(tcp(locked), ""), REFUSED, "{config}");
    }
}

#[test]
fn bridges_and_peers_log_in_with_a_password() {
    let [hub_folder, edge_folder] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let ([hub_port], config) = listeners(["password_file users"]);
    let mut hub = Broker::with_config(hub_folder.path(), &config);
    let (_, mut config) = listeners(["allow_anonymous true"]);
    let mut expected = Vec::new();
    for peer in [false, true] {
        for (name, login) in [
            ("right", "remote_username ann\nremote_password s3cret"),
            ("wrong", "remote_username ann\nremote_password wrong"),
            ("none", ""),
        ] {
            let id = format!("{name}-{peer}");
            config += &format!(
                "connection {id}\nremote_clientid {id}\naddress 127.0.0.1:{hub_port}\npeer {peer}\ntopic # in 1\n{login}\n"
            );
            expected.push(if name == "right" {
                format!("{id} connected")
            } else {
                format!("refused {id}: the user name")
            });
        }
    }
    let _edge = Broker::with_config(edge_folder.path(), &config);
    for line in expected {
        hub.wait_for(&line);
    }
}
