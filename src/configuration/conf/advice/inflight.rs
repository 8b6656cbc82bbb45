//! Decides which lines keep QoS 2 safe on mosquitto's bridges, for `check`, the Lab and saving.
//!
//! After a cut, a sender has more QoS 2 messages in flight than its own `max_inflight_messages`, and
//! the receiver drops those above its limit. So [`NO_LIMIT`] at the receiver is the cure. But the
//! option also counts for what a broker sends, so the next receiver then needs it as well.

use std::collections::BTreeSet;

use twinboard_messaging::broker::{BridgeSettings, Settings};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Direction, Filter, QoS};

use super::bugs::Cure;

pub const NO_LIMIT: Cure = Cure {
    option: "max_inflight_messages",
    value: "0",
    place: "at each broker that gets QoS 2 over a bridge",
};

/// A broker's limit of messages in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    Lifted,
    Liftable,
    Fixed,
}

impl Limit {
    pub fn of(broker: &Settings, may_change: bool) -> Self {
        match broker.limits.max_inflight_messages {
            0 => Self::Lifted,
            // People choose 1 to keep their messages in order.
            2.. if may_change && !broker.bridges.iter().any(announces_limit) => Self::Liftable,
            _ => Self::Fixed,
        }
    }
}

/// Whether mosquitto sends `max_inflight_messages` as this bridge's Receive Maximum. A value of 0 is
/// a protocol error there. [MQTT 5.0, section 3.1.2.11.3]
pub(crate) fn announces_limit(bridge: &BridgeSettings) -> bool {
    bridge.level == ProtocolLevel::V5 && bridge.receive_maximum.is_none()
}

/// One direction in which a bridge forwards QoS 2. A broker outside the system has no index.
#[derive(Debug, Clone, Copy)]
pub struct Flow {
    pub direction: Direction,
    pub sender: Option<usize>,
    pub receiver: Option<usize>,
}

pub(crate) fn has_qos_2(bridge: &BridgeSettings, direction: Direction) -> bool {
    bridge.rules.iter().any(|rule| rule.goes(direction) && rule.qos() == QoS::ExactlyOnce)
}

pub fn flows(
    bridge: &BridgeSettings,
    local: usize,
    remote: Option<usize>,
) -> impl Iterator<Item = Flow> {
    let both = [
        Flow { direction: Direction::Out, sender: Some(local), receiver: remote },
        Flow { direction: Direction::In, sender: remote, receiver: Some(local) },
    ];
    both.into_iter().filter(|flow| has_qos_2(bridge, flow.direction))
}

/// The brokers that need [`NO_LIMIT`] so that these `receivers` lose nothing, and no other flow
/// loses more. None if one of them cannot get it, or if they are more than `most`.
pub fn brokers_to_lift(
    mut receivers: Vec<Option<usize>>,
    flows: &[Flow],
    limit: impl Fn(usize) -> Limit,
    most: usize,
) -> Option<BTreeSet<usize>> {
    let mut lifted = BTreeSet::new();
    while let Some(receiver) = receivers.pop() {
        let broker = receiver?;
        match limit(broker) {
            Limit::Fixed => return None,
            Limit::Liftable if lifted.insert(broker) => {
                let onward = flows.iter().filter(|flow| flow.sender == receiver);
                receivers.extend(onward.map(|flow| flow.receiver));
            }
            Limit::Liftable | Limit::Lifted => {}
        }
        if lifted.len() > most {
            return None;
        }
    }
    Some(lifted)
}

/// Whether somebody reads the state of a bridge: the user has named a topic for it, or one of these
/// subscriptions matches it.
pub(crate) fn is_state_read<'a>(
    bridge: &BridgeSettings,
    mut subscriptions: impl Iterator<Item = &'a Filter>,
) -> bool {
    // The client id in the default topic may have the name of a machine, which no file tells.
    let may_match = |filter: &Filter| {
        let mut levels = filter.levels();
        levels.next() == Some("$SYS")
            && levels
                .zip(["broker", "connection"])
                .all(|(level, name)| [name, "+", "#"].contains(&level))
    };
    bridge.notification_topic.is_some() || subscriptions.any(may_match)
}
