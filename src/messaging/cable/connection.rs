//! Decodes the packets of one connection through a cable. It remembers what later packets need: the
//! protocol level, the client id and the topics. Faults and the trace refer to packets by client
//! and topic, although a PUBREC, for example, contains neither.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::cable::effect::Direction;
use crate::mqtt::codec::{self, DecodeError};
use crate::mqtt::packet::{ProtocolLevel, Publish};
use crate::mqtt::{ClientId, Packet, PacketId, Topic};

/// What is known of one connection. It must decode the packets in the order of the stream.
#[derive(Debug, Clone, Default)]
pub struct ConnectionTracker {
    level: ProtocolLevel,
    client: Option<ClientId>,
    is_retained_query: bool,
    directions: [DirectionState; 2],
}

#[derive(Debug, Clone, Default)]
struct DirectionState {
    /// Topic aliases that the sender set. [MQTT 5.0, section 3.3.2.3.4]
    aliases: BTreeMap<u16, Topic>,
    /// The topics of the sender's unacknowledged messages, by packet id.
    topics: BTreeMap<PacketId, Topic>,
    /// Those of these messages whose PUBREL was sent.
    released: BTreeSet<PacketId>,
    /// The topics of released messages whose packet id a new one has taken before their PUBCOMP.
    /// MQTT forbids that, but rumqttd does it.
    displaced: BTreeMap<PacketId, Topic>,
}

/// A decoded packet and its topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodedPacket {
    /// The packet, or why its bytes are malformed.
    pub packet: Result<Packet, DecodeError>,
    /// The topic of the PUBLISH that the packet is or belongs to, with its alias resolved.
    pub topic: Option<Topic>,
}

impl ConnectionTracker {
    /// The protocol level of the CONNECT; MQTT 3.1.1 before the CONNECT.
    pub fn level(&self) -> ProtocolLevel {
        self.level
    }

    /// The client id of the CONNECT, or the one that the broker assigned.
    pub fn client(&self) -> Option<&ClientId> {
        self.client.as_ref()
    }

    pub(super) fn is_retained_query(&self) -> bool {
        self.is_retained_query
    }

    /// Decodes the next packet. `bytes` must be one complete packet.
    pub fn decode(&mut self, direction: Direction, bytes: &Bytes) -> DecodedPacket {
        let packet = codec::decode(bytes, self.level);
        let topic = match &packet {
            Ok(Packet::Connect(connect)) => {
                self.level = connect.level;
                self.is_retained_query = connect.is_of_retained_query();
                self.client = Some(connect.client_id.clone());
                None
            }
            Ok(Packet::Publish(publish)) => {
                self.directions[direction as usize].record_publish(publish)
            }
            Ok(Packet::PubAck(ack)) => {
                self.directions[direction.opposite() as usize].topics.remove(&ack.id)
            }
            Ok(Packet::PubComp(ack)) => {
                self.directions[direction.opposite() as usize].record_pubcomp(ack.id)
            }
            Ok(Packet::PubRec(ack)) => {
                self.directions[direction.opposite() as usize].topics.get(&ack.id).cloned()
            }
            Ok(Packet::PubRel(ack)) => self.directions[direction as usize].record_pubrel(ack.id),
            _ => None,
        };
        // A broker may assign the client id. [MQTT 5.0, section 3.2.2.3.7]
        if let Ok(Packet::ConnAck(connack)) = &packet
            && let Some(client_id) = connack.properties.assigned_client_id()
        {
            self.client = Some(ClientId::new(client_id));
        }
        DecodedPacket { packet, topic }
    }
}

impl DirectionState {
    fn record_publish(&mut self, publish: &Publish) -> Option<Topic> {
        let alias = publish.properties.topic_alias();
        let topic = if publish.topic.is_omitted() {
            self.aliases.get(&alias?)?.clone()
        } else {
            publish.topic.clone()
        };
        if let Some(alias) = alias {
            self.aliases.insert(alias, topic.clone());
        }
        if let Some(id) = publish.packet_id
            && let Some(old) = self.topics.insert(id, topic.clone())
            && !publish.dup
            && self.released.remove(&id)
        {
            self.displaced.insert(id, old);
        }
        Some(topic)
    }

    fn record_pubrel(&mut self, id: PacketId) -> Option<Topic> {
        let topic = self.topics.get(&id)?.clone();
        self.released.insert(id);
        Some(topic)
    }

    fn record_pubcomp(&mut self, id: PacketId) -> Option<Topic> {
        self.displaced.remove(&id).or_else(|| {
            self.released.remove(&id);
            self.topics.remove(&id)
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;
    use crate::mqtt::packet::Connect;
    use crate::mqtt::{Properties, Property, QoS};

    fn bytes(packet: &Packet, level: ProtocolLevel) -> Bytes {
        let mut bytes = BytesMut::new();
        codec::write(packet, level, &mut bytes);
        bytes.freeze()
    }

    fn publish(topic: &str, id: u16, alias: Option<u16>) -> Packet {
        let topic =
            if topic.is_empty() { Topic::omitted() } else { Topic::parse(topic).expect("") };
        let properties = alias.map(Property::TopicAlias);
        Packet::Publish(Publish {
            dup: false,
            qos: QoS::ExactlyOnce,
            retain: false,
            topic,
            packet_id: PacketId::new(id),
            properties: Properties::of(properties.as_slice()),
            payload: Bytes::new(),
        })
    }

    #[test]
    fn topics_of_handshakes_and_aliases_are_resolved() {
        let mut tracker = ConnectionTracker::default();
        let connect =
            Connect { client_id: ClientId::new("me"), ..Connect::unknown(ProtocolLevel::V5) };
        let received = |id| Packet::PubRec(PacketId::new(id).expect("not 0").into());
        let release = |id| Packet::PubRel(PacketId::new(id).expect("not 0").into());
        let complete = |id| Packet::PubComp(PacketId::new(id).expect("not 0").into());
        let mut check = |direction, packet: Packet, topic: Option<&str>| {
            let decoded = tracker.decode(direction, &bytes(&packet, ProtocolLevel::V5));
            assert_eq!(decoded.topic.as_ref().map(Topic::as_str), topic, "{packet:?}");
            assert_eq!(decoded.packet, Ok(packet));
        };
        check(Direction::Out, Packet::Connect(Box::new(connect)), None);
        check(Direction::Out, publish("a", 1, Some(7)), Some("a"));
        check(Direction::Out, publish("", 2, Some(7)), Some("a"));
        check(Direction::Out, publish("", 3, Some(8)), None);
        check(Direction::In, publish("b", 1, None), Some("b"));
        check(Direction::In, received(2), Some("a"));
        check(Direction::Out, received(1), Some("b"));
        check(Direction::Out, release(1), Some("a"));
        check(Direction::In, release(9), None);
        check(Direction::In, complete(1), Some("a"));
        check(Direction::In, complete(1), None);
        assert_eq!(tracker.client(), Some(&ClientId::new("me")));
    }

    #[test]
    fn a_packet_id_that_is_reused_before_pubcomp_keeps_both_topics() {
        let mut tracker = ConnectionTracker::default();
        let id = PacketId::MIN;
        for (direction, packet, topic) in [
            (Direction::Out, publish("old", 1, None), "old"),
            (Direction::In, Packet::PubRec(id.into()), "old"),
            (Direction::Out, Packet::PubRel(id.into()), "old"),
            (Direction::Out, publish("new", 1, None), "new"),
            (Direction::In, Packet::PubComp(id.into()), "old"),
            (Direction::In, Packet::PubRec(id.into()), "new"),
            (Direction::Out, Packet::PubRel(id.into()), "new"),
            (Direction::In, Packet::PubComp(id.into()), "new"),
        ] {
            let decoded = tracker.decode(direction, &bytes(&packet, ProtocolLevel::V311));
            assert_eq!(decoded.topic.as_ref().map(Topic::as_str), Some(topic), "{packet:?}");
        }
    }
}
