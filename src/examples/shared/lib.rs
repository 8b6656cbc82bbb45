//! What the three programs share. A program has three threads, and one channel of [`Event`]s:
//!
//! ```text
//! window or terminal --- Click ---------------> the program's loop ---> Board::show
//! its connection ------- Connected, Message -->                    ---> Session::publish
//! ```

mod mqtt;
mod states;
mod terminal;
pub mod window;
pub mod workarounds;

use std::error::Error;
use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;
use std::{env, panic, process, thread};

use crossbeam_channel::{Receiver, Sender};
use egui::{Context, ViewportId, mutex::Mutex};
use rumqttc::{MqttOptions, Publish};

pub use mqtt::{Session, erase_session, restore};
pub use states::{CARD1_SENSORS, CARD2_SENSORS, Click, States, all_sensors};
use window::Screen;

/// The result of something that can fail with any error.
pub type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[derive(Clone, Copy)]
pub struct Program {
    pub title: &'static str,
    /// Its client id, by which the broker finds its session.
    pub id: &'static str,
    /// The sensors that the user can toggle.
    pub sensors: &'static [u8],
    /// Runs until [`Event::Stop`]. The states are its local variables, so a stop forgets them.
    pub run: fn(&Board) -> Outcome,
}

impl Program {
    /// The id of its window in the app `dual_board`.
    pub fn window_id(&self) -> ViewportId {
        ViewportId::from_hash_of(self.id)
    }
}

/// What a program reacts to.
pub enum Event {
    /// The broker has accepted a connection: the first one, or a new one after a failure.
    Connected {
        had_session: bool,
    },
    Message(Publish),
    Click(Click),
    /// The app `dual_board` stops the program. One that runs alone just ends with its process.
    Stop,
}

/// A program's inputs and outputs. Each thread has a clone.
#[derive(Clone)]
pub struct Board {
    pub program: Program,
    pub options: MqttOptions,
    pub screen: Arc<Mutex<Screen>>,
    context: Context,
    sender: Sender<Event>,
    /// A click during the restore waits here.
    pub events: Receiver<Event>,
}

impl Board {
    pub fn new(program: Program, host: &str, port: u16, context: Context) -> Self {
        let (sender, events) = crossbeam_channel::unbounded();
        let options = MqttOptions::new(program.id, host, port);
        Self { program, options, screen: Arc::default(), context, sender, events }
    }

    pub fn send(&self, event: Event) {
        self.sender.send(event).expect("the board itself has a receiver");
    }

    /// Prints a line, and changes what the window shows.
    pub fn report(&self, line: impl Display, change: impl FnOnce(&mut Screen)) {
        change(&mut self.screen.lock());
        println!("[{}] {line}", self.program.id);
        self.context.request_repaint_of(ViewportId::ROOT);
        self.context.request_repaint_of(self.program.window_id());
    }

    pub fn show(&self, states: &States) {
        if self.screen.lock().states != *states {
            self.report(states, |screen| {
                screen.states = states.clone();
                screen.warning.clear();
            });
        }
    }

    /// The states in a message. Any client can publish anything, so a bad payload is only reported.
    pub fn read(&self, message: &Publish) -> Option<States> {
        let states = States::from_json(&message.payload);
        if let Err(why) = &states {
            let warning = format!("Ignored a message on {}: {why}", message.topic);
            self.report(&warning, |screen| screen.warning = warning.clone());
        }
        states.ok()
    }
}

/// Lets a panic in any thread end the whole process, which would otherwise seem to work.
pub fn end_at_any_panic() {
    panic::set_hook(Box::new(|panic| fail(panic)));
}

/// Runs `work` in a thread. An error ends the whole process.
pub fn spawn(work: impl FnOnce() -> Outcome + Send + 'static) -> thread::JoinHandle<()> {
    thread::spawn(|| work().unwrap_or_else(|error| fail(error)))
}

pub fn fail(error: impl Display) -> ! {
    eprintln!("Error: {error}");
    process::exit(1)
}

/// Runs one program in a thread, and its window in this one. Without a display, the terminal takes
/// the window's place. The broker is on this machine, or at `MQTT_HOST` and `MQTT_PORT`.
pub fn run_alone(program: Program, default_port: u16) {
    end_at_any_panic();
    let host = env::var("MQTT_HOST").unwrap_or("127.0.0.1".to_owned());
    let port = env::var("MQTT_PORT").unwrap_or(default_port.to_string());
    let Ok(port) = port.trim().parse() else { fail(format!("MQTT_PORT {port:?} is not a port")) };
    let mut board = Board::new(program, &host, port, Context::default());
    // With this, the program soon notices a broker that has fallen silent.
    board.options.set_keep_alive(Duration::from_secs(5));
    let program_board = board.clone();
    let program_thread = spawn(move || (program.run)(&program_board));

    // A script can send clicks through a pipe, also while the window is open.
    let is_piped = !io::stdin().is_terminal();
    if is_piped {
        let board = board.clone();
        thread::spawn(move || terminal::read_clicks(&board));
    }
    if let Err(error) = window::open(board.clone()) {
        terminal::explain(&error, program.sensors);
        if !is_piped {
            terminal::read_clicks(&board);
        }
        // The input has ended, but the program goes on.
        program_thread.join().expect("a panic ends the process");
    }
}
