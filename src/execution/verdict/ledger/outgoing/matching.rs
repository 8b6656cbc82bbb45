//! Decides what a PUBLISH of a broker contains. These are pure functions, which know no ledger.

use twinboard_messaging::broker::event::Cause;

use crate::verdict::ledger::DeliveryProgress;
use crate::verdict::ledger::session::DeliveryKey;

/// What a PUBLISH of a broker contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PublishMatch {
    /// A delivery that has not arrived yet.
    Pending(DeliveryKey),
    /// A delivery that was sent before.
    Repeated(DeliveryKey),
    /// The copy of a retained message.
    Retained,
    /// A will, which needs no PUBLISH, or a message from before the trace.
    Unknown,
}

/// What the retain flag of the packet tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RetainFlag {
    Unset,
    /// It is set, and this session gets it only with the copy of a retained message.
    /// [MQTT-3.3.1-8, -9]
    OfCopy,
    /// It is set, but a bridge or a subscription with Retain As Published gets it with live
    /// messages, too.
    MayBeLive,
}

/// What the ledger knows of the message that a native broker has reported.
#[derive(Debug, Clone, Copy)]
pub(super) enum ByReport {
    /// `is_from_before` says that its number is older than the trace.
    UnknownMessage {
        cause: Cause,
        retain: RetainFlag,
        is_from_before: bool,
    },
    /// It has no delivery to this session.
    NoDelivery {
        cause: Cause,
        retain: RetainFlag,
    },
    Delivery {
        cause: Cause,
        retain: RetainFlag,
        delivery: KnownDelivery,
    },
}

#[derive(Debug, Clone, Copy)]
pub(super) struct KnownDelivery {
    pub key: DeliveryKey,
    pub progress: DeliveryProgress,
    /// One that has arrived is pending again if the remote broker has lost the session.
    pub is_pending: bool,
    /// Whether a report has identified its earlier packets.
    pub is_exact: bool,
    /// Whether the session may get this packet as the copy of a retained message.
    pub may_be_copy: bool,
}

impl ByReport {
    /// Returns `None` if the content must decide.
    pub(super) fn decide(self) -> Option<PublishMatch> {
        match self {
            Self::UnknownMessage {
                cause: Cause::Live,
                retain: RetainFlag::Unset,
                is_from_before: true,
            } => Some(PublishMatch::Unknown),
            Self::NoDelivery { cause, retain } if is_copy(cause, retain) => {
                Some(PublishMatch::Retained)
            }
            // With a shared subscription, for example, the delivery belongs to the group's session.
            Self::UnknownMessage { .. } | Self::NoDelivery { .. } => None,
            Self::Delivery { cause, retain, delivery } => Some(delivery.decide(cause, retain)),
        }
    }
}

/// Whether the packet is certainly the copy of a retained message. After a restart, a broker no
/// longer knows why it has queued a message, and reports it as live.
fn is_copy(cause: Cause, retain: RetainFlag) -> bool {
    cause != Cause::Live || retain == RetainFlag::OfCopy
}

impl KnownDelivery {
    fn decide(self, cause: Cause, retain: RetainFlag) -> PublishMatch {
        // What is lost or refused stays so: a later copy does not take its place.
        let stays_ended = match self.progress {
            DeliveryProgress::Lost | DeliveryProgress::SessionEnded => {
                retain != RetainFlag::Unset && !self.is_pending
            }
            DeliveryProgress::Refused(_) => cause != Cause::Live,
            _ => false,
        };
        if stays_ended {
            return PublishMatch::Retained;
        }
        if self.is_pending || !self.progress.arrived() {
            return PublishMatch::Pending(self.key);
        }
        if is_copy(cause, retain) {
            return PublishMatch::Retained;
        }
        // The earlier packet was taken for this message because of its content, but was an equal
        // one.
        if !self.is_exact {
            return PublishMatch::Unknown;
        }
        if self.may_be_copy { PublishMatch::Retained } else { PublishMatch::Repeated(self.key) }
    }
}

/// What the ledger knows of the topic and the payload of a packet.
#[derive(Debug, Clone, Copy)]
pub(super) struct ByContent {
    pub retain: RetainFlag,
    /// The next delivery with this content.
    pub pending: Option<DeliveryKey>,
    pub sent_before: Option<SentBefore>,
    /// Whether the session is a bridge at its own broker, and that retains this content.
    pub is_retained_for_bridge: bool,
}

/// The last delivery with the same content that the session was sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct SentBefore {
    pub key: DeliveryKey,
    pub has_fitting_qos: bool,
    /// Whether a client's will has the same content.
    pub equals_will: bool,
    /// As [`KnownDelivery::may_be_copy`].
    pub may_be_copy: bool,
}

impl ByContent {
    pub(super) fn decide(self) -> PublishMatch {
        if self.retain == RetainFlag::OfCopy {
            return PublishMatch::Retained;
        }
        if let Some(delivery) = self.pending {
            return PublishMatch::Pending(delivery);
        }
        // With `bridge_outgoing_retain false`, a bridge sends its copies without the flag.
        if self.is_retained_for_bridge
            && (self.retain != RetainFlag::Unset || self.sent_before.is_none())
        {
            return PublishMatch::Retained;
        }
        let Some(before) = self.sent_before else { return PublishMatch::Unknown };
        if before.equals_will || !before.has_fitting_qos {
            return PublishMatch::Unknown;
        }
        if before.may_be_copy { PublishMatch::Retained } else { PublishMatch::Repeated(before.key) }
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::broker::event::Cause::{BridgeConnected, Live, Subscribed};
    use twinboard_messaging::broker::event::DropReason;

    use super::PublishMatch::{Pending, Repeated, Retained, Unknown};
    use super::RetainFlag::{MayBeLive, OfCopy, Unset};
    use super::*;
    use crate::verdict::ledger::MessageKey;

    const KEY: DeliveryKey = (MessageKey(7), 1);

    #[test]
    fn a_reported_delivery_is_matched_by_its_progress() {
        let with = |progress| KnownDelivery {
            key: KEY,
            progress,
            is_pending: false,
            is_exact: true,
            may_be_copy: false,
        };
        let done = with(DeliveryProgress::Done);
        let lost = with(DeliveryProgress::Lost);
        let refused = with(DeliveryProgress::Refused(DropReason::QueueFull));
        for (delivery, cause, retain, expected) in [
            (with(DeliveryProgress::NotSent), Live, Unset, Pending(KEY)),
            (with(DeliveryProgress::Sent), Subscribed, OfCopy, Pending(KEY)),
            (done, Live, Unset, Repeated(KEY)),
            (done, Live, MayBeLive, Repeated(KEY)),
            (done, Live, OfCopy, Retained),
            (done, BridgeConnected, MayBeLive, Retained),
            (KnownDelivery { may_be_copy: true, ..done }, Live, MayBeLive, Retained),
            (KnownDelivery { is_pending: true, ..done }, Live, Unset, Pending(KEY)),
            (KnownDelivery { is_exact: false, ..done }, Live, Unset, Unknown),
            (lost, Subscribed, OfCopy, Retained),
            (lost, Live, Unset, Pending(KEY)),
            (KnownDelivery { is_pending: true, ..lost }, Live, MayBeLive, Pending(KEY)),
            (refused, BridgeConnected, MayBeLive, Retained),
            (refused, Live, Unset, Pending(KEY)),
        ] {
            let evidence = ByReport::Delivery { cause, retain, delivery };
            assert_eq!(evidence.decide(), Some(expected), "{evidence:?}");
        }
    }

    #[test]
    fn a_report_without_a_delivery_decides_only_what_is_certain() {
        let unknown = |cause, retain, is_from_before| ByReport::UnknownMessage {
            cause,
            retain,
            is_from_before,
        };
        for (evidence, expected) in [
            (unknown(Live, Unset, true), Some(Unknown)),
            (unknown(Live, Unset, false), None),
            (unknown(Live, MayBeLive, true), None),
            (unknown(Subscribed, OfCopy, true), None),
            (ByReport::NoDelivery { cause: Subscribed, retain: MayBeLive }, Some(Retained)),
            (ByReport::NoDelivery { cause: Live, retain: OfCopy }, Some(Retained)),
            (ByReport::NoDelivery { cause: Live, retain: Unset }, None),
        ] {
            assert_eq!(evidence.decide(), expected, "{evidence:?}");
        }
    }

    #[test]
    fn without_a_report_the_content_decides() {
        let before =
            SentBefore { key: KEY, has_fitting_qos: true, equals_will: false, may_be_copy: false };
        for (retain, pending, sent_before, is_retained_for_bridge, expected) in [
            (Unset, Some(KEY), Some(before), false, Pending(KEY)),
            (MayBeLive, Some(KEY), None, true, Pending(KEY)),
            (OfCopy, Some(KEY), None, false, Retained),
            (Unset, None, None, false, Unknown),
            (Unset, None, None, true, Retained),
            (Unset, None, Some(before), true, Repeated(KEY)),
            (MayBeLive, None, Some(before), true, Retained),
            (MayBeLive, None, Some(before), false, Repeated(KEY)),
            (MayBeLive, None, Some(SentBefore { may_be_copy: true, ..before }), false, Retained),
            (Unset, None, Some(SentBefore { equals_will: true, ..before }), false, Unknown),
            (Unset, None, Some(SentBefore { has_fitting_qos: false, ..before }), false, Unknown),
        ] {
            let evidence = ByContent { retain, pending, sent_before, is_retained_for_bridge };
            assert_eq!(evidence.decide(), expected, "{evidence:?}");
        }
    }
}
