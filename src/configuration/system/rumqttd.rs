//! Checks in advance whether the clients of a system ask for something that the broker rumqttd does
//! not support, such as a subscription to a `$` topic. The user then gets an error that names the
//! program, balancer or script step, and not a client that reconnects for ever. Brokers of other
//! engines pass these checks. Bridges are checked in `conf/relay.rs`.

use twinboard_messaging::mqtt::{Message, QoS};
use twinboard_messaging::program::kind::Facts;

use super::{Broker, Node, Program, Role, System};
use crate::conf::Engine;
use crate::conf::compatibility::alternatives;
use crate::conf::rumqttd::{self, Refusal};
use crate::conf::scenario::StepAction;

impl System {
    /// # Errors
    /// For the first program, balancer or step that one of its rumqttd would turn away.
    pub(super) fn check_rumqttd_clients(&self) -> Result<(), String> {
        for node in self.hosts.iter().flat_map(|host| &host.nodes) {
            self.check_node(node)?;
        }
        for step in &self.steps {
            let StepAction::Message { program, message } = &step.action else { continue };
            let mut programs = self.programs();
            if let Some((.., sender)) = programs.find(|(_, name, _)| name.as_str() == program) {
                self.check_message(sender, message)
                    .map_err(|why| format!("the step in line {}: {why}", step.line))?;
            }
        }
        Ok(())
    }

    fn check_node(&self, node: &Node) -> Result<(), String> {
        let name = &node.name;
        match &node.role {
            // What a program of the user sends is known only when it runs.
            Role::Program(program) if program.setup.is_built_in() => {
                let mut brokers = self.brokers_of(program);
                brokers
                    .try_for_each(|broker| broker.check_client(&program.setup.facts))
                    .map_err(|why| format!("program {name}: {why}"))
            }
            Role::Balancer(balancer) => {
                let mut brokers =
                    balancer.targets.iter().filter_map(|(name, _)| self.find(name)?.as_broker());
                let health_check = Err(Refusal::DollarFilter("$health/…".to_owned()));
                brokers
                    .try_for_each(|broker| broker.explain(health_check.clone()))
                    .map_err(|why| format!("balancer {name} cannot check its brokers: {why}"))
            }
            Role::Program(_) | Role::Broker(_) => Ok(()),
        }
    }

    /// # Errors
    /// If the program has a rumqttd that does not take this message. The program would repeat it for ever.
    pub fn check_message(&self, sender: &Program, message: &Message) -> Result<(), String> {
        let check = rumqttd::check_message(&message.topic, &message.payload, message.qos);
        self.brokers_of(sender).try_for_each(|broker| broker.explain(check.clone()))
    }

    fn brokers_of<'a>(&'a self, program: &'a Program) -> impl Iterator<Item = &'a Broker> {
        program.targets().filter_map(|target| self.target_broker(target))
    }
}

impl Broker {
    /// # Errors
    /// If it is rumqttd, and would turn this client away.
    pub(super) fn check_client(&self, client: &Facts) -> Result<(), String> {
        self.explain(check_facts(client))
    }

    /// Turns a refusal into an error with advice if this broker is rumqttd, and ignores it
    /// otherwise.
    fn explain(&self, check: Result<(), Refusal>) -> Result<(), String> {
        match check {
            Err(refusal) if self.engine == Engine::Rumqttd => {
                Err(format!("{refusal}; {}", alternatives(&self.conf)))
            }
            _ => Ok(()),
        }
    }
}

fn check_facts(client: &Facts) -> Result<(), Refusal> {
    let session = &client.session;
    rumqttd::check_version(session.level)?;
    rumqttd::check_client_id(session.client_id.as_str())?;
    let will_topic = session.will.as_ref().map(|will| &will.topic);
    for topic in client.publishes.iter().map(|(topic, _)| topic).chain(will_topic) {
        rumqttd::check_topic(topic.as_str())?;
    }
    for (filter, qos) in &client.subscribes {
        rumqttd::check_subscription(
            filter.as_str(),
            *qos > QoS::AtMostOnce,
            session.clean_session,
        )?;
    }
    Ok(())
}
