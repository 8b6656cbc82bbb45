//! Makes rumqttd send the acknowledgements that it holds back from a bridge.
//!
//! While a client has 100 messages unacknowledged, rumqttd's router sends it nothing, not even a
//! PUBACK [rumqttd 0.20, `router/scheduler.rs`]. A relay acknowledges a message only when the other
//! broker has. So with full windows at both ends, two rumqttd would wait for each other forever.
//!
//! A PUBREL wakes the router, too. So it is given a *waking message* with QoS 2, which reaches no
//! subscriber, and that message's PUBREL. The client sees neither answer. The router takes any
//! PUBREL for the oldest message, so one of the client's may be delivered before its own PUBREL.
//! MQTT allows that.

use bytes::{BufMut, BytesMut};
use rumqttd::protocol::{Error, Packet, Protocol, PubRel, PubRelReason, Publish};

use super::bridge_flag::WithBridgeFlag;
use super::guard::Guarded;

/// No message of a client can have this packet id. [MQTT-2.3.1-1]
const WAKING_ID: u16 = 0;
/// In rumqttd, no filter matches a topic that begins with `$`.
const WAKING_TOPIC: &str = "$wake";

/// The protocol of a board's rumqttd without the journal. rumqttd makes a copy for each connection.
#[derive(Debug, Clone, Default)]
pub(super) struct WithoutHeldAcks {
    protocol: Guarded<WithBridgeFlag>,
    /// Whether the client has published since the last waking message.
    may_await_ack: bool,
    /// Whether the waking message has no PUBREL yet.
    owes_pubrel: bool,
}

/// rumqttd's type takes a QoS and a packet id only from the bytes of its own `serialize`.
fn waking_message() -> Publish {
    const PUBLISH_WITH_QOS_2: u8 = 0b0011_0100;
    let mut bytes = BytesMut::new();
    bytes.put_u8(PUBLISH_WITH_QOS_2);
    bytes.put_u16(WAKING_ID);
    // The length of the topic, which is set below.
    bytes.put_u16(0);
    let mut message = Publish::deserialize(bytes.freeze());
    message.topic = WAKING_TOPIC.into();
    message
}

impl Protocol for WithoutHeldAcks {
    /// rumqttd calls this after each write, also if no bytes have come.
    fn read_mut(&mut self, stream: &mut BytesMut, max_size: usize) -> Result<Packet, Error> {
        if std::mem::take(&mut self.owes_pubrel) {
            let release = PubRel { pkid: WAKING_ID, reason: PubRelReason::Success };
            return Ok(Packet::PubRel(release, None));
        }
        let result = self.protocol.read_mut(stream, max_size);
        self.may_await_ack |= matches!(result, Ok(Packet::Publish(..)));
        let has_read_all = matches!(result, Err(Error::InsufficientBytes(_)));
        if has_read_all && self.may_await_ack && self.protocol.inner().is_bridge_with_full_window()
        {
            self.may_await_ack = false;
            self.owes_pubrel = true;
            return Ok(Packet::Publish(waking_message(), None));
        }
        result
    }

    fn write(&self, packet: Packet, buffer: &mut BytesMut) -> Result<usize, Error> {
        match packet {
            Packet::PubRec(answer, _) if answer.pkid == WAKING_ID => Ok(0),
            Packet::PubComp(answer, _) if answer.pkid == WAKING_ID => Ok(0),
            packet => self.protocol.write(packet, buffer),
        }
    }
}
