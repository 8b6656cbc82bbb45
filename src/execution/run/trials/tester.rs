//! The interface through which `twinboard test` and the Lab run the test of a client. The caller
//! passes each snapshot to [`Tester::next`], and carries out the steps that it gets back.
//!
//! The test itself is in the [`Player`]. That is a future, so that each trial reads from top to
//! bottom. It needs no runtime: the tester sends it a [`Look`] at the world, polls it once, and
//! collects its [`Update`]s.

use std::fmt;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Waker};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, unbounded};
use twinboard_messaging::text::brief;

use super::player::{Look, Player, Update};
use super::{Plan, Results, Step, Trial};
use crate::world::Snapshot;

/// What the caller of [`Tester::next`] must do.
#[derive(Debug, Clone, PartialEq)]
pub enum Next {
    Send(Step),
    /// Ask again after a new snapshot, or after [`Tester::TICK`].
    Wait,
    Done,
}

pub struct Tester {
    pub plan: Plan,
    pub results: Results,
    /// The mutex is never locked. It only keeps the public window types that hold a tester `Sync`.
    player: Mutex<Pin<Box<dyn Future<Output = ()> + Send>>>,
    looks: Sender<Look>,
    updates: Receiver<Update>,
    /// The number of the first trace entry that the player has not seen.
    next_entry: u64,
    /// The step that the world carries out, and its `commands_done` before that.
    step: Option<(Step, u64)>,
    trial: Option<Trial>,
    /// What the player waits for, and until when.
    wait: Option<(&'static str, Duration)>,
}

impl fmt::Debug for Tester {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tester").field("results", &self.results).finish_non_exhaustive()
    }
}

impl Tester {
    pub const TICK: Duration = Duration::from_millis(100);

    pub fn new(plan: Plan) -> Self {
        let (looks, from_tester) = unbounded();
        let (to_tester, updates) = unbounded();
        let player = Player::new(plan.clone(), from_tester, to_tester);
        Self {
            plan,
            results: Results::default(),
            player: Mutex::new(Box::pin(player.play())),
            looks,
            updates,
            next_entry: 0,
            step: None,
            trial: None,
            wait: None,
        }
    }

    pub fn is_done(&self) -> bool {
        self.results.is_done
    }

    /// What happens now, and for how long at most.
    pub fn progress(&self, now: Duration) -> String {
        let what = self
            .trial
            .map_or_else(|| "learning what it does".to_owned(), |trial| trial.to_string());
        let Some((goal, end)) = self.wait else { return what };
        format!("{what}: waiting until {goal}, at most {} s", end.saturating_sub(now).as_secs())
    }

    /// The steps that end all failures of a test, and start its program again.
    pub fn repairs(&self) -> impl Iterator<Item = Step> {
        let mut steps = Vec::new();
        if self.trial.is_some() {
            steps.extend([Step::Mend, Step::StartBroker]);
            if self.plan.subject.program().is_some() {
                steps.push(Step::StartProgram);
            }
        }
        steps.into_iter()
    }

    /// Notes that the present trial gets no result.
    #[cfg(feature = "live")]
    pub fn interrupt(&mut self) {
        let Some(trial) = self.trial else { return };
        let wait = self.wait.map_or_default(|(goal, _)| format!(", while waiting until {goal}"));
        let text = format!("interrupted{wait}");
        self.results.outcomes.push(super::Outcome::new(trial, super::Grade::Undecided, &text));
    }

    /// Advances the test to this snapshot. `now` is on the clock of the snapshots.
    pub fn next(&mut self, snapshot: &Snapshot, now: Duration) -> Next {
        let done = self.step.take_if(|(_, before)| snapshot.commands_done > *before);
        if self.step.is_some() {
            return Next::Wait;
        }
        if let Some((step, _)) = done
            && let Some(why) = &snapshot.last_error
        {
            match step {
                Step::StartProgram => self.results.failure = Some(why.clone()),
                _ => self.results.error = Some(format!("Twinboard could not {step}: {why}")),
            }
            self.results.is_done = true;
            return Next::Done;
        }
        let entries = snapshot.entries.since(self.next_entry).cloned().collect();
        self.next_entry = snapshot.entries.last_number() + 1;
        let program = self.plan.subject.program().and_then(|name| snapshot.lab.command(name));
        let next = self.advance(Look { entries, now, program: program.cloned() });
        if let Next::Send(step) = &next {
            self.step = Some((step.clone(), snapshot.commands_done));
        }
        next
    }

    /// Lets the player run until it needs another look. The last step must have been carried out.
    pub(super) fn advance(&mut self, look: Look) -> Next {
        if self.is_done() || self.looks.send(look).is_err() {
            return Next::Done;
        }
        let player = self.player.get_mut().expect("it is never locked");
        self.results.is_done =
            player.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        for update in self.updates.try_iter() {
            match update {
                Update::Step(step) => return Next::Send(step),
                Update::Trial(trial) => {
                    self.trial = Some(trial);
                    self.wait = None;
                }
                Update::Wait(goal, end) => self.wait = Some((goal, end)),
                Update::Sentence(text) => self.results.introduction.push(brief(text)),
                Update::Topics(line) => self.results.introduction.push(format!("    {line}")),
                Update::Outcome(outcome) => self.results.outcomes.push(outcome),
                Update::Unchecked(what) => self.results.unchecked.push(what),
                Update::Failure(why) => self.results.failure = Some(why),
                Update::Gaps => self.results.has_gaps = true,
            }
        }
        if self.is_done() { Next::Done } else { Next::Wait }
    }
}
