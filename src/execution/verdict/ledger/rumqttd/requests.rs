//! What a rumqttd without the journal gets wrong at a SUBSCRIBE or an UNSUBSCRIBE.
//! [rumqttd 0.20, `router/routing.rs`]

use twinboard_messaging::mqtt::packet::Subscribe;
use twinboard_messaging::mqtt::{Filter, Packet};

use crate::verdict::causes::{Cause, Causes, RumqttdLimit};
use crate::verdict::ledger::{BrokerState, Session};
use crate::verdict::tracker::{SessionKey, TrackedConnection};

/// Adds the limits that a client meets with a packet, which `state` has not seen yet.
pub(super) fn add_causes(
    packet: &Packet,
    connection: &TrackedConnection,
    state: &BrokerState,
    causes: &mut Causes,
) {
    let SessionKey { broker, client } = &*connection.session;
    let Some(session) = state.sessions.get(client) else { return };
    let mut add = |limit, what: String| {
        causes.add(Cause::Rumqttd(limit), &connection.session, || format!("`{broker}` {what}"));
    };
    if let Packet::Unsubscribe(request) = packet {
        let known = request.filters.iter().filter(|it| session.subscriptions.contains_key(it));
        let (ignored, ended): (Vec<_>, Vec<_>) = known.partition(|filter| {
            let last = session.history.iter().rfind(|period| period.filter == **filter);
            last.is_some_and(|period| period.renewed < connection.connect_entry)
        });
        let mut kept = session.subscriptions.keys().filter(|filter| !ended.contains(filter));
        if let Some(filter) = ignored.first() {
            let what = format!(
                "keeps `{client}` subscribed to {filter}, because rumqttd ignores an UNSUBSCRIBE \
                 for a filter from an earlier connection"
            );
            add(RumqttdLimit::Unsubscribe, what);
        } else if ended.len() != 1 {
            let what = format!(
                "answers an UNSUBSCRIBE of `{client}` with {} UNSUBACK packets, because rumqttd \
                 sends one for each subscription that ends",
                ended.len()
            );
            add(RumqttdLimit::UnsubscribeAnswers, what);
        }
        if let Some(group) = kept.find(|filter| filter.group().is_some() && !ended.is_empty()) {
            let what = format!(
                "may lose or repeat messages of {group} for `{client}`, because rumqttd takes a \
                 client out of all its groups at each UNSUBSCRIBE"
            );
            add(RumqttdLimit::Group, what);
        }
    }
    let Packet::Subscribe(request) = packet else { return };
    let requested = request.filters.iter().map(|(filter, _)| filter);
    for filter in requested.clone().filter(|filter| filter.group().is_some()) {
        let present = state.sessions.values().flat_map(|session| session.subscriptions.keys());
        let mut all = present.chain(requested.clone());
        if let Some(other) = all.find(|other| other.group() == filter.group() && *other != filter) {
            let what = format!(
                "may lose or repeat messages of {filter} and {other}, because rumqttd keeps one \
                 place for all filters with the same share name"
            );
            add(RumqttdLimit::Group, what);
            break;
        }
    }
    // With the bridge flag, a new QoS takes effect: see `engine/rumqttd/bridge_qos.rs`.
    if connection.ends.dialer.as_board().is_some()
        && let Some(filter) = filter_with_fixed_qos(session, request)
    {
        let what = format!(
            "may ignore the new QoS of `{client}` for {filter}, because rumqttd keeps the QoS of a \
             subscription that was made with `try_private false`"
        );
        add(RumqttdLimit::FirstQos, what);
    }
}

/// A filter of the request to which the session first subscribed with another QoS, and without the
/// bridge flag. In MQTT 3.1.1, only that flag sets No Local.
fn filter_with_fixed_qos<'a>(session: &Session, request: &'a Subscribe) -> Option<&'a Filter> {
    request.filters.iter().find_map(|(filter, options)| {
        let mut open = session.history.iter().filter(|period| period.until.is_none());
        let first = open.find(|period| period.filter == *filter)?.requested;
        (!first.no_local && first.qos != options.qos).then_some(filter)
    })
}
