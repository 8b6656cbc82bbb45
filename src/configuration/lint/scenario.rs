//! Runs the linter on a scenario, which also tells it what the programs publish and subscribe to.
//!
//! The constructors of the runnable `system::System` are here as well, because that system carries
//! the linter's findings, and its module may not import the linter.

use super::examination::{Depth, Examined, examine};
use super::{Client, Finding, Node, System, check};
use crate::conf::mosquitto::Config;
use crate::conf::scenario::{Board, Program, Scenario, StepAction};
use crate::conf::{Engine, Mistake};
use crate::files::folder::{CheckedScenario, Folder, PartialScenario};

impl crate::system::System {
    /// The system of an opened folder. If the folder has adapted copies of a user's config files,
    /// the findings are about the originals.
    pub fn of_folder(folder: &Folder, mut scenario: CheckedScenario) -> Result<Self, String> {
        let secrets_of_originals = folder.secrets_of_originals().into();
        let Some(project) = &folder.project else {
            return Ok(Self { secrets_of_originals, ..Self::new(&folder.name, scenario)? });
        };
        // What an engine cannot do is said about the user's own lines.
        for (board, text) in scenario.scenario.boards.iter().zip(&mut scenario.texts) {
            let original =
                board.conf.as_ref().and_then(|file| folder.home.originals.brokers.get(file));
            if let Some(original) = original.filter(|original| original.copy == text.text) {
                text.origins.point_to(original.users_lines());
            }
        }
        let findings = check(&System::of_project(project)).into();
        Ok(Self { findings, secrets_of_originals, ..Self::build(&folder.name, scenario)? })
    }

    /// Builds the system of a scenario, with the linter's findings.
    ///
    /// # Errors
    /// In words, when a listener's address cannot be resolved, when a program has no broker to
    /// connect to, or when an engine cannot do what a conf asks.
    pub fn new(name: &str, scenario: CheckedScenario) -> Result<Self, String> {
        let findings = check_scenario(&scenario).into();
        Ok(Self { findings, ..Self::build(name, scenario)? })
    }
}

/// The findings for a scenario without mistakes.
pub fn check_scenario(opened: &CheckedScenario) -> Vec<Finding> {
    check_for_lab(&System::of_scenario(opened), Depth::Fixes).findings()
}

/// The findings for a scenario that is to run. The bugs of old versions of mosquitto are left to
/// `check --losses`, and to the dialog that saves files for real machines.
pub fn check_for_lab(system: &System, depth: Depth) -> Examined {
    examine(system, depth, |finding| !finding.is_about_old_mosquitto())
}

impl System {
    pub fn of_scenario(opened: &CheckedScenario) -> Self {
        let confs = opened.confs.iter().map(|conf| Some(conf.clone())).collect();
        system(&opened.scenario, confs, Vec::new())
    }
}

/// The linter's view of a scenario that may have mistakes.
pub fn partial_system(partial: PartialScenario) -> System {
    let PartialScenario { scenario, confs, mistakes, .. } = partial;
    system(&scenario, confs, mistakes)
}

/// The linter's view of a scenario.
pub(super) fn system(
    scenario: &Scenario,
    confs: Vec<Option<Config>>,
    mistakes: Vec<Mistake>,
) -> System {
    let boards = scenario.boards.iter().zip(confs).filter(|(board, _)| board.has_broker());
    // A visitor is a program with an `address`, which may lead to the broker of another
    // board.
    let visitors: Vec<_> = scenario
        .boards
        .iter()
        .flat_map(|board| &board.programs)
        .filter_map(|program| Some((program, program.address.as_ref()?)))
        .collect();
    let balancers: Vec<_> = scenario.balancers().collect();
    let node = |(board, conf): (&Board, Option<Config>)| {
        let mut conf = conf?;
        if board.engine == Engine::Mosquitto {
            conf.settings.set_like_mosquitto();
            conf.count_plugin_as_persistence();
        } else if board.engine != Engine::Native {
            conf.deployment.other_broker = Some(board.engine.name());
        }
        conf.deployment.is_external = matches!(board.engine, Engine::Remote(_));
        let ports = conf.ports();
        let is_behind_balancer = |port| {
            balancers
                .iter()
                .any(|balancer| balancer.port == port && balancer.targets.contains(&board.name))
        };
        let visitors = visitors.iter().filter(|(_, to)| {
            to.is_loopback() && (ports.contains(&to.port) || is_behind_balancer(to.port))
        });
        let residents = board.programs.iter().filter(|program| program.address.is_none());
        let clients = residents.chain(visitors.map(|(program, _)| *program)).map(|program| {
            let port = program
                .address
                .as_ref()
                .map(|to| to.port)
                .filter(|port| ports.contains(port))
                .or(ports.iter().copied().next());
            conf.programs.logins.insert(
                program.name.clone(),
                (program.link.username.clone(), port.unwrap_or_default()),
            );
            if program.setup.command().is_some() {
                conf.programs.commands.push(program.name.clone());
            }
            client(scenario, program)
        });
        Some(Node { name: board.name.clone(), clients: clients.collect(), conf })
    };
    System { nodes: boards.filter_map(node).collect(), mistakes }
}

fn client(scenario: &Scenario, program: &Program) -> Client {
    let from_script = scenario.steps.iter().filter_map(|step| match &step.action {
        StepAction::Message { program: publisher, message } if *publisher == program.name => {
            Some((message.topic.clone(), message.qos))
        }
        _ => None,
    });
    let facts = &program.setup.facts;
    let publishes = facts.publishes.iter().cloned().chain(from_script).collect();
    Client { id: program.name.clone(), publishes, subscribes: facts.subscribes.clone() }
}

#[cfg(test)]
mod tests {
    use super::check_scenario;
    use crate::conf::builtin;
    use crate::files::folder::Folder;

    #[test]
    fn built_in_scenarios_have_no_findings() {
        for name in builtin::NAMES {
            let opened = Folder::builtin(name).expect("a built-in scenario").open("host");
            let findings = check_scenario(&opened.unwrap_or_else(|error| panic!("{error}")));
            assert!(findings.is_empty(), "{name}: {findings:#?}");
        }
    }

    #[test]
    fn topics_of_programs_are_checked() {
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        let bridge = folder.files.get_mut("board2.conf").expect("a file");
        *bridge = bridge.replace("topic sensors/card1 in 2", "topic sensor/card1 in 1");
        let line = (1..).zip(bridge.lines()).find(|(_, line)| line.contains("sensor/card1"));
        let (line, _) = line.expect("the changed rule");
        let findings = check_scenario(&folder.open("host").expect("a scenario"));
        let found: Vec<_> = findings.iter().map(|finding| (finding.id, finding.line)).collect();
        assert_eq!(found, [("idle-rule", Some(line))], "{findings:#?}");
        let bridge = folder.files.get_mut("board2.conf").expect("a file");
        *bridge = bridge.replace("topic sensor/card1 in 1", "topic sensors/card1 in 1");
        let findings = check_scenario(&folder.open("host").expect("a scenario"));
        assert_eq!(findings.iter().map(|finding| finding.id).collect::<Vec<_>>(), ["qos-cap"]);
    }
}
