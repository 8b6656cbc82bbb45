//! The payloads that a client does not expect.

use std::fmt;

use bytes::Bytes;

use crate::mqtt::{Message, Properties, Property, QoS, Topic};

const LARGE_KB: usize = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Payload {
    Empty,
    BrokenJson,
    NotUtf8,
    Json(&'static str),
    /// Only for a client with MQTT 5.
    Request,
    Large,
}

impl Payload {
    pub(super) const ALL: [Self; 8] = [
        Self::Empty,
        Self::BrokenJson,
        Self::NotUtf8,
        Self::Json("null"),
        Self::Json("[1]"),
        Self::Json(r#"{"a b":{"c":1}}"#),
        Self::Request,
        Self::Large,
    ];

    pub(super) fn messages(self, topics: &[Topic]) -> Vec<Message> {
        let payload: Bytes = match self {
            Self::Empty => Bytes::new(),
            Self::BrokenJson => "{\"".into(),
            Self::NotUtf8 => Bytes::from_static(b"\x80\xff\xc3\x28"),
            Self::Json(text) => text.into(),
            Self::Request => "{}".into(),
            Self::Large => "x".repeat(LARGE_KB * 1000).into(),
        };
        let request =
            [Property::ResponseTopic("test/response"), Property::CorrelationData(b"\x80\x01")];
        let properties = Properties::of(if self == Self::Request { &request } else { &[] });
        let message = |topic: &Topic| Message {
            properties: properties.clone(),
            ..Message::new(topic.clone(), payload.clone(), QoS::AtLeastOnce, false)
        };
        // A limit on the size is that of the library, and so the same for all topics.
        topics.iter().take(if self == Self::Large { 1 } else { usize::MAX }).map(message).collect()
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("an empty payload"),
            Self::BrokenJson => f.write_str("broken JSON"),
            Self::NotUtf8 => f.write_str("bytes that are not UTF-8"),
            Self::Json(text) => write!(f, "the JSON `{text}`"),
            Self::Request => f.write_str("a request with a response topic"),
            Self::Large => write!(f, "a large payload of {LARGE_KB} kB"),
        }
    }
}
