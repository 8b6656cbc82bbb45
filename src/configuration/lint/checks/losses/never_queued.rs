//! Finds rules of QoS 1 and 2 that lose what is published with QoS 0 while their bridge is
//! disconnected.
//!
//! That is true of most bridges, so there is one note for all of them. If the system has programs,
//! only the rules that forward their QoS 0 messages count.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::QoS;

use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "never-queued",
    about: "messages of QoS 0, which are not queued for a bridge, whatever QoS its rule has",
    why: "A rule never raises the QoS of a message, and many devices and libraries publish with QoS 0 by default. \
         With `queue_qos0_messages true` such messages are queued, but in mosquitto each of them then occupies one \
         of the `max_inflight_messages` slots. When all slots are occupied, the bridge sends nothing until it \
         reconnects.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let has_programs = system.nodes.iter().any(|node| !node.clients.is_empty());
    let forwarding_qos_0: BTreeSet<_> = walks
        .arrivals()
        .filter(|(walk, _)| walk.qos == QoS::AtMostOnce)
        .map(|(_, hop)| (hop.link, hop.rule))
        .collect();
    let mut lossy = links.iter().filter_map(|link| {
        let lossy_ways = system
            .ways(link)
            .into_iter()
            .filter(|way| link.sender(way.direction).is_some() && way.loses_qos_0 && way.queues());
        let first_rule = lossy_ways
            .flat_map(|way| way.rules)
            .filter(|rule| !has_programs || forwarding_qos_0.contains(&(link.number, *rule)))
            .min()?;
        Some((link, first_rule))
    });
    let Some((link, rule)) = lossy.next() else { return };
    let more = match lossy.count() {
        0 => String::new(),
        count => format!(
            "; the same applies to {}",
            twinboard_messaging::text::counted(count, "other bridge")
        ),
    };
    let what = format!(
        "messages that are published with QoS 0 are lost while bridge {} is disconnected, although this rule has {}{more}",
        link.settings.name,
        link.settings.rules[rule].qos()
    );
    found.add(Severity::Note, link.rule_at(rule), what, "let the devices publish with QoS 1");
}
