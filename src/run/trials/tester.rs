//! Plays the trials, one phase after the other.

use std::collections::VecDeque;
use std::time::Duration;

use super::Trial;
use super::judge::{Judge, Round};
use super::outcome::{Grade, Outcome, Problem};
use super::plan::{self, Goal, LEARNING_TIME, Phase, Steps};
use super::profile::{Profile, Style};
use super::subject::{Seen, Subject};
use crate::cable::CableCommand;
use crate::conf::scenario::StepAction;
use crate::mqtt::QoS;
use crate::text::counted;
use crate::world::Snapshot;

/// A supervisor starts a program again after this time.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// A program that has run for longer is not suspected of ending by itself.
const MAX_LIFETIME: Duration = Duration::from_mins(2);
/// A goal must hold for this time: the packets and the state of the broker are reported one after the other.
const STEADY_TIME: Duration = Duration::from_millis(500);

/// What the caller of [`Tester::next`] must do.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Next {
    Send(StepAction),
    /// Ask again after a new snapshot, and at least ten times a second.
    Wait,
    Done,
}

#[derive(Debug, Clone)]
pub(crate) struct Tester {
    pub subject: Subject,
    /// Whether the program is started again when it ends.
    is_supervised: bool,
    phases: VecDeque<Phase>,
    /// When the first of these phases began, and since when its goal holds.
    since: Option<Duration>,
    reached: Option<Duration>,
    /// The value of `commands_done` when the world has carried out the last step.
    awaited_commands: u64,
    profile: Option<Profile>,
    /// The trial that is played.
    trial: Option<Trial>,
    round: Round,
    /// The longest time that it has needed to come back; none if it has not come back yet.
    slowest: Option<Duration>,
    /// Why no trial could be played.
    pub failure: Option<String>,
    pub outcomes: Vec<Outcome>,
}

impl Tester {
    /// Those trials are left out that need a program, if the subject is none.
    pub(crate) fn new(
        subject: Subject,
        trials: impl IntoIterator<Item = Trial>,
        is_supervised: bool,
    ) -> Self {
        let trials = trials
            .into_iter()
            .filter(|trial| subject.program().is_some() || !trial.needs_program());
        let learning = [Phase::Until(Goal::Started), Phase::Pause(LEARNING_TIME), Phase::Learn];
        Self {
            phases: learning.into_iter().chain(trials.map(Phase::Prepare)).collect(),
            subject,
            is_supervised,
            since: None,
            reached: None,
            awaited_commands: 0,
            profile: None,
            trial: None,
            round: Round::default(),
            slowest: None,
            failure: None,
            outcomes: Vec::new(),
        }
    }

    /// What the client does, in a sentence; none until that is known.
    pub(crate) fn introduction(&self) -> Option<String> {
        self.profile.as_ref().map(Profile::to_string)
    }

    pub(crate) fn is_done(&self) -> bool {
        self.phases.is_empty()
    }

    pub(crate) fn count(&self, grade: Grade) -> usize {
        self.outcomes.iter().filter(|outcome| outcome.grade == grade).count()
    }

    /// How many trials have failed, or else how many have passed: "3 of 8 trials, 1 warning".
    pub(crate) fn summary(&self) -> String {
        let [skipped, ok, warnings, undecided, failed] =
            [Grade::Skipped, Grade::Ok, Grade::Warning, Grade::Undecided, Grade::Failed]
                .map(|grade| self.count(grade));
        let played = counted(self.outcomes.len() - skipped, "trial");
        let parts = [
            Some(format!("{} of {played}", if failed > 0 { failed } else { ok + warnings })),
            (warnings > 0).then(|| counted(warnings, "warning")),
            (undecided > 0).then(|| format!("{undecided} not decided")),
            (skipped > 0).then(|| format!("{skipped} skipped")),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    /// What happens now, and for how long at most.
    pub(crate) fn progress(&self, now: Duration) -> String {
        let what = self
            .trial
            .map_or_else(|| "learning what it does".to_owned(), |trial| trial.to_string());
        let Some(Phase::Until(goal)) = self.phases.front() else { return what };
        let left = (self.since.unwrap_or(now) + self.limit(*goal)).saturating_sub(now);
        format!("{what}: waiting until {}, at most {} s", goal.words(), left.as_secs())
    }

    /// The steps that end all failures of a test, and start its program again.
    pub(crate) fn repairs(&self) -> impl Iterator<Item = StepAction> {
        let steps = Steps(&self.subject);
        [steps.cable(CableCommand::Mend), steps.broker(StepAction::Start)]
            .into_iter()
            .chain(steps.program(StepAction::Start))
    }

    /// `now` is in the time of the snapshots.
    pub(crate) fn next(&mut self, snapshot: &Snapshot, now: Duration) -> Next {
        if snapshot.commands_done < self.awaited_commands {
            return Next::Wait;
        }
        let subject = self.subject.clone();
        let seen = Seen { subject: &subject, snapshot };
        let next = match seen.exit().zip(Steps(&subject).program(StepAction::Start)) {
            Some((exit, start))
                if self.is_supervised && !self.is_done() && now >= exit.at + RESTART_DELAY =>
            {
                Next::Send(start)
            }
            _ => self.advance(seen, now),
        };
        if matches!(next, Next::Send(_)) {
            self.awaited_commands = snapshot.commands_done + 1;
        }
        next
    }

    fn advance(&mut self, seen: Seen<'_>, now: Duration) -> Next {
        while let Some(phase) = self.phases.pop_front() {
            let since = *self.since.get_or_insert(now);
            let is_over = match phase {
                Phase::Pause(time) => now >= since + time,
                Phase::Until(goal) => self.await_goal(goal, seen, since, now),
                _ => true,
            };
            if !is_over {
                self.phases.push_front(phase);
                return Next::Wait;
            }
            (self.since, self.reached) = (None, None);
            match phase {
                Phase::Do(step) => return Next::Send(step),
                Phase::Pause(_) | Phase::Until(_) => {}
                Phase::Mark => self.round.failed = now,
                Phase::Repaired => self.round.repaired = now,
                Phase::Learn => self.learn(seen, now),
                Phase::Prepare(trial) => self.prepare(trial, seen),
                Phase::Begin(trial) => self.begin(trial, seen, now),
                Phase::Inspect => self.inspect(seen),
                Phase::Judge(trial) => self.conclude(trial, seen),
                Phase::Compare(outcome) => self.compare(outcome, seen),
            }
        }
        Next::Done
    }

    fn limit(&self, goal: Goal) -> Duration {
        let slowest = self.slowest.or(self.has_given_up().then_some(Duration::ZERO));
        goal.limit(&self.subject, self.profile.as_ref(), slowest)
    }

    /// Whether it has stayed away after it had lost a connection.
    fn has_given_up(&self) -> bool {
        let later = self.outcomes.iter().filter(|own| own.trial != Trial::LateBroker);
        later
            .flat_map(|own| &own.problems)
            .any(|own| matches!(own, Problem::NotBack(_) | Problem::Ended(_)))
    }

    fn judge<'a>(&'a self, seen: Seen<'a>) -> Option<Judge<'a>> {
        Some(Judge {
            seen,
            profile: self.profile.as_ref()?,
            round: &self.round,
            is_supervised: self.is_supervised,
        })
    }

    /// Whether the wait for a goal is over: it is reached, it cannot be reached any more, or its time has run out.
    fn await_goal(&mut self, goal: Goal, seen: Seen<'_>, since: Duration, now: Duration) -> bool {
        let is_back = seen.connected_after(self.round.failed).is_some();
        let judge = self.judge(seen);
        let holds = match goal {
            Goal::Started => seen.clients().next().is_some(),
            // A client that has noticed nothing has no reason to come back.
            Goal::Back => {
                is_back
                    && self
                        .profile
                        .as_ref()
                        .is_none_or(|own| seen.connected().count() >= own.connections)
                    || self.round.problems.iter().any(|own| matches!(own, Problem::NotNoticed(_)))
            }
            Goal::Settled => {
                !is_back || judge.is_some_and(|judge| judge.omissions(self.trial).is_empty())
            }
            Goal::Noticed => seen.attempts() > self.round.attempts,
            Goal::Gone => {
                !seen.is_connected() && judge.is_some_and(|judge| judge.stale_status().is_none())
            }
        };
        self.reached = self.reached.or(Some(now)).filter(|_| holds);
        if goal == Goal::Noticed {
            self.round.noticed = self.reached.map(|at| at.saturating_sub(self.round.failed));
        }
        let starts_again = self.is_supervised && seen.start_error().is_none();
        let has_ended = goal != Goal::Gone && !seen.runs() && !starts_again;
        let is_late = !holds && now >= since + self.limit(goal);
        if is_late {
            self.round.waited = self.limit(goal);
            self.round
                .problems
                .extend((goal == Goal::Noticed).then_some(Problem::NotNoticed(self.round.waited)));
        }
        if goal == Goal::Started && (is_late || has_ended) && !holds {
            self.phases.retain(|phase| matches!(phase, Phase::Learn));
        }
        has_ended || is_late || self.reached.is_some_and(|at| now >= at + STEADY_TIME)
    }

    fn learn(&mut self, seen: Seen<'_>, now: Duration) {
        let profile = Profile::learn(seen, now, self.is_supervised);
        let exit = seen.conduct().and_then(|conduct| conduct.exits.last());
        self.failure = match (&profile, exit) {
            (None, Some(exit)) => Some(format!("It did not connect, and {}", exit.how)),
            (None, None) => Some(seen.start_error().map_or_else(
                || format!("It did not connect within {} s", self.round.waited.as_secs()),
                str::to_owned,
            )),
            (Some(_), _) => seen
                .exit()
                .filter(|exit| !exit.is_success && !self.is_supervised)
                .map(|exit| format!("Before any failure, it {}", exit.how)),
        };
        self.profile = profile.filter(|_| self.failure.is_none());
        if self.failure.is_some() {
            self.phases.clear();
        }
    }

    fn insert(&mut self, phases: impl IntoIterator<Item = Phase>) {
        self.phases = phases.into_iter().chain(std::mem::take(&mut self.phases)).collect();
    }

    /// Whether a trial can begin.
    fn is_ready(&self, trial: Trial, seen: Seen<'_>) -> bool {
        let stays =
            self.profile.as_ref().is_some_and(|profile| profile.style == Style::StaysConnected);
        trial == Trial::LateBroker
            || if stays { seen.is_connected() } else { seen.runs() || self.is_supervised }
    }

    fn prepare(&mut self, trial: Trial, seen: Seen<'_>) {
        let Some(profile) = &self.profile else { return };
        let foregone = plan::too_long(trial, profile).map(Problem::Undecided);
        let foregone = foregone.or((trial == Trial::Silence && profile.keep_alive().is_zero())
            .then_some(Problem::NoKeepAlive));
        if let Some(why) = plan::why_not(trial, profile) {
            return self.outcomes.push(Outcome::skipped(trial, why));
        } else if let Some(problem) = foregone {
            return self.outcomes.push(Outcome::new(trial, None, vec![problem], &self.outcomes));
        }
        let is_broken = self.subject.program().is_some() && self.round.needs_restart;
        let recovery =
            (is_broken || !self.is_ready(trial, seen)).then(|| Steps(&self.subject).recovery());
        (self.trial, self.round) = (Some(trial), Round::default());
        self.insert(recovery.into_iter().flatten().chain([Phase::Begin(trial)]));
    }

    fn begin(&mut self, trial: Trial, seen: Seen<'_>, now: Duration) {
        self.profile.iter_mut().for_each(|profile| profile.refresh(seen));
        let Some(profile) = &self.profile else { return };
        if !self.is_ready(trial, seen) {
            let problem =
                Problem::Undecided("it was not connected when the trial was to begin".to_owned());
            return self.outcomes.push(Outcome::new(trial, None, vec![problem], &self.outcomes));
        }
        let (attempts, received, online) =
            (seen.attempts(), seen.received(), Judge::online_payload(seen, profile));
        self.round = Round { began: now, attempts, received, online, ..Round::default() };
        let phases = Steps(&self.subject).of(trial, profile);
        self.insert(phases.into_iter().chain([Phase::Judge(trial)]));
    }

    /// A message with QoS 0 has no acknowledgement. So a reset must show that the client's network loop has survived it.
    fn inspect(&mut self, seen: Seen<'_>) {
        if let Some(harm) = self.judge(seen).and_then(|judge| judge.harm()) {
            self.round.problems.push(harm);
        } else if seen.subscriptions().values().any(|qos| *qos == QoS::AtMostOnce) {
            self.round.is_probed = true;
            if self.slowest.is_some() || !self.has_given_up() {
                let reset = Phase::Do(Steps(&self.subject).cable(CableCommand::Reset));
                self.insert([
                    Phase::Mark,
                    reset,
                    Phase::Until(Goal::Back),
                    Phase::Until(Goal::Settled),
                ]);
            }
        }
    }

    fn conclude(&mut self, trial: Trial, seen: Seen<'_>) {
        if self.round.is_probed && seen.connected_after(self.round.failed).is_none() {
            self.round.problems.push(match self.slowest {
                Some(_) => Problem::BadPayload(
                    "no longer reconnects, so its network loop has ended".to_owned(),
                ),
                None => Problem::Undecided(
                    "QoS 0 has no acknowledgement, and it does not reconnect after a reset"
                        .to_owned(),
                ),
            });
        }
        let Some(judge) = self.judge(seen) else { return };
        let (fact, problems) = judge.verdict(trial);
        let is_return = matches!(trial, Trial::Reset | Trial::Restart | Trial::EmptyDisk);
        self.slowest = self.slowest.max(judge.back_after().filter(|_| is_return));
        self.round.needs_restart = problems.iter().any(Problem::needs_restart);
        let is_first_end =
            problems.iter().any(|own| matches!(own, Problem::Ended(_) | Problem::BadPayload(_)))
                && !self.has_given_up();
        let outcome = Outcome::new(trial, fact, problems, &self.outcomes);
        // Some programs send a few messages and end. That may have happened during the trial by chance.
        match seen
            .lifetime()
            .filter(|time| is_first_end && *time <= MAX_LIFETIME)
            .zip(Steps(&self.subject).program(StepAction::Start))
        {
            Some((time, start)) => self.insert([
                Phase::Do(start),
                Phase::Pause(time + plan::OUTAGE),
                Phase::Compare(outcome),
            ]),
            None => self.outcomes.push(outcome),
        }
    }

    fn compare(&mut self, outcome: Outcome, seen: Seen<'_>) {
        match self.profile.as_mut().filter(|_| seen.lifetime().is_some()) {
            Some(profile) => {
                profile.style = Style::RunsOnce;
                self.outcomes
                    .push(Outcome::skipped(outcome.trial, "it also ends if nothing fails"));
            }
            None => self.outcomes.push(outcome),
        }
    }
}
