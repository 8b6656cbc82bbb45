//! Sends the messages in flight again, above all on a new connection. [MQTT 5.0, section 4.4]

use std::collections::VecDeque;
use std::time::Duration;

use super::{Accepts, NextPacket, Outgoing};
use crate::broker::event::DropReason;
use crate::broker::sessions::pending_delivery::{PendingDelivery, TraceInfo};
use crate::broker::settings::Limits;
use crate::broker::storage::commit_buffer::SessionCommits;
use crate::broker::storage::durable::{MessageId, Record, Stage};
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::Publish;
use crate::mqtt::{Packet, PacketId, QoS};

impl Outgoing {
    /// Starts a connection: messages in flight are sent again, before all others. [MQTT-4.4.0-1,
    /// MQTT 5.0, section 4.9]
    pub(crate) fn resume(&mut self, accepts: Accepts, commits: &mut SessionCommits) {
        self.accepts = accepts;
        self.is_connected = true;
        self.miscounted = 0;
        self.awaits_backlog = false;
        // Messages above the new Maximum QoS are queued again, to be sent with a lower QoS.
        let is_too_high = |item: &&PendingDelivery| {
            item.qos > accepts.max_qos && matches!(item.stage, Stage::Published(_))
        };
        while let Some(id) =
            self.in_flight.iter().rfind(is_too_high).and_then(PendingDelivery::packet_id)
        {
            self.requeue(id, commits);
        }
        self.to_resend = self.in_flight.iter().map(|item| item.number).collect();
        self.resend_as_dup = true;
        if defect::is_planted(Defect::ResendsInDisorder) {
            self.to_resend = self.to_resend.drain(..).rev().collect();
        }
        if defect::is_planted(Defect::ForgetsRelease) {
            let is_published = |item: &&PendingDelivery| matches!(item.stage, Stage::Published(_));
            let published = self.in_flight.iter().filter(is_published);
            self.to_resend = published.map(|item| item.number).collect();
        }
        self.pubrels_behind_publish = true;
    }

    /// Like [`Self::resume`], for a remote broker that forgot the session. Returns the messages
    /// that it had received, which are done, and the number of the others, which are sent as new.
    pub(crate) fn resume_as_new(
        &mut self,
        accepts: Accepts,
        commits: &mut SessionCommits,
    ) -> (Vec<MessageId>, usize) {
        let mut done = Vec::new();
        let is_released = |item: &PendingDelivery| matches!(item.stage, Stage::Released(_));
        while let Some(index) = self.in_flight.iter().position(is_released) {
            done.push(self.finish(index, commits));
        }
        while defect::is_planted(Defect::BridgeDropsInFlight) && !self.in_flight.is_empty() {
            self.finish(0, commits);
        }
        self.resume(accepts, commits);
        self.resend_as_dup = false;
        (done, self.in_flight.len())
    }

    /// Puts a message that the other side refused for now back at the head of the queue, to be sent
    /// later as a new packet. Returns `None` if it was not in flight.
    pub(crate) fn requeue(
        &mut self,
        id: PacketId,
        commits: &mut SessionCommits,
    ) -> Option<(TraceInfo, QoS)> {
        let (index, qos, Stage::Published(_)) = self.find(id)? else { return None };
        let mut item = self.take_in_flight(index);
        item.stage = Stage::Queued;
        let number = item.number;
        let info = item.trace_info();
        commits.record(|client| Record::Advance { client, number, stage: Stage::Queued });
        self.queue_size.add(&item);
        // Keeps the order if several messages are put back.
        let before = self.queued.iter().take_while(|item| item.number < number).count();
        self.queued.insert(before, item);
        Some((info, qos))
    }

    /// The next message that was in flight when the connection began, in the original order.
    /// [MQTT-4.4.0-1, MQTT-4.6.0-1]
    pub(super) fn next_resend(
        &mut self,
        limits: &Limits,
        now: Duration,
        refusal: impl Fn(&Publish) -> Option<DropReason>,
        commits: &mut SessionCommits,
    ) -> Option<NextPacket> {
        let number = *self.to_resend.front()?;
        let index = self.in_flight.binary_search_by_key(&number, |item| item.number);
        let index = index.expect("`to_resend` lists only messages in flight");
        let item = &self.in_flight[index];
        let packet = item.packet(self.resend_as_dup, self.for_peer, now);
        let info = item.trace_info();
        if let Packet::Publish(publish) = &packet {
            if !self.has_window(limits, item.numbered.message.size_bytes()) {
                if !std::mem::take(&mut self.pubrels_behind_publish) {
                    return None;
                }
                self.move_pubrels_first();
                return self.next_resend(limits, now, refusal, commits);
            }
            if let Some(reason) = refusal(publish) {
                let item = self.take_in_flight(index);
                return Some(Self::dropped(item, reason, commits));
            }
        }
        self.to_resend.pop_front();
        Some(NextPacket::Send(packet, info))
    }

    /// Moves PUBRELs before the PUBLISH that waits: a PUBREL must not wait. [MQTT-3.3.4-10]
    fn move_pubrels_first(&mut self) {
        let is_released = |number: &u64| {
            let index = self.in_flight.binary_search_by_key(number, |item| item.number);
            index.is_ok_and(|index| matches!(self.in_flight[index].stage, Stage::Released(_)))
        };
        let (pubrels, publishes): (VecDeque<_>, VecDeque<_>) =
            self.to_resend.iter().partition(|number| is_released(number));
        self.to_resend = pubrels.into_iter().chain(publishes).collect();
    }
}
