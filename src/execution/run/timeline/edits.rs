//! Lets an edit be a step of a simulated run, which acts from its time on, as in real time.
//!
//! At the very start of a run, and if it changes a script that is playing, an edit instead makes a new
//! run, which is played up to the same time.

use std::sync::Arc;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, System};

use super::Timeline;

impl Timeline {
    /// Whether the change to this system is a step.
    pub(super) fn takes_as_step(&self, new: &System) -> bool {
        !self.moment().at.is_zero() && !self.changes_playing_script(new)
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
