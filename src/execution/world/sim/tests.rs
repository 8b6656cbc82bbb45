//! Tests the basics of the simulation: the same seed gives the same run, a copy of a world is
//! independent, and simulated clients keep the rules of flow control and of the QoS 2 handshake.
//!
//! The flag of `Client::new` is Clean Session, and that of `Message::new` is retain.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{CableName, Command, NodeName};
use twinboard_messaging::broker::{self, Limits, Settings};
use twinboard_messaging::mqtt::packet::{Ack, ConnAck, ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Message, Packet, QoS, Reason, Topic};
use twinboard_messaging::program::limits::MAX_IN_FLIGHT;

use super::client::Client;
use super::{NodeNumber, Sim, World};
use crate::trace::{Endpoint, Event};
use crate::world::Snapshot;
use crate::world::fixtures::builtin_system;

fn toggle(program: &str, sensor: u8) -> Command {
    let program = NodeName::new(program);
    let sensor = twinboard_messaging::program::SensorName::from(sensor);
    Command::Toggle { program, sensor }
}

/// All that has happened since the last call, as lines of JSON.
fn trace_lines(world: &mut World) -> String {
    let entries = world.take_entries();
    entries.iter().map(|entry| serde_json::to_string(&**entry).expect("JSON") + "\n").collect()
}

/// The sensor states that each program shows.
fn shown(snapshot: &Snapshot) -> Vec<(String, Vec<Option<bool>>)> {
    let programs = snapshot.programs().map(|(_, program)| program);
    programs
        .map(|program| {
            let states = program.state.sensors().map(|sensor| sensor.state);
            (program.name.to_string(), states.collect())
        })
        .collect()
}

#[test]
fn same_seed_gives_same_run_and_a_copy_is_independent() {
    let system = builtin_system("dual-board");
    let begin = |seed| {
        let mut world = World::new(Arc::clone(&system), seed).expect("it can be simulated");
        world.run_until(Duration::from_secs(3));
        world.execute(toggle("card1_monitor", 2));
        world.run_until(Duration::from_secs(4));
        world
    };
    let mut original = begin(1);
    let mut same_seed = begin(1);
    let mut other_seed = begin(2);
    let first = trace_lines(&mut original);
    assert_eq!(first, trace_lines(&mut same_seed));
    assert_ne!(first, trace_lines(&mut other_seed));

    let mut copy = original.clone();
    copy.execute(toggle("card2_monitor", 5));
    let until = Duration::from_secs(6);
    for world in [&mut original, &mut same_seed, &mut copy] {
        world.run_until(until);
    }
    assert_eq!(
        trace_lines(&mut original),
        trace_lines(&mut same_seed),
        "the copy's click changes only the copy"
    );
    let original = shown(&original.snapshot());
    let copy = shown(&copy.snapshot());
    assert_ne!(original, copy);
}

/// Two clients flood each other, and read nothing while they cannot write. Acknowledgements that
/// are behind the other's messages still arrive, and nothing is lost.
#[test]
fn clients_that_flood_each_other() {
    const EACH: u32 = 1000;
    let mut sim = Sim::new();
    let limits = Limits { max_queued_messages: 20, ..Limits::default() };
    let node = sim.add_broker(1883, Settings { limits, ..Settings::default() });
    let topics = ["to/a", "to/b"];
    let clients = ["a", "b"].map(|name| {
        let client = Client::new(node, name, false)
            .with_subscription(&format!("to/{name}"), QoS::AtLeastOnce);
        sim.add_client(client)
    });
    sim.run_for(Duration::from_secs(1));
    for number in 0..EACH {
        for (client, topic) in clients.into_iter().zip(topics.into_iter().rev()) {
            let topic = Topic::parse(topic).expect("a topic");
            let message = Message::new(topic, number.to_string(), QoS::AtLeastOnce, false);
            sim.client(client).publish(message);
        }
    }
    for client in clients {
        sim.send_pending(client);
    }
    sim.run_for(Duration::from_mins(5));
    for (client, topic) in clients.into_iter().zip(topics) {
        let expected: Vec<_> = (0..EACH).map(|number| number.to_string()).collect();
        assert_eq!(sim.client(client).payloads(topic), expected, "{topic}");
    }
    let lost = |event: &broker::Event| {
        matches!(event, broker::Event::TooSlow { .. } | broker::Event::Dropped { .. })
    };
    let mut events = sim.trace().iter().map(|entry| &entry.event);
    assert!(!events.any(|event| matches!(event, Event::Broker { event, .. } if lost(event))));
}

/// The test plays the broker: `packet` gives the client a packet, and returns what it sends next.
/// The client of the live world has the same limit.
#[test]
fn a_program_has_a_limit_of_messages_in_flight() {
    let endpoint = Endpoint::Program(NodeName::new("counter"));
    let client = Client::new(NodeNumber(0), "counter", false);
    let mut client = client.of_program(endpoint, CableName::new("counter")).session;
    client.connect();
    client.packet(Packet::ConnAck(ConnAck::default()));
    let topic = Topic::parse("count").expect("a topic");
    for number in 0..100_u8 {
        client.publish(Message::new(topic.clone(), vec![number], QoS::ExactlyOnce, false));
    }
    let sent = client.send_pending();
    assert_eq!(sent.len(), usize::from(MAX_IN_FLIGHT));
    let Some(Packet::Publish(Publish { packet_id: Some(id), .. })) = sent.first() else {
        panic!("{sent:?}");
    };
    let released = client.packet(Packet::PubRec((*id).into()));
    assert_matches!(released[..], [Packet::PubRel(_)]);
    let more = client.packet(Packet::PubComp((*id).into()));
    assert_matches!(more[..], [Packet::Publish(_)]);
}

/// No PUBREL follows a PUBREC with an error.
#[test]
fn a_message_that_is_refused_is_not_released() {
    let client = Client::new(NodeNumber(0), "writer", true).with_level(ProtocolLevel::V5);
    let mut session = client.session;
    session.connect();
    session.packet(Packet::ConnAck(ConnAck::default()));
    let topic = Topic::parse("secret").expect("a topic");
    session.publish(Message::new(topic, "x", QoS::ExactlyOnce, false));
    let [Packet::Publish(Publish { packet_id: Some(id), .. })] = session.send_pending()[..] else {
        panic!("one message is sent");
    };
    let refusal = Ack { reason: Reason::NotAuthorized, ..id.into() };
    assert_eq!(session.packet(Packet::PubRec(refusal)), []);
    assert!(session.is_done());
}
