//! Where mosquitto differs from this broker. With `like_mosquitto`, the broker does what mosquitto does.
//!
//! Code asks `Limits::has` for one difference. Each has a test in `tests/differences.rs`, which also writes the
//! manual's table. The facts are from mosquitto 2.0.21 and 2.1.2, as Debian builds them.

/// The mosquitto for which a broker with `like_mosquitto` stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MosquittoVersion {
    V2_0,
    #[default]
    V2_1,
}

/// Declares `Difference` from rows of the form
/// `Name in versions => "what mosquitto does", "what Twinboard's broker does";`.
macro_rules! differences {
    ($($name:ident in $versions:pat => $mosquitto:literal, $twinboard:literal;)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Difference {
            $(#[doc = $mosquitto] $name,)*
        }

        impl Difference {
            /// Each with what mosquitto does, and what Twinboard does.
            #[cfg(test)]
            pub(crate) const ALL: &[(Self, &str, &str)] =
                &[$((Self::$name, $mosquitto, $twinboard),)*];

            #[inline]
            pub(crate) fn is_in(self, version: MosquittoVersion) -> bool {
                use MosquittoVersion::{V2_0, V2_1};
                match self {
                    $(Self::$name => matches!(version, $versions),)*
                }
            }
        }
    };
}

differences! {
    RareSaves in V2_0 | V2_1 =>
        "It saves its state only every 30 minutes (`autosave_interval`) and at a clean stop, so a crash loses all \
         later changes. It does not save the will messages of connected clients.",
        "It saves each message before it acknowledges it.";
    ShortQueues in V2_0 | V2_1 =>
        "It drops messages when a queue holds 1,000 messages, even for a bridge or a connected client, and even \
         retained messages for a new subscription.",
        "It slows the publishers down instead, and has [longer queues](#what-is-queued-and-what-is-lost).";
    LateQos2 in V2_0 | V2_1 =>
        "It delivers a QoS 2 message only after the publisher's PUBREL, and \
         [drops further messages](#qos-2-after-a-cut) while 20 handshakes of that publisher are open.",
        "It delivers the message as soon as it has accepted the PUBLISH.";
    MiscountedWindow in V2_0 | V2_1 =>
        "A bridge miscounts its messages in flight, so \
         **[QoS 2 messages are lost after a cut](#qos-2-after-a-cut)**. It also counts each queued QoS 0 message as \
         in flight after it was sent, until the next reconnection. The fix for QoS 2 does not help against that.",
        "It counts the messages in flight correctly.";
    ReceiveMaximum in V2_0 | V2_1 =>
        "If the other end announces a Receive Maximum, mosquitto uses that instead of `max_inflight_messages`. It \
         does not disconnect a client that has too many messages in flight.",
        "It uses the lower of the two limits. It disconnects a client that sends too many with QoS 2, unless that client is a \
         bridge of mosquitto.";
    Qos0Overtakes in V2_0 | V2_1 =>
        "It sends QoS 0 messages to a connected client ahead of the client's queued messages, even with \
         `queue_qos0_messages true`.",
        "With that option, it keeps the order.";
    StrictRotation in V2_0 | V2_1 =>
        "A member of a shared subscription gets its share of the messages even while it is offline, and no other \
         member receives those messages.",
        "It gives the messages to connected members, if there are any.";
    GroupsAreNotSaved in V2_0 | V2_1 =>
        "A persistent session loses its shared subscriptions when the broker restarts, and the client is not told.",
        "It saves shared subscriptions.";
    FirstSubscription in V2_0 | V2_1 =>
        "With `allow_duplicate_messages false`, a message that matches several subscriptions of a client has the \
         QoS of the first one. An MQTT 5 client or bridge still gets a copy for each subscription.",
        "It sends one copy, with the highest QoS.";
    NoWillAtTakeover in V2_0 | V2_1 =>
        "When a new connection takes over a client id, mosquitto discards the will of the old connection, if the \
         session is persistent or the will has a delay.",
        "It publishes the will.";
    WillOutlivesSession in V2_0 | V2_1 =>
        "It waits for the Will Delay Interval even if the session has already ended with the connection.",
        "It publishes the will when the session ends.";
    WillsAtStop in V2_0 | V2_1 =>
        "When it stops, it publishes the wills of all clients at the very end, too late for a QoS 2 handshake with \
         their subscribers.",
        "It publishes each will when it closes that client's connection.";
    ExpiryZero in V2_0 | V2_1 =>
        "A message with a Message Expiry Interval of 0 never expires.",
        "It does not queue such a message.";
    RetainedAgain in V2_0 | V2_1 =>
        "Each time a bridge connects, the two brokers exchange all retained messages again, including those that \
         came from the other side. So an old value can overwrite a newer one.",
        "A bridge exchanges only the retained messages that have changed, and all that a changed rule \
         matches.";
    OldSubscriptions in V2_0 | V2_1 =>
        "After you remove an `in` rule, the bridge still receives its topics for as long as the remote broker keeps \
         the bridge's session. A refused subscription is not repeated before the next connection.",
        "The bridge unsubscribes from these topics. It repeats a refused subscription after its `restart_timeout`.";
    RefusalIsFinal in V2_0 | V2_1 =>
        "An MQTT 5 bridge drops a message that the remote broker refuses for lack of room.",
        "The bridge sends the message again.";
    NextAddress in V2_0 | V2_1 =>
        "A bridge with several addresses tries only one at a time, and waits after each failure. It waits up to 32 \
         s for a CONNACK.",
        "The bridge tries its addresses one after another without a pause, always beginning with the first.";
    HastyReturn in V2_0 | V2_1 =>
        "A bridge that uses its second address tests the first address, and drops its working connection after 6 s \
         unless the test is refused. A machine without power does not refuse, so this repeats (fix: \
         `round_robin true`).",
        "The bridge returns to the first address only when a broker answers there.";
    NeverOnce in V2_0 | V2_1 =>
        "A bridge with `start_type once` never connects.",
        "The bridge connects once.";
    Packets in V2_0 | V2_1 =>
        "Its packets differ in details: they have no reason strings, and some of them have different reason codes \
         and properties. Its bridges send one SUBSCRIBE for each rule. Mosquitto also lacks the additional `$SYS` \
         topics of Twinboard's broker.",
        "Its packets have reason strings, and its bridges subscribe to several patterns at once.";
    NoAliases in V2_0 =>
        "It sends no topic aliases, and its bridges accept none.",
        "It uses up to ten topic aliases.";
}
