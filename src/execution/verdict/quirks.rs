//! The ways in which a broker may differ from what the verdict otherwise assumes. The general code
//! asks for one of these, and not for the name of an engine.

use crate::trace::Endpoint;
use crate::trace::fact::SystemFacts;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quirk {
    /// It uses a packet id again after its PUBREL, without waiting for PUBCOMP.
    ReusesPacketIds,
    /// It forgets the open handshakes of a connection that ends.
    ForgetsHandshakes,
    /// It stores nothing, whatever its config file says.
    NoDisk,
    /// It sends no retained messages for a filter that the session already has.
    RetainedOnlyOnce,
    /// It sends at most [`MAX_RETAINED`](twinboard_configuration::conf::rumqttd::MAX_RETAINED) retained messages for
    /// a filter.
    LimitsRetained,
    /// It queues QoS 0 messages for a persistent session, whatever its config file says.
    QueuesQos0,
    /// It sends a message with the QoS of the subscription, even if that is higher.
    RaisesQos,
}

const OF_RUMQTTD: [Quirk; 7] = [
    Quirk::ReusesPacketIds,
    Quirk::ForgetsHandshakes,
    Quirk::NoDisk,
    Quirk::RetainedOnlyOnce,
    Quirk::LimitsRetained,
    Quirk::QueuesQos0,
    Quirk::RaisesQos,
];

impl SystemFacts {
    pub(super) fn has_quirk(&self, broker: &Endpoint, quirk: Quirk) -> bool {
        self.is_rumqttd(broker) && OF_RUMQTTD.contains(&quirk)
    }

    pub(super) fn queues_qos0(&self, broker: &Endpoint) -> bool {
        self.has_quirk(broker, Quirk::QueuesQos0)
            || broker.as_board().is_some_and(|board| self.queue_qos0.contains(board))
    }
}
