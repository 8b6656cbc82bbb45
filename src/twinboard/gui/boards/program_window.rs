//! Draws what the windows of all programs share: the title, the connection and the buttons at the
//! top, and the notes about trouble. `sensors` or `numbers` fills the rest.
//!
//! The window of a running program shows only what that program knows, as it would on a real board.
//! The same view in the Lab's inspector adds what the Lab knows.

use std::time::Duration;

use egui::text::LayoutJob;
use egui::{Align2, Label, Ui, Vec2, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, Command, HostName, NodeName};
use twinboard_execution::verdict::Client;
use twinboard_execution::world::snapshot::{HostView, ProgramView, RunState};
use twinboard_messaging::program::event::dropped_clicks_text;
use twinboard_messaging::program::{ConnectionState, IgnoredMessage, SensorState};
use twinboard_messaging::text::counted;

use crate::gui::context::outbox::Outbox;
use crate::gui::context::truth::Accuracy;
use crate::gui::context::view::ViewContext;
use crate::gui::parts::{self, queue::Queue};
use crate::gui::style::tokens::{Sizes, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::texts::names;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::controls;

/// In a larger window than this, the texts grow with it; in points.
const USUAL_SIZE: Vec2 = vec2(480.0, 280.0);

/// A program, and what its window needs of the system.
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
    /// Whether this is the view in the inspector.
    pub(super) is_in_lab: bool,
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
        Self { cx, board: &board.name, board_title, power, program, is_in_lab: false }
    }

    /// The same view with what the Lab knows: which tile is wrong, and why the program is offline.
    pub(crate) fn in_lab(self) -> Self {
        Self { is_in_lab: true, ..self }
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

    /// The sizes of all but the tiles. They grow with a large window, and *A+* makes them no smaller.
    pub(super) fn sizes(&self, ui: &Ui) -> Sizes {
        if self.is_in_lab {
            return theme::sizes(ui);
        }
        let zoom = ui.ctx().zoom_factor();
        let growth = (ui.max_rect().size() * zoom / USUAL_SIZE).min_elem();
        // Few steps keep the number of font sizes small.
        let steps = (growth * 4.0).floor() + if theme::is_enlarged(ui.ctx()) { 1.0 } else { 0.0 };
        theme::sizes(ui).scaled((steps / 4.0 / zoom).max(1.0))
    }

    /// Whether the program reacts to clicks.
    pub(crate) fn runs(&self) -> bool {
        self.power && self.program.run == RunState::Running && self.successor().is_none()
    }

    /// The client that has taken the program's place.
    pub(super) fn successor(&self) -> Option<&Client> {
        Some(&self.cx.successor(&self.program.name)?.client)
    }

    /// Why the program's broker does not run, if so. The program itself sees only that its cable closes the connection.
    fn broker_trouble(&self) -> Option<&'static str> {
        let host = self.cx.broker_of(self.program).filter(|_| self.is_in_lab)?;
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
            && self.successor().is_some() == other.successor().is_some()
            && self.cx.is_successor_offline(&mine.name)
                == other.cx.is_successor_offline(&theirs.name)
            && self.cx.takeovers(mine).is_some() == other.cx.takeovers(theirs).is_some()
            && (self.runs() || Queue::of(self.cx, mine) == Queue::of(other.cx, theirs))
    }

    /// Whether the tile shows the true state of its sensor. Only the Lab can tell.
    pub(super) fn accuracy(&self, sensor: &SensorState) -> Accuracy {
        if self.is_in_lab {
            self.cx.accuracies().get(&self.program.name, &sensor.name)
        } else {
            Accuracy::Right
        }
    }

    /// Since when the shown state of another board's sensor may be out of date. `None` if there is
    /// no reason to doubt the state.
    pub(super) fn old_since(&self, sensor: &SensorState) -> Option<Duration> {
        if self.is_in_lab {
            self.cx.old_since(self.program, sensor)
        } else {
            Some(self.program.state.doubt(sensor)?.since)
        }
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
fn head_buttons(
    ui: &Ui,
    window: &ProgramWindow<'_>,
    sizes: Sizes,
    room: f32,
) -> Vec<(Button<'static>, Command)> {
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
            .map(|(button, command)| (button.with_text(names_publish).sized(sizes), command));
        let others = actions.map(|(word, icon, action, hint)| {
            let button = form(Button::quiet(word).of(&target).hint(hint).sized(sizes), icon);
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
    let sizes = window.sizes(ui);
    let name = window.heading();
    let (id, rect) = ui.allocate_space(vec2(ui.available_width(), sizes.control));
    let heading = text::line(ui.painter(), &name, sizes.heading_font(), f32::INFINITY);
    let for_buttons = rect.width() - heading.size().x - space::XL - space::XS;
    let (buttons, commands): (Vec<_>, Vec<_>) =
        head_buttons(ui, window, sizes, for_buttons).into_iter().unzip();
    let left = rect.with_max_x(rect.right() - button::row_width(ui, &buttons) - space::XS);

    let painter = ui.painter();
    let heading = text::line(painter, &name, sizes.heading_font(), left.width() - space::XL);
    let heading =
        text::put(painter, left.left_center(), Align2::LEFT_CENTER, heading, palette.text);
    let (state, level, details) = connection(window);
    let colour = event_text::state_colour(palette, level);
    let place = left.with_min_x(heading.right() + sizes.text * 0.6);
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

/// Something that the user should know about a program.
pub(super) struct Note {
    /// From the longest wording to the shortest.
    pub texts: Vec<String>,
    pub level: Level,
    /// When it happened, if it is about one moment and not about a state that lasts.
    pub at: Option<Duration>,
}

/// Why the program is not connected, what it has dropped or ignored, and what it waits for.
pub(super) fn notes(window: &ProgramWindow<'_>) -> Vec<Note> {
    let state = &window.program.state;
    let mut notes = Vec::new();
    let mut add = |texts: &[&str], level, at| {
        notes.push(Note {
            texts: texts.iter().map(|text| (*text).to_owned()).collect(),
            level,
            at,
        });
    };
    if let Some(cause) = window.cx.takeovers(window.program) {
        let id = twinboard_messaging::text::visible(cause.session.client.as_str());
        let long = format!("The client id {id} may be in use elsewhere");
        add(&[&long, "Its client id may be in use elsewhere"], Level::Warn, None);
    }
    if let Some(at) = state.clicks.dropped_at {
        let long = format!("It has {}.", dropped_clicks_text(state.clicks.dropped));
        let short = format!("Dropped {}.", counted(state.clicks.dropped, "change"));
        add(&[&long, &short], Level::Warn, Some(at));
    }
    if let ConnectionState::Offline { reason, .. } = &state.connection {
        let reason = window.broker_trouble().unwrap_or(reason);
        let (words, level) = parts::connection(&window.cx.system, window.program);
        add(&[&format!("{words}: {reason}"), words], level, None);
    }
    if let Some(IgnoredMessage { at, topic, reason }) = &state.ignored {
        let count = format!("{} ignored", counted(state.ignored_count, "message"));
        let long =
            format!("{count}, the last at {} on {topic}: {reason}", window.cx.clock.hms(*at));
        let medium = format!("{count}, the last on {topic}");
        add(&[&long, &format!("{count}: {reason}"), &medium, &count], Level::Warn, Some(*at));
    }
    if !state.note.is_empty() {
        add(&[&state.note, "Waiting for a message."], Level::Normal, None);
    }
    notes
}

/// The notes get the whole lines that are in view, and at least one. A tooltip has the rest.
pub(super) fn show_notes(ui: &mut Ui, notes: &[Note]) {
    let font = theme::sizes(ui).small_font();
    let line_height = ui.fonts_mut(|fonts| fonts.row_height(&font));
    for (index, Note { texts, level, .. }) in notes.iter().enumerate() {
        let colour = event_text::state_colour(theme::palette(ui), *level);
        let mut job =
            LayoutJob::simple(texts[0].clone(), font.clone(), colour, ui.available_width());
        job.wrap.max_rows = text::how_many(ui.available_height(), line_height);
        let label =
            ui.add(Label::new(ui.painter().layout_job(job)).show_tooltip_when_elided(false));
        if ui.available_height() < line_height {
            label.on_hover_ui(|ui| {
                ui.set_max_width(ui.ctx().content_rect().width() - space::XL);
                for note in &notes[index..] {
                    ui.label(&note.texts[0]);
                }
            });
            return;
        }
    }
}
