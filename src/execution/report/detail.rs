//! The parts of a run's report besides the verdict: the boards and bridges of the system, the
//! commands and faults with their times, and the delivery times. The HTML report draws them, and
//! the JSON report has them under the names of these fields.

use std::time::Duration;

use serde::Serialize;
use twinboard_configuration::system::{Host, Role, System};

use crate::report::history::{Mark, NumbersReport, PathTimes, RunHistory};
use crate::trace::BridgeFacts;

/// The system, the timeline and the delivery times of a run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Detail {
    pub title: String,
    /// The start time, in seconds since 1970.
    pub began_s: u64,
    pub topology: Topology,
    /// Commands and effects of faults, in order of time.
    pub timeline: Vec<Mark>,
    /// The number of later effects of faults that are not in `timeline`. It has all commands.
    pub left_out: u64,
    /// The time between the first and the last trace entry, in seconds.
    pub seconds: f64,
    /// The delivery times of each path.
    pub ways: Vec<PathTimes>,
    /// The numbered test messages that each program has received.
    pub numbers: Vec<NumbersReport>,
    /// All delivery times, the shortest first.
    #[serde(skip)]
    pub times: Vec<Duration>,
}

/// The boards of a system, and the bridges between them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Topology {
    /// In the order of the scenario.
    pub boards: Vec<BoardReport>,
    /// In the order of their boards.
    pub bridges: Vec<BridgeReport>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct BoardReport {
    /// The unique name.
    pub name: String,
    /// The title, for example "Board 1".
    pub title: String,
    /// The engine of the broker, for example `native`.
    pub engine: String,
    /// The name and the kind of each program and balancer.
    pub programs: Vec<(String, String)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct BridgeReport {
    /// The `connection` name.
    pub name: String,
    /// The board that runs the bridge.
    pub from: String,
    /// The board to which the bridge connects, or an address outside the system.
    pub to: String,
    /// The `topic` lines.
    pub rules: Vec<String>,
}

impl Topology {
    pub fn of(system: &System) -> Self {
        let board = |board: &Host| BoardReport {
            name: board.name.to_string(),
            title: board.title.clone(),
            engine: board.broker().map_or("no broker", |broker| broker.engine.name()).to_owned(),
            programs: board
                .nodes
                .iter()
                .filter_map(|node| match &node.role {
                    Role::Program(program) => {
                        Some((node.name.to_string(), program.setup.facts.about.clone()))
                    }
                    Role::Balancer(_) => Some((node.name.to_string(), "balancer".to_owned())),
                    Role::Broker(_) => None,
                })
                .collect(),
        };
        let bridges = BridgeFacts::of(system).into_iter().map(|facts| BridgeReport {
            name: facts.cable.to_string(),
            from: facts.local.to_string(),
            to: facts.remote.to_string(),
            rules: facts.rules.iter().map(ToString::to_string).collect(),
        });
        Self { boards: system.hosts.iter().map(board).collect(), bridges: bridges.collect() }
    }
}

impl Detail {
    /// The details of a run, from its history. `title` is the title of the scenario.
    pub fn new(title: &str, topology: Topology, history: &RunHistory) -> Self {
        let (began, ended) = history.between.unwrap_or_default();
        let (ways, times) = history.timings();
        Self {
            title: title.to_owned(),
            began_s: history.ledger.wall_clock.time(began).as_secs(),
            topology,
            timeline: history.marks.all.clone(),
            left_out: history.marks.left_out,
            seconds: ended.saturating_sub(began).as_secs_f64(),
            ways,
            numbers: history.numbers(),
            times,
        }
    }
}
