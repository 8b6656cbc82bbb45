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
use rustix::process::{Pid, Signal, kill_process_group};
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
    systemctl() { test "$1" = stop || exec mosquitto -c /etc/mosquitto/mosquitto.conf; }
"#;

/// A process that ends like one whose machine loses its power.
struct Process {
    child: Child,
    output: Receiver<String>,
    log: Receiver<String>,
}

impl Process {
    fn signal(&self, signal: Signal) {
        kill_process_group(Pid::from_child(&self.child), signal).expect("it runs");
    }

    /// Waits until all processes that share its log have ended.
    #[track_caller]
    fn ends(&self) {
        let until = Instant::now() + TIMEOUT;
        while self.log.recv_deadline(until).is_ok() {}
        assert!(self.log.try_recv().is_err_and(|error| error.is_disconnected()), "one still runs");
    }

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
        if self.child.try_wait().expect("a process").is_none() {
            self.signal(Signal::KILL);
            self.child.wait().expect("it ends");
        }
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
    card1.logs("The input has ended");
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
        let broker = one.broker();
        stranger.program("card1_monitor").logs("localhost:2883: the certificate of the other side");

        let certificate = |machine: &Machine| machine.folder.join("programs/ca.crt");
        std::fs::copy(certificate(&one), certificate(&stranger)).expect("a file");
        let wrong_password = stranger.program("card1_monitor");
        wrong_password.logs("localhost:2883: the broker refused the connection: not authorized");

        let scenario = one.folder.join("programs/scenario.toml");
        let text = std::fs::read_to_string(&scenario).expect("a file");
        for (old, new, words) in [
            ("cafile =", "# cafile =", "give its board in `scenario.toml` a `cafile`"),
            ("localhost:", "127.0.0.9:", "is not for 127.0.0.9 but for 127.0.0.2"),
        ] {
            std::fs::write(&scenario, text.replace(old, new)).expect("a file");
            wait_for(&one.program("card1_monitor").log, words, |line| {
                assert!(!line.contains("was cut") && !line.contains("bridge_"), "{line}");
                line.contains(words)
            });
        }

        for machine in [&one, &stranger] {
            std::fs::write(machine.folder.join("programs/scenario.toml"), &text).expect("a file");
        }
        drop(wrong_password);
        let twins = [&one, &stranger].map(|machine| machine.program("card1_monitor"));
        twins[0].logs("another client uses the client id `card1_monitor`");
        drop(broker);
        twins[0].logs("is not connected to localhost:2883: connection refused");
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn states_are_marked_while_their_source_is_frozen() {
    const HEALTHY: &str = "reports: sensors 1, 2, 3, 4, 5, 6 up to date";
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, two] = save(root.path(), true);
        let brokers = [one.broker(), two.broker()];
        let mut card1 = one.program("card1_monitor");
        card1.type_line(r#"{"sensor_2": true}"#);
        let card2 = two.program("card2_monitor");
        let display = two.program("global_display");
        display.logs(HEALTHY);
        card1.logs("the input has no value for sensor_1 and sensor_3 yet");

        brokers[0].signal(Signal::STOP);
        display.logs("sensors 1, 2, 3 may be out of date; sensors 4, 5, 6 up to date");
        card2.logs("sensors 1, 2, 3 may be out of date");
        brokers[0].signal(Signal::CONT);
        display.logs(HEALTHY);
        card2.logs("sensors 1, 2, 3 up to date");

        card2.signal(Signal::STOP);
        display.logs("sensors 1, 2, 3, 4, 5, 6 may be out of date");
        card2.signal(Signal::CONT);
        display.logs(HEALTHY);
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn the_unit_ends_with_its_script_and_with_its_program() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), false);
        let readme = std::fs::read_to_string(root.path().join("saved/machines/README.md"))
            .expect("a README");
        let line = readme.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a unit");
        let line =
            line.replace("%i", "card1_monitor").replace("$(command -v twinboard)", "./program");
        // Both ends write down their process ids.
        one.run(r#"
            mkdir pins
            echo 'echo $$ >script.id; echo {\"sensor_2\": false}; exec sleep 600' >pins/card1_monitor
            echo 'echo $$ >program.id; exec "$TWINBOARD" "$@"' >program
            chmod +x program pins/*
        "#).ends();
        for end in ["script", "program"] {
            let unit = one.run(&format!("exec {line}"));
            unit.shows("?x?");
            one.run(&format!("kill -9 $(cat {end}.id)")).ends();
            unit.ends();
        }
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_machine_in_use_gets_its_files_back() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), true);
        let path = |name: &str| root.path().join("board1").join(name);
        let read = |name: &str| std::fs::read_to_string(path(name)).expect("a file");
        let run =
            |block: usize| one.run(&format!("systemctl() {{ :; }}\n{}", one.blocks[block])).ends();
        let own = ["etc/mosquitto.conf", "etc/passwords", "etc/server.key", "lib/mosquitto.db"];
        let content = |name: &str| format!("# {name}\npersistence_file board1.db\n");
        for name in own.into_iter().chain(["lib/board1.db"]) {
            std::fs::write(path(name), content(name)).expect("a file");
        }
        for _ in 0..2 {
            run(0);
            assert_eq!(read("etc/mosquitto.conf"), read("copy/mosquitto.conf"));
            assert_eq!(read("lib/mosquitto.db"), content("lib/board1.db"));
        }
        assert_eq!(read("lib/mosquitto.db.~2~"), content("lib/board1.db"));
        run(2);
        assert_eq!(own.map(read), own.map(content));
        assert_eq!(read("lib/board1.db"), content("lib/board1.db"));
    });
}

#[test]
#[ignore = "needs user namespaces and mosquitto"]
fn a_change_costs_a_program_without_a_window_no_memory_and_no_write() {
    in_own_network(|| {
        let root = tempfile::tempdir().expect("a folder");
        let [one, _] = save(root.path(), false);
        let _broker = one.run("exec mosquitto -p 2883");
        let mut card1 = one.program("card1_monitor");
        card1.logs("is connected");
        let status = format!("/proc/{}/smaps_rollup", card1.child.id());
        let mut after_changes = |count: u32| {
            for _ in 0..count / 2 {
                card1.type_line(r#"{"sensor_1": false}"#);
                card1.shows("x");
                card1.type_line(r#"{"sensor_1": true}"#);
                card1.shows("o");
            }
            let status = std::fs::read_to_string(&status).expect("it runs");
            let mut words = status.split_whitespace().skip_while(|word| *word != "Anonymous:");
            let kilobytes: u32 = words.nth(1).and_then(|word| word.parse().ok()).expect("a size");
            let listing = one.run("find ../data -printf '%p %T@\\n'");
            (kilobytes, listing.output.iter().collect::<Vec<_>>())
        };
        let (memory_before, files_before) = after_changes(500);
        let (memory, files) = after_changes(3_000);
        assert!(memory < memory_before + 1_000, "from {memory_before} kB to {memory} kB");
        assert_eq!(files, files_before);
        assert!(!files.is_empty());
    });
}

#[test]
fn an_unusable_display_leads_to_the_program_without_a_window() {
    let root = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.args(["--program", "card1_monitor", "--engine", "remote:127.0.0.1:1"]);
    command.env("TWINBOARD_DATA", root.path()).env("DISPLAY", root.path().join("none:0"));
    let output = command.env_remove("WAYLAND_DISPLAY").output().expect("it starts");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("env -u DISPLAY") && !log.contains("twinboard run"), "{log}");
}
