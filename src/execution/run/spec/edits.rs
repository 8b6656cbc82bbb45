//! The edits among the user's steps. Each has all files that run from its time on, while
//! [`RunSpec::scenario`] has those with which the run began.

use std::sync::Arc;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::save::origin::Texts;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Command, System};

use super::{ManualStep, RunSpec, RunSpecError, Source, open};

impl ManualStep {
    /// The new files, if this step is an edit.
    pub(crate) fn edited_files(&self) -> Option<&Texts> {
        let StepAction::Edit(files) = &self.action else { return None };
        Some(files)
    }
}

impl Source {
    pub(super) fn folder_with(&self, files: Texts) -> Result<Folder, RunSpecError> {
        let mut folder = self.folder()?;
        folder.files = files;
        Ok(folder)
    }
}

impl RunSpec {
    /// The index of the last edit among the user's steps.
    pub fn last_edit(&self) -> Option<usize> {
        self.manual_steps.iter().rposition(|step| step.edited_files().is_some())
    }

    /// The files after all edits.
    pub fn last_folder(&self) -> Result<Folder, RunSpecError> {
        match self.manual_steps.iter().rev().find_map(ManualStep::edited_files) {
            Some(files) => self.scenario.folder_with(files.clone()),
            None => self.scenario.folder(),
        }
    }

    /// The scenario of a run that begins with those files.
    pub(crate) fn last_scenario(&self) -> Result<Source, RunSpecError> {
        let folder = self.last_folder()?;
        let is_as_at_first = folder.files == self.scenario.folder()?.files;
        Ok(if is_as_at_first { self.scenario.clone() } else { Source::Files(folder) })
    }

    /// The command for each of the user's steps.
    pub(crate) fn manual_commands(&self) -> Result<Vec<Command>, RunSpecError> {
        let last_edit = self.last_edit();
        let mut commands = Vec::new();
        for (index, step) in self.manual_steps.iter().enumerate() {
            let Some(files) = step.edited_files() else {
                commands.push(to_command(&step.action));
                continue;
            };
            let folder = self.scenario.folder_with(files.clone())?;
            // Findings take long, and the user can only act on those of the last files.
            let system = if Some(index) == last_edit {
                System::of_folder(&folder, open(&folder)?)
            } else {
                System::build(&folder.name, open(&folder)?)
            };
            let system = system.map_err(RunSpecError::System)?;
            commands.push(Command::ChangeSystem(Arc::new(system), Arc::new(folder)));
        }
        Ok(commands)
    }
}
