//! Remembers in which order the queue of a session has changed the sensors. A board takes only the
//! last values, so this is all that shows what the session has brought.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::program::sensor::QueuedChange;

/// What the queued messages have said since the last fence.
#[derive(Debug, Clone, Default)]
pub(super) struct QueuedValues {
    /// How many values have come.
    count: usize,
    /// For the place of each sensor: each value that differs from the one before, with its number.
    by_place: BTreeMap<usize, Vec<(usize, Value)>>,
}

impl QueuedValues {
    pub(super) fn add(&mut self, place: usize, value: &Value) {
        self.count += 1;
        let values = self.by_place.entry(place).or_default();
        if values.last().is_none_or(|(_, last)| last != value) {
            values.push((self.count, value.clone()));
        }
    }

    /// The changes of a sensor that had the value `before`. `words` gives the text of a value.
    pub(super) fn changes(
        &self,
        place: usize,
        before: &Value,
        words: impl Fn(&Value) -> String,
    ) -> Arc<[QueuedChange]> {
        let values = self.by_place.get(&place).into_iter().flatten();
        let changes = values.skip_while(|(_, value)| value == before);
        changes.map(|(order, value)| QueuedChange { order: *order, words: words(value) }).collect()
    }
}
