//! Takes passwords and authentication data out of a packet before it becomes part of a trace.
//! Captures, reports and windows read only the trace, so they cannot show them. `sharing.rs` deals
//! with user names.
//!
//! Of bytes that cannot be decoded, nobody knows which ones are a password. So all of them are
//! overwritten, except for those that tell the type and the length. That goes for every type,
//! because the rest of a CONNECT with a wrong length looks like other packets.

use bytes::{Bytes, BytesMut};
use twinboard_messaging::cable::frame;
use twinboard_messaging::mqtt::codec::{self, DecodeError};
use twinboard_messaging::mqtt::packet::{ConnAck, Notice, ProtocolLevel};
use twinboard_messaging::mqtt::{Packet, PacketKind, Properties, Property};

const HIDDEN: &[u8] = b"***";
/// This byte is invalid in text, flags and reason codes, so an overwritten packet cannot be decoded
/// either.
const FILLER: u8 = 0xff;
/// A body of this size is a packet id or a reason code. Overwriting it could make it valid.
const HARMLESS_BODY: usize = 2;

/// Hides the secrets of a packet, and returns its bytes without them. `decoded` is what `bytes`
/// mean at this `level`. A second call changes nothing.
pub(super) fn hide(
    bytes: Bytes,
    decoded: &mut Result<Packet, DecodeError>,
    level: ProtocolLevel,
) -> Bytes {
    let Ok(packet) = decoded else { return overwritten(&bytes, harmless_start(&bytes)) };
    let has_changed = match packet {
        Packet::Connect(connect) if matches!(connect.level, ProtocolLevel::Unknown(_)) => {
            return overwritten(&bytes, end_of_level(&bytes));
        }
        Packet::Connect(connect) => {
            let has_password = connect.password.is_some();
            if has_password {
                connect.password = Some(Bytes::from_static(HIDDEN));
            }
            hide_authentication_data(&mut connect.properties) || has_password
        }
        Packet::ConnAck(ConnAck { properties, .. }) | Packet::Auth(Notice { properties, .. }) => {
            hide_authentication_data(properties)
        }
        _ => false,
    };
    if !has_changed {
        return bytes;
    }
    let mut encoded = BytesMut::new();
    codec::write(packet, level, &mut encoded);
    encoded.freeze()
}

/// Returns whether there is such data. [MQTT 5.0, section 4.12]
fn hide_authentication_data(properties: &mut Properties) -> bool {
    if !properties.iter().any(|property| matches!(property, Property::AuthenticationData(_))) {
        return false;
    }
    let hidden = properties.iter().map(|property| match property {
        Property::AuthenticationData(_) => Property::AuthenticationData(HIDDEN),
        other => other,
    });
    *properties = Properties::of(&hidden.collect::<Vec<_>>());
    true
}

/// The type of bytes that cannot be decoded, if they are one whole packet or begin like a CONNECT.
pub(super) fn apparent_kind(bytes: &[u8]) -> Option<PacketKind> {
    match (frame::first(bytes), bytes) {
        (Ok(Some(frame)), _) => Some(frame.kind()),
        (_, [0x10, ..]) => Some(PacketKind::CONNECT),
        _ => None,
    }
}

/// How many of the first bytes of a malformed packet can stay.
fn harmless_start(bytes: &[u8]) -> usize {
    match bytes {
        // These tell that a client speaks WebSocket or TLS.
        [b'G', b'E', b'T', b' ', ..] => 4,
        [0x16, 3, ..] => 2,
        _ if apparent_kind(bytes).is_none() => 0,
        _ => match codec::lengths(bytes) {
            Ok(Some((header, body))) if body <= HARMLESS_BODY => header + body,
            Ok(Some((header, _))) => header,
            Ok(None) | Err(_) => 1,
        },
    }
}

/// Where the protocol level of a CONNECT ends. If the level is unknown, so is the format of the
/// rest.
fn end_of_level(connect: &[u8]) -> usize {
    let Ok(Some((header, _))) = codec::lengths(connect) else { return 0 };
    let Some(&[high, low]) = connect.get(header..header + 2) else { return header };
    // The fixed header, the length of the protocol name, that name, and the level.
    header + 2 + usize::from(u16::from_be_bytes([high, low])) + 1
}

fn overwritten(bytes: &[u8], from: usize) -> Bytes {
    let mut copy = bytes[..from.min(bytes.len())].to_vec();
    copy.resize(bytes.len(), FILLER);
    copy.into()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use twinboard_configuration::system::{CableName, HostName};
    use twinboard_messaging::cable::Direction;

    use crate::trace::{CableEnds, Endpoint, Event, PacketEvent, TraceBuilder};

    const SECRET: &[u8] = b"Tr0ub4dor";

    /// An MQTT string or binary field: its length in two bytes, and then its bytes.
    fn field(bytes: &[u8]) -> Vec<u8> {
        [&u16::try_from(bytes.len()).expect("short").to_be_bytes(), bytes].concat()
    }

    fn packet(first: u8, body: &[u8]) -> Vec<u8> {
        [&[first, u8::try_from(body.len()).expect("short")], body].concat()
    }

    /// A CONNECT with a will and a password.
    fn connect(protocol: &[u8], level: u8, will_topic: &[u8]) -> Vec<u8> {
        let fields = [b"lamp", will_topic, b"off", b"anna", SECRET].map(field).concat();
        packet(0x10, &[&field(protocol)[..], &[level, 0xc6, 0, 60], &fields].concat())
    }

    /// The properties with the authentication method and data, after their length.
    fn authentication(data: &[u8]) -> Vec<u8> {
        let properties = [&[0x15][..], &field(b"PLAIN"), &[0x16], &field(data)].concat();
        packet(0, &properties)[1..].to_vec()
    }

    /// CONNECT, AUTH and CONNACK of MQTT 5.
    fn enhanced_login(data: &[u8]) -> Vec<u8> {
        let properties = authentication(data);
        let connect = [&field(b"MQTT")[..], &[5, 2, 0, 60], &properties, &field(b"lamp")].concat();
        let auth = [&[0x18][..], &properties].concat();
        let connack = [&[0, 0][..], &properties].concat();
        [packet(0x10, &connect), packet(0xf0, &auth), packet(0x20, &connack)].concat()
    }

    /// The packets that a trace has after a client has sent these bytes.
    fn recorded(stream: &[u8]) -> Vec<PacketEvent> {
        let mut builder = TraceBuilder::default();
        let target = Endpoint::Board(HostName::new("board1"));
        let ends = CableEnds::new(CableName::new("cable"), None, target);
        builder.connection_opened(1, &ends, "peer".to_owned());
        let events =
            builder.bytes_forwarded(1, Direction::Out, Duration::ZERO, &stream.to_vec().into());
        let packets = events.into_iter().map(|event| match event {
            Event::Packet(packet) => packet,
            other => panic!("not a packet: {other:?}"),
        });
        packets.collect()
    }

    fn bytes_of(packets: &[PacketEvent]) -> Vec<u8> {
        packets.iter().flat_map(|packet| packet.bytes.to_vec()).collect()
    }

    fn has_part_of_secret(bytes: &[u8]) -> bool {
        SECRET.windows(3).any(|part| bytes.windows(3).any(|window| window == part))
    }

    fn malformed_streams() -> Vec<Vec<u8>> {
        let valid = connect(b"MQTT", 4, b"gone");
        let mut streams = vec![
            connect(b"MQTT", 4, b"status/#"),
            connect(b"MQTT", 6, b"gone"),
            connect(b"MQXX", 4, b"gone"),
            [b"GET /mqtt HTTP/1.1\r\nAuthorization: ", SECRET].concat(),
            [b"POST / HTTP/1.1\r\n", &SECRET.repeat(30)[..]].concat(),
            [&[0x10, 0xff, 0xff, 0xff, 0x7f], &valid[2..]].concat(),
            [&[0x10, 0xff, 0xff, 0xff, 0xff], &valid[2..]].concat(),
            packet(0xf0, &[&[0x18][..], &authentication(SECRET)].concat()),
            packet(0x40, &[0, 0]),
            SECRET.to_vec(),
        ];
        for length in 1..valid.len() {
            // The connection ends in the middle of the CONNECT.
            streams.push(valid[..length].to_vec());
        }
        for length in 0..valid[1] {
            // The CONNECT is longer than it says.
            streams.push([&[0x10, length], &valid[2..]].concat());
        }
        streams
    }

    #[test]
    fn a_malformed_packet_keeps_its_length_and_its_error_but_no_password() {
        for stream in malformed_streams() {
            let packets = recorded(&stream);
            let bytes = bytes_of(&packets);
            assert!(!has_part_of_secret(&bytes), "{stream:02x?}");
            assert_eq!(bytes.len(), stream.len());
            for packet in packets {
                let saved = serde_json::to_string(&packet).expect("JSON");
                let read: PacketEvent = serde_json::from_str(&saved).expect(&saved);
                assert_eq!((&read.bytes, read.describe()), (&packet.bytes, packet.describe()));
            }
        }
        assert_eq!(
            recorded(&connect(b"MQTT", 4, b"status/#"))[0].describe(),
            "CONNECT of 50 bytes cannot be decoded: a topic that is published to must not contain + or #"
        );
        assert_eq!(
            recorded(&connect(b"MQTT", 4, b"gone")[..30])[0].describe(),
            "CONNECT of 30 bytes cannot be decoded: it is incomplete, or not MQTT"
        );
    }

    #[test]
    fn authentication_data_is_hidden_and_the_rest_stays() {
        let packets = recorded(&enhanced_login(SECRET));
        assert_eq!(bytes_of(&packets), enhanced_login(b"***"));
        assert_eq!(packets, recorded(&enhanced_login(b"***")));
    }

    #[test]
    fn the_secrets_in_an_older_trace_are_hidden_when_it_is_read() {
        for stream in
            [connect(b"MQTT", 4, b"status/#"), connect(b"MQTT", 4, b"gone"), enhanced_login(SECRET)]
        {
            let first = &stream[..2 + usize::from(stream[1])];
            let expected = recorded(first).remove(0);
            let mut older = serde_json::to_value(&expected).expect("JSON");
            older["bytes"] = hex::encode(first).into();
            older["text"] = "no packet: some reason".into();
            let read: PacketEvent = serde_json::from_value(older).expect("a packet");
            assert!(!has_part_of_secret(&read.bytes));
            assert_eq!(read, expected);
        }
    }
}
