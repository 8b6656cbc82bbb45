//! [Released](super) methods that Twinboard itself no longer calls, except in tests. They forward
//! to the code that has replaced them.

use std::ops::ControlFlow;
use std::time::Duration;

use twinboard_configuration::system::Command;
use twinboard_messaging::program::SensorState;

use crate::run::timeline::Controller;
use crate::world::Snapshot;
use crate::world::snapshot::ProgramView;

impl Controller {
    /// Carries out the commands in order. Of several jumps in a row only the last one is done,
    /// because dragging the slider sends many.
    pub fn execute(&mut self, commands: impl Iterator<Item = Command>) -> ControlFlow<()> {
        self.handle(commands.map(Into::into))
    }
}

impl Snapshot {
    /// Since when what a program shows of another board's sensor may be old: it gets no messages, a bridge on the way is
    /// down, or the programs that publish the state are away.
    pub fn old_since(&self, program: &ProgramView, sensor: &SensorState) -> Option<Duration> {
        self.crossings().old_since(program, sensor)
    }
}
