//! Lists the rules of the MQTT standard that can be checked from packets alone, each with its
//! clause and with the words for a report. The tracker and `protocol` find the violations.

use twinboard_messaging::mqtt::packet::ProtocolLevel;

/// A rule of the standard. Each variant names the way in which it was violated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProtocolRule {
    ConnectOnce,
    ConnackFirst,
    ConnackOnce,
    FalseSessionPresent,
    DupMissing,
    DupUnexpected,
    IdInUse,
    ResentOnSameConnection,
    PublishAfterPubrel,
    PubrelBeforePubrec,
    PubrelNotResent,
    ResendOrder,
    ReceiveMaximum,
    UnexpectedAck,
    UnexpectedSuback,
    WrongReasonCount,
    GrantedHigherQos,
    NotResubscribed,
}

impl ProtocolRule {
    /// The clause in the standard; none if the standard leaves it to the application.
    pub fn clause(self, level: ProtocolLevel, by_broker: bool) -> Option<&'static str> {
        let is_v5 = level == ProtocolLevel::V5;
        Some(match self {
            Self::ConnectOnce => "MQTT-3.1.0-2",
            Self::ConnackFirst => "MQTT-3.2.0-1",
            Self::ConnackOnce if is_v5 => "MQTT-3.2.0-2",
            Self::ConnackOnce => "MQTT 3.1.1, section 3.2",
            Self::FalseSessionPresent if is_v5 => "MQTT-3.2.2-2, -6",
            Self::FalseSessionPresent => "MQTT-3.2.2-1, -4",
            Self::DupMissing => "MQTT-3.3.1-1",
            Self::DupUnexpected => "MQTT-3.3.1-3",
            Self::IdInUse if is_v5 && by_broker => "MQTT-2.2.1-4",
            Self::IdInUse if is_v5 => "MQTT-2.2.1-3",
            Self::IdInUse if by_broker => "MQTT-2.3.1-4",
            Self::IdInUse => "MQTT-2.3.1-2",
            Self::ResentOnSameConnection | Self::PubrelNotResent => "MQTT-4.4.0-1",
            Self::PublishAfterPubrel if is_v5 => "MQTT-4.3.3-6",
            Self::PubrelBeforePubrec if is_v5 => "MQTT-4.3.3-3",
            Self::PublishAfterPubrel | Self::PubrelBeforePubrec => "MQTT-4.3.3-1",
            Self::ResendOrder => "MQTT-4.6.0-1",
            Self::ReceiveMaximum if by_broker => "MQTT-3.3.4-9",
            Self::ReceiveMaximum => "MQTT-3.3.4-7",
            Self::UnexpectedAck if is_v5 => "MQTT-2.2.1-5",
            Self::UnexpectedAck => "MQTT-2.3.1-6",
            Self::UnexpectedSuback if is_v5 => "MQTT-2.2.1-6",
            Self::UnexpectedSuback => "MQTT-2.3.1-7",
            Self::WrongReasonCount if is_v5 => "MQTT-3.8.4-6",
            Self::WrongReasonCount => "MQTT-3.8.4-5",
            Self::GrantedHigherQos => "MQTT 3.1.1 and 5.0, section 3.9.3",
            Self::NotResubscribed => return None,
        })
    }

    /// What the sender did wrong. It follows the sender's name in a sentence.
    pub fn description(self) -> &'static str {
        match self {
            Self::ConnectOnce => "sent CONNECT twice",
            Self::ConnackFirst => "sent something before CONNACK",
            Self::ConnackOnce => "sent CONNACK twice",
            Self::FalseSessionPresent => {
                "set the Session Present flag, although it cannot have a session for this client"
            }
            Self::DupMissing => "sent a message again without DUP",
            Self::DupUnexpected => "sent a message for the first time with DUP",
            Self::IdInUse => "used a packet id that is in use for another message",
            Self::ResentOnSameConnection => "sent a message again on the same connection",
            Self::PublishAfterPubrel => "sent PUBLISH again after PUBREL",
            Self::PubrelBeforePubrec => "sent PUBREL before PUBREC arrived",
            Self::PubrelNotResent => "did not send PUBREL again on a new connection",
            Self::ResendOrder => "sent messages again in a different order",
            Self::ReceiveMaximum => "sent more messages at once than Receive Maximum allows",
            Self::UnexpectedAck => "acknowledged a packet that did not arrive",
            Self::UnexpectedSuback => "sent SUBACK or UNSUBACK without a request",
            Self::WrongReasonCount => "sent the wrong number of reason codes",
            Self::GrantedHigherQos => "granted a higher QoS than requested",
            Self::NotResubscribed => "did not subscribe again, although its session was gone",
        }
    }
}
