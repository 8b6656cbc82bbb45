//! Evaluates a run after the last step of its script. The player lets the messages in flight
//! arrive, checks the scenario's expectations, and then asks the world for its verdict.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::{BreachKind, Expectation};
use twinboard_configuration::system::command::Command;

use super::{COMMAND_TIMEOUT, ScriptPlayer, ScriptTarget, WaitFor};
use crate::verdict::Verdict;
use crate::world::condition::unmet_reasons;
use crate::world::snapshot::Snapshot;

/// If programs show different states at the end of a run, they get this time to agree, at most
/// [`MAX_PAUSES`] times.
const PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSES: usize = 4;

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// Each expectation, and the reason if it is not met.
    pub expectations: Vec<(Expectation, Option<String>)>,
    pub verdict: Arc<Verdict>,
    pub snapshot: Arc<Snapshot>,
}

impl<S: ScriptTarget> ScriptPlayer<'_, S> {
    /// Waits for messages in flight: for the time `settle`, and longer while their number falls
    /// quickly. Then waits at most `settle` for the expectations, and lets the world judge the run.
    ///
    /// # Errors
    /// When the script cannot continue.
    pub fn conclude(
        &mut self,
        expectations: &[Expectation],
        settle: Duration,
    ) -> Result<Outcome, S::Error> {
        self.drain_messages(settle)?;
        self.wait_for(expectations, settle)?;
        let expectations =
            expectations.iter().cloned().zip(reasons(expectations, &self.snapshot)).collect();
        self.request_verdict()?;
        // States differ while the message that makes them equal is still with its publisher, or not
        // yet acknowledged.
        for _ in 0..MAX_PAUSES {
            let is_about_states = |kind| matches!(kind, BreachKind::Disagree | BreachKind::Shows);
            let may_settle =
                self.snapshot.verdict.breaches.iter().any(|breach| is_about_states(breach.kind));
            if !may_settle || self.ended_by.is_some() || self.target.end_reason().is_some() {
                break;
            }
            self.wait_until(self.target.now() + PAUSE, |_| false)?;
            self.request_verdict()?;
        }
        let verdict = Arc::clone(&self.snapshot.verdict);
        let snapshot = Arc::clone(&self.snapshot);
        Ok(Outcome { expectations, verdict, snapshot })
    }

    /// Lets the world judge the run, and waits for the snapshot that has the verdict.
    fn request_verdict(&mut self) -> Result<(), S::Error> {
        self.send(Command::Judge)?;
        while self.snapshot.commands_done < self.commands_sent {
            if !self.refresh_snapshot(COMMAND_TIMEOUT, WaitFor::Command)? {
                return Err(self.target.timeout_error());
            }
        }
        Ok(())
    }

    /// Waits until the expectations are met, at most for `settle`. Returns the lines of those that
    /// are not, and why.
    ///
    /// # Errors
    /// When the script cannot continue.
    pub fn wait_for(
        &mut self,
        expectations: &[Expectation],
        settle: Duration,
    ) -> Result<Vec<(usize, String)>, S::Error> {
        let until = self.target.now() + settle;
        self.wait_until(until, |snapshot| {
            reasons(expectations, snapshot).all(|why| why.is_none())
        })?;
        let all = expectations.iter().zip(reasons(expectations, &self.snapshot));
        Ok(all.filter_map(|(expectation, why)| Some((expectation.line, why?))).collect())
    }

    /// Waits for the messages in flight. If deliveries stall because a packet was dropped,
    /// reconnects the clients: MQTT sends such a packet again only on a new connection.
    fn drain_messages(&mut self, settle: Duration) -> Result<(), S::Error> {
        let mut until = self.target.now() + settle;
        let commands_sent = self.commands_sent;
        let is_settled = move |snapshot: &Snapshot| {
            snapshot.verdict.counts.under_way == 0 && snapshot.commands_done >= commands_sent
        };
        let is_over =
            |snapshot: &Snapshot| is_settled(snapshot) || snapshot.verdict.counts.stalled > 0;
        loop {
            let before = backlog(&self.snapshot);
            self.wait_until(until, is_over)?;
            // A backlog that shrinks by less than a tenth would keep the user waiting for too long.
            let is_shrinking = backlog(&self.snapshot) < before - before / 10;
            if is_over(&self.snapshot) || !is_shrinking {
                break;
            }
            until += settle;
        }
        if self.snapshot.verdict.counts.stalled > 0 {
            self.send(Command::Reconnect)?;
            let commands_sent = self.commands_sent;
            self.wait_until(until, |snapshot| {
                is_settled(snapshot)
                    && snapshot.commands_done >= commands_sent
                    && snapshot.verdict.counts.stalled == 0
            })?;
        }
        Ok(())
    }

    fn send(&mut self, command: Command) -> Result<(), S::Error> {
        self.commands_sent += 1;
        self.target.send(command)
    }
}

/// A measure of the messages that have not arrived. The queues of brokers and programs count, too,
/// because the verdict loses track of some messages if there are very many.
fn backlog(snapshot: &Snapshot) -> u64 {
    let queued: usize = snapshot.brokers().map(|(_, broker)| broker.counts.queued).sum();
    let unsent = snapshot.programs().map(|(_, program)| program.state.shown.unsent);
    unsent.fold(snapshot.verdict.counts.under_way + queued as u64, u64::saturating_add)
}

/// For each expectation the reason why it is not met.
fn reasons(
    expectations: &[Expectation],
    snapshot: &Snapshot,
) -> impl Iterator<Item = Option<String>> {
    unmet_reasons(expectations.iter().map(|expectation| &expectation.condition), snapshot)
}
