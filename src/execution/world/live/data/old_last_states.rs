//! Reads a data folder of a release up to `8d8e5fc9`. It does not say which engines have run, and it
//! has the last states of the sensors in `state/.last-states.json`, for any engine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::paths::name;

use crate::world::live::data::{Data, json, subfolders};
use crate::world::reading::lost_states::LastStates;

/// The last states of the sensors, if only one engine can have had them.
pub(crate) fn last_states(data: &Data) -> Option<LastStates> {
    let states = json::read(&data.state().join(".last-states.json"))?;
    let boards = subfolders(&data.state());
    let mut engines: BTreeSet<_> = boards.iter().flat_map(|board| engines_in(board)).collect();
    let engine = engines.pop_first().unwrap_or_else(|| Engine::Native.to_string());
    if engines.is_empty() { Some([(engine, states)].into()) } else { None }
}

/// The engine of each board on which only one has run.
pub(crate) fn last_engines(data: &Data) -> BTreeMap<String, String> {
    let boards = subfolders(&data.state()).into_iter().filter_map(|board| {
        let [engine] = engines_in(&board).try_into().ok()?;
        Some((name(&board).to_owned(), engine))
    });
    boards.collect()
}

/// The engines that have left something in the state of a board.
fn engines_in(board: &Path) -> Vec<String> {
    let mut engines: Vec<_> = subfolders(board).iter().map(|path| name(path).to_owned()).collect();
    if board.join("broker.db").exists() {
        engines.push(Engine::Native.to_string());
    }
    engines
}
