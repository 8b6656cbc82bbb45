//! What a trial can find, how bad that is, and its words.

use std::fmt;
use std::mem::discriminant;
use std::time::Duration;

use super::payload::Payload;
use super::{Grade, Trial};
use crate::mqtt::{ClientId, Filter, QoS, Topic};
use crate::text::{counted, joined, listed};

/// The payloads in its fields are quotations.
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
    /// Fewer attempts than that. A busy machine may have slowed them down.
    ShortPause {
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
        qos: QoS,
    },
    CleanSession(Vec<Need>),
    /// It asks to continue its session, but with MQTT 5 that ends with the connection.
    NoExpiry(Vec<Need>),
    /// Its persistent session has another client id than before.
    ChangedId {
        old: ClientId,
        new: ClientId,
    },
    Qos0Subscription,
    NotRepublished(Vec<Topic>),
    NoKeepAlive,
    /// A client that publishes often need not ping, and TCP ends its connection after some minutes.
    NotNoticed {
        within: Duration,
        relies_on_tcp: bool,
        has_pinged: bool,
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
        /// Whether it subscribes to that topic.
        is_subscribed: bool,
    },
    /// The payload of its will is retained while it is connected.
    StillOffline {
        topic: Topic,
        payload: String,
        why: WhyOffline,
    },
    /// Its other payload on that topic is retained after its end.
    StillOnline {
        topic: Topic,
        payload: String,
        why: WhyOnline,
    },
    NoWill {
        topic: Topic,
        payload: String,
        is_retained: bool,
    },
    NotStopped(Duration),
    /// The harmful payloads, and the effect of the first one. None is named if only all together do harm.
    BadPayload(Vec<Payload>, Box<Self>),
    LostConnection,
    Unacknowledged(usize),
    LoopEnded,
    /// The same, and its traceback says so.
    NetworkThreadEnded,
    /// The failure has not reached a client that is not connected.
    NoAttempt(Duration),
    Undecided(String),
}

/// What a client lacks, so that its broker keeps no messages for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    FixedId,
    /// Before MQTT 5, one flag stands for the next two.
    PersistentSession,
    NoCleanStart,
    Expiry,
    Qos1,
}

/// What a client has done on the topic of its will since it has connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WhyOffline {
    NotPublished,
    NotRetained,
    /// It has itself published the payload of its will.
    PublishesWill,
    /// The will of an earlier connection has replaced its status.
    LateWill,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WhyOnline {
    WillNotRetained,
    /// It has sent DISCONNECT without publishing another status.
    NoFarewell,
    FarewellNotRetained,
}

/// Where a problem stands at the end of a report, from the last place to the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Unknown,
    /// It is often intended. These words say what the client does.
    Choice(&'static str),
    LikelyMistake,
    /// A likely mistake that misleads other clients.
    StaleStatus,
    Failure,
}

impl Severity {
    /// Whether such a problem has an entry of its own there.
    pub(super) fn is_listed(self) -> bool {
        self >= Self::LikelyMistake
    }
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
            | Self::ShortPause { .. }
            | Self::CleanSession(_)
            | Self::NoExpiry(_)
            | Self::ChangedId { .. }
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

    pub(super) fn severity(&self, trial: Trial) -> Severity {
        Severity::Choice(match self {
            _ if self.is_failure() => return Severity::Failure,
            Self::NoAttempt(_) | Self::Undecided(_) => return Severity::Unknown,
            Self::NoWill { .. } => return Severity::StaleStatus,
            Self::EndedWithoutBroker(_) => "it ends if there is no broker at the start",
            Self::GaveUp(_) => "it gives up after a refused CONNECT",
            Self::DroppedReadings { .. } => "it drops its readings during an outage",
            Self::CleanSession(_) | Self::Qos0Subscription => "it misses messages while it is away",
            Self::NotRepublished(_) => "it relies on the broker to keep its retained messages",
            Self::NoKeepAlive => "it has no keep-alive",
            Self::StateOverwritten { .. } if trial == Trial::Restore => {
                "it forgets its state when it restarts"
            }
            Self::NotStopped(_) => "it does not end soon after SIGTERM",
            Self::BadPayload(..) => "it cannot receive a large payload",
            _ => return Severity::LikelyMistake,
        })
    }

    /// Whether two trials have shown one mistake.
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        let are_both = |test: fn(&Self) -> bool| test(self) && test(other);
        match (self, other) {
            (Self::Changed(one), Self::Changed(other)) => one == other,
            (Self::StillOnline { why: one, .. }, Self::StillOnline { why: other, .. }) => {
                one == other
            }
            _ => {
                discriminant(self) == discriminant(other)
                    || are_both(|problem| {
                        matches!(
                            problem,
                            Self::MoreMessages(_) | Self::Growing(..) | Self::MoreAnswers { .. }
                        )
                    })
                    || are_both(|problem| {
                        matches!(problem, Self::MoreConnections { .. } | Self::KeepsReconnecting(_))
                    })
            }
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
                | Self::ShortPause { .. }
                | Self::CleanSession(_)
                | Self::NoExpiry(_)
                | Self::ChangedId { .. }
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
            Self::ShortPause { attempts, within } => format!(
                "it tried to connect {attempts} times in {} s, with a very short pause or with none on a busy machine",
                within.as_secs()
            ),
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
            Self::DroppedReadings { topic, count, .. } => {
                let readings = counted(count.round(), "reading");
                format!("about {readings} on {topic} from the outage never arrived")
            }
            Self::CleanSession(_) => format!("its clean session {MISSES}"),
            Self::NoExpiry(_) => format!("its session has no expiry interval, so it ends with the connection and {MISSES}"),
            Self::ChangedId { old, new } => format!("its client id changed from `{old}` to `{new}`, so it abandoned its persistent session"),
            Self::Qos0Subscription => format!("its subscription with QoS 0 {MISSES}"),
            Self::NotRepublished(topics) => {
                format!("its retained state on {} was not published again", listed(topics, 2))
            }
            Self::NoKeepAlive => "with a keep-alive of 0, it cannot notice a silent link".to_owned(),
            Self::NotNoticed { within, .. } => {
                format!("it did not notice the silent link within {} s", within.as_secs())
            }
            Self::NoAnswer(topic) => format!("it no longer answers the command on {topic}"),
            Self::MoreAnswers { topic, count, usual } => {
                format!("it answers with {count} messages on {topic} in place of {usual}")
            }
            Self::StateOverwritten { topic, state, first, .. } => {
                format!("it overwrote {state} on {topic} with its first state, {first}")
            }
            Self::StillOffline { topic, payload, .. } => {
                format!("its status on {topic} says {payload} while it is connected")
            }
            Self::StillOnline { topic, payload, why } => {
                let why = match why {
                    WhyOnline::WillNotRetained => "the will is not retained",
                    WhyOnline::NoFarewell => "a broker publishes no will after DISCONNECT",
                    WhyOnline::FarewellNotRetained => "its last message there is not retained",
                };
                format!("its status on {topic} still says {payload} after its end, because {why}")
            }
            Self::NoWill { topic, payload, is_retained: true } => {
                format!("its status on {topic} still says {payload} after its end, because it has no will there")
            }
            Self::NoWill { topic, payload, is_retained: false } => {
                format!("its last message on {topic} is still {payload} after its end, because it has no will there")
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
            Self::NetworkThreadEnded => "an error ended its network thread".to_owned(),
            Self::NoAttempt(time) => format!(
                "it did not try to connect within {} s; `--patience` waits longer",
                time.as_secs()
            ),
            Self::Undecided(why) => format!("this could not be decided: {why}"),
        })
    }
}
