//! The *account* says what each subscriber got, whether or not MQTT has promised it.
//!
//! A subscriber *should get* a message if it had subscribed when the message was published, and the
//! rules and ACLs of that moment would carry the message to it with everything running and
//! connected. QoS and sessions decide only the cause of a miss. Each such message has arrived once,
//! or has one [`Outcome`].
//!
//! These are plain values for windows and reports. The ledger fills them (`ledger/account`).

mod cause;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use self::cause::{Doubt, HopCause, Miss, NotQueued, Outcome, Reason, Repeat, Via, Wait};
use twinboard_configuration::system::NodeName;
use twinboard_messaging::mqtt::{ClientId, Filter};

use super::journey::JourneyKey;
use super::tracker::SessionKey;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Account {
    /// How many different messages clients have published, with the wills that are counted, and
    /// without those that an ACL forbids.
    pub published: u64,
    /// Those that should get at least one message, in the order of their first subscriptions.
    pub subscribers: Vec<SubscriberAccount>,
    /// The kinds of messages in this run of which the account says nothing.
    pub uncounted: BTreeSet<Uncounted>,
    /// The present causes of those messages whose outcomes the ledger has not stored yet.
    pub(super) unsettled: Arc<BTreeMap<(JourneyKey, SubscriberId), HopCause>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Uncounted {
    /// They were queued before the run began.
    Earlier,
    /// They are for subscriptions from before the run, which their broker does not report.
    EarlierSession,
    /// They were published before a bridge got the rule or the address that leads to a subscriber.
    BeforeRule,
    /// They were published between two connections of what may be one client without an id.
    WithoutId,
    /// The trace does not show whether or when their broker has published them.
    Wills,
    /// They were published while an edit made their subscriber connect again.
    DuringEdit,
}

/// Stays the same when a subscriber restarts, or moves to another broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SubscriberId(pub u64);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriberAccount {
    pub id: SubscriberId,
    pub name: SubscriberName,
    /// Its last session.
    pub session: SessionKey,
    /// How many messages it got exactly once.
    pub once: u64,
    /// All other messages that it should get.
    pub exceptions: Vec<Exception>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SubscriberName {
    Program(NodeName),
    Client(ClientId),
    /// A client that has the id of a built-in program, while that runs.
    Twin(ClientId),
    WithoutId,
    /// All members of a shared subscription.
    Group(Filter),
    /// The sum of clients that have left long ago.
    Former,
}

/// The messages that a subscriber has not got exactly once, for one cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exception {
    pub cause: HopCause,
    pub messages: u64,
    /// How many duplicates have arrived besides the first of each message.
    pub extra_copies: u64,
    /// How many retained copies bridges have brought besides those.
    pub retained_copies: u64,
    /// The newest message that has had this cause.
    pub example: JourneyKey,
}

/// How often one subscriber has got one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receipts {
    pub subscriber: SubscriberId,
    pub live: u64,
    /// The retained copies that came in its place, or that bridges have brought besides.
    pub retained: u64,
}

impl Exception {
    pub fn outcome(&self) -> Outcome {
        self.cause.reason.outcome()
    }

    /// Whether the subscriber has missed them by leaving properly. That is listed, but is not a warning.
    pub fn is_voluntary(&self) -> bool {
        self.cause.reason == Reason::Miss(Miss::Left)
    }
}

impl SubscriberAccount {
    pub(crate) fn should_get(&self) -> u64 {
        self.once + self.exceptions.iter().map(|exception| exception.messages).sum::<u64>()
    }

    pub fn count(&self, outcome: Outcome) -> u64 {
        let fitting = self.exceptions.iter().filter(|exception| exception.outcome() == outcome);
        fitting.map(|exception| exception.messages).sum()
    }

    pub fn is_program(&self, name: &NodeName) -> bool {
        matches!(&self.name, SubscriberName::Program(own) if own == name)
    }

    pub(super) fn is_group(&self) -> bool {
        matches!(self.name, SubscriberName::Group(_))
    }

    pub(super) fn add(&mut self, more: Exception) {
        match self.exceptions.binary_search_by(|known| known.cause.cmp(&more.cause)) {
            Ok(index) => {
                let known = &mut self.exceptions[index];
                known.messages += more.messages;
                known.extra_copies += more.extra_copies;
                known.retained_copies += more.retained_copies;
                known.example = known.example.max(more.example);
            }
            Err(index) => self.exceptions.insert(index, more),
        }
    }

    pub(super) fn subtract(&mut self, fewer: &Exception) {
        if let Some(known) = self.exceptions.iter_mut().find(|known| known.cause == fewer.cause) {
            known.messages = known.messages.saturating_sub(fewer.messages);
            known.extra_copies = known.extra_copies.saturating_sub(fewer.extra_copies);
            known.retained_copies = known.retained_copies.saturating_sub(fewer.retained_copies);
        }
        self.exceptions.retain(|known| known.messages > 0);
    }
}

impl Account {
    /// The sum over all subscribers: a message that two of them have missed counts twice.
    pub fn count(&self, outcome: Outcome) -> u64 {
        self.subscribers.iter().map(|subscriber| subscriber.count(outcome)).sum()
    }

    /// The exceptions with these outcomes, in the order of `outcomes`.
    pub fn exceptions(&self, outcomes: &[Outcome]) -> Vec<(&SubscriberAccount, &Exception)> {
        let mut found = Vec::new();
        for outcome in outcomes {
            for subscriber in &self.subscribers {
                let fitting = subscriber.exceptions.iter().filter(|one| one.outcome() == *outcome);
                found.extend(fitting.map(|exception| (subscriber, exception)));
            }
        }
        found
    }

    /// Whether it speaks for the messages of all hops, so that a report needs no counts of those.
    pub(crate) fn covers_all_hops(&self) -> bool {
        !self.subscribers.is_empty() && !self.uncounted.contains(&Uncounted::Earlier)
    }

    pub fn has_reason(&self, reason: Reason) -> bool {
        let mut all = self.subscribers.iter().flat_map(|subscriber| &subscriber.exceptions);
        all.any(|exception| exception.cause.reason == reason)
    }

    /// The part of the account that concerns the chosen subscribers.
    #[must_use]
    pub fn of(&self, is_chosen: impl Fn(&SubscriberAccount) -> bool) -> Self {
        let chosen = self.subscribers.iter().filter(|subscriber| is_chosen(subscriber));
        Self {
            published: self.published,
            subscribers: chosen.cloned().collect(),
            uncounted: self.uncounted.clone(),
            unsettled: Arc::clone(&self.unsettled),
        }
    }

    /// The part that concerns the subscribers for which a warning is due.
    #[must_use]
    pub fn warnings(&self) -> Self {
        let is_warning =
            |it: &Exception| Outcome::WARNINGS.contains(&it.outcome()) && !it.is_voluntary();
        self.of(|subscriber| subscriber.exceptions.iter().any(is_warning))
    }

    /// What has happened since an earlier account of the same run. Messages that were on their way
    /// then still count.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut rest = self.clone();
        rest.published = self.published.saturating_sub(earlier.published);
        for before in &earlier.subscribers {
            let found = rest.subscribers.binary_search_by_key(&before.id, |known| known.id);
            let Ok(index) = found else { continue };
            let subscriber = &mut rest.subscribers[index];
            subscriber.once = subscriber.once.saturating_sub(before.once);
            for exception in &before.exceptions {
                if exception.outcome() != Outcome::OnItsWay {
                    subscriber.subtract(exception);
                }
            }
        }
        rest
    }
}
