//! The types of control packets: their numbers and names. [MQTT 5.0, table 2.1]

use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The type of a control packet: a number from 0 to 15.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize, Display,
)]
#[display("{}", self.name())]
#[serde(try_from = "String", into = "String")]
pub struct PacketKind(u8);

/// The text is not the name of a packet type.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "no packet is called {0:?}; write one of CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, \
         PUBCOMP, SUBSCRIBE, SUBACK, UNSUBSCRIBE, UNSUBACK, PINGREQ, PINGRESP, DISCONNECT, AUTH"
)]
pub struct NoSuchKind(String);

/// By number; 0 is reserved.
const NAMES: [&str; 16] = [
    "reserved",
    "CONNECT",
    "CONNACK",
    "PUBLISH",
    "PUBACK",
    "PUBREC",
    "PUBREL",
    "PUBCOMP",
    "SUBSCRIBE",
    "SUBACK",
    "UNSUBSCRIBE",
    "UNSUBACK",
    "PINGREQ",
    "PINGRESP",
    "DISCONNECT",
    "AUTH",
];

impl PacketKind {
    pub const CONNECT: Self = Self(1);
    pub const CONNACK: Self = Self(2);
    pub const PUBLISH: Self = Self(3);
    pub const PUBACK: Self = Self(4);
    pub const PUBREC: Self = Self(5);
    pub const PUBREL: Self = Self(6);
    pub const PUBCOMP: Self = Self(7);
    pub const SUBSCRIBE: Self = Self(8);
    pub const SUBACK: Self = Self(9);
    pub const UNSUBSCRIBE: Self = Self(10);
    pub const UNSUBACK: Self = Self(11);
    pub const PINGREQ: Self = Self(12);
    pub const PINGRESP: Self = Self(13);
    pub const DISCONNECT: Self = Self(14);
    pub const AUTH: Self = Self(15);

    /// The kind of a packet, from the first byte of its fixed header.
    pub fn of(first_byte: u8) -> Self {
        Self(first_byte >> 4)
    }

    /// The first byte of its packets; that of a PUBLISH has more flags. [MQTT 5.0, table 2.2]
    pub(super) fn first_byte(self) -> u8 {
        let has_flag = matches!(self, Self::PUBREL | Self::SUBSCRIBE | Self::UNSUBSCRIBE);
        self.0 << 4 | u8::from(has_flag) << 1
    }

    /// The name in the standard.
    pub fn name(self) -> &'static str {
        NAMES[usize::from(self.0)]
    }

    pub fn is_ping(self) -> bool {
        matches!(self, Self::PINGREQ | Self::PINGRESP)
    }
}

impl FromStr for PacketKind {
    type Err = NoSuchKind;

    fn from_str(text: &str) -> Result<Self, NoSuchKind> {
        let mut kinds = (1..=15).map(Self);
        let found = kinds.find(|kind| kind.name().eq_ignore_ascii_case(text));
        found.ok_or_else(|| NoSuchKind(text.to_owned()))
    }
}

impl TryFrom<String> for PacketKind {
    type Error = NoSuchKind;

    fn try_from(text: String) -> Result<Self, NoSuchKind> {
        text.parse()
    }
}

impl From<PacketKind> for String {
    fn from(kind: PacketKind) -> Self {
        kind.name().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers() {
        let check = |text: &str, expected: Option<PacketKind>| {
            assert_eq!(text.parse().ok(), expected, "{text}");
        };
        check("PUBREC", Some(PacketKind::PUBREC));
        check("publish", Some(PacketKind::PUBLISH));
        check("reserved", None);
        check("", None);
        assert_eq!(PacketKind::of(0x62), PacketKind::PUBREL);
        assert_eq!(PacketKind::of(0xf0).name(), "AUTH");
        assert!(PacketKind::of(0xd0).is_ping() && !PacketKind::of(0xe0).is_ping());
    }
}
