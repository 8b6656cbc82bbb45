//! Shows on the lane of a tile what its sensor did while the tile's program was stopped: which
//! changes a queue has brought afterwards, and which ones the program has missed.

use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::ChangeKind;
use twinboard_execution::world::reading::truth::Tile;
use twinboard_messaging::program::SensorState;
use twinboard_messaging::text::joined;

use super::lanes::{Span, SpanKind};

/// The state after a start names at most this many changes, and counts more.
const MAX_NAMED: usize = 4;

/// Fills the gaps between the `shown` states with the changes of the `truth` in them.
pub(super) fn fill(
    snapshot: &Snapshot,
    tile: &Tile<'_>,
    shown: Vec<Span>,
    truth: &[Span],
) -> Vec<Span> {
    let account = snapshot.lab.account.of(|subscriber| subscriber.is_program(&tile.viewer.name));
    let has_misses = account.count(Outcome::Missed) > 0;
    let is_waiting = account.count(Outcome::OnItsWay) > 0;
    let gaps: Vec<_> = shown.windows(2).map(|pair| pair[0].to..pair[1].from).collect();
    let last_gap = gaps.iter().rposition(|gap| !gap.is_empty());
    let queued = snapshot.lab.history.queued(&tile.viewer.name, &tile.shown.name);
    // The states that the tile has got when its sensor had another one already.
    let is_late = |span: &&Span| {
        let real = truth[..truth.partition_point(|real| real.from <= span.from)].last();
        real.is_some_and(|real| real.text != span.text)
    };
    let late: Vec<_> = shown.iter().filter(is_late).cloned().collect();
    let mut shown = shown.into_iter();
    let mut all = Vec::from_iter(shown.next());
    for (index, (gap, mut after)) in gaps.iter().zip(shown).enumerate() {
        let first = truth.partition_point(|span| span.from <= gap.start);
        let during = truth[first..].iter().take_while(|span| span.from < gap.end);
        let mut changes: Vec<_> = truth[..first].last().into_iter().chain(during).collect();
        // A restart of the sensor's own program repeats its state.
        changes.dedup_by_key(|span| &span.text);
        let [before, changes @ ..] = &changes[..] else {
            all.push(after);
            continue;
        };
        let mut later_gaps = gaps[index + 1..].iter().filter(|_| !changes.is_empty());
        let next_stop = later_gaps.find(|gap| !gap.is_empty()).map(|gap| gap.start);
        let brought = queued.iter().skip_while(|it| it.at <= gap.start);
        let brought = brought.take_while(|it| next_stop.is_none_or(|stop| it.at <= stop));
        let mut brought =
            brought.map(|it| words(&it.what)).skip_while(|it| *it == before.text).peekable();
        // A message that is still on its way may bring a change of the last gap.
        let is_decided = has_misses && !(is_waiting && last_gap == Some(index));
        let has_come_late = |change: &Span| {
            let mut after_gap = late.iter().filter(|span| span.from >= gap.end);
            after_gap.any(|span| {
                span.text == change.text && next_stop.is_none_or(|stop| span.from < stop)
            })
        };
        let (mut came, mut missed) = (Vec::new(), Vec::new());
        for (number, change) in changes.iter().enumerate() {
            let to = changes.get(number + 1).map_or(gap.end, |next| next.from);
            let SpanKind::State(state, _) = change.kind else { continue };
            let (kind, word, list) = if brought.next_if_eq(&change.text).is_some() {
                (SpanKind::Queued(state), "queued", &mut came)
            } else if is_decided && number + 1 < changes.len() && !has_come_late(change) {
                (SpanKind::Doubtful, "missed", &mut missed)
            } else {
                // A retained message may bring the last one.
                continue;
            };
            list.push(change.text.as_str());
            all.push(Span { from: change.from, to, kind, text: format!("{} {word}", change.text) });
        }
        // Those bars are often too short for their words.
        for (list, word) in [(missed, "missed"), (came, "queued")] {
            match list.len() {
                0 => {}
                1..=MAX_NAMED => {
                    after.text += &format!(", after the {word} {}", joined(list, "and"));
                }
                count => after.text += &format!(", after {count} {word} changes"),
            }
        }
        all.push(after);
    }
    all
}

fn words(change: &ChangeKind) -> String {
    let ChangeKind::Value(state, text) = change else { return String::new() };
    SensorState { state: *state, text: text.clone(), ..SensorState::default() }.words().to_owned()
}
