//! What a broker stores: the records that it gives to its store, and the state that they add up to.
//!
//! Times are durations since 1970, so that they stay valid after a restart.
//!
//! [`StoredState::apply`] defines what each record means. After a restart, every store must return
//! the state that its committed records add up to.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::defect::{self, Defect};
use crate::mqtt::{ClientId, Filter, Message, PacketId, QoS, Topic};

/// The id of the session whose queue is the backlog of a broker that computes. It exists only
/// while that has messages.
pub(crate) const BACKLOG: &str = "$backlog";

/// Number of a message in its broker. The upper bits count the starts of the broker, so no number
/// is used twice.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Deserialize, serde::Serialize,
)]
#[serde(transparent)]
pub struct MessageId(pub u64);

impl MessageId {
    /// Number of low bits, which count within one start of the broker.
    pub const START_SHIFT: u32 = 40;

    /// The first number after start `start_count` of a broker.
    pub fn first(start_count: u32) -> Self {
        Self(u64::from(start_count) << Self::START_SHIFT)
    }
}

/// A hash that shows whether a repeated packet, or the rules of a bridge, have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Digest(pub u64);

/// Progress of the delivery of one message to one session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// The message waits for a place in the send window.
    Queued,
    /// PUBLISH was sent or is about to be. PUBACK or PUBREC has not come.
    Published(PacketId),
    /// PUBREC came, and PUBREL was sent or is about to be. PUBCOMP has not come.
    Released(PacketId),
}

/// Whose session it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SessionKind {
    #[default]
    Client,
    /// One of this broker's own bridges.
    Bridge,
    /// The bridge of a [peer](crate::broker::bridges::peer).
    Peer,
}

/// One change of the stored state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// Adds a message. This comes before all references to it.
    Message { id: MessageId, message: Arc<Message> },
    /// Removes a message that has no references any more.
    DropMessage { id: MessageId },
    /// Sets the retained message of a topic. `origin` is the client that published it.
    Retain { topic: Topic, id: MessageId, origin: Option<ClientId> },
    /// Removes the retained message of a topic.
    ClearRetained { topic: Topic },
    /// Adds a persistent session.
    OpenSession { client: ClientId, kind: SessionKind },
    /// Removes a session and everything in it.
    DropSession { client: ClientId },
    /// Adds or changes a subscription. In a bridge's session: the remote broker has granted it.
    Subscribe { client: ClientId, filter: Filter, options: Subscription },
    /// Removes a subscription.
    Unsubscribe { client: ClientId, filter: Filter },
    /// Adds a delivery to a session, after all earlier ones.
    Queue { client: ClientId, number: u64, delivery: StoredDelivery },
    /// Changes the progress of a delivery.
    Advance { client: ClientId, number: u64, stage: Stage },
    /// Removes a delivery that is completed or dropped.
    Dequeue { client: ClientId, number: u64 },
    /// A QoS 2 message was received. Its PUBREL has not come.
    Receive { client: ClientId, packet_id: PacketId, digest: Digest },
    /// The handshake of a received QoS 2 message has ended: its PUBREL came, its PUBREC had an
    /// error, or the other side has lost its session.
    Release { client: ClientId, packet_id: PacketId },
    /// A bridge has sent its remote broker the retained messages for the rules and the address with
    /// this digest. `None`: it must send them again at the next connect.
    BridgeRetainedSent { client: ClientId, rules: Option<Digest> },
    /// Whether a remote broker's bridge missed retained messages and must get them again.
    MissedRetained { client: ClientId, missed: bool },
    /// How long a session outlives its connection and, while it has none, when it ends. Without
    /// this record a session never expires.
    SessionExpiry { client: ClientId, expiry: Expiry, ends_at: Option<Duration> },
    /// Sets the will of a session, or removes it.
    Will { client: ClientId, will: Option<StoredWill> },
    /// Removes all messages and sessions. With `keep_copy`, the store first copies itself.
    Clear { keep_copy: bool },
    /// Sets whose state this is.
    Role(StoredRole),
}

/// What a store knows of a broker that has a standby, or is one: see [`crate::standby`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoredRole {
    /// How many times this store was opened, including this time. A takeover adds more.
    pub start_count: u32,
    /// Whether this is the copy of a standby, which must not serve clients.
    pub is_standby: bool,
    /// If this machine took over: the newest message of the other one that it had.
    pub taken_over_after: Option<MessageId>,
}

/// How long a session outlives its connection. [MQTT 5.0, section 3.1.2.11.2]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Expiry {
    /// Seconds; with 0 the session ends with its connection.
    Seconds(u32),
    #[default]
    Never,
}

impl Expiry {
    /// Converts a Session Expiry Interval, in seconds.
    pub fn from_interval(seconds: u32) -> Self {
        if seconds == u32::MAX { Self::Never } else { Self::Seconds(seconds) }
    }

    /// When a session expires whose connection ended at `at`; `None` means never.
    pub fn end_from(self, at: Duration) -> Option<Duration> {
        match self {
            Self::Never => None,
            Self::Seconds(seconds) if defect::is_planted(Defect::ExpiresEarly) => {
                Some(at + Duration::from_secs(seconds.into()) / 4)
            }
            Self::Seconds(seconds) => Some(at + Duration::from_secs(seconds.into())),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredWill {
    pub id: MessageId,
    /// Will Delay Interval: seconds from the end of the connection to the publication.
    pub delay_s: u32,
    /// Message Expiry Interval: seconds from the publication on.
    pub expiry_s: Option<u32>,
    /// When it is published. `None` until the connection has ended.
    pub due: Option<Duration>,
}

/// The delivery of one message to one session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredDelivery {
    pub id: MessageId,
    pub qos: QoS,
    pub retain: bool,
    /// Identifiers of the matching subscriptions. [MQTT-3.3.4-3]
    pub subscription_ids: Vec<u32>,
    pub stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Subscription {
    /// Highest `QoS` of its deliveries.
    pub qos: QoS,
    /// No Local: the subscriber's own messages are left out. The bridge bit asks for this.
    pub no_local: bool,
    /// Retain As Published: the retain flag is kept. The bridge bit asks for this.
    pub retain_as_published: bool,
    /// Subscription Identifier, never 0. [MQTT 5.0, section 3.8.2.1.2]
    pub identifier: Option<u32>,
}

impl Subscription {
    /// Whether it is that of another broker's bridge. With MQTT 5, bridges ask for the same options.
    pub fn is_of_bridge(&self) -> bool {
        self.no_local && self.retain_as_published
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRetained {
    pub id: MessageId,
    /// The client that published it. A bridge does not send a message back.
    pub origin: Option<ClientId>,
}

/// The state that a store gives a broker at its start.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoredState {
    pub role: StoredRole,
    /// All messages that retained messages, deliveries and wills refer to.
    pub messages: BTreeMap<MessageId, Arc<Message>>,
    pub retained: BTreeMap<Topic, StoredRetained>,
    pub sessions: BTreeMap<ClientId, StoredSession>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoredSession {
    pub kind: SessionKind,
    /// Subscriptions. In a bridge's session: those that the remote broker has granted.
    pub subscriptions: BTreeMap<Filter, Subscription>,
    /// Deliveries in order of their number.
    pub deliveries: BTreeMap<u64, StoredDelivery>,
    /// Received QoS 2 messages without PUBREL.
    pub received: BTreeMap<PacketId, Digest>,
    /// See [`Record::BridgeRetainedSent`].
    pub retained_sent_for: Option<Digest>,
    /// See [`Record::MissedRetained`].
    pub missed_retained: bool,
    pub expiry: Expiry,
    /// When the session ends. `None` while it is connected, or if it never expires.
    pub ends_at: Option<Duration>,
    pub will: Option<StoredWill>,
}

/// Records that become durable together, or not at all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// Counted from 1 at each start of the broker.
    pub number: u64,
    pub records: Vec<Record>,
}

impl StoredState {
    /// Applies one change.
    ///
    /// # Panics
    /// If the record refers to a message, session or delivery that does not exist, or adds one that
    /// exists. Only a defect of the broker causes this, and a store must not hide it.
    pub fn apply(&mut self, record: &Record) {
        match record {
            Record::Message { id, message } => {
                let before = self.messages.insert(*id, Arc::clone(message));
                assert!(before.is_none(), "message {id:?} already exists");
            }
            Record::DropMessage { id } => {
                let before = self.messages.remove(id);
                assert!(before.is_some(), "message {id:?} does not exist");
            }
            Record::Retain { topic, id, origin } => {
                assert!(self.messages.contains_key(id), "message {id:?} does not exist");
                let retained = StoredRetained { id: *id, origin: origin.clone() };
                self.retained.insert(topic.clone(), retained);
            }
            Record::ClearRetained { topic } => {
                self.retained.remove(topic);
            }
            Record::OpenSession { client, kind } => {
                let session = StoredSession { kind: *kind, ..StoredSession::default() };
                let before = self.sessions.insert(client.clone(), session);
                assert!(before.is_none(), "session {client} already exists");
            }
            Record::DropSession { client } => {
                let before = self.sessions.remove(client);
                assert!(before.is_some(), "session {client} does not exist");
            }
            Record::Subscribe { client, filter, options } => {
                self.session(client).subscriptions.insert(filter.clone(), *options);
            }
            Record::Unsubscribe { client, filter } => {
                self.session(client).subscriptions.remove(filter);
            }
            Record::Queue { client, number, delivery } => {
                assert!(self.messages.contains_key(&delivery.id), "no message {:?}", delivery.id);
                let before = self.session(client).deliveries.insert(*number, delivery.clone());
                assert!(before.is_none(), "delivery {number} to {client} already exists");
            }
            Record::Advance { client, number, stage } => {
                let deliveries = &mut self.session(client).deliveries;
                let delivery = deliveries.get_mut(number).expect("the delivery exists");
                delivery.stage = *stage;
            }
            Record::Dequeue { client, number } => {
                let before = self.session(client).deliveries.remove(number);
                assert!(before.is_some(), "delivery {number} to {client} does not exist");
            }
            Record::Receive { client, packet_id, digest } => {
                self.session(client).received.insert(*packet_id, *digest);
            }
            Record::Release { client, packet_id } => {
                self.session(client).received.remove(packet_id);
            }
            Record::BridgeRetainedSent { client, rules } => {
                self.session(client).retained_sent_for = *rules;
            }
            Record::MissedRetained { client, missed } => {
                self.session(client).missed_retained = *missed;
            }
            Record::SessionExpiry { client, expiry, ends_at } => {
                let session = self.session(client);
                session.expiry = *expiry;
                session.ends_at = *ends_at;
            }
            Record::Will { client, will } => {
                let exists = will.is_none_or(|will| self.messages.contains_key(&will.id));
                assert!(exists, "the will message of {client} does not exist");
                self.session(client).will = *will;
            }
            Record::Clear { .. } => *self = Self { role: self.role, ..Self::default() },
            Record::Role(role) => self.role = *role,
        }
    }

    /// The sessions of clients and bridges, without the one that has the backlog.
    pub(crate) fn real_sessions(&self) -> impl Iterator<Item = (&ClientId, &StoredSession)> {
        self.sessions.iter().filter(|(client, _)| client.as_str() != BACKLOG)
    }

    /// The queue of the backlog; none if that is empty.
    pub fn backlog(&self) -> Option<&BTreeMap<u64, StoredDelivery>> {
        self.sessions.get(&ClientId::new(BACKLOG)).map(|session| &session.deliveries)
    }

    fn session(&mut self, client: &ClientId) -> &mut StoredSession {
        self.sessions.get_mut(client).expect("the session exists")
    }
}
