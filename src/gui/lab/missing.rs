//! Finds the packet to show when the user clicks a verdict such as "1 missing, as MQTT allows". The
//! header has only counts, so this searches the newest messages for one that was lost or
//! duplicated.
//!
//! A *journey* is all that happened to one message, and a *hop* is its way to one receiver. A
//! *tally* is a test subscriber, which notices gaps in the numbers that it receives.

use crate::broker::event::DropReason;
use crate::gui::context::view::ViewContext;
use crate::mqtt::QoS;
use crate::verdict::journey::{Beginning, Hop, HopState, Journey, Loss, Receiver, Refusal};
use crate::world::snapshot::ProgramView;

/// So many of the newest messages are searched.
const MAX_JOURNEYS: usize = 5_000;

/// The number of the trace entry with the last PUBLISH of the newest missing message, or of the
/// newest duplicate if nothing is missing. `None` if the trace does not have it any more.
pub(super) fn last_packet(cx: &ViewContext) -> Option<u64> {
    let follower = cx.follower();
    let first = cx.entries.first_number();
    let newest =
        cx.lab.journeys.since(first).rev().filter(Beginning::is_message).take(MAX_JOURNEYS);
    let counts = &cx.verdict.counts;
    let is_any_tally_short = cx.programs().any(|(_, program)| misses_numbers(program));
    let is_any_missing = counts.lost_on_the_way + counts.dropped > 0 || is_any_tally_short;
    newest.filter_map(|beginning| follower.journey(beginning.key)).find_map(|journey| {
        let hop = if is_any_missing {
            journey.stops().find(|hop| is_counted_as_missing(cx, hop, is_any_tally_short))?
        } else {
            journey.hops.iter().rfind(|hop| is_repeated(&journey, hop))?
        };
        let last_publish = hop.publishes().next_back().map(|(entry, _)| entry.number);
        last_publish.or(journey.visit_of(hop).map(|visit| visit.entry))
    })
}

fn misses_numbers(program: &ProgramView) -> bool {
    program.state.shown.number("missing").is_some_and(|missing| missing > 0)
}

/// Whether the header counts this hop as a missing message. Not each loss counts: a client with a
/// clean session expects nothing while it is offline, for example.
fn is_counted_as_missing(cx: &ViewContext, hop: &Hop, is_any_tally_short: bool) -> bool {
    let counts = &cx.verdict.counts;
    let receiver = hop.to.program().and_then(|name| cx.program(name));
    match &hop.state {
        HopState::Lost(Loss::OnCable) if counts.lost_on_the_way > 0 => true,
        HopState::Dropped(reason) if counts.dropped > 0 && *reason != DropReason::Away => true,
        HopState::Refused(Refusal::Outdated | Refusal::Repeated) => false,
        state if !state.is_loss() => false,
        _ => match receiver {
            Some((_, program)) => misses_numbers(program),
            // It was lost before the last hop, so a tally behind that place misses it.
            None => is_any_tally_short && !matches!(hop.to, Receiver::Client { .. }),
        },
    }
}

/// Whether the receiver of a hop has got the message twice. With QoS 2, it recognizes a repeated PUBLISH.
fn is_repeated(journey: &Journey, hop: &Hop) -> bool {
    let deliveries = journey.hops.iter().filter(|delivery| {
        delivery.to == hop.to && delivery.state == HopState::Delivered && !delivery.is_retained
    });
    let arrivals = |delivery: &Hop| match delivery.qos {
        QoS::ExactlyOnce => 1,
        _ => delivery.publishes().filter(|(_, packet)| packet.outcome.arrived()).count(),
    };
    deliveries.map(arrivals).sum::<usize>() > 1
}
