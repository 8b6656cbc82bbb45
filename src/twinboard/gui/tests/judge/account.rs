//! The part of the [judge](super) that compares the [account](twinboard_execution::verdict::account), message by
//! message, with what the libraries have given to their programs.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_execution::verdict::account::{
    Doubt, HopCause, Miss, Outcome, Reason, Repeat, Via, Wait,
};
use twinboard_execution::verdict::judge;
use twinboard_execution::world::sim::World;
use twinboard_messaging::mqtt::Topic;

use super::claims::{Falsehood, ensure};
use super::truth::{Item, Truth};

/// What the account says about each content for each client: no cause if it has arrived once.
/// Several messages may have one content.
fn statements(world: &World) -> BTreeMap<(Item, Topic), Vec<Option<HopCause>>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (session, (topic, payload), cause) in world.ledger().items() {
        all.entry(((session.client, payload), topic)).or_default().push(cause);
    }
    all
}

fn has_arrived(cause: Option<&HopCause>) -> bool {
    cause.is_none_or(|cause| matches!(cause.reason, Reason::Repeat(_) | Reason::RetainedAgain))
}

pub(super) fn lacking(world: &World) -> BTreeSet<Item> {
    let mut all = statements(world);
    all.retain(|_, causes| !causes.iter().all(|cause| has_arrived(cause.as_ref())));
    all.into_keys().map(|(item, _)| item).collect()
}

/// Each statement is true. `called_missed` collects the misses of all calls in one start of the
/// lab.
pub(super) fn check(
    world: &World,
    truth: &Truth,
    called_missed: &mut BTreeMap<Item, HopCause>,
) -> Result<(), Falsehood> {
    for ((item, topic), causes) in statements(world) {
        let receipts = truth.clients.got.get(&item).into_iter().flatten();
        let receipts: Vec<_> = receipts.filter(|receipt| receipt.topic == topic).collect();
        let details = (&item, &causes, &receipts);
        let arrived = causes.iter().filter(|cause| has_arrived(cause.as_ref())).count();
        ensure(arrived <= receipts.len(), "the account has more than was got", details)?;
        // The programs cannot tell equal messages apart. Those of sensors are often equal.
        let ([cause], true) = (&causes[..], truth.is_distinct(&item.1)) else { continue };
        // A PUBLISH that no broker has read may equal an earlier message.
        if cause.as_ref().is_some_and(|cause| cause.via == Via::Publisher)
            && truth.retained.contains(&item.1)
        {
            continue;
        }
        ensure(arrived == 1 || receipts.is_empty(), "got, but not in the account", details)?;
        let live: Vec<_> = receipts.iter().filter(|receipt| !receipt.retain).collect();
        match cause {
            None => {
                let is_twice = live.windows(2).any(|two| two[0].epoch == two[1].epoch);
                ensure(!is_twice, "got twice, but once in the account", details)?;
            }
            Some(cause) if has_arrived(Some(cause)) => {
                ensure(receipts.len() > 1, "got once, but twice in the account", details)?;
            }
            Some(cause) if cause.reason.outcome() == Outcome::Missed => {
                called_missed.insert(item.clone(), cause.clone());
            }
            Some(_) => {}
        }
        let reason = cause.as_ref().map(|cause| cause.reason);
        super::changed_bridges::check_reason(truth, &item, reason)?;
        let is_unexplained =
            matches!(reason, Some(Reason::Miss(Miss::NotSent) | Reason::Repeat(Repeat::SentAgain)));
        ensure(!is_unexplained, "the account has no cause", details)?;
        let is_unknown = matches!(reason, Some(Reason::Doubt(doubt)) if doubt != Doubt::Diverged);
        ensure(!is_unknown, "the account says unknown", details)?;
        // A retained copy, a backlog, an older state, a repeat or a move to another broker may bring
        // a missed message.
        let may_come_late = truth.retained.contains(&item.1)
            || truth.may_be_from_backlog(&item)
            || truth.in_older_copy.contains(&item)
            || !truth.is_unique(&item.1)
            || truth.has_repeats
            || truth.clients.moved.contains(&item.0);
        // A test publisher may publish its last numbers again at any later connection.
        let earlier = called_missed
            .get(&item)
            .filter(|cause| cause.via != Via::Publisher || !truth.resends_last_numbers());
        ensure(
            arrived == 0 || earlier.is_none() || may_come_late,
            "called missed, and then got",
            (&item, earlier),
        )?;
    }
    Ok(())
}

/// When all faults are undone, an old message is on its way only if a broker still has it.
pub(super) fn check_at_rest(world: &World, truth: &Truth) -> Result<(), Falsehood> {
    for ((item, _), causes) in statements(world) {
        let on_its_way = twinboard_execution::verdict::LOST_AFTER + truth.backlog_time();
        let is_old = truth.last_read(&item.1) + on_its_way < world.now();
        let is_held = truth.held.iter().any(|held| held.item.1 == item.1);
        for cause in causes.iter().flatten() {
            let is_true = match cause.reason {
                Reason::Wait(Wait::Retained(_)) => truth.retained.contains(&item.1),
                Reason::Wait(Wait::Stalled) => !truth.stalled.is_empty(),
                Reason::Wait(_) => is_held || !is_old,
                Reason::Doubt(_) => false,
                _ => true,
            };
            ensure(is_true, "undecided in the account at rest", (&item, cause))?;
        }
    }
    Ok(())
}

/// A search of all queues finds what the ledger says of those that rest.
pub(super) fn check_resting(world: &World) -> Result<(), Falsehood> {
    let mut awake = world.ledger().clone();
    awake.wake_all_queues();
    let [said, found] = [world.ledger(), &awake].map(|it| BTreeSet::from_iter(it.items()));
    let different: Vec<_> = said.symmetric_difference(&found).collect();
    ensure(different.is_empty(), "a resting item has changed", different)?;
    let counts = [world.ledger(), &awake].map(|it| judge(it, false).counts);
    ensure(counts[0] == counts[1], "a resting delivery has changed", counts)
}
