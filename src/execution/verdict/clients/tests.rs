//! Tests that each usual mistake of a client is diagnosed, and that the correct clients which look
//! most like it are not blamed. Most clients use the cable `front`.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{Action, CableName, HostName, NodeName};
use twinboard_messaging::broker;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::{
    Connect, FilterAck, Notice, ProtocolLevel, Publish, Subscribe, Unsubscribe,
};
use twinboard_messaging::mqtt::{ClientId, Filter, Message, Packet, QoS, Reason, Topic};

use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Event};
use crate::verdict::account::{self, Miss};
use crate::verdict::causes::Cause;
use crate::verdict::tests::{ConnectionNumber, TestTrace, board, id, qos2_publish};

// The retain flag of a PUBLISH.
pub(super) const RETAINED: bool = true;
pub(super) const NOT_RETAINED: bool = false;

impl TestTrace {
    pub(super) fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.ledger.advance_time(self.ledger.now() + Duration::from_secs(seconds));
    }

    /// A new process of a user's program connects. Its client id is the program's name.
    pub(super) fn start_own_program(&mut self, name: &str, is_resumed: bool) -> ConnectionNumber {
        let program = NodeName::new(name);
        Arc::make_mut(&mut self.ledger.system).own_programs.insert(program.clone());
        self.add_event(Fact::ProgramStarted { program: program.clone() }.into());
        self.connect(name, Some(Endpoint::Program(program)), board("one"), name, is_resumed)
    }

    /// Publishes with QoS 1.
    pub(super) fn publish_qos1(
        &mut self,
        from: ConnectionNumber,
        topic: &str,
        payload: &str,
        retain: bool,
    ) {
        self.client_sends(from, &qos1(topic, payload, retain));
        self.broker_sends(from, &Packet::PubAck(id(1).into()));
    }

    /// Delivers with QoS 1.
    pub(super) fn deliver_qos1(
        &mut self,
        to: ConnectionNumber,
        topic: &str,
        payload: &str,
        retain: bool,
    ) {
        self.broker_sends(to, &qos1(topic, payload, retain));
        self.client_sends(to, &Packet::PubAck(id(1).into()));
    }

    /// Ends a connection with DISCONNECT.
    pub(super) fn leave(&mut self, connection: ConnectionNumber) {
        self.client_sends(connection, &Packet::Disconnect(Notice::default()));
        self.cut(connection);
    }

    /// Lets 10 s pass, so that the clients have had time for all that they still may do. Then
    /// expects no diagnosis, or exactly one with this cause and with these words in its text.
    #[track_caller]
    pub(super) fn assert_mistake(&mut self, mistake: Option<(Cause, &str)>) {
        self.wait(10);
        let found = self.ledger.diagnoses();
        let causes: Vec<_> = found.iter().map(|diagnosis| diagnosis.cause).collect();
        assert_eq!(causes, Vec::from_iter(mistake.map(|(cause, _)| cause)), "{found:?}");
        if let Some((cause, words)) = mistake {
            let text = found[0].to_string();
            // No packet shows why a retained message is missing, so no fix may be guessed.
            let has_fix = cause != Cause::RetainedMissing;
            assert!(text.contains(words) && text.contains(". Fix: ") == has_fix, "{text}");
        }
    }
}

fn message(topic: &str, payload: &str, qos: QoS, retain: bool) -> Packet {
    let topic = Topic::parse(topic).expect("a topic");
    let message = Message::new(topic, payload.to_owned(), qos, retain);
    let packet_id = if qos > QoS::AtMostOnce { Some(id(1)) } else { None };
    Packet::Publish(Publish::of(&message, packet_id))
}

fn qos1(topic: &str, payload: &str, retain: bool) -> Packet {
    message(topic, payload, QoS::AtLeastOnce, retain)
}

#[test]
fn a_clean_session_needs_a_new_subscription() {
    for (subscribes_again, name) in [(false, "lamp"), (true, "lamp"), (false, ""), (true, "")] {
        let mut trace = TestTrace::outside();
        let first = trace.clean_subscriber(name, "lamp/#");
        trace.cut(first);
        let second = trace.clean_client(name);
        if subscribes_again {
            trace.subscribe(second, "lamp/#");
        }
        let words = "did not subscribe to `lamp/#` again";
        trace.assert_mistake((!subscribes_again).then_some((Cause::NoSubscribe, words)));
    }
}

#[test]
fn a_frozen_broker_excuses_its_clients_also_after_a_gap_in_the_trace() {
    for (action, mistake) in
        [(Action::Freeze, None), (Action::Thaw, Some((Cause::NoSubscribe, "did not subscribe")))]
    {
        let mut trace = TestTrace::outside();
        trace.add_event(Event::Node { node: NodeName::new("broker"), action });
        trace.add_event(Event::Missed { packets: 7 });
        let first = trace.clean_subscriber("lamp", "lamp/#");
        trace.cut(first);
        trace.clean_client("lamp");
        trace.assert_mistake(mistake);
    }
}

#[test]
fn a_resumed_session_and_a_publisher_with_the_same_id_need_no_subscription() {
    let mut trace = TestTrace::outside();
    let first = trace.persistent_subscriber("lamp", "t");
    trace.cut(first);
    trace.resumed_client("lamp");

    let subscriber = trace.clean_subscriber("tool", "other");
    trace.leave(subscriber);
    let publisher = trace.clean_client("tool");
    trace.publish_qos1(publisher, "a", "1", NOT_RETAINED);
    trace.assert_mistake(None);
}

/// Each case has the code in SUBACK (`Success` grants QoS 0), the QoS of the message, and the
/// expected mistake.
#[test]
fn a_client_that_sleeps_misses_qos_0() {
    let cases = [
        (
            Reason::Success,
            QoS::AtLeastOnce,
            Some((Cause::Qos0Subscription, "subscribes with QoS 0")),
        ),
        (
            Reason::GrantedQos1,
            QoS::AtMostOnce,
            Some((Cause::Qos0Message, "`pub` publishes with QoS 0")),
        ),
        (Reason::GrantedQos1, QoS::AtLeastOnce, None),
    ];
    for (granted, qos, mistake) in cases {
        let mut trace = TestTrace::outside();
        let sleeper = trace.persistent_client("sleeper");
        let filters = vec![(Filter::parse("t").expect("a filter"), QoS::AtLeastOnce.into())];
        trace.client_sends(sleeper, &Packet::Subscribe(Subscribe::new(id(9), filters)));
        trace.broker_sends(sleeper, &Packet::SubAck(FilterAck::new(id(9), vec![granted])));
        trace.leave(sleeper);
        let publisher = trace.persistent_client("pub");
        trace.client_sends(publisher, &message("t", "on", qos, false));
        if qos == QoS::AtLeastOnce {
            trace.broker_sends(publisher, &Packet::PubAck(id(1).into()));
        }
        let sleeper = trace.resumed_client("sleeper");
        if mistake.is_none() {
            trace.deliver_qos1(sleeper, "t", "on", NOT_RETAINED);
        }
        trace.assert_mistake(mistake);
    }
}

/// The broker that has not read the PUBREL takes the second PUBLISH for a repeat. [MQTT-4.3.3-2]
#[test]
fn a_publish_after_its_pubrel_is_new_only_if_the_broker_has_read_that() {
    let accepted = |number| Event::Broker {
        board: HostName::new("one"),
        event: broker::Event::Published {
            message: broker::MessageId(number),
            packet: Some(Box::new(broker::event::IncomingPacket {
                conn: broker::ConnId(1),
                packet_id: Some(id(1)),
                rule: None,
            })),
            client: Some(ClientId::new("pub")),
            topic: Topic::parse("t").expect("a topic"),
            qos: QoS::ExactlyOnce,
            retain: false,
            size_bytes: 1,
        },
    };
    let mistake = Some((Cause::PublishAfterPubrel, "`pub` repeated a PUBLISH on t"));
    for (is_read, second, mistake) in [(false, "a", None), (true, "a", mistake), (true, "b", None)]
    {
        let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
        trace.client_sends(publisher, &qos2_publish(1, "a"));
        trace.add_event(accepted(1));
        trace.broker_sends(publisher, &Packet::PubRec(id(1).into()));
        trace.deliver(subscriber, 1, "a");
        trace.client_sends(publisher, &Packet::PubRel(id(1).into()));
        trace.cut(publisher);
        let publisher = trace.resumed_client("pub");
        trace.client_sends(publisher, &qos2_publish(1, second));
        if is_read {
            trace.add_event(accepted(2));
        }
        trace.finish_publish(publisher, 1);
        assert_eq!(trace.verdict().counts.lost, u64::from(is_read), "the second is not delivered");
        trace.assert_mistake(mistake);
    }
}

#[test]
fn a_session_that_is_present_but_empty_needs_a_new_subscription() {
    for (is_connack_seen, subscribes_again) in
        [(false, false), (false, true), (true, false), (true, true)]
    {
        let mut trace = TestTrace::new();
        let first = trace.persistent_subscriber("lamp", "lamp/#");
        trace.cut(first);
        trace.add_event(Fact::DiskErased { board: HostName::new("one") }.into());
        if is_connack_seen {
            let abandoned = trace.persistent_client("lamp");
            trace.cut(abandoned);
        }
        let second = trace.resumed_client("lamp");
        if subscribes_again {
            trace.subscribe(second, "lamp/#");
        }
        trace.wait(10);
        let is_named = trace.ledger.diagnoses().iter().any(|found| {
            found.cause == Cause::NoSubscribe && found.what.contains("called the session present")
        });
        assert_eq!(is_named, !subscribes_again);
    }
}

#[test]
fn qos_2_needs_pubrel() {
    let unreleased = || {
        let mut trace = TestTrace::outside();
        let publisher = trace.persistent_client("pub");
        trace.client_sends(publisher, &qos2_publish(1, "a"));
        trace.broker_sends(publisher, &Packet::PubRec(id(1).into()));
        (trace, publisher)
    };
    let mistake = Some((Cause::NoPubrel, "`pub` published 1 message on t with QoS 2"));
    unreleased().0.assert_mistake(mistake);

    let (mut trace, publisher) = unreleased();
    trace.leave(publisher);
    trace.assert_mistake(mistake);
    let publisher = trace.resumed_client("pub");
    trace.client_sends(publisher, &Packet::PubRel(id(1).into()));
    trace.assert_mistake(None);

    // Its broker ends in the middle of the second handshake.
    let (mut trace, publisher) = unreleased();
    trace.client_sends(publisher, &Packet::PubRel(id(1).into()));
    trace.client_sends(publisher, &qos2_publish(2, "b"));
    trace.cut(publisher);
    trace.assert_mistake(None);

    let (mut trace, publisher) = unreleased();
    // A fault, and not the client, prevents the PUBREL.
    trace.add_event(Event::Cable { cable: CableName::new("front"), command: CableCommand::cut() });
    trace.cut(publisher);
    trace.add_event(Event::Cable { cable: CableName::new("front"), command: CableCommand::Mend });
    trace.assert_mistake(None);
}

#[test]
fn a_client_is_not_blamed_while_its_cable_has_another_fault() {
    let mut trace = TestTrace::outside();
    let first = trace.clean_subscriber("lamp", "lamp/#");
    trace.cut(first);
    trace.clean_client("lamp");
    let cable = trace.ledger.clients.iter().next().expect("the lamp").cable.clone();
    let on_cable = |command| Event::Cable { cable: cable.clone(), command };
    trace.add_event(on_cable(CableCommand::cut_silently()));
    trace.add_event(on_cable(CableCommand::Clear("delay".to_owned())));
    trace.assert_mistake(None);

    trace.add_event(on_cable(CableCommand::Clear("silent".to_owned())));
    trace.assert_mistake(Some((Cause::NoSubscribe, "did not subscribe to `lamp/#` again")));
}

#[test]
fn two_clients_with_one_id_are_named_with_their_addresses() {
    for (connections, leaves, is_mistake) in [
        (2, false, false), // One takeover may be an ordinary reconnection.
        (5, false, true),  // The session is taken over again and again.
        (5, true, false),  // Each old connection ends with DISCONNECT.
    ] {
        let mut trace = TestTrace::outside();
        let mut old = None;
        for number in 1..=connections {
            let address = format!("127.0.0.{}:4000", 1 + number % 2).parse().expect("an address");
            trace.add_event(Fact::Address { connection: number, address }.into());
            match old.replace(trace.clean_client("twin")) {
                // Its DISCONNECT was slower than its next CONNECT.
                Some(old) if leaves => trace.leave(old),
                Some(old) => trace.cut(old),
                None => {}
            }
        }
        trace.clone().assert_mistake(is_mistake.then_some((Cause::SameId, "127.0.0.1:4000")));
        trace.assert_mistake(is_mistake.then_some((Cause::SameId, "127.0.0.2:4000")));
    }
}

#[test]
fn overlapping_subscriptions_are_a_mistake_only_if_a_message_comes_twice() {
    for (published, delivered) in [(1, 1), (2, 2), (1, 2)] {
        let (mut trace, subscriber, publisher) = TestTrace::outside().with_clients();
        trace.subscribe(subscriber, "#");
        (0..published).for_each(|_| trace.publish_qos1(publisher, "t", "on", NOT_RETAINED));
        (0..delivered).for_each(|_| trace.deliver_qos1(subscriber, "t", "on", NOT_RETAINED));
        trace.assert_mistake(
            (delivered > published).then_some((Cause::Overlap, "`#` and `t` overlap")),
        );
    }
}

#[test]
fn a_retained_command_comes_again_but_a_retained_state_should() {
    for (filter, topic, payload, is_command) in [
        ("lamp/set", "lamp/set", "on", true),
        ("cmnd/+/POWER", "cmnd/plug/POWER", "1", true),
        ("door/#", "door/front", "TOGGLE", true),
        ("lamp/#", "lamp/cmd", "open", true),
        ("plug", "plug", r#"{"action": "reboot"}"#, true),
        ("plug", "plug", r#"{"last_event": "reboot"}"#, false),
        ("heating/set", "heating/set", "21.5", false),
        ("lamp/state", "lamp/state", "on", false),
        ("#", "lamp/set", "on", false),
        ("cmd/+", "cmd/hub", "Offline", false),
    ] {
        let mut trace = TestTrace::outside();
        let publisher = trace.persistent_client("pub");
        trace.publish_qos1(publisher, topic, payload, RETAINED);
        for _ in 0..2 {
            let device = trace.clean_subscriber("device", filter);
            trace.deliver_qos1(device, topic, payload, RETAINED);
            trace.cut(device);
        }
        trace.assert_mistake(
            is_command.then_some((Cause::RetainedCommand, "again when it reconnected")),
        );
    }
}

#[test]
fn the_will_of_a_client_is_no_command_for_it() {
    for (topic, payload) in
        [("pi/command/status", "gone"), ("cmnd/pi/LWT", "0"), ("pi", "shutdown")]
    {
        let mut trace = TestTrace::outside();
        let will =
            Message::new(Topic::parse(topic).expect("a topic"), payload, QoS::AtLeastOnce, true);
        for _ in 0..3 {
            let connect =
                Connect { will: Some(will.clone().into()), ..trace.connect_packet("pi", true) };
            let device = trace.open("front", None, Endpoint::Outside("broker".to_owned()), connect);
            trace.accept(device, false);
            trace.subscribe(device, topic);
            trace.deliver_qos1(device, topic, payload, RETAINED);
            trace.cut(device);
        }
        trace.assert_mistake(None);
    }
}

/// MQTT 3.1.1, sections 3.1.2.4, 3.9.3 and 3.10.4.
#[test]
fn a_subscription_counts_from_its_suback_until_its_unsubscribe_or_the_end_of_its_session() {
    let filter = |text| Filter::parse(text).expect("a filter");
    let subscriptions = |trace: &TestTrace| -> Vec<String> {
        let client = trace.ledger.clients.iter().next().expect("the lamp");
        client.subscriptions.iter().map(|(filter, qos)| format!("{filter} {qos}")).collect()
    };
    let mut trace = TestTrace::outside();
    let lamp = trace.persistent_client("lamp");
    let filters = ["a", "b", "c"].map(|text| (filter(text), QoS::ExactlyOnce.into()));
    trace.client_sends(lamp, &Packet::Subscribe(Subscribe::new(id(1), filters.to_vec())));
    trace.client_sends(lamp, &Packet::Unsubscribe(Unsubscribe::new(id(2), vec![filter("c")])));
    assert!(subscriptions(&trace).is_empty());
    let reasons = vec![Reason::GrantedQos1, Reason::UnspecifiedError, Reason::GrantedQos1];
    trace.broker_sends(lamp, &Packet::SubAck(FilterAck::new(id(1), reasons)));
    trace.broker_sends(lamp, &Packet::UnsubAck(FilterAck::new(id(2), Vec::new())));
    assert_eq!(subscriptions(&trace), ["a QoS 1"]);
    trace.cut(lamp);
    let lamp = trace.resumed_client("lamp");
    assert_eq!(subscriptions(&trace), ["a QoS 1"]);
    trace.cut(lamp);
    trace.persistent_client("lamp");
    assert!(subscriptions(&trace).is_empty());
}

#[test]
fn a_message_at_the_end_of_a_broken_connection_need_not_be_retained() {
    for (is_mended, qos, seconds_until_cut, is_expected) in [
        (true, QoS::AtMostOnce, 0, false),
        (false, QoS::AtMostOnce, 0, true),
        (true, QoS::AtMostOnce, 5, true),
        (true, QoS::AtLeastOnce, 0, true),
    ] {
        for subscribes_first in [false, true] {
            let mut trace = TestTrace::outside();
            let publisher = trace.clean_client("pub");
            if is_mended {
                trace.add_event(Event::Cable {
                    cable: CableName::new("front"),
                    command: CableCommand::Mend,
                });
            }
            trace.client_sends(publisher, &message("s", "1", qos, RETAINED));
            if qos == QoS::AtLeastOnce {
                trace.broker_sends(publisher, &Packet::PubAck(id(1).into()));
            }
            trace.wait(seconds_until_cut);
            if subscribes_first {
                trace.clean_subscriber("sub", "s");
            }
            trace.cut(publisher);
            if !subscribes_first {
                trace.clean_subscriber("sub", "s");
            }
            trace.assert_mistake(is_expected.then_some((Cause::RetainedMissing, "such as s")));
        }
    }
}

#[test]
fn retained_messages_that_never_come_are_counted() {
    for (delivered, cause) in
        [(0, Some(Cause::RetainedMissing)), (2, Some(Cause::RetainedMissing)), (5, None)]
    {
        let mut trace = TestTrace::outside();
        let publisher = trace.persistent_client("pub");
        for number in 0..6 {
            trace.publish_qos1(publisher, &format!("s/{number}"), "1", RETAINED);
        }
        trace.publish_qos1(publisher, "s/5", "", RETAINED);
        let subscriber = trace.persistent_subscriber("sub", "s/+");
        for number in 0..delivered {
            trace.deliver_qos1(subscriber, &format!("s/{number}"), "1", RETAINED);
        }
        let words = format!(
            "{} of the 5 retained messages that it subscribed to, such as s/{delivered}",
            5 - delivered
        );
        trace.assert_mistake(cause.map(|cause| (cause, &*words)));
    }
}

#[test]
fn a_large_packet_that_ends_the_connection_is_probably_too_large() {
    for (size, is_acknowledged) in [(5_000, false), (5_000, true), (10, false)] {
        let mut trace = TestTrace::outside();
        let camera = trace.clean_client("camera");
        trace.client_sends(camera, &qos1("picture", &"x".repeat(size), NOT_RETAINED));
        if is_acknowledged {
            trace.broker_sends(camera, &Packet::PubAck(id(1).into()));
        }
        trace.cut(camera);
        let is_refused = size > 10 && !is_acknowledged;
        trace
            .assert_mistake(is_refused.then_some((Cause::TooLarge, "sent 5,014 bytes on picture")));
    }
}

#[test]
fn defaults_must_not_replace_the_retained_state() {
    const DEFAULT: &str = r#"{"a": true, "time": 1}"#;
    const CHANGED: &str = r#"{"a": false, "time": 2}"#;
    // The steps of the client after its restart: it publishes a payload, or gets the retained one.
    const PUBLISHES: bool = true;
    const GETS: bool = false;
    // Each case has such steps, and whether they are a mistake.
    let cases: [(&[(bool, &str)], bool); 5] = [
        (&[(PUBLISHES, DEFAULT), (GETS, CHANGED)], true),
        (&[(PUBLISHES, DEFAULT), (GETS, DEFAULT)], true),
        (&[(GETS, CHANGED), (PUBLISHES, DEFAULT)], true),
        (&[(GETS, CHANGED), (PUBLISHES, r#"{"a": false, "time": 3}"#)], false),
        // It keeps its state in memory or in a file.
        (&[(PUBLISHES, CHANGED), (GETS, CHANGED)], false),
    ];
    for (restart, is_mistake) in cases {
        let mut trace = TestTrace::outside();
        let card = trace.clean_client("card");
        trace.publish_qos1(card, "state", DEFAULT, RETAINED);
        trace.wait(5);
        trace.publish_qos1(card, "state", CHANGED, RETAINED);
        trace.cut(card);
        let card = trace.clean_subscriber("card", "state");
        for (publishes, payload) in restart {
            let step = if *publishes { TestTrace::publish_qos1 } else { TestTrace::deliver_qos1 };
            step(&mut trace, card, "state", payload, true);
        }
        trace.assert_mistake(
            is_mistake.then_some((Cause::Defaults, "published its defaults on state")),
        );
    }
}

/// A sensor measures 20, 21 and 20 at three starts, so it returns to its first value by chance.
/// Each case has its filter, the form of its payload, and the seconds before it publishes.
#[test]
fn new_values_at_a_start_are_not_defaults() {
    let cases = [
        ("other", "VALUE", 0),
        ("room/#", "VALUE", 0),
        ("room/#", r#"{"degrees": VALUE}"#, 0),
        // It waits for its last value, and computes the next one from it.
        ("room/air", "VALUE", 1),
    ];
    for (filter, payload, wait) in cases {
        let mut trace = TestTrace::outside();
        let mut last = None;
        for value in ["20", "21", "20"].map(|value| payload.replace("VALUE", value)) {
            let sensor = trace.clean_subscriber("sensor", filter);
            if let Some(last) = last.replace(value.clone())
                && filter != "other"
            {
                trace.deliver_qos1(sensor, "room/air", &last, RETAINED);
            }
            trace.wait(wait);
            trace.publish_qos1(sensor, "room/air", &value, RETAINED);
            trace.leave(sensor);
        }
        trace.assert_mistake(None);
    }
}

/// `card` publishes its state on `own`, but restores it from the copy that `mirror` keeps on `all`.
#[test]
fn an_older_copy_must_not_replace_the_retained_state() {
    for is_copy_older in [true, false] {
        let mut trace = TestTrace::outside();
        let card = trace.clean_client("card");
        let mirror = trace.clean_client("mirror");
        let mut messages = [(mirror, "all", r#"{"a": 1, "b": 5}"#), (card, "own", r#"{"a": 2}"#)];
        if !is_copy_older {
            messages.reverse();
        }
        for (from, topic, payload) in messages {
            trace.publish_qos1(from, topic, payload, RETAINED);
        }
        trace.cut(card);
        let card = trace.clean_subscriber("card", "all");
        trace.deliver_qos1(card, "all", r#"{"a": 1, "b": 5}"#, RETAINED);
        trace.publish_qos1(card, "own", r#"{"a": 1}"#, RETAINED);
        trace
            .assert_mistake(is_copy_older.then_some((Cause::OldCopy, "from all, which was older")));
    }
}

#[test]
fn a_subscription_that_is_not_renewed_is_named_when_a_message_is_missed() {
    for topic in ["once", "always"] {
        let mut trace = TestTrace::outside();
        let publisher = trace.persistent_client("pub");
        let first = trace.clean_subscriber("lamp", "always");
        trace.subscribe(first, "once");
        trace.cut(first);
        trace.clean_subscriber("lamp", "always");
        trace.wait(1);
        trace.publish_qos1(publisher, topic, "1", NOT_RETAINED);
        trace.assert_mistake(
            (topic == "once").then_some((Cause::NoSubscribe, "subscribe to `once` again")),
        );
        if topic == "once" {
            assert_eq!(misses(&mut trace), [(Miss::NotSubscribedAgain, 1)]);
        }
    }
}

#[test]
fn the_account_counts_what_a_client_misses_because_it_forgets_to_subscribe() {
    let mut trace = TestTrace::outside();
    let publisher = trace.persistent_client("pub");
    let first = trace.clean_subscriber("lamp", "t");
    trace.cut(first);
    trace.publish_qos1(publisher, "t", "while away", NOT_RETAINED);
    trace.clean_client("lamp");
    for payload in ["1", "2", "3"] {
        trace.publish_qos1(publisher, "t", payload, NOT_RETAINED);
        trace.publish_qos1(publisher, "other", payload, NOT_RETAINED);
        trace.wait(3);
    }
    assert_eq!(misses(&mut trace), [(Miss::CleanSession, 1), (Miss::NotSubscribedAgain, 3)]);
}

#[test]
fn clients_without_an_id_are_not_blamed_for_the_subscriptions_of_each_other() {
    for order in [["a", "b"], ["b", "a"]] {
        let mut trace = TestTrace::outside();
        let publisher = trace.persistent_client("pub");
        for old in ["a", "b"].map(|topic| trace.clean_subscriber("", topic)) {
            trace.cut(old);
        }
        let new = order.map(|topic| (trace.clean_subscriber("", topic), topic));
        trace.wait(3);
        for (subscriber, topic) in new {
            trace.publish_qos1(publisher, topic, "1", NOT_RETAINED);
            trace.deliver_qos1(subscriber, topic, "1", NOT_RETAINED);
        }
        trace.assert_mistake(None);
    }
}

pub(super) fn misses(trace: &mut TestTrace) -> Vec<(Miss, u64)> {
    trace.ledger.advance_time(trace.now);
    let account = trace.ledger.account();
    let all = account.subscribers.iter().flat_map(|subscriber| &subscriber.exceptions);
    all.map(|exception| match exception.cause.reason {
        account::Reason::Miss(miss) => (miss, exception.messages),
        other => panic!("{other:?} is no miss"),
    })
    .collect()
}

#[test]
fn a_session_without_expiry_is_a_mistake_unless_the_client_began_with_a_clean_one() {
    for begins_clean in [false, true] {
        let mut trace = TestTrace::outside();
        trace.level = ProtocolLevel::V5;
        if begins_clean {
            let first = trace.clean_client("paho");
            trace.cut(first);
        }
        trace.persistent_client("paho");
        trace.assert_mistake(
            (!begins_clean).then_some((Cause::NoExpiry, "without an expiry interval")),
        );
    }
}

#[test]
fn the_clients_that_left_first_make_room() {
    let mut trace = TestTrace::outside();
    trace.clean_client("stays");
    for number in 0..super::MAX_CLIENTS + 10 {
        let client = trace.clean_client(&format!("c{number}"));
        trace.leave(client);
    }
    let ids: Vec<_> =
        trace.ledger.clients.iter().map(|client| client.session.client.as_str()).collect();
    assert_eq!((ids.len(), &ids[..2]), (super::MAX_CLIENTS, &["stays", "c11"][..]));
}

#[test]
fn the_mistake_of_a_program_is_outdated_when_a_new_process_does_not_make_it() {
    let mut trace = TestTrace::new();
    let mut outdated = Vec::new();
    for first_payload in ["default", "default", "changed", "default"] {
        let card = trace.start_own_program("card", false);
        trace.subscribe(card, "state");
        trace.publish_qos1(card, "state", first_payload, RETAINED);
        trace.deliver_qos1(card, "state", first_payload, RETAINED);
        trace.publish_qos1(card, "state", "changed", RETAINED);
        trace.cut(card);
        outdated.push(trace.ledger.diagnoses().first().map(|diagnosis| diagnosis.is_outdated));
    }
    // The first process has no state to replace. The second makes the mistake, the third does not,
    // and the fourth makes it again.
    assert_eq!(outdated, [None, Some(false), Some(true), Some(false)]);
}
