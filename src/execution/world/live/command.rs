//! Runs one of the user's own programs (`kind = "command"`) as a child process of the live world.
//!
//! The program gets the port of its cable. The lab cannot look into the process, so it infers from
//! the packets there whether the program is connected and what its sensors show. A click on a
//! sensor becomes a line on its standard input.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use twinboard_configuration::system::{NodeName, Program, System};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{ClientId, Packet};
use twinboard_messaging::net::{Ownership, Target, Translator};
use twinboard_messaging::program::command::{Mirror, Settings};
use twinboard_messaging::program::{self, ConnectionState, Input, Program as _, ProgramState};

use super::WorldContext;
use super::broker::seed;
use super::cables::{DialledCable, ObserverFactory};
use super::own_programs::environment;
use crate::engine::own_program::{Output, OwnProgram, OwnProgramOptions};
use crate::trace::{Endpoint, Event, PacketEvent};
use crate::world::lab_view::CommandView;
use crate::world::printed_error::last_error;
use crate::world::reading::conduct::{Conduct, Exit, OtherProtocol};
use crate::world::snapshot::RunState;

/// A program of the user. Its cable and its output outlast its processes.
pub(crate) struct CommandNode {
    settings: Arc<Settings>,
    client_id: ClientId,
    /// Whether it sends lines of text instead of MQTT.
    sends_text: bool,
    /// `None` while it does not run.
    process: Option<OwnProgram>,
    pub run: RunState,
    /// Works out what the program shows, from its packets and the user's clicks.
    mirror: Mirror,
    /// The accepted connections of the present process.
    connections: BTreeSet<u64>,
    /// Whether it has crashed, and whether it connects.
    pub conduct: Conduct,
    output: Output,
    /// Where the output of the last process begins.
    output_start: usize,
    /// Whether that process has got SIGTERM.
    is_stopping: bool,
    pub cable: DialledCable,
    observers: ObserverFactory,
}

impl CommandNode {
    /// A program that does not run yet.
    ///
    /// # Errors
    /// If there is no free port on loopback.
    pub(crate) fn new(
        system: &System,
        name: &NodeName,
        program: &Program,
        settings: Arc<Settings>,
        observers: ObserverFactory,
    ) -> io::Result<Self> {
        let dialer = Endpoint::Program(name.clone());
        let targets = program.destinations().collect();
        let mut cable =
            DialledCable::new(system, name.as_str(), dialer, targets, None, &observers)?;
        cable.use_lasting_ports(&observers)?;
        Ok(Self {
            mirror: Mirror::new(Arc::clone(&settings), seed()),
            settings,
            client_id: program.setup.facts.session.client_id.clone(),
            sends_text: program.setup.sends_text,
            process: None,
            run: RunState::Stopped,
            connections: BTreeSet::new(),
            conduct: Conduct::default(),
            output: Output::default(),
            output_start: 0,
            is_stopping: false,
            cable,
            observers,
        })
    }

    /// What it shows, or showed when it last ran.
    pub(crate) fn state(&self) -> ProgramState {
        let mut state = self.mirror.state().clone();
        if self.process.is_none() {
            state.connection = ConnectionState::default();
            state.own_sensors.iter_mut().for_each(|sensor| sensor.unsent = false);
        }
        state
    }

    /// Its output and its behaviour, for a snapshot.
    pub(crate) fn view(&self) -> CommandView {
        let has_unread_click = self.run == RunState::Running
            && self.process.as_ref().is_some_and(OwnProgram::has_unread_input);
        let (output, line_breaks) = self.output.text_and_line_breaks();
        CommandView {
            output,
            line_breaks,
            has_printed: self.output.has_printed(),
            conduct: Conduct { has_unread_click, ..self.conduct.clone() },
        }
    }

    /// See [`DialledCable::set_open`]. `text` is the node's translator for lines of text.
    pub(crate) async fn set_open(
        &mut self,
        node: &NodeName,
        targets: &[Target],
        text: Option<Arc<Translator>>,
    ) -> io::Result<()> {
        let translator = if self.sends_text { text } else { None };
        self.cable.set_open(node, targets, translator.as_ref(), &self.observers).await
    }

    /// Notes whether it is without a connection although one of its brokers runs.
    pub(crate) fn note_absence(&mut self, now: Duration, has_broker: bool) {
        let is_reachable = has_broker && self.cable.named.cable.watch().borrow().clear;
        let is_absent =
            is_reachable && self.run == RunState::Running && self.connections.is_empty();
        if is_absent {
            self.conduct.absent_since.get_or_insert(now);
        } else {
            self.conduct.absent_since = None;
        }
    }

    /// Starts the process, which the user has allowed. Returns whether there is a new process.
    pub(crate) fn start(
        &mut self,
        program: &Program,
        context: &WorldContext<'_>,
        board_port: Option<u16>,
    ) -> bool {
        if self.process.is_some() {
            return false;
        }
        let ports: Vec<_> = self.cable.addresses().map(|address| address.port()).collect();
        let mut environment = environment::of_lab(&ports, &self.client_id, &program.link);
        // The only client is recognized without its id, so it can keep that of the user's shell.
        if context.has_one_client && std::env::var_os(environment::CLIENT_ID).is_some() {
            environment.retain(|(name, _)| name != environment::CLIENT_ID);
        }
        environment.extend(environment::contradicting(std::env::vars_os(), board_port));
        // The route must exist before the process, which may dial at once. Only the process can
        // tell which sockets are its own, so `owns` waits until `slot` is filled below.
        let slot = Arc::new(OnceLock::<Box<dyn Fn(u16) -> bool + Send + Sync>>::new());
        let owns_all = context.has_one_client;
        let shared_slot = Arc::clone(&slot);
        let owns: Ownership =
            Arc::new(move |address| owns_all || shared_slot.wait()(address.port()));
        self.cable.route_client(&self.client_id, Some(&owns), &self.observers);
        self.output_start = self.output.position();
        self.is_stopping = false;
        let reports = context.reports.clone();
        let started = OwnProgram::start(OwnProgramOptions {
            words: &self.settings.words,
            folder: context.folder,
            environment,
            own_executable: context.program_path,
            output: self.output.clone(),
            on_change: Box::new(move || reports.signal_change()),
        });
        let finder = started.as_ref().ok().map(OwnProgram::socket_finder);
        slot.get_or_init(|| Box::new(move |port| finder.as_ref().is_some_and(|find| find(port))));
        self.mirror = Mirror::new(Arc::clone(&self.settings), seed());
        match started {
            Ok(process) => {
                self.process = Some(process);
                self.run = RunState::Running;
                self.conduct.started = Some(context.clock.now());
                self.conduct.absent_since = None;
            }
            Err(error) => {
                let command = program::command::shown(&self.settings.words);
                let folder = context.folder.display();
                self.ended(RunState::Failed(format!(
                    "`{command}` cannot be started in {folder}: {error}"
                )));
            }
        }
        self.process.is_some()
    }

    /// Stops the program and its children cleanly, or kills them.
    pub(crate) async fn end(&mut self, cleanly: bool) {
        let Some(process) = self.process.take() else { return };
        self.say(match (process.end(cleanly).await, cleanly) {
            (true, true) => "stopped",
            (true, false) => "killed",
            (false, _) => "killed, because it did not end after SIGTERM",
        });
        self.ended(RunState::ended(cleanly));
    }

    /// Sends SIGTERM, and does not wait for the end of the process.
    pub(crate) fn ask_to_stop(&mut self) {
        self.is_stopping = self.process.as_ref().is_some_and(OwnProgram::ask_to_stop);
    }

    /// Whether its process has ended, and that was not noticed yet.
    pub(crate) fn has_ended(&mut self) -> bool {
        self.process.as_mut().is_some_and(OwnProgram::has_ended)
    }

    /// Notices that the program has ended after [`Self::ask_to_stop`].
    pub(crate) async fn has_stopped(&mut self) -> bool {
        if !self.is_stopping {
            return false;
        }
        let Some(process) = &mut self.process else { return false };
        let has_stopped = process.exit_status().await.is_some();
        if has_stopped {
            self.process = None;
            self.say("stopped");
            self.ended(RunState::Stopped);
        }
        has_stopped
    }

    /// Notices that the program has ended by itself. Returns how: "ended with exit status 1".
    pub(crate) async fn check_exit(&mut self, now: Duration) -> Option<String> {
        if self.is_stopping {
            return None;
        }
        let status = self.process.as_mut()?.exit_status().await?;
        let how = match status.code() {
            Some(code) => format!("ended with exit status {code}"),
            None => format!("ended ({status})"),
        };
        let detail = self.last_error_or_line().map_or_default(|line| format!(": {line}"));
        let command = program::command::shown(&self.settings.words);
        self.process = None;
        self.say(&how);
        let is_success = status.success();
        let exit = Exit {
            at: now,
            how: if is_success { how.clone() } else { format!("{how}{detail}") },
            // A shell or the supervisor reports a signal as 128 plus its number.
            is_by_signal: matches!(status.code(), None | Some(129..160)),
        };
        if !is_success {
            self.conduct.crash.get_or_insert_with(|| exit.how.clone());
        }
        self.conduct.exit = Some(exit);
        self.ended(if is_success {
            RunState::Stopped
        } else {
            RunState::Failed(format!("`{command}` {how}{detail}"))
        });
        Some(how)
    }

    /// The last error that the process has printed, or else its last line; `None` without output.
    fn last_error_or_line(&self) -> Option<String> {
        let output = self.output.since(self.output_start);
        if output.is_empty() {
            return None;
        }
        match last_error(&output) {
            Some(error) => Some(error.to_string()),
            None => self.view().last_lines(1).pop(),
        }
    }

    /// Notes that there is no process any more.
    fn ended(&mut self, run: RunState) {
        self.run = run;
        self.connections.clear();
        self.cable.route_client(&self.client_id, None, &self.observers);
    }

    /// Adds a line of the lab to the output.
    fn say(&self, what: &str) {
        let (text, _) = self.output.text_and_line_breaks();
        let start = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        self.output.push(format!("{start}[{what}]\n").as_bytes());
    }

    /// # Errors
    /// If this system cannot freeze a process.
    pub(crate) fn freeze(&mut self, frozen: bool) -> Result<(), String> {
        let Some(process) = &self.process else { return Ok(()) };
        if !process.freeze(frozen) {
            return Err("a process cannot be frozen or thawed on this system".to_owned());
        }
        self.run = if frozen { RunState::Frozen } else { RunState::Running };
        Ok(())
    }

    /// Tells the program of a click. Returns the changes of what it shows.
    ///
    /// # Errors
    /// If it does not read its standard input.
    pub(crate) fn click(
        &mut self,
        now: Duration,
        input: &Input,
    ) -> Result<Vec<program::Event>, String> {
        // The click changes a copy, which counts only if the line can be written.
        let mut mirror = self.mirror.clone();
        let line = match input {
            Input::Toggle(sensor) => mirror.click(now, sensor, None),
            Input::Set(sensor, value) => mirror.click(now, sensor, Some(value)),
            _ => None,
        };
        if let Some(line) = line
            && let Some(process) = &self.process
            && !process.write(line)
        {
            return Err(
                "it does not read its standard input, so the click does not reach it".to_owned()
            );
        }
        let before = std::mem::replace(&mut self.mirror, mirror);
        Ok(program::Event::between(before.state(), self.mirror.state()))
    }

    /// Follows an event of one of its connections. Returns the changes of what it shows.
    pub(crate) fn observe(&mut self, at: Duration, event: &Event) -> Vec<program::Event> {
        let before = self.mirror.state().clone();
        let input = match event {
            Event::ConnectionEnded { connection, reason } => {
                let was_last =
                    self.connections.remove(&connection.number) && self.connections.is_empty();
                was_last.then(|| Input::Disconnected { reason: reason.clone() })
            }
            Event::Packet(event) => self.observe_packet(at, event),
            _ => None,
        };
        if let Some(input) = input {
            self.mirror.handle(at, input);
        }
        program::Event::between(&before, self.mirror.state())
    }

    /// Follows a packet of one of its connections. Returns the input that a built-in program would
    /// get for it.
    fn observe_packet(&mut self, at: Duration, event: &PacketEvent) -> Option<Input> {
        let number = event.connection.number;
        self.conduct.other_protocol =
            self.conduct.other_protocol.or(OtherProtocol::of(&event.bytes));
        self.conduct.has_connected |=
            matches!(event.packet(), Some(Packet::ConnAck(answer)) if !answer.reason.is_error());
        match (event.packet(), event.topic().cloned()) {
            _ if self.process.is_none() => None,
            (Some(Packet::ConnAck(answer)), _) if answer.reason.is_error() => {
                if !self.connections.is_empty() {
                    return None;
                }
                let reason = format!("the broker refused the connection: {}", answer.reason);
                Some(Input::Disconnected { reason })
            }
            (Some(Packet::ConnAck(answer)), _) if event.outcome.arrived() => {
                self.connections.insert(number);
                self.conduct.absent_since = None;
                let is_first = self.connections.len() == 1;
                is_first.then_some(Input::Connected { session_present: answer.session_present })
            }
            (Some(Packet::Publish(publish)), Some(topic)) if event.direction == Direction::Out => {
                self.mirror.published(at, &topic, &publish.payload);
                None
            }
            _ if !self.connections.contains(&number) || !event.outcome.arrived() => None,
            (Some(Packet::Publish(publish)), Some(topic)) => Some(Input::Message {
                topic,
                payload: publish.payload.clone(),
                retain: publish.retain,
            }),
            (Some(Packet::SubAck(_)), _) => Some(Input::Subscribed),
            _ => None,
        }
    }
}
