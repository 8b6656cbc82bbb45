//! The values of one sensor: which it can take, which comes next, and how a window shows them.
//!
//! A click or a timer moves a sensor to its [`next_value`], and a script or a message asks for a
//! value through [`Sensor::value_for`].

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::{Sensor, Values};
use crate::program::sensor::{Origin, SensorState, plain_text};
use crate::random::next_simple;
use crate::text::{shortened, visible};

/// The most characters of a value that a tile has.
const MAX_SHOWN: usize = 100;

/// What a tile shows of a sensor that has failed.
const NO_VALUE: &str = "no value";

impl Sensor {
    /// What a window shows before anything is known of it.
    pub(in crate::program) fn unknown(&self, place: usize) -> SensorState {
        let unknown = SensorState::unknown(self.name.clone(), place);
        SensorState { of: self.of.clone(), needs_bridge: self.needs_bridge, ..unknown }
    }

    /// Its key in the lines of a script. `all` are the sensors of its program, of which those on
    /// different topics can have the same key.
    pub fn key_in_lines(&self, all: &[Self]) -> String {
        let is_unique = all.iter().filter(|other| other.key == self.key).count() == 1;
        if is_unique { self.key.clone() } else { self.name.to_string() }
    }

    /// Whether a contact at a pin can stand for it: it belongs to this program, does not change by
    /// itself, and has two values, of which one is OK.
    pub fn fits_pin(&self) -> bool {
        if !self.is_own() || self.every.is_some() {
            return false;
        }
        match &self.values {
            Values::Switch => true,
            Values::List(values) => {
                matches!(&values[..], [one, other] if self.is_ok(one) != self.is_ok(other))
            }
            Values::Range { .. } => false,
        }
    }

    /// Lets a window show a value.
    pub fn show(&self, shown: &mut SensorState, value: &Value, origin: Origin, at: Duration) {
        shown.state = Some(self.is_ok(value));
        if value == super::payload::FAILED && !self.is_own() {
            shown.state = Some(false);
            shown.text = Some(NO_VALUE.into());
        } else if self.values == Values::Switch {
            shown.text = None;
        } else {
            shown.text = Some(Arc::from(self.text_of(value)));
        }
        shown.origin = Some((origin, at));
        shown.message = None;
    }

    /// "21.5 °C". A long value is shortened.
    pub(super) fn text_of(&self, value: &Value) -> String {
        let space = if self.unit.is_empty() { "" } else { " " };
        let text = visible(shortened(&plain_text(value), MAX_SHOWN));
        format!("{text}{space}{}", self.unit)
    }

    /// The value that is shown as these [words](SensorState::words).
    pub(super) fn value_shown_as(&self, words: &str) -> Option<Value> {
        match &self.values {
            Values::Switch => matches!(words, "OK" | "KO").then(|| Value::Bool(words == "OK")),
            Values::Range { .. } => words.split(' ').next()?.parse().ok(),
            Values::List(all) => all.iter().find(|value| self.text_of(value) == words).cloned(),
        }
    }

    /// Whether it can show these [words](SensorState::words). Those of an earlier state may be
    /// impossible after an edit of its values or its unit.
    pub fn can_show(&self, words: &str) -> bool {
        match self.value_shown_as(words) {
            Some(_) if self.values == Values::Switch => true,
            Some(value) => self.has(&value) && self.text_of(&value) == words,
            None => self.values.is_any(),
        }
    }

    /// The values that it can have, in words, if `wanted` is none of them.
    pub(in crate::program) fn refuses(&self, wanted: &Value) -> Option<String> {
        if self.value_for(wanted).is_some() {
            return None;
        }
        Some(match &self.values {
            Values::Switch => "\"OK\" or \"KO\"".to_owned(),
            Values::Range { least, most, .. } => format!("a number from {least} to {most}"),
            Values::List(values) => {
                values.iter().map(Value::to_string).collect::<Vec<_>>().join(" or ")
            }
        })
    }

    /// The value for a command; none if the sensor cannot have it. Letter case, quotes around a number and a decimal comma
    /// do not matter. "OK" and true stand for a value that is OK, "KO" and false for one that is not.
    pub(in crate::program) fn value_for(&self, wanted: &Value) -> Option<Value> {
        let word = |value: &Value| plain_text(value).trim().to_lowercase();
        let text = word(wanted);
        let number = text.replace(',', ".").parse::<serde_json::Number>().ok();
        let amount = number.as_ref().and_then(serde_json::Number::as_f64);
        // First look for a value that `wanted` names directly.
        let named = match &self.values {
            Values::Range { least, most, .. }
                if amount.is_some_and(|amount| (*least..=*most).contains(&amount)) =>
            {
                number.map(Value::Number)
            }
            Values::List(values) if !wanted.is_boolean() => {
                let is_like = |value: &&Value| {
                    word(value) == text || amount.is_some() && value.as_f64() == amount
                };
                values
                    .iter()
                    .find(|value| *value == wanted)
                    .or(values.iter().find(is_like))
                    .cloned()
            }
            _ => None,
        };
        // Otherwise it may ask for any value that is OK, or for any that is not.
        let ok = match text.as_str() {
            "ok" | "true" if named.is_none() => true,
            "ko" | "false" if named.is_none() => false,
            _ => return named,
        };
        let candidates = match &self.values {
            Values::Switch => vec![ok.into()],
            Values::List(values) => values.clone(),
            Values::Range { least, most, step } => {
                let usual =
                    [(least + most) / 2.0, *most, *least].map(|value| rounded(value, *step));
                usual.into_iter().chain(self.ok.iter().cloned()).collect()
            }
        };
        candidates.into_iter().find(|value| self.is_ok(value) == ok)
    }
}

/// The value after `value`. An unknown switch becomes OK, so that a click by mistake raises no alarm.
pub(in crate::program) fn next_value(
    sensor: &Sensor,
    value: Option<&Value>,
    random: &mut u64,
) -> Value {
    let Some(value) = value else { return sensor.start.clone() };
    match &sensor.values {
        Values::Switch => Value::Bool(!value.as_bool().unwrap_or_default()),
        Values::List(values) => {
            let at = values.iter().position(|known| known == value);
            values.get(at.map_or(0, |at| (at + 1) % values.len())).unwrap_or(value).clone()
        }
        Values::Range { least, most, step } => {
            // A random step, which turns around at the ends of the range.
            let prefers_up = next_simple(random) >> 63 == 1;
            let current = value.as_f64().unwrap_or(*least);
            let higher = current + step;
            let lower = current - step;
            let goes_up = if higher > *most { false } else { lower < *least || prefers_up };
            rounded(if goes_up { higher } else { lower }, *step)
        }
    }
}

/// A number with as many decimals as the step.
pub(super) fn rounded(value: f64, step: f64) -> Value {
    let decimals = step.to_string().split_once('.').map_or(0, |(_, decimals)| decimals.len());
    serde_json::from_str(&format!("{value:.decimals$}")).unwrap_or(Value::Null)
}
