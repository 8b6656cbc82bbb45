//! Reads the `[[board.program]]` tables of `scenario.toml`. This file reads the keys that all
//! programs have, and finds conflicts between programs. Each kind of program reads its own keys:
//! see [`twinboard_messaging::program::kind`].

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use toml::Spanned;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::program::{self, KINDS, Link, Setup};

use super::Program;
use super::raw::{Entries, located};
use super::read::{ScenarioReader, suggestion};
use crate::conf::nearest::nearest;

/// How many numbers a step can publish at once.
pub(super) const PUBLISH_COUNT: RangeInclusive<u64> = 1..=10_000;

/// The times that a program can wait for an answer, in seconds.
const ANSWER_WITHIN_S: RangeInclusive<f64> = 0.1..=3600.0;
/// The keys of every kind of program.
const COMMON_KEYS: [&str; 8] =
    ["name", "kind", "address", "second_address", "username", "password", "answer_within", "spare"];

impl ScenarioReader<'_> {
    pub(super) fn programs(&mut self, raw: Vec<Spanned<Entries>>) -> Vec<Program> {
        let mut client_ids = BTreeMap::new();
        raw.into_iter().filter_map(|entries| self.program(entries, &mut client_ids)).collect()
    }

    /// Reads one program. `client_ids` has the names of the earlier programs of its board, by their
    /// client ids.
    fn program(
        &mut self,
        raw: Spanned<Entries>,
        client_ids: &mut BTreeMap<ClientId, String>,
    ) -> Option<Program> {
        let (heading, mut raw) = located(raw);
        self.correct_keys(&mut raw, &COMMON_KEYS);
        for key in ["name", "kind"] {
            if !raw.contains_key(key) {
                self.add_mistake(heading, format!("this program has no `{key}`"), None);
            }
        }
        let name: Spanned<String> = self.take(&mut raw, "name")?;
        let (at, name) = located(name);
        self.check_name(at, &name);
        if self.programs.contains_key(&name) {
            self.add_mistake(at, format!("there is already a program `{name}`"), None);
        }
        // The name counts as known even if a key has a mistake, so that its steps cause no further
        // ones.
        self.programs.insert(name.clone(), None);
        let kind_name: Spanned<String> = self.take(&mut raw, "kind")?;
        let Some(kind) = program::kind(kind_name.get_ref()) else {
            let help = suggestion(kind_name.get_ref(), KINDS.iter().map(|kind| kind.name));
            let what = format!("there is no kind of program `{}`", kind_name.get_ref());
            self.add_mistake(kind_name.span().start, what, help);
            return None;
        };
        self.correct_keys(&mut raw, kind.keys);
        let address = self.take(&mut raw, "address").and_then(|text| self.address(&text));
        let second_address =
            self.take(&mut raw, "second_address").and_then(|text| self.address(&text));
        let username = self.take(&mut raw, "username").map(Spanned::into_inner);
        let password = self.take(&mut raw, "password").map(Spanned::into_inner);
        let answer_within = self.answer_within(&mut raw);
        let spare = self.take(&mut raw, "spare").is_some_and(Spanned::into_inner);
        let link = Link { username, password, http: false, answer_within };
        let (setup, mistakes) = Setup::read(kind, &name, raw);
        for mistake in mistakes {
            // A key that is missing has no place of its own.
            self.add_mistake(
                if mistake.at == 0 { heading } else { mistake.at },
                mistake.what,
                mistake.help,
            );
        }
        let setup = setup?;
        let client_id = &setup.facts.session.client_id;
        if let Some(other) = client_ids.get(client_id) {
            let help = "the broker would disconnect one of them again and again; put the second \
                        program on another board, or give it another name";
            let what = format!("this program would have the same client id as `{other}`");
            self.add_mistake(kind_name.span().start, what, Some(help.to_owned()));
        }
        client_ids.entry(client_id.clone()).or_insert_with(|| name.clone());
        self.check_connect(at, &setup, &link);
        self.check_sensors(at, &name, &setup);
        self.programs.insert(name.clone(), Some(setup.clone()));
        Some(Program { name, setup, address, second_address, spare, link })
    }

    /// Reports the keys that are one of `known` with a typing mistake, and reads them as that key.
    fn correct_keys(&mut self, raw: &mut Entries, known: &[&'static str]) {
        let is_a_key = |key: &str| {
            COMMON_KEYS.contains(&key) || KINDS.iter().any(|kind| kind.keys.contains(&key))
        };
        for typed in raw.keys().filter(|key| !is_a_key(key)).cloned().collect::<Vec<_>>() {
            let missing = known.iter().copied().filter(|key| !raw.contains_key(*key));
            let Some(meant) = nearest(&typed.to_lowercase(), missing) else { continue };
            let Some(value) = raw.remove(&typed) else { continue };
            let what = format!("a program has no key `{typed}`");
            self.add_mistake(value.span().start, what, Some(format!("did you mean `{meant}`?")));
            raw.insert(meant.to_owned(), value);
        }
    }

    /// Checks that the fields of the program's CONNECT fit their two length bytes.
    /// [MQTT 3.1.1, section 3.1.3]
    fn check_connect(&mut self, at: usize, setup: &Setup, link: &Link) {
        let session = &setup.facts.session;
        for (field, bytes) in [
            ("client id", session.client_id.as_str().len()),
            ("user name", link.username.as_ref().map_or(0, String::len)),
            ("password", link.password.as_ref().map_or(0, String::len)),
            ("will payload", session.will.as_ref().map_or(0, |will| will.payload.len())),
        ] {
            if u16::try_from(bytes).is_err() {
                let what = format!("the {field} has {bytes} bytes, and MQTT allows at most 65,535");
                self.add_mistake(at, what, None);
            }
        }
    }

    /// How long a program waits for an answer.
    fn answer_within(&mut self, raw: &mut Entries) -> Option<Duration> {
        let limit: Spanned<f64> = self.take(raw, "answer_within")?;
        if !ANSWER_WITHIN_S.contains(limit.get_ref()) {
            let (least, most) = ANSWER_WITHIN_S.into_inner();
            let what = format!("`answer_within` must be from {least} to {most} seconds");
            self.add_mistake(limit.span().start, what, None);
            return None;
        }
        Some(Duration::from_secs_f64(*limit.get_ref()))
    }

    /// Checks that no two `sensors` programs publish the same topic. They would never agree,
    /// because each would correct what the other one publishes.
    fn check_sensors(&mut self, at: usize, name: &str, setup: &Setup) {
        if setup.kind.name != "sensors" {
            return;
        }
        let topics = setup.facts.publishes.iter().map(|(topic, _)| topic);
        let mistake = topics.clone().find_map(|topic| {
            Some(format!("`{}` publishes `{topic}`, too", self.sensor_topics.get(topic)?))
        });
        for topic in topics {
            self.sensor_topics.entry(topic.clone()).or_insert_with(|| name.to_owned());
        }
        if let Some(what) = mistake {
            let help =
                "choose another topic, or say with `of` that it is a sensor of the other board";
            self.add_mistake(at, what, Some(help.to_owned()));
        }
    }
}
