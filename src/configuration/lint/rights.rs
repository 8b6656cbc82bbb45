//! Says whom a broker's ACL lets publish or receive a topic, for the remarks of `routes.rs`. For
//! example: "the acl_file lets only alice publish it on port 1883".

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::access::Access;
use twinboard_messaging::broker::access::acl::Action;
use twinboard_messaging::mqtt::{ClientId, Topic};
use twinboard_messaging::text::{joined, listed};

use crate::conf::mosquitto::Config;

const MAX_USERS: usize = 12;

/// A sentence for each group of ports at which not every client may take this action on the
/// topic.
pub(super) fn limits(conf: &Config, action: Action, topic: &Topic) -> Vec<String> {
    let listeners = conf.reach();
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for port in listeners.iter().map(|reach| reach.listener.port) {
        if let Some(who) = who(conf.settings.access.at(Some(port)), action, topic) {
            groups.entry(who).or_default().push(port);
        }
    }
    let verb = if action == Action::Read { "receive" } else { "publish" };
    let sentences = groups.into_iter().map(|(who, ports)| {
        let place = if ports.len() == listeners.len() {
            String::new()
        } else {
            format!(" on port {}", joined(ports, "and"))
        };
        format!("the acl_file lets {who} {verb} it{place}")
    });
    sentences.collect()
}

/// Who may take the action: "nobody" or "only …". None if every client that can log in may.
fn who(access: &Access, action: Action, topic: &Topic) -> Option<String> {
    /// A name that no rule is about.
    const STRANGER: &str = "other users";
    let acl = access.acl.as_ref()?;
    let may = |user, id| acl.allows(action, topic, &ClientId::new(id), user);
    // A pattern may ask for a level of the topic as the user name or the client id.
    let users: BTreeSet<&str> = match &access.users {
        Some(users) if !users.is_empty() => users.keys().map(String::as_str).collect(),
        _ if may(Some(STRANGER), STRANGER) => {
            acl.users.keys().map(String::as_str).chain([STRANGER]).collect()
        }
        _ => acl.users.keys().map(String::as_str).chain(topic.levels()).chain([STRANGER]).collect(),
    };
    let mut logins: Vec<_> = users.into_iter().map(Some).collect();
    if access.allow_anonymous {
        logins.push(None);
    }
    let (allowed, denied): (Vec<_>, Vec<_>) =
        logins.into_iter().partition(|user| may(*user, STRANGER));
    if denied.is_empty() {
        return None;
    }
    let ids = topic
        .levels()
        .filter(|id| denied.iter().any(|user| may(*user, id)))
        .map(|id| format!("the client id {id}"));
    let names =
        allowed.into_iter().map(|user| user.unwrap_or("clients without a user name").to_owned());
    let names = listed(names.chain(ids), MAX_USERS);
    Some(if names.is_empty() { "nobody".to_owned() } else { format!("only {names}") })
}
