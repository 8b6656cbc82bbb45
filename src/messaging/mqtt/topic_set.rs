//! The set of topics that a filter matches, with operations on sets: intersection, superset, and
//! the change of a prefix by a bridge's rule. [MQTT 5.0, section 4.7]
//!
//! Filters are not exact enough for that. `a/#` also matches `a`, which does not have the prefix
//! `a/`. `#` does not match `$SYS/x`, but with the new prefix `b/` it becomes `b/#`, which matches
//! `b/$SYS/x`. A [`TopicSet`] is exact in both cases.

use std::fmt;

use super::topic::MAX_LEVELS;
use super::{Filter, Topic};

/// A set of topics that is never empty.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicSet {
    levels: Vec<LevelPattern>,
    /// Whether zero or more levels may follow.
    open_ended: bool,
}

/// The names that one level may have.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LevelPattern {
    Name(String),
    Any,
    /// Every name that does not begin with `$`. [MQTT-4.7.2-1]
    AnyWithoutDollar,
}

impl LevelPattern {
    fn contains(&self, name: &str) -> bool {
        match self {
            Self::Name(own) => own == name,
            Self::Any => true,
            Self::AnyWithoutDollar => !name.starts_with('$'),
        }
    }

    pub(super) fn intersection(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::Any, level) | (level, Self::Any) => Some(level.clone()),
            (Self::AnyWithoutDollar, Self::AnyWithoutDollar) => Some(Self::AnyWithoutDollar),
            (Self::Name(name), level) | (level, Self::Name(name)) => {
                level.contains(name).then(|| Self::Name(name.clone()))
            }
        }
    }

    pub(super) fn is_superset(&self, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Name(name)) => self.contains(name),
            (Self::Any, _) | (Self::AnyWithoutDollar, Self::AnyWithoutDollar) => true,
            _ => false,
        }
    }
}

impl TopicSet {
    /// The topics that a filter matches.
    pub fn of(filter: &Filter) -> Self {
        let mut levels: Vec<_> = filter.levels().collect();
        let open_ended = levels.last() == Some(&"#");
        if open_ended {
            levels.pop();
        }
        let level = |(at, text): (usize, &str)| match text {
            "+" if at == 0 => LevelPattern::AnyWithoutDollar,
            "+" => LevelPattern::Any,
            name => LevelPattern::Name(name.to_owned()),
        };
        let mut levels: Vec<_> = levels.into_iter().enumerate().map(level).collect();
        // A topic has at least one level.
        if levels.is_empty() {
            levels.push(LevelPattern::AnyWithoutDollar);
        }
        Self { levels, open_ended }
    }

    /// The set with only this topic.
    pub fn only(topic: &Topic) -> Self {
        let levels = topic.levels().map(|name| LevelPattern::Name(name.to_owned()));
        Self { levels: levels.collect(), open_ended: false }
    }

    /// The pattern of each level, and whether more levels may follow.
    pub(super) fn parts(&self) -> (&[LevelPattern], bool) {
        (&self.levels, self.open_ended)
    }

    pub fn contains(&self, topic: &Topic) -> bool {
        let count = topic.levels().count();
        let fits = count == self.levels.len() || self.open_ended && count > self.levels.len();
        fits && self.levels.iter().zip(topic.levels()).all(|(level, name)| level.contains(name))
    }

    /// The topics that are in both sets; `None` if there are none.
    pub fn intersection(&self, other: &Self) -> Option<Self> {
        let (short, long) =
            if self.levels.len() < other.levels.len() { (self, other) } else { (other, self) };
        if short.levels.len() < long.levels.len() && !short.open_ended {
            return None;
        }
        let shared = short.levels.iter().zip(&long.levels).map(|(one, two)| one.intersection(two));
        let mut levels = shared.collect::<Option<Vec<_>>>()?;
        levels.extend_from_slice(&long.levels[short.levels.len()..]);
        Some(Self { levels, open_ended: self.open_ended && other.open_ended })
    }

    /// Whether this set has every topic of `other`.
    pub fn is_superset(&self, other: &Self) -> bool {
        let own = self.levels.len();
        let others = other.levels.len();
        let lengths_fit =
            if self.open_ended { own <= others } else { own == others && !other.open_ended };
        lengths_fit && self.levels.iter().zip(&other.levels).all(|(one, two)| one.is_superset(two))
    }

    /// The topics of the set that begin with `from`, with `to` instead of it. `None` if there are
    /// none, or if the new names would be invalid.
    ///
    /// A level that may have any name may also be empty. So `+` with the new prefix `a/` has the
    /// topic `a/`, although its old name would be empty, which no topic is.
    pub fn replace_prefix(&self, from: &str, to: &str) -> Option<Self> {
        if from == to {
            return Some(self.clone());
        }
        // A prefix is some whole levels, and then the beginning of the next one.
        let (parents, partial) = match from.rsplit_once('/') {
            Some((parents, partial)) => (Some(parents), partial),
            None => (None, from),
        };
        let mut rest = self.levels.clone();
        let parent_count = parents.map_or(0, |parents| parents.split('/').count());
        // Topics with fewer levels than the prefix do not begin with it.
        while rest.len() <= parent_count && self.open_ended {
            rest.push(LevelPattern::Any);
        }
        if rest.len() <= parent_count {
            return None;
        }
        let removed: Vec<_> = rest.drain(..parent_count).collect();
        let mut names = parents.into_iter().flat_map(|parents| parents.split('/'));
        if !removed.iter().all(|level| names.next().is_some_and(|name| level.contains(name))) {
            return None;
        }
        match &mut rest[0] {
            LevelPattern::Name(name) => *name = name.strip_prefix(partial)?.to_owned(),
            LevelPattern::Any | LevelPattern::AnyWithoutDollar if partial.is_empty() => {}
            LevelPattern::Any | LevelPattern::AnyWithoutDollar => return None,
        }
        // What follows the last slash of the new prefix joins the first level that is left.
        let mut levels: Vec<_> =
            to.split('/').map(|name| LevelPattern::Name(name.to_owned())).collect();
        if let (Some(LevelPattern::Name(glue)), Some(first)) = (levels.pop(), rest.first_mut()) {
            match first {
                LevelPattern::Name(name) => name.insert_str(0, &glue),
                LevelPattern::Any | LevelPattern::AnyWithoutDollar if glue.is_empty() => {}
                LevelPattern::Any | LevelPattern::AnyWithoutDollar => return None,
            }
        }
        levels.append(&mut rest);
        (levels.len() <= MAX_LEVELS).then_some(Self { levels, open_ended: self.open_ended })
    }

    /// The number of levels of the shortest topics.
    pub fn depth(&self) -> usize {
        self.levels.len()
    }

    /// A topic of the set, with `name` in all levels that may have any name. It has `depth` levels
    /// if the set has such topics. `None` if the name is not valid.
    pub fn example(&self, name: &str, depth: usize) -> Option<Topic> {
        let level = |level: &LevelPattern| match level {
            LevelPattern::Name(fixed) => fixed.clone(),
            LevelPattern::Any | LevelPattern::AnyWithoutDollar => name.to_owned(),
        };
        let mut levels: Vec<_> = self.levels.iter().map(level).collect();
        while self.open_ended && levels.len() < depth {
            levels.push(name.to_owned());
        }
        Topic::parse(&levels.join("/")).ok()
    }
}

impl fmt::Display for TopicSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, level) in self.levels.iter().enumerate() {
            let slash = if at == 0 { "" } else { "/" };
            match level {
                LevelPattern::Name(name) => write!(f, "{slash}{name}")?,
                LevelPattern::Any | LevelPattern::AnyWithoutDollar => write!(f, "{slash}+")?,
            }
        }
        f.write_str(if self.open_ended { "/#" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::mqtt::{BridgeRule, Direction, QoS};

    fn set(filter: &str) -> TopicSet {
        TopicSet::of(&Filter::parse(filter).expect("a filter"))
    }

    fn topic(name: &str) -> Topic {
        Topic::parse(name).expect("a topic")
    }

    #[test]
    fn intersections() {
        let check = |one: &str, two: &str, expected: Option<&str>| {
            for (one, two) in [(one, two), (two, one)] {
                let shared = set(one).intersection(&set(two)).map(|set| set.to_string());
                assert_eq!(shared.as_deref(), expected, "{one} and {two}");
            }
        };
        check("a/b", "a/b", Some("a/b"));
        check("a/b", "a/c", None);
        check("a/+", "+/b", Some("a/b"));
        check("a/#", "a", Some("a"));
        check("a/#", "+/b/#", Some("a/b/#"));
        check("#", "+", Some("+"));
        check("#", "$SYS/#", None);
        check("+/x", "$SYS/x", None);
        check("$SYS/#", "$SYS/+/x", Some("$SYS/+/x"));
        check("a/+/c", "a/b", None);
        check("a/+/#", "a", None);
    }

    #[test]
    fn supersets() {
        let check = |one: &str, two: &str, expected: bool| {
            assert_eq!(set(one).is_superset(&set(two)), expected, "{one} and {two}");
        };
        check("#", "a/b", true);
        check("#", "+/#", true);
        check("+/#", "#", true);
        check("#", "$SYS/#", false);
        check("a/#", "a", true);
        check("a/+", "a/#", false);
        check("a/#", "a/+", true);
        check("a/+/#", "a/#", false);
        check("a/b", "a/+", false);
        check("$SYS/+", "$SYS/x", true);
    }

    #[test]
    fn a_prefix_is_replaced() {
        let check = |filter: &str, from: &str, to: &str, expected: Option<&str>| {
            let renamed = set(filter).replace_prefix(from, to).map(|set| set.to_string());
            assert_eq!(renamed.as_deref(), expected, "{filter}: {from} to {to}");
        };
        check("a/#", "a/", "b/", Some("b/+/#"));
        check("a/#", "", "b/", Some("b/a/#"));
        check("a/+", "a/", "", Some("+"));
        check("a", "a/", "b/", None);
        check("la/b", "l", "r/", Some("r/a/b"));
        check("#", "", "b/c/", Some("b/c/+/#"));
        check("x/y", "x/y", "z", Some("z"));
        let renamed = set("+").replace_prefix("", "a/").expect("a set");
        assert!(renamed.contains(&topic("a/")), "a level may be empty");
        let renamed = set("a/#").replace_prefix("a/", "").expect("a set");
        assert!(renamed.contains(&topic("$SYS/x")), "the level after a prefix may begin with `$`");
        assert_eq!(
            renamed.intersection(&set("#")).map(|set| set.contains(&topic("$SYS/x"))),
            Some(false)
        );
    }

    #[test]
    fn examples_are_in_the_set() {
        let check = |filter: &str, depth: usize, expected: &str| {
            let example = set(filter).example("x", depth).expect("a topic");
            assert_eq!(example.as_str(), expected);
            assert!(set(filter).contains(&example));
        };
        check("#", 1, "x");
        check("#", 3, "x/x/x");
        check("a/+/#", 0, "a/x");
        check("a/b", 9, "a/b");
    }

    /// Levels from few names, so that many filters overlap.
    fn filter_text(wild: &'static [&'static str]) -> impl Strategy<Value = String> {
        let level = prop::sample::select(["a", "b", "$S", ""].to_vec());
        let wild = prop::sample::select(wild.to_vec());
        (prop::collection::vec(prop_oneof![4 => level, 2 => wild], 1..4), any::<bool>())
            .prop_map(|(levels, open)| levels.join("/") + if open { "/#" } else { "" })
    }

    fn filters() -> impl Strategy<Value = Filter> {
        filter_text(&["+"]).prop_filter_map("no filter", |text| Filter::parse(&text).ok())
    }

    fn topics() -> impl Strategy<Value = Topic> {
        let level = prop::sample::select(["a", "b", "$S", "", "c"].to_vec());
        prop::collection::vec(level, 1..5)
            .prop_filter_map("no topic", |levels| Topic::parse(&levels.join("/")).ok())
    }

    /// The new name of a topic that has the prefix. A set does not have the others.
    fn rename(rule: &BridgeRule, topic: &Topic) -> Option<Topic> {
        topic
            .as_str()
            .starts_with(rule.local_prefix())
            .then(|| rule.rename(Direction::Out, topic))?
    }

    proptest! {
        #[test]
        fn sets_equal_their_filters(one in filters(), two in filters(), topic in topics()) {
            let first = TopicSet::of(&one);
            let second = TopicSet::of(&two);
            prop_assert_eq!(first.contains(&topic), one.matches(&topic));
            let shared = first.intersection(&second);
            let both = one.matches(&topic) && two.matches(&topic);
            prop_assert_eq!(shared.is_some_and(|set| set.contains(&topic)), both);
            if first.is_superset(&second) && two.matches(&topic) {
                prop_assert!(one.matches(&topic));
            }
        }

        #[test]
        fn a_renamed_set_has_the_renamed_topics(
            (filter, topic) in (filters(), topics()),
            pattern in filter_text(&["+"]),
            local in prop::sample::select(["", "a/", "a", "b/a/", "/"].to_vec()),
            remote in prop::sample::select(["", "a/", "b", "a/b/", "/"].to_vec()),
        ) {
            let Ok(rule) = BridgeRule::new(&pattern, Direction::Out, QoS::AtMostOnce, local, remote)
            else { return Ok(()) };
            let forwarded = TopicSet::of(&filter).intersection(&TopicSet::of(rule.local_filter()));
            let moved = forwarded.and_then(|set| set.replace_prefix(local, remote));
            if filter.matches(&topic) && let Some(renamed) = rename(&rule, &topic) {
                prop_assert!(
                    moved.as_ref().is_some_and(|set| set.contains(&renamed)),
                    "{}",
                    renamed
                );
            }
            // The set has no other topics: each is the new name of a topic that `filter` matches.
            if let Some(set) = &moved && set.contains(&topic) {
                let back =
                    BridgeRule::new(&pattern, Direction::Out, QoS::AtMostOnce, remote, local);
                let back = back.expect("the reverse rule");
                let source = rename(&back, &topic);
                let source = source.filter(|source| filter.matches(source));
                let again = source.and_then(|source| rename(&rule, &source));
                // The new first level may begin with `$`: the filter of `back` excludes that.
                let old_name_is_empty = local.is_empty() && topic.as_str() == remote;
                if !topic.is_dollar() && !old_name_is_empty {
                    prop_assert_eq!(again, Some(topic));
                }
            }
        }
    }
}
