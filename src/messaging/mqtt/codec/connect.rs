//! Decodes CONNECT and CONNACK. [MQTT 5.0, sections 3.1 and 3.2]

use bytes::Bytes;

use super::BRIDGE_BIT;
use super::body::Body;
use super::error::DecodeError;
use crate::mqtt::codec::property_rules::PropertyContext;
use crate::mqtt::packet::{ConnAck, Connect, ProtocolLevel, Will};
use crate::mqtt::{ClientId, Message, Packet, Properties, Property, QoS, Reason, Topic};

/// The return codes of MQTT 3.1.1 as reason codes of MQTT 5. [MQTT 3.1.1, table 3.1]
pub(super) const RETURN_CODES: [Reason; 6] = [
    Reason::Success,
    Reason::UnsupportedProtocolVersion,
    Reason::ClientIdentifierNotValid,
    Reason::ServerUnavailable,
    Reason::BadUserNameOrPassword,
    Reason::NotAuthorized,
];

// The flags of CONNECT. [MQTT 5.0, section 3.1.2.3]
const RESERVED: u8 = 0b0000_0001;
const CLEAN_START: u8 = 0b0000_0010;
const WILL: u8 = 0b0000_0100;
const WILL_QOS: u8 = 0b0001_1000;
const WILL_RETAIN: u8 = 0b0010_0000;
const PASSWORD: u8 = 0b0100_0000;
const USER_NAME: u8 = 0b1000_0000;

pub(super) fn connect(mut body: Body) -> Result<Packet, DecodeError> {
    let protocol = body.text()?;
    let byte = body.u8()?;
    let (level, bridge) = match (protocol.as_str(), byte & !BRIDGE_BIT) {
        ("MQTT", 4) => (ProtocolLevel::V311, byte & BRIDGE_BIT != 0),
        ("MQIsdp", 3) => (ProtocolLevel::V31, byte & BRIDGE_BIT != 0),
        ("MQTT", 5) if byte == 5 => (ProtocolLevel::V5, false),
        ("MQTT" | "MQIsdp", _) => (ProtocolLevel::Unknown(byte), false),
        _ => return Err(DecodeError::Value("the protocol name is not MQTT")), // [MQTT-3.1.2-1]
    };
    if matches!(level, ProtocolLevel::Unknown(_)) {
        // The format of the other fields is unknown, and the answer does not need them.
        return Ok(Packet::Connect(Box::new(Connect::unknown(level))));
    }
    body.level = level;
    let flags = body.u8()?;
    check_flags(flags, level)?;
    let keep_alive_s = body.u16()?;
    let properties = body.properties(PropertyContext::Connect)?;
    if properties.authentication_method().is_none()
        && properties.iter().any(|property| matches!(property, Property::AuthenticationData(_)))
    {
        return Err(DecodeError::Protocol("CONNECT has authentication data without a method"));
    }
    let client_id = ClientId::new(&body.text()?);
    let will = if flags & WILL == 0 { None } else { Some(will(flags, &mut body)?) };
    let username = if flags & USER_NAME == 0 { None } else { Some(body.text()?) };
    let password = if flags & PASSWORD == 0 { None } else { Some(body.binary()?) };
    body.expect_end()?;
    Ok(Packet::Connect(Box::new(Connect {
        level,
        bridge,
        client_id,
        clean_start: flags & CLEAN_START != 0,
        keep_alive_s,
        will,
        username,
        password,
        properties,
    })))
}

fn check_flags(flags: u8, level: ProtocolLevel) -> Result<(), DecodeError> {
    if flags & RESERVED != 0 {
        return Err(DecodeError::Value("the reserved flag of CONNECT is set")); // [MQTT-3.1.2-3]
    }
    if flags & WILL == 0 && flags & (WILL_QOS | WILL_RETAIN) != 0 {
        // [MQTT-3.1.2-11, -13, -15]
        return Err(DecodeError::Value("CONNECT has a will QoS or will retain without a will"));
    }
    if level != ProtocolLevel::V5 && flags & PASSWORD != 0 && flags & USER_NAME == 0 {
        // [MQTT 3.1.1: MQTT-3.1.2-22]; MQTT 5 allows it.
        return Err(DecodeError::Value("CONNECT has a password without a user name"));
    }
    Ok(())
}

fn will(flags: u8, body: &mut Body) -> Result<Will, DecodeError> {
    // [MQTT-3.1.2-14]
    let qos =
        QoS::from_level((flags & WILL_QOS) >> 3).ok_or(DecodeError::Value("the will has QoS 3"))?;
    let properties = body.properties(PropertyContext::Will)?;
    let topic = Topic::parse(&body.text()?).map_err(DecodeError::Topic)?;
    let payload = Bytes::copy_from_slice(&body.binary()?);
    let mut message = Message::new(topic, payload, qos, flags & WILL_RETAIN != 0);
    message.properties = properties.forwarded();
    Ok(Will {
        message,
        delay_s: properties.will_delay_s().unwrap_or(0),
        expiry_s: properties.message_expiry_s(),
    })
}

pub(super) fn connack(body: &mut Body) -> Result<ConnAck, DecodeError> {
    let flags = body.u8()?;
    let code = body.u8()?;
    let reason = if body.is_v5() {
        Reason::from_code(code).filter(|reason| reason.is_error() || *reason == Reason::Success)
    } else {
        RETURN_CODES.get(usize::from(code)).copied()
    };
    let reason = reason.ok_or(DecodeError::Value("CONNACK has a reserved return code"))?;
    if flags > 1 {
        return Err(DecodeError::Value("a reserved flag of CONNACK is set"));
    }
    // A broker that does not support MQTT 5 refuses it with a CONNACK of 3.1.1, without properties.
    let is_v3 = body.is_v5() && body.bytes.is_empty() && reason.is_error();
    let properties =
        if is_v3 { Properties::NONE } else { body.properties(PropertyContext::ConnAck)? };
    Ok(ConnAck { session_present: flags == 1, reason, properties })
}
