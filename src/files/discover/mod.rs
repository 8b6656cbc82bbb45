//! Somebody's folder with the files of brokers, and without a `scenario.toml`. Every command, the windows and the page
//! find its brokers, hosts and files here. It changes nothing, and starts nothing.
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
pub(crate) mod names;
mod paths;
mod search;
mod startup;
mod store;
#[cfg(test)]
mod tests;
pub(crate) mod tree;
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
use self::tree::Tree;
use crate::broker::Address;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::include::Joined;
use crate::conf::mosquitto::value::{Content, Kind};
use crate::conf::mosquitto::{
    Config, DEFAULT_PORT, Document, Listener, OtherFiles, include, is_new_in_2_1, is_own_option,
    options, read_for,
};
use crate::conf::paths::{name as file_name, parent};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::scenario::read::suggestion;
use crate::conf::site::{Image, Lead, Site, Source};
use crate::conf::{Engine, vernemq};
use crate::text::with_slashes;

/// A list in a message has at most so many parts.
const MAX_LISTED: usize = 6;

#[derive(Debug, Clone, Default)]
pub(crate) struct Project {
    pub brokers: Vec<Found>,
    /// The files of each broker that has several, the one that is taken first.
    pub variants: Vec<Vec<String>>,
    /// Each file with the reason.
    left_out: Vec<String>,
    /// Those that belong to no broker.
    pub mistakes: Vec<Mistake>,
    /// What the user has said about addresses that no bridge has.
    unused: Vec<KnownAddress>,
}

/// What the user says where the files leave a choice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Choices {
    pub addresses: Vec<KnownAddress>,
    /// The ends of paths.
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
    pub(crate) joined: Joined,
    pub paths: Paths,
    pub conf: Config,
    pub mistakes: Vec<Mistake>,
}

impl Project {
    /// The brokers of these folders and files, as one system. `host` is the name of their machine.
    pub(crate) fn read(targets: &[&Path], choices: &Choices, host: &str) -> Result<Self, Mistake> {
        Self::read_changed(targets, choices, host, &BTreeMap::new())
    }

    /// The same as if some files had other texts. Their paths are absolute.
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
            let only =
                (!target.is_dir()).then(|| tree.root.join(target.file_name().unwrap_or_default()));
            (tree, only)
        });
        Self::search(&trees.collect::<Vec<_>>(), choices, host)
    }

    /// The same for trees. Of each, only one file may be meant.
    pub(crate) fn search(
        trees: &[(Tree, Option<PathBuf>)],
        choices: &Choices,
        host: &str,
    ) -> Result<Self, Mistake> {
        let (mut project, mut other_hosts) = (Self::default(), Vec::new());
        for (tree, only) in trees {
            let folder =
                if tree.is_on_disk() { with_slashes(&tree.given) } else { "the files".to_owned() };
            let search = Search::run(tree, only.as_deref(), host);
            let mut search = search.map_err(|what| {
                Mistake::of_file(&folder, what, "name the folder of the brokers, or a config file")
            })?;
            project.left_out.extend(
                search
                    .left_out
                    .iter()
                    .map(|(file, why)| format!("{} ({why})", tree.relative(file))),
            );
            if search.found.is_empty() && search.mistakes.is_empty() {
                let what = format!(
                    "there is no {SCENARIO_FILE} and no .conf file of a broker in this folder"
                );
                let help = match listed(project.left_out.drain(..)) {
                    none if none.is_empty() => {
                        "name a scenario's folder, or config files".to_owned()
                    }
                    files => format!(
                        "to open one of these files anyway, give its path. Left out: {files}"
                    ),
                };
                search.mistakes.push(Mistake::of_file(&folder, what, help));
            }
            project.mistakes.extend(search.mistakes);
            other_hosts.extend(search.other_hosts);
            project.add(search.found, choices, &other_hosts);
        }
        let mut seen = BTreeSet::new();
        project.brokers.retain(|broker| {
            seen.insert((
                broker.path.clone(),
                broker.paths.container.as_ref().map(|own| own.service.clone()),
            ))
        });
        give_names(&mut project.brokers, trees.len() > 1);
        project.check(choices)?;
        store::check(&mut project.brokers);
        let leads = hosts::map(&project.brokers, &choices.addresses, &other_hosts);
        let rivals =
            store::rivals(&project.brokers, &trees.iter().flat_map(|(_, only)| only).collect());
        for ((broker, leads), store_rival) in project.brokers.iter_mut().zip(leads).zip(rivals) {
            let (source, container) = (broker.source, broker.paths.container.clone());
            broker.conf.origins.site = Some(Arc::new(Site {
                source,
                container,
                leads,
                store: broker.store(),
                store_fault: broker.store_fault(),
                location: broker.location(),
                may_be_included: broker.may_be_included(),
                is_part: broker.is_part(),
                image_files: broker.image_files(),
                store_rival,
                folder: broker.paths.folder.clone(),
            }));
            broker.conf.origins.other_broker = (source == Source::VerneMq).then_some("VerneMQ");
        }
        Ok(project)
    }

    /// Adds one of the files of each broker.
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

    fn check(&mut self, choices: &Choices) -> Result<(), Mistake> {
        for known in &choices.addresses {
            if let Some(name) =
                known.broker.as_ref().filter(|name| position(&self.brokers, name).is_none())
            {
                let help = suggestion(name, self.brokers.iter().map(|broker| broker.name.as_str()))
                    .unwrap_or_default();
                return Err(Mistake::of_file(
                    &format!("--address {known}"),
                    format!("there is no broker `{name}` in the folder"),
                    help,
                ));
            }
            if self
                .brokers
                .iter()
                .flat_map(Found::addresses)
                .all(|address| *address != known.address)
            {
                self.unused.push(known.clone());
            }
        }
        let unknown = choices
            .variants
            .iter()
            .find(|chosen| !self.brokers.iter().any(|broker| broker.path.ends_with(chosen)));
        unknown.map_or(Ok(()), |chosen| {
            let help = suggestion(chosen, self.variants.iter().flatten().map(String::as_str))
                .unwrap_or("leave out this option".to_owned());
            Err(Mistake::of_file(
                &format!("--variant {chosen}"),
                "no broker of the folder has this file",
                help,
            ))
        })
    }

    /// The addresses that several brokers may have.
    pub(crate) fn unclear(&self) -> Vec<UnclearAddress> {
        let mut all = BTreeMap::new();
        for (broker, bridge) in self.brokers.iter().flat_map(|broker| {
            broker.conf.settings.bridges.iter().map(move |bridge| (broker, bridge))
        }) {
            for address in &bridge.addresses {
                let Lead::Unclear(ends) = broker.lead(address) else { continue };
                all.entry(address).or_insert_with(|| UnclearAddress {
                    address: address.clone(),
                    bridge: format!("`{}` of {}", bridge.name, broker.relative()),
                    brokers: ends.iter().map(|at| self.brokers[*at].name.clone()).collect(),
                });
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
        (!self.brokers.is_empty()).then(|| format!("Found: {}.", listed(brokers)))
    }

    /// The sentences on what was guessed and left out.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let left_out = listed(self.left_out.iter().cloned());
        let mut lines =
            Vec::from_iter((!left_out.is_empty()).then(|| format!("Left out: {left_out}.")));
        for files in &self.variants {
            lines.push(format!(
                "{} is used instead of {}: choose with `--variant {}`.",
                files[0],
                listed(files[1..].iter().cloned()),
                files[1]
            ));
        }
        let mut guesses = BTreeSet::new();
        for (broker, address) in self
            .brokers
            .iter()
            .flat_map(|broker| broker.addresses().map(move |address| (broker, address)))
        {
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
        lines.extend(guesses);
        lines.extend(self.unclear().iter().map(|UnclearAddress { address, bridge, brokers }| {
            format!("{address}, where the bridge {bridge} leads, may be one of {}: choose with `--address {address}={}`.", listed(brokers.iter().cloned()), brokers[0])
        }));
        lines.extend(self.unused.iter().map(|known| {
            let all: BTreeSet<_> =
                self.brokers.iter().flat_map(Found::addresses).map(Address::to_string).collect();
            format!(
                "`--address {known}` has no effect: no bridge has this address. The bridges have: {}.",
                listed(all)
            )
        }));
        lines
    }
}

/// `a, b, c`; of a long list, the beginning and the number of the others.
pub(crate) fn listed(parts: impl IntoIterator<Item = String>) -> String {
    crate::text::listed(parts, MAX_LISTED)
}

/// The index of the broker with this name, or old name, in any letter case.
pub(crate) fn position(brokers: &[Found], name: &str) -> Option<usize> {
    let by = |fits: &dyn Fn(&Found) -> bool| brokers.iter().position(fits);
    by(&|broker| broker.name == name).or_else(|| {
        by(&|broker| {
            broker.old_name.iter().chain([&broker.name]).any(|own| own.eq_ignore_ascii_case(name))
        })
    })
}

/// With `several_trees`, the names of their folders count, too.
fn give_names(brokers: &mut [Found], several_trees: bool) {
    let mut services: BTreeMap<String, usize> = BTreeMap::new();
    for container in brokers.iter().filter_map(|broker| broker.paths.container.as_ref()) {
        *services.entry(container.service.clone()).or_default() += 1;
    }
    let (several, mut taken) = (brokers.len() > 1, BTreeSet::new());
    for broker in brokers {
        let path =
            if several_trees { broker.paths.tree.shown(&broker.path) } else { broker.relative() };
        let in_compose = broker.source.is_in_compose_file();
        let path =
            if in_compose { Path::new(&path).with_file_name("mosquitto") } else { path.into() };
        let service = broker
            .paths
            .container
            .as_ref()
            .filter(|container| !container.has_only_dockerfile)
            .map(|container| container.service.clone())
            .filter(|service| services[service] == 1);
        let is_elsewhere = !broker.path.starts_with(&broker.paths.tree.root);
        let name = service.unwrap_or_else(|| {
            candidates::broker_name(
                if is_elsewhere { file_name(&path).as_ref() } else { &path },
                several,
            )
        });
        broker.name = unique(plain(name.strip_prefix("mosquitto.").unwrap_or(&name)), |name| {
            taken.contains(name)
        });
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
            joined
                .origins
                .place_all(paths.container.as_ref().map_or(1, |container| container.place.1));
        }
        joined.origins.image = paths.container.as_ref().and_then(|container| container.image);
        let (mut conf, mut mistakes) = read_for(&Engine::Native, &file, &joined, host, &paths);
        conf.find_certificates(|path| paths.shown(&path.to_string_lossy()).into());
        if source == Source::VerneMq {
            // The notes are about lines that were made for mosquitto, and the mistakes quote such lines.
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
            found.follow_image();
        } else {
            found.conf.notes.retain(|note| note.kind != MistakeKind::Refused);
        }
        found
    }

    pub(crate) fn image(&self) -> Option<Image> {
        self.paths.container.as_ref()?.image
    }

    /// Whether the real broker is mosquitto. With an option that only Twinboard has, it is `twinboard broker`, unless
    /// it runs in mosquitto's image.
    pub(crate) fn is_mosquitto(&self) -> bool {
        !matches!(self.source, Source::VerneMq | Source::Toml)
            && (self.image().is_some() || !self.conf.is_only_for_twinboard())
    }

    /// Adds what the mosquitto of its image makes of the file.
    fn follow_image(&mut self) {
        let Some(image) = self.image() else { return };
        let conf = &mut self.conf;
        if matches!(image, Image::V2_0(_)) {
            conf.notes.iter_mut().for_each(Mistake::name_mosquitto_2_0);
        }
        for entry in Document::new(&self.joined.text).entries() {
            let help = match entry.name() {
                own if is_own_option(own) => {
                    "remove this line, or run the file with `twinboard broker`".to_owned()
                }
                new if is_new_in_2_1(new) && image != Image::V2_1 => {
                    format!("{}, or use `eclipse-mosquitto:2.1`", options::advice_for_2_0(new))
                }
                _ => continue,
            };
            let what = format!(
                "the mosquitto of this image does not know `{}`, and does not start",
                entry.name()
            );
            let note = Mistake::new(what).with_help(help).with_kind(MistakeKind::Refused);
            let mut note = entry.line.mistake(&conf.file, note);
            conf.origins.place(&mut note);
            conf.notes.push(note);
        }
        // Older versions only tell an MQTT 5 client the limit, and refuse nobody. [mosquitto's change log, 2.0.12]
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
        Some(self.paths.tree.relative(&self.path))
            .filter(|path| !path.is_empty())
            .unwrap_or_else(|| file_name(&self.path).to_owned())
    }

    /// Its main file and the included ones, each with its name in messages, its path and its text.
    #[cfg(feature = "live")]
    pub(crate) fn conf_files(&self) -> Vec<(String, PathBuf, &str)> {
        let main = (self.source == Source::File)
            .then(|| (self.conf.file.clone(), self.path.clone(), self.text.as_str()));
        let included = self.joined.included.iter().filter_map(|(named, text)| {
            Some((self.paths.shown(named), self.paths.find(named).ok()?, text.as_str()))
        });
        main.into_iter().chain(included).collect()
    }

    /// Why the real broker would not start, and what could make that false. A certain reason comes first.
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

    /// The lines that name a file to read, which is not here and which the container's image may have.
    fn image_files(&self) -> Vec<usize> {
        let document = Document::new(&self.joined.text);
        let named = document.entries().filter_map(|entry| {
            let option = entry.option?;
            let path = match option.kind {
                Kind::Path(Content::OutputFile | Content::OutputFolder) => return None,
                Kind::Path(_) => entry.text(),
                _ if option.loads_plugin() => entry.line.words().last()?,
                _ => return None,
            };
            Some((entry.line.number, path))
        });
        // In the joined text, an `include_dir` line is a comment.
        let includes = self.conf.origins.unread_includes.iter().filter_map(|number| {
            let text = self.joined.text.lines().nth(number - 1)?;
            Some((*number, text.split_whitespace().last()?))
        });
        let unseen = named
            .chain(includes)
            .filter(|(_, path)| self.paths.may_be_in_image(path) && self.paths.find(path).is_err());
        unseen.map(|(line, _)| line).collect()
    }

    /// The addresses that it dials.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = &Address> {
        let settings = &self.conf.settings;
        settings
            .bridges
            .iter()
            .flat_map(|bridge| &bridge.addresses)
            .chain(settings.standby.iter().map(|standby| &standby.other))
    }

    pub(crate) fn lead(&self, address: &Address) -> &Lead {
        self.conf.site().and_then(|site| site.leads.get(address)).unwrap_or(&Lead::Outside)
    }

    /// Whether both run in containers of one compose project. They would dial each other by name.
    fn is_beside(&self, other: &Self) -> bool {
        let folder = |found: &Self| {
            let container =
                found.paths.container.as_ref().filter(|own| !own.has_only_dockerfile)?;
            Some(parent(container.place.0.as_ref()).to_owned())
        };
        folder(self).is_some() && folder(self) == folder(other)
    }

    fn is_same_service(&self, other: &Self) -> bool {
        let service = |found: &Self| {
            found.paths.container.as_ref().map(|container| container.service.clone())
        };
        self.is_beside(other) && service(self) == service(other)
    }
}

/// The rest follows from the texts.
impl PartialEq for Project {
    fn eq(&self, other: &Self) -> bool {
        self.brokers
            .iter()
            .map(|broker| &broker.joined.text)
            .eq(other.brokers.iter().map(|broker| &broker.joined.text))
    }
}

impl Eq for Project {}
