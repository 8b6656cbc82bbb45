//! Finds out whether another client keeps taking over the connection of a program.

use crate::program::ConnectionState;
use crate::verdict::{Cause, Diagnosis, TWIN_RETURNS_WITHIN};
use crate::world::snapshot::{ProgramView, Snapshot};

impl Snapshot {
    /// The diagnosis of a shared client id, while the takeovers go on.
    pub(crate) fn takeovers(&self, program: &ProgramView) -> Option<&Diagnosis> {
        let (ConnectionState::Online { since, .. } | ConnectionState::Offline { since, .. }) =
            program.state.connection;
        if self.now > since + TWIN_RETURNS_WITHIN {
            return None;
        }
        let id = &program.setup.facts.session.client_id;
        let mut causes = self.lab.causes.iter();
        causes.find(|found| {
            matches!(found.cause, Cause::SameId | Cause::IdOfBuiltIn) && found.session.client == *id
        })
    }
}
