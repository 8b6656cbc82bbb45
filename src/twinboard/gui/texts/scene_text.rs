//! Gives a [`Scene`] of a message's story its sentence and its colours. Lessons, the map and the
//! timeline share these texts.

use egui::Color32;
use twinboard_execution::run::story::{Scene, Tone};

use crate::gui::style::text::capitalized;
use crate::gui::style::tokens::Palette;

/// `door "open": queued at the broker`. The subject is the user's text, and stays as it is.
pub(crate) fn title(subject: &str, predicate: &str) -> String {
    if subject.is_empty() { capitalized(predicate) } else { format!("{subject}{predicate}") }
}

/// What happens, and why.
pub(crate) fn text(scene: &Scene) -> String {
    let title = title(&scene.subject(), &scene.predicate());
    if scene.caption.why.is_empty() {
        title
    } else {
        format!("{title}. {}", capitalized(&scene.caption.why))
    }
}

/// The [`text`] of a scene, after the two ends of its packet's way.
pub(crate) fn sentence(scene: &Scene) -> String {
    let way = scene.ends().map(|[from, to]| format!("From {from} to {to}: "));
    way.unwrap_or_default() + &text(scene)
}

/// The colours of the background and of the text.
pub(crate) fn tint(palette: &Palette, tone: Tone) -> (Color32, Color32) {
    match tone {
        Tone::Step => (palette.card, palette.text),
        Tone::Normal => (palette.accent_fill, palette.accent),
        Tone::Delivered => (palette.good_fill, palette.good),
        Tone::Waits | Tone::Ends => (palette.warn_fill, palette.warn),
        Tone::Lost => (palette.bad_fill, palette.bad),
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::builtin::LESSONS;
    use twinboard_configuration::conf::scenario::lesson::Answer;
    use twinboard_configuration::files::folder::Folder;
    use twinboard_execution::run::slices::finish;
    use twinboard_execution::run::{lesson, loaded_lesson};

    use super::*;

    #[test]
    fn the_lessons_have_the_words_of_the_golden_file() {
        let mut text = String::new();
        for (name, _) in LESSONS {
            let loaded =
                lesson::load(&Folder::builtin_lesson(name).expect("built in")).expect("a lesson");
            for part in 1..=loaded.lesson.parts.len() {
                let Some(task) = loaded.task(part - 1) else { continue };
                let story = match &task.answer {
                    _ if task.engine.is_some() => continue,
                    Answer::Change(solution) => {
                        let (files, task) =
                            lesson::solved(&loaded.folder, task, solution).expect("it fits");
                        finish(loaded_lesson::play(&files, &[&task]))
                    }
                    _ => finish(loaded.story(part)),
                };
                let story = story.expect("a run");
                text += &format!("\n# {name}, part {part}\n");
                for (mark, scenes) in [("", &story.played), ("result: ", &story.result)] {
                    for scene in scenes {
                        text += &format!("{mark}{}\n", sentence(scene));
                    }
                }
            }
        }
        crate::testing::manual::assert_golden("lessons.txt", text.trim_start());
    }
}
