//! Checks the files that saving would write for the real machines. The user does not have these files yet, so each finding
//! is moved to the file and the line that the user has, and so is its fix.

use std::collections::BTreeMap;

use super::files::Texts;
use crate::compat::markers::is_about_unreadable;
use crate::files::folder::Folder;
use crate::files::save::in_place::{line_in_original, merge};
use crate::files::save::machines::FOLDER;
use crate::lint::{self, Finding, Fix, Severity};

#[derive(Debug)]
pub(super) struct Checked {
    pub finding: Finding,
    /// The new texts of the system's files, if a verified fix can be made there.
    pub fixed: Option<Texts>,
}

/// A file for a machine, and what it is made of.
struct Made<'a> {
    text: &'a str,
    /// The name and the text of the board's config file in the system.
    in_system: (&'a str, &'a str),
    /// The same for the file that the user has: for an existing broker that is its real file.
    at_user: (String, &'a str),
}

/// The findings, the worst first.
pub(super) fn check(folder: &Folder) -> Vec<Checked> {
    let texts = folder.all_machine_files();
    let made = made_of(folder, &texts);
    let mut found = lint::check_with_fixes(&lint::System::of_project(&folder.machine_project()));
    // The user's own files are on the machines.
    found.retain(|(finding, _)| !is_about_unreadable(&finding.message));
    let all = found.into_iter().map(|(mut finding, fix)| {
        if finding.stops_old_mosquitto() {
            finding.severity = Severity::Warning;
        }
        let fixed = fix.as_ref().and_then(|fix| apply(fix, &made));
        if let Some(own) = made.get(&finding.file) {
            finding.file.clone_from(&own.at_user.0);
            finding.line = finding.line.map(|line| own.line_at_user(line));
        }
        if let Some(mut fix) = fix {
            for edit in &mut fix.edits {
                if let Some(own) = made.get(&edit.file) {
                    (edit.file, edit.line) = (own.at_user.0.clone(), own.line_at_user(edit.line));
                }
            }
            finding.fix = fix.words(&finding.file);
        }
        Checked { finding, fixed }
    });
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|own| std::cmp::Reverse(own.finding.severity));
    all
}

/// What each of these files for the machines is made of.
fn made_of<'a>(folder: &'a Folder, texts: &'a Texts) -> BTreeMap<String, Made<'a>> {
    let mut all = BTreeMap::new();
    for board in folder.boards() {
        let Some((file, own)) = board.conf.and_then(|file| folder.files.get_key_value(&file))
        else {
            continue;
        };
        let originals = folder.home.originals.brokers.get(file).map_or(&[][..], |own| &own.files);
        let start = format!("{FOLDER}/{}/", board.name);
        for (path, name, text) in
            texts.iter().filter_map(|(path, text)| Some((path, path.strip_prefix(&start)?, text)))
        {
            let real = originals.iter().find(|real| real.name == name);
            let real = real.and_then(|real| {
                Some((real.path.as_ref()?.display().to_string(), real.text.as_str()))
            });
            let at_user = real.unwrap_or_else(|| (file.clone(), own));
            all.insert(path.clone(), Made { text, in_system: (file, own), at_user });
        }
    }
    all
}

impl Made<'_> {
    /// Line 0 stands for the beginning of a file.
    fn line_at_user(&self, line: usize) -> usize {
        if line == 0 { 0 } else { line_in_original(self.at_user.1, self.text, line) }
    }
}

/// The texts of the system's files with a fix; none if a changed line is not from them.
fn apply(fix: &Fix, made: &BTreeMap<String, Made<'_>>) -> Option<Texts> {
    let mut fixed = Texts::new();
    for edits in fix.edits.chunk_by(|one, other| one.file == other.file) {
        let Made { text, in_system: (file, own), .. } = made.get(&edits[0].file)?;
        let edited = lint::Edit::apply_all(edits, text);
        let merged = merge(fixed.get(*file).map_or(*own, String::as_str), text, &edited).ok()?;
        fixed.insert((*file).to_owned(), merged);
    }
    Some(fixed)
}
