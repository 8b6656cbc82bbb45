//! Tries a fix on the user's files before `twinboard check` calls it verified.
//!
//! The fix is applied to the texts in memory, and everything is read and checked again. It passes
//! if it adds no error or warning, and does not change who can connect.
//!
//! With large files, only the first fixes are tried, so that the answer stays fast. They are then
//! not tried together either: "verified" is always about one fix alone.

use std::cell::{Cell, OnceCell};

use twinboard_configuration::files::folder::transaction::Contents;
use twinboard_configuration::lint::{
    self, Counts, Depth, Edit, Finding, Fix, NewFindings, Proof, Severity,
};

use super::Check;
use super::fix::file_risk;
use super::read::Checked;

/// The budget for all tries together, in lines of config files.
const MAX_WORK: usize = 10_000;
/// What one try and each of its brokers cost besides their lines, in the same unit.
const CHECK_WORK: usize = 150;
const BROKER_WORK: usize = 40;

pub(super) struct Review<'a> {
    pub check: &'a Check,
    pub checked: &'a Checked,
    /// The errors and warnings without any fix.
    before: OnceCell<Vec<Finding>>,
    tries_left: Cell<usize>,
}

impl<'a> Review<'a> {
    pub(super) fn new(check: &'a Check, checked: &'a Checked) -> Self {
        let lines = checked.texts.values().flat_map(|file| file.text.lines());
        let brokers: usize = checked.systems.iter().map(|system| system.nodes.len()).sum();
        let work = CHECK_WORK
            + BROKER_WORK * brokers
            + lines.filter(|line| !line.is_empty() && !line.starts_with('#')).count();
        Self { check, checked, before: OnceCell::new(), tries_left: Cell::new(MAX_WORK / work) }
    }

    /// Tries the fixes alone and together, and adds the results to the advice of their findings.
    pub(super) fn advise(&self, found: &mut [(Finding, Option<Fix>)]) {
        let mut announced = NewFindings::default();
        let mut edits = Vec::new();
        let mut tried = Vec::new();
        for (finding, fix) in found {
            let Some(fix) = fix else { continue };
            let proof = self.prove(fix, Some(finding));
            finding.fix = fix.words_with(&finding.file, &proof);
            if proof != Proof::NotTried {
                announced = announced.with(fix.new_findings(&proof));
                edits.extend(fix.edits.iter().cloned());
                tried.push(finding);
            }
        }
        if let [_, .., last] = &mut tried[..]
            && let Some(after) = self.read_with(&Edit::in_order(edits))
        {
            let new = Counts::of(&problems(&after)).new_since(&Counts::of(self.before()));
            last.fix += &new.without(&announced).words("after all these fixes,");
        }
    }

    /// Tries the fix of a finding, or of a row in the table of losses.
    pub(super) fn prove(&self, fix: &Fix, finding: Option<&Finding>) -> Proof {
        let Some(after) = self.read_with(&fix.edits) else { return Proof::NotTried };
        let remaining = problems(&after);
        let mut before: Vec<_> = self.before().iter().collect();
        // For any other fix, the simulation has shown that its finding is gone.
        if let Some(finding) = finding
            && fix.is_correction()
        {
            // The edits may move its line.
            let is_alike =
                |other: &&Finding| other.file == finding.file && other.message == finding.message;
            if let Some(index) = before.iter().position(is_alike) {
                before.remove(index);
            }
            if remaining.iter().filter(is_alike).count()
                > before.iter().copied().filter(is_alike).count()
            {
                return Proof::NotEnough;
            }
        }
        let new = Counts::of(&remaining).new_since(&Counts::of(before));
        if !new.is_empty() {
            return Proof::Brings(new);
        }
        if access(self.checked).ne(access(&after)) {
            return Proof::ChangesAccess;
        }
        let has_risk = fix.edits.iter().any(|edit| file_risk(self.checked, &edit.file).is_some());
        if has_risk { Proof::FileRisk } else { Proof::Verified }
    }

    fn before(&self) -> &[Finding] {
        self.before.get_or_init(|| problems(self.checked))
    }

    /// Reads everything again, with these edits. `None` if the budget is used up, or an edit is not
    /// in a config file on the disk.
    fn read_with(&self, edits: &[Edit]) -> Option<Checked> {
        let tries_left = self.tries_left.get().checked_sub(1)?;
        let mut files = Contents::new();
        for edits in edits.chunk_by(|edit, next| edit.file == next.file) {
            let file = self.checked.texts.get(&edits[0].file)?;
            if !edits[0].is_in_a_conf_file() {
                return None;
            }
            files.insert(file.place.as_ref()?.path.clone(), Edit::apply_all(edits, &file.text));
        }
        self.tries_left.set(tries_left);
        Some(self.check.read(&files))
    }
}

/// The errors and warnings, also those about losses.
fn problems(checked: &Checked) -> Vec<Finding> {
    let is_problem = |finding: &Finding| finding.severity > Severity::Note;
    let systems = checked.systems.iter();
    systems
        .flat_map(|system| lint::examine(system, Depth::Messages, is_problem).findings())
        .collect()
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
