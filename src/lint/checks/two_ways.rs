//! Finds messages that reach a broker over two bridges.

use std::collections::{BTreeMap, BTreeSet};

use crate::lint::fix::Change;

use crate::lint::{Check, Findings, Severity, System};

pub(super) static CHECK: Check = Check {
    id: "two-ways",
    about: "two bridges that bring the same message to a broker",
    why: "A broker cannot see that two bridges bring the same message, so its subscribers receive it twice, also \
          with QoS 2. One bridge can forward in both directions, so the other broker does not need a bridge of its own.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let (mut seen, mut pairs) = (BTreeSet::new(), Vec::new());
    for walk in walks.all.iter().filter(|walk| walk.loops.is_empty()) {
        let mut arrived = BTreeMap::new();
        // An echo has its own finding.
        for hop in walk
            .arrivals()
            .filter(|hop| walk.before(hop).is_none_or(|before| before.link != hop.link))
        {
            let first = *arrived.entry((hop.to, &hop.topic)).or_insert(hop);
            let [first, second] = if first.link < hop.link { [first, hop] } else { [hop, first] };
            if first.link != second.link && seen.insert((second.link, second.rule)) {
                pairs.push((walk, first, second));
            }
        }
    }
    let mut needless = BTreeSet::new();
    for (walk, first, second) in pairs {
        let (link, names) = (&links[second.link], &walks.names);
        // Mosquitto does not start if each rule of a bridge is removed by itself.
        let count = link.settings.rules.iter().count();
        let is_whole = count > 1 && (0..count).all(|rule| seen.contains(&(link.number, rule)));
        if is_whole && !needless.insert(link.number) {
            continue;
        }
        let (file, number) = links[first.link].rule_at(first.rule);
        let more = if is_whole { "; the same applies to each rule of this bridge" } else { "" };
        let what = format!(
            "a message on a topic such as `{}`, published at `{}`, arrives twice at `{}`: through this rule, and \
             through the rule in {file}:{number}{more}",
            walk.topic, names[walk.site], names[second.to]
        );
        let fix = "change the rules so that only one of them matches this topic";
        found.add(Severity::Warning, link.rule_at(second.rule), what, fix);
        if is_whole {
            found.propose([Change::RemoveBridge(link.number)]);
        }
        for own in [second, first] {
            found.propose([Change::without(&links[own.link], own.rule, own.direction)]);
        }
    }
}
