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
    /// Like Twinboard's own broker, it saves and forwards a QoS 2 message at its PUBLISH, and gives
    /// an inventory at each start. But it does not report which message a packet has.
    SavesWithoutEvents,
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

const QUIRKS_WITH_JOURNAL: [Quirk; 4] =
    [Quirk::RetainedOnlyOnce, Quirk::LimitsRetained, Quirk::QueuesQos0, Quirk::SavesWithoutEvents];

impl SystemFacts {
    pub(super) fn has_quirk(&self, broker: &Endpoint, quirk: Quirk) -> bool {
        if self.has_journal(broker) {
            return QUIRKS_WITH_JOURNAL.contains(&quirk);
        }
        self.is_rumqttd(broker) && OF_RUMQTTD.contains(&quirk)
    }

    pub(super) fn queues_qos0(&self, broker: &Endpoint) -> bool {
        self.has_quirk(broker, Quirk::QueuesQos0)
            || broker.as_board().is_some_and(|board| self.queue_qos0.contains(board))
    }
}
