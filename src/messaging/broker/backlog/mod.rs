//! The option `work_ms`: the broker computes for some time on each message before it delivers it.
//!
//! ```text
//! PUBLISH ---> routed, stored, acknowledged ---> computed ---> sent ---> cleared
//!              '------------------------ in the backlog ---------------'
//! ```
//!
//! A message enters the queues of its subscribers at once, as without the option. They only hold it
//! until it is computed. The *backlog* has each message until it is *cleared*: then it is computed,
//! and no subscriber with a clean session waits for it. Persistent sessions have their own copies.
//!
//! The backlog is stored as the queue of the session `$backlog`, so a standby has it, too. After a
//! start or a takeover, the broker computes these messages again, and gives them to the clean
//! sessions that subscribe meanwhile.

pub(super) mod list;

use std::collections::BTreeSet;
use std::time::Duration;

use self::list::{FIRST_WAIT, MAX_UNCLEARED};
use super::Broker;
use super::ids::{ConnId, SessionKey};
use super::routing::subscribers::Subscriber;
use super::storage::durable::{MessageId, StoredState, Subscription};
use super::storage::numbered::NumberedMessage;
use super::timers::Timer;
use crate::mqtt::packet::Publish;
use crate::mqtt::{Filter, Message, Packet, QoS, Reason};

/// How often the broker looks for computed messages that it can clear.
const CLEAR_EVERY: Duration = Duration::from_millis(20);

impl Broker {
    /// Continues with the stored backlog, or drops it if the broker no longer computes.
    pub(super) fn restore_backlog(&mut self, stored: &StoredState) {
        self.backlog.restore(stored, &mut self.commits);
        if self.settings.work.is_none() {
            while self.backlog.finish_next() {}
            self.backlog.clear(&BTreeSet::new(), &mut self.commits);
        } else if self.backlog.has_waiting() {
            self.compute_next(self.now + FIRST_WAIT);
        }
    }

    /// Adds a message that a client or a bridge has published, if the broker computes.
    pub(super) fn add_to_backlog(&mut self, numbered: &NumberedMessage) {
        if self.settings.work.is_none() || numbered.message.topic.is_dollar() {
            return;
        }
        if !self.backlog.has_waiting() {
            self.compute_next(self.now);
        }
        self.backlog.add(numbered, &mut self.commits);
    }

    /// For tests: the messages that are not computed yet, each with its number.
    pub fn uncomputed(&self) -> impl Iterator<Item = (MessageId, &Message)> {
        self.backlog.waiting().map(|numbered| (numbered.id, &*numbered.message))
    }

    /// The messages that a persistent session misses if its connection ends now, because they have
    /// QoS 0 and are not computed yet. The end of the whole broker is a cause of its own.
    pub(super) fn uncomputed_qos0_of(&self, key: SessionKey) -> Vec<NumberedMessage> {
        let session = &self.sessions[key];
        if !self.backlog.has_waiting() || !session.persistent || self.is_stopping {
            return Vec::new();
        }
        let items = session.outgoing.items();
        let missed = items.filter(|item| item.is_fleeting && self.backlog.holds(&item.numbered));
        missed.map(|item| item.numbered.clone()).collect()
    }

    /// Gives a new subscription of a clean session the messages from before this start that are not
    /// computed yet. Its client may have waited for them at the other machine.
    pub(super) fn deliver_backlog(
        &mut self,
        key: SessionKey,
        filter: &Filter,
        options: Subscription,
    ) {
        if self.sessions[key].persistent || filter.group().is_some() {
            return;
        }
        let matching = self.backlog.restored().filter(|it| filter.matches(&it.message.topic));
        for numbered in matching.cloned().collect::<Vec<_>>() {
            let ids = options.identifier.into_iter().collect();
            self.deliver_copy(Subscriber { session: key, rule: 0, options }, &numbered, ids);
        }
    }

    /// Sets the timer for the end of a computation that begins at `from`.
    fn compute_next(&mut self, from: Duration) {
        let Some((least, most)) = self.settings.work else { return };
        let time = least + most.saturating_sub(least).mul_f64(self.random.next_f64());
        self.timers.set(from + time, Timer::Computed);
    }

    /// Sends the message that is computed now, and begins with the next one.
    pub(super) fn finish_computing(&mut self) {
        if !self.backlog.has_computed() {
            self.timers.set(self.now + CLEAR_EVERY, Timer::Clear);
        }
        self.backlog.finish_next();
        if self.backlog.has_waiting() {
            self.compute_next(self.now);
        }
        for (_, key) in self.connected_sessions() {
            self.send_waiting(key);
        }
        self.flow.mark_ready();
    }

    /// Clears the computed messages that no subscriber with a clean session waits for.
    pub(super) fn clear_backlog(&mut self) {
        let mut awaited = BTreeSet::new();
        for (conn, key) in self.connected_sessions() {
            if self.sessions[key].persistent {
                continue;
            }
            let mut unread = self.unwritten(conn);
            unread.extend(self.sessions[key].outgoing.items().map(|item| item.numbered.id));
            if self.backlog.count_computed(&unread) >= MAX_UNCLEARED {
                let text = "too many computed messages wait for it";
                self.close_with_reason(conn, Reason::QuotaExceeded, text);
            } else {
                awaited.extend(unread);
            }
        }
        self.backlog.clear(&awaited, &mut self.commits);
        if self.backlog.has_computed() {
            self.timers.set(self.now + CLEAR_EVERY, Timer::Clear);
        }
    }

    /// Notes a packet that leaves a session's queue. With QoS 0, no acknowledgement follows.
    pub(super) fn note_unwritten(&mut self, conn: ConnId, packet: &Packet, id: Option<MessageId>) {
        let is_clean = self.session_of(conn).is_some_and(|key| !self.sessions[key].persistent);
        if let Packet::Publish(Publish { qos: QoS::AtMostOnce, topic, .. }) = packet
            && is_clean
            && !topic.is_dollar()
            && let Some(connection) = self.connections.get_mut(&conn)
        {
            connection.unwritten.extend(id);
        }
    }

    /// The messages with QoS 0 that may not have reached the socket of a connection yet. The caller
    /// writes between two times, and reports the connection as stalled if bytes are left.
    fn unwritten(&mut self, conn: ConnId) -> BTreeSet<MessageId> {
        let Some(connection) = self.connections.get_mut(&conn) else { return BTreeSet::new() };
        if !connection.stalled && connection.held_packets() == 0 && connection.last_sent < self.now
        {
            connection.unwritten.clear();
        }
        connection.unwritten.iter().copied().collect()
    }

    fn connected_sessions(&self) -> Vec<(ConnId, SessionKey)> {
        let conns = self.sessions.iter().filter_map(|session| session.conn);
        conns.filter_map(|conn| Some((conn, self.session_of(conn)?))).collect()
    }
}
