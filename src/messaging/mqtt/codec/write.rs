//! Encodes packets for the MQTT version of their connection. All versions share one [`Packet`]
//! type, so what only MQTT 5 has is left out for the older ones. [`publish_size`] gives the size of
//! a PUBLISH without encoding it.

use bytes::{BufMut, BytesMut};

use super::BRIDGE_BIT;
use super::connect::RETURN_CODES;
use crate::mqtt::packet::{
    Ack, ConnAck, Connect, FilterAck, Notice, ProtocolLevel, Publish, SubscribeOptions, Will,
};
use crate::mqtt::properties::{put_binary, put_var_int};
use crate::mqtt::{Packet, PacketId, PacketKind, Properties, Property, QoS, Reason};

/// Appends `packet` to `buffer`, encoded for `level`. MQTT 3.1.1 has no properties, and a reason
/// becomes the nearest return code or is omitted.
///
/// # Panics
/// When a string has more than 65,535 bytes or the packet more than 268,435,455. Topics and filters
/// cannot be that long. For other fields the caller must observe `max_packet_size`.
pub fn write(packet: &Packet, level: ProtocolLevel, buffer: &mut BytesMut) {
    let first = packet.kind().first_byte();
    match packet {
        Packet::Connect(connect) => write_connect(connect, buffer),
        Packet::ConnAck(connack) => write_connack(connack, level, buffer),
        Packet::Publish(publish) => write_publish(publish, level, buffer),
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            write_ack(first, ack, level, buffer);
        }
        Packet::Subscribe(subscribe) => {
            let mut body = start_body(subscribe.id, &subscribe.properties, level);
            for (filter, options) in &subscribe.filters {
                put_binary(&mut body, filter.as_str().as_bytes());
                body.put_u8(options_byte(*options, level));
            }
            put_packet(buffer, first, &body);
        }
        Packet::SubAck(ack) => write_suback(ack, level, buffer),
        Packet::Unsubscribe(unsubscribe) => {
            let mut body = start_body(unsubscribe.id, &unsubscribe.properties, level);
            for filter in &unsubscribe.filters {
                put_binary(&mut body, filter.as_str().as_bytes());
            }
            put_packet(buffer, first, &body);
        }
        Packet::UnsubAck(ack) => {
            let mut body = start_body(ack.id, &ack.properties, level);
            if level == ProtocolLevel::V5 {
                body.extend(ack.reasons.iter().map(|reason| reason.code()));
            }
            put_packet(buffer, first, &body);
        }
        Packet::PingReq | Packet::PingResp => put_packet(buffer, first, &[]),
        Packet::Disconnect(notice) | Packet::Auth(notice) => {
            write_notice(first, notice, level, buffer);
        }
    }
}

/// The size of an encoded PUBLISH, in bytes. `properties_len` is ignored before MQTT 5.
pub fn publish_size(
    topic_len: usize,
    properties_len: usize,
    payload_len: usize,
    qos: QoS,
    level: ProtocolLevel,
) -> usize {
    let body = publish_body_len(topic_len, properties_len, payload_len, qos, level);
    1 + var_int_len(body) + body
}

fn publish_body_len(
    topic_len: usize,
    properties_len: usize,
    payload_len: usize,
    qos: QoS,
    level: ProtocolLevel,
) -> usize {
    let id_len = if qos == QoS::AtMostOnce { 0 } else { 2 };
    let all_properties_len =
        if level == ProtocolLevel::V5 { var_int_len(properties_len) + properties_len } else { 0 };
    2 + topic_len + id_len + all_properties_len + payload_len
}

fn var_int_len(value: usize) -> usize {
    match value {
        0..=127 => 1,
        128..=16_383 => 2,
        16_384..=2_097_151 => 3,
        _ => 4,
    }
}

fn write_publish(publish: &Publish, level: ProtocolLevel, buffer: &mut BytesMut) {
    let flags = u8::from(publish.dup) << 3 | publish.qos.level() << 1 | u8::from(publish.retain);
    let topic = publish.topic.as_str().as_bytes();
    let properties_len = publish.properties.as_bytes().len();
    let body_len =
        publish_body_len(topic.len(), properties_len, publish.payload.len(), publish.qos, level);
    // The fixed header has at most five bytes.
    buffer.reserve(5 + body_len);
    buffer.put_u8(PacketKind::PUBLISH.first_byte() | flags);
    put_length(buffer, body_len);
    put_binary(buffer, topic);
    if let Some(id) = publish.packet_id {
        buffer.put_u16(id.get());
    }
    put_properties(buffer, &publish.properties, level);
    buffer.put_slice(&publish.payload);
}

fn write_connack(connack: &ConnAck, level: ProtocolLevel, buffer: &mut BytesMut) {
    let mut body = BytesMut::new();
    body.put_u8(u8::from(connack.session_present));
    if level == ProtocolLevel::V5 {
        body.put_u8(connack.reason.code());
        put_properties(&mut body, &connack.properties, level);
    } else {
        body.put_u8(return_code(connack.reason));
    }
    put_packet(buffer, PacketKind::CONNACK.first_byte(), &body);
}

/// The return code of MQTT 3.1.1 that is nearest to `reason`.
fn return_code(reason: Reason) -> u8 {
    let same = RETURN_CODES.iter().position(|code| *code == reason);
    let unavailable = 3;
    same.and_then(|code| u8::try_from(code).ok()).unwrap_or(unavailable)
}

/// The reason "success" without properties is omitted. [MQTT 5.0, section 3.4.2.1]
fn write_ack(first: u8, ack: &Ack, level: ProtocolLevel, buffer: &mut BytesMut) {
    let [high, low] = ack.id.get().to_be_bytes();
    if level != ProtocolLevel::V5 || ack.reason == Reason::Success && ack.properties.is_empty() {
        return buffer.put_slice(&[first, 2, high, low]);
    }
    if ack.properties.is_empty() {
        return buffer.put_slice(&[first, 3, high, low, ack.reason.code()]);
    }
    let mut body = BytesMut::from(&[high, low, ack.reason.code()][..]);
    put_properties(&mut body, &ack.properties, level);
    put_packet(buffer, first, &body);
}

fn write_suback(ack: &FilterAck, level: ProtocolLevel, buffer: &mut BytesMut) {
    let mut body = start_body(ack.id, &ack.properties, level);
    body.extend(ack.reasons.iter().map(|reason| {
        let failed = level != ProtocolLevel::V5 && reason.is_error();
        if failed { Reason::UnspecifiedError.code() } else { reason.code() }
    }));
    put_packet(buffer, PacketKind::SUBACK.first_byte(), &body);
}

/// [MQTT 5.0, sections 3.14.2.1 and 3.15.2.1]
fn write_notice(first: u8, notice: &Notice, level: ProtocolLevel, buffer: &mut BytesMut) {
    let mut body = BytesMut::new();
    if level == ProtocolLevel::V5
        && (notice.reason != Reason::Success || !notice.properties.is_empty())
    {
        body.put_u8(notice.reason.code());
        if !notice.properties.is_empty() {
            put_properties(&mut body, &notice.properties, level);
        }
    }
    put_packet(buffer, first, &body);
}

fn write_connect(connect: &Connect, buffer: &mut BytesMut) {
    let level = connect.level;
    let name = if level == ProtocolLevel::V31 { "MQIsdp" } else { "MQTT" };
    let will = connect.will.as_ref();
    let will_flags = match will {
        Some(Will { message, .. }) => {
            0b100 | message.qos.level() << 3 | u8::from(message.retain) << 5
        }
        None => 0,
    };
    let flags = u8::from(connect.clean_start) << 1
        | will_flags
        | u8::from(connect.password.is_some()) << 6
        | u8::from(connect.username.is_some()) << 7;
    let mut body = BytesMut::new();
    put_binary(&mut body, name.as_bytes());
    body.put_u8(level.number() | if connect.bridge { BRIDGE_BIT } else { 0 });
    body.put_u8(flags);
    body.put_u16(connect.keep_alive_s);
    put_properties(&mut body, &connect.properties, level);
    put_binary(&mut body, connect.client_id.as_str().as_bytes());
    if let Some(will) = will {
        let mut intervals = Vec::new();
        if let Some(seconds) = will.expiry_s {
            intervals.push(Property::MessageExpiryInterval(seconds));
        }
        if will.delay_s > 0 {
            intervals.push(Property::WillDelayInterval(will.delay_s));
        }
        put_properties(&mut body, &will.message.properties.with(&intervals), level);
        put_binary(&mut body, will.message.topic.as_str().as_bytes());
        put_binary(&mut body, &will.message.payload);
    }
    if let Some(username) = &connect.username {
        put_binary(&mut body, username.as_bytes());
    }
    if let Some(password) = &connect.password {
        put_binary(&mut body, password);
    }
    put_packet(buffer, PacketKind::CONNECT.first_byte(), &body);
}

fn options_byte(options: SubscribeOptions, level: ProtocolLevel) -> u8 {
    let qos = options.qos.level();
    if level != ProtocolLevel::V5 {
        return qos;
    }
    qos | u8::from(options.no_local) << 2
        | u8::from(options.retain_as_published) << 3
        | (options.retain_handling as u8) << 4
}

fn start_body(id: PacketId, properties: &Properties, level: ProtocolLevel) -> BytesMut {
    let mut body = BytesMut::from(&id.get().to_be_bytes()[..]);
    put_properties(&mut body, properties, level);
    body
}

fn put_properties(buffer: &mut BytesMut, properties: &Properties, level: ProtocolLevel) {
    if level == ProtocolLevel::V5 {
        let bytes = properties.as_bytes();
        put_length(buffer, bytes.len());
        buffer.put_slice(bytes);
    }
}

fn put_packet(buffer: &mut BytesMut, first: u8, body: &[u8]) {
    buffer.put_u8(first);
    put_length(buffer, body.len());
    buffer.put_slice(body);
}

fn put_length(buffer: &mut BytesMut, len: usize) {
    put_var_int(buffer, u32::try_from(len).expect("a packet has less than 256 MiB"));
}
