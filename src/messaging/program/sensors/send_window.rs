//! Limits how far a program on a real machine gets ahead of its broker. Its input can change the
//! sensors faster than the broker stores them, and the states would then wait in a growing queue.
//!
//! Nothing acknowledges a state with QoS 0. So after some of them, the program publishes a *probe*
//! with QoS 1. A broker reads the packets of a connection in order, so the probe's PUBACK shows that
//! it has read those states, too.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::mqtt::QoS;
use crate::program::Token;

/// While this many states wait for the broker, further clicks wait in the program.
const MAX_STATES: usize = 100;
/// This is half of the window, so that the program can go on while a probe is on its way.
const STATES_PER_PROBE: usize = MAX_STATES / 2;

/// The states of one connection that the broker may not have read yet.
#[derive(Debug, Clone, Default)]
pub(super) struct SendWindow {
    unacknowledged: BTreeMap<Token, Publication>,
    /// The states with QoS 0 since the last probe.
    unprobed: usize,
}

#[derive(Debug, Clone)]
struct Publication {
    sent_at: Duration,
    /// For how many states its acknowledgement counts.
    states: usize,
}

impl SendWindow {
    pub(super) fn is_full(&self) -> bool {
        let awaited: usize = self.unacknowledged.values().map(|sent| sent.states).sum();
        awaited + self.unprobed >= MAX_STATES
    }

    /// The time of the oldest unacknowledged publication.
    pub(super) fn waiting_since(&self) -> Option<Duration> {
        self.unacknowledged.values().next().map(|sent| sent.sent_at)
    }

    pub(super) fn note_state(&mut self, now: Duration, token: Token, qos: QoS) {
        if qos == QoS::AtMostOnce {
            self.unprobed += 1;
        } else {
            self.unacknowledged.insert(token, Publication { sent_at: now, states: 1 });
        }
    }

    pub(super) fn needs_probe(&self) -> bool {
        self.unprobed >= STATES_PER_PROBE
    }

    pub(super) fn note_probe(&mut self, now: Duration, token: Token) {
        let states = std::mem::take(&mut self.unprobed);
        self.unacknowledged.insert(token, Publication { sent_at: now, states });
    }

    pub(super) fn acknowledge(&mut self, token: Token) {
        self.unacknowledged.remove(&token);
    }
}
