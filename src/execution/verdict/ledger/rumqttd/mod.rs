//! Explains what goes wrong when a board runs the broker rumqttd, which has known limits: it
//! refuses some packets, drops a long backlog, and deviates from MQTT in a few ways.
//!
//! When a run meets such a limit, this module adds a [`Cause`]. It excuses no broken promise, except
//! that the journal may drop messages from a full queue, as any broker may.

mod backlog;
mod keep_alive;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use twinboard_configuration::conf::rumqttd::{MAX_INFLIGHT, check_packet, size_in_log};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::Subscribe;
use twinboard_messaging::mqtt::{Filter, Packet, Topic};

use self::backlog::Backlogs;
use self::keep_alive::KeepAliveTimer;
use super::outgoing::PublishPacket;
use super::{
    DeliveryProgress, Ledger, Message, MessageKey, Session, SessionKey, WrongDeliveryKind,
};
use crate::trace::{Endpoint, Event, PacketEvent};
use crate::verdict::causes::{Cause, Causes, RumqttdLimit};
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
}

impl RumqttdLog {
    pub(super) fn connection_ended(&mut self, session: &SessionKey) {
        self.timers.remove(session);
    }

    pub(super) fn session_ended(&mut self, session: &SessionKey) {
        self.backlogs.clear(session);
    }

    pub(super) fn state_lost(&mut self, broker: &Endpoint) {
        self.backlogs.clear_broker(broker);
        self.timers.retain(|session, _| session.broker != *broker);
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
        if let Err(refusal) = check_packet(packet, connect.clean_start) {
            let limit = match packet {
                Packet::Connect(_) => RumqttdLimit::Connect,
                Packet::Subscribe(_) => RumqttdLimit::Subscribe,
                _ => RumqttdLimit::Publish,
            };
            self.refusals.explained(&event.connection);
            let what = || format!("`{broker}` closed the connection of `{client}`: {refusal}");
            return self.causes.add(Cause::Rumqttd(limit), session, what);
        }
        if let Packet::Unsubscribe(request) = packet
            && let Some(state) = self.brokers.find_session(session)
            && let Some(filter) = request
                .filters
                .iter()
                .find(|filter| is_subscribed_before(state, filter, connection.connect_entry))
        {
            self.causes.add(Cause::Rumqttd(RumqttdLimit::Unsubscribe), session, || {
                format!(
                    "`{client}` stays subscribed to {filter} at `{broker}`, because rumqttd \
                     ignores an UNSUBSCRIBE for a filter from an earlier connection"
                )
            });
        }
        let has_journal = self.system.has_journal(broker);
        // With the bridge flag, a new QoS takes effect: see `engine/rumqttd/bridge_qos.rs`.
        if let Packet::Subscribe(request) = packet
            && !has_journal
            && event.connection.dialer.as_board().is_some()
            && let Some(state) = self.brokers.find_session(session)
            && let Some(filter) = filter_with_fixed_qos(state, request)
        {
            self.causes.add(Cause::Rumqttd(RumqttdLimit::FirstQos), session, || {
                format!(
                    "`{broker}` may ignore the new QoS of `{client}` for {filter}, because \
                     rumqttd keeps the QoS of a subscription that was made with `try_private false`"
                )
            });
        }
        // The remaining limits concern wills. rumqttd delivers none on a topic that begins with
        // `$`.
        if connect.will.as_ref().is_none_or(|will| will.message.topic.is_dollar()) {
            return;
        }
        let is_connect = matches!(packet, Packet::Connect(_));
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

    /// Follows a new message, if its broker is a rumqttd.
    pub(super) fn follow_rumqttd_message(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        if self.system.is_rumqttd(&message.broker) {
            self.follow_rumqttd_retained(key);
            self.follow_rumqttd_subscribers(key);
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

    /// Follows what a new message does to the backlog and the keep-alive timer of each subscriber.
    fn follow_rumqttd_subscribers(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        let Message { broker, topic, .. } = message;
        let is_frozen = self.protocol.is_frozen(broker.name());
        for delivery in &message.deliveries {
            let receiver = &delivery.to;
            let client = &receiver.client;
            let Some(session) = self.brokers.find_session(receiver) else { continue };
            if delivery.progress == DeliveryProgress::Lost {
                continue;
            }
            // The estimate must not drift while a subscriber keeps up.
            if session.is_online() && session.pending.len() <= 1 {
                self.rumqttd.backlogs.clear(receiver);
            }
            let size = size_in_log(topic, &message.payload);
            if self.rumqttd.backlogs.add(receiver, filter_for(session, topic), size) {
                self.causes.add(Cause::Rumqttd(RumqttdLimit::Backlog), receiver, || {
                    format!(
                        "`{broker}` may have dropped the oldest messages for `{client}`, because \
                         rumqttd queues only about 2 MiB for each filter"
                    )
                });
                if self.system.has_journal(broker) {
                    self.brokers.session(receiver).drops_messages = true;
                }
            }
            if !is_frozen
                && let Some(timer) = self.rumqttd.timers.get_mut(receiver)
                && timer.message(delivery.qos, self.now)
            {
                let seconds = timer.keep_alive.as_secs();
                self.rumqttd.timers.remove(receiver);
                self.causes.add(Cause::Rumqttd(RumqttdLimit::KeepAlive), receiver, || {
                    format!(
                        "`{client}` sent nothing for longer than its keep-alive of {seconds} s, \
                         but `{broker}` held back its will, because rumqttd restarts that timer \
                         with each message to the client"
                    )
                });
            }
        }
    }

    /// Follows a PUBLISH to a session, if a rumqttd has sent it.
    pub(super) fn follow_rumqttd_delivery(&mut self, to: &SessionKey, sent: &PublishPacket<'_>) {
        if self.system.is_rumqttd(&to.broker)
            && let Some(session) = self.brokers.find_session(to)
        {
            let size = size_in_log(sent.topic, &sent.publish.payload);
            self.rumqttd.backlogs.subtract(to, filter_for(session, sent.topic), size);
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

/// Whether a session has this filter, and its last SUBSCRIBE for it came before that entry.
fn is_subscribed_before(session: &Session, filter: &Filter, entry: u64) -> bool {
    let last = session.history.iter().rfind(|period| period.filter == *filter);
    last.is_some_and(|period| period.until.is_none() && period.renewed < entry)
}

/// A filter of the request to which the session first subscribed with another QoS, and without the
/// bridge flag. In MQTT 3.1.1, only that flag sets No Local.
fn filter_with_fixed_qos<'a>(session: &Session, request: &'a Subscribe) -> Option<&'a Filter> {
    request.filters.iter().find_map(|(filter, options)| {
        let mut open = session.history.iter().filter(|period| period.until.is_none());
        let first = open.find(|period| period.filter == *filter)?.requested;
        (!first.no_local && first.qos != options.qos).then_some(filter)
    })
}

/// The first filter of a session that matches a topic; none for the session of a bridge at its own
/// broker.
fn filter_for(session: &Session, topic: &Topic) -> Option<Filter> {
    session.subscriptions.keys().find(|filter| filter.matches(topic)).cloned()
}
