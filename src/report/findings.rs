//! The linter's findings, as text and as JSON.

use crate::lint::{Finding, Severity, lines_text};
use crate::text::{brief, counted, visible};

/// More findings of one check are only counted, unless they are mistakes in lines.
const MAX_OF_A_KIND: usize = 10;

/// Findings for a terminal. `files` is how many files were checked.
pub fn text(findings: &[Finding], files: usize) -> String {
    list(findings) + &summary(findings, files, "")
}

/// A finding as it is shown, for itself and for the equal ones in other lines of its file.
pub(crate) struct Entry<'a> {
    pub finding: &'a Finding,
    /// Names those other lines; empty if there are none.
    pub also: String,
    pub fix: String,
}

/// Two lines for each finding.
pub(crate) fn list(findings: &[Finding]) -> String {
    let (entries, rest) = entries(findings);
    let lines = entries
        .iter()
        .map(|Entry { finding, also, fix }| format!("{finding}{also}\n    fix: {fix}\n"));
    lines.chain([rest]).collect()
}

/// The findings that are shown, and the lines that count the others.
pub(crate) fn entries(findings: &[Finding]) -> (Vec<Entry<'_>>, String) {
    let (mut entries, mut text) = (Vec::new(), String::new());
    let mut seen = std::collections::BTreeMap::<_, usize>::new();
    let is_alike = |one: &Finding, other: &Finding| {
        (one.id, &one.file, &one.message, &one.fix)
            == (other.id, &other.file, &other.message, &other.fix)
            && one.severity == other.severity
            && one.line.zip(other.line).is_some()
    };
    for alike in findings.chunk_by(is_alike) {
        let finding = &alike[0];
        let count = seen.entry(finding.id).or_default();
        *count += usize::from(!finding.is_about_a_line());
        if *count > MAX_OF_A_KIND {
            continue;
        }
        let lines: Vec<_> = alike[1..]
            .iter()
            .filter_map(|other| other.line)
            .filter(|line| Some(*line) != finding.line)
            .collect();
        let also = if lines.is_empty() {
            String::new()
        } else {
            format!(" (also in {})", lines_text(&lines))
        };
        // Other fixes have lines to copy, which must be whole.
        let fix =
            if finding.is_about_a_line() { brief(&finding.fix) } else { visible(&finding.fix) };
        entries.push(Entry { finding, also, fix });
    }
    for (id, count) in seen.into_iter().filter(|(_, count)| *count > MAX_OF_A_KIND) {
        text +=
            &format!("… and {} more of `{id}`; `--format json` lists all\n", count - MAX_OF_A_KIND);
    }
    (entries, text)
}

/// The last line. `more` continues its first part.
pub(crate) fn summary(findings: &[Finding], files: usize, more: &str) -> String {
    let files = counted(
        files.max(
            findings
                .iter()
                .map(|finding| &finding.file)
                .collect::<std::collections::BTreeSet<_>>()
                .len(),
        ),
        "file",
    );
    match findings.first() {
        None if more.is_empty() => format!("nothing found in {files}\n"),
        None => format!("no mistake found in {files}{more}\n"),
        Some(first) => format!(
            "{} in {files}{more}; `twinboard check --explain {}` explains that finding\n",
            counts(findings),
            first.id
        ),
    }
}

/// One line for a program that starts a broker or scenario with this finding.
pub fn line(finding: &Finding) -> String {
    format!("{finding} (`twinboard check --explain {}`)", finding.id)
}

/// Findings of each severity: `1 error, 2 warnings`.
fn counts(findings: &[Finding]) -> String {
    let kinds = [Severity::Error, Severity::Warning, Severity::Note];
    let counts = kinds.iter().filter_map(|kind| {
        let number = findings.iter().filter(|finding| finding.severity == *kind).count();
        (number > 0).then(|| counted(number, &kind.to_string()))
    });
    counts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(severity: Severity, line: Option<usize>) -> Finding {
        let [file, message, fix] = ["a.conf", "it goes round", "stop it"].map(str::to_owned);
        Finding { id: "loop", severity, file, line, message, why: "it never ends", fix }
    }

    #[test]
    fn text_counts_findings() {
        let warning = finding(Severity::Warning, None);
        let found = [finding(Severity::Error, Some(3)), warning.clone(), warning];
        assert_eq!(
            text(&found, 1),
            "a.conf:3: error[loop]: it goes round\n    fix: stop it\n\
             a.conf: warning[loop]: it goes round\n    fix: stop it\n\
             a.conf: warning[loop]: it goes round\n    fix: stop it\n\
             1 error, 2 warnings in 1 file; `twinboard check --explain loop` explains that finding\n"
        );
        assert_eq!(text(&[], 2), "nothing found in 2 files\n");
        assert_eq!(
            line(&found[0]),
            "a.conf:3: error[loop]: it goes round (`twinboard check --explain loop`)"
        );
    }

    #[test]
    fn json_has_all_fields() {
        let json = crate::report::json(&[finding(Severity::Error, Some(3))]);
        let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
        let expected = serde_json::json!([{
            "id": "loop", "severity": "error", "file": "a.conf", "line": 3,
            "what": "it goes round", "why": "it never ends", "cure": "stop it",
        }]);
        assert_eq!(json, expected);
    }
}
