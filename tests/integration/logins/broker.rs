//! A `twinboard broker` process whose log a test can wait for.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use twinboard_messaging::broker::password::PasswordHash;

const TIMEOUT: Duration = Duration::from_secs(30);

pub struct Broker {
    child: Child,
    lines: Receiver<String>,
    /// The lines that have been read so far.
    pub log: String,
}

impl Broker {
    /// Starts with a config file. Its `password_file users` has `ann` with the password `s3cret`, and the key `s3cret-key`.
    pub fn with_config(folder: &Path, config: &str) -> Self {
        Self::start(&mut Self::command_for(folder, config))
    }

    /// Writes the files of [`Self::with_config`], and returns the command for them.
    pub fn command_for(folder: &Path, config: &str) -> Command {
        let users = [("ann", "s3cret"), ("s3cret-key", "")].map(|(name, password)| {
            format!("{name}:{}\n", PasswordHash::quick(password.as_bytes()))
        });
        std::fs::write(folder.join("users"), users.concat()).expect("a file");
        std::fs::write(folder.join("broker.conf"), config).expect("a file");
        let mut command = command(folder);
        command.args(["-c", "broker.conf"]);
        command
    }

    /// Starts the command, and waits until all its ports are open.
    pub fn start(command: &mut Command) -> Self {
        let mut child = command.stderr(Stdio::piped()).spawn().expect("the broker starts");
        let (sender, lines) = channel();
        let log = BufReader::new(child.stderr.take().expect("a pipe"));
        // The thread ends with the process.
        std::thread::spawn(move || {
            log.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        let mut broker = Self { child, lines, log: String::new() };
        broker.wait_for("TLS, for ");
        broker
    }

    pub fn wait_for(&mut self, text: &str) {
        while !self.log.contains(text) {
            let line = self.lines.recv_timeout(TIMEOUT);
            self.log += &line.unwrap_or_else(|_| panic!("no {text:?} in:\n{}", self.log));
            self.log.push('\n');
        }
    }

    /// Ends the process, and returns its whole log.
    pub fn end(mut self) -> String {
        self.child.kill().expect("the broker can be killed");
        self.lines.iter().fold(self.log.clone(), |log, line| log + &line + "\n")
    }

    #[cfg(unix)]
    pub fn reload(&mut self, answer: &str) {
        self.log.clear();
        let sent = Command::new("kill").args(["-HUP", &self.child.id().to_string()]).status();
        assert!(sent.expect("kill starts").success());
        self.wait_for(answer);
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).expect("the broker can be killed");
    }
}

/// `twinboard broker -v`, without the gateway variables that the test itself may have.
pub fn command(folder: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    for (name, _) in std::env::vars_os() {
        if ["MQTT_", "API_KEY"].iter().any(|start| name.to_string_lossy().starts_with(start)) {
            command.env_remove(name);
        }
    }
    command.current_dir(folder).args(["broker", "-v"]).stdin(Stdio::null());
    command
}
