//! Handles the signals of this process, so that a command can stop cleanly and still report.
//!
//! The daemons (`twinboard broker` and `balancer`) await [`Requests`] in their own tokio runtime.
//! Other commands call [`on_stop`] or [`stop_flag`], which wait for signals in a thread.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::Builder;
#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout, timeout_at};

use super::output::errln;

/// Why a run has ended after the first signal.
pub(crate) const STOPPED: &str = "stopped by a signal";

/// SIGINT and SIGTERM; on Windows Ctrl+C, Ctrl+Break, and the closing of the terminal. Once the
/// handlers are installed, these signals no longer end the process by themselves.
#[derive(Debug)]
pub(crate) struct StopSignals {
    #[cfg(unix)]
    interrupt: Signal,
    #[cfg(unix)]
    terminate: Signal,
    #[cfg(windows)]
    interrupt: CtrlC,
    #[cfg(windows)]
    terminate: CtrlBreak,
    #[cfg(windows)]
    close: CtrlClose,
}

impl StopSignals {
    /// Installs the handlers, in the current tokio runtime. Call this before the process opens a
    /// port or prints anything: a signal that comes earlier ends the process without a clean stop.
    pub(crate) fn install() -> io::Result<Self> {
        Ok(Self {
            #[cfg(unix)]
            interrupt: signal(SignalKind::interrupt())?,
            #[cfg(unix)]
            terminate: signal(SignalKind::terminate())?,
            #[cfg(windows)]
            interrupt: ctrl_c()?,
            #[cfg(windows)]
            terminate: ctrl_break()?,
            #[cfg(windows)]
            close: ctrl_close()?,
        })
    }

    pub(crate) async fn wait_for_stop(&mut self) {
        #[cfg(unix)]
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
        #[cfg(windows)]
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.close.recv() => {}
        }
    }
}

/// What a signal asks a daemon to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(windows, expect(dead_code, reason = "Windows can only ask to stop"))]
pub(crate) enum Request {
    /// SIGINT or SIGTERM: stop.
    Stop,
    /// SIGHUP: read the configuration again and reopen the log file.
    Reload,
    /// SIGUSR1: mosquitto saves its state.
    Save,
    /// SIGUSR2: mosquitto writes its subscriptions and retained messages to its log.
    Dump,
}

/// The signals of a daemon. Programs with a terminal use [`StopSignals`]: for them, SIGHUP means
/// that the terminal was closed, and must end them.
#[derive(Debug)]
pub(crate) struct Requests {
    stop: StopSignals,
    #[cfg(unix)]
    reload: Signal,
    #[cfg(unix)]
    save: Signal,
    #[cfg(unix)]
    dump: Signal,
}

impl Requests {
    /// Installs the handlers; see [`StopSignals::install`].
    pub(crate) fn install() -> io::Result<Self> {
        Ok(Self {
            stop: StopSignals::install()?,
            #[cfg(unix)]
            reload: signal(SignalKind::hangup())?,
            #[cfg(unix)]
            save: signal(SignalKind::user_defined1())?,
            #[cfg(unix)]
            dump: signal(SignalKind::user_defined2())?,
        })
    }

    pub(crate) async fn next(&mut self) -> Request {
        #[cfg(unix)]
        {
            tokio::select! {
                () = self.stop.wait_for_stop() => Request::Stop,
                _ = self.reload.recv() => Request::Reload,
                _ = self.save.recv() => Request::Save,
                _ = self.dump.recv() => Request::Dump,
            }
        }
        #[cfg(windows)]
        {
            self.stop.wait_for_stop().await;
            Request::Stop
        }
    }
}

/// Signals within this time are one request: the command timeout(1) sends its signal to the process
/// and to its group.
const ONE_REQUEST: Duration = Duration::from_secs(1);

/// How long a simulation may take to end after a signal. It has nothing to clean up, and needs the
/// time only for its report.
const SIMULATION_STOP_LIMIT: Duration = Duration::from_secs(3);
/// How long the process waits for its last line to be printed. Nobody may be reading it.
const PRINT_LIMIT: Duration = Duration::from_millis(200);

/// Calls `stop` once, at the first signal that asks the process to stop. A second request ends the
/// process at once, because a clean stop can take long.
pub(crate) fn on_stop(stop: impl FnOnce() + Send + 'static) -> io::Result<()> {
    watch_signals(stop, Duration::MAX)
}

/// As [`on_stop`], but the process also ends if it still runs [`SIMULATION_STOP_LIMIT`] after the
/// first signal.
pub(crate) fn on_stop_of_simulation(stop: impl FnOnce() + Send + 'static) -> io::Result<()> {
    watch_signals(stop, SIMULATION_STOP_LIMIT)
}

fn watch_signals(stop: impl FnOnce() + Send + 'static, limit: Duration) -> io::Result<()> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let mut signals = {
        let _within = runtime.enter();
        StopSignals::install()?
    };
    let watch = async move {
        signals.wait_for_stop().await;
        stop();
        if timeout(limit, second_request(&mut signals)).await.is_err() {
            let seconds = limit.as_secs();
            let printed = spawn_blocking(move || {
                errln!("twinboard: {STOPPED}; the report was not complete within {seconds} s");
            });
            // There is no other place to report that the line cannot be printed.
            let _unprinted = timeout(PRINT_LIMIT, printed).await;
        }
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
        runtime.block_on(watch);
        // As a shell reports a process that SIGINT has ended.
        exit_at_once(130);
    })?;
    Ok(())
}

/// Ends the process without the exit handlers of C libraries. Those of OpenGL would crash the thread that still paints.
pub(crate) fn exit_at_once(status: i32) -> ! {
    signal_hook::low_level::exit(status)
}

async fn second_request(signals: &mut StopSignals) {
    let end = Instant::now() + ONE_REQUEST;
    while timeout_at(end, signals.wait_for_stop()).await.is_ok() {}
    signals.wait_for_stop().await;
}

/// A flag that becomes true at the first signal that asks the process to stop.
pub(crate) fn stop_flag() -> io::Result<Arc<AtomicBool>> {
    let stopped = Arc::<AtomicBool>::default();
    let flag = Arc::clone(&stopped);
    on_stop(move || flag.store(true, Ordering::Relaxed))?;
    Ok(stopped)
}
