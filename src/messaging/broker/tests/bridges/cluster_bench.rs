//! A test bench for a cluster. It plays the network, the clock, the disks and the clients. Nodes
//! are known by their index, and clients by name.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::broker::reasons::ConnectFailure;
use crate::broker::settings::Cluster;
use crate::broker::tests::test_bench::*;
use crate::random::Random;

// Whether a node has `persistence`.
pub(super) const WITH_STORE: bool = true;
pub(super) const WITHOUT_STORE: bool = false;

/// Some nodes, the connections between them, and their clients.
#[derive(Default)]
pub(super) struct Nodes {
    now: Duration,
    pub brokers: Vec<RestartableBroker>,
    /// The other end of each connection between two nodes.
    wires: BTreeMap<(usize, ConnId), (usize, ConnId)>,
    /// Pairs of nodes that cannot connect, with the lower number first.
    cut: BTreeSet<(usize, usize)>,
    /// Nodes that handle nothing.
    pub frozen: BTreeSet<usize>,
    /// The clients by name. They acknowledge what they get.
    pub clients: BTreeMap<String, Client>,
    /// The inputs that are not handled yet, each with its node.
    pub waiting: VecDeque<(usize, Input)>,
    next_conn: u64,
    /// How many PUBLISH packets nodes have sent each other.
    pub sent_between: usize,
    /// The events of all nodes.
    pub events: Vec<Event>,
    /// If set, it chooses the connection whose input is handled next.
    shuffle: Option<Random>,
}

/// One node of the cluster, with the settings and the stored state that survive its restarts.
pub(super) struct RestartableBroker {
    /// `None` while the node is down.
    pub broker: Option<Broker>,
    pub settings: Settings,
    pub stored: StoredState,
}

#[derive(Default)]
pub(super) struct Client {
    /// Its node and connection, while it is connected.
    pub at: Option<(usize, ConnId)>,
    /// The answer to its last CONNECT.
    pub connack: Option<Packet>,
    pub received: Vec<String>,
    /// QoS 2 messages whose PUBREL has not come.
    unreleased: BTreeSet<PacketId>,
    pub subacks: usize,
    pub pubrecs: usize,
    pub pubcomps: usize,
}

impl Nodes {
    pub(super) fn of(count: usize) -> Self {
        let mut nodes = Self { now: secs(1000), ..Self::default() };
        for _ in 0..count {
            nodes.add(WITH_STORE);
        }
        nodes
    }

    /// Starts one more node.
    pub(super) fn add(&mut self, persistence: bool) -> usize {
        let number = self.brokers.len();
        let cluster = Cluster {
            node: format!("node{number}"),
            secret: "secret".to_owned(),
            shares_sessions: true,
        };
        let mut settings = Settings { persistence, cluster: Some(cluster), ..Settings::default() };
        settings.limits.max_queued_messages = 100_000;
        settings.sys_interval = secs(1);
        self.brokers.push(RestartableBroker {
            broker: None,
            settings,
            stored: StoredState::default(),
        });
        self.start(number);
        number
    }

    /// Starts a node, and waits until it serves clients.
    pub(super) fn start(&mut self, number: usize) {
        self.start_without_waiting(number);
        self.wait(secs(4)); // Before it has joined the others, it serves no clients.
    }

    /// Starts a node, and lets it and the running nodes find each other. No time passes.
    pub(super) fn start_without_waiting(&mut self, number: usize) {
        let node = &mut self.brokers[number];
        if !node.settings.persistence {
            node.stored = StoredState::default();
        }
        node.stored.role.start_count += 1;
        node.broker =
            Some(Broker::new(self.now, node.settings.clone(), &node.stored, 7 + number as u64));
        self.waiting.push_back((number, Input::DeadlineReached));
        for other in (0..self.brokers.len()).filter(|other| *other != number) {
            if self.brokers[other].broker.is_some() {
                self.waiting.push_back((other, found(number)));
                self.waiting.push_back((number, found(other)));
            }
        }
        self.settle();
    }

    pub(super) fn kill(&mut self, number: usize) {
        self.brokers[number].broker = None;
        self.waiting.retain(|(node, _)| *node != number);
        let wires = std::mem::take(&mut self.wires);
        for ((node, conn), (far_node, far_conn)) in wires {
            if node == number {
                self.waiting.push_back((far_node, closed(far_conn)));
            } else if far_node != number {
                self.wires.insert((node, conn), (far_node, far_conn));
            }
        }
        let clients = self.clients.values_mut();
        let lost = clients.filter(|client| client.at.is_some_and(|(node, _)| node == number));
        lost.for_each(|client| client.at = None);
        self.settle();
    }

    pub(super) fn stop(&mut self, number: usize) {
        self.input(number, Input::Shutdown);
        self.kill(number);
    }

    pub(super) fn cut(&mut self, one: usize, other: usize) {
        self.cut.insert((one.min(other), one.max(other)));
        let wires = std::mem::take(&mut self.wires);
        for ((node, conn), (far_node, far_conn)) in wires {
            if [(one, other), (other, one)].contains(&(node, far_node)) {
                self.waiting.push_back((node, closed(conn)));
            } else {
                self.wires.insert((node, conn), (far_node, far_conn));
            }
        }
        self.settle();
    }

    /// Ends all partitions, and gives the nodes time to reconnect.
    pub(super) fn mend(&mut self) {
        self.cut.clear();
        self.wait(secs(10));
    }

    pub(super) fn input(&mut self, node: usize, input: Input) {
        self.waiting.push_back((node, input));
        self.settle();
    }

    /// Handles all that waits, until no node has more to do at this time.
    pub(super) fn settle(&mut self) {
        while self.step() {}
    }

    /// From now on, the packets of different connections overtake each other.
    pub(super) fn shuffle(&mut self, seed: u64) {
        self.shuffle = Some(Random(seed));
    }

    fn next_input(&mut self) -> Option<(usize, Input)> {
        let first = self.waiting.iter().position(|(node, _)| !self.frozen.contains(node))?;
        let Some(random) = &mut self.shuffle else { return self.waiting.remove(first) };
        let conn_of = |(_, input): &(usize, Input)| match input {
            Input::Accepted { conn } | Input::Packet { conn, .. } | Input::Closed { conn, .. } => {
                Some(*conn)
            }
            _ => None,
        };
        let chosen = usize::try_from(random.next_u64() % self.waiting.len() as u64).ok()?;
        let conn = conn_of(&self.waiting[chosen]);
        let oldest = self.waiting.iter().position(|input| conn_of(input) == conn)?;
        self.waiting.remove(oldest)
    }

    /// Handles the next input. Returns whether there was one.
    pub(super) fn step(&mut self) -> bool {
        let Some((number, input)) = self.next_input() else { return false };
        let mut outputs = Vec::new();
        let node = &mut self.brokers[number];
        let Some(broker) = &mut node.broker else { return true };
        broker.handle(self.now, input, &mut outputs);
        if let Some(commit) = broker.take_commit() {
            commit.records.iter().for_each(|record| node.stored.apply(record));
            self.waiting.push_front((number, Input::Committed { number: commit.number }));
        }
        for output in outputs {
            self.carry_out(number, output);
        }
        true
    }

    /// Carries out an output of a node, as the network would.
    fn carry_out(&mut self, node: usize, output: Output) {
        match output {
            Output::Send { conn, packet } => match self.wires.get(&(node, conn)) {
                Some((other, conn)) => {
                    self.sent_between += usize::from(matches!(packet, Packet::Publish(_)));
                    self.waiting.push_back((*other, Input::Packet { conn: *conn, packet }));
                }
                None => self.client_gets(node, conn, packet),
            },
            Output::Close { conn, .. } => {
                if let Some((other, conn)) = self.wires.remove(&(node, conn)) {
                    self.wires.remove(&(other, conn));
                    self.waiting.push_back((other, closed(conn)));
                }
                let clients = self.clients.values_mut();
                let closed = clients.filter(|client| client.at == Some((node, conn)));
                closed.for_each(|client| client.at = None);
            }
            Output::Dial { bridge, address, .. } => {
                let to = usize::from(address.port);
                let is_cut = self.cut.contains(&(node.min(to), node.max(to)));
                if is_cut || self.brokers[to].broker.is_none() {
                    let reason =
                        if is_cut { ConnectFailure::NoAnswer } else { ConnectFailure::Refused }
                            .to_string();
                    return self.waiting.push_back((node, Input::DialFailed { bridge, reason }));
                }
                let near = self.new_conn();
                let far = self.new_conn();
                self.wires.extend([((node, near), (to, far)), ((to, far), (node, near))]);
                self.waiting.push_back((to, Input::Accepted { conn: far }));
                self.waiting.push_back((node, Input::Dialled { bridge, conn: near }));
            }
            Output::Event(event) => self.events.push(event),
            Output::Pause { .. } | Output::Resume { .. } => {}
        }
    }

    /// Lets a client record a packet and answer it.
    fn client_gets(&mut self, node: usize, conn: ConnId, packet: Packet) {
        let mut clients = self.clients.values_mut();
        let Some(client) = clients.find(|client| client.at == Some((node, conn))) else {
            return;
        };
        let answer = match packet {
            Packet::Publish(publish) => {
                let is_new = publish.qos < Q2
                    || publish.packet_id.is_some_and(|id| client.unreleased.insert(id));
                if is_new {
                    let payload = String::from_utf8_lossy(&publish.payload).into_owned();
                    client.received.push(payload);
                }
                match (publish.qos, publish.packet_id) {
                    (QoS::AtLeastOnce, Some(id)) => Packet::PubAck(id.into()),
                    (QoS::ExactlyOnce, Some(id)) => Packet::PubRec(id.into()),
                    _ => return,
                }
            }
            Packet::PubRel(ack) => {
                client.unreleased.remove(&ack.id);
                Packet::PubComp(ack.id.into())
            }
            Packet::PubRec(ack) => {
                client.pubrecs += 1;
                Packet::PubRel(ack.id.into())
            }
            Packet::PubComp(_) => {
                client.pubcomps += 1;
                return;
            }
            Packet::ConnAck(_) => {
                client.connack = Some(packet);
                return;
            }
            Packet::SubAck(_) => {
                client.subacks += 1;
                return;
            }
            _ => return,
        };
        self.waiting.push_back((node, Input::Packet { conn, packet: answer }));
    }

    pub(super) fn wait(&mut self, time: Duration) {
        let until = self.now + time;
        loop {
            let running =
                self.brokers.iter().enumerate().filter(|(number, _)| !self.frozen.contains(number));
            let deadlines = running
                .filter_map(|(number, node)| Some((node.broker.as_ref()?.deadline()?, number)));
            let Some((at, node)) = deadlines.min().filter(|(at, _)| *at <= until) else { break };
            self.now = self.now.max(at);
            self.input(node, Input::DeadlineReached);
        }
        self.now = until;
    }

    fn new_conn(&mut self) -> ConnId {
        self.next_conn += 1;
        ConnId(self.next_conn)
    }

    pub(super) fn connect(&mut self, name: &str, node: usize, clean: bool) {
        self.connect_later(name, node, clean);
        self.settle();
    }

    /// Like `connect`, but the node handles the CONNECT only at a later step.
    pub(super) fn connect_later(&mut self, name: &str, node: usize, clean: bool) {
        self.send_connect_later(node, connect(name, clean));
    }

    pub(super) fn send_connect_later(&mut self, node: usize, connect: Connect) {
        let name = &connect.client_id.to_string();
        let conn = self.new_conn();
        let old = self.clients.remove(name).unwrap_or_default();
        let client = Client { at: Some((node, conn)), connack: None, ..old };
        self.clients.insert(name.to_owned(), client);
        self.waiting.push_back((node, Input::Accepted { conn }));
        self.send_later(name, Packet::Connect(Box::new(connect)));
    }

    pub(super) fn send(&mut self, name: &str, packet: Packet) {
        self.send_later(name, packet);
        self.settle();
    }

    pub(super) fn send_later(&mut self, name: &str, packet: Packet) {
        let (node, conn) = self.clients[name].at.expect("it is connected");
        self.waiting.push_back((node, Input::Packet { conn, packet }));
    }

    /// Closes a client's connection. Its node learns of that at a later step.
    pub(super) fn cut_client(&mut self, name: &str) {
        if let Some((node, conn)) = self.clients.get_mut(name).and_then(|client| client.at.take()) {
            self.waiting.push_back((node, closed(conn)));
        }
    }

    /// A new client at a node, with a subscription.
    pub(super) fn subscriber(&mut self, name: &str, node: usize, filter: &str) {
        self.connect(name, node, KEEP_SESSION);
        self.send(name, subscribe(1, &[(filter, Q2)]));
    }

    /// Publishes by a client of the node.
    pub(super) fn publish(&mut self, node: usize, packet: Packet) {
        let name = format!("publisher at {node}");
        if self.clients.get(&name).is_none_or(|client| client.at.is_none()) {
            self.connect(&name, node, CLEAN);
        }
        self.send(&name, packet);
    }

    /// The client has received exactly these payloads since the last call.
    #[track_caller]
    pub(super) fn expect(&mut self, name: &str, payloads: &[&str]) {
        let received = std::mem::take(&mut self.clients.get_mut(name).expect("a client").received);
        assert_eq!(received, payloads, "{name}");
    }
}

/// The input that announces a node. Its port is its index, by which a dial finds it.
fn found(node: usize) -> Input {
    let port = u16::try_from(node).expect("few nodes");
    Input::Node { name: format!("node{node}"), address: Address { host: "here".to_owned(), port } }
}

fn closed(conn: ConnId) -> Input {
    Input::Closed { conn, reason: "cut".to_owned() }
}
