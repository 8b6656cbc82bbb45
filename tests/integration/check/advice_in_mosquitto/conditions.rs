//! A finding that "you can ignore if …" does no harm in real mosquitto when that condition is met. The tests play
//! Docker's part by putting the files in place. The conditions about mosquitto 1 and VerneMQ are not tried.

use std::assert_matches;

use twinboard_messaging::mqtt::QoS;

use super::settings::pair;
use super::{assert_backlog_arrives, assert_crosses, connect, mosquittos};
use crate::check::advice::USER;
use crate::common::answer::{answer, assert_says, compose, folder, shown};
use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};

const MOUNT: &str = "./mosquitto.conf:/mosquitto/config/mosquitto.conf";
const DOCKERFILE: &str = "FROM eclipse-mosquitto:2\nCOPY mosquitto.conf /mosquitto/config/\n";

#[track_caller]
fn assert_condition(conf: &str, other_file: (&str, &str), condition: &str) {
    let said =
        answer(&[("mosquitto.conf", conf), other_file], &["check", "--losses", "--format=json"]);
    assert_says(&said, &[&format!("you can ignore this if {condition}")], &["\"error\""]);
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_file_that_comes_from_elsewhere_can_be_ignored() {
    let with_volume = |volume| ("compose.yml", compose("2", &[MOUNT, volume]));
    let with_lines = |volume, lines: &str| ("compose.yml", with_volume(volume).1 + lines);
    let alone = || ("notes.txt", String::new());
    let users = "password_file /site/users";
    let writer = "  setup:\n    image: alpine\n    command: sh -c 'make-users /site/users'\n    volumes: ['./site:/site']\n";
    for (lines, (name, text), condition) in [
        (users, alone(), "the broker's machine has the file"),
        ("include_dir /site/logins", alone(), "an included file has the logins"),
        (users, ("Dockerfile", DOCKERFILE.to_owned()), "`docker run` mounts the file"),
        (users, with_volume("secrets:/site"), "the Docker volume has the file"),
        (users, with_lines("./site:/site", writer), "the service `setup` makes the file first"),
        (
            users,
            with_lines(
                "./site:/site",
                "    command: sh -c 'mosquitto_passwd -c -b /site/users u p && mosquitto -c /mosquitto/config/mosquitto.conf'\n",
            ),
            "the commands in",
        ),
        (
            users,
            with_lines("./log:/log", "    volumes_from: ['container:secrets']\n"),
            "what is not checked in",
        ),
        (
            "allow_anonymous true\ninclude_dir /site/empty",
            with_volume("./empty:/site/empty"),
            "the folder may be empty",
        ),
    ] {
        assert_condition(&format!("listener 1883\n{lines}\n"), (name, &text), condition);
        let site = folder(&[("users", USER), ("empty/.keep", ""), ("logins/.keep", "")]);
        let in_place = |text: &str| text.replace("/site", &shown(site.path())) + "\n";
        std::fs::write(site.path().join("logins/a.conf"), in_place(users)).expect("a file");
        for (program, _) in mosquittos() {
            let port = free_port();
            let conf = in_place(&format!("user root\nlistener {port} 127.0.0.1\n{lines}"));
            let mut broker = Process::with_file(&program, site.path(), "main.conf", port, &conf);
            broker.start();
            assert_crosses("t", true, &broker, &broker);
        }
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_bridge_needs_no_tls_and_loses_no_qos_2_if_the_remote_broker_is_as_said() {
    let conf =
        "listener 1883\nallow_anonymous true\nconnection up\naddress far:8883\ntopic t out 2\n";
    for condition in ["that port has no TLS", "the remote broker has `max_inflight_messages 0`"] {
        assert_condition(conf, ("compose.yml", &compose("2.0.11", &[MOUNT])), condition);
    }
    for (program, _) in mosquittos() {
        let folder = folder(&[]);
        let [mut edge, mut hub] = pair(
            &program,
            folder.path(),
            "topic t out 2",
            "persistence true\nmax_inflight_messages 0",
        );
        assert_backlog_arrives(&mut edge, &mut hub);
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn a_bridge_finds_its_queue_again_under_the_same_host_name() {
    let conf = "listener 1883\nallow_anonymous true\nconnection up\naddress far\ntopic t/# in 1\n";
    assert_condition(conf, ("Dockerfile", DOCKERFILE), "`docker run` gets a `--hostname`");
    for (program, _) in mosquittos() {
        let folder = folder(&[]);
        let [mut edge, mut hub] =
            pair(&program, folder.path(), "topic t/# in 1\npersistence true", "");
        hub.start();
        edge.start();
        assert_crosses("t/first", true, &hub, &edge);
        let mut subscriber = Client::new("reader", false);
        subscriber.connect(edge.address()).expect("a connection");
        subscriber.subscribe("t/queued", QoS::AtLeastOnce).expect("a subscription");
        edge.end(true);
        let mut publisher = connect("publisher", &hub);
        publisher.publish("t/queued", "x", QoS::AtLeastOnce, false).expect("a connection");
        publisher.finish().expect("a handshake");
        edge.start();
        subscriber.connect(edge.address()).expect("a connection");
        assert_matches!(subscriber.receive(), Ok(ClientEvent::Arrived(_)), "{}", edge.log());
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn without_a_version_only_what_stops_each_mosquitto_is_an_error() {
    for lines in [
        "max_topic_alias 5",
        "autosave_interval 60s",
        "per_listener_settings true\nallow_anonymous true",
        "max_topic_alias 5\nglobal_max_clients 5",
        "max_packet_size 0",
        "keepalive_interval 60s",
    ] {
        let port = free_port();
        let conf = format!("{lines}\nuser root\nlistener {port} 127.0.0.1\nallow_anonymous true\n");
        let said = answer(&[("mosquitto.conf", &conf)], &["check"]);
        let starts = mosquittos().map(|(program, _)| {
            Process::with_file(&program, folder(&[]).path(), "a.conf", port, &conf)
                .try_start()
                .is_ok()
        });
        let is_error = said.contains("error[");
        assert_eq!(starts, [!is_error, !is_error, false], "{said}");
        assert_eq!(said.contains("mosquitto 2.0 starts"), !is_error, "{said}");
    }
}
