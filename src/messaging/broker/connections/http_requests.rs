//! The broker's side of HTTP requests, each of which arrives as a
//! [marked MQTT client](super::http).
//!
//! A message to `$bridge/NAME/TOPIC` is acknowledged only after the remote broker has acknowledged
//! it. Such a client can also ask for the broker's health, which comes as a user property in
//! CONNACK.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::http::{CLIENT_PREFIX, bridge_topic, is_for_http};
use crate::broker::Broker;
use crate::broker::event::Cause;
use crate::broker::ids::{BridgeNumber, ConnId};
use crate::broker::routing::route::Publisher;
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::broker::storage::durable::MessageId;
use crate::mqtt::packet::Connect;
use crate::mqtt::{Message, QoS, Reason, Topic};

impl Broker {
    /// Gives a message to the bridge that its topic names. The acknowledgement waits until the
    /// remote broker has the message.
    pub(in crate::broker) fn publish_to_bridge(
        &mut self,
        conn: ConnId,
        message: Message,
        origin: &Publisher,
    ) -> Reason {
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
        if options.qos == QoS::AtMostOnce {
            self.deliver(key, &renamed, options);
            return Reason::Success;
        }
        self.awaited_deliveries.insert(renamed.id, conn);
        self.deliver(key, &renamed, options);
        // If `deliver` has dropped the message, `delivery_ended` has removed the entry.
        if !self.awaited_deliveries.contains_key(&renamed.id) {
            return Reason::QuotaExceeded;
        }
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.awaited_delivery = Some(renamed.id);
        }
        Reason::Success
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

    /// A bridge has delivered or dropped a message. A client may wait for that.
    pub(in crate::broker) fn delivery_ended(&mut self, message: MessageId, is_delivered: bool) {
        let Some(conn) = self.awaited_deliveries.remove(&message) else { return };
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        if connection.awaited_delivery == Some(message) {
            connection.awaited_delivery = None;
            if !is_delivered {
                connection.refuse_held();
            }
            self.send_held();
        }
    }
}
