//! Peers: brokers that share all messages. Each has a bridge to every other one, which only
//! subscribes there.
//!
//! ```text
//! client ---PUBLISH---> broker 1 ---> broker 2 ---> its clients
//!                          \--------> broker 3 ---> its clients
//! ```
//!
//! A peer gets only what did not come from a peer, so each message reaches each broker once.
//!
//! Retained messages and their deletions have a version, and on all brokers the newest one wins. It
//! is stored with the message and sent to peers as a user property. Clients do not see it. A
//! deletion is remembered until all peers have it: otherwise an older message of a peer would bring
//! the topic back.

use crate::mqtt::{Properties, Property, QoS};

/// The user property in the CONNECT of a peer.
pub(in crate::broker) const PEER_PROPERTY: Property =
    Property::UserProperty("twinboard-peer", "true");
/// The user property in the CONNECT of a node without a store: after a restart, it does not know its session.
pub(super) const NO_STORE_PROPERTY: Property = Property::UserProperty("twinboard-store", "false");
/// The user property of a retained message that has its version.
const VERSION: &str = "twinboard-version";

/// How many messages of QoS 1 and 2 may be in flight to a peer.
pub(in crate::broker) const MAX_IN_FLIGHT: u16 = 1_000;
/// How many messages wait for a peer that is away.
pub(in crate::broker) const MAX_QUEUED: usize = 1_000_000;

/// The version of a retained message. The order of versions is that of a hybrid logical clock.
/// [Kulkarni and others, Logical Physical Clocks, 2014]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// Microseconds since 1970, but later than each version that the broker knew.
    pub(super) time_us: u64,
    /// The broker that the message was published to.
    pub(super) broker: String,
    /// The QoS of the publisher: peers send retained messages with QoS 1 at least.
    pub qos: QoS,
}

impl Version {
    /// The version in the properties of a message.
    pub fn of(properties: &Properties) -> Option<Self> {
        let mut words = properties.user_property(VERSION)?.splitn(3, ' ');
        Some(Self {
            time_us: words.next()?.parse().ok()?,
            qos: QoS::from_level(words.next()?.parse().ok()?)?,
            broker: words.next()?.to_owned(),
        })
    }

    pub(super) fn add_to(&self, properties: &Properties) -> Properties {
        let text = format!("{} {} {}", self.time_us, self.qos.level(), self.broker);
        properties.with(&[Property::UserProperty(VERSION, &text)])
    }
}

/// Whether the CONNECT with these properties is that of a peer.
pub fn is_peer(connect: &Properties) -> bool {
    connect.iter().any(|property| property == PEER_PROPERTY)
}

/// Whether the CONNECT with these properties is that of a node without a store.
pub fn has_no_store(connect: &Properties) -> bool {
    connect.iter().any(|property| property == NO_STORE_PROPERTY)
}

/// The properties of a message for a client.
pub(in crate::broker) fn without_version(properties: &Properties) -> Properties {
    if properties.user_property(VERSION).is_none() {
        return properties.clone();
    }
    let is_version = |property: &Property| matches!(property, Property::UserProperty(VERSION, _));
    let others: Vec<_> = properties.iter().filter(|property| !is_version(property)).collect();
    Properties::of(&others)
}
