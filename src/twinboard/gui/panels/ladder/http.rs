//! Shows an HTTP request as two arrows in the *Packets* tab.
//!
//! A request to a broker's HTTP listener is translated into MQTT, so the trace has it as MQTT
//! packets. This file recognizes their connections, and picks one entry to stand for the request
//! and one for the answer. The other packets get no rows.
//!
//! A connection `Carries` either one request, for which its CONNECT and its end stand, or many
//! requests, each of which is a PUBLISH with its acknowledgement.

use std::collections::BTreeMap;

use twinboard_configuration::system::System;
use twinboard_execution::trace::{Endpoint, Entry, Event, payload_preview};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::requests::{Carries, PUBLISH, caller, status_of};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::text::visible;

use crate::gui::parts::http;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// What an entry of the trace is for HTTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Request,
    Answer,
    /// Any other packet of its connection.
    Inner,
}

/// The MQTT connections that carry requests.
#[derive(Debug, Default)]
pub(super) struct Connections(BTreeMap<u64, Carries>);

impl Connections {
    /// The part that an event plays in a request; `None` if it is not about HTTP. Call this for all
    /// events, in their order.
    pub(super) fn part_of(&mut self, event: &Event) -> Option<Part> {
        let packet = match event {
            Event::Packet(packet) => packet,
            Event::ConnectionEnded { connection, .. } => {
                // A connection for many requests is not forgotten: a simulated run may go back in time.
                if self.0.get(&connection.number) != Some(&Carries::OneRequest) {
                    return None;
                }
                self.0.remove(&connection.number);
                return Some(Part::Answer);
            }
            _ => return None,
        };
        if let Some(carries) = Carries::of(packet) {
            self.0.insert(packet.connection.number, carries);
        }
        let part = match (self.0.get(&packet.connection.number)?, packet.packet(), packet.direction)
        {
            (Carries::OneRequest, Some(Packet::Connect(_)), _)
            | (Carries::ManyRequests, Some(Packet::Publish(_)), Direction::Out) => Part::Request,
            (Carries::ManyRequests, Some(Packet::PubAck(_) | Packet::PubRec(_)), Direction::In) => {
                Part::Answer
            }
            _ => Part::Inner,
        };
        // A loss is shown as the packet that it is.
        if packet.outcome.arrived() { Some(part) } else { None }
    }
}

/// An HTTP request or its answer, as the ladder draws it.
pub(super) struct Arrow {
    /// The caller and the board.
    pub ends: [Endpoint; 2],
    pub is_answer: bool,
    pub text: String,
    pub level: Level,
}

impl Arrow {
    /// The arrow for an entry that `part_of` has called a request or an answer.
    pub(super) fn of(snapshot: &Snapshot, entry: &Entry, part: Part) -> Option<Self> {
        let (connection, packet) = match &entry.event {
            Event::Packet(packet) => (&packet.connection, Some(packet)),
            Event::ConnectionEnded { connection, .. } => (connection, None),
            _ => return None,
        };
        let requests = &snapshot.lab.history.requests.all;
        let recorded =
            requests.iter().rfind(|request| request.connection == Some(connection.number));
        let is_answer = part == Part::Answer;
        let decoded = packet.and_then(|event| Some((event.packet()?, event)));
        let (text, level) = match (decoded, recorded) {
            (Some((Packet::Publish(publish), _)), _) => (
                format!(
                    "{PUBLISH} {}: {}",
                    publish.topic.as_str(),
                    payload_preview(&publish.payload)
                ),
                Level::Normal,
            ),
            (Some((Packet::PubAck(ack) | Packet::PubRec(ack), packet)), _) => {
                http::status(Some(status_of(ack.reason, packet)))
            }
            (_, Some(request)) if is_answer => http::status(request.status),
            (_, Some(request)) => {
                let message =
                    request.message.iter().map(|(topic, payload)| format!(" {topic}: {payload}"));
                (http::line(request) + &message.collect::<String>(), Level::Normal)
            }
            // The history has only the last requests.
            (_, None) => {
                ((if is_answer { "HTTP answer" } else { "HTTP request" }).to_owned(), Level::Normal)
            }
        };
        Some(Self {
            ends: [caller(connection), connection.target.clone()],
            is_answer,
            text: visible(text),
            level,
        })
    }

    pub(super) fn describe(&self, system: &System) -> String {
        let [from, to] = self.way().map(|end| names::endpoint(system, end));
        format!("{from} -> {to}: {}", self.text)
    }

    /// The sender and the receiver.
    pub(super) fn way(&self) -> [&Endpoint; 2] {
        [&self.ends[usize::from(self.is_answer)], &self.ends[usize::from(!self.is_answer)]]
    }
}
