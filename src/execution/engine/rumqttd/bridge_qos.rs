//! Lets a bridge change the QoS of a subscription at rumqttd, as MQTT demands [MQTT-3.8.4-3].
//!
//! rumqttd keeps the first QoS of a subscription [rumqttd 0.20, `router/routing.rs`], and an
//! UNSUBSCRIBE would discard the queued messages. So its router is always asked for QoS 2, and
//! `bridge_flag` lowers each message to the QoS that the bridge has last requested.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use rumqttd::protocol::{self, SubAck, Subscribe, SubscribeReasonCode};
use twinboard_messaging::mqtt::{Filter, QoS, Topic};

/// Each connection has a copy of this, and all copies share their `sessions`.
#[derive(Debug, Clone, Default)]
pub(super) struct BridgeQos {
    /// The subscriptions of each session that a bridge has used, by its client id.
    sessions: Arc<Mutex<BTreeMap<String, BTreeMap<Filter, QoS>>>>,
    /// The client id, if this connection has such a session.
    client: Option<String>,
    /// The right answers to the SUBSCRIBE packets that have no SUBACK yet, oldest first.
    answers: VecDeque<Vec<SubscribeReasonCode>>,
}

impl BridgeQos {
    pub(super) fn connect(&mut self, client: &str, is_clean: bool, is_bridge: bool) {
        let mut sessions = self.sessions.lock();
        if is_clean {
            sessions.remove(client);
        } else if is_bridge || sessions.contains_key(client) {
            self.client = Some(client.to_owned());
        }
    }

    /// Whether the router may have a higher QoS for this connection than its client has requested.
    pub(super) fn is_active(&self) -> bool {
        self.client.is_some()
    }

    /// Notes the QoS of each filter, and raises it to 2.
    pub(super) fn subscribe(&mut self, request: &mut Subscribe) {
        let Some(client) = &self.client else { return };
        let mut sessions = self.sessions.lock();
        let subscriptions = sessions.entry(client.clone()).or_default();
        let mut answers = Vec::new();
        for requested in &mut request.filters {
            let (qos, answer) = match requested.qos {
                protocol::QoS::AtMostOnce => (QoS::AtMostOnce, SubscribeReasonCode::QoS0),
                protocol::QoS::AtLeastOnce => (QoS::AtLeastOnce, SubscribeReasonCode::QoS1),
                protocol::QoS::ExactlyOnce => (QoS::ExactlyOnce, SubscribeReasonCode::QoS2),
            };
            answers.push(answer);
            // In a persistent session, a shared subscription with QoS 2 would crash rumqttd.
            if let Ok(filter) = Filter::parse(&requested.path)
                && filter.group().is_none()
            {
                subscriptions.insert(filter, qos);
                requested.qos = protocol::QoS::ExactlyOnce;
            }
        }
        self.answers.push_back(answers);
    }

    /// Grants what the client has requested, and not what the router was asked for.
    pub(super) fn correct(&mut self, answer: &mut SubAck) {
        if let Some(codes) = self.answers.pop_front() {
            answer.return_codes = codes;
        }
    }

    /// The highest QoS with which the client wants messages on this topic.
    pub(super) fn limit(&self, topic: &Topic) -> Option<QoS> {
        let sessions = self.sessions.lock();
        let subscriptions = sessions.get(self.client.as_ref()?)?.iter();
        subscriptions.filter(|(filter, _)| filter.matches(topic)).map(|(_, qos)| *qos).max()
    }
}
