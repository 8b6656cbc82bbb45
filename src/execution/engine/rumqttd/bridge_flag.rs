//! Lets rumqttd accept the bridge flag in CONNECT, which the lab's relay sets. As in mosquitto,
//! such a client gets live messages with their retain flag, and does not get its own. It can also
//! change the QoS of a subscription (`bridge_qos`). Other clients see no difference.
//!
//! rumqttd's router clears the retain flag and does not remember the publisher, but it keeps the
//! properties of MQTT 5. So these two facts pass through it as user properties, which no client
//! gets.

use std::cell::RefCell;

use bytes::{Bytes, BytesMut};
use rumqttd::protocol::v4::V4;
use rumqttd::protocol::{
    Error, LastWillProperties, Packet, Protocol, PubAck, PubAckReason, PublishProperties,
};
use twinboard_configuration::conf::rumqttd::MAX_INFLIGHT;
use twinboard_messaging::mqtt::packet::{self, ProtocolLevel};
use twinboard_messaging::mqtt::{QoS, codec};

use super::AckOrder;
use super::bridge_qos::BridgeQos;

const RETAIN: &str = "retain";
const FROM_BRIDGE: &str = "bridge";
/// How the body of a bridge's CONNECT begins: the protocol name, and level 4 with the highest bit
/// set.
const BRIDGE_PROTOCOL: &[u8] = b"\0\x04MQTT\x84";

/// rumqttd's codec for MQTT 3.1.1, extended by the flag. rumqttd makes a copy for each connection.
#[derive(Debug, Clone, Default)]
pub(super) struct WithBridgeFlag {
    has_flag: bool,
    /// None before CONNECT.
    client: Option<String>,
    /// The router expects acknowledgements in order, also for messages that were dropped or lowered
    /// to QoS 0. Those are made up here, and `read_mut` returns each when its turn has come.
    acks: RefCell<AckOrder<Packet>>,
    qos: RefCell<BridgeQos>,
}

impl WithBridgeFlag {
    /// Whether the client is a bridge, and has as many unacknowledged messages as the router allows.
    pub(super) fn is_bridge_with_full_window(&self) -> bool {
        self.has_flag && self.acks.borrow().len() >= MAX_INFLIGHT
    }

    /// The user properties that carry the publishing bridge and the retain flag through the router.
    fn marks(&self, retain: bool) -> Vec<(String, String)> {
        let mut marks = Vec::new();
        if self.has_flag
            && let Some(client) = &self.client
        {
            marks.push((FROM_BRIDGE.to_owned(), client.clone()));
        }
        if retain {
            marks.push((RETAIN.to_owned(), String::new()));
        }
        marks
    }

    /// Gives an encoded PUBLISH the QoS that the client has requested, and notes who must
    /// acknowledge it to the router. rumqttd's type shows neither the QoS nor the packet id.
    fn lower_qos(&self, bytes: Bytes, is_echo: bool) -> Bytes {
        let Ok(packet::Packet::Publish(mut publish)) = codec::decode(&bytes, ProtocolLevel::V311)
        else {
            return bytes;
        };
        let Some(id) = publish.packet_id else { return bytes };
        if let Some(limit) = self.qos.borrow().limit(&publish.topic) {
            publish.qos = publish.qos.min(limit);
        }
        if publish.qos == QoS::AtMostOnce {
            publish.packet_id = None;
            publish.dup = false;
        }
        let pkid = id.get();
        if is_echo || publish.packet_id.is_none() {
            // The router takes PUBACK for any QoS.
            let answer = Packet::PubAck(PubAck { pkid, reason: PubAckReason::Success }, None);
            self.acks.borrow_mut().answer_instead(pkid, answer);
        } else {
            self.acks.borrow_mut().passed_on(pkid);
        }
        let mut lowered = BytesMut::new();
        codec::write(&packet::Packet::Publish(publish), ProtocolLevel::V311, &mut lowered);
        lowered.freeze()
    }
}

/// Removes the flag from a CONNECT, which may be incomplete. Returns whether it had it.
fn take_flag(connect: &mut [u8]) -> bool {
    // The last byte of the remaining length has no continuation bit.
    let Some(last) = connect.iter().skip(1).position(|byte| byte & 0x80 == 0) else { return false };
    let body = &mut connect[last + 2..];
    let has_flag = body.starts_with(BRIDGE_PROTOCOL);
    if has_flag {
        body[BRIDGE_PROTOCOL.len() - 1] = ProtocolLevel::V311.number();
    }
    has_flag
}

impl Protocol for WithBridgeFlag {
    /// rumqttd calls this after each write, also if no bytes have come.
    fn read_mut(&mut self, stream: &mut BytesMut, max_size: usize) -> Result<Packet, Error> {
        if let Some(answer) = self.acks.get_mut().next_due() {
            return Ok(answer);
        }
        if self.client.is_none() {
            self.has_flag |= take_flag(stream);
        }
        let mut packet = V4.read_mut(stream, max_size)?;
        match &mut packet {
            Packet::Connect(connect, _, will, properties, _) => {
                self.qos.get_mut().connect(
                    &connect.client_id,
                    connect.clean_session,
                    self.has_flag,
                );
                self.client = Some(connect.client_id.clone());
                *properties = will.as_ref().map(|will| LastWillProperties {
                    user_properties: self.marks(will.retain),
                    delay_interval: None,
                    payload_format_indicator: None,
                    message_expiry_interval: None,
                    content_type: None,
                    response_topic: None,
                    correlation_data: None,
                });
            }
            Packet::Publish(publish, properties) => {
                let user_properties = self.marks(publish.retain);
                *properties =
                    Some(PublishProperties { user_properties, ..PublishProperties::default() });
            }
            Packet::Subscribe(request, _) => self.qos.get_mut().subscribe(request),
            Packet::PubAck(ack, _) => self.acks.get_mut().answered(ack.pkid),
            Packet::PubRec(ack, _) => self.acks.get_mut().answered(ack.pkid),
            _ => {}
        }
        Ok(packet)
    }

    /// Encodes a packet for the client. For a bridge, it restores the retain flag of a message,
    /// lowers its QoS, and drops an *echo*: a live message that the bridge has published itself.
    fn write(&self, mut packet: Packet, buffer: &mut BytesMut) -> Result<usize, Error> {
        if let Packet::SubAck(answer, _) = &mut packet {
            self.qos.borrow_mut().correct(answer);
        }
        let Packet::Publish(mut publish, properties) = packet else {
            return V4.write(packet, buffer);
        };
        let mut is_echo = false;
        if self.has_flag {
            let marks = properties.unwrap_or_default().user_properties;
            let mark = |name| marks.iter().find(|(key, _)| key == name).map(|(_, value)| value);
            is_echo = !publish.retain && mark(FROM_BRIDGE) == self.client.as_ref();
            publish.retain |= mark(RETAIN).is_some();
        } else if !self.qos.borrow().is_active() {
            return V4.write(Packet::Publish(publish, None), buffer);
        }
        let mut bytes = BytesMut::new();
        V4.write(Packet::Publish(publish, None), &mut bytes)?;
        let bytes = self.lower_qos(bytes.freeze(), is_echo);
        if is_echo {
            return Ok(0);
        }
        buffer.extend_from_slice(&bytes);
        Ok(bytes.len())
    }
}
