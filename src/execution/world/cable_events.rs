//! Turns the events of live cables into events of the trace, for the live world and for
//! `twinboard watch`.
//!
//! A live cable reports connections, raw bytes, and what its faults have done to a packet. The
//! trace needs single MQTT packets with their senders and receivers, so one cable event can give
//! several trace events, or none.

use twinboard_messaging::net::{CableEvent, CableEventKind};

use crate::trace::{CableEnds, Event, ObservedPacket, TraceBuilder};

/// The trace events that follow from one cable event, in order.
pub(crate) fn events(
    builder: &mut TraceBuilder,
    ends: &CableEnds,
    event: CableEvent,
) -> Vec<Event> {
    let connection = event.connection;
    let mut events = events_without_address(builder, ends, event);
    if let Some(address) = builder.take_address(connection) {
        events.insert(0, address.into());
    }
    events
}

/// As [`events`], without the fact that tells the address of a new client.
fn events_without_address(
    builder: &mut TraceBuilder,
    ends: &CableEnds,
    event: CableEvent,
) -> Vec<Event> {
    let CableEvent { connection, at, kind } = event;
    let event = match kind {
        CableEventKind::Opened { peer } => {
            let name = peer.map_or_else(|| "unknown".to_owned(), |peer| peer.to_string());
            builder.connection_opened(connection, ends, name);
            if let Some(peer) = peer {
                builder.set_peer(connection, peer);
            }
            None
        }
        // An event without bytes says that the dialer has closed its end.
        CableEventKind::Forwarded { bytes, .. } if bytes.is_empty() => {
            builder.closed_by_dialer(connection).map(Event::from)
        }
        CableEventKind::Forwarded { direction, bytes } => {
            return builder.bytes_forwarded(connection, direction, at, &bytes);
        }
        CableEventKind::Affected { direction, bytes, arrived_at, fate } => {
            let mut packet = ObservedPacket::arrived(direction, arrived_at, bytes);
            packet.outcome = fate.outcome;
            packet.faults = fate.faults.into_iter().map(str::to_owned).collect();
            builder.packet(connection, packet)
        }
        CableEventKind::Repeated { direction, bytes } => {
            let packet = ObservedPacket::arrived(direction, at, bytes);
            builder.packet(connection, ObservedPacket { repeated: true, ..packet })
        }
        CableEventKind::Closed { reason } => builder.connection_closed(connection, reason),
    };
    event.into_iter().collect()
}
