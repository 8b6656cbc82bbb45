//! Keeps from rumqttd what is known to crash it. A packet that would do so closes its own connection, and the log says why.
//!
//! rumqttd also panics at a CONNECT if it could not write the CONNACK of the last connection with that client id, because it
//! cleans up only after later errors [rumqttd 0.20, `server/broker.rs`]. So the CONNACK is held back here, and leaves with the
//! next packet. A PINGREQ that the client has not sent makes sure that there is one.

use std::cell::{Cell, RefCell};

use bytes::{Bytes, BytesMut};
use rumqttd::protocol::{ConnectReturnCode, Error, Packet, PingReq, Protocol, QoS};

use crate::conf::rumqttd::{Refusal, check_client_id, check_group, check_topic};

/// A protocol with these checks. rumqttd makes a copy for each connection.
#[derive(Debug, Clone, Default)]
pub(super) struct Guarded<P> {
    protocol: P,
    /// None before CONNECT.
    client: Option<Client>,
    /// The bytes of the CONNACK while it is held back.
    connack: RefCell<BytesMut>,
    ping: Cell<Ping>,
}

#[derive(Debug, Clone)]
struct Client {
    id: String,
    is_clean_session: bool,
}

/// The state of the PINGREQ that follows a held CONNACK.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Ping {
    #[default]
    NotNeeded,
    Due,
    Unanswered,
}

impl Client {
    fn check(&self, packet: &Packet) -> Result<(), Refusal> {
        match packet {
            Packet::Connect(_, _, will, ..) => {
                check_client_id(&self.id)?;
                will.iter().try_for_each(|will| check_raw_topic(&will.topic))
            }
            Packet::Publish(publish, _) => check_raw_topic(&publish.topic),
            Packet::Subscribe(request, _) => request.filters.iter().try_for_each(|filter| {
                check_group(&filter.path, filter.qos != QoS::AtMostOnce, self.is_clean_session)
            }),
            _ => Ok(()),
        }
    }
}

fn check_raw_topic(topic: &[u8]) -> Result<(), Refusal> {
    check_topic(&String::from_utf8_lossy(topic))
}

impl<P: Protocol> Protocol for Guarded<P> {
    fn read_mut(&mut self, stream: &mut BytesMut, max_size: usize) -> Result<Packet, Error> {
        if self.ping.get() == Ping::Due {
            self.ping.set(Ping::Unanswered);
            return Ok(Packet::PingReq(PingReq));
        }
        let mut packet = self.protocol.read_mut(stream, max_size)?;
        if let Packet::Connect(connect, ..) = &packet {
            // rumqttd ignores a second CONNECT.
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
        if let Packet::Publish(publish, _) = &mut packet {
            // These are slices of a read buffer of 10 KiB, which would stay in memory as long as the message.
            publish.topic = Bytes::copy_from_slice(&publish.topic);
            publish.payload = Bytes::copy_from_slice(&publish.payload);
        }
        Ok(packet)
    }

    fn write(&self, packet: Packet, buffer: &mut BytesMut) -> Result<usize, Error> {
        if matches!(&packet, Packet::ConnAck(answer, _) if answer.code == ConnectReturnCode::Success)
        {
            self.protocol.write(packet, &mut self.connack.borrow_mut())?;
            self.ping.set(Ping::Due);
            return Ok(0);
        }
        let connack = self.connack.take();
        buffer.extend_from_slice(&connack);
        if matches!(packet, Packet::PingResp(_)) && self.ping.get() == Ping::Unanswered {
            self.ping.set(Ping::NotNeeded);
            return Ok(connack.len());
        }
        Ok(connack.len() + self.protocol.write(packet, buffer)?)
    }
}
