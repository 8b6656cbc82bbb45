//! Shows the plan for one class on bridges and restoring, with which the dialog *Lessons* begins.
//! `assets/manual/teaching.md` has the same steps, with more for the teacher.

use egui::Ui;
use lucide_icons::Icon;

use super::chooser::PlanPart;
use super::lessons::{LessonChoice, number_and_title};
use crate::gui::style::theme;
use crate::gui::style::tokens::NARROW;
use crate::gui::widgets::button::Button;

/// What a class does in one step of the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// It takes the built-in lesson with this name.
    Lesson(&'static str),
    /// It tries something on the dual board.
    DualBoard { part: PlanPart, what: &'static str, how: &'static str },
}

/// Each step has its length in minutes.
const STEPS: [(u32, Activity); 5] = [
    (
        10,
        Activity::DualBoard {
            part: PlanPart::Basics,
            what: "click, stop and cut",
            how: "Click a sensor, stop and start the card 2 monitor, and cut and mend the bridge.",
        },
    ),
    (5, Activity::Lesson("whose-in")),
    (5, Activity::Lesson("qos")),
    (15, Activity::Lesson("restoring")),
    (
        10,
        Activity::DualBoard {
            part: PlanPart::Switches,
            what: "the switches",
            how: "On board 2, switch off Retain, Persistent session and Disk, one at a time. The \
                  status bar names the clicks that show the effect. The bridge's session comes last.",
        },
    ),
];

impl Activity {
    pub(super) fn choice(self) -> LessonChoice {
        match self {
            Self::Lesson(name) => LessonChoice::BuiltIn(name),
            Self::DualBoard { part, .. } => LessonChoice::DualBoard(part),
        }
    }

    pub(super) fn title(self) -> String {
        match self {
            Self::Lesson(name) => {
                let (number, title) = number_and_title(name);
                format!("Lesson {number}: {title}")
            }
            Self::DualBoard { what, .. } => format!("Dual board: {what}"),
        }
    }
}

/// What follows a lesson in the plan; `None` if the plan does not have that lesson.
pub(super) fn after(lesson: &str) -> Option<Activity> {
    let is_lesson = |activity| matches!(activity, Activity::Lesson(name) if name == lesson);
    let index = STEPS.iter().position(|(_, activity)| is_lesson(*activity))?;
    STEPS.get(index + 1).map(|(_, activity)| *activity)
}

/// The minutes of the class at which a step begins and ends: "10 to 20".
fn minutes(index: usize) -> String {
    let start: u32 = STEPS[..index].iter().map(|(length, _)| length).sum();
    format!("{start} to {}", start + STEPS[index].0)
}

/// `done` has the names of the lessons that were finished.
pub(super) fn show(ui: &mut Ui, done: &[String]) -> Option<LessonChoice> {
    let total: u32 = STEPS.iter().map(|(length, _)| length).sum();
    let heading = theme::bold(format!("A plan for {total} minutes: bridges and restoring"));
    ui.label(heading.size(theme::sizes(ui).text + 1.0));
    let count = if ui.available_width() < NARROW { 1 } else { 2 };
    ui.columns(count, |columns| {
        let mut chosen = None;
        for (index, (_, activity)) in STEPS.into_iter().enumerate() {
            let ui = &mut columns[index * count / STEPS.len()];
            ui.spacing_mut().item_spacing.y = 0.0;
            let (icon, hint) = match activity {
                Activity::Lesson(name) if done.iter().any(|done| done == name) => {
                    (Icon::CircleCheck, "")
                }
                Activity::Lesson(_) => (Icon::BookOpen, ""),
                Activity::DualBoard { how, .. } => (Icon::FlaskConical, how),
            };
            let title = activity.title();
            let name = format!("Step {} of the plan: {title}", index + 1);
            let time = format!("{} min", minutes(index));
            if Button::item(title).named(name).icon(icon).hint(hint).remark(&time).clicked(ui) {
                chosen = Some(activity.choice());
            }
        }
        chosen
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_same_steps() {
        let page = include_str!("../../../../assets/manual/teaching.md");
        for (index, (_, activity)) in STEPS.into_iter().enumerate() {
            let row = format!("| {} | {} |", minutes(index), activity.title());
            assert!(page.contains(&row), "{row}");
        }
    }
}
