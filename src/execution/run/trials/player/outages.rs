//! The trials of `twinboard test` in which the client cannot reach its broker for a while: the
//! broker is down or refuses it, or the network is cut or silent.
//!
//! Each of them causes the failure, keeps it up until the client has tried to connect, repairs it,
//! waits for the client to come back, and compares its behaviour with that from before. A *reading*
//! is a message that the client publishes regularly.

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
/// A client that still makes more attempts per second after [`QUICK_TIME`] hardly pauses.
const MAX_PACE: u64 = 5;

/// A failure, until its repair.
struct Outage {
    time: Range<Duration>,
    /// When the client first tried to connect in it, counted from its beginning.
    tried_after: Option<Duration>,
    attempts: u64,
    /// Whether its attempts have not slowed down.
    retries_quickly: bool,
}

impl Outage {
    fn length(&self) -> Duration {
        self.time.end.saturating_sub(self.time.start)
    }
}

impl Player {
    /// Plays one of these trials, from the failure to the comparison.
    pub(super) async fn play_outage(&mut self, trial: Trial) -> Findings {
        // The retained states that the message of `--send` has set must survive the outage.
        let states = self.changed_states();
        let processes_before = self.log.processes.len();
        let outage = self.cause_outage(trial).await;
        let repaired = outage.time.end;
        let subscribes_before = self.log.subscribes;
        self.send(if trial.stops_broker() { Step::StartBroker } else { Step::Mend }).await;
        let back_at = self.await_connection(repaired, self.time_to_come_back(trial, &outage)).await;
        // A client that never tried to connect has met the failure only if it lost a connection.
        let was_connected = trial != Trial::LateBroker
            && (self.profile.stays_connected() || self.profile.was_dropped);
        let needs_attempt = !was_connected || trial == Trial::Refusal && back_at.is_some();
        if needs_attempt
            && outage.tried_after.is_none()
            && !self.cannot_see_attempts(trial)
            && !self.has_ended()
        {
            return Findings::problem(Problem::NoAttempt(outage.length()));
        }
        let Some(back_at) = back_at else { return self.stayed_away(trial, &outage) };
        let pause = back_at.saturating_sub(repaired);
        let mut problems = self.faults_during(trial, &outage).await;
        if self.profile.style != Style::RunsOnce {
            let differences = self.settle(&outage.time).await;
            self.note_greeting(back_at, subscribes_before);
            if processes_before == self.log.processes.len() {
                let of_states = self.judge_states(states).problems;
                problems.extend(of_states.into_iter().filter(Problem::outlasts_trial));
            }
            problems.extend(self.problems_after_recovery(trial, &outage.time, differences).await);
        }
        // Later trials derive their time limits from the client's longest pause.
        if trial.is_outage() {
            self.longest_pause = self.longest_pause.max(Some(pause));
            // On a silent link, the time to the first attempt is the keep-alive, and not a pause.
            if trial != Trial::Silence {
                self.longest_pause = self.longest_pause.max(outage.tried_after);
            }
        }
        let (what, time) = match (trial, outage.tried_after) {
            (Trial::Silence, Some(time)) => ("noticed", time),
            (Trial::LateBroker, _) => ("connected", pause),
            _ => ("back", pause),
        };
        Findings { success: Some(format!("{what} after {:.1} s", time.as_secs_f32())), problems }
    }

    /// How long the client may take to connect after the repair. If it has been trying, its
    /// back-off may have grown to the length of the outage. If it has not, it has had its time
    /// already.
    fn time_to_come_back(&self, trial: Trial, outage: &Outage) -> Duration {
        match (trial, outage.tried_after) {
            (Trial::Refusal, Some(_)) => self.usual_time_to_connect() + outage.length(),
            (_, Some(_)) => self.time_to_connect() + outage.length(),
            (Trial::Silence, None) => self.usual_time_to_connect(),
            (_, None) if self.cannot_see_attempts(trial) => {
                self.time_to_connect() + outage.length()
            }
            (_, None) => SHORT_SLACK,
        }
    }

    /// Whether the attempts to connect cannot be seen during this trial.
    fn cannot_see_attempts(&self, trial: Trial) -> bool {
        trial.stops_broker() && !self.plan.sees_closed_ports
    }

    /// Whether this is the first outage of the plan. Only that one lasts long enough to include a
    /// reading and a delayed will.
    fn is_first_outage(&self, trial: Trial) -> bool {
        self.plan.trials.iter().find(|planned| planned.is_outage()) == Some(&trial)
    }

    /// Causes the failure of a trial. Returns when it has lasted long enough, and the client has
    /// tried to connect, has ended or has run out of time.
    async fn cause_outage(&mut self, trial: Trial) -> Outage {
        let mut length =
            if self.is_first_outage(trial) { self.await_reading().await } else { OUTAGE };
        let attempts = move |player: &Self| {
            if trial == Trial::Refusal { player.log.refusals } else { player.log.attempts }
        };
        let began = self.now;
        let attempts_before = attempts(self);
        let mut limit = self.time_to_connect();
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
        if self.cannot_see_attempts(trial) {
            // The outage must be so long that an attempt very likely falls into it.
            length += self.longest_pause.unwrap_or(2 * OUTAGE) + 2 * self.profile.start_time;
        } else {
            let has_tried = |player: &Self| attempts(player) > attempts_before;
            if self.until_network_thread_acts("it tries to connect", limit, has_tried).await {
                tried_after = Some(self.now.saturating_sub(began));
            }
        }
        let retries_quickly =
            trial == Trial::Reset && tried_after.is_some() && self.keeps_retrying_quickly().await;
        self.pause("the outage is over", (began + length).saturating_sub(self.now)).await;
        Outage {
            time: began..self.now,
            tried_after,
            attempts: attempts(self).saturating_sub(attempts_before),
            retries_quickly,
        }
    }

    /// Whether the client's attempts to connect stay faster than [`MAX_PACE`] in two measurements.
    async fn keeps_retrying_quickly(&mut self) -> bool {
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

    /// Waits until the client's slowest reading is nearly due. Returns the length of an outage that
    /// includes this reading, and the delay of the will unless that is too long.
    async fn await_reading(&mut self) -> Duration {
        let slowest = self.profile.rhythms.iter().max_by_key(|(_, rhythm)| rhythm.period);
        // The outage begins this long before the reading, and ends as long after it.
        let mut lead = OUTAGE / 2;
        if let Some((&index, &rhythm)) = slowest {
            lead += rhythm.longest.saturating_sub(rhythm.period);
            let due = self.log.series[index].last() + rhythm.period;
            self.pause("its next reading is due", due.saturating_sub(self.now + lead)).await;
        }
        let mut will_delay = self.profile.will_delay();
        if will_delay > GOOD_MINUTE.max(self.plan.patience) {
            will_delay = Duration::ZERO;
        }
        (2 * lead).max(will_delay + GREETING)
    }

    /// Stops the broker. For `late-broker`, it then starts the program anew.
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

    /// The findings for a client that has not connected after the repair.
    fn stayed_away(&self, trial: Trial, outage: &Outage) -> Findings {
        let how = self.how_it_ended();
        let waited = self.now.saturating_sub(outage.time.start);
        let exit_success = if self.has_ended() { self.log.exit_success() } else { None };
        let problem = match (exit_success, trial, self.profile.style) {
            (Some(true), _, Style::RunsOnce) => Problem::FalseSuccess,
            (Some(false), _, Style::RunsOnce) => {
                return Findings::success(format!("it reports the failure: it {how}"));
            }
            (Some(_), Trial::LateBroker, _) => Problem::EndedWithoutBroker(how),
            (Some(_), ..) => Problem::Ended(how),
            (None, Trial::LateBroker, _) => Problem::NoFirstConnection(waited),
            (None, ..) => Problem::NotBack(waited),
        };
        let was_refused = trial == Trial::Refusal && outage.attempts > 0;
        Findings::problem(if was_refused { Problem::GaveUp(Box::new(problem)) } else { problem })
    }

    /// What was wrong with the client's attempts to connect during the outage.
    async fn faults_during(&mut self, trial: Trial, outage: &Outage) -> Vec<Problem> {
        let attempts = outage.attempts;
        let within = outage.length();
        let connections = self.profile.connections.len().max(1) as u64;
        let most = u64::from(MAX_ATTEMPTS_PER_SECOND) * within.max(OUTAGE).as_secs() * connections;
        match trial {
            Trial::Reset if attempts > most => vec![Problem::NoPause { attempts, within }],
            Trial::Reset if outage.retries_quickly => {
                vec![Problem::ShortPause { attempts, within }]
            }
            Trial::Silence if attempts == 0 => vec![Problem::NotNoticed {
                within,
                relies_on_tcp: self.publishes_within_keep_alive().await,
                has_pinged: self.log.last_ping.is_some(),
            }],
            _ => Vec::new(),
        }
    }

    /// Whether the client publishes so often that it need not ping. A short test has had no time to
    /// learn that, and watches the client now.
    async fn publishes_within_keep_alive(&mut self) -> bool {
        let keep_alive = self.profile.keep_alive();
        if self.profile.periods().any(|period| period < keep_alive) {
            return true;
        } else if self.plan.is_thorough {
            return false;
        }
        let since = self.now + GREETING;
        let limit = GREETING + keep_alive.min(GOOD_MINUTE.max(self.plan.patience));
        self.wait_until("it has shown whether it publishes regularly", limit, |player| {
            player.log.series.iter().any(|series| series.last() > since)
        })
        .await
    }

    /// What is wrong with a client that is back. `problems` are its lasting differences.
    pub(super) async fn problems_after_recovery(
        &mut self,
        trial: Trial,
        failure: &Range<Duration>,
        mut problems: Vec<Problem>,
    ) -> Vec<Problem> {
        let judge = self.judge(failure);
        let is_as_before = problems.is_empty();
        problems.retain(|problem| !judge.is_backlog(problem));
        if is_as_before && self.is_first_outage(trial) {
            problems.extend(judge.dropped_readings());
        }
        if trial == Trial::Reset {
            problems.extend(judge.missed_meanwhile());
        }
        problems.extend(self.growth());
        if is_as_before {
            self.calm.push(judge.recovered_at()..self.now);
        }
        let may_still_answer = problems.iter().all(|problem| {
            !problem.is_failure() || matches!(problem, Problem::StoppedPublishing(_))
        });
        if may_still_answer {
            problems.extend(self.check_answers().await);
        }
        if self.has_ended() {
            return vec![Problem::Ended(self.how_it_ended())];
        }
        self.confirm_silent_topics(&mut problems, failure).await;
        problems
    }
}
