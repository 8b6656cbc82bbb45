//! Records in the ledger that a broker ends, starts, or has its disk erased.
//!
//! At its start, a broker reports an [`Inventory`]. The ledger takes over the first one as it is.
//! It compares each later one with what it expects, so a broker that forgets something is caught at
//! once. For example, an acknowledged message for an offline subscriber is lost as soon as an
//! inventory lacks it. But a cable may still hold packets of a broker that has ended.

pub(super) mod log;
pub(super) mod opening;
mod unfinished;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::inventory::{Inventory, PayloadDigest, SessionInventory};
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::packet::SubscribeOptions;

use self::log::Wipe;
use self::opening::{Opening, queued_messages};
use super::session::{DeliveryKey, IncomingPublish, Subscription};
use super::{Delivery, DeliveryProgress, Ledger, Message, Session, SessionKey};
use crate::trace::fact::SystemFacts;
use crate::trace::{Endpoint, Entry};
use crate::verdict::Cause;
use crate::verdict::journey::{HopState, Loss};
use crate::verdict::quirks::Quirk;

/// How a session in the ledger differs from a broker's inventory.
pub(super) struct Difference<'a> {
    pub session: SessionKey,
    /// None if the broker does not have it.
    pub listed: Option<&'a SessionInventory>,
    /// The open deliveries that are not in its queue.
    pub missing: Vec<DeliveryKey>,
}

impl Ledger {
    /// Records a start. What the inventory lacks is lost, unless the broker's other machine may
    /// have it.
    pub(super) fn broker_started(
        &mut self,
        board: &HostName,
        inventory: &Inventory,
        entry: &Arc<Entry>,
    ) {
        let broker = self.broker_of(&Endpoint::Board(board.clone()));
        self.restarts.started(board);
        if let Some(next) = inventory.next_message {
            self.messages.forget_numbers_from(&broker, next);
        }
        if self.restarts.opening(&broker).is_none() {
            self.adopt_first_inventory(&broker, inventory, entry);
        }
        if let Some(opening) = self.restarts.opening_mut(&broker) {
            opening.add_backlog(inventory);
        }
        if self.machines(&broker).len() > 1 {
            self.messages.restore_numbers(&broker, inventory);
        }
        self.restore_backlog(board, &inventory.backlog);
        self.machine_serves(board, inventory);
        if self.is_diverged(&broker) {
            self.adopt_sessions(&broker, inventory);
            self.reopen_deliveries(&broker, inventory);
        } else {
            self.reconcile(&broker, inventory, Loss::QueueGone);
        }
    }

    /// Takes over what a broker has at its first start.
    fn adopt_first_inventory(
        &mut self,
        broker: &Endpoint,
        inventory: &Inventory,
        entry: &Arc<Entry>,
    ) {
        for listed in &inventory.sessions.items {
            let key = SessionKey { broker: broker.clone(), client: listed.client.clone() };
            self.adopt_session(&key, listed, entry.number);
            self.interests_restored(&key, listed);
            if listed.will.is_some() {
                self.brokers.add_restored_will_of(&key);
            }
            // An older subscription may have queued a message.
            self.session(&key).seen_from_start = listed.subscriptions.is_complete()
                && listed.queue.is_complete()
                && listed.queue.items.is_empty();
            for id in &listed.received {
                self.brokers.add_used_id(&key, *id);
                self.resends.inherit(&key, *id);
            }
            self.counts.unjudged =
                self.counts.unjudged.saturating_add(listed.queue.left_out as u64);
        }
        for (client, count) in &inventory.discarded {
            let session = SessionKey { broker: broker.clone(), client: client.clone() };
            self.causes.stored_queue_discarded(&session, *count);
        }
        let mut opening = Opening::of(inventory);
        for (listed, message) in queued_messages(broker, inventory, entry) {
            self.note_earlier_message(&message.topic);
            let key = self.messages.add(message);
            self.messages.set_number(key, listed.number);
            self.queue_deliveries(key, 0);
            opening.await_payload(key, listed.payload);
        }
        self.restarts.set_opening(broker, opening);
    }

    /// Records an end. The sessions go offline, unacknowledged messages may be unsaved, and a
    /// broker without a disk loses everything.
    pub(super) fn broker_stopped(&mut self, board: &HostName) {
        let broker = self.broker_of(&Endpoint::Board(board.clone()));
        self.restarts.ended(&broker, self.entries.last_number());
        self.protocol.broker_ended(board);
        for session in self.brokers.sessions_at(&broker) {
            let queued = self.open_deliveries(&session).count();
            self.restarts.queued_at_end.entry(session).or_insert(queued);
        }
        if !self.restarts.stopped(board) {
            return;
        }
        self.update_split(&broker);
        self.journeys.doubt_unsaved_wills(&broker, self.protocol.disk_delay(board));
        for session in self.brokers.sessions_at(&broker) {
            self.hang_up(board, &session);
            let unacknowledged = self
                .open_deliveries(&session)
                .filter(|(_, message)| !message.promised && message.machine() == Some(board));
            for delivery in unacknowledged.map(|(key, _)| key).collect::<Vec<_>>() {
                self.doubts.may_be_unsaved(delivery);
            }
        }
        // A restart is judged at its start: the system may be changed in between.
        let is_restart = self.restarts.is_restarting(board);
        let has_no_disk = self.has_quirk(&broker, Quirk::NoDisk);
        if has_no_disk {
            self.rumqttd.state_lost(&broker);
            self.clients.forget_retained(&broker);
            self.causes.add(Cause::NoDisk, &SessionKey::of_whole_broker(&broker), || {
                format!(
                    "`{board}` lost all its sessions and retained messages when it ended, because \
                     it has no persistence"
                )
            });
        }
        let is_in_memory = self.is_in_memory(&broker) && self.brokers.reports(&broker);
        if self.is_in_memory(&broker) && !has_no_disk {
            self.note_end_without_disk(&broker, board);
        }
        if (has_no_disk || is_in_memory) && !is_restart {
            self.reconcile(&broker, &Inventory::default(), Loss::QueueGone);
        }
    }

    /// Notes what a missing disk explains, even after an edit has switched it on again.
    fn note_end_without_disk(&mut self, broker: &Endpoint, board: &HostName) {
        self.restarts.wiped(broker, board, Wipe::InMemory);
        self.restarts.without_disk_at.insert(broker.clone(), self.entries.last_number());
        self.restarts.sessions_without_disk.extend(self.brokers.sessions_at(broker));
    }

    /// Notes the brokers that start empty because an edit has switched their persistence.
    pub(super) fn follow_persistence(&mut self, new: &SystemFacts) {
        for board in &new.without_persistence ^ &self.system.without_persistence {
            if [new, &self.system].iter().all(|system| system.packet_limits.contains_key(&board)) {
                let broker = Endpoint::Board(board.clone());
                self.note_end_without_disk(&broker, &board);
                self.restarts.erased(&broker, self.entries.last_number());
                self.clients.excuse_absence(&broker);
                Arc::make_mut(&mut self.totals).are_sessions_kept_since_switch = true;
                self.renew_interests(|_, _, session, _| session.broker == broker);
            }
        }
    }

    /// A board's disk is erased. The other machines of its broker may still have the state.
    pub(super) fn erase_state(&mut self, board: &HostName) {
        let broker = self.broker_of(&Endpoint::Board(board.clone()));
        self.restarts.erased(&broker, self.entries.last_number());
        if !self.has_quirk(&broker, Quirk::NoDisk) {
            self.restarts.wiped(&broker, board, Wipe::Erased);
        }
        if self.erase_machine(board) {
            self.rumqttd.state_lost(&broker);
            self.reconcile(&broker, &Inventory::default(), Loss::QueueGone);
            self.restarts.emptied(&broker);
        }
    }

    /// The deliveries with QoS 1 or 2 that have not reached a session.
    pub(super) fn open_deliveries(
        &self,
        session: &SessionKey,
    ) -> impl Iterator<Item = (DeliveryKey, &Message)> {
        let keys = self
            .find_session(session)
            .into_iter()
            .flat_map(|session| session.pending.iter().chain(session.outgoing.values()));
        keys.filter_map(|&(key, index)| {
            let message = self.messages.get(key)?;
            let delivery = &message.deliveries[index];
            let is_alive = message.expires_at.is_none_or(|at| at > self.now);
            let is_open = delivery.progress.is_open() || self.was_refused_on_arrival(delivery);
            if is_open && delivery.qos > QoS::AtMostOnce && is_alive {
                Some(((key, index), message))
            } else {
                None
            }
        })
    }

    /// Whether a delivery has crossed its bridge, but the broker there has not accepted it, as with
    /// a full disk. Then only its sender has it.
    fn was_refused_on_arrival(&self, delivery: &Delivery) -> bool {
        let Some(copy) = delivery.child.and_then(|key| self.messages.get(key)) else {
            return false;
        };
        if delivery.progress != DeliveryProgress::Arrived
            || copy.promised
            || copy.number.is_some()
            || !self.brokers.reports(&copy.broker)
        {
            return false;
        }
        // With MQTT 3.1.1, a broker can refuse only by closing the connection. A frozen one may
        // still read the message.
        let has_hung_up = copy.last_publish().is_some_and(|packet| {
            self.tracker().connection(packet.connection.number).is_none()
                && !self.protocol.is_frozen(packet.receiver().name())
        });
        copy.passed_on == 0 || has_hung_up
    }

    /// Compares the ledger's sessions at a broker with its inventory. An unlisted session is left
    /// out if it need not outlive its connection, or if the list is incomplete.
    pub(super) fn differences<'a>(
        &self,
        broker: &Endpoint,
        inventory: &'a Inventory,
    ) -> Vec<Difference<'a>> {
        let listed: BTreeMap<_, _> =
            inventory.sessions.items.iter().map(|item| (&item.client, item)).collect();
        let differences = self.brokers.sessions_at(broker).into_iter().filter_map(|session| {
            let expected = self.find_session(&session)?;
            let listed = listed.get(&session.client).copied();
            let outlives_connection = expected.persistent || expected.rules.is_some();
            let missing = match listed {
                Some(listed) => self.missing_in(&session, listed),
                None if outlives_connection && inventory.sessions.is_complete() => {
                    self.open_deliveries(&session).map(|(key, _)| key).collect()
                }
                None => return None,
            };
            Some(Difference { session, listed, missing })
        });
        differences.collect()
    }

    /// The open deliveries of a session that its listed queue certainly lacks.
    fn missing_in(&self, session: &SessionKey, listed: &SessionInventory) -> Vec<DeliveryKey> {
        if !listed.queue.is_complete() {
            return Vec::new();
        }
        let queue = || listed.queue.items.iter().map(|(message, _)| message);
        let payloads: BTreeMap<_, _> =
            queue().map(|message| (message.number, message.payload)).collect();
        let contents: BTreeSet<_> =
            queue().map(|message| (&message.topic, message.payload)).collect();
        let is_queued = |index: usize, message: &Message| match message.number {
            Some(_) => message
                .numbers_at(&session.broker)
                .filter_map(|number| payloads.get(number))
                .any(|payload| message.may_have_payload(*payload)),
            // A broker like mosquitto numbers a QoS 2 message only after its handshake.
            None => {
                (message.promised || self.has_quirk(&message.broker, Quirk::SavesWithoutEvents))
                    && contents.contains(&(
                        &message.deliveries[index].topic,
                        PayloadDigest::of(&message.payload),
                    ))
            }
        };
        self.open_deliveries(session)
            .filter(|((_, index), message)| !is_queued(*index, message))
            .map(|(key, _)| key)
            .collect()
    }

    /// Brings the ledger in line with a broker that has only this inventory from now on. `loss`
    /// says why it lacks the rest.
    pub(super) fn reconcile(&mut self, broker: &Endpoint, inventory: &Inventory, loss: Loss) {
        for Difference { session: key, listed, missing } in self.differences(broker, inventory) {
            let open: Vec<_> = self.open_deliveries(&key).map(|(delivery, _)| delivery).collect();
            for delivery in open {
                self.doubts.set_saved(delivery);
            }
            for delivery in &missing {
                self.doubts.set_unsaved(*delivery, loss);
            }
            self.lose_unsaved(&key);
            if let Some(listed) = listed {
                self.note_unread_publishes(&key, listed);
                self.lose_queued_qos0(&key);
                self.lose_held_qos0(&key);
            }
            let queue = listed.map(|listed| &listed.queue);
            self.journeys.lose_wills(&key, loss, |number| {
                queue.is_some_and(|queue| {
                    !queue.is_complete()
                        || queue.items.iter().any(|(message, _)| message.number == number)
                })
            });
            let now = self.now;
            let session = self.session(&key);
            let may_end = std::mem::take(&mut session.may_be_forgotten) || session.has_expired(now);
            match listed {
                Some(_) => {
                    // Subscriptions without a SUBACK count only if the inventory has them.
                    session.subscriptions.retain(|_, subscription| subscription.since.is_some());
                }
                // The broker's own bridge begins anew, and sends the retained messages again.
                None if session.rules.is_some() => session.may_resend_retained = true,
                None if may_end => self.end_session(&key, false),
                None => self.restarts.lose_session(key, missing.len()),
            }
        }
        self.adopt_sessions(broker, inventory);
        self.lose_unacknowledged_copies();
    }

    /// Notes which unacknowledged QoS 2 messages of a client the broker had not saved when it ended,
    /// and which PUBRELs. It will take a resend of the former for a new message, and a PUBLISH in
    /// place of the latter for a resend.
    fn note_unread_publishes(&mut self, key: &SessionKey, listed: &SessionInventory) {
        if !self.has_quirk(&key.broker, Quirk::SavesWithoutEvents) {
            return;
        }
        for (id, publish) in self.session(key).incoming.clone() {
            let Some(message) = self.messages.get(publish.message) else { continue };
            let is_qos2 = message.qos_on_arrival() == QoS::ExactlyOnce;
            if is_qos2 && !message.promised && !listed.received.contains(&id) {
                self.count_no_forward(publish.message);
            }
        }
        for id in &listed.received {
            if let Some(message) = self.session(key).released.remove(id)
                && let Some(released) = self.messages.get(message)
                && let Some(packet) = released.last_publish()
            {
                let content =
                    (packet.topic().unwrap_or(&released.topic).clone(), released.payload.clone());
                let publish =
                    IncomingPublish { message, content, connection: packet.connection.number };
                self.session(key).incoming.entry(*id).or_insert(publish);
            }
        }
    }

    /// Ends the QoS 0 deliveries that rumqttd had queued, because its journal does not save them.
    fn lose_queued_qos0(&mut self, key: &SessionKey) {
        if !self.has_quirk(&key.broker, Quirk::SavesWithoutEvents) {
            return;
        }
        self.end_pending(key, Loss::QueueGone, |_, _, message, delivery| {
            delivery.qos == QoS::AtMostOnce && (message.promised || message.packet_id.is_none())
        });
    }

    fn adopt_sessions(&mut self, broker: &Endpoint, inventory: &Inventory) {
        for listed in &inventory.sessions.items {
            let key = SessionKey { broker: broker.clone(), client: listed.client.clone() };
            self.adopt_session(&key, listed, self.entries.last_number());
        }
    }

    /// Takes over a session and those of its subscriptions that no SUBACK has shown, from the entry
    /// `since` on.
    fn adopt_session(&mut self, key: &SessionKey, listed: &SessionInventory, since: u64) {
        let now = self.now;
        let is_connecting = self.tracker().connecting().any(|connecting| **connecting == *key);
        // In a split brain, a clean session goes on at the other machine.
        let is_served = self.is_served_while_diverged(key);
        let session = self.session(key);
        // The settings of the broker's own bridge say whether its session is persistent.
        if !session.persistent && session.rules.is_none() && !is_served {
            // The CONNACK that calls this session new may still be in its cable.
            session.may_be_forgotten |= is_connecting;
            // A clean session is stored only for its will, without its subscriptions.
            if !is_connecting && listed.will.is_some() && listed.subscriptions.items.is_empty() {
                session.subscriptions.clear();
            }
            session.persistent = true;
            session.expires_s = listed.expires_in_s;
            session.away_since = if session.connection.is_none() { Some(now) } else { None };
        }
        session.peer |= listed.is_peer;
        for subscription in &listed.subscriptions.items {
            let session = self.session(key);
            let filter = &subscription.filter;
            if session.subscriptions.get(filter).is_none_or(|existing| existing.since.is_none()) {
                let options = SubscribeOptions {
                    no_local: subscription.no_local,
                    retain_as_published: subscription.retain_as_published,
                    ..subscription.qos.into()
                };
                session.add_subscription(filter, options, since);
                self.brokers.set_subscription(
                    key,
                    filter,
                    Subscription { options, since: Some(since) },
                );
            }
        }
    }

    /// Makes ended deliveries pending again, because a machine takes over with a session that has
    /// ended only on the other machine. They may arrive, but are not owed.
    fn reopen_deliveries(&mut self, broker: &Endpoint, inventory: &Inventory) {
        for listed in &inventory.sessions.items {
            let to = SessionKey { broker: broker.clone(), client: listed.client.clone() };
            for (queued, _) in &listed.queue.items {
                let key = self.messages.key_by_number(broker, queued.number);
                let Some(message) = key.and_then(|key| self.messages.get_mut(key)) else {
                    continue;
                };
                let ended = message.deliveries.iter_mut().enumerate().find(|(_, delivery)| {
                    delivery.to == to && delivery.progress == DeliveryProgress::SessionEnded
                });
                if !message.retain
                    && let Some((index, delivery)) = ended
                {
                    delivery.progress = DeliveryProgress::NotSent;
                    delivery.owed = false;
                    let key = (message.key, index);
                    self.make_pending(&to, key);
                }
            }
        }
    }

    /// Ends the deliveries that the broker has promised and no longer has, unless they are still in
    /// a cable.
    pub(super) fn lose_unsaved(&mut self, key: &SessionKey) {
        if !self.doubts.has_unsaved() {
            return;
        }
        let Some(session) = self.find_session(key) else { return };
        let in_cable: BTreeSet<_> = session.expected.iter().map(|sent| sent.number).collect();
        let mut gone = Vec::new();
        for (delivery, message) in self.open_deliveries(key) {
            let Some(loss) = self.doubts.reason_of_loss(delivery) else { continue };
            let (_, index) = delivery;
            let is_forwarded = message.number.is_some()
                || (self.has_quirk(&key.broker, Quirk::SavesWithoutEvents) && message.promised)
                || message.deliveries[index].due.is_some();
            let may_arrive = session.connection.is_some()
                && message.numbers_at(&key.broker).any(|number| in_cable.contains(number));
            // The publisher repeats neither an acknowledged message nor one with QoS 0.
            let is_final = message.promised || message.packet_id.is_none();
            if is_final && is_forwarded && !may_arrive {
                gone.push((delivery, loss));
            }
        }
        let is_excused =
            session.may_be_forgotten || !session.persistent || session.has_expired(self.now);
        let end = if is_excused { DeliveryProgress::SessionEnded } else { DeliveryProgress::Lost };
        for (delivery, loss) in gone {
            self.end_delivery(key, delivery, end, loss);
        }
    }

    /// Ends an open delivery that will not arrive. Its journey gives `loss` as the reason, but a
    /// message that the broker has not queued is not lost with a queue.
    pub(super) fn end_delivery(
        &mut self,
        to: &SessionKey,
        key: DeliveryKey,
        end: DeliveryProgress,
        loss: Loss,
    ) {
        self.close_delivery(to, key);
        if let Some(delivery) = self.messages.delivery_mut(key) {
            delivery.progress = end;
        }
        self.wake_items_of(key.0);
        let was_away = self.journeys.log().delay_of(key.0, &to.client)
            == Some(&HopState::Dropped(DropReason::Away));
        if !(was_away && matches!(loss, Loss::QueueGone | Loss::SetAside)) {
            self.journeys.note_hop(key.0, &to.client, HopState::Lost(loss));
        }
    }

    /// Ends the chosen deliveries among those that wait for a session. That breaks no promise.
    pub(super) fn end_pending(
        &mut self,
        to: &SessionKey,
        loss: Loss,
        is_chosen: impl Fn(&Self, &Session, &Message, &Delivery) -> bool,
    ) {
        let Some(session) = self.find_session(to) else { return };
        let chosen = session.pending.iter().filter(|(key, index)| {
            self.messages
                .get(*key)
                .is_some_and(|it| is_chosen(self, session, it, &it.deliveries[*index]))
        });
        for delivery in chosen.copied().collect::<Vec<_>>() {
            self.end_delivery(to, delivery, DeliveryProgress::SessionEnded, loss);
        }
    }
}
