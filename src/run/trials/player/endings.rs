//! The trials in which the program ends, and must leave a true status behind.

use std::time::Duration;

use bytes::Bytes;

use super::recovery::STEADY_TIME;
use super::waits::SHORT_SLACK;
use super::{Findings, Player};
use crate::mqtt::Topic;
use crate::run::trials::problem::{Problem, WhyOnline};
use crate::run::trials::quotation::quoted;
use crate::run::trials::series::Rhythm;
use crate::run::trials::status::{announces_online, says_online};
use crate::run::trials::{Step, Trial};

/// Docker waits so long after SIGTERM.
const STOP_TIME: Duration = Duration::from_secs(10);

/// A message that says that the program is there.
struct Status {
    topic: Topic,
    payload: Bytes,
    is_retained: bool,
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
            Some(Status {
                topic: will.topic.clone(),
                payload,
                is_retained: true,
                is_will_retained: Some(will.retain),
            })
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
                is_retained: true,
                is_will_retained: None,
            }));
        }
        if all.is_empty() && self.profile.wills().next().is_none() {
            all.extend(self.unretained_status());
        }
        all
    }

    /// A status without the retain flag. One that is repeated is a heartbeat, whose end says that the program is gone.
    fn unretained_status(&self) -> Option<Status> {
        let series = self.log.series.iter().find(|series| {
            !series.is_retained
                && announces_online(&series.topic, &series.payload)
                && !series.is_spontaneous(&self.calm)
                && Rhythm::of(series, &self.calm).is_none()
        })?;
        Some(Status {
            topic: series.topic.clone(),
            payload: series.payload.clone(),
            is_retained: false,
            is_will_retained: None,
        })
    }

    /// Whether it is still the last that a subscriber knows of the program.
    fn is_stale(&self, status: &Status) -> bool {
        if status.is_retained {
            self.log.retained.get(&status.topic) == Some(&status.payload)
        } else {
            self.log.series_on(&status.topic).is_some_and(|series| series.payload == status.payload)
        }
    }

    /// What is wrong with a stale status, after the end of the program `began`.
    fn staleness(&self, status: &Status, began: Duration) -> Problem {
        let topic = status.topic.clone();
        let payload = quoted(&status.payload);
        let Some(is_will_retained) = status.is_will_retained else {
            return Problem::NoWill { topic, payload, is_retained: status.is_retained };
        };
        let has_said_farewell = self
            .log
            .series_on(&topic)
            .is_some_and(|series| series.last() >= began && series.payload != status.payload);
        let why = if !is_will_retained {
            WhyOnline::WillNotRetained
        } else if has_said_farewell {
            WhyOnline::FarewellNotRetained
        } else {
            WhyOnline::NoFarewell
        };
        Problem::StillOnline { topic, payload, why }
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
        let limit = self.profile.will_delay() + SHORT_SLACK;
        self.wait("its status says that it is gone", limit, |own| {
            own.now >= began + took + STEADY_TIME
                && !statuses.iter().any(|status| own.is_stale(status))
        })
        .await;
        let stale = statuses.iter().find(|status| self.is_stale(status));
        problems.extend(stale.map(|status| self.staleness(status, began)));
        let will = self.profile.wills().next().map(|will| &will.message.topic);
        let topic = statuses.first().map(|own| &own.topic).or(will);
        let fact = match topic.map(|topic| (topic, self.log.retained.get(topic))) {
            Some((topic, Some(payload))) => format!("{topic} says {}", quoted(payload)),
            Some((topic, None)) => format!("nothing is retained on {topic}"),
            None => format!("ended after {:.1} s", took.as_secs_f32()),
        };
        (problems.is_empty().then_some(fact), problems)
    }
}
