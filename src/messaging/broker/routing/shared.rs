//! Chooses the member of a shared subscription that gets a message. [MQTT 5.0, section 4.8.2]
//!
//! The members take turns, but one that cannot take the message now is skipped. In a cluster,
//! another node's session (`for_peer`) is a member on behalf of that node's clients. Local members
//! are preferred to it.

use super::subscribers::Subscriber;
use crate::broker::Broker;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::{Filter, QoS};

impl Broker {
    /// Gives a message to the next member in the group of a shared subscription.
    /// `with_nodes` says whether members at other nodes may get it. Returns whether there is a member.
    pub(in crate::broker) fn deliver_to_group(
        &mut self,
        filter: &Filter,
        numbered: &NumberedMessage,
        with_nodes: bool,
    ) -> bool {
        let group = filter.group().unwrap_or_default();
        let subscribers = self.subscribers.get_mut(filter.levels());
        let members = subscribers.and_then(|subscribers| subscribers.rotate_group(group));
        let Some(mut members) = members else { return false };
        members.retain(|member| with_nodes || !self.sessions[member.session].outgoing.for_peer);
        let Some(member) = self.pick_member(&members, numbered.message.qos) else { return false };
        let ids = member.options.identifier.into_iter().collect();
        self.deliver_copy(member, numbered, ids);
        true
    }

    /// The group member that gets a message: one that can take it now, else one whose session can
    /// queue it (connected ones first), else the first. [MQTT 5.0, section 4.8.2]
    pub(super) fn pick_member(&self, members: &[Subscriber], qos: QoS) -> Option<Subscriber> {
        let limits = &self.settings.limits;
        if limits.has(Difference::StrictRotation) {
            return members.first().copied();
        }
        let is_qos0 =
            |member: &Subscriber| self.delivery_qos(qos, member.options.qos) == QoS::AtMostOnce;
        let can_send = |member: &Subscriber| {
            let session = &self.sessions[member.session];
            let has_window = is_qos0(member) || session.outgoing.can_send_now(limits);
            has_window && session.conn.is_some_and(|conn| self.is_writable(conn))
        };
        let is_connected = |member: &Subscriber| self.sessions[member.session].conn.is_some();
        let can_queue = |member: &Subscriber| {
            let session = &self.sessions[member.session];
            let queues = !is_qos0(member) || limits.queue_qos0_messages && session.persistent;
            queues && !session.outgoing.is_full(limits, &self.commits.message_refs, 0)
        };
        let is_here = |member: &Subscriber| !self.sessions[member.session].outgoing.for_peer;
        let find = |fits: &dyn Fn(&Subscriber) -> bool| {
            let here = members.iter().find(|member| is_here(member) && fits(member));
            here.or_else(|| members.iter().find(|member| fits(member))).copied()
        };
        find(&can_send)
            .or_else(|| find(&|member| is_connected(member) && can_queue(member)))
            .or_else(|| find(&can_queue))
            .or_else(|| find(&|_| true))
    }
}
