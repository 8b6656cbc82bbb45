//! Reads a Dockerfile without building it, to learn which config files a broker in its image gets,
//! and with which command it starts.
//!
//! The result is a [`Container`], in which each copied file counts as a mount. A step whose effect
//! cannot be known, such as a `RUN` of a script, is noted as [`Unfollowed`], and files from
//! elsewhere as [`Mount::Unseen`]. So no later check reports such a file as missing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::compose::{CONF, DATA};
use super::container::{effect_text, note_commands, set_command, set_image, startup};
use super::startup::{Startup, words};
use super::tree::Tree;
use super::understood::{self, Knowledge};
use super::variables::Variables;
use super::wildcards;
use crate::conf::paths::{clean, name, parent};
use crate::conf::site::{Container, Effect, Mount, Published, Unfollowed};

/// Folders that mosquitto's image has. A file that is copied to one of them keeps its name.
const FOLDERS: [&str; 7] = ["/", "/etc", "/tmp", "/mosquitto", DATA, "/mosquitto/log", "/usr/lib"];
/// `ADD` unpacks the files with these endings.
const ARCHIVES: [&str; 5] = ["tar", "tgz", "gz", "bz2", "xz"];

pub(super) fn is_dockerfile(file: &str) -> bool {
    file.to_ascii_lowercase()
        .split(['.', '-', '_'])
        .any(|word| matches!(word, "dockerfile" | "containerfile"))
}

/// The container of a Dockerfile without a compose file, if it runs mosquitto. `docker run`
/// is assumed to publish all its ports, and to give it a volume for its data.
pub(super) fn container(tree: &Tree, path: &Path) -> Option<Container> {
    let place = (tree.shown(path), 1);
    let mut container = Container {
        ports: vec![Published {
            inside: 1..=u16::MAX,
            outside: Some(1),
            is_local: false,
            text: String::new(),
            place: place.clone(),
        }],
        mounts: [(DATA.into(), Mount::Volume)].into(),
        place,
        is_custom: true,
        has_only_dockerfile: true,
        ..Container::default()
    };
    let build =
        Build { tree, dockerfile: path, context: parent(path), target: "", args: BTreeMap::new() };
    build.follow(&tree.text(path).ok()?, &mut container);
    note_commands(&mut container);
    if container.image.is_some() || startup(&container).starts_mosquitto {
        Some(container)
    } else {
        None
    }
}

/// What `docker build` is started with.
pub(super) struct Build<'a> {
    pub tree: &'a Tree,
    pub dockerfile: &'a Path,
    /// The folder from which it copies.
    pub context: &'a Path,
    /// The name of the stage that becomes the image; empty for the last one.
    pub target: &'a str,
    /// The values that replace the defaults of its `ARG` steps.
    pub args: BTreeMap<String, String>,
}

/// The instructions from one `FROM` to the next, and what they have made so far.
#[derive(Clone)]
struct Stage {
    /// In lower case. A stage without `AS` has its number.
    name: String,
    container: Container,
    /// The folders that `WORKDIR` and `mkdir` have made.
    folders: Vec<PathBuf>,
}

/// A `COPY` or an `ADD`.
struct CopyInstruction<'a> {
    sources: &'a [String],
    target: &'a str,
    /// The value of `--from`.
    from: Option<&'a str>,
    is_add: bool,
}

impl Build<'_> {
    /// Adds to a container what the text of the Dockerfile says.
    pub(super) fn follow(&self, text: &str, container: &mut Container) {
        let mut stages: Vec<Stage> = Vec::new();
        let mut assignments = String::new();
        for (number, line) in instructions(text) {
            let place = (self.tree.shown(self.dockerfile), number);
            let (key, rest) = line.split_once(' ').unwrap_or((&line, ""));
            let filled = || fill(rest, &Variables::parse(&assignments));
            match (key, stages.split_last_mut()) {
                ("ENV", Some((stage, _))) => {
                    let new = as_assignments(key, rest);
                    stage.note(understood::variables(new.lines(), &stage.container), place);
                    assignments += &new;
                }
                ("ARG", _) => assignments += &self.with_args(&as_assignments(key, rest)),
                ("FROM", Some((last, _))) if last.name.eq_ignore_ascii_case(self.target) => break,
                ("FROM", _) => stages.push(Stage::begin(rest, &filled(), &stages, container)),
                ("WORKDIR", Some((stage, _))) => {
                    stage.container.working_dir.push(filled().trim_matches('"'));
                    stage.folders.push(stage.path("."));
                }
                ("RUN", Some((stage, _))) => stage.run(rest, place),
                ("CMD" | "ENTRYPOINT", Some((stage, _))) => {
                    set_command(&mut stage.container, key == "ENTRYPOINT", rest.to_owned(), place);
                }
                ("COPY" | "ADD", Some((stage, earlier))) => {
                    let (flags, paths) = arguments(&filled());
                    stage.note(understood::copy_flags(&flags), place.clone());
                    let Some((target, sources)) = paths.split_last() else { continue };
                    let from = flags.iter().find_map(|flag| flag.strip_prefix("--from="));
                    let copy = CopyInstruction { sources, target, from, is_add: key == "ADD" };
                    self.copy(&copy, stage, earlier, &place);
                }
                (_, Some((stage, _))) => stage.note(understood::dockerfile_step(key, rest), place),
                (_, None) => {}
            }
        }
        if let Some(last) = stages.pop() {
            *container = last.container;
        }
    }

    /// The assignments of an `ARG` step, with the values that the build is given.
    fn with_args(&self, assignments: &str) -> String {
        let lines = assignments.lines().map(|line| {
            let name = line.split('=').next().unwrap_or_default();
            self.args
                .get(name)
                .map_or_else(|| format!("{line}\n"), |value| format!("{name}={value}\n"))
        });
        lines.collect()
    }

    /// Adds the files of a `COPY` or an `ADD` to a stage. `place` is its file and line.
    fn copy(
        &self,
        copy: &CopyInstruction<'_>,
        stage: &mut Stage,
        earlier: &[Stage],
        place: &(String, usize),
    ) {
        let target = stage.path(copy.target);
        let is_into_folder = copy.sources.len() > 1
            || copy.target.ends_with('/')
            || copy.target == "."
            || stage.has_folder(&target);
        let target_of = |file: &Path| target.join(if is_into_folder { name(file) } else { "" });
        for source in copy.sources {
            let found = self.find(source, copy, earlier);
            for path in &found {
                let target =
                    if self.tree.is_folder(path) { target.clone() } else { target_of(path) };
                stage.add_copy(self.tree, path.clone(), clean(&target));
            }
            if found.is_empty() || copy.target.contains('$') {
                let is_one_file = Path::new(source).extension().is_some()
                    && !source.contains(['*', '?', '[', '$'])
                    && !is_unpacked(source, copy);
                let target = if is_one_file { target_of(source.as_ref()) } else { target.clone() };
                stage.add_unseen(clean(&target), place.clone());
            }
        }
    }

    /// The files and folders of the user that a source stands for; none if its contents are not
    /// known.
    fn find(&self, source: &str, copy: &CopyInstruction<'_>, earlier: &[Stage]) -> Vec<PathBuf> {
        if is_unpacked(source, copy) {
            return Vec::new();
        }
        let Some(from) = copy.from else {
            return wildcards::expand(self.tree, self.context, source);
        };
        // The commands of a stage may have changed what it has copied.
        if let Some(stage) = earlier.iter().find(|stage| stage.name.eq_ignore_ascii_case(from))
            && stage.container.unfollowed.is_empty()
            && let Some(Mount::Path(path)) = stage.container.source(&format!("/{source}"))
            && self.tree.exists(&path)
        {
            return vec![path];
        }
        Vec::new()
    }
}

impl Stage {
    /// Begins a stage. `written` is the text behind `FROM`, and `filled` is that text with the
    /// values of its variables. `empty` is the container before the build.
    fn begin(written: &str, filled: &str, earlier: &[Self], empty: &Container) -> Self {
        let (_, words) = arguments(filled);
        let base = words.first().map_or("", String::as_str);
        let name = words.get(2).map_or(earlier.len().to_string(), |name| name.to_lowercase());
        if let Some(stage) = earlier.iter().find(|stage| stage.name.eq_ignore_ascii_case(base)) {
            return Self { name, ..stage.clone() };
        }
        let mut container = empty.clone();
        let (_, written_words) = arguments(written);
        set_image(&mut container, base, written_words.first().map_or("", String::as_str));
        Self { name, container, folders: Vec::new() }
    }

    /// Makes a path in the image absolute. A relative one begins in the working folder.
    fn path(&self, path: &str) -> PathBuf {
        clean(&Path::new("/").join(&self.container.working_dir).join(path))
    }

    fn has_folder(&self, path: &Path) -> bool {
        let made = self.folders.iter().map(PathBuf::as_path).chain(FOLDERS.map(Path::new));
        let with_files = self.container.mounts.keys().map(|target| parent(target));
        path.ends_with("config") || made.chain(with_files).any(|folder| folder.starts_with(path))
    }

    /// Notes a step that is not understood. It is not quoted, because it may be a line of a secret file.
    fn note(&mut self, knowledge: Knowledge, place: (String, usize)) {
        if let Knowledge::Lacking(effect) = knowledge {
            let what = "this step of the Dockerfile is not read".to_owned();
            self.container.unfollowed.push(Unfollowed { place, what, effect });
        }
    }

    /// Notes the folders that a `RUN` makes, and whether it may change other files.
    fn run(&mut self, command: &str, place: (String, usize)) {
        for part in command.split(['&', ';']) {
            let mut words = words(part);
            if words.next() == Some("mkdir") {
                let made: Vec<_> = words.map(|folder| self.path(folder)).collect();
                self.folders.extend(made);
            }
            // The packages of Alpine, Debian and Fedora make the folder of their config file.
            let has = |word| part.split_whitespace().any(|other| other == word);
            if has("mosquitto") && (has("add") || has("install")) {
                self.folders.push(PathBuf::from("/etc/mosquitto"));
            }
        }
        if let Some(effect) = Startup::of(command, false).effect {
            let what = format!("the build runs commands that may {}", effect_text(effect));
            self.container.unfollowed.push(Unfollowed { place, what, effect: Some(effect) });
        }
    }

    /// Adds a copied file or folder. Unlike a mount, a copied folder hides nothing: its files join
    /// those that are there.
    fn add_copy(&mut self, tree: &Tree, source: PathBuf, target: PathBuf) {
        let has_files = Path::new(CONF).starts_with(&target)
            || self.container.mounts.keys().any(|other| other.starts_with(&target));
        match tree.names_in(&source) {
            Ok(names) if has_files && tree.is_folder(&source) => {
                for name in names {
                    self.add_copy(tree, source.join(&name), target.join(&name));
                }
            }
            _ => self.add_file(target, Mount::Path(source)),
        }
    }

    fn add_unseen(&mut self, target: PathBuf, place: (String, usize)) {
        let what = "the build copies files that `check` cannot see".to_owned();
        self.container.unfollowed.push(Unfollowed { place, what, effect: Some(Effect::AddsFiles) });
        self.add_file(target, Mount::Unseen);
    }

    fn add_file(&mut self, target: PathBuf, mount: Mount) {
        self.container.copies.insert(target.clone());
        self.container.mounts.insert(target, mount);
    }
}

fn is_unpacked(source: &str, copy: &CopyInstruction<'_>) -> bool {
    copy.is_add && source.rsplit('.').next().is_some_and(|end| ARCHIVES.contains(&end))
}

/// The text with the values of its variables, or as it is if one of them has no value.
fn fill(text: &str, variables: &Variables) -> String {
    if variables.first_unset(text).is_some() { text.to_owned() } else { variables.fill(text) }
}

/// The variables of an `ARG` or an `ENV`, as the lines of a `.env` file. `ENV NAME VALUE` is an old
/// form.
fn as_assignments(key: &str, rest: &str) -> String {
    match rest.split_once(' ') {
        Some((name, value)) if key == "ENV" && !name.contains('=') => format!("{name}={value}\n"),
        _ => rest.split_whitespace().flat_map(|assignment| [assignment, "\n"]).collect(),
    }
}

/// The flags of an instruction, and its other words. Those may be a list in JSON.
fn arguments(text: &str) -> (Vec<String>, Vec<String>) {
    let mut flags = Vec::new();
    let mut rest = text.trim();
    while rest.starts_with("--") {
        let (flag, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        flags.push(flag.to_owned());
        rest = after.trim_start();
    }
    // As in Docker, a text that is not valid JSON is a list of words.
    let words = serde_json::from_str(rest).unwrap_or_else(|_| {
        rest.split_whitespace().map(|word| word.trim_matches(['"', '\'']).to_owned()).collect()
    });
    (flags, words)
}

/// The instructions of a Dockerfile with the numbers of their first lines. A backslash continues a
/// line.
fn instructions(text: &str) -> Vec<(usize, String)> {
    let mut all = Vec::<(usize, String)>::new();
    let mut goes_on = false;
    let lines = text.lines().map(str::trim).zip(1..);
    for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
        let words = line.trim_end_matches('\\');
        match all.last_mut() {
            Some((_, begun)) if goes_on => *begun += &format!(" {words}"),
            _ => {
                let (key, rest) = words.split_once([' ', '\t']).unwrap_or((words, ""));
                all.push((number, format!("{} {}", key.to_ascii_uppercase(), rest.trim_start())));
            }
        }
        goes_on = words != line;
    }
    all
}
