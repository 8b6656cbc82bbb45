//! Checks the files that saving would write for the real machines. The user does not have these files yet, so each finding
//! is moved to the file and the line that the user has, and so is its fix.
//!
//! So a config file has up to three versions here: the *system's*, which runs in the lab; the
//! *machine's*, which is generated from it for real mosquitto; and the *user's*, which is the
//! original file of an existing broker, or else the system's. The save dialog shows the results.

use std::collections::BTreeMap;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::save::in_place::{line_in_original, merge};
use twinboard_configuration::files::save::machines::FOLDER;
use twinboard_configuration::files::save::origin::Texts;
use twinboard_configuration::lint::{self, Finding, Fix, Severity};

/// A finding, moved to the user's file.
#[derive(Debug)]
pub(super) struct Checked {
    pub finding: Finding,
    /// The new texts of the system's files, if a verified fix can be made there.
    pub fixed: Option<Texts>,
}

/// A file for a machine, and what it is made of.
struct MachineFile<'a> {
    text: &'a str,
    /// The name and the text of the board's config file in the system.
    system_name: &'a str,
    system_text: &'a str,
    /// The name and the text of the file that the user has: for an existing broker, that is its real file.
    user_name: String,
    user_text: &'a str,
}

/// Lints the files for the machines. Returns the findings at the user's files, the worst first.
pub(super) fn check(folder: &Folder) -> Vec<Checked> {
    let texts = folder.all_machine_files();
    let machine_files = machine_files_of(folder, &texts);
    let system = lint::System::of_project(&folder.machine_project());
    // A file that cannot be read here, such as the user's certificate, may exist on the machine.
    let is_wanted = |finding: &Finding| !finding.is_about_unreadable;
    let found = lint::examine(&system, lint::Depth::Fixes, is_wanted).found;
    let all = found.into_iter().map(|(mut finding, fix)| {
        if finding.stops_old_mosquitto {
            finding.severity = Severity::Warning;
        }
        let fixed = fix.as_ref().and_then(|fix| apply(fix, &machine_files));
        if let Some(file) = machine_files.get(&finding.file) {
            finding.file.clone_from(&file.user_name);
            finding.line = finding.line.map(|line| file.line_at_user(line));
        }
        if let Some(mut fix) = fix {
            for edit in &mut fix.edits {
                if let Some(file) = machine_files.get(&edit.file) {
                    edit.file.clone_from(&file.user_name);
                    edit.line = file.line_at_user(edit.line);
                }
            }
            finding.fix = fix.words(&finding.file);
        }
        Checked { finding, fixed }
    });
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|checked| std::cmp::Reverse(checked.finding.severity));
    all
}

/// What each of these files for the machines is made of.
fn machine_files_of<'a>(folder: &'a Folder, texts: &'a Texts) -> BTreeMap<String, MachineFile<'a>> {
    let mut all = BTreeMap::new();
    for board in folder.boards() {
        let conf = board.conf.and_then(|name| folder.files.get_key_value(&name));
        let Some((system_name, system_text)) = conf else { continue };
        let broker = folder.home.originals.brokers.get(system_name);
        let originals = broker.map_or(&[][..], |broker| &broker.files);
        let prefix = format!("{FOLDER}/{}/", board.name);
        for (path, text) in texts {
            let Some(name) = path.strip_prefix(&prefix) else { continue };
            let real = originals.iter().find(|real| real.name == name);
            let real = real.and_then(|real| {
                Some((real.path.as_ref()?.display().to_string(), real.text.as_str()))
            });
            let (user_name, user_text) = real.unwrap_or_else(|| (system_name.clone(), system_text));
            let file = MachineFile { text, system_name, system_text, user_name, user_text };
            all.insert(path.clone(), file);
        }
    }
    all
}

impl MachineFile<'_> {
    /// The line of the user's file that corresponds to this line of the machine's file. Line 0
    /// stands for the beginning of a file.
    fn line_at_user(&self, line: usize) -> usize {
        if line == 0 { 0 } else { line_in_original(self.user_text, self.text, line) }
    }
}

/// The texts of the system's files with a fix; none if a changed line is not from them.
fn apply(fix: &Fix, machine_files: &BTreeMap<String, MachineFile<'_>>) -> Option<Texts> {
    let mut fixed = Texts::new();
    for edits in fix.edits.chunk_by(|one, other| one.file == other.file) {
        let file = machine_files.get(&edits[0].file)?;
        let edited = lint::Edit::apply_all(edits, file.text);
        let so_far = fixed.get(file.system_name).map_or(file.system_text, String::as_str);
        let merged = merge(so_far, file.text, &edited).ok()?;
        fixed.insert(file.system_name.to_owned(), merged);
    }
    Some(fixed)
}
