//! The second terminal of a reader: it runs the commands of a README, in a network that has only the loopback. So each test
//! has the ports that the README names for itself.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, unbounded};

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
    output: (Sender<Output>, Receiver<Output>),
}

impl Terminal {
    pub fn new() -> Self {
        Self { jobs: Vec::new(), output: unbounded() }
    }

    /// Runs the commands of the `console` blocks. `in_window` gets each comment such as `<!-- kill parent -->`, which stands
    /// for what the reader does in the window.
    pub fn follow(&mut self, readme: &str, mut in_window: impl FnMut(&str, &str)) {
        for (index, part) in readme.split("```").enumerate() {
            if index % 2 == 0 {
                for comment in part.split("<!--").skip(1) {
                    let mut words = comment.split_whitespace();
                    in_window(words.next().expect("an action"), words.next().expect("a board"));
                }
            }
            for example in part.strip_prefix("console").unwrap_or_default().split("\n$ ").skip(1) {
                let mut lines = example.lines();
                self.run(lines.next().expect("a command"), lines.collect());
            }
        }
        assert!(!self.jobs.is_empty(), "the README has no command");
    }

    /// Waits until the command has ended or has subscribed, and the expected lines have appeared, in any order.
    fn run(&mut self, line: &str, mut expected: Vec<&str>) {
        let command = line.trim_end_matches(" &");
        let is_background = command != line;
        let mut shell = Command::new("bash");
        shell.args(["-c", &format!("{PRELUDE}; {command}")]).stdout(Stdio::piped());
        let mut job = Job::start(&mut shell);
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
