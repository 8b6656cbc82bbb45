//! Works out the state of a broker that reports no status, such as mosquitto: who is connected to
//! it, and which topics it has. The packets on its cables are the only source. Snapshots show the
//! result in place of a status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{BridgeName, CableName, HostName};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::Packet;

use crate::trace::{Connection, PacketEvent};

/// The open connections that have had a successful CONNACK.
#[derive(Debug, Clone, Default)]
pub(crate) struct ObservedConnections {
    /// Each connection and the time of its CONNACK, by the connection's number.
    connections: BTreeMap<u64, (Arc<Connection>, Duration)>,
}

impl ObservedConnections {
    /// Adds the packet's connection if the packet is a successful CONNACK.
    pub(crate) fn packet(&mut self, at: Duration, event: &PacketEvent) {
        let accepts = event.direction == Direction::In
            && event.outcome.arrived()
            && matches!(event.packet(), Some(Packet::ConnAck(ack)) if !ack.reason.is_error());
        if accepts {
            self.connections.insert(event.connection.number, (Arc::clone(&event.connection), at));
        }
    }

    pub(crate) fn connection_closed(&mut self, number: u64) {
        self.connections.remove(&number);
    }

    /// Since when the bridge has been connected; `None` if it is not connected.
    pub(crate) fn bridge(&self, name: &BridgeName) -> Option<Duration> {
        let mut connections = self.connections.values();
        connections
            .find(|(connection, _)| connection.cable.as_str() == name.as_str())
            .map(|(_, since)| *since)
    }

    /// The connections that balancers forward.
    pub(crate) fn forwarded(&self) -> Vec<Arc<Connection>> {
        let all = self.connections.values().map(|(connection, _)| connection);
        all.filter(|connection| connection.balancer.is_some()).cloned().collect()
    }

    /// How many connections a balancer forwards through this cable.
    pub(crate) fn through(&self, cable: &CableName) -> usize {
        let balancers =
            self.connections.values().filter_map(|(connection, _)| connection.balancer.as_ref());
        balancers.filter(|(_, through)| through == cable).count()
    }

    /// The ids of the clients that are connected to the board's broker, sorted.
    pub(crate) fn clients(&self, board: &HostName) -> Vec<String> {
        let connected = self
            .connections
            .values()
            .filter(|(connection, _)| connection.target.as_board() == Some(board));
        let mut clients: Vec<_> = connected
            .filter_map(|(connection, _)| Some(connection.client.as_ref()?.to_string()))
            .collect();
        clients.sort();
        clients.dedup();
        clients
    }
}

/// Updates the topics of the broker of `board` from a PUBLISH: either one that the broker receives,
/// or a retained message that it sends on a topic that is not in the table yet.
#[cfg(feature = "live")]
pub(super) fn add_topic(
    table: &mut twinboard_messaging::broker::status::TopicTable,
    board: &HostName,
    broker: &twinboard_configuration::system::Broker,
    at: Duration,
    packet: &PacketEvent,
) {
    use twinboard_messaging::broker::topics::TopicMessage;
    use twinboard_messaging::mqtt::Direction;
    use twinboard_messaging::mqtt::Message;

    let (Some(publish), Some(topic)) = (packet.message(), packet.topic()) else { return };
    let connection = &packet.connection;
    let bridge =
        broker.settings.bridges.iter().find(|bridge| bridge.name == connection.cable.as_str());
    let is_retained_copy =
        publish.retain && bridge.is_none() && packet.sender().as_board() == Some(board);
    let (topic, at, client) =
        if packet.receiver().as_board() == Some(board) && packet.outcome.arrived() {
            let renamed = bridge.and_then(|bridge| bridge.rules.rename(Direction::In, topic));
            (renamed.unwrap_or_else(|| topic.clone()), Some(at), connection.client.clone())
        } else if is_retained_copy && table.get(topic).is_none() {
            // No cable has seen this message arrive, so its time and its publisher are unknown.
            (topic.clone(), None, None)
        } else {
            return;
        };
    let message = Message::new(topic, publish.payload.clone(), publish.qos, publish.retain);
    table.publish(&message.topic, TopicMessage::new(&message, at, client));
    if message.retain {
        table.retain_last(&message.topic);
    }
}
