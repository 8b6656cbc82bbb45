//! One scene of a story: a step, a message on its way, or the place where a message waits or ends.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;

use crate::cable::Direction;
use crate::mqtt::{ClientId, Topic};
use crate::program::count::CountMessage;
use crate::system::{CableName, System};
use crate::trace::payload_preview;
use crate::verdict::journey::text::{self, Words};
use crate::verdict::journey::{Hop, HopState, Journey, JourneyKey, Loss};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    /// A packet on a cable, with the names of its sender and its receiver.
    Way(CableName, Direction, [String; 2]),
    /// A node or a cable; empty for the whole system.
    At(String),
}

impl Place {
    /// The id of the node or the cable.
    pub(crate) fn id(&self) -> &str {
        match self {
            Self::Way(cable, ..) => cable.as_str(),
            Self::At(name) => name,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Step,
    Normal,
    /// A message has reached a program.
    Delivered,
    Waits,
    /// A message goes no further, because no subscription and no rule asks for it.
    Ends,
    Lost,
}

/// Why a message has not gone on. The names are those of programs and bridges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Stop {
    /// It is in a session.
    Queued(String),
    /// This program or bridge does not get it.
    Missed(String),
    /// Nobody gets it from this broker.
    Here,
}

/// What a scene is about, if a short story can do without it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// A connection begins or ends in the usual way.
    Connection,
    /// An acknowledgement passes in the usual way.
    Handshake,
    Retained,
}

/// What a scene says, apart from its message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Caption {
    pub place: Place,
    pub tone: Tone,
    /// What follows the message, or all of the text.
    pub words: String,
    /// The reason, or what happens next; may be empty.
    pub why: String,
    pub(super) stop: Option<Stop>,
    pub(super) detail: Option<Detail>,
}

impl Caption {
    pub(super) fn new(place: Place, tone: Tone, words: impl Into<String>) -> Self {
        Self { place, tone, words: words.into(), why: String::new(), stop: None, detail: None }
    }

    pub(super) fn at(id: impl Display, tone: Tone, words: impl Into<String>) -> Self {
        Self::new(Place::At(id.to_string()), tone, words)
    }

    /// A hop that has no packet to show, in one of its states.
    pub(super) fn of_hop(journey: &Journey, hop: &Hop, state: &HopState, system: &System) -> Self {
        let (broker, cable) =
            (journey.visit_of(hop).map(|visit| visit.broker.name()), hop.to.cable());
        let place = match state {
            HopState::Held(cable) | HopState::Stalled(cable) => Some(cable.as_str()),
            HopState::NoRule { .. }
            | HopState::Silenced
            | HopState::Lost(Loss::OnCable | Loss::NoSession { .. }) => cable.or(broker),
            _ => broker.or(cable),
        };
        let is_retained = journey.visit_of(hop).is_some_and(|visit| visit.retain);
        let tone = match state {
            HopState::Lost(Loss::NoSession { .. }) if is_retained => Tone::Waits,
            HopState::Stalled(_) | HopState::Silenced => Tone::Lost,
            state if state.is_loss() => Tone::Lost,
            state if state.is_unwanted() => Tone::Ends,
            _ => Tone::Waits,
        };
        let name = cable.or(hop.to.session().map(ClientId::as_str)).map(str::to_owned);
        let stop = name.map_or(
            Stop::Here,
            if *state == HopState::Queued { Stop::Queued } else { Stop::Missed },
        );
        let Words { what, why } = text::words(journey, hop, state, system);
        Self::at(place.unwrap_or_default(), tone, format!(": {what}")).because(why).stops(stop)
    }

    pub(super) fn because(self, why: impl Into<String>) -> Self {
        Self { why: why.into(), ..self }
    }

    pub(super) fn detail(self, detail: Option<Detail>) -> Self {
        Self { detail, ..self }
    }

    pub(super) fn stops(self, stop: Stop) -> Self {
        Self { stop: Some(stop), ..self }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Scene {
    /// When it happens to the first and to the last message of its burst.
    pub at: Duration,
    pub until: Duration,
    pub caption: Caption,
    pub(super) message: Option<Told>,
    /// The payloads of the burst, or an empty text for each time.
    pub(super) payloads: Vec<String>,
    /// The messages with these payloads.
    pub(super) journeys: Vec<JourneyKey>,
}

/// A message, as far as all of its burst are equal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Told {
    Text(Topic, Bytes),
    Numbers(Topic, Burst),
}

/// The run of a counter, and the index of the step that has published some of its numbers.
pub(super) type Burst = (String, Option<usize>);

impl Scene {
    /// `door "open"`; empty if it is about no message.
    pub(crate) fn subject(&self) -> String {
        let (count, first) = (self.payloads.len(), &self.payloads[0]);
        let last = &self.payloads[count - 1];
        match &self.message {
            None => String::new(),
            Some(Told::Text(topic, payload)) => subject(topic, payload),
            Some(Told::Numbers(topic, _)) if first == last => format!("Number {first} on {topic}"),
            Some(Told::Numbers(topic, _)) => {
                format!("{count} numbers ({first} to {last}) on {topic}")
            }
        }
    }

    /// What follows the subject: `, QoS 2 (3 times)`.
    pub(crate) fn predicate(&self) -> String {
        let (count, words) = (self.payloads.len(), &self.caption.words);
        let is_repeated = count > 1 && self.payloads[0] == self.payloads[count - 1];
        if is_repeated { format!("{words} ({count} times)") } else { words.clone() }
    }

    /// Equal scenes of two runs have the same one.
    pub(super) fn identity(&self) -> (&Place, String) {
        (&self.caption.place, self.subject() + &self.predicate())
    }

    pub(crate) fn is_packet(&self) -> bool {
        matches!(self.caption.place, Place::Way(..))
    }

    /// Whether it is a message that has passed a cable.
    pub(super) fn has_arrived(&self) -> bool {
        self.is_packet() && self.message.is_some() && self.caption.tone != Tone::Lost
    }

    pub(super) fn topic(&self) -> Option<&Topic> {
        self.message.as_ref().map(|(Told::Text(topic, _) | Told::Numbers(topic, _))| topic)
    }

    /// Whether both are about the same message or burst, under any topic.
    pub(super) fn shares_message(&self, other: &Self) -> bool {
        match (&self.message, &other.message) {
            (Some(Told::Numbers(_, own)), Some(Told::Numbers(_, burst))) => own == burst,
            _ => self.is_about(other),
        }
    }

    /// The names of the sender and the receiver, if it is a packet.
    pub(crate) fn ends(&self) -> Option<&[String; 2]> {
        match &self.caption.place {
            Place::Way(.., ends) => Some(ends),
            Place::At(_) => None,
        }
    }

    /// Whether it is about the first message of another scene, under any topic.
    pub(super) fn is_about(&self, other: &Self) -> bool {
        other.journeys.first().is_some_and(|first| self.journeys.contains(first))
    }
}

/// `door "open"`, or "Number 3 on count".
pub(super) fn subject(topic: &Topic, payload: &[u8]) -> String {
    match (CountMessage::parse(payload), payload_text(payload)) {
        (Ok(_), number) => format!("Number {number} on {topic}"),
        (_, text) if payload.is_empty() => format!("{topic} {text}"),
        (_, text) => format!("{topic} \"{text}\""),
    }
}

/// A payload in a few words. Of a counter, that is the number, and of sensors, those that are not OK: "sensor 2 KO".
pub(crate) fn payload_text(payload: &[u8]) -> String {
    match CountMessage::parse(payload) {
        Ok(message) => message.n.to_string(),
        Err(_) => states_text(payload).unwrap_or_else(|| payload_preview(payload)),
    }
}

/// The states of sensors, which differ only after the first characters: "sensors 2, 3 KO".
fn states_text(payload: &[u8]) -> Option<String> {
    let states: BTreeMap<String, Option<bool>> =
        serde_json::from_slice(payload).ok().filter(|_| payload.starts_with(b"{\"sensor_"))?;
    let parts = [(Some(false), "KO"), (None, "unknown")].into_iter().filter_map(|(state, word)| {
        let keys: Vec<_> = states
            .iter()
            .filter(|(_, own)| **own == state)
            .map(|(key, _)| key.trim_start_matches("sensor_"))
            .collect();
        let noun = if keys.len() == 1 { "sensor" } else { "sensors" };
        (!keys.is_empty()).then(|| format!("{noun} {} {word}", keys.join(", ")))
    });
    Some(parts.reduce(|one, other| format!("{one}; {other}")).unwrap_or("all OK".to_owned()))
}
