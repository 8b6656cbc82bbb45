//! The header's verdict about messages, when no promise is broken and no display is wrong.

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_execution::verdict::Counts;
use twinboard_execution::verdict::account::{Account, Outcome};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, ProgramView};
use twinboard_messaging::text::{capitalized, counted};

use super::{Evidence, Verdict};
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

impl Verdict {
    /// `account` lacks what the user has dismissed. `has_tiles` says that there are displays, which
    /// all show the truth.
    pub(super) fn of_messages(snapshot: &Snapshot, account: &Account, has_tiles: bool) -> Self {
        if let Some(verdict) = Self::of_exceptions(snapshot, account, has_tiles) {
            return verdict;
        }
        if has_tiles && tallies(snapshot).next().is_none() {
            return Self::new(Level::Good, "The displays show the truth", "Displays are right");
        }
        Self::of_pending(snapshot)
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
        let counts = &snapshot.verdict.counts;
        let told = match kind {
            BreachKind::Lost => counts.lost,
            BreachKind::Doubled => counts.doubled,
            _ => 0,
        };
        if told == 0
            || Outcome::WARNINGS.map(|outcome| account.count(outcome)).iter().sum::<u64>() > told
        {
            return self.with_counts(account);
        }
        let whole = &snapshot.lab.account;
        if whole.published == 0 || !whole.exceptions(&Outcome::ALL).is_empty() {
            return self;
        }
        Self { text: format!("{}; subscribers got each new message once", self.text), ..self }
    }

    fn of_exceptions(snapshot: &Snapshot, account: &Account, has_tiles: bool) -> Option<Self> {
        let counts = account.counts_text(&Outcome::WARNINGS)?;
        let statement = match account.exceptions(&Outcome::WARNINGS)[..] {
            [(subscriber, exception)] => {
                Some(names::unquoted(&snapshot.system, &subscriber.statement(exception)))
            }
            _ => None,
        };
        let summary = if has_tiles { format!("Displays are right; {counts}") } else { counts };
        let text = match statement {
            Some(statement) if has_tiles => format!("The displays are right, but {statement}"),
            Some(statement) => capitalized(&statement),
            None => summary.clone(),
        };
        let short = match account.exceptions(&Outcome::WARNINGS)[..] {
            [_] => account.each_count_text(&Outcome::WARNINGS).concat(),
            _ if account.count(Outcome::Missed) > 0 => "Messages missed".to_owned(),
            _ if account.count(Outcome::Duplicated) > 0 => "Duplicates".to_owned(),
            _ => "Messages in doubt".to_owned(),
        };
        let verdict = Self::new(Level::Warn, text, short).leading_to(Evidence::Account);
        Some(Self { without_reason: Some(summary), ..verdict })
    }

    /// The verdict while messages are on their way. The brokers' queues may also have messages from
    /// an earlier start, which the account does not count.
    fn of_pending(snapshot: &Snapshot) -> Option<Self> {
        let counts = &snapshot.verdict.counts;
        let mut bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
        let cut = bridges.find(|bridge| bridge.cable != CableState::Whole && bridge.queued > 0);
        let (text, short) = if let Some(words) = unfinished(counts) {
            (words, format!("{} pending", counts.under_way + counts.waiting + counts.stalled))
        } else if let Some(cut) = cut {
            let messages = counted(cut.queued, "message");
            (format!("{} is cut: {messages} queued", cut.name), format!("{} queued", cut.queued))
        } else if let count @ 1.. = snapshot.lab.account.count(Outcome::OnItsWay) {
            (messages_are(count, "on the way"), format!("{count} pending"))
        } else {
            return None;
        };
        Some(Self::new(Level::Warn, text, short).leading_to(Evidence::Account))
    }

    fn of_unpublished(snapshot: &Snapshot) -> Option<Self> {
        let numbers = snapshot.unpublished_numbers(&snapshot.lab.account).pop()?;
        let text = names::unquoted(&snapshot.system, &numbers.sentence());
        let verdict = Self::new(Level::Warn, text, format!("{} missing", numbers.count));
        Some(verdict.leading_to(Evidence::Node(numbers.tally)))
    }

    fn without_loss(snapshot: &Snapshot, account: &Account) -> Self {
        if !snapshot.lab.account.exceptions(&Outcome::WARNINGS).is_empty() {
            return Self::new(Level::Good, "No further miss or duplicate", "No new miss");
        }
        if account.published == 0 {
            if snapshot.lab.history.has_messages {
                return Self::new(Level::Good, "None lost or duplicated", "None lost");
            }
            return Self::default();
        }
        let text = format!("{}, none lost or duplicated", counted(account.published, "message"));
        let late = late_start(snapshot).map(|late| format!("; {late}")).unwrap_or_default();
        let verdict = Self::new(Level::Good, format!("{text}{late}"), "None lost");
        Self { without_reason: Some(text), ..verdict }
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
pub(super) fn unfinished(counts: &Counts) -> Option<String> {
    let all =
        [(counts.stalled, "stalled"), (counts.waiting, "queued"), (counts.under_way, "in flight")];
    let (count, what) = all.into_iter().find(|(count, _)| *count > 0)?;
    Some(messages_are(count, what))
}

fn messages_are(count: u64, what: &str) -> String {
    format!("{} {} {what}", counted(count, "message"), if count == 1 { "is" } else { "are" })
}
