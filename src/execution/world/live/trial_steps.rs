//! Carries out a [`TrialRequest`] of `twinboard test` in the live world.

use tokio::sync::watch;
use twinboard_configuration::system::NodeName;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::Message;
use twinboard_messaging::net::{CableConnector, ClosedPorts, SharedCable, Target};

use super::World;
use super::broker::BrokerNode;
use super::command::CommandNode;
use super::host::LiveNode;
use super::private_port;
use crate::engine::RunningBroker;
use crate::trace::Event;
use crate::world::request::TrialRequest;

impl World {
    pub(super) async fn carry_out_trial_step(
        &mut self,
        request: TrialRequest,
    ) -> Result<(), String> {
        match request {
            TrialRequest::AskToStop(program) => self.command_named(&program)?.ask_to_stop(),
            TrialRequest::WatchClosedPorts { broker, program } => {
                // The program may connect to the broker's ports, or to its cable.
                let program_cable = &self.command_named(&program)?.cable;
                let address = program_cable.addresses().next();
                let cable = program_cable.named.cable.clone();
                let broker = self.broker_named(&broker)?;
                let addresses = broker.ports.addresses().iter().copied().chain(address);
                broker.closed_ports =
                    Some(ClosedPorts::watch(addresses, cable).map_err(|error| error.to_string())?);
            }
            TrialRequest::Refuse(cable) => {
                self.cable(&cable).ok_or(format!("there is no cable {cable}"))?.cable.refuse();
                self.record_now(Event::Cable { cable, command: CableCommand::Reset });
            }
            TrialRequest::Publish { broker, messages } => self.publish(&broker, messages).await?,
        }
        Ok(())
    }

    /// Publishes messages directly at a broker. They are in the trace, but they pass no fault and
    /// need no login of the config file.
    async fn publish(&mut self, broker: &NodeName, messages: Vec<Message>) -> Result<(), String> {
        let observers = self.observers.clone();
        let broker = self.broker_named(broker)?;
        let address = broker
            .running
            .as_ref()
            .and_then(RunningBroker::address)
            .ok_or("the broker does not run")?;
        let connector = CableConnector {
            cable: SharedCable::default(),
            target: watch::channel(Target::Addr(address)).1,
            observer: observers.observer(&broker.front.named.cable_ends),
        };
        let is_native = matches!(broker.running, Some(RunningBroker::Native(_)));
        let login = is_native.then(private_port::login);
        connector
            .publish(TrialRequest::PUBLISHER, login, messages)
            .await
            .map_err(|error| error.to_string())
    }

    /// The user's program with this name.
    fn command_named(&mut self, name: &NodeName) -> Result<&mut CommandNode, String> {
        match self.node_mut(self.system.node_index(name)?) {
            LiveNode::Command(command) => Ok(command),
            _ => Err(format!("{name} is not one of your programs")),
        }
    }

    fn broker_named(&mut self, name: &NodeName) -> Result<&mut BrokerNode, String> {
        match self.node_mut(self.system.node_index(name)?) {
            LiveNode::Broker(broker) => Ok(broker),
            _ => Err(format!("{name} is not a broker")),
        }
    }
}
