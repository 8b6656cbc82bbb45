//! Puts a journey into words. The callouts, the lessons, *Packets*, the console and `trace --paths`
//! all take their texts from here, so that they agree.

use std::time::Duration;

use twinboard_configuration::system::{Broker, NodeName, System};
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::{ClientId, Direction, Filter, QoS};
use twinboard_messaging::text::{capitalized, joined, listed};

use super::{Hop, HopState, InMosquitto, Journey, Loss, Origin, Receiver, Refusal, Visit};
use crate::trace::{Endpoint, names};

/// At most this many receivers are named in one sentence.
const MAX_NAMES: usize = 5;
/// At most this many brokers have a line in a summary. A message in a loop would have no end.
const MAX_VISITS: usize = 8;

pub(crate) const FORGOTTEN: &str = "Its packets are too old: the Lab has discarded them.";
pub(crate) const NEVER_AGAIN: &str = "With QoS 0, this packet is not sent again.";
pub(crate) const CLEAN_SESSION: &str = "The session is clean, so it is not sent again.";
pub(crate) const ONLY_ON_A_NEW_CONNECTION: &str =
    "The sender waits for an answer. MQTT sends the packet again only on a new connection.";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Words {
    /// What follows the message: "queued at the broker".
    pub what: String,
    /// Sentences with the reason, or with what happens next. It may be empty.
    pub why: String,
}

impl Words {
    fn new(what: String, why: impl Into<String>) -> Self {
        Self { what, why: why.into() }
    }
}

/// What a hop in this state means. That is its present state, or its [`Hop::delay`].
pub(crate) fn words(journey: &Journey, hop: &Hop, state: &HopState, system: &System) -> Words {
    words_for(journey, hop, state, &receiver(&hop.to, system), system)
}

/// Like [`words`], but `to` may name several receivers that all have this state.
fn words_for(journey: &Journey, hop: &Hop, state: &HopState, to: &str, system: &System) -> Words {
    let mut words = words_of_state(journey, hop, state, to, system);
    if let Some(cause) = hop.miss.as_ref().filter(|_| *state == hop.state) {
        if !state.is_loss() {
            words.what = format!("lost for {to}");
        }
        words.why = capitalized(&names::unquoted(system, &cause.about(to))) + ".";
    }
    words.why += hop.in_mosquitto.map_or("", InMosquitto::sentence);
    words
}

impl InMosquitto {
    /// It begins with a space, because it follows another sentence.
    pub(crate) fn sentence(self) -> &'static str {
        match self {
            Self::OldSubscription => {
                " Mosquitto would still forward it, because it keeps the subscription of a removed \
                 rule."
            }
            Self::CancelledRule => {
                " The later \"out\" rule cancels the \"in\" rule, but mosquitto would still bring the \
                 retained message each time its bridge connects."
            }
            Self::RetainedAgain => {
                " Only mosquitto brings a message that it has already sent again, as a retained copy."
            }
        }
    }
}

fn words_of_state(
    journey: &Journey,
    hop: &Hop,
    state: &HopState,
    to: &str,
    system: &System,
) -> Words {
    let visit = journey.visit_of(hop);
    let broker = journey.sender_of(hop).map_or_default(|sender| names::broker(system, sender));
    let topic = visit.map_or(&hop.topic, |visit| &visit.topic);
    match state {
        HopState::Delivered => Words::new(format!("delivered to {to}"), ""),
        HopState::InFlight => Words::new(format!("in flight to {to}"), ""),
        HopState::Queued => Words::new(format!("queued at {broker}"), why_queued(hop, to, system)),
        HopState::BeyondQueueLimit => Words::new(
            format!("probably dropped by {broker}"),
            format!("The queue of {to} has reached max_queued_messages."),
        ),
        HopState::Unacknowledged => Words::new(
            format!("not acknowledged by {broker}"),
            "The broker may not have saved it, so its sender is still responsible for it.",
        ),
        HopState::Interrupted => Words::new(
            format!("not delivered to {to}"),
            "The connection ended first. Only a persistent session gets it again.",
        ),
        HopState::Diverged => Words::new(
            format!("not delivered to {to} yet"),
            "The broker's two machines have different states. It is lost if only the one that \
             steps down has it.",
        ),
        HopState::UnknownSubscriptions => Words::new(
            if hop.to == Receiver::Nobody {
                format!("not known to be delivered by {broker}")
            } else {
                format!("not known to be queued for {to}")
            },
            "The broker may have subscriptions from an earlier start, and does not report them.",
        ),
        HopState::Held(cable) => held(cable.as_str(), system),
        HopState::Stalled(cable) => {
            let is_itself_dropped =
                hop.publishes().next_back().is_some_and(|(_, last)| !last.outcome.arrived());
            let what =
                if is_itself_dropped { "dropped" } else { "waiting for a packet that was dropped" };
            let cable = names::cable(system, cable.as_str());
            Words::new(format!("{what} on the cable of {cable}"), ONLY_ON_A_NEW_CONNECTION)
        }
        HopState::Silenced => Words::new(
            format!(
                "{} a cable that is cut silently",
                if hop.delay == Some(HopState::InFlight) { "waiting behind" } else { "sent into" }
            ),
            match hop.qos {
                QoS::AtMostOnce => "With QoS 0, it is lost if the connection ends before a repair.",
                _ => "A persistent session keeps it until it is acknowledged.",
            },
        ),
        HopState::NoRule { direction, local } => Words::new(
            format!("not forwarded by {to}"),
            missing_rule(hop, *direction, local, system),
        ),
        HopState::NoSubscriber => match visit.and_then(|visit| journey.renamed_from(visit)) {
            Some(before) => Words::new(
                format!("renamed, and not delivered by {broker}"),
                format!(
                    "The prefix of a bridge's rule changed {before} to {topic}, and no client \
                     subscribes to that topic."
                ),
            ),
            None => Words::new(
                format!("not delivered by {broker}"),
                format!("No client subscribes to {topic}."),
            ),
        },
        HopState::OtherTopics(filters) => Words::new(
            format!("not sent to {to}"),
            format!(
                "The topic does not match that client's subscription to {}.",
                filters.iter().map(Filter::as_str).collect::<Vec<_>>().join(", ")
            ),
        ),
        HopState::Refused(refusal) => refusal_words(*refusal, &broker),
        HopState::Dropped(DropReason::Away) if hop.may_come_as_retained(visit) => {
            no_session_words(hop, visit, Loss::NoSession { is_clean: true }, to, system)
        }
        HopState::Dropped(reason) => {
            Words::new(format!("dropped by {broker}"), drop_reason(*reason, to))
        }
        HopState::Lost(loss) => loss_words(hop, visit, *loss, to, system),
        HopState::Unknown => Words::new(
            format!("not known to have reached {to}"),
            "The trace has no packet with it, and the broker has not said why.",
        ),
    }
}

/// Says that no rule matches, and which one the config file of the broker `local` needs.
fn missing_rule(hop: &Hop, direction: Direction, local: &Endpoint, system: &System) -> String {
    let mut why = "No rule matches it in this direction.".to_owned();
    if let Some(rule) = &hop.missing_rule {
        let file = conf_file(system, local);
        why += &match &hop.reversed_rule {
            Some(old) => format!(" In {file}, turn \"{old}\" to \"{direction}\"."),
            None => format!(" Add a rule such as \"{rule}\" to {file}."),
        };
        if let Some(cure) = hop.rule_needs {
            why += &format!(" For QoS 2, mosquitto needs \"{cure}\" {}.", cure.place);
        }
    }
    why
}

fn refusal_words(refusal: Refusal, broker: &str) -> Words {
    let (what, why) = match refusal {
        // The publisher gets the usual acknowledgement, unless it speaks MQTT 5.
        Refusal::Reported(DropReason::NotAllowed) => {
            ("dropped", "The ACL does not allow its publisher to write this topic.".to_owned())
        }
        Refusal::Reported(reason) => ("refused", drop_reason(reason, "the client")),
        Refusal::Code(reason) => ("refused", format!("Its reason: {reason}.")),
        Refusal::Outdated => {
            ("ignored", "It retains this message already, or a newer one.".to_owned())
        }
        Refusal::Repeated => {
            ("ignored", "It had received an equal QoS 2 message with this packet id.".to_owned())
        }
    };
    Words::new(format!("{what} by {broker}"), why)
}

pub(crate) fn held(cable: &str, system: &System) -> Words {
    let what = format!("held on the cable of {}", names::cable(system, cable));
    Words::new(what, "It goes on when the held packets are released.")
}

fn find_broker<'a>(system: &'a System, broker: &Endpoint) -> Option<&'a Broker> {
    system.find(&NodeName::new(broker.name()))?.as_broker()
}

fn conf_file<'a>(system: &'a System, broker: &Endpoint) -> &'a str {
    find_broker(system, broker)
        .map(|broker| broker.conf.file_name())
        .filter(|file| !file.is_empty())
        .unwrap_or("its config file")
}

/// The name of a client for the user. A client that is not part of the system has its id in quotes.
fn client(system: &System, id: &ClientId) -> String {
    let name = names::client(system, id.as_str());
    if name == id.as_str() { format!("\"{id}\"") } else { name }
}

fn loss_words(hop: &Hop, visit: Option<&Visit>, loss: Loss, to: &str, system: &System) -> Words {
    let broker = visit.map_or_default(|visit| names::broker(system, &visit.broker));
    match loss {
        Loss::OnCable => Words::new(
            format!(
                "lost on the cable of {}",
                hop.to.cable().map_or(to.to_owned(), |cable| names::cable(system, cable))
            ),
            if hop.qos == QoS::AtMostOnce { NEVER_AGAIN } else { CLEAN_SESSION },
        ),
        Loss::NoSession { .. } | Loss::SessionLost => {
            no_session_words(hop, visit, loss, to, system)
        }
        Loss::SessionEnded => Words::new(
            format!("lost for {to}"),
            "The session ended before the message was delivered.",
        ),
        Loss::QueueGone => Words::new(
            format!("lost at {broker}"),
            format!("It was queued for {to}, but the broker has not kept that session."),
        ),
        Loss::SetAside => Words::new(
            format!("set aside by {broker}"),
            format!("Only the machine that has stepped down had it, so {to} does not get it."),
        ),
        Loss::Owed => Words::new(
            format!("lost at {broker}"),
            format!("The broker has accepted it, and has not delivered it to {to}."),
        ),
    }
}

/// Whether a built-in program discards its session when it connects. A broker may still have one
/// from before an edit.
pub fn starts_clean(system: &System, program: &str) -> bool {
    system.programs().any(|(_, name, it)| {
        name.as_str() == program && it.setup.is_built_in() && it.setup.facts.session.clean_session
    })
}

fn why_queued(hop: &Hop, to: &str, system: &System) -> String {
    if hop.to.cable().is_some_and(|program| starts_clean(system, program)) {
        return format!(
            "{} will connect with a clean session, which discards that queue.",
            capitalized(to)
        );
    }
    let mut why = format!(
        "It is delivered when {to} connects again, because its session there is persistent."
    );
    if hop.qos == QoS::AtMostOnce {
        // A broker may store these, too, but need not. [MQTT-3.1.2-5]
        why += " This broker queues even QoS 0 messages, which MQTT leaves optional.";
    }
    why
}

/// Explains a message for which the broker had no session of the receiver `to`.
fn no_session_words(
    hop: &Hop,
    visit: Option<&Visit>,
    loss: Loss,
    to: &str,
    system: &System,
) -> Words {
    let broker = visit.and_then(|visit| find_broker(system, &visit.broker));
    let can_be_queued = hop.qos > QoS::AtMostOnce
        || broker.is_some_and(|broker| broker.settings.limits.queue_qos0_messages);
    let lacks_subscription = loss == Loss::NoSession { is_clean: false };
    let mut why = if lacks_subscription {
        format!("When it reached the broker, {to} had no subscription there.")
    } else if !can_be_queued {
        drop_reason(DropReason::Away, to)
    } else if loss == Loss::SessionLost {
        format!("The broker queued nothing for {to}, whose session the broker has lost.")
    } else {
        format!("The broker queued nothing for {to}, which was offline and has a clean session.")
    };
    let Some(retained) = visit.filter(|visit| visit.retain) else {
        if lacks_subscription {
            why += " It is not retained.";
        }
        return Words::new(format!("lost for {to}"), why);
    };
    why += " The retained message is sent at the next subscription";
    why += if retained.expires_at().is_some() { ", unless it expires first." } else { "." };
    Words::new(format!("not queued for {to}"), why)
}

/// Why a broker does not send a message to `reader`.
fn drop_reason(reason: DropReason, reader: &str) -> String {
    match reason {
        DropReason::Away => {
            format!("A broker does not queue QoS 0 messages, and {reader} was offline.")
        }
        DropReason::QueueFull => format!("The queue of {reader} is full."),
        DropReason::SlowReader => {
            format!("It has QoS 0, and {reader} is not reading from its connection.")
        }
        DropReason::NotAllowed => format!("The ACL does not allow {reader} to read this topic."),
        DropReason::Expired => format!("It has expired in the queue of {reader}."),
        DropReason::Store => "The disk of the broker is full, or cannot be written.".to_owned(),
        other => format!("The reason: {other}."),
    }
}

pub(crate) fn receiver(to: &Receiver, system: &System) -> String {
    match to {
        Receiver::Broker { broker, .. } => names::broker(system, broker),
        Receiver::Bridge { cable, .. } => names::cable(system, cable.as_str()),
        Receiver::Client { program: Some(program), .. } => names::cable(system, program.as_str()),
        Receiver::Client { id, program: None } => client(system, id),
        Receiver::Nobody => "nobody".to_owned(),
    }
}

/// Names the receivers of a message: "delivered to A and B".
pub(crate) fn delivered(receivers: &[String]) -> String {
    // Without quotes, a name such as "At parent" would read as a part of the sentence.
    let prepositions = ["At ", "In ", "On ", "For ", "From ", "To "];
    let receivers = receivers.iter().map(|name| {
        if prepositions.iter().any(|word| name.starts_with(word)) {
            format!("\"{name}\"")
        } else {
            name.clone()
        }
    });
    let names = if receivers.len() > 3 { listed(receivers, 2) } else { joined(receivers, "and") };
    format!("delivered to {names}")
}

/// Explains why a message has needed the time `took` for the hops of `way`: it came as a retained
/// message, was queued, or was sent again. Returns `None` if no hop shows a reason.
pub(crate) fn delay(
    journey: &Journey,
    way: &[&Hop],
    took: Duration,
    system: &System,
) -> Option<String> {
    let seconds = took.as_secs_f64();
    for hop in way {
        let was_lost = hop.publishes().next().is_some_and(|(_, first)| !first.outcome.arrived());
        // A packet with QoS 0 is never resent, so a second one is the retained message.
        if hop.is_retained || (was_lost && hop.qos == QoS::AtMostOnce) {
            let mut text = format!(
                "The retained message has brought the state after {seconds:.0} s, on the next \
                 connection."
            );
            if let Some(queued) = way.iter().find(|other| other.delay == Some(HopState::Queued)) {
                text +=
                    &format!(" On its way, it was queued for {}.", receiver(&queued.to, system));
            }
            return Some(text);
        }
        if hop.delay == Some(HopState::Queued) && journey.visit_of(hop).is_some() {
            // The time is that of the whole way, so all its queues are named.
            let queued = way.iter().filter(|hop| hop.delay == Some(HopState::Queued));
            let visits = queued.filter_map(|hop| journey.visit_of(hop));
            let brokers = joined(visits.map(|visit| names::broker(system, &visit.broker)), "and");
            return Some(format!("It was queued at {brokers} for {seconds:.0} s."));
        }
        if was_lost {
            return Some(format!("It was sent again, and arrived after {seconds:.0} s."));
        }
    }
    None
}

/// What a broker does because of the retain flag, such as "retains it"; `None` without that flag.
pub(crate) fn retains(journey: &Journey, visit: &Visit) -> Option<&'static str> {
    if !visit.retain {
        return None;
    }
    Some(if journey.payload.is_empty() { "deletes its retained message" } else { "retains it" })
}

/// "the broker publishes the will message of Anna"; none if it is not a will message.
pub(crate) fn will(journey: &Journey, system: &System) -> Option<Words> {
    let Origin::Will(owner) = &journey.origin else { return None };
    let of = owner.as_ref().map_or("a client".to_owned(), |id| client(system, id));
    Some(Words::new(
        format!("the broker publishes the will message of {of}"),
        "Its connection has ended without DISCONNECT.",
    ))
}

/// The whole journey in a few sentences for each broker.
pub fn summary(journey: &Journey, system: &System) -> Vec<String> {
    let stopped_before_broker =
        journey.hops.iter().filter(|hop| hop.visit.is_none() && hop.state != HopState::Delivered);
    let mut lines: Vec<_> = stopped_before_broker
        .map(|hop| sentences(&words(journey, hop, &hop.state, system)))
        .collect();
    for (index, visit) in journey.visits.iter().enumerate().take(MAX_VISITS) {
        let is_refused =
            journey.hops_from(index).any(|hop| matches!(hop.state, HopState::Refused(_)));
        let mut line = Vec::new();
        if !is_refused {
            line.push(arrival(journey, visit, system));
        }
        line.extend(outcomes(journey, index, system));
        lines.push(line.join(" "));
    }
    if !journey.is_complete {
        lines.push(FORGOTTEN.to_owned());
    }
    lines
}

/// How the message came to a broker: "A bridge took it as b/x to Board 2's broker, which retains
/// it."
fn arrival(journey: &Journey, visit: &Visit, system: &System) -> String {
    let broker = names::broker(system, &visit.broker);
    let before = visit.hop.and_then(|hop| journey.visit_of(&journey.hops[hop]));
    let came = match (before, &journey.origin) {
        (Some(before), _) if before.topic == visit.topic => format!("A bridge took it to {broker}"),
        (Some(_), _) => format!("A bridge took it as {} to {broker}", visit.topic),
        (None, Origin::Client(_)) if !visit.is_accepted => return format!("Sent to {broker}."),
        (None, Origin::Client(_)) => format!("Accepted by {broker}"),
        (None, Origin::Will(_)) => format!("Published as a will message by {broker}"),
        (None, Origin::Restored) => return format!("Restored from its disk by {broker}."),
        (None, Origin::Broker) => return format!("Its way to {broker} is not known."),
    };
    let retains = retains(journey, visit).map(|what| format!(", which {what}"));
    format!("{came}{}.", retains.unwrap_or_default())
}

/// The sentences about the receivers at one broker. Those with the same state share one.
fn outcomes(journey: &Journey, visit: usize, system: &System) -> Vec<String> {
    let mut groups: Vec<(&Hop, Vec<String>)> = Vec::new();
    let is_worth_telling = |hop: &&Hop| match (&hop.to, &hop.state) {
        (Receiver::Bridge { .. }, HopState::Delivered) | (_, HopState::OtherTopics(_)) => false,
        // Where a message has crossed a bridge, nobody expects it to cross all others.
        (_, HopState::NoRule { .. }) => journey.visits.len() == 1,
        _ => true,
    };
    for hop in journey.hops_from(visit).filter(is_worth_telling) {
        // The sentence about a queue or a session has its verb in the singular.
        let is_like = |other: &Hop| match (&other.state, &hop.state) {
            (HopState::NoRule { .. }, HopState::NoRule { .. }) => true,
            (HopState::Delivered | HopState::InFlight | HopState::Unknown, state) => {
                other.state == *state
            }
            _ => false,
        };
        let name = receiver(&hop.to, system);
        match groups.iter_mut().find(|(other, _)| is_like(other)) {
            Some((_, receivers)) if receivers.contains(&name) => {}
            Some((_, receivers)) => receivers.push(name),
            None => groups.push((hop, vec![name])),
        }
    }
    groups.sort_by_key(|(hop, _)| hop.state != HopState::Delivered);
    let more = groups.len().saturating_sub(MAX_NAMES);
    let mut texts: Vec<_> = groups
        .into_iter()
        .take(MAX_NAMES)
        .map(|(hop, receivers)| {
            sentences(&words_for(journey, hop, &hop.state, &listed(receivers, MAX_NAMES), system))
        })
        .collect();
    if more > 0 {
        texts.push(format!("{more} more receivers are not listed."));
    }
    texts
}

fn sentences(Words { what, why }: &Words) -> String {
    format!("{}. {why}", capitalized(what)).trim_end().to_owned()
}

/// "Card 1 monitor to Board 1, Board 1 to Board 2 after 3.1 ms": the hops that have arrived, in
/// that order.
pub fn route<'a>(hops: impl IntoIterator<Item = &'a Hop>, system: &System) -> String {
    let mut arrivals: Vec<_> = hops.into_iter().filter_map(Hop::arrival).collect();
    arrivals.sort_by_key(|(entry, _)| entry.number);
    let start = arrivals.first().map_or(Duration::ZERO, |(entry, _)| entry.at);
    let steps = arrivals.iter().map(|(entry, packet)| {
        let after = entry.at.saturating_sub(start).as_secs_f64() * 1_000.0;
        let after = if entry.at > start { format!(" after {after:.1} ms") } else { String::new() };
        format!(
            "{} to {}{after}",
            names::endpoint(system, packet.sender()),
            names::endpoint(system, packet.receiver())
        )
    });
    steps.collect::<Vec<_>>().join(", ")
}

/// The state in a few words, for a list that names the receiver already.
pub(crate) fn label(state: &HopState) -> String {
    match state {
        HopState::Delivered => "delivered".to_owned(),
        HopState::InFlight => "in flight".to_owned(),
        HopState::Queued => "queued".to_owned(),
        HopState::BeyondQueueLimit => "probably dropped: the queue is full".to_owned(),
        HopState::Interrupted => "not delivered: the connection ended first".to_owned(),
        HopState::Unacknowledged => {
            "perhaps not saved: the broker has not acknowledged it".to_owned()
        }
        HopState::Diverged => {
            "not delivered yet: the broker's machines have different states".to_owned()
        }
        HopState::UnknownSubscriptions => {
            "no subscription is known, but there may be one from before this trace".to_owned()
        }
        HopState::Refused(Refusal::Repeated) => {
            "ignored: the broker had received it already".to_owned()
        }
        HopState::Lost(Loss::SessionLost) => {
            "not queued: the broker has lost the session".to_owned()
        }
        HopState::Lost(Loss::SetAside) => "set aside by the machine that stepped down".to_owned(),
        HopState::Held(cable) => format!("held on the cable `{cable}`"),
        HopState::Stalled(cable) => {
            format!("stalled, because the cable `{cable}` has dropped a packet")
        }
        HopState::Silenced => "sent into a cable that is cut silently".to_owned(),
        HopState::NoRule { .. } => "no rule matches".to_owned(),
        HopState::NoSubscriber => "no session was subscribed to it".to_owned(),
        HopState::OtherTopics(_) => "not subscribed".to_owned(),
        HopState::Refused(Refusal::Reported(reason)) => format!("refused: {reason}"),
        HopState::Refused(Refusal::Code(reason)) => format!("refused: {reason}"),
        HopState::Refused(Refusal::Outdated) => {
            "ignored: it is not newer than the one there".to_owned()
        }
        HopState::Dropped(DropReason::Away) => "lost: QoS 0 messages are not queued".to_owned(),
        HopState::Dropped(reason) => format!("dropped: {reason}"),
        HopState::Lost(Loss::OnCable) => "lost on the way".to_owned(),
        HopState::Lost(Loss::NoSession { .. }) => {
            "lost: it was offline, without a session".to_owned()
        }
        HopState::Lost(Loss::SessionEnded) => "not delivered: the session ended first".to_owned(),
        HopState::Lost(Loss::QueueGone) => "lost with its queue".to_owned(),
        HopState::Lost(Loss::Owed) => "lost, although the broker owed it".to_owned(),
        HopState::Unknown => "not known".to_owned(),
    }
}
