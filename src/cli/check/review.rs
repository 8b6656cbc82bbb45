//! Checks the user's files again with a fix in them, before that fix is called verified. Nothing is written.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;

use super::Check;
use super::read::Checked;
use crate::files::folder::transaction::Contents;
use crate::lint::{self, Edit, Fix, Proof};

/// The limit for all checks together, in lines of config files, and what a check costs besides its lines.
const MAX_WORK: usize = 10_000;
const CHECK_WORK: usize = 200;

pub(super) struct Review<'a> {
    pub check: &'a Check,
    pub checked: &'a Checked,
    mistakes: OnceCell<Vec<BTreeMap<&'static str, usize>>>,
    tries: Cell<usize>,
}

impl<'a> Review<'a> {
    pub(super) fn new(check: &'a Check, checked: &'a Checked) -> Self {
        let lines = checked.texts.values().flat_map(|own| own.text.lines());
        let work =
            CHECK_WORK + lines.filter(|line| !line.is_empty() && !line.starts_with('#')).count();
        Self { check, checked, mistakes: OnceCell::new(), tries: Cell::new(MAX_WORK / work) }
    }

    pub(super) fn prove(&self, fix: &Fix) -> Proof {
        let Some(files) = self.files_with(fix).filter(|_| self.tries.get() > 0) else {
            return Proof::NotTried;
        };
        self.tries.update(|tries| tries - 1);
        let after = self.check.read(&files);
        let before = self
            .mistakes
            .get_or_init(|| self.checked.systems.iter().map(lint::count_mistakes).collect());
        let new = after.systems.iter().zip(before).find_map(|(system, before)| {
            lint::count_mistakes(system)
                .into_iter()
                .find(|(id, count)| Some(count) > before.get(id))
        });
        match new {
            Some((id, _)) => Proof::NewFinding(id),
            None if access(self.checked).ne(access(&after)) => Proof::ChangesAccess,
            None => Proof::Verified,
        }
    }

    /// None unless all its edits are in config files on the disk.
    fn files_with(&self, fix: &Fix) -> Option<Contents> {
        let files = fix.edits.chunk_by(|one, other| one.file == other.file).map(|edits| {
            let own =
                self.checked.texts.get(&edits[0].file).filter(|_| edits[0].is_in_a_conf_file())?;
            Some((own.place.as_ref()?.path.clone(), Edit::apply_all(edits, &own.text)))
        });
        files.collect()
    }
}

/// For each broker, who can reach its ports, and with which rights.
fn access(checked: &Checked) -> impl Iterator<Item = impl PartialEq> {
    checked.systems.iter().flat_map(|system| &system.nodes).map(|node| {
        let ports = node
            .conf
            .reach()
            .into_iter()
            .map(|own| (own.listener.port, own.listener.bind_address, own.login));
        (ports.collect::<Vec<_>>(), &node.conf.settings.access)
    })
}
