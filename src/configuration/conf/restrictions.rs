//! Lists the settings that can shut out a client even though it reaches a port and has a login
//! there, such as a refused MQTT version or an ACL without a rule for its user. `twinboard check`
//! shows them with its table of ports.

use std::collections::BTreeMap;

use twinboard_messaging::broker::access::acl::{Permission, Rule};
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::text::{counted, joined, listed};

use super::mosquitto::Config;
use super::reach::{ListenerReach, Login};

/// How many users a message names.
const MAX_USERS: usize = 8;

impl Config {
    /// Each restriction, with the ports that have it. The text continues a sentence about a port:
    /// "refuses MQTT 5".
    pub fn restrictions(&self) -> BTreeMap<String, Vec<u16>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for reach in self.reach().iter().filter(|reach| reach.login != Login::Impossible) {
            for words in
                self.option_restrictions(reach).into_iter().chain(self.acl_restriction(reach))
            {
                all.entry(words).or_default().push(reach.listener.port);
            }
        }
        all
    }

    /// The restrictions that single options set for a port. Each text ends with its option.
    fn option_restrictions(&self, reach: &ListenerReach) -> Vec<String> {
        let limits =
            self.settings.limits_by_port.get(&reach.listener.port).unwrap_or(&self.settings.limits);
        let mut found = Vec::new();
        // Only what the user has written is reported, and no default.
        let mut add = |option: &str, words: &str| {
            if self.lines.options.contains_key(option) {
                found.push(format!("{words} (`{option}`)"));
            }
        };
        let prefix = &limits.client_id_prefix;
        if !prefix.is_empty() {
            add(
                "clientid_prefixes",
                &format!("refuses client ids that do not begin with `{prefix}`"),
            );
        }
        if !limits.allow_zero_length_clientid {
            add("allow_zero_length_clientid", "refuses clients without an id");
        }
        let levels = [ProtocolLevel::V31, ProtocolLevel::V311, ProtocolLevel::V5].into_iter();
        let refused_levels = levels.filter(|level| !limits.levels.contains(level));
        let refused_levels = joined(refused_levels.map(ProtocolLevel::as_str), "and");
        if !refused_levels.is_empty() {
            add("accept_protocol_versions", &format!("refuses MQTT {refused_levels}"));
        }
        let keep_alive = limits.max_keepalive_s;
        if keep_alive > 0 {
            let since = if limits.like_mosquitto && self.image().is_none() {
                ", from mosquitto 2.0.12 on"
            } else {
                ""
            };
            let words = format!(
                "refuses MQTT 3 clients with a keep-alive of 0 or over {keep_alive} s{since}"
            );
            add("max_keepalive", &words);
        }
        if limits.username_as_client_id {
            add("use_username_as_clientid", "needs a user name, and keeps one connection for each");
        }
        if !limits.retain_available {
            add("retain_available", "refuses retained wills and messages");
        }
        if limits.max_qos < QoS::ExactlyOnce {
            add("max_qos", &format!("refuses wills and messages above {}", limits.max_qos));
        }
        if let Some(count) = limits.max_connections {
            let option = if self.lines.options.contains_key("max_connections") {
                "max_connections"
            } else {
                "global_max_connections"
            };
            add(option, &format!("accepts at most {}", counted(count, "connection")));
        }
        if let Some(count) = limits.global_max_clients {
            add("global_max_clients", &format!("accepts at most {}", counted(count, "session")));
        }
        if let Some(mount_point) = &limits.mount_point {
            add("mount_point", &format!("shows only the topics below `{mount_point}`"));
        }
        // The settings do not have these options, but their lines follow that of their listener.
        let is_of_this_listener = |option| {
            let line = self.lines.options.get(option);
            self.listeners.iter().rfind(|listener| Some(&listener.line) <= line)
                == Some(&reach.listener)
        };
        if is_of_this_listener("enable_proxy_protocol") {
            add("enable_proxy_protocol", "refuses clients that do not come through a proxy");
        }
        if is_of_this_listener("bind_interface") {
            add("bind_interface", "refuses clients on other network interfaces");
        }
        found
    }

    /// What is surprising about the ACL of a port. With a security plugin, the rights are unknown.
    fn acl_restriction(&self, reach: &ListenerReach) -> Option<String> {
        if self.has_security_plugin() {
            return None;
        }
        let rules = &self.settings.access;
        let access = rules.at(Some(reach.listener.port));
        let Some(acl) = &access.acl else {
            if rules.by_port.values().any(|other| other.acl.is_some()) {
                return Some("has no ACL, unlike another port".to_owned());
            }
            return None;
        };
        let allows_nothing = |client_rules: &[Rule]| {
            client_rules.iter().chain(&acl.patterns).all(|rule| rule.permission == Permission::Deny)
        };
        let mut without_rights = Vec::new();
        if reach.login == Login::None && allows_nothing(&acl.anonymous) {
            without_rights.push("clients without a user name".to_owned());
        }
        for user in access.users.iter().flat_map(|users| users.keys()) {
            if allows_nothing(acl.users.get(user).map_or(&[], Vec::as_slice)) {
                without_rights.push(format!("`{user}`"));
            }
        }
        if !without_rights.is_empty() {
            let who = listed(without_rights, MAX_USERS);
            return Some(format!(
                "lets {who} connect, but neither publish nor receive (`acl_file`)"
            ));
        }
        // The rules above the first `user` hold only for anonymous clients.
        let has_anonymous_port =
            rules.by_port.values().chain([access]).any(|access| access.allow_anonymous);
        if acl.anonymous.is_empty() || has_anonymous_port {
            return None;
        }
        Some("gives its users none of the rights above the first `user` (`acl_file`)".to_owned())
    }
}
