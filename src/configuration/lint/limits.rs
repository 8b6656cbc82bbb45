//! Makes the lines "Assumed: …" and "Not checked: …" of the answer of `twinboard check`.
//!
//! Config files do not tell everything, such as the version of mosquitto, what a plugin does, or
//! the settings of a remote broker. These lines tell the user how far the answer can be trusted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::text::{counted, listed};

use super::system::{Link, Node, System};
use crate::conf::Mistake;
use crate::conf::advice::bugs::{NO_OFFLINE_QUEUES, STALLED_BRIDGE};
use crate::conf::mosquitto::Config;
use crate::conf::site::{Effect, Image, Location, Source, StoreRival};

/// A line names at most this many brokers or places, and counts the others.
const MAX_NAMES: usize = 3;
const UNREADABLE: &str = "a file cannot be read";
const OF_IMAGE: &str = "the container's image must have the file that is named here, and `check` cannot look into an image";

/// Each fact with the brokers or places for which it holds.
#[derive(Default)]
struct Facts(BTreeMap<String, Vec<String>>);

impl Facts {
    fn add(&mut self, subject: String, fact: impl Into<String>) {
        let subjects = self.0.entry(fact.into()).or_default();
        if subjects.len() > MAX_NAMES || !subjects.contains(&subject) {
            subjects.push(subject);
        }
    }

    /// Each fact as `subjects: fact`. The facts that hold for exactly the subjects in `all` come
    /// first, in one clause without subjects.
    fn clauses(self, all: &[String]) -> Vec<String> {
        let (common, others): (Vec<_>, Vec<_>) =
            self.0.into_iter().partition(|(_, subjects)| subjects == all);
        let common = common
            .into_iter()
            .map(|(fact, _)| fact)
            .reduce(|clause, fact| format!("{clause}; {fact}"));
        let others = others
            .into_iter()
            .map(|(fact, subjects)| format!("{}: {fact}", listed(subjects, MAX_NAMES)));
        common.into_iter().chain(others).collect()
    }

    fn add_gaps(&mut self, gaps: Vec<Gap>) {
        for Gap { place, fact } in gaps {
            self.add(place.to_string(), fact);
        }
    }
}

/// A file, or a line of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub file: String,
    pub line: Option<usize>,
}

impl Place {
    pub(super) fn of(mistake: &Mistake) -> Self {
        Self { file: mistake.file.clone(), line: mistake.line }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        self.line.map_or(Ok(()), |line| write!(f, ":{line}"))
    }
}

/// Something whose effect `check` did not follow. `check --fix` leaves a broker or a bridge
/// with a gap alone.
pub(super) struct Gap {
    pub place: Place,
    fact: String,
}

impl Gap {
    fn at((file, line): (&str, usize), fact: impl Into<String>) -> Self {
        Self { place: Place { file: file.to_owned(), line: Some(line) }, fact: fact.into() }
    }
}

/// What an answer has assumed and has not checked, as sentences without their full stops.
pub struct Limits {
    pub assumed: Vec<String>,
    pub not_checked: Vec<String>,
}

impl Limits {
    pub fn lines(self) -> impl Iterator<Item = String> {
        let assumed = self.assumed.into_iter().map(|fact| format!("Assumed: {fact}."));
        assumed.chain(self.not_checked.into_iter().map(|fact| format!("Not checked: {fact}.")))
    }
}

/// What an answer says elsewhere, so that these lines need not repeat it.
#[derive(Default)]
pub struct Said {
    /// The lines with a finding that their file cannot be read.
    pub unreadable: BTreeSet<(String, Option<usize>)>,
    /// Whether the table of losses names the simulated versions.
    pub versions: bool,
}

pub fn limits(system: &System, said: &Said) -> Limits {
    let mut assumed = Facts::default();
    let mut unfollowed = Facts::default();
    for node in &system.nodes {
        assume_broker(node, said, &mut assumed);
        add_unseen(&node.conf, &mut unfollowed);
        add_doubtful_addresses(&node.conf, &mut unfollowed);
        unfollowed.add_gaps(gaps_of_broker(node));
    }
    add_unreadable(system, said, &mut unfollowed);
    let links: Vec<_> = system.links().collect();
    let hint = refused_defaults(system, &links);
    for link in &links {
        assume_remote(system, link, &hint, &mut assumed);
        unfollowed.add_gaps(gaps_of_bridge(system, link));
    }
    let all: Vec<_> = system.nodes.iter().map(|node| format!("broker `{}`", node.name)).collect();
    Limits { assumed: assumed.clauses(&all), not_checked: unfollowed.clauses(&all) }
}

/// Adds the files of a broker that are not among those of the user. They do not stop `--fix`.
fn add_unseen(conf: &Config, unseen: &mut Facts) {
    let Some(site) = conf.site() else { return };
    if site.is_part {
        let fact = "no main file here has an `include_dir` for its folder";
        unseen.add(conf.beginning().0.to_owned(), fact);
    }
    let Some(container) = &site.container else { return };
    if site.source == Source::Unseen {
        let origin = if site.script(Effect::Unknown).is_some() {
            "is not among these files"
        } else if container.may_change_config() || !container.writers.is_empty() {
            "may be made by its build or at its start"
        } else {
            "is in its image"
        };
        let fact = format!(
            "the config file of this service {origin}, so its listeners, logins, bridges and persistence are unknown"
        );
        unseen.add_gaps(vec![Gap::at(conf.at(1), fact)]);
    }
    if container.has_unknown_version && conf.deployment.other_broker.is_none() {
        let (file, line) = &container.place;
        let fact =
            format!("the version of mosquitto in the image `{}` is unknown", container.image_name);
        unseen.add_gaps(vec![Gap::at((file, *line), fact)]);
    }
    let gaps = site.image_files.iter().map(|line| Gap::at(conf.at(*line), OF_IMAGE));
    unseen.add_gaps(gaps.collect());
}

/// Adds the listeners whose reach depends on the build of mosquitto. They do not stop `--fix`.
fn add_doubtful_addresses(conf: &Config, unknown: &mut Facts) {
    let fact = "some builds of mosquitto, such as Debian's 2.0.11, open this WebSocket port on all addresses, unless \
                the listener has `socket_domain ipv4`";
    for port in conf.reach().iter().filter(|port| port.may_be_open()) {
        unknown.add_gaps(vec![Gap::at(conf.at(port.listener.line), fact)]);
    }
}

fn add_unreadable(system: &System, said: &Said, unfollowed: &mut Facts) {
    let confs = || system.nodes.iter().map(|node| &node.conf);
    let of_images: BTreeSet<_> = confs()
        .filter_map(|conf| Some((conf, conf.site()?)))
        .flat_map(|(conf, site)| site.image_files.iter().map(|line| conf.at(*line)))
        .collect();
    let all = system.mistakes.iter().chain(confs().flat_map(|conf| &conf.notes));
    for mistake in all.filter(|mistake| mistake.is_about_unreadable) {
        if !said.unreadable.contains(&(mistake.file.clone(), mistake.line))
            && !mistake.line.is_some_and(|line| of_images.contains(&(&mistake.file, line)))
        {
            unfollowed.add(Place::of(mistake).to_string(), UNREADABLE);
        }
    }
}

/// What to try if a remote broker that may not be mosquitto refuses a bridge; empty if no bridge to
/// such a broker has a default that others refuse.
fn refused_defaults(system: &System, links: &[Link<'_>]) -> String {
    let of_mosquitto = links.iter().filter(|link| link.conf.deployment.other_broker.is_none());
    let doubtful: Vec<_> = of_mosquitto
        .filter(|link| system.may_lead_to_other_broker(link) && link.service().is_none())
        .map(|link| link.settings)
        .collect();
    let mut changes = Vec::new();
    if doubtful.iter().any(|bridge| bridge.try_private && bridge.level != ProtocolLevel::V5) {
        changes.push("`try_private false`");
    }
    if doubtful.iter().any(|bridge| bridge.notifications && !bridge.notifications_local_only) {
        let is_read = links.iter().any(|link| {
            link.settings.notifications && system.reads_state(Some(link.local_node), link)
        });
        changes.push(if is_read {
            "`notifications_local_only true`"
        } else {
            "`notifications false`"
        });
    }
    if changes.is_empty() {
        return String::new();
    }
    format!("; if it refuses, try {}", changes.join(", and then "))
}

fn assume_broker(Node { name, conf, .. }: &Node, said: &Said, assumed: &mut Facts) {
    let mut add = |fact: &str| assumed.add(format!("broker `{name}`"), fact);
    let outside = &conf.outside.paths;
    if !outside.is_empty() {
        let files = listed(outside.iter().map(|path| format!("`{path}`")), MAX_NAMES);
        add(&format!("the broker gets the same {files} as this computer has outside your folder"));
    }
    let Some(site) = conf.site() else { return };
    if !conf.settings.limits.like_mosquitto {
        return;
    }
    if !said.versions
        && let Some(version) = assumed_version(conf)
    {
        add(&version);
    }
    if conf.has_unseen_main_file() {
        return;
    }
    if site.container.as_ref().is_some_and(|container| container.has_only_dockerfile) {
        add(
            "`docker run` publishes its ports, and mounts its data and each file that the image lacks",
        );
    }
    if site.source == Source::Package {
        add("its main config file is that of Debian's package");
    } else if conf.settings.persistence
        && !matches!(site.location, Location::Named | Location::NotFound)
    {
        add("the working folder is writable (systemd and Docker need a `persistence_location`)");
    }
    if site.container.is_none() && matches!(site.store_rival, Some(StoreRival::SharedWith(_))) {
        add(
            "each has a folder or a machine of its own; otherwise, they save into the same file and get each other's \
             messages",
        );
    }
    let has_files = ["password_file", "acl_file", "keyfile"]
        .iter()
        .any(|option| conf.lines.options.contains_key(option));
    if has_files && site.absent_files.is_empty() {
        add("the file permissions are right");
    }
}

/// What is assumed about the version of mosquitto; none if the tag of an image states it.
fn assumed_version(conf: &Config) -> Option<String> {
    let version = match conf.image() {
        None => return Some("the version is mosquitto 2.1".to_owned()),
        Some(Image::V1) => return Some("mosquitto 1 behaves like 2.0.21".to_owned()),
        Some(Image::V2_0(patch)) => format!("2.0.{patch}"),
        Some(Image::V2_1) => "2.1".to_owned(),
    };
    let image = &conf.site()?.container.as_ref()?.image_name;
    (!image.contains(&format!(":{version}"))).then(|| format!("`{image}` has mosquitto {version}"))
}

/// `hint` ends the sentence about a remote broker that may not be mosquitto.
fn assume_remote(system: &System, link: &Link<'_>, hint: &str, assumed: &mut Facts) {
    let Some(address) = link.settings.addresses.first() else { return };
    let fact = match (system.remote_node(link), link.service()) {
        (Some(remote), _) if remote.conf.deployment.other_broker.is_some() => {
            format!("this broker accepts the bridge{hint}")
        }
        (Some(remote), _) if remote.conf.has_unseen_main_file() => {
            "this broker accepts the bridge".to_owned()
        }
        (Some(_), _) => return,
        (None, Some((service, _))) => {
            let session = service.session_s.map(|seconds| {
                format!(
                    "; a cut is shorter than {}, after which the session ends",
                    counted(seconds / 3600, "hour")
                )
            });
            format!(
                "it has the documented limits of {}, and your account allows the bridge's topics{}",
                service.name,
                session.unwrap_or_default()
            )
        }
        (None, None) => format!("this broker has default settings, and accepts the bridge{hint}"),
    };
    // If one of its addresses is known, the others are a gap.
    let others = link.addresses().filter(|_| link.remote_node.is_none());
    for address in std::iter::once(address).chain(others.filter(|other| *other != address)) {
        assumed.add(format!("`{address}`"), &fact);
    }
}

pub(super) fn gaps_of_broker(Node { conf, .. }: &Node) -> Vec<Gap> {
    if let Some(other) = conf.deployment.other_broker {
        let lines = conf.unread.options.iter();
        let lines =
            listed(lines.map(|(line, option)| format!("`{option}` in line {line}")), MAX_NAMES);
        let others = if lines.is_empty() { lines } else { format!(", and not {lines}") };
        let fact = format!(
            "{other} is not simulated; only `allow_anonymous`, the addresses of plain listeners and the bridges are \
             checked, as for mosquitto{others}"
        );
        return vec![Gap { place: Place { file: conf.file.clone(), line: None }, fact }];
    }
    let of_container = conf
        .site()
        .iter()
        .flat_map(|site| &site.container)
        .flat_map(|container| &container.unfollowed)
        .map(|setting| Gap::at((&setting.place.0, setting.place.1), &setting.what))
        .collect::<Vec<_>>();
    let includes = conf.unread.includes.iter().map(|line| {
        let is_of_image = conf.site().is_some_and(|site| site.image_files.contains(line));
        Gap::at(conf.at(*line), if is_of_image { OF_IMAGE } else { UNREADABLE })
    });
    let plugins = conf.plugins.iter().map(|plugin| {
        let fact = if plugin.is_for_persistence() {
            "this plugin counts as `persistence true`; its options are not followed"
        } else {
            "a plugin can change logins, the ACL and persistence"
        };
        Gap::at(conf.at(plugin.line), fact)
    });
    let mut gaps: Vec<_> = of_container.into_iter().chain(includes).chain(plugins).collect();
    if let Some(line) = conf.access_sources.per_listener
        && conf.image().is_some_and(|image| NO_OFFLINE_QUEUES.is_in(image))
    {
        let fact = "the table does not show the queued messages that this version drops with `per_listener_settings true`";
        gaps.push(Gap::at(conf.at(line), fact));
    }
    if let Some(line) = conf.lines.options.get("persistent_client_expiration")
        && conf.settings.limits.like_mosquitto
        && !conf.settings.bridges.is_empty()
    {
        let fact = "with `persistent_client_expiration`, mosquitto can drop all that is queued for a bridge when it \
                    starts; this is not simulated";
        gaps.push(Gap::at(conf.at(*line), fact));
    }
    gaps
}

pub(super) fn gaps_of_bridge(system: &System, link: &Link<'_>) -> Vec<Gap> {
    let mut gaps = Vec::new();
    if link.is_lazy() {
        let fact = format!(
            "with `start_type lazy`, mosquitto connects only when {} messages are queued (`threshold`); \
             the simulated bridge connects at once",
            link.settings.threshold
        );
        gaps.push(Gap::at(link.at(link.lines.line_or_start("start_type")), fact));
    }
    if link.at_each_address().count() > 1
        && let Some(remote) = system.remote_node(link)
    {
        let fact = format!("the bridge is simulated only with `{}`", remote.name);
        gaps.push(Gap::at(link.at(link.lines.line_or_start("address")), fact));
    }
    let stalled = system
        .stalling_flows(link)
        .into_iter()
        .filter(|(flow, _)| flow.sender.is_some_and(|node| system.has_bug(node, &STALLED_BRIDGE)));
    for line in stalled.map(|(_, line)| line).chain(system.rule_with_single_handshake(link)) {
        let fact = "the table does not show the QoS 2 messages that this version loses";
        gaps.push(Gap::at(link.at(line), fact));
    }
    gaps
}
