//! Guesses which files in the user's folder are the config files of brokers, and what to call these
//! brokers.
//!
//! A project may also have an `nginx.conf`, an ACL, a template or a `mosquitto.conf.example`. The
//! search asks [`objection`] about each file, which judges by its path and its first lines.

use std::collections::BTreeSet;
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
/// Brokers whose config files look like those of mosquitto.
const OTHER_BROKERS: [&str; 4] = ["rsmb", "moquette", "flashmq", "nanomq"];
/// Options of mosquitto that many other programs have, too.
const COMMON_OPTIONS: [&str; 6] = ["address", "password", "port", "protocol", "user", "username"];
/// Words with which a path says that its file is for a broker.
const BROKER_WORDS: [&str; 6] = ["mosquitto", "mqtt", "broker", "brokers", "bridge", "bridges"];
/// Words that mark a [variant](super::variants).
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
const MAIN_FILE_OPTIONS: [&str; 8] = [
    "allow_anonymous",
    "password_file",
    "persistence",
    "persistence_file",
    "persistence_location",
    "pid_file",
    "include_dir",
    "user",
];
/// The files in these folders are included, whatever their names are. The second one is that of
/// Home Assistant's add-on.
const INCLUDED_FOLDERS: [&str; 2] = ["conf.d", "share/mosquitto"];

/// Whether the name or a line of a file shows that a broker is started with it.
pub(super) fn is_main_file(path: &Path, text: &str) -> bool {
    let is_included = INCLUDED_FOLDERS.iter().any(|folder| parent(path).ends_with(folder));
    (name(path) == "mosquitto.conf" && !is_included) || has_main_option(text)
}

pub(super) fn has_main_option(text: &str) -> bool {
    Document::new(text).entries().any(|entry| MAIN_FILE_OPTIONS.contains(&entry.name()))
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
    if is_acl(&lines) {
        return Some(Objection::Acl);
    }
    let file = name(Path::new(path)).to_lowercase();
    let is_of_broker = (file.contains("mosquitto") && !is_in_other_language(&lines))
        || (vernemq::as_conf(text).is_some() && !has_options_of_emqx(&lines))
        || has_mosquitto_options(path, &lines)
        || (lines.is_empty() && !path.contains('/') && !file.contains("acl"));
    let is_example =
        has_word(path, &EXAMPLES) || words(path).last().is_none_or(|end| end != "conf");
    if !is_of_broker {
        Some(Objection::OtherProgram)
    } else if is_of_other_broker(path, text)
        || !file.contains("mosquitto") && has_foreign_options(text)
    {
        Some(Objection::OtherBroker)
    } else if lines.is_empty() && !file.contains("mosquitto") {
        Some(Objection::OnlyComments)
    } else if has_word(path, &TEMPLATES) {
        Some(Objection::Template)
    } else if let Some(line) = lines.iter().find(|line| has_placeholder(line)) {
        Some(if is_example { Objection::Template } else { Objection::Placeholder(line.number) })
    } else if is_example {
        Some(Objection::Example)
    } else {
        None
    }
}

/// EMQX 4 writes its listeners as VerneMQ does, but only it has these groups of options.
fn has_options_of_emqx(lines: &[Line<'_>]) -> bool {
    let groups = ["node.", "zone.", "mqtt."];
    lines.iter().any(|line| groups.iter().any(|group| line.text.trim_start().starts_with(group)))
}

/// The distinct options in the first lines that mosquitto does not have, and that are not misspellings.
fn foreign_options(text: &str) -> BTreeSet<&str> {
    let names = parse_lines(text).take(200).filter_map(|line| line.text.split_whitespace().next());
    let is_name = |name: &&str| {
        name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    };
    names
        .filter(is_name)
        .filter(|name| options::find(name).is_none() && options::similar(name).is_none())
        .collect()
}

/// Whether a file has blocks in braces, a listener of RSMB, or foreign options and the name of another broker.
pub(super) fn is_of_other_broker(path: &str, text: &str) -> bool {
    if name(Path::new(path)) == "mosquitto.conf" {
        return false;
    }
    let is_of_rsmb = |line: Line<'_>| {
        line.name() == "listener" && line.words().any(|word| matches!(word, "INADDR_ANY" | "mqtts"))
    };
    let has_blocks = has_main_option(text) && parse_lines(text).any(|line| line.text.trim() == "}");
    has_blocks
        || parse_lines(text).any(is_of_rsmb)
        || has_word(path, &OTHER_BROKERS) && !foreign_options(text).is_empty()
}

/// Whether a file has so many foreign options that they are hardly mistakes.
fn has_foreign_options(text: &str) -> bool {
    if vernemq::as_conf(text).is_some() {
        return false;
    }
    let foreign = foreign_options(text).len();
    foreign >= 3 && 4 * foreign >= parse_lines(text).take(200).count()
}

/// Whether none of several lines begins with an option of mosquitto. The files that tell Upstart,
/// supervisor or logrotate about the broker are often named `mosquitto.conf`, too.
fn is_in_other_language(lines: &[Line<'_>]) -> bool {
    let has_option = |line: &Line<'_>| {
        let mut words = line.text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let word = words.find(|word| !word.is_empty()).unwrap_or_default().to_lowercase();
        // Many of those programs also have a `user`.
        word != "user" && options::find(&word).is_some()
    };
    lines.len() >= 3 && !lines.iter().any(has_option)
}

/// Whether most lines are those of an ACL, and none begins a listener or a bridge.
fn is_acl(lines: &[Line<'_>]) -> bool {
    let has = |option: &str| lines.iter().any(|line| line.name() == option);
    let has_settings = has("connection") || has("listener") || has("port");
    let rules = lines.iter().filter(|line| matches!(line.name(), "user" | "topic" | "pattern"));
    (has("topic") || has("pattern")) && !has_settings && 2 * rules.count() > lines.len()
}

/// Whether most lines are options of mosquitto, or one is typical of it. In a very short file,
/// misspelled options count, too. Those and [`COMMON_OPTIONS`] are enough only if the path
/// names a broker, or in the top folder without the port of another protocol.
fn has_mosquitto_options(path: &str, lines: &[Line<'_>]) -> bool {
    let option_lines = lines.iter().filter(|line| {
        // Each option of mosquitto has a value.
        let may_be_misspelled = lines.len() < 4 && !line.value.is_empty();
        let is_known = options::find(line.name()).is_some()
            || (may_be_misspelled && options::similar(line.name()).is_some());
        let has_other_syntax = line.value.starts_with('=')
            || line.option.contains(['=', ':'])
            || line.text.ends_with(';');
        is_known && !has_other_syntax
    });
    let names: Vec<_> = option_lines.map(Line::name).collect();
    if names.iter().any(|name| matches!(*name, "listener" | "allow_anonymous")) {
        return true;
    }
    let is_telling = |name: &&str| options::find(name).is_some() && !COMMON_OPTIONS.contains(name);
    let is_likely = has_word(path, &BROKER_WORDS)
        || !path.contains('/') && !lines.iter().any(has_port_of_other_protocol);
    2 * names.len() > lines.len() && (is_likely || names.iter().any(is_telling))
}

/// Whether a line such as `port 6379` or `Listen 80` has a port that is unusual for MQTT. The usual
/// ones are 1883 and 8883, their neighbours such as 1884 and 11883, and 9001 for WebSocket.
fn has_port_of_other_protocol(line: &Line<'_>) -> bool {
    let option = line.name().to_lowercase();
    let is_usual = |port: u32| matches!(port % 10_000, 1883..1900 | 8883..8888 | 9001);
    (option.ends_with("port") || option == "listen")
        && !line.words().next().is_some_and(|word| word.parse().is_ok_and(is_usual))
}

/// Whether a line has the placeholder of a template. One in a secret does not count.
fn has_placeholder(line: &Line<'_>) -> bool {
    !line.is_secret() && ["{{", "{%", "<%", "${"].iter().any(|sign| line.text.contains(sign))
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

/// Names a broker by its file: `east` for `east.conf` and for `east/config/mosquitto.conf`. The
/// folders above one called `mosquitto` count only if there are `several` brokers.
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

/// The name of the broker in the releases that looked only one level down; none if they did not
/// find it.
pub(super) fn old_name(path: &str) -> Option<&str> {
    path.strip_suffix("/mosquitto.conf")
        .or(path.strip_suffix(".conf"))
        .filter(|name| !name.contains('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_tells_a_bridge_to_another_broker_from_that_brokers_own_file() {
        let bridge = "connection cloud\naddress far:8883\ntopic plant/# both 1\n";
        let vernemq = "listener.tcp.default = 127.0.0.1:1883\n";
        let emqx_4 = "node.name = emqx@127.0.0.1\nlistener.tcp.external = 0.0.0.0:1883\n";
        let emqx_5 = "node {\n  name = \"emqx@127.0.0.1\"\n}\nlisteners.tcp.default {\n}\n";
        for name in ["hivemq.conf", "EMQX-bridge.conf", "etc/activemq.conf", "emqx.conf", "a.conf"]
        {
            for text in [bridge, vernemq] {
                assert!(objection(name, text).is_none(), "{name}: {text}");
            }
            for text in [emqx_4, emqx_5] {
                let objection = objection(name, text);
                assert!(matches!(objection, Some(Objection::OtherProgram)), "{name}: {text}");
            }
        }
    }
}
