//! Shows the bar at the top of the Lab, and carries out its buttons. As the window narrows, the
//! buttons first lose their texts, and then move into the menu.

use egui::{Align2, Id, Rect, ThemePreference, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::conf::secrets::NOTICE;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::CableState;
use twinboard_messaging::text::{shortened, visible};

use super::notice_line::Action;
use super::regions::paint_bar;
use super::{FrameContext, Lab, LabRequest, demo, findings};
use crate::gui::boards::keys::cut_or_mend;
use crate::gui::context::outbox::AppRequest;
use crate::gui::dialogs::why_restore::{self, WhyRestore};
use crate::gui::editor::{SaveAction, Step};
use crate::gui::style::tokens::{NARROW, space};
use crate::gui::style::{text, theme};
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::{IN_BROWSER, controls};

/// The room that the verdict needs at most, in points. The buttons lose their words before they come nearer.
const VERDICT_WIDTH: f32 = 230.0;
/// The room that is kept for *Undo*, so that no other button moves when it comes.
const UNDO_WIDTH: f32 = 150.0;
const MENU_WIDTH: f32 = 270.0;
/// This many characters of its folder's name stand with the title.
const MAX_FOLDER_NAME: usize = 24;
/// The mark of a system with changes that are not saved.
const EDITED: &str = "edited";

/// What a button of the header or of its menu does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entry {
    Demo,
    Reset,
    AddBoard,
    Open,
    Export,
    Lessons,
    DualBoard,
    Enlarge,
    UndoOrRedo(Step),
    Save(SaveAction),
    Share,
    CutOrMend,
    SlowMotion,
    Why,
    StoredData,
    ArrangeMap,
    ToggleWindows,
    ArrangeWindows,
    Help,
}

/// An entry as the user sees it.
#[derive(Debug, Clone, Copy)]
struct Item {
    entry: Entry,
    icon: Icon,
    text: &'static str,
    /// The tooltip of a button in the header, or the key of an item in the menu.
    hint: &'static str,
}

impl Item {
    fn new(entry: Entry, icon: Icon, text: &'static str, hint: &'static str) -> Self {
        Self { entry, icon, text, hint }
    }
}

/// How long a button of the header keeps its text while the window narrows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TextPriority {
    Low,
    Medium,
    High,
}

impl Entry {
    fn text_priority(self, has_demo: bool) -> TextPriority {
        match self {
            Self::Lessons | Self::DualBoard => TextPriority::High,
            Self::Demo | Self::Reset => TextPriority::Medium,
            // A system without a script is usually one that the user is building.
            Self::AddBoard if !has_demo => TextPriority::Medium,
            _ => TextPriority::Low,
        }
    }
}

/// The buttons for `items`, and last that of the menu. They lose their texts until they fit into `width`.
fn fitting_buttons(
    ui: &Ui,
    items: &[Item],
    can_play_demo: bool,
    width: f32,
) -> Vec<Button<'static>> {
    let has_demo = items.iter().any(|item| item.entry == Entry::Demo);
    let buttons = |least: TextPriority| -> Vec<_> {
        let all = items.iter().map(|item| {
            let button = Button::quiet(item.text).hint(item.hint);
            let button = match item.entry {
                // Its text is as small as an icon.
                Entry::Enlarge => button,
                entry => button.icon(item.icon).with_text(entry.text_priority(has_demo) >= least),
            };
            button.enabled(item.entry != Entry::Demo || can_play_demo)
        });
        all.chain([Button::symbol(Icon::Menu, "Menu")]).collect()
    };
    [TextPriority::Low, TextPriority::Medium, TextPriority::High]
        .into_iter()
        .map(buttons)
        .find(|all| button::row_width(ui, all) <= width)
        .unwrap_or_else(|| buttons(TextPriority::High).into_iter().map(Button::compact).collect())
}

impl Lab {
    fn is_edited(&self) -> bool {
        !self.is_teaching() && self.editor.folder().is_some_and(|(_, is_changed)| is_changed)
    }

    /// The name of the system's folder, unless the title is the same.
    fn folder_name(&self, title: &str) -> Option<String> {
        let name = self.editor.saved_name().filter(|name| ![title, ""].contains(name))?;
        Some(shortened(&visible(name), MAX_FOLDER_NAME))
    }

    /// The text of the window's title bar: "Twinboard - Dual board - my-lab (edited)".
    #[cfg(not(target_arch = "wasm32"))]
    pub(crate) fn window_title(&self, title: &str) -> String {
        let folder = self.folder_name(title).map_or_default(|name| format!(" - {name}"));
        let mark = if self.is_edited() { format!(" ({EDITED})") } else { String::new() };
        format!("Twinboard - {title}{folder}{mark}")
    }

    /// The room for the title and the line below it. An edit does not change it.
    fn title_width(&self, ui: &Ui, title: &str) -> f32 {
        let sizes = theme::sizes(ui);
        let width = |text: &str, font| text::line(ui.painter(), text, font, f32::INFINITY).size().x;
        let folder =
            self.folder_name(title).map_or(0.0, |name| width(&name, sizes.small_font()) + space::S);
        width(title, sizes.heading_font())
            .max(folder + width(EDITED, sizes.small_font()) + space::S)
            .ceil()
    }

    /// Shows the system's title in `room`, and below it its folder and whether it is edited.
    fn show_title(&self, ui: &Ui, id: Id, room: Rect, snapshot: &Snapshot) {
        let sizes = theme::sizes(ui);
        let palette = theme::palette(ui);
        let painter = ui.painter();
        let folder = self.folder_name(&snapshot.system.title);
        let is_edited = self.is_edited();
        let mark = text::line(painter, EDITED, sizes.small_font(), f32::INFINITY);
        let mark_size = mark.size() + vec2(space::S, 0.0);
        let raised_by = if folder.is_some() || is_edited { mark_size.y / 2.0 } else { 0.0 };
        let title = text::line(painter, &snapshot.system.title, sizes.heading_font(), room.width());
        let left = room.left_center() - vec2(0.0, raised_by);
        let mut next =
            text::put(painter, left, Align2::LEFT_CENTER, title, palette.text).left_bottom();
        if let Some(name) = folder {
            let line = text::line(painter, &name, sizes.small_font(), room.width() - mark_size.x);
            let place = text::put(painter, next, Align2::LEFT_TOP, line, palette.weak);
            controls::name_painted(ui, id.with("folder"), place, &name);
            next.x = place.right() + space::S;
        }
        if is_edited {
            let place = Rect::from_min_size(next, mark_size);
            painter.rect_filled(place, space::XS, palette.warn_fill);
            text::put(painter, place.center(), Align2::CENTER_CENTER, mark, palette.warn);
            controls::name_painted(ui, id.with("edited"), place, EDITED);
        }
        ui.interact(room, id, egui::Sense::hover()).on_hover_ui(|ui| {
            if is_edited && let Some(files) = self.editor.files() {
                ui.label(format!("Not saved: {}.", files.draft().summary()));
            }
            ui.label(match &snapshot.run_status {
                None => format!("Data folder: {}", snapshot.data.display()),
                Some(run) => format!("Simulated time, seed {}: no data is saved", run.seed),
            });
        });
    }

    /// Shows the header in `rect`, and carries out the button that was clicked.
    pub(super) fn header(
        &mut self,
        ui: &Ui,
        rect: Rect,
        frame: FrameContext<'_>,
    ) -> Option<LabRequest> {
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        let snapshot = frame.cx;
        paint_bar(ui, rect, palette.card, rect.bottom() - 0.5);
        let id = ui.scope_id().with("header");
        let is_narrow = rect.width() < NARROW;
        let room = rect.with_min_x(rect.left() + space::L).with_max_x(rect.right() - space::S);
        let title_width = self.title_width(ui, &snapshot.system.title);
        // The buttons at the right are measured first. The title, *Undo*, the verdict and the
        // findings then share the room at their left.
        let mut shown = self.main_items(ui, frame);
        let hidden =
            shown.extract_if(.., |item| is_narrow && item.entry != Entry::Lessons).collect();
        let verdict_width = if self.is_teaching() { 0.0 } else { VERDICT_WIDTH };
        let free = room.width() - title_width - verdict_width - UNDO_WIDTH - space::XL;
        let buttons = fitting_buttons(ui, &shown, demo::can_play(snapshot), free);
        let mut left = room.with_max_x(room.right() - button::row_width(ui, &buttons) - space::S);
        // On a phone, the verdict matters more than the title.
        if !is_narrow || self.is_teaching() {
            let width = (left.width() - verdict_width).max(left.width() / 3.0);
            let place = left.with_max_x(left.left() + width.min(title_width));
            self.show_title(ui, id.with("title"), place, snapshot);
            left.min.x = place.right() + space::L;
        }
        let undo = self.undo_button(ui, left.width() - verdict_width).map(|button| {
            let place = Align2::RIGHT_CENTER.anchor_size(left.right_center(), button.size(ui));
            left.max.x = place.left();
            (button, place)
        });
        // The verdict and the findings would tell a lesson's result before the messages do, and in other words.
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
            self.step(ui, Step::Undo, frame);
        }
        let responses = button::row_at_right(ui, id, room, buttons);
        let clicked = shown.iter().zip(&responses).find(|(_, response)| response.clicked());
        let in_menu = responses
            .last()
            .and_then(|menu| button::menu(menu, MENU_WIDTH, |ui| self.menu(ui, hidden, frame)));
        let entry = clicked.map(|(item, _)| item.entry).or(in_menu.flatten())?;
        self.carry_out(ui, entry, frame)
    }

    /// The button *Undo*, if there is a change to undo. It names the change in as many letters as fit into `width`.
    fn undo_button(&self, ui: &Ui, width: f32) -> Option<Button<'static>> {
        if self.is_teaching() {
            return None;
        }
        let what = visible(self.next_step(Step::Undo)?);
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
    fn main_items(&self, ui: &Ui, frame: FrameContext<'_>) -> Vec<Item> {
        let is_lesson = self.is_teaching();
        let can_open = self.chooser.is_available();
        let mut items = Vec::new();
        let mut add = |entry, icon, text, hint| items.push(Item::new(entry, icon, text, hint));
        if !is_lesson && !frame.cx.system.steps.is_empty() {
            let hint = "Start from an empty state, and play the scenario's script step by step";
            add(Entry::Demo, Icon::Play, "Play demo", hint);
        }
        if !is_lesson {
            let hint = "Return to the original files, state and layout. This can be undone.";
            add(Entry::Reset, Icon::RotateCcw, "Reset", hint);
        }
        if !is_lesson && self.editor.can_build() {
            add(Entry::AddBoard, Icon::Plus, "Add board", "");
        }
        if is_lesson && can_open {
            add(
                Entry::DualBoard,
                Icon::ArrowLeft,
                "Dual board",
                "Leave the lesson. Its answers stay.",
            );
        }
        if can_open {
            add(Entry::Open, Icon::FolderOpen, "Open", "Open another system instead of this one");
        }
        if !is_lesson {
            let hint = "Save the packets, a report, the messages or a picture";
            add(Entry::Export, Icon::Download, "Export", hint);
        }
        if can_open {
            let hint = "Short lessons about MQTT and bridges";
            add(Entry::Lessons, Icon::GraduationCap, "Lessons", hint);
        }
        if theme::can_enlarge(ui.ctx()) {
            let hint = "Enlarge everything for a projector, or return to the normal size";
            if theme::is_enlarged(ui.ctx()) {
                add(Entry::Enlarge, Icon::AArrowDown, "A−", hint);
            } else {
                add(Entry::Enlarge, Icon::AArrowUp, "A+", hint);
            }
        }
        items
    }

    /// The group of the menu that is about the system's files.
    fn file_items(&self, frame: FrameContext<'_>) -> Vec<Item> {
        if self.is_teaching() {
            return Vec::new();
        }
        let mut items = vec![
            Item::new(Entry::UndoOrRedo(Step::Undo), Icon::Undo2, "Undo", "Ctrl+Z"),
            Item::new(Entry::UndoOrRedo(Step::Redo), Icon::Redo2, "Redo", "Ctrl+Y"),
        ];
        if self.editor.can_build() {
            let share = if frame.cx.run_status.is_some() { "Save run…" } else { "Copy link" };
            items.extend([
                Item::new(Entry::Save(SaveAction::Save), Icon::Save, "Save", "Ctrl+S"),
                Item::new(Entry::Save(SaveAction::SaveAs), Icon::FolderPlus, "Save as…", ""),
                Item::new(Entry::Save(SaveAction::Machines), Icon::Server, "Real machines…", ""),
                Item::new(Entry::Share, Icon::Link, share, ""),
            ]);
        }
        items
    }

    /// The buttons of a bridge, if neither the map nor the tab bar shows them.
    fn bridge_items(&self, snapshot: &Snapshot) -> Vec<Item> {
        let Some(cable) = self.hidden_bridge(snapshot).filter(|_| !self.has_bridge_buttons) else {
            return Vec::new();
        };
        let cut = if cable.state == CableState::Whole {
            Item::new(Entry::CutOrMend, Icon::Scissors, "Cut the bridge", "C")
        } else {
            Item::new(Entry::CutOrMend, Icon::Plug, "Mend the bridge", "C")
        };
        let slow = if cable.is_holding() { "End slow motion" } else { "Slow motion" };
        vec![cut, Item::new(Entry::SlowMotion, Icon::Snail, slow, "")]
    }

    /// The last group of the menu.
    fn other_items(&self, frame: FrameContext<'_>) -> Vec<Item> {
        let is_lesson = self.is_teaching();
        let mut items = Vec::new();
        let mut add = |entry, icon, text, key| items.push(Item::new(entry, icon, text, key));
        if !is_lesson && WhyRestore::fits(&frame.cx.system) {
            add(Entry::Why, Icon::Lightbulb, why_restore::TITLE, "");
        }
        if frame.cx.run_status.is_none() {
            add(Entry::StoredData, Icon::Database, "Stored data…", "");
        }
        if !is_lesson {
            add(Entry::ArrangeMap, Icon::LayoutGrid, "Arrange the map", "");
        }
        if !is_lesson && !IN_BROWSER {
            if frame.is_one_window {
                add(Entry::ToggleWindows, Icon::AppWindow, "Separate windows", "F9");
            } else {
                add(Entry::ToggleWindows, Icon::AppWindow, "One window", "F9");
                add(Entry::ArrangeWindows, Icon::LayoutDashboard, "Arrange the windows", "");
            }
        }
        add(Entry::Help, Icon::Keyboard, "Help and keys", "?");
        items
    }

    /// Shows the menu. `hidden` are the main buttons for which the header has no room.
    fn menu(&self, ui: &mut Ui, hidden: Vec<Item>, frame: FrameContext<'_>) -> Option<Entry> {
        let mut chosen = None;
        // The menu shows a hint as a keyboard shortcut, but the hints of these items are tooltips.
        let hidden = hidden.into_iter().map(|item| Item { hint: "", ..item }).collect();
        let groups =
            [self.bridge_items(frame.cx), hidden, self.file_items(frame), self.other_items(frame)];
        for group in groups.into_iter().filter(|group| !group.is_empty()) {
            for Item { entry, icon, text, hint } in group {
                let key = if theme::sizes(ui).is_touch() { "" } else { hint };
                let item = Button::item(text).icon(icon).remark(key);
                let item = match entry {
                    Entry::UndoOrRedo(step) => {
                        let what = self.next_step(step);
                        item.enabled(what.is_some()).hint(what.unwrap_or_default().to_owned())
                    }
                    Entry::Demo => item.enabled(demo::can_play(frame.cx)),
                    _ => item,
                };
                if item.clicked(ui) {
                    chosen = Some(entry);
                }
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

    /// Does what an entry stands for. Returns a request if only the application can do it.
    fn carry_out(&mut self, ui: &Ui, entry: Entry, frame: FrameContext<'_>) -> Option<LabRequest> {
        let FrameContext { cx, outbox, .. } = frame;
        match entry {
            Entry::Demo => self.play_demo(frame),
            Entry::Reset => self.reset(ui, frame),
            Entry::AddBoard => self.editor.open_new_board(),
            Entry::Open => {
                self.editor.wait_for_drafts();
                self.chooser.open();
            }
            Entry::Export => self.export.open(outbox),
            Entry::Lessons => self.chooser.open_lessons(&cx.system.name),
            Entry::DualBoard => self.chooser.return_to_dual_board(),
            Entry::Enlarge => theme::toggle_enlarged(ui.ctx()),
            Entry::UndoOrRedo(step) => self.step(ui, step, frame),
            Entry::Save(action) => self.editor.save(action),
            Entry::Share if cx.run_status.is_some() => self.save_run.open(outbox),
            Entry::Share => match self.editor.link() {
                Ok(link) => {
                    ui.ctx().copy_text(link);
                    let text = format!("Copied a link that opens this system. {NOTICE}");
                    self.line.confirm(ui, text);
                }
                Err(why) => self.line.failure = Some(why),
            },
            Entry::CutOrMend => cut_or_mend(cx, &self.hidden_bridge(cx)?.name, outbox),
            Entry::SlowMotion => self.toggle_slow_motion(ui, self.hidden_bridge(cx)?, frame),
            Entry::Why => self.handle_action(ui, Action::Why, frame),
            Entry::StoredData => self.fresh_start.open(),
            Entry::ArrangeMap => {
                self.map.layout.rearrange(None);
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
