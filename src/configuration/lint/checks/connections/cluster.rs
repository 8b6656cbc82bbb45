//! Finds nodes of a cluster that cannot join each other, and a standby that cannot join its primary.

use twinboard_messaging::broker::Address;

use crate::conf::mosquitto::{Config, standby};
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "cluster",
    about: "nodes of a cluster with one name or different secrets, or a standby that does not fit",
    why: "A node connects to the others with its name as the client id. Two nodes with the same \
          name disconnect each other forever. Nodes with different secrets ignore each other, so \
          each one is a cluster of its own. A primary and its standby must name each other.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    find_standbys(system, found);
    let nodes: Vec<_> = system
        .nodes
        .iter()
        .filter_map(|node| Some((&node.conf, node.conf.settings.cluster.as_ref()?)))
        .collect();
    for (at, (conf, cluster)) in nodes.iter().enumerate() {
        let mut add = |option, what: String, fix| {
            found.add(Severity::Error, position(conf, option), what, fix);
        };
        let others = &nodes[..at];
        if let Some((other, _)) = others.iter().find(|(_, other)| other.node == cluster.node) {
            let what =
                format!("the cluster node in {} has the same name: {}", other.file, cluster.node);
            add("cluster_node", what, "give each node its own `cluster_node`");
        }
        if let Some((other, _)) = others.first().filter(|(_, other)| other.secret != cluster.secret)
        {
            let what = format!(
                "the cluster node in {} has a different `cluster_secret`, so the two nodes ignore \
                 each other",
                other.file
            );
            add("cluster_secret", what, "write the same `cluster_secret` in all files");
        }
    }
}

/// Compares the pairs in a folder of config files. Those of a scenario are compared when it is built.
fn find_standbys(system: &System, found: &mut Findings) {
    let lead =
        |conf: &Config, address: &Address| Some(conf.site()?.leads.get(address)?.broker()?.0);
    let mut reported = Vec::new();
    for (index, node) in system.nodes.iter().enumerate() {
        let Some(own) = &node.conf.settings.standby else { continue };
        let Some(other) = lead(&node.conf, &own.other) else { continue };
        if other == index || reported.contains(&other) {
            continue;
        }
        let partner = &system.nodes[other];
        let conf = &partner.conf;
        // An unknown host may be this broker's machine.
        let leads_back = |address: &Address| match lead(conf, address) {
            Some(broker) => broker == index,
            None => !address.is_loopback() && node.conf.listens_on(address.port),
        };
        let back = conf.settings.standby.as_ref();
        if let Some(mistake) = standby::misfit((&node.name, own), (&partner.name, back), leads_back)
        {
            let line = standby::ROLES.iter().find_map(|option| conf.lines.options.get(option));
            let at = line.map_or(conf.beginning(), |line| conf.at(*line));
            found.add(Severity::Error, at, mistake.message, mistake.help.unwrap_or_default());
            reported.push(index);
        }
    }
}

/// The line of this option, or else of the first one that makes the broker a node.
fn position<'a>(conf: &'a Config, option: &str) -> (&'a str, usize) {
    let options = [option, "cluster_node", "cluster_secret", "cluster_seeds", "cluster_listener"];
    let line = options.iter().find_map(|option| conf.lines.options.get(option));
    conf.at(line.copied().unwrap_or(1))
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::{found, with_clients};

    #[test]
    fn names_and_secrets() {
        let check = |a_conf: &str, b_conf: &str, expected: &[&str]| {
            let files = [("a.conf", a_conf), ("b.conf", b_conf)];
            assert_eq!(found(&CHECK, &with_clients(&files, &[])), expected, "{a_conf}\n{b_conf}");
        };
        let a_conf = "cluster_node a\ncluster_secret s\n";
        check(a_conf, "cluster_node b\ncluster_secret s\n", &[]);
        check(a_conf, "listener 1\n", &[]);
        check(
            a_conf,
            "cluster_secret s\ncluster_node a\n",
            &["b.conf:2 error: the cluster node in a.conf has the same name: a"],
        );
        check(
            a_conf,
            "cluster_node b\n",
            &["b.conf:1 error: the cluster node in a.conf has a different \
             `cluster_secret`, so the two nodes ignore each other"],
        );
    }
}
