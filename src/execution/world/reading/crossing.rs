//! Works out which routes messages can take from broker to broker at the moment of a snapshot. A
//! search along the [`Crossing`]s finds the rules that a route lacks, and a search against them
//! finds where a message can have come from. Peers need no rules. A broker is named by its host.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use twinboard_configuration::conf::advice::new_rule::{BridgeEnds, NewRule};
use twinboard_configuration::system::{HostName, System};
use twinboard_messaging::broker::BridgeSettings;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS, Topic};

use crate::world::snapshot::{BridgeState, CableState, RunState, Snapshot};

/// Prefixes in a loop of bridges can make topics without end, so a search stops after this many.
const MAX_SOURCES: usize = 1_000;

/// One direction of a bridge.
pub struct Crossing<'a> {
    pub from: &'a HostName,
    pub to: &'a HostName,
    pub bridge: &'a BridgeSettings,
    pub direction: Direction,
    /// Whether messages pass now.
    pub works: bool,
}

impl<'a> Crossing<'a> {
    /// The crossings of a system, as if all its bridges worked, sorted by where they lead.
    pub(crate) fn all_of(system: &'a System) -> Vec<Self> {
        let boards: BTreeMap<_, _> =
            system.hosts.iter().map(|host| (host.name.as_str(), &host.name)).collect();
        let mut all = Vec::new();
        for (_, host, broker) in system.brokers() {
            for (ends, bridge) in broker.bridges.iter().zip(&broker.settings.bridges) {
                if let Some(name) = &ends.remote
                    && let Some(remote) = boards.get(name.as_str())
                {
                    all.extend(Self::both(&host.name, remote, bridge, true));
                }
            }
        }
        all.sort_by_key(|crossing| crossing.to);
        all
    }

    /// The two directions of a bridge in the config file of `local`.
    fn both(
        local: &'a HostName,
        remote: &'a HostName,
        bridge: &'a BridgeSettings,
        works: bool,
    ) -> [Self; 2] {
        [
            Self { from: local, to: remote, bridge, direction: Direction::Out, works },
            Self { from: remote, to: local, bridge, direction: Direction::In, works },
        ]
    }

    /// Whether a retained message is retained after the bridge, too.
    pub fn keeps_retain(&self) -> bool {
        self.direction == Direction::In || self.bridge.outgoing_retain
    }

    /// Whether a rule is in effect for this direction. `kept` leaves out rules that do nothing.
    pub fn has_rules(&self) -> bool {
        self.bridge.rules.kept(self.direction).next().is_some()
    }

    /// Whether a rule for this direction has a prefix.
    pub(super) fn renames(&self) -> bool {
        self.bridge.rules.kept(self.direction).any(|(_, rule)| rule.has_prefix())
    }

    /// The name of a topic after the bridge; none if no rule forwards it.
    pub fn forward(&self, topic: &Topic) -> Option<Topic> {
        Some(self.bridge.rules.forward(self.direction, topic)?.1)
    }

    /// Whether the other direction of the same bridge takes back what this one has brought.
    fn echoes(&self) -> bool {
        !self.bridge.try_private && self.bridge.level != ProtocolLevel::V5
    }

    /// The name of a topic before the bridge; none if no rule brings it.
    pub(crate) fn backward(&self, topic: &Topic) -> Option<Topic> {
        let arrives = |source: &Topic| self.forward(source).as_ref() == Some(topic);
        let rules = self.bridge.rules.kept(self.direction).filter(|(_, rule)| rule.has_prefix());
        let renamed = rules.filter_map(|(_, rule)| {
            let local = rule.local_prefix();
            let remote = rule.remote_prefix();
            let (before, after) =
                if self.direction == Direction::In { (remote, local) } else { (local, remote) };
            Topic::parse(&format!("{before}{}", topic.as_str().strip_prefix(after)?)).ok()
        });
        std::iter::once(topic.clone()).chain(renamed).find(arrives)
    }
}

/// Both directions of each bridge between two brokers of a system.
pub struct Crossings<'a> {
    pub(super) snapshot: &'a Snapshot,
    /// Sorted by where they lead.
    pub all: Vec<Crossing<'a>>,
    /// Whether all parts run and are connected, so that no route can be broken.
    pub(super) is_healthy: bool,
}

impl Snapshot {
    /// The crossings of all bridges, each with whether it works at this moment.
    pub fn crossings(&self) -> Crossings<'_> {
        let down = self.brokers().filter(|(_, broker)| broker.run != RunState::Running);
        let down: BTreeSet<_> = down.map(|(host, _)| &host.name).collect();
        let mut all = Vec::new();
        for ((host, view), (.., broker)) in self.brokers().zip(self.system.brokers()) {
            for (view, bridge) in view.bridges.iter().zip(&broker.settings.bridges) {
                let Some(remote) = &view.remote else { continue };
                let local = &host.name;
                // The lab may not know the state of a bridge at a broker that it does not run.
                let is_unknown = broker.is_remote() && view.state == BridgeState::Connecting;
                let works = (is_unknown || matches!(view.state, BridgeState::Connected { .. }))
                    && view.cable == CableState::Whole
                    && !down.contains(local)
                    && !down.contains(remote);
                all.extend(Crossing::both(local, remote, bridge, works));
            }
        }
        all.sort_by_key(|crossing| crossing.to);
        let mut nodes = self.hosts.iter().flat_map(|host| &host.nodes);
        let is_healthy = all.iter().all(|crossing| crossing.works)
            && self.cables.iter().all(|cable| cable.state == CableState::Whole)
            && nodes.all(|node| *node.run() == RunState::Running)
            && self.programs().all(|(_, program)| program.is_online());
        Crossings { snapshot: self, all, is_healthy }
    }
}

/// How a message gets from one broker to another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// Its topic there.
    pub topic: Topic,
    /// The rules that are needed for that, each with the name of its bridge.
    pub missing: Vec<(String, BridgeRule)>,
}

impl<'a> Crossings<'a> {
    /// The bridge of a crossing with its remote broker; none for peers, which need no rules.
    fn ends(&self, crossing: &Crossing<'a>) -> Option<BridgeEnds<'a>> {
        let Crossing { from, to, bridge, direction, .. } = *crossing;
        if bridge.peer {
            return None;
        }
        let board = if direction == Direction::Out { to } else { from };
        let (.., remote) =
            self.snapshot.system.brokers().find(|(_, host, _)| host.name == *board)?;
        let remote = &remote.settings;
        let of_port =
            bridge.addresses.first().and_then(|address| remote.limits_by_port.get(&address.port));
        Some(BridgeEnds {
            bridge,
            remote_limits: Some(of_port.unwrap_or(&remote.limits)),
            service: remote
                .service
                .as_ref()
                .map(|stand_in| (stand_in.service, bridge.remote_clientid.as_str())),
        })
    }

    /// A rule with which the crossing `first` would forward a topic, and the brokers that would
    /// then get the message, each with its topic there. `None` if there is no valid rule, or the
    /// rule would make a loop.
    pub(crate) fn new_rule(
        &self,
        first: &Crossing<'a>,
        topic: &Topic,
        published: Option<QoS>,
    ) -> Option<(NewRule, Vec<(&'a HostName, Topic)>)> {
        let rule = self.ends(first)?.new_rule(first.direction, topic, published)?;
        let mut reached = Vec::new();
        let mut next = vec![(first, rule.topic.clone())];
        while let Some((came_by, name)) = next.pop() {
            let is_back_at_start = came_by.to == first.from && name == *topic;
            if is_back_at_start || reached.len() > MAX_SOURCES {
                return None;
            }
            if reached.contains(&(came_by.to, name.clone())) {
                continue;
            }
            for crossing in self.all.iter().filter(|crossing| crossing.from == came_by.to) {
                let is_way_back = crossing.bridge.name == came_by.bridge.name;
                let is_between_peers = crossing.bridge.peer && came_by.bridge.peer;
                // A peer does not pass on what it has from another peer.
                if is_between_peers || (is_way_back && !crossing.echoes()) {
                    continue;
                }
                if let Some(forwarded) = crossing.forward(&name) {
                    next.push((crossing, forwarded));
                }
            }
            reached.push((came_by.to, name));
        }
        Some((rule, reached))
    }

    /// Whether the rules bring any message from the broker `from` to `topic` at the broker `to`.
    pub fn brings(&self, from: &HostName, to: &HostName, topic: &Topic) -> bool {
        sources(&self.all, Some(to), topic, false).values().any(|brokers| brokers.contains(from))
    }

    /// The route that needs the fewest new rules; none if no bridges join the two brokers.
    pub fn route(&self, from: &HostName, topic: &Topic, to: &HostName) -> Option<Route> {
        // A breadth-first search, in which a step that needs no new rule goes to the front.
        let first = Route { topic: topic.clone(), missing: Vec::new() };
        let mut next = VecDeque::from([(from, first)]);
        let mut seen = BTreeSet::new();
        while let Some((here, route)) = next.pop_front() {
            if here == to {
                return Some(route);
            } else if !seen.insert(here) {
                continue;
            }
            for crossing in self.all.iter().filter(|crossing| crossing.from == here) {
                let mut route = route.clone();
                if let Some(topic) = crossing.forward(&route.topic) {
                    next.push_front((crossing.to, Route { topic, ..route }));
                } else if let Some((NewRule { rule, topic }, _)) =
                    self.new_rule(crossing, &route.topic, None)
                {
                    route.missing.push((crossing.bridge.name.clone(), rule));
                    next.push_back((crossing.to, Route { topic, ..route }));
                }
            }
        }
        None
    }
}

/// Topics, each with the brokers at which it can be published.
pub(in crate::world) type Sources<'a> = BTreeMap<Topic, BTreeSet<&'a HostName>>;

/// Where a message can be published so that it arrives on `topic` at `broker`. The result includes
/// that topic at that broker. With `must_work`, only bridges that pass messages now count.
pub(in crate::world) fn sources<'a>(
    crossings: &[Crossing<'a>],
    broker: Option<&'a HostName>,
    topic: &Topic,
    must_work: bool,
) -> Sources<'a> {
    // A breadth-first search against the direction of the messages. `crossings` is sorted by `to`.
    let mut found = Sources::from([(topic.clone(), broker.into_iter().collect())]);
    let mut next: VecDeque<_> =
        broker.map(|broker| (broker, topic.clone(), false)).into_iter().collect();
    for _ in 0..MAX_SOURCES {
        let Some((host, topic, goes_to_peer)) = next.pop_front() else { break };
        let first = crossings.partition_point(|crossing| crossing.to < host);
        for crossing in crossings[first..].iter().take_while(|crossing| crossing.to == host) {
            // A peer does not pass on what it has from another peer.
            if (crossing.works || !must_work)
                && !(goes_to_peer && crossing.bridge.peer)
                && let Some(topic) = crossing.backward(&topic)
                && found.entry(topic.clone()).or_default().insert(crossing.from)
            {
                next.push_back((crossing.from, topic, crossing.bridge.peer));
            }
        }
    }
    found
}
