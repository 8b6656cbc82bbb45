//! Compares what programs show of a sensor with the state of that sensor at its own board, or with what its device has
//! published. The verdict of the command line and the windows both use it.

pub(crate) mod lost_states;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::history::Lane;
use super::history::readings::Reading;
use super::snapshot::{ProgramView, RunState, Snapshot};
use crate::program::{SensorName, SensorState};
use crate::verdict::Client;

/// A state that arrives within this time is not called late.
const LATE_AFTER: Duration = Duration::from_secs(2);

/// A sensor of another board, as one program shows it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tile<'a> {
    pub viewer: &'a ProgramView,
    pub shown: &'a SensorState,
    /// Who has the sensor, and the state there.
    pub owner: Owner<'a>,
    pub truth: &'a SensorState,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Owner<'a> {
    Program(&'a ProgramView),
    /// A client that is known only by its messages.
    Device(&'a Reading),
}

impl<'a> Owner<'a> {
    pub(crate) fn program(self) -> Option<&'a ProgramView> {
        match self {
            Self::Program(program) => Some(program),
            Self::Device(_) => None,
        }
    }

    /// The changes of one of its sensors.
    pub(crate) fn lane(self, snapshot: &'a Snapshot, sensor: &SensorName) -> &'a Lane {
        match self {
            Self::Program(program) => snapshot.lab.history.sensor(&program.name, sensor),
            Self::Device(reading) => &reading.lane,
        }
    }
}

impl Snapshot {
    /// The device of a reading, if it has a will and has lost its connection, so that its broker publishes that will.
    pub(crate) fn offline_device(&self, reading: &Reading) -> Option<&Client> {
        let client =
            self.lab.clients.iter().rfind(|own| Some(&own.session) == reading.device.as_ref())?;
        (client.connection.is_none() && client.connect.will.is_some() && !client.has_left)
            .then_some(client)
    }
}

impl Tile<'_> {
    /// Whether it can be seen, and differs from a known state.
    pub(crate) fn is_wrong(&self) -> bool {
        self.viewer.run == RunState::Running
            && self.truth.state.is_some()
            && !are_equal(self.shown, self.truth)
    }

    /// Whether it shows this sensor of this program.
    pub(crate) fn is_of(&self, owner: &ProgramView, sensor: &SensorName) -> bool {
        self.owner.program().is_some_and(|own| own.name == owner.name) && self.truth.name == *sensor
    }

    /// As [`Snapshot::offline_device`].
    pub(crate) fn offline_device<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a Client> {
        let Owner::Device(reading) = self.owner else { return None };
        snapshot.offline_device(reading)
    }

    /// How long after the sensor had this state the viewer got it, if that was noticeably later.
    pub(crate) fn delay(&self, snapshot: &Snapshot) -> Option<Duration> {
        let (_, arrived) = self.shown.origin?;
        let lane = self.owner.lane(snapshot, &self.truth.name);
        let earlier = lane.iter().rev().filter(|change| change.at <= arrived + LATE_AFTER / 20);
        let same = earlier.skip_while(|change| !change.has_value_of(self.shown));
        let first = same.take_while(|change| change.has_value_of(self.shown)).last()?;
        // A viewer that had this state before its restart only gets it again.
        let seen = snapshot.lab.history.sensor(&self.viewer.name, &self.shown.name).iter();
        let mut seen =
            seen.filter(|change| change.at >= first.at && change.at + LATE_AFTER / 20 < arrived);
        Some(arrived.saturating_sub(first.at))
            .filter(|delay| *delay >= LATE_AFTER)
            .filter(|_| !seen.any(|change| change.has_value_of(self.shown)))
    }
}

fn are_equal(one: &SensorState, other: &SensorState) -> bool {
    (one.state, &one.text) == (other.state, &other.text)
}

/// The name of a sensor at its own board, and that board if several boards have a sensor with this name.
type SensorId<'a> = (&'a SensorName, Option<String>);

/// All sensors that programs have or show, in the order of the system. The tiles that are made for devices are none.
fn sensors(snapshot: &Snapshot) -> Vec<(SensorId<'_>, &ProgramView, &SensorState)> {
    let (mut owners, mut named, mut by_key) =
        (BTreeMap::<_, usize>::new(), BTreeSet::new(), BTreeMap::new());
    for (host, program) in snapshot.programs() {
        let is_counted = program.setup.kind.name == "sensors" || program.setup.command().is_some();
        for name in program.setup.facts.buttons() {
            let board = host.name.as_str().to_lowercase();
            *owners.entry(name).or_default() += usize::from(is_counted);
            by_key.extend(program.setup.key_of(name).map(|key| ((board.clone(), key), name)));
            named.insert((board, name));
        }
    }
    // The key `of` may have the name of a board, or its title.
    let titles = snapshot.hosts.iter().map(|host| (host.title.as_str(), host.name.as_str()));
    let titles: BTreeMap<_, _> = titles.collect();
    let mut all = Vec::new();
    for (host, program) in snapshot.programs() {
        let is_of_device = |sensor: &SensorState| {
            program
                .setup
                .tiles
                .iter()
                .any(|tile| tile.is_of_device && tile.sensor.name == sensor.name)
        };
        for sensor in program.state.sensors().filter(|sensor| !is_of_device(sensor)) {
            let of = sensor.of.as_deref().map(|of| titles.get(of).copied().unwrap_or(of));
            let board = of.unwrap_or(host.name.as_str()).to_lowercase();
            // A tile can have another name than its sensor. Then the key in the messages shows which one it is.
            let key = program
                .setup
                .key_of(&sensor.name)
                .filter(|_| !named.contains(&(board.clone(), &sensor.name)));
            let name = key
                .and_then(|key| by_key.get(&(board.clone(), key)).copied())
                .unwrap_or(&sensor.name);
            all.push(((name, (owners.get(name) > Some(&1)).then_some(board)), program, sensor));
        }
    }
    all
}

/// The tiles of devices. One that is not made for a device counts only after a message: its board may be missing.
fn device_tiles(snapshot: &Snapshot) -> impl Iterator<Item = Tile<'_>> {
    let viewers = snapshot.programs().map(|(_, own)| own).filter(|own| !own.setup.tiles.is_empty());
    viewers.flat_map(move |viewer| {
        viewer.state.remote_sensors.iter().filter_map(move |shown| {
            let reading = snapshot.lab.history.readings.get(&viewer.name, &shown.name)?;
            let tile = Tile { viewer, shown, owner: Owner::Device(reading), truth: &reading.state };
            (reading.tile().is_of_device || reading.state.state.is_some()).then_some(tile)
        })
    })
}

/// All tiles that can be compared with something. Of several programs with the same sensor, one that runs has the truth.
pub(crate) fn tiles(snapshot: &Snapshot) -> Vec<Tile<'_>> {
    let all = sensors(snapshot);
    let mut owners: BTreeMap<_, (&ProgramView, &SensorState)> = BTreeMap::new();
    for (id, program, sensor) in all.iter().filter(|(.., sensor)| sensor.of.is_none()) {
        if owners.get(id).is_none_or(|(known, _)| !known.run.is_alive() && program.run.is_alive()) {
            owners.insert(id, (program, sensor));
        }
    }
    let tiles =
        all.iter().filter(|(.., sensor)| sensor.of.is_some()).filter_map(|(id, viewer, shown)| {
            let (owner, truth) = owners.get(id)?;
            Some(Tile { viewer, shown, owner: Owner::Program(owner), truth })
        });
    tiles.chain(device_tiles(snapshot)).collect()
}

/// The first sensor that two programs, or a program and a device, have differently. With `all_known`, a sensor that a program does not know counts
/// too. `name_of` gives the name of a program in the sentence.
pub(super) fn disagreement(
    snapshot: &Snapshot,
    all_known: bool,
    name_of: impl Fn(&str) -> String,
) -> Option<String> {
    let mut first = BTreeMap::new();
    for (id, program, sensor) in sensors(snapshot) {
        let (title, name) = (sensor.name.title(), program.name.as_str());
        if all_known && sensor.state.is_none() {
            return Some(format!("{} does not know {title}", name_of(name)));
        }
        // The lab knows the sensors of a command only from its messages.
        if sensor.state.is_none() && program.setup.command().is_some() {
            continue;
        }
        let (other, expected) = *first.entry(id).or_insert((name, sensor));
        if !are_equal(sensor, expected) {
            let (name, other, ours, theirs) =
                (name_of(name), name_of(other), sensor.words(), expected.words());
            return Some(format!("{name} shows {title} as {ours}, {other} shows it as {theirs}"));
        }
    }
    let tile = device_tiles(snapshot)
        .find(|tile| tile.is_wrong() && (all_known || tile.shown.state.is_some()))?;
    let (name, sensor) = (name_of(tile.viewer.name.as_str()), tile.shown.name.title());
    Some(format!(
        "{name} shows {sensor} as {}, but its device has published {}",
        tile.shown.words(),
        tile.truth.words()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::fixtures::{SimLab, doors};

    #[test]
    fn a_tile_finds_its_sensor_by_board_and_key() {
        let mut lab = SimLab::of(&doors("topic # out 2"));
        assert_eq!(disagreement(&lab.snapshot(), true, str::to_owned), None);
        let snapshot = lab
            .cut("east_up")
            .toggle("east_sensors", "door")
            .toggle("west_sensors", "gate")
            .snapshot();
        let all = tiles(&snapshot);
        let wrong = all.iter().filter(|tile| tile.is_wrong());
        let wrong: Vec<_> = wrong
            .map(|tile| {
                (
                    tile.shown.name.to_string(),
                    tile.owner.program().map_or("", |own| own.name.as_str()),
                )
            })
            .collect();
        assert_eq!((all.len(), wrong), (4, vec![("east door".to_owned(), "east_sensors")]));
        assert!(disagreement(&snapshot, false, str::to_owned).is_some());
    }
}
