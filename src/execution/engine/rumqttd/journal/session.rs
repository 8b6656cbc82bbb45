//! One session in the journal: its subscriptions, its [`Queue`], and the QoS 2 messages from its
//! client that have no PUBREL yet. Only a persistent session makes records. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::conf::rumqttd::MAX_RETAINED;
use twinboard_messaging::broker::durable::{Digest, SessionKind, Stage, Subscription};
use twinboard_messaging::broker::{Record, StoredState};
use twinboard_messaging::mqtt::packet::{Connect, Publish, Subscribe};
use twinboard_messaging::mqtt::{ClientId, Filter, Message, PacketId, QoS, Topic, reused_id};

use super::queue::{Delivery, Queue};
use super::records::{Accepted, Records};

#[derive(Debug)]
pub(super) struct Session {
    pub client: ClientId,
    pub is_persistent: bool,
    pub subscriptions: BTreeMap<Filter, Subscription>,
    pub queue: Queue,
    pub connection: Option<Connection>,
    received: BTreeMap<PacketId, Digest>,
    /// For each shared subscription, the number of the last turn that this member has had.
    turns: BTreeMap<Filter, u64>,
}

#[derive(Debug)]
pub(super) struct Connection {
    pub number: u64,
    pub will: Option<Message>,
    has_bridge_flag: bool,
    /// The received packet ids of earlier connections that this one has not used.
    inherited_ids: BTreeSet<PacketId>,
    /// The packet id of its last new QoS 2 message.
    last_new_id: Option<PacketId>,
}

impl Session {
    fn empty(client: &ClientId, is_persistent: bool) -> Self {
        Self {
            client: client.clone(),
            is_persistent,
            subscriptions: BTreeMap::new(),
            queue: Queue::new(if is_persistent { Some(client.clone()) } else { None }),
            connection: None,
            received: BTreeMap::new(),
            turns: BTreeMap::new(),
        }
    }

    pub(super) fn open(client: &ClientId, is_persistent: bool, records: &mut Records) -> Self {
        let session = Self::empty(client, is_persistent);
        session.save(records, |client| Record::OpenSession { client, kind: SessionKind::Client });
        session
    }

    pub(super) fn restore(client: &ClientId, state: &StoredState) -> Self {
        let stored = &state.sessions[client];
        let mut session = Self::empty(client, true);
        session.subscriptions.clone_from(&stored.subscriptions);
        session.received.clone_from(&stored.received);
        for (number, delivery) in &stored.deliveries {
            let accepted = Accepted::restore(state, delivery.id);
            let subscription = session.subscription_for(&accepted.message.topic);
            let delivery = Delivery {
                filter: subscription.map(|(filter, _)| filter.clone()),
                accepted,
                qos: delivery.qos,
                retain: delivery.retain,
                stage: delivery.stage,
                was_sent: delivery.stage != Stage::Queued,
            };
            session.queue.restore(*number, delivery);
        }
        session
    }

    pub(super) fn discard(mut self, records: &mut Records) {
        std::mem::take(&mut self.queue).discard(records);
        self.save(records, |client| Record::DropSession { client });
    }

    fn save(&self, records: &mut Records, record: impl FnOnce(ClientId) -> Record) {
        if self.is_persistent {
            records.push(record(self.client.clone()));
        }
    }

    pub(super) fn connect(&mut self, number: u64, connect: &Connect, records: &mut Records) {
        self.connection = Some(Connection {
            number,
            will: connect.will.as_ref().map(|will| will.message.clone()),
            has_bridge_flag: connect.bridge,
            inherited_ids: self.received.keys().copied().collect(),
            last_new_id: None,
        });
        self.queue.resume();
        self.queue.fill_window(records);
    }

    /// Also queues the retained messages that rumqttd will forward for this request. So no later
    /// message gets before them, and they are saved together with the subscription.
    pub(super) fn subscribe(
        &mut self,
        request: &Subscribe,
        retained: &BTreeMap<Topic, Accepted>,
        records: &mut Records,
    ) {
        let mut copies = Vec::new();
        for (filter, options) in &request.filters {
            if filter.group().is_none() && !self.subscriptions.contains_key(filter) {
                let matching = retained.values().filter(|it| filter.matches(&it.message.topic));
                copies.extend(matching.take(MAX_RETAINED));
            }
            self.add_subscription(filter, options.qos, records);
        }
        for copy in copies {
            self.enqueue(copy, true, records);
        }
    }

    fn add_subscription(&mut self, filter: &Filter, qos: QoS, records: &mut Records) {
        let Some(connection) = &self.connection else { return };
        let options = Subscription {
            qos,
            no_local: connection.has_bridge_flag,
            retain_as_published: connection.has_bridge_flag,
            identifier: None,
        };
        if self.subscriptions.insert(filter.clone(), options) != Some(options) {
            let filter = filter.clone();
            self.save(records, |client| Record::Subscribe { client, filter, options });
        }
    }

    pub(super) fn unsubscribe(&mut self, filter: &Filter, records: &mut Records) {
        self.turns.remove(filter);
        if self.subscriptions.remove(filter).is_some() {
            self.save(records, |client| Record::Unsubscribe { client, filter: filter.clone() });
        }
    }

    /// Whether a subscription has the same levels as this filter. The router has one for all those.
    pub(super) fn has_levels_of(&self, filter: &Filter) -> bool {
        self.subscriptions.keys().any(|own| own.levels().eq(filter.levels()))
    }

    /// The matching subscription with the highest QoS that is not shared. [MQTT-3.3.5-1]
    fn subscription_for(&self, topic: &Topic) -> Option<(&Filter, &Subscription)> {
        let own = self.subscriptions.iter().filter(|(filter, _)| filter.group().is_none());
        own.filter(|(filter, _)| filter.matches(topic)).max_by_key(|(_, options)| options.qos)
    }

    /// Queues a message if a subscription that is not shared matches it, unless it is a bridge's
    /// own. `is_copy` says that it is a retained message for a new subscription.
    pub(super) fn enqueue(&mut self, accepted: &Accepted, is_copy: bool, records: &mut Records) {
        let Some((filter, options)) = self.subscription_for(&accepted.message.topic) else {
            return;
        };
        if options.no_local && !is_copy && accepted.publisher.as_ref() == Some(&self.client) {
            return;
        }
        self.push(accepted, filter.clone(), is_copy, records);
    }

    /// Of the members of a group, the one with the lowest rank gets the next message: they take
    /// turns, but those that are connected and have room come first.
    pub(super) fn rank_in(&self, group: &Filter) -> impl Ord + use<> {
        (self.connection.is_none(), self.queue.has_waiting(), self.turns.get(group).copied())
    }

    /// Queues a message of a shared subscription that this session has.
    pub(super) fn take_turn(
        &mut self,
        group: &Filter,
        turn: u64,
        accepted: &Accepted,
        records: &mut Records,
    ) {
        self.turns.insert(group.clone(), turn);
        self.push(accepted, group.clone(), false, records);
    }

    fn push(&mut self, accepted: &Accepted, filter: Filter, is_copy: bool, records: &mut Records) {
        let options = self.subscriptions[&filter];
        let delivery = Delivery {
            accepted: accepted.clone(),
            qos: accepted.message.qos.min(options.qos),
            retain: is_copy || (accepted.message.retain && options.retain_as_published),
            stage: Stage::Queued,
            filter: Some(filter),
            was_sent: false,
        };
        self.queue.push(delivery, records);
        if self.connection.is_some() {
            self.queue.fill_window(records);
        }
    }

    /// Notes a PUBLISH with QoS 2, and returns whether its message is new. [MQTT-4.3.3-2]
    ///
    /// A client that has lost its state uses open ids again. Its message is new if it has another
    /// content, or by the rule of [`reused_id`].
    pub(super) fn receive(
        &mut self,
        id: PacketId,
        publish: &Publish,
        records: &mut Records,
    ) -> bool {
        let Some(connection) = &mut self.connection else { return false };
        let is_reused = connection.inherited_ids.remove(&id)
            && reused_id::is_new_message(publish, connection.last_new_id);
        let digest = Digest::of(publish);
        if self.received.insert(id, digest) == Some(digest) && !is_reused {
            return false;
        }
        connection.last_new_id = Some(id);
        self.save(records, |client| Record::Receive { client, packet_id: id, digest });
        true
    }

    pub(super) fn release(&mut self, id: PacketId, records: &mut Records) {
        if self.received.remove(&id).is_some() {
            self.save(records, |client| Record::Release { client, packet_id: id });
        }
    }
}
