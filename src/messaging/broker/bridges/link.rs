//! Handles the packets that a bridge receives from its remote broker, and the end of that
//! connection. `dial.rs` opens it.
//!
//! After CONNACK, the bridge resumes its session, or starts anew if the remote broker has lost it.
//! If CONNACK refuses a feature, such as MQTT 5, the next attempt goes without that feature.

use std::sync::Arc;
use std::time::Duration;

use super::bridge::Link;
use crate::broker::Broker;
use crate::broker::connections::connection::PeerKind;
use crate::broker::event::{Cause, Event, WaitReason};
use crate::broker::ids::{BridgeNumber, ConnId, SessionKey};
use crate::broker::sessions::pending_delivery::TraceInfo;
use crate::broker::sessions::queue::Accepts;
use crate::broker::settings::differences::Difference;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::{Ack, ConnAck, Notice, ProtocolLevel, Publish};
use crate::mqtt::{Message, Packet, Properties, QoS, Reason};

impl Broker {
    /// Handles a packet from the remote broker. Any packet counts as an answer to PINGREQ.
    pub(in crate::broker) fn link_packet(
        &mut self,
        conn: ConnId,
        bridge: BridgeNumber,
        packet: Packet,
    ) {
        if let Link::Up { pinged, .. } = &mut self.bridges[bridge.0].link {
            *pinged = None;
        }
        let key = self.bridges[bridge.0].session;
        let up = matches!(self.bridges[bridge.0].link, Link::Up { .. });
        match packet {
            Packet::ConnAck(answer) if !up => self.remote_connack(bridge, conn, &answer),
            _ if !up => self.close(conn, "the remote broker's first packet is not CONNACK"),
            Packet::Publish(publish) => self.link_publish(bridge, conn, publish),
            Packet::PubAck(ack) | Packet::PubRec(ack)
                if ack.reason == Reason::QuotaExceeded
                    && !self.settings.limits.has(Difference::RefusalIsFinal) =>
            {
                self.remote_quota_exceeded(conn, key, &ack);
            }
            Packet::PubAck(_) | Packet::PubRec(_) | Packet::PubComp(_) | Packet::PubRel(_) => {
                self.handle_ack(conn, key, &packet);
            }
            Packet::SubAck(answers) => self.remote_suback(bridge, &answers),
            Packet::UnsubAck(answers) => self.remote_unsuback(bridge, answers.id),
            Packet::PingResp => {}
            Packet::PingReq if self.settings.limits.has(Difference::Packets) => {
                self.send(conn, Packet::PingResp, false);
            }
            Packet::Disconnect(notice) if self.is_v5(conn) => self.remote_disconnect(conn, &notice),
            _ => {
                let text = "the remote broker sent a packet that only a client sends";
                self.close_with_reason(conn, Reason::ProtocolError, text);
            }
        }
    }

    /// Whether this is a remote broker whose CONNACK has not come.
    pub(in crate::broker) fn is_awaiting_connack(&self, peer: PeerKind) -> bool {
        match peer {
            PeerKind::RemoteBroker(bridge) => {
                !matches!(self.bridges[bridge.0].link, Link::Up { .. })
            }
            PeerKind::Unidentified | PeerKind::Client(_) => false,
        }
    }

    /// Handles CONNACK. The bridge bit is the flag by which a CONNECT with `try_private` says that
    /// it comes from a bridge.
    fn remote_connack(&mut self, bridge: BridgeNumber, conn: ConnId, answer: &ConnAck) {
        match answer.reason {
            Reason::Success => self.link_up(bridge, conn, answer),
            Reason::UnsupportedProtocolVersion
                if self.bridge_level(bridge) == ProtocolLevel::V5 =>
            {
                // [mosquitto 2.1.2, `src/handle_connack.c`]
                self.bridges[bridge.0].accepts_v5 = false;
                self.close(
                    conn,
                    "the remote broker does not accept MQTT 5: the next try is with 3.1.1",
                );
            }
            Reason::RetainNotSupported if self.bridges[bridge.0].accepts_retained_will => {
                self.bridges[bridge.0].accepts_retained_will = false;
                self.close(
                    conn,
                    "the remote broker retains nothing: the next try is without a retained will",
                );
            }
            Reason::UnsupportedProtocolVersion
                if self.bridge_level(bridge) != ProtocolLevel::V5
                    && self.bridge_settings(bridge).try_private
                    && self.bridges[bridge.0].accepts_bridge_bit =>
            {
                // The remote broker does not know the bridge bit: try again without it.
                self.bridges[bridge.0].accepts_bridge_bit = false;
                self.close(conn, "the remote broker does not accept the bridge bit");
            }
            reason => {
                let details = reason_suffix(&answer.properties);
                self.close(
                    conn,
                    &format!("the remote broker refused the connection: {reason}{details}"),
                );
            }
        }
    }

    /// Handles DISCONNECT from the remote broker. [MQTT 5.0, section 3.14]
    fn remote_disconnect(&mut self, conn: ConnId, notice: &Notice) {
        let details = reason_suffix(&notice.properties);
        self.close(
            conn,
            &format!("the remote broker closed the connection: {}{details}", notice.reason),
        );
    }

    /// The remote broker cannot accept a message now. The same packet must not be sent again
    /// [MQTT-4.4.0-2]. The bridge reconnects and sends the message in a new packet.
    fn remote_quota_exceeded(&mut self, conn: ConnId, key: SessionKey, ack: &Ack) {
        let (outgoing, mut commits) = self.sessions[key].outgoing_and_commits(&mut self.commits);
        if let Some((trace_info, qos)) = outgoing.requeue(ack.id, &mut commits) {
            // The connection is closed below, so the message waits for the next one.
            self.emit_queued(key, trace_info, qos, WaitReason::Offline);
            let details = reason_suffix(&ack.properties);
            self.close(conn, &format!("the remote broker accepts no messages now{details}"));
        }
    }

    /// Begins to use an accepted connection: sends what is unfinished or queued, subscribes, and
    /// exchanges the retained messages if that is needed.
    fn link_up(&mut self, bridge: BridgeNumber, conn: ConnId, answer: &ConnAck) {
        let settings = Arc::clone(&self.settings);
        let settings = &settings.bridges[bridge.0];
        let session_present = answer.session_present;
        let key = self.bridges[bridge.0].session;
        let since = self.now;
        self.bridges[bridge.0].link = Link::Up { conn, since, pinged: None, probing: false };
        self.set_up_link(bridge, conn, &answer.properties);
        self.plan_probe(bridge);
        self.set_link_timer(bridge, Some(self.now + self.keep_alive_interval(bridge)));
        let name = settings.name.clone();
        self.emit_event(Event::BridgeUp { bridge: name, session_present });
        let accepts = Accepts::of(&answer.properties);
        // After its first packet, the remote broker calls a new session present. So the loss of the
        // old one must be on the disk before.
        let after_commit = !session_present && self.expects_remote_session(bridge);
        if session_present {
            let (outgoing, mut commits) =
                self.sessions[key].outgoing_and_commits(&mut self.commits);
            outgoing.resume(accepts, &mut commits);
        } else {
            self.remote_session_lost(bridge, accepts);
        }
        self.notify_remote(bridge, conn, true, after_commit);
        self.sessions[key].begin_connection(conn);
        if self.settings.limits.has(Difference::RetainedAgain) && !settings.peer {
            // In this order, the new state is among the retained messages, and the remote broker sends none of them back.
            self.notify_locally(bridge, true);
            self.subscribe_each_rule(bridge, conn);
            self.send_waiting(key);
            self.deliver_retained_out(bridge);
            // Each address gets all retained messages, so it does not matter which one this is.
            let rules = self.exchange_digest(bridge, 0);
            self.sessions[key].set_retained_sent_for(Some(rules), &mut self.commits);
            return self.send_waiting(key);
        }
        self.send_waiting(key);
        let address_index = self.bridges[bridge.0].address_index;
        let last_address = self.address_of_last_exchange(bridge);
        let exchanges_retained = last_address.is_none();
        if exchanges_retained
            && !settings.peer
            && !defect::is_planted(Defect::BridgeStaysUnsubscribed)
        {
            self.plan_subscribing_again(bridge);
        }
        self.subscribe_remote(bridge, conn, session_present);
        if exchanges_retained || defect::is_planted(Defect::BridgeResendsRetained) {
            self.deliver_retained_out(bridge);
        } else if last_address != Some(address_index) {
            self.deliver_retained_since_left(bridge);
        }
        let digest = self.exchange_digest(bridge, address_index);
        self.sessions[key].set_retained_sent_for(Some(digest), &mut self.commits);
        self.send_waiting(key);
        self.notify_locally(bridge, true);
    }

    /// Applies the remote broker's limits. [MQTT 5.0, section 3.2.2.3]
    fn set_up_link(&mut self, bridge: BridgeNumber, conn: ConnId, properties: &Properties) {
        let server_keep_alive = properties.server_keep_alive_s();
        self.bridges[bridge.0].server_keep_alive =
            server_keep_alive.map(|seconds| Duration::from_secs(seconds.into()));
        let settings = Arc::clone(&self.settings);
        let limit =
            settings.limits.outgoing_aliases().min(settings.bridges[bridge.0].max_topic_alias);
        let aliases = properties.topic_alias_maximum().unwrap_or(0).min(limit);
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.set_max_packet_size(properties);
            let most = settings.bridges[bridge.0].max_packet_size.unwrap_or(usize::MAX);
            connection.max_packet_size = connection.max_packet_size.min(most);
            connection.aliases.max_outgoing = aliases;
        }
    }

    /// Whether a bridge has had a session that its remote broker should have kept.
    fn expects_remote_session(&self, bridge: BridgeNumber) -> bool {
        let session = &self.sessions[self.bridges[bridge.0].session];
        let had_session = session.retained_sent_for.is_some() || !session.subscriptions.is_empty();
        had_session && !self.bridge_settings(bridge).cleansession
    }

    /// The remote broker has no session of this bridge: unfinished messages are sent as new ones.
    fn remote_session_lost(&mut self, bridge: BridgeNumber, accepts: Accepts) {
        let key = self.bridges[bridge.0].session;
        let was_expected = self.expects_remote_session(bridge);
        // Mosquitto does not look at Session Present.
        let resumes_anyway = self.settings.limits.has(Difference::Packets);
        let unreleased_count =
            if resumes_anyway { 0 } else { self.sessions[key].forget_received(&mut self.commits) };
        let (outgoing, mut commits) = self.sessions[key].outgoing_and_commits(&mut self.commits);
        let (done, resent_count) = if resumes_anyway {
            outgoing.resume(accepts, &mut commits);
            (Vec::new(), outgoing.items().filter(|item| item.packet_id().is_some()).count())
        } else {
            outgoing.resume_as_new(accepts, &mut commits)
        };
        for message in &done {
            self.message_delivered(key, *message);
        }
        self.sessions[key].set_retained_sent_for(None, &mut self.commits);
        if defect::is_planted(Defect::BridgeStaysUnsubscribed) {
            return;
        }
        self.forget_granted(key);
        let settings = self.bridge_settings(bridge);
        if was_expected {
            let in_flight = unreleased_count + done.len() + resent_count;
            let bridge = settings.name.clone();
            self.emit_event(Event::RemoteForgot { bridge, in_flight });
        }
    }

    /// Handles the end of the link's connection, whichever side closed it.
    pub(in crate::broker) fn link_closed(
        &mut self,
        bridge: BridgeNumber,
        conn: ConnId,
        reason: &str,
    ) {
        let key = self.bridges[bridge.0].session;
        if self.sessions[key].conn == Some(conn) {
            self.note_retained_when_leaving(bridge);
            self.sessions[key].end_connection(&mut self.commits);
            if !self.sessions[key].persistent {
                self.sessions[key].forget_received(&mut self.commits);
                let (outgoing, mut commits) =
                    self.sessions[key].outgoing_and_commits(&mut self.commits);
                outgoing.clear(&mut commits);
                self.sessions[key].retained_sent_for = None;
                self.refuse_waiting_requests(key);
            }
            self.notify_locally(bridge, false);
        }
        self.node_answered(bridge, None);
        self.forget_refused(bridge);
        match self.bridges[bridge.0].link {
            Link::Up { since, .. } => {
                self.link_failed(bridge, Some(self.now.saturating_sub(since)), reason);
            }
            Link::AwaitingConnack { .. } => self.link_failed(bridge, None, reason),
            Link::Stopped => {
                self.set_link_timer(bridge, None);
                let bridge = self.bridge_settings(bridge).name.clone();
                self.emit_event(Event::BridgeDown { bridge, reason: reason.to_owned() });
            }
            Link::Waiting { .. } | Link::Dialling => {}
        }
    }

    /// Publishes the bridge's notification on the remote broker: `1` if it is `up`, else `0`.
    pub(super) fn notify_remote(
        &mut self,
        bridge: BridgeNumber,
        conn: ConnId,
        up: bool,
        after_commit: bool,
    ) {
        let settings = self.bridge_settings(bridge);
        if !settings.notifications || settings.notifications_local_only {
            return;
        }
        let outgoing_retain = settings.outgoing_retain;
        let outgoing = &mut self.sessions[self.bridges[bridge.0].session].outgoing;
        let accepts = outgoing.accepts();
        // With QoS 0, the state cannot come late and replace a newer one. If the message is lost, the connection is lost,
        // too, and then the will says 0.
        let qos = if self.settings.limits.has(Difference::MiscountedWindow) {
            QoS::AtLeastOnce
        } else {
            QoS::AtMostOnce
        };
        let qos = qos.min(accepts.max_qos);
        let id = (qos > QoS::AtMostOnce).then(|| outgoing.new_packet_id());
        let message = self.notification(bridge, up, qos);
        let retain = message.retain && outgoing_retain && accepts.retain;
        let publish = Publish::of(&Message { retain, ..message }, id);
        let trace_info = TraceInfo { message: None, cause: Cause::Live };
        self.send_message(conn, Packet::Publish(publish), trace_info, after_commit);
    }
}

/// The remote broker's reason string in brackets, or nothing.
fn reason_suffix(properties: &Properties) -> String {
    properties.reason_string().map_or_default(|text| format!(" ({text})"))
}
