//! [`QueryClient`] is a minimal MQTT client for code that must control each packet, such as health
//! checks and the translation of HTTP requests. It works with any broker. It keeps no session, and
//! does not acknowledge, ping or reconnect by itself.

use std::io;

use bytes::{Buf, BytesMut};
use tokio::net::{TcpStream, ToSocketAddrs};

use super::stream::Stream;
use crate::mqtt::codec::{self, MAX_PACKET_SIZE, Reader};
use crate::mqtt::packet::{Connect, Notice, ProtocolLevel};
use crate::mqtt::{ClientId, Packet, Reason};

/// An open connection to a broker.
pub struct QueryClient {
    stream: Stream,
    level: ProtocolLevel,
    reader: Reader,
    incoming: BytesMut,
    outgoing: BytesMut,
}

/// The error for a CONNACK that refuses the client.
pub(in crate::net) fn refusal(reason: Reason) -> io::Error {
    io::Error::other(format!("the broker refuses: {reason}"))
}

/// The CONNECT of a plain client.
pub(in crate::net) fn connect(client_id: &str) -> Connect {
    Connect {
        client_id: ClientId::new(client_id),
        // Rumqttd refuses clients without a keep alive.
        keep_alive_s: 60,
        ..Connect::unknown(ProtocolLevel::V311)
    }
}

/// Repairs a PUBLISH with QoS 0 and DUP, which MQTT forbids. rumqttd passes on a publisher's DUP
/// flag, also with a retained message, so that packet would end each new connection.
fn clear_dup_of_qos0(packet: &mut [u8]) {
    const PUBLISH_QOS0: u8 = 0x30;
    const DUP: u8 = 0b1000;
    const RETAIN: u8 = 0b0001;
    if let Some(first) = packet.first_mut()
        && *first & !RETAIN == PUBLISH_QOS0 | DUP
    {
        *first &= !DUP;
    }
}

impl QueryClient {
    /// Connects to the broker at that address, and sends CONNECT.
    ///
    /// # Errors
    /// If it cannot be reached.
    pub async fn connect(address: impl ToSocketAddrs, client_id: &str) -> io::Result<Self> {
        Self::open(address, connect(client_id)).await
    }

    /// As [`Self::connect`], with any CONNECT.
    pub async fn open(address: impl ToSocketAddrs, connect: Connect) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Self::new(Stream::Tcp(stream), connect).await
    }

    /// Sends CONNECT on a new connection.
    pub(in crate::net) async fn new(stream: Stream, connect: Connect) -> io::Result<Self> {
        let level = connect.level;
        let reader = Reader::new(level, MAX_PACKET_SIZE);
        let mut client =
            Self { stream, level, reader, incoming: BytesMut::new(), outgoing: BytesMut::new() };
        client.send(&Packet::Connect(Box::new(connect))).await?;
        Ok(client)
    }

    /// # Errors
    /// If the connection has ended.
    pub async fn send(&mut self, packet: &Packet) -> io::Result<()> {
        self.queue(packet);
        while !self.outgoing.is_empty() {
            self.stream.writable().await?;
            self.write_some()?;
        }
        Ok(())
    }

    /// Queues a packet without waiting. The next [`Self::receive`] or [`Self::send`] writes it.
    pub fn queue(&mut self, packet: &Packet) {
        codec::write(packet, self.level, &mut self.outgoing);
    }

    pub fn queued_bytes(&self) -> usize {
        self.outgoing.len()
    }

    /// Writes as many of the queued bytes as the stream takes at once.
    fn write_some(&mut self) -> io::Result<()> {
        match self.stream.try_write(&self.outgoing) {
            Ok(written) => self.outgoing.advance(written),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The next packet of the broker. Nothing is lost if the caller stops waiting.
    ///
    /// # Errors
    /// If the broker refuses the client, sends no MQTT, or ends the connection.
    pub async fn next(&mut self) -> io::Result<Packet> {
        match self.receive().await? {
            Packet::ConnAck(answer) if answer.reason.is_error() => Err(refusal(answer.reason)),
            packet => Ok(packet),
        }
    }

    /// The next packet of the broker. Unlike [`Self::next`], this returns a refusing CONNACK, too.
    pub async fn receive(&mut self) -> io::Result<Packet> {
        loop {
            clear_dup_of_qos0(&mut self.incoming);
            if let Some(packet) = self.reader.read(&mut self.incoming).map_err(io::Error::other)? {
                return Ok(packet);
            }
            self.incoming.reserve(1024);
            tokio::select! {
                count = self.stream.read(&mut self.incoming) => {
                    if count? == 0 {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
                ready = self.stream.writable(), if !self.outgoing.is_empty() => {
                    ready?;
                    self.write_some()?;
                }
            }
        }
    }

    /// Sends DISCONNECT, and waits until the broker has closed the connection.
    pub async fn disconnect(&mut self) {
        self.queue(&Packet::Disconnect(Notice::default()));
        while self.receive().await.is_ok() {}
    }
}
