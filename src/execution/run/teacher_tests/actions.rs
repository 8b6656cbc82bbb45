//! Generates random classroom demos: sequences of [`Act`]s on the dual board. [`Files`] turns each
//! act into a command, and rewrites the bridge's config file for it if necessary.

use std::sync::Arc;

use twinboard_configuration::conf::{Engine, EngineOverride};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, CableName, Command, NodeName, System};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::random::Random;

pub(super) const BRIDGE: &str = "bridge_to_broker1";
pub(super) const NODES: [&str; 5] =
    ["board1", "board2", "card1_monitor", "card2_monitor", "global_display"];

const LENGTH: usize = 12;
const PATTERNS: [&str; 3] = ["sensors/card1", "sensors/all", "sensors/#"];
const DIRECTIONS: [&str; 3] = ["in", "out", "both"];
const PREFIXES: [&str; 3] = ["", "b1/ \"\"", "\"\" b2/"];

/// One thing that a teacher does. A rule of the bridge is named by a number, which is taken modulo
/// the number of rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Act {
    /// Toggles this sensor. Board 1 has the sensors 1 to 3, and board 2 the others.
    Click(u8),
    SetDirection(usize, &'static str),
    /// The rule, and its new QoS.
    SetQos(usize, usize),
    SetPrefixes(usize, &'static str),
    AddRule(Rule),
    RemoveRule(usize),
    SwitchCleanSession,
    Undo,
    Cut,
    Mend,
    Stop(&'static str),
    Start(&'static str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rule {
    pattern: &'static str,
    direction: &'static str,
    qos: usize,
    prefixes: &'static str,
}

/// The demo for a seed. Half of them undo all changes at their end, as a teacher does.
pub(super) fn sequence(seed: u64) -> Vec<Act> {
    let mut random = Random(seed);
    let mut pick = |count: u64| usize::try_from(random.next_u64() % count).expect("it is small");
    let mut acts = Vec::new();
    for _ in 0..LENGTH {
        let node = NODES[pick(5)];
        acts.push(match pick(18) {
            0..=5 => Act::Click([1, 2, 4, 5][pick(4)]),
            6 => Act::SetDirection(pick(6), DIRECTIONS[pick(3)]),
            7 => Act::SetQos(pick(6), pick(2)),
            8 => Act::SetPrefixes(pick(6), PREFIXES[pick(3)]),
            9 => Act::AddRule(Rule {
                pattern: PATTERNS[pick(3)],
                direction: DIRECTIONS[pick(3)],
                qos: pick(3),
                prefixes: "",
            }),
            10 => Act::RemoveRule(pick(6)),
            11 => Act::SwitchCleanSession,
            12 | 13 => Act::Undo,
            14 => Act::Cut,
            15 => Act::Mend,
            16 => Act::Stop(node),
            _ => Act::Start(node),
        });
    }
    if pick(2) == 0 {
        acts.extend([Act::Undo; LENGTH]);
    }
    acts
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Bridge {
    rules: Vec<Rule>,
    is_clean: bool,
}

/// The files of the dual board while a teacher changes them.
pub(super) struct Files {
    engine: Engine,
    bridge: Bridge,
    /// The versions to which `Act::Undo` goes back, the newest last.
    earlier: Vec<Bridge>,
}

impl Files {
    pub(super) fn new(engine: Engine) -> Self {
        let rule = |pattern, direction| Rule { pattern, direction, qos: 2, prefixes: "" };
        let rules = vec![rule("sensors/card1", "in"), rule("sensors/all", "out")];
        Self { engine, bridge: Bridge { rules, is_clean: false }, earlier: Vec::new() }
    }

    /// The dual board with the present rules. Its bridge reconnects after a second.
    pub(super) fn system(&self) -> (System, Folder) {
        let mut folder = Folder::builtin("dual-board").expect("built in");
        let conf = folder.files.get_mut("board2.conf").expect("a file");
        let is_kept = |line: &&str| !line.starts_with("topic ") && !line.starts_with("restart_");
        *conf = conf.lines().filter(is_kept).map(|line| format!("{line}\n")).collect();
        *conf += &format!("restart_timeout 1 1\ncleansession {}\n", self.bridge.is_clean);
        for Rule { pattern, direction, qos, prefixes } in &self.bridge.rules {
            *conf += &format!("topic {pattern} {direction} {qos} {prefixes}\n");
        }
        let engines = [EngineOverride { board: None, engine: self.engine.clone() }];
        let scenario = folder.open_with("host", &engines).expect("a scenario");
        (System::build(&folder.name, scenario).expect("a system"), folder)
    }

    /// The command that carries out an act. None if the act changes nothing.
    pub(super) fn command(&mut self, act: Act) -> Option<Command> {
        let cable = |command| Command::Cable { cable: CableName::new(BRIDGE), command };
        let node = |name, action| Command::Node { node: NodeName::new(name), action };
        match act {
            Act::Click(sensor) => {
                let program = if sensor <= 3 { "card1_monitor" } else { "card2_monitor" };
                Some(Command::Toggle { program: NodeName::new(program), sensor: sensor.into() })
            }
            Act::Cut => Some(cable(CableCommand::cut())),
            Act::Mend => Some(cable(CableCommand::Mend)),
            Act::Stop(name) => Some(node(name, Action::Stop)),
            Act::Start(name) => Some(node(name, Action::Start)),
            Act::Undo => {
                self.bridge = self.earlier.pop()?;
                Some(self.change())
            }
            edit => {
                let before = self.bridge.clone();
                self.edit(edit);
                if self.bridge == before {
                    return None;
                }
                self.earlier.push(before);
                Some(self.change())
            }
        }
    }

    fn edit(&mut self, act: Act) {
        let rules = &mut self.bridge.rules;
        let count = rules.len();
        match act {
            Act::SetDirection(rule, direction) => rules[rule % count].direction = direction,
            Act::SetQos(rule, qos) => rules[rule % count].qos = qos,
            Act::SetPrefixes(rule, prefixes) => rules[rule % count].prefixes = prefixes,
            Act::AddRule(rule) => rules.push(rule),
            // A bridge needs a rule.
            Act::RemoveRule(rule) if count > 1 => _ = rules.remove(rule % count),
            Act::SwitchCleanSession => self.bridge.is_clean ^= true,
            _ => {}
        }
    }

    fn change(&self) -> Command {
        let (system, folder) = self.system();
        Command::ChangeSystem(Arc::new(system), Arc::new(folder))
    }
}
