//! Chooses the *examples*: the topics of the linter's test messages, each with the broker at which
//! it is published.
//!
//! One topic for each rule is not enough: a loop over rules for `a/#` and `+/b` exists only for
//! `a/b`, and prefixes can rename a topic on its way. So each set of topics that a rule, a shared
//! subscription or an ACL names is followed backwards through the rules that could bring it there.
//! A few topics of each resulting set are chosen.
//!
//! If a bridge adds the prefix `far/`, and the receiving broker has a rule for `far/a/#`, then
//! `a/x` is tried at the sending broker.

use std::collections::{BTreeSet, VecDeque};

use twinboard_messaging::mqtt::{BridgeRule, Direction, Filter, Topic, TopicIndex, TopicSet};

use crate::lint::system::{Link, System};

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

/// A set of topics at a site.
type TopicsAt = (usize, TopicSet);

/// The rules that bring messages to one site, by their topics there. Each has the site from
/// which it forwards, and its direction.
type ArrivingRules<'a> = TopicIndex<(usize, Direction, &'a BridgeRule)>;

/// The sites and topics to try, the plainest first, and whether no limit has cut the list
/// short. `remotes` has the remote site of each link.
pub(crate) fn examples(
    system: &System,
    links: &[Link<'_>],
    remotes: &[usize],
) -> (Vec<(usize, Topic)>, bool) {
    let (mut named, arriving) = named_sets(system, links, remotes);
    let has_all_named = named.len() <= MAX_NAMED;
    named.truncate(MAX_NAMED);
    let depth = max_depth(links);
    let (sets, has_followed_all) = follow_backwards(named, &arriving, depth);
    (pick_topics(&sets, &unused_level(links), depth), has_all_named && has_followed_all)
}

/// The sets of topics that the files name, and the rules that arrive at each site.
fn named_sets<'a>(
    system: &System,
    links: &[Link<'a>],
    remotes: &[usize],
) -> (Vec<TopicsAt>, Vec<ArrivingRules<'a>>) {
    let max_sites = system.nodes.len() + links.len();
    let mut arriving = vec![TopicIndex::default(); max_sites];
    let mut named = Vec::new();
    for (link, &remote) in links.iter().zip(remotes) {
        for (direction, from, to) in
            [(Direction::Out, link.local_node, remote), (Direction::In, remote, link.local_node)]
        {
            for (_, rule) in link.settings.rules.kept(direction) {
                let at_receiver = if direction == Direction::Out {
                    rule.remote_filter()
                } else {
                    rule.local_filter()
                };
                arriving[to].insert(&TopicSet::of(at_receiver), (from, direction, rule));
                named.push((from, TopicSet::of(rule.filter(direction))));
            }
        }
        named.extend(
            special_filters(system, link).iter().map(|filter| (remote, TopicSet::of(filter))),
        );
    }
    for (site, node) in system.nodes.iter().enumerate() {
        let filters = node
            .clients
            .iter()
            .flat_map(|client| &client.subscribes)
            .filter(|(filter, _)| filter.group().is_some());
        named.extend(filters.map(|(filter, _)| (site, TopicSet::of(filter))));
    }
    (named, arriving)
}

/// Adds the sets that rules turn into the `named` ones, and the intersections of sets at one
/// site. Also returns whether the search has ended within its limits.
fn follow_backwards(
    mut named: Vec<TopicsAt>,
    arriving: &[ArrivingRules<'_>],
    depth: usize,
) -> (BTreeSet<TopicsAt>, bool) {
    let mut seen = BTreeSet::new();
    named.retain(|set| seen.insert(set.clone()));
    let max_sets = 2 * named.len() + MAX_MORE_SETS;
    let mut followed = vec![TopicIndex::default(); arriving.len()];
    let mut waiting = VecDeque::from(named);
    let mut steps = 0;
    while seen.len() <= max_sets
        && steps <= 50 * max_sets
        && let Some((site, topics)) = waiting.pop_front()
    {
        let rules = arriving[site].overlapping(&topics);
        let others = followed[site].overlapping(&topics);
        steps += rules.len() + others.len();
        let sources = rules.into_iter().filter_map(|(from, direction, rule)| {
            Some((*from, before_rule(rule, *direction, &topics)?))
        });
        let shared = others
            .into_iter()
            .take(MAX_OVERLAPS)
            .filter_map(|other| Some((site, topics.intersection(other)?)));
        // Deeper topics only lose one more prefix on the same way.
        let deepest = topics.depth().max(depth + 2);
        for (site, set) in sources.chain(shared) {
            if set.depth() <= deepest && seen.insert((site, set.clone())) {
                waiting.push_back((site, set));
            }
        }
        followed[site].insert(&topics.clone(), topics);
    }
    (seen, waiting.is_empty())
}

/// A topic level that no rule names, usually `x`.
fn unused_level(links: &[Link<'_>]) -> String {
    let used: BTreeSet<_> = filters(links).flat_map(Filter::levels).collect();
    let mut levels =
        std::iter::once("x".to_owned()).chain((0..=used.len()).map(|at| format!("x{at}")));
    levels.find(|name| !used.contains(name.as_str())).unwrap_or_default()
}

/// Up to three topics of different depths for each set, with `filler` in place of wildcards.
fn pick_topics(sets: &BTreeSet<TopicsAt>, filler: &str, depth: usize) -> Vec<(usize, Topic)> {
    let mut all = Vec::new();
    for (site, topics) in sets {
        all.extend(
            [0, topics.depth() + 1, depth + 1]
                .into_iter()
                .filter_map(|depth| Some((*site, topics.example(filler, depth)?))),
        );
    }
    // For `a/#`, `a/x` is a better example than `a`.
    all.sort_by_cached_key(|(site, topic)| {
        (topic.levels().all(|level| level != filler), topic.as_str().len(), topic.clone(), *site)
    });
    all.dedup();
    all
}

/// The topics at the sending broker that a rule forwards as `topics`.
fn before_rule(rule: &BridgeRule, direction: Direction, topics: &TopicSet) -> Option<TopicSet> {
    let local = rule.local_prefix();
    let remote = rule.remote_prefix();
    let (old, new) = if direction == Direction::Out { (local, remote) } else { (remote, local) };
    topics.replace_prefix(new, old)?.intersection(&TopicSet::of(rule.filter(direction)))
}

/// The topics that the remote broker treats in a special way for a bridge.
fn special_filters(system: &System, link: &Link<'_>) -> Vec<Filter> {
    let user = link.settings.remote_username.as_deref();
    let acl = system.remote_acl(link);
    let limits = system.remote_limits(link);
    let id = match user {
        Some(user) if limits.is_some_and(|limits| limits.username_as_client_id) => user,
        _ => link.settings.remote_clientid.as_str(),
    };
    let mount_point = limits.and_then(|limits| limits.mount_point.as_deref()).unwrap_or_default();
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
