//! A broker process with its conf, state and log in a folder: `twinboard broker` or mosquitto.

use std::fs::OpenOptions;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};

/// How long a broker may take until it listens.
const START_TIMEOUT: Duration = Duration::from_secs(20);

pub struct Process {
    program: PathBuf,
    folder: PathBuf,
    /// The name of its conf file.
    name: String,
    port: u16,
    child: Option<Child>,
}

impl Process {
    /// Writes a conf file with a listener on `port` and the lines of `conf`. Starts nothing.
    pub fn new(program: &str, folder: &Path, name: &str, port: u16, conf: &str) -> Self {
        let location = folder.display();
        let text = format!(
            "listener {port} 127.0.0.1\nallow_anonymous true\npersistence_location {location}/\n\
             persistence_file {name}.db\n{conf}\n"
        );
        Self::with_file(program, folder, &format!("{name}.conf"), port, &text)
    }

    /// Writes a whole conf file, which makes the broker listen on `port`. Starts nothing.
    pub fn with_file(program: &str, folder: &Path, name: &str, port: u16, text: &str) -> Self {
        std::fs::write(folder.join(name), text).expect("a config file");
        let (program, folder, name) = (program.into(), folder.to_owned(), name.to_owned());
        Self { program, folder, name, port, child: None }
    }

    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    pub fn id(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }

    /// What the broker has written to its log.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn log_path(&self) -> PathBuf {
        self.folder.join(&self.name).with_extension("log")
    }

    /// Starts the broker, and waits until it listens.
    pub fn start(&mut self) {
        if let Err(why) = self.try_start() {
            panic!("{} does not listen on {}: {why}\n{}", self.name, self.port, self.log());
        }
    }

    /// Starts the broker, and waits until it listens. It may refuse its conf file.
    pub fn try_start(&mut self) -> Result<(), String> {
        self.launch();
        let started = Instant::now();
        while TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).is_err() {
            let child = self.child.as_mut().expect("it was launched");
            let ended = child.try_wait().expect("a child process");
            if ended.is_some() || started.elapsed() > START_TIMEOUT {
                return Err(format!("{ended:?}"));
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Starts the broker without waiting.
    pub fn launch(&mut self) {
        let log = OpenOptions::new().create(true).append(true).open(self.log_path());
        let mut command = Command::new(&self.program);
        if self.program.file_stem().is_some_and(|name| name == "twinboard") {
            command.arg("broker");
        }
        let conf = self.folder.join(&self.name);
        command.arg("-v").arg("-c").arg(conf).stdin(Stdio::null()).stdout(Stdio::null());
        let child = command.stderr(log.expect("a log")).spawn().expect("the broker starts");
        self.child = Some(child);
    }

    /// Ends the broker: with SIGTERM on Unix if `gracefully`, otherwise with SIGKILL.
    pub fn end(&mut self, gracefully: bool) {
        if self.child.is_none() {
            return;
        }
        let (id, mut child) = (self.id(), self.child.take().expect("it runs"));
        if gracefully && cfg!(unix) {
            let sent = Command::new("kill").arg(id.to_string()).status();
            assert!(sent.expect("kill starts").success(), "{} has ended by itself", self.name);
            let ended = child.wait().expect("the broker ends");
            assert!(ended.success(), "{}: {ended}", self.name);
        } else {
            child.kill().and_then(|()| child.wait()).expect("the broker can be killed");
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take()
            && let Err(error) = child.kill().and_then(|()| child.wait())
        {
            eprintln!("{} could not be stopped: {error}", self.name);
        }
    }
}

/// A free port below the ephemeral ports: no outgoing connection takes it while the broker
/// restarts.
pub fn free_port() -> u16 {
    use std::hash::{BuildHasher, RandomState};
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU64, Ordering};
    // No two tests get the same port, and the lab chooses its own ports from 12,000 on.
    static NEXT: LazyLock<AtomicU64> = LazyLock::new(|| RandomState::new().hash_one(0).into());
    loop {
        let port = 3_000 + (NEXT.fetch_add(1, Ordering::Relaxed) % 8_000) as u16;
        // A process that another thread starts now has a copy of this socket for a moment. So it
        // must not listen: it would answer in place of the broker, and keep the port from it.
        let probe = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        probe.set_reuse_address(cfg!(unix)).expect("a socket option");
        if probe.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into()).is_ok() {
            return port;
        }
    }
}
