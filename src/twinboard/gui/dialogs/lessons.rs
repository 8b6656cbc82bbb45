//! Shows the content of the dialog *Lessons*: the [`plan`], and the lessons by subject, with a
//! mark at those that were finished and at the next one. The list has two halves, side by side, or
//! one at a time on a phone. `chooser` opens the dialog, and acts on the choice.

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;

use super::chooser::{PlanPart, Scenarios};
use super::plan;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, space};
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::{controls, dialog};

/// The two halves of the list.
const HALVES: [&str; 2] = ["One broker", "Bridges between brokers"];

/// Each subject with its half and its first lesson. The others follow in the order of [`builtin::LESSONS`].
const SUBJECTS: [(usize, &str, &str); 5] = [
    (0, "Messages and topics", "first-message"),
    (0, "QoS and sessions", "lower-qos"),
    (0, "Sharing a broker", "shared-work"),
    (1, "What a bridge forwards", "whose-in"),
    (1, "What can go wrong", "both-wrote"),
];

/// The terms of MQTT that each lesson teaches. Its title is meant to make curious, and seldom has them.
const TERMS: [(&str, &str); 19] = [
    ("first-message", "publish, subscribe"),
    ("topics", "wildcards"),
    ("last-will", "will message"),
    ("lower-qos", "QoS levels"),
    ("who-remembers", "sessions"),
    ("four-packets", "QoS 2"),
    ("same-id", "client ids"),
    ("too-late", "message expiry"),
    ("shared-work", "shared subscriptions"),
    ("passwords", "passwords, ACLs"),
    ("whose-in", "in and out"),
    ("qos", "the QoS of a rule"),
    ("retained", "retain flag"),
    ("both-wrote", "conflicts"),
    ("silent-cut", "keep-alive"),
    ("triangle", "loops"),
    ("renamed", "prefixes"),
    ("false-defaults", "restarts"),
    ("restoring", "retain, session, disk"),
];

#[derive(Debug)]
pub(super) struct Lessons {
    /// The name of the system or lesson behind the dialog.
    pub running: String,
    /// The half that a phone shows.
    half: usize,
}

#[derive(Debug)]
pub(super) enum LessonChoice {
    BuiltIn(&'static str),
    /// One that a teacher has added to the page.
    Added(String),
    /// The dual board, for a step of the plan.
    DualBoard(PlanPart),
    /// Forget all progress.
    Afresh,
}

impl Lessons {
    pub(super) fn new(running: &str) -> Self {
        Self { running: running.to_owned(), half: 0 }
    }

    pub(super) fn show(&mut self, ui: &mut Ui, scenarios: &Scenarios) -> Option<LessonChoice> {
        let is_narrow = ui.available_width() < NARROW;
        let done = &scenarios.lessons_done;
        let is_just_finished = done.last() == Some(&self.running);
        let next_of_plan = if is_just_finished { plan::after(&self.running) } else { None };
        controls::remark(ui, "Predict what happens, watch it, and see why. Most take 5 minutes.");
        let footer_rows = if is_narrow && next_of_plan.is_some() { 2.5 } else { 1.0 };
        let chosen = dialog::scrolled(ui, footer_rows, |ui| {
            let added = show_added(ui, &scenarios.added_lessons);
            if !is_narrow {
                ui.spacing_mut().item_spacing.x = space::XL;
            }
            let chosen = plan::show(ui, done).or(added);
            ui.separator();
            if is_narrow {
                let halves = HALVES.into_iter().enumerate();
                ui.horizontal(|ui| button::choices(ui, &mut self.half, halves));
                return show_half(ui, self.half, done).or(chosen);
            }
            ui.columns(HALVES.len(), |columns| {
                let halves = columns.iter_mut().enumerate().map(|(half, ui)| {
                    ui.label(theme::bold(HALVES[half]).size(theme::sizes(ui).text + 1.0));
                    show_half(ui, half, done)
                });
                halves.fold(chosen, Option::or)
            })
        });
        ui.horizontal_wrapped(|ui| show_footer(ui, done, next_of_plan)).inner.or(chosen)
    }
}

/// Offers the next lesson, and the step of the plan that follows the lesson just finished.
fn show_footer(
    ui: &mut Ui,
    done: &[String],
    next_of_plan: Option<plan::Activity>,
) -> Option<LessonChoice> {
    let mut clicked = None;
    // A class that follows the plan is not sent back to the beginning of the list.
    let next = if next_of_plan.is_some() { later_lesson(done) } else { next_lesson(done) };
    if let Some(name) = next {
        let (number, title) = number_and_title(name);
        let text = format!("Start lesson {number}");
        let start = if next_of_plan.is_some() { Button::new(text) } else { Button::primary(text) };
        if start.icon(Icon::Play).hint(title).clicked(ui) {
            clicked = Some(LessonChoice::BuiltIn(name));
        }
    }
    if let Some(activity) = next_of_plan {
        let button = Button::primary("Continue the plan");
        if button.icon(Icon::ArrowRight).hint(activity.title()).clicked(ui) {
            clicked = Some(activity.choice());
        }
    }
    let afresh = Button::quiet("Forget my progress").icon(Icon::Eraser);
    if afresh.hint("Delete all answers on this device, for the next learner").clicked(ui) {
        clicked = Some(LessonChoice::Afresh);
    }
    clicked
}

fn names() -> impl Iterator<Item = &'static str> {
    builtin::LESSONS.iter().map(|(name, _)| *name)
}

/// The first unfinished lesson after the one that was finished last, which is the last of `done`.
fn later_lesson(done: &[String]) -> Option<&'static str> {
    let last = done.last()?;
    names().skip_while(|name| name != last).find(|name| done.iter().all(|done| done != name))
}

/// The [`later_lesson`], or else the first lesson that is not finished.
fn next_lesson(done: &[String]) -> Option<&'static str> {
    later_lesson(done).or_else(|| names().find(|name| done.iter().all(|done| done != name)))
}

/// The number of a built-in lesson in the list, and its title.
pub(super) fn number_and_title(name: &'static str) -> (usize, &'static str) {
    let index = names().position(|other| other == name).expect("a built-in lesson");
    let (_, files) = builtin::LESSONS[index];
    let text = files.iter().find(|(file, _)| *file == LESSON_FILE).map(|(_, text)| *text);
    (index + 1, text.and_then(|text| text.lines().next()?.strip_prefix("# ")).unwrap_or(name))
}

fn show_added(ui: &mut Ui, names: &[String]) -> Option<LessonChoice> {
    if !names.is_empty() {
        ui.label(theme::bold("From your teacher"));
    }
    let mut chosen = None;
    for name in names {
        if Button::item(name).icon(Icon::GraduationCap).clicked(ui) {
            chosen = Some(LessonChoice::Added(name.clone()));
        }
    }
    chosen
}

/// Shows the lessons of one half below their subjects. It goes through all lessons, and the first
/// one of each subject decides whether those that follow belong to this half.
fn show_half(ui: &mut Ui, half: usize, done: &[String]) -> Option<LessonChoice> {
    let is_done = |name: &str| done.iter().any(|done| done == name);
    let next = next_lesson(done);
    let mut chosen = None;
    let mut is_shown = false;
    ui.spacing_mut().item_spacing.y = 0.0;
    for (name, _) in builtin::LESSONS {
        if let Some((subject_half, subject, _)) = SUBJECTS.iter().find(|(.., first)| first == name)
        {
            is_shown = *subject_half == half;
            if is_shown {
                ui.add_space(space::M);
                controls::remark(ui, *subject);
                ui.add_space(space::XS);
            }
        }
        let (number, title) = number_and_title(name);
        let terms = TERMS.iter().find(|(lesson, _)| lesson == name).map_or("", |(_, terms)| terms);
        let (icon, remark) = match (is_done(name), next == Some(name)) {
            (true, _) => (Icon::CircleCheck, "finished"),
            (false, true) => (Icon::CirclePlay, terms),
            (false, false) => (Icon::BookOpen, terms),
        };
        if is_shown
            && Button::item(format!("{number}. {title}")).icon(icon).remark(remark).clicked(ui)
        {
            chosen = Some(LessonChoice::BuiltIn(name));
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_lesson_has_its_terms() {
        assert_eq!(names().collect::<Vec<_>>(), TERMS.map(|(name, _)| name));
    }

    #[test]
    fn the_next_lesson_follows_the_one_that_was_finished_last() {
        for (done, expected) in [
            (&[][..], "first-message"),
            (&["triangle", "whose-in"], "qos"),
            (&["qos", "whose-in"], "retained"),
            (&["first-message", "restoring"], "topics"),
            (&["a lesson of the user"], "first-message"),
        ] {
            let done: Vec<_> = done.iter().map(ToString::to_string).collect();
            assert_eq!(next_lesson(&done), Some(expected), "{done:?}");
        }
    }

    #[test]
    fn the_second_half_has_the_lessons_with_more_than_one_broker() {
        let mut half = None;
        for (name, files) in builtin::LESSONS {
            half =
                SUBJECTS.iter().find(|(.., first)| first == name).map(|(half, ..)| *half).or(half);
            let brokers = files
                .iter()
                .filter(|(file, _)| twinboard_configuration::conf::paths::is_conf(file.as_ref()))
                .count();
            assert_eq!(half, Some(usize::from(brokers > 1)), "{name}");
        }
    }
}
