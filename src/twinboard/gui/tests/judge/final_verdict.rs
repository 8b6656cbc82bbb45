//! Compares the final verdict with what has happened, message by message and in both directions:
//! each breach is true and has its cause, and each missing or doubled message is accounted for.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::{Command, HostName, NodeName};
use twinboard_execution::trace::Endpoint;
use twinboard_execution::verdict::ledger::{
    Delivery, DeliveryStatus, Message, MessageKey, SessionKey,
};
use twinboard_execution::verdict::{Diagnosis, counted_deliveries};
use twinboard_execution::world::sim::World;
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::mqtt::{QoS, Topic};
use twinboard_messaging::program::fence::is_internal;

use super::claims::{Falsehood, ensure};
use super::clients::{Standing, is_watcher};
use super::promises::{SessionName, Subscriber, allows, brokers_at, reach};
use super::recovery::LOOK_EVERY;
use super::truth::{Item, Publication, Truth};

/// A final verdict in detail, beside the truth.
pub(super) struct FinalVerdict<'a> {
    world: &'a World,
    truth: &'a Truth,
    /// The deliveries that the verdict counts as lost, dropped or not yet done.
    counted: Vec<(&'a Message, &'a Delivery, DeliveryStatus)>,
    diagnoses: Vec<Diagnosis>,
    /// What the account says has not arrived.
    lacking: BTreeSet<Item>,
}

/// A message that the files promise to a client.
#[derive(Debug)]
struct Promise<'a> {
    publication: &'a Publication,
    subscriber: &'a Subscriber,
    qos: QoS,
    /// The sessions that pass it on, with the client's own, each with its topic there.
    way: BTreeSet<(SessionName, Topic)>,
}

fn host(broker: &Endpoint) -> HostName {
    HostName::new(broker.name())
}

fn is_session(key: &SessionKey, (broker, client): &SessionName) -> bool {
    key.broker.name() == broker.as_str() && key.client == *client
}

impl<'a> FinalVerdict<'a> {
    /// Asks a world for its final verdict.
    pub(super) fn of(world: &'a mut World, truth: &'a Truth) -> Self {
        world.execute(Command::Judge);
        let is_settled = world.snapshot().cables.iter().all(|cable| cable.held.is_empty());
        let counted = counted_deliveries(world.ledger(), is_settled);
        let lacking = super::account::lacking(world);
        Self { world, truth, counted, lacking, diagnoses: world.ledger().diagnoses() }
    }

    /// Each breach has happened, and has a cause that has happened to one of its brokers.
    pub(super) fn check_breaches(&self) -> Result<(), Falsehood> {
        super::claims::check_breaches(&self.world.verdict(), self.truth)?;
        for diagnosis in &self.diagnoses {
            let broker = host(&diagnosis.session.broker);
            ensure(
                self.truth.may_have_happened(diagnosis.cause, &broker),
                "a false cause",
                diagnosis,
            )?;
        }
        self.check_lost()?;
        self.check_doubled_and_reordered()?;
        for forgotten in &self.world.ledger().anomalies().forgotten_sessions.kept {
            let session = &forgotten.session;
            ensure(self.has_cause(&host(&session.broker)), "a lost session has no cause", session)?;
        }
        Ok(())
    }

    fn check_lost(&self) -> Result<(), Falsehood> {
        let mut count = self.world.ledger().retained_set_aside().count;
        for (message, delivery, _) in
            self.counted.iter().filter(|(.., status)| *status == DeliveryStatus::Lost)
        {
            count += 1;
            let item = (delivery.to.client.clone(), message.payload.clone());
            ensure(self.has_cause(&host(&message.broker)), "a loss has no cause", &item)?;
            // A retained message may come all the same, as the copy for a later subscription.
            if self.truth.is_unique(&item.1) && !message.retain {
                ensure(
                    !self.truth.clients.got.contains_key(&item),
                    "counted as lost, but got",
                    &item,
                )?;
                // The queue may be on a machine that serves nobody.
                let may_arrive = self.truth.may_still_arrive(&item) && !self.truth.is_pair_apart;
                ensure(!may_arrive, "counted as lost, but on its way", &item)?;
            }
        }
        let lost = self.world.verdict().counts.lost;
        ensure(lost == count, "the count of losses is not that of the messages", (lost, count))
    }

    fn check_doubled_and_reordered(&self) -> Result<(), Falsehood> {
        let ledger = self.world.ledger();
        let message = |key: MessageKey| ledger.message(key).expect("a schedule has few messages");
        let places = |session: &SessionKey, payload: &Bytes| {
            let arrivals = self.truth.arrivals.get(&session.client).into_iter().flatten();
            let equal = arrivals.enumerate().filter(|(_, arrived)| *arrived == payload);
            equal.map(|(place, _)| place).collect::<Vec<_>>()
        };
        // A broker also repeats what the broker behind a bridge has lost.
        let has_cause = |session: &SessionKey| {
            self.has_cause(&host(&session.broker))
                || ledger
                    .behind_bridge(session)
                    .is_some_and(|(other, _)| self.has_cause(&host(other)))
        };
        for duplicate in &ledger.anomalies().duplicates.kept {
            let details = (&duplicate.session, &message(duplicate.what).payload);
            ensure(
                places(details.0, details.1).len() > 1,
                "counted as doubled, but came once",
                details,
            )?;
            ensure(has_cause(details.0), "a duplicate has no cause", details)?;
        }
        for anomaly in &ledger.anomalies().out_of_order.kept {
            let session = &anomaly.session;
            let [older, newer] = <[_; 2]>::from(anomaly.what).map(|key| &message(key).payload);
            let (late, early) = (places(session, older), places(session, newer));
            let is_reordered = !early.is_empty() && late.last() > early.first();
            ensure(
                is_reordered,
                "counted as reordered, but came in order",
                (session, older, newer),
            )?;
            ensure(has_cause(session), "a wrong order has no cause", (session, older, newer))?;
        }
        Ok(())
    }

    /// Whether the verdict says why this broker has lost some of its state.
    fn has_cause(&self, broker: &HostName) -> bool {
        let mut causes = self.diagnoses.iter().filter(|diagnosis| diagnosis.cause.is_of_broker());
        causes.any(|diagnosis| host(&diagnosis.session.broker) == *broker)
    }

    /// Each program has got each acknowledged message, and one with QoS 2 only once, or else the
    /// verdict accounts for that message.
    pub(super) fn check_messages(&self, subscribers: &[Subscriber]) -> Result<(), Falsehood> {
        for publication in self.truth.acknowledged_publications() {
            if self.truth.last_read(&publication.payload) + LOOK_EVERY >= self.world.now() {
                continue;
            }
            for promise in self.promises(publication, subscribers) {
                self.check_promise(&promise)?;
            }
        }
        Ok(())
    }

    fn check_promise(&self, promise: &Promise) -> Result<(), Falsehood> {
        let Promise { publication, subscriber, qos, way } = promise;
        let item = (subscriber.client.clone(), publication.payload.clone());
        let details = (&subscriber.client, publication);
        let mut receipts: Vec<_> =
            self.truth.clients.got.get(&item).into_iter().flatten().collect();
        receipts.retain(|receipt| {
            way.iter().any(|((_, client), topic)| *client == item.0 && *topic == receipt.topic)
        });
        if receipts.is_empty() {
            let kind = if is_watcher(&item.0) {
                "a watcher misses a message without a word"
            } else {
                "a program misses a message without a word"
            };
            let is_explained = self.is_counted(promise)
                || self.has_gap(promise)
                || self.is_allowed(promise)
                || self.has_lost_its_way(promise);
            ensure(is_explained, kind, details)?;
            let had_interest =
                self.truth.had_interest(&item.0, &item.1) && !is_internal(&publication.topic);
            return ensure(
                self.is_told(promise) || !had_interest,
                "the account lacks a miss",
                details,
            );
        }
        let live: Vec<_> = receipts.iter().filter(|receipt| !receipt.retain).collect();
        let is_doubled = live.windows(2).any(|two| two[0].epoch == two[1].epoch);
        if is_doubled
            && *qos == QoS::ExactlyOnce
            && self.truth.is_unique(&item.1)
            && !self.truth.retained.contains(&item.1)
            // Each broker of a bridge has a session of its own for it. The account counts that duplicate.
            && self.truth.remote_ends(&item.1).count() < 2
            // So it does if a new clean session gets the message from a restored backlog.
            && !self.truth.may_be_from_backlog(&item)
        {
            let has_cause = way.iter().any(|((broker, _), _)| self.has_cause(broker));
            ensure(has_cause, "a program gets a message twice without a word", details)?;
        }
        Ok(())
    }

    /// Who must get a message with QoS 1 or 2.
    fn promises<'p>(
        &self,
        publication: &'p Publication,
        subscribers: &'p [Subscriber],
    ) -> Vec<Promise<'p>> {
        let system = self.truth.systems_since(publication).next().expect("the present one");
        let Publication { node, topic, user, .. } = publication;
        let origins = brokers_at(system, &NodeName::new(node.as_str()));
        // With MQTT 3.1.1, a broker also acknowledges what its ACL forbids.
        if !allows(system, &origins[0], user.as_deref(), Action::Write, topic) {
            return Vec::new();
        }
        let reaches: Vec<_> = origins.iter().map(|origin| reach(system, origin, topic)).collect();
        let mut promises = Vec::new();
        for subscriber in subscribers {
            let mut qos = publication.qos;
            let mut way = BTreeSet::new();
            for reached in &reaches {
                qos = qos.min(subscriber.promised_qos(system, reached).unwrap_or(QoS::AtMostOnce));
                for (broker, route) in
                    reached.iter().filter(|(broker, _)| subscriber.brokers.contains(broker))
                {
                    qos = qos.min(route.qos);
                    way.extend(route.bridges.iter().cloned());
                    way.insert(((broker.clone(), subscriber.client.clone()), route.topic.clone()));
                }
            }
            if qos > QoS::AtMostOnce {
                promises.push(Promise { publication, subscriber, qos, way });
            }
        }
        promises
    }

    /// Whether the verdict counts this message for a session on its way.
    fn is_counted(&self, promise: &Promise) -> bool {
        let payload = &promise.publication.payload;
        self.counted.iter().any(|(message, delivery, status)| {
            let is_true = match status {
                DeliveryStatus::Lost | DeliveryStatus::Dropped(_) => true,
                // A client of a balancer may have left a session at another broker.
                _ => self.truth.holds(&(delivery.to.client.clone(), payload.clone())),
            };
            message.payload == *payload
                && is_true
                && promise.way.iter().any(|(session, _)| is_session(&delivery.to, session))
        })
    }

    /// Whether a bridge on the way had no subscription for this message, or a clean session.
    fn has_gap(&self, promise: &Promise) -> bool {
        let payload = &promise.publication.payload;
        let mut bridges =
            promise.way.iter().filter(|((_, client), _)| *client != promise.subscriber.client);
        bridges.any(|(session, topic)| {
            self.truth.is_clean_bridge(&session.1)
                || self.truth.was_unsubscribed(session, topic, payload)
        })
    }

    /// Whether a later edit has left no way with QoS 1 or 2 to the subscriber, or a bridge has taken
    /// the message to its second address.
    fn has_lost_its_way(&self, promise: &Promise) -> bool {
        let Promise { publication, subscriber, .. } = promise;
        let origin = &publication.node;
        let is_unpromised = |system| {
            subscriber.promised_qos(system, &reach(system, origin, &publication.topic)).is_none()
        };
        self.truth.systems_since(publication).skip(1).any(is_unpromised)
            || self.truth.took_second_address(&publication.payload)
    }

    /// Whether the account says that the subscriber lacks this message.
    fn is_told(&self, promise: &Promise) -> bool {
        self.lacking
            .contains(&(promise.subscriber.client.clone(), promise.publication.payload.clone()))
    }

    /// Whether MQTT lets the client miss this message.
    fn is_allowed(&self, promise: &Promise) -> bool {
        let Promise { publication, subscriber, way, .. } = promise;
        let Subscriber { client, is_clean, .. } = subscriber;
        let clients = &self.truth.clients;
        // A broker that computes chooses the receivers of a message when it accepts that.
        let reads = way.iter().flat_map(|((broker, _), _)| {
            self.truth.reads_and_acceptances_at(broker, &publication.payload)
        });
        let mut times = reads.map(|(at, _)| *at);
        if *is_clean && times.clone().any(|at| !clients.is_subscribed_since(client, at)) {
            return true;
        }
        // A broker can read a message and then a SUBSCRIBE in the same instant.
        let came_first = way.iter().any(|(session, topic)| {
            session.1 == *client
                && self.truth.was_unsubscribed(session, topic, &publication.payload)
        });
        let lead = Duration::from_nanos(came_first.into());
        let was_unsubscribed =
            times.any(|at| match clients.standing(client, at.saturating_sub(lead)) {
                Standing::Subscribed => false,
                Standing::New | Standing::Ended => true,
                // It came between the CONNACK of a lost session, which must be counted, and its SUBACK.
                Standing::Forgotten => {
                    let mut forgotten =
                        self.world.ledger().anomalies().forgotten_sessions.kept.iter();
                    forgotten.any(|anomaly| anomaly.session.client == *client)
                }
            });
        was_unsubscribed
            || clients.discarded.contains(&(client.clone(), publication.payload.clone()))
            || self.is_replaced(promise)
    }

    /// A subscription that is made after a retained message brings only the newest one.
    fn is_replaced(&self, promise: &Promise) -> bool {
        let payload = &promise.publication.payload;
        self.truth.retained.contains(payload)
            && promise.way.iter().any(|(session, topic)| {
                self.truth.was_unsubscribed(session, topic, payload)
                    && self.truth.was_replaced(&session.0, topic, payload)
            })
    }
}
