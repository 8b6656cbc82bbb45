//! The core of the journal: what each packet does to the sessions and the retained messages. It
//! does no I/O. Its caller must save the [`Changes`] before it sends any packet that it has got here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_messaging::broker::{MessageId, Record, StoredState};
use twinboard_messaging::mqtt::packet::Connect;
use twinboard_messaging::mqtt::{ClientId, Filter, Message, Packet, QoS, Topic};

use super::records::{Accepted, Records};
use super::session::Session;

/// Names one connection. After a takeover, the key of the old one has no effect.
#[derive(Debug, Clone)]
pub(super) struct ConnectionKey {
    pub client: ClientId,
    number: u64,
}

pub(super) struct Changes {
    pub records: Vec<Record>,
    /// The new messages for the router.
    pub messages: Vec<Accepted>,
    /// Whether these are the first changes since [`State::take_last_messages`].
    pub is_status_outdated: bool,
}

#[derive(Debug)]
pub(super) struct State {
    sessions: BTreeMap<ClientId, Session>,
    retained: BTreeMap<Topic, Accepted>,
    records: Records,
    unrouted: Vec<Accepted>,
    last_message: MessageId,
    last_connection: u64,
    /// Counts the messages that were given to members of groups.
    last_turn: u64,
    /// For each topic, the last message that has changed its retained one (`true`), and the last
    /// other one, until the lab has them.
    last_messages: BTreeMap<(Topic, bool), Accepted>,
    has_changed: bool,
    is_change_reported: bool,
}

/// rumqttd deletes the retained message at each empty one, even without the retain flag.
pub(super) fn changes_retained(message: &Message) -> bool {
    message.retain || message.payload.is_empty()
}

fn session_of<'a>(
    sessions: &'a mut BTreeMap<ClientId, Session>,
    key: &ConnectionKey,
) -> Option<&'a mut Session> {
    let session = sessions.get_mut(&key.client)?;
    if session.connection.as_ref()?.number == key.number { Some(session) } else { None }
}

impl State {
    pub(super) fn restore(stored: &StoredState) -> Self {
        let clients = stored.sessions.keys();
        let sessions = clients.map(|client| (client.clone(), Session::restore(client, stored)));
        let retained = stored
            .retained
            .iter()
            .map(|(topic, retained)| (topic.clone(), Accepted::restore(stored, retained.id)));
        Self {
            sessions: sessions.collect(),
            retained: retained.collect(),
            records: Records::restore(stored),
            unrouted: Vec::new(),
            last_message: MessageId::first(stored.role.start_count),
            last_connection: 0,
            last_turn: 0,
            last_messages: BTreeMap::new(),
            has_changed: true,
            is_change_reported: false,
        }
    }

    /// Follows a CONNECT that rumqttd will accept.
    pub(super) fn connect(&mut self, connect: &Connect) -> ConnectionKey {
        self.has_changed = true;
        self.last_connection += 1;
        let number = self.last_connection;
        let client = match connect.client_id.as_str() {
            // No other client of rumqttd can have an id with `#`.
            "" => ClientId::new(&format!("client #{number}")),
            _ => connect.client_id.clone(),
        };
        self.close_connection(&client);
        if connect.clean_start {
            self.end_session(&client);
        }
        let open = || Session::open(&client, !connect.clean_start, &mut self.records);
        let session = self.sessions.entry(client.clone()).or_insert_with(open);
        session.connect(number, connect, &mut self.records);
        ConnectionKey { client, number }
    }

    pub(super) fn is_taken_over(&mut self, key: &ConnectionKey) -> bool {
        session_of(&mut self.sessions, key).is_none()
    }

    pub(super) fn disconnect(&mut self, key: &ConnectionKey) {
        if !self.is_taken_over(key) {
            self.close_connection(&key.client);
        }
    }

    fn close_connection(&mut self, client: &ClientId) {
        let connection = self.sessions.get_mut(client).and_then(|it| it.connection.take());
        let Some(connection) = connection else { return };
        self.has_changed = true;
        if let Some(will) = connection.will {
            self.accept(will, client);
        }
        if let Some(session) = self.sessions.get_mut(client).filter(|it| it.is_persistent) {
            // The router does not repeat what it has forwarded to this connection in vain.
            session.queue.allow_up_to(self.last_message);
        } else if let Some(ended) = self.sessions.remove(client) {
            self.pass_on_shares(&ended);
        }
    }

    /// Gives the other members of its groups what an ended session has not taken.
    fn pass_on_shares(&mut self, ended: &Session) {
        for (group, accepted) in ended.queue.unclaimed_shares() {
            self.share(group, accepted);
            // Only a forward of the router makes a connection send. This one changes no retained
            // message, and no client gets it.
            let signal = Message::new(accepted.message.topic.clone(), "-", QoS::AtMostOnce, false);
            self.unrouted.push(Accepted { message: Arc::new(signal), ..accepted.clone() });
        }
    }

    /// Queues a message for one member of a group, if it has any.
    fn share(&mut self, group: &Filter, accepted: &Accepted) {
        let members = self.sessions.values_mut().filter(|it| it.subscriptions.contains_key(group));
        if let Some(member) = members.min_by_key(|member| member.rank_in(group)) {
            self.last_turn += 1;
            member.take_turn(group, self.last_turn, accepted, &mut self.records);
        }
    }

    /// Ends a session, unless its client is connected. Returns whether it has ended one.
    pub(super) fn end_session(&mut self, client: &ClientId) -> bool {
        if self.sessions.get(client).is_some_and(|session| session.connection.is_some()) {
            return false;
        }
        let Some(session) = self.sessions.remove(client) else { return false };
        session.discard(&mut self.records);
        self.has_changed = true;
        true
    }

    /// Follows a packet of a client. Returns the answer, unless that is the router's.
    pub(super) fn receive(&mut self, key: &ConnectionKey, packet: &Packet) -> Option<Packet> {
        let session = session_of(&mut self.sessions, key)?;
        let records = &mut self.records;
        self.has_changed |= *packet != Packet::PingReq;
        match packet {
            Packet::Publish(publish) => {
                let (is_new, answer) = match (publish.packet_id, publish.qos) {
                    (Some(id), QoS::ExactlyOnce) => {
                        (session.receive(id, publish, records), Some(Packet::PubRec(id.into())))
                    }
                    (id, _) => (true, id.map(|id| Packet::PubAck(id.into()))),
                };
                if is_new {
                    // A slice would keep the connection's whole buffer in memory.
                    let payload = publish.payload.to_vec();
                    let topic = publish.topic.clone();
                    self.accept(
                        Message::new(topic, payload, publish.qos, publish.retain),
                        &key.client,
                    );
                }
                return answer;
            }
            Packet::PubRel(ack) => {
                session.release(ack.id, records);
                return Some(Packet::PubComp(ack.id.into()));
            }
            Packet::PubRec(ack) => {
                session.queue.acknowledge(ack.id, packet, records);
                return Some(Packet::PubRel(ack.id.into()));
            }
            Packet::PubAck(ack) | Packet::PubComp(ack) => {
                session.queue.acknowledge(ack.id, packet, records);
            }
            Packet::Subscribe(request) => {
                // The router forwards no retained messages for a filter that it has for a group.
                let filters = request.filters.iter().map(|(filter, _)| filter);
                let mut new = filters.filter(|filter| !session.subscriptions.contains_key(filter));
                if new.any(|filter| session.has_levels_of(filter)) {
                    session.queue.allow_up_to(self.last_message);
                }
                session.subscribe(request, &self.retained, records);
            }
            Packet::Unsubscribe(request) => {
                for filter in &request.filters {
                    session.unsubscribe(filter, records);
                }
                // The router forwards no more for these filters, but what is queued may still be
                // delivered. [MQTT 3.1.1, section 3.10.4]
                session.queue.allow_up_to(self.last_message);
            }
            Packet::Disconnect(_) => session.connection.as_mut()?.will = None,
            _ => {}
        }
        None
    }

    fn accept(&mut self, message: Message, publisher: &ClientId) {
        // No filter of rumqttd matches such a topic.
        if message.topic.is_dollar() {
            return;
        }
        self.last_message.0 += 1;
        let topic = message.topic.clone();
        let changes_retained = changes_retained(&message);
        let publisher = Some(publisher.clone());
        let accepted = Accepted { id: self.last_message, message: Arc::new(message), publisher };
        if changes_retained {
            self.retain(&accepted);
        }
        let mut groups = BTreeSet::new();
        for session in self.sessions.values_mut() {
            session.enqueue(&accepted, false, &mut self.records);
            let shared = session.subscriptions.keys().filter(|filter| filter.group().is_some());
            groups.extend(shared.filter(|filter| filter.matches(&topic)).cloned());
        }
        for group in &groups {
            self.share(group, &accepted);
        }
        self.last_messages.insert((topic, changes_retained), accepted.clone());
        self.unrouted.push(accepted);
    }

    fn retain(&mut self, accepted: &Accepted) {
        let topic = accepted.message.topic.clone();
        let replaced = self.retained.remove(&topic);
        if !accepted.message.payload.is_empty() {
            self.retained.insert(topic.clone(), accepted.clone());
            self.records.add_reference(accepted);
            let origin = accepted.publisher.clone();
            self.records.push(Record::Retain { topic, id: accepted.id, origin });
        } else if replaced.is_some() {
            self.records.push(Record::ClearRetained { topic });
        }
        if let Some(replaced) = replaced {
            self.records.remove_reference(replaced.id);
        }
    }

    /// Whether the router must keep this filter for a connection, because a subscription needs it.
    pub(super) fn needs_at_router(&mut self, key: &ConnectionKey, filter: &Filter) -> bool {
        session_of(&mut self.sessions, key).is_some_and(|session| session.has_levels_of(filter))
    }

    /// The router has forwarded a live message to a connection.
    pub(super) fn forwarded(&mut self, key: &ConnectionKey, id: MessageId) {
        let Some(session) = session_of(&mut self.sessions, key) else { return };
        session.queue.allow_up_to(id);
        self.has_changed = true;
    }

    /// The router has forwarded a retained message, for a new subscription.
    pub(super) fn forwarded_retained(&mut self, key: &ConnectionKey) {
        let Some(session) = session_of(&mut self.sessions, key) else { return };
        session.queue.allow_up_to(self.last_message);
        self.has_changed = true;
    }

    /// The next PUBLISH, or repeated PUBREL, for a connection.
    pub(super) fn next_packet(&mut self, key: &ConnectionKey) -> Option<Packet> {
        let packet = session_of(&mut self.sessions, key)?.queue.next_packet(&mut self.records)?;
        self.has_changed = true;
        Some(packet)
    }

    pub(super) fn is_saved(&self) -> bool {
        self.records.is_empty()
    }

    pub(super) fn take_changes(&mut self) -> Changes {
        let is_status_outdated = self.has_changed && !self.is_change_reported;
        self.is_change_reported = self.has_changed;
        let messages = std::mem::take(&mut self.unrouted);
        Changes { records: self.records.take(), messages, is_status_outdated }
    }

    /// The last messages on the topics that have had one since the last call, oldest first. `None`
    /// if nothing at all has changed.
    pub(super) fn take_last_messages(&mut self) -> Option<Vec<Accepted>> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }
        self.is_change_reported = false;
        let mut last_messages: Vec<_> =
            std::mem::take(&mut self.last_messages).into_values().collect();
        last_messages.sort_by_key(|accepted| accepted.id);
        Some(last_messages)
    }

    pub(super) fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.sessions.values()
    }

    pub(super) fn retained(&self) -> impl Iterator<Item = &Accepted> {
        self.retained.values()
    }
}
