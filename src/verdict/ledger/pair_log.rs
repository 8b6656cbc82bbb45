//! The machines of brokers that have a standby: which are frozen or empty, how long both have served clients, and what
//! that has cost. `pairs.rs` decides from the messages what a machine lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Message;
use super::anomalies::CappedList;
use crate::system::HostName;
use crate::text::{counted, joined};
use crate::trace::Endpoint;

/// A primary that is thawed after a takeover steps down within this time. That is worth no word if it has cost nothing.
const BRIEF_SPLIT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default)]
pub(super) struct PairLog {
    pairs: BTreeMap<Endpoint, Pair>,
    /// The retained messages that a split brain has cost, besides those with a lost delivery.
    retained_set_aside: CappedList<Message>,
}

/// The two machines of one broker.
#[derive(Debug, Clone, Default)]
pub(super) struct Pair {
    frozen: BTreeSet<HostName>,
    /// The machines whose disks were erased, until they have a state again.
    empty: BTreeSet<HostName>,
    /// The number of the entry after which they last had the same state.
    copied_at: u64,
    split_since: Option<Duration>,
    /// How long the splits before that have lasted.
    split_for: Option<Duration>,
    /// The acknowledged messages that only the machine had that has given up its state.
    set_aside: u64,
}

impl PairLog {
    pub(super) fn get(&self, broker: &Endpoint) -> Option<&Pair> {
        self.pairs.get(broker)
    }

    pub(super) fn get_mut(&mut self, broker: &Endpoint) -> Option<&mut Pair> {
        self.pairs.get_mut(broker)
    }

    pub(super) fn get_or_add(&mut self, broker: &Endpoint) -> &mut Pair {
        self.pairs.entry(broker.clone()).or_default()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Endpoint, &Pair)> {
        self.pairs.iter()
    }

    pub(super) fn set_retained_aside(&mut self, message: Message) {
        self.retained_set_aside.push(message);
    }

    pub(super) fn retained_set_aside(&self) -> &CappedList<Message> {
        &self.retained_set_aside
    }
}

impl Pair {
    /// Notes that a machine begins to serve clients, so it is neither frozen nor empty.
    pub(super) fn serves(&mut self, machine: &HostName) {
        self.frozen.remove(machine);
        self.empty.remove(machine);
    }

    pub(super) fn freeze(&mut self, machine: HostName) {
        self.frozen.insert(machine);
    }

    pub(super) fn thaw(&mut self, machine: &HostName) {
        self.frozen.remove(machine);
    }

    pub(super) fn is_frozen(&self, machine: &HostName) -> bool {
        self.frozen.contains(machine)
    }

    pub(super) fn erase(&mut self, machine: &HostName) {
        self.empty.insert(machine.clone());
    }

    /// Whether the disk of a machine was erased, and it has had no state since.
    pub(super) fn is_empty(&self, machine: &HostName) -> bool {
        self.empty.contains(machine)
    }

    pub(super) fn count_empty(&self) -> usize {
        self.empty.len()
    }

    /// Notes that both machines have the same state after this entry, which has cost `set_aside` acknowledged messages.
    pub(super) fn copied(&mut self, entry: u64, set_aside: u64) {
        self.empty.clear();
        self.copied_at = entry;
        self.set_aside += set_aside;
    }

    /// The number of the entry after which both machines last had the same state.
    pub(super) fn copied_at(&self) -> u64 {
        self.copied_at
    }

    /// Notes whether both machines serve clients from now on.
    pub(super) fn set_split(&mut self, is_split: bool, now: Duration) {
        if is_split {
            self.split_since.get_or_insert(now);
        } else if let Some(since) = self.split_since.take() {
            *self.split_for.get_or_insert_default() += now.saturating_sub(since);
        }
    }

    /// The sentence about a split brain of these machines, if they have had one that is worth telling.
    pub(super) fn describe_split(
        &self,
        machines: &[HostName],
        is_diverged: bool,
    ) -> Option<String> {
        let both = joined(machines.iter().map(|machine| format!("`{machine}`")), "and");
        let cost = match self.set_aside {
            0 if is_diverged => {
                "what only one of them has is set aside when they meet again".to_owned()
            }
            0 => "no acknowledged message was set aside".to_owned(),
            count => format!(
                "the one that stepped down has set aside {}",
                counted(count, "acknowledged message")
            ),
        };
        match (self.split_since, self.split_for) {
            (Some(_), _) => Some(format!("split brain: {both} both serve clients; {cost}")),
            (None, Some(time)) if time >= BRIEF_SPLIT || self.set_aside > 0 => Some(format!(
                "split brain: {both} both served clients for {:.1} s; {cost}",
                time.as_secs_f64()
            )),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_between(pair: &mut Pair, from_s: u64, until_s: u64) -> Option<String> {
        pair.set_split(true, Duration::from_secs(from_s));
        pair.set_split(false, Duration::from_secs(until_s));
        pair.describe_split(&[HostName::new("a"), HostName::new("b")], false)
    }

    #[test]
    fn brief_splits_are_told_once_they_add_up() {
        let mut pair = Pair::default();
        assert_eq!(split_between(&mut pair, 1, 2), None);
        let told = split_between(&mut pair, 10, 12).expect("a sentence");
        assert!(told.contains("`a` and `b` both served clients for 3.0 s"), "{told}");
    }

    #[test]
    fn a_brief_split_is_told_if_it_has_cost_a_message() {
        let mut pair = Pair::default();
        pair.copied(5, 1);
        let told = split_between(&mut pair, 1, 2).expect("a sentence");
        assert!(told.ends_with("has set aside 1 acknowledged message"), "{told}");
    }
}
