//! An index of the system's bridges, with which the ledger finds the bridge behind a session.
//!
//! Each bridge has two sessions: one at its *local* broker, whose config file defines it, and one
//! at the remote broker.

use std::collections::{BTreeMap, BTreeSet};

use super::SessionKey;
use crate::trace::{BridgeFacts, Endpoint};

#[derive(Debug, Default)]
pub(super) struct Bridges {
    /// The remote broker of each is the one to which it has last connected, or else that of its first address.
    pub(super) all: Vec<BridgeFacts>,
    /// The same bridges, each with its first address.
    pub(super) configured: Vec<BridgeFacts>,
    /// The indexes in `all` of the bridges that have a session, at either end.
    by_session: BTreeMap<SessionKey, Vec<usize>>,
    /// The indexes in `all` of the bridges that begin or end at each broker.
    by_broker: BTreeMap<Endpoint, Vec<usize>>,
}

impl Bridges {
    pub(super) fn new(all: Vec<BridgeFacts>, configured: Vec<BridgeFacts>) -> Self {
        let mut bridges = Self::default();
        for (index, bridge) in all.iter().enumerate() {
            for broker in BTreeSet::from([&bridge.local, &bridge.remote, &configured[index].remote])
            {
                bridges.by_broker.entry(broker.clone()).or_default().push(index);
            }
            for session in [bridge.local_key(), bridge.remote_key()] {
                bridges.by_session.entry(session).or_default().push(index);
            }
        }
        Self { all, configured, ..bridges }
    }

    /// The bridges that have this session at one of their ends.
    pub(super) fn of(&self, session: &SessionKey) -> impl Iterator<Item = &BridgeFacts> + use<'_> {
        self.by_session.get(session).into_iter().flatten().map(|index| &self.all[*index])
    }

    /// The bridges that begin or end at a broker now.
    pub(super) fn touching(&self, broker: &Endpoint) -> impl Iterator<Item = &BridgeFacts> {
        let bridges =
            self.by_broker.get(broker).into_iter().flatten().map(|index| &self.all[*index]);
        bridges.filter(move |bridge| [&bridge.local, &bridge.remote].contains(&broker))
    }

    /// The same, and a bridge at a later address once more, with its first.
    pub(super) fn at(&self, broker: &Endpoint) -> Vec<&BridgeFacts> {
        let indexes = self.by_broker.get(broker).into_iter().flatten();
        let both = indexes.flat_map(|index| [&self.all[*index], &self.configured[*index]]);
        let mut found: Vec<_> =
            both.filter(|it| [&it.local, &it.remote].contains(&broker)).collect();
        found.dedup_by_key(|bridge| (&bridge.cable, &bridge.remote));
        found
    }

    /// The bridge that a broker's event names. It has the name of its cable.
    pub(super) fn named(&self, name: &str) -> Option<&BridgeFacts> {
        self.all.iter().find(|bridge| bridge.cable.as_str() == name)
    }

    /// The bridge that has this session at its own broker.
    pub(super) fn local(&self, session: &SessionKey) -> Option<&BridgeFacts> {
        self.of(session).find(|bridge| bridge.is_local(session))
    }
}
