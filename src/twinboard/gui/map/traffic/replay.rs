//! Shows earlier packets again, slowly and one after the other. While a replayed message is on its
//! way, the sensors that it is about show their earlier states, and so does the broker that will
//! retain it. The last click or restart can be replayed until the user breaks or repairs a part.

use std::sync::Arc;

use bytes::Bytes;
use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, CableName, HostName, NodeName};
use twinboard_execution::run::story::{Tone, payload_text};
use twinboard_execution::trace::{Endpoint, Entry, Event, PacketEvent};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::lost_states::{REORDERED_ENTRIES, REORDERED_TIME};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{Packet, PacketKind, Topic};
use twinboard_messaging::program;
use twinboard_messaging::program::count::CountMessage;
use twinboard_messaging::program::fence::is_internal;
use twinboard_messaging::program::sensor::Kept;
use twinboard_messaging::program::{SensorName, SensorState};
use twinboard_messaging::text::{shortened, visible};

use super::{Dot, Traffic, message_text};
use crate::gui::context::view::ViewContext;
use crate::gui::map::Request;
use crate::gui::map::callout::Callout;
use crate::gui::texts::names;
use crate::gui::texts::restore_text;
use crate::gui::widgets::button::Button;

/// This much of a payload is shown in a callout.
const MAX_PAYLOAD_CHARS: usize = 160;
/// How long a message moves when it is shown again, in seconds.
const SLOW_REPLAY_TIME: f64 = 1.5;
/// How long any other packet, or one hop of a lit way, moves when it is shown again; in seconds.
const QUICK_REPLAY_TIME: f64 = 0.6;
/// The replay of a restore shows all its messages within this time, in seconds.
const MAX_RESTORE_TIME: f64 = 9.0;
/// How long a cable stays lit after a message that is shown again, in seconds.
const MESSAGE_LIT_TIME: f64 = 2.0;
/// How long a cable stays lit when the whole way of a message is shown, in seconds.
const WAY_LIT_TIME: f64 = 6.0;
/// More packets than this are not shown again.
const MAX_SHOWN_AGAIN: usize = 40;
/// This many hops of a message in a loop are shown again: three rounds of three brokers.
const HOPS_OF_LOOP: usize = 10;
/// After a longer pause than this, a packet no longer counts as the effect of a click; in seconds.
const PAUSE: f64 = 1.0;

/// What a broker retained on a topic before a message that is shown again.
#[derive(Debug)]
pub(crate) struct EarlierRetained {
    /// `None` if the trace does not tell it.
    pub payload: Option<Bytes>,
    /// When that message arrives, in egui's time.
    until: f64,
}

/// Whether [`Traffic::replay`] has something to show.
pub(crate) fn can_replay(cx: &ViewContext, start: Option<&Entry>) -> bool {
    start.is_some() || cx.last_action().is_some() || !cx.lab.loop_cuts.is_empty()
}

impl Traffic {
    /// Shows again, slowly, the first rounds of a loop that was cut, or what came back after `start`, or else the packets
    /// of the last click or message.
    pub(crate) fn replay(&mut self, ui: &Ui, cx: &ViewContext, start: Option<&Entry>) {
        if !self.show_loop(ui, cx)
            && !start.is_some_and(|start| self.show_restore(ui, cx, start))
            && let Some(first) = cx.last_action()
        {
            self.show_from(ui, cx, first);
        }
    }

    /// What a sensor showed before the message that is on its way to it again.
    pub(crate) fn earlier_state(
        &self,
        program: &NodeName,
        sensor: &SensorName,
    ) -> Option<&SensorState> {
        let (state, until) = self.earlier.get(&(program.clone(), sensor.clone()))?;
        (self.now < *until).then_some(state)
    }

    /// What a board's broker retained before the message that is on its way to it again.
    pub(crate) fn earlier_retained(
        &self,
        board: &HostName,
        topic: &Topic,
    ) -> Option<&EarlierRetained> {
        let earlier = self.earlier_retained.get(&(board.clone(), topic.clone()));
        earlier.filter(|earlier| self.now < earlier.until)
    }

    /// Lets what is shown again stand still at this packet, or go on.
    pub(crate) fn stop_at(&mut self, packet: Option<PacketEvent>) {
        self.stopped = packet.map(|packet| (packet, self.now));
    }

    /// Whether sensors show earlier states, because their messages are shown again.
    pub(crate) fn shows_earlier_states(&self) -> bool {
        self.earlier.values().any(|(_, until)| self.now < *until)
    }

    /// Shows this packet and those that followed it again, one after the other.
    fn show_from(&mut self, ui: &Ui, snapshot: &Snapshot, first: &Entry) {
        let mut events: Vec<&PacketEvent> = Vec::new();
        let journeys = &snapshot.lab.journeys;
        // Counters publish many numbers at once: only the way of this one is shown.
        let counter_message = match &first.event {
            Event::Packet(event) if is_count_message(event) => journeys.key_of(first),
            _ => None,
        };
        // The cable may have reported the first packet before the program reported the click.
        let from = first.number.saturating_sub(REORDERED_ENTRIES);
        let is_after = |entry: &&Arc<Entry>| entry.at + REORDERED_TIME >= first.at;
        let mut before = first.at;
        for entry in snapshot.entries.since(from).filter(is_after) {
            let Event::Packet(event) = &entry.event else { continue };
            let follows = entry.at.saturating_sub(before).as_secs_f64() <= PAUSE;
            let is_shown = event.topic().is_some_and(|topic| !is_internal(topic));
            let is_part = if counter_message.is_some() {
                journeys.key_of(entry) == counter_message
            } else {
                follows && is_shown
            };
            if entry.number == first.number || is_part {
                before = entry.at;
                events.push(event);
            }
        }
        self.start_replay(ui, snapshot, first, events.into_iter().map(|event| (event, "")), false);
    }

    /// Shows again the rounds of the message for which the loop protection has cut a bridge.
    /// Returns false if there is no such message.
    fn show_loop(&mut self, ui: &Ui, cx: &ViewContext) -> bool {
        let is_on_cut_bridge = |entry: &&Arc<Entry>| {
            let Event::Packet(event) = &entry.event else { return false };
            event.message().is_some() && cx.lab.loop_cuts.contains_key(&event.connection.cable)
        };
        let last = cx.entries.iter().rfind(is_on_cut_bridge);
        let Some(journey) = last.and_then(|entry| cx.follower().journey_with(entry)) else {
            return false;
        };
        let Some(hop) = journey.hops.iter().max_by_key(|hop| hop.visit) else { return false };
        let mut brokers = Vec::new();
        let mut packets = Vec::new();
        let way = journey.way_to(hop);
        let arrivals: Vec<_> =
            way.iter().filter_map(|hop| hop.arrival()).take(HOPS_OF_LOOP).collect();
        for (_, packet) in &arrivals {
            let is_back = brokers.contains(&packet.receiver());
            brokers.push(packet.receiver());
            packets.push((*packet, if is_back { ", once more" } else { "" }));
        }
        let Some((first, _)) = arrivals.first() else { return false };
        self.start_replay(ui, cx, first, packets.into_iter(), false);
        true
    }

    /// Shows again what the brokers brought back after a start. Returns false if that was nothing.
    fn show_restore(&mut self, ui: &Ui, snapshot: &Snapshot, start: &Entry) -> bool {
        let events = restore_text::kept_messages(snapshot, start).map(|(kept, event)| {
            let how = match kept {
                Kept::Retained => ", retained",
                // Packets do not tell whether a bridge sends a retained message or one that waited.
                Kept::Session if event.receiver().as_board().is_some() => ", stored",
                Kept::Session => ", from the session",
            };
            (event, how)
        });
        self.start_replay(ui, snapshot, start, events, true);
        !self.dots.is_empty()
    }

    /// Lets the packets after `first` move one after the other, each with a remark. `is_short` limits the time for all.
    fn start_replay<'a>(
        &mut self,
        ui: &Ui,
        snapshot: &Snapshot,
        first: &Entry,
        events: impl Iterator<Item = (&'a PacketEvent, &'a str)>,
        is_short: bool,
    ) {
        let mut start = ui.input(|input| input.time) - self.paused;
        self.stop();
        let mut dots = Vec::new();
        for (event, remark) in events.take(MAX_SHOWN_AGAIN) {
            let Some(mut dot) = Dot::new(event) else { continue };
            let is_message = dot.kind == PacketKind::PUBLISH;
            dot.label = if is_message {
                hop_label(event).map(|label| label + remark)
            } else {
                Some(dot.kind.to_string())
            };
            dot.packet = Some(event.clone());
            dot.takes =
                if is_message || dots.is_empty() { SLOW_REPLAY_TIME } else { QUICK_REPLAY_TIME };
            dot.lit = if is_message { MESSAGE_LIT_TIME } else { 0.0 };
            dots.push((dot, event));
        }
        let takes: f64 = dots.iter().map(|(dot, _)| dot.takes).sum();
        let faster = if is_short { (MAX_RESTORE_TIME / takes).min(1.0) } else { 1.0 };
        for (mut dot, event) in dots {
            dot.takes *= faster;
            dot.start = start;
            start += dot.takes;
            if dot.kind == PacketKind::PUBLISH && dot.direction == Direction::In {
                self.arrivals.insert(dot.cable.clone(), start);
                self.hold_states(snapshot, first, event, start);
            }
            if let Some((board, topic)) = retained_at(event) {
                let hold =
                    || EarlierRetained { payload: retained_before(snapshot, event), until: start };
                self.earlier_retained.entry((board.clone(), topic.clone())).or_insert_with(hold);
            }
            self.dots.push(dot);
        }
        ui.ctx().request_repaint();
    }

    /// The sensors that a message is about show their states from before `first`, until it arrives.
    fn hold_states(
        &mut self,
        snapshot: &Snapshot,
        first: &Entry,
        event: &PacketEvent,
        arrival: f64,
    ) {
        let Endpoint::Program(name) = event.receiver() else { return };
        let Some((host, program)) = snapshot.program(name) else { return };
        for sensor in program.state.sensors() {
            let is_brought = sensor
                .message
                .as_ref()
                .is_some_and(|message| Some(&message.topic) == event.topic());
            if !is_brought || sensor.origin.is_some_and(|(_, at)| at < first.at) {
                continue;
            }
            let mut entries_before =
                snapshot.trace.iter().rev().filter(|entry| entry.number <= first.number);
            // The sensor's last state and text. A start, a reset or a change of power leaves both unknown.
            let earlier = entries_before.find_map(|entry| match &entry.event {
                Event::Program {
                    program,
                    event: program::Event::Sensor { sensor: changed, state, value },
                } if (program, changed) == (name, &sensor.name) => {
                    Some((*state, value.as_deref().map(Arc::from)))
                }
                Event::Node { node, action: Action::Start | Action::Restart } if node == name => {
                    Some((None, None))
                }
                Event::Power { board, .. } if *board == host.name => Some((None, None)),
                Event::Fresh => Some((None, None)),
                _ => None,
            });
            let (state, text) = earlier.unwrap_or_default();
            let earlier = SensorState { state, text, ..sensor.clone() };
            self.earlier.entry((name.clone(), sensor.name.clone())).or_insert((earlier, arrival));
        }
    }

    /// Lights up the whole way of the message that a program received last, hop by hop.
    pub(crate) fn show_way(&mut self, ui: &Ui, program: &CableName) {
        let Some(received) = self.received.get(program).cloned() else { return };
        self.show_hops(ui, &received.way);
    }

    /// Lights up these hops, one after the other.
    pub(crate) fn show_hops(&mut self, ui: &Ui, hops: &[PacketEvent]) {
        let mut start = ui.input(|input| input.time) - self.paused;
        self.stop();
        for event in hops {
            let Some(mut dot) = Dot::new(event) else { continue };
            dot.label = hop_label(event);
            dot.packet = Some(event.clone());
            dot.start = start;
            dot.takes = QUICK_REPLAY_TIME;
            dot.lit = WAY_LIT_TIME;
            start += dot.takes;
            self.dots.push(dot);
        }
        ui.ctx().request_repaint();
    }
}

/// The board whose broker has got a message to retain in this packet, and its topic.
pub(super) fn retained_at(event: &PacketEvent) -> Option<(&HostName, &Topic)> {
    if !event.message()?.retain || !event.outcome.arrived() {
        return None;
    }
    event.receiver().as_board().zip(event.topic())
}

/// The payload that the message of `event` has replaced at its broker. The search ends at a start
/// of that broker, because packets do not tell what came from its disk.
fn retained_before(snapshot: &Snapshot, event: &PacketEvent) -> Option<Bytes> {
    let place = retained_at(event)?;
    let events = snapshot.entries.iter().rev().map(|entry| &entry.event);
    let is_later = |other: &&Event| !matches!(other, Event::Packet(packet) if packet == event);
    for earlier in events.skip_while(is_later).skip(1) {
        match earlier {
            Event::Packet(packet) if retained_at(packet) == Some(place) => {
                return packet.message().map(|message| message.payload.clone());
            }
            Event::Node { node, .. } if node.as_str() == place.0.as_str() => return None,
            Event::Power { board, .. } if board == place.0 => return None,
            Event::Fresh => return None,
            _ => {}
        }
    }
    None
}

/// The content of a packet that has passed its cable already. Only a simulated run can go back to it.
pub(super) fn stopped_callout(snapshot: &Snapshot, packet: &PacketEvent) -> Callout {
    let can_break = snapshot.run_status.is_some() && packet.outcome.arrived();
    let more = if can_break {
        "This is a replay. Breaking the connection takes the run back to that moment."
    } else {
        "This is a replay. To break a bridge at a packet, switch on its slow motion first."
    };
    let callout = describe(snapshot, packet, more)
        .with(Button::new("Continue").icon(Icon::Play).of("the replay"), Request::StopReplay(None));
    if !can_break {
        return callout;
    }
    let button = Button::new("Break here").icon(Icon::Unplug).of("in the replay");
    callout.with(button, Request::BreakEarlier(Box::new(packet.clone())))
}

/// A callout with the content of a packet, and then `more`.
fn describe(snapshot: &Snapshot, packet: &PacketEvent, more: &str) -> Callout {
    let [from, to] =
        [packet.sender(), packet.receiver()].map(|end| names::endpoint(&snapshot.system, end));
    let name = packet.packet().map_or("A packet", Packet::name);
    let (title, payload) = match packet.message().zip(packet.topic()) {
        Some((publish, topic)) => {
            let short = payload_text(&publish.payload);
            let whole = String::from_utf8_lossy(&publish.payload);
            let payload = if short == whole {
                String::new()
            } else {
                visible(shortened(&whole, MAX_PAYLOAD_CHARS)) + "\n"
            };
            (format!("{name} {topic} \"{short}\", {}", publish.qos), payload)
        }
        None => (name.to_owned(), String::new()),
    };
    Callout::new(
        packet.connection.cable.as_str(),
        Tone::Normal,
        title,
        format!("{payload}From {from} to {to}. {more}"),
    )
}

fn is_count_message(event: &PacketEvent) -> bool {
    event.message().is_some_and(|publish| CountMessage::parse(&publish.payload).is_ok())
}

/// "garden/door: open, QoS 2"; none if it is not a message.
fn hop_label(event: &PacketEvent) -> Option<String> {
    let publish = event.message()?;
    Some(format!("{}, {}", message_text(event.topic()?, &publish.payload), publish.qos))
}
