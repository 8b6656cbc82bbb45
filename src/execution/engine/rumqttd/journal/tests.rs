//! Tests the journal's core without rumqttd. Its disk is a [`StoredState`], which panics at a record
//! that contradicts the earlier ones.

use std::collections::{BTreeSet, VecDeque};

use twinboard_messaging::broker::StoredState;
use twinboard_messaging::mqtt::packet::{Connect, Notice, Publish, Subscribe};
use twinboard_messaging::mqtt::{ClientId, Filter, Message, Packet, PacketId, QoS, Topic};
use twinboard_messaging::random::Random;

use super::records::Accepted;
use super::state::{ConnectionKey, State};

struct Bench {
    state: State,
    disk: StoredState,
    /// What the router has got, and has not forwarded yet.
    routed: Vec<Accepted>,
}

fn message(topic: &str, payload: &str, qos: QoS, retain: bool) -> Message {
    Message::new(Topic::parse(topic).expect("a topic"), payload.to_owned(), qos, retain)
}

fn publish(topic: &str, payload: &str, qos: QoS, id: u16) -> Packet {
    Packet::Publish(Publish::of(&message(topic, payload, qos, false), PacketId::new(id)))
}

fn persistent(client: &str) -> Connect {
    Connect { client_id: ClientId::new(client), ..Connect::default() }
}

impl Bench {
    fn new() -> Self {
        let disk = StoredState::default();
        Self { state: State::restore(&disk), disk, routed: Vec::new() }
    }

    fn commit(&mut self) {
        let changes = self.state.take_changes();
        changes.records.iter().for_each(|record| self.disk.apply(record));
        self.routed.extend(changes.messages);
    }

    fn kill_and_start(&mut self) {
        self.disk.role.start_count += 1;
        self.state = State::restore(&self.disk);
        self.routed.clear();
    }

    fn send(&mut self, key: &ConnectionKey, packet: &Packet) -> Option<Packet> {
        let answer = self.state.receive(key, packet);
        self.commit();
        answer
    }

    fn subscriber(&mut self, connect: &Connect, filters: &[&str], qos: QoS) -> ConnectionKey {
        let key = self.state.connect(connect);
        self.subscribe(&key, filters, qos);
        key
    }

    /// Gives each topic a retained message, with its name as the payload.
    fn retain(&mut self, topics: &[&str]) {
        let key = self.state.connect(&persistent("writer"));
        for topic in topics {
            let message = message(topic, topic, QoS::AtLeastOnce, true);
            self.send(&key, &Packet::Publish(Publish::of(&message, Some(PacketId::MIN))));
        }
        self.routed.clear();
    }

    fn subscribe(&mut self, key: &ConnectionKey, filters: &[&str], qos: QoS) {
        let filters = filters.iter().map(|text| (Filter::parse(text).expect("valid"), qos.into()));
        self.send(key, &Packet::Subscribe(Subscribe::new(PacketId::MIN, filters.collect())));
    }

    /// Lets the router forward all that it has, and returns the packets for this connection.
    fn forward(&mut self, key: &ConnectionKey) -> Vec<Packet> {
        self.commit();
        for accepted in self.routed.drain(..) {
            self.state.forwarded(key, accepted.id);
        }
        let packets = std::iter::from_fn(|| self.state.next_packet(key)).collect();
        self.commit();
        packets
    }

    fn payloads(&mut self, key: &ConnectionKey) -> Vec<String> {
        let payload = |packet| match packet {
            Packet::Publish(publish) => String::from_utf8_lossy(&publish.payload).into_owned(),
            other => panic!("{other:?} is no message"),
        };
        self.forward(key).into_iter().map(payload).collect()
    }
}

/// One client publishes numbers to itself, as MQTT 3.1.1 prescribes in its sections 4.3.3 and 4.4.
#[test]
fn random_kills_and_cuts_lose_and_repeat_no_message_and_leave_none_on_the_disk() {
    const COUNT: u16 = 150;
    for seed in 0..30 {
        let mut random = Random(seed);
        let mut bench = Bench::new();
        let mut key = bench.subscriber(&persistent("a"), &["n", "#"], QoS::ExactlyOnce);
        let number = |id: u16| publish("n", &id.to_string(), QoS::ExactlyOnce, id);
        // For each own message, the packet that a new connection must repeat.
        let mut unfinished: Vec<_> = (1..=COUNT).map(|id| Some(number(id))).collect();
        let mut to_broker: VecDeque<_> = unfinished.iter().flatten().cloned().collect();
        let mut to_client = VecDeque::new();
        let mut unreleased = BTreeSet::new();
        let mut received = Vec::new();
        for step in 0..20_000 {
            let choice = random.next_u64() % 300;
            if choice < 2 && step < 10_000 {
                if choice == 0 {
                    bench.kill_and_start();
                }
                key = bench.state.connect(&persistent("a"));
                bench.routed.clear();
                to_client = bench.forward(&key).into();
                to_broker = unfinished.iter().flatten().cloned().collect();
            } else if choice < 60 {
                to_client.extend(bench.forward(&key));
            } else if choice < 180 {
                to_client.extend(to_broker.pop_front().and_then(|sent| bench.send(&key, &sent)));
            } else {
                match to_client.pop_front() {
                    Some(Packet::Publish(publish)) => {
                        let id = publish.packet_id.expect("QoS 2");
                        if unreleased.insert(id) {
                            received.push(publish.payload);
                        }
                        to_broker.push_back(Packet::PubRec(id.into()));
                    }
                    Some(Packet::PubRel(ack)) => {
                        unreleased.remove(&ack.id);
                        to_broker.push_back(Packet::PubComp(ack));
                    }
                    Some(Packet::PubRec(ack)) => {
                        unfinished[usize::from(ack.id.get()) - 1] =
                            Some(Packet::PubRel(ack.clone()));
                        to_broker.push_back(Packet::PubRel(ack));
                    }
                    Some(Packet::PubComp(ack)) => unfinished[usize::from(ack.id.get()) - 1] = None,
                    _ => {}
                }
            }
        }
        let expected: Vec<_> = (1..=COUNT).map(|number| number.to_string()).collect();
        assert_eq!(received, expected, "seed {seed}");
        assert!(bench.disk.messages.is_empty(), "seed {seed}");
    }
}

#[test]
fn a_message_is_sent_only_after_the_router_has_forwarded_it() {
    let mut bench = Bench::new();
    let key = bench.subscriber(&persistent("a"), &["n"], QoS::AtLeastOnce);
    bench.send(&key, &publish("n", "1", QoS::ExactlyOnce, 7));
    assert_eq!(bench.state.next_packet(&key), None);
    assert_eq!(bench.forward(&key), [publish("n", "1", QoS::AtLeastOnce, 1)]);
}

#[test]
fn a_message_that_comes_before_the_router_has_answered_follows_the_retained_ones() {
    let mut bench = Bench::new();
    bench.retain(&["a/1", "a/2", "b", "c"]);
    let key = bench.subscriber(&persistent("a"), &["a/#", "$share/group/c"], QoS::AtLeastOnce);
    bench.subscribe(&key, &["a/#", "b"], QoS::AtLeastOnce);
    bench.send(&key, &publish("a/1", "live", QoS::AtLeastOnce, 1));
    assert_eq!(bench.state.next_packet(&key), None);
    bench.state.forwarded_retained(&key);
    assert_eq!(bench.payloads(&key), ["a/1", "a/2", "b", "live"]);
}

#[test]
fn a_kill_after_a_subscribe_loses_none_of_its_retained_messages() {
    let mut bench = Bench::new();
    bench.retain(&["a/1"]);
    bench.subscriber(&persistent("a"), &["a/#"], QoS::AtLeastOnce);
    bench.kill_and_start();
    let key = bench.subscriber(&persistent("a"), &["a/#"], QoS::AtLeastOnce);
    assert_eq!(bench.payloads(&key), ["a/1"]);
}

#[test]
fn an_open_packet_id_with_another_payload_is_a_new_message() {
    let mut bench = Bench::new();
    let key = bench.subscriber(&persistent("a"), &["n"], QoS::AtMostOnce);
    for payload in ["old", "old", "new"] {
        bench.send(&key, &publish("n", payload, QoS::ExactlyOnce, 1));
    }
    assert_eq!(bench.payloads(&key), ["old", "new"]);
}

#[test]
fn a_flood_on_one_filter_fills_2_mib_of_the_disk_and_displaces_no_other_message() {
    let mut bench = Bench::new();
    let sleeper = bench.subscriber(&persistent("a"), &["alarm", "data"], QoS::AtLeastOnce);
    bench.state.disconnect(&sleeper);
    for round in 0..2 {
        let writer = bench.state.connect(&persistent("b"));
        bench.send(&writer, &publish("alarm", "fire", QoS::AtLeastOnce, 1));
        // With its topic and four more bytes, each message counts as 1 KiB.
        for _ in 0..3_000 {
            bench.send(&writer, &publish("data", &"x".repeat(1_016), QoS::AtLeastOnce, 1));
        }
        assert_eq!(bench.disk.messages.len(), 2_048 + 1 + round);
        bench.kill_and_start();
    }
    let sleeper = bench.state.connect(&persistent("a"));
    assert_eq!(bench.payloads(&sleeper)[..2], ["fire", "fire"]);
}

#[test]
fn a_clean_connect_takes_the_session_and_its_queue_off_the_disk() {
    let mut bench = Bench::new();
    let key = bench.subscriber(&persistent("a"), &["n"], QoS::ExactlyOnce);
    bench.send(&key, &publish("n", "1", QoS::ExactlyOnce, 1));
    let key = bench.subscriber(
        &Connect { clean_start: true, ..persistent("a") },
        &["m"],
        QoS::ExactlyOnce,
    );
    bench.send(&key, &publish("m", "2", QoS::ExactlyOnce, 1));
    assert_eq!(bench.payloads(&key), ["2"]);
    assert_eq!(bench.disk, StoredState::default());
}

#[test]
fn only_a_connection_that_ends_without_disconnect_has_its_will_published() {
    let mut bench = Bench::new();
    let reader = bench.subscriber(&persistent("a"), &["will"], QoS::AtLeastOnce);
    let mut connect = |will| {
        let will = Some(message("will", will, QoS::AtLeastOnce, true).into());
        bench.state.connect(&Connect { will, ..persistent("b") })
    };
    let replaced = connect("taken over");
    let polite = connect("polite");
    bench.state.disconnect(&replaced);
    bench.send(&polite, &Packet::Disconnect(Notice::default()));
    bench.state.disconnect(&polite);
    assert_eq!(bench.payloads(&reader), ["taken over"]);
}
