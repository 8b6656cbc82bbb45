//! Opens the items of will messages. A native broker reports each will that it publishes. At any
//! other, a will is *inferred* when its connection ends without DISCONNECT. [MQTT-3.1.2-8]

use std::sync::Arc;

use twinboard_configuration::system::{HostName, NodeName};
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::mqtt::Topic;

use super::is_counted;
use super::items::Attempt;
use super::receipts::Arrival;
use super::subscribers::Login;
use crate::trace::Entry;
use crate::verdict::LOST_AFTER;
use crate::verdict::account::{SubscriberId, Uncounted};
use crate::verdict::journey::{JourneyKey, Origin};
use crate::verdict::ledger::journey_log::Recorder;
use crate::verdict::ledger::{Ledger, SessionKey};
use crate::verdict::tracker::TrackedConnection;

const MAX_EARLY_RECEIPTS: usize = 1_000;

impl Ledger {
    /// Opens the items of the will with this journey. It is meant for others than its `owner`.
    pub(in crate::verdict::ledger) fn account_for_will(
        &mut self,
        owner: &SessionKey,
        journey: JourneyKey,
    ) {
        let Some(record) = self.journeys.log().records.get(journey.0).cloned() else { return };
        let Some(will) = &record.will else { return };
        if self.book.is_skipped || !is_counted(&record.topic) {
            return;
        }
        if will.retain {
            self.book.retained.remove(&(record.topic.clone(), will.broker.clone()));
        }
        self.book.published += 1;
        self.resume_forgotten_interests();
        let reach = self.reach(owner, &record.topic);
        let attempt = Attempt { journey, publisher: owner.clone(), reach: Arc::clone(&reach) };
        self.book.items.add_attempt(attempt, (will.payload.clone(), record.topic.clone()), None);
        for target in &reach.targets {
            let Some(subscriber) = self.book.subscribers.get(target.subscriber) else { continue };
            let session = &subscriber.account.session;
            let is_group_of_owner_alone = subscriber.account.is_group()
                && target.stop == 0
                && will.deliveries.iter().all(|(it, _)| it.to.client != session.client);
            if session != owner && !is_group_of_owner_alone {
                self.book.items.add(journey, target.subscriber, &reach.stops[target.stop].topic);
            }
        }
    }

    /// A connection with a will has ended in this entry, without DISCONNECT.
    pub(in crate::verdict::ledger) fn infer_will(
        &mut self,
        connection: &TrackedConnection,
        entry: &Entry,
    ) {
        let owner = &*connection.session;
        let Some(will) = &connection.connect.will else { return };
        let message = &will.message;
        if self.brokers.reports(&owner.broker)
            || !connection.is_accepted
            || !is_counted(&message.topic)
            || !self.acl_allows(owner, Some(&Login::of(connection)), Action::Write, &message.topic)
        {
            return;
        }
        let deliveries = self.deliveries_for(owner, &message.topic, message.qos, message.retain);
        // mosquitto clears the will if another connection takes a persistent session over.
        let is_continued = connection.connect.keeps_session()
            && (connection.replaced || self.tracker().connecting().any(|it| **it == *owner));
        if will.delay_s == 0
            && !is_continued
            && self.has_broker_outlasted(connection)
            && let Some(journey) = Recorder::of(self).infer_will(connection, deliveries, entry)
        {
            self.account_for_will(owner, journey);
            for (client, arrival) in std::mem::take(&mut self.book.early_wills) {
                self.count_receipt(client, &arrival);
            }
        } else {
            self.leave_will_out(&message.topic);
        }
    }

    /// Notes a will of which the trace shows too little.
    pub(in crate::verdict::ledger) fn leave_will_out(&mut self, topic: &Topic) {
        if is_counted(topic) && self.book.subscribers.iter().next().is_some() {
            self.book.uncounted.insert(Uncounted::Wills);
        }
    }

    /// Whether the broker of a connection is known to be working at its end.
    fn has_broker_outlasted(&self, connection: &TrackedConnection) -> bool {
        let broker = &connection.session.broker;
        let last_end = self.book.node_ends.get(&NodeName::new(broker.name()));
        broker.as_board().is_some()
            && !self.system.is_remote(broker)
            && !self.protocol.is_frozen(broker.name())
            && !self.has_ended_since(broker, connection.connect_entry)
            && last_end.is_none_or(|at| *at < connection.began)
    }

    /// A broker has ended. That may have closed the last connections, and published no will.
    pub(in crate::verdict::ledger) fn withdraw_inferred_wills(&mut self, board: &HostName) {
        for key in self.book.items.open().collect::<Vec<_>>() {
            if let Some(record) = self.journeys.log().records.get(key.0)
                && let Some(will) = &record.will
                && will.broker.as_board() == Some(board)
                && !self.brokers.reports(&will.broker)
                && self.now < record.at + LOST_AFTER
            {
                self.book.items.withdraw(key, |_| true);
                self.book.uncounted.insert(Uncounted::Wills);
            }
        }
    }

    /// Keeps the receipt of a will that has no items yet, because its connection still seems open.
    pub(super) fn keep_early_will(&mut self, client: SubscriberId, arrival: &Arrival) {
        let record = self.journeys.log().records.get(arrival.journey.0);
        if record.is_some_and(|record| record.origin == Origin::Will(None)) {
            if self.book.early_wills.len() == MAX_EARLY_RECEIPTS {
                self.book.early_wills.pop_front();
            }
            self.book.early_wills.push_back((client, arrival.clone()));
        }
    }
}
