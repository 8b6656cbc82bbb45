//! The verdicts about losses that the user's own settings explain. They are yellow, and name the
//! switch. In a report, the same losses are violations.

use twinboard_execution::verdict::account::{Miss, Reason};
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
        && !snapshot.lab.account.has_reason(Reason::Miss(Miss::NotSent))
}

impl Verdict {
    /// The verdict about such a breach. An empty session is no news once all disks are on again.
    pub(super) fn of_missing_disk(snapshot: &Snapshot, breach: &Breach) -> Option<Self> {
        let is_off = snapshot.brokers().any(|(_, broker)| !broker.persistent);
        if !is_off && snapshot.verdict.counts.lost == 0 {
            return None;
        }
        let mut verdict = Self { level: Level::Warn, ..Self::of_breach(snapshot, breach) };
        if verdict.without_reason.as_ref() == Some(&verdict.text) {
            verdict.text += if is_off { ": \"Disk\" is off" } else { ": \"Disk\" was off" };
        }
        Some(verdict)
    }

    /// The verdict if each wrong tile lacks only a retained message, because the bridges would bring
    /// it a new one.
    pub(super) fn of_missing_retain(cx: &ViewContext, wrong: &[Tile<'_>]) -> Option<Self> {
        let sources = wrong.iter().map(|tile| {
            let from = cx.broker_of(tile.owner.program()?)?;
            let to = cx.broker_of(tile.viewer)?;
            let is_open = from == to || cx.crossings().brings(from, to, tile.truth.topic.as_ref()?);
            source_without_retain(cx, tile).filter(|_| is_open)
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
