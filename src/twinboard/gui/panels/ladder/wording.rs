//! Puts packets, events and payloads into words for the *Packets* tab.

use twinboard_configuration::system::System;
use twinboard_execution::run::story::payload_text;
use twinboard_execution::trace::{Event, PacketEvent, fault_text};
use twinboard_messaging::standby;
use twinboard_messaging::text::visible;

use super::fence::without_fence;
use crate::gui::texts::event_text::EventText;
use crate::gui::texts::{handshake_text, names};

/// The number of bytes of a payload that are shown in the details.
const MAX_PAYLOAD: usize = 2_000;

/// A packet with what its message says: `PUBLISH 3 sensors/all QoS 2 retained "sensor 2 KO"`.
pub(super) fn packet_text(packet: &PacketEvent) -> String {
    packet.describe_briefly(|payload| {
        let summary = payload_text(payload);
        // JSON has quotes of its own, and "(empty)" is a description.
        if summary.starts_with(['{', '(']) { summary } else { format!("\"{summary}\"") }
    })
}

/// "copy 249" or "clear"; none unless the packet is on the link to a standby.
pub(super) fn standby_label(packet: &PacketEvent) -> Option<String> {
    standby::label(packet.publish()?, payload_text).map(visible)
}

/// The label of a hop, in ever fewer words. Only the `first` of its row names the whole message.
pub(super) fn hop_texts(hop: &PacketEvent, first: &PacketEvent, is_repeat: bool) -> Vec<String> {
    let Some(publish) = hop.publish() else { return vec![packet_text(hop)] };
    if let Some(label) = standby_label(hop) {
        let effect = fault_text::effect_on(hop);
        return vec![if effect.is_empty() { label } else { format!("{label}, {effect}") }];
    }
    let topic = handshake_text::topic(hop);
    let mut facts = vec![publish.qos.to_string()];
    if publish.dup {
        facts.push("resent".to_owned());
    } else if publish.retain && hop.receiver().as_board().is_none() {
        facts.push("retained".to_owned());
    } else if is_repeat {
        facts.push("once more".to_owned());
    }
    if !fault_text::effect_on(hop).is_empty() {
        facts.push(fault_text::effect_on(hop).to_owned());
    }
    let facts = facts.join(", ");
    if std::ptr::eq(hop, first) {
        let message = handshake_text::message(hop);
        let whole = format!("{message}, {facts}");
        // The content matters more than the QoS, but less than a resend or a fault.
        let is_usual = facts == publish.qos.to_string();
        let shorter = [is_usual.then_some(message), Some(format!("{topic}, {facts}")), Some(topic)];
        [whole].into_iter().chain(shorter.into_iter().flatten()).collect()
    } else if hop.topic() == first.topic() {
        vec![facts, publish.qos.to_string()]
    } else {
        vec![format!("as {topic}, {facts}"), format!("as {topic}"), "renamed".to_owned()]
    }
}

/// An event in one line: "Board 1 -> Board 2: PUBLISH 1 a QoS 2, dropped".
pub(super) fn row_text(system: &System, event: &Event) -> String {
    let name = |end| names::endpoint(system, end);
    let text = match (event, event.action_text()) {
        (Event::Packet(packet), _) => format!(
            "{} -> {}: {}",
            name(packet.sender()),
            name(packet.receiver()),
            packet_text(packet)
        ),
        (Event::Cable { .. }, Some(action)) => {
            format!("{}: {}", names::place(system, action.subject), action.long)
        }
        (_, Some(action)) => format!("{}: {}", names::place(system, action.subject), action.short),
        (Event::Note(_) | Event::Fresh | Event::Missed { .. }, _) => event.describe(),
        _ => {
            let EventText { subject, text, .. } = EventText::in_system(system, event);
            format!("{subject}: {text}")
        }
    };
    let text = without_fence(event, visible(text));
    match event {
        Event::Packet(packet) if !fault_text::effect_on(packet).is_empty() => {
            format!("{text}, {}", fault_text::effect_on(packet))
        }
        _ => text,
    }
}

/// The payload as text, or as hexadecimal numbers.
pub(crate) fn payload(bytes: &[u8]) -> String {
    let shown = &bytes[..bytes.len().min(MAX_PAYLOAD)];
    let text = match std::str::from_utf8(shown) {
        Ok(text) => text.to_owned(),
        // The last character may be cut.
        Err(error) if error.error_len().is_none() => {
            String::from_utf8_lossy(&shown[..error.valid_up_to()]).into_owned()
        }
        Err(_) => {
            let bytes: Vec<String> = shown.iter().map(|byte| format!("{byte:02x}")).collect();
            bytes.join(" ")
        }
    };
    if shown.len() < bytes.len() { format!("{text}…") } else { text }
}
