//! What a trial can find, how bad that is, and its words.

use std::fmt;
use std::time::Duration;

use super::Grade;
use super::payload::Payload;
use crate::mqtt::{Filter, Topic};
use crate::text::{counted, joined, listed};

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Problem {
    /// How the program has ended.
    Ended(String),
    /// The same before it had a connection.
    EndedWithoutBroker(String),
    /// A program that runs once has not connected, but has reported success.
    FalseSuccess,
    NotBack(Duration),
    /// The same before it had a connection.
    NoFirstConnection(Duration),
    /// What it did after a refused CONNECT.
    GaveUp(Box<Self>),
    NoPause {
        attempts: u64,
        within: Duration,
    },
    FewerConnections {
        open: usize,
        usual: usize,
    },
    MoreConnections {
        open: usize,
        usual: usize,
    },
    KeepsReconnecting(usize),
    NotSubscribed(Vec<Filter>),
    /// The topics, each with the index of its series.
    StoppedPublishing(Vec<(usize, Topic)>),
    MoreMessages(Topic),
    /// What it has sent after its last three connections, and how many of that.
    Growing(&'static str, [u32; 3]),
    /// What it does now, after "it".
    Changed(String),
    DroppedReadings {
        topic: Topic,
        count: f64,
    },
    CleanSession,
    Qos0Subscription,
    NotRepublished(Vec<Topic>),
    NoKeepAlive,
    /// A client that publishes often need not ping, and TCP ends its connection after some minutes.
    NotNoticed {
        within: Duration,
        relies_on_tcp: bool,
    },
    NoAnswer(Topic),
    MoreAnswers {
        topic: Topic,
        count: u32,
        usual: u32,
    },
    StateOverwritten {
        topic: Topic,
        state: String,
        first: String,
    },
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
    NoWill {
        topic: Topic,
        payload: String,
    },
    NotStopped(Duration),
    /// The harmful payloads, and the effect of the first one. None is named if only all together do harm.
    BadPayload(Vec<Payload>, Box<Self>),
    LostConnection,
    Unacknowledged(usize),
    LoopEnded,
    /// The failure has not reached a client that is not connected.
    NoAttempt(Duration),
    Undecided(String),
}

impl Problem {
    pub(super) fn grade(&self) -> Grade {
        match self {
            Self::BadPayload(payloads, _) if *payloads == [Payload::Large] => Grade::Warning,
            Self::EndedWithoutBroker(_)
            | Self::GaveUp(_)
            | Self::MoreConnections { .. }
            | Self::MoreMessages(_)
            | Self::Growing(..)
            | Self::Changed(_)
            | Self::DroppedReadings { .. }
            | Self::CleanSession
            | Self::Qos0Subscription
            | Self::NotRepublished(_)
            | Self::NoKeepAlive
            | Self::NotNoticed { relies_on_tcp: true, .. }
            | Self::MoreAnswers { .. }
            | Self::StateOverwritten { .. }
            | Self::NoWill { .. }
            | Self::NotStopped(_) => Grade::Warning,
            Self::NoAttempt(_) | Self::Undecided(_) => Grade::Undecided,
            _ => Grade::Failed,
        }
    }

    pub(super) fn is_failure(&self) -> bool {
        self.grade() == Grade::Failed
    }

    /// Whether it is only known because a wait has run out.
    pub(super) fn is_lateness(&self) -> bool {
        self.is_slow_to_find()
            || matches!(
                self,
                Self::NoFirstConnection(_)
                    | Self::NotSubscribed(_)
                    | Self::NotNoticed { relies_on_tcp: false, .. }
                    | Self::NoAnswer(_)
            )
    }

    /// Whether each further outage would wait a long time, only to find it again.
    pub(super) fn is_slow_to_find(&self) -> bool {
        matches!(
            self,
            Self::NotBack(_)
                | Self::NoAttempt(_)
                | Self::FewerConnections { .. }
                | Self::StoppedPublishing(_)
        )
    }

    /// Whether the client is no longer its usual self, so that the next trial needs a new process.
    pub(super) fn lasts(&self) -> bool {
        !matches!(
            self,
            Self::NoPause { .. }
                | Self::DroppedReadings { .. }
                | Self::CleanSession
                | Self::Qos0Subscription
                | Self::NoKeepAlive
                | Self::NotNoticed { .. }
                | Self::Undecided(_)
        )
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MISSES: &str = "misses the messages that are published meanwhile";
        f.write_str(&match self {
            Self::Ended(how) | Self::EndedWithoutBroker(how) | Self::Changed(how) => {
                format!("it {how}")
            }
            Self::FalseSuccess => {
                "it ended with exit status 0, although it had not connected".to_owned()
            }
            Self::NotBack(time) | Self::NoFirstConnection(time) => {
                format!("it did not connect within {} s", time.as_secs())
            }
            Self::GaveUp(how) => how.to_string(),
            Self::NoPause { attempts, within } => {
                format!("it tried to connect {attempts} times in {} s", within.as_secs())
            }
            Self::FewerConnections { open: 0, .. } => "it lost its connection again".to_owned(),
            Self::FewerConnections { open, usual } => {
                format!("it has only {open} of its {usual} connections")
            }
            Self::MoreConnections { open, usual } => {
                format!("it has {open} connections in place of {usual}")
            }
            Self::KeepsReconnecting(count) => {
                format!("it connected {count} times, and did not stay")
            }
            Self::NotSubscribed(filters) => {
                format!("it did not subscribe to {} again", listed(filters, 3))
            }
            Self::StoppedPublishing(all) => {
                format!("it no longer publishes on {}", listed(all.iter().map(|own| &own.1), 3))
            }
            Self::MoreMessages(topic) => format!("it publishes more often on {topic} than before"),
            Self::Growing(what, counts) => {
                format!("it sends more {what} with each connection ({})", listed(counts, 3))
            }
            Self::DroppedReadings { topic, count } => {
                let readings = counted(count.round(), "reading");
                format!("about {readings} on {topic} from the outage never arrived")
            }
            Self::CleanSession => format!("its clean session {MISSES}"),
            Self::Qos0Subscription => format!("its subscription with QoS 0 {MISSES}"),
            Self::NotRepublished(topics) => {
                let verb = if topics.len() == 1 { "was" } else { "were" };
                format!("{} {verb} not published again", listed(topics, 2))
            }
            Self::NoKeepAlive => "with a keep-alive of 0, it cannot notice that".to_owned(),
            Self::NotNoticed { within, .. } => {
                format!("it did not notice that within {} s", within.as_secs())
            }
            Self::NoAnswer(topic) => format!("it no longer answers the command on {topic}"),
            Self::MoreAnswers { topic, count, usual } => {
                format!("it answers with {count} messages on {topic} in place of {usual}")
            }
            Self::StateOverwritten { topic, state, first } => {
                format!("it overwrote `{state}` on {topic} with its first state, `{first}`")
            }
            Self::StillOffline { topic, payload } => {
                format!("{topic} says `{payload}` while it is connected")
            }
            Self::StillOnline { topic, payload, is_will_retained } => {
                let why = if *is_will_retained {
                    "a broker publishes no will after DISCONNECT"
                } else {
                    "the will is not retained"
                };
                format!("{topic} still says `{payload}`, because {why}")
            }
            Self::NoWill { topic, payload } => {
                format!("{topic} still says `{payload}`, because it has no will there")
            }
            Self::NotStopped(time) => {
                format!("it had to be killed {} s after SIGTERM", time.as_secs())
            }
            Self::BadPayload(payloads, harm) => match &payloads[..] {
                [] => format!("after all payloads together, {harm}"),
                [one] => format!("after {one}, {harm}"),
                [one, more @ ..] => {
                    format!("after {one}, {harm}; also harmful: {}", joined(more, "and"))
                }
            },
            Self::LostConnection => "it lost its connection".to_owned(),
            Self::Unacknowledged(count) => {
                format!("it left {} without an acknowledgement", counted(count, "message"))
            }
            Self::LoopEnded => "it no longer reconnects, so its network loop has ended".to_owned(),
            Self::NoAttempt(time) => format!(
                "it did not try to connect within {} s; `--patience` waits longer",
                time.as_secs()
            ),
            Self::Undecided(why) => format!("this could not be decided: {why}"),
        })
    }
}
