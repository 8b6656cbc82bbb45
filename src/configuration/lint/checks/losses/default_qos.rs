//! Finds rules without a QoS, such as `topic a out`, which forward everything with QoS 0.

use twinboard_messaging::mqtt::QoS;

use crate::lint::fix::{BridgeOption, Change};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "default-qos",
    about: "a rule that gives no QoS, and so has QoS 0",
    why: "A rule's QoS limits the QoS of the messages that it forwards, and is 0 if the rule gives \
          none. So a message that was published with QoS 2 is forwarded with QoS 0, and is lost if \
          the bridge is not connected. The loss is not reported.\n\n\
          QoS 1 has a price. All rules of a bridge share one queue, so a rule that gets QoS 1 can fill it \
          sooner during a long cut. A bridge also sends a QoS 1 message again until it is accepted. So a \
          message that is too large for the remote broker can block the bridge.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    // A service that has only QoS 0 leaves no choice.
    let has_choice = |link: &Link<'_>| {
        link.service().is_none_or(|(service, _)| service.max_qos() > QoS::AtMostOnce)
    };
    for link in system.links().filter(has_choice) {
        for (at, (rule, line)) in link.rules().enumerate().filter(|(_, (_, line))| !line.has_qos) {
            let what = format!(
                "this rule gives no QoS, so all messages are forwarded with QoS 0 (`{rule}`)"
            );
            let better = rule.to_string().replacen(" 0", " 1", 1);
            let fix = format!(
                "write `{better}`; then a burst can fill the queue. Write QoS 0 if messages may be lost"
            );
            found.add(Severity::Warning, link.at(line.line), what, fix);
            // QoS 2 is proposed for a program that is known to publish with it.
            for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
                found.propose([Change::qos(&link, at, qos)]);
            }
            if link.settings.cleansession {
                found.propose([
                    Change::qos(&link, at, QoS::AtLeastOnce),
                    Change::Bridge(link.number, BridgeOption::PersistentSession),
                ]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn rules_without_a_qos() {
        let check = |rule: &str, expected: Option<&str>| {
            let what = expected.map(|rule| {
                format!(
                    "a.conf:3 warning: this rule gives no QoS, so all messages are forwarded with \
                     QoS 0 (`topic {rule}`)"
                )
            });
            expect_bridge(&CHECK, &format!("topic {rule}"), what);
        };
        check("a in 0", None);
        check("a in 2 l/ r/", None);
        check("a", Some("a out 0"));
        check("# both", Some("# both 0"));
    }
}
