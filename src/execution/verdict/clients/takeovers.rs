//! Finds two clients with one client id, by their takeovers.
//!
//! A connection that its own client has ended is not taken over, even if the next CONNECT of that
//! client reaches the broker first. So a takeover stays open until the older connection has ended.
//!
//! A second client notices that its connection was ended, and closes it. A device that has slept or
//! was reset does not: it has forgotten the older connection.

use std::collections::{BTreeMap, BTreeSet};

use crate::verdict::causes::{Cause, Causes};
use crate::verdict::tracker::SessionKey;

#[derive(Debug, Clone, Default)]
pub(super) struct Takeovers {
    /// The open connections whose client id a newer one has.
    replaced: BTreeMap<u64, Takeover>,
    /// The open connections whose clients have sent DISCONNECT, have closed them, or have ended.
    ending: BTreeSet<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct Takeover {
    pub session: SessionKey,
    /// The names of the older and the newer client.
    pub clients: String,
    /// Whether both connections have the same CONNECT, and come from the same program or machine.
    pub may_be_one: bool,
    /// Whether one is a built-in program, and the other a client of the user.
    pub is_with_built_in: bool,
}

impl Takeovers {
    pub(super) fn begin(&mut self, connection: u64, takeover: Takeover) {
        self.replaced.insert(connection, takeover);
    }

    /// Notes that the client itself is ending this connection.
    pub(super) fn note_end(&mut self, connection: u64) {
        self.ending.insert(connection);
    }

    pub(super) fn is_replaced(&self, connection: u64) -> bool {
        self.replaced.contains_key(&connection)
    }

    /// Reports the takeovers whose older connection has not ended: its client may never close the
    /// socket.
    pub(super) fn add_open(&self, causes: &mut Causes) {
        for (_, takeover) in
            self.replaced.iter().filter(|(number, _)| !self.ending.contains(number))
        {
            takeover.report(false, causes);
        }
    }

    /// Records the end of a connection, and reports its takeover, if any. `is_noticed` says that
    /// the client has closed the connection, too. Returns whether the client has ended it first.
    pub(super) fn end(&mut self, connection: u64, is_noticed: bool, causes: &mut Causes) -> bool {
        let is_by_client = self.ending.remove(&connection);
        if let Some(takeover) = self.replaced.remove(&connection)
            && !is_by_client
        {
            takeover.report(is_noticed, causes);
        }
        is_by_client
    }
}

impl Takeover {
    pub(super) fn report(&self, is_noticed: bool, causes: &mut Causes) {
        let Self { session: session @ SessionKey { broker, client }, clients, may_be_one, .. } =
            self;
        if *may_be_one && !is_noticed {
            causes.add(Cause::LeftOpen, session, || {
                format!(
                    "`{client}` connected to `{broker}` while its last connection was still open. \
                     A device does that when it sleeps or resets, and so does a second client with \
                     the same id"
                )
            });
        } else {
            let cause = if self.is_with_built_in { Cause::IdOfBuiltIn } else { Cause::SameId };
            causes.add(cause, session, || {
                format!(
                    "two clients have the same id `{client}` at `{broker}`, and each ends the \
                     connection of the other: {clients}"
                )
            });
        }
    }
}
