//! Looks after all of the user's own programs in the live world: passes their packets on to their
//! nodes (`command.rs`), and notices when their processes end.
//!
//! The port of such a program's cable is closed while its broker is down, so that the program is
//! refused as it would be without the lab.

pub(super) mod environment;
pub(super) mod successors;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use twinboard_configuration::system::{
    Action, CableName, HostName, NodeIndex, NodeName, Role, Target,
};
use twinboard_messaging::broker::{Input, StateChange};
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::net::RetainedQuery;

use super::World;
use super::host::LiveNode;
use crate::engine::RunningBroker;
use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Entry, Event};
use crate::world::backend::WorldBackend;
use crate::world::console;
use crate::world::snapshot::RunState;

/// How long the DISCONNECT of a stopped program may be on its way to the broker.
const DISCONNECT_TIME: Duration = Duration::from_secs(2);

impl World {
    /// Before a program of the user first runs in place of a built-in one, ends the session of their
    /// client id. It would get messages to which only the built-in program has subscribed.
    pub(super) async fn end_inherited_session(&mut self, index: NodeIndex) {
        let system = Arc::clone(&self.system);
        let node = system.node(index);
        let Role::Program(program) = &node.role else { return };
        if program.setup.is_built_in() {
            self.ran_built_in.insert(node.name.clone());
        } else if self.ran_built_in.remove(&node.name) {
            for broker in self.targets_of(index) {
                if let Err(why) =
                    self.end_session(broker, &program.setup.facts.session.client_id).await
                {
                    let text =
                        format!("{} may get the session of the built-in program: {why}", node.name);
                    self.record_now(Event::Note(text));
                }
            }
        }
    }

    async fn end_session(&mut self, index: NodeIndex, client: &ClientId) -> Result<(), String> {
        let running = match self.node(index) {
            LiveNode::Broker(broker) if broker.run == RunState::Running => broker.running.as_ref(),
            _ => None,
        };
        if let Some(RunningBroker::Native(_)) = running {
            // A client that is still connected would keep its session.
            let disconnected = async {
                while let Some(status) = self.broker_status(index).await
                    && status.sessions.iter().any(|own| own.client == *client && own.connected)
                {
                    sleep(DISCONNECT_TIME / 100).await;
                }
            };
            timeout(DISCONNECT_TIME, disconnected).await.map_err(|_| "its client id is in use")?;
            return self.send_to_broker(index, Input::EndSession { client: client.clone() });
        }
        // Other engines end a session when its client id connects with a clean one.
        let address =
            running.and_then(RunningBroker::address).ok_or("the lab does not reach its broker")?;
        let query =
            RetainedQuery { client_id: client.to_string(), filters: Vec::new(), silence: None };
        query.ask(address).await.map_err(|error| error.to_string())?;
        let board = self.system.hosts[index.host].name.clone();
        self.record_now(
            Fact::Broker { board, change: StateChange::SessionEnded(client.clone()) }.into(),
        );
        Ok(())
    }

    /// If a trace entry is about a connection of a user's program, updates what that program shows,
    /// and records the changes.
    pub(super) fn observe(&mut self, entry: &Entry) {
        let connection = match &entry.event {
            Event::Packet(packet) => &packet.connection,
            Event::ConnectionEnded { connection, .. } => connection,
            event => {
                if let Some(&Fact::ClosedByClient { connection }) = event.fact() {
                    self.observe_closing(connection);
                }
                return;
            }
        };
        let program = match &connection.dialer {
            Endpoint::Program(program) => program,
            Endpoint::Client(_) | Endpoint::Outside(_) => {
                return self.observe_outside_client(entry);
            }
            Endpoint::Board(_) | Endpoint::Balancer(_) => return,
        };
        let Some(index) = self.commands.get(program).copied() else { return };
        let LiveNode::Command(command) = self.node_mut(index) else { return };
        for event in command.observe(entry.at, &entry.event) {
            self.add(entry.at, Event::Program { program: program.clone(), event });
        }
    }

    /// Notices the programs that have ended by themselves, or have done their work.
    pub(super) async fn check_programs(&mut self) {
        for (name, index) in self.commands.clone() {
            let now = self.clock.now();
            let LiveNode::Command(command) = self.node_mut(index) else { continue };
            if command.has_stopped().await {
                self.record_now(Event::Node { node: name, action: Action::Stop });
            } else if let Some(how) = command.check_exit(now).await {
                let is_success = command.run == RunState::Stopped;
                self.record_now(Event::Note(format!("{name} {how}")));
                self.record_now(Fact::ProgramEnded { program: name, is_success }.into());
            }
        }
        self.follow_brokers().await;
        console::end_finished(self).await;
    }

    /// The brokers and balancers of the system that a program connects to.
    pub(super) fn targets_of(&self, program: NodeIndex) -> Vec<NodeIndex> {
        let Role::Program(settings) = &self.system.node(program).role else { return Vec::new() };
        let nodes = settings.targets().filter_map(|target| match target {
            Target::Node(name) => self.system.node_index(name).ok(),
            Target::Outside(_) => None,
        });
        nodes.collect()
    }

    /// Closes the ports of programs while their brokers are down, and notes which programs could be
    /// connected.
    pub(super) async fn follow_brokers(&mut self) {
        for (name, index) in self.commands.clone() {
            let targets = self.targets_of(index);
            // A broker outside the system is assumed to run.
            let has_broker = targets.is_empty()
                || targets.iter().any(|target| *self.node(*target).run() == RunState::Running);
            for target in targets {
                let node = self.node(target);
                let broker = self.system.node(target).name.clone();
                let listeners = if node.run().is_alive() { node.targets() } else { None };
                let listeners = listeners.unwrap_or_default();
                // A program that sends lines of text needs the broker's translator to MQTT.
                let text = match node {
                    LiveNode::Broker(broker) => Some(Arc::clone(&broker.text)),
                    LiveNode::Program(_) | LiveNode::Command(_) | LiveNode::Balancer(_) => None,
                };
                if let LiveNode::Command(command) = self.node_mut(index)
                    && let Err(error) = command.set_open(&broker, &listeners, text).await
                {
                    self.record.last_error =
                        Some(format!("the port of {name} cannot be opened again: {error}"));
                }
            }
            let now = self.clock.now();
            if let LiveNode::Command(command) = self.node_mut(index) {
                command.note_absence(now, has_broker);
            }
        }
    }

    /// Fails if a fault on this cable may miss its program: the program runs and has never used the
    /// cable, while an unknown client (a stranger) is connected to its broker.
    pub(super) fn check_program_is_on(&mut self, cable: &CableName) -> Result<(), String> {
        let Some(&index) = self.commands.get(&NodeName::new(cable.as_str())) else { return Ok(()) };
        let boards = self
            .targets_of(index)
            .into_iter()
            .map(|target| HostName::new(self.system.node(target).name.as_str()));
        let boards: Vec<_> = boards.collect();
        let mut connected =
            self.record.ledger.clients.iter().filter(|client| client.connection.is_some());
        let has_stranger =
            connected.any(|client| boards.iter().any(|board| client.is_stranger_at(Some(board))));
        drop(connected);
        match self.node_mut(index) {
            LiveNode::Command(command)
                if has_stranger && command.run.is_alive() && !command.conduct.has_connected =>
            {
                command.conduct.is_fault_missed = true;
                Err(format!(
                    "{cable} has not used its cable, and may be one of the clients that belong to \
                     no known program: let it use MQTT_PORT, or write its client id in `client_id`"
                ))
            }
            _ => Ok(()),
        }
    }
}
