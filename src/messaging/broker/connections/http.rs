//! The conventions between the broker and its HTTP listener. `net::http` turns each HTTP request
//! into a short-lived MQTT client, which a user property marks. Such a client can publish to the
//! remote broker of one bridge, whatever the bridge's `topic` lines say.
//!
//! ```text
//! client ---PUBLISH $bridge/cloud/a---> broker ---PUBLISH a---> remote broker of the bridge `cloud`
//!        <---PUBACK-------------------- broker <---PUBACK------ remote broker
//! ```

use std::time::Duration;

use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{BridgeRule, ClientId, Direction, Message, Packet, Property, QoS, Reason, Topic};

/// The user property in the CONNECT of a client that stands for an HTTP request. It can publish to
/// bridges. When a message of QoS 0 is refused, it is disconnected, because it must know.
pub const PROPERTY: Property = Property::UserProperty("twinboard-http", "true");

/// The user property of a message whose request names the broker `internal`. No bridge sends it out.
/// It is stored with the message, so that also holds for a retained one after a restart.
pub const INTERNAL: Property = Property::UserProperty("twinboard-internal", "true");

/// The user property in the CONNACK of a client that checks the health of the broker. Each line of its text names one
/// problem.
pub const HEALTH: &str = "twinboard-health";

/// The client ids of the clients of HTTP requests begin with this.
pub(super) const CLIENT_PREFIX: &str = "http-";

/// How long an HTTP request waits for the broker's answer.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// The topic that leads to a topic at the remote broker of a bridge.
pub fn bridge_topic(bridge: &str, topic: &str) -> String {
    format!("$bridge/{bridge}/{topic}")
}

/// The user name and the password in an API key. A key without a colon is a user with an empty password.
pub fn login_of_key(key: &str) -> (&str, &str) {
    key.split_once(':').unwrap_or((key, ""))
}

/// The HTTP status for the reason code with which the broker has answered the message of a request.
pub fn status(reason: Reason, is_for_bridge: bool) -> u16 {
    match reason {
        Reason::NoMatchingSubscribers if is_for_bridge => 404,
        Reason::NotAuthorized => 403,
        Reason::PacketTooLarge => 413,
        Reason::QosNotSupported | Reason::RetainNotSupported => 400,
        reason if reason.is_error() => 503,
        _ => 200,
    }
}

/// Whether this is the client of one HTTP request.
pub fn is_client(client: &ClientId) -> bool {
    client.as_str().starts_with(CLIENT_PREFIX)
}

/// Whether a topic leads to a bridge.
pub fn is_for_bridge(topic: &Topic) -> bool {
    topic.is_dollar() && topic.levels().next() == Some("$bridge")
}

/// The rule for messages that name this bridge; none if no topic can have its name.
pub fn bridge_rule(bridge: &str) -> Option<BridgeRule> {
    BridgeRule::new("#", Direction::Out, QoS::ExactlyOnce, &bridge_topic(bridge, ""), "").ok()
}

/// Whether this is the CONNECT of a client that stands for an HTTP request.
pub fn is_for_http(connect: &Connect) -> bool {
    connect.level == ProtocolLevel::V5
        && connect.properties.iter().any(|property| property == PROPERTY)
}

/// Removes the mark of an HTTP request from a CONNECT.
#[cfg(feature = "live")]
pub(crate) fn remove_mark(connect: &mut Connect) {
    if is_for_http(connect) {
        let others: Vec<_> = connect.properties.iter().filter(|it| *it != PROPERTY).collect();
        connect.properties = crate::mqtt::Properties::of(&others);
    }
}

/// Whether a message has the mark [`INTERNAL`].
pub(crate) fn is_internal(message: &Message) -> bool {
    message.properties.iter().any(|property| property == INTERNAL)
}

/// Whether the packet says that this broker is now responsible for a message.
pub(super) fn accepts_message(packet: &Packet) -> bool {
    matches!(packet, Packet::PubAck(ack) | Packet::PubRec(ack) if !ack.reason.is_error())
}
