//! Each format of a report, and a saved trace, say what the subscribers have missed or got twice.

use serde_json::Value;
use tempfile::TempDir;
use twinboard_configuration::system::{CableName, Command};
use twinboard_execution::verdict::account::{Outcome, SubscriberName};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::{Notice, ProtocolLevel};
use twinboard_messaging::mqtt::{Message, Packet, QoS, Topic};

use crate::common::answer::{answer_in, assert_says, with_script};
use crate::common::client::Client;
use crate::common::world::{BRIDGE, World, broker, dual_board, dual_board_on};
use crate::rumqttd::at_rest;
use crate::rumqttd_limits::address;

pub fn replace(folder: &TempDir, file: &str, old: &str, new: &str) {
    let path = folder.path().join(file);
    let text = std::fs::read_to_string(&path).expect("a file");
    assert!(text.contains(old), "{file} lacks {old}");
    std::fs::write(path, text.replace(old, new)).expect("a file");
}

fn account_of(report: &str, subscriber: &str) -> Value {
    let start = report.find("{\n").expect("JSON");
    let report: Value = serde_json::from_str(&report[start..]).expect("JSON");
    let mut all = report["account"].as_array().expect("a list").iter();
    all.find(|one| one["subscriber"] == subscriber).expect("the subscriber").clone()
}

#[test]
fn each_report_has_the_misses_and_duplicates_that_mqtt_allows() {
    let folder = with_script(
        "counting",
        &[
            "wait = 2",
            "fault = { cable = 'bridge_to_broker2', cut_before = { packet = 'PUBACK' } }",
            "publish = { program = 'counter', count = 1 }",
            "wait_until = { counted = { program = 'tally2', received = 1, doubled = 1 } }",
            "stop = { program = 'tally2' }",
            "wait = 1",
            "publish = { program = 'counter', count = 3 }",
            "wait = 1",
        ],
    );
    replace(&folder, "board1.conf", "count out 2", "count out 1");
    replace(&folder, "scenario.toml", "name = \"tally2\"", "name = 'tally2'\nclean_session = true");
    let sentences = [
        "`tally2` missed 3 of 4 messages: the subscriber was disconnected, and had a clean session",
        "`tally2` got 1 message twice: a PUBACK did not arrive on the connection of the bridge",
    ];
    let report = |format| {
        let (said, status) =
            answer_in(folder.path(), &["sim", "--format", format, "--trace", "t.jsonl"]);
        assert_eq!(status, Some(0), "{said}");
        said
    };
    for format in ["text", "junit", "html"] {
        assert_says(&report(format), &sentences, &["`tally1` ", "0</b> deliveries lost"]);
    }
    assert!(report("text").ends_with("; 3 messages missed, 1 message duplicated\n"));
    let tally = account_of(&report("json"), "tally2");
    let counts = ["should_get", "once", "duplicated", "missed", "unknown"].map(|key| &tally[key]);
    assert_eq!(counts, [4, 0, 1, 3, 0].map(Value::from).each_ref());
    let trace = folder.path().join("t.jsonl").display().to_string();
    assert_says(&crate::common::twinboard(&["trace", &trace, "--verdict"]), &sentences, &[]);
}

#[test]
fn the_last_line_names_a_bridge_that_never_connects() {
    let folder = with_script("dual-board", &["wait = 20"]);
    replace(&folder, "board2.conf", "localhost:1883", "localhost:1893");
    let (said, _) = answer_in(folder.path(), &["sim"]);
    let last = said.lines().last().expect("a report");
    assert_says(last, &["`bridge_to_broker1` is not connected", "localhost:1893"], &[]);
}

#[test]
fn the_last_line_names_a_broken_promise() {
    let steps = ["power_off = 'board1'", "erase_disk = 'board1'", "power_on = 'board1'"];
    let folder =
        with_script("dual-board", &[&[AGREE, "wait = 2"], &steps[..], &["wait = 9"]].concat());
    let (said, _) = answer_in(folder.path(), &["sim"]);
    // Board 1 had the sessions of its monitor and of the bridge.
    assert_says(said.lines().last().expect("a report"), &["FAILED", "2 sessions lost"], &[]);
}

#[test]
fn a_queue_that_mosquitto_had_not_saved_is_told_from_one_that_was_erased() {
    let (kill, start) = ("kill = { broker = 'board2' }", "start = { broker = 'board2' }");
    let (off, on) = ("power_off = 'board2'", "power_on = 'board2'");
    let unsaved = "was killed or lost power before it had saved";
    let failures: [(&[&str], _); 3] = [
        (&[kill, start], unsaved),
        (&[off, on], unsaved),
        (&[off, "erase_disk = 'board2'", on], "lost the session or the queue"),
    ];
    for (failure, cause) in failures {
        let queue = [
            "wait = 2",
            "stop = { program = 'tally2' }",
            "publish = { program = 'counter', count = 3 }",
            "wait = 2",
        ];
        let back = ["wait = 1", "restart = { program = 'tally2' }", "wait = 40"];
        let folder = with_script("counting", &[&queue[..], failure, &back].concat());
        let imitation = "\npersistence true\nlike_mosquitto true";
        replace(&folder, "board2.conf", "\npersistence true", imitation);
        let (said, _) = answer_in(folder.path(), &["sim"]);
        let sentence = format!("`tally2` missed 3 of 3 messages: the broker of `board2` {cause}");
        assert_says(&said, &[&sentence], &[]);
    }
}

#[test]
fn a_refused_step_between_other_commands_is_the_one_that_is_reported() {
    let (cut, mend) = ("cut = 'bridge_to_broker1'", "mend = 'bridge_to_broker1'");
    let stop = "stop = { program = 'card1_monitor' }";
    let folder = with_script("dual-board", &["wait = 2", cut, stop, CLICK, mend, cut, mend]);
    let (said, _) = answer_in(folder.path(), &["sim", "--format", "json"]);
    let report: Value =
        serde_json::from_str(&said[said.find("{\n").expect("JSON")..]).expect("JSON");
    let steps = report["steps"].as_array().expect("a list").iter();
    let failed: Vec<_> = steps.map(|step| step["failed"].is_string()).collect();
    assert_eq!(failed, [false, false, false, true, false, false, false], "{said}");
}

const AGREE: &str = "wait_until = { agree = true }\nwithin = 60";
const QUIET: &str = "wait_until = { quiet = true }\nwithin = 60";
const CLICK: &str = "toggle = { program = 'card1_monitor', sensor = 1 }";
const BRIDGE_IS_UP: &str = "wait_until = { connected = 'bridge_to_broker1' }\nwithin = 60";
const BRIDGE_IS_DOWN: &str = "wait_until = { disconnected = 'bridge_to_broker1' }\nwithin = 60";

fn without_persistence(steps: &[&str]) -> TempDir {
    let folder = with_script("dual-board", steps);
    for file in ["board1.conf", "board2.conf"] {
        replace(&folder, file, "\npersistence true", "\npersistence false");
    }
    folder
}

fn on_rumqttd(folder: &TempDir, more: &[&str]) -> String {
    let arguments = ["run", "--engine=rumqttd", "--ports=auto", "--data=data"];
    answer_in(folder.path(), &[&arguments, more].concat()).0
}

fn break_at(packet: &str) -> String {
    format!("fault = {{ cable = 'bridge_to_broker1', cut_before = {{ packet = '{packet}' }} }}")
}

#[test]
fn a_loss_at_a_cut_is_counted_once_and_called_rumqttds_fault() {
    let fault = break_at("PUBREL");
    // The verdict calls a message lost two seconds after the broker could have sent it.
    let steps = [AGREE, QUIET, &fault, CLICK, BRIDGE_IS_DOWN, BRIDGE_IS_UP, "wait = 4"];
    let said = on_rumqttd(&without_persistence(&steps), &[]);
    let expected =
        ["broken  a broker lost", "missed 1 message", "rumqttd then forgets the message"];
    assert_says(&said, &expected, &["disk", "more of the kind"]);
    assert_eq!(said.matches("\n  lost: ").count(), 1, "{said}");
}

#[test]
#[ignore = "needs mosquitto"]
fn a_resend_of_rumqttd_that_mosquitto_delivers_once_is_no_duplicate() {
    let fault = break_at("PUBREC");
    let steps = [AGREE, QUIET, &fault, CLICK, BRIDGE_IS_DOWN, AGREE];
    let said = on_rumqttd(&without_persistence(&steps), &["--engine=board2=mosquitto"]);
    assert_says(&said, &["PASSED"], &["duplicated", "twice"]);
}

/// At rumqttd, a restarted monitor has a second connection for a moment.
#[test]
fn a_monitor_stays_in_the_account_after_its_restart_on_rumqttd() {
    let missed =
        "message = { program = 'card1_monitor', topic = 'sensors/card1', payload = '{}', qos = 2 }";
    let restart = "restart = { program = 'card2_monitor' }";
    let cut = "cut = 'bridge_to_broker1'";
    let steps = [AGREE, QUIET, restart, AGREE, QUIET, cut, BRIDGE_IS_DOWN, missed, "wait = 4"];
    let folder = with_script("dual-board", &steps);
    replace(&folder, "board2.conf", "\nrestart_timeout", "\ncleansession true\nrestart_timeout");
    let monitor = account_of(&on_rumqttd(&folder, &["--format=json"]), "card2_monitor");
    assert_eq!(monitor["missed"], 1, "{monitor}");
}

/// rumqttd resends under new packet ids, and each second click of a sensor has the same payload.
#[test]
fn equal_messages_after_a_resend_of_rumqttd_are_not_called_missed() {
    let fault = "fault = { cable = 'bridge_to_broker1', direction = 'in', cut_before = { packet = 'PUBLISH' } }";
    let shows = |state| {
        format!(
            "wait_until = {{ shows = {{ program = 'global_display', sensor = 1, as = '{state}' }} }}\nwithin = 60"
        )
    };
    let (ko, ok) = (&*shows("ko"), &*shows("ok"));
    let steps = [AGREE, QUIET, CLICK, ko, QUIET, fault, CLICK, ok, CLICK, ko, CLICK, ok];
    let folder = without_persistence(&steps);
    let monitor = account_of(&on_rumqttd(&folder, &["--format=json"]), "card2_monitor");
    assert!(monitor["missed"] == 0 && monitor["duplicated"] == 0, "{monitor}");
}

/// Each client publishes with QoS 0 and leaves, as `mosquitto_pub` does.
#[test]
fn a_cut_bridge_is_the_cause_for_publishers_with_and_without_an_id() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let cable = |command| Command::Cable { cable: CableName::new(BRIDGE), command };
    world.wait_until_agreed();
    at_rest(&mut world, cable(CableCommand::cut()));
    world.wait_until("board 1 has noticed the cut", |snapshot| {
        broker(snapshot, "board1").sessions.iter().any(|session| !session.connected)
    });
    for id in ["", "me"] {
        for level in [ProtocolLevel::V311, ProtocolLevel::V5] {
            let mut client = Client::new(id, true).with_version(level);
            client.connect(address(&world, "board1")).expect("it connects");
            client.publish("sensors/card1", "{}", QoS::AtMostOnce, false).expect("sent");
            client.send(&Packet::Disconnect(Notice::default())).expect("sent");
            client.receive().expect_err("the broker closes the connection");
        }
    }
    world.wait_until("all are missed", |it| it.lab.account.count(Outcome::Missed) == 4);
    for (_, miss) in world.snapshot().lab.account.exceptions(&[Outcome::Missed]) {
        assert_says(&miss.why(), &["`bridge_to_broker1` was disconnected", "QoS 0"], &[]);
    }
    world.end();
}

/// A device and its neighbour at the broker `near`, and `alarm` behind the bridge `link`.
fn near_and_far(rule: &str, will: &str, steps: &[&str]) -> TempDir {
    let listener = |port| format!("listener {port} 127.0.0.1\nallow_anonymous true\n");
    let bridge = "connection link\naddress 127.0.0.1:1884\nrestart_timeout 1";
    let reader = |name| format!("{{ name = '{name}', kind = 'client', topics = ['#'] }}");
    let will = format!("will = {{ topic = 'status', payload = 'gone', {will} }}");
    let mut scenario = format!(
        "title = 'Wills'\n[[board]]\nname = 'near'\nconf = 'near.conf'\n\
         program = [{{ name = 'device', kind = 'client', {will} }}, {}]\n\
         [[board]]\nname = 'far'\nconf = 'far.conf'\nprogram = [{}]\n",
        reader("neighbour"),
        reader("alarm")
    );
    // The account does not count this message, which shows that all have subscribed.
    let ready = "topic = 'twinboard/ready', payload = 'yes'";
    let start = [
        DEVICE_IS_ONLINE.to_owned(),
        "wait_until = { connected = 'link' }\nwithin = 60".to_owned(),
        format!("message = {{ program = 'device', {ready}, qos = 1, retain = true }}"),
        format!("wait_until = {{ received = {{ program = 'neighbour', {ready} }} }}\nwithin = 60"),
        format!("wait_until = {{ received = {{ program = 'alarm', {ready} }} }}\nwithin = 60"),
    ];
    for step in start.iter().map(String::as_str).chain([QUIET]).chain(steps.iter().copied()) {
        scenario += &format!("[[step]]\n{step}\n");
    }
    let folder = tempfile::tempdir().expect("a folder");
    for (file, text) in [
        ("near.conf", format!("{}{bridge}\n{rule}\ntopic twinboard/ready out 1\n", listener(1883))),
        ("far.conf", listener(1884)),
        ("scenario.toml", scenario),
    ] {
        std::fs::write(folder.path().join(file), text).expect("a file");
    }
    folder
}

const DEVICE_IS_ONLINE: &str = "wait_until = { online = 'device' }\nwithin = 60";
const CUT_LINK: [&str; 2] = ["cut = 'link'", "wait_until = { disconnected = 'link' }\nwithin = 60"];

fn wills_are_counted_on(engine: &str) {
    let gets = |program, topic| {
        let message = format!("program = '{program}', topic = '{topic}', payload = 'gone'");
        format!("wait_until = {{ received = {{ {message} }} }}\nwithin = 60")
    };
    let death = ["kill = { program = 'device' }", &gets("neighbour", "status")];
    let arrival = ["mend = 'link'", &gets("alarm", "a/status")];
    for (is_clean, will, steps, outcome) in [
        (false, "qos = 0, retain = false", [death, arrival].concat(), "once"),
        (false, "qos = 1, retain = false", [CUT_LINK, death, arrival].concat(), "once"),
        (true, "qos = 1, retain = true", [CUT_LINK, death, arrival].concat(), "once"),
        (true, "qos = 1, retain = false", [CUT_LINK, death].concat(), "missed"),
    ] {
        let rule = format!("cleansession {is_clean}\ntopic status out 1 \"\" a/");
        let folder = near_and_far(&rule, will, &[&steps[..], &[QUIET]].concat());
        let arguments = ["run", "--engine", engine, "--ports=auto", "--data=data", "--format=json"];
        let (report, _) = answer_in(folder.path(), &arguments);
        assert_eq!(account_of(&report, "neighbour")["once"], 1, "{report}");
        let alarm = account_of(&report, "alarm");
        // mosquitto queues a retained message for its bridge at each attempt to connect.
        let is_right = alarm[outcome] == 1 || (outcome == "once" && alarm["retained_again"] == 1);
        assert!(is_right && alarm["should_get"] == 1, "{rule}, {will}: {alarm}");
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn wills_are_counted_on_mosquitto() {
    wills_are_counted_on("mosquitto");
}

#[test]
fn wills_are_counted_on_rumqttd() {
    wills_are_counted_on("rumqttd");
}

#[test]
fn nobody_misses_the_will_of_a_client_whose_broker_is_killed() {
    let steps = ["kill = { broker = 'near' }", CUT_LINK[1], "wait_until = { offline = 'device' }"];
    let said = on_rumqttd(&near_and_far("topic status out 1", "qos = 0", &steps), &[]);
    assert_says(&said, &["some wills are not counted"], &["missed", "pending"]);
}

#[test]
fn a_retained_message_that_expires_at_one_broker_breaks_no_promise() {
    let publish =
        "console = 'mosquitto_pub -h near -t s -m m -q 1 -r -D publish message-expiry-interval 2'";
    let rule = "bridge_protocol_version mqttv311\ntopic s both 1";
    let folder = near_and_far(rule, "qos = 0", &[publish, "wait = 9"]);
    assert_says(&answer_in(folder.path(), &["sim"]).0, &["PASSED", "has expired at one"], &[]);
}

#[test]
fn the_old_retained_copies_of_a_simulated_mosquitto_break_no_promise() {
    for (qos, first, second) in [(1, "far", "near"), (2, "near", "far"), (2, "far", "near")] {
        let publish = |at| format!("console = 'mosquitto_pub -h {at} -t s -m {at} -q {qos} -r'");
        let steps = [
            &publish(first),
            "wait = 1",
            CUT_LINK[0],
            "wait = 2",
            &publish(second),
            "wait = 2",
            "mend = 'link'",
            "wait = 6",
        ];
        let folder = near_and_far(&format!("topic s both {qos}"), "qos = 0", &steps);
        let (said, _) = answer_in(folder.path(), &["sim", "--engine=mosquitto"]);
        assert_says(&said, &["PASSED", "resent"], &["twice"]);
    }
}

#[test]
fn a_report_has_the_number_of_messages_that_the_window_has() {
    let report = |steps| answer_in(with_script("dual-board", steps).path(), &["sim"]).0;
    // Each monitor publishes its first state, and card 2 passes that of card 1 on.
    assert_says(&report(&["wait = 5"]), &["(3 messages, without internal ones"], &[]);
}

#[test]
fn a_mistyped_address_of_a_primary_is_named() {
    let folder = with_script("primary-backup", &["wait = 1"]);
    replace(&folder, "backup.conf", "standby_of localhost:1883", "standby_of localhost:1893");
    assert_says(&answer_in(folder.path(), &["sim"]).0, &["`standby_of localhost:1893`"], &[]);
}

#[test]
fn only_json_counts_single_hops_beside_the_account() {
    let steps = [
        CUT_LINK[0],
        "console = 'mosquitto_pub -h near -t s -m m'",
        "wait = 1",
        "kill = { program = 'device' }",
        "wait = 1",
    ];
    let folder = near_and_far("topic + out 1", "qos = 0", &steps);
    for format in ["text", "junit", "html", "json"] {
        let (said, _) = answer_in(folder.path(), &["sim", "--format", format, "--trace=t.jsonl"]);
        assert_eq!(said.contains("on single hops, 2 QoS 0 messages"), format == "json", "{said}");
    }
    let trace = folder.path().join("t.jsonl").display().to_string();
    let paths = crate::common::twinboard(&["trace", &trace, "--paths"]);
    assert_says(&paths, &["lost: the bridge `link` was disconnected, and QoS 0"], &[]);
    assert_says(&paths, &["will: status = gone", "missed by `alarm`: the bridge `link`"], &[]);
}

#[test]
fn nothing_is_claimed_of_the_gap_of_a_client_without_an_id() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    world.wait_until_agreed();
    for is_back in [false, true] {
        let mut client = Client::new("", true);
        client.connect(address(&world, "board1")).expect("it connects");
        client.subscribe("other", QoS::AtMostOnce).expect("granted");
        drop(client);
        world.wait_until("it is gone", |it| {
            !it.lab.clients.is_empty()
                && it.lab.clients.iter().all(|client| client.connection.is_none())
                && it.lab.account.uncounted_text().is_some() == is_back
        });
    }
    world.end();
}

#[test]
#[ignore = "needs mosquitto"]
fn nothing_is_claimed_of_what_mosquitto_does_not_show() {
    let news = "topic = 'news', payload = 'm'";
    let publish = format!("message = {{ program = 'device', {news}, qos = 1 }}");
    let arrival =
        format!("wait_until = {{ received = {{ program = 'alarm', {news} }} }}\nwithin = 60");
    let visit = |id| format!("console = 'mosquitto_sub -h near -t x -q 1 -c -E -i {id}'");
    // The will would be in doubt two seconds after the takeover.
    let steps =
        [&publish, &arrival, &visit("guest"), &visit("device"), "wait = 3", DEVICE_IS_ONLINE];
    let folder = near_and_far("topic news out 1\npersistence true", "qos = 1", &steps);
    let run = || {
        answer_in(folder.path(), &["run", "--engine=mosquitto", "--ports=auto", "--data=data"]).0
    };
    assert_says(
        &run(),
        &["PASSED", "some wills are not counted"],
        &["unknown", "pending", "older sessions"],
    );
    assert_says(&run(), &["messages for older sessions"], &[]);
}

/// The broker's events name such a client by an id that no packet has.
#[test]
fn clients_without_an_id_get_each_will_for_themselves_and_for_their_group() {
    for level in [ProtocolLevel::V311, ProtocolLevel::V5] {
        let data = tempfile::tempdir().expect("a folder");
        let mut world = World::start(dual_board(), data.path());
        let broker = address(&world, "board1");
        let _subscribers = ["status", "$share/g/status", "$share/g/status"].map(|filter| {
            let mut client = Client::new("", true).with_version(level);
            client.connect(broker).expect("it connects");
            client.subscribe(filter, QoS::AtMostOnce).expect("granted");
            client
        });
        drop(["a", "b", "b", "c"].map(|payload| {
            let mut device = with_will(Client::new("", true).with_version(level), payload);
            device.connect(broker).expect("it connects");
            device
        }));
        world.wait_until("the client and the group have all wills", |snapshot| {
            let guests =
                snapshot.lab.account.of(|it| !matches!(it.name, SubscriberName::Program(_)));
            guests.subscribers.iter().map(|it| it.once).eq([4, 4])
        });
        world.end();
    }
}

fn with_will(mut client: Client, payload: &'static str) -> Client {
    let topic = Topic::parse("status").expect("a topic");
    client.will = Some(Message::new(topic, payload, QoS::AtMostOnce, false));
    client
}

#[test]
fn a_will_on_rumqttd_is_missed_by_its_only_subscriber_while_that_is_away() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&["rumqttd"]), data.path());
    let broker = address(&world, "board1");
    let visit = || {
        let mut guest = Client::new("guest", true);
        guest.connect(broker).expect("it connects");
        guest.subscribe("status", QoS::AtLeastOnce).expect("granted");
        guest
    };
    let mut device = with_will(Client::new("device", true), "gone");
    device.connect(broker).expect("it connects");
    for (client, connected) in [(visit(), 1), (device, 0)] {
        drop(client);
        world.wait_until("the cable has seen the end", |snapshot| {
            let clients = &snapshot.lab.clients;
            clients.len() == 2
                && clients.iter().filter(|it| it.connection.is_some()).count() == connected
        });
    }
    let _guest = visit();
    world.wait_until("the will is missed", |it| it.lab.account.count(Outcome::Missed) == 1);
    world.end();
}

/// Each client publishes a retained message and leaves, as `mosquitto_pub -r` does.
#[test]
fn the_retained_copy_from_a_publisher_without_an_id_is_not_missed() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    world.wait_until_agreed();
    let mut reader = Client::new("reader", true);
    for (number, qos) in
        [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce].into_iter().enumerate()
    {
        let topic = format!("lamp/{number}");
        reader.connect(address(&world, "board1")).expect("it connects");
        reader.subscribe(&topic, QoS::AtLeastOnce).expect("granted");
        reader.send(&Packet::Disconnect(Notice::default())).expect("sent");
        reader.receive().expect_err("the broker closes the connection");

        let mut writer = Client::new("", true);
        writer.connect(address(&world, "board1")).expect("it connects");
        writer.publish(&topic, "on", qos, true).expect("sent");
        writer.finish().expect("acknowledged");
        writer.ping().expect("the broker has read it");

        reader.connect(address(&world, "board1")).expect("it connects");
        reader.subscribe(&topic, QoS::AtLeastOnce).expect("granted");
        reader.receive().expect("the retained copy");
        world.wait_until("it counts as received", |it| {
            let own = it.lab.account.of(|one| one.session.client.as_str() == "reader");
            own.subscribers.iter().any(|one| one.once == number as u64 + 1)
        });
        drop(std::mem::replace(&mut reader, Client::new("reader", true)));
    }
    assert_eq!(world.snapshot().lab.account.count(Outcome::Missed), 0);
    world.end();
}

/// Three messages are queued when the broker loses the session. Two more come before the subscriber returns.
#[test]
#[ignore = "needs mosquitto"]
fn a_lost_session_of_mosquitto_held_only_what_was_queued_before_its_end() {
    let publish = |count: u8| format!("publish = {{ program = 'counter', count = {count} }}");
    let published = |count: u8| {
        format!(
            "wait_until = {{ counted = {{ program = 'tally2', received = {count} }} }}\nwithin = 60"
        )
    };
    let restart = [
        "kill = { broker = 'board1' }",
        "start = { broker = 'board1' }",
        "wait_until = { online = 'counter' }\nwithin = 60",
    ];
    for restarts in [1, 2] {
        let mut steps = vec![
            "wait_until = { counted = { program = 'tally1', received = 0 } }".to_owned(),
            "wait_until = { counted = { program = 'tally2', received = 0 } }".to_owned(),
            "wait_until = { connected = 'bridge_to_broker2' }".to_owned(),
            "stop = { program = 'tally1' }".to_owned(),
            publish(3),
            published(3),
        ];
        for count in 1..=restarts {
            steps.extend(restart.map(str::to_owned));
            steps.extend([publish(2), published(3 + 2 * count)]);
        }
        steps.push("start = { program = 'tally1' }".to_owned());
        steps.push("wait_until = { online = 'tally1' }\nwithin = 60".to_owned());
        let folder = with_script("counting", &steps.iter().map(String::as_str).collect::<Vec<_>>());
        replace(&folder, "board1.conf", "\npersistence true", "\npersistence false");
        let run = ["run", "--ports", "auto", "--data", "data", "--engine", "mosquitto", "--paths"];
        let (said, _) = answer_in(folder.path(), &run);
        assert_says(&said, &["session of `tally1`; 3 messages were queued for it"], &[]);
    }
}
