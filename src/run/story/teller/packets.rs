//! The scenes of packets on their cables.

use super::{HANDSHAKE, Teller};
use crate::cable::{Direction, PacketOutcome};
use crate::conf::scenario::{Step, StepAction};
use crate::mqtt::packet::Publish;
use crate::mqtt::{Packet, PacketKind, QoS};
use crate::program::count::CountMessage;
use crate::run::story::has_persistent_session;
use crate::run::story::readers::broker_title;
use crate::run::story::scene::Detail;
use crate::run::story::scene::{Caption, Place, Stop, Tone};
use crate::trace::{Endpoint, PacketEvent};

impl<'a> Teller<'a> {
    fn name(&self, end: &Endpoint) -> String {
        match end {
            Endpoint::Board(board) => broker_title(self.end, board),
            _ => format!("`{end}`"),
        }
    }

    pub(super) fn packet(&mut self, event: &'a PacketEvent) {
        let (Some(packet), cable) = (event.packet(), event.connection.cable.as_str()) else {
            return;
        };
        let has_handshakes = self.focus.handshakes.as_deref() == Some(cable);
        let mut detail = None;
        let (tone, words) = match packet {
            Packet::Publish(publish) => return self.publish(event, publish),
            Packet::ConnAck(answer) if answer.reason.is_error() => {
                (Tone::Waits, format!("CONNACK: refused, {}", answer.reason))
            }
            Packet::ConnAck(answer) => {
                self.known.connected.insert(cable, Some(event.connection.number));
                self.known.reconnected.insert(cable);
                detail = Some(Detail::Connection)
                    .filter(|_| self.focus.connection.as_deref() != Some(cable));
                let session =
                    if answer.session_present { "session present" } else { "new session" };
                (Tone::Normal, format!("CONNACK: connected, {session}"))
            }
            Packet::Disconnect(_)
                if event.direction == Direction::Out && self.will(cable).is_some() =>
            {
                (Tone::Normal, "DISCONNECT: the broker discards the will message".to_owned())
            }
            _ if packet.kind() == PacketKind::DISCONNECT
                || event.outcome != PacketOutcome::Arrived
                || has_handshakes && HANDSHAKE.contains(&packet.kind()) =>
            {
                // The first packet of a new connection shows where a handshake goes on.
                let is_usual = !self.known.reconnected.remove(cable)
                    && event.outcome == PacketOutcome::Arrived;
                detail = if HANDSHAKE.contains(&packet.kind()) {
                    is_usual.then_some(Detail::Handshake)
                } else {
                    event.outcome.arrived().then_some(Detail::Connection)
                };
                (Tone::Normal, packet.name().to_owned())
            }
            _ => return,
        };
        let caption = self.passage(event, tone, words, HANDSHAKE.contains(&packet.kind()));
        self.add(caption.detail(detail), None);
    }

    fn publish(&mut self, event: &'a PacketEvent, publish: &Publish) {
        let Some(topic) = event.topic() else { return };
        let (cable, payload) = (event.connection.cable.as_str(), &publish.payload);
        if let Some(board) = event.receiver().as_board() {
            self.known.last_payload = payload.clone();
            self.known.payloads.insert((board, cable, publish.packet_id), payload.clone());
        }
        self.known.reconnected.remove(cable);
        if event.sender().as_board().is_none() {
            self.known.first_topics.insert(payload.clone(), Some(topic));
        }
        if let Ok(number) = CountMessage::parse(payload) {
            let is_its_step = |step: &Step| {
                step.at <= self.now
                    && matches!(&step.action, StepAction::Publish { program, .. } if program == cable)
            };
            self.known
                .bursts
                .entry(payload.clone())
                .or_insert((number.run.to_string(), self.steps.iter().rposition(is_its_step)));
        }
        let marks = [
            (self.known.first_topics.get(payload) == Some(&None), ", will message"),
            (self.focus.handshakes.as_deref() == Some(cable), ", PUBLISH"),
            (publish.retain, ", retained"),
            (publish.dup, ", DUP"),
            (self.known.queued.remove(&(cable.to_owned(), payload.clone())), ", from the queue"),
        ];
        let marks = marks.map(|(is_set, mark)| if is_set { mark } else { "" }).concat();
        let expiry = publish
            .properties
            .message_expiry_s()
            .map(|seconds| format!(", expires in {seconds} s"));
        let words = format!(", {}{marks}{}", publish.qos, expiry.unwrap_or_default());
        let tone =
            if event.receiver().as_board().is_some() { Tone::Normal } else { Tone::Delivered };
        let caption = self.passage(event, tone, words, publish.qos > QoS::AtMostOnce);
        self.add(caption, Some(&(topic.clone(), payload.clone())));
        if event.outcome.arrived() {
            self.infer_arrival(event, publish, topic);
        }
    }

    /// The caption of a packet on its cable. `is_resent` says whether MQTT repeats it, or its message, if it is lost.
    fn passage(&self, event: &PacketEvent, tone: Tone, words: String, is_resent: bool) -> Caption {
        let cable = &event.connection.cable;
        let ends = [event.sender(), event.receiver()].map(|end| self.name(end));
        let place = Place::Way(cable.clone(), event.direction, ends);
        let lost = |how| Caption::new(place.clone(), Tone::Lost, format!("{words}: {how}"));
        let (stalled, missed) = (Stop::Stalled(cable.to_string()), Stop::Missed(cable.to_string()));
        let is_persistent =
            !event.outcome.arrived() && has_persistent_session(self.end, cable.as_str());
        let never = match (is_resent, event.message()) {
            (true, _) => "The session is clean, so it is not sent again.",
            (false, Some(_)) => "With QoS 0, a message is never sent again.",
            (false, None) => "",
        };
        match (event.outcome, is_resent && is_persistent) {
            (PacketOutcome::Arrived, _) => Caption::new(place, tone, words),
            (PacketOutcome::ArrivedAndCut, _) => Caption::new(place, tone, words + ". Then the connection is cut"),
            (PacketOutcome::Dropped, true) => lost("dropped on the cable")
                .because("The sender waits for an answer. MQTT sends the packet again only on a new connection.")
                .stops(stalled),
            (PacketOutcome::Cut, true) => lost("lost when the cable was cut")
                .because("The exchange continues on the next connection.")
                .stops(missed),
            (PacketOutcome::Dropped, false) => lost("dropped on the cable").because(never).stops(missed),
            (PacketOutcome::Cut, false) => lost("lost when the cable was cut").because(never).stops(missed),
        }
    }
}
