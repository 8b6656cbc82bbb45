//! Finds the new output of the console in each snapshot, to be printed among a script's steps.
//!
//! A snapshot has the latest output of all commands, such as `mosquitto_sub -t '#'`, so this file
//! remembers what was printed before. For a command that publishes, it also reports the *outcome*:
//! what has become of the message.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_execution::verdict::journey::HopState;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::console::Printed;
use twinboard_messaging::text::{counted, visible};

/// What has been reported so far.
#[derive(Debug, Default)]
pub(in crate::cli) struct ConsoleOutput {
    /// How many lines of output each command has had, by the number of the command.
    lines: BTreeMap<u64, u64>,
    /// The numbers of the commands whose outcome has been reported.
    outcomes: BTreeSet<u64>,
}

impl ConsoleOutput {
    /// The new lines, each with the name of its client. An outcome is reported once: when
    /// the message is no longer in flight, or in the last snapshot of the run (`is_last`).
    pub(in crate::cli) fn news(&mut self, snapshot: &Snapshot, is_last: bool) -> Vec<String> {
        let mut news = Vec::new();
        let follower = std::cell::LazyCell::new(|| snapshot.follower());
        for run in &snapshot.lab.console {
            let mut add = |text: &str| news.push(format!("{}: {}", run.name, visible(text)));
            // `run.output` lacks the oldest `run.dropped` lines.
            let total = run.dropped + run.output.len() as u64;
            let reported = self.lines.insert(run.number, total).unwrap_or_default();
            if run.dropped > reported {
                add(&format!("({} not shown)", counted(run.dropped - reported, "line")));
            }
            let first_new =
                usize::try_from(reported.saturating_sub(run.dropped)).unwrap_or_default();
            for (_, line) in run.output.iter().skip(first_new) {
                let (Printed::Message { text, .. } | Printed::Remark(text) | Printed::Error(text)) =
                    line;
                add(text);
            }
            let is_at_rest = || {
                let Some(journey) = run.journey(&follower) else { return false };
                run.has_ended() && journey.hops.iter().all(|hop| hop.state != HopState::InFlight)
            };
            if !self.outcomes.contains(&run.number) && (is_last || is_at_rest()) {
                self.outcomes.insert(run.number);
                run.outcome(&follower).iter().for_each(|text| add(text));
            }
        }
        news
    }
}
