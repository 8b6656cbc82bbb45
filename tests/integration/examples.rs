//! The three programs in `src/examples`, as processes: in the dual board's script, in `twinboard test`,
//! at two real mosquittos, and in the place of a built-in program.
//!
//! `cargo test` builds them. Before `cargo test --test integration`, run `cargo build --examples`.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{self, Action, CableName, NodeName};
use twinboard_execution::run::story::{Fate, Subject};
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::verdict::journey::HopState;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::lost_states::lost_states;
use twinboard_execution::world::reading::recovery::{Recovery, last_start};
use twinboard_execution::world::reading::{loss_text, truth};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::QoS;

use crate::common::client::{Client, ClientEvent};
use crate::common::example::{Example, Subscriber, command, path_of};
use crate::common::process::{Process, free_port};
use crate::common::world::{BRIDGE, CARD1, DISPLAY, World, broker, dual_board_on, sensor};

const CARD2: &str = "card2_monitor";
const ALL: [&str; 3] = [CARD1, CARD2, DISPLAY];
const ENGINES: [&str; 2] = ["native", "rumqttd"];

/// Plays the dual board's script with these examples, as after *Replace* in the Lab.
fn check_script(examples: &[&str], engine: &str) {
    let mut files = Folder::builtin("dual-board").expect("a built-in scenario");
    for name in examples {
        let words = [path_of(name).display().to_string()];
        files.replace_by_command(name, &words).expect("a built-in program");
    }
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in &files.files {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let mut run = command(env!("CARGO_BIN_EXE_twinboard"));
    run.arg("run").arg(folder.path()).arg("--data").arg(folder.path().join("data"));
    run.args(["--allow-commands", "--ports", "auto", "--engine", engine]);
    let output = run.stdin(Stdio::null()).output().expect("twinboard starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{examples:?}, {engine}: {text}");
    let is_blamed =
        ["mistake", " missed ", "messages missed", "message missed"].map(|it| text.contains(it));
    assert_eq!(is_blamed, [false; 4], "{examples:?}, {engine}: {text}");
}

#[test]
fn all_three_pass_the_script_of_the_dual_board() {
    for engine in ENGINES {
        check_script(&ALL, engine);
    }
}

#[test]
fn each_passes_the_script_beside_the_built_in_programs() {
    std::thread::scope(|scope| {
        for name in ALL {
            scope.spawn(move || ENGINES.map(|engine| check_script(&[name], engine)));
        }
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes two minutes"]
fn each_passes_twinboard_test() {
    let sends = [
        r#"sensors/card1={"sensor_1":true,"sensor_2":false,"sensor_3":true}"#,
        r#"sensors/card1={"sensor_2":false}"#,
        r#"sensors/all={"sensor_2":false}"#,
    ];
    let tests = ALL.into_iter().zip(sends).map(|(name, send)| {
        let mut test = command(env!("CARGO_BIN_EXE_twinboard"));
        test.args(["test", "--send", send, "--port", &free_port().to_string(), "--"]);
        test.arg(path_of(name)).stdout(Stdio::piped()).stderr(Stdio::null());
        test.spawn().expect("twinboard starts")
    });
    for test in tests.collect::<Vec<_>>() {
        let output = test.wait_with_output().expect("it ends");
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{report}");
    }
}

/// Two plain mosquittos with the bridge's two rules, and a restart of card 2.
#[test]
#[ignore = "needs mosquitto"]
fn card_2_restores_all_six_sensors_at_two_mosquittos() {
    let folder = tempfile::tempdir().expect("a folder");
    let [port1, port2] = [free_port(), free_port()];
    let open = "allow_anonymous true\n";
    let bridge = format!(
        "{open}connection bridge_to_broker1\naddress 127.0.0.1:{port1}\n\
         topic sensors/card1 in 2\ntopic sensors/all out 2\n"
    );
    let mut brokers = [("one", port1, open), ("two", port2, &bridge)]
        .map(|(name, port, conf)| Process::new("mosquitto", folder.path(), name, port, conf));
    brokers.iter_mut().for_each(Process::start);
    let mut card1 = Example::start(CARD1, port1);
    let mut card2 = Example::start(CARD2, port2);
    let display = Example::start(DISPLAY, port2);
    display.wait_for("1: OK  2: OK  3: OK  4: OK  5: OK  6: OK");

    card1.type_line("2");
    card2.type_line("5");
    display.wait_for("1: OK  2: KO  3: OK  4: OK  5: KO  6: OK");
    drop(card2);
    card1.type_line("3");
    card1.wait_for("3: KO");
    let card2 = Example::start(CARD2, port2);
    card2.wait_for("1: OK  2: KO  3: KO  4: OK  5: KO  6: OK");
    let before = display.wait_for("1: OK  2: KO  3: KO  4: OK  5: KO  6: OK");
    assert_eq!(before, [""; 0], "the display has never shown a default");

    drop(card1);
    Example::start(CARD1, port1).wait_for("1: OK  2: KO  3: KO");
}

#[test]
fn a_missing_broker_and_a_bad_port_get_a_message() {
    let port = free_port();
    for name in ALL {
        let example = Example::start(name, port);
        example.wait_for(&format!("Offline, retrying the broker at 127.0.0.1:{port}: "));
        let mut example = Example::start(name, "18x3");
        example.wait_for("Error: MQTT_PORT \"18x3\" is not a port");
        assert_eq!(example.exit_code(), Some(1));
    }
}

fn address_of(world: &World, board: &str) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, broker(world.snapshot(), board).port).into()
}

fn act(world: &mut World, node: &str, action: Action) {
    world.execute_ok(system::Command::Node { node: NodeName::new(node), action });
}

/// Stops a built-in program, and starts its example in its place.
fn take_over(world: &mut World, name: &str) -> Example {
    act(world, name, Action::Stop);
    let board = if name == CARD1 { "board1" } else { "board2" };
    let example = Example::start(name, address_of(world, board).port());
    world.wait_until("it has taken over", |now| now.successor(&NodeName::new(name)).is_some());
    example
}

/// The number of messages that a program has received once.
fn received(snapshot: &Snapshot, program: &str) -> u64 {
    let account = snapshot.lab.account.of(|it| it.is_program(&NodeName::new(program)));
    account.subscribers.iter().map(|subscriber| subscriber.once).sum()
}

/// Waits until no message is under way, and asserts that nobody is blamed for anything.
#[track_caller]
fn assert_green(world: &mut World) {
    world.wait_until_agreed();
    world.wait_until("all is judged", |now| {
        now.lab.account.count(Outcome::OnItsWay) == 0
            && now.lab.live.as_ref().is_some_and(|live| !live.has_unjudged_entries)
    });
    let snapshot = world.snapshot();
    assert_eq!(snapshot.lab.account.warnings().exceptions(&Outcome::WARNINGS), []);
    assert_eq!(*snapshot.lab.mistakes, []);
    let breaches = snapshot.full_verdict().breaches;
    assert!(breaches.is_empty(), "{breaches:?}");
}

/// What the Lab says about the last change of a sensor.
fn fate_of(snapshot: &Snapshot, owner: &str, number: u8) -> Fate {
    let name = sensor(snapshot, owner, number).name.clone();
    let subject = Subject::Sensor(NodeName::new(owner), name);
    Fate::of(&snapshot.follower(), &truth::tiles(snapshot), &subject).expect("a change")
}

/// Asserts that the Lab has followed the clicks on the sensors 2 and 5 to the display.
#[track_caller]
fn assert_last_clicks_are_delivered(snapshot: &Snapshot) {
    for (owner, number) in [(CARD1, 2), (CARD2, 5)] {
        let fate = fate_of(snapshot, owner, number);
        assert!(fate.journey.is_some() && fate.state == Some(HopState::Delivered), "{fate:?}");
    }
}

#[test]
fn each_takes_the_place_of_its_built_in_program_and_gives_it_back() {
    for (engine, name) in ENGINES.into_iter().flat_map(|engine| ALL.map(|name| (engine, name))) {
        let data = tempfile::tempdir().expect("a folder");
        let mut world = World::start(dual_board_on(&[engine]), data.path());
        world.set(CARD1, 1, false);
        world.set(CARD2, 4, false);
        assert_green(&mut world);
        let before = received(world.snapshot(), name);

        let mut example = take_over(&mut world, name);
        example.wait_for("1: KO");
        for (owner, number) in [(CARD1, 2), (CARD2, 5)] {
            if owner == name {
                example.type_line(&number.to_string());
            } else {
                world.set(owner, number, false);
            }
            world.wait_until_shows(DISPLAY, number, false);
        }
        assert_green(&mut world);
        assert_last_clicks_are_delivered(world.snapshot());
        assert!(received(world.snapshot(), name) >= before + 2, "{engine}, {name}");

        drop(example);
        world.wait_until("it has left", |now| now.successor(&NodeName::new(name)).is_none());
        assert_last_clicks_are_delivered(world.snapshot());
        act(&mut world, name, Action::Start);
        assert_green(&mut world);
        let shown = (1..=6).map(|number| sensor(world.snapshot(), DISPLAY, number).words());
        assert_eq!(shown.collect::<Vec<_>>(), ["KO", "KO", "OK", "KO", "KO", "OK"]);
        world.end();
    }
}

#[test]
fn a_board_that_comes_back_leaves_the_place_to_the_example() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    world.set(CARD1, 1, false);
    world.wait_until_agreed();
    let mut example = take_over(&mut world, CARD1);
    assert_green(&mut world);
    let power = |on| system::Command::Power { board: system::HostName::new("board1"), on };
    world.execute_ok(power(false));
    example.wait_for("Offline");
    example.type_line("1");
    world.execute_ok(power(true));
    world.wait_until_shows(DISPLAY, 1, true);
    let snapshot = world.snapshot();
    assert!(snapshot.successor(&NodeName::new(CARD1)).is_some());
    assert_eq!(lost_states(snapshot), []);
    // The example has kept running, so the board's start has restored nothing to it.
    let recovery = Recovery::new(snapshot, last_start(snapshot).expect("a start"));
    assert!(recovery.tiles().all(|tile| tile.program.as_str() != CARD1));
    assert!(!recovery.starts.is_last_action(snapshot));

    drop(example);
    world.wait_until("it has left", |now| now.successor(&NodeName::new(CARD1)).is_none());
    act(&mut world, CARD1, Action::Start);
    world.wait_until("it has started", |now| last_start(now) != Some(&recovery.starts.last));
    let next = Recovery::new(world.snapshot(), last_start(world.snapshot()).expect("a start"));
    assert_eq!(next.starts.all().count(), 1);
    world.end();
}

#[test]
fn a_reset_leaves_the_place_only_to_a_client_that_is_connected() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    let name = NodeName::new(DISPLAY);
    let example = take_over(&mut world, DISPLAY);
    world.execute_ok(system::Command::FreshStart);
    example.wait_for("Offline");
    world.wait_until("it is back", |now| now.successor(&name).is_some());

    act(&mut world, "board2", Action::Kill);
    world.wait_until("it is offline", |now| now.is_successor_offline(&name));
    drop(example);
    world.execute_ok(system::Command::FreshStart);
    world.wait_until_shows(DISPLAY, 1, true);
    let snapshot = world.snapshot();
    let (_, display) = snapshot.program(&name).expect("a display");
    assert!(display.run.is_alive() && snapshot.successor(&name).is_none());
    world.end();
}

#[test]
fn an_example_that_has_outlasted_a_reset_misses_nothing_after_its_end() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    let name = NodeName::new(CARD2);
    let example = take_over(&mut world, CARD2);
    world.wait_until_agreed();
    world.execute_ok(system::Command::FreshStart);
    example.wait_for("Offline");
    world.wait_until("it is back", |now| now.successor(&name).is_some());
    world.set(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    assert_green(&mut world);
    assert!(received(world.snapshot(), CARD2) > 0);

    drop(example);
    world.wait_until("it has left", |now| now.successor(&name).is_none());
    act(&mut world, CARD2, Action::Start);
    world.set(CARD1, 1, false);
    world.wait_until_shows(DISPLAY, 1, false);
    assert_green(&mut world);
    world.end();
}

/// Stops the card 2 monitor, and connects a client with its id that subscribes to card 1.
fn client_as_card_2(world: &mut World) -> Client {
    act(world, CARD2, Action::Stop);
    let mut client = Client::new(CARD2, true);
    client.connect(address_of(world, "board2")).expect("it connects");
    client.subscribe("sensors/card1", QoS::AtMostOnce).expect("it subscribes");
    client.receive().expect("the retained states");
    world.wait_until("it has taken over", |now| now.successor(&NodeName::new(CARD2)).is_some());
    client
}

/// All sensors are OK, perhaps except sensor 5.
fn publish_unretained(client: &mut Client, is_5_ok: bool) {
    let states = (1..=6).map(|it| (format!("sensor_{it}"), it != 5 || is_5_ok));
    let payload = states.collect::<serde_json::Value>().to_string();
    client.publish("sensors/all", &payload, QoS::AtMostOnce, false).expect("it publishes");
}

/// The experiment of the examples' README, in the Lab.
#[test]
fn the_lab_names_the_state_that_a_client_loses_without_the_retain_flag() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    world.wait_until_agreed();
    let mut client = client_as_card_2(&mut world);
    publish_unretained(&mut client, true);
    publish_unretained(&mut client, false);
    world.wait_until_shows(DISPLAY, 5, false);
    assert_eq!(lost_states(world.snapshot()), []);
    drop(client);
    world.wait_until("it has left", |now| now.successor(&NodeName::new(CARD2)).is_none());

    let mut client = client_as_card_2(&mut world);
    publish_unretained(&mut client, true);
    world.wait_until("the state is lost", |now| !lost_states(now).is_empty());
    let sentence = "Sensor 5 has lost its KO. Your client in the place of card2_monitor published \
                    without the retain flag, so its broker did not keep the last state.";
    assert_eq!(loss_text::sentences(world.snapshot(), str::to_owned), [sentence]);
    world.end();
}

#[test]
fn a_client_that_passes_on_an_old_state_is_named() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    world.wait_until_agreed();
    let mut client = client_as_card_2(&mut world);
    world.set(CARD1, 1, false);
    client.receive().expect("the click");
    world.wait_until_shows(CARD2, 1, false);
    publish_unretained(&mut client, true);
    world.wait_until_shows(CARD2, 1, true);
    assert_eq!(fate_of(world.snapshot(), CARD1, 1).caption.words, ": received, but not passed on");
    world.end();
}

#[test]
fn a_click_in_an_example_waits_from_that_click_on() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    world.wait_until_agreed();
    let mut example = take_over(&mut world, CARD1);
    world.wait_until_shows(CARD1, 3, true);
    assert_green(&mut world);
    let command = CableCommand::cut();
    world.execute_ok(system::Command::Cable { cable: CableName::new(BRIDGE), command });
    let before_click = world.snapshot().now;
    example.type_line("3");
    world.wait_until_shows(CARD1, 3, false);
    assert!(fate_of(world.snapshot(), CARD1, 3).since >= before_click);
    world.end();
}

#[test]
fn bad_payloads_are_reported_and_replaced_by_the_true_states() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    world.set(CARD2, 5, false);
    let examples = [CARD2, DISPLAY].map(|name| take_over(&mut world, name));
    let mut client = Client::new("junk", true);
    client.connect(address_of(&world, "board2")).expect("it connects");
    client.subscribe("sensors/all", QoS::AtMostOnce).expect("it subscribes");
    let large = "x".repeat(300_000);
    for (payload, why) in [
        ("", "not valid JSON"),
        (&large, "not valid JSON"),
        ("[1]", "it has no key such as sensor_1"),
        (r#"{"sensor_5": "\u001b[2J"}"#, "sensor_5 must be true, false or null"),
    ] {
        client.publish("sensors/all", payload, QoS::AtMostOnce, true).expect("it publishes");
        for example in &examples {
            example.wait_for(&format!("Ignored a message on sensors/all: {why}"));
        }
        let mut next = || match client.receive().expect("a message") {
            ClientEvent::Arrived(message) => message.payload,
            _ => unreachable!("it waits for a message"),
        };
        while next() != payload {}
        let corrected: serde_json::Value = serde_json::from_slice(&next()).expect("JSON");
        assert_eq!(corrected["sensor_5"], false);
    }
    world.end();
}

#[test]
fn card_1_gets_its_states_from_card_2_when_its_broker_has_lost_them() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    world.set(CARD1, 2, false);
    world.wait_until_agreed();
    act(&mut world, CARD1, Action::Stop);
    let cable = |command| system::Command::Cable { cable: CableName::new(BRIDGE), command };
    world.execute_ok(cable(CableCommand::cut()));
    let mut client = Client::new("eraser", true);
    client.connect(address_of(&world, "board1")).expect("it connects");
    for topic in ["sensors/card1", "sensors/all"] {
        client.publish(topic, "", QoS::ExactlyOnce, true).expect("it publishes");
    }
    client.finish().expect("the broker answers");

    let card1 = Example::start(CARD1, address_of(&world, "board1").port());
    card1.wait_for("Online");
    world.execute_ok(cable(CableCommand::Mend));
    world.wait_until_connected();
    let before = card1.wait_for("1: OK  2: KO  3: OK");
    assert!(before.iter().all(|line| !line.contains("2: OK")), "{before:?}");
    world.end();
}

/// Plain rumqttc would disconnect at the repeated PUBREL, and so never show the second click.
#[test]
fn a_cut_before_a_pubrel_costs_one_connection() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    let display = take_over(&mut world, DISPLAY);
    assert_green(&mut world);
    let fault = toml::from_str("direction = 'in'\ncut_before = { packet = 'PUBREL' }");
    let command = CableCommand::Set(fault.expect("a fault"));
    world.execute_ok(system::Command::Cable { cable: CableName::new("board2"), command });
    world.set(CARD2, 4, false);
    display.wait_for("Offline");
    display.wait_for("Online");
    world.set(CARD2, 5, false);
    let before = display.wait_for("5: KO");
    assert!(before.iter().all(|line| !line.contains("Offline")), "{before:?}");
    world.end();
}

/// Each message of a burst comes back when the states are already newer. That is no junk to correct.
#[test]
fn a_burst_of_clicks_gives_one_message_each() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[]), data.path());
    world.wait_until_agreed();
    let mut example = take_over(&mut world, CARD1);
    example.wait_for("Online");
    example.type_line("3");
    world.wait_until_shows(DISPLAY, 3, false);
    let mut outside = Subscriber::new(address_of(&world, "board1").port(), "sensors/card1");
    outside.expect(&["oox"]);
    example.type_line(&["1"; 20].join("\n"));
    outside.expect(&["xox", "oox"].repeat(10));
    example.type_line("2");
    outside.expect(&["oxx"]);
    world.end();
}

#[test]
fn the_examples_use_nothing_of_twinboard() {
    let manifest: toml::Table =
        include_str!("../../src/examples/Cargo.toml").parse().expect("TOML");
    let dependencies = manifest["dependencies"].as_table().expect("a table");
    let names: Vec<_> = dependencies.keys().collect();
    assert_eq!(names, ["crossbeam-channel", "eframe", "egui", "rumqttc", "rumqttd", "serde_json"]);
    // A copy of the folder has no workspace to inherit from.
    assert!(!manifest.to_string().contains("workspace"));
}
