//! Says what the receiver has done with each packet of a [`Handshake`] that has reached it.
//!
//! That follows from the packets: their ids, their reason codes, and the sessions of their
//! connections. But MQTT leaves a choice with QoS 2 [MQTT 3.1.1, figure 4.3], and no packet shows at
//! which one a receiver delivers, so that follows from its engine. What the subscribers got is counted
//! in `outcome.rs`.

use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::{NodeName, Role};
use twinboard_messaging::broker::settings::differences::Difference;
use twinboard_messaging::mqtt::{PacketId, PacketKind, QoS, Reason};

use super::{Handshake, Passage, ReceiverHistory, Transfer, goes_forward};
use crate::trace::Endpoint;
use crate::world::Snapshot;

/// One row of a handshake's diagram.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    pub kind: PacketKind,
    pub id: Option<PacketId>,
    pub passage: Passage,
    pub error: Option<Reason>,
    pub entry: Option<u64>,
    /// Whether the sender has sent this PUBLISH or PUBREL before.
    pub is_resend: bool,
    /// `None` for a packet that the receiver sends, or has not got.
    pub action: Option<ReceiverAction>,
}

/// What the receiver does with a PUBLISH or a PUBREL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReceiverAction {
    // With QoS 0 and 1:
    Delivers,
    DeliversAgain,
    // At a PUBLISH with QoS 2:
    NotesIdAndDelivers,
    NotesId,
    Stores,
    StoresWithConnection,
    SkipsDelivery,
    KeepsOneCopy,
    DeliversUnderNewId,
    StoresUnderNewId,
    // At a PUBREL:
    ForgetsId,
    DeliversAndForgetsId,
    HasFinished,
    HasLostMessage,
    // At either:
    DependsOnRestart,
    Refuses,
}

impl ReceiverAction {
    pub fn delivers(self) -> bool {
        matches!(
            self,
            Self::Delivers
                | Self::DeliversAgain
                | Self::NotesIdAndDelivers
                | Self::DeliversUnderNewId
                | Self::DeliversAndForgetsId
        )
    }
}

/// What a receiver keeps from a PUBLISH with QoS 2 until its PUBREL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Method {
    /// Only the packet id, because it delivers the message at once.
    Id,
    MessageInSession,
    MessageInConnection,
    Unknown,
}

impl Method {
    fn of(snapshot: &Snapshot, receiver: &Endpoint) -> Self {
        if !matches!(receiver, Endpoint::Board(_) | Endpoint::Program(_)) {
            return Self::Unknown;
        }
        let name = NodeName::new(receiver.name());
        match snapshot.system.find(&name).map(|node| &node.role) {
            Some(Role::Broker(broker)) => match broker.engine {
                Engine::Native if !broker.settings.limits.has(Difference::LateQos2) => Self::Id,
                Engine::Native | Engine::Mosquitto => Self::MessageInSession,
                Engine::Rumqttd if broker.has_journal() => Self::Id,
                Engine::Rumqttd => Self::MessageInConnection,
                Engine::Nats | Engine::Remote(_) => Self::Unknown,
            },
            Some(Role::Program(_)) if snapshot.lab.command(&name).is_none() => Self::Id,
            _ => Self::Unknown,
        }
    }
}

/// What a receiver knows of one message.
struct Receiver {
    qos: QoS,
    method: Method,
    knows_id: bool,
    /// The id of the last PUBLISH.
    id: Option<PacketId>,
    has_delivered: bool,
    is_in_doubt: bool,
}

impl Receiver {
    fn receive(&mut self, transfer: &Transfer) -> ReceiverAction {
        match transfer.receiver_history {
            ReceiverHistory::Undisturbed => {}
            _ if self.method == Method::MessageInConnection => self.knows_id = false,
            ReceiverHistory::Reconnected => {}
            ReceiverHistory::MayHaveRestarted => self.is_in_doubt = self.knows_id,
            ReceiverHistory::SessionLost => self.knows_id = false,
        }
        let is_publish = transfer.kind == PacketKind::PUBLISH;
        let action = if is_publish { self.at_publish(transfer.id) } else { self.at_pubrel() };
        self.id = transfer.id;
        self.knows_id = is_publish && self.qos == QoS::ExactlyOnce;
        self.has_delivered |= action.delivers() || action == ReceiverAction::DependsOnRestart;
        self.is_in_doubt = false;
        action
    }

    fn at_publish(&self, id: Option<PacketId>) -> ReceiverAction {
        match self.method {
            Method::Id if self.knows_id && id != self.id => ReceiverAction::DeliversUnderNewId,
            _ if self.knows_id && id != self.id => ReceiverAction::StoresUnderNewId,
            _ if self.has_delivered && !self.knows_id => ReceiverAction::DeliversAgain,
            _ if self.qos < QoS::ExactlyOnce => ReceiverAction::Delivers,
            Method::Id | Method::Unknown if self.is_in_doubt => ReceiverAction::DependsOnRestart,
            Method::Id if self.knows_id => ReceiverAction::SkipsDelivery,
            _ if self.knows_id && !self.is_in_doubt => ReceiverAction::KeepsOneCopy,
            Method::Id => ReceiverAction::NotesIdAndDelivers,
            Method::MessageInSession => ReceiverAction::Stores,
            Method::MessageInConnection => ReceiverAction::StoresWithConnection,
            Method::Unknown => ReceiverAction::NotesId,
        }
    }

    fn at_pubrel(&self) -> ReceiverAction {
        match self.method {
            _ if self.has_delivered && !self.knows_id => ReceiverAction::HasFinished,
            Method::Id | Method::Unknown => ReceiverAction::ForgetsId,
            _ if self.is_in_doubt => ReceiverAction::DependsOnRestart,
            _ if self.knows_id => ReceiverAction::DeliversAndForgetsId,
            _ => ReceiverAction::HasLostMessage,
        }
    }
}

impl Handshake {
    /// A step for each packet so far, and for each that should follow.
    pub(super) fn steps(&self, snapshot: &Snapshot, is_refused: bool) -> Vec<Step> {
        let mut receiver = Receiver {
            qos: self.publish.qos,
            method: Method::of(snapshot, self.first.receiver()),
            knows_id: false,
            id: None,
            has_delivered: false,
            is_in_doubt: false,
        };
        let mut steps: Vec<Step> = Vec::new();
        for transfer in self.transfers.iter().copied().chain(self.expected_transfers()) {
            let Transfer { kind, id, passage, error, .. } = transfer;
            let action = if passage != Passage::Passed || !goes_forward(kind) {
                None
            } else if !is_refused {
                Some(receiver.receive(&transfer))
            } else if kind == PacketKind::PUBLISH {
                Some(ReceiverAction::Refuses)
            } else {
                None
            };
            let is_resend = goes_forward(kind) && steps.iter().any(|step| step.kind == kind)
                || steps.is_empty() && self.publish.dup;
            let entry = transfer.entry.map(|(number, _)| number);
            steps.push(Step { kind, id, passage, error, entry, is_resend, action });
        }
        steps
    }

    /// After a lost packet, only the next connection shows whether any others follow.
    fn expected_transfers(&self) -> impl Iterator<Item = Transfer> {
        let is_known = !self.is_interrupted() || self.is_resumed;
        let kinds = if is_known { self.to_come() } else { &[] };
        kinds.iter().map(|&kind| Transfer {
            kind,
            id: None,
            passage: Passage::ToCome,
            entry: None,
            ..*self.last()
        })
    }
}
