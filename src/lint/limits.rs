//! What an answer about a system has assumed, and what it has not checked.

use std::collections::BTreeMap;

use super::system::{Link, Node, System};
use crate::broker::settings::StartType;
use crate::conf::error::is_about_unreadable;
use crate::conf::mosquitto::options;
use crate::conf::site::{Image, Source};
use crate::text::listed;

/// A line names so many brokers or places, and counts the others.
const MAX_NAMES: usize = 3;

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

    fn add_at(&mut self, (file, line): (&str, usize), fact: impl Into<String>) {
        self.add(format!("{file}:{line}"), fact);
    }

    fn lines(self, title: &str) -> impl Iterator<Item = String> {
        self.0.into_iter().map(move |(fact, subjects)| {
            format!("{title}: {}: {fact}.", listed(subjects, MAX_NAMES))
        })
    }
}

/// The lines that begin with `Assumed`, then those with `Not checked`.
pub(crate) fn limits(system: &System) -> Vec<String> {
    let (mut assumed, mut unfollowed) = (Facts::default(), Facts::default());
    for node in &system.nodes {
        assume_broker(node, &mut assumed);
        unfollowed_of_broker(node, &mut unfollowed);
    }
    let notes = system.nodes.iter().flat_map(|node| &node.conf.notes);
    for mistake in
        system.mistakes.iter().chain(notes).filter(|own| is_about_unreadable(&own.message))
    {
        let place = mistake
            .line
            .map_or_else(|| mistake.file.clone(), |line| format!("{}:{line}", mistake.file));
        unfollowed.add(place, "a file cannot be read");
    }
    for link in system.links() {
        assume_remote(&link, &mut assumed);
        if link.settings.start == StartType::Lazy {
            let fact = format!(
                "with `start_type lazy`, mosquitto connects only when {} messages are queued (`threshold`); \
                 the simulated bridge connects at once",
                link.settings.threshold
            );
            unfollowed.add_at(link.at(link.lines.line_or_start("start_type")), fact);
        }
    }
    assumed.lines("Assumed").chain(unfollowed.lines("Not checked")).collect()
}

fn assume_broker(Node { name, conf, .. }: &Node, assumed: &mut Facts) {
    let Some(site) = conf.site().filter(|_| conf.settings.limits.like_mosquitto) else { return };
    let mut add = |fact: &str| assumed.add(format!("broker `{name}`"), fact);
    match site.container.as_ref().map(|container| (container.image, &container.image_name)) {
        Some((Some(Image::V1), image)) => add(&format!(
            "the image `{image}` behaves like mosquitto 2.0, the oldest version that is simulated"
        )),
        Some((Some(Image::V2_0(patch)), image)) => {
            add(&format!("the image `{image}` has mosquitto 2.0.{patch}"));
        }
        Some((Some(Image::V2_1), image)) => add(&format!("the image `{image}` has mosquitto 2.1")),
        Some((None, _)) | None => {
            add("the version is mosquitto 2.1, because no file names another one");
        }
    }
    if site.source == Source::Package {
        add("its main config file is that of Debian's package");
    } else if site.container.as_ref().is_none_or(|own| own.image.is_none() || own.is_custom)
        && conf.settings.persistence
        && conf.persistence_location.is_none()
    {
        add(
            "it may write to its working folder, where it saves its data because there is no `persistence_location`",
        );
    }
    let has_files = ["password_file", "acl_file", "keyfile"]
        .iter()
        .any(|option| conf.lines.options.contains_key(option));
    if has_files {
        add(
            "its system user may read the files that it needs; their owners and permissions are not checked",
        );
    }
}

fn assume_remote(link: &Link<'_>, assumed: &mut Facts) {
    let Some(address) = link.settings.addresses.first().filter(|_| link.remote_node.is_none())
    else {
        return;
    };
    let fact = match link.service() {
        Some((service, _)) => format!(
            "it has the documented limits of {}, and your account allows the bridge's topics",
            service.name
        ),
        None => "this broker is not in the files; it has default settings, and accepts the bridge"
            .to_owned(),
    };
    assumed.add(format!("`{address}`"), fact);
}

fn unfollowed_of_broker(Node { name, conf, .. }: &Node, unfollowed: &mut Facts) {
    if let Some(other) = conf.origins.other_broker {
        let fact = format!(
            "{other} is not simulated; only the listeners and bridges are checked, as for mosquitto"
        );
        unfollowed.add(format!("broker `{name}`"), fact);
        return;
    }
    for own in conf.site().iter().flat_map(|site| &site.container).flat_map(|own| &own.unfollowed) {
        unfollowed.add_at((&own.place.0, own.place.1), &own.what);
    }
    let image = conf.site().and_then(|site| site.container.as_ref()?.image);
    if let (Some(line), Some(Image::V2_0(12..))) = (conf.origins.per_listener, image) {
        let fact = "the table does not show the queued messages that this version drops with `per_listener_settings true`";
        unfollowed.add_at(conf.at(line), fact);
    }
    for (option, line) in &conf.lines.options {
        if options::find(option).is_some_and(options::ConfOption::loads_plugin) {
            unfollowed
                .add_at(conf.at(*line), "a plugin can change logins, the ACL and persistence");
        }
        let has_bridges = conf.settings.limits.like_mosquitto && !conf.settings.bridges.is_empty();
        if *option == "persistent_client_expiration" && has_bridges {
            let fact = "with `persistent_client_expiration`, mosquitto can drop all that is queued for a bridge when it \
                        starts; this is not simulated";
            unfollowed.add_at(conf.at(*line), fact);
        }
    }
}
