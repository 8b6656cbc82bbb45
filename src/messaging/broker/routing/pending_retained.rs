//! The retained messages of QoS 0 that a SUBSCRIBE asked for and that were not sent yet. They are
//! kept as filters and topics: copies for many overlapping filters would take far more memory.
//!
//! ```text
//! SUBSCRIBE ---> the first MAX_BURST_BYTES ---> connection
//!                the rest: pending --- the connection takes more ---> connection
//! ```
//!
//! Meanwhile the connection does not count as writable, so that new messages wait behind them.

use std::time::Duration;

use super::retained::RetainedMessage;
use crate::broker::Broker;
use crate::broker::event::Cause;
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::broker::storage::durable::Subscription;
use crate::broker::timers::Timer;
use crate::mqtt::QoS;

/// Bytes of retained messages to send before checking whether the connection takes more.
pub(super) const MAX_BURST_BYTES: usize = 1 << 20;

/// Time for the connection's task to write before it gets more.
const PAUSE: Duration = Duration::from_millis(1);

impl Broker {
    /// Sends pending retained messages, as long as the connection takes more.
    pub(in crate::broker) fn send_pending_retained(&mut self, conn: ConnId, key: SessionKey) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        if connection.pending_retained.is_empty() {
            return;
        }
        // `is_writable` is false while messages are pending, so take them out first.
        let mut pending = std::mem::take(&mut connection.pending_retained);
        self.retained.expire(self.now, &mut self.commits);
        let mut room = MAX_BURST_BYTES;
        while room > 0 && self.is_writable(conn) {
            let options = pending.options;
            if let Some(topic) = pending.topics.pop_front() {
                // The message may have been replaced or cleared since.
                let retained = self.retained.get(&topic).cloned();
                if let Some(RetainedMessage { numbered, .. }) =
                    retained.filter(|retained| self.is_qos0_delivery(key, retained, options))
                {
                    room = room.saturating_sub(numbered.message.size_bytes());
                    let options = DeliveryOptions::retained(
                        QoS::AtMostOnce,
                        Cause::Subscribed,
                        options.identifier,
                    );
                    self.deliver(key, &numbered, options);
                }
            } else if let Some((filter, options)) = pending.filters.pop_first() {
                let matched = self.retained.matched_by(&filter).into_iter();
                pending.topics = matched
                    .filter(|retained| self.is_qos0_delivery(key, retained, options))
                    .map(|retained| retained.numbered.message.topic.clone())
                    .collect();
                pending.options = options;
            } else {
                return;
            }
        }
        let takes_more = self.is_writable(conn);
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.pending_retained = pending;
        }
        if takes_more {
            self.resume_pending_retained(conn);
        }
    }

    /// Continues after [`PAUSE`]; a connection that has stalled by then continues when it has
    /// drained.
    pub(super) fn resume_pending_retained(&mut self, conn: ConnId) {
        let pending = self.connections.get(&conn).map(|connection| &connection.pending_retained);
        if pending.is_some_and(|pending| !pending.is_empty()) {
            self.timers.set(self.now + PAUSE, Timer::PendingRetained(conn));
        }
    }

    /// Whether this subscription gets a retained message, and with QoS 0.
    fn is_qos0_delivery(
        &self,
        key: SessionKey,
        retained: &RetainedMessage,
        options: Subscription,
    ) -> bool {
        let is_own =
            options.no_local && retained.origin.as_ref() == Some(&self.sessions[key].client);
        !is_own && self.delivery_qos(retained.numbered.message.qos, options.qos) == QoS::AtMostOnce
    }
}
