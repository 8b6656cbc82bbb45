//! Lets a script be played in a simulated world, where nothing happens by itself. Each wait becomes
//! a jump: the world is simulated up to the time of the next snapshot that matters.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::command::Command;

use super::{Answer, ScriptTarget, WaitFor};
use crate::world::sim::World;
use crate::world::snapshot::Snapshot;

/// The shortest time between two snapshots of a simulated world.
pub const SNAPSHOT_EVERY: Duration = Duration::from_millis(16);

/// A world whose time passes only in [`VirtualTime::run_until`].
pub trait VirtualTime {
    fn now(&self) -> Duration;
    /// When something happens next; none if nothing will.
    fn next_at(&self) -> Option<Duration>;
    /// See [`ScriptTarget::end_reason`].
    fn end_reason(&self) -> Option<String> {
        None
    }
    /// Carries out a command at once.
    fn execute(&mut self, command: Command);
    /// Simulates everything up to this time.
    fn run_until(&mut self, until: Duration);
    /// The current state, as scripts see it.
    fn snapshot(&mut self) -> Snapshot;
    /// Whether a script must look at a snapshot after its command, for example to see a refusal.
    fn script_needs_snapshot(&self) -> bool {
        true
    }
}

impl VirtualTime for World {
    fn now(&self) -> Duration {
        World::now(self)
    }

    fn next_at(&self) -> Option<Duration> {
        World::next_at(self)
    }

    fn execute(&mut self, command: Command) {
        World::execute(self, command);
    }

    fn run_until(&mut self, until: Duration) {
        World::run_until(self, until);
    }

    fn snapshot(&mut self) -> Snapshot {
        World::snapshot(self)
    }
}

impl<T: VirtualTime> ScriptTarget for T {
    type Error = Infallible;

    fn now(&self) -> Duration {
        VirtualTime::now(self)
    }

    fn send(&mut self, command: Command) -> Result<(), Infallible> {
        self.execute(command);
        Ok(())
    }

    fn next_snapshot(
        &mut self,
        within: Duration,
        wait_for: WaitFor,
    ) -> Result<Option<Arc<Snapshot>>, Infallible> {
        let now = VirtualTime::now(self);
        let wait = match wait_for {
            WaitFor::Command => SNAPSHOT_EVERY,
            WaitFor::Change => {
                // Snapshots have a fixed distance. Those before the next event would be equal to
                // the last one.
                let quiet = self.next_at().map_or(within, |at| at.saturating_sub(now).min(within));
                let snapshots = quiet.as_nanos().div_ceil(SNAPSHOT_EVERY.as_nanos()).max(1);
                SNAPSHOT_EVERY * u32::try_from(snapshots).unwrap_or(u32::MAX)
            }
            WaitFor::End => within,
        };
        if within > Duration::ZERO {
            self.run_until(now + wait.min(within));
        }
        Ok(Some(Arc::new(self.snapshot())))
    }

    fn await_command(&mut self, needs_snapshot: bool) -> Result<Answer, Infallible> {
        self.run_until(VirtualTime::now(self) + SNAPSHOT_EVERY);
        if needs_snapshot || self.script_needs_snapshot() {
            return Ok(Answer::Snapshot(Some(Arc::new(self.snapshot()))));
        }
        Ok(Answer::Done)
    }

    fn end_reason(&self) -> Option<String> {
        VirtualTime::end_reason(self)
    }

    fn timeout_error(&self) -> Infallible {
        unreachable!("a simulated world carries out each command at once")
    }
}
