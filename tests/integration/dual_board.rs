//! The built-in dual-board system in real time, over TCP: its script with `twinboard run`, and a
//! live world whose parts are stopped, killed, disconnected and started again.

use std::assert_matches;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Command as Process, Output, Stdio};

use crate::common::live;
use twinboard_configuration::system::Role;
use twinboard_configuration::system::{Action, BridgeName, CableName, Command, HostName, NodeName};
use twinboard_execution::world::snapshot::{BridgeState, CableState, RunState, Snapshot};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::program::SensorName;

use crate::common::world::{
    BRIDGE, CARD1, DISPLAY, World, board, bridge, broker, dual_board, program,
};

const CARD2: &str = "card2_monitor";

const BOARD1: &str = "title = \"One\"\n[[board]]\nname = \"board1\"\nconf = \"board1.conf\"\n\
                      [[board.program]]\nname = \"card1_monitor\"\nkind = \"card1\"\n";
const BOARD2: &str = "[[board]]\nname = \"board2\"\nconf = \"board2.conf\"\n\
                      [[board.program]]\nname = \"card2_monitor\"\nkind = \"card2\"\n\
                      [[board.program]]\nname = \"global_display\"\nkind = \"display\"\n";

fn twinboard(arguments: &[&str], scenario: &Path, data: &Path) -> Process {
    let mut process = Process::new(env!("CARGO_BIN_EXE_twinboard"));
    process.arg("run").arg(scenario).args(arguments).arg("--data").arg(data);
    process.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    process
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Writes a scenario with its conf files into a new folder.
fn scenario(text: &str, conf1: &str, conf2: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in [("scenario.toml", text), ("board1.conf", conf1), ("board2.conf", conf2)] {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    folder
}

#[test]
fn the_built_in_dual_board_scenario_passes() {
    let data = tempfile::tempdir().expect("a folder");
    let arguments = ["--ports", "auto", "--report", "json"];
    let output = twinboard(&arguments, Path::new("dual-board"), data.path()).output();
    let output = output.expect("twinboard starts");
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(report["passed"], true);
    let expectations = report["expectations"].as_array().expect("a list");
    assert!(
        expectations.len() > 5
            && expectations.iter().all(|expectation| expectation["kept"] == true),
        "{report:#}"
    );
}

#[test]
fn a_failed_expectation_gives_exit_status_1_and_a_reason() {
    let text = format!(
        "{BOARD1}[[step]]\nwait_until = {{ online = \"card1_monitor\" }}\n\
         [[step]]\nset = {{ program = \"card1_monitor\", sensor = 1, ok = true }}\n\
         [[expect]]\nonline = \"card1_monitor\"\n\
         [[expect]]\nshows = {{ program = \"card1_monitor\", sensor = 1, as = \"ko\" }}\n"
    );
    let folder = scenario(&text, "allow_anonymous true\n", "");
    let arguments = ["--ports", "auto", "--report", "json"];
    let output = twinboard(&arguments, folder.path(), &folder.path().join("data")).output();
    let output = output.expect("twinboard starts");
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(report["passed"], false);
    assert_eq!(report["expectations"][0]["kept"], true, "{report:#}");
    let why = report["expectations"][1]["why"].as_str().expect("a reason");
    assert_eq!(why, "card1_monitor shows sensor 1 as OK");
}

#[test]
fn errors_name_the_port_in_use_or_the_wrong_line_of_a_conf() {
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = taken.local_addr().expect("bound").port();
    let check = |conf: &str, words: &[&str]| {
        let folder = scenario(BOARD1, conf, "");
        let output = twinboard(&[], folder.path(), &folder.path().join("data")).output();
        let output = output.expect("twinboard starts");
        let stderr = stderr(&output);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(words.iter().all(|word| stderr.contains(word)), "{words:?} in: {stderr}");
    };
    let conf = format!("listener {port} 127.0.0.1\nallow_anonymous true\n");
    check(&conf, &[&format!("port {port}"), "--ports auto"]);
    check("allow_anonymous true\n\npersistance true\n", &["board1.conf:3", "`persistence`"]);
    check("listener north 127.0.0.1\n", &["board1.conf:1", "north"]);
}

/// `twinboard run` is killed (SIGKILL) in the middle of its script, and started again.
#[test]
fn sensor_states_survive_a_kill_of_the_whole_program() {
    let system = format!("{BOARD1}{BOARD2}");
    let ko = |program: &str, sensor: u8| {
        format!("shows = {{ program = \"{program}\", sensor = {sensor}, as = \"ko\" }}")
    };
    let first = format!(
        "{system}[[step]]\nwait_until = {{ agree = true }}\nwithin = 30\n\
         [[step]]\ntoggle = {{ program = \"card1_monitor\", sensor = 2 }}\n\
         [[step]]\ntoggle = {{ program = \"card2_monitor\", sensor = 5 }}\n\
         [[step]]\nwait_until = {{ {} }}\nwithin = 30\n\
         [[step]]\nwait_until = {{ {} }}\nwithin = 30\n\
         [[step]]\nwait_until = {{ {} }}\nwithin = 600\n",
        ko(DISPLAY, 2),
        ko(DISPLAY, 5),
        ko(DISPLAY, 1)
    );
    let builtin = twinboard_configuration::files::folder::Folder::builtin("dual-board")
        .expect("a built-in scenario");
    let folder = scenario(&first, &builtin.files["board1.conf"], &builtin.files["board2.conf"]);
    let data = folder.path().join("data");
    let mut child =
        twinboard(&["--ports", "auto"], folder.path(), &data).spawn().expect("twinboard starts");
    let lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    let last_step = "5/6";
    let mut progress: Vec<String> = Vec::new();
    for line in lines {
        progress.push(line.expect("text"));
        if progress.last().is_some_and(|line| line.contains(last_step)) {
            break;
        }
    }
    child.kill().and_then(|()| child.wait()).expect("twinboard can be killed");
    let reached = progress.last().is_some_and(|line| line.contains(last_step));
    assert!(reached, "{}", progress.join("\n"));

    let waits = [(CARD1, 2), (CARD2, 2), (DISPLAY, 2), (CARD2, 5), (DISPLAY, 5)].map(
        |(program, sensor)| {
            format!("[[step]]\nwait_until = {{ {} }}\nwithin = 30\n", ko(program, sensor))
        },
    );
    let mut second = system + &waits.concat();
    second += "[[step]]\nwait_until = { agree = true }\nwithin = 30\n[[expect]]\nagree = true\n";
    std::fs::write(folder.path().join("scenario.toml"), second).expect("a file");
    let output =
        twinboard(&["--ports", "auto"], folder.path(), &data).output().expect("twinboard starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{}{report}", stderr(&output));
}

#[test]
fn sensor_states_survive_a_normal_restart() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    world.set(CARD1, 1, false);
    world.set(CARD2, 6, false);
    // The last click has no time to pass the bridge.
    world.set(CARD1, 3, false);
    world.end();
    let mut world = World::start(dual_board(), data.path());
    for (sensor, ok) in [(1, false), (2, true), (3, false), (4, true), (5, true), (6, false)] {
        world.wait_until_shows(if sensor <= 3 { CARD1 } else { CARD2 }, sensor, ok);
        world.wait_until_shows(DISPLAY, sensor, ok);
    }
    world.end();
}

#[test]
fn a_fresh_start_resets_the_state_and_the_old_state_can_be_restored() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    world.set(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    let counts = broker(world.snapshot(), "board2").counts;
    assert!(counts.retained >= 2 && counts.sessions == 3, "{counts:?}");
    world.execute_ok(Command::FreshStart);
    world.wait_until_agreed();
    world.wait_until_shows(CARD1, 2, true);
    world.wait_until_shows(DISPLAY, 2, true);
    let aside = world.snapshot().archived_states[0].clone();
    world.execute_ok(Command::RestoreState { aside: aside.clone() });
    world.wait_until_agreed();
    world.wait_until_shows(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    let error = world.execute(Command::RestoreState { aside }).expect("an error");
    assert!(error.contains("does not exist any more") && error.contains("--data"), "{error}");
    world.wait_until_agreed();
    world.wait_until_shows(DISPLAY, 2, false);
    world.end();
}

fn power(board: &str, on: bool) -> Command {
    Command::Power { board: HostName::new(board), on }
}

fn on_broker(board: &str, action: Action) -> Command {
    Command::Node { node: NodeName::new(board), action }
}

fn on_bridge(action: Action) -> Command {
    Command::Bridge { bridge: BridgeName::new(BRIDGE), action }
}

fn on_program(name: &str, action: Action) -> Command {
    Command::Node { node: NodeName::new(name), action }
}

fn on_cable(command: CableCommand) -> Command {
    Command::Cable { cable: CableName::new(BRIDGE), command }
}

fn disconnected(snapshot: &Snapshot) -> bool {
    !matches!(bridge(snapshot).state, BridgeState::Connected { .. })
}

/// Each part is stopped or disconnected, a sensor is clicked, and the part is started again.
#[test]
fn no_click_is_lost_while_a_part_is_stopped_or_disconnected() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let cases: [(Command, Command, &str, u8); 11] = [
        (power("board1", false), power("board1", true), CARD2, 4),
        (power("board2", false), power("board2", true), CARD1, 1),
        (on_broker("board1", Action::Stop), on_broker("board1", Action::Start), CARD1, 2),
        (on_broker("board1", Action::Kill), on_broker("board1", Action::Restart), CARD1, 2),
        (on_broker("board2", Action::Stop), on_broker("board2", Action::Start), CARD2, 5),
        (on_broker("board2", Action::Kill), on_broker("board2", Action::Start), CARD1, 3),
        (on_bridge(Action::Stop), on_bridge(Action::Start), CARD1, 1),
        (on_bridge(Action::Kill), on_bridge(Action::Restart), CARD2, 6),
        (on_cable(CableCommand::cut()), on_cable(CableCommand::Mend), CARD1, 2),
        (on_program(CARD2, Action::Kill), on_program(CARD2, Action::Start), CARD1, 3),
        (on_program(DISPLAY, Action::Stop), on_program(DISPLAY, Action::Restart), CARD2, 4),
    ];
    let mut states = [true; 6];
    for (stop, start, program, sensor) in cases {
        let case = format!("{stop:?}");
        world.execute_ok(stop);
        let state = &mut states[usize::from(sensor) - 1];
        *state = !*state;
        let ok = *state;
        let program = NodeName::new(program);
        world.execute_ok(Command::Set {
            program,
            sensor: SensorName::from(sensor),
            value: ok.into(),
        });
        world.execute_ok(start);
        world.wait_until_agreed();
        for (number, ok) in (1..).zip(states) {
            println!("{case}: sensor {number} must be {ok}");
            world.wait_until_shows(DISPLAY, number, ok);
            world.wait_until_shows(if number <= 3 { CARD1 } else { CARD2 }, number, ok);
        }
    }
    for restarted in [on_broker("board1", Action::Restart), on_bridge(Action::Restart)] {
        world.execute_ok(restarted);
        world.wait_until_agreed();
    }
    world.end();
}

#[test]
fn commands_to_stopped_or_unknown_parts_are_refused_with_a_reason() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let click = |program: &str| Command::Toggle {
        program: NodeName::new(program),
        sensor: SensorName::from(1),
    };
    world.execute_ok(on_program(CARD1, Action::Stop));
    assert_eq!(program(world.snapshot(), CARD1).run, RunState::Stopped);
    let mut check = |command: Command, words: &str| {
        let text = format!("{command:?}");
        let error = world.execute(command).expect("an error");
        assert!(error.contains(words), "{text}: {error}");
    };
    check(click(CARD1), "card1_monitor does not run: start it first");
    check(click("nobody"), "there is no program, broker or balancer nobody");
    check(on_broker("nowhere", Action::Start), "there is no program, broker or balancer nowhere");
    check(Command::RetryNow { bridge: BridgeName::new("none") }, "there is no bridge none");
    world.execute_ok(power("board2", false));
    assert!(!board(world.snapshot(), "board2").power);
    assert_eq!(broker(world.snapshot(), "board2").run, RunState::Killed);
    let mut check = |command: Command, words: &str| {
        let text = format!("{command:?}");
        let error = world.execute(command).expect("an error");
        assert!(error.contains(words), "{text}: {error}");
    };
    check(on_program(DISPLAY, Action::Start), "Board 2 has no power: switch it on first");
    check(on_broker("board2", Action::Start), "Board 2 has no power: switch it on first");
    check(on_bridge(Action::Start), "cannot run without the broker of board2: start that first");
    check(
        Command::RetryNow { bridge: BridgeName::new(BRIDGE) },
        "cannot run without the broker of board2: start that first",
    );
    world.execute_ok(power("board2", true));
    world.execute_ok(on_program(CARD1, Action::Start));
    world.wait_until_agreed();
    world.end();
}

/// After a silent cut, both ends still count as connected until one of them gives up.
#[test]
fn only_a_cut_that_is_not_silent_disconnects_both_ends() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    assert_eq!(bridge(world.snapshot()).connected_at_remote, Some(true));
    world.execute_ok(on_cable(CableCommand::cut_silently()));
    world.set(CARD1, 1, false);
    let view = bridge(world.snapshot());
    assert_eq!((view.cable, view.connected_at_remote), (CableState::Silent, Some(true)));
    assert_matches!(view.state, BridgeState::Connected { .. }, "{:?}", view.state);
    // The bridge is killed: the remote broker still has its connection.
    world.execute_ok(on_bridge(Action::Kill));
    world.wait_until("the bridge is disconnected", disconnected);
    assert_eq!(bridge(world.snapshot()).connected_at_remote, Some(true));
    world.execute_ok(on_bridge(Action::Start));
    world.execute_ok(on_cable(CableCommand::Mend));
    world.wait_until_agreed();
    world.wait_until_shows(DISPLAY, 1, false);
    assert_eq!(bridge(world.snapshot()).connected_at_remote, Some(true));
    // A cut that is not silent closes the connection at both ends.
    world.execute_ok(on_cable(CableCommand::cut()));
    world.wait_until("both ends are disconnected", |snapshot| {
        disconnected(snapshot) && bridge(snapshot).connected_at_remote == Some(false)
    });
    world.wait_until("the bridge waits before it dials again", |snapshot| {
        let state = &bridge(snapshot).state;
        matches!(state, BridgeState::Waiting { reason, .. } if !reason.is_empty())
    });
    world.wait_until("the display shows the bridge as disconnected", |snapshot| {
        program(snapshot, DISPLAY).state.bridge.is_some_and(|(up, _)| !up)
    });
    world.execute_ok(on_broker("board1", Action::Stop));
    assert_eq!(bridge(world.snapshot()).connected_at_remote, None);
    world.execute_ok(on_broker("board1", Action::Start));
    world.execute_ok(on_cable(CableCommand::Mend));
    world.wait_until_agreed();
    world.wait_until("the display shows the bridge as connected", |snapshot| {
        program(snapshot, DISPLAY).state.bridge.is_some_and(|(up, _)| up)
    });
    world.end();
}

#[test]
fn a_board_without_persistence_gets_its_state_back_from_the_other_board() {
    let data = tempfile::tempdir().expect("a folder");
    let mut system = dual_board();
    let Role::Broker(settings) = &mut system.hosts[0].nodes[0].role else {
        panic!("the first node is a broker")
    };
    settings.settings.persistence = false;
    let mut world = World::start(system, data.path());
    assert!(!broker(world.snapshot(), "board1").persistent);
    assert!(broker(world.snapshot(), "board2").persistent);
    world.set(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    world.wait_until_agreed();
    world.execute_ok(power("board1", false));
    world.execute_ok(power("board1", true));
    world.wait_until_agreed();
    world.wait_until_shows(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    world.end();
    assert!(
        !data.path().join("dual-board/state/board1").exists(),
        "a broker without persistence has saved state"
    );
}

#[test]
fn the_change_callback_is_called_once_more_after_the_last_snapshot() {
    let data = tempfile::tempdir().expect("a folder");
    let (calls, called) = crossbeam_channel::unbounded();
    let changed = move || calls.send(()).expect("an open channel");
    let live = live::start_with(dual_board(), data.path(), changed);
    let (requests, snapshots) = (live.requests.clone(), live.snapshots.clone());
    requests.send(Command::Quit.into()).expect("the world runs");
    // Like the GUI, the test reads snapshots only after a call.
    loop {
        let timeout = std::time::Duration::from_secs(30);
        called.recv_timeout(timeout).expect("a call after the end");
        let ended = std::iter::from_fn(|| match snapshots.try_recv() {
            Err(crossbeam_channel::TryRecvError::Disconnected) => Some(true),
            Err(crossbeam_channel::TryRecvError::Empty) => None,
            Ok(_) => Some(false),
        });
        if ended.take(10).any(|ended| ended) {
            break;
        }
    }
    live.end();
}
