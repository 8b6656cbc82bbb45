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
        let topic = bridge.notification_topic();
        let Some((rule, remote)) = bridge.rules.forward(Direction::Out, &topic) else { continue };
        let is_queued = rule.qos() > QoS::AtMostOnce && !bridge.local_cleansession;
        if link.conf.settings.limits.like_mosquitto && is_queued && link.publishes_state_on(&remote)
        {
            let what = format!(
                "after a cut, the remote broker retains `0` on `{topic}` while bridge {} is \
                 connected, because `{rule}` matches that topic",
                bridge.name
            );
            let at = link.at(link.lines.line_or_start("notification_topic"));
            let fix = "choose a `notification_topic` that no `out` rule matches";
            found.add(Severity::Note, at, what, fix);
        }
    }
}
