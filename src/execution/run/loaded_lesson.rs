//! Simulates the tasks of a [lesson](twinboard_configuration::conf::scenario::lesson), and returns each as a
//! [`Story`] that shows the answer.
//!
//! A *variant* is a question with one thing changed. The lesson's file describes that change under
//! the key `otherwise`.
//!
//! A question continues with the system that the previous one has left, unless it has a `change`.
//! Then it starts a new system, and with it a new *series* of questions.
//!
//! Each story is played from the start of the system, so it is the same for all learners and for
//! `lesson --check`. Playing is `async` only so that the window can compute it in slices between
//! frames; [`finish`] computes it all at once.

use std::ops::Range;

use twinboard_configuration::conf::scenario::lesson::{
    Answer, Extras, LESSON_FILE, Lesson, Otherwise, Solution, Task, replace_in_steps,
};
use twinboard_configuration::conf::scenario::{Condition, Step};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::NodeName;
use twinboard_messaging::mqtt::PacketKind;

use super::lesson::{self, system};
use super::slices::finish;
use super::story::{Focus, HANDSHAKE, Story};

/// A lesson with its files.
#[derive(Debug, Clone)]
pub struct LoadedLesson {
    pub folder: Folder,
    pub lesson: Lesson,
    /// The hint, the variant and the change of each part.
    pub extras: Vec<Extras>,
}

/// Parts of a lesson whose questions are played one after another in one system.
#[derive(Debug)]
pub(super) struct Series {
    pub files: Folder,
    pub parts: Range<usize>,
}

impl LoadedLesson {
    pub fn task(&self, part: usize) -> Option<&Task> {
        self.lesson.parts.get(part)?.task.as_ref()
    }

    /// Whether any question has a `change`.
    pub fn has_changes(&self) -> bool {
        self.extras.iter().any(|extras| extras.change.is_some())
    }

    /// The series with which the first `parts` parts end.
    fn series_up_to(&self, parts: usize) -> Result<Series, String> {
        for (part, extras) in self.extras.iter().enumerate().take(parts).rev() {
            if let Some(change) = &extras.change {
                let files = lesson::changed(&self.folder, change)?;
                return Ok(Series { files, parts: part..parts });
            }
        }
        Ok(Series { files: self.folder.clone(), parts: 0..parts })
    }

    /// All series of the lesson, in their order.
    pub(super) fn all_series(&self) -> Result<Vec<Series>, String> {
        let count = self.extras.len();
        let ends = (1..count).filter(|part| self.extras[*part].change.is_some()).chain([count]);
        ends.map(|end| self.series_up_to(end)).collect()
    }

    /// The files of the system that runs at the end of the first `parts` parts.
    pub fn files(&self, parts: usize) -> Result<Folder, String> {
        Ok(self.series_up_to(parts)?.files)
    }

    /// The first broker or program that differs in that system from the lesson's own files.
    pub fn changed_node(&self, parts: usize) -> Option<NodeName> {
        let original = system(&self.folder).ok()?;
        let changed = system(&self.files(parts).ok()?).ok()?;
        let mut nodes = changed.hosts.iter().flat_map(|host| &host.nodes);
        nodes.find(|node| !original.has_same(node)).map(|node| node.name.clone())
    }

    /// The story that ends where the question in `part` begins.
    pub async fn story_before(&self, part: usize) -> Result<Story, String> {
        let has_change = self.extras.get(part).is_some_and(|extras| extras.change.is_some());
        if has_change { play(&self.files(part + 1)?, &[]).await } else { self.story(part).await }
    }

    /// The story of the last question among the first `parts` parts, played after the earlier ones
    /// of its series. Exercises, and tasks for a particular kind of broker (`engine`), are left out.
    pub async fn story(&self, parts: usize) -> Result<Story, String> {
        let series = self.series_up_to(parts)?;
        let tasks = series.parts.filter_map(|part| self.task(part));
        let questions: Vec<_> = tasks
            .filter(|task| task.engine.is_none() && !matches!(task.answer, Answer::Change(_)))
            .collect();
        play(&series.files, &questions).await
    }

    /// The variant of the question in `part`: a copy of this lesson with one change.
    pub fn variant(&self, part: usize, change: &Otherwise) -> Result<Self, String> {
        let old = change.old.clone().unwrap_or_default();
        let new = change.new.clone().unwrap_or_default();
        let mut variant = self.clone();
        if change.without.as_deref() == Some("change") {
            let left_out = variant.extras[part].change.as_mut();
            let left_out = left_out.ok_or("this question has no `change`")?;
            // The question still starts a new system.
            left_out.new.clone_from(&left_out.old);
            return Ok(variant);
        }
        let task = variant.lesson.parts[part].task.as_mut().ok_or("this part has no question")?;
        if let Some(key) = &change.without {
            remove_steps(task, key)?;
            return Ok(variant);
        }
        match change.file.as_deref() {
            None => self.with_replaced_steps(self.lines_of(task), &old, &new),
            // A variant that names the lesson's file changes the steps of earlier tasks, too.
            Some(LESSON_FILE) => self.with_replaced_steps(0..self.lines_of(task).end, &old, &new),
            // A file of the system is edited in the same way as by the solution of an exercise.
            Some(file) => {
                let edit = Solution { file: file.to_owned(), old, new, line: change.line };
                variant.folder = lesson::changed(&self.folder, &edit)?;
                Ok(variant)
            }
        }
    }

    /// The line numbers in the lesson's file from this task up to the next one.
    fn lines_of(&self, task: &Task) -> Range<usize> {
        let next_task = self.lesson.tasks().find(|other| other.line > task.line);
        task.line..next_task.map_or(usize::MAX, |next| next.line)
    }

    /// Loads the lesson again, with `old` replaced by `new` in the steps within these lines.
    fn with_replaced_steps(
        &self,
        lines: Range<usize>,
        old: &str,
        new: &str,
    ) -> Result<Self, String> {
        let text = replace_in_steps(&self.folder.files[LESSON_FILE], &lines, old, new);
        if text == self.folder.files[LESSON_FILE] {
            return Err(format!(
                "no `[[step]]` here contains `{old}`; to change the system, name its `file`"
            ));
        }
        let mut folder = self.folder.clone();
        folder.files.insert(LESSON_FILE.to_owned(), text);
        lesson::load(&folder)
    }

    /// How the variant ends differently from the original question, as a short text.
    ///
    /// # Errors
    /// When it cannot be played, or shows nothing new.
    pub fn compare(&self, part: usize, change: &Otherwise) -> Result<String, String> {
        let original = finish(self.story(part + 1))?;
        let variant = finish(self.variant(part, change)?.story(part + 1))?;
        let states = variant.differing_states(&original);
        if !states.is_empty() {
            return Ok(states.join("; "));
        }
        let has_extra_packet = |story: &Story, other| {
            story
                .scenes
                .iter()
                .zip(story.unmatched_scenes(other))
                .any(|(scene, is_unmatched)| is_unmatched && scene.is_packet())
        };
        if has_extra_packet(&original, &variant) || has_extra_packet(&variant, &original) {
            Ok("different packets, but the same result".to_owned())
        } else {
            Err("it has the same messages and the same result".to_owned())
        }
    }
}

/// Removes the steps that have this TOML key, such as `cut`. Fails if there are none.
fn remove_steps(task: &mut Task, key: &str) -> Result<(), String> {
    let has_key = |step: &mut Step| {
        step.to_toml()
            .is_ok_and(|text| text.lines().any(|entry| entry.split(' ').next() == Some(key)))
    };
    let removed = task.steps.extract_if(.., has_key).count();
    if removed > 0 { Ok(()) } else { Err(format!("this question has no step `{key}`")) }
}

/// Plays these tasks in a new system, and returns the story of the last one.
pub async fn play(folder: &Folder, tasks: &[&Task]) -> Result<Story, String> {
    let acts: Vec<_> = tasks.iter().map(|task| (&*task.steps, &*task.expectations)).collect();
    let focus = tasks.last().copied().map_or_default(focus);
    Story::play(system(folder)?, &acts, &focus).await
}

/// What the story of a task concentrates on: the programs that its answers are about, and the cable
/// of the packet that decides it, if that is a CONNACK or part of a QoS handshake.
pub fn focus(task: &Task) -> Focus {
    let expectations = task.expectations.iter().chain(&task.wrong_answers);
    let readers = expectations.filter_map(|expected| match &expected.condition {
        Condition::Received { program, .. }
        | Condition::NotReceived { program, .. }
        | Condition::Counted { program, .. }
        | Condition::Shows { program, .. } => Some(program.clone()),
        _ => None,
    });
    let cable = |kinds: &[PacketKind]| {
        task.packet
            .as_ref()
            .filter(|decisive| kinds.contains(&decisive.packet))
            .map(|decisive| decisive.cable.clone())
    };
    Focus {
        readers: readers.collect(),
        handshakes: cable(&HANDSHAKE),
        connection: cable(&[PacketKind::CONNACK]),
        is_exercise: matches!(task.answer, Answer::Change(_)),
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::builtin;

    use super::*;
    use crate::run::story::{Scene, Tone};

    fn load(name: &str) -> LoadedLesson {
        lesson::load(&Folder::builtin_lesson(name).expect("built in")).expect("a lesson")
    }

    #[test]
    fn each_question_has_a_hint_and_a_variant() {
        for (name, _) in builtin::LESSONS {
            let loaded = load(name);
            for (part, extras) in loaded.lesson.parts.iter().zip(&loaded.extras) {
                let Some(task) = &part.task else {
                    assert_eq!((*name, part.title.as_str()), ("restoring", "In short"));
                    continue;
                };
                let is_played = task.engine.is_none() && !matches!(task.answer, Answer::Change(_));
                assert!(
                    extras.hint.is_some() && extras.otherwise.is_some() == is_played,
                    "{name}: {}",
                    part.title
                );
            }
        }
    }

    /// The words for these reasons are in `tests/fixtures/golden/lessons.txt`.
    #[test]
    fn a_lost_message_ends_with_one_reason() {
        // `parts` is the number of the question, and `place` is where on the map the message ends.
        for (name, parts, place, tone) in [
            ("first-message", 2, "board", Tone::Ends),
            ("topics", 1, "board", Tone::Ends),
            ("lower-qos", 1, "board", Tone::Lost),
            ("who-remembers", 1, "clean", Tone::Lost),
            ("who-remembers", 2, "broker", Tone::Lost),
            ("last-will", 3, "board", Tone::Ends),
            ("same-id", 1, "board", Tone::Lost),
            ("too-late", 1, "board", Tone::Lost),
            ("passwords", 2, "board", Tone::Lost),
            ("renamed", 2, "bridge", Tone::Ends),
        ] {
            let story = finish(load(name).story(parts)).expect("a run");
            let ends = story.scenes.iter().filter(|scene| {
                matches!(scene.caption.tone, Tone::Lost | Tone::Ends) && !scene.is_packet()
            });
            let ends: Vec<_> =
                ends.map(|scene| (scene.caption.place.id(), scene.caption.tone)).collect();
            assert_eq!(ends, [(place, tone)], "{name}");
        }
    }

    #[test]
    fn a_question_plays_only_what_decides_it() {
        for (name, parts, most) in [
            ("false-defaults", 1, 10),
            ("both-wrote", 1, 10),
            ("retained", 3, 10),
            ("four-packets", 1, 18),
        ] {
            let story = finish(load(name).story(parts)).expect("a run");
            assert!(
                story.played.len() <= most && story.scenes.len() > most,
                "{name}: {:?}",
                story.played
            );
        }
        let played = finish(load("false-defaults").story(1)).expect("a run").played;
        let shown: Vec<_> = played
            .iter()
            .filter(|scene| scene.caption.place.id() == "display")
            .map(Scene::subject)
            .collect();
        assert_eq!(shown, ["sensors/all \"sensor 2 KO\"", "sensors/all \"all OK\""]);
    }

    #[test]
    fn a_result_has_the_loss_first_and_nothing_red() {
        let result = |name, parts| {
            let story = finish(load(name).story(parts)).expect("a run");
            story
                .result
                .iter()
                .map(|scene| (scene.caption.place.id().to_owned(), scene.caption.tone))
                .collect::<Vec<_>>()
        };
        assert_eq!(result("whose-in", 2).first(), Some(&("bridge".to_owned(), Tone::Ends)));
        assert_eq!(result("qos", 1).first(), Some(&("board1".to_owned(), Tone::Ends)));
        assert_eq!(result("false-defaults", 1), [("display".to_owned(), Tone::Ends)]);
        assert_eq!(result("first-message", 1), [("ben".to_owned(), Tone::Delivered)]);
        assert_eq!(
            result("who-remembers", 2),
            [("broker".to_owned(), Tone::Ends), ("persistent".to_owned(), Tone::Delivered)]
        );
    }

    #[test]
    fn a_restart_ends_with_its_loss_unless_the_setting_is_the_usual_one() {
        let loaded = load("restoring");
        let places = ["card2_monitor", "card2_monitor", "card2_monitor", "card1_monitor"];
        for (part, place) in places.into_iter().enumerate() {
            let losses = |lesson: &LoadedLesson| -> Vec<String> {
                let result = finish(lesson.story(part + 1)).expect("a run").result;
                let losses = result.iter().filter(|scene| scene.caption.tone == Tone::Ends);
                losses.map(|scene| scene.caption.place.id().to_owned()).collect()
            };
            assert_eq!(losses(&loaded), [place], "part {part}");
            let otherwise = loaded.extras[part].otherwise.as_ref().expect("a variant");
            let usual = loaded.variant(part, otherwise).expect("it fits");
            assert_eq!(losses(&usual), [""; 0], "part {part}");
        }
    }

    /// The same run with a persistent session shows whether the clean one was the cause.
    #[test]
    fn a_clean_session_is_blamed_only_if_a_persistent_one_would_have_helped() {
        for (name, old, new) in [
            ("retained", "", ""),
            ("who-remembers", "", ""),
            ("who-remembers", "qos = 1", "qos = 0"),
            ("who-remembers", "= true", "= true, qos = 0"),
        ] {
            let mut loaded = load(name);
            let mut reason_after = |old: &str, new: &str| {
                let text = loaded.folder.files.get_mut("scenario.toml").expect("a file");
                *text = text.replace(old, new);
                let scenes = finish(loaded.story(1)).expect("a run").scenes;
                let lost = scenes.into_iter().rfind(|scene| scene.caption.tone == Tone::Lost);
                lost.map(|scene| scene.caption.why)
            };
            let why = reason_after(old, new).expect("a loss");
            let helps = reason_after("clean_session = true", "clean_session = false").is_none();
            assert_eq!(why.contains("clean session"), helps, "{name}, {new}: {why}");
        }
    }

    #[test]
    fn a_packet_that_is_sent_into_a_silent_cut_is_shown_as_lost() {
        let scenes = finish(load("silent-cut").story(1)).expect("a run").scenes;
        let sent = scenes.iter().find(|scene| scene.predicate().contains("sent into a cable"));
        assert_eq!(sent.expect("a scene").caption.tone, Tone::Lost);
    }

    #[test]
    fn one_message_goes_round_the_triangle() {
        let played = finish(load("triangle").story(1)).expect("a run").played;
        let way: Vec<_> =
            played.iter().filter_map(|scene| scene.ends()?[1].strip_suffix("'s broker")).collect();
        assert_eq!(way, ["North", "East", "West", "North", "East"]);
        assert!(played.iter().all(|scene| !scene.predicate().contains(" times)")));
    }

    #[test]
    fn four_packets_cuts_each_number_where_it_says() {
        let scenes = finish(load("four-packets").story(1)).expect("a run").scenes;
        let packets = |scenes: &[Scene]| {
            let texts = scenes.iter().map(|scene| scene.predicate() + " ").collect::<String>();
            texts
                .split([' ', ',', '.', ':'])
                .filter(|word| word.starts_with("PUB") || ["DUP", "cut"].contains(word))
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(
            scenes
                .split(|scene| scene.caption.tone == Tone::Step)
                .skip(1)
                .map(packets)
                .collect::<Vec<_>>(),
            [
                "PUBLISH cut PUBLISH DUP PUBREC PUBREL PUBCOMP",
                "PUBLISH PUBREC cut PUBREL PUBCOMP",
                "PUBLISH PUBREC PUBREL cut PUBREL PUBCOMP",
                "PUBLISH PUBREC PUBREL PUBCOMP cut"
            ]
        );
    }

    #[test]
    fn the_check_plays_the_variant() {
        // An empty `expected` means that the variant is valid.
        for (change, expected) in [
            ("old = 'door', new = 'window'", ""),
            ("without = 'message'", ""),
            ("file = 'scenario.toml', old = '\"door\"', new = '\"gate\"'", ""),
            (
                "file = 'broker.conf', old = 'broker.db', new = 'other.db'",
                "the same messages and the same result",
            ),
            ("file = 'broker.conf', old = 'true', new = 'maybe'", "broker.conf:2"),
            ("file = 'none.conf', old = 'a', new = 'b'", "there is no file none.conf"),
            ("old = 'garden', new = 'door'", "no `[[step]]` here contains `garden`"),
            ("old = 'anna', new = 'änne'", "änne"),
            ("without = 'cut'", "no step `cut`"),
            ("without = 'change'", "has no `change`"),
            ("old = 'door'", "`otherwise` must describe exactly one change"),
        ] {
            let mut folder = Folder::builtin_lesson("first-message").expect("built in");
            let text = folder.files.get_mut(LESSON_FILE).expect("a lesson");
            *text = text
                .replacen("otherwise =", &format!("otherwise = {{ say = 'x', {change} }} #"), 1)
                .replace('\n', "\r\n");
            let report = lesson::check(&folder)
                .map_or_else(|why| why, |found| found.iter().map(ToString::to_string).collect());
            assert!(
                report.contains(expected) && report.is_empty() == expected.is_empty(),
                "{change}: {report}"
            );
        }
    }
}
