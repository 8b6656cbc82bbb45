//! Explains what goes wrong when a board runs the broker rumqttd, which has known limits: it
//! refuses some packets, drops a long backlog, and deviates from MQTT in a few ways.
//!
//! When a run meets such a limit, this module adds a [`Cause`]. It excuses no broken promise, except
//! that the journal may drop messages from a full queue, as any broker may.

mod backlog;
mod keep_alive;
mod requests;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::time::Duration;

use twinboard_configuration::conf::rumqttd::{
    MAX_INFLIGHT, Refusal, SEGMENT_BYTES, SEGMENTS, check_message, check_packet, size_in_log,
};
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{Publish, Subscribe};
use twinboard_messaging::mqtt::{Packet, PacketId, QoS, Reason, Topic};
use twinboard_messaging::program::fence::INTERNAL_TOPICS;

use self::backlog::{Backlogs, LogKey};
use self::keep_alive::KeepAliveTimer;
use super::session::DeliveryKey;
use super::{
    Delivery, DeliveryProgress, Ledger, Message, MessageKey, Session, SessionKey, WrongDeliveryKind,
};
use crate::trace::{Endpoint, Event, PacketEvent};
use crate::verdict::causes::{Cause, Causes, RumqttdLimit};
use crate::verdict::journey::HopState;
use crate::verdict::protocol::ProtocolRule;

/// At most this many retained topics are followed.
const MAX_RETAINED_TOPICS: usize = 100_000;

/// What is followed only at the brokers that are rumqttd.
#[derive(Debug, Clone, Default)]
pub(super) struct RumqttdLog {
    backlogs: Backlogs,
    /// The keep-alive timers of the connected clients that have a will.
    timers: BTreeMap<SessionKey, KeepAliveTimer>,
    retained: BTreeSet<(Endpoint, Topic)>,
    /// The deliveries that lack only their PUBCOMP, and whose packet id another message has now.
    pub displaced: BTreeMap<SessionKey, BTreeMap<PacketId, DeliveryKey>>,
}

impl RumqttdLog {
    pub(super) fn connection_ended(&mut self, session: &SessionKey) {
        self.timers.remove(session);
        self.displaced.remove(session);
    }

    pub(super) fn session_ended(&mut self, session: &SessionKey) {
        self.backlogs.remove(session);
        self.displaced.remove(session);
    }

    /// A retained topic that a request asks for with a filter which the session already has.
    fn withheld_topic(
        &self,
        broker: &Endpoint,
        session: &Session,
        request: &Subscribe,
    ) -> Option<&Topic> {
        let filters = || request.filters.iter().map(|(filter, _)| filter);
        // A program with a fence reads its retained messages on a second connection.
        if filters().any(|filter| filter.as_str().starts_with(INTERNAL_TOPICS)) {
            return None;
        }
        let mut known = filters().filter(|filter| {
            filter.group().is_none() && session.subscriptions.contains_key(filter)
        });
        known.find_map(|filter| {
            let mut retained = self.retained.iter().filter(|(holder, _)| holder == broker);
            retained.find(|(_, topic)| filter.matches(topic)).map(|(_, topic)| topic)
        })
    }

    pub(super) fn state_lost(&mut self, broker: &Endpoint) {
        self.backlogs.retain(|session, _| session.broker != *broker);
        self.timers.retain(|session, _| session.broker != *broker);
        self.displaced.retain(|session, _| session.broker != *broker);
        self.retained.retain(|(holder, _)| holder != broker);
    }
}

impl Ledger {
    /// Follows a packet, if a client has sent it to a rumqttd. The rest of the ledger has not seen
    /// it yet.
    pub(super) fn follow_rumqttd_client(&mut self, event: &PacketEvent, packet: &Packet) {
        let Some(connection) = self.protocol.tracker.connection(event.connection.number) else {
            return;
        };
        let session = &*connection.session;
        let has_arrived = event.direction == Direction::Out && event.outcome.arrived();
        if !has_arrived || !self.system.is_rumqttd(&session.broker) {
            return;
        }
        let SessionKey { broker, client } = session;
        let connect = &*connection.connect;
        let is_connect = matches!(packet, Packet::Connect(_));
        if let Err(refusal) = check_packet(packet) {
            let limit = if is_connect { RumqttdLimit::Connect } else { RumqttdLimit::Publish };
            self.refusals.explained(&event.connection);
            let what = || format!("`{broker}` closed the connection of `{client}`: {refusal}");
            return self.causes.add(Cause::Rumqttd(limit), session, what);
        }
        let has_journal = self.system.has_journal(broker);
        if !has_journal && let Some(state) = self.brokers.get(broker) {
            requests::add_causes(packet, connection, state, &mut self.causes);
        }
        // `clients` reports this for the user's clients, when they have waited in vain.
        if let Packet::Subscribe(request) = packet
            && matches!(event.connection.dialer, Endpoint::Program(_))
            && !self.system.is_users_client(&event.connection)
            && let Some(known) = self.brokers.find_session(session)
            && let Some(topic) = self.rumqttd.withheld_topic(broker, known, request)
        {
            self.causes.add(Cause::Rumqttd(RumqttdLimit::Retained), session, || {
                format!(
                    "`{client}` has subscribed again, but rumqttd sends no retained message, such as \
                     that on {topic}, for a filter that the session already has"
                )
            });
        }
        // The remaining limits concern wills. rumqttd delivers none on a topic that begins with
        // `$`.
        if connect.will.as_ref().is_none_or(|will| will.message.topic.is_dollar()) {
            return;
        }
        let is_takeover = is_connect && self.find_session(session).is_some_and(Session::is_online);
        if is_takeover && connect.clean_start && !has_journal {
            self.causes.add(Cause::Rumqttd(RumqttdLimit::TakeoverWill), session, || {
                format!(
                    "`{client}` replaced its own connection at `{broker}` with a clean session, \
                     and rumqttd then publishes the will of the new connection"
                )
            });
        }
        let keep_alive = Duration::from_secs(connect.keep_alive_s.into());
        self.rumqttd.timers.insert(session.clone(), KeepAliveTimer::start(keep_alive, self.now));
    }

    /// Why a broker refuses a message, if it is a rumqttd that does.
    pub(super) fn refusal_by_rumqttd(
        &self,
        broker: &Endpoint,
        topic: &Topic,
        publish: &Publish,
    ) -> Option<Reason> {
        if !self.system.is_rumqttd(broker) {
            return None;
        }
        match check_message(topic, &publish.payload, publish.qos).err()? {
            Refusal::TooLarge(_) => Some(Reason::PacketTooLarge),
            _ => Some(Reason::TopicNameInvalid),
        }
    }

    /// Follows a new message, if its broker is a rumqttd.
    pub(super) fn follow_rumqttd_message(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        if self.system.is_rumqttd(&message.broker) && message.refused.is_none() {
            let deliveries = message.deliveries.iter().enumerate();
            let open = deliveries.filter(|(_, delivery)| delivery.progress.is_open());
            for index in open.map(|(index, _)| index).collect::<Vec<_>>() {
                self.follow_rumqttd_backlog((key, index));
                self.follow_rumqttd_timers((key, index));
            }
            self.follow_rumqttd_retained(key);
        }
    }

    /// Follows which topics a rumqttd retains, to notice when it deletes one without being asked.
    fn follow_rumqttd_retained(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        let Message { broker, topic, .. } = message;
        let place = (broker.clone(), topic.clone());
        if !message.payload.is_empty() {
            if message.retain && self.rumqttd.retained.len() < MAX_RETAINED_TOPICS {
                self.rumqttd.retained.insert(place);
            }
        } else if self.rumqttd.retained.remove(&place) && !message.retain {
            let whole_broker = SessionKey::of_whole_broker(broker);
            self.causes.add(Cause::Rumqttd(RumqttdLimit::EmptyMessage), &whole_broker, || {
                format!(
                    "`{broker}` deleted the retained message on {topic}, because rumqttd does so \
                     at each empty message, even without the retain flag"
                )
            });
        }
    }

    /// Adds a new delivery to its backlog, and marks those that no longer fit.
    fn follow_rumqttd_backlog(&mut self, (key, index): DeliveryKey) {
        let Some(message) = self.messages.get(key) else { return };
        let delivery = &message.deliveries[index];
        let receiver = delivery.to.clone();
        let Some(session) = self.brokers.find_session_mut(&receiver) else { return };
        let has_journal = self.system.has_journal(&receiver.broker);
        // Without the journal, the newest segment may be almost empty, and others more than full.
        let limit = (SEGMENTS - usize::from(!has_journal)) * SEGMENT_BYTES;
        // A connected client may have been sent more than the trace has yet.
        let is_certain = has_journal && session.persistent && !session.is_online();
        let logs = self.rumqttd.backlogs.entry(receiver.clone()).or_default();
        let backlog = logs.entry(log_of(session, delivery)).or_default();
        backlog.push((key, index), size_in_log(&message.topic, &message.payload));
        let dropped: Vec<_> = std::iter::from_fn(|| backlog.take_excess(limit)).collect();
        session.drops_messages |= has_journal && !dropped.is_empty();
        for (oldest, index) in dropped {
            let SessionKey { broker, client } = &receiver;
            self.causes.add(Cause::Rumqttd(RumqttdLimit::Backlog), &receiver, || {
                format!(
                    "`{broker}` may have dropped the oldest message for `{client}`, because \
                     rumqttd queues only about 2 MiB for each filter"
                )
            });
            let Some(message) = self.messages.get_mut(oldest) else { continue };
            let progress = &mut message.deliveries[index].progress;
            // It stays pending, so that it is still recognized if it does come.
            if is_certain && *progress == DeliveryProgress::NotSent {
                *progress = DeliveryProgress::Refused(DropReason::QueueFull);
                self.journeys.note_hop(oldest, client, HopState::Dropped(DropReason::QueueFull));
            } else {
                self.journeys.note_hop(oldest, client, HopState::BeyondQueueLimit);
            }
            self.wake_items_of(oldest);
        }
    }

    /// Restarts the keep-alive timer of each client that may get a new delivery.
    fn follow_rumqttd_timers(&mut self, (key, index): DeliveryKey) {
        let Some(delivery) = self.messages.get(key).map(|it| &it.deliveries[index]) else { return };
        let broker = &delivery.to.broker;
        if self.protocol.is_frozen(broker.name()) {
            return;
        }
        // With the journal, the router sees only QoS 0, and waits for no acknowledgement.
        let qos = if self.system.has_journal(broker) { QoS::AtMostOnce } else { delivery.qos };
        let group = delivery.group();
        let receivers = match group {
            Some(_) => (Unbounded, Unbounded),
            None => (Included(&delivery.to), Included(&delivery.to)),
        };
        let overdue = self.rumqttd.timers.extract_if(receivers, |receiver, timer| {
            let is_receiver = group.as_ref().is_none_or(|group| {
                let session = self.brokers.find_session(receiver);
                receiver.broker == *broker
                    && session.is_some_and(|session| session.subscriptions.contains_key(group))
            });
            is_receiver && timer.message(qos, self.now)
        });
        for (receiver, timer) in overdue {
            self.causes.add(Cause::Rumqttd(RumqttdLimit::KeepAlive), &receiver, || {
                format!(
                    "`{}` sent nothing for longer than its keep-alive of {} s, but `{broker}` held \
                     back its will, because rumqttd restarts that timer with each message to the \
                     client",
                    receiver.client,
                    timer.keep_alive.as_secs()
                )
            });
        }
    }

    /// Follows the PUBLISH of a delivery, if a rumqttd has sent it.
    pub(super) fn follow_rumqttd_delivery(&mut self, (key, index): DeliveryKey) {
        let Some(delivery) = self.messages.get(key).map(|it| &it.deliveries[index]) else { return };
        let Some(logs) = self.rumqttd.backlogs.get_mut(&delivery.to) else { return };
        if let Some(session) = self.brokers.find_session(&delivery.to)
            && let Some(backlog) = logs.get_mut(&log_of(session, delivery))
        {
            backlog.remove_up_to((key, index));
        }
        let SessionKey { broker, client } = &delivery.to;
        if delivery.arrivals > 1 && delivery.group().is_some() && !self.system.has_journal(broker) {
            self.causes.add(Cause::Rumqttd(RumqttdLimit::GroupRepeat), &delivery.to, || {
                format!(
                    "`{broker}` sent a message of {client} again, because rumqttd loses a group's \
                     place in a burst, and when a member resumes its session"
                )
            });
        }
    }

    /// Adds the limits behind the violations of MQTT that a rumqttd without a journal has committed.
    pub(super) fn add_rumqttd_violations(&self, causes: &mut Causes) {
        let mut add = |broker: &Endpoint, limit, what: &str| {
            if self.system.is_rumqttd(broker) && !self.system.has_journal(broker) {
                let session = SessionKey::of_whole_broker(broker);
                causes.add(Cause::Rumqttd(limit), &session, || format!("`{broker}` {what}"));
            }
        };
        for (rule, breach) in self.protocol.violations() {
            let last_event = breach.entries.last().map(|entry| &entry.event);
            let Some(Event::Packet(packet)) = last_event else { continue };
            match rule {
                ProtocolRule::IdInUse | ProtocolRule::PublishAfterPubrel => {
                    let what = format!(
                        "used a packet id again too early, because rumqttd counts from 1 to \
                         {MAX_INFLIGHT} on each connection, and does not wait for PUBCOMP"
                    );
                    add(packet.sender(), RumqttdLimit::PacketId, &what);
                }
                ProtocolRule::DupMissing | ProtocolRule::DupUnexpected => {
                    let what = "sent a wrong DUP flag, because rumqttd passes on the publisher's flag, \
                         and sets none itself";
                    add(packet.sender(), RumqttdLimit::DupFlag, what);
                }
                _ => {}
            }
        }
        for wrong in &self.anomalies.wrong_deliveries.kept {
            if matches!(
                wrong.what,
                WrongDeliveryKind::HigherQos(_) | WrongDeliveryKind::LowerQos(_)
            ) {
                let what = "sent a message with the wrong QoS, because rumqttd keeps the first QoS of a \
                     subscription";
                add(&wrong.session.broker, RumqttdLimit::FirstQos, what);
            }
        }
        if self.protocol.may_have_more_violations() {
            causes.note_undercounted(Cause::Rumqttd(RumqttdLimit::PacketId));
            causes.note_undercounted(Cause::Rumqttd(RumqttdLimit::DupFlag));
        }
        if self.anomalies.wrong_deliveries.is_full() {
            causes.note_undercounted(Cause::Rumqttd(RumqttdLimit::FirstQos));
        }
    }
}

/// The log in which a delivery waits: that of the matching filter with the highest QoS.
fn log_of(session: &Session, delivery: &Delivery) -> LogKey {
    let matching =
        session.subscriptions.iter().filter(|(filter, _)| filter.matches(&delivery.topic));
    let filter = matching.max_by_key(|(_, subscription)| subscription.options.qos);
    (filter.map(|(filter, _)| filter.clone()), delivery.rule.clone())
}
