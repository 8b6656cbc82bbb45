//! Reads the file of a cluster's node in TOML, as VibeMQ has it, by writing it as a
//! `mosquitto.conf`.
//!
//! ```text
//! [[cluster]]                       listener 7947 0.0.0.0
//! enabled = true                    listener 1883
//! node_id = "node1"                 allow_anonymous true
//! gossip_addr = "0.0.0.0:7946"  --> cluster_node node1
//! peer_addr = "0.0.0.0:7947"        cluster_listener 7946 0.0.0.0
//! seeds = ["node1:7946"]            cluster_seeds node1:7946
//! ```

use core::net::{Ipv4Addr, SocketAddr};

use serde::Deserialize;

use super::error::Mistake;
use super::mosquitto::{DEFAULT_PORT, GOSSIP_PORT};
use super::toml_error;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    cluster: [Node; 1],
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Node {
    #[serde(default = "yes")]
    enabled: bool,
    #[serde(rename = "node_id")]
    id: Option<String>,
    #[serde(default = "gossip_address")]
    gossip_addr: SocketAddr,
    /// Where the other nodes connect.
    peer_addr: Option<SocketAddr>,
    #[serde(default)]
    seeds: Vec<String>,
    secret: Option<String>,
}

fn yes() -> bool {
    true
}

fn gossip_address() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, GOSSIP_PORT).into()
}

/// The same as a `mosquitto.conf`.
///
/// # Errors
/// When it is no TOML, or has other keys.
pub(super) fn as_conf(file: &str, text: &str) -> Result<String, Mistake> {
    let help = "only `[[cluster]]` is read from TOML: write the rest as a mosquitto.conf";
    let [node] =
        toml_error::parse::<File>(file, text).map_err(|error| error.with_help(help))?.cluster;
    let mut lines = vec![format!("listener {DEFAULT_PORT}"), "allow_anonymous true".to_owned()];
    if node.enabled {
        if let Some(address) = node.peer_addr {
            lines.insert(0, format!("listener {} {}", address.port(), address.ip()));
        }
        let listener = format!("{} {}", node.gossip_addr.port(), node.gossip_addr.ip());
        let seeds = Some(node.seeds.join(" ")).filter(|seeds| !seeds.is_empty());
        let options = [
            ("cluster_listener", Some(listener)),
            ("cluster_node", node.id),
            ("cluster_seeds", seeds),
            ("cluster_secret", node.secret),
        ];
        let given = options.into_iter().filter_map(|(name, value)| Some((name, value?)));
        lines.extend(given.map(|(name, value)| format!("{name} {value}")));
    }
    Ok(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::mosquitto::Config;

    #[test]
    fn a_node_in_toml() {
        let text = "[[cluster]]\nenabled = true\nnode_id = \"node1\"\n\
                    gossip_addr = \"0.0.0.0:7946\"\npeer_addr = \"0.0.0.0:7947\"\n\
                    seeds = [\"node1:7946\", \"node2\"]\n";
        let conf = as_conf("node1.toml", text).expect("it can be read");
        let conf = Config::parse("node1.toml", &conf, "host").expect("a correct conf");
        let ports: Vec<_> = conf.listeners.iter().map(|listener| listener.port).collect();
        assert_eq!(ports, [7947, 1883]);
        let discovery = conf.discovery.expect("a node of a cluster");
        let seeds: Vec<_> = discovery.seeds.iter().map(ToString::to_string).collect();
        assert_eq!(
            (discovery.listener.port, seeds.join(" ")),
            (7946, "node1:7946 node2:7946".to_owned())
        );
        assert_eq!(conf.settings.cluster.expect("a node").node, "node1");
    }

    #[test]
    fn what_cannot_be_read() {
        let check = |text: &str, expected: &str| {
            let mistake = as_conf("a.toml", text).expect_err(text).to_string();
            assert!(mistake.contains(expected), "{text}: {mistake}");
        };
        check("[[cluster]]\nnode = \"a\"\n", "unknown field `node`");
        check("[server]\n", "only `[[cluster]]` is read");
        check("[[cluster]]\nseeds = 1\n", "a.toml:2: this must be a list");
    }
}
