//! Tests that a broker's state reaches its standby machine unchanged, in packets of any size, that
//! a lost packet is noticed, and that a standby's copy can be started alone.
//! `world/sim/standby_tests.rs` has the tests of whole systems.

use std::sync::Arc;
use std::time::Duration;

use super::link::{LinkMessage, Receiver, Sender, records_of};
use super::take_over_by_hand;
use crate::broker::durable::{
    Digest, Expiry, SessionKind, Stage, StoredDelivery, StoredRole, StoredWill, Subscription,
};
use crate::broker::{MessageId, Record, StoredState};
use crate::mqtt::{ClientId, Filter, Message, Packet, PacketId, QoS, Topic};

/// A stored state with every field filled. Its one message is the first of the broker's fifth
/// start.
fn state() -> StoredState {
    let client = || ClientId::new("c");
    let topic = || Topic::parse("a/b").expect("a topic");
    let id = MessageId::first(5);
    let message = Arc::new(Message::new(topic(), "hello", QoS::ExactlyOnce, true));
    let options =
        Subscription { qos: QoS::AtLeastOnce, identifier: Some(7), ..Subscription::default() };
    let stage = Stage::Released(PacketId::MIN);
    let delivery = StoredDelivery {
        id,
        qos: QoS::ExactlyOnce,
        retain: false,
        subscription_ids: vec![7],
        stage,
    };
    let will = StoredWill { id, delay_s: 3, expiry_s: None, due: None };
    let records = [
        Record::Message { id, message },
        Record::Retain { topic: topic(), id, origin: Some(client()) },
        Record::OpenSession { client: client(), kind: SessionKind::Peer },
        Record::Subscribe {
            client: client(),
            filter: Filter::parse("a/#").expect("a filter"),
            options,
        },
        Record::Queue { client: client(), number: 9, delivery },
        Record::Receive { client: client(), packet_id: PacketId::MAX, digest: Digest(1) },
        Record::BridgeRetainedSent { client: client(), rules: Some(Digest(2)) },
        Record::MissedRetained { client: client(), missed: true },
        Record::SessionExpiry {
            client: client(),
            expiry: Expiry::Seconds(60),
            ends_at: Some(Duration::from_secs(99)),
        },
        Record::Will { client: client(), will: Some(will) },
    ];
    let mut full = StoredState::default();
    for record in &records {
        full.apply(record);
    }
    full
}

#[test]
fn a_standby_can_be_started_alone() {
    let mut copy = StoredState {
        role: StoredRole { start_count: 5, is_standby: true, taken_over_after: None },
        ..state()
    };
    let role = take_over_by_hand(&mut copy).expect("a new role");
    // A takeover rounds the start count up to a multiple of 4096, and notes the newest message.
    let expected = StoredRole {
        start_count: 4096,
        is_standby: false,
        taken_over_after: Some(MessageId::first(5)),
    };
    assert_eq!(role, Record::Role(expected));
    assert_eq!((copy.role.start_count, copy.role.is_standby), (4096, false));
    assert_eq!(take_over_by_hand(&mut copy), None);
}

#[test]
fn the_records_of_a_state_add_up_to_it() {
    let state = state();
    let mut copy = StoredState::default();
    for record in &records_of(&state) {
        copy.apply(record);
    }
    assert_eq!(copy, state);
}

#[test]
fn messages_cross_in_small_and_large_pieces() {
    let role =
        StoredRole { start_count: 4097, is_standby: true, taken_over_after: Some(MessageId(3)) };
    let messages = [
        LinkMessage::Part(records_of(&state())),
        LinkMessage::State(role),
        LinkMessage::State(StoredRole { taken_over_after: None, ..role }),
        LinkMessage::Commit(records_of(&state())),
        LinkMessage::MayTakeOver,
        LinkMessage::Stored { number: 12, has_room: true },
    ];
    let at = Duration::from_millis(1500);
    for max_packet_size in [20, 100, 2_000_000] {
        let mut sender = Sender::default();
        let mut receiver = Receiver::default();
        for message in &messages {
            sender.push(at, message);
        }
        let mut found = Vec::new();
        while !sender.is_empty() {
            let Packet::Publish(publish) = sender.next_packet(max_packet_size) else {
                panic!("the stream consists of PUBLISH packets");
            };
            found.extend(receiver.receive(publish.payload).expect("a valid piece"));
        }
        assert_eq!(found, messages.clone().map(|message| (at, message)));
    }
}

#[test]
fn a_lost_packet_is_noticed() {
    let mut sender = Sender::default();
    let mut receiver = Receiver::default();
    let mut next = || {
        sender.push(Duration::ZERO, &LinkMessage::MayTakeOver);
        let Packet::Publish(publish) = sender.next_packet(1000) else { panic!("a PUBLISH") };
        publish.payload
    };
    assert!(receiver.receive(next()).is_ok());
    drop(next());
    assert!(receiver.receive(next()).is_err());
}
