//! Reads the TOML config file of a cluster node, in the format of the broker VibeMQ. The file is
//! translated into a `mosquitto.conf`, which the usual parser then reads.
//!
//! ```text
//! [server]                          listener 7947 0.0.0.0
//! bind = "0.0.0.0:1883"             listener 1883 0.0.0.0
//! [[cluster]]                       allow_anonymous true
//! node_id = "node1"             --> cluster_listener 7946 0.0.0.0
//! gossip_addr = "0.0.0.0:7946"      cluster_node node1
//! peer_addr = "0.0.0.0:7947"        cluster_seeds node1:7946
//! seeds = ["node1:7946"]
//! [persistence]                     persistence true
//! path = "data"                     persistence_location data
//!                                   persistence_file node1.db
//! ```
//!
//! Everything else is ignored with a warning, unless that could let in clients that the file is
//! meant to keep out.

use core::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::Deserialize;
use toml::de::{DeTable, DeValue};

use super::error::Mistake;
use super::mosquitto::{DEFAULT_PORT, GOSSIP_PORT};
use super::nearest::nearest;
use super::{MistakeKind, toml_error};

/// The keys of [`NodeFile`], [`ServerTable`], [`PersistenceTable`] and [`ClusterTable`].
const FILE_KEYS: &[&str] = &["server", "persistence", "cluster"];
const SERVER_KEYS: &[&str] = &["bind"];
const PERSISTENCE_KEYS: &[&str] = &["enabled", "path"];
const CLUSTER_KEYS: &[&str] =
    &["enabled", "node_id", "gossip_addr", "peer_addr", "seeds", "secret"];

/// A section of VibeMQ that restricts clients, and that Twinboard cannot enforce.
struct SecuritySection {
    name: &'static str,
    /// The option of `mosquitto.conf` that does the same.
    option: &'static str,
    /// The environment variable that enables the section in VibeMQ.
    switch: &'static str,
}

const SECURITY_SECTIONS: [SecuritySection; 2] = [
    SecuritySection { name: "auth", option: "password_file", switch: "VIBEMQ__AUTH__ENABLED" },
    SecuritySection { name: "acl", option: "acl_file", switch: "VIBEMQ__ACL__ENABLED" },
];

const SAVES_AT_ONCE: &str = "the node saves each message before it acknowledges it";

/// What a user has to know about some of the ignored keys.
const ADVICE: &[(&str, &str)] = &[
    ("acl", "every client may use every topic; for an ACL, write a mosquitto.conf"),
    ("auth", "clients need no password; for passwords, write a mosquitto.conf"),
    ("backend", "the node keeps its state in an SQLite file"),
    ("flush_interval", SAVES_AT_ONCE),
    ("flush_interval_ms", SAVES_AT_ONCE),
    ("limits", "Twinboard's default limits apply, and no address is banned"),
    ("max_batch_size", SAVES_AT_ONCE),
    ("metrics", "for `/health`, write a mosquitto.conf with a listener for `protocol http_api`"),
    ("proxy_protocol", "turn the PROXY header off in the balancer, or its clients are refused"),
    ("tls_bind", "this port stays closed; for TLS, write a mosquitto.conf"),
    ("ws_bind", "this port stays closed; for WebSocket, write a mosquitto.conf"),
];

#[derive(Deserialize)]
struct NodeFile {
    server: Option<ServerTable>,
    persistence: Option<PersistenceTable>,
    #[serde(default)]
    cluster: Vec<ClusterTable>,
}

#[derive(Deserialize)]
struct ServerTable {
    /// Where clients connect.
    bind: Option<SocketAddr>,
}

/// `[persistence]`. Its keys have the defaults that they have in VibeMQ.
#[derive(Deserialize)]
struct PersistenceTable {
    #[serde(default = "yes")]
    enabled: bool,
    /// The folder of the store.
    #[serde(default = "data_folder")]
    path: String,
}

/// `[[cluster]]`: how this node joins the others.
#[derive(Deserialize)]
struct ClusterTable {
    #[serde(default = "yes")]
    enabled: bool,
    #[serde(rename = "node_id")]
    id: Option<String>,
    #[serde(default = "gossip_address")]
    gossip_addr: SocketAddr,
    /// Where the other nodes connect.
    peer_addr: Option<SocketAddr>,
    #[serde(default)]
    seeds: Vec<String>,
    secret: Option<String>,
}

impl ClusterTable {
    /// The node's name, if the file gives one.
    fn name(&self) -> Option<String> {
        self.id.as_ref().filter(|id| !id.is_empty()).map(|id| id.replace(['_', ' '], "-"))
    }
}

fn yes() -> bool {
    true
}

fn data_folder() -> String {
    "data".to_owned()
}

fn gossip_address() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, GOSSIP_PORT).into()
}

/// Translates the file into the text of a `mosquitto.conf`, with a warning for each key that is
/// ignored. `variable` looks up an environment variable.
///
/// # Errors
/// When it is not the TOML file of a node, or asks for passwords or an ACL.
pub(crate) fn as_conf(
    file: &str,
    text: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(String, Vec<Mistake>), Mistake> {
    let text = &expand_variables(text, &variable);
    let NodeFile { server, persistence, cluster } = toml_error::parse(file, text)?;
    if server.is_none() && cluster.is_empty() {
        let help = "a node's TOML file has `[server]` or `[[cluster]]`";
        return Err(Mistake::of_file(file, "this is not the config file of a cluster node", help));
    }
    for SecuritySection { name, option, switch } in SECURITY_SECTIONS {
        if variable(switch).is_some_and(|value| value != "false") {
            let what = format!("`{switch}` is set, and Twinboard does not support `[{name}]`");
            return Err(Mistake::of_file(file, what, use_instead(option)));
        }
    }
    let mut others = OtherKeys { file, text, warnings: Vec::new() };
    others.check_file()?;
    let node = cluster.into_iter().next().filter(|node| node.enabled);
    let store = store_lines(persistence, node.as_ref().and_then(ClusterTable::name));
    let mut lines = conf_lines(server.and_then(|server| server.bind), node);
    lines.extend(store);
    if lines.iter().any(|line| line.contains(char::is_control)) {
        let what = "a value has a line break or another control character";
        return Err(Mistake::of_file(file, what, "remove the character"));
    }
    others.warnings.sort_by_key(|warning| warning.line);
    Ok((lines.join("\n"), others.warnings))
}

fn conf_lines(bind: Option<SocketAddr>, node: Option<ClusterTable>) -> Vec<String> {
    let listener = |address: SocketAddr| match address.ip() {
        // This address also stands for those of IPv4.
        ip if ip == Ipv6Addr::UNSPECIFIED => format!("listener {}", address.port()),
        ip => format!("listener {} {ip}", address.port()),
    };
    let clients = bind.map_or_else(|| format!("listener {DEFAULT_PORT}"), listener);
    let mut lines = vec![clients, "allow_anonymous true".to_owned()];
    let Some(node) = node else { return lines };
    if let Some(address) = node.peer_addr {
        // Clients that `bind` keeps out must not come in at the port of the other nodes.
        if bind.is_some_and(|bind| !bind.ip().is_unspecified() && bind.ip() != address.ip()) {
            lines.insert(0, "listener_allow_anonymous false".to_owned());
        }
        lines.insert(0, listener(address));
    }
    lines.push(format!("cluster_listener {} {}", node.gossip_addr.port(), node.gossip_addr.ip()));
    if let Some(name) = node.name() {
        lines.push(format!("cluster_node {name}"));
    }
    let seeds = node.seeds.join(" ");
    if !seeds.trim().is_empty() {
        lines.push(format!("cluster_seeds {seeds}"));
    }
    if let Some(secret) = node.secret {
        lines.push(format!("cluster_secret {secret}"));
    }
    lines
}

/// The store is named after its node, so that several nodes can run in one folder.
fn store_lines(persistence: Option<PersistenceTable>, node: Option<String>) -> Vec<String> {
    let Some(PersistenceTable { enabled: true, path }) = persistence else { return Vec::new() };
    let mut lines = vec!["persistence true".to_owned()];
    if !path.is_empty() {
        lines.push(format!("persistence_location {path}"));
    }
    lines.extend(node.map(|node| format!("persistence_file {node}.db")));
    lines
}

/// Replaces `${NAME}` and `${NAME:-DEFAULT}`. A variable without a value and a default is empty.
fn expand_variables(text: &str, variable: impl Fn(&str) -> Option<String>) -> String {
    let mut parts = text.split("${");
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        if let Some((inside, rest)) = part.split_once('}')
            && !inside.contains('\n')
        {
            let (name, default) = inside.split_once(":-").unwrap_or((inside, ""));
            filled.extend([variable(name).as_deref().unwrap_or(default), rest]);
        } else {
            filled.extend(["${", part]);
        }
    }
    filled
}

fn use_instead(option: &str) -> String {
    format!("write a mosquitto.conf with `{option}` and the `cluster_…` options")
}

/// Finds the keys that are not read, and decides whether the node can start without them.
struct OtherKeys<'a> {
    file: &'a str,
    text: &'a str,
    warnings: Vec<Mistake>,
}

impl OtherKeys<'_> {
    fn check_file(&mut self) -> Result<(), Mistake> {
        let root = DeTable::parse(self.text).expect("the text was parsed before").into_inner();
        self.check_table(&root, "", FILE_KEYS)?;
        if let Some(server) = root.get("server").and_then(|server| server.get_ref().as_table()) {
            self.check_table(server, "server.", SERVER_KEYS)?;
        }
        if let Some(store) = root.get("persistence").and_then(|store| store.get_ref().as_table()) {
            self.check_table(store, "persistence.", PERSISTENCE_KEYS)?;
        }
        let nodes = root.get("cluster").and_then(|nodes| nodes.get_ref().as_array());
        let mut nodes = nodes.into_iter().flatten();
        if let Some(node) = nodes.next().and_then(|node| node.get_ref().as_table()) {
            self.check_table(node, "cluster.", CLUSTER_KEYS)?;
        }
        if let Some(second) = nodes.next() {
            let what = "only the first `[[cluster]]` is read".to_owned();
            self.warn(second.span().start, what, "write one file for each node");
        }
        Ok(())
    }

    fn check_table(
        &mut self,
        table: &DeTable<'_>,
        path: &str,
        supported_keys: &[&str],
    ) -> Result<(), Mistake> {
        for (key, value) in
            table.iter().filter(|(key, _)| !supported_keys.contains(&&**key.get_ref()))
        {
            let at = key.span().start;
            let key = &**key.get_ref();
            let value = value.get_ref();
            let key_shown = key.escape_debug();
            let name = match value {
                DeValue::Table(_) => format!("`[{path}{key_shown}]`"),
                _ => format!("`{path}{key_shown}`"),
            };
            let advice = ADVICE
                .iter()
                .find(|(ignored_key, _)| *ignored_key == key)
                .map(|(_, advice)| *advice);
            let lower = key.to_lowercase();
            if let Some(section) =
                SECURITY_SECTIONS.iter().find(|section| lower.starts_with(section.name))
                && let Some(what) = security_problem(value)
            {
                return Err(self.mistake(
                    at,
                    format!("{name} {what}"),
                    use_instead(section.option),
                ));
            }
            // A mistyped `bind`, `secret` or `auth` would leave the node more open than it is meant
            // to be.
            let mut candidates = supported_keys.to_vec();
            if value.is_table() {
                candidates.extend(SECURITY_SECTIONS.map(|section| section.name));
            }
            if advice.is_none()
                && let Some(meant) = nearest(&lower, candidates)
            {
                let help = format!("did you mean `{meant}`?");
                return Err(self.mistake(at, format!("{name} is not known"), help));
            }
            let what = format!("{name} is ignored: Twinboard does not support it");
            self.warn(at, what, advice.unwrap_or("for more settings, write a mosquitto.conf"));
        }
        Ok(())
    }

    fn warn(&mut self, at: usize, what: String, help: &str) {
        let warning = self.mistake(at, what, help.to_owned());
        self.warnings.push(warning.with_kind(MistakeKind::Unsupported));
    }

    /// A mistake at the byte offset `at`. The line is not quoted, because it may have a password.
    fn mistake(&self, at: usize, what: String, help: String) -> Mistake {
        let line = self.text[..at].matches('\n').count() + 1;
        Mistake { line: Some(line), ..Mistake::of_file(self.file, what, help) }
    }
}

/// Why the node must not start with this `[auth]` or `[acl]`; none if it is certain to restrict
/// nobody.
fn security_problem(section: &DeValue<'_>) -> Option<&'static str> {
    let Some(table) = section.as_table() else {
        return Some("must be a section with `enabled = false`");
    };
    match table.get("enabled").map(|switch| switch.get_ref().as_bool()) {
        Some(Some(false)) => None,
        Some(Some(true)) => Some("is enabled, and Twinboard does not support it"),
        Some(None) => Some("may be enabled: `enabled` must be true or false, without quotes"),
        None => {
            let allows_all = table.iter().all(|(key, value)| {
                key.get_ref() == "allow_anonymous" && value.get_ref().as_bool() == Some(true)
            });
            if allows_all {
                return None;
            }
            Some("may be meant to be enabled: it has rules and no `enabled = false`")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::mosquitto::Config;

    fn read(text: &str) -> Result<(String, Vec<Mistake>), Mistake> {
        as_conf("a.toml", text, |name| (name == "POD").then(|| "pod_7".to_owned()))
    }

    #[test]
    fn a_node_in_toml() {
        let text = "[[cluster]]\nenabled = true\nnode_id = \"node1\"\n\
                    gossip_addr = \"0.0.0.0:7946\"\npeer_addr = \"0.0.0.0:7947\"\n\
                    seeds = [\"node1:7946\", \"node2\"]\n";
        let (conf, warnings) = read(text).expect("it can be read");
        assert_eq!(warnings, []);
        let conf = Config::parse("node1.toml", &conf, "host").expect("a correct conf");
        let ports: Vec<_> = conf.listeners.iter().map(|listener| listener.port).collect();
        assert_eq!(ports, [7947, 1883]);
        let discovery = conf.discovery.expect("a node of a cluster");
        let seeds: Vec<_> = discovery.seeds.iter().map(ToString::to_string).collect();
        assert_eq!(
            (discovery.listener.port, seeds.join(" ")),
            (7946, "node1:7946 node2:7946".to_owned())
        );
        assert_eq!(conf.settings.cluster.expect("a node").node, "node1");
    }

    #[test]
    fn keys_become_lines() {
        for (text, line) in [
            ("[server]\nbind = '127.0.0.1:1900'", "listener 1900 127.0.0.1"),
            ("[server]\nbind = '[::1]:1900'", "listener 1900 ::1"),
            ("[server]\nbind = '[::]:1900'", "listener 1900"),
            ("[server.proxy_protocol]", "listener 1883"),
            ("[server]\nbind = '${HOST:-10.0.0.1}:${PORT:-1}' # ${", "listener 1 10.0.0.1"),
            ("[[cluster]]\nnode_id = '${POD:-other}'", "cluster_node pod-7"),
        ] {
            let (conf, _) = read(text).expect(text);
            assert!(conf.lines().any(|found| found == line), "{text}: {conf}");
        }
    }

    #[test]
    fn the_port_of_the_other_nodes_is_no_more_open_to_clients_than_bind() {
        for (bind, peer, accepts_clients) in [
            ("0.0.0.0", "10.0.0.1", true),
            ("10.0.0.1", "10.0.0.1", true),
            ("127.0.0.1", "0.0.0.0", false),
            ("10.0.0.1", "10.1.0.1", false),
        ] {
            let text = format!("server.bind = '{bind}:1'\n[[cluster]]\npeer_addr = '{peer}:2'\n");
            let parse = |text: &str| Config::parse("a.toml", &read(text).expect(text).0, "host");
            assert_eq!(parse(&text).is_ok(), accepts_clients, "without a secret: {text}");
            let access = parse(&format!("{text}secret = 's'")).expect(&text).settings.access;
            let is_open = [1, 2].map(|port| access.at(Some(port)).allow_anonymous);
            assert_eq!(is_open, [true, accepts_clients], "{text}");
        }
    }

    #[test]
    fn a_node_with_the_section_persistence_saves() {
        for (section, folder) in [
            ("[persistence]\nenabled = true\npath = '/var/lib/a'", Some("/var/lib/a")),
            ("[persistence]", Some("data")),
            ("[persistence]\nenabled = false", None),
            ("", None),
        ] {
            let text = format!("[[cluster]]\nnode_id = 'node_1'\n{section}");
            let (conf, warnings) = read(&text).expect(section);
            assert_eq!(warnings, []);
            let conf = Config::parse("a.toml", &conf, "host").expect(section);
            assert_eq!(conf.settings.persistence, folder.is_some(), "{section}");
            assert_eq!(conf.persistence_location, folder.map(Into::into), "{section}");
            assert!(folder.is_none() || conf.persistence_file == "node-1.db");
        }
    }

    #[test]
    fn what_is_ignored_is_named_with_its_line() {
        let text = "[log]\n[auth]\nallow_anonymous = true\n[acl]\nenabled = false\n[acl.default]\n\
                    [server]\nws_bind = '0.0.0.0:1'\nworkers = 0\n[server.proxy_protocol]\n\
                    [[cluster]]\ngossip_interval = '1s'\n[[cluster]]\n[[bridge]]\n[metrics]\n";
        let (_, warnings) = read(text).expect("it can be read");
        let named = warnings.iter().map(|warning| {
            let name = warning.message.split('`').nth(1).expect("a name");
            format!("{}:{name}", warning.line.expect("a line"))
        });
        assert_eq!(
            named.collect::<Vec<_>>().join(" "),
            "1:[log] 2:[auth] 4:[acl] 8:server.ws_bind 9:server.workers 10:[server.proxy_protocol] \
             12:cluster.gossip_interval 13:[[cluster]] 14:bridge 15:[metrics]"
        );
    }

    #[test]
    fn a_node_that_would_be_too_open_does_not_start() {
        for (text, expected) in [
            ("[auth]\nenabled = true", "a.toml:2: `[auth]` is enabled"),
            ("[acl]\nenabled = true", "`[acl]` is enabled"),
            ("auth.enabled = true", "`[cluster.auth]` is enabled"),
            ("[auth]\nenabled = 'false'", "must be true or false"),
            ("[acl]\nenabled = 1", "must be true or false"),
            ("[auth]\nenable = true", "no `enabled = false`"),
            ("[auth]\nallow_anonymous = false", "no `enabled = false`"),
            ("[[auth.users]]\nusername = 'a'", "no `enabled = false`"),
            ("[acl.default]\npublish = []", "no `enabled = false`"),
            ("[[auth]]\nenabled = true", "must be a section"),
            ("[Authentication]\nenabled = true", "`[Authentication]` is enabled"),
            ("[auht]\nenabled = true", "did you mean `auth`?"),
            ("[sever]\nbind = '127.0.0.1:1'", "did you mean `server`?"),
            ("[server]\nbnd = '127.0.0.1:1'", "did you mean `bind`?"),
            ("secrt = 'a'", "did you mean `secret`?"),
            ("secret = \"a\\nlistener 1\"", "a line break"),
            ("[server]\nbind = '1883'", "a.toml:3: invalid socket address"),
            ("seeds = 1", "a.toml:2: this must be a list"),
        ] {
            let mistake = read(&format!("[[cluster]]\n{text}\n")).expect_err(text).to_string();
            assert!(mistake.contains(expected), "{text}: {mistake}");
        }
        read("[package]\n").expect_err("another kind of file");
        let variable = |name: &str| (name == "VIBEMQ__AUTH__ENABLED").then(|| "1".to_owned());
        as_conf("a.toml", "[[cluster]]\n", variable).expect_err("the variable asks for passwords");
    }
}
