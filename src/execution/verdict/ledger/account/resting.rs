//! Lets the queues of offline sessions *rest*, so that no reading searches them again.
//!
//! A resting item is counted in its subscriber's account, like a settled one. It is *woken*, and
//! so is open again, when its session connects or ends, or when a broker or the system changes.
//! The verdict skips resting [messages](crate::verdict::ledger::message) for as long.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::HostName;
use twinboard_messaging::mqtt::QoS;

use super::Book;
use super::items::Item;
use super::search::{Finding, Search};
use crate::trace::{Endpoint, Event};
use crate::verdict::account::{HopCause, Reason, SubscriberId, Via, Wait};
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::{DeliveryStatus, Ledger, MessageKey, SessionKey};

/// An item is examined when it has been open for this time. Most have arrived by then.
const REST_AFTER: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Default)]
pub(super) struct Resting {
    /// The messages in each session's queue, for each subscriber that waits for them.
    queues: BTreeMap<(SessionKey, SubscriberId), Vec<JourneyKey>>,
    /// The next examination is due at this time, and covers the messages of these entries.
    due: Duration,
    unexamined: std::ops::Range<u64>,
}

impl Ledger {
    /// Lets items rest, or wakes them, before the ledger follows this event.
    pub(super) fn follow_queues(&mut self, event: &Event) {
        let may_change_queues = match event {
            Event::Node { node, .. } => {
                let broker = self.broker_of(&Endpoint::Board(HostName::new(node.as_str())));
                self.brokers.get(&broker).is_some()
            }
            Event::Packet(_)
            | Event::Broker { .. }
            | Event::Program { .. }
            | Event::ConnectionEnded { .. }
            | Event::Cable { .. }
            | Event::EngineSays { .. }
            | Event::Note(_)
            | Event::Fact(_) => false,
            _ => true,
        };
        if may_change_queues {
            self.wake_all_queues();
        } else if self.now >= self.book.resting.due {
            self.rest_items();
        }
    }

    /// The sessions that have a connection, or are making one.
    fn connected_sessions(&self) -> BTreeSet<&SessionKey> {
        let connections = self.tracker().connections();
        connections.flat_map(|it| it.bridge.iter().chain([&it.session])).map(Arc::as_ref).collect()
    }

    fn rest_items(&mut self) {
        let resting = &mut self.book.resting;
        let next = resting.unexamined.end..self.entries.last_number();
        let entries = std::mem::replace(&mut resting.unexamined, next);
        resting.due = self.now + REST_AFTER;
        let keys: Vec<_> = self.book.items.open_among(entries).collect();
        if keys.is_empty() {
            return;
        }
        let connected = self.connected_sessions();
        let search = Search::new(self, None);
        let mut found = Vec::new();
        for key in keys {
            for (item, finding) in search.open_items(key, None) {
                if let Finding::Cause(cause) = finding
                    && let Some(queue) = self.only_queue_of(key, item, &cause)
                    && !connected.contains(queue)
                {
                    let item = Item { cause: Some(Arc::new(cause)), ..item.clone() };
                    found.push((queue.clone(), key, item));
                }
            }
        }
        drop(search);
        let Book { items, subscribers, resting, .. } = &mut self.book;
        for (queue, key, item) in found {
            resting.queues.entry((queue, item.subscriber)).or_default().push(key);
            items.replace(key, item, subscribers);
        }
    }

    /// The session for which an item is queued, if nothing else decides what becomes of it.
    fn only_queue_of(&self, key: JourneyKey, item: &Item, cause: &HopCause) -> Option<&SessionKey> {
        let [attempt] = &self.book.items.get(key)?.attempts[..] else { return None };
        let record = self.journeys.log().records.get(key.0)?;
        let mut messages = record.messages.iter().filter_map(|key| self.messages.get(*key));
        let is_steady = cause.reason == Reason::Wait(Wait::Queued)
            && record.will.is_none()
            && messages.all(|message| {
                let is_handed_over = match message.qos_on_arrival() {
                    QoS::AtMostOnce => true,
                    QoS::AtLeastOnce => message.promised,
                    QoS::ExactlyOnce => message.has_pubrel(),
                };
                is_handed_over && message.expires_at.is_none()
            });
        if !is_steady {
            return None;
        }
        let subscriber = self.book.subscribers.get(item.subscriber)?;
        let own = &subscriber.account.session;
        let stops = &attempt.reach.stops;
        if cause.via == Via::Subscriber {
            // Any member of a group can take the message.
            (own.broker == cause.broker && !subscriber.account.is_group()).then_some(own)
        } else if stops.iter().all(|stop| stop.legs.len() <= 1) {
            let mut legs = stops.iter().flat_map(|stop| &stop.legs);
            let leg = legs.find(|leg| leg.via == cause.via && leg.session.broker == cause.broker);
            Some(&leg?.session)
        } else {
            None
        }
    }

    /// Spares the next verdicts the messages that only wait for offline sessions.
    pub(crate) fn rest_messages(&mut self) {
        // A delivery to these can stop waiting without a new connection.
        let mut connecting = self.connected_sessions();
        connecting.retain(|key| self.is_diverged(&key.broker) || !self.is_online(key));
        let mut sessions = Vec::new();
        let resting = self.messages.awake().filter_map(|message| {
            let mut deliveries = 0;
            for (delivery, status) in self.statuses(message, &mut sessions) {
                let rests = status == DeliveryStatus::Waiting
                    && message.expires_at.is_none()
                    && !connecting.contains(&delivery.to);
                if !rests {
                    return None;
                }
                deliveries += usize::from(!self.is_beyond_queue_limit(message, delivery));
            }
            Some((message.key, deliveries))
        });
        for (key, deliveries) in resting.collect::<Vec<_>>() {
            self.messages.rest(key, deliveries);
        }
    }

    /// Tests also call it, to compare a reading with the full search.
    pub fn wake_all_queues(&mut self) {
        self.messages.wake_all();
        self.wake_items(|_, _| true);
        self.examine_all_items_later();
    }

    /// A session connects, loses its connection, or ends.
    pub(in crate::verdict::ledger) fn wake_queue(&mut self, key: &SessionKey) {
        let Some(session) = self.brokers.find_session(key) else { return };
        for (message, _) in session.pending.iter().chain(session.outgoing.values()) {
            self.messages.wake(*message);
        }
        if !session.pending.is_empty() || !session.outgoing.is_empty() {
            self.examine_all_items_later();
        }
        self.wake_items(|queue, _| queue == key);
    }

    /// A message is dropped, forgotten, or has reached another broker.
    pub(in crate::verdict::ledger) fn wake_items_of(&mut self, message: MessageKey) {
        let Book { items, subscribers, resting, .. } = &mut self.book;
        if !resting.queues.is_empty()
            && let Some(journey) = self.journeys.log().of_message.get(message.0)
            && items.wake(items.key_of(*journey), None, subscribers)
        {
            self.examine_all_items_later();
        }
    }

    pub(super) fn wake_items(&mut self, is_chosen: impl Fn(&SessionKey, SubscriberId) -> bool) {
        let Book { items, subscribers, resting, .. } = &mut self.book;
        let mut has_woken = false;
        for ((_, id), keys) in resting.queues.extract_if(.., |(queue, id), _| is_chosen(queue, *id))
        {
            for key in keys {
                has_woken |= items.wake(key, Some(id), subscribers);
            }
        }
        if has_woken {
            self.examine_all_items_later();
        }
    }

    fn examine_all_items_later(&mut self) {
        self.book.resting.unexamined.start = 0;
    }
}
