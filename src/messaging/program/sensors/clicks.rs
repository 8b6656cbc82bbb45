//! Keeps the clicks on a board's sensors until its broker has acknowledged them, so that each one is
//! published, and in order. A change by a script or an input line counts as a click, too.
//!
//! ```text
//! click ---> unpublished --- PUBLISH ---> unacknowledged --- PUBACK or PUBREC ---> forgotten
//! ```
//! A sensor is known by its [place](super::SensorSettings::sensors).

use std::collections::{BTreeSet, VecDeque};

use serde_json::Value;

use crate::mqtt::{Message, QoS};
use crate::program::{Output, Token};

/// How many clicks may wait for their publication, and how many for their acknowledgement.
pub const MAX_CLICKS: usize = 1000;

#[derive(Debug, Clone, Default)]
pub(super) struct Clicks {
    unpublished: VecDeque<Click>,
    /// Later publications have higher tokens.
    unacknowledged: VecDeque<Publication>,
}

#[derive(Debug, Clone)]
pub(super) struct Click {
    pub place: usize,
    /// The own sensors just after it, by their places; `None` for all others, and for unknown ones.
    pub values: Vec<Option<Value>>,
}

#[derive(Debug, Clone)]
struct Publication {
    place: usize,
    token: Token,
    message: Message,
}

impl Clicks {
    /// Adds a click. Returns the oldest one if that has to make room.
    pub(super) fn add(&mut self, click: Click) -> Option<Click> {
        self.unpublished.push_back(click);
        if self.unpublished.len() > MAX_CLICKS { self.unpublished.pop_front() } else { None }
    }

    /// The sensor of the click that is published next.
    pub(super) fn next_place(&self) -> Option<usize> {
        Some(self.unpublished.front()?.place)
    }

    /// Whether the next click is followed by another one.
    pub(super) fn has_several(&self) -> bool {
        self.unpublished.len() > 1
    }

    pub(super) fn take_next(&mut self) -> Option<Click> {
        self.unpublished.pop_front()
    }

    /// Whether further publications must wait for the broker.
    pub(super) fn is_full(&self) -> bool {
        self.unacknowledged.len() >= MAX_CLICKS
    }

    /// Notes the message that carries a click on the sensor at `place`.
    pub(super) fn note_publication(&mut self, place: usize, token: Token, message: &Message) {
        if message.qos > QoS::AtMostOnce {
            self.unacknowledged.push_back(Publication { place, token, message: message.clone() });
        }
    }

    /// The broker has acknowledged a publication. It reads a connection in order, so that counts
    /// for the earlier ones, too.
    pub(super) fn acknowledge(&mut self, token: Token) {
        self.unacknowledged.retain(|publication| publication.token > token);
    }

    /// What a new connection must send again, because the client may have dropped it with the old
    /// one. The last message of a topic is left out if no click waits, because the current state follows.
    pub(super) fn repetitions(&self) -> Vec<Output> {
        let mut seen_topics = BTreeSet::new();
        let mut outputs = Vec::new();
        for Publication { token, message, .. } in self.unacknowledged.iter().rev() {
            let is_last = seen_topics.insert(&message.topic) && self.unpublished.is_empty();
            if !is_last {
                outputs.push(Output::Publish(*token, message.clone()));
            }
        }
        outputs.reverse();
        outputs
    }

    /// Whether a click on this sensor is not acknowledged.
    pub(super) fn waits(&self, place: usize) -> bool {
        self.unpublished.iter().any(|click| click.place == place)
            || self.unacknowledged.iter().any(|publication| publication.place == place)
    }
}
