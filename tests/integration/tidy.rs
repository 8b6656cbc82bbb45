//! Checks of the source tree: file headers, imports between modules, modules without I/O,
//! unfinished code, and the entries of the repository root.

use std::fmt::Write;
use std::path::{Path, PathBuf};

/// The top-level modules, and the other modules that each may import. The order is that of the map
/// in `src/lib.rs`: a module imports only modules below it.
const MAP: &[(&str, &[&str])] = &[
    (
        "cli",
        &[
            "gui", "tui", "bench", "report", "run", "world", "verdict", "trace", "system",
            "engine", "net", "store", "lint", "conf", "broker", "program", "cable", "mqtt",
            "standby",
        ],
    ),
    // It uses brokers through sockets only.
    ("bench", &["child_process"]),
    (
        "gui",
        &[
            "run", "world", "verdict", "trace", "system", "lint", "conf", "broker", "program",
            "cable", "mqtt",
        ],
    ),
    (
        "tui",
        &[
            "report", "run", "world", "verdict", "trace", "system", "conf", "broker", "program",
            "cable", "mqtt",
        ],
    ),
    (
        "report",
        &[
            "run", "world", "verdict", "trace", "system", "lint", "conf", "broker", "program",
            "cable", "mqtt",
        ],
    ),
    (
        "run",
        &[
            "world", "verdict", "trace", "system", "conf", "broker", "program", "cable", "mqtt",
            "defect", "random",
        ],
    ),
    (
        "world",
        &[
            "verdict", "trace", "system", "engine", "net", "store", "lint", "conf", "standby",
            "broker", "balancer", "program", "cable", "mqtt", "defect", "random",
        ],
    ),
    ("verdict", &["trace", "system", "conf", "broker", "cable", "mqtt"]),
    ("trace", &["system", "broker", "program", "cable", "mqtt"]),
    ("system", &["engine", "lint", "conf", "broker", "program", "cable", "mqtt"]),
    ("engine", &["net", "store", "conf", "broker", "cable", "mqtt", "child_process"]),
    ("net", &["store", "standby", "broker", "balancer", "cable", "mqtt", "freeze"]),
    ("store", &["broker", "mqtt"]),
    ("lint", &["conf", "program", "broker", "mqtt"]),
    ("conf", &["broker", "program", "cable", "mqtt", "random"]),
    ("standby", &["broker", "mqtt", "defect"]),
    ("broker", &["mqtt", "defect", "random"]),
    ("program", &["mqtt", "defect", "random", "freeze"]),
    ("balancer", &["defect"]),
    ("cable", &["mqtt", "random"]),
    ("mqtt", &[]),
    ("defect", &[]),
    ("random", &[]),
    ("freeze", &[]),
    ("child_process", &[]),
];

/// Modules without sockets, clocks, threads and files.
const PURE: &[&str] =
    &["mqtt", "broker", "standby", "balancer", "cable", "conf", "lint", "program"];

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
    "target",
    "tests",
];

/// Exceptions in pure modules: `program/driver` may use all of [`IMPURE`], and `conf` reads files.
fn may_use(source: &Source, word: &str) -> bool {
    match source.module() {
        "program" => {
            let path = source.path.strip_prefix("program").unwrap_or(&source.path);
            path.starts_with("driver") || path.to_string_lossy().starts_with("driver")
        }
        "conf" => word == "std::fs",
        _ => false,
    }
}

struct Source {
    /// Relative to `src`.
    path: PathBuf,
    text: String,
}

impl Source {
    /// The top-level module of the file, or `lib` or `main`.
    fn module(&self) -> &str {
        let first = self.path.iter().next().and_then(|name| name.to_str()).unwrap_or_default();
        first.trim_end_matches(".rs")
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
                    .is_some_and(|(_, next)| next.starts_with("mod ") && next.ends_with('{'));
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
                let path = path.strip_prefix(root().join("src")).expect("below src").to_owned();
                found.push(Source { path, text });
            }
        }
    }
    assert!(found.len() > 10, "the sources were not found");
    found.sort_by(|one, other| one.path.cmp(&other.path));
    found
}

/// Calls `find` for each source file. Fails with the rule if `find` reports a line and a message.
fn check(rule: &str, find: impl Fn(&Source, &mut dyn FnMut(usize, String))) {
    let mut failures = String::new();
    for source in sources() {
        find(&source, &mut |line, message| {
            writeln!(failures, "  src/{}:{line}: {message}", source.path.display())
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
    check("Imports go downward only (see the map in src/lib.rs).", |source, report| {
        let Some((_, below)) = MAP.iter().find(|(module, _)| *module == source.module()) else {
            if !["lib", "main", "manual", "sample", "web"].contains(&source.module()) {
                report(
                    1,
                    format!("`{}` is missing in MAP of tests/integration/tidy.rs", source.module()),
                );
            }
            return;
        };
        for (line, code) in source.code() {
            if code.ends_with("crate::{") {
                report(line, "write one `use crate::MODULE` for each module".to_owned());
            }
            for imported in imports(code) {
                if imported != source.module() && !below.contains(&imported) && is_module(imported)
                {
                    report(line, format!("`{}` must not import `{imported}`", source.module()));
                }
            }
        }
    });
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
        found.extend(names.iter().map(|name| &name[..identifier(name).unwrap_or(name.len())]));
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
fn the_repository_root_has_only_known_entries() {
    for entry in std::fs::read_dir(root()).expect("the repository can be listed") {
        let name = entry.expect("the repository can be listed").file_name();
        let name = name.to_string_lossy();
        let known = name.starts_with('.') || ROOT_ENTRIES.contains(&name.as_ref());
        assert!(
            known,
            "`{name}` is not allowed in the repository root; allowed are {ROOT_ENTRIES:?}"
        );
    }
}

#[test]
fn the_checks_read_imports_and_tests_correctly() {
    let source = |path: &str, text: &str| Source { path: path.into(), text: text.to_owned() };
    assert_eq!(imports("use crate::mqtt::Topic;"), ["mqtt"]);
    assert_eq!(imports("use crate::{broker, mqtt::QoS};"), ["broker", "mqtt"]);
    assert_eq!(imports("let x = crate::lab::f(crate::gui::g);"), ["lab", "gui"]);
    let tested = source("a.rs", "//! A\ncode\n#[cfg(test)]\nmod tests {\n    code\n}\n");
    assert_eq!(tested.lines().count(), 2);
    let outside = source("a.rs", "code\n#[cfg(test)]\nmod tests;\ncode\n");
    assert_eq!(outside.lines().count(), 4);
    assert!(may_use(&source("program/driver.rs", ""), "tokio"));
    assert!(may_use(&source("program/driver/trap.rs", ""), "tokio"));
    assert!(!may_use(&source("program/card1.rs", ""), "tokio"));
    assert!(!may_use(&source("conf/folder.rs", ""), "tokio"));
}
