//! Runs the programs in `src/examples`, and reads what they publish.

use std::io::{BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use twinboard_messaging::mqtt::QoS;

use super::client::{Client, ClientEvent};

/// The longest wait for a line that must come.
pub const TIMEOUT: Duration = Duration::from_mins(1);

pub fn path_of(example: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_BIN_EXE_twinboard")).with_file_name("examples");
    let path = folder.join(example).with_extension(std::env::consts::EXE_EXTENSION);
    assert!(path.exists(), "run `cargo build --examples` to build {}", path.display());
    path
}

/// A command that finds no display, and no broker of the user's shell.
pub fn command(program: impl AsRef<Path>) -> Command {
    let mut command = Command::new(program.as_ref());
    for name in ["DISPLAY", "WAYLAND_DISPLAY", "WAYLAND_SOCKET", "MQTT_HOST", "MQTT_PORT"] {
        command.env_remove(name);
    }
    command
}

/// An example that runs as if in a terminal.
pub struct Example {
    child: Child,
    /// Both its output and its errors.
    lines: Receiver<String>,
}

impl Example {
    pub fn start(name: &str, port: impl std::fmt::Display) -> Self {
        Self::spawn(command(path_of(name)).env("MQTT_PORT", port.to_string()))
    }

    pub fn spawn(command: &mut Command) -> Self {
        fn forward(from: impl std::io::Read + Send + 'static, to: Sender<String>) {
            let lines = BufReader::new(from).lines().map_while(Result::ok);
            std::thread::spawn(move || lines.map(|line| to.send(line)).all(|sent| sent.is_ok()));
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the example starts");
        let (sender, lines) = crossbeam_channel::unbounded();
        forward(child.stdout.take().expect("a pipe"), sender.clone());
        forward(child.stderr.take().expect("a pipe"), sender);
        Self { child, lines }
    }

    pub fn type_line(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().expect("a pipe"), "{line}").expect("it reads");
    }

    /// Waits for its end, which closes its output.
    #[track_caller]
    pub fn exit_code(&mut self) -> Option<i32> {
        let deadline = Instant::now() + TIMEOUT;
        while self.lines.recv_deadline(deadline).is_ok() {}
        assert!(Instant::now() < deadline, "it has not ended");
        self.child.wait().expect("it ends").code()
    }

    /// Waits for the next line with this text, and returns the lines before it.
    #[track_caller]
    pub fn wait_for(&self, text: &str) -> Vec<String> {
        self.read_until(text).0
    }

    #[track_caller]
    pub fn next_line_with(&self, text: &str) -> String {
        self.read_until(text).1
    }

    #[track_caller]
    fn read_until(&self, text: &str) -> (Vec<String>, String) {
        let deadline = Instant::now() + TIMEOUT;
        let mut before = Vec::new();
        while let Ok(line) = self.lines.recv_deadline(deadline) {
            if line.contains(text) {
                return (before, line);
            }
            before.push(line);
        }
        panic!("no line with `{text}` in {before:#?}");
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        self.child.wait().expect("it ends");
    }
}

/// A client from outside that is subscribed with QoS 2.
pub struct Subscriber(Client);

impl Subscriber {
    pub fn new(port: u16, filter: &str) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let mut client = Client::new(&format!("outside{}", COUNT.fetch_add(1, Relaxed)), true);
        client.connect((Ipv4Addr::LOCALHOST, port).into()).expect("it connects");
        client.subscribe(filter, QoS::ExactlyOnce).expect("it subscribes");
        Self(client)
    }

    pub fn publish(&mut self, topic: &str, payload: &str, retain: bool) {
        self.0.publish(topic, payload, QoS::AtLeastOnce, retain).expect("it publishes");
    }

    /// The next message. States have a letter each: `o` for OK, `x` for KO, and `?` for unknown.
    pub fn receive(&mut self) -> String {
        let payload = loop {
            if let ClientEvent::Arrived(message) = self.0.receive().expect("a packet") {
                break message.payload;
            }
        };
        let Ok(serde_json::Value::Object(states)) = serde_json::from_slice(&payload) else {
            return String::from_utf8_lossy(&payload).into_owned();
        };
        let letter = |is_ok: bool| if is_ok { 'o' } else { 'x' };
        states.values().map(|state| state.as_bool().map_or('?', letter)).collect()
    }

    /// Asserts that exactly these are the next messages.
    #[track_caller]
    pub fn expect(&mut self, expected: &[&str]) {
        for (index, message) in expected.iter().enumerate() {
            assert_eq!(self.receive(), *message, "message {index} of {expected:?}");
        }
    }

    /// Skips the messages before this one.
    pub fn wait_for(&mut self, expected: &str) {
        while self.receive() != expected {}
    }
}
