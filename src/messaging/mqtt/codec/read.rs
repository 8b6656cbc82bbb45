//! Decodes the packets of MQTT 3.1, 3.1.1 and 5, and refuses malformed ones. [`Reader`] takes them
//! from the stream of a connection, and [`decode`] reads a single complete packet. CONNECT and
//! CONNACK are left to `connect`.

use bytes::{Buf, Bytes, BytesMut};

use super::body::{Body, utf8};
use super::connect;
use super::error::DecodeError;
use crate::mqtt::codec::property_rules::PropertyContext;
use crate::mqtt::packet::{
    Ack, FilterAck, Notice, ProtocolLevel, Publish, RetainHandling, Subscribe, SubscribeOptions,
    Unsubscribe,
};
use crate::mqtt::{Filter, Packet, PacketId, PacketKind, Properties, QoS, Reason, Topic};

const SHORT_ACK_BYTES: usize = 4;

/// How much larger than `max_packet_size` a packet from another broker may be. It had that size when a client sent it, and
/// then its topic and its properties can grow.
pub const LARGER_FROM_BROKER: usize = 1024;

/// Decodes the packets of one direction of a connection.
#[derive(Debug, Clone)]
pub struct Reader {
    level: ProtocolLevel,
    max_packet_size: usize,
    /// The topic of the last PUBLISH, to be shared: most clients publish to the same topic again.
    last_topic: Option<Topic>,
}

impl Reader {
    /// `level` is used until a CONNECT is read. A packet of more than `max_packet_size` bytes is an
    /// error as soon as its length is known.
    pub fn new(level: ProtocolLevel, max_packet_size: usize) -> Self {
        Self { level, max_packet_size, last_topic: None }
    }

    /// Removes the first packet from `buffer` and decodes it. `None` if the packet is not complete.
    ///
    /// # Errors
    /// When the packet is invalid. The connection must be closed. [MQTT-4.8.0-1]
    pub fn read(&mut self, buffer: &mut BytesMut) -> Result<Option<Packet>, DecodeError> {
        let packet = self.read_packet(buffer)?;
        if let Some(Packet::Connect(connect)) = &packet {
            self.level = connect.level;
            if connect.bridge {
                self.max_packet_size = self.max_packet_size.saturating_add(LARGER_FROM_BROKER);
            }
        }
        Ok(packet)
    }

    fn read_packet(&mut self, buffer: &mut BytesMut) -> Result<Option<Packet>, DecodeError> {
        let Self { level, max_packet_size, .. } = *self;
        if max_packet_size >= SHORT_ACK_BYTES
            && let Some(packet) = short_ack(buffer)
        {
            buffer.advance(SHORT_ACK_BYTES);
            return Ok(Some(packet));
        }
        let Some((header_len, body_len)) = lengths(buffer)? else { return Ok(None) };
        if level == ProtocolLevel::V5 && header_len > 2 && buffer[header_len - 1] == 0 {
            return Err(DecodeError::Length); // [MQTT-1.5.5-1]
        }
        let size = header_len + body_len;
        if size > max_packet_size {
            return Err(DecodeError::TooLarge { size, limit: max_packet_size });
        }
        check_first_byte(buffer[0], level)?;
        if buffer.len() < size {
            return Ok(None);
        }
        let frame = buffer.split_to(size).freeze();
        read_frame(frame, header_len, level, &mut self.last_topic).map(Some)
    }
}

/// The first packet, if it is an acknowledgement with a packet id and nothing else. Most packets at QoS 1 and 2 are.
fn short_ack(buffer: &[u8]) -> Option<Packet> {
    let &[first, 2, high, low, ..] = buffer else { return None };
    let ack = PacketId::new(u16::from_be_bytes([high, low]))?.into();
    let kind = PacketKind::of(first);
    match kind {
        _ if first != kind.first_byte() => None,
        PacketKind::PUBACK => Some(Packet::PubAck(ack)),
        PacketKind::PUBREC => Some(Packet::PubRec(ack)),
        PacketKind::PUBREL => Some(Packet::PubRel(ack)),
        PacketKind::PUBCOMP => Some(Packet::PubComp(ack)),
        _ => None,
    }
}

/// Decodes `bytes`, which must be exactly one packet. The packet shares the memory of `bytes`.
///
/// # Errors
/// When the packet is invalid, or `bytes` are shorter or longer than it.
pub fn decode(bytes: &Bytes, level: ProtocolLevel) -> Result<Packet, DecodeError> {
    let lengths = lengths(bytes)?.filter(|(header, body)| header + body == bytes.len());
    let (header_len, _) = lengths.ok_or(DecodeError::Length)?;
    check_first_byte(bytes[0], level)?;
    read_frame(bytes.clone(), header_len, level, &mut None)
}

fn read_frame(
    mut frame: Bytes,
    header_len: usize,
    level: ProtocolLevel,
    last: &mut Option<Topic>,
) -> Result<Packet, DecodeError> {
    let first = frame[0];
    frame.advance(header_len);
    let body = Body { name: PacketKind::of(first).name(), level, bytes: frame };
    if PacketKind::of(first) == PacketKind::PUBLISH {
        return publish(first & 0x0f, body, last);
    }
    packet(first, body)
}

/// The lengths of the fixed header and of the rest. `None` if the header is not complete.
///
/// # Errors
/// When the remaining length has more than four bytes. [MQTT 3.1.1, section 2.2.3]
pub fn lengths(buffer: &[u8]) -> Result<Option<(usize, usize)>, DecodeError> {
    let mut value = 0;
    for (index, byte) in buffer.iter().skip(1).take(4).enumerate() {
        value |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Ok(Some((index + 2, value)));
        }
    }
    if buffer.len() > 4 { Err(DecodeError::Length) } else { Ok(None) }
}

/// Checks the packet type and its reserved flags. A PUBLISH must not have both QoS bits set. [MQTT
/// 5.0, table 2.2]
fn check_first_byte(first: u8, level: ProtocolLevel) -> Result<(), DecodeError> {
    let kind = PacketKind::of(first);
    let valid = match kind {
        PacketKind::PUBLISH => first & 0b0110 != 0b0110,
        PacketKind::AUTH => first == kind.first_byte() && level == ProtocolLevel::V5,
        // The type 0 is reserved.
        _ => first == kind.first_byte() && first != 0,
    };
    if valid { Ok(()) } else { Err(DecodeError::FirstByte(first)) }
}

fn packet(first: u8, mut body: Body) -> Result<Packet, DecodeError> {
    let packet = match PacketKind::of(first) {
        PacketKind::CONNECT => return connect::connect(body),
        PacketKind::CONNACK => Packet::ConnAck(connect::connack(&mut body)?),
        PacketKind::PUBACK => Packet::PubAck(ack(&mut body, &PUBACK_REASONS)?),
        PacketKind::PUBREC => Packet::PubRec(ack(&mut body, &PUBACK_REASONS)?),
        PacketKind::PUBREL => Packet::PubRel(ack(&mut body, &PUBREL_REASONS)?),
        PacketKind::PUBCOMP => Packet::PubComp(ack(&mut body, &PUBREL_REASONS)?),
        PacketKind::SUBSCRIBE => subscribe(&mut body)?,
        PacketKind::SUBACK => {
            Packet::SubAck(filter_ack(&mut body, &SUBACK_REASONS_V3, &SUBACK_REASONS)?)
        }
        PacketKind::UNSUBSCRIBE => unsubscribe(&mut body)?,
        PacketKind::UNSUBACK => Packet::UnsubAck(filter_ack(&mut body, &[], &UNSUBACK_REASONS)?),
        PacketKind::PINGREQ => Packet::PingReq,
        PacketKind::PINGRESP => Packet::PingResp,
        PacketKind::DISCONNECT => Packet::Disconnect(notice(
            &mut body,
            PropertyContext::Disconnect,
            is_disconnect_reason,
        )?),
        _ => {
            use Reason::{ContinueAuthentication, ReAuthenticate, Success};
            let fits = |reason| matches!(reason, Success | ContinueAuthentication | ReAuthenticate);
            Packet::Auth(notice(&mut body, PropertyContext::Auth, fits)?)
        }
    };
    body.expect_end()?;
    Ok(packet)
}

/// The reasons of PUBACK and PUBREC. [MQTT 5.0, table 3-4] Mosquitto 2.1 sends the last one, too.
const PUBACK_REASONS: [Reason; 10] = [
    Reason::Success,
    Reason::NoMatchingSubscribers,
    Reason::UnspecifiedError,
    Reason::ImplementationSpecificError,
    Reason::NotAuthorized,
    Reason::TopicNameInvalid,
    Reason::PacketIdentifierInUse,
    Reason::QuotaExceeded,
    Reason::PayloadFormatInvalid,
    Reason::PacketTooLarge,
];

/// The reasons of PUBREL and PUBCOMP. [MQTT 5.0, table 3-6]
const PUBREL_REASONS: [Reason; 2] = [Reason::Success, Reason::PacketIdentifierNotFound];

/// The reasons of SUBACK. [MQTT 5.0, table 3-8]
const SUBACK_REASONS: [Reason; 12] = [
    Reason::Success,
    Reason::GrantedQos1,
    Reason::GrantedQos2,
    Reason::UnspecifiedError,
    Reason::ImplementationSpecificError,
    Reason::NotAuthorized,
    Reason::TopicFilterInvalid,
    Reason::PacketIdentifierInUse,
    Reason::QuotaExceeded,
    Reason::SharedSubscriptionsNotSupported,
    Reason::SubscriptionIdentifiersNotSupported,
    Reason::WildcardSubscriptionsNotSupported,
];

/// The return codes of SUBACK in MQTT 3.1.1. [MQTT-3.9.3-2]
const SUBACK_REASONS_V3: [Reason; 4] =
    [Reason::Success, Reason::GrantedQos1, Reason::GrantedQos2, Reason::UnspecifiedError];

/// The reasons of UNSUBACK. [MQTT 5.0, table 3-9]
const UNSUBACK_REASONS: [Reason; 7] = [
    Reason::Success,
    Reason::NoSubscriptionExisted,
    Reason::UnspecifiedError,
    Reason::ImplementationSpecificError,
    Reason::NotAuthorized,
    Reason::TopicFilterInvalid,
    Reason::PacketIdentifierInUse,
];

/// The reasons of DISCONNECT. [MQTT 5.0, table 3-10]
fn is_disconnect_reason(reason: Reason) -> bool {
    matches!(reason, Reason::Success | Reason::DisconnectWithWill) || reason.is_error()
}

fn ack(body: &mut Body, allowed: &[Reason]) -> Result<Ack, DecodeError> {
    let id = body.packet_id()?;
    let is_allowed = |reason| allowed.contains(&reason);
    let Notice { reason, properties } = notice(body, PropertyContext::Ack, is_allowed)?;
    Ok(Ack { id, reason, properties })
}

/// The reason and the properties at the end of a packet. Both may be omitted.
/// [MQTT 5.0, sections 3.4.2.1, 3.14.2.1 and 3.15.2.1]
fn notice(
    body: &mut Body,
    part: PropertyContext,
    is_allowed: impl Fn(Reason) -> bool,
) -> Result<Notice, DecodeError> {
    if !body.is_v5() || body.bytes.is_empty() {
        return Ok(Notice::default());
    }
    let reason = body.reason(is_allowed)?;
    let properties = if body.bytes.is_empty() { Properties::NONE } else { body.properties(part)? };
    Ok(Notice { reason, properties })
}

fn publish(flags: u8, mut body: Body, last: &mut Option<Topic>) -> Result<Packet, DecodeError> {
    // [MQTT-3.3.1-4]
    let qos = QoS::from_level(flags >> 1 & 0b11).ok_or(DecodeError::Value("PUBLISH has QoS 3"))?;
    let dup = flags & 0b1000 != 0;
    if dup && qos == QoS::AtMostOnce {
        return Err(DecodeError::Value("PUBLISH has DUP with QoS 0")); // [MQTT-3.3.1-2]
    }
    let len = usize::from(body.u16()?);
    let name = body.take(len)?;
    let packet_id = if qos == QoS::AtMostOnce { None } else { Some(body.packet_id()?) };
    let properties = body.properties(PropertyContext::Publish)?;
    let topic = if name.is_empty() && body.is_v5() {
        if properties.topic_alias().is_none() {
            return Err(DecodeError::Protocol("PUBLISH has neither a topic nor an alias"));
        }
        Topic::omitted()
    } else if let Some(topic) = last.as_ref()
        && topic.as_str().as_bytes() == &name[..]
    {
        topic.clone()
    } else {
        let topic = Topic::parse(utf8(&name)?).map_err(DecodeError::Topic)?;
        last.insert(topic).clone()
    };
    let retain = flags & 1 != 0;
    let payload = body.bytes;
    Ok(Packet::Publish(Publish { dup, qos, retain, topic, packet_id, properties, payload }))
}

fn subscribe(body: &mut Body) -> Result<Packet, DecodeError> {
    let id = body.packet_id()?;
    let properties = body.properties(PropertyContext::Subscribe)?;
    let mut filters = Vec::new();
    while !body.bytes.is_empty() {
        let filter = Filter::parse(&body.text()?).map_err(DecodeError::Filter)?;
        let options = body.u8()?;
        let options = if body.is_v5() { options_v5(options) } else { options_v3(options) }?;
        if options.no_local && filter.group().is_some() {
            // [MQTT-3.8.3-4]
            return Err(DecodeError::Protocol("a shared subscription cannot have no local"));
        }
        filters.push((filter, options));
    }
    if filters.is_empty() {
        return Err(DecodeError::Protocol("SUBSCRIBE names no filter")); // [MQTT-3.8.3-2]
    }
    Ok(Packet::Subscribe(Subscribe { id, filters, properties }))
}

fn options_v3(byte: u8) -> Result<SubscribeOptions, DecodeError> {
    // [MQTT-3-8.3-4]
    let qos =
        QoS::from_level(byte).ok_or(DecodeError::Value("SUBSCRIBE asks for a QoS above 2"))?;
    Ok(SubscribeOptions::from(qos))
}

/// [MQTT 5.0, section 3.8.3.1]
fn options_v5(byte: u8) -> Result<SubscribeOptions, DecodeError> {
    if byte & 0b1100_0000 != 0 {
        // [MQTT-3.8.3-5]
        return Err(DecodeError::Value("a reserved bit of a subscription's options is set"));
    }
    let too_high = DecodeError::Protocol("SUBSCRIBE asks for a QoS above 2");
    let retain_handling = match byte >> 4 {
        0 => RetainHandling::Send,
        1 => RetainHandling::SendIfNew,
        2 => RetainHandling::DoNotSend,
        _ => return Err(DecodeError::Protocol("SUBSCRIBE has a retain handling of 3")),
    };
    Ok(SubscribeOptions {
        qos: QoS::from_level(byte & 0b11).ok_or(too_high)?,
        no_local: byte & 0b0100 != 0,
        retain_as_published: byte & 0b1000 != 0,
        retain_handling,
    })
}

fn unsubscribe(body: &mut Body) -> Result<Packet, DecodeError> {
    let id = body.packet_id()?;
    let properties = body.properties(PropertyContext::Unsubscribe)?;
    let mut filters = Vec::new();
    while !body.bytes.is_empty() {
        filters.push(Filter::parse(&body.text()?).map_err(DecodeError::Filter)?);
    }
    if filters.is_empty() {
        return Err(DecodeError::Protocol("UNSUBSCRIBE names no filter")); // [MQTT-3.10.3-2]
    }
    Ok(Packet::Unsubscribe(Unsubscribe { id, filters, properties }))
}

/// SUBACK or UNSUBACK, with the reasons that it may have in each version.
fn filter_ack(
    body: &mut Body,
    allowed_v3: &[Reason],
    allowed_v5: &[Reason],
) -> Result<FilterAck, DecodeError> {
    let id = body.packet_id()?;
    let properties = body.properties(PropertyContext::Ack)?;
    let allowed = if body.is_v5() { allowed_v5 } else { allowed_v3 };
    let mut reasons = Vec::new();
    // UNSUBACK has no reasons before MQTT 5.
    while !body.bytes.is_empty() && !allowed.is_empty() {
        reasons.push(body.reason(|reason| allowed.contains(&reason))?);
    }
    Ok(FilterAck { id, reasons, properties })
}
