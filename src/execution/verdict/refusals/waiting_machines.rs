//! Finds the machines of a pair that turn clients away while they wait for their partners. Such a
//! machine closes each connection without a CONNACK and without an event, so `refusals` would find
//! no reason, and would say so for each client.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::StateChange;

use super::REFUSAL_TIME;
use crate::trace::Connection;
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::protocol::ProtocolChecker;
use crate::verdict::tracker::SessionKey;

/// At a normal start, a machine turns clients away for less than this time.
const NORMAL_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default)]
pub(super) struct WaitingMachines {
    /// The native brokers that serve clients now, and since when.
    serving: BTreeMap<HostName, Duration>,
    /// When each machine first turned a client away in its present wait.
    refusing_since: BTreeMap<HostName, Duration>,
    reported: BTreeSet<HostName>,
}

impl WaitingMachines {
    pub(super) fn state_changed(&mut self, board: &HostName, change: &StateChange, at: Duration) {
        match change {
            StateChange::Restored(_) => self.serving.insert(board.clone(), at),
            StateChange::Stopped => self.serving.remove(board),
            StateChange::Copied(_)
            | StateChange::SessionEnded(_)
            | StateChange::SessionLost(_)
            | StateChange::SessionMoved(_)
            | StateChange::Presubscribed { .. } => return,
        };
        self.refusing_since.remove(board);
    }

    /// Follows a connection that was closed without an answer to its CONNECT. Returns whether a
    /// waiting machine has done that.
    pub(super) fn has_turned_away(
        &mut self,
        connection: &Connection,
        at: Duration,
        protocol: &ProtocolChecker,
        causes: &mut Causes,
    ) -> bool {
        let target = &connection.target;
        let Some(board) = target.as_board() else { return false };
        let same = &protocol.tracker.same_brokers;
        let pair = same.broker(target);
        let Some(partner) = same.machines(&pair).find(|machine| *machine != board) else {
            return false;
        };
        if let Some(since) = self.serving.get(board) {
            // At the end of its wait, it closes the connections that came too early.
            return at < *since + REFUSAL_TIME;
        }
        let since = *self.refusing_since.entry(board.clone()).or_insert(at);
        if at >= since + NORMAL_WAIT && self.reported.insert(board.clone()) {
            causes.add(Cause::WaitsForPartner, &SessionKey::of_whole_broker(target), || {
                format!("`{board}` refused all clients while it waited for its partner `{partner}`")
            });
        }
        true
    }
}
