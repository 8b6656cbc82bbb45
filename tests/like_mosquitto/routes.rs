//! Where `twinboard check --topic` says that messages go, and whether `check` warns of what comes twice.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::conf::mosquitto::Config;
use twinboard_configuration::lint::{self, Node, Route};
use twinboard_messaging::mqtt::{QoS, Topic};
use twinboard_messaging::random::Random;

use crate::play::{Seen, endless};
use crate::system::{ClientPlan, Step, System, TOPICS};

/// A random system without limits, in which a client at each broker publishes all topics and reads them.
pub fn quiet_system(seed: u64) -> System {
    let mut system = System::random(&mut Random(seed));
    for conf in &mut system.confs {
        let options = conf.iter().take_while(|line| !line.starts_with("connection ")).count();
        conf.drain(..options);
    }
    let brokers = 0..system.confs.len();
    let client = |broker| ClientPlan {
        broker,
        v5: false,
        clean: true,
        receive_maximum: None,
        filters: vec![("#", QoS::ExactlyOnce)],
        will: None,
    };
    system.clients = brokers.clone().map(client).collect();
    let publish = |client, topic| Step::Publish {
        client,
        topic,
        qos: QoS::ExactlyOnce,
        retain: false,
        empty: false,
    };
    system.steps = brokers.flat_map(|client| TOPICS.map(|topic| publish(client, topic))).collect();
    system
}

/// The same system for the linter, and the name of a broker that cannot start.
fn for_linter(system: &System) -> (lint::System, Option<String>) {
    let mut refusing = None;
    let mut node = |(number, lines): (usize, &Vec<String>)| {
        let mut text =
            format!("listener 1000{number} 127.0.0.1\nallow_anonymous true\n{}", lines.join("\n"));
        for other in 0..system.confs.len() {
            text = text.replace(&format!("@{other}"), &format!("1000{other}"));
        }
        let name = format!("b{number}");
        let (conf, mistakes) = Config::read(&name, &text, "host");
        // Bridges lead to brokers with higher numbers, which are started first.
        if !mistakes.is_empty() {
            refusing.get_or_insert(name.clone());
        }
        Node { name, conf, clients: Vec::new() }
    };
    let nodes = system.confs.iter().enumerate().rev().map(&mut node).collect::<Vec<_>>();
    let nodes = nodes.into_iter().rev().collect();
    (lint::System { nodes, mistakes: Vec::new() }, refusing)
}

/// What the clients get, as [`play`](crate::play::play) writes it down; none if a message loops.
pub fn predicted(system: &System) -> Option<Seen> {
    let (linted, refusing) = for_linter(system);
    if let Some(broker) = refusing {
        return Some(Seen::from([(broker, vec!["refuses to start".to_owned()])]));
    }
    let routes = |topic: &str| lint::routes_of(&linted, &Topic::parse(topic).expect("a topic"));
    let routes: BTreeMap<_, _> = TOPICS.iter().map(|topic| (*topic, routes(topic))).collect();
    if routes.values().flatten().any(|route: &Route| route.loops) {
        return None;
    }
    let mut seen = Seen::new();
    let mut see = |client: &str, topic: &Topic, number: usize, qos: QoS| {
        let client = client.replace('b', "c");
        let key = format!("{client} {topic}");
        seen.entry(key).or_default().push(format!("{number} {}", qos.level()));
    };
    for (number, step) in system.steps.iter().enumerate() {
        let Step::Publish { client, topic, qos, .. } = step else { continue };
        let route = &routes[topic][*client];
        see(&route.broker, &route.topic, number, *qos);
        route.arrivals.iter().for_each(|to| see(&to.broker, &to.topic, number, to.qos));
    }
    for all in seen.values_mut() {
        all.sort();
    }
    Some(seen)
}

/// How mosquitto differs from the prediction; none if it does not.
pub fn difference(system: &System, predicted: Option<&Seen>, found: &Seen) -> Option<String> {
    let Some(predicted) = predicted else {
        // The messages that go round keep the script from ending.
        return (*found != endless()).then(|| "    no message loops\n".to_owned());
    };
    let mut text = String::new();
    let mut has_double = false;
    let is_message = |key: &&String| !key.ends_with(" session") && !key.starts_with("retained at");
    let keys: BTreeSet<_> = predicted.keys().chain(found.keys().filter(is_message)).collect();
    for key in keys {
        let mut found = found.get(key).cloned().unwrap_or_default();
        found.sort();
        has_double |= found.windows(2).any(|pair| pair[0] == pair[1]);
        let predicted = predicted.get(key).cloned().unwrap_or_default();
        if found != predicted {
            text += &format!("    {key}: {predicted:?} (mosquitto: {found:?})\n");
        }
    }
    if has_double && lint::check(&for_linter(system).0).is_empty() {
        text += "    a message comes twice, and `check` finds nothing\n";
    }
    Some(text).filter(|text| !text.is_empty())
}
