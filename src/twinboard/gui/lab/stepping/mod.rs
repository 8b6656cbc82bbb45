//! Fits [slow motion](crate::gui::panels::slow_motion) into the Lab: brings its diagram into view,
//! and gives the notice line its sentence and its buttons.

mod projector;

use egui::{Context, Ui};
use lucide_icons::Icon;
use twinboard_execution::trace::Endpoint;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, CableView};

use super::notice::Notice;
use super::notice_line::Action;
use super::tabs::Tab;
use super::{FrameContext, Lab};
use crate::gui::context::outbox::Step;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::handshake_text;
use crate::gui::widgets::button::Button;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StepAction {
    Packet(Step),
    PlayOrPause,
    /// Switches the *Packets* tab between the diagram and its rows.
    ShowRows(bool),
}

fn is_cut_in_slow_motion(cable: &CableView) -> bool {
    cable.is_in_slow_motion() && cable.state != CableState::Whole
}

impl Lab {
    pub(super) fn follow_slow_motion(&mut self, ctx: &Context, frame: FrameContext<'_>) {
        let has_new_message = self.slow_motion.update(ctx, frame.cx.snapshot(), frame.outbox);
        // A hold of a script or of the inspector leaves the view as it is.
        if has_new_message && frame.cx.cables.iter().any(CableView::is_in_slow_motion) {
            self.show_packets();
        }
    }

    /// Carries out the key N or B of any window. The Lab may have had no frame for this snapshot.
    pub(crate) fn step_by_key(&mut self, ctx: &Context, step: Step, frame: FrameContext<'_>) {
        if !self.is_teaching() {
            self.follow_slow_motion(ctx, frame);
            self.slow_motion.step(step, frame.cx, frame.outbox);
        }
    }

    /// Shows the diagram in all of `ui`, with each board on the side that it has on the map.
    pub(super) fn show_handshake(&mut self, ui: &mut Ui, frame: FrameContext<'_>, is_large: bool) {
        let FrameContext { cx, outbox, .. } = frame;
        let place = |end: &Endpoint| {
            let board = match end {
                Endpoint::Program(name) => &cx.program(name)?.0.name,
                _ => end.as_board()?,
            };
            self.map.boards_from_left.iter().position(|other| other == board)
        };
        let first = self.slow_motion.drawn().map(|handshake| &handshake.first);
        let places = first.and_then(|first| place(first.sender()).zip(place(first.receiver())));
        let is_mirrored = places.is_some_and(|(sender, receiver)| sender > receiver);
        self.slow_motion.show(ui, cx, outbox, is_mirrored, is_large);
    }

    pub(super) fn show_packets(&mut self) {
        self.tab = Tab::Packets;
        self.covers_map = true;
        self.map.selected = None;
    }

    pub(super) fn step_slowly(&mut self, ui: &Ui, action: StepAction, frame: FrameContext<'_>) {
        match action {
            StepAction::Packet(step) => self.slow_motion.step(step, frame.cx, frame.outbox),
            StepAction::PlayOrPause => self.slow_motion.play_or_pause(ui.ctx()),
            StepAction::ShowRows(shows_rows) => {
                self.slow_motion.shows_rows = shows_rows;
                self.show_packets();
            }
        }
    }

    /// What the next packet says, or why none waits.
    pub(super) fn step_notice(&self, snapshot: &Snapshot) -> Option<Notice> {
        let slow = &self.slow_motion;
        let notice = if let Some(next) = slow.next_packet() {
            let mut text = handshake_text::meaning(&snapshot.system, &next.packet, next.kind);
            if next.ahead > 0 && slow.shows(next) && slow.has_other_waiting() {
                text += " Other packets are ahead of it, and pass first.";
            }
            let title = if slow.shows(next) {
                format!("{}:", next.kind)
            } else if next.packet.topic().is_some() {
                format!("Then {}, {}:", handshake_text::topic(&next.packet), next.kind)
            } else {
                format!("Then another handshake, {}:", next.kind)
            };
            Notice::new(Level::Normal, text).titled(title)
        } else if snapshot.cables.iter().any(is_cut_in_slow_motion) {
            Notice::new(Level::Normal, "The cable is cut. Click \"Mend\", and slow motion goes on.")
        } else if slow.shown().filter(|shown| shown.is_open())?.is_interrupted() {
            Notice::new(Level::Normal, "Waiting for a new connection…")
        } else {
            Notice::new(Level::Normal, "Waiting for the answer…")
        };
        Some(notice)
    }

    /// The same buttons as long as a cable holds packets. One without an action is disabled.
    pub(super) fn step_buttons(&self) -> Vec<(Button<'static>, Option<Action>)> {
        let slow = &self.slow_motion;
        if !slow.has_holding_cable() {
            return Vec::new();
        }
        // A button that was disabled between two packets would lose the keyboard's focus.
        let can_step = slow.is_stepping();
        let shows_diagram = (self.tab == Tab::Packets || self.is_projected) && !slow.shows_rows;
        let view = if shows_diagram {
            Button::symbol(Icon::List, "Show the packets of all connections")
        } else {
            Button::symbol(Icon::ArrowRightLeft, "Show the handshake")
        };
        let play = if slow.is_playing() {
            Button::symbol(Icon::Pause, "Hold this packet")
        } else {
            Button::symbol(Icon::Play, "Play all packets slowly")
        };
        let next = Button::primary("Next").icon(Icon::StepForward).of("packet");
        let break_here = Button::new("Break here")
            .icon(Icon::Unplug)
            .hint("End the connection, so that this packet is lost (B)");
        let buttons = [
            (view, StepAction::ShowRows(shows_diagram), true),
            (play, StepAction::PlayOrPause, true),
            (next, StepAction::Packet(Step::Next), can_step),
            (break_here, StepAction::Packet(Step::Break), can_step),
        ];
        buttons
            .map(|(button, action, is_enabled)| {
                (button, is_enabled.then_some(Action::Step(action)))
            })
            .into()
    }
}
