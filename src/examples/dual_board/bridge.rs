//! The bridge is a client of each broker, with a persistent session. It subscribes to the topics
//! of its rules at one broker, and publishes what arrives at the other.
//!
//! A cut ends both connections. Then the brokers queue the messages in the bridge's sessions.

use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender};
use egui::{Context, mutex::Mutex};
use rumqttc::{MqttOptions, Packet, QoS};
use shared::Outcome;
use shared::workarounds::Connection;

use crate::config::{Config, Side};
use crate::log::Log;

#[derive(Clone, PartialEq)]
pub struct Message {
    /// The broker at which it was published.
    pub side: Side,
    pub topic: String,
    pub payload: Vec<u8>,
    /// Whether it is no new message, but the retained one that a new subscription brings.
    pub is_retained: bool,
}

pub struct Bridge {
    config: Config,
    /// One for each side, or none during a cut.
    connections: Vec<Connection>,
    sender: Sender<Message>,
    arrivals: Receiver<Message>,
    /// The bridge's own copies that its subscriptions will bring back to it.
    own_copies: Vec<Message>,
    pub log: Arc<Mutex<Log>>,
}

impl Bridge {
    pub fn new(config: Config, context: Context) -> Self {
        let (sender, arrivals) = crossbeam_channel::unbounded();
        let (connections, own_copies) = (Vec::new(), Vec::new());
        let log = Arc::new(Mutex::new(Log::new(context)));
        Self { config, connections, sender, arrivals, own_copies, log }
    }

    fn options(&self, side: Side) -> MqttOptions {
        let mut options = MqttOptions::new("bridge", "127.0.0.1", self.config.ports[side as usize]);
        options.set_clean_session(false);
        options
    }

    pub fn connect(&mut self) -> Outcome {
        for side in Side::BOTH {
            let sender = self.sender.clone();
            let connection = Connection::open(self.options(side), move |result| match result {
                Ok(Packet::Publish(publish)) => {
                    let (topic, payload) = (publish.topic, publish.payload.into());
                    let message = Message { side, topic, payload, is_retained: publish.retain };
                    sender.send(message).expect("the bridge stays");
                }
                Ok(_) => {}
                Err(error) => eprintln!("[bridge] Retrying {side}: {error}"),
            });
            for rule in self.config.rules_from(side) {
                connection.subscribe(&rule.pattern, rule.qos)?;
            }
            connection.wait_for_confirmations();
            self.connections.push(connection);
        }
        self.log.lock().note_connected();
        Ok(())
    }

    /// The messages to be copied. Those that arrive just before a cut stay here until its end.
    pub fn arrivals(&self) -> Receiver<Message> {
        if self.is_cut() { crossbeam_channel::never() } else { self.arrivals.clone() }
    }

    pub fn copy(&mut self, message: Message) -> Outcome {
        // An own copy is not copied back, so a rule with `both` does not loop.
        if let Some(index) = self.own_copies.iter().position(|echo| *echo == message) {
            self.own_copies.remove(index);
            return Ok(());
        }
        let rule = self.config.rule_for(message.side, &message.topic);
        let qos = rule.ok_or("the bridge has got a message that no rule asks for")?.qos;
        let to = message.side.other();
        // Each copy is retained: rumqttd does not tell a subscriber whether the original was.
        self.connections[to as usize].publish(
            &message.topic,
            qos,
            true,
            message.payload.clone(),
        )?;
        let mut log = self.log.lock();
        log.note_crossed(&message);
        if self.config.rule_for(to, &message.topic).is_some() {
            let own_copy = Message { side: to, is_retained: false, ..message };
            log.note_handled(&own_copy);
            self.own_copies.push(own_copy);
        }
        Ok(())
    }

    pub fn is_cut(&self) -> bool {
        self.log.lock().is_cut
    }

    pub fn cut(&mut self) -> Outcome {
        self.disconnect()?;
        self.log.lock().note_cut();
        Ok(())
    }

    fn disconnect(&mut self) -> Outcome {
        for (side, connection) in Side::BOTH.into_iter().zip(self.connections.drain(..)) {
            for rule in self.config.rules_from(side) {
                if rule.qos == QoS::AtMostOnce {
                    connection.drop_while_away(&rule.pattern)?;
                }
            }
            connection.close()?;
        }
        // With QoS 0, what is under way is lost, too.
        let survives = |message: &Message| {
            let rule = self.config.rule_for(message.side, &message.topic);
            rule.is_some_and(|rule| rule.qos != QoS::AtMostOnce)
        };
        self.own_copies.retain(survives);
        for message in Vec::from_iter(self.arrivals.try_iter().filter(survives)) {
            self.sender.send(message)?;
        }
        Ok(())
    }

    /// Gives the log what was published at the brokers, as far as a rule asks for it.
    pub fn note_published(&self, messages: &[Message]) {
        let mut log = self.log.lock();
        for message in messages {
            if let Some(rule) = self.config.rule_for(message.side, &message.topic) {
                log.note_published(message, rule.qos);
            }
        }
        log.note_look();
    }

    /// Disconnects, and forgets everything.
    pub fn erase(&mut self) -> Outcome {
        self.disconnect()?;
        for side in Side::BOTH {
            shared::erase_session(self.options(side))?;
        }
        self.arrivals.try_iter().for_each(drop);
        self.own_copies.clear();
        self.log.lock().reset();
        Ok(())
    }
}
