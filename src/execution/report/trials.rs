//! Formats the results of `twinboard test` for a terminal, as a [`Report`], as HTML and as JUnit
//! XML. All formats take the overall result from `Results::ruling`, so they agree.

use std::time::Duration;

use quick_junit::{NonSuccessKind, TestCaseStatus};
use strum::IntoEnumIterator;
use time::UtcOffset;
use twinboard_messaging::text::{brief, counted, visible};

use super::junit::{case, clean, clean_lines, failure, suite};
use super::{ExpectationReport, Report, html};
use crate::run::trials::{Grade, Outcome, Results, TestRuling, Trial};
use crate::verdict::Note;

/// What the client does, and the outcomes so far. Later calls only add lines.
pub fn lines(results: &Results) -> Vec<String> {
    let width = Trial::iter().map(|trial| trial.name().len()).max().unwrap_or_default();
    let mut lines = results.introduction.clone();
    for (index, outcome) in results.outcomes.iter().enumerate() {
        let grade = outcome.grade.to_string();
        let trial = outcome.trial.name();
        let text = match results.outcomes[..index].iter().find(|earlier| outcome.repeats(earlier)) {
            Some(earlier) => format!("as in `{}`", earlier.trial.name()),
            None => outcome.text.clone(),
        };
        lines.push(format!("  {grade:4}  {trial:width$}  {}", brief(text)));
        if !outcome.is_listed() {
            lines.extend(outcome.fixes.iter().map(|fix| format!("        fix: {fix}")));
            let mut earlier_errors = results.outcomes[..index].iter().filter_map(Outcome::error);
            if let Some(error) = outcome.error()
                && !earlier_errors.any(|earlier| earlier.is_like(error))
            {
                lines.push(format!("        it printed: {error}"));
            }
        }
    }
    if let Some(why) = &results.failure {
        lines.push(format!("{why}."));
    }
    lines.into_iter().map(visible).collect()
}

/// The lines that follow [`lines`] at the end of a test.
pub fn last_lines(report: &Report, results: &Results) -> Vec<String> {
    let others =
        results.other_causes().into_iter().filter(|found| !found.cause.is_client_mistake());
    let mut lines: Vec<_> = others.map(|found| format!("  note  {}", brief(found))).collect();
    lines.extend(results.not_checked());
    let problems = results.listed_problems();
    if !problems.is_empty() {
        lines.push(format!("{}:", counted(problems.len(), "problem")));
    }
    for (number, problem) in (1..).zip(&problems) {
        let trials: Vec<_> = problem.trials.iter().map(|trial| trial.name()).collect();
        let trials =
            if trials.is_empty() { "seen in its packets".to_owned() } else { trials.join(", ") };
        // A crash is the cause of all the rest.
        let crashes = problem.crashes.iter().map(|error| format!("It crashed: {error}"));
        let mut label = format!("{number}.");
        for text in crashes.chain([format!("{} ({trials})", brief(&problem.text))]) {
            lines.push(format!("{:>4} {text}", std::mem::take(&mut label)));
        }
        lines.extend(problem.fix.iter().map(|fix| format!("     fix: {fix}")));
        lines
            .extend(problem.handled_errors.iter().map(|error| format!("     it printed: {error}")));
    }
    let choices = results.choices();
    if !choices.is_empty() {
        lines.push(format!("Perhaps intended: {}.", choices.join("; ")));
    }
    lines.push(format!("{}, in {:.0} s", results.summary(), report.seconds));
    lines.into_iter().map(visible).collect()
}

/// All that is known about a trial, in one line.
fn described(outcome: &Outcome) -> String {
    let error = outcome.error().map(|error| format!(". It printed: {error}"));
    let fixes = outcome.fixes.iter().map(|fix| format!(". Fix: {fix}"));
    [outcome.text.clone()].into_iter().chain(error).chain(fixes).collect()
}

/// Turns the report of the run into that of the test: each decided trial is an expectation. The
/// broker is not under test, so its violations count as expected.
pub fn report(run: Report, results: &Results) -> Report {
    let expectation =
        |what, why: Option<String>| ExpectationReport { what, kept: why.is_none(), why };
    let graded = |grades: [Grade; 3]| {
        results.outcomes.iter().filter(move |outcome| grades.contains(&outcome.grade))
    };
    let start = results.failure.iter().map(|why| {
        expectation("the client connects and keeps running".to_owned(), Some(why.clone()))
    });
    let decided = graded([Grade::Ok, Grade::Warning, Grade::Failed]).map(|outcome| {
        let why = if outcome.grade == Grade::Failed { Some(described(outcome)) } else { None };
        expectation(outcome.trial.to_string(), why)
    });
    let kinds: Vec<_> = run.verdict.breaches.iter().map(|breach| breach.kind).collect();
    let mut verdict = run.verdict.expecting(&kinds);
    let mistakes = results.other_causes().into_iter();
    let others = graded([Grade::Warning, Grade::Undecided, Grade::Skipped])
        .map(|outcome| format!("{}: {}", outcome.trial, described(outcome)));
    let others = others.chain(results.not_checked()).chain([results.summary()]);
    verdict.notes = mistakes.map(Note::cause).chain(others.map(Note::Other)).collect();
    let passed = results.ruling() == TestRuling::Passed;
    let expectations = start.chain(decided).collect();
    Report { passed, expectations, verdict, findings: Vec::new(), account: None, ..run }
}

pub fn page(report: &Report, results: &Results, offset: UtcOffset) -> String {
    html::page_with(report, results.ruling().words(), offset)
}

/// A case for the first connection, and one for each of the `chosen` trials.
pub fn junit(report: &Report, results: &Results, chosen: &[Trial]) -> String {
    let with_message = |mut status: TestCaseStatus, text: &str| {
        status.set_message(clean(text));
        status
    };
    let is_cut_short = matches!(
        results.ruling(),
        TestRuling::Error | TestRuling::Interrupted | TestRuling::Incomplete
    );
    // If the test was cut short, the first undecided case is an error. Others are skipped.
    let mut error = if is_cut_short {
        Some(with_message(TestCaseStatus::non_success(NonSuccessKind::Error), &results.summary()))
    } else {
        None
    };
    let mut undecided =
        |why: &str| error.take().unwrap_or_else(|| with_message(TestCaseStatus::skipped(), why));
    let connects = match &results.failure {
        Some(why) => failure(why),
        None if results.introduction.is_empty() => undecided("the test has ended before"),
        None => TestCaseStatus::success(),
    };
    let mut cases = vec![case("the program connects", Duration::ZERO, connects)];
    for trial in chosen {
        let outcome = results.outcomes.iter().find(|outcome| outcome.trial == *trial);
        let text = outcome.map_or_else(|| "it was not played".to_owned(), described);
        let status = match outcome.map(|outcome| outcome.grade) {
            Some(Grade::Ok | Grade::Warning) => TestCaseStatus::success(),
            Some(Grade::Failed) => failure(&text),
            Some(Grade::Skipped) => with_message(TestCaseStatus::skipped(), &text),
            Some(Grade::Undecided) | None => undecided(&text),
        };
        cases.push(case(&trial.to_string(), Duration::ZERO, status));
    }
    let mut suite = suite(report, "expectations", cases);
    suite.set_system_out(clean_lines([lines(results), last_lines(report, results)].concat()));
    let mut document = quick_junit::Report::new(&report.scenario);
    document.set_time(Duration::from_secs_f64(report.seconds)).add_test_suite(suite);
    document.to_string().expect("memory can be written")
}
