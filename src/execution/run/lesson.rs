//! Reads a lesson, and checks by playing it that what it claims is true (`twinboard lesson
//! --check`).
//!
//! After the steps of a question, its right answer must hold and its wrong answers must not. The
//! goal of an exercise must be reached with the author's solution, and not without it. Either kind
//! of task may name the packet that decides it, which [`find`] looks up in the trace.
//! [`twinboard_configuration::conf::scenario::lesson`] has the format.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::lesson::{
    Answer, DecisivePacket, LESSON_FILE, Lesson, Solution, Task,
};
use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_configuration::conf::{ConfError, Engine, Mistake, MistakeKind};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{BridgeName, System};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::text::brief;

use super::loaded_lesson::LoadedLesson;
use super::player::{ScriptPlayer, ScriptTarget};
use super::spec::{HOST, RunSpec};
use crate::trace::{Entry, Event};
use crate::world::Snapshot;
use crate::world::condition::holds;
use crate::world::sim::World;

/// How long after the steps of a task its conditions may take to become true.
pub const SETTLE: Duration = Duration::from_secs(2);

/// The seed of lessons in simulated time: each learner sees the same.
pub(super) const SEED: u64 = 1;

/// The run of a lesson, from its beginning.
pub fn run(folder: Folder) -> RunSpec {
    RunSpec::new(folder, SEED).with_steps(Vec::new())
}

/// The lesson in a folder.
///
/// # Errors
/// In words, when there is none, or it has mistakes.
pub fn read(folder: &Folder) -> Result<Lesson, String> {
    load(folder).map(|loaded| loaded.lesson)
}

/// Reads the lesson in a folder, with all that is needed to play it.
pub fn load(folder: &Folder) -> Result<LoadedLesson, String> {
    let text = folder.files.get(LESSON_FILE);
    let text = text.ok_or_else(|| {
        format!("there is no file {}: a lesson needs it", folder.shown_name(LESSON_FILE))
    })?;
    let opened = folder.open(HOST).map_err(|error| error.to_string())?;
    let name = folder.shown_name(LESSON_FILE);
    let (lesson, extras) =
        Lesson::parse(&name, text, &opened.scenario).map_err(|error| error.to_string())?;
    for step in lesson.tasks().flat_map(steps_with_names) {
        if let Some((what, help)) = opened.unknown_name(&step) {
            let mistake = Mistake { file: name, line: Some(step.line), help, ..Mistake::new(what) };
            return Err(mistake.to_string());
        }
    }
    for change in extras.iter().filter_map(|extras| extras.change.as_ref()) {
        if let Err(why) = changed(folder, change).and_then(|files| system(&files)) {
            let what = format!("`change` is not valid: {why}");
            let mistake = Mistake { file: name, line: Some(change.line), ..Mistake::new(what) };
            return Err(mistake.to_string());
        }
    }
    Ok(LoadedLesson { folder: folder.clone(), lesson, extras })
}

/// Everything in a task that names a part of the system. Its conditions and its packet are wrapped
/// in steps, which are never played, so that the check of names in steps covers them.
fn steps_with_names(task: &Task) -> impl Iterator<Item = Step> {
    let step = |line, action| Step { say: None, at: None, engine: None, action, line };
    let expected = task.expectations.iter().chain(&task.wrong_answers).map(move |expectation| {
        let condition = expectation.condition.clone();
        step(expectation.line, StepAction::WaitUntil { condition, within: SETTLE })
    });
    let packet = task.packet.iter().map(move |packet| {
        let cable = packet.cable.clone();
        step(packet.line, StepAction::Cable { cable, command: CableCommand::Mend })
    });
    task.steps.iter().cloned().chain(expected).chain(packet)
}

/// The trace entry with the wanted packet, counted from the entry `since` on.
pub fn find<'a>(
    snapshot: &'a Snapshot,
    since: u64,
    wanted: &DecisivePacket,
) -> Option<&'a Arc<Entry>> {
    let is_wanted = |entry: &&Arc<Entry>| {
        let Event::Packet(event) = &entry.event else { return false };
        let Some(packet) = event.packet() else { return false };
        event.connection.cable.as_str() == wanted.cable
            && packet.kind() == wanted.packet
            && wanted
                .topic
                .as_ref()
                .is_none_or(|filter| event.topic().is_some_and(|topic| filter.matches(topic)))
    };
    snapshot.entries.since(since).filter(is_wanted).nth(wanted.nth.max(1) - 1)
}

/// The first packet of the last message since then: it is the answer if a lesson names no packet.
pub fn last_message(snapshot: &Snapshot, since: u64) -> Option<&Arc<Entry>> {
    let journey = |entry: &Arc<Entry>| match &entry.event {
        Event::Packet(event) if event.message().is_some() => snapshot.lab.journeys.key_of(entry),
        _ => None,
    };
    let entries = || snapshot.entries.since(since);
    let last = entries().filter_map(journey).last()?;
    entries().find(|entry| journey(entry) == Some(last))
}

/// The files with a change; none if the old text is not there.
pub fn change(folder: &Folder, solution: &Solution) -> Option<Folder> {
    changed(folder, solution).ok()
}

/// Like [`change`], but the error says why the change does not fit.
pub(super) fn changed(
    folder: &Folder,
    Solution { file, old, new, .. }: &Solution,
) -> Result<Folder, String> {
    let mut changed = folder.clone();
    let text = changed.files.get_mut(file).ok_or_else(|| format!("there is no file {file}"))?;
    if !text.contains(old) {
        // In a text of several lines, authors write `\n` for each kind of line end.
        *text = text.replace("\r\n", "\n");
    }
    if !text.contains(old) {
        return Err(format!("{file} does not contain `{old}`"));
    }
    *text = text.replace(old, new);
    Ok(changed)
}

/// The files and the task of an exercise after a solution is applied, which edits a file or is a
/// line for the console.
pub fn solved(folder: &Folder, task: &Task, solution: &Solution) -> Result<(Folder, Task), String> {
    Ok(match solution.console_line() {
        Some(line) => (folder.clone(), task.with_line(line)),
        None => (changed(folder, solution)?, task.clone()),
    })
}

/// Checks the `edited` files of a learner before an exercise is played with them.
///
/// # Errors
/// The first mistake, or the first line that does not do what it says. The lines of the `original`
/// files and of the author's `solution` are not held against the learner.
pub fn check_edit(original: &Folder, solution: &Solution, edited: &Folder) -> Result<(), String> {
    let misleading = |folder: &Folder| -> Result<Vec<Mistake>, ConfError> {
        let notes = folder.open(HOST)?.confs.into_iter().flat_map(|conf| conf.notes);
        Ok(notes.filter(|note| note.kind == MistakeKind::Misleading).collect())
    };
    let mut by_author = misleading(original).unwrap_or_default();
    if let Some(solved) = change(original, solution) {
        by_author.extend(misleading(&solved).unwrap_or_default());
    }
    let is_new = |note: &Mistake| by_author.iter().all(|known| known.text != note.text);
    let mistake = match misleading(edited) {
        Ok(notes) => notes.into_iter().find(|note| is_new(note) && !is_set_twice(edited, note)),
        Err(error) => error.mistakes.into_iter().next(),
    };
    let Some(Mistake { file, line, message, help, .. }) = mistake else { return Ok(()) };
    let line = line.map_or_default(|line| format!(", line {line}"));
    let fix = help.map_or_default(|help| format!("\nFix: {}", brief(&help)));
    Err(format!("{file}{line}: {}.{fix}", brief(&message)))
}

/// Whether the option in the line of a note has another line in its file. To add a line that
/// replaces an earlier one is as good as to change that one.
fn is_set_twice(folder: &Folder, note: &Mistake) -> bool {
    let option = note.text.split_whitespace().next();
    let file = folder.files.iter().find(|(name, _)| folder.shown_name(name) == note.file);
    let Some((_, text)) = file else { return false };
    text.lines().filter(|line| line.split_whitespace().next() == option).count() > 1
}

pub(super) fn system(folder: &Folder) -> Result<System, String> {
    System::build(&folder.name, folder.open(HOST).map_err(|error| error.to_string())?)
}

/// A world for a lesson, in simulated time.
fn world(folder: &Folder) -> Result<World, String> {
    World::new(Arc::new(system(folder)?), SEED)
}

/// Plays a lesson in simulated time. Returns what is not true in it.
///
/// # Errors
/// When the lesson or its scenario has mistakes.
pub fn check(folder: &Folder) -> Result<Vec<Mistake>, String> {
    let loaded = load(folder)?;
    let mut mistakes = Vec::new();
    for series in loaded.all_series()? {
        let mut world = world(&series.files)?;
        let Ok(mut player) = ScriptPlayer::new(&mut world);
        let tasks = series.parts.filter_map(|part| loaded.task(part));
        for task in tasks.filter(|task| task.engine.is_none()) {
            let mut checker = Checker { folder, task, mistakes: &mut mistakes };
            match &task.answer {
                Answer::Change(solution) => checker.check_solution(solution)?,
                Answer::Place(names, _) => {
                    checker.check_places(names, &player.snapshot);
                    let Ok(()) = checker.play(&mut player);
                }
                Answer::Number(_) | Answer::Choice(..) => {
                    let Ok(()) = checker.play(&mut player);
                }
            }
        }
    }
    // A question's variant for *What if…?* (`otherwise`) must make a difference.
    for (part, extras) in loaded.extras.iter().enumerate() {
        if let Some(task) = loaded.task(part)
            && let Some(otherwise) = &extras.otherwise
            && let Err(why) = loaded.compare(part, otherwise)
        {
            Checker { folder, task, mistakes: &mut mistakes }
                .add(otherwise.line, format!("`otherwise` is not valid: {why}"));
        }
    }
    Ok(mistakes)
}

/// The engines for which a lesson has tasks of their own.
pub fn engines(lesson: &Lesson) -> Vec<Engine> {
    let mut engines: Vec<Engine> = lesson.tasks().filter_map(|task| task.engine.clone()).collect();
    engines.dedup();
    engines
}

/// Plays the tasks for one engine in a world with that engine. Returns what is not true.
///
/// # Errors
/// When the script cannot continue.
pub fn check_engine<T: ScriptTarget>(
    folder: &Folder,
    lesson: &Lesson,
    engine: &Engine,
    target: &mut T,
) -> Result<Vec<Mistake>, T::Error> {
    let mut mistakes = Vec::new();
    let mut player = ScriptPlayer::new(target)?;
    if let Some(why) = player.start_error() {
        return Ok(vec![Mistake::new(why)]);
    }
    for task in lesson.tasks().filter(|task| task.engine.as_ref() == Some(engine)) {
        Checker { folder, task, mistakes: &mut mistakes }.play(&mut player)?;
    }
    Ok(mistakes)
}

/// Checks one task, and collects its mistakes with their lines in the lesson's file.
struct Checker<'a> {
    folder: &'a Folder,
    task: &'a Task,
    mistakes: &'a mut Vec<Mistake>,
}

impl Checker<'_> {
    fn add(&mut self, line: usize, what: String) {
        let file = self.folder.shown_name(LESSON_FILE);
        let text = self.folder.files.get(LESSON_FILE).map_or("", String::as_str);
        // The line below `[[step]]` says which one it is.
        let mut lines = text.lines().skip(line.saturating_sub(1)).map(str::trim);
        let text = lines.find(|line| !line.starts_with("[[")).unwrap_or_default().to_owned();
        self.mistakes.push(Mistake { file, line: Some(line), text, ..Mistake::new(what) });
    }

    /// Plays the steps, and checks what holds then.
    fn play<T: ScriptTarget>(&mut self, player: &mut ScriptPlayer<'_, T>) -> Result<(), T::Error> {
        let since = player.snapshot.entries.last_number() + 1;
        let mut failed = Vec::new();
        player.play(self.task.steps.clone(), |step, _, _, why| {
            if let Some(why) = why {
                failed.push((step.line, format!("this step has failed: {why}")));
            }
        })?;
        if !failed.is_empty() {
            // What follows from it would only hide the reason.
            for (line, what) in failed {
                self.add(line, what);
            }
            return Ok(());
        }
        let unmet = player.wait_for(&self.task.expectations, SETTLE)?;
        for (line, why) in unmet {
            self.add(line, format!("this condition does not hold, because {why}"));
        }
        self.check_answers(&player.snapshot);
        if let Some(packet) = &self.task.packet {
            // In real time, a program may show a message before its packet is in the trace.
            let until = player.target.now() + SETTLE;
            player.wait_until(until, |snapshot| find(snapshot, since, packet).is_some())?;
        }
        self.check_packet(&player.snapshot, since);
        Ok(())
    }

    /// Checks that no other answer than the right one holds.
    fn check_answers(&mut self, snapshot: &Snapshot) {
        if let Answer::Number(right) = self.task.answer {
            for expectation in &self.task.expectations {
                let more = expectation.condition.with_one_more(right);
                if more.is_some_and(|more| holds(&more, snapshot)) {
                    let what = format!(
                        "`right` is {right}, but the real number is higher; this condition only \
                         checks for at least {right}"
                    );
                    self.add(expectation.line, what);
                }
            }
        }
        for answer in &self.task.wrong_answers {
            if holds(&answer.condition, snapshot) {
                self.add(
                    answer.line,
                    "the condition of this answer holds, but `right` names another answer"
                        .to_owned(),
                );
            }
        }
    }

    /// Checks that the packet that the task names has passed since the entry `since`.
    fn check_packet(&mut self, snapshot: &Snapshot, since: u64) {
        if let Some(packet) = &self.task.packet
            && find(snapshot, since, packet).is_none()
        {
            let DecisivePacket { cable, packet, topic, nth, line } = packet;
            let topic = topic.as_ref().map_or(String::new(), |topic| format!(" for {topic}"));
            let what = format!(
                "no such packet passed: {packet}{topic} number {nth} on the cable of {cable}"
            );
            self.add(*line, what);
        }
    }

    /// Checks that the goal is reached with the solution, and not without it.
    fn check_solution(&mut self, solution: &Solution) -> Result<(), String> {
        let (changed, task) = match solved(self.folder, self.task, solution) {
            Ok(solved) => solved,
            Err(why) => {
                self.add(solution.line, why);
                return Ok(());
            }
        };
        let mut unsolved = world(self.folder)?;
        let Ok(mut player) = ScriptPlayer::new(&mut unsolved);
        let mut has_timed_out = false;
        let Ok(()) = player.play(self.task.steps.clone(), |step, _, _, why| {
            has_timed_out |= step.action.is_wait() && why.is_some();
        });
        let Ok(unmet) = player.wait_for(&self.task.expectations, SETTLE);
        if unmet.is_empty() && !has_timed_out {
            self.add(self.task.line, "the goal is reached without a change".to_owned());
        }
        let mut solved = match world(&changed) {
            Ok(world) => world,
            Err(why) => {
                self.add(self.task.line, format!("the solution does not work: {why}"));
                return Ok(());
            }
        };
        let Ok(mut player) = ScriptPlayer::new(&mut solved);
        let Ok(()) =
            Checker { folder: self.folder, task: &task, mistakes: self.mistakes }.play(&mut player);
        Ok(())
    }

    /// Checks that the answers, which a learner clicks on the map, name parts of the system.
    fn check_places(&mut self, names: &[String], snapshot: &Snapshot) {
        let text = self.folder.files.get(LESSON_FILE).map_or("", String::as_str);
        for name in names.iter().filter(|name| !is_on_map(snapshot, name)) {
            let mut lines = (1..).zip(text.lines()).skip(self.task.line);
            let place = lines.find(|(_, line)| line.trim_matches([' ', '"']).starts_with(name));
            let line = place.map_or(self.task.line, |(line, _)| line);
            self.add(line, format!("`{name}` is not a board, a program or a bridge"));
        }
    }
}

/// Whether the map shows something with this name.
fn is_on_map(snapshot: &Snapshot, name: &str) -> bool {
    let bridge_name = BridgeName::new(name);
    let mut bridges = snapshot.system.brokers().flat_map(|(.., broker)| &broker.bridges);
    snapshot.hosts.iter().any(|host| host.name.as_str() == name)
        || snapshot.programs().any(|(_, program)| program.name.as_str() == name)
        || bridges.any(|bridge| bridge.name == bridge_name)
}

#[cfg(test)]
mod built_in_tests;
#[cfg(test)]
mod exercise_tests;

#[cfg(test)]
mod tests {
    use super::*;

    /// A correct lesson with one question: three messages are published, and three are counted.
    const CLAIM: &str = "# Title\n## One\n```toml\nquestion = \"How many?\"\nright = 3\n\
                         packet = { cable = \"bridge_to_broker2\", packet = \"PUBLISH\" }\n\
                         [[step]]\npublish = { program = \"counter\", count = 3 }\n\
                         [[expect]]\ncounted = { program = \"tally2\", received = 3 }\n```\n";

    fn check(lesson: &str) -> Vec<String> {
        let mut folder = Folder::builtin("counting").expect("a built-in scenario");
        folder.files.insert(LESSON_FILE.to_owned(), lesson.to_owned());
        let mistakes = super::check(&folder).expect("a correct lesson");
        mistakes.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_false_claim_is_found_with_its_line() {
        assert_eq!(check(CLAIM), [""; 0]);
        let wrong =
            check(&CLAIM.replace("received = 3", "received = 4").replace("right = 3", "right = 4"));
        assert!(
            wrong[0].starts_with("lesson.md:9: this condition does not hold, because tally2"),
            "{wrong:?}"
        );
        let wrong = check(&CLAIM.replace("\"PUBLISH\"", "\"PUBACK\""));
        assert!(wrong[0].starts_with("lesson.md:6: no such packet passed"), "{wrong:?}");
        let place = "right = \"here\"\n[places]\nhere = { connected = \"bridge_to_broker2\" }";
        let wrong = check(
            &CLAIM
                .replace("right = 3\npacket", "packet")
                .replace("[[step]]", &format!("{place}\n[[step]]")),
        );
        assert!(wrong[0].contains("`here` is not a board, a program or a bridge"), "{wrong:?}");
    }

    #[test]
    fn a_wrong_answer_that_is_called_right_is_found() {
        let lesson = "# Title\n## One\n```toml\nquestion = \"Are three counted?\"\nright = \"Yes\"\n\
                      [answers]\nYes = { counted = { program = \"tally2\", received = 3 } }\n\
                      No = { counted = { program = \"tally2\", min_missing = 1 } }\n\
                      [[step]]\npublish = { program = \"counter\", count = 3 }\n```\n";
        assert_eq!(check(lesson), [""; 0]);
        let wrong = check(&lesson.replace("right = \"Yes\"", "right = \"No\""));
        assert!(
            wrong[0].starts_with("lesson.md:8: this condition does not hold, because tally2"),
            "{wrong:?}"
        );
        assert!(
            wrong[1].starts_with("lesson.md:7: the condition of this answer holds, but `right`"),
            "{wrong:?}"
        );
    }

    #[test]
    fn the_example_in_the_documentation_is_a_correct_lesson() {
        let page = include_str!("../../../assets/manual/writing-lessons.md");
        let part = |begin: &str, end: &str| {
            let from = page.find(begin).expect("an example") + begin.len();
            page[from..].split(end).next().expect("a text").to_owned()
        };
        let files = [
            ("scenario.toml", part("# scenario.toml\n", "```")),
            ("board1.conf", part("# board1.conf\n", "```")),
            (LESSON_FILE, part("````markdown\n", "````")),
        ];
        let files = files.map(|(name, text)| (name.to_owned(), text)).into();
        let mistakes = super::check(&Folder::of("example", files)).expect("a correct lesson");
        assert_eq!(mistakes.iter().map(ToString::to_string).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn a_mistake_in_a_translation_names_its_file() {
        let mut folder = Folder::builtin("counting").expect("a built-in scenario");
        folder.files.insert(LESSON_FILE.to_owned(), CLAIM.to_owned());
        let french =
            CLAIM.replace("received = 3", "received = 4").replace("right = 3", "right = 4");
        folder.files.insert("lesson.fr.md".to_owned(), french);
        assert_eq!(super::check(&folder.clone().in_language("")).expect("a lesson"), []);
        let wrong = super::check(&folder.in_language("fr")).expect("a lesson");
        assert!(
            wrong[0].to_string().starts_with("lesson.fr.md:9: this condition does not hold"),
            "{wrong:?}"
        );
    }

    /// A second question like that of [`CLAIM`], with this line in its block.
    fn second_question(line: &str) -> String {
        let part = CLAIM.replace("# Title\n", "");
        part.replace("right = 3\n", &format!("right = 3\n{line}\n"))
    }

    #[test]
    fn a_change_starts_a_new_system_in_which_later_questions_continue() {
        let change = "change = { file = 'board1.conf', old = 'topic count', new = 'topic +' }";
        let continued = second_question("");
        // Without a new system, the tally has counted six numbers.
        let is_too_low = |mistake: &String| mistake.contains("the real number is higher");
        assert!(check(&format!("{CLAIM}{continued}")).iter().any(is_too_low));
        let lesson = format!("{CLAIM}{}", second_question(change));
        assert_eq!(check(&lesson), [""; 0]);
        assert!(check(&format!("{lesson}{continued}")).iter().any(is_too_low));
        let wrong = check(&lesson.replace("topic +", "topic other"));
        assert!(wrong[0].starts_with("lesson.md:20: this condition does not hold"), "{wrong:?}");
    }

    #[test]
    fn a_change_that_does_not_fit_is_reported_with_its_line() {
        for (change, expected) in [
            ("file = 'none.conf', old = 'a', new = 'b'", "there is no file none.conf"),
            ("file = 'board1.conf', old = 'nowhere', new = ''", "does not contain `nowhere`"),
            ("file = 'board1.conf', old = 'true', new = 'maybe'", "board1.conf:"),
        ] {
            let mut folder = Folder::builtin("counting").expect("a built-in scenario");
            let part = second_question(&format!("change = {{ {change} }}"));
            folder.files.insert(LESSON_FILE.to_owned(), format!("# Title\n{part}"));
            let why = read(&folder).expect_err("a mistake");
            assert!(why.starts_with("lesson.md:6: ") && why.contains(expected), "{why}");
        }
    }

    #[test]
    fn a_number_that_is_too_low_is_found() {
        let wrong = check(&CLAIM.replace("count = 3", "count = 4"));
        assert!(
            wrong[0].starts_with("lesson.md:9: `right` is 3, but the real number is higher"),
            "{wrong:?}"
        );
    }

    #[test]
    fn a_goal_needs_its_solution() {
        let goal = "# Title\n## One\n```toml\ngoal = \"Let no number pass.\"\n\
                    solution = { file = \"board1.conf\", old = \"topic count\", new = \"topic none\" }\n\
                    [[step]]\npublish = { program = \"counter\", count = 3 }\n\
                    [[expect]]\ncounted = { program = \"tally2\", received = 0, missing = 0 }\n```\n";
        let always = check(goal);
        assert!(always[0].contains("the goal is reached without a change"), "{always:?}");
        let never = check(&goal.replace("old = \"topic count\"", "old = \"nowhere\""));
        assert!(never[0].contains("board1.conf does not contain `nowhere`"), "{never:?}");
    }
}
