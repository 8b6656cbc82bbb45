//! An application message, as a broker keeps and forwards it, and its quality of service.

use std::time::Duration;

use bytes::Bytes;
use derive_more::Display;

use super::{Properties, Property, Topic};

/// A published message. It never changes, and all deliveries of it share one copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    pub topic: Topic,
    /// The application's data. A broker does not interpret it.
    pub payload: Bytes,
    /// The `QoS` it was published with. A subscription may lower it for its delivery.
    pub qos: QoS,
    pub retain: bool,
    /// The MQTT 5 properties that a broker forwards, in their original order. Empty for a message
    /// that was published with MQTT 3.1.1.
    pub properties: Properties,
    /// When it expires, in the time of the broker that stores it.
    /// [MQTT 5.0, section 3.3.2.3.3]
    pub expires_at: Option<Duration>,
}

impl Message {
    /// A message without properties.
    pub fn new(topic: Topic, payload: impl Into<Bytes>, qos: QoS, retain: bool) -> Self {
        Self {
            topic,
            payload: payload.into(),
            qos,
            retain,
            properties: Properties::NONE,
            expires_at: None,
        }
    }

    /// Sets after how many seconds it expires: its publisher must use MQTT 5.
    #[must_use]
    pub fn with_expiry(mut self, seconds: Option<u32>) -> Self {
        let expiry = seconds.map(Property::MessageExpiryInterval);
        self.properties = self.properties.with(expiry.as_slice());
        self
    }

    /// The size of topic, payload and properties, as the limits on queued and in-flight bytes
    /// count it.
    pub fn size_bytes(&self) -> usize {
        self.topic.as_str().len() + self.payload.len() + self.properties.as_bytes().len()
    }
}

/// How often a message is delivered: at most once (0), at least once (1), exactly once (2).
/// [MQTT 3.1.1, section 4.3]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Display)]
#[display("QoS {}", self.level())]
#[repr(u8)]
pub enum QoS {
    /// PUBLISH, without an acknowledgement.
    #[default]
    AtMostOnce = 0,
    /// PUBLISH, PUBACK.
    AtLeastOnce = 1,
    /// PUBLISH, PUBREC, PUBREL, PUBCOMP.
    ExactlyOnce = 2,
}

impl QoS {
    /// The `QoS` with this number; `None` for 3 and above.
    pub fn from_level(level: u8) -> Option<Self> {
        match level {
            0 => Some(Self::AtMostOnce),
            1 => Some(Self::AtLeastOnce),
            2 => Some(Self::ExactlyOnce),
            _ => None,
        }
    }

    /// The number: 0, 1 or 2.
    pub fn level(self) -> u8 {
        self as u8
    }
}
