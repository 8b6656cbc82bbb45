//! Lets a test play a script against real mosquitto processes. [`RealMosquitto`] runs a system in
//! real time, with free ports and a temporary folder, and ends it when it is dropped. The
//! environment variable `TWINBOARD_MOSQUITTO` names the executable.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::run::player::{ScriptTarget, WaitFor};
use crate::system::{Command, System};
use crate::world::live::data::Data;
use crate::world::live::{self, Options};
use crate::world::{RunningWorld, Snapshot};

pub(crate) struct RealMosquitto {
    /// `None` only while this value is dropped.
    world: Option<RunningWorld>,
    started: Instant,
    _data: TempDir,
}

impl RealMosquitto {
    /// Starts `system`, whose brokers must already be set to the engine mosquitto.
    pub(crate) fn start(system: System) -> Self {
        let data = tempfile::tempdir().expect("a folder");
        let options = Options {
            data: Data::new(Some(data.path()), "test").expect("a root is given"),
            auto_ports: true,
            offset: time::UtcOffset::UTC,
            program_path: concat!(env!("CARGO_MANIFEST_DIR"), "/tests/as-mosquitto.sh").into(),
            changed: Box::new(|| {}),
            entries: None,
        };
        let world = live::start(system, options).expect("threads");
        Self { world: Some(world), started: Instant::now(), _data: data }
    }

    fn world(&self) -> &RunningWorld {
        self.world.as_ref().expect("it runs")
    }
}

impl ScriptTarget for RealMosquitto {
    type Error = Infallible;

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn send(&mut self, command: Command) -> Result<(), Infallible> {
        self.world().commands.send(command).expect("it runs");
        Ok(())
    }

    fn next_snapshot(
        &mut self,
        within: Duration,
        wait_for: WaitFor,
    ) -> Result<Option<Arc<Snapshot>>, Infallible> {
        let end = Instant::now() + within;
        let mut snapshots = std::iter::from_fn(|| self.world().snapshots.recv_deadline(end).ok());
        Ok(if wait_for == WaitFor::End { snapshots.last() } else { snapshots.next() })
    }

    fn timeout_error(&self) -> Infallible {
        panic!("a command was not carried out in time")
    }
}

impl Drop for RealMosquitto {
    fn drop(&mut self) {
        if let Some(world) = self.world.take() {
            world.end();
        }
    }
}
