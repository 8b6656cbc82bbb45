//! Two brokers for the tests of this folder. The second broker has a bridge to the first.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_execution::report::VerdictReport;
use twinboard_execution::verdict::account::Account;
use twinboard_execution::verdict::judge;
use twinboard_execution::world::sim::{NodeNumber, Sim};
use twinboard_messaging::broker::{Address, BridgeSettings, Limits, Settings};
use twinboard_messaging::mqtt::{BridgeRule, Direction, Message, QoS, Topic};

pub const ONE: NodeNumber = NodeNumber(0);
pub const TWO: NodeNumber = NodeNumber(1);

/// The settings of both brokers.
pub struct TwoBrokers {
    pub limits: Limits,
    pub bridges: Vec<BridgeSettings>,
    /// Whether the brokers trace. Without a trace, the ledger infers what they did.
    pub trace: bool,
}

impl TwoBrokers {
    pub fn new(bridges: Vec<BridgeSettings>) -> Self {
        Self { limits: Limits::default(), bridges, trace: true }
    }

    pub fn start(self) -> Sim {
        let mut sim = Sim::new();
        let (limits, trace) = (self.limits, self.trace);
        let settings = Settings { limits, persistence: true, trace, ..Settings::default() };
        let one = sim.add_broker(1883, settings.clone());
        let two = sim.add_broker(1884, Settings { bridges: self.bridges, ..settings });
        assert_eq!((one, two), (ONE, TWO));
        sim.watch();
        sim
    }
}

pub fn message(topic: &str, payload: &str, qos: QoS, retain: bool) -> Message {
    Message::new(Topic::parse(topic).expect("a topic"), payload.to_owned(), qos, retain)
}

/// A bridge to broker one, with rules of `(pattern, direction, local prefix, remote prefix)`.
pub fn bridge(rules: &[(&str, Direction, &str, &str)]) -> BridgeSettings {
    let mut bridge = BridgeSettings::new("bridge_to_broker1", "host");
    bridge.addresses = vec![Address { host: "localhost".to_owned(), port: 1883 }];
    bridge.restart.base = Duration::from_millis(30);
    bridge.session_expiry_s = u32::MAX;
    bridge.restart.cap = Duration::from_millis(60);
    let make = |(pattern, direction, local, remote): &(&str, Direction, &str, &str)| {
        BridgeRule::new(pattern, *direction, QoS::ExactlyOnce, local, remote).expect("a rule")
    };
    bridge.rules = rules.iter().map(make).collect();
    bridge
}

/// The verdict from the packets alone has no breach, and no message waits.
pub fn expect_no_breach(sim: &Sim, context: &str) {
    expect_only(sim, context, &[]);
}

/// The verdict from the packets alone has only breaches of these kinds, and no message waits.
pub fn expect_only(sim: &Sim, context: &str, allowed: &[BreachKind]) {
    let verdict = judge(sim.ledger().expect("the simulation is watched"), true);
    let other = verdict.breaches.iter().any(|breach| !allowed.contains(&breach.kind));
    let text = || VerdictReport::from(&verdict).text_within(&Account::default(), None);
    assert!(!other && verdict.counts.waiting == 0, "{context}:\n{}", text());
}

/// Parses the payloads as numbers.
pub fn numbers(payloads: &[bytes::Bytes]) -> Vec<usize> {
    let number =
        |payload: &bytes::Bytes| String::from_utf8_lossy(payload).parse().expect("a number");
    payloads.iter().map(number).collect()
}

/// The retained messages on a broker's disk, by topic without `prefix`.
pub fn retained(sim: &Sim, node: NodeNumber, prefix: &str) -> BTreeMap<String, String> {
    let stored = sim.disk(node).stored_state();
    let mine = stored.retained.iter().filter_map(|(topic, kept)| {
        let name = topic.as_str().strip_prefix(prefix)?.to_owned();
        Some((name, String::from_utf8_lossy(&stored.messages[&kept.id].payload).into_owned()))
    });
    mine.collect()
}
