//! Follows in the ledger a *pair*: a broker that runs on two machines, a primary and a standby.
//!
//! The ledger counts a pair as one broker, which is right only while both machines have the same
//! state. If both serve clients (a split brain), or one takes over with an old state, they have
//! *diverged*. Then nothing is lost or violated for certain, because the other machine may have it.
//! When one machine has replaced its state with that of the other, the ledger compares what it
//! expects with the broker's [`Inventory`].
//!
//! `broker` names the pair, and `board` one of its machines.

pub(super) mod log;

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::system::{Action, HostName, NodeName};
use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::broker::inventory::{Inventory, PayloadDigest};
use twinboard_messaging::mqtt::QoS;

use self::log::Pair;
use super::{Delivery, DeliveryProgress, Ledger, Message, MessageKey, SessionKey};
use crate::trace::{Connection, Endpoint, Entry};
use crate::verdict::journey::Loss;
use crate::verdict::tracker::TrackedConnection;

impl Ledger {
    pub(in crate::verdict) fn is_diverged(&self, broker: &Endpoint) -> bool {
        self.doubts.is_diverged(broker)
    }

    fn set_diverged(&mut self, broker: &Endpoint, is_diverged: bool) {
        self.doubts.set_diverged(broker, is_diverged);
        self.protocol.tracker.set_checked(broker, !is_diverged);
        self.clients.forget_retained(broker);
    }

    /// The machines of a broker; only one unless it has a standby or is a cluster of nats-servers.
    pub(super) fn machines(&self, broker: &Endpoint) -> Vec<HostName> {
        self.tracker().same_brokers.machines(broker).cloned().collect()
    }

    /// The other machine of a pair.
    fn partner_of(&self, broker: &Endpoint, machine: &HostName) -> Option<HostName> {
        self.tracker().same_brokers.machines(broker).find(|it| *it != machine).cloned()
    }

    /// For each pair, a machine that serves its clients now, or else the only one that has a state.
    pub(super) fn active_machines(&self) -> BTreeMap<Endpoint, Endpoint> {
        let active = self.pairs.iter().filter_map(|(broker, pair)| {
            let machines = self.machines(broker);
            // A frozen machine serves nobody, so its partner may have taken over.
            let running = machines.iter().filter(|machine| self.restarts.is_running(machine));
            let serving = running.min_by_key(|machine| self.protocol.is_frozen(machine.as_str()));
            let not_erased = machines.iter().find(|machine| !pair.is_empty(machine));
            let machine = serving.or(not_erased.filter(|_| pair.count_empty() > 0))?;
            Some((broker.clone(), Endpoint::Board(machine.clone())))
        });
        active.collect()
    }

    /// Whether a session is connected to a pair whose machines differ, as in a split brain.
    pub(super) fn is_served_while_diverged(&self, key: &SessionKey) -> bool {
        self.is_diverged(&key.broker) && self.is_online(key)
    }

    /// Whether the partner of this machine serves a session, as it may during a split brain.
    pub(super) fn is_at_other_machine(&self, key: &SessionKey, machine: &HostName) -> bool {
        self.is_served_while_diverged(key)
            && self.connection_of(key).is_some_and(|open| !open.ends.has_end_at(machine))
    }

    /// A machine that steps down still publishes the wills of its clients, and the messages that
    /// have waited for it, but does not save them.
    pub(super) fn doubt_last_messages(
        &mut self,
        machine: &HostName,
        broker: &Endpoint,
        event: &BrokerEvent,
    ) {
        let (BrokerEvent::Published { message, .. } | BrokerEvent::Queued { message, .. }) = event
        else {
            return;
        };
        if !self.pairs.contains_key(broker) || self.restarts.is_running(machine) {
            return;
        }
        self.journeys.doubt_unsaved_wills(broker, self.protocol.disk_delay(machine));
        let key = self.messages.key_by_number(broker, *message);
        let Some(message) = key.and_then(|key| self.messages.get(key)) else { return };
        for (index, delivery) in message.deliveries.iter().enumerate() {
            if !message.promised && delivery.progress.is_open() && delivery.qos > QoS::AtMostOnce {
                self.doubts.may_be_unsaved((message.key, index));
            }
        }
    }

    /// Records that a machine begins to serve clients with this state, and whether the pair
    /// diverges.
    pub(super) fn machine_serves(&mut self, board: &HostName, inventory: &Inventory) {
        let broker = self.broker_of(&Endpoint::Board(board.clone()));
        let Some(other) = self.partner_of(&broker, board) else { return };
        let pair = self.pairs.entry(broker.clone()).or_default();
        let is_old_start = pair.serves(board, &other);
        // If the other machine's disk was erased, this state is the only one left.
        if pair.is_empty(&other) {
            if self.is_diverged(&broker) {
                self.reunite(&broker, board, inventory, Loss::QueueGone);
            }
        } else if is_old_start || self.lacks_something(&broker, board, inventory) {
            self.set_diverged(&broker, true);
        }
        self.update_split(&broker);
    }

    /// Whether this machine lacks a persistent session, or a queued or retained message that the
    /// broker has acknowledged.
    fn lacks_something(&self, broker: &Endpoint, board: &HostName, inventory: &Inventory) -> bool {
        let lacks_session = self.differences(broker, inventory).iter().any(|difference| {
            let mut missing =
                difference.missing.iter().filter_map(|(key, _)| self.messages.get(*key));
            let is_expected =
                self.find_session(&difference.session).is_some_and(|session| session.persistent)
                    && !self.restarts.is_session_lost(&difference.session);
            is_expected && (difference.listed.is_none() || missing.any(|message| message.promised))
        });
        lacks_session
            || inventory.retained.is_complete()
                && !self.retained_elsewhere(broker, board, inventory).is_empty()
    }

    /// The retained messages that the other machine has acknowledged, and that this one lacks.
    fn retained_elsewhere(
        &self,
        broker: &Endpoint,
        board: &HostName,
        inventory: &Inventory,
    ) -> Vec<&Message> {
        let since = self.pairs.get(broker).map_or(0, Pair::copied_at);
        let recent = self.messages.iter().filter(|message| message.first_entry() > since);
        let retained = recent.filter(|message| {
            message.broker == *broker && message.retain && !message.topic.is_dollar()
        });
        let newest: BTreeMap<_, _> = retained.map(|message| (&message.topic, message)).collect();
        let listed: BTreeMap<_, _> =
            inventory.retained.items.iter().map(|item| (&item.topic, item)).collect();
        let is_missing = |message: &&Message| match listed.get(&message.topic) {
            // This machine retains another message. If that may be a will, it may be the newer one.
            Some(here) => {
                Some(here.number) != message.number
                    && here.payload != PayloadDigest::of(&message.payload)
                    && !self
                        .brokers
                        .get(broker)
                        .is_some_and(|state| state.has_will_on(&message.topic))
            }
            // It retains nothing there, although the message is not a deletion and cannot have
            // expired.
            None => {
                !message.payload.is_empty()
                    && message.expires_at.is_none()
                    && inventory.retained.is_complete()
            }
        };
        let elsewhere = newest.into_values().filter(|message| {
            message.promised && message.refused.is_none() && message.machine() != Some(board)
        });
        elsewhere.filter(is_missing).collect()
    }

    /// Whether a connection is between the two machines of one broker.
    pub(super) fn is_standby_link(&self, connection: &TrackedConnection) -> bool {
        let broker = &connection.session.broker;
        self.pairs.contains_key(broker) && self.broker_of(&connection.ends.dialer) == *broker
    }

    /// The open connections between the two machines of a broker.
    pub(super) fn standby_links(&self, broker: &Endpoint) -> Vec<&Connection> {
        if !self.pairs.contains_key(broker) {
            return Vec::new();
        }
        let connections = self.tracker().connections();
        let links =
            connections.filter(|link| link.session.broker == *broker && self.is_standby_link(link));
        links.map(|link| &*link.ends).collect()
    }

    /// Whether a broker's packets may wait for its standby, because the open connection between
    /// them has a fault.
    pub(super) fn awaits_standby(&self, broker: &Endpoint) -> bool {
        self.protocol.has_faults()
            && self.standby_links(broker).into_iter().any(|link| self.protocol.may_be_delayed(link))
    }

    /// Records that a machine is frozen or thawed. A frozen machine serves nobody, so this can end
    /// or begin a split brain. A thawed one may also go on alone with an old state.
    pub(super) fn follow_freezing(&mut self, node: &NodeName, action: Action) {
        if !matches!(action, Action::Freeze | Action::Thaw) {
            return;
        }
        let machine = HostName::new(node.as_str());
        let broker = self.broker_of(&Endpoint::Board(machine.clone()));
        self.update_split(&broker);
        if self.is_serving(&machine)
            && let Some(other) = self.partner_of(&broker, &machine)
            && !self.is_serving(&other)
            && self.pairs.get_mut(&broker).is_some_and(|pair| pair.goes_on_alone(&machine, &other))
        {
            self.set_diverged(&broker, true);
        }
    }

    /// Whether a broker is a pair of which both machines serve clients.
    pub(super) fn is_split(&self, broker: &Endpoint) -> bool {
        self.pairs.contains_key(broker)
            && self.machines(broker).iter().all(|it| self.is_serving(it))
    }

    fn is_serving(&self, machine: &HostName) -> bool {
        self.restarts.is_running(machine) && !self.protocol.is_frozen(machine.as_str())
    }

    /// Notes the beginning or the end of a split brain.
    pub(super) fn update_split(&mut self, broker: &Endpoint) {
        let is_split = self.is_split(broker);
        let Some(pair) = self.pairs.get_mut(broker) else { return };
        pair.set_split(is_split, self.now);
        if is_split {
            self.set_diverged(broker, true);
        }
    }

    /// Notes that a machine has no state. Returns whether its broker has none on any machine.
    pub(super) fn erase_machine(&mut self, board: &HostName) -> bool {
        let broker = self.broker_of(&Endpoint::Board(board.clone()));
        let machines = self.machines(&broker);
        let Some(pair) = self.pairs.get_mut(&broker) else { return machines.len() == 1 };
        pair.erase(board);
        let is_gone = pair.count_empty() == machines.len();
        // The other machine may have an older state, also if it is frozen.
        if !machines.iter().any(|machine| self.is_serving(machine)) {
            self.set_diverged(&broker, !is_gone);
        }
        is_gone
    }

    /// The other machine has the state of this one now. What only it had is lost.
    pub(super) fn state_copied(&mut self, board: &HostName, inventory: &Inventory, entry: &Entry) {
        let broker = self.broker_of(&Endpoint::Board(board.clone()));
        let Some(pair) = self.pairs.get(&broker) else { return };
        let loss = if pair.count_empty() == 0 { Loss::SetAside } else { Loss::QueueGone };
        let cost = if self.is_diverged(&broker) {
            self.reunite(&broker, board, inventory, loss)
        } else {
            0
        };
        self.pairs.entry(broker.clone()).or_default().copied(entry.number, cost);
    }

    /// Ends a divergence: only the state of `board` counts from now on. Returns the number of
    /// acknowledged messages that this has cost.
    fn reunite(
        &mut self,
        broker: &Endpoint,
        board: &HostName,
        inventory: &Inventory,
        loss: Loss,
    ) -> u64 {
        let lost_before = self.lost_messages();
        self.set_diverged(broker, false);
        self.restarts.forget_lost_sessions(broker);
        for key in self.brokers.sessions_at(broker) {
            let session = self.session(&key);
            session.seen_from_start = false;
            session.may_resend_retained = true;
            if !session.is_online() {
                session.queue.forget_progress();
            }
            self.end_unstored_deliveries(&key, board, loss);
        }
        self.reconcile(broker, inventory, loss);
        // A missing retained message adds to the cost, unless a lost delivery counts it already.
        let lost_after = self.lost_messages();
        let mut retained: Vec<_> =
            self.retained_elsewhere(broker, board, inventory).into_iter().cloned().collect();
        retained.retain(|message| loss == Loss::SetAside && !lost_after.contains(&message.key));
        let count = lost_after.difference(&lost_before).count() + retained.len();
        for message in retained {
            self.retained_set_aside.push(message);
        }
        self.restarts.erased(broker, self.entries.last_number());
        count as u64
    }

    /// The acknowledged messages of which an owed delivery is lost.
    fn lost_messages(&self) -> BTreeSet<MessageKey> {
        let is_lost =
            |delivery: &Delivery| delivery.owed && delivery.progress == DeliveryProgress::Lost;
        self.unfulfilled()
            .filter(|message| message.promised && message.deliveries.iter().any(is_lost))
            .map(|message| message.key)
            .collect()
    }

    /// Ends the pending deliveries that another machine than `board` had only in memory. No
    /// inventory has the messages with QoS 0, or those for a clean session.
    fn end_unstored_deliveries(&mut self, to: &SessionKey, board: &HostName, loss: Loss) {
        self.end_pending(to, loss, |ledger, session, message, delivery| {
            let is_clean = !session.persistent;
            let is_unstored = delivery.qos == QoS::AtMostOnce || (is_clean && !delivery.owed);
            let is_here = message.machine() == Some(board)
                || (is_clean && ledger.is_in_restored_backlog(message));
            is_unstored && !is_here
        });
    }
}
