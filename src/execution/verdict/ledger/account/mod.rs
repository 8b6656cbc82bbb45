//! Keeps the [`Account`]. An *item* is one message for one subscriber that should get it.
//!
//! ```text
//! SUBACK ---> interests --+
//!                         +--> reach ---> items ---> receipts: what has arrived, and how often
//! a client's PUBLISH -----+                  '-----> search: where the others are, or have ended
//! ```
//!
//! An item is *open* until its message arrives, or is found to be missed. Then it is *settled*, and
//! counted in its subscriber's account, which outlasts the message. A late arrival corrects a miss.
//! An item in the queue of an offline session is counted in the same way while it [rests](resting).
//! Only entries of the trace settle items, so a saved trace gives the same account. Nothing here
//! changes the verdict.

mod hop;
mod interests;
mod items;
mod reach;
mod receipts;
mod repeats;
mod resting;
mod search;
mod subscribers;
mod successors;
mod will_hop;
mod wills;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

pub(super) use self::items::SharedItems;
use twinboard_configuration::system::{self, NodeName};
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::broker::http::is_for_bridge;
use twinboard_messaging::mqtt::{Filter, Topic};
use twinboard_messaging::program::count::CountMessage;
use twinboard_messaging::program::fence::INTERNAL_TOPICS;

use self::items::{Attempt, Items};
use self::reach::Reaches;
use self::receipts::Arrival;
use self::resting::Resting;
use self::search::{Finding, Search};
use self::subscribers::{Login, Subscribers};
use super::{Ledger, MessageKey, SessionKey, Transit, is_brokers_own};
use crate::trace::{Endpoint, Entry, Event, PacketEvent};
use crate::verdict::LOST_AFTER;
use crate::verdict::account::{Account, Outcome, SubscriberId, Uncounted};
use crate::verdict::journey::{JourneyKey, Origin};

/// The ledger's part for the account.
#[derive(Debug, Clone, Default)]
pub(super) struct Book {
    subscribers: Subscribers,
    reaches: Reaches,
    items: Items,
    resting: Resting,
    /// The receipts of wills that were seen before the end of their owners' connections.
    early_wills: VecDeque<(SubscriberId, Arrival)>,
    /// The filters of programs whose interests an edit has suspended.
    suspended: BTreeMap<SubscriberId, Vec<Filter>>,
    uncounted: BTreeSet<Uncounted>,
    /// The newest message with the retain flag on each topic of each broker.
    retained: BTreeMap<(Topic, Endpoint), MessageKey>,
    published: u64,
    /// When a command has last ended each program and each broker.
    node_ends: BTreeMap<NodeName, Duration>,
    /// The time of the last entry that may have moved a message.
    last_activity: Duration,
    /// Whether no items are opened, because nobody will read the account.
    is_skipped: bool,
}

fn is_counted(topic: &Topic) -> bool {
    is_for_bridge(topic) || !(is_brokers_own(topic) || topic.as_str().starts_with(INTERNAL_TOPICS))
}

impl Ledger {
    /// Leaves all further messages out of the account. That saves time if only the verdict is read.
    pub(crate) fn skip_account(&mut self) {
        self.book.is_skipped = true;
    }

    /// Notes a message on this topic that was queued before the trace began.
    pub(super) fn note_earlier_message(&mut self, topic: &Topic) {
        if is_counted(topic) {
            self.book.uncounted.insert(Uncounted::Earlier);
        }
    }

    pub(crate) fn keeps_account(&self) -> bool {
        !self.book.is_skipped
    }

    /// The account now, while more packets may come.
    pub(crate) fn account(&self) -> Account {
        self.read_account(None)
    }

    /// The account at the end of a run. What the final verdict calls lost is missed.
    pub(super) fn concluded_account(&self, is_settled: bool) -> Account {
        let has_open_items = self.open_messages() > 0;
        self.read_account(has_open_items.then(|| Transit::of(self, !is_settled)))
    }

    fn read_account(&self, transit: Option<Transit<'_>>) -> Account {
        let mut accounts = self.book.subscribers.accounts();
        let mut unsettled = BTreeMap::new();
        let search = Search::new(self, transit);
        for key in self.book.items.open() {
            for (item, finding) in search.open_items(key, None) {
                let Some(account) = accounts.get_mut(&item.subscriber) else { continue };
                match finding {
                    Finding::Received => account.once += 1,
                    Finding::Cause(cause) => {
                        account.add(item.exception(&cause, key));
                        unsettled.insert((key, item.subscriber), cause);
                    }
                    Finding::NotCounted | Finding::Forbidden => {}
                }
            }
        }
        let subscribers = accounts.into_values().filter(|account| account.should_get() > 0);
        Account {
            published: self.book.published,
            subscribers: subscribers.collect(),
            uncounted: self.book.uncounted.clone(),
            unsettled: Arc::new(unsettled),
        }
    }

    /// How many messages have an open item.
    pub fn open_messages(&self) -> u32 {
        self.book.items.open().len().try_into().unwrap_or(u32::MAX)
    }

    /// Whether time alone may still turn an open item into a miss.
    pub(crate) fn is_account_undecided(&self) -> bool {
        self.open_messages() > 0 && self.now <= self.book.last_activity + LOST_AFTER
    }

    /// Prepares for an entry that the rest of the ledger has not seen yet.
    pub(super) fn prepare_account(&mut self, entry: &Entry) {
        self.follow_queues(&entry.event);
        // These change the state of sessions, from which the cause of an earlier miss is read.
        let is_change = entry.event.is_command()
            || matches!(entry.event, Event::Bridges(_) | Event::Missed { .. });
        if let Event::Cable { cable, .. } = &entry.event
            && let Some(id) = self.book.subscribers.of_program(&NodeName::new(cable.as_str()))
        {
            self.settle_items_of(id);
        } else if is_change || self.book.items.needs_pruning() {
            self.settle_all();
        }
        let is_traffic = matches!(&entry.event, Event::Packet(event)
            if event.packet().is_some_and(|packet| !packet.kind().is_ping()));
        if is_change || is_traffic {
            self.book.last_activity = self.now;
        }
        match &entry.event {
            Event::AccessLists(_) => self.book.reaches.invalidate(),
            Event::Node { node, action } => {
                self.follow_frozen_subscriber(node, *action);
                if matches!(
                    action,
                    system::Action::Stop | system::Action::Kill | system::Action::Restart
                ) {
                    self.book.node_ends.insert(node.clone(), entry.at);
                }
                if *action == system::Action::Stop {
                    self.board_left(node.as_str());
                }
            }
            Event::Broker { board, event } => self.note_closed_connection(board, event),
            Event::Power { board, on: false } => {
                self.book.node_ends.insert(NodeName::new(board.as_str()), entry.at);
                self.board_left(board.as_str());
            }
            _ => {}
        }
    }

    /// Follows a message that is new to its broker, and has its journey.
    pub(super) fn account_for_message(&mut self, key: MessageKey, entry: &Entry) {
        self.wake_items_of(key);
        let Some(message) = self.messages.get(key) else { return };
        if message.retain {
            self.book.retained.insert((message.topic.clone(), message.broker.clone()), key);
        }
        if message.parent.is_none() {
            self.open_items(&message.publisher_key(), &message.topic.clone(), entry);
        }
    }

    /// Opens an item for each subscriber that should get a message, if the PUBLISH in this entry
    /// begins its journey. It need not have reached its broker, where it has this topic.
    pub(super) fn open_items(&mut self, publisher: &SessionKey, topic: &Topic, entry: &Entry) {
        if self.book.is_skipped {
            return;
        }
        let Some(record) = self.journeys.log().records.get(entry.number) else { return };
        let Some((event, publish)) = entry.publish() else { return };
        let is_from_client = matches!(record.origin, Origin::Client(_));
        // A bridge brings new messages from an external broker, but also old retained ones.
        let is_from_outside = record.origin == Origin::Broker
            && !publish.retain
            && (event.sender().as_board().is_none() || self.system.is_remote(event.sender()));
        if !(is_from_client || is_from_outside) || !is_counted(topic) {
            return;
        }
        self.resume_forgotten_interests();
        let reach = self.reach(publisher, topic);
        // An edited program publishes its state, and does not need that back.
        let others = self.book.suspended.iter().filter(|(id, _)| {
            self.book.subscribers.get(**id).is_some_and(|it| it.account.session != *publisher)
        });
        let mut suspended = others.flat_map(|(_, filters)| filters);
        if suspended.any(|filter| reach.stops.iter().any(|stop| filter.matches(&stop.topic))) {
            self.book.uncounted.insert(Uncounted::DuringEdit);
        }
        let is_allowed = self.may(publisher, Action::Write, topic);
        // `may` ignores the ACL with which a native broker has started, because that broker reports
        // what it refuses. The report comes too late for the count.
        let login = self.tracker().connection(event.connection.number).map(Login::of);
        let counts_as_published =
            is_from_client && self.acl_allows(publisher, login.as_ref(), Action::Write, topic);
        let content = (publish.payload.clone(), topic.clone());
        // The numbers of a test publisher are unique, so an equal one is another attempt.
        let earlier = self.book.items.last_with(&content).filter(|key| {
            CountMessage::parse(&publish.payload).is_ok() || self.was_never_accepted(*key, event)
        });
        let Book { items, subscribers, published, .. } = &mut self.book;
        let journey = JourneyKey(entry.number);
        let attempt = Attempt { journey, publisher: publisher.clone(), reach: Arc::clone(&reach) };
        let key = items.add_attempt(attempt, content, earlier);
        if key != journey {
            items.wake(key, None, subscribers);
        }
        *published += u64::from(counts_as_published && key == journey);
        if !is_allowed {
            return;
        }
        for target in &reach.targets {
            if target.ignores.as_ref() != Some(publisher) {
                items.add(key, target.subscriber, &reach.stops[target.stop].topic);
            }
        }
    }

    /// Whether the sender of a PUBLISH has tried an equal message in an earlier session, and no
    /// broker has accepted that.
    fn was_never_accepted(&self, key: JourneyKey, publish: &PacketEvent) -> bool {
        let connection = self.tracker().connection(publish.connection.number);
        let Some(connection) = connection.filter(|it| !it.may_be_resumed()) else { return false };
        let attempt = self.book.items.get(key).and_then(|message| message.attempts.last());
        let Some(Attempt { journey: JourneyKey(first), publisher, .. }) = attempt else {
            return false;
        };
        let first = *first;
        let Some(record) = self.journeys.log().records.get(first) else { return false };
        let mut messages = record.messages.iter().filter_map(|key| self.messages.get(*key));
        if messages.any(|message| {
            message.promised || message.number.is_some() || message.packet_id.is_none()
        }) {
            return false;
        }

        let Some((event, tried)) = self.entries.get(first).and_then(|entry| entry.publish()) else {
            return false;
        };
        // A frozen broker does not notice that its client has left.
        let has_left = self.protocol.is_frozen(event.receiver().name())
            || self.find_session(publisher).is_none_or(|it| !it.persistent && !it.is_online());
        // A client without an id gets a new one with each connection.
        let may_have_returned = connection.connect.client_id.as_str().is_empty() && has_left;
        (event.sender() == publish.sender() || may_have_returned)
            && event.connection.number != publish.connection.number
            && tried.packet_id.is_some()
    }

    /// Settles what can be known only as long as the ledger has this message.
    pub(super) fn close_account_of(&mut self, key: MessageKey) {
        self.wake_items_of(key);
        let journey = self.journeys.log().of_message.get(key.0);
        if let Some(first) = journey.map(|journey| self.book.items.key_of(*journey))
            && self.book.items.is_open(first)
        {
            self.settle(&[first], None);
        }
        if let Some(message) = self.messages.get(key)
            && message.retain
        {
            let place = (message.topic.clone(), message.broker.clone());
            if self.book.retained.get(&place) == Some(&key) {
                self.book.retained.remove(&place);
            }
        }
    }

    fn settle_all(&mut self) {
        self.settle(&self.book.items.open().collect::<Vec<_>>(), None);
        let records = &self.journeys.log().records;
        self.book.items.prune(|journey| records.get(journey.0).is_some());
    }

    /// Settles what depends on the connection of one subscriber: its own items, and all those of
    /// the messages that it has published.
    fn settle_items_of(&mut self, id: SubscriberId) {
        let Book { items, subscribers, .. } = &self.book;
        let Some(subscriber) = subscribers.get(id) else { return };
        let (published, others): (Vec<_>, Vec<_>) = items.open().partition(|key| {
            let mut attempts = items.get(*key).into_iter().flat_map(|message| &message.attempts);
            attempts.any(|attempt| attempt.publisher == subscriber.account.session)
        });
        self.settle(&published, None);
        self.settle(&others, Some(id));
    }

    /// Settles those items of these messages that cannot change any more, except by an arrival.
    /// With `only`, that concerns the items of one subscriber.
    fn settle(&mut self, keys: &[JourneyKey], only: Option<SubscriberId>) {
        let search = Search::new(self, None);
        let mut found = Vec::new();
        for key in keys {
            let is_unknowable = !self.saw_all_packets() || search.is_forgotten(*key);
            for (item, finding) in search.open_items(*key, only) {
                let is_final = match &finding {
                    Finding::Received | Finding::Forbidden => true,
                    Finding::Cause(cause) => cause.reason.outcome() == Outcome::Missed,
                    Finding::NotCounted => false,
                };
                if is_final || is_unknowable {
                    found.push((*key, item.clone(), finding));
                }
            }
        }
        drop(search);
        let Book { items, subscribers, .. } = &mut self.book;
        for (key, mut item, finding) in found {
            match finding {
                Finding::Received => item.has_arrived = true,
                Finding::Cause(cause) => item.cause = Some(Arc::new(cause)),
                Finding::NotCounted | Finding::Forbidden => {
                    items.withdraw(key, |other| *other == item);
                    continue;
                }
            }
            items.replace(key, item, subscribers);
        }
    }

    /// For tests: the number of messages that the account still holds.
    pub fn messages_in_account(&self) -> usize {
        self.book.items.since(JourneyKey(0)).count()
    }

    /// For tests: each item that counts: its session, its content, and its cause unless it has arrived once.
    pub fn items(
        &self,
    ) -> Vec<(SessionKey, super::session::Content, Option<crate::verdict::account::HopCause>)> {
        let search = Search::new(self, None);
        let journeys = self.journeys();
        let mut all = Vec::new();
        for (key, message) in self.book.items.since(JourneyKey(0)) {
            let Some(payload) = journeys.payload(key) else { continue };
            let open = search.open_items(key, None).filter_map(|(item, finding)| match finding {
                Finding::Received => Some((item, None)),
                Finding::Cause(cause) => Some((item, Some(cause))),
                Finding::NotCounted | Finding::Forbidden => None,
            });
            let settled = message.items.iter().filter(|item| !item.is_open());
            for (item, cause) in
                open.chain(settled.map(|item| (item, item.cause.as_deref().cloned())))
            {
                let subscriber = self.book.subscribers.get(item.subscriber).expect("few have left");
                all.push((
                    subscriber.account.session.clone(),
                    (item.topic.clone(), payload.clone()),
                    cause,
                ));
            }
        }
        all
    }
}
