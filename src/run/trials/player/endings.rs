//! The trials in which the program ends, and must leave a true status behind.

use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;

use super::recovery::STEADY_TIME;
use super::waits::SHORT_SLACK;
use super::{Findings, Player};
use crate::mqtt::Topic;
use crate::run::trials::problem::Problem;
use crate::run::trials::{Step, Trial};
use crate::trace::payload_preview;

/// Docker waits so long after SIGTERM.
const STOP_TIME: Duration = Duration::from_secs(10);

/// A retained message that says that the program is there.
struct Status {
    topic: Topic,
    payload: Bytes,
    /// None if it has no will on that topic.
    is_will_retained: Option<bool>,
}

impl Player {
    pub(super) fn has_status(&self) -> bool {
        self.profile.wills().next().is_some() || !self.statuses().is_empty()
    }

    fn statuses(&self) -> Vec<Status> {
        let with_wills = self.profile.wills().map(|will| &will.message).filter_map(|will| {
            let payload =
                self.log.retained.get(&will.topic).filter(|own| **own != will.payload)?.clone();
            Some(Status { topic: will.topic.clone(), payload, is_will_retained: Some(will.retain) })
        });
        let mut all: Vec<_> = with_wills.collect();
        // A gateway has one will, and may retain `online` for each of its devices.
        if all.is_empty() {
            let online = self
                .log
                .series
                .iter()
                .filter_map(|own| self.log.retained.get_key_value(&own.topic));
            let online = online.filter(|(topic, payload)| says_online(topic, payload)).take(1);
            all.extend(online.map(|(topic, payload)| Status {
                topic: topic.clone(),
                payload: payload.clone(),
                is_will_retained: None,
            }));
        }
        all
    }

    pub(super) async fn play_ending(&mut self, trial: Trial) -> Findings {
        let (statuses, began, mut problems) = (self.statuses(), self.now, Vec::new());
        if trial == Trial::Stop {
            self.send(Step::AskToStop).await;
            if !self.wait("it ends", STOP_TIME, |own| !own.log.runs()).await {
                problems.push(Problem::NotStopped(STOP_TIME));
            }
        }
        let took = self.now.saturating_sub(began);
        self.kill().await;
        let is_stale = |own: &Self, status: &Status| {
            own.log.retained.get(&status.topic) == Some(&status.payload)
        };
        let limit = self.profile.will_delay() + SHORT_SLACK;
        self.wait("its status says that it is gone", limit, |own| {
            own.now >= began + took + STEADY_TIME
                && !statuses.iter().any(|status| is_stale(own, status))
        })
        .await;
        problems.extend(statuses.iter().find(|status| is_stale(self, status)).map(|status| {
            let (topic, payload) = (status.topic.clone(), payload_preview(&status.payload));
            match status.is_will_retained {
                Some(is_will_retained) => Problem::StillOnline { topic, payload, is_will_retained },
                None => Problem::NoWill { topic, payload },
            }
        }));
        let will = self.profile.wills().next().map(|will| &will.message.topic);
        let topic = statuses.first().map(|own| &own.topic).or(will);
        let fact = match topic.map(|topic| (topic, self.log.retained.get(topic))) {
            Some((topic, Some(payload))) => format!("{topic} says `{}`", payload_preview(payload)),
            Some((topic, None)) => format!("nothing is retained on {topic}"),
            None => format!("ended after {:.1} s", took.as_secs_f32()),
        };
        (problems.is_empty().then_some(fact), problems)
    }
}

/// Whether a message follows one of the usual conventions for a status.
fn says_online(topic: &Topic, payload: &[u8]) -> bool {
    let is_one_of = |text: &str, words: &[&str]| {
        words.iter().any(|word| text.trim().eq_ignore_ascii_case(word))
    };
    let is_online = |text: &str| is_one_of(text, &["online", "connected", "alive", "available"]);
    let is_set = |key: &str, value: &str| is_online(key) && is_one_of(value, &["true", "1"]);
    if let Ok(Value::Object(fields)) = serde_json::from_slice(payload) {
        return fields.iter().any(|(key, value)| match value {
            Value::String(text) => is_one_of(key, &["state", "status"]) && is_online(text),
            value => is_set(key, &value.to_string()),
        });
    }
    let text = String::from_utf8_lossy(payload);
    is_online(text.trim_matches('"'))
        || topic.levels().last().is_some_and(|level| is_set(level, &text))
}
