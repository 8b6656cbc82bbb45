//! Animates the packets of the trace, as dots that move along the cables. The cards also ask here
//! what a program received last, and what a cable lost.
//!
//! A packet gets a dot if it is lost, or follows a command or a new connection. Steady traffic only
//! lights its line, because dots would keep the window busy. The Lab then paints about two frames a
//! second.
//!
//! There are two clocks. A `Duration` is a time of the world, as in the trace. An `f64` is in
//! seconds of egui's time, without the pauses of replays, and moves the dots.

mod replay;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use egui::{Stroke, Ui};
use lucide_icons::Icon;

pub(crate) use self::replay::can_replay;
use twinboard_configuration::system::{Action, CableName, HostName, NodeName, System};
use twinboard_execution::run::story::Tone;
use twinboard_execution::run::story::payload_text;
use twinboard_execution::trace::{Connection, Endpoint, Entry, Event, PacketEvent};
use twinboard_execution::verdict::journey::HopState;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::follower::Follower;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::Packet;
use twinboard_messaging::mqtt::{PacketKind, Topic};
use twinboard_messaging::program;
use twinboard_messaging::program::count::CountMessage;
use twinboard_messaging::program::fence::is_fence;
use twinboard_messaging::program::{SensorName, SensorState};
use twinboard_messaging::standby;

use self::replay::{EarlierRetained, retained_at, stopped_callout};
use super::Request;
use super::callout::Callout;
use super::canvas::Canvas;
use super::routes::{Route, Routes};
use super::scene::{DOT, LOST_AT};
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme::packet_colour;
use crate::gui::widgets::button::Button;

/// How long a packet moves, in seconds.
const MOVE_TIME: f64 = 0.6;
/// The time between two frames while packets move. More frames would slow down a busy system.
const FRAME: Duration = Duration::from_millis(33);
/// Packets of one kind that follow each other on a cable within this time are one dot; in seconds.
const MERGE_TIME: f64 = 0.08;
/// A longer payload has no room on the map.
const LABEL_CHARS: usize = 16;
/// A cable is in use for this long after a message.
const IN_USE: Duration = Duration::from_millis(2_500);
/// The traffic of a cable is steady when it has been in use for this long.
const STEADY: Duration = Duration::from_secs(2);
/// Packets within this time after a command or a new connection count as its effect.
const EFFECT: Duration = Duration::from_millis(500);
/// More dots than this would only be a blur.
const MAX_DOTS: usize = 200;
/// If more packets came since the last frame, only the last ones are looked at.
const MAX_NEW: u64 = 2_000;

/// The moving dots, the state of a replay, and what was read from the trace so far.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    dots: Vec<Dot>,
    /// The number of the newest entry that was read. `None` before the first frame.
    seen: Option<u64>,
    /// What came last through the cable of each program.
    received: BTreeMap<CableName, Received>,
    /// How many messages each cable has lost.
    lost: BTreeMap<CableName, u64>,
    /// Since when each cable is in use, and when its last packet passed; in the time of the world.
    busy: BTreeMap<CableName, (Duration, Duration)>,
    /// How many commands the world had done at the last frame.
    commands_done: u64,
    /// When the last command was seen, in the time of the world.
    last_command: Option<Duration>,
    /// When the last connection was accepted, in the time of the world.
    last_connection: Option<Duration>,
    /// When a message that is shown again arrives, in egui's time. Before that, the map does not say who got it.
    arrivals: BTreeMap<CableName, f64>,
    /// What sensors showed before the messages that are shown again, and until when they show it.
    earlier: BTreeMap<(NodeName, SensorName), (SensorState, f64)>,
    earlier_retained: BTreeMap<(HostName, Topic), EarlierRetained>,
    /// The packet that the user has stopped while it was shown again, and the time at which all stands still.
    stopped: Option<(PacketEvent, f64)>,
    /// How long replays have stood still so far, in seconds.
    paused: f64,
    /// The time of this frame: egui's time, less `paused`.
    now: f64,
    system: Arc<System>,
    /// The first entry of the run. A fresh start has another one.
    start: Option<(u64, Duration)>,
}

/// A message that a program received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Received {
    topic: Topic,
    payload: Bytes,
    how: Arrival,
    /// The packets by which it came.
    way: Vec<PacketEvent>,
}

/// How a message has reached its subscriber.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Arrival {
    Live,
    FromQueue,
    Retained,
    Will,
    RetainedWill,
}

impl Arrival {
    /// A long and a short wording.
    fn texts(self) -> [&'static str; 2] {
        match self {
            Self::Live => ["live", "live"],
            Self::FromQueue => ["delivered from a queue", "was queued"],
            Self::Retained => ["retained", "retained"],
            Self::Will => ["will message", "will"],
            Self::RetainedWill => ["retained will message", "retained will"],
        }
    }
}

impl Received {
    /// Describes the message whose PUBLISH is in `entry`. `None` if its journey is not known.
    fn of(follower: &Follower<'_>, entry: &Entry) -> Option<Self> {
        let journey = follower.journey_with(entry)?;
        let hop = journey.hop_with(entry.number)?;
        let was_queued = journey.way_to(hop).iter().any(|hop| hop.delay == Some(HopState::Queued));
        let how = match (hop.is_retained, journey.is_will()) {
            (true, true) => Arrival::RetainedWill,
            (false, true) => Arrival::Will,
            (true, false) => Arrival::Retained,
            (false, false) if was_queued => Arrival::FromQueue,
            (false, false) => Arrival::Live,
        };
        Some(Self {
            topic: hop.topic.clone(),
            payload: journey.payload.clone(),
            how,
            way: journey.packets_to(hop),
        })
    }

    /// Whether it is one of a counter's numbered messages.
    pub(super) fn has_number(&self) -> bool {
        CountMessage::parse(&self.payload).is_ok()
    }

    pub(super) fn payload_text(&self) -> String {
        payload_text(&self.payload)
    }

    /// "garden/door: open, live", and the same in fewer words. Unless the message came live, how it
    /// came is the last to be left out.
    pub(super) fn texts(&self) -> Vec<String> {
        let message = message_text(&self.topic, &self.payload);
        let [how, short_how] = self.how.texts();
        let payload = self.payload_text();
        let whole = format!("{}: {payload}", self.topic);
        let mut texts = Vec::new();
        // `message` leaves out a long payload, for which a card may have room.
        if message != whole {
            texts.push(format!("{whole}, {how}"));
            if self.how == Arrival::Live {
                texts.extend([whole, payload.clone()]);
            }
        }
        texts.push(format!("{message}, {how}"));
        if self.how == Arrival::Live {
            texts.extend([message, self.topic.to_string()]);
            return texts;
        }
        texts.push(format!("{message}, {short_how}"));
        if let Some((_, last_level)) = self.topic.as_str().rsplit_once('/') {
            texts.push(format!("…/{last_level}: {payload}, {short_how}"));
        }
        texts.extend([format!("{payload}, {short_how}"), short_how.to_owned()]);
        texts
    }
}

/// The topic, and the payload if there is room for it on the map.
fn message_text(topic: &Topic, payload: &[u8]) -> String {
    let payload = payload_text(payload);
    if payload.chars().count() > LABEL_CHARS {
        topic.to_string()
    } else {
        format!("{topic}: {payload}")
    }
}

/// A packet, or several equal ones that follow each other closely.
#[derive(Debug)]
struct Dot {
    cable: CableName,
    direction: Direction,
    kind: PacketKind,
    /// Whether it got to the other end.
    arrived: bool,
    /// When it begins to move, in egui's time, and for how long.
    start: f64,
    takes: f64,
    /// The title of its callout. Only a dot that is shown again has one.
    label: Option<String>,
    /// Its packet, if it is shown again.
    packet: Option<PacketEvent>,
    /// How long its cable stays lit after it has arrived, in seconds.
    lit: f64,
}

impl Traffic {
    /// Reads the new entries of the trace.
    pub(crate) fn update(&mut self, ui: &Ui, cx: &ViewContext) {
        let time = ui.input(|input| input.time);
        if let Some((_, at)) = self.stopped {
            self.paused = time - at;
        }
        let last = cx.entries.last_number();
        // In simulated time, a changed system begins again.
        let start = cx.lab.history.start;
        let is_same_run = self.start == start
            && (cx.run_status.is_none() || Arc::ptr_eq(&self.system, &cx.system));
        let before = self.seen.filter(|before| is_same_run && *before <= last);
        if before.is_none() {
            // The first look, a fresh start, or a step back in simulated time.
            *self = Self { system: Arc::clone(&cx.system), start, ..Self::default() };
        }
        let now = time - self.paused;
        self.seen = Some(last);
        self.now = now;
        // What happened before the window opened is over, and gets no dots.
        let is_new = before.is_some();
        let world_now = cx.clock.now();
        if self.commands_done != cx.commands_done {
            self.commands_done = cx.commands_done;
            self.last_command = Some(cx.now);
        }
        let since = before.unwrap_or(0).max(last.saturating_sub(MAX_NEW));
        let mut received = BTreeMap::new();
        for entry in cx.entries.since(since + 1) {
            // After a command such as a cut, a replay would no longer fit the map.
            if entry.event.is_command() && self.dots.iter().any(|dot| dot.label.is_some()) {
                self.stop();
            }
            match &entry.event {
                Event::Packet(event) => {
                    if event.message().is_some() && event.outcome.arrived() {
                        if let Some(program) = news_for(cx, event) {
                            received.insert(program, entry);
                        }
                    } else if event.message().is_some() {
                        *self.lost.entry(event.connection.cable.clone()).or_default() += 1;
                    }
                    if let Some((board, topic)) = retained_at(event) {
                        self.earlier_retained.remove(&(board.clone(), topic.clone()));
                    }
                    let is_steady = self.note_use(entry.at, event);
                    if let Some(Packet::ConnAck(answer)) = event.packet()
                        && !answer.reason.is_error()
                    {
                        self.last_connection = Some(entry.at);
                    }
                    let is_caused = self.has_cause(entry.at, is_steady, cx);
                    if is_new && (is_caused || !event.outcome.arrived()) {
                        self.add_dot(event, now);
                    }
                }
                Event::Node { node, action: Action::Start | Action::Restart } => {
                    self.received.remove(&CableName::new(node.as_str()));
                    received.remove(node);
                }
                Event::Program { program, event: program::Event::Sensor { sensor, .. } } => {
                    self.earlier.remove(&(program.clone(), sensor.clone()));
                }
                _ => {}
            }
        }
        self.busy.retain(|_, (_, last)| *last + IN_USE > world_now);
        let next_end = self.busy.values().map(|(_, last)| cx.clock.until(*last + IN_USE)).min();
        if let Some(left) = next_end
            && cx.clock.is_real_time()
        {
            ui.ctx().request_repaint_after(left);
        }

        for (program, entry) in received {
            if let Some(message) = Received::of(cx.follower(), entry) {
                self.received.insert(CableName::new(program.as_str()), message);
            }
        }
    }

    /// Whether a packet at this time counts as an effect that is worth a dot. After a command, all
    /// packets do. Traffic that is not steady also does after a new connection, and always in
    /// simulated time.
    fn has_cause(&self, at: Duration, is_steady: bool, cx: &ViewContext) -> bool {
        let follows = |cause: Option<Duration>| cause.is_some_and(|cause| at <= cause + EFFECT);
        follows(self.last_command)
            || !is_steady && (follows(self.last_connection) || !cx.clock.is_real_time())
    }

    /// Notes a packet on its cable. Returns whether it is part of steady traffic.
    fn note_use(&mut self, at: Duration, event: &PacketEvent) -> bool {
        let Connection { cable, client, .. } = &*event.connection;
        let is_for_standby =
            event.publish().is_some() && client.as_ref().is_some_and(standby::is_link);
        if event.outcome.arrived() && (event.message().is_some() || is_for_standby) {
            let (since, last) = self.busy.entry(cable.clone()).or_insert((at, at));
            if at > *last + IN_USE {
                *since = at;
            }
            *last = at;
        }
        let is_steady = |(since, last): &(Duration, Duration)| *last >= *since + STEADY;
        event.outcome.arrived() && self.busy.get(cable).is_some_and(is_steady)
    }

    /// Whether a message has just passed a cable.
    pub(super) fn is_in_use(&self, cable: &CableName) -> bool {
        self.busy.contains_key(cable)
    }

    /// What a program received last.
    pub(crate) fn received(&self, cable: &CableName) -> Option<&Received> {
        let is_shown = self.arrivals.get(cable).is_none_or(|arrival| *arrival <= self.now);
        if is_shown { self.received.get(cable) } else { None }
    }

    /// How many messages a cable has lost.
    pub(crate) fn lost(&self, cable: &CableName) -> u64 {
        self.lost.get(cable).copied().unwrap_or_default()
    }

    /// Paints all packets that are on their way. Returns the callout of the newest one that is shown again.
    pub(super) fn show(&mut self, canvas: &Canvas<'_>, routes: &Routes) -> Option<Callout> {
        let now = self.now;
        self.dots.retain(|dot| dot.start + dot.takes + dot.lit > now);
        let mut newest = None;
        for dot in self.dots.iter().filter(|dot| dot.start <= now) {
            let Some(route) = routes.get(&dot.cable) else { continue };
            let is_clicked = dot.paint(canvas, route, now);
            if let Some((label, packet)) = dot.label.as_ref().zip(dot.packet.as_ref()) {
                newest = Some((label, packet));
                if is_clicked {
                    self.stopped = Some((packet.clone(), now));
                }
            }
        }
        if let Some((packet, _)) = &self.stopped {
            return Some(stopped_callout(canvas.cx, packet));
        } else if !self.dots.is_empty() {
            canvas.ui.ctx().request_repaint_after(FRAME.max(canvas.cx.frame_delay));
        }
        let (label, packet) = newest?;
        let tone = if packet.outcome.arrived() { Tone::Normal } else { Tone::Lost };
        let callout =
            Callout::new(packet.connection.cable.as_str(), tone, label.clone(), String::new());
        let read = Button::quiet("Read").icon(Icon::Pause).of("this packet");
        Some(callout.with(read, Request::StopReplay(Some(Box::new(packet.clone())))))
    }

    /// Adds a dot for a new packet, unless an equal one has just started.
    fn add_dot(&mut self, event: &PacketEvent, start: f64) {
        let Some(mut dot) = Dot::new(event) else { return };
        let is_merged = self.dots.iter().rev().any(|other| {
            other.label.is_none()
                && other.cable == dot.cable
                && (other.direction, other.kind, other.arrived)
                    == (dot.direction, dot.kind, dot.arrived)
                && (start - other.start).abs() < MERGE_TIME
        });
        if !is_merged && self.dots.len() < MAX_DOTS {
            dot.start = start;
            // The packet also moves on the cable behind a balancer.
            if let Some((_, cable)) = &event.connection.balancer
                && let Some(copy) = Dot::new(event)
            {
                self.dots.push(Dot { cable: cable.clone(), start, ..copy });
            }
            self.dots.push(dot);
        }
    }

    /// Removes the dots of new packets, and keeps those of a replay.
    pub(crate) fn hide_new(&mut self) {
        self.dots.retain(|dot| dot.label.is_some());
    }

    /// Removes all dots, and ends a replay.
    pub(crate) fn stop(&mut self) {
        self.dots.clear();
        self.stopped = None;
        self.arrivals.clear();
        self.earlier.clear();
        self.earlier_retained.clear();
    }
}

/// The program that a message has reached. A board reads its own retained messages, too; that is not news.
fn news_for<'a>(snapshot: &Snapshot, event: &'a PacketEvent) -> Option<&'a NodeName> {
    let Endpoint::Program(name) = event.receiver() else { return None };
    let topic = event.topic()?;
    if is_fence(topic.as_str()) {
        return None;
    }
    let (_, program) = snapshot.program(name)?;
    let is_own = program.setup.facts.publishes.iter().any(|(published, _)| published == topic);
    if is_own { None } else { Some(name) }
}

impl Dot {
    /// The dot for a packet. `None` for pings, and for bytes that are not a valid packet.
    fn new(event: &PacketEvent) -> Option<Self> {
        let kind = event.packet()?.kind();
        if matches!(kind, PacketKind::PINGREQ | PacketKind::PINGRESP) {
            return None;
        }
        Some(Self {
            cable: super::client::route_of(&event.connection),
            direction: event.direction,
            kind,
            arrived: event.outcome.arrived(),
            start: 0.0,
            takes: MOVE_TIME,
            label: None,
            packet: None,
            lit: 0.0,
        })
    }

    fn colour(&self, canvas: &Canvas<'_>) -> egui::Color32 {
        packet_colour(canvas.palette, self.arrived.then_some(self.kind))
    }

    /// Paints the dot where it is at `now`. Returns whether the user has clicked it.
    fn paint(&self, canvas: &Canvas<'_>, route: &Route, now: f64) -> bool {
        if self.lit > 0.0 {
            let stroke = Stroke::new(5.0, canvas.palette.accent.gamma_multiply(0.4));
            route.paint(canvas.ui.painter(), stroke, false);
        }
        #[expect(clippy::cast_possible_truncation, reason = "it is between 0 and 1")]
        let done = ((now - self.start) / self.takes) as f32;
        if done > 1.0 {
            return false;
        }
        let done = if self.arrived { done } else { done * LOST_AT };
        let at = route.place_of_packet(self.direction, done);
        let radius = if self.kind == PacketKind::PUBLISH { DOT - 1.0 } else { DOT - 3.0 };
        canvas.packet(at, radius, self.colour(canvas), !self.arrived)
    }
}
