//! Gives will messages their journeys. Only a native broker reports them. At another one, the trace
//! has the end of the owner's connection and the will's packets, in any order.

use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::mqtt::{Filter, Message, QoS, Topic};

use super::Recorder;
use crate::trace::Entry;
use crate::verdict::LOST_AFTER;
use crate::verdict::journey::{HopState, JourneyKey, Origin};
use crate::verdict::ledger::journey_log::{JourneyRecord, MAX_WAITING, PublishedWill};
use crate::verdict::ledger::outgoing::PublishPacket;
use crate::verdict::ledger::{Delivery, MessageKey, is_brokers_own};
use crate::verdict::tracker::{SessionKey, TrackedConnection};

impl Recorder<'_> {
    /// A native broker reports that it publishes the will of `owner`, for which these deliveries
    /// are expected. Returns its journey and its content, if those are known.
    pub(crate) fn follow_will(
        &mut self,
        owner: &SessionKey,
        event: &BrokerEvent,
        mut deliveries: Vec<Delivery>,
        entry: &Entry,
    ) -> Option<(JourneyKey, Message)> {
        let BrokerEvent::Published { message: number, topic, qos, retain, size_bytes, .. } = event
        else {
            return None;
        };
        if is_brokers_own(topic) {
            return None;
        }
        // The event has no payload.
        let mut wills = self.brokers.wills_of(owner).iter();
        let (_, payload) = wills
            .find(|(will_topic, payload)| will_topic == topic && payload.len() == *size_bytes)?;

        // The broker may report the will before the cable reports the end of that connection.
        if self.brokers.find_session(owner).is_some_and(|session| !session.persistent) {
            deliveries.retain(|delivery| delivery.to != *owner);
        }
        let message = Message::new(topic.clone(), payload.clone(), *qos, *retain);
        let journey = self.begin_will(entry, topic);
        self.log.tag(entry, journey, entry.number);
        self.set_will(journey, owner, &message, deliveries);
        if self.pending.wills.len() >= MAX_WAITING {
            self.pending.wills.pop_first();
        }
        self.pending.wills.insert((*number, owner.broker.clone()), journey);
        Some((journey, message))
    }

    /// The journey of the will of a connection that ends with this entry. Returns `None` if the
    /// broker has published it long before, so that these need not be its deliveries.
    pub(crate) fn infer_will(
        &mut self,
        connection: &TrackedConnection,
        deliveries: Vec<Delivery>,
        entry: &Entry,
    ) -> Option<JourneyKey> {
        let will = &connection.connect.will.as_ref()?.message;
        let seen = self.recent_wills().rfind(|(key, record)| {
            key.0 > connection.connect_entry
                && record.topic == will.topic
                && self.is_live_without_owner(record, &connection.session, &will.payload)
        });
        let journey = match seen {
            Some((_, record)) if record.at + LOST_AFTER < entry.at => return None,
            Some((key, _)) => key,
            None => self.begin_will(entry, &will.topic),
        };
        self.set_will(journey, &connection.session, will, deliveries);
        Some(journey)
    }

    fn set_will(
        &mut self,
        journey: JourneyKey,
        owner: &SessionKey,
        message: &Message,
        deliveries: Vec<Delivery>,
    ) {
        let delays: Vec<_> = self.delays(None, &deliveries).collect();
        let stored = deliveries.iter().filter(|delivery| {
            delivery.qos > QoS::AtMostOnce
                && self.brokers.find_session(&delivery.to).is_some_and(|it| it.persistent)
        });
        let stored_for = stored.map(|delivery| delivery.to.clone()).collect();
        let with_connections = deliveries.into_iter().map(|delivery| {
            let session = self.brokers.find_session(&delivery.to);
            (delivery, session.and_then(|session| session.connection))
        });
        let will = PublishedWill {
            broker: owner.broker.clone(),
            payload: message.payload.clone(),
            qos: message.qos,
            retain: message.retain,
            deliveries: with_connections.collect(),
            stored_for,
        };
        if let Some(record) = self.log.record_mut(journey) {
            record.origin = Origin::Will(Some(owner.client.clone()));
            record.will = Some(Box::new(will));
            record.delays.extend(delays);
        }
    }

    fn begin_will(&mut self, entry: &Entry, topic: &Topic) -> JourneyKey {
        if self.pending.recent_wills.len() == MAX_WAITING {
            self.pending.recent_wills.pop_front();
        }
        self.pending.recent_wills.push_back(JourneyKey(entry.number));
        self.begin_loose_journey(entry, Origin::Will(None), topic)
    }

    fn recent_wills(&self) -> impl DoubleEndedIterator<Item = (JourneyKey, &JourneyRecord)> {
        let keys = self.pending.recent_wills.iter();
        keys.filter_map(|key| Some((*key, self.log.records.get(key.0)?.as_ref())))
    }

    /// Whether a will without an owner has this payload, is from the broker of `session`, and was
    /// first seen as other than a retained copy.
    fn is_live_without_owner(
        &self,
        will: &JourneyRecord,
        session: &SessionKey,
        payload: &[u8],
    ) -> bool {
        if will.will.is_none()
            && let Some(first) = will.copies.first()
            && let Some((_, publish)) = self.entries.get(first.entry).and_then(|it| it.publish())
        {
            let receiver = self.brokers.find_session(&first.to);
            first.to.broker == session.broker
                && publish.payload == payload
                && (!publish.retain || receiver.is_some_and(|it| it.keeps_retain_flag(&will.topic)))
        } else {
            false
        }
    }

    /// The published wills that have the content of a PUBLISH, oldest first.
    pub(in crate::verdict::ledger) fn wills_like(
        &self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
    ) -> impl DoubleEndedIterator<Item = (JourneyKey, &JourneyRecord, &PublishedWill)> {
        self.recent_wills().filter_map(|(key, record)| {
            let will = record.will.as_deref()?;
            let fits = will.payload == packet.publish.payload
                && will.broker == to.broker
                && self.brokers.find_session(to)?.is_sent_as(&record.topic, packet.topic);
            fits.then_some((key, record, will))
        })
    }

    /// The oldest will with the content of a PUBLISH that its receiver still waits for.
    pub(crate) fn awaited_will(
        &self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
    ) -> Option<JourneyKey> {
        let (key, ..) = self.wills_like(to, packet).find(|(_, record, will)| {
            let Some(session) = self.brokers.find_session(to) else { return false };
            let is_unsent = |(delivery, then): &(Delivery, Option<u64>)| match delivery.group() {
                Some(group) => self.is_member(to, &group) && !self.has_served(record, will, &group),
                None => {
                    delivery.to == *to
                        && (session.persistent || *then == Some(packet.connection))
                        && record.copies.iter().all(|copy| copy.to != *to)
                }
            };
            !record.last_delay(None, &to.client).is_some_and(HopState::is_loss)
                && !session.queue.is_late(record.at, packet.entry.at)
                && will.deliveries.iter().any(is_unsent)
        })?;
        Some(key)
    }

    fn is_member(&self, client: &SessionKey, group: &Filter) -> bool {
        self.brokers.find_session(client).is_some_and(|it| it.subscriptions.contains_key(group))
    }

    /// Whether the members of a group have got more copies of a will than they get for themselves.
    fn has_served(&self, record: &JourneyRecord, will: &PublishedWill, group: &Filter) -> bool {
        let may_be_member =
            |client| self.is_member(client, group) || self.brokers.find_session(client).is_none();
        let own =
            will.deliveries.iter().filter(|(it, _)| it.group().is_none() && may_be_member(&it.to));
        record.copies.iter().filter(|copy| may_be_member(&copy.to)).count() > own.count()
    }

    /// The will that a PUBLISH carries, as far as its content shows: an awaited one, or else a repeat
    /// of the newest one. `equal` is a message with the same content.
    pub(super) fn will_in(
        &self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
        equal: Option<MessageKey>,
    ) -> Option<JourneyKey> {
        if let Some(awaited) = self.awaited_will(to, packet) {
            return Some(awaited);
        }
        let PublishPacket { publish, topic, .. } = *packet;
        let session = self.brokers.find_session(to)?;
        // A retained copy follows a SUBSCRIBE. A bridge also gets the flag with a new will.
        let is_copy = publish.retain
            && (!session.keeps_retain_flag(topic)
                || packet.entry.at < session.queue.connected_at() + LOST_AFTER);
        let (newest, ..) =
            self.wills_like(to, packet).next_back().filter(|_| publish.dup || is_copy)?;
        let equal = equal.and_then(|key| self.messages.get(key));
        equal.is_none_or(|message| message.first_entry() < newest.0).then_some(newest)
    }

    /// The journey of a PUBLISH that has the content of some client's will.
    pub(super) fn ownerless_will_in(
        &mut self,
        to: &SessionKey,
        packet: &PublishPacket<'_>,
    ) -> Option<JourneyKey> {
        let session = self.brokers.find_session(to)?;
        let mut wills = self.brokers.get(&to.broker)?.wills.keys();
        let (topic, payload) = wills.find(|(topic, payload)| {
            *payload == packet.publish.payload && session.is_sent_as(topic, packet.topic)
        })?;
        // The broker may just have sent it to other subscribers.
        let seen = self.recent_wills().find(|(_, record)| {
            packet.entry.at < record.at + LOST_AFTER
                && record.topic == *topic
                && self.is_live_without_owner(record, to, payload)
                && record.copies.iter().all(|copy| copy.to != *to)
        });
        let seen = seen.map(|(key, _)| key);
        Some(seen.unwrap_or_else(|| self.begin_will(packet.entry, topic)))
    }
}
