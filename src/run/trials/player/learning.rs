//! Watches the client before the first failure, and says in the end what has stayed unknown.

use std::time::Duration;

use super::waits::{GOOD_MINUTE, MAX_WAIT};
use super::{Player, Update};
use crate::run::trials::log::MAX_TOPICS;
use crate::run::trials::profile::Style;
use crate::run::trials::series::{GREETING, Rhythm, Series};
use crate::run::trials::{Step, Trial};
use crate::text::listed;

/// A test of chosen trials watches the client for this time, and for twice as long if it has shown no work yet.
const GLANCE: Duration = Duration::from_secs(6);

impl Player {
    /// The error says why the client cannot be tested.
    pub(super) async fn learn(&mut self) -> Result<(), String> {
        let since = self.first_connection().await?;
        self.watch(since).await;
        if self.has_ended() && self.log.exit() != Some(true) {
            return Err(format!("Before any failure, it {}", self.how_it_ended()));
        }
        let takeovers = self.log.takeovers;
        if self.is_program() && takeovers > 3.max(self.log.connections_since(since).len() / 2) {
            return Err("Its connections have the same client id, and disconnect each other: give each its own id".to_owned());
        }
        self.profile.style = if self.has_ended() {
            Style::RunsOnce
        } else if self.log.links_from((since + self.now) / 2) == 0 {
            Style::ComesAndGoes
        } else {
            self.profile.setup_time = self.log.last_new_filter.saturating_sub(since);
            Style::StaysConnected
        };
        self.profile.was_dropped = self.log.runs()
            && self.log.was_dropped()
            && self.log.connections_since(since).len() == 1;
        self.calm.push(since..self.now);
        self.profile.learn(&self.log, &self.calm, self.now);
        self.profile.first_connections.clone_from(&self.profile.connections);
        if !self.plan.is_in_lab {
            self.note_greeting(since, 0);
        }
        self.report(Update::Sentence(self.profile.describe(&self.log)));
        self.learn_answers().await?;
        if let minutes @ 2.. = self.estimate().as_secs().div_ceil(60) {
            self.report(Update::Sentence(format!("The trials take about {minutes} minutes.")));
        }
        Ok(())
    }

    /// Returns since when the client is watched.
    async fn first_connection(&mut self) -> Result<Duration, String> {
        let is_unknown =
            self.plan.is_in_lab && self.log.has_unknown_link && !self.log.is_connected();
        let is_down = self.log.processes.is_empty() || self.plan.is_in_lab && !self.log.runs();
        if self.is_program() && (is_unknown || is_down) {
            self.send(Step::KillProgram).await;
            self.send(Step::StartProgram).await;
        } else if is_unknown {
            self.send(Step::Reset).await;
        }
        let started = self.log.processes.last().map(|process| process.started);
        let from = started.unwrap_or(self.now);
        let first = move |own: &Self| {
            own.log
                .connections_since(from)
                .first()
                .copied()
                .or(own.log.is_connected().then_some(from))
        };
        // Somebody may have to set up a device first.
        let limit = if self.is_program() { GOOD_MINUTE } else { MAX_WAIT }.max(self.plan.patience);
        self.until("it connects", limit, |own| {
            first(own).is_some() || own.log.other_protocol.is_some()
        })
        .await;
        let connected = first(self).ok_or_else(|| self.why_not_connected(limit))?;
        self.profile.start_time =
            started.map_or(Duration::ZERO, |at| connected.saturating_sub(at).min(limit));
        Ok(if self.plan.is_in_lab { self.now } else { connected })
    }

    fn why_not_connected(&self, limit: Duration) -> String {
        const FIXED: &str = "The broker's host and port may be fixed in its source or its settings";
        let hint = match self.plan.port {
            Some(port) if self.is_program() => format!(
                "The test's broker is at localhost, port {port}. {FIXED}: set the host to localhost there, and name its port with `--port`"
            ),
            Some(port) => format!("The test's broker has port {port}. {FIXED}"),
            None => FIXED.to_owned(),
        };
        match (self.log.other_protocol, self.log.exits) {
            (Some(protocol), _) => {
                format!("It speaks {protocol}, but the test has only plain MQTT over TCP")
            }
            _ if self.log.refusals > 0 => "The broker refused its CONNECT".to_owned(),
            _ if self.log.has_unknown_link && !self.plan.is_in_lab => {
                "It sent another packet before CONNECT. \
                 Publish and subscribe only when it is connected"
                    .to_owned()
            }
            (None, 0) => format!(
                "It did not connect within {} s. {hint}. If it is only slow, use `--patience`",
                limit.as_secs()
            ),
            (None, _) => format!(
                "It did not connect, and {}. {hint}",
                self.how_it_ended().trim_end_matches('.')
            ),
        }
    }

    /// Waits until each topic has shown its rhythm, or has had the time for that.
    async fn watch(&mut self, since: Duration) {
        const GOAL: &str = "it has shown what it publishes regularly";
        let long = self.plan.is_thorough.then_some(GOOD_MINUTE.max(self.plan.patience + GLANCE));
        let is_regular = move |own: &Self, series: &Series| {
            Rhythm::of(series, std::slice::from_ref(&(since..own.now))).is_some()
        };
        self.pause(GOAL, long.unwrap_or(GLANCE)).await;
        if long.is_none() && self.log.subscribes == 0 {
            self.until(GOAL, GLANCE, |own| {
                own.log.series.iter().any(|series| is_regular(own, series))
            })
            .await;
        }
        let may_repeat = |own: &Self, series: &Series| {
            let before = match series.beats(since..Duration::MAX) {
                [_] => since,
                [before, _] | [_, before, _] => before.at,
                _ => return false,
            };
            let gap = series.last().saturating_sub(before) * 6 / 5 + GREETING;
            own.now < series.last() + long.unwrap_or(gap) && !is_regular(own, series)
        };
        let (known, limit) = (self.log.series.len(), 2 * long.unwrap_or(2 * GLANCE));
        self.until(GOAL, limit, |own| {
            !own.log.series[..known].iter().any(|series| may_repeat(own, series))
        })
        .await;
    }

    /// How long the trials take for a correct client that reconnects at once.
    fn estimate(&self) -> Duration {
        let usual = GLANCE + self.profile.periods().max().unwrap_or_default();
        let played = self
            .plan
            .trials
            .iter()
            .filter(|own| self.why_not(**own).is_none() && self.foregone(**own).is_none());
        let times = played.map(|trial| match trial {
            Trial::Silence => usual + 2 * self.profile.keep_alive(),
            Trial::Reset | Trial::Payloads => 2 * usual,
            Trial::Kill | Trial::Stop => self.profile.start_time + self.profile.will_delay(),
            _ => usual,
        });
        times.sum()
    }

    pub(super) fn report_unchecked(&self) {
        let (log, plan, runs) = (&self.log, &self.plan, self.profile.style != Style::RunsOnce);
        let irregular = log
            .series
            .iter()
            .filter(|own| own.is_spontaneous(&self.calm) && Rhythm::of(own, &self.calm).is_none());
        let irregular = listed(irregular.map(|own| &own.topic), 3);
        let watched =
            if plan.is_thorough { Duration::from_mins(1).max(plan.patience) } else { GLANCE };
        let option = |words: &'static str| if plan.is_in_lab { "" } else { words };
        let longer =
            option(if plan.is_thorough { " (`--patience`)" } else { " (a full test does that)" });
        let is_blind =
            !plan.sees_closed_ports && plan.trials.iter().any(|trial| trial.stops_broker());
        let mut unchecked = Vec::new();
        if self.answers.is_empty() && log.subscribes > 0 {
            let hint = if plan.command.is_some() { "" } else { option(" (`--send`)") };
            unchecked.push(format!("whether it acts on messages{hint}"));
        }
        if runs && log.subscribes == 0 {
            unchecked.push("receiving, because it never subscribed".to_owned());
        }
        if runs {
            unchecked.push(format!(
                "topics with more than {} s between their messages{longer}",
                watched.as_secs()
            ));
        }
        if !irregular.is_empty() {
            unchecked.push(format!("{irregular}, where its messages are irregular or end"));
        }
        if log.series.len() >= MAX_TOPICS {
            unchecked.push(format!("its topics after the first {MAX_TOPICS}"));
        }
        if is_blind {
            unchecked.push("whether it tried to connect while the broker was down".to_owned());
        }
        if runs && plan.trials.iter().any(|trial| trial.is_outage()) {
            unchecked
                .push("long outages, in which a buffer may overflow or retries may end".to_owned());
        }
        unchecked.push("the contents of its messages".to_owned());
        for what in unchecked {
            self.report(Update::Unchecked(what));
        }
    }
}
