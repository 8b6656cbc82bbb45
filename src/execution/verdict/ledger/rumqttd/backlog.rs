//! Estimates by how many bytes each subscriber of a rumqttd is behind.
//!
//! The broker rumqttd keeps the messages for each filter in a log of limited size, and silently
//! drops the oldest. With this estimate, the verdict can name that limit as the cause of a loss.
//! The ledger's own messages cannot show it: the ledger forgets them sooner than rumqttd does.

use std::collections::BTreeMap;

use twinboard_configuration::conf::rumqttd::{SEGMENT_BYTES, SEGMENTS};
use twinboard_messaging::mqtt::Filter;

use crate::trace::Endpoint;
use crate::verdict::tracker::SessionKey;

/// rumqttd keeps at least this many bytes for a filter. Its newest segment may be almost empty.
const KEPT_BYTES: usize = (SEGMENTS - 1) * SEGMENT_BYTES;

/// The bytes that each session has not been sent, by its filters. The rules of a bridge share one
/// count, under `None`.
#[derive(Debug, Clone, Default)]
pub(super) struct Backlogs(BTreeMap<SessionKey, BTreeMap<Option<Filter>, usize>>);

impl Backlogs {
    /// Counts a new message for a session. Returns whether rumqttd may have dropped a message by
    /// now. The count then begins again.
    pub(super) fn add(
        &mut self,
        session: &SessionKey,
        filter: Option<Filter>,
        size: usize,
    ) -> bool {
        let bytes = self.0.entry(session.clone()).or_default().entry(filter).or_default();
        *bytes += size;
        let is_exceeded = *bytes > KEPT_BYTES;
        if is_exceeded {
            *bytes = 0;
        }
        is_exceeded
    }

    pub(super) fn subtract(&mut self, session: &SessionKey, filter: Option<Filter>, size: usize) {
        if let Some(filters) = self.0.get_mut(session) {
            filters.entry(filter).and_modify(|bytes| *bytes = bytes.saturating_sub(size));
        }
    }

    pub(super) fn clear(&mut self, session: &SessionKey) {
        self.0.remove(session);
    }

    pub(super) fn clear_broker(&mut self, broker: &Endpoint) {
        self.0.retain(|session, _| session.broker != *broker);
    }
}
