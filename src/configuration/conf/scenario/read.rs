//! Reads `scenario.toml`, and checks what serde cannot: that names are unique and known, and that
//! sensors belong to their programs.
//!
//! [`ScenarioReader`] goes on after a mistake, so that the user sees all of them at once. A method
//! that fails records its mistake, and returns `None` or a default. `at` is always the byte offset
//! to which a mistake would point.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use toml::{Spanned, Value};
use twinboard_messaging::broker::Address;
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::keys::parse_seconds;
use twinboard_messaging::program::sensors::describe_shown;
use twinboard_messaging::program::{KINDS, SensorName, Setup};

use super::raw::{Entries, RawBoard, RawInlineStep, RawScenario, located};
use super::source::SourceFile;
use super::{Balancer, Board, Scenario, Step};
use crate::conf::engine::Engine;
use crate::conf::error::{ConfError, Mistake};
use crate::conf::mosquitto::parse_address;
use crate::conf::nearest::nearest;
use crate::conf::toml_error;

/// The most boards of a scenario: a simulation of this many still ends.
const MAX_BOARDS: usize = 5_000;
/// Only this many mistakes get a similar name as help, because each search compares all names.
pub(crate) const MAX_SUGGESTIONS: usize = 100;
/// The most names in a help.
const MAX_LISTED: usize = 30;

const MISSING_TITLE_HELP: &str =
    "write a line `title = \"…\"` above the first `[[board]]`: it is the title of the window";

pub(crate) fn scenario(file: &str, text: &str) -> Result<Scenario, ConfError> {
    let mut reader = ScenarioReader::new(file, text);
    let raw: RawScenario = toml::from_str(text).map_err(|error| {
        let at = error.span().map_or(0, |span| span.start);
        let lacks_title =
            at == 0 && text.parse::<toml::Table>().is_ok_and(|keys| !keys.contains_key("title"));
        let help = if lacks_title { Some(MISSING_TITLE_HELP.to_owned()) } else { None };
        reader.add_mistake(at, toml_error::cause(text, &error), help);
        ConfError { mistakes: std::mem::take(&mut reader.mistakes) }
    })?;
    if let Some(board) = raw.board.iter().flatten().nth(MAX_BOARDS) {
        let what = format!("a scenario can have at most {MAX_BOARDS} boards");
        reader.add_mistake(board.name.span().start, what, None);
        return Err(ConfError { mistakes: reader.mistakes });
    }
    let boards = reader.boards(raw.board);
    let steps = raw.step.into_iter().filter_map(|step| reader.step(step)).collect();
    let mut expectations = Vec::new();
    let mut breaches = Vec::new();
    for expected in raw.expect {
        let (at, mut entries) = located(expected);
        if entries.contains_key("breach") {
            breaches.extend(reader.breach(at, &mut entries));
        } else {
            expectations.extend(reader.expectation(at, entries));
        }
    }
    reader.finish()?;
    let scenario = Scenario {
        title: raw.title,
        description: raw.description,
        fuse: raw.fuse,
        windows: raw.windows,
        explore_limits: raw.explore,
        boards,
        steps,
        expectations,
        breaches,
    };
    Ok(scenario)
}

/// Reads one step in a line of its own.
pub(super) fn step(scenario: &Scenario, text: &str) -> Result<Step, ConfError> {
    let mut reader = ScenarioReader::with_names_of(scenario, "this step", text);
    let raw = toml::from_str(text).or_else(|_| {
        // Several keys in one line are an inline table.
        toml::from_str(&format!("step = {{ {text} }}")).map(|line: RawInlineStep| line.step)
    });
    let step = match raw {
        Ok(raw) => reader.step(Spanned::new(0..0, raw)),
        Err(error) => {
            reader.add_mistake(0, error.message(), None);
            None
        }
    };
    if reader.is_correct()
        && let Some(step) = step
    {
        return Ok(step);
    }
    // The user sees the only line, so the messages do not repeat it.
    let without_line = |mistake| Mistake { line: None, text: String::new(), ..mistake };
    Err(ConfError { mistakes: reader.mistakes.into_iter().map(without_line).collect() })
}

/// The names and the mistakes that have been found so far.
pub(super) struct ScenarioReader<'a> {
    source: SourceFile<'a>,
    /// Added to every position. In a lesson, it is the start of the TOML block that is being read.
    pub(super) offset: usize,
    mistakes: Vec<Mistake>,
    /// The setup of each program by its name; none if the program's keys have a mistake.
    pub(super) programs: BTreeMap<String, Option<Setup>>,
    /// Whether each board has a broker.
    boards: BTreeMap<String, bool>,
    /// How many balancers have each name.
    pub(super) balancers: BTreeMap<String, usize>,
    /// For each topic the first program with sensors that publishes it.
    pub(super) sensor_topics: BTreeMap<Topic, String>,
}

impl<'a> ScenarioReader<'a> {
    fn new(file: &'a str, text: &'a str) -> Self {
        Self {
            source: SourceFile::new(file, text),
            offset: 0,
            mistakes: Vec::new(),
            programs: BTreeMap::new(),
            boards: BTreeMap::new(),
            balancers: BTreeMap::new(),
            sensor_topics: BTreeMap::new(),
        }
    }

    /// A reader for a text that uses the names of a scenario.
    pub(super) fn with_names_of(scenario: &Scenario, file: &'a str, text: &'a str) -> Self {
        let mut reader = Self::new(file, text);
        for board in &scenario.boards {
            reader.add_board(board);
            let programs = board.programs.iter();
            reader.programs.extend(
                programs.map(|program| (program.name.clone(), Some(program.setup.clone()))),
            );
        }
        reader
    }

    fn add_board(&mut self, board: &Board) {
        self.boards.insert(board.name.clone(), board.has_broker());
        if let Some(balancer) = &board.balancer {
            *self.balancers.entry(balancer.name.clone()).or_default() += 1;
        }
    }

    /// The help for a name that is not among these, unless there are too many mistakes already.
    pub(super) fn suggestion<'b>(
        &self,
        name: &str,
        known: impl Iterator<Item = &'b String> + Clone,
    ) -> Option<String> {
        if self.mistakes.len() >= MAX_SUGGESTIONS {
            return None;
        }
        suggestion(name, known.map(String::as_str))
    }

    pub(super) fn is_correct(&self) -> bool {
        self.mistakes.is_empty()
    }

    /// All mistakes, in the order of their lines.
    pub(super) fn finish(mut self) -> Result<(), ConfError> {
        self.mistakes.sort_by_key(|mistake| mistake.line);
        if self.is_correct() { Ok(()) } else { Err(ConfError { mistakes: self.mistakes }) }
    }
}

impl ScenarioReader<'_> {
    pub(super) fn line_number(&self, at: usize) -> usize {
        self.source.line_number(self.offset + at)
    }

    /// Records a mistake. `what` may be an error of the `toml` crate, which is then put into plain
    /// words.
    pub(super) fn add_mistake(&mut self, at: usize, what: impl Into<String>, help: Option<String>) {
        let what = toml_error::plain(&what.into());
        let line = self.line_number(at);
        // In a nested table, `toml` reports only where the outer one begins.
        let key =
            toml_error::unknown_key(&what).and_then(|(key, _)| self.source.line_of_key(key, line));
        let line = key.unwrap_or(line);
        let help = help.or_else(|| toml_error::suggest_key(&what));
        self.mistakes.push(self.source.mistake(line, what, help));
    }

    /// Reads all boards. An empty list is allowed, for a system that the user has just begun.
    fn boards(&mut self, raw: Option<Vec<RawBoard>>) -> Vec<Board> {
        let Some(mut raw) = raw else {
            let what = "a scenario needs a board";
            self.add_mistake(0, what, Some("add a `[[board]]` with `name` and `conf`".to_owned()));
            return Vec::new();
        };
        let board_of_each_program: Vec<_> = raw
            .iter()
            .flat_map(|board| board.program.iter().map(|_| board.name.get_ref().clone()))
            .collect();
        let programs = raw.iter_mut().flat_map(|board| &mut board.program);
        describe_shown(
            &board_of_each_program,
            &mut programs.map(Spanned::get_mut).collect::<Vec<_>>(),
        );
        let balancers: Vec<_> = raw.iter().filter_map(|board| board.balancer.clone()).collect();
        let boards = raw.into_iter().map(|board| self.board(board)).collect();
        for balancer in balancers {
            self.check_balancer(balancer.span().start, balancer.get_ref());
        }
        boards
    }

    fn board(&mut self, raw: RawBoard) -> Board {
        let (at, name) = located(raw.name);
        self.check_name(at, &name);
        if self.boards.contains_key(&name) {
            self.add_mistake(at, format!("there is already a board `{name}`"), None);
        }
        let board = Board {
            title: raw.title.unwrap_or_else(|| name.clone()),
            name,
            engine: self.engine(raw.engine, raw.address),
            conf: raw.conf.map(|conf| self.conf(conf)),
            programs: self.programs(raw.program),
            balancer: raw.balancer.map(Spanned::into_inner),
            cafile: raw.cafile.map(Into::into),
            spare: raw.spare,
            machine: raw.machine.and_then(|machine| self.address(&machine)),
            line: self.line_number(at),
        };
        if board.conf.is_none() && !board.needs_no_conf() {
            let help = "add `conf = \"FILE.conf\"`, or `engine = \"remote\"` and its `address`; \
                        a board without a broker has programs with an `address` each";
            self.add_mistake(at, "this board has no config file", Some(help.to_owned()));
        }
        self.add_board(&board);
        board
    }

    pub(super) fn address(&mut self, raw: &Spanned<String>) -> Option<Address> {
        match parse_address(raw.get_ref()) {
            Ok(address) => Some(address),
            Err(why) => {
                self.add_mistake(raw.span().start, why, None);
                None
            }
        }
    }

    /// Checks a balancer when all boards and programs are known.
    fn check_balancer(&mut self, at: usize, balancer: &Balancer) {
        self.check_name(at, &balancer.name);
        if self.balancers.get(&balancer.name) > Some(&1)
            || self.programs.contains_key(&balancer.name)
            || self.boards.contains_key(&balancer.name)
        {
            let what = format!("there is already a board or program `{}`", balancer.name);
            self.add_mistake(at, what, None);
        }
        if balancer.check_every == 0 {
            self.add_mistake(at, "`check_every` must be 1 second or more", None);
        }
        if balancer.targets.is_empty() {
            let help = "name the boards of the brokers: `targets = [\"board1\", \"board2\"]`";
            self.add_mistake(at, "a balancer needs a target", Some(help.to_owned()));
        }
        for target in &balancer.targets {
            self.check_board(at, target);
            if self.boards.get(target) == Some(&false) {
                self.add_mistake(at, format!("the board `{target}` has no broker"), None);
            }
        }
    }

    fn conf(&mut self, raw: Spanned<String>) -> String {
        let (at, conf) = located(raw);
        if conf.is_empty() || conf.contains(['/', '\\']) {
            let help =
                "put the file in the folder of scenario.toml and write its name without a path";
            self.add_mistake(at, format!("`{conf}` is not a file name"), Some(help.to_owned()));
        }
        conf
    }

    /// Reads the engine of a board. Only the engine `remote` has an `address`.
    pub(super) fn engine(
        &mut self,
        engine: Option<Spanned<String>>,
        address: Option<Spanned<String>>,
    ) -> Engine {
        let (at, word) = match engine {
            Some(engine) => located(engine),
            None => (0, "native".to_owned()),
        };
        let Some(address) = address else {
            if word == "remote" {
                let help = "add the address where the broker listens: `address = \"HOST:PORT\"`";
                self.add_mistake(at, "an external broker needs an address", Some(help.to_owned()));
                return Engine::Native;
            }
            return word.parse().unwrap_or_else(|_| {
                let help = suggestion(
                    &word,
                    ["native", "rumqttd", "mosquitto", "nats", "remote"].into_iter(),
                );
                self.add_mistake(at, format!("there is no engine `{word}`"), help);
                Engine::Native
            });
        };
        let address_at = address.span().start;
        if word != "remote" {
            let help = "other brokers listen at the addresses in their config files".to_owned();
            let what = "`address` belongs to a board with `engine = \"remote\"`";
            self.add_mistake(address_at, what, Some(help));
            return Engine::Native;
        }
        self.address(&address).map_or(Engine::Native, Engine::Remote)
    }

    /// Checks that a name can also be the name of a folder.
    pub(super) fn check_name(&mut self, at: usize, name: &str) {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
        if name.is_empty() || !name.chars().all(is_allowed) {
            let help = "use letters, digits, `_` and `-`; other characters can be in the `title`";
            self.add_mistake(at, format!("`{name}` is not a valid name"), Some(help.to_owned()));
        }
    }

    /// A time in seconds; zero after a mistake.
    pub(super) fn seconds(&mut self, key: &str, seconds: &Spanned<f64>) -> Duration {
        let parsed = parse_seconds(key, *seconds.get_ref());
        let parsed = parsed.map_err(|what| self.add_mistake(seconds.span().start, what, None));
        parsed.unwrap_or_default()
    }

    /// Parses a value; `None` after a mistake.
    pub(super) fn parse<T: DeserializeOwned>(&mut self, at: usize, value: Value) -> Option<T> {
        let parsed = value.try_into();
        parsed
            .map_err(|error: toml::de::Error| self.add_mistake(at, error.message().trim(), None))
            .ok()
    }

    /// Removes a key and parses its value.
    pub(super) fn take<T: DeserializeOwned>(
        &mut self,
        raw: &mut Entries,
        key: &str,
    ) -> Option<Spanned<T>> {
        let value = raw.remove(key)?;
        let span = value.span();
        Some(Spanned::new(span.clone(), self.parse(span.start, value.into_inner())?))
    }

    pub(super) fn program_can(&self, program: &str, word: &str) -> bool {
        self.programs.get(program).and_then(Option::as_ref).is_some_and(|setup| setup.can(word))
    }

    /// Checks that a program exists, and that its kind supports `word`: the key of an action or a
    /// condition, such as `publish` or `counted`.
    pub(super) fn check_program_can(&mut self, at: usize, program: &str, word: &str) {
        if self.check_program(at, program).is_none_or(|setup| setup.can(word)) {
            return;
        }
        let kind = KINDS.iter().find(|kind| kind.words.contains(&word));
        let what = format!("`{program}` is not {}", kind.map_or("that", |kind| kind.title));
        let able_programs = self
            .programs
            .iter()
            .filter(|(_, setup)| setup.as_ref().is_some_and(|setup| setup.can(word)));
        let help = if self.mistakes.len() < MAX_SUGGESTIONS {
            list_known_names(able_programs.map(|(name, _)| name.as_str()))
        } else {
            None
        };
        self.add_mistake(at, what, help);
    }

    /// Checks that a sensor can be set to this value.
    pub(super) fn check_value(
        &mut self,
        at: usize,
        program: &str,
        sensor: &SensorName,
        value: &serde_json::Value,
    ) {
        let setup = self.programs.get(program).and_then(Option::as_ref);
        if let Some(values) = setup.and_then(|setup| setup.start(0, None).refuses(sensor, value)) {
            let what = format!("{} of `{program}` cannot be {value}", sensor.title());
            self.add_mistake(at, what, Some(format!("`to` can be {values}")));
        }
    }

    /// Checks that the program can change this sensor, and does not merely show it.
    pub(super) fn check_button(&mut self, at: usize, program: &str, sensor: &SensorName) {
        let Some(setup) = self.check_program(at, program) else { return };
        if !setup.facts.buttons().any(|button| button == sensor) {
            let help = sensors_text("its own sensors", &setup.facts.buttons().collect::<Vec<_>>());
            let what = format!("`{program}` cannot change {}", sensor.title());
            self.add_mistake(at, what, Some(help));
        }
    }

    pub(super) fn check_shown_sensor(&mut self, at: usize, program: &str, sensor: &SensorName) {
        let Some(setup) = self.check_program(at, program) else { return };
        let shown: Vec<_> = setup.facts.sensors.iter().map(|(name, _)| name).collect();
        if !shown.contains(&sensor) {
            let help = sensors_text("the sensors that it shows", &shown);
            let what = format!("`{program}` does not show {}", sensor.title());
            self.add_mistake(at, what, Some(help));
        }
    }

    /// Checks that a program exists, and returns its setup. There is none if its keys have a
    /// mistake, or if it is a client of the console.
    pub(super) fn check_program(&mut self, at: usize, name: &str) -> Option<Setup> {
        if let Some(setup) = self.programs.get(name) {
            return setup.clone();
        }
        if twinboard_messaging::program::console::is_client(name) {
            return None;
        }
        let help = self.suggestion(name, self.programs.keys());
        self.add_mistake(at, format!("there is no program `{name}`"), help);
        None
    }

    pub(super) fn check_board(&mut self, at: usize, name: &str) {
        if !self.boards.contains_key(name) {
            let help = self.suggestion(name, self.boards.keys());
            self.add_mistake(at, format!("there is no board `{name}`"), help);
        }
    }
}

/// A help such as "its own sensors: 1, 2, 3".
fn sensors_text(which: &str, sensors: &[&SensorName]) -> String {
    match sensors {
        [] => format!("{which}: none"),
        all => {
            let all: Vec<_> = all.iter().map(ToString::to_string).collect();
            format!("{which}: {}", all.join(", "))
        }
    }
}

/// The help for a name that is not known.
pub(crate) fn suggestion<'a>(
    name: &str,
    known: impl Iterator<Item = &'a str> + Clone,
) -> Option<String> {
    let near = nearest(name, known.clone());
    near.map(|near| format!("did you mean `{near}`?")).or_else(|| list_known_names(known))
}

/// The help that lists the first known names.
fn list_known_names<'a>(mut known: impl Iterator<Item = &'a str>) -> Option<String> {
    let first: Vec<_> = known.by_ref().take(MAX_LISTED).map(|name| format!("`{name}`")).collect();
    let more = if known.next().is_some() { " and more" } else { "" };
    if first.is_empty() {
        return None;
    }
    Some(format!("the known names are {}{more}", first.join(", ")))
}
