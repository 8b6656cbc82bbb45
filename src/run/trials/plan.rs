//! The steps and the waits of each trial, and how long a wait may take.

use std::time::Duration;

use super::Trial;
use super::outcome::Outcome;
use super::profile::{Profile, Style};
use super::subject::Subject;
use crate::cable::CableCommand;
use crate::conf::scenario::{PrivateStep, StepAction, StepTarget};
use crate::mqtt::Filter;

/// How long a client is watched before the first trial.
pub(super) const LEARNING_TIME: Duration = Duration::from_secs(6);
/// How long a cable stays cut, or a broker down.
pub(super) const OUTAGE: Duration = Duration::from_secs(3);
/// A client has this time beyond what its keep-alive and its back-off explain.
const PATIENCE: Duration = Duration::from_secs(15);
/// A client may pause for a minute between its attempts to connect.
const LONGEST_PAUSE: Duration = Duration::from_mins(1);
/// No wait for a client is longer.
const MAX_WAIT: Duration = Duration::from_mins(5);
/// Bad payloads are sent for so many subscriptions.
const MAX_FILTERS: usize = 4;

#[derive(Debug, Clone)]
pub(super) enum Phase {
    Do(StepAction),
    Pause(Duration),
    /// Notes that the failure has begun. Only a later connection counts as a return.
    Mark,
    /// Notes that the failure is over.
    Repaired,
    Until(Goal),
    Learn,
    /// Restarts the client if the last trial has left it broken.
    Prepare(Trial),
    Begin(Trial),
    /// Looks at the effect of the bad payloads.
    Inspect,
    Judge(Trial),
    /// Looks whether a program that has ended during a trial has also ended without a failure.
    Compare(Outcome),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    /// It has connected at all.
    Started,
    /// It has a new connection.
    Back,
    /// It does all that it did before the failure.
    Settled,
    /// It has tried to connect through a silent cable.
    Noticed,
    /// It has no connection, and its status says so.
    Gone,
}

impl Goal {
    /// What is awaited, after "waits until".
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Started => "it connects",
            Self::Back => "it connects again",
            Self::Settled => "it subscribes and publishes as before",
            Self::Noticed => "it notices that",
            Self::Gone => "its status says that it is gone",
        }
    }

    /// `slowest` is the longest time that the client has needed to come back; none if that is not known yet.
    pub(super) fn limit(
        self,
        subject: &Subject,
        profile: Option<&Profile>,
        slowest: Option<Duration>,
    ) -> Duration {
        let Some(profile) = profile else {
            // Somebody may have to set up the device first.
            return if subject.program().is_some() { 4 * PATIENCE } else { MAX_WAIT };
        };
        let back_off = PATIENCE + slowest.map_or(LONGEST_PAUSE, |time| 2 * time);
        match self {
            // A client that only publishes may learn of the end of its connection with its next ping.
            Self::Started | Self::Back => (back_off
                .max(profile.keep_alive().max(PATIENCE) + PATIENCE)
                + 2 * profile.start_time)
                .min(MAX_WAIT),
            Self::Settled => {
                LEARNING_TIME
                    + OUTAGE
                    + profile.rhythm.as_ref().map_or(Duration::ZERO, |own| 3 * own.period)
            }
            // It sends a ping after one keep-alive, and waits as long for the answer.
            Self::Noticed => (2 * profile.keep_alive() + back_off).min(MAX_WAIT + PATIENCE),
            Self::Gone => {
                OUTAGE
                    + profile
                        .will()
                        .map_or(Duration::ZERO, |will| Duration::from_secs(will.delay_s.into()))
            }
        }
    }
}

/// Why a trial does not apply to a client.
pub(super) fn why_not(trial: Trial, profile: &Profile) -> Option<&'static str> {
    Some(match (trial, profile.style) {
        (Trial::LateBroker, _) => return None,
        (_, Style::RunsOnce) => "it does not keep running",
        (Trial::Silence | Trial::Payloads | Trial::Kill | Trial::Stop, Style::ComesAndGoes) => {
            "it does not stay connected"
        }
        // The program would be killed, and its will would hide a mistake in how it ends.
        (Trial::Stop, _) if cfg!(windows) => "Windows has no signal that asks a program to end",
        (Trial::Payloads, _) if topics(profile).is_empty() => "it subscribes to nothing",
        (Trial::Kill | Trial::Stop, _) if profile.will().is_none() => {
            "it has no will, so it has no status that can be checked"
        }
        _ => return None,
    })
}

/// The wait that makes a trial too long, in words.
pub(super) fn too_long(trial: Trial, profile: &Profile) -> Option<String> {
    let delay = profile.will().map_or(0, |will| will.delay_s);
    match trial {
        Trial::Silence if 2 * profile.keep_alive() > MAX_WAIT => Some(format!(
            "it may need {} s to notice that; test it with a shorter keep-alive",
            2 * profile.keep_alive().as_secs()
        )),
        Trial::Kill | Trial::Stop if u64::from(delay) > MAX_WAIT.as_secs() => {
            Some(format!("its will is delayed by {delay} s"))
        }
        _ => None,
    }
}

/// The steps that act on one subject.
pub(super) struct Steps<'a>(pub &'a Subject);

impl Steps<'_> {
    pub(super) fn program(&self, step: fn(StepTarget) -> StepAction) -> Option<StepAction> {
        self.0.program().map(|name| step(StepTarget::Program(name.to_string())))
    }

    pub(super) fn broker(&self, step: fn(StepTarget) -> StepAction) -> StepAction {
        step(StepTarget::Broker(self.0.board.to_string()))
    }

    pub(super) fn cable(&self, command: CableCommand) -> StepAction {
        StepAction::Cable { cable: self.0.cable().to_owned(), command }
    }

    /// Gives the client a new process, if it is a program, and waits until it is connected.
    pub(super) fn recovery(&self) -> Vec<Phase> {
        let [kill, start] =
            [StepAction::Kill, StepAction::Start].map(|step| self.program(step).map(Phase::Do));
        let phases = [kill, Some(Phase::Mark), start].into_iter().flatten();
        phases.chain([Goal::Back, Goal::Settled].map(Phase::Until)).collect()
    }

    pub(super) fn of(&self, trial: Trial, profile: &Profile) -> Vec<Phase> {
        use Phase::{Do, Mark, Pause, Until};
        let program = |step| self.program(step).map(Do);
        let (stop, start) = (Do(self.broker(StepAction::Stop)), Do(self.broker(StepAction::Start)));
        let mend = Do(self.cable(CableCommand::Mend));
        let mut phases = match trial {
            Trial::LateBroker => {
                let down =
                    [program(StepAction::Kill), Some(stop), Some(Mark), program(StepAction::Start)];
                let up = [Pause(OUTAGE + 2 * profile.start_time.min(PATIENCE)), start];
                down.into_iter().flatten().chain(up).collect()
            }
            Trial::Reset => vec![Do(self.cable(CableCommand::cut())), Mark, Pause(OUTAGE), mend],
            Trial::Restart => vec![stop, Mark, Pause(OUTAGE), start],
            Trial::EmptyDisk => {
                let erase = Do(PrivateStep::EraseDisk(self.0.board.to_string()).into());
                vec![stop, Mark, erase, Pause(OUTAGE), start]
            }
            Trial::Silence => {
                vec![Do(self.cable(CableCommand::cut_silently())), Mark, Until(Goal::Noticed), mend]
            }
            Trial::Payloads => {
                let lines = topics(profile).into_iter().flat_map(|topic| {
                    ["-n", "-m '{\"'"].map(|payload| self.publish(&topic, payload))
                });
                return [Mark]
                    .into_iter()
                    .chain(lines.map(Do))
                    .chain([Pause(OUTAGE), Phase::Inspect])
                    .collect();
            }
            Trial::Kill | Trial::Stop => {
                let end =
                    program(if trial == Trial::Kill { StepAction::Kill } else { StepAction::Stop });
                return [Mark].into_iter().chain(end).chain([Until(Goal::Gone)]).collect();
            }
        };
        phases.extend([Phase::Repaired, Until(Goal::Back), Until(Goal::Settled)]);
        phases
    }

    fn publish(&self, topic: &str, payload: &str) -> StepAction {
        let [board, topic] =
            [self.0.board.as_str(), topic].map(|word| shlex::try_quote(word).unwrap_or_default());
        PrivateStep::Console(format!("mosquitto_pub -h {board} -q 1 -t {topic} {payload}")).into()
    }
}

/// A topic for each of its first subscriptions.
fn topics(profile: &Profile) -> Vec<String> {
    let topic = |filter: &Filter| {
        let levels =
            filter.levels().map(|level| if matches!(level, "+" | "#") { "test" } else { level });
        levels.collect::<Vec<_>>().join("/")
    };
    profile
        .subscriptions
        .keys()
        .map(topic)
        .filter(|topic| !topic.starts_with('$'))
        .take(MAX_FILTERS)
        .collect()
}
