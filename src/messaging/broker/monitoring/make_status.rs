//! Read-only views of a running broker, above all its [`Status`].

use std::collections::BTreeMap;

use bytes::Bytes;

use super::status::{MAX_RETAINED, SessionStatus, Status};
use crate::broker::Broker;
use crate::broker::sessions::{pending_delivery::PendingDelivery, session::Session};
use crate::mqtt::{Filter, Topic};

impl Broker {
    /// What a subscription to `#` would get: the retained messages except those under `$`.
    pub fn retained_messages(&self) -> BTreeMap<Topic, Bytes> {
        let messages = Filter::parse("#").map(|all| self.retained.matched_by(&all));
        let messages = messages.into_iter().flatten().map(|retained| retained.numbered.message);
        messages.map(|message| (message.topic.clone(), message.payload.clone())).collect()
    }

    /// For tests: all messages that are queued or in flight, each with its session.
    pub fn queued(&self) -> impl Iterator<Item = (&Session, &PendingDelivery)> {
        let sessions = self.sessions.iter();
        sessions.flat_map(|session| session.outgoing.items().map(move |item| (session, item)))
    }

    /// The broker's state now. `role` is left to the module `standby`, which alone knows it.
    pub fn status(&self) -> Status {
        let clients = self.sessions.iter().filter(|session| session.bridge.is_none());
        let mut sessions: Vec<_> = clients
            .map(|session| SessionStatus {
                is_link: session.outgoing.is_link(),
                client: session.client.clone(),
                connected: session.conn.is_some(),
                persistent: session.persistent,
                queued: session.outgoing.len(),
                waiting: session.outgoing.first_waiting(),
                subscriptions: session
                    .subscriptions
                    .iter()
                    .map(|(filter, subscription)| (filter.clone(), subscription.qos))
                    .collect(),
                waits_for: self.waits_for(session.conn),
            })
            .collect();
        sessions.sort_by(|a, b| a.client.cmp(&b.client));
        let mut topics = self.retained.table.clone();
        topics.backlog = self.backlog.len();
        Status {
            retained: self.retained.count(),
            retained_messages: self.retained.sample(MAX_RETAINED),
            refused: self.counters.dropped,
            store_error: self.commits.refusal().map(str::to_owned),
            sessions,
            bridges: self.bridges.iter().map(|bridge| self.bridge_status(bridge)).collect(),
            role: None,
            topics,
        }
    }
}
