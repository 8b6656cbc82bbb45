//! The logins that the environment variables of a gateway set up.

use std::io::{Read, Write};
use std::path::Path;
use std::process::Command;

use super::broker::{Broker, command};
use super::wire::{ACCEPTED, Authority, REFUSED, assert_key_gets, http, mqtt, publish, tcp};
use crate::common::process::free_port;

/// A gateway on the loopback with these variables, and its ports for MQTT and HTTP.
fn gateway(folder: &Path, variables: &[(&str, &str)]) -> (Command, u16, u16) {
    let (mut command, mqtt_port, http_port) = (command(folder), free_port(), free_port());
    for (name, port) in [("MQTT_BROKER", mqtt_port), ("MQTT_BROKER_HTTP", http_port)] {
        command
            .env(format!("{name}_HOST"), "127.0.0.1")
            .env(format!("{name}_PORT"), port.to_string());
    }
    command.envs(variables.iter().copied());
    (command, mqtt_port, http_port)
}

#[test]
fn keys_and_credentials_work_each_at_their_own_port() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mut command, mqtt_port, http_port) = gateway(
        folder.path(),
        &[
            ("API_KEY_ENABLED", "\"true\""),
            ("API_KEYS", "\"s3cret1, s3cret:2,s3cret+/é=\"\r"),
            ("MQTT_BROKER_AUTH_ENABLED", "True\r"),
            ("MQTT_BROKER_CREDENTIALS", "ann:s3cret,bob:s3cret:b"),
        ],
    );
    let broker = Broker::start(&mut command);
    for key in ["s3cret1", "s3cret:2", "s3cret+/é="] {
        assert_key_gets(|| tcp(http_port), key, 200);
    }
    for key in ["s3cret", "s3cret:3", "S3CRET1", "ann:s3cret", ":", ""] {
        assert_key_gets(|| tcp(http_port), key, 401);
    }
    assert_eq!(http(tcp(http_port), "POST /publish", ""), Some(401));
    let logins = ["ann:s3cret", "bob:s3cret:b", "ann:wrong", "s3cret:2", ""];
    let found = logins.map(|login| mqtt(tcp(mqtt_port), login));
    assert_eq!(found, [ACCEPTED, ACCEPTED, REFUSED, REFUSED, REFUSED]);
    let log = broker.end();
    assert!(log.contains("accepts only requests with a key"), "{log}");
    assert!(
        !log.contains("s3cret") && !log.contains("warning") && !log.contains("every client"),
        "{log}"
    );
}

#[test]
fn a_gateway_without_logins_says_that_it_is_open() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mut command, mqtt_port, http_port) = gateway(folder.path(), &[]);
    let broker = Broker::start(&mut command);
    assert_eq!(mqtt(tcp(mqtt_port), ""), ACCEPTED);
    assert_eq!(http(tcp(http_port), "POST /publish", ""), Some(200));
    let log = broker.end();
    assert!(log.matches("accepts every client").count() == 2 && !log.contains("refuses"), "{log}");
}

#[test]
fn a_disabled_broker_says_so_and_refuses_what_no_bridge_takes() {
    let far_port = free_port().to_string();
    let bridge = [("MQTT_PLANT_HOST", "127.0.0.1"), ("MQTT_PLANT_PORT", &far_port)];
    for (is_enabled, status) in [(true, 200), (false, 503)] {
        let folder = tempfile::tempdir().expect("a folder");
        let (mut command, _, http_port) = gateway(folder.path(), &bridge);
        command.env("MQTT_BROKER_ENABLED", is_enabled.to_string());
        let broker = Broker::start(&mut command);
        assert_eq!(http(tcp(http_port), "POST /publish", ""), Some(status));
        for path in ["/status", "/broker/status"] {
            let (mut stream, mut answer) = (tcp(http_port), String::new());
            write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("it reads");
            stream.read_to_string(&mut answer).expect("an answer");
            assert!(answer.contains(&format!("\"running\":{is_enabled}")), "{answer}");
        }
        broker.end();
    }
}

#[test]
fn without_keys_a_request_needs_the_login_of_mqtt() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mut command, _, port) =
        gateway(folder.path(), &[("MQTT_BROKER_CREDENTIALS", "ann:s3cret")]);
    let _broker = Broker::start(&mut command);
    assert_eq!(http(tcp(port), "POST /publish", ""), Some(401));
    assert_key_gets(|| tcp(port), "ann:wrong", 401);
    assert_key_gets(|| tcp(port), "ann:s3cret", 200);
}

#[test]
fn the_status_200_means_that_the_named_broker_has_the_message() {
    for is_enabled in [true, false] {
        let [folder, far_folder] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        let (mut command, far_port, _) = gateway(far_folder.path(), &[]);
        let mut far = Broker::start(&mut command);
        let (mut command, _, port) = gateway(
            folder.path(),
            &[
                ("MQTT_BROKER_ENABLED", &is_enabled.to_string()),
                ("MQTT_DEFAULT_CONNECTION", "plant"),
                ("MQTT_PLANT_HOST", "127.0.0.1"),
                ("MQTT_PLANT_PORT", &far_port.to_string()),
                ("MQTT_PLANT_CLEAN_SESSION", "true"),
            ],
        );
        let mut broker = Broker::start(&mut command);
        broker.wait_for("plant is connected");
        let internal = publish(port, r#"{"topic": "private", "broker": "internal"}"#);
        assert_eq!(internal, Some(if is_enabled { 200 } else { 503 }));
        assert_eq!(publish(port, r#"{"topic": "public"}"#), Some(200));
        far.wait_for("public");
        assert!(!far.end().contains("private"));
        broker.wait_for("plant is not connected");
        for qos in 0..=2 {
            assert_eq!(publish(port, &format!(r#"{{"topic": "a", "qos": {qos}}}"#)), Some(503));
        }
    }
}

#[test]
fn anonymous_clients_can_be_allowed_beside_users() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mut command, port, _) = gateway(
        folder.path(),
        &[("MQTT_BROKER_CREDENTIALS", "ann:s3cret"), ("MQTT_BROKER_ALLOW_ANONYMOUS", "true")],
    );
    let _broker = Broker::start(&mut command);
    let found = ["ann:s3cret", "ann:wrong", ""].map(|login| mqtt(tcp(port), login));
    assert_eq!(found, [ACCEPTED, REFUSED, ACCEPTED]);
}

#[test]
fn a_bridge_logs_in_to_another_gateway_over_tls() {
    let folder = tempfile::tempdir().expect("a folder");
    Authority::in_folder(folder.path());
    let (mut command, port, _) = gateway(
        folder.path(),
        &[
            ("MQTT_BROKER_CREDENTIALS", "ann:s3cret"),
            ("MQTT_BROKER_TLS_ENABLED", "'true'"),
            ("MQTT_BROKER_TLS_CERT_FILE", "server.crt"),
            ("MQTT_BROKER_TLS_KEY_FILE", "server.key"),
        ],
    );
    let mut hub = Broker::start(&mut command);
    assert_eq!(mqtt(tcp(port), "ann:s3cret"), None, "there is no MQTT without TLS");
    for (id, user, password, expected) in [
        ("right", "ann", "\"s3cret\"", "right connected"),
        ("wrong", "ann", "wrong", "refused wrong: the user name"),
        ("none", "", "", "refused none: the user name"),
    ] {
        let (mut command, ..) = gateway(
            folder.path(),
            &[
                ("MQTT_HUB_HOST", "localhost"),
                ("MQTT_HUB_PORT", &port.to_string()),
                ("MQTT_HUB_CLIENT_ID", id),
                ("MQTT_AUTH_USERNAME", user),
                ("MQTT_AUTH_PASSWORD", password),
                ("MQTT_TLS_ENABLED", "true"),
                ("MQTT_TLS_CA_FILE", "ca.crt"),
            ],
        );
        let _edge = Broker::start(&mut command);
        hub.wait_for(expected);
    }
}

#[cfg(unix)]
#[test]
fn a_switch_that_is_not_text_stops_the_start() {
    use std::os::unix::ffi::OsStrExt;

    let folder = tempfile::tempdir().expect("a folder");
    // The port is taken, so the process also ends if it ignores the switch.
    let (mut command, port, _) = gateway(folder.path(), &[]);
    let _taken = std::net::TcpListener::bind(("127.0.0.1", port)).expect("a free port");
    command.env("API_KEY_ENABLED", std::ffi::OsStr::from_bytes(b"true\xa0"));
    let output = command.output().expect("it runs");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("`API_KEY_ENABLED`"), "{error}");
}
