//! Random systems of bridged brokers are checked by the linter and then simulated. Where the linter
//! finds a loop, a message must loop; where it finds none, no message may loop.

use std::fmt::Write;
use std::time::Duration;

use crate::sample;
use proptest::prelude::*;
use twinboard_configuration::conf::mosquitto::Config;
use twinboard_configuration::lint::{Node, Severity, System, check};
use twinboard_execution::world::sim::client::Client;
use twinboard_execution::world::sim::{ClientNumber, Sim};
use twinboard_messaging::mqtt::{Message, QoS, Topic};

/// A message that causes more packets than this loops. A message without a loop passes a few rules
/// only. The limit is below 200, because a topic that grows on each way ends at 200 levels.
const LOOP_PACKETS: u64 = 150;

/// A bridge as random numbers: local broker, remote broker, rules (pattern, direction, local and
/// remote prefix as indices), `try_private`.
type Bridge = (usize, usize, Vec<(usize, usize, usize, usize)>, bool);

const PATTERNS: [&str; 7] = ["#", "+", "a/#", "b/+", "+/b", "a/b", "a"];
const PREFIXES: [&str; 3] = ["", "a/", "b/"];
const DIRECTIONS: [&str; 3] = ["out", "in", "both"];

fn bridges(brokers: usize) -> impl Strategy<Value = Vec<Bridge>> {
    let rule = (0..PATTERNS.len(), 0..3usize, 0..3usize, 0..3usize);
    let rules = prop::collection::vec(rule, 1..3);
    prop::collection::vec((0..brokers, 0..brokers, rules, any::<bool>()), 1..4)
}

fn confs(brokers: usize, bridges: &[Bridge]) -> Vec<Config> {
    let mut texts: Vec<_> = (1..=brokers)
        .map(|port| format!("listener {port} localhost\nallow_anonymous true\nsys_interval 0\n"))
        .collect();
    for (at, (from, to, rules, private)) in bridges.iter().enumerate() {
        let text = &mut texts[*from];
        writeln!(text, "connection bridge{at}\naddress localhost:{}", to + 1)
            .expect("writing to a string succeeds");
        writeln!(text, "notifications false\ntry_private {private}")
            .expect("writing to a string succeeds");
        for (pattern, direction, local, remote) in rules {
            let (pattern, direction) = (PATTERNS[*pattern], DIRECTIONS[*direction]);
            let prefix = |at: usize| if at == 0 { "\"\"" } else { PREFIXES[at] };
            let (local, remote) = (prefix(*local), prefix(*remote));
            writeln!(text, "topic {pattern} {direction} 0 {local} {remote}")
                .expect("writing to a string succeeds");
        }
    }
    let parse = |(at, text): (usize, &String)| {
        Config::parse(&format!("{at}"), text, "host").unwrap_or_else(|error| panic!("{error}"))
    };
    texts.iter().enumerate().map(parse).collect()
}

/// The simulated brokers with all bridges connected, and a publisher at each broker.
fn simulation(confs: &[Config]) -> (Sim, Vec<ClientNumber>) {
    let mut sim = Sim::new();
    let mut publishers = Vec::new();
    for (port, conf) in (1..).zip(confs) {
        let node = sim.add_broker(port, conf.settings.clone());
        publishers.push(sim.add_client(Client::new(node, "publisher", true)));
    }
    sim.run_for(Duration::from_mins(2));
    (sim, publishers)
}

/// Publishes a message; returns whether it loops.
fn message_loops(sim: &mut Sim, publisher: ClientNumber, topic: &Topic) -> bool {
    let before = sim.crossed();
    sim.client(publisher).publish(Message::new(topic.clone(), "1", QoS::AtMostOnce, false));
    sim.send_pending(publisher);
    let mut idle_steps = 0;
    // In small steps, because two loops double the number of messages each time.
    while idle_steps < 20 {
        let crossed = sim.crossed();
        sim.run_for(Duration::from_micros(250));
        if sim.crossed() - before > LOOP_PACKETS {
            return true;
        }
        idle_steps = if sim.crossed() == crossed { idle_steps + 1 } else { 0 };
    }
    false
}

/// The loops that the linter finds: the broker where each begins, and a topic that loops.
fn linted_loops(confs: &[Config]) -> Vec<(usize, Topic)> {
    let nodes = confs.iter().map(|conf| {
        let (name, clients) = (conf.file.clone(), Vec::new());
        Node { name, conf: conf.clone(), clients }
    });
    let findings = check(&System { nodes: nodes.collect(), mistakes: Vec::new() });
    // A note only says that the search was not complete.
    let loops =
        findings.iter().filter(|finding| finding.id == "loop" && finding.severity > Severity::Note);
    let parse = |text: &str| {
        let topic = text.split('`').nth(1)?;
        let (before, _) = text.split_once(" -> ")?;
        let node = before.rsplit(' ').next()?.parse().ok()?;
        Some((node, Topic::parse(topic).ok()?))
    };
    loops.map(|finding| parse(&finding.message).unwrap_or_else(|| panic!("{finding}"))).collect()
}

/// Topic names with one to four levels.
fn topics() -> Vec<Topic> {
    let levels = ["a", "b", "x"];
    let mut names: Vec<String> = levels.iter().map(ToString::to_string).collect();
    let mut last = names.clone();
    for _ in 0..2 {
        last = last.iter().flat_map(|name| levels.map(|level| format!("{name}/{level}"))).collect();
        names.extend(last.iter().cloned());
    }
    names.push("x/x/x/x".to_owned());
    names.iter().map(|name| Topic::parse(name).expect("a topic")).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: sample::count(256), failure_persistence: None,
        ..ProptestConfig::default() })]

    #[test]
    fn the_linter_finds_a_loop_exactly_when_a_message_loops(
        (brokers, bridges) in (1..4usize).prop_flat_map(|brokers| (Just(brokers), bridges(brokers)))
    ) {
        let confs = confs(brokers, &bridges);
        let found = linted_loops(&confs);
        for (node, topic) in &found {
            let (mut sim, publishers) = simulation(&confs);
            let loops = message_loops(&mut sim, publishers[*node], topic);
            prop_assert!(loops, "`{}` does not loop", topic);
        }
        if found.is_empty() {
            let (mut sim, publishers) = simulation(&confs);
            for publisher in publishers {
                for topic in topics() {
                    prop_assert!(!message_loops(&mut sim, publisher, &topic), "`{}` loops", topic);
                }
            }
        }
    }
}
