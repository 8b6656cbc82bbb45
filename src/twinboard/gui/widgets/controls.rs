//! Small controls that several panels share: text fields, sections that fold, and the state and the
//! buttons (*Start*, *Stop*, *Kill*) of a part, such as a broker or a program. `power` always says
//! whether the part's board is switched on.

use std::path::PathBuf;

use egui::{
    Align, Color32, FontId, Label, Layout, Rect, Response, RichText, Role, Sense, Stroke, TextEdit,
    Ui, UiBuilder, WidgetInfo, vec2,
};
use lucide_icons::Icon;
use twinboard_configuration::system::Action;
use twinboard_execution::world::snapshot::RunState;

use super::button::Button;
use super::symbol;
use crate::gui::style::tokens::space;
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, Level};

/// Shows `content` in `rect`, from the top down, and takes no room of `ui`.
pub(crate) fn show_in<R>(
    ui: &mut Ui,
    salt: &str,
    rect: Rect,
    content: impl FnOnce(&mut Ui) -> R,
) -> R {
    let builder =
        UiBuilder::new().id_salt(salt).max_rect(rect).layout(Layout::top_down(Align::Min));
    content(&mut ui.new_child(builder))
}

/// Shows the buttons of a part, and returns the action that was clicked. Each button keeps its place: those that are
/// impossible now are grey.
pub(crate) fn actions(
    ui: &mut Ui,
    target: &str,
    run: &RunState,
    power: bool,
    can_freeze: bool,
) -> Option<Action> {
    let runs = power && *run == RunState::Running;
    let exists = power && run.is_alive();
    let start = if exists { Button::new("Start") } else { Button::primary("Start") };
    let mut all = vec![
        (start.icon(Icon::Play).enabled(power && !exists), Action::Start),
        (Button::new("Stop").icon(Icon::CircleStop).enabled(runs), Action::Stop),
        (Button::new("Restart").icon(Icon::RotateCcw).enabled(runs), Action::Restart),
        (Button::new("Kill").icon(Icon::Zap).enabled(exists), Action::Kill),
    ];
    if can_freeze {
        let freeze = Button::new("Freeze").icon(Icon::Snowflake).enabled(runs);
        let thaw = Button::primary("Thaw").icon(Icon::Play).min_width(freeze.size(ui).x);
        let is_frozen = *run == RunState::Frozen;
        all.push(if is_frozen {
            (thaw.enabled(power), Action::Thaw)
        } else {
            (freeze, Action::Freeze)
        });
    }
    let mut chosen = None;
    ui.horizontal_wrapped(|ui| {
        ui.spacing_mut().item_spacing = vec2(space::XS, space::XS);
        for (button, action) in all {
            // "Freeze" and "Thaw" have the same place: the second click of a double click does nothing.
            let response = button.of(target).show(ui);
            if response.clicked() && !response.double_clicked() {
                chosen = Some(action);
            }
        }
    });
    chosen
}

/// A line that a click opens and closes. Returns whether it is open; the caller then shows what belongs to it.
pub(crate) fn fold(
    ui: &mut Ui,
    id: egui::Id,
    title: &str,
    font: FontId,
    colour: Color32,
    is_open_at_first: bool,
) -> bool {
    let (_, rect) = ui.allocate_space(vec2(ui.available_width(), theme::sizes(ui).target));
    let response =
        ui.interact(rect, id, Sense::click()).on_hover_cursor(egui::CursorIcon::PointingHand);
    let is_open =
        ui.data(|data| data.get_temp(id)).unwrap_or(is_open_at_first) ^ response.clicked();
    if response.clicked() {
        ui.data_mut(|data| data.insert_temp(id, is_open));
    }
    response.widget_info(|| WidgetInfo::selected(Role::Button, true, is_open, title));
    if response.gained_focus() {
        response.scroll_to_me(None);
    }
    let painter = ui.painter();
    let left = rect.left_center();
    symbol::fold(painter, left + vec2(space::XS, 0.0), is_open, theme::palette(ui).weak);
    let galley = text::line(painter, title, font, rect.width() - space::L);
    text::put(painter, left + vec2(space::L, 0.0), egui::Align2::LEFT_CENTER, galley, colour);
    is_open
}

/// Begins a section of the inspector, as [`fold`] does. `salt` stays the same when the title changes.
pub(crate) fn section(ui: &mut Ui, salt: &str, title: &str, is_open_at_first: bool) -> bool {
    ui.add(egui::Separator::default().spacing(0.0));
    let id = ui.scope_id().with(("section", salt));
    let font = theme::sizes(ui).bold_font();
    let colour = theme::palette(ui).text;
    fold(ui, id, title, font, colour, is_open_at_first)
}

/// What the power button of a board does next.
pub(crate) fn power_hint(has_power: bool) -> &'static str {
    if has_power {
        "Its broker and programs end at once. What is on its disk stays."
    } else {
        "Its broker and programs start with what is on its disk."
    }
}

/// Gives the text that is painted in `rect` its accessible name.
pub(crate) fn name_painted(ui: &Ui, id: egui::Id, rect: Rect, text: &str) -> Response {
    let response = ui.interact(rect, id, Sense::hover());
    response.widget_info(|| WidgetInfo::labeled(Role::Label, true, text));
    response
}

/// A field of one line, `width` points wide or as wide as there is room. `label` is its accessible name.
pub(crate) fn field(
    ui: &mut Ui,
    text: &mut String,
    width: f32,
    hint: &str,
    label: &str,
) -> Response {
    let width = width.min(ui.max_rect().width());
    let edit = TextEdit::singleline(text).hint_text(hint).align(egui::Align2::LEFT_CENTER);
    let edit = ui.add(edit.desired_width(width));
    edit.widget_info(|| WidgetInfo::labeled(Role::TextInput, true, label));
    edit
}

/// The field for the filter of a list of `what`.
pub(crate) fn filter(ui: &mut Ui, words: &mut String, what: &str) -> Response {
    field(ui, words, 180.0, "Filter…", &format!("Filter {what}"))
}

/// A dot and a text. The dot is filled if all is well.
pub(crate) fn status(ui: &mut Ui, level: Level, text: &str) -> Response {
    let colour = event_text::state_colour(theme::palette(ui), level);
    let row = ui.horizontal_top(|ui| {
        let height = ui.text_style_height(&egui::TextStyle::Body);
        let (place, _) = ui.allocate_exact_size(vec2(space::S, height), Sense::hover());
        dot(ui.painter(), place.center(), level, colour);
        ui.add(Label::new(RichText::new(text).color(colour)).wrap())
    });
    row.inner
}

/// The dot of a state. Not only its colour tells whether all is well.
pub(crate) fn dot(painter: &egui::Painter, centre: egui::Pos2, level: Level, colour: Color32) {
    if level == Level::Good {
        painter.circle_filled(centre, 4.0, colour);
    } else {
        painter.circle_stroke(centre, 3.5, Stroke::new(1.5, colour));
    }
}

/// The state of a part that does not run normally.
pub(crate) fn run_state(power: bool, run: &RunState) -> Option<(&'static str, Level)> {
    match (power, run) {
        (false, _) => Some(("No power", Level::Normal)),
        (true, RunState::Running) => None,
        (true, RunState::Frozen) => Some(("Frozen", Level::Warn)),
        (true, RunState::Stopped) => Some(("Stopped", Level::Normal)),
        (true, RunState::Killed) => Some(("Killed", Level::Bad)),
        (true, RunState::Failed(_)) => Some(("Failed", Level::Bad)),
    }
}

/// Shows whether a part runs, and after a failure the reason.
pub(crate) fn part_state(ui: &mut Ui, power: bool, run: &RunState) {
    let (text, level) = run_state(power, run).unwrap_or(("Running", Level::Good));
    status(ui, level, text);
    if power && let RunState::Failed(reason) = run {
        super::dialog::error(ui, reason);
    }
}

/// Less important text, which is wrapped.
pub(crate) fn remark(ui: &mut Ui, text: impl Into<String>) -> Response {
    ui.add(Label::new(RichText::new(text).color(theme::palette(ui).weak)).wrap())
}

/// A path as it is typed or pasted: with `~` for the home folder, or in quotes.
pub(in crate::gui) fn typed_path(text: &str) -> PathBuf {
    let text = text.trim().trim_matches('"');
    if let Some(rest) = text.strip_prefix("~/")
        && let Some(home) = std::env::home_dir()
    {
        home.join(rest)
    } else {
        text.into()
    }
}

/// Asks the inspector to scroll to the form of the selected part.
pub(crate) fn request_form(ui: &Ui) {
    ui.data_mut(|data| data.insert_temp(egui::Id::unique(FORM_REQUEST), true));
}

/// Scrolls to the place of the next widget, once after [`request_form`].
pub(crate) fn begin_form(ui: &Ui) {
    if ui.data_mut(|data| data.remove_temp::<bool>(egui::Id::unique(FORM_REQUEST))).is_some() {
        ui.scroll_to_cursor(Some(egui::Align::TOP));
    }
}

const FORM_REQUEST: &str = "scroll to the form";
