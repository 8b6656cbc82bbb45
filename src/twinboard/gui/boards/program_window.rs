//! Draws what the windows of all programs share: the title, the connection and the buttons at the
//! top, and the totals and notes at the bottom. `sensors` or `numbers` fills the middle.
//!
//! A window shows the program's own state. Of the rest of the system, the window reads only what
//! keeps messages from the program, and the true states of the sensors.

use std::time::Duration;

use egui::text::LayoutJob;
use egui::{Align2, Label, Rect, Ui, pos2, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, Command, HostName, NodeName};
use twinboard_execution::world::snapshot::{HostView, ProgramView, RunState};
use twinboard_messaging::program::{ConnectionState, SensorState};
use twinboard_messaging::text::counted;

use super::sensor;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::truth::Accuracy;
use crate::gui::context::view::ViewContext;
use crate::gui::parts::{self, queue::Queue};
use crate::gui::style::tokens::space;
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::texts::names;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::controls;

/// All that a program's window may know.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProgramWindow<'a> {
    pub(super) cx: &'a ViewContext,
    /// The name of the program's board, for commands.
    pub board: &'a HostName,
    /// The title of the board, for people.
    pub board_title: &'a str,
    /// Whether the board has power.
    pub power: bool,
    pub program: &'a ProgramView,
}

impl<'a> ProgramWindow<'a> {
    /// The window of the program `name`, if the snapshot has that program.
    pub(crate) fn find(cx: &'a ViewContext, name: &NodeName) -> Option<Self> {
        let (board, program) = cx.program(name)?;
        Some(Self::new(cx, board, program))
    }

    pub(crate) fn new(cx: &'a ViewContext, board: &'a HostView, program: &'a ProgramView) -> Self {
        let power = board.power;
        let board_title = board.title.as_str();
        Self { cx, board: &board.name, board_title, power, program }
    }

    /// The text of the title bar.
    pub(crate) fn title(&self) -> String {
        self.fill_in(&self.program.setup.facts.window.title)
    }

    /// The heading above the content.
    pub(crate) fn heading(&self) -> String {
        self.fill_in(&self.program.setup.facts.window.heading)
    }

    fn fill_in(&self, text: &str) -> String {
        names::fill_in(text, self.board_title, self.program.name.as_str())
    }

    /// Whether the program reacts to clicks.
    pub(crate) fn runs(&self) -> bool {
        self.power && self.program.run == RunState::Running
    }

    /// Why the program's broker does not run, if so. The program itself sees only that its cable closes the connection.
    fn broker_trouble(&self) -> Option<&'static str> {
        let host = self.cx.broker_of(self.program)?;
        let (_, broker) = self.cx.brokers().find(|(board, _)| board.name == *host)?;
        match broker.run {
            RunState::Running => None,
            RunState::Frozen => Some("its broker is frozen"),
            RunState::Stopped | RunState::Killed => Some("its broker does not run"),
            RunState::Failed(_) => Some("its broker has failed; the Lab says why"),
        }
    }

    /// Whether both show the same, so that the window needs no new frame.
    pub(crate) fn looks_like(&self, other: &Self) -> bool {
        let mine = self.program;
        let theirs = other.program;
        (self.power, &mine.run, &mine.state) == (other.power, &theirs.run, &theirs.state)
            && self.broker_trouble() == other.broker_trouble()
            && (self.runs() || Queue::of(self.cx, mine) == Queue::of(other.cx, theirs))
            && mine.state.sensors().all(|sensor| self.old_since(sensor) == other.old_since(sensor))
            && (mine.state.remote_sensors.is_empty() || self.accuracies() == other.accuracies())
    }

    /// For each sensor of another board: whether the window shows its true state.
    fn accuracies(&self) -> Vec<Accuracy> {
        let all = self.cx.accuracies();
        let sensors = &self.program.state.remote_sensors;
        sensors.iter().map(|sensor| all.get(&self.program.name, &sensor.name)).collect()
    }

    /// Since when the shown state of another board's sensor may be out of date. `None` if there is
    /// no reason to doubt the state.
    pub(crate) fn old_since(&self, sensor: &SensorState) -> Option<Duration> {
        self.cx.old_since(self.program, sensor)
    }
}

/// The button that publishes the states again, if the program has states to publish.
pub(crate) fn publish_button(window: &ProgramWindow<'_>) -> Option<(Button<'static>, Command)> {
    let program = window.program;
    if !program.setup.can("republish") || program.setup.facts.publishes.is_empty() {
        return None;
    }
    let button = Button::quiet("Publish").icon(Icon::Send).hint("Publish the present states again");
    Some((
        button.of(&format!("the states of {}", window.heading())),
        Command::Publish { program: program.name.clone(), count: 1 },
    ))
}

/// The buttons of the head, as complete as they fit into `room`. *Publish* loses its word first.
/// The other two rather lose their icons, which say too little alone.
fn head_buttons(ui: &Ui, window: &ProgramWindow<'_>, room: f32) -> Vec<(Button<'static>, Command)> {
    let target = format!("the program {}", window.heading());
    let actions = [
        (
            "Stop",
            Icon::CircleStop,
            Action::Stop,
            "It receives no messages until you start it again",
        ),
        (
            "Restart",
            Icon::RotateCcw,
            Action::Restart,
            "It forgets all states, and restores them from its broker (R)",
        ),
    ];
    let row = |names_publish: bool, form: fn(Button<'static>, Icon) -> Button<'static>| {
        let publish = publish_button(window)
            .map(|(button, command)| (button.with_text(names_publish), command));
        let others = actions.map(|(word, icon, action, hint)| {
            let button = form(Button::quiet(word).of(&target).hint(hint), icon);
            (button, Command::Node { node: window.program.name.clone(), action })
        });
        publish.into_iter().chain(others).collect::<Vec<_>>()
    };
    [row(true, Button::icon), row(false, Button::icon), row(false, |button, _| button)]
        .into_iter()
        .find(|row| button::row_width(ui, row.iter().map(|(button, _)| button)) <= room)
        .unwrap_or_else(|| row(false, |button, icon| button.icon(icon).compact()))
}

/// Shows the heading, the state of the connection, and the buttons that publish the states, and stop and restart the program.
pub(super) fn head(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    let palette = theme::palette(ui);
    let sizes = theme::sizes(ui);
    let name = window.heading();
    let (id, rect) = ui.allocate_space(vec2(ui.available_width(), sizes.control));
    let heading = text::line(ui.painter(), &name, sizes.heading_font(), f32::INFINITY);
    let for_buttons = rect.width() - heading.size().x - space::XL - space::XS;
    let (buttons, commands): (Vec<_>, Vec<_>) =
        head_buttons(ui, window, for_buttons).into_iter().unzip();
    let left = rect.with_max_x(rect.right() - button::row_width(ui, &buttons) - space::XS);

    let painter = ui.painter();
    let heading = text::line(painter, &name, sizes.heading_font(), left.width() - space::XL);
    let heading =
        text::put(painter, left.left_center(), Align2::LEFT_CENTER, heading, palette.text);
    let (state, level, details) = connection(window);
    let colour = event_text::state_colour(palette, level);
    let place = left.with_min_x(heading.right() + space::S);
    controls::dot(painter, place.left_center() + vec2(space::XS, 0.0), level, colour);
    if let Some(words) = text::fitting(painter, &[state], &sizes.font(), place.width() - space::L) {
        text::put(
            painter,
            place.left_center() + vec2(space::L, 0.0),
            Align2::LEFT_CENTER,
            words,
            colour,
        );
    }
    controls::name_painted(ui, id.with("connection"), place, state).on_hover_text(details);
    for (response, command) in button::row_at_right(ui, id, rect, buttons).iter().zip(commands) {
        if response.clicked() {
            outbox.send(command);
        }
    }
}

/// The state of the connection in a word or two, and in a sentence.
fn connection(window: &ProgramWindow<'_>) -> (&'static str, Level, String) {
    let system = &window.cx.system;
    let clock = &window.cx.clock;
    let details = match &window.program.state.connection {
        ConnectionState::Online { .. } if parts::is_http_client(system, &window.program.name) => {
            format!("{}.", parts::http::CLIENT)
        }
        ConnectionState::Online { since, session_present } => {
            let session =
                if *session_present { "resumed its session" } else { "began a new session" };
            format!("It {session} at {}.", clock.hms(*since))
        }
        ConnectionState::Offline { since, reason } => {
            format!("Since {}: {}", clock.hms(*since), window.broker_trouble().unwrap_or(reason))
        }
    };
    let (words, level) = parts::connection(system, window.program);
    (words, level, details)
}

/// Shows the totals and the time of the last update in `rect`, which is one line high.
pub(super) fn totals(ui: &Ui, window: &ProgramWindow<'_>, rect: Rect) {
    let state = &window.program.state;
    let palette = theme::palette(ui);
    let sizes = theme::sizes(ui);
    let painter = ui.painter();
    let id = ui.scope_id().with("totals");
    let (ok, ko, unknown) = state.counts();
    let parts = match &state.shown.foot {
        Some((text, meaning)) => vec![(text.clone(), *meaning)],
        None => [(Some(true), ok), (Some(false), ko), (None, unknown)]
            .map(|(state, count)| (format!("{}: {count}", sensor::state_text(state)), ""))
            .to_vec(),
    };
    let mut left = rect.left();
    for (index, (part, meaning)) in parts.into_iter().enumerate() {
        let galley = text::line(painter, &part, sizes.font(), rect.right() - left);
        let at = pos2(left, rect.center().y);
        let place = text::put(painter, at, Align2::LEFT_CENTER, galley, palette.text);
        let response = controls::name_painted(ui, id.with(index), place, &part);
        if !meaning.is_empty() {
            response.on_hover_text(meaning);
        }
        left = place.right() + space::M;
    }
    let gone = state.remote_sensors.iter().filter(|sensor| sensor.is_source_gone()).count();
    let texts = match state.updated.map(|at| window.cx.clock.hms(at)) {
        _ if gone > 0 => vec![format!("{gone} out of date"), format!("{gone} stale")],
        Some(time) => vec![format!("Updated: {time}"), time],
        None => vec!["Not updated yet".to_owned()],
    };
    if let Some(updated) = text::fitting(painter, &texts, &sizes.small_font(), rect.right() - left)
    {
        let place =
            text::put(painter, rect.right_center(), Align2::RIGHT_CENTER, updated, palette.weak);
        controls::name_painted(ui, id.with("updated"), place, &texts[0]);
    }
}

/// Why the program is not connected, what it has ignored, and what it waits for.
pub(super) fn notes(window: &ProgramWindow<'_>) -> Vec<(String, Level)> {
    let state = &window.program.state;
    let mut notes = Vec::new();
    if let Some(cause) = window.cx.takeovers(window.program) {
        let id = twinboard_messaging::text::visible(cause.session.client.as_str());
        notes.push((format!("The client id {id} may be in use elsewhere"), Level::Warn));
    }
    if let ConnectionState::Offline { reason, .. } = &state.connection {
        let reason = window.broker_trouble().unwrap_or(reason);
        let (words, level) = parts::connection(&window.cx.system, window.program);
        notes.push((format!("{words}: {reason}"), level));
    }
    if let Some(ignored) = &state.ignored {
        let count = counted(state.ignored_count, "message");
        let at = window.cx.clock.hms(ignored.at);
        let text =
            format!("{count} ignored, the last at {at} on {}: {}", ignored.topic, ignored.reason);
        notes.push((text, Level::Warn));
    }
    if !state.note.is_empty() {
        notes.push((state.note.clone(), Level::Normal));
    }
    notes
}

/// The notes get the whole lines that are in view, and at least one. A tooltip has the rest.
pub(super) fn show_notes(ui: &mut Ui, notes: &[(String, Level)]) {
    let font = theme::sizes(ui).small_font();
    let line_height = ui.fonts_mut(|fonts| fonts.row_height(&font));
    for (index, (note, level)) in notes.iter().enumerate() {
        let colour = event_text::state_colour(theme::palette(ui), *level);
        let mut job = LayoutJob::simple(note.clone(), font.clone(), colour, ui.available_width());
        job.wrap.max_rows = text::how_many(ui.available_height(), line_height);
        let label =
            ui.add(Label::new(ui.painter().layout_job(job)).show_tooltip_when_elided(false));
        if ui.available_height() < line_height {
            label.on_hover_ui(|ui| {
                ui.set_max_width(ui.ctx().content_rect().width() - space::XL);
                for (note, _) in &notes[index..] {
                    ui.label(note);
                }
            });
            return;
        }
    }
}
