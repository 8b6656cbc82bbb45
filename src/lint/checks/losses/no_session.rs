//! Finds bridges whose session ends with the connection.
//!
//! [`System::ways`] simulates a cut of the connection, and tells for each direction and QoS of the
//! rules why messages are lost. The finding stands at the option that the best proposal changes.

use crate::experiment::Cause;
use crate::lint::fix::Change;
use crate::lint::fix::proposals;
use crate::lint::{Check, Findings, Severity, System};
use crate::mqtt::Direction;

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "no-session",
    about: "a bridge that loses queued messages when its connection ends",
    why: "With `cleansession true` the remote broker deletes the bridge's session when the connection ends, so \
         messages that are published there before the next connection are lost. `local_cleansession`, which has the \
         same value unless it is set, does the same for messages that are queued here. Retained messages are sent \
         again at the next connect, so changed states arrive late. Deletions do not: the other side keeps what was \
         deleted.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links() {
        let settings = link.settings;
        let mut ways = system.ways(&link);
        ways.retain(|way| way.outcome.cause == Some(Cause::CleanSession));
        let loses = |direction| ways.iter().any(|way| way.direction == direction);
        let loses_incoming = loses(Direction::In);
        let loses_outgoing = loses(Direction::Out);
        let what = match (loses_incoming, loses_outgoing) {
            (true, true) => "what is published on either side while it is disconnected",
            (true, false) => "what the remote broker publishes while it is disconnected",
            (false, true) => "what is published here while it is disconnected",
            (false, false) => continue,
        };
        let lacks_expiry = proposals::lacks_expiry(&link) && loses_incoming;
        let proposals = proposals::for_bridge(&link, &ways, Cause::CleanSession);
        let Some(Change::Bridge(_, first)) = proposals[0].first() else { continue };
        let (option, value) = first.line();
        let line = link.lines.line_or_start(option);
        let why = match (lacks_expiry, link.conf.may_know("bridge_session_expiry_interval")) {
            (true, true) => ", because with MQTT 5 that needs `bridge_session_expiry_interval`",
            (true, false) => ", because with MQTT 5 that needs mosquitto 2.1",
            (false, _) => "",
        };
        let what =
            format!("bridge {} has no persistent session{why}: {what} is lost", settings.name);
        found.add(Severity::Warning, link.at(line), what, format!("write `{option} {value}`"));
        for changes in proposals {
            found.propose(changes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn sessions() {
        let check = |rest: &str, expected: Option<(usize, &str)>| {
            let what = expected.map(|(line, messages)| {
                format!(
                    "a.conf:{line} warning: bridge a has no persistent session: {messages} is lost"
                )
            });
            expect_bridge(&CHECK, rest, what);
        };
        check("topic # both 2", None);
        check("topic # both 2\ncleansession false", None);
        let either_side = "what is published on either side while it is disconnected";
        let remote_side = "what the remote broker publishes while it is disconnected";
        let local_side = "what is published here while it is disconnected";
        check("topic # both 2\ncleansession true", Some((4, either_side)));
        check("cleansession true\ntopic # in 1", Some((3, remote_side)));
        check(
            "topic # both 2\ncleansession true\nlocal_cleansession false",
            Some((4, remote_side)),
        );
        check("topic # both 2\nlocal_cleansession true", Some((4, local_side)));
        check("topic # in 2\nlocal_cleansession true", None);
        check("topic # both 0\ncleansession true", None);
    }
}
