//! The trials `kill` and `stop` of `twinboard test`: the program gets SIGKILL or SIGTERM, and must
//! not seem to be online afterwards.
//!
//! A [`status`](crate::run::trials::status) is *stale* if neither a will nor a last message of the
//! program has replaced it after the program's end.

use std::time::Duration;

use bytes::Bytes;
use twinboard_messaging::mqtt::Topic;

use super::recovery::STEADY_TIME;
use super::waits::SHORT_SLACK;
use super::{Findings, Player};
use crate::run::trials::problem::{Problem, WhyOnline};
use crate::run::trials::quotation::quoted;
use crate::run::trials::series::Rhythm;
use crate::run::trials::status::{announces_online, says_online};
use crate::run::trials::{Step, Trial};

/// Docker waits this long after SIGTERM.
const STOP_TIME: Duration = Duration::from_secs(10);

/// A message that says that the program is online.
struct Status {
    topic: Topic,
    payload: Bytes,
    is_retained: bool,
    /// Whether the will on this topic has the retain flag. None if there is no such will.
    is_will_retained: Option<bool>,
}

impl Player {
    /// Ends the program, waits for its will, and reports a status that is stale.
    pub(super) async fn play_ending(&mut self, trial: Trial) -> Findings {
        let statuses = self.statuses();
        let began = self.now;
        let mut problems = Vec::new();
        if trial == Trial::Stop {
            self.send(Step::AskToStop).await;
            if !self.wait_even_if_ended("it ends", STOP_TIME, |player| !player.log.runs()).await {
                problems.push(Problem::NotStopped(STOP_TIME));
            }
        }
        let took = self.now.saturating_sub(began);
        // The broker's reports lag behind, so the statuses are not trusted right after the end.
        let reported_by = began + took + STEADY_TIME;
        // In the trial `stop`, this ends a program that has ignored SIGTERM.
        self.kill().await;
        let limit = self.profile.will_delay() + SHORT_SLACK;
        self.wait_even_if_ended("its status says that it is gone", limit, |player| {
            player.now >= reported_by && !statuses.iter().any(|status| player.is_stale(status))
        })
        .await;
        if let Some(stale) = statuses.iter().find(|status| self.is_stale(status)) {
            problems.push(self.why_stale(stale, began));
        }
        let has_ended_well = problems.is_empty();
        let others = self.retained_statuses().map(|status| status.topic);
        let others: Vec<_> =
            others.filter(|topic| statuses.iter().all(|status| status.topic != *topic)).collect();
        if !others.is_empty() {
            problems.push(Problem::OtherStatuses(others));
        }
        if !has_ended_well {
            return Findings { success: None, problems };
        }
        let will = self.profile.wills().next().map(|will| &will.message.topic);
        let topic = statuses.first().map(|status| &status.topic).or(will);
        let success = match topic.map(|topic| (topic, self.log.retained.get(topic))) {
            Some((topic, Some(payload))) => format!("{topic} says {}", quoted(payload)),
            Some((topic, None)) => format!("nothing is retained on {topic}"),
            None => format!("ended after {:.1} s", took.as_secs_f32()),
        };
        Findings { success: Some(success), problems }
    }

    /// Whether the trial `kill` has anything to check.
    pub(super) fn has_status(&self) -> bool {
        self.profile.wills().next().is_some() || !self.statuses().is_empty()
    }

    /// The program's present statuses: what is retained on the topics of its wills, or else one
    /// message that looks like a status.
    fn statuses(&self) -> Vec<Status> {
        let with_wills = self.profile.wills().map(|will| &will.message).filter_map(|will| {
            let retained = self.log.retained.get(&will.topic)?;
            // The will's own payload means "offline".
            if *retained == will.payload {
                return None;
            }
            Some(Status {
                topic: will.topic.clone(),
                payload: retained.clone(),
                is_retained: true,
                is_will_retained: Some(will.retain),
            })
        });
        let with_wills: Vec<_> = with_wills.collect();
        // A gateway has one will, and may retain `online` for each of its devices.
        if !with_wills.is_empty() {
            with_wills
        } else if let Some(status) = self.retained_statuses().next() {
            vec![status]
        } else if self.profile.wills().next().is_none()
            && let Some(status) = self.unretained_status()
        {
            vec![status]
        } else {
            Vec::new()
        }
    }

    /// The retained messages on the program's topics that look like a status.
    fn retained_statuses(&self) -> impl Iterator<Item = Status> {
        let own = self.log.series.iter();
        own.filter_map(|series| self.log.retained.get_key_value(&series.topic))
            .filter(|(topic, payload)| says_online(topic, payload))
            .map(|(topic, payload)| Status {
                topic: topic.clone(),
                payload: payload.clone(),
                is_retained: true,
                is_will_retained: None,
            })
    }

    /// A status without the retain flag. A message that the program repeats by itself does not
    /// count: it is a heartbeat, whose absence tells subscribers that the program is gone.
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

    /// Whether this status is still the last thing that a subscriber knows of the program.
    fn is_stale(&self, status: &Status) -> bool {
        if status.is_retained {
            self.log.retained.get(&status.topic) == Some(&status.payload)
        } else {
            self.log.series_on(&status.topic).is_some_and(|series| series.payload == status.payload)
        }
    }

    /// The mistake that has left a status stale. `began` is when the program was told to end.
    fn why_stale(&self, status: &Status, began: Duration) -> Problem {
        let topic = status.topic.clone();
        let payload = quoted(&status.payload);
        let Some(is_will_retained) = status.is_will_retained else {
            return Problem::NoWill { topic, payload, is_retained: status.is_retained };
        };
        let has_said_farewell = self
            .log
            .series_on(&topic)
            .is_some_and(|series| series.last() >= began && series.payload != status.payload);
        let has_disconnected = self.log.left_at >= began;
        let why = if !is_will_retained && !has_disconnected {
            WhyOnline::WillNotRetained
        } else if has_said_farewell {
            WhyOnline::FarewellNotRetained
        } else {
            WhyOnline::NoFarewell
        };
        Problem::StillOnline { topic, payload, why }
    }
}
