//! The messages of the [backlog](super), and their records for the store.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use crate::broker::storage::commit_buffer::CommitBuffer;
use crate::broker::storage::durable::{
    BACKLOG, MessageId, Record, SessionKind, Stage, StoredDelivery, StoredState,
};
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::ClientId;

/// With this many new messages that are not computed yet, publishers wait.
const MAX_WAITING: usize = 10;
/// A subscriber with a clean session is disconnected when this many computed messages wait for it.
pub(super) const MAX_UNCLEARED: usize = 1_000;
/// After a start, the subscribers that a standby has held come in before anything is computed.
pub(super) const FIRST_WAIT: Duration = Duration::from_millis(500);

/// The longest time until a full backlog is computed. It has `restored` messages from before the
/// start, and each message takes at most `longest_work`.
pub fn longest_backlog_time(restored: usize, longest_work: Duration) -> Duration {
    // One more, for the computation that has just ended.
    let count = restored + MAX_WAITING + 1;
    FIRST_WAIT + longest_work * u32::try_from(count).unwrap_or(u32::MAX)
}

#[derive(Debug, Clone)]
struct Item {
    /// Its place in the stored queue.
    number: u64,
    numbered: NumberedMessage,
    /// Whether it is from before this start.
    is_restored: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Backlog {
    /// The messages that are not computed yet. The broker works on the first.
    waiting: VecDeque<Item>,
    /// The lowest id in `waiting`. A copy that a bridge's rule renames has a higher one.
    held_from: Option<MessageId>,
    computed: Vec<Item>,
    /// Each new message takes a place, and each computation frees one. So a publisher waits for
    /// one computation at most, also behind many restored messages.
    taken_places: usize,
    next_number: u64,
}

impl Backlog {
    pub(super) fn restore(&mut self, stored: &StoredState, commits: &mut CommitBuffer) {
        for (number, StoredDelivery { id, .. }) in stored.backlog().into_iter().flatten() {
            let numbered = NumberedMessage { id: *id, message: stored.messages[id].clone() };
            commits.restore_ref(&numbered);
            self.push(Item { number: *number, numbered, is_restored: true });
        }
    }

    /// How many messages are not cleared.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.computed.len()
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn has_computed(&self) -> bool {
        !self.computed.is_empty()
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = &NumberedMessage> {
        self.waiting.iter().map(|item| &item.numbered)
    }

    /// Whether publishers must wait.
    pub(crate) fn is_full(&self) -> bool {
        self.taken_places >= MAX_WAITING
    }

    /// Whether a message must not be sent yet.
    #[inline]
    pub(crate) fn holds(&self, numbered: &NumberedMessage) -> bool {
        self.held_from.is_some_and(|first| numbered.id >= first)
            && !numbered.message.topic.is_dollar()
    }

    pub(super) fn add(&mut self, numbered: &NumberedMessage, commits: &mut CommitBuffer) {
        let client = ClientId::new(BACKLOG);
        if self.len() == 0 {
            let kind = SessionKind::Client;
            commits.record(Record::OpenSession { client: client.clone(), kind });
        }
        commits.add_ref(numbered, true);
        let delivery = StoredDelivery {
            id: numbered.id,
            qos: numbered.message.qos,
            retain: false,
            subscription_ids: Vec::new(),
            stage: Stage::Queued,
        };
        commits.record(Record::Queue { client, number: self.next_number, delivery });
        self.push(Item {
            number: self.next_number,
            numbered: numbered.clone(),
            is_restored: false,
        });
        self.taken_places += 1;
    }

    fn push(&mut self, item: Item) {
        let id = item.numbered.id;
        self.held_from = Some(self.held_from.map_or(id, |first| first.min(id)));
        self.next_number = item.number + 1;
        self.waiting.push_back(item);
    }

    /// Counts the first waiting message as computed. Returns `false` if there is none.
    pub(super) fn finish_next(&mut self) -> bool {
        let Some(item) = self.waiting.pop_front() else { return false };
        self.computed.push(item);
        self.held_from = self.waiting.iter().map(|item| item.numbered.id).min();
        self.taken_places = self.taken_places.saturating_sub(1);
        true
    }

    /// The waiting messages from before this start, oldest first.
    pub(crate) fn restored(&self) -> impl Iterator<Item = &NumberedMessage> {
        self.waiting.iter().take_while(|item| item.is_restored).map(|item| &item.numbered)
    }

    /// How many of these messages are computed, but not cleared.
    pub(super) fn count_computed(&self, ids: &BTreeSet<MessageId>) -> usize {
        self.computed.iter().filter(|item| ids.contains(&item.numbered.id)).count()
    }

    /// Removes the computed messages, except the `awaited` ones.
    pub(super) fn clear(&mut self, awaited: &BTreeSet<MessageId>, commits: &mut CommitBuffer) {
        let client = || ClientId::new(BACKLOG);
        let had_messages = self.len() > 0;
        for item in self.computed.extract_if(.., |item| !awaited.contains(&item.numbered.id)) {
            commits.record(Record::Dequeue { client: client(), number: item.number });
            commits.remove_ref(&item.numbered, true);
        }
        if had_messages && self.len() == 0 {
            commits.record(Record::DropSession { client: client() });
        }
    }
}
