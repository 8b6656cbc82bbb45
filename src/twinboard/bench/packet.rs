//! Encodes the MQTT packets that the clients of `twinboard bench` send, directly into a buffer.
//! `frame` decodes the answers. The clients must be faster than the brokers that they measure, so a
//! PUBLISH is encoded once, as a [`Template`], and then only copied and numbered.

use super::frame::PacketKind;
use super::options::Protocol;

/// Each payload begins with the numbers of its publisher (2 bytes) and of the message (8 bytes).
pub(crate) const STAMP_BYTES: usize = 10;

/// The publisher number of probes, which test whether a bridge is connected. Not counted.
pub(crate) const PROBE_PUBLISHER: u16 = u16::MAX;

/// Decimal digits at the end of numbered topics.
const DIGITS: usize = 7;

/// The session expiry interval of a session that never expires. [MQTT 5, section 3.1.2.11.2]
const NEVER_EXPIRES: u32 = u32::MAX;

#[derive(Debug, Clone, Copy)]
pub(crate) struct ConnectOptions<'a> {
    pub protocol: Protocol,
    pub client_id: &'a str,
    pub keep_alive_s: u16,
    /// Whether the session continues after the connection, so that a durable broker stores it.
    pub persistent_session: bool,
}

pub(crate) fn connect(out: &mut Vec<u8>, options: &ConnectOptions<'_>) {
    let ConnectOptions { protocol, client_id, keep_alive_s, persistent_session } = *options;
    let is_v5 = protocol == Protocol::V5;
    let mut body = vec![0, 4, b'M', b'Q', b'T', b'T', if is_v5 { 5 } else { 4 }];
    // The only flag that is used is Clean Session.
    body.push(if persistent_session { 0 } else { 2 });
    body.extend_from_slice(&keep_alive_s.to_be_bytes());
    if is_v5 && persistent_session {
        // Five bytes of properties: the Session Expiry Interval.
        body.extend_from_slice(&[5, 0x11]);
        body.extend_from_slice(&NEVER_EXPIRES.to_be_bytes());
    } else if is_v5 {
        body.push(0);
    }
    push_text(&mut body, client_id);
    push_packet(out, 0x10, &body);
}

pub(crate) fn subscribe(out: &mut Vec<u8>, protocol: Protocol, filters: &[&str], qos: u8) {
    // The packet id is always 1. MQTT 5 adds an empty list of properties.
    let mut body = vec![0, 1];
    if protocol == Protocol::V5 {
        body.push(0);
    }
    for filter in filters {
        push_text(&mut body, filter);
        body.push(qos);
    }
    push_packet(out, 0x82, &body);
}

/// The topic of message `number`, if the messages have numbered topics.
pub(crate) fn numbered_topic(topic: &str, number: u64) -> String {
    format!("{topic}{number:0DIGITS$}")
}

/// Writes a retained PUBLISH with QoS 1 and no payload, which removes the topic's retained message.
/// [MQTT-3.3.1-10]
pub(crate) fn remove_retained(out: &mut Vec<u8>, protocol: Protocol, topic: &str, id: u16) {
    let mut body = Vec::new();
    push_text(&mut body, topic);
    body.extend_from_slice(&id.to_be_bytes());
    if protocol == Protocol::V5 {
        body.push(0);
    }
    push_packet(out, 0x33, &body);
}

pub(crate) fn disconnect(out: &mut Vec<u8>) {
    out.extend_from_slice(&[0xe0, 0]);
}

/// Writes a PUBACK, PUBREC, PUBREL or PUBCOMP.
pub(crate) fn acknowledge(out: &mut Vec<u8>, kind: PacketKind, id: u16) {
    let first = match kind {
        PacketKind::PubRec => 0x50,
        PacketKind::PubRel => 0x62,
        PacketKind::PubComp => 0x70,
        _ => 0x40,
    };
    let [high, low] = id.to_be_bytes();
    out.extend_from_slice(&[first, 2, high, low]);
}

/// A PUBLISH. Its packet id and the message's number are filled in when it is written.
#[derive(Debug, Clone)]
pub(crate) struct Template {
    bytes: Vec<u8>,
    /// The offset of the packet id, at QoS 1 and 2.
    id_at: Option<usize>,
    /// The offset of the digits at the end of a numbered topic.
    digits_at: Option<usize>,
    /// The offset of the message's number in the payload.
    number_at: usize,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct PublishOptions<'a> {
    pub protocol: Protocol,
    pub topic: &'a str,
    pub qos: u8,
    pub retain: bool,
    /// Whether each message has its own topic: `topic` followed by the message's number.
    pub numbered: bool,
    /// At least [`STAMP_BYTES`] are sent.
    pub payload_bytes: usize,
    pub publisher: u16,
}

impl Template {
    pub(crate) fn new(options: &PublishOptions<'_>) -> Self {
        let mut body = Vec::new();
        let mut digits_at = None;
        if options.numbered {
            push_text(&mut body, &numbered_topic(options.topic, 0));
            digits_at = Some(body.len() - DIGITS);
        } else {
            push_text(&mut body, options.topic);
        }
        let mut id_at = None;
        if options.qos > 0 {
            id_at = Some(body.len());
            body.extend_from_slice(&[0, 0]);
        }
        if options.protocol == Protocol::V5 {
            body.push(0);
        }
        let payload_at = body.len();
        body.extend_from_slice(&options.publisher.to_be_bytes());
        body.resize(payload_at + options.payload_bytes.max(STAMP_BYTES), b'x');
        let mut bytes = Vec::new();
        push_packet(&mut bytes, 0x30 | options.qos << 1 | u8::from(options.retain), &body);
        let header = bytes.len() - body.len();
        Self {
            bytes,
            id_at: id_at.map(|at| at + header),
            digits_at: digits_at.map(|at| at + header),
            number_at: payload_at + 2 + header,
        }
    }

    /// Writes message `number` with packet id `id`. QoS 0 has no packet id.
    #[inline]
    pub(crate) fn write(&self, out: &mut Vec<u8>, id: u16, number: u64) {
        let begin = out.len();
        out.extend_from_slice(&self.bytes);
        let packet = &mut out[begin..];
        packet[self.number_at..self.number_at + 8].copy_from_slice(&number.to_be_bytes());
        if let Some(at) = self.id_at {
            packet[at..at + 2].copy_from_slice(&id.to_be_bytes());
        }
        if let Some(at) = self.digits_at {
            let mut rest = number;
            for digit in packet[at..at + DIGITS].iter_mut().rev() {
                *digit = b"0123456789"[(rest % 10) as usize];
                rest /= 10;
            }
        }
    }
}

fn push_text(out: &mut Vec<u8>, text: &str) {
    let length = u16::try_from(text.len()).expect("a load's topics and names are short");
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(text.as_bytes());
}

/// Writes the first byte, the remaining length as a variable byte integer, and the body.
fn push_packet(out: &mut Vec<u8>, first: u8, body: &[u8]) {
    out.push(first);
    let mut rest = body.len();
    loop {
        let byte = u8::try_from(rest & 0x7f).expect("seven bits");
        rest >>= 7;
        out.push(if rest == 0 { byte } else { byte | 0x80 });
        if rest == 0 {
            break;
        }
    }
    out.extend_from_slice(body);
}
