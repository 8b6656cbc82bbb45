//! Fixtures for the tests of worlds and windows: snapshots that are built from plain values, so that a
//! test can change any field, and [`SimLab`], which drives a simulated world in few words.
//!
//! Most are of the dual board. Each of its boards has a monitor with three sensors, and a display
//! on board 2 shows all six.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use time::OffsetDateTime;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{
    Action, BridgeName, CableName, Command, HostName, NodeName, System,
};
use twinboard_messaging::cable::{CableCommand, Fault};
use twinboard_messaging::mqtt::Message;
use twinboard_messaging::program::count::{COUNTER, TALLY};
use twinboard_messaging::program::sensors::{CARD1, CARD2, DISPLAY};
use twinboard_messaging::program::state::Count;
use twinboard_messaging::program::{
    ConnectionState, Event as ProgramEvent, Input, Kind, Origin, Output, ProgramState, SensorName,
    SensorState, Setup,
};

use super::Snapshot;
use super::sim::World;
use super::snapshot::{
    BridgeState, BridgeView, BrokerCounts, BrokerView, CableState, CableView, HostView, NodeView,
    ProgramView, RunState, SessionView,
};
use crate::trace::{Endpoint, Entry, EntryLog, Event};

/// The system of a built-in scenario.
pub fn builtin_system(name: &str) -> Arc<System> {
    let folder = Folder::builtin(name).expect("a built-in scenario");
    let opened = folder.open("lab").expect("valid files");
    Arc::new(System::build(name, opened).expect("a valid system"))
}

/// The files of a primary and a backup that do not compute. Their worker does, on the topic `jobs`.
pub fn pair_with_slow_worker() -> Folder {
    let mut folder = Folder::builtin("primary-backup").expect("a built-in scenario");
    for (name, text) in [
        ("primary.conf", include_str!("../run/spec/earlier/primary-backup/primary.conf")),
        ("backup.conf", include_str!("../run/spec/earlier/primary-backup/backup.conf")),
        ("scenario.toml", include_str!("../run/spec/earlier/primary-backup/scenario.toml")),
    ] {
        folder.files.insert(name.to_owned(), text.to_owned());
    }
    folder
}

/// A snapshot of the dual board in which all nodes run, and sensor 2 is KO. Times count from noon
/// UTC.
pub fn dual_board() -> Snapshot {
    let board1 = HostView {
        name: HostName::new("board1"),
        title: String::from("Board 1"),
        power: true,
        disk: None,
        nodes: vec![
            NodeView::Broker(broker("board1", 1883, &["card1_monitor"], Vec::new())),
            NodeView::Program(sensor_program("card1_monitor", &CARD1, 1..4, 0..0)),
        ],
    };
    let bridge = BridgeView {
        name: bridge_name(),
        state: BridgeState::Connected { since: secs(1) },
        remote: Some(HostName::new("board1")),
        rules: vec![
            String::from("topic sensors/card1 in 2"),
            String::from("topic sensors/all out 2"),
        ],
        queued: 0,
        waiting: Vec::new(),
        waits_for: None,
        crossed: (5, 7),
        connected_at_remote: Some(true),
        cable: CableState::Whole,
    };
    let programs = ["card2_monitor", "global_display"];
    let board2 = HostView {
        name: HostName::new("board2"),
        title: String::from("Board 2"),
        power: true,
        disk: None,
        nodes: vec![
            NodeView::Broker(broker("board2", 1884, &programs, vec![bridge])),
            NodeView::Program(sensor_program("card2_monitor", &CARD2, 4..7, 1..4)),
            NodeView::Program(sensor_program("global_display", &DISPLAY, 0..0, 1..7)),
        ],
    };
    let event = Event::Program {
        program: NodeName::new("card1_monitor"),
        event: ProgramEvent::Sensor { sensor: 2.into(), state: Some(false), value: None },
    };
    Snapshot {
        system: builtin_system("dual-board"),
        epoch: OffsetDateTime::UNIX_EPOCH + Duration::from_hours(12),
        now: secs(60),
        data: PathBuf::from("data"),
        hosts: vec![board1, board2],
        cables: vec![CableView {
            name: CableName::new("bridge_to_broker1"),
            dialer: Some(Endpoint::Board(HostName::new("board2"))),
            target: Endpoint::Board(HostName::new("board1")),
            state: CableState::Whole,
            faults: Vec::new(),
            held: Vec::new(),
            unfinished: Vec::new(),
        }],
        entries: EntryLog::default(),
        trace: VecDeque::from([Arc::new(Entry { number: 1, at: secs(4), event })]),
        verdict: Arc::default(),
        archived_states: Vec::new(),
        found_loop: None,
        last_error: None,
        commands_done: 0,
        run_status: None,
        lab: super::snapshot::LabView::default(),
    }
}

/// As [`dual_board`], but with other programs: a counter on board 1 has published numbers, and a
/// tally on board 2 has received them.
pub fn counting() -> Snapshot {
    let mut snapshot = dual_board();
    Arc::make_mut(&mut snapshot.system).windows = false;
    let counter_setup = Setup::parse(&COUNTER, "counter", "rate = 10").expect("a counter");
    let tally_setup = Setup::parse(&TALLY, "tally", "").expect("a tally");
    let mut counter = counter_setup.start(0x3f9a, None);
    let mut tally = tally_setup.start(0, None);
    let connected = Input::Connected { session_present: false };
    counter.handle(secs(1), connected.clone());
    tally.handle(secs(1), connected);
    tally.handle(secs(1), Input::Subscribed);
    for output in counter.handle(secs(4), Input::PublishNumbers(1_234)) {
        let Output::Publish(token, Message { topic, payload, .. }) = output else {
            continue;
        };
        counter.handle(secs(4), Input::Acknowledged(token));
        tally.handle(secs(4), Input::Message { topic, payload, retain: false });
    }
    let view = |name: &str, setup: Setup, state: &ProgramState| {
        let name = NodeName::new(name);
        let state = state.clone();
        let run = RunState::Running;
        NodeView::Program(ProgramView { name, setup, uses_own_broker: true, run, state })
    };
    let counter = view("counter", counter_setup, counter.state());
    let tally = view("tally", tally_setup, tally.state());
    for (host, program) in snapshot.hosts.iter_mut().zip([counter, tally]) {
        host.nodes.truncate(1);
        host.nodes.push(program);
    }
    snapshot
}

/// Sets a number that a program of [`counting`] shows, such as "received". The counts of missing,
/// duplicate and reordered messages are marked as faults if they are above 0.
pub fn set_count(snapshot: &mut Snapshot, program: &str, name: &str, number: u64) {
    let counts = &mut program_mut(snapshot, program).state.shown.counts;
    let count = counts.iter_mut().find(|count| count.name == name).expect("a known number");
    let is_fault = ["missing", "doubled", "out of order"].contains(&name);
    *count =
        if is_fault { Count::fault(count.name, number) } else { Count { number, ..count.clone() } };
}

/// The name of the bridge of [`dual_board`].
pub fn bridge_name() -> BridgeName {
    BridgeName::new("bridge_to_broker1")
}

/// The program with that name.
pub fn program_mut<'a>(snapshot: &'a mut Snapshot, name: &str) -> &'a mut ProgramView {
    let nodes = snapshot.hosts.iter_mut().flat_map(|host| &mut host.nodes);
    let mut programs = nodes.filter_map(|node| match node {
        NodeView::Program(program) => Some(program),
        NodeView::Broker(_) | NodeView::Balancer(_) => None,
    });
    programs.find(|program| program.name.as_str() == name).expect("a program of the scenario")
}

/// The broker of the host with that index.
pub fn broker_mut(snapshot: &mut Snapshot, host: usize) -> &mut BrokerView {
    match &mut snapshot.hosts[host].nodes[0] {
        NodeView::Broker(broker) => broker,
        other => panic!("{other:?}"),
    }
}

/// The bridge of [`dual_board`].
pub fn bridge_mut(snapshot: &mut Snapshot) -> &mut BridgeView {
    &mut broker_mut(snapshot, 1).bridges[0]
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn broker(name: &str, port: u16, clients: &[&str], bridges: Vec<BridgeView>) -> BrokerView {
    let session = |client: &&str| SessionView::connected((*client).to_owned());
    BrokerView {
        role: None,
        name: NodeName::new(name),
        run: RunState::Running,
        engine: String::from("native"),
        reports_status: true,
        port,
        persistent: true,
        counts: BrokerCounts { retained: 3, sessions: 2, queued: 4, refused: 0 },
        store_trouble: None,
        retained: Vec::new(),
        sessions: clients.iter().map(session).collect(),
        bridges,
    }
}

/// A connected program that has the sensors with the numbers `own_sensors`, and also shows
/// `remote_sensors` of other programs. Only sensor 2 is KO.
fn sensor_program(
    name: &str,
    kind: &'static Kind,
    own_sensors: std::ops::Range<u8>,
    remote_sensors: std::ops::Range<u8>,
) -> ProgramView {
    let setup = Setup::parse(kind, name, "").expect("no keys are needed");
    let sensor = |origin: Origin| {
        move |number: u8| SensorState {
            state: Some(number != 2),
            origin: Some((origin, secs(4))),
            ..SensorState::unknown(SensorName::from(number), number.into())
        }
    };
    let is_display = own_sensors.is_empty();
    let remote = remote_sensors.map(sensor(Origin::Live)).map(|sensor| {
        let is_first = sensor.name.number() <= Some(3);
        let of = if is_first { "board 1" } else { "board 2" };
        SensorState { of: Some(of.into()), needs_bridge: is_first, ..sensor }
    });
    let state = ProgramState {
        connection: ConnectionState::Online { since: secs(1), session_present: true },
        own_sensors: own_sensors.map(sensor(Origin::Clicked)).collect(),
        remote_sensors: remote.collect(),
        updated: Some(secs(4)),
        restored: true,
        bridge: is_display.then_some((true, secs(1))),
        ..ProgramState::default()
    };
    let name = NodeName::new(name);
    let run = RunState::Running;
    ProgramView { name, setup, uses_own_broker: true, run, state }
}

/// The boards `east` and `west` have a sensor `door` and a sensor `gate`, each with its own topic
/// and only `true` or `false` as its payload. Both have a bridge to `hub` with this rule, and `hub`
/// shows all four sensors.
pub fn doors(rule: &str) -> Folder {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let conf =
        |port| format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n");
    let mut scenario = "title = 'Doors'\n[[board]]\nname = 'hub'\nconf = 'hub.conf'\n".to_owned();
    folder.files = [("hub.conf".to_owned(), conf(1883))].into();
    for (board, port) in [("east", 1884), ("west", 1885)] {
        let bridge = format!("connection {board}_up\naddress localhost:1883\n{rule}\n");
        folder.files.insert(format!("{board}.conf"), conf(port) + &bridge);
        scenario += &format!(
            "[[board]]\nname = '{board}'\nconf = '{board}.conf'\n\
             [[board.program]]\nname = '{board}_sensors'\nkind = 'sensors'\n\
             sensors = [{{ name = 'door' }}, {{ name = 'gate' }}]\n\
             topics = [{{ topic = '{board}/{{sensor}}', publish = true, payload = 'plain' }}]\n"
        );
    }
    folder.files.insert("scenario.toml".to_owned(), scenario);
    let all = folder.shown_sensors("hub").into_iter().map(|(sensor, _)| sensor).collect();
    folder.show_sensors("hub", &all).expect("a display");
    folder
}

/// A simulated world that runs for eight seconds after its start and after each command, so that it
/// comes to rest. A cable has the name of its program or bridge.
#[derive(Clone)]
pub struct SimLab(pub World);

impl SimLab {
    pub fn builtin(name: &str) -> Self {
        Self::of(&Folder::builtin(name).expect("a built-in scenario"))
    }

    pub fn of(folder: &Folder) -> Self {
        let system = System::build(&folder.name, folder.open("host").expect("a scenario"));
        let mut world = World::new(Arc::new(system.expect("a system")), 1).expect("a world");
        world.run_until(Duration::from_secs(8));
        Self(world)
    }

    /// Runs a `mosquitto_pub` or `mosquitto_sub` command line.
    pub fn console(&mut self, line: &str) -> &mut Self {
        self.execute(Command::Console(line.into()))
    }

    pub fn execute(&mut self, command: Command) -> &mut Self {
        self.0.execute(command);
        self.0.run_until(self.0.now() + Duration::from_secs(8));
        self
    }

    pub fn act(&mut self, node: &str, action: Action) -> &mut Self {
        self.execute(Command::Node { node: NodeName::new(node), action })
    }

    /// Toggles the sensor with this number.
    pub fn click(&mut self, program: &str, sensor: u8) -> &mut Self {
        self.execute(Command::Toggle { program: NodeName::new(program), sensor: sensor.into() })
    }

    /// Toggles the sensor with this name.
    pub fn toggle(&mut self, program: &str, sensor: &str) -> &mut Self {
        let sensor = serde_json::from_value(sensor.into()).expect("a name");
        self.execute(Command::Toggle { program: NodeName::new(program), sensor })
    }

    /// Lets a cable drop the next PUBLISH.
    pub fn drop_next(&mut self, cable: &str) -> &mut Self {
        let selector = toml::from_str("packet = 'PUBLISH'").expect("a selector");
        let command =
            CableCommand::Set(Fault::both(twinboard_messaging::cable::fault::Drop(selector)));
        self.execute(Command::Cable { cable: CableName::new(cable), command })
    }

    pub fn cut(&mut self, cable: &str) -> &mut Self {
        self.execute(Command::Cable { cable: CableName::new(cable), command: CableCommand::cut() })
    }

    pub fn mend(&mut self, cable: &str) -> &mut Self {
        self.execute(Command::Cable { cable: CableName::new(cable), command: CableCommand::Mend })
    }

    pub fn power(&mut self, board: &str, on: bool) -> &mut Self {
        self.execute(Command::Power { board: HostName::new(board), on })
    }

    pub fn wait(&mut self, time: Duration) -> &mut Self {
        self.0.run_until(self.0.now() + time);
        self
    }

    pub fn snapshot(&mut self) -> Snapshot {
        self.0.snapshot()
    }
}
