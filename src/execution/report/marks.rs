//! Turns the events of a run into the marks of the report's timeline.
//!
//! The timeline has a *lane* for each board, program or cable, and a *bar* in it while that is
//! disturbed. A mark begins a bar, ends it, or is a mere moment. A lane shows one bar at a time,
//! although a cable can have several faults, and a program shares its lane with its cable. So if a
//! cut ends while a delay is still set, a bar for the delay begins.

use std::collections::BTreeMap;

use twinboard_configuration::system::Action;
use twinboard_messaging::cable::{CableCommand, Fault};

use super::history::{Mark, MarkEffect};
use crate::trace::action_text::ActionText;
use crate::trace::{CableFaults, Event, PacketOutcome, remark};

/// At most this many packets get a mark. Later ones are only counted. Commands always get one.
const MAX_PACKET_MARKS: usize = 2_000;

#[derive(Debug, Clone, Default)]
pub(super) struct Marks {
    /// In the order of time.
    pub all: Vec<Mark>,
    /// How many packets have no mark.
    pub left_out: u64,
    marked_packets: usize,
    cables: CableFaults,
    /// For each lane that has had a command, what is wrong with its node, board or disk.
    failures: BTreeMap<String, Option<String>>,
}

/// What the bar of a lane stands for.
#[derive(PartialEq)]
enum Bar {
    /// A node, a board or a disk does not work, as these words say.
    Failure(String),
    Fault(Fault),
}

impl Marks {
    pub(super) fn record(&mut self, at_seconds: f64, event: &Event) {
        if let Some(action) = event.action_text() {
            return self.record_command(at_seconds, event, action);
        }
        match event {
            // The cable dropped, cut or repeated the packet.
            Event::Packet(packet)
                if packet.outcome != PacketOutcome::Arrived || packet.repeated =>
            {
                let what = format!("{}: {}", packet.describe(), remark(packet));
                self.add_packet(at_seconds, packet.connection.cable.as_str(), what);
            }
            Event::Missed { packets } => {
                self.add_packet(at_seconds, "lab", format!("{packets} packets not seen"));
            }
            Event::Fresh => {
                self.add(at_seconds, "lab", event.describe(), MarkEffect::Moment);
                let lanes: Vec<_> = self.failures.keys().cloned().collect();
                for lane in lanes {
                    if self.bar(&lane).is_some() {
                        self.add(at_seconds, &lane, event.describe(), MarkEffect::Heals);
                    }
                }
                self.failures.clear();
            }
            _ => {}
        }
        self.cables.record(event);
    }

    fn record_command(&mut self, at_seconds: f64, event: &Event, action: ActionText<'_>) {
        let (lane, what) = action.mark;
        let before = self.bar(&lane);
        let failure = self.failures.entry(lane.clone()).or_default();
        match (event, action.effect) {
            (Event::Cable { .. }, _) => self.cables.record(event),
            (_, MarkEffect::Breaks) => *failure = Some(what.clone()),
            (_, MarkEffect::Heals)
            | (
                Event::Node { action: Action::Restart, .. }
                | Event::Bridge { action: Action::Restart, .. },
                _,
            ) => *failure = None,
            (_, MarkEffect::Moment) => {}
        }
        let after = self.bar(&lane);
        // A release changes the memory of a `hold`, but it stays the same fault.
        let is_release =
            matches!(event, Event::Cable { command: CableCommand::Release { .. }, .. });
        let turn = if before.is_none() {
            action.effect
        } else if after == before || is_release {
            MarkEffect::Moment
        } else if action.effect == MarkEffect::Breaks {
            MarkEffect::Breaks
        } else {
            MarkEffect::Heals
        };
        self.add(at_seconds, &lane, what, turn);
        if turn == MarkEffect::Heals
            && let Some(Bar::Fault(fault)) = after
        {
            self.add(at_seconds, &lane, format!("still set: {fault}"), MarkEffect::Breaks);
        }
    }

    /// The worst of all that disturbs a lane now.
    fn bar(&self, lane: &str) -> Option<Bar> {
        if let Some(Some(failure)) = self.failures.get(lane) {
            return Some(Bar::Failure(failure.clone()));
        }
        self.cables.worst(lane).cloned().map(Bar::Fault)
    }

    fn add_packet(&mut self, at_seconds: f64, lane: &str, what: String) {
        if self.marked_packets == MAX_PACKET_MARKS {
            self.left_out += 1;
        } else {
            self.marked_packets += 1;
            self.add(at_seconds, lane, what, MarkEffect::Moment);
        }
    }

    fn add(&mut self, at_seconds: f64, lane: &str, what: String, turn: MarkEffect) {
        self.all.push(Mark { at_seconds, who: lane.to_owned(), what, turn });
    }
}
