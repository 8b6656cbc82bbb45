//! `twinboard check --fix` and `--diff`: applies the fixes that `lint::safety` accepts, and lists
//! each of the others with its [`Risk`].
//!
//! One fix can reveal the next, so the files are changed in memory and checked again until no safe
//! fix is left. Only the result is written. `--diff` prints the same patch, and writes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use twinboard_configuration::conf::paths::parent;
use twinboard_configuration::files::folder::transaction::{
    self, Contents, Protection, Transaction, real,
};
use twinboard_configuration::lint::losses::Losses;
use twinboard_configuration::lint::safety::{self, Decision, Risk};
use twinboard_configuration::lint::{Edit, Fix, System};
use twinboard_messaging::text::{brief, counted, listed, visible};

use super::read::{Checked, Place, Text};
use super::{Check, patch};
use crate::cli::process::output::{self, errln, outln};

/// How often the files are checked and changed at most.
const MAX_ROUNDS: usize = 30;
/// How many fixes or files a list shows. The rest are only counted.
const MAX_LISTED: usize = 20;

/// What `--fix` is going to do.
#[derive(Default)]
struct Plan {
    /// The original texts of the files that change.
    old: Contents,
    /// The texts of the same files with all safe fixes.
    new: Contents,
    /// The fixes that are not safe. Their line numbers refer to the files as this command leaves
    /// them on the disk.
    unsafe_fixes: Vec<(Fix, Risk)>,
    /// What gets worse with the fixes that are applied.
    prices: BTreeSet<&'static str>,
    /// False if the last of [`MAX_ROUNDS`] still had safe fixes.
    is_complete: bool,
}

/// Prints the patch and what is left. Unless only the patch is asked for, writes the files.
///
/// # Errors
/// When the files cannot be written. Then no file has changed.
pub(super) fn fix(check: &Check) -> Result<(), String> {
    let folders: Vec<_> =
        check.targets.iter().map(Path::new).filter(|path| path.exists()).map(folder_of).collect();
    if !check.diff {
        finish_interrupted_changes(&folders)?;
    }
    let Plan { old, new, unsafe_fixes, prices, is_complete } = plan(check);
    let base = patch::base(&new, &folders);
    let patch = patch::of(&new, &base)?;
    let has_changes = !new.is_empty();
    let count = counted(new.len(), "file");
    let summary = match folders.first() {
        Some(_) if has_changes && check.diff => {
            let place = if base == real(Path::new(".")) {
                String::new()
            } else {
                format!(" in {}", base.display())
            };
            format!(
                "Nothing is written. `--fix` changes {count}, and so does `patch -p0`{place} with \
                 this output."
            )
        }
        Some(folder) if has_changes => {
            let changes = Transaction { folder: folder.clone(), old, new };
            if let Some(file) = changes.conflicts().first() {
                return Err(format!("{file} was changed by another program"));
            }
            changes.write()?;
            format!("Changed {count}.")
        }
        _ => "No file is changed: there is no safe fix.".to_owned(),
    };
    output::out_bytes(&patch);
    let mut lines: Vec<_> = prices.into_iter().map(|price| format!("Price: {price}.")).collect();
    lines.extend(not_applied(&unsafe_fixes));
    if !is_complete {
        lines.push("There may be more fixes: run `--fix` again after this one.".to_owned());
    }
    lines.push(summary);
    for line in lines {
        // With `--diff`, standard output is only the patch.
        if check.diff { errln!("{line}") } else { output::out_wrapped(&(visible(line) + "\n")) }
    }
    Ok(())
}

/// Completes the writes of an earlier process that ended in the middle of a transaction.
fn finish_interrupted_changes(folders: &[PathBuf]) -> Result<(), String> {
    for folder in folders {
        let finished = transaction::finish(folder)?;
        if !finished.is_empty() {
            let files = listed(finished.iter().map(|path| path.display()), MAX_LISTED);
            outln!("Completed an interrupted change of {files}.");
        }
    }
    Ok(())
}

fn folder_of(target: &Path) -> PathBuf {
    real(if target.is_dir() { target } else { parent(target) })
}

/// Checks and fixes the files in memory, round by round.
fn plan(check: &Check) -> Plan {
    let mut plan = Plan::default();
    // For each changed file, the original number of each line, indexed by its present number.
    let mut old_numbers: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for _ in 0..MAX_ROUNDS {
        let mut checked = check.read(&plan.new);
        let edits = safe_edits(check, &mut checked, &mut plan);
        if check.diff {
            renumber(&mut plan.unsafe_fixes, &old_numbers);
        }
        plan.is_complete = edits.is_empty();
        if plan.is_complete {
            break;
        }
        for (file, mut edits) in edits {
            let Text { place, text } = &checked.texts[&file];
            let Some(Place { path, .. }) = place else { continue };
            edits.sort_by_key(|edit| edit.line);
            plan.old.entry(path.clone()).or_insert_with(|| text.clone());
            plan.new.insert(path.clone(), Edit::apply_all(&edits, text));
            let unchanged = || (0..=text.lines().count()).collect();
            Edit::follow_lines(&edits, old_numbers.entry(file).or_insert_with(unchanged));
        }
    }
    plan
}

/// Decides on the fixes of one round. Returns the edits of the safe fixes by file name, and notes
/// their prices and the unsafe fixes in `plan`.
fn safe_edits(
    check: &Check,
    checked: &mut Checked,
    plan: &mut Plan,
) -> BTreeMap<String, Vec<Edit>> {
    let findings = check.findings(checked).shown;
    let mut edits: BTreeMap<String, Vec<Edit>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    plan.unsafe_fixes.clear();
    for (system, findings) in checked.systems.iter().zip(&findings) {
        let loss_fixes = loss_fixes(check, checked, system);
        let fixes = findings.iter().filter_map(|(_, fix)| fix.as_ref()).chain(&loss_fixes);
        let decisions = safety::decide(system, fixes, |file| file_risk(checked, file));
        for Decision { fix, risk, price } in decisions {
            if let Some(risk) = risk {
                plan.unsafe_fixes.push((fix, risk));
                continue;
            }
            if let Some(price) = price {
                plan.prices.insert(price);
            }
            for edit in fix.edits {
                if seen.insert(edit.clone()) {
                    edits.entry(edit.file.clone()).or_default().push(edit);
                }
            }
        }
    }
    edits
}

/// Translates line numbers of the changed texts back to those on the disk, for `--diff`.
fn renumber(unsafe_fixes: &mut [(Fix, Risk)], old_numbers: &BTreeMap<String, Vec<usize>>) {
    let set_old = |file: &str, line: &mut usize| {
        if let Some(old) = old_numbers.get(file).and_then(|numbers| numbers.get(*line)) {
            *line = *old;
        }
    };
    for (fix, risk) in unsafe_fixes {
        for edit in &mut fix.edits {
            set_old(&edit.file, &mut edit.line);
        }
        if let Some(place) = risk.place_mut()
            && let Some(line) = &mut place.line
        {
            set_old(&place.file, line);
        }
    }
}

/// Why the file with this name must not be changed: it is protected, or is read more than once.
pub(super) fn file_risk(checked: &Checked, file: &str) -> Option<Risk> {
    let Some(Text { place: Some(Place { path, folder }), .. }) = checked.texts.get(file) else {
        return Some(Risk::Protected(file.to_owned(), Protection::Outside));
    };
    let is_shared = checked.readers.get(&real(path)) > Some(&1);
    match Protection::of(folder, path) {
        Some(why) => Some(Risk::Protected(file.to_owned(), why)),
        None if is_shared => Some(Risk::SharedFile(file.to_owned())),
        None => None,
    }
}

/// The fixes for messages that a simulated failure loses. A comment that allows the cause of a loss
/// keeps that fix out of its whole file.
fn loss_fixes(check: &Check, checked: &Checked, system: &System) -> Vec<Fix> {
    let comments: BTreeSet<_> =
        checked.allowed_lines().into_iter().map(|line| (line.file, line.check_id)).collect();
    let losses = Losses::of(system);
    let mut all = Vec::new();
    for row in losses.faults() {
        let Some(id) = row.check_id() else { continue };
        if check.allows(id) {
            continue;
        }
        let is_allowed = |edit: &Edit| comments.contains(&(edit.file.clone(), id.to_owned()));
        all.extend(losses.fix(row).filter(|fix| !fix.edits.iter().any(is_allowed)));
    }
    all
}

/// Two lines for each fix: what to do, and why `--fix` does not do it.
/// A fix is left out if a larger fix near it in the list has all its edits.
fn not_applied(unsafe_fixes: &[(Fix, Risk)]) -> Vec<String> {
    let is_included = |at: usize| {
        let edits = &unsafe_fixes[at].0.edits;
        let mut others =
            unsafe_fixes.iter().skip(at.saturating_sub(MAX_LISTED)).take(2 * MAX_LISTED);
        others.any(|(other, _)| {
            other.edits.len() > edits.len() && edits.iter().all(|edit| other.edits.contains(edit))
        })
    };
    let shown: Vec<_> = (0..unsafe_fixes.len())
        .filter(|at| !is_included(*at))
        .map(|at| &unsafe_fixes[at])
        .collect();
    let mut lines = Vec::new();
    for (fix, risk) in shown.iter().take(MAX_LISTED) {
        let what = match risk {
            // The advice for that line is that of its finding.
            Risk::OtherFinding { place, .. } => format!("a fix for {place}"),
            _ => fix.steps(""),
        };
        lines.push(format!("Not applied: {}", visible(what)));
        lines.push(format!("    because {}", brief(risk)));
    }
    if shown.len() > MAX_LISTED {
        lines.push(format!("… and {} more", shown.len() - MAX_LISTED));
    }
    lines
}
