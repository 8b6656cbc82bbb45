//! Makes the random schedules that the [judge](super) plays. They have every kind of step, and
//! several failures at once.
//!
//! `run/explore` has a generator of its own, which cannot get further steps: saved runs store only their seeds.

use std::time::Duration;

use twinboard_configuration::system::Role;
use twinboard_messaging::random::Random;

use super::schedule::{Action, Lab, Schedule, Step, rules_in};

const STEPS: usize = 30;
/// The packets that a fault may select. PUBLISH is listed three times, so that it is chosen most often.
const PACKETS: [&str; 13] = [
    "CONNECT",
    "CONNACK",
    "PUBLISH",
    "PUBLISH",
    "PUBLISH",
    "PUBACK",
    "PUBREC",
    "PUBREL",
    "PUBCOMP",
    "SUBSCRIBE",
    "SUBACK",
    "UNSUBSCRIBE",
    "DISCONNECT",
];

/// Makes a schedule for a system. The same seed gives the same schedule.
pub(super) fn schedule(lab: &Lab, seed: u64) -> Schedule {
    let mut generator = Generator::new(lab, seed);
    if is_quiet(seed) {
        generator.add_few_faults();
    } else {
        while generator.steps.len() < STEPS {
            generator.add_any();
        }
    }
    Schedule { seed, steps: generator.steps }
}

/// Makes a schedule in which bridges also get other rules, or move to their second addresses.
pub(super) fn schedule_with_changed_bridges(lab: &Lab, seed: u64) -> Schedule {
    let mut generator = Generator::new(lab, seed);
    let mut bridges = lab.system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    let with_two_addresses = bridges.find(|it| it.addresses.len() > 1).map(|it| it.name.as_str());
    let steps = if is_quiet(seed) { 4 + generator.random_below(10) } else { STEPS };
    while generator.steps.len() < steps {
        match (generator.random_below(if is_quiet(seed) { 8 } else { 14 }), with_two_addresses) {
            (0, Some(_)) if seed % 4 == 3 => generator.add_rule_edit(),
            (0..2, Some(bridge)) => generator.add_failover(bridge),
            (0..2, None) => generator.add_rule_edit(),
            (2..5, _) => generator.add_console_message(),
            (5, _) => generator.add_program_message(),
            (6, _) => generator.add_repair(),
            (7, _) => generator.add_cut_bridge(),
            _ => generator.add_any(),
        }
    }
    Schedule { seed, steps: generator.steps }
}

/// Whether the seed's schedule is short. A later fault often repairs what an earlier one has broken.
pub(super) fn is_quiet(seed: u64) -> bool {
    seed % 3 == 2
}

struct Generator<'a> {
    lab: &'a Lab,
    random: Random,
    steps: Vec<Step>,
    /// The steps that undo the present faults.
    repairs: Vec<String>,
    faulty_cables: Vec<String>,
    /// Whether disks are erased, sessions are ended, and packets are dropped or repeated.
    may_destroy: bool,
}

impl<'a> Generator<'a> {
    fn new(lab: &'a Lab, seed: u64) -> Self {
        Self {
            lab,
            random: Random(seed),
            steps: Vec::new(),
            repairs: Vec::new(),
            faulty_cables: Vec::new(),
            // A loss with an innocent explanation at hand could hide another one, so half of the schedules destroy nothing.
            may_destroy: seed % 2 == 1,
        }
    }

    fn random_below(&mut self, limit: usize) -> usize {
        usize::try_from(self.random.next_u64() % limit as u64).expect("it is below the limit")
    }

    fn choose<T>(&mut self, all: impl IntoIterator<Item = T>) -> T {
        let mut all: Vec<_> = all.into_iter().collect();
        all.swap_remove(self.random_below(all.len()))
    }

    /// Adds a step with a random pause after it. The shortest pauses leave packets in flight.
    fn push(&mut self, action: Action) {
        let limit_us = self.choose([6_000, 500_000, 500_000, 5_000_000]);
        let pause = Duration::from_micros(self.random_below(limit_us) as u64);
        self.steps.push(Step { action, pause });
    }

    fn add(&mut self, text: String) {
        self.push(Action::Script(text));
    }

    /// Adds the step `fault = target`, and keeps `repair = target` for later.
    fn add_fault(&mut self, fault: &str, repair: &str, target: &str) {
        self.add(format!("{fault} = {target}"));
        self.repairs.push(format!("{repair} = {target}"));
    }

    fn broker(&mut self) -> String {
        self.choose(self.lab.system.brokers()).1.name.to_string()
    }

    /// Adds a random kind of step, or a pending repair. The width of each range is its weight.
    fn add_any(&mut self) {
        match self.random_below(32) {
            0..3 => self.add_program_message(),
            3..8 => self.add_console_message(),
            8 => self.add_retained_message_in_absence(),
            9..11 => self.add_subscriber(),
            11..15 => self.add_cable_fault(),
            15..18 => self.add_node_fault(),
            18..20 => self.add_broker_fault(),
            20..22 => self.add_disk_fault(),
            22 => self.add_spare(),
            23 => {
                let cleanly = self.choose([true, false]);
                self.push(Action::RestartLab { cleanly });
                self.repairs.clear();
                self.faulty_cables.clear();
            }
            _ => self.add_repair(),
        }
    }

    fn add_repair(&mut self) {
        if !self.repairs.is_empty() {
            let index = self.random_below(self.repairs.len());
            let repair = self.repairs.swap_remove(index);
            self.push(Action::parse(&repair));
        }
    }

    /// A rule gets another topic, direction or QoS. A later step may set it back.
    fn add_rule_edit(&mut self) {
        let files = self.lab.folder.files.iter().filter(|(file, _)| file.contains(".conf"));
        let rules =
            files.flat_map(|(file, text)| rules_in(text).enumerate().map(move |it| (file, it)));
        let (file, (index, old)) = self.choose(rules);
        let mut words: Vec<_> = old.split(' ').collect();
        match self.random_below(3) {
            0 => words[1] = self.choose(self.lab.topics.iter().map(String::as_str).chain(["#"])),
            1 => words[2] = self.choose(["in", "out", "both"]),
            _ => words[3] = self.choose(["0", "1", "2"]),
        }
        self.push(Action::EditRule { file: file.clone(), index, rule: words.join(" ") });
        self.repairs.push(format!("edit {file} {index} {old}"));
    }

    /// The broker at the first address of a bridge stops, mostly until the bridge has moved on.
    fn add_failover(&mut self, bridge: &str) {
        let mut bridges = self.lab.system.brokers().flat_map(|(.., broker)| &broker.bridges);
        let first = bridges.find(|it| it.name.as_str() == bridge).and_then(|it| it.remote.as_ref());
        let broker = format!("{{ broker = '{}' }}", first.expect("it is in the system"));
        self.add_fault("stop", "start", &broker);
        let wait = Duration::from_secs(self.choose([0, 3, 3]));
        self.steps.last_mut().expect("the stop").pause += wait;
    }

    /// Messages that wait for a bridge meet its next rules, or its next address.
    fn add_cut_bridge(&mut self) {
        let bridges = self.lab.system.brokers().flat_map(|(.., broker)| &broker.bridges);
        let cable = format!("'{}'", self.choose(bridges).name);
        self.add_fault("cut", "mend", &cable);
    }

    /// Adds some faults that overlap, mostly of brokers, with a message here and there.
    fn add_few_faults(&mut self) {
        if self.random_below(2) == 0 {
            self.add_spare();
        }
        for _ in 0..=self.random_below(6) {
            match self.random_below(8) {
                0..4 => self.add_broker_fault(),
                4..6 => self.add_cable_fault(),
                6 => self.add_disk_fault(),
                _ => self.add_node_fault(),
            }
            match self.random_below(4) {
                0 => self.add_program_message(),
                1 => self.add_console_message(),
                _ => self.steps.last_mut().expect("a fault").pause *= 3,
            }
        }
    }

    /// A program publishes something.
    fn add_program_message(&mut self) {
        let (_, name, program) = self.choose(self.lab.system.programs());
        if program.setup.can("publish") {
            let count = self.choose([1, 2, 5, 40]);
            if self.random_below(8) == 0 {
                self.add(format!("keep_counting = '{name}'"));
            } else {
                self.add(format!("publish = {{ program = '{name}', count = {count} }}"));
            }
        } else if program.setup.facts.buttons().next().is_none() {
            let topic = self.choose(&self.lab.topics);
            let qos = self.random_below(3);
            let message = format!("topic = '{topic}', payload = 'm{}'", self.steps.len());
            self.add(format!("message = {{ program = '{name}', {message}, qos = {qos} }}"));
        } else {
            let sensor = self.choose(program.setup.facts.buttons());
            let target = format!("program = '{name}', sensor = '{sensor}'");
            let set = format!("set = {{ {target}, ok = false }}");
            // Only a sensor that is OK or KO can be set to KO.
            if self.random_below(3) == 0 && self.lab.command(&set).is_ok() {
                self.add(set);
            } else {
                self.add(format!("toggle = {{ {target} }}"));
            }
        }
    }

    /// The flags with which a client of the console connects to this broker.
    fn flags(&mut self, broker: &str) -> String {
        let login = self.lab.login().map(|(user, password)| format!(" -u {user} -P {password}"));
        let topic = self.choose(&self.lab.topics);
        let qos = self.choose([0, 1, 1, 2, 2]);
        let version = self.choose(["", "", " -V 5"]);
        format!("-h {broker}{} -t {topic} -q {qos}{version}", login.unwrap_or_default())
    }

    /// Each message has a payload of its own.
    fn add_console_message(&mut self) {
        let broker = self.broker();
        let number = self.steps.len();
        let flags = self.flags(&broker);
        let retain = self.choose(["", "", " -r"]);
        let will = format!(
            " --will-topic {} --will-payload p{number}-gone",
            self.choose(&self.lab.topics)
        );
        let will = self.choose(["", "", &will]);
        // Without `-i`, the real tool has no client id.
        let id = if number.is_multiple_of(2) { format!("p{number}") } else { "\"\"".to_owned() };
        self.add(format!("console = 'mosquitto_pub {flags} -i {id} -m m{number}{retain}{will}'"));
    }

    /// A program is away while a client publishes a retained message that it subscribes to.
    fn add_retained_message_in_absence(&mut self) {
        let (index, name, program) = self.choose(self.lab.system.programs());
        let host = &self.lab.system.hosts[index.host];
        let mut brokers = self.lab.system.brokers().map(|(_, host, _)| &host.name);
        let Some((filter, _)) = program.setup.facts.subscribes.first() else { return };
        if !brokers.any(|broker| *broker == host.name) || self.lab.login().is_some() {
            return;
        }
        let topic = filter.as_str().replace(['#', '+'], "x");
        let flags = format!("-h {} -t {topic} -q {}", host.name, self.choose([0, 0, 1, 2]));
        self.add_fault("stop", "start", &format!("{{ program = '{name}' }}"));
        self.add(format!("console = 'mosquitto_pub {flags} -i \"\" -m m{} -r'", self.steps.len()));
    }

    /// Adds a `mosquitto_sub`. With `-c -E`, it leaves a persistent session behind, which a later
    /// step may resume or end.
    fn add_subscriber(&mut self) {
        let broker = self.broker();
        let id = format!("s{}", self.steps.len());
        let line = format!("console = 'mosquitto_sub {} -i {id}", self.flags(&broker));
        let session = self.choose(["", " -c", " -c -E", " -c -E"]);
        let will = format!(
            " --will-topic {} --will-payload {id}-gone --will-qos 1",
            self.choose(&self.lab.topics)
        );
        let will = self.choose(["", &will]);
        self.add(format!("{line}{session}{will}'"));
        if session.ends_with("-E") {
            let end = format!("end_session = {{ board = '{broker}', client = '{id}' }}");
            let later = self.choose([format!("{line} -c -C 1'"), end]);
            self.repairs.push(later);
        }
    }

    fn add_cable_fault(&mut self) {
        // Faults that meet on one cable find more than faults that are spread.
        let name = if !self.faulty_cables.is_empty() && self.random_below(2) == 0 {
            self.choose(self.faulty_cables.clone())
        } else {
            self.choose(&self.lab.cables).clone()
        };
        let cable = format!("'{name}'");
        self.faulty_cables.push(name);
        match self.random_below(12) {
            0..3 => self.add_fault("cut", "mend", &cable),
            3..5 => self.add_fault("cut_silently", "mend", &cable),
            5 => {
                self.add_fault("hold", "mend", &cable);
                let packets = 1 + self.random_below(4);
                self.repairs.push(format!("release = {{ cable = {cable}, packets = {packets} }}"));
            }
            6 => self.add(format!("reset = {cable}")),
            _ => {
                let (kind, settings) = self.fault();
                let direction = self.choose(["", "", "direction = 'in', ", "direction = 'out', "]);
                self.add(format!("fault = {{ cable = {cable}, {direction}{kind} = {settings} }}"));
                let clear = format!("clear = {{ cable = {cable}, fault = '{kind}' }}");
                let repair = self.choose([clear, format!("mend = {cable}")]);
                self.repairs.push(repair);
            }
        }
    }

    /// The name of a fault, and its settings.
    fn fault(&mut self) -> (&'static str, String) {
        let packet = self.choose(PACKETS);
        let selector = format!("{{ packet = '{packet}', times = {} }}", 1 + self.random_below(3));
        let mut faults = vec![
            ("cut", "{}".to_owned()),
            ("silent", "{}".to_owned()),
            ("hold", "{}".to_owned()),
            ("cut_before", selector.clone()),
            ("cut_after", selector.clone()),
            ("lose", format!("{{ chance = {} }}", self.choose(["0.05", "0.3", "1.0"]))),
            ("delay", format!("{{ ms = {}, jitter_ms = 1 }}", self.choose([20, 50, 900, 8_000]))),
            ("bandwidth", format!("{{ bytes_per_s = {} }}", self.choose([100, 5_000]))),
            ("slice", "{ bytes = 1 }".to_owned()),
            ("slow_close", format!("{{ ms = {} }}", self.choose([10, 1_500]))),
        ];
        if self.may_destroy {
            faults.push(("repeat", format!("{{ last = {} }}", 1 + self.random_below(3))));
            faults.extend(vec![("drop", selector); 3]);
        }
        self.choose(faults)
    }

    fn add_node_fault(&mut self) {
        let host = self.choose(&self.lab.system.hosts);
        let node = self.choose(&host.nodes);
        if self.random_below(6) == 0 {
            return self.add_fault("power_off", "power_on", &format!("'{}'", host.name));
        }
        match &node.role {
            Role::Broker(broker) if !broker.bridges.is_empty() && self.random_below(2) == 0 => {
                let bridge = format!("{{ bridge = '{}' }}", self.choose(&broker.bridges).name);
                let action = self.choose(["stop", "kill", "restart"]);
                self.add_fault(action, "start", &bridge);
            }
            Role::Broker(_) => self.end_or_freeze(&format!("{{ broker = '{}' }}", host.name)),
            Role::Program(_) => self.end_or_freeze(&format!("{{ program = '{}' }}", node.name)),
            Role::Balancer(_) => self.end_or_freeze(&format!("{{ balancer = '{}' }}", node.name)),
        }
    }

    fn add_broker_fault(&mut self) {
        let broker = self.broker();
        self.end_or_freeze(&format!("{{ broker = '{broker}' }}"));
    }

    fn end_or_freeze(&mut self, part: &str) {
        match self.choose(["stop", "kill", "kill", "restart", "freeze"]) {
            "restart" => self.add(format!("restart = {part}")),
            "freeze" => self.add_fault("freeze", "thaw", part),
            end => self.add_fault(end, "start", part),
        }
    }

    /// A spare board joins, and leaves later.
    fn add_spare(&mut self) {
        let spares: Vec<_> = self.lab.system.hosts.iter().filter(|host| host.spare).collect();
        if !spares.is_empty() {
            let board = format!("'{}'", self.choose(spares).name);
            self.add_fault("power_on", "power_off", &board);
            self.repairs.push(format!("stop = {{ broker = {board} }}"));
        }
    }

    fn add_disk_fault(&mut self) {
        let board = format!("'{}'", self.broker());
        match self.random_below(if self.may_destroy { 7 } else { 3 }) {
            0..2 => {
                self.add_fault("disk_full", "disk_ok", &board);
                self.add_spare();
            }
            2 => {
                let ms = self.choose([5, 300]);
                self.add(format!("disk_slow = {{ board = {board}, ms = {ms} }}"));
                self.repairs.push(format!("disk_ok = {board}"));
            }
            3 => {
                let (.., program) = self.choose(self.lab.system.programs());
                let client = &program.setup.facts.session.client_id;
                self.add(format!("end_session = {{ board = {board}, client = '{client}' }}"));
            }
            _ => {
                self.add_fault("kill", "start", &format!("{{ broker = {board} }}"));
                self.add(format!("erase_disk = {board}"));
            }
        }
    }
}

#[test]
fn the_schedules_have_every_kind_of_step_and_fault() {
    let mut text = String::new();
    for system in ["dual-board", "counting"] {
        let lab = Lab::builtin(system);
        text.extend((0..100).map(|seed| schedule(&lab, seed).to_string()));
    }
    // The pauses take the place of `wait` and `wait_until`.
    let steps = twinboard_configuration::conf::scenario::STEP_ACTIONS
        .iter()
        .filter(|key| !key.starts_with("wait"));
    for key in steps {
        assert!(text.contains(&format!("    {key} = ")), "the step {key}");
    }
    for name in twinboard_messaging::cable::fault::NAMES {
        assert!(text.contains(&format!(", {name} = {{")), "the fault {name}");
    }
}
