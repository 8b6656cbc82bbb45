//! The first phase of `twinboard test`: starts the client, and learns its
//! [`profile`](crate::run::trials::profile).
//!
//! Watching cannot show everything, such as a topic with one message an hour. So this file also
//! lists what the test has not checked, for the end of the report.

use std::time::Duration;

use twinboard_messaging::text::listed;

use super::waits::{GOOD_MINUTE, MAX_WAIT};
use super::{Player, Update};
use crate::run::trials::log::MAX_TOPICS;
use crate::run::trials::profile::Style;
use crate::run::trials::series::{GREETING, Rhythm, Series};
use crate::run::trials::{Library, Step, Trial};

/// A test of chosen trials watches the client for this time, and for twice as long if it has shown
/// no work yet.
const SHORT_WATCH: Duration = Duration::from_secs(6);

impl Player {
    /// Learns the client's profile, and reports it. The error says why the client cannot be tested.
    pub(super) async fn learn(&mut self) -> Result<(), String> {
        let since = self.first_connection().await?;
        self.watch(since).await;
        if self.has_ended() && self.log.exit_success() != Some(true) {
            return Err(format!("Before any failure, it {}", self.how_it_ended()));
        }
        let takeovers = self.log.takeovers;
        // A few takeovers may be chance, but not if most connections have replaced another one.
        if self.is_program() && takeovers > 3.max(self.log.connections_since(since).len() / 2) {
            let why = "Its connections have the same client id, and disconnect each other: \
                       give each its own id";
            return Err(why.to_owned());
        }
        // It stays connected if one connection has lasted through the second half of the watch.
        self.profile.style = if self.has_ended() {
            Style::RunsOnce
        } else if self.log.links_open_since((since + self.now) / 2) == 0 {
            Style::ComesAndGoes
        } else {
            let statuses =
                self.log.wills().filter_map(|will| self.log.series_on(&will.message.topic));
            let firsts =
                statuses.filter_map(|series| series.beats(Duration::ZERO..self.now).first());
            let ready = firsts.map(|beat| beat.at).fold(self.log.last_new_filter, Duration::max);
            self.profile.setup_time = ready.saturating_sub(since);
            Style::StaysConnected
        };
        self.profile.was_dropped = self.log.runs()
            && self.log.was_dropped()
            && self.log.connections_since(since).len() == 1;
        self.calm.push(since..self.now);
        self.profile.learn(&self.log, &self.calm, self.now);
        self.profile.note_beginning(&self.log);
        if !self.plan.is_in_lab {
            // What it sends right after connecting is compared with that of later connections.
            self.note_greeting(since, 0);
        }
        self.report(Update::Sentence(self.profile.describe(&self.log)));
        self.learn_answers(since).await?;
        self.report_hidden_wills();
        let minutes = self.estimate().as_secs().div_ceil(60);
        if minutes >= 2 {
            self.report(Update::Sentence(format!("The trials take about {minutes} minutes.")));
        }
        self.announce_payloads();
        Ok(())
    }

    /// Waits until the client is connected, and starts its program if necessary. Returns the time
    /// from which the client is watched.
    async fn first_connection(&mut self) -> Result<Duration, String> {
        // In a running system, the CONNECT may be older than the trace. Then a new one is needed.
        let has_missed_connect =
            self.plan.is_in_lab && self.log.has_unknown_link && !self.log.is_connected();
        let is_down = self.log.processes.is_empty() || self.plan.is_in_lab && !self.log.runs();
        if self.is_program() && (has_missed_connect || is_down) {
            self.send(Step::KillProgram).await;
            self.send(Step::StartProgram).await;
        } else if has_missed_connect {
            self.send(Step::Reset).await;
        }
        let started = self.log.processes.last().map(|process| process.started);
        let from = started.unwrap_or(self.now);
        let connected_at = move |player: &Self| match player.log.connections_since(from).first() {
            Some(at) => Some(*at),
            None if player.log.is_connected() => Some(from),
            None => None,
        };
        // Somebody may have to set up a device first.
        let limit = if self.is_program() { GOOD_MINUTE } else { MAX_WAIT }.max(self.plan.patience);
        self.wait_until("it connects", limit, |player| {
            connected_at(player).is_some() || player.log.other_protocol.is_some()
        })
        .await;
        let connected = connected_at(self).ok_or_else(|| self.why_not_connected(limit))?;
        self.profile.start_time =
            started.map_or(Duration::ZERO, |at| connected.saturating_sub(at).min(limit));
        Ok(if self.plan.is_in_lab { self.now } else { connected })
    }

    fn why_not_connected(&self, limit: Duration) -> String {
        const FIXED: &str = "The broker's host and port may be fixed in its source or its settings";
        let hint = match self.plan.port {
            Some(port) if self.is_program() => format!(
                "The test's broker is at localhost, port {port}. {FIXED}: set the host to \
                 localhost there, and name its port with `--port`"
            ),
            Some(port) => format!("The test's broker has port {port}. {FIXED}"),
            None => FIXED.to_owned(),
        };
        let crash = self.tracebacks.worst(&(Duration::ZERO..Duration::MAX), &[]);
        match (self.log.other_protocol, self.log.exits) {
            (Some(protocol), _) => {
                format!("It speaks {protocol}, but the test has only plain MQTT over TCP")
            }
            _ if let Some(reason) = self.log.last_refusal => {
                format!("The broker refused its CONNECT: {reason}")
            }
            _ if self.log.has_unknown_link && !self.plan.is_in_lab => {
                "It sent another packet before CONNECT. \
                 Publish and subscribe only when it is connected"
                    .to_owned()
            }
            (None, 0) => {
                let waited = format!("It did not connect within {} s. {hint}", limit.as_secs());
                match crash {
                    Some(error) => format!("It printed: {error}. {waited}"),
                    None => format!("{waited}. If it is only slow, use `--patience`"),
                }
            }
            // In Python, the traceback of a failed connection leads through the library.
            (None, _)
                if crash.is_some()
                    && self.tracebacks.library.is_none()
                    && matches!(
                        self.plan.library,
                        Some(Library::PahoPython | Library::Aiomqtt)
                    ) =>
            {
                format!("It {}. It did not connect", self.how_it_ended().trim_end_matches('.'))
            }
            (None, _) => format!(
                "It {}. It did not connect. {hint}",
                self.how_it_ended().trim_end_matches('.')
            ),
        }
    }

    /// Waits until each topic has shown whether its messages are periodic, or has had the time for
    /// that.
    async fn watch(&mut self, since: Duration) {
        const GOAL: &str = "it has shown what it publishes regularly";
        let long_watch = if self.plan.is_thorough {
            Some(GOOD_MINUTE.max(self.plan.patience + SHORT_WATCH))
        } else {
            None
        };
        let is_regular = move |player: &Self, series: &Series| {
            Rhythm::of(series, std::slice::from_ref(&(since..player.now))).is_some()
        };
        self.pause(GOAL, long_watch.unwrap_or(SHORT_WATCH)).await;
        // A client that does not subscribe is probably there to publish, and gets more time.
        if long_watch.is_none() && self.log.subscribes == 0 {
            self.wait_until(GOAL, SHORT_WATCH, |player| {
                player.log.series.iter().any(|series| is_regular(player, series))
            })
            .await;
        }
        // A topic with up to three messages so far may turn out to be regular with its next one.
        let may_repeat = |player: &Self, series: &Series| {
            let before = match series.beats(since..Duration::MAX) {
                [_] => since,
                [before, _] | [_, before, _] => before.at,
                _ => return false,
            };
            // The next message is expected after the same gap as the last, with some tolerance.
            let gap = series.last().saturating_sub(before) * 6 / 5 + GREETING;
            player.now < series.last() + long_watch.unwrap_or(gap) && !is_regular(player, series)
        };
        let topic_count = self.log.series.len();
        let limit = 2 * long_watch.unwrap_or(2 * SHORT_WATCH);
        self.wait_until(GOAL, limit, |player| {
            !player.log.series[..topic_count].iter().any(|series| may_repeat(player, series))
        })
        .await;
    }

    /// How long the trials take for a correct client that reconnects at once.
    fn estimate(&self) -> Duration {
        let usual = SHORT_WATCH + self.profile.periods().max().unwrap_or_default();
        let played = self.plan.trials.iter().filter(|trial| self.is_played(**trial));
        let times = played.map(|trial| match trial {
            Trial::Silence => usual + 2 * self.profile.keep_alive(),
            Trial::Reset | Trial::Payloads => 2 * usual,
            Trial::Kill | Trial::Stop => self.profile.start_time + self.profile.will_delay(),
            _ => usual,
        });
        times.sum()
    }

    /// While a will equals the client's state, no trial can see whether the client replaces it.
    fn report_hidden_wills(&self) {
        for will in self.profile.wills().map(|will| &will.message) {
            if self.profile.is_own_state(will, &self.log) {
                self.report(Update::Unchecked(format!(
                    "whether it replaces its will on {}, which equals its own state",
                    will.topic
                )));
            }
        }
    }

    /// Reports what the test says nothing about. What holds for each program is left to the manual.
    pub(super) fn report_unchecked(&self) {
        let Self { log, plan, .. } = self;
        let keeps_running = self.profile.style != Style::RunsOnce;
        let irregular = log.series.iter().filter(|series| {
            series.is_spontaneous(&self.calm) && Rhythm::of(series, &self.calm).is_none()
        });
        let irregular = listed(irregular.map(|series| &series.topic), 3);
        let cannot_see_attempts =
            !plan.sees_closed_ports && plan.trials.iter().any(|trial| trial.stops_broker());
        let mut unchecked = Vec::new();
        if self.answers.is_empty() && log.subscribes > 0 {
            let hint = if plan.command.is_some() { "" } else { plan.option_hint(" (`--send`)") };
            unchecked.push(format!("whether it acts on messages{hint}"));
        }
        if !plan.trials.contains(&Trial::Payloads) && self.is_played(Trial::Payloads) {
            let hint = plan.option_hint(" (`--with payloads`)");
            unchecked.push(format!("unexpected payloads{hint}"));
        }
        if keeps_running && log.subscribes == 0 {
            unchecked.push("receiving, because it never subscribed".to_owned());
        }
        if keeps_running && !plan.is_thorough {
            unchecked.push(format!(
                "topics with more than {} s between their messages",
                SHORT_WATCH.as_secs()
            ));
        }
        if !irregular.is_empty() {
            unchecked.push(format!("{irregular}, where its messages are irregular or end"));
        }
        if log.series.len() >= MAX_TOPICS {
            unchecked.push(format!("its topics after the first {MAX_TOPICS}"));
        }
        if cannot_see_attempts {
            unchecked.push("whether it tried to connect while the broker was down".to_owned());
        }
        // A buffer for its readings may overflow then.
        let has_readings = log.series.iter().any(|series| Rhythm::of(series, &self.calm).is_some());
        if has_readings && plan.trials.iter().any(|trial| trial.is_outage()) {
            unchecked.push("long outages".to_owned());
        }
        let ends_program =
            plan.trials.iter().any(|trial| matches!(trial, Trial::Kill | Trial::Stop));
        if ends_program && self.has_status() {
            unchecked.push("its status after Ctrl+C".to_owned());
        }
        for what in unchecked {
            self.report(Update::Unchecked(what));
        }
    }
}
