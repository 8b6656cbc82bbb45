//! The panel that explains a mark of a [lane](super::lanes) after a click on it. It says what
//! happened and what that means in MQTT, and then lists the scenes that followed until the next
//! command.

use std::ops::Range;
use std::time::Duration;

use egui::{Label, RichText, ScrollArea, Ui};
use lucide_icons::Icon;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_configuration::system::{Action, Command};
use twinboard_execution::run::story::{Focus, Scene, tell_part};
use twinboard_execution::trace::Event;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::{Change, ChangeKind, Problem};
use twinboard_messaging::cable::{CableCommand, FaultKind};
use twinboard_messaging::program::SensorState;
use twinboard_messaging::text::brief;

use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::EventText;
use crate::gui::texts::scene_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// What follows a mark is read from at most this many entries, and this many of its scenes are listed.
const MAX_ENTRIES: u64 = 2_000;
const MAX_SCENES: usize = 20;
/// The packet that brings a state is reported at most this many entries before the state.
const ENTRIES_BEFORE_STATE: u64 = 12;

#[derive(Debug)]
pub(super) struct Explanation {
    /// The name of its lane.
    lane: String,
    pub change: Change,
    scenes: Vec<Scene>,
    /// The last entry that was read for the scenes.
    read: Option<u64>,
}

/// What the user has clicked.
pub(super) enum Choice {
    Close,
    /// The earlier or the later mark of the same lane.
    Step(isize),
    /// Asks to see the packet with this entry number.
    Packet(u64),
}

impl Explanation {
    pub(super) fn new(lane: String, change: Change) -> Self {
        Self { lane, change, scenes: Vec::new(), read: None }
    }

    pub(super) fn is_of(&self, lane: &str) -> bool {
        self.lane == lane
    }

    /// The entries from the mark to the next command.
    fn numbers(&self, snapshot: &Snapshot) -> Range<u64> {
        let number = self.change.number;
        let commands = snapshot.lab.history.commands().into_iter();
        let next_command = commands.map(|entry| entry.number).find(|later| *later > number);
        let first = if self.change.command().is_some() {
            number
        } else {
            number.saturating_sub(ENTRIES_BEFORE_STATE)
        };
        let limit = (number + MAX_ENTRIES).min(snapshot.entries.last_number() + 1);
        first..next_command.unwrap_or(u64::MAX).min(limit)
    }

    pub(super) fn show(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        outbox: &Outbox,
    ) -> Option<Choice> {
        let numbers = self.numbers(cx);
        let at = self.change.at;
        let is_in_trace = cx.entries.get(self.change.number).is_some();
        // The packet that has caused the mark is a little older than the mark.
        let begin = at.saturating_sub(Duration::from_millis(5));
        // The scenes are made again only when the range has changed, and the trace still has it.
        if self.read.replace(numbers.end) != Some(numbers.end) && is_in_trace {
            self.scenes = tell_part(cx, numbers.clone(), begin, &Focus::default());
        }
        let packet = if is_in_trace { first_packet(cx, numbers, begin) } else { None };
        let mut choice = None;
        ui.horizontal_wrapped(|ui| {
            ui.spacing_mut().item_spacing.x = space::XS;
            let buttons = [
                (Button::symbol(Icon::X, "Close the mark"), Choice::Close),
                (Button::symbol(Icon::ChevronLeft, "Earlier mark"), Choice::Step(-1)),
                (Button::symbol(Icon::ChevronRight, "Later mark"), Choice::Step(1)),
                (
                    Button::new("Show its packets").enabled(packet.is_some()),
                    Choice::Packet(packet.unwrap_or_default()),
                ),
            ];
            for (button, its_choice) in buttons {
                if button.clicked(ui) {
                    choice = Some(its_choice);
                }
            }
            if cx.run_status.is_some() && Button::quiet("Go there").icon(Icon::History).clicked(ui)
            {
                outbox.send(Command::RunControl(RunControl::Pause));
                outbox.send(Command::RunControl(RunControl::Jump(at)));
            }
        });
        let area = ScrollArea::vertical()
            .id_salt(self.change.number)
            .auto_shrink(false)
            .min_scrolled_height(0.0);
        area.show(ui, |ui| {
            ui.spacing_mut().item_spacing.y = space::XS;
            let heading = format!("{} {}", cx.clock.hms(at), title(cx, &self.lane, &self.change));
            ui.add(Label::new(theme::bold(heading)).wrap());
            if let Some(meaning) = self.change.command().and_then(|event| meaning(cx, event)) {
                ui.add(Label::new(meaning).wrap());
            }
            for scene in self.scenes.iter().take(MAX_SCENES) {
                let (_, colour) = scene_text::tint(theme::palette(ui), scene.caption.tone);
                ui.add(Label::new(RichText::new(scene_text::sentence(scene)).color(colour)).wrap());
            }
            if !is_in_trace && self.scenes.is_empty() {
                controls::remark(ui, "Its packets are too old: the Lab has discarded them.");
            }
        });
        choice
    }
}

/// The first of these entries that has a packet other than a ping, and is not before `begin`.
fn first_packet(snapshot: &Snapshot, numbers: Range<u64>, begin: Duration) -> Option<u64> {
    let mut entries =
        snapshot.entries.since(numbers.start).take_while(|entry| entry.number < numbers.end);
    let found = entries.find(|entry| {
        let Event::Packet(event) = &entry.event else { return false };
        entry.at >= begin && event.packet().is_some_and(|packet| !packet.kind().is_ping())
    });
    found.map(|entry| entry.number)
}

/// What has happened at a mark of the lane with this name.
pub(super) fn title(snapshot: &Snapshot, lane: &str, change: &Change) -> String {
    match &change.what {
        ChangeKind::Command(entry) => {
            let EventText { subject, text, .. } = EventText::of(snapshot, &entry.event);
            format!("{subject}: {text}")
        }
        ChangeKind::Value(state, text) => {
            let sensor =
                SensorState { state: *state, text: text.clone(), ..SensorState::default() };
            format!("{lane} becomes {}", sensor.words())
        }
        ChangeKind::Problem(problem) => format!("{lane}: {}", problem_text(snapshot, problem)),
        ChangeKind::Connected(_) | ChangeKind::Disconnected | ChangeKind::Successor { .. } => {
            lane.to_owned()
        }
    }
}

pub(super) fn problem_text(snapshot: &Snapshot, problem: &Problem) -> String {
    match problem {
        Problem::LostPacket(name) => format!("dropped a {name}"),
        Problem::Reported(entry) => match entry.event.broker_failure() {
            Some((_, why)) => brief(why),
            None => brief(EventText::of(snapshot, &entry.event).text),
        },
    }
}

/// What a command means for messages and states.
fn meaning(snapshot: &Snapshot, event: &Event) -> Option<&'static str> {
    let is_broker =
        |node| snapshot.system.find(node).is_some_and(|found| found.as_broker().is_some());
    Some(match event {
        Event::Cable { command: CableCommand::Set(fault), .. } => match fault.kind {
            FaultKind::Cut(_) => {
                "The connection ends. A persistent session queues messages with QoS 1 and 2 until the cable is mended."
            }
            FaultKind::Silent(_) => {
                "No packet passes. Each end notices that only when its keep-alive time is over."
            }
            FaultKind::Hold(_) => "Each packet waits on the cable until it is released.",
            FaultKind::Drop(_) => {
                "MQTT sends a dropped packet again only on a new connection, and never with QoS 0."
            }
            _ => return None,
        },
        Event::Cable { command: CableCommand::Mend | CableCommand::Reset, .. } => {
            "On the next connection, a persistent session delivers what was queued or not acknowledged."
        }
        Event::Node { node, action: Action::Start | Action::Restart } if is_broker(node) => {
            "With persistence, the broker restores its retained messages and sessions from its disk."
        }
        Event::Node { action: Action::Start | Action::Restart, .. } => {
            "The program has forgotten its state. It receives retained messages, and what is queued in its session."
        }
        Event::Node { action: Action::Kill, .. } | Event::Power { on: false, .. } => {
            "Everything in memory is lost, and no connection is closed cleanly. Only what is on the disk remains."
        }
        Event::Node { action: Action::Stop, .. } => "It closes its connections cleanly, and ends.",
        Event::Power { on: true, .. } => {
            "The broker restores what is on its disk, and the programs restore their states from it."
        }
        _ => return None,
    })
}
