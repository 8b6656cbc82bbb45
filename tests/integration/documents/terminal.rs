//! The second terminal of a reader: it runs the commands of a README, in a network that has only the loopback. So each test
//! has the ports that the README names for itself.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, unbounded};
use tempfile::TempDir;

use crate::manual::matches;

pub const TIMEOUT: Duration = Duration::from_mins(1);

/// Lets `mosquitto_sub` say when it has subscribed.
const PRELUDE: &str =
    r#"exec 2>&1; mosquitto_sub() { stdbuf -oL "$(type -P mosquitto_sub)" -d "$@"; }"#;

/// Runs the test in a network namespace of its own, by starting it again there.
pub fn in_own_network(test: impl FnOnce()) {
    const INSIDE: &str = "TWINBOARD_TEST_HAS_OWN_NETWORK";
    if std::env::var_os(INSIDE).is_some() {
        return test();
    }
    let mut command = Command::new("unshare");
    // As root, mosquitto would change to a user that does not exist there.
    command.args(["--map-user=1000", "--map-group=1000", "--keep-caps", "--net", "sh", "-c"]);
    command.arg(r#"PATH=$PATH:/usr/sbin; ip link set lo up && exec "$0" "$@""#);
    command.arg(std::env::current_exe().expect("the program of the tests")).env(INSIDE, "1");
    command.args(["--ignored", "--exact", std::thread::current().name().expect("the test's name")]);
    let output = command.output().expect("unshare starts");
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains(" 1 passed"), "{said}");
}

/// A command line with all its processes. Dropping it kills them.
pub struct Job(Child);

impl Job {
    pub fn start(command: &mut Command) -> Self {
        Self(command.process_group(0).stdin(Stdio::null()).spawn().expect("the command starts"))
    }

    /// Presses Ctrl+C. Returns whether the job has ended with success.
    pub fn interrupt(mut self) -> bool {
        self.signal("-INT");
        self.0.wait().expect("a child process").success()
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// The lines of its standard output, which must be a pipe.
    pub fn lines(&mut self) -> impl Iterator<Item = String> + use<> {
        BufReader::new(self.0.stdout.take().expect("a pipe")).lines().map_while(Result::ok)
    }

    fn signal(&self, signal: &str) {
        let group = format!("-{}", self.0.id());
        let kill = Command::new("kill").args([signal, "--", &group]).stderr(Stdio::null()).status();
        kill.expect("kill starts");
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if self.0.try_wait().is_ok_and(|ended| ended.is_none()) {
            self.signal("-KILL");
            self.0.wait().expect("a child process");
        }
    }
}

pub fn readme(system: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("broker-configs").join(system);
    std::fs::read_to_string(folder.join("README.md")).expect("a README")
}

enum Output {
    Line(String),
    /// The next command can be typed.
    Ready,
}

pub struct Terminal {
    jobs: Vec<Job>,
    /// The commands that have a terminal of their own.
    servers: Vec<(String, Job)>,
    output: (Sender<Output>, Receiver<Output>),
    folder: PathBuf,
    home: TempDir,
}

impl Terminal {
    pub fn new() -> Self {
        let home = tempfile::tempdir().expect("a folder");
        let folder = home.path().to_owned();
        Self { jobs: Vec::new(), servers: Vec::new(), output: unbounded(), folder, home }
    }

    /// Runs the commands of the `console` blocks. `in_window` gets each comment such as `<!-- kill parent -->`, which stands
    /// for what the reader does in the window.
    ///
    /// After `<!-- close lab -->`, the reader starts the parts by hand: each line of an `sh` block
    /// then has a terminal of its own, and a `text` block is a file that its first line names.
    /// [`Self::by_hand`] takes the comments from there on.
    pub fn follow(&mut self, readme: &str, mut in_window: impl FnMut(&str, &str)) {
        let mut has_window = true;
        for (index, part) in readme.split("```").enumerate() {
            for comment in part.split("<!-- ").skip(1).filter(|_| index % 2 == 0) {
                let comment = comment.split(" -->").next().unwrap_or_default();
                let (action, what) = comment.split_once(' ').expect("an action and its object");
                if has_window {
                    in_window(action, what);
                } else {
                    self.by_hand(action, what);
                }
                has_window &= action != "close";
            }
            if let Some(text) = part.strip_prefix("text\n# ").filter(|_| !has_window) {
                let (name, text) = text.split_once('\n').expect("a name and lines");
                std::fs::write(self.folder.join(name), text).expect("a file");
            }
            if let Some(block) = part.strip_prefix("sh\n").filter(|_| !has_window) {
                block.lines().for_each(|command| self.start_server(command));
            }
            for example in part.strip_prefix("console").unwrap_or_default().split("\n$ ").skip(1) {
                let mut lines = example.lines();
                self.run(lines.next().expect("a command"), lines.collect());
            }
        }
        assert!(!self.jobs.is_empty(), "the README has no command");
    }

    /// `kill WORD` kills the server whose command has this word. `await FILE WORDS` waits until a
    /// file has these words; the file `servers` has the output of all servers.
    fn by_hand(&mut self, action: &str, what: &str) {
        if action == "kill" {
            let found = self.servers.iter().position(|(command, _)| command.contains(what));
            return drop(self.servers.remove(found.expect("a server")));
        }
        assert_eq!(action, "await");
        let (file, words) = what.split_once(' ').expect("a file and words");
        let path = if file == "servers" { self.home.path() } else { &self.folder }.join(file);
        let until = Instant::now() + TIMEOUT;
        loop {
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            if text.contains(words) {
                return;
            }
            assert!(Instant::now() < until, "{file} does not say {words:?}:\n{text}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn start_server(&mut self, command: &str) {
        let log = File::options().create(true).append(true).open(self.home.path().join("servers"));
        let job = Job::start(self.shell(command).stdout(log.expect("a file")));
        self.servers.push((command.to_owned(), job));
    }

    fn shell(&self, command: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_twinboard")).parent().expect("a folder");
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default());
        let mut shell = Command::new("bash");
        shell.args(["-c", &format!("{PRELUDE}; {command}")]).current_dir(&self.folder);
        shell.env("PATH", path).env("HOME", self.home.path()).env_remove("XDG_DATA_HOME");
        shell
    }

    /// Waits until the command has ended or has subscribed, and the expected lines have appeared, in any order.
    fn run(&mut self, line: &str, mut expected: Vec<&str>) {
        if let Some(folder) = line.strip_prefix("cd ") {
            return self.folder.push(folder);
        }
        let command = line.trim_end_matches(" &");
        let is_background = command != line;
        let mut job = Job::start(self.shell(command).stdout(Stdio::piped()));
        let (lines, sender) = (job.lines(), self.output.0.clone());
        self.jobs.push(job);
        std::thread::spawn(move || {
            let shown = lines.filter(|line| !line.starts_with("Client ")).filter_map(|line| {
                if line.starts_with("Subscribed ") {
                    return is_background.then_some(Output::Ready);
                }
                Some(Output::Line(line))
            });
            let end = (!is_background).then_some(Output::Ready);
            shown.chain(end).try_for_each(|output| sender.send(output)).is_ok()
        });
        let mut is_ready = is_background && !command.starts_with("mosquitto_sub");
        while !is_ready || !expected.is_empty() {
            match self.output.1.recv_timeout(TIMEOUT) {
                Ok(Output::Ready) => is_ready = true,
                Ok(Output::Line(real)) => {
                    let found = expected.iter().position(|shown| matches(shown, &real));
                    expected.remove(found.unwrap_or_else(|| panic!("`{line}` printed {real:?}")));
                }
                Err(error) => panic!("`{line}`: {error}; missing lines: {expected:?}"),
            }
        }
    }
}
