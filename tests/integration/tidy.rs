//! Checks of the source tree: file headers, imports between modules, modules without I/O,
//! unfinished code, and the entries of the repository root.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};

/// The folders of `src` that are crates.
const CRATES: [&str; 4] = ["twinboard", "execution", "configuration", "messaging"];

/// The modules, and the other modules of the same crate that each may import. The order is that of
/// `assets/manual/architecture.md`. Between the crates, the compiler keeps the order.
const MAP: &[(&str, &[&str])] = &[
    // twinboard
    ("cli", &["bench", "gui", "tui"]),
    ("bench", &[]),
    ("gui", &[]),
    ("tui", &[]),
    // execution
    ("report", &["run", "world", "verdict", "trace"]),
    ("run", &["world", "verdict", "trace"]),
    ("world", &["verdict", "trace", "engine"]),
    ("verdict", &["trace"]),
    ("trace", &[]),
    ("engine", &[]),
    // configuration
    ("lint", &["experiment", "system", "finding", "files/folder", "files/discover", "conf"]),
    ("experiment", &["system", "conf"]),
    ("system", &["finding", "files/folder", "conf"]),
    ("finding", &[]),
    ("files/save", &["files/edit", "files/folder", "files/localize", "files/discover", "conf"]),
    ("files/edit", &["files/folder", "files/localize", "files/discover", "conf"]),
    ("files/folder", &["files/localize", "files/discover", "conf"]),
    ("files/localize", &["files/discover", "conf"]),
    ("files/discover", &["conf"]),
    ("conf", &[]),
    // messaging
    ("program/driver", &["net", "program", "mqtt", "defect", "os"]),
    ("net", &["store", "standby", "broker", "balancer", "cable", "mqtt", "os"]),
    ("store", &["broker", "mqtt", "os"]),
    ("standby", &["broker", "mqtt", "defect"]),
    ("broker", &["mqtt", "defect", "random"]),
    ("program", &["mqtt", "defect", "random"]),
    ("balancer", &["defect"]),
    ("cable", &["mqtt", "random"]),
    ("mqtt", &[]),
    ("defect", &[]),
    ("random", &[]),
    ("os", &[]),
    ("text", &[]),
    // It is a crate of its own, and uses nothing of Twinboard.
    ("examples", &[]),
];

/// The module that all others of its crate may import.
const FOR_ALL: &str = "text";

/// The parts of some modules. A part imports only parts that come after it.
const PARTS: &[(&str, &[&str])] = &[
    (
        "gui",
        &[
            "app", "lab", "lesson", "editor", "dialogs", "panels", "map", "boards", "parts",
            "widgets", "texts", "context", "style",
        ],
    ),
    (
        "net",
        &[
            "balancer",
            "cable",
            "broker",
            "handshakes",
            "http",
            "text",
            "transport",
            "clock",
            "join",
        ],
    ),
    ("files", &["save", "edit", "folder", "localize", "discover"]),
    ("verdict", &["ledger", "clients", "protocol", "tracker"]),
];

/// The most source files in one folder, without tests.
const MAX_FILES: usize = 22;

/// Modules without sockets, clocks, threads and files.
const PURE: &[&str] = &[
    "mqtt",
    "broker",
    "standby",
    "balancer",
    "cable",
    "conf",
    "lint",
    "program",
    "files/localize",
    "files/edit",
];

/// What pure modules must not use.
const IMPURE: &[&str] =
    &["std::net", "tokio", "std::thread", "Instant::now", "SystemTime::now", "std::fs"];

/// The allowed entries of the repository root, without dotfiles.
const ROOT_ENTRIES: &[&str] = &[
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "assets",
    "broker-configs",
    "src",
    "tests",
];

/// The exception in pure modules: `conf` reads files.
fn may_use(source: &Source, word: &str) -> bool {
    source.module() == "conf" && word == "std::fs"
}

struct Source {
    /// Relative to `src`.
    file: PathBuf,
    /// Relative to the folder of its crate.
    path: PathBuf,
    text: String,
}

impl Source {
    fn new(file: &Path, text: String) -> Self {
        let path = CRATES.iter().find_map(|folder| file.strip_prefix(folder).ok()).unwrap_or(file);
        Self { file: file.to_owned(), path: path.to_owned(), text }
    }

    /// Its entry of [`MAP`], or else its top-level module.
    fn module(&self) -> &str {
        if let Some((module, _)) = MAP.iter().find(|(module, _)| self.path.starts_with(module)) {
            return module;
        }
        let first = self.path.iter().next().and_then(|name| name.to_str()).unwrap_or_default();
        first.trim_end_matches(".rs")
    }

    /// The path of its module: `["net", "http"]` for `net/http/mod.rs`.
    fn module_path(&self) -> Vec<String> {
        let path = self.path.with_extension("");
        let names = path.iter().map(|name| name.to_string_lossy().into_owned());
        names.filter(|name| name != "mod").collect()
    }

    /// The paths in its `use` items, each from the root of its crate.
    fn used_paths(&self) -> Vec<Vec<String>> {
        let code: String = self.code().map(|(_, line)| format!(" {line}")).collect();
        let trees = code.split(" use ").skip(1).filter_map(|rest| rest.split(';').next());
        let absolute = |path: String| {
            let mut whole = self.module_path();
            for name in path.split("::") {
                match name {
                    "crate" => whole.clear(),
                    "super" => drop(whole.pop()),
                    "self" => {}
                    _ if name.starts_with("twinboard_") => whole.clear(),
                    _ => whole.push(name.to_owned()),
                }
            }
            whole
        };
        trees.flat_map(leaves).map(absolute).collect()
    }

    /// Whether the whole file is test code.
    fn is_tests(&self) -> bool {
        let name = self.path.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
        name == "tests" || name.ends_with("_tests") || self.path.iter().any(|part| part == "tests")
    }

    /// Numbered lines up to the `tests` module, which is the last item of a file.
    fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let mut lines = self.text.lines().enumerate().peekable();
        let whole = self.is_tests();
        std::iter::from_fn(move || {
            let (index, line) = lines.next()?;
            let test_block = line == "#[cfg(test)]"
                && lines
                    .peek()
                    .is_some_and(|(_, next)| next.contains("mod ") && next.ends_with('{'));
            (whole || !test_block).then_some((index + 1, line))
        })
    }

    /// The numbered lines without comments.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        self.lines().map(|(number, line)| {
            let comment = line.trim_start().starts_with("//");
            (number, if comment { "" } else { line.split(" // ").next().unwrap_or(line) })
        })
    }
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn sources() -> Vec<Source> {
    let mut found = Vec::new();
    let mut folders = vec![root().join("src")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("src can be listed") {
            let path = entry.expect("src can be listed").path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|end| end == "rs") {
                let text = std::fs::read_to_string(&path).expect("a source is text");
                let file = path.strip_prefix(root().join("src")).expect("below src");
                found.push(Source::new(file, text));
            }
        }
    }
    assert!(found.len() > 10, "the sources were not found");
    found.sort_by(|one, other| one.file.cmp(&other.file));
    found
}

/// Calls `find` for each source file. Fails with the rule if `find` reports a line and a message.
fn check(rule: &str, find: impl Fn(&Source, &mut dyn FnMut(usize, String))) {
    let mut failures = String::new();
    for source in sources() {
        find(&source, &mut |line, message| {
            writeln!(failures, "  src/{}:{line}: {message}", source.file.display())
                .expect("writing to a string succeeds");
        });
    }
    assert!(failures.is_empty(), "{rule}\n{failures}");
}

#[test]
fn every_source_file_begins_with_a_doc_header() {
    check("Begin the file with `//!`: what it is, and what it must not know.", |source, report| {
        if !source.text.starts_with("//! ") {
            report(1, "no `//!` header".to_owned());
        }
    });
}

#[test]
fn modules_import_only_the_modules_below_them() {
    check(
        "Imports go downward only (see assets/manual/architecture.md), and name the item's own crate.",
        |source, report| {
            let Some((_, below)) = MAP.iter().find(|(module, _)| *module == source.module()) else {
                if !["files", "lib", "main", "web"].contains(&source.module()) {
                    report(
                        1,
                        format!(
                            "`{}` is missing in MAP of tests/integration/tidy.rs",
                            source.module()
                        ),
                    );
                }
                return;
            };
            for (line, code) in source.code() {
                if code.ends_with("crate::{") || code.contains("crate::files::{") {
                    report(line, "write one `use crate::MODULE` for each module".to_owned());
                }
                for imported in imports(code) {
                    // Tests of all modules make their systems from folders.
                    let is_allowed = imported == source.module()
                        || imported == FOR_ALL
                        || below.contains(&imported)
                        || (source.is_tests() && imported == "files/folder");
                    if is_module(imported) && !is_allowed {
                        report(line, format!("`{}` must not import `{imported}`", source.module()));
                    }
                }
            }
        },
    );
}

#[test]
fn the_benchmark_uses_brokers_only_through_their_sockets_and_logs() {
    check("`bench` must treat all brokers alike.", |source, report| {
        if source.module() != "bench" {
            return;
        }
        for (line, code) in source.code() {
            for (_, path) in
                code.split("twinboard_").skip(1).filter_map(|rest| rest.split_once("::"))
            {
                if !["broker", "os", "text"].iter().any(|module| path.starts_with(module)) {
                    report(line, path.to_owned());
                }
            }
        }
    });
}

/// The paths in a tree such as `a::{b, c::{d, e}}`.
fn leaves(tree: &str) -> Vec<String> {
    let (mut found, mut prefixes, mut path) = (Vec::new(), vec![String::new()], String::new());
    for sign in tree.chars().chain([',']).filter(|sign| !sign.is_whitespace()) {
        if !"{},".contains(sign) {
            path.push(sign);
            continue;
        }
        let name = std::mem::take(&mut path);
        if sign == '{' {
            prefixes.push(name);
        } else if !name.is_empty() {
            found.push(prefixes.concat() + &name);
        }
        if sign == '}' {
            prefixes.pop();
        }
    }
    found
}

#[test]
fn parts_of_a_module_import_only_the_parts_after_them() {
    check("Keep the order of PARTS in tests/integration/tidy.rs.", |source, report| {
        let Some((module, parts)) =
            PARTS.iter().find(|(module, _)| source.path.starts_with(module))
        else {
            return;
        };
        let place = |path: &[String]| {
            parts
                .iter()
                .position(|part| path.get(..2).is_some_and(|start| start == [*module, *part]))
        };
        let Some(own) = place(&source.module_path()).filter(|_| !source.is_tests()) else { return };
        for path in source.used_paths() {
            if place(&path).is_some_and(|other| other < own) {
                report(1, format!("`{}` must not import `{}`", parts[own], path.join("::")));
            }
        }
    });
}

#[test]
fn the_imports_of_the_broker_form_no_circle() {
    let sources = sources().into_iter().filter(|own| own.module() == "broker" && !own.is_tests());
    let files: BTreeMap<_, _> = sources.map(|own| (own.module_path(), own.used_paths())).collect();
    let file_of = |path: &[String]| files.keys().rfind(|file| path.starts_with(file));
    let mut left: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (file, paths) in &files {
        left.insert(
            file,
            paths.iter().filter_map(|path| file_of(path)).filter(|to| *to != file).collect(),
        );
    }
    // What imports nothing of the rest is in no circle.
    while let Some(free) = left
        .iter()
        .find(|(_, used)| !used.iter().any(|to| left.contains_key(to)))
        .map(|(file, _)| *file)
    {
        left.remove(free);
    }
    assert!(left.is_empty(), "These files are in a circle, or import one: {left:?}");
}

#[test]
fn the_files_that_comments_name_exist() {
    let all: Vec<_> = sources().into_iter().map(|source| source.file).collect();
    let missing_in = |text: &str| -> Vec<String> {
        let names = text
            .split('`')
            .filter(|name| Path::new(name).extension().is_some_and(|end| end == "rs"));
        let names = names.filter(|name| !name.contains("NAME") && !name.contains(' '));
        let exists =
            |name: &&str| root().join(name).exists() || all.iter().any(|path| path.ends_with(name));
        names.filter(|name| !exists(name)).map(str::to_owned).collect()
    };
    assert_eq!(missing_in(include_str!("../../assets/manual/contributing.md")), [""; 0]);
    assert_eq!(missing_in(include_str!("../../assets/manual/architecture.md")), [""; 0]);
    check("Write the path that the file has now.", |source, report| {
        for (line, text) in source.lines().filter(|(_, text)| text.trim_start().starts_with("//")) {
            // What stands in brackets cites another project.
            let text = text.split(" [").next().unwrap_or(text);
            for name in missing_in(text) {
                report(line, format!("there is no `{name}`"));
            }
        }
    });
}

/// Cargo packages only a crate's own folder, and git for Windows makes no symbolic links.
#[test]
fn each_crate_has_a_copy_of_the_licences() {
    let read = |file: &Path| std::fs::read_to_string(root().join(file)).ok();
    let manifest = read("Cargo.toml".as_ref()).expect("a manifest");
    let manifest: toml::Table = manifest.parse().expect("valid TOML");
    for member in manifest["workspace"]["members"].as_array().expect("a list") {
        for name in ["LICENSE-APACHE", "LICENSE-MIT"] {
            let original = read(name.as_ref()).expect("a licence");
            let copy = Path::new(member.as_str().expect("a folder")).join(name);
            assert_eq!(read(&copy), Some(original), "{}", copy.display());
        }
    }
}

#[test]
fn no_folder_has_too_many_files() {
    let mut counts: BTreeMap<PathBuf, usize> = BTreeMap::new();
    for source in sources().iter().filter(|source| !source.is_tests()) {
        *counts.entry(source.file.with_file_name("")).or_default() += 1;
    }
    counts.retain(|_, count| *count > MAX_FILES);
    assert!(counts.is_empty(), "Give these files folders by subject: {counts:?}");
}

fn is_module(name: &str) -> bool {
    MAP.iter().any(|(module, _)| *module == name)
}

/// The modules in `crate::x` and `crate::{x, y}`.
fn imports(code: &str) -> Vec<&str> {
    let identifier = |text: &str| text.find(|c: char| !c.is_alphanumeric() && c != '_');
    let mut found = Vec::new();
    for rest in code.split("crate::").skip(1) {
        let names = match rest.strip_prefix('{') {
            Some(list) => list.split(", ").collect(),
            None => vec![rest],
        };
        for name in names {
            let mut inner =
                MAP.iter().map(|(module, _)| *module).filter(|module| module.contains('/'));
            let inner = inner.find(|module| name.starts_with(&module.replace('/', "::")));
            found.push(inner.unwrap_or(&name[..identifier(name).unwrap_or(name.len())]));
        }
    }
    found
}

#[test]
fn pure_modules_use_no_sockets_threads_clocks_or_files() {
    check(
        "Pure modules use no clocks, sockets, threads or files: pass the data in.",
        |source, report| {
            if !PURE.contains(&source.module()) || source.is_tests() {
                return;
            }
            for (line, code) in source.code() {
                for word in IMPURE.iter().filter(|word| code.contains(**word)) {
                    if !may_use(source, word) {
                        report(
                            line,
                            format!("`{}` is pure and must not use `{word}`", source.module()),
                        );
                    }
                }
            }
        },
    );
}

#[test]
fn commands_print_through_one_file() {
    // The terminal interface prints one line, which is Base64.
    let allowed = ["cli/process/output.rs", "tui/mod.rs"].map(Path::new);
    check("Print with cli/process/output.rs, which escapes users' text.", |source, report| {
        let is_example = source.module() == "examples";
        if source.is_tests() || is_example || allowed.contains(&source.path.as_path()) {
            return;
        }
        for (line, code) in source.code().filter(|(_, code)| !code.contains("is_terminal")) {
            let words = ["print!", "println!", "io::stdout()", "io::stderr()"];
            for word in words.iter().filter(|word| code.contains(**word)) {
                report(line, format!("`{word}`"));
            }
        }
    });
}

#[test]
fn only_tests_plant_defects() {
    check("No input may plant a defect.", |source, report| {
        if source.is_tests() || source.module() == "defect" {
            return;
        }
        for (line, code) in source.code() {
            if code.contains("plant(") || code.contains("::plant") {
                report(line, "`plant`".to_owned());
            }
        }
    });
}

#[test]
fn no_source_file_has_unfinished_code() {
    let words = ["TODO", "FIXME", "unimplemented!", "todo!"];
    check("Finish the code, or remove it.", |source, report| {
        for (index, line) in source.text.lines().enumerate() {
            for word in words.iter().filter(|word| line.contains(**word)) {
                report(index + 1, format!("`{word}`"));
            }
        }
    });
}

#[test]
#[ignore = "needs git, and a clone"]
fn the_repository_root_has_only_known_entries() {
    // The guides have their readers make folders here, so only what git tracks counts.
    let mut git = std::process::Command::new("git");
    git.arg("-c").arg(format!("safe.directory={}", root().display()));
    let listed = git.args(["ls-files", "-z"]).current_dir(root()).output().expect("git runs");
    let files = String::from_utf8_lossy(&listed.stdout);
    assert!(files.contains("Cargo.toml"), "{listed:?}");
    for name in files.split_terminator('\0').filter_map(|file| file.split('/').next()) {
        let known = name.starts_with('.') || ROOT_ENTRIES.contains(&name);
        assert!(
            known,
            "`{name}` is not allowed in the repository root; allowed are {ROOT_ENTRIES:?}"
        );
    }
}

#[test]
fn the_checks_read_imports_and_tests_correctly() {
    let source = |path: &str, text: &str| Source::new(path.as_ref(), text.to_owned());
    assert_eq!(imports("use crate::mqtt::Topic;"), ["mqtt"]);
    assert_eq!(imports("use crate::files::edit::Template;"), ["files/edit"]);
    assert_eq!(imports("use crate::{broker, mqtt::QoS};"), ["broker", "mqtt"]);
    assert_eq!(imports("let x = crate::lab::f(crate::gui::g);"), ["lab", "gui"]);
    let used = source("net/http/mod.rs", "use super::{self, a::{B, C}};\npub use crate::d::E;")
        .used_paths();
    let used: Vec<_> = used.iter().map(|path| path.join("/")).collect();
    assert_eq!(used, ["net", "net/a/B", "net/a/C", "d/E"]);
    let tested = source("a.rs", "//! A\ncode\n#[cfg(test)]\nmod tests {\n    code\n}\n");
    assert_eq!(tested.lines().count(), 2);
    let outside = source("a.rs", "code\n#[cfg(test)]\nmod tests;\ncode\n");
    assert_eq!(outside.lines().count(), 4);
    assert_eq!(source("messaging/program/driver/mod.rs", "").module(), "program/driver");
    assert!(!may_use(&source("program/card1.rs", ""), "tokio"));
    assert!(!may_use(&source("conf/folder.rs", ""), "tokio"));
}
