//! Keeps [fences](twinboard_messaging::program::fence) out of the *Packets* tab. A fence tells the user nothing
//! about the system, so its PUBLISH, its acknowledgements and its subscription are hidden.

use std::collections::BTreeSet;

use twinboard_execution::trace::Event;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{Packet, PacketId};
use twinboard_messaging::program::fence::is_fence;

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
        let number = event.connection.number;
        let is_out = event.direction == Direction::Out;
        match event.packet() {
            Some(Packet::Publish(publish)) => {
                let is_of_fence = event.topic().is_some_and(|topic| is_fence(topic.as_str()));
                if let Some(id) = publish.packet_id {
                    if is_of_fence {
                        self.open.insert((number, is_out, id));
                    } else {
                        // The packet id is used again, for another message.
                        self.open.remove(&(number, is_out, id));
                    }
                }
                is_of_fence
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
