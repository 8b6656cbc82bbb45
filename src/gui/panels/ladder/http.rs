//! Shows an HTTP request as two arrows: the request and its answer. The MQTT packets that carry it have no rows.

use std::collections::BTreeMap;

use crate::cable::Direction;
use crate::gui::parts::http;
use crate::gui::widgets::event_text::Level;
use crate::gui::widgets::names;
use crate::mqtt::Packet;
use crate::system::System;
use crate::text::visible;
use crate::trace::{Endpoint, Entry, Event, payload_preview};
use crate::world::Snapshot;
use crate::world::history::requests::{Carries, PUBLISH, caller, status_of};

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
    /// None if the event is not about HTTP. It must see all events, in their order.
    pub(super) fn part_of(&mut self, event: &Event) -> Option<Part> {
        let packet = match event {
            Event::Packet(packet) => packet,
            Event::ConnectionEnded { connection, .. } => {
                // A shared one is still needed if a simulated run goes back in time.
                self.0.get(&connection.number).filter(|own| **own == Carries::OneRequest)?;
                return self.0.remove(&connection.number).map(|_| Part::Answer);
            }
            _ => return None,
        };
        self.0.extend(Carries::of(packet).map(|own| (packet.connection.number, own)));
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
        packet.outcome.arrived().then_some(part)
    }
}

pub(super) struct Arrow {
    /// The caller and the board.
    pub ends: [Endpoint; 2],
    pub is_answer: bool,
    pub text: String,
    pub level: Level,
}

impl Arrow {
    pub(super) fn of(snapshot: &Snapshot, entry: &Entry, part: Part) -> Option<Self> {
        let (connection, packet) = match &entry.event {
            Event::Packet(packet) => (&packet.connection, Some(packet)),
            Event::ConnectionEnded { connection, .. } => (connection, None),
            _ => return None,
        };
        let known = snapshot
            .lab
            .history
            .requests
            .all
            .iter()
            .rfind(|own| own.connection == Some(connection.number));
        let is_answer = part == Part::Answer;
        let (text, level) = match (packet.and_then(|own| own.packet().zip(Some(own))), known) {
            (Some((Packet::Publish(own), _)), _) => (
                format!("{PUBLISH} {}: {}", own.topic.as_str(), payload_preview(&own.payload)),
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
