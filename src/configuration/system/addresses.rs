//! An index from network addresses to the brokers and balancers of a system. Config files name the
//! target of a bridge or a program as `localhost:1884`, and this index says which node that is. All
//! nodes that the lab starts share one machine, so their ports identify them.

use std::collections::BTreeMap;

use twinboard_messaging::broker::Address;

use super::{Host, Node, NodeIndex, Role};
use crate::conf::Engine;

/// The nodes by their addresses. If several have the same one, the first counts.
#[derive(Default)]
pub(super) struct Addresses {
    /// Brokers that run outside the lab.
    remotes: BTreeMap<Address, NodeIndex>,
    /// By their ports on this machine.
    brokers: BTreeMap<u16, NodeIndex>,
    balancers: BTreeMap<u16, NodeIndex>,
}

impl Addresses {
    pub(super) fn of(hosts: &[Host]) -> Self {
        let mut all = Self::default();
        for (host, Host { nodes, .. }) in hosts.iter().enumerate() {
            for (node, Node { role, .. }) in nodes.iter().enumerate() {
                let index = NodeIndex { host, node };
                match role {
                    Role::Broker(broker) => {
                        if let Engine::Remote(address) = &broker.engine {
                            all.remotes.entry(address.clone()).or_insert(index);
                        }
                        for listen in &broker.listen {
                            all.brokers.entry(listen.port()).or_insert(index);
                        }
                    }
                    Role::Balancer(balancer) => {
                        all.balancers.entry(balancer.listen.port()).or_insert(index);
                    }
                    Role::Program(_) => {}
                }
            }
        }
        all
    }

    /// The broker that runs at an address already, or will listen there.
    pub(super) fn broker(&self, address: &Address) -> Option<NodeIndex> {
        self.remotes.get(address).copied().or_else(|| self.listener(address))
    }

    /// The broker that has a listener at an address of this machine.
    pub(super) fn listener(&self, address: &Address) -> Option<NodeIndex> {
        if !address.is_loopback() {
            return None;
        }
        self.brokers.get(&address.port).copied()
    }

    /// The index of the listener at an address, among those of its broker; 0 if there is none.
    pub(super) fn listener_index(&self, hosts: &[Host], address: &Address) -> u16 {
        let Some(index) = self.listener(address) else { return 0 };
        hosts[index.host].broker().map_or(0, |broker| broker.listener_at(address.port))
    }

    pub(super) fn balancer(&self, address: &Address) -> Option<NodeIndex> {
        if !address.is_loopback() {
            return None;
        }
        self.balancers.get(&address.port).copied()
    }
}
