//! The state of the terminal interface, and the effects of its keys.
//!
//! The interface is a player for a simulated run, a [`Timeline`]. The user steps forward and back,
//! and can cause a fault at any position. The *known* part of the run is what has been simulated so
//! far, and may reach beyond the current position. A *branch* copies the run, to compare two
//! versions of it.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use twinboard_configuration::system::Command;
use twinboard_execution::report::VerdictReport;
use twinboard_execution::run::timeline::{Timeline, TimelineEntry};
use twinboard_execution::trace::Event;
use twinboard_execution::verdict::ladder::Columns;

use super::menu::{Item, Menu};

/// Simulated seconds per real second.
pub(super) const SPEEDS: [f64; 7] = [0.001, 0.01, 0.1, 1.0, 10.0, 100.0, 1_000.0];
/// Steps of the simulation for Shift with an arrow key.
const SHIFT_STEP: u64 = 50;
/// Steps of the simulation for Page Up and Page Down.
const PAGE_STEP: u64 = 1_000;
/// Where the search for the next packet ends, in steps: there may be none.
const MAX_SEARCH_STEPS: usize = 100_000;
/// The latest time that can be entered, in seconds: the run is simulated up to it.
const MAX_SECONDS: f64 = 7_200.0;

pub(crate) struct App {
    pub(super) timeline: Timeline,
    /// The second run, after a branch.
    pub(super) other: Option<Timeline>,
    pub(super) playing: bool,
    /// An index into `SPEEDS`.
    pub(super) speed: usize,
    pub(super) mode: Mode,
    pub(super) status: String,
    pub(super) should_quit: bool,
    /// Whether the user changed the run.
    is_changed: bool,
    /// The columns of the sequence diagram: one for each sender or receiver.
    columns: Columns,
    /// The number of entries that were added to the columns.
    entries_seen: usize,
}

/// What the keys apply to.
#[derive(Debug)]
pub(super) enum Mode {
    Browse,
    Help,
    /// The input of a time, in seconds.
    EnterTime(String),
    Menu(Menu),
    /// A title and a text to read.
    Text(&'static str, String),
}

/// A file that the event loop has to write.
#[derive(Debug)]
pub(super) struct NewFile {
    /// The file name without its ending.
    pub(super) stem: String,
    pub(super) text: String,
}

impl App {
    /// Shows a run at its current position, paused.
    pub(crate) fn new(timeline: Timeline) -> Self {
        Self {
            timeline,
            other: None,
            playing: false,
            speed: SPEEDS.iter().position(|speed| *speed >= 1.0).unwrap_or(0),
            mode: Mode::Browse,
            status: String::new(),
            should_quit: false,
            is_changed: false,
            columns: Columns::default(),
            entries_seen: 0,
        }
    }

    /// The run as a string for `twinboard replay`; none when the user did not change it.
    pub(crate) fn changed_run(&self) -> Option<String> {
        if !self.is_changed {
            return None;
        }
        self.timeline.spec().to_compact_string().ok()
    }

    /// Plays the run for this much real time, unless it is paused.
    pub(crate) fn advance(&mut self, time: Duration) {
        if self.playing {
            let target_time = self.timeline.moment().at + time.mul_f64(SPEEDS[self.speed]);
            self.timeline.play_until(target_time);
        }
    }

    /// Shows whether the run was saved.
    pub(crate) fn saved(&mut self, result: io::Result<PathBuf>) {
        let path = match result {
            Ok(path) => path,
            Err(why) => {
                self.status = format!("the run could not be saved: {why}");
                return;
            }
        };
        let path = path.display();
        match self.timeline.spec().to_compact_string() {
            Ok(run) => {
                let text = format!(
                    "The run is in {path}. Repeat it with that file or with this line:\n\n\
                     twinboard replay {run}"
                );
                self.mode = Mode::Text("Saved", text);
            }
            Err(why) => {
                self.status = format!("saved as {path}; it cannot be saved as a link: {why}");
            }
        }
    }

    /// Handles a key. Returns a file to write if the user has asked to save the run.
    pub(crate) fn handle_key(&mut self, key: KeyEvent) -> Option<NewFile> {
        if key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c') {
            self.should_quit = true;
            return None;
        }
        match &mut self.mode {
            Mode::Browse => return self.handle_browse_key(key),
            Mode::Help | Mode::Text(..) => self.mode = Mode::Browse,
            Mode::EnterTime(text) => match key.code {
                KeyCode::Char(letter) if letter.is_ascii_digit() || letter == '.' => {
                    text.push(letter);
                }
                KeyCode::Backspace => {
                    text.pop();
                }
                KeyCode::Enter => {
                    let text = std::mem::take(text);
                    self.mode = Mode::Browse;
                    self.jump_to_seconds(&text);
                }
                KeyCode::Esc => self.mode = Mode::Browse,
                _ => {}
            },
            Mode::Menu(menu) => match key.code {
                KeyCode::Up | KeyCode::Char('k') => menu.up(),
                KeyCode::Down | KeyCode::Char('j') => menu.down(),
                KeyCode::Enter => {
                    let item = menu.items.get(menu.selected).map(|(_, item)| item.clone());
                    self.mode = Mode::Browse;
                    match item {
                        Some(Item::Cable(cable)) => {
                            self.mode = Mode::Menu(Menu::cable_commands(&cable));
                        }
                        Some(Item::Command(command)) => self.apply_command(&command),
                        None => {}
                    }
                }
                KeyCode::Esc | KeyCode::Char('q') => self.mode = Mode::Browse,
                _ => {}
            },
        }
        None
    }

    fn handle_browse_key(&mut self, key: KeyEvent) -> Option<NewFile> {
        self.status.clear();
        let is_shifted = key.modifiers.contains(KeyModifiers::SHIFT);
        match key.code {
            KeyCode::Char(' ') => self.playing = !self.playing,
            KeyCode::Right => self.step_forward(if is_shifted { SHIFT_STEP } else { 1 }),
            KeyCode::Left => self.step_back(if is_shifted { SHIFT_STEP } else { 1 }),
            KeyCode::PageDown => self.step_forward(PAGE_STEP),
            KeyCode::PageUp => self.step_back(PAGE_STEP),
            KeyCode::Home => self.pause().jump_to(0),
            KeyCode::End => {
                let known = self.timeline.known();
                self.pause().jump_to(known.position);
            }
            KeyCode::Char('n') => self.next_notable(),
            KeyCode::Char('p') => self.previous_notable(),
            KeyCode::Char('+' | '=') => self.speed = (self.speed + 1).min(SPEEDS.len() - 1),
            KeyCode::Char('-') => self.speed = self.speed.saturating_sub(1),
            KeyCode::Char('g') => self.mode = Mode::EnterTime(String::new()),
            KeyCode::Char(digit @ '1'..='6') => self.toggle_sensor(digit),
            KeyCode::Char('c') => self.mode = Mode::Menu(Menu::cables(&self.timeline.snapshot())),
            KeyCode::Char('k') => self.mode = Mode::Menu(Menu::parts(&self.timeline.snapshot())),
            KeyCode::Char('v') => self.show_verdict(),
            KeyCode::Char('b') => self.branch(),
            KeyCode::Tab => self.switch_runs(),
            KeyCode::Char('s') => return self.save(),
            KeyCode::Char('?' | 'h') => self.mode = Mode::Help,
            KeyCode::Char('q') => self.should_quit = true,
            _ => {}
        }
        None
    }

    fn set_status(&mut self, text: &str) {
        text.clone_into(&mut self.status);
    }

    /// Pauses the run and returns it.
    fn pause(&mut self) -> &mut Timeline {
        self.playing = false;
        &mut self.timeline
    }

    fn step_forward(&mut self, steps: u64) {
        let position = self.timeline.position() + steps;
        self.pause().jump_to(position);
    }

    fn step_back(&mut self, steps: u64) {
        let position = self.timeline.position().saturating_sub(steps);
        self.pause().jump_to(position);
    }

    fn jump_to_seconds(&mut self, seconds: &str) {
        match seconds.parse::<f64>() {
            Ok(seconds) if (0.0..=MAX_SECONDS).contains(&seconds) => {
                self.pause().jump_to_time(Duration::from_secs_f64(seconds));
            }
            Ok(_) => self.status = format!("write a time from 0 to {MAX_SECONDS} seconds"),
            Err(_) => self.set_status("this is not a time: write seconds, for example 12.5"),
        }
    }

    fn next_notable(&mut self) {
        let before = self.timeline.entries().len();
        let timeline = self.pause();
        for _ in 0..MAX_SEARCH_STEPS {
            let has_stepped = timeline.step();
            if !has_stepped || timeline.entries()[before..].iter().any(is_notable) {
                return;
            }
        }
    }

    fn previous_notable(&mut self) {
        let position = self.timeline.position();
        let mut past =
            self.timeline.entries().iter().rev().filter(|entry| entry.position < position);
        let target = past.find(|entry| is_notable(entry)).map_or(0, |entry| entry.position);
        self.pause().jump_to(target);
    }

    fn toggle_sensor(&mut self, digit: char) {
        let Some(number) = digit.to_digit(10).and_then(|number| u8::try_from(number).ok()) else {
            return;
        };
        let snapshot = self.timeline.snapshot();
        let mut sensors = snapshot.programs().flat_map(|(_, program)| {
            program.state.own_sensors.iter().map(move |sensor| (program, sensor))
        });
        let found = sensors.find(|(_, sensor)| sensor.name.number() == Some(number));
        match found {
            Some((program, sensor)) => {
                let program = program.name.clone();
                let sensor = sensor.name.clone();
                self.apply_command(&Command::Toggle { program, sensor });
            }
            None => self.status = format!("no program has a sensor {number}"),
        }
    }

    /// Executes a command at the current position.
    fn apply_command(&mut self, command: &Command) {
        let replaces_future = self.timeline.known().position > self.timeline.position();
        if let Err(why) = self.timeline.command(command) {
            self.status = why;
            return;
        }
        self.is_changed = true;
        self.reset_columns();
        self.status = match (self.timeline.snapshot().last_error, replaces_future) {
            (Some(error), _) => error,
            (None, true) => "done; the run continues differently from here".to_owned(),
            (None, false) => "done".to_owned(),
        };
    }

    /// Shows the verdict as if all faults were repaired now.
    fn show_verdict(&mut self) {
        let (snapshot, reason) = self.timeline.after_repairs();
        let mut text =
            VerdictReport::from(&*snapshot.verdict).text_within(&snapshot.lab.account, None);
        if let Some(reason) = reason {
            text = format!("the system is still busy: {reason}\n{text}");
        }
        let title = "Verdict if all faults were repaired now";
        self.mode = Mode::Text(title, text);
    }

    fn branch(&mut self) {
        self.other = Some(self.timeline.clone());
        self.set_status("there are two runs now: change this one; Tab switches");
    }

    fn switch_runs(&mut self) {
        match self.other.take() {
            Some(other) => {
                self.other = Some(std::mem::replace(&mut self.timeline, other));
                self.reset_columns();
                self.status = self.difference();
            }
            None => self.set_status("there is only one run; `b` makes a second one"),
        }
    }

    /// A sentence that says from which time the two runs differ.
    fn difference(&self) -> String {
        let Some(other) = &self.other else { return String::new() };
        let ours = self.timeline.known_entries();
        let theirs = other.known_entries();
        let same = ours.iter().zip(theirs).take_while(|(our, their)| our == their).count();
        // An entry that only one run has is a difference only if the other run is known beyond its
        // time.
        let at = |entries: &[TimelineEntry]| entries.get(same).map(|first| first.entry.at);
        let known = self.timeline.known().at.min(other.known().at);
        match at(ours).into_iter().chain(at(theirs)).min().filter(|at| *at <= known) {
            Some(at) => format!("the two runs differ from {:.6} s on", at.as_secs_f64()),
            None => "the two runs are equal as far as both were played".to_owned(),
        }
    }

    fn save(&mut self) -> Option<NewFile> {
        let spec = self.timeline.spec();
        let stem = format!("{}-{}", spec.scenario.name(), spec.seed);
        match spec.text() {
            Ok(text) => Some(NewFile { stem, text }),
            Err(why) => {
                self.status = why.to_string();
                None
            }
        }
    }

    /// The endpoints of all packets in the known part of the run.
    pub(super) fn columns(&mut self) -> Vec<twinboard_execution::trace::Endpoint> {
        let entries = self.timeline.known_entries();
        for entry in &entries[self.entries_seen.min(entries.len())..] {
            self.columns.add_entry(&entry.entry);
        }
        self.entries_seen = entries.len();
        self.columns.list()
    }

    fn reset_columns(&mut self) {
        self.columns = Columns::default();
        self.entries_seen = 0;
    }
}

/// Whether `n` and `p` stop at an entry: a packet or a command.
fn is_notable(entry: &TimelineEntry) -> bool {
    matches!(entry.entry.event, Event::Packet(_)) || entry.entry.event.is_command()
}
