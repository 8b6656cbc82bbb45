//! What the ledger needs, beside a session's open handshakes, to tell a resent QoS 2 PUBLISH from a
//! new message as the brokers do.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::durable::Digest;
use twinboard_messaging::mqtt::{PacketId, reused_id};

use super::message::MessageKey;
use super::outgoing::PublishPacket;
use super::session::{IncomingPublish, Session};
use crate::verdict::tracker::SessionKey;

#[derive(Debug, Clone, Default)]
pub(super) struct Resends {
    /// The connection and the packet id of the last new QoS 2 message of each persistent session.
    last_new_ids: BTreeMap<SessionKey, (u64, PacketId)>,
    /// The ids that were open before the trace, until their clients use them. A native broker gives
    /// no digest, because it reports each message that it takes for a new one.
    inherited_ids: BTreeMap<(SessionKey, PacketId), Option<Digest>>,
    /// The messages that have come with such an id, and may be resends.
    inherited: BTreeSet<MessageKey>,
}

impl Resends {
    pub(super) fn inherit(&mut self, from: &SessionKey, id: PacketId) {
        self.inherited_ids.insert((from.clone(), id), None);
    }

    pub(super) fn set_digest(&mut self, from: SessionKey, id: PacketId, digest: Digest) {
        self.inherited_ids.entry((from, id)).and_modify(|known| *known = Some(digest));
    }

    pub(super) fn release(&mut self, from: &SessionKey, id: PacketId) {
        self.inherited_ids.remove(&(from.clone(), id));
    }

    /// Notes a QoS 2 message of a persistent session that is new to the trace.
    pub(super) fn add(
        &mut self,
        from: &SessionKey,
        packet: &PublishPacket<'_>,
        message: MessageKey,
    ) {
        let Some(id) = packet.publish.packet_id else { return };
        if let Some(digest) = self.inherited_ids.remove(&(from.clone(), id))
            && digest.is_none_or(|digest| digest == Digest::of(packet.publish))
            && !self.has_counted_up(from, packet)
        {
            self.inherited.insert(message);
        } else {
            self.last_new_ids.insert(from.clone(), (packet.connection, id));
        }
    }

    /// Whether a message may be the resend of one from before the trace.
    pub(super) fn is_inherited(&self, message: MessageKey) -> bool {
        self.inherited.contains(&message)
    }

    /// See [`reused_id`].
    fn has_counted_up(&self, from: &SessionKey, packet: &PublishPacket<'_>) -> bool {
        let last = self.last_new_ids.get(from).filter(|(on, _)| *on == packet.connection);
        reused_id::is_new_message(packet.publish, last.map(|(_, id)| *id))
    }

    /// The unfinished message of a session that a PUBLISH repeats.
    pub(super) fn repeated<'a>(
        &self,
        from: &SessionKey,
        session: &'a Session,
        packet: &PublishPacket<'_>,
    ) -> Option<&'a IncomingPublish> {
        let PublishPacket { publish, topic, connection, .. } = *packet;
        let earlier = session.incoming.get(&publish.packet_id?)?;
        // A resend can come late, after a new message.
        let is_late = earlier.content == (topic.clone(), publish.payload.clone())
            && !self.has_counted_up(from, packet);
        (is_late || session.is_repeat(earlier, publish, topic, connection)).then_some(earlier)
    }
}
