//! Gives the tests of `net` an MQTT 3.1.1 client that sends only the packets or bytes that it is
//! told to send. Unlike a library, it can break the protocol, stop reading, and notice a TCP reset.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::mqtt::packet::{ConnAck, Connect, FilterAck, ProtocolLevel, Publish, Subscribe};
use crate::mqtt::{ClientId, Filter, Packet, PacketId, Properties, QoS, Reason, Topic, codec};

/// Waits for `future` with a long time limit, which is reached only when a test fails.
pub(crate) async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(20), future).await.expect("ready within 20 seconds")
}

pub(crate) fn id(number: u16) -> PacketId {
    PacketId::new(number).expect("an id above 0")
}

/// A PUBLISH with the packet id `number`, which QoS 0 ignores.
pub(crate) fn publish(topic: &str, qos: QoS, number: u16, payload: &[u8]) -> Packet {
    Packet::Publish(Publish {
        dup: false,
        qos,
        retain: false,
        topic: Topic::parse(topic).expect("a topic"),
        packet_id: if qos == QoS::AtMostOnce { None } else { Some(id(number)) },
        properties: Properties::NONE,
        payload: Bytes::copy_from_slice(payload),
    })
}

/// The SUBACK that grants [`Client::subscribe`].
pub(crate) fn suback(qos: QoS) -> Packet {
    let reason = Reason::from_code(qos.level()).expect("each QoS has a reason code");
    Packet::SubAck(FilterAck::new(id(1), vec![reason]))
}

pub(crate) struct Client {
    pub stream: TcpStream,
    buffer: BytesMut,
}

impl Client {
    /// Opens a TCP connection without a CONNECT.
    pub(crate) async fn dial(address: SocketAddr) -> Self {
        let stream = soon(TcpStream::connect(address)).await.expect("a listener");
        stream.set_nodelay(true).expect("TCP_NODELAY can be set");
        Self { stream, buffer: BytesMut::new() }
    }

    /// Connects without clean start and keep-alive. The flag is "session present".
    pub(crate) async fn connect(address: SocketAddr, name: &str) -> (Self, bool) {
        let mut client = Self::dial(address).await;
        client.send(&Packet::Connect(Box::new(connect(name)))).await;
        match client.next().await {
            Packet::ConnAck(ConnAck { session_present, reason: Reason::Success, .. }) => {
                (client, session_present)
            }
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn subscribe(&mut self, filter: &str, qos: QoS) {
        let filter = Filter::parse(filter).expect("a filter");
        self.send(&Packet::Subscribe(Subscribe::new(id(1), vec![(filter, qos.into())]))).await;
        assert_eq!(self.next().await, suback(qos));
    }

    pub(crate) async fn send(&mut self, packet: &Packet) {
        let mut bytes = BytesMut::new();
        codec::write(packet, ProtocolLevel::V311, &mut bytes);
        self.send_bytes(&bytes).await;
    }

    pub(crate) async fn send_bytes(&mut self, bytes: &[u8]) {
        soon(self.stream.write_all(bytes)).await.expect("an open connection");
    }

    pub(crate) async fn next(&mut self) -> Packet {
        loop {
            let packet = codec::Reader::new(ProtocolLevel::V311, usize::MAX).read(&mut self.buffer);
            if let Some(packet) = packet.expect("a packet") {
                return packet;
            }
            let count = soon(self.stream.read_buf(&mut self.buffer)).await.expect("no reset");
            assert_ne!(count, 0, "the connection was closed");
        }
    }

    /// Waits for the end of the connection; false if it was reset.
    pub(crate) async fn closes_without_reset(&mut self) -> bool {
        loop {
            match soon(self.stream.read_buf(&mut self.buffer)).await {
                Ok(0) => return true,
                Ok(_) => {}
                Err(_) => return false,
            }
        }
    }
}

/// A CONNECT with this client id and a persistent session.
pub(crate) fn connect(name: &str) -> Connect {
    Connect {
        client_id: ClientId::new(name),
        clean_start: false,
        ..Connect::unknown(ProtocolLevel::V311)
    }
}
