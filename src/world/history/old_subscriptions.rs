//! Tracks the subscriptions that each bridge would have at its remote broker if mosquitto ran it.
//!
//! When the user removes a `topic … in` rule, mosquitto does not unsubscribe, so the messages keep
//! coming while the session lasts. `reading/advice.rs` uses this to tell the user that a message
//! which has stopped in the lab would arrive with mosquitto.

use std::collections::{BTreeMap, BTreeSet};

use crate::mqtt::{BridgeRule, Direction, Filter, Topic};
use crate::system::{CableName, System};

/// The bridges by the names of their cables, which are their own names.
#[derive(Debug, Clone, Default)]
pub(crate) struct OldSubscriptions(BTreeMap<CableName, Bridge>);

#[derive(Debug, Clone, Default)]
struct Bridge {
    /// Its present rules.
    rules: Vec<BridgeRule>,
    /// The option `bridge_attempt_unsubscribe`: whether it unsubscribes for each `out` rule.
    unsubscribes: bool,
    subscriptions: BTreeSet<Filter>,
}

impl OldSubscriptions {
    /// Whether mosquitto's bridge would have a subscription that matches this topic.
    pub(crate) fn matches(&self, cable: &CableName, topic: &Topic) -> bool {
        let Some(bridge) = self.0.get(cable) else { return false };
        bridge.subscriptions.iter().any(|filter| filter.matches(topic))
    }

    pub(super) fn has_bridge(&self, cable: &CableName) -> bool {
        self.0.contains_key(cable)
    }

    /// Takes the rules of the system that runs now.
    pub(super) fn follow(&mut self, system: &System) {
        for settings in system.brokers().flat_map(|(.., broker)| &broker.settings.bridges) {
            let bridge = self.0.entry(CableName::new(&settings.name)).or_default();
            bridge.rules = settings.rules.to_vec();
            bridge.unsubscribes = settings.attempt_unsubscribe;
        }
    }

    /// Subscribes and unsubscribes as mosquitto's bridge does after a CONNACK.
    pub(super) fn record_connection(&mut self, cable: &CableName, session_present: bool) {
        let Some(bridge) = self.0.get_mut(cable) else { return };
        if !session_present {
            bridge.subscriptions.clear();
        }
        for rule in &bridge.rules {
            if rule.goes(Direction::In) {
                bridge.subscriptions.insert(rule.remote_filter().clone());
            } else if bridge.unsubscribes {
                bridge.subscriptions.remove(rule.remote_filter());
            }
        }
    }
}
