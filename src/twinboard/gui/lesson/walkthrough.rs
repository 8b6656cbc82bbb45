//! Lets a learner step through the handshakes of a [`Story`], in place of its scenes. The simulated
//! run jumps to each packet that shows something new, and the diagram shows the handshake as far as
//! that run has come.

use std::collections::BTreeSet;
use std::time::Duration;

use egui::Ui;
use twinboard_configuration::system::CableName;
use twinboard_execution::run::story::Story;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::handshake::{Explanation, Handshake, Passage, Reader};

use crate::gui::widgets::handshake::HandshakeDiagram;

#[derive(Debug)]
pub(crate) struct Walkthrough {
    /// It has read nothing yet, because the run that the map shows may be at any time.
    reader: Reader,
    stops: Vec<Stop>,
    /// The index of the present stop.
    at: usize,
    /// The time of the run that was last read, with the handshake that is shown of it.
    shown: Option<(Duration, usize, Handshake, Explanation)>,
}

/// A moment at which the run waits for the learner.
#[derive(Debug, Clone, Copy)]
struct Stop {
    time: Duration,
    /// The index of the handshake that is shown.
    message: usize,
}

impl Walkthrough {
    /// `None` if no message passes this cable.
    pub(super) fn of(story: &Story, cable: &str) -> Option<Self> {
        let reader = Reader::of_cables(BTreeSet::from([CableName::new(cable)]), story.since);
        let handshakes = reader.clone().read(&story.end);
        let mut packets = Vec::new();
        let mut seen = BTreeSet::new();
        for (message, handshake) in handshakes.iter().enumerate() {
            let steps = handshake.explain(&story.end, &[]).steps;
            for (index, (step, transfer)) in steps.iter().zip(&handshake.transfers).enumerate() {
                let Some((_, time)) = transfer.entry else { continue };
                // An earlier message has shown an equal packet, and this one leads to no break or end.
                let is_new = seen.insert((step.kind, step.is_resend));
                let is_known = !is_new
                    && step.passage == Passage::Passed
                    && steps.get(index + 1).is_some_and(|next| next.entry.is_some());
                packets.push((Stop { time, message }, is_known));
            }
        }
        packets.sort_by_key(|(packet, _)| packet.time);
        // Just before the next packet, all that one packet causes has happened.
        let next_times = packets.iter().skip(1).map(|(next, _)| next.time);
        let ends = next_times.map(|time| time.saturating_sub(Duration::from_nanos(1)));
        let mut stops = Vec::new();
        for (&(packet, is_known), end) in packets.iter().zip(ends.chain([story.end.now])) {
            if !is_known {
                stops.push(Stop { time: end.max(packet.time), ..packet });
            }
        }
        if stops.is_empty() { None } else { Some(Self { reader, stops, at: 0, shown: None }) }
    }

    pub(super) fn time(&self) -> Duration {
        self.stops[self.at].time
    }

    /// "Message 1 of 4".
    pub(super) fn position(&self) -> String {
        let last = self.stops.iter().map(|stop| stop.message).max().unwrap_or_default();
        format!("Message {} of {}", self.stops[self.at].message + 1, last + 1)
    }

    /// Goes to the next packet. Returns false if there is none.
    pub(super) fn step(&mut self) -> bool {
        let has_more = self.at + 1 < self.stops.len();
        self.at += usize::from(has_more);
        has_more
    }

    /// Shows the diagram in all of `ui`.
    pub(crate) fn show(&mut self, ui: &mut Ui, snapshot: &Snapshot) {
        let message = self.stops[self.at].message;
        if self.shown.as_ref().is_none_or(|shown| (shown.0, shown.1) != (snapshot.now, message)) {
            let all = self.reader.clone().read(snapshot);
            self.shown = all.get(message).or(all.last()).map(|handshake| {
                (snapshot.now, message, handshake.clone(), handshake.explain(snapshot, &all))
            });
        }
        let Some((.., handshake, told)) = &self.shown else { return };
        let current = told.steps.iter().rposition(|step| step.passage == Passage::Passed);
        let system = &snapshot.system;
        HandshakeDiagram { system, handshake, told, current, is_mirrored: false, is_large: true }
            .show(ui);
    }
}
