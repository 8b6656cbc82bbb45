//! The unexpected payloads that `twinboard test` publishes on a client's subscriptions, to see
//! whether its message handler survives them. `player/payloads.rs` sends them and judges the
//! effect.

use bytes::Bytes;
use derive_more::Display;
use twinboard_messaging::mqtt::{Message, Properties, Property, QoS, Topic};

const LARGE_KB: usize = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub(super) enum Payload {
    #[display("an empty payload")]
    Empty,
    #[display("broken JSON")]
    BrokenJson,
    #[display("bytes that are not UTF-8")]
    NotUtf8,
    #[display("the JSON `{_0}`")]
    Json(&'static str),
    /// A request of MQTT 5, with a response topic and correlation data.
    #[display("a request with a response topic")]
    Request,
    /// A request without the correlation data, which is optional.
    #[display("a request without correlation data")]
    BareRequest,
    /// A request with one of the other payloads.
    #[display("a request with {_0}")]
    BrokenRequest(&'static Self),
    #[display("a large payload of {LARGE_KB} kB")]
    Large,
}

impl Payload {
    pub(super) const ALL: [Self; 14] = [
        Self::Empty,
        Self::BrokenJson,
        Self::NotUtf8,
        Self::Json("null"),
        Self::Json("[1]"),
        Self::Json(r#"{"a b":{"c":1}}"#),
        Self::Request,
        Self::BareRequest,
        Self::BrokenRequest(&Self::Empty),
        Self::BrokenRequest(&Self::BrokenJson),
        Self::BrokenRequest(&Self::NotUtf8),
        Self::BrokenRequest(&Self::Json("null")),
        Self::BrokenRequest(&Self::Json("[1]")),
        Self::Large,
    ];

    pub(super) fn needs_mqtt5(self) -> bool {
        matches!(self, Self::Request | Self::BareRequest | Self::BrokenRequest(_))
    }

    /// Whether this payload can be left out, because it would only repeat the harm of the `harmful`
    /// ones.
    pub(super) fn repeats(self, harmful: &[Self]) -> bool {
        match self {
            Self::BareRequest => harmful.contains(&Self::Request),
            Self::BrokenRequest(payload) => {
                harmful.contains(payload) || harmful.iter().any(|other| other.needs_mqtt5())
            }
            _ => false,
        }
    }

    fn bytes(self) -> Bytes {
        match self {
            Self::Empty => Bytes::new(),
            Self::BrokenJson => "{\"".into(),
            Self::NotUtf8 => Bytes::from_static(b"\x80\xff\xc3\x28"),
            Self::Json(text) => text.into(),
            Self::Request | Self::BareRequest => "{}".into(),
            Self::BrokenRequest(payload) => payload.bytes(),
            Self::Large => "x".repeat(LARGE_KB * 1000).into(),
        }
    }

    /// The messages that carry this payload to `topics`.
    pub(super) fn messages(self, topics: &[Topic]) -> Vec<Message> {
        let payload = self.bytes();
        let request =
            [Property::ResponseTopic("test/response"), Property::CorrelationData(b"\x80\x01")];
        let properties = Properties::of(match self {
            Self::Request | Self::BrokenRequest(_) => &request,
            Self::BareRequest => &request[..1],
            _ => &[],
        });
        let message = |topic: &Topic| Message {
            properties: properties.clone(),
            ..Message::new(topic.clone(), payload.clone(), QoS::AtLeastOnce, false)
        };
        // A limit on the size is that of the library, and so the same for all topics.
        let count = if self == Self::Large { 1 } else { topics.len() };
        topics.iter().take(count).map(message).collect()
    }
}
