//! Recognizes a repeated PUBLISH with QoS 2, in the same way for each kind of client that a program
//! can have. [MQTT-4.3.3-2]
//!
//! MQTT compares only the packet id. But a broker that starts with an older state uses open ids for
//! other messages, so the content counts here, too.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The packet ids between PUBLISH and PUBREL, each with a digest of its message.
#[derive(Debug, Clone, Default)]
pub(super) struct Unreleased(BTreeMap<u16, u64>);

impl Unreleased {
    /// Notes a PUBLISH, and returns whether its message is new.
    pub(super) fn receive(&mut self, id: u16, topic: &str, payload: &[u8], retain: bool) -> bool {
        let mut digest = DefaultHasher::new();
        (topic, payload, retain).hash(&mut digest);
        let digest = digest.finish();
        self.0.insert(id, digest) != Some(digest)
    }

    pub(super) fn contains(&self, id: u16) -> bool {
        self.0.contains_key(&id)
    }

    pub(super) fn release(&mut self, id: u16) {
        self.0.remove(&id);
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
