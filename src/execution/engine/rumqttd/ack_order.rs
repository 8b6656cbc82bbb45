//! Keeps acknowledgements in the order of their packets, because rumqttd closes a connection
//! otherwise.
//!
//! `bridge_flag` and the relays stand between a sender and a receiver, and answer some packets
//! themselves. If packet 1 was passed on and packet 2 was not, their answer to 2 must wait here
//! until the receiver has answered 1.

use std::collections::VecDeque;

/// The ids of the unanswered packets, oldest first. Each has our own answer, or `None` if it was
/// passed on and the receiver must answer.
#[derive(Debug, Clone)]
pub(crate) struct AckOrder<P>(VecDeque<(u16, Option<P>)>);

impl<P> Default for AckOrder<P> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<P> AckOrder<P> {
    pub(crate) fn passed_on(&mut self, id: u16) {
        self.0.push_back((id, None));
    }

    pub(crate) fn answer_instead(&mut self, id: u16, answer: P) {
        self.0.push_back((id, Some(answer)));
    }

    /// The receiver has answered.
    pub(crate) fn answered(&mut self, id: u16) {
        if let Some(index) = self.0.iter().position(|(open, _)| *open == id) {
            self.0.remove(index);
        }
    }

    /// The next answer of [`Self::answer_instead`] that need not wait any more.
    pub(crate) fn next_due(&mut self) -> Option<P> {
        self.0.pop_front_if(|(_, answer)| answer.is_some())?.1
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
