//! Follows which messages wait at a rumqttd, to find those that it drops.
//!
//! The broker rumqttd keeps the messages for each filter in a log of limited size, and silently
//! drops the oldest. The ledger's own messages cannot show that: it may forget them sooner.

use std::collections::{BTreeMap, VecDeque};

use twinboard_messaging::mqtt::Filter;

use crate::verdict::ledger::session::DeliveryKey;
use crate::verdict::tracker::SessionKey;

/// The filter of a client, or the rule of a bridge.
pub(super) type LogKey = (Option<Filter>, Option<String>);
pub(super) type Backlogs = BTreeMap<SessionKey, BTreeMap<LogKey, Backlog>>;

/// The deliveries that a session has not been sent for one filter, oldest first, with their sizes.
#[derive(Debug, Clone, Default)]
pub(super) struct Backlog {
    unsent: VecDeque<(DeliveryKey, usize)>,
    bytes: usize,
}

impl Backlog {
    pub(super) fn push(&mut self, delivery: DeliveryKey, size: usize) {
        self.unsent.push_back((delivery, size));
        self.bytes += size;
    }

    /// Takes the oldest delivery, if the backlog has more than `limit` bytes.
    pub(super) fn take_excess(&mut self, limit: usize) -> Option<DeliveryKey> {
        let (oldest, size) = self.unsent.pop_front_if(|_| self.bytes > limit)?;
        self.bytes -= size;
        Some(oldest)
    }

    /// rumqttd has sent this delivery, so no older one waits any more.
    pub(super) fn remove_up_to(&mut self, sent: DeliveryKey) {
        while let Some((_, size)) = self.unsent.pop_front_if(|(oldest, _)| *oldest <= sent) {
            self.bytes -= size;
        }
    }
}
