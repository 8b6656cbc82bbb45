//! Compares how far two systems reach beyond the lab: to outside addresses, to clients from the
//! network, and to [foreign code](super::consent). Unsaved work that reaches further than the saved
//! files does not start by itself.

use std::net::SocketAddr;

use twinboard_messaging::broker::{Address, BridgeSettings, Transport};

use super::consent::Code;
use super::{Broker, NodeName, Program, Role, System, Target};
use crate::conf::Engine;

/// One way out of the lab or into it, with the settings that decide what passes.
#[derive(PartialEq)]
enum Exposure<'a> {
    Bridge(&'a BridgeSettings),
    Program(&'a Program),
    Address(&'a Address),
    Listener(SocketAddr, Option<&'a Transport>),
    /// Who may connect to a broker that listens beyond the loopback.
    Access(&'a twinboard_messaging::broker::AccessRules),
    Code(Code),
}

impl System {
    /// Whether this system has a way out or in that `other` lacks, or has with other settings.
    pub fn reaches_further_than(&self, other: &Self) -> bool {
        let known = other.exposures();
        self.exposures().iter().any(|exposure| !known.contains(exposure))
    }

    fn exposures(&self) -> Vec<(&NodeName, Exposure<'_>)> {
        let mut all = Vec::new();
        for node in self.hosts.iter().flat_map(|host| &host.nodes) {
            let mut found = Vec::from_iter(node.code().map(Exposure::Code));
            match &node.role {
                Role::Broker(broker) => found.extend(self.exposures_of_broker(broker)),
                Role::Program(program) if self.remote_targets(program).is_empty() => {}
                Role::Program(program) => found.push(Exposure::Program(program)),
                Role::Balancer(balancer) => {
                    let addresses = balancer.http.into_iter().chain([balancer.listen]);
                    let open = addresses.filter(|address| !address.ip().is_loopback());
                    found.extend(open.map(|address| Exposure::Listener(address, None)));
                }
            }
            all.extend(found.into_iter().map(|exposure| (&node.name, exposure)));
        }
        all
    }

    fn exposures_of_broker<'a>(&self, broker: &'a Broker) -> Vec<Exposure<'a>> {
        if let Engine::Remote(address) = &broker.engine {
            return vec![Exposure::Address(address)];
        }
        let settings = &broker.settings;
        let mut found = Vec::new();
        for (index, address) in broker.listen.iter().enumerate() {
            if !address.ip().is_loopback() {
                found.push(Exposure::Listener(*address, broker.transports.get(index)));
                found.push(Exposure::Access(&settings.access));
            }
        }
        for bridge in &settings.bridges {
            if bridge.addresses.iter().any(|address| self.is_outside(address)) {
                found.push(Exposure::Bridge(bridge));
            }
        }
        if let Some(standby) = &settings.standby
            && self.is_outside(&standby.other)
        {
            found.push(Exposure::Address(&standby.other));
        }
        found
    }

    /// Another port of this machine counts, too: it may be a tunnel, or the user's real broker.
    fn is_outside(&self, address: &Address) -> bool {
        match self.broker_at(address) {
            Target::Node(name) => self.remote_address(name.as_str()).is_some(),
            Target::Outside(_) => super::Addresses::of(&self.hosts).balancer(address).is_none(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;

    /// A text of the dual board's files, and what replaces it.
    type Edit = (&'static str, &'static str);

    const NONE: Edit = ("", "");
    const CLOUD: Edit = ("address localhost:1883", "address cloud.example.org:1883");
    const OPEN: Edit = ("listener 1884 127.0.0.1", "listener 1884");
    const RULE: Edit = ("card1 in 2", "card1 both 2");
    const REMOTE: Edit =
        ("conf = \"board1.conf\"", "conf = 'board1.conf'\nengine = 'remote:far:1'");
    const MOSQUITTO: Edit =
        ("conf = \"board2.conf\"", "conf = 'board2.conf'\nengine = 'mosquitto'");
    const COMMAND: Edit = (
        "title = \"Board 2\"\nconf = \"board2.conf\"",
        "conf = 'board2.conf'\n[[board.program]]\nname = 'x'\nkind = 'command'\ncommand = ['a']",
    );

    fn edited(edits: &[Edit]) -> System {
        let mut folder = Folder::builtin("dual-board").expect("built in");
        for (old, new) in edits {
            let text = folder.files.values_mut().rfind(|text| text.contains(old)).expect(old);
            *text = text.replacen(old, new, 1);
        }
        System::build("dual-board", folder.open("host").expect("no mistake")).expect("a system")
    }

    #[test]
    fn only_an_edit_that_changes_a_way_out_or_in_reaches_further() {
        for (saved, edit, expected) in [
            (NONE, RULE, false),
            (NONE, ("listener 1884", "listener 1890"), false),
            (NONE, CLOUD, true),
            (NONE, ("localhost:1883", "localhost:1999"), true),
            (NONE, ("localhost:1883", "localhost:1883 10.0.0.1:1883"), true),
            (NONE, OPEN, true),
            (NONE, REMOTE, true),
            (NONE, COMMAND, true),
            (NONE, ("kind = \"display\"", "kind = 'display'\naddress = 'far:1883'"), true),
            (CLOUD, RULE, true),
            (CLOUD, ("persistence true", "persistence false"), false),
            (CLOUD, (CLOUD.1, CLOUD.0), false),
            (REMOTE, RULE, true),
            (OPEN, RULE, false),
            (OPEN, ("allow_anonymous true", "allow_anonymous false"), true),
            (COMMAND, RULE, false),
            (COMMAND, ("['a']", "['a', 'b']"), true),
            (MOSQUITTO, ("persistence true", "persistence true\nplugin /a.so"), true),
        ] {
            let reaches = edited(&[saved, edit]).reaches_further_than(&edited(&[saved]));
            assert_eq!(reaches, expected, "{edit:?} after {saved:?}");
        }
    }
}
