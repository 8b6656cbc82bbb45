//! Chooses the [`Callout`]s that tell the [`Fate`] of a message, and carries out their buttons. Two
//! subjects are followed: the user's last click or message, and the sensor of the first wrong tile.

use std::sync::Arc;
use std::time::Duration;

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::system::{CableName, NodeName};
use twinboard_execution::run::story::{Fate, Subject, Tone};
use twinboard_execution::trace::names;
use twinboard_execution::verdict::account::Account;
use twinboard_execution::verdict::journey::HopState;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::is_at_rest;
use twinboard_execution::world::reading::loss_text::stale_display;
use twinboard_execution::world::reading::truth::Tile;
use twinboard_messaging::program::Origin;

use super::notice::Notice;
use super::notice_line::{Action, why_button};
use super::{FrameContext, Lab};
use crate::gui::context::truth::{USUAL_DELAY, is_paused_after, lasts};
use crate::gui::context::view::ViewContext;
use crate::gui::map::{Callout, Request, Selection};
use crate::gui::style::text;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::scene_text;
use crate::gui::widgets::button::Button;

/// The trace is read again at most this often, in seconds.
const READ_EVERY: f64 = 0.2;

/// What has become of the messages that the user probably wants to know about.
#[derive(Debug, Default)]
pub(super) struct Fates {
    /// The last click, and the sensor of the first wrong tile.
    subjects: [Option<Subject>; 2],
    /// The fates of the subjects, as they were last read from the trace.
    latest: Vec<Fate>,
    /// The number of the last trace entry, and how many packets were held or clicks unread, when the trace was last read.
    read_state: (u64, usize),
    /// The account at that time. It may change without a new entry.
    read_account: Arc<Account>,
    /// When the trace was last read, in the time of egui.
    read_at: f64,
    /// The fates whose callouts the user has closed, each by the time at which it began.
    closed: Vec<Duration>,
}

impl Fates {
    /// Closes the callouts of the messages that have arrived.
    pub(super) fn close_delivered(&mut self) {
        let delivered = self.latest.iter().filter(|fate| fate.caption.tone == Tone::Delivered);
        self.closed.extend(delivered.map(|fate| fate.began));
    }

    /// Chooses the subjects, and reads their fates from the trace if something has changed.
    fn update(
        &mut self,
        ui: &Ui,
        FrameContext { cx, outbox, .. }: FrameContext<'_>,
        wrong: &[Tile<'_>],
    ) {
        let publisher = outbox.publisher().clone();
        let click = publisher.map(Subject::Message).or_else(|| last_clicked_sensor(cx));
        let wrong_sensor =
            wrong.iter().map(Subject::of).find(|subject| Some(subject) != click.as_ref());
        let subjects = [click, wrong_sensor];
        let unread = cx.programs().filter(|(_, program)| cx.has_unread_click(program)).count();
        let state = (cx.entries.last_number(), cx.lab.held.len() + unread);
        let time = ui.input(|input| input.time);
        if subjects == self.subjects
            && state == self.read_state
            && self.read_account == cx.lab.account
        {
            return;
        }
        // A new click is followed at once, and any other change only after `READ_EVERY`.
        if subjects[0] == self.subjects[0] && time < self.read_at + READ_EVERY {
            return ui.ctx().request_repaint_after(Duration::from_secs_f64(READ_EVERY));
        }
        self.latest = subjects
            .iter()
            .flatten()
            .filter_map(|subject| Fate::of(cx.follower(), cx.tiles(), subject))
            .collect();
        // One cause needs one callout.
        self.latest.dedup_by(|one, other| one.caption == other.caption);
        self.closed.retain(|began| self.latest.iter().any(|fate| fate.began == *began));
        self.subjects = subjects;
        self.read_state = state;
        self.read_account = Arc::clone(&cx.lab.account);
        self.read_at = time;
    }
}

/// Of the sensors whose state comes from a click, the one that was clicked last.
fn last_clicked_sensor(snapshot: &Snapshot) -> Option<Subject> {
    let sensors = snapshot.programs().flat_map(|(_, program)| {
        program.state.own_sensors.iter().map(move |sensor| (program, sensor))
    });
    let clicks = sensors.filter_map(|(program, sensor)| match sensor.origin? {
        (Origin::Clicked, at) => {
            Some((at, Subject::Sensor(program.name.clone(), sensor.name.clone())))
        }
        _ => None,
    });
    clicks.max_by_key(|(at, _)| *at).map(|(_, subject)| subject)
}

fn with_republish(notice: Notice, program: &NodeName) -> Notice {
    notice
        .with(Button::primary("Publish again").icon(Icon::Send), Action::Republish(program.clone()))
}

impl Lab {
    /// Gives the map its callouts.
    pub(super) fn follow_fates(&mut self, ui: &Ui, frame: FrameContext<'_>, wrong: &[Tile<'_>]) {
        let FrameContext { cx, .. } = frame;
        if self.demos.is_open() {
            // The demo's messages are not the user's, so they are not followed.
            *frame.outbox.publisher() = None;
        }
        self.fates.update(ui, frame, wrong);
        let last_command = cx.lab.history.last_command.as_ref().map(|entry| entry.at);
        let mut callouts = loop_callout(cx).into_iter().collect::<Vec<_>>();
        for index in 0..self.fates.subjects.len() {
            let fate = self
                .fates
                .latest
                .get(index)
                .filter(|fate| !self.fates.closed.contains(&fate.began));
            let is_undelivered = fate.is_some_and(|fate| fate.caption.tone != Tone::Delivered);
            // Each message is undelivered for a moment, so that gets a callout only if it lasts.
            let is_lasting =
                lasts(ui, ui.scope_id().with(("fate", index)), is_undelivered, USUAL_DELAY);
            let Some(fate) = fate else { continue };
            // The callout of a delivered message stays until the next command.
            let is_shown =
                if is_undelivered { is_lasting } else { last_command <= Some(fate.since) };
            // The diagram of slow motion says where the message is.
            if !is_shown || self.slow_motion.is_stepping() {
                continue;
            }
            let mut callout = callout(fate);
            let is_under_way = matches!(fate.state, None | Some(HopState::InFlight));
            if callout.tone == Tone::Waits && is_under_way && is_paused_after(cx, fate.since) {
                callout.tone = Tone::Normal;
                callout.title = scene_text::title(&fate.subject, ": not delivered yet");
                "The run is paused.".clone_into(&mut callout.text);
            }
            // A loss that a switch explains is yellow.
            if callout.tone == Tone::Lost && fate.caption.is_of_switch {
                callout.tone = Tone::Ends;
            }
            let waited = cx.clock.now().saturating_sub(fate.since).as_secs();
            // A title such as "dropped on the cable" tells of an event, which has no duration.
            let is_event = matches!(fate.state, Some(HopState::Stalled(_) | HopState::Silenced));
            if fate.caption.tone == Tone::Waits && waited > 0 && !is_event {
                callout.title +=
                    &format!(", for {}", text::duration(waited).replace(' ', "\u{a0}"));
            }
            if is_undelivered && cx.clock.is_real_time() {
                // The waiting time in the callout and on the timeline needs frames to go on.
                let seconds = if waited < 120 { 1 } else { 60 };
                ui.ctx().request_repaint_after(Duration::from_secs(seconds));
            }
            callouts.push(callout);
        }
        self.map.callouts.of_last_click = callouts;
    }

    /// Offers to publish a state again if a tile stays wrong, although a new message would reach it now.
    pub(super) fn republish_notice(&self, cx: &ViewContext) -> Option<Notice> {
        // While a message is held or on its way, the tile may still become right by itself.
        let is_held = super::verdict::is_held_in_cable(cx);
        if is_held || self.demos.is_open() || !self.verdict.needs_message() || !is_at_rest(cx) {
            return None;
        }
        if let Some(source) = &self.verdict.source_without_retain {
            let text = stale_display(&names::part(&cx.system, source.as_str()));
            let notice = Notice::new(Level::Warn, text).titled("A display lacks the last state.");
            return Some(with_republish(notice, source).with(why_button(), Action::Why));
        }
        // Find a wrong tile whose owner, the program with the sensor, can publish again on the
        // tile's topic, and to whose broker the bridges would forward that message.
        let wrong = cx.tiles().iter().filter(|tile| tile.is_wrong());
        let owner = wrong.filter(|tile| !tile.is_published_by_viewer()).find_map(|tile| {
            let owner = tile.owner.program().filter(|owner| owner.setup.can("republish"))?;
            let topic = tile
                .shown
                .topic
                .as_ref()
                .filter(|topic| tile.truth.topic.as_ref() == Some(topic))?;
            cx.crossings()
                .brings(cx.broker_of(owner)?, cx.broker_of(tile.viewer)?, topic)
                .then_some(owner)
        })?;
        let text = format!(
            "A new message of {} corrects it.",
            names::part(&cx.system, owner.name.as_str())
        );
        let notice = Notice::new(Level::Warn, text)
            .titled("A display shows another state than its sensor has.");
        Some(with_republish(notice, &owner.name))
    }

    /// Selects the part at which the state of a wrong tile was held up, and says why.
    pub(super) fn show_wrong_tile(&mut self, ui: &Ui, snapshot: &Snapshot) {
        self.fates.closed.clear();
        let Some(fate) = self.fates.latest.iter().find(|fate| fate.caption.tone != Tone::Delivered)
        else {
            return;
        };
        let Callout { place, title, text, .. } = callout(fate);
        self.line.explain(ui, format!("{title}."), text);
        let node = NodeName::new(&place);
        self.select(if snapshot.node(&node).is_some() {
            Selection::Node(node)
        } else {
            Selection::Cable(CableName::new(&place))
        });
        self.map.scrolls_to = Some(place);
        self.covers_map = false;
        self.split.is_large = false;
    }

    /// Carries out what a button on the map asks for.
    pub(super) fn handle_map_request(
        &mut self,
        ui: &Ui,
        request: Request,
        FrameContext { cx, outbox, .. }: FrameContext<'_>,
    ) {
        if matches!(request, Request::SlowMotion(_, true)) {
            self.slow_motion.begin();
        }
        match self.map.carry_out(request, outbox) {
            Some(Request::Switch(bridge, index, switch)) => {
                self.line.failure =
                    self.editor.switch_rule(bridge.as_str(), index, switch, outbox).err();
            }
            Some(Request::SwitchNode(node, switch)) => {
                self.line.failure = self.editor.switch_node(cx, &node, switch, outbox).err();
            }
            Some(Request::ShowHandshake) => {
                self.slow_motion.shows_rows = false;
                self.show_packets();
            }
            Some(Request::ReplayLoop) => self.map.traffic.replay(ui, cx, None),
            Some(Request::Close(began)) => self.fates.closed.push(began),
            _ => {}
        }
        ui.ctx().request_repaint();
    }
}

/// The callout at a bridge that the loop protection has cut, because a message circulated.
fn loop_callout(snapshot: &Snapshot) -> Option<Callout> {
    let mut cuts =
        snapshot.lab.loop_cuts.iter().filter(|(cable, _)| snapshot.bridge_of(cable).is_some());
    let (cable, found) = cuts.next()?;
    let others: Vec<_> = cuts.map(|(other, _)| other).collect();
    let also = if others.is_empty() {
        String::new()
    } else {
        format!(" Also cut for a loop: {}.", twinboard_messaging::text::listed(others, 3))
    };
    let text = format!(
        "The rules lead the message back to a broker that has already had it, and that broker treats it as a \
         new message. Change a rule, and then mend the bridge.{also}"
    );
    let callout = Callout::new(cable.as_str(), Tone::Lost, text::capitalized(found), text);
    let replay = Button::new("Replay slowly").icon(Icon::Repeat).of("the loop");
    Some(callout.with(replay, Request::ReplayLoop))
}

fn callout(fate: &Fate) -> Callout {
    let caption = &fate.caption;
    let title = scene_text::title(&fate.subject, &caption.words);
    let mut callout = Callout::new(caption.place.id(), caption.tone, title, caption.why.clone());
    callout.close = Some(Request::Close(fate.began));
    match &fate.state {
        Some(HopState::Stalled(cable)) => {
            let hint = "End the connection once, so that a new one begins";
            callout.with(
                Button::new("Reconnect").icon(Icon::RefreshCw).hint(hint),
                Request::Reconnect(cable.clone()),
            )
        }
        _ => callout,
    }
}
