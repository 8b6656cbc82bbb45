//! Implements [`ScriptTarget`] for a live world. Commands go to the world over one channel, and
//! snapshots come back over another. A signal such as Ctrl-C ends the run.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use crossbeam_channel::{Receiver, TryRecvError, never, select};
use twinboard_configuration::system::Command;
use twinboard_execution::run::player::{COMMAND_TIMEOUT, ScriptTarget, WaitFor};
use twinboard_execution::world::request::Request;
use twinboard_execution::world::{RunningWorld, Snapshot};

use crate::cli::process::signals::STOPPED;

/// How long [`LiveTarget::catch_up`] waits for the next snapshot; a live world makes one every 16
/// ms.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_millis(40);

const WORLD_ENDED: &str = "the system has ended unexpectedly; RUST_LOG=twinboard=debug shows more";

/// Whether a signal has disconnected this channel.
pub(in crate::cli) fn is_stopped(stopped: &Receiver<()>) -> bool {
    stopped.try_recv() == Err(TryRecvError::Disconnected)
}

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
        // A signal does not interrupt the wait for a command. And once it has come, snapshots are
        // still needed for the report.
        let ignores_signal = wait_for == WaitFor::Command || is_stopped(&self.stopped);
        let signal = if ignores_signal { never() } else { self.stopped.clone() };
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

    /// Replaces `latest` with the newest snapshot.
    pub(super) fn catch_up(&mut self, latest: &mut Arc<Snapshot>) -> anyhow::Result<()> {
        while let Some(newer) = self.next_snapshot(SNAPSHOT_TIMEOUT, WaitFor::Change)? {
            let has_advanced = newer.now > latest.now + SNAPSHOT_TIMEOUT;
            *latest = newer;
            if has_advanced {
                break;
            }
        }
        Ok(())
    }

    /// Waits for the next line without a time limit, and keeps `latest` current; none at the end of
    /// input, and after a signal.
    pub(in crate::cli) fn next_line(
        &mut self,
        lines: &Receiver<String>,
        latest: &mut Arc<Snapshot>,
        mut on_snapshot: impl FnMut(&Snapshot),
    ) -> anyhow::Result<Option<String>> {
        loop {
            on_snapshot(latest);
            select! {
                recv(lines) -> line => return Ok(line.ok()),
                recv(self.live.snapshots) -> snapshot => {
                    *latest = snapshot.context(WORLD_ENDED)?;
                }
                recv(self.stopped) -> _ => return Ok(None),
            }
        }
    }
}
