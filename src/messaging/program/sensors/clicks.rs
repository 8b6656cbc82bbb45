//! Keeps the clicks on a board's sensors until its broker has acknowledged them, so that each one is
//! published, and in order. A change by a script or an input line counts as a click, too.
//!
//! ```text
//! click ---> unpublished --- PUBLISH ---> unacknowledged --- PUBACK or PUBREC ---> forgotten
//! ```
//! A sensor is known by its [place](super::SensorSettings::sensors).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::mqtt::{Message, QoS};
use crate::program::{Output, Token};
use crate::text::has_more_digits;

/// How many clicks may wait for their publication, and how many for their acknowledgement.
pub const MAX_CLICKS: usize = 1000;

/// The clicks that the broker has not acknowledged. A copy shares the lists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Clicks {
    unpublished: Arc<VecDeque<Click>>,
    unacknowledged: Arc<VecDeque<PublishedClick>>,
    /// How many clicks were dropped, because too many waited.
    pub dropped: u64,
    /// When the last of them was dropped.
    pub dropped_at: Option<Duration>,
    /// That count for logs. It follows only when it gains a digit, and when no click waits any more.
    pub reported_drops: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Click {
    pub place: usize,
    pub value: Value,
    /// The value before the click. For a sensor that was unknown, it is `value`.
    pub before: Value,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct PublishedClick {
    click: Click,
    /// Its unacknowledged messages: at first, one for each topic of the sensor.
    messages: Vec<(Token, Message)>,
}

impl Clicks {
    /// Adds a click. The oldest one may have to make room.
    pub(super) fn add(&mut self, now: Duration, click: Click) {
        let unpublished = Arc::make_mut(&mut self.unpublished);
        unpublished.push_back(click);
        if unpublished.len() > MAX_CLICKS {
            unpublished.pop_front();
            self.dropped += 1;
            self.dropped_at = Some(now);
            if has_more_digits(self.dropped, self.reported_drops) {
                self.reported_drops = self.dropped;
            }
        }
    }

    /// The sensors of the unpublished clicks, oldest first.
    pub(super) fn unpublished_places(&self) -> impl Iterator<Item = usize> {
        self.unpublished.iter().map(|click| click.place)
    }

    /// Takes the oldest unpublished click, with the values just after it. These are the `current`
    /// ones, with all later clicks undone.
    pub(super) fn take_next(
        &mut self,
        current: &[Option<Value>],
    ) -> Option<(Click, Vec<Option<Value>>)> {
        let click = Arc::make_mut(&mut self.unpublished).pop_front()?;
        let mut values: Vec<_> = current.iter().map(Option::as_ref).collect();
        for later in self.unpublished.iter().rev() {
            values[later.place] = Some(&later.before);
        }
        values[click.place] = Some(&click.value);
        let values = values.into_iter().map(Option::<&Value>::cloned).collect();
        if self.unpublished.is_empty() {
            self.reported_drops = self.dropped;
        }
        Some((click, values))
    }

    /// Whether further publications must wait for the broker.
    pub(super) fn is_full(&self) -> bool {
        self.unacknowledged.len() >= MAX_CLICKS
    }

    /// Notes the publications that carry a click. Nothing acknowledges those with QoS 0.
    pub(super) fn note_publications(&mut self, click: Click, publications: &[Output]) {
        let awaited = publications.iter().filter_map(|output| match output {
            Output::Publish(token, message) if message.qos > QoS::AtMostOnce => {
                Some((*token, message.clone()))
            }
            _ => None,
        });
        let messages: Vec<_> = awaited.collect();
        if !messages.is_empty() {
            Arc::make_mut(&mut self.unacknowledged).push_back(PublishedClick { click, messages });
        }
    }

    /// The broker has acknowledged this publication. An earlier one may still have been lost.
    pub(super) fn acknowledge(&mut self, token: Token) {
        Arc::make_mut(&mut self.unacknowledged).retain_mut(|published| {
            published.messages.retain(|(awaited, _)| *awaited != token);
            !published.messages.is_empty()
        });
    }

    /// What a new connection must send again, because the client may have dropped it with the old one.
    pub(super) fn repetitions(&self) -> Vec<Output> {
        let messages = self.unacknowledged.iter().flat_map(|published| &published.messages);
        messages.map(|(token, message)| Output::Publish(*token, message.clone())).collect()
    }

    /// The same clicks for a new process, which must publish all of them. `convert` gives each one
    /// as it is there, if that process can have it.
    pub(super) fn for_new_process(&self, convert: impl Fn(&Click) -> Option<Click>) -> Self {
        let unpublished = Arc::new(self.iter().filter_map(convert).collect());
        Self { unpublished, unacknowledged: Arc::default(), ..*self }
    }

    /// All clicks, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Click> {
        self.unacknowledged.iter().map(|published| &published.click).chain(self.unpublished.iter())
    }
}
