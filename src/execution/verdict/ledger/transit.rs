//! Decides whether a message that has not arrived at the end of a run is lost, or still on its way:
//! in a cable, or in the queue of a broker that has not had the chance to send it.
//!
//! Only a fault on the message's own way counts, and a delay counts only for as long as it can
//! last. After 10 s, for example, a delay of 20 s on the subscriber's cable excuses a missing
//! message, but a delay of 50 ms does not.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::system::CableName;
use twinboard_messaging::cable::FaultKind;
use twinboard_messaging::mqtt::QoS;

use super::{Delivery, DeliveryProgress, DeliveryStatus, Ledger, Message, Session};
use crate::trace::{BridgeFacts, Connection, Endpoint, Event};
use crate::verdict::LOST_AFTER;
use crate::verdict::tracker::TrackedConnection;

/// From this delay on, a connection always counts as held up. A run that ends with different states
/// waits for a shorter delay to pass.
const LONG_DELAY: Duration = Duration::from_secs(1);
/// A PUBLISH has at most about this many bytes besides its topic and its payload.
const HEADER_BYTES: usize = 64;

/// Answers what may still be on its way, at the present time of a ledger.
pub(crate) struct Transit<'a> {
    ledger: &'a Ledger,
    /// False if the cables are known to hold no packet, whatever faults they have.
    may_hold_packets: bool,
    /// The size of the largest message, in bytes. It decides how long a slow cable can show no
    /// packet.
    largest_bytes: usize,
    /// When each connection last had a packet other than a ping.
    last_on_connection: BTreeMap<u64, Duration>,
    /// When each cable last had a packet other than a ping.
    last_on_cable: BTreeMap<&'a CableName, Duration>,
    /// When the last command may have freed a way. It is not before the oldest entry that is still
    /// known.
    last_command: Duration,
}

impl<'a> Transit<'a> {
    pub(crate) fn of(ledger: &'a Ledger, may_hold_packets: bool) -> Self {
        let sizes =
            ledger.messages().map(|message| message.payload.len() + message.topic.as_str().len());
        let mut transit = Self {
            ledger,
            may_hold_packets,
            largest_bytes: sizes.max().unwrap_or_default() + HEADER_BYTES,
            last_on_connection: BTreeMap::new(),
            last_on_cable: BTreeMap::new(),
            last_command: ledger.entries.iter().next().map_or(Duration::ZERO, |first| first.at),
        };
        for entry in ledger.entries.iter() {
            match &entry.event {
                Event::Packet(event)
                    if !event.packet().is_some_and(|packet| packet.kind().is_ping()) =>
                {
                    transit.last_on_connection.insert(event.connection.number, entry.at);
                    for cable in event.connection.cables() {
                        transit.last_on_cable.insert(cable, entry.at);
                    }
                }
                event if event.is_command() => transit.last_command = entry.at,
                _ => {}
            }
        }
        transit
    }

    /// The status of a delivery in the final verdict of a run. What cannot arrive any more is lost.
    pub(in crate::verdict) fn final_status(
        &self,
        message: &Message,
        delivery: &Delivery,
    ) -> DeliveryStatus {
        let status = self.ledger.final_delivery_status(message, delivery);
        if status == DeliveryStatus::Waiting
            || self.ledger.delivery_status(message, delivery) != DeliveryStatus::UnderWay
        {
            return status;
        }
        if self.may_still_arrive(message, delivery) { DeliveryStatus::UnderWay } else { status }
    }

    /// Whether an open delivery to a connected session may still arrive, at the latest when all
    /// faults have ended.
    fn may_still_arrive(&self, message: &Message, delivery: &Delivery) -> bool {
        let Some(session) = self.ledger.find_session(&delivery.to) else { return false };
        if is_overtaken(self.ledger, session, message, delivery) {
            return false;
        }
        let Some(connection) = self.ledger.connection_of(&delivery.to) else { return false };
        let came = message.incoming_packets.last().map_or(Duration::ZERO, |entry| entry.at);
        let may_be_computing = self.ledger.now < self.ledger.held_until(&message.broker)
            && !self.ledger.has_had_time_for(message, &session.queue);
        if may_be_computing || self.may_deliver(connection, came) || self.awaits_pubrel(message) {
            return true;
        }
        // A receiver may stop acknowledging because its own subscribers are held up.
        session.queue.awaits_acknowledgement() && self.may_block_acknowledgements()
    }

    /// Whether the broker waits for the PUBREL of a message, and the publisher has not had the
    /// chance to send it. Mosquitto forwards and retains a message with QoS 2 only after that.
    pub(in crate::verdict) fn awaits_pubrel(&self, message: &Message) -> bool {
        if message.qos != QoS::ExactlyOnce || message.number.is_some() {
            return false;
        }
        let Some(publisher) = self.ledger.find_session(&message.publisher_key()) else {
            return false;
        };
        let incoming = message.packet_id.and_then(|id| publisher.incoming.get(&id));
        if incoming.is_none_or(|incoming| incoming.message != message.key) {
            return false;
        }
        match self.ledger.connection_of(&message.publisher_key()) {
            Some(connection) => connection.dropped || self.may_deliver(connection, Duration::ZERO),
            None => publisher.persistent,
        }
    }

    /// Whether a message is still on its way from its broker over a bridge, or waits unread at the
    /// other end.
    pub(in crate::verdict) fn is_crossing(&self, message: &Message, bridge: &BridgeFacts) -> bool {
        let mut deliveries =
            message.deliveries.iter().filter(|delivery| bridge.other_end(&delivery.to).is_some());
        deliveries.any(|delivery| match delivery.progress {
            DeliveryProgress::NotSent | DeliveryProgress::Sent => {
                self.ledger.delivery_status(message, delivery) != DeliveryStatus::Lost
                    && self.may_still_arrive(message, delivery)
            }
            DeliveryProgress::Arrived => {
                let copy = delivery.child.and_then(|key| self.ledger.message(key));
                copy.is_some_and(|copy| !copy.promised || self.awaits_pubrel(copy))
                    && self.may_still_arrive(message, delivery)
            }
            _ => false,
        })
    }

    /// Whether a bridge is connected, but a fault may keep its packets back. The trace need not
    /// know those packets: they may be subscriptions, will messages, or the retained messages that
    /// it sends when it connects.
    pub(in crate::verdict) fn is_bridge_held_up(&self, bridge: &BridgeFacts) -> bool {
        let connection = self.ledger.connection_of(&bridge.local_key());
        connection.is_some_and(|connection| connection.dropped || self.is_held_up(connection))
    }

    /// Whether a fault may keep back the packets of any open connection.
    pub(crate) fn is_any_connection_held_up(&self) -> bool {
        self.ledger.tracker().connections().any(|connection| self.is_held_up(connection))
    }

    /// The broker from which a bridge has brought a message.
    pub(in crate::verdict) fn came_from(&self, message: &Message) -> Option<&'a Endpoint> {
        Some(self.ledger.behind_bridge(&message.publisher_key())?.0)
    }

    /// Whether a fault may be keeping back a packet of this connection now.
    fn is_held_up(&self, connection: &TrackedConnection) -> bool {
        let delay = self.longest_delay(connection);
        delay >= LONG_DELAY || self.ledger.now < self.last_packet(&connection.ends) + delay
    }

    /// Whether a fault, a dropped packet or a stuck client anywhere may keep a broker from
    /// acknowledging messages.
    fn may_block_acknowledgements(&self) -> bool {
        let Ledger { clients, now, .. } = self.ledger;
        let mut connections = self.ledger.tracker().connections();
        connections.any(|connection| connection.dropped || self.is_held_up(connection))
            || clients.iter().any(|client| clients.is_stuck(&client.session, *now))
    }

    /// Whether a connection has not been quiet for long enough to be sure that a packet which was
    /// ready at `ready_at` will not come.
    fn may_deliver(&self, connection: &TrackedConnection, ready_at: Duration) -> bool {
        // From the last activity on, the packet gets the longest delay that the faults can cause,
        // plus the time that any broker has for sending.
        let quiet_since = self.last_packet(&connection.ends).max(ready_at).max(self.last_command);
        self.ledger.now.saturating_sub(quiet_since)
            < self.longest_delay(connection).saturating_add(LOST_AFTER)
    }

    /// When the last packet passed that may have kept others of this connection waiting.
    fn last_packet(&self, connection: &Connection) -> Duration {
        let mut last = self.last_on_connection.get(&connection.number).copied().unwrap_or_default();
        for cable in connection.cables() {
            // All connections of a cable share its bandwidth.
            let mut faults = self.ledger.protocol.cables().of(cable.as_str()).iter();
            if faults.any(|fault| matches!(fault.kind, FaultKind::Bandwidth(_))) {
                last = last.max(self.last_on_cable.get(cable).copied().unwrap_or_default());
            }
        }
        last
    }

    /// How long the present faults can keep a busy connection without a packet; [`Duration::MAX`]
    /// if there is no limit. A broker with a standby sends nothing before the standby has saved it,
    /// so their link counts, too.
    fn longest_delay(&self, connection: &TrackedConnection) -> Duration {
        let sessions = std::iter::once(&connection.session).chain(&connection.bridge);
        let links = sessions.flat_map(|session| self.ledger.standby_links(&session.broker));
        let links = links.filter(|link| link.number != connection.ends.number);
        std::iter::once(&*connection.ends)
            .chain(links)
            .map(|ends| self.delay_on(ends))
            .fold(Duration::ZERO, Duration::saturating_add)
    }

    /// The delay of a packet and its answer by the faults of a connection's cables and ends.
    fn delay_on(&self, connection: &Connection) -> Duration {
        let protocol = &self.ledger.protocol;
        let faults = connection.cables().flat_map(|cable| protocol.cables().of(cable.as_str()));
        let one_way = faults.map(|fault| match &fault.kind {
            FaultKind::Silent(_) => Duration::MAX,
            FaultKind::Hold(_) if self.may_hold_packets => Duration::MAX,
            kind => kind.longest_delay(self.largest_bytes),
        });
        let rest = protocol.remaining_delay(connection, self.ledger.now);
        one_way
            .chain([rest])
            .fold(protocol.pause_of_ends(connection), Duration::saturating_add)
            .saturating_mul(2)
    }
}

/// Whether a later message has arrived that must not come before this one. [MQTT-4.6.0-6]
fn is_overtaken(
    ledger: &Ledger,
    session: &Session,
    message: &Message,
    delivery: &Delivery,
) -> bool {
    // With a full window, mosquitto 2.0 sends some new messages before waiting ones.
    delivery.progress == DeliveryProgress::NotSent
        && (message.number.is_some() || !session.queue.awaits_acknowledgement())
        && session
            .newest
            .get(&message.order_key(delivery.qos))
            .and_then(|newest| ledger.message(*newest))
            .is_some_and(|newest| message.precedes(newest))
}
