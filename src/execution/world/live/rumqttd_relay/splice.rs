//! Decides which packets pass between the two connections of a [relay](super). This file has no
//! socket and no clock; `task.rs` drives it.
//!
//! As in a bridge's rules, the direction `Out` is from the local broker to the remote one, and `In`
//! is back. In a method with a `direction`, "this broker" is the one that sends in that direction.
//!
//! Each PUBLISH goes on with its packet id, and the other broker's answers come back. So a
//! handshake reaches from one broker to the other, and the relay never acknowledges a message that
//! only it has.
//!
//! A bridge also brings the retained messages when it connects, but rumqttd may send a subscriber
//! only some of them. Then `task.rs` fetches them separately. From [`Splice::await_retained`] until
//! [`Splice::pass_retained`], the splice notes which have crossed anyway, so none is sent twice.

use std::collections::{BTreeSet, VecDeque};

use twinboard_configuration::conf::rumqttd::{Refusal, check_message};
use twinboard_messaging::broker::BridgeSettings;
use twinboard_messaging::mqtt::packet::{Packet, Publish};
use twinboard_messaging::mqtt::{Direction, PacketId, QoS, Topic};

use super::end::BrokerKind;
use crate::engine::rumqttd::AckOrder;

/// The unfinished messages that one of the two brokers has sent. An `AckOrder` keeps the relay's
/// own answers behind those that the other broker still owes, because MQTT fixes their order.
#[derive(Debug, Default)]
struct Sender {
    /// Its PUBLISH packets without PUBACK or PUBREC.
    published: AckOrder<Packet>,
    /// Its PUBREL packets without PUBCOMP.
    released: AckOrder<Packet>,
    /// Its QoS 2 messages that were passed on in this connection, until their PUBREL.
    unreleased: BTreeSet<PacketId>,
    /// Its messages for which the other broker has no room yet. They are not acknowledged, so the
    /// sender limits them.
    waiting: VecDeque<Publish>,
    /// The topics on which a retained message has crossed since [`Splice::await_retained`]. `None`
    /// while its retained messages are not awaited.
    retained_crossed: Option<BTreeSet<Topic>>,
}

/// The array index of the broker that sends in this direction.
fn sender_index(direction: Direction) -> usize {
    direction as usize
}

/// The array index of the broker that receives in this direction.
fn receiver_index(direction: Direction) -> usize {
    direction.opposite() as usize
}

/// The state of one pair of connections. Its arrays have the local broker, then the remote one.
#[derive(Debug)]
pub(super) struct Splice<'a> {
    bridge: &'a BridgeSettings,
    engines: [BrokerKind; 2],
    max_inflight: [u16; 2],
    senders: [Sender; 2],
    /// Why messages were kept from rumqttd, until [`Self::take_refusals`].
    refusals: Vec<Refusal>,
}

impl<'a> Splice<'a> {
    pub(super) fn new(
        bridge: &'a BridgeSettings,
        engines: [BrokerKind; 2],
        max_inflight: [u16; 2],
    ) -> Self {
        Self { bridge, engines, max_inflight, senders: Default::default(), refusals: Vec::new() }
    }

    /// Turns a packet of one broker into the packet for the other one; `None` if nothing is to be
    /// sent now. It may make room for [`Self::next_waiting`].
    pub(super) fn pass(&mut self, direction: Direction, packet: Packet) -> Option<Packet> {
        let from = sender_index(direction);
        let to = receiver_index(direction);
        match &packet {
            Packet::Publish(publish)
                if publish.packet_id.is_some() && !self.has_room(direction) =>
            {
                self.senders[from].waiting.push_back(publish.clone());
                return None;
            }
            Packet::Publish(publish) => {
                return self.publish(direction, publish).map(Packet::Publish);
            }
            Packet::PubAck(ack) | Packet::PubRec(ack) => {
                self.senders[to].published.answered(ack.id.get());
            }
            Packet::PubComp(ack) => self.senders[to].released.answered(ack.id.get()),
            Packet::PubRel(ack) => {
                let sender = &mut self.senders[from];
                // rumqttd has lost that message with the last connection, and would close each new
                // one at this PUBREL.
                if !sender.unreleased.remove(&ack.id)
                    && self.engines[to] == BrokerKind::PlainRumqttd
                {
                    sender.released.answer_instead(ack.id.get(), Packet::PubComp(ack.id.into()));
                    return None;
                }
                sender.released.passed_on(ack.id.get());
            }
            _ => return None,
        }
        Some(packet)
    }

    /// Whether the receiving broker can take another message. Mosquitto acknowledges and drops a
    /// message while `max_inflight_messages` of that client still await their PUBREL.
    fn has_room(&self, direction: Direction) -> bool {
        let to = receiver_index(direction);
        let limit = usize::from(self.max_inflight[to]);
        let is_unlimited = self.engines[to].is_rumqttd() || limit == 0;
        is_unlimited || self.senders[sender_index(direction)].unreleased.len() < limit
    }

    /// The next message of this broker that has waited for room. Take them all before the next
    /// [`Self::pass`].
    pub(super) fn next_waiting(&mut self, direction: Direction) -> Option<Packet> {
        while self.has_room(direction) {
            let publish = self.senders[sender_index(direction)].waiting.pop_front()?;
            if let Some(publish) = self.publish(direction, &publish) {
                return Some(Packet::Publish(publish));
            }
        }
        None
    }

    /// Applies the bridge's rules to a PUBLISH. Returns `None` if it must not cross: then the relay
    /// acknowledges it itself, through [`Self::next_answer`].
    fn publish(&mut self, direction: Direction, publish: &Publish) -> Option<Publish> {
        let from = sender_index(direction);
        let to = receiver_index(direction);
        // A session may have the subscription of a rule that was removed.
        let mut topic =
            self.bridge.rules.forward(direction, &publish.topic).map(|(_, topic)| topic);
        if self.engines[to].is_rumqttd()
            && let Some(new_topic) = &topic
            && let Err(refusal) = check_message(new_topic, &publish.payload, publish.qos)
        {
            // rumqttd would close the connection, and get the same message on the next one.
            self.refusals.push(refusal);
            topic = None;
        }
        if let Some(id) = publish.packet_id {
            let sender = &mut self.senders[from];
            let is_qos2 = publish.qos == QoS::ExactlyOnce;
            if topic.is_some() {
                sender.published.passed_on(id.get());
                if is_qos2 {
                    sender.unreleased.insert(id);
                }
            } else {
                let answer = if is_qos2 { Packet::PubRec } else { Packet::PubAck };
                sender.published.answer_instead(id.get(), answer(id.into()));
            }
        }
        let topic = topic?;
        // Both brokers now have this retained message, so `pass_retained` must skip its topic.
        for (end, name) in [(from, &publish.topic), (to, &topic)] {
            if publish.retain
                && let Some(crossed) = &mut self.senders[end].retained_crossed
            {
                crossed.insert(name.clone());
            }
        }
        let retain = publish.retain && (direction == Direction::In || self.bridge.outgoing_retain);
        // rumqttd remembers no earlier attempt, and would pass the flag on to its subscribers.
        let dup = publish.dup && self.engines[to] != BrokerKind::PlainRumqttd;
        Some(Publish { dup, retain, topic, ..publish.clone() })
    }

    /// Why messages were dropped since the last call.
    pub(super) fn take_refusals(&mut self) -> Vec<Refusal> {
        std::mem::take(&mut self.refusals)
    }

    /// The next packet with which the relay itself answers this broker.
    pub(super) fn next_answer(&mut self, direction: Direction) -> Option<Packet> {
        let sender = &mut self.senders[sender_index(direction)];
        sender.published.next_due().or_else(|| sender.released.next_due())
    }

    /// Begins to note which retained messages cross, so that [`Self::pass_retained`] skips them.
    pub(super) fn await_retained(&mut self, direction: Direction) {
        self.senders[sender_index(direction)].retained_crossed = Some(BTreeSet::new());
    }

    /// Whether a new message of this broker would overtake none of its older ones.
    pub(super) fn is_idle(&self, direction: Direction) -> bool {
        let sender = &self.senders[sender_index(direction)];
        sender.published.is_empty() && sender.unreleased.is_empty()
    }

    /// Takes the retained messages that were fetched from this broker, and returns those that the
    /// other one still lacks, each once.
    pub(super) fn pass_retained(
        &mut self,
        direction: Direction,
        retained: &[Publish],
    ) -> Vec<Publish> {
        let mut crossed =
            self.senders[sender_index(direction)].retained_crossed.take().unwrap_or_default();
        let missing = retained.iter().filter(|publish| crossed.insert(publish.topic.clone()));
        missing.filter_map(|publish| self.publish(direction, publish)).collect()
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::mosquitto::Config;
    use twinboard_messaging::mqtt::Direction::{In, Out};
    use twinboard_messaging::mqtt::Message;

    use super::*;

    fn bridge() -> BridgeSettings {
        let conf = Config::parse(
            "b.conf",
            "connection b\naddress a\ntopic # both 2 here/ there/\n",
            "host",
        );
        conf.expect("valid").settings.bridges.remove(0)
    }

    fn id(number: u16) -> PacketId {
        PacketId::new(number).expect("not 0")
    }

    /// A retained QoS 2 PUBLISH with the packet id `number`, and `size` bytes of payload.
    fn publish(topic: &str, number: u16, size: usize) -> Packet {
        let message = Message::new(
            Topic::parse(topic).expect("a topic"),
            vec![0; size],
            QoS::ExactlyOnce,
            true,
        );
        Packet::Publish(Publish::of(&message, Some(id(number))))
    }

    #[test]
    fn what_cannot_cross_is_answered_after_the_messages_before_it() {
        let bridge = bridge();
        let mut splice = Splice::new(&bridge, [BrokerKind::PlainRumqttd; 2], [20; 2]);
        assert_eq!(splice.pass(Out, publish("here/a", 1, 1)), Some(publish("there/a", 1, 1)));
        assert_eq!(splice.pass(Out, publish("old", 2, 1)), None);
        assert_eq!(splice.pass(Out, publish("here/large", 3, 1 << 20)), None);
        assert_eq!(splice.take_refusals(), [Refusal::TooLarge("there/large".to_owned())]);
        assert_eq!(splice.next_answer(Out), None);
        let pubrec = |number| Packet::PubRec(id(number).into());
        assert_eq!(splice.pass(In, pubrec(1)), Some(pubrec(1)));
        assert_eq!(
            [(); 3].map(|()| splice.next_answer(Out)),
            [Some(pubrec(2)), Some(pubrec(3)), None]
        );
    }

    #[test]
    fn a_message_waits_until_the_receiver_has_room() {
        let bridge = bridge();
        let mut splice =
            Splice::new(&bridge, [BrokerKind::PlainRumqttd, BrokerKind::Other], [20, 1]);
        let passed = [("here/a", 1), ("old", 2), ("here/b", 3), ("here/c", 4)]
            .map(|(topic, number)| splice.pass(Out, publish(topic, number, 1)));
        assert_eq!(passed, [Some(publish("there/a", 1, 1)), None, None, None]);
        splice.pass(In, Packet::PubRec(id(1).into()));
        assert_eq!(splice.next_waiting(Out), None);
        splice.pass(Out, Packet::PubRel(id(1).into()));
        assert_eq!(
            [(); 2].map(|()| splice.next_waiting(Out)),
            [Some(publish("there/b", 3, 1)), None]
        );
    }

    #[test]
    fn only_plain_rumqttd_is_spared_the_pubrel_of_an_earlier_connection() {
        let bridge = bridge();
        let pubrel = Packet::PubRel(id(7).into());
        let mut splice = Splice::new(
            &bridge,
            [BrokerKind::RumqttdWithJournal, BrokerKind::PlainRumqttd],
            [20; 2],
        );
        assert_eq!(
            (splice.pass(In, pubrel.clone()), splice.next_answer(In)),
            (Some(pubrel.clone()), None)
        );
        assert_eq!(
            (splice.pass(Out, pubrel), splice.next_answer(Out)),
            (None, Some(Packet::PubComp(id(7).into())))
        );
    }
}
