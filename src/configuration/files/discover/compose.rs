//! Reads Docker Compose files, to learn which config file a broker runs with and who can reach it.
//!
//! Each service becomes a [`Container`] with its image, command, host names, ports and mounts. What
//! cannot be followed, such as a start script, is noted as [`Unfollowed`], so that later findings
//! can say that they are uncertain. No config file of a broker is read here. The values in `.env`
//! may be secret, so texts that are shown keep the names of their variables.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use twinboard_messaging::broker::is_loopback;

use super::container::{note_commands, set_command, set_image, startup};
use super::dockerfile::Build;
use super::tree::Tree;
use super::understood::{self, Knowledge};
use super::variables::Variables;
use super::yaml::{self, YamlValue};
use crate::conf::advice::allow::{AllowedLine, allowed_lines};
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::{Line, options};
use crate::conf::paths::{clean, name, parent};
use crate::conf::site::{Container, Effect, Mount, Published, Unfollowed};

/// The conf file with which mosquitto's image starts.
pub(crate) const CONF: &str = "/mosquitto/config/mosquitto.conf";
/// Mosquitto's image declares this folder as a volume.
pub(super) const DATA: &str = "/mosquitto/data";
/// How many services may extend each other in a row, and how many files may include each other.
const MAX_EXTENDS: usize = 16;

pub fn is_compose(file: &str) -> bool {
    let file = file.to_ascii_lowercase();
    file.rsplit_once('.').is_some_and(|(stem, end)| {
        matches!(end, "yml" | "yaml") && (stem.contains("compose") || stem.ends_with("stack"))
    })
}

/// Reads the compose files of one folder. Returns the versions of each service: first what `docker
/// compose up` starts, then what each further file makes of it.
///
/// Files that are included or extended are added to `parts`, and are not read by themselves.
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
        let file = ComposeFile::read(tree, path, parent(path), &Variables::default());
        for file in ComposeFile::with_included(file, 0, parts, mistakes) {
            for (service, definition) in &file.services().entries {
                let versions = services.entry(service.clone()).or_default();
                let place = file.place(definition);
                let hosts = vec![service.to_lowercase()];
                let new =
                    Container { service: service.clone(), place, hosts, ..Container::default() };
                let mut container = versions.first().cloned().unwrap_or(new);
                file.add(&mut container, definition, 0, parts);
                if rank(path) == Rank::Override {
                    versions.clear();
                }
                versions.push(container);
            }
        }
    }
    let usual_versions: BTreeMap<_, _> =
        services.iter().map(|(name, versions)| (name.clone(), versions[0].clone())).collect();
    for container in services.values_mut().flatten() {
        if let Some(other) = container.network_of.as_ref().and_then(|name| usual_versions.get(name))
        {
            container.ports.clone_from(&other.ports);
            container.hosts.extend(other.hosts.iter().cloned());
            container.has_host_network = other.has_host_network;
            container.is_in_the_network = other.is_in_the_network;
        }
        note_commands(container);
        note_writers(container, usual_versions.values());
    }
    services.into_values().collect()
}

/// Notes the other services that may put files into a container's volumes: they are not brokers,
/// have a command of their own, and can write there.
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

/// The order in which the compose files of a folder are read.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The file that `docker compose up` reads.
    Main,
    /// The file that it merges into the main one.
    Override,
    Other,
}

fn rank(file: &Path) -> Rank {
    let (stem, _) = name(file).rsplit_once('.').unwrap_or_default();
    match stem.trim_start_matches("docker-") {
        "compose" => Rank::Main,
        "compose.override" => Rank::Override,
        _ => Rank::Other,
    }
}

struct ComposeFile<'a> {
    tree: &'a Tree,
    path: PathBuf,
    /// Its relative paths begin here.
    folder: PathBuf,
    top: Rc<YamlValue>,
    variables: Variables,
    allowed: Vec<AllowedLine>,
}

impl<'a> ComposeFile<'a> {
    /// Reads a file with its `.env`. `outer` are the variables of the project that includes or
    /// extends it.
    fn read(
        tree: &'a Tree,
        path: &Path,
        folder: &Path,
        outer: &Variables,
    ) -> Result<Self, Mistake> {
        let text = |path: &Path| {
            tree.text(path).map_err(|why| Mistake {
                file: tree.shown(path),
                ..Mistake::unreadable("the file", why)
            })
        };
        // A folder called `.env` is a virtual environment of Python.
        let env = folder.join(".env");
        let has_env = tree.exists(&env) && !(tree.is_on_disk() && env.is_dir());
        let env_text = if has_env { text(&env)? } else { String::new() };
        let variables = Variables::parse(&env_text);
        let text = text(path)?;
        let top =
            yaml::parse(&text).map_err(|mistake| Mistake { file: tree.shown(path), ..mistake })?;
        Ok(Self {
            tree,
            path: path.to_owned(),
            folder: folder.to_owned(),
            top,
            allowed: allowed_lines(&tree.shown(path), &text),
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
        let file = match file {
            Ok(file) => file,
            Err(mistake) => {
                mistakes.push(mistake);
                return Vec::new();
            }
        };
        let mut all = Vec::new();
        for entry in &file.top.get("include").items {
            let named = entry.entries.get("path").unwrap_or(entry);
            let folder = entry.entries.get("project_directory");
            let folder = folder.map(|folder| file.resolve(&file.text(folder)));
            for named in named.items.iter().chain([named]).filter(|named| !named.text.is_empty()) {
                let path = file.resolve(&file.text(named));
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

    /// The file and the line of a value, for messages.
    fn place(&self, value: &YamlValue) -> (String, usize) {
        (self.tree.shown(&self.path), value.line)
    }

    /// The map of the services. In the first version of the format, that is the whole file.
    fn services(&self) -> Rc<YamlValue> {
        let is_first_version =
            ["services", "include"].iter().all(|key| !self.top.entries.contains_key(*key));
        if is_first_version { Rc::clone(&self.top) } else { self.top.get("services") }
    }

    /// The text of a value, with its variables filled in.
    fn text(&self, value: &YamlValue) -> String {
        self.variables.fill(&value.text)
    }

    /// The text of a value in its short form, or of a key in its long form.
    fn short_or(&self, value: &YamlValue, key: &str) -> String {
        self.text(value.entries.get(key).map_or(value, |value| value))
    }

    /// Resolves a path that this file names.
    fn resolve(&self, path: &str) -> PathBuf {
        clean(&self.folder.join(path.replace('\\', "/")))
    }

    /// Adds what this file says about a service.
    fn add(
        &self,
        container: &mut Container,
        service: &YamlValue,
        depth: usize,
        parts: &mut BTreeSet<PathBuf>,
    ) {
        if depth < MAX_EXTENDS
            && let Some(extends) = service.entries.get("extends")
        {
            self.add_extended(container, extends, depth, parts);
        }
        if let Some(name) = service.entries.get("image") {
            set_image(container, &self.text(name), &name.text);
        }
        if let Some(build) = service.entries.get("build") {
            self.add_build(container, build);
        }
        for key in ["entrypoint", "command"] {
            let Some(command) = service.entries.get(key) else { continue };
            let words: Vec<_> =
                command.items.iter().chain([command]).map(|word| self.text(word)).collect();
            set_command(container, key == "entrypoint", words.join(" "), self.place(command));
        }
        if let Some(folder) = service.entries.get("working_dir") {
            container.working_dir = self.text(folder).into();
        }
        container.profiles.extend(service.get("profiles").items.iter().map(|name| self.text(name)));
        self.add_network(container, service);
        self.add_volumes(container, service);
        self.add_tmpfs(container, service);
        self.add_configs_and_secrets(container, service);
        self.add_unread(container, service);
        container.allowed.extend(self.allowed.iter().cloned());
    }

    /// Adds the service that `extends` names, which is in this file or in another one.
    fn add_extended(
        &self,
        container: &mut Container,
        extends: &YamlValue,
        depth: usize,
        parts: &mut BTreeSet<PathBuf>,
    ) {
        let service = self.short_or(extends, "service");
        let Some(file) = extends.entries.get("file") else {
            return self.add(container, &self.services().get(&service), depth + 1, parts);
        };
        let path = self.resolve(&self.text(file));
        match Self::read(self.tree, &path, parent(&path), &self.variables) {
            Ok(file) => file.add(container, &file.services().get(&service), depth + 1, parts),
            Err(_) => self.note_unknown(container, extends, "the file of `extends` cannot be read"),
        }
        // A file with the usual name is a project of its own, too.
        if rank(&path) != Rank::Main {
            parts.insert(path);
        }
    }

    /// Notes the keys that are not read, and the variables that only the user's shell can have.
    fn add_unread(&self, container: &mut Container, service: &YamlValue) {
        let mut unread = Vec::new();
        let mut add = |value: &YamlValue, what, effect| {
            unread.push(Unfollowed { place: self.place(value), what, effect });
        };
        for (key, value) in &service.entries {
            for (name, inner) in understood::unknown_inside(key, value) {
                add(inner, format!("`{name}` in `{key}` is not read"), Some(Effect::Unknown));
            }
            if let Knowledge::Lacking(effect) =
                understood::compose_key(key, value, &self.text(value), container)
            {
                add(value, format!("the compose key `{key}` is not read"), effect);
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
        container.unfollowed.extend(unread);
    }

    fn add_network(&self, container: &mut Container, service: &YamlValue) {
        let networks = service.get("networks");
        let aliases = networks.entries.values().flat_map(|network| {
            network.get("aliases").items.clone().into_iter().chain([network.get("ipv4_address")])
        });
        let hosts = aliases.chain(["container_name", "hostname"].map(|key| service.get(key)));
        container.hosts.extend(
            hosts.map(|host| self.text(&host).to_lowercase()).filter(|host| !host.is_empty()),
        );
        if let Some(name) = service.entries.get("hostname") {
            // A variable without a value stands for some name.
            let filled = self.text(name);
            container.hostname = Some(if filled.is_empty() { name.text.clone() } else { filled });
        }
        let mode = self.text(&service.get("network_mode"));
        container.has_host_network |= mode == "host";
        if let Some(other) = mode.strip_prefix("service:") {
            container.network_of = Some(other.to_owned());
        }
        for (other, alias) in self.pairs(&service.get("links")) {
            container.aliases.insert(alias, other);
        }
        container.aliases.extend(self.pairs(&service.get("extra_hosts")));
        let driver =
            |network: &String| self.text(&self.top.get("networks").get(network).get("driver"));
        let mut names =
            networks.entries.keys().chain(networks.items.iter().map(|network| &network.text));
        container.is_in_the_network |= names.any(|network| driver(network).ends_with("vlan"));
        let ports = service.get("ports");
        if ports.replaces {
            container.ports.clear();
        }
        container.ports.extend(ports.items.iter().filter_map(|port| self.port(port)));
    }

    /// Reads a list of `NAME:VALUE` or `NAME=VALUE`, or a map.
    fn pairs(&self, list: &YamlValue) -> Vec<(String, String)> {
        let mut pairs = Vec::new();
        for item in &list.items {
            if let Some((name, value)) = self.text(item).to_lowercase().split_once([':', '=']) {
                pairs.push((name.to_owned(), value.to_owned()));
            }
        }
        for (name, value) in &list.entries {
            pairs.push((name.to_lowercase(), self.text(value)));
        }
        pairs
    }

    fn add_volumes(&self, container: &mut Container, service: &YamlValue) {
        let volumes = service.get("volumes");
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
            // A folder of the machine hides what the build has copied there. A new volume gets
            // those files.
            if matches!(mount, Mount::Path(_)) {
                for hidden in container.copies.extract_if(.., |copy| copy.starts_with(&target)) {
                    container.mounts.remove(&hidden);
                }
            }
            container.mounts.insert(target, mount);
        }
    }

    fn add_tmpfs(&self, container: &mut Container, service: &YamlValue) {
        let tmpfs = service.get("tmpfs");
        for entry in tmpfs.items.iter().chain([&tmpfs]) {
            if let Some(folder) = self.text(entry).split(':').next()
                && !folder.is_empty()
            {
                container.mounts.insert(clean(Path::new(folder)), Mount::Memory);
            }
        }
    }

    fn add_configs_and_secrets(&self, container: &mut Container, service: &YamlValue) {
        for (key, folder) in [("configs", "/"), ("secrets", "/run/secrets")] {
            for used in &service.get(key).items {
                let source = self.short_or(used, "source");
                let target =
                    used.entries.get("target").map_or(source.clone(), |target| self.text(target));
                let defined = self.top.get(key).get(&source);
                let mount = if let Some(file) = defined.entries.get("file") {
                    Mount::Path(self.resolve(&self.text(file)))
                } else if let Some(content) = defined.entries.get("content") {
                    container.variable_values.extend(self.variables.values_named_in(&content.text));
                    Mount::Text(self.filled(&content.text))
                } else {
                    Mount::Volume
                };
                container.mounts.insert(Path::new(folder).join(target), mount);
            }
        }
    }

    /// The text of a config with the values of its variables. Passwords get only their defaults.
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
    fn add_build(&self, container: &mut Container, build: &YamlValue) {
        // Compose merges this `build` with that of an earlier file, key by key.
        if container.is_custom {
            self.note_unknown(container, build, "this `build` is not merged with the earlier one");
            if build.text.is_empty() && !build.entries.contains_key("context") {
                return;
            }
        }
        container.is_custom = true;
        let context = self.resolve(&self.short_or(build, "context"));
        let file =
            build.entries.get("dockerfile").map_or("Dockerfile".to_owned(), |file| self.text(file));
        let path = clean(&context.join(file));
        let Ok(text) = self.tree.text(&path) else {
            let place = self.place(build);
            let what = "the Dockerfile cannot be read".to_owned();
            return container.unfollowed.push(Unfollowed {
                place,
                what,
                effect: Some(Effect::ChangesConfig),
            });
        };
        let target = self.text(&build.get("target"));
        let args = self.build_args(container, &build.get("args"));
        Build { tree: self.tree, dockerfile: &path, context: &context, target: &target, args }
            .follow(&text, container);
    }

    /// Reads a list of `NAME=VALUE`, or a map. A name without a value stands for its variable.
    fn build_args(&self, container: &mut Container, args: &YamlValue) -> BTreeMap<String, String> {
        let listed =
            args.items.iter().map(|item| item.text.split_once('=').unwrap_or((&item.text, "")));
        let mapped = args.entries.iter().map(|(name, value)| (name.as_str(), value.text.as_str()));
        let mut values = BTreeMap::new();
        for (name, value) in listed.chain(mapped) {
            let text =
                if matches!(value, "" | "~") { format!("${name}") } else { value.to_owned() };
            if self.variables.first_unset(&text).is_some() {
                self.note_unknown(
                    container,
                    args,
                    &format!("the build argument `{name}` comes from your shell"),
                );
            } else {
                values.insert(name.to_owned(), self.variables.fill(&text));
            }
        }
        values
    }

    fn note_unknown(&self, container: &mut Container, value: &YamlValue, what: &str) {
        container.unfollowed.push(Unfollowed {
            place: self.place(value),
            what: what.to_owned(),
            effect: Some(Effect::Unknown),
        });
    }

    /// Reads `[[ADDRESS:]OUTSIDE:]INSIDE[/tcp]`, or the long form.
    fn port(&self, value: &YamlValue) -> Option<Published> {
        let long =
            ["host_ip", "published", "target"].map(|key| value.get(key).text.clone()).join(":");
        let text = if value.text.is_empty() { long.trim_start_matches(':') } else { &value.text }
            .to_owned();
        let filled = self.variables.fill(&text);
        let mut parts = filled.trim_end_matches("/tcp").rsplitn(3, ':');
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.trim().parse::<u16>().ok()?..=last.trim().parse().ok()?)
        };
        let inside = match range(parts.next()?) {
            Some(inside) => inside,
            // Without its variable, it may be any port.
            None if text.contains('$') => 1..=u16::MAX,
            None => return None,
        };
        let outside = parts.next().and_then(range).map(|ports| *ports.start());
        let is_local = parts.next().is_some_and(|host| is_loopback(host.trim_matches(['[', ']'])));
        Some(Published { inside, outside, is_local, text, place: self.place(value) })
    }

    /// Reads `[SOURCE:]TARGET[:MODE]`, or the long form.
    fn source_and_target(&self, volume: &YamlValue) -> Option<(String, PathBuf)> {
        let short = self.text(volume);
        let (source, target) = match short.rsplit_once(":/") {
            Some((source, rest)) => (source.to_owned(), rest.split(':').next()?.to_owned()),
            None if short.starts_with('/') => (String::new(), short.split(':').next()?.to_owned()),
            None => (self.text(&volume.get("source")), self.text(volume.entries.get("target")?)),
        };
        Some((source, clean(&Path::new("/").join(target))))
    }

    /// What the source of an entry of `volumes` is.
    fn mount(&self, volume: &YamlValue, source: &str) -> Mount {
        let options = self.top.get("volumes").get(source).get("driver_opts");
        if [volume, &*options].iter().any(|settings| settings.get("type").text == "tmpfs") {
            return Mount::Memory;
        }
        let is_path = source.starts_with('.')
            || source.contains(['/', '\\'])
            || volume.get("type").text == "bind";
        if is_path {
            Mount::Path(self.find_source(source))
        } else if let Some(device) = options.entries.get("device") {
            Mount::Path(self.find_source(&self.text(device)))
        } else if source.is_empty() {
            Mount::Nameless
        } else if self.tree.exists(&self.resolve(source)) {
            Mount::Namesake(source.to_owned())
        } else {
            Mount::Volume
        }
    }

    /// Where the source of a bind mount is. A path such as `/opt/stack/mosquitto` is one of the
    /// owner's machine, but `stack/mosquitto` or `mosquitto` may be beside this file.
    fn find_source(&self, source: &str) -> PathBuf {
        if source.starts_with('.') {
            return self.resolve(source);
        }
        let ends = source.match_indices('/').map(|(at, _)| &source[at + 1..]);
        let mut paths = ends.filter(|end| !end.is_empty()).map(|end| self.resolve(end));
        paths.find(|path| self.tree.exists(path)).unwrap_or_else(|| self.resolve(source))
    }
}
