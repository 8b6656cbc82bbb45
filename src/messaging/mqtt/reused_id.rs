//! Tells a resent QoS 2 PUBLISH from a new one that has the packet id and the content of an
//! unreleased message from an earlier connection. The brokers and the verdict share this rule.
//!
//! A resend must have DUP, and a new message must have a free id [MQTT-3.3.1-1, MQTT-2.3.1-2]. Real
//! clients break both rules. One that has lost its state counts from 1 again, up to the open id.
//! One that resends without DUP has counted on, so its new messages have later ids.

use super::PacketId;
use super::packet::Publish;

/// Whether such a PUBLISH is a new message. `last_new` is the id of the last new QoS 2 message on
/// its connection.
pub fn is_new_message(publish: &Publish, last_new: Option<PacketId>) -> bool {
    let Some((id, last_new)) = publish.packet_id.zip(last_new) else { return false };
    // Id 1 follows 65,535.
    let has_counted_up = id.get().wrapping_sub(last_new.get()) <= u16::MAX / 2;
    !publish.dup && has_counted_up
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mqtt::{Message, QoS, Topic};

    #[test]
    fn only_a_client_that_counts_up_to_an_open_id_sends_a_new_message() {
        let message =
            Message::new(Topic::parse("n").expect("a topic"), "", QoS::ExactlyOnce, false);
        let is_new = |last_new, id, dup| {
            let publish = Publish { dup, ..Publish::of(&message, PacketId::new(id)) };
            is_new_message(&publish, PacketId::new(last_new))
        };
        assert!(is_new(1, 2, false) && is_new(3, 40, false) && is_new(65_535, 1, false));
        assert!(!is_new(1, 2, true), "it has DUP");
        assert!(!is_new(0, 2, false), "resends come first");
        assert!(!is_new(15, 10, false) && !is_new(2, 65_534, false), "the client has counted on");
    }
}
