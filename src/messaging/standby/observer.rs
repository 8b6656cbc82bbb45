//! Notices when a broker starts or stops serving clients, and when its standby has copied its
//! state. No packet shows these changes, but the trace needs them. The observer compares a
//! [`Replica`] with what it saw last, and changes none of its decisions.

use super::Replica;
use crate::broker::StateChange;

/// Follows one [`Replica`] from its start.
#[derive(Debug, Clone, Default)]
pub struct StateObserver {
    is_serving: bool,
    /// Whether the broker's standby had its whole state at the last call.
    is_copied: bool,
}

impl StateObserver {
    /// What has changed since the last call. Call it after the start and after each input, before the outputs take effect.
    pub fn changes(&mut self, replica: &mut Replica) -> Vec<StateChange> {
        let is_copied = matches!(replica, Replica::Pair(pair) if pair.is_copied());
        let handed_over =
            if let Replica::Pair(pair) = replica { pair.handed_over.take() } else { None };
        let broker = replica.broker_mut();
        let before = std::mem::replace(self, Self { is_serving: broker.is_some(), is_copied });
        let Some(broker) = broker else {
            if !before.is_serving {
                return Vec::new();
            }
            // A broker can hand over at the very input that completes its standby's copy.
            let copied = handed_over.filter(|_| !before.is_copied).map(StateChange::Copied);
            return copied.into_iter().chain([StateChange::Stopped]).collect();
        };
        let mut changes = broker.take_state_changes();
        if !before.is_serving {
            changes.push(StateChange::Restored(broker.inventory()));
        }
        if is_copied && !before.is_copied {
            changes.push(StateChange::Copied(broker.inventory()));
        }
        changes
    }
}
