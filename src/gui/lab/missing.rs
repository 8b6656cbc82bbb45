//! Finds a message that is missing or came twice although no promise was broken.

use crate::gui::widgets::context::ViewContext;
use crate::mqtt::QoS;
use crate::verdict::journey::{Beginning, Hop, HopState, Journey};

/// So many of the newest messages are searched.
const MAX_JOURNEYS: usize = 5_000;

/// The number of the entry with the last PUBLISH of the newest such message; none if the trace does not have it any more.
pub(super) fn last_packet(cx: &ViewContext) -> Option<u64> {
    let (follower, first) = (cx.follower(), cx.entries.first_number());
    let newest =
        cx.lab.journeys.since(first).rev().filter(Beginning::is_message).take(MAX_JOURNEYS);
    newest.filter_map(|own| follower.journey(own.key)).find_map(|journey| {
        let lost = journey.stops().find(|hop| hop.state.is_loss());
        let hop = lost.or_else(|| journey.hops.iter().rfind(|hop| is_repeated(&journey, hop)))?;
        hop.publishes()
            .next_back()
            .map(|(entry, _)| entry.number)
            .or(journey.visit_of(hop).map(|visit| visit.entry))
    })
}

/// Whether the receiver of a hop has got the message twice. With QoS 2, it recognizes a repeated PUBLISH.
fn is_repeated(journey: &Journey, hop: &Hop) -> bool {
    let same = journey
        .hops
        .iter()
        .filter(|own| own.to == hop.to && own.state == HopState::Delivered && !own.is_retained);
    let arrivals = |own: &Hop| match own.qos {
        QoS::ExactlyOnce => 1,
        _ => own.publishes().filter(|(_, packet)| packet.outcome.arrived()).count(),
    };
    same.map(arrivals).sum::<usize>() > 1
}
