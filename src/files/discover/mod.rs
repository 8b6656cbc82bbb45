//! Finds the brokers in a [`Project`]: a folder of the user that has config files, perhaps Docker
//! files, and no `scenario.toml`. The commands, the windows and the web version all open such a
//! folder through this module, which changes nothing and starts nothing.
//!
//! Each broker is a [`Found`]. Its [`Site`] says where it runs, and its [`Lead`]s say which
//! other broker each address of its bridges means. *Variants* are alternative files for one broker,
//! as for tests and for production. A broker's *store* is its persistence file.
//!
//! ```text
//! tree --> search --+-- candidates                 which files are those of brokers
//!                   +-- compose, dockerfile        which container runs which of them
//!                   +-- paths, store               where the files are that they name
//!      --> variants --> hosts --> Project          one file for each broker; where bridges lead
//! ```

mod candidates;
pub(crate) mod compose;
mod dockerfile;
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

pub use self::hosts::{KnownAddress, UnclearAddress};
use self::names::{plain, unique};
use self::paths::Paths;
use self::search::Search;
use self::tree::{Objection, Tree};
use crate::broker::Address;
use crate::conf::advice::correction::Correction;
use crate::conf::advice::version_2_0::{self, IMAGE_OF_2_1};
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::include::Joined;
use crate::conf::mosquitto::value::Kind;
use crate::conf::mosquitto::{
    Config, DEFAULT_PORT, Document, Listener, OtherFiles, include, is_new_in_2_1, is_own_option,
    read_for,
};
use crate::conf::paths::{name as file_name, parent};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::scenario::read::suggestion;
use crate::conf::site::{Image, Lead, Site, Source, StoreRival};
use crate::conf::{Engine, vernemq};
use crate::text::with_slashes;

/// A list in a message has at most so many parts.
const MAX_LISTED: usize = 6;

#[derive(Debug, Clone, Default)]
pub(crate) struct Project {
    pub brokers: Vec<Found>,
    /// For each broker with variants, their paths. The first one is used.
    pub variants: Vec<Vec<String>>,
    /// The files that were passed over, each with the reason.
    left_out: Vec<String>,
    /// The config files of other brokers, which only look like those of mosquitto.
    foreign: Vec<String>,
    /// The mistakes that belong to no broker.
    pub mistakes: Vec<Mistake>,
    /// What the user has said about addresses that no bridge has.
    unused: Vec<KnownAddress>,
}

/// What the user says where the files leave a choice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Choices {
    pub addresses: Vec<KnownAddress>,
    /// The variants to use, as the ends of their paths.
    pub variants: Vec<String>,
}

/// A broker of a project.
#[derive(Debug, Clone)]
pub(crate) struct Found {
    pub name: String,
    /// Its name in earlier releases, under which it may have a stored state.
    pub old_name: Option<String>,
    pub path: PathBuf,
    pub source: Source,
    pub text: String,
    /// Its text together with the files that it includes.
    pub(crate) joined: Joined,
    /// Its container, and the way to the files that it names.
    pub paths: Paths,
    pub conf: Config,
    pub mistakes: Vec<Mistake>,
}

impl Project {
    /// The brokers of these folders and files, as one system. `host` is the name of their machine.
    pub(crate) fn read(targets: &[&Path], choices: &Choices, host: &str) -> Result<Self, Mistake> {
        Self::read_changed(targets, choices, host, &BTreeMap::new())
    }

    /// Works as [`Project::read`], as if the `changed` files had these texts. Their paths are
    /// absolute.
    pub(crate) fn read_changed(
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
            let mut search = search.map_err(|what| {
                Mistake::of_file(&folder, what, "name the folder of the brokers, or a config file")
            })?;
            let foreign = search.left_out.extract_if(.., |(_, why)| *why == Objection::OtherBroker);
            let foreign: Vec<_> = foreign.map(|(file, _)| tree.shown(&file)).collect();
            project.left_out.extend(
                search
                    .left_out
                    .iter()
                    .map(|(file, why)| format!("{} ({why})", tree.relative(file))),
            );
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
        let leads = hosts::map(&project.brokers, &choices.addresses, &other_hosts);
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
    pub(crate) fn unclear(&self) -> Vec<UnclearAddress> {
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
        self.found().into_iter().chain(self.remarks()).collect()
    }

    /// The sentence that lists the brokers.
    pub(crate) fn found(&self) -> Option<String> {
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
    pub(crate) fn remarks(&self) -> Vec<String> {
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
                crate::text::shell_word(&files[1])
            ));
        }
        lines.extend(self.guesses());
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

    /// A remark for each address whose broker was guessed from its port.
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
                        "{address} is assumed to be {name}, the only broker in these files that \
                         fits. If it is another broker: `--address {address}=simulated`."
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
pub(crate) fn listed(parts: impl IntoIterator<Item = String>) -> String {
    crate::text::listed(parts, MAX_LISTED)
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

impl Found {
    fn read(path: &Path, text: String, source: Source, paths: Paths, host: &str) -> Self {
        let source = if vernemq::as_conf(&text).is_some() { Source::VerneMq } else { source };
        let file = paths.tree.shown(path);
        let mut joined = include::join(&file, &text, &paths);
        if source == Source::Toml || source.is_in_compose_file() {
            joined.origins.place_all(
                &file,
                paths.container.as_ref().map_or(1, |container| container.place.1),
            );
        }
        if let Some(container) = &paths.container {
            joined.origins.image = container.image.filter(|_| !container.has_unknown_version);
            joined.origins.allowed.extend(container.allowed.iter().cloned());
        }
        let (mut conf, mut mistakes) = read_for(&Engine::Native, &file, &joined, host, &paths);
        conf.find_certificates(|path| paths.shown(&path.to_string_lossy()).into());
        if source == Source::VerneMq {
            // The notes are about lines that were made for mosquitto, and the mistakes quote such
            // lines.
            conf.notes.clear();
            conf.origins.unexamined = vernemq::unexamined(&text);
            for mistake in &mut mistakes {
                mistake.text.clear();
            }
        }
        let mut found = Self {
            name: String::new(),
            old_name: None,
            path: path.to_owned(),
            source,
            text,
            joined,
            paths,
            conf,
            mistakes,
        };
        if found.is_mosquitto() {
            found.conf.count_plugin_as_persistence();
            found.adapt_to_image();
        } else {
            found.conf.notes.retain(|note| note.kind != MistakeKind::Refused);
        }
        found
    }

    /// Records in its config where the broker runs, for the checks.
    fn set_site(&mut self, leads: BTreeMap<Address, Lead>, store_rival: Option<StoreRival>) {
        self.conf.origins.site = Some(Arc::new(Site {
            source: self.source,
            container: self.paths.container.clone(),
            leads,
            store: self.store(),
            store_fault: self.store_fault(),
            location: self.location(),
            may_be_included: self.may_be_included(),
            is_part: self.is_part(),
            image_files: self.image_files(),
            absent_files: self.absent_files(),
            relative_files: self.relative_files(),
            login_files: self.conf.origins.login_files.clone(),
            is_deployed: self.is_deployed(),
            store_rival,
            folder: self.paths.folder.clone(),
        }));
        self.conf.origins.other_broker =
            if self.source == Source::VerneMq { Some("VerneMQ") } else { None };
    }

    /// The name of its container's service.
    fn service(&self) -> Option<&str> {
        Some(&self.paths.container.as_ref()?.service)
    }

    pub(crate) fn image(&self) -> Option<Image> {
        self.paths.container.as_ref()?.image
    }

    /// Whether the real broker is mosquitto. With an option that only Twinboard has, it is
    /// `twinboard broker`, unless it runs in mosquitto's image.
    pub(crate) fn is_mosquitto(&self) -> bool {
        !matches!(self.source, Source::VerneMq | Source::Toml)
            && (self.image().is_some() || !self.conf.is_only_for_twinboard())
    }

    /// Adapts the config to the version of mosquitto in the container's image, and notes the
    /// options which that version refuses.
    fn adapt_to_image(&mut self) {
        let Some(image) = self.image() else { return };
        let conf = &mut self.conf;
        if matches!(image, Image::V2_0(_)) {
            conf.notes.iter_mut().for_each(Mistake::name_mosquitto_2_0);
            self.mistakes.iter_mut().chain(&mut conf.notes).for_each(version_2_0::accept_unit);
        }
        for entry in Document::new(&self.joined.text).entries() {
            let line = entry.line.number;
            let newer =
                |advice: Correction| advice.followed_by(&format!(", or use `{IMAGE_OF_2_1}`"));
            let (unknown, correction) = match entry.name() {
                own if is_own_option(own) => (
                    own,
                    Correction::remove(line)
                        .followed_by(", or run the file with `twinboard broker`"),
                ),
                _ if image == Image::V2_1 => continue,
                new if is_new_in_2_1(new) => (new, newer(version_2_0::advice(new, line, conf))),
                _ => match version_2_0::advice_for_value(&entry.line) {
                    Some(advice) => (entry.word(), newer(advice)),
                    None => continue,
                },
            };
            let what = format!(
                "the mosquitto of this image does not know `{unknown}`, and does not start"
            );
            let help = conf.advise(line, correction);
            let note = Mistake::new(what).with_help(help).with_kind(MistakeKind::Refused);
            let mut note = entry.line.mistake(&conf.file, note);
            conf.origins.place(&mut note);
            // Such a note would advise to keep the line.
            conf.notes.retain(|other| {
                other.kind != MistakeKind::Unsupported
                    || (&other.file, other.line) != (&note.file, note.line)
            });
            conf.notes.push(note);
        }
        // Older versions only tell an MQTT 5 client the limit, and refuse nobody. [mosquitto's
        // change log, 2.0.12]
        if matches!(image, Image::V1 | Image::V2_0(..12)) {
            let settings = &mut conf.settings;
            for limits in settings.limits_by_port.values_mut().chain([&mut settings.limits]) {
                limits.max_keepalive_s = 0;
            }
        }
        // Without a `listener` line, version 1 listens on all addresses.
        if image == Image::V1 && conf.listeners.is_empty() {
            conf.listeners.push(Listener::new(DEFAULT_PORT, None, 1));
        }
    }

    /// The path of its file in the folder.
    pub(crate) fn relative(&self) -> String {
        let path = self.paths.tree.relative(&self.path);
        if path.is_empty() { file_name(&self.path).to_owned() } else { path }
    }

    /// Its main file and the included ones, each with its name in messages, its path and its text.
    #[cfg(feature = "live")]
    pub(crate) fn conf_files(&self) -> Vec<(String, PathBuf, &str)> {
        let mut files = Vec::new();
        if self.source == Source::File {
            files.push((self.conf.file.clone(), self.path.clone(), self.text.as_str()));
        }
        for (named, text) in &self.joined.included {
            if let Ok(path) = self.paths.find(named) {
                files.push((self.paths.shown(named), path, text.as_str()));
            }
        }
        files
    }

    /// Why the real broker would not start, and what could make that false. A certain reason comes
    /// first.
    pub(crate) fn start_problem(&self) -> Option<(&Mistake, Option<String>)> {
        let refused = self.conf.notes.iter().filter(|note| note.kind == MistakeKind::Refused);
        let all = self.mistakes.iter().filter(|mistake| mistake.stops_mosquitto()).chain(refused);
        all.map(|mistake| (mistake, self.conf.site().and_then(|site| site.doubt(mistake))))
            .min_by_key(|(_, doubt)| doubt.is_some())
    }

    /// The other files that it includes or names, as far as they are here.
    pub(crate) fn named_files(&self) -> BTreeSet<PathBuf> {
        let document = Document::new(&self.joined.text);
        let named = document
            .entries()
            .filter(|entry| entry.option.is_some_and(|option| matches!(option.kind, Kind::Path(_))))
            .map(|entry| entry.text());
        let all = named.chain(self.joined.included.iter().map(|(path, _)| path.as_str()));
        all.filter_map(|path| self.paths.find(path).ok())
            .filter(|path| *path != self.path)
            .collect()
    }

    /// Whether the user has only the bridges of a broker, and an unseen main file includes them.
    fn is_part(&self) -> bool {
        let has_only_bridges = !self.conf.settings.bridges.is_empty()
            && self.conf.listeners.is_empty()
            && !self.conf.is_only_for_twinboard()
            && self.paths.container.is_none();
        has_only_bridges
            && match self.source {
                Source::File => !candidates::is_main_file(&self.path, &self.text),
                Source::Package => {
                    !self.joined.included.iter().any(|(_, text)| candidates::has_main_option(text))
                }
                _ => false,
            }
    }

    /// The addresses of its bridges, and that of its standby partner.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = &Address> {
        let settings = &self.conf.settings;
        settings
            .bridges
            .iter()
            .flat_map(|bridge| &bridge.addresses)
            .chain(settings.standby.iter().map(|standby| &standby.other))
    }

    /// Where one of its addresses leads.
    pub(crate) fn lead(&self, address: &Address) -> &Lead {
        self.conf.site().and_then(|site| site.leads.get(address)).unwrap_or(&Lead::Outside)
    }

    /// Whether both run in containers of one compose project. They would reach each other by name.
    fn shares_compose_project(&self, other: &Self) -> bool {
        let folder = |found: &Self| {
            let container = found
                .paths
                .container
                .as_ref()
                .filter(|container| !container.has_only_dockerfile)?;
            Some(parent(container.place.0.as_ref()).to_owned())
        };
        folder(self).is_some() && folder(self) == folder(other)
    }

    fn is_same_service(&self, other: &Self) -> bool {
        self.shares_compose_project(other) && self.service() == other.service()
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
