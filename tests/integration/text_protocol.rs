//! Listeners with `protocol text`: at a daemon, at a board of the lab, and at a standby.

use std::assert_matches;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio_rustls::rustls::{self, ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::mqtt::QoS;

use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};
use crate::common::{live, world};

const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");
const TIMEOUT: Duration = Duration::from_secs(30);

fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    stream
}

/// Sends everything in one write, closes that direction, and returns all answers.
fn talk(port: u16, input: impl AsRef<[u8]>) -> String {
    let (mut stream, mut answers) = (connect(port), String::new());
    stream.write_all(input.as_ref()).expect("it reads");
    stream.shutdown(Shutdown::Write).expect("an open connection");
    stream.read_to_string(&mut answers).expect("answers");
    answers
}

struct Subscriber(BufReader<TcpStream>);

impl Subscriber {
    /// Returns when the broker has the subscription.
    fn new(port: u16, filter: &str) -> Self {
        let mut stream = connect(port);
        write!(stream, "SUBSCRIBE|{filter}\nPING\n").expect("it reads");
        let mut subscriber = Self(BufReader::new(stream));
        assert_eq!(subscriber.line(), "PONG\n", "a subscription has no answer");
        subscriber
    }

    /// Empty at the end of the connection.
    fn line(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("a line");
        line
    }
}

/// A running broker, and the port of its text listener. The options follow that listener.
fn start(folder: &Path, options: &str) -> (Process, u16) {
    let port = free_port();
    let options = format!("listener {port} 127.0.0.1\nprotocol text\n{options}");
    let mut broker = Process::new(TWINBOARD, folder, "broker", free_port(), &options);
    broker.start();
    wait_for_log(&broker, &format!("listening on 127.0.0.1:{port}"));
    (broker, port)
}

fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let until = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < until, "this did not happen: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn wait_for_log(broker: &Process, text: &str) {
    wait_until(text, || broker.log().contains(text));
}

#[test]
fn text_clients_and_mqtt_clients_get_each_others_messages() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mut broker, port) = start(folder.path(), "");
    let (mut text, mut mqtt) = (Subscriber::new(port, "a/+"), Client::new("mqtt", true));
    mqtt.connect(broker.address()).expect("it runs");
    mqtt.subscribe("a/text", QoS::AtLeastOnce).expect("it runs");

    assert_eq!(talk(port, "PUBLISH | a/text | 1|2 \r\n"), "ACK\n");
    assert_eq!(text.line(), "1|2\n");
    let arrived = mqtt.receive().expect("a message");
    assert_matches!(arrived, ClientEvent::Arrived(publish) if publish.payload == "1|2");

    mqtt.publish("a/mqtt", "one\r\nACK", QoS::ExactlyOnce, true).expect("it runs");
    mqtt.finish().expect("it runs");
    assert_eq!(text.line(), "one  ACK\n", "a message is one line");
    assert_eq!(talk(port, "SUBSCRIBE|a/mqtt\n"), "one  ACK\n", "it is retained");

    broker.end(true);
    assert_eq!(text.line(), "", "no line looks like a last message");
}

#[test]
fn lines_count_although_the_publisher_does_not_wait_for_answers() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_broker, port) = start(folder.path(), "");
    let mut subscriber = Subscriber::new(port, "n");
    let lines: String = (0..100).map(|number| format!("PUBLISH|n|{number}\n")).collect();
    connect(port).write_all(lines.as_bytes()).expect("it reads");
    for number in 0..100 {
        assert_eq!(subscriber.line(), format!("{number}\n"));
    }
}

#[test]
fn a_refused_line_gets_an_error_and_the_next_line_is_read() {
    let folder = tempfile::tempdir().expect("a folder");
    let acl = folder.path().join("acl");
    std::fs::write(&acl, "topic open\ntopic read news\ntopic write log\n").expect("a file");
    let options = format!(
        "acl_file {}\nmessage_size_limit 5\nmax_packet_size 100\nmax_subscriptions_per_client 1",
        acl.display()
    );
    let (_broker, port) = start(folder.path(), &options);
    let mut subscriber = Subscriber::new(port, "#");
    for (line, expected) in [
        ("hello", "expected PUBLISH"),
        ("PUBLISH|open/#|1", "must not contain + or #"),
        ("PUBLISH|news|1", "not authorized"),
        ("PUBLISH|open|123456", "`message_size_limit`"),
        (&format!("PUBLISH|open|{}", "x".repeat(100_000)), "`max_packet_size` is 100 bytes"),
        ("SUBSCRIBE|a\nSUBSCRIBE|b", "refuses the subscription"),
    ] {
        let answers = talk(port, format!("{line}\nPING||\n"));
        let (error, rest) = answers.split_once('\n').expect("a line");
        assert!(error.starts_with("ERROR|") && error.contains(expected), "{answers}");
        assert_eq!(rest, "PONG\n", "after {error}");
    }
    assert!(talk(port, "PUBLISH|open|cut").contains("no line end"));
    let http = talk(port, "POST / HTTP/1.1\r\n\r\nPUBLISH|open|web\n");
    assert_eq!(http, "ERROR|this port expects lines of text, not MQTT, TLS or HTTP\n");
    assert_eq!(talk(port, "PUBLISH|log|1\nPUBLISH|open|last\n"), "ACK\nACK\n");
    assert_eq!(subscriber.line(), "last\n", "nothing else was delivered");
}

#[test]
fn a_listener_that_needs_a_password_refuses_text_clients() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_broker, port) = start(folder.path(), "listener_allow_anonymous false");
    let answers = talk(port, "PUBLISH|a|1\nPING\n");
    assert!(answers.starts_with("ERROR|") && answers.ends_with("(0x87)\n"), "{answers}");
}

#[test]
fn a_silent_subscriber_outlasts_max_keepalive() {
    let folder = tempfile::tempdir().expect("a folder");
    let (broker, port) = start(folder.path(), "max_keepalive 2");
    let mut subscriber = Subscriber::new(port, "a");
    // A later MQTT 5 client that is just as silent shows when the time is over.
    let mut silent = connect(broker.address().port());
    silent.write_all(b"\x10\x0d\0\x04MQTT\x05\x02\0\0\0\0\0").expect("it reads");
    silent.read_to_end(&mut Vec::new()).expect("the broker closes the connection");
    assert_eq!(talk(port, "PUBLISH|a|1\n"), "ACK\n");
    assert_eq!(subscriber.line(), "1\n");
}

#[test]
#[expect(deprecated, reason = "ring is the only provider that is built")]
fn lines_can_be_sent_inside_tls() {
    let folder = tempfile::tempdir().expect("a folder");
    let (certificate, key) = (folder.path().join("crt"), folder.path().join("key"));
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    std::fs::write(&certificate, own.cert.pem()).expect("written");
    std::fs::write(&key, own.signing_key.serialize_pem()).expect("written");
    let tls = format!("certfile {}\nkeyfile {}", certificate.display(), key.display());
    let (_broker, port) = start(folder.path(), &tls);
    let mut roots = RootCertStore::empty();
    roots.add(own.cert.der().clone()).expect("a certificate");
    let config =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
    let tls = ClientConnection::new(Arc::new(config), "localhost".try_into().expect("a name"));
    let (mut stream, mut answer) = (StreamOwned::new(tls.expect("TLS"), connect(port)), [0; 4]);
    stream.write_all(b"PUBLISH|a|1\n").expect("it reads");
    stream.read_exact(&mut answer).expect("an answer");
    assert_eq!(&answer, b"ACK\n");
}

/// A primary, its standby with the whole state, and their text ports. The options follow the text listeners.
fn pair(folder: &Path, options: &str) -> ([Process; 2], [u16; 2]) {
    let (mqtt, text) = ([free_port(), free_port()], [free_port(), free_port()]);
    let machines = [(0, "standby"), (1, "standby_of")].map(|(own, option)| {
        let conf = format!(
            "persistence true\n{option} localhost:{}\nwithout_standby alone\nstandby_secret link\n\
             listener {} 127.0.0.1\nprotocol text\n{options}",
            mqtt[1 - own],
            text[own]
        );
        let mut machine = Process::new(TWINBOARD, folder, option, mqtt[own], &conf);
        machine.launch();
        machine
    });
    wait_for_log(&machines[1], "has the whole state");
    (machines, text)
}

#[test]
fn a_standby_holds_lines_until_it_takes_over_and_then_applies_its_acl() {
    let folder = tempfile::tempdir().expect("a folder");
    let acl = folder.path().join("acl");
    std::fs::write(&acl, "topic readwrite n\ntopic read secret\n").expect("a file");
    let options = format!("hold_text_clients true\nacl_file {}", acl.display());
    let ([mut primary, standby], text) = pair(folder.path(), &options);
    assert!(TcpStream::connect(standby.address()).is_err(), "its MQTT port is closed");
    let mut subscriber = connect(text[1]);
    subscriber.write_all(b"SUBSCRIBE|#\n").expect("it reads");
    // The primary is alive, so this line gets too old.
    let answer = talk(text[1], "PUBLISH|n|0\n");
    assert!(answer.starts_with("ERROR|") && answer.lines().count() == 1, "{answer}");
    assert_eq!(talk(text[0], "PUBLISH|n|1\n"), "ACK\n");

    primary.end(false);
    let answers = talk(text[1], "PUBLISH|n|2\nPUBLISH|secret|x\nPING\nPUBLISH|n|3\n");
    let answers: Vec<_> = answers.lines().filter_map(|line| line.split('|').next()).collect();
    assert_eq!(answers, ["ACK", "ERROR", "PONG", "ACK"]);
    let mut subscriber = Subscriber(BufReader::new(subscriber));
    assert_eq!([subscriber.line(), subscriber.line()], ["2\n", "3\n"]);
}

#[test]
fn a_held_client_that_needs_a_password_is_refused_as_at_the_primary() {
    let folder = tempfile::tempdir().expect("a folder");
    let options = "hold_text_clients true\nlistener_allow_anonymous false";
    let ([mut primary, _standby], text) = pair(folder.path(), options);
    let at_primary = talk(text[0], "PUBLISH|n|1\n");
    primary.end(false);
    assert!(at_primary.starts_with("ERROR|"), "{at_primary}");
    assert_eq!(talk(text[1], "PUBLISH|n|2\n"), at_primary);
}

#[test]
fn an_acknowledged_line_survives_a_failover() {
    let folder = tempfile::tempdir().expect("a folder");
    let ([mut primary, mut standby], text) = pair(folder.path(), "");
    assert!(TcpStream::connect(("127.0.0.1", text[1])).is_err(), "by default, nothing is held");
    let mut away = Client::new("away", false);
    away.connect(primary.address()).expect("the primary runs");
    away.subscribe("n", QoS::AtLeastOnce).expect("the primary runs");
    assert_eq!(talk(text[0], "PUBLISH|n|1\n"), "ACK\n");

    primary.end(false);
    wait_until("the takeover", || TcpStream::connect(("127.0.0.1", text[1])).is_ok());
    let mut subscriber = Subscriber::new(text[1], "n");
    assert_eq!(talk(text[1], "PUBLISH|n|2\n"), "ACK\n");
    assert_eq!(subscriber.line(), "2\n");
    away.connect(standby.address()).expect("the standby has taken over");
    let arrived = away.receive().expect("a message");
    assert_matches!(arrived, ClientEvent::Arrived(publish) if publish.payload == "1");
    standby.end(true);
}

/// The lines are so long that most of them do not fit into the sockets of the two subscribers.
#[test]
fn a_pair_that_computes_loses_nothing_for_readers_that_have_stalled() {
    const COUNT: u32 = 60;
    let folder = tempfile::tempdir().expect("a folder");
    let ([mut primary, standby], text) = pair(folder.path(), "hold_text_clients true\nwork_ms 5");
    let numbers = |subscriber: Subscriber, until: u32| {
        let lines = subscriber.0.split(b'\n').map_while(Result::ok).filter(|it| it.ends_with(b";"));
        let numbers = lines.map(|line| String::from_utf8_lossy(&line[..3]).parse::<u32>());
        numbers.map(|it| it.expect("a number")).take_while(|it| *it != until).collect::<Vec<_>>()
    };
    let mut at_standby = connect(text[1]);
    at_standby.write_all(b"SUBSCRIBE|n\n").expect("it reads");
    let at_primary = Subscriber::new(text[0], "n");
    let mut with_qos_0 = Client::new("stalled", true);
    with_qos_0.connect(primary.address()).expect("the primary runs");
    with_qos_0.subscribe("m", QoS::AtMostOnce).expect("the primary runs");
    let mut watcher = Subscriber::new(text[0], "end");
    let mut m_at_standby = connect(text[1]);
    m_at_standby.write_all(b"SUBSCRIBE|m\n").expect("it reads");
    for number in 1..=COUNT {
        for topic in ["n", "m"] {
            let line = format!("PUBLISH|{topic}|{number:03}{};\n", " ".repeat(200_000));
            assert_eq!(talk(text[0], line), "ACK\n");
        }
    }
    // All messages before this one are computed.
    assert_eq!((talk(text[0], "PUBLISH|end|1\n"), watcher.line()), ("ACK\n".into(), "1\n".into()));

    primary.end(false);
    let mut of_n = numbers(at_primary, 0);
    let mut of_m = Vec::new();
    while let Ok(ClientEvent::Arrived(publish)) = with_qos_0.receive() {
        of_m.push(String::from_utf8_lossy(&publish.payload[..3]).parse().expect("a number"));
    }
    assert!(of_n.len().max(of_m.len()) < COUNT as usize, "the readers have not stalled");
    assert_eq!(talk(text[1], "PUBLISH|n|000;\nPUBLISH|m|000;\n"), "ACK\nACK\n");
    of_n.extend(numbers(Subscriber(BufReader::new(at_standby)), 0));
    of_m.extend(numbers(Subscriber(BufReader::new(m_at_standby)), 0));
    for got in [of_n, of_m] {
        assert_eq!(BTreeSet::from_iter(got), (1..=COUNT).collect(), "{}", standby.log());
    }
}

/// The system of one board with this conf file.
fn board(conf: &str, engine: &str) -> Result<System, String> {
    let scenario = "title = \"T\"\n[[board]]\nname = \"b\"\nconf = \"b.conf\"\n";
    let files = [("scenario.toml", scenario), ("b.conf", conf)];
    let folder =
        Folder::of("t", files.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
    let opened = folder.open_with("host", &[engine.parse().expect("an engine")]);
    System::new("t", opened.map_err(|error| error.to_string())?)
}

const BOARD: &str = "allow_anonymous true\nlistener 8080 127.0.0.1\nprotocol text\n";

#[test]
fn a_board_of_the_lab_serves_text_clients() {
    let folder = tempfile::tempdir().expect("a folder");
    let running = live::start(board(BOARD, "native").expect("a system"), folder.path());
    let port = loop {
        let snapshot = running.snapshots.recv_timeout(TIMEOUT).expect("a snapshot");
        let broker = world::broker(&snapshot, "b");
        if broker.run == RunState::Running {
            break broker.port;
        }
    };
    let mut subscriber = Subscriber::new(port, "a");
    assert_eq!(talk(port, "PUBLISH|a|1\n"), "ACK\n");
    assert_eq!(subscriber.line(), "1\n");
    running.end();
}

#[cfg(unix)]
#[test]
fn a_program_of_the_user_sends_text_through_its_own_cable() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = r#"
        exec 3<>/dev/tcp/$MQTT_HOST/$MQTT_PORT
        echo "PUBLISH|a|1" >&3 && read -r answer <&3
        [ "$answer" = ACK ] && echo "PUBLISH|a|acknowledged" >&3
        sleep 600"#;
    let scenario = format!(
        "title = 'T'\n[[board]]\nname = 'b'\nconf = 'b.conf'\n\
         [[board.program]]\nname = 'reader'\nkind = 'client'\ntopics = ['a']\n\
         [[board.program]]\nname = 'own'\nkind = 'command'\naddress = 'localhost:8080'\nspare = true\n\
         command = ['bash', '-c', '''{script}''']\n\
         [[step]]\nwait_until = {{ online = 'reader' }}\n[[step]]\nwait_until = {{ quiet = true }}\n\
         [[step]]\nstart = {{ program = 'own' }}\n[[step]]\nwait_until = {{ online = 'own' }}\n\
         [[step]]\nwait_until = {{ received = {{ program = 'reader', topic = 'a', payload = 'acknowledged' }} }}\n"
    );
    std::fs::write(folder.path().join("scenario.toml"), scenario).expect("a file");
    std::fs::write(folder.path().join("b.conf"), format!("{BOARD}listener 1883 127.0.0.1\n"))
        .expect("a file");
    let (path, data) = (folder.path().to_str().expect("text"), folder.path().join("data"));
    let data = data.to_str().expect("text");
    crate::common::twinboard(&["run", path, "--allow-commands", "--ports", "auto", "--data", data]);
}

#[test]
fn a_board_restarts_when_its_protocol_changes() {
    let [text, mqtt] = [BOARD, &BOARD.replace("text", "mqtt")]
        .map(|conf| board(conf, "native").expect("a system"));
    assert!(!text.has_same(&mqtt.hosts[0].nodes[0]));
}

#[test]
fn the_option_is_an_error_where_it_cannot_work() {
    for (conf, engine, expected) in [
        (BOARD, "mosquitto", "b.conf:3: the engine `mosquitto` does not support `protocol text`"),
        (BOARD, "rumqttd", "the engine `rumqttd` does not support"),
        (BOARD, "nats", "the engine `nats` does not support"),
        ("protocol text\nlistener 8080\n", "native", "before the `listener`"),
        (&format!("{BOARD}cluster_node a\n"), "native", "the other brokers cannot connect"),
    ] {
        let error = board(conf, engine).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn other_brokers_connect_to_a_listener_without_text() {
    let system = board(&format!("{BOARD}listener 1883 127.0.0.1\n"), "native").expect("a system");
    assert_eq!(system.hosts[0].broker().expect("a broker").listen[0].port(), 1883);
}

#[test]
fn check_knows_that_the_port_is_not_for_mqtt() {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in [
        ("hub.conf", "listener 8080\nprotocol text\n"),
        ("edge.conf", "connection up\ntopic a\naddress hub:8080\n"),
    ] {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let output = Command::new(TWINBOARD).arg("check").arg(folder.path()).output().expect("it runs");
    let said =
        String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
    for expected in
        ["8080 text", "port 8080 of hub is not for plain MQTT", "text clients have no password"]
    {
        assert!(said.contains(expected), "{expected}: {said}");
    }
    assert!(!said.contains("mosquitto does not start"), "{said}");
}
