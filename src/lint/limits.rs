//! What an answer about a system has assumed, and what it has not checked.

use std::collections::BTreeMap;

use super::system::{Link, Node, System};
use crate::broker::settings::StartType;
use crate::compat::markers::is_about_unreadable;
use crate::conf::site::{Image, Location, Source, StoreRival};
use crate::mqtt::QoS;
use crate::text::{counted, listed};

/// A line names so many brokers or places, and counts the others.
const MAX_NAMES: usize = 3;
/// The release of mosquitto 2.0 with which the broker's differences were compared.
const SIMULATED_PATCH: u8 = 21;
const UNREADABLE: &str = "a file cannot be read";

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

    /// A fact that holds for exactly the subjects in `all` stands without them, together with the others of that kind.
    fn clauses(self, all: &[String]) -> Vec<String> {
        let (common, others): (Vec<_>, Vec<_>) =
            self.0.into_iter().partition(|(_, subjects)| subjects == all);
        let common =
            common.into_iter().map(|(fact, _)| fact).reduce(|one, other| format!("{one}; {other}"));
        let others = others
            .into_iter()
            .map(|(fact, subjects)| format!("{}: {fact}", listed(subjects, MAX_NAMES)));
        common.into_iter().chain(others).collect()
    }

    fn add_gaps(&mut self, gaps: Vec<Gap>) {
        for Gap { subject, fact } in gaps {
            self.add(subject, fact);
        }
    }
}

/// Something whose effect `check` did not follow.
pub(super) struct Gap {
    /// A file and a line, or a broker.
    pub subject: String,
    fact: String,
}

impl Gap {
    fn at((file, line): (&str, usize), fact: impl Into<String>) -> Self {
        Self { subject: format!("{file}:{line}"), fact: fact.into() }
    }
}

/// Each is a sentence without its full stop.
pub(crate) struct Limits {
    pub assumed: Vec<String>,
    pub not_checked: Vec<String>,
}

impl Limits {
    pub(crate) fn lines(self) -> impl Iterator<Item = String> {
        let assumed = self.assumed.into_iter().map(|own| format!("Assumed: {own}."));
        assumed.chain(self.not_checked.into_iter().map(|own| format!("Not checked: {own}.")))
    }
}

pub(crate) fn limits(system: &System) -> Limits {
    let (mut assumed, mut unfollowed) = (Facts::default(), Facts::default());
    for node in &system.nodes {
        assume_broker(node, &mut assumed);
        unfollowed.add_gaps(gaps_of_broker(node));
    }
    let notes = system.nodes.iter().flat_map(|node| &node.conf.notes);
    for mistake in
        system.mistakes.iter().chain(notes).filter(|own| is_about_unreadable(&own.message))
    {
        let place = mistake
            .line
            .map_or_else(|| mistake.file.clone(), |line| format!("{}:{line}", mistake.file));
        unfollowed.add(place, UNREADABLE);
    }
    for link in system.links() {
        assume_remote(&link, &mut assumed);
        unfollowed.add_gaps(gaps_of_bridge(&link));
    }
    let all: Vec<_> = system.nodes.iter().map(|node| format!("broker `{}`", node.name)).collect();
    Limits { assumed: assumed.clauses(&all), not_checked: unfollowed.clauses(&all) }
}

fn assume_broker(Node { name, conf, .. }: &Node, assumed: &mut Facts) {
    let Some(site) = conf.site().filter(|_| conf.settings.limits.like_mosquitto) else { return };
    let mut add = |fact: &str| assumed.add(format!("broker `{name}`"), fact);
    match site.container.as_ref().map(|container| (container.image, &container.image_name)) {
        Some((Some(Image::V1), image)) => add(&format!(
            "the image `{image}` has mosquitto 1; the simulation is that of 2.0.{SIMULATED_PATCH}"
        )),
        Some((Some(Image::V2_0(patch @ SIMULATED_PATCH)), image)) => {
            add(&format!("the image `{image}` has mosquitto 2.0.{patch}"));
        }
        Some((Some(Image::V2_0(patch)), image)) => {
            add(&format!(
                "the image `{image}` has mosquitto 2.0.{patch}; the simulation is that of 2.0.{SIMULATED_PATCH}"
            ));
        }
        Some((Some(Image::V2_1), image)) => add(&format!("the image `{image}` has mosquitto 2.1")),
        Some((None, _)) | None => {
            add("the version is mosquitto 2.1");
        }
    }
    if site.container.as_ref().is_some_and(|own| own.has_only_dockerfile) {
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
    if has_files {
        add("the file permissions are right");
    }
}

fn assume_remote(link: &Link<'_>, assumed: &mut Facts) {
    let Some(address) = link.settings.addresses.first().filter(|_| link.remote_node.is_none())
    else {
        return;
    };
    let fact = match link.service() {
        Some((service, _)) => {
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
        None => "this broker has default settings, and accepts the bridge".to_owned(),
    };
    assumed.add(format!("`{address}`"), fact);
}

pub(super) fn gaps_of_broker(Node { name, conf, .. }: &Node) -> Vec<Gap> {
    if let Some(other) = conf.origins.other_broker {
        let fact = format!(
            "{other} is not simulated; only the listeners and bridges are checked, as for mosquitto"
        );
        return vec![Gap { subject: format!("broker `{name}`"), fact }];
    }
    let of_container = conf
        .site()
        .iter()
        .flat_map(|site| &site.container)
        .flat_map(|own| &own.unfollowed)
        .map(|own| Gap::at((&own.place.0, own.place.1), &own.what))
        .collect::<Vec<_>>();
    let includes =
        conf.origins.unread_includes.iter().map(|line| Gap::at(conf.at(*line), UNREADABLE));
    let plugins = conf.origins.plugins.iter().map(|plugin| {
        let fact = if plugin.is_for_persistence() {
            "this plugin counts as `persistence true`; its options are not followed"
        } else {
            "a plugin can change logins, the ACL and persistence"
        };
        Gap::at(conf.at(plugin.line), fact)
    });
    let mut gaps: Vec<_> = of_container.into_iter().chain(includes).chain(plugins).collect();
    if let (Some(line), Some(Image::V2_0(12..))) = (conf.origins.per_listener, conf.image()) {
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

pub(super) fn gaps_of_bridge(link: &Link<'_>) -> Vec<Gap> {
    let lazy = (link.settings.start == StartType::Lazy).then(|| {
        let fact = format!(
            "with `start_type lazy`, mosquitto connects only when {} messages are queued (`threshold`); \
             the simulated bridge connects at once",
            link.settings.threshold
        );
        Gap::at(link.at(link.lines.line_or_start("start_type")), fact)
    });
    let with_qos_2 = link.rules().find(|(rule, _)| rule.qos() == QoS::ExactlyOnce);
    let stalls =
        with_qos_2.filter(|_| link.conf.image() == Some(Image::V2_0(11))).map(|(_, line)| {
            Gap::at(
                link.at(line.line),
                "the table does not show that this version's bridge stalls after 20 QoS 2 messages",
            )
        });
    lazy.into_iter().chain(stalls).collect()
}
