//! Lists the problems that `twinboard test` can find in a client, says how bad each is, and words
//! it for the report. The fixes are in `advice.rs`.

use std::fmt;
use std::mem::discriminant;
use std::time::Duration;

use twinboard_messaging::mqtt::{ClientId, Filter, QoS, Topic};
use twinboard_messaging::text::{counted, joined, listed};

use super::payload::Payload;
use super::{Grade, Trial};

/// Something that the client under test ("it") has done wrong. Payloads in the fields are already
/// quoted for the report.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Problem {
    /// The program has ended. The text says how: "ended with exit status 1".
    Ended(String),
    /// The program has ended because the broker was down when it started.
    EndedWithoutBroker(String),
    /// A program that runs once has not connected, but has reported success.
    FalseSuccess,
    /// It has not reconnected within this time.
    NotBack(Duration),
    /// It started while the broker was down, and has not connected within this time.
    NoFirstConnection(Duration),
    /// It has stayed away after a refused CONNECT. The inner problem says how.
    GaveUp(Box<Self>),
    /// It tries to connect without a pause.
    NoPause {
        attempts: u64,
        within: Duration,
    },
    /// Its attempts are quick, but too few for `NoPause`. A busy machine may have slowed them down.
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
    /// It has closed this many connections at a repeated PUBREL, and has not answered it.
    HangsUpAtPubrel(usize),
    /// The program has ended at a repeated PUBREL. The text says how.
    EndedAtPubrel(String),
    /// It stays connected, but does not answer a repeated PUBREL.
    IgnoresPubrel,
    NotSubscribed(Vec<Filter>),
    /// It no longer publishes on these regular topics. Each has its index in `Log::series`.
    StoppedPublishing(Vec<(usize, Topic)>),
    MoreMessages(Topic),
    /// It sends more "subscriptions" or "messages" after each connection. These are the last
    /// counts.
    Growing(&'static str, [u32; 3]),
    /// It behaves differently in another way. The text follows "it": "connects without its will".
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
    /// It has not noticed that the network went silent.
    NotNoticed {
        within: Duration,
        /// It publishes so often that it need not ping. TCP ends its connection after some minutes.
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
    /// After its end, a status such as `online` is still retained on the topic of its will.
    StillOnline {
        topic: Topic,
        payload: String,
        why: WhyOnline,
    },
    /// It publishes a status such as `online`, but has no will that replaces it.
    NoWill {
        topic: Topic,
        payload: String,
        is_retained: bool,
    },
    /// After its end, these topics beside that of its will still say that it is online.
    OtherStatuses(Vec<Topic>),
    NotStopped(Duration),
    /// The harmful payloads, and the effect of the first one. None is named if only all together do
    /// harm.
    BadPayload(Vec<Payload>, Box<Self>),
    /// Each payload on this topic does harm. `is_invented` says that the test has made the topic up.
    BadTopic {
        topic: Topic,
        is_invented: bool,
        harm: Box<Self>,
    },
    LostConnection,
    Unacknowledged(usize),
    /// After the payloads it no longer reconnects, so its network loop must have ended.
    LoopEnded,
    /// A traceback says that its network thread has ended.
    NetworkThreadEnded,
    /// The failure has not reached a client that is not connected.
    NoAttempt(Duration),
    Undecided(String),
}

/// What a client must change so that its broker queues messages for it while it is offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    FixedId,
    /// Only one of its processes was seen, so its client id may be random.
    IdKnownToBeFixed,
    /// It has taken its client id from the test's `MQTT_CLIENT_ID`, and may otherwise have none.
    IdOutsideTest,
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

/// Why the status of a client that has ended still says that it is online.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WhyOnline {
    WillNotRetained,
    /// It has sent DISCONNECT without publishing another status.
    NoFarewell,
    FarewellNotRetained,
}

/// Where a problem stands at the end of a report, from the last place to the first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Unknown,
    /// It is often intended. These words say what the client does.
    Choice(String),
    LikelyMistake,
    /// A likely mistake that misleads other clients.
    StaleStatus,
    Failure,
}

impl Severity {
    /// Whether such a problem gets an entry of its own in the list at the end of a report.
    pub(super) fn is_listed(&self) -> bool {
        *self >= Self::LikelyMistake
    }
}

impl Problem {
    /// The grade of a trial whose worst problem this is.
    pub(super) fn grade(&self) -> Grade {
        match self {
            Self::BadPayload(payloads, _) if *payloads == [Payload::Large] => Grade::Warning,
            Self::EndedWithoutBroker(_)
            | Self::GaveUp(_)
            | Self::MoreConnections { .. }
            | Self::IgnoresPubrel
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
            | Self::OtherStatuses(_)
            | Self::NotStopped(_) => Grade::Warning,
            Self::NoAttempt(_) | Self::Undecided(_) => Grade::Undecided,
            _ => Grade::Failed,
        }
    }

    /// How the end of the report ranks the problem. Nobody intends a crash, or a process that runs
    /// on and does nothing, so these are never a choice.
    pub(super) fn severity(&self, trial: Trial, has_crashed: bool) -> Severity {
        let choice = match self {
            _ if self.is_failure() => return Severity::Failure,
            Self::NoAttempt(_) | Self::Undecided(_) => return Severity::Unknown,
            Self::NoWill { .. } => return Severity::StaleStatus,
            Self::OtherStatuses(_) => return Severity::Choice(self.to_string()),
            Self::CleanSession(_) | Self::Qos0Subscription => "it misses messages while it is away",
            Self::NoKeepAlive => "it has no keep-alive",
            // A crash may have caused any of the following.
            _ if has_crashed => return Severity::LikelyMistake,
            Self::EndedWithoutBroker(_) => "it ends if there is no broker at the start",
            Self::GaveUp(how) if how.is_ending() => "it ends after a refused CONNECT",
            Self::DroppedReadings { .. } => "it drops its readings during an outage",
            Self::NotRepublished(_) => "it relies on the broker to keep its retained messages",
            Self::StateOverwritten { .. } if trial == Trial::Restore => {
                "it forgets its state when it restarts"
            }
            Self::BadPayload(_, harm) if **harm == Self::LostConnection => {
                "it cannot receive a large payload"
            }
            _ => return Severity::LikelyMistake,
        };
        Severity::Choice(choice.to_owned())
    }

    /// Whether two trials have shown one mistake. Different symptoms count as one if they have the
    /// same cause: handlers that are added at each connection, or reconnecting in two places.
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        let are_both = |test: fn(&Self) -> bool| test(self) && test(other);
        match (self, other) {
            (Self::NotRepublished(lost), Self::StillOffline { topic, .. })
            | (Self::StillOffline { topic, .. }, Self::NotRepublished(lost)) => {
                lost.iter().all(|lost| lost == topic)
            }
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

    /// Whether the two problems show the client giving up in the same way on different occasions,
    /// such as at its start and after a lost connection. One fix then serves both.
    pub(super) fn gives_up_like(&self, other: &Self) -> bool {
        let stays_away =
            |problem: &Self| matches!(problem, Self::NotBack(_) | Self::NoFirstConnection(_));
        let is_same_way =
            self.is_ending() && other.is_ending() || stays_away(self) && stays_away(other);
        is_same_way && !self.is_same_as(other)
    }

    /// Whether the program has ended because it could not reach its broker.
    pub(super) fn is_ending(&self) -> bool {
        match self {
            Self::GaveUp(how) => how.is_ending(),
            _ => matches!(self, Self::Ended(_) | Self::EndedWithoutBroker(_)),
        }
    }

    pub(super) fn is_failure(&self) -> bool {
        self.grade() == Grade::Failed
    }

    /// Whether the only evidence is that a wait has run out, so the client may just be slow.
    pub(super) fn is_timeout(&self) -> bool {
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

    /// Whether the problem leaves the client in a bad state, so that the next trial needs a new
    /// process.
    pub(super) fn outlasts_trial(&self) -> bool {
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
                | Self::IgnoresPubrel
                | Self::Undecided(_)
        )
    }
}

impl fmt::Display for Problem {
    #[expect(clippy::too_many_lines, reason = "it is a table with one text for each problem")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MISSES: &str = "misses the messages that are published meanwhile";
        f.write_str(&match self {
            Self::Ended(how) | Self::EndedWithoutBroker(how) | Self::Changed(how) => {
                format!("it {how}")
            }
            Self::FalseSuccess => {
                "it ended with exit status 0, although it had not connected".to_owned()
            }
            Self::NotBack(time) => format!("it did not reconnect within {} s", time.as_secs()),
            Self::NoFirstConnection(time) => {
                format!("it did not connect within {} s", time.as_secs())
            }
            Self::GaveUp(how) => format!("after a refused CONNECT, {how}"),
            Self::NoPause { attempts, within } => {
                format!("it tried to connect {attempts} times in {} s", within.as_secs())
            }
            Self::ShortPause { attempts, within } => format!(
                "it tried to connect {attempts} times in {} s, with a very short pause or with \
                 none on a busy machine",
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
            Self::HangsUpAtPubrel(count) => {
                format!(
                    "it closed its connection at the repeated PUBREL, {}",
                    counted(count, "time")
                )
            }
            Self::EndedAtPubrel(how) => format!("at the repeated PUBREL, it {how}"),
            Self::IgnoresPubrel => {
                "it did not answer the repeated PUBREL, so that message stays in flight".to_owned()
            }
            Self::NotSubscribed(filters) => {
                format!("it did not subscribe to {} again", listed(filters, 3))
            }
            Self::StoppedPublishing(silent) => {
                let topics = silent.iter().map(|(_, topic)| topic);
                format!("it no longer publishes on {}", listed(topics, 3))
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
            Self::NoExpiry(_) => format!(
                "its session has no expiry interval, so it ends with the connection and \
                 {MISSES}"
            ),
            Self::ChangedId { old, new } => format!(
                "its client id changed from `{old}` to `{new}`, so it abandoned its persistent \
                 session"
            ),
            Self::Qos0Subscription => format!("its subscription with QoS 0 {MISSES}"),
            Self::NotRepublished(topics) => {
                format!("its retained state on {} was not published again", listed(topics, 2))
            }
            Self::NoKeepAlive => {
                "with a keep-alive of 0, it cannot notice a silent link".to_owned()
            }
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
                format!(
                    "its status on {topic} still says {payload} after its end, because it has no \
                     will there"
                )
            }
            Self::NoWill { topic, payload, is_retained: false } => {
                format!(
                    "its last message on {topic} is still {payload} after its end, because it has \
                     no will there"
                )
            }
            Self::OtherStatuses(topics) => {
                format!("after its end, it still seems to be online on {}", listed(topics, 3))
            }
            Self::NotStopped(time) => {
                format!("it had to be killed {} s after SIGTERM", time.as_secs())
            }
            Self::BadPayload(payloads, harm) => match &payloads[..] {
                [] => format!("after all payloads together, {harm}"),
                [first] => format!("after {first}, {harm}"),
                [first, more @ ..] => {
                    format!("after {first}, {harm}; also harmful: {}", joined(more, "and"))
                }
            },
            Self::BadTopic { topic, is_invented: true, harm } => {
                format!("after each message on the guessed topic {topic}, {harm}")
            }
            Self::BadTopic { topic, harm, .. } => {
                format!("after an empty payload on {topic}, and after each other one there, {harm}")
            }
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
            Self::Undecided(why) => format!("not decided: {why}"),
        })
    }
}
