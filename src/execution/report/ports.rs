//! Formats the part "Who can connect" of `twinboard check`: from where each port of a broker can be
//! reached, and which login it demands. `conf/reach.rs` has worked that out.

use std::collections::BTreeMap;

use twinboard_configuration::conf::reach::COLUMNS;
use twinboard_configuration::lint::Node;
use twinboard_messaging::text::{joined, listed, table, visible};

/// A row for each port of these brokers; empty if there is none. A single config file gets a
/// [`sentence`], unless nobody reaches one of its ports. `is_reported` says that a line has the warning
/// `open-listener`: if all ports have it, only the further restrictions are news.
pub fn text<'a>(
    brokers: impl Iterator<Item = &'a Node> + Clone,
    is_reported: impl Fn((&str, usize)) -> bool,
) -> String {
    let restrictions = listed_restrictions(brokers.clone());
    let are_all_reported = brokers.clone().all(|Node { conf, .. }| {
        conf.known_reach().iter().all(|port| is_reported(conf.at(port.listener.line)))
    });
    if are_all_reported {
        return restrictions
            .iter()
            .map(|words| visible(format!("Who can connect: {words}.")) + "\n")
            .collect();
    }
    if let [broker] = brokers.clone().collect::<Vec<_>>()[..]
        && broker.conf.files().all(|file| file == broker.conf.file)
        && broker.conf.known_reach().iter().all(|port| port.from_machine || port.from_containers)
    {
        return sentence(broker).map_or_default(|line| visible(line) + "\n");
    }
    let row = |name: &str, cells: [String; 6]| {
        [name.to_owned()].into_iter().chain(cells).map(visible).collect::<Vec<_>>()
    };
    let mut rows = vec![row("broker", COLUMNS.map(str::to_owned))];
    rows.extend(brokers.flat_map(|node| {
        node.conf.known_reach().into_iter().map(|port| row(&node.name, port.cells()))
    }));
    let restrictions = restrictions.into_iter().map(visible);
    let lines: String =
        restrictions.chain(table(&rows)).map(|line| format!("  {line}\n")).collect();
    format!("Who can connect:\n{lines}")
}

/// Who can connect to one broker, in one sentence; none if its ports are not known.
pub fn sentence(broker: &Node) -> Option<String> {
    let reaches = broker.conf.known_reach();
    if reaches.is_empty() {
        return None;
    }
    let ports = reaches.into_iter().map(|reach| {
        let place = match (reach.from_machine, reach.from_containers) {
            _ if reach.from_network => "the network",
            (true, true) => "this machine and other containers",
            (true, false) => "this machine",
            (false, true) => "other containers",
            (false, false) => "its own container",
        };
        let [port, .., login, _] = reach.cells();
        let bound = if reach.may_be_open() { "at least " } else { "" };
        ((format!("{bound}{place}"), login), port)
    });
    let ports: Vec<_> = ports.collect();
    let ports = ports.chunk_by(|one, next| one.0 == next.0).map(|alike| {
        let (place, login) = &alike[0].0;
        format!("{place} on port {} ({login})", joined(alike.iter().map(|(_, port)| port), "or"))
    });
    let clauses = [vec![joined(ports, "and")], listed_restrictions([broker].into_iter())];
    Some(format!("Who can connect: {}.", clauses.concat().join("; ")))
}

/// A clause for each further restriction on clients, with the ports that have it.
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
