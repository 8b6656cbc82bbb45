//! Reduces a system to one of its programs, so that `cli/windows/one_program.rs` can run that
//! program against brokers that were started separately, perhaps on other machines. The program's
//! brokers stay in the system as external brokers. All other nodes are removed.

use std::net::Ipv4Addr;

use twinboard_messaging::broker::Address;
use twinboard_messaging::text::{listed, visible};

use super::{Broker, Host, Node, NodeName, Role, System, Target};
use crate::conf::Engine;
use crate::conf::nearest::nearest;
use crate::files::folder::CheckedScenario;

impl System {
    /// The system with only this program. It connects to `address`, if that is given. Otherwise, a
    /// broker or a balancer that is not external is expected at the port of its config file, on
    /// this machine.
    ///
    /// # Errors
    /// If there is no such program, or it is one of the user's own.
    pub fn of_one_program(
        system_name: &str,
        mut scenario: CheckedScenario,
        name: &NodeName,
        address: Option<Address>,
    ) -> Result<Self, String> {
        for (board, conf) in scenario.scenario.boards.iter_mut().zip(&scenario.confs) {
            if board.conf.is_some() && !matches!(board.engine, Engine::Remote(_)) {
                board.engine = Engine::Remote(local(conf.ports()[0]));
            }
        }
        Self::build(system_name, scenario)?.only_program(name, address)
    }

    /// Removes all nodes but this program and the brokers that it connects to.
    fn only_program(&self, name: &NodeName, mut address: Option<Address>) -> Result<Self, String> {
        let built_in = || self.programs().filter(|(.., program)| program.setup.is_built_in());
        let Some((index, _, program)) = built_in().find(|(_, other, _)| *other == name) else {
            let names = || built_in().map(|(_, name, _)| name.as_str());
            let help = match nearest(name.as_str(), names()) {
                Some(near) => format!("did you mean `{near}`?"),
                None if names().next().is_none() => "it has none".to_owned(),
                None => format!("it has {}", listed(names().map(|known| format!("`{known}`")), 10)),
            };
            return Err(format!("this system has no built-in program `{}`: {help}", visible(name)));
        };
        let mut program = program.clone();
        // A balancer is not kept as a node, so the program connects to its port.
        for target in std::iter::once(&mut program.target).chain(&mut program.second_target) {
            if let Target::Node(node) = target
                && let Some(Role::Balancer(balancer)) = self.find(node).map(|node| &node.role)
            {
                *target = Target::Outside(local(balancer.listen.port()));
            }
        }
        // `address` replaces the first target: here if that is outside, and below if it is a broker.
        if let Target::Outside(target) = &mut program.target
            && let Some(address) = address.take()
        {
            *target = address;
        }
        // Keep the hosts that have the program or one of its brokers.
        let mut hosts = Vec::new();
        for (at, host) in self.hosts.iter().enumerate() {
            let is_target = |node: &&Node| {
                program.targets().any(|target| *target == Target::Node(node.name.clone()))
            };
            let broker = host.nodes.iter().filter(is_target).find_map(|node| {
                let is_first = program.target == Target::Node(node.name.clone());
                without_ports(node, if is_first { address.as_ref() } else { None })
            });
            let mut nodes = Vec::from_iter(broker);
            if at == index.host {
                let program = super::Program { spare: false, ..program.clone() };
                nodes.push(Node { name: name.clone(), role: Role::Program(program) });
            }
            if !nodes.is_empty() {
                hosts.push(Host { spare: false, nodes, ..host.clone() });
            }
        }
        let name = format!("{}-{name}", self.name);
        let title = self.title.clone();
        Ok(Self { name, title, hosts, ..Self::default() })
    }
}

fn local(port: u16) -> Address {
    Address { host: "localhost".to_owned(), port }
}

/// The same external broker without the ports and the bridges of the lab, and at `address` if that
/// is given. It keeps its settings: from them, a program knows the topic on which it hears whether
/// a bridge is connected.
fn without_ports(node: &Node, address: Option<&Address>) -> Option<Node> {
    let mut broker = Broker::clone(node.as_broker()?);
    if let Some(address) = address {
        broker.engine = Engine::Remote(address.clone());
    }
    broker.listen = vec![(Ipv4Addr::LOCALHOST, 0).into()];
    broker.transports = Vec::new();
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
        System::of_one_program(system, opened, &NodeName::new(program), None)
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
            let engines: Vec<_> =
                alone.brokers().map(|(.., broker)| broker.engine.clone()).collect();
            let expected: Vec<_> = ports.iter().map(|port| Engine::Remote(local(*port))).collect();
            assert_eq!((engines, alone.indexes().count()), (expected, ports.len() + 1));
        }
        let shop = only("redundant-tree", "shop").expect("a program");
        assert_eq!(shop.programs().next().expect("one").2.target, Target::Outside(local(8883)));
    }

    #[test]
    fn an_address_replaces_the_first_broker_of_any_program() {
        let address = Address { host: "pi.example.org".to_owned(), port: 1893 };
        for (system, program) in [
            ("dual-board", "card1_monitor"),
            ("dual-board", "card2_monitor"),
            ("dual-board", "global_display"),
            ("primary-backup", "worker"),
            ("redundant-tree", "shop"),
            ("cluster", "card2_monitor"),
        ] {
            let opened =
                Folder::builtin(system).expect("built in").open("host").expect("no mistake");
            let alone = System::of_one_program(
                system,
                opened,
                &NodeName::new(program),
                Some(address.clone()),
            );
            let alone = alone.expect(program);
            let (.., program) = alone.programs().next().expect("a program");
            assert_eq!(*alone.remote_targets(program)[0], address, "{system}");
        }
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
