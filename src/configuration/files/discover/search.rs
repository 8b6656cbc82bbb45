//! Searches the user's folder for every config with which a broker could be started.
//!
//! The best evidence comes first: the services of compose files, then Dockerfiles, then the
//! remaining files that look like a `mosquitto.conf`, and last the files in a `conf.d` that nothing
//! includes. Files that are passed over are listed with the reason. Several results may be
//! alternatives for one broker, which `variants.rs` sorts out later.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use twinboard_messaging::text::with_slashes;

use super::candidates;
use super::compose::CONF;
use super::dockerfile;
use super::paths::Paths;
use super::startup::Stop;
use super::tree::{LeftOut, Objection, Tree};
use super::{Found, compose, container};
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::paths::{name, parent};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::site::{Container, Effect, Image, Mount, Published, Source, Unfollowed};
use crate::conf::{cluster_toml, text_file};

/// In this many folders above the opened one, compose files are looked for.
const LEVELS_UP: usize = 3;
const INCLUDED: &str = "conf.d";
/// The config files that come with mosquitto's images consist of these lines. [mosquitto 2.1.2,
/// `docker/`]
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
    /// The files that a config names which its container never reads.
    unread: BTreeSet<PathBuf>,
}

/// The compose files of one folder.
#[derive(Default)]
struct ComposeFolder {
    files: Vec<PathBuf>,
    /// Whether they are only near what the user has opened, and not a part of it.
    is_outside: bool,
}

impl<'a> Search<'a> {
    /// Searches all of the tree, or takes `only` this file of it.
    pub(crate) fn run(tree: &'a Tree, only: Option<&Path>, host: &'a str) -> Result<Self, Mistake> {
        let mut search = Self {
            tree,
            host,
            found: Vec::new(),
            left_out: Vec::new(),
            mistakes: Vec::new(),
            other_hosts: Vec::new(),
            unread: BTreeSet::new(),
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
        search.leave_out_scenarios(&mut files);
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
        search.remove_unread_configs();
        search.remove_wrongly_mounted_configs();
        search.add_included(&parts, only.is_some());
        search.fall_back_on_left_out(files.len() == 1);
        search.remove_named_files();
        Ok(search)
    }

    /// Removes the files in folders with a `scenario.toml`, which are systems of their own.
    fn leave_out_scenarios(&mut self, files: &mut Vec<PathBuf>) {
        let scenarios: BTreeSet<_> = files
            .iter()
            .filter(|file| file.ends_with(SCENARIO_FILE))
            .map(|file| parent(file).to_owned())
            .collect();
        files.retain(|file| !file.ancestors().any(|folder| scenarios.contains(folder)));
        self.left_out.extend(scenarios.into_iter().map(|folder| (folder, Objection::Scenario)));
    }

    /// Removes the config files of containers that start mosquitto without any. Such a file is not
    /// a second broker.
    fn remove_unread_configs(&mut self) {
        let without_config = self.found.iter().filter(|found| found.source == Source::NoConfig);
        let unread: Vec<_> =
            without_config.filter_map(|found| found.paths.find(CONF).ok()).collect();
        self.found.retain(|found| found.paths.container.is_some() || !unread.contains(&found.path));
    }

    /// Reports each `mosquitto.conf` that a service mounts where its image does not look. The
    /// service then runs with the config of its image, and the user's file is not a second broker.
    fn remove_wrongly_mounted_configs(&mut self) {
        let with_image_config = self.found.iter().filter(|found| found.source == Source::Image);
        let containers: Vec<_> = with_image_config
            .filter_map(|found| found.paths.container.clone())
            .filter(|container| container::startup(container).conf.is_none())
            .collect();
        self.found.retain(|found| {
            if found.paths.container.is_some() || name(&found.path) != name(Path::new(CONF)) {
                return true;
            }
            let Some(container) =
                containers.iter().find(|container| mounts(container, &found.path))
            else {
                return true;
            };
            self.mistakes.push(mounted_at_wrong_place(container, &found.relative()));
            self.unread.extend(found.named_files());
            false
        });
    }

    /// Takes files that were left out after all, if nothing else was found. A project may have only
    /// examples, and a single file with many mistakes looks like that of another program.
    fn fall_back_on_left_out(&mut self, has_single_file: bool) {
        for reason in [
            Objection::Example,
            Objection::OnlyComments,
            Objection::OtherProgram,
            Objection::OtherBroker,
        ] {
            if !self.found.is_empty() {
                return;
            }
            let is_taken = |(file, why): &mut (PathBuf, Objection)| {
                *why == reason
                    && (!matches!(reason, Objection::OtherProgram | Objection::OtherBroker)
                        || (has_single_file && parent(file) == self.tree.root))
            };
            for (file, _) in self.left_out.extract_if(.., is_taken).collect::<Vec<_>>() {
                self.add_file(&file, true);
            }
        }
    }

    /// Removes the files that a broker includes or names: they are neither brokers nor left out.
    fn remove_named_files(&mut self) {
        let named: BTreeSet<_> = self.found.iter().flat_map(Found::named_files).collect();
        // A file with an `include_dir` stays, because two files may include each other.
        let is_part = |found: &Found| {
            found.paths.container.is_none()
                && named.contains(&found.path)
                && !found.text.contains("include_dir")
        };
        self.found.retain(|found| !is_part(found));
        self.left_out.retain(|(file, _)| !named.contains(file));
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

    /// Adds the brokers of the compose files. Those of files above the folder count if they run one
    /// of `confs`.
    fn add_containers(&mut self, compose_files: Vec<PathBuf>, confs: &[PathBuf]) {
        let mut parts = BTreeSet::new();
        for (folder, ComposeFolder { files, is_outside }) in self.compose_folders(compose_files) {
            let mut mistakes = Vec::new();
            let services = compose::read(self.tree, &files, &mut parts, &mut mistakes);
            for container in services.into_iter().flatten() {
                match self.broker_in(&container, &folder, confs, &mut mistakes) {
                    Some(found) if !is_outside || confs.contains(&found.path) => {
                        self.add_service(found, container.ports);
                    }
                    _ => self.other_hosts.extend(container.hosts),
                }
            }
            if !is_outside {
                self.mistakes.extend(mistakes);
            }
        }
    }

    /// Groups compose files by their folders, and adds those with the usual names in the folders
    /// from the root upwards.
    fn compose_folders(&self, files: Vec<PathBuf>) -> BTreeMap<PathBuf, ComposeFolder> {
        let mut folders: BTreeMap<PathBuf, ComposeFolder> = BTreeMap::new();
        for file in files {
            folders.entry(parent(&file).to_owned()).or_default().files.push(file);
        }
        for folder in self.tree.root.ancestors().take(LEVELS_UP + 1) {
            let usual = ["compose", "docker-compose"].map(|stem| {
                ["yaml", "yml", "override.yaml", "override.yml"]
                    .map(|end| folder.join(format!("{stem}.{end}")))
            });
            folders.entry(folder.to_owned()).or_insert_with(|| ComposeFolder {
                files: usual.into_iter().flatten().filter(|file| self.tree.exists(file)).collect(),
                is_outside: true,
            });
        }
        folders
    }

    /// Adds the broker of a service. If another compose file has defined it already, only its
    /// `ports` are added: what any of the files publishes may be open.
    fn add_service(&mut self, found: Found, mut ports: Vec<Published>) {
        let is_same =
            |other: &&mut Found| other.path == found.path && other.is_same_service(&found);
        let Some(same) = self.found.iter_mut().find(is_same) else { return self.found.push(found) };
        if let Some(container) = &mut same.paths.container {
            ports.retain(|new| container.ports.iter().all(|old| old.text != new.text));
            container.ports.extend(ports);
        }
    }

    /// Adds the brokers of Dockerfiles, for those of `confs` that no compose file runs.
    fn add_images(&mut self, dockerfiles: Vec<PathBuf>, confs: &[PathBuf]) {
        let above =
            self.tree.root.ancestors().take(LEVELS_UP + 1).map(|folder| folder.join("Dockerfile"));
        for path in dockerfiles.into_iter().chain(above) {
            let Some(mut container) = dockerfile::container(self.tree, &path) else { continue };
            let reads_image_config =
                container.source(CONF).is_none() && container::startup(&container).conf.is_none();
            let misplaced = confs.iter().find(|file| {
                reads_image_config
                    && name(file) == name(Path::new(CONF))
                    && is_misplaced(&container, file)
            });
            if let Some(file) = misplaced {
                container.mounts.insert(CONF.into(), Mount::Path(file.clone()));
            }
            let found = self.broker_in(&container, parent(&path), confs, &mut Vec::new());
            let Some(mut found) = found else { continue };
            if !confs.contains(&found.path) || self.used().contains(&found.path) {
                continue;
            }
            if misplaced.is_some() {
                self.mistakes.push(copied_to_wrong_place(self.tree.shown(&path)));
            }
            let name = candidates::broker_name(found.relative().as_ref(), true);
            if let Some(container) = &mut found.paths.container {
                container.service = name;
            }
            self.found.push(found);
        }
    }

    /// The broker that a container runs, if any. `folder` is that of its compose file or
    /// Dockerfile, and `confs` are the user's files that may be config files.
    fn broker_in(
        &self,
        container: &Container,
        folder: &Path,
        confs: &[PathBuf],
        mistakes: &mut Vec<Mistake>,
    ) -> Option<Found> {
        let startup = container::startup(container);
        if startup.is_client {
            return None;
        }
        let conf = match &startup.conf {
            Some(conf) => conf,
            None if startup.starts_mosquitto && startup.effect.is_none() => {
                return Some(self.without_file(container, "", Source::NoConfig));
            }
            None if container.image.is_some() => CONF,
            None => self.conf_of_other_image(container)?,
        };
        if let Some(stop) = startup.stop {
            mistakes.push(stops_at_once(container, stop));
        }
        if let Some(Mount::Namesake(name)) = container.source(conf) {
            mistakes.push(volume_in_place_of_folder(container, &name));
        }
        let mut container = container.clone();
        container.unfollowed.extend(self.unseen_mount(&container, conf, folder));
        match self.read_container_conf(&container, conf, folder, confs) {
            Ok(found) => Some(found),
            Err(why) => {
                mistakes.push(unreadable_config(&container, &why));
                None
            }
        }
    }

    /// The volume over a container's config file, if the files in `folder` do not show what is in it.
    fn unseen_mount(&self, container: &Container, conf: &str, folder: &Path) -> Option<Unfollowed> {
        // A volume gets what the build has copied only while it is new.
        let mut above =
            Path::new(conf).ancestors().filter(|path| !container.copies.contains(*path));
        let (target, mount) = above.find_map(|path| container.mounts.get_key_value(path))?;
        let is_unseen = match mount {
            Mount::Volume | Mount::Memory => true,
            Mount::Path(source) => {
                let is_elsewhere = source.starts_with(folder.join("~"))
                    || !(source.starts_with(folder) || source.starts_with(&self.tree.root));
                is_elsewhere && !self.tree.exists(source)
            }
            Mount::Text(_) | Mount::Nameless | Mount::Namesake(_) | Mount::Unseen => false,
        };
        is_unseen.then(|| Unfollowed {
            place: container.place.clone(),
            what: format!(
                "the volume at `{}` has the config file, and `check` cannot look into it",
                with_slashes(target)
            ),
            effect: Some(Effect::Unknown),
        })
    }

    /// The path of the config file in a container whose image is not mosquitto's. The service or
    /// its image must be named like a broker, and it must mount a file at one of the usual places.
    fn conf_of_other_image(&self, container: &Container) -> Option<&'static str> {
        let broker_words = ["mosquitto", "mqtt", "broker", "verne"];
        if !container.image_name.contains("mosquitto")
            && !broker_words.iter().any(|word| container.service.contains(word))
        {
            return None;
        }
        let usual = [
            CONF,
            "/etc/mosquitto/mosquitto.conf",
            "/vernemq/etc/vernemq.conf",
            "/etc/vernemq/vernemq.conf.local",
        ];
        usual.into_iter().find(|conf| match container.source(conf) {
            Some(Mount::Path(path)) => self.tree.exists(&path),
            _ => false,
        })
    }

    /// A broker whose config `text` is in no file of its own. Its compose file stands in for
    /// one.
    fn without_file(&self, container: &Container, text: &str, source: Source) -> Found {
        let (file, _) = &container.place;
        let file = Path::new(file);
        let path = self.tree.root.join(file.strip_prefix(&self.tree.given).unwrap_or(file));
        self.read(&path, text.to_owned(), source, Some(container.clone()))
    }

    /// Reads what a container has at the path `conf`: one of the user's files, a text in the
    /// compose file, or the file of its image. The error says why it cannot be read.
    fn read_container_conf(
        &self,
        container: &Container,
        conf: &str,
        folder: &Path,
        confs: &[PathBuf],
    ) -> Result<Found, String> {
        let with_text = |text: &str, source| Ok(self.without_file(container, text, source));
        // If just one of the user's files has the right name, a script or the user may put it
        // there.
        let guess = || {
            let fits =
                |file: &&PathBuf| name(file) == name(Path::new(conf)) && file.starts_with(folder);
            match confs.iter().filter(fits).collect::<Vec<_>>()[..] {
                [only] => Some(only.clone()),
                _ => None,
            }
        };
        let may_be_made = container.may_change_config() || container.writer_of(conf).is_some();
        let path = match container.source(conf) {
            Some(Mount::Text(text)) => return with_text(&text, Source::Compose),
            Some(Mount::Path(path)) if self.tree.exists(&path) => Some(path),
            Some(Mount::Path(path)) if !path.starts_with(folder) && guess().is_some() => guess(),
            Some(Mount::Path(_)) if may_be_made => None,
            Some(Mount::Path(_)) => {
                return Err("it is not in the folder that the volume mounts".to_owned());
            }
            Some(Mount::Volume | Mount::Nameless | Mount::Memory | Mount::Namesake(_)) => guess(),
            Some(Mount::Unseen) | None => {
                guess().filter(|file| container.is_custom && !is_misplaced(container, file))
            }
        };
        if let Some(path) = path {
            let text = self.tree.text(&path)?;
            let mut container = container.clone();
            if !may_be_made && container.image_may_have(conf) {
                container.unfollowed.push(Unfollowed {
                    place: container.place.clone(),
                    what: format!(
                        "`{conf}` comes with the image; your file of that name is \
                         checked in its place"
                    ),
                    effect: Some(Effect::Unknown),
                });
            }
            return Ok(self.read(&path, text, Source::File, Some(container)));
        }
        match conf {
            "/mosquitto-no-auth.conf" => with_text(NO_AUTH, Source::Image),
            _ if may_be_made
                || container.image_may_have(conf)
                || conf == CONF && container.has_unknown_version =>
            {
                with_text(NO_AUTH, Source::Unseen)
            }
            CONF if container.image == Some(Image::V2_1) => {
                with_text(&format!("{NO_AUTH}{DASHBOARD}"), Source::Image)
            }
            CONF => with_text("", Source::Image),
            _ => Err("no volume mounts it into the container".to_owned()),
        }
    }

    /// Adds a file. Unless it `is_meant`, it must look like that of a broker.
    fn add_file(&mut self, file: &Path, is_meant: bool) {
        let shown = self.tree.shown(file);
        let is_toml = file.extension().is_some_and(|end| end == "toml");
        let is_likely =
            !is_toml && (parent(file) == self.tree.root || name(file).contains("mosquitto"));
        match self.tree.text(file) {
            Err(why) if is_meant || is_likely => {
                self.mistakes.push(
                    Mistake::unreadable("the file", why).in_file(&shown).with_help(text_file::HELP),
                );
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
            Ok(text) if is_meant && candidates::is_of_other_broker(name(file), &text) => {
                self.left_out.push((file.to_owned(), Objection::OtherBroker));
            }
            Ok(text) if is_meant => self.found.push(self.read(file, text, Source::File, None)),
            Ok(text) => match candidates::objection(&self.tree.relative(file), &text) {
                Some(why) => self.left_out.push((file.to_owned(), why)),
                None => self.found.push(self.read(file, text, Source::File, None)),
            },
        }
    }

    /// Adds the brokers of files in a `conf.d` that no broker so far includes.
    fn add_included(&mut self, parts: &[&PathBuf], is_meant: bool) {
        let mut used = self.used();
        for &part in parts {
            if used.contains(part) || self.unread.contains(part) {
                continue;
            }
            let folder = parent(part);
            let main = parent(folder).join("mosquitto.conf");
            let objection = match self.tree.text(part) {
                Ok(text) => candidates::objection(&self.tree.relative(part), &text),
                Err(_) => Some(Objection::Unreadable),
            };
            if !is_meant && let Some(why) = objection {
                self.left_out.push((part.clone(), why));
                continue;
            }
            if used.contains(&main) {
                self.left_out.push((part.clone(), Objection::NotIncluded));
                continue;
            }
            // If the user has no main file that includes it, that of Debian's package is assumed.
            let users_main =
                self.tree.text(&main).ok().map(|text| self.read(&main, text, Source::File, None));
            let package_text = format!("persistence true\ninclude_dir {INCLUDED}\n");
            let package_main = self.read(folder, package_text, Source::Package, None);
            let mut mains = users_main.into_iter().chain([package_main]);
            match mains.find(|found| found.named_files().contains(part)) {
                Some(found) => {
                    used.extend(found.named_files());
                    self.found.push(found);
                }
                None => self.add_file(part, true),
            }
        }
    }
}

/// Whether the container gets this config file at a path where mosquitto's image does not look, and
/// no script moves it.
fn is_misplaced(container: &Container, file: &Path) -> bool {
    container.image.is_some()
        && !container.may_add_files()
        && container.mounts.iter().any(|(target, mount)| {
            matches!(mount, Mount::Path(source) if source == file)
                && ["/etc", "/mosquitto"].iter().any(|folder| target.starts_with(folder))
        })
}

/// Whether the container gets this file, or the folder that has it.
fn mounts(container: &Container, file: &Path) -> bool {
    container.mounts.values().any(|mount| match mount {
        Mount::Path(source) => source == file || source == parent(file),
        _ => false,
    })
}

fn mounted_at_wrong_place(container: &Container, conf: &str) -> Mistake {
    let what = format!(
        "the service `{}` never reads {conf}: its image reads {CONF}, and your file is at another \
         place",
        container.service
    );
    let help = "mount or copy it there, and run `check` again: that file was not checked";
    let (file, line) = container.place.clone();
    Mistake { file, line: Some(line), ..Mistake::misleading(what, help) }
}

fn copied_to_wrong_place(dockerfile: String) -> Mistake {
    let what = format!("the image reads {CONF}, and your config file is copied to another place");
    let help = "copy it there; the other results assume that you did";
    Mistake { file: dockerfile, ..Mistake::misleading(what, help) }
}

fn unreadable_config(container: &Container, why: &str) -> Mistake {
    let what = format!("the config file of the service `{}`", container.service);
    let help = if container.is_custom {
        "if a script or the build writes it, open a copy of that file"
    } else {
        "put it there, or correct `volumes`: without it on its machine, the container stops at once"
    };
    // If a script may make the file, it is not certain that the container stops.
    let may_be_made = container.may_add_files();
    let kind = if may_be_made { MistakeKind::Misleading } else { MistakeKind::Invalid };
    let (file, line) = &container.place;
    Mistake {
        line: Some(*line),
        kind,
        ..Mistake::unreadable(what, why).in_file(file).with_help(help)
    }
}

fn volume_in_place_of_folder(container: &Container, name: &str) -> Mistake {
    let what = format!(
        "without `./`, `{name}` is a named Docker volume, and not your folder: the service `{}` \
         does not get your config file",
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
