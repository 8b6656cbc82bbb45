//! A tree of topic levels that holds values: subscriptions by filter, retained messages by topic.
//! The time to find a path depends on its levels, not on the size of the tree.
//!
//! One hash table finds the children of all nodes. A map in each node would be slower with many
//! children, and take more memory with few.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};
use smallvec::SmallVec;

use crate::mqtt::{Filter, Topic};

const ROOT: usize = 0;

/// Up to this many free nodes are kept for reuse.
const MAX_FREE_NODES: usize = 1000;

/// Values by path. Wildcards are stored like other levels; only the two searches interpret them.
#[derive(Debug, Clone)]
pub(crate) struct Tree<V> {
    nodes: Vec<TreeNode<V>>,
    free: Vec<usize>,
    /// All nodes except the root, by parent and level. Never iterated: siblings are linked in the
    /// order in which they were added.
    by_level: HashTable<usize>,
    hasher: DefaultHashBuilder,
}

/// One level of a path. In links, the root means "none": it is never a child or a sibling.
#[derive(Debug, Clone)]
struct TreeNode<V> {
    parent: usize,
    level: Box<str>,
    last_child: usize,
    next_sibling: usize,
    previous_sibling: usize,
    /// How many of its children are wildcards.
    wildcards: u8,
    value: Option<V>,
}

impl<V> Default for Tree<V> {
    fn default() -> Self {
        Self {
            nodes: vec![TreeNode::new(ROOT, "", ROOT)],
            free: Vec::new(),
            by_level: HashTable::new(),
            hasher: DefaultHashBuilder::default(),
        }
    }
}

impl<V> TreeNode<V> {
    fn new(parent: usize, level: &str, previous_sibling: usize) -> Self {
        Self {
            parent,
            level: level.into(),
            last_child: ROOT,
            next_sibling: ROOT,
            previous_sibling,
            wildcards: 0,
            value: None,
        }
    }
}

impl<V> Tree<V> {
    /// The value at `path`, which is added if needed.
    pub(crate) fn entry<'a>(&mut self, path: impl Iterator<Item = &'a str>) -> &mut Option<V> {
        let mut index = ROOT;
        for level in path {
            index = match self.child(index, level) {
                Some(child) => child,
                None => self.add_child(index, level),
            };
        }
        &mut self.nodes[index].value
    }

    pub(crate) fn contains<'a>(&self, path: impl Iterator<Item = &'a str>) -> bool {
        self.find(path).is_some_and(|index| self.nodes[index].value.is_some())
    }

    pub(crate) fn get_mut<'a>(&mut self, path: impl Iterator<Item = &'a str>) -> Option<&mut V> {
        let index = self.find(path)?;
        self.nodes[index].value.as_mut()
    }

    /// Removes the value at `path`, and the levels that are no longer needed.
    pub(crate) fn remove<'a>(&mut self, path: impl Iterator<Item = &'a str>) -> Option<V> {
        let mut index = self.find(path)?;
        let value = self.nodes[index].value.take();
        while index != ROOT
            && self.nodes[index].value.is_none()
            && self.nodes[index].last_child == ROOT
        {
            index = self.remove_leaf(index);
        }
        // Compacting visits all nodes, so it waits until three quarters of them are free.
        if self.free.len() > MAX_FREE_NODES && self.free.len() > self.nodes.len() / 4 * 3 {
            self.compact();
        }
        value
    }

    /// Moves the used nodes together, in their order, and frees the memory of the others.
    fn compact(&mut self) {
        let mut new_indices = vec![Some(ROOT); self.nodes.len()];
        self.free.drain(..).for_each(|index| new_indices[index] = None);
        for (new, index) in new_indices.iter_mut().flatten().enumerate() {
            *index = new;
        }
        let new_index = |index: usize| new_indices[index].expect("links lead to used nodes");
        let mut nodes = Vec::new();
        let old_nodes = std::mem::take(&mut self.nodes).into_iter().zip(&new_indices);
        for (node, _) in old_nodes.filter(|(_, new)| new.is_some()) {
            nodes.push(TreeNode {
                parent: new_index(node.parent),
                last_child: new_index(node.last_child),
                next_sibling: new_index(node.next_sibling),
                previous_sibling: new_index(node.previous_sibling),
                ..node
            });
        }
        let hash = |node: &usize| self.hasher.hash_one((nodes[*node].parent, &*nodes[*node].level));
        self.by_level = HashTable::with_capacity(nodes.len());
        for index in ROOT + 1..nodes.len() {
            self.by_level.insert_unique(hash(&index), index, hash);
        }
        self.nodes = nodes;
        self.free = Vec::new();
    }

    /// The values of all filters that match `topic`: at each level first those with its name, then `+`, then `#`, as in
    /// mosquitto.
    /// [MQTT 3.1.1, section 4.7]
    pub(crate) fn matching(&mut self, topic: &Topic, mut found: impl FnMut(&mut V)) {
        if self.nodes.len() == 1 {
            return;
        }
        // Nodes to visit, each with the rest of the topic: `None` after the last level.
        let mut stack = SmallVec::<[(usize, Option<&str>); 8]>::new();
        stack.push((ROOT, Some(topic.as_str())));
        let mut is_dollar = topic.is_dollar();
        while let Some((index, rest)) = stack.pop() {
            // Only at the root, which is visited first, a `$` excludes wildcards. [MQTT-4.7.2-1]
            let is_leading_dollar = std::mem::take(&mut is_dollar);
            let has_wildcards = self.nodes[index].wildcards > 0 && !is_leading_dollar;
            let all = if has_wildcards { self.child(index, "#") } else { None };
            let Some(rest) = rest else {
                for at in all.into_iter().chain([index]) {
                    self.nodes[at].value.iter_mut().for_each(&mut found);
                }
                continue;
            };
            if let Some(all) = all {
                stack.push((all, None));
            }
            let (level, rest) = match rest.split_once('/') {
                Some((level, rest)) => (level, Some(rest)),
                None => (rest, None),
            };
            if has_wildcards && let Some(child) = self.child(index, "+") {
                stack.push((child, rest));
            }
            if let Some(child) = self.child(index, level) {
                stack.push((child, rest));
            }
        }
    }

    /// The values of all topics that `filter` matches. Topics that a wildcard matches come in the
    /// order in which they were added.
    pub(crate) fn matched_by(&self, filter: &Filter, mut found: impl FnMut(&V)) {
        let levels: Vec<&str> = filter.levels().collect();
        let mut stack = vec![(ROOT, 0)];
        while let Some((index, depth)) = stack.pop() {
            let Some(level) = levels.get(depth) else {
                self.nodes[index].value.iter().for_each(&mut found);
                continue;
            };
            match *level {
                "#" => self.visit_all(index, &mut found),
                "+" => stack.extend(self.wildcard_children(index).map(|child| (child, depth + 1))),
                name => stack.extend(self.child(index, name).map(|child| (child, depth + 1))),
            }
        }
    }

    /// At most `most` of the values that `#` matches. It visits few nodes more than it returns.
    pub(crate) fn sample(&self, most: usize) -> Vec<&V> {
        let mut found = Vec::new();
        let mut stack = vec![ROOT];
        while found.len() < most
            && let Some(index) = stack.pop()
        {
            found.extend(&self.nodes[index].value);
            stack.extend(self.wildcard_children(index).take(most));
        }
        found
    }

    /// The values of a node and of all nodes below it: what `#` matches. [MQTT-4.7.1-2]
    fn visit_all(&self, from: usize, found: &mut impl FnMut(&V)) {
        let mut stack = vec![from];
        while let Some(index) = stack.pop() {
            self.nodes[index].value.iter().for_each(&mut *found);
            stack.extend(self.wildcard_children(index));
        }
    }

    /// The children that a wildcard matches. The last one comes first, because they go onto a
    /// stack. A leading wildcard does not match names that begin with `$`. [MQTT-4.7.2-1]
    fn wildcard_children(&self, index: usize) -> impl Iterator<Item = usize> {
        let unless_root = |node: usize| (node != ROOT).then_some(node);
        let all = std::iter::successors(unless_root(self.nodes[index].last_child), move |child| {
            unless_root(self.nodes[*child].previous_sibling)
        });
        all.filter(move |child| index != ROOT || !self.nodes[*child].level.starts_with('$'))
    }

    fn find<'a>(&self, path: impl Iterator<Item = &'a str>) -> Option<usize> {
        let mut index = ROOT;
        for level in path {
            index = self.child(index, level)?;
        }
        Some(index)
    }

    fn child(&self, parent: usize, level: &str) -> Option<usize> {
        if self.nodes[parent].last_child == ROOT {
            return None;
        }
        let hash = self.hasher.hash_one((parent, level));
        let is_child = |node: &usize| {
            let node = &self.nodes[*node];
            node.parent == parent && *node.level == *level
        };
        self.by_level.find(hash, is_child).copied()
    }

    fn add_child(&mut self, parent: usize, level: &str) -> usize {
        let previous = self.nodes[parent].last_child;
        let node = TreeNode::new(parent, level, previous);
        let index = if let Some(index) = self.free.pop() {
            self.nodes[index] = node;
            index
        } else {
            self.nodes.push(node);
            self.nodes.len() - 1
        };
        if previous != ROOT {
            self.nodes[previous].next_sibling = index;
        }
        self.nodes[parent].last_child = index;
        self.nodes[parent].wildcards += u8::from(is_wildcard(level));
        let hash = |node: &usize| {
            let node = &self.nodes[*node];
            self.hasher.hash_one((node.parent, &*node.level))
        };
        self.by_level.insert_unique(hash(&index), index, hash);
        index
    }

    /// Removes a node without children. Returns its parent.
    fn remove_leaf(&mut self, index: usize) -> usize {
        let level = std::mem::take(&mut self.nodes[index].level);
        let TreeNode { parent, next_sibling, previous_sibling, .. } = self.nodes[index];
        let hash = self.hasher.hash_one((parent, &*level));
        if let Ok(entry) = self.by_level.find_entry(hash, |node| *node == index) {
            entry.remove();
        }
        if previous_sibling != ROOT {
            self.nodes[previous_sibling].next_sibling = next_sibling;
        }
        if next_sibling == ROOT {
            self.nodes[parent].last_child = previous_sibling;
        } else {
            self.nodes[next_sibling].previous_sibling = previous_sibling;
        }
        self.nodes[parent].wildcards -= u8::from(is_wildcard(&level));
        self.free.push(index);
        parent
    }
}

fn is_wildcard(level: &str) -> bool {
    matches!(level, "+" | "#")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Makes a topic or filter from random indexes. Only index 4 is a wildcard.
    fn path(levels: &[usize]) -> String {
        levels.iter().map(|n| ["a", "b", "", "$x", "+"][*n]).collect::<Vec<_>>().join("/")
    }

    proptest! {
        /// Both searches agree with `Filter::matches`, also after removals.
        #[test]
        fn searches_agree_with_filter_matches(
            topics in proptest::collection::vec(proptest::collection::vec(0_usize..4, 1..4), 1..20),
            filters in proptest::collection::vec(
                (proptest::collection::vec(0_usize..5, 1..4), any::<bool>()),
                1..20,
            ),
            gone in proptest::collection::vec(any::<bool>(), 20),
        ) {
            let mut topics: Vec<_> =
                topics.iter().filter_map(|levels| Topic::parse(&path(levels)).ok()).collect();
            let mut filters: Vec<_> = filters
                .iter()
                .map(|(levels, rest)| path(levels) + if *rest { "/#" } else { "" })
                .chain(["#".to_owned()])
                .filter_map(|f| Filter::parse(&f).ok())
                .collect();
            let mut topic_tree = Tree::default();
            let mut filter_tree = Tree::default();
            for topic in &topics {
                *topic_tree.entry(topic.levels()) = Some(topic.clone());
            }
            for filter in &filters {
                *filter_tree.entry(filter.levels()) = Some(filter.clone());
            }
            for (topic, _) in topics.iter().zip(&gone).filter(|(_, gone)| **gone) {
                topic_tree.remove(topic.levels());
            }
            for (filter, _) in filters.iter().zip(&gone).filter(|(_, gone)| **gone) {
                filter_tree.remove(filter.levels());
            }
            let removed = topics.iter().zip(&gone).filter(|(_, gone)| **gone);
            let removed: Vec<_> = removed.map(|(topic, _)| topic.clone()).collect();
            topics.retain(|t| !removed.contains(t));
            topics.sort();
            topics.dedup();
            let removed = filters.iter().zip(&gone).filter(|(_, gone)| **gone);
            let removed: Vec<_> = removed.map(|(filter, _)| filter.clone()).collect();
            filters.retain(|f| !removed.contains(f));
            filters.sort();
            filters.dedup();
            for topic in &topics {
                let mut found = Vec::new();
                filter_tree.matching(topic, |f: &mut Filter| found.push(f.clone()));
                found.sort();
                let expected: Vec<_> =
                    filters.iter().filter(|filter| filter.matches(topic)).cloned().collect();
                prop_assert_eq!(found, expected, "filters for {}", topic);
            }
            for filter in &filters {
                let mut found = Vec::new();
                topic_tree.matched_by(filter, |t: &Topic| found.push(t.clone()));
                found.sort();
                let expected: Vec<_> =
                    topics.iter().filter(|topic| filter.matches(topic)).cloned().collect();
                prop_assert_eq!(found, expected, "topics for {}", filter);
            }
        }
    }

    #[test]
    fn free_nodes_are_reused() {
        let mut tree = Tree::default();
        for round in 0..100 {
            let topic = Topic::parse(&format!("a/{round}/c")).expect("a topic");
            *tree.entry(topic.levels()) = Some(round);
            assert_eq!(tree.remove(topic.levels()), Some(round));
        }
        assert_eq!(tree.nodes.len(), 4);
        assert!(tree.by_level.is_empty());
    }

    #[test]
    fn an_emptied_tree_frees_its_memory() {
        let mut tree = Tree::default();
        let topic = |at: usize| Topic::parse(&format!("{}/{at}", at % 7)).expect("a topic");
        for at in 0..10_000 {
            *tree.entry(topic(at).levels()) = Some(at);
        }
        let all = Filter::parse("#").expect("a filter");
        let found = |tree: &Tree<usize>| {
            let mut found = Vec::new();
            tree.matched_by(&all, |at| found.push(*at));
            found
        };
        let stays = |at: &usize| at.is_multiple_of(100);
        let expected: Vec<_> = found(&tree).into_iter().filter(stays).collect();
        for at in (0..10_000).filter(|at| !stays(at)) {
            assert_eq!(tree.remove(topic(at).levels()), Some(at));
        }
        assert!(tree.nodes.len() < 3 * MAX_FREE_NODES, "{}", tree.nodes.len());
        assert_eq!(found(&tree), expected, "in the order in which they came");
        for at in (0..10_000).filter(stays) {
            assert_eq!(tree.remove(topic(at).levels()), Some(at));
        }
        assert!(found(&tree).is_empty());
        assert!(tree.by_level.is_empty());
    }
}
