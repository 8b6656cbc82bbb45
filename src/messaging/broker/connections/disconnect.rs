//! Ends connections: when the broker closes one, when it breaks, when the client sends DISCONNECT,
//! and when the broker shuts down. [MQTT 5.0, section 3.14]
//!
//! All these ways lead to `connection_closed`, which starts the session's expiry and the will's
//! delay. If flow control still blocks packets of the client, the connection stays in the table as
//! `closed` until those packets are handled.

use super::connection::PeerKind;
use crate::broker::Broker;
use crate::broker::event::Event;
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::io::Output;
use crate::broker::reasons::Ending;
use crate::broker::settings::differences::Difference;
use crate::broker::shrink::Shrink;
use crate::broker::storage::durable::Expiry;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::{Notice, ProtocolLevel};
use crate::mqtt::{Packet, Reason};

impl Broker {
    /// Closes a connection. In MQTT 5, a DISCONNECT tells the peer why. [MQTT 5.0, section 4.13]
    pub(in crate::broker) fn close_with_reason(
        &mut self,
        conn: ConnId,
        reason: Reason,
        text: &str,
    ) {
        let Some(connection) = self.connections.get(&conn) else { return };
        if connection.closed {
            return self.connection_closed(conn, text);
        }
        // DISCONNECT must not be sent before CONNACK. [MQTT-3.14.0-1]
        let connected = connection.peer != PeerKind::Unidentified
            && !self.is_awaiting_connack(connection.peer)
            && !connection.holds_connack();
        if connection.level == ProtocolLevel::V5 && connected {
            let properties = connection.final_reason_string(text);
            // It overtakes the packets that wait for a commit: those are not sent any more.
            let packet = Packet::Disconnect(Notice { reason, properties });
            self.send_now(conn, packet, None);
        }
        self.close(conn, text);
    }

    /// Closes a connection without DISCONNECT.
    pub(in crate::broker) fn close(&mut self, conn: ConnId, text: &str) {
        let Some(connection) = self.connections.get(&conn) else { return };
        if !connection.closed {
            self.outputs.push(Output::Close { conn, reason: text.to_owned() });
        }
        self.connection_closed(conn, text);
    }

    /// Handles the end of a connection, closed by either side. Packets of a client that still wait
    /// for subscribers come before its will and the end of its session.
    pub(in crate::broker) fn connection_closed(&mut self, conn: ConnId, reason: &str) {
        self.set_inactivity_timer(conn, None);
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        self.connections.shrink();
        self.awaiting_commit.remove(&conn);
        for delivery in &connection.awaited_deliveries {
            self.awaited_deliveries.remove(delivery);
        }
        let key = match connection.peer {
            PeerKind::Client(key) => key,
            PeerKind::Unidentified => return self.forget_blocked(&connection),
            PeerKind::RemoteBroker(bridge) => {
                self.forget_blocked(&connection);
                return self.link_closed(bridge, conn, reason);
            }
        };
        if !connection.closed {
            if connection.is_for_http {
                self.counters.for_http -= 1;
            } else {
                self.counters.connected -= 1;
            }
            let client = self.sessions[key].client.clone();
            let missed = self.uncomputed_qos0_of(key);
            self.sessions[key].end_connection(&mut self.commits);
            self.emit_event(Event::Disconnected { client, reason: reason.to_owned() });
            for numbered in &missed {
                self.report_missed(key, numbered);
            }
            self.update_congestion(key);
        }
        self.sessions[key].closing = connection.blocked.is_some();
        if self.sessions[key].closing {
            connection.closed = true;
            self.connections.insert(conn, connection);
        } else {
            self.start_session_expiry(key);
            self.flow.mark_ready();
        }
    }

    /// Handles DISCONNECT from a client. [MQTT-3.14.4-1 to -3]
    pub(in crate::broker) fn disconnect(&mut self, conn: ConnId, key: SessionKey, notice: &Notice) {
        let session = &mut self.sessions[key];
        if let Some(seconds) = notice.properties.session_expiry_s() {
            let expiry = Expiry::from_interval(seconds);
            if session.expiry == Expiry::Seconds(0) && expiry != Expiry::Seconds(0) {
                // [MQTT 5.0, section 3.14.2.2.2]
                let text = "a session that was to end with its connection cannot be kept";
                return self.close_with_reason(conn, Reason::ProtocolError, text);
            }
            let expiry = self.limit_expiry(expiry);
            self.sessions[key].set_expiry(expiry, None, &mut self.commits);
        }
        if notice.reason == Reason::Success && !defect::is_planted(Defect::WillAfterDisconnect) {
            self.sessions[key].set_will(None, &mut self.commits);
        }
        let text = Ending::Disconnect.text();
        let latest = self.commits.latest();
        if self.commits.is_durable(latest) || self.commits.commit_error().is_some() {
            return self.close(conn, text);
        }
        // The only answer to DISCONNECT is that the connection is closed. This answer waits until
        // the changes are durable: the removed will and the end of the session.
        if self.connections.get(&conn).is_some_and(|connection| !connection.closed) {
            self.close_after_commit.push((latest, conn));
        }
        self.connection_closed(conn, text);
    }

    /// Stops the bridges, closes all connections, and saves the state. [MQTT 5.0, section 4.13.1]
    pub(in crate::broker) fn shut_down(&mut self) {
        self.unblock_all();
        if self.settings.limits.has(Difference::WillsAtStop) {
            // Mosquitto publishes all wills before it closes any connection.
            self.is_stopping = true;
            let keys = self.connections.values().filter_map(|connection| match connection.peer {
                PeerKind::Client(key) => Some(key),
                PeerKind::Unidentified | PeerKind::RemoteBroker(_) => None,
            });
            let mut keys: Vec<_> = keys.collect();
            keys.sort_unstable();
            for key in keys {
                self.publish_will(key);
            }
        }
        for bridge in 0..self.bridges.len() {
            let bridge = crate::broker::BridgeNumber(bridge);
            self.command_bridge(bridge, crate::broker::BridgeCommand::Stop);
        }
        let mut all: Vec<_> = self.connections.keys().copied().collect();
        all.sort_unstable();
        for conn in all {
            self.close_with_reason(conn, Reason::ServerShuttingDown, Ending::Shutdown.text());
        }
        self.commits.save();
    }
}
