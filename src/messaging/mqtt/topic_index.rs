//! Finds among many [`TopicSet`]s those that have a topic in common with another set, or contain
//! it. The time depends on how many are found, not on how many there are.
//!
//! The index is a trie with one node for each level. If it holds `a/#` and `+/b`, both overlap
//! `a/+`, but only `a/#` covers it. Bridges use it to find the rules for a topic.

use std::collections::BTreeMap;

use super::TopicSet;
use super::topic_set::LevelPattern;

/// Values by sets of topics.
#[derive(Debug, Clone)]
pub struct TopicIndex<V> {
    root: LevelNode<V>,
}

/// The sets that begin with the same patterns, one for each level.
#[derive(Debug, Clone)]
struct LevelNode<V> {
    children: BTreeMap<LevelPattern, LevelNode<V>>,
    /// The sets without more levels.
    ended: Vec<V>,
    /// The sets in which more levels may follow, whatever their names.
    open_ended: Vec<V>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Relation {
    /// Both sets have a topic in common.
    Overlaps,
    /// The set of the index has all topics of the other set.
    Covers,
}

impl<V> Default for LevelNode<V> {
    fn default() -> Self {
        Self { children: BTreeMap::new(), ended: Vec::new(), open_ended: Vec::new() }
    }
}

impl<V> Default for TopicIndex<V> {
    fn default() -> Self {
        Self { root: LevelNode::default() }
    }
}

impl<V> TopicIndex<V> {
    pub fn insert(&mut self, topics: &TopicSet, value: V) {
        let (levels, is_open_ended) = topics.parts();
        let mut node = &mut self.root;
        for level in levels {
            node = node.children.entry(level.clone()).or_default();
        }
        if is_open_ended {
            node.open_ended.push(value);
        } else {
            node.ended.push(value);
        }
    }

    /// The values whose sets have a topic in common with `topics`, in no certain order.
    pub fn overlapping(&self, topics: &TopicSet) -> Vec<&V> {
        self.search(topics, Relation::Overlaps)
    }

    /// The values whose sets have all of `topics`, in no certain order.
    pub fn covering(&self, topics: &TopicSet) -> Vec<&V> {
        self.search(topics, Relation::Covers)
    }

    fn search(&self, topics: &TopicSet, relation: Relation) -> Vec<&V> {
        let (levels, is_open_ended) = topics.parts();
        let mut found = Vec::new();
        self.root.search(levels, is_open_ended, relation, &mut found);
        found
    }
}

impl<V> LevelNode<V> {
    /// `levels` are those that are left of the other set.
    fn search<'a>(
        &'a self,
        levels: &[LevelPattern],
        is_open_ended: bool,
        relation: Relation,
        found: &mut Vec<&'a V>,
    ) {
        found.extend(&self.open_ended);
        let Some((level, rest)) = levels.split_first() else {
            if !is_open_ended || relation == Relation::Overlaps {
                found.extend(&self.ended);
            }
            if is_open_ended && relation == Relation::Overlaps {
                self.children.values().for_each(|child| child.search(&[], true, relation, found));
            }
            return;
        };
        let any = [LevelPattern::Any, LevelPattern::AnyWithoutDollar];
        if matches!(level, LevelPattern::Name(_)) || relation == Relation::Covers {
            // Only the same name and the two wildcards can fit, so these children are looked up.
            let same_name = std::iter::once(level).filter(|level| !any.contains(level));
            for pattern in same_name.chain(&any).filter(|pattern| pattern.is_superset(level)) {
                if let Some(child) = self.children.get(pattern) {
                    child.search(rest, is_open_ended, relation, found);
                }
            }
        } else {
            for (pattern, child) in &self.children {
                if pattern.intersection(level).is_some() {
                    child.search(rest, is_open_ended, relation, found);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::mqtt::Filter;

    fn sets() -> impl Strategy<Value = TopicSet> {
        let level = prop::sample::select(["a", "b", "$S", "", "+"].to_vec());
        (prop::collection::vec(level, 1..4), any::<bool>()).prop_filter_map(
            "no filter",
            |(levels, open)| {
                let text = levels.join("/") + if open { "/#" } else { "" };
                Some(TopicSet::of(&Filter::parse(&text).ok()?))
            },
        )
    }

    proptest! {
        #[test]
        fn the_index_finds_what_a_comparison_of_all_sets_finds(
            all in prop::collection::vec(sets(), 0..30),
            topics in sets(),
        ) {
            let mut index = TopicIndex::default();
            all.iter().enumerate().for_each(|(at, set)| index.insert(set, at));
            let sorted = |found: Vec<&usize>| {
                let mut found: Vec<_> = found.into_iter().copied().collect();
                found.sort_unstable();
                found
            };
            let compare = |fits: &dyn Fn(&TopicSet) -> bool| -> Vec<usize> {
                let all = all.iter().enumerate();
                all.filter(|(_, set)| fits(set)).map(|(at, _)| at).collect()
            };
            prop_assert_eq!(
                sorted(index.overlapping(&topics)),
                compare(&|set| set.intersection(&topics).is_some())
            );
            prop_assert_eq!(
                sorted(index.covering(&topics)),
                compare(&|set| set.is_superset(&topics))
            );
        }
    }
}
