//! Checks the steps of a scenario that set or clear a fault:
//! `fault = { cable = "display", delay = { ms = 20 } }`. Whether the cable exists is checked later,
//! because bridges are defined in the config files.

use toml::Value;
use twinboard_messaging::cable::fault::NAMES;
use twinboard_messaging::cable::{CableCommand, FaultKind};

use super::read::{ScenarioReader, suggestion};

impl ScenarioReader<'_> {
    /// Checks the keys of a `fault` before serde reads them, to give better messages. Returns
    /// whether they are correct. `at` is the byte offset for a mistake.
    pub(super) fn check_fault_keys(&mut self, at: usize, fault: &Value) -> bool {
        if !fault.get("cable").is_some_and(Value::is_str) {
            let help = "add `cable = \"…\"` with the name of a bridge, a program or a board";
            self.add_mistake(at, "this fault has no cable", Some(help.to_owned()));
            return false;
        }
        let keys = fault.as_table().into_iter().flat_map(toml::Table::keys);
        let mut fault_names = keys.filter(|key| !matches!(key.as_str(), "cable" | "direction"));
        fault_names.all(|name| self.check_fault_name(at, name))
    }

    fn check_fault_name(&mut self, at: usize, name: &str) -> bool {
        let is_known = NAMES.contains(&name);
        if !is_known {
            let help = suggestion(name, NAMES.iter().copied());
            self.add_mistake(at, format!("there is no fault `{name}`"), help);
        }
        is_known
    }

    pub(super) fn check_cable_command(&mut self, at: usize, command: &CableCommand) {
        match command {
            CableCommand::Clear(name) => {
                self.check_fault_name(at, name);
            }
            CableCommand::Release { packets: 0, .. } => {
                let help = "to release all packets, use `clear` with `fault = \"hold\"`";
                self.add_mistake(at, "`packets` must be 1 or more", Some(help.to_owned()));
            }
            CableCommand::Set(fault) => {
                if let FaultKind::Lose(lose) = &fault.kind
                    && !(0.0..=1.0).contains(&lose.chance)
                {
                    let help =
                        "0.01 means that, on average, one packet in a hundred ends the connection";
                    self.add_mistake(at, "`chance` must be 0 to 1", Some(help.to_owned()));
                }
            }
            _ => {}
        }
    }
}
