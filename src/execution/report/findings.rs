//! Formats the linter's findings for a terminal.
//!
//! One mistake often stands in many lines. So like findings become one `Entry`, which ends with,
//! for example, "(3 times: also in lines 7 and 9)". The caller decides with a `Likeness` which
//! findings belong together.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::lint::{Edit, Finding, Severity};
use twinboard_messaging::text::{brief, counted, joined, listed, visible};

/// More findings of one check are only counted, unless they are mistakes in lines.
const MAX_OF_A_KIND: usize = 10;
/// An entry names at most this many other places, or [`MAX_LINES`] lines if all are in one
/// file.
const MAX_PLACES: usize = 8;
const MAX_LINES: usize = 40;

/// A finding as it is shown, for itself and for the like ones in other places.
pub struct Entry<'a> {
    pub finding: &'a Finding,
    /// The text that counts the like findings and names their places; empty if there are none.
    pub also: String,
    pub fix: String,
}

/// What a finding has in common with those that are shown together with it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likeness<'a> {
    /// The check, the severity, the fix, and the message apart from what it quotes.
    Words,
    /// These edits remove all of them, whichever checks have found them.
    Fix(&'a [Edit]),
    Family(Family),
}

/// Findings that are shown as one, although their words and their fixes differ.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Family {
    /// What they are counted as: "listeners".
    pub noun: &'static str,
    /// The advice that is shown if their fixes differ.
    pub fix: &'static str,
}

/// Formats the result of [`entries`], with two lines for each entry.
pub fn list((entries, rest): (Vec<Entry<'_>>, String)) -> String {
    let lines = entries
        .iter()
        .map(|Entry { finding, also, fix }| format!("{finding}{also}\n    fix: {fix}\n"));
    lines.chain([rest]).collect()
}

/// Groups the like findings, in the order of each group's first finding. In a group, the most serious
/// one comes first.
fn groups<'a>(
    findings: impl IntoIterator<Item = (&'a Finding, Likeness<'a>)>,
) -> Vec<(Likeness<'a>, Vec<&'a Finding>)> {
    let mut groups = Vec::<(Likeness<'_>, Vec<&Finding>)>::new();
    let mut indexes = BTreeMap::new();
    for (finding, likeness) in findings {
        let words: Vec<_> = match likeness {
            Likeness::Words => {
                finding.message.split('`').step_by(2).chain([&*finding.fix]).collect()
            }
            Likeness::Fix(_) | Likeness::Family(_) => Vec::new(),
        };
        let is_by_fix = matches!(likeness, Likeness::Fix(_));
        let kind = if is_by_fix { None } else { Some((finding.id, finding.severity)) };
        let key = (kind, likeness, words);
        let index = *indexes.entry(key).or_insert(groups.len());
        match groups.get_mut(index) {
            Some((_, group)) => group.push(finding),
            None => groups.push((likeness, vec![finding])),
        }
    }
    for (_, group) in &mut groups {
        group.sort_by_key(|finding| (Reverse(finding.severity), finding.is_loss()));
    }
    groups
}

/// The findings that are shown, and the lines that count the others.
pub fn entries<'a>(
    findings: impl IntoIterator<Item = (&'a Finding, Likeness<'a>)>,
) -> (Vec<Entry<'a>>, String) {
    let mut entries = Vec::new();
    let mut counts_by_id = BTreeMap::<_, usize>::new();
    for (likeness, group) in groups(findings) {
        let finding = group[0];
        let count = counts_by_id.entry(finding.id).or_default();
        if !finding.is_about_a_line() {
            *count += 1;
        }
        if *count > MAX_OF_A_KIND {
            continue;
        }
        let noun = match likeness {
            Likeness::Family(family) => family.noun,
            _ if group.iter().all(|other| other.message == finding.message) => "times",
            Likeness::Fix(_) => "findings with one fix",
            Likeness::Words => "like this",
        };
        let fix = match likeness {
            Likeness::Family(family) if group.iter().any(|other| other.fix != finding.fix) => {
                family.fix
            }
            _ => &finding.fix,
        };
        // Other fixes have lines to copy, which must be whole.
        let fix = if finding.is_about_a_line() { brief(fix) } else { visible(fix) };
        entries.push(Entry { finding, also: also(&group, noun), fix });
    }
    let mut text = String::new();
    for (id, count) in counts_by_id.into_iter().filter(|(_, count)| *count > MAX_OF_A_KIND) {
        text +=
            &format!("… and {} more of `{id}`; `--format json` lists all\n", count - MAX_OF_A_KIND);
    }
    (entries, text)
}

/// Counts the findings of an entry, and names the checks and the places that the first does not have.
fn also(group: &[&Finding], noun: &str) -> String {
    let count = group.len();
    if count == 1 {
        return String::new();
    }
    let first = group[0];
    let other_checks = group.iter().map(|other| other.id).filter(|id| *id != first.id);
    let other_checks: BTreeSet<_> = other_checks.map(|id| format!("`{id}`")).collect();
    let mut findings = format!("{count} {noun}");
    if !other_checks.is_empty() {
        findings += &format!(", including {}", joined(other_checks, "and"));
    }
    let mut seen = BTreeSet::from([(&first.file, first.line)]);
    let others: Vec<_> =
        group.iter().filter(|other| seen.insert((&other.file, other.line))).collect();
    if others.is_empty() {
        return format!(" ({findings})");
    }
    let places = if others.iter().all(|other| other.file == first.file && other.line.is_some()) {
        let lines: Vec<_> = others.iter().filter_map(|other| other.line).collect();
        match lines.len() {
            1 => format!("line {}", lines[0]),
            2..=MAX_LINES => format!("lines {}", joined(lines, "and")),
            _ => format!("lines {}", listed(lines, MAX_LINES)),
        }
    } else {
        let places = others.iter().map(|other| match other.line {
            Some(line) => visible(format!("{}:{line}", other.file)),
            None => visible(&other.file),
        });
        listed(places, MAX_PLACES)
    };
    format!(" ({findings}: also in {places})")
}

/// The last line, such as "1 error, 2 warnings in 3 files". `more` is put behind the number of
/// files.
pub fn summary(findings: &[Finding], files: usize, more: &str) -> String {
    let files = counted(
        files.max(findings.iter().map(|finding| &finding.file).collect::<BTreeSet<_>>().len()),
        "file",
    );
    match findings.first() {
        None if more.is_empty() => format!("nothing found in {files}\n"),
        None => format!("no mistake found in {files}{more}\n"),
        // Only an error refers to `--explain`: the other findings say all that a reader needs.
        Some(Finding { id, severity: Severity::Error, .. }) => format!(
            "{} in {files}{more}; `twinboard check --explain {id}` explains that finding\n",
            counts(findings)
        ),
        Some(_) => format!("{} in {files}{more}\n", counts(findings)),
    }
}

/// One line for a program that starts a broker or scenario with this finding.
pub fn line(finding: &Finding) -> String {
    format!("{finding} (`twinboard check --explain {}`)", finding.id)
}

/// Findings of each severity: `1 error, 2 warnings`.
fn counts(findings: &[Finding]) -> String {
    let mut counts = Vec::new();
    for severity in [Severity::Error, Severity::Warning, Severity::Note] {
        let count = findings.iter().filter(|finding| finding.severity == severity).count();
        if count > 0 {
            counts.push(counted(count, &severity.to_string()));
        }
    }
    counts.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(severity: Severity, line: Option<usize>) -> Finding {
        let [file, message, fix] = ["a.conf", "it goes round", "stop it"].map(str::to_owned);
        Finding {
            id: "loop",
            severity,
            file,
            line,
            message,
            why: "it never ends",
            fix,
            is_about_unreadable: false,
            stops_old_mosquitto: false,
        }
    }

    fn text(findings: &[Finding], files: usize) -> String {
        let alike = findings.iter().map(|finding| (finding, Likeness::Words));
        list(entries(alike)) + &summary(findings, files, "")
    }

    #[test]
    fn text_counts_findings() {
        let warning = finding(Severity::Warning, None);
        let found = [finding(Severity::Error, Some(3)), warning.clone(), warning];
        assert_eq!(
            text(&found, 1),
            "a.conf:3: error[loop]: it goes round\n    fix: stop it\n\
             a.conf: warning[loop]: it goes round (2 times)\n    fix: stop it\n\
             1 error, 2 warnings in 1 file; `twinboard check --explain loop` explains that finding\n"
        );
        assert_eq!(text(&[], 2), "nothing found in 2 files\n");
        assert_eq!(
            line(&found[0]),
            "a.conf:3: error[loop]: it goes round (`twinboard check --explain loop`)"
        );
    }

    #[test]
    fn equal_findings_are_printed_once_also_if_others_are_between_them() {
        let at = |file: &str, line| Finding {
            file: file.to_owned(),
            ..finding(Severity::Note, Some(line))
        };
        let other = Finding { message: "another".to_owned(), ..at("a.conf", 2) };
        let also = |found: &[Finding]| {
            let alike = found.iter().map(|finding| (finding, Likeness::Words));
            entries(alike).0.into_iter().map(|entry| entry.also).collect::<Vec<_>>()
        };
        assert_eq!(
            also(&[at("a.conf", 1), other, at("a.conf", 3)]),
            [" (2 times: also in line 3)", ""]
        );
        assert_eq!(
            also(&[at("a.conf", 1), at("b.conf", 1), at("b.conf", 1)]),
            [" (3 times: also in b.conf:1)"]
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
