//! Starts brokers as child processes that only this program ends, and reads their logs. It knows no MQTT.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;

use parking_lot::Mutex;

/// How many of the log's last lines are kept for an error's text.
const LOG_TAIL_LINES: usize = 8;
/// The exit status of a broker that has panicked: `EX_SOFTWARE` of sysexits(3). The last line of its log is the panic.
pub const CRASH_STATUS: i32 = 70;
/// The exit status of a broker that cannot go on: `EX_IOERR` of sysexits(3). The last line of its log says why.
pub const FAILURE_STATUS: i32 = 74;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProcessEvent {
    /// A line of the log, without the time.
    Line(String),
    /// The log has ended, because the process has.
    Ended,
}

/// Receives the events of one process. It is called on a thread that only reads the log.
pub type ProcessEventHandler = Box<dyn FnMut(ProcessEvent) + Send>;

/// A broker that runs as a process. Dropping it kills it.
#[derive(Debug)]
pub struct BrokerProcess {
    /// Its name in errors and in the log.
    pub name: String,
    pub child: Child,
    log_tail: Arc<Mutex<VecDeque<String>>>,
    reader_thread: Option<JoinHandle<()>>,
}

// Callers may keep a `bench::RunningTarget` across `catch_unwind`. The handle of the thread is only joined.
impl std::panic::UnwindSafe for BrokerProcess {}
impl std::panic::RefUnwindSafe for BrokerProcess {}

impl BrokerProcess {
    /// Starts the process. It does not wait until the broker listens. `stdio` makes its standard input
    /// and output.
    ///
    /// # Errors
    /// If the operating system gives no process, or no thread to watch it.
    pub fn start(
        name: &str,
        command: &mut Command,
        stdio: fn() -> Stdio,
        on_event: ProcessEventHandler,
    ) -> io::Result<Self> {
        // The log must have no escape codes for colours.
        command.env("NO_COLOR", "1").stdin(stdio()).stdout(stdio()).stderr(Stdio::piped());
        let mut child = spawn(command)?;
        let stderr = child.stderr.take();
        let log_tail = Arc::default();
        let mut process = Self {
            name: name.to_owned(),
            child,
            log_tail: Arc::clone(&log_tail),
            reader_thread: None,
        };
        let thread = std::thread::Builder::new().name(format!("{name} log"));
        process.reader_thread = Some(thread.spawn(move || read_log(stderr, &log_tail, on_event))?);
        Ok(process)
    }

    /// Why the process ended by itself; none while it runs.
    pub fn exit_error(&mut self) -> Option<String> {
        let status = self.child.try_wait().ok().flatten()?;
        // The thread may not have read the last lines yet. It ends soon, as the pipe is closed.
        if self.reader_thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!(engine = self.name, "the thread that reads a broker's log panicked");
        }
        let last_line = self.log_tail.lock().back().cloned();
        Some(match (status.code(), last_line) {
            (Some(CRASH_STATUS), Some(panic)) => format!("{} has crashed ({panic})", self.name),
            (Some(FAILURE_STATUS), Some(reason)) => format!("{} has ended: {reason}", self.name),
            _ => self.failure(&format!("ended by itself ({status})")),
        })
    }

    /// An error with the end of the log. `reason` is the predicate of a sentence about the broker.
    pub fn failure(&self, reason: &str) -> String {
        let lines: String =
            self.log_tail.lock().iter().map(|line| format!("\n    {line}")).collect();
        let log = if lines.is_empty() { "" } else { "\n    the last lines of its log:" };
        format!("{} {reason}{log}{lines}", self.name)
    }

    pub fn has_log_to_read(&self) -> bool {
        self.reader_thread.as_ref().is_some_and(|thread| !thread.is_finished())
    }
}

impl Drop for BrokerProcess {
    fn drop(&mut self) {
        // If the process has ended already, these calls do nothing.
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            tracing::debug!(engine = self.name, %error, "cannot end the process of a broker");
        }
    }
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

/// Starts a process that Ctrl+C does not reach, so that this program can end it in order.
///
/// # Errors
/// If the process cannot be started.
#[cfg(unix)]
pub fn spawn(command: &mut Command) -> io::Result<Child> {
    std::os::unix::process::CommandExt::process_group(command, 0).spawn()
}

/// Starts a process that Ctrl+C does not reach, so that this program can end it in order. If this program is killed,
/// Windows closes the job object and ends the child.
///
/// # Errors
/// If the process cannot be started.
#[cfg(windows)]
pub fn spawn(command: &mut Command) -> io::Result<Child> {
    use std::os::windows::io::AsRawHandle;
    use std::os::windows::process::CommandExt;
    use std::sync::LazyLock;

    use win32job::{ExtendedLimitInfo, Job, JobError};

    /// The child gets a hidden console of its own.
    const CREATE_NO_WINDOW: u32 = 0x0800_0000;
    static JOB: LazyLock<Result<Job, JobError>> = LazyLock::new(|| {
        Job::create_with_limit_info(ExtendedLimitInfo::new().limit_kill_on_job_close())
    });

    let child = command.creation_flags(CREATE_NO_WINDOW).spawn()?;
    if !JOB.as_ref().is_ok_and(|job| job.assign_process(child.as_raw_handle() as isize).is_ok()) {
        tracing::warn!("process {} will go on if this program is killed", child.id());
    }
    Ok(child)
}

/// A job of its own for a process and its children, which end when the job is dropped.
#[cfg(windows)]
pub fn job_of(child: &Child) -> Option<win32job::Job> {
    use std::os::windows::io::AsRawHandle;

    use win32job::{ExtendedLimitInfo, Job};

    let job =
        Job::create_with_limit_info(ExtendedLimitInfo::new().limit_kill_on_job_close()).ok()?;
    job.assign_process(child.as_raw_handle() as isize).ok()?;
    Some(job)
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
