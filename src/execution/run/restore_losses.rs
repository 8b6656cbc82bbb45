//! Finds out which states a [`Restart`] loses without each [`Support`], by comparing simulated runs.
//! If no single support matters, it searches for the fewest that matter together.
//!
//! A sensor that falls back to its default counts as lost, even if the value is the same, because
//! that is only luck.

use std::sync::Arc;

use twinboard_configuration::system::NodeName;
use twinboard_messaging::program::{Origin, SensorName, SensorState};

use super::restore_causes::{Restart, Support};
use super::story::Story;
use crate::verdict::account::{Account, Outcome};
use crate::world::reading::recovery::{
    Recovery, RestoredTile, last_start, measuring_sensors, one_per_sensor,
};

/// The restart without one support.
#[derive(Debug)]
pub struct Variant {
    pub without: Support,
    /// What it loses in addition to the unchanged restart, sorted.
    pub lost: Vec<UnrestoredState>,
    /// Its account, if changes during the failure reach fewer subscribers than in the unchanged restart.
    pub with_misses: Option<Arc<Account>>,
    /// The states that have another source than in the unchanged restart.
    pub other_sources: Vec<RestoredTile>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnrestoredState {
    pub replacement: Replacement,
    pub program: NodeName,
    pub sensor: SensorName,
}

/// What a program shows in place of a lost state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Replacement {
    Default,
    Nothing,
    WrongState,
}

#[derive(Debug)]
pub enum Conclusion {
    /// The unchanged restart loses these states.
    LosesAlready(Vec<UnrestoredState>),
    /// At least one variant loses a state.
    OneMatters,
    /// These are the fewest supports without which a state is lost.
    MatterTogether(Vec<Support>),
    NoneMatters,
}

/// Simulates the restart as it is, and without each support.
pub async fn examine(restart: &Restart) -> Result<(Vec<Variant>, Conclusion), String> {
    let unchanged = restart.play(&[]).await?;
    let lost_anyway = lost_states(restart, &unchanged);
    let usual_sources = sources(&unchanged);
    let mut variants = Vec::new();
    for without in Support::ALL {
        let story = restart.play(&[without]).await?;
        let tiles = sources(&story);
        let changed = tiles.iter().filter(|tile| !has_source_as_in(&usual_sources, tile));
        let other_sources = one_per_sensor(changed).into_iter().cloned().collect();
        let lost = further_losses(restart, &story, &lost_anyway);
        let misses = |story: &Story| story.end.lab.account.count(Outcome::Missed);
        let misses_more = restart.changes_a_sensor_twice() && misses(&story) > misses(&unchanged);
        let with_misses = misses_more.then(|| Arc::clone(&story.end.lab.account));
        variants.push(Variant { without, lost, with_misses, other_sources });
    }
    // A display behind a cut bridge is out of date, but the restart has not lost its state.
    let is_at_owner = |state: &UnrestoredState| restart.is_owner(&state.program, &state.sensor);
    let conclusion = if lost_anyway.iter().any(is_at_owner) {
        Conclusion::LosesAlready(lost_anyway.into_iter().filter(is_at_owner).collect())
    } else if variants.iter().any(|variant| !variant.lost.is_empty()) {
        Conclusion::OneMatters
    } else {
        search_combinations(restart, &lost_anyway).await?
    };
    Ok((variants, conclusion))
}

async fn search_combinations(
    restart: &Restart,
    lost_anyway: &[UnrestoredState],
) -> Result<Conclusion, String> {
    for without in combinations() {
        let story = restart.play(&without).await?;
        if !further_losses(restart, &story, lost_anyway).is_empty() {
            return Ok(Conclusion::MatterTogether(without));
        }
    }
    Ok(Conclusion::NoneMatters)
}

/// All sets of two or more supports, the smallest first.
fn combinations() -> Vec<Vec<Support>> {
    let mut sets = vec![Vec::new()];
    for support in Support::ALL {
        for mut set in sets.clone() {
            set.push(support);
            sets.push(set);
        }
    }
    sets.retain(|set| set.len() > 1);
    sets.sort_by_key(Vec::len);
    sets
}

/// The source of each tile's state at the end of a run.
fn sources(story: &Story) -> Vec<RestoredTile> {
    let Some(start) = last_start(&story.end) else { return Vec::new() };
    let recovery = Recovery::new(&story.end, start);
    recovery.tiles().cloned().collect()
}

fn has_source_as_in(other_run: &[RestoredTile], tile: &RestoredTile) -> bool {
    other_run.iter().any(|other| {
        other.program == tile.program
            && other.sensor.name == tile.sensor.name
            && other.source == tile.source
    })
}

fn further_losses(
    restart: &Restart,
    story: &Story,
    lost_anyway: &[UnrestoredState],
) -> Vec<UnrestoredState> {
    let mut lost = lost_states(restart, story);
    lost.retain(|state| {
        !lost_anyway
            .iter()
            .any(|known| known.program == state.program && known.sensor == state.sensor)
    });
    lost
}

/// The tiles of running programs that do not have the user's last state at the end of a run, sorted.
fn lost_states(restart: &Restart, story: &Story) -> Vec<UnrestoredState> {
    let measuring = measuring_sensors(&story.system);
    let failed_at =
        story.end.lab.history.commands().first().map_or(story.end.now, |first| first.at);
    let replacement = |program: &NodeName, sensor: &SensorState| {
        let expected = restart.last_state(program, &sensor.name)?;
        match (sensor.origin, sensor.state) {
            (Some((Origin::Assumed, at)), _) if at >= failed_at => Some(Replacement::Default),
            (_, None) => Some(Replacement::Nothing),
            (_, Some(state)) if state != expected => Some(Replacement::WrongState),
            _ => None,
        }
    };
    let mut lost = Vec::new();
    for (_, program) in story.end.programs().filter(|(_, program)| program.run.is_alive()) {
        for sensor in program.state.sensors().filter(|sensor| !measuring.contains(&sensor.name)) {
            if let Some(replacement) = replacement(&program.name, sensor) {
                let program = program.name.clone();
                lost.push(UnrestoredState { replacement, program, sensor: sensor.name.clone() });
            }
        }
    }
    lost.sort();
    lost
}
