//! Finds three mistakes of a user's client as a subscriber:
//!
//! - It reconnects with a new session, and does not subscribe again.
//! - It misses messages while it is offline, because of a clean session or QoS 0.
//! - Its filters overlap, so it receives a message twice.
//!
//! Only the account says how many messages that concerns.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use twinboard_messaging::mqtt::packet::{Publish, Subscribe};
use twinboard_messaging::mqtt::{Filter, QoS, Topic};
use twinboard_messaging::program::fence::is_fence;
use twinboard_messaging::text::{joined, listed};

use super::{Accepted, Client};
use crate::verdict::LOST_AFTER;
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

/// A client has subscribed within this time after CONNACK, if it is going to.
const SUBSCRIBE_TIME: Duration = Duration::from_millis(500);
/// The copies of one message come within this time.
const COPY_TIME: Duration = Duration::from_millis(100);
/// At most this many topics are followed for one client.
const MAX_TOPICS: usize = 100;

#[derive(Debug, Clone, Default)]
pub(super) struct Subscribing {
    forgotten: Option<ForgottenSubscriptions>,
    /// Whether it has published on its present or last connection.
    has_published: bool,
    /// Whether all that it has received on its present or last connection was retained; none before
    /// the first message.
    has_only_read_state: Option<bool>,
    /// What was not queued while it was offline. A broker may still send it, as a retained message
    /// for example.
    missed: BTreeMap<Topic, MissedMessages>,
    /// For the topics that several of its filters match: how many messages the broker has still to
    /// send.
    owed: BTreeMap<Topic, u64>,
    /// The last message that it has received on a topic which several of its filters match.
    last: Option<Arrival>,
    /// Whether what it misses until its next connection is not a mistake of its own.
    pub is_absence_excused: bool,
}

#[derive(Debug, Clone)]
struct Arrival {
    topic: Topic,
    payload: Bytes,
    at: Duration,
}

/// The subscriptions that have ended with an earlier session.
#[derive(Debug, Clone)]
struct ForgottenSubscriptions {
    filters: Vec<Filter>,
    /// Whether the client that had them has also published.
    has_published: bool,
    /// Whether its connection has ended without DISCONNECT.
    was_cut: bool,
    /// Whether it has subscribed to something since. Then only a missed message shows that it wants
    /// these, too.
    is_partial: bool,
    /// Whether CONNACK has called the new session present.
    is_called_present: bool,
    has_missed: bool,
}

/// The messages on one topic that the broker did not queue while the client was offline.
#[derive(Debug, Clone)]
struct MissedMessages {
    last_payload: Bytes,
    /// The publisher, if the subscription has a higher QoS than the message.
    publisher: Option<SessionKey>,
    /// Whether the client had a session. Without one, the QoS does not matter.
    had_session: bool,
}

impl Subscribing {
    /// A new connection. `old` is the client as it was before, and `new` as it is now.
    pub(super) fn connect(&mut self, old: &Client, new: &Client, is_resumed: bool) {
        // A program has used one client to read something, and goes on with another one.
        let is_other = old.has_left && (old.is_anonymous() || old.session != new.session);
        let has_published = std::mem::take(&mut self.has_published);
        if is_other {
            self.forgotten = None;
        } else if is_resumed {
            // It may never have read the CONNACK that called this session new.
            let unrenewed = self.forgotten.take().filter(|lost| lost.was_cut && !lost.is_partial);
            self.forgotten =
                unrenewed.map(|lost| ForgottenSubscriptions { is_called_present: true, ..lost });
        } else if !old.subscriptions.is_empty() {
            let filters = old.subscriptions.keys().cloned().collect();
            self.forgotten = Some(ForgottenSubscriptions {
                filters,
                has_published,
                was_cut: !old.has_left,
                is_partial: false,
                is_called_present: false,
                has_missed: false,
            });
        }
        if is_other {
            self.missed.clear();
        }
        if !is_resumed {
            self.missed.retain(|_, missed| !missed.had_session);
            self.owed.clear();
        }
        self.last = None;
        self.is_absence_excused = false;
        self.has_only_read_state = None;
    }

    /// The client has lost these subscriptions, although its CONNACK has Session Present.
    pub(super) fn lose_unnoticed(&mut self, filters: Vec<Filter>) {
        if !filters.is_empty() {
            self.forgotten = Some(ForgottenSubscriptions {
                filters,
                // It is the same client, whether or not it publishes.
                has_published: true,
                was_cut: true,
                is_partial: false,
                is_called_present: true,
                has_missed: false,
            });
        }
    }

    /// Its connection has ended, so what it has missed is noted anew.
    pub(super) fn end(&mut self) {
        self.missed.clear();
        if let Some(forgotten) = &mut self.forgotten {
            forgotten.has_missed = false;
        }
    }

    /// The client sends SUBSCRIBE, so the filters in it are no longer forgotten.
    pub(super) fn subscribe(&mut self, request: &Subscribe) {
        let Some(forgotten) = &mut self.forgotten else { return };
        forgotten.filters.retain(|old| request.filters.iter().all(|(new, _)| new != old));
        forgotten.is_partial = true;
        forgotten.has_missed = false;
        // A client that has left with DISCONNECT may want other topics now.
        if !forgotten.was_cut || forgotten.filters.is_empty() {
            self.forgotten = None;
        }
    }

    pub(super) fn publish(&mut self) {
        self.has_published = true;
        // This is another program with the same id, such as `mosquitto_pub` after `mosquitto_sub`.
        if self.forgotten.as_ref().is_some_and(|forgotten| !forgotten.has_published) {
            self.forgotten = None;
        }
    }

    /// The filters to which a connected client should have subscribed again by now.
    pub(super) fn forgotten_filters(&self, client: &Client, now: Duration) -> &[Filter] {
        match &self.forgotten {
            Some(forgotten) if now >= client.since + SUBSCRIBE_TIME => &forgotten.filters,
            _ => &[],
        }
    }

    /// Its broker has accepted a message.
    pub(super) fn message(&mut self, client: &Client, at: Duration, message: &Accepted<'_>) {
        let topic = message.topic;
        // A subscriber to `#` that misses a fence has missed nothing.
        if is_fence(topic.as_str()) {
            return;
        }
        if client.connection.is_some()
            && self.forgotten_filters(client, at).iter().any(|filter| filter.matches(topic))
            && client.matching(topic).next().is_none()
            && let Some(forgotten) = &mut self.forgotten
        {
            forgotten.has_missed = true;
        }
        let Some(qos) = client.matching(topic).map(|(_, qos)| qos).max() else { return };
        if client.matching(topic).count() > 1 && self.owed.len() < MAX_TOPICS {
            *self.owed.entry(topic.clone()).or_default() += 1;
        }
        if client.connection.is_none() && !self.is_absence_excused {
            self.note_if_missed(client, qos, message);
        }
    }

    /// Notes a message that an offline client wants, if the broker does not queue it. `qos` is the
    /// highest QoS of the matching subscriptions.
    fn note_if_missed(&mut self, client: &Client, qos: QoS, message: &Accepted<'_>) {
        let Accepted { publisher, topic, publish } = *message;
        let had_session = client.connect.keeps_session();
        // A client with a clean session that says DISCONNECT may want no more messages. If it has a
        // fixed id and asks for QoS 1, it probably does, except for a retained state, which it
        // reads when it comes back.
        let expects_all = !client.is_anonymous() && qos > QoS::AtMostOnce && !publish.retain;
        let is_wanted = had_session || !client.has_left || expects_all;
        let has_room = self.missed.len() < MAX_TOPICS || self.missed.contains_key(topic);
        let is_unqueued = !had_session || qos.min(publish.qos) == QoS::AtMostOnce;
        if is_wanted && is_unqueued && has_room {
            let publisher =
                if had_session && qos > QoS::AtMostOnce { Some(publisher.clone()) } else { None };
            let last_payload = publish.payload.clone();
            self.missed
                .insert(topic.clone(), MissedMessages { last_payload, publisher, had_session });
        }
    }

    /// Records a message to the client. It may be one that counted as missed, or a second copy
    /// because of overlapping filters.
    pub(super) fn receive(
        &mut self,
        client: &Client,
        at: Duration,
        topic: &Topic,
        publish: &Publish,
        causes: &mut Causes,
    ) {
        *self.has_only_read_state.get_or_insert(true) &= publish.retain;
        let is_in_time = publish.retain || at < client.since + SUBSCRIBE_TIME;
        if is_in_time
            && self.missed.get(topic).is_some_and(|missed| missed.last_payload == publish.payload)
        {
            self.missed.remove(topic);
        }
        if publish.dup || client.matching(topic).count() < 2 {
            return;
        }
        let arrival = Arrival { topic: topic.clone(), payload: publish.payload.clone(), at };
        // Each accepted message explains one arrival. An equal one right behind it is a copy.
        let last = self.last.replace(arrival);
        if !publish.retain
            && let Some(owed) = self.owed.get_mut(topic)
        {
            *owed -= 1;
            self.owed.retain(|_, owed| *owed > 0);
        } else if self.owed.len() < MAX_TOPICS
            && let Some(last) = last
            && last.topic == *topic
            && last.payload == publish.payload
            && at < last.at + COPY_TIME
        {
            client.report(causes, Cause::Overlap, || {
                let filters = client.matching(topic).map(|(filter, _)| format!("`{filter}`"));
                let filters = joined(filters, "and");
                format!(
                    "received a message on {topic} twice, because its subscriptions {filters} \
                     overlap"
                )
            });
        }
    }

    /// Reports the subscriptions that the client has not renewed, and the messages that it has
    /// missed.
    pub(super) fn add_absences(&self, client: &Client, now: Duration, causes: &mut Causes) {
        let connected_for = now.saturating_sub(client.since);
        self.report_forgotten(client, connected_for, causes);
        self.report_missed(client, connected_for, causes);
    }

    /// Reports forgotten filters if the client has subscribed to nothing for [`LOST_AFTER`], or has
    /// missed a message for lack of them.
    fn report_forgotten(&self, client: &Client, connected_for: Duration, causes: &mut Causes) {
        if let Some(ForgottenSubscriptions {
            filters,
            has_missed,
            is_partial,
            is_called_present,
            ..
        }) = &self.forgotten
            && (connected_for >= LOST_AFTER && !is_partial
                || *has_missed && connected_for >= 2 * SUBSCRIBE_TIME)
        {
            client.report(causes, Cause::NoSubscribe, || {
                let session = if client.connect.clean_start { "a clean" } else { "a new" };
                let filters = listed(filters.iter().map(|filter| format!("`{filter}`")), 3);
                let why = if *is_called_present {
                    "; CONNACK called the session present, because an earlier CONNECT had begun it"
                } else {
                    ""
                };
                format!(
                    "reconnected with {session} session and did not subscribe to {filters} again, \
                     so it receives nothing there{why}"
                )
            });
        }
    }

    /// Reports what the client has missed while offline, and blames its clean session, the QoS of
    /// its subscription, or the publisher's QoS.
    fn report_missed(&self, client: &Client, connected_for: Duration, causes: &mut Causes) {
        // A client that is awake only for a moment has had its time when it leaves.
        if connected_for < SUBSCRIBE_TIME && !client.has_left {
            return;
        }
        // It has come only to read a retained state.
        if client.has_left
            && !client.connect.keeps_session()
            && self.has_only_read_state == Some(true)
        {
            return;
        }
        let mut by_publisher = BTreeMap::new();
        // What it misses for lack of a subscription is left to `report_forgotten`.
        for (topic, missed) in
            self.missed.iter().filter(|(topic, _)| client.matching(topic).next().is_some())
        {
            let group = (&missed.publisher, missed.had_session);
            by_publisher.entry(group).or_insert(topic);
        }
        for ((publisher, had_session), topic) in by_publisher {
            let missed = format!("missed what was published on {topic} while it was offline");
            match publisher {
                None if !had_session => client.report(causes, Cause::CleanSession, || {
                    format!("{missed}: it has a clean session")
                }),
                None => client.report(causes, Cause::Qos0Subscription, || {
                    format!("{missed}: it has a persistent session, but subscribes with QoS 0")
                }),
                Some(publisher) => causes.add(Cause::Qos0Message, publisher, || {
                    format!(
                        "{} {missed}: `{}` publishes with QoS 0",
                        client.subject(),
                        publisher.client
                    )
                }),
            }
        }
    }
}
