//! Runs the built-in programs in simulated time.
//!
//! Each has a simulated MQTT client, by whose number it is known. This file starts and ends
//! programs, passes events and outputs between each program and its client, and keeps its timer
//! (its alarm).

use twinboard_messaging::mqtt::Message;
use twinboard_messaging::program::limits::LIMITS;
use twinboard_messaging::program::{self, ConnectionState, Input, Output, Program, ProgramState};

use super::client::Client;
use super::{ClientNumber, Sim, SimEvent};

impl Sim {
    /// Adds the client of a program that is started later.
    pub(super) fn add_stopped_program(&mut self, client: Client) -> ClientNumber {
        let number = ClientNumber(self.clients.len());
        self.clients.push(client);
        self.clients[number.0].session.is_stopped = true;
        number
    }

    /// Lets a program's client deliver what was published, for at most `LIMITS.stop`.
    pub(super) fn finish_program(&mut self, number: ClientNumber) {
        self.freeze_client(number, false);
        let until = self.now + LIMITS.stop;
        let is_busy = |sim: &Self| {
            let client = &sim.clients[number.0].session;
            client.is_online() && !client.is_done()
        };
        while is_busy(self) && self.step_until(until) {}
    }

    /// Ends a program. Its client sends DISCONNECT.
    pub(super) fn end_program(&mut self, number: ClientNumber) {
        self.programs.remove(&number);
        self.held_timers.remove(&number);
        self.leave(number);
        self.clients[number.0].session.reset_state();
    }

    /// Kills a program: its connection breaks, and its state is lost.
    pub fn kill_program(&mut self, number: ClientNumber) {
        self.programs.remove(&number);
        self.held_timers.remove(&number);
        self.frozen.remove(&number);
        self.clients[number.0].session.is_stopped = true;
        self.break_client(number);
        // A client that was frozen may not know yet that its connection has ended.
        self.clients[number.0].session.disconnected("cut");
        self.clients[number.0].session.reset_state();
    }

    /// Starts a program that was stopped, as a new process.
    pub fn restart_program(&mut self, number: ClientNumber, program: Box<dyn Program>) {
        self.witness_program_start(number);
        self.programs.insert(number, program);
        self.clients[number.0].session.is_stopped = false;
        self.dial_soon(number);
    }

    /// What a program shows, while it runs.
    pub fn program_state(&self, number: ClientNumber) -> Option<&ProgramState> {
        self.programs.get(&number).map(|program| program.state())
    }

    /// Gives a program an input: a click, a request for numbers.
    pub fn send_input(&mut self, number: ClientNumber, input: Input) {
        let now = self.now;
        let traced = self.record.is_some();
        if let Some(program) = self.programs.get_mut(&number) {
            let before = traced.then(|| program.state().clone());
            let outputs = program.handle(now, input);
            if let Some(before) = before {
                let events = program::Event::between(&before, program.state());
                self.record_program_events(number, events);
            }
            self.apply_program_outputs(number, outputs);
            self.set_alarm(number);
        }
    }

    /// Publishes a message through a program's connection, if it is online. The program gets no
    /// event.
    pub fn publish_as_program(&mut self, number: ClientNumber, message: Message) {
        let state = self.program_state(number);
        if state.is_some_and(|state| matches!(state.connection, ConnectionState::Online { .. })) {
            self.client(number).publish(message);
            self.send_pending(number);
        }
    }

    /// Schedules the program's next deadline.
    fn set_alarm(&mut self, number: ClientNumber) {
        let program = self.programs.get(&number);
        let Some(at) = program.and_then(|program| program.deadline()) else { return };
        if self.alarms.get(&number).is_none_or(|set| at < *set) {
            self.alarms.insert(number, at);
            self.schedule(at.saturating_sub(self.now), SimEvent::Alarm(number));
        }
    }

    pub(super) fn hold_timer(&mut self, number: ClientNumber, is_held: bool) {
        if is_held {
            self.held_timers.insert(number);
        } else if self.held_timers.remove(&number) {
            self.set_alarm(number);
        }
    }

    /// A program's timer. If the deadline is later now, the timer is set again.
    pub(super) fn alarm(&mut self, number: ClientNumber) {
        if self.defer(number, SimEvent::Alarm(number)) {
            return;
        }
        if self.alarms.get(&number).is_some_and(|at| *at <= self.now) {
            self.alarms.remove(&number);
        }
        if self.held_timers.contains(&number) {
            return;
        }
        let program = self.programs.get(&number);
        if program.and_then(|program| program.deadline()).is_some_and(|at| at <= self.now) {
            self.send_input(number, Input::Time);
        } else {
            self.set_alarm(number);
        }
    }

    /// Gives a program the events of its client.
    pub(super) fn notify_program(&mut self, number: ClientNumber) {
        for event in self.clients[number.0].session.take_events() {
            self.witness_program_input(number, &event);
            self.send_input(number, event);
        }
    }

    fn apply_program_outputs(&mut self, number: ClientNumber, outputs: Vec<Output>) {
        for output in outputs {
            self.clients[number.0].session.push(output);
        }
        self.send_pending(number);
    }
}
