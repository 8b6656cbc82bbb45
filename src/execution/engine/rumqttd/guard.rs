//! Rejects the packets that would crash rumqttd. Such a packet closes its own connection,
//! and the log says why. A filter that rumqttd does not take is left out, and fails in the SUBACK.
//!
//! rumqttd also panics at a CONNECT if it could not write the CONNACK of the last connection with
//! that client id, because it cleans up only after later errors [rumqttd 0.20, `server/broker.rs`].
//! So the CONNACK is held back here, and leaves with the next packet. A PINGREQ that the client has
//! not sent makes sure that there is one.
//!
//! After a burst of 199 packets, a connection asks the router for more. The router panics if it has
//! removed that connection meanwhile [`router/scheduler.rs`]. So after DISCONNECT, the next write
//! fails, which ends the connection before it can ask.
//!
//! rumqttd forgets the handshakes of a connection that ends, and closes the next one at the
//! repeated PUBREL [`router/routing.rs`]. A persistent client would never get in again. So such a
//! PUBREL becomes a PINGREQ, whose answer becomes the PUBCOMP. Its message stays lost.
//!
//! rumqttd checks no login here, but logs a second CONNECT whole. So it is given no password.
//!
//! [`Guarded`] does all this by wrapping rumqttd's codec, through which each packet passes.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use rumqttd::protocol::{
    ConnectReturnCode, Error, Filter, Packet, PingReq, Protocol, PubComp, PubCompReason, QoS,
    SubscribeReasonCode,
};
use twinboard_configuration::conf::rumqttd::{
    Refusal, check_client_id, check_subscription, check_topic,
};
use twinboard_messaging::mqtt::codec;

/// A protocol with these checks. rumqttd makes a copy for each connection.
#[derive(Debug, Clone, Default)]
pub(super) struct Guarded<P> {
    protocol: P,
    /// None before CONNECT.
    client: Option<Client>,
    /// The bytes of the CONNACK while it is held back.
    connack: RefCell<BytesMut>,
    /// Whether a PINGREQ must follow the held CONNACK.
    needs_ping: Cell<bool>,
    /// The PINGREQ packets that rumqttd has not answered yet, oldest first.
    pings: RefCell<VecDeque<Ping>>,
    /// The packet ids of the messages with QoS 2 whose PUBREL rumqttd expects.
    unreleased: VecDeque<u16>,
    /// For each SUBSCRIBE that rumqttd has not answered yet, whether it has got each of its filters.
    subscribes: RefCell<VecDeque<(u16, Vec<bool>)>>,
    has_disconnected: bool,
}

#[derive(Debug, Clone)]
struct Client {
    id: String,
    is_clean_session: bool,
}

/// Why rumqttd has got a PINGREQ.
#[derive(Debug, Clone, Copy)]
enum Ping {
    OfClient,
    AfterConnack,
    /// It stands for a PUBREL with this packet id.
    ForPubrel(u16),
}

impl Client {
    fn check(&self, packet: &Packet) -> Result<(), Refusal> {
        match packet {
            Packet::Connect(_, _, will, ..) => {
                check_client_id(&self.id)?;
                will.iter().try_for_each(|will| check_raw_topic(&will.topic))
            }
            Packet::Publish(publish, _) => check_raw_topic(&publish.topic),
            _ => Ok(()),
        }
    }

    fn may_subscribe(&self, filter: &Filter) -> bool {
        check_subscription(&filter.path, filter.qos != QoS::AtMostOnce, self.is_clean_session)
            .is_ok()
    }
}

fn check_raw_topic(topic: &[u8]) -> Result<(), Refusal> {
    check_topic(&String::from_utf8_lossy(topic))
}

/// The packet id of the next packet, if that is a PUBLISH with QoS 2. rumqttd's type does not show
/// it.
fn peek_qos2_id(stream: &[u8]) -> Option<u16> {
    const TYPE_AND_QOS: u8 = 0b1111_0110;
    const PUBLISH_WITH_QOS_2: u8 = 0b0011_0100;
    if stream.first()? & TYPE_AND_QOS != PUBLISH_WITH_QOS_2 {
        return None;
    }
    let (header, _) = codec::lengths(stream).ok()??;
    let number_at = |at: usize| Some(u16::from_be_bytes(*stream.get(at..)?.first_chunk()?));
    let topic_length = usize::from(number_at(header)?);
    number_at(header + 2 + topic_length)
}

impl<P> Guarded<P> {
    pub(super) fn inner(&self) -> &P {
        &self.protocol
    }

    fn ping(&mut self, purpose: Ping) -> Packet {
        self.pings.get_mut().push_back(purpose);
        Packet::PingReq(PingReq)
    }
}

impl<P: Protocol> Protocol for Guarded<P> {
    fn read_mut(&mut self, stream: &mut BytesMut, max_size: usize) -> Result<Packet, Error> {
        if self.needs_ping.take() {
            return Ok(self.ping(Ping::AfterConnack));
        }
        let qos2_id = peek_qos2_id(stream);
        let mut packet = self.protocol.read_mut(stream, max_size).inspect_err(|error| {
            if !matches!(error, Error::InsufficientBytes(_)) {
                tracing::warn!("rumqttd cannot read a packet, and closes its connection: {error}");
            }
        })?;
        if let Packet::Connect(connect, .., login) = &mut packet {
            *login = None;
            if self.client.is_some() {
                tracing::warn!("rumqttd ignores a second CONNECT, as `{}`", connect.client_id);
            }
            self.client.get_or_insert_with(|| Client {
                id: connect.client_id.clone(),
                is_clean_session: connect.clean_session,
            });
        }
        if let Some(client) = &self.client
            && let Err(refusal) = client.check(&packet)
        {
            tracing::warn!("Twinboard closes the connection of `{}`: {refusal}", client.id);
            return Err(Error::IncorrectPacketFormat);
        }
        match &mut packet {
            Packet::Disconnect(..) => self.has_disconnected = true,
            Packet::PingReq(_) => return Ok(self.ping(Ping::OfClient)),
            Packet::Publish(publish, _) => {
                // These are slices of a read buffer of 10 KiB, which would stay in memory as long
                // as the message.
                publish.topic = Bytes::copy_from_slice(&publish.topic);
                publish.payload = Bytes::copy_from_slice(&publish.payload);
                self.unreleased.extend(qos2_id);
            }
            Packet::Subscribe(request, _) if let Some(client) = &self.client => {
                let are_taken = request.filters.iter().map(|it| client.may_subscribe(it)).collect();
                self.subscribes.get_mut().push_back((request.pkid, are_taken));
                request.filters.retain(|filter| client.may_subscribe(filter));
            }
            Packet::PubRel(release, _) => {
                let Some(index) = self.unreleased.iter().position(|id| *id == release.pkid) else {
                    return Ok(self.ping(Ping::ForPubrel(release.pkid)));
                };
                self.unreleased.remove(index);
            }
            _ => {}
        }
        Ok(packet)
    }

    fn write(&self, mut packet: Packet, buffer: &mut BytesMut) -> Result<usize, Error> {
        if self.has_disconnected {
            return Err(Error::InvalidProtocol);
        }
        if let Packet::ConnAck(answer, _) = &packet
            && answer.code == ConnectReturnCode::Success
        {
            self.protocol.write(packet, &mut self.connack.borrow_mut())?;
            self.needs_ping.set(true);
            return Ok(0);
        }
        if let Packet::SubAck(answer, _) = &mut packet
            && let Some((_, are_taken)) =
                self.subscribes.borrow_mut().pop_front_if(|(pkid, _)| *pkid == answer.pkid)
        {
            let mut granted = std::mem::take(&mut answer.return_codes).into_iter();
            for is_taken in are_taken {
                let code = if is_taken { granted.next() } else { None };
                answer.return_codes.push(code.unwrap_or(SubscribeReasonCode::Failure));
            }
        }
        let connack = self.connack.take();
        buffer.extend_from_slice(&connack);
        let answered =
            self.pings.borrow_mut().pop_front_if(|_| matches!(packet, Packet::PingResp(_)));
        let packet = match answered {
            Some(Ping::AfterConnack) => return Ok(connack.len()),
            Some(Ping::ForPubrel(pkid)) => {
                Packet::PubComp(PubComp { pkid, reason: PubCompReason::Success }, None)
            }
            Some(Ping::OfClient) | None => packet,
        };
        Ok(connack.len() + self.protocol.write(packet, buffer)?)
    }
}

#[cfg(test)]
mod tests {
    use rumqttd::protocol::v4::V4;
    use rumqttd::protocol::{ConnAck, PingResp};

    use super::*;

    /// The bytes are those of MQTT 3.1.1, sections 3.2, 3.13 and 3.14.
    #[test]
    fn connack_leaves_with_the_next_packet_and_nothing_after_disconnect() {
        let mut guarded = Guarded::<V4> {
            protocol: V4,
            client: None,
            connack: RefCell::default(),
            needs_ping: Cell::default(),
            pings: RefCell::default(),
            unreleased: VecDeque::new(),
            subscribes: RefCell::default(),
            has_disconnected: false,
        };
        let mut sent = BytesMut::new();
        let answer = ConnAck { session_present: false, code: ConnectReturnCode::Success };
        guarded.write(Packet::ConnAck(answer, None), &mut sent).expect("it is held back");
        assert!(sent.is_empty());
        assert_eq!(guarded.read_mut(&mut BytesMut::new(), 100), Ok(Packet::PingReq(PingReq)));
        for _ in 0..2 {
            guarded.write(Packet::PingResp(PingResp), &mut sent).expect("it is written");
        }
        assert_eq!(sent[..], [0x20, 2, 0, 0, 0xd0, 0]);
        guarded.read_mut(&mut BytesMut::from(&[0xe0, 0][..]), 100).expect("DISCONNECT");
        assert!(guarded.write(Packet::PingResp(PingResp), &mut sent).is_err());
    }
}
