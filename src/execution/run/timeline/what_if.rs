//! Answers *What if*: what each failure of a broker, a balancer or a bridge would lose at the present
//! moment of a timeline. Each call simulates only one failure, so that the work can be abandoned.

use twinboard_configuration::conf::scenario::StepTarget;
use twinboard_configuration::experiment::Failure;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::run_control::FailureOutcome;

use super::Timeline;
use crate::verdict::Counts;

pub(super) struct WhatIf {
    failures: Vec<Failure>,
    /// One for each failure that has been simulated so far.
    pub(super) outcomes: Vec<FailureOutcome>,
    /// The counts at the end of the run without any failure.
    baseline: Counts,
}

impl WhatIf {
    pub(super) fn new(timeline: &Timeline) -> Self {
        let mut failures = Failure::all(timeline.system());
        failures.retain(|failure| !matches!(failure, Failure::Kill(StepTarget::Program(_))));
        Self { failures, outcomes: Vec::new(), baseline: timeline.conclusion().0.counts }
    }

    /// Simulates the next failure. Returns false if none is left.
    pub(super) fn try_next(&mut self, timeline: &Timeline) -> bool {
        let Some(failure) = self.failures.get(self.outcomes.len()) else { return false };
        let lost = |counts: &Counts| counts.lost + counts.lost_on_the_way;
        let doubled = |counts: &Counts| counts.doubled + counts.repeats;
        let command = to_command(&failure.steps()[0]);
        let counts = timeline.verdict_after(command.clone(), Failure::TIME).counts;
        self.outcomes.push(FailureOutcome {
            failure: failure.to_string(),
            command,
            lost: lost(&counts).saturating_sub(lost(&self.baseline)),
            doubled: doubled(&counts).saturating_sub(doubled(&self.baseline)),
        });
        true
    }
}
