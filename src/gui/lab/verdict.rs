//! The verdict in the header: what became of all messages so far.

use egui::{Align2, Rect, Ui};

use super::tabs::Tab;
use super::{Lab, missing};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::event_text::Level;
use crate::world::Snapshot;

impl Lab {
    /// Shows the verdict at the left edge of `room`, and returns its place. A click shows the packets of the first
    /// violation or of a missing message, or else the events.
    pub(super) fn verdict(&mut self, ui: &Ui, room: Rect, snapshot: &Snapshot) -> Rect {
        let summary = Summary::of(snapshot);
        let (text, level) = summary.text();
        let breach = snapshot.verdict.breaches.first();
        let has_missing = matches!(summary, Summary::Allowed { .. });
        let hint = if has_missing { "Show the last such message" } else { "Show what happened" };
        let hint = breach.map_or(hint, |breach| &breach.description);
        let badge = |shown: &str| Button::badge(shown.to_owned(), level).named(&text).hint(hint);
        let badge = Some(badge(&text))
            .filter(|long| long.size(ui).x <= room.width())
            .unwrap_or_else(|| badge(&summary.short_text()));
        let place = Align2::LEFT_CENTER.anchor_size(room.left_center(), badge.size(ui));
        if !badge.show_at(ui, ui.scope_id().with("verdict"), place).clicked() {
            return place;
        }
        let entry = match breach {
            Some(breach) => breach.entries.first().map(|entry| entry.number),
            None if has_missing => {
                missing::last_packet(&snapshot.entries, snapshot.verdict.counts.repeats > 0)
            }
            None => None,
        };
        (self.tab, self.covers_map) =
            (if entry.is_some() { Tab::Packets } else { Tab::Events }, true);
        if let Some(number) = entry {
            self.ladder.show_entry(number);
        }
        place
    }
}

/// The most important thing that can be said about all messages so far.
#[derive(Debug, Clone, Copy)]
enum Summary {
    Lost(u64),
    Doubled(u64),
    RulesBroken(usize),
    /// So many packets are missing in the trace.
    Incomplete(u64),
    UnderWay(u64),
    /// MQTT allows these: with QoS 0, for a clean session, or if a queue was full. QoS 1 allows duplicates.
    Allowed {
        published: u64,
        missing: u64,
        doubled: u64,
    },
    Delivered {
        published: u64,
    },
    /// There were messages, but none was owed to a subscriber.
    NoneOwed,
    NoMessages,
}

impl Summary {
    fn of(snapshot: &Snapshot) -> Self {
        let (counts, breaches) = (&snapshot.verdict.counts, snapshot.verdict.breaches.len());
        let tallies = snapshot.programs().filter_map(|(_, program)| {
            let shown = &program.state.shown;
            Some((shown.number("missing")?, shown.number("doubled")?))
        });
        let counted =
            tallies.fold((0, 0), |(missing, doubled), own| (missing + own.0, doubled + own.1));
        // The tallies and the trace may show the same messages, so they are not added.
        let (missing, doubled) =
            (counted.0.max(counts.lost_on_the_way), counted.1.max(counts.repeats));
        let (published, under_way) =
            (counts.published, counts.under_way + counts.waiting + counts.stalled);
        if counts.lost > 0 {
            Self::Lost(counts.lost)
        } else if counts.doubled > 0 {
            Self::Doubled(counts.doubled)
        } else if breaches > 0 {
            Self::RulesBroken(breaches)
        } else if counts.missed > 0 {
            Self::Incomplete(counts.missed)
        } else if under_way > 0 {
            Self::UnderWay(under_way)
        } else if missing + doubled > 0 {
            Self::Allowed { published, missing, doubled }
        } else if counts.delivered > 0 {
            Self::Delivered { published }
        } else if published + counts.unexplained + counts.sent_as_retained > 0 {
            Self::NoneOwed
        } else {
            Self::NoMessages
        }
    }

    /// For a narrow header.
    fn short_text(self) -> String {
        match self {
            Self::Incomplete(_) => "Incomplete".to_owned(),
            Self::Allowed { missing: 0, doubled, .. } => format!("{doubled} doubled"),
            Self::Allowed { missing, .. } => format!("{missing} missing"),
            Self::Delivered { .. } | Self::NoneOwed => "None lost".to_owned(),
            _ => self.text().0,
        }
    }

    fn text(self) -> (String, Level) {
        match self {
            Self::Lost(count) => (format!("{count} lost: show"), Level::Bad),
            Self::Doubled(count) => (format!("{count} doubled: show"), Level::Bad),
            Self::RulesBroken(count) => (format!("Rules broken: {count}, show"), Level::Bad),
            Self::Incomplete(count) => {
                (format!("Incomplete: {count} packets not seen"), Level::Warn)
            }
            Self::UnderWay(1) => ("1 on its way".to_owned(), Level::Warn),
            Self::UnderWay(count) => (format!("{count} on their way"), Level::Warn),
            Self::Allowed { published, missing, doubled } => {
                let parts = [(missing, "missing"), (doubled, "doubled")];
                let parts = parts.iter().filter(|(count, _)| *count > 0);
                let parts: Vec<_> = parts.map(|(count, what)| format!("{count} {what}")).collect();
                (
                    format!("{published} published; {}, as MQTT allows", parts.join(", ")),
                    Level::Warn,
                )
            }
            Self::Delivered { published } => {
                (format!("{published} published, none lost or doubled"), Level::Good)
            }
            Self::NoneOwed => ("None lost or doubled".to_owned(), Level::Good),
            Self::NoMessages => ("No messages yet".to_owned(), Level::Normal),
        }
    }
}

/// What became of all messages so far.
pub(crate) fn verdict_text(snapshot: &Snapshot) -> (String, Level) {
    Summary::of(snapshot).text()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::gui::fixtures;
    use crate::verdict::{Counts, Verdict};

    #[test]
    fn the_verdict_says_what_became_of_the_messages() {
        use crate::world::fixtures::set_count;
        let mut snapshot = fixtures::counting();
        let mut check = |counts: Counts, missing, expected: &str| {
            set_count(&mut snapshot, "tally", "missing", missing);
            snapshot.verdict = Arc::new(Verdict { counts, ..Verdict::default() });
            assert_eq!(verdict_text(&snapshot).0, expected);
        };
        let counts = Counts { published: 12, delivered: 30, ..Counts::default() };
        check(Counts::default(), 0, "No messages yet");
        check(counts, 0, "12 published, none lost or doubled");
        let of_a_will = Counts { unexplained: 1, ..Counts::default() };
        check(of_a_will, 0, "None lost or doubled");
        check(counts, 3, "12 published; 3 missing, as MQTT allows");
        let repeated = Counts { lost_on_the_way: 5, repeats: 1, ..counts };
        check(repeated, 3, "12 published; 5 missing, 1 doubled, as MQTT allows");
        check(Counts { under_way: 2, ..counts }, 0, "2 on their way");
        check(Counts { missed: 300, ..counts }, 0, "Incomplete: 300 packets not seen");
        check(Counts { lost: 1, ..counts }, 0, "1 lost: show");
    }
}
