//! Plans the [heartbeats](twinboard_messaging::program::sensors::heartbeat) of the real machines: who sends one,
//! which states depend on it, and which bridge rules and rights it needs.
//!
//! A heartbeat takes the way of the states that it confirms. A state whose way is not known gets
//! none, and is shown as not confirmed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use toml::{Table, Value};
use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::broker::{BridgeSettings, Settings};
use twinboard_messaging::mqtt::heartbeat_topic::TOPICS;
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS, Topic};
use twinboard_messaging::program::SensorName;
use twinboard_messaging::program::sensors::Sensor;
use twinboard_messaging::program::sensors::heartbeat::{CONFIRMED_BY, HEARTBEAT, HEARTBEAT_STATES};

use super::{Machine, programs};
use crate::conf::mosquitto::rule_line;
use crate::conf::scenario::Program;

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The topics of the heartbeats, by the programs that send them.
    senders: BTreeMap<String, Topic>,
    /// For each program, its own sensors that others show.
    reported: BTreeMap<String, BTreeSet<SensorName>>,
    /// For each program, the heartbeats that it receives, with the sensors that they confirm, and
    /// the name that each has at the sender.
    receivers: BTreeMap<String, BTreeMap<Topic, BTreeMap<SensorName, SensorName>>>,
    /// The new `topic` lines of each bridge that carries a heartbeat, by its board and its name.
    rules: BTreeMap<(String, String), BTreeSet<String>>,
    /// By board and user, the lines that an ACL needs.
    rights: BTreeMap<String, BTreeMap<Option<String>, BTreeSet<String>>>,
}

/// A program, and the board of its broker.
#[derive(Clone, Copy)]
struct Client<'a> {
    program: &'a Program,
    broker: &'a str,
}

/// One direction of a bridge between the brokers of two boards.
#[derive(Clone, Copy)]
struct Hop<'a> {
    bridge: &'a BridgeSettings,
    direction: Direction,
    from: &'a str,
    to: &'a str,
}

/// A publisher, and the bridges over which its messages come.
#[derive(Clone)]
struct Way<'a> {
    publisher: Client<'a>,
    /// The topic as it is published.
    published: &'a Topic,
    hops: Vec<Hop<'a>>,
    /// The publisher's sensor that [`sources`] follows; none for a will.
    sensor: Option<&'a Sensor>,
}

impl Way<'_> {
    /// The place of the publisher's sensor whose value these messages have under this key.
    fn place_of(&self, key: &str) -> Option<usize> {
        let topics = self.publisher.program.setup.sensor_topics.iter();
        let mut topics = topics.filter(|topic| topic.publish && topic.topic == *self.published);
        topics.find_map(|topic| {
            topic.keys.iter().find(|(known, _)| topic.is_plain || known == key)?.1
        })
    }

    fn is_of_will(&self) -> bool {
        let will = &self.publisher.program.setup.facts.session.will;
        will.as_ref().is_some_and(|will| will.topic == *self.published)
    }
}

/// The shortest way from each publisher, by the broker and the topic at which it ends.
type Ways<'a> = BTreeMap<(&'a str, Topic), Vec<Way<'a>>>;

impl Plan {
    /// `machines` are those whose config files Twinboard makes.
    pub(super) fn new(machines: &[&Machine<'_>]) -> Self {
        if machines.iter().any(|machine| may_queue_heartbeats(&machine.config.settings)) {
            return Self::default();
        }
        let mut clients = Vec::new();
        for machine in machines {
            for program in &machine.board.programs {
                if let Some(&[broker]) = programs::targets(machines, machine, program).as_deref() {
                    clients.push(Client { program, broker: &broker.board.name });
                }
            }
        }
        let ways = ways(&clients, &hops(machines));
        let mut plan = Self::default();
        for viewer in clients.iter().filter(|client| accepts_key(client.program, CONFIRMED_BY)) {
            for (place, sensor) in viewer.program.setup.sensors.iter().enumerate() {
                for way in sources(&ways, *viewer, place).unwrap_or_default() {
                    let Some(topic) = plan.send(&way) else { continue };
                    plan.allow(
                        viewer.broker,
                        viewer.program.link.username.as_ref(),
                        "read",
                        &topic,
                    );
                    let topics = plan.receivers.entry(viewer.program.name.clone()).or_default();
                    let name_at_source = way.sensor.unwrap_or(sensor).name.clone();
                    topics.entry(topic).or_default().insert(sensor.name.clone(), name_at_source);
                }
            }
        }
        plan
    }

    /// Lets a publisher's heartbeat take this way. Returns its topic at the end.
    fn send(&mut self, Way { publisher, hops, sensor, .. }: &Way<'_>) -> Option<Topic> {
        let Program { name, link, .. } = publisher.program;
        let mut topic = Topic::parse(&format!("{TOPICS}{name}")).ok()?;
        self.senders.insert(name.clone(), topic.clone());
        if let Some(own) = sensor.filter(|sensor| sensor.is_own()) {
            self.reported.entry(name.clone()).or_default().insert(own.name.clone());
        }
        self.allow(publisher.broker, link.username.as_ref(), "write", &topic);
        for &Hop { bridge, direction, from, to } in hops {
            let owner = if direction == Direction::Out { from } else { to };
            let rules = self.rules.entry((owner.to_owned(), bridge.name.clone())).or_default();
            let forwarded = bridge.rules.forward(direction, &topic).map(|(_, renamed)| renamed);
            if forwarded.is_none() {
                let rule = BridgeRule::new(topic.as_str(), direction, QoS::AtMostOnce, "", "");
                rules.insert(rule_line(&rule.ok()?));
            }
            let next = forwarded.unwrap_or_else(|| topic.clone());
            // An ACL does not apply to the bridges of its own broker.
            if direction == Direction::Out {
                self.allow(to, bridge.remote_username.as_ref(), "write", &next);
            } else {
                self.allow(from, bridge.remote_username.as_ref(), "read", &topic);
            }
            topic = next;
        }
        Some(topic)
    }

    fn allow(&mut self, board: &str, user: Option<&String>, access: &str, topic: &Topic) {
        let users = self.rights.entry(board.to_owned()).or_default();
        users.entry(user.cloned()).or_default().insert(format!("topic {access} {topic}"));
    }

    /// The keys that a program gets in its `scenario.toml`.
    pub(super) fn keys(&self, program: &Program) -> Table {
        let mut keys = Table::new();
        if let Some(topic) = self.senders.get(&program.name) {
            keys.insert(HEARTBEAT.to_owned(), topic.as_str().into());
        }
        if let Some(sensors) = self.reported.get(&program.name) {
            keys.insert(
                HEARTBEAT_STATES.to_owned(),
                Value::Array(sensors.iter().map(written).collect()),
            );
        }
        if accepts_key(program, CONFIRMED_BY)
            && program.setup.sensors.iter().any(|sensor| !sensor.is_own())
        {
            let value = |(name, at_source): (&SensorName, &SensorName)| {
                if name == at_source {
                    written(name)
                } else {
                    Value::Array(vec![written(name), written(at_source)])
                }
            };
            let topics = self.receivers.get(&program.name).into_iter().flatten();
            let topics = topics.map(|(topic, sensors)| {
                (topic.to_string(), Value::Array(sensors.iter().map(value).collect()))
            });
            keys.insert(CONFIRMED_BY.to_owned(), Value::Table(topics.collect()));
        }
        keys
    }

    /// The rules that a bridge lacks; none if it carries no heartbeat.
    pub(super) fn rules(&self, board: &str, bridge: &str) -> Option<&BTreeSet<String>> {
        self.rules.get(&(board.to_owned(), bridge.to_owned()))
    }

    /// The text of a board's ACL, with the rights for the heartbeats.
    pub(super) fn acl(&self, board: &str, old: &str) -> String {
        let mut text = old.to_owned();
        for (user, lines) in self.rights.get(board).into_iter().flatten() {
            let lines: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
            text = match user {
                Some(user) => format!("{text}\nuser {user}\n{lines}"),
                // The rules for anonymous clients stand above the first user.
                None => lines + &text,
            };
        }
        text
    }
}

/// Heartbeats could fill the queues of such a broker, so that it drops states. Any rule with a
/// wildcard may bring them there.
fn may_queue_heartbeats(Settings { limits, bridges, .. }: &Settings) -> bool {
    limits.queue_qos0_messages
        || limits.upgrade_outgoing_qos
        || bridges.iter().any(|bridge| bridge.start == StartType::Lazy)
}

fn written(name: &SensorName) -> Value {
    name.number().map_or(Value::from(name.as_str()), Value::from)
}

fn accepts_key(program: &Program, key: &str) -> bool {
    program.setup.kind.keys.contains(&key)
}

/// Both directions of each bridge between these machines.
fn hops<'a>(machines: &[&'a Machine<'_>]) -> Vec<Hop<'a>> {
    let mut hops = Vec::new();
    for owner in machines {
        for bridge in &owner.config.settings.bridges {
            for remote in machines {
                if bridge.addresses.iter().any(|address| remote.is_at(address)) {
                    let [here, there] = [owner, remote].map(|machine| machine.board.name.as_str());
                    hops.push(Hop { bridge, direction: Direction::Out, from: here, to: there });
                    hops.push(Hop { bridge, direction: Direction::In, from: there, to: here });
                }
            }
        }
    }
    hops
}

fn ways<'a>(clients: &[Client<'a>], all_hops: &[Hop<'a>]) -> Ways<'a> {
    let mut ways = Ways::new();
    for &publisher in clients {
        for (published, _) in &publisher.program.setup.facts.publishes {
            let mut reached = BTreeSet::from([publisher.broker]);
            let mut next = VecDeque::from([(publisher.broker, published.clone(), Vec::new())]);
            while let Some((broker, topic, hops)) = next.pop_front() {
                for hop in all_hops.iter().filter(|hop| hop.from == broker) {
                    if let Some((_, renamed)) = hop.bridge.rules.forward(hop.direction, &topic)
                        && reached.insert(hop.to)
                    {
                        next.push_back((hop.to, renamed, [&hops[..], &[*hop]].concat()));
                    }
                }
                ways.entry((broker, topic)).or_default().push(Way {
                    publisher,
                    published,
                    hops,
                    sensor: None,
                });
            }
        }
    }
    ways
}

/// The ways to `viewer` from the owner of its sensor at `place`, and from each program that
/// publishes the state again. None unless all of them are known, and can send a heartbeat.
fn sources<'a>(ways: &Ways<'a>, mut viewer: Client<'a>, mut place: usize) -> Option<Vec<Way<'a>>> {
    let mut found: Vec<Way<'a>> = Vec::new();
    while !viewer.program.setup.sensors[place].is_own() {
        let setup = &viewer.program.setup;
        let topic = setup.sensor_topics.iter().find(|topic| topic.has(place))?;
        let key = &setup.sensors[place].key;
        let mut candidates = ways.get(&(viewer.broker, topic.topic.clone()))?.clone();
        candidates.retain(|way| way.place_of(key).is_some() || way.is_of_will());
        let [mut way] = candidates.try_into().ok()?;
        viewer = way.publisher;
        let is_loop = found.iter().any(|later| later.publisher.program.name == viewer.program.name);
        if is_loop || !accepts_key(viewer.program, HEARTBEAT) {
            return None;
        }
        let next_place = way.place_of(key);
        way.hops.extend(found.last().into_iter().flat_map(|later| &later.hops));
        let sensor = next_place.map(|place| &viewer.program.setup.sensors[place]);
        found.push(Way { hops: without_detours(way.hops), sensor, ..way });
        let Some(next_place) = next_place else { break };
        place = next_place;
    }
    Some(found)
}

/// A state that is published again may return to a broker. For a heartbeat, that would be a loop.
fn without_detours(hops: Vec<Hop<'_>>) -> Vec<Hop<'_>> {
    let mut direct: Vec<Hop<'_>> = Vec::new();
    for hop in hops {
        match direct.iter().position(|earlier| earlier.from == hop.to) {
            Some(start) => direct.truncate(start),
            None => direct.push(hop),
        }
    }
    direct
}

#[cfg(test)]
mod tests {
    use super::super::Files;
    use crate::files::folder::Folder;

    const ONE: &str = "twinboard/heartbeat/card1_monitor";
    const TWO: &str = "twinboard/heartbeat/card2_monitor";

    /// The files for the dual board, with more lines for both brokers.
    fn saved(more: [&str; 2]) -> Files {
        let mut folder = Folder::builtin("dual-board").expect("built in");
        for (file, lines) in ["board1.conf", "board2.conf"].into_iter().zip(more) {
            folder.files.get_mut(file).expect("a file").push_str(lines);
        }
        folder.files.insert("acl".to_owned(), "user far\ntopic sensors/#\n".to_owned());
        folder.all_machine_files()
    }

    fn lines<'a>(files: &'a Files, file: &str, start: &str) -> Vec<&'a str> {
        files[&format!("machines/{file}")]
            .lines()
            .filter_map(|line| line.strip_prefix(start))
            .collect()
    }

    #[test]
    fn a_heartbeat_crosses_the_bridge_once_under_its_name_there() {
        for (rule, added, prefix) in
            [("", 1, ""), ("topic # in 1", 0, ""), ("topic twinboard/# in 1 far/ \"\"", 0, "far/")]
        {
            let files = saved(["", rule]);
            let rules = lines(&files, "board2/mosquitto.conf", "topic twinboard/heartbeat/");
            assert_eq!(rules, ["card1_monitor in 0"][..added]);
            let display =
                format!(r#"{{ "{prefix}{ONE}" = [1, 2, 3], "{TWO}" = [1, 2, 3, 4, 5, 6] }}"#);
            assert_eq!(lines(&files, "laptop/scenario.toml", "confirmed_by = "), [&display]);
            let monitor = format!(r#"{{ "{prefix}{ONE}" = [1, 2, 3] }}"#);
            assert_eq!(
                lines(&files, "board2/programs/scenario.toml", "confirmed_by = "),
                [&monitor, &display]
            );
            assert_eq!(
                lines(&files, "board2/mosquitto.conf", "remote_clientid "),
                ["board2_bridge"]
            );
        }
    }

    #[test]
    fn no_heartbeat_goes_where_it_would_be_queued() {
        for more in [
            ["queue_qos0_messages true", ""],
            ["upgrade_outgoing_qos true", ""],
            ["", "start_type lazy"],
        ] {
            assert!(saved(more).values().all(|text| !text.contains(ONE)), "{more:?}");
        }
    }

    #[test]
    fn an_acl_gets_the_rights_or_the_readme_has_them() {
        let files = saved(["acl_file acl", "remote_username far\nacl_file /elsewhere/acl"]);
        let expected =
            format!("topic write {ONE}\nuser far\ntopic sensors/#\n\nuser far\ntopic read {ONE}\n");
        assert_eq!(files["machines/board1/acl"], expected);
        assert_eq!(lines(&files, "board1/mosquitto.conf", "acl_file "), ["/etc/mosquitto/acl"]);
        let rights = [format!("read {ONE}"), format!("read {TWO}"), format!("write {TWO}")];
        assert_eq!(lines(&files, "README.md", "topic "), rights);
    }

    #[test]
    fn other_systems_get_heartbeats_from_their_sensors() {
        let files = Folder::builtin("greenhouse").expect("built in").all_machine_files();
        let rules = lines(&files, "house/mosquitto.conf", "topic twinboard/heartbeat/");
        assert_eq!(rules, ["climate in 0", "water in 0"]);
        let [panel] = lines(&files, "house/programs/scenario.toml", "confirmed_by = ")[..] else {
            panic!("one panel")
        };
        assert!(
            panel.contains(r#"water" = ["level", "pump"]"#) && !panel.contains("alarm"),
            "{panel}"
        );
    }

    #[test]
    fn a_state_that_is_published_again_needs_its_owner() {
        let scenario = "title = 'T'
            [[board]]
            name = 'b'
            conf = 'b.conf'
            [[board.program]]
            name = 'garden'
            kind = 'sensors'
            sensors = [{ name = 'air', key = 't', topic = 'air' }]
            [[board.program]]
            name = 'house'
            kind = 'sensors'
            sensors = [
                { name = 'inside', key = 't', topic = 'inside' },
                { name = 'outside', of = 'garden', key = 't', topic = 'air' },
            ]
            topics = [{ topic = 'copy', publish = true, sensors = ['outside'], payload = 'plain' }]
            [[board.program]]
            name = 'panel'
            kind = 'sensors'
            sensors = [
                { name = 'near', of = 'house', key = 't', topic = 'inside' },
                { name = 'far', of = 'house', topic = 'copy' },
            ]";
        let files = [("scenario.toml", scenario), ("b.conf", "")];
        let files = files.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let files = Folder::of("test", files.into()).all_machine_files();
        let panel = lines(&files, "laptop/scenario.toml", "confirmed_by = ")[0]
            .replace("twinboard/heartbeat/", "");
        assert_eq!(
            panel,
            r#"{ "garden" = [["far", "air"]], "house" = [["far", "outside"], ["near", "inside"]] }"#
        );
        let reported = lines(&files, "b/programs/scenario.toml", "heartbeat_states = ");
        assert_eq!(reported, [r#"["air"]"#, r#"["inside"]"#]);
    }
}
