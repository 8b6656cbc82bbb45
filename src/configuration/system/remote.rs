//! Answers which parts of a system involve external brokers (`engine = "remote"`). The lab sees the
//! packets of its own clients there, but cannot watch or cut the bridges of such a broker.

use twinboard_messaging::broker::Address;

use super::{BridgeName, Broker, Node, NodeName, Program, System, Target};
use crate::conf::Engine;

impl Broker {
    pub fn is_remote(&self) -> bool {
        self.remote_address().is_some()
    }

    fn remote_address(&self) -> Option<&Address> {
        let Engine::Remote(address) = &self.engine else { return None };
        Some(address)
    }
}

impl System {
    /// Where the broker of this board runs, if it is external.
    pub fn remote_address(&self, board: &str) -> Option<&Address> {
        self.find(&NodeName::new(board)).and_then(Node::as_broker)?.remote_address()
    }

    /// The addresses outside the lab to which a program connects.
    pub fn remote_targets<'a>(&'a self, program: &'a Program) -> Vec<&'a Address> {
        let addresses = program.targets().filter_map(|target| match target {
            Target::Node(name) => self.remote_address(name.as_str()),
            Target::Outside(address) => Some(address),
        });
        addresses.collect()
    }

    /// Whether an external broker runs the bridge with this name, so that it passes no cable of the
    /// lab.
    pub fn is_remote_bridge(&self, name: &str) -> bool {
        let name = BridgeName::new(name);
        let mut remote = self.brokers().filter(|(.., broker)| broker.is_remote());
        remote.any(|(.., broker)| broker.bridges.iter().any(|bridge| bridge.name == name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;

    fn dual_board_with_remote(boards: &[usize]) -> Result<System, String> {
        let folder = Folder::builtin("dual-board").expect("built in");
        let mut opened = folder.open("host").expect("no mistake");
        for board in boards {
            opened.scenario.boards[*board].engine = "remote:far:1883".parse().expect("an engine");
        }
        System::build("dual-board", opened)
    }

    #[test]
    fn a_remote_broker_has_no_bridge_to_a_broker_of_the_lab() {
        let error = dual_board_with_remote(&[1]).expect_err("board 2 has the bridge");
        assert!(error.contains("board2.conf:"), "{error}");
        assert!(error.contains("an external broker is not started by the lab"), "{error}");
    }

    #[test]
    fn a_bridge_between_remote_brokers_passes_no_cable() {
        for (boards, expected) in [(&[0][..], false), (&[0, 1], true)] {
            let system = dual_board_with_remote(boards).expect("a system");
            assert_eq!(system.is_remote_bridge("bridge_to_broker1"), expected);
        }
    }
}
