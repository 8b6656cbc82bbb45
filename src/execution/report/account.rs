//! The [account](crate::verdict::account) in reports: as lines of text, and as JSON.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use twinboard_messaging::text::{counted, joined, visible};

use crate::verdict::account::{
    Account, Exception, HopCause, Outcome, SubscriberAccount, SubscriberId, SubscriberName,
};
use crate::world::Snapshot;
use crate::world::reading::miss_text;

/// A text has at most this many statements for each outcome. JSON has all.
const MAX_STATEMENTS: usize = 20;

/// What the last snapshot of a run knows about each miss besides the account: the statement, and the
/// sentences that follow the cause.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MissTexts(BTreeMap<(SubscriberId, HopCause), (String, Vec<String>)>);

impl MissTexts {
    pub(super) fn of(snapshot: &Snapshot) -> Self {
        let misses = snapshot.lab.account.exceptions(&[Outcome::Missed]);
        let texts = misses.into_iter().take(MAX_STATEMENTS).map(|(subscriber, miss)| {
            let statement = miss_text::statement(&snapshot.system, subscriber, miss);
            let details =
                miss_text::details(snapshot, subscriber, miss, |name| format!("`{name}`"));
            ((subscriber.id, miss.cause.clone()), (statement, details))
        });
        Self(texts.collect())
    }

    fn get(&self, subscriber: &SubscriberAccount, exception: &Exception) -> (String, Vec<String>) {
        let known = self.0.get(&(subscriber.id, exception.cause.clone())).cloned();
        known.unwrap_or_else(|| (subscriber.statement(exception), Vec::new()))
    }
}

/// A line for each cause. It has a short word for the outcome, and a text that names the subscribers.
pub(super) fn lines(account: &Account, misses: &MissTexts) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    for outcome in Outcome::ALL {
        let word = match outcome {
            Outcome::Missed => "missed",
            Outcome::Duplicated => "twice",
            Outcome::Unknown => "unknown",
            Outcome::OnItsWay => "pending",
            Outcome::RetainedAgain => "resent",
        };
        let mut all = account.exceptions(&[outcome]);
        let left_out = all.split_off(all.len().min(MAX_STATEMENTS));
        while let Some(why) = all.first().map(|(_, exception)| exception.why()) {
            let alike = all.extract_if(.., |(_, exception)| exception.why() == why);
            let (statements, mut details): (Vec<_>, Vec<_>) =
                alike.map(|(subscriber, exception)| misses.get(subscriber, exception)).unzip();
            // A detail must hold for each subscriber of the line.
            let mut common = details.pop().unwrap_or_default();
            common.retain(|detail| details.iter().all(|others| others.contains(detail)));
            common.insert(0, format!("{}: {why}", joined(statements, "and")));
            lines.push((word, visible(common.join(". "))));
        }
        if !left_out.is_empty() {
            let more = counted(left_out.len(), "more line");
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
