//! The records of where test messages went, which the checks search for loops, duplicates and
//! refusals.
//!
//! A *site* is the index of a broker: first come the brokers of the system, then stand-ins for the
//! addresses outside it.

use std::collections::BTreeMap;
use std::fmt;

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::reasons::{Ending, Refusal};
use twinboard_messaging::mqtt::{ClientId, Direction, QoS, Topic};

/// The walks of all test messages of a system.
#[derive(Debug, Default)]
pub(crate) struct Walks {
    /// The messages of the programs, then the examples.
    pub all: Vec<Walk>,
    /// Why bridges do not connect, by their numbers.
    pub refused: BTreeMap<usize, NotConnected>,
    /// The name of each site. A stand-in is named by its address.
    pub names: Vec<String>,
    /// False if a limit has left some topics untried.
    pub is_complete: bool,
}

/// Why a bridge does not connect.
#[derive(Debug, Clone)]
pub(crate) struct NotConnected {
    /// The name of the remote broker, if that refuses the bridge.
    pub(super) refused_by: Option<String>,
    /// The text of the broker's event.
    pub(super) reason: String,
}

impl NotConnected {
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        Refusal::parse(&self.reason)
    }

    pub(crate) fn ending(&self) -> Option<Ending> {
        Ending::parse(&self.reason)
    }
}

impl fmt::Display for NotConnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.refused_by {
            Some(broker) => write!(f, "{broker} refuses it: {}", self.reason),
            None => f.write_str(&self.reason),
        }
    }
}

/// What became of one message.
#[derive(Debug)]
pub(crate) struct Walk {
    /// The broker at which the message was published.
    pub site: usize,
    /// The program that published the message; none for an example.
    pub client: Option<String>,
    pub topic: Topic,
    pub qos: QoS,
    pub hops: Vec<Hop>,
    pub deliveries: Vec<Delivery>,
    pub denials: Vec<Denial>,
    /// The indexes of the hops of one round, for each loop.
    pub loops: Vec<Vec<usize>>,
}

/// A copy of a message that a program has received.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub site: usize,
    /// The index among the clients of that broker.
    pub client: usize,
    pub topic: Topic,
    pub qos: QoS,
}

/// A client that did not receive a message, or could not publish it.
#[derive(Debug)]
pub(crate) struct Denial {
    pub site: usize,
    pub client: ClientId,
    pub reason: DropReason,
}

/// One copy of a message on its way over a bridge.
#[derive(Debug, Clone)]
pub(crate) struct Hop {
    /// The index of the hop that brought the message to the sending broker; none if it was
    /// published there.
    pub previous: Option<usize>,
    pub link: usize,
    pub rule: usize,
    pub direction: Direction,
    pub from: usize,
    pub to: usize,
    /// The topic and the QoS at the sending broker.
    pub sent_topic: Topic,
    pub sent_qos: QoS,
    /// The topic and the QoS at the receiving broker.
    pub topic: Topic,
    pub qos: QoS,
    /// Why the copy has not arrived; none if it has.
    pub refusal: Option<String>,
}

impl Hop {
    pub(crate) fn is_by_same_rule(&self, other: &Self) -> bool {
        (self.link, self.rule, self.direction) == (other.link, other.rule, other.direction)
    }
}

impl Walk {
    /// Whether the same example was refused before, for its higher QoS.
    pub(crate) fn is_second_try(&self) -> bool {
        self.client.is_none() && self.qos < QoS::ExactlyOnce
    }

    pub(crate) fn arrivals(&self) -> impl Iterator<Item = &Hop> {
        self.hops.iter().filter(|hop| hop.refusal.is_none())
    }

    pub(crate) fn before(&self, hop: &Hop) -> Option<&Hop> {
        Some(&self.hops[hop.previous?])
    }

    /// The hops that have brought a copy from its first broker, beginning with its `last` one.
    pub(crate) fn way_back<'a>(&'a self, last: &'a Hop) -> impl Iterator<Item = &'a Hop> {
        std::iter::successors(Some(last), |hop| self.before(hop))
    }

    /// Whether the rule of `hop` has already forwarded the message on its way to that hop.
    pub(crate) fn repeats_rule(&self, hop: &Hop) -> bool {
        self.way_back(hop).skip(1).any(|earlier| earlier.is_by_same_rule(hop))
    }

    /// Whether `hop` brings the message to a broker that has sent it before, under the same topic.
    pub(crate) fn comes_back(&self, hop: &Hop) -> bool {
        self.way_back(hop).any(|earlier| earlier.from == hop.to && earlier.sent_topic == hop.topic)
    }
}

impl Walks {
    /// Each copy that has arrived, with its walk.
    pub(crate) fn arrivals(&self) -> impl Iterator<Item = (&Walk, &Hop)> {
        self.all.iter().flat_map(|walk| walk.arrivals().map(move |hop| (walk, hop)))
    }
}
