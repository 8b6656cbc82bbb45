//! Plays scripts in a live world: snapshots come over a channel, and a signal ends the run.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use crossbeam_channel::{Receiver, TryRecvError, never, select};

use crate::cli::process::signals::STOPPED;
use crate::run::player::{COMMAND_TIMEOUT, ScriptTarget, WaitFor};
use crate::system::Command;
use crate::world::request::Request;
use crate::world::{RunningWorld, Snapshot};

/// How long [`LiveTarget::catch_up`] waits for the next snapshot; a live world makes one every 16
/// ms.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_millis(40);

const WORLD_ENDED: &str = "the system has ended unexpectedly; RUST_LOG=twinboard=debug shows more";

/// Whether a signal has disconnected this channel.
pub(in crate::cli) fn is_stopped(stopped: &Receiver<()>) -> bool {
    stopped.try_recv() == Err(TryRecvError::Disconnected)
}

/// A live world that a script is played in.
pub(in crate::cli) struct LiveTarget<'a> {
    pub(in crate::cli) live: &'a RunningWorld,
    /// Disconnected after a signal.
    pub(in crate::cli) stopped: Receiver<()>,
    pub(in crate::cli) started: Instant,
}

impl ScriptTarget for LiveTarget<'_> {
    type Error = anyhow::Error;

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn send(&mut self, command: Command) -> anyhow::Result<()> {
        self.request(command.into())
    }

    fn next_snapshot(
        &mut self,
        within: Duration,
        wait_for: WaitFor,
    ) -> anyhow::Result<Option<Arc<Snapshot>>> {
        // A signal does not end a command. After it, snapshots are still needed for the report.
        let is_needed = wait_for == WaitFor::Command || is_stopped(&self.stopped);
        let signal = if is_needed { never() } else { self.stopped.clone() };
        select! {
            recv(self.live.snapshots) -> snapshot => {
                Ok(Some(snapshot.context(WORLD_ENDED)?))
            }
            recv(signal) -> _ => Ok(None),
            default(within) => Ok(None),
        }
    }

    fn end_reason(&self) -> Option<String> {
        is_stopped(&self.stopped).then(|| STOPPED.to_owned())
    }

    fn timeout_error(&self) -> anyhow::Error {
        match self.end_reason() {
            Some(why) => anyhow!(why),
            None => anyhow!("a command was not executed within {COMMAND_TIMEOUT:?}"),
        }
    }
}

impl LiveTarget<'_> {
    pub(in crate::cli) fn request(&self, request: Request) -> anyhow::Result<()> {
        self.live.requests.send(request).ok().context(WORLD_ENDED)
    }

    /// Replaces `seen` with the newest snapshot.
    pub(super) fn catch_up(&mut self, seen: &mut Arc<Snapshot>) -> anyhow::Result<()> {
        while let Some(newer) = self.next_snapshot(SNAPSHOT_TIMEOUT, WaitFor::Change)? {
            let late = newer.now > seen.now + SNAPSHOT_TIMEOUT;
            *seen = newer;
            if late {
                break;
            }
        }
        Ok(())
    }

    /// Waits for the next line without a time limit, and keeps `seen` current; none at the end of
    /// input, and after a signal.
    pub(in crate::cli) fn line(
        &mut self,
        lines: &Receiver<String>,
        seen: &mut Arc<Snapshot>,
        mut watch: impl FnMut(&Snapshot),
    ) -> anyhow::Result<Option<String>> {
        loop {
            watch(seen);
            select! {
                recv(lines) -> line => return Ok(line.ok()),
                recv(self.live.snapshots) -> snapshot => {
                    *seen = snapshot.context(WORLD_ENDED)?;
                }
                recv(self.stopped) -> _ => return Ok(None),
            }
        }
    }
}
