//! The broker's side of HTTP requests, each of which arrives as a
//! [marked MQTT client](super::http).
//!
//! Its acknowledgement becomes the status 200, so it is sent only when no bridge can discard the
//! message any more: the bridge's queue is on disk, or the remote broker has acknowledged the message.
//! A message to `$bridge/NAME/TOPIC` always waits for the remote broker.
//!
//! Such a client can also ask for the broker's health, which comes as a user property in CONNACK.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::http::{CLIENT_PREFIX, bridge_topic, is_for_bridge, is_for_http};
use crate::broker::Broker;
use crate::broker::event::Cause;
use crate::broker::ids::{BridgeNumber, ConnId, SessionKey};
use crate::broker::routing::route::Publisher;
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::broker::storage::durable::MessageId;
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::packet::Connect;
use crate::mqtt::{Message, QoS, Reason, Topic};

/// The HTTP request whose message is being routed.
#[derive(Debug, Clone, Copy)]
pub(in crate::broker) struct Request {
    conn: ConnId,
    names_bridge: bool,
    /// Why a bridge does not take the message.
    refusal: Option<Reason>,
}

impl Broker {
    /// Passes on the message of an HTTP request, and returns the reason code for its acknowledgement.
    pub(in crate::broker) fn publish_request(
        &mut self,
        conn: ConnId,
        message: Message,
        origin: &Publisher,
    ) -> Reason {
        let names_bridge = is_for_bridge(&message.topic);
        let refused_before = self.refused_copies;
        self.request = Some(Request { conn, names_bridge, refusal: None });
        let reason = if names_bridge {
            self.publish_to_bridge(message, origin)
        } else if self.publish_message(message, Some(origin)) {
            Reason::Success
        } else {
            Reason::NoMatchingSubscribers
        };
        match self.request.take().and_then(|request| request.refusal) {
            Some(refusal) => refusal,
            None if self.refused_copies > refused_before => Reason::QuotaExceeded,
            None => reason,
        }
    }

    /// Gives a message to the bridge that its topic names.
    fn publish_to_bridge(&mut self, message: Message, origin: &Publisher) -> Reason {
        let settings = Arc::clone(&self.settings);
        let bridges = settings.bridges.iter().enumerate();
        let found = bridges.filter_map(|(at, bridge)| {
            let rest = message.topic.as_str().strip_prefix(&bridge_topic(&bridge.name, ""))?;
            Some((at, Topic::parse(rest).ok()?))
        });
        // Of the bridges `a` and `a/b`, the longer name is meant.
        let found = found.min_by_key(|(_, topic)| topic.as_str().len());
        let Some((bridge, topic)) = found else { return Reason::NoMatchingSubscribers };
        let key = self.bridges[bridge].session;
        let can_wait = self.sessions[key].persistent && message.qos > QoS::AtMostOnce;
        if self.sessions[key].conn.is_none() && !can_wait {
            return Reason::ImplementationSpecificError;
        }
        if can_wait && self.sessions[key].outgoing.is_full_link(&settings.limits, false) {
            return Reason::QuotaExceeded;
        }
        let options = DeliveryOptions {
            qos: message.qos,
            retain: message.retain && settings.bridges[bridge].outgoing_retain,
            subscription_ids: Vec::new(),
            refusable: true,
            cause: Cause::Live,
        };
        let numbered = self.assign_id(message);
        self.emit_published(&numbered, Some(origin));
        let renamed = self.assign_id(Message { topic, ..Message::clone(&numbered.message) });
        self.emit_taken_out(BridgeNumber(bridge), None, &numbered, &renamed);
        self.deliver_to_bridge(key, &renamed, options);
        Reason::Success
    }

    /// Delivers a message to the session of a bridge. If it is that of an HTTP request, the request
    /// is refused when the bridge discards it, and waits as long as the bridge still could.
    pub(in crate::broker) fn deliver_to_bridge(
        &mut self,
        key: SessionKey,
        numbered: &NumberedMessage,
        options: DeliveryOptions,
    ) {
        if let Some(request) = &mut self.request {
            let session = &self.sessions[key];
            let is_acknowledged = options.qos > QoS::AtMostOnce;
            let can_queue =
                session.persistent && (is_acknowledged || self.settings.limits.queue_qos0_messages);
            let is_saved = session.persistent && self.settings.persistence;
            if session.conn.is_none() && !can_queue {
                request.refusal = Some(Reason::ImplementationSpecificError);
            } else if is_acknowledged
                && (request.names_bridge || !is_saved)
                && let Some(connection) = self.connections.get_mut(&request.conn)
            {
                connection.awaited_deliveries.push((key, numbered.id));
                self.awaited_deliveries.insert((key, numbered.id), request.conn);
            }
        }
        self.deliver(key, numbered, options);
    }

    /// The text of [`HEALTH`](super::http::HEALTH), with one line for each problem; `None` unless this CONNECT is a
    /// health check. Of the clients of HTTP requests, only a health check brings a client id.
    pub(super) fn health(&self, connect: &Connect) -> Option<String> {
        if !is_for_http(connect) || connect.client_id.as_str().is_empty() {
            return None;
        }
        // These are statistics by their topics below `$SYS/broker`.
        let values: BTreeMap<_, _> = self.additional_values().into_iter().collect();
        let count =
            |name: &str| values.get(name).map_or(0, |value| value.parse().unwrap_or(0_usize));
        let mut text = String::new();
        if self.has_standby == Some(false) {
            text += "the standby is missing\n";
        }
        let queue_topics = values.keys().filter(|name| name.ends_with("/queued"));
        let queued: usize = queue_topics.map(String::as_str).map(count).sum();
        for (count, what) in
            [(count("cluster/missing"), "nodes are missing"), (queued, "messages wait")]
        {
            if count > 0 {
                text += &format!("{what}: {count}\n");
            }
        }
        Some(text)
    }

    /// The beginning of the client id that a client without one gets.
    pub(super) fn client_prefix(&self, conn: ConnId, connect: &Connect) -> String {
        if is_for_http(connect) {
            CLIENT_PREFIX.to_owned()
        } else {
            self.limits_of(conn).auto_id_prefix.clone()
        }
    }

    pub(in crate::broker) fn is_for_http(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(|connection| connection.is_for_http)
    }

    /// The clean session of a bridge has ended with its messages.
    pub(in crate::broker) fn refuse_waiting_requests(&mut self, key: SessionKey) {
        let awaited = self.awaited_deliveries.keys().filter(|(session, _)| *session == key);
        for (_, message) in awaited.copied().collect::<Vec<_>>() {
            self.delivery_ended(key, message, false);
        }
    }

    /// A session has got or dropped a message. If it is that of a bridge, a request may wait for that.
    pub(in crate::broker) fn delivery_ended(
        &mut self,
        key: SessionKey,
        message: MessageId,
        is_delivered: bool,
    ) {
        let Some(conn) = self.awaited_deliveries.remove(&(key, message)) else { return };
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        connection.awaited_deliveries.retain(|awaited| *awaited != (key, message));
        // While the request is routed, it has no acknowledgement yet that could be changed or sent.
        if let Some(request) = self.request.as_mut().filter(|request| request.conn == conn) {
            request.refusal = Some(Reason::QuotaExceeded);
            return;
        }
        if !is_delivered {
            connection.refuse_held();
        }
        self.send_held();
    }
}
