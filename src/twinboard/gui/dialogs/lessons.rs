//! Shows the content of the dialog *Lessons*: the lessons by subject, with a mark at those that
//! were finished and at the next one. The list has two halves, side by side, or one at a time on a
//! phone. `chooser` opens the dialog, and acts on the choice.

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;

use super::chooser::Scenarios;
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

#[derive(Debug, Default)]
pub(super) struct Lessons {
    /// The half that a phone shows.
    half: usize,
}

#[derive(Debug)]
pub(super) enum LessonChoice {
    BuiltIn(&'static str),
    /// One that a teacher has added to the page.
    Added(String),
    /// Forget all progress.
    Afresh,
}

impl Lessons {
    pub(super) fn show(&mut self, ui: &mut Ui, scenarios: &Scenarios) -> Option<LessonChoice> {
        let is_narrow = ui.available_width() < NARROW;
        controls::remark(
            ui,
            "Predict what happens, watch it, and see why. Each takes about 5 minutes.",
        );
        if is_narrow {
            ui.horizontal(|ui| button::choices(ui, &mut self.half, HALVES.into_iter().enumerate()));
        }
        let chosen = dialog::scrolled(ui, 1.0, |ui| {
            let added = show_added(ui, &scenarios.added_lessons);
            if is_narrow {
                return show_half(ui, self.half, &scenarios.lessons_done).or(added);
            }
            ui.spacing_mut().item_spacing.x = space::XL;
            ui.columns(HALVES.len(), |columns| {
                let halves = columns.iter_mut().enumerate().map(|(half, ui)| {
                    ui.label(theme::bold(HALVES[half]).size(theme::sizes(ui).text + 1.0));
                    show_half(ui, half, &scenarios.lessons_done)
                });
                halves.fold(added, Option::or)
            })
        });
        let afresh = Button::quiet("Forget my progress").icon(Icon::Eraser);
        let afresh = afresh.hint("Delete all answers on this device, for the next learner");
        let in_footer = ui.horizontal(|ui| {
            let mut clicked = None;
            if let Some((number, name)) = next_lesson(&scenarios.lessons_done) {
                let start = Button::primary(format!("Start lesson {number}")).icon(Icon::Play);
                if start.clicked(ui) {
                    clicked = Some(LessonChoice::BuiltIn(name));
                }
            }
            if afresh.clicked(ui) {
                clicked = Some(LessonChoice::Afresh);
            }
            clicked
        });
        in_footer.inner.or(chosen)
    }
}

/// The number and the name of the first lesson that is not finished.
fn next_lesson(done: &[String]) -> Option<(usize, &'static str)> {
    let mut all = (1..).zip(builtin::LESSONS.iter().map(|(name, _)| *name));
    all.find(|(_, name)| done.iter().all(|done| done != name))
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
    let next = next_lesson(done).map(|(_, name)| name);
    let mut chosen = None;
    let mut is_shown = false;
    ui.spacing_mut().item_spacing.y = 0.0;
    for (number, (name, files)) in (1..).zip(builtin::LESSONS) {
        if let Some((subject_half, subject, _)) = SUBJECTS.iter().find(|(.., first)| first == name)
        {
            is_shown = *subject_half == half;
            if is_shown {
                ui.add_space(space::M);
                controls::remark(ui, *subject);
                ui.add_space(space::XS);
            }
        }
        let text = files.iter().find(|(file, _)| *file == LESSON_FILE).map(|(_, text)| *text);
        let title = text.and_then(|text| text.lines().next()?.strip_prefix("# ")).unwrap_or(name);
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
        let names: Vec<_> = builtin::LESSONS.iter().map(|(name, _)| *name).collect();
        assert_eq!(names, TERMS.map(|(name, _)| name));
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
