//! Works out which routes messages can take from broker to broker at the moment of a snapshot. A
//! [`Crossing`] is one direction of one bridge. From these follows which rule a route lacks, and
//! which of the states that programs show may be old because a route is broken.
//!
//! A rule is a `topic` line of a bridge. Peers are brokers that all connect to each other, and need
//! no rules. A board is a computer with a broker and programs, which publish the states of their
//! own sensors and show those of others. A cable carries a program's or a bridge's connection.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::broker::BridgeSettings;
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{BridgeRule, BridgeRules, Direction, QoS, Topic};
use crate::program::{ConnectionState, SensorState};
use crate::system::{HostName, System};
use crate::world::snapshot::{BridgeState, CableState, ProgramView, RunState, Snapshot};

/// Prefixes in a loop of bridges can make topics without end, so a search stops after so many.
const MAX_SOURCES: usize = 1_000;
/// Through how many programs a state is followed back to its sensor.
const MAX_REPUBLISHERS: usize = 3;

/// One direction of a bridge.
pub(crate) struct Crossing<'a> {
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
    pub(crate) fn keeps_retain(&self) -> bool {
        self.direction == Direction::In || self.bridge.outgoing_retain
    }

    pub(crate) fn has_rules(&self) -> bool {
        self.bridge.rules.kept(self.direction).next().is_some()
    }

    /// The name of a topic after the bridge; none if no rule forwards it.
    pub(crate) fn forward(&self, topic: &Topic) -> Option<Topic> {
        Some(self.bridge.rules.forward(self.direction, topic)?.1)
    }

    /// Whether the other direction of the same bridge takes back what this one has brought.
    fn echoes(&self) -> bool {
        !self.bridge.try_private && self.bridge.level != ProtocolLevel::V5
    }

    /// A rule that forwards a topic under its own name, and leaves the other direction as it is.
    /// Peers and the nodes of a cluster have no rules.
    fn rule_for(&self, topic: &Topic, qos: QoS) -> Option<BridgeRule> {
        if self.bridge.peer {
            return None;
        }
        let old = &self.bridge.rules;
        let backward = |rules: &BridgeRules| rules.matching(self.direction.opposite(), topic).len();
        // An `out` rule ends the subscription of an `in` rule with the same pattern.
        [self.direction, Direction::Both].into_iter().find_map(|direction| {
            let rule =
                BridgeRule::new(&BridgeRule::pattern_for(topic), direction, qos, "", "").ok()?;
            let all = old.iter().chain([&rule]).cloned().collect();
            let new = BridgeRules::new(all, self.bridge.attempt_unsubscribe);
            let (_, name) = new.forward(self.direction, topic)?;
            (name == *topic && backward(&new) == backward(old)).then_some(rule)
        })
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
pub(crate) struct Crossings<'a> {
    snapshot: &'a Snapshot,
    /// Sorted by where they lead.
    pub all: Vec<Crossing<'a>>,
    /// Whether all parts run and are connected, so that no state can be old.
    is_healthy: bool,
}

impl Snapshot {
    /// The crossings of all bridges, each with whether it works at this moment.
    pub(crate) fn crossings(&self) -> Crossings<'_> {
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
pub(crate) struct Route {
    /// Its topic there.
    pub topic: Topic,
    /// The rules that are needed for that, each with the name of its bridge.
    pub missing: Vec<(String, BridgeRule)>,
}

impl<'a> Crossings<'a> {
    /// A rule with which the crossing `first` would forward a topic, and the brokers that would
    /// then get the message, each with its topic there. `None` if there is no valid rule, or the
    /// rule would make a loop.
    pub(crate) fn new_rule(
        &self,
        first: &Crossing<'a>,
        topic: &Topic,
        qos: QoS,
    ) -> Option<(BridgeRule, Vec<(&'a HostName, Topic)>)> {
        let rule = first.rule_for(topic, qos)?;
        let mut reached = Vec::new();
        let mut next = vec![(first, topic.clone())];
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
    pub(crate) fn brings(&self, from: &HostName, to: &HostName, topic: &Topic) -> bool {
        sources(&self.all, Some(to), topic, false).values().any(|brokers| brokers.contains(from))
    }

    /// The route that needs the fewest new rules; none if no bridges join the two brokers.
    pub(crate) fn route(&self, from: &HostName, topic: &Topic, to: &HostName) -> Option<Route> {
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
                } else if let Some((rule, _)) =
                    self.new_rule(crossing, &route.topic, QoS::ExactlyOnce)
                {
                    route.missing.push((crossing.bridge.name.clone(), rule));
                    next.push_back((crossing.to, route));
                }
            }
        }
        None
    }

    /// Since when what a program shows of another board's sensor may be old: the program gets no
    /// messages, a bridge on the way is down, or the publishers of the state are away. `None` if
    /// the state is up to date, unknown, or of the program's own sensor.
    pub(crate) fn old_since(
        &self,
        program: &ProgramView,
        sensor: &SensorState,
    ) -> Option<Duration> {
        let state = &program.state;
        if sensor.of.is_none() || sensor.state.is_none() {
            return None;
        }
        if let ConnectionState::Offline { since, .. } = state.connection {
            return Some(since);
        }
        let reading = self.snapshot.lab.history.readings.get(&program.name, &sensor.name);
        if let Some(device) = reading.and_then(|reading| self.snapshot.offline_device(reading)) {
            return Some(device.since);
        }
        // The lab sees neither the bridge of a remote broker, nor who publishes behind it.
        let broker = self.snapshot.broker_of(program);
        let is_remote = broker
            .is_some_and(|board| self.snapshot.system.remote_address(board.as_str()).is_some());
        if is_remote
            && sensor.needs_bridge
            && let Some((false, since)) = state.bridge
        {
            return Some(since);
        }
        // Without a topic there is no route to follow. Only the bridge's notification can tell.
        let Some(topic) = &sensor.topic else {
            return state
                .bridge
                .filter(|(is_up, _)| !is_up && sensor.needs_bridge)
                .map(|(_, since)| since);
        };
        let is_fresh = self.is_healthy || self.is_fresh(program, sensor, topic, MAX_REPUBLISHERS);
        if is_fresh {
            return None;
        }
        Some(sensor.origin.map_or(Duration::ZERO, |(_, at)| at))
    }

    /// Whether a change of the sensor would reach the program now.
    /// `republishers` is through how many more programs the state is followed back.
    fn is_fresh(
        &self,
        program: &ProgramView,
        sensor: &SensorState,
        topic: &Topic,
        republishers: usize,
    ) -> bool {
        if !self.is_reachable(program) {
            return false;
        }
        let broker = self.snapshot.broker_of(program);
        let all_sources = sources(&self.all, broker, topic, false);
        let working_sources = sources(&self.all, broker, topic, true);
        // Whether a program publishes one of these topics, at one of the brokers given for it.
        let publishes = |other: &ProgramView, sources: &Sources<'_>| {
            let mut brokers =
                other.setup.facts.publishes.iter().filter_map(|(topic, _)| sources.get(topic));
            // Behind a balancer, a program may be at any broker.
            brokers.any(|brokers| {
                broker
                    .and(self.snapshot.broker_of(other))
                    .is_none_or(|board| brokers.contains(board))
            })
        };
        let others = self
            .snapshot
            .programs()
            .map(|(_, other)| other)
            // A line of the console ends after its message, and the next one comes from another
            // line.
            .filter(|other| other.name != program.name && other.setup.line().is_none());
        let mut senders = others.filter(|other| publishes(other, &all_sources)).peekable();
        if senders.peek().is_none() {
            // A client outside the system publishes it, at any of these brokers.
            return all_sources == working_sources || !sensor.needs_bridge;
        }
        senders.any(|other| {
            if !self.is_reachable(other) || !publishes(other, &working_sources) {
                return false;
            }
            // A sender that only republishes the state must get the change itself.
            let copy = other.state.remote_sensors.iter().find(|copy| copy.name == sensor.name);
            if republishers > 0
                && let Some(copy) = copy
                && let Some(topic) = &copy.topic
            {
                return self.is_fresh(other, copy, topic, republishers - 1);
            }
            true
        })
    }

    /// Whether packets pass between a program and its broker.
    fn is_reachable(&self, program: &ProgramView) -> bool {
        let mut cables = self
            .snapshot
            .cables
            .iter()
            .filter(|cable| cable.name.as_str() == program.name.as_str());
        let board = self.snapshot.broker_of(program);
        let mut brokers = self.snapshot.brokers().filter(|(host, _)| Some(&host.name) == board);
        program.run == RunState::Running
            && program.is_online()
            && cables.all(|cable| cable.state == CableState::Whole)
            && brokers.all(|(_, broker)| broker.run == RunState::Running)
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

#[cfg(test)]
mod tests {
    use crate::files::folder::Folder;
    use crate::system::Action;
    use crate::world::fixtures::SimLab;

    /// The sensors that a program shows as old.
    fn old(lab: &mut SimLab, program: &str) -> String {
        let snapshot = lab.snapshot();
        let (_, program) =
            snapshot.programs().find(|(_, view)| view.name.as_str() == program).expect("a program");
        let old =
            program.state.sensors().filter(|sensor| snapshot.old_since(program, sensor).is_some());
        old.map(|sensor| sensor.name.as_str()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_states_behind_a_cut_bridge_are_old() {
        for (system, bridge, program, expected) in [
            ("greenhouse", "to_greenhouse", "panel", "temperature humidity window status"),
            ("greenhouse", "to_tank", "panel", "level pump"),
            ("dual-board", "bridge_to_broker1", "card2_monitor", "1 2 3"),
            ("dual-board", "bridge_to_broker1", "global_display", "1 2 3"),
        ] {
            let mut lab = SimLab::builtin(system);
            assert_eq!(old(&mut lab, program), "");
            assert_eq!(old(lab.cut(bridge), program), expected);
            assert_eq!(old(lab.mend(bridge), program), "");
        }
    }

    #[test]
    fn states_are_old_also_if_their_own_broker_dials_and_renames_them() {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        for text in folder.files.values_mut() {
            *text = text.replace("topic tank/+ in 2", "topic unused in 2");
            *text = text.replace("\"tank/state\", publish", "\"own/state\", publish");
        }
        let bridge = "\nconnection up\naddress localhost:1885\ntopic state out 2 own/ tank/\n";
        folder.files.get_mut("tank.conf").expect("a config file").push_str(bridge);
        let mut lab = SimLab::of(&folder);
        assert_eq!(old(lab.cut("to_tank"), "panel"), "");
        assert_eq!(old(lab.cut("up"), "panel"), "level pump");
    }

    #[test]
    fn a_state_that_another_program_passes_on_is_old_without_its_sensor() {
        let mut lab = SimLab::builtin("dual-board");
        assert_eq!(old(lab.act("card1_monitor", Action::Kill), "global_display"), "1 2 3");
        assert_eq!(old(lab.act("card2_monitor", Action::Freeze), "global_display"), "1 2 3 4 5 6");
    }

    #[test]
    fn all_states_are_old_at_a_frozen_broker() {
        let mut lab = SimLab::builtin("dual-board");
        assert_eq!(old(lab.act("board2", Action::Freeze), "global_display"), "1 2 3 4 5 6");
    }

    #[test]
    fn no_state_of_a_healthy_system_is_old() {
        for system in ["cluster", "gateway"] {
            assert_eq!(old(&mut SimLab::builtin(system), "global_display"), "", "{system}");
        }
    }
}
