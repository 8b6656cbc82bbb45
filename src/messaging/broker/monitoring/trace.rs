//! Makes the events that follow a single message through the broker: it is queued, sent, missed, or
//! taken out by a bridge.
//!
//! There are several for each message, so they are made only if `Settings::trace` is on. Nothing
//! here changes a message or a session.

use crate::broker::Broker;
use crate::broker::connections::http;
use crate::broker::event::{DropReason, Event, IncomingPacket, WaitReason};
use crate::broker::ids::{BridgeNumber, ConnId, SessionKey};
use crate::broker::sessions::pending_delivery::TraceInfo;
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::packet::Publish;
use crate::mqtt::{BridgeRule, Packet, QoS};

impl Broker {
    /// The received packet of a message, and the bridge's rule that let it in, for the trace.
    pub(in crate::broker) fn incoming_packet(
        &self,
        conn: ConnId,
        publish: &Publish,
        rule: Option<&BridgeRule>,
    ) -> Option<Box<IncomingPacket>> {
        if !self.settings.trace {
            return None;
        }
        let rule = rule.map(BridgeRule::to_string);
        Some(Box::new(IncomingPacket { conn, packet_id: publish.packet_id, rule }))
    }

    /// The event for a PUBLISH that is sent. To be called before a topic alias replaces the topic.
    #[cold]
    pub(in crate::broker) fn sent_event(
        &self,
        conn: ConnId,
        packet: &Packet,
        info: TraceInfo,
    ) -> Option<Box<Event>> {
        let Packet::Publish(publish) = packet else { return None };
        let client = self.sessions[self.session_of(conn)?].client.clone();
        let Publish { packet_id, qos, retain, dup, .. } = *publish;
        let TraceInfo { message, cause } = info;
        let topic = publish.topic.clone();
        Some(Box::new(Event::Sent {
            message,
            client,
            conn,
            packet_id,
            topic,
            qos,
            retain,
            dup,
            cause,
        }))
    }

    /// Reports that a bridge sends a message out. `becomes` is the message for the remote broker.
    /// `rule` is the index of the `topic` line; none if the message names the bridge.
    pub(in crate::broker) fn emit_taken_out(
        &mut self,
        bridge: BridgeNumber,
        rule: Option<usize>,
        numbered: &NumberedMessage,
        becomes: &NumberedMessage,
    ) {
        if self.settings.trace {
            let client = self.sessions[self.bridges[bridge.0].session].client.clone();
            let settings = self.bridge_settings(bridge);
            let rule = match rule {
                Some(rule) => settings.rules[rule].to_string(),
                None => http::bridge_rule(&settings.name)
                    .map_or_else(String::new, |rule| rule.to_string()),
            };
            let topic = becomes.message.topic.clone();
            self.emit_event(Event::TakenOut {
                message: numbered.id,
                becomes: becomes.id,
                client,
                rule,
                topic,
            });
        }
    }

    /// Reports that a message waits in a session's queue. `behind` says why.
    pub(in crate::broker) fn emit_queued(
        &mut self,
        key: SessionKey,
        info: TraceInfo,
        qos: QoS,
        behind: WaitReason,
    ) {
        let TraceInfo { message: Some(message), cause } = info else { return };
        if self.settings.trace {
            let client = self.sessions[key].client.clone();
            self.emit_event(Event::Queued { message, client, qos, cause, behind });
        }
    }

    /// Reports a QoS 0 message that a session without a connection does not get. This is normal, so
    /// it is reported only in the trace.
    pub(in crate::broker) fn report_missed(&mut self, key: SessionKey, numbered: &NumberedMessage) {
        let topic = &numbered.message.topic;
        if self.settings.trace && !topic.is_dollar() {
            self.emit_event(Event::Dropped {
                message: Some(numbered.id),
                client: self.sessions[key].client.clone(),
                topic: topic.clone(),
                qos: QoS::AtMostOnce,
                reason: DropReason::Away,
            });
        }
    }
}
