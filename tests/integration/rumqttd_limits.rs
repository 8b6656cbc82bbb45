//! The limits of rumqttd are refused in advance, or named when a run meets them. The numbers are those of the manual.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, BridgeName, Command, System};
use twinboard_execution::trace::Event;
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::mqtt::packet::{Connect, Notice, ProtocolLevel, Subscribe, Unsubscribe};
use twinboard_messaging::mqtt::{ClientId, Filter, Packet, PacketId, QoS};

use crate::common::answer::{OPEN, assert_says};
use crate::common::client::{Client, ClientEvent};
use crate::common::live;
use crate::common::world::{BRIDGE, World, broker};
use crate::rumqttd::{
    act, at_rest, change_lines, run, run_plain, subscriber, topics_until_end, with_lines,
};

pub fn address(world: &World, board: &str) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, broker(world.snapshot(), board).port).into()
}

/// The bytes of a CONNECT with a clean session. [MQTT 3.1.1, section 3.1]
pub fn connect_packet(id: &str, keep_alive_s: u8, will_topic: Option<&str>) -> Vec<u8> {
    let length = |bytes: &[u8]| u8::try_from(bytes.len()).expect("it is short");
    let flags = if will_topic.is_some() { 0x06 } else { 0x02 };
    let mut body = vec![0, 4, b'M', b'Q', b'T', b'T', 4, flags, 0, keep_alive_s];
    let will = will_topic.into_iter().flat_map(|topic| [topic, "gone"]);
    for text in [id].into_iter().chain(will) {
        body.extend([0, length(text.as_bytes())]);
        body.extend(text.as_bytes());
    }
    [vec![0x10, length(&body)], body].concat()
}

pub fn has_note(snapshot: &Snapshot, words: &[&str]) -> bool {
    snapshot.verdict.notes_text().lines().any(|note| words.iter().all(|word| note.contains(word)))
}

pub fn wait_for_cause(world: &mut World, words: &[&str]) {
    world.wait_until(&format!("a cause with {words:?}"), |snapshot| has_note(snapshot, words));
}

/// One board `hub` with this engine. `more` follows its table in `scenario.toml`.
pub fn hub(engine: &str, conf: &str, more: &str) -> Result<System, String> {
    let scenario = format!(
        "title = 'Hub'\n[[board]]\nname = 'hub'\nconf = 'hub.conf'\nengine = '{engine}'\n{more}\n"
    );
    let files = [
        ("scenario.toml".to_owned(), scenario),
        ("hub.conf".to_owned(), format!("{OPEN}{conf}\n")),
    ];
    let opened = Folder::of("hub", files.into()).open("host").expect("valid files");
    System::new("hub", opened)
}

/// Runs a test without the journal, and with it.
fn run_hub(test: impl Fn(&mut World)) {
    run_hub_with("", &test);
    run_hub_with("persistence true", test);
}

pub fn run_hub_with(conf: &str, test: impl FnOnce(&mut World)) {
    let data = tempfile::tempdir().expect("a folder");
    let mut world =
        World::of(live::start(hub("rumqttd", conf, "").expect("a system"), data.path()));
    test(&mut world);
    world.end();
}

/// Publishes on `prefix/0`, `prefix/1` and so on, and returns these topics when all are acknowledged.
pub fn publish_many(
    writer: &mut Client,
    prefix: &str,
    count: usize,
    payload: &str,
    qos: QoS,
    retain: bool,
) -> Vec<String> {
    let topics: Vec<_> = (0..count).map(|number| format!("{prefix}/{number}")).collect();
    for topic in &topics {
        writer.publish(topic, payload, qos, retain).expect("sent");
    }
    writer.finish().expect("acknowledged");
    topics
}

#[test]
fn what_a_scenario_shows_in_advance_is_refused_by_name() {
    let program =
        |keys: &str| format!("[[board.program]]\nname = 'guest'\nkind = 'client'\n{keys}");
    let console = |line: &str| format!("[[step]]\nconsole = '{line}'");
    let message =
        "topics = ['a']\n[[step]]\nmessage = { program = 'guest', topic = 'été', payload = '1' }";
    let sensors = "[[board.program]]\nname = 'guest'\nkind = 'sensors'\nclient_id = 'hall/door'\n\
                   sensors = [{ name = 'door' }]\ntopics = [{ topic = 'hall', publish = true }]";
    for (more, words) in [
        (program("topics = ['a']\nmqtt = 5"), ["guest", "MQTT 5"]),
        (sensors.to_owned(), ["guest", "hall/door"]),
        (program("topics = ['$SYS/#']"), ["guest", "$SYS/#"]),
        (program("publish = [{ topic = 'été', payload = '1', every = 1 }]"), ["guest", "été"]),
        (program(message), ["step in line", "été"]),
        (console("mosquitto_sub -t a -V 31"), ["step in line", "not MQTT 3.1"]),
        (console("mosquitto_sub -t a -I a/"), ["step in line", "client id"]),
        (console("mosquitto_sub -t a --will-topic été"), ["step in line", "été"]),
        (console("mosquitto_sub -t $share/g/a -c -i me -q 1"), ["step in line", "$share/g/a"]),
        (
            "balancer = { name = 'front', port = 1900, targets = ['hub'] }".to_owned(),
            ["front", "$health"],
        ),
    ] {
        let error = hub("rumqttd", "", &more).expect_err(&more);
        assert_says(&error, &["rumqttd", words[0], words[1]], &[]);
        hub("native", "", &more).expect("only rumqttd has this limit");
    }
}

#[test]
fn the_advice_names_only_engines_that_can_run_the_file() {
    for (conf, named, not_named) in [
        ("retain_available false", "native and mosquitto support", "no engine"),
        ("cluster_node one", "engine native supports", "mosquitto support"),
        (
            "connection b\naddress localhost:1999\ntopic # in 1\npeer true",
            "engine native supports",
            "mosquitto support",
        ),
        ("plugin /lib/store.so", "engine mosquitto supports", "native"),
    ] {
        assert_says(&hub("rumqttd", conf, "").expect_err(conf), &[named], &[not_named]);
    }
}

#[test]
fn a_client_that_is_turned_away_gets_a_cause() {
    run_hub(|world| {
        let address = address(world, "hub");
        let mut modern = Client::new("modern", true).with_version(ProtocolLevel::V5);
        modern.connect(address).expect_err("it is refused");
        wait_for_cause(world, &["modern", "not MQTT 5"]);
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream.write_all(&connect_packet("patient", 0, None)).expect("sent");
        wait_for_cause(world, &["patient", "keep-alive of 0"]);
    });
}

#[test]
fn a_filter_that_rumqttd_does_not_take_fails_and_the_connection_stays() {
    run_hub(|world| {
        let mut viewer = Client::new("viewer", false);
        viewer.connect(address(world, "hub")).expect("it connects");
        // The return codes are those of MQTT 3.1.1, section 3.9.3.
        let requests: [(&[&str], &[u8]); 3] = [
            (&["$SYS/#", "t", "$x"], &[0x80, 1, 0x80]),
            (&["$SYS/broker/uptime"], &[0x80]),
            (&["u", "$share/g/v"], &[1, 0x80]),
        ];
        for (id, (filters, codes)) in (100..).zip(requests) {
            let filters = filters.iter().map(|text| Filter::parse(text).expect("a filter"));
            let filters = filters.map(|filter| (filter, QoS::AtLeastOnce.into())).collect();
            let request = Subscribe::new(PacketId::new(id).expect("not 0"), filters);
            viewer.send(&Packet::Subscribe(request)).expect("it is connected");
            let answer = viewer.read(Duration::from_mins(1)).expect("it is connected");
            let Some(Packet::SubAck(answer)) = answer else { panic!("{answer:?}") };
            assert_eq!(
                answer.reasons.iter().map(|reason| reason.code()).collect::<Vec<_>>(),
                codes
            );
        }
        viewer.publish("t", "1", QoS::AtLeastOnce, false).expect("it is connected");
        while !matches!(viewer.receive().expect("a packet"), ClientEvent::Arrived(_)) {}
        wait_for_cause(world, &["viewer", "$SYS/#", "begins with $"]);
        wait_for_cause(world, &["viewer", "$share/g/v", "can crash"]);
    });
}

#[test]
fn more_than_200_retained_messages_are_not_lost_and_no_disk_is_blamed() {
    run_hub(|world| {
        let mut writer = subscriber(world, "hub", "writer");
        publish_many(&mut writer, "r", 220, "1", QoS::AtLeastOnce, true);
        let mut reader = subscriber(world, "hub", "r/#");
        let copies = if broker(world.snapshot(), "hub").persistent { 200 } else { 100 };
        for _ in 0..copies {
            while !matches!(reader.receive().expect("a packet"), ClientEvent::Arrived(_)) {}
        }
        // This takes longer than the second in which the verdict does not check a new retained message.
        wait_for_cause(world, &[&format!(" {} of the 220", 220 - copies), "rumqttd"]);
        world.execute_ok(Command::Judge);
        let verdict = format!("{:?}", world.snapshot().verdict);
        assert_says(&verdict, &["breaches: []", "more than the 200"], &["disk", "persistence"]);
    });
}

#[test]
fn an_empty_message_is_named_when_it_deletes_a_retained_one() {
    run_hub(|world| {
        let mut writer = subscriber(world, "hub", "writer");
        publish_many(&mut writer, "state", 1, "on", QoS::AtLeastOnce, true);
        publish_many(&mut writer, "state", 1, "", QoS::AtLeastOnce, false);
        wait_for_cause(world, &["state/0", "empty message"]);
        // The verdict checks a retained message only after a second.
        let is_found = (0..300).any(|_| {
            world.execute_ok(Command::Judge);
            !world.snapshot().verdict.breaches.is_empty()
        });
        assert!(is_found);
        assert_says(&format!("{:?}", world.snapshot().verdict), &["state/0"], &["disk"]);
    });
}

/// A client that has subscribed to `ID/#`, and has left.
fn sleeper(world: &World, id: &str) -> Client {
    let mut sleeper = Client::new(id, false);
    sleeper.may_reuse_ids = true;
    sleeper.connect(address(world, "hub")).expect("it connects");
    sleeper.subscribe(&format!("{id}/#"), QoS::ExactlyOnce).expect("it subscribes");
    let disconnect = Packet::Disconnect(Notice::default());
    sleeper.send(&disconnect).expect("sent");
    sleeper.receive().expect_err("the broker closes the connection");
    sleeper
}

/// Queues messages for an offline client, and returns the topics that were sent and those that it receives.
fn backlog(world: &World, id: &str, count: usize, size: usize) -> (Vec<String>, Vec<String>) {
    let mut sleeper = sleeper(world, id);
    let mut writer = subscriber(world, "hub", &format!("for_{id}"));
    let sent = publish_many(&mut writer, id, count, &"x".repeat(size), QoS::ExactlyOnce, false);
    publish_many(&mut writer, &format!("{id}/end"), 1, "end", QoS::ExactlyOnce, false);
    sleeper.connect(address(world, "hub")).expect("it connects");
    (sent, topics_until_end(&mut sleeper))
}

#[test]
fn a_queue_holds_almost_2_mib_and_its_limits_are_named() {
    run_hub(|world| {
        let (sent, received) = backlog(world, "fits", 1_900, 1_000);
        assert_eq!(received, sent);
        if !broker(world.snapshot(), "hub").persistent {
            wait_for_cause(world, &["packet id", "rumqttd"]);
        }
        assert!(!has_note(world.snapshot(), &["dropped the oldest"]));
        let (sent, received) = backlog(world, "overflows", 200, 20_000);
        assert!(received.len() < sent.len() && sent.ends_with(&received));
        wait_for_cause(world, &["overflows", "dropped the oldest", "rumqttd"]);
    });
}

#[test]
fn what_a_full_queue_has_dropped_is_not_called_queued() {
    run_hub(|world| {
        let mut sleeper = sleeper(world, "sleeper");
        let mut writer = subscriber(world, "hub", "writer");
        sleeper.connection = None;
        world.wait_until("the trace has the end of that connection", |snapshot| {
            snapshot.entries.iter().any(|entry| {
                matches!(&entry.event, Event::ConnectionEnded { connection, .. }
                    if connection.client == Some(ClientId::new("sleeper")))
            })
        });
        // The first messages are judged before they are dropped.
        for (prefix, count) in [("sleeper/first", 50), ("sleeper", 150)] {
            publish_many(&mut writer, prefix, count, &"x".repeat(20_000), QoS::AtLeastOnce, false);
            world.execute_ok(Command::Judge);
        }
        let account = &world.snapshot().lab.account;
        let [queued, missed] = [Outcome::OnItsWay, Outcome::Missed].map(|it| account.count(it));
        let waiting = world.snapshot().verdict.counts.waiting;
        sleeper.connect(address(world, "hub")).expect("it connects");
        let mut got = 0;
        loop {
            let ClientEvent::Arrived(publish) = sleeper.receive().expect("a packet") else {
                continue;
            };
            got += 1;
            if publish.topic.as_str() == "sleeper/149" {
                break;
            }
        }
        assert!(queued <= got && got < 200, "{queued} were called queued, and {got} came");
        assert_eq!(waiting, queued);
        if broker(world.snapshot(), "hub").persistent {
            assert_eq!([queued, missed], [got, 200 - got]);
        }
    });
}

#[test]
fn a_group_that_keeps_up_is_not_told_of_a_full_queue() {
    run_hub(|world| {
        let mut worker = Client::new("worker", true);
        worker.connect(address(world, "hub")).expect("it connects");
        worker.subscribe("$share/g/a/#", QoS::AtLeastOnce).expect("it subscribes");
        let mut writer = subscriber(world, "hub", "writer");
        for _ in 0..200 {
            publish_many(&mut writer, "a", 1, &"x".repeat(20_000), QoS::AtLeastOnce, false);
            worker.receive().expect("the message");
        }
        world.execute_ok(Command::Judge);
        assert!(!has_note(world.snapshot(), &["dropped the oldest"]));
    });
}

#[test]
fn a_message_that_rumqttd_has_refused_is_not_called_queued() {
    run_hub(|world| {
        let mut sleeper = sleeper(world, "sleeper");
        sleeper.connect(address(world, "hub")).expect("it connects");
        sleeper.subscribe("+/x", QoS::AtLeastOnce).expect("it subscribes");
        drop(sleeper);
        let large = "x".repeat(1 << 20);
        for (topic, payload, qos) in [
            ("été/x", "1", QoS::AtMostOnce),
            ("été/x", "2", QoS::AtLeastOnce),
            ("large/x", &large, QoS::ExactlyOnce),
        ] {
            let mut writer = subscriber(world, "hub", "writer");
            // The broker may close the connection before all is written.
            let _ = writer.publish(topic, payload, qos, true);
            writer.receive().expect_err("its connection is closed");
        }
        world.wait_until("all are missed", |snapshot| {
            let account = &snapshot.lab.account;
            account.count(Outcome::OnItsWay) == 0 && account.count(Outcome::Missed) >= 2
        });
    });
}

#[test]
fn a_will_that_the_keep_alive_timer_holds_back_has_its_cause() {
    check_silent_subscriber(b"\x82\x06\0\x01\0\x01t\0");
}

#[test]
fn the_will_of_a_silent_member_of_a_group_has_that_cause_too() {
    check_silent_subscriber(b"\x82\x0f\0\x01\0\x0a$share/g/t\0");
}

/// `subscribe` has the bytes of a SUBSCRIBE that matches the topic `t`.
fn check_silent_subscriber(subscribe: &[u8]) {
    run_hub(|world| {
        let mut clock = subscriber(world, "hub", "clock");
        let mut silent_clients = Vec::new();
        for tick in 0.. {
            // On a busy machine, a pause between two ticks may let the timer expire.
            if tick % 50 == 0 {
                let mut stream = TcpStream::connect(address(world, "hub")).expect("it listens");
                let connect = connect_packet(&format!("silent{tick}"), 1, Some("status"));
                stream.write_all(&[&connect[..], subscribe].concat()).expect("sent");
                silent_clients.push(stream);
            }
            clock.publish("t", "1", QoS::AtMostOnce, false).expect("sent");
            world.execute_ok(Command::Judge);
            if has_note(world.snapshot(), &["silent", "keep-alive of 1 s", "rumqttd"]) {
                break;
            }
            assert!(tick < 300, "{:?}", world.snapshot().verdict.notes);
        }
    });
}

/// Retains messages for four rules at `from`, and waits until they are at `to` again after its restart.
fn check_retained_after_restart(from: &str, to: &str, more_lines: &str) {
    let rules = "topic a/# both 1\ntopic b/# both 1\ntopic c/# both 1\ntopic d/# both 1\n";
    let system = with_lines(&["rumqttd"], &format!("{rules}{more_lines}")).expect("a system");
    run_plain(system, |world| {
        let mut writer = subscriber(world, from, "writer");
        let mut missing = BTreeSet::new();
        for (prefix, count) in [("a", 199), ("b", 150), ("c", 201), ("d", 1)] {
            missing.extend(publish_many(&mut writer, prefix, count, "1", QoS::AtLeastOnce, true));
        }
        missing.retain(|topic| !topic.starts_with("c/"));
        act(world, to, Action::Restart);
        let mut reader = subscriber(world, to, "reader");
        // Only with QoS 0, and one filter at a time, does it get up to 200 that have crossed already.
        for filter in ["a/#", "b/#", "d/#"] {
            reader.subscribe(filter, QoS::AtMostOnce).expect("it subscribes");
        }
        while !missing.is_empty() {
            if let ClientEvent::Arrived(publish) = reader.receive().expect("a retained message") {
                missing.remove(publish.topic.as_str());
            }
        }
        wait_for_cause(world, &["c/#", "may be missing", "200"]);
        assert!(!has_note(world.snapshot(), &["a/#", "may be missing"]));
    });
}

#[test]
fn the_relay_brings_the_retained_messages_of_each_rule_from_a_resumed_session() {
    check_retained_after_restart("board1", "board2", "");
    check_retained_after_restart("board2", "board1", "");
}

#[test]
fn the_relay_brings_the_retained_messages_of_each_rule_from_a_new_session() {
    check_retained_after_restart("board1", "board2", "cleansession true\n");
}

/// With the journal, no restart loses them, so only a new rule has retained messages to bring.
#[test]
fn a_new_rule_of_the_relay_brings_200_retained_messages_and_says_if_more_may_be_missing() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(with_lines(&["rumqttd"], "").expect("a system"), data.path());
    let mut writer = subscriber(&world, "board1", "writer");
    publish_many(&mut writer, "a", 199, "1", QoS::AtLeastOnce, true);
    publish_many(&mut writer, "c", 201, "1", QoS::AtLeastOnce, true);
    change_lines(&mut world, &["rumqttd"], "topic a/# in 1\ntopic c/# in 1\n");
    wait_for_cause(&mut world, &["c/#", "may be missing", "200"]);
    world.wait_until("they have crossed, beside the sensors' two", |snapshot| {
        broker(snapshot, "board2").counts.retained >= 199 + 200 + 2
    });
    assert!(!has_note(world.snapshot(), &["a/#", "may be missing"]));
    world.end();
}

/// Queues more than 100 messages at each broker while the relay is stopped, and reads them at the other.
fn check_backlogs_in_both_directions(world: &mut World, qos: QoS) {
    let relay = |action| Command::Bridge { bridge: BridgeName::new(BRIDGE), action };
    at_rest(world, relay(Action::Stop));
    let mut witness = subscriber(world, "board2", "+");
    let backlogs = [("board1", "board2"), ("board2", "board1")].map(|(from, to)| {
        let mut reader = subscriber(world, to, &format!("{from}/#"));
        reader.may_reuse_ids = true;
        let mut writer = subscriber(world, from, "writer");
        let sent = publish_many(&mut writer, from, 250, "1", qos, false);
        publish_many(&mut writer, &format!("{from}/end"), 1, "end", qos, false);
        (sent, reader)
    });
    world.execute_ok(relay(Action::Start));
    for (sent, mut reader) in backlogs {
        assert_eq!(topics_until_end(&mut reader), sent);
    }
    witness.publish("last", "end", QoS::AtMostOnce, false).expect("sent");
    assert_eq!(topics_until_end(&mut witness), [""; 0], "nobody has published these");
}

/// rumqttd acknowledges nothing to a client that has 100 of its messages unacknowledged, and the
/// relay acknowledges only what the other broker has.
#[test]
fn backlogs_in_both_directions_do_not_wait_for_each_other() {
    for (lines, qos) in [
        ("topic board1/# in 1\ntopic board2/# out 1\n", QoS::AtLeastOnce),
        ("topic board1/# in 2\ntopic board2/# out 2\n", QoS::ExactlyOnce),
        ("topic board1/# both 1\ntopic board2/# both 2\n", QoS::ExactlyOnce),
        ("topic board1/# in 1\ntopic board2/# out 1\ntry_private false\n", QoS::AtLeastOnce),
    ] {
        let system = with_lines(&["rumqttd"], lines).expect("a system");
        run(system, |world| check_backlogs_in_both_directions(world, qos));
    }
}

#[test]
fn the_relay_keeps_a_fatal_topic_from_rumqttd() {
    let system = with_lines(&["board1=rumqttd"], "topic +/salon out 1\n").expect("a system");
    run(system, |world| {
        let mut reader = subscriber(world, "board1", "+/salon");
        let mut writer = subscriber(world, "board2", "writer");
        for (topic, payload) in [("état/salon", "1"), ("light/salon", "1"), ("end/salon", "end")] {
            writer.publish(topic, payload, QoS::AtLeastOnce, false).expect("sent");
        }
        assert_eq!(topics_until_end(&mut reader), ["light/salon"]);
        wait_for_cause(world, &["bridge_to_broker1", "état/salon", "dropped"]);
    });
}

#[test]
fn a_pubrel_from_an_earlier_connection_does_not_lock_its_client_out() {
    run_hub_with("", |world| {
        let mut reader = subscriber(world, "hub", "later/#");
        let mut writer = Client::new("writer", false);
        writer.connect(address(world, "hub")).expect("it connects");
        writer.publish("cut", "1", QoS::ExactlyOnce, false).expect("sent");
        // It reads the PUBREC, but not the PUBCOMP, and so it repeats its PUBREL.
        writer.receive().expect("the PUBREC");
        assert_eq!(writer.unfinished(), 1);
        writer.connect(address(world, "hub")).expect("it connects again");
        let sent = publish_many(&mut writer, "later", 3, "1", QoS::ExactlyOnce, false);
        publish_many(&mut writer, "later", 1, "end", QoS::ExactlyOnce, false);
        assert_eq!(topics_until_end(&mut reader), sent);
        writer.ping().expect("its own PINGREQ is answered");
    });
}

#[test]
fn the_password_of_a_second_connect_is_not_logged() {
    run_hub(|world| {
        let connect = Connect {
            client_id: ClientId::new("second-id"),
            username: Some("me".to_owned()),
            password: Some("S3CRET".into()),
            ..Connect::unknown(ProtocolLevel::V311)
        };
        let mut client = subscriber(world, "hub", "twice");
        client.send(&Packet::Connect(Box::new(connect))).expect("sent");
        let log = |snapshot: &Snapshot| -> String {
            let lines = snapshot.entries.iter().filter_map(|entry| match &entry.event {
                Event::EngineSays { line, .. } => Some(line.clone()),
                _ => None,
            });
            lines.collect()
        };
        world.wait_until("the packet is logged", |snapshot| log(snapshot).contains("second-id"));
        assert_says(&log(world.snapshot()), &[], &["S3CRET"]);
    });
}

#[test]
fn without_the_journal_an_unsubscribe_in_a_resumed_session_is_ignored() {
    run_hub_with("", |world| {
        let mut reader = Client::new("reader", false);
        reader.connect(address(world, "hub")).expect("it connects");
        reader.subscribe("news/#", QoS::AtLeastOnce).expect("it subscribes");
        assert!(reader.connect(address(world, "hub")).expect("it connects again"));
        let filters = vec![Filter::parse("news/#").expect("a filter")];
        let id = PacketId::new(99).expect("an id");
        reader.send(&Packet::Unsubscribe(Unsubscribe::new(id, filters))).expect("sent");
        reader.ping().expect("it was read");
        wait_for_cause(world, &["keeps `reader` subscribed to news/#"]);
        let mut writer = subscriber(world, "hub", "writer");
        let sent = publish_many(&mut writer, "news", 1, "1", QoS::AtLeastOnce, false);
        publish_many(&mut writer, "news", 1, "end", QoS::AtLeastOnce, false);
        assert_eq!(topics_until_end(&mut reader), sent);
    });
}
