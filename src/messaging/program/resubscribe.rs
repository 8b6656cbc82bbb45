//! Decides when a program with a persistent session must subscribe again after it has connected.
//!
//! Subscribing each time would bring the retained messages again. But Session Present alone does
//! not prove that the session has the subscriptions: the SUBSCRIBE may never have arrived.

use super::Input;
use crate::defect::{self, Defect};

/// Follows the connections of one process. A new process always subscribes, because an earlier one may have had other
/// topics.
#[derive(Debug, Clone, Default)]
pub(super) struct Resubscribe {
    is_online: bool,
    /// Whether the session at the broker is certain to be the one in which a SUBSCRIBE was granted.
    is_granted: bool,
    /// Whether a connection has ended before its SUBSCRIBE was granted. That session may come back
    /// at any time: if a broker and its standby are both active, each has its own sessions.
    has_failed: bool,
}

impl Resubscribe {
    /// Returns whether the program must answer this input with a SUBSCRIBE.
    pub(super) fn is_needed_after(&mut self, input: &Input) -> bool {
        match input {
            Input::Connected { session_present } => {
                self.is_online = true;
                self.is_granted &= *session_present || defect::is_planted(Defect::SubscribesOnce);
                return !self.is_granted || self.has_failed;
            }
            Input::Subscribed => self.is_granted = true,
            Input::Disconnected { .. } if self.is_online => {
                self.is_online = false;
                self.has_failed |= !self.is_granted;
            }
            // A CONNECT whose answer was lost may have begun a new session, which the next CONNACK calls present.
            Input::Disconnected { .. } => {
                self.is_granted &= defect::is_planted(Defect::SubscribesOnce);
            }
            _ => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: Input = Input::Connected { session_present: false };
    const RESUMED: Input = Input::Connected { session_present: true };

    fn ended() -> Input {
        Input::Disconnected { reason: "cut".to_owned() }
    }

    /// Whether a program that has subscribed once subscribes again after the last of these inputs.
    fn subscribes_after(inputs: &[Input]) -> bool {
        let mut resubscribe = Resubscribe::default();
        assert!(resubscribe.is_needed_after(&RESUMED));
        let mut is_needed = false;
        for input in [Input::Subscribed, ended()].iter().chain(inputs) {
            is_needed = resubscribe.is_needed_after(input);
        }
        is_needed
    }

    #[test]
    fn a_resumed_session_is_trusted_only_if_it_is_the_one_that_subscribed() {
        assert!(!subscribes_after(&[RESUMED]));
        assert!(subscribes_after(&[NEW]));
        assert!(subscribes_after(&[NEW, ended(), RESUMED]), "the SUBSCRIBE was refused or lost");
        assert!(subscribes_after(&[ended(), RESUMED]), "a CONNACK was lost");
        let on_two_machines = [NEW, ended(), NEW, Input::Subscribed, ended(), RESUMED];
        assert!(subscribes_after(&on_two_machines), "only one machine has granted it");
        assert!(!subscribes_after(&[NEW, Input::Subscribed, ended(), RESUMED]));
    }
}
