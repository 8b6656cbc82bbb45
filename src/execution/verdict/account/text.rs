//! Puts the account into words, for all windows and reports. Ids are in backticks; the windows turn
//! them into names with [`unquoted`](crate::trace::names::unquoted).

use std::fmt;

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::text::{counted, joined, shortened};

use super::{
    Account, Doubt, Exception, HopCause, Miss, NotQueued, Outcome, Reason, Repeat,
    SubscriberAccount, SubscriberName, Uncounted, Via, Wait,
};
use crate::verdict::journey::Refusal;

/// The most characters of a client id or a filter.
const MAX_NAME: usize = 60;

impl Outcome {
    /// The words after a count: "3 missed".
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Missed => "missed",
            Self::Duplicated => "duplicated",
            Self::Unknown => "in doubt",
            Self::OnItsWay => "on the way",
            Self::RetainedAgain => "sent again as retained",
        }
    }
}

impl Account {
    /// A number and its words, such as 50 and "messages missed". If several subscribers have messages
    /// with this outcome, it counts them, because their messages may be the same ones.
    pub(crate) fn headline(&self, outcome: Outcome) -> (u64, String) {
        let counts = self.subscribers.iter().map(|subscriber| subscriber.count(outcome));
        let counts: Vec<_> = counts.filter(|count| *count > 0).collect();
        if let [count] = counts[..] {
            let noun = if count == 1 { "message" } else { "messages" };
            return (count, format!("{noun} {}", outcome.words()));
        }
        let words = match outcome {
            Outcome::Missed => "missed messages",
            Outcome::Duplicated => "got duplicates",
            Outcome::Unknown => "may lack messages",
            Outcome::OnItsWay => "wait for messages",
            Outcome::RetainedAgain => "got retained messages again",
        };
        (counts.len() as u64, format!("subscribers {words}"))
    }

    /// "50 messages missed, 2 subscribers got duplicates"; `None` if no message has one of these
    /// outcomes.
    pub fn counts_text(&self, outcomes: &[Outcome]) -> Option<String> {
        let all = outcomes.iter().map(|outcome| self.headline(*outcome));
        let found = all.filter(|(count, _)| *count > 0);
        let parts: Vec<_> = found.map(|(count, words)| format!("{count} {words}")).collect();
        if parts.is_empty() { None } else { Some(parts.join(", ")) }
    }

    /// "messages from an earlier start are not counted"; `None` if all messages are.
    pub fn uncounted_text(&self) -> Option<String> {
        let kinds = self.uncounted.iter().map(|kind| match kind {
            Uncounted::Earlier => "messages from an earlier start",
            Uncounted::EarlierSession => "messages for older sessions",
            Uncounted::WithoutId => "the gaps of clients without an id",
            Uncounted::BeforeRule => {
                "messages published before a bridge got its present rules or address"
            }
            Uncounted::Wills => "some wills",
            Uncounted::DuringEdit => "messages during an edit",
        });
        (!self.uncounted.is_empty()).then(|| format!("{} are not counted", joined(kinds, "and")))
    }

    /// For the account of one subscriber: a number and its words, such as 50 and "missed", for each
    /// of these outcomes that a message has.
    pub fn each_count(&self, outcomes: &[Outcome]) -> Vec<(u64, &'static str)> {
        let all = outcomes.iter().map(|outcome| (self.count(*outcome), outcome.words()));
        all.filter(|(count, _)| *count > 0).collect()
    }
}

impl Exception {
    pub fn why(&self) -> String {
        if self.outcome() == Outcome::Duplicated && self.retained_copies > 0 {
            let copies = counted(self.retained_copies, "retained message");
            return format!("{}; a reconnected bridge also sent {copies} again", self.cause);
        }
        self.cause.to_string()
    }
}

impl SubscriberAccount {
    /// Who, how many and why, without a full stop.
    pub fn sentence(&self, exception: &Exception) -> String {
        format!("{}: {}", self.statement(exception), exception.why())
    }

    /// Who and how many: "`tally2` missed 50 of 150 messages".
    pub fn statement(&self, exception: &Exception) -> String {
        let name = &self.name;
        let count = exception.messages;
        let messages = counted(count, "message");
        match exception.outcome() {
            Outcome::Missed => {
                format!("{name} missed {count} of {}", counted(self.should_get(), "message"))
            }
            Outcome::Duplicated if exception.extra_copies <= count => {
                format!("{name} got {messages} twice")
            }
            Outcome::Duplicated => format!(
                "{name} got {messages} more than once ({} extra copies)",
                exception.extra_copies
            ),
            Outcome::Unknown if exception.cause.reason == Reason::Doubt(Doubt::MemberLeft) => {
                format!("it is unknown whether {name} got {messages} exactly once")
            }
            Outcome::Unknown => format!("it is unknown whether {name} gets {messages}"),
            Outcome::OnItsWay => format!("{name} still waits for {messages}"),
            Outcome::RetainedAgain => {
                let copies = exception.retained_copies;
                let more = if copies > count {
                    format!(" ({copies} extra copies)")
                } else {
                    String::new()
                };
                format!("{name} got {} again{more}", counted(count, "retained message"))
            }
        }
    }
}

impl fmt::Display for SubscriberName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Program(name) => write!(f, "`{name}`"),
            Self::Client(id) => write!(f, "`{}`", shortened(id.as_str(), MAX_NAME)),
            Self::Twin(id) => write!(f, "another client with the id of `{id}`"),
            Self::WithoutId => f.write_str("a client without an id"),
            Self::Group(filter) => {
                write!(f, "the group `{}`", shortened(filter.as_str(), MAX_NAME))
            }
            Self::Former => f.write_str("earlier clients"),
        }
    }
}

impl fmt::Display for HopCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.about(&Via::Subscriber.to_string()))
    }
}

impl HopCause {
    /// Its words, with this name for the subscriber.
    pub fn about(&self, subscriber: &str) -> String {
        let broker = &format!("the broker of `{}`", self.broker);
        let via =
            &if self.via == Via::Subscriber { subscriber.to_owned() } else { self.via.to_string() };
        match self.reason {
            Reason::Wait(wait) => wait_text(wait, broker, via),
            Reason::Doubt(doubt) => doubt_text(doubt, broker, via),
            Reason::Miss(miss) => miss_text(miss, broker, via),
            Reason::Repeat(repeat) => repeat_text(repeat, broker, via),
            Reason::RetainedAgain => format!(
                "{via} sent retained messages again when it connected, which is no failure of QoS"
            ),
        }
    }
}

fn wait_text(wait: Wait, broker: &str, via: &str) -> String {
    match wait {
        Wait::InFlight => format!("in flight on the connection of {via}"),
        Wait::Stalled => format!(
            "the cable of {via} dropped a packet, which MQTT resends only on a new connection"
        ),
        Wait::Unacknowledged => format!("{via} has not finished its handshake with {broker}"),
        Wait::Queued => format!("queued for {via} at {broker}"),
        Wait::Retained(why) => {
            let why = match why {
                NotQueued::CleanSession => ", which was disconnected and had a clean session",
                NotQueued::Qos0 => " with QoS 0",
                NotQueued::FullQueue => ", whose queue was full",
                NotQueued::Other => "",
            };
            format!("not queued for {via}{why}, but retained by {broker}")
        }
    }
}

fn doubt_text(doubt: Doubt, broker: &str, via: &str) -> String {
    match doubt {
        Doubt::FullQueue => format!(
            "the queue for {via} is full, and {broker} does not report which messages it drops"
        ),
        Doubt::Diverged => format!("the two machines of {broker} have different states"),
        Doubt::EarlierSession => {
            format!("{broker} does not report whether {via} has a session from an earlier start")
        }
        Doubt::RulesChanged => format!("the rules of {via} have changed meanwhile"),
        Doubt::UnreportedWill => format!("a will was due, and {broker} was not seen to send it"),
        Doubt::MemberLeft => {
            "a member left before its acknowledgement, and no packet shows what it had read"
                .to_owned()
        }
        Doubt::Forgotten => "there were too many messages to remember".to_owned(),
        Doubt::NotRecorded => "some packets were too fast to be recorded".to_owned(),
    }
}

fn miss_text(miss: Miss, broker: &str, via: &str) -> String {
    match miss {
        Miss::CleanSession => format!("{via} was disconnected, and had a clean session"),
        Miss::Left => format!("{via} had left with DISCONNECT, and had a clean session and QoS 0"),
        Miss::Qos0Offline => {
            format!("{via} was disconnected, and QoS 0 messages are neither queued nor resent")
        }
        Miss::Qos0NotSaved => format!(
            "{broker} ended, and does not save the QoS 0 messages that are queued for {via}"
        ),
        Miss::Qos0Dropped => {
            format!("the cable of {via} lost the PUBLISH, and QoS 0 does not resend it")
        }
        Miss::BrokenHandshake => {
            format!("the connection of {via} broke during the handshake, which was not resumed")
        }
        Miss::ForgottenByRumqttd => format!(
            "the connection of {via} broke during the handshake, and rumqttd then forgets the message"
        ),
        Miss::NotResent => {
            format!("{via} got no acknowledgement from {broker}, and did not resend")
        }
        Miss::BeforeFirstConnection => format!("{via} had not made its first connection yet"),
        Miss::NoSubscription => format!("{via} had no subscription at {broker} at that time"),
        Miss::NotSubscribedAgain => format!("{via} had reconnected, and had not subscribed again"),
        Miss::NoPersistence => {
            format!("{broker} saved nothing to disk, and lost the session of {via} when it ended")
        }
        Miss::NotSavedYet => format!(
            "{broker} was killed or lost power before it had saved the session or the queue of \
             {via} (in mosquitto, see `autosave_interval`)"
        ),
        Miss::StateLost => format!("{broker} lost the session or the queue of {via}"),
        Miss::SessionEnded => format!("the session of {via} at {broker} ended first"),
        Miss::SetAside => format!("one machine of {broker} stepped down, and gave up its queue"),
        Miss::Dropped(DropReason::QueueFull) => format!("the queue for {via} at {broker} was full"),
        Miss::Dropped(DropReason::Expired) => {
            format!("the expiry interval passed in the queue for {via}")
        }
        Miss::Dropped(reason) => format!("dropped for {via} by {broker}, because {reason}"),
        Miss::Refused(Refusal::Reported(reason)) => {
            format!("refused by {broker}, because {reason}")
        }
        Miss::Refused(Refusal::Code(code)) => format!("refused by {broker} ({code})"),
        Miss::Refused(Refusal::Outdated) => format!("{broker} had a newer retained message"),
        Miss::Refused(Refusal::Repeated) => {
            format!("{broker} took the packet id for that of an earlier message")
        }
        Miss::RulesChanged => format!("the rules of {via} were changed meanwhile"),
        Miss::OtherAddress => format!("{via} sent it to another of its addresses"),
        Miss::SameId => "another client with the same id had taken over the session".to_owned(),
        Miss::NotSent => format!("{broker} did not send it to {via}"),
    }
}

fn repeat_text(repeat: Repeat, broker: &str, via: &str) -> String {
    match repeat {
        Repeat::Qos1Resend => {
            format!("a PUBACK did not arrive on the connection of {via}, and QoS 1 then resends")
        }
        Repeat::ByCable => format!("the cable of {via} repeated a PUBLISH"),
        Repeat::PublishedAgain => "the publisher sent it again as a new message".to_owned(),
        Repeat::ForgottenHandshake => {
            format!("after {via} reconnected, one end no longer knew the earlier handshake")
        }
        Repeat::TwoWays => format!("a second way leads through {broker}"),
        Repeat::OverlappingFilters => format!("two subscriptions of {via} match the topic"),
        Repeat::SentAgain => format!("{broker} sent it to {via} again"),
    }
}
