//! Reads the `toml` block of a lesson as a [`Task`], and checks that its answer can be verified.

use std::collections::BTreeMap;

use serde::Deserialize;
use toml::{Spanned, Value};

use super::lesson::{Answer, DecisivePacket, Extras, Otherwise, Solution, Task};
use super::raw::{Entries, located};
use super::read::ScenarioReader;
use super::{Expectation, StepAction};
use crate::conf::toml_error;

/// A `toml` block of a lesson, as serde reads it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawTask {
    question: Option<Spanned<String>>,
    goal: Option<Spanned<String>>,
    /// The text of each answer, with the condition under which it is right.
    #[serde(default)]
    answers: BTreeMap<Spanned<String>, Entries>,
    /// Like `answers`, for names on the map of the system.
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
    change: Option<Spanned<Solution>>,
    #[serde(default)]
    step: Vec<Spanned<Entries>>,
    #[serde(default)]
    expect: Vec<Spanned<Entries>>,
}

impl ScenarioReader<'_> {
    fn report_unreadable_block(&mut self, block: &str, error: &toml::de::Error) {
        let at = error.span().map_or(0, |span| span.start);
        let mut help = toml_error::suggest_key(error.message());
        // The order of the keys can be the cause only if the syntax is valid.
        if help.is_none() && toml::from_str::<toml::Table>(block).is_ok() {
            let order = "write `question`, `right`, `hint`, `otherwise` and `packet` first, then \
                         the table `[answers]`, with each answer in quotes and its condition in \
                         braces, then `[[step]]` and `[[expect]]`";
            help = Some(order.to_owned());
        }
        self.add_mistake(at, toml_error::cause(block, error), help);
    }

    /// Reads the task in a block, which begins at the reader's offset.
    pub(super) fn task(&mut self, block: &str) -> Option<(Task, Extras)> {
        // Mistakes of the task as a whole point to the start of the block.
        let at = 0;
        let raw: RawTask = match toml::from_str(block) {
            Ok(raw) => raw,
            Err(error) => {
                self.report_unreadable_block(block, &error);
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
                let (right_at, right) = located(right);
                let is_place = !raw.places.is_empty();
                let mut answers: Vec<_> = raw.answers.into_iter().chain(raw.places).collect();
                answers.sort_by_key(|(text, _)| text.span().start);
                let mut texts = Vec::new();
                for (text, condition) in answers {
                    let expected = self.expectation(text.span().start, condition)?;
                    let text = text.into_inner();
                    if right.as_str() == Some(&text) {
                        expectations.push(expected);
                    } else {
                        wrong_answers.push(expected);
                    }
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
                let help = "add `solution = { file = \"…\", old = \"…\", new = \"…\" }`: it is \
                            not shown, but `--check` tests it";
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
        self.check_answer_is_expected(at, &answer, &expectations);
        let line = self.line_number(at);
        let packet = raw.packet.map(|packet| {
            let line = self.line_number(packet.span().start);
            DecisivePacket { line, ..packet.into_inner() }
        });
        let text = text.into_inner();
        let task = Task { text, answer, steps, expectations, wrong_answers, packet, engine, line };
        let otherwise = raw.otherwise.map(|otherwise| self.otherwise(otherwise, &task));
        let change = raw.change.map(|change| self.change(change, &task));
        Some((task, Extras { hint: raw.hint, otherwise, change }))
    }

    /// Checks that an expectation confirms the right answer, or says when the goal is reached.
    fn check_answer_is_expected(
        &mut self,
        at: usize,
        answer: &Answer,
        expectations: &[Expectation],
    ) {
        if let Answer::Number(number) = *answer
            && !expectations.iter().any(|expected| expected.condition.has_number(number))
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
    }

    /// The solution of a goal, from either `solution` (a change of a file) or `console` (a line).
    fn solution(
        &mut self,
        change: Option<Spanned<Solution>>,
        line: Option<Spanned<String>>,
    ) -> Option<Spanned<Solution>> {
        let Some(line) = line else { return change };
        let span = line.span();
        let new = line.into_inner();
        if change.is_some() {
            self.add_mistake(span.start, "a goal has `solution` or `console`, but not both", None);
        }
        self.check_action(span.start, &StepAction::Console(new.as_str().into()));
        Some(Spanned::new(span, Solution { file: String::new(), old: String::new(), new, line: 0 }))
    }

    fn change(&mut self, raw: Spanned<Solution>, task: &Task) -> Solution {
        let (at, change) = located(raw);
        if task.engine.is_some() || matches!(task.answer, Answer::Change(_)) {
            self.add_mistake(at, "only a question without `engine` can have `change`", None);
        } else if change.old.is_empty() {
            let help = "write the text of the file that `new` replaces";
            self.add_mistake(at, "`old` is empty", Some(help.to_owned()));
        }
        Solution { line: self.line_number(at), ..change }
    }

    fn otherwise(&mut self, raw: Spanned<Otherwise>, task: &Task) -> Otherwise {
        let (at, otherwise) = located(raw);
        let Otherwise { file, old, new, without, .. } = &otherwise;
        let is_replacement =
            old.as_ref().is_some_and(|old| !old.is_empty()) && new.is_some() && without.is_none();
        let is_omission = without.is_some() && file.is_none() && old.is_none() && new.is_none();
        if task.engine.is_some() || matches!(task.answer, Answer::Change(_)) {
            self.add_mistake(at, "only a question without `engine` can have `otherwise`", None);
        } else if !is_replacement && !is_omission {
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

    /// Reads `right`, which must be one of the `answers`, or a number if there are none.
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
                    "write a number without quotes, or add a table `[answers]` with `\"{text}\" \
                     = {{ … }}`: each answer has the condition that makes it right"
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
