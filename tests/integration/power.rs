//! Frozen brokers and programs, and full or slow disks, in a live world. Connections stay open, no
//! message is acknowledged before it is saved, and all work continues afterwards.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::world;
use crate::common::world::{BRIDGE, CARD1, DISPLAY, World, board, broker, dual_board, program};
use twinboard_configuration::system::Role;
use twinboard_configuration::system::{Action, BridgeName, Command, DiskFault, HostName, NodeName};
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::program::SensorName;

/// The longest wait for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How long nothing must happen. If this is too short, a defect may be missed, but no test fails.
const QUIET: Duration = Duration::from_millis(100);

fn on_broker(name: &str, action: Action) -> Command {
    Command::Node { node: NodeName::new(name), action }
}

fn on_program(name: &str, action: Action) -> Command {
    Command::Node { node: NodeName::new(name), action }
}

fn disk(name: &str, fault: Option<DiskFault>) -> Command {
    Command::Disk { board: HostName::new(name), fault }
}

fn address(world: &World, name: &str) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, broker(world.snapshot(), name).port).into()
}

/// Whether a message is acknowledged within the time.
fn acknowledged(client: &mut Client, timeout: Duration) -> bool {
    let until = Instant::now() + timeout;
    while Instant::now() < until {
        let left = until.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        if let ClientEvent::Acknowledged(_) = client.poll(left).expect("the client is connected") {
            return true;
        }
    }
    false
}

fn check_refused(world: &mut World, command: Command, expected: &str) {
    let error = world.execute(command).unwrap_or_default();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn a_frozen_broker_acknowledges_nothing_until_it_is_thawed() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let address = address(&world, "board1");
    let mut client = Client::new("client", false).with_version(ProtocolLevel::V5);
    client.connect(address).expect("the broker runs");

    world.execute_ok(on_broker("board1", Action::Freeze));
    assert_eq!(broker(world.snapshot(), "board1").run, RunState::Frozen);
    client.publish("t/x", "1", QoS::ExactlyOnce, false).expect("the connection is open");
    assert!(!acknowledged(&mut client, QUIET), "the broker is frozen");
    // The program accepts a click, but the frozen broker does not receive it.
    let card1 = NodeName::new(CARD1);
    world.execute_ok(Command::Set {
        program: card1,
        sensor: SensorName::from(1),
        value: false.into(),
    });
    check_refused(&mut world, on_broker("board1", Action::Freeze), "is frozen already");
    for action in [Action::Start, Action::Stop, Action::Restart] {
        check_refused(&mut world, on_broker("board1", action), "thaw it first, or kill it");
    }
    world.execute_ok(on_broker("board1", Action::Thaw));
    assert!(acknowledged(&mut client, TIMEOUT), "the broker continues");
    check_refused(&mut world, on_broker("board1", Action::Thaw), "is not frozen");
    world.wait_until_shows(DISPLAY, 1, false);

    // A frozen broker can be killed and started again.
    world.execute_ok(on_broker("board1", Action::Freeze));
    world.execute_ok(on_broker("board1", Action::Kill));
    assert_eq!(broker(world.snapshot(), "board1").run, RunState::Killed);
    check_refused(&mut world, on_broker("board1", Action::Freeze), "does not run: start it first");
    check_refused(&mut world, on_broker("board1", Action::Thaw), "does not run: start it first");
    world.execute_ok(on_broker("board1", Action::Start));
    world.wait_until_agreed();
    let bridge = Command::Bridge { bridge: BridgeName::new(BRIDGE), action: Action::Freeze };
    check_refused(&mut world, bridge, "freeze its broker");
    // A frozen broker can lose its power, and the world can end with a frozen broker.
    world.execute_ok(on_broker("board1", Action::Freeze));
    world.execute_ok(Command::Power { board: HostName::new("board1"), on: false });
    world.execute_ok(Command::Power { board: HostName::new("board1"), on: true });
    world.wait_until_agreed();
    world.execute_ok(on_broker("board2", Action::Freeze));
    world.end();
}

#[test]
fn a_frozen_program_does_not_change_until_it_is_thawed() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    world.execute_ok(on_program(DISPLAY, Action::Freeze));
    assert_eq!(program(world.snapshot(), DISPLAY).run, RunState::Frozen);
    let shown = world::sensor(world.snapshot(), DISPLAY, 2).state;
    let ok = shown != Some(true);
    world.set(CARD1, 2, ok);
    world.wait_until_shows("card2_monitor", 2, ok);
    assert_eq!(world::sensor(world.snapshot(), DISPLAY, 2).state, shown, "the display is frozen");
    check_refused(&mut world, on_program(DISPLAY, Action::Freeze), "is frozen already");
    check_refused(&mut world, on_program(DISPLAY, Action::Stop), "thaw it first, or kill it");
    world.execute_ok(on_program(DISPLAY, Action::Thaw));
    world.wait_until_shows(DISPLAY, 2, ok);
    check_refused(&mut world, on_program(DISPLAY, Action::Thaw), "is not frozen");

    world.execute_ok(on_program(CARD1, Action::Freeze));
    let toggle = Command::Toggle { program: NodeName::new(CARD1), sensor: SensorName::from(1) };
    check_refused(&mut world, toggle, "is frozen: thaw it first");
    world.execute_ok(on_program(CARD1, Action::Kill));
    check_refused(&mut world, on_program(CARD1, Action::Freeze), "does not run");
    for action in [Action::Start, Action::Restart, Action::Stop, Action::Start] {
        world.execute_ok(on_program(CARD1, action));
    }
    world.wait_until_agreed();
    world.execute_ok(on_program(CARD1, Action::Freeze));
    world.end();
}

#[test]
fn a_broker_with_a_full_disk_refuses_new_messages() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let address = address(&world, "board1");
    let wait_for_error = |world: &mut World| {
        world.wait_until("the broker reports a full disk", |snapshot| {
            broker(snapshot, "board1").store_trouble.as_deref() == Some("the disk is full")
        });
    };
    let mut client = Client::new("client", false);
    client.connect(address).expect("the broker runs");
    world.execute_ok(disk("board1", Some(DiskFault::Full)));
    assert_eq!(board(world.snapshot(), "board1").disk, Some(DiskFault::Full));
    wait_for_error(&mut world);
    client.publish("t/x", "1", QoS::ExactlyOnce, true).expect("the broker runs");
    client.receive().expect_err("MQTT 3.1.1 has no refusal, so the broker disconnects");
    // The disk is still full for a new broker process.
    world.execute_ok(on_broker("board1", Action::Kill));
    world.execute_ok(on_broker("board1", Action::Start));
    wait_for_error(&mut world);
    Client::new("other", false).connect(address).expect("clients may connect");
    world.execute_ok(disk("board1", None));
    world.wait_until("the broker reports no error", |snapshot| {
        broker(snapshot, "board1").store_trouble.is_none()
    });
    let until = Instant::now() + TIMEOUT;
    while let Err(error) = client.connect(address) {
        assert!(Instant::now() < until, "{error}");
    }
    assert!(acknowledged(&mut client, TIMEOUT), "the message is saved now");

    world.execute_ok(disk("board1", Some(DiskFault::Full)));
    world.execute_ok(Command::FreshStart);
    assert_eq!(board(world.snapshot(), "board1").disk, None, "a fresh start repairs the disk");
    world.wait_until_agreed();
    world.end();
}

#[test]
fn a_slow_disk_delays_acknowledgements() {
    let data = tempfile::tempdir().expect("a folder");
    let mut system = dual_board();
    let Role::Broker(settings) = &mut system.hosts[0].nodes[0].role else {
        panic!("the first node is a broker")
    };
    settings.settings.persistence = false;
    let mut world = World::start(system, data.path());
    let mut client = Client::new("client", false);
    client.connect(address(&world, "board2")).expect("the broker runs");
    let ms = 80;
    world.execute_ok(disk("board2", Some(DiskFault::Slow { ms })));
    let started = Instant::now();
    client.publish("t/x", "1", QoS::AtLeastOnce, true).expect("the broker runs");
    assert!(acknowledged(&mut client, TIMEOUT));
    assert!(started.elapsed() >= Duration::from_millis(ms), "acknowledged too early");
    // When the disk is repaired during a commit that would take an hour, the commit ends at once.
    world.execute_ok(disk("board2", Some(DiskFault::Slow { ms: 3_600_000 })));
    client.publish("t/x", "2", QoS::AtLeastOnce, true).expect("the broker runs");
    assert!(!acknowledged(&mut client, QUIET));
    world.execute_ok(disk("board2", None));
    assert!(acknowledged(&mut client, TIMEOUT));
    check_refused(&mut world, disk("board1", Some(DiskFault::Full)), "does not use its disk");
    check_refused(&mut world, disk("nowhere", None), "there is no board nowhere");
    world.end();
}
