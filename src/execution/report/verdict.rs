//! Formats the verdict of a run as text and as JSON. A scenario that demonstrates a failure can
//! expect breaches of some kinds.

use serde::Serialize;
use strum::IntoEnumIterator;
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_messaging::text::{counted, visible};

use super::{ExpectationReport, MissTexts, Total, counts_text, ladder};
use crate::verdict::account::{Account, Outcome};
use crate::verdict::ladder::Ladder;
use crate::verdict::{Counts, MAX_PER_KIND, Note, Ruling, Verdict};

/// A verdict with a ladder for each breach.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct VerdictReport {
    /// Whether every promise was kept and every packet was seen.
    pub kept: bool,
    /// `kept`, `broken`, or `incomplete` if some packets were not seen.
    pub ruling: Ruling,
    /// Whether the scenario expects every breach that was found.
    pub as_expected: bool,
    pub counts: Counts,
    pub breaches: Vec<BreachReport>,
    pub notes: Vec<Note>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct BreachReport {
    pub kind: BreachKind,
    /// Whether the scenario expects a breach of this kind.
    pub expected: bool,
    /// What happened, in one sentence.
    pub what: String,
    /// The part of the trace that shows it.
    pub ladder: Ladder,
}

impl BreachReport {
    fn text(&self) -> String {
        format!("  {}{}: {}\n", self.kind.name(), as_expected(self.expected), visible(&self.what))
    }

    fn ladder_text(&self, width: Option<usize>) -> String {
        let ladder = ladder::text_within(&self.ladder, width.map(|width| width.saturating_sub(2)));
        ladder.lines().map(|line| format!("  {line}\n")).collect()
    }
}

impl From<&Verdict> for VerdictReport {
    fn from(verdict: &Verdict) -> Self {
        let breaches = verdict.breaches.iter().map(|breach| BreachReport {
            kind: breach.kind,
            expected: false,
            what: breach.description.clone(),
            ladder: Ladder::of(&breach.entries),
        });
        Self {
            kept: verdict.is_kept(),
            ruling: verdict.ruling(),
            as_expected: verdict.breaches.is_empty(),
            counts: verdict.counts,
            breaches: breaches.collect(),
            notes: verdict.notes.clone(),
        }
    }
}

impl VerdictReport {
    /// Marks the breaches of these kinds as expected by the scenario.
    #[must_use]
    pub fn expecting(mut self, kinds: &[BreachKind]) -> Self {
        for breach in &mut self.breaches {
            breach.expected = kinds.contains(&breach.kind);
        }
        self.as_expected = self.breaches.iter().all(|breach| breach.expected);
        self
    }

    /// Whether a breach of the expected kind was found. None if it was not found but some packets
    /// were not seen.
    pub fn expectation(&self, expected: BreachKind) -> Option<ExpectationReport> {
        let kept = self.breaches.iter().any(|breach| breach.kind == expected);
        if !kept && self.counts.missed > 0 {
            return None;
        }
        let why = if kept { None } else { Some("no such violation occurred".to_owned()) };
        Some(ExpectationReport { what: expected.to_string(), kept, why })
    }

    /// The breaches that a short report describes. Of a kind that has a count, that is only the first,
    /// because one failure usually brings many.
    fn described(&self) -> impl Iterator<Item = &BreachReport> {
        let kinds = self.breaches.chunk_by(|one, next| one.kind == next.kind);
        kinds.flat_map(|all| if self.count_of(all[0].kind).is_some() { &all[..1] } else { all })
    }

    /// How often a kind of breach has occurred; none if only its list shows that.
    fn count_of(&self, kind: BreachKind) -> Option<u64> {
        match kind {
            BreachKind::Lost => Some(self.counts.lost),
            BreachKind::Doubled => Some(self.counts.doubled),
            BreachKind::Reordered => Some(self.counts.reordered),
            BreachKind::Forgot => Some(self.counts.forgot),
            _ => None,
        }
    }

    /// How many breaches there were besides those that are `shown`.
    pub(super) fn more_breaches(&self, shown: &[&BreachReport]) -> Option<String> {
        let mut clauses = Vec::new();
        for kind in BreachKind::iter() {
            let all = self.count_of(kind).max(Some(self.listed(&[kind]).count)).unwrap_or_default();
            let more = all - shown.iter().filter(|breach| breach.kind == kind).count() as u64;
            if more > 0 {
                clauses.push(format!("{more} more of the kind `{}`", kind.name()));
            }
        }
        if clauses.is_empty() { None } else { Some(format!("… and {}", clauses.join(", "))) }
    }

    /// For a terminal: the causes, what the subscribers have not got exactly once, a summary, the
    /// breaches, and the notes. `width` is the number of characters in a line, if it is known.
    pub fn text_within(&self, account: &Account, width: Option<usize>) -> String {
        self.answer_text(account, &MissTexts::default()) + &self.ruling_text(account, width)
    }

    /// The causes, and what the subscribers have not got exactly once.
    pub(super) fn answer_lines(
        &self,
        account: &Account,
        misses: &MissTexts,
    ) -> Vec<(&'static str, String)> {
        let causes = self.notes.iter().filter_map(|note| match note {
            Note::Cause(why) => Some(("cause", visible(why))),
            Note::OnHops(_) | Note::Other(_) => None,
        });
        causes.chain(super::account::lines(account, misses)).collect()
    }

    pub(super) fn answer_text(&self, account: &Account, misses: &MissTexts) -> String {
        let lines = self.answer_lines(account, misses).into_iter();
        lines.map(|(word, sentence)| format!("  {word:7} {sentence}\n")).collect()
    }

    /// Each breach with its ladder, for `--paths`.
    pub fn ladders_text(&self) -> String {
        self.breaches
            .iter()
            .map(|breach| breach.text() + &breach.ladder_text(None) + "\n")
            .collect()
    }

    /// The summary, the breaches with one ladder for all, and the notes.
    pub(super) fn ruling_text(&self, account: &Account, width: Option<usize>) -> String {
        let Counts { published, delivered, .. } = self.counts;
        let sum = self.traffic(account);
        let line = match self.ruling {
            Ruling::Kept if published + delivered + account.published == 0 => {
                format!("nothing was published, so nothing was checked: {sum}")
            }
            Ruling::Kept
                if account.count(Outcome::Missed) + account.count(Outcome::Duplicated) > 0 =>
            {
                format!("kept    every promise of MQTT, which allows the above: {sum}")
            }
            Ruling::Kept => format!("kept    every promise: {sum}"),
            Ruling::Broken => {
                format!("broken  {}{}: {sum}", self.summary(account), as_expected(self.as_expected))
            }
            Ruling::Incomplete => format!("incomplete  not every packet was seen: {sum}"),
        };
        let mut text = format!("  {line}\n");
        let described: Vec<_> = self.described().collect();
        let with_ladder = described.iter().position(|breach| !breach.ladder.rows.is_empty());
        for (index, breach) in described.iter().enumerate() {
            text += &format!("\n{}", breach.text());
            if with_ladder == Some(index) {
                text += &breach.ladder_text(width);
            }
        }
        if let Some(more) = self.more_breaches(&described) {
            text += &format!("\n  {more}\n");
        }
        if !self.breaches.is_empty() {
            text.push('\n');
        }
        for note in self.notes_beside(account).map(visible) {
            text += &format!("  note    {note}\n");
        }
        text
    }

    /// The counts of all brokers, and the account's number of messages if that is another one.
    pub(super) fn traffic(&self, account: &Account) -> String {
        let Counts { published, bridged, delivered, .. } = self.counts;
        let sum = format!("{published} published, {bridged} bridged, {delivered} delivered");
        if account.published == 0 || account.published == published {
            return sum;
        }
        let how = if account.published < published {
            "without internal ones and repeats"
        } else {
            "counting wills, and those that reached no broker"
        };
        format!("{sum} ({}, {how})", counted(account.published, "message"))
    }

    /// The notes that are no causes, without the counts of single hops if the account covers their
    /// messages.
    pub(super) fn notes_beside(&self, account: &Account) -> impl Iterator<Item = Note> {
        let is_covered = account.covers_all_hops();
        let notes = self.notes.iter().filter(move |note| match note {
            Note::Cause(_) => false,
            Note::OnHops(_) => !is_covered,
            Note::Other(_) => true,
        });
        notes.cloned().chain(
            account.uncounted_text().map(|text| Note::Other(format!("for subscribers, {text}"))),
        )
    }

    /// The number of the described breaches of these kinds.
    pub(super) fn listed(&self, kinds: &[BreachKind]) -> Total {
        let mut total = Total::default();
        for kind in kinds {
            let count = self.breaches.iter().filter(|breach| breach.kind == *kind).count();
            total.count += count as u64;
            total.may_be_higher |= count >= MAX_PER_KIND;
        }
        total
    }

    /// The breaches, counted by kind: `2 deliveries lost, 1 session lost`. Losses and duplicates
    /// have no number if the account counts them, because this one is a sum over all receivers.
    pub(super) fn summary(&self, account: &Account) -> String {
        let Counts { lost, doubled, reordered, forgot, looped, .. } = self.counts;
        // Some breaches are found at the end, and are in no count of messages.
        let of_kind = |kind, counted: u64, [singular, plural]: [&'static str; 2]| {
            let listed = self.listed(&[kind]);
            let total = if listed.count > counted { listed } else { Total::exact(counted) };
            (total, if total.count == 1 { singular } else { plural })
        };
        let mut lost = of_kind(BreachKind::Lost, lost, ["delivery lost", "deliveries lost"]);
        let mut doubled =
            of_kind(BreachKind::Doubled, doubled, ["delivery duplicated", "deliveries duplicated"]);
        let mut clauses = Vec::new();
        for ((total, _), words) in [
            (&mut lost, "a broker lost what it had accepted"),
            (&mut doubled, "a duplicate violates the QoS"),
        ] {
            if account.covers_all_hops() && std::mem::take(total).count > 0 {
                clauses.push(words.to_owned());
            }
        }
        let counts = [
            lost,
            doubled,
            of_kind(
                BreachKind::Reordered,
                reordered,
                ["delivery reordered", "deliveries reordered"],
            ),
            of_kind(BreachKind::Forgot, forgot, ["session lost", "sessions lost"]),
            of_kind(
                BreachKind::Loop,
                looped,
                ["extra copy from a bridge loop", "extra copies from a bridge loop"],
            ),
            of_kind(
                BreachKind::Disagree,
                0,
                ["retained message differs", "retained messages differ"],
            ),
            of_kind(BreachKind::Shows, 0, ["wrong state shown", "wrong states shown"]),
            of_kind(BreachKind::Claims, 0, ["wrong count shown", "wrong counts shown"]),
            of_kind(BreachKind::Conduct, 0, ["packet violates MQTT", "packets violate MQTT"]),
        ];
        if counts.iter().any(|(total, _)| total.count > 0) {
            clauses.push(counts_text(&counts));
        }
        clauses.join(", ")
    }
}

pub(super) fn as_expected(expected: bool) -> &'static str {
    if expected { ", as expected" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Breach;

    #[test]
    fn the_length_of_a_full_list_is_not_given_as_the_total() {
        for (kind, listed, lost, summary) in [
            (BreachKind::Conduct, 4, 0, "4 packets violate MQTT"),
            (BreachKind::Conduct, 5, 0, "at least 5 packets violate MQTT"),
            (BreachKind::Disagree, 5, 0, "at least 5 retained messages differ"),
            (BreachKind::Lost, 5, 5, "5 deliveries lost"),
        ] {
            let breaches = vec![Breach::without_entries(kind, "what".to_owned()); listed];
            let counts = Counts { lost, ..Counts::default() };
            let report = VerdictReport::from(&Verdict { counts, breaches, ..Verdict::default() });
            assert_eq!(report.summary(&Account::default()), summary);
        }
    }

    #[test]
    fn the_summary_names_each_kind_of_breach_even_without_a_count() {
        for kind in BreachKind::iter() {
            let breaches = vec![Breach::without_entries(kind, "what".to_owned())];
            let report = VerdictReport::from(&Verdict { breaches, ..Verdict::default() });
            assert!(report.summary(&Account::default()).starts_with("1 "), "{kind:?}");
        }
    }

    #[test]
    fn expected_breaches_do_not_fail_a_run() {
        let breach =
            |kind| Breach { kind, description: "so it was".to_owned(), entries: Vec::new() };
        let report = |kinds: &[BreachKind]| {
            let breaches = kinds.iter().map(|kind| breach(*kind)).collect();
            let counts = Counts { lost: 1, ..Counts::default() };
            VerdictReport::from(&Verdict { counts, breaches, ..Verdict::default() })
        };
        let lost = [BreachKind::Lost];
        let check = |found: &[BreachKind], expected: &[BreachKind], passes: bool, met: bool| {
            let report = report(found).expecting(expected);
            let all = expected
                .iter()
                .all(|kind| report.expectation(*kind).is_some_and(|expectation| expectation.kept));
            assert_eq!((report.as_expected, all), (passes, met), "{found:?}, {expected:?}");
            assert_eq!(report.kept, found.is_empty());
        };
        check(&[], &[], true, true);
        check(&[], &lost, true, false);
        check(&[BreachKind::Lost], &[], false, true);
        check(&[BreachKind::Lost, BreachKind::Lost], &lost, true, true);
        check(&[BreachKind::Lost, BreachKind::Forgot], &lost, false, true);
        check(&[BreachKind::Lost, BreachKind::Forgot], &[lost[0], BreachKind::Forgot], true, true);
        let text =
            report(&[BreachKind::Lost]).expecting(&lost).text_within(&Account::default(), None);
        assert!(text.contains("  broken  1 delivery lost, as expected: 0 published"), "{text}");
        assert!(text.contains("\n  lost, as expected: so it was\n"), "{text}");
        assert!(!text.contains("more of the kind"), "{text}");
        assert_eq!(
            report(&[]).more_breaches(&[]).as_deref(),
            Some("… and 1 more of the kind `lost`")
        );
    }

    #[test]
    fn missed_packets_make_a_verdict_incomplete() {
        let counts = Counts { missed: 7, ..Counts::default() };
        let report = VerdictReport::from(&Verdict { counts, ..Verdict::default() });
        assert_eq!(
            (report.ruling, report.kept, report.as_expected),
            (Ruling::Incomplete, false, true)
        );
        let text = report.text_within(&Account::default(), None);
        assert!(text.starts_with("  incomplete  not every packet was seen: 0 published"), "{text}");
        assert_eq!(report.expectation(BreachKind::Lost), None);
    }
}
