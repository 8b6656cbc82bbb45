//! Writes the report of a run as JUnit XML for Jenkins, GitLab and other CI servers. There is a
//! test case for each step of the scenario's script, for each of its expectations, and for each
//! promise.

use std::time::Duration;

use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_messaging::text::is_control;

use super::Report;
use super::ladder;
use crate::verdict::account::Account;

/// The promises that hold for every scenario.
const PROMISES: [(BreachKind, &str); 9] = [
    (BreachKind::Lost, "no acknowledged message is lost"),
    (BreachKind::Doubled, "no message of QoS 2 is delivered twice"),
    (BreachKind::Reordered, "the order of a topic and publisher is kept"),
    (BreachKind::Forgot, "no broker loses a session that it must keep"),
    (BreachKind::Loop, "no message goes round in a loop"),
    (BreachKind::Disagree, "both ends of a bridge have the same retained messages"),
    (BreachKind::Shows, "windows show the state of their boards"),
    (BreachKind::Claims, "no program claims a delivery that was not acknowledged"),
    (BreachKind::Conduct, "no packet violates the MQTT standard"),
];

/// The whole document. The account is in the output of the promises, and fails no test case.
///
/// # Panics
/// Never: memory can be written.
pub fn xml(report: &Report) -> String {
    let mut document = quick_junit::Report::new(clean(&report.scenario));
    document.set_time(Duration::from_secs_f64(report.seconds));
    document.add_test_suite(suite(report, "steps", steps(report)));
    document.add_test_suite(suite(report, "expectations", expectations(report)));
    let mut promises = suite(report, "promises", promises(report));
    promises.set_system_out(system_out(report, &report.account_or_empty()));
    document.add_test_suite(promises);
    document.to_string().expect("memory can be written")
}

pub(super) fn suite(report: &Report, name: &str, cases: Vec<TestCase>) -> TestSuite {
    let name = clean(&format!("{}.{name}", report.scenario));
    let mut suite = TestSuite::new(&name);
    suite.set_time(cases.iter().filter_map(|case| case.time).sum());
    for mut case in cases {
        case.set_classname(&name);
        suite.add_test_case(case);
    }
    suite
}

pub(super) fn case(name: &str, duration: Duration, status: TestCaseStatus) -> TestCase {
    let mut case = TestCase::new(clean(name), status);
    case.set_time(duration);
    case
}

pub(super) fn failure(message: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
    status.set_message(clean(message)).set_type("failure").set_description(clean(message));
    status
}

/// Makes one line of a text, and replaces characters that XML 1.0 does not allow. `quick_junit`
/// would remove them, and also tabs and what looks like a command to a terminal. [XML 1.0, section
/// 2.2]
pub(super) fn clean(text: &str) -> String {
    let allowed = |letter| match letter {
        '\t' => ' ',
        '\u{fffe}' | '\u{ffff}' => '\u{fffd}',
        control if is_control(control) => '\u{fffd}',
        other => other,
    };
    text.replace('\n', "\\n").chars().map(allowed).collect()
}

/// A text with exactly these lines, whatever each of them contains.
pub(super) fn clean_lines(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().map(|line| clean(&line) + "\n").collect()
}

/// A step's duration counts from the step before.
fn steps(report: &Report) -> Vec<TestCase> {
    let mut before = 0.0;
    let step_case = |step: &super::StepReport| {
        let seconds = (step.at_seconds - before).max(0.0);
        before = step.at_seconds;
        let failed = step.failed.as_ref().map(|why| failure(why));
        let name = format!("{}: {}", step.number, step.what);
        let status = failed.unwrap_or_else(TestCaseStatus::success);
        case(&name, Duration::from_secs_f64(seconds), status)
    };
    report.steps.iter().map(step_case).collect()
}

fn expectations(report: &Report) -> Vec<TestCase> {
    let expectation_case = |expectation: &super::ExpectationReport| {
        let why = expectation.why.as_deref().unwrap_or_default();
        let status = if expectation.kept { TestCaseStatus::success() } else { failure(why) };
        case(&expectation.what, Duration::ZERO, status)
    };
    report.expectations.iter().map(expectation_case).collect()
}

fn promises(report: &Report) -> Vec<TestCase> {
    let missed = report.verdict.counts.missed;
    let promise_case = |(kind, name): &(BreachKind, &str)| {
        let breaches = report.verdict.breaches.iter();
        let breaches: Vec<_> =
            breaches.filter(|breach| breach.kind == *kind && !breach.expected).collect();
        let status = if let Some(first) = breaches.first() {
            let texts = breaches.iter().map(|breach| {
                let ladder = ladder::text_within(&breach.ladder, None);
                clean_lines(
                    std::iter::once(breach.what.clone()).chain(ladder.lines().map(str::to_owned)),
                )
            });
            let mut status = failure(&first.what);
            status.set_description(texts.collect::<Vec<_>>().join("\n"));
            status
        } else if missed > 0 {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
            status.set_message(format!("{missed} packets were not seen")).set_type("incomplete");
            status
        } else {
            TestCaseStatus::success()
        };
        case(name, Duration::ZERO, status)
    };
    PROMISES.iter().map(promise_case).collect()
}

fn system_out(report: &Report, account: &Account) -> String {
    let counts = report.verdict.traffic(account);
    let notes = report.verdict.notes_beside(account).map(|note| format!("note: {note}"));
    let findings = report.findings.iter().map(|finding| {
        format!("{} {}: {}: {}", finding.severity, finding.id, finding.file, finding.message)
    });
    let account = report
        .verdict
        .answer_lines(account, &report.misses)
        .into_iter()
        .map(|(word, text)| format!("{word}: {text}"));
    clean_lines(std::iter::once(counts).chain(account).chain(notes).chain(findings))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::fixtures;

    fn report() -> Report {
        let mut report = fixtures::report(true);
        report.scenario = "test".to_owned();
        report.seconds = 2.0;
        report.steps = [(1, 0.5, None), (2, 1.75, Some("late\nby far"))]
            .map(|(number, at, failed)| fixtures::step(number, "wait until \"quiet\"", at, failed))
            .to_vec();
        report.verdict.notes.push(crate::verdict::Note::Other("3 <wait>".to_owned()));
        let entries = &fixtures::both_versions()[..2];
        report.verdict.breaches = ["a & b\u{1b}", "c"]
            .map(|what| fixtures::breach(BreachKind::Doubled, what, entries))
            .to_vec();
        report
    }

    #[test]
    fn every_step_expectation_and_promise_has_a_test_case() {
        let xml = xml(&report());
        for expected in [
            "<testsuites name=\"test\" tests=\"12\" skipped=\"0\" failures=\"2\" errors=\"0\" \
             time=\"2.000\">",
            "<testsuite name=\"test.steps\" tests=\"2\" skipped=\"0\" errors=\"0\" failures=\"1\" \
             time=\"1.750\">",
            "<testcase name=\"1: wait until &quot;quiet&quot;\" classname=\"test.steps\" \
             time=\"0.500\"/>",
            "<failure message=\"late\\nby far\" type=\"failure\">late\\nby far<",
            "name=\"all agree\" classname=\"test.expectations\" time=\"0.000\"/>",
            "name=\"no acknowledged message is lost\" classname=\"test.promises\" time=\"0.000\"/>",
            "<failure message=\"a &amp; b\u{fffd}\" type=\"failure\">a &amp; b\u{fffd}\n",
            "note: 3 &lt;wait&gt;",
        ] {
            assert!(xml.contains(expected), "{expected}\n{xml}");
        }
        assert!(xml.contains("CONNECT old") && xml.contains("\nc\n"), "both, with their ladders");
    }

    #[test]
    fn missed_packets_are_an_error_and_no_failure() {
        let mut report = report();
        report.verdict.counts.missed = 7;
        let xml = xml(&report);
        assert!(xml.contains("tests=\"12\" skipped=\"0\" failures=\"2\" errors=\"8\""), "{xml}");
        assert!(xml.contains("<error message=\"7 packets were not seen\""), "{xml}");
    }
}
