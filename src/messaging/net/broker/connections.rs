//! Keeps the table of a broker's open connections, and encodes the packets that it sends to them.
//!
//! Only the [owner](super::owner) uses the table. The packets of one of its rounds are collected
//! here and go to each connection's [`Outbox`] together, which saves system calls.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use hashbrown::HashMap;

use super::outbox::Outbox;
use crate::broker::{ConnId, http};
use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{Packet, codec};
use crate::net::transport::pipe::ClientInfo;
use crate::net::transport::stream::ResettableStream;

/// With this many encoded bytes, they move to the outbox at once, not at the end of the owner's
/// round.
const FLUSH_BYTES: usize = 64 * 1024;

#[derive(Debug, Default)]
pub(super) struct Connections {
    open: HashMap<ConnId, OpenConnection>,
    /// The connections with encoded bytes that are not in their outbox yet.
    unflushed: Vec<ConnId>,
    /// Encoded since the last call of [`Self::take_sent_bytes`].
    sent_bytes: usize,
    last_id: u64,
}

#[derive(Debug)]
struct OpenConnection {
    /// The version in which packets are encoded; none before a CONNECT.
    level: Option<ProtocolLevel>,
    client: ClientInfo,
    outbox: Arc<Outbox>,
    /// Whether it stands for an HTTP request. Its bytes are not counted.
    is_for_http: bool,
    /// Encoded packets that are not in the outbox yet.
    encoded: BytesMut,
}

impl Connections {
    /// Adds a connection. `level` is known only if this broker has dialled it, for a bridge.
    pub(in crate::net) fn open(
        &mut self,
        level: Option<ProtocolLevel>,
        client: ClientInfo,
        stream: ResettableStream,
        high_water: usize,
    ) -> (ConnId, Arc<Outbox>) {
        self.last_id += 1;
        let conn = ConnId(self.last_id);
        let outbox = Arc::new(Outbox::new(stream, high_water));
        let open = OpenConnection {
            level,
            client,
            outbox: Arc::clone(&outbox),
            is_for_http: false,
            encoded: BytesMut::new(),
        };
        self.open.insert(conn, open);
        (conn, outbox)
    }

    /// To be called with a CONNECT that came in. The first one sets the version of the connection.
    pub(in crate::net) fn connect(&mut self, conn: ConnId, connect: &Connect) {
        let Some(open) = self.open.get_mut(&conn) else { return };
        open.level.get_or_insert(connect.level);
        open.is_for_http = http::is_for_http(connect);
    }

    pub(super) fn is_for_http(&self, conn: ConnId) -> bool {
        self.open.get(&conn).is_some_and(|open| open.is_for_http)
    }

    /// Whether the connection is open. Events of a closed connection can still arrive: ignore them.
    pub(super) fn is_open(&self, conn: ConnId) -> bool {
        self.open.contains_key(&conn)
    }

    /// The address of the other side, if it is known.
    pub(in crate::net) fn peer(&self, conn: ConnId) -> Option<SocketAddr> {
        self.open.get(&conn)?.client.address
    }

    /// Encodes a packet for a connection. Returns true if this made the connection stalled; false
    /// if it was stalled before.
    pub(in crate::net) fn send(&mut self, conn: ConnId, packet: &Packet) -> bool {
        let Some(open) = self.open.get_mut(&conn) else { return false };
        if open.encoded.is_empty() {
            self.unflushed.push(conn);
        }
        let before = open.encoded.len();
        codec::write(packet, open.level.unwrap_or_default(), &mut open.encoded);
        if !open.is_for_http {
            self.sent_bytes += open.encoded.len() - before;
        }
        open.encoded.len() >= FLUSH_BYTES && open.outbox.put(&mut open.encoded)
    }

    /// The number of bytes that were encoded since the last call.
    pub(super) fn take_sent_bytes(&mut self) -> usize {
        std::mem::take(&mut self.sent_bytes)
    }

    pub(super) fn set_paused(&self, conn: ConnId, paused: bool) {
        if let Some(open) = self.open.get(&conn) {
            open.outbox.set_paused(paused);
        }
    }

    /// Closes a connection after all packets that were sent to it are written.
    pub(in crate::net) fn close(&mut self, conn: ConnId) {
        let Some(mut open) = self.open.remove(&conn) else { return };
        if !open.encoded.is_empty() {
            open.outbox.put(&mut open.encoded);
        }
        open.outbox.close();
    }

    /// Calls [`Self::close`] for each connection.
    pub(super) fn close_all(&mut self) {
        let conns: Vec<ConnId> = self.open.keys().copied().collect();
        for conn in conns {
            self.close(conn);
        }
    }

    /// Moves all encoded bytes to the outboxes. Appends the connections that this made stalled.
    pub(in crate::net) fn flush(&mut self, stalled: &mut Vec<ConnId>) {
        for conn in self.unflushed.drain(..) {
            let Some(open) = self.open.get_mut(&conn) else { continue };
            if !open.encoded.is_empty() && open.outbox.put(&mut open.encoded) {
                stalled.push(conn);
            }
        }
    }
}
