//! An access list: which topics each client may read and publish to. [mosquitto.conf manual,
//! `acl_file`]
//!
//! A client's own rules come first, then the patterns, which hold for all clients. In both, rules
//! that deny come before those that allow. What no rule allows is denied.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::mqtt::{ClientId, Filter, Topic};

/// What a client does with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Read,
    Write,
}

/// What a rule allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Permission {
    Deny,
    Read,
    Write,
    ReadWrite,
}

impl Permission {
    fn allows(self, action: Action) -> bool {
        match self {
            Self::Deny => false,
            Self::Read => action == Action::Read,
            Self::Write => action == Action::Write,
            Self::ReadWrite => true,
        }
    }
}

/// A `topic` or `pattern` line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub permission: Permission,
    /// In a pattern, a level `%c` stands for the client id, and `%u` for the user name.
    pub filter: Filter,
}

/// The rules of one `acl_file`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Acl {
    /// The rules for clients without a user name.
    pub anonymous: Vec<Rule>,
    /// The rules for each user name.
    pub users: BTreeMap<String, Vec<Rule>>,
    /// The rules for all clients.
    pub patterns: Vec<Rule>,
}

impl Acl {
    /// Whether a client may do `action` on `topic`. `user` is `None` for an anonymous client.
    pub fn allows(
        &self,
        action: Action,
        topic: &Topic,
        client: &ClientId,
        user: Option<&str>,
    ) -> bool {
        let own_rules = match user {
            Some(user) => self.users.get(user),
            None => Some(&self.anonymous),
        };
        let matching = own_rules.into_iter().flatten().filter(|rule| rule.filter.matches(topic));
        if let Some(answer) = decide(action, matching) {
            return answer;
        }
        // As in mosquitto, such names get nothing from patterns.
        let has_wildcard = |name: &str| name.contains(['+', '#']);
        if has_wildcard(client.as_str()) || user.is_some_and(has_wildcard) {
            return false;
        }
        let patterns = self.patterns.iter();
        let found = patterns.filter(|rule| matches(&rule.filter, topic, client.as_str(), user));
        decide(action, found).unwrap_or(false)
    }
}

/// What these rules say together; none if they say nothing about the action.
fn decide<'a>(action: Action, rules: impl Iterator<Item = &'a Rule>) -> Option<bool> {
    let mut answer = None;
    for rule in rules {
        if rule.permission == Permission::Deny {
            return Some(false);
        }
        if rule.permission.allows(action) {
            answer = Some(true);
        }
    }
    answer
}

/// Whether a pattern matches a topic. A name with a slash matches no level, so that it cannot stand
/// for topics below those of another client.
fn matches(pattern: &Filter, topic: &Topic, client: &str, user: Option<&str>) -> bool {
    // [MQTT-4.7.2-1]
    if topic.is_dollar() && pattern.as_str().starts_with(['+', '#']) {
        return false;
    }
    let mut levels = topic.levels();
    for expected in pattern.levels() {
        if expected == "#" {
            return true;
        }
        let Some(level) = levels.next() else { return false };
        let fits = match expected {
            "+" => true,
            "%c" => level == client,
            "%u" => Some(level) == user,
            text => level == text,
        };
        if !fits {
            return false;
        }
    }
    levels.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(permission: Permission, filter: &str) -> Rule {
        Rule { permission, filter: Filter::parse(filter).expect("a filter") }
    }

    #[test]
    fn rules() {
        use Permission::{Deny, Read, ReadWrite, Write};
        let acl = Acl {
            anonymous: vec![rule(Read, "open/#"), rule(Deny, "open/secret")],
            users: BTreeMap::from([(
                "ann".to_owned(),
                vec![rule(ReadWrite, "ann/#"), rule(Read, "$SYS/#"), rule(Deny, "user/ann/x")],
            )]),
            patterns: vec![
                rule(ReadWrite, "own/%c/#"),
                rule(Write, "user/%u/+"),
                rule(Deny, "own/+/deny"),
                rule(Read, "#"),
                rule(Deny, "open/#"),
            ],
        };
        let check = |client: &str, user: Option<&str>, topic: &str, expected: &str| {
            let name = topic;
            let client = ClientId::new(client);
            let topic = Topic::parse(topic).expect("a topic");
            let may = |action| acl.allows(action, &topic, &client, user);
            let found = match (may(Action::Read), may(Action::Write)) {
                (true, true) => "rw",
                (true, false) => "r",
                (false, true) => "w",
                (false, false) => "",
            };
            assert_eq!(found, expected, "{client} {user:?} {name}");
        };
        let ann = Some("ann");
        check("c", None, "open/a", "r");
        check("c", None, "open/secret", "");
        check("c", ann, "open/a", "");
        check("c", ann, "ann", "rw");
        check("c", None, "ann/x", "r");
        check("c", ann, "$SYS/a", "r");
        check("c", None, "$SYS/a", "");
        check("c", None, "own/c/x/y", "rw");
        check("c", Some("bob"), "own/c", "rw");
        check("c", None, "own/d/x", "r");
        check("c", None, "own/c/deny", "");
        check("c", ann, "user/ann/y", "rw");
        check("c", ann, "user/ann/x", "");
        check("c", Some("bob"), "user/ann/y", "r");
        check("c", None, "user/ann/y", "r");
        // These names could stand for the topics of others.
        check("a/b", None, "own/a/b", "r");
        check("+", None, "own/c/x", "");
        check("c", Some("#"), "any", "");
        check("#", ann, "ann/x", "rw");
    }
}
