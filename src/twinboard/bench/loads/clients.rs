//! The MQTT logic of the publishers and subscribers of `twinboard bench`. It does no I/O: it takes
//! packets, and writes bytes into a buffer.
//!
//! A subscriber only acknowledges. A publisher sends as fast as two limits allow: the *window* is
//! how many of its messages may be unacknowledged, and the *lag* is how many messages it may be
//! ahead of the slowest subscriber.

use crate::bench::error::LoadError;
use crate::bench::frame::{Frame, PacketKind, ReceivedPublish};
use crate::bench::options::Protocol;
use crate::bench::packet::{PublishOptions, Template, acknowledge};

/// How many messages of QoS 0 are written before other connections are served.
const QOS0_BATCH: u64 = 400;
/// The step between topics. A prime reaches every topic unless it divides their number.
const STRIDE: u64 = 7919;

#[derive(Debug)]
pub(crate) struct Publisher {
    template: Template,
    qos: u8,
    /// Packet ids that are not in use, at most `window`.
    free_ids: Vec<u16>,
    window: usize,
    pub sent: u64,
    /// Up to this number, lost messages are not waited for.
    skipped: u64,
    /// How many numbered topics are used in turn, not in ascending order. `None`: each message has
    /// its own topic.
    pub topic_count: Option<u64>,
}

impl Publisher {
    pub(crate) fn new(options: &PublishOptions<'_>, window: u16) -> Self {
        let window = window.max(1);
        Self {
            template: Template::new(options),
            qos: options.qos,
            free_ids: (1..=window).rev().collect(),
            window: window.into(),
            sent: 0,
            skipped: 0,
            topic_count: None,
        }
    }

    /// The number in the next message.
    #[inline]
    fn number(&self) -> u64 {
        self.topic_count.map_or(self.sent, |topics| self.sent.wrapping_mul(STRIDE) % topics)
    }

    /// Messages that the broker has acknowledged. At QoS 0, all that were sent.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.sent - (self.window - self.free_ids.len()) as u64
    }

    /// Whether the broker has acknowledged all messages. Always true at QoS 0.
    pub(crate) fn all_acknowledged(&self) -> bool {
        self.qos == 0 || self.free_ids.len() == self.window
    }

    /// Stops waiting for messages that have not arrived.
    pub(crate) fn skip_lost(&mut self) {
        self.skipped = self.sent;
    }

    /// Writes the messages that may be sent now: those below `end` that are at most `lag` ahead of
    /// `reached`, the slowest subscriber's number. Returns true if more could be written at once.
    pub(crate) fn write_messages(
        &mut self,
        out: &mut Vec<u8>,
        reached: u64,
        lag: u64,
        end: u64,
    ) -> bool {
        let end = end.min(reached.max(self.skipped).saturating_add(lag));
        if self.qos == 0 {
            let until = end.min(self.sent + QOS0_BATCH);
            while self.sent < until {
                self.template.write(out, 0, self.number());
                self.sent += 1;
            }
            return self.sent < end;
        }
        while self.sent < end {
            let Some(id) = self.free_ids.pop() else { break };
            self.template.write(out, id, self.number());
            self.sent += 1;
        }
        false
    }

    /// Processes an acknowledgement and answers a PUBREC with PUBREL.
    pub(crate) fn handle_ack(
        &mut self,
        frame: &Frame<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), LoadError> {
        match frame.kind() {
            PacketKind::PubAck | PacketKind::PubComp => self.free_ids.push(frame.id()?),
            PacketKind::PubRec => acknowledge(out, PacketKind::PubRel, frame.id()?),
            _ => return Ok(()),
        }
        if frame.reason() >= 0x80 {
            return Err(LoadError::MessageRefused(frame.reason()));
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubscriberEvent {
    Message(ReceivedPublish),
    /// PUBREL: the broker has released a message of QoS 2.
    Released,
    Other,
}

/// Processes a packet of a subscriber, and writes the acknowledgement.
#[inline]
pub(crate) fn handle_packet(
    frame: &Frame<'_>,
    protocol: Protocol,
    out: &mut Vec<u8>,
) -> Result<SubscriberEvent, LoadError> {
    match frame.kind() {
        PacketKind::Publish => {
            let message = frame.parse_publish(protocol)?;
            match message.qos {
                0 => {}
                1 => acknowledge(out, PacketKind::PubAck, message.id),
                _ => acknowledge(out, PacketKind::PubRec, message.id),
            }
            Ok(SubscriberEvent::Message(message))
        }
        PacketKind::PubRel => {
            acknowledge(out, PacketKind::PubComp, frame.id()?);
            Ok(SubscriberEvent::Released)
        }
        _ => Ok(SubscriberEvent::Other),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn publisher(qos: u8) -> Publisher {
        let options = PublishOptions {
            protocol: Protocol::V311,
            topic: "a",
            qos,
            retain: false,
            numbered: false,
            payload_bytes: 10,
            publisher: 0,
        };
        Publisher::new(&options, 3)
    }

    fn acknowledge_with(publisher: &mut Publisher, bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        let frame = Frame::split(bytes).expect("a packet").expect("a whole one");
        publisher.handle_ack(&frame, &mut out).expect("nothing is refused");
        out
    }

    #[test]
    fn the_window_limits_unacknowledged_messages() {
        for (qos, answers) in
            [(1, vec![[0x40, 2, 0, 1]]), (2, vec![[0x50, 2, 0, 1], [0x70, 2, 0, 1]])]
        {
            let mut publisher = publisher(qos);
            publisher.write_messages(&mut Vec::new(), 0, 100, u64::MAX);
            assert_eq!((publisher.sent, publisher.all_acknowledged()), (3, false));
            publisher.write_messages(&mut Vec::new(), 0, 100, u64::MAX);
            assert_eq!(publisher.sent, 3);
            for answer in answers {
                let answer_bytes = acknowledge_with(&mut publisher, &answer);
                assert_eq!(answer_bytes.is_empty(), answer[0] != 0x50);
            }
            publisher.write_messages(&mut Vec::new(), 0, 100, u64::MAX);
            assert_eq!(publisher.sent, 4);
        }
    }

    #[test]
    fn lag_limits_messages_ahead_of_the_slowest_subscriber() {
        let mut publisher = publisher(0);
        assert!(publisher.write_messages(&mut Vec::new(), 0, 1000, u64::MAX));
        while publisher.write_messages(&mut Vec::new(), 0, 1000, u64::MAX) {}
        assert_eq!(publisher.sent, 1000);
        publisher.write_messages(&mut Vec::new(), 10, 1000, u64::MAX);
        assert_eq!(publisher.sent, 1010);
        publisher.skip_lost();
        publisher.write_messages(&mut Vec::new(), 10, 1000, 1100);
        assert_eq!(publisher.sent, 1100);
    }

    #[test]
    fn a_refused_message_is_an_error() {
        let frame = Frame { first_byte: 0x40, body: &[0, 1, 0x97], length: 5 };
        let refused = publisher(1).handle_ack(&frame, &mut Vec::new());
        assert_matches!(refused, Err(LoadError::MessageRefused(0x97)));
    }
}
