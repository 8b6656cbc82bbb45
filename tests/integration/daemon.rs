//! `twinboard broker` as a daemon: signals, its log, the system clock and a full disk.
#![cfg(unix)]

use std::assert_matches;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Message, Properties, Property, QoS, Topic};

const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");
const TIMEOUT: Duration = Duration::from_secs(20);

/// A broker process with its conf and its log in a folder.
struct Daemon {
    folder: PathBuf,
    child: Child,
}

impl Daemon {
    fn start(folder: &Path, options: &str) -> Self {
        Self::start_with(Command::new(TWINBOARD), folder, options)
    }

    /// Starts the broker with a command that ends with the executable.
    fn start_with(mut command: Command, folder: &Path, options: &str) -> Self {
        let folder = folder.to_owned();
        write_conf(&folder, options);
        command.args(["broker", "-p", "0", "-c"]).arg(folder.join("broker.conf"));
        let child = command.stdin(Stdio::null()).spawn().expect("the broker starts");
        Self { folder, child }
    }

    /// Waits until the log has a line with `text`; returns the rest of the line after it.
    fn wait_for_log(&self, text: &str) -> String {
        let until = Instant::now() + TIMEOUT;
        loop {
            let log = std::fs::read_to_string(self.folder.join("log")).unwrap_or_default();
            let found = log.lines().find_map(|line| line.split_once(text));
            if let Some((_, rest)) = found {
                return rest.to_owned();
            }
            assert!(Instant::now() < until, "no {text:?} in {log}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    fn address(&self) -> SocketAddr {
        self.wait_for_log("listening on ").parse().expect("an address")
    }

    fn signal(&self, name: &str) {
        let sent = Command::new("kill").args([name, &self.child.id().to_string()]).status();
        assert!(sent.expect("kill starts").success(), "the broker has ended");
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let ended = self.child.kill().and_then(|()| self.child.wait());
        ended.expect("the broker can be killed");
    }
}

#[test]
fn the_log_says_that_a_store_of_mosquitto_is_not_read() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = folder.path().join("mosquitto.db");
    std::fs::write(&store, "of mosquitto").expect("a file");
    let options = format!("persistence true\npersistence_location {}", folder.path().display());
    Daemon::start(folder.path(), &options).wait_for_log("mosquitto.db is not read");
    assert_eq!(std::fs::read_to_string(store).expect("a file"), "of mosquitto");
}

fn write_conf(folder: &Path, options: &str) {
    let log = folder.join("log");
    let text = format!("log_dest file {}\n{options}\n", log.display());
    std::fs::write(folder.join("broker.conf"), text).expect("a config file");
}

#[test]
fn sighup_does_not_open_a_port_on_the_network_in_favour_of_a_plugin() {
    let folder = tempfile::tempdir().expect("a folder");
    let port = crate::common::process::free_port();
    let daemon = Daemon::start(folder.path(), &format!("listener {port}"));
    daemon.wait_for_log("refuses every client");
    write_conf(folder.path(), &format!("listener {port}\nallow_anonymous true\nplugin auth.so"));
    daemon.signal("-HUP");
    daemon.wait_for_log("the settings stay as they are");
    Client::new("a", true).connect(([127, 0, 0, 1], port).into()).expect_err("it needs a password");
}

#[test]
fn sighup_reloads_the_conf_and_only_sigterm_ends_the_broker() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut daemon = Daemon::start(folder.path(), "");
    let address = daemon.address();
    let mut client = Client::new("a", true);
    client.connect(address).expect("the broker runs");
    let port = daemon.wait_for_log("a connected with a clean session (from 127.0.0.1:");
    assert!(port.trim_end_matches(')').parse::<u16>().is_ok(), "{port}");

    // Log rotation, and a new limit.
    let log = folder.path().join("log");
    std::fs::rename(&log, folder.path().join("log.1")).expect("renamed");
    write_conf(folder.path(), "global_max_clients 1\npersistence true\nwork_ms 5");
    daemon.signal("-HUP");
    daemon.wait_for_log("the configuration was read again");
    daemon.wait_for_log("`persistence` needs a restart");
    daemon.wait_for_log("`work_ms` needs a restart");
    Client::new("b", true).connect(address).expect_err("one client is allowed");
    daemon.wait_for_log("refused b: global_max_clients is reached (from 127.0.0.1:");

    // A conf with a mistake changes nothing.
    write_conf(folder.path(), "global_max_clients many");
    daemon.signal("-HUP");
    daemon.wait_for_log("the settings stay as they are");
    daemon.wait_for_log("broker.conf:2:");
    Client::new("c", true).connect(address).expect_err("one client is allowed");

    daemon.signal("-USR1");
    daemon.wait_for_log("SIGUSR1 saves nothing");
    daemon.signal("-USR2");
    daemon.wait_for_log("SIGUSR2 dumps nothing");
    client.publish("t", "x", QoS::AtLeastOnce, false).expect("the broker runs");
    let answer = client.receive().expect("the broker runs");
    assert_matches!(answer, ClientEvent::Acknowledged(publish) if publish.payload == "x");
    daemon.signal("-TERM");
    assert!(daemon.child.wait().expect("the broker ends").success());
}

/// Users by `mosquitto_passwd` 2.0: Ann has the password `right`.
const ANN: &str = "ann:$7$101$M8a+R6Ba63xhHPcY$4OeBtmMf/Dh9hS7SIGFKaJERsgIDM+PGw+tXdHhWdOlnpTDPNgF\
                   0XM0j2+plKD2RZ37ovHpR3+VHR0Vny4uBMg==\n";

#[test]
fn sighup_reloads_passwords_and_the_access_list() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name);
    let write = |name: &str, text: &str| std::fs::write(path(name), text).expect("a file");
    write("users", ANN);
    write("acl", "user ann\ntopic read #\n");
    let options = format!(
        "allow_anonymous false\npassword_file {}\nacl_file {}",
        path("users").display(),
        path("acl").display()
    );
    let daemon = Daemon::start(folder.path(), &options);
    let address = daemon.address();
    let connect = |user: &str, password: &str| {
        let mut client = Client::new(user, true).with_login(user, password);
        client.connect(address).map(|_| client)
    };
    connect("ann", "wrong").err().expect("the password is wrong");
    Client::new("c", true).connect(address).expect_err("there is no user name");
    daemon.wait_for_log("refused ann: the user name or the password is not accepted");
    let mut ann = connect("ann", "right").expect("the password is right");
    ann.subscribe("#", QoS::AtMostOnce).expect("the broker runs");
    let mut arrives = || {
        ann.publish("t", "x", QoS::AtLeastOnce, false).expect("the broker runs");
        // The message comes before its acknowledgement.
        matches!(ann.receive().expect("an answer"), ClientEvent::Arrived(_))
    };
    assert!(!arrives());

    connect("eve", "right").err().expect("there is no such user");
    let eve = ANN.replace("ann", "eve");
    write("users", &format!("{ANN}{eve}"));
    write("acl", "user ann\ntopic #\n");
    daemon.signal("-HUP");
    daemon.wait_for_log("the configuration was read again");
    assert!(arrives());
    connect("eve", "right").expect("she is a user now");

    write("users", &eve);
    daemon.signal("-HUP");
    // The acknowledgement of the last message may come first.
    let mut answers = std::iter::repeat_with(|| ann.receive());
    let end = answers.find_map(Result::err).expect("she is disconnected");
    assert!(format!("{end:?}").contains("UnexpectedEof"), "{end:?}");
    connect("ann", "right").err().expect("she is no user any more");
    let log = std::fs::read_to_string(path("log")).expect("a log");
    assert!(!log.contains("right") && !log.contains("wrong"), "{log}");
}

/// This hash takes a second or so to check.
/// `SSL_CERT_FILE` names the authorities that the system trusts.
#[test]
fn a_bridge_can_trust_the_authorities_of_the_system() {
    let folder = tempfile::tempdir().expect("a folder");
    let (certificate, key) = (folder.path().join("crt"), folder.path().join("key"));
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    std::fs::write(&certificate, own.cert.pem()).expect("written");
    std::fs::write(&key, own.signing_key.serialize_pem()).expect("written");
    let port = free_port();
    let tls = format!("certfile {}\nkeyfile {}", certificate.display(), key.display());
    let mut cloud = Process::new(TWINBOARD, folder.path(), "cloud", port, &tls);
    cloud.start();
    let bridge = format!(
        "connection up\naddress localhost:{port}\nbridge_tls_use_os_certs true\ntopic a out 1"
    );
    let mut command = Command::new(TWINBOARD);
    command.env("SSL_CERT_FILE", &certificate);
    Daemon::start_with(command, folder.path(), &bridge).wait_for_log("up is connected");
}

#[test]
fn the_check_of_a_password_does_not_delay_other_clients() {
    let folder = tempfile::tempdir().expect("a folder");
    let users = folder.path().join("users");
    // With this many iterations, the check does not end during this test.
    std::fs::write(&users, ANN.replace("101", "2000000000")).expect("a file");
    let daemon = Daemon::start(folder.path(), &format!("password_file {}", users.display()));
    let address = daemon.address();
    let mut other = Client::new("other", true);
    other.connect(address).expect("anonymous clients are allowed");
    let slow = std::thread::spawn(move || {
        let refused = Client::new("ann", true).with_login("ann", "right").connect(address);
        refused.expect_err("the broker ends first");
    });
    for _ in 0..200 {
        other.publish("t", "x", QoS::AtLeastOnce, false).expect("the broker runs");
        let answer = other.receive().expect("the broker runs");
        assert_matches!(answer, ClientEvent::Acknowledged(_));
    }
    assert!(!slow.is_finished(), "the check still runs");
    drop(daemon);
    slow.join().expect("the client ends");
}

/// A connected client may use the Receive Maximum of its CONNACK until it disconnects.
#[test]
fn a_lower_receive_maximum_applies_only_to_new_connections() {
    let folder = tempfile::tempdir().expect("a folder");
    let daemon = Daemon::start(folder.path(), "");
    let address = daemon.address();
    let mut client = Client::new("a", true).with_version(ProtocolLevel::V5);
    client.connect(address).expect("the broker runs");
    write_conf(folder.path(), "max_inflight_messages 1");
    daemon.signal("-HUP");
    daemon.wait_for_log("the configuration was read again");
    for _ in 0..20 {
        client.publish("t", "x", QoS::ExactlyOnce, false).expect("the broker runs");
    }
    client.finish().expect("the client is connected");
}

/// The system clock is set back by an hour while the broker is stopped.
#[test]
fn a_clock_set_back_does_not_extend_message_expiry() {
    let folder = tempfile::tempdir().expect("a folder");
    let location = folder.path().display();
    let conf = format!("persistence true\npersistence_location {location}\nsys_interval 0");
    let mut client = Client::new("a", true).with_version(ProtocolLevel::V5);
    let retained = |client: &mut Client| {
        client.subscribe("#", QoS::AtMostOnce).expect("the broker runs");
        client.publish("fence", "", QoS::AtLeastOnce, false).expect("the broker runs");
        let mut topics = Vec::new();
        loop {
            if let ClientEvent::Arrived(publish) = client.receive().expect("the broker runs") {
                if publish.topic.as_str() == "fence" {
                    return topics;
                }
                topics.push(publish.topic.to_string());
            }
        }
    };
    for (round, set_back) in [false, false, true].into_iter().enumerate() {
        let mut daemon = Daemon::start(folder.path(), &conf);
        client.connect(daemon.address()).expect("the broker runs");
        if round == 0 {
            for (topic, properties) in [
                ("minutes", Properties::of(&[Property::MessageExpiryInterval(1800)])),
                ("stays", Properties::NONE),
            ] {
                let topic = Topic::parse(topic).expect("a topic");
                let message = Message::new(topic, "x", QoS::AtLeastOnce, true);
                client
                    .publish_message(&Message { properties, ..message })
                    .expect("the broker runs");
                let answer = client.receive().expect("the broker runs");
                assert_matches!(answer, ClientEvent::Acknowledged(_));
            }
        }
        let expected: &[&str] = if set_back { &["stays"] } else { &["minutes", "stays"] };
        assert_eq!(retained(&mut client), expected, "in round {round}");
        daemon.signal("-TERM");
        assert!(daemon.child.wait().expect("the broker ends").success());
        std::fs::remove_file(folder.path().join("log")).expect("a log");
        if round == 1 {
            // The broker compares the clock with the time of this file: a later time has the same
            // effect as a clock that was set back.
            let file =
                File::options().write(true).open(folder.path().join("mosquitto.sqlite3.lock"));
            let later = SystemTime::now() + Duration::from_hours(1);
            file.and_then(|file| file.set_modified(later)).expect("a time");
        }
    }
}

/// A command that runs another one with a disk of 16 MB.
#[cfg(target_os = "linux")]
fn on_small_disk(disk: &Path) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c"]);
    let mount = format!("mount -t tmpfs -o size=16m small '{}'", disk.display());
    command.arg(format!("{mount} && exec \"$0\" \"$@\""));
    command
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs user namespaces, to mount a small disk"]
fn clients_can_still_receive_their_queues_when_the_disk_is_full() {
    let folder = tempfile::tempdir().expect("a folder");
    let disk = folder.path().join("disk");
    std::fs::create_dir(&disk).expect("a folder");
    let mut command = on_small_disk(&disk);
    command.arg(TWINBOARD);
    let conf = format!(
        "persistence true\npersistence_location {}\nmax_queued_messages 0\nsys_interval 0",
        disk.display()
    );
    let daemon = Daemon::start_with(command, folder.path(), &conf);
    let address = daemon.address();
    let mut offline = Client::new("offline", false);
    offline.connect(address).expect("the broker runs");
    offline.subscribe("queued", QoS::AtLeastOnce).expect("the broker runs");
    drop(offline);
    let mut publisher = Client::new("publisher", true).with_version(ProtocolLevel::V5);
    publisher.connect(address).expect("the broker runs");

    let mut publish = |bytes| {
        let payload = "x".repeat(bytes);
        publisher.publish("queued", &payload, QoS::AtLeastOnce, false).expect("the broker runs");
        loop {
            match publisher.receive().expect("the broker runs") {
                ClientEvent::Acknowledged(_) => return true,
                ClientEvent::Refused => return false,
                _ => {}
            }
        }
    };
    let receive = |count| {
        let mut offline = Client::new("offline", false);
        assert!(offline.connect(address).expect("a client may connect"));
        let mut arrived = 0;
        while arrived < count {
            let event = offline.receive().expect("the broker runs");
            arrived += usize::from(matches!(event, ClientEvent::Arrived(_)));
        }
    };

    // First another program fills the disk, and then the broker's own queue does.
    let other_file = format!("/proc/{}/root{}/other", daemon.child.id(), disk.display());
    assert!(publish(1));
    for is_filled_by_other in [true, false] {
        if is_filled_by_other {
            let error =
                std::fs::write(&other_file, vec![0; 16 << 20]).expect_err("it is too large");
            assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
        }
        let mut queued = 1;
        while publish(100_000) {
            queued += 1;
            assert!(queued < 1000, "the disk has 16 MB");
        }
        daemon.wait_for_log("the store does not accept new messages: ");
        receive(queued);
        // Only a store this small cannot gain space by shortening its own files.
        if is_filled_by_other {
            assert!(!publish(1), "the disk is still full");
            std::fs::remove_file(&other_file).expect("a file");
        }
        // The last acknowledgements may not be stored yet.
        let until = Instant::now() + TIMEOUT;
        while !publish(1) {
            assert!(Instant::now() < until, "there is space again");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    daemon.wait_for_log("the store accepts new messages again");
}
