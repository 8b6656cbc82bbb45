//! A session's QoS 2 messages from its client, from PUBLISH to PUBREL: each is passed on once. [MQTT-4.3.3-2]
//!
//! The session remembers the packet id and a digest of each message until PUBREL releases the id.
//! Both go through the commit buffer to disk, so that a repeat is recognized after a restart, too.

use super::session::{ReceivedQos2, Session};
use crate::broker::storage::commit_buffer::CommitBuffer;
use crate::broker::storage::durable::{Digest, Record};
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::Publish;
use crate::mqtt::{PacketId, reused_id};

impl Session {
    /// Whether this PUBLISH repeats one that was received and is not released yet.
    pub(crate) fn has_received(&self, id: PacketId, publish: &Publish) -> bool {
        self.is_repeat(id, publish, Digest::of(publish))
    }

    /// The ids of the received messages that the broker has passed on already.
    pub(crate) fn forwarded_ids(&self) -> impl Iterator<Item = PacketId> {
        self.received.keys().copied().filter(|id| !self.held.contains_key(id))
    }

    fn is_repeat(&self, id: PacketId, publish: &Publish, digest: Digest) -> bool {
        self.received.get(&id).is_some_and(|received| {
            received.digest == digest
                && (received.connection_number == self.connection_number
                    || !reused_id::is_new_message(publish, self.last_new_id))
        })
    }

    /// Receives a QoS 2 PUBLISH. Returns whether its message is new. It is a repeat if a message
    /// with the same packet id and content is not released yet. Other content with the same id
    /// comes from a client that lost its state and counts from 1 again.
    ///
    /// Such a client may also reuse an id with the same content: see [`reused_id`].
    pub(crate) fn receive(
        &mut self,
        id: PacketId,
        publish: &Publish,
        commits: &mut CommitBuffer,
    ) -> bool {
        let digest = Digest::of(publish);
        let connection_number = self.connection_number;
        let is_repeat = self.is_repeat(id, publish, digest);
        self.received.insert(id, ReceivedQos2 { digest, connection_number });
        if is_repeat {
            return false;
        }
        self.last_new_id = Some(id);
        if !defect::is_planted(Defect::SkipsStoringInbound) {
            self.commits(commits).record(|client| Record::Receive {
                client,
                packet_id: id,
                digest,
            });
        }
        true
    }

    /// Ends the handshake of a received QoS 2 message. Returns whether there was one with that id.
    pub(crate) fn release(&mut self, id: PacketId, commits: &mut CommitBuffer) -> bool {
        let was_received = self.received.remove(&id).is_some();
        if was_received {
            self.commits(commits).record(|client| Record::Release { client, packet_id: id });
        }
        was_received
    }

    /// Forgets all received packet ids, because the other side forgot them. Returns their number.
    pub(crate) fn forget_received(&mut self, commits: &mut CommitBuffer) -> usize {
        self.drop_held(commits);
        let ids = std::mem::take(&mut self.received);
        for id in ids.keys() {
            self.commits(commits).record(|client| Record::Release { client, packet_id: *id });
        }
        ids.len()
    }
}
