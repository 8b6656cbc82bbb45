//! The types of `scenario.toml`, whose keys `assets/manual/scenario.md` describes. `read` parses
//! and checks the file. Names are strings here, and `system` resolves them.

mod breach;
pub mod builder;
mod condition_text;
mod explore;
pub mod lesson;
pub mod markdown;
mod raw;
pub(crate) mod read;
mod read_faults;
mod read_programs;
mod read_script;
mod read_task;
pub(crate) mod source;
mod step;
pub mod write;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use twinboard_messaging::broker::Address;
use twinboard_messaging::program::{Link, SensorName, Setup};

use super::engine::Engine;
use super::error::ConfError;

#[cfg(feature = "live")]
pub use self::step::FORMS;
pub use self::step::{ConsoleLine, STEP_ACTIONS, StepAction, StepTarget};

pub use self::breach::BreachKind;
pub use self::explore::{ExploreLimits, FailureKind};

/// Every scenario's folder has this file.
pub const SCENARIO_FILE: &str = "scenario.toml";

/// How long a `wait_until` without `within` waits.
pub const DEFAULT_WITHIN: Duration = Duration::from_secs(10);

/// A scenario. The boards and programs that its steps and expectations name exist.
#[derive(Debug, Clone, PartialEq)]
pub struct Scenario {
    /// The title for users: "Dual board".
    pub title: String,
    /// One or more sentences for users; may be empty.
    pub description: String,
    /// How often a message may come to the same broker before the bridge that brings it back is
    /// cut; `None` is no limit.
    pub fuse: Option<u32>,
    /// Whether each program has a window of its own from the start. Otherwise the Lab shows them.
    pub windows: bool,
    pub explore_limits: ExploreLimits,
    /// At least one, with distinct names.
    pub boards: Vec<Board>,
    /// The script; may be empty.
    pub steps: Vec<Step>,
    /// The conditions that must hold after the script.
    pub expectations: Vec<Expectation>,
    /// The breaches that the scenario causes on purpose. The verdict must have
    /// each of them and no others.
    pub breaches: Vec<BreachKind>,
}

/// A `[[board]]` table.
#[derive(Debug, Clone, PartialEq)]
pub struct Board {
    /// Letters, digits, `_` and `-`, because a folder has the same name.
    pub name: String,
    /// The title for users: "Board 1". The default is the name.
    pub title: String,
    /// The broker's config file, in the folder of the scenario. Without it, a board has no broker,
    /// unless the broker is external.
    pub conf: Option<String>,
    pub engine: Engine,
    /// The programs. Their names are unique in the scenario.
    pub programs: Vec<Program>,
    pub balancer: Option<Balancer>,
    /// The authority of an external broker's certificate.
    pub cafile: Option<PathBuf>,
    /// Whether it has no power at the start.
    pub spare: bool,
    /// Where the broker will run when it leaves the lab.
    pub machine: Option<Address>,
    pub line: usize,
}

/// A `[[board.program]]` table.
#[derive(Debug, Clone, PartialEq)]
pub struct Program {
    /// Letters, digits, `_` and `-`.
    pub name: String,
    pub setup: Setup,
    /// The broker that it connects to; `None` for that of its board.
    pub address: Option<Address>,
    /// The broker that it tries when the first one does not answer.
    pub second_address: Option<Address>,
    /// Whether it does not run until it is started.
    pub spare: bool,
    pub link: Link,
}

/// A TCP balancer of a board. It forwards each connection to a healthy broker.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Balancer {
    /// The name, which no program and no other balancer has.
    pub name: String,
    /// The port at which it listens on loopback.
    pub port: u16,
    /// The boards of the brokers, in the order in which it tries them.
    pub targets: Vec<String>,
    /// Whether clients go to the brokers in turn, and not to the first healthy one.
    #[serde(default)]
    pub round_robin: bool,
    /// How often it checks each broker, in seconds.
    #[serde(default = "one_second")]
    pub check_every: u64,
    /// The port of loopback at which it answers HTTP.
    pub http: Option<u16>,
}

fn one_second() -> u64 {
    1
}

impl Balancer {
    /// The names of its cables, in the order of the targets.
    pub fn cables(&self) -> impl Iterator<Item = String> {
        self.targets.iter().map(|target| format!("{}_to_{target}", self.name))
    }
}

/// A `[[step]]` table.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// A text that is shown to the user before the step.
    pub say: Option<String>,
    /// The earliest time of the step, since the start of the script.
    pub at: Option<Duration>,
    /// The step is only for systems whose brokers all run this engine.
    pub engine: Option<Engine>,
    pub action: StepAction,
    pub line: usize,
}

impl From<StepAction> for Step {
    /// A step that is in no file, and follows the one before it at once.
    fn from(action: StepAction) -> Self {
        Self { say: None, at: None, engine: None, action, line: 0 }
    }
}

impl Board {
    pub fn has_broker(&self) -> bool {
        self.conf.is_some() || matches!(self.engine, Engine::Remote(_))
    }

    /// Whether the board works without a config file: its broker is external, or it has only a
    /// balancer and programs that connect to other brokers.
    pub(crate) fn needs_no_conf(&self) -> bool {
        let has_nodes = !self.programs.is_empty() || self.balancer.is_some();
        let all_have_address = self.programs.iter().all(|program| program.address.is_some());
        matches!(self.engine, Engine::Remote(_)) || (has_nodes && all_have_address)
    }
}

/// An `[[expect]]` table with a condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expectation {
    pub condition: Condition,
    pub line: usize,
}

/// A condition on the state of a world.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Condition {
    /// A program shows a sensor as `ok`, `ko` or `unknown`, or with a value.
    Shows {
        program: String,
        sensor: SensorName,
        #[serde(rename = "as", deserialize_with = "raw::read_shown")]
        shown: String,
    },
    /// A program is connected to its broker.
    Online(String),
    /// A program is not connected to its broker, or does not run.
    Offline(String),
    /// A bridge is connected, according to the broker whose config file defines it.
    Connected(String),
    /// A bridge is not connected.
    Disconnected(String),
    /// The broker of a board is a standby that can take over.
    Standby(String),
    /// All programs show the same known state for each sensor that they show.
    #[serde(serialize_with = "raw::write_true", deserialize_with = "raw::read_true")]
    Agree,
    /// No running broker has queued or in-flight messages, and no program has clicks or numbers to
    /// send.
    #[serde(serialize_with = "raw::write_true", deserialize_with = "raw::read_true")]
    Quiet,
    /// The broker acknowledged at least `count` numbers of a counter.
    Published { program: String, count: u64 },
    /// A plain client has received this message, and not many others after it. Without a payload:
    /// any on this topic.
    Received { program: String, topic: String, payload: Option<String> },
    /// A plain client has not received this message.
    NotReceived { program: String, topic: String, payload: Option<String> },
    /// A tally has subscribed, and has these counts.
    Counted {
        program: String,
        #[serde(flatten)]
        counts: Counts,
    },
}

impl Condition {
    /// Whether the condition has this number as a count or as its payload.
    fn has_number(&self, number: u64) -> bool {
        match self {
            Self::Published { count, .. } => *count == number,
            Self::Counted {
                counts: Counts { received, missing, min_missing, doubled, out_of_order },
                ..
            } => [received, missing, min_missing, doubled, out_of_order].contains(&&Some(number)),
            Self::Received { payload, .. } => *payload == Some(number.to_string()),
            _ => false,
        }
    }

    /// For a condition that asks for at least `number`, the condition that asks for one more. If
    /// the first holds and the second does not, the count is exact.
    pub fn with_one_more(&self, number: u64) -> Option<Self> {
        let mut more = self.clone();
        let least = match &mut more {
            Self::Published { count, .. } => Some(count),
            Self::Counted { counts, .. } => {
                let limits = [&mut counts.received, &mut counts.min_missing];
                limits.into_iter().flatten().find(|least| **least == number)
            }
            _ => None,
        };
        *least? += 1;
        Some(more)
    }
}

/// Expected counts of a tally; `None` allows any count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Counts {
    /// The minimum count of different numbers that arrived.
    pub received: Option<u64>,
    /// The exact count of numbers that did not arrive.
    pub missing: Option<u64>,
    /// The minimum count of numbers that did not arrive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_missing: Option<u64>,
    /// The exact count of messages that arrived again.
    pub doubled: Option<u64>,
    /// The exact count of numbers that arrived after a higher one.
    pub out_of_order: Option<u64>,
}

impl Counts {
    /// Holds for every tally that has subscribed.
    pub(crate) const ANY: Self = Self {
        received: Some(0),
        missing: None,
        min_missing: None,
        doubled: None,
        out_of_order: None,
    };
}

impl Scenario {
    /// Reads the text of a file; `file` is its name in messages.
    ///
    /// # Errors
    /// The mistakes in the text; a syntax error is reported alone. `Folder::open` checks
    /// whether config files and bridges exist.
    pub fn parse(file: &str, text: &str) -> Result<Self, ConfError> {
        read::scenario(file, text)
    }

    /// A program and its board.
    pub fn program(&self, name: &str) -> Option<(&Board, &Program)> {
        self.boards.iter().find_map(|board| {
            board.programs.iter().find(|program| program.name == name).map(|found| (board, found))
        })
    }

    /// Reads a step that a user enters in one line: `cut = "x"`. Several keys are separated by
    /// commas. `CheckedScenario::step` checks whether bridges and cables exist.
    ///
    /// # Errors
    /// The mistakes in the text.
    pub fn step(&self, text: &str) -> Result<Step, ConfError> {
        read::step(self, text)
    }

    pub fn balancers(&self) -> impl Iterator<Item = &Balancer> {
        self.boards.iter().filter_map(|board| board.balancer.as_ref())
    }

    /// The cables in steps that may belong to a bridge, with their lines.
    pub fn referenced_cables(&self) -> impl Iterator<Item = (&str, usize)> {
        let own_cables: BTreeSet<_> = self.own_cables().collect();
        let cables = self.steps.iter().filter_map(|step| Some((step.action.cable()?, step.line)));
        cables.filter(move |(cable, _)| !own_cables.contains(*cable))
    }

    /// The cables that belong to programs, boards and balancers.
    pub(crate) fn own_cables(&self) -> impl Iterator<Item = String> {
        let programs =
            self.boards.iter().flat_map(|board| &board.programs).map(|program| &program.name);
        let boards = self.boards.iter().map(|board| &board.name);
        let names = programs.chain(boards).chain(self.balancers().map(|balancer| &balancer.name));
        names.cloned().chain(self.balancers().flat_map(Balancer::cables))
    }

    /// The bridges in steps and expectations, with their lines.
    pub fn referenced_bridges(&self) -> impl Iterator<Item = (&str, usize)> {
        let steps = self.steps.iter().filter_map(|step| Some((step.action.bridge()?, step.line)));
        let expectations = self.expectations.iter();
        steps.chain(
            expectations.filter_map(|expected| Some((expected.condition.bridge()?, expected.line))),
        )
    }
}

impl Condition {
    fn bridge(&self) -> Option<&str> {
        match self {
            Self::Connected(name) | Self::Disconnected(name) => Some(name),
            _ => None,
        }
    }
}
