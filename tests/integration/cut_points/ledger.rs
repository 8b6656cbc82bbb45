//! Many clients on both brokers, random faults, and a ledger. What was acknowledged arrives exactly
//! once, in order for each publisher and topic, and only where it should. Clients and the bridge
//! use MQTT 3.1.1 or 5 at random.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::sample;
use twinboard_execution::world::sim::client::Client;
use twinboard_execution::world::sim::{ClientNumber, NodeNumber, PacketFault, Sim};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Direction, QoS};
use twinboard_messaging::random;

use super::brokers::{ONE, TWO, TwoBrokers, bridge, expect_no_breach, message, numbers};

const RUNS: u64 = 150;
const ROUNDS: usize = 12;
const PUBLISHERS: usize = 4;

struct Random(random::Random);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0.next_u64() % end
    }

    fn level(&mut self) -> ProtocolLevel {
        if self.below(2) == 0 { ProtocolLevel::V311 } else { ProtocolLevel::V5 }
    }

    fn fault(&mut self) -> PacketFault {
        match self.below(4) {
            0 => PacketFault::CutBefore,
            1 => PacketFault::CutAfter,
            2 => PacketFault::PowerOff(ONE),
            _ => PacketFault::PowerOff(TWO),
        }
    }
}

fn broker_of(publisher: usize) -> NodeNumber {
    if publisher.is_multiple_of(2) { ONE } else { TWO }
}

/// Whether a message published on `topic` at `from` is delivered at `to`.
fn arrives(topic: &str, from: NodeNumber, to: NodeNumber) -> bool {
    from == to
        || match topic {
            "out" => from == TWO,
            "in" => from == ONE,
            "both" => true,
            _ => false,
        }
}

fn inject_faults(sim: &mut Sim, random: &mut Random, cable: &mut bool) {
    if random.below(6) == 0 {
        *cable = !*cable;
        if *cable {
            sim.apply("bridge_to_broker1", CableCommand::Mend);
        } else {
            sim.apply("bridge_to_broker1", CableCommand::cut());
        }
    }
    if random.below(2) == 0 {
        let at = sim.crossed() + 1 + random.below(40);
        sim.fault_at(at, random.fault());
    }
}

fn run(seed: u64) {
    let mut random = Random(random::Random(seed));
    let rules = [
        ("out/#", Direction::Out, "", ""),
        ("in/#", Direction::In, "", ""),
        ("both/#", Direction::Both, "", ""),
    ];
    let mut bridge = bridge(&rules);
    bridge.level = random.level();
    let mut brokers = TwoBrokers::new(vec![bridge]);
    brokers.limits.max_inflight_messages = [1, 3, 20, 0][usize::try_from(seed % 4).expect("small")];
    brokers.trace = seed.is_multiple_of(2);
    let mut sim = brokers.start();
    let watchers = [ONE, TWO].map(|node| {
        let watch = Client::new(node, "watch", false).with_subscription("#", QoS::ExactlyOnce);
        let most = [1, 2, 20][usize::try_from(random.below(3)).expect("small")];
        (node, sim.add_client(watch.with_level(random.level()).with_receive_maximum(most)))
    });
    sim.run_for(Duration::from_millis(200));
    let publishers: Vec<ClientNumber> = (0..PUBLISHERS)
        .map(|number| {
            let client = Client::new(broker_of(number), &format!("p{number}"), false);
            sim.add_client(client.with_level(random.level()))
        })
        .collect();
    let mut cable = true;
    for round in 0..ROUNDS {
        inject_faults(&mut sim, &mut random, &mut cable);
        for (at, publisher) in publishers.iter().enumerate() {
            for name in ["out", "in", "both", "here"] {
                let qos = if random.below(4) == 0 { QoS::AtLeastOnce } else { QoS::ExactlyOnce };
                let exact = if qos == QoS::ExactlyOnce { "exact" } else { "least" };
                let topic = format!("{name}/{exact}/{at}");
                let retain = random.below(2) == 0;
                sim.client(*publisher).publish(message(&topic, &round.to_string(), qos, retain));
            }
            sim.send_pending(*publisher);
        }
        sim.run_for(Duration::from_micros(random.below(60_000)));
    }
    sim.apply("bridge_to_broker1", CableCommand::Mend);
    sim.run_for(Duration::from_secs(5));
    for (at, publisher) in publishers.iter().enumerate() {
        assert!(
            sim.client(*publisher).is_done(),
            "seed {seed}: p{at} still waits for acknowledgements"
        );
        for name in ["out", "in", "both", "here"] {
            for (node, watcher) in watchers {
                let arrives = arrives(name, broker_of(at), node);
                for kind in ["exact", "least"] {
                    let topic = format!("{name}/{kind}/{at}");
                    check(&mut sim, seed, *publisher, (watcher, arrives), &topic);
                }
            }
        }
    }
    expect_no_breach(&sim, &format!("seed {seed}"));
}

fn check(
    sim: &mut Sim,
    seed: u64,
    publisher: ClientNumber,
    (subscriber, arrives): (ClientNumber, bool),
    topic: &str,
) {
    let mine =
        sim.client(publisher).acknowledged.iter().filter(|message| message.topic.as_str() == topic);
    let promised: Vec<_> = mine.map(|message| message.payload.clone()).collect();
    let expected = if arrives { numbers(&promised) } else { Vec::new() };
    let mut got = numbers(&sim.client(subscriber).payloads(topic));
    if topic.contains("least") {
        let mut first = BTreeSet::new();
        got.retain(|number| first.insert(*number));
    }
    assert_eq!(got, expected, "seed {seed}: {topic} at {subscriber:?}");
}

#[test]
fn acknowledged_messages_arrive_in_order_after_random_faults() {
    sample::of(0..RUNS).for_each(run);
}
