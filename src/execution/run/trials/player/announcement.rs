//! Tells the user, before the first trial, on which topics the trial `payloads` will publish, and
//! keeps that trial to those topics.
//!
//! The program runs on the user's computer, and may shut it down at any message on a command topic.

use std::time::Duration;

use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::mqtt::packet::Connect;
use twinboard_messaging::text::listed;

use super::{Player, Update};
use crate::run::trials::Trial;
use crate::run::trials::targets::{
    Clues, MAX_TARGETS, Targets, declared_commands, folded, has_only_new_id,
};

/// The user has at least this time to read the announcement, and to stop the test.
const TIME_TO_STOP: Duration = Duration::from_secs(6);

#[derive(Default)]
pub(super) struct Announcement {
    at: Duration,
    topics: Vec<Topic>,
    /// How many series the log had then. Later ones suggest no topics, because they may be answers
    /// to the payloads.
    series_count: usize,
}

impl Player {
    pub(super) fn announce_payloads(&mut self) {
        if !self.plan.trials.contains(&Trial::Payloads) || !self.is_played(Trial::Payloads) {
            return;
        }
        self.announcement.at = self.now;
        self.announcement.series_count = self.log.series.len();
        let Targets { topics, invented, .. } = self.targets();
        self.report(Update::Sentence("It will get unexpected payloads on:".to_owned()));
        let known = folded(topics.iter().filter(|topic| !invented.contains(topic)).collect());
        if !known.is_empty() {
            self.report(Update::Topics(known.join(", ")));
        }
        if !invented.is_empty() {
            self.report(Update::Topics(format!("guessed: {}", listed(invented, MAX_TARGETS))));
        }
        let option = self.plan.option_hint(", and use `--skip payloads`");
        self.report(Update::Sentence(format!("If that can do harm, stop now{option}.")));
        self.announcement.topics = topics;
    }

    pub(super) async fn leave_time_to_stop(&mut self) {
        let time = (self.announcement.at + TIME_TO_STOP).saturating_sub(self.now);
        self.pause("you have had the time to stop the test", time).await;
    }

    /// The targets for the present process, whose topics may have a new random id.
    pub(super) fn targets(&self) -> Targets {
        let mut clues = Clues::default();
        clues.commands.extend(self.plan.command.iter().map(|command| command.topic.clone()));
        for series in &self.log.series[..self.announcement.series_count] {
            if series.is_one_topic() {
                clues.published.push(series.topic.clone());
                clues.commands.extend(declared_commands(&series.payload));
            }
        }
        Targets::new(self.profile.subscriptions.keys(), &clues)
    }

    /// Those of the present targets that were announced, or have replaced an announced one that
    /// differs only in an id that its CONNECT shows.
    pub(super) fn announced_topics(&self) -> Vec<Topic> {
        let announced = &self.announcement.topics;
        let mut topics = self.targets().topics;
        let gone: Vec<_> = announced.iter().filter(|old| !topics.contains(old)).collect();
        let connects = self.profile.first_connections.iter().zip(&self.profile.connections);
        let renamed: Vec<_> =
            connects.flat_map(|(old, new)| names_in(old).zip(names_in(new))).collect();
        let replaces = |old: &Topic, new: &Topic| {
            renamed.iter().any(|names| has_only_new_id([old, new], (*names).into()))
        };
        topics.retain(|topic| {
            announced.contains(topic) || gone.iter().any(|old| replaces(old, topic))
        });
        topics
    }

    /// Reports the topics that get no payloads.
    pub(super) fn report_spared_topics(&self) {
        let Targets { topics: mut late, is_incomplete, .. } = self.targets();
        let announced = self.announced_topics();
        late.retain(|topic| !announced.contains(topic));
        if !late.is_empty() {
            self.report(Update::Unchecked(format!(
                "payloads on {}, which the test had not announced",
                listed(late, 3)
            )));
        }
        if is_incomplete {
            self.report(Update::Unchecked(format!("payloads on more than {MAX_TARGETS} topics")));
        }
    }
}

/// The client id, and the levels of the topic of the will that may be ids.
fn names_in(connect: &Connect) -> impl Iterator<Item = &str> {
    let will = connect.will.as_ref().map(|will| &will.message.topic);
    let levels = will.into_iter().flat_map(Topic::levels);
    [connect.client_id.as_str()]
        .into_iter()
        .chain(levels.filter(|level| level.contains(|letter: char| letter.is_ascii_digit())))
}
