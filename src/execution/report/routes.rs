//! Formats a [`Route`] for a terminal: the linter's answer to "where does a message on this topic
//! go?"

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::lint::{Arrival, Route};
use twinboard_messaging::text::visible;

/// More bridges without a rule for the message are only counted.
const MAX_OTHERS: usize = 3;
/// Of a message that loops, at most this many arrivals are listed.
const MAX_IN_A_LOOP: usize = 12;

/// One paragraph for each broker where the message may be published.
pub fn text(routes: &[Route]) -> String {
    let mut lines = Vec::new();
    for route in routes {
        let Route { broker, topic, qos, .. } = route;
        lines.push(format!("`{topic}`, published at {broker} with {qos}:"));
        add_receivers(&mut lines, route);
        if !route.loops {
            add_duplicates(&mut lines, &route.arrivals);
        }
        add_ends(&mut lines, route);
        if route.loops {
            lines.push("  It comes back to a broker again and again: this is a loop.".to_owned());
        }
    }
    let lines: Vec<_> = lines.iter().map(visible).collect();
    let counted = lines.chunk_by(|line, next| line == next).map(|equal| match equal.len() {
        1 => format!("{}\n", equal[0]),
        count => format!("{}, {count} times\n", equal[0]),
    });
    counted.collect()
}

/// Lists the brokers and the clients that get the message.
fn add_receivers(lines: &mut Vec<String>, route: &Route) {
    let arrivals = route.arrivals.iter().map(|Arrival { broker, topic, qos, rule, file, line }| {
        format!("  {broker} gets `{topic}` with {qos} by {file}:{line} (`{rule}`)")
    });
    // In a loop, the same copy comes any number of times.
    let mut seen = BTreeSet::new();
    let mut arrivals = arrivals.filter(|line| seen.insert(line.clone()));
    lines.extend(arrivals.by_ref().take(if route.loops { MAX_IN_A_LOOP } else { usize::MAX }));
    let more = arrivals.count();
    if more > 0 {
        lines.push(format!("  … and {more} more"));
    }
    for reader in &route.clients {
        lines.push(format!(
            "  client {} at {} gets `{}` with {}",
            reader.client, reader.broker, reader.topic, reader.qos
        ));
    }
    if route.arrivals.is_empty() && route.clients.is_empty() {
        lines.push("  no other broker receives it, and no client that `check` knows".to_owned());
    }
}

fn add_duplicates(lines: &mut Vec<String>, arrivals: &[Arrival]) {
    let mut copies = BTreeMap::<_, usize>::new();
    for arrival in arrivals {
        *copies.entry((&arrival.broker, &arrival.topic)).or_default() += 1;
    }
    for ((broker, topic), count) in copies.into_iter().filter(|(_, count)| *count > 1) {
        lines.push(format!("  So {broker} gets `{topic}` {count} times."));
    }
}

fn add_ends(lines: &mut Vec<String>, route: &Route) {
    // In a large system, most bridges are for other topics.
    let unrelated = route.ends.iter().filter(|end| end.is_for_other_topics).count();
    let hides_unrelated = unrelated > MAX_OTHERS;
    for end in &route.ends {
        if hides_unrelated && end.is_for_other_topics {
            continue;
        }
        let place = if end.bridge.is_empty() {
            format!("at {}", end.broker)
        } else {
            format!("bridge `{}` does not forward it from {}", end.bridge, end.broker)
        };
        lines.push(format!("  {place}: {}", end.why));
        if let Some(fix) = &end.fix {
            lines.push(format!("      fix: {fix}"));
        }
    }
    if hides_unrelated {
        lines.push(format!(
            "  {unrelated} more bridges have no matching rule in this direction; `--format json` \
             lists them"
        ));
    }
}
