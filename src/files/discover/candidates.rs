//! Tells the conf files of brokers from other files, by their names and their lines, and names their brokers.

use std::path::Path;

use super::tree::Objection;
use crate::conf::mosquitto::{Document, Line, options, parse_lines};
use crate::conf::paths::{name, parent};
use crate::conf::vernemq;

const EXAMPLES: [&str; 12] = [
    "example", "examples", "sample", "samples", "dist", "orig", "original", "bak", "old", "copy",
    "doc", "docs",
];
const TEMPLATES: [&str; 7] = ["template", "templates", "tmpl", "tpl", "j2", "jinja", "erb"];
/// Words that tell the files of one broker apart.
const VARIANTS: [&str; 22] = [
    "dev",
    "development",
    "prod",
    "production",
    "test",
    "tests",
    "testing",
    "staging",
    "ci",
    "debug",
    "local",
    "docker",
    "default",
    "auth",
    "no",
    "noauth",
    "tls",
    "ssl",
    "secure",
    "insecure",
    "anonymous",
    "windows",
];
/// Names of folders and files that say nothing about a broker.
const GENERAL: [&str; 18] = [
    "mosquitto",
    "config",
    "configs",
    "configuration",
    "conf",
    "conf.d",
    "cfg",
    "etc",
    "data",
    "docker",
    ".docker",
    ".devcontainer",
    "volumes",
    "files",
    "rootfs",
    "deploy",
    "infra",
    "services",
];

/// Options besides listeners that the main file of a broker has, and that an added file seldom has.
const OF_MAIN_FILES: [&str; 8] = [
    "allow_anonymous",
    "password_file",
    "persistence",
    "persistence_file",
    "persistence_location",
    "pid_file",
    "include_dir",
    "user",
];
/// The files in these folders are included, whatever their names are. The second one is that of Home Assistant's add-on.
const OF_INCLUDED_FILES: [&str; 2] = ["conf.d", "share/mosquitto"];

/// Whether the name or a line of a file shows that a broker is started with it.
pub(super) fn is_main_file(path: &Path, text: &str) -> bool {
    let is_included = OF_INCLUDED_FILES.iter().any(|folder| parent(path).ends_with(folder));
    (name(path) == "mosquitto.conf" && !is_included) || has_main_option(text)
}

pub(super) fn has_main_option(text: &str) -> bool {
    Document::new(text).entries().any(|entry| OF_MAIN_FILES.contains(&entry.name()))
}

/// Whether a file with this name may be that of a broker.
pub(super) fn may_be_conf(file: &str) -> bool {
    let file = file.to_ascii_lowercase();
    matches!(file.rsplit('.').next(), Some("conf" | "toml"))
        || (file.starts_with("mosquitto") && file.contains(".conf"))
}

fn words(path: &str) -> Vec<String> {
    path.split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect()
}

fn has_word(path: &str, list: &[&str]) -> bool {
    words(path).iter().any(|word| list.contains(&word.as_str()))
}

/// Why no broker would be started with this file. `path` is its path in the folder.
pub(super) fn objection(path: &str, text: &str) -> Option<Objection> {
    let lines: Vec<_> = parse_lines(text)
        .filter(|line| !line.text.trim().is_empty() && !line.text.trim().starts_with(['#', ';']))
        .take(200)
        .collect();
    let has = |option: &str| lines.iter().any(|line| line.name() == option);
    let is_rule = |line: &&Line<'_>| matches!(line.name(), "user" | "topic" | "pattern");
    let is_option = |line: &&Line<'_>| {
        let is_known = options::find(line.name()).is_some()
            || (lines.len() < 4 && options::similar(line.name()).is_some());
        is_known
            && !line.value.starts_with('=')
            && !line.option.contains(['=', ':'])
            && !line.text.ends_with(';')
    };
    let is_open = |line: &Line<'_>| {
        !line.is_secret() && ["{{", "{%", "<%", "${"].iter().any(|sign| line.text.contains(sign))
    };
    let file = name(Path::new(path)).to_lowercase();
    let is_broker = (!file.contains("emq") || file.contains("vernemq"))
        && (file.contains("mosquitto")
            || vernemq::as_conf(text).is_some()
            || lines
                .iter()
                .filter(is_option)
                .any(|line| matches!(line.name(), "listener" | "allow_anonymous"))
            || 2 * lines.iter().filter(is_option).count() > lines.len()
            || (lines.is_empty() && !path.contains('/') && !file.contains("acl")));
    let has_settings = has("connection") || has("listener") || has("port");
    if (has("topic") || has("pattern"))
        && !has_settings
        && 2 * lines.iter().filter(is_rule).count() > lines.len()
    {
        Some(Objection::Acl)
    } else if !is_broker {
        Some(Objection::OtherProgram)
    } else if lines.is_empty() && !file.contains("mosquitto") {
        Some(Objection::OnlyComments)
    } else if lines.iter().any(is_open) || has_word(path, &TEMPLATES) {
        Some(Objection::Template)
    } else {
        (has_word(path, &EXAMPLES) || words(path).last().is_none_or(|end| end != "conf"))
            .then_some(Objection::Example)
    }
}

/// Whether the path has a word such as `test` or `prod`.
pub(super) fn names_a_variant(path: &str) -> bool {
    has_word(path, &VARIANTS)
}

/// What the paths of all variants of a broker have in common.
pub(super) fn family(path: &str) -> Vec<String> {
    let mut words = words(path);
    words.retain(|word| !VARIANTS.contains(&word.as_str()) && !GENERAL.contains(&word.as_str()));
    words
}

/// `east` for `east.conf` and for `east/config/mosquitto.conf`. A folder `mosquitto` is named by the one around it
/// only if there are `several` brokers.
pub(super) fn broker_name(path: &Path, several: bool) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let folders = parent(path).iter().rev().map(|folder| folder.to_string_lossy());
    let mut names =
        [stem].into_iter().chain(folders.take_while(|folder| several || folder != "mosquitto"));
    names
        .find(|name| {
            !GENERAL.contains(&&*name.to_lowercase()) && !matches!(&**name, "." | ".." | "/")
        })
        .map_or("mosquitto".to_owned(), Into::into)
}

/// The name of the broker in the releases that looked only one level down; none if they did not find it.
pub(super) fn old_name(path: &str) -> Option<&str> {
    path.strip_suffix("/mosquitto.conf")
        .or(path.strip_suffix(".conf"))
        .filter(|name| !name.contains('/'))
}
