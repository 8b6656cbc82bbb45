//! The [account](crate::verdict::account) in reports: as lines of text, and as JSON.

use serde::{Serialize, Serializer};
use twinboard_messaging::text::{counted, visible};

use crate::verdict::account::{Account, Outcome, SubscriberAccount, SubscriberName};

/// A text has at most this many lines for each outcome. JSON has all.
const MAX_LINES: usize = 20;

/// Each line has a short word for its outcome, and a sentence.
pub(super) fn lines(account: &Account) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    for outcome in Outcome::ALL {
        let word = match outcome {
            Outcome::Missed => "missed",
            Outcome::Duplicated => "twice",
            Outcome::Unknown => "unknown",
            Outcome::OnItsWay => "pending",
            Outcome::RetainedAgain => "resent",
        };
        let all = account.exceptions(&[outcome]);
        let (first, rest) = all.split_at(all.len().min(MAX_LINES));
        for (subscriber, exception) in first {
            lines.push((word, visible(subscriber.sentence(exception))));
        }
        if !rest.is_empty() {
            let more = counted(rest.len(), "more line");
            lines.push((word, format!("… and {more}, which the JSON report has")));
        }
    }
    lines
}

#[derive(Serialize)]
struct SubscriberJson<'a> {
    /// `None` for a client without an id, and for the sum of earlier clients.
    subscriber: Option<&'a str>,
    broker: &'a str,
    should_get: u64,
    once: u64,
    duplicated: u64,
    retained_again: u64,
    on_its_way: u64,
    missed: u64,
    unknown: u64,
    causes: Vec<CauseJson>,
}

#[derive(Serialize)]
struct CauseJson {
    outcome: Outcome,
    messages: u64,
    extra_copies: u64,
    why: String,
}

impl<'a> SubscriberJson<'a> {
    fn of(account: &'a SubscriberAccount) -> Self {
        let causes = account.exceptions.iter().map(|exception| CauseJson {
            outcome: exception.outcome(),
            messages: exception.messages,
            extra_copies: exception.extra_copies + exception.retained_copies,
            why: exception.why(),
        });
        Self {
            subscriber: match &account.name {
                SubscriberName::Program(name) => Some(name.as_str()),
                SubscriberName::Client(id) | SubscriberName::Twin(id) => Some(id.as_str()),
                SubscriberName::Group(filter) => Some(filter.as_str()),
                SubscriberName::WithoutId | SubscriberName::Former => None,
            },
            broker: account.session.broker.name(),
            should_get: account.should_get(),
            once: account.once,
            duplicated: account.count(Outcome::Duplicated),
            retained_again: account.count(Outcome::RetainedAgain),
            on_its_way: account.count(Outcome::OnItsWay),
            missed: account.count(Outcome::Missed),
            unknown: account.count(Outcome::Unknown),
            causes: causes.collect(),
        }
    }
}

impl Serialize for Account {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.subscribers.iter().map(SubscriberJson::of))
    }
}
