//! The statistics under `$SYS/broker`, with the topics of mosquitto. Every `sys_interval`, the
//! broker publishes the values that have changed, retained and with QoS 2. [mosquitto's manual,
//! section "Broker status", versions 2.0 and 2.1]
//!
//! Differences from mosquitto: this broker's own bridges do not count as clients; these statistics
//! do not count as retained or stored messages; `clients/maximum` counts clients that were
//! connected at the same time, as the manual says. `heap/current`, `heap/maximum` and `packet/out`
//! are missing: the allocator is not measured, and the core does not know what waits to be written. `clients/queued`,
//! `connection/NAME/queued`, `cluster` and `standby` are not in mosquitto. A client that stands for an HTTP request
//! changes no value.
//!
//! The statistics are not stored, make no events and do not appear in [`Status`](crate::broker::Status):
//! only subscribers get them. A bridge's `connection/NAME/state` is in `bridges/forward.rs`.

use std::fmt::Display;

use super::counters::Counters;
use crate::broker::Broker;
use crate::broker::bridges::bridge::Link;
use crate::broker::settings::differences::Difference;
use crate::broker::timers::Timer;
use crate::mqtt::{Message, QoS, Topic};

impl Broker {
    /// Publishes the values that have changed, and sets the timer for the next time.
    pub(in crate::broker) fn publish_statistics(&mut self) {
        self.update_statistics();
        self.timers.set(self.now + self.settings.sys_interval, Timer::Statistics);
    }

    /// Publishes the values that have changed.
    pub(in crate::broker) fn update_statistics(&mut self) {
        let mut values = self.values();
        if !self.settings.limits.has(Difference::Packets) {
            values.extend(self.additional_values());
        }
        values.extend(self.sys.loads(self.now, &self.counters));
        for (topic, value) in values {
            if self.sys.update_value(&topic, &value) {
                self.publish_sys(&topic, value);
            }
        }
    }

    /// All values except load averages.
    fn values(&self) -> Vec<(String, String)> {
        let Counters { connected, packets, publishes, publish_bytes, bytes, .. } = self.counters;
        let total = self.clients();
        let messages = &self.commits.message_refs;
        let version = format!("twinboard version {}", env!("CARGO_PKG_VERSION"));
        let uptime = self.now.saturating_sub(self.sys.started_at).as_secs();
        let values: [(&str, &dyn Display); 25] = [
            ("version", &version),
            ("uptime", &format_args!("{uptime} seconds")),
            ("clients/total", &total),
            ("clients/maximum", &self.counters.max_connected),
            ("clients/connected", &connected),
            ("clients/active", &connected),
            ("clients/disconnected", &(total - connected)),
            ("clients/inactive", &(total - connected)),
            ("messages/stored", &messages.count()),
            ("store/messages/count", &messages.count()),
            ("store/messages/bytes", &messages.payload_bytes()),
            ("subscriptions/count", &self.counters.subscriptions),
            ("shared_subscriptions/count", &self.counters.shared_subscriptions),
            ("retained messages/count", &self.retained.count()),
            ("clients/expired", &self.counters.expired),
            ("messages/received", &packets.received),
            ("messages/sent", &packets.sent),
            ("publish/messages/received", &publishes.received),
            ("publish/messages/sent", &publishes.sent),
            ("publish/messages/dropped", &self.counters.dropped),
            ("publish/bytes/received", &publish_bytes.received),
            ("publish/bytes/sent", &publish_bytes.sent),
            ("bytes/received", &bytes.received),
            ("bytes/sent", &bytes.sent),
            ("connections/socket/count", &self.counters.sockets),
        ];
        values.map(|(topic, value)| (topic.to_owned(), value.to_string())).into()
    }

    /// The values that mosquitto lacks: the lengths of the queues, and the state of the cluster and of the standby.
    pub(in crate::broker) fn additional_values(&self) -> Vec<(String, String)> {
        let clients = self.sessions.iter().filter(|session| session.bridge.is_none());
        let of_clients: usize = clients.map(|session| session.outgoing.len()).sum();
        let mut values = vec![("clients/queued".to_owned(), of_clients.to_string())];
        for (settings, bridge) in self.settings.bridges.iter().zip(&self.bridges) {
            let queued = self.sessions[bridge.session].outgoing.len();
            values.push((format!("connection/{}/queued", settings.name), queued.to_string()));
        }
        if self.settings.cluster.is_some() {
            let nodes = self.bridges.iter().filter(|bridge| self.is_bridge_to_node(bridge.session));
            let (here, away): (Vec<_>, Vec<_>) =
                nodes.partition(|bridge| matches!(bridge.link, Link::Up { .. }));
            // A node that has left the cluster is not missing.
            let missing =
                away.iter().filter(|bridge| !matches!(bridge.link, Link::Stopped)).count();
            values.push(("cluster/connected".to_owned(), here.len().to_string()));
            values.push(("cluster/missing".to_owned(), missing.to_string()));
        }
        if let Some(has_standby) = self.has_standby {
            values.push(("standby".to_owned(), u8::from(has_standby).to_string()));
        }
        values
    }

    /// Number of clients' sessions, connected or not.
    pub(in crate::broker) fn clients(&self) -> usize {
        self.sessions.len() - self.bridges.len() - self.counters.for_http
    }

    fn publish_sys(&mut self, topic: &str, value: String) {
        let topic = Topic::parse(&format!("$SYS/broker/{topic}")).expect("topic has no wildcards");
        let numbered = self.assign_id(Message::new(topic, value, QoS::ExactlyOnce, true));
        self.route(&numbered, None);
    }
}
