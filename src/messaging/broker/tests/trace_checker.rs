//! Checks that a broker's trace events tell the truth: each PUBLISH that it sends has a matching
//! `Sent` event, and no event names an unknown message. `TestBench` passes all outputs through this
//! check in each test that turns `Settings::trace` on.

use std::collections::{BTreeMap, BTreeSet};

use super::test_bench::*;
use crate::broker::MessageId;
use crate::broker::monitoring::sys_values::is_reserved_topic;

#[derive(Debug, Default)]
pub(crate) struct TraceChecker {
    /// Messages that entered the broker, before or after its last start.
    known: BTreeSet<MessageId>,
    /// The topics of the broker's aliases.
    aliases: BTreeMap<(ConnId, u16), Topic>,
    /// Number of PUBLISH packets sent.
    pub sent: usize,
}

impl TraceChecker {
    /// Adds messages that the broker has from its store.
    pub(crate) fn add_known<'a>(&mut self, messages: impl IntoIterator<Item = &'a MessageId>) {
        self.known.extend(messages);
    }

    /// Checks the outputs of one input: the `Sent` event of each PUBLISH comes directly before it,
    /// and each message in an event has entered the broker before.
    #[track_caller]
    pub(crate) fn read(&mut self, broker: &Broker, outputs: &[Output]) {
        // Statistics have no `Published` event, but all of them are retained.
        let statistics = broker.retained.matched_by(&filter("$SYS/broker/#"));
        let statistics = statistics.iter().map(|retained| &retained.numbered);
        let statistics = statistics.filter(|numbered| is_reserved_topic(&numbered.message.topic));
        self.known.extend(statistics.map(|numbered| numbered.id));
        let mut announced = None;
        for output in outputs {
            match output {
                Output::Send { conn, packet: Packet::Publish(publish) } => {
                    let event = announced.take();
                    assert_eq!(event, Some(self.event_fields(*conn, publish)), "{outputs:?}");
                    self.sent += 1;
                }
                other => assert_eq!(announced.take(), None, "before {other:?}"),
            }
            let Output::Event(event) = output else { continue };
            self.add_entered(event);
            if let Some(message) = message_of(event) {
                assert!(self.known.contains(&message), "{event:?} names an unknown message");
            }
            announced = fields(event);
        }
        assert_eq!(announced, None, "no PUBLISH follows the last event");
    }

    fn add_entered(&mut self, event: &Event) {
        let new = match event {
            Event::Published { message, .. } => *message,
            Event::TakenOut { message, becomes, .. } if becomes != message => *becomes,
            _ => return,
        };
        assert!(self.known.insert(new), "{event:?} reuses a message number");
    }

    /// The fields that the event of this packet must have.
    fn event_fields(&mut self, conn: ConnId, publish: &Publish) -> Fields {
        let topic = match publish.properties.topic_alias() {
            Some(alias) if publish.topic.is_omitted() => self.aliases[&(conn, alias)].clone(),
            Some(alias) => {
                self.aliases.insert((conn, alias), publish.topic.clone());
                publish.topic.clone()
            }
            None => publish.topic.clone(),
        };
        (conn, publish.packet_id, topic, publish.qos, publish.retain, publish.dup)
    }
}

/// What a PUBLISH and its event have in common.
type Fields = (ConnId, Option<PacketId>, Topic, QoS, bool, bool);

fn fields(event: &Event) -> Option<Fields> {
    let Event::Sent { conn, packet_id, topic, qos, retain, dup, .. } = event else { return None };
    Some((*conn, *packet_id, topic.clone(), *qos, *retain, *dup))
}

/// The message in an event, which must have entered the broker before.
fn message_of(event: &Event) -> Option<MessageId> {
    match event {
        Event::Sent { message, .. } | Event::Dropped { message, .. } => *message,
        Event::TakenOut { message, .. }
        | Event::Queued { message, .. }
        | Event::Delivered { message, .. } => Some(*message),
        _ => None,
    }
}
