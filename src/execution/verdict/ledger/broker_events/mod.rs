//! Records the events of native brokers. They say exactly which message a packet contains and why a
//! message was dropped, which the ledger has to infer at other brokers.

pub(super) mod assigned_ids;
pub(super) mod backlog;
mod closing;
mod cluster;

use std::sync::Arc;

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::reasons::Ending;
use twinboard_messaging::broker::{Event as BrokerEvent, MessageId};
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{ClientId, Reason, Topic};

use super::journey_log::Recorder;
use super::message::{DeliveryProgress, Message, RECENT};
use super::session::ExpectedPublish;
use super::{Ledger, SessionKey, is_brokers_own};
use crate::trace::{Endpoint, Entry, Event};
use crate::verdict::causes::Cause;
use crate::verdict::clients::Accepted;

impl Ledger {
    pub(super) fn record_broker_event(
        &mut self,
        board: &Endpoint,
        event: &BrokerEvent,
        entry: &Arc<Entry>,
    ) {
        let broker = self.brokers.get_or_add(board);
        broker.reports_refusals = true;
        let key_of =
            |client: &ClientId| SessionKey { broker: board.clone(), client: client.clone() };
        match event {
            BrokerEvent::StoreFails { reason } => {
                self.causes.store_fails(board, reason);
                self.update_all_queues();
            }
            BrokerEvent::StoreWorks => self.update_all_queues(),
            BrokerEvent::Refused { client: Some(client), reason }
                if self
                    .protocol
                    .tracker
                    .connections()
                    .any(|connection| connection.ends.client.as_ref() == Some(client)) =>
            {
                self.causes.refused(&key_of(client), reason);
            }
            // What a client without an id gets is found by its content.
            BrokerEvent::Sent { client, .. } | BrokerEvent::Queued { client, .. }
                if self.assigned_ids.get(&key_of(client)).is_some() => {}
            BrokerEvent::TakenOut { message, becomes, .. } => {
                self.messages.add_number(board, *message, *becomes);
            }
            BrokerEvent::Sent {
                message: Some(message), client, packet_id, topic, cause, ..
            } => {
                let expected = ExpectedPublish {
                    number: *message,
                    packet_id: *packet_id,
                    topic: topic.clone(),
                    cause: *cause,
                };
                broker.sessions.entry(client.clone()).or_default().expected.push_back(expected);
            }
            BrokerEvent::Queued {
                message,
                client,
                cause: twinboard_messaging::broker::event::Cause::Live,
                ..
            } => {
                if let Some(key) = self.messages.key_by_number(board, *message) {
                    self.add_unforeseen_delivery(key, &key_of(client));
                    self.reopen_for_backlog(key, &key_of(client));
                }
            }
            BrokerEvent::Subscribed { client, filter, .. } => {
                self.unread.remove_subscription(&key_of(client), filter);
            }
            BrokerEvent::Unsubscribed { client, filter } => {
                self.unsubscribed(&key_of(client), filter);
            }
            BrokerEvent::Disconnected { client, reason }
                if Ending::parse(reason) != Some(Ending::Disconnect) =>
            {
                self.brokers.make_wills_due(&key_of(client));
            }
            BrokerEvent::Connected { client, .. } => {
                self.unread.awaiting_connack.insert(key_of(client));
                // The last PUBLISH of the connection before may not have been sent.
                if let Some(session) = broker.sessions.get_mut(client) {
                    session.expected.clear();
                }
            }
            BrokerEvent::Published { message, packet, client, topic, .. } => {
                broker.first_number.get_or_insert(*message);
                if let Event::Broker { board: machine, .. } = &entry.event {
                    self.note_backlog(machine);
                }
                let Some(client) = client else { return };
                // A message of a client that has come without a packet is its will.
                let Some(packet) = packet else {
                    let owner = self.assigned_ids.of_last_ended(board, client).unwrap_or(client);
                    return self.record_will(&key_of(owner), event, entry);
                };
                let from = self.assigned_ids.resolve(key_of(client));
                if let Some(key) = self.record_number(&from, *message, topic, packet) {
                    Recorder::of(self).tag_with_message(entry, key);
                    if let Event::Broker { board: machine, .. } = &entry.event {
                        self.note_acceptance(machine, key);
                    }
                }
            }
            BrokerEvent::Dropped { .. } => self.record_drop(board, event, entry),
            // A peer's retained message is not newer than the broker's own. The broker ignores it,
            // or sends the newest one again after it.
            BrokerEvent::Outdated { client, topic, newest: None } => {
                self.reject_published(&key_of(client), topic, None);
            }
            BrokerEvent::Outdated { newest: Some(number), .. } => {
                if let Some(key) = self.messages.key_by_number(board, *number) {
                    self.count_forward(key);
                }
            }
            BrokerEvent::SessionExpired { client } => self.session_expired(&key_of(client), entry),
            _ => {}
        }
    }

    fn record_will(&mut self, owner: &SessionKey, event: &BrokerEvent, entry: &Entry) {
        let BrokerEvent::Published { topic, qos, retain, .. } = event else { return };
        let mut deliveries = self.deliveries_for(owner, topic, *qos, *retain);
        if let Event::Broker { board, .. } = &entry.event {
            deliveries.retain(|delivery| !self.is_at_other_machine(&delivery.to, board));
        }
        let Some((journey, will)) = Recorder::of(self).follow_will(owner, event, deliveries, entry)
        else {
            return self.leave_will_out(topic);
        };
        self.account_for_will(owner, journey);
        let publish = &Publish::of(&will, None);
        self.clients.will(entry.at, &Accepted { publisher: owner, topic, publish });
    }

    /// Records that a native broker has not accepted a message (then the event has no message
    /// number), or does not give it to one session.
    fn record_drop(&mut self, board: &Endpoint, event: &BrokerEvent, entry: &Arc<Entry>) {
        let BrokerEvent::Dropped { message, client, topic, reason, .. } = event else { return };
        let mut session = SessionKey { broker: board.clone(), client: client.clone() };
        session.client = self.assigned_ids.get(&session).unwrap_or(client).clone();
        let client = &session.client;
        if message.is_none() && !is_brokers_own(topic) {
            self.causes.dropped(&session, topic, *reason);
        }
        match (message, reason) {
            (_, DropReason::Away) => {
                if self.is_wanted(&session, topic) {
                    self.count_lost_on_the_way(topic);
                }
            }
            // MQTT allows it: the settings of the broker do not let this client publish this.
            (None, DropReason::NotAllowed | DropReason::ReservedTopic | DropReason::Service) => {
                self.reject_published(&session, topic, Some(Reason::NotAuthorized));
            }
            _ => {
                if message.is_some() && *reason == DropReason::TooLarge {
                    self.causes.add(Cause::TooLarge, &session, || {
                        format!(
                            "`{client}` did not get a message on {topic}: it is too large for its \
                             Maximum Packet Size"
                        )
                    });
                }
                self.refuse_delivery(&session, *message, topic, *reason, entry);
                if message.is_none()
                    && let Some(key) = self.messages.next_unreported(board, client, topic)
                {
                    self.count_no_forward(key);
                }
            }
        }
    }

    /// Whether a client misses a message that this session does not get. A peer is sent all
    /// messages, also those to which none of its clients subscribes.
    fn is_wanted(&self, session: &SessionKey, topic: &Topic) -> bool {
        let is_peer = self.find_session(session).is_some_and(|session| session.peer);
        match self.behind_bridge(session) {
            Some((peer, _)) if is_peer && self.restarts.knows_all_subscriptions(peer) => {
                let mut sessions =
                    self.brokers.get(peer).into_iter().flat_map(|state| state.sessions.values());
                sessions.any(|client| !client.peer && client.count_matching(topic) > 0)
            }
            _ => true,
        }
    }

    /// Records that a native broker gives a message of this client to nobody.
    fn reject_published(&mut self, from: &SessionKey, topic: &Topic, reason: Option<Reason>) {
        if let Some(key) = self.messages.next_unreported(&from.broker, &from.client, topic) {
            self.reject_message(key, reason);
        }
    }

    /// Records that a native broker refused a message for one session.
    fn refuse_delivery(
        &mut self,
        to: &SessionKey,
        number: Option<MessageId>,
        topic: &Topic,
        reason: DropReason,
        entry: &Arc<Entry>,
    ) {
        let SessionKey { broker, client } = to;
        self.session(to).may_resend_retained = true;
        let numbered = number.and_then(|number| self.messages.key_by_number(broker, number));
        let open_delivery = |message: &Message| {
            message.deliveries.iter().position(|delivery| {
                delivery.to.client == *client
                    && delivery.topic == *topic
                    && delivery.progress.is_open()
            })
        };
        // Without a number, it is the newest message that matches.
        let newest = || {
            let recent = self.messages.iter().rev().take(RECENT);
            let mut at_broker = recent.filter(|message| message.broker == *broker);
            at_broker.find_map(|message| Some((message.key, open_delivery(message)?)))
        };
        let found = numbered
            .and_then(|key| Some((key, open_delivery(self.messages.get(key)?)?)))
            .or_else(newest);
        let Some(found) = found else { return };
        if let Some(delivery) = self.messages.delivery_mut(found) {
            delivery.progress = DeliveryProgress::Refused(reason);
            delivery.packets.push(Arc::clone(entry));
        }
        self.wake_items_of(found.0);
        self.close_delivery(to, found);
    }
}
