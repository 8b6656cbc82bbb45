//! Lets a [relay](super) go on after a restart of its broker or of Twinboard, as after a cut.
//! Otherwise it would subscribe anew, and bring old retained messages over newer ones.
//!
//! A resumed session does not tell what it has subscribed to, so a file in the board's state does.
//! A relay that is not in that file subscribes to all its filters. So does one whose engines, client
//! ids or `try_private` have changed. A rule with a new QoS renews only its own subscription.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use twinboard_messaging::mqtt::{BridgeRules, Direction, Filter, QoS};

use crate::world::live::data::json;

/// How far a relay has got at one of its brokers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The subscriptions that its present session has been granted, each with the requested QoS.
    pub granted: BTreeMap<Filter, QoS>,
    /// The filters whose retained messages the other broker has not got yet.
    pub owed: BTreeSet<Filter>,
    /// The start of the broker for which `granted` holds, if a start can lose subscriptions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_start: Option<SystemTime>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct SavedRelay {
    sessions: String,
    /// The two filters of each rule that subscribes, for the local and for the remote broker.
    routes: [Vec<[Filter; 2]>; 2],
    progress: [Progress; 2],
}

/// The relays of one board, by the names of their bridges. All copies share them.
#[derive(Clone)]
pub(super) struct RelayMemory {
    file: PathBuf,
    relays: Arc<Mutex<BTreeMap<String, SavedRelay>>>,
}

impl RelayMemory {
    /// Reads the file, and forgets the bridges that are no relays now: another engine may change
    /// their sessions.
    pub(super) fn open(file: PathBuf, is_relay: impl Fn(&str) -> bool) -> Self {
        let mut relays: BTreeMap<String, SavedRelay> = json::read(&file).unwrap_or_default();
        if relays.extract_if(.., |name, _| !is_relay(name)).count() > 0 {
            json::write(&file, &relays);
        }
        Self { file, relays: Arc::new(Mutex::new(relays)) }
    }

    /// Whether a relay has run with other `sessions` than these: see [`Self::recall`].
    pub(super) fn had_other_sessions(&self, name: &str, sessions: &str) -> bool {
        self.relays.lock().get(name).is_some_and(|last| last.sessions != sessions)
    }

    /// How far a new relay is at its two brokers. `sessions` names all that its sessions depend on
    /// besides its rules; if that has changed, it subscribes anew.
    pub(super) fn recall(
        &self,
        name: &str,
        sessions: String,
        rules: &BridgeRules,
    ) -> [Progress; 2] {
        let routes = [Direction::Out, Direction::In].map(|way| {
            let subscribing = rules.subscribing(way).map(|(_, rule)| rule);
            subscribing
                .map(|rule| [way, way.opposite()].map(|at| rule.filter(at).clone()))
                .collect()
        });
        let mut relay = SavedRelay { sessions, routes, progress: Default::default() };
        let mut relays = self.relays.lock();
        if let Some(last) = relays.get(name) {
            for (side, progress) in relay.progress.iter_mut().enumerate() {
                if last.sessions == relay.sessions {
                    progress.granted.clone_from(&last.progress[side].granted);
                    progress.broker_start = last.progress[side].broker_start;
                }
                // The session may still have the filter of a new rule, from an even older one.
                let owed = relay.routes[side].iter().filter(|route| {
                    !last.routes[side].contains(route)
                        || last.progress[side].owed.contains(&route[0])
                });
                progress.owed = owed.map(|[filter, _]| filter.clone()).collect();
            }
        }
        let progress = relay.progress.clone();
        if relays.get(name) != Some(&relay) {
            relays.insert(name.to_owned(), relay);
            json::write(&self.file, &*relays);
        }
        progress
    }

    /// Saves how far a relay has got. It must not wait for its end, because Twinboard may be killed.
    pub(super) fn keep(&self, name: &str, progress: [&Progress; 2]) {
        let mut relays = self.relays.lock();
        if let Some(relay) = relays.get_mut(name)
            && relay.progress.each_ref() != progress
        {
            relay.progress = progress.map(Progress::clone);
            json::write(&self.file, &*relays);
        }
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::mosquitto::Config;

    use super::*;

    #[test]
    fn subscriptions_are_recalled_only_while_the_sessions_are_the_relays_own() {
        const FILE: &str = r#"{"b": {"sessions": "same", "routes": [[], [["a/#", "a/#"]]],
            "progress": [{"granted": {}, "owed": []}, {"granted": {"a/#": 1}, "owed": [],
            "broker_start": {"secs_since_epoch": 1, "nanos_since_epoch": 0}}]}}"#;
        let conf = Config::parse("b.conf", "connection b\naddress a\ntopic a/# in 1\n", "host");
        let rules = conf.expect("valid").settings.bridges.remove(0).rules;
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("relays.json");
        for (text, was_relay, sessions, count) in [
            (FILE, true, "same", 1),
            (FILE, true, "other", 0),
            (FILE, false, "same", 0),
            (&FILE[..50], true, "same", 0),
        ] {
            std::fs::write(&file, text).expect("written");
            RelayMemory::open(file.clone(), |_| was_relay);
            let memory = RelayMemory::open(file.clone(), |_| true);
            let [_, remote] = memory.recall("b", sessions.to_owned(), &rules);
            assert_eq!((remote.granted.len(), remote.owed.len()), (count, 0));
            assert_eq!(remote.broker_start.is_some(), count > 0);
        }
    }
}
