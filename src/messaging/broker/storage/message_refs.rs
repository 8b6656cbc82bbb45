//! The messages that retained messages, deliveries and wills refer to, each counted once. Their
//! sizes are running sums, so that reading them needs no iteration.
//!
//! The commit buffer uses the counts to store a message with its first durable reference, and to delete
//! it with the last one. The sizes are for `memory_limit` and the statistics under `$SYS`.

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;

use super::durable::MessageId;
use super::numbered::NumberedMessage;
use crate::broker::sessions::pending_delivery::PendingDelivery;
use crate::broker::shrink::Shrink;
use crate::mqtt::Message;

/// Memory per message besides its topic, payload and properties: the struct, the counters of its
/// `Arc` and its map entry. An estimate: the allocator's overhead is not included.
const MESSAGE_OVERHEAD_BYTES: usize =
    size_of::<Message>() + 2 * size_of::<usize>() + size_of::<(MessageId, RefCount)>();

/// Memory per reference: one entry in a queue.
const REF_BYTES: usize = size_of::<PendingDelivery>();

/// The number of references to each message, and the sizes of the messages.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct MessageRefs {
    counts: HashMap<MessageId, RefCount>,
    payload_bytes: usize,
    bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct RefCount {
    total: u32,
    /// References that survive a restart.
    durable: u32,
}

impl MessageRefs {
    /// Counts a new reference. Returns whether it is the first durable one.
    pub(crate) fn add_ref(&mut self, numbered: &NumberedMessage, durable: bool) -> bool {
        let refs = self.counts.entry(numbered.id).or_default();
        if refs.total == 0 {
            self.payload_bytes += numbered.message.payload.len();
            self.bytes += MESSAGE_OVERHEAD_BYTES + numbered.message.size_bytes();
        }
        self.bytes += REF_BYTES;
        refs.total += 1;
        refs.durable += u32::from(durable);
        durable && refs.durable == 1
    }

    /// Removes a reference. Returns whether it was the last durable one.
    pub(crate) fn remove_ref(&mut self, numbered: &NumberedMessage, durable: bool) -> bool {
        let Entry::Occupied(mut entry) = self.counts.entry(numbered.id) else {
            panic!("no reference to {:?} is left to remove", numbered.id);
        };
        let refs = entry.get_mut();
        refs.total -= 1;
        refs.durable -= u32::from(durable);
        let last = durable && refs.durable == 0;
        self.bytes -= REF_BYTES;
        if refs.total == 0 {
            self.payload_bytes -= numbered.message.payload.len();
            self.bytes -= MESSAGE_OVERHEAD_BYTES + numbered.message.size_bytes();
            entry.remove();
            self.counts.shrink();
        }
        last
    }

    pub(crate) fn count(&self) -> usize {
        self.counts.len()
    }

    pub(crate) fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    /// Whether one more message of `size_bytes` would exceed `limit` bytes. 0 means no limit.
    pub(crate) fn is_full(&self, limit: usize, size_bytes: usize) -> bool {
        limit > 0 && self.bytes + MESSAGE_OVERHEAD_BYTES + REF_BYTES + size_bytes > limit
    }
}
