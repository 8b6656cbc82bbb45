//! Enforces the keep-alive of clients. [MQTT 5.0, section 3.1.2.10]

use std::time::Duration;

use super::connection::PeerKind;
use crate::broker::Broker;
use crate::broker::ids::ConnId;
use crate::broker::settings::Limits;
use crate::broker::timers::Timer;
use crate::mqtt::Reason;
use crate::mqtt::packet::Connect;

impl Broker {
    /// Sets the one timer of a connection and cancels the old one. Otherwise each closed connection
    /// would leave a timer behind, for up to 27 hours.
    pub(super) fn set_inactivity_timer(&mut self, conn: ConnId, at: Option<Duration>) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            let timer = Timer::Inactivity(conn);
            self.timers.reset(&mut connection.inactivity_timer_at, at, timer);
        }
    }

    /// Closes a connection that has been silent for too long, or sets its timer again. [MQTT-3.1.2-22; 3.1.1: MQTT-3.1.2-24]
    pub(in crate::broker) fn check_inactivity(&mut self, conn: ConnId) {
        let Some(connection) = self.connections.get(&conn) else { return };
        let Some(timeout) = connection.inactivity_timeout else { return };
        if connection.paused || self.is_store_overloaded() {
            return self.set_inactivity_timer(conn, Some(self.now + timeout));
        }
        let until = connection.last_received + timeout;
        if until > self.now {
            self.set_inactivity_timer(conn, Some(until));
        } else if connection.peer == PeerKind::Unidentified {
            self.close(conn, "no CONNECT came");
        } else {
            let text = "nothing came for one and a half times the keep-alive";
            self.close_with_reason(conn, Reason::KeepAliveTimeout, text);
        }
    }
}

/// The client's keep-alive in seconds, limited by `max_keepalive`.
pub(super) fn keep_alive_s(limits: &Limits, connect: &Connect) -> u16 {
    match limits.max_keepalive_s {
        0 => connect.keep_alive_s,
        max_s if connect.keep_alive_s == 0 => max_s,
        max_s => connect.keep_alive_s.min(max_s),
    }
}
