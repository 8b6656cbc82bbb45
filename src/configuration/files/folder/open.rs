//! Opens a [`Folder`]: parses its `scenario.toml` and the config file of each board, and collects
//! their mistakes. A board's engine decides which options are valid, and the command line can
//! override it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use twinboard_messaging::broker::Address;
use twinboard_messaging::text::with_slashes;

use super::Folder;
use crate::conf::ConfText;
use crate::conf::engine::{Engine, EngineOverride};
use crate::conf::error::{ConfError, Mistake};
use crate::conf::mosquitto::context::outside::Outside;
use crate::conf::mosquitto::include::ScenarioFiles;
use crate::conf::mosquitto::{Config, include, read_for};
use crate::conf::paths::{clean, is_conf};
use crate::conf::scenario::read::{self, MAX_SUGGESTIONS, suggestion};
use crate::conf::scenario::source::SourceFile;
use crate::conf::scenario::{Board, SCENARIO_FILE, Scenario};
use crate::files::discover;

/// A scenario whose conf files may have mistakes.
#[derive(Debug, Clone)]
pub struct PartialScenario {
    pub scenario: Scenario,
    /// The parsed config files, in the order of the boards; none if a board lacks a needed file.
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
        let mut scenario = read::scenario(&file, self.scenario())?;
        let engines = engines.iter().map(|choice| EngineOverride {
            board: choice.board.as_ref().map(|name| self.board_name(name).to_owned()),
            ..choice.clone()
        });
        override_engines(&mut scenario, &engines.collect::<Vec<_>>())?;
        leave_out_steps(&mut scenario);
        for cafile in scenario.boards.iter_mut().flat_map(|board| &mut board.cafile) {
            *cafile = self.path().unwrap_or(Path::new("")).join(&cafile);
        }
        let source = SourceFile::new(&file, self.scenario());
        let unused = self.unused_confs(&scenario);
        let mut mistakes = Vec::new();
        let mut confs = Vec::new();
        let mut texts = Vec::new();
        let originals: BTreeMap<_, _> = self
            .project
            .iter()
            .flat_map(|project| &project.brokers)
            .map(|broker| (&broker.name, &broker.conf))
            .collect();
        for board in &scenario.boards {
            let unused = if mistakes.len() < MAX_SUGGESTIONS { &unused[..] } else { &[] };
            let mut text = self.conf_text(board, &source, unused).unwrap_or_else(|missing| {
                mistakes.push(missing);
                None
            });
            confs.push(match &mut text {
                Some(text) => {
                    let mut conf = self.parse_conf(&board.engine, text, host, &mut mistakes);
                    // Who can connect depends on the user's real file, and not on the lab's copy.
                    let real_conf = originals.get(&board.name).copied().unwrap_or(&conf);
                    conf.deployment.reach = real_conf.reach();
                    Some(conf)
                }
                None if board.needs_no_conf() => Some(Config::default()),
                None => None,
            });
            texts.push(text.unwrap_or_default());
        }
        if mistakes.is_empty() {
            mistakes.extend(Self::join_clusters(&scenario, &mut confs, &source));
            let confs: Vec<_> = confs.iter().flatten().collect();
            mistakes.extend(Self::check_bridges(&scenario, &confs, &source));
            mistakes.extend(Self::check_ports(&scenario, &confs, &source));
        }
        Ok(PartialScenario { scenario, confs, texts, mistakes })
    }

    /// Parses a config file, and completes `text` with the files that it includes or names.
    fn parse_conf(
        &self,
        engine: &Engine,
        text: &mut ConfText,
        host: &str,
        mistakes: &mut Vec<Mistake>,
    ) -> Config {
        let others = ScenarioFiles { files: &self.files, folder: self.path() };
        let joined = include::join(&text.file, &text.text, &others);
        let (mut conf, conf_mistakes) = read_for(engine, &text.file, &joined, host, &others);
        if let Some(folder) = &text.folder {
            conf.find_certificates(|path| folder.join(path));
        }
        conf.outside = Outside::of(&text.text, &joined.text, |path| self.find_outside(path));
        mistakes.extend(conf_mistakes);
        text.text = joined.text;
        text.origins = joined.origins;
        mistakes.extend(crate::conf::compatibility::check_logins(engine, text, &mut conf));
        crate::conf::compatibility::ignore_limits(engine, &mut conf);
        mistakes.extend(self.leaving_bridges(&conf));
        text.unsaved_files = crate::conf::mosquitto::parse_lines(&text.text)
            .filter(|line| matches!(line.option, "password_file" | "acl_file"))
            .filter_map(|line| self.files.get_key_value(line.value))
            .map(|(name, text)| (name.clone(), text.clone()))
            .collect();
        conf
    }

    /// Where a path in a config file leads, if that exists and is outside the scenario's folder.
    fn find_outside(&self, path: &str) -> Option<String> {
        let folder = self.path()?;
        let path = clean(&folder.join(path));
        (!path.starts_with(folder) && path.exists()).then(|| with_slashes(&path))
    }

    /// The current name of a board, which the user may still call by that of an earlier release.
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

    /// The text of a board's conf file; none for an external broker without one. If the file is
    /// missing, one of `unused` may be meant.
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
        let file = self.shown_name(name);
        let text = text.clone();
        Ok(Some(ConfText { file, text, folder: self.path.clone(), ..ConfText::default() }))
    }

    /// Adds a bridge from each node of a cluster to each other one, because the lab knows them all.
    fn join_clusters(
        scenario: &Scenario,
        confs: &mut [Option<Config>],
        source: &SourceFile<'_>,
    ) -> Vec<Mistake> {
        let mut nodes = Vec::new();
        let mut node_confs = Vec::new();
        for (board, conf) in scenario.boards.iter().zip(confs) {
            if board.engine == Engine::Native
                && let Some(conf) = conf
                && let Some(cluster) = conf.settings.cluster.clone()
            {
                let address = Address { host: "127.0.0.1".to_owned(), port: conf.ports()[0] };
                nodes.push(ClusterNode { board, name: cluster.node.clone(), address });
                node_confs.push((cluster, conf));
            }
        }
        let mut mistakes = Vec::new();
        for (at, (cluster, conf)) in node_confs.into_iter().enumerate() {
            let ClusterNode { board, name, .. } = &nodes[at];
            if let Some(other) = nodes[..at].iter().find(|other| other.name == *name) {
                let what = format!("`{}` has the same `cluster_node`: {name}", other.board.name);
                let help = "give each node a name of its own".to_owned();
                mistakes.push(source.mistake(board.line, what, Some(help)));
            }
            for other in nodes.iter().filter(|other| other.board.name != board.name) {
                conf.settings.bridges.push(cluster.bridge_to(&other.name, other.address.clone()));
            }
        }
        mistakes
    }
}

/// A board whose broker belongs to a cluster.
struct ClusterNode<'a> {
    board: &'a Board,
    /// The value of its option `cluster_node`.
    name: String,
    address: Address,
}

/// Removes each step that requires an engine, unless all brokers run that engine.
fn leave_out_steps(scenario: &mut Scenario) {
    let brokers = scenario.boards.iter().filter(|board| board.has_broker());
    let mut engines: Vec<_> = brokers.map(|board| &board.engine).collect();
    engines.dedup();
    scenario.steps.retain(|step| {
        step.engine.as_ref().is_none_or(|required| engines.iter().all(|used| *used == required))
    });
}

/// Applies the `--engine` options in their order. An option without a board is for all boards.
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
