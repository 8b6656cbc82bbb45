//! Chooses the topics to try. It only chooses: a run says what happens to them.
//!
//! A loop may exist only for topics that three rules have in common, after two prefixes. So each set of topics that a
//! rule, a subscription or an access list names is followed backwards through the rules that could bring it there.

use std::collections::{BTreeSet, VecDeque};

use crate::lint::system::{Link, System};
use crate::mqtt::{BridgeRule, Direction, Filter, Topic, TopicIndex, TopicSet};

/// The limit of sets that the files name.
const MAX_NAMED: usize = 50_000;
/// The limit of sets that are followed, in addition to those.
const MAX_MORE_SETS: usize = 4_000;
/// With how many earlier sets of its broker a set is intersected.
const MAX_OVERLAPS: usize = 16;
/// The only topics under `$SYS` that a bridge may publish.
const BRIDGE_STATES: &str = "$SYS/broker/connection/+/state";

/// The number of levels of the deepest filter.
pub(crate) fn max_depth(links: &[Link<'_>]) -> usize {
    filters(links)
        .map(|filter| filter.levels().filter(|level| *level != "#").count())
        .max()
        .unwrap_or(0)
        .max(1)
}

fn filters<'a>(links: &[Link<'a>]) -> impl Iterator<Item = &'a Filter> {
    links
        .iter()
        .flat_map(|link| link.settings.rules.iter())
        .flat_map(|rule| [rule.local_filter(), rule.remote_filter()])
}

/// Brokers with topics, the plainest first, and whether these are all. `remotes` has the other broker of each link.
pub(crate) fn examples(
    system: &System,
    links: &[Link<'_>],
    remotes: &[usize],
) -> (Vec<(usize, Topic)>, bool) {
    let sites = system.nodes.len() + links.len();
    let (mut arriving, mut leaving) =
        (vec![TopicIndex::default(); sites], vec![TopicIndex::default(); sites]);
    let mut named = Vec::new();
    for (link, &remote) in links.iter().zip(remotes) {
        for (direction, from, to) in
            [(Direction::Out, link.local_node, remote), (Direction::In, remote, link.local_node)]
        {
            for (_, rule) in link.settings.rules.kept(direction) {
                let there = if direction == Direction::Out {
                    rule.remote_filter()
                } else {
                    rule.local_filter()
                };
                arriving[to].insert(&TopicSet::of(there), (from, direction, rule));
                named.push((from, TopicSet::of(rule.filter(direction))));
            }
        }
        named.extend(allowed(system, link).iter().map(|filter| (remote, TopicSet::of(filter))));
    }
    for (at, node) in system.nodes.iter().enumerate() {
        let filters = node
            .clients
            .iter()
            .flat_map(|client| &client.subscribes)
            .filter(|(filter, _)| filter.group().is_some());
        named.extend(filters.map(|(filter, _)| (at, TopicSet::of(filter))));
    }
    let (mut seen, has_all) = (BTreeSet::new(), named.len() <= MAX_NAMED);
    named.truncate(MAX_NAMED);
    named.retain(|set| seen.insert(set.clone()));
    let (most, depth) = (2 * named.len() + MAX_MORE_SETS, max_depth(links));
    let (mut waiting, mut steps) = (VecDeque::from(named), 0);
    while seen.len() <= most
        && steps <= 50 * most
        && let Some((site, topics)) = waiting.pop_front()
    {
        let (rules, others) =
            (arriving[site].overlapping(&topics), leaving[site].overlapping(&topics));
        steps += rules.len() + others.len();
        let sources = rules.into_iter().filter_map(|(from, direction, rule)| {
            Some((*from, source(rule, *direction, &topics)?))
        });
        let shared = others
            .into_iter()
            .take(MAX_OVERLAPS)
            .filter_map(|other| Some((site, topics.intersection(other)?)));
        // Deeper topics only lose one more prefix on the same way.
        let is_new = |set: &(usize, TopicSet)| {
            set.1.depth() <= topics.depth().max(depth + 2) && seen.insert(set.clone())
        };
        waiting.extend(sources.chain(shared).filter(is_new));
        leaving[site].insert(&topics.clone(), topics);
    }
    let used: BTreeSet<_> = filters(links).flat_map(Filter::levels).collect();
    let mut levels =
        std::iter::once("x".to_owned()).chain((0..=used.len()).map(|at| format!("x{at}")));
    let name = levels.find(|name| !used.contains(name.as_str())).unwrap_or_default();
    let mut all = Vec::new();
    for (site, topics) in &seen {
        all.extend(
            [0, topics.depth() + 1, depth + 1]
                .into_iter()
                .filter_map(|depth| Some((*site, topics.example(&name, depth)?))),
        );
    }
    // For `a/#`, `a/x` is a better example than `a`.
    all.sort_by_cached_key(|(site, topic)| {
        (topic.levels().all(|level| level != name), topic.as_str().len(), topic.clone(), *site)
    });
    all.dedup();
    (all, has_all && waiting.is_empty())
}

/// The topics that a rule gives these names.
fn source(rule: &BridgeRule, direction: Direction, topics: &TopicSet) -> Option<TopicSet> {
    let (local, remote) = (rule.local_prefix(), rule.remote_prefix());
    let (old, new) = if direction == Direction::Out { (local, remote) } else { (remote, local) };
    topics.replace_prefix(new, old)?.intersection(&TopicSet::of(rule.filter(direction)))
}

/// The topics that the remote broker treats in a special way for a bridge.
fn allowed(system: &System, link: &Link<'_>) -> Vec<Filter> {
    let user = link.settings.remote_username.as_deref();
    let (acl, limits) = (system.remote_acl(link), system.remote_limits(link));
    let id = user
        .filter(|_| limits.is_some_and(|own| own.username_as_client_id))
        .unwrap_or(link.settings.remote_clientid.as_str());
    let mount_point = limits.and_then(|own| own.mount_point.as_deref()).unwrap_or_default();
    let rules = acl.into_iter().flat_map(|acl| {
        user.map_or(Some(&acl.anonymous), |user| acl.users.get(user))
            .into_iter()
            .flatten()
            .chain(&acl.patterns)
    });
    let texts =
        rules.map(|rule| rule.filter.as_str().replace("%c", id).replace("%u", user.unwrap_or("+")));
    texts
        .chain([BRIDGE_STATES.to_owned()])
        .filter_map(|text| Filter::parse(text.strip_prefix(mount_point).unwrap_or(&text)).ok())
        .collect()
}
