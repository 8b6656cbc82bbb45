//! Finds missing bridges between peers. Each peer needs a bridge with `peer true` to every other
//! one.

use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "one-way-peer",
    about: "a bridge to a peer that has no bridge back",
    why: "A bridge with `peer true` only subscribes: it brings the messages of the other broker here. \
          What clients publish here reaches the other broker only over a bridge of its own. Among \
          three brokers and more, each needs a bridge to every other one, because a peer passes on \
          nothing that came from a peer.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let peers: Vec<_> = system.links().filter(|link| link.settings.peer).collect();
    let connected = |from: usize, to: usize| {
        peers.iter().any(|link| link.local_node == from && link.remote_node == Some(to))
    };
    let name = |node: usize| &system.nodes[node].name;
    for link in &peers {
        let here = link.local_node;
        let Some(there) = link.remote_node else { continue };
        let at = link.at(link.lines.line_or_start("peer"));
        if !connected(there, here) {
            let what = format!(
                "the peer {} has no bridge to this broker, so it gets no messages from this broker",
                name(there)
            );
            let fix =
                format!("add a bridge with `peer true` to the config file of {}", name(there));
            found.add(Severity::Error, at, what, fix);
        }
        // A peer of a peer must be a peer.
        let missing = (0..system.nodes.len())
            .find(|other| *other != here && connected(there, *other) && !connected(here, *other));
        if let Some(other) = missing {
            let what =
                format!("{} is a peer of {}, but not of this broker", name(other), name(there));
            let fix = format!(
                "add a bridge with `peer true` from this broker to {}, and another one in the \
                 opposite direction",
                name(other)
            );
            found.add(Severity::Error, at, what, fix);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::{found, system};

    /// Brokers a, b and c on ports 1, 2 and 3, and the ports to which each has a bridge.
    fn check(bridges: [&[u16]; 3], expected: &[&str]) {
        let conf = |port: usize, to: &[u16]| {
            let bridge = |to: &u16| {
                format!(
                    "connection {port}_{to}\naddress localhost:{to}\npeer true\ntopic # in 2\n\
                     remote_clientid {port}_{to}\n"
                )
            };
            format!("listener {port}\n{}", to.iter().map(bridge).collect::<String>())
        };
        let confs = [1, 2, 3].map(|port| conf(port, bridges[port - 1]));
        let files = [("a.conf", &*confs[0]), ("b.conf", &*confs[1]), ("c.conf", &*confs[2])];
        let all = crate::lint::check(&system(&files));
        assert!(all.iter().all(|finding| finding.id != "loop"), "{all:#?}");
        assert_eq!(found(&CHECK, &system(&files)), expected);
    }

    #[test]
    fn each_peer_needs_a_bridge_to_every_other() {
        check([&[2, 3], &[1, 3], &[1, 2]], &[]);
        check([&[2], &[1], &[]], &[]);
        let back = "a.conf:4 error: the peer b has no bridge to this broker, so it gets no messages from this broker";
        check([&[2], &[], &[]], &[back]);
        check(
            [&[2], &[1, 3], &[2]],
            &[
                "a.conf:4 error: c is a peer of b, but not of this broker",
                "c.conf:4 error: a is a peer of b, but not of this broker",
            ],
        );
    }
}
