//! Finds rules whose messages the remote broker always refuses, for example by its ACL. A rule is
//! dead in one direction if all its [`Hop`]s in that direction were refused.

use std::collections::BTreeMap;

use twinboard_messaging::mqtt::Direction;

use crate::lint::fix::Change;
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "dead-rule",
    about: "a rule for topics that the remote broker refuses",
    why: "Topics under `$SYS` belong to the broker. It refuses what clients and bridges publish there, except \
         `$SYS/broker/connection/…/state`. An ACL applies to a bridge as to any client. With MQTT 3.1.1 the message \
         is still acknowledged, so the sender reports nothing.\n\n\
         A message above the remote broker's `max_qos` ends the connection, and is sent again in the next one. With \
         MQTT 5, mosquitto lowers the QoS, but not of a message that it has queued between its start and the \
         bridge's first connection.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    for link in links.iter().filter(|link| !walks.refused.contains_key(&link.number)) {
        report_early_messages(system, link, found);
    }
    // A topic that was not tried might pass.
    if !walks.is_complete {
        return;
    }
    for hop in best_hop_of_each_rule(&walks) {
        let Some(why) = &hop.refusal else { continue };
        let link = &links[hop.link];
        let is_out = hop.direction == Direction::Out;
        // The ACL depends on the client id, and the files do not tell the real one.
        let mut patterns = system.remote_acl(link).into_iter().flat_map(|acl| &acl.patterns);
        if link.id_has_host_name() && patterns.any(|rule| rule.filter.as_str().contains("%c")) {
            continue;
        }
        // The check `service` says which topics such a service accepts.
        if link.service().is_some_and(|(service, _)| !service.publish(link.client_id()).is_empty())
        {
            continue;
        }
        let filter = link.settings.rules[hop.rule].remote_filter();
        let qos_refusal = if is_out { system.qos_refusal(link, hop.qos) } else { None };
        let (why, fix) = if is_out && filter.levels().next() == Some("$SYS") {
            (
                format!("only the broker itself may publish on `{filter}`"),
                "give the rule another remote prefix: `topic # out 0 $SYS/ boards/here/`"
                    .to_owned(),
            )
        } else {
            let who = match &link.settings.remote_username {
                Some(user) => format!("the user `{user}`"),
                None => "clients without a user name".to_owned(),
            };
            (
                why.clone(),
                format!(
                    "at the remote broker, let {who} {} `{filter}`{}",
                    if is_out { "write" } else { "read" },
                    if qos_refusal.is_some() {
                        format!(" with {}", hop.qos)
                    } else {
                        String::new()
                    }
                ),
            )
        };
        let what = format!(
            "the remote broker refuses what this rule {}: {why}",
            if is_out { "sends" } else { "asks for" }
        );
        found.add(Severity::Warning, link.rule_at(hop.rule), what, fix);
        if let Some(refusal) = qos_refusal {
            found.propose([Change::qos(link, hop.rule, refusal.max_qos)]);
        }
    }
}

/// Reports the rules above `max_qos` of a bridge with MQTT 5. The test messages do not show those,
/// because they are published after the bridge has connected.
fn report_early_messages(system: &System, link: &Link<'_>, found: &mut Findings) {
    for (index, rule) in link.settings.rules.subscribing(Direction::Out) {
        if let Some(refusal) = system.qos_refusal(link, rule.qos())
            && refusal.is_only_of_early_messages
        {
            let what = format!(
                "the remote broker refuses {} (`max_qos`), so such a message blocks bridge {} if it \
                 is queued before the first connection",
                rule.qos(),
                link.settings.name
            );
            let fix = format!("give the rule {}", refusal.max_qos);
            found.add(Severity::Warning, link.rule_at(index), what, fix);
            found.propose([Change::qos(link, index, refusal.max_qos)]);
        }
    }
}

/// For each rule and direction of the bridges that connect: a hop that has arrived, or else the
/// first hop.
fn best_hop_of_each_rule(walks: &Walks) -> impl Iterator<Item = &Hop> {
    let hops = walks.all.iter().filter(|walk| !walk.is_second_try()).flat_map(|walk| &walk.hops);
    let mut by_rule = BTreeMap::new();
    for hop in hops.filter(|hop| !walks.refused.contains_key(&hop.link)) {
        let best =
            by_rule.entry((hop.link, hop.rule, hop.direction == Direction::Out)).or_insert(hop);
        if hop.refusal.is_none() {
            *best = hop;
        }
    }
    by_rule.into_values()
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn dead_rules() {
        let check = |rule: &str, expected: Option<&str>| {
            let what = expected.map(|filter| {
                format!(
                    "a.conf:3 warning: the remote broker refuses what this rule sends: only the \
                     broker itself may publish on `{filter}`"
                )
            });
            expect_bridge(&CHECK, &format!("topic {rule}"), what);
        };
        check("$SYS/broker/# out 0", None);
        check("$SYS/broker/uptime out 0", Some("$SYS/broker/uptime"));
        check("$SYS/broker/load/# both 0", Some("$SYS/broker/load/#"));
        check("$SYS/broker/uptime in 0", None);
        check("broker/uptime out 0 $SYS/ here/", None);
        check("# out 0", None);
    }
}
