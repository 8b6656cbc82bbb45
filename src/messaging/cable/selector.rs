//! Selects the packets that a fault applies to: by type, topic, client and number.
//!
//! In the network fault `drop = { packet = "PUBREC", nth = 2 }`, the table is a [`PacketSelector`].
//! It counts the matching packets that pass, and selects only the second one.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::cable::effect::PacketContext;
use crate::mqtt::{Filter, PacketKind, Topic};

/// For example "the 2nd PUBREC of card1_monitor". A field that is left out matches every packet,
/// but pings are selected only if `packet` names them.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct PacketSelector {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub packet: Option<PacketKind>,
    /// A filter for the topic of the PUBLISH that the packet is or belongs to. The topics of
    /// handshakes that began before the fault was set are unknown, so they do not match.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<Filter>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The first matching packet that is selected, counted from 1 since the fault was set.
    pub nth: u64,
    /// How many matching packets are selected from there on; 0 is all.
    pub times: u64,
    /// How many packets matched so far.
    #[serde(skip)]
    pub matched: u64,
}

impl Default for PacketSelector {
    fn default() -> Self {
        Self { packet: None, topic: None, client: None, nth: 1, times: 1, matched: 0 }
    }
}

impl PacketSelector {
    /// Selects the next packet of this type.
    pub fn next_of(packet: PacketKind) -> Self {
        Self { packet: Some(packet), ..Self::default() }
    }

    /// Whether the fault applies to this packet. Must be called once for each packet, because it
    /// counts them.
    pub fn selects(&mut self, packet: &PacketContext<'_>) -> bool {
        if self.is_exhausted() || !self.matches(packet.frame.kind(), packet.client, packet.topic) {
            return false;
        }
        self.matched += 1;
        self.matched >= self.nth.max(1)
    }

    /// Whether no more packets will be selected.
    pub fn is_exhausted(&self) -> bool {
        self.times > 0 && self.matched >= self.nth.max(1) - 1 + self.times
    }

    /// Whether a packet is one of those that the selector counts.
    pub fn matches(&self, kind: PacketKind, client: Option<&str>, topic: Option<&Topic>) -> bool {
        let kind_matches = self.packet.map_or(!kind.is_ping(), |wanted| wanted == kind);
        let client_matches = self.client.as_deref().is_none_or(|id| client == Some(id));
        let topic_matches = |filter: &Filter| topic.is_some_and(|topic| filter.matches(topic));
        kind_matches && client_matches && self.topic.as_ref().is_none_or(topic_matches)
    }
}

/// "the next PUBREC", "the 2nd PUBLISH to sensors/# of card1_monitor, 3 times", "every packet".
impl fmt::Display for PacketSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = self.packet.map_or("packet", PacketKind::name);
        match (self.nth.max(1), self.times) {
            (1, 0) => write!(f, "every {what}")?,
            (1, _) => write!(f, "the next {what}")?,
            (nth, _) => write!(f, "the {}{} {what}", nth, ordinal(nth))?,
        }
        if let Some(topic) = &self.topic {
            write!(f, " to {topic}")?;
        }
        if let Some(client) = &self.client {
            write!(f, " of {client}")?;
        }
        match (self.nth.max(1), self.times) {
            (1, 0) | (_, 1) => Ok(()),
            (_, 0) => f.write_str(" and all after it"),
            (_, times) => write!(f, ", {times} times"),
        }
    }
}

fn ordinal(number: u64) -> &'static str {
    match (number % 10, number % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::cable::effect::Direction;
    use crate::cable::frame;

    const PUBREC: &[u8] = &[0x50, 2, 0, 1];
    const PING: &[u8] = &[0xc0, 0];

    /// The numbers of the selected packets, counted from 1.
    fn selected(
        mut selector: PacketSelector,
        packets: &[(&[u8], Option<&str>, &str)],
    ) -> Vec<usize> {
        let mut selected = Vec::new();
        for (number, (bytes, topic, client)) in (1..).zip(packets) {
            let frame = frame::first(bytes).expect("a packet").expect("whole");
            let topic = topic.map(|text| Topic::parse(text).expect("a topic"));
            let packet = PacketContext {
                now: Duration::ZERO,
                arrived: Duration::ZERO,
                connection: 1,
                direction: Direction::Out,
                frame,
                client: Some(client),
                topic: topic.as_ref(),
            };
            if selector.selects(&packet) {
                selected.push(number);
            }
        }
        selected
    }

    #[test]
    fn which_packets_are_selected() {
        let packets: &[(&[u8], Option<&str>, &str)] = &[
            (PING, None, "a"),
            (PUBREC, Some("x/1"), "a"),
            (PUBREC, Some("x/2"), "b"),
            (&[0x62, 2, 0, 1], Some("x/1"), "a"),
            (PUBREC, None, "a"),
        ];
        let any = PacketSelector::default;
        let check = |selector: PacketSelector, expected: &[usize]| {
            assert_eq!(selected(selector, packets), expected);
        };
        check(any(), &[2]);
        check(PacketSelector { times: 0, ..any() }, &[2, 3, 4, 5]);
        check(PacketSelector::next_of(PacketKind::PUBREC), &[2]);
        check(PacketSelector { nth: 2, ..PacketSelector::next_of(PacketKind::PUBREC) }, &[3]);
        check(
            PacketSelector { nth: 2, times: 2, ..PacketSelector::next_of(PacketKind::PUBREC) },
            &[3, 5],
        );
        check(
            PacketSelector { nth: 2, times: 0, ..PacketSelector::next_of(PacketKind::PUBREC) },
            &[3, 5],
        );
        check(PacketSelector { client: Some("b".to_owned()), ..any() }, &[3]);
        let topic = Some(Filter::parse("x/1").expect("a filter"));
        check(PacketSelector { topic, times: 0, ..any() }, &[2, 4]);
        check(PacketSelector { times: 0, ..PacketSelector::next_of(PacketKind::PINGREQ) }, &[1]);
        check(PacketSelector { nth: 9, ..any() }, &[]);
    }

    #[test]
    fn descriptions() {
        let check =
            |selector: PacketSelector, expected: &str| assert_eq!(selector.to_string(), expected);
        let any = PacketSelector::default;
        check(PacketSelector::next_of(PacketKind::PUBREC), "the next PUBREC");
        check(PacketSelector { times: 0, ..any() }, "every packet");
        check(PacketSelector { nth: 2, ..any() }, "the 2nd packet");
        check(PacketSelector { nth: 13, times: 0, ..any() }, "the 13th packet and all after it");
        let of = Some("card1".to_owned());
        check(
            PacketSelector { times: 3, client: of, ..PacketSelector::next_of(PacketKind::PUBLISH) },
            "the next PUBLISH of card1, 3 times",
        );
    }
}
