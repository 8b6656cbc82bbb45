//! The two connections of a program: a short one for a retained message, and the lasting one.

use std::time::Duration;
use std::{env, thread};

use rumqttc::Event::{Incoming, Outgoing};
use rumqttc::Outgoing::Disconnect;
use rumqttc::{Client, Connection, ConnectionError, MqttOptions, Packet, Publish, QoS};

use crate::{Board, Event, Outcome, States};

/// This many messages can wait while the program is offline. Then `publish` waits for the broker.
const QUEUE_LENGTH: usize = 1000;
/// The largest packet of MQTT. By default, rumqttc disconnects at a message of more than 10 kB.
const MAX_PACKET_SIZE: usize = 268_435_455;

/// The options for the broker on this machine, or for the one in `MQTT_HOST` and `MQTT_PORT`.
pub fn options(client_id: &str, default_port: u16) -> Outcome<MqttOptions> {
    let host = env::var("MQTT_HOST").unwrap_or("127.0.0.1".to_owned());
    let port = match env::var("MQTT_PORT") {
        Ok(text) => text.trim().parse().map_err(|_| format!("MQTT_PORT {text:?} is not a port"))?,
        Err(_) => default_port,
    };
    Ok(options_for(client_id, (host, port)))
}

fn options_for(client_id: &str, (host, port): (String, u16)) -> MqttOptions {
    let mut options = MqttOptions::new(client_id, host, port);
    options.set_keep_alive(Duration::from_secs(5));
    options.set_max_packet_size(MAX_PACKET_SIZE, MAX_PACKET_SIZE);
    options
}

/// Reads the states that the broker retains on a topic, if it has any.
///
/// MQTT never says "nothing is retained". So this subscribes, and then sends a fence to itself. A
/// retained message arrives before the fence. It uses a connection of its own, with a clean
/// session: some brokers send no retained message for a subscription that a session already has.
pub fn read_retained(options: &MqttOptions, topic: &str, board: &Board) -> Outcome<Option<States>> {
    let client_id = format!("{}-restore", options.client_id());
    let fence = format!("fences/{client_id}");
    let mut options = options_for(&client_id, options.broker_address());
    options.set_clean_session(true);
    let (client, mut connection) = Client::new(options.clone(), QUEUE_LENGTH);
    let mut retained = None;
    for event in connection.iter() {
        match event {
            Ok(Incoming(Packet::ConnAck(_))) => {
                client.subscribe(topic, QoS::AtMostOnce)?;
                client.subscribe(&fence, QoS::AtMostOnce)?;
                client.publish(&fence, QoS::AtMostOnce, false, "end")?;
            }
            Ok(Incoming(Packet::Publish(message))) if message.topic == topic => {
                retained = board.read(&message);
            }
            Ok(Incoming(Packet::Publish(_fence))) => client.disconnect()?,
            Ok(Outgoing(Disconnect)) => break,
            Ok(_) => {}
            Err(error) => pause_offline(&options, &error, board),
        }
    }
    Ok(retained)
}

/// Connects in a thread, which turns packets into [`Event`]s, and reconnects after each failure.
pub fn connect(options: MqttOptions, board: &Board) -> Client {
    let (client, mut connection) = Client::new(options.clone(), QUEUE_LENGTH);
    let board = board.clone();
    thread::spawn(move || {
        while let Ok(event) = connection.recv() {
            match event {
                Ok(Incoming(Packet::ConnAck(_))) => {
                    accept_any_pubrel(&mut connection);
                    board.screen.set_connection(true, format!("Online at {}", address(&options)));
                    board.send(Event::Connected);
                }
                Ok(Incoming(Packet::Publish(message))) => board.send(Event::Message(message)),
                Ok(_) => {}
                Err(error) => pause_offline(&options, &error, &board),
            }
        }
    });
    client
}

/// Says why the program is offline, and waits. Otherwise, rumqttc would reconnect without a pause.
fn pause_offline(options: &MqttOptions, error: &ConnectionError, board: &Board) {
    let address = address(options);
    board
        .screen
        .set_connection(false, format!("Offline, retrying the broker at {address}: {error}"));
    thread::sleep(Duration::from_secs(1));
}

fn address(options: &MqttOptions) -> String {
    let (host, port) = options.broker_address();
    format!("{host}:{port}")
}

/// Works around a bug of rumqttc. You need not understand this to understand the programs.
///
/// A QoS 2 message takes four packets: PUBLISH, PUBREC, PUBREL, PUBCOMP. After a cut, the broker
/// repeats its PUBREL. rumqttc has forgotten that packet id, and would disconnect at it each time.
/// So this makes it believe that it has received a PUBLISH with every id.
fn accept_any_pubrel(connection: &mut Connection) {
    let state = &mut connection.eventloop.state;
    let real_events = state.events.len();
    for pkid in 1..=u16::MAX {
        let pretended = Publish { pkid, ..Publish::new("", QoS::ExactlyOnce, []) };
        // The result is a PUBREC, which must not be sent.
        let _ = state.handle_incoming_packet(Packet::Publish(pretended));
        state.events.truncate(real_events);
    }
}
