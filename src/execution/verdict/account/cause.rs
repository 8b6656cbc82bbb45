//! The reasons why a subscriber has not got a message exactly once. `text.rs` has their words.

use derive_more::Display;
use serde::Serialize;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::CableName;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::QoS;

use crate::trace::Endpoint;
use crate::verdict::journey::Refusal;

/// What has become of a message that has not arrived exactly once; the worst comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Missed,
    Duplicated,
    /// The trace does not show whether it has arrived, or whether it still can.
    Unknown,
    OnItsWay,
    /// It has arrived again because a bridge has sent its retained copy. No QoS forbids that.
    RetainedAgain,
}

impl Outcome {
    pub const ALL: [Self; 5] =
        [Self::Missed, Self::Duplicated, Self::Unknown, Self::OnItsWay, Self::RetainedAgain];
    /// The outcomes that rule out "none lost or duplicated".
    pub const WARNINGS: [Self; 3] = [Self::Missed, Self::Duplicated, Self::Unknown];
}

/// A reason, and the hop to which it applies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HopCause {
    pub reason: Reason,
    /// The broker that sends on this hop. On the publisher's hop, it is the one that receives.
    pub broker: Endpoint,
    pub via: Via,
}

impl HopCause {
    /// The position of a switch that leads to this miss.
    pub fn switch(&self) -> Option<NodeSwitch> {
        match self.reason {
            Reason::Miss(Miss::CleanSession) if self.via == Via::Subscriber => {
                Some(NodeSwitch::PersistentSession(false))
            }
            Reason::Miss(Miss::Qos0Offline) => Some(NodeSwitch::Qos(QoS::AtMostOnce)),
            Reason::Miss(Miss::NoPersistence) => Some(NodeSwitch::Disk(false)),
            _ => None,
        }
    }
}

/// Whose connection a hop uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum Via {
    #[display("the publisher")]
    Publisher,
    #[display("the bridge `{_0}`")]
    Bridge(CableName),
    /// The bridge to this peer, whose generated name says little to the user.
    #[display("the link to `{_0}`")]
    LinkTo(Endpoint),
    #[display("the subscriber")]
    Subscriber,
}

/// If a message has several ways, the one whose reason comes first here decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    Wait(Wait),
    Doubt(Doubt),
    Miss(Miss),
    Repeat(Repeat),
    RetainedAgain,
}

impl Reason {
    pub fn outcome(self) -> Outcome {
        match self {
            Self::Wait(_) => Outcome::OnItsWay,
            Self::Doubt(_) => Outcome::Unknown,
            Self::Miss(_) => Outcome::Missed,
            Self::Repeat(_) => Outcome::Duplicated,
            Self::RetainedAgain => Outcome::RetainedAgain,
        }
    }

    /// The reason in place of this miss or doubt, while the retained copy can still come.
    pub(crate) fn but_retained(self) -> Self {
        Self::Wait(Wait::Retained(match self {
            Self::Miss(Miss::CleanSession) => NotQueued::CleanSession,
            Self::Miss(Miss::Qos0Offline) => NotQueued::Qos0,
            Self::Miss(Miss::Dropped(DropReason::QueueFull)) | Self::Doubt(Doubt::FullQueue) => {
                NotQueued::FullQueue
            }
            _ => NotQueued::Other,
        }))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    InFlight,
    /// A packet was dropped on a connection that is still open.
    Stalled,
    Queued,
    /// Its publisher has no acknowledgement, and may send it again.
    Unacknowledged,
    /// It is in no queue, but the next subscription brings its retained copy.
    Retained(NotQueued),
}

/// Why a retained message is in no queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotQueued {
    CleanSession,
    Qos0,
    FullQueue,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// The queue has reached its limit, and the broker does not say which messages it drops.
    FullQueue,
    /// The two machines of a pair have different states.
    Diverged,
    /// The broker may have a session from before the trace.
    EarlierSession,
    RulesChanged,
    /// A will was due, and no packet shows that the broker has published it.
    UnreportedWill,
    /// A member of a group has left without acknowledging it, and may or may not have read it.
    MemberLeft,
    /// The ledger has had to forget the message.
    Forgotten,
    /// Packets are missing in the trace.
    NotRecorded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Miss {
    /// There was no connection, and the session is clean.
    CleanSession,
    /// A client with a clean session and QoS 0 had left with DISCONNECT. That is not a failure.
    Left,
    /// There was no connection, and the message has QoS 0 on this hop.
    Qos0Offline,
    /// Its PUBLISH, which has QoS 0, was dropped, or lost with its connection.
    Qos0Dropped,
    /// rumqttd had queued it with QoS 0, which its journal does not save.
    Qos0NotSaved,
    /// A rumqttd without a journal has acknowledged it, and has lost it with that connection.
    ForgottenByRumqttd,
    /// Its PUBLISH has passed, but the handshake was never finished.
    BrokenHandshake,
    /// Its publisher has got no acknowledgement, and has not sent it again.
    NotResent,
    BeforeFirstConnection,
    NoSubscription,
    /// The client had come back with a new session, and had forgotten to subscribe.
    NotSubscribedAgain,
    /// The broker has lost the session, because it saves nothing.
    NoPersistence,
    /// The broker was killed before it had saved the session or its queue.
    NotSavedYet,
    /// The broker has lost the session or its queue for another reason.
    StateLost,
    SessionEnded,
    /// Only the machine of a pair that has stepped down had it.
    SetAside,
    Dropped(DropReason),
    Refused(Refusal),
    RulesChanged,
    /// Another client with the same id has received it.
    SameId,
    /// The broker has had the chance to send it, and has not.
    NotSent,
    /// A bridge has brought it to another of its addresses, from which no way leads to the subscriber.
    OtherAddress,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Repeat {
    /// A sender had no PUBACK, and has sent the PUBLISH again.
    Qos1Resend,
    /// The fault `repeat` of a cable has sent the packet again.
    ByCable,
    /// The publisher has sent it again as a new message.
    PublishedAgain,
    /// One end has lost its state, so that nobody could recognize the repeat.
    ForgottenHandshake,
    /// It has come to a broker by two ways, or to the subscriber from two brokers.
    TwoWays,
    OverlappingFilters,
    /// The packets show only that the broker has sent it again.
    SentAgain,
}
