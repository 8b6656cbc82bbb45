//! Finds the packet to show, and its cause, when the user clicks a verdict such as "1 missing, as MQTT allows". The
//! header has only counts, so this searches the newest messages for one that was lost or
//! duplicated.

use crate::broker::event::DropReason;
use crate::gui::context::view::ViewContext;
use crate::gui::texts::names;
use crate::mqtt::QoS;
use crate::text::visible;
use crate::verdict::journey::{Beginning, Hop, HopState, Journey, Loss, Receiver, Refusal, text};
use crate::world::Snapshot;
use crate::world::snapshot::ProgramView;

/// So many of the newest messages are searched.
const MAX_JOURNEYS: usize = 5_000;

/// A message that stands for those in the header.
pub(super) struct Example {
    /// The number of the trace entry with its last PUBLISH.
    pub entry: Option<u64>,
    /// What has happened to it, and why.
    pub text: String,
}

impl Example {
    fn of(cx: &ViewContext, journey: &Journey, hop: &Hop) -> Self {
        let last_publish = hop.publishes().next_back().map(|(entry, _)| entry.number);
        let entry = last_publish.or(journey.visit_of(hop).map(|visit| visit.entry));
        let words = text::words(journey, hop, &hop.state, &cx.system);
        let again = if hop.state == HopState::Delivered { " more than once" } else { "" };
        let text = format!(
            "The last one, on {}: {}{again}. {}",
            visible(&journey.topic),
            words.what,
            words.why
        );
        Self { entry, text }
    }
}

fn newest_journeys(cx: &ViewContext) -> impl Iterator<Item = Journey> {
    let newest = cx.lab.journeys.since(cx.entries.first_number()).rev();
    newest
        .filter(Beginning::is_message)
        .take(MAX_JOURNEYS)
        .filter_map(|beginning| cx.follower().journey(beginning.key))
}

/// The newest message that has neither arrived nor ended.
pub(super) fn last_pending(cx: &ViewContext) -> Option<Example> {
    newest_journeys(cx).find_map(|journey| {
        let hop = journey.stops().find(|hop| !hop.state.is_loss() && !hop.state.is_unwanted())?;
        Some(Example::of(cx, &journey, hop))
    })
}

/// The newest missing message, or the newest duplicate if nothing is missing. `None` if the trace
/// does not have it any more.
pub(super) fn last_missing(cx: &ViewContext) -> Option<Example> {
    let counts = &cx.verdict.counts;
    let is_any_tally_short = cx.programs().any(|(_, program)| missing_numbers(cx, program) > 0);
    let is_any_missing = counts.lost_on_the_way + counts.dropped > 0 || is_any_tally_short;
    newest_journeys(cx)
        .find_map(|journey| {
            let hop = if is_any_missing {
                journey.stops().find(|hop| is_counted_as_missing(cx, hop, is_any_tally_short))?
            } else {
                journey.hops.iter().rfind(|hop| is_repeated(&journey, hop))?
            };
            Some(Example::of(cx, &journey, hop))
        })
        .or_else(|| clean_session(cx))
}

/// Behind a balancer, a client without a session belongs to no broker, so no hop leads to it.
fn clean_session(cx: &ViewContext) -> Option<Example> {
    let (_, tally) = cx.programs().find(|(_, program)| {
        program.setup.facts.session.clean_session && missing_numbers(cx, program) > 0
    })?;
    let name = cx.name_of(tally.name.as_str());
    let text = format!(
        "{name} has a clean session, so no broker queues messages for it while it is offline."
    );
    Some(Example { entry: None, text })
}

/// "Worker began at 9", if a tally has subscribed after the first numbers. They were owed to nobody.
pub(super) fn late_start(snapshot: &Snapshot) -> Option<String> {
    let mut tallies = snapshot
        .programs()
        .filter(|(_, program)| program.state.is_tally() && !program.shares_messages());
    tallies.find_map(|(_, tally)| {
        let first = snapshot.lab.history.numbers(&tally.name)?.lowest.filter(|first| *first > 1)?;
        Some(format!("{} began at {first}", names::part(&snapshot.system, tally.name.as_str())))
    })
}

/// How many numbers a tally has missed. Its own count lacks those from before its last start.
pub(super) fn missing_numbers(snapshot: &Snapshot, program: &ProgramView) -> u64 {
    let Some(own_count) = program.state.shown.number("missing") else { return 0 };
    match snapshot.lab.history.numbers(&program.name) {
        Some(numbers) if !program.shares_messages() => own_count.max(numbers.missing()),
        _ => own_count,
    }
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
            Some((_, program)) => missing_numbers(cx, program) > 0,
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
