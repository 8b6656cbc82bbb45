//! Finds two clients with one client id. A connection that its own client has ended is not taken over, even if the next
//! CONNECT of that client reaches the broker first. So a takeover stays open until the older connection has ended.

use std::collections::{BTreeMap, BTreeSet};

use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

#[derive(Debug, Clone, Default)]
pub(super) struct Takeovers {
    /// The open connections whose client id a newer one has, each with the names of both clients.
    replaced: BTreeMap<u64, (SessionKey, String)>,
    /// The open connections whose clients have sent DISCONNECT, or have ended.
    ending: BTreeSet<u64>,
}

impl Takeovers {
    pub(super) fn begin(&mut self, connection: u64, session: SessionKey, clients: String) {
        self.replaced.insert(connection, (session, clients));
    }

    pub(super) fn note_end(&mut self, connection: u64) {
        self.ending.insert(connection);
    }

    /// A client that has lost its connection may leave its socket open.
    pub(super) fn add_open(&self, causes: &mut Causes) {
        for (_, (session, clients)) in
            self.replaced.iter().filter(|(own, _)| !self.ending.contains(own))
        {
            report(session, clients, causes);
        }
    }

    pub(super) fn end(&mut self, connection: u64, causes: &mut Causes) {
        let is_own_end = self.ending.remove(&connection);
        if let Some((session, clients)) = self.replaced.remove(&connection).filter(|_| !is_own_end)
        {
            report(&session, &clients, causes);
        }
    }
}

pub(super) fn report(session: &SessionKey, clients: &str, causes: &mut Causes) {
    let SessionKey { broker, client } = session;
    causes.add(Cause::SameId, session, || {
        format!(
            "two clients have the same id `{client}` at `{broker}`, and each ends the connection of the other: {clients}"
        )
    });
}
