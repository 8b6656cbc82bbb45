//! Computes who must get a message, from the bridge rules, ACLs and subscriptions in the system's
//! files. The judge, a randomized test, checks deliveries against these promises.
//!
//! To be an independent check, this file must use neither the ledger (the product's own account of
//! what is owed to whom) nor the subscriptions that the running brokers have.
//!
//! `reach` follows the bridges from the broker at which a message is published. `promised_qos` then
//! tells whether a program (an MQTT client of the system) must get it.

use std::collections::BTreeMap;

use crate::broker::acl::Action;
use crate::mqtt::{ClientId, Direction, QoS, Topic};
use crate::system::{HostName, NodeName, Program, Role, System, Target};

/// The name under which a machine's broker is known. A standby has that of its primary.
pub(super) fn broker_name(system: &System, machine: &HostName) -> HostName {
    let pair = system.standbys().into_iter().find(|(standby, _)| standby == machine);
    pair.map_or_else(|| machine.clone(), |(_, primary)| primary)
}

/// The brokers that may serve a client of this node: the broker itself, or those behind a balancer.
pub(super) fn brokers_at(system: &System, node: &NodeName) -> Vec<HostName> {
    let nodes = match &system.find(node).expect("a node of the system").role {
        Role::Balancer(balancer) => balancer.targets.iter().map(|(broker, _)| broker).collect(),
        Role::Broker(_) | Role::Program(_) => vec![node],
    };
    nodes.iter().map(|node| broker_name(system, &HostName::new(node.as_str()))).collect()
}

/// The brokers that may serve a program.
pub(super) fn brokers_of(system: &System, program: &Program) -> Vec<HostName> {
    let brokers = program.targets().flat_map(|target| match target {
        Target::Node(node) => brokers_at(system, node),
        Target::Outside(_) => Vec::new(),
    });
    brokers.collect()
}

/// Whether a broker's ACL, if it has one, lets a client do this.
pub(super) fn allows(
    system: &System,
    broker: &HostName,
    user: Option<&str>,
    action: Action,
    topic: &Topic,
) -> bool {
    let (.., broker) =
        system.brokers().find(|(_, host, _)| host.name == *broker).expect("a broker");
    let acl = broker.settings.access.common.acl.as_ref();
    acl.is_none_or(|acl| acl.allows(action, topic, &ClientId::default(), user))
}

/// The brokers that a message reaches from `origin` with QoS 1 or 2, each with the topic that the message has there.
pub(super) fn reach(
    system: &System,
    origin: &HostName,
    topic: &Topic,
) -> BTreeMap<HostName, Topic> {
    let mut reached = BTreeMap::new();
    let mut next = vec![(broker_name(system, origin), topic.clone())];
    while let Some((broker, topic)) = next.pop() {
        if reached.contains_key(&broker) {
            continue;
        }
        next.extend(neighbours(system, &broker, &topic));
        reached.insert(broker, topic);
    }
    reached
}

/// Where the bridges of and to one broker forward a topic.
fn neighbours(system: &System, from: &HostName, topic: &Topic) -> Vec<(HostName, Topic)> {
    let mut found = Vec::new();
    for (_, host, broker) in system.brokers() {
        let local = broker_name(system, &host.name);
        for (bridge, settings) in broker.bridges.iter().zip(&broker.settings.bridges) {
            let Some(remote) = &bridge.remote else { continue };
            let remote = broker_name(system, &HostName::new(remote.as_str()));
            let (direction, to) = if local == *from {
                (Direction::Out, remote)
            } else if remote == *from {
                (Direction::In, local.clone())
            } else {
                continue;
            };
            if let Some((rule, renamed)) = settings.rules.forward(direction, topic)
                && rule.qos() > QoS::AtMostOnce
            {
                found.push((to, renamed));
            }
        }
    }
    found
}

/// The QoS with which a program must get a message that has reached these brokers. `None` unless
/// each broker that may serve the program would deliver the message.
pub(super) fn promised_qos(
    system: &System,
    program: &Program,
    reached: &BTreeMap<HostName, Topic>,
) -> Option<QoS> {
    let user = program.link.username.as_deref();
    let qos_at = |broker: &HostName| {
        let topic = reached.get(broker)?;
        if !allows(system, broker, user, Action::Read, topic) {
            return None;
        }
        let subscriptions = program.setup.facts.subscribes.iter();
        subscriptions.filter(|(filter, _)| filter.matches(topic)).map(|(_, qos)| *qos).max()
    };
    brokers_of(system, program).iter().map(qos_at).min()?
}

#[test]
fn the_dual_board_forwards_card_1_to_board_2_and_not_back() {
    let system = super::schedule::Lab::builtin("dual-board").system;
    let topic = Topic::parse("sensors/card1").expect("a topic");
    let brokers = |origin| {
        let reached = reach(&system, &HostName::new(origin), &topic);
        reached.keys().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(brokers("board1"), ["board1", "board2"]);
    assert_eq!(brokers("board2"), ["board2"]);
}
