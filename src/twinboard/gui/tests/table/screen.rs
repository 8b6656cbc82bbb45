//! Reads the header, the cards, the label and the report at the end of an experiment, as a user
//! does: only their words and colours.

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_configuration::system::NodeName;
use twinboard_execution::report::export;
use twinboard_execution::run::slices::finish;
use twinboard_execution::run::story::{Fate, Subject, Tone};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::truth::{Tile, tiles};

use super::cell::{Cell, Example, Failure, Source};
use crate::gui::context::view::ViewContext;
use crate::gui::lab::verdict::Verdict as Header;
use crate::gui::map::statements::statements;
use crate::gui::tests::agreement::sum;
use crate::gui::texts::event_text::Level;

/// What one subscriber has really got.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Received {
    pub missed: u64,
    /// The copies beyond the first of each message.
    pub extra: u64,
}

const MISSED: [&str; 5] =
    ["# missed", "missed #", "# missing", "# message missed", "# messages missed"];
const DUPLICATED: [&str; 5] = [
    "# duplicated",
    "# message twice",
    "# messages twice",
    "# message duplicated",
    "# messages duplicated",
];
const RETAINED_AGAIN: [&str; 2] = ["# retained message again", "# retained messages again"];

fn counts(text: &str) -> (u64, u64) {
    (sum(text, &MISSED), sum(text, &DUPLICATED))
}

/// Returns what is false or untold.
pub(super) fn faults(
    cell: Cell,
    snapshot: Snapshot,
    truth: &BTreeMap<NodeName, Received>,
) -> Vec<String> {
    let mut faults = Vec::new();
    let report = finish(export::report(&snapshot));
    let cx = ViewContext::new(Arc::new(snapshot));
    let cards = statements(&cx);
    let mut total = (0, 0);
    for (name, received) in truth {
        let is_subscriber = name.as_str() == cell.subscriber();
        let told: String = report.lines().filter(|it| it.contains(&format!("`{name}` "))).collect();
        // On the dual board, any other extra copy is a retained one, from a reconnected bridge.
        let duplicated = match cell.example {
            Example::Counting => received.extra,
            Example::DualBoard => u64::from(
                is_subscriber && !cell.is_clean && cell.failure == Failure::BreakAt("PUBACK"),
            ),
        };
        let expected = (received.missed, duplicated);
        total = (total.0 + expected.0, total.1 + expected.1);
        if counts(&told) != expected || told.contains("unknown") || told.contains("still waits") {
            faults.push(format!("report: {name} has {received:?}: {told}"));
        } else if duplicated + sum(&told, &RETAINED_AGAIN) != received.extra {
            faults.push(format!("retained: {name} has {received:?}: {told}"));
        }
        let has_cause = cell.causes_of_miss().iter().any(|cause| told.contains(cause));
        if (is_subscriber && received.missed > 0 && !has_cause)
            || (duplicated > 0 && cell.qos == 1 && !told.contains("PUBACK"))
        {
            faults.push(format!("cause: {told}"));
        }
        let card = cards.iter().find(|card| card.part.name() == name.as_str()).expect("a card");
        if counts(&card.texts.join(", ")) != expected {
            faults.push(format!("card: {name} has {received:?}: {:?}", card.texts));
        }
        if is_subscriber && cell.source == Source::Click {
            faults.extend(check_label(cell, &cx, expected));
        }
    }
    faults.extend(check_header(cell, &cx, total));
    faults
}

fn check_header(cell: Cell, cx: &ViewContext, total: (u64, u64)) -> Option<String> {
    let wrong: Vec<_> = tiles(cx).into_iter().filter(Tile::is_wrong).collect();
    let header = Header::of(cx, &cx.lab.account, &wrong, &[], |_, holds| holds);
    let has_breach = !cx.verdict.breaches.is_empty();
    let is_of_disk = has_breach && cell.failure == Failure::RestartWithoutDisk;
    let level = if is_of_disk && wrong.is_empty() {
        Level::Warn
    } else if has_breach || !wrong.is_empty() {
        Level::Bad
    } else if total == (0, 0) {
        Level::Good
    } else {
        Level::Warn
    };
    // Such a header names the broken promise or the wrong display.
    if header.level == level
        && (level == Level::Bad
            || is_of_disk
            || counts(&header.text.replace("Tally 2", "Tally")) == total)
    {
        return None;
    }
    Some(format!("header: {total:?}: {:?} {}", header.level, header.text))
}

/// The label tells the fate of the last message. Each failure that hits a message hits that one.
fn check_label(cell: Cell, cx: &ViewContext, (missed, duplicated): (u64, u64)) -> Option<String> {
    let publisher = NodeName::new(cell.publisher());
    let (subject, has_arrived) = match cell.example {
        Example::Counting => (Subject::Message(publisher), missed == 0),
        Example::DualBoard => {
            (Subject::Sensor(publisher, 3.into()), cx.tiles().iter().all(|tile| !tile.is_wrong()))
        }
    };
    let caption = Fate::of(cx.follower(), cx.tiles(), &subject).expect("a fate").caption;
    let is_true = caption.tone == if has_arrived { Tone::Delivered } else { Tone::Lost }
        && caption.why.contains("twice") == (duplicated > 0);
    if is_true { None } else { Some(format!("label: {caption:?}")) }
}
