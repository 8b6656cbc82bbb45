//! Sends the broker's packets, or holds them back until what they confirm is on disk.
//!
//! A PUBACK, for example, waits for the commit that has its message, so that a crash loses nothing
//! that was acknowledged. Later packets of the connection wait behind it, to keep their order.

use super::connection::{Backlog, TracedPacket};
use super::mount_point;
use crate::broker::Broker;
use crate::broker::event::Event;
use crate::broker::io::{ConnId, Output};
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::Packet;

impl Broker {
    /// Sends `packet` now or, with `after_commit`, when all changes made so far are durable.
    pub(in crate::broker) fn send(&mut self, conn: ConnId, packet: Packet, after_commit: bool) {
        self.send_with_event(conn, packet, None, after_commit);
    }

    /// Like `send`, with the trace event of the packet.
    #[inline]
    pub(in crate::broker) fn send_with_event(
        &mut self,
        conn: ConnId,
        mut packet: Packet,
        event: Option<Box<Event>>,
        after_commit: bool,
    ) {
        let Some(connection) =
            self.connections.get_mut(&conn).filter(|connection| !connection.closed)
        else {
            return;
        };
        if let Packet::Publish(publish) = &mut packet {
            if let Some(mount_point) = &connection.mount_point {
                mount_point::unmount(publish, mount_point);
            }
            connection.aliases.apply(publish, connection.max_packet_size);
        }
        let latest = self.commits.latest();
        let waits = after_commit && !defect::is_planted(Defect::AcksBeforeCommit);
        let commit = if waits && !self.commits.is_durable(latest) { Some(latest) } else { None };
        let awaits_others = connection.awaits_others(&packet);
        connection.last_sent = self.now;
        let stalled = connection.stalled;
        connection.sent_while_stalled += usize::from(stalled);
        if commit.is_some() || awaits_others || connection.held_packets() > 0 {
            connection.hold((packet, event), commit);
            self.awaiting_commit.insert(conn);
        } else {
            connection.count_acknowledgement(&packet);
            self.send_now(conn, packet, event);
        }
        if (stalled || commit.is_some()) && !self.is_writable(conn) {
            self.update_flow(conn);
        }
    }

    /// Sends a packet that need not wait.
    #[inline]
    pub(super) fn send_now(&mut self, conn: ConnId, packet: Packet, event: Option<Box<Event>>) {
        if self.counters.for_http == 0 || !self.is_for_http(conn) {
            self.counters.count_sent(&packet);
        }
        if let Some(event) = event {
            self.emit_event(*event);
        }
        self.outputs.push(Output::Send { conn, packet });
    }

    /// Handles the store's report that commit `number` is durable, and sends what waited for it.
    pub(in crate::broker) fn committed(&mut self, number: u64) {
        let (records, works_again) = self.commits.committed(number);
        if self.settings.trace && records > 0 {
            self.emit_event(Event::Committed { number, records });
        }
        if works_again {
            self.emit_event(Event::StoreWorks);
        }
        for (_, conn) in self.close_after_commit.extract_if(.., |(commit, _)| *commit <= number) {
            self.outputs.push(Output::Close { conn, reason: "DISCONNECT came".to_owned() });
        }
        self.send_held();
    }

    /// Sends the packets that need not wait any more.
    pub(in crate::broker) fn send_held(&mut self) {
        for conn in std::mem::take(&mut self.awaiting_commit) {
            while let Some((packet, event)) = self.pop_durable(conn) {
                self.send_now(conn, packet, event);
            }
            if let Some(connection) = self.connections.get(&conn) {
                if connection.held_packets() > 0 {
                    self.awaiting_commit.insert(conn);
                }
                if connection.paused {
                    self.update_paused(conn);
                }
            }
            if let Some(key) = self.session_of(conn) {
                // Deliveries pause while too many packets are held back.
                self.send_waiting(key);
            }
        }
    }

    /// Takes the next packet of a connection if its commit is durable.
    fn pop_durable(&mut self, conn: ConnId) -> Option<TracedPacket> {
        let commits = &self.commits;
        self.connections.get_mut(&conn)?.pop_durable(|commit| commits.is_durable(commit))
    }

    /// Notes that a connection's socket takes no more bytes (`stalled`), or takes them again.
    pub(in crate::broker) fn set_stalled(&mut self, conn: ConnId, stalled: bool) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        connection.stalled = stalled;
        connection.sent_while_stalled = 0;
        connection.backlog = Backlog::default();
        if !stalled && let Some(key) = self.session_of(conn) {
            self.flow.note_progress(key, self.now);
            self.send_waiting(key);
        }
        self.update_flow(conn);
    }
}
