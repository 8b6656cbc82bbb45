//! Two brokers with a bridge between them, raw clients that send random bytes, and pairs of
//! clients whose messages must arrive.

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_execution::report::VerdictReport;
use twinboard_execution::verdict::account::Account;
use twinboard_execution::verdict::judge;
use twinboard_execution::world::sim::client::Client;
use twinboard_execution::world::sim::{ClientNumber, NodeNumber, RawClientNumber, Sim};
use twinboard_messaging::broker::{Address, BridgeSettings, Limits, Settings};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{BridgeRule, Direction, Message, QoS, Topic};

use super::packets;
use super::random::Random;

const ONE: NodeNumber = NodeNumber(0);
const TWO: NodeNumber = NodeNumber(1);
const MAX_RAW_CLIENTS: usize = 24;
/// Limits of each broker.
const CLIENTS: usize = 40;
const QUEUED: usize = 30;
const IN_FLIGHT: u16 = 5;

/// A publisher, and the subscriber that must get its messages.
struct Pair {
    publisher: ClientNumber,
    subscriber: ClientNumber,
    topic: &'static str,
    qos: QoS,
    published: usize,
}

pub struct Fuzzer {
    sim: Sim,
    random: Random,
    pairs: Vec<Pair>,
    raw_clients: Vec<(RawClientNumber, ProtocolLevel)>,
    cable_connected: bool,
    /// Whether power failed or a connection broke in this round. QoS 1 messages may be repeated
    /// then.
    had_fault: bool,
    /// Clients that clear retained messages, one for each broker.
    cleaners: [ClientNumber; 2],
    delivered: usize,
    power_failures: usize,
    raw_clients_connected: usize,
}

fn bridge() -> BridgeSettings {
    let mut bridge = BridgeSettings::new("link", "host");
    bridge.addresses = vec![Address { host: "localhost".to_owned(), port: 1883 }];
    bridge.restart.base = Duration::from_millis(30);
    bridge.restart.cap = Duration::from_millis(60);
    (bridge.level, bridge.session_expiry_s) = (ProtocolLevel::V5, u32::MAX);
    let rule = |pattern, direction| {
        BridgeRule::new(pattern, direction, QoS::ExactlyOnce, "", "").expect("a rule")
    };
    bridge.rules = vec![
        rule("pair/out", Direction::Out),
        rule("pair/in", Direction::In),
        rule("cross/#", Direction::Both),
    ]
    .into();
    bridge
}

impl Fuzzer {
    pub fn new(mut random: Random) -> Self {
        let limits = Limits {
            max_inflight_messages: IN_FLIGHT,
            max_queued_messages: QUEUED,
            max_packet_size: 2000,
            max_connections: Some(100),
            global_max_clients: Some(CLIENTS),
            memory_limit: 50_000_000,
            // Longer than the cable is ever cut, because the bridge has a session at its remote
            // broker.
            persistent_client_expiration_s: Some(1000),
            max_subscriptions_per_client: 50,
            queue_qos0_messages: true,
            ..Limits::default()
        };
        let trace = random.once_in(2);
        let settings = Settings { limits, persistence: true, trace, ..Settings::default() };
        let mut sim = Sim::new();
        sim.add_broker(1883, settings.clone());
        sim.add_broker(1884, Settings { bridges: vec![bridge()], ..settings });
        sim.watch();
        let mut pairs = Vec::new();
        for (topic, from, to, qos) in [
            ("pair/here", ONE, ONE, QoS::ExactlyOnce),
            ("pair/least", TWO, TWO, QoS::AtLeastOnce),
            ("pair/out", TWO, ONE, QoS::ExactlyOnce),
            ("pair/in", ONE, TWO, QoS::ExactlyOnce),
        ] {
            let level =
                |number| if number % 2 == 0 { ProtocolLevel::V311 } else { ProtocolLevel::V5 };
            let name = |kind| format!("{topic} {kind}");
            let watch = Client::new(to, &name("subscriber"), false).with_subscription(topic, qos);
            let subscriber = sim.add_client(watch.with_level(level(pairs.len() + 1)));
            let publisher = Client::new(from, &name("publisher"), false);
            let publisher = sim.add_client(publisher.with_level(level(pairs.len() / 2)));
            pairs.push(Pair { publisher, subscriber, topic, qos, published: 0 });
        }
        let cleaners = [ONE, TWO].map(|node| sim.add_client(Client::new(node, "cleaner", true)));
        sim.run_for(Duration::from_secs(1));
        Self {
            sim,
            random,
            pairs,
            raw_clients: Vec::new(),
            cable_connected: true,
            had_fault: false,
            cleaners,
            delivered: 0,
            power_failures: 0,
            raw_clients_connected: 0,
        }
    }

    /// Runs some steps, lets the brokers come to rest, and checks them.
    pub fn round(&mut self, steps: usize) {
        for _ in 0..steps {
            self.step();
        }
        self.repair_cable();
        self.sim.run_for(Duration::from_secs(3));
        self.check_pairs();
        self.check_verdict();
        self.check_bounds();
        self.clear_retained();
    }

    pub fn summary(&self) -> String {
        format!(
            "{} random clients, {} packets crossed, {} power failures, {} messages delivered",
            self.raw_clients_connected,
            self.sim.crossed(),
            self.power_failures,
            self.delivered
        )
    }

    fn step(&mut self) {
        match self.random.below(200) {
            0 => self.power_fails(),
            1 => self.toggle_cable(),
            2..=11 => self.publish_from_pair(),
            12..=41 => self.connect_raw_client(),
            42..=43 => self.disconnect_raw_client(),
            _ => self.send_random_packet(),
        }
        let time = match self.random.below(300) {
            0 => Duration::from_secs(40),
            1..=3 => Duration::from_secs(2),
            _ => Duration::from_micros(self.random.next() % 1500),
        };
        self.sim.run_for(time);
    }

    fn node(&mut self) -> NodeNumber {
        self.random.pick(&[ONE, TWO])
    }

    fn power_fails(&mut self) {
        let node = self.node();
        self.sim.power_off(node);
        let after = Duration::from_millis(self.random.next() % 100);
        self.sim.power_on_after(node, after);
        (self.had_fault, self.power_failures) = (true, self.power_failures + 1);
    }

    fn toggle_cable(&mut self) {
        self.cable_connected = !self.cable_connected;
        self.had_fault = true;
        if self.cable_connected {
            self.sim.apply("link", CableCommand::Mend);
        } else {
            self.sim.apply("link", CableCommand::cut());
        }
    }

    fn repair_cable(&mut self) {
        self.sim.apply("link", CableCommand::Mend);
        self.cable_connected = true;
    }

    fn publish_from_pair(&mut self) {
        let at = self.random.below(self.pairs.len());
        let pair = &mut self.pairs[at];
        // A queue may refuse more messages than this, which would be no defect.
        if pair.published >= QUEUED {
            return;
        }
        let topic = Topic::parse(pair.topic).expect("a topic");
        let message = Message::new(topic, pair.published.to_string(), pair.qos, false);
        pair.published += 1;
        self.sim.client(pair.publisher).publish(message);
        self.sim.send_pending(pair.publisher);
    }

    fn connect_raw_client(&mut self) {
        let node = self.node();
        if self.raw_clients.len() >= MAX_RAW_CLIENTS || self.sim.broker(node).is_none() {
            return;
        }
        self.raw_clients_connected += 1;
        let raw_client = self.sim.add_raw_client(node);
        let (level, connect) = packets::connect(&mut self.random);
        self.raw_clients.push((raw_client, level));
        let mut bytes = packets::write(&connect, level);
        if self.random.once_in(6) {
            packets::damage(&mut self.random, &mut bytes);
        }
        self.send_bytes_of(raw_client, level, &bytes);
    }

    fn disconnect_raw_client(&mut self) {
        if let Some((raw_client, _)) = self.pick_raw_client() {
            self.sim.disconnect_raw_client(raw_client);
        }
    }

    fn pick_raw_client(&mut self) -> Option<(RawClientNumber, ProtocolLevel)> {
        let sim = &self.sim;
        self.raw_clients.retain(|(raw_client, _)| sim.is_connected(*raw_client));
        (!self.raw_clients.is_empty()).then(|| self.random.pick(&self.raw_clients))
    }

    fn send_random_packet(&mut self) {
        let Some((raw_client, level)) = self.pick_raw_client() else { return };
        let received = self.sim.take_received(raw_client);
        if self.random.once_in(2) {
            for packet in received.iter().filter_map(packets::answer) {
                self.send_bytes_of(raw_client, level, &packets::write(&packet, level));
            }
        }
        let packet = packets::packet(&mut self.random);
        let mut bytes = packets::write(&packet, level);
        match self.random.below(40) {
            0..=4 => packets::damage(&mut self.random, &mut bytes),
            5 => bytes = packets::random_bytes(&mut self.random),
            6 => bytes.truncate(1 + self.random.below(bytes.len())),
            // Encoded for the other MQTT version.
            7 => {
                let other = if level == ProtocolLevel::V5 {
                    ProtocolLevel::V311
                } else {
                    ProtocolLevel::V5
                };
                bytes = packets::write(&packet, other);
            }
            _ => {}
        }
        self.send_bytes_of(raw_client, level, &bytes);
    }

    fn send_bytes_of(&mut self, raw_client: RawClientNumber, level: ProtocolLevel, bytes: &[u8]) {
        packets::check_round_trip(bytes, level);
        if self.random.once_in(10) && bytes.len() > 1 {
            let at = 1 + self.random.below(bytes.len() - 1);
            self.sim.send_bytes(raw_client, &bytes[..at]);
            self.sim.send_bytes(raw_client, &bytes[at..]);
        } else {
            self.sim.send_bytes(raw_client, bytes);
        }
    }

    /// The messages of the pairs arrived once and in order.
    fn check_pairs(&mut self) {
        for pair in &mut self.pairs {
            let what = pair.topic;
            assert!(
                self.sim.client(pair.publisher).is_done(),
                "{what}: some messages are not acknowledged"
            );
            let subscriber = self.sim.client(pair.subscriber);
            let number = |payload: &bytes::Bytes| String::from_utf8_lossy(payload).parse::<usize>();
            let payloads = subscriber.payloads(what);
            let mut got: Vec<_> =
                payloads.iter().map(|payload| number(payload).expect("a number")).collect();
            if pair.qos == QoS::AtLeastOnce && self.had_fault {
                let mut seen = BTreeSet::new();
                got.retain(|number| seen.insert(*number));
            }
            assert_eq!(got, (0..pair.published).collect::<Vec<_>>(), "{what}");
            assert_eq!(
                subscriber.received.len(),
                payloads.len(),
                "the subscriber got other messages"
            );
            subscriber.received.clear();
            self.sim.client(pair.publisher).acknowledged.clear();
            (self.delivered, pair.published) = (self.delivered + got.len(), 0);
        }
        self.had_fault = false;
    }

    /// The packets show no breach, also for raw clients. Deliveries to clients that do not answer
    /// may stay open.
    fn check_verdict(&self) {
        let ledger = self.sim.ledger().expect("the simulation is watched");
        let verdict = judge(ledger, false);
        let report = VerdictReport::from(&verdict);
        assert!(report.kept, "{}", report.text_within(&Account::default(), None));
    }

    /// Stored data is within the limits, and unused message bodies are deleted.
    fn check_bounds(&mut self) {
        for node in [ONE, TWO] {
            let broker = self.sim.broker(node).expect("a running broker");
            let status = broker.status();
            assert_eq!(broker.clone().take_commit(), None, "some records are not committed");
            assert!(status.sessions.len() <= CLIENTS, "{} sessions", status.sessions.len());
            // If the queue is not full, a SUBSCRIBE adds all retained messages to it.
            let most = QUEUED + usize::from(IN_FLIGHT) + 2 * status.retained + RETAINED_IN_A_ROUND;
            // Random options can make a client look like a bridge, for which a million messages wait.
            for session in status.sessions.iter().filter(|session| !session.is_link) {
                let (client, queued) = (&session.client, session.queued);
                assert!(queued <= most, "{queued} messages for {client}");
            }
            let stored = self.sim.disk(node).stored_state();
            assert!(
                stored.sessions.len() <= CLIENTS + 1,
                "{} sessions kept",
                stored.sessions.len()
            );
            for (client, session) in &stored.sessions {
                assert!(session.subscriptions.len() <= 50, "subscriptions of {client}");
            }
            let queued = stored.sessions.values().flat_map(|session| session.deliveries.values());
            let wills =
                stored.sessions.values().filter_map(|session| session.will.map(|will| will.id));
            let retained = stored.retained.values().map(|entry| entry.id);
            let referred: BTreeSet<_> =
                queued.map(|entry| entry.id).chain(wills).chain(retained).collect();
            let kept: BTreeSet<_> = stored.messages.keys().copied().collect();
            assert_eq!(
                kept, referred,
                "a message body is stored exactly while something refers to it"
            );
        }
    }

    /// Clears the retained messages of raw clients. Only `memory_limit` bounds them.
    fn clear_retained(&mut self) {
        for (node, cleaner) in [ONE, TWO].into_iter().zip(self.cleaners) {
            let topics: Vec<_> =
                self.sim.disk(node).stored_state().retained.keys().cloned().collect();
            for topic in topics {
                self.sim.client(cleaner).publish(Message::new(topic, "", QoS::AtLeastOnce, true));
            }
            self.sim.send_pending(cleaner);
        }
        self.sim.run_for(Duration::from_secs(2));
        for (node, cleaner) in [ONE, TWO].into_iter().zip(self.cleaners) {
            assert!(self.sim.client(cleaner).is_done());
            self.sim.client(cleaner).acknowledged.clear();
            // Delayed wills may have been published meanwhile.
            let left = self.sim.broker(node).expect("a running broker").status().retained;
            assert!(left <= CLIENTS, "{left} retained messages could not be cleared");
        }
        self.sim.forget_trace();
    }
}

/// Largest number of topics on which raw clients retain messages in one round.
const RETAINED_IN_A_ROUND: usize = 400;
