//! Parses the config options of a broker that is a node of a [cluster](twinboard_messaging::broker::cluster).
//! Mosquitto does not know these options.
//!
//! ```text
//! cluster_node NAME                this broker's name in the cluster; default: that of the machine
//! cluster_secret TEXT              the same at all nodes
//! cluster_seeds HOST[:PORT] …      nodes to ask first: they know the others
//! cluster_listener PORT [ADDRESS]  where nodes find each other, over UDP; default: 7946
//! cluster_share_sessions BOOL      whether sessions follow their clients; default: true
//! ```
//!
//! The other nodes connect to the first `listener` of the file, whose address is also the default
//! for `cluster_listener`.

use twinboard_messaging::broker::{Address, Cluster};

use super::line::Line;
use super::listener::port_and_address;
use super::reader::{ConfReader, not_for_mosquitto};
use super::{Listener, address};
use crate::conf::error::Mistake;

/// The port on which nodes find each other.
pub const GOSSIP_PORT: u16 = 7946;

pub(super) const ADD_SECRET: &str = "add the same `cluster_secret TEXT` at all nodes; in a TOML file, \
                                     that is `secret = \"TEXT\"` in `[[cluster]]`";

/// How the nodes of a cluster find each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Discovery {
    /// A UDP port.
    pub listener: Listener,
    pub seeds: Vec<Address>,
}

/// The cluster options that have been read so far.
#[derive(Default)]
pub(super) struct ClusterOptions<'a> {
    node: Option<String>,
    secret: Option<String>,
    shares_sessions: Option<bool>,
    seeds: Vec<Address>,
    listener: Option<Listener>,
    /// The first line with a cluster option. Mistakes of the cluster as a whole point to it.
    first: Option<Line<'a>>,
}

/// Reads the line if it has one of this module's options, and returns whether it does.
pub(super) fn read<'a>(reader: &mut ConfReader<'a>, line: &Line<'a>) -> Result<bool, Mistake> {
    let options = &mut reader.cluster;
    match line.option {
        "cluster_node" => {
            let name = line.value;
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
            if !name.chars().all(is_plain) {
                let what = format!("`{name}` is not a valid node name");
                return Err(Mistake::new(what).with_help("use letters, digits, `-` and `.`"));
            }
            options.node = Some(name.to_owned());
        }
        "cluster_secret" => options.secret = Some(line.value.to_owned()),
        "cluster_share_sessions" => options.shares_sessions = Some(line.flag()),
        "cluster_seeds" => {
            for seed in line.words() {
                if seed.contains(',') {
                    let what = format!("`{seed}` is not a valid address");
                    return Err(Mistake::new(what).with_help("write spaces between the addresses"));
                }
                options.seeds.push(address::parse_with(seed, GOSSIP_PORT)?);
            }
        }
        "cluster_listener" => {
            let (port, bind_address) = port_and_address(line)?;
            options.listener = Some(Listener::new(port, bind_address, line.number));
        }
        _ => return Ok(false),
    }
    options.first.get_or_insert(*line);
    Ok(true)
}

/// Checks that the collected options fit together, and moves them into the configuration.
pub(super) fn finish(reader: &mut ConfReader<'_>) {
    let options = std::mem::take(&mut reader.cluster);
    let Some(line) = options.first else { return };
    if reader.for_mosquitto {
        return reader.add_mistake(&line, not_for_mosquitto(line.option));
    }
    if reader.config.settings.standby.is_some() {
        let what = "a node of a cluster has no standby: the other nodes serve its clients";
        let help = "remove either the `cluster` or the `standby` options";
        reader.add_mistake(&line, Mistake::new(what).with_help(help));
    }
    let access = &reader.config.settings.access.common;
    let is_restricted = !access.allow_anonymous || access.acl.is_some();
    if options.secret.is_none() && is_restricted {
        let what = "this node refuses the other nodes: without a `cluster_secret`, they count as \
                    ordinary clients";
        reader.add_mistake(&line, Mistake::new(what).with_help(ADD_SECRET));
    }
    let mut listener = options.listener.unwrap_or(Listener::new(GOSSIP_PORT, None, line.number));
    if listener.bind_address.is_none() {
        listener.bind_address = match reader.config.listeners.first() {
            Some(first) => first.bind_address.clone(),
            None => Some("localhost".to_owned()),
        };
    }
    reader.config.discovery = Some(Discovery { listener, seeds: options.seeds });
    reader.config.settings.cluster = Some(Cluster {
        shares_sessions: options.shares_sessions.unwrap_or(true),
        node: options.node.unwrap_or_else(|| reader.host.to_owned()),
        secret: options.secret.unwrap_or_default(),
    });
}
