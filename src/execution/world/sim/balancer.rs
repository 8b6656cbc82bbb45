//! Simulates load balancers in front of brokers. A balancer pairs each connection of a client with
//! a new one to a broker, forwards packets between the two, and ends them together. Its health
//! checks cause no packets: the simulation knows their results.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::system;
use twinboard_configuration::system::name::{CableName, HostName, NodeName};
use twinboard_messaging::balancer::{Check, Health, Selection};
use twinboard_messaging::broker::{ConnId, Input, Settings};
use twinboard_messaging::cable::{CableCommand, CableState};

use super::connections::ConnectionEnd;
use super::{NodeNumber, Sim, SimEvent};
use crate::trace::Event;

#[derive(Debug, Clone)]
pub(super) struct Balancer {
    /// Its brokers in the order in which it tries them, each with the cable that leads there.
    targets: Vec<(CableName, NodeNumber)>,
    round_robin: bool,
    check_every: Duration,
    selection: Selection,
    pub(super) is_running: bool,
    /// For each connection the one that it is forwarded to, in both directions.
    pairs: BTreeMap<ConnId, ConnId>,
}

impl Balancer {
    /// Ends the process. The caller ends its connections.
    pub(super) fn end(&mut self) {
        self.is_running = false;
        self.pairs.clear();
    }
}

impl Sim {
    /// Adds a balancer that does not run yet, or changes the settings of the one with that name.
    pub(super) fn set_balancer(&mut self, name: &NodeName, settings: &system::Balancer) {
        let targets = settings.targets.iter();
        let targets = targets.map(|(to, cable)| (cable.clone(), self.node_number(to)));
        let targets: Vec<_> = targets.collect();
        let name = HostName::new(name.as_str());
        let NodeNumber(number) = self.set_node(name, &[], Settings::default());
        let old = self.nodes[number].balancer.take();
        let (is_running, pairs) = old.map_or_default(|old| (old.is_running, old.pairs));
        self.nodes[number].balancer = Some(Balancer {
            selection: Selection::new(targets.len(), settings.round_robin),
            targets,
            round_robin: settings.round_robin,
            check_every: settings.check_every,
            is_running,
            pairs,
        });
    }

    /// Starts a balancer and its health checks. `start` numbers this start of the node, so that the
    /// timers of an earlier one are ignored.
    pub(super) fn start_balancer(&mut self, node: NodeNumber, start: u64) {
        if let Some(balancer) = &mut self.nodes[node.0].balancer
            && !balancer.is_running
        {
            balancer.is_running = true;
            balancer.selection = Selection::new(balancer.targets.len(), balancer.round_robin);
            self.schedule(Duration::ZERO, SimEvent::CheckTargets { node, start });
        }
    }

    /// Whether each broker gets new clients.
    pub(super) fn are_well(&self, node: NodeNumber) -> Vec<bool> {
        let balancer = self.nodes[node.0].balancer.iter();
        balancer.flat_map(|balancer| balancer.selection.health()).map(Health::is_well).collect()
    }

    /// Checks the health of all brokers of a balancer, and schedules the next check.
    pub(super) fn check_targets(&mut self, node: NodeNumber, start: u64) {
        let Some(balancer) =
            self.nodes[node.0].balancer.clone().filter(|balancer| balancer.is_running)
        else {
            return;
        };
        self.schedule(balancer.check_every, SimEvent::CheckTargets { node, start });
        if self.nodes[node.0].is_frozen() {
            return;
        }
        for (index, (cable, target)) in balancer.targets.iter().enumerate() {
            let broker = &self.nodes[target.0];
            let check = if self.connections.cable(cable).state() != CableState::Whole {
                Check::Unreachable("the cable is cut".to_owned())
            } else if !broker.accepts() {
                Check::Unreachable("connection refused".to_owned())
            } else if broker.is_frozen() {
                Check::NoAnswer("the message did not come back".to_owned())
            } else {
                Check::Passed { took: Duration::ZERO }
            };
            let name = broker.name.clone();
            let now = self.now;
            let Some(balancer) = &mut self.nodes[node.0].balancer else { return };
            let Some(change) = balancer.selection.checked(index, now, check) else { continue };
            let board = self.nodes[node.0].name.clone();
            let line = format!("{name} {}", change.text);
            self.record_event(Event::EngineSays { board, line });
            if change.ends_connections {
                self.command_cable(cable, CableCommand::Reset);
            }
        }
    }

    /// Handles an input of a balancer. While one connection of a pair is full (`send` returns
    /// true), the other is not read, until `Drained` comes.
    pub(super) fn balance(&mut self, node: NodeNumber, input: Input) {
        let Some(balancer) = &mut self.nodes[node.0].balancer else { return };
        let other = |conn: ConnId| balancer.pairs.get(&conn).copied();
        match input {
            Input::Accepted { conn } => self.forward(node, conn),
            Input::Packet { conn, packet } => {
                if let Some(other) = other(conn)
                    && self.send(ConnectionEnd::Node(node, other), &packet)
                {
                    self.set_paused(ConnectionEnd::Node(node, conn), true);
                }
            }
            Input::Drained { conn } => {
                if let Some(other) = other(conn) {
                    self.set_paused(ConnectionEnd::Node(node, other), false);
                }
            }
            Input::Closed { conn, .. } => {
                if let Some(other) = balancer.pairs.remove(&conn) {
                    balancer.pairs.remove(&other);
                    self.close(ConnectionEnd::Node(node, other));
                }
            }
            // The other inputs are for brokers.
            _ => {}
        }
    }

    /// Opens a connection to the first broker that accepts it, or closes the client's connection.
    fn forward(&mut self, node: NodeNumber, client: ConnId) {
        let Some(balancer) = &mut self.nodes[node.0].balancer else { return };
        let order = balancer.selection.order();
        let targets: Vec<_> = order.into_iter().map(|at| balancer.targets[at].clone()).collect();
        let accepts = |(cable, target): &(CableName, NodeNumber)| {
            self.connections.cable(cable).state() == CableState::Whole
                && self.nodes[target.0].accepts()
        };
        let Some((cable, target)) = targets.into_iter().find(accepts) else {
            return self.close(ConnectionEnd::Node(node, client));
        };
        let at_balancer = self.new_conn(node);
        let at_broker = self.new_conn(target);
        if let Some(balancer) = &mut self.nodes[node.0].balancer {
            balancer.pairs.extend([(client, at_balancer), (at_balancer, client)]);
        }
        self.add_connection(
            &cable,
            ConnectionEnd::Node(node, at_balancer),
            ConnectionEnd::Node(target, at_broker),
            None,
        );
    }
}
