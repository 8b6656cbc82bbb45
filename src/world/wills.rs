//! Finds out which messages are will messages. A PUBLISH does not say that, but the events of a native broker do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::Snapshot;
use crate::broker::Event as BrokerEvent;
use crate::mqtt::Topic;
use crate::system::System;
use crate::trace::{Entry, Event};

/// A broker may report a will message this much later than a cable reports its packet.
const REPORT_DELAY: Duration = Duration::from_millis(5);

/// For the topic and the size of each will message: when it was published from then on, and whether as a will message.
pub(crate) struct Wills<'a>(BTreeMap<(&'a Topic, usize), Vec<(Duration, bool)>>);

impl<'a> Wills<'a> {
    /// Those among the last events. This is fast enough for each frame.
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        Self::among(&snapshot.system, snapshot.trace.iter())
    }

    pub(crate) fn among(system: &System, entries: impl Iterator<Item = &'a Arc<Entry>>) -> Self {
        let bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
        let bridges: BTreeSet<_> =
            bridges.flat_map(|own| [&own.local_clientid, &own.remote_clientid]).collect();
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for entry in entries {
            let Event::Broker {
                event:
                    BrokerEvent::Published { packet, client: Some(client), topic, size_bytes, .. },
                ..
            } = &entry.event
            else {
                continue;
            };
            if packet.is_none() {
                all.entry((topic, *size_bytes)).or_default().push((entry.at, true));
            } else if let Some(times) =
                all.get_mut(&(topic, *size_bytes)).filter(|_| !bridges.contains(client))
            {
                times.push((entry.at, false));
            }
        }
        Self(all)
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
        let Some(times) = self.0.get(&(topic, size)) else { return false };
        let earlier = &times[..times.partition_point(|(own, _)| *own <= at + REPORT_DELAY)];
        earlier.last().is_some_and(|(_, is_will)| *is_will)
    }
}
