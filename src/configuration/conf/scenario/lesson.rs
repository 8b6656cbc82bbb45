//! Reads `lesson.md`: an exercise about the MQTT system of the `scenario.toml` in the same folder.
//! `assets/manual/writing-lessons.md` describes the format.
//!
//! Each part of a lesson can have one [`Task`]. That is either a *question*, where the learner
//! predicts what some steps will do, or a *goal*, which the learner reaches by changing a file or
//! typing a command. Answers have conditions, so that running the steps shows which one is right.
//!
//! ````text
//! # Title          an introduction
//! ## Part          a text, a block ```toml with a question and steps, and the explanation
//! ````

use std::ops::Range;
use std::time::Duration;

use serde::Deserialize;
use twinboard_messaging::mqtt::{Filter, PacketKind};

use super::read::ScenarioReader;
use super::{Expectation, Scenario, Step, StepAction};
use crate::conf::engine::Engine;
use crate::conf::error::ConfError;

/// The name of the file.
pub const LESSON_FILE: &str = "lesson.md";

/// The language of a translation: `de` for `lesson.de.md`.
pub fn language_of(file: &str) -> Option<&str> {
    file.strip_prefix("lesson.")?.strip_suffix(".md")
}

const FENCE: &str = "```";
/// Lines that only a block can have.
const STEP_TABLES: [&str; 2] = ["[[step]]", "[[expect]]"];

#[derive(Debug, Clone, PartialEq)]
pub struct Lesson {
    pub title: String,
    pub introduction: String,
    pub parts: Vec<Part>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Part {
    pub title: String,
    /// The text before the task.
    pub text: String,
    pub task: Option<Task>,
    /// The text after the task.
    pub explanation: String,
}

/// What a learner does in a part.
#[derive(Debug, Clone, PartialEq)]
pub struct Task {
    /// The question or the goal.
    pub text: String,
    pub answer: Answer,
    pub steps: Vec<Step>,
    /// What holds after the steps.
    pub expectations: Vec<Expectation>,
    /// For each wrong answer, what would hold after the steps if it were right.
    pub wrong_answers: Vec<Expectation>,
    /// The packet that made the difference.
    pub packet: Option<DecisivePacket>,
    /// The steps are only for brokers of this engine.
    pub engine: Option<Engine>,
    /// Where it begins in the file.
    pub line: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    Number(u64),
    /// The possible answers, and the index of the right one.
    Choice(Vec<String>, usize),
    /// Like `Choice`, but the answers are names that the learner picks on the map of the system.
    Place(Vec<String>, usize),
    /// A change that reaches the goal.
    Change(Solution),
}

/// Replaces a text in a file.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Solution {
    pub file: String,
    pub old: String,
    pub new: String,
    #[serde(skip)]
    pub line: usize,
}

impl Solution {
    /// The line that reaches the goal, if the learner is to type one into the console. Such a
    /// solution has no file.
    pub fn console_line(&self) -> Option<&str> {
        if self.file.is_empty() { Some(&self.new) } else { None }
    }
}

impl Task {
    /// A copy of this task that first waits for the clients to connect, and then runs `line` in the
    /// console.
    #[must_use]
    pub fn with_line(&self, line: &str) -> Self {
        let first = [StepAction::Wait(Duration::from_secs(1)), StepAction::Console(line.into())];
        let first = first.map(|action| Step { line: self.line, ..action.into() });
        Self { steps: first.into_iter().chain(self.steps.clone()).collect(), ..self.clone() }
    }
}

/// What a task offers besides its answer.
#[derive(Debug, Clone, Default)]
pub struct Extras {
    pub hint: Option<String>,
    pub otherwise: Option<Otherwise>,
    /// With this, the question starts a new system: that of the lesson's files after the change.
    pub change: Option<Solution>,
}

/// The "What if…?" of a question: one change with which its steps are run again.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Otherwise {
    /// What is different, for the learner.
    pub say: String,
    /// Where `old` becomes `new`. By default, in the steps of this question.
    pub file: Option<String>,
    pub old: Option<String>,
    pub new: Option<String>,
    /// The steps with this key are left out: `cut`. The value `change` leaves out the question's
    /// change instead.
    pub without: Option<String>,
    #[serde(skip)]
    pub line: usize,
}

/// Replaces `old` with `new` in the text of a lesson, but only in the `[[step]]` tables within
/// `lines`.
pub fn replace_in_steps(text: &str, lines: &Range<usize>, old: &str, new: &str) -> String {
    let mut is_step = false;
    let changed = (1..).zip(text.split_inclusive('\n')).map(|(number, line)| {
        let start = line.trim_start();
        if start.starts_with(['[', '`']) {
            is_step = start.starts_with("[[step]]");
        }
        if is_step && lines.contains(&number) { line.replace(old, new) } else { line.to_owned() }
    });
    changed.collect()
}

/// The packet that explains an answer: the `nth` match on a cable, counted from the first step of
/// the task.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DecisivePacket {
    pub cable: String,
    /// Its type: `PUBLISH`.
    pub packet: PacketKind,
    pub topic: Option<Filter>,
    #[serde(default = "first")]
    pub nth: usize,
    #[serde(skip)]
    pub line: usize,
}

fn first() -> usize {
    1
}

/// What a line of Markdown has that the window does not show.
fn unsupported_markdown(line: &str) -> Option<&'static str> {
    let outside = line.split('`').step_by(2).collect::<String>();
    if line.starts_with('|') {
        Some("a table")
    } else if outside.contains("![") {
        Some("a picture")
    } else if outside.contains("](") {
        Some("a link")
    } else {
        None
    }
}

impl Lesson {
    /// The tasks of all parts.
    pub fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.parts.iter().filter_map(|part| part.task.as_ref())
    }

    /// Reads a lesson about this scenario, and the [`Extras`] of each part. `file` is its name in messages.
    ///
    /// # Errors
    /// With all mistakes, their lines, and what to do.
    pub fn parse(
        file: &str,
        text: &str,
        scenario: &Scenario,
    ) -> Result<(Self, Vec<Extras>), ConfError> {
        // Some editors begin a file with this mark.
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let mut reader = LessonReader {
            text,
            scenario: ScenarioReader::with_names_of(scenario, file, text),
            lesson: Self { title: String::new(), introduction: String::new(), parts: Vec::new() },
            extras: Vec::new(),
        };
        reader.read_lines();
        reader.finish()
    }
}

/// Splits the Markdown of a lesson into its parts. Positions are byte offsets in `text`.
struct LessonReader<'a> {
    text: &'a str,
    /// Reads the `toml` blocks with the names of the scenario, and collects all mistakes.
    scenario: ScenarioReader<'a>,
    lesson: Lesson,
    /// One entry for each part of the lesson.
    extras: Vec<Extras>,
}

impl LessonReader<'_> {
    fn add_mistake(&mut self, at: usize, what: &str, help: &str) {
        self.scenario.add_mistake(at, what, Some(help.to_owned()));
    }

    /// Stops at a missing fence, because text and TOML cannot be told apart after it.
    fn read_lines(&mut self) {
        let mut line_end = 0;
        let mut block_start = None;
        for line in self.text.split_inclusive('\n') {
            let line_start = line_end;
            line_end += line.len();
            let trimmed = line.trim();
            if let Some(start) = block_start {
                if trimmed.starts_with("##") || trimmed.starts_with("```toml") {
                    break;
                }
                if trimmed == FENCE {
                    block_start = None;
                    self.read_block(start, line_start);
                }
            } else if trimmed == "```toml" {
                block_start = Some(line_end);
            } else if trimmed.starts_with(FENCE) || STEP_TABLES.contains(&trimmed) {
                let help = "begin the block with a line ```toml, and end it with ```";
                self.add_mistake(line_start, "this is not in a block", help);
                break;
            } else {
                self.read_markdown_line(line_start, line);
            }
        }
        if let Some(start) = block_start {
            self.add_mistake(start, "this block has no end", "add a line ```");
        }
    }

    /// Reads a `toml` block as the task of the current part.
    fn read_block(&mut self, start: usize, end: usize) {
        self.scenario.offset = start;
        let (task, extras) = self.scenario.task(&self.text[start..end]).unzip();
        self.scenario.offset = 0;
        if let Some(extras) = extras
            && let Some(last) = self.extras.last_mut()
        {
            *last = extras;
        }
        let help = "begin each part with a line `## Title`; a part can have one block";
        match self.lesson.parts.last_mut() {
            Some(part) if part.task.is_none() => part.task = task,
            Some(_) => self.add_mistake(start, "this part already has a `toml` block", help),
            None => self.add_mistake(start, "this block is before the first `##` heading", help),
        }
    }

    fn read_markdown_line(&mut self, at: usize, line: &str) {
        let trimmed = line.trim();
        if let Some(what) = unsupported_markdown(trimmed) {
            let help = "write it as a sentence or a list";
            self.add_mistake(at, &format!("{what} is not shown in a lesson"), help);
        } else if trimmed.starts_with("###") {
            let help = "write `## Title`, with two `#`";
            self.add_mistake(at, "a lesson has no smaller headings", help);
        } else if let Some(title) = trimmed.strip_prefix("##") {
            self.extras.push(Extras::default());
            self.lesson.parts.push(Part {
                title: title.trim().to_owned(),
                text: String::new(),
                task: None,
                explanation: String::new(),
            });
        } else if let Some(title) = trimmed.strip_prefix("# ") {
            title.clone_into(&mut self.lesson.title);
        } else {
            match self.lesson.parts.last_mut() {
                None => self.lesson.introduction.push_str(line),
                Some(part) if part.task.is_none() => part.text.push_str(line),
                Some(part) => part.explanation.push_str(line),
            }
        }
    }

    fn finish(mut self) -> Result<(Lesson, Vec<Extras>), ConfError> {
        if self.lesson.title.is_empty() {
            self.add_mistake(0, "the lesson has no title", "begin the file with a line `# Title`");
        }
        if self.lesson.parts.iter().all(|part| part.task.is_none()) && self.scenario.is_correct() {
            let help = "add a block that begins with ```toml and has a `question`";
            self.add_mistake(0, "the lesson has no question and no goal", help);
        }
        self.scenario.finish()?;
        Ok((self.lesson, self.extras))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;

    fn parse(text: &str) -> Result<Lesson, String> {
        let folder = Folder::builtin("counting").expect("a built-in scenario");
        let scenario = folder.open("host").expect("a correct scenario").scenario;
        Lesson::parse("lesson.md", text, &scenario)
            .map(|(lesson, _)| lesson)
            .map_err(|error| error.to_string())
    }

    const PART: &str = "# Title\n\nWelcome.\n\n## One\n\nBefore.\n\n```toml\nquestion = \"How many?\"\n\
                        right = 3\n[[step]]\npublish = { program = \"counter\", count = 3 }\n\
                        [[expect]]\ncounted = { program = \"tally1\", received = 3 }\n```\n\nAfter.\n";

    #[test]
    fn a_lesson_has_parts_with_texts_around_a_task() {
        let lesson = parse(PART).expect("a correct lesson");
        assert_eq!((lesson.title.as_str(), lesson.introduction.trim()), ("Title", "Welcome."));
        let [part] = &lesson.parts[..] else { panic!("{:?}", lesson.parts) };
        assert_eq!((part.text.trim(), part.explanation.trim()), ("Before.", "After."));
        let task = part.task.as_ref().expect("a task");
        assert_eq!((&task.answer, task.steps.len(), task.line), (&Answer::Number(3), 1, 10));
    }

    #[test]
    fn each_answer_has_a_condition() {
        let answers = "right = \"b\"\n[answers]\n\
                       b = { counted = { program = \"tally1\", received = 3 } }\n\
                       a = { counted = { program = \"tally1\", received = 0 } }";
        let check = |text: &str, expected: Answer| {
            let lesson = parse(&PART.replace("right = 3", text)).expect("a correct lesson");
            let task = lesson.tasks().next().expect("a task");
            assert_eq!(task.answer, expected);
            assert_eq!((task.expectations.len(), task.wrong_answers.len()), (2, 1));
            assert_eq!(task.wrong_answers[0].line, 14);
        };
        let names = vec!["b".to_owned(), "a".to_owned()];
        check(answers, Answer::Choice(names.clone(), 0));
        check(&answers.replace("answers", "places"), Answer::Place(names, 0));
    }

    #[test]
    fn mistakes_have_their_line_and_say_what_to_do() {
        let check = |from: &str, to: &str, expected: &str| {
            let error = parse(&PART.replace(from, to)).expect_err("a mistake");
            assert!(error.contains(expected), "{error}");
        };
        check("# Title\n", "\n", "lesson.md:1: the lesson has no title");
        check("tally1", "tally9", "lesson.md:15: there is no program `tally9`");
        check("count = 3 }", "count = 0 }", "lesson.md:13: `count` must be from 1 to 10000, not 0");
        check("right = 3", "rigth = 3", "lesson.md:11: unknown field `rigth`");
        check("right = 3\n", "\n", "lesson.md:10: this question has no right answer");
        check(
            "right = 3",
            "right = \"3\"",
            "lesson.md:11: this is not a number, and there are no answers",
        );
        check(
            "right = 3",
            "right = 4",
            "lesson.md:10: `right` is 4, and no `[[expect]]` has this number",
        );
        check("[[step]]", "[step]", "then `[[step]]` and `[[expect]]`");
        check("## One", "### One", "lesson.md:5: a lesson has no smaller headings");
        let answers =
            "right = \"b\"\n[answers]\na = { counted = { program = \"tally1\", received = 3 } }";
        check("right = 3", answers, "lesson.md:11: this is not one of the answers");
        check("question", "goal", "lesson.md:10: this goal has no solution");
        check(
            "right = 3",
            "right = 3\nengine = 'rumqttd'\nchange = { file = 'a', old = 'b', new = 'c' }",
            "lesson.md:13: only a question without `engine` can have `change`",
        );
        check(
            "right = 3",
            "right = 3\nchange = { file = 'a', old = '', new = 'c' }",
            "lesson.md:12: `old` is empty",
        );
        check("## One", "", "this block is before the first `##` heading");
        check("```\n\nAfter.", "", "lesson.md:10: this block has no end");
        check("```\n\nAfter.", "After.\n\n## Two", "lesson.md:10: this block has no end");
    }
}
