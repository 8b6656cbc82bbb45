//! Takes a system home: for each real machine the `mosquitto.conf` of its broker, with the real addresses.
//!
//! ```text
//! listener 1884 127.0.0.1    -->   listener 1883
//! address 127.0.0.1:1883     -->   address garden.example.org:1883
//! standby 127.0.0.1:1885     -->   # Only in Twinboard: standby 127.0.0.1:1885
//! ```

use std::collections::BTreeMap;

use super::Folder;
use super::folder::SCENARIO_FILE;
use super::mosquitto::{Config, DEFAULT_PORT, Document, HOST, bridge_address, is_own_option};
use super::scenario::{Board, Scenario};
use crate::broker::Address;

/// The folder of these files, beside `scenario.toml`.
pub const FOLDER: &str = "machines";

/// Where Debian keeps the state of mosquitto.
const STATE: &str = "persistence_location /var/lib/mosquitto/";

/// A board whose broker can run on a machine of its own.
struct Machine {
    board: Board,
    /// The name of its conf file, and the file.
    file: String,
    config: Config,
    address: Address,
}

impl Machine {
    /// Where others reach a port of the lab.
    fn address_of(&self, port: u16) -> Option<Address> {
        let has_it = self.config.listens_on(port);
        let is_first = self.config.listeners.first().is_none_or(|first| first.port == port);
        let port = if is_first { self.address.port } else { port };
        has_it.then(|| Address { port, ..self.address.clone() })
    }
}

impl Folder {
    /// The boards with brokers that can run elsewhere, each with its title and the address of its machine.
    #[must_use]
    pub fn machines(&self) -> Vec<(String, String, String)> {
        let machines = self.read_machines().into_iter();
        let shown = |address: Address| match address.port {
            DEFAULT_PORT => address.host,
            _ => address.to_string(),
        };
        machines.map(|own| (own.board.name, own.board.title, shown(own.address))).collect()
    }

    fn read_machines(&self) -> Vec<Machine> {
        let boards =
            Scenario::parse(SCENARIO_FILE, self.scenario()).map(|scenario| scenario.boards);
        let machines = boards.unwrap_or_default().into_iter().filter_map(|board| {
            let file = board.conf.clone()?;
            let text = self.files.get(&file)?;
            let (config, _) = Config::read(&file, text, HOST);
            // A board that stands for a public service has no machine of the user.
            let is_service = config.settings.service.is_some();
            let default = || Address { host: format!("{}.local", board.name), port: DEFAULT_PORT };
            let address = board.machine.clone().unwrap_or_else(default);
            (!is_service).then_some(Machine { board, file, config, address })
        });
        machines.collect()
    }

    /// Names and texts of the conf files for the machines that `scenario.toml` names.
    #[must_use]
    pub fn machine_confs(&self) -> BTreeMap<String, String> {
        let machines = self.read_machines();
        let named = machines.iter().filter(|own| own.board.machine.is_some());
        let confs = named.map(|own| {
            let text = self.files.get(&own.file).map_or("", String::as_str);
            (
                format!("{FOLDER}/{}/mosquitto.conf", own.board.name),
                machine_conf(own, text, &machines),
            )
        });
        confs.collect()
    }
}

fn machine_conf(own: &Machine, text: &str, all: &[Machine]) -> String {
    let mut document = Document::without_marks(text);
    let mut top = vec![format!("# The broker of {}, at {}.", own.board.title, own.address)];
    if document.has("persistence") && !document.has("persistence_location") {
        top.extend(
            ["# The folder of Debian's package. Other systems may have another one.", STATE]
                .map(str::to_owned),
        );
    }
    if own.config.listeners.is_empty() {
        top.push(format!("listener {}", own.address.port));
    }
    document.edit(|entry| {
        Some(vec![match entry.name() {
            "listener" | "port" => {
                let port = own.address_of(entry.port()?)?.port;
                entry.with_words(|at, _| {
                    Some(if at == 0 { port.to_string() } else { String::new() })
                })
            }
            "bind_address" if entry.text() == "127.0.0.1" => {
                format!("# Only in the lab: {}", entry.line.text)
            }
            "address" => entry.with_words(|_, word| {
                let address = bridge_address(word).filter(Address::is_loopback)?;
                Some(all.iter().find_map(|own| own.address_of(address.port))?.to_string())
            }),
            option if is_own_option(option) => format!("# Only in Twinboard: {}", entry.line.text),
            _ => return None,
        }])
    });
    document.insert(0, top);
    document.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bridges_lead_to_the_real_machines() {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        folder.set_machine("tank", "192.168.1.7").expect("a board");
        folder.set_machine("greenhouse", "green.example.org:8883").expect("a board");
        let house = folder.files.get_mut("house.conf").expect("a file");
        house.push_str("standby_of 127.0.0.1:1\nlike_mosquitto true\n");
        let titles: Vec<_> = folder.machines().into_iter().map(|(_, _, address)| address).collect();
        assert_eq!(titles, ["green.example.org:8883", "192.168.1.7", "house.local"]);
        folder.set_machine("house", "house.local").expect("a board");
        let confs = folder.machine_confs();
        let green = &confs["machines/greenhouse/mosquitto.conf"];
        assert!(green.contains("\nlistener 8883\n") && green.contains(STATE), "{green}");
        let house = &confs["machines/house/mosquitto.conf"];
        for line in [
            "listener 1883",
            "address green.example.org:8883",
            "address 192.168.1.7:1883",
            "# Only in Twinboard: standby_of 127.0.0.1:1",
            "# Only in Twinboard: like_mosquitto true",
            "topic greenhouse/+ in 2",
        ] {
            assert!(house.lines().any(|found| found == line), "{line}: {house}");
        }
    }
}
