//! What the clients of the console have printed in a run, and what has become of their messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::text::{counted, visible};
use crate::verdict::journey::HopState;
use crate::world::Snapshot;
use crate::world::console::Printed;

/// What was passed on already.
#[derive(Debug, Default)]
pub(in crate::cli) struct ConsoleOutput {
    /// By the number of a command: how many lines of its output.
    lines: BTreeMap<u64, u64>,
    /// The commands whose messages are told.
    outcomes: BTreeSet<u64>,
}

impl ConsoleOutput {
    /// The new lines, each with the name of its client. A message is told once: when it has come to rest, or `is_last`.
    pub(in crate::cli) fn news(&mut self, snapshot: &Snapshot, is_last: bool) -> Vec<String> {
        let mut news = Vec::new();
        let follower = std::cell::LazyCell::new(|| snapshot.follower());
        for run in &snapshot.lab.console {
            let mut add = |text: &str| news.push(format!("{}: {}", run.name, visible(text)));
            let known = self
                .lines
                .insert(run.number, run.dropped + run.output.len() as u64)
                .unwrap_or_default();
            if run.dropped > known {
                add(&format!("({} not shown)", counted(run.dropped - known, "line")));
            }
            let new = run
                .output
                .iter()
                .skip(usize::try_from(known.saturating_sub(run.dropped)).unwrap_or_default());
            for (_, Printed::Message { text, .. } | Printed::Remark(text) | Printed::Error(text)) in
                new
            {
                add(text);
            }
            let is_at_rest = || {
                let journey = run.journey(&follower).filter(|_| run.has_ended());
                journey.is_some_and(|journey| {
                    journey.hops.iter().all(|hop| hop.state != HopState::InFlight)
                })
            };
            if !self.outcomes.contains(&run.number) && (is_last || is_at_rest()) {
                self.outcomes.insert(run.number);
                run.outcome(&follower).iter().for_each(|text| add(text));
            }
        }
        news
    }
}
