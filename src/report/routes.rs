//! Where a message goes, as text.

use std::collections::{BTreeMap, BTreeSet};

use crate::lint::Route;
use crate::text::visible;

/// More bridges without a rule for the message are only counted.
const MAX_OTHERS: usize = 3;
/// The same for the arrivals of a message that loops.
const MAX_IN_A_LOOP: usize = 12;

/// One paragraph for each broker where the message may be published.
pub fn text(routes: &[Route]) -> String {
    let mut lines = Vec::new();
    for Route { broker, topic, qos, arrivals, clients, ends, loops } in routes {
        lines.push(format!("`{topic}`, published at {broker} with {qos}:"));
        // In a loop, the same copy comes any number of times.
        let mut seen = BTreeSet::new();
        let gets = arrivals.iter().map(|one| {
            format!(
                "  {} gets `{}` with {} by {}:{} (`{}`)",
                one.broker, one.topic, one.qos, one.file, one.line, one.rule
            )
        });
        let mut gets = gets.filter(|line| seen.insert(line.clone()));
        lines.extend(gets.by_ref().take(if *loops { MAX_IN_A_LOOP } else { usize::MAX }));
        lines.extend(
            Some(gets.count()).filter(|more| *more > 0).map(|more| format!("  … and {more} more")),
        );
        for one in clients {
            let (broker, client) = (&one.broker, &one.client);
            lines.push(format!(
                "  client {client} at {broker} gets `{}` with {}",
                one.topic, one.qos
            ));
        }
        let mut copies = BTreeMap::<_, usize>::new();
        for one in arrivals.iter().filter(|_| !loops) {
            *copies.entry((&one.broker, &one.topic)).or_default() += 1;
        }
        for ((broker, topic), count) in copies.into_iter().filter(|(_, count)| *count > 1) {
            lines.push(format!("  So {broker} gets `{topic}` {count} times."));
        }
        if arrivals.is_empty() && clients.is_empty() {
            lines
                .push("  no other broker receives it, and no client that `check` knows".to_owned());
        }
        // In a large system, most bridges are for other topics.
        let others = Some(ends.iter().filter(|end| end.is_for_other_topics).count())
            .filter(|count| *count > MAX_OTHERS);
        for end in ends.iter().filter(|end| others.is_none() || !end.is_for_other_topics) {
            let (broker, bridge) = (&end.broker, &end.bridge);
            let place = if bridge.is_empty() {
                format!("at {broker}")
            } else {
                format!("bridge `{bridge}` does not forward it from {broker}")
            };
            lines.push(format!("  {place}: {}", end.why));
            lines.extend(end.fix.iter().map(|fix| format!("      fix: {fix}")));
        }
        if let Some(count) = others {
            lines.push(format!(
                "  {count} more bridges have no matching rule in this direction; `--format json` lists them"
            ));
        }
        if *loops {
            lines.push("  It comes back to a broker again and again: this is a loop.".to_owned());
        }
    }
    let lines: Vec<_> = lines.iter().map(visible).collect();
    let counted = lines.chunk_by(|one, other| one == other).map(|equal| match equal.len() {
        1 => format!("{}\n", equal[0]),
        count => format!("{}, {count} times\n", equal[0]),
    });
    counted.collect()
}
