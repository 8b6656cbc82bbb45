//! Gives placeholders to the secrets that come into a run after its start: in an edit, or in a line
//! of the console. The run goes on with these, so it is the same when it is replayed from a link.

use std::sync::Arc;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::conf::secrets::Secrets;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;

use super::{RunSpec, RunSpecError, Source, open};

/// The secrets behind the placeholders of a run. Only the process that has read the user's files
/// knows them: they are never written, and make no difference between two runs.
#[derive(Debug, Clone, Default)]
pub struct Placeholders(pub(super) Option<Arc<Secrets>>);

impl PartialEq for Placeholders {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl RunSpec {
    /// The edited files without secrets, and their system. `system` is that of `files`.
    pub(crate) fn edit_without_secrets(
        &mut self,
        system: Arc<System>,
        files: &Folder,
    ) -> Result<(Arc<System>, Folder), RunSpecError> {
        let secrets = self.secrets()?;
        let public = files.with_placeholders(secrets);
        if !secrets.has_replaced_any() {
            return Ok((system, public));
        }
        let system = System::of_folder(&public, open(&public)?).map_err(RunSpecError::System)?;
        Ok((Arc::new(system), public))
    }

    /// For a run that begins again with `files`, which have the placeholders of the `old` run.
    pub(crate) fn keep_placeholders_of(&mut self, old: &Self, files: &Folder) {
        self.placeholders = old.placeholders.clone();
        if let Source::Files(folder) = &mut self.scenario {
            folder.clone_from(files);
        }
    }

    pub(crate) fn step_without_secrets(
        &mut self,
        action: StepAction,
    ) -> Result<StepAction, RunSpecError> {
        let Some(line) = action.console_line() else { return Ok(action) };
        Ok(StepAction::Console(self.secrets()?.later_console_line(line).into()))
    }

    fn secrets(&mut self) -> Result<&mut Secrets, RunSpecError> {
        let secrets = match self.placeholders.0.take() {
            Some(secrets) => secrets,
            None => Arc::new(self.scenario.folder()?.public_values()),
        };
        Ok(Arc::make_mut(self.placeholders.0.insert(secrets)))
    }
}
