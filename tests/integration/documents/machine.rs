//! A machine that follows the `machines/README.md` of the saved dual board.
//!
//! Each machine has an address of the loopback, and its own folders for mosquitto and for units. The tests have no
//! root and no systemd, so `sudo`, `chown` and `systemctl` are functions of the shell.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Instant;

use crossbeam_channel::{Receiver, unbounded};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

use super::terminal::TIMEOUT;
use crate::common::twinboard;

const PRELUDE: &str = r#"
    set -e
    mount --bind ../etc /etc/mosquitto
    mount --bind ../lib /var/lib/mosquitto
    mount --bind ../units /etc/systemd/system
    PATH=$PWD/../bin:$PATH
    sudo() { "$@"; }
    chown() { :; }
    systemctl() { echo "systemctl $*"; }
    export -f sudo chown systemctl
"#;

pub const NO_PAUSES: &str = "sleep() { :; }; export -f sleep";

/// A process that ends like one whose machine loses its power.
pub struct Process {
    pub child: Child,
    pub output: Receiver<String>,
    pub log: Receiver<String>,
}

impl Process {
    pub fn signal(&self, signal: Signal) {
        kill_process_group(Pid::from_child(&self.child), signal).expect("it runs");
    }

    /// Waits until all processes that share its log have ended.
    #[track_caller]
    pub fn ends(&self) {
        let until = Instant::now() + TIMEOUT;
        while self.log.recv_deadline(until).is_ok() {}
        assert!(self.log.try_recv().is_err_and(|error| error.is_disconnected()), "one still runs");
    }

    pub fn type_line(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().expect("a pipe"), "{line}").expect("it runs");
    }

    /// Waits until it prints these states: `o` for OK, `x` for KO, and in a status `r` for not read,
    /// `c` for not confirmed and `d` for out of date. Returns the lines before that.
    #[track_caller]
    pub fn shows(&self, expected: &str) -> Vec<String> {
        let letters = |line: &String| {
            let states: Value = serde_json::from_str(line).expect("a line of JSON");
            let letter = |number| match &states[format!("sensor_{number}")] {
                Value::Bool(true) => 'o',
                Value::Bool(false) => 'x',
                Value::String(text) if text.starts_with("not read") => 'r',
                Value::String(text) if text.starts_with("not confirmed") => 'c',
                Value::String(text) if text.starts_with("out of date") => 'd',
                _ => '?',
            };
            (1..=expected.len()).map(letter).collect::<String>()
        };
        wait_for(&self.output, expected, |line| letters(line) == expected)
    }

    #[track_caller]
    pub fn logs(&self, text: &str) {
        wait_for(&self.log, text, |line| line.contains(text));
    }
}

#[track_caller]
pub fn wait_for(
    lines: &Receiver<String>,
    what: &str,
    fits: impl Fn(&String) -> bool,
) -> Vec<String> {
    let until = Instant::now() + TIMEOUT;
    let mut others = Vec::new();
    while let Ok(line) = lines.recv_deadline(until) {
        if fits(&line) {
            return others;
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

pub struct Machine {
    board: &'static str,
    /// The copy of its folder.
    pub folder: PathBuf,
    readme: String,
}

impl Machine {
    fn new(root: &Path, board: &'static str) -> Self {
        // These characters are special in a shell or in a unit.
        let home = root.join(format!(r#"{board} my%20lab Ann's "$HOME" \n"#));
        for name in ["etc", "lib", "units", "bin"] {
            std::fs::create_dir_all(home.join(name)).expect("a folder");
        }
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_twinboard"), home.join("bin/twinboard"))
            .expect("a link");
        let folder = home.join("copy");
        let machines = root.join("saved/machines");
        std::fs::rename(machines.join(board), &folder).expect("its folder");
        let readme = std::fs::read_to_string(machines.join("README.md")).expect("a README");
        Self { board, folder, readme }
    }

    /// All commands in the section of the README whose heading begins in this way.
    pub fn commands(&self, heading: &str) -> String {
        let mut sections =
            self.readme.split("\n##").map(|text| text.trim_start_matches(['#', ' ']));
        let section = sections.find(|text| text.starts_with(heading)).expect("a section");
        section
            .split("```sh\n")
            .skip(1)
            .filter_map(|block| Some(block.split_once("```")?.0))
            .collect()
    }

    pub fn own_commands(&self) -> String {
        self.commands(&format!("`{}/`", self.board))
    }

    /// Runs commands that must succeed, without their pauses. Returns their output.
    #[track_caller]
    pub fn paste(&self, commands: &str) -> String {
        let mut process = self.run(&format!("{NO_PAUSES}\n{commands}"));
        let log: Vec<_> = process.log.iter().collect();
        assert!(process.child.wait().expect("it ends").success(), "{commands}: {log:#?}");
        process.output.iter().collect::<Vec<_>>().join("\n")
    }

    pub fn run(&self, commands: &str) -> Process {
        let mut command = Command::new("unshare");
        command.args(["--mount", "bash", "-c", &format!("{PRELUDE}\n{commands}")]);
        command.current_dir(&self.folder).env_remove("NOTIFY_SOCKET");
        command.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/mock_pins"));
        command.env("PYTHONDONTWRITEBYTECODE", "1");
        command.env("TWINBOARD_DATA", self.folder.join("../data"));
        command.env_remove("DISPLAY").env_remove("WAYLAND_DISPLAY").process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("it starts");
        let output = lines(child.stdout.take().expect("a pipe"));
        let log = lines(child.stderr.take().expect("a pipe"));
        Process { child, output, log }
    }

    /// Follows its section of the README, and starts mosquitto as its service does.
    pub fn broker(&self) -> Process {
        assert!(self.paste(&self.own_commands()).contains("systemctl restart mosquitto"));
        self.run("exec mosquitto -c /etc/mosquitto/mosquitto.conf")
    }

    /// Starts a program by hand.
    pub fn program(&self, name: &str) -> Process {
        self.run(&format!("exec twinboard ./programs --program {name}"))
    }
}

/// The dual board as *Save as…* writes it.
pub fn save(root: &Path, is_secure: bool) -> [Machine; 2] {
    save_with_config_folder(root, is_secure, "/etc/mosquitto")
}

pub fn save_with_config_folder(root: &Path, is_secure: bool, config_folder: &str) -> [Machine; 2] {
    let lab = root.join("lab");
    twinboard(&["new", lab.to_str().expect("a path"), "--like", "dual-board"]);
    let mut folder = twinboard_configuration::files::folder::Folder::read(&lab).expect("a folder");
    folder.set_machine("board1", "127.0.0.2:2883").expect("a board");
    folder.set_machine("board2", "127.0.0.3:3883").expect("a board");
    config_folder.clone_into(&mut Arc::make_mut(&mut folder.home).security.folder);
    if is_secure {
        let mut security = folder.home.security.clone();
        security.has_passwords = true;
        security.tls = twinboard_configuration::files::folder::security::Tls::New;
        folder.secure(security).expect("new secrets");
    }
    folder.with_machine_files().save_as(&root.join("saved")).expect("it is saved");
    for system in ["laptop", "board1/programs", "board2/programs"] {
        let system = root.join("saved/machines").join(system);
        twinboard(&["check", system.to_str().expect("a path")]);
    }
    ["board1", "board2"].map(|board| Machine::new(root, board))
}
