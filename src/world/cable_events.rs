//! Turns the events of live cables into events of the trace.

use crate::net::{CableEvent, CableEventKind};
use crate::trace::{CableEnds, Event, ObservedPacket, TraceBuilder};
use crate::verdict::ledger::Ledger;

/// Tells the ledger what the trace does not say: where a connection comes from, and who closes it first.
pub(crate) fn note_connection(event: &CableEvent, ledger: &mut Ledger) {
    match &event.kind {
        CableEventKind::Opened { peer } => ledger.clients.set_address(event.connection, *peer),
        CableEventKind::Forwarded { bytes, .. } if bytes.is_empty() => {
            ledger.clients.note_close(event.connection);
        }
        CableEventKind::Closed { .. } => ledger.clients.set_address(event.connection, None),
        _ => {}
    }
}

/// The trace events that follow from one cable event, in order.
pub(crate) fn events(
    builder: &mut TraceBuilder,
    ends: &CableEnds,
    event: CableEvent,
) -> Vec<Event> {
    let CableEvent { connection, at, kind } = event;
    let event = match kind {
        CableEventKind::Opened { peer } => {
            let peer = peer.map_or_else(|| "unknown".to_owned(), |peer| peer.to_string());
            builder.connection_opened(connection, ends, peer);
            None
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
