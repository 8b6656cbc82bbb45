//! Reports of runs, traces and findings, for terminals, JSON, JUnit, browsers and Wireshark.
//!
//! This file has the [`Report`] of one run of a scenario, and its text for a terminal.

mod account;
pub mod detail;
pub mod entry_text;
pub mod export;
pub mod findings;
#[cfg(test)]
mod fixtures;
pub mod format;
pub mod history;
pub mod html;
pub mod jsonl;
pub mod junit;
pub mod ladder;
#[cfg(feature = "live")]
pub mod losses;
mod marks;
pub mod matrix;
pub mod message_path;
#[cfg(not(target_arch = "wasm32"))]
pub mod new_file;
pub mod pcapng;
#[cfg(feature = "live")]
pub mod ports;
#[cfg(feature = "live")]
pub mod recorder;
pub mod routes;
#[cfg(feature = "live")]
pub mod trials;
pub mod verdict;

use std::sync::Arc;

use serde::Serialize;
use twinboard_configuration::conf::secrets::Secrets;
use twinboard_configuration::lint::Finding;
use twinboard_messaging::text::{brief, counted, table, visible};

use crate::verdict::Ruling;
use crate::verdict::account::{Account, Outcome};
use crate::world::Snapshot;

pub use account::MissTexts;
use detail::Detail;
pub use verdict::VerdictReport;

/// The result of a run, which `twinboard run` writes as text, JSON, JUnit XML or HTML.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Report {
    /// The scenario's short name.
    pub scenario: String,
    /// Whether every step was done, every expectation was kept, no promise was broken and every
    /// packet was seen.
    pub passed: bool,
    /// The duration of the run, including the verdict.
    pub seconds: f64,
    pub findings: Vec<Finding>,
    /// The steps that were played, whether they were done or not.
    pub steps: Vec<StepReport>,
    /// The scenario's expectations, and whether they were kept.
    pub expectations: Vec<ExpectationReport>,
    pub verdict: VerdictReport,
    /// Topology, timeline and delivery times, if they were asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<Detail>,
    /// What each subscriber got; none if the run was a test of one program.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<Arc<Account>>,
    #[serde(skip)]
    pub misses: MissTexts,
    /// A sentence for each part that has stayed disconnected without a fault.
    #[serde(skip)]
    pub disconnected: Vec<String>,
    /// What the finished report must not contain.
    #[serde(skip)]
    pub secrets: Secrets,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct StepReport {
    /// Counted from 1.
    pub number: usize,
    /// The step in words.
    pub what: String,
    /// Seconds since the start of the run.
    pub at_seconds: f64,
    /// Why the step failed; none if it did not.
    pub failed: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ExpectationReport {
    /// The expectation in words.
    pub what: String,
    /// Whether it was true at the end.
    pub kept: bool,
    /// Why it was not kept; none if it was.
    pub why: Option<String>,
}

impl Report {
    /// The report on a run that has ended with this snapshot. It has no steps and no expectations yet.
    pub fn of(snapshot: &Snapshot, verdict: VerdictReport) -> Self {
        let parts = snapshot.disconnected_parts().into_iter().map(|part| part.sentence);
        let pair = snapshot
            .unserved_pair()
            .map(|(machine, _)| format!("nobody serves: `{machine}` waits for its partner"));
        Self {
            scenario: snapshot.system.name.clone(),
            passed: false,
            seconds: 0.0,
            findings: snapshot.system.findings.to_vec(),
            steps: Vec::new(),
            expectations: Vec::new(),
            verdict,
            detail: None,
            account: Some(Arc::clone(&snapshot.lab.account)),
            misses: MissTexts::of(snapshot),
            disconnected: parts.chain(pair).collect(),
            secrets: snapshot.secrets(),
        }
    }

    /// The account, which is empty if the report has none.
    fn account_or_empty(&self) -> Arc<Account> {
        self.account.clone().unwrap_or_default()
    }

    /// What the last line adds to its result: "; 50 messages missed".
    fn warnings_in_short(&self) -> String {
        let mut clauses = Vec::from_iter(self.account_or_empty().counts_text(&Outcome::WARNINGS));
        clauses.extend(self.disconnected.first().map(visible));
        if let [_, others @ ..] = &self.disconnected[..]
            && !others.is_empty()
        {
            clauses.push(format!("{} without a connection", counted(others.len(), "more part")));
        }
        clauses.iter().map(|clause| format!("; {clause}")).collect()
    }

    /// The overall result. It is incomplete if nothing failed but some packets were not seen.
    pub fn ruling(&self) -> Ruling {
        let failed = self.steps.iter().any(|step| step.failed.is_some())
            || self.expectations.iter().any(|expectation| !expectation.kept)
            || !self.verdict.as_expected;
        match (self.passed, self.verdict.counts.missed) {
            (true, _) => Ruling::Kept,
            (false, 1..) if !failed => Ruling::Incomplete,
            (false, _) => Ruling::Broken,
        }
    }

    /// The report for a terminal, with lines of this many characters if that is known. It begins with
    /// what has gone wrong, and why.
    pub fn text_within(&self, terminal_width: Option<usize>) -> String {
        let account = self.account_or_empty();
        let rows = self.expectations.iter().map(|expectation| {
            let verdict = if expectation.kept { "kept" } else { "broken" };
            let why = expectation
                .why
                .as_deref()
                .map(|why| format!("(expected), but in fact {}", brief(why)));
            let why = why.unwrap_or_default();
            vec![format!("  {verdict:6}"), brief(&expectation.what), why]
        });
        let mut text: String = self.failed_steps().map(|line| line + "\n").collect();
        text += &self.verdict.answer_text(&account, &self.misses);
        text.extend(table(&rows.collect::<Vec<_>>()).into_iter().map(|line| line + "\n"));
        text += &self.verdict.ruling_text(&account, terminal_width);
        let kept = self.expectations.iter().filter(|expectation| expectation.kept).count();
        let all = self.expectations.len();
        let steps = self.steps_in_short();
        let verdict = match self.ruling() {
            Ruling::Kept => "PASSED",
            Ruling::Broken => "FAILED",
            Ruling::Incomplete => "INCOMPLETE",
        };
        let name = visible(&self.scenario);
        let seconds = self.seconds;
        let mut more = self.warnings_in_short();
        if !self.verdict.as_expected {
            let breaches = self.verdict.summary(&account);
            more = format!("; a promise is broken: {breaches}{more}");
        }
        text += &format!(
            "{verdict}: {name}, {steps}, {kept} of {all} expectations kept, {seconds:.1} s{more}\n"
        );
        text
    }

    /// A line for each step that was not done, with its reason.
    fn failed_steps(&self) -> impl Iterator<Item = String> {
        self.steps.iter().filter_map(|step| {
            let why = step.failed.as_ref()?;
            Some(format!("  failed  step {}, {}: {}", step.number, brief(&step.what), brief(why)))
        })
    }

    fn steps_in_short(&self) -> String {
        let count = self.steps.len();
        let failed = self.steps.iter().filter(|step| step.failed.is_some()).count();
        let has_last_failed = self.steps.last().is_some_and(|step| step.failed.is_some());
        match failed {
            0 => format!("{} done", counted(count, "step")),
            1 if has_last_failed => format!("the script stopped at step {count}"),
            _ => format!("{failed} of {count} steps not done"),
        }
    }
}

/// Any report as JSON.
///
/// # Panics
/// Never: all keys are text.
pub fn json(report: &impl Serialize) -> String {
    serde_json::to_string_pretty(report).expect("all keys are text") + "\n"
}

/// The numbers that are not 0: `2 lost, 1 doubled`.
fn counts_text(counts: &[(Total, &str)]) -> String {
    let counts = counts.iter().filter(|(total, _)| total.count > 0);
    let clauses = counts.map(|(Total { count, may_be_higher }, word)| {
        format!("{}{count} {word}", if *may_be_higher { "at least " } else { "" })
    });
    clauses.collect::<Vec<_>>().join(", ")
}

/// How often something has happened.
#[derive(Debug, Clone, Copy, Default)]
struct Total {
    count: u64,
    /// Whether the count is the length of a list that has reached its limit.
    may_be_higher: bool,
}

impl Total {
    fn exact(count: u64) -> Self {
        Self { count, may_be_higher: false }
    }
}

#[cfg(test)]
mod tests {
    use super::fixtures::report;
    use super::json;

    #[test]
    fn text_shows_kept_and_broken_expectations() {
        let good = "  kept    all agree\n\
                    \x20 nothing was published, so nothing was checked: 0 published, 0 bridged, 0 delivered\n\
                    PASSED: dual-board, 1 step done, 1 of 1 expectations kept, 1.2 s\n";
        assert_eq!(report(true).text_within(None), good);
        let bad = report(false).text_within(None);
        assert!(bad.contains("broken  all agree  (expected), but in fact one does not"), "{bad}");
        assert!(bad.contains("FAILED"), "{bad}");
    }

    #[test]
    fn json_has_all_fields() {
        let json: serde_json::Value = serde_json::from_str(&json(&report(false))).expect("JSON");
        assert_eq!(json["passed"], false);
        assert_eq!(json["expectations"][0]["why"], "one does not");
        assert_eq!(json["steps"][0]["number"], 1);
    }
}
