//! The report of `twinboard test`: its lines for a terminal, and the same as a [`Report`] for the other formats.

use super::{ExpectationReport, Report};
use crate::compat::markers::{cause_in, cause_note};
use crate::run::trials::{Grade, Tester, Trial};
use crate::text::{brief, counted};
use crate::verdict::{Cause, Ruling};
use crate::world::Snapshot;

/// The causes that the trials bring about and judge by themselves.
const JUDGED_BY_TRIALS: [Cause; 4] =
    [Cause::NoSubscribe, Cause::CleanSession, Cause::Qos0Subscription, Cause::StaleWill];

/// What the client does, and the outcomes so far. Later calls only add lines.
pub(crate) fn lines(tester: &Tester) -> Vec<String> {
    let width = Trial::ALL.iter().map(|trial| trial.to_string().len()).max().unwrap_or_default();
    let failure = tester.failure.iter().map(|why| format!("{why}."));
    let mut lines: Vec<_> = tester.introduction().into_iter().chain(failure).map(brief).collect();
    for outcome in &tester.outcomes {
        let (grade, trial) = (outcome.grade.to_string(), outcome.trial.to_string());
        lines.push(format!("  {grade:4}  {trial:width$}  {}", brief(&outcome.text)));
        lines.extend(outcome.fixes.iter().map(|fix| format!("        fix: {fix}")));
    }
    lines
}

/// Turns the report of the run into that of the test: each trial that was played is an expectation. The broker is not on
/// trial, so no breach of it counts.
pub(crate) fn report(run: Report, tester: &Tester, last: &Snapshot) -> Report {
    let start = tester.failure.iter().map(|why| ExpectationReport {
        what: "the client connects and keeps running".to_owned(),
        kept: false,
        why: Some(why.clone()),
    });
    let played = || tester.outcomes.iter().filter(|outcome| outcome.grade != Grade::Skipped);
    let trials = played().filter(|outcome| outcome.grade != Grade::Undecided).map(|outcome| {
        let text = outcome
            .fixes
            .iter()
            .fold(outcome.text.clone(), |text, fix| format!("{text}. Fix: {fix}"));
        let kept = outcome.grade != Grade::Failed;
        ExpectationReport { what: outcome.trial.to_string(), kept, why: (!kept).then_some(text) }
    });
    let expectations: Vec<_> = start.chain(trials).collect();
    let kinds: Vec<_> = run.verdict.breaches.iter().map(|breach| breach.kind).collect();
    let mut verdict = run.verdict.expecting(&kinds);
    let doubtful =
        played().filter(|outcome| matches!(outcome.grade, Grade::Warning | Grade::Undecided));
    let doubtful = doubtful.map(|outcome| format!("{}: {}", outcome.trial, outcome.text));
    let unheard = last
        .programs()
        .filter(|_| tester.failure.is_some())
        .flat_map(|(_, program)| last.remarks_on(program));
    let mistakes = last
        .lab
        .causes
        .iter()
        .filter(|own| !JUDGED_BY_TRIALS.contains(&own.cause))
        .map(ToString::to_string);
    verdict.notes = unheard.chain(mistakes).map(cause_note).chain(doubtful).collect();
    let passed =
        tester.is_done() && expectations.iter().all(|own| own.kept) && verdict.counts.missed == 0;
    Report { passed, expectations, verdict, findings: Vec::new(), ..run }
}

/// The lines that follow [`lines`] at the end of a test.
pub(crate) fn last_lines(report: &Report, tester: &Tester) -> Vec<String> {
    let causes = report.verdict.notes.iter().filter_map(|note| cause_in(note));
    let mut lines: Vec<_> = causes.map(|cause| format!("  note  {}", brief(cause))).collect();
    let has_result = tester.count(Grade::Ok) + tester.count(Grade::Warning) > 0;
    let ruling = match report.ruling() {
        Ruling::Kept if has_result => "PASSED",
        Ruling::Kept => "NOT DECIDED",
        Ruling::Incomplete => "INCOMPLETE",
        Ruling::Broken => "FAILED",
    };
    let summary = match (&tester.failure, tester.is_done()) {
        (Some(_), _) => "no trial could be played".to_owned(),
        (None, true) => tester.summary(),
        (None, false) => {
            format!("the test was stopped after {}", counted(tester.outcomes.len(), "trial"))
        }
    };
    lines.push(format!("{ruling}: {summary}, in {:.0} s", report.seconds));
    lines
}
