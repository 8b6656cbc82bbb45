//! A program of the user and all its children, as one thing that can be signalled and that ends
//! with the lab.
//!
//! ```text
//! lab ---> supervisor (`twinboard supervise`) ---> the program ---> its children
//! ```
//!
//! A lab that is killed cannot end anything, so the supervisor does that. On Linux, it also adopts
//! the children whose parents have ended, so that none leaves the tree. On other Unix systems, the
//! tree is a process group.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, getpid, getppid, wait};

use super::die_with_parent;

/// The time between two looks at the lab and at the program.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// After the program has ended, its children have this time to end properly.
const CHILDREN_TIME: Duration = Duration::from_secs(1);
/// Takes the place of [`CHILDREN_TIME`] during a stop. The lab has signalled the children already,
/// and kills them before this time is over.
const STOP_TIME: Duration = Duration::from_secs(15);
/// Shells report the end by a signal as this exit status plus the number of the signal.
const SIGNALLED: i32 = 128;

/// The command that starts a program under a supervisor; its arguments can be added.
/// `own_executable` is twinboard's own file.
pub(super) fn command(own_executable: &Path, program: &Path) -> Command {
    let mut command = Command::new(own_executable);
    command.args(["supervise", &std::process::id().to_string(), "--"]).arg(program);
    command
}

/// Runs a program until it ends or the process `lab` does, and then ends all that it has started.
/// Returns its exit status. `is_stopping` becomes true when this process gets a stop signal.
/// `on_orphans` is called if the program has ended with success, and has left other processes
/// behind.
///
/// # Errors
/// If the program cannot be started.
pub fn supervise(
    lab: i32,
    program: &OsString,
    arguments: &[OsString],
    is_stopping: &AtomicBool,
    on_orphans: impl Fn(),
) -> io::Result<i32> {
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(getpid()))?;
    let child =
        die_with_parent::command(&std::env::current_exe()?, program.as_ref(), arguments).spawn()?;
    let main = Pid::from_child(&child);
    let mut status = None;
    let mut deadline = None;
    loop {
        let has_children = reap_children(main, &mut status);
        if !has_children {
            return Ok(status.unwrap_or(SIGNALLED));
        }
        // A new parent means that the lab has died. `send(getpid(), ..)` signals this supervisor's
        // tree: its descendants on Linux, and its process group elsewhere.
        if getppid() != Pid::from_raw(lab) || deadline.is_some_and(|at| Instant::now() > at) {
            send(getpid(), Signal::KILL);
        } else if status.is_some() && deadline.is_none() {
            // The stop signal may still be on its way to the flag. Many programs take a second one
            // as "end at once".
            sleep(POLL_INTERVAL);
            let is_stopping = is_stopping.load(Ordering::Relaxed);
            if !is_stopping {
                if status == Some(0) {
                    on_orphans();
                }
                send(getpid(), Signal::TERM);
            }
            deadline = Some(Instant::now() + if is_stopping { STOP_TIME } else { CHILDREN_TIME });
        }
        sleep(POLL_INTERVAL);
    }
}

/// Collects the children that have ended. If `main` is one of them, `status` gets its exit status.
/// Returns whether any child is left.
fn reap_children(main: Pid, status: &mut Option<i32>) -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, ended))) if pid == main => {
                let by_signal = ended.terminating_signal().map(|number| SIGNALLED + number);
                *status = ended.exit_status().or(by_signal);
            }
            Ok(Some(_)) => {}
            result => return result.is_ok(),
        }
    }
}

/// Sends a signal to all processes under a supervisor.
pub(super) fn signal(supervisor: &Child, signal: Signal) {
    let supervisor = Pid::from_child(supervisor);
    // Elsewhere, the supervisor is part of the process group that gets the signal.
    if cfg!(target_os = "linux")
        && signal == Signal::TERM
        && let Err(error) = rustix::process::kill_process(supervisor, signal)
    {
        tracing::debug!(%error, "the supervisor has ended already");
    }
    send(supervisor, signal);
}

/// Whether a process under a supervisor has a TCP socket with this local port.
#[cfg(target_os = "linux")]
pub(super) fn has_socket(supervisor: Pid, port: u16) -> bool {
    use procfs::process::{FDTarget, Process};

    let sockets = [procfs::net::tcp(), procfs::net::tcp6()].into_iter().flatten().flatten();
    let sockets = sockets.filter(|socket| socket.local_address.port() == port);
    let sockets: Vec<_> = sockets.map(|socket| FDTarget::Socket(socket.inode)).collect();
    let processes = descendants(supervisor).into_iter().map(|pid| Process::new(pid.as_raw_pid()));
    let mut files = processes.flat_map(|process| process?.fd()).flatten().flatten();
    files.any(|file| sockets.contains(&file.target))
}

#[cfg(target_os = "linux")]
fn send(supervisor: Pid, signal: Signal) {
    /// A process may start another one while they are listed, so they are listed again.
    const ROUNDS: usize = 5;
    let mut done = Vec::new();
    let rounds = if signal == Signal::TERM { 1 } else { ROUNDS };
    for _ in 0..rounds {
        let mut new = descendants(supervisor);
        new.retain(|pid| !done.contains(pid));
        if new.is_empty() {
            return;
        }
        for pid in &new {
            if let Err(error) = rustix::process::kill_process(*pid, signal) {
                tracing::debug!(%error, "a process has ended already");
            }
        }
        done.extend(new);
    }
}

#[cfg(not(target_os = "linux"))]
fn send(supervisor: Pid, signal: Signal) {
    if let Err(error) = rustix::process::kill_process_group(supervisor, signal) {
        tracing::debug!(%error, "the processes have ended already");
    }
}

/// All processes below `root`, parents before their children.
#[cfg(target_os = "linux")]
fn descendants(root: Pid) -> Vec<Pid> {
    let processes = procfs::process::all_processes().into_iter().flatten();
    let stats = processes.flat_map(|process| process?.stat());
    let all = stats.filter_map(|stat| Some((Pid::from_raw(stat.ppid)?, Pid::from_raw(stat.pid)?)));
    let mut all: Vec<_> = all.collect();
    let mut found = vec![root];
    let mut next = 0;
    while let Some(&parent) = found.get(next) {
        found.extend(
            all.extract_if(.., |(its_parent, _)| *its_parent == parent).map(|(_, pid)| pid),
        );
        next += 1;
    }
    found.split_off(1)
}
