//! Looks up what the ledger knows about a PUBLISH of a broker, so that
//! [`matching`](super::matching) can decide which delivery it is.
//!
//! A native broker reports which message it sends, and then the match is *exact*. For other
//! brokers, it is the oldest pending delivery with the same topic and payload.

use twinboard_messaging::broker::MessageId;
use twinboard_messaging::broker::event::Cause;
use twinboard_messaging::broker::inventory::PayloadDigest;
use twinboard_messaging::mqtt::{ClientId, QoS};

use super::PublishPacket;
use super::matching::{ByContent, ByReport, KnownDelivery, PublishMatch, RetainFlag, SentBefore};
use super::wrong_delivery::ReportedPublish;
use crate::verdict::journey::HopState;
use crate::verdict::ledger::journey_log::Recorder;
use crate::verdict::ledger::message::arrived_publishes;
use crate::verdict::ledger::session::{Content, DeliveryKey};
use crate::verdict::ledger::{
    BrokerState, DeliveryProgress, Ledger, Message, MessageKey, Session, SessionKey,
};
use crate::verdict::quirks::Quirk;

/// A search among equal messages looks at no more than this many deliveries or messages.
const MAX_SEARCHED_DELIVERIES: usize = 100;

fn retain_flag(session: &Session, sent: &PublishPacket<'_>) -> RetainFlag {
    if !sent.publish.retain {
        RetainFlag::Unset
    } else if session.keeps_retain_flag(sent.topic) {
        RetainFlag::MayBeLive
    } else {
        RetainFlag::OfCopy
    }
}

/// Whether all subscriptions that match a message were granted only after it had come.
fn came_before_suback(session: &Session, message: &Message) -> bool {
    let matching =
        session.subscriptions.iter().filter(|(filter, _)| filter.matches(&message.topic));
    let first_suback = matching.filter_map(|(_, subscription)| subscription.since).min();
    !message.is_restored() && first_suback.is_some_and(|suback| message.routed_at() < suback)
}

/// The groups of a session's shared subscriptions. Each has a session of its own, named after its
/// filter. Those with the fewest members come first, because they most likely choose this one.
fn groups_of<'a>(broker: &'a BrokerState, session: &Session) -> Vec<&'a Session> {
    let mut filters: Vec<_> =
        session.subscriptions.keys().filter(|filter| filter.group().is_some()).collect();
    filters.sort_by_cached_key(|filter| {
        broker.sessions.values().filter(|member| member.subscriptions.contains_key(filter)).count()
    });
    let names = filters.into_iter().map(|filter| ClientId::new(filter.as_str()));
    names.filter_map(|name| broker.sessions.get(&name)).collect()
}

impl Ledger {
    /// What a PUBLISH contains, and whether that is exact.
    pub(super) fn match_publish(
        &mut self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        report: Option<ReportedPublish>,
    ) -> (PublishMatch, bool) {
        let exact = report.and_then(|report| self.evidence_by_report(to, sent, report)?.decide());
        let found = exact.or_else(|| Some(self.evidence_by_content(to, sent)?.decide()));
        let found = match found {
            Some(PublishMatch::Repeated(_))
                if report.is_some_and(|it| it.cause == Cause::Subscribed) =>
            {
                PublishMatch::Retained
            }
            Some(PublishMatch::Pending(key))
                if exact.is_none() && self.is_rather_will(to, sent, key) =>
            {
                PublishMatch::Unknown
            }
            found => found.unwrap_or(PublishMatch::Unknown),
        };
        if !matches!(found, PublishMatch::Pending(_))
            && let Some(delivery) = self.match_unknown_subscription(to, sent, report)
        {
            return (PublishMatch::Pending(delivery), exact.is_some());
        }
        (found, exact.is_some())
    }

    /// Whether a PUBLISH carries a will, and not this delivery with the same content. A will may be
    /// only inferred, so it never takes the packet of an owed delivery.
    fn is_rather_will(
        &mut self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        (key, index): DeliveryKey,
    ) -> bool {
        let Some(message) = self.messages.get(key) else { return false };
        let came = message.first_entry();
        if message.deliveries[index].owed
            || !self.journeys.log().will_topics.contains(&message.topic)
        {
            return false;
        }
        let is_gone = !message.retain
            && self.find_session(to).is_some_and(|it| self.was_never_queued(it, (key, index)));
        let recorder = Recorder::of(self);
        recorder.awaited_will(to, sent).is_some_and(|will| will.0 < came)
            || (is_gone && recorder.wills_like(to, sent).next().is_some())
    }

    /// The delivery whose unfinished handshake this PUBLISH repeats, with the same packet id.
    pub(super) fn find_resent_delivery(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        report: Option<ReportedPublish>,
    ) -> Option<DeliveryKey> {
        let PublishPacket { publish, topic, .. } = *sent;
        let id = publish.packet_id?;
        let &(message_key, index) = self.find_session(to)?.outgoing.get(&id)?;
        // A broker that has lost its state may use an open packet id for an equal message.
        let reported = report.and_then(|report| report.message);
        if !publish.dup && reported.is_some_and(|key| key != message_key) {
            return None;
        }
        let message = self.messages.get(message_key)?;
        let delivery = &message.deliveries[index];
        if delivery.topic != *topic
            || message.payload != publish.payload
            || delivery.progress == DeliveryProgress::Lost
        {
            return None;
        }
        Some((message_key, index))
    }

    /// The number of the message from before the trace that this PUBLISH delivers, at a broker that
    /// lists such messages, but does not report when it sends them.
    pub(super) fn find_restored(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
    ) -> Option<MessageId> {
        if !self.has_quirk(&to.broker, Quirk::SavesWithoutEvents) {
            return None;
        }
        let opening = self.restarts.opening(&to.broker)?;
        let payload = &sent.publish.payload;
        for &(key, index) in self.find_session(to)?.pending.iter().take(MAX_SEARCHED_DELIVERIES) {
            // Those messages come first.
            let message = self.messages.get(key).filter(|message| message.is_restored())?;
            let has_payload = match opening.awaited_payload(key) {
                Some(digest) => digest == PayloadDigest::of(payload),
                None => message.payload == payload,
            };
            if has_payload && message.deliveries[index].topic == *sent.topic {
                return message.number;
            }
        }
        None
    }

    fn evidence_by_report(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        report: ReportedPublish,
    ) -> Option<ByReport> {
        let session = self.find_session(to)?;
        let ReportedPublish { cause, number, message } = report;
        let retain = retain_flag(session, sent);
        let Some(message) = message else {
            let first = self.brokers.get(&to.broker)?.first_number;
            let is_from_before = first.is_none_or(|first| number < first);
            return Some(ByReport::UnknownMessage { cause, retain, is_from_before });
        };
        let mut deliveries = self.messages.get(message)?.deliveries.iter().enumerate();
        let Some((index, delivery)) =
            deliveries.find(|(_, delivery)| delivery.to == *to && delivery.topic == *sent.topic)
        else {
            return Some(ByReport::NoDelivery { cause, retain });
        };
        let delivery = KnownDelivery {
            key: (message, index),
            progress: delivery.progress,
            is_pending: session.pending.contains(&(message, index)),
            is_exact: delivery.exact,
            may_be_copy: sent.publish.retain
                && delivery.progress.arrived()
                && self.may_resend_retained(to, message),
        };
        Some(ByReport::Delivery { cause, retain, delivery })
    }

    fn evidence_by_content(&self, to: &SessionKey, sent: &PublishPacket<'_>) -> Option<ByContent> {
        let PublishPacket { publish, topic, .. } = *sent;
        let broker = self.brokers.get(&to.broker)?;
        let session = broker.sessions.get(&to.client)?;
        let content = (topic.clone(), publish.payload.clone());
        let mut owners = std::iter::once(session).chain(groups_of(broker, session));
        let find_pending = |owner| self.find_pending(owner, &content, sent.publish.retain);
        let pending = owners.clone().find_map(find_pending).or_else(|| {
            self.exchangeable_groups(broker, session, &content).into_iter().find_map(find_pending)
        });
        let retain = retain_flag(session, sent);
        let mut evidence =
            ByContent { retain, pending, sent_before: None, is_retained_for_bridge: false };
        // The rest takes longer to find, and matters only if nothing is pending.
        if pending.is_some() {
            return Some(evidence);
        }
        if session.copies.get(&content).is_some_and(|copies| copies.last.is_some())
            && let Some(key) = self.find_resent_by_publisher(to, sent)
        {
            evidence.sent_before = Some(SentBefore {
                key,
                has_fitting_qos: true,
                equals_will: false,
                may_be_copy: false,
            });
            return Some(evidence);
        }
        evidence.is_retained_for_bridge = session.rules.is_some()
            && broker.retained.iter().any(|(local_topic, retained)| {
                retained.payload == publish.payload && session.is_sent_as(local_topic, topic)
            });
        if let Some((message, index)) = owners.find_map(|owner| owner.copies.get(&content)?.last) {
            let qos = self.messages.get(message).map(|message| message.deliveries[index].qos);
            // Such a broker resends an unacknowledged message like a new one, without DUP.
            let is_resend = self.has_quirk(&to.broker, Quirk::ForgetsHandshakes)
                && publish.qos == QoS::AtLeastOnce
                && session.persistent
                && session.outgoing.values().any(|open| *open == (message, index));
            let is_raised_repeat = self.has_quirk(&to.broker, Quirk::RaisesQos)
                && self.messages.get(message).is_some_and(|message| message.passed_on > 1);
            evidence.is_retained_for_bridge &= !is_resend;
            evidence.sent_before = Some(SentBefore {
                key: (message, index),
                // Otherwise, only the copy for another subscription may have another QoS.
                has_fitting_qos: is_raised_repeat
                    || qos.is_none_or(|qos| qos == publish.qos)
                    || session.count_matching(topic) > 1,
                equals_will: broker.wills.contains_key(&content),
                may_be_copy: publish.retain && !is_resend && self.may_resend_retained(to, message),
            });
        }
        Some(evidence)
    }

    /// A member of several groups gets an equal packet for each, so an earlier packet may have been
    /// taken for the wrong group. These are the groups that can make up for that: those of the
    /// session, those of the members that have got this content for one of them, and so on.
    fn exchangeable_groups<'a>(
        &self,
        broker: &'a BrokerState,
        session: &'a Session,
        content: &Content,
    ) -> Vec<&'a Session> {
        let last_receiver = |group: &Session| {
            let (key, index) = group.copies.get(content)?.last?;
            let packet = self.messages.get(key)?.deliveries[index].last_publish()?;
            broker.sessions.get(packet.connection.client.as_ref()?)
        };
        let mut groups = groups_of(broker, session);
        let mut next = 0;
        while let Some(&group) = groups.get(next) {
            for other in last_receiver(group).map_or_default(|member| groups_of(broker, member)) {
                if !groups.iter().any(|known| std::ptr::eq(*known, other)) {
                    groups.push(other);
                }
            }
            next += 1;
        }
        groups
    }

    /// The delivery of an equal message that has come to the broker more often than to this session,
    /// because its publisher has resent it with QoS 1.
    fn find_resent_by_publisher(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
    ) -> Option<DeliveryKey> {
        let connected = self.tracker().connection(sent.connection)?.connect_entry;
        let recent = self.messages.iter().rev().take(MAX_SEARCHED_DELIVERIES);
        let mut repeated = recent.filter(|message| {
            let last_arrival = arrived_publishes(&message.incoming_packets).skip(1).last();
            // After a new connection, a packet with the retain flag may be the retained copy.
            message.payload == sent.publish.payload
                && last_arrival.is_some_and(|last| !sent.publish.retain || connected < last.number)
        });
        repeated.find_map(|message| {
            let index = message.deliveries.iter().position(|delivery| {
                delivery.to == *to
                    && delivery.topic == *sent.topic
                    && delivery.qos == sent.publish.qos
                    && (1..message.passed_on).contains(&delivery.arrivals)
            })?;
            Some((message.key, index))
        })
    }

    /// Adds a delivery for a new message that a session from before the trace gets by a
    /// subscription which the ledger does not know.
    fn match_unknown_subscription(
        &mut self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        report: Option<ReportedPublish>,
    ) -> Option<DeliveryKey> {
        let session = self.find_session(to)?;
        if session.seen_from_start
            || session.count_matching(sent.topic) > 0
            || self.restarts.knows_all_subscriptions(&to.broker)
        {
            return None;
        }
        let key = match report {
            Some(ReportedPublish { cause: Cause::Live, message, .. }) => message?,
            Some(_) => return None,
            None => {
                // Takes the oldest equal message after the last one that this session has a
                // delivery of. A client with the bridge flag does not get its own.
                let is_bridge = self.tracker().connection(sent.connection)?.connect.bridge;
                let recent = self.messages.iter().rev().take(MAX_SEARCHED_DELIVERIES);
                let equal = recent.filter(|message| {
                    message.topic == *sent.topic
                        && message.payload == sent.publish.payload
                        && message.broker == to.broker
                        && !(is_bridge && message.publisher.client == to.client)
                });
                equal
                    .take_while(|message| {
                        message.deliveries.iter().all(|delivery| delivery.to != *to)
                    })
                    .last()?
                    .key
            }
        };
        self.add_unforeseen_delivery(key, to)
    }

    /// Whether a session may get a message again because it is retained: the session subscribed
    /// after the message came, or it may have missed retained messages. A native broker does not
    /// store this cause: after a restart, it reports such a delivery as [`Cause::Live`].
    fn may_resend_retained(&self, to: &SessionKey, message: MessageKey) -> bool {
        let Some(session) = self.find_session(to) else { return true };
        let Some(message) = self.messages.get(message) else { return true };
        let came = message.first_entry();
        let mut later = session.history.iter().filter(|period| period.renewed >= came);
        session.may_resend_retained
            || message.is_restored()
            || later.any(|period| period.filter.matches(&message.topic))
    }

    /// The first pending delivery with this content. The broker may not know a message that was cut
    /// before its acknowledgement and that the publisher does not repeat, or it may have read
    /// it before the SUBSCRIBE. Then the next equal one is taken, if the order allows it.
    fn find_pending(
        &self,
        session: &Session,
        content: &Content,
        retain: bool,
    ) -> Option<DeliveryKey> {
        let pending = &session.copies.get(content)?.pending;
        let mut equal = pending
            .iter()
            .copied()
            .take(MAX_SEARCHED_DELIVERIES)
            .skip_while(|key| self.was_never_queued(session, *key));
        let Some(first) = equal.next() else {
            // A retained copy is that of the newest message.
            let is_newest = retain || pending.len() > MAX_SEARCHED_DELIVERIES;
            return if is_newest { pending.last() } else { pending.first() }.copied();
        };
        let is_doubtful =
            |message: &Message| self.is_given_up(message) || came_before_suback(session, message);
        let doubtful = self.messages.get(first.0).filter(|message| is_doubtful(message));
        let Some(doubtful) = doubtful else { return Some(first) };
        let is_sure = |delivery: &DeliveryKey| {
            self.messages.get(delivery.0).is_some_and(|message| !is_doubtful(message))
        };
        let Some(next) = equal.find(is_sure) else { return Some(first) };
        let mut between = session
            .pending
            .range(first..next)
            .take(MAX_SEARCHED_DELIVERIES)
            .filter(|delivery| is_sure(delivery));
        let would_break_order = between.any(|delivery| {
            self.messages.get(delivery.0).is_some_and(|message| doubtful.is_ordered_with(message))
        });
        Some(if would_break_order { first } else { next })
    }

    /// Whether the broker has dropped a pending delivery without a report, because the session was
    /// offline, its queue was full, or the message lost its connection before the PUBREL.
    fn was_never_queued(&self, session: &Session, (key, index): DeliveryKey) -> bool {
        let Some(message) = self.messages.get(key) else { return false };
        let is_unreleased = message.qos_on_arrival() == QoS::ExactlyOnce
            && !message.has_pubrel()
            && self.forwards_at_pubrel(&message.broker);
        let connection = message.last_publish().map(|packet| packet.connection.number);
        if is_unreleased && connection.is_some_and(|it| self.tracker().connection(it).is_none()) {
            return true;
        }
        match self.journeys.log().delay_of(key, &message.deliveries[index].to.client) {
            Some(HopState::BeyondQueueLimit) => session.queue.is_late(message.came_at(), self.now),
            Some(state) => state.is_loss(),
            None => false,
        }
    }

    /// Whether a message has no acknowledgement, and its publisher will not repeat it.
    fn is_given_up(&self, message: &Message) -> bool {
        if message.promised {
            return false;
        }
        let Some(id) = message.packet_id else { return false };
        let publisher = self.find_session(&message.publisher_key());
        publisher.is_some_and(|session| session.has_given_up(message.key, id))
    }
}
