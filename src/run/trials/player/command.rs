//! The user's command: how the client answers it, and whether it keeps the state that the command has set.

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Map, Value};

use super::waits::{SHORT_SLACK, SLACK};
use super::{Findings, Player, Update, undecided};
use crate::run::trials::Step;
use crate::run::trials::problem::Problem;
use crate::run::trials::series::GREETING;
use crate::text::listed;
use crate::trace::payload_preview;

/// How long the first answers may take.
const ANSWER_TIME: Duration = Duration::from_secs(8);

/// A topic on which the client answers.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    series: usize,
    messages: u32,
    /// Whether it is retained.
    pub is_state: bool,
    /// What was retained there before the first command.
    first_state: Option<Bytes>,
}

impl Player {
    /// Sends the command twice. The answer is what follows both times, and is not published anyway.
    pub(super) async fn learn_answers(&mut self) -> Result<(), String> {
        let Some(topic) = self.plan.command.as_ref().map(|own| own.topic.clone()) else {
            return Ok(());
        };
        if !self.profile.subscriptions.keys().any(|filter| filter.matches(&topic)) {
            self.report(Update::Sentence(format!(
                "It does not stay connected with a subscription to {topic}, so the command is not sent."
            )));
            return Ok(());
        }
        let (states, limit) = (self.log.retained.clone(), ANSWER_TIME.max(self.plan.patience));
        let candidates = |own: &Self, sent: Duration| -> Vec<usize> {
            let series = own.log.series.iter().enumerate();
            let new = series
                .filter(|(_, series)| series.last() >= sent && !series.is_spontaneous(&own.calm));
            new.map(|(index, _)| index).collect()
        };
        let first = self.send_command(limit, |own, sent| !candidates(own, sent).is_empty()).await;
        let second = self.send_command(limit, |own, sent| !candidates(own, sent).is_empty()).await;
        if self.has_ended() {
            return Err(format!(
                "After the command, and before any failure, it {}",
                self.how_it_ended()
            ));
        }
        for index in candidates(self, second) {
            let series = &self.log.series[index];
            if let before @ 1.. = series.messages(first..second) {
                self.answers.push(Answer {
                    series: index,
                    messages: before.max(series.messages(second..Duration::MAX)),
                    is_state: series.is_retained,
                    first_state: states.get(&series.topic).cloned(),
                });
            }
        }
        let topics = listed(self.answers.iter().map(|own| &self.log.series[own.series].topic), 3);
        self.report(Update::Sentence(if topics.is_empty() {
            "The command has no answer: nothing followed it both times that is not published anyway.".to_owned()
        } else {
            format!("It answers the command on {topics}.")
        }));
        Ok(())
    }

    /// Returns when the command was sent. `has_answered` gets that time.
    async fn send_command(
        &mut self,
        limit: Duration,
        has_answered: impl Fn(&Self, Duration) -> bool,
    ) -> Duration {
        let sent = self.now;
        self.send(Step::Publish(self.plan.command.iter().cloned().collect())).await;
        if self.until("it answers the command", limit, |own| has_answered(own, sent)).await {
            // A second handler may take as long as the first one.
            self.pause("its answer is complete", GREETING + self.now.saturating_sub(sent)).await;
        }
        sent
    }

    /// Sends the command again, if it has an answer.
    pub(super) async fn check_answers(&mut self) -> Option<Problem> {
        let first = self.answers.first()?.series;
        let count = |own: &Self, answer: &Answer, sent| {
            own.log.series[answer.series].messages(sent..Duration::MAX)
        };
        let limit = SLACK.max(self.plan.patience);
        let sent = self
            .send_command(limit, |own, sent| {
                own.answers.iter().all(|answer| count(own, answer, sent) > 0)
            })
            .await;
        if self.answers.iter().all(|answer| count(self, answer, sent) == 0) {
            return Some(Problem::NoAnswer(self.log.series[first].topic.clone()));
        }
        self.answers.iter().find_map(|answer| {
            let (topic, usual) = (self.log.series[answer.series].topic.clone(), answer.messages);
            match count(self, answer, sent) {
                0 => Some(Problem::Changed(format!("answers the command, but not on {topic}"))),
                count => (count > usual).then_some(Problem::MoreAnswers { topic, count, usual }),
            }
        })
    }

    pub(super) async fn play_restore(&mut self) -> Findings {
        self.check_answers().await;
        // A command may toggle the state.
        if self.changed_states().is_empty() {
            self.check_answers().await;
        }
        let states = self.changed_states();
        self.profile.rhythms.clear();
        self.restart().await;
        self.pause("it has published its state", SHORT_SLACK).await;
        if !self.log.is_connected() {
            return undecided("it did not connect after its restart");
        }
        self.judge_states(states)
    }

    /// Whether these earlier states are still retained.
    pub(super) fn judge_states(&self, states: Vec<(Answer, Bytes)>) -> Findings {
        let mut findings = undecided("the command leads to the state with which it starts");
        for (answer, state) in states {
            let topic = self.log.series[answer.series].topic.clone();
            let Some(present) = self.log.retained.get(&topic).cloned() else { continue };
            let shown = payload_preview(&present);
            findings = match is_kept(&answer.first_state.unwrap_or_default(), &state, &present) {
                Some(true) => (Some(format!("{topic} still says `{shown}`")), Vec::new()),
                Some(false) => {
                    let state = payload_preview(&state);
                    return (None, vec![Problem::StateOverwritten { topic, state, first: shown }]);
                }
                None => undecided(&format!(
                    "`{shown}` on {topic} is neither its first state nor its last"
                )),
            };
        }
        findings
    }

    /// The retained answers that differ from the first state.
    pub(super) fn changed_states(&self) -> Vec<(Answer, Bytes)> {
        let states = self.answers.iter().filter(|own| own.is_state).filter_map(|answer| {
            let state = self.log.retained.get(&self.log.series[answer.series].topic)?;
            (answer.first_state.as_ref() != Some(state)).then(|| (answer.clone(), state.clone()))
        });
        states.collect()
    }
}

/// Whether the `present` payload is the `last` state or the `first` one. Of JSON objects, a value such as a time is neither,
/// and the other values decide.
fn is_kept(first: &[u8], last: &[u8], present: &[u8]) -> Option<bool> {
    if present == last || present == first {
        return Some(present == last);
    }
    let [first, last, present] =
        [first, last, present].map(|own| serde_json::from_slice::<Map<String, Value>>(own).ok());
    let (first, last, present) = (first?, last?, present?);
    let changed = last.keys().filter(|key| first.get(*key) != last.get(*key));
    let known =
        changed.filter(|key| [first.get(*key), last.get(*key)].contains(&present.get(*key)));
    known.map(|key| present.get(key) == last.get(key)).max()
}
