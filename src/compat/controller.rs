//! The released way to give commands to a [`Controller`].

use std::ops::ControlFlow;

use crate::run::timeline::Controller;
use crate::system::Command;

impl Controller {
    /// Carries out the commands in order. Of several jumps in a row only the last one is done,
    /// because dragging the slider sends many.
    pub fn execute(&mut self, commands: impl Iterator<Item = Command>) -> ControlFlow<()> {
        self.handle(commands.map(Into::into))
    }
}
