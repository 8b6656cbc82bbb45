//! The state of a broker that is a node of a cluster. Nodes are [peers](super::peer) that come and
//! go, and get only what their clients want.
//!
//! ```text
//! client ---SUBSCRIBE a---> node 1 ---SUBSCRIBE a---> node 2, node 3
//!        <---SUBACK-------- node 1 <---SUBACK-------- node 2, node 3
//! ```
//!
//! Each node has a bridge to every other one. It subscribes there to the filters of its own
//! clients, and to `$retained/#`: all retained messages. A shared subscription is also one at the
//! other nodes, with an identifier: messages with it are for one member of the group.
//!
//! A persistent session follows its client to another node by a handover: see `cluster_handover.rs`.
//!
//! This module does not know how nodes find each other: [`Input::Node`](crate::broker::Input::Node) names
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::broker::ids::ConnId;
use crate::broker::settings::address::Address;
use crate::broker::settings::{BridgeSettings, Cluster, Restart, Settings};
use crate::broker::storage::durable::{Digest, SessionKind, StoredState};
use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{
    BridgeRule, ClientId, Direction, Filter, Message, Packet, Properties, Property, QoS, Topic,
};

/// All retained messages, as a filter of nodes.
const RETAINED: &str = "$retained/#";
/// A node publishes here that a client has connected: the time in microseconds, and the client id.
pub(super) const CONNECTED: &str = "$cluster/connected";
/// The user property of such a notice if the client has asked to continue its session.
pub(super) const WANTED_SESSION: Property = Property::UserProperty("twinboard-resumes", "true");

/// With more filters than this, a node subscribes to everything.
const MAX_FILTERS: usize = 1_000;
/// How long a node queues messages for another node that is away.
pub(super) const KEEP_SESSION_S: u32 = 3600;

/// The name of the bridge by which `node` gets messages from the node `to`. It is also the bridge's
/// client id there.
pub(super) fn bridge_name(node: &str, to: &str) -> String {
    format!("{node}_from_{to}")
}

impl Cluster {
    /// Whether the password of another node is right.
    pub(in crate::broker) fn has_secret(&self, connect: &Connect) -> bool {
        connect.password.is_some() && crate::broker::access::knows_secret(connect, &self.secret)
    }

    /// The bridge of this node to another one.
    pub fn bridge_to(&self, node: &str, address: Address) -> BridgeSettings {
        let name = bridge_name(&self.node, node);
        let everything = BridgeRule::new("#", Direction::In, QoS::ExactlyOnce, "", "");
        BridgeSettings {
            addresses: vec![address],
            rules: everything.into_iter().collect(),
            remote_clientid: ClientId::new(&name),
            local_clientid: ClientId::new(&format!("local.{name}")),
            remote_username: Some(self.node.clone()),
            remote_password: Some(self.secret.clone()),
            keepalive_interval: Duration::from_secs(10),
            restart: Restart {
                base: Duration::from_secs(1),
                cap: Duration::from_secs(5),
                stable: Duration::from_secs(10),
            },
            level: ProtocolLevel::V5,
            notifications: false,
            peer: true,
            ..BridgeSettings::new(&name, "")
        }
    }

    /// The nodes that an earlier run of this broker had sessions with.
    fn known_nodes(&self, stored: &StoredState) -> Vec<String> {
        let prefix = format!("local.{}", bridge_name(&self.node, ""));
        let bridges =
            stored.sessions.iter().filter(|(_, session)| session.kind == SessionKind::Bridge);
        bridges
            .filter_map(|(client, _)| Some(client.as_str().strip_prefix(&prefix)?.to_owned()))
            .collect()
    }
}

/// What the clients of this node subscribe to, and so what the node asks the other nodes for. With
/// very many filters it asks for `#` instead, and for the shared subscriptions.
#[derive(Debug, Clone)]
pub struct Interest {
    /// The number of subscribers of each filter.
    pub(super) subscribers: BTreeMap<Filter, usize>,
    /// The number of filters that are not shared subscriptions.
    unshared_count: usize,
    /// Whether the other nodes are asked for everything.
    wants_all: bool,
    /// The filter `#`.
    all: Filter,
    /// The parsed filter `RETAINED`.
    pub(super) retained: Filter,
    /// The parsed filter `CONNECTED`.
    pub(super) connected: Filter,
}

/// The clients of a node that has just started. They would miss messages of nodes that it has not
/// joined yet, so they wait.
#[derive(Debug, Clone)]
pub struct Joining {
    /// The packets of each client.
    pub(super) held: BTreeMap<ConnId, Vec<Packet>>,
    /// When they are handled at the latest.
    pub(super) until: Duration,
    /// From when all other nodes count as found; `None` until the first one is found.
    pub(super) known_at: Option<Duration>,
}

/// What must change in this node's subscriptions at all other nodes.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) subscribe: Vec<Filter>,
    pub(super) unsubscribe: Vec<Filter>,
}

impl Default for Interest {
    fn default() -> Self {
        let filter = |text| Filter::parse(text).expect("a valid filter");
        Self {
            subscribers: BTreeMap::new(),
            unshared_count: 0,
            wants_all: false,
            all: filter("#"),
            retained: filter(RETAINED),
            connected: filter(CONNECTED),
        }
    }
}

impl Interest {
    /// Counts a new subscriber of a filter.
    pub(super) fn add(&mut self, filter: &Filter) -> Changes {
        let count = self.subscribers.entry(filter.clone()).or_default();
        *count += 1;
        if *count > 1 {
            return Changes::default();
        }
        if filter.group().is_none() {
            self.unshared_count += 1;
            if self.wants_all {
                return Changes::default();
            }
            if self.unshared_count > MAX_FILTERS {
                self.wants_all = true;
                let others =
                    self.unshared_filters().filter(|other| **other != self.all && *other != filter);
                return Changes {
                    subscribe: vec![self.all.clone()],
                    unsubscribe: others.cloned().collect(),
                };
            }
        }
        Changes { subscribe: vec![filter.clone()], unsubscribe: Vec::new() }
    }

    /// Subtracts `count` subscribers of a filter.
    pub(super) fn remove(&mut self, filter: &Filter, count: usize) -> Changes {
        let Some(subscribers) = self.subscribers.get_mut(filter) else { return Changes::default() };
        *subscribers = subscribers.saturating_sub(count);
        if *subscribers > 0 {
            return Changes::default();
        }
        self.subscribers.remove(filter);
        if filter.group().is_none() {
            self.unshared_count -= 1;
            if self.wants_all {
                // The way back is at half the limit, so that one client cannot cause many switches.
                if self.unshared_count > MAX_FILTERS / 2 {
                    return Changes::default();
                }
                self.wants_all = false;
                let is_wanted = self.subscribers.contains_key(&self.all);
                let stale = if is_wanted { Vec::new() } else { vec![self.all.clone()] };
                return Changes {
                    subscribe: self.unshared_filters().cloned().collect(),
                    unsubscribe: stale,
                };
            }
        }
        Changes { subscribe: Vec::new(), unsubscribe: vec![filter.clone()] }
    }

    /// The filters that are not shared subscriptions.
    pub(super) fn unshared_filters(&self) -> impl Iterator<Item = &Filter> {
        self.subscribers.keys().filter(|filter| filter.group().is_none())
    }

    /// All that this node subscribes to at another one.
    pub(super) fn wanted(&self) -> Vec<Filter> {
        let filters = self.subscribers.keys();
        let mut wanted: Vec<_> =
            filters.filter(|filter| !self.wants_all || filter.group().is_some()).cloned().collect();
        if self.wants_all {
            wanted.push(self.all.clone());
        }
        wanted.extend([self.retained.clone(), self.connected.clone()]);
        wanted
    }
}

/// Whether this is the filter with which a node subscribes to the notices that clients have connected.
pub(in crate::broker) fn is_for_notices(filter: &Filter) -> bool {
    filter.as_str() == CONNECTED
}

/// Whether a filter is not repeated at the other nodes, because its topics begin with `$`.
pub(super) fn stays_at_its_node(filter: &Filter) -> bool {
    filter.levels().next().is_some_and(|first| first.starts_with('$'))
}

/// The identifier of a shared subscription that one node has
/// [made for another](super::cluster_presubscribe). Both can compute it, and it is above those that
/// a node chooses itself.
pub(super) fn presubscribed_identifier(filter: &Filter) -> u32 {
    const FIRST: u32 = 1 << 27;
    let Digest(digest) = Digest::of_lines([filter.as_str().to_owned()]);
    FIRST + u32::try_from(digest % u64::from(FIRST)).expect("the remainder is below `FIRST`")
}

/// Tells whether another node may have subscribed in this one's name (`cluster_presubscribe.rs`).
/// That matters to a node that has started with sessions of clients.
#[derive(Debug, Clone, Default)]
pub struct Presubscriptions {
    has_restored_clients: bool,
    /// The bridges whose nodes have left. What such a node still has is an old session.
    pub(super) left: BTreeSet<usize>,
}

impl Presubscriptions {
    pub(in crate::broker) fn new(stored: &StoredState) -> Self {
        let mut sessions = stored.sessions.values();
        let has_restored_clients = sessions.any(|session| session.kind == SessionKind::Client);
        Self { has_restored_clients, left: BTreeSet::new() }
    }

    pub(super) fn are_possible(&self, bridge: usize) -> bool {
        self.has_restored_clients && !self.left.contains(&bridge)
    }
}

/// The notice that a client has connected.
pub(super) fn connected(client: &ClientId, at: Duration, wanted_session: bool) -> Message {
    let topic = Topic::parse(CONNECTED).expect("a valid topic");
    // With QoS 0 none waits for a node that is away: it gets those of all clients when it is back.
    let mut notice =
        Message::new(topic, format!("{} {client}", at.as_micros()), QoS::AtMostOnce, false);
    if wanted_session {
        notice.properties = Properties::of(&[WANTED_SESSION]);
    }
    notice
}

/// Turns a node's filter `$retained/REST` into the ordinary filter `REST`; `None` for any other
/// filter.
pub fn all_retained(filter: &Filter) -> Option<Filter> {
    let rest = filter.as_str().strip_prefix(RETAINED.trim_end_matches('#'))?;
    Filter::parse(rest).ok()
}

/// The settings with a bridge to each node that the stored state knows. It connects when the node
/// is found.
pub(in crate::broker) fn with_known_nodes(
    mut settings: Settings,
    stored: &StoredState,
) -> Settings {
    let Some(cluster) = &settings.cluster else { return settings };
    for node in cluster.known_nodes(stored) {
        let bridge = cluster.bridge_to(&node, Address { host: node.clone(), port: 1883 });
        if !settings.bridges.iter().any(|existing| existing.name == bridge.name) {
            settings.bridges.push(bridge);
        }
    }
    settings
}
