//! Finds bridges that their remote broker does not accept. `routing` has tried to connect each
//! bridge in a simulation; this check turns the reason of each failure into the option to change.

use twinboard_messaging::broker::reasons::{Ending, Refusal};

use super::never_connects;
use crate::conf::MistakeKind;
use crate::conf::advice::correction::Correction;
use crate::conf::advice::inflight::{NO_LIMIT, announces_limit};
use crate::lint::fix::{BridgeOption, Change, proposals};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Node, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "refused",
    about: "a bridge that never connects",
    why: "For the remote broker a bridge is a client like any other. It needs a login that the broker accepts, \
          and its will message must be within the broker's limits. The bridge tries again forever.\n\n\
          If the broker refuses retained messages, `--fix` adds `bridge_outgoing_retain false`. Messages then \
          arrive without the retain flag.",
    find,
};

/// Mosquitto raises a shorter `keepalive_interval` to this.
const MIN_KEEPALIVE_S: u16 = 5;

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    for link in &links {
        check_receive_maximum(link, found);
    }
    for (link, why) in &walks.refused {
        let link = &links[*link];
        let refusal = why.refusal();
        let ending = why.ending();
        let refuses_all =
            |node: &Node| node.conf.notes.iter().any(|note| note.kind == MistakeKind::RefusesAll);
        // The check `refuses-all` reports that, with the line to change.
        if refusal == Some(Refusal::Login)
            && system
                .remote_node(link)
                .is_some_and(|node| node.conf.listeners.len() == 1 && refuses_all(node))
        {
            continue;
        }
        let is_about_retain =
            refusal == Some(Refusal::WillRetained) || ending == Some(Ending::RetainNotAvailable);
        let no_state = proposals::without_remote_state(system, link);
        let write_no_state = no_state.advice();
        let (option, fix) = match refusal {
            _ if is_about_retain && !link.conf.may_know("bridge_outgoing_retain") => (
                "notifications",
                "allow retained messages at the remote broker: mosquitto 1 cannot send them without the retain flag",
            ),
            _ if is_about_retain => ("notifications", "write `bridge_outgoing_retain false`"),
            _ if ending == Some(Ending::StartTypeOnce) => {
                ("start_type", "write `start_type automatic`")
            }
            Some(Refusal::Login) if link.settings.remote_username.is_some() => (
                "remote_username",
                "its `remote_username` and `remote_password` must match a user in the remote broker's `password_file`",
            ),
            Some(Refusal::Login | Refusal::ServiceLogin) => (
                "remote_username",
                "the bridge needs a login: give it a `remote_username` and a `remote_password`, and put that user \
                 into the remote broker's `password_file`",
            ),
            Some(
                Refusal::WillMemory
                | Refusal::WillQos
                | Refusal::WillSize
                | Refusal::ServiceWillTopic,
            ) => ("notifications", write_no_state.as_str()),
            Some(Refusal::KeepAlive)
                if system
                    .remote_limits(link)
                    .is_some_and(|limits| limits.max_keepalive_s <= MIN_KEEPALIVE_S) =>
            {
                (
                    "keepalive_interval",
                    "raise the remote broker's `max_keepalive` well above the bridge's keep-alive",
                )
            }
            Some(Refusal::KeepAlive) => (
                "keepalive_interval",
                // At the limit, mosquitto's ring of deadlines wraps around, and it may drop the bridge
                // at once. [mosquitto 2.0.21, `src/keepalive.c`]
                "give the bridge a `keepalive_interval` well below the remote broker's `max_keepalive`",
            ),
            _ => (
                "address",
                "change this setting of the remote broker, or change the bridge so that the setting allows it",
            ),
        };
        found.add(
            Severity::Warning,
            link.at(link.lines.line_or_start(option)),
            never_connects(link, why),
            fix,
        );
        if is_about_retain {
            // `notifications false` would not be enough: the bridge's first retained message would
            // end the connection.
            found.propose([Change::Bridge(link.number, BridgeOption::OutgoingRetain(false))]);
        } else if ending == Some(Ending::StartTypeOnce) {
            found.propose([Change::Bridge(link.number, BridgeOption::StartsAutomatically)]);
        } else if option == "notifications" {
            found.propose([Change::Bridge(link.number, no_state)]);
        }
    }
}

/// Reports a CONNECT of mosquitto that is not valid. The simulated bridge does not imitate that.
fn check_receive_maximum(link: &Link<'_>, found: &mut Findings) {
    let limits = &link.conf.settings.limits;
    if !limits.like_mosquitto
        || limits.max_inflight_messages != 0
        || !announces_limit(link.settings)
    {
        return;
    }
    let what = format!(
        "bridge {} never connects: with `{NO_LIMIT}`, mosquitto sends a Receive Maximum that \
         MQTT 5 forbids",
        link.settings.name
    );
    let number = link.lines.line_or_start("bridge_protocol_version");
    let fix = Correction::write(number, "bridge_protocol_version mqttv311")
        .followed_by(&format!(", or remove `{NO_LIMIT}`"));
    found.add_corrected(Severity::Warning, link.at(number), what, (link.conf, fix));
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::lint::fixtures::system;

    #[test]
    fn the_fix_depends_on_the_reason_and_not_on_the_name_of_the_broker() {
        for (limit, fix) in [
            ("allow_anonymous false\nlistener 3", "`remote_username`"),
            ("max_qos 0", "`notifications false`"),
            ("retain_available false", "`bridge_outgoing_retain false`"),
            ("clientid_prefixes own-", "change this setting"),
        ] {
            for name in ["spruce", "willow", "password", "retained", "start_type"] {
                let hub = (format!("{name}.conf"), format!("listener 1\n{limit}"));
                let edge =
                    ("edge.conf", "listener 2\nconnection up\naddress localhost:1\ntopic a out 0");
                let found = CHECK.findings(&system(&[(&hub.0, &hub.1), edge]));
                assert_matches!(&found[..], [finding] if finding.fix.contains(fix),
                    "{name}, {limit}: {found:?}");
            }
        }
    }
}
