//! Tests the live world with real sockets and files: ports that are in use, states that survive or
//! are lost between two starts, and nodes that end.
//!
//! Most tests run the dual board, whose three programs all show sensor 2. It belongs to
//! `card1_monitor`, and starts as OK (`true`).

use std::assert_matches;
use std::net::{TcpListener, TcpStream};

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, CableName, HostName, NodeName};
use twinboard_messaging::cable::fault::Hold;
use twinboard_messaging::cable::{CableCommand, Direction, Fault};
use twinboard_messaging::program::ConnectionState;

use super::*;
use crate::world::reading::lost_states::{LossReason, lost_states};
use crate::world::snapshot::{ProgramView, RunState};

/// Starts the dual board with this port in the conf file of board 1, and another one that is in use
/// for board 2.
fn start_at(port: u16, ports: PortChoice, data: &Path) -> (RunningWorld, TcpListener) {
    let (second, second_port) = occupy();
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    for text in folder.files.values_mut() {
        // The placeholder keeps the second port safe, whose digits may contain "1883".
        *text = text.replace("listener 1884", "SECOND").replace("1883", &port.to_string());
        *text = text.replace("SECOND", &format!("listener {second_port}"));
    }
    (start(&folder, ports, data), second)
}

/// Starts the scenario whose files are in `folder`. Its brokers keep their state under `data`.
fn start(folder: &Folder, ports: PortChoice, data: &Path) -> RunningWorld {
    let system = System::build("dual-board", folder.open("host").expect("a scenario"));
    let data = Data::new(Some(data), "dual-board").expect("a root is given");
    let options = Options { ports, ..Options::new(data, PathBuf::new(), UtcOffset::UTC) };
    super::start(system.expect("a system"), options).expect("threads")
}

/// Takes a free port, which is in use until the listener is dropped.
fn occupy() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("bound").port();
    (listener, port)
}

fn wait_until(world: &RunningWorld, holds: impl Fn(&Snapshot) -> bool) -> Arc<Snapshot> {
    let until = std::time::Instant::now() + Duration::from_mins(1);
    let mut snapshots = std::iter::from_fn(|| world.snapshots.recv_deadline(until).ok());
    snapshots.find(|snapshot| holds(snapshot)).expect("the condition holds in time")
}

fn all_show_sensor_2(snapshot: &Snapshot, ok: bool) -> bool {
    let shows = |program: &ProgramView| {
        program.state.sensors().any(|sensor| sensor.name == 2.into() && sensor.state == Some(ok))
    };
    snapshot.programs().all(|(_, program)| shows(program))
}

#[test]
fn states_and_sessions_are_found_again_at_other_ports() {
    let data = tempfile::tempdir().expect("a folder");
    let (_taken, port) = occupy();
    let (world, _second) = start_at(port, PortChoice::ConfOrFree, data.path());
    let snapshot = wait_until(&world, |snapshot| all_show_sensor_2(snapshot, true));
    let free = snapshot.hosts[0].broker().expect("a broker").port;
    assert_ne!(free, port);
    TcpStream::connect(("127.0.0.1", free)).expect("the broker listens there");
    let note = &snapshot.lab.notes[0];
    assert!(note.starts_with(&format!("Board 1 listens on port {free}, because ")), "{note}");
    assert!(note.ends_with(&format!(" port {port}.")), "{note}");
    let program = NodeName::new("card1_monitor");
    world.requests.send(Command::Toggle { program, sensor: 2.into() }.into()).expect("it runs");
    wait_until(&world, |snapshot| all_show_sensor_2(snapshot, false));
    world.end();

    let (_taken, port) = occupy();
    let (world, _second) = start_at(port, PortChoice::ConfOrFree, data.path());
    let snapshot = wait_until(&world, |snapshot| all_show_sensor_2(snapshot, false));
    for (_, program) in snapshot.programs() {
        let connection = &program.state.connection;
        assert_matches!(connection, ConnectionState::Online { session_present: true, .. });
    }
    world.end();
}

/// Makes sensor 2 fail in one start of the world, and returns what the next start calls lost: the
/// title of each sensor, its lost state, and the reason.
fn lost_at_the_second_start(folder: &Folder) -> Vec<(String, String, LossReason)> {
    let data = tempfile::tempdir().expect("a folder");
    let world = start(folder, PortChoice::Free, data.path());
    wait_until(&world, |snapshot| all_show_sensor_2(snapshot, true));
    let program = NodeName::new("card1_monitor");
    world.requests.send(Command::Toggle { program, sensor: 2.into() }.into()).expect("it runs");
    wait_until(&world, |snapshot| all_show_sensor_2(snapshot, false));
    world.end();

    let world = start(folder, PortChoice::Free, data.path());
    let has_restored = |snapshot: &Snapshot| {
        all_show_sensor_2(snapshot, true) || all_show_sensor_2(snapshot, false)
    };
    let snapshot = wait_until(&world, has_restored);
    world.end();
    let losses = lost_states(&snapshot).into_iter();
    losses.map(|loss| (loss.sensor.title(), loss.was, loss.reason)).collect()
}

#[test]
fn a_second_start_names_the_states_that_it_has_lost() {
    let original = Folder::builtin("dual-board").expect("a built-in scenario");
    let lost_ko = |reason| vec![("sensor 2".to_owned(), "KO".to_owned(), reason)];
    assert_eq!(lost_at_the_second_start(&original), []);

    let mut diskless = original.clone();
    for text in diskless.files.values_mut() {
        *text = text.replace("persistence true", "persistence false");
    }
    let no_disk = LossReason::NoPersistence(HostName::new("board1"));
    assert_eq!(lost_at_the_second_start(&diskless), lost_ko(no_disk));
}

#[test]
fn a_click_that_only_the_broker_had_saved_at_a_kill_is_no_loss() {
    let folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let data = tempfile::tempdir().expect("a folder");
    let path = Data::named(data.path(), "dual-board").last_states();
    // The brokers have sensor 2 as OK, and the file still has the state before that.
    let old = r#"{"native": {"card1_monitor": {"2": {"value": "KO", "unsent": false}}}}"#;
    let losses = || {
        let world = start(&folder, PortChoice::Free, data.path());
        let snapshot = wait_until(&world, |snapshot| all_show_sensor_2(snapshot, true));
        world.end();
        lost_states(&snapshot).len()
    };
    assert_eq!(losses(), 0);
    std::fs::write(&path, old).expect("a file");
    assert_eq!(losses(), 1, "without a click, another state is a loss");
    std::fs::write(&path, old).expect("a file");
    let mut file = LastStatesFile::open(&Data::named(data.path(), "dual-board"), Duration::ZERO);
    file.expect_click(&NodeName::new("card1_monitor"), Duration::ZERO);
    assert_eq!(losses(), 0);
}

#[test]
fn a_port_that_the_user_chose_is_not_replaced() {
    let data = tempfile::tempdir().expect("a folder");
    let (_taken, port) = occupy();
    let (world, _second) = start_at(port, PortChoice::Conf, data.path());
    let snapshot = wait_until(&world, |_| true);
    let run = &snapshot.hosts[0].broker().expect("a broker").run;
    assert_matches!(run, RunState::Failed(why) if why.contains("--ports auto"));
    world.end();
}

#[test]
fn a_bridge_that_ends_leaves_no_held_packet() {
    let data = tempfile::tempdir().expect("a folder");
    let (_taken, port) = occupy();
    let (world, _second) = start_at(port, PortChoice::ConfOrFree, data.path());
    let send = |command: Command| world.requests.send(command.into()).expect("the world runs");
    wait_until(&world, |snapshot| all_show_sensor_2(snapshot, true));
    // The bridge's cable holds back packets, but only those to board 2. What board 2 has sent
    // before its end would rightly stay in the cable.
    let hold = CableCommand::Set(Fault::one_way(Direction::In, Hold::default()));
    send(Command::Cable { cable: CableName::new("bridge_to_broker1"), command: hold });
    send(Command::Toggle { program: NodeName::new("card1_monitor"), sensor: 2.into() });
    wait_until(&world, |snapshot| !snapshot.lab.held.is_empty());
    send(Command::Node { node: NodeName::new("board2"), action: Action::Kill });
    wait_until(&world, |snapshot| {
        snapshot.commands_done == 3 && snapshot.cables.iter().all(|cable| cable.held.is_empty())
    });
    world.end();
}

/// Starts a world with these files. The programs of the user are started through the shell script
/// `supervise`.
#[cfg(unix)]
fn start_files(files: &[(&str, &str)], folder: &Path) -> RunningWorld {
    let files = files.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
    let opened = Folder::of("test", files.collect()).open("host").expect("a scenario");
    let data = Data::new(Some(folder), "test").expect("a root is given");
    let options = Options {
        ports: PortChoice::Free,
        folder: Some(folder.into()),
        allows_commands: true,
        ..Options::new(data, PathBuf::from("/bin/sh"), UtcOffset::UTC)
    };
    super::start(System::build("test", opened).expect("a system"), options).expect("threads")
}

#[cfg(unix)]
#[test]
fn the_end_of_a_program_is_noticed_long_after_the_end_of_its_output() {
    let folder = tempfile::tempdir().expect("a folder");
    // The script closes its output, and ends a second later.
    std::fs::write(folder.path().join("supervise"), "exec >&- 2>&-; sleep 1; exit 7")
        .expect("a file");
    let scenario = "title = 'T'\n[[board]]\nname = 'one'\nconf = 'one.conf'\n\
                    program = [{ name = 'mine', kind = 'command', command = ['true'] }]";
    let conf = "listener 1883 127.0.0.1\nallow_anonymous true\n";
    let world = start_files(&[("scenario.toml", scenario), ("one.conf", conf)], folder.path());
    wait_until(&world, |snapshot| {
        let mut programs = snapshot.programs();
        programs.any(|(_, program)| match &program.run {
            RunState::Failed(why) => why.contains("status 7"),
            _ => false,
        })
    });
    world.end();
}
