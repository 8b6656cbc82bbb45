//! Uses the errors that the program under test prints: to show the cause of a failed trial, and to
//! shorten a wait when the network thread of its MQTT library has died.
//!
//! An error alone fails no trial. The program may have caught it, or may start its thread again.

use std::time::Duration;

use super::Player;
use super::waits::SLACK;
use crate::run::trials::series::GREETING;
use crate::world::printed_error::{ErrorKind, PrintedError, last_error};

impl Player {
    pub(super) fn last_error(&self) -> Option<PrintedError> {
        last_error(&self.program.as_ref()?.output)
    }

    /// The error that says most about the trial that `began` then. `old` is the last error before
    /// it.
    pub(super) fn error_of_trial(
        &mut self,
        began: Duration,
        old: Option<&PrintedError>,
    ) -> Option<PrintedError> {
        let traceback = match (self.harm_time.take(), self.ended_network_thread()) {
            (Some(time), _) => self.tracebacks.worst(&time, &self.calm),
            (None, Some((_, error))) => Some(error),
            (None, None) => self.tracebacks.worst(&(began..Duration::MAX), &self.calm),
        };
        let is_new_line = |error: &PrintedError| {
            error.kind == ErrorKind::Line && old.is_none_or(|old| !old.is_like(error))
        };
        traceback.cloned().or_else(|| self.last_error().filter(is_new_line))
    }

    /// Whether the program or one of its threads has ended in a way that it has not chosen. `error`
    /// is the error of the trial.
    pub(super) fn has_crashed(&self, error: Option<&PrintedError>) -> bool {
        let kind = error.map(|error| error.kind);
        let exit = self.program.as_ref().and_then(|program| program.conduct.exit.as_ref());
        let is_abrupt =
            kind == Some(ErrorKind::Traceback) || exit.is_some_and(|exit| exit.is_by_signal);
        kind >= Some(ErrorKind::EndedThread) || self.log.exit_success() == Some(false) && is_abrupt
    }

    /// The error that has ended the network thread of the present process, with its time. None if
    /// the client has since pinged or tried to connect, which shows that a thread works again.
    pub(super) fn ended_network_thread(&self) -> Option<&(Duration, PrintedError)> {
        let ended @ (at, _) = self.tracebacks.last_of_network_thread()?;
        let is_of_process = self.log.processes.last()?.started < *at;
        // The attempt that has caused the error may be reported a moment after it.
        let has_acted = self.log.last_attempt.max(self.log.last_ping) > Some(*at + GREETING);
        if !is_of_process || has_acted || !self.log.connections_since(*at).is_empty() {
            return None;
        }
        Some(ended)
    }

    /// Like [`Self::wait_until`], for a goal that needs the program's network thread. If that has
    /// ended, the wait is only as long as the program may need to start a new one.
    pub(super) async fn until_network_thread_acts(
        &mut self,
        goal: &'static str,
        limit: Duration,
        is_reached: impl Fn(&Self) -> bool,
    ) -> bool {
        let end = self.now + limit;
        let has_thread = |player: &Self| player.ended_network_thread().is_none();
        self.wait_until(goal, limit, |player| is_reached(player) || !has_thread(player)).await;
        if has_thread(self) {
            return is_reached(self);
        }
        let time_for_thread = (2 * SLACK).max(self.plan.patience).min(end.saturating_sub(self.now));
        self.wait_until(goal, time_for_thread, |player| is_reached(player) || has_thread(player))
            .await
            && self.wait_until(goal, end.saturating_sub(self.now), is_reached).await
    }
}
