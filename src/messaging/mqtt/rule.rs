//! A `topic` line of a bridge: which topics it forwards, in which direction, and how it renames
//! them. [mosquitto.conf manual, section "Configuring bridges"]
//!
//! ```text
//! topic pattern [[[out|in|both] qos] local-prefix remote-prefix]
//!
//! local  broker:  local-prefix  + pattern
//! remote broker:  remote-prefix + pattern
//! ```

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::topic::TopicError;
use super::{Filter, QoS, Topic};

/// The direction in which messages are forwarded. "Local" is the broker that has the bridge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize, Display)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// From the local broker to the remote one.
    #[default]
    Out,
    /// From the remote broker to the local one.
    In,
    Both,
}

impl Direction {
    #[must_use]
    pub fn opposite(self) -> Self {
        match self {
            Self::Out => Self::In,
            Self::In => Self::Out,
            Self::Both => Self::Both,
        }
    }
}

/// Why a `topic` line is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RuleError {
    /// A prefix and the pattern do not form a valid topic filter.
    #[error("{text:?} is not a valid topic filter: {error}")]
    Filter {
        /// The prefix followed by the pattern.
        text: String,
        /// The rule of MQTT that `text` breaks.
        error: TopicError,
    },
    /// Renaming a topic must insert the prefix, so it cannot have a wildcard.
    #[error("a prefix must not contain + or #: {0:?}")]
    WildcardPrefix(String),
    /// Mosquitto requires both prefixes for an empty pattern.
    #[error("an empty pattern needs a local and a remote prefix, to name one topic on each side")]
    EmptyPattern,
}

/// One `topic` line of a bridge.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "RuleParts")]
pub struct BridgeRule {
    pattern: String,
    direction: Direction,
    qos: QoS,
    local_prefix: String,
    remote_prefix: String,
    #[serde(skip_serializing)]
    local_filter: Filter,
    #[serde(skip_serializing)]
    remote_filter: Filter,
}

/// A rule in a file, before it is checked.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleParts {
    pattern: String,
    direction: Direction,
    qos: QoS,
    local_prefix: String,
    remote_prefix: String,
}

impl TryFrom<RuleParts> for BridgeRule {
    type Error = RuleError;

    fn try_from(parts: RuleParts) -> Result<Self, RuleError> {
        let RuleParts { pattern, direction, qos, local_prefix, remote_prefix } = parts;
        Self::new(&pattern, direction, qos, &local_prefix, &remote_prefix)
    }
}

impl BridgeRule {
    /// The narrowest pattern for a topic that each mosquitto can read: version 2.0 takes none with a blank.
    pub fn pattern_for(topic: &Topic) -> String {
        let levels =
            topic.levels().map(|level| if level.contains([' ', '"']) { "+" } else { level });
        levels.collect::<Vec<_>>().join("/")
    }

    /// Checks the parts of a `topic` line. An empty pattern or prefix is an empty string.
    ///
    /// # Errors
    /// See [`RuleError`].
    pub fn new(
        pattern: &str,
        direction: Direction,
        qos: QoS,
        local_prefix: &str,
        remote_prefix: &str,
    ) -> Result<Self, RuleError> {
        if pattern.is_empty() && (local_prefix.is_empty() || remote_prefix.is_empty()) {
            return Err(RuleError::EmptyPattern);
        }
        for prefix in [local_prefix, remote_prefix] {
            if prefix.contains(['+', '#']) {
                return Err(RuleError::WildcardPrefix(prefix.to_owned()));
            }
        }
        let join = |prefix: &str| {
            let text = format!("{prefix}{pattern}");
            Filter::parse(&text).map_err(|error| RuleError::Filter { text, error })
        };
        Ok(Self {
            local_filter: join(local_prefix)?,
            remote_filter: join(remote_prefix)?,
            pattern: pattern.to_owned(),
            direction,
            qos,
            local_prefix: local_prefix.to_owned(),
            remote_prefix: remote_prefix.to_owned(),
        })
    }

    /// Whether mosquitto takes a line with these parts for the same rule. An empty part counts as any other.
    pub fn is_like(
        &self,
        pattern: &str,
        direction: Direction,
        qos: QoS,
        local_prefix: &str,
        remote_prefix: &str,
    ) -> bool {
        let is_same = |own: &str, other: &str| own.is_empty() || other.is_empty() || own == other;
        (self.direction, self.qos) == (direction, qos)
            && is_same(&self.pattern, pattern)
            && is_same(&self.local_prefix, local_prefix)
            && is_same(&self.remote_prefix, remote_prefix)
    }

    pub fn direction(&self) -> Direction {
        self.direction
    }

    /// The maximum `QoS` of forwarded messages. A lower `QoS` is not raised.
    pub fn qos(&self) -> QoS {
        self.qos
    }

    /// The pattern after both prefixes.
    pub fn pattern(&self) -> &str {
        &self.pattern
    }

    /// Whether both differ at most in their direction and their QoS.
    pub fn has_same_topics(&self, other: &Self) -> bool {
        self.pattern() == other.pattern()
            && self.local_prefix() == other.local_prefix()
            && self.remote_prefix() == other.remote_prefix()
    }

    /// The prefix of the topics on the local broker. The remote prefix replaces it.
    pub fn local_prefix(&self) -> &str {
        &self.local_prefix
    }

    /// The prefix of the topics on the remote broker. The local prefix replaces it.
    pub fn remote_prefix(&self) -> &str {
        &self.remote_prefix
    }

    /// The filter that the bridge subscribes to on the local broker, for `out` and `both`.
    pub fn local_filter(&self) -> &Filter {
        &self.local_filter
    }

    /// The filter that the bridge subscribes to on the remote broker, for `in` and `both`.
    pub fn remote_filter(&self) -> &Filter {
        &self.remote_filter
    }

    /// Whether the rule is for messages that go `Out`, or for those that come `In`.
    pub fn goes(&self, direction: Direction) -> bool {
        self.direction == direction || self.direction == Direction::Both
    }

    /// The filter that the bridge subscribes to at the broker that sends, for messages that go `Out` or come `In`.
    pub fn filter(&self, direction: Direction) -> &Filter {
        if direction == Direction::In { &self.remote_filter } else { &self.local_filter }
    }

    /// Whether the rule may change the names of topics.
    pub fn has_prefix(&self) -> bool {
        !(self.local_prefix.is_empty() && self.remote_prefix.is_empty())
    }

    /// The name that this rule alone gives a topic at the other end. A topic without the prefix, such as `a` for
    /// `a/#` with the prefix `a/`, only gets the new one. [mosquitto 2.1.2, `src/bridge_topic.c`] None if the
    /// rule does not match, or if the new name is invalid. [`super::BridgeRules`] says what all rules of a
    /// bridge do.
    pub fn rename(&self, direction: Direction, topic: &Topic) -> Option<Topic> {
        if !self.goes(direction) || !self.filter(direction).matches(topic) {
            return None;
        }
        let (from, to) = match direction {
            Direction::In => (&self.remote_prefix, &self.local_prefix),
            Direction::Out | Direction::Both => (&self.local_prefix, &self.remote_prefix),
        };
        let rest = topic.as_str().strip_prefix(from.as_str()).unwrap_or(topic.as_str());
        if to.is_empty() && rest.len() == topic.as_str().len() {
            return Some(topic.clone());
        }
        Topic::parse(&format!("{to}{rest}")).ok()
    }
}

impl fmt::Display for BridgeRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| if text.is_empty() { "\"\"".to_owned() } else { text.to_owned() };
        write!(f, "topic {} {} {}", quoted(&self.pattern), self.direction, self.qos.level())?;
        if !(self.local_prefix.is_empty() && self.remote_prefix.is_empty()) {
            write!(f, " {} {}", quoted(&self.local_prefix), quoted(&self.remote_prefix))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(pattern: &str, direction: Direction, local: &str, remote: &str) -> BridgeRule {
        BridgeRule::new(pattern, direction, QoS::ExactlyOnce, local, remote).expect("a rule")
    }

    #[test]
    fn topics_are_renamed_and_back() {
        let check = |rule: &BridgeRule, local: &str, remote: Option<&str>| {
            let local = Topic::parse(local).expect("a topic");
            let renamed = rule.rename(Direction::Out, &local);
            assert_eq!(renamed.as_ref().map(Topic::as_str), remote, "{rule}");
            if let Some(renamed) = renamed {
                assert_eq!(rule.rename(Direction::In, &renamed), Some(local), "{rule}");
            }
        };
        let plain = rule("sensors/#", Direction::Both, "", "");
        check(&plain, "sensors/card1", Some("sensors/card1"));
        check(&plain, "other", None);
        let moved = rule("#", Direction::Both, "here/", "there/");
        check(&moved, "here/a/b", Some("there/a/b"));
        check(&moved, "there/a", None);
        let one = rule("", Direction::Both, "local/topic", "remote/topic");
        check(&one, "local/topic", Some("remote/topic"));
        check(&one, "local/topic/x", None);
        let here = Topic::parse("here").expect("a topic");
        let renamed = moved.rename(Direction::Out, &here).map(|topic| topic.to_string());
        assert_eq!(renamed.as_deref(), Some("there/here"));
    }

    #[test]
    fn a_rule_forwards_only_in_its_direction() {
        let topic = Topic::parse("a").expect("a topic");
        let out = rule("a", Direction::Out, "", "");
        let back = rule("a", Direction::In, "", "");
        assert_eq!(back.rename(Direction::Out, &topic), None);
        assert_eq!(out.rename(Direction::In, &topic), None);
        assert_eq!(back.rename(Direction::In, &topic), Some(topic));
    }

    #[test]
    fn invalid_rules_are_refused() {
        let check = |pattern: &str, local: &str, remote: &str, expected: &str| {
            let rule = BridgeRule::new(pattern, Direction::Out, QoS::AtMostOnce, local, remote);
            let error = rule.expect_err("an invalid rule").to_string();
            assert!(error.contains(expected), "{error}");
        };
        check("", "a", "", "needs a local and a remote prefix");
        check("", "", "", "needs a local and a remote prefix");
        check("a", "x/+/", "", "prefix must not contain");
        check("a/#/b", "", "", "not a valid topic filter");
    }

    #[test]
    fn a_rule_is_displayed_as_a_line_of_mosquitto_conf() {
        assert_eq!(
            rule("sensors/all", Direction::Out, "", "").to_string(),
            "topic sensors/all out 2"
        );
        assert_eq!(rule("#", Direction::Both, "", "r/").to_string(), "topic # both 2 \"\" r/");
    }
}
