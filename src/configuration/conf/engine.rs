//! Parses and prints the engines' names, as `scenario.toml` and the command line have them.
//!
//! ```text
//! engine = "mosquitto"                      for a board, in its scenario
//! --engine mosquitto                        for all boards
//! --engine board1=remote:10.0.0.7:1883      for one
//! ```

use std::fmt;
use std::str::FromStr;

use twinboard_messaging::broker::Address;

use super::mosquitto::parse_address;

/// The broker that a board runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Engine {
    /// Twinboard's own broker, in this process.
    #[default]
    Native,
    /// rumqttd, a library in this program.
    Rumqttd,
    /// The mosquitto that is installed on this machine.
    Mosquitto,
    /// The nats-server that is installed on this machine.
    Nats,
    /// A broker at this address, which the lab does not start or stop.
    Remote(Address),
}

impl Engine {
    /// The name without an address.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Rumqttd => "rumqttd",
            Self::Mosquitto => "mosquitto",
            Self::Nats => "nats",
            Self::Remote(_) => "remote",
        }
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            Self::Remote(address) => write!(f, ":{address}"),
            _ => Ok(()),
        }
    }
}

impl FromStr for Engine {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "native" => Ok(Self::Native),
            "rumqttd" => Ok(Self::Rumqttd),
            "mosquitto" => Ok(Self::Mosquitto),
            "nats" => Ok(Self::Nats),
            _ => match text.strip_prefix("remote:") {
                Some(address) => parse_address(address).map(Self::Remote),
                None => {
                    Err("write native, rumqttd, mosquitto, nats or remote:HOST:PORT".to_owned())
                }
            },
        }
    }
}

/// `--engine [BOARD=]ENGINE`: replaces the engine that the scenario names. The last option wins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineOverride {
    /// The board's name; none for all boards.
    pub board: Option<String>,
    pub engine: Engine,
}

impl FromStr for EngineOverride {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (board, engine) = match text.split_once('=') {
            Some((board, engine)) => (Some(board.to_owned()), engine),
            None => (None, text),
        };
        Ok(Self { board, engine: engine.parse()? })
    }
}

impl fmt::Display for EngineOverride {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.board {
            Some(board) => write!(f, "{board}={}", self.engine),
            None => self.engine.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_parsed_and_shown() {
        for text in [
            "native",
            "rumqttd",
            "one=mosquitto",
            "nats",
            "remote:10.0.0.7:1884",
            "two=remote:host:1883",
        ] {
            assert_eq!(
                text.parse::<EngineOverride>().map(|choice| choice.to_string()),
                Ok(text.to_owned())
            );
        }
        let check = |text: &str, expected: &str| {
            let error = text.parse::<EngineOverride>().expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        };
        check("one=mosquito", "write native, rumqttd, mosquitto, nats or remote:HOST:PORT");
        check("remote", "remote:HOST:PORT");
        check("one=remote:host:0", "from 1 to 65535");
    }
}
