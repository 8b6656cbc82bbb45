//! Compares what programs show of a sensor with the state of that sensor at its own board. The verdict of the command
//! line and the windows both use it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::snapshot::{ProgramView, RunState, Snapshot};
use crate::program::{SensorName, SensorState};

/// A state that arrives within this time is not called late.
const LATE_AFTER: Duration = Duration::from_secs(2);

/// A sensor of another board, as one program shows it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tile<'a> {
    pub viewer: &'a ProgramView,
    pub shown: &'a SensorState,
    /// The program that has the sensor, and the state there.
    pub owner: &'a ProgramView,
    pub truth: &'a SensorState,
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
        self.owner.name == owner.name && self.truth.name == *sensor
    }

    /// How long after the sensor had this state the viewer got it, if that was noticeably later.
    pub(crate) fn delay(&self, snapshot: &Snapshot) -> Option<Duration> {
        let (_, arrived) = self.shown.origin?;
        let lane = snapshot.lab.history.sensor(&self.owner.name, &self.truth.name);
        let earlier = lane.iter().rev().filter(|change| change.at <= arrived + LATE_AFTER / 20);
        let same = earlier.skip_while(|change| !change.has_value_of(self.shown));
        let first = same.take_while(|change| change.has_value_of(self.shown)).last()?;
        Some(arrived.saturating_sub(first.at)).filter(|delay| *delay >= LATE_AFTER)
    }
}

fn are_equal(one: &SensorState, other: &SensorState) -> bool {
    (one.state, &one.text) == (other.state, &other.text)
}

/// The name of a sensor at its own board, and that board if several boards have a sensor with this name.
type SensorId<'a> = (&'a SensorName, Option<String>);

/// All sensors that programs have or show, in the order of the system.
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
        for sensor in program.state.sensors() {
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

/// All tiles whose sensor is part of the system. Of several programs with the same sensor, one that runs has the truth.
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
            Some(Tile { viewer, shown, owner, truth })
        });
    tiles.collect()
}

/// The first sensor that two programs show differently. With `all_known`, a sensor that a program does not know counts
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
    None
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
        let wrong: Vec<_> =
            wrong.map(|tile| (tile.shown.name.to_string(), tile.owner.name.as_str())).collect();
        assert_eq!((all.len(), wrong), (4, vec![("east door".to_owned(), "east_sensors")]));
        assert!(disagreement(&snapshot, false, str::to_owned).is_some());
    }
}
