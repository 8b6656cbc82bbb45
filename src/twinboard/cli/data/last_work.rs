//! Remembers on which system the user has worked last, so that a plain `twinboard` can offer it.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use twinboard_configuration::conf::paths::name;
use twinboard_configuration::conf::{Engine, EngineOverride};
use twinboard_configuration::files::save::draft::{Draft, Status};
use twinboard_execution::world::live::data::{Data, json};

use super::DataRoot;
use super::owner::{Record, is_built_in};

const FILE: &str = "last-work.json";

#[derive(Serialize, Deserialize)]
struct Stored {
    /// The system's data folder, from the root.
    data: PathBuf,
    engines: Vec<String>,
}

/// How the system of the last work is opened.
#[derive(Debug)]
pub(in crate::cli) struct LastWork {
    /// A built-in name, the path of a system, or that of a draft if its system has neither.
    pub scenario: String,
    pub engines: Vec<EngineOverride>,
}

impl DataRoot {
    pub(super) fn note_work(&self, data: &Data, engines: &[EngineOverride]) {
        let data = data.folder().strip_prefix(&self.path).unwrap_or(data.folder()).to_owned();
        // *Continue there* does not name the engines, so it must not connect to an external broker.
        let local = engines.iter().filter(|choice| !matches!(choice.engine, Engine::Remote(_)));
        let engines = local.map(ToString::to_string).collect();
        json::write(&self.path.join(FILE), &Stored { data, engines });
    }

    /// `None` if it was on the system of `own`, if another process runs it, or if nothing of it is left.
    pub(super) fn last_work(&self, own: &Data) -> Option<LastWork> {
        let (data, engines) = match json::read(&self.path.join(FILE)) {
            Some(Stored { data, engines }) => (Data::at(self.path.join(data)), engines),
            // Earlier releases have left only their drafts.
            None => (Data::around(self.drafts().first()?), Vec::new()),
        };
        if data.folder() == own.folder() || data.is_in_use() {
            return None;
        }
        let engines = engines.iter().filter_map(|engine| engine.parse().ok()).collect();
        Some(LastWork { scenario: self.scenario_of(&data)?, engines })
    }

    fn scenario_of(&self, data: &Data) -> Option<String> {
        if is_built_in(name(data.folder())) {
            return Some(name(data.folder()).to_owned());
        }
        if let Some(record) = Record::read(data)
            && record.system_path().exists()
            && !self.is_set_aside(data)
        {
            return Some(record.system_path().display().to_string());
        }
        let is_wanted =
            |path: &PathBuf| Draft::read(path).is_ok_and(|draft| draft.status != Status::PutAway);
        Some(data.drafts().into_iter().rfind(is_wanted)?.display().to_string())
    }
}
