//! Keeps the pieces of advice in one answer from contradicting each other. Each fix is verified
//! alone, but a reader follows them all.

use std::collections::{BTreeMap, BTreeSet};

use super::arrival::ReachedBroker;
use super::{Change, Edit, Fix};
use crate::lint::system::Link;
use crate::lint::{Finding, Severity};

/// A file, and the number of one of its lines.
type Line = (String, usize);

/// What an answer has advised so far.
#[derive(Debug, Default)]
pub struct Advised {
    by_line: BTreeMap<Line, LineAdvice>,
    removed_ways: Vec<RemovedWays>,
    removed_rules: BTreeSet<Line>,
}

#[derive(Debug)]
struct LineAdvice {
    finding_id: &'static str,
    /// None if the finding has no verified fix.
    edit: Option<Edit>,
}

/// A fix after which some messages have fewer ways to a broker.
#[derive(Debug)]
struct RemovedWays {
    finding_id: &'static str,
    finding_line: Line,
    messages: BTreeSet<ReachedBroker>,
    edits: Vec<Edit>,
}

impl Advised {
    pub fn of<'a>(found: impl IntoIterator<Item = &'a (Finding, Option<Fix>)>) -> Self {
        let mut advised = Self::default();
        for (finding, fix) in found {
            advised.add(finding, fix.as_ref());
        }
        advised
    }

    /// Adds the line of a mistake, and what its fix changes. The first finding of a line keeps it.
    pub(super) fn add(&mut self, finding: &Finding, fix: Option<&Fix>) {
        if let Some(fix) = fix {
            self.add_fix(finding, fix);
        }
        let is_mistake = finding.severity > Severity::Note && !finding.is_loss();
        if is_mistake
            && fix.is_none_or(Fix::is_correction)
            && let Some(line) = finding.line
        {
            let advice = LineAdvice { finding_id: finding.id, edit: None };
            self.by_line.entry((finding.file.clone(), line)).or_insert(advice);
        }
    }

    fn add_fix(&mut self, finding: &Finding, fix: &Fix) {
        for edit in fix.edits.iter().filter(|edit| edit.rewrites()) {
            let advice = LineAdvice { finding_id: finding.id, edit: Some(edit.clone()) };
            self.by_line.entry(line_of(edit)).or_insert(advice);
        }
        self.removed_rules.extend(removed_rules(fix).map(|(_, line)| line));
        if !fix.fewer_ways.is_empty()
            && let Some(line) = finding.line
        {
            self.removed_ways.push(RemovedWays {
                finding_id: finding.id,
                finding_line: (finding.file.clone(), line),
                messages: fix.fewer_ways.clone(),
                edits: fix.edits.clone(),
            });
        }
    }

    /// What to say in place of a fix that does not go together with the advice so far.
    pub(in crate::lint) fn instead_of(&self, fix: &Fix, links: &[Link<'_>]) -> Option<String> {
        let rival = self.rival_for_a_line(fix).or_else(|| self.rival_for_a_way(fix));
        let first = if let Some((id, (file, line))) = rival {
            format!("the finding `{id}` about {file}:{line}")
        } else if self.leaves_a_bridge_empty(fix, links) {
            "the other findings about this bridge".to_owned()
        } else {
            return None;
        };
        Some(format!("first correct {first}, and then run `check` again"))
    }

    /// The finding whose advice rewrites a line of the fix in another way.
    fn rival_for_a_line(&self, fix: &Fix) -> Option<(&'static str, &Line)> {
        let mut edits = fix.edits.iter().filter(|edit| edit.rewrites() && edit.is_in_a_conf_file());
        edits.find_map(|edit| {
            let (line, advice) = self.by_line.get_key_value(&line_of(edit))?;
            (advice.edit.as_ref() != Some(edit)).then_some((advice.finding_id, line))
        })
    }

    /// The finding whose fix takes another way from the same message. Together, the two fixes may
    /// leave it none.
    fn rival_for_a_way(&self, fix: &Fix) -> Option<(&'static str, &Line)> {
        let rival = self.removed_ways.iter().find(|earlier| {
            !fix.fewer_ways.is_disjoint(&earlier.messages)
                && fix.edits.iter().any(|edit| !earlier.edits.contains(edit))
        })?;
        Some((rival.finding_id, &rival.finding_line))
    }

    /// Whether the fix removes the last rule that the advice so far leaves in a bridge. Mosquitto
    /// does not start with such a bridge.
    fn leaves_a_bridge_empty(&self, fix: &Fix, links: &[Link<'_>]) -> bool {
        let is_removed = |line: Line| {
            self.removed_rules.contains(&line) || removed_rules(fix).any(|(_, own)| own == line)
        };
        let new = removed_rules(fix).filter(|(_, line)| !self.removed_rules.contains(line));
        new.map(|(link, _)| &links[link]).any(|link| {
            let mut rules = (0..link.lines.rules.len()).map(|rule| link.rule_at(rule));
            rules.all(|(file, number)| is_removed((file.to_owned(), number)))
        })
    }
}

fn line_of(edit: &Edit) -> Line {
    (edit.file.clone(), edit.line)
}

/// The rules that a fix removes, each with the number of its link.
fn removed_rules(fix: &Fix) -> impl Iterator<Item = (usize, Line)> {
    fix.changes.iter().zip(&fix.edits).filter_map(|(change, edit)| match change {
        Change::Rule { link, new: None, .. } => Some((*link, line_of(edit))),
        _ => None,
    })
}
