//! A *journey* is what has become of one message, from its publisher to all its receivers. It has a
//! [`Visit`] for each broker that the message has reached, and a [`Hop`] for each way to a
//! receiver, with a state such as delivered, queued or lost. Every view of a message shows this
//! type.
//!
//! ```text
//! publisher --hop--> visit at a broker --hop--> a client
//!                                      --hop--> a bridge, and a visit at the next broker --hop--> …
//! ```
//!
//! The ledger makes journeys ([`Journeys`]), the world adds what no packet shows
//! (`world::reading::follower`), and only [`text`] puts them into words.

pub mod text;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::ledger::Message;
pub use super::ledger::journeys::{Beginning, Journeys};
use twinboard_configuration::conf::advice::bugs::Cure;
use twinboard_configuration::system::name::{CableName, NodeName};
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::{ClientId, Direction, Filter, QoS, Reason, Topic};

use crate::trace::{Endpoint, Entry, Event, PacketEvent};
use crate::verdict::account::{Account, HopCause, Outcome, Via};

/// The number of the first trace entry of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JourneyKey(pub u64);

#[derive(Debug, Clone)]
pub struct Journey {
    pub key: JourneyKey,
    pub origin: Origin,
    pub began: Duration,
    /// The topic as it was published. A bridge may rename it.
    pub topic: Topic,
    pub payload: Bytes,
    /// The visits, each after the one from which the message came to it.
    pub visits: Vec<Visit>,
    pub hops: Vec<Hop>,
    /// False if the ledger has forgotten a part of it.
    pub is_complete: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    Client(Endpoint),
    /// A broker has published the will message of a client. Its packets do not say whose it is.
    Will(Option<ClientId>),
    /// A broker has restored it from its disk at its first start.
    Restored,
    /// A broker has made it, or had it before all that the ledger remembers.
    Broker,
}

/// The message at one broker.
#[derive(Debug, Clone)]
pub struct Visit {
    pub broker: Endpoint,
    pub topic: Topic,
    pub qos: QoS,
    pub retain: bool,
    /// The number and the time of the entry with which it came.
    pub entry: u64,
    pub at: Duration,
    /// The index of the hop that brought it.
    pub hop: Option<usize>,
    /// None if no client and no bridge has published it there.
    pub message: Option<Arc<Message>>,
    /// False if the broker may have subscriptions from before the trace that it has not reported.
    pub knows_subscribers: bool,
    /// False while it is open whether the broker accepts it, and so who subscribes to it then.
    pub is_accepted: bool,
}

impl Visit {
    /// Its broker as the ledger knows it, where a primary and its standby count as one.
    pub(super) fn counted_broker(&self) -> &Endpoint {
        self.message.as_ref().map_or(&self.broker, |message| &message.broker)
    }

    pub(crate) fn expires_at(&self) -> Option<Duration> {
        self.message.as_ref()?.expires_at
    }

    /// Whether the trace shows how the message came to this broker.
    pub fn is_new(&self) -> bool {
        self.message.as_ref().is_some_and(|message| !message.is_restored())
    }
}

/// The way to one receiver, or the reason why there is none.
#[derive(Debug, Clone)]
pub struct Hop {
    /// The index of the visit at which it begins; none if it begins at the publisher.
    pub visit: Option<usize>,
    pub to: Receiver,
    /// The topic with which the message is sent.
    pub topic: Topic,
    pub qos: QoS,
    /// The rule of a bridge that takes it out.
    pub rule: Option<String>,
    pub state: HopState,
    /// The account's cause, if a subscriber has missed the message because it has ended here.
    pub miss: Option<HopCause>,
    /// The machine that has its queue now, if its broker has a standby.
    pub queued_at: Option<Endpoint>,
    /// The state in which it began, if it could not be sent at once. `InFlight` says that it waited
    /// behind other messages.
    pub delay: Option<HopState>,
    /// Whether it is sent because the broker retains it.
    pub is_retained: bool,
    /// Whether no broker has said which message these packets have, so that their content has
    /// decided.
    pub is_inferred: bool,
    /// Its packets, and the broker's report if that has dropped it.
    pub entries: Vec<Arc<Entry>>,
    /// The line of a config file that would forward it to somebody who wants it.
    pub missing_rule: Option<String>,
    /// The bridge's rule for the same topics, if only its direction is wrong.
    pub reversed_rule: Option<String>,
    /// The further lines that this rule needs.
    pub rule_needs: Option<Cure>,
    pub in_mosquitto: Option<InMosquitto>,
}

/// Why a message that has stopped at a bridge would arrive with mosquitto.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InMosquitto {
    /// The bridge keeps the subscription of a rule that was removed.
    OldSubscription,
    /// The bridge subscribes for an `in` rule, and gets the retained message, before a later `out`
    /// rule cancels that.
    CancelledRule,
    /// The bridge exchanges all retained messages on its next connection.
    RetainedAgain,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Receiver {
    /// The publisher's broker, behind the publisher's cable.
    Broker {
        broker: Endpoint,
        cable: CableName,
    },
    /// The broker `to`, behind a bridge. `session` is that of the bridge at the sending broker.
    Bridge {
        cable: CableName,
        to: Endpoint,
        session: ClientId,
    },
    Client {
        id: ClientId,
        program: Option<NodeName>,
    },
    Nobody,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HopState {
    Delivered,
    InFlight,
    /// In a persistent session without a connection.
    Queued,
    /// It has come to a full queue, at a broker that does not report which messages it drops.
    BeyondQueueLimit,
    /// It is a retained copy or a will message with QoS 1 or 2, and its connection or its broker
    /// ended before it arrived.
    Interrupted,
    /// The broker has not accepted the message yet, or has ended before it acknowledged it.
    Unacknowledged,
    /// The two machines of the broker have different states, and perhaps only one has the message.
    Diverged,
    /// This cable holds the message, or a packet that it waits for.
    Held(CableName),
    /// This cable has dropped a packet. MQTT sends it again only on a new connection.
    Stalled(CableName),
    /// The cable is cut, and the broker has not noticed that.
    Silenced,
    /// No rule of the bridge matches. `local` is the broker whose config file has the bridge.
    NoRule {
        direction: Direction,
        local: Endpoint,
    },
    NoSubscriber,
    /// No subscription is known, but the broker may have one from before the trace.
    UnknownSubscriptions,
    /// The client subscribes only to these filters.
    OtherTopics(Vec<Filter>),
    /// The broker has not accepted the message.
    Refused(Refusal),
    /// The broker has accepted it, but not for this receiver.
    Dropped(DropReason),
    Lost(Loss),
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The reason that a native broker has reported.
    Reported(DropReason),
    /// The reason code with which the broker has refused it.
    Code(Reason),
    /// A peer has sent a retained message that is not newer than the one there.
    Outdated,
    /// It has QoS 2, and the broker had received an equal message with this packet id.
    Repeated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// The packet was lost on its way. With QoS 0 or a clean session, nobody sends it again.
    OnCable,
    /// The receiver was offline, and had no session.
    NoSession {
        /// Whether its subscription has ended with a clean session. Otherwise it had none.
        is_clean: bool,
    },
    SessionEnded,
    /// It was queued, and the broker no longer has that queue.
    QueueGone,
    /// The broker had lost the persistent session of the receiver before the message came.
    SessionLost,
    /// It was queued at the machine of a pair that has given up its state.
    SetAside,
    /// The broker owed it. That is a breach.
    Owed,
}

impl Journey {
    pub fn is_will(&self) -> bool {
        matches!(self.origin, Origin::Will(_))
    }

    /// Gives the cause of each miss to the hop that it names.
    pub(crate) fn add_misses(&mut self, journeys: &Journeys, account: &Account) {
        let all = journeys.exceptions(self.key, account);
        for (subscriber, exception) in all.filter(|(_, it)| it.outcome() == Outcome::Missed) {
            let cause = &exception.cause;
            for hop in &mut self.hops {
                let is_its_way = match (&cause.via, &hop.to) {
                    (Via::Bridge(named), Receiver::Bridge { cable, .. }) => named == cable,
                    (Via::LinkTo(peer), Receiver::Bridge { to, .. }) => peer == to,
                    (Via::Subscriber, Receiver::Client { id, .. }) => {
                        *id == subscriber.session.client
                    }
                    (Via::Publisher, Receiver::Broker { .. }) => true,
                    _ => false,
                };
                if is_its_way
                    && hop.state != HopState::Delivered
                    && !hop.state.is_unwanted()
                    && hop.visit.is_none_or(|at| *self.visits[at].counted_broker() == cause.broker)
                {
                    hop.miss = Some(cause.clone());
                }
            }
        }
    }

    pub fn visit_of(&self, hop: &Hop) -> Option<&Visit> {
        self.visits.get(hop.visit?)
    }

    /// The broker or the machine that sends a hop.
    pub(crate) fn sender_of<'a>(&'a self, hop: &'a Hop) -> Option<&'a Endpoint> {
        hop.queued_at.as_ref().or_else(|| Some(&self.visit_of(hop)?.broker))
    }

    /// The hops that begin at the visit with this index.
    pub fn hops_from(&self, visit: usize) -> impl Iterator<Item = &Hop> {
        self.hops.iter().filter(move |hop| hop.visit == Some(visit))
    }

    /// The hop that has the trace entry with this number.
    pub fn hop_with(&self, number: u64) -> Option<&Hop> {
        self.hops.iter().find(|hop| hop.entries.iter().any(|entry| entry.number == number))
    }

    /// The hop by which a program has first received it.
    pub(crate) fn delivery_to(&self, program: &NodeName) -> Option<&Hop> {
        let hops = self.hops.iter().filter(|hop| hop.to.program() == Some(program));
        hops.filter(|hop| hop.state == HopState::Delivered).min_by_key(|hop| hop.arrived_at())
    }

    /// The hops from the publisher up to this one.
    pub fn way_to<'a>(&'a self, last: &'a Hop) -> Vec<&'a Hop> {
        let before = |hop: &&Hop| self.hops.get(self.visit_of(hop)?.hop?);
        let mut way: Vec<_> = std::iter::successors(Some(last), before).collect();
        way.reverse();
        way
    }

    /// The PUBLISH packets that have arrived on the way from the publisher up to `last`.
    pub fn packets_to(&self, last: &Hop) -> Vec<PacketEvent> {
        self.way_to(last).into_iter().filter_map(|hop| Some(hop.arrival()?.1.clone())).collect()
    }

    /// The hops that have not reached their receivers, also not later as a retained message, or
    /// after the message was sent to their broker again.
    pub fn stops(&self) -> impl Iterator<Item = &Hop> {
        let start = |hop: &Hop| self.visit_of(hop).map(|visit| (&visit.broker, &visit.topic));
        self.hops.iter().filter(move |hop| {
            !self.hops.iter().any(|other| {
                other.state == HopState::Delivered
                    && other.to == hop.to
                    && other.visit >= hop.visit
                    && start(other) == start(hop)
            })
        })
    }

    /// The topic that the message had before a bridge brought it to this visit under another one.
    pub(crate) fn renamed_from(&self, visit: &Visit) -> Option<&Topic> {
        if visit.topic == self.topic { None } else { Some(&self.topic) }
    }
}

impl Hop {
    pub(crate) fn new(
        visit: Option<usize>,
        to: Receiver,
        topic: Topic,
        qos: QoS,
        state: HopState,
    ) -> Self {
        Self {
            visit,
            to,
            topic,
            qos,
            rule: None,
            state,
            miss: None,
            queued_at: None,
            delay: None,
            is_retained: false,
            is_inferred: false,
            entries: Vec::new(),
            missing_rule: None,
            reversed_rule: None,
            rule_needs: None,
            in_mosquitto: None,
        }
    }

    /// Whether the broker of its visit retains the message, and nobody has missed it here yet.
    pub(crate) fn may_come_as_retained(&self, visit: Option<&Visit>) -> bool {
        self.miss.is_none() && visit.is_some_and(|visit| visit.retain)
    }

    /// Its PUBLISH packets, each with its entry.
    pub fn publishes(&self) -> impl DoubleEndedIterator<Item = (&Entry, &PacketEvent)> {
        self.entries.iter().filter_map(|entry| match &entry.event {
            Event::Packet(packet) if packet.publish().is_some() => Some((&**entry, packet)),
            _ => None,
        })
    }

    /// The first PUBLISH that has reached the receiver.
    pub fn arrival(&self) -> Option<(&Entry, &PacketEvent)> {
        self.publishes().find(|(_, packet)| packet.outcome.arrived())
    }

    pub(crate) fn arrived_at(&self) -> Option<Duration> {
        Some(self.arrival()?.0.at)
    }
}

impl Receiver {
    pub(crate) fn program(&self) -> Option<&NodeName> {
        match self {
            Self::Client { program, .. } => program.as_ref(),
            Self::Broker { .. } | Self::Bridge { .. } | Self::Nobody => None,
        }
    }

    /// The id of the session that the sending broker has for it.
    pub fn session(&self) -> Option<&ClientId> {
        match self {
            Self::Client { id, .. } | Self::Bridge { session: id, .. } => Some(id),
            Self::Broker { .. } | Self::Nobody => None,
        }
    }

    /// The name of its cable; none for a client that is not a program of the system.
    pub fn cable(&self) -> Option<&str> {
        match self {
            Self::Broker { cable, .. } | Self::Bridge { cable, .. } => Some(cable.as_str()),
            Self::Client { program, .. } => program.as_ref().map(NodeName::as_str),
            Self::Nobody => None,
        }
    }
}

impl HopState {
    /// Whether no subscription and no rule asks for the message.
    pub fn is_unwanted(&self) -> bool {
        matches!(
            self,
            Self::NoRule { .. }
                | Self::NoSubscriber
                | Self::UnknownSubscriptions
                | Self::OtherTopics(_)
        )
    }

    /// Whether somebody wanted the message, and does not get it.
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::Dropped(_) | Self::Lost(_))
    }
}
