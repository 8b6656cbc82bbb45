//! Finds a message that is missing or came twice although no promise was broken. It reads only the trace.

use crate::broker::Event as BrokerEvent;
use crate::broker::event::DropReason;
use crate::mqtt::QoS;
use crate::mqtt::packet::Publish;
use crate::program::Event as ProgramEvent;
use crate::program::count::CountMessage;
use crate::trace::{EntryLog, Event, PacketEvent};

/// The number of the entry with the last packet of the newest such message; none if the log does not have it any more.
pub(super) fn last_packet(log: &EntryLog, has_repeats: bool) -> Option<u64> {
    let publish_before = |end: u64, fits: &dyn Fn(&PacketEvent, &Publish) -> bool| {
        let mut earlier = log.iter().rev().filter(|entry| entry.number < end);
        let found = earlier.find(|entry| {
            matches!(&entry.event, Event::Packet(event) if event.message().is_some_and(|publish| fits(event, publish)))
        });
        found.map(|entry| entry.number)
    };
    let found = log.iter().rev().find_map(|entry| match &entry.event {
        Event::Packet(event) => (event.message()?.qos == QoS::AtMostOnce
            && !event.outcome.arrived())
        .then_some(entry.number),
        Event::Broker {
            event: BrokerEvent::Dropped { reason: DropReason::Away, topic, .. },
            ..
        } => publish_before(entry.number, &|event, _| event.topic() == Some(topic))
            .or(Some(entry.number)),
        Event::Program { event: ProgramEvent::Odd { odd, .. }, .. } => {
            let is_it = |count: CountMessage| count.n == odd.numbers.0 && count.run == odd.run;
            publish_before(entry.number, &|_, publish| {
                CountMessage::parse(&publish.payload).is_ok_and(is_it)
            })
        }
        _ => None,
    });
    found.or_else(|| publish_before(u64::MAX, &|_, publish| has_repeats && publish.dup))
}
