//! The broker: sessions, subscriptions, retained messages, wills and bridges, as a state machine
//! without I/O.
//!
//! The caller passes each [`Input`] to [`Broker::handle`], and carries out the [`Output`]s. It also
//! writes each [`Commit`] to the store. An acknowledgement leaves only after the commit behind it
//! is durable.
//!
//! ```text
//!  Input ---> connections/ (CONNECT) ---> access/         bridges/ (remote brokers)
//!                 |                                          |
//!                 '--- PUBLISH, SUBSCRIBE ---> routing/ <----'
//!                                                 |
//!                  sessions/ (queues, handshakes, wills) ---> storage/ ---> Commit
//!                                                 |
//!  Output <--- connections/ (packets held back until their commit is durable)
//! ```
//!
//! [`Broker`] owns all state. A file either has a part of that state, and knows no `Broker`; or it has methods of
//! `Broker`, and this file does not import it. So no imports form a circle.

pub mod access;
mod backlog;
mod bridges;
mod connections;
pub mod event;
mod ids;
pub mod io;
mod monitoring;
pub mod reasons;
mod routing;
mod sessions;
pub mod settings;
mod shrink;
mod start;
mod storage;
#[cfg(test)]
mod tests;
mod timers;

pub use self::access::{Access, AccessRules, acl, password, service};
pub use self::backlog::list::longest_backlog_time;
pub use self::bridges::{cluster, peer};
pub use self::connections::http;
pub use self::event::Event;
pub use self::io::{BridgeCommand, BridgeNumber, ConnId, Input, Output};
pub use self::monitoring::status::{self, Status};
pub use self::monitoring::{
    inventory,
    state_change::{MovedMessage, MovedSession, StateChange},
    sys_values::is_reserved_topic,
    topics,
};
pub use self::settings::differences;
pub use self::settings::differences::MosquittoVersion;
pub use self::settings::transport::{self, Transport};
pub use self::settings::{
    Address, Autosave, BridgeSettings, Cluster, Limits, Settings, Standby, is_loopback,
};
pub use self::storage::durable::{self, Commit, MessageId, Record, StoredState};
pub use self::storage::encode;

use std::collections::BTreeSet;
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;

use self::backlog::list::Backlog;
use self::bridges::bridge::Bridge;
use self::bridges::cluster::{Interest, Joining, Presubscriptions};
use self::bridges::cluster_handover::Handovers;
use self::connections::blocked::Flow;
use self::connections::connection::{Connection, PeerKind};
use self::connections::mount_point;
use self::ids::SessionKey;
use self::monitoring::counters::{Counters, Traffic};
use self::monitoring::sys_values::Sys;
use self::routing::retained::Retained;
use self::routing::subscribers::Subscribers;
use self::routing::topic_tree::Tree;
use self::sessions::table::Sessions;
use self::settings::differences::Difference;
use self::storage::commit_buffer::CommitBuffer;
use self::timers::{Timer, Timers};
use crate::mqtt::{ClientId, Packet, Reason};
use crate::random::Random;

/// With this many outputs, packets that came together are handled later.
const MAX_OUTPUTS: usize = 64;

/// With this many records waiting for the store, no connection is read.
const MAX_UNCOMMITTED: usize = 20_000;

/// Whether a packet must wait behind blocked packets of its connection. Acknowledgements need not:
/// they make room in the send windows of subscribers.
fn is_handled_in_order(packet: &Packet) -> bool {
    matches!(
        packet,
        Packet::Connect(_)
            | Packet::Publish(_)
            | Packet::Subscribe(_)
            | Packet::Unsubscribe(_)
            | Packet::Disconnect(_)
            | Packet::Auth(_)
    )
}

/// A broker. The same inputs at the same times give the same outputs.
#[derive(Debug, Clone, Default)]
pub struct Broker {
    /// The changes of sessions that no packet shows. `None`, so that nothing is collected, until
    /// the first call of `take_state_changes`.
    state_changes: Option<Vec<StateChange>>,
    settings: Arc<Settings>,
    now: Duration,
    /// Outputs of the input that is being handled.
    outputs: Vec<Output>,
    /// The state changes that wait for the store.
    commits: CommitBuffer,
    /// Since when [`MAX_UNCOMMITTED`] records or more wait for the store.
    store_overloaded_since: Option<Duration>,
    /// Its order is never used. A sorted map would be slower with many connections.
    connections: HashMap<ConnId, Connection>,
    /// Whether the packets being handled have acknowledged messages, so that more can be sent.
    has_window_again: bool,
    /// Connections with packets that wait for a commit, or for other nodes.
    awaiting_commit: BTreeSet<ConnId>,
    /// Clients that sent DISCONNECT, and the commit after which their connections are closed.
    close_after_commit: Vec<(u64, ConnId)>,
    sessions: Sessions,
    subscribers: Tree<Subscribers>,
    retained: Retained,
    bridges: Vec<Bridge>,
    /// Empty unless the broker computes.
    backlog: Backlog,
    /// The publishers that wait for congested subscribers.
    flow: Flow,
    timers: Timers,
    /// After this time, the clients that were connected before a restart are not expected back any more.
    clients_return_until: Duration,
    /// How many copies of messages a full queue or full memory has refused.
    refused_copies: u64,
    /// Whether the broker stops: its connections end before an exchange of QoS 2 could be complete.
    is_stopping: bool,

    /// Messages for bridges whose publishers wait until the remote broker has them.
    awaited_deliveries: HashMap<(SessionKey, MessageId), ConnId>,
    request: Option<connections::http_requests::Request>,
    /// When [`Timer::Retained`] is due.
    retained_timer_at: Option<Duration>,
    next_message: u64,
    has_peers: bool,
    /// Whether the queue of a bridge or a peer was full when it was last looked at.
    has_full_link: bool,
    /// The time of the newest version of any retained message: see [`peer::Version`].
    newest_version_us: u64,
    /// What the other nodes of its cluster are asked for.
    interest: Interest,
    /// Set until this node has joined its cluster.
    joining: Option<Joining>,
    /// The sessions that move between this node and others.
    handovers: Handovers,
    presubscriptions: Presubscriptions,
    /// Whether another machine has its whole state; `None` if it has no standby.
    pub has_standby: Option<bool>,
    /// See [`inventory::Inventory::discarded`].
    discarded_at_start: Vec<(ClientId, usize)>,
    counters: Counters,
    sys: Sys,
    random: Random,
}

impl Broker {
    /// Handles one input at time `now` and appends the results to `outputs`. Time never goes back.
    pub fn handle(&mut self, now: Duration, input: Input, outputs: &mut Vec<Output>) {
        self.now = self.now.max(now);
        match input {
            Input::Accepted { conn } => self.accepted(conn),
            Input::Packet { conn, packet } => self.packets_received(conn, &mut iter::once(packet)),
            Input::Port { conn, port } => self.came_in_at(conn, port),
            Input::PasswordChecked { conn, is_correct } => {
                if let Some(connection) = self.connections.get_mut(&conn) {
                    connection.is_password_correct = Some(is_correct);
                }
            }
            Input::Malformed { conn, error } => {
                self.close_with_reason(conn, error.reason(), &error.to_string());
            }
            Input::Closed { conn, reason } => {
                self.probe_closed(conn);
                self.connection_closed(conn, &reason);
            }
            Input::Stalled { conn } => self.set_stalled(conn, true),
            Input::Drained { conn } => self.set_stalled(conn, false),
            Input::Written { conn } => {
                if let Some(key) = self.session_of(conn) {
                    self.flow.note_progress(key, self.now);
                }
            }
            Input::Dialled { bridge, conn } => self.dialled(bridge, conn),
            Input::DialFailed { bridge, reason } => self.dial_failed(bridge, &reason),
            Input::Bridge { bridge, command } => self.command_bridge(bridge, command),
            Input::EndSession { client } => self.end_session_now(&client),
            Input::Node { name, address } => self.node_found(&name, address),
            Input::Committed { number } => self.committed(number),
            Input::StoreFails { reason } => {
                if self.commits.set_commit_error(reason.clone()) {
                    self.emit_event(Event::StoreFails { reason });
                    self.flow.mark_ready();
                }
            }
            Input::StoreFull { reason } => self.store_full(reason),
            Input::Traffic { received_bytes, sent_bytes } => {
                self.counters.bytes += Traffic { received: received_bytes, sent: sent_bytes };
            }
            Input::DeadlineReached => {
                self.commits.flush_lazy_records();
                self.run_due_timers();
            }
            Input::Shutdown => {
                self.commits.flush_lazy_records();
                self.shut_down();
            }
        }
        self.finish_input(outputs);
    }

    /// Like `handle`, for packets that came together. Returns when many outputs wait, although packets may be left.
    pub fn handle_packets(
        &mut self,
        now: Duration,
        conn: ConnId,
        packets: &mut dyn Iterator<Item = Packet>,
        outputs: &mut Vec<Output>,
    ) {
        self.now = self.now.max(now);
        self.packets_received(conn, packets);
        self.finish_input(outputs);
    }

    /// Publishes a message of the broker itself. No access list applies to that.
    pub fn publish_own(&mut self, message: crate::mqtt::Message, outputs: &mut Vec<Output>) {
        self.publish_message(message, None);
        self.finish_input(outputs);
    }

    /// Does the work that any input can make due, and hands the outputs to the caller.
    fn finish_input(&mut self, outputs: &mut Vec<Output>) {
        self.try_to_join();
        if self.flow.ready {
            self.unblock();
        }
        let Autosave { interval, on_changes } = self.settings.autosave;
        let counts_changes =
            self.settings.limits.has(Difference::RareSaves) && on_changes && interval > 0;
        if counts_changes && self.commits.unsaved() >= interval as usize {
            self.commits.save();
        }
        if self.commits.waiting() >= MAX_UNCOMMITTED {
            self.store_overloaded_since.get_or_insert(self.now);
        }
        if outputs.is_empty() {
            std::mem::swap(outputs, &mut self.outputs);
        } else {
            outputs.append(&mut self.outputs);
        }
    }

    /// Changes the limits, the access rules, and whether each message is traced. Clients that are still
    /// accepted stay connected. They keep the limits that CONNACK told them, except `max_qos` and
    /// `retain_available`. The outputs come with those of the next input.
    pub fn reload(&mut self, new: &Settings) {
        let old = Arc::clone(&self.settings.access);
        Arc::make_mut(&mut self.settings).reload(new);
        self.disconnect_refused(&old);
    }

    /// All changes since the last call, to be made durable; `None` if there are none. Call this
    /// again only after [`Input::Committed`] for the last commit.
    pub fn take_commit(&mut self) -> Option<Commit> {
        if let Some(since) = self.store_overloaded_since.take() {
            // No connection was read meanwhile, so that time must not count against keep-alives.
            let paused_for = self.now.saturating_sub(since);
            for connection in self.connections.values_mut() {
                connection.last_received += paused_for;
            }
        }
        self.commits.take()
    }

    /// Whether so many records wait that the caller must not read connections until it has taken
    /// them. The keep-alive of clients does not count meanwhile.
    pub fn is_store_overloaded(&self) -> bool {
        self.store_overloaded_since.is_some()
    }

    /// When [`Input::DeadlineReached`] is due.
    pub fn deadline(&self) -> Option<Duration> {
        if self.flow.ready { Some(self.now) } else { self.timers.next_at() }
    }

    /// Whether only the `$SYS` statistics are due at `now`. They do not change [`Status`], so a
    /// caller that follows it need not read it again.
    pub fn only_statistics_due(&self, now: Duration) -> bool {
        !self.flow.ready && self.timers.all_due(now).all(|timer| timer == Timer::Statistics)
    }

    fn packets_received(&mut self, conn: ConnId, packets: &mut dyn Iterator<Item = Packet>) {
        while self.outputs.len() < MAX_OUTPUTS
            && let Some(packet) = packets.next()
        {
            if self.joining.is_some() {
                self.packet_while_joining(conn, packet);
            } else {
                self.packet_received(conn, packet);
            }
        }
        if self.has_window_again
            && let Some(key) = self.session_of(conn)
        {
            self.send_waiting(key);
        }
        self.has_window_again = false;
        self.limit_held_packets(conn);
    }

    /// Counts a packet and handles it, unless flow control makes it wait.
    fn packet_received(&mut self, conn: ConnId, mut packet: Packet) {
        // A closed connection can have blocked packets. What came after them is ignored.
        let connection = self.connections.get_mut(&conn);
        let Some(connection) = connection.filter(|connection| !connection.closed) else { return };
        if !connection.is_for_http || matches!(packet, Packet::Publish(_)) {
            self.counters.count_received(&packet);
        }
        connection.last_received = self.now;
        if let Some(mount_point) = &connection.mount_point
            && let Err(why) = mount_point::mount(&mut packet, mount_point)
        {
            let text = format!("a topic is not valid behind `mount_point`: {why}");
            return self.close_with_reason(conn, Reason::TopicNameInvalid, &text);
        }
        let peer = connection.peer;
        let blocked = connection.blocked.is_some();
        let subscriber = self.blocked_by(conn, &packet);
        if subscriber.is_some() || blocked && is_handled_in_order(&packet) {
            self.block(conn, packet, subscriber);
        } else {
            self.handle_packet(conn, peer, packet);
        }
    }

    fn handle_packet(&mut self, conn: ConnId, peer: PeerKind, packet: Packet) {
        match peer {
            PeerKind::Unidentified => self.first_packet(conn, packet),
            PeerKind::Client(key) => self.client_packet(conn, key, packet),
            PeerKind::RemoteBroker(bridge) => self.link_packet(conn, bridge, packet),
        }
    }

    /// Notes that the disk is full for this reason, or has space again (`None`).
    fn store_full(&mut self, reason: Option<String>) {
        let event = match &reason {
            Some(reason) => Event::StoreFails { reason: reason.clone() },
            None => Event::StoreWorks,
        };
        if self.commits.set_full(reason) {
            self.emit_event(event);
            self.flow.mark_ready();
        }
    }

    /// The session that uses a connection; `None` before CONNECT, and for an unknown connection.
    fn session_of(&self, conn: ConnId) -> Option<SessionKey> {
        match self.connections.get(&conn)?.peer {
            PeerKind::Unidentified => None,
            PeerKind::Client(key) => Some(key),
            PeerKind::RemoteBroker(bridge) => Some(self.bridges[bridge.0].session),
        }
    }

    fn run_due_timers(&mut self) {
        while let Some(timer) = self.timers.pop_due(self.now) {
            match timer {
                Timer::Inactivity(conn) => self.check_inactivity(conn),
                Timer::Link(bridge) => self.link_timer_due(bridge),
                Timer::Resubscribe(bridge) => self.repeat_refused(bridge),
                Timer::Probe(bridge) => self.probe_timer_due(bridge),
                Timer::Computed => self.finish_computing(),
                Timer::Clear => self.clear_backlog(),
                Timer::Session(key) => self.session_timer_due(key),
                Timer::Congested(key) => self.check_congested(key),
                Timer::Retained => {
                    self.retained_timer_at = None;
                    self.retained.expire(self.now, &mut self.commits);
                    self.forget_deletions();
                    self.set_retained_timer();
                }
                Timer::PendingRetained(conn) => {
                    if let Some(key) = self.session_of(conn) {
                        self.flow.note_progress(key, self.now);
                        self.send_waiting(key);
                    }
                }
                Timer::Handover(conn) => self.arrival_timer_due(conn),
                Timer::Granted(conn) => self.stop_awaiting_nodes(conn),
                // This timer only wakes the broker: `finish_input` tries to join after each input.
                Timer::Joined => {}
                Timer::Statistics => self.publish_statistics(),
                Timer::Autosave => {
                    self.commits.save();
                    self.plan_autosave();
                }
            }
        }
    }

    fn emit_event(&mut self, event: Event) {
        self.outputs.push(Output::Event(event));
    }
}
