//! A broker that runs as a process of its own: waits until it listens, freezes and ends it.
//! Does not depend on MQTT.
//!
//! ```text
//! ProcessOptions --> process --- stderr ---> thread --- ProcessEvent ---> ProcessEventHandler
//!                       ^
//!                       +--- signals: stop, kill, freeze, thaw
//! ```

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use twinboard_messaging::os::child_process::BrokerProcess;

use super::{EngineError, io_error};
use crate::engine::die_with_parent;
pub use twinboard_messaging::os::child_process::{ProcessEvent, ProcessEventHandler};

/// How long a broker may take until it listens. Reading a large state takes some seconds.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a broker may take to end after the stop signal; then it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time between two stop signals.
const STOP_RETRY: Duration = Duration::from_millis(200);
/// The time between two checks of a process that starts or ends.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(3);

/// rumqttd logs each ordinary end of a connection as an error, and a second CONNECT with its
/// password. Twinboard's part of its process logs why a packet is refused, and any panic.
const LOG_FILTER: &str = "warn,rumqttd=off";

/// What [`Process::start`] needs.
pub(super) struct ProcessOptions<'a> {
    /// The engine's name for errors and the log.
    pub engine: &'a str,
    pub program: &'a Path,
    pub arguments: Vec<OsString>,
    /// The working folder: relative paths in the conf start here.
    pub folder: &'a Path,
    /// The file of this program, see [`die_with_parent`].
    pub own_executable: &'a Path,
    /// Where the broker will listen.
    pub addresses: Vec<SocketAddr>,
    pub on_event: ProcessEventHandler,
    /// Makes its standard input and output.
    pub stdio: fn() -> Stdio,
}

/// A broker that runs as a process. Dropping it kills it.
#[derive(Debug)]
pub struct Process(BrokerProcess);

impl Process {
    /// Starts the process, and waits until it listens on all its addresses.
    pub(super) async fn start(options: ProcessOptions<'_>) -> Result<Self, EngineError> {
        let mut command =
            die_with_parent::command(options.own_executable, options.program, &options.arguments);
        command.current_dir(options.folder).env("RUST_LOG", LOG_FILTER);
        let process =
            BrokerProcess::start(options.engine, &mut command, options.stdio, options.on_event);
        let mut process =
            Self(process.map_err(io_error(format!("{} does not start", options.engine)))?);
        process.wait_until_listening(&options.addresses).await?;
        Ok(process)
    }

    async fn wait_until_listening(&mut self, addresses: &[SocketAddr]) -> Result<(), EngineError> {
        let deadline = Instant::now() + START_TIMEOUT;
        for address in addresses {
            while TcpStream::connect(address).await.is_err() {
                if let Some(error) = self.exit_error() {
                    return Err(error);
                }
                if Instant::now() > deadline {
                    let what = format!("does not listen on {address} after {START_TIMEOUT:?}");
                    return Err(self.failure(&what));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        // If the process has ended, another program listens on the port.
        self.exit_error().map_or(Ok(()), Err)
    }

    /// Why the process ended by itself; none while it runs.
    pub fn exit_error(&mut self) -> Option<EngineError> {
        self.0.exit_error().map(EngineError::Failed)
    }

    fn failure(&self, reason: &str) -> EngineError {
        EngineError::Failed(self.0.failure(reason))
    }

    /// Its standard input and output, if they are pipes.
    pub(crate) fn take_pipes(&mut self) -> Option<(ChildStdin, ChildStdout)> {
        self.0.child.stdin.take().zip(self.0.child.stdout.take())
    }

    pub fn id(&self) -> u32 {
        self.0.child.id()
    }

    /// Asks the process to end. When this returns, it has ended and its ports are free.
    pub(super) async fn stop(mut self) -> Result<(), EngineError> {
        if !self.signal(Signal::Stop) {
            self.kill().await;
            return Ok(());
        }
        let deadline = Instant::now() + STOP_TIMEOUT;
        let mut next_signal = Instant::now() + STOP_RETRY;
        while matches!(self.0.child.try_wait(), Ok(None)) {
            // A mosquitto that listens but has not reached its main loop ignores the first signal.
            if Instant::now() > next_signal && self.signal(Signal::Stop) {
                next_signal += STOP_RETRY;
            }
            if Instant::now() > deadline {
                let error =
                    self.failure(&format!("did not end within {STOP_TIMEOUT:?} and was killed"));
                self.kill().await;
                return Err(error);
            }
            sleep(POLL_INTERVAL).await;
        }
        self.kill().await;
        Ok(())
    }

    /// Ends the process as a power failure does: connections are reset, nothing is flushed.
    pub(super) async fn kill(mut self) {
        if let Err(error) = self.0.child.kill() {
            tracing::debug!(engine = self.0.name, %error, "the broker has ended already");
        }
        while matches!(self.0.child.try_wait(), Ok(None)) {
            sleep(POLL_INTERVAL).await;
        }
        // The thread ends soon, as the process has closed the pipe.
        while self.0.has_log_to_read() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Freezes or thaws the process. Its connections stay open.
    pub(super) fn freeze(&self, frozen: bool) -> Result<(), EngineError> {
        if self.signal(if frozen { Signal::Freeze } else { Signal::Thaw }) {
            return Ok(());
        }
        let engine = &self.0.name;
        Err(EngineError::Unsupported(format!("{engine} cannot be frozen or thawed on this system")))
    }

    /// Sends a signal; false if this system has no such signal, or the process has ended.
    #[cfg(unix)]
    fn signal(&self, signal: Signal) -> bool {
        use rustix::process::{Pid, kill_process};
        let pid = Pid::from_child(&self.0.child);
        signal.numbers().iter().all(|number| kill_process(pid, *number).is_ok())
    }

    #[cfg(not(unix))]
    #[expect(clippy::unused_self, reason = "Unix needs it")]
    fn signal(&self, _: Signal) -> bool {
        false
    }
}

#[derive(Clone, Copy)]
pub(super) enum Signal {
    Stop,
    Freeze,
    Thaw,
}

#[cfg(unix)]
impl Signal {
    pub(super) fn numbers(self) -> &'static [rustix::process::Signal] {
        use rustix::process::Signal as Number;
        match self {
            // A frozen process handles the first signal only after the second.
            Self::Stop => &[Number::TERM, Number::CONT],
            Self::Freeze => &[Number::STOP],
            Self::Thaw => &[Number::CONT],
        }
    }
}
