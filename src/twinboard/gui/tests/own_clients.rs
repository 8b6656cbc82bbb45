//! Tests the Lab with the user's own programs and clients: the consent before a command is
//! executed, the cards of clients from outside, and the switch that opens a broker to the network.
//! These need a live world.
#![cfg(all(feature = "live", target_os = "linux"))]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use egui_kittest::kittest::NodeT;
use tempfile::TempDir;
use twinboard_configuration::system::System;
use twinboard_execution::world::is_at_rest;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options, PortChoice};
use twinboard_execution::world::reading::truth;
use twinboard_execution::world::running::RunningWorld;
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::cable::CableState;

use super::*;
use crate::gui::texts::clients::OutsideClient;
use crate::gui::texts::event_text::Level;

/// It stands for this machine's address in a network, and is on the loopback.
const NETWORK: [u8; 4] = [127, 0, 0, 2];

/// The window, joined to a live world that has its data in a temporary folder.
pub(crate) struct LiveLab {
    pub app: TestApp,
    world: Option<RunningWorld>,
    pub snapshot: Arc<Snapshot>,
    folder: TempDir,
}

impl LiveLab {
    pub(crate) fn start(files: &Folder) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        // The test program cannot supervise a command. This takes its place, and executes the words after `supervise`.
        let supervisor = folder.path().join("supervise");
        std::fs::write(
            supervisor,
            "while [ \"$1\" != touch -a \"$1\" != sleep ]; do shift; done; exec \"$@\"",
        )
        .expect("a file");
        let data = Data::new(Some(folder.path()), "lab").expect("a root is given");
        let options = Options {
            ports: PortChoice::Free,
            folder: Some(folder.path().to_owned()),
            network: || vec![NETWORK.into()],
            ..Options::new(data, "/bin/sh".into(), ::time::UtcOffset::UTC)
        };
        let world = live::start(system(files), options).expect("threads");
        let snapshot = world.snapshots.recv().expect("a snapshot");
        Self { app: TestApp::new(&snapshot), world: Some(world), snapshot, folder }
    }

    pub(super) fn world(&self) -> &RunningWorld {
        self.world.as_ref().expect("it runs")
    }

    /// Passes requests to the world and snapshots to the window until the condition holds.
    #[track_caller]
    pub(super) fn wait_until(&mut self, holds: impl Fn(&Self) -> bool) {
        let until = Instant::now() + Duration::from_mins(1);
        while !holds(self) {
            for request in self.app.requests.try_iter() {
                self.world().requests.send(request).expect("it runs");
            }
            assert!(Instant::now() < until, "{:?}", self.app.names());
            // A test in the Lab goes on without new snapshots.
            if let Ok(next) = self.world().snapshots.recv_timeout(Duration::from_millis(100)) {
                self.snapshot = next;
                self.app.update(&self.snapshot);
            } else {
                self.app.frames(1);
            }
        }
    }

    /// Waits until the trace has the connections of this many clients. Their broker knows of them a moment earlier.
    fn wait_for_clients(&mut self, count: usize) {
        self.wait_until(|lab| lab.snapshot.lab.clients.len() == count);
    }

    /// The port of the first board's broker, at this IP address.
    fn address(&self, ip: [u8; 4]) -> SocketAddr {
        (ip, self.snapshot.hosts[0].broker().expect("a broker").port).into()
    }
}

impl Drop for LiveLab {
    fn drop(&mut self) {
        self.world.take().into_iter().for_each(RunningWorld::end);
    }
}

fn system(files: &Folder) -> System {
    System::build("lab", files.open("host").expect("a scenario")).expect("a system")
}

pub(crate) fn dual_board() -> Folder {
    Folder::builtin("dual-board").expect("a built-in scenario")
}

/// A client with a clean session, and with the will `gone` on `w`; none if it gets no CONNACK.
fn connect(address: SocketAddr, id: [u8; 3]) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(Duration::from_mins(1))).expect("a socket");
    // A CONNECT of MQTT 3.1.1. Its lengths are fixed, so the client id has three bytes.
    let packet = [b"\x10\x18\0\x04MQTT\x04\x06\0\0\0\x03", &id[..], b"\0\x01w\0\x04gone"];
    stream.write_all(&packet.concat()).ok()?;
    stream.read_exact(&mut [0; 4]).ok().map(|()| stream)
}

/// Whether the connection is alive: a PINGREQ gets an answer.
fn answers_ping(mut stream: &TcpStream) -> bool {
    stream.write_all(b"\xc0\0").and_then(|()| stream.read_exact(&mut [0; 2])).is_ok()
}

#[test]
fn a_resumed_session_shows_the_subscriptions_that_only_its_broker_knows() {
    let mut lab = LiveLab::start(&dual_board());
    let mut stream = TcpStream::connect(lab.address([127, 0, 0, 1])).expect("it listens");
    // CONNECT of `old` with a persistent session, and SUBSCRIBE to `door`.
    let packets = b"\x10\x0f\0\x04MQTT\x04\0\0\0\0\x03old\x82\x09\0\x01\0\x04door\x01";
    stream.write_all(packets).expect("sent");
    lab.wait_for_clients(1);
    lab.wait_until(|lab| {
        let sessions = &lab.snapshot.hosts[0].broker().expect("a broker").sessions;
        sessions.iter().any(|session| session.client == "old" && !session.subscriptions.is_empty())
    });
    // The trace of a later start has no SUBSCRIBE.
    let mut later = Snapshot::clone(&lab.snapshot);
    later.lab.clients[0].subscriptions = Arc::default();
    let texts = OutsideClient::all(&later, &later.hosts[0])[0].session_texts();
    assert!(texts[0].contains("door"), "{texts:?}");
}

#[test]
fn each_client_has_one_box_with_a_name_of_its_own() {
    let mut lab = LiveLab::start(&dual_board());
    let stop = Command::Node { node: program("card1_monitor"), action: Action::Stop };
    lab.world().requests.send(stop.into()).expect("it runs");
    lab.wait_until(|lab| lab.app.find("Start Card 1 monitor on the map").is_some());
    let without_id = &b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0"[..];
    let successor = &b"\x10\x19\0\x04MQTT\x04\0\0\0\0\x0dcard1_monitor"[..];
    let _streams = [without_id, without_id, successor].map(|connect| {
        let mut stream = TcpStream::connect(lab.address([127, 0, 0, 1])).expect("it listens");
        stream.write_all(connect).expect("sent");
        stream
    });
    lab.wait_for_clients(3);
    lab.wait_until(|lab| lab.snapshot.successor(&program("card1_monitor")).is_some());
    lab.app.frames(3);
    lab.app.expect(&["Select Client 1 without an id", "Select Client 2 without an id"]);
    lab.app.expect(&["Select Card 1 monitor: Taken over"]);
    let is_extra =
        |name: &String| name.contains("Select card1_monitor") || name.contains("clients of");
    assert!(!lab.app.names().iter().any(is_extra), "{:?}", lab.app.names());
}

#[test]
fn a_command_is_executed_only_after_consent_to_its_exact_words() {
    let with_command = |file: &str| {
        let mut files = dual_board();
        let words = ["touch".to_owned(), file.to_owned()];
        files.replace_by_command("card1_monitor", &words).expect("a program");
        files
    };
    let asks = |text: &'static str| {
        move |lab: &LiveLab| lab.app.shows("Run this command?") && lab.app.shows(text)
    };
    let exists = |lab: &LiveLab, file: &str| lab.folder.path().join(file).exists();
    let mut lab = LiveLab::start(&with_command("first one"));
    lab.wait_until(asks("touch 'first one'"));
    lab.app.click("Don't run");
    lab.wait_until(|lab| !lab.app.shows("Run this command?"));

    let start = Command::Node { node: program("card1_monitor"), action: Action::Start };
    lab.world().requests.send(start.clone().into()).expect("it runs");
    lab.wait_until(asks("touch 'first one'"));
    assert!(!exists(&lab, "first one"));
    lab.app.click("Run the commands");
    lab.wait_until(|lab| exists(lab, "first one"));

    let changed = with_command("second");
    let change = Command::ChangeSystem(Arc::new(system(&changed)), Arc::new(changed));
    for command in [change, start] {
        lab.world().requests.send(command.into()).expect("it runs");
    }
    lab.wait_until(asks("touch second"));
    assert!(!exists(&lab, "second"));
}

#[test]
fn a_mosquitto_with_a_plugin_starts_only_after_consent() {
    let mut files = dual_board();
    let mut replace = |file: &str, old, new| {
        let text = files.files.get_mut(file).expect("a file");
        *text = text.replacen(old, new, 1);
    };
    replace(
        "scenario.toml",
        "conf = \"board1.conf\"",
        "conf = \"board1.conf\"\nengine = \"mosquitto\"",
    );
    replace("board1.conf", "\nlistener", "\nplugin ./auth.so\nlistener");
    let mut lab = LiveLab::start(&files);
    let run = |lab: &LiveLab| lab.snapshot.hosts[0].broker().expect("a broker").run.clone();
    lab.wait_until(|lab| lab.app.shows("Run this code?") && lab.app.shows_part("plugin ./auth.so"));
    assert_eq!(run(&lab), RunState::Stopped);
    lab.app.click("Run the commands");
    // The start is tried, and fails: there is no such plugin.
    lab.wait_until(|lab| matches!(run(lab), RunState::Failed(_)));
}

#[test]
fn each_outside_client_has_its_own_row_and_its_own_cut() {
    let mut lab = LiveLab::start(&dual_board());
    let address = lab.address([127, 0, 0, 1]);
    let [ann, ben] = [*b"ann", *b"ben"].map(|id| connect(address, id).expect("a connection"));
    lab.wait_for_clients(2);
    lab.app.select("ann");
    let from = format!("Client id \"ann\" from {}", ann.local_addr().expect("an address"));
    lab.app.expect(&[&from, "Will message: gone on w", "Subscribed to nothing"]);

    lab.app.click("Cut the cable of ann");
    lab.wait_until(|lab| lab.app.shows("Select ann: Cable cut"));
    assert!(connect(address, *b"ann").is_none());
    assert!(!answers_ping(&ann) && answers_ping(&ben));

    lab.app.click("Mend the cable of ann");
    lab.wait_until(|lab| !lab.app.shows_part("Select ann"));
    assert!(connect(address, *b"ann").is_some());
}

#[test]
fn devices_on_the_network_connect_only_while_the_switch_is_on() {
    const SWITCH: &str = "Let devices on the network connect";
    let mut lab = LiveLab::start(&dual_board());
    let address = lab.address(NETWORK);
    assert!(connect(address, *b"esp").is_none());

    lab.app.select("Board 1's broker");
    lab.app.click(SWITCH);
    let shown = format!("Host 127.0.0.2, port {}", address.port());
    lab.wait_until(|lab| lab.app.shows(&shown));
    lab.app.expect(&["No password: everyone on the network"]);
    let device = connect(address, *b"esp").expect("a connection");
    lab.wait_until(|lab| lab.app.shows("Select esp: Connected"));

    lab.app.click(SWITCH);
    lab.wait_until(|lab| !lab.app.shows(&shown));
    assert!(!answers_ping(&device) && connect(address, *b"esp").is_none());
}

#[test]
fn the_button_test_cuts_a_client_off_and_stopping_it_mends_the_cable() {
    let mut lab = LiveLab::start(&dual_board());
    let ann = connect(lab.address([127, 0, 0, 1]), *b"ann").expect("a connection");
    lab.wait_for_clients(1);
    lab.app.select("ann");
    assert!(!lab.app.shows_part("Test bad payloads"));
    lab.app.click("Test the client ann");
    let is_cut = |lab: &LiveLab| {
        lab.snapshot
            .cables
            .iter()
            .any(|cable| cable.name.as_str() == "board1" && cable.state == CableState::Cut)
    };
    lab.wait_until(is_cut);
    assert!(!answers_ping(&ann) && lab.app.shows_part("It connects as \"ann\""));
    lab.app.click("Stop the test");
    lab.wait_until(|lab| !is_cut(lab) && lab.app.shows("Test the client ann"));
}

#[test]
fn an_outside_client_moves_no_button() {
    let mut lab = LiveLab::start(&Folder::builtin("primary-backup").expect("built in"));
    lab.app.harness.set_size(LAPTOP);
    lab.wait_until(|lab| lab.app.shows_part("Serves clients"));
    lab.app.select("Primary's broker");
    let buttons = ["Kill*", "Restart Primary's broker on the map", "Power off Backup"];
    let before = buttons.map(|name| lab.app.place(name));
    let primary = lab.snapshot.hosts.iter().find(|host| host.name.as_str() == "primary");
    let port = primary.and_then(|host| host.broker()).expect("a broker").port;
    let _ann = connect(([127, 0, 0, 1], port).into(), *b"ann").expect("a connection");
    lab.wait_for_clients(1);
    lab.app.frames(10);
    assert_eq!(buttons.map(|name| lab.app.place(name)), before);
}

#[cfg(target_os = "linux")]
#[test]
fn a_replacement_inherits_no_session_and_its_unread_click_is_named() {
    let has_session = |lab: &LiveLab| {
        let mut sessions = lab.snapshot.brokers().flat_map(|(_, broker)| &broker.sessions);
        sessions.any(|session| session.client.as_str() == "card1_monitor")
    };
    let mut files = dual_board();
    let mut lab = LiveLab::start(&files);
    lab.wait_until(|lab| has_session(lab) && lab.app.shows("Global display shows sensor 2 as OK"));
    files.replace_by_command("card1_monitor", &["sleep".into(), "90".into()]).expect("a program");
    let change = Command::ChangeSystem(Arc::new(system(&files)), Arc::new(files));
    lab.world().requests.send(change.into()).expect("it runs");
    lab.wait_until(|lab| lab.app.shows("Run this command?"));
    lab.app.click("Run the commands");
    lab.wait_until(|lab| !has_session(lab));
    let click = Command::Set {
        program: NodeName::new("card1_monitor"),
        sensor: 2.into(),
        value: false.into(),
    };
    lab.world().requests.send(click.into()).expect("it runs");
    lab.wait_until(|lab| lab.app.shows_part("has not read the click from its standard input"));
    lab.app.select("Card 1 monitor");
    lab.app.click("Test bad payloads *");
    lab.wait_until(|lab| lab.app.shows("Stop the test"));
}

/// A client with the id of the card 2 monitor that subscribes to `sensors/card1` with QoS 0.
fn connect_as_card_2(lab: &LiveLab, is_clean: bool) -> TcpStream {
    let port = lab.snapshot.hosts[1].broker().expect("a broker").port;
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    let flags = [u8::from(is_clean) << 1];
    let connect = [&b"\x10\x19\0\x04MQTT\x04"[..], &flags, b"\0\0\0\x0dcard2_monitor"];
    stream.write_all(&connect.concat()).expect("sent");
    stream.write_all(b"\x82\x12\0\x01\0\x0dsensors/card1\0").expect("sent");
    stream
}

#[test]
fn a_client_with_the_id_of_a_stopped_program_takes_its_place() {
    let mut lab = LiveLab::start(&dual_board());
    lab.wait_until(|lab| lab.app.verdict_level() == Level::Good && is_at_rest(&lab.snapshot));
    let card2 = NodeName::new("card2_monitor");
    let stop = Command::Node { node: card2.clone(), action: Action::Stop };
    lab.world().requests.send(stop.into()).expect("it runs");
    lab.wait_until(|lab| lab.snapshot.program(&card2).is_some_and(|(_, it)| !it.run.is_alive()));

    let mut stream = connect_as_card_2(&lab, true);
    lab.wait_until(|lab| {
        lab.app.shows_part("Taken over")
            && lab.app.painted().iter().any(|text| text.starts_with("1 message received"))
    });
    // It publishes all states, with sensor 5 as KO.
    let states = r#"{"sensor_1":true,"sensor_2":true,"sensor_3":true,"sensor_4":true,"sensor_5":false,"sensor_6":true}"#;
    let head = [0x31, u8::try_from(13 + states.len()).expect("a short packet"), 0, 11];
    stream.write_all(&[&head[..], b"sensors/all", states.as_bytes()].concat()).expect("sent");
    let shows_ko = |lab: &LiveLab| {
        let (_, display) =
            lab.snapshot.program(&NodeName::new("global_display")).expect("a display");
        display.state.remote_sensors[4].state == Some(false) && is_at_rest(&lab.snapshot)
    };
    lab.wait_until(|lab| shows_ko(lab) && lab.app.verdict_level() == Level::Good);
    assert!(!lab.app.shows_part("missed"), "{:?}", lab.app.names());
    let window = TestApp::window(&lab.snapshot, "card2_monitor", egui::vec2(450.0, 280.0));
    window.expect(&["Your client has taken its place."]);
    lab.app.select("Card 2 monitor");
    lab.app.expect(&["Taken over by your client", "Card 2 monitor shows sensor 5 as KO"]);
    assert!(!lab.app.shows("Retain of Card 2 monitor") && !lab.app.shows_part("Click sensor 5"));
    let is_enabled = |name| !lab.app.find(name).expect("a button").accesskit_node().is_disabled();
    assert!(is_enabled("Start Card 2 monitor") && !is_enabled("Freeze Card 2 monitor"));

    // The display keeps the client's last state, which is not wrong.
    drop(stream);
    lab.wait_until(|lab| lab.snapshot.successor(&card2).is_none());
    assert!(!truth::tiles(&lab.snapshot).iter().any(truth::Tile::is_wrong));
    assert!(!lab.app.shows_part("Taken over by your client"));

    // A persistent session that a client leaves behind is the program's, and gets no card of its own.
    let stream = connect_as_card_2(&lab, false);
    lab.wait_until(|lab| lab.snapshot.successor(&card2).is_some());
    drop(stream);
    lab.wait_until(|lab| lab.snapshot.successor(&card2).is_none());
    assert!(OutsideClient::all(&lab.snapshot, &lab.snapshot.hosts[1]).is_empty());

    // A client that has lost its broker is not called stopped.
    let _stream = connect_as_card_2(&lab, false);
    lab.wait_until(|lab| lab.snapshot.successor(&card2).is_some());
    assert!(!lab.app.shows_part("and then click \"Start\""), "{:?}", lab.app.names());
    let restart = Command::Node { node: NodeName::new("board2"), action: Action::Restart };
    lab.world().requests.send(restart.into()).expect("it runs");
    lab.wait_until(|lab| {
        lab.app.shows_part("Select Card 2 monitor: Client offline")
            && lab.app.shows_part("Your client in the place of Card 2 monitor is offline")
    });

    let _stream = connect_as_card_2(&lab, false);
    lab.wait_until(|lab| lab.snapshot.successor(&card2).is_some());
    lab.app.choose("Reset*");
    lab.app.expect(&["Your client keeps running"]);
}

#[test]
fn the_demo_does_not_begin_while_a_client_has_the_place_of_a_program() {
    let mut lab = LiveLab::start(&dual_board());
    lab.wait_until(|lab| lab.app.verdict_level() == Level::Good && is_at_rest(&lab.snapshot));
    let card2 = NodeName::new("card2_monitor");
    let stop = Command::Node { node: card2.clone(), action: Action::Stop };
    lab.world().requests.send(stop.into()).expect("it runs");
    lab.wait_until(|lab| lab.snapshot.program(&card2).is_some_and(|(_, it)| !it.run.is_alive()));
    let _stream = connect_as_card_2(&lab, true);
    lab.wait_until(|lab| lab.snapshot.successor(&card2).is_some());

    lab.app.click("Play demo");
    assert_eq!(lab.app.take_commands(), []);
    lab.app.expect(&["Your client has taken the place of Card 2 monitor"]);
}

#[test]
fn the_mistake_of_a_client_that_watches_does_not_hide_the_demo() {
    let mut lab = LiveLab::start(&dual_board());
    lab.wait_until(|lab| is_at_rest(&lab.snapshot) && lab.app.verdict_level() == Level::Good);
    let mut watcher = connect(lab.address([127, 0, 0, 1]), *b"ann").expect("a connection");
    // The monitor ignores this payload.
    watcher.write_all(b"\x30\x13\0\x0dsensors/card1junk").expect("sent");
    lab.wait_until(|lab| !lab.snapshot.lab.mistakes.is_empty());
    lab.app.expect(&["Client mistake"]);
    lab.app.choose("Play demo");
    lab.app.expect(&["The demo begins."]);
}
