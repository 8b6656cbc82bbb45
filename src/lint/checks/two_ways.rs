//! Finds messages that reach a broker over two bridges.

use std::collections::{BTreeMap, BTreeSet};

use crate::lint::cure::Change;

use crate::lint::{Check, Findings, Severity, System};

pub(super) static CHECK: Check = Check {
    id: "two-ways",
    about: "two bridges that bring the same message to a broker",
    why: "A broker cannot see that two bridges bring the same message, so its subscribers get it twice, also \
          with QoS 2. One bridge carries both directions: the other broker needs none of its own.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let mut seen = BTreeSet::new();
    for walk in walks.all.iter().filter(|walk| walk.loops.is_empty()) {
        let mut arrived = BTreeMap::new();
        // An echo has its own finding.
        for hop in walk
            .arrivals()
            .filter(|hop| walk.before(hop).is_none_or(|before| before.link != hop.link))
        {
            let first = *arrived.entry((hop.to, &hop.topic)).or_insert(hop);
            let [first, second] = if first.link < hop.link { [first, hop] } else { [hop, first] };
            if first.link == second.link || !seen.insert((second.link, second.rule)) {
                continue;
            }
            let ((file, line), names) = (links[first.link].rule_at(first.rule), &walks.names);
            let what = format!(
                "`{}` of {} arrives twice at {}: by this rule, and by {file}:{line}",
                walk.topic, names[walk.site], names[hop.to]
            );
            found.add(
                Severity::Warning,
                links[second.link].rule_at(second.rule),
                what,
                "let only one of the two rules take this topic",
            );
            for own in [second, first] {
                found.propose([Change::without(&links[own.link], own.rule, own.direction)]);
            }
        }
    }
}
