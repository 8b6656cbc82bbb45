//! Finds the brokers in a [`Project`]: a folder of the user that has config files, perhaps Docker
//! files, and no `scenario.toml`. The commands, the windows and the web version all open such a
//! folder through this module, which changes nothing and starts nothing.
//!
//! Each broker is a `Found`. If several files describe one broker, only one of these `variants`
//! is used.
//!
//! ```text
//! tree --> search --+-- candidates                 which files are those of brokers
//!                   +-- compose, dockerfile        which container runs which of them
//!                   +-- paths, store               where the files are that they name
//!      --> variants --> hosts --> Project          one file for each broker; where bridges lead
//! ```

mod candidates;
pub mod compose;
mod container;
mod dockerfile;
mod found;
mod hosts;
mod input_files;
pub(crate) mod names;
mod paths;
mod search;
mod startup;
mod store;
#[cfg(test)]
mod tests;
pub(crate) mod tree;
mod understood;
mod variables;
mod variants;
mod wildcards;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) use self::found::Found;
pub use self::hosts::{KnownAddress, UnclearAddress};
pub use self::variables::add_env_file_to;
use twinboard_messaging::broker::Address;
use twinboard_messaging::text::with_slashes;

use self::names::{plain, unique};
use self::search::Search;
use self::tree::{Objection, Tree};
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::parse_lines;
use crate::conf::paths::{name as file_name, parent};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::scenario::read::suggestion;
use crate::conf::secrets::Secrets;
use crate::conf::site::{Lead, Source};

/// A list in a message has at most this many parts.
const MAX_LISTED: usize = 6;

#[derive(Debug, Clone, Default)]
pub struct Project {
    pub brokers: Vec<Found>,
    /// For each broker with variants, their paths. The first one is used.
    pub variants: Vec<Vec<String>>,
    /// The files that were passed over, each with the reason.
    left_out: Vec<String>,
    /// The file and the line of each placeholder for which a broker's config file was passed over.
    placeholders: Vec<String>,
    /// The config files of other brokers, which only look like those of mosquitto.
    foreign: Vec<String>,
    /// The mistakes that belong to no broker.
    pub mistakes: Vec<Mistake>,
    /// What the user has said about addresses that no bridge has.
    unused: Vec<KnownAddress>,
}

/// What the user says where the files leave a choice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Choices {
    pub addresses: Vec<KnownAddress>,
    /// The variants to use, as the ends of their paths.
    pub variants: Vec<String>,
}

impl Project {
    /// Tells `secrets` what only the original files show: the values from `.env`, and the lines
    /// without an option, which messages quote.
    pub fn add_secrets_to(&self, secrets: &mut Secrets) {
        for value in self.variable_values() {
            secrets.add_variable(value);
        }
        let lines = self.brokers.iter().flat_map(|broker| parse_lines(&broker.joined.text));
        for line in lines.filter(|line| line.value.is_empty() && line.meant_option().is_none()) {
            secrets.add_unlisted(line.text);
        }
    }

    /// The values from `.env` that are in the config files.
    pub(crate) fn variable_values(&self) -> impl Iterator<Item = &String> {
        let containers = self.brokers.iter().filter_map(|broker| broker.paths.container.as_ref());
        containers.flat_map(|container| &container.variable_values)
    }

    /// The brokers of these folders and files, as one system. `host` is the name of their machine.
    pub(crate) fn read(targets: &[&Path], choices: &Choices, host: &str) -> Result<Self, Mistake> {
        Self::read_changed(targets, choices, host, &BTreeMap::new())
    }

    /// Works as `Project::read`, as if the `changed` files had these texts. Their paths are
    /// absolute.
    ///
    /// # Errors
    /// If the targets cannot be read as one system.
    pub fn read_changed(
        targets: &[&Path],
        choices: &Choices,
        host: &str,
        changed: &BTreeMap<PathBuf, String>,
    ) -> Result<Self, Mistake> {
        let changed = Arc::new(changed.clone());
        let trees = targets.iter().map(|target| {
            let mut tree = Tree::on_disk(if target.is_dir() { target } else { parent(target) });
            tree.changed = Arc::clone(&changed);
            if target.is_dir() {
                return (tree, None);
            }
            let file = tree.root.join(target.file_name().unwrap_or_default());
            (tree, Some(file))
        });
        Self::search(&trees.collect::<Vec<_>>(), choices, host)
    }

    /// The brokers of these trees, as one system. If a tree comes with a path, only that file of it
    /// is meant.
    pub(crate) fn search(
        trees: &[(Tree, Option<PathBuf>)],
        choices: &Choices,
        host: &str,
    ) -> Result<Self, Mistake> {
        let mut project = Self::default();
        let mut other_hosts = Vec::new();
        for (tree, only) in trees {
            let folder =
                if tree.is_on_disk() { with_slashes(&tree.given) } else { "the files".to_owned() };
            let search = Search::run(tree, only.as_deref(), host);
            let mut search = search.map_err(|mistake| {
                mistake
                    .in_file(&folder)
                    .with_help("name the folder of the brokers, or a config file")
            })?;
            let foreign = search.left_out.extract_if(.., |(_, why)| *why == Objection::OtherBroker);
            let foreign: Vec<_> = foreign.map(|(file, _)| tree.shown(&file)).collect();
            for (file, why) in &search.left_out {
                match why {
                    Objection::Placeholder(line) if !search.found.is_empty() => {
                        project.placeholders.push(format!("{}:{line}", tree.relative(file)));
                    }
                    _ => project.left_out.push(format!("{} ({why})", tree.relative(file))),
                }
            }
            if search.found.is_empty() && search.mistakes.is_empty() && foreign.is_empty() {
                search.mistakes.push(no_broker_in(&folder, std::mem::take(&mut project.left_out)));
            }
            project.foreign.extend(foreign);
            project.mistakes.extend(search.mistakes);
            other_hosts.extend(search.other_hosts);
            project.add(search.found, choices, &other_hosts);
        }
        if project.brokers.is_empty()
            && let Some(file) = project.foreign.first()
        {
            let what = "this file seems to be for another broker, and no file is for mosquitto";
            let mistake =
                Mistake::of_file(file, what, "if it is for mosquitto, name it mosquitto.conf");
            project.mistakes.push(mistake.with_kind(MistakeKind::Unsupported));
        }
        let mut seen = BTreeSet::new();
        project.brokers.retain(|broker| {
            seen.insert((broker.path.clone(), broker.service().map(str::to_owned)))
        });
        give_names(&mut project.brokers, trees.len() > 1);
        project.check_choices(choices)?;
        store::check(&mut project.brokers);
        let mut leads = hosts::map(&project.brokers, &choices.addresses, &other_hosts);
        hosts::review_guesses(&project.brokers, &mut leads);
        let rivals =
            store::rivals(&project.brokers, &trees.iter().flat_map(|(_, only)| only).collect());
        for ((broker, leads), store_rival) in project.brokers.iter_mut().zip(leads).zip(rivals) {
            broker.set_site(leads, store_rival);
        }
        Ok(project)
    }

    /// Adds one variant of each broker: the one that the user has chosen, or else the usual one.
    fn add(&mut self, mut files: Vec<Found>, choices: &Choices, other_hosts: &[String]) {
        give_names(&mut files, false);
        let mut groups =
            variants::group(&files, &hosts::map(&files, &choices.addresses, other_hosts));
        groups.sort_by_cached_key(|group| files[group[0]].relative());
        let mut files: Vec<_> = files.into_iter().map(Some).collect();
        for group in groups {
            let mut group: Vec<_> = group.into_iter().filter_map(|at| files[at].take()).collect();
            group.sort_by_key(|file| {
                (
                    !choices.variants.contains(&file.relative()),
                    !choices.variants.iter().any(|chosen| file.path.ends_with(chosen)),
                )
            });
            if group.len() > 1 {
                self.variants.push(group.iter().map(Found::relative).collect());
            }
            self.brokers.push(group.swap_remove(0));
        }
    }

    /// Refuses choices that name no broker or file, and notes addresses that no bridge has.
    fn check_choices(&mut self, choices: &Choices) -> Result<(), Mistake> {
        for choice in &choices.addresses {
            if let Some(name) = &choice.broker
                && position(&self.brokers, name).is_none()
            {
                let names = self.brokers.iter().map(|broker| broker.name.as_str());
                let what = format!("there is no broker `{name}` in the folder");
                let help = suggestion(name, names).unwrap_or_default();
                return Err(Mistake::of_file(&format!("--address {choice}"), what, help));
            }
            let mut addresses = self.brokers.iter().flat_map(Found::addresses);
            if addresses.all(|address| *address != choice.address) {
                self.unused.push(choice.clone());
            }
        }
        for chosen in &choices.variants {
            if !self.brokers.iter().any(|broker| broker.path.ends_with(chosen)) {
                let files = self.variants.iter().flatten().map(String::as_str);
                let what = "no broker of the folder has this file";
                let help = suggestion(chosen, files).unwrap_or("leave out this option".to_owned());
                return Err(Mistake::of_file(&format!("--variant {chosen}"), what, help));
            }
        }
        Ok(())
    }

    /// The addresses that several brokers may have.
    pub fn unclear(&self) -> Vec<UnclearAddress> {
        let mut all = BTreeMap::new();
        for broker in &self.brokers {
            for bridge in &broker.conf.settings.bridges {
                for address in &bridge.addresses {
                    let Lead::Unclear(ends) = broker.lead(address) else { continue };
                    all.entry(address).or_insert_with(|| UnclearAddress {
                        address: address.clone(),
                        bridge: format!("`{}` of {}", bridge.name, broker.relative()),
                        brokers: ends.iter().map(|at| self.brokers[*at].name.clone()).collect(),
                    });
                }
            }
        }
        all.into_values().collect()
    }

    /// What was found, guessed and left out, in sentences.
    pub(crate) fn summary(&self) -> Vec<String> {
        self.found().into_iter().chain(self.unfilled()).chain(self.remarks()).collect()
    }

    /// The sentence on the config files that are left out only because of a placeholder.
    pub fn unfilled(&self) -> Option<String> {
        if self.placeholders.is_empty() {
            return None;
        }
        let places = listed(self.placeholders.iter().cloned());
        Some(format!("Left out: the whole file of {places}, until you fill in its placeholders."))
    }

    /// The sentence that lists the brokers.
    pub fn found(&self) -> Option<String> {
        let brokers = self.brokers.iter().map(|broker| {
            let how = match broker.source {
                _ if broker.is_part() => ", only its bridges",
                Source::Unseen => ", with an unknown config file",
                Source::Image => ", with the config file of its image",
                Source::NoConfig => ", without a config file",
                Source::Package => ", with the mosquitto.conf of Debian's package",
                _ if broker.paths.container.is_some() => ", in a container",
                _ => "",
            };
            format!("{} ({}{how})", broker.name, broker.relative())
        });
        if self.brokers.is_empty() { None } else { Some(format!("Found: {}.", listed(brokers))) }
    }

    /// The sentences on what was guessed and left out.
    pub fn remarks(&self) -> Vec<String> {
        let left_out = listed(self.left_out.iter().cloned());
        let mut lines = Vec::new();
        if !self.foreign.is_empty() {
            let files = listed(self.foreign.iter().cloned());
            lines.push(format!(
                "Not checked: {files}: this seems to be the config of another broker than \
                 mosquitto."
            ));
        }
        if !left_out.is_empty() {
            lines.push(format!("Left out: {left_out}."));
        }
        for files in &self.variants {
            lines.push(format!(
                "{} is used instead of {}: choose with `--variant {}`.",
                files[0],
                listed(files[1..].iter().cloned()),
                twinboard_messaging::text::shell_word(&files[1])
            ));
        }
        lines.extend(self.guesses());
        for (address, broker) in self.unlikely().into_iter().take(MAX_LISTED) {
            let name = &self.brokers[broker].name;
            lines.push(format!("If {address} is {name}, add `--address {address}={name}`."));
        }
        for UnclearAddress { address, bridge, brokers } in self.unclear() {
            lines.push(format!(
                "{address}, where the bridge {bridge} leads, may be one of {}: choose with \
                 `--address {address}={}`.",
                listed(brokers.iter().cloned()),
                brokers[0]
            ));
        }
        for choice in &self.unused {
            let addresses: BTreeSet<_> =
                self.brokers.iter().flat_map(Found::addresses).map(Address::to_string).collect();
            lines.push(format!(
                "`--address {choice}` has no effect: no bridge has this address. The bridges \
                 have: {}.",
                listed(addresses)
            ));
        }
        lines
    }

    /// The addresses that count as outside the folder, each with the index of a broker that may have it.
    fn unlikely(&self) -> BTreeSet<(&Address, usize)> {
        let mut all = BTreeSet::new();
        for broker in &self.brokers {
            for address in broker.addresses() {
                if let Lead::Unlikely(other) = broker.lead(address) {
                    all.insert((address, *other));
                }
            }
        }
        all
    }

    /// A remark for each address whose broker was guessed.
    fn guesses(&self) -> BTreeSet<String> {
        let mut guesses = BTreeSet::new();
        for broker in &self.brokers {
            for address in broker.addresses() {
                // A number as a host is the port of `address HOST PORT`, and has a finding.
                if let Lead::Guessed(at, _) = broker.lead(address)
                    && address.host.parse::<u16>().is_err()
                {
                    let name = &self.brokers[*at].name;
                    guesses.insert(format!(
                        "{address} is assumed to be {name}. If it is another broker: \
                         `--address {address}=simulated`."
                    ));
                }
            }
        }
        guesses
    }
}

fn no_broker_in(folder: &str, left_out: Vec<String>) -> Mistake {
    let what = format!("there is no {SCENARIO_FILE} and no .conf file of a broker in this folder");
    let files = listed(left_out);
    let help = if files.is_empty() {
        "name a scenario's folder, or config files".to_owned()
    } else {
        format!("to open one of these files anyway, give its path. Left out: {files}")
    };
    Mistake::of_file(folder, what, help)
}

/// Joins parts as `a, b, c`. Of a long list, it gives the beginning and the number of the others.
pub fn listed(parts: impl IntoIterator<Item = String>) -> String {
    twinboard_messaging::text::listed(parts, MAX_LISTED)
}

/// The index of the broker with this name, or old name, in any letter case.
pub(crate) fn position(brokers: &[Found], name: &str) -> Option<usize> {
    let is_similar = |broker: &Found| {
        broker.old_name.iter().chain([&broker.name]).any(|other| other.eq_ignore_ascii_case(name))
    };
    let exact = brokers.iter().position(|broker| broker.name == name);
    exact.or_else(|| brokers.iter().position(is_similar))
}

/// Gives each broker a unique name: that of its compose service, or else one from its path. With
/// `several_trees`, the path includes the folder that the user has named.
fn give_names(brokers: &mut [Found], several_trees: bool) {
    let mut services: BTreeMap<String, usize> = BTreeMap::new();
    for container in brokers.iter().filter_map(|broker| broker.paths.container.as_ref()) {
        *services.entry(container.service.clone()).or_default() += 1;
    }
    let several = brokers.len() > 1;
    let mut taken = BTreeSet::new();
    for broker in brokers {
        let path =
            if several_trees { broker.paths.tree.shown(&broker.path) } else { broker.relative() };
        let in_compose = broker.source.is_in_compose_file();
        let path =
            if in_compose { Path::new(&path).with_file_name("mosquitto") } else { path.into() };
        let name = if let Some(container) = &broker.paths.container
            && !container.has_only_dockerfile
            && services[&container.service] == 1
        {
            container.service.clone()
        } else if broker.path.starts_with(&broker.paths.tree.root) {
            candidates::broker_name(&path, several)
        } else {
            candidates::broker_name(file_name(&path).as_ref(), several)
        };
        let name = plain(name.strip_prefix("mosquitto.").unwrap_or(&name));
        broker.name = unique(name, |name| taken.contains(name));
        broker.old_name =
            candidates::old_name(&broker.relative()).map(plain).filter(|old| *old != broker.name);
        taken.insert(broker.name.clone());
    }
}

/// Projects count as equal if their brokers have the same config texts.
impl PartialEq for Project {
    fn eq(&self, other: &Self) -> bool {
        self.brokers
            .iter()
            .map(|broker| &broker.joined.text)
            .eq(other.brokers.iter().map(|broker| &broker.joined.text))
    }
}

impl Eq for Project {}
