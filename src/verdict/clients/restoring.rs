//! Finds a client that restores its state from retained messages, but replaces that state at its start.
//!
//! Packets do not say what a default is, so only the first retained message on a topic after a start is judged:
//! - It has defaults if it changes the retained state before any retained message has reached the client.
//! - It has defaults if it changes values back to those of the client's very first message, and no message had them.
//! - It has an old state if it changes values to those of a retained message that is older than the state itself.
//!
//! A client that does not subscribe to its state has nothing to restore, so its values are new.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::Client;
use super::presence::is_presence;
use super::retaining::{MAX_PAYLOAD, RetainedMessage};
use crate::mqtt::Topic;
use crate::mqtt::packet::Publish;
use crate::verdict::causes::{Cause, Causes};

/// A later message is a reaction to something, and no part of the start.
const START_TIME: Duration = Duration::from_secs(2);
/// A client has handled a message within this time. What it publishes later can be based on it.
const HANDLING_TIME: Duration = Duration::from_millis(250);
/// So many topics are followed for one client, and so many of the messages at its start.
const MAX_TOPICS: usize = 100;

/// The values in a payload by their keys. A payload that is no JSON object has one value, with its topic as the key.
type State = BTreeMap<String, Value>;

#[derive(Debug, Clone, Default)]
pub(super) struct Restoring {
    /// Its first retained message on each topic.
    defaults: BTreeMap<Topic, State>,
    /// Whether its next connection is the first of a process. Only the lab's own programs tell that.
    is_restarted: bool,
    is_clicked: bool,
    connections: u64,
    start: Start,
}

/// What has happened at the start of a connection.
#[derive(Debug, Clone, Default)]
struct Start {
    at: Duration,
    /// Whether the client is known to be a new process.
    is_new_process: bool,
    has_retained: bool,
    received: Vec<Received>,
    /// Its first retained message on each topic, while it may still turn out to be a default.
    published: BTreeMap<Topic, Option<Suspect>>,
}

#[derive(Debug, Clone)]
struct Received {
    at: Duration,
    topic: Topic,
    state: State,
    is_retained: bool,
    /// Since when the broker has retained it, if that is known.
    retained_since: Option<Duration>,
    /// Whether the client has subscribed to this very topic. With a wildcard, it may get its own messages by the way.
    is_named: bool,
}

#[derive(Debug, Clone)]
struct Suspect {
    state: State,
    /// Whether it was published before any retained message came.
    is_blind: bool,
    /// Whether it is known to differ from the retained state before it.
    is_change: bool,
    /// Whether it changes a value back to its default.
    is_reverted: bool,
    /// The same for a value in a JSON object that is not a number, and so is not a measurement.
    is_switch_reverted: bool,
}

impl Restoring {
    pub(super) fn started(&mut self) {
        (self.is_restarted, self.is_clicked) = (true, false);
    }

    pub(super) fn clicked(&mut self) {
        self.is_clicked = true;
    }

    pub(super) fn connect(&mut self, at: Duration) {
        let is_new_process = std::mem::take(&mut self.is_restarted) || self.connections == 0;
        self.connections += 1;
        self.start = Start { at, is_new_process, ..Start::default() };
    }

    /// `before` is what the broker has retained on this topic until now, if that is known.
    pub(super) fn publish(
        &mut self,
        client: &Client,
        at: Duration,
        (topic, publish): (&Topic, &Publish),
        before: Option<&RetainedMessage>,
        causes: &mut Causes,
    ) {
        let start = &mut self.start;
        let is_followed = self.defaults.len() < MAX_TOPICS || self.defaults.contains_key(topic);
        if !publish.retain || publish.dup || !is_followed || start.published.contains_key(topic) {
            return;
        }
        let Some(state) = state(topic, &publish.payload) else { return };
        let defaults = self.defaults.get(topic).cloned().unwrap_or_default();
        self.defaults.entry(topic.clone()).or_insert_with(|| state.clone());
        start.published.insert(topic.clone(), None);
        let is_will = client.connect.will.as_ref().is_some_and(|will| will.message.topic == *topic);
        let is_restart = start.is_new_process || client.program.is_none();
        if is_will || !is_restart || self.is_clicked || at > start.at + START_TIME {
            return;
        }
        let old = before.and_then(|old| self::state(topic, &old.payload)).unwrap_or_default();
        let changed: Vec<_> = changes(&old, &state).collect();
        let has =
            |own: &Received, (key, value): &(&String, &Value)| own.state.get(*key) == Some(value);
        let is_old_copy = |own: &&Received| {
            own.retained_since.zip(before).is_some_and(|(since, before)| since < before.since)
                && !changed.is_empty()
                && changed.iter().all(|change| has(own, change))
        };
        if let Some(copy) = start.received.iter().find(is_old_copy) {
            return client.report(causes, Cause::OldCopy, || {
                format!(
                    "restored its state from {}, which was older than its own retained message on {topic}, and so \
                     replaced the newer state",
                    copy.topic
                )
            });
        }
        // After it has handled its state, one value may be the next one by chance. All defaults together are not.
        let is_handled = |own: &Received| at > own.at + HANDLING_TIME && own.shares_keys(&state);
        let may_be_next =
            start.received.iter().any(is_handled) && (state.len() == 1 || state != defaults);
        let reverted = || {
            changed.iter().filter(|change| {
                !may_be_next
                    && defaults.get(change.0) == Some(change.1)
                    && !start.received.iter().any(|own| has(own, change))
            })
        };
        let suspect = Suspect {
            is_blind: start.is_new_process && !start.has_retained,
            is_change: !changed.is_empty(),
            is_reverted: reverted().next().is_some(),
            is_switch_reverted: reverted()
                .any(|(key, value)| *key != topic.as_str() && !value.is_number()),
            state: state.clone(),
        };
        if start.received.iter().any(|own| suspect.is_proven_by(own)) {
            report_defaults(client, topic, causes);
        } else {
            start.published.insert(topic.clone(), Some(suspect));
        }
    }

    /// `retained` is what the broker retains on this topic, if that is known.
    pub(super) fn receive(
        &mut self,
        client: &Client,
        at: Duration,
        (topic, publish): (&Topic, &Publish),
        retained: Option<&RetainedMessage>,
        causes: &mut Causes,
    ) {
        let start = &mut self.start;
        start.has_retained |= publish.retain;
        if start.received.len() >= MAX_TOPICS || at > start.at + 2 * START_TIME {
            return;
        }
        let Some(state) = state(topic, &publish.payload) else { return };
        let retained = retained.filter(|own| publish.retain && own.payload == publish.payload);
        let received = Received {
            at,
            topic: topic.clone(),
            state,
            is_retained: publish.retain,
            retained_since: retained.map(|own| own.since),
            is_named: client.matching(topic).any(|(filter, _)| filter.as_str() == topic.as_str()),
        };
        for (own, suspect) in &mut start.published {
            if suspect.take_if(|suspect| suspect.is_proven_by(&received)).is_some() {
                report_defaults(client, own, causes);
            }
        }
        start.received.push(received);
    }
}

impl Received {
    fn shares_keys(&self, state: &State) -> bool {
        self.state.keys().any(|key| state.contains_key(key))
    }
}

impl Suspect {
    /// Whether this message shows that the client restores these values, and that it has replaced them.
    fn is_proven_by(&self, received: &Received) -> bool {
        let differs =
            received.is_retained && changes(&received.state, &self.state).next().is_some();
        let is_default = if received.is_named {
            self.is_reverted || self.is_blind && (self.is_change || differs)
        } else {
            self.is_switch_reverted
        };
        is_default && received.shares_keys(&self.state)
    }
}

fn report_defaults(client: &Client, topic: &Topic, causes: &mut Causes) {
    client.report(causes, Cause::Defaults, || {
        format!(
            "published its defaults on {topic} before it had restored its state, and so replaced the retained state"
        )
    });
}

/// The values of `new` that differ from known ones in `old`.
fn changes<'a>(old: &'a State, new: &'a State) -> impl Iterator<Item = (&'a String, &'a Value)> {
    new.iter()
        .filter(|(key, value)| old.get(*key).is_some_and(|old| !old.is_null() && old != *value))
}

/// None for a payload that is no state. Times are left out, because they differ in each message.
fn state(topic: &Topic, payload: &[u8]) -> Option<State> {
    let text =
        std::str::from_utf8(payload).ok().filter(|text| (1..MAX_PAYLOAD).contains(&text.len()))?;
    if is_presence(text) {
        return None;
    }
    let is_time = |key: &str| {
        let key = key.to_lowercase();
        key.contains("time")
            || key.contains("date")
            || ["t", "ts", "at", "seq"].contains(&key.as_str())
    };
    Some(match serde_json::from_str(text) {
        Ok(Value::Object(values)) => values.into_iter().filter(|(key, _)| !is_time(key)).collect(),
        _ => State::from([(topic.to_string(), Value::from(text))]),
    })
}
