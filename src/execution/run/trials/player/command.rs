//! Uses the *command* of `twinboard test --send`, a message such as `ON` on `lamp/set`, to check
//! that the client under test still acts on messages.
//!
//! Before the first failure, the player learns on which topics the client answers. After a failure,
//! it sends the command again and expects the same answers. If an answer is a retained state, the
//! trial `restore` checks that a restart of the program does not overwrite it.
//!
//! On a topic with a [`Rhythm`], only an extra message can be an answer.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use serde_json::{Map, Value};
use twinboard_messaging::mqtt::Message;
use twinboard_messaging::text::listed;

use super::waits::{SHORT_SLACK, SLACK};
use super::{Findings, Player, Update};
use crate::run::trials::Step;
use crate::run::trials::problem::Problem;
use crate::run::trials::quotation::{differences, quoted};
use crate::run::trials::series::{BEAT, GREETING, Rhythm};

/// How long the first answers may take.
const ANSWER_TIME: Duration = Duration::from_secs(8);
/// How long they may take on a regular topic. A later message out of its rhythm may be chance.
const PROMPT_TIME: Duration = Duration::from_secs(2);

/// A topic on which the client answers.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    /// The index of the topic in `Log::series`.
    series: usize,
    /// How many messages usually answer one command.
    messages: u32,
    /// If the client also publishes there regularly, the answer is a message out of this rhythm.
    pub rhythm: Option<Rhythm>,
    /// Whether the answer is retained.
    pub is_state: bool,
    /// What was retained there before the first command.
    first_state: Option<Bytes>,
}

impl Player {
    /// Sends the command twice. The answer is what follows both times, and is not published anyway
    /// at that time. The client has been watched `since` then.
    pub(super) async fn learn_answers(&mut self, since: Duration) -> Result<(), String> {
        let Some(topic) = self.plan.command.as_ref().map(|command| command.topic.clone()) else {
            return Ok(());
        };
        if !self.profile.subscriptions.keys().any(|filter| filter.matches(&topic)) {
            self.report(Update::Sentence(format!(
                "It does not stay connected with a subscription to {topic}, so the command is not sent."
            )));
            return Ok(());
        }
        let first_states = self.log.retained.clone();
        let limit = ANSWER_TIME.max(self.plan.patience);
        let regular = self.steady_rhythms();
        let has_extra = |player: &Self, (index, rhythm): (usize, Rhythm), sent: Duration| {
            rhythm.has_extra(&player.log.series[index], sent..sent + PROMPT_TIME)
        };
        let has_answered = |player: &Self, sent| {
            !player.possible_answers(sent).is_empty()
                || regular.iter().any(|series| has_extra(player, *series, sent))
        };
        let first_sent = self.send_command(&regular, limit, has_answered).await;
        let second_sent = self.send_command(&regular, limit, has_answered).await;
        if self.has_ended() {
            return Err(format!(
                "After the command, and before any failure, it {}",
                self.how_it_ended()
            ));
        }
        // First choice: topics that are otherwise quiet.
        for index in self.possible_answers(second_sent) {
            let series = &self.log.series[index];
            let first_count = series.messages(first_sent..second_sent);
            if first_count > 0 {
                self.answers.push(Answer {
                    series: index,
                    messages: first_count.max(series.messages(second_sent..Duration::MAX)),
                    rhythm: None,
                    is_state: series.is_retained,
                    first_state: first_states.get(&series.topic).cloned(),
                });
            }
        }
        // Second choice: regular topics with an extra message after both commands.
        if self.answers.is_empty() {
            for &(series, rhythm) in &regular {
                if [first_sent, second_sent]
                    .into_iter()
                    .all(|sent| has_extra(self, (series, rhythm), sent))
                {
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
        self.profile.earliest_answer = self.now.saturating_sub(since);
        self.note_answer(first_sent);
        let topics =
            listed(self.answers.iter().map(|answer| &self.log.series[answer.series].topic), 3);
        self.report(Update::Sentence(if topics.is_empty() {
            "The command has no answer that can be told from its other messages.".to_owned()
        } else {
            format!("It answers the command on {topics}.")
        }));
        Ok(())
    }

    /// The indexes of the series that have had a message since the command was `sent`, and on which
    /// the client does not publish by itself.
    fn possible_answers(&self, sent: Duration) -> Vec<usize> {
        self.log
            .series
            .iter()
            .enumerate()
            .filter(|(_, series)| series.last() >= sent && !series.is_spontaneous(&self.calm))
            .map(|(index, _)| index)
            .collect()
    }

    /// The regular series in which no message has been out of the rhythm so far, by their indexes.
    fn steady_rhythms(&self) -> Vec<(usize, Rhythm)> {
        let is_steady = |(index, rhythm): &(usize, Rhythm)| {
            let series = &self.log.series[*index];
            // The first period after a connection may be short, so it is left out.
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

    /// Sends the command between the messages of the `regular` series, and waits at most `limit`
    /// for an answer. Returns when the command was sent. `has_answered` gets that time, too.
    async fn send_command(
        &mut self,
        regular: &[(usize, Rhythm)],
        limit: Duration,
        has_answered: impl Fn(&Self, Duration) -> bool,
    ) -> Duration {
        let longest = regular.iter().map(|(_, rhythm)| rhythm.period).max().unwrap_or_default();
        self.wait_until("none of its regular messages is due", 2 * longest, |player| {
            regular
                .iter()
                .all(|(index, rhythm)| rhythm.has_room(&player.log.series[*index], player.now))
        })
        .await;
        let sent = self.now;
        self.send(Step::Publish(self.plan.command.iter().cloned().collect())).await;
        if self
            .wait_until("it answers the command", limit, |player| has_answered(player, sent))
            .await
        {
            // A second handler may take as long as the first one.
            self.pause("its answer is complete", GREETING + self.now.saturating_sub(sent)).await;
        }
        sent
    }

    /// Sends the command again, and returns how the answers differ from the usual ones. It does
    /// nothing if no answer is known.
    pub(super) async fn check_answers(&mut self) -> Option<Problem> {
        let first = self.answers.first()?.series;
        let is_complete = |player: &Self, sent| {
            player.answers.iter().all(|answer| player.answer_count(answer, sent) > 0)
        };
        let regular: Vec<_> = self
            .answers
            .iter()
            .filter_map(|answer| Some((answer.series, answer.rhythm?)))
            .collect();
        // A late answer may take the place of a regular message, so such an answer has a second
        // chance.
        let chances = if regular.is_empty() { 1 } else { 2 };
        let limit = SLACK.max(self.plan.patience) / chances;
        let connected = self.log.links().last().map_or(self.now, |link| link.began);
        let ready_at = connected + self.profile.earliest_answer;
        let first_sent = self.send_command(&regular, limit, is_complete).await;
        let mut sent = first_sent;
        // A client that is still starting may answer later, or may have ignored the command.
        if sent + SHORT_SLACK < ready_at && !is_complete(self, sent) {
            let rest = ready_at.saturating_sub(self.now);
            if self
                .wait_until("it has finished its start", rest, |player| {
                    is_complete(player, first_sent)
                })
                .await
            {
                self.pause("its answer is complete", GREETING).await;
            } else {
                sent = self.send_command(&regular, limit, is_complete).await;
            }
        }
        if chances > 1 && !is_complete(self, sent) {
            self.send_command(&regular, limit, is_complete).await;
        }
        if is_complete(self, sent) {
            self.note_answer(first_sent);
        }
        if self.answers.iter().all(|answer| self.answer_count(answer, sent) == 0) {
            return Some(Problem::NoAnswer(self.log.series[first].topic.clone()));
        }
        self.answers.iter().find_map(|answer| {
            let topic = self.log.series[answer.series].topic.clone();
            let usual = answer.messages;
            match self.answer_count(answer, sent) {
                0 => Some(Problem::Changed(format!("answers the command, but not on {topic}"))),
                count if count > usual => Some(Problem::MoreAnswers { topic, count, usual }),
                _ => None,
            }
        })
    }

    /// Learns from the answer to the command that was `sent` then how long a start takes.
    fn note_answer(&mut self, sent: Duration) {
        let Some(process) = self.log.processes.last() else { return };
        let [connected] = *self.log.connections_since(process.started) else { return };
        let series = self.answers.iter().map(|answer| &self.log.series[answer.series]);
        let Some(answered) =
            series.filter_map(|series| Some(series.beats(sent..Duration::MAX).first()?.at)).max()
        else {
            return;
        };
        let profile = &mut self.profile;
        profile.earliest_answer = profile.earliest_answer.min(answered.saturating_sub(connected));
        if answered > sent + ANSWER_TIME {
            profile.busy_time = profile.earliest_answer;
        }
    }

    /// How many messages on the topic of `answer` have answered the command since it was `sent`. On
    /// a regular topic, that is at most one.
    fn answer_count(&self, answer: &Answer, sent: Duration) -> u32 {
        let series = &self.log.series[answer.series];
        match answer.rhythm {
            Some(rhythm) => rhythm.has_extra(series, sent..Duration::MAX).into(),
            None => series.messages(sent..Duration::MAX),
        }
    }

    /// Changes the program's state with the command, restarts it, and checks that the state is
    /// kept.
    pub(super) async fn play_restore(&mut self) -> Findings {
        self.check_answers().await;
        // A command may toggle the state.
        if self.changed_states().is_empty() {
            self.check_answers().await;
        }
        let states = self.changed_states();
        // Without rhythms, the restart does not wait for the regular messages.
        self.profile.rhythms.clear();
        self.restart().await;
        self.pause("it has published its state", SHORT_SLACK).await;
        if !self.log.is_connected() {
            return Findings::undecided("it did not connect after its restart");
        }
        self.judge_states(states)
    }

    /// Whether these earlier states are still retained.
    pub(super) fn judge_states(&self, states: Vec<(Answer, Bytes)>) -> Findings {
        let mut findings = Findings::undecided(
            "the command leads to the state with which it starts; send another one",
        );
        for (answer, state) in states {
            let topic = self.log.series[answer.series].topic.clone();
            let Some(present) = self.log.retained.get(&topic).cloned() else { continue };
            let shown = quoted(&present);
            let is_will = |will: &Message| will.topic == topic && will.payload == present;
            if self.log.series[answer.series].payload != present
                && self.profile.wills().any(|will| is_will(&will.message))
            {
                findings =
                    Findings::undecided(&format!("its will has replaced its state on {topic}"));
                continue;
            }
            findings = match is_kept(&answer.first_state.unwrap_or_default(), &state, &present) {
                Some(true) => Findings::success(format!("{topic} still says {shown}")),
                Some(false) => {
                    let [state, first] = differences(&state, &present);
                    let is_subscribed =
                        self.log.subscriptions().keys().any(|filter| filter.matches(&topic));
                    let problem = Problem::StateOverwritten { topic, state, first, is_subscribed };
                    return Findings::problem(problem);
                }
                None => Findings::undecided(&format!(
                    "{shown} on {topic} is neither its first state nor its last"
                )),
            };
        }
        findings
    }

    /// The retained answers that differ from the first state.
    pub(super) fn changed_states(&self) -> Vec<(Answer, Bytes)> {
        let states = self.answers.iter().filter(|answer| answer.is_state).filter_map(|answer| {
            let state = self.log.retained.get(&self.log.series[answer.series].topic)?;
            if answer.first_state.as_ref() == Some(state) {
                return None;
            }
            Some((answer.clone(), state.clone()))
        });
        states.collect()
    }
}

/// Whether the `present` payload is still the `last` state (true), or the `first` one again
/// (false). None if it is neither.
///
/// JSON objects are compared in the fields that have changed from `first` to `last`. A field with a
/// third value, such as a timestamp, is ignored, and one kept field is enough.
fn is_kept(first: &[u8], last: &[u8], present: &[u8]) -> Option<bool> {
    if present == last || present == first {
        return Some(present == last);
    }
    let parse = |payload| serde_json::from_slice::<Map<String, Value>>(payload).ok();
    let first = parse(first)?;
    let last = parse(last)?;
    let present = parse(present)?;
    let changed = last.keys().filter(|key| first.get(*key) != last.get(*key));
    let deciding =
        changed.filter(|key| [first.get(*key), last.get(*key)].contains(&present.get(*key)));
    deciding.map(|key| present.get(key) == last.get(key)).max()
}
