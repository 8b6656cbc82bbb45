//! Records the acknowledgements of QoS 1 and 2 in the ledger.
//!
//! For a message that comes to a broker, PUBACK or PUBREC is the broker's promise, and the end of
//! the handshake makes its deliveries [due](super::incoming). For a message that a broker sends,
//! the end of the handshake finishes that delivery. On a bridge both ends are brokers, so one
//! packet has both meanings.

use std::sync::Arc;

use twinboard_messaging::mqtt::{Packet, PacketId, QoS};

use super::Ledger;
use super::connections::ConnectionEnd;
use super::message::{DeliveryProgress, Message, MessageKey};
use super::outgoing::PublishPacket;
use crate::trace::{Endpoint, Entry, PacketEvent};
use crate::verdict::Cause;
use crate::verdict::quirks::Quirk;
use crate::verdict::tracker::SessionKey;

impl Ledger {
    /// Records a PUBACK, PUBREC, PUBREL or PUBCOMP that arrived. An end is `None` if it is a
    /// client.
    pub(super) fn handshake(
        &mut self,
        sender: Option<&ConnectionEnd>,
        receiver: Option<&ConnectionEnd>,
        packet: &Packet,
        entry: &Arc<Entry>,
    ) {
        match packet {
            Packet::PubAck(ack) | Packet::PubRec(ack) => {
                let accepted = !ack.reason.is_error();
                let ends_handshake = matches!(packet, Packet::PubAck(_)) || !accepted;
                // With its acknowledgement, the broker accepts or refuses the message.
                if let Some(end) = sender
                    && let Some(incoming) = self.session(&end.session).incoming.get(&ack.id)
                {
                    let message = incoming.message;
                    let is_first = self.acknowledged(message, ack.reason, entry);
                    self.count_acknowledgement(is_first, entry);
                    if ends_handshake {
                        if accepted {
                            self.mark_due(message);
                        }
                        self.session(&end.session).incoming.remove(&ack.id);
                    }
                }
                if let Some(end) = receiver {
                    self.add_handshake_packet(end, ack.id, entry, ends_handshake);
                }
            }
            Packet::PubRel(ack) => {
                if let Some(end) = sender {
                    self.add_handshake_packet(end, ack.id, entry, false);
                }
                // PUBREL frees the packet id: the next PUBLISH with it is a new message.
                if let Some(end) = receiver {
                    self.resends.release(&end.session, ack.id);
                    let session = self.session(&end.session);
                    // A new process of a client may release an id that the broker had not saved.
                    if let Some(incoming) = session.incoming.remove(&ack.id)
                        && !self.is_unsaved_by_journal(incoming.message)
                    {
                        self.session(&end.session).released.insert(ack.id, incoming.message);
                        self.add_packet(incoming.message, entry);
                        // A broker may end before it reads the PUBREL. If it reports the messages
                        // that it accepts, the next PUBLISH shows whether the id is free.
                        let message = self.messages.get(incoming.message);
                        if message.is_some_and(|message| message.number.is_some()) {
                            self.brokers.add_used_id(&end.session, ack.id);
                        }
                    }
                }
            }
            Packet::PubComp(ack) => {
                if let Some(end) = sender {
                    let released = self.session(&end.session).released.remove(&ack.id);
                    if let Some(message) = released {
                        self.brokers.take_used_id((*end.session).clone(), ack.id);
                        self.add_packet(message, entry);
                        self.mark_due(message);
                    } else if self.has_quirk(&end.session.broker, Quirk::SavesWithoutEvents) {
                        self.brokers.take_used_id((*end.session).clone(), ack.id);
                    }
                }
                if let Some(end) = receiver {
                    self.add_handshake_packet(end, ack.id, entry, true);
                }
            }
            _ => {}
        }
    }

    fn is_unsaved_by_journal(&self, key: MessageKey) -> bool {
        self.messages.get(key).is_some_and(|message| {
            message.passed_on == 0
                && !message.promised
                && self.has_quirk(&message.broker, Quirk::SavesWithoutEvents)
        })
    }

    /// Whether a publisher waits for the end of a handshake that it has begun on its present
    /// connection to this broker, and no dropped packet explains that.
    #[cfg(any(feature = "live", test))]
    pub(crate) fn is_accepting_message(&self, broker: &Endpoint) -> bool {
        let Some(broker) = self.brokers.get(&self.broker_of(broker)) else { return false };
        let open = broker.sessions.values().flat_map(|session| {
            let unreleased = session.incoming.values().map(|incoming| &incoming.message);
            unreleased.chain(session.released.values())
        });
        open.filter_map(|key| self.messages.get(*key)?.last_publish())
            .filter_map(|publish| self.tracker().connection(publish.connection.number))
            .any(|connection| !connection.dropped)
    }

    /// Whether the publisher has released the id of a message that its broker had not saved. It
    /// must not send that PUBLISH again. [MQTT-4.3.3-1]
    pub(super) fn is_released_unsaved(&self, message: &Message) -> bool {
        let session = self.find_session(&message.publisher_key());
        let open = message.packet_id.and_then(|id| session?.incoming.get(&id));
        self.is_unsaved_by_journal(message.key) && open.is_none_or(|it| it.message != message.key)
    }

    /// Adds a cause if a user's client has published a message again, where it had to repeat only
    /// the PUBREL. [MQTT-4.3.3-1] The message has just been acknowledged.
    pub(super) fn note_publish_after_pubrel(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        let publisher = message.publisher_key();
        let released = message
            .packet_id
            .and_then(|id| self.messages.get(*self.find_session(&publisher)?.released.get(&id)?));
        if released.is_some_and(|released| released.content() == message.content())
            && message.passed_on > 0
            && self.clients.iter().any(|client| client.session == publisher)
        {
            self.causes.add(Cause::PublishAfterPubrel, &publisher, || {
                format!(
                    "`{}` repeated a PUBLISH on {} after its PUBREL, so subscribers can get it \
                     twice in spite of QoS 2",
                    publisher.client, message.topic
                )
            });
        }
    }

    /// Adds a packet to the delivery that the broker at `end` has sent with this packet id.
    fn add_handshake_packet(
        &mut self,
        end: &ConnectionEnd,
        id: PacketId,
        entry: &Arc<Entry>,
        ends_handshake: bool,
    ) {
        // Of two handshakes with one packet id, the older one ends first.
        let outgoing = match self.rumqttd.displaced.get_mut(&*end.session) {
            Some(displaced) if ends_handshake && displaced.contains_key(&id) => displaced,
            _ => &mut self.session(&end.session).outgoing,
        };
        let Some(key) = outgoing.get(&id).copied() else { return };
        if ends_handshake {
            outgoing.remove(&id);
        }
        self.resume_unfinished(&end.session, key);
        if let Some(delivery) = self.messages.delivery_mut(key) {
            delivery.packets.push(Arc::clone(entry));
            if ends_handshake && delivery.progress.arrived() {
                delivery.progress = DeliveryProgress::Done;
            }
        }
    }

    /// Frees the packet id of a PUBLISH from a broker that reuses ids, if the last delivery with
    /// that id has had its PUBREL. The receiver takes the PUBLISH for a new message, even if its
    /// content is equal. [MQTT-4.3.3-2]
    pub(super) fn displace_released_delivery(&mut self, to: &SessionKey, sent: &PublishPacket<'_>) {
        let publish = sent.publish;
        // A PUBLISH that a cable repeats has DUP, and is still the old message.
        if publish.dup || !self.has_quirk(&to.broker, Quirk::ReusesPacketIds) {
            return;
        }
        let Some(id) = publish.packet_id else { return };
        let Some(&(message_key, index)) = self.session(to).outgoing.get(&id) else { return };
        let Some(message) = self.messages.get(message_key) else { return };
        let last_entry = message.deliveries[index].packets.last();
        let Some(last) = last_entry.and_then(|entry| entry.packet_event()) else { return };
        if !matches!(last.packet(), Some(Packet::PubRel(_))) {
            return;
        }
        // The PUBREL of an earlier connection gets no answer any more.
        let awaits_pubcomp = last.connection.number == sent.connection;
        self.session(to).outgoing.remove(&id);
        if awaits_pubcomp {
            self.rumqttd.displaced.entry(to.clone()).or_default().insert(id, (message_key, index));
        }
    }

    /// Counts the first acknowledgement of each message that arrives at a program.
    fn count_acknowledgement(&mut self, is_first: bool, entry: &Entry) {
        if let Some(Endpoint::Program(name)) = entry.packet_event().map(PacketEvent::receiver) {
            *self.anomalies.answered.entry(name.clone()).or_default() += u64::from(is_first);
        }
    }

    /// Ends the open handshakes of a connection, if its broker forgets them. No PUBCOMP follows, so
    /// its PUBREC makes a message due.
    pub(super) fn cut_handshakes(&mut self, key: &SessionKey) {
        if !self.has_quirk(&key.broker, Quirk::ForgetsHandshakes) {
            return;
        }
        let Some(session) = self.find_session(key) else { return };
        let incoming = session
            .incoming
            .values()
            .map(|publish| publish.message)
            .chain(session.released.values().copied());
        let promised: Vec<_> = incoming
            .filter(|message| self.messages.get(*message).is_some_and(|message| message.promised))
            .collect();
        let has_arrived = |(message, index): &(MessageKey, usize)| {
            self.messages.get(*message).is_some_and(|message| {
                let delivery = &message.deliveries[*index];
                delivery.qos == QoS::ExactlyOnce && delivery.progress.arrived()
            })
        };
        // An acknowledged incoming message may now be lost, and a delivered one may be sent again.
        if !promised.is_empty() || session.persistent && session.outgoing.values().any(has_arrived)
        {
            let broker = SessionKey::of_whole_broker(&key.broker);
            self.causes.add(Cause::CutHandshake, &broker, || {
                format!(
                    "a connection of `{}` ended during a handshake of QoS 2, and rumqttd can then \
                     lose or duplicate that message",
                    key.broker
                )
            });
        }
        // What has not arrived is sent again like a new message, under any packet id.
        let session = self.brokers.session(key);
        for (id, (message_key, index)) in session.outgoing.clone() {
            if let Some(message) = self.messages.get(message_key)
                && message.deliveries[index].progress == DeliveryProgress::Sent
            {
                session.outgoing.remove(&id);
                session.add_pending((message_key, index), message.sent_content(index));
            }
        }
        session.incoming.retain(|_, publish| !promised.contains(&publish.message));
        session.released.clear();
        for message in promised {
            self.mark_due(message);
        }
    }

    /// Whether a broker has acknowledged a message, and has forgotten it with the connection on
    /// which it awaited the PUBREL. No disk would have saved that message.
    pub(in crate::verdict) fn is_forgotten_at_cut(&self, message: &Message) -> bool {
        let Some(publish) = message.last_publish() else { return false };
        self.has_quirk(&message.broker, Quirk::ForgetsHandshakes)
            && message.promised
            && message.qos_on_arrival() == QoS::ExactlyOnce
            && !message.has_pubrel()
            && self.tracker().connection(publish.connection.number).is_none()
    }

    /// The remote broker has lost the session, so the bridge sends its unfinished messages again,
    /// as new.
    pub(super) fn requeue_deliveries(&mut self, bridge: &SessionKey) {
        let unfinished = std::mem::take(&mut self.session(bridge).outgoing);
        for delivery in unfinished.into_values() {
            self.make_pending(bridge, delivery);
        }
        self.session(bridge).newest.clear();
    }
}
