//! All `topic` lines of a bridge, and what they do together. They do what mosquitto does with several lines:
//!
//! - A bridge subscribes to the pattern of each line, and sends or brings in a copy for each that matches. Equal
//!   patterns count once, with the QoS of the last line.
//! - The first line with a prefix that matches a topic renames it, whichever line subscribed to it.
//! - An `out` line ends the subscription of an `in` line above it for the same remote topics.
//! - A line is skipped if it has the pattern, direction and QoS of an earlier one, and no other prefixes. A line
//!   without a prefix counts as one with any prefix.
//!
//! [mosquitto 2.1.2, `src/bridge.c` and `src/bridge_topic.c`]

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{BridgeRule, Direction, Filter, QoS, Topic, TopicIndex, TopicSet};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<BridgeRule>", into = "Vec<BridgeRule>")]
pub struct BridgeRules(Arc<Rules>);

#[derive(Debug, Default)]
struct Rules {
    all: Vec<BridgeRule>,
    skipped: BTreeMap<usize, usize>,
    outgoing: OneWay,
    incoming: OneWay,
}

/// What goes in one direction. The rules are known by their indexes.
#[derive(Debug, Default)]
struct OneWay {
    /// The rules that subscribe, in their order.
    subscribing: Vec<usize>,
    /// The same, by the topics that they take from the sending broker.
    by_topic: TopicIndex<usize>,
    /// The rules with prefixes, by these topics.
    renaming: TopicIndex<usize>,
}

impl BridgeRules {
    /// `unsubscribes` is `bridge_attempt_unsubscribe`: whether an `out` rule ends a subscription for its remote topics.
    pub fn new(all: Vec<BridgeRule>, unsubscribes: bool) -> Self {
        let skipped = skipped(&all);
        let kept = || all.iter().enumerate().filter(|(at, _)| !skipped.contains_key(at));
        // For each subscribed filter, the index of the last rule that has it.
        let mut local_filters = BTreeMap::new();
        let mut remote_filters = BTreeMap::new();
        for (at, rule) in kept() {
            if rule.goes(Direction::Out) {
                local_filters.insert(rule.local_filter(), at);
            }
            if rule.goes(Direction::In) {
                remote_filters.insert(rule.remote_filter(), at);
            } else if unsubscribes {
                remote_filters.remove(rule.remote_filter());
            }
        }
        let one_way = |direction, subscribing: BTreeMap<&Filter, usize>| {
            let mut way = OneWay::default();
            for (filter, at) in subscribing {
                way.subscribing.push(at);
                way.by_topic.insert(&TopicSet::of(filter), at);
            }
            way.subscribing.sort_unstable();
            for (at, rule) in kept().filter(|(_, rule)| rule.goes(direction) && rule.has_prefix()) {
                way.renaming.insert(&TopicSet::of(rule.filter(direction)), at);
            }
            way
        };
        let outgoing = one_way(Direction::Out, local_filters);
        let incoming = one_way(Direction::In, remote_filters);
        Self(Rules { all, skipped, outgoing, incoming }.into())
    }

    /// The indexes of the rules that do nothing, each with that of an earlier rule that counts as the same.
    pub fn skipped(&self) -> &BTreeMap<usize, usize> {
        &self.0.skipped
    }

    /// The rules for a direction that do something, each with its index. Mosquitto sends the retained messages of each when
    /// it connects.
    pub fn kept(&self, direction: Direction) -> impl Iterator<Item = (usize, &BridgeRule)> {
        let all = self.0.all.iter().enumerate();
        all.filter(move |(at, rule)| rule.goes(direction) && !self.0.skipped.contains_key(at))
    }

    /// The rules that subscribe at the broker that sends, each with its index.
    pub fn subscribing(&self, direction: Direction) -> impl Iterator<Item = (usize, &BridgeRule)> {
        self.way(direction).subscribing.iter().map(|at| (*at, &self.0.all[*at]))
    }

    /// The indexes of the rules that forward a topic, in their order: the bridge forwards a copy for each.
    pub fn matching(&self, direction: Direction, topic: &Topic) -> Vec<usize> {
        let found = self.way(direction).by_topic.covering(&TopicSet::only(topic));
        let mut found: Vec<_> = found.into_iter().copied().collect();
        found.sort_unstable();
        found
    }

    /// The name of a forwarded topic at the other end; none if that would be no valid topic.
    pub fn rename(&self, direction: Direction, topic: &Topic) -> Option<Topic> {
        match self.renaming(direction, topic) {
            Some(at) => self.0.all[at].rename(direction, topic),
            None => Some(topic.clone()),
        }
    }

    /// The index of the rule whose prefixes rename a topic.
    pub fn renaming(&self, direction: Direction, topic: &Topic) -> Option<usize> {
        self.way(direction).renaming.covering(&TopicSet::only(topic)).into_iter().min().copied()
    }

    /// The first rule that forwards a topic, and the topic's name at the other end.
    pub fn forward(&self, direction: Direction, topic: &Topic) -> Option<(&BridgeRule, Topic)> {
        let first = self.matching(direction, topic).into_iter().next()?;
        Some((&self.0.all[first], self.rename(direction, topic)?))
    }

    /// What a bridge makes of a message from its remote broker: the rule with the highest QoS, the local topic, and
    /// the QoS. Without a rule, the message has come by a subscription of earlier rules. A bridge that
    /// `is_like_mosquitto` accepts it all the same, and lowers no QoS.
    pub fn take_in(
        &self,
        topic: &Topic,
        qos: QoS,
        is_like_mosquitto: bool,
    ) -> Option<(Option<&BridgeRule>, Topic, QoS)> {
        let matching = self.matching(Direction::In, topic).into_iter();
        let rule = matching.map(|at| &self.0.all[at]).max_by_key(|rule| rule.qos());
        let qos = if is_like_mosquitto { qos } else { qos.min(rule?.qos()) };
        Some((rule, self.rename(Direction::In, topic)?, qos))
    }

    fn way(&self, direction: Direction) -> &OneWay {
        if direction == Direction::In { &self.0.incoming } else { &self.0.outgoing }
    }
}

/// The index of each rule that counts as the same as an earlier one, with the index of that one.
///
/// Two rules of one direction and QoS are the same if, in each of their three parts (the pattern
/// and the two prefixes), the texts are equal or one is empty. Comparing all pairs would take
/// quadratic time, so the rules are looked up in a map.
fn skipped(all: &[BridgeRule]) -> BTreeMap<usize, usize> {
    #[derive(PartialEq, Eq, PartialOrd, Ord, Clone, Copy)]
    enum Part<'a> {
        Any,
        Is(&'a str),
    }
    /// All combinations in which each part is one of two.
    fn combinations(parts: [[Part<'_>; 2]; 3]) -> impl Iterator<Item = [Part<'_>; 3]> {
        (0..8).map(move |bits| [0, 1, 2].map(|part| parts[part][bits >> part & 1]))
    }
    // A kept rule is entered under eight keys: each part as its text, and as `Any`.
    let mut kept_by_key: BTreeMap<(u8, QoS, [Part<'_>; 3]), usize> = BTreeMap::new();
    let mut skipped = BTreeMap::new();
    for (at, rule) in all.iter().enumerate() {
        let parts = [rule.pattern(), rule.local_prefix(), rule.remote_prefix()];
        // An empty part matches any earlier one. Another part matches its own text, or an empty
        // one.
        let wanted = parts.map(|part| match part {
            "" => [Part::Any; 2],
            _ => [Part::Is(part), Part::Is("")],
        });
        let key = |parts| (rule.direction() as u8, rule.qos(), parts);
        let earlier =
            combinations(wanted).filter_map(|parts| kept_by_key.get(&key(parts)).copied());
        if let Some(earlier) = earlier.min() {
            skipped.insert(at, earlier);
            continue;
        }
        for parts in combinations(parts.map(|part| [Part::Is(part), Part::Any])) {
            kept_by_key.entry(key(parts)).or_insert(at);
        }
    }
    skipped
}

impl Deref for BridgeRules {
    type Target = [BridgeRule];

    fn deref(&self) -> &[BridgeRule] {
        &self.0.all
    }
}

impl PartialEq for BridgeRules {
    fn eq(&self, other: &Self) -> bool {
        self.0.all == other.0.all && self.0.incoming.subscribing == other.0.incoming.subscribing
    }
}

impl Eq for BridgeRules {}

impl From<Vec<BridgeRule>> for BridgeRules {
    fn from(all: Vec<BridgeRule>) -> Self {
        Self::new(all, true)
    }
}

impl FromIterator<BridgeRule> for BridgeRules {
    fn from_iter<T: IntoIterator<Item = BridgeRule>>(all: T) -> Self {
        all.into_iter().collect::<Vec<_>>().into()
    }
}

impl From<BridgeRules> for Vec<BridgeRule> {
    fn from(rules: BridgeRules) -> Self {
        rules.0.all.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line has a pattern, a direction, a QoS, a local prefix and a remote prefix.
    fn rules(lines: &[(&str, Direction, u8, &str, &str)]) -> BridgeRules {
        let rule = |(pattern, direction, qos, local, remote): &(&str, _, u8, &str, &str)| {
            let qos = QoS::from_level(*qos).expect("a QoS");
            BridgeRule::new(pattern, *direction, qos, local, remote).expect("a rule")
        };
        lines.iter().map(rule).collect::<Vec<_>>().into()
    }

    /// The copies of a message with QoS 2, each with its QoS.
    fn copies(rules: &BridgeRules, direction: Direction, topic: &str) -> Vec<String> {
        let topic = Topic::parse(topic).expect("a topic");
        let copies = rules.matching(direction, &topic).into_iter();
        let name = |at: usize| {
            let name = rules
                .rename(direction, &topic)
                .map_or("no topic".to_owned(), |topic| topic.to_string());
            format!("{name} {}", rules[at].qos().level())
        };
        copies.map(name).collect()
    }

    #[test]
    fn several_rules_do_what_mosquitto_does() {
        use Direction::{Both, In, Out};
        // The first rule with a prefix names all copies.
        let prefixed = rules(&[("#", Out, 1, "", ""), ("a/#", Out, 2, "", "x/")]);
        assert_eq!(copies(&prefixed, Out, "a/b"), ["x/a/b 1", "x/a/b 2"]);
        assert_eq!(copies(&prefixed, Out, "b"), ["b 1"]);
        let second = rules(&[("a/#", In, 1, "one/", ""), ("a/b", In, 0, "two/", "")]);
        assert_eq!(copies(&second, In, "a/b"), ["one/a/b 1", "one/a/b 0"]);
        // The last QoS of equal patterns counts.
        assert_eq!(
            copies(&rules(&[("a", Out, 2, "", ""), ("a", Both, 0, "", "")]), Out, "a"),
            ["a 0"]
        );
        // An `out` rule ends the subscription of an `in` rule above it.
        let undone = [("a", In, 1, "", ""), ("a", Out, 1, "", "")];
        assert_eq!(copies(&rules(&undone), In, "a"), [""; 0]);
        assert_eq!(copies(&rules(&[undone[1], undone[0]]), In, "a"), ["a 1"]);
        let kept = BridgeRules::new(rules(&undone).to_vec(), false);
        assert_eq!(copies(&kept, In, "a"), ["a 1"]);
    }

    #[test]
    fn a_rule_like_an_earlier_one_is_skipped() {
        use Direction::{In, Out};
        let check = |first, second, is_second_skipped: bool| {
            let found = rules(&[first, second]).skipped().contains_key(&1);
            assert_eq!(found, is_second_skipped, "{first:?} {second:?}");
        };
        check(("a", Out, 1, "", ""), ("a", Out, 1, "", ""), true);
        check(("a", Out, 1, "", ""), ("a", Out, 1, "x/", "y/"), true);
        check(("a", Out, 1, "x/", "y/"), ("a", Out, 1, "", ""), true);
        check(("a", Out, 1, "x/", ""), ("a", Out, 1, "", "y/"), true);
        check(("a", Out, 1, "x/", ""), ("a", Out, 1, "z/", ""), false);
        check(("a", Out, 1, "", ""), ("a", In, 1, "", ""), false);
        check(("a", Out, 1, "", ""), ("a", Out, 2, "", ""), false);
        check(("a", Out, 1, "", ""), ("b", Out, 1, "", ""), false);
        check(("", Out, 1, "x", "y"), ("", Out, 1, "x", "z"), false);
        check(("a", Out, 1, "", ""), ("", Out, 1, "x", "z"), true);
    }
}
