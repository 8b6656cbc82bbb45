//! Finds bridges that lose some of the messages that were queued while they were disconnected.
//! [`System::ways`] simulates the cut.

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::QoS;

use crate::experiment::{LossCause, QUEUED};
use crate::lint::fix::proposals;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "burst",
    about: "a bridge that loses some of its queued messages after a cut",
    why: "Mosquitto acknowledges and drops a message of QoS 2 while `max_inflight_messages` others are in their \
         handshakes. Its own bridge sends one too many, because it also counts the acknowledgement of its \
         connection notification as a free slot. So after a cut, every 21st message is lost, and with \
         mosquitto 2.0.0 to 2.0.12 most of them.\n\n\
         `max_inflight_messages 0` at the receiving broker prevents both. That broker then also sends without \
         a limit, so each broker that gets QoS 2 from it over a bridge needs the line, too. Slow subscribers then cost \
         more memory, and a bridge of that broker with MQTT 5 needs `bridge_receive_maximum`.\n\n\
         If you cannot change the remote broker, write `notifications_local_only true` in the bridge, and keep \
         the default limit. If a program there reads the bridge's state, or with those old versions, give the \
         rule QoS 1. Neither line helps if the receiver is mosquitto 2.0.16: see `--explain old-mosquitto`.\n\n\
         A full queue (`max_queued_messages`) also drops what was acknowledged, and a larger one costs more memory. \
         Mosquitto 2.1.2 has a bug that `check` neither simulates nor reports: each failed attempt of a bridge \
         to connect queues another copy of the retained messages that its `out` rules match.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let links: Vec<_> = system.links().collect();
    let are_all_mosquittos =
        system.nodes.iter().all(|node| node.conf.settings.limits.like_mosquitto);
    for link in &links {
        for way in system.ways(link).into_iter().filter(|way| way.qos > QoS::AtMostOnce) {
            let Some(cause @ LossCause::Dropped(reason)) = way.outcome.cause else { continue };
            let unless = if link.remote_node.is_none() && reason == DropReason::InFlight {
                ", if the remote broker is mosquitto"
            } else {
                ""
            };
            // Twinboard's own broker refuses a message for a full queue, so its publisher may send it again.
            let fate = if reason == DropReason::InFlight || are_all_mosquittos {
                format!("{} of them are lost although they were acknowledged", way.outcome.lost)
            } else {
                "some of them are refused or lost".to_owned()
            };
            let what = format!(
                "if {QUEUED} messages are queued for bridge {} while it is disconnected, {fate}{unless}: {reason}",
                link.settings.name
            );
            let fix = if reason == DropReason::InFlight {
                "give the rule QoS 1; `--explain burst` has the lines that keep QoS 2"
            } else {
                "make `max_queued_messages` large enough"
            };
            found.add(Severity::Warning, link.rule_at(way.rules[0]), what, fix);
            for changes in proposals::for_bridge(system, &links, link, &[way], cause) {
                found.propose(changes);
            }
        }
    }
}
