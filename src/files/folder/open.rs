//! Parses the files of a folder, with the engines that were chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::Folder;
use crate::broker::Address;
use crate::conf::ConfText;
use crate::conf::engine::{Engine, EngineOverride};
use crate::conf::error::{ConfError, Mistake};
use crate::conf::mosquitto::include::ScenarioFiles;
use crate::conf::mosquitto::{Config, include, read_for};
use crate::conf::paths::is_conf;
use crate::conf::scenario::read::{MAX_SUGGESTIONS, cafiles, suggestion};
use crate::conf::scenario::source::SourceFile;
use crate::conf::scenario::{Board, SCENARIO_FILE, Scenario};
use crate::files::discover;

/// A scenario whose conf files may have mistakes.
#[derive(Debug, Clone)]
pub struct PartialScenario {
    pub scenario: Scenario,
    /// In the order of the boards; none for a board without a conf file.
    pub confs: Vec<Option<Config>>,
    /// The texts of the conf files, in the same order; empty if there is none.
    pub texts: Vec<ConfText>,
    pub mistakes: Vec<Mistake>,
}

/// A scenario whose files have no mistakes.
#[derive(Debug, Clone)]
pub struct CheckedScenario {
    pub scenario: Scenario,
    /// The boards' conf files, in the order of the boards.
    pub confs: Vec<Config>,
    /// The texts of the conf files, in the same order; empty for a board without one.
    pub texts: Vec<ConfText>,
}

impl Folder {
    /// Parses all files and checks the references between them. `host` is the machine's name, which
    /// becomes part of the client id of bridges without a `remote_clientid`.
    ///
    /// # Errors
    /// All mistakes. If `scenario.toml` has any, the other files are not checked.
    pub fn open(&self, host: &str) -> Result<CheckedScenario, ConfError> {
        self.open_with(host, &[])
    }

    /// The same as [`Folder::open`], but `engines` replace the engines in the scenario.
    ///
    /// # Errors
    /// As [`Folder::open`], and when `engines` names a board that does not exist.
    pub fn open_with(
        &self,
        host: &str,
        engines: &[EngineOverride],
    ) -> Result<CheckedScenario, ConfError> {
        let PartialScenario { scenario, confs, texts, mistakes } =
            self.open_partial(host, engines)?;
        if mistakes.is_empty() {
            let confs = confs.into_iter().flatten().collect();
            return Ok(CheckedScenario { scenario, confs, texts });
        }
        Err(ConfError { mistakes })
    }

    /// The same as [`Folder::open_with`], but mistakes in conf files are returned beside what could
    /// be read.
    ///
    /// # Errors
    /// All mistakes in `scenario.toml`.
    pub fn open_partial(
        &self,
        host: &str,
        engines: &[EngineOverride],
    ) -> Result<PartialScenario, ConfError> {
        let file = self.shown_name(SCENARIO_FILE);
        let mut scenario = Scenario::parse(&file, self.scenario())?;
        let engines = engines.iter().map(|choice| EngineOverride {
            board: choice.board.as_ref().map(|name| self.board_name(name).to_owned()),
            ..choice.clone()
        });
        override_engines(&mut scenario, &engines.collect::<Vec<_>>())?;
        leave_out_steps(&mut scenario);
        let (source, unused) =
            (SourceFile::new(&file, self.scenario()), self.unused_confs(&scenario));
        let mut mistakes = Vec::new();
        let (mut confs, mut texts) = (Vec::new(), Vec::new());
        let originals: BTreeMap<_, _> = self
            .project
            .iter()
            .flat_map(|project| &project.brokers)
            .map(|broker| (&broker.name, &broker.conf))
            .collect();
        let cafiles = cafiles(self.scenario());
        for board in &scenario.boards {
            let unused = if mistakes.len() < MAX_SUGGESTIONS { &unused[..] } else { &[] };
            let mut text = self.conf_text(board, &source, unused).unwrap_or_else(|missing| {
                mistakes.push(missing);
                None
            });
            confs.push(match &mut text {
                Some(text) => {
                    let others = ScenarioFiles { files: &self.files, folder: self.path() };
                    let joined = include::join(&text.file, &text.text, &others);
                    let mut read = read_for(&board.engine, &text.file, &joined, host, &others);
                    if let Some(folder) = &text.folder {
                        read.0.find_certificates(|path| folder.join(path));
                    }
                    mistakes.extend(read.1);
                    (text.text, text.origins) = (joined.text, joined.origins);
                    crate::conf::compatibility::ignore_logins(&board.engine, text, &mut read.0);
                    text.origins.text_listeners.clone_from(&read.0.origins.text_listeners);
                    text.origins.holds_text_clients = read.0.origins.holds_text_clients;
                    mistakes.extend(self.leaving_bridges(&read.0));
                    text.origins.reach = originals
                        .get(&board.name)
                        .map_or_else(|| read.0.reach(), |conf| conf.reach());
                    let named = crate::conf::mosquitto::parse_lines(&text.text)
                        .filter(|line| matches!(line.option, "password_file" | "acl_file"));
                    let named = named.filter_map(|line| self.files.get_key_value(line.value));
                    text.origins.unsaved =
                        named.map(|(name, text)| (name.clone(), text.clone())).collect();
                    Some(read.0)
                }
                None => board.needs_no_conf().then(Config::default),
            });
            let mut text = text.unwrap_or_default();
            let folder = self.path().unwrap_or(Path::new(""));
            text.origins.cafile = cafiles.get(&board.name).map(|file| folder.join(file));
            texts.push(text);
        }
        if mistakes.is_empty() {
            mistakes.extend(Self::join_clusters(&scenario, &mut confs, &source));
            let confs: Vec<_> = confs.iter().flatten().collect();
            mistakes.extend(Self::check_bridges(&scenario, &confs, &source));
            mistakes.extend(Self::check_ports(&scenario, &confs, &source));
        }
        Ok(PartialScenario { scenario, confs, texts, mistakes })
    }

    /// The name that a board has today.
    fn board_name<'a>(&'a self, name: &'a str) -> &'a str {
        let brokers = self.project.as_ref().map_or(&[][..], |project| &project.brokers);
        discover::position(brokers, name).map_or(name, |at| &brokers[at].name)
    }

    /// The conf files that no board has.
    fn unused_confs(&self, scenario: &Scenario) -> Vec<&str> {
        let used: BTreeSet<_> =
            scenario.boards.iter().filter_map(|board| board.conf.as_deref()).collect();
        let files = self.files.keys().map(String::as_str);
        files.filter(|file| is_conf(Path::new(file)) && !used.contains(file)).collect()
    }

    /// The text of a board's conf file; none for a remote broker without one. If the file is missing, one of `unused`
    /// may be meant.
    fn conf_text(
        &self,
        board: &Board,
        source: &SourceFile<'_>,
        unused: &[&str],
    ) -> Result<Option<ConfText>, Mistake> {
        let Some(name) = &board.conf else {
            if board.needs_no_conf() {
                return Ok(None);
            }
            let what = format!("this board has no config file, and {} needs one", board.engine);
            return Err(source.mistake(board.line, what, None));
        };
        let Some(text) = self.files.get(name) else {
            let what = format!("there is no file `{name}` beside {SCENARIO_FILE}");
            let help = suggestion(name, unused.iter().copied())
                .unwrap_or("write this file, or correct `conf`".to_owned());
            return Err(source.mistake(board.line, what, Some(help)));
        };
        let (file, text) = (self.shown_name(name), text.clone());
        Ok(Some(ConfText { file, text, folder: self.path.clone(), ..ConfText::default() }))
    }

    /// Adds a bridge from each node of a cluster to each other one, because the lab knows them all.
    fn join_clusters(
        scenario: &Scenario,
        confs: &mut [Option<Config>],
        source: &SourceFile<'_>,
    ) -> Vec<Mistake> {
        let boards = scenario.boards.iter().zip(confs.iter_mut());
        let mut nodes: Vec<_> = boards
            .filter(|(board, _)| board.engine == Engine::Native)
            .filter_map(|(board, conf)| {
                let conf = conf.as_mut()?;
                let address = Address { host: "127.0.0.1".to_owned(), port: conf.ports()[0] };
                Some((board, conf.settings.cluster.clone()?, address, conf))
            })
            .collect();
        let names: Vec<_> = nodes
            .iter()
            .map(|(board, cluster, address, _)| (*board, cluster.node.clone(), address.clone()))
            .collect();
        let mut mistakes = Vec::new();
        for (at, (board, own, _, conf)) in nodes.iter_mut().enumerate() {
            if let Some((other, ..)) = names[..at].iter().find(|(_, name, _)| *name == own.node) {
                let what = format!("`{}` has the same `cluster_node`: {}", other.name, own.node);
                let help = "give each node a name of its own".to_owned();
                mistakes.push(source.mistake(board.line, what, Some(help)));
            }
            let others = names.iter().filter(|(other, ..)| other.name != board.name);
            let bridges = others.map(|(_, name, address)| own.bridge_to(name, address.clone()));
            conf.settings.bridges.extend(bridges);
        }
        mistakes
    }
}

/// Leaves out the steps for another engine.
fn leave_out_steps(scenario: &mut Scenario) {
    let brokers = scenario.boards.iter().filter(|board| board.has_broker());
    let mut engines: Vec<_> = brokers.map(|board| &board.engine).collect();
    engines.dedup();
    scenario.steps.retain(|step| {
        step.engine.as_ref().is_none_or(|engine| engines.iter().all(|own| *own == engine))
    });
}

fn override_engines(scenario: &mut Scenario, engines: &[EngineOverride]) -> Result<(), Mistake> {
    for choice in engines {
        let Some(name) = &choice.board else {
            for board in &mut scenario.boards {
                board.engine = choice.engine.clone();
            }
            continue;
        };
        let Some(board) = scenario.boards.iter_mut().find(|board| board.name == *name) else {
            let names = scenario.boards.iter().map(|board| board.name.as_str());
            let help = suggestion(name, names).unwrap_or_default();
            let option = format!("--engine {choice}");
            return Err(Mistake::of_file(&option, format!("there is no board `{name}`"), help));
        };
        board.engine = choice.engine.clone();
    }
    Ok(())
}
