//! Computes who must get a message, from the bridge rules, ACLs and subscriptions in the system's
//! files.
//!
//! To be an independent check, this file must use neither the ledger nor the subscriptions that the
//! running brokers have. [`reach`] follows the bridges from the broker at which a message is
//! published. [`Subscriber::promised_qos`] then tells whether a client must get it.

use std::collections::{BTreeMap, VecDeque};

use twinboard_configuration::system::{HostName, NodeName, Program, Role, System, Target};
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::mqtt::{ClientId, Direction, Filter, QoS, Topic};

/// A session, by the name of its broker and its client id.
pub(super) type SessionName = (HostName, ClientId);

/// How a message comes to a broker.
pub(super) struct Route {
    /// The topic that it has there.
    pub topic: Topic,
    /// The lowest QoS of the rules on its way.
    pub qos: QoS,
    /// The sessions of the bridges in whose queues it is on its way.
    /// Each has the topic at its broker.
    pub bridges: Vec<(SessionName, Topic)>,
}

/// What a client has asked for.
#[derive(Debug, Clone)]
pub(super) struct Subscriber {
    pub client: ClientId,
    /// The brokers that may serve it.
    pub brokers: Vec<HostName>,
    pub user: Option<String>,
    pub filters: Vec<(Filter, QoS)>,
    pub is_clean: bool,
}

impl Subscriber {
    pub(super) fn of(system: &System, program: &Program) -> Self {
        let facts = &program.setup.facts;
        Self {
            client: facts.session.client_id.clone(),
            brokers: brokers_of(system, program),
            user: program.link.username.clone(),
            filters: facts.subscribes.clone(),
            is_clean: facts.session.clean_session,
        }
    }

    /// The QoS with which it must get a message that has reached these brokers. `None` unless each
    /// broker that may serve it would deliver the message.
    pub(super) fn promised_qos(
        &self,
        system: &System,
        reached: &BTreeMap<HostName, Route>,
    ) -> Option<QoS> {
        let qos_at = |broker: &HostName| {
            let topic = &reached.get(broker)?.topic;
            if !allows(system, broker, self.user.as_deref(), Action::Read, topic) {
                return None;
            }
            self.filters
                .iter()
                .filter(|(filter, _)| filter.matches(topic))
                .map(|(_, qos)| *qos)
                .max()
        };
        self.brokers.iter().map(qos_at).min()?
    }
}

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
fn brokers_of(system: &System, program: &Program) -> Vec<HostName> {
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

/// The brokers that a message reaches from `origin` with QoS 1 or 2, each by its shortest route.
pub(super) fn reach(
    system: &System,
    origin: &HostName,
    topic: &Topic,
) -> BTreeMap<HostName, Route> {
    let mut reached = BTreeMap::new();
    let start = Route { topic: topic.clone(), qos: QoS::ExactlyOnce, bridges: Vec::new() };
    let mut next = VecDeque::from([(broker_name(system, origin), start)]);
    while let Some((broker, route)) = next.pop_front() {
        if reached.contains_key(&broker) {
            continue;
        }
        next.extend(neighbours(system, &broker, &route));
        reached.insert(broker, route);
    }
    reached
}

/// Where the bridges of and to one broker forward a message that has come there by `route`.
fn neighbours(system: &System, from: &HostName, route: &Route) -> Vec<(HostName, Route)> {
    let mut found = Vec::new();
    for (_, host, broker) in system.brokers() {
        let local = broker_name(system, &host.name);
        for (bridge, settings) in broker.bridges.iter().zip(&broker.settings.bridges) {
            let Some(remote) = &bridge.remote else { continue };
            let remote = broker_name(system, &HostName::new(remote.as_str()));
            let (direction, session, to) = if local == *from {
                (Direction::Out, &settings.local_clientid, remote)
            } else if remote == *from {
                (Direction::In, &settings.remote_clientid, local.clone())
            } else {
                continue;
            };
            if let Some((rule, topic)) = settings.rules.forward(direction, &route.topic)
                && rule.qos() > QoS::AtMostOnce
            {
                let mut bridges = route.bridges.clone();
                bridges.push(((from.clone(), session.clone()), route.topic.clone()));
                found.push((to, Route { topic, qos: route.qos.min(rule.qos()), bridges }));
            }
        }
    }
    found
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
