//! The traces, reports and capture files of `twinboard run`, and `twinboard watch` in front of a
//! running broker.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Output, Stdio};

use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};
use twinboard_messaging::mqtt::QoS;

fn twinboard() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.stdin(Stdio::null());
    command
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("text")
}

/// Runs twinboard until it ends.
fn run(folder: &Path, arguments: &[&str]) -> Output {
    twinboard().current_dir(folder).args(arguments).output().expect("twinboard starts")
}

#[test]
fn the_trace_of_a_run_gives_the_same_verdict_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let arguments = "run counting --ports auto --data data --report html --output run.html \
                     --trace run.jsonl --pcapng run.pcapng";
    let output = run(folder, &arguments.split_whitespace().collect::<Vec<_>>());
    assert!(output.status.success() && output.stdout.is_empty(), "{}", text(&output.stderr));
    let page = std::fs::read_to_string(folder.join("run.html")).expect("a page");
    for part in ["PASSED", "bridge_to_broker2", "the broker of board1", "median", "<b>350</b>"] {
        assert!(page.contains(part), "{part}");
    }
    let judged = run(folder, &["trace", "run.jsonl", "--verdict", "--pcapng", "again.pcapng"]);
    let expected = "kept    every promise: 350 published, 350 bridged, 1050 delivered\n";
    assert!(judged.status.success(), "{}", text(&judged.stderr));
    assert!(text(&judged.stdout).contains(expected), "{}", text(&judged.stdout));
    let (one, other) = (folder.join("run.pcapng"), folder.join("again.pcapng"));
    let read = |path: &Path| std::fs::read(path).expect("a file");
    assert!(read(&one) == read(&other), "the captures of the run and of its trace differ");
    let paths = run(folder, &["trace", "run.jsonl", "--paths", "--topic", "count"]);
    let paths = text(&paths.stdout);
    assert_eq!(paths.lines().filter(|line| line.starts_with("message ")).count(), 350);
    assert!(
        paths.contains("over the bridge `bridge_to_broker2` (rule `topic count out 2`): delivered")
    );
    let ladder = text(&run(folder, &["trace", "run.jsonl", "--ladder"]).stdout);
    assert!(ladder.contains("** bridge_to_broker2: cut **"), "{ladder}");
    let no_trace = run(folder, &["trace", "run.html"]);
    assert!(text(&no_trace.stderr).contains("run.html: line 1: not a trace file"));
}

/// A library for `LD_PRELOAD`. The time of day begins at midnight, and is three hours later from the
/// moment at which the brokers store something.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const SLEEP: &str = r#"
    #include <sys/syscall.h>
    #include <time.h>
    #include <unistd.h>
    static time_t start;
    int clock_gettime(clockid_t clock, struct timespec *now) {
        long status = syscall(SYS_clock_gettime, clock, now);
        if (clock != CLOCK_REALTIME) return status;
        if (!start) start = now->tv_sec;
        now->tv_sec += 86400 - start % 86400 + (access("data/lab/state", F_OK) ? 0 : 3 * 3600);
        return status;
    }
"#;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn a_sleep_changes_the_times_of_day_and_not_the_verdict() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    std::fs::write(folder.join("sleep.c"), SLEEP).expect("a file");
    let mut compiler = Command::new("cc");
    compiler.current_dir(folder).args(["-shared", "-fPIC", "-o", "sleep.so", "sleep.c"]);
    assert!(compiler.status().expect("Rust needs `cc` to link").success());
    run(folder, &["new", "lab"]);
    let mut command = twinboard();
    command.current_dir(folder).env("LD_PRELOAD", folder.join("sleep.so")).env("TZ", "UTC");
    command.args(["run", "lab", "--ports", "auto", "--data", "data", "--trace", "run.jsonl"]);
    let output = command.output().expect("twinboard starts");
    assert!(output.status.success(), "{output:?}");
    let lines = text(&run(folder, &["trace", "run.jsonl"]).stdout);
    let hours: Vec<_> =
        lines.lines().filter_map(|line| line.split_whitespace().nth(1)?.get(..2)).collect();
    assert_eq!([hours[0], hours[hours.len() - 1]], ["00", "03"], "{lines}");
    let paths = text(&run(folder, &["trace", "run.jsonl", "--paths"]).stdout);
    assert!(paths.contains(", 03:0") && !paths.contains(", 00:0"), "{paths}");
}

/// A process of `twinboard watch`.
struct Watch {
    child: Option<Child>,
    /// Where clients connect.
    address: SocketAddr,
    stderr: BufReader<ChildStderr>,
}

impl Watch {
    fn start(folder: &Path, broker: SocketAddr, arguments: &[&str]) -> Self {
        let mut command = twinboard();
        command.current_dir(folder).arg("watch").arg(broker.to_string()).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("twinboard starts");
        let mut stderr = BufReader::new(child.stderr.take().expect("a pipe"));
        let mut line = String::new();
        stderr.read_line(&mut line).expect("text");
        let address = line.trim().rsplit(' ').next().and_then(|address| address.parse().ok());
        Self { child: Some(child), address: address.unwrap_or_else(|| panic!("{line}")), stderr }
    }

    /// Writes a command line, and returns the answer.
    fn command(&mut self, line: &str) -> String {
        let child = self.child.as_mut().expect("a running process");
        let input = child.stdin.as_mut().expect("a pipe");
        writeln!(input, "{line}").expect("an open pipe");
        let mut answer = String::new();
        self.stderr.read_line(&mut answer).expect("text");
        answer
    }

    /// Ends the process; returns its output, and the rest of its standard error.
    fn quit(mut self) -> (Output, String) {
        let mut child = self.child.take().expect("a running process");
        writeln!(child.stdin.take().expect("a pipe"), "quit").expect("an open pipe");
        let output = child.wait_with_output().expect("twinboard ends");
        let mut stderr = String::new();
        self.stderr.read_to_string(&mut stderr).expect("text");
        (output, stderr)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take()
            && let Err(error) = child.kill().and_then(|()| child.wait())
        {
            eprintln!("twinboard watch could not be stopped: {error}");
        }
    }
}

fn broker(folder: &Path) -> Process {
    let program = env!("CARGO_BIN_EXE_twinboard");
    let mut broker = Process::new(program, folder, "broker", free_port(), "persistence true");
    broker.start();
    broker
}

fn connected(name: &str, address: SocketAddr) -> Client {
    let mut client = Client::new(name, false);
    client.connect(address).expect("a connection through the cable");
    client
}

/// Waits for the next message.
fn next_payload(client: &mut Client) -> Vec<u8> {
    loop {
        if let ClientEvent::Arrived(publish) = client.receive().expect("an open connection") {
            return publish.payload.to_vec();
        }
    }
}

/// Waits for the PUBREC of a message, and answers it with PUBREL.
fn wait_for_acknowledgement(client: &mut Client) {
    while !matches!(client.receive().expect("an open connection"), ClientEvent::Acknowledged(_)) {}
}

#[test]
fn watch_sets_faults_and_judges_a_running_broker() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut broker = broker(folder.path());
    let arguments = ["--format", "ladder", "--trace", "watch.jsonl"];
    let mut watch = Watch::start(folder.path(), broker.address(), &arguments);
    let (mut publisher, mut subscriber) =
        (connected("publisher", watch.address), connected("subscriber", watch.address));
    subscriber.subscribe("news", QoS::ExactlyOnce).expect("SUBACK");
    assert!(watch.command("fault hold = { direction = 1 }").contains("is not a valid fault"));
    let drop = "fault direction = \"in\", drop = { packet = \"PUBCOMP\" }";
    assert_eq!(watch.command(drop), "done: drop the next PUBCOMP (in)\n");
    publisher.publish("news", "one", QoS::ExactlyOnce, false).expect("sent");
    assert_eq!(next_payload(&mut subscriber), b"one");
    wait_for_acknowledgement(&mut publisher);
    // Packets keep their order: when the second message is acknowledged, the first PUBCOMP was
    // dropped.
    publisher.publish("news", "two", QoS::ExactlyOnce, false).expect("sent");
    wait_for_acknowledgement(&mut publisher);
    assert_eq!(next_payload(&mut subscriber), b"two");
    // A new connection completes the handshake. [MQTT-4.4.0-1]
    assert_eq!(watch.command("reset"), "done: reset all connections\n");
    for client in [&mut publisher, &mut subscriber] {
        while client.receive().is_ok() {}
        assert!(client.connect(watch.address).expect("a connection"), "the session was lost");
    }
    publisher.finish().expect("an open connection");
    let (output, _) = watch.quit();
    let shown = text(&output.stdout);
    assert!(output.status.success(), "{shown}");
    assert!(shown.contains("PUBLISH 1 news QoS 2 one"), "{shown}");
    assert!(shown.contains("dropped (drop)"), "{shown}");
    assert!(
        shown.contains("kept    every promise: 2 published, 0 bridged, 2 delivered"),
        "{shown}"
    );
    let judged = run(folder.path(), &["trace", "watch.jsonl", "--verdict"]);
    assert!(text(&judged.stdout).contains("kept    every promise: 2 published"), "{judged:?}");
    broker.end(true);
}

#[test]
fn watch_fails_when_the_broker_forgets_a_session() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut broker = broker(folder.path());
    let mut watch = Watch::start(folder.path(), broker.address(), &["--format", "json"]);
    let (mut subscriber, address) = (connected("subscriber", watch.address), watch.address);
    subscriber.subscribe("news", QoS::ExactlyOnce).expect("SUBACK");
    broker.end(false);
    for file in std::fs::read_dir(folder.path()).expect("the folder") {
        let path = file.expect("a file").path();
        if path.to_string_lossy().contains("sqlite3") {
            std::fs::remove_file(path).expect("a file");
        }
    }
    broker.start();
    while subscriber.receive().is_ok() {}
    assert!(!subscriber.connect(address).expect("the broker listens"), "the session was kept");
    assert_eq!(watch.command("release"), "done: let 1 packet go\n");
    let (output, stderr) = watch.quit();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(
        stderr.contains("forgot: ") && stderr.contains("the persistent session of `subscriber`"),
        "{stderr}"
    );
    let shown = text(&output.stdout);
    let reader =
        twinboard_execution::report::jsonl::Reader::new(shown.as_bytes()).expect("a header");
    let entries: Result<Vec<_>, _> = reader.collect();
    assert!(entries.expect("JSON lines and nothing else").len() > 5);
}

/// `timeout` sends its signal to the process and to its group.
#[cfg(unix)]
#[test]
fn a_signal_that_comes_twice_is_one_request_to_stop() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut broker = broker(folder.path());
    let mut watch = Watch::start(folder.path(), broker.address(), &[]);
    let (mut publisher, mut subscriber) =
        (connected("publisher", watch.address), connected("subscriber", watch.address));
    subscriber.subscribe("news", QoS::AtLeastOnce).expect("SUBACK");
    // The program waits for this message before it ends.
    watch.command("fault direction = \"in\", drop = { packet = \"PUBLISH\" }");
    publisher.publish("news", "one", QoS::AtLeastOnce, false).expect("sent");
    wait_for_acknowledgement(&mut publisher);
    let child = watch.child.take().expect("a running process");
    let kill = format!("kill -TERM {0}; sleep 0.02; kill -TERM {0}", child.id());
    assert!(Command::new("sh").args(["-c", &kill]).status().expect("sh starts").success());
    let output = child.wait_with_output().expect("twinboard ends");
    assert!(text(&output.stdout).contains("1 published"), "there is no verdict: {output:?}");
    broker.end(true);
}
