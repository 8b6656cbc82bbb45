//! Records what a learner has answered in a lesson. The record is saved between starts, decides
//! whether the learner may go on, and can be copied as a list for the teacher.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use twinboard_configuration::conf::scenario::lesson::{Answer, Lesson, Part};

/// A learner's progress in one lesson.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answers {
    /// The page that is open: 0 is the introduction, then come the parts, and then all answers.
    pub page: usize,
    /// The tries by page and question, so a question that its author changes has no answer.
    tries: BTreeMap<(usize, String), Tries>,
}

/// The attempts at one task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tries {
    /// The answers to a question, oldest first. For a goal, this has only the last result in words.
    pub given: Vec<String>,
    /// Whether the last answer is right.
    pub is_right: bool,
    /// Whether the right answer was revealed since the last try.
    pub is_shown: bool,
    /// Whether the right answer was ever revealed.
    pub was_shown: bool,
}

impl Tries {
    /// Notes an answer to a question. If only the right one is left, it is revealed, because another
    /// try would teach nothing.
    pub(crate) fn add_answer(&mut self, given: String, is_right: bool, expected: &Answer) {
        self.given.push(given);
        self.is_right = is_right;
        let (Answer::Choice(offered, _) | Answer::Place(offered, _)) = expected else { return };
        let tried = self.given.iter().collect::<BTreeSet<_>>().len();
        if !is_right && tried + 1 >= offered.len() {
            self.reveal();
        }
    }

    pub(crate) fn reveal(&mut self) {
        self.is_shown = true;
        self.was_shown = true;
    }

    /// Notes a try to reach a goal.
    pub(crate) fn add_try(&mut self, has_reached_goal: bool) {
        let result = match (has_reached_goal, self.is_right) {
            (true, _) => "goal reached",
            (false, true) => "solved earlier, but not in the last try",
            (false, false) => "tried",
        };
        self.given = vec![result.to_owned()];
        self.is_right |= has_reached_goal;
        self.is_shown = false;
    }

    /// Whether the learner may go on to the next page.
    pub(crate) fn is_over(&self) -> bool {
        self.is_right || self.is_shown
    }
}

impl Answers {
    /// The tries for the task of a part; none for a part without a task.
    pub(crate) fn of(&mut self, page: usize, part: &Part) -> Option<&mut Tries> {
        Some(self.tries.entry((page, part.task.as_ref()?.text.clone())).or_default())
    }

    /// The first page without a right answer.
    pub(crate) fn first_unsolved_page(&mut self, lesson: &Lesson) -> Option<usize> {
        (1..)
            .zip(&lesson.parts)
            .find(|(page, part)| self.of(*page, part).is_some_and(|tries| !tries.is_right))
            .map(|(page, _)| page)
    }

    /// A list in Markdown, for the teacher.
    pub(crate) fn list(&mut self, lesson: &Lesson) -> String {
        let lines = (1..).zip(&lesson.parts).filter_map(|(page, part)| {
            let tries = self.of(page, part)?;
            let result = match (tries.is_right, tries.was_shown) {
                (true, false) => "right",
                (true, true) => "right, after the answer was shown",
                (false, _) => "not right yet",
            };
            let colon = if part.title.ends_with(['?', '!', ':']) { "" } else { ":" };
            Some(format!("- {}{colon} {}; {result}\n", part.title, tries.given.join(", then ")))
        });
        lines.collect()
    }
}
