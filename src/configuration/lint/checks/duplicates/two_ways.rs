//! Finds messages that reach a broker over two bridges, under the same topic.
//!
//! The finding stands at the later bridge. If all rules of that bridge only make duplicates, they
//! get one finding together.

use std::collections::{BTreeMap, BTreeSet};

use crate::lint::fix::Change;
use crate::lint::routing::Hop;
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint) static CHECK: Check = Check {
    id: "two-ways",
    about: "two bridges that bring the same message to a broker",
    why: "A broker cannot see that two bridges bring the same message, so its subscribers receive it twice, also \
          with QoS 2. One bridge can forward in both directions, so the other broker does not need a bridge of its own.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    // For each rule of a later bridge, the hops of the earlier ways that it duplicates.
    let mut duplicating_rules: BTreeMap<_, Vec<&Hop>> = BTreeMap::new();
    let mut pairs = Vec::new();
    for walk in walks.all.iter().filter(|walk| walk.loops.is_empty()) {
        let mut arrived = BTreeMap::new();
        // An echo has its own finding.
        for hop in walk
            .arrivals()
            .filter(|hop| walk.before(hop).is_none_or(|before| before.link != hop.link))
        {
            let first = *arrived.entry((hop.to, &hop.topic)).or_insert(hop);
            let [first, second] = if first.link < hop.link { [first, hop] } else { [hop, first] };
            if first.link == second.link {
                continue;
            }
            let duplicated = duplicating_rules.entry((second.link, second.rule)).or_default();
            if duplicated.is_empty() {
                pairs.push((walk, first, second));
            }
            duplicated.push(first);
        }
    }
    let mut needless_bridges = BTreeSet::new();
    for (walk, first, second) in pairs {
        let link = &links[second.link];
        let names = &walks.names;
        // Such a bridge is removed as a whole: mosquitto does not start with a bridge without
        // rules.
        let count = link.settings.rules.iter().count();
        let is_whole_bridge = count > 1
            && (0..count).all(|rule| duplicating_rules.contains_key(&(link.number, rule)));
        if is_whole_bridge && !needless_bridges.insert(link.number) {
            continue;
        }
        let (file, number) = links[first.link].rule_at(first.rule);
        let more =
            if is_whole_bridge { "; the same applies to each rule of this bridge" } else { "" };
        let what = format!(
            "a message on a topic such as `{}`, published at `{}`, arrives twice at `{}`: through this rule, and \
             through the rule in {file}:{number}{more}",
            walk.topic, names[walk.site], names[second.to]
        );
        let fix = "change the rules so that only one of them matches this topic";
        found.add(Severity::Warning, link.rule_at(second.rule), what, fix);
        if is_whole_bridge {
            found.propose([Change::RemoveBridge(link.number)]);
        }
        found.propose([Change::without(link, second.rule, second.direction)]);
        found.propose(without_hops(&links, &duplicating_rules[&(second.link, second.rule)]));
    }
}

/// The changes after which no rule makes one of these hops.
fn without_hops(links: &[Link<'_>], hops: &[&Hop]) -> Vec<Change> {
    let mut by_link: BTreeMap<usize, BTreeMap<usize, Change>> = BTreeMap::new();
    for &&Hop { link, rule, direction, .. } in hops {
        let change = Change::without(&links[link], rule, direction);
        let known = by_link.entry(link).or_default().entry(rule).or_insert_with(|| change.clone());
        // The rule must lose both directions.
        if *known != change {
            *known = Change::Rule { link, rule, new: None };
        }
    }
    let mut all = Vec::new();
    for (link, changes) in by_link {
        let removed = changes.values().filter(|it| matches!(it, Change::Rule { new: None, .. }));
        if removed.count() == links[link].rules().count() {
            all.push(Change::RemoveBridge(link));
        } else {
            all.extend(changes.into_values());
        }
    }
    all
}
