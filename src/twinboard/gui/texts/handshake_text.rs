//! Puts the steps and the outcome of a [`Handshake`] into words.

use std::collections::BTreeMap;

use twinboard_configuration::system::System;
use twinboard_execution::run::story::payload_text;
use twinboard_execution::trace::PacketEvent;
use twinboard_execution::verdict::account::{HopCause, Reason, SubscriberName, Via, Wait};
use twinboard_execution::verdict::journey::text::starts_clean;
use twinboard_execution::verdict::journey::{HopState, Loss};
use twinboard_execution::world::reading::handshake::{
    Explanation, Handshake, Occasion, Passage, ReceiverAction, Step, Summary,
};
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::{Packet, PacketKind, QoS};
use twinboard_messaging::text::{capitalized, joined, listed, shortened, visible};

use super::event_text::Level;
use super::names;

/// This many subscribers with the same outcome are named.
const MAX_NAMES: usize = 2;
const MAX_TOPIC_CHARS: usize = 40;
const MAX_STATE_CHARS: usize = 20;

/// What stands beside an arrow.
#[derive(Debug, Default)]
pub(crate) struct Note {
    pub text: String,
    /// The last words, which are highlighted: what becomes of the message.
    pub highlight: Option<(&'static str, Level)>,
}

impl Note {
    fn plain(text: impl Into<String>) -> Self {
        Self { text: text.into(), highlight: None }
    }

    fn with(text: impl Into<String>, highlight: &'static str, level: Level) -> Self {
        Self { text: text.into(), highlight: Some((highlight, level)) }
    }
}

/// The names of a packet's sender and receiver.
pub(crate) fn ends(system: &System, packet: &PacketEvent) -> [String; 2] {
    [packet.sender(), packet.receiver()].map(|end| visible(names::endpoint(system, end)))
}

pub(crate) fn topic(packet: &PacketEvent) -> String {
    visible(shortened(packet.topic().map_or("", |topic| topic.as_str()), MAX_TOPIC_CHARS))
}

/// "sensors/card1: sensor 2 KO".
pub(crate) fn message(packet: &PacketEvent) -> String {
    let payload = packet.publish().map(|publish| payload_text(&publish.payload));
    format!("{}: {}", topic(packet), visible(payload.unwrap_or_default()))
}

/// "Sensor 2 → KO"; `None` unless the change of a sensor has caused the message.
pub(crate) fn change(handshake: &Handshake) -> Option<String> {
    let Some(Occasion::Change(sensor, state)) = &handshake.occasion else { return None };
    let state = shortened(state, MAX_STATE_CHARS);
    Some(visible(format!("{} → {state}", sensor.label())))
}

/// The text on an arrow, in ever fewer words.
pub(crate) fn arrow(handshake: &Handshake, step: &Step) -> [String; 2] {
    let name = format!("{} {}", handshake.number_of(step.kind), step.kind);
    let again = if step.is_resend { " again" } else { "" };
    let id = match step.id {
        Some(id) if step.kind == PacketKind::PUBLISH => format!(", id {id}"),
        _ => String::new(),
    };
    match step.passage {
        Passage::Broken => [format!("{name}: connection broke"), format!("{name} lost")],
        Passage::Dropped => [format!("{name}: dropped"), format!("{name} lost")],
        _ if step.error.is_some() => [format!("{name} with an error"), name],
        _ => [format!("{name}{again}{id}"), name],
    }
}

fn id_text(step: &Step) -> String {
    step.id.map_or_default(|id| format!("id {id}"))
}

/// What stands beside a step, at the sender and at the receiver. Nothing does before its packet has
/// left the cable, so that a class can guess first.
pub(crate) fn notes(told: &Explanation, step: &Step) -> [Note; 2] {
    if matches!(step.passage, Passage::Held(_) | Passage::ToCome) {
        return Default::default();
    }
    [sender_note(step), receiver_note(step, told.summary == Summary::Refused)]
}

/// What the sender of the message must remember after a step.
fn sender_note(step: &Step) -> Note {
    let id = id_text(step);
    let is_lost = step.passage.is_lost();
    Note::plain(match step.kind {
        PacketKind::PUBLISH if step.id.is_none() => "keeps nothing for a resend".to_owned(),
        PacketKind::PUBLISH if step.is_resend => "has no answer, so it resends".to_owned(),
        PacketKind::PUBLISH => "keeps the message for a resend".to_owned(),
        PacketKind::PUBREL if step.is_resend => "resends only the PUBREL".to_owned(),
        PacketKind::PUBREL => "will never resend the message".to_owned(),
        PacketKind::PUBCOMP if is_lost => format!("must still keep {id}"),
        PacketKind::PUBCOMP => format!("may use {id} for a new message"),
        _ if is_lost => "does not know that it has arrived".to_owned(),
        _ if step.error.is_some() => format!("gives up the message and {id}"),
        PacketKind::PUBREC => format!("needs only {id} from now on"),
        _ => format!("forgets the message and {id}"),
    })
}

/// What the receiver of the message does at a step.
fn receiver_note(step: &Step, is_refused: bool) -> Note {
    use ReceiverAction as A;
    let id = id_text(step);
    let Some(action) = step.action else {
        return Note::plain(match (step.kind, step.error) {
            (PacketKind::PUBLISH, _) => "does not get this packet".to_owned(),
            _ if step.passage.is_lost() => String::new(),
            (_, Some(error)) => format!("answers \"{error}\""),
            (PacketKind::PUBREC | PacketKind::PUBACK, None) if is_refused => {
                "acknowledges it all the same".to_owned()
            }
            (PacketKind::PUBREC, None) => format!("must keep {id} until the PUBREL"),
            _ => String::new(),
        });
    };
    match action {
        A::Delivers => Note::with("remembers no id, and ", "delivers it", Level::Good),
        A::DeliversAgain => Note::with("takes it for new, and ", "delivers it again", Level::Warn),
        A::NotesIdAndDelivers => {
            Note::with(format!("notes {id}, and "), "delivers it", Level::Good)
        }
        A::NotesId => Note::plain(format!("notes {id}; may deliver now or at PUBREL")),
        A::Stores => Note::plain(format!("stores the message under {id}")),
        A::StoresWithConnection => Note::plain("stores it, but only for this connection"),
        A::SkipsDelivery => {
            Note::with(format!("knows {id}, and "), "does not deliver it again", Level::Good)
        }
        A::KeepsOneCopy => {
            Note::with(format!("knows {id}, and "), "keeps only one copy", Level::Good)
        }
        A::DeliversUnderNewId => {
            Note::with(format!("does not know {id}, and "), "delivers it again", Level::Warn)
        }
        A::StoresUnderNewId => Note::plain(format!("does not know {id}, and stores it again")),
        A::ForgetsId => Note::plain(format!("forgets {id}: no resend can come")),
        A::DeliversAndForgetsId => {
            Note::with(format!("forgets {id}, and "), "delivers it", Level::Good)
        }
        A::HasFinished => Note::plain("has nothing left to do but answer"),
        A::HasLostMessage => Note::with("", "no longer has the message", Level::Bad),
        A::DependsOnRestart => Note::plain(format!("knows {id} only if it had saved it")),
        A::Refuses => Note::with("", "refuses the message", Level::Bad),
    }
}

/// What a packet says to its receiver, in one sentence.
pub(crate) fn meaning(system: &System, packet: &PacketEvent, kind: PacketKind) -> String {
    let [from, to] = ends(system, packet);
    if let Some(Packet::PubAck(ack) | Packet::PubRec(ack)) = packet.packet()
        && ack.reason.is_error()
    {
        return format!("{from} says that it refuses the message: {}.", ack.reason);
    }
    match kind {
        PacketKind::PUBLISH => format!("{from} sends the message to {to}."),
        PacketKind::PUBACK => {
            format!("{from} says that it has the message, so {to} may forget it.")
        }
        PacketKind::PUBREC => format!("{from} says that it has the message, and has noted its id."),
        PacketKind::PUBREL => format!("{from} says that it will not send the message again."),
        PacketKind::PUBCOMP => format!("{from} says that it has forgotten the id."),
        _ => format!("From {from} to {to}."),
    }
}

fn times(count: u64) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        _ => format!("{count} times"),
    }
}

/// How often the subscribers got the message, and how good that is. The text may be empty.
pub(crate) fn outcome(
    system: &System,
    handshake: &Handshake,
    told: &Explanation,
) -> (String, Level) {
    let actions = || told.steps.iter().filter_map(|step| step.action);
    let deliveries = actions().filter(|action| action.delivers()).count() as u64;
    let may_deliver = deliveries > 0
        || handshake.is_open() && told.summary != Summary::Refused
        || actions()
            .any(|it| matches!(it, ReceiverAction::NotesId | ReceiverAction::DependsOnRestart));
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, receipts) in &told.receipts {
        let is_missed = told.missed_by.contains(&receipts.subscriber);
        groups.entry(((receipts.live, receipts.retained), is_missed)).or_default().push(name);
    }
    let mut sentences = Vec::new();
    for ((counts, is_missed), group) in &groups {
        let has = if group.len() == 1 { "has" } else { "have" };
        let got = match *counts {
            (0, 0) if may_deliver && !is_missed => format!("{has} not got it so far"),
            (0, 0) => "did not get it".to_owned(),
            (0, copies) => format!("got it only as a retained copy, {}", times(copies)),
            (live, 0) if live < deliveries && handshake.is_open() => {
                format!("got it {}, and another copy is on its way", times(live))
            }
            (live, 0) => format!("got it {}", times(live)),
            (live, copies) => {
                format!("got it {}, and a retained copy {}", times(live), times(copies))
            }
        };
        let who =
            if group.len() > MAX_NAMES { listed(group, MAX_NAMES) } else { joined(group, "and") };
        let sentence = capitalized(&format!("{who} {got}."));
        sentences.push(visible(names::unquoted(system, &sentence)));
    }
    let is_missing = groups.keys().any(|(counts, _)| *counts == (0, 0));
    let is_missed = groups.contains_key(&((0, 0), true));
    let level = if is_missed || is_missing && !may_deliver {
        Level::Bad
    } else if groups.keys().any(|((live, retained), _)| *live > 1 || *live == 0 && *retained > 0) {
        Level::Warn
    } else if is_missing || groups.is_empty() || handshake.is_open() {
        Level::Normal
    } else {
        Level::Good
    };
    (sentences.join(" "), level)
}

/// Why subscribers lack a message that their broker has. A miss with one cause for all is told once.
fn later_causes(system: &System, causes: &[(SubscriberName, HopCause)]) -> Vec<String> {
    if let [(_, first), others @ ..] = causes
        && !others.is_empty()
        && matches!(first.reason, Reason::Miss(_))
        && others.iter().all(|(_, cause)| cause == first)
    {
        return vec![first.about("each of them")];
    }
    let named = causes.iter().take(MAX_NAMES);
    named.map(|(name, cause)| later_cause(system, name, cause)).collect()
}

/// Why a subscriber lacks a message that its broker has.
fn later_cause(system: &System, name: &SubscriberName, cause: &HopCause) -> String {
    let words = cause.about(&name.to_string());
    if cause.reason != Reason::Wait(Wait::Queued) || cause.via != Via::Subscriber {
        return words;
    }
    match name {
        SubscriberName::Program(program) if starts_clean(system, program.as_str()) => {
            format!("{words}, but its new clean session will discard that queue")
        }
        _ => format!("{words}, because {name} is not connected"),
    }
}

/// Why a subscriber has got only the retained copy of a message that its broker had.
fn why_only_retained(system: &System, name: &SubscriberName, loss: Option<&HopState>) -> String {
    let is_clean = matches!(name, SubscriberName::Program(it) if starts_clean(system, it.as_str()));
    match loss {
        None if is_clean => format!("{name} was disconnected and had a clean session"),
        None => format!("{name} had no persistent session with a subscription there"),
        Some(HopState::Lost(Loss::SessionEnded)) => {
            format!("the queue of {name} was discarded with its session")
        }
        Some(HopState::Dropped(DropReason::QueueFull) | HopState::BeyondQueueLimit) => {
            format!("the queue of {name} was full")
        }
        Some(HopState::Dropped(DropReason::Away)) => {
            format!("{name} was disconnected, and QoS 0 is not queued")
        }
        _ => format!("{name} did not get it at that time"),
    }
}

/// Why the handshake delivers its message so often.
pub(crate) fn reason(system: &System, handshake: &Handshake, told: &Explanation) -> String {
    let [sender, receiver] = ends(system, &handshake.first);
    let qos = handshake.publish.qos;
    if !told.later_causes.is_empty() {
        let causes = later_causes(system, &told.later_causes);
        let text = format!("It has reached {receiver}. After that: {}.", causes.join("; "));
        return visible(names::unquoted(system, &text));
    }
    let reason = match told.summary {
        Summary::Undisturbed if handshake.is_retained_copy() => format!(
            "{sender} retains the message, and sends a copy for a new connection or subscription. No QoS forbids that."
        ),
        Summary::Undisturbed if let Some((name, loss)) = told.served_later.first() => {
            let why = why_only_retained(system, name, loss.as_ref());
            let why = visible(names::unquoted(system, &why));
            format!("It has reached {receiver}, but {why}. The next subscription has brought the retained message.")
        }
        Summary::Undisturbed => purpose(qos).to_owned(),
        Summary::Interrupted => {
            "A packet was lost. Only a new connection with the same session can finish the handshake."
                .to_owned()
        }
        Summary::NewId if told.steps.iter().any(|step| step.action == Some(ReceiverAction::StoresUnderNewId)) => format!(
            "{sender} resends under a new packet id, so {receiver} stores a second copy. A copy is delivered only at its own PUBREL."
        ),
        Summary::NewId => format!(
            "{sender} resends under a new packet id, which MQTT forbids, so {receiver} takes it for a new message."
        ),
        Summary::NeverResent => {
            format!("QoS 0 has no acknowledgement, so {sender} never resends a lost PUBLISH.")
        }
        Summary::PublishResent => format!(
            "{sender} resends an unanswered PUBLISH, and {receiver} has nothing of the earlier one."
        ),
        Summary::ResendRecognized => {
            format!(
                "{receiver} keeps the id until the PUBREL, and so recognizes the resent PUBLISH."
            )
        }
        Summary::ResendNotRecognized if qos == QoS::ExactlyOnce => {
            format!(
                "{receiver} has lost the id with the session, and takes the resend for a new message."
            )
        }
        Summary::ResendNotRecognized => format!(
            "Without a PUBACK, {sender} must resend. With QoS 1, {receiver} cannot tell that from a new message."
        ),
        Summary::PubrelResent => {
            format!("After the PUBREC, {sender} resends only the PUBREL, which carries no message.")
        }
        Summary::LostByReceiver => format!(
            "{receiver} has lost the message that it had acknowledged, and {sender} resends only the PUBREL."
        ),
        Summary::EndedByRelay => format!(
            "{receiver} runs rumqttd, which forgets a handshake with its connection, so it is not resumed."
        ),
        Summary::SessionLost => {
            "The next connection has a new session, so the handshake is not resumed.".to_owned()
        }
        Summary::ReceiverRestarted => {
            format!("Through a restart, QoS 2 holds only if {receiver} has saved its session.")
        }
        Summary::Refused => format!("{receiver} has not accepted the message."),
    };
    let has_extra_copy = told.receipts.iter().any(|(_, it)| it.live > 0 && it.retained > 0);
    if told.is_copy_pending {
        reason + " A retained copy of it is on its way."
    } else if has_extra_copy && !handshake.is_retained_copy() {
        reason + " The retained copy came because the bridge has reconnected. No QoS forbids that."
    } else {
        reason
    }
}

/// What the packets of a QoS are for.
fn purpose(qos: QoS) -> &'static str {
    match qos {
        QoS::AtMostOnce => "QoS 0 has one packet. Nobody notices if it is lost.",
        QoS::AtLeastOnce => {
            "The PUBLISH is resent after each break, until a PUBACK arrives. So it may arrive twice."
        }
        QoS::ExactlyOnce => {
            "Packets 1 and 2 hand the message over, with an id that reveals a resend. \
             Packets 3 and 4 let both sides forget that id."
        }
    }
}
