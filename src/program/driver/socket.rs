//! An open connection to a broker. It knows only packets.

use std::io;
use std::net::SocketAddr;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::mqtt::codec::{self, MAX_PACKET_SIZE, Reader};
use crate::mqtt::packet::{Connect, Packet, ProtocolLevel};

pub(crate) struct Socket {
    stream: TcpStream,
    level: ProtocolLevel,
    reader: Reader,
    incoming: BytesMut,
    outgoing: BytesMut,
}

impl Socket {
    pub(crate) async fn open(address: SocketAddr, connect: Connect) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (level, reader) = (connect.level, Reader::new(connect.level, MAX_PACKET_SIZE));
        let mut socket =
            Self { stream, level, reader, incoming: BytesMut::new(), outgoing: BytesMut::new() };
        socket.send(&Packet::Connect(Box::new(connect))).await?;
        Ok(socket)
    }

    pub(crate) async fn send(&mut self, packet: &Packet) -> io::Result<()> {
        self.queue(packet);
        self.stream.write_all_buf(&mut self.outgoing).await
    }

    /// Does not wait: the packet is sent during [`Self::receive`].
    pub(crate) fn queue(&mut self, packet: &Packet) {
        codec::write(packet, self.level, &mut self.outgoing);
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.outgoing.len()
    }

    /// The next packet of the broker. Nothing is lost if the caller stops waiting.
    pub(crate) async fn receive(&mut self) -> io::Result<Packet> {
        loop {
            if let Some(packet) = self.reader.read(&mut self.incoming).map_err(io::Error::other)? {
                return Ok(packet);
            }
            let (mut input, mut output) = self.stream.split();
            let count = tokio::select! {
                read = input.read_buf(&mut self.incoming) => read?,
                written = output.write_buf(&mut self.outgoing), if !self.outgoing.is_empty() => written?,
            };
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Sends DISCONNECT, and waits until the broker has closed the connection.
    pub(crate) async fn disconnect(&mut self) {
        self.queue(&Packet::Disconnect(crate::mqtt::Reason::Success.into()));
        while self.receive().await.is_ok() {}
    }
}
