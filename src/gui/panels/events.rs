//! The list of events: one line for each thing that happened, which opens to its consequences. The newest is at the
//! bottom. It knows only the trace of a snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use egui::{Frame, Label, RichText, Role, ScrollArea, Sense, Ui, WidgetInfo, vec2};

use super::episodes;
use super::episodes::Episode;
use crate::broker;
use crate::gui::widgets::clock::Clock;
use crate::gui::widgets::event_text::{EventText, colour};
use crate::gui::widgets::tokens::space;
use crate::gui::widgets::{controls, symbol, theme};
use crate::text::counted;
use crate::trace::{Entry, Event};
use crate::world::Snapshot;

/// The state of the list.
#[derive(Debug, Default)]
pub(crate) struct Events {
    filter: String,
    /// How many lines the last frame listed.
    listed: usize,
    episodes: Vec<Episode>,
    /// The newest entry in them.
    newest: Option<Arc<Entry>>,
    /// The numbers of the entries whose consequences are listed.
    open: BTreeSet<u64>,
    /// The height of each line when it was last visible. Only visible ones are laid out.
    heights: BTreeMap<u64, f32>,
}

impl Events {
    /// Shows the list in all of `ui`.
    pub(crate) fn show(&mut self, ui: &mut Ui, snapshot: &Snapshot, clock: Clock) {
        if self.newest.as_ref() != snapshot.trace.back() {
            (self.episodes, self.newest) = (episodes::of(snapshot), snapshot.trace.back().cloned());
            self.open.retain(|number| {
                self.episodes.iter().any(|episode| episode.cause.number == *number)
            });
        }
        ui.horizontal(|ui| controls::filter(ui, &mut self.filter, "events"));
        self.list(ui, snapshot, clock);
    }

    fn list(&mut self, ui: &mut Ui, snapshot: &Snapshot, clock: Clock) {
        let filter = self.filter.trim().to_lowercase();
        let matches = |entry: &Entry| {
            filter.is_empty() || EventText::of(snapshot, &entry.event).contains(&filter)
        };
        let mut rows: Vec<(&Entry, Option<&Episode>)> = Vec::new();
        for episode in &self.episodes {
            let is_open = self.open.contains(&episode.cause.number);
            let all = if is_open || !filter.is_empty() { &episode.consequences[..] } else { &[] };
            let mut shown = all.iter().filter(|entry| matches(entry)).peekable();
            if shown.peek().is_some() || matches(&episode.cause) {
                rows.push((&episode.cause, Some(episode)));
                rows.extend(shown.map(|entry| (&**entry, None)));
            }
        }
        if rows.is_empty() {
            ui.weak(if filter.is_empty() {
                "No events yet."
            } else {
                "No event contains this text."
            });
            return;
        }
        if self.listed != rows.len() {
            // The list scrolls to a new last line one frame late, so ask for that frame.
            self.listed = rows.len();
            ui.ctx().request_repaint();
        }
        ui.spacing_mut().item_spacing.y = 0.0;
        let least = theme::sizes(ui).target;
        ui.style_mut().interaction.selectable_labels = false;
        // A line that the user has opened stays where it is.
        let area = ScrollArea::vertical().id_salt("events").stick_to_bottom(self.open.is_empty());
        area.auto_shrink([false, false]).min_scrolled_height(0.0).show(ui, |ui| {
            let before = std::mem::take(&mut self.heights);
            for (entry, episode) in rows {
                let (top, known) = (ui.cursor().top(), before.get(&entry.number).copied());
                let height = known.unwrap_or(least);
                let is_open = self.open.contains(&entry.number);
                if top + height < ui.clip_rect().top() || top > ui.clip_rect().bottom() {
                    ui.add_space(height);
                } else if row(ui, snapshot, clock, (entry, episode), is_open)
                    && !self.open.remove(&entry.number)
                {
                    self.open.insert(entry.number);
                }
                if (ui.cursor().top() - top - height).abs() > 0.5 {
                    ui.ctx().request_repaint();
                }
                self.heights.insert(entry.number, ui.cursor().top() - top);
            }
        });
    }
}

/// Shows the cause of an episode, or a consequence. Returns whether the user opens or closes it.
fn row(
    ui: &mut Ui,
    snapshot: &Snapshot,
    clock: Clock,
    (entry, episode): (&Entry, Option<&Episode>),
    is_open: bool,
) -> bool {
    let palette = theme::palette(ui);
    let consequences = episode.map_or(&[][..], |episode| &episode.consequences);
    let more = counted(consequences.len(), "consequence");
    let sizes = theme::sizes(ui);
    let indent = if episode.is_some() { space::L } else { 2.0 * space::L };
    let row = Frame::new().inner_margin(vec2(0.0, space::XS)).show(ui, |ui| {
        ui.set_min_size(vec2(ui.available_width(), sizes.target - space::S));
        ui.spacing_mut().interact_size.y = sizes.text + 3.0;
        ui.horizontal_top(|ui| {
            let (_, mark) =
                ui.allocate_space(vec2(indent - space::S, ui.spacing().interact_size.y));
            ui.horizontal_wrapped(|ui| {
                texts(ui, snapshot, clock, entry);
                let remark = |text: &str, colour| {
                    Label::new(RichText::new(text).small().color(colour)).extend()
                };
                if !consequences.is_empty() {
                    symbol::fold(ui.painter(), mark.center(), is_open, palette.accent);
                    ui.add(remark(&more, palette.accent));
                }
                let is_drop = |entry: &&Arc<Entry>| {
                    matches!(
                        entry.event,
                        Event::Broker { event: broker::Event::Dropped { .. }, .. }
                    )
                };
                let dropped = consequences.iter().filter(is_drop).count();
                if dropped > 0 {
                    ui.add(remark(&format!("{dropped} dropped"), palette.bad));
                }
            });
        });
    });
    if consequences.is_empty() {
        return false;
    }
    let response = ui.interact(row.response.rect, ui.scope_id().with(entry.number), Sense::click());
    response.widget_info(|| {
        WidgetInfo::selected(
            Role::Button,
            true,
            is_open,
            format!("{more} of event {}", entry.number),
        )
    });
    response.on_hover_cursor(egui::CursorIcon::PointingHand).clicked()
}

/// Adds the time, the subject and the text of an event to a row.
pub(crate) fn texts(ui: &mut Ui, snapshot: &Snapshot, clock: Clock, entry: &Entry) {
    let palette = theme::palette(ui);
    let EventText { subject, text, level } = EventText::of(snapshot, &entry.event);
    // Simulated time is often stepped event by event, so it needs milliseconds.
    let at = if clock.is_real_time() { clock.hms(entry.at) } else { clock.hms_milli(entry.at) };
    let at = RichText::new(at).monospace().color(palette.weak);
    ui.label(at).on_hover_text(format!("{}, event {}", clock.hms_milli(entry.at), entry.number));
    ui.add(Label::new(theme::bold(subject)));
    ui.label(RichText::new(text.replace('\n', " ")).color(colour(palette, level)));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use egui_kittest::kittest::Queryable;

    use super::*;
    use crate::gui::fixtures;
    use crate::trace::Event;

    #[test]
    fn the_list_scrolls_to_the_newest_event() {
        let mut snapshot = fixtures::dual_board();
        let clock = fixtures::clock(&snapshot);
        let add = |snapshot: &mut Snapshot, number| {
            let (at, event) = (Duration::ZERO, Event::Note(format!("line {number}")));
            snapshot.trace.push_back(Arc::new(Entry { number, at, event }));
        };
        (2..60).for_each(|number| add(&mut snapshot, number));
        let state = (Events::default(), snapshot);
        let show = move |ui: &mut Ui, (events, snapshot): &mut (Events, Snapshot)| {
            events.show(ui, snapshot, clock);
        };
        let size = egui::vec2(500.0, 200.0);
        let mut harness = fixtures::harness(size).build_ui_state(show, state);
        harness.run();
        for number in 60..63 {
            add(&mut harness.state_mut().1, number);
            // Runs only the frames that the list asks for.
            harness.run();
            let line = harness.get_by_label(&format!("line {number}")).rect();
            assert!(line.bottom() <= size.y - 8.0, "{line} is cut off");
        }
    }
}
