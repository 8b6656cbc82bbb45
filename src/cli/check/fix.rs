//! `check --fix`: applies the fixes that `lint::safety` accepts, and lists the others with the reason.
//!
//! One fix can reveal the next, so the files are changed in memory and checked again until nothing safe is left. Only the
//! result is written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::read::{Checked, Place};
use super::{Check, patch};
use crate::cli::process::output::{self, errln, outln};
use crate::conf::paths::parent;
use crate::files::folder::transaction::{self, Contents, Protection, Transaction, real};
use crate::lint::losses::Losses;
use crate::lint::safety::{self, Decision, Risk};
use crate::lint::{Advised, Edit, Fix, Proof, System};
use crate::text::{brief, counted, listed, visible};

/// The most checks of changed files.
const MAX_ROUNDS: usize = 30;
/// Further fixes that are not applied are only counted.
const MAX_LISTED: usize = 20;

/// What `--fix` is going to do.
#[derive(Default)]
struct Plan {
    old: Contents,
    new: Contents,
    /// The fixes that are not safe, with the lines that the files on the disk have when they are printed.
    left: Vec<(Fix, Risk)>,
    /// What gets worse with the fixes that are applied.
    prices: BTreeSet<&'static str>,
    is_complete: bool,
}

/// Prints the patch and what is left. Unless only the patch is asked for, writes the files.
///
/// # Errors
/// In words, when the files cannot be written. Then none has changed.
pub(super) fn fix(check: &Check) -> Result<(), String> {
    let folders: Vec<_> =
        check.targets.iter().map(Path::new).filter(|path| path.exists()).map(folder_of).collect();
    for folder in folders.iter().filter(|_| !check.diff) {
        let finished = transaction::finish(folder)?;
        if !finished.is_empty() {
            outln!(
                "Completed an interrupted change of {}.",
                listed(finished.iter().map(|own| own.display()), MAX_LISTED)
            );
        }
    }
    let Plan { old, new, left, prices, is_complete } = plan(check);
    let base = patch::base(&new, &folders);
    let patch = patch::of(&new, &base)?;
    let count = counted(new.len(), "file");
    let result = match folders.first().filter(|_| !new.is_empty()) {
        None => "No file is changed: there is no safe fix.".to_owned(),
        Some(_) if check.diff => {
            let place = if base == real(Path::new(".")) {
                String::new()
            } else {
                format!(" in {}", base.display())
            };
            format!(
                "Nothing is written. `--fix` changes {count}, and so does `patch -p0`{place} with this output."
            )
        }
        Some(folder) => {
            let changes = Transaction { folder: folder.clone(), old, new };
            if let Some(file) = changes.conflicts().first() {
                return Err(format!("{file} was changed by another program"));
            }
            changes.write()?;
            format!("Changed {count}.")
        }
    };
    output::out_bytes(&patch);
    let more = (!is_complete)
        .then(|| "There may be more fixes: run `--fix` again after this one.".to_owned());
    let prices = prices.into_iter().map(|price| format!("Price: {price}."));
    for line in prices.chain(not_applied(&left)).chain(more).chain([result]) {
        // With `--diff`, standard output is only the patch.
        if check.diff { errln!("{line}") } else { output::out_wrapped(&(visible(line) + "\n")) }
    }
    Ok(())
}

fn folder_of(target: &Path) -> PathBuf {
    real(if target.is_dir() { target } else { parent(target) })
}

fn plan(check: &Check) -> Plan {
    let mut plan = Plan::default();
    // By the name of each changed file, the old numbers of its lines.
    let mut old_numbers: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for _ in 0..MAX_ROUNDS {
        let mut checked = check.read(&plan.new);
        let findings = check.findings(&mut checked).shown;
        let mut edits: BTreeMap<String, Vec<Edit>> = BTreeMap::new();
        let mut seen = BTreeSet::new();
        plan.left.clear();
        for (system, findings) in checked.systems.iter().zip(&findings) {
            let of_losses = of_losses(check, &checked, system);
            let fixes = findings.iter().filter_map(|(_, fix)| fix.as_ref()).chain(&of_losses);
            for Decision { fix, risk, price } in
                safety::decide(system, fixes, |file| of_file(&checked, file))
            {
                if let Some(risk) = risk {
                    plan.left.push((fix, risk));
                } else {
                    plan.prices.extend(price);
                    for edit in fix.edits.into_iter().filter(|edit| seen.insert(edit.clone())) {
                        edits.entry(edit.file.clone()).or_default().push(edit);
                    }
                }
            }
        }
        if check.diff {
            renumber(&mut plan.left, &old_numbers);
        }
        plan.is_complete = edits.is_empty();
        if plan.is_complete {
            break;
        }
        for (file, mut edits) in edits {
            let own = &checked.texts[&file];
            let Some(Place { path, .. }) = &own.place else { continue };
            edits.sort_by_key(|edit| edit.line);
            plan.old.entry(path.clone()).or_insert_with(|| own.text.clone());
            plan.new.insert(path.clone(), Edit::apply_all(&edits, &own.text));
            let unchanged = || (0..=own.text.lines().count()).collect();
            Edit::follow_lines(&edits, old_numbers.entry(file).or_insert_with(unchanged));
        }
    }
    plan
}

/// Replaces the numbers of lines in the changed texts by those in the files, which `--diff` leaves as they are.
fn renumber(left: &mut [(Fix, Risk)], old_numbers: &BTreeMap<String, Vec<usize>>) {
    let set_old = |file: &str, line: &mut usize| {
        if let Some(old) = old_numbers.get(file).and_then(|numbers| numbers.get(*line)) {
            *line = *old;
        }
    };
    for (fix, risk) in left {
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

/// What the disk has against changing the file with this name.
fn of_file(checked: &Checked, file: &str) -> Option<Risk> {
    let Some(Place { path, folder }) = checked.texts.get(file).and_then(|own| own.place.as_ref())
    else {
        return Some(Risk::Protected(file.to_owned(), Protection::Outside));
    };
    let is_shared = checked.readers.get(&real(path)) > Some(&1);
    Protection::of(folder, path)
        .map(|why| Risk::Protected(file.to_owned(), why))
        .or_else(|| is_shared.then(|| Risk::SharedFile(file.to_owned())))
}

/// The fixes of the table of losses. A comment that allows a cause protects its whole file.
fn of_losses(check: &Check, checked: &Checked, system: &System) -> Vec<Fix> {
    let comments: BTreeSet<_> =
        checked.allowed().into_iter().map(|(file, _, id)| (file, id)).collect();
    let (losses, mut all) = (Losses::of(system), Vec::new());
    for row in losses.faults() {
        let Some(id) = row.check_id().filter(|id| check.allow.iter().all(|own| own.id != *id))
        else {
            continue;
        };
        let fixes = losses
            .advice(row, &Advised::default(), |_| Proof::NotTried)
            .into_iter()
            .filter_map(|advice| advice.fix);
        all.extend(
            fixes.filter(|fix| fix.edits.iter().all(|edit| !comments.contains(&(&edit.file, id)))),
        );
    }
    all
}

/// Two lines for each fix: what to do, and why `--fix` does not do it. A fix that a later one includes is left out.
fn not_applied(left: &[(Fix, Risk)]) -> Vec<String> {
    let is_included = |at: usize| {
        let edits = &left[at].0.edits;
        let mut others = left.iter().skip(at.saturating_sub(MAX_LISTED)).take(2 * MAX_LISTED);
        others.any(|(other, _)| {
            other.edits.len() > edits.len() && edits.iter().all(|edit| other.edits.contains(edit))
        })
    };
    let shown: Vec<_> =
        (0..left.len()).filter(|at| !is_included(*at)).map(|at| &left[at]).collect();
    let lines = shown.iter().take(MAX_LISTED).flat_map(|(fix, risk)| {
        let what = match risk {
            // The advice for that line is that of its finding.
            Risk::OtherFinding { place, .. } => format!("a fix for {place}"),
            _ => fix.steps(""),
        };
        [format!("Not applied: {}", visible(what)), format!("    because {}", brief(risk))]
    });
    let more =
        (shown.len() > MAX_LISTED).then(|| format!("… and {} more", shown.len() - MAX_LISTED));
    lines.chain(more).collect()
}
