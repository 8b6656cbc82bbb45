//! `client`: a plain MQTT client with subscriptions, a last will, and messages that it publishes once or
//! again and again. It shows the last messages that it received.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;

use super::keys::{Keys, parse_qos, parse_seconds};
use super::kind::{Facts, Kind, Start, start};
use super::resubscribe::Resubscribe;
use super::state::ReceivedMessage;
use super::{ConnectOptions, ConnectionState, Input, Output, Program, ProgramState, Token};
use crate::mqtt::heartbeat_topic::is_heartbeat;
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{Filter, Message, QoS, Topic};

/// A plain MQTT client.
pub static CLIENT: Kind = Kind {
    name: "client",
    title: "a client",
    about: "an MQTT client with subscriptions, messages and a will",
    keys: &["topics", "qos", "clean_session", "mqtt", "will", "publish"],
    words: &["received"],
    http: false,
    read,
};

/// With this many unacknowledged publications, the next one is left out.
const MAX_UNACKNOWLEDGED: usize = 1_000;

/// A message that a client publishes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publication {
    /// The message.
    pub message: Message,
    /// The time from one publication to the next; `None` publishes once.
    pub interval: Option<Duration>,
}

/// A message in `scenario.toml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawPublication {
    topic: String,
    #[serde(default)]
    payload: String,
    qos: Option<u64>,
    #[serde(default)]
    retain: bool,
    expiry: Option<u32>,
    every: Option<f64>,
}

/// Reads a client's settings. Returns its description and its constructor, or `None` after a
/// mistake. `keys` records the mistakes, and some `?` come late so that it finds several at once.
fn read(keys: &mut Keys) -> Option<(Facts, Start)> {
    let qos = keys.qos();
    let filters = keys.take::<Vec<String>>("topics").unwrap_or_default();
    let filters = filters.iter().map(|filter| keys.ok_or_mistake("topics", Filter::parse(filter)));
    let filters = filters.collect::<Option<Vec<_>>>();
    let level = keys.level()?;
    let will = keys.take("will").map(|raw| publication(keys, "will", raw, level));
    let publish = keys.take::<Vec<RawPublication>>("publish").unwrap_or_default();
    let publish = publish.into_iter().map(|raw| publication(keys, "publish", raw, level));
    let publications = publish.collect::<Option<Vec<_>>>();
    let qos = qos?;
    let clean_session = keys.flag("clean_session");
    let subscribes: Vec<_> = filters?.into_iter().map(|filter| (filter, qos)).collect();
    let will = match will {
        Some(will) => Some(will?.message),
        None => None,
    };
    let publications = publications?;
    let messages = publications.iter().map(|publication| &publication.message);
    let topics = messages.chain(&will).map(|message| (message.topic.clone(), message.qos));
    let publishes = topics.collect();
    let client = Client::new(subscribes.clone(), publications);
    let session = ConnectOptions { will, level, ..keys.session(clean_session) };
    let facts = Facts { publishes, subscribes, ..Facts::new(session, "client") };
    Some((facts, start(move |_, _| client.clone())))
}

/// Checks a message under the key `will` or `publish`.
fn publication(
    keys: &mut Keys,
    key: &str,
    raw: RawPublication,
    level: ProtocolLevel,
) -> Option<Publication> {
    let topic = keys.ok_or_mistake(key, Topic::parse(&raw.topic));
    let qos = keys.ok_or_mistake(key, parse_qos(raw.qos));
    let interval = match raw.every {
        Some(seconds) => Some(keys.ok_or_mistake(key, parse_seconds("every", seconds))?),
        None => None,
    };
    if interval == Some(Duration::ZERO) {
        let help = "remove `every` to publish once";
        keys.refuse(key, "`every` must be more than 0 seconds", Some(help));
    }
    if raw.expiry.is_some() && level != ProtocolLevel::V5 {
        keys.refuse(key, "MQTT 3.1.1 has no `expiry`", Some("add the key `mqtt = 5`"));
    }
    let message = Message::new(topic?, raw.payload, qos?, raw.retain).with_expiry(raw.expiry);
    Some(Publication { message, interval })
}

/// The program `client`.
#[derive(Debug, Clone, Default)]
pub struct Client {
    subscriptions: Vec<(Filter, QoS)>,
    publications: Vec<Publication>,
    state: ProgramState,
    /// Knows whether a new connection needs a SUBSCRIBE.
    resubscribe: Resubscribe,
    published: u64,
    received: u64,
    /// When each publication is due; `None` if it is done.
    due: Vec<Option<Duration>>,
    /// The publications that are not acknowledged, by their tokens.
    waiting: BTreeMap<Token, Message>,
}

impl Client {
    /// A client that has published and received nothing yet.
    pub fn new(subscriptions: Vec<(Filter, QoS)>, publications: Vec<Publication>) -> Self {
        let due = vec![Some(Duration::ZERO); publications.len()];
        let mut client = Self { subscriptions, publications, due, ..Self::default() };
        client.show();
        client
    }

    fn show(&mut self) {
        self.state.shown.set_traffic(self.published, self.received, self.waiting.len());
    }

    fn connected(&mut self, now: Duration, session_present: bool) -> Vec<Output> {
        self.state.connection = ConnectionState::Online { since: now, session_present };
        let unacknowledged = self.waiting.iter();
        let mut outputs: Vec<_> = unacknowledged
            .map(|(token, message)| Output::Publish(*token, message.clone()))
            .collect();
        outputs.extend(self.publish_due(now));
        outputs
    }

    /// Publishes what is due. While there is no connection, it waits.
    fn publish_due(&mut self, now: Duration) -> Vec<Output> {
        let mut outputs = Vec::new();
        if !self.state.connection.is_online() {
            return outputs;
        }
        for (due, publication) in self.due.iter_mut().zip(&self.publications) {
            if due.is_none_or(|due| due > now) {
                continue;
            }
            *due = publication.interval.map(|interval| now + interval);
            if self.waiting.len() >= MAX_UNACKNOWLEDGED {
                continue;
            }
            self.published += 1;
            let token = Token(self.published);
            outputs.push(Output::Publish(token, publication.message.clone()));
            if publication.message.qos > QoS::AtMostOnce {
                self.waiting.insert(token, publication.message.clone());
            }
        }
        outputs
    }
}

impl Program for Client {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        if self.resubscribe.is_needed_after(&input) && !self.subscriptions.is_empty() {
            outputs.push(Output::Subscribe(self.subscriptions.clone()));
        }
        match input {
            Input::Connected { session_present } => {
                outputs.extend(self.connected(now, session_present));
            }
            Input::Disconnected { reason } => self.state.connection.set_offline(now, reason),
            Input::Subscribed => self.state.shown.subscribed = true,
            // Heartbeats would push all other messages out of its list.
            Input::Message { topic, .. } if is_heartbeat(topic.as_str()) => {}
            Input::Message { topic, payload, retain } => {
                self.state.updated = Some(now);
                self.received += 1;
                let messages = &mut self.state.shown.messages;
                ReceivedMessage::push(messages, now, topic, &payload, retain);
            }
            Input::Acknowledged(token) => drop(self.waiting.remove(&token)),
            Input::Time => outputs = self.publish_due(now),
            Input::PublishNumbers(_) | Input::KeepCounting | Input::Toggle(_) | Input::Set(..) => {}
        }
        self.show();
        outputs
    }

    fn deadline(&self) -> Option<Duration> {
        if !self.state.connection.is_online() {
            return None;
        }
        self.due.iter().flatten().min().copied()
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(topic: &str, qos: QoS) -> Message {
        Message::new(Topic::parse(topic).expect("a topic"), "x".to_owned(), qos, false)
    }

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn client() -> Client {
        Client::new(
            vec![(Filter::parse("a/#").expect("a filter"), QoS::AtLeastOnce)],
            vec![
                Publication { message: message("once", QoS::AtLeastOnce), interval: None },
                Publication { message: message("often", QoS::AtMostOnce), interval: Some(secs(5)) },
            ],
        )
    }

    fn topics(outputs: &[Output]) -> Vec<&str> {
        outputs
            .iter()
            .map(|output| match output {
                Output::Publish(_, message) => message.topic.as_str(),
                Output::Subscribe(_) => "SUBSCRIBE",
            })
            .collect()
    }

    #[test]
    fn messages_are_published_once_or_at_their_interval() {
        let mut client = client();
        assert_eq!(client.deadline(), None, "it has no connection");
        let outputs = client.handle(secs(1), Input::Connected { session_present: false });
        assert_eq!(topics(&outputs), ["SUBSCRIBE", "once", "often"]);
        assert_eq!(client.deadline(), Some(secs(6)));
        assert_eq!(topics(&client.handle(secs(6), Input::Time)), ["often"]);
        client.handle(secs(7), Input::Disconnected { reason: "cut".to_owned() });
        assert!(client.handle(secs(20), Input::Time).is_empty());
        let outputs = client.handle(secs(21), Input::Connected { session_present: false });
        assert_eq!(topics(&outputs), ["SUBSCRIBE", "once", "often"], "once is not acknowledged");
        client.handle(secs(21), Input::Acknowledged(Token(1)));
        client.handle(secs(21), Input::Subscribed);
        let outputs = client.handle(secs(22), Input::Connected { session_present: true });
        assert_eq!(topics(&outputs), ["SUBSCRIBE"], "its first session had no subscription");
        assert_eq!((client.published, client.waiting.len()), (4, 0));
    }

    #[test]
    fn the_last_messages_are_shown() {
        let mut client = client();
        for number in 0..30_u64 {
            let topic = Topic::parse("a/b").expect("a topic");
            let payload = number.to_string().into();
            client.handle(secs(number), Input::Message { topic, payload, retain: false });
        }
        let messages = &client.state().shown.messages;
        assert_eq!((client.received, messages.len(), &*messages[0].payload), (30, 20, "29"));
    }
}
