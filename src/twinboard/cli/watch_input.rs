//! Parses the commands that `twinboard watch` reads from standard input, and its `--fault` option.
//!
//! Most commands change the cables in front of the brokers: `2: fault drop = { packet = "PUBREC" }`
//! drops the next PUBREC at the second broker, and `mend` clears the faults of all cables.

use std::sync::LazyLock;

use serde::Deserialize;
use twinboard_configuration::conf::{characters, toml_error};
use twinboard_messaging::cable::fault::{FORMS, NAMES};
use twinboard_messaging::cable::{CableCommand, Fault};

use super::help;

pub(crate) static HELP: LazyLock<String> = LazyLock::new(|| {
    let commands = [
        (r#"fault direction = "in", delay = { ms = 20 }"#, "a fault for one direction only"),
        ("2: fault hold = {}", "only at the second address"),
        ("clear drop", "clears all faults with this name"),
        ("release 3", "releases 3 held packets in each direction"),
        ("held", "lists the faults and the held packets"),
        ("reset", "closes all connections once"),
        ("mend", "clears all faults"),
        ("quit", "ends, and prints the verdict"),
    ];
    help::lines(FORMS, "fault ", "") + &help::lines(&commands, "", "")
});

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum WatchCommand {
    /// Changes all cables, or only the cable with this index.
    Cable(Option<usize>, CableCommand),
    ListFaults,
    Help,
    Empty,
    Quit,
}

impl WatchCommand {
    pub(crate) fn parse(line: &str) -> Result<Self, String> {
        let line = line.trim();
        let (index, text) = split_cable_index(line)?;
        let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
        let rest = rest.trim();
        let command = match (word, rest) {
            ("", "") => return Ok(Self::Empty),
            ("help", "") => return Ok(Self::Help),
            ("held", "") => return Ok(Self::ListFaults),
            ("quit" | "exit", "") => return Ok(Self::Quit),
            ("fault", rest) => CableCommand::Set(fault(rest)?),
            ("clear", name) if NAMES.contains(&name) => CableCommand::Clear(name.to_owned()),
            ("clear", name) => {
                return Err(format!(
                    "there is no fault `{name}`: write one of {}",
                    NAMES.join(", ")
                ));
            }
            ("release", rest) => CableCommand::Release { direction: None, packets: packets(rest)? },
            ("reset", "") => CableCommand::Reset,
            ("mend", "") => CableCommand::Mend,
            _ => {
                return Err(format!("there is no command `{line}`; `help` lists the commands"));
            }
        };
        Ok(Self::Cable(index, command))
    }
}

/// Splits `2: mend` into the index 1 and `mend`. A line without a number has no index.
fn split_cable_index(line: &str) -> Result<(Option<usize>, &str), String> {
    let Some((number, rest)) = line.split_once(':') else { return Ok((None, line)) };
    if !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return Ok((None, line));
    }
    match number.parse::<usize>() {
        Ok(number) if number > 0 => Ok((Some(number - 1), rest.trim())),
        _ => Err("the addresses are numbered from 1".to_owned()),
    }
}

/// Parses the argument of `release`, which is 1 by default.
fn packets(text: &str) -> Result<u64, String> {
    if text.is_empty() {
        return Ok(1);
    }
    text.parse().map_err(|_| format!("`release` takes a number of packets, not `{text}`"))
}

/// Reads a fault in the syntax of scenario.toml: `direction = "in", drop = { packet = "PUBREC" }`.
pub(crate) fn fault(text: &str) -> Result<Fault, String> {
    #[derive(Deserialize)]
    struct FaultLine {
        fault: Fault,
    }
    let line: FaultLine = toml::from_str(&format!("fault = {{ {text} }}")).map_err(|error| {
        let cause = characters::first_odd(text)
            .map_or_else(|| toml_error::plain(error.message()), |odd| odd.to_string());
        format!("`{text}` is not a valid fault: {cause}")
    })?;
    Ok(line.fault)
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::cable::fault::{Delay, Drop, Hold};
    use twinboard_messaging::cable::{Direction, PacketSelector};
    use twinboard_messaging::mqtt::PacketKind;

    use super::*;

    #[test]
    fn commands_are_parsed() {
        let check = |line: &str, expected: WatchCommand| {
            assert_eq!(WatchCommand::parse(line), Ok(expected), "{line}");
        };
        let drop = Fault::both(Drop(PacketSelector::next_of(PacketKind::PUBREC)));
        check("", WatchCommand::Empty);
        check(" help ", WatchCommand::Help);
        check("held", WatchCommand::ListFaults);
        check("quit", WatchCommand::Quit);
        check(
            "fault drop = { packet = \"PUBREC\" }",
            WatchCommand::Cable(None, CableCommand::Set(drop)),
        );
        let delay = Fault::one_way(Direction::In, Delay { ms: 5, ..Delay::default() });
        let line = "2: fault direction = \"in\", delay = { ms = 5 }";
        check(line, WatchCommand::Cable(Some(1), CableCommand::Set(delay)));
        check(
            "1: fault hold = {}",
            WatchCommand::Cable(Some(0), CableCommand::Set(Fault::both(Hold::default()))),
        );
        check("clear drop", WatchCommand::Cable(None, CableCommand::Clear("drop".to_owned())));
        check(
            "release",
            WatchCommand::Cable(None, CableCommand::Release { direction: None, packets: 1 }),
        );
        check(
            "release 7",
            WatchCommand::Cable(None, CableCommand::Release { direction: None, packets: 7 }),
        );
        check("reset", WatchCommand::Cable(None, CableCommand::Reset));
        check("1:mend", WatchCommand::Cable(Some(0), CableCommand::Mend));
    }

    #[test]
    fn errors_name_the_mistake() {
        let check = |line: &str, expected: &str| {
            let error = WatchCommand::parse(line).expect_err(line);
            assert!(error.contains(expected), "{line}: {error}");
        };
        check("dance", "`help` lists the commands");
        check("mend it", "there is no command `mend it`");
        check("clear dorp", "there is no fault `dorp`: write one of cut,");
        check("fault dorp = {}", "there is no fault `dorp`");
        check("fault", "no fault is named here");
        check("fault drop = {", "is not a valid fault");
        check("release all", "takes a number of packets");
        check("0: mend", "the addresses are numbered from 1");
    }

    #[test]
    fn help_lists_valid_commands_and_all_faults() {
        for line in HELP.lines().filter(|line| line.starts_with("  ")) {
            let command = line.trim().split("   ").next().expect("a first part");
            assert!(
                WatchCommand::parse(command).is_ok(),
                "{command}: {:?}",
                WatchCommand::parse(command)
            );
        }
        for name in NAMES {
            assert!(HELP.contains(name), "{name}");
        }
    }
}
