//! A [`Scene`] is one moment of a run that the window shows on the map, with a caption: a step of
//! the script, a packet on a cable, or the place where a message waits or ends.
//!
//! Messages that fare alike share one scene. The numbers that one step makes a counter publish are
//! a *burst*: "10 numbers (1 to 10) on count".

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::{CableName, System};
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{ClientId, Topic};
use twinboard_messaging::program::count::CountMessage;

use crate::trace::{Endpoint, payload_summary};
use crate::verdict::journey::text::{self, Words};
use crate::verdict::journey::{Hop, HopState, Journey, JourneyKey, Loss};

/// Where on the map a scene is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// A packet on a cable, with the names of its sender and its receiver.
    Way(CableName, Direction, [String; 2]),
    /// A node or a cable; empty for the whole system.
    At(String),
}

impl Place {
    /// The id of the node or the cable.
    pub fn id(&self) -> &str {
        match self {
            Self::Way(cable, ..) => cable.as_str(),
            Self::At(name) => name,
        }
    }
}

/// The kind of news that a scene brings, which decides how it is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    Step,
    /// Ordinary traffic, such as a packet to a broker.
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
    /// It is queued in the session of this program or bridge.
    Queued(String),
    /// This program or bridge does not get it.
    Missed(String),
    /// The broker does not let a program or bridge connect.
    Refused,
    /// Nobody gets it from this broker.
    Here,
}

/// A kind of routine scene, which a short story can leave out.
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
pub struct Caption {
    pub place: Place,
    pub tone: Tone,
    /// The text that follows the topic and the payload, or the whole text if there is no message.
    pub words: String,
    /// The reason, or what happens next; may be empty.
    pub why: String,
    /// Whether a switch of a program or a broker explains the loss.
    pub is_of_switch: bool,
    /// What `why` says about mosquitto, if anything.
    pub(crate) about_mosquitto: Option<super::AboutMosquitto>,
    pub(super) stop: Option<Stop>,
    pub(super) detail: Option<Detail>,
    /// Whether a program receives a message that it has received before.
    pub(super) is_duplicate: bool,
    /// Whether a program gets a message that its broker has retained or queued.
    pub is_restore: bool,
}

impl Caption {
    pub(super) fn new(place: Place, tone: Tone, words: impl Into<String>) -> Self {
        Self {
            place,
            tone,
            words: words.into(),
            why: String::new(),
            is_of_switch: false,
            about_mosquitto: None,
            stop: None,
            detail: None,
            is_duplicate: false,
            is_restore: false,
        }
    }

    pub(super) fn at(id: impl Display, tone: Tone, words: impl Into<String>) -> Self {
        Self::new(Place::At(id.to_string()), tone, words)
    }

    /// The caption of a hop at which the message waits or ends, so that there is no packet to show.
    /// `state` is its present state or an earlier one.
    pub(super) fn of_hop(journey: &Journey, hop: &Hop, state: &HopState, system: &System) -> Self {
        let broker = journey.sender_of(hop).map(Endpoint::name);
        let cable = hop.to.cable();
        // The caption stands on the cable if the cause is there, and otherwise at the broker.
        let place = match state {
            HopState::Held(cable) | HopState::Stalled(cable) => Some(cable.as_str()),
            HopState::NoRule { .. }
            | HopState::Silenced
            | HopState::Lost(Loss::OnCable | Loss::NoSession { .. }) => cable.or(broker),
            _ => broker.or(cable),
        };
        let is_retained = hop.may_come_as_retained(journey.visit_of(hop));
        let tone = match state {
            // The client can still get a retained message when it subscribes.
            HopState::Lost(Loss::NoSession { .. }) | HopState::Dropped(DropReason::Away)
                if is_retained =>
            {
                Tone::Waits
            }
            state if state.is_loss() => Tone::Lost,
            state if state.is_unwanted() => Tone::Ends,
            _ => Tone::Waits,
        };
        let name = cable.or(hop.to.session().map(ClientId::as_str)).map(str::to_owned);
        let stop = match name {
            None => Stop::Here,
            Some(name) if *state == HopState::Queued => Stop::Queued(name),
            Some(name) => Stop::Missed(name),
        };
        let Words { what, why } = text::words(journey, hop, state, system);
        let caption = Self::at(place.unwrap_or_default(), tone, format!(": {what}"));
        let about_mosquitto = hop.in_mosquitto.map(super::AboutMosquitto::WouldDeliver);
        Self { about_mosquitto, ..caption.because(why).stops(stop) }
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
pub struct Scene {
    /// When it happens to the first and to the last message of its burst.
    pub at: Duration,
    pub until: Duration,
    pub caption: Caption,
    pub(super) message: Option<SceneMessage>,
    /// One payload for each time that the scene has happened. Without a message, they are empty
    /// texts.
    pub(super) payloads: Vec<String>,
    /// The messages with these payloads.
    pub(super) journeys: Vec<JourneyKey>,
}

/// What all messages of a scene have in common.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SceneMessage {
    Text(Topic, Bytes),
    Numbers(Topic, Burst),
}

/// The run of a counter, and the index of the step that has published some of its numbers.
pub(super) type Burst = (String, Option<usize>);

impl Scene {
    /// The message in words, such as `door "open"`. It is empty if the scene has no message.
    pub fn subject(&self) -> String {
        let count = self.payloads.len();
        let first = &self.payloads[0];
        let last = &self.payloads[count - 1];
        match &self.message {
            None => String::new(),
            Some(SceneMessage::Text(topic, payload)) => subject(topic, payload),
            Some(SceneMessage::Numbers(topic, _)) if first == last => {
                format!("Number {first} on {topic}")
            }
            Some(SceneMessage::Numbers(topic, _)) => {
                format!("{count} numbers ({first} to {last}) on {topic}")
            }
        }
    }

    /// What follows the subject: `, QoS 2 (3 times)`.
    pub fn predicate(&self) -> String {
        let count = self.payloads.len();
        let words = &self.caption.words;
        let is_repeated = count > 1 && self.payloads[0] == self.payloads[count - 1];
        if is_repeated { format!("{words} ({count} times)") } else { words.clone() }
    }

    /// The place and the text, by which the scenes of two runs are compared.
    pub(super) fn identity(&self) -> (&Place, String) {
        (&self.caption.place, self.subject() + &self.predicate())
    }

    pub fn is_packet(&self) -> bool {
        matches!(self.caption.place, Place::Way(..))
    }

    /// Whether it is a message that has passed a cable.
    pub(super) fn has_arrived(&self) -> bool {
        self.is_packet() && self.message.is_some() && self.caption.tone != Tone::Lost
    }

    pub(super) fn topic(&self) -> Option<&Topic> {
        self.message
            .as_ref()
            .map(|(SceneMessage::Text(topic, _) | SceneMessage::Numbers(topic, _))| topic)
    }

    /// Whether both are about the same message or burst, under any topic.
    pub(super) fn shares_message(&self, other: &Self) -> bool {
        match (&self.message, &other.message) {
            (
                Some(SceneMessage::Numbers(_, burst)),
                Some(SceneMessage::Numbers(_, other_burst)),
            ) => burst == other_burst,
            _ => self.is_about(other),
        }
    }

    /// The names of the sender and the receiver, if it is a packet.
    pub fn ends(&self) -> Option<&[String; 2]> {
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

/// A message in words: `door "open"`, or "Number 3 on count".
pub(super) fn subject(topic: &Topic, payload: &[u8]) -> String {
    match (CountMessage::parse(payload), payload_text(payload)) {
        (Ok(_), number) => format!("Number {number} on {topic}"),
        (_, text) if payload.is_empty() => format!("{topic} {text}"),
        (_, text) => format!("{topic} \"{text}\""),
    }
}

/// A payload in a few words. Of a counter, that is the number, and of sensors, those that are not
/// OK: "sensor 2 KO".
pub fn payload_text(payload: &[u8]) -> String {
    match CountMessage::parse(payload) {
        Ok(message) => message.n.to_string(),
        Err(_) => payload_summary(payload),
    }
}
