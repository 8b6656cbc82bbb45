//! Collects the clicks, faults and violations of a timeline, which the time slider shows as marks.

use std::sync::Arc;

use twinboard_configuration::system::run_control::{Mark, MarkKind};
use twinboard_messaging::program;

use super::{Timeline, TimelineEntry};
use crate::trace::Event;
use crate::verdict::Verdict;

#[derive(Default)]
pub(super) struct Marks {
    /// Clicks and faults.
    commands: Vec<Mark>,
    /// How many trace entries have been searched for `commands`.
    read: usize,
    /// The violations that the verdict has at the latest simulated moment.
    breaches: Vec<Mark>,
    /// Both kinds of marks, sorted.
    pub(super) all: Arc<[Mark]>,
}

impl Marks {
    pub(super) fn update(&mut self, timeline: &Timeline, verdict: &Verdict) {
        let entries = timeline.known_entries();
        if entries.len() < self.read {
            // A command has removed the known future.
            *self = Self::default();
        }
        let is_latest = timeline.moment() == timeline.known();
        if self.read == entries.len() && !is_latest {
            return;
        }
        for TimelineEntry { entry, .. } in &entries[self.read..] {
            let kind = match &entry.event {
                event if event.is_command() => MarkKind::Fault,
                Event::Program { program, event: program::Event::Sensor { sensor, .. } }
                    if timeline.system().has_button(program, sensor) =>
                {
                    MarkKind::Click
                }
                _ => continue,
            };
            self.commands.push(Mark { at: entry.at, kind });
        }
        self.read = entries.len();
        if is_latest {
            let entries = verdict.breaches.iter().filter_map(|breach| breach.entries.last());
            let breaches = entries.map(|entry| Mark { at: entry.at, kind: MarkKind::Breach });
            self.breaches = breaches.collect();
        }
        let mut all: Vec<_> = self.commands.iter().chain(&self.breaches).copied().collect();
        all.sort_unstable();
        all.dedup();
        self.all = all.into();
    }
}
