//! Tells how many messages a worker has received and never processed. Its broker has delivered
//! them, so they are neither lost nor queued.

use twinboard_configuration::system::NodeName;

use crate::world::snapshot::Snapshot;

impl Snapshot {
    /// The messages that still waited in this program when it was stopped or killed, summed over
    /// its processes since the last fresh start.
    pub fn unprocessed(&self, program: &NodeName) -> u64 {
        self.lab.totals.unprocessed.get(program).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use twinboard_configuration::system::{Action, Command};

    use super::*;
    use crate::world::fixtures::{SimLab, pair_with_slow_worker};

    #[test]
    fn each_job_is_processed_or_told_as_unprocessed() {
        let mut folder = pair_with_slow_worker();
        let scenario = folder.files.get_mut("scenario.toml").expect("a scenario");
        *scenario = scenario.replace("rate = 10", "rate = 0");
        let mut lab = SimLab::of(&folder);
        let worker = NodeName::new("worker");
        let mut processed = 0;
        for end in [Action::Stop, Action::Kill] {
            lab.execute(Command::Publish { program: NodeName::new("sensor"), count: 200 });
            let snapshot = lab.act("worker", end).act("worker", end).snapshot();
            let (_, view) = snapshot.program(&worker).expect("the worker");
            processed += view.state.shown.number("received").expect("a tally");
            lab.act("worker", Action::Start).wait(Duration::from_secs(1));
        }
        let snapshot = lab.execute(Command::Judge).snapshot();
        assert_eq!(snapshot.unprocessed(&worker), 400 - processed);
        let sentence = format!("`worker` received {} messages that it never", 400 - processed);
        assert!(snapshot.verdict.notes_text().contains(&sentence));
        assert_eq!(lab.execute(Command::FreshStart).snapshot().unprocessed(&worker), 0);
    }
}
