//! The trial in which the client gets payloads that it does not expect.

use std::collections::BTreeSet;
use std::time::Duration;

use super::recovery::STEADY_TIME;
use super::waits::{SHORT_SLACK, SLACK};
use super::{Findings, Player, Update, undecided};
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{QoS, Topic};
use crate::run::trials::payload::Payload;
use crate::run::trials::problem::Problem;
use crate::run::trials::{Step, Trial};

/// The payloads are sent for so many subscriptions.
const MAX_FILTERS: usize = 200;

impl Player {
    /// A topic for each of its subscriptions.
    pub(super) fn subscribed_topics(&self) -> Vec<Topic> {
        let topics = self.profile.subscriptions.keys().filter_map(|filter| {
            let levels = filter
                .levels()
                .map(|level| if matches!(level, "+" | "#") { "test" } else { level });
            Topic::parse(&levels.collect::<Vec<_>>().join("/")).ok()
        });
        let topics = topics.filter(|topic| !topic.as_str().starts_with("$SYS"));
        topics.collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub(super) async fn play_payloads(&mut self) -> Findings {
        if self.subscribed_topics().len() > MAX_FILTERS {
            self.report(Update::Unchecked(format!(
                "payloads for its subscriptions after the first {MAX_FILTERS}"
            )));
        }
        // Nothing acknowledges QoS 0. So an answer, or else a reset, must show that its network loop still runs.
        let needs_reset = self.answers.is_empty()
            && self.profile.subscriptions.values().any(|qos| *qos == QoS::AtMostOnce);
        let resets = needs_reset && self.survives_a_reset().await;
        let has_mqtt5 = self.profile.connections.iter().any(|own| own.level == ProtocolLevel::V5);
        let payloads = Payload::ALL.into_iter().filter(|own| has_mqtt5 || *own != Payload::Request);
        let (payloads, received): (Vec<_>, _) = (payloads.collect(), self.log.received);
        let (mut harmful, mut first_harm) = (Vec::new(), None);
        for &payload in &payloads {
            if self.is_broken && !self.prepare(Trial::Payloads).await {
                break;
            }
            let slack =
                if harmful.is_empty() { SLACK.max(self.plan.patience) } else { SHORT_SLACK };
            let Some(harm) = self.deliver(payload, slack).await else { continue };
            harmful.push(payload);
            first_harm.get_or_insert(harm);
            if !self.is_program() || self.also_ends_undisturbed().await {
                break;
            }
            self.discard_process().await;
        }
        if self.log.received == received {
            return undecided("the messages did not reach it");
        } else if first_harm.is_none()
            && let Some(harm) = self.hidden_harm(resets).await
        {
            first_harm = Some(harm);
            harmful.extend(self.find_culprit(&payloads, resets).await);
        }
        let fact = match first_harm {
            Some(harm) => return (None, vec![Problem::BadPayload(harmful, Box::new(harm))]),
            None if resets => "it still runs, and reconnects",
            None if needs_reset => {
                return undecided(
                    "QoS 0 has no acknowledgement, and it does not reconnect after a reset",
                );
            }
            None if self.answers.is_empty() => "it still acknowledges",
            None => "it still answers",
        };
        (Some(fact.to_owned()), Vec::new())
    }

    async fn survives_a_reset(&mut self) -> bool {
        let mut outages = self.problems.iter().filter(|(trial, _)| trial.is_outage());
        let has_stayed_away =
            outages.any(|(_, own)| matches!(own, Problem::NotBack(_) | Problem::Ended(_)));
        if self.longest_pause.is_none() && !has_stayed_away {
            self.longest_pause = self.reset().await;
        }
        self.longest_pause.is_some()
    }

    /// Returns how long it took to come back. The outages judge what it does then.
    async fn reset(&mut self) -> Option<Duration> {
        let began = self.now;
        self.send(Step::Reset).await;
        let back = self.await_connection(began, self.usual_time_to_connect()).await;
        self.is_broken = self.is_program();
        if !self.is_broken {
            self.settle(&(began..back?)).await;
        }
        Some(back?.saturating_sub(began))
    }

    /// Returns the harm that shows at once.
    async fn deliver(&mut self, payload: Payload, slack: Duration) -> Option<Problem> {
        let topics = self.subscribed_topics();
        let messages = payload.messages(&topics[..topics.len().min(MAX_FILTERS)]);
        let (sent, exits, expected) =
            (self.now, self.log.exits, self.log.received + messages.len());
        let links = self.log.links_from(sent).min(self.profile.connections.len());
        let open =
            |own: &Self| own.log.links().map(|link| link.unacknowledged.len()).sum::<usize>();
        let has_left = |own: &Self| own.log.links_from(sent) < links;
        let is_over = |own: &Self| has_left(own) || own.log.received >= expected && open(own) == 0;
        self.send(Step::Publish(messages)).await;
        // A slow client has more time as long as it makes progress.
        let mut is_stuck = false;
        while !is_over(self) && !is_stuck && !self.has_ended() {
            let (received, waiting) = (self.log.received, open(self));
            let has_progress =
                |own: &Self| open(own) < waiting || received < expected.min(own.log.received);
            is_stuck = !self
                .until("it has the payload", slack, |own| is_over(own) || has_progress(own))
                .await;
        }
        self.pause("the payload has had its effect", STEADY_TIME).await;
        if has_left(self) {
            self.until("it ends", SHORT_SLACK, |own| {
                own.log.exits > exits || own.log.is_connected()
            })
            .await;
        }
        if self.log.exits > exits {
            Some(Problem::Ended(self.how_it_ended()))
        } else if self.log.left_at >= sent && self.log.is_connected() {
            // Some programs connect anew after each message.
            self.settle(&(sent..sent)).await;
            None
        } else if has_left(self) {
            Some(Problem::LostConnection)
        } else {
            (is_stuck && open(self) > 0).then(|| Problem::Unacknowledged(open(self)))
        }
    }

    /// Returns the harm that shows only in what the client no longer does.
    async fn hidden_harm(&mut self, resets: bool) -> Option<Problem> {
        let failure = self.now..self.now;
        let mut problems = self.settle(&failure).await;
        problems.retain(|own| {
            matches!(own, Problem::StoppedPublishing(_) | Problem::FewerConnections { .. })
        });
        problems.extend(self.check_answers().await);
        if self.has_ended() {
            return Some(Problem::Ended(self.how_it_ended()));
        }
        self.confirm(&mut problems, &failure).await;
        match problems.into_iter().find(Problem::is_failure) {
            None if resets && self.reset().await.is_none() => Some(Problem::LoopEnded),
            harm => harm,
        }
    }

    /// Sends the payloads again, and looks for hidden harm after each.
    async fn find_culprit(&mut self, payloads: &[Payload], resets: bool) -> Option<Payload> {
        if !self.is_program() || self.also_ends_undisturbed().await {
            return None;
        }
        self.discard_process().await;
        for &payload in payloads {
            if self.prepare(Trial::Payloads).await
                && (self.deliver(payload, SLACK).await.is_some()
                    || self.hidden_harm(resets).await.is_some())
            {
                self.discard_process().await;
                return Some(payload);
            }
        }
        None
    }

    /// Also ends its sessions, or the broker would give the harmful message to the next process.
    async fn discard_process(&mut self) {
        self.kill().await;
        self.wait("the broker has noticed its end", STEADY_TIME, |_| false).await;
        for client in std::mem::take(&mut self.log.sessions).into_keys() {
            self.send(Step::EndSession(client)).await;
        }
        self.is_broken = true;
    }
}
