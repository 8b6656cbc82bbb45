//! Starts, freezes and ends a built-in program in the live world. `program::driver` runs it as a
//! task with a real MQTT client. The user's own programs are in `command.rs`.

use std::io;

use tokio::sync::watch;
use twinboard_configuration::system::NodeName;
use twinboard_configuration::system::{Program, System, Target};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::program::driver::ClientKind;
use twinboard_messaging::program::sensors::handover::Handover;
use twinboard_messaging::program::{ConnectionState, ProgramState, driver};
use twinboard_messaging::text::joined;

use super::WorldContext;
use super::bridge_state::{WithBridgeState, notification, unpublished_state};
use super::broker::seed;
use super::cables::{DialledCable, ObserverFactory};
use super::own_programs::successors::FollowedSuccessor;
use super::remote_client::RemoteClient;
use super::waiting_counter::{TallyState, WaitingCounter};
use crate::trace::Endpoint;
use crate::world::live::reports::WorldReport;
use crate::world::snapshot::RunState;

/// A built-in program with its cable, which outlasts its restarts.
pub(crate) struct ProgramNode {
    /// `None` while it does not run.
    pub handle: Option<driver::Handle>,
    pub run: RunState,
    /// What it showed when it last ran.
    pub state: ProgramState,
    /// The client that has taken its place while it does not run.
    pub successor: Option<FollowedSuccessor>,
    /// Whether its last successor has lost its connection without leaving, and so will be back.
    pub awaits_successor: bool,
    pub cable: DialledCable,
    /// Whether its bridge is connected, as the lab has last told its present process.
    told_bridge_state: Option<bool>,
}

impl ProgramNode {
    /// A program that does not run yet.
    ///
    /// # Errors
    /// If there is no free port on loopback.
    pub(crate) fn new(
        system: &System,
        name: &NodeName,
        program: &Program,
        observers: &ObserverFactory,
    ) -> io::Result<Self> {
        let dialer = Endpoint::Program(name.clone());
        let targets = program.destinations().collect();
        let tls = None;
        let mut cable = DialledCable::new(system, name.as_str(), dialer, targets, tls, observers)?;
        if program.link.http {
            cable.serve_http(system, observers)?;
        }
        let run = RunState::Stopped;
        let state = ProgramState::default();
        Ok(Self {
            handle: None,
            run,
            state,
            successor: None,
            awaits_successor: false,
            cable,
            told_bridge_state: None,
        })
    }

    /// What it shows, or showed when it last ran.
    pub(crate) fn state(&self) -> ProgramState {
        let Some(handle) = &self.handle else { return self.state.clone() };
        ProgramState::clone(&handle.state())
    }

    /// Starts the program with an empty memory or a `handover`, unless it runs already. A counter
    /// first waits for its `tallies`.
    pub(crate) fn start(
        &mut self,
        name: &NodeName,
        program: &Program,
        tallies: Vec<TallyState>,
        handover: Option<Handover>,
        context: &WorldContext<'_>,
    ) {
        if self.handle.is_some() {
            return;
        }
        let link = program.link.clone();
        let name = name.clone();
        let reports = context.reports.clone();
        let clock = context.clock;
        let report = move |report| match report {
            driver::Report::State(_) => reports.signal_change(),
            driver::Report::Event { at, event } => {
                reports.send(WorldReport::Program { at, program: name.clone(), event });
            }
        };
        let session = program.setup.session(link.clone());
        // Programs use rumqttc. MQTT 5 and the console use Twinboard's own client.
        let kind = if session.options.level == ProtocolLevel::V5 || !program.setup.is_built_in() {
            ClientKind::Session
        } else if !program.setup.facts.sensors.is_empty()
            && program.targets().any(|target| context.system.is_rumqttd(target))
        {
            let is_plain = program.targets().all(|target| context.system.is_plain_rumqttd(target));
            ClientKind::RumqttcAtRumqttd { keeps_handshakes: !is_plain }
        } else {
            ClientKind::Rumqttc
        };
        let program = WaitingCounter::wrap(self.new_process(context, program, handover), tallies);
        let (_, addresses) = watch::channel(self.cable.addresses().collect());
        let clock = move || clock.now();
        let handle = driver::spawn(link.limits(), program, session, kind, addresses, clock, report);
        self.handle = Some(handle);
        self.told_bridge_state = None;
        self.awaits_successor = false;
        self.run = RunState::Running;
    }

    fn new_process(
        &self,
        context: &WorldContext<'_>,
        program: &Program,
        handover: Option<Handover>,
    ) -> Box<dyn twinboard_messaging::program::Program> {
        let system = context.system;
        let mut process = system.new_program(program, seed());
        if let Some(handover) = handover {
            process.take_over(handover);
        }
        if let Some((_, topic)) = system.target_broker(&program.target).and_then(unpublished_state)
        {
            process = Box::new(WithBridgeState::new(process, topic));
        }
        let addresses = system.remote_targets(program);
        if addresses.is_empty() {
            return process;
        }
        let mut brokers = program.targets().filter_map(|target| match target {
            Target::Node(name) => system.find(name)?.as_broker(),
            Target::Outside(_) => None,
        });
        Box::new(RemoteClient {
            program: process,
            cable: self.cable.named.cable.clone(),
            address: joined(addresses, "or"),
            unread_sensors: context.unread_sensors.cloned(),
            has_tls: brokers.any(|broker| broker.cafile.is_some()),
        })
    }

    /// Stops the program cleanly or kills it.
    pub(crate) async fn end(&mut self, cleanly: bool) {
        if let Some(handle) = self.handle.take() {
            let state = handle.watch_state();
            self.run = RunState::ended(cleanly);
            if cleanly {
                handle.stop().await;
            } else {
                handle.kill().await;
            }
            // Messages and acknowledgements may still have arrived while it stopped.
            self.state = ProgramState::clone(&state.borrow());
            self.state.connection = ConnectionState::default();
        }
    }

    /// Whether its task has ended by itself.
    pub(crate) fn has_ended(&self) -> bool {
        self.handle.as_ref().is_some_and(driver::Handle::has_ended)
    }

    /// Marks the program as failed, after its task has ended by itself.
    pub(crate) fn mark_failed(&mut self, why: String) {
        self.state = ProgramState { connection: ConnectionState::default(), ..self.state() };
        self.handle = None;
        self.run = RunState::Failed(why);
    }

    /// Freezes or thaws the program.
    pub(crate) fn freeze(&mut self, frozen: bool) {
        let Some(handle) = &self.handle else { return };
        if handle.gate.is_frozen() == frozen {
            return;
        }
        handle.gate.freeze(frozen);
        self.run = if frozen { RunState::Frozen } else { RunState::Running };
    }

    /// Tells the program a state of its bridge that is new to it. If the program is too busy, the
    /// next call tries again.
    pub(super) fn tell_bridge_state(&mut self, topic: &Topic, is_connected: bool) {
        if let Some(handle) = &self.handle
            && self.told_bridge_state != Some(is_connected)
            && handle.send(driver::Command::Input(notification(topic, is_connected))).is_ok()
        {
            self.told_bridge_state = Some(is_connected);
        }
    }

    /// Lets the program dial at once, if it waits.
    pub(crate) fn retry(&self) {
        if let Some(handle) = &self.handle
            && let Err(error) = handle.send(driver::Command::RetryNow)
        {
            tracing::debug!(%error, "a program cannot be told to dial at once");
        }
    }
}
