//! A store that cannot be written, in a live world: the test locks the database of a board.
//! Meanwhile the broker acknowledges nothing and reports the error; afterwards it continues.

use std::assert_matches;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::world::{BRIDGE, CARD1, DISPLAY, World, bridge, broker, dual_board, program};
use bytes::Bytes;
use rusqlite::Connection;
use twinboard_configuration::system::{Command, HostName, NodeName};
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::program::SensorName;

const TIMEOUT: Duration = Duration::from_secs(20);
const MESSAGES: usize = 20;

/// Locks the database of a board: commits fail until the connection is dropped.
fn lock_store(data: &Path, board: &str) -> Connection {
    let file = data.join("dual-board/state").join(board).join("broker.db");
    let lock = Connection::open(file).expect("a database");
    lock.busy_timeout(TIMEOUT).expect("an option");
    lock.execute_batch("BEGIN IMMEDIATE").expect("a lock");
    lock
}

fn address(world: &World, name: &str) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, broker(world.snapshot(), name).port).into()
}

fn wait_for_store_error(world: &mut World, name: &str) {
    world.wait_until("the broker reports a locked store", |snapshot| {
        let trouble = &broker(snapshot, name).store_trouble;
        trouble.as_ref().is_some_and(|reason| reason.contains("locked"))
    });
}

fn wait_for_store(world: &mut World, name: &str) {
    world.wait_until("the broker reports no error", |snapshot| {
        broker(snapshot, name).store_trouble.is_none()
    });
}

/// Waits until `count` messages are acknowledged, or for the timeout; returns their payloads.
fn acknowledged(client: &mut Client, count: usize, timeout: Duration) -> Vec<Bytes> {
    let mut payloads = Vec::new();
    let until = Instant::now() + timeout;
    while payloads.len() < count && Instant::now() < until {
        let left = until.saturating_duration_since(Instant::now());
        let left = left.max(Duration::from_millis(1));
        if let ClientEvent::Acknowledged(publish) =
            client.poll(left).expect("the client is connected")
        {
            payloads.push(publish.payload);
        }
    }
    payloads
}

/// The payloads of the next `count` messages.
fn arrived(client: &mut Client, count: usize) -> Vec<Bytes> {
    let mut payloads = Vec::new();
    let until = Instant::now() + TIMEOUT;
    while payloads.len() < count && Instant::now() < until {
        if let ClientEvent::Arrived(publish) = client.receive().expect("the client is connected") {
            payloads.push(publish.payload);
        }
    }
    payloads
}

#[test]
fn nothing_is_acknowledged_while_the_store_cannot_be_written() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let address = address(&world, "board1");
    let mut subscriber = Client::new("subscriber", false).with_version(ProtocolLevel::V5);
    subscriber.connect(address).expect("the broker runs");
    subscriber.subscribe("t/+", QoS::ExactlyOnce).expect("the broker runs");
    let mut publisher = Client::new("publisher", false);
    publisher.connect(address).expect("the broker runs");

    let lock = lock_store(data.path(), "board1");
    for number in 0..MESSAGES {
        let qos = if number % 2 == 0 { QoS::AtLeastOnce } else { QoS::ExactlyOnce };
        publisher.publish("t/x", &number.to_string(), qos, false).expect("the broker runs");
    }
    wait_for_store_error(&mut world, "board1");
    // Neither an acknowledgement nor a message leaves the broker before the commit.
    let answers = acknowledged(&mut publisher, 1, Duration::from_millis(300));
    assert!(answers.is_empty(), "{answers:?}");
    let event = subscriber.poll(Duration::from_millis(1)).expect("the client is connected");
    assert_matches!(event, ClientEvent::Nothing);
    drop(lock);
    let expected: Vec<_> = (0..MESSAGES).map(|number| number.to_string()).collect();
    assert_eq!(acknowledged(&mut publisher, MESSAGES, TIMEOUT), expected);
    wait_for_store(&mut world, "board1");
    assert_eq!(arrived(&mut subscriber, MESSAGES), expected);
    world.end();
}

/// A click waits for the store of board 1, and its message for the store of board 2. A power
/// failure loses no acknowledged message.
#[test]
fn clicks_are_kept_until_the_store_works_again() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    world.set(CARD1, 2, false);
    world.wait_until_shows(DISPLAY, 2, false);
    let lock = lock_store(data.path(), "board1");
    let click = |number| Command::Set {
        program: NodeName::new(CARD1),
        sensor: SensorName::from(number),
        value: false.into(),
    };
    world.execute_ok(click(1));
    wait_for_store_error(&mut world, "board1");
    world.wait_until("the click is shown as unsent", |snapshot| {
        program(snapshot, CARD1).state.own_sensors[0].unsent
            && bridge(snapshot).name.as_str() == BRIDGE
    });
    drop(lock);
    world.wait_until_agreed();
    world.wait_until_shows(DISPLAY, 1, false);
    wait_for_store(&mut world, "board1");

    // The store of board 2 fails, and then the board loses its power.
    let lock = lock_store(data.path(), "board2");
    world.execute_ok(click(3));
    wait_for_store_error(&mut world, "board2");
    world.execute_ok(Command::Power { board: HostName::new("board2"), on: false });
    drop(lock);
    world.execute_ok(Command::Power { board: HostName::new("board2"), on: true });
    world.wait_until_agreed();
    for number in 1..=3 {
        world.wait_until_shows(DISPLAY, number, false);
    }
    world.end();
}

#[test]
fn stopping_while_the_store_fails_loses_no_acknowledged_message() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let old_address = address(&world, "board1");
    let mut publisher = Client::new("publisher", false);
    publisher.connect(old_address).expect("the broker runs");
    publisher.publish("kept", "1", QoS::ExactlyOnce, true).expect("the broker runs");
    assert_eq!(acknowledged(&mut publisher, 1, TIMEOUT), ["1"]);
    let lock = lock_store(data.path(), "board1");
    publisher.publish("kept", "2", QoS::ExactlyOnce, true).expect("the broker runs");
    wait_for_store_error(&mut world, "board1");
    world.end();
    drop(lock);
    let world = World::start(dual_board(), data.path());
    let mut reader = Client::new("reader", true);
    reader.connect(address(&world, "board1")).expect("the broker runs");
    reader.subscribe("kept", QoS::ExactlyOnce).expect("the broker runs");
    assert_eq!(arrived(&mut reader, 1), ["1"], "the retained message");
    let present = publisher.connect(address(&world, "board1")).expect("the broker runs");
    assert!(present && publisher.unfinished() > 0);
    assert_eq!(acknowledged(&mut publisher, 1, TIMEOUT), ["2"]);
    assert_eq!(arrived(&mut reader, 1), ["2"], "the message that was sent again");
    world.end();
}
