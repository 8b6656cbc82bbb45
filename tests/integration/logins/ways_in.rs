//! All ways into one closed broker, and the config files with which `twinboard broker` does not start.

use std::io::{BufRead, BufReader, Write};

use bytes::BytesMut;
use twinboard_messaging::broker::http::PROPERTY;
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{
    Message, Packet, PacketId, Properties, Property, QoS, Topic, codec,
};

use super::broker::Broker;
use super::config_file::listeners;
use super::wire::{ACCEPTED, REFUSED, answer_to, connect, http, mqtt, tcp, websocket};
use crate::common::process::free_port;

/// The code of MQTT 5 for a client that is not authorized.
const REFUSED_5: Option<u8> = Some(0x87);
const AS_STANDBY: Property = Property::UserProperty("twinboard-standby", "0 standby");
const AS_NODE: Property = Property::UserProperty("twinboard-peer", "true");

/// The answer to a CONNECT with this mark.
fn marked(port: u16, mark: Property<'_>, login: &str) -> Option<u8> {
    let properties = Properties::of(&[mark]);
    answer_to(tcp(port), Connect { properties, ..connect(ProtocolLevel::V5, login) })
}

fn is_line_acknowledged(port: u16) -> bool {
    let mut stream = tcp(port);
    stream.write_all(b"PUBLISH|a|1\n").expect("it reads");
    BufReader::new(stream).lines().map_while(Result::ok).next().as_deref() == Some("ACK")
}

/// The lines of a primary whose standby is missing.
fn primary() -> String {
    format!("persistence true\nstandby 127.0.0.1:{}\nwithout_standby alone\n", free_port())
}

fn node() -> String {
    format!("cluster_node one\ncluster_listener {}\n", free_port())
}

#[test]
fn no_way_into_a_closed_broker_works_without_its_login() {
    for (link, mark, is_ready) in [
        (primary() + "standby_secret link", AS_STANDBY, "has no standby"),
        (node() + "cluster_secret link", AS_NODE, "listens for other nodes on 127.0.0.1:"),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        let ([plain, ws, requests, text], config) =
            listeners(["", "protocol websockets", "protocol http_api", "protocol text"]);
        let config = format!("{config}password_file users\n{link}");
        let mut broker = Broker::with_config(folder.path(), &config);
        broker.wait_for(is_ready);
        for login in ["", "ann:wrong", "ann:link", "ann:s3cret"] {
            let is_right = login == "ann:s3cret";
            let expected = if is_right { ACCEPTED } else { REFUSED };
            assert_eq!([mqtt(tcp(plain), login), websocket(tcp(ws), login)], [expected; 2]);
            let status = http(tcp(requests), "POST /publish", &format!("X-API-Key: {login}\r\n"));
            assert_eq!(status, Some(if is_right { 200 } else { 401 }), "{login}");
            let expected = if login == "ann:link" { ACCEPTED } else { REFUSED_5 };
            assert_eq!(marked(plain, mark, login), expected, "{login}: {link}");
        }
        for other_mark in [AS_STANDBY, AS_NODE, PROPERTY] {
            assert_eq!(marked(plain, other_mark, ""), REFUSED_5, "{other_mark:?}: {link}");
        }
        assert!(!is_line_acknowledged(text));
    }
}

/// The prefix is the only login of this broker, and an HTTP request has no client id.
#[test]
fn neither_http_nor_its_mark_passes_by_the_prefix_of_client_ids() {
    let folder = tempfile::tempdir().expect("a folder");
    let ([plain, requests], config) = listeners(["", "protocol http_api"]);
    let config = format!("{config}allow_anonymous true\nclientid_prefixes own-");
    let _broker = Broker::with_config(folder.path(), &config);
    assert_eq!(marked(plain, PROPERTY, ""), REFUSED_5);
    assert_eq!(http(tcp(requests), "POST /publish", ""), Some(401));
    assert_eq!(http(tcp(requests), "GET /health", ""), Some(200));
}

#[test]
fn an_mqtt_client_with_the_mark_of_http_cannot_pass_by_the_rules_of_a_bridge() {
    let [far_folder, folder] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let ([far_port], config) = listeners(["allow_anonymous true"]);
    let mut far = Broker::with_config(far_folder.path(), &config);
    let ([port], config) = listeners(["allow_anonymous true"]);
    let config =
        format!("{config}connection far\naddress 127.0.0.1:{far_port}\ntopic public out 1");
    let mut broker = Broker::with_config(folder.path(), &config);
    broker.wait_for("far is connected");

    let properties = Properties::of(&[PROPERTY]);
    let mut stream = tcp(port);
    let claim = Connect { properties, ..connect(ProtocolLevel::V5, "") };
    assert_eq!(answer_to(&mut stream, claim), ACCEPTED);
    let mut bytes = BytesMut::new();
    for (topic, id) in [("$bridge/far/forbidden", PacketId::MIN), ("public", PacketId::MAX)] {
        let message =
            Message::new(Topic::parse(topic).expect("a topic"), "x", QoS::AtLeastOnce, false);
        codec::write(
            &Packet::Publish(Publish::of(&message, Some(id))),
            ProtocolLevel::V5,
            &mut bytes,
        );
    }
    stream.write_all(&bytes).expect("it reads");
    far.wait_for("public");
    assert!(!far.end().contains("forbidden"));
}

#[test]
fn a_file_whose_access_settings_would_not_hold_is_refused_with_its_line() {
    let closed = "password_file users";
    for (lines, help) in [
        (format!("standby 127.0.0.1:1\nwithout_standby refuse\n{closed}"), "`standby_secret TEXT`"),
        ("standby_of 127.0.0.1:1".to_owned(), "`without_standby refuse`"),
        ("plugin dynamic_security.so".to_owned(), "`password_file`"),
        ("cluster_listener 1 0.0.0.0\nallow_anonymous true".to_owned(), "`cluster_secret TEXT`"),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        let ([port], config) = listeners(["persistence true"]);
        // The port is taken, so the process also ends if it accepts the file.
        let _taken = std::net::TcpListener::bind(("127.0.0.1", port)).expect("a free port");
        let output =
            Broker::command_for(folder.path(), &(config + &lines)).output().expect("it runs");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{error}");
        assert!(error.contains("broker.conf:3: ") && error.contains(help), "{error}");
    }
}

#[cfg(unix)]
#[test]
fn a_reload_that_adds_logins_leaves_no_link_open() {
    use std::io::Read;

    let folder = tempfile::tempdir().expect("a folder");
    let write =
        |config: &str| std::fs::write(folder.path().join("broker.conf"), config).expect("a file");
    let ([port], listener) = listeners([""]);
    let pair = listener.clone() + &primary();
    let mut broker = Broker::with_config(folder.path(), &format!("{pair}allow_anonymous true"));
    broker.wait_for("has no standby");
    for refused in [&pair, &listener] {
        write(&format!("{refused}password_file users"));
        broker.reload("the settings stay as they are");
        broker.wait_for("standby_secret");
    }
    let mut link = tcp(port);
    let properties = Properties::of(&[AS_STANDBY]);
    let stranger = Connect { properties, ..connect(ProtocolLevel::V5, "") };
    assert_eq!(answer_to(&mut link, stranger), ACCEPTED);
    write(&format!("{pair}password_file users\nstandby_secret link"));
    broker.reload("the configuration was read again");
    link.read_to_end(&mut Vec::new()).expect("the broker closes the old link");
    assert_eq!(marked(port, AS_STANDBY, ""), REFUSED_5);
    assert_eq!(marked(port, AS_STANDBY, ":link"), ACCEPTED);
}
