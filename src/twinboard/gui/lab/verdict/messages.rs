//! The header's verdict about messages, when no promise is broken and no display is wrong.

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_execution::verdict::Counts;
use twinboard_execution::verdict::account::{Account, Exception, Outcome, Reason, Wait};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::miss_text;
use twinboard_execution::world::snapshot::{CableState, ProgramView, RunState};
use twinboard_messaging::text::{capitalized, counted};

use super::{Evidence, Verdict, brokers_down};
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

const UP_TO_DATE: &str = "The displays are up to date";

impl Verdict {
    /// `account` has the warnings that the user has not dismissed. `has_tiles` says that there are
    /// displays, which are all up to date. `pending` is from [`Self::of_pending`].
    pub(super) fn of_messages(
        snapshot: &Snapshot,
        account: &Account,
        has_tiles: bool,
        pending: Option<Self>,
    ) -> Self {
        // While a broker is down, a display may be right only because nothing has changed.
        let is_up_to_date = has_tiles && brokers_down(snapshot).is_empty();
        if let Some(verdict) = Self::of_exceptions(snapshot, account, is_up_to_date) {
            return verdict;
        }
        if has_tiles && tallies(snapshot).next().is_none() {
            return Self::new(Level::Good, UP_TO_DATE, "Up to date");
        }
        pending
            .or_else(|| Self::of_unpublished(snapshot))
            .unwrap_or_else(|| Self::without_loss(snapshot, account))
    }

    /// Adds the numbers of misses and duplicates to a verdict about something else.
    pub(super) fn with_counts(self, account: &Account) -> Self {
        let Some(counts) = account.counts_text(&Outcome::WARNINGS) else { return self };
        Self {
            text: format!("{}; {counts}", self.text),
            without_reason: Some(format!("{}; {counts}", self.short)),
            level: if self.level == Level::Bad { Level::Bad } else { Level::Warn },
            ..self
        }
    }

    /// Adds to the verdict about a broken promise what that has meant for the subscribers. A
    /// retained copy can make up for a loss, and a duplicate can end at the next broker.
    pub(super) fn with_effect(
        self,
        kind: BreachKind,
        snapshot: &Snapshot,
        account: &Account,
    ) -> Self {
        let whole = &snapshot.lab.account;
        if !matches!(kind, BreachKind::Lost | BreachKind::Doubled)
            || whole.published == 0
            || !whole.exceptions(&Outcome::ALL).is_empty()
        {
            return self.with_counts(account);
        }
        Self { text: format!("{}; subscribers got each new message once", self.text), ..self }
    }

    fn of_exceptions(snapshot: &Snapshot, account: &Account, is_up_to_date: bool) -> Option<Self> {
        let counts = account.counts_text(&Outcome::WARNINGS)?;
        let statement = match account.exceptions(&Outcome::WARNINGS)[..] {
            [(subscriber, exception)] => {
                let statement = miss_text::statement(&snapshot.system, subscriber, exception);
                Some(names::unquoted(&snapshot.system, &statement))
            }
            _ => None,
        };
        let summary = if is_up_to_date { format!("Up to date; {counts}") } else { counts.clone() };
        let text = match statement {
            Some(statement) if is_up_to_date => format!("{UP_TO_DATE}, but {statement}"),
            Some(statement) => capitalized(&statement),
            None if is_up_to_date => format!("{UP_TO_DATE}; {counts}"),
            None => counts,
        };
        let short = match account.exceptions(&Outcome::WARNINGS)[..] {
            [_] => account.counts_text(&Outcome::WARNINGS)?,
            _ if account.count(Outcome::Missed) > 0 => "Messages missed".to_owned(),
            _ if account.count(Outcome::Duplicated) > 0 => "Duplicates".to_owned(),
            _ => "Messages in doubt".to_owned(),
        };
        let verdict = Self::new(Level::Warn, text, short).leading_to(Evidence::Account);
        Some(Self { without_reason: Some(summary), ..verdict })
    }

    /// The verdict while messages are on their way. The brokers' queues may also have messages from
    /// an earlier start, which the account does not count. It is a warning only if they are held up.
    pub(super) fn of_pending(snapshot: &Snapshot) -> Option<Self> {
        let counts = &snapshot.verdict.counts;
        let mut bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
        let cut = bridges.find(|bridge| bridge.cable != CableState::Whole && bridge.queued > 0);
        let account = &snapshot.lab.account;
        let text = if let Some(words) = unfinished(counts, account) {
            words
        } else if let Some(cut) = cut {
            format!("{} is cut: {} queued", cut.name, counted(cut.queued, "message"))
        } else if let count @ 1.. = account.count(Outcome::OnItsWay) {
            messages_are(count, "on the way", account, |it| it.outcome() == Outcome::OnItsWay)
        } else {
            return None;
        };
        let waits = account.exceptions(&[Outcome::OnItsWay]);
        let mut nodes = snapshot.hosts.iter().flat_map(|host| &host.nodes);
        let is_held_up = counts.waiting + counts.stalled > 0
            || waits.iter().any(|(_, it)| it.cause.reason != Reason::Wait(Wait::InFlight))
            || snapshot
                .cables
                .iter()
                .any(|it| it.state != CableState::Whole || !it.held.is_empty())
            || nodes.any(|node| *node.run() == RunState::Frozen);
        let level = if is_held_up { Level::Warn } else { Level::Normal };
        Some(Self::new(level, text, "Messages pending").leading_to(Evidence::Account))
    }

    fn of_unpublished(snapshot: &Snapshot) -> Option<Self> {
        let numbers = snapshot.unpublished_numbers(&snapshot.lab.account).pop()?;
        let text = names::unquoted(&snapshot.system, &numbers.sentence());
        let verdict = Self::new(Level::Warn, text, format!("{} missing", numbers.count));
        Some(verdict.leading_to(Evidence::Node(numbers.tally)))
    }

    fn without_loss(snapshot: &Snapshot, account: &Account) -> Self {
        let whole = &snapshot.lab.account;
        if !whole.warnings().subscribers.is_empty() {
            return Self::new(Level::Good, "No further miss or duplicate", "No new miss");
        }
        if let Some(counts) = whole.counts_text(&[Outcome::Missed]) {
            let text = format!("No failure; {counts} after a DISCONNECT");
            return Self::new(Level::Good, text, "No failure");
        }
        if account.published == 0 {
            if snapshot.lab.history.has_messages {
                return Self::new(Level::Good, "No new messages yet", "No new messages");
            }
            return Self::default();
        }
        let text = format!("{}, none lost or duplicated", counted(account.published, "message"));
        let clauses = [Some(text.clone()), late_start(snapshot), whole.uncounted_text()];
        let clauses: Vec<_> = clauses.into_iter().flatten().collect();
        // The shorter texts have no room for what is left out.
        let (text, short) = if whole.uncounted.is_empty() {
            (text, "None lost")
        } else {
            let messages = counted(account.published, "counted message");
            (format!("{messages}, none lost or duplicated"), "No counted loss")
        };
        Self { without_reason: Some(text), ..Self::new(Level::Good, clauses.join("; "), short) }
    }
}

fn tallies(snapshot: &Snapshot) -> impl Iterator<Item = &ProgramView> {
    snapshot.programs().map(|(_, program)| program).filter(|program| program.state.is_tally())
}

/// "Worker began at 9", if a tally has subscribed after the first numbers. It has not missed those.
fn late_start(snapshot: &Snapshot) -> Option<String> {
    tallies(snapshot).filter(|tally| !tally.shares_messages()).find_map(|tally| {
        let first = snapshot.lab.history.numbers(&tally.name)?.lowest.filter(|first| *first > 1)?;
        Some(format!("{} began at {first}", names::part(&snapshot.system, tally.name.as_str())))
    })
}

/// "1 message is queued"; none if all deliveries are finished.
pub(super) fn unfinished(counts: &Counts, account: &Account) -> Option<String> {
    let all = [
        (counts.stalled, "stalled", Wait::Stalled),
        (counts.waiting, "queued", Wait::Queued),
        (counts.under_way, "in flight", Wait::InFlight),
    ];
    let (count, what, wait) = all.into_iter().find(|(count, ..)| *count > 0)?;
    Some(messages_are(count, what, account, |it| it.cause.reason == Reason::Wait(wait)))
}

/// `count` is a sum over the receivers, so it is a number of messages only for one subscriber.
/// `is_meant` chooses the messages in the account that `what` describes.
fn messages_are(
    count: u64,
    what: &str,
    account: &Account,
    is_meant: impl Fn(&Exception) -> bool,
) -> String {
    let waiting = account.of(|it| it.exceptions.iter().any(&is_meant)).subscribers.len();
    if count > 1 && waiting > 1 {
        return format!("{waiting} subscribers have messages {what}");
    }
    format!("{} {} {what}", counted(count, "message"), if count == 1 { "is" } else { "are" })
}
