//! `twinboard watch` in front of mosquitto, and of a broker that acknowledges messages and does not
//! deliver them.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::common::client::Client;
use crate::common::process::{Process, free_port};
use twinboard_messaging::mqtt::packet::ProtocolLevel;

/// A subscriber that is connected for this long after the acknowledgement must have the message.
const DELIVERY_TIME: Duration = Duration::from_secs(2);
/// The longest wait for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(30);

struct Watch {
    child: Child,
    /// Where clients connect.
    address: SocketAddr,
    /// The file with its standard output.
    output: std::path::PathBuf,
}

impl Watch {
    fn start(folder: &Path, broker: SocketAddr) -> Self {
        Self::with_flags(folder, broker, &[])
    }

    fn with_flags(folder: &Path, broker: SocketAddr, flags: &[&str]) -> Self {
        let output = folder.join("output.txt");
        let mut child = Command::new(env!("CARGO_BIN_EXE_twinboard"))
            .args(["watch", &broker.to_string()])
            .args(flags)
            .stdin(Stdio::piped())
            .stdout(File::create(&output).expect("a file"))
            .stderr(Stdio::piped())
            .spawn()
            .expect("twinboard starts");
        let mut line = String::new();
        let mut stderr = BufReader::new(child.stderr.as_mut().expect("a pipe"));
        stderr.read_line(&mut line).expect("text");
        let address = line.trim().rsplit(' ').next().and_then(|address| address.parse().ok());
        Self { child, address: address.unwrap_or_else(|| panic!("{line}")), output }
    }

    fn output(&self) -> String {
        std::fs::read_to_string(&self.output).expect("text")
    }

    /// Waits until the output contains `words` `count` times.
    fn wait_until(&self, words: &str, count: usize) {
        let started = Instant::now();
        while self.output().matches(words).count() < count {
            assert!(started.elapsed() < TIMEOUT, "{words}: {}", self.output());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Ends the process; returns its exit status and output.
    fn quit(mut self) -> (Option<i32>, String) {
        writeln!(self.child.stdin.take().expect("a pipe"), "quit").expect("an open pipe");
        let status = self.child.wait().expect("twinboard ends");
        (status.code(), self.output())
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            self.child.kill().and_then(|()| self.child.wait()).expect("twinboard can be killed");
        }
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn watch_finds_no_breach_at_mosquitto() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut broker = Process::new("mosquitto", folder.path(), "broker", free_port(), "user root\n");
    broker.start();
    let watch = Watch::start(folder.path(), broker.address());
    let port = watch.address.port().to_string();
    let tool = |name: &str, arguments: &[&str]| {
        let mut command = Command::new(name);
        command.args(["-h", "127.0.0.1", "-p", &port]).args(arguments).stdout(Stdio::null());
        command.spawn().expect("a mosquitto client starts")
    };
    // Difficult to judge: clients without an id, overlapping subscriptions and equal payloads.
    let overlapping = ["-t", "home/#", "-t", "home/lamp", "-q", "2", "-W", "30"];
    let subscribers = ["mqttv311", "mqttv5"].map(|version| {
        let end = ["-C", "12", "-V", version];
        tool("mosquitto_sub", &[&overlapping[..], &end].concat())
    });
    watch.wait_until("SUBACK", 2);
    for round in 0..12 {
        let (qos, version) = ((round % 3).to_string(), ["mqttv5", "mqttv311"][round % 2]);
        let will = ["--will-topic", "home/lamp", "--will-payload", "on"];
        let message = ["-t", "home/lamp", "-m", "on", "-r", "-q", &qos, "-V", version];
        let status = tool("mosquitto_pub", &[&message[..], &will].concat()).wait();
        assert!(status.expect("the publisher ends").success());
    }
    for mut subscriber in subscribers {
        assert!(subscriber.wait().expect("the subscriber ends").success());
    }
    let (status, output) = watch.quit();
    broker.end(true);
    assert_eq!(status, Some(0), "{output}");
    assert!(output.contains("kept    every promise: 12 published"), "{output}");
}

/// Reads a packet of less than 128 bytes; returns its first byte, and the bytes after its length.
fn read(stream: &mut TcpStream) -> std::io::Result<(u8, Vec<u8>)> {
    let mut head = [0; 2];
    stream.read_exact(&mut head)?;
    let mut rest = vec![0; head[1].into()];
    stream.read_exact(&mut rest)?;
    Ok((head[0], rest))
}

/// An MQTT 3.1.1 broker that acknowledges all messages and delivers none.
fn forgetful_broker() -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            std::thread::spawn(move || {
                while let Ok((kind, rest)) = read(&mut stream) {
                    // The packet id of a PUBLISH follows the topic "t".
                    let answer = match kind >> 4 {
                        1 => vec![0x20, 2, 0, 0],
                        3 => vec![0x50, 2, rest[3], rest[4]],
                        6 => vec![0x70, 2, rest[0], rest[1]],
                        8 => vec![0x90, 3, rest[0], rest[1], 2],
                        _ => return,
                    };
                    stream.write_all(&answer).expect("an open connection");
                }
            });
        }
    });
    address
}

#[test]
fn watch_reports_lost_messages_after_the_subscriber_has_disconnected() {
    let folder = tempfile::tempdir().expect("a folder");
    let watch = Watch::start(folder.path(), forgetful_broker());
    let connect = |name: u8| {
        let mut stream = TcpStream::connect(watch.address).expect("an open port");
        let packet = [0x10, 13, 0, 4, b'M', b'Q', b'T', b'T', 4, 2, 0, 60, 0, 1, name];
        stream.write_all(&packet).expect("an open connection");
        read(&mut stream).expect("CONNACK");
        stream
    };
    let mut subscriber = connect(b's');
    subscriber.write_all(&[0x82, 6, 0, 1, 0, 1, b't', 2]).expect("an open connection");
    read(&mut subscriber).expect("SUBACK");
    let mut publisher = connect(b'p');
    for id in 1..=10 {
        publisher.write_all(&[0x34, 6, 0, 1, b't', 0, id, b'a' + id]).expect("an open connection");
        read(&mut publisher).expect("PUBREC");
        publisher.write_all(&[0x62, 2, 0, id]).expect("an open connection");
        read(&mut publisher).expect("PUBCOMP");
    }
    std::thread::sleep(DELIVERY_TIME + DELIVERY_TIME / 4);
    subscriber.write_all(&[0xe0, 0]).expect("an open connection");
    drop(subscriber);
    watch.wait_until("the connection ended", 1);
    let (status, output) = watch.quit();
    assert_eq!(status, Some(1), "{output}");
    assert!(output.contains("broken  10 deliveries lost: 10 published"), "{output}");
}

/// Clients with one id, which take turns in their version of MQTT. So they cannot be one device that resets.
fn twins(id: &str, count: usize) -> Vec<Client> {
    let levels = [ProtocolLevel::V311, ProtocolLevel::V5].into_iter().cycle().take(count);
    levels.map(|level| Client::new(id, true).with_version(level)).collect()
}

#[test]
fn watch_names_causes_and_shows_control_characters() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut broker =
        Process::new(env!("CARGO_BIN_EXE_twinboard"), folder.path(), "b", free_port(), "");
    let watch = Watch::start(folder.path(), broker.address());
    Client::new("early", true).connect(watch.address).expect_err("no broker");
    let (_, output) = watch.quit();
    assert!(output.contains("cause   no broker answers at 127.0.0.1:"), "{output}");
    broker.start();
    let watch = Watch::start(folder.path(), broker.address());
    let mut clients = twins("a\u{1b}\nb", 8);
    for (at, client) in clients.iter_mut().enumerate() {
        client.connect(watch.address).expect("a connection");
        watch.wait_until("CONNACK", at + 1);
    }
    let (_, output) = watch.quit();
    assert!(
        output.contains(r"two clients have the same id `a\u{1b}\nb`") && !output.contains('\u{1b}'),
        "{output}"
    );
}

#[test]
#[cfg(target_os = "linux")]
fn watch_listens_at_an_address_and_names_a_mistake_with_its_fix() {
    let folder = tempfile::tempdir().expect("a folder");
    let program = env!("CARGO_BIN_EXE_twinboard");
    let mut broker = Process::new(program, folder.path(), "broker", free_port(), "");
    broker.start();
    let address = SocketAddr::from(([127, 0, 0, 2], free_port()));
    let flags = ["--listen", &address.to_string()];
    let watch = Watch::with_flags(folder.path(), broker.address(), &flags);
    assert_eq!(watch.address, address);
    let mut twins = twins("twin", 4);
    for twin in &mut twins {
        twin.connect(address).expect("a connection");
    }
    watch.wait_until("CONNACK", twins.len());
    let (status, output) = watch.quit();
    let cause = output.lines().find(|line| line.starts_with("  cause")).unwrap_or_default();
    assert!(cause.ends_with("Fix: give each client an id of its own"), "{output}");
    assert_eq!((status, cause.matches("127.0.0.").count() >= 2), (Some(0), true), "{output}");
}
