//! The settings of a node that decide what survives a failure. The windows show each as a switch,
//! and a click is an edit of the files.

use twinboard_messaging::mqtt::QoS;

/// A switch with its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeSwitch {
    Qos(QoS),
    Retain(bool),
    PersistentSession(bool),
    Disk(bool),
}

impl NodeSwitch {
    /// Whether it has the value that keeps the most. For a program, that is the default.
    pub fn is_on(self) -> bool {
        match self {
            Self::Qos(qos) => qos == QoS::ExactlyOnce,
            Self::Retain(is_on) | Self::PersistentSession(is_on) | Self::Disk(is_on) => is_on,
        }
    }
}
