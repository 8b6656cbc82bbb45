//! Parses `mosquitto.conf` into a [`Config`]. Every broker that Twinboard runs or checks is
//! described in this format. [mosquitto.conf manual, version 2.1]
//!
//! ```text
//! options    the table of all options
//! document   a file that is changed line by line
//!
//! text -- include -- Line -- order, value --+-- general, log       the whole broker
//!                                           +-- listener           listener, port, max_connections …
//!                                           +-- bridge, topic      connection, then its options
//!                                           +-- access             who may connect; the files with users and rules
//!                                           +-- transport          TLS and WebSocket; their files: named_files
//!                                           +-- plugin             what is known about plugins
//!                                           +-- standby, cluster, service    Twinboard's own
//! ```
//!
//! The parser reports two lists, both of the type [`Mistake`]. A *mistake* keeps Twinboard's broker
//! from starting, and a *note* does not. The `kind` of each entry says what mosquitto would do with
//! the line.
//!
//! Line numbers in a [`Config`] count through the main file and its included files as one text.
//! [`Config::at`] turns such a number into a file and a line of that file.

pub(crate) mod access;
pub(crate) mod address;
mod bridge;
mod cluster;
pub(crate) mod context;
mod document;
mod general;
pub(crate) mod include;
mod line;
pub mod line_numbers;
mod listener;
pub mod log;
pub(crate) mod named_files;
pub mod options;
mod order;
mod plugin;
mod reader;
mod service;
pub(crate) mod standby;
mod topic;
mod transport;
pub(crate) mod value;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use access::ways_in::{Start, StartRefusal};
pub use address::DEFAULT_PORT;
pub(crate) use address::TLS_PORT;
pub use address::address;
pub(crate) use address::is_host;
pub use cluster::{Discovery, GOSSIP_PORT};
pub use context::origins::Origins;
pub(crate) use document::Edit;
pub use document::{Document, Entry};
pub use include::{Disk, OtherFiles};
pub use line::Line;
pub use line_numbers::LineNumbers;
pub use log::LogOptions;
pub use options::{is_bridge_option, is_new_in_2_1, is_own_option};

use self::context::outside::Outside;
use self::context::{AccessSources, Advice, Deployment, Programs, Unread};
use self::plugin::Plugin;
pub(crate) use reader::{read_for, read_with};
pub(crate) use service::BECAUSE;
pub use service::HOST;
pub(crate) use topic::{comment, with_qos};
pub(crate) use transport::ADD_TLS;

use twinboard_messaging::broker::transport::{BridgeTls, ListenerTls};
use twinboard_messaging::broker::{Address, Settings, Transport};
use twinboard_messaging::mqtt::BridgeRule;
use twinboard_messaging::text::with_slashes;

use super::engine::Engine;
use super::error::{ConfError, Mistake, MistakeKind};
use super::site::{Image, Site, Source};
use super::{cluster_toml, text_file};

const SYS_INTERVAL: Duration = Duration::from_secs(10);

/// A port on which the broker accepts connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listener {
    /// A TCP port, 1 to 65,535.
    pub port: u16,
    /// The address or host name to bind; none for all interfaces of the machine.
    pub bind_address: Option<String>,
    /// Counted from 1.
    pub line: usize,
    /// With `protocol text`, it has [`Protocol::Mqtt`](twinboard_messaging::broker::transport::Protocol::Mqtt):
    /// the lines become MQTT.
    pub transport: Transport,
}

impl Listener {
    /// A listener for plain TCP.
    pub(crate) fn new(port: u16, bind_address: Option<String>, line: usize) -> Self {
        Self { port, bind_address, line, transport: Transport::default() }
    }

    /// The end of the advice to give it the address 127.0.0.1. With that alone, a WebSocket listener of
    /// Debian's mosquitto 2.0.11 listens on all addresses.
    pub(crate) fn further_advice_for_loopback(&self) -> &'static str {
        if self.transport.protocol == twinboard_messaging::broker::transport::Protocol::WebSockets {
            ", and `socket_domain ipv4` below it"
        } else {
            ""
        }
    }

    /// Whether its address keeps other machines out.
    pub(crate) fn is_on_loopback(&self) -> bool {
        self.bind_address.as_deref().is_some_and(|host| {
            twinboard_messaging::broker::is_loopback(host)
                || listener::LOOPBACK_INTERFACES.contains(&host)
                || matches!(host, "ip6-localhost" | "ip6-loopback" | "localhost.localdomain")
        })
    }
}

/// The content of a conf file. Options that are not in the file have mosquitto's defaults.
#[derive(Debug, Clone)]
pub struct Config {
    /// The file's name in messages.
    pub file: String,
    /// In the order of the file. If it is empty, the broker listens on loopback only, on port 1883
    /// or the port that the command line names.
    pub listeners: Vec<Listener>,
    /// The listeners with `protocol text`, by their indexes.
    pub text_listeners: BTreeSet<usize>,
    /// `hold_text_clients`: whether their clients can connect while the broker is a standby.
    pub holds_text_clients: bool,
    /// `MQTT_BROKER_ENABLED=false`, which no reload can change.
    pub is_disabled: bool,
    pub plugins: Vec<Plugin>,
    pub settings: Settings,
    /// Set if the broker is a node of a cluster.
    pub discovery: Option<Discovery>,
    /// `persistence_location`: the folder of the store; none if the caller chooses one.
    pub persistence_location: Option<PathBuf>,
    /// `persistence_file`: the file name of the store, by default `mosquitto.db`.
    pub persistence_file: String,
    /// `set_tcp_nodelay`: whether small packets are sent without delay.
    pub set_tcp_nodelay: bool,
    pub log: LogOptions,
    pub lines: LineNumbers,
    /// The files and lines to which [`Self::lines`] belong.
    pub origins: Origins,
    /// Hints about a file that works: old options, options without effect, and times that were
    /// changed. In the order of the lines.
    pub notes: Vec<Mistake>,
    /// See [`Self::check_start`].
    pub start_refusals: Vec<StartRefusal>,
    pub access_sources: AccessSources,
    pub deployment: Deployment,
    pub(crate) unread: Unread,
    pub(crate) outside: Outside,
    pub(crate) advice: Advice,
    pub(crate) programs: Programs,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            file: String::new(),
            listeners: Vec::new(),
            text_listeners: BTreeSet::new(),
            holds_text_clients: false,
            is_disabled: false,
            plugins: Vec::new(),
            settings: Settings { sys_interval: SYS_INTERVAL, ..Settings::default() },
            discovery: None,
            persistence_location: None,
            persistence_file: "mosquitto.db".to_owned(),
            set_tcp_nodelay: false,
            log: LogOptions::default(),
            lines: LineNumbers::default(),
            origins: Origins::default(),
            notes: Vec::new(),
            start_refusals: Vec::new(),
            access_sources: AccessSources::default(),
            deployment: Deployment::default(),
            unread: Unread::default(),
            outside: Outside::default(),
            advice: Advice::default(),
            programs: Programs::default(),
        }
    }
}

impl Config {
    /// The file and the line of a line number in this configuration.
    pub fn at(&self, line: usize) -> (&str, usize) {
        self.origins.locate(&self.file, line)
    }

    /// How a message about the line `from` refers to `line`: as "line 7" within one file, and
    /// otherwise as "other.conf:7".
    fn place(&self, line: usize, from: usize) -> String {
        match self.at(line) {
            (file, line) if file == self.at(from).0 => format!("line {line}"),
            (file, line) => format!("{file}:{line}"),
        }
    }

    /// Where the user's real broker runs; none for the broker of a scenario.
    pub fn site(&self) -> Option<&Site> {
        self.deployment.site.as_deref()
    }

    /// Whether the main config file of the real broker is not among the user's files, so that its
    /// listeners and its persistence are not known.
    pub(crate) fn has_unseen_main_file(&self) -> bool {
        self.site().is_some_and(|site| site.is_part || site.source == Source::Unseen)
    }

    /// Whether the real broker may have listeners that [`Self::listeners`] lacks.
    pub(crate) fn may_have_unseen_listeners(&self) -> bool {
        let has_unread_line =
            self.listeners.is_empty() && self.lines.options.contains_key("listener");
        has_unread_line
            || self.has_unseen_main_file()
            || self.may_include_unseen_files()
            || self.unread.options.iter().any(|(_, option)| option.starts_with("listener."))
    }

    /// Whether an `include_dir` could not be read, or was read outside the user's folder. A scenario
    /// runs on this computer, so it gets the files that were read.
    pub(crate) fn may_include_unseen_files(&self) -> bool {
        !self.unread.includes.is_empty()
            || self.site().is_some() && self.outside.include_dir.is_some()
    }

    /// The names of the main file and the included files. A name may occur more than once.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        self.origins.files().chain([self.file.as_str()])
    }

    /// The first line that the user has written: the main file of Debian's package is not among the
    /// user's files.
    pub(crate) fn beginning(&self) -> (&str, usize) {
        match (self.site(), self.origins.files().next()) {
            (Some(site), Some(first)) if site.source == Source::Package => (first, 1),
            _ => self.at(1),
        }
    }

    /// The version of mosquitto in the broker's container; none if there is no container, or its
    /// image is not mosquitto's.
    pub(crate) fn image(&self) -> Option<Image> {
        self.deployment.image
    }

    pub(crate) fn is_before_2_1(&self) -> bool {
        self.image().is_some_and(|image| image != Image::V2_1)
    }

    /// Whether advice may name an option: the broker's version has it, or the files do not show the
    /// version.
    pub(crate) fn may_know(&self, option: &str) -> bool {
        match self.image() {
            Some(_) if is_own_option(option) => false,
            Some(Image::V1) => options::may_be_in_version_1(option),
            Some(Image::V2_0(_)) => !is_new_in_2_1(option),
            Some(Image::V2_1) | None => true,
        }
    }

    /// Whether a line has an option or a value that only Twinboard's broker knows.
    pub(crate) fn is_only_for_twinboard(&self) -> bool {
        let of_bridges = self.lines.bridges.iter().flat_map(|bridge| bridge.options.keys());
        let mut options = self.lines.options.keys().chain(of_bridges);
        // `like_mosquitto` does not count: who writes it wants an answer about mosquitto.
        options.any(|option| is_own_option(option) && *option != "like_mosquitto")
            || !self.text_listeners.is_empty()
    }

    pub fn listens_on(&self, port: u16) -> bool {
        self.ports().contains(&port)
    }

    /// The ports of the listeners, or the default one.
    pub(crate) fn ports(&self) -> Vec<u16> {
        match self.listeners.as_slice() {
            [] => vec![DEFAULT_PORT],
            listeners => listeners.iter().map(|listener| listener.port).collect(),
        }
    }

    /// The listeners that expect MQTT or HTTP, not lines of text.
    pub(crate) fn listeners_without_text(&self) -> impl Iterator<Item = &Listener> {
        let all = self.listeners.iter().enumerate();
        all.filter(|(index, _)| !self.text_listeners.contains(index)).map(|(_, listener)| listener)
    }

    /// Replaces the paths of certificates and keys by those of this machine.
    pub(crate) fn find_certificates(&mut self, find: impl Fn(&Path) -> PathBuf) {
        let listeners =
            self.listeners.iter_mut().filter_map(|listener| listener.transport.tls.as_mut());
        let bridges = self.settings.bridges.iter_mut().filter_map(|bridge| bridge.tls.as_mut());
        let of_bridges = bridges.flat_map(BridgeTls::paths_mut);
        for path in listeners.flat_map(ListenerTls::paths_mut).chain(of_bridges) {
            *path = find(path);
        }
    }

    /// Parses a conf file, and the files that it names. `file` is its name in messages. `host` is
    /// the machine's name, which mosquitto puts into the client ids of bridges that have none.
    ///
    /// # Errors
    /// All mistakes in the file.
    pub fn parse(file: &str, text: &str, host: &str) -> Result<Self, ConfError> {
        match Self::read(file, text, host) {
            (config, mistakes) if mistakes.is_empty() => Ok(config),
            (_, mistakes) => Err(ConfError { mistakes }),
        }
    }

    /// Parses a conf file that may have mistakes. Returns what could be read, and the mistakes in
    /// the order of the lines.
    pub fn read(file: &str, text: &str, host: &str) -> (Self, Vec<Mistake>) {
        read_with(&Engine::Native, file, text, host, &Disk::default())
    }

    /// Reads and parses a `mosquitto.conf`, or the `.toml` file of a cluster node.
    ///
    /// # Errors
    /// When the file cannot be read, or all mistakes in it.
    pub fn load(path: &Path, host: &str) -> Result<Self, ConfError> {
        let (name, text) = read_text(path)?;
        if path.extension().is_none_or(|ending| ending != "toml") {
            return Self::parse(&name, &text, host);
        }
        let (text, warnings) =
            cluster_toml::as_conf(&name, &text, |name| std::env::var(name).ok())?;
        let (mut config, mut mistakes) = Self::read(&name, &text, host);
        // Only the port of the other nodes can refuse all clients, and it is meant to.
        config.notes.retain(|note| note.kind != MistakeKind::RefusesAll);
        // These line numbers refer to the translated text, which the user never sees.
        let refusals = config.start_refusals.iter_mut().map(|refusal| &mut refusal.mistake);
        for mistake in mistakes.iter_mut().chain(&mut config.notes).chain(refusals) {
            mistake.line = None;
        }
        let labelled = |note: Mistake| Mistake {
            message: format!("warning: {}", note.sentence()),
            refused_by: None,
            ..note
        };
        config.notes.extend(warnings.into_iter().map(labelled));
        if mistakes.is_empty() { Ok(config) } else { Err(ConfError { mistakes }) }
    }
}

/// The file's name for messages, and its text.
///
/// # Errors
/// When the file cannot be read.
pub fn read_text(path: &Path) -> Result<(String, String), Mistake> {
    let name = with_slashes(path);
    let text = text_file::read(path).map_err(|why| {
        Mistake::unreadable("the file", why).in_file(&name).with_help(text_file::HELP)
    })?;
    Ok((name, text))
}

/// The lines of a file that have an option.
pub fn parse_lines(text: &str) -> impl Iterator<Item = Line<'_>> {
    text.split('\n').enumerate().filter_map(|(at, raw)| Line::parse(at + 1, raw))
}

/// The text of a conf file with `***` in place of passwords, also in comments, to be shown to its
/// owner.
pub fn without_passwords(text: &str) -> String {
    let replaced = |raw: &str| {
        let start = raw.len() - raw.trim_start_matches(['#', ' ', '\t', '\u{feff}']).len();
        match Line::parse(1, &raw[start..]) {
            Some(line) if line.is_secret() => {
                format!("{}{} ***", &raw[..start], line.name())
            }
            _ => raw.to_owned(),
        }
    };
    text.split('\n').map(replaced).collect::<Vec<_>>().join("\n")
}

/// Parses one `HOST[:PORT]` of an `address` line; none if it has a mistake.
pub(crate) fn bridge_address(word: &str) -> Option<Address> {
    address::of_bridge(word, &mut Vec::new()).ok()
}

/// The rule of a `topic` line; none if it has a mistake.
pub(crate) fn rule(line: &Line<'_>) -> Option<BridgeRule> {
    let (rule, _has_qos) = topic::parse(line, &[], &mut Vec::new()).ok().flatten()?;
    Some(rule)
}

pub fn rule_line(rule: &BridgeRule) -> String {
    format!("topic {}", topic_value(rule))
}

/// The rule as mosquitto reads it: a pattern with spaces is in quotation marks.
pub(crate) fn topic_value(rule: &BridgeRule) -> String {
    let text = rule.to_string().replacen("topic ", "", 1);
    let pattern = rule.pattern();
    if pattern.contains(' ') { text.replacen(pattern, &format!("\"{pattern}\""), 1) } else { text }
}

pub(crate) fn parse_address(text: &str) -> Result<Address, String> {
    address(text)
}
