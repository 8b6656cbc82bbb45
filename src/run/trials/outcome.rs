//! The result of a trial, and its words.

use std::fmt;
use std::time::Duration;

use super::Trial;
use crate::mqtt::{Filter, Topic};
use crate::text::{joined, listed};
use crate::verdict::Cause;
use crate::world::conduct::Attempts;

/// From the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Grade {
    /// The trial does not apply to this client.
    Skipped,
    Ok,
    /// It may be a choice of the client's author.
    Warning,
    Undecided,
    Failed,
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Skipped => "skip",
            Self::Ok => "ok",
            Self::Warning => "warn",
            Self::Undecided => "?",
            Self::Failed => "FAIL",
        })
    }
}

/// What a trial has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Problem {
    /// How the program has ended.
    Ended(String),
    /// The same before it had a connection.
    EndedWithoutBroker(String),
    /// A program that runs once has not connected, but has reported success.
    FalseSuccess,
    NotBack(Duration),
    NotSubscribed(Vec<Filter>),
    StoppedPublishing {
        topic: Topic,
        is_certain: bool,
    },
    NoPause {
        attempts: u64,
        within: Duration,
    },
    CleanSession,
    Qos0Subscription,
    NotRepublished(Topic),
    NoKeepAlive,
    NotNoticed(Duration),
    /// The payload of its will is retained while it is connected.
    StillOffline {
        topic: Topic,
        payload: String,
    },
    /// Its other payload on that topic is retained after its end.
    StillOnline {
        topic: Topic,
        payload: String,
        is_will_retained: bool,
    },
    /// What it did after a bad payload.
    BadPayload(String),
    Undecided(String),
}

impl Problem {
    fn grade(&self) -> Grade {
        match self {
            Self::EndedWithoutBroker(_)
            | Self::StoppedPublishing { is_certain: false, .. }
            | Self::CleanSession
            | Self::Qos0Subscription
            | Self::NotRepublished(_)
            | Self::NoKeepAlive => Grade::Warning,
            Self::Undecided(_) => Grade::Undecided,
            _ => Grade::Failed,
        }
    }

    pub(super) fn needs_restart(&self) -> bool {
        matches!(
            self,
            Self::NotSubscribed(_)
                | Self::StoppedPublishing { .. }
                | Self::NotNoticed(_)
                | Self::StillOffline { .. }
                | Self::BadPayload(_)
                | Self::Undecided(_)
        )
    }

    fn fix(&self) -> Option<&'static str> {
        Some(match self {
            Self::Ended(_) => {
                "catch the error, and connect again in a loop; if a supervisor starts it again, test it with `--restart`"
            }
            Self::EndedWithoutBroker(_) => {
                "try the first connection in a loop, too (paho: `connect_async`); if a supervisor starts it again, test it with `--restart`"
            }
            Self::FalseSuccess => "end with another exit status than 0 if the message was not sent",
            Self::NotBack(_) => {
                "keep the library's network loop running (paho: `loop_start`), and connect again until that succeeds"
            }
            Self::NotSubscribed(_) => Cause::NoSubscribe.fix()?,
            Self::StoppedPublishing { .. } => {
                "let the loop that publishes go on after an error, and with the new connection"
            }
            Self::NoPause { .. } => Attempts::FIX,
            Self::CleanSession => Cause::CleanSession.fix()?,
            Self::Qos0Subscription => Cause::Qos0Subscription.fix()?,
            Self::NotRepublished(_) => "publish the retained state after each connection",
            Self::NoKeepAlive => "set a keep-alive, such as 60 s",
            Self::NotNoticed(_) => {
                "send PINGREQ within the keep-alive, and connect again if no answer comes"
            }
            Self::StillOffline { .. } => Cause::StaleWill.fix()?,
            Self::StillOnline { is_will_retained: false, .. } => "set the retain flag of the will",
            Self::StillOnline { .. } => {
                "publish the payload of the will before DISCONNECT, with the retain flag"
            }
            Self::BadPayload(_) => {
                "check each payload before you use it, and catch errors in the message callback"
            }
            Self::Undecided(_) => return None,
        })
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended(how) | Self::EndedWithoutBroker(how) | Self::BadPayload(how) => {
                write!(f, "it {how}")
            }
            Self::FalseSuccess => {
                f.write_str("it ended with exit status 0, although it had not connected")
            }
            Self::NotBack(time) => {
                write!(f, "it did not connect within {} s", time.as_secs())
            }
            Self::NotSubscribed(filters) => {
                write!(f, "it did not subscribe to {} again", listed(filters, 3))
            }
            Self::StoppedPublishing { topic, .. } => write!(f, "it no longer publishes on {topic}"),
            Self::NoPause { attempts, within } => {
                write!(f, "it tried to connect {attempts} times in {} s", within.as_secs())
            }
            Self::CleanSession => {
                f.write_str("its clean session misses the messages that are published meanwhile")
            }
            Self::Qos0Subscription => f.write_str(
                "its subscription with QoS 0 misses the messages that are published meanwhile",
            ),
            Self::NotRepublished(topic) => write!(f, "{topic} was not published again"),
            Self::NoKeepAlive => f.write_str("with a keep-alive of 0, it cannot notice that"),
            Self::NotNoticed(time) => {
                write!(f, "it did not notice that within {} s", time.as_secs())
            }
            Self::StillOffline { topic, payload } => {
                write!(f, "{topic} says `{payload}` while it is connected")
            }
            Self::StillOnline { topic, payload, is_will_retained } => {
                let why = if *is_will_retained {
                    "a broker publishes no will after DISCONNECT"
                } else {
                    "the will is not retained"
                };
                write!(f, "{topic} still says `{payload}`, because {why}")
            }
            Self::Undecided(why) => write!(f, "this could not be decided: {why}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub trial: Trial,
    pub grade: Grade,
    /// What was observed, in a few words.
    pub text: String,
    /// The fixes that no earlier outcome has.
    pub fixes: Vec<&'static str>,
    pub(super) problems: Vec<Problem>,
}

impl Outcome {
    /// `fact` is what has gone well, if anything has.
    pub(super) fn new(
        trial: Trial,
        fact: Option<String>,
        mut problems: Vec<Problem>,
        earlier: &[Self],
    ) -> Self {
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.grade()));
        let is_new = |problem: &&Problem| {
            earlier
                .iter()
                .flat_map(|outcome| &outcome.problems)
                .all(|old| old.fix() != problem.fix())
        };
        let found = (!problems.is_empty()).then(|| joined(&problems, "and"));
        Self {
            trial,
            grade: problems.first().map_or(Grade::Ok, Problem::grade),
            text: fact.into_iter().chain(found).collect::<Vec<_>>().join(", but "),
            fixes: problems.iter().filter(is_new).filter_map(Problem::fix).collect(),
            problems,
        }
    }

    pub(super) fn skipped(trial: Trial, why: &str) -> Self {
        Self {
            trial,
            grade: Grade::Skipped,
            text: why.to_owned(),
            fixes: Vec::new(),
            problems: Vec::new(),
        }
    }
}
