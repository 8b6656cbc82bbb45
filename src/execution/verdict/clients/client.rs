//! What the packets show of one of the user's clients, which belongs to a program or connects from
//! outside. A [`Client`] lasts over reconnections. This file only records; the other modules of
//! `clients` find the mistakes.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{CableName, HostName, NodeName};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{Connect, Publish};
use twinboard_messaging::mqtt::{Filter, Packet, PacketId, QoS, Topic};

use crate::trace::{Endpoint, PacketEvent, payload_preview};
use crate::verdict::LOST_AFTER;
use crate::verdict::tracker::{SessionKey, Subscriptions, TrackedConnection};

/// At most this many of its last messages are kept.
const MAX_MESSAGES: usize = 10;
/// At most this many of its topics are followed.
const MAX_TOPICS: usize = 100;
/// At most this many of its subscriptions are followed.
const MAX_SUBSCRIPTIONS: usize = 100;

#[derive(Debug, Clone)]
pub struct Client {
    pub session: SessionKey,
    /// The program to which it belongs; none for a client from outside.
    pub program: Option<NodeName>,
    pub cable: CableName,
    pub address: Option<SocketAddr>,
    /// Its last CONNECT.
    pub connect: Arc<Connect>,
    /// The number of its connection, while it has one.
    pub connection: Option<u64>,
    /// Since when it is connected, or disconnected.
    pub since: Duration,
    /// The subscriptions of its last connection, at most `MAX_SUBSCRIPTIONS`.
    pub subscriptions: Arc<Subscriptions>,
    pub published: u64,
    pub received: u64,
    /// Its last messages, newest first.
    pub messages: Arc<VecDeque<Seen>>,
    /// Whether it has sent DISCONNECT on its last connection.
    pub has_left: bool,

    /// The first topics on which it has published, and when it last did.
    pub(super) topics: Arc<BTreeMap<Topic, Duration>>,
    /// When it last sent a packet.
    pub(super) last_sent: Duration,
    /// The messages of this connection that it has not acknowledged, and when they came.
    unacknowledged: Arc<BTreeMap<PacketId, Duration>>,
    /// Whether it has asked for a clean session on one of its connections.
    pub(super) has_started_clean: bool,
}

/// A message of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    pub at: Duration,
    /// Whether the client has published it, and not received it.
    pub is_published: bool,
    pub topic: Topic,
    /// The first characters of the payload.
    pub payload: String,
}

impl Client {
    /// The client of a connection that its broker has accepted now.
    pub(super) fn new(
        at: Duration,
        tracked: &TrackedConnection,
        address: Option<SocketAddr>,
    ) -> Self {
        let connection = &tracked.ends;
        let program = match &connection.dialer {
            Endpoint::Program(name) => Some(name.clone()),
            _ => None,
        };
        Self {
            session: SessionKey::clone(&tracked.session),
            program,
            cable: connection.cable.clone(),
            address,
            has_started_clean: tracked.connect.clean_start,
            connect: Arc::clone(&tracked.connect),
            connection: Some(connection.number),
            since: at,
            subscriptions: first_subscriptions(tracked),
            published: 0,
            received: 0,
            messages: Arc::default(),
            has_left: false,

            topics: Arc::default(),
            last_sent: at,
            unacknowledged: Arc::default(),
        }
    }

    pub fn belongs_to(&self, program: &NodeName) -> bool {
        self.program.as_ref() == Some(program)
    }

    /// Whether it is a client from this machine that belongs to no program, at this broker if one
    /// is given.
    pub(crate) fn is_stranger_at(&self, board: Option<&HostName>) -> bool {
        self.program.is_none()
            && self.address.is_none_or(|address| address.ip().is_loopback())
            && board.is_none_or(|board| self.session.broker.as_board() == Some(board))
    }

    pub(crate) fn keep_alive(&self) -> Duration {
        Duration::from_secs(self.connect.keep_alive_s.into())
    }

    /// How many messages of its present connection it has not acknowledged.
    pub(super) fn unacknowledged(&self) -> usize {
        if self.connection.is_some() { self.unacknowledged.len() } else { 0 }
    }

    /// Whether it has owed an acknowledgement for some time, and has sent nothing in that time.
    pub(super) fn is_stuck(&self, now: Duration) -> bool {
        if self.connection.is_none() {
            return false;
        }
        let Some(oldest) = self.unacknowledged.values().min() else { return false };
        now >= self.last_sent.max(*oldest) + LOST_AFTER
    }

    /// Whether it has left the choice of its id to the broker.
    pub fn is_anonymous(&self) -> bool {
        self.connect.client_id.as_str().is_empty()
    }

    /// Its name at the beginning of a sentence.
    pub(super) fn subject(&self) -> String {
        match (&self.program, self.address) {
            (Some(program), _) => format!("`{program}`"),
            (None, Some(address)) if self.is_anonymous() => {
                format!("the client without an id at {}", address.ip())
            }
            (None, _) => format!("`{}`", self.session.client),
        }
    }

    /// Whether a connection with another client id is probably this client again: one of the same
    /// program, or one without an id that has the same CONNECT and comes from the same machine.
    pub(super) fn continues_as(&self, new: &Self) -> bool {
        let machine = |client: &Self| client.address.map(|address| address.ip());
        let is_same = match &new.program {
            Some(_) => self.program == new.program,
            None => {
                self.program.is_none()
                    && new.is_anonymous()
                    && self.connect == new.connect
                    && machine(self) == machine(new)
            }
        };
        is_same
            && self.connection.is_none()
            && !self.connect.keeps_session()
            && self.session.broker == new.session.broker
    }

    /// Whether it is a client from outside, without an id, that has sent DISCONNECT. The next such
    /// client is another process.
    pub(super) fn is_gone_for_good(&self) -> bool {
        self.has_left && self.is_anonymous() && self.program.is_none()
    }

    /// Goes on with the connection of `new`.
    pub(super) fn reconnect(&mut self, new: Self) {
        let Self { published, received, .. } = *self;
        let messages = Arc::clone(&self.messages);
        let topics = Arc::clone(&self.topics);
        let has_started_clean = self.has_started_clean || new.has_started_clean;
        *self = Self { published, received, messages, topics, has_started_clean, ..new };
    }

    /// Its subscriptions that match a topic.
    pub(super) fn matching(&self, topic: &Topic) -> impl Iterator<Item = (&Filter, QoS)> {
        let all = self.subscriptions.iter().map(|(filter, qos)| (filter, *qos));
        all.filter(|(filter, _)| filter.group().is_none() && filter.matches(topic))
    }

    /// Follows a packet of its connection.
    pub(super) fn packet(&mut self, at: Duration, event: &PacketEvent, packet: &Packet) {
        let is_sent = event.direction == Direction::Out;
        if is_sent {
            self.last_sent = at;
        }
        if let Packet::Publish(Publish { packet_id: Some(id), .. }) = packet
            && !is_sent
        {
            Arc::make_mut(&mut self.unacknowledged).insert(*id, at);
        }
        match packet {
            Packet::PubAck(ack) | Packet::PubRec(ack) if is_sent => {
                Arc::make_mut(&mut self.unacknowledged).remove(&ack.id);
            }
            Packet::Publish(publish) if !publish.dup => {
                if is_sent {
                    self.published += 1;
                } else {
                    self.received += 1;
                }
                let topic = event.topic().unwrap_or(&publish.topic).clone();
                if is_sent && (self.topics.len() < MAX_TOPICS || self.topics.contains_key(&topic)) {
                    Arc::make_mut(&mut self.topics).insert(topic.clone(), at);
                }
                let payload = payload_preview(&publish.payload);
                let messages = Arc::make_mut(&mut self.messages);
                messages.push_front(Seen { at, is_published: is_sent, topic, payload });
                messages.truncate(MAX_MESSAGES);
            }
            Packet::Disconnect(_) => self.has_left |= is_sent,
            _ => {}
        }
    }
}

/// The subscriptions of a connection that are followed.
pub(super) fn first_subscriptions(tracked: &TrackedConnection) -> Arc<Subscriptions> {
    let first = tracked.subscriptions.iter().take(MAX_SUBSCRIPTIONS);
    Arc::new(first.map(|(filter, qos)| (filter.clone(), *qos)).collect())
}
