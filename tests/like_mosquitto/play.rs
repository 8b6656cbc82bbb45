//! Plays the script of a system with real processes of one program, and writes down what its users see.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use twinboard::mqtt::packet::{ProtocolLevel, Publish};
use twinboard::mqtt::{Message, Packet, QoS, Reason, Topic};

use crate::client::{Client, ClientEvent};
use crate::process::{Process, free_port};
use crate::system::{ClientPlan, Step, System};

/// When nothing has come for this time, all is quiet.
const QUIET: Duration = Duration::from_millis(150);
/// Then a message goes round in a loop, with both programs.
const ENDLESS: Duration = Duration::from_secs(15);
/// The longest wait for bridges to connect.
const TIMEOUT: Duration = Duration::from_secs(6);

/// The longest wait for the end of a handshake. A broker may drop a message without an answer.
const HANDSHAKE: Duration = Duration::from_secs(3);

/// For each client and topic, what arrived, in its order. At the end, the retained messages of each broker.
pub type Seen = BTreeMap<String, Vec<String>>;

/// Why a script was not played to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unfinished {
    Loops,
    /// For example, another process has taken a port. Such a run says nothing about its program.
    BrokeOff,
}

impl Unfinished {
    pub fn seen(self) -> Seen {
        Seen::from([("run".to_owned(), vec![format!("{self:?}")])])
    }
}

struct Run<'a> {
    system: &'a System,
    brokers: Vec<Process>,
    is_up: Vec<bool>,
    /// The brokers that wait for their turn to connect to a restarted one.
    frozen: Vec<usize>,
    /// None while a client is away.
    clients: Vec<Option<Client>>,
    /// The clients that are away, with their sessions.
    away: Vec<Option<Client>>,
    /// For each broker, a client that sees the states of its bridges, by their topics.
    watchers: Vec<(Client, BTreeMap<String, String>)>,
    /// The client that has published in the last step, and how many of its handshakes were open before.
    publisher: Option<(usize, usize)>,
    seen: Seen,
    _folder: TempDir,
}

/// Plays the whole script, or says that it could not: see [`Unfinished`]. `program` is the path of mosquitto, or of Twinboard.
pub fn play(system: &System, program: &str) -> Seen {
    // As root, mosquitto would change to a user who may not write to this folder.
    let like = if program == crate::twinboard() { "like_mosquitto true\n" } else { "" };
    play_with(system, |folder, ports, texts| {
        let brokers = ports.iter().zip(texts).enumerate().map(|(number, (port, text))| {
            let text = format!("user root\nset_tcp_nodelay true\n{like}{text}");
            Process::new(program, folder, &format!("b{number}"), *port, &text)
        });
        brokers.collect()
    })
}

/// The same with the brokers that `prepare` makes of a folder, their ports, and the lines of the system with these ports.
pub fn play_with(
    system: &System,
    prepare: impl FnOnce(&Path, &[u16], &[String]) -> Vec<Process>,
) -> Seen {
    let played = std::panic::catch_unwind(AssertUnwindSafe(|| play_all(system, prepare)));
    played.unwrap_or_else(|why| why.downcast_ref().copied().unwrap_or(Unfinished::BrokeOff).seen())
}

fn play_all(
    system: &System,
    prepare: impl FnOnce(&Path, &[u16], &[String]) -> Vec<Process>,
) -> Seen {
    let folder = tempfile::tempdir().expect("a folder");
    let ports: Vec<_> = system.confs.iter().map(|_| next_port()).collect();
    let text = |lines: &Vec<String>| {
        let all = ports.iter().enumerate();
        all.fold(lines.join("\n"), |text, (other, port)| {
            text.replace(&format!("@{other}"), &port.to_string())
        })
    };
    let texts: Vec<_> = system.confs.iter().map(text).collect();
    let mut run = Run {
        system,
        brokers: prepare(folder.path(), &ports, &texts),
        is_up: vec![true; ports.len()],
        frozen: Vec::new(),
        clients: Vec::new(),
        away: Vec::new(),
        watchers: Vec::new(),
        publisher: None,
        seen: Seen::new(),
        _folder: folder,
    };
    // Bridges lead to brokers with higher numbers, which are started first.
    for (number, broker) in run.brokers.iter_mut().enumerate().rev() {
        if broker.try_start().is_err() {
            return Seen::from([(format!("b{number}"), vec!["refuses to start".to_owned()])]);
        }
    }
    run.watchers = run.brokers.iter().map(watcher).collect();
    run.settle();
    for (number, plan) in system.clients.iter().enumerate() {
        let client = new_client(number, plan);
        run.clients.push(None);
        run.away.push(Some(client));
        run.connect(number);
    }
    run.settle();
    for (number, step) in system.steps.iter().enumerate() {
        run.step(number, *step);
        run.settle();
    }
    (0..system.confs.len()).for_each(|broker| run.step(0, Step::Start(broker)));
    run.settle();
    run.retained();
    if std::env::var("TWINBOARD_LOG").is_ok() {
        run.brokers.iter().for_each(|broker| eprintln!("{}", broker.log()));
    }
    run.seen.values_mut().for_each(|all| sort_copies(all));
    run.seen
}

/// Copies of one message may come in any order.
fn sort_copies(all: &mut [String]) {
    let payload = |text: &String| text.split(' ').next().map(str::to_owned);
    all.chunk_by_mut(|one, other| payload(one) == payload(other)).for_each(<[String]>::sort);
}

/// A free port that no other system of this process has.
pub fn next_port() -> u16 {
    static TAKEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    let mut taken = TAKEN.lock().expect("no thread panicked");
    if taken.len() > 8_000 {
        taken.clear();
    }
    let mut ports = std::iter::repeat_with(free_port);
    ports.find(|port| taken.insert(*port)).expect("an endless iterator")
}

fn new_client(number: usize, plan: &ClientPlan) -> Client {
    let level = if plan.v5 { ProtocolLevel::V5 } else { ProtocolLevel::V311 };
    let mut client = Client::new(&format!("c{number}"), plan.clean).with_version(level);
    (client.may_reuse_ids, client.receive_maximum) = (true, plan.receive_maximum);
    client.will = plan.will.map(|(topic, qos, retain)| {
        let topic = Topic::parse(topic).expect("a topic");
        Message::new(topic, format!("w{number}"), qos, retain)
    });
    client
}

/// `option` names the signal for `kill`.
pub fn signal(broker: &Process, option: &str) {
    let sent = Command::new("kill").args([option, &broker.id().to_string()]).status();
    assert!(sent.expect("kill starts").success(), "the broker has ended by itself");
}

fn watcher(broker: &Process) -> (Client, BTreeMap<String, String>) {
    let mut client = Client::new("watcher", true);
    client.connect(broker.address()).expect("a connection");
    client.subscribe("$SYS/broker/connection/#", QoS::AtMostOnce).expect("a subscription");
    (client, BTreeMap::new())
}

impl Run<'_> {
    fn step(&mut self, number: usize, step: Step) {
        match step {
            Step::Publish { client, topic, qos, retain, empty } => {
                let payload = if empty { String::new() } else { number.to_string() };
                self.publisher =
                    self.clients[client].as_ref().map(|own| (client, own.unfinished()));
                if let Some(client) = &mut self.clients[client]
                    && client.publish(topic, &payload, qos, retain).is_err()
                {
                    // It is sent again on the next connection.
                }
            }
            Step::Cut(client) => self.disconnect(client, false),
            Step::Leave(client) => self.disconnect(client, true),
            Step::Return(client) => self.connect(client),
            Step::TakeOver(client) => {
                if let Some(connected) = self.clients[client].take() {
                    self.away[client] = Some(connected);
                    self.connect(client);
                }
            }
            Step::Stop { broker, kill } => {
                if std::mem::replace(&mut self.is_up[broker], false) {
                    self.brokers[broker].end(!kill);
                    for client in 0..self.clients.len() {
                        if self.system.clients[client].broker == broker {
                            self.disconnect(client, false);
                        }
                    }
                }
            }
            Step::Start(broker) => {
                if !std::mem::replace(&mut self.is_up[broker], true) {
                    self.restart(broker);
                    for client in 0..self.clients.len() {
                        if self.system.clients[client].broker == broker {
                            self.connect(client);
                        }
                    }
                }
            }
        }
    }

    /// The bridges to this broker connect in a fixed order: each sends its retained messages again, and the last copy wins.
    fn restart(&mut self, broker: usize) {
        let dials = |other: &usize| {
            self.is_up[*other] && self.bridges(*other).any(|(_, remote)| remote == broker)
        };
        self.frozen = (0..broker).filter(dials).collect();
        for other in &self.frozen {
            signal(&self.brokers[*other], "-STOP");
        }
        self.brokers[broker].start();
        self.watchers[broker] = watcher(&self.brokers[broker]);
        self.settle();
        while let Some(other) = self.frozen.pop() {
            signal(&self.brokers[other], "-CONT");
            self.settle();
        }
    }

    /// The names of a broker's bridges, with their remote brokers.
    fn bridges(&self, broker: usize) -> impl Iterator<Item = (&str, usize)> {
        let names =
            self.system.confs[broker].iter().filter_map(|line| line.strip_prefix("connection "));
        names.map(|name| (name, usize::from(name.as_bytes()[2] - b'0')))
    }

    fn disconnect(&mut self, client: usize, politely: bool) {
        if let Some(mut gone) = self.clients[client].take() {
            if politely && gone.send(&Packet::Disconnect(Reason::Success.into())).is_err() {
                // The connection has ended already.
            }
            gone.connection = None;
            self.away[client] = Some(gone);
        }
    }

    fn connect(&mut self, number: usize) {
        let plan = &self.system.clients[number];
        if !self.is_up[plan.broker] {
            return;
        }
        let Some(mut client) = self.away[number].take() else { return };
        let key = format!("c{number} session");
        match client.connect(self.brokers[plan.broker].address()) {
            Ok(present) => {
                self.see(key, present.to_string());
                let filters = plan.filters.iter().filter(|_| !present);
                for (filter, qos) in filters {
                    if client.subscribe(filter, *qos).is_err() {
                        self.see(format!("c{number} {filter}"), "no answer".to_owned());
                    }
                }
                self.clients[number] = Some(client);
            }
            Err(error) => {
                // MQTT 3.1.1 has few reasons, and mosquitto may only close the connection.
                let text = error.to_string();
                let reason = text.split("reason: ").nth(1).filter(|_| plan.v5).unwrap_or("refused");
                self.see(key, reason.split(',').next().unwrap_or_default().to_owned());
                self.away[number] = Some(client);
            }
        }
    }

    fn see(&mut self, key: String, what: String) {
        self.seen.entry(key).or_default().push(what);
    }

    /// Waits until the bridges are connected that can be, and nothing comes any more.
    fn settle(&mut self) {
        let started = Instant::now();
        let mut last = Instant::now();
        let publisher = self.publisher.take();
        loop {
            if started.elapsed() > ENDLESS {
                std::panic::resume_unwind(Box::new(Unfinished::Loops));
            }
            // A busy broker may answer later than `QUIET`. The next step must not overtake this one.
            let is_open = |(client, before): (usize, usize)| {
                self.clients[client].as_ref().is_some_and(|own| own.unfinished() > before)
            };
            if started.elapsed() < HANDSHAKE && publisher.is_some_and(is_open) {
                last = Instant::now();
            }
            let mut arrived = Vec::new();
            for (number, client) in self.clients.iter_mut().enumerate() {
                let Some(client) = client else { continue };
                let own_will =
                    |publish: &Publish| publish.payload == format!("w{number}").as_bytes();
                while let Some(publish) = next(client, &mut last) {
                    // A client that is cut off may still get its own will, or not.
                    if !own_will(&publish) {
                        arrived.push((format!("c{number} {}", publish.topic), text(&publish)));
                    }
                }
            }
            for (key, what) in arrived {
                self.see(key, what);
            }
            for (broker, (watcher, states)) in self.watchers.iter_mut().enumerate() {
                while self.is_up[broker]
                    && let Some(publish) = next(watcher, &mut last)
                {
                    let payload = String::from_utf8_lossy(&publish.payload).into_owned();
                    states.insert(publish.topic.to_string(), payload);
                }
            }
            if last.elapsed() > QUIET {
                let waiting = self.waiting_bridges();
                if waiting.is_empty() {
                    return;
                }
                if started.elapsed() > TIMEOUT {
                    for bridge in waiting {
                        self.see("bridges that do not connect".to_owned(), bridge);
                    }
                    return;
                }
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// The bridges that are not connected and should be. One that never was does not count.
    fn waiting_bridges(&self) -> Vec<String> {
        let known = self.seen.get("bridges that do not connect");
        let mut waiting = Vec::new();
        for broker in
            (0..self.brokers.len()).filter(|at| self.is_up[*at] && !self.frozen.contains(at))
        {
            for (bridge, remote) in self.bridges(broker) {
                let end = format!(".{bridge}/state");
                let mut states = self.watchers[broker].1.iter();
                let state =
                    states.find(|(topic, _)| topic.ends_with(&end)).map(|(_, state)| &**state);
                let is_known = known.is_some_and(|known| known.iter().any(|known| known == bridge));
                if !is_known && state != Some(if self.is_up[remote] { "1" } else { "0" }) {
                    waiting.push(bridge.to_owned());
                }
            }
        }
        waiting
    }

    /// Notes what a new client gets from each broker.
    fn retained(&mut self) {
        for (number, broker) in self.brokers.iter().enumerate() {
            let mut client = Client::new("late", true);
            client.connect(broker.address()).expect("a connection");
            client.subscribe("#", QoS::ExactlyOnce).expect("a subscription");
            let mut last = Instant::now();
            let key = format!("retained at b{number}");
            while last.elapsed() < QUIET {
                if let Some(publish) = next(&mut client, &mut last) {
                    let what = format!("{} {}", publish.topic, text(&publish));
                    self.seen.entry(key.clone()).or_default().push(what);
                } else {
                    std::thread::sleep(Duration::from_millis(5));
                }
            }
            self.seen.entry(key).or_default().sort();
        }
    }
}

/// The next message that waits at a client. `last` is when something came.
fn next(client: &mut Client, last: &mut Instant) -> Option<Publish> {
    loop {
        match client.poll(Duration::from_micros(1)) {
            Ok(ClientEvent::Arrived(publish)) => {
                *last = Instant::now();
                return Some(publish);
            }
            Ok(ClientEvent::Acknowledged(_) | ClientEvent::Refused) => *last = Instant::now(),
            Ok(ClientEvent::Nothing) | Err(_) => return None,
        }
    }
}

fn text(publish: &Publish) -> String {
    let retained = if publish.retain { " retained" } else { "" };
    format!("{} {}{retained}", String::from_utf8_lossy(&publish.payload), publish.qos.level())
}
