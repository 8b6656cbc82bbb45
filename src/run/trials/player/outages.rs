//! The trials in which the client cannot reach its broker for a while.

use std::ops::Range;
use std::time::Duration;

use super::waits::{GOOD_MINUTE, SHORT_SLACK};
use super::{Findings, Player};
use crate::run::trials::problem::Problem;
use crate::run::trials::profile::Style;
use crate::run::trials::series::GREETING;
use crate::run::trials::{Step, Trial};
use crate::world::reading::conduct::MAX_ATTEMPTS_PER_SECOND;

/// No outage is shorter.
const OUTAGE: Duration = Duration::from_secs(3);
/// A back-off may begin with quick attempts, but it has slowed down after this time.
const QUICK_TIME: Duration = Duration::from_millis(500);
/// With more attempts in a second after that, a client makes hardly any pause.
const MAX_PACE: u64 = 5;

/// A failure, until its repair.
struct Outage {
    time: Range<Duration>,
    /// When the client first tried to connect in it, counted from its beginning.
    tried_after: Option<Duration>,
    attempts: u64,
    /// Whether its attempts have not slowed down.
    is_hasty: bool,
}

impl Outage {
    fn length(&self) -> Duration {
        self.time.end.saturating_sub(self.time.start)
    }
}

impl Player {
    pub(super) async fn play_outage(&mut self, trial: Trial) -> Findings {
        let (states, processes) = (self.changed_states(), self.log.processes.len());
        let outage = self.fail(trial).await;
        let (repaired, subscribes) = (outage.time.end, self.log.subscribes);
        self.send(if trial.stops_broker() { Step::StartBroker } else { Step::Mend }).await;
        let limit = match (trial, outage.tried_after) {
            (Trial::Refusal, Some(_)) => self.usual_time_to_connect() + outage.length(),
            (_, Some(_)) => self.time_to_connect() + outage.length(),
            (Trial::Silence, None) => self.usual_time_to_connect(),
            (_, None) if self.is_blind(trial) => self.time_to_connect() + outage.length(),
            (_, None) => SHORT_SLACK,
        };
        let back = self.await_connection(repaired, limit).await;
        // Only the end of a connection reaches a client that does not try to connect.
        let was_connected =
            trial != Trial::LateBroker && (self.profile.stays() || self.profile.was_dropped);
        let is_missed = !was_connected || trial == Trial::Refusal && back.is_some();
        if is_missed && outage.tried_after.is_none() && !self.is_blind(trial) && !self.has_ended() {
            return (None, vec![Problem::NoAttempt(outage.length())]);
        }
        let Some(back) = back else { return self.stayed_away(trial, &outage) };
        let pause = back.saturating_sub(repaired);
        let mut problems = self.faults_during(trial, &outage);
        if self.profile.style != Style::RunsOnce {
            let differences = self.settle(&outage.time).await;
            self.note_greeting(back, subscribes);
            if processes == self.log.processes.len() {
                problems.extend(self.judge_states(states).1.into_iter().filter(Problem::lasts));
            }
            problems.extend(self.recovery(trial, &outage.time, differences).await);
        }
        if trial.is_outage() {
            let first = outage.tried_after.filter(|_| trial != Trial::Silence);
            self.longest_pause = self.longest_pause.max(first).max(Some(pause));
        }
        let (what, time) = match (trial, outage.tried_after) {
            (Trial::Silence, Some(time)) => ("noticed", time),
            (Trial::LateBroker, _) => ("connected", pause),
            _ => ("back", pause),
        };
        (Some(format!("{what} after {:.1} s", time.as_secs_f32())), problems)
    }

    /// Whether the attempts to connect cannot be seen during this trial.
    fn is_blind(&self, trial: Trial) -> bool {
        trial.stops_broker() && !self.plan.sees_closed_ports
    }

    /// Whether this is the one outage that waits for a reading and for a delayed will.
    fn is_first_outage(&self, trial: Trial) -> bool {
        self.plan.trials.iter().find(|own| own.is_outage()) == Some(&trial)
    }

    /// Returns when the failure has lasted long enough, and the client has tried to connect or has ended.
    async fn fail(&mut self, trial: Trial) -> Outage {
        let mut length =
            if self.is_first_outage(trial) { self.await_reading().await } else { OUTAGE };
        let count = move |own: &Self| {
            if trial == Trial::Refusal { own.log.refusals } else { own.log.attempts }
        };
        let (began, before, mut limit) = (self.now, count(self), self.time_to_connect());
        match trial {
            Trial::Reset => self.send(Step::Cut).await,
            Trial::Refusal => self.send(Step::Refuse).await,
            Trial::Silence => {
                // By then, the broker has given up the connection and has published the will.
                length = length.max(self.profile.keep_alive() * 3 / 2 + GREETING);
                limit = self.profile.time_to_notice() + self.usual_time_to_connect();
                self.send(Step::Silence).await;
            }
            _ => self.stop_broker(trial).await,
        }
        let mut tried_after = None;
        if self.is_blind(trial) {
            length += self.longest_pause.unwrap_or(2 * OUTAGE) + 2 * self.profile.start_time;
        } else if self
            .until_network_thread_acts("it tries to connect", limit, |player| {
                count(player) > before
            })
            .await
        {
            tried_after = Some(self.now.saturating_sub(began));
        }
        let is_hasty =
            trial == Trial::Reset && tried_after.is_some() && self.keeps_hurrying().await;
        self.pause("the outage is over", (began + length).saturating_sub(self.now)).await;
        Outage {
            time: began..self.now,
            tried_after,
            attempts: count(self).saturating_sub(before),
            is_hasty,
        }
    }

    /// Whether the attempts after its first ones follow each other quickly, for a second and then for some more.
    async fn keeps_hurrying(&mut self) -> bool {
        const GOAL: &str = "it has shown its pause between two attempts";
        self.pause(GOAL, QUICK_TIME).await;
        let connections = self.profile.connections.len().max(1) as u64;
        for time in [GREETING, OUTAGE] {
            let before = self.log.attempts;
            self.pause(GOAL, time).await;
            if self.log.attempts.saturating_sub(before) <= MAX_PACE * connections * time.as_secs() {
                return false;
            }
        }
        true
    }

    /// Waits until its slowest reading is nearly due. Returns the length of an outage that includes it.
    async fn await_reading(&mut self) -> Duration {
        let slowest = self.profile.rhythms.iter().max_by_key(|(_, rhythm)| rhythm.period);
        let mut lead = OUTAGE / 2;
        if let Some((&index, &rhythm)) = slowest {
            lead += rhythm.longest.saturating_sub(rhythm.period);
            let due = self.log.series[index].last() + rhythm.period;
            self.pause("its next reading is due", due.saturating_sub(self.now + lead)).await;
        }
        let will = Some(self.profile.will_delay())
            .filter(|own| *own <= GOOD_MINUTE.max(self.plan.patience));
        (2 * lead).max(will.unwrap_or_default() + GREETING)
    }

    async fn stop_broker(&mut self, trial: Trial) {
        let is_late = trial == Trial::LateBroker;
        if is_late {
            self.kill().await;
        }
        self.send(Step::StopBroker).await;
        // An old session would hide that a program subscribes before it has a connection.
        if trial == Trial::EmptyDisk || is_late && !self.plan.is_in_lab {
            self.send(Step::EraseDisk).await;
        }
        if self.plan.sees_closed_ports {
            self.send(Step::WatchClosedPorts).await;
        }
        if is_late {
            self.send(Step::StartProgram).await;
        }
    }

    fn stayed_away(&self, trial: Trial, outage: &Outage) -> Findings {
        let (how, waited) = (self.how_it_ended(), self.now.saturating_sub(outage.time.start));
        let problem =
            match (self.log.exit().filter(|_| self.has_ended()), trial, self.profile.style) {
                (Some(true), _, Style::RunsOnce) => Problem::FalseSuccess,
                (Some(false), _, Style::RunsOnce) => {
                    return (Some(format!("it reports the failure: it {how}")), Vec::new());
                }
                (Some(_), Trial::LateBroker, _) => Problem::EndedWithoutBroker(how),
                (Some(_), ..) => Problem::Ended(how),
                (None, Trial::LateBroker, _) => Problem::NoFirstConnection(waited),
                (None, ..) => Problem::NotBack(waited),
            };
        let was_refused = trial == Trial::Refusal && outage.attempts > 0;
        (None, vec![if was_refused { Problem::GaveUp(Box::new(problem)) } else { problem }])
    }

    fn faults_during(&self, trial: Trial, outage: &Outage) -> Vec<Problem> {
        let (attempts, within) = (outage.attempts, outage.length());
        let connections = self.profile.connections.len().max(1) as u64;
        let most = u64::from(MAX_ATTEMPTS_PER_SECOND) * within.max(OUTAGE).as_secs() * connections;
        let relies_on_tcp = self.profile.periods().any(|period| period < self.profile.keep_alive());
        match trial {
            Trial::Reset if attempts > most => vec![Problem::NoPause { attempts, within }],
            Trial::Reset if outage.is_hasty => vec![Problem::ShortPause { attempts, within }],
            Trial::Silence if attempts == 0 => vec![Problem::NotNoticed {
                within,
                relies_on_tcp,
                has_pinged: self.log.last_ping.is_some(),
            }],
            _ => Vec::new(),
        }
    }

    /// What is wrong with a client that is back. `problems` are its lasting differences.
    async fn recovery(
        &mut self,
        trial: Trial,
        failure: &Range<Duration>,
        mut problems: Vec<Problem>,
    ) -> Vec<Problem> {
        let judge = self.judge(failure);
        let calm = problems.is_empty().then(|| judge.recovered()..self.now);
        let counts_readings = calm.is_some() && self.is_first_outage(trial);
        problems.retain(|problem| !judge.is_backlog(problem));
        problems.extend(judge.dropped_readings().filter(|_| counts_readings));
        problems.extend(judge.missed_meanwhile().filter(|_| trial == Trial::Reset));
        problems.extend(self.growth());
        self.calm.extend(calm);
        if problems
            .iter()
            .all(|own| !own.is_failure() || matches!(own, Problem::StoppedPublishing(_)))
        {
            problems.extend(self.check_answers().await);
        }
        if self.has_ended() {
            return vec![Problem::Ended(self.how_it_ended())];
        }
        self.confirm(&mut problems, failure).await;
        problems
    }
}
