//! Random systems are played with a real mosquitto before and after `check --fix`, and nothing may be worse afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::random::Random;

use crate::client::Client;
use crate::play::{Seen, play_with};
use crate::process::Process;
use crate::system::{ClientPlan, Step, System, one_of, pick};

/// Each broker publishes on its own topics, as devices do.
const TOPICS: [[&str; 2]; 3] = [["a/0", "b/x/0"], ["a/1", "b/x/1"], ["a/2", "b/x/2"]];
/// All brokers change this retained message, and only rules with `both` match it.
const SHARED: &str = "shared/state";

/// Brokers that share one folder, and a script with one failure.
pub struct Case {
    pub system: System,
    /// The last broker, if its config file is not in the folder.
    outside: Option<usize>,
    /// How many steps come before the failure.
    calm_steps: usize,
}

/// What one run of a case shows.
pub struct Observed {
    /// The config files with which it ran.
    pub files: Vec<String>,
    /// For each broker, whether its second listener lets a client in that has no password.
    is_open: Vec<bool>,
    seen: Seen,
}

impl Case {
    pub fn random(random: &mut Random) -> Self {
        let count = 2 + pick(random, 2);
        let mut confs: Vec<_> = (0..count).map(|_| options(random)).collect();
        for (from, conf) in confs.iter_mut().enumerate().take(count - 1) {
            let to = from + 1 + pick(random, (count - from - 1) as u64);
            conf.extend(bridge(random, from, to));
        }
        // The script waits for the states of bridges, which are retained messages at the broker of the bridge.
        let refuses_retained = pick(random, 5) == 0;
        confs[count - 1].extend(refuses_retained.then(|| "retain_available false".to_owned()));
        let retains = |broker: usize| !refuses_retained || broker < count - 1;
        // The client with the number of a broker publishes there. The second one there has a persistent session.
        let clients = [true, false].into_iter().flat_map(|clean| {
            (0..count).map(move |broker| ClientPlan {
                broker,
                v5: false,
                clean,
                receive_maximum: None,
                filters: vec![("#", QoS::ExactlyOnce)],
                will: None,
            })
        });
        let mut round = |writer: usize| -> Vec<_> {
            let own = (0..count).flat_map(|client| {
                let [plain, state] = TOPICS[client];
                [(client, plain, false), (client, state, retains(client))]
            });
            let all =
                own.chain([(writer, SHARED, retains(writer))]).map(|(client, topic, retain)| {
                    let qos = one_of(
                        random,
                        &[QoS::AtMostOnce, QoS::AtLeastOnce, QoS::AtLeastOnce, QoS::ExactlyOnce],
                    );
                    Step::Publish { client, topic, qos, retain, empty: false }
                });
            all.collect()
        };
        let (calm, during) = (round(0), [round(count - 1), round(0)]);
        let broker = pick(random, count as u64);
        let failure = Step::Stop { broker, kill: pick(random, 2) == 0 };
        let steps =
            [&calm[..], &[failure], &during[usize::from(broker > 0)], &[Step::Start(broker)]]
                .concat();
        let outside = (pick(random, 3) == 0).then_some(count - 1);
        Self {
            system: System { confs, clients: clients.collect(), steps },
            outside,
            calm_steps: calm.len(),
        }
    }

    /// Plays the script with the files as they are, or after `check --fix`.
    pub fn play(&self, mosquitto: &str, is_fixed: bool) -> Observed {
        let (mut files, mut is_open) = (Vec::new(), Vec::new());
        let seen = play_with(&self.system, |folder, ports, texts| {
            let names: Vec<_> = (0..ports.len())
                .map(|number| {
                    format!(
                        "b{number}.{}",
                        if self.outside == Some(number) { "elsewhere" } else { "conf" }
                    )
                })
                .collect();
            let closed: Vec<_> = ports.iter().map(|_| crate::play::next_port()).collect();
            let brokers = (0..ports.len()).map(|at| {
                let port = ports[at];
                let text = whole_conf(at, folder, port, closed[at], &texts[at]);
                Process::with_file(mosquitto, folder, &names[at], port, &text)
            });
            std::fs::write(folder.join("users"), USER).expect("a file");
            let mut brokers: Vec<_> = brokers.collect();
            if is_fixed {
                fix(folder);
            }
            for (at, broker) in brokers.iter_mut().enumerate() {
                let text = std::fs::read_to_string(folder.join(&names[at])).expect("a file");
                files.push(
                    text.lines()
                        .filter(|line| !differs_by_run(line))
                        .collect::<Vec<_>>()
                        .join("\n"),
                );
                let address = ([127, 0, 0, 1], closed[at]).into();
                is_open.push(
                    broker.try_start().is_ok()
                        && Client::new("stranger", true).connect(address).is_ok(),
                );
                broker.end(false);
            }
            brokers
        });
        Observed { files, is_open, seen }
    }

    /// The rules of a safe fix that the second run breaks.
    pub fn what_is_worse(&self, before: &Observed, after: &Observed) -> Vec<String> {
        let mut worse = Vec::new();
        for run in [before, after] {
            worse.extend(
                run.seen
                    .iter()
                    .filter(|(key, _)| *key == "run" || key.starts_with('b') && key.len() == 2)
                    .map(|(key, what)| format!("{key}: {what:?}")),
            );
        }
        if after.is_open.contains(&true) {
            worse.push("a client without a password gets in".to_owned());
        }
        for (old, new) in before.files.iter().zip(&after.files) {
            let is_kept =
                |line: &str| new.lines().any(|own| own == line || own == with_qos_1(line));
            worse.extend(
                old.lines().filter(|line| !is_kept(line)).map(|line| format!("`{line}` is gone")),
            );
        }
        let (old, new) = (self.arrivals(&before.seen), self.arrivals(&after.seen));
        worse.extend(
            old.keys()
                .filter(|key| !new.contains_key(key))
                .map(|key| format!("{key:?} does not arrive")),
        );
        let is_outside =
            |(broker, _, step): &Arrival| Some(*broker) == self.outside && *step < self.calm_steps;
        for (key, qos) in new.iter().filter(|(key, _)| is_outside(key)) {
            // What was retained can come back after a restart, so only the other messages must be the same.
            if !key.1.contains("x/")
                && !key.1.contains(SHARED)
                && old.get(key).is_none_or(|old| *qos > 1.max(*old))
            {
                worse.push(format!("the broker outside gets {key:?} with QoS {qos}"));
            }
        }
        let now = retained(&after.seen);
        let older =
            retained(&before.seen).into_iter().filter(|(key, step)| now.get(key) < Some(step));
        worse.extend(
            older.map(|(key, step)| format!("{key:?} does not retain the message of step {step}")),
        );
        worse
    }

    /// Whether more messages arrive in the second run.
    pub fn is_better(&self, before: &Observed, after: &Observed) -> bool {
        self.arrivals(&after.seen).len() > self.arrivals(&before.seen).len()
    }

    /// What the clients of each broker have received, with the highest QoS.
    fn arrivals(&self, seen: &Seen) -> BTreeMap<Arrival, usize> {
        let mut all = BTreeMap::new();
        for (number, client) in self.system.clients.iter().enumerate() {
            for (key, messages) in seen {
                let Some(topic) =
                    key.strip_prefix(&format!("c{number} ")).filter(|own| own.contains('/'))
                else {
                    continue;
                };
                for message in messages {
                    let mut numbers =
                        message.split(' ').map(|word| word.parse::<usize>().expect("a number"));
                    let (step, qos) =
                        numbers.next().zip(numbers.next()).expect("a payload and a QoS");
                    let best: &mut usize =
                        all.entry((client.broker, topic.to_owned(), step)).or_default();
                    *best = qos.max(*best);
                }
            }
        }
        all
    }
}

/// A broker, a topic, and the step that has published the message.
type Arrival = (usize, String, usize);

/// The user `u` with the password `p`.
const USER: &str = "u:$7$101$651vDr/beFTWbwZD$fcOiyt/v/VKTXnpcqEapFcNbpuib+DJOBeM+fo62UMKmymkdLtoNFJpQ93ui73rSpCQEjThsAViiOa2V0p/p8A==\n";

/// The config file of a broker. Its listener at `closed` needs a password.
fn whole_conf(broker: usize, folder: &Path, port: u16, closed: u16, lines: &str) -> String {
    let location = folder.display();
    let mut text = "per_listener_settings true\nuser root\nset_tcp_nodelay true\n".to_owned();
    text += &format!("persistence_location {location}/\n");
    // Brokers that have persistence already need their own files. The others get them from `--fix`.
    if lines.contains("persistence true") {
        text += &format!("persistence_file {broker}\n");
    }
    text += &format!("listener {closed} 127.0.0.1\npassword_file {location}/users\n");
    text + &format!("listener {port} 127.0.0.1\nallow_anonymous true\n{lines}\n")
}

/// At the end, the step of each retained message, by its broker and topic.
fn retained(seen: &Seen) -> BTreeMap<(&str, &str), usize> {
    let of_brokers =
        seen.iter().filter_map(|(key, all)| Some((key.strip_prefix("retained at ")?, all)));
    let all = of_brokers.flat_map(|(broker, all)| {
        all.iter().filter_map(move |message| {
            let mut words = message.split(' ');
            Some(((broker, words.next()?), words.next()?.parse().ok()?))
        })
    });
    all.collect()
}

/// Whether a line has a port or a folder of one run.
fn differs_by_run(line: &str) -> bool {
    ["listener ", "address ", "persistence_location ", "password_file "]
        .iter()
        .any(|option| line.starts_with(option))
}

/// A rule that had no QoS, with QoS 1.
fn with_qos_1(line: &str) -> String {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["topic", pattern, direction] => format!("topic {pattern} {direction} 1"),

        _ => line.to_owned(),
    }
}

pub fn fix(folder: &Path) {
    let output = Command::new(crate::twinboard())
        .args(["check", "--fix"])
        .arg(folder)
        .output()
        .expect("it runs");
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn options(random: &mut Random) -> Vec<String> {
    let possible = [
        "persistence true",
        "queue_qos0_messages true",
        "allow_duplicate_messages false",
        "upgrade_outgoing_qos true",
        "max_queued_messages 5",
    ];
    possible.iter().filter(|_| pick(random, 8) == 0).map(|line| (*line).to_owned()).collect()
}

fn bridge(random: &mut Random, from: usize, to: usize) -> Vec<String> {
    let start = [
        format!("connection b{from}{to}"),
        format!("address 127.0.0.1:@{to}"),
        "restart_timeout 1".to_owned(),
    ];
    let mut lines = start.to_vec();
    let mut patterns = BTreeSet::new();
    for _ in 0..=pick(random, 3) {
        let pattern = one_of(random, &["a/#", "a/+", "b/#", "+/x/#", "b/x/0", "shared/#"]);
        let direction = if pattern == "shared/#" {
            "both"
        } else {
            one_of(random, &["out", "out", "out", "in", "in", "both"])
        };
        // The last one lacks its QoS before the prefix.
        let rest = one_of(
            random,
            &["", "", " 0", " 0", " 1", " 2", " 0 \"\" far/", " 1 \"\" near/", " site/"],
        );
        lines
            .extend(patterns.insert(pattern).then(|| format!("topic {pattern} {direction}{rest}")));
    }
    let possible = ["cleansession true", "try_private false", "bridge_protocol_version mqttv50"];
    lines.extend(possible.iter().filter(|_| pick(random, 8) == 0).map(|line| (*line).to_owned()));
    lines
}
