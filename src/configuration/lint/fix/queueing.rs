//! What a broker queues for a bridge that is not connected, and whether a lazy bridge then connects.

use twinboard_messaging::broker::Limits;
use twinboard_messaging::mqtt::{Direction, QoS};

use crate::lint::system::{Link, System};

/// Whether the sender queues a message with this QoS while the bridge is not connected.
pub(super) fn queues(system: &System, link: &Link<'_>, direction: Direction, qos: QoS) -> bool {
    let queues_qos_0 = link.sender(direction).is_some_and(|sender| {
        let limits = &system.nodes[sender].conf.settings.limits;
        let is_unlimited = limits.max_queued_messages == 0 && limits.max_queued_bytes == 0;
        // For a lazy bridge, mosquitto also queues QoS 0 if its queues have no limit.
        limits.queue_qos0_messages
            || direction == Direction::Out
                && link.is_lazy()
                && limits.like_mosquitto
                && is_unlimited
    });
    (qos > QoS::AtMostOnce || queues_qos_0) && link.has_persistent_session(direction)
}

/// How many messages the sender queues for the bridge, as far as the files limit that.
pub(super) fn queue_length(system: &System, link: &Link<'_>, direction: Direction) -> usize {
    let Some(sender) = link.sender(direction) else { return usize::MAX };
    let limits = &system.nodes[sender].conf.settings.limits;
    let is_bridge = direction == Direction::Out || link.is_known_as_bridge();
    let length = if is_bridge && !limits.like_mosquitto {
        limits.max_queued_for_bridge
    } else if limits.has_long_queues() {
        Limits::LONG_QUEUE_BYTES / Limits::MESSAGE_BYTES
    } else {
        limits.max_queued_messages
    };
    if length == 0 { usize::MAX } else { length }
}

/// Whether a message with this QoS counts towards the `threshold` at which a lazy bridge connects.
pub(super) fn counts_towards_threshold(
    system: &System,
    link: &Link<'_>,
    direction: Direction,
    qos: QoS,
) -> bool {
    // Mosquitto 2.0.11 needs a queue that is longer than the threshold.
    let can_reach_threshold = queue_length(system, link, direction) > link.settings.threshold;
    direction == Direction::Out && can_reach_threshold && queues(system, link, direction, qos)
}

/// Whether this is a lazy bridge that no message makes connect. Debian's mosquitto never connects
/// it. A build without asynchronous DNS connects it at its start, and not again after a cut.
pub(super) fn may_never_connect(system: &System, link: &Link<'_>) -> bool {
    let mut rules = link.rules_for(Direction::Out);
    link.is_lazy()
        && !rules
            .any(|(rule, _)| counts_towards_threshold(system, link, Direction::Out, rule.qos()))
}
