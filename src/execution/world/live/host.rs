//! The hosts and nodes of the live world. [`LiveNode`] lets the world treat all kinds of nodes
//! alike, above all the cables through which they connect and are reached.

use std::io;
use std::sync::Arc;

use tokio::runtime::Handle;
use twinboard_configuration::system::{self, HostName, NodeName, Role, System};
use twinboard_messaging::net::{Disk, Target};

use super::balancer::BalancerNode;
use super::broker::BrokerNode;
use super::cables::{NamedCable, ObserverFactory};
use super::command::CommandNode;
use super::host_thread::HostThread;
use super::ports::{PortChoice, PublicPorts};
use super::program::ProgramNode;
use crate::world::snapshot::BrokerCounts;
use crate::world::snapshot::RunState;

pub(crate) struct Host {
    pub power: bool,
    /// Stores the state of the nodes.
    pub disk: Disk,
    /// In the order of the system.
    pub nodes: Vec<LiveNode>,
    /// Runs the host's tasks. It is the last field, so that it is dropped after the nodes.
    pub thread: Arc<HostThread>,
}

/// A node of the system with its sockets, tasks and processes. `Program` is a built-in program,
/// and `Command` is a program of the user.
pub(crate) enum LiveNode {
    Broker(Box<BrokerNode>),
    Program(Box<ProgramNode>),
    Command(Box<CommandNode>),
    Balancer(Box<BalancerNode>),
}

impl Host {
    /// Forgets what its broker had when it last ran, because its disk is empty now.
    pub(super) fn forget_counts(&mut self) {
        for node in &mut self.nodes {
            if let LiveNode::Broker(broker) = node {
                broker.counts = BrokerCounts::default();
            }
        }
    }

    /// All cables of the nodes: first those that a node dials, then those at public ports.
    pub(crate) fn cables(&self) -> impl Iterator<Item = &NamedCable> {
        self.nodes
            .iter()
            .flat_map(LiveNode::dialled_cables)
            .chain(self.nodes.iter().filter_map(LiveNode::front))
    }
}

impl LiveNode {
    /// A node that does not run yet.
    ///
    /// # Errors
    /// If there is no free port.
    pub(crate) fn new(
        system: &System,
        node: &system::Node,
        ports: PortChoice,
        observers: &ObserverFactory,
        thread: &Handle,
    ) -> io::Result<Self> {
        let _runtime_guard = thread.enter();
        let name = &node.name;
        let observers = observers.clone();
        let thread = thread.clone();
        Ok(match &node.role {
            Role::Broker(broker) => {
                let name = HostName::new(name.as_str());
                let node = BrokerNode::new(system, name, broker, ports, observers, thread)?;
                Self::Broker(Box::new(node))
            }
            Role::Program(program) => match program.setup.command().cloned() {
                Some(settings) => Self::Command(Box::new(CommandNode::new(
                    system, name, program, settings, observers,
                )?)),
                None => {
                    Self::Program(Box::new(ProgramNode::new(system, name, program, &observers)?))
                }
            },
            Role::Balancer(balancer) => {
                let node = BalancerNode::new(name, balancer, ports, observers, thread)?;
                Self::Balancer(Box::new(node))
            }
        })
    }

    /// The public ports, if it has any.
    pub(crate) fn ports(&mut self) -> Option<&mut PublicPorts> {
        match self {
            Self::Broker(broker) => Some(&mut broker.ports),
            Self::Balancer(balancer) => Some(&mut balancer.ports),
            Self::Program(_) | Self::Command(_) => None,
        }
    }

    pub(crate) fn run(&self) -> &RunState {
        match self {
            Self::Broker(broker) => &broker.run,
            Self::Program(program) => &program.run,
            Self::Command(program) => &program.run,
            Self::Balancer(balancer) => &balancer.run,
        }
    }

    /// The cables of the connections that this node opens.
    fn dialled_cables(&self) -> Vec<&NamedCable> {
        match self {
            Self::Broker(broker) => {
                // The primary dials through the cable of its standby.
                let link = if broker.is_standby { broker.link.as_ref() } else { None };
                broker.bridges.iter().chain(link).map(|cable| &cable.named).collect()
            }
            Self::Program(program) => vec![&program.cable.named],
            Self::Command(program) => vec![&program.cable.named],
            Self::Balancer(balancer) => balancer.targets.iter().map(|cable| &cable.named).collect(),
        }
    }

    /// The cable at its public ports.
    pub(crate) fn front(&self) -> Option<&NamedCable> {
        match self {
            Self::Broker(broker) => Some(&broker.front.named),
            Self::Balancer(balancer) => Some(&balancer.front.named),
            Self::Program(_) | Self::Command(_) => None,
        }
    }

    /// Where cables connect to each of its listeners now; `None` for a program, which accepts no
    /// connections.
    pub(crate) fn targets(&self) -> Option<Vec<Target>> {
        match self {
            Self::Broker(broker) => Some(broker.targets().to_vec()),
            Self::Balancer(balancer) => Some(balancer.targets()),
            Self::Program(_) | Self::Command(_) => None,
        }
    }

    /// Lets this node's connections to another one lead to where that listens now, or nowhere.
    pub(crate) fn set_targets(&self, node: &NodeName, targets: &[Target]) {
        match self {
            Self::Broker(broker) => {
                let cables = broker.bridges.iter().chain(&broker.link);
                cables.for_each(|cable| cable.set_targets(node, targets));
            }
            Self::Program(program) => program.cable.set_targets(node, targets),
            Self::Command(program) => program.cable.set_targets(node, targets),
            Self::Balancer(balancer) => balancer.set_targets(node, targets),
        }
    }

    /// Ends all connections through this node's cables, and frees all ports.
    pub(crate) async fn stop_cables(self) {
        match self {
            Self::Broker(broker) => {
                for cable in broker.bridges.into_iter().chain(broker.link) {
                    cable.stop().await;
                }
                broker.front.stop().await;
            }
            Self::Program(program) => program.cable.stop().await,
            Self::Command(program) => program.cable.stop().await,
            Self::Balancer(balancer) => balancer.front.stop().await,
        }
    }
}
