//! The schedules that the [judge](super) plays: script steps, each with a pause after it.
//!
//! A failure prints its schedule as text: a line `seed 7`, and then a line for each step, such as
//! `kill the lab and start it; 0.5`. The files in `tests/fixtures/schedules` have the same form. They keep
//! the cases that few seeds reach, as regression tests.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::files::folder::{CheckedScenario, Folder};
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Command, System};
use twinboard_execution::world::sim::World;
use twinboard_messaging::program::Link;

use super::claims::Falsehood;

const CLOSE_LAB: &str = "close the lab and start it";
const KILL_LAB: &str = "kill the lab and start it";

/// A system, and the names that its schedules can use.
pub(super) struct Lab {
    scenario: CheckedScenario,
    pub folder: Folder,
    pub system: Arc<System>,
    pub cables: Vec<String>,
    /// For each subscription of a program, a topic that it matches; and one that nobody subscribes to.
    pub topics: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Schedule {
    /// It also decides the latencies of the world.
    pub seed: u64,
    pub steps: Vec<Step>,
}

#[derive(Clone)]
pub(super) struct Step {
    pub action: Action,
    /// The time until the next step.
    pub pause: Duration,
}

#[derive(Clone)]
pub(super) enum Action {
    /// One step, in the words of a scenario's script.
    Script(String),
    /// Closes or kills the whole lab, and starts it again from its disks.
    RestartLab { cleanly: bool },
    /// Replaces the `topic` line with this index in a config file, and applies the files.
    EditRule { file: String, index: usize, rule: String },
}

impl Lab {
    pub(super) fn builtin(name: &str) -> Self {
        Self::of(&Folder::builtin(name).expect("a built-in system"))
    }

    pub(super) fn of(folder: &Folder) -> Self {
        let open = || folder.open("host").expect("its files are valid");
        let system = Arc::new(System::build(&folder.name, open()).expect("a system"));
        let cables = World::new(Arc::clone(&system), 0).expect("a world").snapshot().cables;
        let filters = system.programs().flat_map(|(.., program)| &program.setup.facts.subscribes);
        let topics = filters.map(|(filter, _)| filter.as_str().replace(['#', '+'], "x"));
        let topics = topics.filter(|topic| !topic.starts_with("twinboard/"));
        Self {
            scenario: open(),
            folder: folder.clone(),
            cables: cables.iter().map(|cable| cable.name.to_string()).collect(),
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

    /// The user name and the password that all brokers of the system accept, if they want one.
    pub(super) fn login(&self) -> Option<(&str, &str)> {
        self.system.programs().find_map(|(.., program)| {
            program.link.username.as_deref().zip(program.link.password.as_deref())
        })
    }

    /// How a client from outside logs in.
    pub(super) fn link(&self) -> Link {
        let (username, password) = self.login().unzip();
        Link {
            username: username.map(str::to_owned),
            password: password.map(str::to_owned),
            ..Link::default()
        }
    }

    /// The schedules in the system's file, if it has one.
    pub(super) fn kept_schedules(&self) -> Vec<Schedule> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/schedules");
        let file = folder.join(format!("{}.txt", self.system.name));
        if !file.exists() {
            return Vec::new();
        }
        let text = std::fs::read_to_string(file).expect("a text file");
        let mut schedules = Vec::new();
        for line in text.lines().map(str::trim) {
            if let Some(seed) = line.strip_prefix("seed ") {
                schedules.push(Schedule { seed: seed.parse().expect("a seed"), steps: Vec::new() });
            } else if !line.is_empty() && !line.starts_with('#') {
                let schedule = schedules.last_mut().expect("a schedule begins with its seed");
                schedule.steps.push(Step::parse(line));
            }
        }
        schedules
    }
}

impl Step {
    pub(super) fn parse(line: &str) -> Self {
        let (action, seconds) = line.rsplit_once("; ").expect("a step and its pause");
        let pause = Duration::from_secs_f64(seconds.parse().expect("seconds"));
        Self { action: Action::parse(action), pause }
    }
}

impl Action {
    /// An edit has the form `edit board2.conf 0 topic sensors/card1 out 2`.
    pub(super) fn parse(text: &str) -> Self {
        if let ["edit", file, index, rule] = text.splitn(4, ' ').collect::<Vec<_>>()[..] {
            let index = index.parse().expect("the index of a rule");
            return Self::EditRule { file: file.to_owned(), index, rule: rule.to_owned() };
        }
        match text {
            CLOSE_LAB => Self::RestartLab { cleanly: true },
            KILL_LAB => Self::RestartLab { cleanly: false },
            _ => Self::Script(text.to_owned()),
        }
    }
}

/// The `topic` lines of a config file.
pub(super) fn rules_in(conf: &str) -> impl Iterator<Item = &str> {
    conf.lines().filter(|line| line.starts_with("topic "))
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}", self.seed)?;
        for step in &self.steps {
            let action = match &step.action {
                Action::Script(text) => text,
                Action::RestartLab { cleanly: true } => CLOSE_LAB,
                Action::RestartLab { cleanly: false } => KILL_LAB,
                Action::EditRule { file, index, rule } => &format!("edit {file} {index} {rule}"),
            };
            writeln!(f, "    {action}; {:.6}", step.pause.as_secs_f64())?;
        }
        Ok(())
    }
}
