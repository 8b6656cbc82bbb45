//! Starts, freezes and ends a balancer in the live world, with one cable at its public port and one
//! to each of its targets. The balancing itself is in `net::Balancer`.

use std::io;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::watch;
use twinboard_configuration::system::{Balancer, HostName, NodeName};
use twinboard_messaging::net::{self, CableConnector, Target};

use super::cables::{Entrance, FrontCable, NamedCable, ObserverFactory};
use super::ports::{PortChoice, PublicPorts};
use super::reports::WorldReport;
use crate::trace::Endpoint;
use crate::world::snapshot::RunState;

/// A balancer with its ports and cables, which outlast its restarts.
pub(crate) struct BalancerNode {
    /// `None` while it does not run.
    running: Option<net::Balancer>,
    pub run: RunState,
    pub ports: PublicPorts,
    /// The cable at its public port.
    pub front: FrontCable,
    pub targets: Vec<TargetCable>,
    settings: Balancer,
    /// Reports a change in the health of a broker to the trace.
    on_change: net::ChangeHandler,
    observers: ObserverFactory,
    /// Runs the balancer and its cables.
    thread: Handle,
}

/// The cable to a target.
pub(crate) struct TargetCable {
    pub named: NamedCable,
    node: NodeName,
    /// Where the target accepts connections now.
    target: watch::Sender<Target>,
}

impl BalancerNode {
    /// A balancer that does not run yet.
    ///
    /// # Errors
    /// If there is no free port.
    pub(crate) fn new(
        name: &NodeName,
        balancer: &Balancer,
        ports: PortChoice,
        observers: ObserverFactory,
        thread: Handle,
    ) -> io::Result<Self> {
        let end = Endpoint::Balancer(name.clone());
        let clock = observers.clock;
        let reports = observers.report_sender.clone();
        let board = HostName::new(name.as_str());
        let targets = balancer.targets.iter().map(|(node, cable)| {
            let dialer = end.clone();
            let target = Endpoint::Board(HostName::new(node.as_str()));
            TargetCable {
                named: NamedCable::new(cable.as_str(), Some(dialer), target, &observers),
                node: node.clone(),
                target: watch::Sender::new(Target::Nowhere),
            }
        });
        let targets = targets.collect();
        Ok(Self {
            running: None,
            run: RunState::Stopped,
            ports: PublicPorts::new(
                [balancer.listen].into_iter().chain(balancer.http).collect(),
                ports,
            )?,
            settings: balancer.clone(),
            on_change: Arc::new(move |line| {
                reports.send(WorldReport::EngineLog {
                    at: clock.now(),
                    board: board.clone(),
                    line,
                });
            }),
            targets,
            front: FrontCable::new(name.as_str(), end, &observers),
            observers,
            thread,
        })
    }

    /// Whether each broker gets new clients.
    pub(crate) fn are_well(&self) -> Vec<bool> {
        self.running.as_ref().map_or_default(net::Balancer::are_well)
    }

    /// Where cables connect to it now; empty while it does not run.
    pub(crate) fn targets(&self) -> Vec<Target> {
        self.running.iter().map(|running| Target::Addr(running.address())).collect()
    }

    /// Lets its connections to a node lead to the first of `targets`, or nowhere.
    pub(crate) fn set_targets(&self, node: &NodeName, targets: &[Target]) {
        for cable in self.targets.iter().filter(|cable| cable.node == *node) {
            cable.target.send_replace(targets.first().cloned().unwrap_or(Target::Nowhere));
        }
    }

    /// Starts the balancer. If that fails, `run` says why.
    pub(crate) fn start(&mut self) {
        if self.running.is_some() {
            return;
        }
        match self.open() {
            Ok(running) => {
                self.running = Some(running);
                self.run = RunState::Running;
            }
            Err(why) => self.run = RunState::Failed(why),
        }
    }

    /// Opens the public ports, and starts the balancer behind them. A second port is for HTTP.
    fn open(&mut self) -> Result<net::Balancer, String> {
        let mut public = self.ports.open()?;
        let http = public.split_off(1).pop();
        let _runtime_guard = self.thread.enter();
        let brokers = self.targets.iter().map(|cable| {
            let connector = CableConnector {
                cable: cable.named.cable.clone(),
                target: cable.target.subscribe(),
                observer: self.observers.observer(&cable.named.cable_ends),
            };
            net::BalancedBroker { name: cable.node.to_string(), connector, tls: None }
        });
        let options = net::BalancerOptions {
            brokers: brokers.collect(),
            translator: None,
            round_robin: self.settings.round_robin,
            check_every: self.settings.check_every,
            http,
            on_change: Arc::clone(&self.on_change),
        };
        let running = net::Balancer::start(options).map_err(|error| error.to_string())?;
        let target = Target::Addr(running.address());
        let entrance = Entrance { translator: None, target, acl_port: None };
        self.front
            .open(public, |_| entrance.clone(), &self.observers)
            .map_err(|error| error.to_string())?;
        Ok(running)
    }

    /// Ends the balancer and its connections.
    pub(crate) async fn end(&mut self, cleanly: bool) {
        self.ports.release();
        self.run = RunState::ended(cleanly);
        if let Some(running) = self.running.take() {
            running.stop().await;
            self.front.close().await;
        }
    }

    /// Whether one of its tasks has ended by itself.
    pub(crate) fn has_ended(&self) -> bool {
        self.running.as_ref().is_some_and(net::Balancer::has_ended)
    }

    /// Marks the balancer as failed and closes its port, after one of its tasks has ended by
    /// itself.
    pub(crate) async fn mark_failed(&mut self, why: String) {
        self.running = None;
        self.run = RunState::Failed(why);
        self.front.close().await;
    }

    /// Freezes or thaws the balancer.
    pub(crate) fn freeze(&mut self, frozen: bool) {
        if let Some(running) = &self.running {
            running.freeze(frozen);
            self.run = if frozen { RunState::Frozen } else { RunState::Running };
        }
    }
}
