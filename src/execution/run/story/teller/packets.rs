//! Words the [scenes](crate::run::story::Scene) in which a packet passes a cable, such as `door
//! "open", QoS 1, retained`.
//!
//! PUBLISH, CONNACK and DISCONNECT get scenes. Another packet gets one only if a fault has hit it,
//! or if it is an acknowledgement on the cable that the story is about.

use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_messaging::cable::{Direction, PacketOutcome};
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{Packet, PacketKind, QoS};
use twinboard_messaging::program::count::CountMessage;

use super::{HANDSHAKE, Teller};
use crate::run::story::scene::{Caption, Detail, Place, Stop, Tone};
use crate::trace::{Endpoint, Entry, PacketEvent, names};
use crate::verdict::journey::{HopState, text};

impl<'a> Teller<'a> {
    pub(super) fn name(&self, end: &Endpoint) -> String {
        match end {
            Endpoint::Board(_) => names::broker(&self.end.system, end),
            _ => names::endpoint(&self.end.system, end),
        }
    }

    /// Adds the scene of a packet, if it gets one.
    pub(super) fn tell_packet(&mut self, entry: &Entry, event: &'a PacketEvent) {
        let Some(packet) = event.packet() else { return };
        let cable = event.connection.cable.as_str();
        let has_handshakes = self.focus.handshakes.as_deref() == Some(cable);
        let mut detail = None;
        let (tone, words) = match packet {
            Packet::Publish(publish) => return self.tell_publish(entry, event, publish),
            Packet::ConnAck(_) if let Some(refusal) = event.refusal_text() => {
                let client = self.name(event.receiver());
                let words = format!("CONNACK: {client} is refused, {refusal}");
                let caption = self.passage(event, Tone::Waits, words, false);
                return self.add(caption.stops(Stop::Refused), None);
            }
            Packet::ConnAck(answer) => {
                self.memory.reconnected.insert(cable);
                if self.focus.connection.as_deref() != Some(cable) {
                    detail = Some(Detail::Connection);
                }
                let session =
                    if answer.session_present { "session present" } else { "new session" };
                (Tone::Normal, format!("CONNACK: connected, {session}"))
            }
            Packet::Disconnect(_)
                if event.direction == Direction::Out
                    && self
                        .setup(cable)
                        .is_some_and(|setup| setup.facts.session.will.is_some()) =>
            {
                (Tone::Ends, "DISCONNECT: the broker discards the will message".to_owned())
            }
            _ if packet.kind() == PacketKind::DISCONNECT
                || event.outcome != PacketOutcome::Arrived
                || has_handshakes && HANDSHAKE.contains(&packet.kind()) =>
            {
                // The first packet of a new connection shows where a handshake goes on.
                let is_usual = !self.memory.reconnected.remove(cable)
                    && event.outcome == PacketOutcome::Arrived;
                let is_handshake = HANDSHAKE.contains(&packet.kind());
                if is_handshake && is_usual {
                    detail = Some(Detail::Handshake);
                } else if !is_handshake && event.outcome.arrived() {
                    detail = Some(Detail::Connection);
                }
                (Tone::Normal, packet.name().to_owned())
            }
            _ => return,
        };
        let caption = self.passage(event, tone, words, HANDSHAKE.contains(&packet.kind()));
        self.add(caption.detail(detail), None);
    }

    fn tell_publish(&mut self, entry: &Entry, event: &'a PacketEvent, publish: &Publish) {
        let cable = event.connection.cable.as_str();
        self.memory.reconnected.remove(cable);
        let Some(journey) = self.journey(entry) else { return };
        let Some(topic) = event.topic() else { return };
        // A burst is told as one scene.
        if let Ok(number) = CountMessage::parse(&journey.payload) {
            let is_its_step = |step: &Step| {
                let StepAction::Publish { program, .. } = &step.action else { return false };
                step.at <= self.now && program == cable
            };
            self.memory
                .bursts
                .entry(journey.key)
                .or_insert((number.run.to_string(), self.steps.iter().rposition(is_its_step)));
        }
        let is_from_queue = journey.hop_with(entry.number).is_some_and(|hop| {
            hop.delay == Some(HopState::Queued)
                && hop.publishes().next().is_some_and(|(first, _)| first.number == entry.number)
        });
        let tone =
            if event.receiver().as_board().is_some() { Tone::Normal } else { Tone::Delivered };
        let mut is_duplicate = false;
        // A retained copy answers a new subscription, so it is not a duplicate.
        if tone == Tone::Delivered && event.outcome.arrived() && !publish.retain {
            let is_first = self.memory.received.insert((journey.key, cable));
            // The receiver recognizes a resent PUBLISH with QoS 2 [MQTT-4.3.3-2].
            let is_recognized = publish.dup && publish.qos == QoS::ExactlyOnce;
            is_duplicate = !is_first && !is_recognized;
        }
        let marks = [
            (journey.is_will(), ", will message"),
            (self.focus.handshakes.as_deref() == Some(cable), ", PUBLISH"),
            (publish.retain, ", retained"),
            (publish.dup, ", DUP"),
            (is_from_queue, ", from the queue"),
            (is_duplicate, ", duplicate"),
        ];
        let marks = marks.map(|(is_set, mark)| if is_set { mark } else { "" }).concat();
        let expiry = publish
            .properties
            .message_expiry_s()
            .map(|seconds| format!(", expires in {seconds} s"));
        let words = format!(", {}{marks}{}", publish.qos, expiry.unwrap_or_default());
        let caption = self.passage(event, tone, words, publish.qos > QoS::AtMostOnce);
        let is_restore = tone == Tone::Delivered && (publish.retain || is_from_queue);
        self.add(Caption { is_duplicate, is_restore, ..caption }, Some((&journey, topic)));
        // Twinboard's own broker reports an arrival as an event. Of others, there is only this
        // packet.
        let mut brokers =
            self.end.brokers().filter(|(host, _)| event.receiver().as_board() == Some(&host.name));
        if brokers.any(|(_, broker)| !broker.is_native()) {
            self.tell_arrival(entry, Some(entry.number));
        }
    }

    /// The caption of a packet on its cable. `is_resent` says whether MQTT repeats it, or its
    /// message, if it is lost.
    fn passage(&self, event: &PacketEvent, tone: Tone, words: String, is_resent: bool) -> Caption {
        let cable = &event.connection.cable;
        let ends = [event.sender(), event.receiver()].map(|end| self.name(end));
        let place = Place::Way(cable.clone(), event.direction, ends);
        let lost = |how| Caption::new(place.clone(), Tone::Lost, format!("{words}: {how}"));
        let missed = Stop::Missed(cable.to_string());
        let is_persistent =
            !event.outcome.arrived() && self.follower.has_persistent_session(cable.as_str());
        let why_not_resent = match (is_resent, event.message()) {
            (true, _) => text::CLEAN_SESSION,
            (false, Some(_)) => text::NEVER_AGAIN,
            (false, None) => "",
        };
        match (event.outcome, is_resent && is_persistent) {
            (PacketOutcome::Arrived, _) => Caption::new(place, tone, words),
            (PacketOutcome::ArrivedAndCut, _) => {
                Caption::new(place, tone, words + ". Then the connection is cut")
            }
            (PacketOutcome::Dropped, true) => {
                lost("dropped on the cable").because(text::ONLY_ON_A_NEW_CONNECTION).stops(missed)
            }
            (PacketOutcome::Cut, true) => lost("lost when the cable was cut")
                .because("The exchange continues on the next connection.")
                .stops(missed),
            (PacketOutcome::Dropped, false) => {
                lost("dropped on the cable").because(why_not_resent).stops(missed)
            }
            (PacketOutcome::Cut, false) => {
                lost("lost when the cable was cut").because(why_not_resent).stops(missed)
            }
        }
    }
}
