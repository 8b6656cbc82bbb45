//! The session of one client, or of one of the broker's own bridges. The setters also record each
//! change of a persistent session in the commit buffer.

use std::collections::BTreeMap;
use std::time::Duration;

use super::queue::Outgoing;
use crate::broker::access::Login;
use crate::broker::ids::{BridgeNumber, ConnId};
use crate::broker::storage::commit_buffer::{CommitBuffer, SessionCommits};
use crate::broker::storage::durable::{
    Digest, Expiry, Record, SessionKind, StoredSession, StoredWill, Subscription,
};
use crate::broker::storage::numbered::NumberedMessage;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::Publish;
use crate::mqtt::{ClientId, Filter, PacketId};

/// How long wills wait at least after a restart or a takeover, so that clients can come back first.
pub(crate) const WILL_WAIT: Duration = Duration::from_secs(5);

/// A received QoS 2 message whose PUBREL has not come.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReceivedQos2 {
    pub(super) digest: Digest,
    /// The session's connection on which it last came.
    pub(super) connection_number: u32,
}

/// A will that waits for the end of the connection, and then for its delay.
#[derive(Debug, Clone)]
pub struct Will {
    pub numbered: NumberedMessage,
    pub stored: StoredWill,
}

impl Will {
    /// The will of a connection that ended at `at`. It waits for its delay, and for `least`.
    pub(crate) fn due_from(self, at: Duration, least: Duration) -> Self {
        let due = Some(at + Duration::from_secs(self.stored.delay_s.into()).max(least));
        Self { stored: StoredWill { due, ..self.stored }, ..self }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Session {
    pub client: ClientId,
    /// None for a client that may use all topics. After a restart, also for one that has not
    /// connected again: its messages are checked when they are sent.
    pub login: Option<Login>,
    /// Whether its changes are stored: it began as a session that outlives its connection.
    pub persistent: bool,
    pub expiry: Expiry,
    /// When it ends; `None` while it has a connection, and if it never ends.
    pub ends_at: Option<Duration>,
    /// Published when the client is gone. [MQTT-3.1.2-8]
    pub will: Option<Will>,
    /// Whether the store has the will of a session that it does not have otherwise.
    has_stored_will: bool,
    /// Whether its connection ended with the broker. If its client comes back, there is no will.
    pub will_awaits_client: bool,
    /// When its timer is due, for its end or its will.
    pub timer_at: Option<Duration>,
    /// The bridge, if this is a bridge's local session.
    pub bridge: Option<BridgeNumber>,
    pub conn: Option<ConnId>,
    /// Whether its last connection used MQTT 5.
    pub is_v5: bool,
    /// When its last connection began; zero after a restart.
    pub connected_at: Duration,
    /// Whether this is a node that cannot continue the session after a restart.
    pub has_no_store: bool,
    /// Whether the CONNECT of a bridge has begun it, and that has sent no further packet.
    pub is_unconfirmed: bool,
    /// Whether its last connection is closed, but packets from it still wait for slow subscribers.
    pub closing: bool,
    /// Whether publishers do not wait for it, because it was too slow.
    pub slow: bool,
    /// Its subscriptions. For a bridge's session: those that the remote broker granted.
    pub subscriptions: BTreeMap<Filter, Subscription>,
    pub outgoing: Outgoing,
    /// QoS 2 messages from the client that wait for PUBREL. [MQTT-4.3.3-2]
    pub(super) received: BTreeMap<PacketId, ReceivedQos2>,
    /// The received messages that a broker like mosquitto has not passed on yet.
    pub held: BTreeMap<PacketId, NumberedMessage>,
    /// Number of the current or last connection.
    pub(super) connection_number: u32,
    /// The packet id of the last new QoS 2 message on this connection.
    pub(super) last_new_id: Option<PacketId>,
    /// For a bridge's session: the hash of the rules by which it last sent the retained messages,
    /// and of the address to which it sent them. `None` if it must send them at its next connection.
    pub retained_sent_for: Option<Digest>,
    /// For the session of a remote broker's bridge: whether it must get the retained messages
    /// again, because some were dropped.
    pub missed_retained: bool,
}

impl Session {
    pub(crate) fn new(client: ClientId, persistent: bool, bridge: Option<BridgeNumber>) -> Self {
        let expiry = if persistent { Expiry::Never } else { Expiry::Seconds(0) };
        let mut session = Self { client, persistent, expiry, bridge, ..Self::default() };
        session.outgoing.for_bridge = bridge.is_some();
        session
    }

    pub(crate) fn restore(
        client: ClientId,
        bridge: Option<BridgeNumber>,
        stored: &StoredSession,
        mut outgoing: Outgoing,
        will: Option<Will>,
    ) -> Self {
        outgoing.for_bridge =
            bridge.is_some() || stored.subscriptions.values().any(Subscription::is_of_bridge);
        Self {
            expiry: stored.expiry,
            ends_at: stored.ends_at,
            will,
            subscriptions: stored.subscriptions.clone(),
            outgoing,
            received: stored
                .received
                .iter()
                .map(|(id, digest)| (*id, ReceivedQos2 { digest: *digest, connection_number: 0 }))
                .collect(),
            retained_sent_for: stored.retained_sent_for,
            is_unconfirmed: stored.missed_retained && stored.subscriptions.is_empty(),
            missed_retained: stored.missed_retained,
            ..Self::new(client, true, bridge)
        }
    }

    /// Borrows the outgoing queue together with the commit buffer that its methods need.
    pub(crate) fn outgoing_and_commits<'a>(
        &'a mut self,
        commits: &'a mut CommitBuffer,
    ) -> (&'a mut Outgoing, SessionCommits<'a>) {
        let commits =
            SessionCommits { buffer: commits, client: &self.client, persistent: self.persistent };
        (&mut self.outgoing, commits)
    }

    pub(crate) fn commits<'a>(&'a self, commits: &'a mut CommitBuffer) -> SessionCommits<'a> {
        SessionCommits { buffer: commits, client: &self.client, persistent: self.persistent }
    }

    pub(crate) fn begin_connection(&mut self, conn: ConnId) {
        self.conn = Some(conn);
        self.connection_number += 1;
        self.last_new_id = None;
        self.will_awaits_client = false;
        if defect::is_planted(Defect::ForgetsInbound) {
            self.received.clear();
        }
    }

    pub(crate) fn end_connection(&mut self, commits: &mut CommitBuffer) {
        self.conn = None;
        let (outgoing, mut commits) = self.outgoing_and_commits(commits);
        outgoing.disconnected(&mut commits);
    }

    /// Sets how long it outlives its connection, and if it has none, when it ends.
    pub(crate) fn set_expiry(
        &mut self,
        expiry: Expiry,
        ends_at: Option<Duration>,
        commits: &mut CommitBuffer,
    ) {
        if (self.expiry, self.ends_at) != (expiry, ends_at) {
            self.expiry = expiry;
            self.ends_at = ends_at;
            self.commits(commits).record(|client| Record::SessionExpiry {
                client,
                expiry,
                ends_at,
            });
        }
    }

    /// Sets the will. It is stored even if the session is not: after a crash, it must still be published.
    pub(crate) fn set_will(&mut self, will: Option<Will>, commits: &mut CommitBuffer) {
        if self.will.is_none() && will.is_none() {
            return;
        }
        let was_stored = self.persistent || self.has_stored_will;
        let stored = will.as_ref().map(|will| will.stored);
        let is_stored = self.persistent || will.is_some() && commits.stores_wills();
        if let Some(will) = &will {
            commits.add_ref(&will.numbered, is_stored);
        }
        let client = || self.client.clone();
        // The store keeps wills only in sessions, so it gets a session that expires at once.
        if is_stored && !was_stored {
            commits.record(Record::OpenSession { client: client(), kind: SessionKind::Client });
            let expiry = Expiry::Seconds(0);
            commits.record(Record::SessionExpiry { client: client(), expiry, ends_at: None });
        }
        if is_stored {
            commits.record(Record::Will { client: client(), will: stored });
        } else if was_stored {
            commits.record(Record::DropSession { client: client() });
        }
        if let Some(previous) = &self.will {
            commits.remove_ref(&previous.numbered, was_stored);
        }
        self.has_stored_will = is_stored && !self.persistent;
        self.will = will;
    }

    /// Whether its client has not connected since the broker started.
    pub(crate) fn is_restored(&self) -> bool {
        self.connection_number == 0
    }

    /// Drops the QoS 2 messages that were to be passed on at their PUBREL.
    pub(crate) fn drop_held(&mut self, commits: &mut CommitBuffer) {
        for held in std::mem::take(&mut self.held).values() {
            commits.remove_ref(held, self.persistent);
        }
    }

    /// Sets the rules by which a bridge's remote broker got the retained messages.
    pub(crate) fn set_retained_sent_for(
        &mut self,
        rules: Option<Digest>,
        commits: &mut CommitBuffer,
    ) {
        if self.retained_sent_for != rules {
            self.retained_sent_for = rules;
            self.commits(commits).record(|client| Record::BridgeRetainedSent { client, rules });
        }
    }

    /// An unconfirmed session is stored as one that has missed retained messages, although it has no
    /// subscription. That of a peer needs no record: a peer always subscribes.
    pub(crate) fn set_unconfirmed(&mut self, is_unconfirmed: bool, commits: &mut CommitBuffer) {
        let has_changed =
            std::mem::replace(&mut self.is_unconfirmed, is_unconfirmed) != is_unconfirmed;
        if has_changed && self.persistent && !self.outgoing.for_peer {
            let client = self.client.clone();
            commits.record_lazily(Record::MissedRetained { client, missed: is_unconfirmed });
        }
    }

    pub(crate) fn set_missed_retained(&mut self, missed: bool, commits: &mut CommitBuffer) {
        if self.missed_retained != missed {
            self.missed_retained = missed;
            self.commits(commits).record(|client| Record::MissedRetained { client, missed });
        }
    }
}

impl Digest {
    /// The digest of a PUBLISH: of topic, payload and `QoS`. FNV-1a, because it is stored and must
    /// be the same in every later version of this program.
    pub fn of(publish: &Publish) -> Self {
        let header = [0, publish.qos.level()];
        Self::of_parts([publish.topic.as_str().as_bytes(), &header, &publish.payload])
    }

    pub fn of_lines(lines: impl IntoIterator<Item = String>) -> Self {
        let text: String = lines.into_iter().map(|line| line + "\n").collect();
        Self::of_parts([text.as_bytes()])
    }

    /// The 64-bit FNV-1a hash, by Fowler, Noll and Vo.
    fn of_parts<const N: usize>(parts: [&[u8]; N]) -> Self {
        const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
        const PRIME: u64 = 0x0100_0000_01b3;
        let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
        Self(parts.into_iter().flatten().fold(OFFSET_BASIS, add))
    }
}
