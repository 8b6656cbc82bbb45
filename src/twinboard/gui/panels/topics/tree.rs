//! Merges the topics of all brokers into one tree for the *Topics* tab, and finds where the brokers
//! differ. It draws nothing.
//!
//! The brokers at the ends of a bridge differ in a topic if a rule forwards it, but the receiving
//! broker lacks the message, as after a cut.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::system::HostName;
use twinboard_execution::world::reading::crossing::Crossing;
use twinboard_messaging::broker::topics::{TopicMessage, TopicState, TopicTable};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::fence::is_internal;

use crate::gui::context::view::ViewContext;

/// A branch with more topics is closed at first.
const MAX_OPEN: usize = 30;
/// Deeper levels are part of their topics' names.
const MAX_DEPTH: u8 = 6;

/// A topic at a broker.
pub(crate) type Place = (HostName, Topic);

/// All topics of one snapshot, with their differences.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    /// The topics of all brokers, sorted, and whether brokers differ in each.
    topics: BTreeMap<Topic, bool>,
    /// The places that a bridge should make equal and that are not, each with the other one.
    pub differences: BTreeMap<Place, Place>,
}

/// A visible row of the tree.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Row {
    /// The topics that begin with `path`, and how many of them differ.
    Branch {
        depth: u8,
        path: String,
        topics: usize,
        differing: usize,
        is_open: bool,
    },
    Topic {
        depth: u8,
        topic: Topic,
    },
}

/// What the user wants to see of the tree.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Choice {
    /// A part of the topics' names.
    pub filter: String,
    pub only_differences: bool,
    /// Whether the user has opened or closed a branch.
    pub open: BTreeMap<String, bool>,
}

impl Tree {
    pub(crate) fn of(cx: &ViewContext) -> Self {
        let tables = &cx.lab.topics;
        let all =
            tables.values().flat_map(TopicTable::iter).filter(|(topic, _)| !is_internal(topic));
        let mut tree = Self {
            topics: all.map(|(topic, _)| (topic.clone(), false)).collect(),
            ..Self::default()
        };
        for crossing in cx.crossings().all.iter().filter(|crossing| crossing.has_rules()) {
            let (Some(from), Some(to)) = (tables.get(crossing.from), tables.get(crossing.to))
            else {
                continue;
            };
            let renames =
                crossing.bridge.rules.iter().any(twinboard_messaging::mqtt::BridgeRule::has_prefix);
            for (topic, state) in from.iter().filter(|(topic, _)| !is_internal(topic)) {
                // To match the rules costs most, and most topics are equal.
                if !renames && !differs(crossing, state, to.get(topic)) {
                    continue;
                }
                if let Some(there) = crossing.forward(topic)
                    && differs(crossing, state, to.get(&there))
                {
                    tree.topics.extend([(topic.clone(), true), (there.clone(), true)]);
                    let one = (crossing.from.clone(), topic.clone());
                    let other = (crossing.to.clone(), there);
                    tree.differences.extend([(one.clone(), other.clone()), (other, one)]);
                }
            }
        }
        tree
    }

    /// How many topics there are, and how many of them differ.
    pub(crate) fn counts(&self) -> (usize, usize) {
        let differing: BTreeSet<_> = self.differences.keys().map(|(_, topic)| topic).collect();
        (self.topics.len(), differing.len())
    }

    /// The rows that pass the user's filter and are not inside a closed branch.
    pub(crate) fn rows(&self, choice: &Choice) -> Vec<Row> {
        let words = choice.filter.trim().to_lowercase();
        let filter = twinboard_messaging::mqtt::Filter::parse(choice.filter.trim()).ok();
        let matches = |topic: &Topic| {
            words.is_empty()
                || topic.as_str().to_lowercase().contains(&words)
                || filter.as_ref().is_some_and(|filter| filter.matches(topic))
        };
        let topics = self
            .topics
            .iter()
            .filter(|(topic, differs)| (**differs || !choice.only_differences) && matches(topic));
        let mut rows = Vec::new();
        add_rows(&mut rows, &topics.collect::<Vec<_>>(), 0, 0, choice);
        rows
    }
}

/// Adds the rows of topics whose first `shared` bytes are equal.
fn add_rows(
    rows: &mut Vec<Row>,
    topics: &[(&Topic, &bool)],
    depth: u8,
    shared: usize,
    choice: &Choice,
) {
    let mut rest = topics;
    while let Some((topic, _)) = rest.first() {
        let name = topic.as_str();
        let path = match name[shared..].find('/') {
            Some(end) if depth < MAX_DEPTH => Some(&name[..=shared + end]),
            _ => None,
        };
        let count = match path {
            Some(path) => rest.partition_point(|(other, _)| other.as_str().starts_with(path)),
            None => 1,
        };
        let (branch, after) = rest.split_at(count);
        rest = after;
        let path = match path {
            Some(path) if count > 1 => path,
            // A single topic gets no branch.
            _ => {
                rows.push(Row::Topic { depth, topic: (*topic).clone() });
                continue;
            }
        };
        let is_open =
            choice.open.get(path).copied().unwrap_or(count <= MAX_OPEN || count == topics.len());
        let differing = branch.iter().filter(|(_, differs)| **differs).count();
        rows.push(Row::Branch { depth, path: path.to_owned(), topics: count, differing, is_open });
        if is_open {
            add_rows(rows, branch, depth + 1, path.len(), choice);
        }
    }
}

/// Whether the broker after a bridge lacks what the one before it has.
fn differs(crossing: &Crossing<'_>, from: &TopicState, to: Option<&TopicState>) -> bool {
    let is_behind =
        |last: &TopicMessage| last.at < from.last.at && !last.has_same_payload(&from.last);
    match (&from.retained, to.and_then(|to| to.retained.as_ref())) {
        (Some(one), Some(other)) if crossing.keeps_retain() && !one.has_same_payload(other) => true,
        (Some(_), None) if crossing.keeps_retain() => true,
        // The deletion has not arrived.
        (None, Some(other)) if from.last.payload.is_empty() => is_behind(other),
        // While the bridge works, the last message is on its way.
        _ => !crossing.works && to.is_none_or(|to| is_behind(&to.last)),
    }
}
