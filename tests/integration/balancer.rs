//! A balancer in front of two brokers, in the live and in the simulated world.

use std::assert_matches;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::Duration;

use crate::common::client::Client;
use crate::common::process::{Process, free_port};
use crate::common::twinboard;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, CableName, Command, HostName, NodeName, System};
use twinboard_execution::trace::{Endpoint, Event, PacketEvent};
use twinboard_execution::world::sim::World;
use twinboard_execution::world::snapshot::HostView;
use twinboard_messaging::cable::fault::Drop;
use twinboard_messaging::cable::{CableCommand, Direction, Fault, PacketSelector};
use twinboard_messaging::mqtt::{Packet, PacketKind};

/// A counter and a tally connect through the balancer, so both are at the same broker.
const SCENARIO: &str = r#"
title = "Balancer"

[[board]]
name = "one"
conf = "one.conf"

[[board]]
name = "two"
conf = "two.conf"

[[board]]
name = "entrance"
balancer = { name = "balancer", port = 1880, targets = ["one", "two"] }

[[board.program]]
name = "counter"
kind = "counter"
address = "localhost:1880"
rate = 0

[[board.program]]
name = "tally"
kind = "tally"
address = "localhost:1880"

[[step]]
wait_until = { counted = { program = "tally", received = 0 } }

[[step]]
publish = { program = "counter", count = 20 }

[[step]]
wait_until = { counted = { program = "tally", received = 20, missing = 0, doubled = 0 } }

[[step]]
say = "No target answers."
cut = "balancer_to_two"

[[step]]
kill = { broker = "one" }

[[step]]
wait_until = { offline = "tally" }

[[step]]
wait_until = { offline = "counter" }

[[step]]
say = "The second target answers."
mend = "balancer_to_two"

[[step]]
wait_until = { online = "tally" }
within = 30

[[step]]
wait_until = { online = "counter" }
within = 30

[[step]]
publish = { program = "counter", count = 20 }

[[step]]
wait_until = { counted = { program = "tally", received = 40, missing = 0, doubled = 0 } }

[[step]]
say = "The balancer ends, and all connections through it."
kill = { balancer = "balancer" }

[[step]]
wait_until = { offline = "tally" }

[[step]]
start = { balancer = "balancer" }

[[step]]
wait_until = { online = "tally" }
within = 30

[[expect]]
counted = { program = "tally", received = 40, missing = 0, doubled = 0 }
"#;

const CONFS: [(&str, &str); 2] = [
    ("one.conf", "listener 1883\nallow_anonymous true\npersistence true\n"),
    ("two.conf", "listener 1884\nallow_anonymous true\npersistence true\n"),
];

#[test]
fn clients_move_to_the_next_broker_in_both_worlds() {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in CONFS.into_iter().chain([("scenario.toml", SCENARIO)]) {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let scenario = folder.path().to_str().expect("text");
    let data = format!("{scenario}/data");
    twinboard(&["sim", scenario]);
    twinboard(&["run", "--ports", "auto", "--data", &data, scenario]);
}

fn world() -> World {
    let files = CONFS.into_iter().chain([("scenario.toml", SCENARIO)]);
    let files = files.map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
    let folder = Folder::of("balancer", files);
    let opened = folder.open("host").unwrap_or_else(|error| panic!("{error}"));
    let system = System::new("balancer", opened).expect("a valid system");
    let mut world = World::new(Arc::new(system), 1).expect("it can be simulated");
    world.run_until(Duration::from_secs(5));
    world.take_entries();
    world
}

/// Lets the counter publish a number, and gives the PUBLISH packets that it causes.
fn publish(world: &mut World) -> Vec<PacketEvent> {
    world.execute(Command::Publish { program: NodeName::new("counter"), count: 1 });
    world.run_until(world.now() + Duration::from_secs(1));
    let entries = world.take_entries().into_iter();
    let packets = entries.filter_map(|entry| match &entry.event {
        Event::Packet(event) => Some(event.clone()),
        _ => None,
    });
    packets.filter(|event| matches!(event.packet(), Some(Packet::Publish(_)))).collect()
}

#[test]
fn packet_is_recorded_once_although_it_crosses_two_cables() {
    let packets = publish(&mut world());
    let ends = packets.iter().map(|event| {
        let connection = &event.connection;
        let client = connection.dialer.clone();
        (event.direction, connection.cable.to_string(), client, connection.target.clone())
    });
    let program = |name| Endpoint::Program(NodeName::new(name));
    let broker = || Endpoint::Board(HostName::new("one"));
    let expected = [
        (Direction::Out, "counter".to_owned(), program("counter"), broker()),
        (Direction::In, "tally".to_owned(), program("tally"), broker()),
    ];
    assert_eq!(ends.collect::<Vec<_>>(), expected);
}

#[test]
fn packet_that_is_dropped_before_the_balancer_is_sent_again_after_a_reconnect() {
    let mut world = world();
    let cable = CableName::new("counter");
    let drop = Fault::both(Drop(PacketSelector::next_of(PacketKind::PUBLISH)));
    world.execute(Command::Cable { cable: cable.clone(), command: CableCommand::Set(drop) });
    let packets = publish(&mut world);
    assert_matches!(&packets[..], [event] if !event.outcome.arrived());
    assert_eq!(world.ledger().stalled().map(|(_, name)| name).collect::<Vec<_>>(), [&cable]);
    world.execute(Command::Reconnect);
    assert_eq!(publish(&mut world).len(), 4, "both numbers arrive at both ends");
    world.execute(Command::Judge);
    assert!(world.verdict().breaches.is_empty(), "{:?}", world.verdict());
}

/// No packet passes, and neither end of a connection notices it. The balancer's checks do.
#[test]
fn clients_leave_a_broker_that_cannot_be_reached() {
    let mut world = world();
    let clients = |world: &mut World| -> Vec<usize> {
        let snapshot = world.snapshot();
        let mut balancers = snapshot.hosts.iter().flat_map(HostView::balancers);
        let targets = &balancers.next().expect("a balancer").targets;
        targets.iter().map(|target| target.clients).collect()
    };
    assert_eq!(clients(&mut world), [2, 0]);
    let cable = CableName::new("balancer_to_one");
    let command = CableCommand::cut_silently();
    world.execute(Command::Cable { cable: cable.clone(), command });
    world.run_until(world.now() + Duration::from_secs(8));
    assert_eq!(clients(&mut world), [0, 2]);
    world.execute(Command::Cable { cable, command: CableCommand::Mend });
    world.run_until(world.now() + Duration::from_secs(2));
    assert_eq!(clients(&mut world), [0, 2], "connections stay where they are");
    let program = NodeName::new("tally");
    world.execute(Command::Node { node: program, action: Action::Restart });
    world.run_until(world.now() + Duration::from_secs(2));
    assert_eq!(clients(&mut world), [1, 1], "a new client gets the first broker again");
}

/// The answer to an HTTP request, with its headers.
fn get(port: u16, path: &str) -> String {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("a connection");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}

fn start_balancer(file: &Path) -> Child {
    let mut balancer = std::process::Command::new(env!("CARGO_BIN_EXE_twinboard"));
    balancer.args(["balancer", "-c"]).arg(file).stdout(Stdio::piped());
    balancer.spawn().expect("the balancer starts")
}

/// The balancer has no password. A broker that refuses it is well, and decides about its clients itself.
#[test]
fn a_broker_with_passwords_gets_clients() {
    let folder = tempfile::tempdir().expect("a folder");
    let program = env!("CARGO_BIN_EXE_twinboard");
    let refuses = "allow_anonymous false\n";
    let mut broker = Process::new(program, folder.path(), "one", free_port(), refuses);
    broker.start();
    let (port, http, file) = (free_port(), free_port(), folder.path().join("balancer.toml"));
    let text = format!(
        "listen = \"127.0.0.1:{port}\"\nhttp = \"127.0.0.1:{http}\"\ncheck_every = 1\n\
         [[broker]]\nname = \"one\"\naddress = \"{}\"\n",
        broker.address()
    );
    std::fs::write(&file, text).expect("a file");
    let mut balancer = start_balancer(&file);
    let lines = BufReader::new(balancer.stdout.take().expect("its output")).lines();
    let mut lines = lines.map(|line| line.expect("text"));
    assert!(lines.any(|line| line.contains("listening on")));
    let status = loop {
        let status = get(http, "/status");
        if !status.contains(r#""last_check":null"#) {
            break status;
        }
    };
    assert!(status.contains(r#""error":null"#), "{status}");
    balancer.kill().and_then(|()| balancer.wait()).expect("the balancer can be killed");
}

#[test]
fn the_command_gives_clients_to_brokers_that_are_well() {
    let folder = tempfile::tempdir().expect("a folder");
    let program = env!("CARGO_BIN_EXE_twinboard");
    let [mut one, mut two] = ["one", "two"].map(|name| {
        let mut broker = Process::new(program, folder.path(), name, free_port(), "");
        broker.start();
        broker
    });
    let (port, http) = (free_port(), free_port());
    let file = folder.path().join("balancer.toml");
    let broker = |name: &str, broker: &Process| {
        format!("[[broker]]\nname = \"{name}\"\naddress = \"{}\"\n", broker.address())
    };
    let text = format!(
        "listen = \"127.0.0.1:{port}\"\nhttp = \"127.0.0.1:{http}\"\ncheck_every = 1\n{}{}",
        broker("one", &one),
        broker("two", &two)
    );
    std::fs::write(&file, text).expect("a file");
    let mut balancer = start_balancer(&file);
    let mut lines = BufReader::new(balancer.stdout.take().expect("its output")).lines();
    let mut wait_for = |text: &str| {
        let found = lines.find(|line| line.as_ref().is_ok_and(|line| line.contains(text)));
        assert!(found.is_some(), "the balancer ended before {text:?}");
    };
    wait_for("listening on");
    let address = (Ipv4Addr::LOCALHOST, port).into();
    let mut client = Client::new("client", true);
    client.connect(address).expect("a connection");
    one.end(false);
    // The first client after the death of a broker finds the next one at once.
    client.connect(address).expect("a connection");
    wait_for("one cannot be reached");
    let status = get(http, "/status");
    assert!(status.contains(r#""primary_broker":"two""#), "{status}");
    assert!(status.contains(r#""overall_healthy":true"#), "{status}");
    assert!(get(http, "/metrics").contains("twinboard_balancer_clients{broker=\"two\"} 1"));
    assert!(get(http, "/health").starts_with("HTTP/1.1 200"));
    one.start();
    wait_for("one is well again");
    two.end(false);
    client.connect(address).expect("a connection");
    wait_for("two cannot be reached");
    one.end(false);
    wait_for("one cannot be reached");
    assert!(get(http, "/health").starts_with("HTTP/1.1 503"));
    balancer.kill().and_then(|()| balancer.wait()).expect("the balancer can be killed");
}
