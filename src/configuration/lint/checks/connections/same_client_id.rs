//! Finds bridges and programs with the same client id at one broker.

use std::collections::BTreeMap;

use twinboard_messaging::broker::is_loopback;

use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "same-client-id",
    about: "two bridges, or a bridge and a program, with one client id at one broker",
    why: "When a client connects with the client id of another one, the broker closes the older connection \
         [MQTT-3.1.4-2]. Both clients connect again and disconnect each other forever, and messages for one are \
         sent to the other.\n\nA bridge without a `remote_clientid` builds its client id from the name of the \
         machine and its own name. So bridges with the same name in two files on one machine have the same client \
         id. Each container has a name of its own.\n\nServices without a common Compose profile do not \
         run together, unless a bridge of one leads to the other. Any conflict of their bridges is only a note.",
    find,
};

/// A broker of the system, or the address of another one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum BrokerRef {
    Node(usize),
    Address(String),
}

/// A client with an id at a broker.
struct IdOwner<'a> {
    name: String,
    /// The line that sets a bridge's id; none for a program.
    location: Option<(&'a str, usize)>,
}

/// The host whose name begins a bridge's default client id.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Host<'a> {
    /// The id has no host name, or that of the broker's own machine.
    Same,
    /// Each config file may be for another machine.
    OfFile(&'a str),
    /// A container with this `hostname`.
    Named(&'a str),
    /// The container of this broker, whose name Docker chooses.
    Container(usize),
}

fn host<'a>(link: &Link<'a>) -> Host<'a> {
    let container = link.conf.site().and_then(|site| site.container.as_ref());
    if link.lines.options.contains_key("remote_clientid") {
        Host::Same
    } else if let Some(name) = container.and_then(|container| container.hostname.as_ref()) {
        Host::Named(name)
    } else if link.conf.container().is_some() {
        Host::Container(link.local_node)
    } else if link.settings.addresses.first().is_some_and(|address| is_loopback(&address.host)) {
        Host::Same
    } else {
        Host::OfFile(&link.conf.file)
    }
}

fn find(system: &System, found: &mut Findings) {
    for ((_, id, _), owners) in id_owners(system) {
        let Some(first) = owners.first() else { continue };
        for owner in &owners[1..] {
            let Some(at) = owner.location else { continue };
            let place = first.location.map_or_default(|(file, line)| format!(" ({file}:{line})"));
            let what = format!(
                "{} and {}{place} have the same client id `{id}` at one broker: each disconnects \
                 the other",
                owner.name, first.name
            );
            let fix = if first.location == owner.location {
                "give each broker its own copy of this file, with its own `remote_clientid`"
            } else {
                "give each bridge its own `remote_clientid`"
            };
            found.add(Severity::Error, at, what, fix);
        }
    }
}

/// Who uses each client id at each broker. A bridge has an id at both of its brokers.
fn id_owners(system: &System) -> BTreeMap<(BrokerRef, String, Host<'_>), Vec<IdOwner<'_>>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, node) in system.nodes.iter().enumerate() {
        for client in &node.clients {
            let name = format!("program {}", client.id);
            let owner = IdOwner { name, location: None };
            all.entry((BrokerRef::Node(index), client.id.clone(), Host::Same))
                .or_default()
                .push(owner);
        }
    }
    for link in system.links() {
        let name = format!("bridge {}", link.settings.name);
        let local = IdOwner {
            name: format!("{name} (local session)"),
            location: Some(link.at(link.lines.line_or_start("local_clientid"))),
        };
        let id = link.settings.local_clientid.to_string();
        all.entry((BrokerRef::Node(link.local_node), id, Host::Same)).or_default().push(local);
        let address = link.settings.addresses.first();
        let broker = match (link.remote_node, address) {
            (Some(node), _) => BrokerRef::Node(node),
            (None, Some(address)) => BrokerRef::Address(address.to_string()),
            (None, None) => continue,
        };
        let at = Some(link.at(link.lines.line_or_start("remote_clientid")));
        let host = host(&link);
        let id = match host {
            Host::Named(name) => format!("{name}.{}", link.settings.name),
            _ => link.settings.remote_clientid.to_string(),
        };
        all.entry((broker, id, host)).or_default().push(IdOwner { name, location: at });
    }
    all
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::{found, with_clients};

    #[test]
    fn ids() {
        let check = |one: &str, two: &str, expected: &[&str]| {
            let one = format!("listener 1 localhost\nconnection x\ntopic a\n{one}\n");
            let two = format!("listener 2 localhost\nconnection x\ntopic a\n{two}\n");
            let files =
                [("a.conf", one.as_str()), ("b.conf", &two), ("c.conf", "listener 3 localhost\n")];
            let clients = [("c.conf", "card", "sensors/all")];
            assert_eq!(found(&CHECK, &with_clients(&files, &clients)), expected, "{one}\n{two}");
        };
        check("address localhost:3", "address localhost:3\nclientid b", &[]);
        check(
            "address localhost:3",
            "address localhost:3",
            &["b.conf:2 error: bridge x and bridge x (a.conf:2) have the same client id `host.x` \
               at one broker: each disconnects the other"],
        );
        check(
            "address h:3\nclientid b",
            "address h:3\nclientid b",
            &["b.conf:5 error: bridge x and bridge x (a.conf:5) have the same client id `b` \
               at one broker: each disconnects the other"],
        );
        // Another broker, and machines whose names may differ.
        check("address h:3\nclientid b", "address h:4\nclientid b", &[]);
        check("address h:3", "address h:3", &[]);
        check(
            "address localhost:3\nclientid card",
            "address h",
            &["a.conf:5 error: bridge x and program card have the same client id `card` at \
               one broker: each disconnects the other"],
        );
        check(
            "address localhost:2\nclientid local.host.x",
            "address h",
            &["b.conf:2 error: bridge x (local session) and bridge x (a.conf:5) have the \
               same client id `local.host.x` at one broker: each disconnects the other"],
        );
    }
}
