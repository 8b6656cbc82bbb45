//! Shows the packets that cables with the fault `Hold` keep back.
//!
//! A held packet is a dot on its cable's line, with a [`Callout`] in which the user reads it. The
//! buttons that release or drop it are apart from the callout, whose place changes with its text.
//!
//! Slow motion is built on the same fault: the dot moves onto the line and waits for *Next*, or it
//! plays on, and the packet is released when the dot reaches the end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lucide_icons::Icon;

use super::Request;
use super::callout::Callout;
use super::canvas::Canvas;
use super::routes::Routes;
use super::scene::DOT;
use crate::cable::fault::{Drop, Hold};
use crate::cable::{CableCommand, Direction, Fault, PacketSelector};
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme::packet_colour;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::mqtt::{Packet, PacketKind, QoS};
use crate::run::story::{Tone, payload_text};
use crate::system::{CableName, Command};
use crate::text::{shortened, visible};
use crate::trace::PacketEvent;
use crate::world::Snapshot;
use crate::world::snapshot::CableView;

/// How long a message takes in slow motion, in seconds.
const MESSAGE_TIME: f32 = 4.0;
/// How long any other packet takes in slow motion, in seconds.
const OTHER_PACKET_TIME: f32 = 1.0;
/// The running system is assumed to have carried out a command after this time, in seconds.
const ANSWER_TIME: f64 = 1.0;
/// The part of its line after which a packet waits. The card of a bridge covers the middle.
const WAITING_PLACE: f32 = 0.25;
/// A late frame moves the packets by at most this time, in seconds.
const MAX_STEP: f32 = 0.25;
/// The time between two frames while packets move.
const FRAME: Duration = Duration::from_millis(33);
const MAX_PAYLOAD_CHARS: usize = 160;

/// A held packet: its connection, its direction and its bytes.
type Key = (u64, Direction, Bytes);

/// What the map remembers about held packets between frames.
#[derive(Debug, Default)]
pub(super) struct Held {
    /// The cables in slow motion, each with the time at which the user asked for it.
    slow: BTreeMap<CableName, f64>,
    /// How far each packet has come, from 0 to 1, and when it was released.
    progress: BTreeMap<Key, (f32, Option<f64>)>,
    /// The packet that the user has clicked.
    chosen: Option<Key>,
    /// Whether packets in slow motion go on without the user.
    is_playing: bool,
}

fn key(packet: &PacketEvent) -> Key {
    (packet.connection.number, packet.direction, packet.bytes.clone())
}

impl Held {
    pub(super) fn slow_cables(&self) -> BTreeSet<CableName> {
        self.slow.keys().cloned().collect()
    }

    /// Sets or clears the fault `Hold`. `show` forgets the cable once it no longer holds packets.
    pub(super) fn set_slow_motion(
        &mut self,
        cable: CableName,
        is_on: bool,
        now: f64,
        outbox: &Outbox,
    ) {
        let hold = Fault::both(Hold::default());
        let command = if is_on {
            CableCommand::Set(hold)
        } else {
            CableCommand::Clear(hold.kind.name().to_owned())
        };
        outbox.send(Command::Cable { cable: cable.clone(), command });
        self.slow.insert(cable, now);
        self.is_playing = false;
    }

    pub(super) fn choose(&mut self, packet: &PacketEvent) {
        self.chosen = Some(key(packet));
        self.is_playing = false;
    }

    pub(super) fn play(&mut self) {
        self.chosen = None;
        self.is_playing = true;
    }

    /// Moves and paints the packets. Returns the callout of the current one.
    pub(super) fn show(&mut self, canvas: &Canvas<'_>, routes: &Routes) -> Option<Callout> {
        let snapshot = canvas.cx;
        let (now, step) = canvas.ui.input(|input| (input.time, input.unstable_dt.min(MAX_STEP)));
        let holding = snapshot.cables.iter().filter(|cable| cable.is_holding());
        let holding: BTreeSet<_> = holding.map(|cable| &cable.name).collect();
        // A cable that was just put into slow motion may not hold packets in this snapshot yet.
        self.slow.retain(|cable, asked| holding.contains(cable) || now <= *asked + ANSWER_TIME);
        let packets = held_packets(snapshot);
        // An equal packet may follow the one that was released.
        self.progress.retain(|held_key, (_, released)| {
            packets.iter().any(|packet| key(packet) == *held_key)
                && released.is_none_or(|at| now < at + ANSWER_TIME)
        });
        self.chosen.take_if(|chosen| !self.progress.contains_key(chosen));
        let time_passes = snapshot.run_status.as_ref().is_none_or(|run| run.playing);
        for packet in &packets {
            let cable = &packet.connection.cable;
            let kind = packet.packet().map(Packet::kind);
            let is_slow = self.slow.contains_key(cable);
            let (progress, released) = self
                .progress
                .entry(key(packet))
                .or_insert((if is_slow { 0.0 } else { WAITING_PLACE }, None));
            // A ping that waited would end the connection.
            let goes_on = self.is_playing || kind.is_some_and(PacketKind::is_ping);
            let goal = if goes_on { 1.0 } else { WAITING_PLACE };
            if is_slow && time_passes && (goes_on || *progress < goal) {
                let takes =
                    if packet.message().is_some() { MESSAGE_TIME } else { OTHER_PACKET_TIME };
                *progress = (*progress + step / takes).min(goal);
                if *progress >= 1.0 && released.is_none() {
                    *released = Some(now);
                    release(packet, canvas.outbox);
                }
                canvas.ui.ctx().request_repaint_after(FRAME);
            }
            let Some(route) = routes.get(cable) else { continue };
            let at = route.along(if packet.direction == Direction::In {
                1.0 - *progress
            } else {
                *progress
            });
            if canvas.packet(at, DOT, packet_colour(canvas.palette, kind), false) {
                self.choose(packet);
            }
        }
        let mut callout = self.callout(snapshot, self.current(snapshot)?);
        // A lesson has no other place for the buttons.
        if !canvas.has_buttons {
            let buttons = self.buttons(snapshot).into_iter();
            callout
                .buttons
                .extend(buttons.filter_map(|(button, request)| Some((button, request?))));
        }
        Some(callout)
    }

    /// The packet that the callout and the buttons are about: the chosen one, or else the first message.
    fn current<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a PacketEvent> {
        let packets = held_packets(snapshot);
        let chosen = packets.iter().find(|packet| Some(key(packet)) == self.chosen);
        let first_message = packets.iter().find(|packet| packet.message().is_some());
        chosen.or(first_message).or(packets.first()).copied()
    }

    fn callout(&self, cx: &ViewContext, packet: &PacketEvent) -> Callout {
        let is_slow = self.slow.contains_key(&packet.connection.cable);
        let state = if is_slow { "" } else { "It is held until you release it. " };
        let mut callout = describe(cx, packet, &format!("{state}{}", if_dropped(cx, packet)));
        callout.tone = if is_slow && self.is_playing { Tone::Normal } else { Tone::Waits };
        callout
    }

    /// The same buttons as long as a cable holds packets. Between two packets, they have no request.
    pub(super) fn buttons(&self, snapshot: &Snapshot) -> Vec<(Button<'static>, Option<Request>)> {
        if !snapshot.cables.iter().any(CableView::is_holding) {
            return Vec::new();
        }
        let packet = || self.current(snapshot).cloned().map(Box::new);
        let drop =
            (Button::new("Drop").icon(Icon::Trash2).of("this packet"), packet().map(Request::Drop));
        let release = packet().map(Request::Release);
        if self.slow.is_empty() {
            return vec![
                (Button::primary("Release").icon(Icon::Play).of("this packet"), release),
                drop,
            ];
        }
        let play_or_hold = if self.is_playing {
            (Button::symbol(Icon::Pause, "Hold this packet"), packet().map(Request::Choose))
        } else {
            (Button::symbol(Icon::Play, "Play all packets slowly"), Some(Request::PlaySlowly))
        };
        vec![
            play_or_hold,
            (Button::primary("Next").icon(Icon::StepForward).of("packet"), release),
            drop,
        ]
    }
}

fn held_packets(snapshot: &Snapshot) -> Vec<&PacketEvent> {
    let holding = snapshot.cables.iter().filter(|cable| cable.is_holding());
    let holding: BTreeSet<_> = holding.map(|cable| &cable.name).collect();
    snapshot.lab.held.iter().filter(|packet| holding.contains(&packet.connection.cable)).collect()
}

/// A callout with the content of a packet, and then `more`.
pub(super) fn describe(snapshot: &Snapshot, packet: &PacketEvent, more: &str) -> Callout {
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

/// The sentence that says what happens if the user drops this packet.
fn if_dropped(cx: &ViewContext, packet: &PacketEvent) -> &'static str {
    match packet.packet() {
        Some(Packet::Publish(publish)) if publish.qos == QoS::AtMostOnce => {
            "If you drop it, it is lost."
        }
        _ if !cx.follower().has_persistent_session(packet.connection.cable.as_str()) => {
            "If you drop it, it is not sent again: the session is clean."
        }
        Some(Packet::Publish(_)) => "If you drop it, it is sent again only on a new connection.",
        _ => "If you drop it, the exchange waits for a new connection.",
    }
}

/// Lets the first held packet pass that has the cable and the direction of `packet`.
pub(super) fn release(packet: &PacketEvent, outbox: &Outbox) {
    let command = CableCommand::Release { direction: Some(packet.direction), packets: 1 };
    outbox.send(Command::Cable { cable: packet.connection.cable.clone(), command });
}

/// Lets the cable of a packet drop the next one of its kind and direction.
pub(super) fn drop_next(packet: &PacketEvent, outbox: &Outbox) {
    let selector =
        PacketSelector::next_of(packet.packet().map_or(PacketKind::PUBLISH, Packet::kind));
    let fault = Fault { direction: Some(packet.direction), ..Fault::both(Drop(selector)) };
    outbox.send(Command::Cable {
        cable: packet.connection.cable.clone(),
        command: CableCommand::Set(fault),
    });
}
