//! Works out whether the store of a broker in the user's folder survives a restart.
//!
//! It is lost if its folder is missing, read-only or a tmpfs, or if another broker (a *rival*)
//! writes the same file. `twinboard check` reports that. The questions are also answered for a
//! broker without persistence, so that a fix which turns it on can choose a working place.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use twinboard_messaging::text::with_slashes;

use super::Found;
use super::compose::DATA;
use super::names::unique;
use super::paths::Paths;
use crate::conf::MistakeKind;
use crate::conf::advice::correction::Correction;
use crate::conf::error::Mistake;
use crate::conf::mosquitto::value::{Content, Kind};
use crate::conf::mosquitto::{Document, named_files};
use crate::conf::paths::{clean, name, parent};
use crate::conf::site::{
    Image, Location, Mount, PACKAGE_LOCATION, Source, Store, StoreFault, StoreRival,
};

/// In mosquitto's image, the user `mosquitto` may write only below these folders, and to volumes.
const WRITABLE: [&str; 2] = ["/mosquitto", "/tmp"];
const IMAGE_LOCATION: &str = "/mosquitto/data/";

/// Folders that show how a broker was installed, each with the folder for the store there, if all
/// such systems agree on it.
const INSTALLATIONS: [(&str, Option<&str>); 9] = [
    ("/mosquitto/", Some(IMAGE_LOCATION)),
    ("/etc/mosquitto/", Some(PACKAGE_LOCATION)),
    ("/var/log/", Some(PACKAGE_LOCATION)),
    ("/var/run/", Some(PACKAGE_LOCATION)),
    ("/run/", Some(PACKAGE_LOCATION)),
    ("/usr/local/etc/", None),
    ("/opt/homebrew/", None),
    ("/var/snap/", None),
    ("c:/program files", None),
];

/// The folders of [`INSTALLATIONS`] that are recognized anywhere in the path of a config file.
const CONFIG_FOLDERS: [&str; 4] =
    ["/usr/local/etc/", "/opt/homebrew/", "/var/snap/", "/etc/mosquitto/"];

fn installation(path: &str) -> Option<&'static (&'static str, Option<&'static str>)> {
    INSTALLATIONS.iter().find(|(start, _)| path.starts_with(start))
}

/// Whether a path is in a folder of an installed mosquitto.
pub(super) fn is_in_installation(path: &str) -> bool {
    installation(path).is_some() || Path::new(path).starts_with(PACKAGE_LOCATION)
}

impl Found {
    /// Whether the files show that the broker runs as a system service or in a container.
    pub(super) fn is_deployed(&self) -> bool {
        self.paths.container.is_some()
            || self.source == Source::Package
            || self.written_paths().iter().any(|path| is_in_installation(path))
    }

    /// The path of the main file and the paths in it, in lower case and with slashes.
    fn written_paths(&self) -> Vec<String> {
        let document = Document::new(&self.text);
        let named =
            document.entries().filter_map(|entry| match (entry.name(), entry.option?.kind) {
                ("log_dest", _) => Some(entry.text().strip_prefix("file")?.trim_start()),
                ("include_dir", _) | (_, Kind::Path(_)) => Some(entry.text()),
                _ => None,
            });
        let plain = |path: &str| path.to_lowercase().replace('\\', "/");
        let own = plain(&self.path.to_string_lossy());
        // People keep copies of such files under their whole paths.
        let start = CONFIG_FOLDERS.iter().find_map(|folder| own.find(folder)).unwrap_or(0);
        named.map(plain).chain([own[start..].to_owned()]).collect()
    }

    /// Whether the store is kept, lost with the container, or lost at every restart.
    pub(crate) fn store(&self) -> Store {
        if !self.conf.settings.persistence {
            return Store::Kept;
        }
        if self.store_fault().is_some() {
            return Store::Lost;
        }
        let Some(container) = &self.paths.container else { return Store::Kept };
        let file = self.store_file();
        // The image's own volume hides a mount above it.
        let is_hidden = container.image.is_some()
            && file.starts_with(DATA)
            && !container
                .mounts
                .keys()
                .any(|target| target.starts_with(DATA) && file.starts_with(target));
        match container.source(&file.to_string_lossy()) {
            Some(Mount::Path(_) | Mount::Volume | Mount::Namesake(_)) if !is_hidden => Store::Kept,
            _ => Store::InContainer,
        }
    }

    /// Why its store does not survive a restart, or would not with `persistence true`.
    pub(super) fn store_fault(&self) -> Option<StoreFault> {
        let is_whole_path = is_in_installation(&self.persistence_file());
        if is_whole_path
            && self
                .conf
                .persistence_location
                .as_ref()
                .is_some_and(|folder| folder.parent().is_some())
        {
            return Some(StoreFault::PathAsFile(parent(&self.store_file()).to_owned()));
        }
        let runs_as_root =
            Document::new(&self.joined.text).all("user").any(|user| user.word() == "root");
        let no_location = match self.location() {
            Location::Missing(folder) => Some(StoreFault::NoLocation(folder)),
            _ => None,
        };
        // Without a location, a service or a container saves in `/`, where only root may write.
        let needs_location = self.conf.settings.persistence && !runs_as_root;
        let Some(container) = &self.paths.container else {
            return if needs_location && self.has_options_of_service() {
                no_location
            } else {
                None
            };
        };
        let file = self.planned_store_file();
        let folder = parent(&file).to_owned();
        let is_plain_image = container.image.is_some_and(|image| image != Image::V1)
            && !container.is_custom
            && !container.has_unknown_version
            && container.unfollowed.iter().all(|step| step.effect.is_none())
            && !runs_as_root;
        match file.ancestors().find_map(|above| container.mounts.get_key_value(above)) {
            _ if self.lacks_location_folder() => Some(StoreFault::NoFolder(folder)),
            // The location is meant as the file, or has a comment.
            _ if (name(&folder).ends_with("mosquitto.db") || name(&folder).contains(" #"))
                && !container.mounts.contains_key(&folder) =>
            {
                Some(StoreFault::NoFolder(folder))
            }
            Some((target, _)) if *target == file && self.conf.persistence_plugin().is_none() => {
                Some(StoreFault::MountedFile)
            }
            Some((_, Mount::Memory)) => Some(StoreFault::InMemory(folder)),
            Some((target, _)) if container.read_only.contains(target) => {
                Some(StoreFault::ReadOnly(folder))
            }
            _ if no_location.is_some() => {
                if is_plain_image && needs_location {
                    no_location
                } else {
                    None
                }
            }
            None if is_plain_image && !WRITABLE.iter().any(|top| file.starts_with(top)) => {
                Some(if is_whole_path {
                    StoreFault::PathAsFile(folder)
                } else {
                    StoreFault::NoFolder(folder)
                })
            }
            _ => None,
        }
    }

    /// What the files say about the folder of the store.
    pub(super) fn location(&self) -> Location {
        let file = self.store_file();
        let is_named = self.conf.persistence_location.is_some()
            || self.conf.persistence_plugin().is_some()
            || self.source == Source::Package
            || file.has_root() && parent(&file) != Path::new("/");
        match &self.paths.container {
            None if self.lacks_location_folder() => Location::NotFound,
            _ if is_named => Location::Named,
            Some(container) if container.image.is_some() || container.source(DATA).is_some() => {
                Location::Missing(IMAGE_LOCATION)
            }
            Some(_) => Location::Unknown,
            None if self.is_mosquitto() => self.location_of_service(),
            None => Location::WorkingFolder,
        }
    }

    /// The location for a config file that names none. The paths in the file show whether it is
    /// that of a system service, which has no working folder to save in.
    fn location_of_service(&self) -> Location {
        let folders: BTreeSet<_> = self
            .written_paths()
            .iter()
            .filter_map(|path| installation(path))
            .map(|(_, folder)| *folder)
            .collect();
        let changes_user = Document::new(&self.text).all("user").any(|user| user.word() != "root");
        match Vec::from_iter(folders)[..] {
            [] if !changes_user => Location::WorkingFolder,
            [Some(folder)] if self.is_surely_main_file(folder) => Location::Missing(folder),
            _ => Location::Unknown,
        }
    }

    /// Whether its file cannot be meant for a `conf.d`, where a second `persistence_location` stops
    /// mosquitto. `location` is that of its kind of installation.
    fn is_surely_main_file(&self, location: &str) -> bool {
        // Debian's main file has a log file, and mosquitto refuses a second one.
        let has_log_file =
            Document::new(&self.text).all("log_dest").any(|entry| entry.word() == "file");
        self.has_options_of_service()
            || self.path.ends_with("etc/mosquitto/mosquitto.conf")
            || name(&self.path) == "mosquitto.conf" && (location == IMAGE_LOCATION || has_log_file)
    }

    /// Whether it has one of the options that the main file of mosquitto's packages has for the
    /// service.
    fn has_options_of_service(&self) -> bool {
        let document = Document::new(&self.text);
        document.has("pid_file") || document.has("include_dir")
    }

    /// Whether its file may be meant for a `conf.d`, and not be the main file of a broker.
    pub(super) fn may_be_included(&self) -> bool {
        self.source == Source::File
            && self.paths.container.is_none()
            && self.conf.listeners.is_empty()
            && name(&self.path) != "mosquitto.conf"
            && !self.has_options_of_service()
    }

    fn lacks_location_folder(&self) -> bool {
        self.conf.persistence_location.as_ref().is_some_and(|folder| {
            let folder = folder.to_string_lossy();
            named_files::problem(&self.paths, Content::OutputFolder, &folder).is_some()
        })
    }

    /// The value of `persistence_file` as it is written, which may have a folder.
    fn persistence_file(&self) -> String {
        let document = Document::new(&self.joined.text);
        let named = document.all("persistence_file").last().map(|entry| entry.text());
        named.unwrap_or(&self.conf.persistence_file).to_owned()
    }

    /// The path of the store as the broker sees it. Mosquitto puts the location in front of the
    /// file, also if that is an absolute path. Version 1 adds no slash.
    fn store_file(&self) -> PathBuf {
        let file = self.persistence_file();
        let slash = if self.image() == Some(Image::V1) { "" } else { "/" };
        let location = self.conf.persistence_location.as_ref();
        let path =
            location.map_or(file.clone(), |folder| format!("{}{slash}{file}", folder.display()));
        let start = self
            .paths
            .container
            .as_ref()
            .map(|container| Path::new("/").join(&container.working_dir));
        clean(&start.unwrap_or_default().join(path))
    }

    /// The path that the store has after a missing `persistence_location` is added.
    fn planned_store_file(&self) -> PathBuf {
        match self.location() {
            Location::Missing(folder) => Path::new(folder).join(&self.conf.persistence_file),
            _ => self.store_file(),
        }
    }

    /// The planned path of the store as the machine sees it; none if no other broker can reach it.
    /// For a store on a Docker volume, see `store_volume`.
    fn store_on_machine(&self) -> Option<PathBuf> {
        let file = self.planned_store_file();
        let Some(container) = &self.paths.container else { return Some(file) };
        match container.source(&file.to_string_lossy())? {
            Mount::Path(path) => Some(path),
            Mount::Volume | Mount::Namesake(_) if !self.conf.settings.persistence => Some(file),
            _ => None,
        }
    }

    /// The name of the Docker volume that gets the store.
    fn store_volume(&self) -> Option<&String> {
        let container = self.paths.container.as_ref()?;
        let file = self.planned_store_file();
        let (target, mount) =
            file.ancestors().find_map(|above| container.mounts.get_key_value(above))?;
        container.volume_sources.get(target).filter(|_| *mount == Mount::Volume)
    }

    /// Whether the folder has a store with this name, where the broker would look for it.
    fn has_store(&self, name: &str) -> bool {
        let Paths { tree, folder, .. } = &self.paths;
        let file = self.store_on_machine().map(|file| file.with_file_name(name));
        let mut files =
            file.iter().flat_map(|file| [folder, &tree.root].map(|start| start.join(file)));
        files.any(|file| file.starts_with(&tree.root) && tree.exists(&file))
    }

    /// Whether another config file lies beside its own. That may be a broker which the user has not
    /// named this time.
    fn has_neighbour(&self) -> bool {
        let names = self.paths.tree.names_in(parent(&self.path)).unwrap_or_default();
        let is_conf = |file: &str| file.to_lowercase().ends_with(".conf");
        names.iter().any(|file| is_conf(file) && file != name(&self.path))
    }

    /// Adds a note if mosquitto 1 saves its data beside the folder that the user means.
    fn check_slash(&mut self) {
        let Some(location) = self.conf.persistence_location.clone() else { return };
        let file = self.store_file();
        if self.image() == Some(Image::V1)
            && location.has_root()
            && !file.starts_with(clean(&location))
        {
            self.add_store_note(
                format!(
                    "mosquitto 1 adds no `/` to this folder, so it saves its data outside of it, \
                     in `{}`",
                    with_slashes(&file)
                ),
                Correction::set(
                    self.conf.lines.options.get("persistence_location"),
                    0,
                    &format!("persistence_location {}/", location.display()),
                ),
            );
        }
    }

    fn add_store_note(&mut self, what: String, correction: Correction) {
        let options = &self.conf.lines.options;
        let line = options.get("persistence_location").or(options.get("persistence"));
        let plugin = self.conf.persistence_plugin().map(|plugin| &plugin.line);
        let line = line.or(plugin).copied();
        let note =
            self.conf.advise(Mistake::new(what).with_kind(MistakeKind::Misleading), correction);
        let (file, line) = line.map_or(self.conf.beginning(), |line| self.conf.at(line));
        let file = file.to_owned();
        let line = Some(line);
        self.conf.notes.push(Mistake { file, line, ..note });
    }
}

/// For each broker, what else has the file of its store. `named` are the config files that the user
/// has named one by one, so that their folders were not searched.
pub(super) fn rivals(brokers: &[Found], named: &BTreeSet<&PathBuf>) -> Vec<Option<StoreRival>> {
    // A broker with persistence may use the volume of one without it.
    let file =
        |broker: &Found| broker.store_on_machine().unwrap_or_else(|| broker.planned_store_file());
    let mut by_file: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for broker in brokers {
        by_file.entry(file(broker)).or_default().push(broker);
    }
    let taken: BTreeSet<_> = by_file.keys().map(|file| name(file)).collect();
    let rival = |broker: &Found| {
        let file = broker.store_on_machine()?;
        let mut others = by_file[&file]
            .iter()
            .filter(|other| other.name != broker.name && other.runs_with(broker));
        if broker.conf.settings.persistence {
            // Two brokers with the same port are on different machines, or in containers.
            let may_share_machine = |other: &Found| {
                broker.shares_compose_project(other)
                    || !broker.conf.ports().iter().any(|port| other.conf.listens_on(*port))
            };
            let other =
                others.find(|other| other.conf.settings.persistence && may_share_machine(other))?;
            return Some(StoreRival::SharedWith(other.name.clone()));
        }
        let is_taken = |name: &str| taken.contains(name) || broker.has_store(name);
        // A file that may be a part of this broker's configuration gets no persistence of its own.
        let has_other = others.any(|other| {
            let volumes = broker.store_volume().zip(other.store_volume());
            volumes.is_none_or(|(own, others)| own == others)
                && (other.conf.settings.persistence
                    || !other.may_be_included()
                    || broker.may_be_included())
        });
        let may_have_other = named.contains(&broker.path) && broker.has_neighbour();
        if !has_other && !may_have_other && !broker.has_store(name(&file)) {
            return None;
        }
        // Brokers that share a config file get one piece of advice.
        let first = by_file[&file]
            .iter()
            .find(|other| other.path == broker.path && other.source == Source::File)
            .unwrap_or(&broker);
        let stem = unique(first.name.clone(), |stem| is_taken(&format!("{stem}.db")));
        let free_file = Path::new(&broker.persistence_file()).with_file_name(stem + ".db");
        Some(StoreRival::NeedsOwnFile(with_slashes(&free_file)))
    };
    brokers.iter().map(rival).collect()
}

/// Adds a note to each broker that cannot keep its store, or shares it with another container.
pub(super) fn check(brokers: &mut [Found]) {
    let mut owners: BTreeMap<_, Vec<&Found>> = BTreeMap::new();
    brokers.iter_mut().for_each(Found::check_slash);
    for broker in brokers.iter_mut().filter(|broker| broker.conf.settings.persistence) {
        let container = broker.paths.container.as_ref();
        let store = container.and_then(|container| {
            Some((container, container.source(&broker.store_file().to_string_lossy())?))
        });
        match (broker.store_fault(), store) {
            // The config parser has reported the missing folder already.
            _ if broker.lacks_location_folder() => {}
            (Some(fault), _) => {
                let help = fault.advice(container, &broker.conf.lines);
                broker.add_store_note(format!("nothing survives a restart: {fault}"), help);
            }
            (None, Some((container, Mount::Path(path)))) => {
                let key = (container.place.0.clone(), path);
                let earlier = owners.entry(key).or_default();
                if let Some(Found { name: owner, .. }) =
                    earlier.iter().find(|other| other.runs_with(broker))
                {
                    let what = format!(
                        "the broker `{owner}` saves its data in the same file, and each \
                         overwrites what the other has saved"
                    );
                    let help =
                        "give each broker a folder of its own, or another `persistence_file`";
                    broker.add_store_note(what, Correction::by_hand(help));
                }
                earlier.push(broker);
            }
            _ => {}
        }
    }
}
