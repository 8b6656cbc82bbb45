//! Plays the script of a system with real processes of one program, and writes down what its users
//! see.
//!
//! A step begins only when the one before has had all its effects. A pause cannot tell that on a
//! busy machine, so the player pings all brokers in rounds. A broker that answers has also handled
//! the packets that reached it before, so each round moves every open handshake on by one packet.
//!
//! Twinboard's broker answers while another of its threads saves the state, and a kill would lose
//! that save. So a round counts only if it begins with all threads of the brokers asleep.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use twinboard_messaging::mqtt::packet::{ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Message, Packet, QoS, Reason, Topic};

use crate::client::{Client, ClientEvent};
use crate::process::{Process, free_port};
use crate::system::{ClientPlan, Step, System};

/// The system is at rest after this many rounds of pings in which no client has received anything.
/// That is enough for a few QoS 2 handshakes in a row on each bridge.
const QUIET_ROUNDS: usize = 30;
const PAUSE_BETWEEN_ROUNDS: Duration = Duration::from_millis(5);
/// If one step brings more messages, they go round in a loop.
const MAX_MESSAGES: usize = 2_000;
/// The longest wait for bridges to connect. They try once a second.
const TIMEOUT: Duration = Duration::from_secs(15);

/// For each client and topic, what arrived, in its order. At the end, the retained messages of each broker.
pub type Seen = BTreeMap<String, Vec<String>>;

/// Ends a run in which messages go round in a loop, as the payload of a panic.
struct Loop;

/// What users see of a system with a loop.
pub fn endless() -> Seen {
    Seen::from([("run".to_owned(), vec!["loops".to_owned()])])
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
    seen: Seen,
    _folder: TempDir,
}

/// Plays the script. `program` is the path of mosquitto, or of Twinboard.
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

/// Plays the script with the brokers that `prepare` makes of a folder, their ports and their configs.
pub fn play_with(
    system: &System,
    prepare: impl FnOnce(&Path, &[u16], &[String]) -> Vec<Process>,
) -> Seen {
    match std::panic::catch_unwind(AssertUnwindSafe(|| play_all(system, prepare))) {
        Ok(seen) => seen,
        Err(payload) if payload.is::<Loop>() => endless(),
        Err(payload) => {
            eprintln!("the run of this system broke off:\n{system}");
            std::panic::resume_unwind(payload)
        }
    }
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

/// Whether a thread of a broker runs, or waits for a processor or the disk. Only Linux tells that.
fn is_working(broker: &Process) -> bool {
    if !cfg!(target_os = "linux") {
        return false;
    }
    let threads = std::fs::read_dir(format!("/proc/{}/task", broker.id())).expect("a process");
    // A thread that has just ended has no file.
    let mut states =
        threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("stat")).ok());
    states
        .any(|line| line.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['R', 'D'])))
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

    /// Waits until the bridges are connected that can be, and the system is at rest.
    fn settle(&mut self) {
        let started = Instant::now();
        let mut messages = 0;
        let mut quiet_rounds = 0;
        while quiet_rounds < QUIET_ROUNDS {
            std::thread::sleep(PAUSE_BETWEEN_ROUNDS);
            let mut brokers = self.brokers.iter().zip(&self.is_up);
            let is_any_working = brokers.any(|(broker, is_up)| *is_up && is_working(broker));
            let received = self.ping_brokers() + self.read_clients();
            messages += received;
            if messages > MAX_MESSAGES {
                std::panic::resume_unwind(Box::new(Loop));
            }
            let waiting = self.waiting_bridges();
            if received > 0 || !waiting.is_empty() {
                quiet_rounds = 0;
            } else if !is_any_working {
                quiet_rounds += 1;
            }
            if started.elapsed() > TIMEOUT {
                for bridge in waiting {
                    self.see("bridges that do not connect".to_owned(), bridge);
                }
            }
        }
    }

    /// Waits for an answer of each running broker. Returns how many bridges have a new state.
    fn ping_brokers(&mut self) -> usize {
        let mut changes = 0;
        for (broker, (watcher, states)) in self.watchers.iter_mut().enumerate() {
            if !self.is_up[broker] || self.frozen.contains(&broker) {
                continue;
            }
            for notification in watcher.ping().expect("the broker answers") {
                let state = String::from_utf8_lossy(&notification.payload).into_owned();
                if states.insert(notification.topic.to_string(), state.clone()) != Some(state) {
                    changes += 1;
                }
            }
        }
        changes
    }

    /// Notes the messages that have reached the clients, and returns their number.
    fn read_clients(&mut self) -> usize {
        let mut count = 0;
        for (number, client) in self.clients.iter_mut().enumerate() {
            let Some(client) = client else { continue };
            while count <= MAX_MESSAGES
                && let Some(publish) = next_message(client)
            {
                count += 1;
                // A client that is cut off may still get its own will, or not.
                if publish.payload != format!("w{number}").as_bytes() {
                    let key = format!("c{number} {}", publish.topic);
                    self.seen.entry(key).or_default().push(text(&publish));
                }
            }
        }
        count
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
            let mut retained = Vec::new();
            for _ in 0..QUIET_ROUNDS {
                for publish in client.ping().expect("the broker answers") {
                    retained.push(format!("{} {}", publish.topic, text(&publish)));
                }
            }
            retained.sort();
            self.seen.insert(format!("retained at b{number}"), retained);
        }
    }
}

/// The next message that has already reached a client.
fn next_message(client: &mut Client) -> Option<Publish> {
    loop {
        match client.poll(Duration::from_micros(1)) {
            Ok(ClientEvent::Arrived(publish)) => return Some(publish),
            Ok(ClientEvent::Acknowledged(_) | ClientEvent::Refused) => {}
            Ok(ClientEvent::Nothing) | Err(_) => return None,
        }
    }
}

fn text(publish: &Publish) -> String {
    let retained = if publish.retain { " retained" } else { "" };
    format!("{} {}{retained}", String::from_utf8_lossy(&publish.payload), publish.qos.level())
}
