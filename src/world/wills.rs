//! Finds out which messages are will messages. A PUBLISH does not say that, but the events of a native broker do.

use std::time::Duration;

use super::Snapshot;
use crate::broker::Event as BrokerEvent;
use crate::mqtt::{ClientId, Topic};
use crate::trace::{Entry, Event};

/// A broker may report a will message this much later than a cable reports its packet.
const REPORT_DELAY: Duration = Duration::from_millis(5);

/// The will messages among the last events of a snapshot.
pub(crate) struct Wills<'a> {
    snapshot: &'a Snapshot,
    /// Their times, topics and sizes, oldest first.
    all: Vec<(Duration, &'a Topic, usize)>,
}

impl<'a> Wills<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        let all = snapshot.trace.iter().filter_map(|entry| match &entry.event {
            Event::Broker {
                event:
                    BrokerEvent::Published { packet: None, client: Some(_), topic, size_bytes, .. },
                ..
            } => Some((entry.at, topic, *size_bytes)),
            _ => None,
        });
        Self { snapshot, all: all.collect() }
    }

    /// Whether an entry is a PUBLISH with a will message.
    pub(crate) fn has_entry(&self, entry: &Entry) -> bool {
        let Event::Packet(packet) = &entry.event else { return false };
        packet.sender().as_board().is_some()
            && packet
                .message()
                .zip(packet.topic())
                .is_some_and(|(own, topic)| self.has(entry.at, topic, own.payload.len()))
    }

    /// Whether the last message with this topic and size at the time `at` was a will message.
    pub(crate) fn has(&self, at: Duration, topic: &Topic, size: usize) -> bool {
        let until = at + REPORT_DELAY;
        let mut same =
            self.all.iter().filter(|own| own.0 <= until && (own.1, own.2) == (topic, size));
        let Some((published, ..)) = same.next_back() else { return false };
        // A client may have published the same since then.
        !self.snapshot.trace.iter().filter(|entry| entry.at > *published && entry.at <= until).any(|entry| {
            matches!(&entry.event, Event::Broker { event: BrokerEvent::Published { packet: Some(_), client: Some(client), topic: own, size_bytes, .. }, .. }
                if (own, *size_bytes) == (topic, size) && !self.is_bridge(client))
        })
    }

    fn is_bridge(&self, client: &ClientId) -> bool {
        let mut bridges =
            self.snapshot.system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
        bridges.any(|own| own.local_clientid == *client || own.remote_clientid == *client)
    }
}
