//! What shuts out an ordinary client that can reach a port and has a login there.

use std::collections::BTreeMap;

use super::mosquitto::Config;
use super::reach::{Login, Reach};
use crate::broker::access::acl::{Permission, Rule};
use crate::mqtt::QoS;
use crate::mqtt::packet::ProtocolLevel;
use crate::text::{counted, joined, listed};

const MAX_USERS: usize = 8;

impl Config {
    /// Each restriction as a predicate for a port, such as "refuses MQTT 5", with the ports that have it.
    pub(crate) fn restrictions(&self) -> BTreeMap<String, Vec<u16>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for reach in self.reach().iter().filter(|own| own.login != Login::Impossible) {
            for words in self.of_connect(reach).chain(self.of_acl(reach)) {
                all.entry(words).or_default().push(reach.listener.port);
            }
        }
        all
    }

    fn of_connect(&self, reach: &Reach) -> impl Iterator<Item = String> {
        let limits =
            self.settings.limits_by_port.get(&reach.listener.port).unwrap_or(&self.settings.limits);
        let levels = [ProtocolLevel::V31, ProtocolLevel::V311, ProtocolLevel::V5].into_iter();
        let levels = joined(
            levels.filter(|own| !limits.levels.contains(own)).map(ProtocolLevel::as_str),
            "and",
        );
        let (prefix, keep_alive) = (&limits.client_id_prefix, limits.max_keepalive_s);
        let since = if limits.like_mosquitto && self.image().is_none() {
            ", from mosquitto 2.0.12 on"
        } else {
            ""
        };
        let refuses = |is_so: bool, whom: &str| is_so.then(|| format!("refuses {whom}"));
        let at_most = |count: Option<usize>, noun| {
            count.map(|count| format!("accepts at most {}", counted(count, noun)))
        };
        let connections = if self.lines.options.contains_key("max_connections") {
            "max_connections"
        } else {
            "global_max_connections"
        };
        // The settings do not have these options, but their lines follow that of their listener.
        let is_here = |option| {
            let line = self.lines.options.get(option);
            self.listeners.iter().rfind(|own| Some(&own.line) <= line) == Some(&reach.listener)
        };
        let all = [
            (
                "clientid_prefixes",
                refuses(
                    !prefix.is_empty(),
                    &format!("client ids that do not begin with `{prefix}`"),
                ),
            ),
            (
                "allow_zero_length_clientid",
                refuses(!limits.allow_zero_length_clientid, "clients without an id"),
            ),
            ("accept_protocol_versions", refuses(!levels.is_empty(), &format!("MQTT {levels}"))),
            (
                "max_keepalive",
                refuses(
                    keep_alive > 0,
                    &format!("MQTT 3 clients with a keep-alive of 0 or over {keep_alive} s{since}"),
                ),
            ),
            (
                "use_username_as_clientid",
                limits
                    .username_as_client_id
                    .then(|| "needs a user name, and keeps one connection for each".to_owned()),
            ),
            ("retain_available", refuses(!limits.retain_available, "retained wills and messages")),
            (
                "max_qos",
                refuses(
                    limits.max_qos < QoS::ExactlyOnce,
                    &format!("wills and messages above {}", limits.max_qos),
                ),
            ),
            (connections, at_most(limits.max_connections, "connection")),
            ("global_max_clients", at_most(limits.global_max_clients, "session")),
            (
                "mount_point",
                limits
                    .mount_point
                    .as_ref()
                    .map(|own| format!("shows only the topics below `{own}`")),
            ),
            (
                "enable_proxy_protocol",
                refuses(
                    is_here("enable_proxy_protocol"),
                    "clients that do not come through a proxy",
                ),
            ),
            (
                "bind_interface",
                refuses(is_here("bind_interface"), "clients on other network interfaces"),
            ),
        ];
        let written = all.into_iter().filter(|(option, _)| self.lines.options.contains_key(option));
        written.filter_map(|(option, words)| Some(format!("{} (`{option}`)", words?)))
    }

    fn of_acl(&self, reach: &Reach) -> Option<String> {
        let rules = &self.settings.access;
        let access =
            Some(rules.at(Some(reach.listener.port))).filter(|_| !self.has_security_plugin())?;
        let Some(acl) = &access.acl else {
            return rules
                .by_port
                .values()
                .any(|other| other.acl.is_some())
                .then(|| "has no ACL, unlike another port".to_owned());
        };
        let is_idle = |own: Option<&Vec<Rule>>| {
            own.into_iter()
                .flatten()
                .chain(&acl.patterns)
                .all(|rule| rule.permission == Permission::Deny)
        };
        let users = access
            .users
            .iter()
            .flat_map(|users| users.keys())
            .filter(|user| is_idle(acl.users.get(*user)));
        let anonymous = (reach.login == Login::None && is_idle(Some(&acl.anonymous)))
            .then(|| "clients without a user name".to_owned());
        let idle =
            listed(anonymous.into_iter().chain(users.map(|user| format!("`{user}`"))), MAX_USERS);
        let has_unused = !acl.anonymous.is_empty()
            && rules.by_port.values().chain([access]).all(|own| !own.allow_anonymous);
        (!idle.is_empty())
            .then(|| format!("lets {idle} connect, but neither publish nor receive (`acl_file`)"))
            .or_else(|| {
                has_unused.then(|| {
                    "gives its users none of the rights above the first `user` (`acl_file`)"
                        .to_owned()
                })
            })
    }
}
