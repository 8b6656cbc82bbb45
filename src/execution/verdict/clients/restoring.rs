//! Finds a client that restores its state from retained messages, but replaces that state at its
//! start. For example, a lamp restarts and publishes its default "off" before the retained "on" has
//! reached it.
//!
//! Packets do not say what a default is, so only the first retained message that the client
//! publishes on a topic after a start is judged:
//!
//! - It has defaults if it changes the retained state before any retained message has reached the
//!   client.
//! - It has defaults if it changes values back to those of the client's very first message, and no
//!   message had them.
//! - It has an old state if it changes values to those of a retained message that is older than the
//!   state itself.
//!
//! A client that does not subscribe to its state has nothing to restore, so its values are new.
//!
//! A client may read its state on another connection, with any client id. So the retained messages
//! that have reached any connection are kept in [`Reads`]. A program knows all that its process has
//! read. A connection from outside may belong to any process, so what it has read only shows that
//! those values need not be defaults.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use twinboard_configuration::system::NodeName;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{ClientId, Topic};

use super::Client;
use super::presence::is_presence;
use super::retaining::{MAX_PAYLOAD, RetainedMessage};
use crate::trace::Endpoint;
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

/// A later message is a reaction to something, and no part of the start.
const START_TIME: Duration = Duration::from_secs(2);
/// A client has handled a message within this time. What it publishes later can be based on it.
const HANDLING_TIME: Duration = Duration::from_millis(250);
/// The limit for the topics of one client, and for the messages that it receives at its start.
const MAX_TOPICS: usize = 100;
/// A client that has read its state on another connection publishes it within this time.
const HANDOVER_TIME: Duration = Duration::from_secs(10);
/// At most this many of the last [`Reads`] are kept.
const MAX_READS: usize = 1_000;

/// The values in a payload by their keys. A payload that is no JSON object has one value, with its
/// topic as the key.
type State = BTreeMap<String, Value>;

/// A key of a [`State`] with its new value.
struct Change<'a> {
    key: &'a str,
    value: &'a Value,
}

/// A message that a client publishes or receives.
pub(super) struct Sighting<'a> {
    pub at: Duration,
    pub topic: &'a Topic,
    pub publish: &'a Publish,
    /// What the broker has retained on this topic until now, if that is known.
    pub retained: Option<&'a RetainedMessage>,
}

/// The retained messages that have reached the user's clients at the starts of their connections,
/// the oldest first.
#[derive(Debug, Clone, Default)]
pub(super) struct Reads(VecDeque<Arc<Read>>);

#[derive(Debug)]
struct Read {
    broker: Endpoint,
    /// The program that has read it; none for a client from outside.
    program: Option<NodeName>,
    client: ClientId,
    message: Received,
}

/// The messages from which a client can have the values that it publishes.
struct Sources<'a> {
    /// Those that have reached its connection or its process.
    certain: Vec<&'a Received>,
    /// Those that have just reached a connection from outside, which may be one of its own.
    possible: Vec<&'a Received>,
    /// Whether the id of such a connection begins with the client's, as in `lamp-restore`.
    has_namesake: bool,
}

/// What is needed to judge the starts of one client.
#[derive(Debug, Clone, Default)]
pub(super) struct Restoring {
    /// Its first retained message on each topic.
    defaults: BTreeMap<Topic, State>,
    /// Whether its next connection is the first of a process. Only the lab's own programs tell
    /// that.
    is_restarted: bool,
    /// Whether the user has clicked in the program since its start, so that a change is intended.
    is_clicked: bool,
    /// Whether its broker has ended, or a fault has ended its connection, since it last connected.
    was_interrupted: bool,
    connections: u64,
    start: Start,
}

/// What has happened at the start of a connection.
#[derive(Debug, Clone, Default)]
struct Start {
    at: Duration,
    /// Whether the client is known to be a new process.
    is_new_process: bool,
    /// Whether such an interruption explains why it connects again.
    is_return: bool,
    /// Whether a retained message has reached the client.
    has_retained: bool,
    received: Vec<Received>,
    /// Its first retained message on each topic, while it may still turn out to be a default.
    published: BTreeMap<Topic, Option<Suspect>>,
}

/// A message that the client has received at its start.
#[derive(Debug, Clone)]
struct Received {
    at: Duration,
    topic: Topic,
    state: State,
    is_retained: bool,
    /// Since when the broker has retained it, if that is known.
    retained_since: Option<Duration>,
    /// Whether the client has subscribed to this very topic. With a wildcard, it may get its own
    /// messages without wanting to restore them.
    has_exact_filter: bool,
}

/// A message of the client that may contain its defaults. It is reported once a received message
/// shows that the client restores these values.
#[derive(Debug, Clone)]
struct Suspect {
    state: State,
    /// Those of its values that it cannot have from another connection.
    unexplained: State,
    /// Whether it was published before any retained message came.
    is_blind: bool,
    /// Whether an unexplained value is known to differ from the retained state before it.
    is_change: bool,
    /// Whether it changes a value back to its default.
    is_reverted: bool,
    /// Whether such a reverted value is in a JSON object and is not a number, so that it is not a
    /// measurement.
    is_switch_reverted: bool,
}

impl Restoring {
    /// Notes that the lab has started the client's program as a new process.
    pub(super) fn started(&mut self) {
        self.is_restarted = true;
        self.is_clicked = false;
    }

    pub(super) fn clicked(&mut self) {
        self.is_clicked = true;
    }

    pub(super) fn interrupted(&mut self) {
        self.was_interrupted = true;
    }

    /// A new connection. `old` is the client as it was before.
    pub(super) fn connect(&mut self, old: &Client, at: Duration) {
        // The start of a process goes on after a connection on which it has only read.
        let has_only_read = old.has_left && self.start.published.is_empty();
        let is_new_process = std::mem::take(&mut self.is_restarted)
            || self.connections == 0
            || self.start.is_new_process && has_only_read;
        self.connections += 1;
        let is_return = std::mem::take(&mut self.was_interrupted);
        self.start = Start { at, is_new_process, is_return, ..Start::default() };
    }

    /// Judges a message that the client publishes.
    pub(super) fn publish(
        &mut self,
        client: &Client,
        message: &Sighting<'_>,
        reads: &Reads,
        causes: &mut Causes,
    ) {
        let Sighting { at, topic, publish, retained: before } = *message;
        let start = &mut self.start;
        let is_followed = self.defaults.len() < MAX_TOPICS || self.defaults.contains_key(topic);
        if !publish.retain || publish.dup || !is_followed || start.published.contains_key(topic) {
            return;
        }
        let Some(state) = parse_state(topic, &publish.payload) else { return };
        let defaults = self.defaults.get(topic).cloned().unwrap_or_default();
        self.defaults.entry(topic.clone()).or_insert_with(|| state.clone());
        start.published.insert(topic.clone(), None);
        let is_will = client.connect.will.as_ref().is_some_and(|will| will.message.topic == *topic);
        // Of a client that the lab has not started, any other connection may be a restart.
        let is_restart = start.is_new_process || client.program.is_none() && !start.is_return;
        if is_will || !is_restart || self.is_clicked || at > start.at + START_TIME {
            return;
        }
        let old = before.and_then(|old| parse_state(topic, &old.payload)).unwrap_or_default();
        let changed: Vec<_> = changes(&old, &state).collect();
        let of_strangers: Vec<_> = reads.of_strangers(client, message).collect();
        let sources = Sources {
            certain: start.received.iter().chain(reads.of_process(client)).collect(),
            possible: of_strangers.iter().map(|read| &read.message).collect(),
            has_namesake: of_strangers
                .iter()
                .any(|read| read.client.as_str().starts_with(client.session.client.as_str())),
        };
        if let Some(before) = before
            && let Some(copy) = sources.find_old_copy(&changed, before)
        {
            return client.report(causes, Cause::OldCopy, || {
                format!(
                    "restored its state from {}, which was older than its own retained message on \
                     {topic}, and so replaced the newer state",
                    copy.topic
                )
            });
        }
        let suspect = start.suspect(&sources, message, &state, &defaults, &changed);
        if sources.certain.iter().any(|received| suspect.is_proven_by(received)) {
            report_defaults(client, topic, causes);
        } else {
            start.published.insert(topic.clone(), Some(suspect));
        }
    }

    /// Records a message to the client, which may prove an earlier suspicion.
    pub(super) fn receive(
        &mut self,
        client: &Client,
        message: &Sighting<'_>,
        reads: &mut Reads,
        causes: &mut Causes,
    ) {
        let Sighting { at, topic, publish, retained } = *message;
        let start = &mut self.start;
        start.has_retained |= publish.retain;
        if start.received.len() >= MAX_TOPICS || at > start.at + 2 * START_TIME {
            return;
        }
        let Some(state) = parse_state(topic, &publish.payload) else { return };
        let retained =
            retained.filter(|message| publish.retain && message.payload == publish.payload);
        let received = Received {
            at,
            topic: topic.clone(),
            state,
            is_retained: publish.retain,
            retained_since: retained.map(|message| message.since),
            has_exact_filter: client
                .matching(topic)
                .any(|(filter, _)| filter.as_str() == topic.as_str()),
        };
        for (published_topic, suspect) in &mut start.published {
            if suspect.take_if(|suspect| suspect.is_proven_by(&received)).is_some() {
                report_defaults(client, published_topic, causes);
            }
        }
        if received.is_retained {
            reads.add(client, received.clone());
        }
        start.received.push(received);
    }
}

impl Reads {
    fn add(&mut self, client: &Client, message: Received) {
        if self.0.len() == MAX_READS {
            self.0.pop_front();
        }
        let SessionKey { broker, client: id } = client.session.clone();
        let program = client.program.clone();
        self.0.push_back(Arc::new(Read { broker, program, client: id, message }));
    }

    /// A new process of this program knows nothing of what the last one has read.
    pub(super) fn forget(&mut self, program: &NodeName) {
        self.0.retain(|read| read.program.as_ref() != Some(program));
    }

    fn at_broker_of(&self, client: &Client) -> impl Iterator<Item = &Arc<Read>> {
        self.0.iter().filter(|read| read.broker == client.session.broker)
    }

    /// What the process of a program has read on any of its connections.
    fn of_process(&self, client: &Client) -> impl Iterator<Item = &Received> {
        let reads = self.at_broker_of(client);
        let own = reads.filter(|read| read.program.is_some() && read.program == client.program);
        own.map(|read| &read.message)
    }

    /// What clients from outside have read just before a message is `published`. A read that is
    /// older than the replaced state cannot have restored that state.
    fn of_strangers(
        &self,
        client: &Client,
        published: &Sighting<'_>,
    ) -> impl Iterator<Item = &Arc<Read>> {
        let last_change = published.retained.map_or_default(|old| old.unchanged_since);
        let since = published.at.saturating_sub(HANDOVER_TIME).max(last_change);
        let reads = self.at_broker_of(client).filter(|read| read.program.is_none());
        reads.filter(move |read| read.message.at >= since)
    }
}

impl Sources<'_> {
    fn contain(&self, change: &Change<'_>) -> bool {
        self.certain.iter().chain(&self.possible).any(|source| source.contains(change))
    }

    /// Whether the client may have a value from a connection that is not known to be its own. It
    /// may also have computed a number from an earlier one.
    fn may_explain(&self, change: &Change<'_>) -> bool {
        self.possible.iter().any(|source| {
            source.contains(change)
                || change.value.is_number() && source.state.contains_key(change.key)
        })
    }

    /// A received message that has all the changed values, and was retained earlier than the state
    /// `before` that they replace.
    fn find_old_copy(&self, changed: &[Change<'_>], before: &RetainedMessage) -> Option<&Received> {
        if changed.is_empty() {
            return None;
        }
        self.certain.iter().copied().find(|received| {
            received.retained_since.is_some_and(|since| since < before.since)
                && changed.iter().all(|change| received.contains(change))
        })
    }
}

impl Start {
    /// Collects the signs that the `state` which the client publishes consists of its defaults.
    fn suspect(
        &self,
        sources: &Sources<'_>,
        message: &Sighting<'_>,
        state: &State,
        defaults: &State,
        changed: &[Change<'_>],
    ) -> Suspect {
        let Sighting { at, topic, .. } = *message;
        // Once the client has handled its state, its next value may equal the default by chance.
        // Several values that all equal their defaults are no chance.
        let is_handled =
            |received: &&Received| at > received.at + HANDLING_TIME && received.shares_keys(state);
        let may_be_chance =
            sources.certain.iter().any(is_handled) && (state.len() == 1 || state != defaults);
        let is_reverted = |change: &Change<'_>| {
            !may_be_chance
                && defaults.get(change.key) == Some(change.value)
                && !sources.contain(change)
        };
        let is_switch =
            |change: &Change<'_>| change.key != topic.as_str() && !change.value.is_number();
        let mut unexplained = state.clone();
        unexplained.retain(|key, value| !sources.may_explain(&Change { key, value }));
        let has_retained = self.has_retained
            || sources.has_namesake
            || sources.certain.iter().any(|source| source.is_retained);
        Suspect {
            state: state.clone(),
            is_blind: self.is_new_process && !has_retained,
            is_change: changed.iter().any(|change| unexplained.contains_key(change.key)),
            unexplained,
            is_reverted: changed.iter().any(is_reverted),
            is_switch_reverted: changed
                .iter()
                .any(|change| is_reverted(change) && is_switch(change)),
        }
    }
}

impl Received {
    fn contains(&self, change: &Change<'_>) -> bool {
        self.state.get(change.key) == Some(change.value)
    }

    fn shares_keys(&self, state: &State) -> bool {
        self.state.keys().any(|key| state.contains_key(key))
    }
}

impl Suspect {
    /// Whether this message shows that the client restores these values, and that it has replaced
    /// them.
    fn is_proven_by(&self, received: &Received) -> bool {
        let differs =
            received.is_retained && changes(&received.state, &self.unexplained).next().is_some();
        // A wildcard is weaker evidence, so only the strongest sign counts then.
        let is_default = if received.has_exact_filter {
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
            "published its defaults on {topic} before it had restored its state, and so replaced \
             the retained state"
        )
    });
}

/// The values of `new` that differ from known ones in `old`.
fn changes<'a>(old: &'a State, new: &'a State) -> impl Iterator<Item = Change<'a>> {
    new.iter()
        .filter(|(key, value)| old.get(*key).is_some_and(|old| !old.is_null() && old != *value))
        .map(|(key, value)| Change { key, value })
}

/// Reads the values in a payload. Returns `None` if it is not a state. Times are left out, because
/// they differ in each message.
fn parse_state(topic: &Topic, payload: &[u8]) -> Option<State> {
    let text = std::str::from_utf8(payload).ok()?;
    if !(1..MAX_PAYLOAD).contains(&text.len()) || is_presence(text) {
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
