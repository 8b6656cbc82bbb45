//! Tracks the subscriptions that each bridge would have at its remote broker if mosquitto ran it.
//!
//! When the user removes a `topic … in` rule, mosquitto does not unsubscribe, so the messages keep
//! coming while the session lasts. `reading/advice.rs` uses this to tell the user that a message
//! which has stopped in the lab would arrive with mosquitto.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::system::{CableName, System};
use twinboard_messaging::mqtt::{BridgeRule, Direction, Filter, Topic};

/// The bridges by the names of their cables, which are their own names.
#[derive(Debug, Clone, Default)]
pub struct OldSubscriptions(BTreeMap<CableName, Bridge>);

#[derive(Debug, Clone, Default)]
struct Bridge {
    /// Its present rules.
    rules: Vec<BridgeRule>,
    /// The option `bridge_attempt_unsubscribe`: whether it unsubscribes for each `out` rule.
    unsubscribes: bool,
    subscriptions: BTreeSet<Filter>,
    /// The filters from which it has unsubscribed, each with the number of that trace entry.
    unsubscribed: BTreeMap<Filter, u64>,
}

impl OldSubscriptions {
    /// Whether mosquitto's bridge would have a subscription that matches this topic.
    pub(crate) fn matches(&self, cable: &CableName, topic: &Topic) -> bool {
        let Some(bridge) = self.0.get(cable) else { return false };
        bridge.subscriptions.iter().any(|filter| filter.matches(topic))
    }

    /// Whether mosquitto's bridge would have unsubscribed from this topic before that trace entry.
    pub(crate) fn has_unsubscribed(&self, cable: &CableName, topic: &Topic, entry: u64) -> bool {
        let Some(bridge) = self.0.get(cable) else { return false };
        bridge.unsubscribed.iter().any(|(filter, at)| *at < entry && filter.matches(topic))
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
    pub(super) fn record_connection(
        &mut self,
        cable: &CableName,
        session_present: bool,
        entry: u64,
    ) {
        let Some(bridge) = self.0.get_mut(cable) else { return };
        if !session_present {
            bridge.subscriptions.clear();
        }
        for rule in &bridge.rules {
            if rule.goes(Direction::In) {
                bridge.subscriptions.insert(rule.remote_filter().clone());
                bridge.unsubscribed.remove(rule.remote_filter());
            } else if bridge.unsubscribes {
                bridge.subscriptions.remove(rule.remote_filter());
                bridge.unsubscribed.entry(rule.remote_filter().clone()).or_insert(entry);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::files::folder::Folder;

    use super::*;

    /// See `bridge_attempt_unsubscribe` in mosquitto.conf(5).
    #[test]
    fn a_rule_that_is_turned_to_out_ends_its_subscription_at_the_next_connection() {
        let cable = CableName::new("bridge_to_broker1");
        let topic = Topic::parse("sensors/card1").expect("a topic");
        let mut old = OldSubscriptions::default();
        for (rule, entry, expected) in [
            ("card1 in", 10, [false, false]),
            ("card1 out", 20, [false, true]),
            ("card1 out", 30, [false, true]),
            ("card1 in", 40, [false, false]),
        ] {
            let mut folder = Folder::builtin("dual-board").expect("built in");
            let conf = folder.files.get_mut("board2.conf").expect("a config file");
            *conf = conf.replace("card1 in", rule);
            let system = System::build("dual-board", folder.open("host").expect("a scenario"));
            old.follow(&system.expect("a system"));
            old.record_connection(&cable, true, entry);
            assert_eq!([15, 25].map(|at| old.has_unsubscribed(&cable, &topic, at)), expected);
        }
    }
}
