//! Tests which sequences of packets break a broker's promise, and which only look so.

use twinboard_messaging::broker::acl::{Acl, Permission, Rule};
use twinboard_messaging::broker::event::{Cause, IncomingPacket};
use twinboard_messaging::broker::{self, Address, BridgeSettings, ConnId, MessageId};
use twinboard_messaging::mqtt::packet::{Notice, Will};
use twinboard_messaging::mqtt::{self, BridgeRule};

use super::*;
use crate::verdict::ledger::WrongDeliveryKind;

fn repeated_publish(number: u16, payload: &str) -> Packet {
    Packet::Publish(Publish { dup: true, ..Publish::of(&message(payload), Some(id(number))) })
}

/// The event with which a native broker reports an incoming message.
fn published(number: u16, client: &str) -> broker::Event {
    let origin = IncomingPacket { conn: ConnId(1), packet_id: Some(id(number)), rule: None };
    broker::Event::Published {
        message: MessageId(number.into()),
        packet: Some(Box::new(origin)),
        client: Some(ClientId::new(client)),
        topic: message("").topic,
        qos: QoS::ExactlyOnce,
        retain: false,
        size_bytes: 2,
    }
}

/// The native broker's event for an outgoing message, with the same packet id.
fn sent(number: u16, client: &ClientId) -> broker::Event {
    broker::Event::Sent {
        message: Some(MessageId(number.into())),
        client: client.clone(),
        conn: ConnId(2),
        packet_id: Some(id(number)),
        topic: message("").topic,
        qos: QoS::ExactlyOnce,
        retain: false,
        dup: false,
        cause: Cause::Live,
    }
}

#[test]
fn a_message_that_does_not_arrive_is_lost() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    trace.publish(publisher, 1, "a");
    assert_eq!(trace.verdict_so_far().counts.under_way, 1, "it may still come");
    trace.deliver(subscriber, 1, "a");
    assert!(trace.verdict().is_kept());
    trace.publish(publisher, 2, "b");
    let verdict = trace.verdict();
    assert_eq!((verdict.counts.lost, verdict.counts.delivered), (1, 1));
    let description = "`one` acknowledged t = b (QoS 2) from `pub`, but `sub` never received it";
    assert_eq!(verdict.breaches[0].description, description);
    assert_eq!(verdict.breaches[0].entries.len(), 4, "the handshake, and nothing of the other one");
}

#[test]
fn a_broker_is_accepting_a_message_until_its_pubcomp_or_the_end_of_the_connection() {
    let mut trace = TestTrace::new();
    let is_accepting = |trace: &TestTrace| trace.ledger.is_accepting_message(&board("one"));
    let publisher = trace.persistent_client("pub");
    trace.client_sends(publisher, &retained("a"));
    trace.broker_sends(publisher, &Packet::PubRec(id(50).into()));
    assert!(is_accepting(&trace));
    trace.client_sends(publisher, &Packet::PubRel(id(50).into()));
    assert!(is_accepting(&trace));
    let mut cut = trace.clone();
    cut.cut(publisher);
    assert!(!is_accepting(&cut));
    trace.broker_sends(publisher, &Packet::PubComp(id(50).into()));
    assert!(!is_accepting(&trace));
}

/// The trace cannot show whether a broker has read a PUBLISH before or after a SUBSCRIBE.
#[test]
fn a_message_from_before_the_suback_does_not_take_the_packet_of_an_equal_one() {
    let live = qos2_publish(50, "ok");
    for first_copy in [None, Some(retained("ok")), Some(live)] {
        let mut trace = TestTrace::new();
        let subscriber = trace.persistent_client("sub");
        let publisher = trace.persistent_client("pub");
        let filters = vec![(Filter::parse("t").expect("a filter"), QoS::ExactlyOnce.into())];
        trace.client_sends(subscriber, &Packet::Subscribe(Subscribe::new(id(1), filters)));
        trace.client_sends(publisher, &retained("ok"));
        trace.finish_publish(publisher, 50);
        let granted = FilterAck::new(id(1), vec![Reason::GrantedQos2]);
        trace.broker_sends(subscriber, &Packet::SubAck(granted));
        if let Some(copy) = &first_copy {
            trace.broker_sends(subscriber, copy);
            trace.finish_delivery(subscriber, 50);
        }
        trace.publish(publisher, 2, "ok");
        assert_eq!(trace.verdict().counts.lost, 1, "the second one is owed: {first_copy:?}");
        trace.deliver(subscriber, 2, "ok");
        assert_eq!(trace.breach_kinds(), [], "{first_copy:?}");
    }
}

#[test]
fn a_message_that_the_access_list_forbids_is_not_owed() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    trace.client_sends(publisher, &qos2_publish(1, "secret"));
    let refused = broker::Event::Dropped {
        message: None,
        client: ClientId::new("pub"),
        topic: message("").topic,
        qos: QoS::ExactlyOnce,
        reason: DropReason::NotAllowed,
    };
    trace.add_event(Event::Broker { board: HostName::new("one"), event: refused });
    // MQTT 3.1.1 acknowledges it as any other.
    trace.broker_sends(publisher, &Packet::PubRec(id(1).into()));
    assert!(trace.verdict().is_kept());
    assert_eq!(trace.verdict_so_far().counts.under_way, 0);
    trace.publish(publisher, 2, "b");
    trace.deliver(subscriber, 1, "b");
    assert_eq!(trace.verdict().counts.delivered, 1, "the next one is");
}

/// Other brokers than Twinboard's acknowledge what their ACL refuses, and report nothing.
#[test]
fn the_access_list_of_another_broker_is_known() {
    let lost_with = |permission| {
        let rule = Rule { permission, filter: Filter::parse("t").expect("a filter") };
        let acl = Acl { anonymous: vec![rule], ..Acl::default() };
        let mut trace = TestTrace::new();
        trace.add_event(Event::AccessLists(vec![(HostName::new("one"), acl)]));
        let (mut trace, _, publisher) = trace.with_clients();
        trace.publish(publisher, 1, "a");
        trace.verdict().counts.lost
    };
    assert_eq!(lost_with(Permission::ReadWrite), 1);
    assert_eq!(lost_with(Permission::Read), 0, "nobody may publish it");
    assert_eq!(lost_with(Permission::Write), 0, "nobody may read it");
}

#[test]
fn a_verdict_visits_only_messages_of_which_something_may_be_owed() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    let number = |at: u16| at % 100 + 1;
    for at in 0..5_000 {
        trace.publish(publisher, number(at), &at.to_string());
        trace.deliver(subscriber, number(at), &at.to_string());
    }
    assert_eq!(trace.ledger.messages().count(), 5_000);
    let visited = trace.ledger.unfulfilled().count();
    assert!(visited < 100, "{visited}");
    trace.publish(publisher, 200, "lost");
    assert!(trace.ledger.unfulfilled().count() <= visited + 1);
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost]);
}

#[test]
fn a_message_without_acknowledgement_is_not_owed() {
    let (mut trace, _, publisher) = TestTrace::new().with_clients();
    trace.client_sends(publisher, &qos2_publish(1, "a"));
    trace.packet(publisher, In, &Packet::PubRec(id(1).into()), PacketOutcome::Cut);
    trace.cut(publisher);
    assert!(trace.verdict().is_kept());
    // The client repeats it, and now the broker acknowledges it, but does not deliver it.
    let publisher = trace.resumed_client("pub");
    trace.client_sends(publisher, &repeated_publish(1, "a"));
    trace.broker_sends(publisher, &Packet::PubRec(id(1).into()));
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost]);
    assert_eq!(trace.verdict().counts.published, 1, "one message, sent twice");
}

#[test]
fn messages_wait_for_a_kept_session_but_not_for_an_ended_one() {
    let mut trace = TestTrace::new();
    let kept = trace.persistent_subscriber("sub", "t");
    let clean = trace.clean_subscriber("clean-sub", "t");
    trace.cut(kept);
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    trace.cut(clean);
    let verdict = trace.verdict();
    assert!(verdict.is_kept());
    assert_eq!(verdict.counts.waiting, 1);
    let kept = trace.resumed_client("sub");
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost], "it is there, and nothing came");
    trace.deliver(kept, 1, "a");
    assert!(trace.verdict().is_kept());
}

#[test]
fn a_repeated_packet_is_no_duplicate() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    trace.publish(publisher, 1, "a");
    trace.broker_sends(subscriber, &qos2_publish(1, "a"));
    trace.cut(subscriber);
    let subscriber = trace.resumed_client("sub");
    trace.broker_sends(subscriber, &repeated_publish(1, "a"));
    trace.finish_delivery(subscriber, 1);
    assert!(trace.verdict().is_kept(), "the same packet, sent again");
    // The same payload is published again. This is another message.
    trace.publish(publisher, 2, "a");
    trace.deliver(subscriber, 2, "a");
    assert!(trace.verdict().is_kept());
    trace.deliver(subscriber, 3, "a");
    let verdict = trace.verdict();
    assert_eq!((verdict.counts.doubled, trace.breach_kinds()), (1, vec![BreachKind::Doubled]));
    assert!(
        verdict.breaches[0]
            .description
            .starts_with("`sub` received t = a from `one` more than once")
    );
}

#[test]
fn a_client_that_lost_its_state_publishes_new_messages() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    for (number, payload) in [(1, "a"), (2, "b")] {
        trace.client_sends(publisher, &qos2_publish(number, payload));
        trace.broker_sends(publisher, &Packet::PubRec(id(number).into()));
        trace.deliver(subscriber, number, payload);
    }
    trace.cut(publisher);
    // Unfinished messages would be repeated first, with DUP. So these are new.
    let publisher = trace.resumed_client("pub");
    for (number, payload) in [(1, "c"), (2, "b")] {
        trace.publish(publisher, number, payload);
        trace.deliver(subscriber, 2 + number, payload);
    }
    let verdict = trace.verdict();
    assert_eq!((verdict.is_kept(), verdict.counts.published), (true, 4), "{verdict:?}");
}

#[test]
fn the_broker_may_not_know_a_message_without_acknowledgement() {
    // The broker loses its power after the first PUBLISH. The client loses its state, and publishes
    // the same payload again.
    // `middle` has the payloads that it publishes between the two `a`.
    let begun = |middle: &[&str]| {
        let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
        trace.client_sends(publisher, &qos2_publish(4, "a"));
        trace.cut(publisher);
        let publisher = trace.resumed_client("pub");
        for (number, payload) in (1..).zip(middle.iter().chain(&["a"])) {
            trace.publish(publisher, number, payload);
        }
        (trace, subscriber)
    };
    for (middle, received) in [
        (&[][..], &["a"][..]),
        (&[], &["a", "a"]),
        (&["b"], &["b", "a"]),
        (&["b"], &["a", "b", "a"]),
    ] {
        let (mut trace, subscriber) = begun(middle);
        for (number, payload) in (1..).zip(received) {
            trace.deliver(subscriber, number, payload);
        }
        let verdict = trace.verdict_so_far();
        let counts = verdict.counts;
        assert!(verdict.is_kept(), "{received:?}: {verdict:?}");
        assert_eq!((counts.under_way, counts.unexplained), (0, 0), "{received:?}");
    }
    let (mut trace, subscriber) = begun(&["b"]);
    trace.deliver(subscriber, 1, "b");
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost], "the one that was acknowledged");
}

#[test]
fn a_will_that_equals_an_earlier_message_is_no_duplicate() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    let will = Some(Will::from(message("gone")));
    let connect =
        Connect { client_id: ClientId::new("pub"), will, ..Connect::unknown(trace.level) };
    trace.client_sends(publisher, &Packet::Connect(Box::new(connect)));
    trace.publish(publisher, 1, "gone");
    trace.deliver(subscriber, 1, "gone");
    trace.cut(publisher);
    trace.deliver(subscriber, 2, "gone");
    // A copy with another QoS is not a duplicate either.
    let publisher = trace.resumed_client("pub");
    trace.publish(publisher, 2, "away");
    trace.deliver(subscriber, 3, "away");
    let away = Message { qos: QoS::AtMostOnce, ..message("away") };
    trace.broker_sends(subscriber, &Packet::Publish(Publish::of(&away, None)));
    let verdict = trace.verdict();
    assert_eq!((verdict.is_kept(), verdict.counts.unexplained), (true, 2), "{verdict:?}");
    let notes = verdict.notes_text();
    assert!(
        notes.contains("1 will message was delivered")
            && notes.contains("1 message was delivered, but"),
        "{notes}"
    );
}

/// A broker that has started again first delivers what it had kept.
#[test]
fn a_message_from_before_the_trace_may_equal_a_new_one() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    let report = |trace: &mut TestTrace, event| {
        trace.add_event(Event::Broker { board: HostName::new("one"), event });
    };
    trace.client_sends(publisher, &qos2_publish(2, "a"));
    report(&mut trace, published(2, "pub"));
    for number in [1, 2] {
        report(&mut trace, sent(number, &ClientId::new("sub")));
        trace.deliver(subscriber, number, "a");
    }
    trace.finish_publish(publisher, 2);
    assert!(trace.verdict().is_kept(), "{:?}", trace.verdict());
    trace.deliver(subscriber, 3, "a");
    assert_eq!(trace.verdict().counts.doubled, 1, "a third one is too many");
}

#[test]
fn a_retained_message_that_is_sent_again_is_no_duplicate() {
    let mut trace = TestTrace::new();
    let publisher = trace.persistent_client("pub");
    trace.client_sends(publisher, &retained("a"));
    trace.broker_sends(publisher, &Packet::PubRec(id(50).into()));
    trace.client_sends(publisher, &Packet::PubRel(id(50).into()));
    let subscriber = trace.persistent_subscriber("sub", "t");
    for _ in 0..3 {
        trace.broker_sends(subscriber, &retained("a"));
        trace.finish_delivery(subscriber, 50);
    }
    let verdict = trace.verdict();
    assert!(verdict.is_kept());
    assert_eq!((verdict.counts.sent_as_retained, verdict.counts.doubled), (3, 0));
}

#[test]
fn a_message_after_a_newer_one_is_out_of_order() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    for (number, payload) in [(1, "a"), (2, "b"), (3, "c")] {
        trace.publish(publisher, number, payload);
    }
    for (number, payload) in [(1, "a"), (2, "c"), (3, "b")] {
        trace.deliver(subscriber, number, payload);
    }
    assert_eq!(trace.breach_kinds(), [BreachKind::Reordered]);
    let description = trace.verdict().breaches[0].description.clone();
    assert!(description.starts_with("`sub` received t = b after t = c"), "{description}");
}

#[test]
fn a_forgotten_session_is_a_breach_and_its_messages_are_lost() {
    let mut trace = TestTrace::new();
    let subscriber = trace.persistent_subscriber("sub", "t");
    trace.cut(subscriber);
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    trace.persistent_client("sub");
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost, BreachKind::Forgot]);
    let description = trace.verdict().breaches[1].description.clone();
    assert!(
        description
            .ends_with("has lost the persistent session of `sub`; 1 message was queued for it"),
        "{description}"
    );
    // A client that asks for a clean session gets one. This is not a breach.
    let mut trace = TestTrace::new();
    let subscriber = trace.clean_subscriber("clean-sub", "t");
    trace.cut(subscriber);
    trace.clean_client("clean-sub");
    assert!(trace.verdict().is_kept());
}

#[test]
fn a_dropped_packet_stalls_until_the_connection_ends() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    trace.publish(publisher, 1, "a");
    trace.packet(subscriber, In, &qos2_publish(1, "a"), PacketOutcome::Dropped);
    let verdict = trace.verdict();
    assert!(verdict.is_kept());
    assert_eq!(verdict.counts.stalled, 1);
    assert_eq!(trace.ledger.stalled().count(), 1);
    trace.cut(subscriber);
    assert_eq!(trace.verdict().counts.waiting, 1);
    let subscriber = trace.resumed_client("sub");
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost], "now it should have come");
    trace.broker_sends(subscriber, &repeated_publish(1, "a"));
    assert!(trace.verdict().is_kept());
}

#[test]
fn messages_may_arrive_while_a_subscription_begins_or_ends() {
    let mut trace = TestTrace::new();
    let subscriber = trace.persistent_client("sub");
    let filter = Filter::parse("t").expect("a filter");
    let requested = vec![(filter.clone(), QoS::ExactlyOnce.into())];
    trace.client_sends(subscriber, &Packet::Subscribe(Subscribe::new(id(900), requested)));
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    trace.broker_sends(
        subscriber,
        &Packet::SubAck(FilterAck::new(id(900), vec![Reason::GrantedQos2])),
    );
    trace.publish(publisher, 2, "b");
    trace.deliver(subscriber, 1, "b");
    let unsubscribe = Unsubscribe::new(id(901), vec![filter]);
    trace.client_sends(subscriber, &Packet::Unsubscribe(unsubscribe));
    trace.publish(publisher, 3, "c");
    trace.deliver(subscriber, 2, "c");
    let verdict = trace.verdict();
    assert!(verdict.is_kept() && verdict.counts.unexplained == 0, "{verdict:?}");
}

#[test]
fn nothing_is_owed_after_expiry() {
    let expiry = vec![Property::SessionExpiryInterval(60)];
    let mut trace = TestTrace::new();
    trace.level = ProtocolLevel::V5;
    trace.properties = expiry.clone();
    let subscriber = trace.persistent_subscriber("sub", "t");
    trace.cut(subscriber);
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    let breaches_after = |trace: &mut TestTrace, seconds| {
        trace.now = Duration::from_secs(seconds);
        trace.persistent_client("sub");
        trace.breach_kinds()
    };
    let mut early = trace.clone();
    assert_eq!(breaches_after(&mut early, 30), [BreachKind::Lost, BreachKind::Forgot]);
    assert_eq!(breaches_after(&mut trace, 90), [], "its session had ended");
    let mut trace = TestTrace::new();
    trace.level = ProtocolLevel::V5;
    trace.properties = expiry.clone();
    trace.persistent_subscriber("sub", "t");
    let publisher = trace.persistent_client("pub");
    let mut short = Publish::of(&message("a"), Some(id(1)));
    short.properties = Properties::of(&[Property::MessageExpiryInterval(10)]);
    trace.client_sends(publisher, &Packet::Publish(short));
    trace.broker_sends(publisher, &Packet::PubRec(id(1).into()));
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost]);
    trace.now = Duration::from_secs(20);
    trace.client_sends(publisher, &Packet::PingReq);
    let verdict = trace.verdict();
    assert_eq!((verdict.is_kept(), verdict.counts.dropped), (true, 1));
}

fn bridge(local: &str, remote: &str, rule: BridgeRule) -> BridgeFacts {
    let mut settings = BridgeSettings::new(&format!("{local}-{remote}"), "host");
    settings.addresses = vec![Address { host: remote.to_owned(), port: 1883 }];
    settings.rules = vec![rule].into();
    BridgeFacts::new(&settings, board(local), board(remote))
}

fn rule(direction: mqtt::Direction) -> BridgeRule {
    BridgeRule::new("t", direction, QoS::ExactlyOnce, "", "").expect("a rule")
}

impl TestTrace {
    /// The bridge from `local` to `remote` connects.
    fn bridge(&mut self, local: &str, remote: &str) -> ConnectionNumber {
        let facts = self
            .ledger
            .bridges()
            .iter()
            .find(|bridge| bridge.local == board(local) && bridge.remote == board(remote));
        let facts = facts.expect("a bridge").clone();
        let cable = facts.cable.as_str();
        let client_id = facts.remote_session.as_str();
        self.connect(cable, Some(board(local)), board(remote), client_id, false)
    }
}

#[test]
fn over_a_bridge_both_brokers_owe_the_message() {
    let mut trace = TestTrace::with_bridges(vec![bridge("two", "one", rule(mqtt::Direction::Out))]);
    let up = trace.bridge("two", "one");
    let subscriber = trace.persistent_subscriber("sub", "t");
    let publisher = trace.connect("front two", None, board("two"), "pub", false);
    trace.publish(publisher, 1, "a");
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost], "two owes it to one");
    let description = trace.verdict().breaches[0].description.clone();
    assert!(
        description.ends_with("but `one` (over the bridge `two-one`) never received it"),
        "{description}"
    );
    trace.publish(up, 1, "a");
    let verdict = trace.verdict();
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost], "one owes it to sub");
    assert_eq!((verdict.counts.published, verdict.counts.bridged), (1, 1));
    // The breach shows the whole path: both handshakes.
    let packets_shown = verdict.breaches[0].entries.len();
    assert!(packets_shown >= 8, "{packets_shown}");
    trace.deliver(subscriber, 1, "a");
    assert!(trace.verdict().is_kept());
    trace.cut(up);
    trace.publish(publisher, 2, "b");
    assert_eq!(trace.verdict().counts.waiting, 1, "the bridge is away");
}

#[test]
fn a_remote_broker_that_lost_the_session_gets_the_messages_again() {
    // With `exact`, the broker `two` also reports which message each packet carries.
    for exact in [false, true] {
        let mut trace =
            TestTrace::with_bridges(vec![bridge("two", "one", rule(mqtt::Direction::Out))]);
        let up = trace.bridge("two", "one");
        let publisher = trace.connect("front two", None, board("two"), "pub", false);
        let session = trace.ledger.bridges()[0].local_session.clone();
        let report = |trace: &mut TestTrace, event| {
            if exact {
                trace.add_event(Event::Broker { board: HostName::new("two"), event });
            }
        };
        for (number, payload) in [(1, "a"), (2, "b")] {
            trace.client_sends(publisher, &qos2_publish(number, payload));
            report(&mut trace, published(number, "pub"));
            trace.broker_sends(publisher, &Packet::PubRec(id(number).into()));
        }
        let mut connection = up;
        for again in [false, true] {
            for (number, payload) in [(1, "a"), (2, "b")] {
                report(&mut trace, sent(number, &session));
                trace.client_sends(connection, &qos2_publish(number, payload));
            }
            if !again {
                trace.cut(connection);
                connection = trace.bridge("two", "one");
            }
        }
        assert_eq!(trace.breach_kinds(), [BreachKind::Forgot], "exact: {exact}");
    }
}

#[test]
fn a_loop_of_three_bridges_is_found() {
    let ring = [("one", "two"), ("two", "three"), ("three", "one")];
    let bridges = ring.map(|(from, to)| bridge(from, to, rule(mqtt::Direction::Out)));
    let mut trace = TestTrace::with_bridges(bridges.to_vec());
    let connections = ring.map(|(from, to)| trace.bridge(from, to));
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    for round in 0..3 {
        for connection in connections {
            trace.publish(connection, 10 + round, "a");
        }
    }
    let verdict = trace.verdict();
    let breach =
        verdict.breaches.iter().find(|breach| breach.kind == BreachKind::Loop).expect("a loop");
    let way = "one --(topic t out 2)--> two --(topic t out 2)--> three --(topic t out 2)--> one";
    assert!(breach.description.contains(way), "{}", breach.description);
    assert!(
        breach.description.contains("the same message up to 3 times"),
        "{}",
        breach.description
    );
    assert_eq!(verdict.counts.looped, 7);
}

#[test]
fn the_ends_of_a_bridge_agree_or_the_difference_is_explained() {
    let topics = |payload: &str| {
        let topic = Topic::parse("t").expect("a topic");
        [(topic, Bytes::from(payload.to_owned()))].into_iter().collect()
    };
    // What the brokers `one` and `two` retain on `t`.
    let inspection = |one: &str, two: &str| -> RetainedTopics {
        [(board("one"), topics(one)), (board("two"), topics(two))].into_iter().collect()
    };
    let mut trace =
        TestTrace::with_bridges(vec![bridge("two", "one", rule(mqtt::Direction::Both))]);
    let up = trace.bridge("two", "one");
    let publisher = trace.persistent_client("pub");
    trace.client_sends(publisher, &retained("a"));
    let differ = |trace: &TestTrace, one: &str, two: &str| {
        let (breaches, notes) = disagreements(&trace.ledger, &inspection(one, two));
        (breaches.len(), notes.len())
    };
    let nothing = (0, 0);
    let one_breach = (1, 0);
    let one_note = (0, 1);
    assert_eq!(differ(&trace, "a", "a"), nothing);
    assert_eq!(differ(&trace, "a", "b"), one_breach, "written on one side alone");
    let other = trace.connect("front two", None, board("two"), "other", false);
    trace.client_sends(other, &retained("b"));
    assert_eq!(differ(&trace, "a", "b"), one_note, "written on both sides");
    let mut trace =
        TestTrace::with_bridges(vec![bridge("two", "one", rule(mqtt::Direction::Both))]);
    let publisher = trace.persistent_client("pub");
    trace.client_sends(publisher, &retained("a"));
    assert_eq!(differ(&trace, "a", "b"), one_note, "not connected");
    trace.cut(up);
}

#[test]
fn deliveries_that_missing_packets_may_contain_are_not_judged() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    trace.publish(publisher, 1, "a");
    trace.add_event(Event::Missed { packets: 7 });
    let verdict = trace.verdict();
    assert_eq!((verdict.ruling(), verdict.counts.missed), (Ruling::Incomplete, 7), "{verdict:?}");
    // The message may have been sent during the gap, or published again, or the session may have
    // ended.
    trace.deliver(subscriber, 1, "a");
    trace.deliver(subscriber, 2, "a");
    trace.publish(publisher, 2, "b");
    trace.cut(subscriber);
    trace.persistent_client("sub");
    assert_eq!(trace.verdict().ruling(), Ruling::Incomplete, "{:?}", trace.verdict());
}

#[test]
fn breaches_from_before_missing_packets_stay() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    trace.publish(publisher, 1, "a");
    trace.publish(publisher, 2, "b");
    trace.deliver(subscriber, 1, "a");
    trace.deliver(subscriber, 2, "a");
    trace.now += Duration::from_secs(5);
    trace.add_event(Event::Missed { packets: 7 });
    assert_eq!(trace.breach_kinds(), [BreachKind::Lost, BreachKind::Doubled]);
}

/// The kinds of wrong deliveries after `steps` of a publisher and a subscriber.
fn wrong_deliveries_after(
    steps: impl FnOnce(&mut TestTrace, ConnectionNumber, ConnectionNumber),
) -> Vec<WrongDeliveryKind> {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    steps(&mut trace, publisher, subscriber);
    let wrong: Vec<_> =
        trace.ledger.anomalies().wrong_deliveries.kept.iter().map(|wrong| wrong.what).collect();
    let breaches = trace.breach_kinds().iter().filter(|kind| **kind == BreachKind::Conduct).count();
    assert_eq!(wrong.len(), breaches);
    wrong
}

#[test]
fn wrong_deliveries_are_found() {
    let qos1_message = || Message { qos: QoS::AtLeastOnce, ..message("a") };
    let qos1_publish = move || Packet::Publish(Publish::of(&qos1_message(), Some(id(7))));
    let fine = wrong_deliveries_after(|trace, publisher, subscriber| {
        trace.publish(publisher, 1, "a");
        trace.deliver(subscriber, 1, "a");
        trace.broker_sends(subscriber, &retained("a"));
    });
    assert_eq!(fine, []);
    let unpublished =
        wrong_deliveries_after(|trace, _, subscriber| trace.deliver(subscriber, 1, "a"));
    assert_eq!(unpublished, [WrongDeliveryKind::NeverPublished]);
    let lower = wrong_deliveries_after(|trace, publisher, subscriber| {
        trace.publish(publisher, 1, "a");
        trace.broker_sends(subscriber, &qos1_publish());
    });
    assert_eq!(lower, [WrongDeliveryKind::LowerQos(QoS::ExactlyOnce)]);
    // It may be another message with the same payload.
    let equal = wrong_deliveries_after(|trace, publisher, subscriber| {
        trace.publish(publisher, 1, "a");
        trace.client_sends(publisher, &qos1_publish());
        trace.broker_sends(publisher, &Packet::PubAck(id(7).into()));
        trace.broker_sends(subscriber, &qos1_publish());
    });
    assert_eq!(equal, []);
    let unsubscribed = |early: bool| {
        wrong_deliveries_after(move |trace, publisher, subscriber| {
            if early {
                trace.publish(publisher, 1, "a");
            }
            trace.unsubscribe(subscriber, "t");
            if !early {
                trace.publish(publisher, 1, "a");
            }
            trace.deliver(subscriber, 1, "a");
        })
    };
    assert_eq!(unsubscribed(true), [], "it waited already");
    assert_eq!(unsubscribed(false), [WrongDeliveryKind::NotSubscribed]);
}

#[test]
fn disconnect_removes_the_will() {
    let wrong_deliveries = |disconnects: bool| {
        let mut trace = TestTrace::new();
        let subscriber = trace.persistent_subscriber("sub", "t");
        let will = Some(Will::from(message("gone")));
        let client_id = ClientId::new("pub");
        let connect = Connect { client_id, will, ..Connect::unknown(trace.level) };
        let connection = trace.open("front", None, board("one"), connect);
        trace.broker_sends(connection, &Packet::ConnAck(ConnAck::default()));
        if disconnects {
            trace.client_sends(connection, &Packet::Disconnect(Notice::default()));
        }
        trace.cut(connection);
        trace.deliver(subscriber, 1, "gone");
        trace.ledger.anomalies().wrong_deliveries.count
    };
    assert_eq!((wrong_deliveries(false), wrong_deliveries(true)), (0, 1));
}

#[test]
fn a_broker_retains_the_last_acknowledged_message() {
    let mut trace = TestTrace::new();
    let publisher = trace.persistent_client("pub");
    let mut retain = |number: u16, payload: &str| {
        let publish = Publish { retain: true, ..Publish::of(&message(payload), Some(id(number))) };
        trace.client_sends(publisher, &Packet::Publish(publish));
        trace.finish_publish(publisher, number);
    };
    retain(1, "a");
    retain(2, "b");
    // Later than the time within which a broker's answer may be outdated.
    trace.now = Duration::from_mins(1);
    trace.client_sends(publisher, &Packet::PingReq);
    // The breaches if the broker retains this payload. A `durable` broker must never lose one.
    let found = |retained: Option<&str>, durable: bool| {
        let retained = retained.map(|payload| (message("").topic, Bytes::from(payload.to_owned())));
        let inspection = BTreeMap::from([(board("one"), retained.into_iter().collect())]);
        let breaches = stale_retained(&trace.ledger, &inspection, |_| durable);
        breaches.into_iter().map(|breach| breach.kind).collect::<Vec<_>>()
    };
    assert_eq!((found(Some("b"), true), found(Some("b"), false)), (vec![], vec![]));
    let conduct = vec![BreachKind::Conduct];
    assert_eq!((found(Some("a"), true), found(None, true)), (conduct.clone(), conduct));
    // A broker without a store is not wrong, but the message is lost.
    let lost = vec![BreachKind::Lost];
    assert_eq!((found(Some("a"), false), found(None, false)), (lost.clone(), lost));
}

#[test]
fn each_group_gets_its_own_copy_whichever_member_has_it_first() {
    // The groups of each member, the members in the order of their packets, and the duplicates.
    let rows: [(&str, &[usize], usize); 6] = [
        ("ab a", &[0, 1], 0),
        ("ab a", &[1, 0], 0),
        ("ab a b", &[0, 1], 0),
        ("ab a b", &[0, 2], 0),
        ("ab bc a c", &[0, 1, 2], 0),
        ("ab a a", &[1, 2], 1),
    ];
    for (members, receivers, duplicates) in rows {
        let mut trace = TestTrace::new();
        let mut connections = Vec::new();
        for (number, groups) in members.split(' ').enumerate() {
            let member = trace.clean_client(&format!("member{number}"));
            for group in groups.chars() {
                trace.subscribe(member, &format!("$share/{group}/t"));
            }
            connections.push(member);
        }
        let publisher = trace.clean_client("pub");
        trace.publish(publisher, 1, "job");
        for receiver in receivers {
            trace.deliver(connections[*receiver], 1, "job");
        }
        let counted = trace.ledger.account().count(account::Outcome::Duplicated);
        let found = (trace.breach_kinds().len(), counted);
        assert_eq!(found, (duplicates, duplicates as u64), "{members:?} {receivers:?}");
    }
}

#[test]
fn a_duplicate_gets_a_cause_only_from_the_packets_of_its_subscriber() {
    use account::Reason::Repeat;
    use account::Repeat::{ForgottenHandshake, SentAgain};
    for (has_reconnected, expected) in [(false, SentAgain), (true, ForgottenHandshake)] {
        let (mut trace, mut subscriber, publisher) = TestTrace::new().with_clients();
        trace.publish(publisher, 1, "a");
        trace.deliver(subscriber, 1, "a");
        if has_reconnected {
            trace.cut(subscriber);
            subscriber = trace.resumed_client("sub");
        }
        trace.deliver(subscriber, 2, "a");
        assert!(trace.ledger.account().has_reason(Repeat(expected)), "{expected:?}");
    }
}

#[test]
fn a_client_without_an_id_may_repeat_what_a_frozen_broker_has_not_answered() {
    use twinboard_configuration::system::{Action, NodeName};
    for (is_frozen, messages) in [(true, 1), (false, 2)] {
        let mut trace = TestTrace::new();
        trace.persistent_subscriber("sub", "t");
        for address in ["first", "second"] {
            let dialer = Some(Endpoint::Outside(address.to_owned()));
            let client = trace.open("front", dialer, board("one"), trace.connect_packet("", true));
            trace.accept(client, false);
            trace.client_sends(client, &qos2_publish(1, "a"));
            if is_frozen {
                trace.add_event(Event::Node { node: NodeName::new("one"), action: Action::Freeze });
            }
        }
        assert_eq!(trace.ledger.account().published, messages);
    }
}
