//! Checks whether displays are right. The verdict of the command line and the windows both use it.
//!
//! The *viewer* of a tile is the program that shows it. Its *truth* is the state of the sensor at
//! its [`Owner`]. For a device, that is the last value that it has published.
//!
//! A sensor's field `of` names the board that it belongs to, and is `None` in the program that owns
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use twinboard_messaging::program::{Origin, SensorName, SensorState};

use crate::verdict::Client;
use crate::world::history::ChangeKind;
use crate::world::history::Lane;
use crate::world::history::readings::Reading;
use crate::world::snapshot::{ProgramView, RunState, Snapshot};

/// A state that arrives within this time is not called late.
const LATE_AFTER: Duration = Duration::from_secs(2);
/// Times that differ by no more than this count as the same moment.
const TIME_TOLERANCE: Duration = Duration::from_millis(100);

/// A tile that shows a sensor of another board, paired with its truth.
#[derive(Debug, Clone, Copy)]
pub struct Tile<'a> {
    pub viewer: &'a ProgramView,
    pub shown: &'a SensorState,
    /// Who has the sensor, and the state there.
    pub owner: Owner<'a>,
    pub truth: &'a SensorState,
}

/// Who has the sensor that a tile shows.
#[derive(Debug, Clone, Copy)]
pub enum Owner<'a> {
    Program(&'a ProgramView),
    /// A client that is known only by its messages.
    Device(&'a Reading),
}

impl<'a> Owner<'a> {
    pub fn program(self) -> Option<&'a ProgramView> {
        match self {
            Self::Program(program) => Some(program),
            Self::Device(_) => None,
        }
    }

    /// The changes of one of its sensors.
    pub fn lane(self, snapshot: &'a Snapshot, sensor: &SensorName) -> &'a Lane {
        match self {
            Self::Program(program) => snapshot.lab.history.sensor(&program.name, sensor),
            Self::Device(reading) => &reading.lane,
        }
    }
}

impl Snapshot {
    /// The device of a reading, if it has a will and has lost its connection, so that its broker
    /// publishes that will.
    pub(crate) fn offline_device(&self, reading: &Reading) -> Option<&Client> {
        let client = self
            .lab
            .clients
            .iter()
            .rfind(|client| Some(&client.session) == reading.device.as_ref())?;
        let is_lost = client.connection.is_none() && !client.has_left;
        (is_lost && client.connect.will.is_some()).then_some(client)
    }
}

impl Tile<'_> {
    /// Whether the viewer runs, and shows something else than the sensor's known state.
    pub fn is_wrong(&self) -> bool {
        self.viewer.run == RunState::Running
            && self.truth.state.is_some()
            && !are_equal(self.shown, self.truth)
    }

    /// Whether the viewer is a client of the user, and the lab knows this state from what that has published.
    pub fn is_published_by_viewer(&self) -> bool {
        matches!(self.shown.origin, Some((Origin::Measured, _)))
    }

    /// Whether it shows this sensor of this program.
    pub fn is_of(&self, owner: &ProgramView, sensor: &SensorName) -> bool {
        self.owner.program().is_some_and(|program| program.name == owner.name)
            && self.truth.name == *sensor
    }

    /// As `Snapshot::offline_device`.
    pub fn offline_device<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a Client> {
        let Owner::Device(reading) = self.owner else { return None };
        snapshot.offline_device(reading)
    }

    /// How long after the sensor had this state the viewer got it, if that was noticeably later.
    pub fn delay(&self, snapshot: &Snapshot) -> Option<Duration> {
        let (_, arrived) = self.shown.origin?;
        let lane = self.owner.lane(snapshot, &self.truth.name);
        // Going back from the arrival, find the change with which the sensor took the shown value.
        let earlier = lane.iter().rev().filter(|change| change.at <= arrived + TIME_TOLERANCE);
        let same = earlier.skip_while(|change| !change.has_value_of(self.shown));
        let first = same.take_while(|change| change.has_value_of(self.shown)).last()?;
        // A viewer that had this state before its restart only gets it again.
        let seen = snapshot.lab.history.sensor(&self.viewer.name, &self.shown.name).iter();
        let mut seen = seen.filter(|change| {
            change.at + TIME_TOLERANCE >= first.at && change.at + TIME_TOLERANCE < arrived
        });
        let delay = arrived.saturating_sub(first.at);
        if delay < LATE_AFTER
            || seen.any(|change| change.has_value_of(self.shown))
            || self.has_kept_value(snapshot, self.shown, first.at..arrived)
        {
            return None;
        }
        Some(delay)
    }

    /// Whether the viewer was connected and had this value when a period began, and has had no
    /// other one in it. It has then missed a change and its reversal, and has waited for nothing.
    pub(crate) fn has_kept_value(
        &self,
        snapshot: &Snapshot,
        value: &SensorState,
        period: Range<Duration>,
    ) -> bool {
        let history = &snapshot.lab.history;
        let earlier =
            history.part(self.viewer.name.as_str()).iter().rev().filter(|it| it.at < period.start);
        let link = earlier
            .map(|it| &it.what)
            .find(|it| matches!(it, ChangeKind::Connected(_) | ChangeKind::Disconnected));
        let lane = history.sensor(&self.viewer.name, &self.shown.name);
        let before = lane.iter().rfind(|it| it.at + TIME_TOLERANCE < period.start);
        let mut later =
            lane.iter().filter(|it| it.at + TIME_TOLERANCE >= period.start && it.at < period.end);
        matches!(link, Some(ChangeKind::Connected(_)))
            && before.is_some_and(|it| it.has_value_of(value))
            && later
                .all(|it| it.has_value_of(value) || matches!(it.what, ChangeKind::Value(None, _)))
    }
}

fn are_equal(one: &SensorState, other: &SensorState) -> bool {
    (one.state, &one.text) == (other.state, &other.text)
}

/// The name of a sensor at its own board, and that board if several boards have a sensor with this
/// name.
type SensorId<'a> = (&'a SensorName, Option<String>);

/// All sensors that programs have or show, in the order of the system. Tiles for devices are left
/// out.
fn sensors(snapshot: &Snapshot) -> Vec<(SensorId<'_>, &ProgramView, &SensorState)> {
    // How many programs have a sensor of each name.
    let mut owner_counts = BTreeMap::<_, usize>::new();
    // The names of the sensors of each board, and those names by their keys in the messages.
    let mut named = BTreeSet::new();
    let mut by_key = BTreeMap::new();
    for (host, program) in snapshot.programs() {
        // Only where the user names the sensors can one name stand for different sensors.
        let is_counted = program.setup.kind.name == "sensors" || program.setup.command().is_some();
        // A program's buttons are its own sensors.
        for name in program.setup.facts.buttons() {
            let board = host.name.as_str().to_lowercase();
            *owner_counts.entry(name).or_default() += usize::from(is_counted);
            if let Some(key) = program.setup.key_of(name) {
                by_key.insert((board.clone(), key), name);
            }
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
            // A tile can have another name than its sensor. Then the key in the messages shows
            // which one it is.
            let name = if let Some(key) = program.setup.key_of(&sensor.name)
                && !named.contains(&(board.clone(), &sensor.name))
            {
                by_key.get(&(board.clone(), key)).copied().unwrap_or(&sensor.name)
            } else {
                &sensor.name
            };
            let is_ambiguous = owner_counts.get(name).is_some_and(|count| *count > 1);
            let id = (name, is_ambiguous.then_some(board));
            all.push((id, program, sensor));
        }
    }
    all
}

/// The tiles that show devices. A tile that is not declared as a device's counts only after a
/// message has come, because it may instead belong to a board that the system lacks.
fn device_tiles(snapshot: &Snapshot) -> impl Iterator<Item = Tile<'_>> {
    let viewers = snapshot
        .programs()
        .map(|(_, program)| program)
        .filter(|program| !program.setup.tiles.is_empty());
    viewers.flat_map(move |viewer| {
        viewer.state.remote_sensors.iter().filter_map(move |shown| {
            let reading = snapshot.lab.history.readings.get(&viewer.name, &shown.name)?;
            let tile = Tile { viewer, shown, owner: Owner::Device(reading), truth: &reading.state };
            (reading.tile().is_of_device || reading.state.state.is_some()).then_some(tile)
        })
    })
}

/// All tiles that can be compared with something. Of several programs with the same sensor, one
/// that runs has the truth.
pub fn tiles(snapshot: &Snapshot) -> Vec<Tile<'_>> {
    let all = sensors(snapshot);
    let mut owners: BTreeMap<_, (&ProgramView, &SensorState)> = BTreeMap::new();
    for (id, program, sensor) in all.iter().filter(|(.., sensor)| sensor.of.is_none()) {
        if owners.get(id).is_none_or(|(owner, _)| !owner.run.is_alive() && program.run.is_alive()) {
            owners.insert(id, (program, sensor));
        }
    }
    let tiles =
        all.iter().filter(|(.., sensor)| sensor.of.is_some()).filter_map(|(id, viewer, shown)| {
            let (owner, truth) = owners.get(id)?;
            // A successor may have got the state on another connection.
            if shown.state.is_none() && snapshot.successor(&viewer.name).is_some() {
                return None;
            }
            Some(Tile { viewer, shown, owner: Owner::Program(owner), truth })
        });
    tiles.chain(device_tiles(snapshot)).collect()
}

/// A sentence for each sensor on which two programs, or a program and a device, disagree. With
/// `all_known`, a sensor that a program does not know counts too. `name_of` gives the name of a
/// program in the sentences.
pub(in crate::world) fn disagreements(
    snapshot: &Snapshot,
    all_known: bool,
    name_of: impl Fn(&str) -> String,
) -> Vec<String> {
    let mut sentences = Vec::new();
    let mut first = BTreeMap::new();
    let mut told = BTreeSet::new();
    for (id, program, sensor) in sensors(snapshot) {
        let title = sensor.name.title();
        let name = program.name.as_str();
        if all_known && sensor.state.is_none() {
            if told.insert(id) {
                sentences.push(format!("{} does not know {title}", name_of(name)));
            }
            continue;
        }
        // The lab knows the sensors of the user's own program only from its messages.
        let is_users =
            program.setup.command().is_some() || snapshot.successor(&program.name).is_some();
        if sensor.state.is_none() && is_users {
            continue;
        }
        let (other, expected) = *first.entry(id.clone()).or_insert((name, sensor));
        if !are_equal(sensor, expected) && told.insert(id) {
            let name = name_of(name);
            let other = name_of(other);
            let ours = sensor.words();
            let theirs = expected.words();
            sentences.push(format!("{name} shows {title} as {ours}, {other} shows it as {theirs}"));
        }
    }
    for tile in device_tiles(snapshot) {
        if tile.is_wrong() && (all_known || tile.shown.state.is_some()) {
            sentences.push(format!(
                "{} shows {} as {}, but its device has published {}",
                name_of(tile.viewer.name.as_str()),
                tile.shown.name.title(),
                tile.shown.words(),
                tile.truth.words()
            ));
        }
    }
    sentences
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::fixtures::{SimLab, doors};

    #[test]
    fn a_tile_finds_its_sensor_by_board_and_key() {
        let mut lab = SimLab::of(&doors("topic # out 2"));
        assert_eq!(disagreements(&lab.snapshot(), true, str::to_owned), [""; 0]);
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
                    tile.owner.program().map_or("", |owner| owner.name.as_str()),
                )
            })
            .collect();
        assert_eq!((all.len(), wrong), (4, vec![("east door".to_owned(), "east_sensors")]));
        assert_eq!(disagreements(&snapshot, false, str::to_owned).len(), 1);
    }
}
