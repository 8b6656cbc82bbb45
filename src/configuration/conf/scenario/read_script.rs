//! Reads the `[[step]]` and `[[expect]]` tables of a scenario or a lesson. A step has exactly one
//! action, and an expectation exactly one condition.

use std::time::Duration;

use strum::IntoEnumIterator;
use toml::{Spanned, Table, Value};

use super::raw::{CableAction, Entries, located};
use super::read::{ScenarioReader, suggestion};
use super::step::StepAction;
use super::{BreachKind, Condition, Counts, DEFAULT_WITHIN, Expectation, STEP_ACTIONS, Step};

impl ScenarioReader<'_> {
    pub(super) fn step(&mut self, raw: Spanned<Entries>) -> Option<Step> {
        let (at, mut raw) = located(raw);
        let say = self.take(&mut raw, "say").map(Spanned::into_inner);
        let at_time = self.take(&mut raw, "at").map(|time| self.seconds("at", &time));
        let engine =
            self.take::<String>(&mut raw, "engine").map(|engine| self.engine(Some(engine), None));
        let within = self.within(&mut raw);
        if let Some((key, value)) =
            raw.iter().find(|(key, _)| !STEP_ACTIONS.contains(&key.as_str()))
        {
            let known = STEP_ACTIONS.join("`, `");
            let what = format!(
                "unknown field `{key}`, expected one of `say`, `at`, `engine`, `{known}`, `within`"
            );
            self.add_mistake(value.span().start, what, None);
            return None;
        }
        if raw.len() > 1 {
            let help = "write a `[[step]]` for each action, in order";
            self.add_mistake(at, "this step has several actions", Some(help.to_owned()));
            return None;
        }
        let Some((key, value)) = raw.pop_first() else {
            let help = format!("write one of {}", STEP_ACTIONS.join(", "));
            self.add_mistake(at, "this step has no action", Some(help));
            return None;
        };
        let action = self.action(key, value, within)?;
        Some(Step { say, at: at_time, engine, action, line: self.line_number(at) })
    }

    /// Takes the key `within`, the timeout of a `wait_until`, out of a step.
    fn within(&mut self, raw: &mut Entries) -> Duration {
        let Some(within) = self.take(raw, "within") else { return DEFAULT_WITHIN };
        let (at, seconds) = located(within);
        if !raw.contains_key("wait_until") {
            self.add_mistake(at, "`within` belongs to a step with `wait_until`", None);
        } else if !(1..=3600).contains(&seconds) {
            self.add_mistake(
                at,
                format!("`within` must be from 1 to 3600 seconds, not {seconds}"),
                None,
            );
        }
        Duration::from_secs(seconds)
    }

    fn action(
        &mut self,
        key: String,
        value: Spanned<Value>,
        within: Duration,
    ) -> Option<StepAction> {
        let (at, value) = located(value);
        if key == "wait_until" {
            let raw = self.parse(at, value)?;
            return Some(StepAction::WaitUntil { condition: self.condition(at, raw)?, within });
        }
        if key == "fault" && !self.check_fault_keys(at, &value) {
            return None;
        }
        let is_cable_action = CableAction::KEYS.contains(&key.as_str());
        let entry = Value::Table(Table::from_iter([(key, value)]));
        let action = if is_cable_action {
            self.parse::<CableAction>(at, entry)?.into()
        } else {
            self.parse(at, entry)?
        };
        self.check_action(at, &action);
        Some(action)
    }

    /// An expected breach. It is the only key of its expectation.
    pub(super) fn breach(&mut self, at: usize, raw: &mut Entries) -> Option<BreachKind> {
        let kind = self.take::<String>(raw, "breach")?;
        if !raw.is_empty() {
            let help = "write an `[[expect]]` for each of them";
            let what = "this has both `breach` and a condition";
            self.add_mistake(at, what, Some(help.to_owned()));
        }
        let at = kind.span().start;
        let name = kind.get_ref();
        let found = BreachKind::parse(name);
        if found.is_none() {
            let help = suggestion(name, BreachKind::iter().map(BreachKind::name));
            self.add_mistake(at, format!("there is no kind of violation `{name}`"), help);
        }
        found
    }

    pub(super) fn expectation(&mut self, at: usize, raw: Entries) -> Option<Expectation> {
        let line = self.line_number(at);
        let at = raw.values().next().map_or(at, |value| value.span().start);
        let raw = raw.into_iter().map(|(key, value)| (key, value.into_inner())).collect();
        Some(Expectation { condition: self.condition(at, raw)?, line })
    }

    fn condition(&mut self, at: usize, raw: Table) -> Option<Condition> {
        if raw.contains_key("breach") {
            let help = "the verdict is known only at the end: write `breach` in an `[[expect]]`";
            self.add_mistake(at, "a step cannot wait for a violation", Some(help.to_owned()));
            return None;
        }
        if raw.len() != 1 {
            let help = "write one of shows, online, offline, connected, disconnected, standby, \
                        agree, quiet, published, counted, received, not_received, or in an \
                        `[[expect]]` breach";
            self.add_mistake(at, "this must have exactly one condition", Some(help.to_owned()));
            return None;
        }
        let condition = self.parse(at, Value::Table(raw))?;
        match &condition {
            Condition::Shows { program, sensor, .. } => {
                self.check_shown_sensor(at, program, sensor);
            }
            Condition::Online(program) | Condition::Offline(program) => {
                self.check_program(at, program);
            }
            Condition::Standby(board) => self.check_board(at, board),
            Condition::Published { program, .. } => {
                self.check_program_can(at, program, "published");
            }
            Condition::Received { program, .. } | Condition::NotReceived { program, .. } => {
                self.check_program_can(at, program, "received");
            }
            Condition::Counted { program, counts } => {
                self.check_program_can(at, program, "counted");
                if *counts == Counts::default() {
                    let help = "write at least one of received, missing, min_missing, doubled, \
                                out_of_order";
                    self.add_mistake(at, "`counted` has no count", Some(help.to_owned()));
                }
            }
            Condition::Connected(_)
            | Condition::Disconnected(_)
            | Condition::Agree
            | Condition::Quiet => {}
        }
        Some(condition)
    }
}
