//! Decodes the MQTT packets that the clients of `twinboard bench` receive, without copies or
//! allocations. It knows no socket, and does not use the broker's own codec: a defect there must
//! not be repeated here. `packet` encodes the other direction.

use super::options::Protocol;
use super::packet::STAMP_BYTES;

/// One packet in the bytes that were read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Frame<'a> {
    /// Packet type and flags.
    pub first_byte: u8,
    /// The bytes after the remaining length.
    pub body: &'a [u8],
    /// Bytes of the whole packet.
    pub length: usize,
}

impl<'a> Frame<'a> {
    /// The first packet in `bytes`: `None` while it is incomplete, an error if its remaining length
    /// is malformed. [MQTT 3.1.1, section 2.2.3]
    pub(crate) fn split(bytes: &'a [u8]) -> Result<Option<Self>, MalformedPacket> {
        let mut length = 0;
        for at in 1..5 {
            let Some(byte) = bytes.get(at) else { return Ok(None) };
            length |= usize::from(byte & 0x7f) << (7 * (at - 1));
            if byte & 0x80 == 0 {
                let whole = at + 1 + length;
                let found = bytes.get(at + 1..whole);
                return Ok(found.map(|body| Self { first_byte: bytes[0], body, length: whole }));
            }
        }
        Err(MalformedPacket)
    }

    pub(crate) fn kind(&self) -> PacketKind {
        match self.first_byte >> 4 {
            2 => PacketKind::ConnAck,
            3 => PacketKind::Publish,
            4 => PacketKind::PubAck,
            5 => PacketKind::PubRec,
            6 => PacketKind::PubRel,
            7 => PacketKind::PubComp,
            9 => PacketKind::SubAck,
            _ => PacketKind::Other,
        }
    }

    /// The packet id of an acknowledgement.
    pub(crate) fn id(&self) -> Result<u16, MalformedPacket> {
        self.u16_at(0)
    }

    /// The reason code of an acknowledgement, or 0 if it has none. [MQTT 5, section 3.4.2.1]
    pub(crate) fn reason(&self) -> u8 {
        self.body.get(2).copied().unwrap_or(0)
    }

    /// Reads a PUBLISH that this load generator sent.
    pub(crate) fn parse_publish(
        &self,
        protocol: Protocol,
    ) -> Result<ReceivedPublish, MalformedPacket> {
        let qos = self.first_byte >> 1 & 3;
        let mut at = 2 + usize::from(self.u16_at(0)?);
        let mut id = 0;
        if qos > 0 {
            id = self.u16_at(at)?;
            at += 2;
        }
        if protocol == Protocol::V5 {
            let (bytes, properties) = varint(self.body.get(at..).ok_or(MalformedPacket)?)?;
            at += bytes + properties;
        }
        let stamp = self.body.get(at..at + STAMP_BYTES).ok_or(MalformedPacket)?;
        let publisher = u16::from_be_bytes([stamp[0], stamp[1]]);
        let number = u64::from_be_bytes(stamp[2..].try_into().map_err(|_| MalformedPacket)?);
        Ok(ReceivedPublish { qos, id, publisher, number })
    }

    /// How many unacknowledged messages of QoS 1 and 2 a CONNACK allows.
    /// [MQTT 5, section 3.2.2.3.3]
    pub(crate) fn receive_maximum(&self) -> Result<u16, MalformedPacket> {
        let (bytes, length) = varint(self.body.get(2..).ok_or(MalformedPacket)?)?;
        let mut rest = self.body.get(2 + bytes..2 + bytes + length).ok_or(MalformedPacket)?;
        while let Some((property, value)) = rest.split_first() {
            // 0x21 is Receive Maximum. Other properties are skipped by the size of their type: an
            // integer, a pair of strings (User Property), or one string.
            let length = match property {
                0x21 => {
                    let bytes = value.first_chunk().ok_or(MalformedPacket)?;
                    return Ok(u16::from_be_bytes(*bytes));
                }
                0x11 | 0x27 => 4,
                0x13 | 0x22 => 2,
                0x24 | 0x25 | 0x28..=0x2a => 1,
                0x26 => text_end(value, 0).and_then(|end| text_end(value, end))?,
                _ => text_end(value, 0)?,
            };
            rest = value.get(length..).ok_or(MalformedPacket)?;
        }
        Ok(u16::MAX)
    }

    fn u16_at(&self, at: usize) -> Result<u16, MalformedPacket> {
        let bytes = self.body.get(at..at + 2).ok_or(MalformedPacket)?;
        Ok(u16::from_be_bytes([bytes[0], bytes[1]]))
    }
}

/// The packet types that a client receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PacketKind {
    ConnAck,
    Publish,
    PubAck,
    PubRec,
    PubRel,
    PubComp,
    SubAck,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReceivedPublish {
    pub qos: u8,
    /// The packet id; 0 at QoS 0.
    pub id: u16,
    pub publisher: u16,
    /// The publisher counts its messages from 0.
    pub number: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the broker sent bytes that are not an MQTT packet")]
pub(crate) struct MalformedPacket;

/// Where the string that begins at `at` ends.
fn text_end(bytes: &[u8], at: usize) -> Result<usize, MalformedPacket> {
    let length = bytes.get(at..at + 2).ok_or(MalformedPacket)?;
    Ok(at + 2 + usize::from(u16::from_be_bytes([length[0], length[1]])))
}

/// Reads a variable byte integer: its length in bytes, and its value.
fn varint(bytes: &[u8]) -> Result<(usize, usize), MalformedPacket> {
    let mut number = 0;
    for (at, byte) in bytes.iter().take(4).enumerate() {
        number |= usize::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            return Ok((at + 1, number));
        }
    }
    Err(MalformedPacket)
}

#[cfg(test)]
mod tests {
    use super::super::packet::{ConnectOptions, PublishOptions, Template, connect};
    use super::*;

    #[test]
    fn a_frame_needs_all_its_bytes() {
        let bytes = [0x40, 2, 1, 2, 0xd0, 0];
        for length in 0..4 {
            assert_eq!(Frame::split(&bytes[..length]), Ok(None), "{length}");
        }
        let frame = Frame::split(&bytes).expect("a packet").expect("a whole one");
        assert_eq!((frame.kind(), frame.length, frame.id()), (PacketKind::PubAck, 4, Ok(0x102)));
        let next = Frame::split(&bytes[4..]).expect("a packet").expect("a whole one");
        assert_eq!((next.kind(), next.length), (PacketKind::Other, 2));
        assert_eq!(Frame::split(&[0x30, 0xff, 0xff, 0xff, 0xff, 1]), Err(MalformedPacket));
    }

    #[test]
    fn publish_is_written_and_read() {
        for protocol in [Protocol::V311, Protocol::V5] {
            for qos in 0..3 {
                for payload_bytes in [0, 10, 64, 300, 20_000] {
                    let options = PublishOptions {
                        protocol,
                        topic: "a/b",
                        qos,
                        retain: false,
                        numbered: false,
                        payload_bytes,
                        publisher: 7,
                    };
                    let mut out = Vec::new();
                    Template::new(&options).write(&mut out, 9, 1 << 40);
                    let frame = Frame::split(&out).expect("a packet").expect("a whole one");
                    assert_eq!((frame.length, frame.kind()), (out.len(), PacketKind::Publish));
                    let id = if qos == 0 { 0 } else { 9 };
                    let expected = ReceivedPublish { qos, id, publisher: 7, number: 1 << 40 };
                    assert_eq!(frame.parse_publish(protocol), Ok(expected));
                }
            }
        }
    }

    #[test]
    fn numbered_topics_end_in_the_number() {
        let options = PublishOptions {
            protocol: Protocol::V311,
            topic: "a/",
            qos: 1,
            retain: true,
            numbered: true,
            payload_bytes: 64,
            publisher: 0,
        };
        let mut out = Vec::new();
        Template::new(&options).write(&mut out, 1, 12_345);
        assert_eq!(&out[2..13], b"\0\x09a/0012345");
        let frame = Frame::split(&out).expect("a packet").expect("a whole one");
        assert_eq!(frame.parse_publish(Protocol::V311).map(|message| message.number), Ok(12_345));
        assert_eq!(frame.first_byte, 0x33);
    }

    #[test]
    fn the_receive_maximum_is_found_among_other_properties() {
        let check = |body: &[u8], expected| {
            let frame = Frame { first_byte: 0x20, body, length: 2 + body.len() };
            assert_eq!(frame.receive_maximum(), expected, "{body:?}");
        };
        check(&[0, 0, 0], Ok(u16::MAX));
        check(&[0, 0, 6, 0x22, 0, 10, 0x21, 0, 20], Ok(20));
        check(
            &[0, 0, 14, 0x12, 0, 1, b'a', 0x26, 0, 1, b'k', 0, 0, 0x21, 1, 0],
            Err(MalformedPacket),
        );
        check(&[0, 0, 13, 0x12, 0, 1, b'a', 0x26, 0, 1, b'k', 0, 0, 0x21, 1, 0], Ok(256));
        check(&[0, 0, 9], Err(MalformedPacket));
    }

    #[test]
    fn connect_has_the_options() {
        let mut out = Vec::new();
        let mut options = ConnectOptions {
            protocol: Protocol::V311,
            client_id: "ab",
            keep_alive_s: 60,
            persistent_session: false,
        };
        connect(&mut out, &options);
        assert_eq!(out, b"\x10\x0e\0\x04MQTT\x04\x02\0\x3c\0\x02ab");
        out.clear();
        options.protocol = Protocol::V5;
        options.persistent_session = true;
        connect(&mut out, &options);
        assert_eq!(out, b"\x10\x14\0\x04MQTT\x05\0\0\x3c\x05\x11\xff\xff\xff\xff\0\x02ab");
    }
}
