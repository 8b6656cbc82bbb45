//! Keeps the fences out of the ladder: programs send these messages only to themselves.

use std::collections::BTreeSet;

use crate::cable::Direction;
use crate::mqtt::{Packet, PacketId};
use crate::program::fence::is_fence;
use crate::trace::Event;

/// Follows the handshakes of fences, whose acknowledgements have no topic.
#[derive(Debug, Default)]
pub(super) struct Fences {
    /// The connection, whether the PUBLISH went to the broker, and its packet id.
    open: BTreeSet<(u64, bool, PacketId)>,
}

impl Fences {
    /// Whether the event is a packet of a fence. It must see all events, in their order.
    pub(super) fn contains(&mut self, event: &Event) -> bool {
        let Event::Packet(event) = event else { return false };
        let (number, is_out) = (event.connection.number, event.direction == Direction::Out);
        match event.packet() {
            Some(Packet::Publish(publish)) => {
                let is_own = event.topic().is_some_and(|topic| is_fence(topic.as_str()));
                match publish.packet_id.map(|id| (number, is_out, id)) {
                    Some(handshake) if is_own => self.open.insert(handshake),
                    Some(handshake) => self.open.remove(&handshake),
                    None => false,
                };
                is_own
            }
            Some(Packet::PubRec(ack)) => self.open.contains(&(number, !is_out, ack.id)),
            Some(Packet::PubRel(ack)) => self.open.contains(&(number, is_out, ack.id)),
            Some(Packet::PubAck(ack) | Packet::PubComp(ack)) => {
                self.open.remove(&(number, !is_out, ack.id))
            }
            _ => false,
        }
    }
}

/// The `text` of an event without the subscription to a fence.
pub(super) fn without_fence(event: &Event, text: String) -> String {
    let Event::Packet(event) = event else { return text };
    let Some(Packet::Subscribe(subscribe)) = event.packet() else { return text };
    let fences = subscribe.filters.iter().filter(|(filter, _)| is_fence(filter.as_str()));
    fences.fold(text, |text, (filter, options)| {
        text.replace(&format!(" {filter} ({})", options.qos), "")
    })
}
