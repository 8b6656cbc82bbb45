//! Records SUBSCRIBE, UNSUBSCRIBE and their answers. Messages are owed from the SUBACK to the
//! UNSUBSCRIBE. While a request waits for its answer, a broker may deliver them, but need not.

use twinboard_configuration::conf::rumqttd::check_subscription;
use twinboard_messaging::mqtt::packet::{
    Connect, FilterAck, ProtocolLevel, Subscribe, SubscribeOptions, Unsubscribe,
};
use twinboard_messaging::mqtt::{Direction, Filter, QoS};

use super::message::Message;
use super::session::Subscription;
use super::{Ledger, SessionKey};
use crate::verdict::journey::Loss;

impl Ledger {
    /// The filters of a SUBSCRIBE on this connection, with the options that they have there.
    fn filters_of(&self, number: u64, subscribe: &Subscribe) -> Vec<(Filter, SubscribeOptions)> {
        let bridge =
            self.tracker().connection(number).is_some_and(|connection| connection.connect.bridge);
        // The bridge bit of CONNECT implies these options. [mosquitto.conf manual, `try_private`]
        let options = |options: SubscribeOptions| SubscribeOptions {
            no_local: options.no_local || bridge,
            retain_as_published: options.retain_as_published || bridge,
            ..options
        };
        let filters = subscribe.filters.iter();
        filters.map(|(filter, requested)| (filter.clone(), options(*requested))).collect()
    }

    pub(super) fn subscribe(
        &mut self,
        key: &SessionKey,
        number: u64,
        subscribe: &Subscribe,
        entry_number: u64,
    ) {
        // The broker reads nothing on a connection that it has given up.
        if self
            .find_session(key)
            .is_some_and(|session| session.connection == Some(number) && !session.is_online())
        {
            return;
        }
        for (filter, options) in self.filters_of(number, subscribe) {
            self.interest_requested(number, &filter, options.no_local);
            let session = self.session(key);
            session.add_subscription(&filter, options, entry_number);
            let existing = session.subscriptions.get(&filter).copied();
            // A new subscription counts as unread only where that is certain: the broker reports
            // each SUBSCRIBE that it reads, and the ledger has missed no earlier one. It must also
            // have come after CONNACK. `connack` replays the earlier ones before it sets the
            // connection, and the broker may have read those already.
            if existing.is_none()
                && session.connection == Some(number)
                && self.restarts.knows_all_subscriptions(&key.broker)
                && self.brokers.reports(&key.broker)
                && self.saw_all_packets()
            {
                self.unread.add_subscription(key, &filter);
            }
            self.brokers.set_subscription(
                key,
                &filter,
                existing.unwrap_or(Subscription { options, since: None }),
            );
        }
    }

    /// A bridge may subscribe only to what its session lacks. So a session from before the trace
    /// that its broker has not listed is taken to have the filters of the rules. Nothing is owed.
    pub(super) fn assume_filters(
        &mut self,
        remote: &SessionKey,
        local: &SessionKey,
        connect: &Connect,
        at: u64,
    ) {
        let session = self.session(remote);
        let is_unknown = !session.seen_from_start && session.subscriptions.is_empty();
        let Some(bridge) = self.bridges.local(local).filter(|_| is_unknown) else { return };
        // The bridge bit implies these two options. With MQTT 5, a bridge sets them itself.
        let has_bridge_options = connect.bridge || connect.level == ProtocolLevel::V5;
        for (_, rule) in bridge.rules.clone().subscribing(Direction::In) {
            let filter = rule.filter(Direction::In);
            let options = SubscribeOptions {
                no_local: has_bridge_options,
                retain_as_published: has_bridge_options,
                ..rule.qos().into()
            };
            self.session(remote).add_subscription(filter, options, at);
            self.brokers.set_subscription(remote, filter, Subscription { options, since: None });
        }
    }

    /// Records a SUBACK. For each granted filter, messages are owed from this trace entry on
    /// (`since`).
    pub(super) fn suback(
        &mut self,
        key: &SessionKey,
        number: u64,
        request: &Subscribe,
        answers: &FilterAck,
        entry_number: u64,
    ) {
        self.unread.clear_subscriptions(key);
        let filters = self.filters_of(number, request);
        let is_diverged = self.is_diverged(&key.broker);
        for ((filter, options), reason) in filters.into_iter().zip(&answers.reasons) {
            if reason.is_error() {
                let is_clean = !self.session(key).persistent;
                match check_subscription(filter.as_str(), options.qos > QoS::AtMostOnce, is_clean) {
                    Err(limit) if self.system.is_rumqttd(&key.broker) => {
                        self.causes.subscription_refused(key, &filter, &limit);
                    }
                    _ => self.causes.subscription_refused(key, &filter, reason),
                }
            }
            let session = self.session(key);
            let subscriptions = &mut session.subscriptions;
            match QoS::from_level(reason.code()) {
                Some(qos) => {
                    let options = SubscribeOptions { qos, ..options };
                    let since = subscriptions
                        .get(&filter)
                        .and_then(|subscription| subscription.since)
                        .or(Some(entry_number));
                    session.grant(&filter, qos);
                    self.brokers.set_subscription(key, &filter, Subscription { options, since });
                    self.interest_granted(number, &filter, options.no_local);
                }
                // The other machine still has what it has granted.
                None if is_diverged
                    && subscriptions.get(&filter).is_some_and(|old| old.since.is_some()) => {}
                // MQTT does not say whether the earlier subscription stays.
                None => {
                    let Some(refused) = subscriptions.get_mut(&filter) else { continue };
                    let was_granted = refused.since.take().is_some();
                    if !was_granted {
                        subscriptions.remove(&filter);
                        self.withdraw_deliveries(key, |_| true);
                    }
                }
            }
        }
    }

    /// A native broker has read an UNSUBSCRIBE. Its UNSUBACK may still wait for a commit, while the
    /// broker already reads further messages, also those that a cable has shown earlier.
    pub(super) fn unsubscribed(&mut self, key: &SessionKey, filter: &Filter) {
        if let Some(session) = self.brokers.find_session_mut(key) {
            session.subscriptions.remove(filter);
            self.withdraw_deliveries(key, |message| message.number.is_none());
        }
    }

    /// Ends the pending deliveries that were expected for a subscription which the broker does not
    /// have. `is_affected` selects their messages.
    fn withdraw_deliveries(&mut self, key: &SessionKey, is_affected: impl Fn(&Message) -> bool) {
        self.end_pending(
            key,
            Loss::NoSession { is_clean: false },
            |_, session, message, delivery| {
                is_affected(message)
                    && !delivery.owed
                    && session.count_matching(&message.topic) == 0
            },
        );
    }

    /// Records an UNSUBSCRIBE. Until UNSUBACK, messages may still come, but are not owed.
    pub(super) fn unsubscribe(&mut self, key: &SessionKey, unsubscribe: &Unsubscribe) {
        for filter in &unsubscribe.filters {
            if let Some(subscribed) = self.session(key).subscriptions.get_mut(filter) {
                subscribed.since = None;
            }
        }
    }

    pub(super) fn unsuback(&mut self, key: &SessionKey, request: &Unsubscribe, entry_number: u64) {
        let session = self.session(key);
        for filter in &request.filters {
            session.subscriptions.remove(filter);
            for period in session.history.iter_mut().filter(|period| period.filter == *filter) {
                period.until.get_or_insert(entry_number);
            }
        }
    }
}
