//! Routes an accepted message: gives it a number, retains it if it has the retain flag, finds the
//! matching subscriptions, and hands a copy for each to its session.
//! [MQTT 5.0, sections 3.3.1.3, 3.3.4 and 4.8.2]
//!
//! `origin` is `None` for the broker's own messages.

use smallvec::SmallVec;

use super::retained::RetainedMessage;
use super::subscribers::Subscriber;
use crate::broker::event::{Cause, Event};
use crate::broker::ids::SessionKey;
use crate::broker::monitoring::topics::TopicMessage;
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::numbered::NumberedMessage;
use crate::broker::timers::Timer;
use crate::broker::{Broker, MessageId, event};
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{ClientId, Message, QoS};

/// The client or bridge that a message came from.
#[derive(Debug, Clone)]
pub(crate) struct Publisher {
    pub session: SessionKey,
    pub client: ClientId,
    /// The received packet, if the trace is on; `None` for wills and notifications of bridges.
    pub packet: Option<Box<event::IncomingPacket>>,
}

impl Publisher {
    /// A publisher without a received packet.
    pub(crate) fn of(session: SessionKey, client: ClientId) -> Self {
        Self { session, client, packet: None }
    }
}

/// Subscribers of one message; usually few.
pub(in crate::broker) type Recipients = SmallVec<[Subscriber; 8]>;

impl Broker {
    /// Publishes a message to its subscribers, and retains it if it has the retain flag. Returns
    /// whether there are subscribers.
    pub(in crate::broker) fn publish_message(
        &mut self,
        mut message: Message,
        origin: Option<&Publisher>,
    ) -> bool {
        self.set_version(&mut message, origin);
        let numbered = self.assign_id(message);
        self.emit_published(&numbered, origin);
        self.route(&numbered, origin)
    }

    pub(in crate::broker) fn emit_published(
        &mut self,
        numbered: &NumberedMessage,
        origin: Option<&Publisher>,
    ) {
        if self.settings.trace {
            let message = &numbered.message;
            let client = origin.map(|publisher| publisher.client.clone());
            let topic = message.topic.clone();
            let size_bytes = message.payload.len();
            self.retained
                .table
                .publish(&topic, TopicMessage::new(message, Some(self.now), client.clone()));
            self.emit_event(Event::Published {
                message: numbered.id,
                packet: origin.and_then(|publisher| publisher.packet.clone()),
                client,
                topic,
                qos: message.qos,
                retain: message.retain,
                size_bytes,
            });
        }
    }

    /// Like [`Self::publish_message`], for a message that has an id, and without a trace event.
    pub(in crate::broker) fn route(
        &mut self,
        numbered: &NumberedMessage,
        origin: Option<&Publisher>,
    ) -> bool {
        if origin.is_some() {
            self.add_to_backlog(numbered);
        }
        if numbered.message.retain && self.settings.limits.retain_available {
            self.retain(numbered, origin);
        }
        self.deliver_to_subscribers(numbered, origin)
    }

    /// Delivers a message to all matching subscriptions. Returns whether there are any.
    pub(in crate::broker) fn deliver_to_subscribers(
        &mut self,
        numbered: &NumberedMessage,
        origin: Option<&Publisher>,
    ) -> bool {
        if self.has_peers {
            self.note_for_departures(numbered, origin);
            self.collect_for_arrivals(numbered, origin);
        }
        let found = self.subscribers_of(numbered, origin);
        let has_subscribers = !found.is_empty();
        self.deliver_copies(found, numbered);
        has_subscribers
    }

    /// Delivers a message by these subscriptions.
    #[inline]
    pub(in crate::broker) fn deliver_copies(
        &mut self,
        found: Recipients,
        numbered: &NumberedMessage,
    ) {
        if found.len() < 2 || self.settings.limits.allow_duplicate_messages {
            for subscriber in found {
                let ids = subscriber.options.identifier.into_iter().collect();
                self.deliver_copy(subscriber, numbered, ids);
            }
        } else {
            let keeps_order = self.settings.limits.has(Difference::FirstSubscription);
            let gets_all = |copy: &Subscriber| self.gets_all_copies(copy, &numbered.message);
            for (subscriber, ids) in merge_copies(found, keeps_order, gets_all) {
                self.deliver_copy(subscriber, numbered, ids);
            }
        }
    }

    /// Whether `allow_duplicate_messages false` is without effect. [mosquitto 2.1.2, `src/database.c`]
    fn gets_all_copies(&self, copy: &Subscriber, message: &Message) -> bool {
        let is_retained = message.retain && copy.options.retain_as_published;
        let session = &self.sessions[copy.session];
        let is_v5 = match session.bridge {
            Some(bridge) => self.bridge_level(bridge) == ProtocolLevel::V5,
            None => session.is_v5,
        };
        self.settings.limits.has(Difference::FirstSubscription) && (is_retained || is_v5)
    }

    /// Delivers a message with the QoS and the retain flag that one subscription asks for.
    pub(in crate::broker) fn deliver_copy(
        &mut self,
        to: Subscriber,
        numbered: &NumberedMessage,
        subscription_ids: Vec<u32>,
    ) {
        let options = DeliveryOptions {
            qos: self.delivery_qos(numbered.message.qos, to.options.qos),
            // [MQTT-3.3.1-12, -13]
            retain: numbered.message.retain
                && (to.options.retain_as_published || defect::is_planted(Defect::KeepsRetainFlag)),
            subscription_ids,
            refusable: true,
            cause: Cause::Live,
        };
        self.deliver_to_subscriber(to, numbered, options);
    }

    pub(in crate::broker) fn assign_id(&mut self, message: Message) -> NumberedMessage {
        let id = MessageId(self.next_message);
        self.next_message += 1;
        NumberedMessage { id, message: message.into() }
    }

    /// The QoS for a client's subscription. [MQTT-3.8.4-8] `upgrade_outgoing_qos` is mosquitto's.
    pub(in crate::broker) fn delivery_qos(&self, published: QoS, subscribed: QoS) -> QoS {
        if defect::is_planted(Defect::RaisesQos) {
            published
        } else if defect::is_planted(Defect::LowersQos) {
            published.min(subscribed).min(QoS::AtLeastOnce)
        } else if self.settings.limits.upgrade_outgoing_qos {
            subscribed
        } else {
            published.min(subscribed)
        }
    }

    /// Sets or clears the retained message of a topic. [MQTT-3.3.1-5 to -8]
    fn retain(&mut self, numbered: &NumberedMessage, origin: Option<&Publisher>) {
        let message = &numbered.message;
        if !message.topic.as_str().starts_with("$SYS") {
            self.commits.count_change();
        }
        if message.payload.is_empty() {
            if defect::is_planted(Defect::IgnoresDelete) {
                return;
            }
            if !self.has_peers || defect::is_planted(Defect::ForgetsDeletions) {
                return self.retained.clear(&message.topic, &mut self.commits);
            }
        }
        let origin = origin.map(|publisher| publisher.client.clone());
        let retained = RetainedMessage { numbered: numbered.clone(), origin };
        self.retained.set(retained, &mut self.commits);
        self.plan_forgetting_deletions();
        self.set_retained_timer();
    }

    /// Sets the timer for the next retained message that expires.
    pub(in crate::broker) fn set_retained_timer(&mut self) {
        let at = self.retained.next_expiry();
        if at != self.retained_timer_at {
            self.timers.reset(&mut self.retained_timer_at, at, Timer::Retained);
        }
    }

    /// The subscribers of a message, one entry for each matching subscription.
    fn subscribers_of(
        &mut self,
        numbered: &NumberedMessage,
        origin: Option<&Publisher>,
    ) -> Recipients {
        let message = &numbered.message;
        let is_from_node = origin.is_some_and(|origin| self.is_bridge_to_node(origin.session));
        let mut found = Recipients::new();
        let mut groups = Vec::new();
        self.subscribers.matching(&message.topic, |subscribers| {
            found.extend_from_slice(subscribers.single());
            // A node says which groups a message is for.
            if !is_from_node {
                groups.extend(subscribers.rotate_groups());
            }
        });
        found.extend(groups.iter().filter_map(|members| self.pick_member(members, message.qos)));
        // Before copies are merged: No Local is an option of one subscription. [MQTT-3.8.3-3]
        let publisher = origin.map(|publisher| publisher.session);
        found.retain(|copy| !copy.options.no_local || publisher != Some(copy.session));
        if self.has_peers {
            self.adjust_recipients_for_nodes(message, origin, &mut found);
            found.retain(|copy| !self.is_between_peers(origin, copy.session));
        }
        found
    }
}

/// One copy for each session, with the highest QoS and the identifiers of all matching subscriptions. [MQTT-3.3.4-2
/// to -4] With `keeps_order`, it has the QoS of the first one, as in mosquitto.
fn merge_copies(
    mut found: Recipients,
    keeps_order: bool,
    gets_all: impl Fn(&Subscriber) -> bool,
) -> Vec<(Subscriber, Vec<u32>)> {
    found.sort_by_key(|copy| {
        let highest_qos_first =
            if keeps_order { None } else { Some(std::cmp::Reverse(copy.options.qos)) };
        (copy.session, highest_qos_first)
    });
    let mut copies: Vec<(Subscriber, Vec<u32>)> = Vec::new();
    for subscriber in found {
        let ids = subscriber.options.identifier;
        let is_copy = |last: &Subscriber| last.session == subscriber.session && !gets_all(last);
        match copies.last_mut() {
            Some((last, merged_ids)) if is_copy(last) => merged_ids.extend(ids),
            _ => copies.push((subscriber, ids.into_iter().collect())),
        }
    }
    copies
}
