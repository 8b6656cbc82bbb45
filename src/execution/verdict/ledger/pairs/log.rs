//! Keeps the history of each [pair](super). It notes which machine has an empty disk, and it
//! describes two failures for the verdict: a split brain, and an [`OldStart`].
//!
//! When the machines meet again, one steps down, and the messages that only it had are *set aside*,
//! which means lost. `pairs/mod.rs` finds those messages.

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_configuration::system::HostName;
use twinboard_messaging::text::{counted, joined};

/// A primary that is thawed after a takeover steps down within this time. Such a split is reported
/// only if it has done harm, or still may.
const BRIEF_SPLIT: Duration = Duration::from_secs(2);

/// The two machines of one broker.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct Pair {
    /// The machines whose disks were erased, until they have a state again.
    empty: BTreeSet<HostName>,
    /// The number of the entry after which they last had the same state.
    copied_at: u64,
    /// When the present split brain began.
    split_since: Option<Duration>,
    /// The total time of the split brains that have ended.
    split_for: Option<Duration>,
    /// The acknowledged messages that split brains have cost.
    set_aside: u64,
    /// The machine that has last begun to serve clients, until the other one has a copy of its
    /// state.
    ahead: Option<HostName>,
    old_start: Option<OldStart>,
}

/// After a start or a thaw, a machine has served clients with an empty disk, or although the other
/// one had served some since their last copy.
#[derive(Debug, Clone)]
struct OldStart {
    machine: HostName,
    other: HostName,
    /// Whether it was thawed, and not started.
    is_thawed: bool,
    /// Whether the machines have met since.
    has_ended: bool,
    /// The acknowledged messages that this start and earlier ones of this kind have cost.
    set_aside: u64,
}

impl Pair {
    /// Notes that a machine begins to serve clients, so it is not empty. Returns whether it does so
    /// without the newest state of the other machine.
    pub(in crate::verdict::ledger) fn serves(
        &mut self,
        machine: &HostName,
        other: &HostName,
    ) -> bool {
        let was_empty = self.empty.remove(machine);
        let was_behind = self.ahead.replace(machine.clone()).as_ref() == Some(other);
        if self.is_empty(other) || !(was_empty || was_behind) {
            return false;
        }
        self.note_old_start(machine, other, false);
        true
    }

    /// Notes that a thawed machine goes on while the other one serves nobody. Returns whether that
    /// one has taken over meanwhile, and so has a newer state.
    pub(in crate::verdict::ledger) fn goes_on_alone(
        &mut self,
        machine: &HostName,
        other: &HostName,
    ) -> bool {
        if self.ahead.as_ref() != Some(other) || self.is_empty(other) {
            return false;
        }
        self.ahead = Some(machine.clone());
        self.note_old_start(machine, other, true);
        true
    }

    fn note_old_start(&mut self, machine: &HostName, other: &HostName, is_thawed: bool) {
        // Until the machines meet, further starts only follow from the first one.
        if self.old_start.as_ref().is_none_or(|earlier| earlier.has_ended) {
            self.old_start = Some(OldStart {
                machine: machine.clone(),
                other: other.clone(),
                is_thawed,
                has_ended: false,
                set_aside: self.old_start.as_ref().map_or(0, |earlier| earlier.set_aside),
            });
        }
    }

    pub(in crate::verdict::ledger) fn erase(&mut self, machine: &HostName) {
        self.empty.insert(machine.clone());
    }

    /// Whether the disk of a machine was erased, and it has had no state since.
    pub(in crate::verdict::ledger) fn is_empty(&self, machine: &HostName) -> bool {
        self.empty.contains(machine)
    }

    pub(in crate::verdict::ledger) fn count_empty(&self) -> usize {
        self.empty.len()
    }

    /// Notes that both machines have the same state after this entry, which has cost `set_aside`
    /// acknowledged messages.
    pub(in crate::verdict::ledger) fn copied(&mut self, entry: u64, set_aside: u64) {
        self.empty.clear();
        self.copied_at = entry;
        self.ahead = None;
        match &mut self.old_start {
            Some(start) if !start.has_ended => {
                start.has_ended = true;
                start.set_aside += set_aside;
            }
            _ => self.set_aside += set_aside,
        }
    }

    /// The number of the entry after which both machines last had the same state.
    pub(in crate::verdict::ledger) fn copied_at(&self) -> u64 {
        self.copied_at
    }

    /// Notes whether both machines serve clients from now on.
    pub(in crate::verdict::ledger) fn set_split(&mut self, is_split: bool, now: Duration) {
        if is_split {
            self.split_since.get_or_insert(now);
        } else if let Some(since) = self.split_since.take() {
            *self.split_for.get_or_insert_default() += now.saturating_sub(since);
        }
    }

    /// The sentence about a split brain of these machines, if they have had one that is worth
    /// telling.
    pub(in crate::verdict::ledger) fn describe_split(
        &self,
        machines: &[HostName],
        is_diverged: bool,
        has_done_harm: bool,
    ) -> Option<String> {
        let matters = is_diverged || has_done_harm || self.set_aside > 0;
        let both = joined(machines.iter().map(|machine| format!("`{machine}`")), "and");
        let cost = describe_cost(self.set_aside, is_diverged);
        match (self.split_since, self.split_for) {
            (Some(_), _) => Some(format!("split brain: {both} both serve clients; {cost}")),
            (None, Some(time)) if time >= BRIEF_SPLIT || matters => Some(format!(
                "split brain: {both} both served clients for {:.1} s; {cost}",
                time.as_secs_f64()
            )),
            _ => None,
        }
    }

    /// The sentence about a start without the other machine's newest state, if that has done harm
    /// or still may.
    pub(in crate::verdict::ledger) fn describe_old_start(
        &self,
        is_diverged: bool,
        has_done_harm: bool,
    ) -> Option<String> {
        let OldStart { machine, other, is_thawed, has_ended, set_aside } =
            self.old_start.as_ref()?;
        if *has_ended && *set_aside == 0 && !has_done_harm {
            return None;
        }
        let cost = describe_cost(*set_aside, is_diverged && !has_ended);
        let began = if *is_thawed { "went on" } else { "started" };
        Some(format!("`{machine}` {began} alone, without the newest state of `{other}`; {cost}"))
    }
}

fn describe_cost(set_aside: u64, is_diverged: bool) -> String {
    match set_aside {
        0 if is_diverged => {
            "what only one of them has is set aside when they meet again".to_owned()
        }
        0 => "no acknowledged message was set aside".to_owned(),
        count => format!(
            "the one that stepped down has set aside {}",
            counted(count, "acknowledged message")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_between(pair: &mut Pair, from_s: u64, until_s: u64) -> Option<String> {
        pair.set_split(true, Duration::from_secs(from_s));
        pair.set_split(false, Duration::from_secs(until_s));
        pair.describe_split(&[HostName::new("a"), HostName::new("b")], false, false)
    }

    #[test]
    fn brief_splits_are_told_once_they_add_up() {
        let mut pair = Pair::default();
        assert_eq!(split_between(&mut pair, 1, 2), None);
        let sentence = split_between(&mut pair, 10, 12).expect("a sentence");
        assert!(sentence.contains("`a` and `b` both served clients for 3.0 s"), "{sentence}");
    }

    #[test]
    fn a_brief_split_is_told_if_it_has_cost_a_message() {
        let mut pair = Pair::default();
        pair.copied(5, 1);
        let sentence = split_between(&mut pair, 1, 2).expect("a sentence");
        assert!(sentence.ends_with("has set aside 1 acknowledged message"), "{sentence}");
    }
}
