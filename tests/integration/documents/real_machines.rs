//! Follows the `machines/README.md` of the saved dual board, with real mosquitto and with programs without a display.
//!
//! Each machine has an address of the loopback, and its own `/etc/mosquitto` and `/var/lib/mosquitto`. The test has no
//! root and no systemd, so `sudo`, `chown` and `systemctl` are functions of the shell.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use crossbeam_channel::{Receiver, unbounded};
use serde_json::Value;

use super::terminal::{TIMEOUT, in_own_network};
use crate::common::twinboard;

const PRELUDE: &str = r#"
    set -e
    mount --bind ../etc /etc/mosquitto
    mount --bind ../lib /var/lib/mosquitto
    twinboard() { exec "$TWINBOARD" "$@"; }
    sudo() { "$@"; }
    chown() { :; }
    systemctl() { exec mosquitto -c /etc/mosquitto/mosquitto.conf; }
"#;

/// A process that ends like one whose machine loses its power.
struct Process {
    child: Child,
    output: Receiver<String>,
    log: Receiver<String>,
}

impl Process {
    fn type_line(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().expect("a pipe"), "{line}").expect("it runs");
    }

    /// Waits until it prints these states: `o` for OK, `x` for KO.
    #[track_caller]
    fn shows(&self, expected: &str) {
        let letters = |line: &String| {
            let states: Value = serde_json::from_str(line).expect("a line of JSON");
            let letter = |number| match states[format!("sensor_{number}")] {
                Value::Bool(true) => 'o',
                Value::Bool(false) => 'x',
                _ => '?',
            };
            (1..=expected.len()).map(letter).collect::<String>()
        };
        wait_for(&self.output, expected, |line| letters(line) == expected);
    }

    #[track_caller]
    fn logs(&self, text: &str) {
        wait_for(&self.log, text, |line| line.contains(text));
    }
}

#[track_caller]
fn wait_for(lines: &Receiver<String>, what: &str, fits: impl Fn(&String) -> bool) {
    let until = Instant::now() + TIMEOUT;
    let mut others = Vec::new();
    while let Ok(line) = lines.recv_deadline(until) {
        if fits(&line) {
            return;
        }
        others.push(line);
    }
    panic!("no line has {what}: {others:#?}");
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).expect("it ends");
    }
}

fn lines(pipe: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, lines) = unbounded();
    let mut all = BufReader::new(pipe).lines().map_while(Result::ok);
    std::thread::spawn(move || all.try_for_each(|line| sender.send(line)));
    lines
}

struct Machine {
    /// The copy of its folder.
    folder: PathBuf,
    /// The blocks of commands in its section of the README.
    blocks: Vec<String>,
}

impl Machine {
    fn new(root: &Path, board: &str) -> Self {
        let folder = root.join(board).join("copy");
        for name in ["etc", "lib"] {
            std::fs::create_dir_all(root.join(board).join(name)).expect("a folder");
        }
        let machines = root.join("saved/machines");
        std::fs::rename(machines.join(board), &folder).expect("its folder");
        let readme = std::fs::read_to_string(machines.join("README.md")).expect("a README");
        let section = readme.split("\n## ").find(|text| text.starts_with(&format!("`{board}/`")));
        let blocks = section.expect("a section").split("```sh\n").skip(1);
        let blocks = blocks.filter_map(|block| Some(block.split_once("```")?.0.to_owned()));
        Self { folder, blocks: blocks.collect() }
    }

    fn run(&self, commands: &str) -> Process {
        let mut command = Command::new("unshare");
        command.args(["--mount", "bash", "-c", &format!("{PRELUDE}\n{commands}")]);
        command.current_dir(&self.folder).env("TWINBOARD", env!("CARGO_BIN_EXE_twinboard"));
        command.env("TWINBOARD_DATA", self.folder.join("../data"));
        command.env_remove("DISPLAY").env_remove("WAYLAND_DISPLAY").process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("it starts");
        let output = lines(child.stdout.take().expect("a pipe"));
        let log = lines(child.stderr.take().expect("a pipe"));
        Process { child, output, log }
    }

    fn broker(&self) -> Process {
        self.run(&self.blocks[0])
    }

    fn program(&self, name: &str) -> Process {
        self.run(self.blocks[1].lines().find(|line| line.ends_with(name)).expect("a command"))
    }
}

/// The dual board as *Save as…* writes it.
fn save(root: &Path, is_secure: bool) -> [Machine; 2] {
    let lab = root.join("lab");
    twinboard(&["new", lab.to_str().expect("a path"), "--like", "dual-board"]);
    let mut folder = twinboard::conf::Folder::read(&lab).expect("a folder");
    folder.set_machine("board1", "127.0.0.2:2883").expect("a board");
    folder.set_machine("board2", "127.0.0.3:3883").expect("a board");
    folder.save_for_machines(&root.join("saved"), is_secure).expect("it is saved");
    for system in ["laptop", "board1/programs", "board2/programs"] {
        let system = root.join("saved/machines").join(system);
        twinboard(&["check", system.to_str().expect("a path")]);
    }
    ["board1", "board2"].map(|board| Machine::new(root, board))
}

fn no_state_is_lost(is_secure: bool) {
    let root = tempfile::tempdir().expect("a folder");
    let [one, two] = save(root.path(), is_secure);
    let mut card1 = one.program("card1_monitor");
    card1.logs("runs without a window");
    card1.logs("localhost:2883: connection refused");
    // This line comes before the state is restored.
    card1.type_line(r#"{"sensor_2": false}"#);
    let broker1 = one.broker();
    let broker2 = two.broker();
    let mut card2 = two.program("card2_monitor");
    let display = two.program("global_display");
    display.shows("oxoooo");
    card2.type_line("sensor 5 is broken");
    card2.logs("line 1 of the input");
    card2.type_line(r#"{"sensor_5": false}"#);
    display.shows("oxooxo");

    // The card 2 monitor misses a change, and restores all states.
    drop(card2);
    card1.type_line(r#"{"sensor_3": false}"#);
    card1.shows("oxx");
    let mut card2 = two.program("card2_monitor");
    card2.shows("oxxoxo");
    display.shows("oxxoxo");

    // The first machine loses its power.
    drop((broker1, card1));
    display.logs("sensors 1, 2, 3 may be out of date");
    card2.type_line(r#"{"sensor_4": false}"#);
    display.shows("oxxxxo");
    let _broker1 = one.broker();
    let mut card1 = one.program("card1_monitor");
    card1.shows("oxx");

    // The second one does, and more changes are queued for it than mosquitto has in flight.
    drop((broker2, card2, display));
    for _ in 0..30 {
        card1.type_line(r#"{"sensor_1": false}"#);
        card1.shows("xxx");
        card1.type_line(r#"{"sensor_1": true}"#);
        card1.shows("oxx");
    }
    card1.type_line(r#"{"sensor_2": true}"#);
    drop(card1.child.stdin.take());
    let _broker2 = two.broker();
    let card2 = two.program("card2_monitor");
    let display = two.program("global_display");
    card2.shows("ooxxxo");
    display.shows("ooxxxo");
    assert!(
        card1.child.try_wait().expect("a process").is_none(),
        "the end of the input ends nothing"
    );
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_dual_board_runs_on_two_machines() {
    in_own_network(|| no_state_is_lost(false));
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_dual_board_runs_on_two_machines_with_passwords_and_tls() {
    in_own_network(|| no_state_is_lost(true));
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_program_says_why_it_cannot_connect() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), true);
        let other = tempfile::tempdir().expect("a folder");
        let [stranger, _] = save(other.path(), true);
        let _broker = one.broker();
        stranger.program("card1_monitor").logs("localhost:2883: the certificate of the other side");

        let certificate = |machine: &Machine| machine.folder.join("programs/ca.crt");
        std::fs::copy(certificate(&one), certificate(&stranger)).expect("a file");
        let wrong_password = stranger.program("card1_monitor");
        wrong_password.logs("localhost:2883: the broker refused the connection: not authorized");
    });
}
