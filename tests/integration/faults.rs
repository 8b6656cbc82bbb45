//! Each cable fault alone, with a live board, and each pair of faults, with a broker and a cable.
//! After the cable is repaired and the clients have connected again, each acknowledged QoS 2
//! message must have arrived exactly once and in order.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::live;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_configuration::system::{CableName, Command};
use twinboard_execution::world::{RunningWorld, Snapshot};
use twinboard_messaging::broker::{Limits, Settings};
use twinboard_messaging::cable::fault::{
    Bandwidth, CutAfter, CutBefore, Delay, Drop, Hold, Lose, Repeat, Slice, SlowClose,
};
use twinboard_messaging::cable::{CableCommand, Direction, Fault, FaultKind, PacketSelector};
use twinboard_messaging::mqtt::{PacketKind, QoS};
use twinboard_messaging::net::{
    BrokerHandle, CableListener, Observer, SharedCable, StartOptions, Target,
};
use twinboard_messaging::random::Random;

/// The longest wait for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(20);
/// When no packet has come for this long, the clients are idle. No test fails if a packet comes later.
const QUIET: Duration = Duration::from_millis(25);
/// How long a client waits for a packet before the other client's turn.
const POLL_TIME: Duration = Duration::from_millis(1);
const MESSAGES: usize = 5;
const TOPIC: &str = "t/x";
const HANDSHAKE: [PacketKind; 4] =
    [PacketKind::PUBLISH, PacketKind::PUBREC, PacketKind::PUBREL, PacketKind::PUBCOMP];

/// A publisher and a subscriber, and the messages they have seen.
struct Pair<'a> {
    address: SocketAddr,
    apply: &'a dyn Fn(CableCommand),
    publisher: Client,
    subscriber: Client,
    /// Whether the publisher and the subscriber are connected, as far as they know.
    connected: [bool; 2],
    acknowledged: BTreeSet<String>,
    arrived: Vec<String>,
    last_event: Instant,
}

impl<'a> Pair<'a> {
    fn new(address: SocketAddr, case: &str, apply: &'a dyn Fn(CableCommand)) -> Self {
        let mut publisher = Client::new(&format!("p {case}"), false);
        let mut subscriber = Client::new(&format!("s {case}"), false);
        publisher.connect(address).expect("a broker");
        subscriber.connect(address).expect("a broker");
        subscriber.subscribe(TOPIC, QoS::ExactlyOnce).expect("a broker");
        let (acknowledged, arrived) = (BTreeSet::new(), Vec::new());
        let (connected, last_event) = ([true; 2], Instant::now());
        Self { address, apply, publisher, subscriber, connected, acknowledged, arrived, last_event }
    }

    fn publish(&mut self, payload: &str) {
        if self.publisher.publish(TOPIC, payload, QoS::ExactlyOnce, false).is_err() {
            self.connected[0] = false;
        }
    }

    fn publish_all(&mut self) {
        for number in 0..MESSAGES {
            self.publish(&number.to_string());
        }
        self.last_event = Instant::now();
    }

    fn is_idle(&self) -> bool {
        self.last_event.elapsed() >= QUIET
    }

    /// Reads at most one packet from each connection.
    fn poll(&mut self) {
        for at in 0..2 {
            let client = if at == 0 { &mut self.publisher } else { &mut self.subscriber };
            if !self.connected[at] {
                continue;
            }
            match client.poll(POLL_TIME) {
                Ok(ClientEvent::Nothing | ClientEvent::Refused) => continue,
                Ok(ClientEvent::Acknowledged(publish)) => {
                    self.acknowledged.insert(text(&publish.payload));
                }
                Ok(ClientEvent::Arrived(publish)) => self.arrived.push(text(&publish.payload)),
                Err(_) => self.connected[at] = false,
            }
            self.last_event = Instant::now();
        }
    }

    fn connect(&mut self, at: usize) {
        let client = if at == 0 { &mut self.publisher } else { &mut self.subscriber };
        self.connected[at] = client.connect(self.address).is_ok();
    }

    /// Publishes, and runs both clients until all messages have arrived or no packet comes.
    fn run_with_faults(&mut self, faults: &[Fault]) {
        let holds = |fault: &Fault| matches!(fault.kind, FaultKind::Hold(_));
        let blocks = |fault: &Fault| {
            matches!(fault.kind, FaultKind::Cut(_) | FaultKind::Silent(_) | FaultKind::Hold(_))
        };
        let (held, blocked) = (faults.iter().any(holds), faults.iter().any(blocks));
        self.publish_all();
        let until = Instant::now() + 20 * QUIET;
        while !self.is_idle() && Instant::now() < until {
            if held {
                (self.apply)(CableCommand::Release { direction: None, packets: 1 });
            }
            for at in 0..2 {
                // Through a blocked cable, a client would wait for its CONNACK until the repair.
                if !self.connected[at] && !blocked {
                    self.connect(at);
                }
            }
            self.poll();
            if self.publisher.unfinished() == 0 && self.arrived.len() >= MESSAGES {
                break;
            }
        }
    }

    /// Repairs the cable, connects again and finishes all handshakes. A last message shows that no
    /// other message follows.
    fn finish(&mut self) {
        (self.apply)(CableCommand::Mend);
        self.connected = [false; 2];
        self.wait_until("all messages have arrived", |clients| {
            clients.publisher.unfinished() == 0 && clients.arrived.len() >= MESSAGES
        });
        self.publish("end");
        self.wait_until("the last message has arrived", |clients| {
            clients.publisher.unfinished() == 0
                && clients.arrived.last().is_some_and(|payload| payload == "end")
        });
    }

    fn wait_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let until = Instant::now() + TIMEOUT;
        while !holds(self) {
            assert!(Instant::now() < until, "waited for: {what}; arrived: {:?}", self.arrived);
            for at in 0..2 {
                if !self.connected[at] {
                    self.connect(at);
                }
            }
            self.poll();
        }
    }

    /// Each acknowledged message arrived once. The order is checked unless a PUBLISH was dropped on
    /// a living connection: that message arrives later, on the next connection.
    fn check(mut self, faults: &[Fault]) {
        let faults_text: Vec<String> = faults.iter().map(ToString::to_string).collect();
        let expected: Vec<String> =
            (0..MESSAGES).map(|number| number.to_string()).chain(["end".to_owned()]).collect();
        assert_eq!(self.acknowledged, expected.iter().cloned().collect(), "{faults_text:?}");
        let reorders = |fault: &Fault| {
            matches!(fault.kind, FaultKind::Drop(_)) && fault.to_string().contains("PUBLISH")
        };
        if faults.iter().any(reorders) {
            self.arrived.sort();
        }
        assert_eq!(self.arrived, expected, "{faults_text:?}");
    }
}

fn text(payload: &[u8]) -> String {
    String::from_utf8_lossy(payload).into_owned()
}

/// Runs one case. `apply` executes a command on the cable at `address` before it returns.
fn run(address: SocketAddr, case: &str, apply: &dyn Fn(CableCommand), faults: &[Fault]) {
    let mut pair = Pair::new(address, case, apply);
    for fault in faults {
        apply(CableCommand::Set(fault.clone()));
    }
    pair.run_with_faults(faults);
    pair.finish();
    pair.check(faults);
}

fn next(packet: PacketKind) -> PacketSelector {
    PacketSelector { nth: 2, ..PacketSelector::next_of(packet) }
}

/// Faults that do not cut at a certain packet.
fn lasting_faults() -> Vec<Fault> {
    vec![
        Fault::both(Delay { ms: 2, jitter_ms: 2, seed: Random(3) }),
        Fault::both(Bandwidth::new(50_000)),
        Fault::both(Slice { bytes: 3 }),
        Fault::both(Hold::default()),
        Fault::one_way(Direction::In, Drop(next(PacketKind::PUBREC))),
        Fault::one_way(Direction::Out, Drop(next(PacketKind::PUBREC))),
        Fault::both(Repeat::of(1, next(PacketKind::PUBLISH))),
        Fault::both(SlowClose { ms: 10 }),
        Fault::both(Lose { chance: 0.05, seed: Random(11) }),
    ]
}

/// A cut before and after each packet of a QoS 2 handshake, in each direction.
fn cuts() -> Vec<Fault> {
    let mut cuts = Vec::new();
    for direction in Direction::BOTH {
        for packet in HANDSHAKE {
            cuts.push(Fault::one_way(direction, CutBefore(next(packet))));
            cuts.push(Fault::one_way(direction, CutAfter(next(packet))));
        }
    }
    cuts
}

/// A live board without persistence, and the cable at its public port.
struct Board {
    live: RunningWorld,
    commands_sent: std::cell::Cell<u64>,
    address: SocketAddr,
}

impl Board {
    fn new(folder: &Path) -> Self {
        let scenario = "title = 'T'\n[[board]]\nname = 'one'\nconf = 'one.conf'\n";
        std::fs::write(folder.join("scenario.toml"), scenario).expect("a file");
        std::fs::write(folder.join("one.conf"), "allow_anonymous true\n").expect("a file");
        let opened = Folder::read(folder).expect("a folder").open("host").expect("a scenario");
        let system = System::new("one", opened).expect("a valid system");
        let live = live::start(system, &folder.join("data"));
        let first = live.snapshots.recv_timeout(TIMEOUT).expect("a first snapshot");
        let address = (Ipv4Addr::LOCALHOST, first.hosts[0].broker().expect("a broker").port).into();
        Self { live, commands_sent: std::cell::Cell::new(first.commands_done), address }
    }

    fn apply(&self, command: CableCommand) -> Arc<Snapshot> {
        let cable = CableName::new("one");
        self.live.requests.send(Command::Cable { cable, command }.into()).expect("the world runs");
        self.commands_sent.set(self.commands_sent.get() + 1);
        loop {
            let newest = self.live.snapshots.recv_timeout(TIMEOUT).expect("a snapshot");
            if newest.commands_done >= self.commands_sent.get() {
                assert_eq!(newest.last_error, None);
                return newest;
            }
        }
    }

    /// A new snapshot: a command without effect asks for it.
    fn new_snapshot(&self) -> Arc<Snapshot> {
        self.apply(CableCommand::Clear("cut".to_owned()))
    }
}

/// The number of faults on the cable.
fn fault_count(snapshot: &Snapshot) -> usize {
    let cable = snapshot.cables.iter().find(|cable| cable.name.as_str() == "one");
    cable.expect("the cable at the public port").faults.len()
}

/// The number of messages that are queued or in flight for the session.
fn queued(snapshot: &Snapshot, client: &str) -> usize {
    let mut sessions = snapshot.hosts[0].broker().expect("a broker").sessions.iter();
    sessions.find(|session| session.client == client).expect("a session").queued
}

#[test]
fn qos_2_is_exactly_once_after_each_single_fault() {
    let folder = tempfile::tempdir().expect("a folder");
    let board = Board::new(folder.path());
    let apply = |command| drop(board.apply(command));
    let once: Vec<Fault> = Direction::BOTH
        .into_iter()
        .flat_map(|way| HANDSHAKE.map(|packet| Fault::one_way(way, Drop(next(packet)))))
        .chain(cuts())
        .chain([Fault::both(Repeat::of(1, next(PacketKind::PUBREL)))])
        .collect();
    for (at, fault) in once.iter().enumerate() {
        let mut pair = Pair::new(board.address, &format!("once {at}"), &apply);
        board.apply(CableCommand::Set(fault.clone()));
        pair.publish_all();
        pair.wait_until(&format!("the fault meets its packet: {fault}"), |pair| {
            pair.is_idle() && fault_count(&board.new_snapshot()) == 0
        });
        if matches!(fault.kind, FaultKind::Drop(_)) {
            let client = format!("s once {at}");
            pair.wait_until(
                &format!("only one handshake waits for a new connection: {fault}"),
                |pair| {
                    pair.is_idle()
                        && pair.publisher.unfinished() + queued(&board.new_snapshot(), &client) == 1
                },
            );
        }
        pair.finish();
        pair.check(std::slice::from_ref(fault));
    }
    let fault_of = |command| match command {
        CableCommand::Set(fault) => fault,
        other => panic!("{other} sets no fault"),
    };
    let lasting = lasting_faults()
        .into_iter()
        .chain([fault_of(CableCommand::cut()), fault_of(CableCommand::cut_silently())]);
    for (at, fault) in lasting.enumerate() {
        run(board.address, &format!("lasting {at}"), &apply, &[fault]);
    }
    board.live.end();
}

#[test]
fn qos_2_is_exactly_once_after_each_pair_of_faults() {
    let all: Vec<Fault> = lasting_faults().into_iter().chain(cuts()).collect();
    let same = |one: &Fault, other: &Fault| {
        one.kind.name() == other.kind.name() && one.direction == other.direction
    };
    let mut pairs = Vec::new();
    for (at, one) in all.iter().enumerate() {
        // A second fault of the same kind and direction replaces the first.
        let others = all[at + 1..].iter().filter(|other| !same(one, other));
        pairs.extend(others.map(|other| [one.clone(), other.clone()]));
    }
    assert!(pairs.len() > 200, "{}", pairs.len());
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("threads");
    let remaining = Mutex::new(pairs.into_iter().enumerate().collect::<Vec<_>>());
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| run_pairs(runtime.handle(), &remaining));
        }
    });
}

/// Runs remaining pairs one after the other, with one broker and one cable.
fn run_pairs(runtime: &tokio::runtime::Handle, remaining: &Mutex<Vec<(usize, [Fault; 2])>>) {
    let settings = Settings {
        limits: Limits { max_inflight_messages: 0, ..Limits::default() },
        ..Settings::default()
    };
    let context = runtime.enter();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let broker = StartOptions::in_memory("b", settings, vec![listener]);
    let broker = BrokerHandle::start(broker).expect("a listener");
    let (cable, to) = (SharedCable::default(), Target::Addr(broker.addresses()[0]));
    let end = CableListener::start(cable.clone(), to, Observer::disabled()).expect("a port");
    drop(context);
    let apply = |command| cable.apply(command);
    loop {
        let Some((number, faults)) = remaining.lock().expect("no panic").pop() else { break };
        run(end.address(), &number.to_string(), &apply, &faults);
    }
    runtime.block_on(async {
        end.stop().await;
        broker.kill().await;
    });
}
