//! Small simulated runs with many faults, with which other tests check the verdict itself. Each
//! [`Scene`] must have no breach without a planted [`defect`](twinboard_messaging::defect), and some with it.
//!
//! The scenes are [`storm`], [`forgetful`], [`counting_alone`] and [`foreign_word`]. The flag of
//! `Client::new` is Clean Session.

use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::name::CableName;
use twinboard_configuration::system::{Command, NodeName};
use twinboard_messaging::broker::{Address, BridgeSettings, Limits, Settings};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{BridgeRule, Direction, Message, QoS, Topic};
use twinboard_messaging::program::Setup;
use twinboard_messaging::program::count::TALLY;
use twinboard_messaging::random::Random;

use super::client::Client;
use super::{ClientNumber, NodeNumber, PacketFault, Sim, World};
use crate::trace::Endpoint;
use crate::verdict::{Breach, RetainedTopics, disagreements, judge, stale_retained};
use crate::world::fixtures::builtin_system;

/// The first broker, on port 1883.
const ONE: NodeNumber = NodeNumber(0);
/// The second broker, which has the bridge to the first.
const TWO: NodeNumber = NodeNumber(1);
const ROUNDS: u64 = 12;

/// Runs a scenario with that seed, and returns the breaches that it does not cause itself.
pub(crate) type Scene = fn(u64) -> Vec<Breach>;

fn topic(name: &str) -> Topic {
    Topic::parse(name).expect("a topic")
}

fn message(name: &str, payload: &str, qos: QoS, retain: bool) -> Message {
    Message::new(topic(name), payload.to_owned(), qos, retain)
}

fn below(random: &mut Random, limit: u64) -> u64 {
    random.next_u64() % limit
}

fn choose<T: Copy>(random: &mut Random, all: &[T]) -> T {
    let at = below(random, all.len() as u64);
    all[usize::try_from(at).expect("few")]
}

fn random_level(random: &mut Random) -> ProtocolLevel {
    if below(random, 2) == 0 { ProtocolLevel::V311 } else { ProtocolLevel::V5 }
}

/// A bridge to [`ONE`] with QoS 2, which reconnects quickly and whose session never expires.
fn bridge(rules: &[(&str, Direction)], level: ProtocolLevel) -> BridgeSettings {
    let mut bridge = BridgeSettings::new("bridge_to_broker1", "host");
    bridge.addresses = vec![Address { host: "localhost".to_owned(), port: 1883 }];
    bridge.restart.base = Duration::from_millis(30);
    bridge.restart.cap = Duration::from_millis(60);
    bridge.level = level;
    bridge.session_expiry_s = u32::MAX;
    let rule = |(pattern, direction): &(&str, Direction)| {
        BridgeRule::new(pattern, *direction, QoS::ExactlyOnce, "", "").expect("a rule")
    };
    bridge.rules = rules.iter().map(rule).collect();
    bridge
}

/// The breaches in the final verdict, without the `expected` kinds, which the scene causes itself.
fn judged(sim: &Sim, expected: &[BreachKind]) -> Vec<Breach> {
    let ledger = sim.ledger().expect("watch was called");
    let mut verdict = judge(ledger, true);
    // Besides the packets, the retained messages count: both ends of the bridge must agree, and
    // each broker must have the last one that it has acknowledged.
    let mut inspection = RetainedTopics::new();
    for node in [ONE, TWO] {
        if let Some(broker) = sim.broker(node) {
            let name = Endpoint::Board(sim.nodes[node.0].name.clone());
            inspection.insert(name, broker.retained_messages());
        }
    }
    verdict.add(disagreements(ledger, &inspection).0);
    // A scene that expects `Forgot` has erased the disk of the first broker.
    let durable = |endpoint: &Endpoint| {
        !expected.contains(&BreachKind::Forgot) || *endpoint != board_one(sim)
    };
    verdict.add(stale_retained(ledger, &inspection, durable));
    verdict.breaches.retain(|breach| !expected.contains(&breach.kind));
    verdict.breaches
}

fn board_one(sim: &Sim) -> Endpoint {
    Endpoint::Board(sim.nodes[0].name.clone())
}

/// Two brokers with a bridge, clients of many kinds, and random faults. Every third seed has short
/// queues. With every second one, publishers wait for subscribers, and brokers report each message.
pub(crate) fn storm(seed: u64) -> Vec<Breach> {
    let mut random = Random(seed);
    let rules = [("out/#", Direction::Out), ("in/#", Direction::In), ("both/#", Direction::Both)];
    let max_inflight_messages = choose(&mut random, &[1, 3, 20, 0]);
    let mut limits = Limits { max_inflight_messages, ..Limits::default() };
    if seed.is_multiple_of(3) {
        limits.max_queued_messages = 4;
    }
    // Without `trace`, the ledger assumes that a full queue refused the newest message.
    limits.wait_for_subscribers = seed.is_multiple_of(2);
    let settings = Settings {
        limits,
        persistence: true,
        trace: seed.is_multiple_of(2),
        ..Settings::default()
    };
    let bridges = vec![bridge(&rules, random_level(&mut random))];
    let mut sim = Sim::new();
    sim.add_broker(1883, settings.clone());
    sim.add_broker(1884, Settings { bridges, ..settings });
    sim.watch();
    // With short queues, no retained message is deleted. A retained copy makes up for a message
    // that a full queue has refused, but nothing makes up for a refused deletion.
    let mut clients = StormClients::new(&mut sim, &mut random);
    clients.delete = !seed.is_multiple_of(3);
    sim.run_for(Duration::from_millis(200));
    let mut is_bridge_whole = true;
    for round in 0..ROUNDS {
        add_faults(&mut sim, &mut random, &mut is_bridge_whole);
        clients.publish(&mut sim, &mut random, round);
        if round == ROUNDS / 2 {
            clients.act_halfway(&mut sim);
        }
        sim.run_for(Duration::from_micros(below(&mut random, 60_000)));
    }
    sim.apply("bridge_to_broker1", CableCommand::Mend);
    sim.run_for(Duration::from_secs(15));
    sim.client(clients.brief).is_stopped = false;
    sim.dial_soon(clients.brief);
    let late = Client::new(ONE, "late", false).with_subscription("#", QoS::ExactlyOnce);
    sim.add_client(late);
    sim.run_for(Duration::from_mins(2));
    judged(&sim, &[])
}

/// May cut or mend the bridge's cable, and may set a fault for one of the next packets.
fn add_faults(sim: &mut Sim, random: &mut Random, is_bridge_whole: &mut bool) {
    if below(random, 6) == 0 {
        *is_bridge_whole = !*is_bridge_whole;
        if *is_bridge_whole {
            sim.apply("bridge_to_broker1", CableCommand::Mend);
        } else {
            sim.apply("bridge_to_broker1", CableCommand::cut());
        }
    }
    if below(random, 2) == 0 {
        let at = sim.crossed() + 1 + below(random, 40);
        let all = [
            PacketFault::CutBefore,
            PacketFault::CutAfter,
            PacketFault::PowerOff(ONE),
            PacketFault::PowerOff(TWO),
        ];
        sim.fault_at(at, choose(random, &all));
    }
}

/// The clients of [`storm`].
struct StormClients {
    publishers: Vec<ClientNumber>,
    /// Unsubscribes halfway.
    leaver: ClientNumber,
    /// Has a will, and sends DISCONNECT.
    polite: ClientNumber,
    /// Is away for a part of its session expiry interval.
    brief: ClientNumber,
    /// Has a persistent session first, and then a clean one.
    clean: ClientNumber,
    /// Whether publishers delete retained messages.
    delete: bool,
}

impl StormClients {
    fn new(sim: &mut Sim, random: &mut Random) -> Self {
        let q2 = QoS::ExactlyOnce;
        for node in [ONE, TWO] {
            let watch = Client::new(node, "watch", false).with_subscription("#", q2);
            sim.add_client(watch.with_level(random_level(random)));
        }
        let slow = Client::new(TWO, "slow", false).with_subscription("#", QoS::AtLeastOnce);
        sim.add_client(slow.with_level(ProtocolLevel::V5).with_receive_maximum(1));
        let low = Client::new(ONE, "low", false).with_subscription("out/#", QoS::AtMostOnce);
        sim.add_client(low.with_subscription("in/#", QoS::AtLeastOnce));
        let leaver = Client::new(ONE, "leaver", false).with_subscription("here/#", q2);
        let polite = Client::new(ONE, "polite", false).with_level(random_level(random));
        let brief = Client::new(ONE, "brief", false).with_subscription("in/#", q2);
        let mut brief = brief.with_level(ProtocolLevel::V5);
        brief.session.expiry_s = 40;
        let clean = Client::new(TWO, "clean", false).with_subscription("both/#", q2);
        Self {
            leaver: sim.add_client(leaver),
            polite: sim.add_client(polite.with_will(message("will", "gone", q2, false))),
            brief: sim.add_client(brief),
            clean: sim.add_client(clean.with_level(random_level(random))),
            delete: true,
            publishers: (0..4)
                .map(|at| {
                    let home = if at % 2 == 0 { ONE } else { TWO };
                    let client = Client::new(home, &format!("p{at}"), false);
                    sim.add_client(client.with_level(random_level(random)))
                })
                .collect(),
        }
    }

    /// Lets each publisher send one message for each rule of the bridge, and one (`here`) for none.
    fn publish(&self, sim: &mut Sim, random: &mut Random, round: u64) {
        for (at, publisher) in self.publishers.iter().enumerate() {
            for name in ["out", "in", "both", "here"] {
                let qos = match below(random, 8) {
                    0 => QoS::AtMostOnce,
                    1 => QoS::AtLeastOnce,
                    _ => QoS::ExactlyOnce,
                };
                let retain = below(random, 2) == 0;
                let name = format!("{name}/{at}/{}", qos.level());
                let deletes = self.delete && retain && round > ROUNDS / 2 && below(random, 3) == 0;
                let payload = if deletes { String::new() } else { round.to_string() };
                sim.client(*publisher).publish(message(&name, &payload, qos, retain));
            }
            sim.send_pending(*publisher);
        }
    }

    /// Lets the special clients do what their fields describe, halfway through the storm.
    fn act_halfway(&self, sim: &mut Sim) {
        sim.client(self.leaver).unsubscribe("here/#");
        sim.send_pending(self.leaver);
        sim.leave(self.polite);
        sim.client(self.brief).is_stopped = true;
        sim.break_client(self.brief);
        sim.client(self.clean).options.clean_session = true;
        sim.break_client(self.clean);
    }
}

/// A remote broker gets an empty disk while a bridge and a program are connected to it. The higher
/// `step` is, the later in the exchange of three messages that happens.
pub(crate) fn forgetful(step: u64) -> Vec<Breach> {
    let level = if step.is_multiple_of(2) { ProtocolLevel::V311 } else { ProtocolLevel::V5 };
    let settings = Settings { persistence: true, trace: true, ..Settings::default() };
    let rules = [("o/#", Direction::Out), ("i/#", Direction::In)];
    let bridges = vec![bridge(&rules, level)];
    let mut sim = Sim::new();
    sim.add_broker(1883, settings.clone());
    sim.add_broker(1884, Settings { bridges, ..settings });
    sim.watch();
    let client = Client::new(ONE, "tally", false);
    let endpoint = Endpoint::Program(NodeName::new("tally"));
    let client = client.of_program(endpoint, CableName::new("tally"));
    let program = sim.add_stopped_program(client);
    let tally = Setup::parse(&TALLY, "tally", "topic = 'x/#'").expect("valid keys");
    sim.restart_program(program, tally.start(0, None));
    let near = sim.add_client(Client::new(TWO, "near", false).with_level(level));
    sim.run_for(Duration::from_millis(500));
    for number in 0..3 {
        sim.client(near).publish(message("o/x", &number.to_string(), QoS::ExactlyOnce, false));
    }
    sim.send_pending(near);
    sim.run_for(Duration::from_micros(150) * u32::try_from(step).expect("few"));
    sim.power_off(ONE);
    sim.empty_disk(ONE);
    sim.power_on_after(ONE, Duration::from_millis(5));
    sim.run_for(Duration::from_mins(3));
    judged(&sim, &[BreachKind::Forgot])
}

/// A counter goes on while it is cut off.
pub(crate) fn counting_alone(seed: u64) -> Vec<Breach> {
    let mut world = World::new(builtin_system("counting"), seed).expect("it can be simulated");
    world.run_until(Duration::from_secs(5));
    world
        .execute(Command::Cable { cable: CableName::new("counter"), command: CableCommand::cut() });
    world.execute(Command::Publish { program: NodeName::new("counter"), count: 5 });
    world.run_until(Duration::from_secs(6));
    world.execute(Command::Judge);
    world.verdict().breaches.clone()
}

/// A message that the program `card1_monitor` has not written says that its sensors have failed.
pub(crate) fn foreign_word(seed: u64) -> Vec<Breach> {
    let mut world = World::new(builtin_system("dual-board"), seed).expect("it can be simulated");
    world.run_until(Duration::from_secs(5));
    let payload = r#"{"sensor_1": false, "sensor_2": false, "sensor_3": false}"#;
    let message = message("sensors/card1", payload, QoS::ExactlyOnce, true);
    let program = NodeName::new("card1_monitor");
    world.execute(Command::Message { program, message });
    world.run_until(Duration::from_secs(20));
    world.execute(Command::Judge);
    world.verdict().breaches.clone()
}
