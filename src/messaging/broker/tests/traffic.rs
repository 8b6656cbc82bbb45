//! A property test: clients and a remote broker follow the protocol, but act in random order, while
//! connections, the store and the power fail. The broker's trace events must agree with the packets
//! that it sends. A peer is here any of these clients, or the remote broker.

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use super::test_bench::*;

/// Three clients (0 with MQTT 3.1.1, 1 with MQTT 5, 2 another broker's bridge), and the remote
/// broker of this broker's bridge.
const PEERS: usize = 4;
/// The index of the remote broker among the peers.
const REMOTE: usize = 3;

/// What a peer does, or what happens to the broker. The first `usize` is the peer's index.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// If true, with a clean session. The remote broker has then lost the session of the bridge.
    Connect(usize, bool),
    Cut(usize),
    Disconnect(usize),
    Subscribe(usize, &'static str, QoS),
    Unsubscribe(usize, &'static str),
    /// The topic, the QoS and the retain flag.
    Publish(usize, &'static str, QoS, bool),
    /// Answers this number of received packets.
    Answer(usize, usize),
    Stalled(usize),
    Drained(usize),
    HoldCommits,
    Commit,
    StoreFails,
    Wait(u64),
    PowerCycle,
}

fn step() -> impl Strategy<Value = Step> {
    let peer = || 0..PEERS;
    let qos = || prop::sample::select(vec![Q0, Q1, Q2]);
    let topic = prop::sample::select(vec!["t", "t/u", "v", "near/t"]);
    let filters = ["#", "t/#", "v", "$share/g/t", "$share/g/#", "$SYS/#", "near/+"];
    let filter = move || prop::sample::select(filters.to_vec());
    prop_oneof![
        6 => (peer(), any::<bool>()).prop_map(|(peer, is_clean)| Step::Connect(peer, is_clean)),
        1 => peer().prop_map(Step::Cut),
        1 => peer().prop_map(Step::Disconnect),
        4 => (peer(), filter(), qos())
            .prop_map(|(peer, filter, qos)| Step::Subscribe(peer, filter, qos)),
        1 => (peer(), filter()).prop_map(|(peer, filter)| Step::Unsubscribe(peer, filter)),
        16 => (peer(), topic, qos(), any::<bool>())
            .prop_map(|(peer, topic, qos, retain)| Step::Publish(peer, topic, qos, retain)),
        12 => (peer(), 1..5_usize).prop_map(|(peer, count)| Step::Answer(peer, count)),
        1 => peer().prop_map(Step::Stalled),
        2 => peer().prop_map(Step::Drained),
        1 => Just(Step::HoldCommits),
        8 => Just(Step::Commit),
        1 => Just(Step::StoreFails),
        2 => (0_u64..10).prop_map(Step::Wait),
        1 => Just(Step::PowerCycle),
    ]
}

struct Peers {
    bench: TestBench,
    conns: [Option<ConnId>; PEERS],
    next_id: u16,
}

impl Peers {
    fn new() -> Self {
        let bench = TestBench::with(|settings| {
            settings.trace = true;
            settings.sys_interval = secs(7);
            settings.limits.max_inflight_messages = 3;
            settings.limits.max_queued_messages = 4;
            settings.limits.queue_qos0_messages = true;
            let both = ("t/#", Direction::Both, Q2, "", "");
            let out = ("v", Direction::Out, Q1, "", "far/");
            let into = ("t", Direction::In, Q1, "near/", "");
            settings.bridges = vec![bridge(&[into, both, out])];
        });
        let mut peers = Self { bench, conns: [None; PEERS], next_id: 1 };
        for peer in 0..PEERS {
            peers.step(Step::Connect(peer, false));
            peers.step(Step::Subscribe(peer, "t/#", [Q2, Q1, Q0, Q0][peer]));
        }
        peers
    }

    /// The open connection of a peer, if there is one.
    fn conn(&self, peer: usize) -> Option<ConnId> {
        self.conns[peer].filter(|conn| self.bench.is_open(*conn))
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Connect(peer, is_clean) => self.connect(peer, is_clean),
            Step::HoldCommits => self.bench.hold_commits(),
            Step::Commit => self.bench.commit(),
            Step::StoreFails => self.bench.store_fails(),
            Step::Wait(seconds) => self.bench.wait(secs(seconds)),
            Step::PowerCycle => {
                self.bench.power_cycle(|_| {});
                self.bench.dials.clear();
                self.conns = [None; PEERS];
                self.bench.input(Input::DialFailed { bridge: BRIDGE, reason: "x".to_owned() });
            }
            Step::Cut(peer)
            | Step::Disconnect(peer)
            | Step::Subscribe(peer, ..)
            | Step::Unsubscribe(peer, _)
            | Step::Publish(peer, ..)
            | Step::Answer(peer, _)
            | Step::Stalled(peer)
            | Step::Drained(peer) => {
                if let Some(conn) = self.conn(peer) {
                    self.act(peer, conn, step);
                }
            }
        }
    }

    fn connect(&mut self, peer: usize, is_clean: bool) {
        if peer == REMOTE {
            if self.conn(peer).is_none() {
                self.conns[peer] = Some(self.bench.connect_bridge(!is_clean));
            }
            return;
        }
        let name = ["a", "b", "c"][peer];
        let v5_properties =
            [session_expiry(20), Property::TopicAliasMaximum(2), Property::ReceiveMaximum(2)];
        let connect = match peer {
            0 => connect(name, is_clean),
            1 => connect5(name, is_clean, &v5_properties),
            _ => Connect { bridge: true, ..connect(name, is_clean) },
        };
        let will = Some(message("t", "gone", Q1, false).into());
        self.conns[peer] = Some(self.bench.send_connect(Connect { will, ..connect }));
    }

    /// Carries out a step that needs an open connection.
    fn act(&mut self, peer: usize, conn: ConnId, step: Step) {
        self.next_id = self.next_id % 1000 + 1;
        let id = self.next_id;
        match step {
            Step::Subscribe(_, filter, qos) if peer != REMOTE => {
                self.bench.send(conn, subscribe(id, &[(filter, qos)]));
            }
            Step::Unsubscribe(_, filter) if peer != REMOTE => {
                self.bench.send(conn, unsubscribe(id, &[filter]));
            }
            Step::Publish(_, topic, qos, retained) => {
                let packet = publish(topic, "x", qos, if qos == Q0 { 0 } else { id });
                let packet = if retained { retain(packet) } else { packet };
                let packet = if peer == 1 { with(packet, &[message_expiry(5)]) } else { packet };
                self.bench.send(conn, packet);
            }
            Step::Answer(_, count) => {
                for _ in 0..count {
                    let packets = self.bench.sent.entry(conn).or_default();
                    let Some(answer) = packets.pop_front().and_then(|packet| answer(&packet))
                    else {
                        continue;
                    };
                    if self.bench.is_open(conn) {
                        self.bench.send(conn, answer);
                    }
                }
            }
            Step::Cut(_) => {
                self.bench.cut(conn);
                self.conns[peer] = None;
            }
            Step::Disconnect(_) if peer != REMOTE => {
                self.bench.send(conn, disconnect());
                self.conns[peer] = None;
            }
            Step::Stalled(_) => self.bench.input(Input::Stalled { conn }),
            Step::Drained(_) => self.bench.input(Input::Drained { conn }),
            _ => {}
        }
    }
}

/// The acknowledgement that the protocol demands for a packet, if any.
fn answer(packet: &Packet) -> Option<Packet> {
    Some(match packet {
        Packet::Publish(publish) if publish.qos == Q1 => Packet::PubAck(publish.packet_id?.into()),
        Packet::Publish(publish) => Packet::PubRec(publish.packet_id?.into()),
        Packet::PubRec(ack) => Packet::PubRel(ack.id.into()),
        Packet::PubRel(ack) => Packet::PubComp(ack.id.into()),
        Packet::Subscribe(subscribe) => {
            let reasons =
                subscribe.filters.iter().map(|(_, options)| granted(options.qos)).collect();
            Packet::SubAck(FilterAck::new(subscribe.id, reasons))
        }
        _ => return None,
    })
}

/// The bench itself compares events and packets after each input, in its `TraceChecker`. The last
/// assertion makes sure that it had enough to compare.
#[test]
fn trace_events_agree_with_the_packets_sent() {
    let config = Config { failure_persistence: None, ..Config::with_cases(150) };
    let mut runner = TestRunner::new(config);
    let sent = std::cell::Cell::new(0);
    let steps = proptest::collection::vec(step(), 1..150);
    let outcome = runner.run(&steps, |steps| {
        let mut peers = Peers::new();
        for step in steps {
            peers.step(step);
        }
        sent.set(sent.get() + peers.bench.trace_checker.sent);
        Ok(())
    });
    if let Err(error) = outcome {
        panic!("{error}");
    }
    assert!(sent.get() > 2_000, "only {} messages were sent", sent.get());
}
