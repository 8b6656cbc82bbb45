//! Lets the user step through the handshakes on the cables that hold packets. The tab *Packets*
//! shows the diagram of one message, beside a list of the others.
//!
//! *Next* releases the next packet of one handshake. TCP keeps the order, so the packets of other
//! messages that are ahead of it pass, too. A finished diagram stays until the user acts again.

use std::collections::BTreeSet;
use std::time::Duration;

use egui::{Frame, Margin, Panel, ScrollArea, Ui};
use lucide_icons::Icon;
use twinboard_configuration::system::{CableName, Command};
use twinboard_execution::trace::{EntryLog, Event, PacketEvent};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::handshake::{Handshake, HandshakeKey, Passage, Reader};
use twinboard_messaging::cable::fault::CutBefore;
use twinboard_messaging::cable::{CableCommand, Fault, FaultKind, PacketSelector};
use twinboard_messaging::mqtt::PacketKind;
use twinboard_messaging::text::shortened;

use crate::gui::context::outbox::Outbox;
use crate::gui::style::text::times;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::texts::handshake_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use crate::gui::widgets::handshake::HandshakeDiagram;

/// How long each packet waits while all are played, in seconds.
const PLAY_TIME: f64 = 2.0;
/// The width of the list of messages, in points.
const LIST_WIDTH: f32 = 204.0;
/// A narrower pane has buttons for the previous and the next message in its place; in points.
const LIST_BESIDE: f32 = 820.0;
/// A longer topic has no room in the list.
const LISTED_TOPIC_CHARS: usize = 14;

#[derive(Debug, Default)]
pub(crate) struct SlowMotion {
    /// `None` while no cable holds packets.
    reader: Option<Reader>,
    /// The trace that the reader has read.
    log: EntryLog,
    handshakes: Vec<Handshake>,
    shown: Option<HandshakeKey>,
    /// How many requests the windows had sent when the user last acted on the shown handshake.
    shown_after: u64,
    /// Whether the user has published the shown message, chosen it, or stepped through it. Other
    /// messages, such as the retained copies after a changed rule, give way to the user's next one.
    is_wanted: bool,
    /// The last entry of the trace at the last release. Until a newer one, the packet still looks held.
    released_after: Option<u64>,
    /// While all packets are played: when the next one is released, in the time of egui.
    plays_next_at: Option<f64>,
    /// The handshake to which the list has last scrolled.
    listed: Option<HandshakeKey>,
    /// Whether the tab has its usual rows in place of the diagram.
    pub shows_rows: bool,
}

/// The packet that *Next* and *Break here* act on.
pub(crate) struct NextPacket<'a> {
    pub packet: &'a PacketEvent,
    pub kind: PacketKind,
    /// How many packets must be released before it.
    pub ahead: u64,
    /// Which packet of its kind it is in its queue, from 1.
    nth: u64,
    handshake: Option<HandshakeKey>,
}

impl SlowMotion {
    pub(crate) fn has_holding_cable(&self) -> bool {
        self.reader.is_some()
    }

    /// Whether a packet waits, or the shown handshake expects one.
    pub(crate) fn is_stepping(&self, snapshot: &Snapshot) -> bool {
        self.next_packet(snapshot).is_some() || self.shown().is_some_and(Handshake::is_open)
    }

    pub(crate) fn is_playing(&self) -> bool {
        self.plays_next_at.is_some()
    }

    /// The handshake of the diagram.
    pub(crate) fn shown(&self) -> Option<&Handshake> {
        self.handshakes.iter().find(|handshake| Some(handshake.key) == self.shown)
    }

    /// Reads the snapshot, and plays on. Returns whether the diagram has turned to a new message.
    pub(crate) fn update(&mut self, ui: &Ui, snapshot: &Snapshot, outbox: &Outbox) -> bool {
        let holding = snapshot.cables.iter().filter(|cable| cable.is_holding());
        let cables: BTreeSet<_> = holding.map(|cable| cable.name.clone()).collect();
        let went_back = snapshot.entries.last_shared(&self.log) < self.log.last_number();
        if went_back || self.reader.as_ref().is_some_and(|reader| *reader.cables() != cables) {
            *self = Self::default();
        }
        if cables.is_empty() {
            return false;
        }
        let reader = self.reader.get_or_insert_with(|| {
            let since = first_held_entry(&snapshot.entries, &cables);
            Reader::of_cables(cables, since)
        });
        let before = std::mem::replace(&mut self.handshakes, reader.read(snapshot));
        self.log = snapshot.entries.clone();
        self.play_on(ui, snapshot, outbox);

        let has_acted = self.shown.is_none() || self.shown_after != outbox.sent();
        // A resend comes before any new message, unless its sender has forgotten it.
        let goes_on = |shown: &Handshake| {
            shown.is_open() && !(shown.is_interrupted() && outbox.has_just_published())
        };
        if !has_acted || self.is_wanted && self.shown().is_some_and(goes_on) {
            return false;
        }
        let new = self.handshakes.iter().find(|handshake| {
            handshake.held().is_some() && before.iter().all(|known| known.key != handshake.key)
        });
        let Some(new) = new else { return false };
        self.turn_to(new.key, outbox);
        self.is_wanted = outbox.has_just_published();
        true
    }

    fn oldest_waiting(&self) -> Option<&Handshake> {
        self.handshakes.iter().find(|handshake| handshake.held().is_some())
    }

    fn turn_to(&mut self, key: HandshakeKey, outbox: &Outbox) {
        self.shown = Some(key);
        self.is_wanted = true;
        self.shown_after = outbox.sent();
    }

    pub(crate) fn play_or_pause(&mut self, ui: &Ui) {
        let now = ui.input(|input| input.time);
        self.plays_next_at = if self.is_playing() { None } else { Some(now + PLAY_TIME) };
    }

    fn play_on(&mut self, ui: &Ui, snapshot: &Snapshot, outbox: &Outbox) {
        let Some(due) = self.plays_next_at else { return };
        let now = ui.input(|input| input.time);
        let is_paused = snapshot.run_status.as_ref().is_some_and(|run| !run.playing);
        if is_paused || self.next_packet(snapshot).is_none() {
            // The time of the next packet begins when it is there.
            self.plays_next_at = Some(f64::INFINITY);
            return;
        }
        let mut due = due.min(now + PLAY_TIME);
        if due <= now {
            self.release(snapshot, outbox);
            due = now + PLAY_TIME;
        }
        self.plays_next_at = Some(due);
        ui.ctx().request_repaint_after(Duration::from_secs_f64(due - now));
    }

    /// The shown handshake, then a retained copy of its message, and then the oldest.
    fn next_handshake(&self, snapshot: &Snapshot) -> Option<&Handshake> {
        let waits = |handshake: &&Handshake| handshake.held().is_some();
        let copy = || self.shown()?.pending_copy(snapshot, &self.handshakes).filter(waits);
        self.shown().filter(waits).or_else(copy).or_else(|| self.oldest_waiting())
    }

    /// A packet of no known handshake, such as a CONNECT under a plain hold, comes last.
    pub(crate) fn next_packet<'a>(&self, snapshot: &'a Snapshot) -> Option<NextPacket<'a>> {
        if !self.has_holding_cable() {
            return None;
        }
        let held = &snapshot.lab.held;
        let handshake = self.next_handshake(snapshot);
        let index = match handshake {
            Some(handshake) => handshake.held()?,
            None => held.iter().position(|packet| needs_release(snapshot, packet))?,
        };
        let packet = held.get(index)?;
        let kind = packet.packet()?.kind();
        let handshake = handshake.map(|handshake| handshake.key);
        let mut next = NextPacket { packet, kind, ahead: 0, nth: 1, handshake };
        for other in &held[..index] {
            if other.connection.number == packet.connection.number
                && other.direction == packet.direction
            {
                next.ahead += u64::from(needs_release(snapshot, other));
                next.nth += u64::from(other.packet().is_some_and(|other| other.kind() == kind));
            }
        }
        Some(next)
    }

    /// Whether this packet is one of the diagram.
    pub(crate) fn shows(&self, next: &NextPacket<'_>) -> bool {
        next.handshake == self.shown
    }

    /// The next packet, unless it has been released. A second release would pass a packet unseen.
    fn unreleased_packet<'a>(&self, snapshot: &'a Snapshot) -> Option<NextPacket<'a>> {
        if self.released_after == Some(snapshot.entries.last_number()) {
            return None;
        }
        self.next_packet(snapshot)
    }

    pub(crate) fn release(&mut self, snapshot: &Snapshot, outbox: &Outbox) {
        let Some(next) = self.unreleased_packet(snapshot) else { return };
        let direction = Some(next.packet.direction);
        let command = CableCommand::Release { direction, packets: next.ahead + 1 };
        outbox.send(Command::Cable { cable: next.packet.connection.cable.clone(), command });
        self.released_after = Some(snapshot.entries.last_number());
        if let Some(key) = next.handshake.or(self.shown) {
            self.turn_to(key, outbox);
        }
    }

    /// Ends the connection at the next packet, which is lost with all that waits behind it.
    pub(crate) fn break_connection(&mut self, snapshot: &Snapshot, outbox: &Outbox) {
        let Some(next) = self.unreleased_packet(snapshot) else { return };
        let selector = PacketSelector { nth: next.nth, ..PacketSelector::next_of(next.kind) };
        let command = CableCommand::Set(Fault::one_way(next.packet.direction, CutBefore(selector)));
        outbox.send(Command::Cable { cable: next.packet.connection.cable.clone(), command });
        self.release(snapshot, outbox);
    }

    /// Shows the diagram and the list of messages in all of `ui`.
    pub(crate) fn show(&mut self, ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) {
        if self.handshakes.is_empty() {
            controls::remark(ui, "The handshake of the next message is drawn here.");
            return;
        }
        let is_wide = ui.available_width() >= LIST_BESIDE;
        let (panel, margin) = if is_wide {
            (
                Panel::right("messages beside").exact_size(LIST_WIDTH),
                Margin { left: 8, ..Margin::ZERO },
            )
        } else {
            (Panel::bottom("messages below").exact_size(theme::sizes(ui).control), Margin::ZERO)
        };
        let panel = panel.frame(Frame::new().inner_margin(margin)).show_separator_line(false);
        let chosen = panel.resizable(false).show(ui, |ui| {
            if is_wide { self.show_list(ui, snapshot) } else { self.show_pager(ui) }
        });
        if let Some(key) = chosen.inner {
            self.turn_to(key, outbox);
            ui.ctx().request_repaint();
        }
        // A held PUBLISH that is lost with its connection leaves no trace.
        let Some(handshake) =
            self.shown().or_else(|| self.oldest_waiting()).or(self.handshakes.last())
        else {
            return;
        };
        let told = &handshake.explain(snapshot, &self.handshakes);
        let current = told.steps.iter().position(|step| matches!(step.passage, Passage::Held(_)));
        HandshakeDiagram { system: &snapshot.system, handshake, told, current }.show(ui);
    }

    fn index_of_shown(&self) -> Option<usize> {
        self.handshakes.iter().position(|handshake| Some(handshake.key) == self.shown)
    }

    /// Returns the handshake that the user has chosen.
    fn show_list(&mut self, ui: &mut Ui, snapshot: &Snapshot) -> Option<HandshakeKey> {
        ui.spacing_mut().item_spacing.y = space::XS;
        let height = theme::sizes(ui).control;
        let mut area = ScrollArea::vertical().auto_shrink(false).min_scrolled_height(0.0);
        if self.listed != self.shown
            && let Some(index) = self.index_of_shown()
        {
            self.listed = self.shown;
            let bottom = times(self.handshakes.len().min(index + 2)) * (height + space::XS);
            area = area.vertical_scroll_offset((bottom - ui.available_height()).max(0.0));
        }
        let mut chosen = None;
        area.show_rows(ui, height, self.handshakes.len(), |ui, rows| {
            for (number, handshake) in (rows.start + 1..).zip(&self.handshakes[rows]) {
                let topic = shortened(&handshake_text::topic(&handshake.first), LISTED_TOPIC_CHARS);
                let copy = if handshake.is_retained_copy(snapshot) { " (copy)" } else { "" };
                let text = format!("{topic}{copy}: {}", progress(handshake));
                let button = Button::choice(&text, Some(handshake.key) == self.shown)
                    .named(format!("Message {number}, {text}"))
                    .min_width(ui.available_width())
                    .hint(handshake_text::message(&handshake.first));
                if button.clicked(ui) {
                    chosen = Some(handshake.key);
                    self.listed = chosen;
                }
            }
        });
        chosen
    }

    /// Returns the handshake that the user has chosen.
    fn show_pager(&self, ui: &mut Ui) -> Option<HandshakeKey> {
        let index = self.index_of_shown().unwrap_or_default();
        let button = |ui: &mut Ui, icon, text, index: Option<usize>| {
            let key = index.and_then(|index| Some(self.handshakes.get(index)?.key));
            if Button::symbol(icon, text).enabled(key.is_some()).clicked(ui) { key } else { None }
        };
        let row = ui.horizontal(|ui| {
            let earlier = button(ui, Icon::ChevronLeft, "Earlier message", index.checked_sub(1));
            let later = button(ui, Icon::ChevronRight, "Later message", Some(index + 1));
            ui.weak(format!("Message {} of {}", index + 1, self.handshakes.len()));
            earlier.or(later)
        });
        row.inner
    }
}

/// "2 of 4".
fn progress(handshake: &Handshake) -> String {
    match handshake.transfers.last() {
        _ if handshake.is_complete() => "done".to_owned(),
        Some(last) if !handshake.is_interrupted() => {
            format!("{} of {}", handshake.number_of(last.kind), handshake.plan().len())
        }
        _ => "broken".to_owned(),
    }
}

/// Whether a waiting packet passes only when it is released.
fn needs_release(snapshot: &Snapshot, event: &PacketEvent) -> bool {
    let Some(packet) = event.packet() else { return false };
    let cable = snapshot.cables.iter().find(|cable| cable.name == event.connection.cable);
    cable.into_iter().flat_map(|cable| &cable.faults).any(|fault| match fault.kind {
        _ if !fault.applies_to(event.direction) => false,
        FaultKind::Hold(hold) => {
            hold.needs_release(packet.kind(), event.topic(), event.connection.client.as_ref())
        }
        _ => false,
    })
}

/// The entry with which the first of these cables began to hold packets, as far as it is kept.
fn first_held_entry(log: &EntryLog, cables: &BTreeSet<CableName>) -> u64 {
    let mut missing = cables.clone();
    let mut first = log.last_number();
    for entry in log.iter().rev() {
        if let Event::Cable { cable, command: CableCommand::Set(fault) } = &entry.event
            && matches!(fault.kind, FaultKind::Hold(_))
            && missing.remove(cable)
        {
            first = entry.number;
        }
        if missing.is_empty() {
            break;
        }
    }
    first
}
