//! Counts a broker's connections, packets and subscriptions, for the statistics under `$SYS` and
//! for the status that windows show. The broker updates the counters at each change, so that
//! reading them needs no walk over its sessions.

use std::ops::AddAssign;

use crate::mqtt::Packet;

/// A number for each direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Traffic {
    pub received: u64,
    pub sent: u64,
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, more: Self) {
        self.received += more.received;
        self.sent += more.sent;
    }
}

/// All counters, since the start of the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Counters {
    /// Connections to a listener, refused ones included.
    pub sockets: u64,
    /// CONNECT packets received.
    pub connects: u64,
    /// Packets of all types, those of bridges included.
    pub packets: Traffic,
    pub publishes: Traffic,
    /// Payload bytes of PUBLISH packets.
    pub publish_bytes: Traffic,
    /// Bytes of all packets on the network, as the caller reports them.
    pub bytes: Traffic,
    /// Messages that a subscribed session did not get.
    pub dropped: u64,
    /// Sessions that have expired.
    pub expired: u64,
    /// Clients that are connected now.
    pub connected: usize,
    /// Clients that stand for HTTP requests. Nothing else counts them, or what they are sent.
    pub for_http: usize,
    pub max_connected: usize,
    /// Current subscriptions, with those of bridge rules and without shared ones.
    pub subscriptions: usize,
    pub shared_subscriptions: usize,
}

impl Counters {
    pub(crate) fn count_received(&mut self, packet: &Packet) {
        self.packets.received += 1;
        match packet {
            Packet::Publish(publish) => {
                self.publishes.received += 1;
                self.publish_bytes.received += to_u64(publish.payload.len());
            }
            Packet::Connect(_) => self.connects += 1,
            _ => {}
        }
    }

    pub(crate) fn count_sent(&mut self, packet: &Packet) {
        self.packets.sent += 1;
        if let Packet::Publish(publish) = packet {
            self.publishes.sent += 1;
            self.publish_bytes.sent += to_u64(publish.payload.len());
        }
    }

    /// A client stands for an HTTP request: forgets what was counted until its CONNECT.
    pub(crate) fn http_client_connected(&mut self) {
        self.for_http += 1;
        self.sockets -= 1;
        self.connects -= 1;
        self.packets.received -= 1;
    }

    pub(crate) fn client_connected(&mut self) {
        self.connected += 1;
        self.max_connected = self.max_connected.max(self.connected);
    }

    /// The counter of shared or of other subscriptions.
    pub(crate) fn subscriptions(&mut self, shared: bool) -> &mut usize {
        if shared { &mut self.shared_subscriptions } else { &mut self.subscriptions }
    }
}

fn to_u64(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
