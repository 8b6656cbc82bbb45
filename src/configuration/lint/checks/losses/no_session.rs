//! Finds bridges whose session ends with the connection, or with their container.
//!
//! [`System::ways`] tells why messages are lost. The finding stands at the option that the best
//! proposal changes.

use twinboard_messaging::mqtt::Direction;

use crate::experiment::{LossCause, Way};
use crate::lint::fix::Change;
use crate::lint::fix::proposals;
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "no-session",
    about: "a bridge that loses queued messages when its connection ends",
    why: "With `cleansession true` the remote broker deletes the bridge's session when the connection ends, so \
         messages that are published there before the next connection are lost. `local_cleansession`, which has the \
         same value unless it is set, does the same for messages that are queued here. Retained messages are sent \
         again at the next connect, so changed states arrive late. Deletions do not: the other side keeps what was \
         deleted.\n\nWith MQTT 5, the remote session also needs `bridge_session_expiry_interval`. Mosquitto 2.0 lacks \
         that option, so its bridges keep that session only with MQTT 3.\n\nA bridge without a `remote_clientid` has its host name in its client id. Docker gives each \
         new container another host name, so the bridge does not find its old sessions.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let links: Vec<_> = system.links().collect();
    for &link in &links {
        let settings = link.settings;
        let mut ways = system.ways(&link);
        check_new_container(system, &link, &ways, found);
        ways.retain(|way| way.outcome.cause == Some(LossCause::CleanSession));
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
        let proposals =
            proposals::for_bridge(system, &links, &link, &ways, LossCause::CleanSession);
        let Some(Change::Bridge(_, first)) = proposals[0].first() else { continue };
        let (option, _) = first.line();
        let line = link.lines.line_or_start(option);
        let why = match (lacks_expiry, link.conf.may_know("bridge_session_expiry_interval")) {
            (true, true) => ", because with MQTT 5 that needs `bridge_session_expiry_interval`",
            (true, false) => ", because with MQTT 5 that needs mosquitto 2.1",
            (false, _) => "",
        };
        let what =
            format!("bridge {} has no persistent session{why}: {what} is lost", settings.name);
        found.add(Severity::Warning, link.at(line), what, first.advice());
        for changes in proposals {
            found.propose(changes);
        }
    }
}

/// Notes a bridge whose queues belong to a client id that changes with each new container.
fn check_new_container(system: &System, link: &Link<'_>, ways: &[Way], found: &mut Findings) {
    let Some(container) = link.conf.container() else { return };
    let has_local_id = link.lines.options.contains_key("local_clientid");
    let loses_queue =
        ways.iter().any(|way| way.queues() && (way.direction == Direction::In || !has_local_id));
    // The check `service` says which id such a service demands.
    let is_prescribed = link.service().is_some_and(|(service, _)| service.client_id.is_some());
    if !loses_queue || container.hostname.is_some() || !link.id_has_host_name() || is_prescribed {
        return;
    }
    let (name, service) = (&link.settings.name, &container.service);
    let what = format!(
        "bridge {name} loses its queued messages with each new container: without a \
         `remote_clientid`, its client id has the container's host name, which changes"
    );
    let at = link.at(link.lines.connection);
    let (file, number) = &container.place;
    let fix = format!("give the service `{service}` in {file}:{number} a `hostname` of its own");
    found.add(Severity::Note, at, what, fix);
    if container.has_only_dockerfile {
        found.holds_unless(Severity::Note, "`docker run` gets a `--hostname`");
    }
    // Containers that share the file would share an id in it.
    let readers = system.nodes.iter().filter(|node| node.conf.files().any(|file| file == at.0));
    if readers.count() == 1 && container.unfollowed.is_empty() {
        found.propose([Change::ClientId(link.number, format!("{service}.{name}"))]);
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
