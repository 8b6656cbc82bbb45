//! Notices the [successors](crate::world::lab_view::Successor) of built-in programs, and works out
//! from their packets what they show.

use std::time::Duration;

use twinboard_configuration::system::{NodeIndex, NodeName, Program, Target};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::program::command::Mirror;
use twinboard_messaging::program::{self, Input, Program as _, ProgramState};

use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Entry, Event, PacketEvent};
use crate::verdict::Client;
use crate::world::lab_view::Successor;
use crate::world::live::World;
use crate::world::live::host::LiveNode;

/// The connection of a successor, and what its packets show.
pub(crate) struct FollowedSuccessor {
    connection: u64,
    mirror: Mirror,
    /// See [`Successor::started_at`].
    started_at: Option<Duration>,
    /// Whether the client itself has ended the connection, as it does when its process ends.
    has_left: bool,
}

impl FollowedSuccessor {
    pub(crate) fn state(&self) -> &ProgramState {
        self.mirror.state()
    }

    /// Follows a PUBLISH or a DISCONNECT of its connection. Returns the changes of its sensors.
    fn observe(&mut self, at: Duration, event: &PacketEvent) -> Vec<program::Event> {
        self.has_left |= event.direction == Direction::Out
            && matches!(event.packet(), Some(Packet::Disconnect(_)));
        let (Some(publish), Some(topic)) = (event.publish(), event.topic()) else {
            return Vec::new();
        };
        let before = self.mirror.state().clone();
        if event.direction == Direction::Out {
            self.mirror.published(at, topic, &publish.payload);
        } else if event.outcome.arrived() {
            let payload = publish.payload.clone();
            let message = Input::Message { topic: topic.clone(), payload, retain: publish.retain };
            self.mirror.handle(at, message);
        }
        program::Event::between(&before, self.mirror.state())
    }

    /// Updates the sensors in `state` that the successor's packets have shown.
    fn leave_states_to(&self, state: &mut ProgramState) {
        for sensor in state.own_sensors.iter_mut().chain(&mut state.remote_sensors) {
            let mut known = self.state().sensors().filter(|seen| seen.origin.is_some());
            if let Some(seen) = known.find(|seen| seen.place == sensor.place) {
                sensor.clone_from(seen);
            }
        }
    }
}

impl World {
    /// Follows a trace entry of a client from outside, which may be or become a successor.
    pub(super) fn observe_outside_client(&mut self, entry: &Entry) {
        let Event::Packet(event) = &entry.event else { return self.follow_successors(entry.at) };
        if let Some(Packet::ConnAck(_)) = event.packet() {
            return self.follow_successors(entry.at);
        }
        let Some(&index) = self.successors.get(&event.connection.number) else { return };
        let program = self.system.node(index).name.clone();
        let LiveNode::Program(node) = self.node_mut(index) else { return };
        let Some(successor) = &mut node.successor else { return };
        for event in successor.observe(entry.at, event) {
            self.add(entry.at, Event::Program { program: program.clone(), event });
        }
    }

    /// Notes that a client has closed its end of a connection.
    pub(super) fn observe_closing(&mut self, connection: u64) {
        if let Some(&index) = self.successors.get(&connection)
            && let LiveNode::Program(node) = self.node_mut(index)
            && let Some(successor) = &mut node.successor
        {
            successor.has_left = true;
        }
    }

    /// Records for each built-in program whether a successor has come or gone.
    pub(in crate::world::live) fn follow_successors(&mut self, at: Duration) {
        let system = self.system.clone();
        self.successors.clear();
        for (index, name, program) in system.programs() {
            let connection = self.find_successor(index, program).and_then(|it| it.connection);
            self.successors.extend(connection.map(|number| (number, index)));
            let LiveNode::Program(node) = self.node_mut(index) else { continue };
            if node.successor.as_ref().map(|successor| successor.connection) == connection {
                continue;
            }
            if let Some(earlier) = node.successor.take() {
                earlier.leave_states_to(&mut node.state);
                node.awaits_successor = !earlier.has_left && !node.run.is_alive();
            }
            let started_at = if node.awaits_successor { None } else { Some(at) };
            node.successor = connection.map(|connection| {
                let mut mirror = Mirror::in_place_of(&program.setup);
                // No view says whether the session of a successor was resumed.
                mirror.handle(at, Input::Connected { session_present: false });
                FollowedSuccessor { connection, mirror, started_at, has_left: false }
            });
            self.add(at, Fact::Successor { program: name.clone(), connection }.into());
        }
    }

    /// The client from outside that is connected in the place of this program, which does not run.
    fn find_successor(&self, index: NodeIndex, program: &Program) -> Option<&Client> {
        let LiveNode::Program(node) = self.node(index) else { return None };
        let has_power = self.hosts[index.host].power;
        if node.run.is_alive() || !has_power || !program.setup.is_built_in() {
            return None;
        }
        let is_its_broker = |broker: &Endpoint| {
            let mut targets = program.targets();
            targets.any(|it| matches!(it, Target::Node(name) if name.as_str() == broker.name()))
        };
        self.record.ledger.clients.iter().find(|client| {
            client.session.client == program.setup.facts.session.client_id
                && client.connection.is_some()
                && client.program.is_none()
                && is_its_broker(&client.session.broker)
        })
    }

    /// The programs whose successors are expected back, for a snapshot.
    pub(in crate::world::live) fn offline_successors(&self) -> Vec<NodeName> {
        let programs = self.system.programs().filter(|(index, ..)| {
            matches!(self.node(*index), LiveNode::Program(it) if it.awaits_successor && it.successor.is_none())
        });
        programs.map(|(_, name, _)| name.clone()).collect()
    }

    /// The successors, for a snapshot.
    pub(in crate::world::live) fn successor_views(
        &self,
    ) -> impl Iterator<Item = (NodeName, Successor)> {
        self.system.programs().filter_map(|(index, name, program)| {
            let client = self.find_successor(index, program)?.clone();
            let LiveNode::Program(node) = self.node(index) else { return None };
            let started_at = node.successor.as_ref().and_then(|successor| successor.started_at);
            Some((name.clone(), Successor { client, built_in: node.run.clone(), started_at }))
        })
    }
}
