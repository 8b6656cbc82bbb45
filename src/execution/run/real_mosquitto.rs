//! Lets a test play a script against real mosquitto processes. [`RealMosquitto`] runs a system in
//! real time, with free ports and a temporary folder, and ends it when it is dropped. The
//! environment variable `TWINBOARD_MOSQUITTO` names the executable.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, unbounded};
use tempfile::TempDir;
use twinboard_configuration::system::{CableName, Command, System};

use crate::run::player::{COMMAND_TIMEOUT, ScriptTarget, WaitFor};
use crate::trace::{Entry, Event};
use crate::world::live::data::Data;
use crate::world::live::{self, Options, PortChoice};
use crate::world::{RunningWorld, Snapshot};

pub(crate) struct RealMosquitto {
    /// `None` only while this value is dropped.
    world: Option<RunningWorld>,
    /// The cable of each PUBLISH, and the number of its entry in the trace.
    publishes: Receiver<(CableName, u64)>,
    /// Snapshots that do not have this entry yet are skipped.
    awaited_entry: u64,
    started: Instant,
    _data: TempDir,
}

impl RealMosquitto {
    /// Starts `system`, whose brokers must already be set to the engine mosquitto.
    pub(crate) fn start(system: System) -> Self {
        let data = tempfile::tempdir().expect("a folder");
        let (sender, publishes) = unbounded();
        let on_entry = move |entry: &Arc<Entry>| {
            if let Event::Packet(packet) = &entry.event
                && packet.message().is_some()
            {
                let publish = (packet.connection.cable.clone(), entry.number);
                sender.send(publish).expect("the world ends first");
            }
        };
        let state = Data::new(Some(data.path()), "test").expect("a root is given");
        let options = Options {
            ports: PortChoice::Free,
            entries: Some(Box::new(on_entry)),
            ..Options::new(
                state,
                crate::testing::in_repository("tests/as-mosquitto.sh"),
                time::UtcOffset::UTC,
            )
        };
        let world = live::start(system, options).expect("threads");
        let started = Instant::now();
        Self { world: Some(world), publishes, awaited_entry: 0, started, _data: data }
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

    /// A command to publish returns only when its first packet is in the trace. Scripts for
    /// simulated time rely on that.
    fn send(&mut self, command: Command) -> Result<(), Infallible> {
        self.publishes.try_iter().for_each(drop);
        self.world().requests.send(command.clone().into()).expect("it runs");
        if let Command::Message { program, .. } | Command::Publish { program, .. } = command {
            let end = Instant::now() + COMMAND_TIMEOUT;
            let mut publishes = std::iter::from_fn(|| self.publishes.recv_deadline(end).ok());
            let first = publishes.find(|(cable, _)| cable.as_str() == program.as_str());
            (_, self.awaited_entry) = first.expect("the program publishes");
        }
        Ok(())
    }

    fn next_snapshot(
        &mut self,
        within: Duration,
        wait_for: WaitFor,
    ) -> Result<Option<Arc<Snapshot>>, Infallible> {
        let end = Instant::now() + within;
        let mut snapshots = std::iter::from_fn(|| self.world().snapshots.recv_deadline(end).ok())
            .filter(|snapshot| snapshot.entries.last_number() >= self.awaited_entry);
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
