//! Decides what a board with sensors publishes after an input: each click in its order, and the
//! current state of each topic that is marked `must_publish`. It knows nothing of restoring, except
//! that the fence ends it.

use std::time::Duration;

use serde_json::Value;

use super::Sensors;
use crate::defect::{self, Defect};
use crate::mqtt::{Message, QoS};
use crate::program::sensors::clicks::{Click, MAX_CLICKS};
use crate::program::sensors::payload;
use crate::program::{Event, Output, Token};

/// How many of its own payloads a board recognizes when they come back. After an outage, all clicks that have waited are
/// on their way at once.
const MAX_ECHOES: usize = MAX_CLICKS + 8;

impl Sensors {
    /// Lets the present values of the own sensors wait for their publication.
    pub(super) fn add_click(&mut self, place: usize) {
        let sensors = self.settings.sensors.iter().zip(&self.values);
        let values = sensors.map(|(sensor, value)| value.clone().filter(|_| sensor.is_own()));
        if self.clicks.add(Click { place, values: values.collect() }).is_some() {
            self.state.dropped_clicks += 1;
            let so_far = self.state.dropped_clicks;
            if 10_u64.pow(so_far.ilog10()) == so_far {
                self.state.shown.tell(Event::ClicksDropped { so_far });
            }
        }
    }

    /// The publications that are needed and allowed now: first the clicks that newer ones have
    /// followed, and then the current state, which carries the last click.
    pub(super) fn publications(&mut self, now: Duration) -> Vec<Output> {
        let mut outputs = Vec::new();
        while self.clicks.has_several() && self.publish_earlier_click(now, &mut outputs) {}
        if !self.clicks.has_several() && self.has_room() {
            self.publish_current_state(now, &mut outputs);
        }
        if self.send_window.needs_probe() {
            outputs.push(self.probe(now));
        }
        outputs
    }

    /// Returns false if the click must go on waiting.
    fn publish_earlier_click(&mut self, now: Duration, outputs: &mut Vec<Output>) -> bool {
        let topics = self.topics_of_next_click();
        let is_ready = self.has_room() && topics.iter().all(|at| self.may_publish(*at));
        let click = if is_ready { self.clicks.take_next() } else { None };
        let Some(Click { place, values }) = click else { return false };
        let pairs = values.into_iter().zip(&self.values);
        let values: Vec<_> =
            pairs.map(|(then, current)| then.or_else(|| current.clone())).collect();
        for at in topics {
            outputs.extend(self.publish(now, at, &values, Some(place)));
        }
        true
    }

    fn publish_current_state(&mut self, now: Duration, outputs: &mut Vec<Output>) {
        let clicked_topics = self.topics_of_next_click();
        let is_click_ready = clicked_topics.iter().all(|at| self.may_publish(*at));
        let click = if is_click_ready { self.clicks.take_next() } else { None };
        for at in 0..self.topics.len() {
            let place = click.as_ref().filter(|_| clicked_topics.contains(&at)).map(|it| it.place);
            if (self.topics[at].must_publish || place.is_some()) && self.may_publish(at) {
                let values = self.values.clone();
                outputs.extend(self.publish(now, at, &values, place));
            }
        }
    }

    /// The indexes of the topics on which the next click is published.
    fn topics_of_next_click(&self) -> Vec<usize> {
        let Some(place) = self.clicks.next_place() else { return Vec::new() };
        let topics = self.settings.topics.iter().enumerate();
        topics.filter(|(_, topic)| topic.publish && topic.has(place)).map(|(at, _)| at).collect()
    }

    fn has_room(&self) -> bool {
        !self.send_window.is_full() && !self.clicks.is_full()
    }

    /// Whether the topic with the index `at` can be published now.
    fn may_publish(&self, at: usize) -> bool {
        let keys = self.settings.topics[at].keys.iter();
        let mut values = keys.filter_map(|(_, place)| self.values.get((*place)?));
        // Before the fence is back, a null for an unknown sensor could replace a retained value.
        let is_safe = self.fence.is_back || values.clone().all(Option::is_some);
        self.state.connection.is_online() && is_safe && values.any(Option::is_some)
    }

    /// Publishes `values` on the topic with the index `at`. `clicked` is the sensor whose click that carries.
    fn publish(
        &mut self,
        now: Duration,
        at: usize,
        values: &[Option<Value>],
        clicked: Option<usize>,
    ) -> Option<Output> {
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
        if let Some(place) = clicked {
            self.clicks.note_publication(place, token, &message);
        }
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
