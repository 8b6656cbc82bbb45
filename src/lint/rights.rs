//! Who may publish and receive a topic at a broker, in words.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::access::Access;
use crate::broker::access::acl::Action;
use crate::conf::mosquitto::Config;
use crate::mqtt::{ClientId, Topic};
use crate::text::{joined, listed};

const MAX_USERS: usize = 12;

/// A sentence for each group of ports at which not everybody may do that.
pub(super) fn limits(conf: &Config, action: Action, topic: &Topic) -> Vec<String> {
    let (mut groups, all) = (BTreeMap::<_, Vec<_>>::new(), conf.reach());
    for port in all.iter().map(|reach| reach.listener.port) {
        if let Some(who) = who(conf.settings.access.at(Some(port)), action, topic) {
            groups.entry(who).or_default().push(port);
        }
    }
    let verb = if action == Action::Read { "receive" } else { "publish" };
    let sentences = groups.into_iter().map(|(who, ports)| {
        let place = if ports.len() == all.len() {
            String::new()
        } else {
            format!(" on port {}", joined(ports, "and"))
        };
        format!("the acl_file lets {who} {verb} it{place}")
    });
    sentences.collect()
}

/// None if all may who can log in.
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
    let logins = users.into_iter().map(Some).chain(access.allow_anonymous.then_some(None));
    let (allowed, others): (Vec<_>, Vec<_>) = logins.partition(|user| may(*user, STRANGER));
    let ids = topic
        .levels()
        .filter(|id| others.iter().any(|user| may(*user, id)))
        .map(|id| format!("the client id {id}"));
    let names =
        allowed.into_iter().map(|user| user.unwrap_or("clients without a user name").to_owned());
    let names = listed(names.chain(ids), MAX_USERS);
    (!others.is_empty())
        .then(|| if names.is_empty() { "nobody".to_owned() } else { format!("only {names}") })
}
