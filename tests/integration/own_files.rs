//! What the commands do with the user's files: no output replaces an input, only the owner can read
//! messages and logins, and `twinboard run` leaves the data of the windows alone.
#![cfg(target_os = "linux")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tempfile::TempDir;

use crate::common::process::{Process, free_port};

const CONF: &str = "listener 1883 127.0.0.1\nallow_anonymous true\npersistence true\n";
const BOARD: &str = "[[board]]\nname = 'one'\nconf = 'one.conf'\n\
                     [[board.program]]\nname = 'writer'\nkind = 'client'\n";

/// A home folder, which is also the working folder. It has the scenario `lab`.
struct Home(TempDir);

impl Home {
    fn new() -> Self {
        let home = Self(tempfile::tempdir().expect("a folder"));
        home.write("lab/one.conf", CONF);
        home.write("lab/scenario.toml", &format!("title = 'Lab'\n{BOARD}"));
        home
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        let file = self.path(name);
        fs::create_dir_all(file.parent().expect("a folder")).expect("a folder");
        fs::write(file, text).expect("a file");
    }

    /// The program with a umask that lets everybody read new files.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "umask 022 && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_twinboard")]);
        command.args(line.split(' ')).env_clear().env("HOME", self.0.path());
        command.current_dir(self.0.path());
        command
    }

    /// Returns the standard error of a command that succeeds.
    fn succeed(&self, line: &str) -> String {
        let output = self.command(line).output().expect("it starts");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Runs `lab` with a script that publishes a retained message.
    fn retain(&self, payload: &str, options: &str) -> String {
        let step = format!(
            "[[step]]\nmessage = {{ program = 'writer', topic = '{payload}', payload = '{payload}', qos = 1, retain = true }}\n\
                            [[step]]\nwait_until = {{ quiet = true }}\n"
        );
        let connected = "[[step]]\nwait_until = { online = 'writer' }\n";
        self.write("lab/scenario.toml", &format!("title = 'Lab'\n{BOARD}{connected}{step}"));
        self.succeed(&format!("run lab --ports=auto{options}"))
    }

    /// The data folder of `lab`.
    fn data(&self) -> PathBuf {
        let entries = fs::read_dir(self.path(".local/share/twinboard")).expect("a folder");
        entries.flatten().map(|entry| entry.path()).find(|path| path.is_dir()).expect("its data")
    }
}

/// All files in and below a folder.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(folder).expect("a folder").flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), fs::read(path).expect("a file"));
        }
    }
    found
}

fn files_with(folder: &Path, text: &str) -> Vec<PathBuf> {
    let mut found = files(folder);
    found.retain(|_, bytes| String::from_utf8_lossy(bytes).contains(text));
    found.into_keys().collect()
}

fn is_private(path: &Path) -> bool {
    let mode = path.metadata().expect("it exists").permissions().mode();
    matches!(mode & 0o777, 0o600 | 0o700)
}

#[test]
fn no_command_overwrites_its_input() {
    let home = Home::new();
    home.succeed("sim lab --trace run.jsonl");
    symlink("run.jsonl", home.path("soft")).expect("a link");
    fs::hard_link(home.path("run.jsonl"), home.path("hard")).expect("a link");
    home.write("lab/one.conf", &format!("{CONF}acl_file ../acl\ninclude_dir more\n"));
    home.write("lab/more/limits.conf", "max_queued_messages 5\n");
    home.write("acl", "topic #\n");
    home.write("saved.toml", "# A saved run\n");
    home.write("lamp.py", "# A program\n");
    home.write("real/mosquitto.conf", CONF);
    home.write("real/.env", "TAG=2\n");
    home.write(
        "real/compose.yaml",
        "services:\n  hub:\n    image: eclipse-mosquitto:${TAG}\n    volumes:\n      \
         - ./mosquitto.conf:/mosquitto/config/mosquitto.conf\n",
    );
    home.succeed("new exercise --like own-program");
    let before = files(home.0.path());
    let check = |line: &str, output: Output| {
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{line}: {error}");
        assert!(
            error.contains("would overwrite") || error.contains("both write"),
            "{line}: {error}"
        );
        assert!(files(home.0.path()) == before, "{line}");
    };
    for line in [
        "trace run.jsonl --pcapng run.jsonl",
        "trace run.jsonl --pcapng lab/../run.jsonl",
        "trace run.jsonl --pcapng soft",
        "trace hard --pcapng run.jsonl",
        "replay saved.toml --output ./saved.toml",
        "sim lab --trace lab/scenario.toml",
        "sim lab --output acl",
        "sim lab --output lab/more/limits.conf",
        "run lab --ports=auto --pcapng lab/one.conf",
        "run exercise --ports=auto --output exercise/card1.py",
        "sim real --output real/mosquitto.conf",
        "sim real --output real/compose.yaml",
        "sim real --output real/.env",
        "lab --trace lab/one.conf",
        "test --output lamp.py -- python3 lamp.py",
        "sim lab --trace new --pcapng ./new",
        "watch 127.0.0.1:1 --listen 0 --trace new --pcapng new",
        "bench growth --output new --svg new",
    ] {
        check(line, home.command(line).output().expect("it starts"));
    }
    let line = "trace - --pcapng run.jsonl";
    let input = File::open(home.path("run.jsonl")).expect("a trace");
    check(line, home.command(line).stdin(input).output().expect("it starts"));
}

#[test]
fn an_earlier_output_and_a_device_may_be_written_again() {
    let home = Home::new();
    for _ in 0..2 {
        home.succeed("sim lab --output lab/report.txt --trace /dev/null --pcapng /dev/null");
    }
}

#[test]
fn only_the_owner_can_read_what_a_run_has_written() {
    let home = Home::new();
    // It is there from an earlier release.
    home.write("run.jsonl", "");
    fs::set_permissions(home.path("run.jsonl"), fs::Permissions::from_mode(0o644)).expect("a mode");
    home.retain("code-4711", " --trace run.jsonl --pcapng run.pcapng");
    home.succeed("trace run.jsonl --pcapng second.pcapng");
    let mut written = files_with(home.0.path(), "code-4711");
    written.retain(|file| !file.ends_with("scenario.toml"));
    assert!(written.len() >= 4, "{written:?}");
    written.push(home.path(".local/share/twinboard"));
    written.retain(|file| !is_private(file));
    assert!(written.is_empty(), "{written:?}");
}

#[test]
fn a_broker_makes_its_log_private() {
    let home = Home::new();
    let log = home.path("events.txt");
    home.write("events.txt", "");
    fs::set_permissions(&log, fs::Permissions::from_mode(0o644)).expect("a mode");
    let conf = format!("log_dest file {}", log.display());
    let program = env!("CARGO_BIN_EXE_twinboard");
    let mut broker = Process::new(program, home.0.path(), "own", free_port(), &conf);
    broker.start();
    assert!(is_private(&log));
}

#[test]
fn the_folder_of_the_option_data_keeps_its_mode() {
    let home = Home::new();
    fs::set_permissions(home.0.path(), fs::Permissions::from_mode(0o755)).expect("a mode");
    home.retain("first", " --data .");
    assert!(!is_private(home.0.path()) && is_private(&home.path("lab/state")));
}

#[test]
fn run_begins_with_a_copy_of_the_data_of_the_windows_and_keeps_its_own() {
    let home = Home::new();
    // The first run makes a state, which then stands for that of the windows.
    home.retain("clicked", "");
    let data = home.data();
    fs::rename(data.join("run/state"), data.join("state")).expect("moved");
    fs::remove_dir_all(data.join("run")).expect("removed");
    let of_windows = files(&data.join("state"));
    home.retain("scripted", "");
    home.retain("again", "");
    for payload in ["clicked", "scripted", "again"] {
        assert!(!files_with(&data.join("run/state"), payload).is_empty(), "{payload}");
    }
    home.retain("fresh", " --fresh");
    home.retain("later", "");
    assert!(files_with(&data.join("run/state"), "clicked").is_empty());
    assert!(files(&data.join("state")) == of_windows);
}

#[test]
fn a_board_that_an_editor_adds_gets_nothing_of_a_removed_one_with_its_name() {
    let home = Home::new();
    home.retain("earlier", " --data data");
    home.write(
        "lab/scenario.toml",
        "title = 'Lab'\n[[board]]\nname = 'other'\nconf = 'one.conf'\n",
    );
    home.succeed("run lab --ports=auto --data data");
    let log = home.retain("later", " --data data");
    assert!(log.contains("`one` starts empty"), "{log}");
    assert!(files_with(&home.path("data/lab/state"), "earlier").is_empty());
    assert!(!files_with(&home.path("data/lab/aside"), "earlier").is_empty());
    home.retain("last", " --data data");
    assert!(!files_with(&home.path("data/lab/state"), "later").is_empty());
}
