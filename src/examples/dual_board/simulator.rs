//! The one thread that owns the brokers, the bridge and the programs, and obeys the user's orders.

use std::path::Path;
use std::process;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, select, tick};
use shared::window::{Screen, Status};
use shared::workarounds::{Broker, Retained};
use shared::{Board, Click, Event, Outcome, States};

use crate::bridge::{Bridge, Message};
use crate::config::Side;
use crate::disk::Disk;

/// `index` is a program's place in the list of boards.
pub enum Order {
    Toggle { index: usize, sensor: u8 },
    Stop { index: usize },
    Start { index: usize },
    Cut,
    Mend,
    Reset,
    Quit,
}

pub struct Simulator {
    brokers: [Broker; 2],
    disk: Disk,
    bridge: Bridge,
    programs: Vec<Runner>,
}

impl Simulator {
    /// Starts the brokers, with the messages that they retained when the app ended.
    pub fn new(ports: [u16; 2], config: &Path, bridge: Bridge, boards: &[Board]) -> Outcome<Self> {
        let disk = Disk::open(config.with_added_extension("json"))?;
        let [retained1, retained2] = disk.saved.clone();
        let brokers = [Broker::start(ports[0], retained1)?, Broker::start(ports[1], retained2)?];
        let programs = boards.iter().map(|board| Runner { board: board.clone(), thread: None });
        Ok(Self { brokers, disk, bridge, programs: programs.collect() })
    }

    pub fn run(mut self, orders: &Receiver<Order>) -> Outcome {
        self.start_all()?;
        let ticks = tick(Duration::from_millis(20));
        loop {
            let arrivals = self.bridge.arrivals();
            select! {
                recv(orders) -> order => self.obey(order?)?,
                recv(arrivals) -> message => self.bridge.copy(message?)?,
                recv(ticks) -> _ => self.look_at_brokers()?,
            }
        }
    }

    /// The bridge copies only after this. So no old copy replaces a message before it is restored.
    fn start_all(&mut self) -> Outcome {
        self.save_published()?; // No session of the bridge has these.
        self.bridge.connect()?;
        // The display begins, so that it restores only what is from before this start.
        self.programs.iter_mut().rev().for_each(Runner::start);
        Ok(())
    }

    fn obey(&mut self, order: Order) -> Outcome {
        match order {
            Order::Toggle { index, sensor } => self.programs[index].toggle(sensor),
            Order::Stop { index } => self.programs[index].stop(),
            Order::Start { index } => self.programs[index].start(),
            Order::Cut if !self.bridge.is_cut() => self.bridge.cut()?,
            Order::Mend if self.bridge.is_cut() => {
                self.look_at_brokers()?;
                self.bridge.connect()?;
            }
            Order::Cut | Order::Mend => {}
            Order::Reset => self.reset()?,
            Order::Quit => {
                self.programs.iter_mut().for_each(Runner::stop);
                self.save_published()?;
                process::exit(0);
            }
        }
        Ok(())
    }

    fn look_at_brokers(&mut self) -> Outcome {
        let published = self.save_published()?;
        self.bridge.note_published(&published);
        Ok(())
    }

    /// Saves what the brokers retain. Returns the messages that were published since the last time.
    fn save_published(&mut self) -> Outcome<Vec<Message>> {
        let mut published = Vec::new();
        for (side, broker) in Side::BOTH.into_iter().zip(&mut self.brokers) {
            for (topic, payload) in broker.take_published()? {
                published.push(Message { side, topic, payload, is_retained: false });
            }
        }
        if !published.is_empty() {
            let [broker1, broker2] = &mut self.brokers;
            self.disk.save([broker1.retained()?, broker2.retained()?])?;
        }
        Ok(published)
    }

    /// Erases the sessions of the programs and the bridge, and all retained messages.
    fn reset(&mut self) -> Outcome {
        for program in &mut self.programs {
            program.stop();
            shared::erase_session(program.board.options.clone())?;
            program.board.events.try_iter().for_each(drop);
        }
        self.bridge.erase()?;
        for broker in &mut self.brokers {
            let topics = broker.retained()?.into_keys();
            broker.retain(Retained::from_iter(topics.map(|topic| (topic, Vec::new()))))?;
        }
        self.start_all()
    }
}

/// Runs a program in a thread.
struct Runner {
    board: Board,
    thread: Option<JoinHandle<()>>,
}

impl Runner {
    /// Returns when the program has restored its states, and is online.
    fn start(&mut self) {
        if self.thread.is_none() {
            let board = self.board.clone();
            board.set_status(Status::Offline, "Starting".to_owned());
            self.thread = Some(shared::spawn(move || (board.program.run)(&board)));
            while self.board.screen.lock().status != Status::Online {
                thread::sleep(Duration::from_millis(1));
            }
        }
    }

    fn stop(&mut self) {
        if let Some(thread) = self.thread.take() {
            self.board.send(Event::Stop);
            thread.join().expect("a panic ends the process");
            let mut screen = self.board.screen.lock();
            let states = States::unknown(&screen.states.sensors());
            *screen = Screen { states, ..Screen::default() };
            drop(screen);
            self.board.set_status(Status::Stopped, "Stopped".to_owned());
        }
    }

    fn toggle(&self, sensor: u8) {
        if self.thread.is_some() {
            self.board.send(Event::Click(Click::Toggle(sensor)));
        } else {
            eprintln!("Sensor {sensor} stays as it is: {} is stopped.", self.board.program.id);
        }
    }
}
