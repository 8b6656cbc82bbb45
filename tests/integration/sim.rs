//! `twinboard sim`: the same trace on every machine, and the same result as in real time.

#[cfg(target_os = "linux")]
use std::io::Read;
use std::path::Path;
#[cfg(target_os = "linux")]
use std::process::{Child, Stdio};
use std::process::{Command, Output};
#[cfg(target_os = "linux")]
use std::thread::sleep;
#[cfg(target_os = "linux")]
use std::time::{Duration, Instant};

use crate::common::outcomes::{Outcomes, outcomes};

/// The longest wait for something that must happen.
#[cfg(target_os = "linux")]
const TIMEOUT: Duration = Duration::from_secs(30);

const BUILT_IN: [&str; 2] = ["dual-board", "counting"];

fn twinboard(arguments: &[&str], folder: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.args(arguments).current_dir(folder).output().expect("twinboard starts")
}

/// Runs twinboard; returns the trace file.
fn trace(arguments: &[&str], folder: &Path) -> Vec<u8> {
    let arguments: Vec<_> = arguments.iter().copied().chain(["--trace", "trace.jsonl"]).collect();
    let output = twinboard(&arguments, folder);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {stderr}{output:?}");
    std::fs::read(folder.join("trace.jsonl")).expect("a trace file")
}

/// The 64-bit FNV-1a hash (Fowler, Noll and Vo).
fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Scenario, seed and trace hash. A change of brokers, programs or the trace format changes the
/// hashes: copy the new ones from the message of the failed test.
const HASHES: [(&str, u64, u64); 3] = [
    ("dual-board", 1, 9_496_441_445_688_205_846),
    ("dual-board", 2, 4_830_120_732_385_521_611),
    ("counting", 1, 683_791_658_126_341_482),
];

/// The trace as it is numbered without its facts. Links store the checksum of that, so it must not change.
fn without_facts(trace: &[u8]) -> Vec<u8> {
    let lines = std::str::from_utf8(trace)
        .expect("text")
        .lines()
        .filter(|line| !line.contains(r#""note":"$fact "#));
    let renumbered = lines.enumerate().map(|(number, line)| match line.split_once(',') {
        Some((_, rest)) if number > 0 => format!("{{\"number\":{number},{rest}\n"),
        _ => format!("{line}\n"),
    });
    renumbered.collect::<String>().into_bytes()
}

#[test]
fn the_same_seed_gives_the_same_trace_on_every_machine() {
    let folder = tempfile::tempdir().expect("a folder");
    let now = HASHES.map(|(scenario, seed, _)| {
        let arguments = ["sim", scenario, "--seed", &seed.to_string()];
        let first = trace(&arguments, folder.path());
        assert!(first.len() > 100_000, "{scenario}: the trace is too short");
        assert_eq!(first, trace(&arguments, folder.path()), "{scenario}, seed {seed}");
        (scenario, seed, hash(&without_facts(&first)))
    });
    assert_eq!(now, HASHES, "the traces have changed; the new hashes are on the left");
}

#[test]
fn real_and_simulated_time_deliver_the_same_messages() {
    for scenario in BUILT_IN {
        let folder = tempfile::tempdir().expect("a folder");
        let live = ["run", scenario, "--data", "data", "--ports", "auto"];
        let live = outcomes(&trace(&live, folder.path()));
        for seed in ["1", "2", "3"] {
            let simulated = ["sim", scenario, "--seed", seed];
            let simulated = outcomes(&trace(&simulated, folder.path()));
            check_same(scenario, &live, &simulated);
        }
    }
}

fn check_same(scenario: &str, live: &Outcomes, simulated: &Outcomes) {
    assert_eq!(live.breaches, simulated.breaches, "{scenario}: different breaches");
    assert!(live.messages.len() > 10, "{scenario}: too few messages");
    for (message, outcome) in &live.messages {
        let other = simulated.messages.get(message);
        assert_eq!(Some(outcome), other, "{scenario}: {message}: (real, simulated) time");
    }
    let additional =
        simulated.messages.keys().find(|message| !live.messages.contains_key(*message));
    assert_eq!(additional, None, "{scenario}: a message only in simulated time");
}

/// Whether the process handles SIGTERM itself.
#[cfg(target_os = "linux")]
fn handles_sigterm(process: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).expect("it runs");
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).expect("a mask");
    let caught = u64::from_str_radix(caught.trim(), 16).expect("hexadecimal digits");
    caught & (1 << 14) != 0
}

/// A process that ends with its test.
#[cfg(target_os = "linux")]
struct Running(Child);

#[cfg(target_os = "linux")]
impl Running {
    /// Starts twinboard, and waits until it handles signals.
    fn start(arguments: &[&str], folder: &Path) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
        command.args(arguments).current_dir(folder).stdout(Stdio::piped()).stderr(Stdio::null());
        let running = Self(command.spawn().expect("twinboard starts"));
        let until = Instant::now() + TIMEOUT;
        while !handles_sigterm(running.0.id()) {
            assert!(Instant::now() < until, "{arguments:?} handles no signals");
            sleep(Duration::from_millis(10));
        }
        running
    }

    fn terminate(&self) {
        let process = self.0.id().to_string();
        Command::new("kill").args(["-TERM", &process]).status().expect("kill starts");
    }

    /// Waits for the end. Returns the exit status and the output.
    fn end(mut self) -> (Option<i32>, String) {
        let mut output = String::new();
        let stdout = self.0.stdout.as_mut().expect("a pipe");
        stdout.read_to_string(&mut output).expect("text");
        (self.0.wait().expect("it is a child").code(), output)
    }
}

#[cfg(target_os = "linux")]
impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// A scenario whose script takes a day.
#[cfg(target_os = "linux")]
fn endless(folder: &Path) {
    let files = [
        ("a.conf", "listener 1883 127.0.0.1\nallow_anonymous true\n"),
        (
            "scenario.toml",
            "title = 'Long'\n[[board]]\nname = 'a'\nconf = 'a.conf'\n\
             program = [{ name = 'counter', kind = 'counter', rate = 100 }]\n[[step]]\nwait = 86400\n",
        ),
    ];
    for (name, text) in files {
        std::fs::write(folder.join(name), text).expect("a file");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_signal_ends_a_long_run_and_its_result_is_reported() {
    let folder = tempfile::tempdir().expect("a folder");
    endless(folder.path());
    for command in ["sim", "run"] {
        let arguments = [command, ".", "--ports", "auto", "--data", "data"];
        let arguments = if command == "sim" { &arguments[..2] } else { &arguments };
        let running = Running::start(arguments, folder.path());
        running.terminate();
        let (status, output) = running.end();
        assert_eq!(status, Some(1), "{output}");
        assert!(output.contains("FAILED: ") && output.contains("stopped at step 1"), "{output}");
    }
    let seeds = ["sim", "dual-board", "--seeds", "0..1000000000"];
    let explore = ["sim", "dual-board", "--explore", "exhaustive", "--depth", "100"];
    for (arguments, expected) in [(&seeds[..], "runs"), (&explore, "states")] {
        let running = Running::start(arguments, folder.path());
        running.terminate();
        let (status, output) = running.end();
        assert_eq!(status, Some(1), "{output}");
        assert!(output.contains(expected), "{output}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_second_signal_ends_a_blocked_run() {
    let folder = tempfile::tempdir().expect("a folder");
    // Nobody reads this pipe, so the program waits for ever when it opens the file.
    let status = Command::new("mkfifo").arg(folder.path().join("pipe")).status();
    assert!(status.expect("mkfifo starts").success());
    let mut running = Running::start(&["sim", "dual-board", "--trace", "pipe"], folder.path());
    let until = Instant::now() + TIMEOUT;
    // Two signals at the same time count as one, so more may be needed.
    while running.0.try_wait().expect("it is a child").is_none() {
        assert!(Instant::now() < until, "the run does not end");
        running.terminate();
        sleep(Duration::from_millis(100));
    }
    assert_eq!(running.end().0, Some(130));
}

#[cfg(target_os = "linux")]
#[test]
fn one_signal_ends_a_simulation_that_cannot_go_on() {
    let folder = tempfile::tempdir().expect("a folder");
    // Nobody reads this pipe, so the program waits for ever when it opens the file.
    let status = Command::new("mkfifo").arg(folder.path().join("pipe")).status();
    assert!(status.expect("mkfifo starts").success());
    let mut running = Running::start(&["sim", "counting", "--output", "pipe"], folder.path());
    running.terminate();
    let until = Instant::now() + TIMEOUT;
    while running.0.try_wait().expect("it is a child").is_none() {
        assert!(Instant::now() < until, "the run does not end");
        sleep(Duration::from_millis(10));
    }
    assert_eq!(running.end().0, Some(130));
}

#[test]
fn a_loop_ends_a_run_and_is_its_result() {
    let folder = tempfile::tempdir().expect("a folder");
    let triangle = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/triangle");
    for file in std::fs::read_dir(triangle).expect("the scenario") {
        let file = file.expect("a file");
        std::fs::copy(file.path(), folder.path().join(file.file_name())).expect("a copy");
    }
    // In real time, the third bridge connects some seconds after the first.
    let scenario = folder.path().join("scenario.toml");
    let text = std::fs::read_to_string(&scenario).expect("the scenario");
    let steps = "\n[[step]]\nwait_until = { connected = \"to_north\" }\nwithin = 60\n\n[[step]]\nwait = 60\n";
    std::fs::write(&scenario, text + steps).expect("a file");
    let run = ["run", ".", "--ports", "auto", "--data", "data"];
    let seeds = ["sim", triangle, "--seeds", "0..50", "--count"];
    for arguments in [&["sim", triangle][..], &run, &seeds] {
        let output = twinboard(arguments, folder.path());
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(
            text.contains("` is in a loop: messages on it came back to "),
            "{arguments:?}: {text}"
        );
    }
}

#[test]
fn a_slip_on_the_command_line_is_named() {
    let folder = tempfile::tempdir().expect("a folder");
    trace(&["sim", "counting"], folder.path());
    for (arguments, status, expected) in [
        (&["chek", "site"][..], 2, "`chek` is not a command; did you mean `check`?"),
        (&["tracee", "a.jsonl", "--paths"], 2, "did you mean `trace`?"),
        (&["sim", "--engine", "nats"], 1, "choose native or mosquitto"),
        (&["sim", "--engine", "board1=rumqttd"], 1, "rumqttd cannot be simulated"),
        (&["replay", "trace.jsonl"], 1, "show it with `twinboard trace FILE`"),
        (&["nowhere"], 1, "neither a built-in scenario nor a folder"),
    ] {
        let output = twinboard(arguments, folder.path());
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(expected), "{arguments:?}: {said}");
        assert_eq!(output.status.code(), Some(status), "{arguments:?}");
    }
}

/// The manual writes a board's name in `of` and `from`, and the presets its title in lower case.
#[test]
fn a_preset_understands_each_spelling_of_a_board() {
    use crate::common::answer::{answer_in, with_script};
    let listed = |of: [&str; 2]| {
        let sensor =
            |n: usize| format!("{{ name = {n}, key = 'sensor_{n}', of = '{}' }}", of[n / 4]);
        format!("sensors = [{}]", (1..=6).map(sensor).collect::<Vec<_>>().join(", "))
    };
    let topics = "topics = [{ topic = 'sensors/card1', from = 'board1' }, \
                  { topic = 'sensors/all', from = 'Board 2' }]";
    let toggle = "toggle = { program = 'card1_monitor', sensor = 2 }";
    let shows = "wait_until = { shows = { program = 'global_display', sensor = 2, as = 'ko' } }";
    for keys in [
        listed(["board1", "board2"]),
        listed(["Board 1", "Board 2"]),
        listed(["board 1", "board2"]),
        topics.to_owned(),
    ] {
        let folder = with_script("dual-board", &["wait_until = { agree = true }", toggle, shows]);
        let file = folder.path().join("scenario.toml");
        let text = std::fs::read_to_string(&file).expect("a scenario");
        let kind = "kind = \"display\"\n";
        std::fs::write(file, text.replace(kind, &format!("{kind}{keys}\n"))).expect("a file");
        let (said, status) = answer_in(folder.path(), &["sim"]);
        assert_eq!(status, Some(0), "{keys}: {said}");
    }
}
