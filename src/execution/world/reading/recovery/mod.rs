//! Finds out where each state of a sensor came from after a start of the system, a board or a node.
//! A program has no disk, so a state was at a broker or at another program, or it is a default.
//!
//! A [`Recovery`] collects this over the snapshots that follow the start, because a bridge may bring
//! a state seconds later, and a sensor that measures soon has a newer one. It has no words.

mod packets;
mod starts;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use self::packets::Arrivals;
pub(crate) use self::starts::Starts;
pub use self::starts::{is_start, is_started_by, last_start};
use twinboard_configuration::system::{NodeName, System};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::{Origin, SensorName, SensorState};

use crate::trace::{Endpoint, Entry};
use crate::world::Snapshot;

/// States come back for this long after a start, because a bridge may wait 30 seconds before it
/// connects.
pub const RECONNECT_TIME: Duration = Duration::from_secs(35);
/// The search for restored messages ends after this many entries of the trace.
pub const MAX_ENTRIES: usize = 20_000;

/// Where a state was at the moment of a start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// This broker has started, too, and has read the message from its disk.
    Disk(Endpoint, KeptAs),
    /// This broker had the message without reading it from a disk at this start.
    Broker(Endpoint, KeptAs),
    /// This client has published the state after the start.
    Publisher(Endpoint),
    Default,
    /// The program has kept running.
    Memory,
    /// The sensor was clicked or has measured since.
    Changed,
    /// The program has no state.
    Missing,
    /// The trace does not show the message with the state.
    Untraced,
}

/// How a broker has kept a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeptAs {
    Retained,
    QueuedForProgram,
    QueuedForBridge,
    Unknown,
}

/// What one program shows of one sensor after the start.
#[derive(Debug, Clone)]
pub struct RestoredTile {
    pub program: NodeName,
    pub sensor: SensorState,
    pub source: Source,
    /// How many bridges the state has crossed on its way from the source.
    pub bridges: usize,
}

impl RestoredTile {
    /// The topic on which the program has received the state since the start.
    pub fn topic(&self) -> Option<&Topic> {
        if matches!(self.source, Source::Memory | Source::Missing) {
            return None;
        }
        Some(&self.sensor.message.as_ref()?.topic)
    }

    pub fn is_own(&self) -> bool {
        self.sensor.of.is_none()
    }

    pub fn is_from_disk(&self) -> bool {
        matches!(self.source, Source::Disk(..))
    }

    pub fn is_from_queue(&self) -> bool {
        let (Source::Disk(_, kept) | Source::Broker(_, kept)) = self.source else { return false };
        matches!(kept, KeptAs::QueuedForProgram | KeptAs::QueuedForBridge)
    }
}

/// What has come back since a start, up to the next command or click.
#[derive(Debug, Clone)]
pub struct Recovery {
    pub starts: Starts,
    /// The tiles, by their programs and their places there.
    tiles: BTreeMap<(NodeName, usize), RestoredTile>,
    /// The time and the last entry of the snapshot that was read last.
    read_until: (Duration, u64),
}

impl Recovery {
    /// Reads what has come back since the entry `start`.
    pub fn new(snapshot: &Snapshot, start: &Arc<Entry>) -> Self {
        let mut recovery = Self {
            starts: Starts::ending_with(snapshot, start),
            tiles: BTreeMap::new(),
            read_until: (Duration::ZERO, 0),
        };
        recovery.read(snapshot);
        recovery
    }

    /// Adds what a later snapshot shows.
    pub fn follow(&mut self, snapshot: &Snapshot) {
        let is_new = self.read_until != (snapshot.now, snapshot.entries.last_number());
        if is_new && self.starts.is_last_action(snapshot) {
            self.read(snapshot);
        }
    }

    /// Whether simulated time has gone back to before the snapshot that was read last.
    pub fn is_ahead_of(&self, snapshot: &Snapshot) -> bool {
        snapshot.now < self.read_until.0
    }

    /// The tiles of the programs that have started or whose broker has, and all others that have
    /// changed since. Those of one program follow each other.
    pub fn tiles(&self) -> impl Iterator<Item = &RestoredTile> {
        self.tiles.values()
    }

    fn read(&mut self, snapshot: &Snapshot) {
        self.read_until = (snapshot.now, snapshot.entries.last_number());
        let starts = &self.starts;
        let arrivals = LazyCell::new(|| Arrivals::since(snapshot, starts));
        let measuring = measuring_sensors(&snapshot.system);
        let deadline = starts.last.at + RECONNECT_TIME;
        // The lab has not started a successor, and cannot tell where that has its states from.
        let running = snapshot.programs().filter(|(_, program)| program.run.is_alive());
        for (host, program) in running.filter(|(_, it)| snapshot.successor(&it.name).is_none()) {
            let has_started = starts.of_node(&host.name, program.name.as_str()).is_some();
            let broker = snapshot.broker_of(program);
            let is_affected =
                has_started || broker.is_some_and(|board| starts.of_broker(board).is_some());
            for sensor in program.state.sensors() {
                let key = (program.name.clone(), sensor.place);
                // A late change or a new measurement has nothing to do with the start.
                let is_result_of_start = !measuring.contains(&sensor.name)
                    && sensor.origin.is_some_and(|(_, at)| starts.began() <= at && at < deadline);
                let is_due = match self.tiles.get(&key) {
                    None => is_affected || is_result_of_start,
                    Some(known) if known.source == Source::Missing => true,
                    Some(known) if known.sensor.origin != sensor.origin => is_result_of_start,
                    // In real time, a state can be in a snapshot before its packet is.
                    Some(known) => known.source == Source::Untraced && snapshot.now < deadline,
                };
                if !is_due {
                    continue;
                }
                let (source, bridges) = match source_without_message(sensor, starts, has_started) {
                    Some(source) => (source, 0),
                    None => arrivals.trace_back(program, sensor).unwrap_or((Source::Untraced, 0)),
                };
                let program = program.name.clone();
                self.tiles
                    .insert(key, RestoredTile { program, sensor: sensor.clone(), source, bridges });
            }
        }
    }
}

/// The source of a state, unless a message has brought it since the start.
fn source_without_message(
    sensor: &SensorState,
    starts: &Starts,
    has_started: bool,
) -> Option<Source> {
    let Some((origin, at)) = sensor.origin else { return Some(Source::Missing) };
    if at < starts.began() {
        // Until a new process reports, a snapshot may have the states of the old one.
        return Some(if has_started { Source::Missing } else { Source::Memory });
    }
    match origin {
        Origin::Assumed => Some(Source::Default),
        Origin::Clicked | Origin::Measured => Some(Source::Changed),
        Origin::Live | Origin::Restored => None,
    }
}

/// The names of the sensors that get new values by themselves.
pub(crate) fn measuring_sensors(system: &System) -> BTreeSet<&SensorName> {
    let sensors = system.programs().flat_map(|(.., program)| program.setup.sensors.iter());
    sensors.filter(|sensor| sensor.every.is_some()).map(|sensor| &sensor.name).collect()
}

/// Leaves one tile for each sensor: that of its owner if it is among them, and else the first one.
/// The result is sorted by the names of the sensors, which two owners may share.
pub fn one_per_sensor<'a>(tiles: impl Iterator<Item = &'a RestoredTile>) -> Vec<&'a RestoredTile> {
    let (mut chosen, of_viewers): (Vec<_>, Vec<_>) = tiles.partition(|tile| tile.is_own());
    let mut named: BTreeSet<_> = chosen.iter().map(|tile| &tile.sensor.name).collect();
    chosen.extend(of_viewers.into_iter().filter(|tile| named.insert(&tile.sensor.name)));
    chosen.sort_by_key(|tile| &tile.sensor.name);
    chosen
}
