//! The two connections of a program: a short one for a retained message, and its lasting session.

use std::time::Duration;

use rumqttc::{MqttOptions, Packet, Publish, QoS};

use crate::window::Status;
use crate::workarounds::Connection;
use crate::{Board, Event, Outcome, States};

/// Takes `states` from the message that the broker retains on a topic. Returns whether there is one.
///
/// MQTT never says "nothing is retained". So this subscribes, and then sends a fence to itself. A
/// retained message arrives before the fence. It uses a connection of its own, with a clean
/// session: some brokers send no retained message for a subscription that a session already has.
pub fn restore(board: &Board, topic: &str, states: &mut States) -> Outcome<bool> {
    let id = format!("{}-restore", board.program.id);
    let fence = format!("fences/{id}");
    let (host, port) = board.options.broker_address();
    let mut options = MqttOptions::new(id, host, port);
    options.set_keep_alive(board.options.keep_alive());
    let (sender, packets) = crossbeam_channel::unbounded();
    let connection = connect(options, board, move |packet| {
        sender.send(packet).expect("the receiver outlives the connection");
    });
    let mut retained = None;
    for packet in &packets {
        match packet {
            Packet::ConnAck(_) => {
                connection.subscribe(topic, QoS::AtMostOnce)?;
                connection.subscribe(&fence, QoS::AtMostOnce)?;
                connection.publish(&fence, QoS::AtMostOnce, false, Vec::new())?;
            }
            Packet::Publish(message) if message.topic == topic => retained = board.read(&message),
            Packet::Publish(_fence) => break,
            _ => {}
        }
    }
    connection.close()?;

    let mut line = format!("Nothing to restore from {topic}");
    if let Some(restored) = retained.as_ref().and_then(|all| all.known(&states.sensors())) {
        states.update(&restored.sensors(), &restored);
        line = format!("Restored from {topic}: {restored}");
    }
    board.report(&line, |screen| screen.restored.push(line.clone()));
    Ok(retained.is_some())
}

/// A connection with a clean session makes the broker forget the persistent one, with its queue.
pub fn erase_session(mut options: MqttOptions) -> Outcome {
    options.set_clean_session(true);
    Connection::open(options, |_| {}).close()
}

/// Opens a connection that shows its failures on the board, and gives each packet to `receive`.
fn connect(
    options: MqttOptions,
    board: &Board,
    receive: impl Fn(Packet) + Send + 'static,
) -> Connection {
    let board = board.clone();
    Connection::open(options, move |result| match result {
        Ok(packet) => receive(packet),
        Err(error) => {
            let text = format!("Offline, retrying the broker at {}: {error}", address(&board));
            board.set_status(Status::Offline, text);
        }
    })
}

fn address(board: &Board) -> String {
    let (host, port) = board.options.broker_address();
    format!("{host}:{port}")
}

/// A program's persistent session. It connects again after each failure.
pub struct Session<'a> {
    board: &'a Board,
    connection: Connection,
    /// The one topic that the program publishes on. It subscribes to it, too, so each of its messages
    /// comes back as an *echo*.
    own_topic: String,
    awaited_echoes: usize,
}

impl<'a> Session<'a> {
    pub fn open(board: &'a Board) -> Self {
        let mut options = board.options.clone();
        options.set_clean_session(false);
        let inbox = board.clone();
        let connection = connect(options, board, move |packet| match packet {
            Packet::ConnAck(ack) => {
                inbox.send(Event::Connected { had_session: ack.session_present });
                let session = if ack.session_present { "resumed" } else { "new" };
                let text = format!("Online at {}, {session} session", address(&inbox));
                inbox.set_status(Status::Online, text);
            }
            Packet::Publish(message) => inbox.send(Event::Message(message)),
            _ => {}
        });
        Self { board, connection, own_topic: String::new(), awaited_echoes: 0 }
    }

    pub fn next_event(&mut self) -> Outcome<Event> {
        let event = self.board.events.recv()?;
        self.count_echoes(&event);
        Ok(event)
    }

    fn count_echoes(&mut self, event: &Event) {
        match event {
            // A new session has no subscription yet, so no earlier message will come back.
            Event::Connected { had_session: false } => self.awaited_echoes = 0,
            // Only a message from before the subscription arrives with the retain flag.
            Event::Message(message) if message.topic == self.own_topic && !message.retain => {
                self.awaited_echoes = self.awaited_echoes.saturating_sub(1);
            }
            _ => {}
        }
    }

    pub fn subscribe(&self, topic: &str, qos: QoS) -> Outcome {
        self.connection.subscribe(topic, qos)
    }

    pub fn publish(&mut self, topic: &str, qos: QoS, retain: bool, states: &States) -> Outcome {
        self.own_topic = topic.to_owned();
        self.awaited_echoes += 1;
        self.connection.publish(topic, qos, retain, states.to_json().into())
    }

    /// Whether this message on the program's own topic leaves the broker with wrong states. It does
    /// not if a newer message of the program is under way, as in a burst of clicks.
    pub fn needs_correction(&self, message: &Publish, states: &States) -> bool {
        self.board.read(message).as_ref() != Some(states) && self.awaited_echoes == 0
    }

    pub fn close(mut self) -> Outcome {
        // An echo that came only after the next start would spoil the count there.
        let mut unhandled = Vec::new();
        while self.awaited_echoes > 0
            && let Ok(event) = self.board.events.recv_timeout(Duration::from_secs(5))
        {
            self.count_echoes(&event);
            unhandled.push(event);
        }
        self.connection.close()?;
        // The broker has forgotten what it has just delivered, so that waits here for the next start.
        unhandled.extend(self.board.events.try_iter());
        for event in unhandled {
            if matches!(&event, Event::Message(message) if message.topic != self.own_topic) {
                self.board.send(event);
            }
        }
        Ok(())
    }
}
