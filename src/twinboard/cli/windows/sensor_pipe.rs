//! Connects the sensors of `twinboard --program` to standard input and output, so that scripts can
//! attach real hardware to it.
//!
//! An input line such as `{"sensor_2": false}` becomes a `Command::Set` for each sensor in it. The
//! program reports all changes in its trace, also those that arrive over MQTT. A thread collects
//! the changes that belong together, and then prints the states as one line of the same form.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::Context;
use crossbeam_channel::{Receiver, Sender, after, never, select, unbounded};
use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_execution::trace::{Entry, EntryHandler, Event};
use twinboard_execution::world::request::Request;
use twinboard_messaging::program::sensors::Sensor;
use twinboard_messaging::program::sensors::lines::SensorLines;
use twinboard_messaging::program::{self, SensorName};
use twinboard_messaging::text::joined;

use crate::cli::process::output::{self, errln};
use crate::cli::script::step_input::read_lines;

/// The changes that one message causes are reported within this time, and are one line.
const SAME_MESSAGE: Duration = Duration::from_millis(10);
/// How long a program may take to set a sensor.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// How long a script may take to print the first value of each sensor.
const FIRST_VALUES_LIMIT: Duration = Duration::from_secs(10);
/// The service of a real machine sets this variable if a script reads the pins. Any other input may
/// be silent on purpose.
const HAS_PIN_SCRIPT: &str = "TWINBOARD_HAS_PIN_SCRIPT";

pub(super) struct SensorPipe {
    program: NodeName,
    lines: SensorLines,
    entries: Receiver<Arc<Entry>>,
    /// The time of the changes that are not printed yet.
    changed_at: Option<Duration>,
    /// The sensors of the last input line that the program has not set yet. The next line is read
    /// only when none is left.
    pending: Vec<SensorName>,
    /// The keys of the sensors for which the input has had no value yet.
    unnamed: Vec<String>,
    /// Set until a script for the pins has printed all of them.
    pub(super) withholds_heartbeats: Arc<AtomicBool>,
    line_number: u64,
    /// Whether somebody still reads the standard output.
    has_reader: bool,
}

impl SensorPipe {
    /// Returns the pipe, and a handler that must get all entries of the program's trace.
    pub(super) fn new(program: NodeName, sensors: &[Sensor]) -> (Self, EntryHandler) {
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
        let lines = SensorLines::new(sensors);
        let inputs = sensors.iter().filter(|sensor| sensor.fits_pin());
        let unnamed: Vec<_> = inputs.map(|sensor| sensor.key_in_lines(sensors)).collect();
        let awaits_pins = std::env::var_os(HAS_PIN_SCRIPT).is_some() && !unnamed.is_empty();
        let pipe = Self {
            program,
            lines,
            entries,
            changed_at: None,
            pending: Vec::new(),
            unnamed,
            withholds_heartbeats: Arc::new(AtomicBool::new(awaits_pins)),
            line_number: 0,
            has_reader: true,
        };
        (pipe, Box::new(handler))
    }

    /// Starts the thread, which ends when the handler from [`Self::new`] is dropped.
    pub(super) fn start(self, world: Sender<Request>, reads_input: bool) -> anyhow::Result<()> {
        let input = if reads_input { read_lines()? } else { never() };
        let has_script = reads_input && !io::stdin().is_terminal();
        let thread = thread::Builder::new().name("sensors".to_owned());
        thread
            .spawn(move || self.run(input, has_script, &world))
            .context("a thread cannot be started")?;
        Ok(())
    }

    fn run(mut self, mut input: Receiver<String>, has_script: bool, world: &Sender<Request>) {
        let first_values_due = if has_script { after(FIRST_VALUES_LIMIT) } else { never() };
        loop {
            let next_line = if self.pending.is_empty() { input.clone() } else { never() };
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
                    self.set_sensors(&line, world);
                } else {
                    self.end_input();
                    input = never();
                },
                recv(first_values_due) -> _ => self.warn_of_unnamed(),
                recv(timeout) -> _ => {
                    if self.changed_at.is_none() {
                        self.pending.clear();
                        self.refuse("the program is not running");
                    }
                    self.print_if_changed();
                }
            }
        }
    }

    fn end_input(&mut self) {
        self.unnamed.clear();
        if self.lines.has_own_sensors() {
            errln!("The input has ended, so it no longer sets the sensors of {}.", self.program);
        }
    }

    /// A script that prints only changes hides a pin that has failed before its start.
    fn warn_of_unnamed(&self) {
        if !self.unnamed.is_empty() {
            let effect = if self.withholds_heartbeats.load(Ordering::Relaxed) {
                "sends no heartbeat"
            } else {
                "may show an old state"
            };
            errln!(
                "warning: the input has no value for {} yet, so {} {effect}. A script must print \
                 each sensor at its start, and flush its lines.",
                joined(&self.unnamed, "and"),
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
        if self.changed_at.take().is_none() || !self.has_reader {
            return;
        }
        self.has_reader = output::out_to_reader(format!("{}\n", self.lines.write()).as_bytes());
        if !self.has_reader {
            errln!(
                "twinboard: the reader of the output has ended, so the states are no longer printed"
            );
        }
    }

    fn set_sensors(&mut self, line: &str, world: &Sender<Request>) {
        self.print_if_changed();
        self.line_number += 1;
        let line = line.trim_start_matches('\u{feff}').trim();
        if line.is_empty() {
            return;
        }
        let request = match self.lines.read(line) {
            Ok(request) => request,
            Err(why) => return self.refuse(&why),
        };
        self.unnamed.retain(|key| !request.named.contains(key));
        if self.unnamed.is_empty() {
            self.withholds_heartbeats.store(false, Ordering::Relaxed);
        }
        if !request.foreign.is_empty() {
            self.refuse(&format!("only another board can set {}", joined(&request.foreign, "and")));
        }
        for (sensor, value) in request.changes {
            self.pending.push(sensor.clone());
            let command = Command::Set { program: self.program.clone(), sensor, value };
            if world.send(command.into()).is_err() {
                return self.refuse("the program has ended");
            }
        }
    }

    fn refuse(&self, why: &str) {
        errln!("twinboard: line {} of the input: {why}", self.line_number);
    }
}
