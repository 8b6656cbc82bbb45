//! A check for other tests to call: the counters that the broker updates at each change (message
//! references, clients, subscriptions) agree with a full count, and no timers are left behind.

use super::test_bench::*;
use crate::broker::connections::connection::PeerKind;
use crate::broker::monitoring::sys_values::is_reserved_topic;
use crate::broker::storage::message_refs::MessageRefs;

/// Counts everything and compares it with the counters.
#[track_caller]
pub(crate) fn assert_consistent(broker: &Broker) {
    let mut bodies = MessageRefs::default();
    let durable = broker.settings.persistence;
    for (text, kept_on_disk) in [("#", true), ("$SYS/#", false)] {
        for kept in broker.retained.matched_by(&filter(text)) {
            if !is_reserved_topic(&kept.numbered.message.topic) {
                bodies.add_ref(&kept.numbered, durable && kept_on_disk);
            }
        }
    }
    for session in broker.sessions.iter() {
        for delivery in session.outgoing.items() {
            bodies.add_ref(&delivery.numbered, durable && session.persistent);
        }
        if let Some(will) = &session.will {
            bodies.add_ref(&will.numbered, durable);
        }
    }
    assert_eq!(broker.commits.message_refs, bodies);
    // At most one timer for each connection, session and bridge, one for retained messages, and one
    // for the statistics.
    let timer_owners =
        broker.connections.len() + broker.sessions.iter().count() + broker.bridges.len();
    assert!(broker.timers.count() <= timer_owners + 2, "{:?}", broker.timers);
    // A closed connection is kept while packets of its client wait for subscribers.
    let clients = broker
        .connections
        .values()
        .filter(|connection| matches!(connection.peer, PeerKind::Client(_)) && !connection.closed);
    let (for_http, others): (Vec<_>, Vec<_>) =
        clients.partition(|connection| connection.is_for_http);
    assert_eq!(
        (broker.counters.connected, broker.counters.for_http),
        (others.len(), for_http.len())
    );
    let of_clients = broker.sessions.iter().filter(|session| session.bridge.is_none());
    let (shared, single): (Vec<_>, Vec<_>) = of_clients
        .flat_map(|session| session.subscriptions.keys().cloned())
        .partition(|filter| filter.group().is_some());
    let bridges = broker.settings.bridges.iter();
    let out = bridges.flat_map(|bridge| bridge.rules.subscribing(Direction::Out)).count();
    assert_eq!(broker.counters.subscriptions, single.len() + out);
    assert_eq!(broker.counters.shared_subscriptions, shared.len());
}
