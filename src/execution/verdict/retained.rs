//! Checks what the brokers retain. The caller has asked each broker for its retained messages (the
//! *inspection*), and the ledger knows what was published.
//!
//! - [`disagreements`]: both ends of a bridge must retain the same for the topics that they share.
//! - [`stale_retained`]: a broker must retain the last message that it acknowledged. [MQTT-3.3.1-5]
//!
//! A difference is a breach only if nothing excuses it. Most of this file looks for excuses, such
//! as QoS 0, a disconnected bridge, or a message that is still in flight. Peers queue retained
//! messages at any QoS and let the newest one win, so fewer excuses apply to them.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::conf::rumqttd;
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::{
    BridgeRule, ClientId, Direction, QoS, Topic, TopicIndex, TopicSet,
};

use super::LOST_AFTER;
use super::breach::Breach;
use super::ledger::DeliveryStatus;
use super::ledger::{BrokerState, DeliveryProgress, Ledger, Message, Transit};
use super::quirks::Quirk;
use crate::trace::{BridgeFacts, Endpoint, Event, payload_summary};

/// Messages that were acknowledged within this time may be missing in the brokers' answers.
const RECENT: Duration = Duration::from_secs(1);

/// What each broker retains, as the brokers answered. Brokers that could not be asked are missing.
pub type RetainedTopics = BTreeMap<Endpoint, BTreeMap<Topic, Bytes>>;

/// Compares the ends of all bridges. Returns the differences that are breaches, and as text those
/// that are allowed.
pub fn disagreements(ledger: &Ledger, inspection: &RetainedTopics) -> (Vec<Breach>, Vec<String>) {
    let mut breaches = Vec::new();
    let mut notes = Vec::new();
    let messages = LazyCell::new(|| by_topic(ledger.messages()));
    let transit = LazyCell::new(|| Transit::of(ledger, true));
    let indexes: BTreeMap<_, _> =
        inspection.iter().map(|(broker, retained)| (broker, index(retained))).collect();
    for (broker, retained) in inspection {
        if may_be_incomplete(ledger, broker, retained) {
            notes.push(format!(
                "`{broker}` may retain more than the {} messages that rumqttd sends for one \
                 filter; only those were checked",
                rumqttd::MAX_RETAINED
            ));
        }
    }
    for bridge in ledger.bridges() {
        let (Some(local_retained), Some(remote_retained)) =
            (inspection.get(&bridge.local), inspection.get(&bridge.remote))
        else {
            continue;
        };
        for SharedTopic { local, remote, rule } in
            shared_topics(bridge, &indexes[&bridge.local], &indexes[&bridge.remote])
        {
            let local_payload = local_retained.get(&local);
            let remote_payload = remote_retained.get(&remote);
            let is_unknown = local_payload.is_none()
                && may_be_incomplete(ledger, &bridge.local, local_retained)
                || remote_payload.is_none()
                    && may_be_incomplete(ledger, &bridge.remote, remote_retained);
            if local_payload == remote_payload || is_unknown {
                continue;
            }
            let at_local = messages_on(&messages, &bridge.local, &local);
            let at_remote = messages_on(&messages, &bridge.remote, &remote);
            let after_expiry = match (local_payload, remote_payload) {
                (None, Some(kept)) => Kept::of(ledger.now(), at_local, at_remote, kept),
                (Some(kept), None) => Kept::of(ledger.now(), at_remote, at_local, kept),
                _ => None,
            };
            let [local_payload, remote_payload] = from_difference([local_payload, remote_payload]);
            let difference = format!(
                "`{}` retains {}, but `{}` retains {}",
                bridge.local,
                describe(&local, local_payload.as_ref()),
                bridge.remote,
                describe(&remote, remote_payload.as_ref()),
            );
            let why = after_expiry
                .and_then(|kept| kept.excuse(ledger.now()))
                .map(str::to_owned)
                .or_else(|| harmless_reason(ledger, &messages, bridge, rule, &local, &remote))
                .or_else(|| {
                    reason_in_transit(ledger, &transit, &messages, bridge, &local, &remote)
                });
            if let Some(why) = why {
                notes.push(format!("{difference}: {why}"));
            } else {
                let description =
                    format!("{difference}, although {} forwards it ({rule})", bridge.cable);
                breaches.push(Breach::without_entries(BreachKind::Disagree, description));
            }
        }
    }
    (breaches, notes)
}

/// Whether a broker may retain more than it has answered.
fn may_be_incomplete(ledger: &Ledger, broker: &Endpoint, answer: &BTreeMap<Topic, Bytes>) -> bool {
    answer.len() >= rumqttd::MAX_RETAINED && ledger.has_quirk(broker, Quirk::LimitsRetained)
}

fn index(retained: &BTreeMap<Topic, Bytes>) -> TopicIndex<&Topic> {
    let mut index = TopicIndex::default();
    for topic in retained.keys().filter(|topic| !topic.is_dollar()) {
        index.insert(&TopicSet::only(topic), topic);
    }
    index
}

/// A topic that a rule of a bridge forwards, with its name at each end.
struct SharedTopic<'a> {
    local: Topic,
    remote: Topic,
    rule: &'a BridgeRule,
}

/// The topics that a bridge forwards from a broker that retains them, sorted and each once.
fn shared_topics<'a>(
    bridge: &'a BridgeFacts,
    at_local: &TopicIndex<&Topic>,
    at_remote: &TopicIndex<&Topic>,
) -> Vec<SharedTopic<'a>> {
    let matched = |direction, retained: &TopicIndex<&Topic>| -> BTreeSet<Topic> {
        let filters = bridge.rules.subscribing(direction).map(|(_, rule)| rule.filter(direction));
        let topics = filters.flat_map(|filter| retained.overlapping(&TopicSet::of(filter)));
        topics.map(|&topic| topic.clone()).collect()
    };
    let outgoing = matched(Direction::Out, at_local).into_iter().filter_map(|local| {
        let (rule, remote) = bridge.rules.forward(Direction::Out, &local)?;
        Some(SharedTopic { local, remote, rule })
    });
    let incoming = matched(Direction::In, at_remote).into_iter().filter_map(|remote| {
        let (rule, local) = bridge.rules.forward(Direction::In, &remote)?;
        Some(SharedTopic { local, remote, rule })
    });
    let mut all: Vec<_> = outgoing.chain(incoming).collect();
    all.sort_by(|a, b| (&a.local, &a.remote).cmp(&(&b.local, &b.remote)));
    all.dedup_by(|a, b| a.local == b.local && a.remote == b.remote);
    all
}

/// What a broker still retains on a topic, on which the message of another broker has expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kept {
    /// The same message, which expires here at this time.
    Twin(Option<Duration>),
    /// An older message, because the expired one has never come.
    Older,
    Other,
}

impl Kept {
    /// `at_empty` and `at_keeper` are the messages that the broker without a retained message and
    /// the one with `payload` have got. Returns `None` unless the newest of `at_empty` has expired.
    fn of(
        now: Duration,
        at_empty: &[&Message],
        at_keeper: &[&Message],
        payload: &Bytes,
    ) -> Option<Self> {
        let expired = at_empty.iter().rfind(|message| message.retain)?;
        if expired.expires_at.is_none_or(|at| at > now + RECENT) {
            return None;
        }
        let newest = at_keeper.iter().rfind(|message| message.retain);
        if let Some(twin) = newest.filter(|it| it.payload == expired.payload) {
            return Some(if twin.payload == payload {
                Self::Twin(twin.expires_at)
            } else {
                Self::Other
            });
        }
        let is_older = newest.is_none_or(|it| it.first_entry() < expired.first_entry());
        Some(if is_older && expired.parent.is_none() { Self::Older } else { Self::Other })
    }

    /// Why the expiry allows that; none if it does not.
    fn excuse(self, now: Duration) -> Option<&'static str> {
        match self {
            Self::Twin(None) => Some(
                "the message has expired at one broker; only a bridge with MQTT 5 passes its expiry on",
            ),
            // The interval is passed on in whole seconds.
            Self::Twin(Some(at)) if at + LOST_AFTER > now => {
                Some("the message has expired at one broker, and is about to expire at the other")
            }
            Self::Older => Some("the newest message has expired before it crossed the bridge"),
            Self::Twin(Some(_)) | Self::Other => None,
        }
    }
}

/// Why a difference is not a breach; none if it is one.
fn harmless_reason(
    ledger: &Ledger,
    messages: &ByTopic<'_>,
    bridge: &BridgeFacts,
    rule: &BridgeRule,
    local: &Topic,
    remote: &Topic,
) -> Option<String> {
    let session = ledger.broker(&bridge.local)?.sessions.get(&bridge.local_session)?;
    if rule.qos() == QoS::AtMostOnce && !session.peer {
        return Some("the rule has QoS 0, which does not guarantee delivery".to_owned());
    }
    let at_local = messages_on(messages, &bridge.local, local);
    let at_remote = messages_on(messages, &bridge.remote, remote);
    if !session.peer && (has_retained_qos0(at_local) || has_retained_qos0(at_remote)) {
        return Some(
            "some messages were published with QoS 0, which does not guarantee delivery".to_owned(),
        );
    }
    if !session.peer && (is_repeated_after_newest(at_local) || is_repeated_after_newest(at_remote))
    {
        return Some(
            "an older message with QoS 1 came again after the newest one, which QoS 1 allows"
                .to_owned(),
        );
    }
    let mut refusals = refusals_for(at_local, &bridge.local_session);
    refusals.extend(refusals_for(at_remote, &bridge.remote_session));
    if refusals.contains(&DropReason::Internal) {
        return Some("an HTTP request has published a message only for its own broker".to_owned());
    }
    if !refusals.is_empty() {
        return Some(
            "a limit refused some messages; the bridge sends them again when it next connects"
                .to_owned(),
        );
    }
    if session.connection.is_none() {
        return Some(not_connected(bridge));
    }
    if session.peer {
        return None;
    }
    let written = |broker: &Endpoint, topic: &Topic, by: &ClientId| {
        ledger.broker(broker).is_some_and(|broker| is_written(broker, topic, by))
    };
    let is_written_locally = written(&bridge.local, local, &bridge.local_session);
    let is_written_remotely = written(&bridge.remote, remote, &bridge.remote_session);
    if is_written_locally && is_written_remotely {
        return Some(
            "clients published on this topic at both brokers, so the two messages may have \
             crossed on the bridge"
                .to_owned(),
        );
    }
    let (writer, direction, topic) = match (is_written_locally, is_written_remotely) {
        (true, _) => (&bridge.local, Direction::Out, local),
        (_, true) => (&bridge.remote, Direction::In, remote),
        _ => return Some("no client published it since the trace began".to_owned()),
    };
    if bridge.rules.forward(direction, topic).is_none() {
        return Some(format!(
            "a client published it at `{writer}`, and {} has no rule that forwards it from there",
            bridge.cable
        ));
    }
    None
}

fn has_retained_qos0(messages: &[&Message]) -> bool {
    messages.iter().any(|message| message.retain && message.qos == QoS::AtMostOnce)
}

/// The reasons with which the broker has reported that it will not send these messages to `client`.
fn refusals_for(messages: &[&Message], client: &ClientId) -> Vec<DropReason> {
    let deliveries = messages.iter().flat_map(|message| &message.deliveries);
    let refusals = deliveries.filter_map(|delivery| match delivery.progress {
        DeliveryProgress::Refused(reason) if delivery.to.client == *client => Some(reason),
        _ => None,
    });
    refusals.collect()
}

fn not_connected(bridge: &BridgeFacts) -> String {
    format!("{} is not connected; it sends the missing messages when it connects", bridge.cable)
}

/// Why the message that would end a difference may still be on its way; none if nothing is on its
/// way.
fn reason_in_transit(
    ledger: &Ledger,
    transit: &Transit<'_>,
    messages: &ByTopic<'_>,
    bridge: &BridgeFacts,
    local: &Topic,
    remote: &Topic,
) -> Option<String> {
    let session_of =
        |link: &BridgeFacts| ledger.broker(&link.local)?.sessions.get(&link.local_session);
    let is_peer = |link: &BridgeFacts| session_of(link).is_some_and(|session| session.peer);
    let messages_at_ends = |link: &BridgeFacts| {
        let at_local = messages_on(messages, &link.local, local);
        at_local.iter().chain(messages_on(messages, &link.remote, remote))
    };
    let mut links = vec![bridge];
    // A peer does not pass a message on. So each end gets it over its own link to the broker at
    // which it was published.
    if is_peer(bridge) {
        let ends = [&bridge.local, &bridge.remote];
        let sources: BTreeSet<_> = messages_at_ends(bridge)
            .filter_map(|message| transit.came_from(message))
            .chain(ends)
            .collect();
        let joins =
            |end: &Endpoint, source: &Endpoint| ends.contains(&end) && sources.contains(source);
        links.extend(ledger.bridges().iter().filter(|link| {
            is_peer(link) && (joins(&link.local, &link.remote) || joins(&link.remote, &link.local))
        }));
    }
    for link in links {
        if session_of(link).is_some_and(|session| session.connection.is_none()) {
            return Some(not_connected(link));
        }
        if messages_at_ends(link)
            .any(|message| message.retain && transit.is_crossing(message, link))
        {
            return Some(format!("a message on this topic is still in flight over {}", link.cable));
        }
        if transit.is_bridge_held_up(link) {
            return Some(format!(
                "a fault holds up {}, so a message may still be in flight",
                link.cable
            ));
        }
    }
    None
}

/// Whether a broker has got an older retained message again after the newest one. Only with QoS 2
/// would it recognize the repeat.
fn is_repeated_after_newest(oldest_first: &[&Message]) -> bool {
    let last_publish = |message: &Message| {
        let mut entries = message.incoming_packets.iter();
        let last = entries.rfind(
            |entry| matches!(&entry.event, Event::Packet(event) if event.publish().is_some()),
        );
        last.map(|entry| entry.number)
    };
    let retained: Vec<&Message> =
        oldest_first.iter().copied().filter(|message| message.retain).collect();
    let Some((newest, older)) = retained.split_last() else { return false };
    // A repeat of the newest message counts only if it has QoS 1, too.
    let newest_at = match newest.qos {
        QoS::ExactlyOnce => Some(newest.first_entry()),
        QoS::AtMostOnce | QoS::AtLeastOnce => last_publish(newest),
    };
    older.iter().any(|message| message.qos == QoS::AtLeastOnce && last_publish(message) > newest_at)
}

/// Whether a client other than the bridge published a retained message to this topic.
fn is_written(broker: &BrokerState, topic: &Topic, bridge: &ClientId) -> bool {
    let retained = broker.retained.get(topic);
    retained.is_some_and(|retained| {
        retained.writers.iter().any(|client| client.as_ref() != Some(bridge))
    })
}

/// Prepares two payloads for display. If their previews would look the same, both are cut so that
/// they begin shortly before their first difference.
fn from_difference(payloads: [Option<&Bytes>; 2]) -> [Option<Bytes>; 2] {
    /// At most this many equal characters stay.
    const CONTEXT: usize = 12;
    let texts = payloads.map(|payload| payload.map(|bytes| str::from_utf8(bytes)));
    let [Some(Ok(left)), Some(Ok(right))] = texts else {
        return payloads.map(Option::<&_>::cloned);
    };
    if payload_summary(left.as_bytes()) != payload_summary(right.as_bytes()) {
        return payloads.map(Option::<&_>::cloned);
    }
    let equal = left.chars().zip(right.chars()).take_while(|(left, right)| left == right).count();
    [left, right].map(|text| {
        let rest = text.chars().skip(equal.saturating_sub(CONTEXT));
        Some(std::iter::once('…').chain(rest).collect::<String>().into())
    })
}

fn describe(topic: &Topic, found: Option<&Bytes>) -> String {
    match found {
        Some(bytes) => format!("{topic} = {}", payload_summary(bytes)),
        None => format!("nothing for {topic}"),
    }
}

/// Finds topics for which a broker does not retain the message that it acknowledged last. Brokers
/// that `durable` accepts must never lose one. The others lose it when they stop, as their settings
/// say.
pub fn stale_retained(
    ledger: &Ledger,
    inspection: &RetainedTopics,
    durable: impl Fn(&Endpoint) -> bool,
) -> Vec<Breach> {
    let mut breaches = Vec::new();
    if !ledger.is_complete() || inspection.is_empty() {
        return breaches;
    }
    let transit = LazyCell::new(|| Transit::of(ledger, true));
    let writes =
        by_topic(ledger.messages().filter(|message| message.retain && !message.topic.is_dollar()));
    for (broker, retained) in inspection.iter().filter(|(broker, _)| !ledger.is_diverged(broker)) {
        let is_durable = durable(broker);
        for (&topic, published) in writes.get(broker).into_iter().flatten() {
            if !retained.contains_key(topic) && may_be_incomplete(ledger, broker, retained) {
                continue;
            }
            let Some(allowed) = allowed_payloads(ledger, broker, topic, published) else {
                continue;
            };
            let found = retained.get(topic).cloned().unwrap_or_default();
            if allowed.contains(&found)
                || published.iter().any(|message| transit.awaits_pubrel(message))
            {
                continue;
            }
            let last = allowed.last().map_or_else(String::new, |payload| payload_summary(payload));
            let found = describe(topic, if found.is_empty() { None } else { Some(&found) });
            let description = format!(
                "`{broker}` retains {found}, although the last message that it acknowledged was \
                 {last}"
            );
            let newest = published.iter().rfind(|message| message.promised);
            let has_ended =
                newest.is_some_and(|message| ledger.has_ended_since(broker, message.first_entry()));
            let forgotten = newest.filter(|message| ledger.is_forgotten_at_cut(message));
            // Its loss is counted already, with a delivery.
            if forgotten.is_some_and(|message| {
                let mut deliveries = message.deliveries.iter();
                deliveries.any(|it| transit.final_status(message, it) == DeliveryStatus::Lost)
            }) {
                continue;
            }
            let (kind, suffix) = if is_durable {
                (BreachKind::Conduct, " [MQTT-3.3.1-5]")
            } else if forgotten.is_some() {
                (BreachKind::Lost, ", because rumqttd forgot that message with its connection")
            } else if has_ended {
                (BreachKind::Lost, ", because it had not saved that message to disk")
            } else {
                (BreachKind::Lost, "")
            };
            let publish = newest.and_then(|message| message.incoming_packets.first());
            let entries = publish.into_iter().cloned().collect();
            breaches.push(Breach { kind, description: description + suffix, entries });
        }
    }
    breaches
}

/// The remembered messages by broker and topic, oldest first.
type ByTopic<'a> = BTreeMap<&'a Endpoint, BTreeMap<&'a Topic, Vec<&'a Message>>>;

fn by_topic<'a>(messages: impl Iterator<Item = &'a Message>) -> ByTopic<'a> {
    let mut all = ByTopic::new();
    for message in messages {
        all.entry(&message.broker).or_default().entry(&message.topic).or_default().push(message);
    }
    all
}

fn messages_on<'a>(
    messages: &'a ByTopic<'a>,
    broker: &Endpoint,
    topic: &Topic,
) -> &'a [&'a Message] {
    messages.get(broker).and_then(|topics| topics.get(topic)).map_or(&[], Vec::as_slice)
}

/// The payloads that a broker may retain for a topic; empty means no message. Returns none if this
/// is not certain: a message may expire, was refused or was erased, or the topic is that of a will.
/// `published` are the retained messages that were published to it.
fn allowed_payloads(
    ledger: &Ledger,
    broker: &Endpoint,
    topic: &Topic,
    published: &[&Message],
) -> Option<Vec<Bytes>> {
    let state = ledger.broker(broker)?;
    let is_will_topic = state.has_will_on(topic);
    let now = ledger.now();
    // Among peers the newest message wins, which need not be the last that came.
    let from_peer = |message: &&Message| {
        state.sessions.get(&message.publisher.client).is_some_and(|session| session.peer)
    };
    if is_will_topic
        || published.iter().any(|message| message.expires_at.is_some() || message.refused.is_some())
        || published.iter().any(from_peer)
    {
        return None;
    }
    // A message replaces all that were acknowledged before it came.
    let settled = published.iter().filter(|message| {
        let is_recent = message.incoming_packets.iter().any(|entry| entry.at + RECENT > now);
        message.promised && !is_recent
    });
    let newest = settled.map(|message| message.first_entry()).max()?;
    if ledger.is_erased_since(broker, newest) {
        return None;
    }
    let candidates = published.iter().filter(|message| {
        let (_, last) = message.accepted_between();
        last.is_none_or(|last| last >= newest)
    });
    Some(candidates.map(|message| message.payload.clone()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_excuses_only_the_difference_that_it_has_caused() {
        let second = Duration::from_secs;
        for (kept, is_excused) in [
            (Kept::Twin(None), true),
            (Kept::Twin(Some(second(10))), true),
            (Kept::Twin(Some(second(3))), false),
            (Kept::Older, true),
            (Kept::Other, false),
        ] {
            assert_eq!(kept.excuse(second(10)).is_some(), is_excused, "{kept:?}");
        }
    }

    #[test]
    fn two_long_payloads_are_shown_where_they_differ() {
        let shown = |texts: [&'static str; 2]| {
            let [left, right] = texts.map(Bytes::from);
            from_difference([Some(&left), Some(&right)])
                .map(|payload| payload_summary(&payload.expect("a payload")))
        };
        assert_eq!(shown(["on", "off"]), ["on", "off"]);
        assert_eq!(
            shown([
                r#"{"Tür": true, "lock": true, "door": "shut"}"#,
                r#"{"Tür": true, "lock": true, "door": "open"}"#
            ]),
            [r#"…e, "door": "shut"}"#, r#"…e, "door": "open"}"#]
        );
    }
}
