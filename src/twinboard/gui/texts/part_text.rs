//! Short texts about bridges, queues and failures, for the map and for the panels.

use std::collections::BTreeSet;

use twinboard_configuration::experiment::Failure;
use twinboard_configuration::system::System;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_messaging::broker::http::bridge_topic;
use twinboard_messaging::mqtt::{BridgeRule, Direction, Filter, QoS};

use super::names;

/// "Board 1's broker is killed".
pub(crate) fn failure(system: &System, failure: &Failure) -> String {
    let name = if matches!(failure, Failure::PowerLoss(_)) { names::board } else { names::part };
    format!("{} {}", name(system, failure.part()), failure.predicate())
}

/// Where a rule forwards messages: "from Board 1 to Board 2". `here` has the bridge.
pub(crate) fn way(direction: Direction, [here, remote]: [&str; 2]) -> String {
    match direction {
        Direction::Both => format!("between {here} and {remote}"),
        Direction::Out => format!("from {here} to {remote}"),
        Direction::In => format!("from {remote} to {here}"),
    }
}

pub(crate) fn guarantee(qos: QoS) -> &'static str {
    match qos {
        QoS::AtMostOnce => "at most once",
        QoS::AtLeastOnce => "at least once",
        QoS::ExactlyOnce => "exactly once",
    }
}

/// The topics of a rule at the broker that sends, and at the one that receives. A rule for `both` is seen as one for `out`.
pub(crate) fn topics(rule: &BridgeRule) -> [&str; 2] {
    let [local, remote] = [rule.local_filter(), rule.remote_filter()].map(Filter::as_str);
    if rule.direction() == Direction::In { [remote, local] } else { [local, remote] }
}

/// The topics that cross a bridge without a rule, because a program's HTTP requests name the bridge.
pub(crate) fn addressed_topics<'a>(system: &'a System, bridge: &str) -> BTreeSet<&'a str> {
    let prefix = bridge_topic(bridge, "");
    let http_clients = system.programs().filter(|(.., program)| program.link.http);
    let published = http_clients.flat_map(|(.., program)| &program.setup.facts.publishes);
    published.filter_map(|(topic, _)| topic.as_str().strip_prefix(&prefix)).collect()
}

/// The pending messages, to be added to another text; nothing if there are none.
pub(crate) fn pending_text(pending: Pending) -> String {
    if pending.total == 0 { String::new() } else { format!(", {pending}") }
}
