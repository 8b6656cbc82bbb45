//! What happens to a session after its connection has ended: its will is published after the Will
//! Delay Interval, and the session is removed after its Session Expiry Interval. One timer for each
//! session serves both. [MQTT 5.0, section 3.1.2.11.2]

use std::time::Duration;

use super::pending_delivery::PendingDelivery;
use crate::broker::Broker;
use crate::broker::event::Event;
use crate::broker::ids::SessionKey;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::durable::{Expiry, Record};
use crate::broker::timers::Timer;
use crate::mqtt::{ClientId, Filter};

impl Broker {
    /// Starts the expiry interval and the will delay of a session that has lost its connection.
    pub(in crate::broker) fn start_session_expiry(&mut self, key: SessionKey) {
        let now = self.now;
        let session = &mut self.sessions[key];
        let expiry = session.expiry;
        // Mosquitto keeps even a session with an expiry of 0 until its will is due.
        let lasts = match &session.will {
            Some(will)
                if expiry == Expiry::Seconds(0)
                    && self.settings.limits.has(Difference::WillOutlivesSession) =>
            {
                Expiry::Seconds(will.stored.delay_s)
            }
            _ => expiry,
        };
        session.set_expiry(expiry, lasts.end_from(now), &mut self.commits);
        if lasts == Expiry::Seconds(0) {
            return self.end_expired_session(key);
        }
        if let Some(will) = session.will.clone() {
            // [MQTT-3.1.2-8, MQTT-3.1.3-9]
            if will.stored.delay_s == 0 {
                self.publish_will(key);
            } else {
                session.set_will(Some(will.due_from(now, Duration::ZERO)), &mut self.commits);
            }
        }
        self.set_session_timer(key);
    }

    /// Sets the one timer of a session, for its end or its will.
    pub(in crate::broker) fn set_session_timer(&mut self, key: SessionKey) {
        let session = &mut self.sessions[key];
        let due = session.will.as_ref().and_then(|will| will.stored.due);
        let at = due.into_iter().chain(session.ends_at).min();
        self.timers.reset(&mut session.timer_at, at, Timer::Session(key));
    }

    /// Ends a session that has expired, or publishes a will that is due.
    pub(in crate::broker) fn session_timer_due(&mut self, key: SessionKey) {
        let session = &mut self.sessions[key];
        session.timer_at = None;
        if session.ends_at.is_some_and(|at| at <= self.now) {
            return self.expire_session(key);
        }
        let due = session.will.as_ref().and_then(|will| will.stored.due);
        if due.is_some_and(|at| at <= self.now) {
            self.publish_will(key);
        }
        self.set_session_timer(key);
    }

    /// Lets the session of a client that is not connected expire now.
    pub(in crate::broker) fn end_session_now(&mut self, client: &ClientId) {
        self.unblock_closed(client);
        let found = self.sessions.find(client);
        if let Some(key) = found.filter(|key| self.sessions[*key].conn.is_none()) {
            self.expire_session(key);
        }
    }

    /// Ends a session, and reports that as its expiry.
    fn expire_session(&mut self, key: SessionKey) {
        let client = self.sessions[key].client.clone();
        self.report_lost_queue_of_node(key);
        self.end_expired_session(key);
        self.counters.expired += 1;
        self.emit_event(Event::SessionExpired { client });
    }

    /// Removes a session whose time is over. If it belonged to another node of the cluster, that
    /// node counts as having left.
    pub(in crate::broker) fn end_expired_session(&mut self, key: SessionKey) {
        let session = &self.sessions[key];
        let node = if session.outgoing.for_peer { Some(session.client.clone()) } else { None };
        self.end_session(key);
        if let Some(node) = node {
            self.node_left(&node);
        }
    }

    /// Removes a session and everything in it. A will that is not published yet is published first.
    /// [MQTT-3.1.2-8]
    pub(in crate::broker) fn end_session(&mut self, key: SessionKey) {
        self.forget_departure(&self.sessions[key].client.clone());
        let filters: Vec<_> = self.sessions[key].subscriptions.keys().cloned().collect();
        for filter in &filters {
            self.remove_subscriber(filter, key);
        }
        self.publish_will(key);
        self.redeliver_shared(key, &filters);
        if let Some(at) = self.sessions[key].timer_at.take() {
            self.timers.cancel(at, Timer::Session(key));
        }
        let mut session = self.sessions.remove(key);
        session.drop_held(&mut self.commits);
        let client = session.client.clone();
        let (outgoing, mut commits) = session.outgoing_and_commits(&mut self.commits);
        outgoing.clear(&mut commits);
        if session.persistent {
            self.commits.record(Record::DropSession { client });
        }
    }

    /// Delivers a session's unfinished messages from shared subscriptions to other group members.
    /// [MQTT 5.0, section 4.8.2]
    fn redeliver_shared(&mut self, key: SessionKey, filters: &[Filter]) {
        let (shared, single): (Vec<_>, Vec<_>) =
            filters.iter().partition(|filter| filter.group().is_some());
        if shared.is_empty() || self.settings.limits.has(Difference::StrictRotation) {
            return;
        }
        let is_node = self.sessions[key].outgoing.for_peer;
        for PendingDelivery { numbered, subscription_ids, .. } in
            self.sessions[key].outgoing.undelivered(self.now)
        {
            let topic = &numbered.message.topic;
            // If another subscription matches too, this may be the copy for that one. Nodes get a
            // copy for each, and only that for the group has an identifier.
            let is_for_other = if is_node {
                subscription_ids.is_empty()
            } else {
                single.iter().any(|filter| filter.matches(topic))
            };
            if is_for_other {
                continue;
            }
            if let Some(filter) = shared.iter().find(|filter| filter.matches(topic)) {
                self.deliver_to_group(filter, &numbered, true);
            }
        }
    }
}
