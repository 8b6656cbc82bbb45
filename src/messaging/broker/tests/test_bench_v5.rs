//! More helpers for `TestBench`. Most are for MQTT 5: they build and check packets with properties
//! and reason codes. `test_bench.rs` re-exports them.

use std::time::Duration;

use super::test_bench::*;
use crate::broker::event::DropReason;
use crate::mqtt::codec;

/// The Session Expiry Interval of a session that never expires.
pub(crate) const NEVER: u32 = u32::MAX;

impl TestBench {
    /// Connects an MQTT 5 client, which the broker must accept.
    #[track_caller]
    pub(crate) fn connect5(&mut self, id: &str, clean: bool, properties: &[Property]) -> ConnId {
        let conn = self.send_connect(connect5(id, clean, properties));
        self.expect_accepted(conn);
        conn
    }

    /// Takes the CONNACK, which must be a success, and returns its Session Present flag.
    #[track_caller]
    pub(crate) fn expect_accepted(&mut self, conn: ConnId) -> bool {
        let answer = self.take_connack(conn);
        assert_eq!(answer.reason, Reason::Success);
        answer.session_present
    }

    /// Takes the CONNACK.
    #[track_caller]
    pub(crate) fn take_connack(&mut self, conn: ConnId) -> ConnAck {
        match self.sent.get_mut(&conn).and_then(std::collections::VecDeque::pop_front) {
            Some(Packet::ConnAck(answer)) => answer,
            other => panic!("expected CONNACK, got {other:?}"),
        }
    }

    /// Whether the client has a session. This resumes it, with a new expiry interval.
    #[track_caller]
    pub(crate) fn has_session(&mut self, id: &str, expiry_s: u32) -> bool {
        let conn = self.send_connect(connect5(id, KEEP_SESSION, &[session_expiry(expiry_s)]));
        self.expect_accepted(conn)
    }

    /// Subscribes with options and takes the SUBACK, which must grant the QoS.
    #[track_caller]
    pub(crate) fn subscribe5(
        &mut self,
        conn: ConnId,
        filter: &str,
        options: impl Into<SubscribeOptions>,
        properties: &[Property],
    ) {
        let options = options.into();
        self.send(conn, subscribe5(1000, &[(filter, options)], properties));
        let packets = self.sent.get_mut(&conn).expect("an answer");
        let at = packets
            .iter()
            .position(|packet| matches!(packet, Packet::SubAck(..)))
            .expect("a SUBACK");
        assert_eq!(packets.remove(at), Some(suback(1000, &[Some(options.qos)])));
    }

    /// The power is off for some time. The broker does not see the connections end.
    pub(crate) fn power_off_for(&mut self, time: Duration) {
        self.now += time;
        self.power_cycle(|_| {});
    }

    /// The broker closed the connection, and its last packet was DISCONNECT with this reason.
    #[track_caller]
    pub(crate) fn expect_disconnect(&mut self, conn: ConnId, reason: Reason) {
        let sent = self.take_sent(conn);
        let last_reason = sent.last().and_then(|packet| match packet {
            Packet::Disconnect(notice) => Some(notice.reason),
            _ => None,
        });
        assert_eq!(last_reason, Some(reason), "{sent:?}");
        assert!(!self.is_open(conn));
    }

    /// Number of messages dropped for that reason.
    pub(crate) fn dropped(&self, reason: DropReason) -> usize {
        let reasons = self.events.iter().filter_map(|event| match event {
            Event::Dropped { reason, .. } => Some(*reason),
            _ => None,
        });
        reasons.filter(|dropped| *dropped == reason).count()
    }

    /// Takes what was sent on a connection and returns the PUBLISH packets.
    pub(crate) fn take_publishes(&mut self, conn: ConnId) -> Vec<Publish> {
        let publishes = self.take_sent(conn).into_iter().filter_map(|packet| match packet {
            Packet::Publish(publish) => Some(publish),
            _ => None,
        });
        publishes.collect()
    }

    /// Takes what was sent on a connection, and returns the payloads of the PUBLISH packets.
    pub(crate) fn take_payloads(&mut self, conn: ConnId) -> Vec<String> {
        let payload = |publish: Publish| String::from_utf8_lossy(&publish.payload).into_owned();
        self.take_publishes(conn).into_iter().map(payload).collect()
    }
}

pub(crate) fn connect5(id: &str, clean: bool, properties: &[Property]) -> Connect {
    let properties = Properties::of(properties);
    Connect { level: ProtocolLevel::V5, properties, ..connect(id, clean) }
}

pub(crate) fn session_expiry(seconds: u32) -> Property<'static> {
    Property::SessionExpiryInterval(seconds)
}

pub(crate) fn message_expiry(seconds: u32) -> Property<'static> {
    Property::MessageExpiryInterval(seconds)
}

/// Appends properties.
pub(crate) fn with(mut packet: Packet, more: &[Property]) -> Packet {
    let properties = match &mut packet {
        Packet::ConnAck(connack) => &mut connack.properties,
        Packet::Publish(publish) => &mut publish.properties,
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            &mut ack.properties
        }
        Packet::Disconnect(notice) | Packet::Auth(notice) => &mut notice.properties,
        other => panic!("{other:?} has no properties here"),
    };
    *properties = properties.with(more);
    packet
}

/// Sets the reason code of an acknowledgement or a DISCONNECT.
pub(crate) fn with_reason(mut packet: Packet, reason: Reason) -> Packet {
    match &mut packet {
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            ack.reason = reason;
        }
        Packet::Disconnect(notice) => notice.reason = reason,
        other => panic!("{other:?} has no reason here"),
    }
    packet
}

/// Removes the topic, so that only an alias is left.
pub(crate) fn without_topic(mut packet: Packet) -> Packet {
    if let Packet::Publish(publish) = &mut packet {
        publish.topic = Topic::omitted();
    }
    packet
}

pub(crate) fn subscribe5(
    number: u16,
    filters: &[(&str, SubscribeOptions)],
    properties: &[Property],
) -> Packet {
    let filters = filters.iter().map(|(text, options)| (filter(text), *options)).collect();
    let packet = Subscribe::new(id(number), filters);
    Packet::Subscribe(Subscribe { properties: Properties::of(properties), ..packet })
}

/// The encoded size in bytes.
pub(crate) fn size(packet: &Packet, level: ProtocolLevel) -> usize {
    let mut bytes = bytes::BytesMut::new();
    codec::write(packet, level, &mut bytes);
    bytes.len()
}
