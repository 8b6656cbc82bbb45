//! Finds the mistakes that show only when the files of a scenario are compared: a step names a
//! bridge or a cable that does not exist, two bridges have one name, or two boards have one port.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::Address;

use super::Folder;
use super::open::CheckedScenario;
use crate::conf::error::{ConfError, Mistake};
use crate::conf::mosquitto::Config;
use crate::conf::scenario::read::{MAX_SUGGESTIONS, suggestion};
use crate::conf::scenario::source::SourceFile;
use crate::conf::scenario::{Board, Scenario, Step};

impl CheckedScenario {
    /// Parses a step in one line of TOML, and checks the names in it.
    ///
    /// # Errors
    /// What is wrong, in the words that [`Folder::open`] uses for a script.
    pub fn step(&self, text: &str) -> Result<Step, ConfError> {
        let step = self.scenario.step(text)?;
        let mistake =
            |(what, help)| Mistake { file: "this step".to_owned(), help, ..Mistake::new(what) };
        match self.unknown_name(&step) {
            Some(found) => Err(mistake(found).into()),
            None => Ok(step),
        }
    }

    /// What is wrong and what to do, if a step names a bridge or a cable that does not exist.
    #[must_use]
    pub fn unknown_name(&self, step: &Step) -> Option<(String, Option<String>)> {
        let bridge = step.action.bridge();
        let cable = step.action.cable();
        if bridge.is_none() && cable.is_none() {
            return None;
        }
        let names = Names::of(&self.scenario, self.confs.iter());
        let bridge = bridge.and_then(|name| names.unknown_bridge(name));
        let unknown = bridge.or_else(|| names.unknown_cable(cable?))?;
        let help = unknown.suggestion();
        Some((unknown.message, help))
    }
}

impl Folder {
    /// Reports the bridges without TLS that lead to another machine, if the system runs copies of
    /// the user's files. A copy has lost its TLS, so it would send the real password unencrypted.
    pub(super) fn leaving_bridges(&self, conf: &Config) -> Vec<Mistake> {
        if self.home.originals.brokers.is_empty() {
            return Vec::new();
        }
        let what = "Twinboard runs copies of your config files, and their bridges may not connect \
                    to another machine";
        let help =
            "write the port of another board; you can enter the real addresses under *Save as…*";
        let mut mistakes = Vec::new();
        for (bridge, lines) in conf.settings.bridges.iter().zip(&conf.lines.bridges) {
            if bridge.tls.is_none() && !bridge.addresses.iter().all(Address::is_loopback) {
                let line = Some(lines.line_or_start("address"));
                mistakes.push(Mistake { line, ..Mistake::of_file(&conf.file, what, help) });
            }
        }
        mistakes
    }

    /// Bridges and cables that `scenario.toml` names but no file defines, and bridges with the same
    /// name.
    pub(super) fn check_bridges(
        scenario: &Scenario,
        confs: &[&Config],
        source: &SourceFile<'_>,
    ) -> Vec<Mistake> {
        let names = Names::of(scenario, confs.iter().copied());
        let bridges = scenario.referenced_bridges();
        let bridges = bridges.filter_map(|(name, line)| Some((line, names.unknown_bridge(name)?)));
        let cables = scenario.referenced_cables();
        let cables = cables.filter_map(|(name, line)| Some((line, names.unknown_cable(name)?)));
        let mut mistakes = Vec::new();
        for (line, unknown) in bridges.chain(cables) {
            let help = if mistakes.len() < MAX_SUGGESTIONS { unknown.suggestion() } else { None };
            mistakes.push(source.mistake(line, unknown.message, help));
        }
        mistakes.sort_by_key(|mistake| mistake.line);
        let mut owners = BTreeMap::new();
        for (board, conf) in scenario.boards.iter().zip(confs) {
            for bridge in &conf.settings.bridges {
                if let Some(other) = owners.insert(bridge.name.as_str(), &board.name) {
                    let what = format!("`{other}` also has a `connection {}`", bridge.name);
                    let help = "each bridge of a scenario needs its own name".to_owned();
                    mistakes.push(source.mistake(board.line, what, Some(help)));
                }
            }
        }
        mistakes
    }

    /// Boards that listen on the same port.
    pub(super) fn check_ports(
        scenario: &Scenario,
        confs: &[&Config],
        source: &SourceFile<'_>,
    ) -> Vec<Mistake> {
        let mut owners: BTreeMap<u16, &Board> = BTreeMap::new();
        let mut mistakes = Vec::new();
        for (board, conf) in scenario.boards.iter().zip(confs) {
            // A board without a conf file has no port of a broker.
            let mut ports = if board.conf.is_some() { conf.ports() } else { Vec::new() };
            if let Some(balancer) = &board.balancer {
                ports.push(balancer.port);
                ports.extend(balancer.http);
            }
            for port in ports {
                let other = *owners.entry(port).or_insert(board);
                if other.name != board.name {
                    let what = format!("`{}` listens on port {port} as well", other.name);
                    let file = match &board.conf {
                        Some(file) if conf.ports().contains(&port) => format!(" in {file}"),
                        _ => String::new(),
                    };
                    let help = format!("give `{}` another port{file}", board.name);
                    mistakes.push(source.mistake(board.line, what, Some(help)));
                }
            }
        }
        mistakes
    }
}

/// The names that steps and expectations can use.
struct Names {
    bridges: BTreeSet<String>,
    cables: BTreeSet<String>,
}

/// A name that no bridge or cable has.
struct UnknownName<'a> {
    message: String,
    name: &'a str,
    /// The names that may be meant.
    candidates: &'a BTreeSet<String>,
}

impl UnknownName<'_> {
    fn suggestion(&self) -> Option<String> {
        suggestion(self.name, self.candidates.iter().map(String::as_str))
    }
}

impl Names {
    fn of<'a>(scenario: &Scenario, confs: impl Iterator<Item = &'a Config>) -> Self {
        let confs: Vec<_> = confs.collect();
        let bridges = confs.iter().flat_map(|conf| &conf.settings.bridges);
        let bridges: BTreeSet<_> = bridges.map(|bridge| bridge.name.clone()).collect();
        let boards =
            || scenario.boards.iter().zip(&confs).filter(|(board, _)| board.conf.is_some());
        let standby_cables = boards().filter_map(|(board, conf)| {
            let standby = conf.settings.standby.as_ref()?;
            let other = boards().find(|(other, conf)| {
                other.name != board.name
                    && standby.other.is_loopback()
                    && conf.ports().contains(&standby.other.port)
            });
            Some(standby.cable_between(
                &board.name,
                other.map_or(&standby.other.host, |(other, _)| &other.name),
            ))
        });
        Self {
            cables: bridges
                .iter()
                .cloned()
                .chain(scenario.own_cables())
                .chain(standby_cables)
                .collect(),
            bridges,
        }
    }

    fn unknown_bridge<'a>(&'a self, name: &'a str) -> Option<UnknownName<'a>> {
        if self.bridges.contains(name) {
            return None;
        }
        let message = format!("no config file has a `connection {name}`");
        Some(UnknownName { message, name, candidates: &self.bridges })
    }

    fn unknown_cable<'a>(&'a self, name: &'a str) -> Option<UnknownName<'a>> {
        if self.cables.contains(name) {
            return None;
        }
        let message = format!("there is no cable `{name}`");
        Some(UnknownName { message, name, candidates: &self.cables })
    }
}
