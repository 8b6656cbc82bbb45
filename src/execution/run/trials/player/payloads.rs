//! The trial `payloads` of `twinboard test`: the client gets payloads that it does not expect, such
//! as broken JSON, on each of its subscriptions, and must go on working.
//!
//! Some harm shows at once: the program ends, loses its connection or stops acknowledging. *Hidden*
//! harm shows only in what the client no longer does, and is looked for after the last payload. In
//! both cases, a new process gets payloads again to find the *culprit*, which the report names.

use std::cmp::Reverse;
use std::time::Duration;

use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{QoS, Topic};
use twinboard_messaging::text::listed;

use super::recovery::STEADY_TIME;
use super::waits::{SHORT_SLACK, SLACK};
use super::{Findings, Player, Update};
use crate::run::trials::payload::Payload;
use crate::run::trials::problem::Problem;
use crate::run::trials::series::GREETING;
use crate::run::trials::{Step, Trial};
use crate::world::printed_error::ErrorKind;

/// At most this many known topics, and as many guessed ones, are tried one by one.
const MAX_SINGLE_TOPICS: usize = 10;

/// What has shown at once while the client got each payload.
struct FirstPass {
    first_harm: Option<Problem>,
    harmful: Vec<Payload>,
    /// A topic on which each payload does harm.
    harmful_topic: Option<Topic>,
    /// The payloads that have shown no harm, each with the kind of error that has followed it.
    suspects: Vec<(Payload, Option<ErrorKind>)>,
}

impl Player {
    pub(super) async fn play_payloads(&mut self) -> Findings {
        self.report_spared_topics();
        if self.announced_topics().is_empty() {
            return Findings::undecided("it did not have these subscriptions before the trials");
        }
        let guessed = listed(self.targets().guessed, 3);
        let mut findings = self.look_for_harm().await;
        if let Some(success) = &mut findings.success
            && !guessed.is_empty()
        {
            let option = self.plan.option_hint(" (name a real one with `--send`)");
            *success = format!(
                "{success}; the topic for {guessed} was guessed, and may miss its handler{option}"
            );
        }
        findings
    }

    /// Sends all payloads, and looks for hidden harm if none has shown at once.
    async fn look_for_harm(&mut self) -> Findings {
        // Nothing acknowledges QoS 0. So an answer, or else a reset, must show that its network
        // loop still runs.
        let needs_reset = self.answers.is_empty()
            && self.profile.subscriptions.values().any(|qos| *qos == QoS::AtMostOnce);
        let probes_with_reset = needs_reset && self.survives_a_reset().await;
        self.leave_time_to_stop().await;
        let received_before = self.log.received;
        let FirstPass { mut first_harm, mut harmful, harmful_topic, mut suspects } =
            self.deliver_all().await;
        if self.log.received == received_before {
            return Findings::undecided("the messages did not reach it");
        }
        if first_harm.is_none()
            && let Some(harm) = self.hidden_harm(probes_with_reset).await
        {
            first_harm = Some(harm);
            // The payloads after which the program has printed the worst errors are tried first.
            suspects.sort_by_key(|(_, error)| Reverse(*error));
            let payloads: Vec<_> = suspects.into_iter().map(|(payload, _)| payload).collect();
            if let Some(culprit) = self.find_culprit(&payloads, probes_with_reset).await {
                harmful.push(culprit);
            }
        }
        match first_harm {
            Some(harm) => Findings::problem(match harmful_topic {
                Some(topic) => self.blame_topic(topic, harm),
                None => Problem::BadPayload(harmful, Box::new(harm)),
            }),
            None if probes_with_reset => {
                Findings::success("it still runs, and reconnects".to_owned())
            }
            None if needs_reset => Findings::undecided(
                "QoS 0 has no acknowledgement, and it does not reconnect after a reset",
            ),
            None if self.answers.is_empty() => {
                Findings::success("it still acknowledges".to_owned())
            }
            None => Findings::success("it still answers".to_owned()),
        }
    }

    fn blame_topic(&self, topic: Topic, harm: Problem) -> Problem {
        if self.announced_topics().len() > 1 {
            self.report(Update::Unchecked("most payloads on its other topics".to_owned()));
        }
        let is_invented = self.targets().invented.contains(&topic);
        Problem::BadTopic { topic, is_invented, harm: Box::new(harm) }
    }

    /// Finds a topic on which this payload alone does harm, and returns its index among the announced
    /// ones. The topic of the command is not at fault, because the client survives that.
    async fn find_topic(&mut self, payload: Payload, harm: &Problem) -> Option<usize> {
        let topics = self.announced_topics();
        let command = self.plan.command.as_ref().map(|command| command.topic.clone());
        let unless_command = |at: usize| (command.as_ref() != Some(&topics[at])).then_some(at);
        if topics.len() == 1 {
            return unless_command(0);
        }
        let invented = self.targets().invented;
        let (guessed, known): (Vec<_>, Vec<_>) =
            (0..topics.len()).partition(|at| invented.contains(&topics[*at]));
        let order: Vec<_> = [known, guessed]
            .into_iter()
            .flat_map(|group| group.into_iter().take(MAX_SINGLE_TOPICS))
            .collect();
        for at in order {
            if self.harms_on(payload, at, harm).await {
                return unless_command(at);
            }
        }
        // The harm may still come.
        self.discard_process().await;
        None
    }

    /// Whether a payload does harm on the announced topic with this index alone.
    async fn harms_on(&mut self, payload: Payload, at: usize, harm: &Problem) -> bool {
        if self.is_broken && !self.prepare_for_payload(true).await {
            return false;
        }
        let topic = Vec::from_iter(self.announced_topics().into_iter().nth(at));
        let is_harmful =
            self.deliver_on(&topic, payload, Some(harm), Duration::ZERO).await.is_some();
        if is_harmful {
            self.discard_process().await;
        }
        is_harmful
    }

    /// Sends one payload after the other. A program gets a new process after each harmful one.
    async fn deliver_all(&mut self) -> FirstPass {
        let has_mqtt5 =
            self.profile.connections.iter().any(|connect| connect.level == ProtocolLevel::V5);
        let payloads =
            Payload::ALL.into_iter().filter(|payload| has_mqtt5 || !payload.needs_mqtt5());
        let mut harmful = Vec::new();
        let mut first_harm = None;
        let mut suspects = Vec::new();
        // The payloads that the present process has got, each with its time.
        let mut given = Vec::new();
        // The index of a topic on which each payload so far has done harm.
        let mut suspect_topic = None;
        for payload in payloads {
            if payload.repeats(&harmful) {
                continue;
            }
            if let (Some(at), Some(harm)) = (suspect_topic, &first_harm) {
                if self.harms_on(payload, at, harm).await {
                    harmful.push(payload);
                    continue;
                }
                suspect_topic = None;
                given.clear();
            }
            if self.is_broken {
                given.clear();
                if !self.prepare_for_payload(first_harm.is_some()).await {
                    break;
                }
            }
            let sent = self.now;
            let Some(harm) = self.deliver(payload, first_harm.as_ref(), Duration::ZERO).await
            else {
                let error = self.tracebacks.worst(&(sent..Duration::MAX), &self.calm);
                suspects.push((payload, error.map(|error| error.kind)));
                given.push((payload, sent));
                continue;
            };
            self.harm_time.get_or_insert(sent..self.now);
            let earlier_harm = first_harm.get_or_insert(harm);
            if !self.is_program() || self.also_ends_undisturbed().await {
                harmful.push(payload);
                break;
            }
            self.discard_process().await;
            given.push((payload, sent));
            harmful.push(self.confirm_culprit(&given, earlier_harm).await.unwrap_or(payload));
            if payload == Payload::ALL[0] {
                suspect_topic = self.find_topic(payload, earlier_harm).await;
            }
        }
        let harmful_topic =
            suspect_topic.and_then(|at| self.announced_topics().into_iter().nth(at));
        FirstPass { first_harm, harmful, harmful_topic, suspects }
    }

    /// Returns whether the client is ready for a payload. After the first harm, only harm that
    /// shows at once counts, so a new process need not show its regular messages.
    async fn prepare_for_payload(&mut self, has_found_harm: bool) -> bool {
        if has_found_harm {
            self.profile.rhythms.clear();
        }
        self.prepare(Trial::Payloads).await
    }

    /// Which of the payloads that a process was `given` has done this harm. A slow program shows it
    /// only after later payloads, so a new process gets them again, the last one first, and has
    /// more time for each.
    async fn confirm_culprit(
        &mut self,
        given: &[(Payload, Duration)],
        harm: &Problem,
    ) -> Option<Payload> {
        // A single payload needs no confirmation.
        let [(_, first), .., (_, last)] = given else { return None };
        let delay = last.saturating_sub(*first) + GREETING;
        if !self.prepare_for_payload(true).await {
            return None;
        }
        for &(payload, _) in given.iter().rev() {
            if self.deliver(payload, Some(harm), delay).await.is_some() {
                self.discard_process().await;
                return Some(payload);
            }
        }
        self.discard_process().await;
        None
    }

    /// Whether the client reconnects when it is unharmed. This is tried if no earlier trial has
    /// shown it.
    async fn survives_a_reset(&mut self) -> bool {
        let mut outages = self.problems.iter().filter(|(trial, _)| trial.is_outage());
        let has_stayed_away =
            outages.any(|(_, problem)| matches!(problem, Problem::NotBack(_) | Problem::Ended(_)));
        if self.longest_pause.is_none() && !has_stayed_away {
            self.longest_pause = self.reset(self.usual_time_to_connect()).await;
        }
        self.longest_pause.is_some()
    }

    /// Resets the client's connections, and returns how long it took to come back. What it does
    /// then is judged by other trials.
    async fn reset(&mut self, limit: Duration) -> Option<Duration> {
        let began = self.now;
        self.send(Step::Reset).await;
        let back = self.await_connection(began, limit).await;
        // A program gets a new process before the next payload. A device must recover by itself.
        self.is_broken = self.is_program();
        if !self.is_broken {
            self.settle(&(began..back?)).await;
        }
        Some(back?.saturating_sub(began))
    }

    /// Does [`Self::deliver_on`] for all announced topics.
    async fn deliver(
        &mut self,
        payload: Payload,
        earlier_harm: Option<&Problem>,
        delay: Duration,
    ) -> Option<Problem> {
        let topics = self.announced_topics();
        self.deliver_on(&topics, payload, earlier_harm, delay).await
    }

    /// Sends one payload, and returns the harm that shows at once or within `delay`. `earlier_harm`
    /// is what an earlier payload has done.
    async fn deliver_on(
        &mut self,
        topics: &[Topic],
        payload: Payload,
        earlier_harm: Option<&Problem>,
        delay: Duration,
    ) -> Option<Problem> {
        let slack =
            if earlier_harm.is_none() { SLACK.max(self.plan.patience) } else { SHORT_SLACK };
        let messages = payload.messages(topics);
        let sent = self.now;
        let exits_before = self.log.exits;
        let expected = self.log.received + messages.len();
        let links = self.log.links_open_since(sent).min(self.profile.connections.len());
        let has_lost_connection = |player: &Self| player.log.links_open_since(sent) < links;
        let has_lost_thread =
            |player: &Self| player.ended_network_thread().is_some_and(|(at, _)| *at > sent);
        let is_over = |player: &Self| {
            has_lost_connection(player)
                || has_lost_thread(player)
                || player.log.received >= expected && player.log.unacknowledged() == 0
        };

        self.send(Step::Publish(messages)).await;
        // A slow client has more time as long as it makes progress.
        let mut is_stuck = false;
        while !is_over(self) && !is_stuck && !self.has_ended() {
            let received = self.log.received;
            let waiting = self.log.unacknowledged();
            let has_progress = |player: &Self| {
                player.log.unacknowledged() < waiting
                    || received < expected.min(player.log.received)
            };
            is_stuck = !self
                .wait_until("it has the payload", slack, |player| {
                    is_over(player) || has_progress(player)
                })
                .await;
        }
        self.wait_until("the payload has had its effect", delay, |player| {
            has_lost_connection(player) || has_lost_thread(player)
        })
        .await;
        self.pause("the payload has had its effect", STEADY_TIME).await;
        if has_lost_connection(self) {
            self.wait_until("it ends", SHORT_SLACK, |player| {
                player.log.exits > exits_before || player.log.is_connected()
            })
            .await;
        }

        // The payload has had its time. The rest decides which harm it has done.
        if has_lost_thread(self) && !has_lost_connection(self) {
            // An unacknowledged message shows that no new thread has taken over. Without such a
            // message, a reset must show it.
            let is_certain =
                self.log.unacknowledged() > 0 || earlier_harm == Some(&Problem::NetworkThreadEnded);
            let limit = slack + self.longest_pause.unwrap_or_default();
            let is_back = !is_certain && self.reset(limit).await.is_some();
            if self.log.exits == exits_before {
                return if is_back { None } else { Some(Problem::NetworkThreadEnded) };
            }
        }
        if self.log.exits > exits_before {
            Some(Problem::Ended(self.how_it_ended()))
        } else if self.log.left_at >= sent && self.log.is_connected() {
            // Some programs connect anew after each message.
            self.settle(&(sent..sent)).await;
            None
        } else if has_lost_connection(self) {
            Some(Problem::LostConnection)
        } else if is_stuck && self.log.unacknowledged() > 0 {
            Some(Problem::Unacknowledged(self.log.unacknowledged()))
        } else {
            None
        }
    }

    /// Returns the harm that shows only in what the client no longer does: publish, answer, or, if
    /// `probes_with_reset`, come back after its connection is reset.
    async fn hidden_harm(&mut self, probes_with_reset: bool) -> Option<Problem> {
        let failure = self.now..self.now;
        let mut problems = self.settle(&failure).await;
        problems.retain(|problem| {
            matches!(problem, Problem::StoppedPublishing(_) | Problem::FewerConnections { .. })
        });
        problems.extend(self.check_answers().await);
        if self.has_ended() {
            return Some(Problem::Ended(self.how_it_ended()));
        }
        self.confirm_silent_topics(&mut problems, &failure).await;
        match problems.into_iter().find(Problem::is_failure) {
            None if probes_with_reset
                && self.reset(self.usual_time_to_connect()).await.is_none() =>
            {
                Some(Problem::LoopEnded)
            }
            harm => harm,
        }
    }

    /// Sends the payloads again, and looks for hidden harm after each.
    async fn find_culprit(
        &mut self,
        payloads: &[Payload],
        probes_with_reset: bool,
    ) -> Option<Payload> {
        if !self.is_program() || self.also_ends_undisturbed().await {
            return None;
        }
        self.discard_process().await;
        for &payload in payloads {
            if !self.prepare(Trial::Payloads).await {
                continue;
            }
            let sent = self.now;
            if self.deliver(payload, None, Duration::ZERO).await.is_some()
                || self.hidden_harm(probes_with_reset).await.is_some()
            {
                self.harm_time = Some(sent..self.now);
                self.discard_process().await;
                return Some(payload);
            }
        }
        None
    }

    /// Kills the program and ends its sessions, or the broker would give the harmful message to the
    /// next process.
    async fn discard_process(&mut self) {
        self.kill().await;
        self.wait_even_if_ended("the broker has noticed its end", STEADY_TIME, |_| false).await;
        for client in std::mem::take(&mut self.log.sessions) {
            self.send(Step::EndSession(client)).await;
        }
        self.is_broken = true;
    }
}
