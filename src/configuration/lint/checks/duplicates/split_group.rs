//! Finds shared subscriptions whose members at two brokers get the same test message.

use std::collections::{BTreeMap, BTreeSet};

use crate::lint::routing::Delivery;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "split-group",
    about: "a shared subscription with members on both sides of a bridge",
    why: "A shared subscription gives each message to one member of its group, but only within one broker. If a \
         bridge forwards the message, the other broker also gives it to one of its members, so the work is done \
         twice.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let mut seen = BTreeSet::new();
    for walk in &walks.all {
        let mut first_members = BTreeMap::new();
        for Delivery { site, client, topic, .. } in &walk.deliveries {
            let client = &system.nodes[*site].clients[*client];
            let Some(group) = client.group_for(topic) else { continue };
            let (first_site, first) = *first_members.entry(group).or_insert((*site, &client.id));
            // Behind a balancer, a program counts at each broker.
            let is_second_member = first_site != *site
                && system.nodes[first_site].clients.iter().all(|other| other.id != client.id);
            if is_second_member
                && let Some(hop) = walk.arrivals().find(|hop| hop.to == *site)
                && seen.insert(group)
            {
                let what = format!(
                    "the shared subscription group `{group}` gets each message twice: once for the member {first} \
                     at {}, and once for the member {} at {}",
                    walks.names[first_site], client.id, walks.names[*site]
                );
                found.add(
                    Severity::Warning,
                    links[hop.link].rule_at(hop.rule),
                    what,
                    "connect all members to one broker",
                );
            }
        }
    }
}
