//! Finds out whether another client keeps taking over the connection of a program.

use crate::verdict::Diagnosis;
use crate::world::snapshot::{ProgramView, Snapshot};

impl Snapshot {
    /// The diagnosis of a shared client id, while the takeovers go on.
    pub fn takeovers(&self, program: &ProgramView) -> Option<&Diagnosis> {
        let id = &program.setup.facts.session.client_id;
        let mut causes = self.lab.causes.iter();
        causes.find(|found| {
            found.cause.is_twin() && !found.is_outdated && found.session.client == *id
        })
    }
}
