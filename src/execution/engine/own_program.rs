//! Runs a program that the user has written (the kind `command` in `scenario.toml`) as a child
//! process. The lab can write lines to its standard input, show the last part of its output, and
//! stop, kill or freeze it together with its children. This file knows no MQTT: the program
//! connects to its broker by itself.

use std::collections::VecDeque;
use std::io::{self, PipeReader, Read as _, Write as _};
use std::path::Path;
use std::process::{Child, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use twinboard_messaging::os::child_process::spawn;

use super::locate::Search;
use super::process::{POLL_INTERVAL, Signal};

/// How long a program may take to end after the stop signal; then it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// This many lines may wait for a program that does not read its input.
const MAX_INPUT_LINES: usize = 256;
/// This many bytes of output are kept.
const MAX_OUTPUT: usize = 32 * 1024;
/// At most this many bytes of output are read in each [`READ_INTERVAL`]. A program that prints more
/// has to wait.
const READ_BYTES: usize = 16 * 1024;
const READ_INTERVAL: Duration = Duration::from_millis(10);

/// The end of what a program has printed, in all its runs. Clones have the same text.
#[derive(Debug, Clone, Default)]
pub(crate) struct Output(Arc<Mutex<Tail>>);

#[derive(Debug, Default)]
struct Tail {
    bytes: VecDeque<u8>,
    /// The number of all bytes so far.
    position: usize,
    /// The number of line breaks among them.
    line_breaks: usize,
    /// `bytes` as a text, until more is printed.
    text: Option<Arc<str>>,
    /// Whether the program itself has printed anything. The lab adds lines to the output, too.
    has_printed: bool,
}

impl Output {
    pub(crate) fn push(&self, new: &[u8]) {
        let Tail { bytes, text, position, line_breaks, .. } = &mut *self.0.lock();
        bytes.extend(new);
        *line_breaks = line_breaks.wrapping_add(new.split(|byte| *byte == b'\n').count() - 1);
        *position = position.wrapping_add(new.len());
        bytes.drain(..bytes.len().saturating_sub(MAX_OUTPUT));
        *text = None;
    }

    pub(crate) fn position(&self) -> usize {
        self.0.lock().position
    }

    /// What is kept of the output after an earlier position.
    pub(crate) fn since(&self, earlier: usize) -> String {
        let Tail { bytes, position, .. } = &mut *self.0.lock();
        let start = bytes.len().saturating_sub(position.wrapping_sub(earlier));
        String::from_utf8_lossy(&bytes.make_contiguous()[start..]).into()
    }

    pub(crate) fn has_printed(&self) -> bool {
        self.0.lock().has_printed
    }

    /// The text that is kept, and the number of line breaks in the whole output.
    pub(crate) fn text_and_line_breaks(&self) -> (Arc<str>, usize) {
        let Tail { bytes, text, line_breaks, .. } = &mut *self.0.lock();
        let text =
            text.get_or_insert_with(|| String::from_utf8_lossy(bytes.make_contiguous()).into());
        (Arc::clone(text), *line_breaks)
    }
}

/// What [`OwnProgram::start`] needs.
pub(crate) struct OwnProgramOptions<'a> {
    /// The program and its arguments.
    pub words: &'a [String],
    pub folder: &'a Path,
    /// A variable without a value is removed.
    pub environment: Vec<(String, Option<String>)>,
    /// Twinboard's executable. On Unix, it runs as a supervisor: see `process_tree`.
    pub own_executable: &'a Path,
    pub output: Output,
    /// Called after new output, and when the output has ended.
    pub on_change: Box<dyn Fn() + Send>,
}

/// A running program of the user. Dropping this value kills the program and its children.
#[derive(Debug)]
pub(crate) struct OwnProgram {
    child: Child,
    input: Sender<String>,
    /// The pipe of its standard input.
    #[cfg(target_os = "linux")]
    pipe: Option<std::os::fd::OwnedFd>,
    /// The thread that reads the output. It ends with the last process that has the pipe.
    /// The thread of the input ends with `input`.
    reader: JoinHandle<()>,
    /// Closing it ends all its processes.
    #[cfg(windows)]
    job: Option<win32job::Job>,
}

impl OwnProgram {
    /// # Errors
    /// If the process cannot be started.
    pub(crate) fn start(options: OwnProgramOptions<'_>) -> io::Result<Self> {
        let OwnProgramOptions { words, folder, environment, own_executable, output, on_change } =
            options;
        let (word, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let program = Search::of_this_process().locate(word, folder)?;
        #[cfg(unix)]
        let mut command = super::process_tree::command(own_executable, &program);
        #[cfg(not(unix))]
        let mut command = super::die_with_parent::command(own_executable, &program, &[]);
        let (from_program, to_lab) = io::pipe()?;
        // Python would hold its output back, because that is not a terminal, and use the code page of
        // Windows.
        let defaults =
            [("PYTHONUNBUFFERED", "1"), ("PYTHONIOENCODING", "utf-8"), ("NO_COLOR", "1")];
        command.args(arguments).current_dir(folder).envs(defaults);
        for (name, value) in environment {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.stdin(Stdio::piped()).stdout(to_lab.try_clone()?).stderr(to_lab);
        let reader = thread::Builder::new().name("program output".to_owned());
        let reader = reader.spawn(move || read_output(from_program, &output, &on_change))?;
        let mut child = spawn(&mut command)?;
        let (input, lines) = bounded::<String>(MAX_INPUT_LINES);
        let stdin = child.stdin.take();
        let program = Self {
            #[cfg(windows)]
            job: twinboard_messaging::os::child_process::job_of(&child),
            #[cfg(target_os = "linux")]
            pipe: stdin
                .as_ref()
                .and_then(|stdin| std::os::fd::AsFd::as_fd(stdin).try_clone_to_owned().ok()),
            child,
            input,
            reader,
        };
        thread::Builder::new().name("program input".to_owned()).spawn(move || {
            let written = stdin.map(|mut stdin| {
                lines.iter().try_for_each(|line| stdin.write_all(line.as_bytes()))
            });
            tracing::debug!(?written, "the input of a program has ended");
        })?;
        Ok(program)
    }

    /// Writes to its standard input. Returns false if it does not read that.
    pub(crate) fn write(&self, line: String) -> bool {
        self.input.try_send(line).is_ok()
    }

    /// Whether it has left bytes in its standard input. Only Linux says that.
    #[cfg_attr(not(target_os = "linux"), expect(clippy::unused_self, reason = "Linux needs it"))]
    pub(crate) fn has_unread_input(&self) -> bool {
        #[cfg(target_os = "linux")]
        return self
            .pipe
            .as_ref()
            .is_some_and(|pipe| rustix::io::ioctl_fionread(pipe).is_ok_and(|bytes| bytes > 0));
        #[cfg(not(target_os = "linux"))]
        false
    }

    /// A function that says whether one of its processes has a TCP socket with a local port. Only
    /// Linux says that.
    #[cfg_attr(not(target_os = "linux"), expect(clippy::unused_self, reason = "Linux needs it"))]
    pub(crate) fn socket_finder(&self) -> impl Fn(u16) -> bool + Send + Sync + use<> {
        #[cfg(target_os = "linux")]
        {
            let supervisor = rustix::process::Pid::from_child(&self.child);
            move |port| super::process_tree::has_socket(supervisor, port)
        }
        #[cfg(not(target_os = "linux"))]
        |_| false
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// How it has ended; none while it runs. After the end, it waits until the last output has been
    /// read.
    pub(crate) async fn exit_status(&mut self) -> Option<ExitStatus> {
        /// The end of the output comes a moment before the end of the process.
        const EXIT_TIME: Duration = Duration::from_millis(20);
        /// Enough to read a full pipe. A child of the program may keep the pipe open for longer.
        const OUTPUT_TIME: Duration = Duration::from_millis(250);
        let time = if self.reader.is_finished() { EXIT_TIME } else { Duration::ZERO };
        let status = self.wait(time).await?;
        let deadline = Instant::now() + OUTPUT_TIME;
        while !self.reader.is_finished() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        Some(status)
    }

    async fn wait(&mut self, time: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + time;
        loop {
            let status = self.child.try_wait().ok().flatten();
            if status.is_some() || Instant::now() >= deadline {
                return status;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks it to end (`cleanly`), or kills it. Returns false if it has ignored the request, and
    /// was killed.
    pub(crate) async fn end(mut self, cleanly: bool) -> bool {
        let has_obeyed = !cleanly || !self.ask_to_stop() || self.wait(STOP_TIMEOUT).await.is_some();
        self.kill();
        self.wait(STOP_TIMEOUT).await;
        has_obeyed
    }

    /// Returns false if this system has no signal for that.
    pub(crate) fn ask_to_stop(&self) -> bool {
        self.signal(Signal::Stop)
    }

    /// Stops it without ending it, or lets it continue. Returns false if this system cannot do
    /// that.
    pub(crate) fn freeze(&self, frozen: bool) -> bool {
        self.signal(if frozen { Signal::Freeze } else { Signal::Thaw })
    }

    #[cfg(unix)]
    fn signal(&self, signal: Signal) -> bool {
        signal
            .numbers()
            .iter()
            .for_each(|number| super::process_tree::signal(&self.child, *number));
        true
    }

    #[cfg(not(unix))]
    #[expect(clippy::unused_self, reason = "Unix needs it")]
    fn signal(&self, _: Signal) -> bool {
        false
    }

    #[cfg(unix)]
    fn kill(&mut self) {
        // On Linux, a supervisor ends last, and then another process may get its id.
        if !cfg!(target_os = "linux") || matches!(self.child.try_wait(), Ok(None)) {
            super::process_tree::signal(&self.child, rustix::process::Signal::KILL);
        }
    }

    #[cfg(windows)]
    fn kill(&mut self) {
        self.job = None;
    }
}

impl Drop for OwnProgram {
    fn drop(&mut self) {
        self.kill();
        // If the process has ended already, these calls do nothing.
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            tracing::debug!(%error, "cannot end the process of a program");
        }
    }
}

fn read_output(mut pipe: PipeReader, output: &Output, on_change: &dyn Fn()) {
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(count @ 1..) = pipe.read(&mut buffer) {
        output.push(&buffer[..count]);
        output.0.lock().has_printed = true;
        on_change();
        thread::sleep(READ_INTERVAL);
    }
    on_change();
}
