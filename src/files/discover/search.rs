//! Searches a folder for what brokers would be started with. It does not know which of them are variants of one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::candidates;
use super::compose::CONF;
use super::dockerfile;
use super::paths::Paths;
use super::startup::Stop;
use super::tree::{LeftOut, Objection, Tree};
use super::{Found, compose};
use crate::compat::markers::unreadable;
use crate::conf::cluster_toml;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::paths::{name, parent};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::site::{Container, Image, Mount, Source};

/// In so many folders above the opened one, compose files are looked for.
const LEVELS_UP: usize = 3;
const INCLUDED: &str = "conf.d";
/// The files of the images. [mosquitto 2.1.2, `docker/`]
const NO_AUTH: &str = "listener 1883\nallow_anonymous true\n";
const DASHBOARD: &str = "listener 9883\nprotocol http_api\n";

pub(super) struct Search<'a> {
    tree: &'a Tree,
    /// The name of the machine, for the client ids of bridges.
    host: &'a str,
    pub found: Vec<Found>,
    pub left_out: LeftOut,
    pub mistakes: Vec<Mistake>,
    /// The names of containers that run no broker of this folder.
    pub other_hosts: Vec<String>,
}

impl<'a> Search<'a> {
    /// Searches all of the tree, or takes `only` this file of it.
    pub(crate) fn run(tree: &'a Tree, only: Option<&Path>, host: &'a str) -> Result<Self, String> {
        let mut search = Self {
            tree,
            host,
            found: Vec::new(),
            left_out: Vec::new(),
            mistakes: Vec::new(),
            other_hosts: Vec::new(),
        };
        let mut files = match only {
            Some(file) => vec![file.to_owned()],
            None => tree.walk(
                |file| {
                    candidates::may_be_conf(file)
                        || compose::is_compose(file)
                        || dockerfile::is_dockerfile(file)
                },
                &mut search.left_out,
            )?,
        };
        let scenarios: BTreeSet<_> = files
            .iter()
            .filter(|file| file.ends_with(SCENARIO_FILE))
            .map(|file| parent(file).to_owned())
            .collect();
        files.retain(|file| !file.ancestors().any(|folder| scenarios.contains(folder)));
        search.left_out.extend(scenarios.into_iter().map(|folder| (folder, Objection::Scenario)));
        let is_dockerfile =
            |file: &mut PathBuf| only.is_none() && dockerfile::is_dockerfile(name(file));
        let dockerfiles = files.extract_if(.., is_dockerfile).collect();
        let (compose, files): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|file| compose::is_compose(name(file)));
        search.add_containers(compose, &files);
        search.add_images(dockerfiles, &files);
        let used = search.used();
        let (parts, mains): (Vec<_>, Vec<_>) = files
            .iter()
            .filter(|file| !used.contains(*file))
            .partition(|file| parent(file).ends_with(INCLUDED));
        for file in mains {
            search.add_file(file, only.is_some());
        }
        // The compose file may say that mosquitto reads no config file.
        search.found.retain({
            let unread: Vec<_> = search
                .found
                .iter()
                .filter(|found| found.source == Source::NoConfig)
                .filter_map(|found| found.paths.find(CONF).ok())
                .collect();
            move |found| !(found.paths.container.is_none() && unread.contains(&found.path))
        });
        search.add_included(&parts, only.is_some());
        // A project may have only examples, and a file with many mistakes looks like that of another program.
        for reason in [Objection::Example, Objection::OnlyComments, Objection::OtherProgram] {
            let is_last_hope = |(file, why): &mut (PathBuf, Objection)| {
                search.found.is_empty()
                    && *why == reason
                    && (reason != Objection::OtherProgram
                        || (files.len() == 1 && parent(file) == tree.root))
            };
            for (file, _) in search.left_out.extract_if(.., is_last_hope).collect::<Vec<_>>() {
                search.add_file(&file, true);
            }
        }
        let named: BTreeSet<_> = search.found.iter().flat_map(Found::named_files).collect();
        // Two files may include each other.
        let is_part = |found: &Found| {
            found.paths.container.is_none()
                && named.contains(&found.path)
                && !found.text.contains("include_dir")
        };
        search.found.retain(|found| !is_part(found));
        search.left_out.retain(|(file, _)| !named.contains(file));
        Ok(search)
    }

    /// The files of the brokers so far.
    fn used(&self) -> BTreeSet<PathBuf> {
        self.found
            .iter()
            .flat_map(|found| found.named_files().into_iter().chain([found.path.clone()]))
            .collect()
    }

    fn read(
        &self,
        path: &Path,
        text: String,
        source: Source,
        container: Option<Container>,
    ) -> Found {
        let paths = Paths { tree: self.tree.clone(), folder: parent(path).to_owned(), container };
        Found::read(path, text, source, paths, self.host)
    }

    /// Adds the brokers of the compose files. Those of files above the folder count if they run one of `confs`.
    fn add_containers(&mut self, own: Vec<PathBuf>, confs: &[PathBuf]) {
        let mut folders: BTreeMap<PathBuf, (Vec<PathBuf>, bool)> = BTreeMap::new();
        for file in own {
            folders.entry(parent(&file).to_owned()).or_insert((Vec::new(), true)).0.push(file);
        }
        for folder in self.tree.root.ancestors().take(LEVELS_UP + 1) {
            let usual = ["compose", "docker-compose"].map(|stem| {
                ["yaml", "yml", "override.yaml", "override.yml"]
                    .map(|end| folder.join(format!("{stem}.{end}")))
            });
            folders.entry(folder.to_owned()).or_insert_with(|| {
                (usual.into_iter().flatten().filter(|file| self.tree.exists(file)).collect(), false)
            });
        }
        let mut parts = BTreeSet::new();
        for (folder, (files, is_own)) in folders {
            let mut mistakes = Vec::new();
            for container in
                compose::read(self.tree, &files, &mut parts, &mut mistakes).into_iter().flatten()
            {
                let found = self
                    .of_container(&container, &folder, confs, &mut mistakes)
                    .filter(|found| is_own || confs.contains(&found.path));
                match found {
                    Some(found) => match self
                        .found
                        .iter_mut()
                        .find(|other| other.path == found.path && other.is_same_service(&found))
                    {
                        // What any of the files publishes may be open.
                        Some(same) => {
                            if let Some(Container { ports, .. }) = &mut same.paths.container {
                                let more: Vec<_> = container
                                    .ports
                                    .into_iter()
                                    .filter(|new| ports.iter().all(|own| own.text != new.text))
                                    .collect();
                                ports.extend(more);
                            }
                        }
                        None => self.found.push(found),
                    },
                    None => self.other_hosts.extend(container.hosts),
                }
            }
            self.mistakes.extend(mistakes.into_iter().filter(|_| is_own));
        }
    }

    /// Adds the brokers of Dockerfiles, for those of `confs` that no compose file runs.
    fn add_images(&mut self, own: Vec<PathBuf>, confs: &[PathBuf]) {
        let above =
            self.tree.root.ancestors().take(LEVELS_UP + 1).map(|folder| folder.join("Dockerfile"));
        for path in own.into_iter().chain(above) {
            let Some(mut container) = dockerfile::container(self.tree, &path) else { continue };
            let is_usual =
                container.source(CONF).is_none() && compose::startup(&container).conf.is_none();
            let misplaced = confs.iter().find(|file| {
                is_usual && name(file) == name(Path::new(CONF)) && is_misplaced(&container, file)
            });
            container.mounts.extend(misplaced.map(|file| (CONF.into(), Mount::Path(file.clone()))));
            let found = self.of_container(&container, parent(&path), confs, &mut Vec::new());
            let Some(mut found) =
                found.filter(|own| confs.contains(&own.path) && !self.used().contains(&own.path))
            else {
                continue;
            };
            self.mistakes.extend(misplaced.map(|_| {
                let what = format!(
                    "the image reads {CONF}, and your config file is copied to another place"
                );
                Mistake {
                    file: self.tree.shown(&path),
                    ..Mistake::misleading(
                        what,
                        "copy it there; the other results assume that you did",
                    )
                }
            }));
            let name = candidates::broker_name(found.relative().as_ref(), true);
            if let Some(container) = &mut found.paths.container {
                container.service = name;
            }
            self.found.push(found);
        }
    }

    fn of_container(
        &self,
        container: &Container,
        folder: &Path,
        confs: &[PathBuf],
        mistakes: &mut Vec<Mistake>,
    ) -> Option<Found> {
        let others = [
            "/etc/mosquitto/mosquitto.conf",
            "/vernemq/etc/vernemq.conf",
            "/etc/vernemq/vernemq.conf.local",
        ];
        let is_mounted = |conf: &&str| matches!(container.source(conf), Some(Mount::Path(path)) if self.tree.exists(&path));
        let is_named_so = ["mosquitto", "mqtt", "broker", "verne"]
            .iter()
            .any(|word| container.service.contains(word));
        let startup = compose::startup(container);
        let (file, line) = container.place.clone();
        let in_compose = |text: &str, source| {
            let path = self
                .tree
                .root
                .join(Path::new(&file).strip_prefix(&self.tree.given).unwrap_or(Path::new(&file)));
            Some(self.read(&path, text.to_owned(), source, Some(container.clone())))
        };
        let conf = match (&startup.conf, container.image) {
            _ if startup.is_client => return None,
            (None, _) if startup.starts_mosquitto && startup.effect.is_none() => {
                return in_compose("", Source::NoConfig);
            }
            (Some(conf), _) => conf,
            (None, Some(_)) => CONF,
            (None, None) => {
                [CONF].into_iter().chain(others).find(is_mounted).filter(|_| is_named_so)?
            }
        };
        mistakes.extend(startup.stop.map(|stop| stops_at_once(container, stop)));
        if let Some(Mount::Namesake(name)) = container.source(conf) {
            mistakes.push(volume_in_place_of_folder(container, &name));
        }
        let mut mistake = |why: &str| {
            let what = unreadable(
                format_args!("the config file of the service `{}`", container.service),
                why,
            );
            let help = if container.is_custom {
                "if a script or the build writes it, open a copy of that file"
            } else {
                "put it there, or correct `volumes`: without it on its machine, the container stops at once"
            };
            // It is not certain then that the container stops.
            let kind = if container.unfollowed.iter().any(|own| own.effect.is_some()) {
                MistakeKind::Misleading
            } else {
                MistakeKind::Invalid
            };
            mistakes.push(Mistake {
                line: Some(line),
                kind,
                ..Mistake::of_file(&file, what, help)
            });
        };
        // A script or the user may have put it there.
        let guess = || match confs
            .iter()
            .filter(|file| name(file) == name(Path::new(conf)) && file.starts_with(folder))
            .collect::<Vec<_>>()[..]
        {
            [only] => Some(only.clone()),
            _ => None,
        };
        let may_be_made = container.may_change_config() || container.writer_of(conf).is_some();
        let path = match container.source(conf) {
            Some(Mount::Text(text)) => return in_compose(&text, Source::Compose),
            Some(Mount::Path(path)) if self.tree.exists(&path) => Some(path),
            Some(Mount::Path(path)) if !path.starts_with(folder) && guess().is_some() => guess(),
            Some(Mount::Path(_)) if may_be_made => None,
            Some(Mount::Path(_)) => {
                mistake("it is not in the folder that the volume mounts");
                return None;
            }
            Some(Mount::Volume | Mount::Nameless | Mount::Memory | Mount::Namesake(_)) => guess(),
            Some(Mount::Unseen) | None => {
                guess().filter(|file| container.is_custom && !is_misplaced(container, file))
            }
        };
        match (path, conf, container.image) {
            (Some(path), ..) => {
                let text = self.tree.text(&path).map_err(|why| mistake(&why)).ok()?;
                Some(self.read(&path, text, Source::File, Some(container.clone())))
            }
            (None, "/mosquitto-no-auth.conf", _) => in_compose(NO_AUTH, Source::Image),
            (None, ..) if may_be_made || container.image_may_have(conf) => {
                in_compose(NO_AUTH, Source::Unseen)
            }
            (None, CONF, Some(Image::V2_1)) => {
                in_compose(&format!("{NO_AUTH}{DASHBOARD}"), Source::Image)
            }
            (None, CONF, _) => in_compose("", Source::Image),
            (None, ..) => {
                mistake("no volume mounts it into the container");
                None
            }
        }
    }

    /// Adds a file. Unless it `is_meant`, it must look like that of a broker.
    fn add_file(&mut self, file: &Path, is_meant: bool) {
        let (shown, is_toml) =
            (self.tree.shown(file), file.extension().is_some_and(|end| end == "toml"));
        match self.tree.text(file) {
            Err(why)
                if is_meant
                    || (!is_toml
                        && (parent(file) == self.tree.root
                            || name(file).contains("mosquitto"))) =>
            {
                let help = "check the path, and that the file can be read as text in UTF-8";
                self.mistakes.push(Mistake::of_file(&shown, unreadable("the file", why), help));
            }
            Err(_) => self.left_out.push((file.to_owned(), Objection::Unreadable)),
            Ok(text) if is_toml && !is_meant && !text.contains("[[cluster]]") => {}
            Ok(text) if is_toml => match cluster_toml::as_conf(&shown, &text, |_| None) {
                Ok((text, warnings)) => {
                    let mut found = self.read(file, text, Source::Toml, None);
                    found.conf.notes.extend(warnings);
                    self.found.push(found);
                }
                Err(mistake) => self.mistakes.push(mistake),
            },
            Ok(text) => match candidates::objection(&self.tree.relative(file), &text)
                .filter(|_| !is_meant)
            {
                Some(why) => self.left_out.push((file.to_owned(), why)),
                None => self.found.push(self.read(file, text, Source::File, None)),
            },
        }
    }

    /// Adds the brokers of files in a `conf.d` that no broker so far includes.
    fn add_included(&mut self, parts: &[&PathBuf], is_meant: bool) {
        let mut used = self.used();
        for &part in parts {
            let (folder, main) = (parent(part), parent(parent(part)).join("mosquitto.conf"));
            let objection = self.tree.text(part).map_or(Some(Objection::Unreadable), |text| {
                candidates::objection(&self.tree.relative(part), &text)
            });
            if used.contains(part) {
                continue;
            }
            if let Some(why) = objection
                .filter(|_| !is_meant)
                .or(used.contains(&main).then_some(Objection::NotIncluded))
            {
                self.left_out.push((part.clone(), why));
                continue;
            }
            let own =
                self.tree.text(&main).ok().map(|text| self.read(&main, text, Source::File, None));
            let of_package = || {
                self.read(
                    folder,
                    format!("persistence true\ninclude_dir {INCLUDED}\n"),
                    Source::Package,
                    None,
                )
            };
            match own
                .into_iter()
                .chain([of_package()])
                .find(|found| found.named_files().contains(part))
            {
                Some(found) => {
                    used.extend(found.named_files());
                    self.found.push(found);
                }
                None => self.add_file(part, true),
            }
        }
    }
}

/// Whether the container gets this config file at a path where mosquitto's image does not look, and no script moves it.
fn is_misplaced(container: &Container, file: &Path) -> bool {
    container.image.is_some()
        && container.unfollowed.iter().all(|own| own.effect.is_none())
        && container.mounts.iter().any(|(target, mount)| {
            matches!(mount, Mount::Path(source) if source == file)
                && ["/etc", "/mosquitto"].iter().any(|folder| target.starts_with(folder))
        })
}

fn volume_in_place_of_folder(container: &Container, name: &str) -> Mistake {
    let what = format!(
        "without `./`, `{name}` is a named Docker volume, and not your folder: the service `{}` does not get your \
         config file",
        container.service
    );
    let help = format!("write `./{name}` in `volumes`; the other results assume that you did");
    let (file, line) = container.place.clone();
    Mistake { file, line: Some(line), ..Mistake::misleading(what, help) }
}

fn stops_at_once(container: &Container, stop: Stop) -> Mistake {
    let (why, help) = match stop {
        Stop::Daemon => (
            "with `-d`, mosquitto moves to the background, and the container's main process ends",
            "remove `-d`",
        ),
        Stop::NoProgram => ("its command names no program", "begin the command with `mosquitto`"),
    };
    let what = format!("the container `{}` stops at once: {why}", container.service);
    let (file, line) = &container.command_place;
    Mistake { line: Some(*line), ..Mistake::of_file(file, what, help) }
}
