//! The timers of a program's simulated MQTT client: whether a ping is unanswered, when it gives up
//! on a silent broker, and how long it pauses before it connects again. `clients.rs` acts on them.
//! The live world's driver does the same with rumqttc.

use std::time::Duration;

use twinboard_messaging::program::limits::LIMITS;

#[derive(Debug, Clone)]
pub(super) struct ReconnectPolicy {
    /// The pause before it dials again.
    wait: Duration,
    /// When it last dialled.
    began: Duration,
    /// Counts the dials: timers of an earlier connection are ignored.
    pub(super) dials: u64,
    /// How long the broker may owe an answer.
    pub(super) answer_limit: Duration,
    /// Since when the broker owes an answer.
    waiting_since: Option<Duration>,
    /// Whether an event is scheduled that checks `waiting_since`.
    pub(super) is_timer_set: bool,
    /// Whether the last PINGREQ has no answer yet.
    pub(super) pinging: bool,
}

impl ReconnectPolicy {
    pub(super) fn new() -> Self {
        Self {
            wait: LIMITS.first_wait,
            began: Duration::ZERO,
            dials: 0,
            answer_limit: LIMITS.answer,
            waiting_since: None,
            is_timer_set: false,
            pinging: false,
        }
    }

    /// To be called when the client dials.
    pub(super) fn dials(&mut self, now: Duration) {
        self.dials += 1;
        self.began = now;
        self.waiting_since = None;
        self.pinging = false;
        self.is_timer_set = false;
    }

    /// The pause after a connection or an attempt has ended. It doubles until a connection is
    /// stable.
    pub(super) fn wait(&mut self, now: Duration) -> Duration {
        if now >= self.began + LIMITS.stable_after {
            self.wait = LIMITS.first_wait;
        }
        let wait = self.wait;
        self.wait = (wait * 2).min(LIMITS.longest_wait);
        wait
    }

    /// Starts, restarts or ends the wait for an answer. `owed` says that the broker owes an answer
    /// now, and `answered` that it has just given one.
    pub(super) fn track_answer(&mut self, now: Duration, owed: bool, answered: bool) {
        if !owed || answered {
            self.waiting_since = None;
        }
        if owed {
            self.waiting_since.get_or_insert(now);
        }
    }

    /// When the wait for an answer becomes too long; `None` if the broker owes no answer.
    pub(super) fn gives_up_at(&self) -> Option<Duration> {
        self.waiting_since.map(|at| at + self.answer_limit)
    }
}
