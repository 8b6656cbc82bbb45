//! Finds bridges that lose some of the messages that were queued while they were disconnected.
//! [`System::ways`] simulates the cut.

use crate::broker::event::DropReason;
use crate::experiment::{Cause, QUEUED};
use crate::lint::fix::proposals;
use crate::lint::{Check, Findings, Severity, System};
use crate::mqtt::QoS;

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "burst",
    about: "a bridge that loses some of its queued messages after a cut",
    why: "Mosquitto acknowledges and drops a message of QoS 2 while `max_inflight_messages` others are in their \
         handshakes. Its own bridge sends one too many, because it also counts the acknowledgement of its \
         connection notification as a free slot. So after a cut, every 21st message is lost. A full queue also \
         drops what was acknowledged.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links() {
        for way in system.ways(&link).into_iter().filter(|way| way.qos > QoS::AtMostOnce) {
            let Some(cause @ Cause::Dropped(reason)) = way.outcome.cause else { continue };
            let unless = if link.remote_node.is_none() && reason == DropReason::InFlight {
                ", if the remote broker is mosquitto"
            } else {
                ""
            };
            let what = format!(
                "if {QUEUED} messages are queued for bridge {} while it is disconnected, {} of them are lost \
                 although they were acknowledged{unless}: {reason}",
                link.settings.name, way.outcome.lost
            );
            found.add(
                Severity::Warning,
                link.rule_at(way.rules[0]),
                what,
                "give the rule QoS 1, and make `max_queued_messages` large enough",
            );
            for changes in proposals::for_bridge(&link, &[way], cause) {
                found.propose(changes);
            }
        }
    }
}
