//! Collects the [`Record`]s of the journal's next commit. A message is stored once, from the first
//! record that refers to it until the last such reference has ended.

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_messaging::broker::{MessageId, Record, StoredState};
use twinboard_messaging::mqtt::{ClientId, Message};

/// A message that the broker has accepted. Later messages have higher ids, also after a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Accepted {
    pub id: MessageId,
    pub message: Arc<Message>,
    /// `None` if the message is from the disk.
    pub publisher: Option<ClientId>,
}

impl Accepted {
    pub(super) fn restore(stored: &StoredState, id: MessageId) -> Self {
        Self { id, message: Arc::clone(&stored.messages[&id]), publisher: None }
    }
}

#[derive(Debug, Default)]
pub(super) struct Records {
    unsaved: Vec<Record>,
    references: BTreeMap<MessageId, usize>,
}

impl Records {
    pub(super) fn restore(stored: &StoredState) -> Self {
        let retained = stored.retained.values().map(|retained| retained.id);
        let deliveries = stored.sessions.values().flat_map(|session| session.deliveries.values());
        let mut references = BTreeMap::new();
        for id in retained.chain(deliveries.map(|delivery| delivery.id)) {
            *references.entry(id).or_default() += 1;
        }
        Self { unsaved: Vec::new(), references }
    }

    pub(super) fn push(&mut self, record: Record) {
        self.unsaved.push(record);
    }

    /// Call this before the record that refers to the message.
    pub(super) fn add_reference(&mut self, Accepted { id, message, .. }: &Accepted) {
        let count = self.references.entry(*id).or_default();
        *count += 1;
        if *count == 1 {
            self.push(Record::Message { id: *id, message: Arc::clone(message) });
        }
    }

    /// Call this after the record that has ended the reference.
    pub(super) fn remove_reference(&mut self, id: MessageId) {
        let count = self.references.get_mut(&id).expect("each reference is counted");
        *count -= 1;
        if *count == 0 {
            self.references.remove(&id);
            self.push(Record::DropMessage { id });
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unsaved.is_empty()
    }

    pub(super) fn take(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.unsaved)
    }
}
