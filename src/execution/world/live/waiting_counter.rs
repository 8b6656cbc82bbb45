//! Lets a counter that counts by itself wait until its [tallies](crate::world::tallies) have
//! subscribed.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use twinboard_messaging::program::{Input, Output, Program, ProgramState};

use crate::world::tallies::{LONGEST_WAIT, LOOK_EVERY};

/// The state of a tally. The channel closes when its process ends.
pub(super) type TallyState = watch::Receiver<Arc<ProgramState>>;

/// A counter that learns of its first connection only when its tallies are ready.
#[derive(Clone)]
pub(super) struct WaitingCounter {
    counter: Box<dyn Program>,
    /// The tallies for which it still waits.
    tallies: Vec<TallyState>,
    held: Option<HeldConnection>,
}

#[derive(Clone, Copy)]
struct HeldConnection {
    session_present: bool,
    since: Duration,
    next_look: Duration,
}

impl WaitingCounter {
    /// Returns the program unchanged if it has no reason to wait.
    pub(super) fn wrap(counter: Box<dyn Program>, tallies: Vec<TallyState>) -> Box<dyn Program> {
        if tallies.is_empty() || !counts_by_itself(counter.clone()) {
            return counter;
        }
        Box::new(Self { counter, tallies, held: None })
    }
}

fn counts_by_itself(mut counter: Box<dyn Program>) -> bool {
    counter.handle(Duration::ZERO, Input::Connected { session_present: false });
    counter.deadline().is_some()
}

impl Program for WaitingCounter {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        if let Input::Connected { session_present } = input {
            self.held = Some(HeldConnection { session_present, since: now, next_look: now });
        } else {
            if matches!(input, Input::Disconnected { .. }) {
                self.held = None;
            }
            outputs = self.counter.handle(now, input);
        }
        let Some(held) = self.held.take() else { return outputs };
        self.tallies.retain(|tally| {
            let is_running = tally.has_changed().is_ok();
            is_running && !tally.borrow().shown.subscribed && now < held.since + LONGEST_WAIT
        });
        if self.tallies.is_empty() {
            let connected = Input::Connected { session_present: held.session_present };
            outputs.extend(self.counter.handle(now, connected));
        } else {
            self.held = Some(HeldConnection { next_look: now + LOOK_EVERY, ..held });
        }
        outputs
    }

    fn deadline(&self) -> Option<Duration> {
        self.held.map(|held| held.next_look).or_else(|| self.counter.deadline())
    }

    fn state(&self) -> &ProgramState {
        self.counter.state()
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::program::Setup;
    use twinboard_messaging::program::count::COUNTER;

    use super::*;

    /// Runs the counter until this second, and returns how many numbers it publishes meanwhile.
    fn run_until(counter: &mut dyn Program, second: u64) -> usize {
        let mut published = 0;
        while let Some(due) = counter.deadline().filter(|due| due.as_secs() < second) {
            published += counter.handle(due, Input::Time).len();
        }
        published
    }

    #[test]
    fn a_counter_waits_for_its_tally_but_not_for_ever() {
        for (subscribes, second) in [(true, 2), (false, 60)] {
            let setup = Setup::parse(&COUNTER, "sensor", "rate = 10\nlimit = 5").expect("valid");
            let (tally, state) = watch::channel(Arc::<ProgramState>::default());
            let mut counter = WaitingCounter::wrap(setup.start(0, None), vec![state]);
            counter.handle(Duration::ZERO, Input::Connected { session_present: false });
            assert_eq!(run_until(&mut *counter, 1), 0);
            tally.send_modify(|state| Arc::make_mut(state).shown.subscribed = subscribes);
            assert_eq!(run_until(&mut *counter, second), 5);
        }
    }
}
