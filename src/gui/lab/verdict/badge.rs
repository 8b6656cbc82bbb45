//! Shows the [`Verdict`] as a badge in the header, and its evidence after a click.

use egui::{Align2, Rect, Ui};

use super::{Evidence, Verdict};
use crate::gui::context::truth::lasts;
use crate::gui::context::view::ViewContext;
use crate::gui::lab::tabs::Tab;
use crate::gui::lab::{Lab, missing};
use crate::gui::map::Selection;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::world::Snapshot;
use crate::world::reading::truth::Tile;

/// In real time, programs and cables report one after the other. What they show is a fault only after this time, in
/// seconds.
const SETTLE_TIME: f64 = 1.0;

impl Lab {
    /// Brings the verdict up to date. `wrong` are the tiles that are marked as wrong.
    pub(in crate::gui::lab) fn update_verdict(
        &mut self,
        ui: &Ui,
        cx: &ViewContext,
        wrong: &[Tile<'_>],
    ) {
        let id = ui.scope_id().with("verdict");
        let verdict = if self.map.traffic.shows_earlier_states() {
            Verdict::new(Level::Normal, "Replay: the map shows earlier states", "Replay")
        } else {
            let losses = self.line.known_losses.undismissed(cx);
            Verdict::of(cx, wrong, &losses, |name, holds| {
                lasts(ui, id.with(name), holds, SETTLE_TIME)
            })
            .beside(&self.fates.latest)
        };
        if !verdict.is_premature_after(&self.verdict, cx) {
            if verdict.level != self.verdict.level {
                self.line.end_explanation();
            }
            self.verdict = verdict;
        }
    }

    /// Shows the verdict at the left edge of `room`, and returns its place.
    pub(in crate::gui::lab) fn show_verdict(
        &mut self,
        ui: &Ui,
        room: Rect,
        cx: &ViewContext,
    ) -> Rect {
        let Verdict { text, without_reason, short, level, evidence, .. } = &self.verdict;
        let hint = if *level == Level::Good {
            "Show the counts and the timeline"
        } else {
            "Show the cause"
        };
        let badge = |shown: &str| Button::badge(shown.to_owned(), *level).named(text).hint(hint);
        let badge = [text]
            .into_iter()
            .chain(without_reason)
            .map(|text| badge(text))
            .find(|badge| badge.size(ui).x <= room.width())
            .unwrap_or_else(|| badge(short));
        let place = Align2::LEFT_CENTER.anchor_size(room.left_center(), badge.size(ui));
        if badge.show_at(ui, ui.scope_id().with("verdict"), place).clicked() {
            self.show_evidence(ui, evidence.clone(), cx);
        }
        place
    }

    /// Carries out a click on the badge: it selects a part, or opens the packet or the timeline.
    fn show_evidence(&mut self, ui: &Ui, evidence: Evidence, cx: &ViewContext) {
        // The part or the tab may be in view already, so each click also gets an answer in the line.
        let title = format!("{}.", self.verdict.text);
        self.line.explain(ui, "Messages so far:", counts_text(cx));
        let entry = match evidence {
            Evidence::Callout => return self.show_wrong_tile(ui, cx),
            Evidence::Node(name) => {
                let part = names::part(&cx.system, name.as_str());
                self.line.explain(ui, title, format!("The details show {part}."));
                self.covers_map = true;
                return self.select(Selection::Node(name));
            }
            Evidence::Breach(description, entry) => {
                self.line.explain(
                    ui,
                    "Cause:",
                    format!("{}.", names::unquoted(&cx.system, &description)),
                );
                entry.filter(|number| cx.entries.get(*number).is_some())
            }
            Evidence::Missing | Evidence::Pending => {
                let example = if evidence == Evidence::Missing {
                    missing::last_missing(cx)
                } else {
                    missing::last_pending(cx)
                };
                if let Some(example) = &example {
                    self.line.explain(ui, title, example.text.clone());
                }
                example.and_then(|example| example.entry)
            }
            Evidence::Timeline => None,
        };
        self.tab = if entry.is_some() { Tab::Packets } else { Tab::Timeline };
        self.covers_map = true;
        if let Some(number) = entry {
            self.ladder.show_entry(number);
        }
    }
}

fn counts_text(snapshot: &Snapshot) -> String {
    let counts = &snapshot.verdict.counts;
    let published = counts.published.saturating_sub(snapshot.lab.history.fences);
    let missing =
        snapshot.programs().map(|(_, program)| missing::missing_numbers(snapshot, program));
    let lost = (counts.lost + counts.lost_on_the_way + counts.dropped)
        .max(missing.fold(0, u64::saturating_add));
    let twice = counts.doubled + counts.repeats;
    format!("{published} published by all clients, {lost} lost or dropped, {twice} duplicated.")
}
