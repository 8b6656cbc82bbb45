//! Who can reach each port, as a table for a terminal.

use crate::conf::reach::COLUMNS;
use crate::lint::Node;
use crate::text::{joined, listed, table, visible};
use std::collections::BTreeMap;

/// A row for each port of these brokers; empty if there is none.
pub(crate) fn text<'a>(brokers: impl Iterator<Item = &'a Node> + Clone) -> String {
    let row = |name: &str, cells: [String; 6]| {
        [name.to_owned()].into_iter().chain(cells).map(visible).collect::<Vec<_>>()
    };
    let mut rows = vec![row("broker", COLUMNS.map(str::to_owned))];
    rows.extend(brokers.clone().flat_map(|node| {
        node.conf.known_reach().into_iter().map(|port| row(&node.name, port.cells()))
    }));
    let restrictions = listed_restrictions(brokers).into_iter().map(visible);
    let lines: String =
        restrictions.chain(table(&rows)).map(|line| format!("  {line}\n")).collect();
    if rows.len() > 1 { format!("Who can connect:\n{lines}") } else { String::new() }
}

/// The same for one broker, in one sentence; none if its ports are not known.
pub(crate) fn sentence(broker: &Node) -> Option<String> {
    let known = broker.conf.known_reach();
    if known.is_empty() {
        return None;
    }
    let ports = known.into_iter().map(|reach| {
        let places = [
            (reach.from_network, "the network"),
            (reach.from_machine && reach.from_containers, "this machine and other containers"),
            (reach.from_machine, "this machine"),
            (reach.from_containers, "other containers"),
        ];
        let place = places
            .into_iter()
            .find(|(can, _)| *can)
            .map_or("its own container", |(_, place)| place);
        let [port, .., login, _] = reach.cells();
        format!("{place} on port {port} ({login})")
    });
    let clauses = [vec![joined(ports, "and")], listed_restrictions([broker].into_iter())];
    Some(format!("Who can connect: {}.", clauses.concat().join("; ")))
}

fn listed_restrictions<'a>(brokers: impl Iterator<Item = &'a Node>) -> Vec<String> {
    const MAX_PORTS: usize = 4;
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for Node { name, conf, .. } in brokers {
        for (words, ports) in conf.restrictions() {
            all.entry(words).or_default().extend(ports.iter().map(|port| format!("{name}:{port}")));
        }
    }
    let each = |ports: &[String]| if ports.len() > 1 { "each of " } else { "" };
    all.into_iter()
        .map(|(words, ports)| format!("{}{} {words}", each(&ports), listed(&ports, MAX_PORTS)))
        .collect()
}
