//! `check --fix`: applies the fixes that simulation has verified, and lists those that a person must decide on.
//!
//! The files are changed in memory, in rounds, and checked again after each round. A round has one fix that removes
//! something, or else fixes that change different lines. Only the result is written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use similar::TextDiff;

use super::Check;
use super::read::{Checked, Text};
use crate::cli::process::output::{self, outln};
use crate::conf::mosquitto::without_passwords;
use crate::conf::paths::parent;
use crate::folder::transaction::{Contents, Transaction};
use crate::lint::losses::Losses;
use crate::lint::{Edit, Finding, Fix};
use crate::text::{brief, counted};

/// The most checks of changed files.
const MAX_ROUNDS: usize = 30;
/// Further fixes that are not applied are only counted.
const MAX_LISTED: usize = 20;

/// A verified fix, and what it is for.
struct Proposal {
    title: String,
    fix: Fix,
}

/// Prints the diff and what is left. Unless only the diff is asked for, writes the files.
///
/// # Errors
/// In words, when the files cannot be written. Then none has changed.
pub(super) fn fix(check: &Check) -> Result<(), String> {
    let (mut old, mut new, mut names) = (Contents::new(), Contents::new(), BTreeMap::new());
    let (mut left, mut is_complete) = (Vec::new(), false);
    for _ in 0..MAX_ROUNDS {
        let mut checked = check.read(&new);
        left.clear();
        let mut edits = round(of_findings(check, &mut checked), &checked, &mut left);
        if edits.is_empty() {
            edits = round(of_losses(check, &checked), &checked, &mut left);
        }
        is_complete = edits.is_empty();
        if is_complete {
            break;
        }
        for edit in edits.iter().rev() {
            let Some((path, text)) = writable(&checked, edit) else { continue };
            old.entry(path.clone()).or_insert_with(|| text.clone());
            new.insert(path.clone(), edit.apply(new.get(path).unwrap_or(text)));
            names.insert(path.clone(), edit.file.clone());
        }
    }
    for (path, name) in &names {
        let [old, new] =
            [&old, &new].map(|texts| without_passwords(&texts[path].replace("\r\n", "\n")));
        // The lines around a change may have secrets.
        output::out_lines(
            TextDiff::from_lines(&old, &new).unified_diff().context_radius(0).header(name, name),
        );
    }
    for line in left.iter().take(MAX_LISTED) {
        outln!("Not applied: {}", brief(line));
    }
    if left.len() > MAX_LISTED {
        outln!("… and {} more", left.len() - MAX_LISTED);
    }
    if !is_complete {
        outln!("There may be more fixes: run `--fix` again after this one.");
    }
    let (count, Some(first)) = (counted(new.len(), "file"), new.keys().next()) else {
        outln!("No file is changed: there is no verified fix that can be applied.");
        return Ok(());
    };
    if check.diff {
        outln!("Nothing is written. `--fix` without `--diff` changes {count}.");
        return Ok(());
    }
    let changes = Transaction { folder: parent(first).to_owned(), old, new };
    if let Some(file) = changes.conflicts().first() {
        return Err(format!("{file} was changed by another program"));
    }
    changes.write()?;
    outln!("Changed {count}.");
    Ok(())
}

/// The edits of the fixes that can be applied together, in the order of their lines. Fixes that a person must decide on are
/// added to `left`.
fn round(proposals: Vec<Proposal>, checked: &Checked, left: &mut Vec<String>) -> Vec<Edit> {
    let mut by_line: BTreeMap<_, Vec<Edit>> = BTreeMap::new();
    let place = |edit: &Edit| (edit.file.clone(), edit.line);
    for Proposal { title, fix } in proposals {
        let is_writable = fix.edits.iter().all(|edit| writable(checked, edit).is_some());
        if let Some(why) =
            fix.obstacle().or((!is_writable).then_some("`--fix` does not change that file"))
        {
            left.push(format!("{title}, because {why}"));
            continue;
        }
        if fix.removes && by_line.is_empty() {
            return fix.edits;
        }
        let conflicts = fix.edits.iter().any(|edit| {
            by_line.get(&place(edit)).into_iter().flatten().any(|own| own.conflicts_with(edit))
        });
        for edit in fix.edits.into_iter().filter(|_| !fix.removes && !conflicts) {
            let same_line = by_line.entry(place(&edit)).or_default();
            if !same_line.contains(&edit) {
                same_line.push(edit);
            }
        }
    }
    by_line.into_values().flatten().collect()
}

/// The path and the text of the edit's file, if it may be changed.
fn writable<'a>(checked: &'a Checked, edit: &Edit) -> Option<(&'a PathBuf, &'a String)> {
    let Text { path, text } = checked.texts.get(&edit.file)?;
    Some((path.as_ref()?, text))
}

/// The fixes of the findings that are shown, the most serious first.
fn of_findings(check: &Check, checked: &mut Checked) -> Vec<Proposal> {
    let fixes = check.findings(checked).shown.into_iter().filter_map(|(finding, fix)| {
        let Finding { id, file, line, .. } = finding;
        let title = format!("the fix of `{id}` in {file}:{}", line.unwrap_or(1));
        Some(Proposal { title, fix: fix? })
    });
    fixes.collect()
}

/// The fixes of the table of losses. A comment that allows a cause protects its whole file.
fn of_losses(check: &Check, checked: &Checked) -> Vec<Proposal> {
    let comments: BTreeSet<_> =
        checked.allowed().into_iter().map(|(file, _, id)| (file, id)).collect();
    let mut all = Vec::new();
    for losses in checked.systems.iter().map(Losses::of) {
        for row in &losses.rows {
            let Some(id) = row.check_id().filter(|id| check.allow.iter().all(|own| own.id != *id))
            else {
                continue;
            };
            let fixes = losses.advice(row).into_iter().filter_map(|advice| advice.fix);
            let fixes = fixes
                .filter(|fix| fix.edits.iter().all(|edit| !comments.contains(&(&edit.file, id))));
            all.extend(
                fixes.map(|fix| Proposal {
                    title: format!("the fix for when {}", row.failure),
                    fix,
                }),
            );
        }
    }
    all
}
