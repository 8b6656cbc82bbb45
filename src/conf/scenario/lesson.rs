//! Reads `lesson.md`: a lesson about the scenario in the same folder. `assets/manual/lessons.md` describes it.
//!
//! ````text
//! # Title          an introduction
//! ## Part          a text, a block ```toml with a question and steps, and the explanation
//! ````

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::Deserialize;
use toml::{Spanned, Value};

use super::raw::Entries;
use super::read::ScenarioReader;
use super::{Expectation, PrivateStep, Scenario, Step, StepAction};
use crate::conf::engine::Engine;
use crate::conf::error::ConfError;
use crate::conf::toml_error;
use crate::mqtt::{Filter, PacketKind};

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
    /// The same, for names on the map.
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
    /// The line that reaches the goal, if the learner is to type one into the console. Such a solution has no file.
    pub(crate) fn console_line(&self) -> Option<&str> {
        self.file.is_empty().then_some(&self.new)
    }
}

impl Task {
    /// The same task with a line of the console before its steps, when all clients have connected.
    pub(crate) fn with_line(&self, line: &str) -> Self {
        let first = [
            StepAction::Wait(Duration::from_secs(1)),
            PrivateStep::Console(line.to_owned()).into(),
        ];
        let first = first.map(|action| Step { line: self.line, ..action.into() });
        Self { steps: first.into_iter().chain(self.steps.clone()).collect(), ..self.clone() }
    }
}

/// What a task offers besides its answer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Extras {
    pub hint: Option<String>,
    pub otherwise: Option<Otherwise>,
}

/// The other possibility of a question.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Otherwise {
    /// What is different, for the learner.
    pub say: String,
    /// Where `old` becomes `new`. By default, in the steps of this question.
    pub file: Option<String>,
    pub old: Option<String>,
    pub new: Option<String>,
    /// The steps with this key are left out: `cut`.
    pub without: Option<String>,
    #[serde(skip)]
    pub line: usize,
}

/// The text of a lesson with a replacement in the steps that are in these lines.
pub(crate) fn replace_in_steps(text: &str, lines: &Range<usize>, old: &str, new: &str) -> String {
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

/// A packet on a cable, counted from the first step of the task.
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
fn not_shown(line: &str) -> Option<&'static str> {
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

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawTask {
    question: Option<Spanned<String>>,
    goal: Option<Spanned<String>>,
    /// By its text, the condition that makes an answer right.
    #[serde(default)]
    answers: BTreeMap<Spanned<String>, Entries>,
    /// The same, for names on the map.
    #[serde(default)]
    places: BTreeMap<Spanned<String>, Entries>,
    right: Option<Spanned<Value>>,
    solution: Option<Spanned<Solution>>,
    /// A line of the console, in place of `solution`.
    console: Option<Spanned<String>>,
    packet: Option<Spanned<DecisivePacket>>,
    engine: Option<Spanned<String>>,
    hint: Option<String>,
    otherwise: Option<Spanned<Otherwise>>,
    #[serde(default)]
    step: Vec<Spanned<Entries>>,
    #[serde(default)]
    expect: Vec<Spanned<Entries>>,
}

impl Lesson {
    /// The tasks of all parts.
    pub fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.parts.iter().filter_map(|part| part.task.as_ref())
    }

    /// Reads a lesson about this scenario. `file` is its name in messages.
    ///
    /// # Errors
    /// With all mistakes, their lines, and what to do.
    pub fn parse(file: &str, text: &str, scenario: &Scenario) -> Result<Self, ConfError> {
        Self::parse_with_extras(file, text, scenario).map(|(lesson, _)| lesson)
    }

    /// The same, with the extras of each part.
    pub(crate) fn parse_with_extras(
        file: &str,
        text: &str,
        scenario: &Scenario,
    ) -> Result<(Self, Vec<Extras>), ConfError> {
        let mut extras = Vec::new();
        // Some editors begin a file with this mark.
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let mut check = ScenarioReader::beside(scenario, file, text);
        let mut lesson =
            Self { title: String::new(), introduction: String::new(), parts: Vec::new() };
        let (mut at, mut fence) = (0, None);
        for line in text.split_inclusive('\n') {
            let (start, trimmed) = (at, line.trim());
            at += line.len();
            if let Some(from) = fence {
                if trimmed.starts_with("##") || trimmed.starts_with("```toml") {
                    break;
                }
                if trimmed == FENCE {
                    fence = None;
                    check.offset = from;
                    let (task, own) = check.task(&text[from..start]).unzip();
                    check.offset = 0;
                    if let Some((last, own)) = extras.last_mut().zip(own) {
                        *last = own;
                    }
                    match lesson.parts.last_mut() {
                        Some(part) if part.task.is_none() => part.task = task,
                        part => {
                            let what = match part {
                                Some(_) => "this part already has a `toml` block",
                                None => "this block is before the first `##` heading",
                            };
                            let help =
                                "begin each part with a line `## Title`; a part can have one block";
                            check.add_mistake(from, what, Some(help.into()));
                        }
                    }
                }
            } else if trimmed == "```toml" {
                fence = Some(at);
            } else if trimmed.starts_with(FENCE) || STEP_TABLES.contains(&trimmed) {
                let help = "begin the block with a line ```toml, and end it with ```";
                check.add_mistake(start, "this is not in a block", Some(help.to_owned()));
                break;
            } else if let Some(what) = not_shown(trimmed) {
                let help = "write it as a sentence or a list";
                check.add_mistake(
                    start,
                    format!("{what} is not shown in a lesson"),
                    Some(help.to_owned()),
                );
            } else if trimmed.starts_with("###") {
                let help = "write `## Title`, with two `#`";
                check.add_mistake(start, "a lesson has no smaller headings", Some(help.to_owned()));
            } else if let Some(title) = trimmed.strip_prefix("##") {
                extras.push(Extras::default());
                lesson.parts.push(Part {
                    title: title.trim().to_owned(),
                    text: String::new(),
                    task: None,
                    explanation: String::new(),
                });
            } else if let Some(title) = trimmed.strip_prefix("# ") {
                title.clone_into(&mut lesson.title);
            } else {
                match lesson.parts.last_mut() {
                    None => lesson.introduction.push_str(line),
                    Some(part) if part.task.is_none() => part.text.push_str(line),
                    Some(part) => part.explanation.push_str(line),
                }
            }
        }
        if let Some(from) = fence {
            check.add_mistake(from, "this block has no end", Some("add a line ```".to_owned()));
        }
        if lesson.title.is_empty() {
            let help = "begin the file with a line `# Title`";
            check.add_mistake(0, "the lesson has no title", Some(help.to_owned()));
        }
        if lesson.parts.iter().all(|part| part.task.is_none()) && check.is_correct() {
            let help = "add a block that begins with ```toml and has a `question`";
            check.add_mistake(0, "the lesson has no question and no goal", Some(help.to_owned()));
        }
        check.finish().map(|()| (lesson, extras))
    }
}

impl ScenarioReader<'_> {
    /// Reads the task in a block, which begins at the reader's offset.
    fn task(&mut self, block: &str) -> Option<(Task, Extras)> {
        let at = 0;
        let raw: RawTask = match toml::from_str(block) {
            Ok(raw) => raw,
            Err(error) => {
                let at = error.span().map_or(at, |span| span.start);
                let help = "write `question`, `right`, `hint`, `otherwise` and `packet` first, then the table `[answers]`, with each \
                            answer in quotes and its condition in braces, then `[[step]]` and `[[expect]]`";
                // Without valid TOML, the order is not the fault.
                let is_toml = toml::from_str::<toml::Table>(block).is_ok();
                let help =
                    toml_error::known_key(error.message()).or(is_toml.then(|| help.to_owned()));
                self.add_mistake(at, toml_error::cause(block, &error), help);
                return None;
            }
        };
        let steps = raw.step.into_iter().filter_map(|step| self.step(step)).collect();
        let expectations = raw
            .expect
            .into_iter()
            .filter_map(|expected| self.expectation(expected.span().start, expected.into_inner()));
        let mut expectations: Vec<_> = expectations.collect();
        let mut wrong_answers = Vec::new();
        let engine = raw.engine.map(|engine| self.engine(Some(engine), None));
        let solution = self.solution(raw.solution, raw.console);
        let (text, answer) = match (raw.question, raw.goal, solution) {
            (Some(question), None, None) => {
                let at = question.span().start;
                let Some(right) = raw.right else {
                    let help =
                        "add `right`: a number, one of the `answers`, or one of the `places`";
                    self.add_mistake(at, "this question has no right answer", Some(help.into()));
                    return None;
                };
                let (right_at, right) = (right.span().start, right.into_inner());
                let is_place = !raw.places.is_empty();
                let mut answers: Vec<_> = raw.answers.into_iter().chain(raw.places).collect();
                answers.sort_by_key(|(text, _)| text.span().start);
                let mut texts = Vec::new();
                for (text, condition) in answers {
                    let expected = self.expectation(text.span().start, condition)?;
                    let text = text.into_inner();
                    let is_right = right.as_str() == Some(&text);
                    if is_right { &mut expectations } else { &mut wrong_answers }.push(expected);
                    texts.push(text);
                }
                let answer = self.answer(right_at, right, texts, is_place)?;
                (question, answer)
            }
            (None, Some(goal), Some(_)) if engine.is_some() => {
                let what =
                    "a goal cannot have an `engine`: the learner reaches it in simulated time";
                self.add_mistake(goal.span().start, what, None);
                return None;
            }
            (None, Some(goal), Some(solution)) => {
                let line = self.line_number(solution.span().start);
                (goal, Answer::Change(Solution { line, ..solution.into_inner() }))
            }
            (None, Some(goal), None) => {
                let help = "add `solution = { file = \"…\", old = \"…\", new = \"…\" }`: it is not shown, \
                            but `--check` tests it";
                let what = "this goal has no solution";
                self.add_mistake(goal.span().start, what, Some(help.to_owned()));
                return None;
            }
            _ => {
                let help = "write `question` and `right`, or `goal` and `solution`";
                self.add_mistake(at, "this task needs a question or a goal", Some(help.to_owned()));
                return None;
            }
        };
        if let Answer::Number(number) = answer
            && !expectations.iter().any(|own| own.condition.has_number(number))
            && self.is_correct()
        {
            let help = "an `[[expect]]` must have the same number";
            let what = format!("`right` is {number}, and no `[[expect]]` has this number");
            self.add_mistake(at, &what, Some(help.to_owned()));
        } else if expectations.is_empty() && self.is_correct() {
            let help = "add an `[[expect]]` with the condition that must hold";
            self.add_mistake(
                at,
                "this goal has no condition that says when it is reached",
                Some(help.to_owned()),
            );
        }
        let line = self.line_number(at);
        let packet = raw.packet.map(|packet| {
            let line = self.line_number(packet.span().start);
            DecisivePacket { line, ..packet.into_inner() }
        });
        let text = text.into_inner();
        let task = Task { text, answer, steps, expectations, wrong_answers, packet, engine, line };
        let otherwise = raw.otherwise.map(|otherwise| self.otherwise(otherwise, &task));
        Some((task, Extras { hint: raw.hint, otherwise }))
    }

    fn solution(
        &mut self,
        change: Option<Spanned<Solution>>,
        line: Option<Spanned<String>>,
    ) -> Option<Spanned<Solution>> {
        let Some(line) = line else { return change };
        let (span, new) = (line.span(), line.into_inner());
        if change.is_some() {
            self.add_mistake(span.start, "a goal has `solution` or `console`, but not both", None);
        }
        self.check_private_step(span.start, &PrivateStep::Console(new.clone()));
        Some(Spanned::new(span, Solution { file: String::new(), old: String::new(), new, line: 0 }))
    }

    fn otherwise(&mut self, raw: Spanned<Otherwise>, task: &Task) -> Otherwise {
        let (at, otherwise) = (raw.span().start, raw.into_inner());
        let Otherwise { file, old, new, without, .. } = &otherwise;
        if task.engine.is_some() || matches!(task.answer, Answer::Change(_)) {
            self.add_mistake(at, "only a question without `engine` can have `otherwise`", None);
        } else if !matches!(
            (file, old, new, without),
            (_, Some(_), Some(_), None) | (None, None, None, Some(_))
        ) || old.as_deref() == Some("")
        {
            let help =
                "write `old` and `new`, with or without a `file`, or only `without = \"cut\"`";
            self.add_mistake(
                at,
                "`otherwise` must describe exactly one change",
                Some(help.to_owned()),
            );
        }
        Otherwise { line: self.line_number(at), ..otherwise }
    }

    fn answer(
        &mut self,
        at: usize,
        right: Value,
        answers: Vec<String>,
        is_place: bool,
    ) -> Option<Answer> {
        let (what, help) = match right {
            Value::Integer(number) if answers.is_empty() && number >= 0 => {
                return Some(Answer::Number(number.unsigned_abs()));
            }
            Value::String(text) if answers.is_empty() => {
                let help = format!(
                    "write a number without quotes, or add a table `[answers]` with `\"{text}\" = {{ … }}`: \
                     each answer has the condition that makes it right"
                );
                ("this is not a number, and there are no answers to choose from", help)
            }
            Value::String(text) => match answers.iter().position(|answer| *answer == text) {
                Some(right) if is_place => return Some(Answer::Place(answers, right)),
                Some(right) => return Some(Answer::Choice(answers, right)),
                None => (
                    "this is not one of the answers",
                    format!("write one of: {}", answers.join(", ")),
                ),
            },
            _ if answers.is_empty() => (
                "this cannot be the right answer",
                "write a whole number, or a text in quotes with a table `[answers]`".to_owned(),
            ),
            _ => (
                "this is not one of the answers",
                format!("write one of these, in quotes: {}", answers.join(", ")),
            ),
        };
        self.add_mistake(at, what, Some(help));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;

    fn parse(text: &str) -> Result<Lesson, String> {
        let folder = Folder::builtin("counting").expect("a built-in scenario");
        let scenario = folder.open("host").expect("a correct scenario").scenario;
        Lesson::parse("lesson.md", text, &scenario).map_err(|error| error.to_string())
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
        check("## One", "", "this block is before the first `##` heading");
        check("```\n\nAfter.", "", "lesson.md:10: this block has no end");
        check("```\n\nAfter.", "After.\n\n## Two", "lesson.md:10: this block has no end");
    }
}
