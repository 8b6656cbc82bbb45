//! The config file of broker 2, in mosquitto's format. The bridge belongs to that broker.

use std::num::NonZeroU16;
use std::path::Path;
use std::{fmt, fs};

use rumqttc::QoS;
use shared::Outcome;

/// One of the two brokers. `side as usize` is its index in a pair.
#[derive(Clone, Copy, PartialEq)]
pub enum Side {
    Broker1,
    Broker2,
}

impl Side {
    pub const BOTH: [Self; 2] = [Self::Broker1, Self::Broker2];

    pub fn other(self) -> Self {
        if self == Self::Broker1 { Self::Broker2 } else { Self::Broker1 }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "broker {}", *self as usize + 1)
    }
}

/// A `topic` line. One with `both` gives two rules.
#[derive(Clone)]
pub struct Rule {
    pub pattern: String,
    pub from: Side,
    pub qos: QoS,
}

#[derive(Clone)]
pub struct Config {
    pub ports: [u16; 2],
    pub rules: Vec<Rule>,
    /// The lines with an option that this app does not know.
    pub ignored: Vec<usize>,
}

impl Config {
    pub fn read(path: &Path) -> Outcome<Self> {
        let name = path.display();
        let text = fs::read_to_string(path).map_err(|error| format!("{name}: {error}"))?;
        let (mut address, mut listener, mut rules) = (None, None, Vec::new());
        let mut ignored = Vec::new();
        // Some editors begin a file with a byte order mark.
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
            let words: Vec<_> = line.split_whitespace().collect();
            let result = match words[..] {
                ["address", address_text] => {
                    let (host, port) =
                        address_text.split_once(':').unwrap_or((address_text, "1883"));
                    set_port(&mut address, host, port)
                }
                ["listener", port] => set_port(&mut listener, "localhost", port),
                ["listener", port, host] => set_port(&mut listener, host, port),
                ["topic", pattern, ref rest @ ..] => add_rules(&mut rules, pattern, rest),
                ["address" | "listener" | "topic", ..] => Err("a word is missing or too many"),
                [] | ["connection", ..] => Ok(()),
                [comment, ..] if comment.starts_with('#') => Ok(()),
                [option, ..] => {
                    eprintln!("{name}:{number}: ignored {option:?}, which this app does not know");
                    ignored.push(number);
                    Ok(())
                }
            };
            result.map_err(|why| format!("{name}:{number}: {line:?}: {why}"))?;
        }
        match (address, listener) {
            (Some(port1), Some(port2)) if port1 != port2 => {
                Ok(Self { ports: [port1, port2], rules, ignored })
            }
            _ => Err(format!("{name} needs a listener, and an address with another port").into()),
        }
    }

    pub fn rules_from(&self, side: Side) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(move |rule| rule.from == side)
    }

    /// The rule that copies a topic from this broker to the other.
    pub fn rule_for(&self, side: Side, topic: &str) -> Option<&Rule> {
        self.rules_from(side).find(|rule| rumqttc::matches(topic, &rule.pattern))
    }
}

fn set_port(place: &mut Option<u16>, host: &str, port: &str) -> Result<(), &'static str> {
    if host != "localhost" && host != "127.0.0.1" {
        return Err("both brokers run in this app, so the host must be localhost");
    }
    let port: NonZeroU16 = port.parse().map_err(|_| "a port is a number from 1 to 65535")?;
    if place.replace(port.get()).is_some() {
        return Err("this app takes only one such line");
    }
    Ok(())
}

/// Reads `topic PATTERN [DIRECTION [QOS]]`. As in mosquitto, the defaults are `out` and 0.
fn add_rules(rules: &mut Vec<Rule>, pattern: &str, rest: &[&str]) -> Result<(), &'static str> {
    if !rumqttc::valid_filter(pattern) || pattern.starts_with('$') {
        return Err("the pattern must be a topic filter that does not begin with $");
    }
    let sides: &[Side] = match rest.first() {
        Some(&"in") => &[Side::Broker1],
        Some(&"out") | None => &[Side::Broker2],
        Some(&"both") => &Side::BOTH,
        Some(_) => return Err("the direction must be in, out or both"),
    };
    let qos = match rest {
        [] | [_] | [_, "0"] => QoS::AtMostOnce,
        [_, "1"] => QoS::AtLeastOnce,
        [_, "2"] => QoS::ExactlyOnce,
        _ => return Err("the QoS must be 0, 1 or 2, and the last word"),
    };
    for &from in sides {
        if rules.iter().any(|rule| rule.from == from && overlap(&rule.pattern, pattern)) {
            return Err("it overlaps an earlier rule, and rumqttd would send such topics twice");
        }
        rules.push(Rule { pattern: pattern.to_owned(), from, qos });
    }
    Ok(())
}

/// Whether a topic can match both filters.
fn overlap(first: &str, second: &str) -> bool {
    let (mut first, mut second) = (first.split('/'), second.split('/'));
    loop {
        match (first.next(), second.next()) {
            (Some("#"), _) | (_, Some("#")) | (None, None) => return true,
            (Some(one), Some(other)) if one == other || one == "+" || other == "+" => {}
            _ => return false,
        }
    }
}
