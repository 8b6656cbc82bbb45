//! The decisions of a load balancer in front of several brokers: which broker gets the next client,
//! and which broker loses its connections after failed health checks.
//!
//! This file uses no sockets and no clock. The caller, live or simulated, runs the checks, reports
//! their results to a [`Selection`], and connects each new client in the order that it gets back.
//!
//! ```text
//! check of a broker ---> Selection::checked ---> Change (a sentence; whether its connections end)
//! new client ----------> Selection::order -----> the brokers to try, one after the other
//! ```

use std::time::Duration;

use crate::defect::{self, Defect};

/// A broker that fails this many checks in a row is unhealthy. Its connections are then ended, so
/// that its clients reconnect, if it was unreachable in all these checks or another broker is
/// healthy.
const MAX_FAILURES: u32 = 3;

/// The client id of a check begins with this. Windows and traces leave these clients out.
pub const CHECK_CLIENT: &str = "balancer_check_";

/// The result of a health check, in which the balancer publishes a message and expects it back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Check {
    Passed {
        took: Duration,
    },
    /// The broker accepts connections, but the message did not come back.
    NoAnswer(String),
    /// No connection could be made, for this reason.
    Unreachable(String),
}

/// What the checks of a broker have found.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Health {
    /// Failed checks in a row.
    failures: u32,
    /// Checks in a row in which the broker was unreachable.
    unreachable: u32,
    /// The time and the result of the last check; `None` before the first check.
    pub last: Option<(Duration, Check)>,
}

impl Health {
    /// Whether the broker is healthy, and so gets new clients.
    #[must_use]
    pub fn is_well(&self) -> bool {
        self.failures < MAX_FAILURES
    }
}

/// A broker has become unhealthy or unreachable, or is healthy again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// What happens now, as the rest of a sentence that begins with the name of the broker.
    pub text: &'static str,
    /// Whether its connections must be ended.
    pub ends_connections: bool,
}

/// The brokers behind a balancer, by their indexes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selection {
    /// Whether the brokers take turns. If not, the first healthy one gets all clients.
    round_robin: bool,
    /// With `round_robin`: the position among the healthy brokers of the one whose turn is next.
    turn: usize,
    health: Vec<Health>,
}

impl Selection {
    #[must_use]
    pub fn new(brokers: usize, round_robin: bool) -> Self {
        Self { round_robin, turn: 0, health: vec![Health::default(); brokers] }
    }

    /// The health of each broker, by its index.
    #[must_use]
    pub fn health(&self) -> &[Health] {
        &self.health
    }

    /// Records the result of a check. Returns `None` if there is no change to report.
    pub fn checked(&mut self, broker: usize, at: Duration, check: Check) -> Option<Change> {
        let mut others = self.health.iter().enumerate().filter(|(other, _)| *other != broker);
        let is_other_healthy = others.any(|(_, health)| health.is_well());
        let health = self.health.get_mut(broker)?;
        let was_well = health.is_well();
        match &check {
            Check::Passed { .. } => {
                health.failures = 0;
                health.unreachable = 0;
            }
            Check::NoAnswer(_) => {
                health.failures += 1;
                health.unreachable = 0;
            }
            Check::Unreachable(_) => {
                health.failures += 1;
                health.unreachable += 1;
            }
        }
        health.last = Some((at, check));
        let change = |text, ends_connections| Some(Change { text, ends_connections });
        match (was_well, health.is_well()) {
            _ if health.unreachable == MAX_FAILURES => {
                change("cannot be reached: its clients must connect again", true)
            }
            (true, false) if is_other_healthy => {
                change("does not pass messages on: its clients must connect again", true)
            }
            (true, false) => change("does not pass messages on", false),
            (false, true) => change("is well again and gets new clients", false),
            _ => None,
        }
    }

    /// The brokers to try for a new client. Those that could not be reached come last: they may be back.
    pub fn order(&mut self) -> Vec<usize> {
        if defect::is_planted(Defect::BalancerKeepsDead) {
            return vec![0];
        }
        let (well, others): (Vec<_>, Vec<_>) =
            (0..self.health.len()).partition(|broker| self.health[*broker].is_well());
        let mut order = well;
        if self.round_robin && !order.is_empty() {
            let turn = self.turn % order.len();
            order.rotate_left(turn);
            self.turn = turn + 1;
        }
        order.extend(others.into_iter().filter(|broker| self.health[*broker].unreachable > 0));
        order
    }

    /// The broker that gets the next client, if it accepts the connection.
    #[must_use]
    pub fn first(&self) -> Option<usize> {
        self.clone().order().first().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSED: Check = Check::Passed { took: Duration::ZERO };

    fn unreachable() -> Check {
        Check::Unreachable("refused".to_owned())
    }

    fn no_answer() -> Check {
        Check::NoAnswer("no answer".to_owned())
    }

    /// Records checks of the first of three brokers. Returns whether the last one ends its connections, and
    /// the order for the next client.
    fn after(checks: &[Check]) -> (Option<bool>, Vec<usize>) {
        let mut selection = Selection::new(3, false);
        let mut change = None;
        for check in checks {
            change = selection.checked(0, Duration::ZERO, check.clone());
        }
        (change.map(|change| change.ends_connections), selection.order())
    }

    #[test]
    fn three_failures_in_a_row_make_a_broker_unhealthy() {
        assert_eq!(after(&[]), (None, vec![0, 1, 2]));
        assert_eq!(after(&[unreachable(), unreachable()]), (None, vec![0, 1, 2]));
        assert_eq!(after(&[unreachable(), unreachable(), PASSED, unreachable()]).1, [0, 1, 2]);
        assert_eq!(
            after(&[unreachable(), unreachable(), unreachable()]),
            (Some(true), vec![1, 2, 0])
        );
        assert_eq!(after(&[no_answer(), no_answer(), no_answer()]), (Some(true), vec![1, 2]));
        assert_eq!(after(&[unreachable(), no_answer(), unreachable()]).0, Some(true));
        let mut single_broker = Selection::new(1, false);
        let mut check = || single_broker.checked(0, Duration::ZERO, no_answer());
        assert_eq!(
            [check(), check(), check()].map(|change| change.map(|change| change.ends_connections)),
            [None, None, Some(false)]
        );
    }

    #[test]
    fn a_broker_that_is_well_again_gets_the_next_client() {
        let all = [unreachable(), unreachable(), unreachable(), unreachable(), PASSED];
        assert_eq!(after(&all[..4]), (None, vec![1, 2, 0]));
        assert_eq!(after(&all), (Some(false), vec![0, 1, 2]));
    }

    #[test]
    fn clients_are_given_to_the_brokers_in_turn() {
        let mut selection = Selection::new(3, true);
        let firsts = |selection: &mut Selection| [(); 4].map(|()| selection.order()[0]);
        assert_eq!(firsts(&mut selection), [0, 1, 2, 0]);
        for _ in 0..3 {
            selection.checked(1, Duration::ZERO, no_answer());
        }
        assert_eq!(firsts(&mut selection), [2, 0, 2, 0]);
        assert_eq!(selection.first(), Some(2));
    }
}
