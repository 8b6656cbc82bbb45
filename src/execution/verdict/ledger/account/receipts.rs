//! Counts the messages that reach subscribers. A PUBLISH at a client is not yet a *receipt*: the
//! client's library discards a repeated one with QoS 2, most libraries wait for the PUBREL, and a
//! frozen program reads nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{Action, NodeName};
use twinboard_messaging::mqtt::{Packet, PacketId, QoS};

use super::items::Item;
use crate::trace::{Entry, Event, PacketEvent};
use crate::verdict::account::{Doubt, HopCause, Reason, SubscriberId, Via};
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::session::DeliveryKey;
use crate::verdict::ledger::{Delivery, Ledger, SessionKey};

/// A frozen program is taken to have read the packets beyond this number.
const MAX_UNREAD: usize = 20_000;
/// A client that has only waited for its fence sends DISCONNECT within this time.
const FENCE_TIME: Duration = Duration::from_secs(2);
/// A client that stays longer than this after its retained messages listens for new ones.
const FETCH_TIME: Duration = Duration::from_secs(5);

/// A PUBLISH that has come to a client.
#[derive(Debug, Clone)]
pub(super) struct Arrival {
    pub entry: Arc<Entry>,
    pub journey: JourneyKey,
    /// `None` for what the broker did not owe, such as a retained copy.
    pub delivery: Option<DeliveryKey>,
}

/// The state of a subscriber's library.
#[derive(Debug, Clone, Default)]
pub(super) struct Inbox {
    /// The QoS 2 messages between PUBLISH and PUBREL.
    unreleased: BTreeMap<PacketId, Arrival>,
    /// What has come while its program is frozen.
    unread: Vec<Arrival>,
    /// What has happened on its last connection.
    retained_at: Option<Duration>,
    got_live: bool,
    /// When a message of its own without the retain flag last came back to it.
    fence_at: Option<Duration>,
    /// Whether the client has left soon after its retained messages, before any other came. Or it has
    /// left at its *fence*: a message to itself, which shows that all retained ones have arrived.
    pub has_only_fetched_a_state: bool,
    pub has_sent_disconnect: bool,
}

impl Inbox {
    pub(super) fn reconnect(&mut self, is_resumed: bool) {
        let before = std::mem::take(self);
        if is_resumed {
            self.unreleased = before.unreleased;
        }
    }

    pub(super) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }
}

impl Ledger {
    /// Follows the PUBLISH in this entry, which has reached its client.
    pub(in crate::verdict::ledger) fn publish_reached_client(
        &mut self,
        entry: &Arc<Entry>,
        delivery: Option<DeliveryKey>,
    ) {
        let Event::Packet(event) = &entry.event else { return };
        let Some(id) = self.book.subscribers.on_connection(event.connection.number) else { return };
        let Some(journey) = self.journey_of(entry) else { return };
        let arrival = Arrival { entry: Arc::clone(entry), journey, delivery };
        if self.protocol.has_faults()
            && self.protocol.is_frozen(event.receiver().name())
            && let Some(subscriber) = self.book.subscribers.get_mut(id)
            && subscriber.inbox.unread.len() < MAX_UNREAD
        {
            return subscriber.inbox.unread.push(arrival);
        }
        self.read(id, &arrival);
    }

    /// A program that is thawed reads what has come meanwhile. One that ends never does.
    pub(super) fn follow_frozen_subscriber(&mut self, program: &NodeName, action: Action) {
        if matches!(action, Action::Freeze | Action::Start) {
            return;
        }
        let accounts = self.book.subscribers.iter().map(|subscriber| &subscriber.account);
        let own = accounts.filter(|account| account.is_program(program));
        for id in own.map(|account| account.id).collect::<Vec<_>>() {
            let Some(subscriber) = self.book.subscribers.get_mut(id) else { continue };
            for arrival in std::mem::take(&mut subscriber.inbox.unread) {
                if action == Action::Thaw {
                    self.read(id, &arrival);
                }
            }
        }
    }

    /// Follows a PUBREL to a client, or the client's DISCONNECT.
    pub(in crate::verdict::ledger) fn follow_library(&mut self, event: &PacketEvent) {
        let Some(id) = self.book.subscribers.on_connection(event.connection.number) else { return };
        let Some(subscriber) = self.book.subscribers.get_mut(id) else { return };
        match event.packet() {
            Some(Packet::PubRel(ack)) => {
                if let Some(arrival) = subscriber.inbox.unreleased.remove(&ack.id)
                    && self.system.awaits_pubrel(&event.connection)
                {
                    self.count_receipt(id, &arrival);
                }
            }
            Some(Packet::Disconnect(_)) => {
                let inbox = &mut subscriber.inbox;
                inbox.has_sent_disconnect = true;
                let is_within =
                    |at: Option<Duration>, time| at.is_some_and(|at| self.now <= at + time);
                inbox.has_only_fetched_a_state = is_within(inbox.fence_at, FENCE_TIME)
                    || (!inbox.got_live && is_within(inbox.retained_at, FETCH_TIME));
            }
            _ => {}
        }
    }

    fn read(&mut self, id: SubscriberId, arrival: &Arrival) {
        let Some((event, publish)) = arrival.entry.publish() else { return };
        let Some(subscriber) = self.book.subscribers.get_mut(id) else { return };
        let message = arrival.delivery.and_then(|(key, _)| self.messages.get(key));
        let inbox = &mut subscriber.inbox;
        if message.is_some_and(|it| !it.retain && it.publisher_key() == subscriber.account.session)
        {
            inbox.fence_at = Some(self.now);
        }
        if publish.retain {
            inbox.retained_at = Some(self.now);
        } else {
            inbox.got_live = true;
        }
        if publish.qos == QoS::ExactlyOnce
            && let Some(packet_id) = publish.packet_id
        {
            let before = inbox.unreleased.insert(packet_id, arrival.clone());
            let is_repeat = before.is_some_and(|before| before.journey == arrival.journey);
            if is_repeat || self.system.awaits_pubrel(&event.connection) {
                return;
            }
        }
        self.count_receipt(id, arrival);
    }

    pub(super) fn count_receipt(&mut self, client: SubscriberId, arrival: &Arrival) {
        let Some((event, publish)) = arrival.entry.publish() else { return };
        let key = self.book.items.key_of(arrival.journey);
        let Some(message) = self.book.items.get(key) else {
            return self.keep_early_will(client, arrival);
        };
        let delivery = arrival.delivery.and_then(|(key, index)| {
            let message = self.messages.get(key)?;
            Some((message, message.deliveries.get(index)?))
        });
        let group = delivery.and_then(|(_, delivery)| self.group_of(delivery));
        let topic = event.topic().unwrap_or(&publish.topic);

        let is_for_subscribe =
            publish.retain && delivery.is_none_or(|(_, delivery)| delivery.as_retained);
        let mut item = message.item(group.unwrap_or(client), topic);
        // A client gets a copy for itself and one for each group that chooses it, in any order.
        if !is_for_subscribe && !publish.dup && item.is_none_or(|item| item.has_arrived) {
            let mut others = self.with_its_groups(client).filter_map(|id| message.item(id, topic));
            item = others.find(|item| !item.has_arrived).or(item);
        }
        let Some(mut item) = item.cloned() else { return };
        let retained_again =
            delivery.and_then(|(message, delivery)| self.retained_by_bridge(message, delivery));
        let is_live = !is_for_subscribe && retained_again.is_none();
        if !item.has_arrived {
            item.cause = None;
            item.began_retained = !is_live;
            item.early_copy = retained_again.filter(|_| !is_for_subscribe).map(Arc::new);
        } else if !self.saw_all_packets() {
            // It may be an equal message, whose PUBLISH the trace lacks.
        } else if is_live && item.has_arrived_live {
            if item.cause.as_ref().is_none_or(|cause| cause.reason == Reason::RetainedAgain) {
                item.cause = Some(Arc::new(self.cause_of_duplicate(message, event, delivery)));
            }
            item.extra_copies += 1;
        } else if is_live && let Some(cause) = item.early_copy.take() {
            item.cause.get_or_insert(cause);
            item.began_retained = false;
            item.retained_copies += 1;
        } else if let Some(cause) = retained_again
            && !is_for_subscribe
        {
            item.cause.get_or_insert_with(|| Arc::new(cause));
            item.retained_copies += 1;
        }
        item.has_arrived = true;
        item.has_arrived_live |= is_live;
        self.book.items.replace(key, item, &mut self.book.subscribers);
    }

    /// A session ends. Its client may not have read what it was sent for its groups and has not
    /// acknowledged, so it stays unknown how often these groups get those messages.
    pub(super) fn doubt_unacknowledged(&mut self, member: &SessionKey) {
        let reason = Reason::Doubt(Doubt::MemberLeft);
        let cause = HopCause { reason, broker: member.broker.clone(), via: Via::Subscriber };
        let sent = self.find_session(member).map(|session| &session.outgoing).into_iter();
        let sent = sent.chain(self.rumqttd.displaced.get(member)).flat_map(BTreeMap::values);
        let items = sent.filter_map(|(message, index)| {
            let delivery = &self.messages.get(*message)?.deliveries[*index];
            let key = self.book.items.key_of(*self.journeys.log().of_message.get(message.0)?);
            let item = self.book.items.get(key)?.item(self.group_of(delivery)?, &delivery.topic)?;
            let cause = Some(Arc::new(cause.clone()));
            Some((key, Item { cause, has_arrived_live: false, extra_copies: 0, ..item.clone() }))
        });
        for (key, item) in items.collect::<Vec<_>>() {
            self.book.items.replace(key, item, &mut self.book.subscribers);
        }
    }

    fn with_its_groups(&self, client: SubscriberId) -> impl Iterator<Item = SubscriberId> {
        let subscribers = &self.book.subscribers;
        let groups = subscribers.get(client).into_iter().flat_map(move |member| {
            let shared = member.filters.keys().filter(|filter| filter.group().is_some());
            shared.map(|filter| self.group_identity(&member.account.session.broker, filter))
        });
        std::iter::once(client).chain(groups.filter_map(|group| subscribers.find(&group)))
    }

    fn group_of(&self, delivery: &Delivery) -> Option<SubscriberId> {
        self.book.subscribers.find(&self.group_identity(&delivery.to.broker, &delivery.group()?))
    }
}
