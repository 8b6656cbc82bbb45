//! Boards with rumqttd, mosquitto, nats-server or an external broker in a live world. The state of processes is read
//! from `/proc`.

#![cfg(target_os = "linux")]

use std::assert_matches;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command as SystemCommand;
use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::live;
use crate::common::process::{Process, free_port};
use crate::common::world::{
    BRIDGE, CARD1, DISPLAY, World, bridge, broker, dual_board, dual_board_on,
};
use twinboard_configuration::conf::ConfText;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_configuration::system::{Action, BridgeName, CableName, Command, HostName, NodeName};
use twinboard_execution::engine::mosquitto;
use twinboard_execution::trace::Event;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{BridgeState, RunState};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::QoS;

const TIMEOUT: Duration = Duration::from_secs(20);

fn on_broker(name: &str, action: Action) -> Command {
    Command::Node { node: NodeName::new(name), action }
}

/// Starts a broker again. Its port may be in use for a moment: a child process that another test
/// starts has copies of all sockets between its fork and its exec.
fn start(world: &mut World, name: &str) {
    let until = Instant::now() + TIMEOUT;
    while let Some(error) = world.execute(on_broker(name, Action::Start)) {
        assert!(error.contains("is in use by") && Instant::now() < until, "{error}");
    }
}

fn run_state(snapshot: &Snapshot, name: &str) -> RunState {
    broker(snapshot, name).run.clone()
}

/// The folder in which a board's broker runs.
fn working_folder(data: &Path, name: &str, engine: &str) -> PathBuf {
    let folder = data.join("dual-board/state").join(name).join(engine);
    folder.canonicalize().expect("an existing folder")
}

/// The process id of the broker that runs in the folder.
fn find_process(folder: &Path) -> Option<u32> {
    let processes = std::fs::read_dir("/proc").expect("/proc is readable").filter_map(Result::ok);
    let mut found = processes.filter(|process| {
        std::fs::read_link(process.path().join("cwd")).is_ok_and(|cwd| cwd == folder)
    });
    found.next()?.file_name().to_str()?.parse().ok()
}

/// The process id of a board's broker.
fn process_id(data: &Path, name: &str, engine: &str) -> u32 {
    find_process(&working_folder(data, name, engine)).expect("the broker runs")
}

fn send(signal: &str, id: u32) {
    let sent = SystemCommand::new("kill").args([signal, &id.to_string()]).status();
    assert!(sent.expect("kill starts").success(), "there is no process {id}");
}

/// The state of a process as a letter (see `man proc_pid_stat`); none if the process has ended.
fn process_state(id: u32) -> Option<char> {
    let text = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    text.rsplit_once(") ")?.1.chars().next()
}

/// The built-in system with `try_private false`: rumqttd closes the connection of a bridge that
/// uses mosquitto's private protocol flag.
fn without_private(engines: &[&str]) -> System {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    folder.files.get_mut("board2.conf").expect("a config file").push_str("\ntry_private false\n");
    let engines: Vec<_> = engines.iter().map(|engine| engine.parse().expect("an engine")).collect();
    let opened = folder.open_with("host", &engines).expect("a valid scenario");
    System::new("dual-board", opened).expect("a valid system")
}

/// Stops, kills, freezes and powers off a board's broker, and starts it again each time. A
/// `persistent` broker must know all sensor states after a restart.
fn check_lifecycle(system: System, name: &str, engine: &str, persistent: bool) {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(system, data.path());
    let view = broker(world.snapshot(), name);
    assert!(view.engine.starts_with(engine), "{view:?}");
    assert_eq!(view.reports_status, engine == "rumqttd" && persistent);
    world.set(CARD1, 1, false);
    world.wait_until_shows(DISPLAY, 1, false);
    for gracefully in [true, false] {
        let first = process_id(data.path(), name, engine);
        let port = broker(world.snapshot(), name).port;
        world.execute_ok(on_broker(name, if gracefully { Action::Stop } else { Action::Kill }));
        assert_eq!(run_state(world.snapshot(), name), RunState::ended(gracefully));
        assert_eq!(process_state(first), None, "the process of {engine} still exists");
        assert!(TcpStream::connect(("127.0.0.1", port)).is_err(), "port {port} is still open");
        start(&mut world, name);
        assert_eq!(run_state(world.snapshot(), name), RunState::Running);
        TcpStream::connect(("127.0.0.1", port)).expect("the broker listens on the same port");
        if persistent {
            world.wait_until_agreed();
        } else {
            world.wait_until_connected();
        }
        assert_ne!(process_id(data.path(), name, engine), first);
    }
    world.execute_ok(on_broker(name, Action::Freeze));
    let id = process_id(data.path(), name, engine);
    assert_eq!(process_state(id), Some('T'), "{engine} is frozen");
    world.execute_ok(on_broker(name, Action::Thaw));
    world.set(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    world.execute_ok(on_broker(name, Action::Freeze));
    assert_eq!(run_state(world.snapshot(), name), RunState::Frozen);
    world.execute_ok(on_broker(name, Action::Kill));
    assert_eq!(process_state(id), None, "a frozen process was not killed");
    start(&mut world, name);
    world.wait_until_connected();
    world.execute_ok(Command::Power { board: HostName::new(name), on: false });
    if world.execute(Command::Power { board: HostName::new(name), on: true }).is_some() {
        start(&mut world, name);
    }
    world.wait_until_connected();
    check_unexpected_end(&mut world, data.path(), name, engine);
    let id = process_id(data.path(), name, engine);
    world.end();
    assert_eq!(process_state(id), None, "the world leaves no broker behind");
}

fn check_unexpected_end(world: &mut World, data: &Path, name: &str, engine: &str) {
    send("-9", process_id(data, name, engine));
    world.wait_until("the end of the broker is noticed", |snapshot| {
        run_state(snapshot, name) != RunState::Running
    });
    let RunState::Failed(reason) = run_state(world.snapshot(), name) else {
        panic!("{:?}", run_state(world.snapshot(), name))
    };
    assert!(reason.starts_with(&format!("{engine} ended by itself (signal: 9")), "{reason}");
    start(world, name);
    world.wait_until_connected();
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_can_be_stopped_killed_and_frozen() {
    check_lifecycle(dual_board_on(&["board1=mosquitto"]), "board1", "mosquitto", true);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_with_a_bridge_can_be_stopped_killed_and_frozen() {
    check_lifecycle(dual_board_on(&["board2=mosquitto"]), "board2", "mosquitto", true);
}

#[test]
fn rumqttd_can_be_stopped_killed_and_frozen() {
    let system = without_private(&["board1=rumqttd"]);
    check_lifecycle(system.clone(), "board1", "rumqttd", true);
    check_lifecycle(system.without_journals(), "board1", "rumqttd", false);
}

#[test]
#[ignore = "needs nats-server"]
fn nats_can_be_stopped_killed_and_frozen() {
    check_lifecycle(dual_board_on(&["board1=nats"]), "board1", "nats", true);
}

/// The script has no steps for them that change the number of nodes.
#[test]
#[ignore = "needs nats-server"]
fn nats_servers_pass_the_script_of_the_cluster() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.args(["run", "--ports", "auto", "--engine", "nats", "cluster", "--data"]);
    let run = command.arg(folder.path()).output().expect("it runs");
    let [report, log] = [&run.stdout, &run.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(run.status.success() && !log.contains("cannot read retained"), "{log}{report}");
}

/// A client finds retained messages and its session at every node, also after a node was killed.
#[test]
#[ignore = "needs nats-server"]
fn clients_of_nats_servers_can_change_to_another_node() {
    let folder = Folder::builtin("cluster").expect("a built-in scenario");
    let opened = folder.open_with("host", &["nats".parse().expect("an engine")]);
    let system = System::new("cluster", opened.expect("a valid scenario")).expect("a valid system");
    let data = tempfile::tempdir().expect("a folder");
    let live = live::start(system, data.path());
    let snapshot = live.snapshots.recv_timeout(TIMEOUT).expect("a snapshot");
    let address = |name| ([127, 0, 0, 1], broker(&snapshot, name).port).into();
    let until = Instant::now() + 2 * TIMEOUT;
    // When a node has died, the other ones may need some seconds for a new leader.
    let connect = |client: &mut Client, node| loop {
        match client.connect(address(node)) {
            Ok(session_present) => return session_present,
            Err(error) => assert!(Instant::now() < until, "{node}: {error}"),
        }
    };
    let (mut publisher, mut subscriber) =
        (Client::new("publisher", true), Client::new("subscriber", false));
    let mut check = |subscriber: &mut Client, payload: &str| {
        connect(&mut publisher, "node2");
        publisher.publish("a", payload, QoS::AtLeastOnce, true).expect("a connection");
        let has_arrived = |event| matches!(event, Ok(ClientEvent::Arrived(publish)) if publish.payload == payload);
        while !has_arrived(subscriber.poll(Duration::from_secs(2))) {
            assert!(Instant::now() < until, "{payload} does not arrive");
            // Both may have lost their connections. What was not acknowledged is sent again.
            connect(&mut publisher, "node2");
            connect(subscriber, "node3");
        }
    };
    connect(&mut subscriber, "node1");
    subscriber.subscribe("a", QoS::AtLeastOnce).expect("a subscription");
    check(&mut subscriber, "first");
    for action in [Action::Kill, Action::Start] {
        live.requests.send(on_broker("node1", action).into()).expect("the world runs");
    }
    assert!(connect(&mut subscriber, "node3"), "the session is not at the other node");
    check(&mut subscriber, "second");
    live.end();
}

/// Mosquitto writes to its log for which client it drops a message.
#[test]
#[ignore = "needs mosquitto"]
fn messages_that_mosquitto_drops_are_in_the_trace() {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let conf = folder.files.get_mut("board2.conf").expect("a config file");
    conf.insert_str(0, "max_queued_messages 1\n");
    let engine = ["board2=mosquitto".parse().expect("an engine")];
    let opened = folder.open_with("host", &engine).expect("a valid scenario");
    let system = System::new("dual-board", opened).expect("a valid system");
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(system, data.path());
    world.execute_ok(Command::Node { node: NodeName::new(DISPLAY), action: Action::Kill });
    let reported = |snapshot: &Snapshot| {
        snapshot.trace.iter().any(|entry| {
            matches!(&entry.event, Event::EngineDrops { board, client }
                if board.as_str() == "board2" && client.as_str() == DISPLAY)
        })
    };
    for ok in [false, true].into_iter().cycle().take(60) {
        if reported(world.snapshot()) {
            break;
        }
        world.set(CARD1, 1, ok);
    }
    world.wait_until("the dropped message is in the trace", reported);
    world.end();
}

#[test]
fn native_brokers_report_their_engine_and_status() {
    let data = tempfile::tempdir().expect("a folder");
    let world = World::start(dual_board(), data.path());
    for (_, broker) in world.snapshot().brokers() {
        assert_eq!((broker.engine.as_str(), broker.reports_status), ("native", true));
    }
    world.end();
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_runs_on_both_boards_and_refuses_bridge_commands() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&["mosquitto"]), data.path());
    let since = match bridge(world.snapshot()).state {
        BridgeState::Connected { since } => since,
        ref other => panic!("{other:?}"),
    };
    assert!(since > Duration::ZERO, "the cable knows when the bridge connected");
    let sessions = |snapshot: &Snapshot, name: &str| {
        let sessions = &broker(snapshot, name).sessions;
        sessions.iter().map(|session| session.client.clone()).collect::<Vec<_>>()
    };
    world.wait_until("both brokers have their sessions", |snapshot| {
        sessions(snapshot, "board1") == ["bridge_to_broker1", CARD1]
            && sessions(snapshot, "board2") == ["card2_monitor", DISPLAY]
    });
    let logs_version = |snapshot: &Snapshot| {
        snapshot.trace.iter().any(|entry| {
            matches!(&entry.event, Event::EngineSays { board, line }
                if board.as_str() == "board1" && line.starts_with("mosquitto version"))
        })
    };
    world.wait_until("the log is in the trace", logs_version);
    let error =
        world.execute(Command::Bridge { bridge: BridgeName::new(BRIDGE), action: Action::Stop });
    let error = error.expect("a bridge of mosquitto cannot be stopped");
    assert!(error.contains("cut the bridge's cable") && error.contains("native"), "{error}");
    world.end();
}

#[test]
fn an_external_broker_is_used_and_never_stopped() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut remote =
        Process::new(env!("CARGO_BIN_EXE_twinboard"), folder.path(), "far", free_port(), "");
    remote.start();
    let engine = format!("board1=remote:{}", remote.address());
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[&engine]), data.path());
    let view = broker(world.snapshot(), "board1").clone();
    assert_eq!(view.engine, format!("remote, {}", remote.address()));
    world.set(CARD1, 1, false);
    world.wait_until_shows(DISPLAY, 1, false);
    TcpStream::connect(("127.0.0.1", view.port)).expect("the public port of the board is open");
    for action in [Action::Stop, Action::Kill, Action::Restart, Action::Freeze] {
        let error = world.execute(on_broker("board1", action)).expect("an error");
        assert!(error.contains("Board 1 has an external broker, at 127.0.0.1:"), "{error}");
    }
    let off = Command::Power { board: HostName::new("board1"), on: false };
    assert!(world.execute(off).expect("an error").contains("cut its cable"));
    world.set(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    // The verdict also reads retained messages that did not come through a cable of the world.
    let cable = CableName::new(BRIDGE);
    world.execute_ok(Command::Cable { cable, command: CableCommand::cut() });
    let mut outside = Client::new("outside", true);
    outside.connect(remote.address()).expect("a broker");
    outside.publish("sensors/all", "other", QoS::AtLeastOnce, true).expect("a broker");
    let answer = outside.receive().expect("an answer");
    assert_matches!(answer, ClientEvent::Acknowledged(_));
    world.execute_ok(Command::Judge);
    let (expected, notes) =
        (", but `board1` retains sensors/all = other", world.snapshot().verdict.notes_text());
    assert!(notes.contains(expected), "{notes}");
    world.end();
    TcpStream::connect(remote.address()).expect("the external broker still runs");
    remote.end(true);
}

#[test]
#[ignore = "needs mosquitto"]
fn a_killed_twinboard_leaves_no_mosquitto_running() {
    let data = tempfile::tempdir().expect("a folder");
    let mut lab = SystemCommand::new(env!("CARGO_BIN_EXE_twinboard"));
    lab.args(["run", "dual-board", "--engine", "board1=mosquitto", "--ports", "auto", "--data"]);
    let null = || std::process::Stdio::null();
    let lab = lab.arg(data.path()).stdout(null()).stderr(null()).spawn();
    let mut lab = lab.expect("twinboard starts");
    let wait_until = |what: &str, holds: &dyn Fn() -> bool| {
        let until = Instant::now() + TIMEOUT;
        while !holds() {
            assert!(Instant::now() < until, "waited for: {what}");
            std::thread::sleep(Duration::from_millis(2));
        }
    };
    let store = data.path().join("dual-board/state/board2/broker.db");
    wait_until("board 2, which starts after board 1", &|| store.exists());
    let id = process_id(data.path(), "board1", "mosquitto");
    assert_matches!(process_state(id), Some('S' | 'R' | 'D'), "mosquitto does not run");
    lab.kill().and_then(|()| lab.wait()).expect("twinboard can be killed");
    wait_until("the end of mosquitto", &|| matches!(process_state(id), None | Some('Z' | 'X')));
}

#[test]
fn conf_options_that_an_engine_does_not_support_are_reported_with_help() {
    let run = |arguments: &[&str]| {
        let mut command = SystemCommand::new(env!("CARGO_BIN_EXE_twinboard"));
        let output = command.args(["run", "dual-board"]).args(arguments).output();
        let output = output.expect("twinboard starts");
        assert!(!output.status.success());
        String::from_utf8(output.stderr).expect("text")
    };
    let error = run(&["--engine", "board2=nats"]);
    assert!(error.contains("board2.conf:"), "{error}");
    assert!(error.contains("nats-server has no bridges"), "{error}");
    assert!(error.contains("help: the engines native and mosquitto support it"), "{error}");

    let error = run(&["--engine", "board3=rumqttd"]);
    assert!(error.contains("there is no board `board3`"), "{error}");
}

#[test]
fn a_nats_server_before_2_10_is_refused_with_the_version_that_is_needed() {
    for (version, expected) in [("2.9.10", "needs nats-server 2.10"), ("2.10.0", "was started")] {
        let folder = tempfile::tempdir().expect("a folder");
        let script = format!(
            "#!/bin/sh\n[ $1 = -c ] || echo 'nats-server: v{version}'\necho 'it was started' >&2\n"
        );
        // Another process writes it: if a thread of the tests forks while the file is open here, it cannot be run.
        let mut write = SystemCommand::new("sh");
        write.args(["-c", "printf %s \"$0\" >nats-server; chmod +x nats-server", &script]);
        assert!(write.current_dir(folder.path()).status().expect("a shell").success());
        let mut command = SystemCommand::new(env!("CARGO_BIN_EXE_twinboard"));
        command.args(["run", "dual-board", "--ports", "auto", "--engine", "board1=nats", "--data"]);
        let output = command.arg(folder.path()).env("PATH", folder.path()).output();
        let output = output.expect("twinboard starts");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(said.contains(expected), "{version}: {said}");
    }
}

#[test]
fn show_conf_prints_the_conf_that_mosquitto_gets() {
    let mut command = SystemCommand::new(env!("CARGO_BIN_EXE_twinboard"));
    command.args(["run", "dual-board", "--engine", "mosquitto", "--show-conf", "board2"]);
    let output = command.output().expect("twinboard starts");
    let conf = String::from_utf8(output.stdout).expect("text");
    for expected in [
        "# Twinboard: in place of `listener 1884 127.0.0.1`\nlistener ",
        "# Twinboard: in place of `address localhost:1883`\naddress 127.0.0.1:",
        "\ntopic sensors/card1 in 2\n",
        "\npersistence_file board2.db\n",
    ] {
        assert!(conf.contains(expected), "{expected:?} is not in\n{conf}");
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn a_failed_start_of_mosquitto_reports_the_reason_from_its_log() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let state = tempfile::tempdir().expect("a folder");
    let text = "listener 1\nallow_anonymous true\nno_such_option 1\n".to_owned();
    let conf = ConfText { file: "b.conf".to_owned(), text, ..ConfText::default() };
    let (bridges, state) = (&[][..], state.path());
    let own = Path::new(env!("CARGO_BIN_EXE_twinboard"));
    let start = mosquitto::StartOptions {
        conf: &conf,
        listeners: 1,
        bridges,
        state,
        own_executable: own,
        on_event: Box::new(|_| {}),
    };
    let error = runtime.expect("a runtime").block_on(mosquitto::start(start)).map(drop);
    let error = error.expect_err("mosquitto does not start").to_string();
    assert!(error.starts_with("mosquitto ended by itself (exit status: "), "{error}");
    assert!(error.contains("Unknown configuration variable \"no_such_option\""), "{error}");
}

#[test]
fn the_dual_board_starts_without_findings_on_each_engine() {
    for engine in ["native", "mosquitto", "rumqttd"] {
        let findings = dual_board_on(&[engine]).findings;
        assert!(findings.is_empty(), "{engine}: {findings:?}");
    }
}
