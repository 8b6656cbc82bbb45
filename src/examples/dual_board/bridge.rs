//! The bridge is a client of each broker, with a persistent session. It subscribes to the topics
//! of its rules at one broker, and publishes what arrives at the other.
//!
//! A cut ends both connections. Then the brokers queue the messages in the bridge's sessions.

use std::collections::VecDeque;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender};
use egui::{Context, ViewportId, mutex::Mutex};
use rumqttc::{MqttOptions, Packet, QoS};
use shared::workarounds::Connection;
use shared::{Outcome, States};

use crate::config::{Config, Side};

#[derive(Clone, PartialEq)]
pub struct Message {
    /// The broker at which it was published.
    pub side: Side,
    pub topic: String,
    pub payload: Vec<u8>,
    /// Whether it is no new message, but the retained one that a new subscription brings.
    pub is_old: bool,
}

/// What the bridge's window shows.
#[derive(Default)]
pub struct Log {
    pub is_cut: bool,
    pub waiting: List,
    pub lost: List,
    pub crossed: List,
}

/// A number of messages, and a line for each of the last 100.
#[derive(Default)]
pub struct List {
    pub count: usize,
    pub lines: VecDeque<String>,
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
    context: Context,
}

impl Bridge {
    pub fn new(config: Config, context: Context) -> Self {
        let (sender, arrivals) = crossbeam_channel::unbounded();
        let (connections, own_copies) = (Vec::new(), Vec::new());
        Self { config, connections, sender, arrivals, own_copies, log: Arc::default(), context }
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
                    let message = Message { side, topic, payload, is_old: publish.retain };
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
        self.report("Connected", |log| {
            log.is_cut = false;
            log.waiting = List::default();
        });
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
        let note = if message.is_old { " (retained)" } else { "" };
        let line = format!("to {to}{note}: {}", describe(&message));
        self.report(&format!("Crossed {line}"), |log| log.crossed.add(line));
        if self.config.rule_for(to, &message.topic).is_some() {
            self.own_copies.push(Message { side: to, is_old: false, ..message });
        }
        Ok(())
    }

    pub fn is_cut(&self) -> bool {
        self.connections.is_empty()
    }

    pub fn cut(&mut self) -> Outcome {
        for (side, connection) in Side::BOTH.into_iter().zip(self.connections.drain(..)) {
            for rule in self.config.rules_from(side) {
                if rule.qos == QoS::AtMostOnce {
                    connection.drop_while_away(&rule.pattern)?;
                }
            }
            connection.close()?;
        }
        self.report("Cut", |log| log.is_cut = true);
        Ok(())
    }

    /// Lists a message that was published during a cut. The bridge itself does not get it now.
    pub fn note_missed(&self, message: &Message) {
        let Some(rule) = self.config.rule_for(message.side, &message.topic) else { return };
        let line = format!("at {}: {}", message.side, describe(message));
        if rule.qos == QoS::AtMostOnce {
            self.report(&format!("Lost {line}"), |log| log.lost.add(line));
        } else {
            self.report(&format!("Waiting {line}"), |log| log.waiting.add(line));
        }
    }

    /// Cuts the bridge, and forgets everything.
    pub fn erase(&mut self) -> Outcome {
        self.cut()?;
        for side in Side::BOTH {
            shared::erase_session(self.options(side))?;
        }
        self.arrivals.try_iter().for_each(drop);
        self.own_copies.clear();
        self.report("Reset", |log| *log = Log { is_cut: true, ..Log::default() });
        Ok(())
    }

    /// Prints a line, and changes what the window shows.
    fn report(&self, line: &str, change: impl FnOnce(&mut Log)) {
        change(&mut self.log.lock());
        println!("[bridge] {line}");
        self.context.request_repaint_of(ViewportId::ROOT);
    }
}

impl List {
    fn add(&mut self, line: String) {
        self.count += 1;
        self.lines.push_back(line);
        if self.lines.len() > 100 {
            self.lines.pop_front();
        }
    }
}

/// Any client can publish anything, so the text is cut short, and cannot control the terminal.
fn describe(message: &Message) -> String {
    let payload = match States::from_json(&message.payload) {
        Ok(states) => states.to_string(),
        Err(_) => String::from_utf8_lossy(&message.payload).into_owned(),
    };
    format!("{:.80}  {payload:.120}", message.topic).replace(char::is_control, " ")
}
