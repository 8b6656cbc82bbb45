//! Finds messages that reach a broker over two bridges, under the same topic.
//!
//! The finding stands at the later bridge. If all rules of that bridge only make duplicates, they
//! get one finding together.

use std::collections::{BTreeMap, BTreeSet};

use crate::lint::fix::Change;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "two-ways",
    about: "two bridges that bring the same message to a broker",
    why: "A broker cannot see that two bridges bring the same message, so its subscribers receive it twice, also \
          with QoS 2. One bridge can forward in both directions, so the other broker does not need a bridge of its own.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let mut duplicating_rules = BTreeSet::new();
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
            if first.link != second.link && duplicating_rules.insert((second.link, second.rule)) {
                pairs.push((walk, first, second));
            }
        }
    }
    let mut needless_bridges = BTreeSet::new();
    for (walk, first, second) in pairs {
        let link = &links[second.link];
        let names = &walks.names;
        // Such a bridge is removed as a whole: mosquitto does not start with a bridge without
        // rules.
        let count = link.settings.rules.iter().count();
        let is_whole_bridge =
            count > 1 && (0..count).all(|rule| duplicating_rules.contains(&(link.number, rule)));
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
        for hop in [second, first] {
            found.propose([Change::without(&links[hop.link], hop.rule, hop.direction)]);
        }
    }
}
