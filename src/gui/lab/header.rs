//! The header of the Lab: the title, the verdict, the main buttons, and the menu with all others.

use egui::{Align2, Rect, ThemePreference, Ui};
use lucide_icons::Icon;

use super::notice_line::Action;
use super::regions::paint_bar;
use super::{Lab, LabRequest, Now, demo, findings};
use crate::gui::build::SaveAction;
use crate::gui::dialogs::why_restore::{self, WhyRestore};
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::outbox::AppRequest;
use crate::gui::widgets::tokens::{NARROW, space};
use crate::gui::widgets::{IN_BROWSER, text, theme};
use crate::text::{shortened, visible};

/// The room that the verdict needs at most, in points. The buttons lose their words before they come nearer.
const VERDICT_WIDTH: f32 = 230.0;
/// The room that is kept for *Undo*, so that no other button moves when it comes.
const UNDO_WIDTH: f32 = 150.0;
const MENU_WIDTH: f32 = 270.0;

/// What a button of the header or of its menu does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entry {
    Demo,
    Reset,
    AddBoard,
    Open,
    Export,
    Lessons,
    Enlarge,
    Undo(bool),
    Save(SaveAction),
    Share,
    Why,
    StoredData,
    ArrangeMap,
    ToggleWindows,
    ArrangeWindows,
    Help,
}

/// An entry with its icon, its text, and its hint or its key.
type Item = (Entry, Icon, &'static str, &'static str);

impl Lab {
    pub(super) fn header(&mut self, ui: &Ui, rect: Rect, now: Now<'_>) -> Option<LabRequest> {
        let (palette, sizes, snapshot) = (theme::palette(ui), theme::sizes(ui), now.cx);
        paint_bar(ui, rect, palette.card, rect.bottom() - 0.5);
        let (id, is_narrow) = (ui.scope_id().with("header"), rect.width() < NARROW);
        let room = rect.with_min_x(rect.left() + space::L).with_max_x(rect.right() - space::S);
        let title =
            text::line(ui.painter(), &snapshot.system.title, sizes.heading_font(), f32::INFINITY);
        let mut shown = self.main_items(ui, now);
        let hidden =
            shown.extract_if(.., |(entry, ..)| is_narrow && *entry != Entry::Lessons).collect();
        // The buttons with the lowest ranks are the first to lose their words.
        let buttons = |least_rank: u8| -> Vec<_> {
            let all = shown.iter().map(|(entry, icon, text, hint)| {
                let button = Button::quiet(*text).hint(*hint);
                let button = match entry {
                    // Its text is as small as an icon.
                    Entry::Enlarge => button,
                    Entry::Open | Entry::Export | Entry::Lessons => {
                        button.icon(*icon).with_text(least_rank == 0)
                    }
                    _ => button.icon(*icon).with_text(least_rank <= 1),
                };
                button.enabled(*entry != Entry::Demo || demo::can_play(snapshot))
            });
            all.chain([Button::symbol(Icon::Menu, "Menu")]).collect()
        };
        let badges = if self.is_teaching() { 0.0 } else { VERDICT_WIDTH };
        let free = room.width() - title.size().x - badges - UNDO_WIDTH - space::XL;
        let buttons = (0..2)
            .map(buttons)
            .find(|all| button::row_width(ui, all) <= free)
            .unwrap_or_else(|| buttons(2));
        let mut left = room.with_max_x(room.right() - button::row_width(ui, &buttons) - space::S);
        // On a phone, the verdict matters more than the title.
        if !is_narrow || self.is_teaching() {
            let width = (left.width() - badges).max(left.width() / 3.0);
            let title =
                text::line(ui.painter(), &snapshot.system.title, sizes.heading_font(), width);
            let place = text::put(
                ui.painter(),
                left.left_center(),
                Align2::LEFT_CENTER,
                title,
                palette.text,
            );
            ui.interact(place, id.with("title"), egui::Sense::hover()).on_hover_text(
                match &snapshot.run_status {
                    None => format!("Data folder: {}", snapshot.data.display()),
                    Some(run) => format!("Simulated time, seed {}: no data is saved", run.seed),
                },
            );
            left.min.x = place.right() + space::L;
        }
        let undo = self.undo_button(ui, left.width() - badges).map(|button| {
            let place = Align2::RIGHT_CENTER.anchor_size(left.right_center(), button.size(ui));
            left.max.x = place.left();
            (button, place)
        });
        // They would tell a lesson's result before the messages do, and in other words.
        if !self.is_teaching() {
            let for_findings =
                if snapshot.system.findings.is_empty() && snapshot.lab.mistakes.is_empty() {
                    0.0
                } else {
                    sizes.control + space::S
                };
            let verdict =
                self.show_verdict(ui, left.with_max_x(left.right() - for_findings), snapshot);
            findings::show(ui, left.with_min_x(verdict.right() + space::S), snapshot);
        }
        if undo.is_some_and(|(button, place)| button.show_at(ui, id.with("undo"), place).clicked())
        {
            self.step(ui, true, now);
        }
        let responses = button::row_at_right(ui, id, room, buttons);
        let clicked = shown.iter().zip(&responses).find(|(_, response)| response.clicked());
        let in_menu = responses
            .last()
            .and_then(|menu| button::menu(menu, MENU_WIDTH, |ui| self.menu(ui, hidden, now)));
        let entry = clicked.map(|((entry, ..), _)| *entry).or(in_menu.flatten())?;
        self.carry_out(ui, entry, now)
    }

    /// It names the change in as many letters as fit into `width`.
    fn undo_button(&self, ui: &Ui, width: f32) -> Option<Button<'static>> {
        let what = visible(self.next_step(true).filter(|_| !self.is_teaching())?);
        let button = |letters| {
            Button::quiet(format!("Undo: {}", shortened(&what, letters)))
                .icon(Icon::Undo2)
                .named(format!("Undo: {what}"))
                .hint(what.clone())
        };
        let fitting =
            [32, 24, 18, 14, 10].into_iter().map(button).find(|button| button.size(ui).x <= width);
        Some(fitting.unwrap_or_else(|| button(32).with_text(false)))
    }

    /// The buttons that are in the header if it has room.
    fn main_items(&self, ui: &Ui, now: Now<'_>) -> Vec<Item> {
        let (is_lab, can_open) = (!self.is_teaching(), self.chooser.is_available());
        let (size_icon, size_text) = if theme::is_enlarged(ui.ctx()) {
            (Icon::AArrowDown, "A−")
        } else {
            (Icon::AArrowUp, "A+")
        };
        let reset = "Return to the original files, state and layout. This can be undone.";
        let all = [
            (
                is_lab && !now.cx.system.steps.is_empty(),
                (
                    Entry::Demo,
                    Icon::Play,
                    "Play demo",
                    "Start from an empty state, and play the scenario's script step by step",
                ),
            ),
            (is_lab, (Entry::Reset, Icon::RotateCcw, "Reset", reset)),
            (is_lab && self.rules.can_build(), (Entry::AddBoard, Icon::Plus, "Add board", "")),
            (
                can_open,
                (Entry::Open, Icon::FolderOpen, "Open", "Open another system instead of this one"),
            ),
            (
                is_lab,
                (
                    Entry::Export,
                    Icon::Download,
                    "Export",
                    "Save the packets, a report, the messages or a picture",
                ),
            ),
            (
                can_open,
                (
                    Entry::Lessons,
                    Icon::GraduationCap,
                    "Lessons",
                    "Short lessons about MQTT and bridges",
                ),
            ),
            (
                theme::can_enlarge(ui.ctx()),
                (
                    Entry::Enlarge,
                    size_icon,
                    size_text,
                    "Enlarge everything for a projector, or return to the normal size",
                ),
            ),
        ];
        all.into_iter().filter_map(|(is_shown, item)| is_shown.then_some(item)).collect()
    }

    /// The groups of the menu.
    fn menu_items(&self, now: Now<'_>) -> [Vec<Item>; 2] {
        let is_lab = !self.is_teaching();
        let (can_build, has_windows) = (is_lab && self.rules.can_build(), is_lab && !IN_BROWSER);
        let windows = if now.is_one_window { "Separate windows" } else { "One window" };
        let share = if now.cx.run_status.is_some() { "Save run…" } else { "Copy link" };
        let files = vec![
            (is_lab, (Entry::Undo(true), Icon::Undo2, "Undo", "Ctrl+Z")),
            (is_lab, (Entry::Undo(false), Icon::Redo2, "Redo", "Ctrl+Y")),
            (can_build, (Entry::Save(SaveAction::Save), Icon::Save, "Save", "Ctrl+S")),
            (can_build, (Entry::Save(SaveAction::SaveAs), Icon::FolderPlus, "Save as…", "")),
            (can_build, (Entry::Save(SaveAction::Machines), Icon::Server, "Real machines…", "")),
            (can_build, (Entry::Share, Icon::Link, share, "")),
        ];
        let others = vec![
            (
                is_lab && WhyRestore::fits(&now.cx.system),
                (Entry::Why, Icon::Lightbulb, why_restore::TITLE, ""),
            ),
            (now.cx.run_status.is_none(), (Entry::StoredData, Icon::Database, "Stored data…", "")),
            (is_lab, (Entry::ArrangeMap, Icon::LayoutGrid, "Arrange the map", "")),
            (has_windows, (Entry::ToggleWindows, Icon::AppWindow, windows, "F9")),
            (
                has_windows && !now.is_one_window,
                (Entry::ArrangeWindows, Icon::LayoutDashboard, "Arrange the windows", ""),
            ),
            (true, (Entry::Help, Icon::Keyboard, "Help and keys", "?")),
        ];
        [files, others].map(|all| {
            all.into_iter().filter_map(|(is_shown, item)| is_shown.then_some(item)).collect()
        })
    }

    /// Shows the menu. `hidden` are the main buttons for which the header has no room.
    fn menu(&self, ui: &mut Ui, hidden: Vec<Item>, now: Now<'_>) -> Option<Entry> {
        let mut chosen = None;
        let hidden =
            hidden.into_iter().map(|(entry, icon, text, _)| (entry, icon, text, "")).collect();
        for group in
            [hidden].into_iter().chain(self.menu_items(now)).filter(|own: &Vec<_>| !own.is_empty())
        {
            for (entry, icon, text, key) in group {
                let item = Button::item(text).icon(icon).remark(if theme::sizes(ui).is_touch() {
                    ""
                } else {
                    key
                });
                let item = match entry {
                    Entry::Undo(is_undo) => {
                        let what = self.next_step(is_undo);
                        item.enabled(what.is_some()).hint(what.unwrap_or_default().to_owned())
                    }
                    Entry::Demo => item.enabled(demo::can_play(now.cx)),
                    _ => item,
                };
                chosen = item.clicked(ui).then_some(entry).or(chosen);
            }
            ui.add(egui::Separator::default().spacing(space::S));
        }
        ui.horizontal(|ui| {
            let mut theme = ui.ctx().options(|options| options.theme_preference);
            let all = [
                (ThemePreference::System, "System"),
                (ThemePreference::Light, "Light"),
                (ThemePreference::Dark, "Dark"),
            ];
            if button::choices(ui, &mut theme, all) {
                ui.ctx().set_theme(theme);
                // The application then repaints the other windows.
                ui.ctx().request_repaint();
            }
        });
        chosen
    }

    fn carry_out(&mut self, ui: &Ui, entry: Entry, now: Now<'_>) -> Option<LabRequest> {
        let Now { cx, outbox, .. } = now;
        match entry {
            Entry::Demo => self.play_demo(now),
            Entry::Reset => self.reset(ui, now),
            Entry::AddBoard => self.rules.open_new_board(),
            Entry::Open => self.chooser.open(),
            Entry::Export => self.export.open(outbox),
            Entry::Lessons => self.chooser.open_lessons(),
            Entry::Enlarge => theme::toggle_enlarged(ui.ctx()),
            Entry::Undo(is_undo) => self.step(ui, is_undo, now),
            Entry::Save(action) => self.rules.save(action),
            Entry::Share if cx.run_status.is_some() => self.save_run.open(outbox),
            Entry::Share => {
                match self.rules.link() {
                    Ok(link) => {
                        ui.ctx().copy_text(link);
                        self.line.confirm(ui, "Copied a link that opens this system in a browser, without its passwords.");
                    }
                    Err(why) => self.line.failure = Some(why),
                }
            }
            Entry::Why => self.act(ui, Action::Why, now),
            Entry::StoredData => self.fresh_start.open(),
            Entry::ArrangeMap => {
                self.map.rearrange(None);
                self.line.confirm(ui, "Arranged the map.");
            }
            Entry::ToggleWindows => outbox.request(AppRequest::ToggleWindows),
            Entry::ArrangeWindows => {
                self.line.confirm(ui, "Moved the windows to their first places.");
                return Some(LabRequest::Arrange);
            }
            Entry::Help => self.shows_help = true,
        }
        None
    }
}
