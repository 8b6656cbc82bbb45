//! Computes the [`Span`]s for the lanes that only some systems have: the numbers that a tally has
//! received, the running nodes of a cluster, and the HTTP requests to a broker.

use std::time::Duration;

use twinboard_configuration::system::{HostName, NodeName};
use twinboard_execution::world::Snapshot;

use super::condition::conditions;
use super::lanes::{Span, SpanKind};
use crate::gui::parts::{cluster, http};
use crate::gui::texts::event_text::Level;

/// Requests with one status that follow each other within this time are one span.
const BURST: Duration = Duration::from_secs(1);

/// The numbers that have arrived at a program, by the broker that delivered them, with the gaps and the repeats.
pub(super) fn numbers(snapshot: &Snapshot, program: &NodeName) -> Vec<Span> {
    let Some(numbers) = snapshot.lab.history.numbers(program) else { return Vec::new() };
    let mut spans = Vec::new();
    for batch in &numbers.batches {
        if let Some((count, below)) = numbers.gap_before(batch) {
            let from = below.to.min(batch.from);
            let text = format!("{count} missing");
            spans.push(Span { from, to: batch.from, kind: SpanKind::Failed, text });
        }
        let range = if batch.first == batch.last {
            format!("number {}", batch.first)
        } else {
            format!("{} to {}", batch.first, batch.last)
        };
        let board = snapshot
            .hosts
            .iter()
            .enumerate()
            .find(|(_, host)| Some(&host.name) == batch.broker.as_ref());
        let (kind, text) = match board {
            _ if batch.is_repeat => (SpanKind::Doubtful, format!("{range} again")),
            Some((index, host)) => {
                (SpanKind::Machine(index), format!("{range} from {}", host.title))
            }
            None => (SpanKind::Connected, range),
        };
        spans.push(Span { from: batch.from, to: batch.to, kind, text });
    }
    spans
}

/// How many nodes run, of those that have been started.
pub(super) fn members(snapshot: &Snapshot, now: Duration) -> Vec<Span> {
    let nodes = snapshot.hosts.iter().filter(|host| cluster::is_node(&snapshot.system, &host.name));
    let lanes: Vec<_> =
        nodes.map(|host| conditions(snapshot, host.name.as_str(), Some(&host.name), now)).collect();
    let mut times: Vec<_> = lanes.iter().flatten().map(|span| span.from).collect();
    times.sort_unstable();
    times.dedup();
    let mut spans: Vec<Span> = Vec::new();
    for from in times {
        let count = |kind| {
            let then = lanes
                .iter()
                .filter_map(|lane| lane[..lane.partition_point(|span| span.from <= from)].last());
            then.filter(|span| span.kind == kind).count()
        };
        let (kind, text) = match (count(SpanKind::Runs), count(SpanKind::Down)) {
            (up, 0) => (SpanKind::Connected, up.to_string()),
            (up, down) => (SpanKind::Impaired, format!("{up} of {}", up + down)),
        };
        if let Some(last) = spans.last_mut() {
            last.to = from;
        }
        spans.push(Span { from, to: now, kind, text });
    }
    spans
}

/// The requests to a board, with their status.
pub(super) fn requests(snapshot: &Snapshot, board: &HostName) -> Vec<Span> {
    let mut all: Vec<_> = http::requests(snapshot, board).collect();
    all.reverse();
    let bursts = all.chunk_by(|one, next| one.status == next.status && next.at <= one.at + BURST);
    let spans = bursts.map(|burst| {
        let (status, level) = http::status(burst[0].status);
        let kind = match level {
            Level::Bad => SpanKind::Failed,
            Level::Warn => SpanKind::Doubtful,
            Level::Good | Level::Normal => SpanKind::Connected,
        };
        let text = if burst.len() > 1 { format!("{} × {status}", burst.len()) } else { status };
        Span { from: burst[0].at, to: burst[burst.len() - 1].at, kind, text }
    });
    spans.collect()
}
