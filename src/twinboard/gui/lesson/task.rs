//! Shows the buttons and fields with which the learner answers a question or reaches a goal. The
//! lesson's own solution of a goal decides which fields are offered.

use egui::{Key, Ui};
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::conf::scenario::lesson::{Answer, Solution};
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::lesson;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::program::console::Line;

use super::text::plain;
use crate::gui::editor::program;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// Answers that together have fewer bytes than this stand in one row.
const SHORT_ANSWERS: usize = 20;

/// Shows the possible answers. Returns what the learner chooses, and whether it is right. `clicked` is a part of the map.
pub(crate) fn ask(
    ui: &mut Ui,
    snapshot: &Snapshot,
    answer: &Answer,
    typed: &mut String,
    clicked: Option<&str>,
) -> Option<(String, bool)> {
    match answer {
        Answer::Choice(answers, right) | Answer::Place(answers, right) => {
            let is_place = matches!(answer, Answer::Place(..));
            let mut chosen = None;
            let mut buttons = |ui: &mut Ui| {
                for (at, name) in answers.iter().enumerate() {
                    let text =
                        if is_place { names::place(&snapshot.system, name) } else { name.clone() };
                    if Button::new(plain(&text)).clicked(ui) || is_place && clicked == Some(name) {
                        chosen = Some((plain(&text), at == *right));
                    }
                }
            };
            if answers.concat().len() < SHORT_ANSWERS {
                ui.horizontal_wrapped(buttons);
            } else {
                buttons(ui);
            }
            chosen
        }
        Answer::Number(right) => {
            let row = ui.horizontal(|ui| {
                let edit = controls::field(ui, typed, 110.0, "A number", "Your answer");
                let given = typed.trim().parse::<u64>().ok();
                let is_sent = Button::primary("Answer").enabled(given.is_some()).clicked(ui)
                    || edit.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter));
                if given.is_none() && !typed.is_empty() {
                    ui.weak("Only digits");
                }
                if is_sent { given } else { None }
            });
            row.inner.map(|given| (given.to_string(), given == *right))
        }
        Answer::Change(_) => None,
    }
}

/// The sentence for *Show the answer*.
pub(crate) fn right_sentence(snapshot: &Snapshot, answer: &Answer) -> String {
    let right = match answer {
        Answer::Number(number) => number.to_string(),
        Answer::Choice(answers, right) => format!("\"{}\"", plain(&answers[*right])),
        Answer::Place(places, right) => names::place(&snapshot.system, &places[*right]),
        Answer::Change(_) => {
            return "The solution is filled in now. Look at it, and choose Try it.".to_owned();
        }
    };
    format!("The right answer is {right}.")
}

/// The programs that the solution changes; empty if their fields are not enough for that.
pub(crate) fn programs_to_change(folder: &Folder, solution: &Solution) -> Vec<String> {
    if solution.file != SCENARIO_FILE {
        return Vec::new();
    }
    let Some(solved) = lesson::change(folder, solution) else { return Vec::new() };
    let old_programs = folder.program_keys();
    let new_programs = solved.program_keys();
    if old_programs.len() != new_programs.len() {
        return Vec::new();
    }
    let mut names = Vec::new();
    for (old, new) in old_programs.iter().zip(&new_programs).filter(|(old, new)| old != new) {
        if !program::can_change(old, new) {
            return Vec::new();
        }
        names.push(program::name(old).to_owned());
    }
    names
}

/// Shows the fields of these programs. Returns false if the files have none of them.
pub(crate) fn show_fields(
    ui: &mut Ui,
    files: &mut Folder,
    programs: &[String],
) -> Result<bool, String> {
    let mut all = files.program_keys();
    all.retain(|keys| programs.iter().any(|name| name == program::name(keys)));
    for keys in &all {
        for (key, value) in program::show(ui, keys) {
            // An invalid value is kept, too, so that the learner can correct it.
            files.set_program_key(program::name(keys), key, value.clone())?;
            program::check(key, &value)?;
        }
    }
    Ok(!all.is_empty())
}

/// The line that a learner has typed for a goal whose solution is the line `right`.
///
/// # Errors
/// If it is not valid, is for the other tool, or names no broker.
pub(super) fn typed_line(text: &str, right: &str, files: &Folder) -> Result<Line, String> {
    let line = Line::parse(text)?;
    let tool = Line::parse(right)?.tool();
    if line.tool() != tool {
        return Err(format!("This goal needs a {} line.", tool.name()));
    }
    let system = lesson::run(files.clone()).to_system().map_err(|why| why.to_string())?;
    system.console_target(&line, |_| None)?;
    Ok(line)
}
