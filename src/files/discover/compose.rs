//! Reads compose files: the containers, their names, their ports, and where their files come from. It reads no conf
//! file. Values of `.env` may be secret, so nothing that is shown has them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::dockerfile::Build;
use super::startup::{IMAGE_ENTRYPOINT, Startup};
use super::tree::Tree;
use super::variables::Variables;
use super::yaml::{self, Node};
use crate::broker::is_loopback;
use crate::compat::markers::unreadable;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::{Line, options};
use crate::conf::paths::{clean, name, parent};
use crate::conf::site::{Container, Effect, Image, Mount, Published, Unfollowed};

/// The image `2.0` is 2.0.22.
const LAST_OF_2_0: u8 = 22;
/// The conf file with which mosquitto's image starts.
pub(crate) const CONF: &str = "/mosquitto/config/mosquitto.conf";
/// Mosquitto's image declares this folder as a volume.
pub(super) const DATA: &str = "/mosquitto/data";
/// Keys that can change what a broker reads, writes or reaches, and are not read.
const UNREAD_KEYS: [&str; 5] = ["volumes_from", "working_dir", "read_only", "post_start", "dns"];
/// How many services may extend each other in a row, and how many files may include each other.
const MAX_EXTENDS: usize = 16;

pub(crate) fn is_compose(file: &str) -> bool {
    let file = file.to_ascii_lowercase();
    file.rsplit_once('.').is_some_and(|(stem, end)| {
        matches!(end, "yml" | "yaml") && (stem.contains("compose") || stem.ends_with("stack"))
    })
}

/// The services of the compose files of one folder. For each, first what `docker compose up` starts, then what each
/// further file makes of it. Files that one of them includes or extends are added to `parts`, and those in `parts` are
/// not read by themselves.
pub(super) fn read(
    tree: &Tree,
    files: &[PathBuf],
    parts: &mut BTreeSet<PathBuf>,
    mistakes: &mut Vec<Mistake>,
) -> Vec<Vec<Container>> {
    let mut files = files.to_vec();
    files.sort_by_key(|file| rank(file));
    let mut services: BTreeMap<String, Vec<Container>> = BTreeMap::new();
    for path in &files {
        if parts.contains(path) {
            continue;
        }
        let file = File::read(tree, path, parent(path), &Variables::default());
        for file in File::with_included(file, 0, parts, mistakes) {
            for (service, node) in &file.services().entries {
                let all = services.entry(service.clone()).or_default();
                let (place, hosts) = (file.place(node), vec![service.to_lowercase()]);
                let new =
                    Container { service: service.clone(), place, hosts, ..Container::default() };
                let mut container = all.first().cloned().unwrap_or(new);
                file.add(&mut container, node, 0, parts);
                if rank(path) == 1 {
                    all.clear();
                }
                all.push(container);
            }
        }
    }
    let firsts: BTreeMap<_, _> =
        services.iter().map(|(name, all)| (name.clone(), all[0].clone())).collect();
    for container in services.values_mut().flatten() {
        if let Some(other) = container.network_of.as_ref().and_then(|name| firsts.get(name)) {
            container.ports.clone_from(&other.ports);
            container.hosts.extend(other.hosts.iter().cloned());
            (container.has_host_network, container.is_in_the_network) =
                (other.has_host_network, other.is_in_the_network);
        }
        note_commands(container);
        note_writers(container, firsts.values());
    }
    services.into_values().collect()
}

/// Notes the services that are no brokers, have a command of their own, and can write into one of its volumes.
fn note_writers<'a>(container: &mut Container, others: impl Iterator<Item = &'a Container>) {
    for other in others.filter(|other| other.service != container.service) {
        let startup = startup(other);
        let is_broker = startup.starts_mosquitto || (other.image.is_some() && !startup.is_client);
        if is_broker || startup.effect.is_none() {
            continue;
        }
        let writable =
            other.volume_sources.iter().filter(|(target, _)| !other.read_only.contains(*target));
        for (_, shared) in writable {
            for (target, _) in
                container.volume_sources.iter().filter(|(_, source)| *source == shared)
            {
                container.writers.insert(target.clone(), other.service.clone());
            }
        }
    }
}

/// Notes that its command may change its files.
pub(super) fn note_commands(container: &mut Container) {
    if let Some(effect) = startup(container).effect {
        if container.command_place.0.is_empty() {
            container.command_place = container.place.clone();
        }
        container.is_custom = true;
        let what = format!("the container runs commands that may {}", may(effect));
        container.unfollowed.push(Unfollowed {
            place: container.command_place.clone(),
            what,
            effect: Some(effect),
        });
    }
}

/// 0 for the file that `docker compose up` reads, 1 for its override, and 2 for all others.
fn rank(file: &Path) -> usize {
    let stem = name(file).rsplit_once('.').unwrap_or_default().0.trim_start_matches("docker-");
    ["compose", "compose.override"].iter().position(|usual| *usual == stem).unwrap_or(2)
}

/// What its `entrypoint` and `command` do together.
pub(super) fn startup(container: &Container) -> Startup {
    let has_own_entrypoint = container.mounts.contains_key(Path::new(IMAGE_ENTRYPOINT));
    let entrypoint = container.entrypoint.as_deref().unwrap_or(IMAGE_ENTRYPOINT);
    Startup::of(
        &format!("{entrypoint} {}", container.command.as_deref().unwrap_or_default()),
        has_own_entrypoint,
    )
}

pub(super) fn may(effect: Effect) -> &'static str {
    match effect {
        Effect::AddsFiles => "add files",
        Effect::ChangesConfig => "change the config",
    }
}

struct File<'a> {
    tree: &'a Tree,
    path: PathBuf,
    /// Its relative paths begin here.
    folder: PathBuf,
    top: Rc<Node>,
    variables: Variables,
}

impl<'a> File<'a> {
    /// `outer` are the variables of the project that includes or extends the file.
    fn read(
        tree: &'a Tree,
        path: &Path,
        folder: &Path,
        outer: &Variables,
    ) -> Result<Self, Mistake> {
        let text = |path: &Path| {
            tree.text(path).map_err(|why| Mistake {
                file: tree.shown(path),
                ..Mistake::new(unreadable("the file", why))
            })
        };
        // A folder of that name is a virtual environment of Python.
        let env = Some(folder.join(".env"))
            .filter(|env| tree.exists(env) && !(tree.is_on_disk() && env.is_dir()));
        let variables =
            Variables::parse(&env.map(|env| text(&env)).transpose()?.unwrap_or_default());
        let top = yaml::parse(&text(path)?)
            .map_err(|mistake| Mistake { file: tree.shown(path), ..mistake })?;
        Ok(Self {
            tree,
            path: path.to_owned(),
            folder: folder.to_owned(),
            top,
            variables: variables.overridden_by(outer),
        })
    }

    /// The files that a file includes, then the file itself.
    fn with_included(
        file: Result<Self, Mistake>,
        depth: usize,
        parts: &mut BTreeSet<PathBuf>,
        mistakes: &mut Vec<Mistake>,
    ) -> Vec<Self> {
        let Ok(file) = file.map_err(|mistake| mistakes.push(mistake)) else { return Vec::new() };
        let mut all = Vec::new();
        for entry in &file.top.get("include").items {
            let named = entry.entries.get("path").unwrap_or(entry);
            let folder = entry.entries.get("project_directory");
            let folder = folder.map(|folder| file.beside(&file.text(folder)));
            for named in named.items.iter().chain([named]).filter(|named| !named.text.is_empty()) {
                let path = file.beside(&file.text(named));
                if depth >= MAX_EXTENDS || file.text(named).contains("://") {
                    let what = "this included file is not read, so its brokers are not checked";
                    let help = "check a local copy of it by itself";
                    let (file, line) = file.place(named);
                    mistakes.push(Mistake {
                        line: Some(line),
                        kind: MistakeKind::Unsupported,
                        ..Mistake::of_file(&file, what, help)
                    });
                } else if parts.insert(path.clone()) {
                    let folder = folder.as_deref().unwrap_or(parent(&path));
                    let inner = Self::read(file.tree, &path, folder, &file.variables);
                    all.extend(Self::with_included(inner, depth + 1, parts, mistakes));
                }
            }
        }
        all.push(file);
        all
    }

    fn place(&self, node: &Node) -> (String, usize) {
        (self.tree.shown(&self.path), node.line)
    }

    /// In the first version of the format, they are at the top.
    fn services(&self) -> Rc<Node> {
        let is_first_version =
            ["services", "include"].iter().all(|key| !self.top.entries.contains_key(*key));
        if is_first_version { Rc::clone(&self.top) } else { self.top.get("services") }
    }

    fn text(&self, node: &Node) -> String {
        self.variables.fill(&node.text)
    }

    /// The text of a value in its short form, or of a key in its long form.
    fn short_or(&self, node: &Node, key: &str) -> String {
        self.text(node.entries.get(key).map_or(node, |value| value))
    }

    fn beside(&self, path: &str) -> PathBuf {
        clean(&self.folder.join(path.replace('\\', "/")))
    }

    /// Adds what this file says about a service.
    fn add(
        &self,
        container: &mut Container,
        node: &Node,
        depth: usize,
        parts: &mut BTreeSet<PathBuf>,
    ) {
        if let Some(extends) = node.entries.get("extends").filter(|_| depth < MAX_EXTENDS) {
            let path = extends.entries.get("file").map(|file| self.beside(&self.text(file)));
            if let Ok(other) = path
                .as_ref()
                .map(|path| Self::read(self.tree, path, parent(path), &self.variables))
                .transpose()
            {
                let file = other.as_ref().unwrap_or(self);
                file.add(
                    container,
                    &file.services().get(&self.short_or(extends, "service")),
                    depth + 1,
                    parts,
                );
            } else {
                let what = "the file of `extends` cannot be read".to_owned();
                container.unfollowed.push(Unfollowed {
                    place: self.place(extends),
                    what,
                    effect: Some(Effect::AddsFiles),
                });
            }
            // A file with the usual name is a project of its own, too.
            parts.extend(path.filter(|path| rank(path) > 0));
        }
        if let Some(name) = node.entries.get("image") {
            set_image(container, &self.text(name), &name.text);
        }
        if let Some(build) = node.entries.get("build") {
            self.add_build(container, build);
        }
        for key in ["entrypoint", "command"] {
            let Some(command) = node.entries.get(key) else { continue };
            let words: Vec<_> =
                command.items.iter().chain([command]).map(|word| self.text(word)).collect();
            set_command(container, key == "entrypoint", words.join(" "), self.place(command));
        }
        if let Some(folder) = node.entries.get("working_dir") {
            container.working_dir = self.text(folder).into();
        }
        self.add_network(container, node);
        self.add_mounts(container, node);
        self.add_unread(container, node);
    }

    /// Notes the keys that are not read, and the variables that only the user's shell can have.
    fn add_unread(&self, container: &mut Container, node: &Node) {
        let mut add = |node: &Node, what, effect| {
            container.unfollowed.push(Unfollowed { place: self.place(node), what, effect });
        };
        for (key, value) in &node.entries {
            if UNREAD_KEYS.contains(&key.as_str()) {
                add(
                    value,
                    format!("the compose key `{key}` is not read"),
                    (key == "volumes_from").then_some(Effect::AddsFiles),
                );
            } else if key == "networks" && self.top.get("networks").entries.len() > 1 {
                add(value, "all containers count as one network".to_owned(), None);
            } else if matches!(key.as_str(), "image" | "ports" | "volumes") {
                for value in value.items.iter().chain([value]) {
                    if let Some(name) = self.variables.first_unset(&value.text) {
                        add(
                            value,
                            format!(
                                "no `.env` file sets the variable `{name}`, so it counts as empty"
                            ),
                            None,
                        );
                    }
                }
            }
        }
    }

    fn add_network(&self, container: &mut Container, node: &Node) {
        let networks = node.get("networks");
        let aliases = networks.entries.values().flat_map(|network| {
            network.get("aliases").items.clone().into_iter().chain([network.get("ipv4_address")])
        });
        let hosts = aliases.chain(["container_name", "hostname"].map(|key| node.get(key)));
        container.hosts.extend(
            hosts.map(|host| self.text(&host).to_lowercase()).filter(|host| !host.is_empty()),
        );
        let mode = self.text(&node.get("network_mode"));
        container.has_host_network |= mode == "host";
        container.network_of =
            mode.strip_prefix("service:").map(str::to_owned).or(container.network_of.take());
        let pairs = |key| {
            let list = node.get(key);
            let short = list.items.iter().filter_map(|item| {
                self.text(item)
                    .to_lowercase()
                    .split_once([':', '='])
                    .map(|(one, other)| (one.to_owned(), other.to_owned()))
            });
            short
                .chain(
                    list.entries
                        .iter()
                        .map(|(name, value)| (name.to_lowercase(), self.text(value))),
                )
                .collect::<Vec<_>>()
        };
        container
            .aliases
            .extend(pairs("links").into_iter().map(|(service, alias)| (alias, service)));
        container.aliases.extend(pairs("extra_hosts"));
        let driver =
            |network: &String| self.text(&self.top.get("networks").get(network).get("driver"));
        let mut names =
            networks.entries.keys().chain(networks.items.iter().map(|network| &network.text));
        container.is_in_the_network |= names.any(|network| driver(network).ends_with("vlan"));
        let ports = node.get("ports");
        container.ports.retain(|_| !ports.replaces);
        container.ports.extend(ports.items.iter().filter_map(|port| self.port(port)));
    }

    fn add_mounts(&self, container: &mut Container, node: &Node) {
        let volumes = node.get("volumes");
        if volumes.replaces {
            container.mounts.retain(|target, _| container.copies.contains(target));
        }
        for volume in &volumes.items {
            let Some((source, target)) = self.source_and_target(volume) else { continue };
            let mount = self.mount(volume, &source);
            if !source.is_empty() {
                container.volume_sources.insert(target.clone(), source);
            }
            let modes = self.text(volume).rsplit(':').next().unwrap_or_default().to_owned();
            if modes.split(',').any(|mode| mode == "ro") || volume.get("read_only").text == "true" {
                container.read_only.insert(target.clone());
            } else {
                container.read_only.remove(&target);
            }
            // A folder of the machine hides what the build has copied there. A new volume gets those files.
            if matches!(mount, Mount::Path(_)) {
                for hidden in container.copies.extract_if(.., |copy| copy.starts_with(&target)) {
                    container.mounts.remove(&hidden);
                }
            }
            container.mounts.insert(target, mount);
        }
        let tmpfs = node.get("tmpfs");
        for folder in tmpfs.items.iter().chain([&tmpfs]).map(|folder| self.text(folder)) {
            let folder = folder.split(':').next().filter(|folder| !folder.is_empty());
            container.mounts.extend(folder.map(|folder| (clean(Path::new(folder)), Mount::Memory)));
        }
        for (key, folder) in [("configs", "/"), ("secrets", "/run/secrets")] {
            for used in &node.get(key).items {
                let source = self.short_or(used, "source");
                let target =
                    used.entries.get("target").map_or(source.clone(), |target| self.text(target));
                let defined = self.top.get(key).get(&source);
                let file = defined
                    .entries
                    .get("file")
                    .map(|file| Mount::Path(self.beside(&self.text(file))));
                let text = defined
                    .entries
                    .get("content")
                    .map(|content| Mount::Text(self.filled(&content.text)));
                container
                    .mounts
                    .insert(Path::new(folder).join(target), file.or(text).unwrap_or(Mount::Volume));
            }
        }
    }

    /// The text of a config with the values of its variables. Secrets get only their defaults: this text gets into links.
    fn filled(&self, content: &str) -> String {
        let lines = content.split_inclusive('\n').map(|line| {
            let is_public = Line::parse(0, line)
                .is_some_and(|line| options::find(line.name()).is_some() && !line.is_secret());
            if is_public && self.variables.first_unset(line).is_none() {
                self.variables.fill(line)
            } else if line.contains(":-") {
                Variables::default().fill(line)
            } else {
                line.replace("$$", "$")
            }
        });
        lines.collect()
    }

    /// Adds the image, the files and the command of a Dockerfile.
    fn add_build(&self, container: &mut Container, build: &Node) {
        container.is_custom = true;
        let context = self.beside(&self.short_or(build, "context"));
        let file =
            build.entries.get("dockerfile").map_or("Dockerfile".to_owned(), |file| self.text(file));
        let path = clean(&context.join(file));
        let Ok(text) = self.tree.text(&path) else {
            let (place, what) = (self.place(build), "the Dockerfile cannot be read".to_owned());
            return container.unfollowed.push(Unfollowed {
                place,
                what,
                effect: Some(Effect::ChangesConfig),
            });
        };
        let target = self.text(&build.get("target"));
        Build { tree: self.tree, dockerfile: &path, context: &context, target: &target }
            .follow(&text, container);
    }

    /// Reads `[[ADDRESS:]OUTSIDE:]INSIDE[/tcp]`, or the long form.
    fn port(&self, node: &Node) -> Option<Published> {
        let long =
            ["host_ip", "published", "target"].map(|key| node.get(key).text.clone()).join(":");
        let text =
            if node.text.is_empty() { long.trim_start_matches(':') } else { &node.text }.to_owned();
        let filled = self.variables.fill(&text);
        let mut parts = filled.trim_end_matches("/tcp").rsplitn(3, ':');
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.trim().parse::<u16>().ok()?..=last.trim().parse().ok()?)
        };
        // Without its variable, it may be any port.
        let (inside, outside) = (
            range(parts.next()?).or(text.contains('$').then_some(1..=u16::MAX))?,
            parts.next().and_then(range).map(|ports| *ports.start()),
        );
        let is_local = parts.next().is_some_and(|host| is_loopback(host.trim_matches(['[', ']'])));
        Some(Published {
            inside,
            outside,
            is_local,
            text,
            place: (self.tree.shown(&self.path), node.line),
        })
    }

    /// Reads `[SOURCE:]TARGET[:MODE]`, or the long form.
    fn source_and_target(&self, node: &Node) -> Option<(String, PathBuf)> {
        let short = self.text(node);
        let (source, target) = match short.rsplit_once(":/") {
            Some((source, rest)) => (source.to_owned(), rest.split(':').next()?.to_owned()),
            None if short.starts_with('/') => (String::new(), short.split(':').next()?.to_owned()),
            None => (self.text(&node.get("source")), self.text(node.entries.get("target")?)),
        };
        Some((source, clean(&Path::new("/").join(target))))
    }

    /// What the source of an entry of `volumes` is.
    fn mount(&self, node: &Node, source: &str) -> Mount {
        let options = self.top.get("volumes").get(source).get("driver_opts");
        if [node, &*options].iter().any(|settings| settings.get("type").text == "tmpfs") {
            return Mount::Memory;
        }
        let is_path = source.starts_with('.')
            || source.contains(['/', '\\'])
            || node.get("type").text == "bind";
        let device = || options.entries.get("device").map(|device| self.text(device));
        let is_namesake = !source.is_empty() && self.tree.exists(&self.beside(source));
        let volume = match source {
            "" => Mount::Nameless,
            _ if is_namesake => Mount::Namesake(source.to_owned()),
            _ => Mount::Volume,
        };
        let source = if is_path { Some(source.to_owned()) } else { device() };
        // `/opt/stack/mosquitto` is a path of the owner's machine. Its end may be here.
        source.map_or(volume, |source| {
            let ends = source
                .match_indices('/')
                .filter(|_| !source.starts_with('.'))
                .map(|(at, _)| &source[at + 1..]);
            let mut ends = ends.filter(|end| !end.is_empty()).map(|end| self.beside(end));
            Mount::Path(
                ends.find(|path| self.tree.exists(path)).unwrap_or_else(|| self.beside(&source)),
            )
        })
    }
}

/// A new entrypoint removes the command of the image.
pub(super) fn set_command(
    container: &mut Container,
    is_entrypoint: bool,
    text: String,
    place: (String, usize),
) {
    if is_entrypoint {
        let is_of_same_file = container.command_place.0 == place.0;
        (container.entrypoint, container.command) =
            (Some(text), container.command.take().filter(|_| is_of_same_file));
    } else {
        container.command = Some(text);
    }
    if is_entrypoint || container.entrypoint.is_none() {
        container.command_place = place;
    }
}

/// `written` is the same `reference` with the names of its variables.
pub(super) fn set_image(container: &mut Container, reference: &str, written: &str) {
    let last = reference.split('@').next().and_then(|name| name.rsplit('/').next());
    let last = last.unwrap_or_default();
    let (name, tag) = last.split_once(':').unwrap_or((last, ""));
    container.image = name.ends_with("mosquitto").then(|| version(tag));
    container.is_official_image = name == "eclipse-mosquitto";
    written.clone_into(&mut container.image_name);
}

fn version(tag: &str) -> Image {
    match tag.as_bytes() {
        [b'1', ..] => Image::V1,
        [b'2', b'.', b'0', ..] => {
            let number = tag.split(['.', '-']).nth(2).and_then(|number| number.parse().ok());
            Image::V2_0(number.unwrap_or(LAST_OF_2_0))
        }
        _ => Image::V2_1,
    }
}
