//! A crash of rumqttd is seen, and a board's rumqttd survives what is known to cause one.

#![cfg(target_os = "linux")]

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command as SystemCommand, Stdio};

use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_execution::world::live::{self, Options};
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::mqtt::QoS;

use crate::common::answer::{OPEN, assert_says, folder};
use crate::common::client::Client;
use crate::common::live::options;
use crate::common::world::{CARD1, DISPLAY, World, broker, dual_board_on};
use crate::rumqttd::{act, run, subscriber};
use crate::rumqttd_limits::{address, connect_packet, wait_for_cause};

const PROGRAM: &str = env!("CARGO_BIN_EXE_twinboard");

#[test]
fn the_lab_shows_the_line_of_a_panic_and_starts_the_broker_again() {
    let data = tempfile::tempdir().expect("a folder");
    // This stands in for the program, and starts rumqttd without the adapter of a board.
    let script = format!(
        "#!/bin/sh\n[ $1 = rumqttd ] && exec '{PROGRAM}' $1 $2 $3\nexec '{PROGRAM}' \"$@\"\n"
    );
    // Another process writes it: if a thread of the tests forks while the file is open here, it cannot be run.
    let mut write = SystemCommand::new("sh");
    write.args(["-c", "printf %s \"$0\" >plain; chmod +x plain", &script]);
    assert!(write.current_dir(data.path()).status().expect("a shell").success());
    let mut system = dual_board_on(&["rumqttd"]).without_journals();
    // The relay of the second board needs the adapter.
    system.hosts.truncate(1);
    let options =
        Options { program_path: data.path().join("plain"), ..options(&system, data.path()) };
    let mut world = World::of(live::start(system, options).expect("threads"));
    let mut client = subscriber(&world, "board1", "#");
    client.publish("état", "1", QoS::AtMostOnce, false).expect("sent");
    world.wait_until("the crash is seen", |snapshot| {
        broker(snapshot, "board1").run != RunState::Running
    });
    let state = format!("{:?}", broker(world.snapshot(), "board1").run);
    assert_says(&state, &["rumqttd has crashed", "src/protocol/mod.rs:658"], &["registry"]);
    world.execute_ok(Command::Node { node: NodeName::new("board1"), action: Action::Start });
    subscriber(&world, "board1", "#");
    wait_for_cause(&mut world, &["board1", "has crashed", "mod.rs:658"]);
    world.end();
}

#[test]
fn a_run_fails_although_its_crashed_broker_was_started_again() {
    let scenario = r#"title = "Crash"
        board = [{ name = "hub", conf = "hub.conf", engine = "rumqttd", program = [{ name = "lamp", kind = "client", topics = ["a"] }] }]
        step = [
            { wait_until = { online = "lamp" } },
            { wait_until = { offline = "lamp" }, within = 30 },
            { restart = { broker = "hub" } },
            { wait_until = { online = "lamp" } },
        ]"#;
    let files = folder(&[("lab/scenario.toml", scenario), ("lab/hub.conf", OPEN)]);
    let mut command = SystemCommand::new(PROGRAM);
    command.args(["run", "lab", "--ports", "auto", "--data", "data"]).current_dir(files.path());
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    let mut steps = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    assert!(steps.any(|line| line.expect("text").contains("1/4")));
    let tasks = std::fs::read_dir(format!("/proc/{}/task", child.id())).expect("its threads");
    let children = tasks.filter_map(|task| {
        std::fs::read_to_string(task.expect("a thread").path().join("children")).ok()
    });
    let rumqttd: String = children.collect();
    let killed = SystemCommand::new("kill").args(["-9", rumqttd.trim()]).status();
    assert!(killed.expect("kill starts").success());
    steps.for_each(drop);
    let output = child.wait_with_output().expect("an end");
    let report = String::from_utf8_lossy(&output.stdout);
    assert_says(
        &report,
        &["broken  the broker of hub runs", "ended by itself", "4 steps done"],
        &[],
    );
    assert_eq!(output.status.code(), Some(1));
}

/// Sends CONNECT, and resets the connection without waiting for the answer.
fn connect_and_reset(address: SocketAddr, id: &str) {
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.write_all(&connect_packet(id, 60, None)).expect("sent");
    let no_time = Some(std::time::Duration::ZERO);
    socket2::SockRef::from(&stream).set_linger(no_time).expect("a socket");
}

#[test]
fn connections_that_end_before_their_connack_do_no_harm() {
    run(dual_board_on(&["rumqttd"]), |world| {
        let address = address(world, "board1");
        for _ in 0..3 {
            act(world, "board1", Action::Freeze);
            for _ in 0..20 {
                connect_and_reset(address, "hasty");
            }
            world.execute_ok(Command::Node { node: NodeName::new("board1"), action: Action::Thaw });
            // One of the old connections may still take the new one over.
            let mut attempts = (0..100).map(|_| Client::new("hasty", true).connect(address));
            assert!(attempts.any(|attempt| attempt.is_ok()));
        }
        world.wait_until_agreed();
        assert_eq!(broker(world.snapshot(), "board1").run, RunState::Running);
    });
}

#[test]
fn a_packet_that_would_crash_it_closes_only_its_own_connection() {
    run(dual_board_on(&["rumqttd"]), |world| {
        let address = address(world, "board1");
        for (id, topic) in [("french", "état/salon"), ("chinese", "温度"), ("emoji", "🌡")] {
            let mut client = Client::new(id, true);
            client.connect(address).expect("it connects");
            client.publish(topic, "21", QoS::AtLeastOnce, true).expect("sent");
            client.finish().expect_err("its connection is closed");
            wait_for_cause(world, &[id, topic, "ASCII"]);
        }
        for id in ["hall/door", "hall/door", "a+b", "a+b", "#1", "$x"] {
            Client::new(id, true).connect(address).expect_err("it is refused");
            wait_for_cause(world, &["client id", id]);
        }
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream.write_all(&connect_packet("mortal", 60, Some("übel"))).expect("sent");
        wait_for_cause(world, &["mortal", "übel", "ASCII"]);

        let mut other = subscriber(world, "board1", "salon/état");
        other.publish("salon/état", "21", QoS::AtLeastOnce, false).expect("sent");
        other.finish().expect("only the first character matters");
        world.set(CARD1, 2, false);
        world.wait_until_shows(DISPLAY, 2, false);
    });
}
