//! One message on its way to one session, and the PUBLISH or PUBREL that is made from it. All
//! subscribers share the message itself, but each has its own QoS, retain flag and handshake stage.
//!
//! Only a [peer](crate::broker::bridges::peer) sees the version of a retained message.

use std::time::Duration;

use crate::broker::bridges::peer;
use crate::broker::event::Cause;
use crate::broker::storage::durable::{MessageId, Stage};
use crate::broker::storage::numbered::NumberedMessage;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::Publish;
use crate::mqtt::{Packet, PacketId, Properties, Property, QoS};

/// How one subscriber is to get a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeliveryOptions {
    pub qos: QoS,
    pub retain: bool,
    pub subscription_ids: Vec<u32>,
    /// Whether a full queue may refuse it. Not for retained messages: the broker holds them anyway.
    pub refusable: bool,
    pub cause: Cause,
}

impl DeliveryOptions {
    /// For a retained message that is sent because a client subscribed or a bridge connected.
    pub(crate) fn retained(qos: QoS, cause: Cause, subscription_id: Option<u32>) -> Self {
        let retain = !defect::is_planted(Defect::LosesRetainFlag);
        let subscription_ids = subscription_id.into_iter().collect();
        Self { qos, retain, subscription_ids, refusable: false, cause }
    }
}

/// What the trace reports about a PUBLISH besides its fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TraceInfo {
    /// The message; `None` for a bridge's notification to its remote broker.
    pub message: Option<MessageId>,
    pub cause: Cause,
}

/// An entry of a session's outgoing queue: a message that is queued or in flight.
#[derive(Debug, Clone)]
pub struct PendingDelivery {
    /// Position in the session's order.
    pub number: u64,
    pub numbered: NumberedMessage,
    pub qos: QoS,
    pub retain: bool,
    pub subscription_ids: Vec<u32>,
    /// See [`DeliveryOptions`]. Not stored: after a restart it is [`Cause::Live`].
    pub cause: Cause,
    pub stage: Stage,
    /// Whether it has QoS 0 and only waits for a subscriber that pauses. It is not stored, and ends with the connection.
    pub is_fleeting: bool,
}

impl PendingDelivery {
    pub(crate) fn trace_info(&self) -> TraceInfo {
        TraceInfo { message: Some(self.numbered.id), cause: self.cause }
    }

    /// Its packet id, if it is in flight.
    pub(crate) fn packet_id(&self) -> Option<PacketId> {
        match self.stage {
            Stage::Queued => None,
            Stage::Published(id) | Stage::Released(id) => Some(id),
        }
    }

    /// The packet to send: PUBLISH, or PUBREL once PUBREC has come.
    pub(crate) fn packet(&self, resend: bool, for_peer: bool, now: Duration) -> Packet {
        match self.stage {
            Stage::Released(id) if !(resend && defect::is_planted(Defect::ResendsAfterRelease)) => {
                Packet::PubRel(id.into())
            }
            Stage::Queued | Stage::Published(_) | Stage::Released(_) => {
                let ids = &self.subscription_ids;
                let mut publish =
                    make_publish(&self.numbered, self.qos, self.retain, ids, for_peer, now);
                publish.dup = resend && !defect::is_planted(Defect::ResendsWithoutDup)
                    || defect::is_planted(Defect::MarksFirstAsRepeat) && self.qos > QoS::AtMostOnce;
                publish.packet_id = self.packet_id();
                Packet::Publish(publish)
            }
        }
    }
}

/// The PUBLISH for one subscriber, with the remaining expiry interval and the identifiers of the
/// subscriptions. [MQTT-3.3.2-6, MQTT-3.3.4-3]
pub(crate) fn make_publish(
    numbered: &NumberedMessage,
    qos: QoS,
    retain: bool,
    subscription_ids: &[u32],
    for_peer: bool,
    now: Duration,
) -> Publish {
    let message = &numbered.message;
    Publish {
        dup: false,
        qos,
        retain,
        topic: message.topic.clone(),
        packet_id: None,
        properties: publish_properties(numbered, subscription_ids, for_peer, now),
        payload: message.payload.clone(),
    }
}

/// The properties of the PUBLISH. Only a peer gets the version of a retained message.
pub(crate) fn publish_properties(
    numbered: &NumberedMessage,
    subscription_ids: &[u32],
    for_peer: bool,
    now: Duration,
) -> Properties {
    let message = &numbered.message;
    // Only retained messages have a version.
    let properties = if for_peer || !message.retain || message.properties.is_empty() {
        message.properties.clone()
    } else {
        peer::without_version(&message.properties)
    };
    if message.expires_at.is_none() && subscription_ids.is_empty() {
        return properties;
    }
    let expiry = message.expires_at.map(|at| {
        // Rounded up, so that a message in its last second does not get 0.
        let left = at.saturating_sub(now).as_nanos().div_ceil(1_000_000_000);
        Property::MessageExpiryInterval(u32::try_from(left).unwrap_or(u32::MAX))
    });
    let ids = subscription_ids.iter().map(|id| Property::SubscriptionIdentifier(*id));
    let more: Vec<_> = expiry.into_iter().chain(ids).collect();
    properties.with(&more)
}
