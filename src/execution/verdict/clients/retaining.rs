//! Finds two problems with the retained messages that a user's client receives:
//!
//! - The client subscribes, but some of the messages that the broker should retain never come.
//! - A command such as `reboot` is retained, so the client receives it again at each reconnection.
//!
//! [`RetainedTable`] follows what the brokers retain. Each client has a [`Retaining`], which
//! compares that with what arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;
use twinboard_configuration::conf::rumqttd;
use twinboard_messaging::mqtt::packet::{Publish, RetainHandling, SubscribeOptions};
use twinboard_messaging::mqtt::{Filter, Topic};
use twinboard_messaging::program::state::group_digits;
use twinboard_messaging::text::counted;

use super::presence::is_presence;
use super::{Accepted, Client};
use crate::trace::{Endpoint, Entry, Event, payload_preview};
use crate::verdict::LOST_AFTER;
use crate::verdict::causes::{Cause, Causes, RumqttdLimit};
use crate::verdict::tracker::SessionKey;

/// At most this many retained messages are followed at one broker.
const MAX_RETAINED: usize = 100_000;
/// A longer payload is neither a state nor a command, and is not kept; in bytes.
pub(super) const MAX_PAYLOAD: usize = 4_096;
/// At most this many commands are remembered for one client.
const MAX_COMMANDS: usize = 100;
/// Packets do not say what is a command. These words say it, as a level of a topic or as a key in
/// JSON.
const COMMAND_LEVELS: [&str; 13] = [
    "set", "cmd", "cmnd", "command", "commands", "control", "ctrl", "action", "rpc", "toggle",
    "reboot", "restart", "reset",
];
/// These words mark a command when they are the payload.
const COMMAND_PAYLOADS: [&str; 5] = ["toggle", "reboot", "restart", "reset", "shutdown"];

/// The messages that a broker retains, by their topics.
pub(super) type Retained = BTreeMap<Topic, RetainedMessage>;

#[derive(Debug, Clone)]
pub(super) struct RetainedMessage {
    pub payload: Bytes,
    pub since: Duration,
    /// Since when the topic has had this payload, which may have been published again since.
    pub unchanged_since: Duration,
    /// Whether the broker has restarted without persistence since then, so that it has lost the
    /// message.
    is_lost: bool,
    receipt: Receipt,
}

/// Whether the broker has read a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Receipt {
    Certain,
    /// It came over this connection, and has no acknowledgement.
    Open(u64),
    /// That connection has broken off right after it.
    Doubtful,
}

/// What each broker is known to retain.
#[derive(Debug, Clone, Default)]
pub(super) struct RetainedTable(BTreeMap<Endpoint, Retained>);

impl RetainedTable {
    pub(super) fn of(&self, broker: &Endpoint) -> Option<&Retained> {
        self.0.get(broker)
    }

    pub(super) fn get(&self, broker: &Endpoint, topic: &Topic) -> Option<&RetainedMessage> {
        self.of(broker)?.get(topic).filter(|message| !message.is_lost)
    }

    pub(super) fn insert(&mut self, entry: &Entry, message: &Accepted<'_>) {
        let Accepted { publisher: SessionKey { broker, .. }, topic, publish } = *message;
        let retained = self.0.entry(broker.clone()).or_default();
        let payload = &publish.payload;
        if payload.is_empty() || publish.properties.message_expiry_s().is_some() {
            retained.remove(topic);
        } else if retained.len() < MAX_RETAINED || retained.contains_key(topic) {
            // The payload is a part of a larger buffer, which must not stay in memory.
            let payload = Bytes::copy_from_slice(&payload[..payload.len().min(MAX_PAYLOAD)]);
            let receipt = match &entry.event {
                Event::Packet(event) => Receipt::Open(event.connection.number),
                _ => Receipt::Certain,
            };
            let since = entry.at;
            let equal = retained.get(topic).filter(|old| old.payload == payload);
            let unchanged_since = equal.map_or(since, |old| old.unchanged_since);
            let message =
                RetainedMessage { payload, since, unchanged_since, is_lost: false, receipt };
            retained.insert(topic.clone(), message);
        }
    }

    pub(super) fn confirm(&mut self, broker: &Endpoint, topic: &Topic) {
        if let Some(message) = self.0.get_mut(broker).and_then(|retained| retained.get_mut(topic)) {
            message.receipt = Receipt::Certain;
        }
    }

    /// Doubts what a connection has brought since this time without an acknowledgement, and returns
    /// the topics.
    pub(super) fn doubt(&mut self, connection: u64, since: Duration) -> Vec<Topic> {
        let mut topics = Vec::new();
        for (topic, message) in self.0.values_mut().flatten() {
            if message.receipt == Receipt::Open(connection) && message.since >= since {
                message.receipt = Receipt::Doubtful;
                topics.push(topic.clone());
            }
        }
        topics
    }

    pub(super) fn remove(&mut self, broker: &Endpoint, topic: &Topic) {
        if let Some(retained) = self.0.get_mut(broker) {
            retained.remove(topic);
        }
    }

    /// Records a restart. A broker without persistence has lost its messages. What another one
    /// keeps depends on when it has saved, so the table forgets it.
    pub(super) fn restart(&mut self, broker: &Endpoint, has_persistence: bool) {
        if has_persistence {
            self.0.remove(broker);
        }
        for message in self.0.get_mut(broker).into_iter().flat_map(BTreeMap::values_mut) {
            message.is_lost = true;
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Retaining {
    /// The retained messages that its subscriptions on this connection ask for, and that have not
    /// come.
    awaited: BTreeSet<Topic>,
    /// How many retained messages its subscriptions ask for, including those that have come.
    expected: usize,
    /// The retained messages that it asks for, but that the broker has lost in a restart.
    lost: BTreeSet<Topic>,
    /// When it last subscribed, or got an awaited message.
    last_progress: Duration,
    /// The last command that it has received on each topic.
    commands: BTreeMap<Topic, ReceivedCommand>,
    /// The retained messages that came on this connection. Mosquitto may send them before SUBACK.
    early: BTreeSet<Topic>,
}

#[derive(Debug, Clone)]
struct ReceivedCommand {
    payload: Bytes,
    connection: Option<u64>,
}

impl Retaining {
    /// A new connection. `old` is the client as it was before.
    pub(super) fn connect(&mut self, old: &Client) {
        if old.is_gone_for_good() {
            self.commands.clear();
        }
        self.end();
    }

    /// Nothing is expected any more.
    pub(super) fn end(&mut self) {
        self.awaited.clear();
        self.lost.clear();
        self.early.clear();
        self.expected = 0;
    }

    /// The message on this topic need not come.
    pub(super) fn excuse(&mut self, topic: &Topic) {
        self.awaited.remove(topic);
        self.lost.remove(topic);
    }

    /// Begins to await the retained messages that match the filters which a SUBACK has granted.
    pub(super) fn subscribed(
        &mut self,
        at: Duration,
        granted: &[(Filter, SubscribeOptions)],
        retained: Option<&Retained>,
    ) {
        let asks = |(filter, options): &&(Filter, SubscribeOptions)| {
            filter.group().is_none() && options.retain_handling == RetainHandling::Send
        };
        let filters: Vec<_> = granted.iter().filter(asks).map(|(filter, _)| filter).collect();
        for (topic, message) in retained.into_iter().flatten() {
            if message.receipt == Receipt::Doubtful
                || !filters.iter().any(|filter| filter.matches(topic))
            {
                continue;
            }
            let has_come = self.early.contains(topic);
            if !message.is_lost {
                self.expected += usize::from(has_come || self.awaited.insert(topic.clone()));
            } else if !has_come {
                self.lost.insert(topic.clone());
            }
        }
        self.last_progress = at;
    }

    /// Its broker has accepted a message, which may replace a retained one.
    pub(super) fn message(&mut self, message: &Accepted<'_>) {
        self.excuse(message.topic);
        if message.publish.retain {
            self.commands.remove(message.topic);
        }
    }

    /// Ticks off a message that the client receives, and reports a retained command that it has had
    /// on an earlier connection.
    pub(super) fn receive(
        &mut self,
        client: &Client,
        at: Duration,
        topic: &Topic,
        publish: &Publish,
        causes: &mut Causes,
    ) {
        self.lost.remove(topic);
        if self.awaited.remove(topic) {
            self.last_progress = at;
        } else if self.early.len() < MAX_RETAINED {
            self.early.insert(topic.clone());
        }
        let has_room = self.commands.len() < MAX_COMMANDS || self.commands.contains_key(topic);
        // A later message that is not retained leaves the retained command as it is.
        let is_passing = !publish.retain && self.commands.contains_key(topic);
        if publish.dup || is_passing || !has_room || !is_command(client, topic, &publish.payload) {
            return;
        }
        let new = ReceivedCommand {
            payload: Bytes::copy_from_slice(&publish.payload),
            connection: client.connection,
        };
        let old = self.commands.insert(topic.clone(), new);
        if publish.retain
            && let Some(old) = old
            && old.payload == publish.payload
            && old.connection != client.connection
        {
            client.report(causes, Cause::RetainedCommand, || {
                let payload = payload_preview(&publish.payload);
                format!(
                    "received the command `{payload}` on {topic} again when it reconnected, \
                     because it is retained"
                )
            });
        }
    }

    /// Reports the retained messages that have not come, although there was time for them.
    pub(super) fn add_absences(
        &self,
        client: &Client,
        now: Duration,
        is_at_rumqttd: bool,
        causes: &mut Causes,
    ) {
        if now < self.last_progress + LOST_AFTER {
            return;
        }
        if let Some(first) = self.lost.first() {
            client.report(causes, Cause::NoPersistence, || {
                let count = counted(self.lost.len(), "retained message");
                let broker = &client.session.broker;
                format!(
                    "did not get {count}, such as {first}, because `{broker}` has restarted \
                     without persistence"
                )
            });
        }
        let Some(first) = self.awaited.first() else { return };
        let missing = || {
            let [missing, all] =
                [self.awaited.len(), self.expected].map(|count| group_digits(count as u64));
            format!(
                "did not get {missing} of the {all} retained messages that it subscribed to, such \
                 as {first}"
            )
        };
        if is_at_rumqttd {
            return client.report(causes, Cause::Rumqttd(RumqttdLimit::Retained), || {
                format!(
                    "{}: rumqttd sends at most {} for a filter, {} with QoS 1 or 2 and no journal, and none for \
                     a subscription that the session already has",
                    missing(),
                    rumqttd::MAX_RETAINED,
                    rumqttd::MAX_INFLIGHT
                )
            });
        }
        client.report(causes, Cause::RetainedMissing, missing);
    }
}

/// Whether this client takes a message as a command. One that subscribes to `#` only observes it.
fn is_command(client: &Client, topic: &Topic, payload: &[u8]) -> bool {
    let is_one_of = |words: &[&str], text: &str| {
        words.iter().any(|word| word.eq_ignore_ascii_case(text.trim()))
    };
    let Ok(text) = std::str::from_utf8(payload) else { return false };
    if text.len() > MAX_PAYLOAD || client.matching(topic).all(|(filter, _)| filter.as_str() == "#")
    {
        return false;
    }
    // A status may be among the topics of commands, as `pi/command/status` is.
    let is_will_topic =
        client.connect.will.as_ref().is_some_and(|will| will.message.topic == *topic);
    if is_will_topic || is_presence(text) {
        return false;
    }
    // A setpoint is meant to be applied again. 0 and 1 are usually off and on.
    let is_setpoint = || text.trim().parse::<f64>().is_ok() && !is_one_of(&["0", "1"], text);
    let has_command_payload = || match serde_json::from_str::<BTreeMap<String, Value>>(text) {
        Ok(values) => values.iter().any(|(key, value)| {
            is_one_of(&COMMAND_LEVELS, key)
                && value.as_str().is_some_and(|value| is_one_of(&COMMAND_PAYLOADS, value))
        }),
        Err(_) => is_one_of(&COMMAND_PAYLOADS, text),
    };
    has_command_payload()
        || topic.levels().any(|level| is_one_of(&COMMAND_LEVELS, level)) && !is_setpoint()
}
