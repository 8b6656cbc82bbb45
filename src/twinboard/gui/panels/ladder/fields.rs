//! Lists the fields of the packet that is selected in the *Packets* tab, each with a sentence that
//! explains it to a learner. This file draws nothing.

use twinboard_execution::trace::{PacketEvent, answers_text};
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel, Publish, Subscribe};
use twinboard_messaging::mqtt::{Packet, Property, QoS, Reason, Topic};
use twinboard_messaging::program::fence::is_fence;

use super::payload;

/// The name, the value, and what that means.
pub(crate) type Field = (&'static str, String, &'static str);

const ID: &str = "Matches a packet with its acknowledgements. It belongs to the session, \
                  also after a reconnection.";

/// All fields of a packet; none if it cannot be decoded.
pub(crate) fn of(event: &PacketEvent) -> Vec<Field> {
    let Some(packet) = event.packet() else { return Vec::new() };
    let mut fields = vec![("Type", packet.name().to_owned(), purpose(packet))];
    let properties = match packet {
        Packet::Connect(connect) => {
            fields.extend(of_connect(connect));
            &connect.properties
        }
        Packet::ConnAck(answer) => {
            let meanings = [
                "The session is new.",
                "The broker has kept the subscriptions and the queued messages.",
            ];
            let (name, value, meaning) = reason(answer.reason);
            fields.extend([
                flag("Session present", answer.session_present, meanings),
                (name, event.refusal_text().unwrap_or(value), meaning),
            ]);
            &answer.properties
        }
        Packet::Publish(publish) => {
            // The packet may have only an alias for its topic.
            fields.extend(of_publish(publish, event.topic().unwrap_or(&publish.topic)));
            &publish.properties
        }
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            fields.push(("Packet id", ack.id.to_string(), ID));
            if ack.reason != Reason::Success {
                fields.push(reason(ack.reason));
            }
            &ack.properties
        }
        Packet::Subscribe(subscribe) => {
            fields.extend(of_subscribe(subscribe));
            &subscribe.properties
        }
        Packet::Unsubscribe(unsubscribe) => {
            fields.push(("Packet id", unsubscribe.id.to_string(), ID));
            fields.extend(
                unsubscribe
                    .filters
                    .iter()
                    .map(|filter| ("Filter", filter.to_string(), "The subscription that ends.")),
            );
            &unsubscribe.properties
        }
        Packet::SubAck(answers) | Packet::UnsubAck(answers) => {
            fields.push(("Packet id", answers.id.to_string(), ID));
            if !answers.reasons.is_empty() {
                fields.push((
                    "Reason",
                    answers_text(answers),
                    "The broker answers in the order of the filters.",
                ));
            }
            &answers.properties
        }
        Packet::Disconnect(notice) | Packet::Auth(notice) => {
            if notice.reason != Reason::Success {
                fields.push(reason(notice.reason));
            }
            &notice.properties
        }
        Packet::PingReq | Packet::PingResp => return fields,
    };
    fields.extend(properties.iter().map(property));
    fields
}

fn purpose(packet: &Packet) -> &'static str {
    match packet {
        Packet::Connect(_) => "A client or a bridge asks the broker for a session.",
        Packet::ConnAck(_) => "The broker accepts or refuses the connection.",
        Packet::Publish(_) => "Carries a message.",
        Packet::PubAck(_) => "Ends QoS 1: the receiver has the message.",
        Packet::PubRec(_) => {
            "QoS 2, step 2 of 4: the receiver has the message, and ignores copies with this id."
        }
        Packet::PubRel(_) => "QoS 2, step 3 of 4: the sender will not send the message again.",
        Packet::PubComp(_) => "QoS 2, step 4 of 4: the packet id is free again.",
        Packet::Subscribe(_) => {
            "Asks for the messages of some topics, and for their retained ones."
        }
        Packet::SubAck(_) => "The broker grants or refuses each subscription.",
        Packet::Unsubscribe(_) => "Ends subscriptions.",
        Packet::UnsubAck(_) => "The broker answers UNSUBSCRIBE.",
        Packet::PingReq => "The client shows that it is alive.",
        Packet::PingResp => "The broker shows that it is alive.",
        Packet::Disconnect(_) => "Ends the connection on purpose.",
        Packet::Auth(_) => "One step of a login that needs several.",
    }
}

/// The field for a flag. `meanings` explain the values 0 and 1.
fn flag(name: &'static str, is_set: bool, meanings: [&'static str; 2]) -> Field {
    (name, u8::from(is_set).to_string(), meanings[usize::from(is_set)])
}

fn reason(code: Reason) -> Field {
    ("Reason", code.to_string(), if code.is_error() { "Why it failed." } else { "No error." })
}

fn of_connect(connect: &Connect) -> Vec<Field> {
    let clean = if connect.level == ProtocolLevel::V5 { "Clean start" } else { "Clean session" };
    let mut fields = vec![
        ("Version", connect.level.as_str().to_owned(), "The version of MQTT."),
        (
            "Client id",
            connect.client_id.to_string(),
            "The broker finds the client's session by this id.",
        ),
        flag(
            clean,
            connect.clean_start,
            ["An earlier session is resumed.", "An earlier session is discarded."],
        ),
        (
            "Keep-alive",
            format!("{} s", connect.keep_alive_s),
            "If the client sends nothing for 1.5 times this long, the broker disconnects it. 0 means never.",
        ),
    ];
    if connect.bridge {
        let meaning = "The client is a bridge: it does not get its own messages back, and messages \
                       keep their retain flag.";
        fields.push(("Bridge", "1".to_owned(), meaning));
    }
    if let Some(will) = &connect.will {
        let text = format!("{} {}", will.message.topic, payload(&will.message.payload));
        let meaning = "The broker publishes it if the connection ends without DISCONNECT.";
        fields.push(("Will", text, meaning));
    }
    if let Some(name) = &connect.username {
        fields.push(("User name", name.clone(), "For the password file and the ACL."));
    }
    if connect.password.is_some() {
        fields.push(("Password", "(hidden)".to_owned(), "Without TLS it is sent as plain text."));
    }
    fields
}

fn of_subscribe(subscribe: &Subscribe) -> Vec<Field> {
    let mut fields = vec![("Packet id", subscribe.id.to_string(), ID)];
    for (filter, options) in &subscribe.filters {
        if is_fence(filter.as_str()) {
            continue;
        }
        let meaning = "The topic filters and their maximum QoS. + matches one level, and # all \
                       remaining levels.";
        fields.push(("Filter", format!("{filter}, {}", options.qos), meaning));
        if options.no_local {
            fields.push(("No local", "1".to_owned(), "The client does not get its own messages."));
        }
        if options.retain_as_published {
            let meaning = "Live messages keep their retain flag.";
            fields.push(("Retain as published", "1".to_owned(), meaning));
        }
        let handling = options.retain_handling as u8;
        if handling > 0 {
            let meaning = "With 1, retained messages are sent only if the subscription is new. \
                           With 2, they are never sent.";
            fields.push(("Retain handling", handling.to_string(), meaning));
        }
    }
    fields
}

fn of_publish(publish: &Publish, topic: &Topic) -> Vec<Field> {
    let qos = match publish.qos {
        QoS::AtMostOnce => "At most once: there is no acknowledgement.",
        QoS::AtLeastOnce => "At least once: PUBACK follows.",
        QoS::ExactlyOnce => "Exactly once: PUBREC, PUBREL and PUBCOMP follow.",
    };
    let retained =
        "To a broker: keep it for later subscribers. To a subscriber: this is a retained message.";
    let mut fields = vec![
        (
            "Topic",
            topic.to_string(),
            "The broker compares it with the filters of all subscriptions.",
        ),
        ("QoS", publish.qos.level().to_string(), qos),
        flag(
            "Retain",
            publish.retain,
            ["The message is not retained: only present subscribers receive it.", retained],
        ),
        flag(
            "DUP",
            publish.dup,
            ["Not marked as a repetition.", "Sent again, because it was not acknowledged."],
        ),
    ];
    if let Some(id) = publish.packet_id {
        fields.push(("Packet id", id.to_string(), ID));
    }
    let deletes = publish.retain && publish.payload.is_empty();
    let meaning = if deletes {
        "Empty: it deletes the retained message."
    } else {
        "The content of the message. Brokers pass \
             it on unchanged."
    };
    fields.push(("Payload", payload(&publish.payload), meaning));
    fields
}

fn property(property: Property<'_>) -> Field {
    use Property as P;
    let field = |name, value: &dyn ToString, meaning| (name, value.to_string(), meaning);
    let offered = "Whether the broker offers this.";
    match property {
        P::PayloadFormatIndicator(value) => field(
            "Payload format",
            &value,
            "1 means that the payload is UTF-8 \
             text, and 0 that it is any bytes.",
        ),
        P::MessageExpiryInterval(value) => field(
            "Message expiry",
            &value,
            "How many seconds the message may stay queued before it is dropped.",
        ),
        P::ContentType(value) => field("Content type", &value, "The format of the payload."),
        P::ResponseTopic(value) => {
            field("Response topic", &value, "The topic on which the receiver should answer.")
        }
        P::CorrelationData(value) => field(
            "Correlation",
            &payload(value),
            "The answer carries this data, so that it can be matched with the \
                 request.",
        ),
        P::SubscriptionIdentifier(value) => {
            field("Subscription id", &value, "Names a subscription.")
        }
        P::SessionExpiryInterval(value) => field(
            "Session expiry",
            &value,
            "How many seconds the broker keeps the session after the connection ends.",
        ),
        P::AssignedClientIdentifier(value) => field(
            "Client id",
            &value,
            "The client sent no id, so the broker \
             chose this one.",
        ),
        P::ServerKeepAlive(value) => {
            field("Keep-alive", &value, "The client must use this keep-alive instead of its own.")
        }
        P::AuthenticationMethod(value) => field("Login method", &value, "The kind of login."),
        P::AuthenticationData(_) => field("Login data", &"(hidden)", "For the login method."),
        P::RequestProblemInformation(value) => {
            field("Problem information", &value, "1: reason strings are wanted.")
        }
        P::WillDelayInterval(value) => {
            field("Will delay", &value, "Seconds until the will is published.")
        }
        P::RequestResponseInformation(value) => {
            field("Response information", &value, "1: the client asks for this information.")
        }
        P::ResponseInformation(value) => {
            field("Response information", &value, "A base for response topics.")
        }
        P::ServerReference(value) => field("Server reference", &value, "Another broker to use."),
        P::ReasonString(value) => field("Reason string", &value, "The reason, for people."),
        P::ReceiveMaximum(value) => field(
            "Receive maximum",
            &value,
            "At most this many unacknowledged messages may be sent to the sender \
                 of this packet.",
        ),
        P::TopicAliasMaximum(value) => {
            field("Topic alias maximum", &value, "The highest alias that it accepts.")
        }
        P::TopicAlias(value) => {
            field("Topic alias", &value, "A number that replaces the topic on this connection.")
        }
        P::MaximumQos(value) => {
            field("Maximum QoS", &value, "The highest that the broker accepts.")
        }
        P::RetainAvailable(value) => field("Retain available", &value, offered),
        P::MaximumPacketSize(value) => field("Maximum packet size", &value, "In bytes."),
        P::WildcardSubscriptionAvailable(value) => field("Wildcards", &value, offered),
        P::SubscriptionIdentifierAvailable(value) => field("Subscription ids", &value, offered),
        P::SharedSubscriptionAvailable(value) => field("Shared subscriptions", &value, offered),
        P::UserProperty(name, value) => ("User property", format!("{name}: {value}"), "Free text."),
    }
}
