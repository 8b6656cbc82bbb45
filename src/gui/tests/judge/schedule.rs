//! Random schedules of what a window can do. The steps are written as in a script, so each must also be a valid step.
//!
//! `run/explore` has schedules of its own, which cannot get further steps: saved runs store only their seeds.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::claims::Falsehood;
use crate::files::folder::{CheckedScenario, Folder};
use crate::random::Random;
use crate::system::command::to_command;
use crate::system::{Command, Role, System};
use crate::world::sim::World;

pub(super) struct Lab {
    scenario: CheckedScenario,
    pub system: Arc<System>,
    /// The cables that the map shows.
    cables: Vec<String>,
    /// For each subscription of a program, a topic that it matches; and one that nobody subscribes to.
    topics: Vec<String>,
}

pub(super) struct Step {
    pub action: Action,
    /// The time until the next step.
    pub pause: Duration,
}

pub(super) enum Action {
    Script(String),
    RestartLab { cleanly: bool },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = match &self.action {
            Action::Script(text) => text,
            Action::RestartLab { cleanly: true } => "close the lab and start it",
            Action::RestartLab { cleanly: false } => "kill the lab and start it",
        };
        write!(f, "{action}; {:?}", self.pause)
    }
}

impl Lab {
    pub(super) fn builtin(name: &str) -> Self {
        let folder = Folder::builtin(name).expect("a built-in system");
        let open = || folder.open("host").expect("its files are valid");
        let system = Arc::new(System::build(name, open()).expect("a system"));
        let cables = World::new(Arc::clone(&system), 0).expect("a world").snapshot().cables;
        let cables = cables.iter().filter(|cable| cable.dialer.is_some());
        let filters = system.programs().flat_map(|(.., program)| &program.setup.facts.subscribes);
        let topics = filters.map(|(filter, _)| filter.as_str().replace(['#', '+'], "x"));
        let topics = topics.filter(|topic| !topic.starts_with("twinboard/"));
        Self {
            scenario: open(),
            cables: cables.map(|cable| cable.name.to_string()).collect(),
            topics: topics.chain(["other".to_owned()]).collect(),
            system,
        }
    }

    pub(super) fn command(&self, text: &str) -> Result<Command, Falsehood> {
        match self.scenario.step(text) {
            Ok(step) => Ok(to_command(&step.action)),
            Err(error) => Err(Falsehood { kind: "not a valid step", details: error.to_string() }),
        }
    }

    pub(super) fn schedule(&self, seed: u64) -> Vec<Step> {
        let (steps, repairs) = Default::default();
        let mut generator = Generator { lab: self, random: Random(seed), steps, repairs };
        while generator.steps.len() < 20 {
            generator.add_any();
        }
        generator.steps
    }
}

struct Generator<'a> {
    lab: &'a Lab,
    random: Random,
    steps: Vec<Step>,
    /// The steps that undo the present faults.
    repairs: Vec<String>,
}

impl Generator<'_> {
    fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.random.next_u64() % limit as u64).expect("it is below the limit")
    }

    fn choose<T>(&mut self, all: impl IntoIterator<Item = T>) -> T {
        let mut all: Vec<_> = all.into_iter().collect();
        all.swap_remove(self.below(all.len()))
    }

    fn push(&mut self, action: Action) {
        let limit_us = self.choose([6_000, 500_000, 500_000, 5_000_000]);
        let pause = Duration::from_micros(self.below(limit_us) as u64);
        self.steps.push(Step { action, pause });
    }

    fn add(&mut self, text: String) {
        self.push(Action::Script(text));
    }

    fn add_fault(&mut self, (fault, repair): (&str, &str), target: &str) {
        self.add(format!("{fault} = {target}"));
        self.repairs.push(format!("{repair} = {target}"));
    }

    fn broker(&mut self) -> String {
        self.choose(self.lab.system.brokers()).1.name.to_string()
    }

    fn add_any(&mut self) {
        match self.below(24) {
            0..3 => self.add_click(),
            3..9 => self.add_message(),
            9..11 => self.add_subscriber(),
            11..14 => self.add_cable_fault(),
            14..17 => self.add_node_fault(),
            17 => self.add_disk_fault(),
            18 => {
                let cleanly = self.choose([true, false]);
                self.push(Action::RestartLab { cleanly });
                self.repairs.clear();
            }
            _ if self.repairs.is_empty() => {}
            _ => {
                let index = self.below(self.repairs.len());
                let repair = self.repairs.swap_remove(index);
                self.add(repair);
            }
        }
    }

    fn add_click(&mut self) {
        let (_, name, program) = self.choose(self.lab.system.programs());
        if program.setup.can("publish") {
            self.add(format!("publish = {{ program = '{name}', count = 2 }}"));
        } else if program.setup.facts.buttons().next().is_some() {
            let sensor = self.choose(program.setup.facts.buttons());
            self.add(format!("toggle = {{ program = '{name}', sensor = '{sensor}' }}"));
        }
    }

    /// The flags with which a client of the console connects to this broker.
    fn flags(&mut self, broker: &str) -> String {
        let login = self.lab.system.programs().find_map(|(.., program)| {
            let (user, password) =
                (program.link.username.as_ref()?, program.link.password.as_ref()?);
            Some(format!(" -u {user} -P {password}"))
        });
        let (topic, qos) = (self.choose(&self.lab.topics), self.choose([0, 1, 1, 2, 2]));
        format!("-h {broker}{} -t {topic} -q {qos}", login.unwrap_or_default())
    }

    /// Each has a payload of its own.
    fn add_message(&mut self) {
        let (broker, number) = (self.broker(), self.steps.len());
        let (flags, retain) = (self.flags(&broker), self.choose(["", "", " -r"]));
        self.add(format!("console = 'mosquitto_pub {flags} -i p{number} -m m{number}{retain}'"));
    }

    fn add_subscriber(&mut self) {
        let (broker, id) = (self.broker(), format!("s{}", self.steps.len()));
        let line = format!("console = 'mosquitto_sub {} -i {id}", self.flags(&broker));
        let session = self.choose(["", " -c", " -c -E", " -c -E"]);
        self.add(format!("{line}{session}'"));
        if session.ends_with("-E") {
            let end = format!("end_session = {{ board = '{broker}', client = '{id}' }}");
            let later = self.choose([format!("{line} -c -C 1'"), end]);
            self.repairs.push(later);
        }
    }

    fn add_cable_fault(&mut self) {
        let cable = format!("'{}'", self.choose(&self.lab.cables));
        let packet = self.choose(["PUBLISH", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "SUBACK"]);
        let fault = match self.below(10) {
            0..4 => return self.add_fault(("cut", "mend"), &cable),
            4..6 => return self.add_fault(("cut_silently", "mend"), &cable),
            6 => "delay = { ms = 20 }".to_owned(),
            7 => "hold = {}".to_owned(),
            _ => {
                let kind = self.choose(["drop", "cut_before", "cut_after"]);
                format!("{kind} = {{ packet = '{packet}' }}")
            }
        };
        self.add(format!("fault = {{ cable = {cable}, {fault} }}"));
        self.repairs.push(format!("mend = {cable}"));
    }

    fn add_node_fault(&mut self) {
        let host = self.choose(&self.lab.system.hosts);
        let (board, node) = (format!("'{}'", host.name), self.choose(&host.nodes));
        let target = match &node.role {
            _ if host.spare => {
                self.repairs.push(format!("stop = {{ broker = {board} }}"));
                return self.add_fault(("power_on", "power_off"), &board);
            }
            _ if self.below(6) == 0 => return self.add_fault(("power_off", "power_on"), &board),
            Role::Broker(broker) if !broker.bridges.is_empty() && self.below(5) == 0 => {
                let bridge = format!("{{ bridge = '{}' }}", self.choose(&broker.bridges).name);
                return self.add_fault(("stop", "start"), &bridge);
            }
            Role::Broker(_) => format!("{{ broker = {board} }}"),
            Role::Program(_) => format!("{{ program = '{}' }}", node.name),
            Role::Balancer(_) => format!("{{ balancer = '{}' }}", node.name),
        };
        let actions = self.choose([("stop", "start"), ("kill", "start"), ("freeze", "thaw")]);
        self.add_fault(actions, &target);
    }

    fn add_disk_fault(&mut self) {
        let board = format!("'{}'", self.broker());
        if self.below(4) == 0 {
            return self.add_fault(("disk_full", "disk_ok"), &board);
        }
        self.add_fault(("kill", "start"), &format!("{{ broker = {board} }}"));
        self.add(format!("erase_disk = {board}"));
    }
}
