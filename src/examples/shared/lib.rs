//! What the three programs share. A program has three threads, and one channel of [`Event`]s:
//!
//! ```text
//! window or terminal --- Click ---------------> the program's loop ---> Board::show
//! mqtt::connect -------- Connected, Message -->                    ---> client.publish
//! ```

pub mod mqtt;
mod states;
mod terminal;
mod window;

use std::error::Error;
use std::io::{self, IsTerminal};
use std::{process, thread};

use crossbeam_channel::{Receiver, Sender};
use rumqttc::Publish;

pub use states::{ALL_SENSORS, Click, States};
use window::Screen;

/// The result of something that can fail with any error.
pub type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// What a program reacts to.
pub enum Event {
    /// The broker has accepted a connection: the first one, or a new one after a failure.
    Connected,
    Message(Publish),
    Click(Click),
}

/// A program's inputs and outputs. Each thread has a clone.
#[derive(Clone)]
pub struct Board {
    sender: Sender<Event>,
    receiver: Receiver<Event>,
    screen: Screen,
}

impl Board {
    /// Waits for the next event. A click during the restore has waited in the channel.
    pub fn next_event(&self) -> Outcome<Event> {
        Ok(self.receiver.recv()?)
    }

    fn send(&self, event: Event) {
        // This cannot fail, because the board itself has a receiver.
        let _ = self.sender.send(event);
    }

    /// Shows the states in the window and in the terminal.
    pub fn show(&self, states: &States) {
        self.screen.set_states(states);
    }

    /// The states in a message. Any client can publish anything, so a bad payload is only reported.
    pub fn read(&self, message: &Publish) -> Option<States> {
        match States::from_json(&message.payload) {
            Ok(states) => Some(states),
            Err(why) => {
                self.screen.set_warning(format!("Ignored a message on {}: {why}", message.topic));
                None
            }
        }
    }
}

/// Runs `program` in a thread, and its window in this one. Without a display, the terminal takes
/// the window's place.
pub fn run(title: &str, own_sensors: &'static [u8], program: fn(&Board) -> Outcome) {
    let (sender, receiver) = crossbeam_channel::unbounded();
    let board = Board { sender, receiver, screen: Screen::default() };

    let program_board = board.clone();
    let program_thread = thread::spawn(move || {
        if let Err(error) = program(&program_board) {
            eprintln!("Error: {error}");
            process::exit(1);
        }
    });

    // If the Lab has started this program, it sends its clicks through a pipe.
    let is_piped = !io::stdin().is_terminal();
    if is_piped {
        let board = board.clone();
        thread::spawn(move || terminal::read_clicks(&board, own_sensors));
    }
    if let Err(error) = window::open(title, own_sensors, board.clone()) {
        terminal::explain(&error, own_sensors);
        if !is_piped {
            terminal::read_clicks(&board, own_sensors);
        }
        // The input has ended, but the program goes on. A panic in it has printed its own message.
        if program_thread.join().is_err() {
            process::exit(1);
        }
    }
}
