//! Raw clients let tests send any bytes to a simulated broker, valid MQTT or not, and read its
//! answers. They have no session and no protocol logic. The bytes are decoded as in the live world.

use bytes::BytesMut;
use twinboard_configuration::system::name::CableName;
use twinboard_messaging::broker::{ConnId, Input};
use twinboard_messaging::mqtt::{Packet, codec};

use super::{NodeNumber, Sim, SimEvent};
use crate::world::sim::connections::ConnectionEnd;

/// The number of a raw client in a [`Sim`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RawClientNumber(pub u64);

#[derive(Debug, Clone, Default)]
pub(super) struct RawClient {
    /// Bytes at the broker that are not a whole packet yet.
    unread: BytesMut,
    /// Packets since the last [`Sim::take_received`].
    received: Vec<Packet>,
}

impl Sim {
    /// Connects a raw client to a broker, which must have power.
    pub fn add_raw_client(&mut self, node: NodeNumber) -> RawClientNumber {
        let number = RawClientNumber(self.next_raw_client);
        self.next_raw_client += 1;
        self.raw_clients.insert(number, RawClient::default());
        let conn = self.new_conn(node);
        self.add_connection(
            &CableName::new("stranger"),
            ConnectionEnd::RawClient(number),
            ConnectionEnd::Node(node, conn),
            None,
        );
        number
    }

    /// Whether its connection is open.
    pub fn is_connected(&self, number: RawClientNumber) -> bool {
        self.raw_clients.contains_key(&number)
    }

    /// Sends bytes, if the raw client is connected.
    pub fn send_bytes(&mut self, number: RawClientNumber, bytes: &[u8]) {
        if let Some((connection, to)) = self.other_end(ConnectionEnd::RawClient(number)) {
            let bytes = BytesMut::from(bytes);
            self.schedule_arrival(connection, to, SimEvent::Arrive { connection, to, bytes });
        }
    }

    /// The packets that the raw client received since the last call.
    pub fn take_received(&mut self, number: RawClientNumber) -> Vec<Packet> {
        let raw_client = self.raw_clients.get_mut(&number);
        raw_client.map_or_default(|raw_client| std::mem::take(&mut raw_client.received))
    }

    /// Breaks the connection of a raw client.
    pub fn disconnect_raw_client(&mut self, number: RawClientNumber) {
        if let Some((connection, _)) = self.other_end(ConnectionEnd::RawClient(number)) {
            self.cut_connection(connection);
        }
    }

    /// Decodes bytes that reach a broker, and gives it the packets or the error.
    pub(super) fn read_raw_bytes(
        &mut self,
        connection: u64,
        number: RawClientNumber,
        node: NodeNumber,
        conn: ConnId,
        bytes: &[u8],
    ) {
        let max_packet_size = self.nodes[node.0].max_packet_size();
        let Some(raw_client) = self.raw_clients.get_mut(&number) else { return };
        raw_client.unread.extend_from_slice(bytes);
        // A broker ignores packets on a connection that it has closed.
        loop {
            let level = self.level(connection);
            let Some(raw_client) = self.raw_clients.get_mut(&number) else { return };
            match codec::Reader::new(level, max_packet_size).read(&mut raw_client.unread) {
                Ok(Some(packet)) => {
                    if let Packet::Connect(connect) = &packet {
                        self.set_level(connection, connect.level);
                    }
                    self.input(node, Input::Packet { conn, packet });
                }
                Ok(None) => return,
                Err(error) => return self.input(node, Input::Malformed { conn, error }),
            }
        }
    }

    pub(super) fn receive_raw(&mut self, number: RawClientNumber, packet: Packet) {
        if let Some(raw_client) = self.raw_clients.get_mut(&number) {
            raw_client.received.push(packet);
        }
    }
}
