//! Connects the sensors of `twinboard --program` to standard input and output, so that scripts can
//! attach real hardware to it.
//!
//! An input line such as `{"sensor_2": false}` becomes a `Command::Set` for each sensor in it. The
//! program reports all changes in its trace, also those that arrive over MQTT. A thread collects
//! the changes that belong together, and then prints the states as one line of the same form.
//! For the status of a service, that line also marks each state that is not current.
//!
//! If lines come faster than the program sets its sensors, the oldest of too many are merged. Otherwise,
//! the program would fall ever further behind, and confirm old states.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use crossbeam_channel::{Receiver, Sender, after, never, select, tick, unbounded};
use parking_lot::Mutex;
use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_execution::trace::{Entry, EntryHandler, Event};
use twinboard_execution::world::request::Request;
use twinboard_messaging::program::sensors::heartbeat::UnreadSensors;
use twinboard_messaging::program::sensors::lines::{self, SensorLines};
use twinboard_messaging::program::sensors::{MAX_CLICKS, Sensor};
use twinboard_messaging::program::{self, SensorName, Setup};
use twinboard_messaging::text::{has_more_digits, joined};

use super::readings::Readings;
use super::state_printer::StatePrinter;
use super::status_log::{Trust, TrustBySensor};
use crate::cli::process::output::errln;
use crate::cli::script::step_input::read_lines;

/// The changes that one message causes are reported within this time, and are one line.
const SAME_MESSAGE: Duration = Duration::from_millis(10);
/// How long a program may take to set a sensor.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// How long a script may take to print the first value of each sensor.
const FIRST_VALUES_LIMIT: Duration = Duration::from_secs(10);
/// The service of a real machine sets this variable if a script reads the pins.
const HAS_PIN_SCRIPT: &str = "TWINBOARD_HAS_PIN_SCRIPT";
/// It sets this one if the output becomes the line "Status" of `systemctl status`.
const PRINTS_STATUS: &str = "TWINBOARD_PRINTS_STATUS";
/// The status is repeated this often. If it stays away, `run-program.sh` knows that the program hangs.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// A change within this time after a status waits for the next one. That script shows a status only
/// if no further one waits.
const STATUS_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct SensorPipe {
    program: NodeName,
    lines: SensorLines,
    entries: Receiver<Arc<Entry>>,
    /// The time of the changes that are not printed yet.
    changed_at: Option<Duration>,
    /// The sensors of the last input line that the program has not set yet. The next line is read
    /// only when none is left.
    pending: Vec<SensorName>,
    sensors: Arc<[Sensor]>,
    readings: Readings,
    /// What the program knows of the readings. A sensor leaves it only after its value is set.
    pub(super) unread: Arc<Mutex<UnreadSensors>>,
    /// The status log keeps this current.
    pub(super) trust: Arc<Mutex<TrustBySensor>>,
    prints_status: bool,
    line_number: u64,
    /// How many input lines were merged into later ones.
    merged: u64,
    printer: StatePrinter,
    printed_at: Option<Instant>,
}

impl SensorPipe {
    /// Returns the pipe, and a handler that must get all entries of the program's trace.
    pub(super) fn new(
        program: NodeName,
        setup: &Setup,
        has_window: bool,
    ) -> anyhow::Result<(Self, EntryHandler)> {
        let (sender, entries) = unbounded();
        let handler = move |entry: &Arc<Entry>| {
            let is_wanted = matches!(
                entry.event,
                Event::Node { .. } | Event::Program { event: program::Event::Sensor { .. }, .. }
            );
            if is_wanted && sender.send(Arc::clone(entry)).is_err() {
                tracing::debug!("the states are no longer printed");
            }
        };
        let lines = SensorLines::new(&setup.sensors);
        let readings = Readings::new(setup, has_window, std::env::var_os(HAS_PIN_SCRIPT).is_some());
        let pipe = Self {
            program,
            lines,
            entries,
            changed_at: None,
            pending: Vec::new(),
            sensors: Arc::clone(&setup.sensors),
            unread: Arc::new(Mutex::new(readings.unread())),
            readings,
            trust: Arc::default(),
            prints_status: std::env::var_os(PRINTS_STATUS).is_some(),
            line_number: 0,
            merged: 0,
            printer: StatePrinter::start()?,
            printed_at: None,
        };
        Ok((pipe, Box::new(handler)))
    }

    /// Starts the thread, which ends when the handler from [`Self::new`] is dropped.
    pub(super) fn start(self, world: Sender<Request>, reads_input: bool) -> anyhow::Result<()> {
        let input = if reads_input { read_lines()? } else { never() };
        let thread = thread::Builder::new().name("sensors".to_owned());
        thread.spawn(move || self.run(input, &world)).context("a thread cannot be started")?;
        Ok(())
    }

    fn run(mut self, mut input: Receiver<String>, world: &Sender<Request>) {
        let first_values_due = after(FIRST_VALUES_LIMIT);
        let status_due = if self.prints_status { tick(STATUS_INTERVAL) } else { never() };
        loop {
            let (next_line, next_status) = if self.pending.is_empty() {
                // The program has set all sensors of the earlier lines.
                *self.unread.lock() = self.readings.unread();
                (input.clone(), status_due.clone())
            } else {
                (never(), never())
            };
            let timeout = match self.changed_at {
                Some(_) => after(SAME_MESSAGE),
                None if self.pending.is_empty() => never(),
                None => after(ANSWER_LIMIT),
            };
            select! {
                recv(self.entries) -> entry => match entry {
                    Ok(entry) => self.record(&entry),
                    Err(_) => return self.print_if_changed(),
                },
                recv(next_line) -> line => if let Ok(line) = line {
                    let lines = self.with_backlog(line, &input);
                    self.set_sensors(&lines, world);
                } else {
                    self.end_input();
                    input = never();
                },
                recv(first_values_due) -> _ => self.warn_of_missing(),
                recv(next_status) -> _ => self.print(),
                recv(timeout) -> _ => {
                    if self.changed_at.is_none() {
                        self.pending.clear();
                        self.readings.forget();
                        self.refuse("the program is not running");
                    }
                    self.print_if_changed();
                }
            }
        }
    }

    fn end_input(&mut self) {
        self.readings.forget();
        if self.lines.has_own_sensors() {
            errln!("The input has ended, so it no longer sets the sensors of {}.", self.program);
        }
    }

    /// A script that prints only changes hides a pin that has failed before its start.
    fn warn_of_missing(&self) {
        let missing = self.sensors.iter().filter(|sensor| self.readings.is_missing(&sensor.name));
        let keys: Vec<_> = missing.map(|sensor| sensor.key_in_lines(&self.sensors)).collect();
        if !keys.is_empty() {
            errln!(
                "warning: the input has no value for {} yet, so {} may show an old state. A script \
                 must print each sensor at its start, flush its lines, and keep running.",
                joined(&keys, "and"),
                self.program
            );
        }
    }

    fn record(&mut self, entry: &Entry) {
        match &entry.event {
            Event::Program { event: program::Event::Sensor { sensor, state, value }, .. } => {
                let is_from_input = self.pending.contains(sensor);
                // A change at another time begins a new output line. The changes of one input line
                // stay together, although they are made one after the other.
                if !is_from_input && self.changed_at.is_some_and(|at| at != entry.at) {
                    self.print_if_changed();
                }
                self.lines.update(sensor, *state, value.as_deref());
                self.changed_at = Some(entry.at);
                self.pending.retain(|name| name != sensor);
                if is_from_input && self.pending.is_empty() {
                    self.print_if_changed();
                }
            }
            Event::Node { action: Action::Stop | Action::Kill | Action::Restart, .. } => {
                self.print_if_changed();
                self.lines.forget();
            }
            _ => {}
        }
    }

    fn print_if_changed(&mut self) {
        let is_too_soon =
            self.prints_status && self.printed_at.is_some_and(|at| at.elapsed() < STATUS_PAUSE);
        if self.changed_at.take().is_some() && !is_too_soon {
            self.print();
        }
    }

    fn status(&self) -> String {
        let unread = self.unread.lock().names.clone();
        let trust = self.trust.lock();
        self.lines.write_with_doubts(|sensor| {
            if sensor.is_own() {
                return unread.contains(&sensor.name).then_some("not read");
            }
            match trust.get(&sensor.name) {
                Some(Trust::UpToDate) => None,
                Some(Trust::OutOfDate) => Some("out of date"),
                Some(Trust::NotConfirmed) | None => Some("not confirmed"),
            }
        })
    }

    fn print(&mut self) {
        let line = if self.prints_status { self.status() } else { self.lines.write() };
        self.printer.print(line);
        self.printed_at = Some(Instant::now());
    }

    /// The lines to merge: this one, and the oldest waiting ones if more than [`MAX_CLICKS`] wait.
    fn with_backlog(&mut self, line: String, input: &Receiver<String>) -> Vec<String> {
        let surplus = input.len().saturating_sub(MAX_CLICKS);
        let before = self.merged;
        self.merged += surplus as u64;
        if has_more_digits(self.merged, before) {
            errln!(
                "warning: the input is too fast, so its oldest lines are merged: {} so far.",
                self.merged
            );
        }
        [line].into_iter().chain(input.try_iter().take(surplus)).collect()
    }

    /// Gives each sensor the last value that these lines have for it.
    fn set_sensors(&mut self, lines: &[String], world: &Sender<Request>) {
        self.print_if_changed();
        let mut changes = Vec::new();
        for line in lines {
            let Some(request) = self.parse(line) else { continue };
            changes.retain(|(sensor, _)| !request.read.contains(sensor));
            changes.extend(request.changes);
        }
        for (sensor, value) in changes {
            self.pending.push(sensor.clone());
            let command = Command::Set { program: self.program.clone(), sensor, value };
            if world.send(command.into()).is_err() {
                return self.refuse("the program has ended");
            }
        }
    }

    /// Reads an input line, and notes which sensors it has read. `None` for an empty or a refused one.
    fn parse(&mut self, line: &str) -> Option<lines::Request> {
        self.line_number += 1;
        let line = line.trim_start_matches('\u{feff}').trim();
        if line.is_empty() {
            return None;
        }
        let request = match self.lines.read(line) {
            Ok(request) => request,
            Err(why) => {
                self.readings.forget();
                self.refuse(&why);
                return None;
            }
        };
        self.readings.note_line(&request);
        if !request.foreign.is_empty() {
            self.refuse(&format!("only another board can set {}", joined(&request.foreign, "and")));
        }
        Some(request)
    }

    fn refuse(&self, why: &str) {
        errln!("twinboard: line {} of the input: {why}", self.line_number);
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::program::sensors::CARD1;

    use super::*;

    fn pipe() -> SensorPipe {
        let setup = Setup::parse(&CARD1, "card1", "").expect("a program");
        SensorPipe::new(NodeName::new("card1"), &setup, false).expect("a pipe").0
    }

    #[test]
    fn only_the_oldest_of_more_than_a_thousand_waiting_lines_are_merged() {
        for (waiting, expected) in [(500, &["0"][..]), (1000, &["0"]), (1002, &["0", "1", "2"])] {
            let mut pipe = pipe();
            let (script, input) = unbounded();
            for number in 1..=waiting {
                script.send(number.to_string()).expect("a receiver");
            }
            assert_eq!(pipe.with_backlog("0".to_owned(), &input), expected);
            assert_eq!(pipe.merged, expected.len() as u64 - 1);
        }
    }

    #[test]
    fn merged_lines_set_each_sensor_once_to_its_last_value() {
        let mut pipe = pipe();
        for sensor in 1..=3 {
            pipe.lines.update(&sensor.into(), Some(true), None);
        }
        let lines = [
            r#"{"sensor_1": false, "sensor_2": false}"#,
            r#"{"sensor_3": false}"#,
            r#"{"sensor_1": true, "sensor_2": null, "sensor_3": false}"#,
        ];
        let (world, _requests) = unbounded();
        pipe.set_sensors(&lines.map(str::to_owned), &world);
        assert_eq!(pipe.pending, [2.into(), 3.into()]);
    }
}
