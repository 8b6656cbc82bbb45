//! The sentences about missed and duplicated messages, for the notice line and for *Why?*.

use std::cmp::Reverse;

use twinboard_configuration::system::System;
use twinboard_execution::verdict::account::{
    Account, Exception, Outcome, Reason, SubscriberAccount, Wait,
};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::miss_text::{self, statement};
use twinboard_messaging::text::{capitalized, listed};

use super::names;

/// The line has room for this many sentences, and the header's details for this many.
pub(crate) const FEW: usize = 2;
const MAX_DETAILS: usize = 3;
/// One sentence names at most this many subscribers.
const MAX_SUBSCRIBERS: usize = 3;

/// Who, how many and why, with one sentence for each of at most `most` causes. The newest warning
/// comes first. `None` if no message has one of these outcomes.
pub(crate) fn sentences(
    system: &System,
    account: &Account,
    outcomes: &[Outcome],
    most: usize,
) -> Option<String> {
    let mut all = account.exceptions(outcomes);
    all.sort_by_key(|(_, it)| Reverse((Outcome::WARNINGS.contains(&it.outcome()), it.example)));
    let texts = by_cause(system, all, most, "A click on the header shows more.");
    if texts.is_empty() { None } else { Some(texts.join(" ")) }
}

/// The same for the header's details: the worst outcome first, and in it the largest count.
pub(crate) fn details(system: &System, account: &Account) -> Vec<String> {
    let mut all = account.exceptions(&Outcome::ALL);
    // Some message is nearly always in flight, which says nothing about a loss.
    if all.iter().any(|(_, it)| Outcome::WARNINGS.contains(&it.outcome())) {
        all.retain(|(_, it)| it.cause.reason != Reason::Wait(Wait::InFlight));
    }
    all.sort_by_key(|(_, it)| (it.is_voluntary(), it.outcome(), Reverse(it.messages)));
    by_cause(system, all, MAX_DETAILS, "The exported report shows more.")
}

/// One sentence for each of the first `most` causes, and `more` if there are others.
fn by_cause(
    system: &System,
    mut all: Vec<(&SubscriberAccount, &Exception)>,
    most: usize,
    more: &str,
) -> Vec<String> {
    let mut texts = Vec::new();
    while texts.len() < most
        && let Some(&(_, first)) = all.first()
    {
        let alike = all.extract_if(.., |(_, other)| other.cause == first.cause);
        let statements: Vec<_> =
            alike.map(|(subscriber, exception)| statement(system, subscriber, exception)).collect();
        let sentence = format!("{}: {}.", listed(statements, MAX_SUBSCRIBERS), first.why());
        texts.push(capitalized(&names::unquoted(system, &sentence)));
    }
    if !all.is_empty() {
        texts.push(more.to_owned());
    }
    texts
}

/// The sentences about the newest miss: who has missed how many, the states in that message, and why.
pub(crate) fn missed_changes(snapshot: &Snapshot, account: &Account) -> Option<String> {
    let misses = account.exceptions(&[Outcome::Missed]);
    let (subscriber, miss) = misses.iter().max_by_key(|(_, miss)| miss.example)?;
    let mut text = sentences(&snapshot.system, account, &[Outcome::Missed], 1)?;
    for detail in
        miss_text::details(snapshot, subscriber, miss, |part| names::part(&snapshot.system, part))
    {
        text += &format!(" {detail}.");
    }
    Some(text)
}
