//! Starts a broker for `twinboard bench` as a child process, and waits until it answers a CONNECT.
//! The broker is killed when the [`Process`] is dropped. `target` knows each broker's command line.

use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use twinboard_messaging::broker::event::BRIDGE_UP;
use twinboard_messaging::os::child_process::{BrokerProcess, ProcessEvent};

use super::options::Protocol;
use super::packet::{self, ConnectOptions};
use crate::bench::error::LoadError;

/// How long a broker may take until it answers a CONNECT. A large stored state takes time.
const START_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a test client waits for its CONNACK before it tries a new connection.
const CONNACK_TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct Process {
    broker: BrokerProcess,
    /// How often its log has said that a bridge is connected.
    bridges_up: Arc<AtomicUsize>,
    pub address: SocketAddr,
}

/// How a broker is started, and where it will listen.
pub(crate) struct ProcessSpec<'a> {
    pub program: PathBuf,
    pub arguments: Vec<String>,
    pub address: SocketAddr,
    /// The working directory.
    pub folder: &'a Path,
    pub name: &'a str,
    pub protocol: Protocol,
}

impl Process {
    /// Starts the broker without waiting for it.
    pub(crate) fn launch(spec: &ProcessSpec<'_>) -> Result<Self, LoadError> {
        let mut command = Command::new(&spec.program);
        // Writing a log entry per connection would count as the broker's processor time.
        command.args(&spec.arguments).current_dir(spec.folder).env("RUST_LOG", "off");
        let bridges_up = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&bridges_up);
        let on_event = Box::new(move |event| {
            if matches!(event, ProcessEvent::Line(line) if line.contains(BRIDGE_UP)) {
                counter.fetch_add(1, Ordering::Relaxed);
            }
        });
        let broker = BrokerProcess::start(spec.name, &mut command, Stdio::null, on_event).map_err(
            |error| LoadError::Start(format!("cannot start {}: {error}", spec.program.display())),
        )?;
        Ok(Self { broker, bridges_up, address: spec.address })
    }

    /// Starts the broker and waits until it answers a CONNECT.
    pub(crate) fn start(spec: &ProcessSpec<'_>, stop: &AtomicBool) -> Result<Self, LoadError> {
        let mut process = Self::launch(spec)?;
        let started = Instant::now();
        while !answers_connect(spec.address, spec.protocol).unwrap_or(false) {
            if stop.load(Ordering::Relaxed) {
                return Err(LoadError::Stopped);
            }
            let timeout_error = if started.elapsed() > START_TIMEOUT {
                Some(process.broker.failure("does not answer"))
            } else {
                None
            };
            if let Some(why) = process.broker.exit_error().or(timeout_error) {
                return Err(LoadError::Start(format!(
                    "{} did not start: {why}",
                    spec.program.display()
                )));
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(process)
    }

    pub(crate) fn id(&self) -> u32 {
        self.broker.child.id()
    }

    pub(super) fn bridges_up(&self) -> usize {
        self.bridges_up.load(Ordering::Relaxed)
    }
}

/// Connects a test client. True if the broker answers with CONNACK.
fn answers_connect(address: SocketAddr, protocol: Protocol) -> std::io::Result<bool> {
    use std::io::Write;
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(CONNACK_TIMEOUT))?;
    let mut out = Vec::new();
    let client_id = "bench-asks";
    packet::connect(
        &mut out,
        &ConnectOptions { protocol, client_id, keep_alive_s: 60, persistent_session: false },
    );
    stream.write_all(&out)?;
    let mut first = [0; 4];
    stream.read_exact(&mut first)?;
    out.clear();
    packet::disconnect(&mut out);
    stream.write_all(&out)?;
    Ok(first[0] == 0x20)
}

/// An unused port on loopback.
pub(crate) fn free_address() -> Result<SocketAddr, LoadError> {
    let to_error = |error| LoadError::Io("cannot find a free port on loopback", error);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(to_error)?;
    listener.local_addr().map_err(to_error)
}
