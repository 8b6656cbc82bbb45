//! A random system of brokers and clients, and the script that they play. It is a value, so that it can be reduced.

use std::fmt;

use twinboard_messaging::mqtt::QoS;

use twinboard_messaging::random::Random;

const PATTERNS: [&str; 8] = ["#", "+", "a/#", "a/+", "+/b", "a/b", "a", "b"];
const PREFIXES: [&str; 5] = ["\"\"", "\"\"", "a/", "x/", "b"];
const DIRECTIONS: [&str; 4] = ["out", "in", "both", "out"];
pub const TOPICS: [&str; 7] = ["a/b", "a", "b", "a/c", "x/a/b", "c/b", "a/b/c"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct System {
    /// The lines of each conf file. `@1` stands for the port of the second broker.
    pub confs: Vec<Vec<String>>,
    pub clients: Vec<ClientPlan>,
    pub steps: Vec<Step>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientPlan {
    pub broker: usize,
    pub v5: bool,
    pub clean: bool,
    pub receive_maximum: Option<u16>,
    pub filters: Vec<(&'static str, QoS)>,
    /// The topic, QoS and retain flag of its last will.
    pub will: Option<(&'static str, QoS, bool)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Its number becomes the payload. An empty payload deletes a retained message.
    Publish {
        client: usize,
        topic: &'static str,
        qos: QoS,
        retain: bool,
        empty: bool,
    },
    /// The connection ends without DISCONNECT.
    Cut(usize),
    Leave(usize),
    Return(usize),
    /// The client connects again while its old connection is open.
    TakeOver(usize),
    Stop {
        broker: usize,
        kill: bool,
    },
    Start(usize),
}

impl System {
    pub fn random(random: &mut Random) -> Self {
        let count = 1 + pick(random, 3);
        let mut confs: Vec<_> = (0..count).map(|_| options(random)).collect();
        for (from, conf) in confs.iter_mut().enumerate() {
            for to in (0..count).filter(|to| *to != from) {
                // One bridge between two brokers: two would loop.
                if from < to && pick(random, 3) > 0
                    || from > to && count == 2 && pick(random, 9) == 0
                {
                    conf.extend(bridge(random, from, to));
                }
            }
        }
        for conf in &mut confs {
            // The states of bridges are retained messages, and the script waits for them.
            if conf.iter().all(|line| !line.starts_with("connection ")) && pick(random, 8) == 0 {
                conf.push("retain_available false".to_owned());
            }
        }
        let clients: Vec<_> = (0..2 + pick(random, 3)).map(|_| client(random, count)).collect();
        let mut steps = steps(random, count, clients.len());
        // A client that sends a retained message is closed if there are none, and sends it again on each connection.
        for step in &mut steps {
            if let Step::Publish { client, retain, .. } = step
                && confs[clients[*client].broker].contains(&"retain_available false".to_owned())
            {
                *retain = false;
            }
        }
        Self { confs, clients, steps }
    }

    /// What can be left out.
    pub fn parts(&self) -> Vec<Part> {
        let steps = (0..self.steps.len()).map(Part::Step);
        let lines = self.confs.iter().enumerate().flat_map(|(broker, lines)| {
            let bridge = |line: &String| {
                line.strip_prefix("connection ").map(|name| Part::Bridge(name.to_owned()))
            };
            let bridges = lines.iter().filter_map(bridge);
            (0..lines.len()).map(move |at| Part::Line(broker, at)).chain(bridges)
        });
        let of_client = |(number, client): (usize, &ClientPlan)| {
            let filters = (0..client.filters.len()).map(move |at| Part::Filter(number, at));
            filters.chain(client.will.map(|_| Part::Will(number))).collect::<Vec<_>>()
        };
        let of_clients = self.clients.iter().enumerate().flat_map(of_client);
        steps.chain(lines).chain(of_clients).collect()
    }

    /// The same system without some parts.
    pub fn without(&self, parts: &[Part]) -> Self {
        let mut less = self.clone();
        let kept = |part| !parts.contains(&part);
        less.steps = keep(&self.steps, |at| kept(Part::Step(at)));
        for (broker, lines) in self.confs.iter().enumerate() {
            let mut bridge = None;
            less.confs[broker] = keep(lines, |at| {
                bridge = lines[at].strip_prefix("connection ").map(str::to_owned).or(bridge.take());
                kept(Part::Line(broker, at))
                    && bridge.clone().is_none_or(|name| kept(Part::Bridge(name)))
            });
        }
        for (number, client) in self.clients.iter().enumerate() {
            less.clients[number].filters =
                keep(&client.filters, |at| kept(Part::Filter(number, at)));
            less.clients[number].will = client.will.filter(|_| kept(Part::Will(number)));
        }
        less
    }
}

/// A part of a system that can be left out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    Step(usize),
    /// A line of a broker's conf file.
    Line(usize, usize),
    Bridge(String),
    /// A subscription of a client.
    Filter(usize, usize),
    Will(usize),
}

fn keep<T: Clone>(all: &[T], mut is_kept: impl FnMut(usize) -> bool) -> Vec<T> {
    (0..all.len()).filter(|at| is_kept(*at)).map(|at| all[at].clone()).collect()
}

fn below(random: &mut Random, limit: u64) -> u64 {
    random.next_u64() % limit
}

pub fn pick(random: &mut Random, limit: u64) -> usize {
    usize::try_from(below(random, limit)).expect("a small number")
}

pub fn one_of<T: Copy>(random: &mut Random, all: &[T]) -> T {
    all[pick(random, all.len() as u64)]
}

fn qos(random: &mut Random) -> QoS {
    one_of(random, &[QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce])
}

fn options(random: &mut Random) -> Vec<String> {
    let possible = [
        "persistence true",
        "persistence true\nautosave_on_changes true\nautosave_interval 1",
        "queue_qos0_messages true",
        "allow_duplicate_messages false",
        "upgrade_outgoing_qos true",
        "max_queued_messages 2",
        "max_inflight_messages 1",
        "message_size_limit 1",
    ];
    let chosen = possible.iter().filter(|_| below(random, 6) == 0);
    chosen.flat_map(|lines| lines.lines()).map(str::to_owned).collect()
}

fn bridge(random: &mut Random, from: usize, to: usize) -> Vec<String> {
    let mut lines = vec![
        format!("connection b{from}{to}"),
        format!("address 127.0.0.1:@{to}"),
        "restart_timeout 1".to_owned(),
    ];
    for _ in 0..=pick(random, 3) {
        let (pattern, direction) = (one_of(random, &PATTERNS), one_of(random, &DIRECTIONS));
        let (local, remote) = (one_of(random, &PREFIXES), one_of(random, &PREFIXES));
        lines.push(format!("topic {pattern} {direction} {} {local} {remote}", pick(random, 3)));
    }
    let possible = [
        "cleansession true",
        "local_cleansession true",
        "try_private false",
        "bridge_protocol_version mqttv50",
        "bridge_attempt_unsubscribe false",
        "bridge_outgoing_retain false",
    ];
    lines.extend(possible.iter().filter(|_| below(random, 8) == 0).map(|line| (*line).to_owned()));
    lines
}

fn client(random: &mut Random, brokers: usize) -> ClientPlan {
    let filters = (0..=pick(random, 2))
        .map(|_| (one_of(random, &["#", "a/#", "+/b", "a/b", "+", "$share/g/a/#"]), qos(random)));
    ClientPlan {
        filters: filters.collect(),
        broker: pick(random, brokers as u64),
        v5: below(random, 2) == 0,
        clean: below(random, 2) == 0,
        receive_maximum: one_of(random, &[None, Some(1), Some(50)]),
        will: (below(random, 3) == 0)
            .then(|| (one_of(random, &TOPICS), qos(random), below(random, 2) == 0)),
    }
}

fn steps(random: &mut Random, brokers: usize, clients: usize) -> Vec<Step> {
    let mut steps = Vec::new();
    for _ in 0..5 + pick(random, 6) {
        let client = pick(random, clients as u64);
        let broker = pick(random, brokers as u64);
        let away = 1 + pick(random, 3);
        let publish = |random: &mut Random| Step::Publish {
            client: pick(random, clients as u64),
            topic: one_of(random, &TOPICS),
            qos: qos(random),
            retain: below(random, 2) == 0,
            empty: below(random, 8) == 0,
        };
        match below(random, 10) {
            0 | 1 => {
                steps.push(if below(random, 2) == 0 {
                    Step::Cut(client)
                } else {
                    Step::Leave(client)
                });
                steps.extend((0..away).map(|_| publish(random)));
                steps.push(Step::Return(client));
            }
            2 => {
                steps.push(Step::Stop { broker, kill: below(random, 2) == 0 });
                steps.extend((0..away).map(|_| publish(random)));
                steps.push(Step::Start(broker));
            }
            3 => steps.push(Step::TakeOver(client)),
            _ => steps.push(publish(random)),
        }
    }
    steps
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (broker, lines) in self.confs.iter().enumerate() {
            writeln!(f, "broker {broker}: {}", lines.join("; "))?;
        }
        for (number, client) in self.clients.iter().enumerate() {
            writeln!(f, "client {number}: {client:?}")?;
        }
        for step in &self.steps {
            writeln!(f, "  {step:?}")?;
        }
        Ok(())
    }
}
