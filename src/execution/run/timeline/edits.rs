//! Lets an edit be a step of a simulated run, which acts from its time on, as in real time.
//!
//! After most edits, a run is played again from its start, to show what the new files would have
//! done. After a switch or a change of the sensors, an old failure would then lose what it had
//! restored. So such an edit is a step, and so is each later one.

use std::sync::Arc;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, Node, Role, System};

use super::Timeline;

impl Timeline {
    /// Whether the change to this system is a step.
    pub(super) fn takes_as_step(&self, new: &System) -> bool {
        if self.changes_playing_script(new) {
            return false;
        }
        if self.spec.last_edit().is_some() {
            return true;
        }
        let old = self.system();
        let mut nodes = old.hosts.iter().flat_map(|host| &host.nodes);
        nodes.any(|node| {
            new.find(&node.name).is_some_and(|edited| differ_in_switches_or_sensors(node, edited))
        })
    }

    /// The rest of such a script may name a sensor that is gone.
    fn changes_playing_script(&self, new: &System) -> bool {
        let [before, after] =
            [&**self.system(), new].map(|system| system.steps.iter().map(|step| &step.action));
        self.script().is_some() && !before.eq(after)
    }

    /// The system and the files must be without secrets.
    pub(super) fn edit(&mut self, system: Arc<System>, files: Arc<Folder>) {
        let step = StepAction::Edit(files.files.clone());
        self.add_step(step, Command::ChangeSystem(system, files));
    }

    /// The system after all edits, also those that are still to come.
    pub(super) fn last_system(&self) -> Arc<System> {
        self.run.later_edit().map_or_else(|| Arc::clone(self.system()), |(system, _)| system)
    }
}

fn differ_in_switches_or_sensors(old: &Node, new: &Node) -> bool {
    if let (Role::Program(old), Role::Program(new)) = (&old.role, &new.role)
        && old.setup.facts.buttons().next().is_some()
        && old.setup.sensors != new.setup.sensors
    {
        return true;
    }
    NodeSwitch::all_of(old) != NodeSwitch::all_of(new)
}
