//! Groups the packets of one message, so that they fold into one row of the tab *Packets*: its
//! PUBLISH packets on all connections, and their acknowledgements.
//!
//! Packets are known by their entry numbers in the trace. PUBLISH packets belong together if they
//! have the same journey. An acknowledgement joins the group by its [`Handshake`].

use std::collections::BTreeMap;
use std::time::Duration;

use super::message::{Handshake, handshake};
use crate::trace::{Entry, Event};
use crate::verdict::journey::{JourneyKey, Journeys};

/// A message that goes on after a longer pause, from a queue or as a retained message, begins another group.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// All groups so far. A group is known by the number of its first entry, its head.
#[derive(Debug, Default)]
pub(super) struct Folds {
    /// The head of each packet that is not a head itself.
    heads: BTreeMap<u64, u64>,
    /// How many packets follow each head.
    sizes: BTreeMap<u64, usize>,
    /// The last group of each message, with the time of its last PUBLISH.
    of_journey: BTreeMap<JourneyKey, (u64, Duration)>,
    /// The group to which the acknowledgements of each handshake belong.
    of_handshake: BTreeMap<Handshake, u64>,
}

impl Folds {
    /// Adds the next packet that passes the filter. Returns the head of its group; none if it needs a row of its own.
    pub(super) fn add(&mut self, entry: &Entry, journeys: &Journeys) -> Option<u64> {
        let Event::Packet(packet) = &entry.event else { return None };
        let head = if packet.publish().is_some() {
            let head = journeys.key_of(entry).map_or(entry.number, |key| self.head_for(key, entry));
            if let Some(handshake) = handshake(packet) {
                self.of_handshake.insert(handshake, head);
            }
            head
        } else {
            *self.of_handshake.get(&handshake(packet)?)?
        };
        // A packet that did not arrive is never hidden.
        if head == entry.number || !packet.outcome.arrived() {
            return None;
        }
        self.heads.insert(entry.number, head);
        *self.sizes.entry(head).or_default() += 1;
        Some(head)
    }

    /// The head of the group for a PUBLISH of this journey. After a pause, it is the PUBLISH
    /// itself.
    fn head_for(&mut self, key: JourneyKey, publish: &Entry) -> u64 {
        let (head, last_at) = self.of_journey.entry(key).or_insert((publish.number, publish.at));
        if publish.at > *last_at + MAX_PAUSE {
            *head = publish.number;
        }
        *last_at = publish.at;
        *head
    }

    /// The head of a packet that is not one itself.
    pub(super) fn head_of(&self, number: u64) -> Option<u64> {
        self.heads.get(&number).copied()
    }

    /// How many packets follow this entry in its group; 0 if it is no head.
    pub(super) fn size_of(&self, head: u64) -> usize {
        self.sizes.get(&head).copied().unwrap_or_default()
    }

    /// Forgets the groups that began before this entry.
    pub(super) fn forget_before(&mut self, first: u64) {
        if self.sizes.first_key_value().is_none_or(|(head, _)| *head >= first)
            && self.of_journey.first_key_value().is_none_or(|(key, _)| key.0 >= first)
        {
            return;
        }
        self.heads = self.heads.split_off(&first);
        self.sizes = self.sizes.split_off(&first);
        self.of_journey = self.of_journey.split_off(&JourneyKey(first));
        self.of_handshake.retain(|_, head| *head >= first);
    }
}
