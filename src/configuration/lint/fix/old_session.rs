//! Finds the fixes that a bridge's persistent session defeats. A simulation begins with empty
//! brokers, but the real ones may have run with the old files.

use twinboard_messaging::mqtt::{BridgeRule, Direction};

use super::{BridgeOption, Change};
use crate::conf::site::Image;
use crate::lint::system::{Link, System};

const CLEAN_SESSION: &str = "; if the bridge has run before, connect it once with `cleansession true`, which drops its queues";
const CLEAN_SESSIONS: &str = "; if the bridge has run before, connect it once with `cleansession \
                              true` and `local_cleansession true`, which drops its queues";

/// The end of the advice, if these changes take effect only in a new session of a bridge.
pub(super) fn advice(
    system: &System,
    links: &[Link<'_>],
    changes: &[Change],
) -> Option<&'static str> {
    changes.iter().find_map(|change| match *change {
        Change::Rule { link, rule, ref new } => {
            let link = &links[link];
            let old = &link.settings.rules[rule];
            if !link.conf.settings.limits.like_mosquitto || removes_bridge(link, changes) {
                None
            } else if keeps_refused_message(system, link, old) {
                // Unless it is written, `local_cleansession` follows `cleansession`.
                let is_written = link.lines.options.contains_key("local_cleansession");
                Some(if is_written { CLEAN_SESSIONS } else { CLEAN_SESSION })
            } else {
                keeps_subscription(link, old, new.as_ref()).then_some(CLEAN_SESSION)
            }
        }
        Change::Bridge(link, BridgeOption::TryPrivate) => {
            keeps_options(system, &links[link]).then_some(CLEAN_SESSION)
        }
        _ => None,
    })
}

fn removes_bridge(link: &Link<'_>, changes: &[Change]) -> bool {
    let removed_rules = changes.iter().filter(
        |change| matches!(change, Change::Rule { link: number, new: None, .. } if *number == link.number),
    );
    removed_rules.count() == link.settings.rules.len()
}

/// Mosquitto unsubscribes at the remote broker only from the topics of its `out` rules.
fn keeps_subscription(link: &Link<'_>, old: &BridgeRule, new: Option<&BridgeRule>) -> bool {
    let is_given_up = old.goes(Direction::In) && !new.is_some_and(|new| new.goes(Direction::In));
    let unsubscribes = new.is_some() && link.settings.attempt_unsubscribe;
    is_given_up && !unsubscribes && link.has_persistent_session(Direction::In)
}

/// A saved message keeps the QoS for which the remote broker ends each connection.
fn keeps_refused_message(system: &System, link: &Link<'_>, old: &BridgeRule) -> bool {
    old.goes(Direction::Out)
        && link.conf.settings.persistence
        && link.has_persistent_session(Direction::Out)
        && system.refuses_qos(link, old.qos())
}

/// When a subscription is repeated, mosquitto 2.0 renews its QoS, but not its options, such as
/// no-local. [mosquitto 2.0.21, `src/subs.c`]
fn keeps_options(system: &System, link: &Link<'_>) -> bool {
    let may_be_old = system.remote_node(link).is_none_or(|remote| {
        remote.conf.settings.limits.like_mosquitto && remote.conf.image() != Some(Image::V2_1)
    });
    may_be_old && link.has_persistent_session(Direction::In)
}
