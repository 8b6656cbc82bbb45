//! The messages on their way to one session of the journal, with their handshakes. It does no I/O.
//!
//! A delivery *waits* until the client is connected and has room. It is then *opened*: it gets its
//! packet id, usually in the commit that also saves its message. Its PUBLISH is sent once rumqttd's
//! router has forwarded that message.

use std::collections::{BTreeMap, VecDeque};

use twinboard_configuration::conf::rumqttd::{MAX_INFLIGHT, SEGMENT_BYTES, SEGMENTS, size_in_log};
use twinboard_messaging::broker::durable::{Stage, StoredDelivery};
use twinboard_messaging::broker::{MessageId, Record};
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{ClientId, Filter, Packet, PacketId, QoS};

use super::records::{Accepted, Records};

/// As much may wait for one filter as rumqttd keeps for it.
const MAX_BACKLOG_BYTES: usize = SEGMENTS * SEGMENT_BYTES;

#[derive(Debug)]
pub(super) struct Delivery {
    pub accepted: Accepted,
    pub qos: QoS,
    pub retain: bool,
    pub stage: Stage,
    /// The subscription that it is for; `None` if that had ended before the broker's start.
    pub filter: Option<Filter>,
    /// Whether the client may have got its PUBLISH.
    pub was_sent: bool,
}

impl Delivery {
    fn size(&self) -> usize {
        size_in_log(&self.accepted.message.topic, &self.accepted.message.payload)
    }

    fn packet(&self) -> Packet {
        let packet_id = match self.stage {
            Stage::Released(id) => return Packet::PubRel(id.into()),
            Stage::Published(id) => Some(id),
            Stage::Queued => None,
        };
        let publish = Publish::of(&self.accepted.message, packet_id);
        Packet::Publish(Publish {
            dup: self.was_sent,
            qos: self.qos,
            retain: self.retain,
            ..publish
        })
    }
}

/// The deliveries that wait for one filter, oldest first.
#[derive(Debug, Default)]
struct Backlog {
    numbers: VecDeque<u64>,
    bytes: usize,
}

/// Deliveries are known by their numbers, which give their order.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The client under which its deliveries with QoS 1 and 2 are saved; `None` in a clean session.
    saved_as: Option<ClientId>,
    next_number: u64,
    waiting: BTreeMap<u64, Delivery>,
    backlogs: BTreeMap<Option<Filter>, Backlog>,
    open: BTreeMap<u64, Delivery>,
    /// The open deliveries whose packet has not been sent on this connection.
    unsent: VecDeque<u64>,
    by_packet_id: BTreeMap<PacketId, u64>,
    last_packet_id: Option<PacketId>,
    /// How many open deliveries lack only their PUBCOMP. As in rumqttd, they leave room for others.
    released: usize,
    /// The newest message that may be sent.
    forwarded: Option<MessageId>,
}

impl Queue {
    pub(super) fn new(saved_as: Option<ClientId>) -> Self {
        Self { saved_as, ..Self::default() }
    }

    /// Adds a delivery from the disk. rumqttd has routed it before its end.
    pub(super) fn restore(&mut self, number: u64, delivery: Delivery) {
        self.next_number = number + 1;
        self.allow_up_to(delivery.accepted.id);
        let (Stage::Published(id) | Stage::Released(id)) = delivery.stage else {
            return self.add_waiting(number, delivery);
        };
        self.released += usize::from(delivery.stage == Stage::Released(id));
        self.last_packet_id = Some(id);
        self.by_packet_id.insert(id, number);
        self.open.insert(number, delivery);
    }

    /// Adds a new delivery, and drops the oldest ones of its filter if there are too many.
    pub(super) fn push(&mut self, delivery: Delivery, records: &mut Records) {
        let number = self.next_number;
        self.next_number += 1;
        if let Some(client) = self.owner_on_disk(&delivery) {
            records.add_reference(&delivery.accepted);
            let Delivery { qos, retain, stage, .. } = delivery;
            let id = delivery.accepted.id;
            let delivery = StoredDelivery { id, qos, retain, subscription_ids: Vec::new(), stage };
            records.push(Record::Queue { client, number, delivery });
        }
        let filter = delivery.filter.clone();
        self.add_waiting(number, delivery);
        while let Some(backlog) = self.backlogs.get(&filter)
            && backlog.bytes > MAX_BACKLOG_BYTES
        {
            let oldest = backlog.numbers[0];
            let dropped = self.take_waiting(oldest);
            self.unsave(oldest, &dropped, records);
        }
    }

    fn add_waiting(&mut self, number: u64, delivery: Delivery) {
        let backlog = self.backlogs.entry(delivery.filter.clone()).or_default();
        backlog.numbers.push_back(number);
        backlog.bytes += delivery.size();
        self.waiting.insert(number, delivery);
    }

    /// The delivery must be the oldest of its filter.
    fn take_waiting(&mut self, number: u64) -> Delivery {
        let delivery = self.waiting.remove(&number).expect("the delivery waits");
        let backlog = self.backlogs.get_mut(&delivery.filter).expect("it is in a backlog");
        backlog.numbers.pop_front();
        backlog.bytes -= delivery.size();
        if backlog.numbers.is_empty() {
            self.backlogs.remove(&delivery.filter);
        }
        delivery
    }

    fn owner_on_disk(&self, delivery: &Delivery) -> Option<ClientId> {
        if delivery.qos == QoS::AtMostOnce { None } else { self.saved_as.clone() }
    }

    fn unsave(&self, number: u64, delivery: &Delivery, records: &mut Records) {
        if let Some(client) = self.owner_on_disk(delivery) {
            records.push(Record::Dequeue { client, number });
            records.remove_reference(delivery.accepted.id);
        }
    }

    fn save_stage(&self, number: u64, stage: Stage, records: &mut Records) {
        if let Some(client) = self.saved_as.clone() {
            records.push(Record::Advance { client, number, stage });
        }
    }

    /// Opens the deliveries for which a connected client has room.
    pub(super) fn fill_window(&mut self, records: &mut Records) {
        while self.open.len() - self.released < MAX_INFLIGHT
            && self.by_packet_id.len() < usize::from(u16::MAX)
            && let Some(&number) = self.waiting.keys().next()
        {
            let mut delivery = self.take_waiting(number);
            if delivery.qos > QoS::AtMostOnce {
                let id = self.free_packet_id();
                self.by_packet_id.insert(id, number);
                delivery.stage = Stage::Published(id);
                self.save_stage(number, delivery.stage, records);
            }
            self.open.insert(number, delivery);
            self.unsent.push_back(number);
        }
    }

    fn free_packet_id(&mut self) -> PacketId {
        loop {
            let id = self.last_packet_id.and_then(|id| id.checked_add(1)).unwrap_or(PacketId::MIN);
            self.last_packet_id = Some(id);
            if !self.by_packet_id.contains_key(&id) {
                return id;
            }
        }
    }

    /// Lets this message and all older ones be sent. So the session gets each message once and in
    /// order, although the router forwards it for each filter, and one filter after the other.
    pub(super) fn allow_up_to(&mut self, id: MessageId) {
        self.forwarded = self.forwarded.max(Some(id));
    }

    /// A new connection repeats all open handshakes. [MQTT-4.4.0-1]
    pub(super) fn resume(&mut self) {
        self.unsent = self.open.keys().copied().collect();
    }

    /// The next packet for the connected client. It must not leave before the records are saved.
    pub(super) fn next_packet(&mut self, records: &mut Records) -> Option<Packet> {
        loop {
            self.fill_window(records);
            let number = *self.unsent.front()?;
            let Some(delivery) = self.open.get_mut(&number) else {
                // The client has answered the packet of an earlier connection.
                self.unsent.pop_front();
                continue;
            };
            if Some(delivery.accepted.id) > self.forwarded {
                return None;
            }
            self.unsent.pop_front();
            let packet = delivery.packet();
            delivery.was_sent = true;
            if delivery.qos == QoS::AtMostOnce {
                self.open.remove(&number);
            }
            return Some(packet);
        }
    }

    /// Follows a PUBACK, PUBREC or PUBCOMP. One that fits no handshake changes nothing.
    pub(super) fn acknowledge(&mut self, id: PacketId, answer: &Packet, records: &mut Records) {
        let Some(&number) = self.by_packet_id.get(&id) else { return };
        let Some(delivery) = self.open.get_mut(&number).filter(|open| open.was_sent) else {
            return;
        };
        match (answer, delivery.qos, delivery.stage) {
            (Packet::PubRec(_), QoS::ExactlyOnce, Stage::Published(_)) => {
                delivery.stage = Stage::Released(id);
                self.released += 1;
                return self.save_stage(number, Stage::Released(id), records);
            }
            (Packet::PubComp(_), _, Stage::Released(_)) => self.released -= 1,
            (Packet::PubAck(_), QoS::AtLeastOnce, _) => {}
            _ => return,
        }
        self.by_packet_id.remove(&id);
        if let Some(finished) = self.open.remove(&number) {
            self.unsave(number, &finished, records);
        }
    }

    /// Takes all deliveries off the disk, because their session ends.
    pub(super) fn discard(self, records: &mut Records) {
        for (number, delivery) in self.open.iter().chain(&self.waiting) {
            self.unsave(*number, delivery, records);
        }
    }

    /// The deliveries of shared subscriptions that another member may get when this session ends.
    /// One with QoS 2 must not move once it is sent. [MQTT-4.8.2-5]
    pub(super) fn unclaimed_shares(&self) -> impl Iterator<Item = (&Filter, &Accepted)> {
        self.deliveries().filter_map(|delivery| {
            let group = delivery.filter.as_ref().filter(|filter| filter.group().is_some())?;
            let is_claimed = delivery.was_sent && delivery.qos == QoS::ExactlyOnce;
            if is_claimed { None } else { Some((group, &delivery.accepted)) }
        })
    }

    /// Whether a new delivery would have to wait behind others.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.open.len() + self.waiting.len()
    }

    /// Oldest first.
    pub(super) fn deliveries(&self) -> impl Iterator<Item = &Delivery> {
        self.open.values().chain(self.waiting.values())
    }
}
