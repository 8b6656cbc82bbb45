//! The user's command: how the client answers it, and whether it keeps the state that the command has set.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use serde_json::{Map, Value};

use super::waits::{SHORT_SLACK, SLACK};
use super::{Findings, Player, Update, undecided};
use crate::run::trials::Step;
use crate::run::trials::problem::Problem;
use crate::run::trials::quotation::{differences, quoted};
use crate::run::trials::series::{BEAT, GREETING, Rhythm};
use crate::text::listed;

/// How long the first answers may take.
const ANSWER_TIME: Duration = Duration::from_secs(8);
/// The same on a regular topic. A later message out of its rhythm may be chance.
const PROMPT_TIME: Duration = Duration::from_secs(2);

/// A topic on which the client answers.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    series: usize,
    messages: u32,
    /// If it also publishes there regularly, the answer is a message out of this rhythm.
    pub rhythm: Option<Rhythm>,
    /// Whether it is retained.
    pub is_state: bool,
    /// What was retained there before the first command.
    first_state: Option<Bytes>,
}

impl Player {
    /// Sends the command twice. The answer is what follows both times, and is not published anyway at that time.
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
        let regular = self.steady_rhythms();
        let has_extra = |player: &Self, (index, rhythm): (usize, Rhythm), sent: Duration| {
            rhythm.has_extra(&player.log.series[index], sent..sent + PROMPT_TIME)
        };
        let has_answered = |player: &Self, sent| {
            !candidates(player, sent).is_empty()
                || regular.iter().any(|series| has_extra(player, *series, sent))
        };
        let first = self.send_command(&regular, limit, has_answered).await;
        let second = self.send_command(&regular, limit, has_answered).await;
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
                    rhythm: None,
                    is_state: series.is_retained,
                    first_state: states.get(&series.topic).cloned(),
                });
            }
        }
        if self.answers.is_empty() {
            for &(series, rhythm) in &regular {
                if [first, second].into_iter().all(|sent| has_extra(self, (series, rhythm), sent)) {
                    self.answers.push(Answer {
                        series,
                        messages: 1,
                        rhythm: Some(rhythm),
                        is_state: false,
                        first_state: None,
                    });
                }
            }
        }
        let topics = listed(self.answers.iter().map(|own| &self.log.series[own.series].topic), 3);
        self.report(Update::Sentence(if topics.is_empty() {
            "The command has no answer that can be told from its other messages.".to_owned()
        } else {
            format!("It answers the command on {topics}.")
        }));
        Ok(())
    }

    /// The regular series in which no message has been out of the rhythm so far, by their indexes.
    fn steady_rhythms(&self) -> Vec<(usize, Rhythm)> {
        let is_steady = |(index, rhythm): &(usize, Rhythm)| {
            let series = &self.log.series[*index];
            // The beat after a greeting may come early.
            let has_extra = |time: &Range<Duration>| {
                rhythm.has_extra(series, time.start + GREETING + rhythm.period..time.end)
            };
            rhythm.rate.is_some() && rhythm.period >= 2 * BEAT && !self.calm.iter().any(has_extra)
        };
        self.profile
            .rhythms
            .iter()
            .map(|(index, rhythm)| (*index, *rhythm))
            .filter(is_steady)
            .collect()
    }

    /// Sends the command between the messages of the `regular` series. Returns the time of that, which `has_answered` gets, too.
    async fn send_command(
        &mut self,
        regular: &[(usize, Rhythm)],
        limit: Duration,
        has_answered: impl Fn(&Self, Duration) -> bool,
    ) -> Duration {
        let longest = regular.iter().map(|(_, rhythm)| rhythm.period).max().unwrap_or_default();
        self.until("none of its regular messages is due", 2 * longest, |player| {
            regular
                .iter()
                .all(|(index, rhythm)| rhythm.has_room(&player.log.series[*index], player.now))
        })
        .await;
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
        let count = |player: &Self, answer: &Answer, sent| {
            let series = &player.log.series[answer.series];
            match answer.rhythm {
                Some(rhythm) => rhythm.has_extra(series, sent..Duration::MAX).into(),
                None => series.messages(sent..Duration::MAX),
            }
        };
        let is_complete = |player: &Self, sent| {
            player.answers.iter().all(|answer| count(player, answer, sent) > 0)
        };
        let regular: Vec<_> = self
            .answers
            .iter()
            .filter_map(|answer| Some((answer.series, answer.rhythm?)))
            .collect();
        // A late answer may take the place of a regular message, so such an answer has a second chance.
        let chances = if regular.is_empty() { 1 } else { 2 };
        let limit = SLACK.max(self.plan.patience) / chances;
        let sent = self.send_command(&regular, limit, is_complete).await;
        if chances > 1 && !is_complete(self, sent) {
            self.send_command(&regular, limit, is_complete).await;
        }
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
            let shown = quoted(&present);
            findings = match is_kept(&answer.first_state.unwrap_or_default(), &state, &present) {
                Some(true) => (Some(format!("{topic} still says {shown}")), Vec::new()),
                Some(false) => {
                    let [state, first] = differences(&state, &present);
                    let is_subscribed =
                        self.log.subscriptions().keys().any(|filter| filter.matches(&topic));
                    return (
                        None,
                        vec![Problem::StateOverwritten { topic, state, first, is_subscribed }],
                    );
                }
                None => undecided(&format!(
                    "{shown} on {topic} is neither its first state nor its last"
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
