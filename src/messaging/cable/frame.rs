//! Splits a stream of bytes into MQTT packets. It reads only the fixed header, so a cable carries
//! packets of any version, and also those that a broker will refuse. [MQTT 3.1.1, section 2.2]

use bytes::Bytes;
use thiserror::Error;

use crate::mqtt::{PacketKind, codec};

/// The bytes of one complete packet, with its header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a>(&'a [u8]);

/// The stream cannot be split into packets any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("this is not MQTT")]
pub struct NotMqtt;

impl<'a> Frame<'a> {
    pub fn bytes(self) -> &'a [u8] {
        self.0
    }

    pub fn kind(self) -> PacketKind {
        PacketKind::of(self.0[0])
    }

    /// The packet as its sender would resend it: a PUBLISH of QoS 1 or 2 with DUP, a PUBREL
    /// unchanged. `None` for packets that are never resent. [MQTT-3.3.1-1, MQTT-4.4.0-1]
    pub fn to_retransmission(self) -> Option<Bytes> {
        const QOS_BITS: u8 = 0x06;
        const DUP_BIT: u8 = 0x08;
        let mut bytes = self.0.to_vec();
        match self.kind() {
            PacketKind::PUBLISH if bytes[0] & QOS_BITS != 0 => bytes[0] |= DUP_BIT,
            PacketKind::PUBREL => {}
            _ => return None,
        }
        Some(bytes.into())
    }
}

/// The first packet in `bytes`; `None` if it is not complete.
///
/// # Errors
/// When the remaining length is malformed, or the stream is TLS or a WebSocket. The rest of it can then only be passed on
/// unchanged. [MQTT 3.1.1, section 2.2.3]
pub fn first(bytes: &[u8]) -> Result<Option<Frame<'_>>, NotMqtt> {
    // A record of TLS begins with its type and the version. [RFC 8446, section 5.1]
    if matches!(bytes, [0x14..=0x17, 3, ..] | [b'G', b'E', b'T', ..] | [b'H', b'T', b'T', b'P', ..])
    {
        return Err(NotMqtt);
    }
    let lengths = codec::lengths(bytes).map_err(|_| NotMqtt)?;
    Ok(lengths.and_then(|(header, body)| bytes.get(..header + body)).map(Frame))
}

/// How many packets these bytes have; 1 if they are not MQTT.
pub fn count(bytes: &[u8]) -> u64 {
    let mut packets = 0;
    let mut start = 0;
    while let Ok(Some(frame)) = first(&bytes[start..]) {
        packets += 1;
        start += frame.bytes().len();
    }
    packets.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn complete_and_incomplete_packets() {
        let check = |bytes: &[u8], expected: Result<Option<usize>, NotMqtt>| {
            let found = first(bytes).map(|frame| frame.map(|frame| frame.bytes().len()));
            assert_eq!(found, expected, "{bytes:02x?}");
        };
        check(&[], Ok(None));
        check(&[0xc0], Ok(None));
        check(&[0xc0, 0x00], Ok(Some(2)));
        check(&[0xc0, 0x00, 0xc0], Ok(Some(2)));
        check(&[0x40, 0x02, 0x00], Ok(None));
        check(&[0x40, 0x02, 0x00, 0x01], Ok(Some(4)));
        check(&[0x30, 0x80], Ok(None));
        check(&[0x30, 0x80, 0x80, 0x80], Ok(None));
        check(&[0x30, 0x80, 0x80, 0x80, 0x80], Err(NotMqtt));
        check(&[0x30, 0xff, 0xff, 0xff, 0x7f], Ok(None));
        check(&[0x16, 3, 1, 2, 0, 1], Err(NotMqtt));
        check(b"GET /mqtt HTTP/1.1", Err(NotMqtt));
    }

    #[test]
    fn retransmissions() {
        let check = |bytes: &[u8], expected: Option<&[u8]>| {
            let frame = first(bytes).expect("a packet").expect("a whole one");
            assert_eq!(frame.to_retransmission().as_deref(), expected, "{bytes:02x?}");
        };
        check(&[0x32, 5, 0, 1, b'a', 0, 1], Some(&[0x3a, 5, 0, 1, b'a', 0, 1]));
        check(&[0x3d, 5, 0, 1, b'a', 0, 1], Some(&[0x3d, 5, 0, 1, b'a', 0, 1]));
        check(&[0x30, 3, 0, 1, b'a'], None);
        check(&[0x62, 2, 0, 1], Some(&[0x62, 2, 0, 1]));
        check(&[0x50, 2, 0, 1], None);
    }
}
