//! Tells a built-in program at rumqttd whether the bridge of its broker is connected. Other brokers
//! publish that under `$SYS`, but rumqttd closes the connection of a client that subscribes there.
//! So the lab gives the program those messages directly, from the state of the relay.

use std::time::Duration;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::{Broker, Target};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::{Input, Output, Program, ProgramState};

use super::World;
use super::host::LiveNode;

/// The index and the topic of the bridge whose state this broker cannot give to its programs.
pub(super) fn unpublished_state(broker: &Broker) -> Option<(usize, Topic)> {
    if broker.engine != Engine::Rumqttd {
        return None;
    }
    let (index, bridge) = broker.notifying_bridge()?;
    let topic = bridge.notification_topic();
    if topic.is_dollar() { Some((index, topic)) } else { None }
}

impl World {
    pub(super) fn tell_bridge_states(&mut self) {
        for (index, host, broker) in self.system.brokers() {
            let Some((bridge, topic)) = unpublished_state(broker) else { continue };
            let LiveNode::Broker(node) = self.node(index) else { continue };
            let is_connected = node.relays.is_connected(bridge);
            for (index, _, program) in self.system.programs() {
                if matches!(&program.target, Target::Node(to) if to.as_str() == host.name.as_str())
                    && program.setup.is_built_in()
                    && let LiveNode::Program(node) = &mut self.hosts[index.host].nodes[index.node]
                {
                    node.tell_bridge_state(&topic, is_connected);
                }
            }
        }
    }
}

/// The message with which a broker would report the state.
pub(super) fn notification(topic: &Topic, is_connected: bool) -> Input {
    let payload = if is_connected { "1" } else { "0" };
    Input::Message { topic: topic.clone(), payload: payload.into(), retain: true }
}

/// A program whose subscription to the bridge's state stays here. As from a broker, it gets the
/// last [`notification`] after each SUBACK, and none while it is offline.
#[derive(Clone)]
pub(super) struct WithBridgeState {
    program: Box<dyn Program>,
    topic: Topic,
    last_notification: Option<Input>,
    wants_state: bool,
    is_subscribed: bool,
}

impl WithBridgeState {
    pub(super) fn new(program: Box<dyn Program>, topic: Topic) -> Self {
        Self { program, topic, last_notification: None, wants_state: false, is_subscribed: false }
    }

    fn notify(&mut self, now: Duration) -> Vec<Output> {
        match &self.last_notification {
            Some(input) if self.is_subscribed => self.program.handle(now, input.clone()),
            _ => Vec::new(),
        }
    }
}

impl Program for WithBridgeState {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        if matches!(&input, Input::Message { topic, .. } if *topic == self.topic) {
            self.last_notification = Some(input);
            return self.notify(now);
        }
        if matches!(input, Input::Disconnected { .. }) {
            self.is_subscribed = false;
        }
        let is_suback = input == Input::Subscribed;
        let mut outputs = self.program.handle(now, input);
        for output in &mut outputs {
            if let Output::Subscribe(filters) = output {
                let requested = filters.len();
                filters.retain(|(filter, _)| filter.as_str() != self.topic.as_str());
                self.wants_state |= filters.len() < requested;
            }
        }
        if is_suback && self.wants_state {
            self.is_subscribed = true;
            outputs.extend(self.notify(now));
        }
        outputs
    }

    fn deadline(&self) -> Option<Duration> {
        self.program.deadline()
    }

    fn is_finished(&self) -> bool {
        self.program.is_finished()
    }

    fn state(&self) -> &ProgramState {
        self.program.state()
    }
}
