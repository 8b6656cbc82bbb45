//! A broker that runs as a process of its own: starts it, reads its log, freezes and ends it.
//! Does not depend on MQTT.
//!
//! ```text
//! ProcessOptions --> process --- stderr ---> thread --- ProcessEvent ---> ProcessEventHandler
//!                       ^
//!                       +--- signals: stop, kill, freeze, thaw
//! ```

use std::collections::VecDeque;
use std::ffi::OsString;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, ChildStderr, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::{EngineError, io_error};
use crate::engine::die_with_parent;

/// How long a broker may take until it listens. Reading a large state takes some seconds.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a broker may take to end after the stop signal; then it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time between two stop signals.
const STOP_RETRY: Duration = Duration::from_millis(200);
/// The time between two checks of a process that starts or ends.
const POLL_INTERVAL: Duration = Duration::from_millis(3);
/// How many of the log's last lines are kept for an error's text.
const LOG_TAIL_LINES: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProcessEvent {
    /// A line of the log, without the time.
    Line(String),
    /// The log has ended, because the process has.
    Ended,
}

/// Receives the events of one process. It is called on a thread that only reads the log.
pub type ProcessEventHandler = Box<dyn FnMut(ProcessEvent) + Send>;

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
}

/// A broker that runs as a process. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    engine: String,
    child: Child,
    log_tail: Arc<Mutex<VecDeque<String>>>,
    reader_thread: Option<JoinHandle<()>>,
}

impl Process {
    /// Starts the process, and waits until it listens on all its addresses.
    pub(super) async fn start(options: ProcessOptions<'_>) -> Result<Self, EngineError> {
        let engine = options.engine.to_owned();
        let mut command =
            die_with_parent::command(options.own_executable, options.program, &options.arguments);
        command.current_dir(options.folder);
        // The log must have no escape codes for colours.
        command.env("NO_COLOR", "1").env("RUST_LOG", "warn");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = crate::child_process::spawn(&mut command)
            .map_err(io_error(format!("{engine} does not start")))?;
        let stderr = child.stderr.take();
        let mut process = Self { engine, child, log_tail: Arc::default(), reader_thread: None };
        let (log_tail, on_event) = (Arc::clone(&process.log_tail), options.on_event);
        let name = format!("{} log", process.engine);
        let read = move || read_log(stderr, &log_tail, on_event);
        let thread = std::thread::Builder::new().name(name).spawn(read);
        process.reader_thread =
            Some(thread.map_err(io_error("cannot start the thread that reads a broker's log"))?);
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
        let status = self.child.try_wait().ok().flatten()?;
        // The thread may not have read the last lines yet. It ends soon, as the pipe is closed.
        if let Some(thread) = self.reader_thread.take()
            && thread.join().is_err()
        {
            tracing::error!(engine = self.engine, "the thread that reads a broker's log panicked");
        }
        Some(self.failure(&format!("ended by itself ({status})")))
    }

    /// `reason` is what happened, as the predicate of a sentence about the engine.
    fn failure(&self, reason: &str) -> EngineError {
        let lines: String =
            self.log_tail.lock().iter().map(|line| format!("\n    {line}")).collect();
        let log = if lines.is_empty() { "" } else { "; the last lines of its log:" };
        EngineError::Failed(format!("{} {reason}{log}{lines}", self.engine))
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Asks the process to end. When this returns, it has ended and its ports are free.
    pub(super) async fn stop(mut self) -> Result<(), EngineError> {
        if !self.signal(Signal::Stop) {
            self.kill().await;
            return Ok(());
        }
        let deadline = Instant::now() + STOP_TIMEOUT;
        let mut next_signal = Instant::now() + STOP_RETRY;
        while matches!(self.child.try_wait(), Ok(None)) {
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
        if let Err(error) = self.child.kill() {
            tracing::debug!(engine = self.engine, %error, "the broker has ended already");
        }
        while matches!(self.child.try_wait(), Ok(None)) {
            sleep(POLL_INTERVAL).await;
        }
        // The thread ends soon, as the process has closed the pipe.
        while self.reader_thread.as_ref().is_some_and(|thread| !thread.is_finished()) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stops the process without ending it, or lets it continue. Its connections stay open.
    pub(super) fn freeze(&self, frozen: bool) -> Result<(), EngineError> {
        if self.signal(if frozen { Signal::Freeze } else { Signal::Thaw }) {
            return Ok(());
        }
        let engine = &self.engine;
        Err(EngineError::Unsupported(format!("{engine} cannot be frozen or thawed on this system")))
    }

    /// Sends a signal; false if this system has no such signal, or the process has ended.
    #[cfg(unix)]
    fn signal(&self, signal: Signal) -> bool {
        use rustix::process::{Pid, Signal as Number, kill_process};
        let numbers: &[Number] = match signal {
            // A frozen process handles the first signal only after the second.
            Signal::Stop => &[Number::TERM, Number::CONT],
            Signal::Freeze => &[Number::STOP],
            Signal::Thaw => &[Number::CONT],
        };
        let pid = Pid::from_child(&self.child);
        numbers.iter().all(|number| kill_process(pid, *number).is_ok())
    }

    #[cfg(not(unix))]
    fn signal(&self, _: Signal) -> bool {
        false
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // After `stop` or `kill` the process has ended already, and these calls do nothing.
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            tracing::debug!(engine = self.engine, %error, "cannot end the process of a broker");
        }
    }
}

#[derive(Clone, Copy)]
enum Signal {
    Stop,
    Freeze,
    Thaw,
}

fn read_log(
    stderr: Option<ChildStderr>,
    log_tail: &Mutex<VecDeque<String>>,
    mut on_event: ProcessEventHandler,
) {
    for line in stderr.into_iter().flat_map(|pipe| BufReader::new(pipe).split(b'\n')) {
        let Ok(line) = line else { break };
        let line = without_time(String::from_utf8_lossy(&line).trim_end()).to_owned();
        if line.is_empty() {
            continue;
        }
        let mut tail = log_tail.lock();
        if tail.len() == LOG_TAIL_LINES {
            tail.pop_front();
        }
        tail.push_back(line.clone());
        drop(tail);
        on_event(ProcessEvent::Line(line));
    }
    on_event(ProcessEvent::Ended);
}

/// Removes the time at the start of a log line, `1700000000: ` (mosquitto) or
/// `2026-01-31T12:00:00.000000Z  ` (rumqttd), or the process id, `[1234] ` (nats-server).
fn without_time(line: &str) -> &str {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((time, rest)) = line.split_once(": ")
        && is_number(time)
    {
        return rest;
    }
    if let Some((id, rest)) = line.strip_prefix('[').and_then(|line| line.split_once("] "))
        && is_number(id)
    {
        return rest;
    }
    match line.split_once(' ') {
        Some((time, rest)) if time.ends_with('Z') && time.contains('T') => rest.trim_start(),
        _ => line,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_is_removed_from_a_log_line() {
        let check = |line: &str, expected: &str| assert_eq!(without_time(line), expected);
        check("1700000000: mosquitto version 2.0.11 running", "mosquitto version 2.0.11 running");
        check("Error: Invalid", "Error: Invalid");
        check("2026-01-31T12:00:00.123456Z ERROR rumqttd: x", "ERROR rumqttd: x");
        check("[1234] [ERR] no space", "[ERR] no space");
        check("[INF] ready", "[INF] ready");
        check("12: ", "");
        check("", "");
    }
}
