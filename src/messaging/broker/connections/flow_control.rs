//! Flow control: a publisher waits while a subscriber of its message has a long queue and reads it.
//!
//! ```text
//! PUBLISH --- is one of its subscribers congested? --- no ---> handled
//!                 | yes
//!                 v
//!             blocked, with all later packets of that connection but acknowledgements and PINGREQ
//!                 |
//!                 | the queue is short again, or the subscriber made no progress for a second
//!                 v
//!             handled, each publisher in turn
//! ```
//!
//! Publishers do not wait for a session without a connection, nor while the store fails. If a
//! subscriber makes no progress, publishers do not wait for it until it has read its queue: only
//! this subscriber loses messages, when its queue is full.
//!
//! Publishers cannot block each other for ever. A subscriber makes progress by its acknowledgements
//! and the bytes it reads, and the connection of a congested subscriber is always read.
//!
//! A connection is stalled while its socket takes no more bytes, and paused while the broker does
//! not read it.

use std::collections::VecDeque;
use std::time::Duration;

use super::blocked::{Blocked, Congested};
use super::connection::{Connection, PeerKind};
use crate::broker::Broker;
use crate::broker::event::Event;
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::io::Output;
use crate::broker::timers::Timer;
use crate::mqtt::packet::Publish;
use crate::mqtt::{ClientId, Direction, Packet, QoS, Reason, Topic};

/// How long a congested subscriber may make no progress.
const NO_PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the progress is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a publisher without a keep-alive waits for one subscriber. Others wait for half of
/// their keep-alive, because a client gets no PINGRESP while its connection is not read.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// A connection with more bytes of blocked packets than this is not read.
const READ_AHEAD_BYTES: usize = 16 * 1024;
/// Replaces [`READ_AHEAD_BYTES`] for a congested subscriber, whose acknowledgements are needed.
const READ_AHEAD_OF_CONGESTED_BYTES: usize = 16 << 20;
/// A stalled connection is not read after this many packets were sent to it.
const MAX_SENT_WHILE_STALLED: usize = 10_000;
/// A connection is not read while this many of its packets wait for a commit. Deliveries pause much earlier, but answers
/// cannot, because they must be sent in order. An answer takes about ten bytes.
const MAX_HELD_PACKETS: usize = 50_000;
/// After this many bytes the caller gets control: only it knows which connections stall.
const TURN_BYTES: usize = 64 * 1024;

/// The most packets of one publisher that are handled before it is the turn of the next.
const MAX_TURN_PACKETS: usize = 32;
/// A turn has one packet for every this many other publishers that wait.
const PUBLISHERS_PER_TURN_PACKET: usize = 4;
/// Approximate size of a packet without its payload.
const PACKET_BYTES: usize = size_of::<Packet>();

impl Broker {
    /// The session that a packet must wait for: for a PUBLISH a congested subscriber, and for a
    /// CONNECT the client's own session, while its last connection has blocked packets. A PUBLISH
    /// that waits for room in the backlog also names its own session.
    pub(in crate::broker) fn blocked_by(
        &mut self,
        conn: ConnId,
        packet: &Packet,
    ) -> Option<SessionKey> {
        match packet {
            Packet::Connect(connect) => self.closing_session(&connect.client_id),
            Packet::Publish(publish) if self.waits_for_backlog(publish) => self.session_of(conn),
            Packet::Publish(publish) if !self.flow.congested.is_empty() => {
                if self.commits.refusal().is_some() {
                    return None;
                }
                let connection = self.connections.get(&conn)?;
                let (publisher, topic) = match connection.peer {
                    PeerKind::Unidentified => return None,
                    PeerKind::Client(key) => (key, connection.aliases.topic_of(publish)?),
                    // Otherwise all messages of the remote broker for this bridge would wait.
                    PeerKind::RemoteBroker(_) if publish.qos == QoS::AtMostOnce => return None,
                    PeerKind::RemoteBroker(bridge) => {
                        let rules = &self.settings.bridges[bridge.0].rules;
                        let topic = connection.aliases.topic_of(publish)?;
                        let (_, topic) = rules.forward(Direction::In, &topic)?;
                        (self.bridges[bridge.0].session, topic)
                    }
                };
                self.congested_subscriber(&topic, publisher)
            }
            _ => None,
        }
    }

    fn waits_for_backlog(&self, publish: &Publish) -> bool {
        self.backlog.is_full() && !self.flow.shutting_down && !publish.topic.is_dollar()
    }

    /// The first congested subscriber of a topic. A shared subscription counts only if no connected member is free.
    fn congested_subscriber(&mut self, topic: &Topic, publisher: SessionKey) -> Option<SessionKey> {
        let is_congested = |key: SessionKey| self.flow.congested.contains_key(&key);
        let is_free = |key: SessionKey| self.sessions[key].conn.is_some() && !is_congested(key);
        let mut found = None;
        self.subscribers.matching(topic, |subscribers| {
            let single = subscribers.single().iter().find(|subscriber| {
                let echo = subscriber.options.no_local && subscriber.session == publisher;
                !echo && is_congested(subscriber.session)
            });
            let group = subscribers.groups().find_map(|members| {
                let mut keys = members.iter().map(|member| member.session);
                let congested = keys.clone().find(|key| is_congested(*key))?;
                if keys.any(is_free) { None } else { Some(congested) }
            });
            found = found.or(single.map(|subscriber| subscriber.session)).or(group);
        });
        found
    }

    /// The client's session, if its last connection still has blocked packets.
    pub(super) fn closing_session(&self, client: &ClientId) -> Option<SessionKey> {
        self.sessions.find(client).filter(|key| self.sessions[*key].closing)
    }

    /// Keeps a packet that must wait for `subscriber`, or behind other blocked packets.
    pub(in crate::broker) fn block(
        &mut self,
        conn: ConnId,
        packet: Packet,
        subscriber: Option<SessionKey>,
    ) {
        let size = size_of_packet(&packet);
        let now = self.now;
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        if let (None, Some(subscriber)) = (&connection.blocked, subscriber) {
            let blocked = Blocked { packets: VecDeque::new(), bytes: 0, subscriber, since: now };
            connection.blocked = Some(Box::new(blocked));
            self.flow.blocked.push_back(conn);
        }
        if let Some(blocked) = &mut connection.blocked {
            blocked.packets.push_back(packet);
            blocked.bytes += size;
            self.flow.bytes += size;
        }
        self.update_paused(conn);
    }

    /// Forgets the blocked packets of a connection that has ended.
    pub(super) fn forget_blocked(&mut self, connection: &Connection) {
        self.flow.bytes -= connection.blocked.as_ref().map_or(0, |blocked| blocked.bytes);
    }

    /// Handles blocked packets, each publisher in turn, at most about `TURN_BYTES`.
    pub(in crate::broker) fn unblock(&mut self) {
        self.flow.ready = false;
        let mut bytes = 0;
        // The connections that have had their turn since the last packet was handled.
        let mut turns_without_progress = 0;
        while turns_without_progress < self.flow.blocked.len() {
            if bytes >= TURN_BYTES {
                self.flow.ready = true;
                return;
            }
            let Some(conn) = self.flow.blocked.pop_front() else { return };
            // With many publishers, a single packet for each would cost a write to a socket for each acknowledgement.
            let most =
                (self.flow.blocked.len() / PUBLISHERS_PER_TURN_PACKET).clamp(1, MAX_TURN_PACKETS);
            let mut size = None;
            for _ in 0..most {
                let Some(more) = self.unblock_one(conn) else { break };
                let so_far = size.unwrap_or(0) + more;
                size = Some(so_far);
                if bytes + so_far >= TURN_BYTES {
                    break;
                }
            }
            // A connection that has ended does not wait.
            if self.connections.get(&conn).is_some_and(|connection| connection.blocked.is_some()) {
                self.flow.blocked.push_back(conn);
                turns_without_progress += 1;
            }
            if let Some(size) = size {
                bytes += size;
                turns_without_progress = 0;
            }
        }
    }

    /// Handles the first blocked packet of a connection and returns its size, or `None` if the
    /// packet must still wait.
    fn unblock_one(&mut self, conn: ConnId) -> Option<usize> {
        let mut blocked = self.connections.get_mut(&conn)?.blocked.take()?;
        let waits = self.commits.refusal().is_none()
            && self.flow.congested.contains_key(&blocked.subscriber);
        let subscriber = if waits {
            Some(blocked.subscriber)
        } else {
            self.blocked_by(conn, &blocked.packets[0])
        };
        if let Some(subscriber) = subscriber {
            blocked.subscriber = subscriber;
            self.connections.get_mut(&conn)?.blocked = Some(blocked);
            return None;
        }
        let packet = blocked.packets.pop_front()?;
        let size = size_of_packet(&packet);
        blocked.bytes -= size;
        blocked.since = self.now;
        self.flow.bytes -= size;
        let peer = self.connections.get(&conn)?.peer;
        self.handle_packet(conn, peer, packet);
        match self.connections.get_mut(&conn) {
            Some(connection) if !blocked.packets.is_empty() => connection.blocked = Some(blocked),
            Some(connection) if connection.closed => {
                self.connection_closed(conn, "all its packets are handled");
            }
            Some(_) => {}
            // Packets after a DISCONNECT or a protocol error are ignored.
            None => self.flow.bytes -= blocked.bytes,
        }
        self.update_paused(conn);
        Some(size)
    }

    /// Handles all blocked packets now, because the broker shuts down.
    pub(super) fn unblock_all(&mut self) {
        self.flow.shutting_down = true;
        self.flow.congested.clear();
        while !self.flow.blocked.is_empty() {
            self.unblock();
        }
    }

    /// Handles the blocked packets of a client's closed connection now. They need its session, which
    /// is about to end.
    pub(in crate::broker) fn unblock_closed(&mut self, client: &ClientId) {
        let Some(key) = self.closing_session(client) else { return };
        let mut waiting = self.flow.blocked.iter().copied();
        let Some(conn) = waiting.find(|conn| self.session_of(*conn) == Some(key)) else { return };
        let blocked = self.connections.get_mut(&conn).and_then(|it| it.blocked.take());
        let Some(blocked) = blocked else { return };
        self.flow.bytes -= blocked.bytes;
        for packet in blocked.packets {
            // Packets after a DISCONNECT or a protocol error are ignored.
            if self.connections.contains_key(&conn) {
                self.handle_packet(conn, PeerKind::Client(key), packet);
            }
        }
        self.connection_closed(conn, "all its packets are handled");
    }

    /// Decides whether publishers wait for a session. Must be called when its queue has changed.
    pub(in crate::broker) fn update_congestion(&mut self, key: SessionKey) {
        let limits = &self.settings.limits;
        let session = &self.sessions[key];
        let was_congested = self.flow.congested.contains_key(&key);
        // `None` if the session has no connection.
        let writable = session.conn.map(|conn| self.is_writable(conn));
        // Congestion begins at half of the queue's limit, and ends below a quarter.
        let is_full = session.outgoing.is_filled_to(limits, if was_congested { 4 } else { 2 });
        // A subscriber cannot read what the broker has not computed yet.
        let is_held = session.outgoing.next_queued().is_some_and(|next| self.backlog.holds(next));
        let is_congested = writable == Some(false) || writable == Some(true) && is_full && !is_held;
        if !was_congested && !is_congested && !session.slow {
            return;
        }
        if session.slow {
            // A slow subscriber, for which nobody waits, stays so until it has read its queue.
            let is_behind = session.outgoing.has_waiting() && !is_held;
            self.sessions[key].slow = writable != Some(true) || is_behind;
        } else if was_congested && !is_congested {
            self.clear_congested(key);
        } else if !was_congested && limits.waits_for_subscribers() && !self.flow.shutting_down {
            self.set_congested(key, self.now);
            self.update_session_paused(key);
        }
    }

    /// Makes publishers wait for this subscriber, and sets the timer for the next check.
    fn set_congested(&mut self, key: SessionKey, last_progress: Duration) {
        let check_at = self.now + CHECK_INTERVAL;
        self.flow.congested.insert(key, Congested { last_progress, check_at });
        self.timers.set(check_at, Timer::Congested(key));
    }

    /// Publishers do not wait for this subscriber any more.
    fn clear_congested(&mut self, key: SessionKey) {
        if let Some(congested) = self.flow.congested.remove(&key) {
            self.timers.cancel(congested.check_at, Timer::Congested(key));
            self.flow.mark_ready();
            self.update_session_paused(key);
        }
    }

    /// Marks a subscriber as slow if it makes no progress, or if a publisher waits too long for it.
    pub(in crate::broker) fn check_congested(&mut self, key: SessionKey) {
        let Some(Congested { last_progress, .. }) = self.flow.congested.get(&key).copied() else {
            return;
        };
        let conn = self.sessions[key].conn.and_then(|conn| self.connections.get(&conn));
        // Packets that wait for a commit are not the subscriber's fault.
        let all_sent = conn.is_none_or(|connection| connection.held_packets() == 0);
        let no_progress = all_sent && last_progress + NO_PROGRESS_TIMEOUT <= self.now;
        if no_progress || self.flow.blocked.iter().any(|conn| self.waits_too_long(*conn, key)) {
            return self.mark_slow(key);
        }
        self.set_congested(key, last_progress);
    }

    fn waits_too_long(&self, conn: ConnId, key: SessionKey) -> bool {
        let Some(connection) = self.connections.get(&conn) else { return false };
        // The timeout is 1.5 times the keep-alive, so a third of it is half the keep-alive.
        let max_wait = connection.inactivity_timeout.map_or(MAX_WAIT, |timeout| timeout / 3);
        let Some(blocked) = &connection.blocked else { return false };
        blocked.subscriber == key && blocked.since + max_wait <= self.now
    }

    /// Publishers do not wait for this subscriber until it has read its queue.
    fn mark_slow(&mut self, key: SessionKey) {
        self.sessions[key].slow = true;
        let client = self.sessions[key].client.clone();
        self.emit_event(Event::TooSlow { client });
        self.clear_congested(key);
    }

    /// Updates the flow control of both directions of a connection.
    pub(in crate::broker) fn update_flow(&mut self, conn: ConnId) {
        if let Some(key) = self.session_of(conn) {
            self.update_congestion(key);
        }
        self.update_paused(conn);
    }

    /// Stops reading a connection whose client keeps sending while its answers wait for the store. Packets that were
    /// read before the pause still come, so a second limit closes the connection.
    pub(in crate::broker) fn limit_held_packets(&mut self, conn: ConnId) {
        let Some(connection) = self.connections.get(&conn) else { return };
        if connection.paused && connection.held_packets() > 2 * MAX_HELD_PACKETS {
            let text = "too many answers wait for the store";
            self.close_with_reason(conn, Reason::QuotaExceeded, text);
        } else if connection.held_packets() > MAX_HELD_PACKETS {
            self.update_paused(conn);
        }
    }

    fn update_session_paused(&mut self, key: SessionKey) {
        if let Some(conn) = self.sessions[key].conn {
            self.update_paused(conn);
        }
    }

    /// Stops reading a connection while many of its packets are blocked, or many answers wait. A congested subscriber is
    /// read nevertheless: two clients that flood each other would wait for ever.
    pub(super) fn update_paused(&mut self, conn: ConnId) {
        let Some(connection) = self.connections.get(&conn).filter(|connection| !connection.closed)
        else {
            return;
        };
        let bytes = connection.blocked.as_ref().map_or(0, |blocked| blocked.bytes);
        let congested = self.session_of(conn).filter(|key| self.flow.congested.contains_key(key));
        if let Some(key) = congested
            && bytes > READ_AHEAD_BYTES
            && (bytes > READ_AHEAD_OF_CONGESTED_BYTES || self.is_memory_full(0))
        {
            return self.mark_slow(key);
        }
        // Reading resumes at half the limit, so that it does not switch with each packet.
        let limit = if connection.paused { READ_AHEAD_BYTES / 2 } else { READ_AHEAD_BYTES };
        let awaits_session =
            connection.peer == PeerKind::Unidentified && connection.blocked.is_some();
        let paused = awaits_session
            || connection.sent_while_stalled > MAX_SENT_WHILE_STALLED
            || connection.held_packets() > MAX_HELD_PACKETS
            || congested.is_none() && bytes > limit;
        let now = self.now;
        if let Some(connection) = self.connections.get_mut(&conn)
            && connection.paused != paused
        {
            connection.paused = paused;
            connection.last_received = now;
            self.outputs.push(if paused {
                Output::Pause { conn }
            } else {
                Output::Resume { conn }
            });
        }
    }

    /// The subscriber that packets of this connection wait for. If its session has ended, they are
    /// only waiting for their turn.
    pub(in crate::broker) fn waits_for(&self, conn: Option<ConnId>) -> Option<ClientId> {
        let blocked = self.connections.get(&conn?)?.blocked.as_ref()?;
        if self.backlog.is_full() && self.session_of(conn?) == Some(blocked.subscriber) {
            return None;
        }
        Some(self.sessions.get(blocked.subscriber)?.client.clone())
    }
}

fn size_of_packet(packet: &Packet) -> usize {
    PACKET_BYTES + if let Packet::Publish(publish) = packet { publish.payload.len() } else { 0 }
}
