//! A packet in the trace, with what its cable did to it. This file also has its format in trace
//! files, and its one-line text for sequence diagrams and lists.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use twinboard_messaging::cable::connection::DecodedPacket;
use twinboard_messaging::cable::{Direction, PacketOutcome, frame};
use twinboard_messaging::mqtt::codec::DecodeError;
use twinboard_messaging::mqtt::packet::{Ack, Connect, FilterAck, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Packet, PacketKind, QoS, Reason, Topic, codec};
use twinboard_messaging::program::fence::is_internal;
use twinboard_messaging::standby;
use twinboard_messaging::text::{counted, shortened, visible};

use super::secrets;
use crate::trace::connection::{Connection, Endpoint};

/// The number of characters of a payload that are shown.
const MAX_PAYLOAD_CHARS: usize = 24;
/// The words before the error of a malformed packet. A trace file has the error only after these
/// words.
const BEFORE_ERROR: &str = " cannot be decoded: ";

/// Where the description of a packet goes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wording {
    Shown,
    /// In a trace file. Saved runs have a digest of their trace, so these words cannot change.
    Stored,
}

/// A packet that came to a cable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PacketEvent {
    pub connection: Arc<Connection>,
    pub direction: Direction,
    /// When it came to the cable. The entry's time is when it ended there.
    pub received_at: Duration,
    pub outcome: PacketOutcome,
    /// The names of the faults that affected it.
    pub faults: Vec<String>,
    /// Whether the cable itself repeated it.
    pub repeated: bool,
    /// The protocol level that decodes `bytes`.
    pub level: ProtocolLevel,
    /// The encoded packet, without passwords. The body of a malformed packet is overwritten.
    pub bytes: Bytes,
    /// The decoded packet, or the error.
    pub decoded: DecodedPacket,
}

impl PacketEvent {
    pub fn sender(&self) -> &Endpoint {
        match self.direction {
            Direction::Out => &self.connection.dialer,
            Direction::In => &self.connection.target,
        }
    }

    pub fn receiver(&self) -> &Endpoint {
        match self.direction {
            Direction::Out => &self.connection.target,
            Direction::In => &self.connection.dialer,
        }
    }

    /// The decoded packet; none if the bytes are not a valid packet.
    pub fn packet(&self) -> Option<&Packet> {
        self.decoded.packet.as_ref().ok()
    }

    pub fn publish(&self) -> Option<&Publish> {
        match self.packet()? {
            Packet::Publish(publish) => Some(publish),
            _ => None,
        }
    }

    /// The message, unless it has a topic that brokers and programs use only for themselves.
    pub fn message(&self) -> Option<&Publish> {
        let publish = self.publish()?;
        if is_internal(self.topic()?) { None } else { Some(publish) }
    }

    /// The topic of a PUBLISH, or of the PUBLISH that a handshake packet belongs to.
    pub fn topic(&self) -> Option<&Topic> {
        self.decoded.topic.as_ref()
    }
}

/// The file format of a packet.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PacketRecord {
    connection: Arc<Connection>,
    direction: Direction,
    received_at: Duration,
    outcome: PacketOutcome,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    faults: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    repeated: bool,
    /// The protocol level's number in CONNECT: 3, 4 or 5.
    level: u8,
    /// In hexadecimal digits.
    bytes: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    topic: Option<Topic>,
    /// `bytes` as text for people. Only the error of a malformed packet is read back, because its
    /// bytes no longer show it.
    #[serde(default)]
    text: String,
}

impl Serialize for PacketEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { direction, received_at, outcome, repeated, level, .. } = *self;
        let written = PacketRecord {
            connection: Arc::clone(&self.connection),
            direction,
            received_at,
            outcome,
            faults: self.faults.clone(),
            repeated,
            level: level.number(),
            bytes: hex::encode(&self.bytes),
            topic: self.decoded.topic.clone(),
            text: self.describe_with(Wording::Stored),
        };
        written.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for PacketEvent {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let written = PacketRecord::deserialize(deserializer)?;
        let bytes = hex::decode(&written.bytes)
            .ok()
            .map(Bytes::from)
            .ok_or_else(|| D::Error::custom("`bytes` must be pairs of hexadecimal digits"))?;
        let level = ProtocolLevel::of_number(written.level);
        let mut packet = codec::decode(&bytes, level);
        if let Err(error) = &mut packet
            && let Some((_, stored)) = written.text.split_once(BEFORE_ERROR)
            && stored != why_malformed(&bytes, error)
        {
            *error = stored_error(stored);
        }
        // An older version may have recorded secrets.
        let bytes = secrets::hide(bytes, &mut packet, level);
        Ok(Self {
            connection: written.connection,
            direction: written.direction,
            received_at: written.received_at,
            outcome: written.outcome,
            faults: written.faults,
            repeated: written.repeated,
            level,
            decoded: DecodedPacket { packet, topic: written.topic },
            bytes,
        })
    }
}

/// The error in words. The decoder expects one whole packet, and blames the remaining length if it
/// gets anything else.
fn why_malformed(bytes: &[u8], error: &DecodeError) -> String {
    match frame::first(bytes) {
        Ok(Some(_)) => error.to_string(),
        Ok(None) | Err(_) => "it is incomplete, or not MQTT".to_owned(),
    }
}

/// An error with the words that a trace file has. [`DecodeError`] takes only static text, so each
/// distinct text stays in memory. The decoder has few, but a file could have any number, and so
/// they are limited.
fn stored_error(words: &str) -> DecodeError {
    const MAX_TEXTS: usize = 2_000;
    const MAX_CHARS: usize = 200;
    static TEXTS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

    let words = shortened(&visible(words), MAX_CHARS);
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = texts.get(words.as_str()) {
        return DecodeError::Value(known);
    }
    if texts.len() == MAX_TEXTS {
        return DecodeError::Value("the trace file has the reason");
    }
    let words: &'static str = words.leak();
    texts.insert(words);
    DecodeError::Value(words)
}

impl PacketEvent {
    /// Example: "PUBLISH 5 sensors/card1 QoS 2 retained {…}".
    pub fn describe(&self) -> String {
        self.describe_with(Wording::Shown)
    }

    /// Why this CONNACK refuses a client, with the code that it has on the wire. Before MQTT 5, that
    /// is a return code from 1 to 5. `None` for any other packet.
    pub fn refusal_text(&self) -> Option<String> {
        let Packet::ConnAck(answer) = self.packet()? else { return None };
        if !answer.reason.is_error() {
            return None;
        }
        Some(match self.bytes[..] {
            [_, _, _, code @ 1..=5] => format!("{} (return code {code})", answer.reason.name()),
            _ => answer.reason.to_string(),
        })
    }

    /// As [`Self::describe`], for a row of a window: with `summary` in place of the start of a
    /// payload, with words for what a standby's link carries, and without repeating equal answers.
    pub fn describe_briefly(&self, summary: fn(&[u8]) -> String) -> String {
        let Some(packet) = self.packet() else { return self.describe() };
        let mut words = packet.name().to_owned();
        match packet {
            Packet::Publish(publish) => {
                let label = standby::label(publish, summary);
                let payload = label.unwrap_or_else(|| summary(&publish.payload));
                self.write_publish(&mut words, publish, &payload);
            }
            Packet::SubAck(answers) | Packet::UnsubAck(answers) => {
                add(&mut words, format_args!("{}", answers_text(answers)));
            }
            _ => return self.describe(),
        }
        visible(words.trim_end())
    }

    fn describe_with(&self, wording: Wording) -> String {
        let packet = match &self.decoded.packet {
            Ok(packet) => packet,
            Err(error) => {
                let kind = secrets::apparent_kind(&self.bytes).map_or("data", PacketKind::name);
                let size = counted(self.bytes.len(), "byte");
                return format!(
                    "{kind} of {size}{BEFORE_ERROR}{}",
                    why_malformed(&self.bytes, error)
                );
            }
        };
        let mut words = packet.name().to_owned();
        match packet {
            Packet::Connect(connect) => write_connect(&mut words, connect, wording),
            Packet::ConnAck(answer) => {
                if answer.session_present {
                    words += " session present";
                }
                match self.refusal_text() {
                    Some(refusal) if wording == Wording::Shown => {
                        add(&mut words, format_args!("{refusal}"));
                    }
                    _ => write_reason(&mut words, answer.reason),
                }
            }
            Packet::Publish(publish) => {
                self.write_publish(&mut words, publish, &payload_preview(&publish.payload));
            }
            Packet::PubAck(ack)
            | Packet::PubRec(ack)
            | Packet::PubRel(ack)
            | Packet::PubComp(ack) => self.write_ack(&mut words, ack),
            Packet::Subscribe(subscribe) => {
                for (filter, options) in &subscribe.filters {
                    add(&mut words, format_args!("{filter} ({})", options.qos));
                }
            }
            Packet::Unsubscribe(unsubscribe) => {
                for filter in &unsubscribe.filters {
                    add(&mut words, format_args!("{filter}"));
                }
            }
            Packet::SubAck(answers) | Packet::UnsubAck(answers) => {
                write_answers(&mut words, answers);
            }
            Packet::Disconnect(notice) | Packet::Auth(notice) => {
                write_reason(&mut words, notice.reason);
            }
            Packet::PingReq | Packet::PingResp => {}
        }
        visible(words)
    }

    fn write_publish(&self, words: &mut String, publish: &Publish, payload: &str) {
        if let Some(id) = publish.packet_id {
            add(words, format_args!("{id}"));
        }
        let topic = self.topic().unwrap_or(&publish.topic);
        add(words, format_args!("{topic}"));
        if publish.qos > QoS::AtMostOnce {
            add(words, format_args!("{}", publish.qos));
        }
        for (flag, word) in [(publish.retain, "retained"), (publish.dup, "DUP")] {
            if flag {
                add(words, format_args!("{word}"));
            }
        }
        add(words, format_args!("{payload}"));
    }

    fn write_ack(&self, words: &mut String, ack: &Ack) {
        add(words, format_args!("{}", ack.id));
        if let Some(topic) = self.topic() {
            add(words, format_args!("{topic}"));
        }
        write_reason(words, ack.reason);
    }
}

fn write_connect(words: &mut String, connect: &Connect, wording: Wording) {
    let persistent = if wording == Wording::Stored { "kept" } else { "persistent" };
    let Connect { client_id, level, bridge, clean_start, keep_alive_s, .. } = connect;
    let client = if client_id.as_str().is_empty() { "(no id)" } else { client_id.as_str() };
    add(words, format_args!("{client}, MQTT {}", level.as_str()));
    if *bridge {
        *words += ", bridge";
    }
    *words += &match (*level == ProtocolLevel::V5, *clean_start, connect.keeps_session()) {
        (true, true, _) => ", clean start,".to_owned(),
        (false, true, _) => ", clean session,".to_owned(),
        (_, false, true) => format!(", {persistent} session,"),
        (_, false, false) => ", no clean start, no session expiry,".to_owned(),
    };
    add(words, format_args!("keep-alive {keep_alive_s} s"));
}

fn write_answers(words: &mut String, answers: &FilterAck) {
    for reason in &answers.reasons {
        add(words, format_args!("{reason}"));
    }
}

/// The answers in the order of the filters, or only one if all are equal.
pub fn answers_text(answers: &FilterAck) -> String {
    match &answers.reasons[..] {
        [first, rest @ ..] if !rest.is_empty() && rest.iter().all(|other| other == first) => {
            format!("{first} for each filter")
        }
        all => all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
    }
}

fn write_reason(words: &mut String, reason: Reason) {
    if reason.is_error() {
        add(words, format_args!("{reason}"));
    }
}

/// What the cable did to the packet, such as "dropped (drop)"; empty if it did nothing.
pub fn remark(event: &PacketEvent) -> String {
    let how = match event.outcome {
        PacketOutcome::Arrived if event.repeated => "repeated by the cable",
        PacketOutcome::Arrived => "",
        PacketOutcome::ArrivedAndCut => "then cut",
        PacketOutcome::Dropped => "dropped",
        PacketOutcome::Cut => "cut",
    };
    match (how, event.faults.as_slice()) {
        (how, []) => how.to_owned(),
        ("", by) => by.join(", "),
        (how, by) => format!("{how} ({})", by.join(", ")),
    }
}

/// The first characters of a payload, or its size if it is not text.
pub fn payload_preview(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok("") => "(empty)".to_owned(),
        Ok(text) if !text.chars().any(char::is_control) => shortened(text, MAX_PAYLOAD_CHARS),
        _ => format!("({} bytes)", bytes.len()),
    }
}

/// The [states](states_text) of sensors in a payload, or else its [preview](payload_preview).
pub(crate) fn payload_summary(payload: &[u8]) -> String {
    states_text(payload).unwrap_or_else(|| payload_preview(payload))
}

/// Summarizes a JSON object of sensor states as "sensors 2, 3 KO". A preview of its first
/// characters would hide the differences. None for any other payload.
pub(crate) fn states_text(payload: &[u8]) -> Option<String> {
    if !payload.starts_with(b"{\"sensor_") {
        return None;
    }
    let states: BTreeMap<String, Option<bool>> = serde_json::from_slice(payload).ok()?;
    let mut parts = Vec::new();
    for (state, word) in [(Some(false), "KO"), (None, "unknown")] {
        let keys: Vec<_> = states
            .iter()
            .filter(|(_, value)| **value == state)
            .map(|(key, _)| key.trim_start_matches("sensor_"))
            .collect();
        let noun = if keys.len() == 1 { "sensor" } else { "sensors" };
        if !keys.is_empty() {
            parts.push(format!("{noun} {} {word}", keys.join(", ")));
        }
    }
    Some(if parts.is_empty() { "all OK".to_owned() } else { parts.join("; ") })
}

fn add(words: &mut String, more: std::fmt::Arguments<'_>) {
    write!(words, " {more}").expect("a string takes all");
}
