//! Follows rumqttd's keep-alive timer for one client. Each packet to the client restarts it,
//! although only a packet from the client should [MQTT-3.1.2-24]. [rumqttd 0.20, `link/remote.rs`]
//!
//! So a dead client stays connected while messages come for it, and its will is late. This model
//! lets the verdict name that as the cause.

use std::time::Duration;

use twinboard_configuration::conf::rumqttd::MAX_INFLIGHT;
use twinboard_messaging::mqtt::QoS;

/// The time by which rumqttd's clock and the trace may differ.
const TOLERANCE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub(super) struct KeepAliveTimer {
    pub keep_alive: Duration,
    silent_since: Duration,
    restarted: Duration,
    /// The messages with QoS 1 or 2 since the client's last packet.
    unacknowledged: usize,
}

impl KeepAliveTimer {
    /// Starts the timer when a packet of the client has arrived.
    pub(super) fn start(keep_alive: Duration, now: Duration) -> Self {
        Self { keep_alive, silent_since: now, restarted: now, unacknowledged: 0 }
    }

    /// rumqttd has a message for the client. Returns whether only such messages have kept the
    /// connection open.
    pub(super) fn message(&mut self, qos: QoS, now: Duration) -> bool {
        let limit = self.keep_alive.mul_f32(1.5);
        if now > self.restarted + limit || self.unacknowledged >= MAX_INFLIGHT {
            return false;
        }
        self.restarted = now;
        self.unacknowledged += usize::from(qos > QoS::AtMostOnce);
        now > self.silent_since + limit + TOLERANCE
    }
}
