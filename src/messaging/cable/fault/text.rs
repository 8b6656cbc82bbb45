//! How a fault is written in TOML and JSON: a map with the name of one kind, and `direction` if the
//! fault applies to one direction only.
//!
//! For example, `{ direction = "in", delay = { ms = 20 } }` delays the packets that a client
//! receives. The reader is written by hand, so that its errors can list the kinds of faults.

use std::fmt;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use super::{Direction, Fault, FaultKind, NAMES};

const DIRECTION: &str = "direction";

#[derive(Serialize)]
struct SerializedFault<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    direction: Option<Direction>,
    #[serde(flatten)]
    kind: &'a FaultKind,
}

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        SerializedFault { direction: self.direction, kind: &self.kind }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(FaultVisitor)
    }
}

struct FaultVisitor;

impl<'de> Visitor<'de> for FaultVisitor {
    type Value = Fault;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a fault: one of {}", NAMES.join(", "))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fault, A::Error> {
        let mut direction = None;
        let mut kind = None;
        while let Some(key) = map.next_key::<String>()? {
            if key == DIRECTION {
                direction = Some(map.next_value::<Direction>()?);
                continue;
            }
            if !NAMES.contains(&key.as_str()) {
                return Err(A::Error::custom(format!(
                    "there is no fault `{key}`: write one of {}",
                    NAMES.join(", ")
                )));
            }
            // serde reads an enum from a map with one entry.
            let entry: Map<_, _> = [(key, map.next_value::<Value>()?)].into_iter().collect();
            let parsed = FaultKind::deserialize(Value::Object(entry)).map_err(A::Error::custom)?;
            if kind.replace(parsed).is_some() {
                return Err(A::Error::custom("this names two faults: set one at a time"));
            }
        }
        let no_fault = || format!("no fault is named here: write one of {}", NAMES.join(", "));
        Ok(Fault { direction, kind: kind.ok_or_else(|| A::Error::custom(no_fault()))? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cable::fault::{Cut, Delay, Drop, Hold};
    use crate::cable::selector::PacketSelector;
    use crate::mqtt::PacketKind;

    #[test]
    fn written_faults_are_read_back() {
        let check = |text: &str, expected: Fault, description: &str| {
            let read: Fault = toml::from_str(text).expect(text);
            assert_eq!(read, expected, "{text}");
            assert_eq!(read.to_string(), description);
            let written = serde_json::to_string(&expected).expect("text");
            let again: Fault = serde_json::from_str(&written).expect(&written);
            assert_eq!(again, expected, "{written}");
        };
        check("cut = {}", Fault::both(Cut {}), "cut");
        check("hold = {}", Fault::both(Hold::default()), "hold every packet");
        let next = Drop(PacketSelector { nth: 2, ..PacketSelector::next_of(PacketKind::PUBREC) });
        check(
            "direction = 'in'\ndrop = { packet = 'PUBREC', nth = 2 }",
            Fault::one_way(Direction::In, next),
            "drop the 2nd PUBREC (in)",
        );
        let delay = Delay { ms: 20, jitter_ms: 5, ..Delay::default() };
        check(
            "delay = { ms = 20, jitter_ms = 5 }",
            Fault::both(delay),
            "delay packets by 20 ms, give or take 5 ms",
        );
    }

    #[test]
    fn mistakes_are_explained() {
        let check = |text: &str, expected: &str| {
            let error = toml::from_str::<Fault>(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        };
        check("", "no fault is named here");
        check("dorp = {}", "there is no fault `dorp`");
        check("drop = {}\nhold = {}", "two faults");
        check("drop = { packet = 'PUBRIC' }", "no packet is called");
        check("drop = { pocket = 'PUBREC' }", "unknown field `pocket`");
        check("direction = 'up'\ncut = {}", "unknown variant `up`");
        check("delay = { }", "missing field `ms`");
    }
}
