//! Tests a cluster of brokers (its nodes), connected in memory: what clients get while all nodes
//! are connected, during a partition and after it. `assets/manual/redundancy.md` has the same
//! cases.
//!
//! `Nodes` plays the network, the clock, the disks and the clients. Nodes are known by their index,
//! and clients by name. `nodes.expect(name, payloads)` checks what a client has received since the
//! last check. `publish(topic, payload, qos, packet_id)` builds a packet.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::broker::reasons::ConnectFailure;
use crate::broker::settings::Cluster;
use crate::broker::tests::test_bench::*;

// Whether a node has `persistence`.
const WITH_STORE: bool = true;
const WITHOUT_STORE: bool = false;

/// Some nodes, the connections between them, and their clients.
#[derive(Default)]
struct Nodes {
    now: Duration,
    brokers: Vec<RestartableBroker>,
    /// The other end of each connection between two nodes.
    wires: BTreeMap<(usize, ConnId), (usize, ConnId)>,
    /// Pairs of nodes that cannot connect, with the lower number first.
    cut: BTreeSet<(usize, usize)>,
    /// Nodes that handle nothing.
    frozen: BTreeSet<usize>,
    /// The clients by name. They acknowledge what they get.
    clients: BTreeMap<String, Client>,
    /// The inputs that are not handled yet, each with its node.
    waiting: VecDeque<(usize, Input)>,
    next_conn: u64,
    /// How many PUBLISH packets nodes have sent each other.
    sent_between: usize,
}

/// One node of the cluster, with the settings and the stored state that survive its restarts.
struct RestartableBroker {
    /// `None` while the node is down.
    broker: Option<Broker>,
    settings: Settings,
    stored: StoredState,
}

#[derive(Default)]
struct Client {
    /// Its node and connection, while it is connected.
    at: Option<(usize, ConnId)>,
    received: Vec<String>,
    /// QoS 2 messages whose PUBREL has not come.
    unreleased: BTreeSet<PacketId>,
    subacks: usize,
    pubrecs: usize,
    pubcomps: usize,
}

impl Nodes {
    fn of(count: usize) -> Self {
        let mut nodes = Self { now: secs(1000), ..Self::default() };
        for _ in 0..count {
            nodes.add(WITH_STORE);
        }
        nodes
    }

    /// Starts one more node.
    fn add(&mut self, persistence: bool) -> usize {
        let number = self.brokers.len();
        let cluster = Cluster { node: format!("node{number}"), secret: "secret".to_owned() };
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
    fn start(&mut self, number: usize) {
        self.start_without_waiting(number);
        self.wait(secs(4)); // Before it has joined the others, it serves no clients.
    }

    /// Starts a node, and lets it and the running nodes find each other. No time passes.
    fn start_without_waiting(&mut self, number: usize) {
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

    fn kill(&mut self, number: usize) {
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

    fn stop(&mut self, number: usize) {
        self.input(number, Input::Shutdown);
        self.kill(number);
    }

    fn cut(&mut self, one: usize, other: usize) {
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
    fn mend(&mut self) {
        self.cut.clear();
        self.wait(secs(10));
    }

    fn input(&mut self, node: usize, input: Input) {
        self.waiting.push_back((node, input));
        self.settle();
    }

    /// Handles all that waits, until no node has more to do at this time.
    fn settle(&mut self) {
        while self.step() {}
    }

    /// Handles the next input. Returns whether there was one.
    fn step(&mut self) -> bool {
        let at = self.waiting.iter().position(|(node, _)| !self.frozen.contains(node));
        let Some((number, input)) = at.and_then(|at| self.waiting.remove(at)) else { return false };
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
            Output::Pause { .. } | Output::Resume { .. } | Output::Event(_) => {}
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
            Packet::SubAck(_) => {
                client.subacks += 1;
                return;
            }
            _ => return,
        };
        self.waiting.push_back((node, Input::Packet { conn, packet: answer }));
    }

    fn wait(&mut self, time: Duration) {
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

    fn connect(&mut self, name: &str, node: usize, clean: bool) {
        let conn = self.new_conn();
        let old = self.clients.remove(name).unwrap_or_default();
        let client = Client { at: Some((node, conn)), ..old };
        self.clients.insert(name.to_owned(), client);
        self.input(node, Input::Accepted { conn });
        self.input(
            node,
            Input::Packet { conn, packet: Packet::Connect(Box::new(connect(name, clean))) },
        );
    }

    fn send(&mut self, name: &str, packet: Packet) {
        let (node, conn) = self.clients[name].at.expect("it is connected");
        self.input(node, Input::Packet { conn, packet });
    }

    /// A new client at a node, with a subscription.
    fn subscriber(&mut self, name: &str, node: usize, filter: &str) {
        self.connect(name, node, KEEP_SESSION);
        self.send(name, subscribe(1, &[(filter, Q2)]));
    }

    /// Publishes by a client of the node.
    fn publish(&mut self, node: usize, packet: Packet) {
        let name = format!("publisher at {node}");
        if self.clients.get(&name).is_none_or(|client| client.at.is_none()) {
            self.connect(&name, node, CLEAN);
        }
        self.send(&name, packet);
    }

    #[track_caller]
    fn expect(&mut self, name: &str, payloads: &[&str]) {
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

// --- While all nodes are connected ---

#[test]
fn subscribers_get_what_is_published_at_any_node() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t/#");
    nodes.subscriber("b", 2, "t/1");
    for (node, qos) in [(0, Q0), (1, Q1), (2, Q2)] {
        nodes.publish(node, publish("t/1", &node.to_string(), qos, u16::from(qos > Q0)));
    }
    nodes.expect("a", &["0", "1", "2"]);
    nodes.expect("b", &["0", "1", "2"]);
}

#[test]
fn nodes_send_each_other_only_what_clients_want() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t");
    nodes.subscriber("b", 0, "t");
    nodes.subscriber("c", 0, "+");
    nodes.publish(1, publish("other/topic", "x", Q1, 1));
    let before = nodes.sent_between;
    nodes.publish(1, publish("other/topic", "x", Q1, 1));
    nodes.wait(secs(3)); // Statistics stay at their node.
    assert_eq!(nodes.sent_between, before);
    // Several filters match, but the message comes once to the node, and once for each
    // subscription.
    nodes.publish(1, publish("t", "1", Q1, 1));
    assert_eq!(nodes.sent_between, before + 1);
    // One UNSUBSCRIBE takes nothing away from the others.
    nodes.send("a", unsubscribe(2, &["t"]));
    nodes.send("c", unsubscribe(2, &["+"]));
    nodes.publish(1, publish("t", "2", Q1, 1));
    nodes.expect("a", &["1"]);
    nodes.expect("b", &["1", "2"]);
    nodes.expect("c", &["1"]);
    nodes.send("b", unsubscribe(2, &["t"]));
    let before = nodes.sent_between;
    nodes.publish(1, publish("t", "3", Q1, 1));
    assert_eq!(nodes.sent_between, before);
}

#[test]
fn with_many_filters_a_node_asks_for_everything() {
    let mut nodes = Nodes::of(2);
    nodes.connect("a", 0, CLEAN);
    // How many subscriptions node 0 has at node 1.
    let asked = |nodes: &Nodes| {
        let status = nodes.brokers[1].broker.as_ref().expect("it runs").status();
        let session = status
            .sessions
            .into_iter()
            .find(|session| session.client.as_str() == "node0_from_node1");
        session.expect("the session of node 0").subscriptions.len()
    };
    for number in 0..1_200 {
        nodes.send("a", subscribe(1, &[(&format!("t/{number}"), Q1)]));
    }
    assert_eq!(asked(&nodes), 3, "everything, retained messages and notices");
    nodes.publish(1, publish("t/7", "x", Q1, 1));
    nodes.expect("a", &["x"]);
    for number in 0..1_199 {
        nodes.send("a", unsubscribe(1, &[&format!("t/{number}")]));
    }
    assert_eq!(asked(&nodes), 3, "one filter, retained messages and notices");
    nodes.publish(1, publish("t/7", "x", Q1, 1));
    nodes.publish(1, publish("t/1199", "y", Q1, 1));
    nodes.expect("a", &["y"]);
}

#[test]
fn a_suback_waits_for_the_other_nodes_but_not_for_long() {
    let mut nodes = Nodes::of(3);
    nodes.frozen.insert(2);
    nodes.subscriber("a", 0, "t");
    nodes.wait(Duration::from_millis(900));
    assert_eq!(nodes.clients["a"].subacks, 0);
    nodes.wait(Duration::from_millis(100));
    assert_eq!(nodes.clients["a"].subacks, 1);
    nodes.frozen.clear();
    nodes.subscriber("b", 0, "u");
    assert_eq!(nodes.clients["b"].subacks, 1, "at once if all answer");
}

#[test]
fn a_node_that_joins_at_a_full_disk_misses_nothing() {
    let mut nodes = Nodes::of(1);
    nodes.publish(0, retain(publish("status/1", "on", Q1, 1)));
    nodes.input(0, Input::StoreFull { reason: Some("the disk is full".to_owned()) });
    let new = nodes.add(WITHOUT_STORE);
    nodes.subscriber("a", new, "t");
    nodes.subscriber("b", new, "status/#");
    nodes.input(0, Input::StoreFull { reason: None });
    nodes.publish(0, publish("t", "at once", Q1, 2));
    nodes.expect("a", &["at once"]);
    nodes.wait(secs(1));
    nodes.expect("b", &["on"]);
}

#[test]
fn retained_messages_are_at_all_nodes_also_at_one_that_joins_later() {
    let mut nodes = Nodes::of(2);
    nodes.publish(0, retain(publish("status/1", "old", Q0, 0)));
    nodes.publish(1, retain(publish("status/1", "on", Q1, 1)));
    nodes.publish(1, retain(publish("status/2", "deleted", Q1, 1)));
    nodes.publish(0, retain(publish("status/2", "", Q1, 1)));
    let new = nodes.add(WITHOUT_STORE);
    for node in [0, 1, new] {
        let name = format!("new at {node}");
        nodes.subscriber(&name, node, "#");
        nodes.expect(&name, &["on"]);
    }
}

#[test]
fn clients_of_a_new_node_wait_until_it_has_joined_the_others() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t");
    for persistence in [false, true] {
        nodes.kill(2);
        nodes.brokers[2].settings.persistence = persistence;
        nodes.brokers[2].stored = StoredState::default();
        nodes.cut(1, 2); // It does not wait for nodes that do not answer.
        nodes.start_without_waiting(2);
        nodes.subscriber("b", 2, "u");
        nodes.publish(2, publish("t", "x", Q1, 1));
        assert_eq!(nodes.clients["b"].subacks, usize::from(persistence));
        nodes.wait(secs(2));
        nodes.publish(0, publish("u", "y", Q1, 1));
        nodes.expect("a", &["x"]);
        nodes.expect("b", &["y"]);
        nodes.mend();
    }
}

#[test]
fn a_node_with_an_old_store_gets_the_subscriptions_again() {
    let mut nodes = Nodes::of(2);
    let old = nodes.brokers[1].stored.clone();
    nodes.subscriber("a", 0, "t");
    nodes.subscriber("member", 0, "$share/g/u");
    nodes.stop(1);
    nodes.brokers[1].stored = old;
    nodes.start(1);
    nodes.wait(secs(10));
    nodes.publish(1, publish("t", "x", Q1, 1));
    nodes.publish(1, publish("u", "y", Q1, 2));
    nodes.expect("a", &["x"]);
    nodes.expect("member", &["y"]);
}

#[test]
fn a_client_that_connects_at_another_node_ends_its_older_connection() {
    let mut nodes = Nodes::of(2);
    nodes.connect("a", 0, CLEAN);
    let old = nodes.clients.remove("a").expect("a client");
    nodes.clients.insert("the old a".to_owned(), old);
    nodes.wait(secs(1));
    nodes.connect("a", 1, CLEAN);
    assert_eq!(nodes.clients["the old a"].at, None);
    assert!(nodes.clients["a"].at.is_some());
}

/// If it came back, it would get old commands after newer ones.
#[test]
fn a_client_that_connects_at_another_node_ends_its_older_session() {
    let mut nodes = Nodes::of(2);
    nodes.subscriber("a", 0, "t");
    nodes.send("a", disconnect());
    nodes.publish(1, publish("t", "old", Q1, 1));
    nodes.wait(secs(1));
    nodes.connect("a", 1, KEEP_SESSION);
    nodes.connect("a", 0, KEEP_SESSION);
    nodes.expect("a", &[]);
}

#[test]
fn a_message_for_a_group_goes_to_one_member_and_first_to_a_local_one() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("all", 1, "t");
    for (name, node) in [("g0", 0), ("g1", 1), ("other", 1)] {
        let group = if name == "other" { "$share/other/t" } else { "$share/g/t" };
        nodes.subscriber(name, node, group);
    }
    nodes.publish(0, publish("t", "at 0", Q1, 1));
    nodes.publish(1, publish("t", "at 1", Q1, 1));
    nodes.expect("g0", &["at 0"]);
    nodes.expect("g1", &["at 1"]);
    nodes.expect("other", &["at 0", "at 1"]);
    nodes.expect("all", &["at 0", "at 1"]);
    // There is no member at node 2.
    for number in 0..10 {
        nodes.publish(2, publish("t", &number.to_string(), Q2, 1));
    }
    let received = |name: &str| nodes.clients[name].received.len();
    assert_eq!((received("g0"), received("g1"), received("all")), (5, 5, 10));
}

#[test]
fn a_node_needs_the_secret() {
    let mut nodes = Nodes::of(1);
    let other = nodes.add(WITH_STORE);
    nodes.kill(other);
    if let Some(cluster) = &mut nodes.brokers[other].settings.cluster {
        cluster.secret = "guessed".to_owned();
    }
    nodes.start(other);
    nodes.wait(secs(10));
    nodes.subscriber("a", 0, "t");
    nodes.publish(other, publish("t", "x", Q1, 1));
    nodes.expect("a", &[]);
}

// --- During a partition, and after it ---

#[test]
fn messages_of_a_partition_arrive_after_it_once_and_in_order() {
    let mut nodes = Nodes::of(3);
    nodes.subscriber("a", 0, "t");
    nodes.cut(0, 1);
    nodes.subscriber("b", 0, "u");
    for number in 1..=3 {
        nodes.publish(1, publish("t", &number.to_string(), Q2, number));
    }
    nodes.publish(1, publish("t", "lost", Q0, 0));
    nodes.publish(1, publish("u", "not subscribed yet", Q2, 4));
    nodes.publish(2, publish("t", "from 2", Q2, 1));
    nodes.expect("a", &["from 2"]);
    nodes.mend();
    nodes.publish(1, publish("u", "now", Q2, 5));
    nodes.expect("a", &["1", "2", "3"]);
    nodes.expect("b", &["now"]);
}

#[test]
fn a_group_without_a_member_on_its_side_gets_the_message_after_the_partition() {
    let mut nodes = Nodes::of(3);
    for (name, node) in [("g1", 1), ("g2", 2)] {
        nodes.subscriber(name, node, "$share/g/t");
    }
    nodes.cut(0, 1);
    nodes.cut(0, 2);
    nodes.publish(0, publish("t", "at 0", Q1, 1));
    nodes.publish(1, publish("t", "at 1", Q1, 1));
    nodes.expect("g1", &["at 1"]);
    nodes.expect("g2", &[]);
    nodes.mend();
    let received = |name: &str| nodes.clients[name].received.clone();
    assert_eq!([received("g1"), received("g2")].concat().len(), 1, "one of them gets it");
}

#[test]
fn after_a_partition_the_newest_retained_message_is_everywhere() {
    let mut nodes = Nodes::of(2);
    nodes.cut(0, 1);
    nodes.publish(0, retain(publish("t", "first", Q1, 1)));
    nodes.wait(secs(1));
    nodes.publish(1, retain(publish("t", "second", Q1, 1)));
    nodes.mend();
    for node in [0, 1] {
        let name = format!("new at {node}");
        nodes.subscriber(&name, node, "t");
        nodes.expect(&name, &["second"]);
    }
}

#[test]
fn after_a_partition_only_the_newer_connection_of_a_client_is_left() {
    let mut nodes = Nodes::of(2);
    nodes.cut(0, 1);
    nodes.connect("a", 0, CLEAN);
    let old = nodes.clients.remove("a").expect("a client");
    nodes.clients.insert("the old a".to_owned(), old);
    nodes.wait(secs(1));
    nodes.connect("a", 1, CLEAN);
    assert!(nodes.clients["the old a"].at.is_some());
    nodes.mend();
    assert_eq!(nodes.clients["the old a"].at, None);
    assert!(nodes.clients["a"].at.is_some());
}

// --- Nodes that fail, return and leave ---

#[test]
fn a_node_that_was_killed_gets_what_it_missed_for_an_hour() {
    for (away, expected) in [(secs(3000), &["x"][..]), (secs(3700), &[])] {
        let mut nodes = Nodes::of(2);
        nodes.subscriber("a", 0, "t");
        nodes.kill(0);
        nodes.publish(1, publish("t", "x", Q1, 1));
        nodes.wait(away);
        nodes.start(0);
        nodes.connect("a", 0, KEEP_SESSION);
        nodes.wait(secs(10));
        nodes.expect("a", expected);
        nodes.publish(1, publish("t", "y", Q1, 1));
        nodes.expect("a", &["y"]);
    }
}

#[test]
fn another_member_gets_what_a_lost_node_did_not() {
    let mut nodes = Nodes::of(2);
    let other = nodes.add(WITHOUT_STORE);
    nodes.subscriber("lost", other, "$share/g/t");
    nodes.subscriber("all", other, "t");
    nodes.kill(other);
    nodes.publish(1, publish("t", "x", Q1, 1));
    nodes.subscriber("a", 0, "$share/g/t");
    nodes.wait(secs(10));
    nodes.expect("a", &["x"]);
}

/// Without a store, a node knows nothing of its sessions after a restart. So it leaves when it
/// stops, and when its process has ended.
#[test]
fn a_node_that_leaves_ends_its_sessions() {
    for (persistence, stops) in [(false, true), (false, false), (true, true), (true, false)] {
        let mut nodes = Nodes::of(2);
        let other = nodes.add(persistence);
        if stops {
            nodes.stop(other);
        } else {
            nodes.kill(other);
            nodes.wait(secs(5));
        }
        let status = nodes.brokers[0].broker.as_ref().expect("it runs").status();
        let sessions: Vec<_> =
            status.sessions.iter().map(|session| session.client.as_str()).collect();
        assert_eq!(sessions.contains(&"node2_from_node0"), persistence, "{sessions:?}");
        let link = status
            .bridges
            .iter()
            .find(|bridge| bridge.name == "node0_from_node2")
            .expect("a bridge");
        let is_stopped = link.state == crate::broker::monitoring::status::BridgeState::Stopped;
        assert_eq!(is_stopped, !persistence, "{link:?}");
        nodes.start(other);
        nodes.wait(secs(10));
        nodes.subscriber("a", other, "t");
        nodes.publish(0, publish("t", "x", Q1, 1));
        nodes.expect("a", &["x"]);
    }
}

/// A message is neither lost nor doubled when a node is killed after any packet.
#[test]
fn qos_2_through_nodes_that_are_killed() {
    for steps in 1..60 {
        for victim in [0, 1] {
            let mut nodes = Nodes::of(2);
            nodes.subscriber("a", 0, "t");
            nodes.connect("b", 1, KEEP_SESSION);
            let (node, conn) = nodes.clients["b"].at.expect("it is connected");
            let packet = publish("t", "x", Q2, 1);
            nodes.waiting.push_back((node, Input::Packet { conn, packet: packet.clone() }));
            for _ in 0..steps {
                nodes.step();
            }
            nodes.kill(victim);
            nodes.start(victim);
            nodes.wait(secs(10));
            if victim == 0 {
                nodes.connect("a", 0, KEEP_SESSION);
            } else {
                nodes.connect("b", 1, KEEP_SESSION);
                // The publisher continues its handshake where the kill interrupted it.
                match nodes.clients["b"] {
                    Client { pubcomps: 1, .. } => {}
                    Client { pubrecs: 1, .. } => nodes.send("b", pubrel(1)),
                    _ => nodes.send("b", dup(packet)),
                }
            }
            nodes.wait(secs(10));
            nodes.expect("a", &["x"]);
        }
    }
}
