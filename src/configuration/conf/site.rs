//! The types that describe where one of the user's real brokers runs: its [`Site`].
//!
//! A config file alone does not say whether a port can be reached, or whether saved data survives a
//! restart. That depends on the surroundings, such as the ports and volumes of a [`Container`].
//! `files/discover` finds these facts in the user's compose files and Dockerfiles, and
//! `twinboard check` uses them. A `place` is always a file's name and a line number.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use twinboard_messaging::broker::Address;
use twinboard_messaging::text::with_slashes;

use super::advice::allow::AllowedLine;
use super::error::{Mistake, MistakeKind};
use super::mosquitto::{Line, options::may_be_in_version_1};
use super::paths::clean;
use crate::conf::advice::correction::Correction;
use crate::conf::mosquitto::LineNumbers;

/// The `persistence_location` of Debian's package of mosquitto.
pub(crate) const PACKAGE_LOCATION: &str = "/var/lib/mosquitto/";

/// Folders whose files come with every image.
const IMAGE_FOLDERS: [&str; 2] = ["/usr/", "/etc/ssl/"];

/// Where the main conf file of a broker comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// An ordinary `mosquitto.conf`.
    File,
    /// A `vernemq.conf`.
    VerneMq,
    /// The TOML file of a cluster node.
    Toml,
    /// A compose file contains the text.
    Compose,
    /// The file comes with mosquitto's image.
    Image,
    /// The container's command names no config file.
    NoConfig,
    /// The main file of Debian's package, which includes the user's `conf.d`.
    Package,
    /// A script or the build makes it, or a third party's image has it. The lab runs an open broker
    /// in its place.
    Unseen,
}

impl Source {
    /// Whether the user has no config file for the broker, so that messages name its service.
    pub(crate) fn is_in_compose_file(self) -> bool {
        matches!(self, Self::Compose | Self::Image | Self::NoConfig | Self::Unseen)
    }
}

/// Where a broker of a project runs, and where its addresses lead from there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    pub source: Source,
    pub container: Option<Container>,
    /// The broker to which each address in the config file leads.
    pub leads: BTreeMap<Address, Lead>,
    pub store: Store,
    /// Why the broker could not save its state. This is also set if it has no persistence.
    pub store_fault: Option<StoreFault>,
    pub location: Location,
    /// Whether its file may be one for `conf.d`, and not the main file of a broker.
    pub may_be_included: bool,
    /// Whether its files have only bridges, and nothing shows that one of them is the main file.
    pub is_part: bool,
    /// The lines that name a file which only the container's image can have.
    pub image_files: Vec<usize>,
    /// The lines that name a certificate, a key or a file with logins which is not here, with its path.
    pub absent_files: Vec<(usize, String)>,
    /// The lines that name such a file by a relative path, with that path.
    pub relative_files: Vec<(usize, String)>,
    /// The names of its password files and ACLs, as mistakes have them.
    pub login_files: BTreeSet<String>,
    /// Whether the files show that it runs as a system service or in a container.
    pub is_deployed: bool,
    pub store_rival: Option<StoreRival>,
    /// The mistakes with which mosquitto 2.0 starts, if the files do not show the version.
    pub refused_only_by_2_1: Vec<Mistake>,
    /// The folder of its config file; empty if that is on no disk.
    pub folder: PathBuf,
}

/// A part of a compose file or a Dockerfile whose effect is not known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unfollowed {
    pub place: (String, usize),
    pub what: String,
    /// None if it changes no file.
    pub effect: Option<Effect>,
}

/// What an [`Unfollowed`] part may do to the container's files, from less to more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// It may give the store another folder.
    MovesStore,
    AddsFiles,
    ChangesConfig,
    /// It is not understood, so it may do all of that.
    Unknown,
}

impl Site {
    /// Why a mistake in the config file may be a false alarm, as a clause that follows "unless":
    /// for example, "the image has the file". None if the mistake is certain.
    pub(crate) fn doubt(&self, mistake: &Mistake) -> Option<String> {
        let is_missing = mistake.is_about_unreadable;
        let line = Line::parse(0, &mistake.text);
        let is_version_1 =
            self.container.as_ref().is_some_and(|container| container.image == Some(Image::V1));
        if self.source == Source::VerneMq {
            Some("VerneMQ accepts the line".to_owned())
        } else if self.is_about_file_of_other_machine(mistake) {
            Some("the broker's machine has the file".to_owned())
        } else if let Some(service) = self.writer_of_missing_file(mistake) {
            Some(format!("the service `{service}` makes the file first"))
        } else if self.is_about_file_of_image(mistake) {
            Some("the image has the file".to_owned())
        } else if is_missing
            && self.container.as_ref().is_some_and(|container| container.has_only_dockerfile)
        {
            Some("`docker run` mounts the file".to_owned())
        } else if let Some((container, path)) = self.missing_in_container(mistake)
            && container.source(path) == Some(Mount::Volume)
        {
            Some("the Docker volume has the file".to_owned())
        } else if let Some((container, path)) = self.missing_in_container(mistake)
            && container.mounts.contains_key(Path::new(path))
            && line.as_ref().is_some_and(|line| line.name() == "include_dir")
        {
            Some("the folder may be empty, because Docker creates it".to_owned())
        } else if let Some(script) = self.script_for_logins(mistake) {
            Some(script)
        } else if is_version_1
            && !is_missing
            && mistake.stops_mosquitto()
            && line.is_none_or(|line| may_be_in_version_1(line.option))
        {
            Some("mosquitto 1 accepts the line, which 2.1 does not".to_owned())
        } else if self.is_accepted_by_2_0(mistake) {
            Some("the broker is mosquitto 2.0".to_owned())
        } else if self.depends_on_version(mistake) {
            Some("the image has mosquitto 1, and that works".to_owned())
        } else {
            self.script(if is_missing { Effect::AddsFiles } else { Effect::ChangesConfig })
        }
    }

    /// The doubt about a mistake in the logins, if a command such as `mosquitto_passwd` may change them.
    pub(crate) fn script_for_logins(&self, mistake: &Mistake) -> Option<String> {
        let is_about_logins = self.login_files.contains(&mistake.file)
            || mistake.kind == MistakeKind::RefusesAll && !self.login_files.is_empty();
        if is_about_logins { self.script(Effect::AddsFiles) } else { None }
    }

    /// Whether the only doubt about a mistake is that the broker may be mosquitto 2.0.
    pub(crate) fn is_accepted_by_2_0(&self, mistake: &Mistake) -> bool {
        self.refused_only_by_2_1.contains(mistake)
            && self.script(Effect::ChangesConfig).is_none()
            && self.script_for_logins(mistake).is_none()
    }

    /// Whether the only doubt about a mistake is the unknown version in the container's image.
    pub(crate) fn depends_on_version(&self, mistake: &Mistake) -> bool {
        let is_version_in_doubt = self.container.as_ref().is_some_and(|container| {
            container.has_unknown_version && !container.may_change_config()
        });
        is_version_in_doubt
            && self.source != Source::VerneMq
            && !mistake.is_about_unreadable
            && Line::parse(0, &mistake.text).is_none_or(|line| may_be_in_version_1(line.option))
    }

    /// Whether a mistake is about an unreadable file that probably exists only on the broker's
    /// machine, because its path, or the source of its mount, is far from the user's files.
    pub(crate) fn is_about_file_of_other_machine(&self, mistake: &Mistake) -> bool {
        if let Some((container, path)) = self.missing_in_container(mistake) {
            let Some(Mount::Path(source)) = container.source(path) else { return false };
            return self.is_elsewhere(&with_slashes(source));
        }
        let line = Line::parse(0, &mistake.text);
        mistake.is_about_unreadable
            && line.is_some_and(|line| line.words().any(|path| self.is_elsewhere(path)))
    }

    /// Whether a mistake says only that a file cannot be read which the container's image may have.
    pub(crate) fn is_about_file_of_image(&self, mistake: &Mistake) -> bool {
        self.missing_in_container(mistake)
            .is_some_and(|(container, path)| container.image_may_have(path))
    }

    /// The other service that may make a file, if a mistake says that it cannot be read.
    pub(crate) fn writer_of_missing_file(&self, mistake: &Mistake) -> Option<&String> {
        let (container, path) = self.missing_in_container(mistake)?;
        container.writer_of(path)
    }

    /// The container and the path in it, if a mistake is about a file that cannot be read there.
    fn missing_in_container<'a>(&self, mistake: &'a Mistake) -> Option<(&Container, &'a str)> {
        if !mistake.is_about_unreadable {
            return None;
        }
        Some((self.container.as_ref()?, Line::parse(0, &mistake.text)?.words().last()?))
    }

    /// A clause for "unless" that names an [`Unfollowed`] part with at least this effect.
    pub(crate) fn script(&self, effect: Effect) -> Option<String> {
        let scripts = &self.container.as_ref()?.unfollowed;
        let script = scripts.iter().find(|script| script.effect >= Some(effect))?;
        let (file, line) = &script.place;
        Some(match script.effect? {
            Effect::AddsFiles | Effect::ChangesConfig => {
                format!("the commands in {file}:{line} correct this")
            }
            Effect::MovesStore | Effect::Unknown => {
                format!("what is not checked in {file}:{line} changes this")
            }
        })
    }

    /// Whether a path is absolute, and does not share its first two folders with the config file.
    /// Then the config file may be a copy from another machine.
    fn is_elsewhere(&self, path: &str) -> bool {
        let is_absolute = path.starts_with('/') || path.get(1..2) == Some(":");
        is_absolute && !self.folder.starts_with(Path::new(path).iter().take(3).collect::<PathBuf>())
    }
}

/// Where a broker with `persistence true` saves its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Store {
    /// On the disk of its machine, or in a volume. A broker without persistence has this value,
    /// too.
    Kept,
    /// In its container, or in a volume without a name. A new container starts without it.
    InContainer,
    /// Nowhere that survives a restart: see [`StoreFault`].
    Lost,
}

/// The folder in which a broker saves its state, or would with `persistence true`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Location {
    /// Its config file or its compose file names it.
    Named,
    /// Its config file names it, but it is not there.
    NotFound,
    /// The folder in which somebody starts it.
    WorkingFolder,
    /// It is a service or a container, and lacks a `persistence_location` with this folder.
    Missing(&'static str),
    /// Like `Missing`, but the files do not show the right folder, or whether another file names
    /// one.
    Unknown,
}

/// Something else has the file in which a broker saves its state, or would with `persistence true`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreRival {
    /// The broker has no persistence, and the file is another broker's or an old one. This
    /// `persistence_file` is free.
    NeedsOwnFile(String),
    /// This other broker has persistence, too, and can run on the same machine.
    SharedWith(String),
}

/// Why a service or a container cannot keep a store. The paths are the folders of the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreFault {
    /// There is no `persistence_location`. This is the folder that it should name.
    NoLocation(&'static str),
    NoFolder(PathBuf),
    ReadOnly(PathBuf),
    InMemory(PathBuf),
    /// `persistence_file` is a whole path, which leads to this folder.
    PathAsFile(PathBuf),
    /// The store itself is mounted, and not its folder.
    MountedFile,
}

impl StoreFault {
    pub(crate) fn advice(&self, container: Option<&Container>, lines: &LineNumbers) -> Correction {
        let place = match container {
            Some(Container { place: (file, line), .. }) => format!(" in {file}:{line}"),
            None => String::new(),
        };
        match self {
            Self::NoLocation(folder) => {
                Correction::add_below(0, &format!("persistence_location {folder}"))
            }
            Self::NoFolder(_) => Correction::set(
                lines.options.get("persistence_location"),
                0,
                "persistence_location /mosquitto/data/",
            )
            .followed_by(&format!(", or mount a volume there{place}")),
            Self::PathAsFile(_) => Correction::set(
                lines.options.get("persistence_file"),
                0,
                "persistence_file mosquitto.db",
            ),
            Self::MountedFile => {
                Correction::by_hand(format!("mount the folder of that file{place}"))
            }
            Self::ReadOnly(_) => Correction::by_hand(format!("make that volume writable{place}")),
            Self::InMemory(_) => Correction::by_hand(format!("mount a named volume there{place}")),
        }
    }
}

impl fmt::Display for StoreFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoLocation(_) => f.write_str(
                "without a `persistence_location`, a service or a container tries to save its \
                 data in `/`, where mosquitto may not write",
            ),
            Self::PathAsFile(folder) => write!(
                f,
                "with the path in `persistence_file`, mosquitto tries to save its data in `{}`",
                with_slashes(folder)
            ),
            Self::MountedFile => f.write_str(
                "mosquitto replaces its file at each save, and a mounted file cannot be replaced",
            ),
            Self::NoFolder(folder) => {
                write!(
                    f,
                    "the container has no writable folder `{}` in which mosquitto could save its \
                     data",
                    with_slashes(folder)
                )
            }
            Self::ReadOnly(folder) => {
                write!(f, "the data folder `{}` is in a read-only volume", with_slashes(folder))
            }
            Self::InMemory(folder) => {
                write!(f, "the data folder `{}` is in a tmpfs", with_slashes(folder))
            }
        }
    }
}

/// The broker to which a bridge's address leads, and how that is known. The fields are the index of
/// the broker, and its port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lead {
    /// The user has said so.
    Told(usize, u16),
    /// By the name of its host or its container, or by a port of the same machine.
    Named(usize, u16),
    /// It is the only broker that listens on that port and does not itself connect to the address,
    /// or its name is the first part of the host.
    Guessed(usize, u16),
    /// This broker could be meant, but that is too unlikely for a guess.
    Unlikely(usize),
    /// Each of these brokers could be meant.
    Unclear(Vec<usize>),
    /// It is the name of a service, which only containers in the same network can look up.
    UnknownName,
    /// None of the user's brokers is known to have the address.
    Outside,
    /// The user has said that none of them has it.
    ToldOutside,
}

impl Lead {
    /// The broker, and the port as its conf file would name it.
    pub(crate) fn broker(&self) -> Option<(usize, u16)> {
        match *self {
            Self::Told(broker, port) | Self::Named(broker, port) | Self::Guessed(broker, port) => {
                Some((broker, port))
            }
            Self::Unlikely(_)
            | Self::Unclear(_)
            | Self::UnknownName
            | Self::Outside
            | Self::ToldOutside => None,
        }
    }
}

/// A Docker container, as a service in compose files or a Dockerfile describes it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Container {
    /// The values from `.env` that were filled into its config files.
    pub variable_values: BTreeSet<String>,
    pub service: String,
    /// Its compose file, as it is called in messages, and its line there.
    pub place: (String, usize),
    /// The Compose profiles that start it; empty if it always runs.
    pub profiles: BTreeSet<String>,
    /// The names and addresses by which other containers reach it.
    pub hosts: Vec<String>,
    /// Without it, each new container gets another host name.
    pub hostname: Option<String>,
    /// None if the image is not mosquitto's.
    pub image: Option<Image>,
    /// Whether the name of the image does not tell the version, so that 2.1 is only assumed.
    pub has_unknown_version: bool,
    /// What the comments in its compose files allow.
    pub allowed: Vec<AllowedLine>,
    /// The image's name as it is written, without expanding variables.
    pub image_name: String,
    /// Whether the image is `eclipse-mosquitto`, or is built on it. Only the files of that one are
    /// known.
    pub is_official_image: bool,
    /// Whether it uses the network of its machine.
    pub has_host_network: bool,
    /// Whether it has its own address in its machine's network, as with macvlan or ipvlan.
    pub is_in_the_network: bool,
    pub ports: Vec<Published>,
    /// Where its files and folders come from, by their paths in the container.
    pub mounts: BTreeMap<PathBuf, Mount>,
    /// Those among the mounts that its build has copied.
    pub copies: BTreeSet<PathBuf>,
    /// The names and folders of its `volumes` as they are written, by their paths in the container.
    pub volume_sources: BTreeMap<PathBuf, String>,
    /// The other service whose command can write into a mount, by the mount's path.
    pub writers: BTreeMap<PathBuf, String>,
    /// The mounts that it cannot write to.
    pub read_only: BTreeSet<PathBuf>,
    /// Empty for the top folder.
    pub working_dir: PathBuf,
    /// Its `entrypoint` and its `command`; none if it has that of mosquitto's image.
    pub entrypoint: Option<String>,
    pub command: Option<String>,
    /// Where `entrypoint` or `command` is set, whichever comes last.
    pub command_place: (String, usize),
    /// The service whose network and ports it shares.
    pub network_of: Option<String>,
    /// The names by which it reaches other hosts, each with a service or an address: from `links`
    /// and `extra_hosts`.
    pub aliases: BTreeMap<String, String>,
    /// Whether a script or a build may put more files into it.
    pub is_custom: bool,
    /// Whether no compose file says how it is started.
    pub has_only_dockerfile: bool,
    pub unfollowed: Vec<Unfollowed>,
}

/// The version of mosquitto in a container's image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Image {
    V1,
    /// With its patch number: 11 for 2.0.11.
    V2_0(u8),
    V2_1,
}

/// Where a file or folder of a container comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mount {
    Path(PathBuf),
    /// The compose file has the text.
    Text(String),
    /// Only Docker knows what is in it.
    Volume,
    /// A volume without a name. Each new container gets another one.
    Nameless,
    /// A tmpfs, which is empty after each restart.
    Memory,
    /// A volume with the name of a file or a folder beside the compose file, which was probably
    /// meant.
    Namesake(String),
    /// The build has copied it from somewhere else than the user's folder.
    Unseen,
}

/// An entry of `ports` in a compose file: ports of a container that its machine forwards to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    pub inside: RangeInclusive<u16>,
    /// The machine's port for the first port of `inside`; none if Docker chooses it.
    pub outside: Option<u16>,
    /// Whether only programs of that machine can connect.
    pub is_local: bool,
    /// The entry as it is written, without expanding variables; empty if it is only assumed.
    pub text: String,
    pub place: (String, usize),
}

impl Container {
    /// The container's port behind a port of its machine.
    pub(crate) fn port_behind(&self, outside: u16) -> Option<u16> {
        if self.has_host_network {
            return Some(outside);
        }
        self.ports.iter().find_map(|ports| {
            let offset = outside.checked_sub(ports.outside?)?;
            ports.inside.start().checked_add(offset).filter(|port| ports.inside.contains(port))
        })
    }

    /// Whether a file can come with the image. Nobody can tell that from the user's files.
    pub(crate) fn image_may_have(&self, path: &str) -> bool {
        match self.source(path) {
            Some(mount) => mount == Mount::Unseen,
            None => {
                !self.is_official_image || IMAGE_FOLDERS.iter().any(|start| path.starts_with(start))
            }
        }
    }

    /// Another service that may make this file, as one that fetches certificates does.
    pub fn writer_of(&self, path: &str) -> Option<&String> {
        let target = Path::new(path).ancestors().find(|above| self.mounts.contains_key(*above))?;
        self.writers.get(target)
    }

    /// Whether something [`Unfollowed`] may write a config file.
    pub(crate) fn may_change_config(&self) -> bool {
        self.unfollowed.iter().any(|step| step.effect >= Some(Effect::ChangesConfig))
    }

    pub(crate) fn may_add_files(&self) -> bool {
        self.unfollowed.iter().any(|step| step.effect >= Some(Effect::AddsFiles))
    }

    /// Where a path of the container comes from.
    pub(crate) fn source(&self, path: &str) -> Option<Mount> {
        let path = clean(&Path::new("/").join(&self.working_dir).join(path));
        let (target, mount) =
            path.ancestors().find_map(|above| self.mounts.get_key_value(above))?;
        Some(match mount {
            Mount::Path(source) => {
                Mount::Path(clean(&source.join(path.strip_prefix(target).ok()?)))
            }
            other => other.clone(),
        })
    }
}
