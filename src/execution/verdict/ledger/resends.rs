//! What the ledger needs, beside a session's open handshakes, to tell a resent QoS 2 PUBLISH from a
//! new message as the brokers do.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::mqtt::{PacketId, reused_id};

use super::message::MessageKey;
use super::outgoing::PublishPacket;
use super::session::{IncomingPublish, Session};
use crate::verdict::tracker::SessionKey;

#[derive(Debug, Clone, Default)]
pub(super) struct Resends {
    /// The packet id of the last new QoS 2 message of each persistent session.
    last_new_ids: BTreeMap<SessionKey, PacketId>,
    /// The ids that were open before the trace, until their clients use them.
    inherited_ids: BTreeSet<(SessionKey, PacketId)>,
    /// The messages that have come with such an id.
    with_inherited_id: BTreeSet<MessageKey>,
}

impl Resends {
    pub(super) fn inherit(&mut self, from: &SessionKey, id: PacketId) {
        self.inherited_ids.insert((from.clone(), id));
    }

    /// Returns whether the id was inherited.
    pub(super) fn release(&mut self, from: &SessionKey, id: PacketId) -> bool {
        !self.inherited_ids.is_empty() && self.inherited_ids.remove(&(from.clone(), id))
    }

    /// Notes a QoS 2 message of a persistent session that is new to the trace.
    pub(super) fn add(&mut self, from: &SessionKey, id: PacketId, message: MessageKey) {
        self.last_new_ids.insert(from.clone(), id);
        if self.release(from, id) {
            self.with_inherited_id.insert(message);
        }
    }

    /// Whether a message may be the resend of one from before the trace.
    pub(super) fn has_inherited_id(&self, message: MessageKey) -> bool {
        self.with_inherited_id.contains(&message)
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
            && !reused_id::is_new_message(publish, self.last_new_ids.get(from).copied());
        (is_late || session.is_repeat(earlier, publish, topic, connection)).then_some(earlier)
    }
}
