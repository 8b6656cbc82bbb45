//! Makes the form of an entry that goes into a trace file or a capture. An entry has no passwords
//! even in memory (`secrets.rs`). But the verdict and the windows need its user names and client
//! ids, so those get their [placeholders](Secrets) only here.
//!
//! A name gets the same placeholder in each entry, so the ledger can still judge a saved trace.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::BytesMut;
use serde_json::Value;
use twinboard_configuration::conf::secrets::Secrets;
use twinboard_messaging::mqtt::packet::Connect;
use twinboard_messaging::mqtt::{ClientId, Filter, Packet, Properties, Property, Topic, codec};

use super::{Connection, Endpoint, Entry, Event, PacketEvent};

/// The keys of an event's JSON below which all texts are topics.
const TOPIC_KEYS: [&str; 6] = ["topic", "topics", "filter", "filters", "rule", "rules"];
/// The topics whose payloads name clients: those of a standby's link, of a cluster, and of a broker's log.
const BROKERS_OWN_TOPICS: [&str; 3] = ["$standby", "$cluster/", "$SYS/broker/log"];
/// The key of the users in an ACL.
const USERS_KEY: &str = "users";
/// Begins the names of the user properties that Twinboard's own clients send in CONNECT.
const OWN_PROPERTIES: &str = "twinboard-";

impl Entry {
    /// This entry without secrets. `secrets` learns the user names from the entries, so it must get
    /// them in their order.
    pub fn without_secrets(&self, secrets: &mut Secrets) -> Cow<'_, Self> {
        let event = match &self.event {
            Event::Packet(packet) => changed_packet(packet, secrets).map(Event::Packet),
            event => changed_event(event, secrets),
        };
        match event {
            Some(event) => Cow::Owned(Self { number: self.number, at: self.at, event }),
            None => Cow::Borrowed(self),
        }
    }
}

/// Searches each field of an event, so that a new field cannot be forgotten. Returns `None` if the
/// event has no secret.
fn changed_event(event: &Event, secrets: &mut Secrets) -> Option<Event> {
    let has_users = matches!(event, Event::AccessLists(_)) || event.is_fact();
    if !has_users && !secrets.may_recur() {
        return None;
    }
    let changed = match event.fact() {
        Some(fact) => changed_fields(fact, secrets).map(|fact| fact.map(Event::from)),
        None => changed_fields(event, secrets),
    };
    // A secret that equals the name of a field has made the event unreadable.
    let left_out = |_| Some(Event::Note("an event with a secret is left out".to_owned()));
    changed.unwrap_or_else(left_out)
}

fn changed_fields<T: serde::Serialize + serde::de::DeserializeOwned>(
    fields: &T,
    secrets: &mut Secrets,
) -> serde_json::Result<Option<T>> {
    let old = serde_json::to_value(fields)?;
    let new = public_value("", &old, secrets);
    if new == old { Ok(None) } else { serde_json::from_value(new).map(Some) }
}

/// `key` is the one below which the value stands.
fn public_value(key: &str, value: &Value, secrets: &mut Secrets) -> Value {
    let is_topic = TOPIC_KEYS.contains(&key);
    match value {
        Value::String(topic) if is_topic => secrets.hide_in_topic(topic).into(),
        Value::String(text) => secrets.hide_in(text).into(),
        Value::Array(items) => items.iter().map(|item| public_value(key, item, secrets)).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| {
                if is_topic {
                    return (name.clone(), public_value(key, value, secrets));
                }
                let new_name =
                    if key == USERS_KEY { secrets.user(name) } else { secrets.hide_in(name) };
                (new_name, public_value(name, value, secrets))
            });
            Value::Object(fields.collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

/// Returns `None` if neither the packet nor its connection has a secret.
fn changed_packet(old: &PacketEvent, secrets: &mut Secrets) -> Option<PacketEvent> {
    if !secrets.may_recur() && !matches!(old.packet(), Some(Packet::Connect(_))) {
        return None;
    }
    let mut new = old.clone();
    if let Ok(packet) = &mut new.decoded.packet {
        hide_in_packet(packet, secrets);
        if Some(&*packet) != old.packet() {
            let mut bytes = BytesMut::new();
            codec::write(packet, new.level, &mut bytes);
            new.bytes = bytes.freeze();
        }
    }
    if let Some(topic) = &mut new.decoded.topic {
        hide_in_topic(topic, secrets);
    }
    new.connection = Arc::new(public_connection(&old.connection, secrets));
    if new == *old { None } else { Some(new) }
}

fn hide_in_packet(packet: &mut Packet, secrets: &mut Secrets) {
    match packet {
        Packet::Connect(connect) => hide_in_connect(connect, secrets),
        Packet::ConnAck(answer) => {
            replace_texts(&mut answer.properties, |_, text| secrets.hide_in(text));
        }
        Packet::Disconnect(notice) => {
            replace_texts(&mut notice.properties, |_, text| secrets.hide_in(text));
        }
        Packet::Auth(notice) => replace_texts(&mut notice.properties, |_, _| "***".to_owned()),
        Packet::Publish(publish) => {
            if BROKERS_OWN_TOPICS.iter().any(|start| publish.topic.as_str().starts_with(start)) {
                let mut payload = publish.payload.to_vec();
                secrets.overwrite_in(&mut payload);
                publish.payload = payload.into();
            }
            hide_in_topic(&mut publish.topic, secrets);
        }
        Packet::Subscribe(subscribe) => {
            subscribe.filters.iter_mut().for_each(|(filter, _)| hide_in_filter(filter, secrets));
        }
        Packet::Unsubscribe(unsubscribe) => {
            unsubscribe.filters.iter_mut().for_each(|filter| hide_in_filter(filter, secrets));
        }
        Packet::PubAck(_)
        | Packet::PubRec(_)
        | Packet::PubRel(_)
        | Packet::PubComp(_)
        | Packet::SubAck(_)
        | Packet::UnsubAck(_)
        | Packet::PingReq
        | Packet::PingResp => {}
    }
}

fn hide_in_connect(connect: &mut Connect, secrets: &mut Secrets) {
    // All fields are named, so that a new one needs a decision here.
    let Connect {
        username,
        client_id,
        will,
        properties,
        password: _,
        level: _,
        bridge: _,
        clean_start: _,
        keep_alive_s: _,
    } = connect;
    if let Some(name) = username {
        *name = secrets.user(name);
    }
    *client_id = ClientId::new(&secrets.hide_in(client_id.as_str()));
    if let Some(will) = will {
        hide_in_topic(&mut will.message.topic, secrets);
    }
    // Some services take their token from a user property.
    replace_texts(properties, |name, text| {
        if name.starts_with(OWN_PROPERTIES) { secrets.hide_in(text) } else { "***".to_owned() }
    });
}

/// Replaces the free texts among MQTT 5 properties. `new` also gets the name of a user property.
fn replace_texts(properties: &mut Properties, mut new: impl FnMut(&str, &str) -> String) {
    let texts = properties.iter().map(|property| match property {
        Property::UserProperty(name, text) => new(name, text),
        Property::AssignedClientIdentifier(text) | Property::ReasonString(text) => new("", text),
        _ => String::new(),
    });
    let texts: Vec<_> = texts.collect();
    let replaced = properties.iter().zip(&texts).map(|(property, text)| match property {
        Property::UserProperty(name, _) => Property::UserProperty(name, text),
        Property::AssignedClientIdentifier(_) => Property::AssignedClientIdentifier(text),
        Property::ReasonString(_) => Property::ReasonString(text),
        other => other,
    });
    *properties = Properties::of(&replaced.collect::<Vec<_>>());
}

fn public_connection(connection: &Connection, secrets: &mut Secrets) -> Connection {
    let mut connection = connection.clone();
    for end in [&mut connection.dialer, &mut connection.target] {
        match end {
            Endpoint::Client(id) => *id = ClientId::new(&secrets.hide_in(id.as_str())),
            Endpoint::Outside(name) => *name = secrets.hide_in(name),
            Endpoint::Board(_) | Endpoint::Program(_) | Endpoint::Balancer(_) => {}
        }
    }
    if let Some(id) = &mut connection.client {
        *id = ClientId::new(&secrets.hide_in(id.as_str()));
    }
    connection
}

/// Only the empty topic of a PUBLISH with an alias cannot be parsed, and that stays.
fn hide_in_topic(topic: &mut Topic, secrets: &mut Secrets) {
    if let Ok(public) = Topic::parse(&secrets.hide_in_topic(topic.as_str())) {
        *topic = public;
    }
}

fn hide_in_filter(filter: &mut Filter, secrets: &mut Secrets) {
    if let Ok(public) = Filter::parse(&secrets.hide_in_topic(filter.as_str())) {
        *filter = public;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use twinboard_configuration::system::{CableName, HostName};
    use twinboard_messaging::cable::Direction;
    use twinboard_messaging::mqtt::packet::{ProtocolLevel, Publish};
    use twinboard_messaging::mqtt::{Message, QoS};

    use super::*;
    use crate::trace::fact::Fact;
    use crate::trace::{CableEnds, TraceBuilder};

    #[test]
    fn the_token_of_an_unknown_client_is_in_no_later_entry() {
        const TOKEN: &str = "DeviceToken1111";
        let connect = Connect {
            client_id: ClientId::new(&format!("dev/{TOKEN}")),
            username: Some(TOKEN.to_owned()),
            properties: Properties::of(&[Property::UserProperty("jwt", "other")]),
            ..Connect::unknown(ProtocolLevel::V5)
        };
        let client = connect.client_id.clone();
        let mut bytes = BytesMut::new();
        codec::write(&Packet::Connect(Box::new(connect)), ProtocolLevel::V5, &mut bytes);
        for topic in ["$standby", "$cluster/connected", "$SYS/broker/log/N"] {
            let topic = Topic::parse(topic).expect("a topic");
            let message = Message::new(topic, format!("\0{client}\0"), QoS::AtMostOnce, false);
            let publish = Packet::Publish(Publish::of(&message, None));
            codec::write(&publish, ProtocolLevel::V5, &mut bytes);
        }
        let board = HostName::new("board");
        let target = Endpoint::Board(board.clone());
        let mut builder = TraceBuilder::default();
        let ends = CableEnds::new(CableName::new("cable"), None, target);
        builder.connection_opened(1, &ends, "peer".to_owned());
        let mut events =
            builder.bytes_forwarded(1, Direction::Out, Duration::ZERO, &bytes.freeze());
        events.extend(builder.connection_closed(1, format!("{TOKEN} has left")));
        events.push(Event::EngineDrops { board: board.clone(), client: client.clone() });
        events.push(Event::EngineSays { board, line: format!("Client {client} is gone") });
        let payload =
            twinboard_messaging::broker::inventory::PayloadDigest::of(&bytes::Bytes::new());
        events.push(Fact::Forwarded { client: Some(client), payload }.into());

        let mut secrets = Secrets::default();
        for event in events {
            let entry = Entry { number: 1, at: Duration::ZERO, event };
            let json = serde_json::to_string(&entry.without_secrets(&mut secrets)).expect("JSON");
            assert!(json.contains("dev/redacted-1"), "{json}");
            for secret in [TOKEN, &hex::encode(TOKEN.as_bytes()), &hex::encode(b"other")] {
                assert!(!json.contains(secret), "{json}");
            }
        }
    }
}
