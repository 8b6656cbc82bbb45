//! Lets a learner step through the handshakes of a [`Story`], in place of its scenes. The simulated
//! run jumps to each packet, and the diagram shows the handshake as far as that run has come.

use std::collections::BTreeSet;
use std::time::Duration;

use egui::Ui;
use twinboard_configuration::system::CableName;
use twinboard_execution::run::story::Story;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::handshake::{Handshake, Passage, Reader};

use crate::gui::widgets::handshake::HandshakeDiagram;

#[derive(Debug)]
pub(crate) struct Walkthrough {
    /// It has read nothing yet, because the run that the map shows may be at any time.
    reader: Reader,
    stops: Vec<Stop>,
    /// The index of the present stop.
    at: usize,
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
        let times = |handshake: &Handshake| -> Vec<Duration> {
            handshake.transfers.iter().filter_map(|transfer| Some(transfer.entry?.1)).collect()
        };
        let mut packets = Vec::new();
        for (message, handshake) in reader.clone().read(&story.end).iter().enumerate() {
            packets.extend(times(handshake).into_iter().map(|time| Stop { time, message }));
        }
        packets.sort_by_key(|packet| packet.time);
        // Just before the next packet, all that one packet causes has happened.
        let ends =
            packets.iter().skip(1).map(|next| next.time.saturating_sub(Duration::from_nanos(1)));
        let stops = packets.iter().zip(ends.chain([story.end.now]));
        let stops: Vec<_> =
            stops.map(|(packet, end)| Stop { time: end.max(packet.time), ..*packet }).collect();
        if stops.is_empty() { None } else { Some(Self { reader, stops, at: 0 }) }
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
    pub(crate) fn show(&self, ui: &mut Ui, snapshot: &Snapshot) {
        let all = self.reader.clone().read(snapshot);
        let Some(handshake) = all.get(self.stops[self.at].message).or(all.last()) else { return };
        let told = &handshake.explain(snapshot, &all);
        let current = told.steps.iter().rposition(|step| step.passage == Passage::Passed);
        HandshakeDiagram { system: &snapshot.system, handshake, told, current }.show(ui);
    }
}
