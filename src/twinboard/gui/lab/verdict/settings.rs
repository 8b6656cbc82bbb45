//! The verdicts about losses that the user's own settings explain. They are yellow, and name the
//! switch. In a report, the same losses are violations.

use twinboard_execution::run::story::is_overwritten_by_rival;
use twinboard_execution::trace::Event;
use twinboard_execution::verdict::account::{Account, Miss, Outcome, Reason};
use twinboard_execution::verdict::{Breach, Cause};
use twinboard_execution::world::reading::lost_states::source_without_retain;

use super::{BreachKind, Evidence, Level, Snapshot, Tile, Verdict, ViewContext, names};

/// Whether all breaches are losses, and missing persistence is their only cause.
pub(super) fn are_breaches_of_disk(snapshot: &Snapshot) -> bool {
    let is_loss = |breach: &Breach| matches!(breach.kind, BreachKind::Lost | BreachKind::Forgot);
    let causes = snapshot.lab.causes.iter().map(|diagnosis| diagnosis.cause);
    let causes: Vec<_> = causes.filter(|cause| cause.is_of_broker()).collect();
    !causes.is_empty()
        && causes.iter().all(|cause| matches!(cause, Cause::InMemory | Cause::NoDisk))
        && snapshot.verdict.breaches.iter().all(is_loss)
        && snapshot.verdict.counts.forgot == snapshot.lab.totals.sessions_without_disk
        && ![Miss::NotSent, Miss::NotSavedYet, Miss::StateLost]
            .into_iter()
            .any(|miss| snapshot.lab.account.has_reason(Reason::Miss(miss)))
}

/// Whether the user has switched a disk since the losses. `account` lacks what was before that.
pub(super) fn are_losses_outdated(snapshot: &Snapshot, account: &Account) -> bool {
    let has_new_loss =
        snapshot.verdict.counts.lost > 0 && !account.exceptions(&[Outcome::Missed]).is_empty();
    snapshot.lab.totals.are_sessions_kept_since_switch && !has_new_loss
}

/// Whether a finding about retained messages is a loss at a broker without a disk.
pub(super) fn is_retained_lost_without_disk(snapshot: &Snapshot, found: &Breach) -> bool {
    let Some(Event::Packet(publish)) = found.entries.first().map(|entry| &entry.event) else {
        return false;
    };
    let mut without_disk = snapshot.brokers().filter(|(_, broker)| !broker.persistent);
    found.kind == BreachKind::Lost
        && without_disk.any(|(host, _)| publish.receiver().as_board() == Some(&host.name))
}

impl Verdict {
    /// The verdict about a loss that a missing disk explains.
    pub(super) fn of_missing_disk(snapshot: &Snapshot, breach: &Breach) -> Self {
        let is_off = snapshot.brokers().any(|(_, broker)| !broker.persistent);
        let mut verdict = Self { level: Level::Warn, ..Self::of_breach(snapshot, breach) };
        if verdict.without_reason.as_ref() == Some(&verdict.text) {
            verdict.text += if is_off { ": \"Disk\" is off" } else { ": \"Disk\" was off" };
        }
        verdict
    }

    /// The verdict if each wrong tile lacks only a retained message, because the bridges would bring
    /// it a new one.
    pub(super) fn of_missing_retain(cx: &ViewContext, wrong: &[Tile<'_>]) -> Option<Self> {
        let sources = wrong.iter().map(|tile| {
            let from = cx.broker_of(tile.owner.program()?)?;
            let to = cx.broker_of(tile.viewer)?;
            let is_open = from == to || cx.crossings().brings(from, to, tile.truth.topic.as_ref()?);
            source_without_retain(cx, tile)
                .filter(|_| is_open && !is_overwritten_by_rival(cx.follower(), tile))
        });
        let source = &sources.collect::<Option<Vec<_>>>()?.first()?.name;
        let what = "A display lacks the last state";
        let text =
            format!("{what}: \"Retain\" is off on {}", names::part(&cx.system, source.as_str()));
        Some(Self {
            without_reason: Some(what.to_owned()),
            source_without_retain: Some(source.clone()),
            ..Self::new(Level::Warn, text, "State missing")
                .leading_to(Evidence::Node(source.clone()))
        })
    }

    /// Whether a wrong tile would stay wrong without a new message.
    pub(in crate::gui::lab) fn needs_message(&self) -> bool {
        self.level == Level::Bad || self.source_without_retain.is_some()
    }
}
