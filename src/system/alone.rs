//! One program of a system by itself, for brokers that run in other processes.

use std::net::Ipv4Addr;

use super::{Broker, Host, Node, NodeName, Role, System, Target};
use crate::broker::Address;
use crate::conf::Engine;
use crate::conf::nearest::nearest;
use crate::text::{listed, visible};

impl System {
    /// The system with only this program. The brokers and balancers to which it connects are expected at the ports of their
    /// config files, on this machine.
    ///
    /// # Errors
    /// If there is no such program, or it is one of the user's own.
    pub(crate) fn only_program(&self, name: &NodeName) -> Result<Self, String> {
        let built_in = || self.programs().filter(|(.., program)| program.setup.is_built_in());
        let Some((index, _, program)) = built_in().find(|(_, own, _)| *own == name) else {
            let names = || built_in().map(|(_, name, _)| name.as_str());
            let help = match nearest(name.as_str(), names()) {
                Some(near) => format!("did you mean `{near}`?"),
                None if names().next().is_none() => "it has none".to_owned(),
                None => format!("it has {}", listed(names().map(|own| format!("`{own}`")), 10)),
            };
            return Err(format!("this system has no built-in program `{}`: {help}", visible(name)));
        };
        let mut program = program.clone();
        for target in std::iter::once(&mut program.target).chain(&mut program.second_target) {
            if let Target::Node(node) = target
                && let Some(Role::Balancer(balancer)) = self.find(node).map(|node| &node.role)
            {
                *target = Target::Outside(local(balancer.listen.port()));
            }
        }
        let mut hosts = Vec::new();
        for (at, host) in self.hosts.iter().enumerate() {
            let is_target =
                |node: &&Node| program.targets().any(|own| *own == Target::Node(node.name.clone()));
            let mut nodes: Vec<_> =
                host.nodes.iter().filter(is_target).filter_map(remote).collect();
            if at == index.host {
                let program = super::Program { spare: false, ..program.clone() };
                nodes.push(Node { name: name.clone(), role: Role::Program(program) });
            }
            if !nodes.is_empty() {
                hosts.push(Host { spare: false, nodes, ..host.clone() });
            }
        }
        let (name, title) = (format!("{}-{name}", self.name), self.title.clone());
        Ok(Self { name, title, hosts, ..Self::default() })
    }
}

fn local(port: u16) -> Address {
    Address { host: "localhost".to_owned(), port }
}

/// The same broker as one that runs elsewhere. It keeps its settings: from them, a program knows the topic on which it
/// hears whether a bridge is connected.
fn remote(node: &Node) -> Option<Node> {
    let mut broker = Broker::clone(node.as_broker()?);
    if !matches!(broker.engine, Engine::Remote(_)) {
        broker.engine = Engine::Remote(local(broker.listen.first()?.port()));
    }
    (broker.listen, broker.transports) = (vec![(Ipv4Addr::LOCALHOST, 0).into()], Vec::new());
    broker.bridges.iter_mut().for_each(|bridge| bridge.remote = None);
    broker.warnings.clear();
    Some(Node { name: node.name.clone(), role: Role::Broker(Box::new(broker)) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;

    fn only(system: &str, program: &str) -> Result<System, String> {
        let opened = Folder::builtin(system).expect("built in").open("host").expect("no mistake");
        System::build(system, opened)?.only_program(&NodeName::new(program))
    }

    #[test]
    fn the_brokers_of_a_program_are_remote_and_all_other_parts_are_gone() {
        for (system, program, ports) in [
            ("dual-board", "card1_monitor", &[1883][..]),
            ("dual-board", "global_display", &[1884]),
            ("primary-backup", "worker", &[1883, 1884]),
            ("redundant-tree", "shop", &[]),
        ] {
            let alone = only(system, program).expect(program);
            let engines: Vec<_> = alone.brokers().map(|(.., own)| own.engine.clone()).collect();
            let expected: Vec<_> = ports.iter().map(|port| Engine::Remote(local(*port))).collect();
            assert_eq!((engines, alone.indexes().count()), (expected, ports.len() + 1));
        }
        let shop = only("redundant-tree", "shop").expect("a program");
        assert_eq!(shop.programs().next().expect("one").2.target, Target::Outside(local(8883)));
    }

    #[test]
    fn a_wrong_name_gets_the_right_ones() {
        for (name, expected) in
            [("card1_monitr", "`card1_monitor`?"), ("board1", "`global_display`")]
        {
            let error = only("dual-board", name).expect_err("no such program");
            assert!(error.contains(expected), "{error}");
        }
    }
}
