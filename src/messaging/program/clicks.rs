//! Tracks which clicks on sensor buttons the broker has not acknowledged yet, so that a board's
//! window can mark these sensors as "not acknowledged".
//!
//! A click is acknowledged by the answer to any publication with the sensor that was made after the
//! click. Later publications have higher [`Token`]s. A sensor is known by its
//! [place](super::sensors::SensorSettings::sensors).

use std::collections::BTreeMap;

use super::Token;

/// The sensors whose last click is not acknowledged, by their places.
#[derive(Debug, Clone, Default)]
pub(super) struct Clicks {
    /// The first publication made after the click; `None` before there is one.
    covered_by: BTreeMap<usize, Option<Token>>,
}

impl Clicks {
    /// A sensor was clicked.
    pub(super) fn click(&mut self, sensor: usize) {
        self.covered_by.insert(sensor, None);
    }

    /// A message with the sensors that `has` accepts was published with `token`.
    pub(super) fn published(&mut self, token: Token, has: impl Fn(usize) -> bool) {
        for (_, cover) in self.covered_by.iter_mut().filter(|(sensor, _)| has(**sensor)) {
            cover.get_or_insert(token);
        }
    }

    /// Such a message was published with QoS 0, so no acknowledgement will come.
    pub(super) fn published_with_qos_0(&mut self, has: impl Fn(usize) -> bool) {
        self.covered_by.retain(|sensor, _| !has(*sensor));
    }

    /// The broker acknowledged the publication `token`.
    pub(super) fn sent(&mut self, token: Token) {
        self.covered_by.retain(|_, cover| cover.is_none_or(|cover| cover > token));
    }

    /// Whether the last click of a sensor is not acknowledged.
    pub(super) fn waits(&self, sensor: usize) -> bool {
        self.covered_by.contains_key(&sensor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_click_waits_for_a_publication_made_after_it() {
        let mut clicks = Clicks::default();
        clicks.published(Token(1), |_| true);
        clicks.click(1);
        clicks.sent(Token(1));
        assert!(clicks.waits(1), "publication 1 was made before the click");
        clicks.published(Token(2), |_| true);
        clicks.published(Token(3), |_| true);
        clicks.sent(Token(2));
        assert!(!clicks.waits(1), "publication 2 carries the click");
    }

    #[test]
    fn any_later_publication_covers_a_click() {
        let mut clicks = Clicks::default();
        clicks.click(1);
        clicks.published(Token(1), |_| true);
        clicks.sent(Token(7));
        assert!(!clicks.waits(1));
    }

    #[test]
    fn the_last_click_counts() {
        let mut clicks = Clicks::default();
        clicks.click(1);
        clicks.published(Token(1), |_| true);
        clicks.click(1);
        clicks.published(Token(2), |_| true);
        clicks.sent(Token(1));
        assert!(clicks.waits(1));
        clicks.sent(Token(2));
        assert!(!clicks.waits(1));
    }
}
