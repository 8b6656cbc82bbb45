//! Tries a fix on the user's files before `twinboard check` calls it verified.
//!
//! The fix is applied to the texts in memory, and everything is read and checked again. It passes
//! if it adds no mistake, and does not change who can connect. Nothing is written. With large
//! files, only the first fixes are tried, so that the answer stays fast.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;

use super::Check;
use super::fix::file_risk;
use super::read::Checked;
use crate::files::folder::transaction::Contents;
use crate::lint::{self, Depth, Edit, Finding, Fix, Proof, Severity, System};

/// The budget for all tries together, in lines of config files.
const MAX_WORK: usize = 10_000;
/// What one try costs besides its lines, in the same unit.
const CHECK_WORK: usize = 200;

pub(super) struct Review<'a> {
    pub check: &'a Check,
    pub checked: &'a Checked,
    /// For each system without a fix, the number of mistakes by the id of their check.
    mistakes: OnceCell<Vec<BTreeMap<&'static str, usize>>>,
    tries_left: Cell<usize>,
}

impl<'a> Review<'a> {
    pub(super) fn new(check: &'a Check, checked: &'a Checked) -> Self {
        let lines = checked.texts.values().flat_map(|file| file.text.lines());
        let work =
            CHECK_WORK + lines.filter(|line| !line.is_empty() && !line.starts_with('#')).count();
        Self { check, checked, mistakes: OnceCell::new(), tries_left: Cell::new(MAX_WORK / work) }
    }

    /// Tries the fix, if the budget allows that.
    pub(super) fn prove(&self, fix: &Fix) -> Proof {
        let Some(files) = self.files_with(fix) else { return Proof::NotTried };
        if self.tries_left.get() == 0 {
            return Proof::NotTried;
        }
        self.tries_left.update(|tries| tries - 1);
        let after = self.check.read(&files);
        let before =
            self.mistakes.get_or_init(|| self.checked.systems.iter().map(count_mistakes).collect());
        let new_mistake = after.systems.iter().zip(before).find_map(|(system, before)| {
            count_mistakes(system).into_iter().find(|(id, count)| Some(count) > before.get(id))
        });
        match new_mistake {
            Some((id, _)) => Proof::NewFinding(id),
            None if access(self.checked).ne(access(&after)) => Proof::ChangesAccess,
            None => fix
                .edits
                .iter()
                .find_map(|edit| file_risk(self.checked, &edit.file))
                .map_or(Proof::Verified, Proof::FileRisk),
        }
    }

    /// The texts that the fix produces; `None` unless all its edits are in config files on disk.
    fn files_with(&self, fix: &Fix) -> Option<Contents> {
        let mut files = Contents::new();
        for edits in fix.edits.chunk_by(|edit, next| edit.file == next.file) {
            let file = self.checked.texts.get(&edits[0].file)?;
            if !edits[0].is_in_a_conf_file() {
                return None;
            }
            files.insert(file.place.as_ref()?.path.clone(), Edit::apply_all(edits, &file.text));
        }
        Some(files)
    }
}

/// The errors and warnings that are not about losses, counted by their ids.
fn count_mistakes(system: &System) -> BTreeMap<&'static str, usize> {
    let is_mistake = |finding: &Finding| finding.severity > Severity::Note && !finding.is_loss();
    let mut counts = BTreeMap::new();
    for finding in lint::examine(system, Depth::Messages, is_mistake).findings() {
        *counts.entry(finding.id).or_default() += 1;
    }
    counts
}

/// For each broker, who can reach its ports, and with which rights.
fn access(checked: &Checked) -> impl Iterator<Item = impl PartialEq> {
    checked.systems.iter().flat_map(|system| &system.nodes).map(|node| {
        let ports = node
            .conf
            .reach()
            .into_iter()
            .map(|reach| (reach.listener.port, reach.listener.bind_address, reach.login));
        (ports.collect::<Vec<_>>(), &node.conf.settings.access)
    })
}
