//! Decides what a board with sensors publishes after an input: each click in its order, and the
//! current state of each topic that is marked `must_publish`. It knows nothing of restoring, except
//! that the fence ends it.

use std::time::Duration;

use serde_json::Value;

use super::Sensors;
use crate::defect::{self, Defect};
use crate::mqtt::{Message, QoS};
use crate::program::sensors::clicks::MAX_CLICKS;
use crate::program::sensors::payload;
use crate::program::{Output, Token};

/// How many of its own payloads a board recognizes when they come back. After an outage, all
/// unpublished clicks are on their way at once, behind all that were not acknowledged.
const MAX_ECHOES: usize = 2 * MAX_CLICKS;

impl Sensors {
    /// The publications that are needed and allowed now: first the clicks, and then the current state
    /// of each topic for which no click waits.
    pub(super) fn publications(&mut self, now: Duration) -> Vec<Output> {
        let mut outputs = Vec::new();
        while let Some(publications) = self.publish_next_click(now) {
            outputs.extend(publications);
        }
        if self.has_room() {
            for at in 0..self.topics.len() {
                if self.topics[at].must_publish && self.may_publish(at) && !self.has_clicks(at) {
                    let values = self.values.clone();
                    outputs.extend(self.publish(now, at, &values));
                }
            }
        }
        if self.send_window.needs_probe() {
            outputs.push(self.probe(now));
        }
        outputs
    }

    /// Publishes the oldest click on each topic of its sensor. `None` if there is none, or if it must go on waiting.
    fn publish_next_click(&mut self, now: Duration) -> Option<Vec<Output>> {
        let place = self.state.clicks.unpublished_places().next()?;
        let topics = self.settings.topics.iter().enumerate();
        let topics = topics.filter(|(_, topic)| topic.publish && topic.has(place));
        let topics: Vec<_> = topics.map(|(at, _)| at).collect();
        if !self.has_room() || !topics.iter().all(|at| self.may_publish(*at)) {
            return None;
        }
        let (click, values) = self.state.clicks.take_next(&self.values)?;
        let publications = topics.into_iter().filter_map(|at| self.publish(now, at, &values));
        let publications: Vec<_> = publications.collect();
        self.state.clicks.note_publications(click, &publications);
        Some(publications)
    }

    /// Whether an unpublished click belongs on the topic with the index `at`.
    fn has_clicks(&self, at: usize) -> bool {
        self.state.clicks.unpublished_places().any(|place| self.settings.topics[at].has(place))
    }

    fn has_room(&self) -> bool {
        !self.send_window.is_full() && !self.state.clicks.is_full()
    }

    /// Whether the topic with the index `at` can be published now.
    fn may_publish(&self, at: usize) -> bool {
        let keys = self.settings.topics[at].keys.iter();
        let mut values = keys.filter_map(|(_, place)| self.values.get((*place)?));
        // Before the fence is back, a null for an unknown sensor could replace a retained value.
        let is_safe = self.fence.is_back || values.clone().all(Option::is_some);
        self.state.connection.is_online() && is_safe && values.any(Option::is_some)
    }

    /// Publishes `values` on the topic with the index `at`.
    fn publish(&mut self, now: Duration, at: usize, values: &[Option<Value>]) -> Option<Output> {
        let Self { settings, read_rules, .. } = self;
        let topic = &settings.topics[at];
        let payload = payload::encode(topic, values, |place| {
            // Others would take null from a sensor's own board for its failure.
            read_rules.null_means_unknown || !settings.sensors[place].is_own()
        });
        let state = &mut self.topics[at];
        let mut places = topic.keys.iter().filter_map(|(_, place)| *place);
        state.must_publish = places.any(|place| values[place] != self.values[place]);
        if defect::is_planted(Defect::SkipsUnchangedState)
            && state.last_payload.as_ref() == Some(&payload)
        {
            return None;
        }
        if state.echoes.len() == MAX_ECHOES {
            state.echoes.pop_front();
        }
        state.echoes.push_back(payload.clone());
        state.last_payload = Some(payload.clone());
        self.published += 1;
        let token = Token(self.published);
        let message = Message::new(topic.topic.clone(), payload, topic.qos, topic.retain);
        if self.is_on_real_machine {
            self.send_window.note_state(now, token, message.qos);
        }
        Some(Output::Publish(token, message))
    }

    /// A probe for the [`SendWindow`](super::SendWindow). It has the fence's topic, because each ACL must allow that.
    fn probe(&mut self, now: Duration) -> Output {
        self.published += 1;
        let token = Token(self.published);
        self.send_window.note_probe(now, token);
        let topic = self.fence.topic.clone();
        Output::Publish(token, Message::new(topic, "probe", QoS::AtLeastOnce, false))
    }
}
