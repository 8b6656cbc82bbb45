//! Reads a piece of advice as a person would, and changes the files.
//! It works from the words of the advice, not from the edits of `check --fix`.

use std::collections::BTreeMap;
use std::ops::Range;

use twinboard_configuration::conf::mosquitto::is_bridge_option;

/// The lines of each file. They keep their numbers: a new line joins the one above it.
pub type Files = BTreeMap<String, Vec<String>>;

const REMOVED: &str = "# removed";

pub fn option(line: &str) -> &str {
    line.split_whitespace().next().unwrap_or_default()
}

/// Follows the first thing that the advice for this place says. None if that needs a person's judgement.
pub fn follow(advice: &str, (file, line): (&str, Option<usize>), files: &Files) -> Option<Files> {
    let mut first = advice.replace("did you mean", "write");
    for end in [";", " (", ", or ", ", or,", ". ", ", which", "?"] {
        first.truncate(first.find(end).unwrap_or(first.len()));
    }
    let (mut files, mut file) = (files.clone(), file.to_owned());
    for step in first.split(", and ") {
        let mut numbers = Vec::new();
        let mut names_file = false;
        for word in step.split('`').step_by(2).flat_map(|prose| prose.split([' ', ',', ':'])) {
            if files.contains_key(word) {
                word.clone_into(&mut file);
                names_file = true;
            } else if let Ok(number) = word.parse::<usize>() {
                numbers.push((file.clone(), number.checked_sub(1)?));
            }
        }
        let is_exact = !numbers.is_empty() || step.contains("this line");
        if numbers.is_empty() {
            numbers.push((file.clone(), line.filter(|_| !names_file).unwrap_or(1) - 1));
        }
        let step = step.strip_prefix(&format!("in {file}, ")).unwrap_or(step);
        for (file, at) in numbers {
            let lines = files.get_mut(&file).filter(|_| !file.ends_with("ml"))?;
            // Advice for a bridge that is gone needs no work.
            if lines.get(at)? != REMOVED {
                take_step(step, lines, at, is_exact)?;
            }
        }
    }
    Some(files)
}

/// `is_exact` says that the step names the line `at`.
fn take_step(step: &str, lines: &mut [String], at: usize, is_exact: bool) -> Option<()> {
    let quoted = step.split('`').skip(1).step_by(2);
    let quoted: Vec<_> = quoted
        .map(|own| if own == "password_file" { "password_file /users" } else { own })
        .collect();
    let is_whole = |line: &&str| {
        line.contains(' ') && !["FILE", "NAME", "PATH"].iter().any(|blank| line.contains(blank))
    };
    match (option(step), &quoted[..]) {
        ("remove", []) if step.contains(" that begin") => {
            for at in bridge_around(lines, at) {
                if is_bridge_option(option(&lines[at])) || option(&lines[at]) == "connection" {
                    REMOVED.clone_into(&mut lines[at]);
                }
            }
        }
        ("remove", []) if is_exact => replace(&mut lines[at], "#"),
        ("change", _) if is_exact => lines[at] = lines[at].replacen("true", "false", 1),
        // The name of an option changes.
        ("write" | "rename", [name]) if step.ends_with('`') && !name.contains(' ') => {
            lines[at] = lines[at].replacen(option(&lines[at]), name, 1);
        }
        ("write", [new]) if is_exact && is_whole(new) => replace(&mut lines[at], new),
        ("write" | "add", [_, ..])
            if quoted.iter().all(is_whole) && !step.contains("for this direction") =>
        {
            for new in quoted {
                set(lines, at, new, option(step) == "write");
            }
        }
        _ => return None,
    }
    Some(())
}

/// Replaces a line, and keeps those that were added below it.
fn replace(line: &mut String, new: &str) {
    line.replace_range(..line.find('\n').unwrap_or(line.len()), new);
}

/// Writes an option where its bridge or its file has it, or else adds it at the line `at`.
fn set(lines: &mut [String], at: usize, new: &str, may_replace: bool) {
    let scope =
        if is_bridge_option(option(new)) { bridge_around(lines, at) } else { 0..lines.len() };
    let mut nearest_first = (at..scope.end).chain(scope.start..at);
    let old = nearest_first.find(|at| option(&lines[*at]) == option(new));
    let is_for_listener = lines.iter().any(|line| line.starts_with("per_listener_settings true"));
    match old {
        Some(old) if may_replace && option(new) != "password_file" => replace(&mut lines[old], new),
        _ if lines[at].lines().any(|line| line == new) => {}
        _ if !is_for_listener
            && lines[scope].iter().flat_map(|line| line.lines()).any(|line| line == new) => {}
        _ => lines[at] += &format!("\n{new}"),
    }
}

fn bridge_around(lines: &[String], at: usize) -> Range<usize> {
    let begins = |at: &usize| option(&lines[*at]) == "connection";
    (0..=at).rfind(begins).unwrap_or(at)..(at + 1..lines.len()).find(begins).unwrap_or(lines.len())
}
