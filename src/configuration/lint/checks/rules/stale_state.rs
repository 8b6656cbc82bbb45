//! Finds a rule that forwards the state of its own bridge, after which mosquitto's remote broker shows
//! a connected bridge as disconnected. [Tried with mosquitto 2.0.11, 2.0.21 and 2.1.2]

use twinboard_messaging::mqtt::{Direction, QoS};

use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "stale-state",
    about: "a rule that forwards the state of its own bridge",
    why: "A bridge publishes `1` or `0` on its `notification_topic` at both brokers, without any \
          rule. If an `out` rule matches that topic too, mosquitto queues the `0` of a cut in the \
          bridge's session, and sends it after the next `1`. The remote broker then retains `0` \
          while the bridge is connected.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links() {
        let bridge = link.settings;
        let limits = &link.conf.settings.limits;
        if !limits.like_mosquitto || bridge.local_cleansession {
            continue;
        }
        let Some(topic) = link.state_topic() else { continue };
        let mut rules =
            bridge.rules.matching(Direction::Out, &topic).into_iter().map(|at| &bridge.rules[at]);
        if let Some(rule) =
            rules.find(|rule| rule.qos() > QoS::AtMostOnce || limits.queue_qos0_messages)
            && bridge.rules.rename(Direction::Out, &topic).as_ref() == Some(&topic)
        {
            let what = format!(
                "after a cut, the remote broker retains `0` on `{topic}` while bridge {} is \
                 connected, because `{rule}` matches that topic",
                bridge.name
            );
            let at = link.at(link.lines.line_or_start("notification_topic"));
            let fix = "narrow that rule, or move the state and its subscribers to another topic";
            found.add(Severity::Note, at, what, fix);
        }
    }
}
