//! The limits that the files set for the size of a bridge's messages, and which of them can block it.

use twinboard_messaging::mqtt::Direction;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use super::safety::Risk;
use crate::lint::system::{Link, Node, System};

/// The limits for the messages of one bridge in one direction, in bytes.
pub(super) struct SizeLimits<'a> {
    link: Link<'a>,
    /// None if that broker is not in the files.
    receiver: Option<&'a Node>,
    /// The receiver's `max_packet_size`.
    packet: Option<usize>,
    /// The receiver's `message_size_limit`.
    payload: Option<usize>,
    /// `bridge_max_packet_size`.
    of_bridge: Option<usize>,
}

impl<'a> SizeLimits<'a> {
    pub(super) fn of(system: &'a System, link: &Link<'a>, direction: Direction) -> Self {
        let receiver = link.sender(direction.opposite()).map(|node| &system.nodes[node]);
        let conf = receiver.map(|node| &node.conf);
        Self {
            link: *link,
            receiver,
            packet: conf
                .filter(|conf| conf.lines.options.contains_key("max_packet_size"))
                .map(|conf| conf.settings.limits.max_packet_size),
            payload: conf
                .map(|conf| conf.settings.limits.message_size_limit)
                .filter(|size| *size > 0),
            of_bridge: link.settings.max_packet_size.filter(|_| direction == Direction::Out),
        }
    }

    pub(super) fn lowest(&self) -> Option<usize> {
        let all = [self.packet, self.payload, self.of_bridge];
        all.into_iter().flatten().filter(|size| *size > 0).min()
    }

    /// The risk that too large messages with QoS 1 or 2 block the bridge.
    pub(super) fn risk(&self) -> Option<Risk> {
        self.risk_at_receiver().or_else(|| self.risk_at_bridge())
    }

    /// The risk that the receiver ends the connection over a message that is too large. With
    /// QoS 1, that message then blocks all others.
    pub(super) fn risk_at_receiver(&self) -> Option<Risk> {
        let ends_connection = self.packet.is_some()
            || self.payload.is_some() && self.link.settings.level == ProtocolLevel::V5;
        let receiver = self.receiver.filter(|_| ends_connection)?;
        Some(Risk::SizeLimit(receiver.name.clone()))
    }

    /// In mosquitto, each message that is too large to be sent keeps one of the places in flight.
    fn risk_at_bridge(&self) -> Option<Risk> {
        let can_block = self.of_bridge.is_some() && self.link.conf.settings.limits.like_mosquitto;
        can_block.then(|| Risk::BridgeSizeLimit(self.link.settings.name.clone()))
    }
}
