//! Stores the [items](super) of the messages that the ledger remembers, and keeps the accounts of
//! their subscribers in step with them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::{SmallVec, smallvec};
use twinboard_messaging::mqtt::Topic;

use super::reach::MessageReach;
use super::subscribers::Subscribers;

use crate::verdict::account::{Account, Exception, HopCause, Reason, Receipts, SubscriberId, Wait};
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::Ledger;
use crate::verdict::shared_map::SharedMap;
use crate::verdict::tracker::SessionKey;

/// At least this many messages are added between two prunings.
const MIN_ROOM: usize = 64;
/// A message that is published more often, or has a larger payload, counts as a new one each time.
const MAX_ATTEMPTS: usize = 100;
const MAX_PAYLOAD_BYTES: usize = 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct Items {
    /// The key of a message is the journey of its first attempt.
    messages: SharedMap<Arc<Published>>,
    /// The messages that have open items, each with their number.
    open: BTreeMap<JourneyKey, usize>,
    /// The newest message with each payload and topic.
    by_content: BTreeMap<(Bytes, Topic), JourneyKey>,
    /// The message of each attempt but the first.
    later_attempts: BTreeMap<JourneyKey, JourneyKey>,
    /// The sizes of `open` and of `messages` after they were last pruned.
    pruned_open: usize,
    pruned_messages: usize,
}

/// One message as its subscribers see it.
#[derive(Debug, Clone)]
pub(super) struct Published {
    /// A publisher without a session publishes an unacknowledged message anew. That is a new
    /// message for MQTT, but not for a subscriber.
    pub attempts: SmallVec<[Attempt; 1]>,
    /// They are sorted by subscriber and topic.
    pub items: Vec<Item>,
}

#[derive(Debug, Clone)]
pub(super) struct Attempt {
    pub journey: JourneyKey,
    pub publisher: SessionKey,
    pub reach: Arc<MessageReach>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Item {
    pub subscriber: SubscriberId,
    /// The topic at the subscriber's broker. Bridges can bring one message under two topics.
    pub topic: Topic,
    /// See [`Gap::is_voluntary`](super::subscribers::Gap::is_voluntary).
    pub is_in_voluntary_gap: bool,
    pub has_arrived: bool,
    /// Whether it has arrived other than as a retained copy.
    pub has_arrived_live: bool,
    /// Whether a retained copy has arrived first.
    pub began_retained: bool,
    /// The hop of that copy, if a bridge has sent it. It is a repeat once the message itself arrives.
    pub early_copy: Option<Arc<HopCause>>,
    pub extra_copies: u64,
    pub retained_copies: u64,
    /// Why it has not arrived, or has arrived again.
    pub cause: Option<Arc<HopCause>>,
}

impl Item {
    pub(super) fn is_open(&self) -> bool {
        !self.has_arrived && self.cause.is_none()
    }

    fn is_resting(&self) -> bool {
        self.cause.as_ref().is_some_and(|cause| cause.reason == Reason::Wait(Wait::Queued))
    }

    /// What the account counts for this item, if it has this cause.
    pub(super) fn exception(&self, cause: &HopCause, example: JourneyKey) -> Exception {
        let Self { extra_copies, retained_copies, .. } = *self;
        Exception { cause: cause.clone(), messages: 1, extra_copies, retained_copies, example }
    }
}

impl Published {
    fn position(&self, subscriber: SubscriberId, topic: &Topic) -> Result<usize, usize> {
        self.items.binary_search_by(|item| (item.subscriber, &item.topic).cmp(&(subscriber, topic)))
    }

    /// The indexes of all items, or of those of `only` one subscriber.
    pub(super) fn range_of(&self, only: Option<SubscriberId>) -> Range<usize> {
        let Some(id) = only else { return 0..self.items.len() };
        self.items.partition_point(|item| item.subscriber < id)
            ..self.items.partition_point(|item| item.subscriber <= id)
    }

    /// Whether it has an open item for this subscriber.
    pub(super) fn is_awaited_by(&self, id: SubscriberId) -> bool {
        self.items[self.range_of(Some(id))].iter().any(Item::is_open)
    }

    pub(super) fn item(&self, subscriber: SubscriberId, topic: &Topic) -> Option<&Item> {
        self.items.get(self.position(subscriber, topic).ok()?)
    }
}

/// A cheap copy of all items, for a snapshot.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct SharedItems(SharedMap<Arc<Published>>);

impl SharedItems {
    pub(in crate::verdict::ledger) fn of(ledger: &Ledger) -> Self {
        Self(ledger.book.items.messages.clone())
    }

    /// Why subscribers have not got a message exactly once. `account` has that for open items.
    pub(in crate::verdict::ledger) fn causes<'a>(
        &'a self,
        key: JourneyKey,
        account: &'a Account,
    ) -> impl Iterator<Item = (SubscriberId, &'a HopCause)> {
        let items = self.0.get(key.0).into_iter().flat_map(|message| &message.items);
        items.filter_map(move |item| {
            let cause = if item.is_open() {
                account.unsettled.get(&(key, item.subscriber))
            } else {
                item.cause.as_deref()
            };
            Some((item.subscriber, cause?))
        })
    }

    pub(in crate::verdict::ledger) fn receipts(&self, key: JourneyKey) -> Vec<Receipts> {
        let items = self.0.get(key.0).into_iter().flat_map(|message| &message.items);
        let receipts = items.map(|item| Receipts {
            subscriber: item.subscriber,
            live: u64::from(item.has_arrived_live || item.has_arrived && !item.began_retained)
                + item.extra_copies,
            retained: u64::from(item.began_retained) + item.retained_copies,
        });
        receipts.collect()
    }
}

impl Items {
    pub(super) fn get(&self, key: JourneyKey) -> Option<&Published> {
        self.messages.get(key.0).map(Arc::as_ref)
    }

    /// The message to which a journey belongs.
    pub(super) fn key_of(&self, journey: JourneyKey) -> JourneyKey {
        self.later_attempts.get(&journey).copied().unwrap_or(journey)
    }

    pub(super) fn since(
        &self,
        first: JourneyKey,
    ) -> impl Iterator<Item = (JourneyKey, &Published)> {
        self.messages.since(first.0).map(|(key, message)| (JourneyKey(key), message.as_ref()))
    }

    /// The messages that have an open item, oldest first.
    pub(super) fn open(&self) -> impl ExactSizeIterator<Item = JourneyKey> {
        self.open.keys().copied()
    }

    /// The messages with an open item that began with these entries.
    pub(super) fn open_among(&self, entries: Range<u64>) -> impl Iterator<Item = JourneyKey> {
        let later = self.open.range(JourneyKey(entries.start)..).map(|(key, _)| *key);
        later.take_while(move |key| key.0 < entries.end)
    }

    pub(super) fn is_open(&self, key: JourneyKey) -> bool {
        self.open.contains_key(&key)
    }

    /// The newest message with this payload and topic, if it has room for another attempt.
    pub(super) fn last_with(&self, content: &(Bytes, Topic)) -> Option<JourneyKey> {
        let key = *self.by_content.get(content)?;
        if self.get(key)?.attempts.len() < MAX_ATTEMPTS { Some(key) } else { None }
    }

    /// Adds an attempt to the `earlier` message, or else a new message. Returns the message's key.
    pub(super) fn add_attempt(
        &mut self,
        attempt: Attempt,
        content: (Bytes, Topic),
        earlier: Option<JourneyKey>,
    ) -> JourneyKey {
        let journey = attempt.journey;
        if let Some(key) = earlier
            && let Some(message) = self.messages.get_mut(key.0)
        {
            Arc::make_mut(message).attempts.push(attempt);
            self.later_attempts.insert(journey, key);
            return key;
        }
        if content.0.len() <= MAX_PAYLOAD_BYTES {
            self.by_content.insert(content, journey);
        }
        let items = Vec::with_capacity(attempt.reach.targets.len());
        self.messages
            .insert(journey.0, Arc::new(Published { attempts: smallvec![attempt], items }));
        journey
    }

    /// Adds the same attempt with another reach.
    pub(super) fn add_way(&mut self, key: JourneyKey, attempt: Attempt) {
        if let Some(message) = self.messages.get_mut(key.0).map(Arc::make_mut) {
            message.attempts.truncate(MAX_ATTEMPTS);
            message.attempts.push(attempt);
        }
    }

    /// Adds an open item, unless the message has one for this subscriber and topic.
    pub(super) fn add(
        &mut self,
        key: JourneyKey,
        subscriber: SubscriberId,
        topic: &Topic,
    ) -> Option<&mut Item> {
        let message = self.messages.get_mut(key.0).map(Arc::make_mut)?;
        let index = message.position(subscriber, topic).err()?;
        let item = Item {
            subscriber,
            topic: topic.clone(),
            is_in_voluntary_gap: false,
            has_arrived: false,
            has_arrived_live: false,
            began_retained: false,
            early_copy: None,
            extra_copies: 0,
            retained_copies: 0,
            cause: None,
        };
        message.items.insert(index, item);
        *self.open.entry(key).or_default() += 1;
        message.items.get_mut(index)
    }

    /// Replaces an item with its new, settled state.
    pub(super) fn replace(&mut self, key: JourneyKey, new: Item, subscribers: &mut Subscribers) {
        let Some(message) = self.messages.get_mut(key.0).map(Arc::make_mut) else { return };
        let Ok(index) = message.position(new.subscriber, &new.topic) else { return };
        if let Some(subscriber) = subscribers.get_mut(new.subscriber) {
            let account = &mut subscriber.account;
            let old = &message.items[index];
            match &old.cause {
                Some(cause) => account.subtract(&old.exception(cause, key)),
                None => account.once -= u64::from(old.has_arrived),
            }
            match &new.cause {
                Some(cause) => account.add(new.exception(cause, key)),
                None => account.once += 1,
            }
        }
        let old = std::mem::replace(&mut message.items[index], new);
        self.count_closed(key, usize::from(old.is_open()));
    }

    /// Opens the resting items of a message again: all, or those of one subscriber. Returns whether
    /// there were any.
    pub(super) fn wake(
        &mut self,
        key: JourneyKey,
        only: Option<SubscriberId>,
        subscribers: &mut Subscribers,
    ) -> bool {
        let Some(message) = self.messages.get_mut(key.0).map(Arc::make_mut) else { return false };
        let chosen = message.range_of(only);
        let mut has_woken = false;
        for item in message.items[chosen].iter_mut().filter(|item| item.is_resting()) {
            if let Some(cause) = item.cause.take()
                && let Some(subscriber) = subscribers.get_mut(item.subscriber)
            {
                subscriber.account.subtract(&item.exception(&cause, key));
            }
            *self.open.entry(key).or_default() += 1;
            has_woken = true;
        }
        has_woken
    }

    /// Removes the chosen open items of a message.
    pub(super) fn withdraw(&mut self, key: JourneyKey, is_chosen: impl Fn(&Item) -> bool) {
        let Some(message) = self.messages.get_mut(key.0).map(Arc::make_mut) else { return };
        let withdrawn = message.items.extract_if(.., |it| it.is_open() && is_chosen(it)).count();
        self.count_closed(key, withdrawn);
    }

    /// Notes that this many items of a message are no longer open.
    fn count_closed(&mut self, key: JourneyKey, closed: usize) {
        let Some(open) = self.open.get_mut(&key) else { return };
        *open -= closed;
        if *open == 0 {
            self.open.remove(&key);
        }
    }

    /// Whether enough has been added to pay for a visit of all open items.
    pub(super) fn needs_pruning(&self) -> bool {
        self.open.len() > 2 * self.pruned_open + MIN_ROOM || self.has_grown()
    }

    fn has_grown(&self) -> bool {
        self.messages.len() > self.pruned_messages + self.pruned_messages / 2 + MIN_ROOM
    }

    /// Removes the messages of which no journey is remembered. Their items must be settled.
    pub(super) fn prune(&mut self, is_remembered: impl Fn(JourneyKey) -> bool) {
        self.pruned_open = self.open.len();
        if !self.has_grown() {
            return;
        }
        let forgotten = self.since(JourneyKey(0)).filter(|(_, message)| {
            !message.attempts.iter().any(|attempt| is_remembered(attempt.journey))
        });
        let forgotten: Vec<_> = forgotten.map(|(key, _)| key).collect();
        for key in &forgotten {
            self.messages.remove(key.0);
        }
        self.by_content.retain(|_, key| forgotten.binary_search(key).is_err());
        self.later_attempts.retain(|_, key| forgotten.binary_search(key).is_err());
        self.pruned_messages = self.messages.len();
    }
}
